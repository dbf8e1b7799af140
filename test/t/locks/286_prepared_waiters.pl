# In transparent mode, the waiters of a transaction keep waiting when it is prepared, and continue
# when it ends.  No statement is retried here, so a lock that is lost in between shows as 40001.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome);
use Test::More;

MgLogs::expect(qr/prepared transaction .*is blocking replication/);

my $c = MgCluster->new(
	nodes => 2,
	mode  => 'transparent',
	main  => 'postgres',
	calm  => 1,
	conf  => "mgrepl.retry_autocommit = 0\n",
	setup => q{
CREATE TABLE t (id int PRIMARY KEY, v int NOT NULL DEFAULT 0);
CREATE TABLE child (t int REFERENCES t);
CREATE TABLE keyless (v int);
CREATE VIEW nothing AS SELECT;
INSERT INTO t SELECT generate_series(1, 9);
INSERT INTO keyless VALUES (0)});
my ($holder, $other) = map { $c->session(1) } 1, 2;
my %waiter  = map { $_ => $c->session($_) } 1, 2;
my %watcher = map { $_ => $c->session($_) } 1, 2;
my %pid     = map { $_ => $waiter{$_}->pid } 1, 2;
must($_, 'SET mgrepl.dirty_reads = on') for values %watcher;

# Returns true when the condition holds, or false if the node's waiter finishes first.
sub waits_until
{
	my ($node, $condition) = @_;
	my $holds = 0;

	MgCluster::wait_for($condition,
		sub { $waiter{$node}->finished || ($holds = must($watcher{$node}, "SELECT $condition") eq 't') });
	return $holds;
}

sub start_waiter
{
	my ($node, $sql) = @_;

	must($waiter{$node}, 'BEGIN');
	$waiter{$node}->start($sql);
	return waits_until($node, "pg_blocking_pids($pid{$node}) <> '{}' OR "
		  . "EXISTS (SELECT FROM mgrepl.locks WHERE NOT granted AND pid = $pid{$node})");
}

# Ends the prepared transaction once the waiter waits for it.  Returns the waiter's outcome.
sub end_prepared
{
	my ($node, $how) = @_;
	my $waited = waits_until($node, "0 = ANY (pg_blocking_pids($pid{$node}))");

	must($holder, "$how PREPARED 'p'");
	my $got    = outcome($waiter{$node}->finish);
	my $commit = $waiter{$node}->run('COMMIT');
	return !$waited ? "no wait: $got" : $commit->{ok} ? $got : outcome($commit);
}

sub bump { my ($id) = @_; return "UPDATE t SET v = v + 1 WHERE id = $id RETURNING v"; }

for my $n (1, 2)
{
	my $read    = "SELECT v FROM t WHERE id = $n";
	my $upsert  = "INSERT INTO t VALUES (3$n) ON CONFLICT (id) DO UPDATE SET v = t.v + 1 RETURNING v";
	my $keyless = 'UPDATE keyless SET v = v + 1 RETURNING v';

	for my $case (
		[ 'a row', 'COMMIT', bump($n), bump($n), 2 ],
		[ 'a row of a savepoint', 'ROLLBACK', 'SAVEPOINT s; ' . bump($n), bump($n), 3 ],
		[ 'a referenced row', 'COMMIT', "INSERT INTO child VALUES ($n)", "$read FOR UPDATE", 3 ],
		[ 'a row without a key', 'COMMIT', "SELECT FROM keyless FOR UPDATE; $keyless", $keyless, 2 * $n ],
		[ 'a duplicate key', 'COMMIT', ("INSERT INTO t VALUES (1$n)") x 2, '23505' ],
		[ 'a key that becomes free', 'ROLLBACK', ("INSERT INTO t VALUES (2$n) RETURNING v") x 2, 0 ],
		[ 'an upsert', 'COMMIT', $upsert, $upsert, 1 ],
		[ 'a locked table', 'COMMIT', 'LOCK t', bump($n), 4 ],
		[ 'LOCK TABLE', 'COMMIT', bump($n), "LOCK t; $read", 5 ],
		[ 'DDL', 'COMMIT', bump($n), "CREATE TABLE new$n (); ALTER TABLE t ADD a$n int; $read", 6 ],
		[ 'an altered table', 'COMMIT', "ALTER TABLE t ADD b$n int", bump($n), 7 ],
		[ 'DDL after DDL', 'COMMIT', "ALTER TABLE t ADD c$n int", "ALTER TABLE t DROP c$n; $read", 7 ],
		[ 'an advisory lock', 'COMMIT', ('SELECT 1 FROM pg_advisory_xact_lock(1)') x 2, 1 ])
	{
		my ($name, $how, $held, $wanted, $expected) = @$case;

		must($holder, "BEGIN; $held");
		start_waiter($n, $wanted);
		must($holder, q{PREPARE TRANSACTION 'p'});
		is(end_prepared($n, $how), $expected, "node $n: $name");
	}
}

