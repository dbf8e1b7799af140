# A single statement that is aborted for another node while it runs is restarted.  If it keeps
# losing, it reserves its rows or tables.

use strict;
use warnings;

use MgCluster;
use Test::More;

# Transparent statements wait instead of losing.
my $c = MgCluster->new(mode => 'optimistic',
	nodes => 2, calm => 1, setup => <<'SQL');
CREATE TABLE t (id int PRIMARY KEY, n int);
INSERT INTO t SELECT g, 0 FROM generate_series(1, 3) g;
CREATE TABLE told (n int);
CREATE TABLE signal (name text PRIMARY KEY);
CREATE TABLE child (id int PRIMARY KEY, n int, parent int REFERENCES t INITIALLY DEFERRED);
INSERT INTO child VALUES (1, 0, 3);
CREATE FUNCTION gate() RETURNS int LANGUAGE sql AS 'SELECT 0 FROM pg_advisory_xact_lock_shared(1)';
CREATE FUNCTION bump(OUT n int) LANGUAGE sql AS 'UPDATE t SET n = n + 1 WHERE id = 1 RETURNING n';
CREATE PROCEDURE bump(INOUT n int, commits bool) LANGUAGE plpgsql AS $$ BEGIN
	IF commits THEN INSERT INTO told VALUES (-1); COMMIT; END IF;
	n := bump() + gate(); END $$;
CREATE FUNCTION work() RETURNS int LANGUAGE plpgsql AS $$ BEGIN
	WHILE NOT EXISTS (SELECT FROM signal) LOOP PERFORM pg_sleep(0.01); END LOOP;
	RETURN gate(); END $$;
CREATE FUNCTION gated() RETURNS trigger LANGUAGE plpgsql AS
	'BEGIN PERFORM gate(); RETURN NULL; END';
CREATE TRIGGER gated AFTER UPDATE ON t FOR EACH ROW WHEN (new.n = 77) EXECUTE FUNCTION gated();
SQL
my $s = $c->session(2);
my $gate = $c->session(2);
my $pid = $s->pid;
my $bump = 'UPDATE t SET n = n + 1 WHERE id = 1';
my $at_gate = q{SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted};

sub outcome
{
	my $r = $s->finish;
	return $r->{ok} ? $r->{out} : $r->{sqlstate};
}

