# Statements and REPEATABLE READ transactions see whole transactions in node groups; deadlocks.

use strict;
use warnings;

use MgGroups;
use MgLocks qw(must outcome);
use PostgreSQL::Test::Utils;
use Test::More;

my $rig = MgGroups->new(calm => 1, conf => 'deadlock_timeout = 100ms');
my $q   = $rig->query;
$q->sql(1, q{
	CREATE TABLE account (id int PRIMARY KEY, balance int);
	CREATE TABLE cash (id int PRIMARY KEY, balance int);
	SELECT mgrepl.shard_table('account', 'id', shards => 4);
	INSERT INTO account SELECT generate_series(1, 1000), 0;
	INSERT INTO cash VALUES (1, 0);
	CREATE TABLE note (id int PRIMARY KEY);
	SELECT mgrepl.shard_table('note', 'id', colocate_with => 'account');
	CREATE TABLE remark (id int REFERENCES note);
	CREATE FUNCTION balance_of(int) RETURNS int STABLE LANGUAGE plpgsql
		AS 'BEGIN RETURN (SELECT balance FROM account WHERE id = $1); END';
	CREATE FUNCTION cash_now() RETURNS int STABLE LANGUAGE plpgsql
		AS 'BEGIN RETURN (SELECT balance FROM cash); END';
	CREATE FUNCTION total_of(a int, b int) RETURNS bigint LANGUAGE plpgsql AS
		'BEGIN RETURN balance_of(a) + balance_of(b) + cash_now(); END';
	CREATE OPERATOR ### (rightarg = int, function = balance_of);
	CREATE FUNCTION hidden(int) RETURNS int STABLE LANGUAGE plpgsql
		AS 'BEGIN PERFORM pg_advisory_xact_lock(1); RETURN ### $1; END';
	CREATE FUNCTION stable_sum() RETURNS bigint STABLE LANGUAGE plpgsql
		AS 'BEGIN RETURN (SELECT sum(balance) FROM account); END';
	CREATE FUNCTION raise_all() RETURNS bigint LANGUAGE plpgsql
		AS 'BEGIN UPDATE account SET balance = balance + 1; RETURN stable_sum(); END'});
my ($in_a, $in_b) = map { $_->sql(1, 'SELECT min(id) FROM account') } $rig->groups;
my ($one, $two) = map { $q->session(1) } 1, 2;
my $repeatable = 'BEGIN ISOLATION LEVEL REPEATABLE READ';
my $sum        = 'SELECT sum(balance) FROM account';

sub add { my ($id, $n) = @_; return "UPDATE account SET balance = balance + $n WHERE id = $id;"; }