# ---- between the origin's rollback and its applier ----

# Prepares with the origin's appliers paused, and meanwhile rolls back $other.  Appliers do not
# repeat the lock of a view, so one of them takes over.
sub roll_back_other_in_between
{
	my $origin  = $holder->pid;
	my $delayed = "$pid{1}, " . $other->pid;

	must($holder, 'LOCK nothing');
	$c->settle;
	$c->pause_appliers(1);
	$holder->start(q{PREPARE TRANSACTION 'p'});
	waits_until(1, "backend_xid IS NULL FROM pg_stat_activity WHERE pid = $origin");
	$other->start('ROLLBACK');
	waits_until(1, "bool_or(wait_event_type = 'Extension') FROM pg_stat_activity WHERE pid IN ($delayed)");
	$c->resume(1);
	$_->finish for $holder, $other;
	return;
}

# With a kept table, the lock service does not delay the waiter.
must($holder, 'BEGIN; INSERT INTO t SELECT generate_series(100, 700); COMMIT');
must($holder, 'BEGIN; ' . bump(5));
must($other, 'BEGIN; UPDATE keyless SET v = 0');
start_waiter(1, q{DO 'BEGIN UPDATE keyless SET v = 1; UPDATE t SET v = v + 1 WHERE id = 5; END'; } . bump(5));
roll_back_other_in_between();
is(end_prepared(1, 'COMMIT'), 3, 'a running statement reaches the row');

must($other, 'BEGIN; ' . bump(6));
start_waiter(1, 'SELECT v FROM t WHERE id = 6 FOR UPDATE');
must($holder, 'BEGIN; INSERT INTO child VALUES (6)');
roll_back_other_in_between();
is(end_prepared(1, 'COMMIT'), 0, 'another holder of the row ends');

# ---- who prepares on the origin, and with which locks ----
must($holder, q{CREATE SCHEMA s; SET search_path = s, public;
	CREATE TABLE p (id int PRIMARY KEY, u int UNIQUE, v int, n numeric UNIQUE);
	CREATE TABLE c (id serial PRIMARY KEY, p int REFERENCES p INITIALLY DEFERRED, v int,
		n numeric REFERENCES p (n));
	INSERT INTO p SELECT g, g, 0, g FROM generate_series(1, 4) g;
	INSERT INTO c (p, n) VALUES (1, 1);
	CREATE TRIGGER same BEFORE UPDATE ON p
		FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();
	CREATE TABLE tree (a int PRIMARY KEY) PARTITION BY LIST (a);
	CREATE TABLE one PARTITION OF tree FOR VALUES IN (1);
	CREATE TABLE two PARTITION OF tree FOR VALUES IN (2);
	CREATE TABLE loose (a int NOT NULL);
	CREATE VIEW v AS TABLE loose;
	CREATE MATERIALIZED VIEW m AS SELECT id FROM p});

