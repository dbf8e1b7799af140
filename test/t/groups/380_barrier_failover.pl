# Consistent reads and deadlocks with several query nodes, and reads beside a frozen group.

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
for my $sql ($read, 'SELECT sum(balance) FROM account')
{
	is(join('', map { outcome($one->run($sql)) } 1 .. 40), '0' x 40, "all sums are right: $sql");
}

# Each transfer changes both rows, so the later statement must see at least as many.
my $pair = "SELECT balance FROM account WHERE id = $in_a; SELECT -balance FROM account WHERE id = $in_b";
is(scalar(grep { my ($earlier, $later) = split /\n/, must($two, $pair); $later < $earlier } 1 .. 100),
	0, 'a commit that one group has shown is visible in the other');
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

# ---- a reader whose snapshots keep disagreeing stops the writers ----
my $its     = "FROM pg_stat_activity WHERE application_name ~ '^ng_.{8} " . $one->pid . " '";
my $backend = $rig->group('b')->sql(1, "SELECT pid $its");
END { kill 'CONT', $backend if $backend; }

# The reader's process on the query node is stopped while its backend in the group answers.
my $reader = $one->pid;
my $round  = sub { join '', map { $rig->group('a')->sql($_, "SELECT max(query_start) $its") } 1, 2 };
my $barred = "SELECT count(*) FROM pg_locks WHERE pid = $reader AND mode = 'ShareLock'
	AND relation = 'mgrepl_tokens.committed'::regclass";
my $ask_b  = "SELECT max(query_start) $its AND state <> 'active'";
my $rounds = 0;
END { kill 'CONT', $reader if $reader; }

my $last = $round->();
kill 'STOP', $backend;
$one->start('SELECT sum(balance) FROM account');
while ($rounds < 20)
{
	MgCluster::wait_for('the next round', sub { $round->() ne $last });
	$last = $round->();
	last if $q->sql(1, $barred);
	$rounds++;
	must($two, $transfer);

	my $answered = $rig->group('b')->sql(1, $ask_b);
	kill 'STOP', $reader;
	kill 'CONT', $backend;
	MgCluster::wait_for('the answer', sub { ($rig->group('b')->sql(1, $ask_b) || $answered) ne $answered });
	kill 'STOP', $backend;
	kill 'CONT', $reader;
}
kill 'CONT', $backend;
is($rounds, 10, 'a reader takes the barrier after ten attempts');
is(outcome($one->finish), 0, '... and then succeeds');
undef $_ for $backend, $reader;

# ---- a frozen group ----
my $in_group_a = "SELECT count(*) FROM account WHERE id = $in_a";
$rig->group('b')->pause(1);
is(must($two, "SET statement_timeout = '9s'; $in_group_a; SELECT count(*) FROM cash;
		BEGIN ISOLATION LEVEL REPEATABLE READ; $in_group_a; END"),
	"1\n1\n1", 'a frozen group stops no statement that does not use it');
$rig->group('b')->resume(1);
MgCluster::wait_for('the group', sub { outcome($two->run($read)) eq '0' });
$_->quit for $one, $two;

done_testing();
