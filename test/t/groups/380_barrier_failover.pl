# Consistent reads and deadlocks with several query nodes, and a barrier that loses its lock.

use strict;
use warnings;

use MgGroups;
use MgLocks qw(must outcome);
use PostgreSQL::Test::Utils;
use Test::More;

my $rig = MgGroups->new(query_nodes => 3, groups => [ 2, 1 ]);
my $q   = $rig->query;
$q->sql(1, q{
	CREATE TABLE account (id int PRIMARY KEY, balance int);
	CREATE TABLE cash (id int PRIMARY KEY, balance int);
	SELECT mgrepl.shard_table('account', 'id', shards => 4);
	INSERT INTO account SELECT generate_series(1, 40), 0;
	INSERT INTO cash VALUES (1, 0)});
my ($in_a, $in_b) = map { $_->sql(1, 'SELECT min(id) FROM account') } $rig->groups;
my ($one, $two) = map { $q->session($_) } 1, 2;
my $read = 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT sum(balance) FROM account; END';

sub add { my ($id, $n) = @_; return "UPDATE account SET balance = balance + $n WHERE id = $id;\n"; }

# ---- under load ----
my $transfer = "BEGIN;\n" . add($in_a, 1) . add($in_b, -1) . "END;\n";
my $script   = PostgreSQL::Test::Utils::tempdir . '/transfer';
append_to_file($script, $transfer);
my @loads = map { $q->pgbench_start($_, '-T', 600, '-c', 3, '-f', $script) } 1, 2;
$q->wait_sql(1, 'SELECT max(balance) > 2 FROM account', 't');
is(join('', map { outcome($one->run($read)) } 1 .. 40), '0' x 40, 'all sums are right');
is(MgCluster::pgbench_stop($_)->{aborted}, 0, '... and writers go on') for @loads;

# ---- cycles through the lock service ----
for my $lock ('UPDATE cash SET balance = 0', 'SELECT pg_advisory_xact_lock(1)')
{
	must($one, 'BEGIN;' . add($in_a, 0));
	must($two, "BEGIN; $lock");
	$one->start($lock);
	$one->finished;
	is(outcome($two->run(add($in_a, 0))), '40P01', "a deadlock with $lock");
	ok($one->finish->{ok}, '... has one victim');
	must($_, 'ROLLBACK') for $one, $two;
}

must($one, 'BEGIN;' . add($in_a, 0));
must($two, "SELECT mgrepl.alter_group('a', '" . $rig->conninfo('a', 2, 1) . "')");
must($two, 'BEGIN;' . add($in_b, 0));
$one->start(add($in_b, 0));
$rig->group('b')->wait_sql(1, 'SELECT count(*) FROM pg_locks WHERE NOT granted', 1);
is(outcome($two->run(add($in_a, 0))), '40P01', 'a deadlock through two members of a group');
ok($one->finish->{ok}, '... has one victim');
must($_, 'ROLLBACK') for $one, $two;
must($two, "SELECT mgrepl.alter_group('a', '" . $rig->conninfo('a') . "')");

# ---- a commit passes the barrier between the snapshots of two groups ----
my $its     = "FROM pg_stat_activity WHERE application_name ~ '^ng_.{8} " . $one->pid . " '";
my $backend = $rig->group('b')->sql(1, "SELECT pid $its");
END { kill 'CONT', $backend if $backend; }

sub stall_reader
{
	must($two, 'BEGIN; LOCK mgrepl_tokens.committed IN ROW EXCLUSIVE MODE');
	MgLocks::start_waiting($two, $one, $read);
	my $before = $rig->group('a')->sql(1, 'SELECT now()');
	kill 'STOP', $backend;
	must($two, 'END');
	$rig->group('a')->wait_sql(1,
		"SELECT query_start > '$before' AND state <> 'active' $its", 't');
	return;
}

# An optimistic session ignores the cluster-wide lock, as if it were lost.
stall_reader();
$q->sql(2, 'SET mgrepl.mode = optimistic; SELECT mgrepl.commit_token()');
kill 'CONT', $backend;
is(outcome($one->finish), '40001', 'a decision during the barrier aborts the reader');
is(must($one, $read), 0, '... which can retry');
$backend = $rig->group('b')->sql(1, "SELECT pid $its");

stall_reader();
$q->pause(1, 'provider');
$q->wait_size(2, 2, 3);
MgCluster::wait_for('a transfer', sub { $q->try(2, $transfer)->{ok} });
$q->resume(1);
$q->wait_size(3, 2, 3);
kill 'CONT', $backend;
like(outcome($one->finish), qr/^(?:40001|57P03)$/, 'a reader whose barrier was passed fails');
$q->wait_synced(1);
is($q->sql(1, $read), 0, '... and the next one is right');
$_->quit for $one, $two;

done_testing();