# Starts a statement on node 2 that locks row 1 and stops at the gate.  Node 1 then adds 10 to
# the row, in each of $losses attempts.
sub lose
{
	my ($start, $losses) = @_;
	$c->sql(2, 'UPDATE t SET n = 0');
	$gate->run('SELECT pg_advisory_lock(1)');
	$c->settle;
	$start->();
	for (1 .. $losses // 1)
	{
		$c->wait_sql(2, $at_gate, 1);
		$c->sql(1, 'UPDATE t SET n = n + 10 WHERE id = 1');
		$c->settle;
	}
	return;
}

sub open_gate
{
	$gate->run('SELECT pg_advisory_unlock_all()');
	return;
}

# Checks the statement's result or SQLSTATE, and the final value of row 1.
sub gives
{
	my ($name, $sql, $expected, $value, $losses) = @_;
	lose(sub { $s->start($sql) }, $losses);
	open_gate();
	is(outcome() . ' / ' . $c->sql(2, 'SELECT n FROM t WHERE id = 1'), "$expected / $value", $name);
	return;
}

# ---- restarts ----
my $returning = "$bump RETURNING n + gate()";
$s->run("PREPARE prepared AS $returning; CREATE TEMP SEQUENCE seq");
gives('RETURNING, after two losses', $returning, 21, 21, 2);
gives('the row count, after a loss in an AFTER trigger',
	'UPDATE t SET n = 77 WHERE id < 3 AND n = 0; \echo :ROW_COUNT', 1, 10);
gives('a data-modifying CTE', "WITH u AS ($returning) TABLE u", 11, 11);
gives('a result that has spilled to disk', q{SET work_mem = 64; WITH u AS (} . "$bump RETURNING n) "
	  . 'SELECT n + CASE g WHEN 9000 THEN gate() ELSE 0 END FROM u, generate_series(1, 9000) g; '
	  . 'RESET work_mem', join("\n", (11) x 9000), 11);
gives('a SELECT that has produced rows',
	'SELECT bump() + CASE g WHEN 2 THEN gate() ELSE 0 END FROM generate_series(1, 2) g',
	"21\n22", 22, 2);
gives('SELECT FOR UPDATE',
	'SELECT n + gate() FROM (SELECT n FROM t WHERE id = 1 FOR UPDATE) locked', 10, 10);
gives('EXECUTE', 'EXECUTE prepared', 11, 11);
gives('CALL', 'CALL bump(0, false)', 21, 21, 2);
gives('DO, in a loop and a subtransaction', <<'SQL', '', 11);
DO $$ DECLARE i int; BEGIN FOR i IN SELECT 1 LOOP
	BEGIN PERFORM bump() + gate(); EXCEPTION WHEN OTHERS THEN NULL; END; END LOOP; END $$
SQL
gives('the error of the next attempt', "$bump RETURNING gate() / (n - 11)", '22012', 10);

my $script = PostgreSQL::Test::Utils::tempdir() . '/script.sql';
PostgreSQL::Test::Utils::append_to_file($script, <<'SQL');
\set id 1
UPDATE t SET n = n + 1 WHERE id = :id RETURNING n + gate() AS n \gset
INSERT INTO told VALUES (:n);
SQL
for my $mode (qw(extended prepared))
{
	my $p;
	lose(sub { $p = $c->pgbench_start(2, '-M', $mode, '-t', 1, '-f', $script) }, 2);
	open_gate();
	MgCluster::pgbench_finish($p);
	is($c->sql(2, 'DELETE FROM told RETURNING n'), 21, "protocol: $mode");
}

# ---- no restarts ----
gives('a transaction block', "BEGIN; $returning; ROLLBACK", '40001', 10);
gives('a session-level lock', "$bump RETURNING pg_advisory_lock(2), gate()", '40001', 10);
gives('a row that has been sent',
	'SELECT CASE g WHEN 2 THEN bump() + gate() END FROM generate_series(1, 2) g', '40001', 10);
gives('the currval() of the lost attempt',
	"SELECT nextval('seq') \\gset\n$bump RETURNING currval('seq'), nextval('seq'), gate()",
	'40001', 10);
gives('a procedure that has committed', 'CALL bump(0, true)', '40001', 10);
is($c->sql(2, 'DELETE FROM told RETURNING n'), -1, '... has done so once');
for my $limit (0, 1)
{
	gives("mgrepl.retry_autocommit = $limit", "SET mgrepl.retry_autocommit = $limit; $returning",
		'40001', 10 * ($limit + 1), $limit + 1);
}
$s->run('RESET mgrepl.retry_autocommit');

lose(sub { $s->start($returning) });
$c->wait_sql(2, $at_gate, 1);
$c->sql(2, "SELECT pg_cancel_backend($pid)");
is(outcome(), '57014', 'a restarted statement can be canceled');
open_gate();

lose(sub { $s->start('UPDATE t SET n = 5 WHERE id = 1 RETURNING *, gate()') }, 0);
$c->wait_sql(2, $at_gate, 1);
$c->sql(1, 'ALTER TABLE t ADD more int');
is(outcome(), '40001', 'a statement is not restarted with another result type');
open_gate();

# ---- a statement that would lose every attempt ----
my $writer = $c->session(1);
my $waiting = q{SELECT count(*) FROM mgrepl.activity WHERE waits_for LIKE '%reserved%'};
my $working = "SELECT wait_event FROM pg_stat_activity WHERE pid = $pid";

# Updates row 1 on node 1 until that has to wait.  Returns the number of these updates.
sub starve
{
	my ($sql) = @_;
	my $updates = 0;
	$c->sql(2, 'UPDATE t SET n = 0; DELETE FROM signal');
	$c->settle;
	$s->start($sql);
	while ($updates < 500)
	{
		$c->wait_sql(2, $working, 'PgSleep');
		$writer->start($bump);
		$updates++;
		MgCluster::wait_for('the writer', sub { $writer->finished || $c->sql(1, $waiting) });
		last if !$writer->finished;
		$writer->finish->{ok} or BAIL_OUT('the writer has failed');
		$c->settle;
	}
	ok($updates < 500, 'the writer has to wait at last');
	return $updates;
}

my $updates =
  starve('WITH u AS (UPDATE t SET n = n + 1000 RETURNING 1) SELECT count(*) + work() FROM u');
cmp_ok($updates, '>', 3, 'a statement reserves its table only after several losses');
$c->sql(2, q{INSERT INTO signal VALUES ('go')});
is(outcome(), 3, '... and then commits');
ok($writer->finish->{ok}, '... as does the writer that has waited');
is($c->sql(1, 'SELECT n FROM t WHERE id = 1'), 1000 + $updates, '... each of them once');

$gate->run('SELECT pg_advisory_lock(1)');
$updates = starve('SELECT bump() + work()');
is($c->sql(1, 'UPDATE t SET n = 5 WHERE id = 2 RETURNING n'), 5,
	'a statement whose rows are known reserves only these');
$c->sql(2, q{INSERT INTO signal VALUES ('go')});
ok($writer->finish->{ok}, 'a statement that waits for a lock gives up its reservation');
$c->settle;
open_gate();
is(outcome(), $updates + 1, '... and commits later');

$c->sql(2, 'DELETE FROM signal');
$s->start('SET statement_timeout = 300; SELECT bump() + work()');
MgCluster::wait_for('the timeout', sub { $c->sql(1, $bump); $s->finished });
is(outcome(), '57014', 'statement_timeout covers all attempts together');

# ---- one hot row, with rows to send and a deferred check between the statement and its commit ----
my $hot = PostgreSQL::Test::Utils::tempdir() . '/hot.sql';
PostgreSQL::Test::Utils::append_to_file($hot,
	'UPDATE child SET n = n + 1, parent = 5 - parent RETURNING *;');
my @runs = map { $c->pgbench_start($_, '-M', $_ == 1 ? 'simple' : 'prepared',
		qw(-c 4 -t 100 -f), $hot) } $c->all;
is(MgCluster::pgbench_finish($_)->{done}, 400, 'no statement on a hot row fails') for @runs;
$c->settle;
is($c->sql(1, 'SELECT n FROM child'), 800, '... and each counts once');
$c->same_content('the nodes have the same rows');

$_->quit for $s, $gate, $writer;
done_testing();
