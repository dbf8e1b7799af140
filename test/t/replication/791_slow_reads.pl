# A node whose page reads are slow starts extra appliers, and ends them when they are idle.  It ends
# them if it cannot fork, and starts none if mgrepl.appliers is set.

use strict;
use warnings;

use File::Basename qw(dirname);
use MgCluster;
use MgLocks qw(must);
use MgProcesses;
use PostgreSQL::Test::Utils;
use Test::More;

# Row N is alone on page N.
my $table = q{CREATE TABLE wide (id int PRIMARY KEY, n int, v char(500)) WITH (fillfactor = 10);
	INSERT INTO wide SELECT g, 0, '' FROM generate_series(0, 159) g;};
my $c = MgCluster->new(nodes => 2, calm => 1, setup => $table,
	conf => "autovacuum = off\nmgrepl.fc_limit = 10000\nmgrepl.verify_interval = 0\n");
my $node = $c->node(2);

$c->main->sql(1, $table);
$c->settle;

my $dir = Cwd::abs_path(PostgreSQL::Test::Utils::tempdir());
system_or_bail(qw(gcc -D_GNU_SOURCE -shared -fPIC -o), "$dir/slow.so",
	dirname($INC{'MgCluster.pm'}) . '/slow_reads.c', '-ldl');

my @inodes = map {
	(stat $node->data_dir . '/' . $_->sql(2, q{SELECT pg_relation_filepath('wide')}))[1]
} $c, $c->main;

# Node 2 restarts with empty buffers, and sees one processor.
sub restart_with_slow_reads
{
	my ($cpus) = slurp_file('/proc/self/status') =~ /^Cpus_allowed_list:\s*(\S+)/m;
	local $ENV{SLOW_INODES} = " @inodes ";
	local $ENV{LD_PRELOAD} = join ' ', $ENV{LD_PRELOAD} // (), "$dir/slow.so";

	$node->stop;
	system_or_bail(qw(taskset -pc), $cpus =~ /^(\d+)/, $$);
	$c->start_node(2);
	system_or_bail(qw(taskset -pc), $cpus, $$);
	$c->wait_synced($_) for $c->all;
	$c->settle;
	return;
}

my $appliers = q{FROM pg_stat_activity
	WHERE backend_type = 'mgrepl applier' AND datname = current_database()};

sub has_reached
{
	my ($name) = @_;
	my $seqno = $c->status(1, 'committed_seqno');

	return "SELECT value::bigint >= $seqno FROM mgrepl.status WHERE name = '$name'";
}

# Node 2 receives 80 updates while it reads the page of the first.  It applies that one, measures a
# full group of 64, and stops at the next.  Extra appliers thus wait for their turn, however late
# they start.  Returns a function that lets the node continue.
sub make_backlog
{
	my ($database, $first) = @_;
	my @gates = map { $node->data_dir . "/page_${_}_waits" } $first, $first + 65;
	my @updates = map { "UPDATE wide SET n = n + 1 WHERE id = $_;\n" } $first .. $first + 79;
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;

	append_to_file($_, '') for @gates;
	$database->sql(1, shift @updates);
	$c->main->wait_sql(2, q{SELECT count(*) FROM mgrepl.activity WHERE kind = 'applier'}, 1);
	$database->sql(1, join '', @updates);
	$c->main->wait_sql(2, has_reached('delivered'), 't');
	unlink $gates[0] or die "$gates[0]: $!";
	return sub { unlink $gates[1] or die "$gates[1]: $!" };
}

restart_with_slow_reads();
ok($c->main->wait_sql(2, "SELECT count(*) $appliers", 1), 'an idle node has one applier per core');

# ---- the server cannot fork ----
my $session = $c->main->session(2);

sub wait_in_session
{
	my ($sql) = @_;

	return MgCluster::wait_for($sql, sub { must($session, $sql) eq 't' });
}

my $permanent = must($session, "SELECT pid $appliers");
my $continue = make_backlog($c->main, 80);
my $has_backlog_committed = has_reached('committed_seqno');

$c->main->wait_sql(2, "SELECT count(*) > 1 $appliers AND xact_start IS NOT NULL", 't');
my $undo = MgProcesses::fail_forks(($c->processes(2))[0]);

wait_in_session(q{SELECT count(pg_terminate_backend(pid)) = 0 FROM pg_stat_activity
	WHERE backend_type = 'mgrepl applier' AND datname <> current_database()});
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;
	$c->sql(1, 'UPDATE wide SET n = n + 1 WHERE id = 159');
}
ok( wait_in_session("SELECT count(*) = 0 $appliers AND pid <> $permanent
		AND wait_event IS DISTINCT FROM 'DataFileRead'"),
	'extra appliers that wait for their turn end when a further database lacks a process');
$continue->();
ok(wait_in_session($has_backlog_committed), 'the permanent applier takes their writesets');
$undo->();
$session->quit;
$c->settle;
$c->wait_sql(2, q{SELECT count(*) FROM mgrepl.conditions WHERE condition = 'out_of_processes'}, 0);

# ---- extra appliers start and end ----
for my $case ([ $c->main, 'the main database' ], [ $c, 'a further database' ])
{
	my ($database, $name) = @$case;

	$continue = make_backlog($database, 0);
	ok($database->wait_sql(2, "SELECT count(*) BETWEEN 2 AND 16 $appliers", 't'),
		"$name gets extra appliers");
	$continue->();
	$c->settle;
	is($database->sql(2, 'SELECT sum(n) FROM wide WHERE id < 80'), 80, '... and has the updates');
}
ok($_->wait_sql(2, "SELECT count(*) <= 1 $appliers", 't'), 'idle extra appliers end')
  for $c->main, $c;

# ---- an explicit number ----
$node->append_conf('postgresql.conf', 'mgrepl.appliers = 2');
restart_with_slow_reads();
$c->main->wait_sql(2, "SELECT count(*) $appliers", 2);
make_backlog($c->main, 0)->();
$c->settle;
is($c->main->sql(2, "SELECT count(*) $appliers"), 2, 'an explicit mgrepl.appliers is the limit');

done_testing();
