# A node that does not offer the service "work" leaves pg_cron runs and subscriptions to another
# member.  It does the work itself if no member offers that service, or if none takes the work.

use strict;
use warnings;

use MgCluster;
use MgDamage;
use MgXids;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/data files are damaged/, qr/mgrepl: verification of/,
	qr/page verification fail/, qr/mgrepl: could not verify/);

my ($libdir) = run_command([ 'pg_config', '--pkglibdir' ]);
plan skip_all => 'pg_cron is not installed' unless -e "$libdir/pg_cron.so";

my $source = MgCluster->lone_server(name => 'source', without_library => 1,
	conf => "wal_level = logical\n");
$source->sql(1, 'CREATE TABLE events (id int); CREATE PUBLICATION p FOR TABLE events');

my $c = MgCluster->new(nodes => 2, calm => 1, mode => 'transparent', conf => <<'CONF');
shared_preload_libraries = 'mgrepl, pg_cron'
wal_retrieve_retry_interval = 300ms
autovacuum = off
CONF
$c->sql(1, <<'SQL');
CREATE EXTENSION pg_cron;
CREATE TABLE runs (job int, node text DEFAULT current_setting('mgrepl.node_name'));
CREATE TABLE events (id int, node text DEFAULT current_setting('mgrepl.node_name'));
SELECT cron.schedule('0 0 31 2 *', format('INSERT INTO runs VALUES (%s)', i))
FROM generate_series(1, 5) i;
SQL

sub command { my ($job) = @_; return "INSERT INTO runs VALUES ($job)"; }

# The jobs are never due.  The test starts their runs as pg_cron does: with a connection.
sub start_run
{
	my ($i, $job) = @_;
	my $connstr = $c->node($i)->connstr('postgres') . ' application_name=pg_cron';
	return IPC::Run::start([ 'psql', '-Xq', '-d', $connstr, '-c', command($job) ], '&>', \my $out);
}

sub runner { my ($job) = @_; return $c->sql(1, "SELECT node FROM runs WHERE job = $job"); }

# Node 2 starts the job first.  Returns the node that has run it.
sub race
{
	my ($job) = @_;
	my $first = start_run(2, $job);

	MgCluster::wait_for('the run on node 2 to wait or end', sub {
		runner($job) || $c->sql(2, q{SELECT pid FROM pg_stat_activity
			WHERE application_name = 'pg_cron' AND wait_event_type = 'Extension'
				AND query_start < now() - interval '0.3 s'}) });
	start_run(1, $job)->finish;
	$first->finish;
	return runner($job);
}

sub wait_work
{
	my ($i, $offers) = @_;
	return $c->wait_sql($i, q{SELECT NOT bool_or('work' = ANY (forbids)) FROM mgrepl.conditions
		WHERE is_self}, $offers);
}

my $events = 0;

# Publishes a row, and returns the node that has applied it.
sub subscriber
{
	$source->sql(1, 'INSERT INTO events VALUES (' . ++$events . ')');
	return MgCluster::wait_for('the row',
		sub { $c->sql(1, "SELECT node FROM events WHERE id = $events") });
}

sub move_slot_back
{
	$c->sql(1, 'ALTER SUBSCRIPTION s DISABLE');
	MgCluster::wait_for('the slot to move back', sub { subscriber() eq 'n2' });
	return $c->sql(1, 'ALTER SUBSCRIPTION s ENABLE');
}

my $subscribe = sprintf q{CREATE SUBSCRIPTION s CONNECTION $$%s$$ PUBLICATION p
	WITH (copy_data = false, create_slot = %%s)}, $source->node(1)->connstr('postgres');
$c->sql(2, sprintf $subscribe, 'true');
is(subscriber(), 'n2', 'node 2 has the slot');
$c->sql(1, sprintf $subscribe, 'false');

# ---- a drained node ----
$c->alter_system(2, 'mgrepl.drain' => 'on');
wait_work(2, 'f');
is(race(1), 'n1', 'a drained node leaves a run to another member');
$c->wait_log(2, qr/offers the subscription to other nodes/);
is(subscriber(), 'n1', 'and its subscription');
$c->alter_system(2, 'mgrepl.drain' => undef);
$c->wait_sql($_, q{SELECT count(*) FROM mgrepl.conditions WHERE condition = 'drained'}, 0) for 1, 2;
move_slot_back();

# ---- a node that is close to wraparound ----
my $offset = -s $c->node(2)->logfile;
MgXids::lower_multixact_limit($c, 2, 1000);
wait_work(2, 'f');
start_run($_, 5)->finish for 2, 1;
is(runner(5), 'n1', 'a node with xid_limit claims no run');
$c->wait_log(2, qr/stops because this node does not accept writes/, $offset);
is(subscriber(), 'n1', 'and gives up its subscription before a write fails');
$c->sql(2, 'VACUUM');
$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.conditions', 0) for 1, 2;
move_slot_back();

# ---- a damaged node ----
$offset = -s $c->node(2)->logfile;
MgDamage::make_damaged($c, 2);
is(race(2), 'n1', 'a damaged node leaves a run to another member');
$c->wait_log(2, qr/offers the subscription to other nodes/, $offset);
is(subscriber(), 'n1', 'with its subscription');

# ---- no other member takes the work ----
$c->sql(1, 'ALTER SUBSCRIPTION s DISABLE');
start_run(2, 3)->finish;
is(runner(3), 'n2', 'it runs a job that no other scheduler starts');
is(subscriber(), 'n2', 'and continues a subscription that only it has');

# ---- all nodes are damaged ----
MgDamage::make_damaged($c, 1);
wait_work($_, 't') for $c->all;
start_run($_, 4)->finish for 2, 1;
is(runner(4), 'n2', 'if all nodes are damaged, a job runs once');
is($c->sql(1, 'SELECT count(*) FROM events'), $events, 'each published row has arrived once');

$c->sql(1, 'DROP TABLE spoiled_1, spoiled_2');
done_testing();
