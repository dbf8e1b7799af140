# A write in a transaction block acts on every acknowledged commit that its node has not applied yet,
# even on one that took no cluster-wide lock.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome start_waiting wait_released);
use Test::More;

my $c = MgCluster->new(mode => 'transparent', main => 'postgres', calm => 1, fixed_leader => 1);
my $leader = $c->leader(1);
my ($here, $there) = grep { $_ != $leader } $c->all;
my ($writer, $other, $watcher, $local) = map { $c->session($_) } $here, $there, $there, $here;
my $n = 0;

must($local,  'SET mgrepl.dirty_reads = on');
must($writer, 'SELECT pg_advisory_xact_lock(1)');    # waits until the lock service is ready

# Creates new tables, whose rows no node keeps, and runs the statement once.
sub prepare
{
	my ($sql) = @_;

	local $ENV{PGOPTIONS} = $MgCluster::optimistic;
	$n++;
	$c->sql($leader, qq{BEGIN; CREATE SCHEMA s$n; SET search_path = s$n;
		CREATE TABLE t (id int PRIMARY KEY, code int UNIQUE, v int CHECK (v >= 0));
		CREATE TABLE parent (id int PRIMARY KEY);
		CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES parent);
		CREATE FUNCTION is_zero(int) RETURNS bool IMMUTABLE LANGUAGE sql AS 'SELECT max(v) = 0 FROM s$n.t';
		CREATE DOMAIN guard int CHECK (is_zero(VALUE));
		CREATE TABLE checked (id int PRIMARY KEY CHECK (is_zero(id)));
		CREATE TABLE guarded (id int PRIMARY KEY, g guard);
		INSERT INTO t VALUES (1, 1, 0), (2, 2, 0);
		INSERT INTO parent VALUES (1);
		INSERT INTO child VALUES (1, 1); COMMIT});
	must($_, "SET search_path = front, s$n") for $writer, $other;
	$writer->run($_) for 'BEGIN', $sql, 'ROLLBACK';
	$c->settle;
	return;
}

# Runs the statement while its node has not applied $missed.  Returns its SQLSTATE or the
# resulting rows.
sub lags
{
	my ($missed, $sql) = @_;
	my $waits = "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Extension' AND pid = " . $writer->pid;

	prepare($sql);
	$c->pause_appliers($here);
	must($other, $missed);

	# The statement must not depend on a wait for the other session's lock.
	wait_released($watcher, $other);
	must($writer, 'BEGIN');
	$writer->start($sql);
	MgCluster::wait_for("$sql to wait or end", sub { $writer->finished || must($local, $waits) });
	$c->resume($here);
	my $error = outcome($writer->finish);
	$error .= outcome($writer->run('COMMIT'));
	return $error || must($writer, q{SELECT string_agg(id || '=' || v, ' ' ORDER BY id) FROM t});
}

my $bump = 'UPDATE t SET v = v + 1 WHERE id = 1';
my $set  = 'UPDATE t SET v = 5 WHERE id = 1';

for my $mode (qw(optimistic transparent))
{
	must($other, "SET mgrepl.mode = $mode");
	is(lags($set, $bump), '1=6 2=0', "a row that a session in $mode mode has changed");
}
is(lags($set, 'DELETE FROM t WHERE id = 2'),          '1=5',     'a change of another row');
is(lags($set, 'UPDATE t SET v = v - 3 WHERE id = 1'), '1=2 2=0', 'a constraint that the old row violates');
is(lags($set, "$bump AND v = 5"),                     '1=6 2=0', 'a condition that has become true');
is(lags($set, "$bump AND v = 0"),                     '1=5 2=0', 'a condition that has become false');
is(lags($set, "$bump AND 5 / v = 1"),                 '1=6 2=0', 'a condition that can fail');
is(lags('INSERT INTO t VALUES (3, 3, 0)', 'DELETE FROM t WHERE id = 3'), '1=0 2=0', 'a missing row');
is(lags('BEGIN; DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (1, 1, 5); COMMIT', $bump),
	'1=6 2=0', 'a replaced row');
is(lags('UPDATE t SET code = 0 WHERE id = 1; UPDATE t SET code = 1 WHERE id = 2', 'UPDATE t SET v = 7 WHERE code = 1'),
	'1=0 2=7', 'a unique value that has moved');
is(lags('DELETE FROM t WHERE id = 1', 'INSERT INTO t VALUES (3, 1, 3)'), '2=0 3=3', 'a duplicate that has gone');
is(lags('INSERT INTO t VALUES (4, 3)', 'INSERT INTO t VALUES (3, 3)'),   '23505',   'a new duplicate');
is(lags('INSERT INTO parent VALUES (2)', $_), '1=0 2=0', "a new parent for $_")
  for 'INSERT INTO child VALUES (2, 2)', 'UPDATE child SET parent = 2 WHERE id = 1';
is(lags('DELETE FROM child', 'DELETE FROM parent WHERE id = 1'), '1=0 2=0', 'a child that has gone');
is(lags($set, "INSERT INTO $_ VALUES (1)"), '23514', "a constraint of $_ that reads a table")
  for qw(checked guarded);
is(lags("BEGIN; $set; COMMIT; BEGIN; CREATE SCHEMA front; CREATE TABLE front.t AS SELECT 1 AS id, 40 AS v; COMMIT", $bump),
	'1=41', 'a name that now means another table');
must($other, 'DROP SCHEMA front CASCADE');

prepare($bump);
must($other,  'BEGIN; DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (1, 1, 5)');
must($writer, 'BEGIN');
ok(start_waiting($watcher, $writer, $bump), 'a busy row is awaited');
must($other, 'COMMIT');
is(outcome($writer->finish) . must($writer, 'COMMIT; SELECT v FROM t WHERE id = 1'), 5, '... with the earlier snapshot');

# PostgreSQL allows 100 open hash scans, so a search for portals must not leave one behind.
prepare($bump);
my $held = join '', map { "DECLARE h$_ CURSOR WITH HOLD FOR SELECT 1;" } 1 .. 33;
is($writer->run("BEGIN; DECLARE c CURSOR FOR SELECT 1; " . "$bump;" x 150 . 'COMMIT')->{err},
	'', 'many writes beside a cursor');
is($writer->run("$held $bump")->{err}, '', 'a write beside many held cursors');

$_->quit for $writer, $other, $watcher, $local;
done_testing();