# The modes that are blocked on each object, and the rows that are free in each mode.  REFRESH
# locks its schema only on the origin, which adds nothing to the lock on the view.
my $blocked = q{SELECT string_agg(name || ':' || modes, ' ' ORDER BY name) FROM (
	SELECT coalesce(relname, o.identity, 'user lock') AS name, bit_or(CASE mode
		WHEN 'AccessShareLock' THEN b'00000001' WHEN 'RowShareLock' THEN b'00000011'
		WHEN 'RowExclusiveLock' THEN b'00001111' WHEN 'ShareUpdateExclusiveLock' THEN b'00011111'
		WHEN 'ShareLock' THEN b'00110111' WHEN 'ShareRowExclusiveLock' THEN b'00111111'
		WHEN 'ExclusiveLock' THEN b'01111111' ELSE b'11111111' END)::text AS modes
	FROM pg_locks l LEFT JOIN pg_class r ON r.oid = relation,
		pg_identify_object(CASE locktype WHEN 'object' THEN classid END, objid, 0) o
	WHERE pid IS NULL AND (o.identity IS NOT NULL OR locktype IN ('userlock', 'advisory') OR
		relnamespace = 's'::regnamespace AND mode NOT IN ('AccessShareLock', 'RowShareLock'))
	GROUP BY 1) l};
my $free_rows = 'SELECT ' . join ', ',
  map { "ARRAY(SELECT id FROM s.p ORDER BY id FOR $_ SKIP LOCKED)" } 'UPDATE', 'SHARE', 'KEY SHARE';
my $upsert = 'INSERT INTO p VALUES (2) ON CONFLICT (id) DO UPDATE SET v = 1';

for my $case (
	[ session => 'INSERT INTO c (p) SELECT id FROM p WHERE id > 2; UPDATE c SET v = 1' ],
	[ session => 'UPDATE c SET p = 2; DELETE FROM p WHERE id = 4; DELETE FROM v' ],
	[ session => "SAVEPOINT a; $upsert; SAVEPOINT b; DELETE FROM c; ROLLBACK TO b" ],
	[ session => 'INSERT INTO tree VALUES (1); DELETE FROM tree; SELECT pg_advisory_xact_lock(7)' ],
	[ session => 'INSERT INTO c (p) VALUES (2); SELECT FROM p WHERE id = 2 FOR KEY SHARE' ],
	[ session => 'LOCK tree; LOCK loose IN SHARE MODE; SELECT FROM p WHERE id = 3 FOR SHARE' ],
	[ session => 'CREATE INDEX ON c (v); CREATE INDEX ON tree (a); INSERT INTO v VALUES (1)' ],
	[ session => 'ALTER TABLE c ALTER v TYPE bigint; ALTER TABLE loose ADD FOREIGN KEY (a) REFERENCES p' ],
	[ session => 'ALTER TABLE tree ATTACH PARTITION loose FOR VALUES IN (3)' ],
	[ session => 'CREATE TABLE three PARTITION OF tree FOR VALUES IN (3); CREATE TABLE x AS TABLE p' ],
	[ session => 'DECLARE open CURSOR FOR TABLE tree; SELECT FROM tree; DELETE FROM c' ],
	[ session => 'TRUNCATE c; INSERT INTO c (p) VALUES (3)' ],
	[ session => 'REFRESH MATERIALIZED VIEW m; CREATE TABLE x ()' ],
	[ session => q{DROP TABLE two; ALTER TABLE c RENAME TO d; COMMENT ON TABLE p IS 'p'} ],
	[ session => 'CREATE VIEW w AS TABLE c; GRANT SELECT ON p TO PUBLIC; CREATE SEQUENCE q; CREATE SCHEMA z' ],
	[ session => 'CREATE TRIGGER same BEFORE UPDATE ON c EXECUTE FUNCTION suppress_redundant_updates_trigger()' ],
	[ session => "$upsert WHERE false" ],
	[ session => 'UPDATE p SET v = v' ],
	[ session => 'UPDATE p SET u = u, v = 1' ],
	[ applier => 'UPDATE c SET v = 1; UPDATE c SET v = 2' ],
	[ applier => 'UPDATE c SET n = 1.0' ],
	[ applier => 'INSERT INTO c (p) VALUES (2); DELETE FROM c' ],
	[ applier => 'SET LOCAL session_replication_role = replica; INSERT INTO c (p) VALUES (2)' ],
	[ applier => 'LOCK v' ],
	[ applier => 'CREATE TABLE x (); ANALYZE c' ],
	[ applier => 'LOCK c; CREATE TABLE x ()' ])
{
	my ($who, $sql) = @$case;
	my $xid = must($holder, 'BEGIN; SELECT xid(pg_current_xact_id())');

	must($holder, "$sql; PREPARE TRANSACTION 'p'");
	is(must($holder, 'SELECT transaction FROM pg_prepared_xacts') eq $xid ? 'session' : 'applier',
		$who, "the $who prepares: $sql");
	my @locks = map { must($waiter{$_}, "$free_rows; $blocked") =~ s/capture_\d+/capture/gr } 1, 2;
	is($locks[0], $locks[1], '... with the same locks on both nodes');
	must($holder, q{ROLLBACK PREPARED 'p'});
}

