# Locks that come and go take their places in the order, and nothing of them is committed.
# A node that starts again behind thousands of them is where it was all the same, and
# knows what is still locked.
#
#   MGREPL_LONG=1   more than a node would have to read of its log

use strict;
use warnings;

use MgCluster;
use Test::More;

my $locks = $ENV{MGREPL_LONG} ? 75_000 : 6_000;
my $at_once = 900;
my $clients = 4;
# Transparent sessions ignore mgrepl.cluster_locks.
my $c = MgCluster->new(mode => 'optimistic',
	nodes => 3, conf => "mgrepl.cluster_locks = on\nmgrepl.lock_idle_timeout = 0\n");
my $dir = PostgreSQL::Test::Utils::tempdir();

my $holder = $c->session(1);
$holder->run('BEGIN; SELECT pg_advisory_xact_lock(0)');
PostgreSQL::Test::Utils::append_to_file("$dir/lock.sql", "SELECT count(pg_advisory_xact_lock(:client_id * 10000 + n)) FROM generate_series(1, $at_once) n;\n");
my $run = MgCluster::pgbench_finish($c->pgbench_start(1, '-f', "$dir/lock.sql", '-c', $clients, '-t', 1 + int($locks / $at_once / $clients)));
is($run->{rc}, 0, 'many locks are taken');

my $committed = $c->settle;
cmp_ok($committed, '>', $locks, 'each has its place');
for my $i ($c->all)
{
	my ($high, $low) = split '/', $c->sql($i, q{SELECT remote_lsn FROM pg_replication_origin_status WHERE external_id ~ '^mgrepl_[0-9a-f]{8}-'});
	cmp_ok($committed - (hex($high) * 2**32 + hex($low)), '<', 5000, "node $i: the data's position is not far behind");
}

$c->node(2)->restart;
$c->wait_synced(2);
is($c->sql(2, 'SELECT pg_try_advisory_xact_lock(0)'), 'f', 'a node that starts again knows what was locked long before');
is($c->sql(2, 'SELECT pg_try_advisory_xact_lock(1)'), 't', 'and what is not');
ok($holder->run('COMMIT')->{ok}, 'who has the lock has it still');
$holder->quit;

$c->node($_)->stop for $c->all;
$c->node($_)->start for $c->all;
$c->wait_synced($_) for $c->all;
pass('all come back by themselves');

# Two of three hear the order and commit nothing, as with full disks, for as long as they take in more.
if ($ENV{MGREPL_LONG})
{
	my $c = $c->main;	# to pause its appliers
	$c->sql(1, 'CREATE TABLE t (id int)');
	my $before = $c->settle;
	my ($now, $since) = (0, 0);

	$c->pause_appliers($_) for 2, 3;
	PostgreSQL::Test::Utils::append_to_file("$dir/insert.sql", "INSERT INTO t VALUES (1);\n");
	$run = $c->pgbench_start(1, '-f', "$dir/insert.sql", '-c', 16, '-T', 900);
	MgCluster::wait_for('all that they take in', sub {
		my $committed = $c->status(1, 'committed_seqno');
		($now, $since) = ($committed, time) if $committed > $now;
		return $now > $before + 80_000 || time - $since > 10 }, 900);
	cmp_ok($now, '>', $before + 40_000, 'the others go on without them for long');
	$c->kill_node($c->all);
	MgCluster::pgbench_finish($run);
	$c->node($_)->start for $c->all;
	$c->wait_synced($_) for $c->all;
	pass('all come back by themselves, with all that in their logs');
}
done_testing();