# ---- a statement does not see later writes of its own transaction ----
for my $begin ('BEGIN', $repeatable)
{
	must($one, $begin);
	is(must($one, "SELECT raise_all(), stable_sum(), ($sum)"),
		'1000|0|0', "$begin: only a volatile function has its own snapshots");
	is( must($one, "DECLARE c CURSOR FOR $sum; UPDATE account SET balance = 2 + 0 * random()
			WHERE id <= 10; SAVEPOINT s; $sum; ROLLBACK TO s; FETCH c"),
		"1010\n1000", '... a cursor keeps its snapshot');
	is( must($one, 'INSERT INTO account SELECT id + 1000, 0 FROM account;
			SELECT count(*) FROM account'),
		2000, '... and INSERT does not read its own rows');
	is($one->run('ROLLBACK')->{err}, '', '... without a warning');
}

# ---- nor those of others, in a group that it has used ----
must($two, 'SELECT pg_advisory_lock(1)');
$one->start("SELECT ($sum), pg_advisory_xact_lock(1), ($sum WHERE id > 0)");
$q->wait_sql(1, 'SELECT count(*) FROM pg_locks WHERE NOT granted', 1);
must($two, add($in_a, 5) . 'SELECT pg_advisory_unlock(1)');
is(outcome($one->finish), '0||0', 'a statement has one snapshot in a group');
must($two, add($in_a, -5));

# ---- REPEATABLE READ ----
my $transfer = 'BEGIN;' . add($in_a, 1) . add($in_b, 2) . 'UPDATE cash SET balance = balance - 3; END';
my $total    = "SELECT ($sum) + balance FROM cash";
must($one, "$repeatable; SELECT 1");
must($two, $transfer);
is(must($one, $total), 0, 'the first statement takes the snapshots of all clusters');
is(outcome($one->run(add($in_b, 1))), '40001', '... and a later change is a conflict');
must($one, "ROLLBACK; $repeatable; SET LOCAL mgrepl.consistent_group_reads = off; SELECT 1");
must($two, $transfer);
is(must($one, "$total; END"), 3, 'mgrepl.consistent_group_reads turns that off');

is( $q->sql(1, "SET default_transaction_isolation = 'repeatable read';
		PREPARE p AS $total; EXECUTE p; COPY ($total) TO STDOUT; ANALYZE account;
		DO 'BEGIN PERFORM stable_sum(); COMMIT; PERFORM stable_sum(); END';
		BEGIN; LOCK cash; SAVEPOINT s; $total; ROLLBACK TO s; $total; END"),
	"0\n0\n0\n0", 'other kinds of statements can be the first');

my $exported = must($one, "$repeatable; SELECT pg_export_snapshot()");
$q->refuses(1, "$repeatable; SET TRANSACTION SNAPSHOT '$exported'; TABLE cash; $sum",
	'0A000', qr/cannot use group/, 'an imported snapshot cannot read shards');
must($one, 'END');

# The resolver may not finish a transaction that a superuser has prepared.
my $gid = must($two, q{UPDATE cash SET balance = balance - 7
	RETURNING 'mgrepl_groups:' || mgrepl.commit_token() || ':1'});
$rig->group('b')->sql(1, 'BEGIN;' . add($in_b, 7) . "PREPARE TRANSACTION '$gid'");
is(outcome($q->try(1, "SET statement_timeout = 300; $repeatable; $total")),
	'57014', 'a reader waits for a transaction that is decided but still prepared');
$one->start("$repeatable; $total; END");
must($two, 'SELECT mgrepl.commit_token()');
$rig->group('b')->sql(1, "COMMIT PREPARED '$gid'");
is(outcome($one->finish), 0, '... and then sees all of it');

# ---- READ COMMITTED and a transaction that is decided but still prepared ----
my $gb      = $rig->group('b');
my $of_one  = "FROM pg_stat_activity WHERE application_name ~ '^ng_.{8} " . $one->pid . " '";
my $waiting = "SELECT count(*) $of_one AND wait_event_type = 'Extension' AND query LIKE ";
my @notes   = split /\n/, $gb->sql(1, 'SELECT id FROM account ORDER BY 1 LIMIT 9');

# In a statement, @ is the key of a row that the transaction inserts.
for my $case (
	[ 'SELECT count(*) FROM note WHERE id = @',                               1 ],
	[ 'UPDATE note SET id = id WHERE id = @ RETURNING 1',                     1 ],
	[ 'WITH d AS (DELETE FROM note WHERE id = @ RETURNING 1) TABLE d',        1 ],
	[ 'INSERT INTO remark VALUES (@); SELECT count(*) FROM remark',           1 ],
	[ "COPY remark FROM PROGRAM 'echo \@'; SELECT count(*) FROM remark",      2 ],
	[ 'BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT 1 FROM note WHERE id = @; END', 1 ],
	[ $total,                                                                 0 ])
{
	my $key = shift @notes;
	my $sql = $case->[0] =~ s/@/$key/gr;

	$gid = must($two, q{UPDATE cash SET balance = balance - 7
		RETURNING 'mgrepl_groups:' || mgrepl.commit_token() || ':1'});
	$gb->sql(1, "BEGIN; SAVEPOINT s; INSERT INTO note VALUES ($key);" . add($in_b, 7)
		  . "PREPARE TRANSACTION '$gid'");
	$one->start($sql);
	$gb->wait_sql(1, $waiting . ($sql =~ /SERIALIZABLE/ ? "'%SERIALIZABLE%'" : "'% with %'"), 1);
	$gb->sql(1, "COMMIT PREPARED '$gid'");
	is(outcome($one->finish), $case->[1], "an announced commit is visible to $case->[0]");
}

# ---- ... and one that is not decided ----
my $gate = $q->session(1);
must($gate, 'BEGIN; LOCK mgrepl_tokens.committed IN SHARE MODE');
$two->start($transfer);
$q->wait_sql(1, 'SELECT count(*) FROM mgrepl.in_doubt', 2);
is(must($one, "$total; $repeatable; $total; END"), "0\n0", 'readers do not wait for a decision');
is( must($one, "BEGIN; UPDATE account SET balance = balance + 1 WHERE id NOT IN ($in_a, $in_b);
		$total; ROLLBACK"),
	998, '... and a statement that is sent again runs once');
must($gate, 'END');
is(outcome($two->finish), '', '... and the writer goes on');
$gate->quit;

# ---- a commit between the snapshots of two groups ----
my $backend = $gb->sql(1, "SELECT pid $of_one");
END { kill 'CONT', $backend if $backend; }
for my $read ($total, "$repeatable; $total; END", 'SELECT stable_sum() + cash_now()',
	"SELECT total_of($in_a, $in_b)",
	"SELECT sum(balance_of(id)) + cash_now() FROM (VALUES ($in_a), ($in_b)) v (id)",
	"$sum WHERE id <> cash_now() - 5000 HAVING sum(balance) + cash_now() <> 0")
{
	my $before = $rig->group('a')->sql(1, 'SELECT now()');

	kill 'STOP', $backend;
	$one->start($read);
	$rig->group('a')->wait_sql(1, "SELECT query_start > '$before' AND state <> 'active' $of_one", 't');
	must($two, $transfer);
	kill 'CONT', $backend;
	is(outcome($one->finish), $read =~ /HAVING/ ? '' : 0, "a commit is whole for $read");
}
undef $backend;

# The source of this function does not show that it reads a shard.
is(must($one, "SELECT hidden($in_b) * 0 FROM cash"), 0, 'a group can be used unexpectedly');
must($two, 'SELECT pg_advisory_lock(1)');
$one->start("SELECT hidden($in_b) FROM cash");
$q->wait_sql(1, 'SELECT count(*) FROM pg_locks WHERE NOT granted', 1);
must($two, "$transfer; SELECT pg_advisory_unlock(1)");
is(outcome($one->finish), '40001', '... unless it has a later commit');

# ---- one shard key ----
for my $read ("$sum WHERE id = $in_b", "SELECT balance_of($in_b)")
{
	my $before = $gb->sql(1, 'SELECT now()');
	my $last   = "SELECT query_start > '$before', query ~ 'START TRANSACTION.*DECLARE' $of_one";

	must($one, "BEGIN; $read");
	is(join(' ', map { $_->sql(1, $last) } $rig->groups), 'f|f t|t', "one message for $read");
	must($one, 'END');
}

# ---- under load ----
my $script = PostgreSQL::Test::Utils::tempdir . '/transfer';
append_to_file($script, "\\set a random(1, 500)\n\\set b random(501, 1000)\n"
	  . 'BEGIN;' . add(':a', 1) . 'SAVEPOINT s;' . add(':b', -1) . 'END;');
my $load = $q->pgbench_start(1, '-T', 600, '-c', 3, '-f', $script);
$q->wait_sql(1, 'SELECT count(*) > 9 FROM account WHERE balance <> 0', 't');
is(must($one, "$total; SELECT stable_sum() + cash_now();" x 40) =~ tr/\n//dr,
	'0' x 80, 'all sums are right under load');
is(MgCluster::pgbench_stop($load)->{aborted}, 0, '... and writers go on');
$q->sql(1, "UPDATE account SET balance = 0; UPDATE cash SET balance = -2;" . add($in_a, 2));

# ---- deadlocks ----
for my $other (add($in_b, 0), 'UPDATE cash SET balance = balance;')
{
	must($one, 'BEGIN;' . add($in_a, 0));
	must($two, "BEGIN; $other");
	$one->start($other);
	$two->start(add($in_a, 0));
	MgCluster::wait_for('both statements', sub { 2 == grep { $_->finished } $one, $two });
	is(join('', map { outcome($_->finish) } $one, $two), '40P01', "one victim with $other");
	must($_, 'ROLLBACK') for $one, $two;
}

# ---- without a group ----
$rig->group('b')->node(1)->stop('immediate');
is(must($one, "$repeatable; $sum WHERE id = $in_a; END"), 2, 'the other group stays readable');
must($one, "$repeatable; TABLE cash");
$rig->group('b')->start_node(1);
$rig->group('b')->wait_synced(1);
like(outcome($one->run($sum)), qr/^08/, 'a group that has missed the snapshot stays unusable');
is(must($one, "ROLLBACK; $repeatable; $total; END"), 0, '... until the next transaction');

must($two, 'BEGIN; LOCK mgrepl_tokens.committed IN ROW EXCLUSIVE MODE');
is($q->sql(1, "SET statement_timeout = '9s'; $total; $repeatable; $total"),
	"0\n0", 'readers take no barrier');
$_->quit for $one, $two;

done_testing();