# A session that exits cannot be interrupted, so it must not need a prepared transaction's locks.
my $dependent = $c->session(1);
my $sessions  = 'SELECT count(*) FROM pg_stat_activity WHERE pid = ' . $dependent->pid;
must($dependent, 'CREATE FUNCTION pg_temp.f(s.loose) RETURNS int RETURN 1');
must($holder, q{BEGIN; DROP TABLE loose CASCADE; PREPARE TRANSACTION 'p'});
is(must($holder, $sessions), 0, 'a session whose temporary function is dropped ends before PREPARE');
must($holder, q{ROLLBACK PREPARED 'p'});
must($holder, 'RESET search_path');

# ---- advisory locks ----
my $try = 'SELECT pg_try_advisory_xact_lock_shared(1, 2), pg_try_advisory_xact_lock(1, 2)';
must($holder, q{BEGIN; SELECT pg_advisory_xact_lock_shared(1, 2); PREPARE TRANSACTION 'p'});
is(must($waiter{2}, $try), 't|f', 'a shared advisory lock stays shared');
must($holder, q{ROLLBACK PREPARED 'p'});
is(must($waiter{2}, $try), 't|t', '... and ends with the transaction');
for my $lock ('pg_advisory_lock', 'pg_advisory_lock_shared')
{
	must($holder, "SELECT $lock(1, 2)");
	like($holder->run(q{BEGIN; SELECT pg_advisory_xact_lock(1, 2); PREPARE TRANSACTION 'p'})->{err},
		qr/both session-level and transaction-level locks/, "PREPARE fails beside $lock()");
	must($holder, q{BEGIN; SELECT pg_advisory_xact_lock(3); PREPARE TRANSACTION 'p'});
	must($holder, q{ROLLBACK PREPARED 'p'});
	like(must($waiter{2}, $try), qr/\|f$/, '... not for another key, and the session keeps its lock');
	must($holder, 'SELECT pg_advisory_unlock_all()');
}
like(
	$holder->run(q{BEGIN; SELECT count(pg_advisory_xact_lock(g))
		FROM generate_series(0, current_setting('max_locks_per_transaction')::int) g;
		PREPARE TRANSACTION 'p'})->{err},
	qr/ERROR: .* holds \d+ advisory locks/, 'too many advisory locks cannot be prepared');

# ---- a deadlock through the coordinator: only the default mgrepl.ddl_idle_timeout ends it ----
must($holder, q{BEGIN; CREATE TABLE prepared (); PREPARE TRANSACTION 'ddl'});
must($holder, 'BEGIN; ' . bump(7) . q{; PREPARE TRANSACTION 'p'});
start_waiter(2, 'CREATE TABLE migrated (); ' . bump(7));
waits_until(2, "0 = ANY (pg_blocking_pids($pid{2}))");
must($holder, q{SET statement_timeout = '40s'});
ok($holder->run(q{COMMIT PREPARED 'ddl'})->{ok}, 'a blocked migration lets prepared DDL end');
must($holder, q{COMMIT PREPARED 'p'});
is(outcome($waiter{2}->finish), '40001', '... and is rolled back');

done_testing();
