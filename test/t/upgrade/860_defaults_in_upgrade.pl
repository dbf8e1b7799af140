# A cluster with the built-in defaults of release 1.7 is upgraded node by node, under load.  It
# keeps those defaults until the last extension is updated.  Then all nodes switch without a
# restart, except where a value is set.

use strict;
use warnings;

use MgNetns;
use MgArbitrator;
use MgCluster;
use MgLocks qw(must outcome);
use MgRelease;
use MgRoaming;
use Test::More;

MgLogs::expect(qr/terminating connection due to administrator command/);

my $c = MgRelease->new('1.7')->cluster(built_in => 1, calm => 1,
	conf  => $MgCluster::transfer_conf,
	setup => $MgRoaming::tables . q{
CREATE TABLE counter AS SELECT 1 AS id, 0 AS n;
ALTER TABLE counter ADD PRIMARY KEY (id);
CREATE ROLE hasty LOGIN;
ALTER ROLE hasty SET mgrepl.mode = optimistic});
my $defaults = q{SELECT current_setting('mgrepl.mode'), current_setting('mgrepl.databases'), value
	FROM mgrepl.status WHERE name = 'quorum'};
my ($old, $new) = ('optimistic||members', 'transparent|*|voters');

sub keeps_defaults
{
	my ($stage) = @_;

	return is_deeply([ map { $c->sql($_, $defaults) } $c->all ], [ ($old) x $c->size ],
		"$stage: all nodes have the old defaults");
}

sub is_replicated
{
	my ($database) = @_;

	$c->sql(1, "CREATE DATABASE $database");
	return $c->sql(1, "SELECT replicated FROM mgrepl.databases WHERE name = '$database'");
}

# ---- the libraries, and a node that joins meanwhile ----
keeps_defaults('release 1.7');
my $clients = MgRoaming->start($c, clients => 2);
for my $i (3, 2, 1)
{
	$c->node($i)->stop('smart');
	MgRelease::upgrade($c, $i);
	MgRelease::wait_for_all($c);
	keeps_defaults("node $i is upgraded");
	$clients->goes_on("node $i is upgraded");
	next if $i != 3;
	$c->join_by_snapshot($c->add_lone(conf => "dynamic_library_path = '\$libdir'\n"));
	MgRelease::wait_for_all($c);
	keeps_defaults('a new node has joined');
}

# ---- all extensions but one; node 4 takes no clients ----
$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for 4, 3, 2;
$c->kill_node(4);
$c->start_node(4);
MgRelease::wait_for_all($c);
keeps_defaults('after a crash of an updated node');
my $advice = q{SELECT count(*) > 0 FROM mgrepl.advice WHERE finding ~ 'upgrade .* is not complete'};
is($c->sql(2, $advice), 't', 'the advice reports the incomplete upgrade');
is(is_replicated('early'), 'f', 'a new database is not replicated yet');

my $arbitrator = MgArbitrator->new('arb', cluster_name => 'test',
	cluster_address => 'gcomm://' . $c->address(1));
$arbitrator->start;
$arbitrator->wait_state('SYNCED');

# ---- the switch, with open transactions and advisory locks ----
my @holders = map { $c->session($_) } 1, 2;
is(outcome($_->run('SELECT pg_try_advisory_lock(7)')), 't', 'each node grants an advisory lock')
  for @holders;
my ($writer, $former_holder, $chosen) = map { $c->session($_) } 2, 3, 3;
must($writer, 'BEGIN; UPDATE counter SET n = n + 1');
must($former_holder, 'SELECT pg_advisory_xact_lock(8)');
must($chosen, $_) for 'SET mgrepl.mode = optimistic', 'SELECT pg_advisory_lock(9)';

$c->sql(1, 'ALTER EXTENSION mgrepl UPDATE');
$c->wait_log($_, qr/all members are upgraded/) for $c->all;
ok($c->wait_sql($_, $defaults, $new), "node $_ has the new defaults") for $c->all;

is($c->sql(2, $advice), 'f', 'the advice is gone');

my $held = q{SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND objid = 7};
ok($c->wait_sql($_, $held, 0), "the advisory lock of node $_ has lost its holder") for 1, 2;
is(outcome($former_holder->run('SELECT pg_try_advisory_lock(7)')), 't',
	'a session without such a lock continues');
is($c->sql(1, 'SELECT pg_try_advisory_lock(7)'), 'f', '... and now excludes other nodes');
is(outcome($chosen->run('SHOW mgrepl.mode')), 'optimistic', 'a chosen mode and its locks stay');
must($chosen, 'RESET mgrepl.mode');
is(outcome($chosen->run('SHOW mgrepl.mode')), 'transparent', '... until it is reset');
is($c->node(1)->safe_psql('postgres', 'SHOW mgrepl.mode', extra_params => [qw(-U hasty)]),
	'optimistic', "a role's mode stays");

$c->sql(3, 'UPDATE counter SET n = n + 1');
is(outcome($writer->run('COMMIT')), '40001', 'an update from before the switch overwrites none');
is($c->sql(2, 'SELECT n FROM counter'), 1, '... and the later one counts');
is(is_replicated('late'), 't', 'a new database is replicated');
$_->quit for $writer, $former_holder, $chosen;
$clients->goes_on('the cluster has switched');
$clients->stop($c->all);

# ---- the switch is final, also while members are down ----
$c->node(4)->stop;
$c->kill_node(3);
$c->start_node(3);
is($c->sql(3, 'SHOW mgrepl.mode'), 'transparent', 'a node starts with the new defaults');
$c->start_node(4);
$c->wait_synced($_) for $c->all;
$c->settle;
$arbitrator->stop;

done_testing();
