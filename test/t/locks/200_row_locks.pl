# In transparent mode, writers wait for transactions on other nodes, and then behave as on one
# server.  No statement is retried here, so a missing wait shows as 40001.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome start_waiting wait_released);
use PostgreSQL::Test::Utils qw(append_to_file);
use Test::More;

MgLogs::expect(qr/lock not available/);

my $c = MgCluster->new(
	nodes => 3,
	mode  => 'transparent',
	calm  => 1,
	conf  => "mgrepl.retry_autocommit = 0\n",
	setup => q{
CREATE TABLE t (id int PRIMARY KEY, v int NOT NULL DEFAULT 0, mail text);
CREATE UNIQUE INDEX ON t (lower(mail));
CREATE TABLE child (id int PRIMARY KEY, t int REFERENCES t);
CREATE TABLE booking (id int PRIMARY KEY, room int, EXCLUDE (room WITH =));
CREATE TABLE keyless (v int);
CREATE TABLE coded (code int UNIQUE, v int);
CREATE TABLE part (id int PRIMARY KEY, v int) PARTITION BY RANGE (id);
CREATE TABLE part1 PARTITION OF part FOR VALUES FROM (0) TO (10);
CREATE TABLE part2 PARTITION OF part DEFAULT;
CREATE SEQUENCE numbers;
CREATE TABLE own (id int PRIMARY KEY, v int);
CREATE TABLE big (id int PRIMARY KEY, v int);
CREATE TABLE big_child (id int PRIMARY KEY, big int REFERENCES big);
INSERT INTO t SELECT generate_series(1, 9);
INSERT INTO booking VALUES (1, 1);
INSERT INTO keyless VALUES (1);
INSERT INTO coded VALUES (1, 0);
INSERT INTO part VALUES (1, 0);
INSERT INTO own SELECT generate_series(1, 100), 0;
INSERT INTO big SELECT generate_series(1, 12000), 0});
my ($watcher, $one, $two, $three) = map { $c->session($_) } 1, 1, 2, 3;

# Node 2 runs $held in a transaction.  Node 3 must wait in $waits, and then get $expected.
sub after_commit
{
	my ($held, $waits, $expected, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	must($two,   "BEGIN; $held");
	must($three, 'BEGIN');
	my $waited = start_waiting($watcher, $three, $waits);
	must($two, 'COMMIT');
	my $got = outcome($three->finish);
	must($three, 'COMMIT');
	return is($waited ? $got : 'no wait', $expected, $name);
}

sub bump { return "UPDATE t SET v = v + 1 WHERE id = $_[0] RETURNING v"; }

# ---- each kind of statement ----
my $upsert = 'INSERT INTO t VALUES (12, 1) ON CONFLICT (id) DO UPDATE SET v = t.v + 1 RETURNING v';
my $merge  = 'MERGE INTO t USING (SELECT) s ON id = 2 WHEN MATCHED THEN UPDATE SET v = v + 1';
my @cases = (
	[ bump(1), bump(1), 2, 'UPDATE sees the new version' ],
	[ bump(1), 'DELETE FROM t WHERE id = 1 AND v = 2 RETURNING id', '', 'DELETE checks it again' ],
	[ 'DELETE FROM t WHERE id = 9', bump(9), '', 'a deleted row is skipped' ],
	[ bump(2), "$merge; SELECT v FROM t WHERE id = 2", 2, 'MERGE' ],
	[ ('INSERT INTO t VALUES (10)') x 2, '23505', 'a duplicate key' ],
	[ 'INSERT INTO t VALUES (11)', "COPY t (id) FROM PROGRAM 'echo 11'", '23505', '... in COPY' ],
	[ ($upsert) x 2, 2, 'ON CONFLICT DO UPDATE' ],
	[ ('INSERT INTO t VALUES (13) ON CONFLICT DO NOTHING RETURNING id') x 2, '', 'DO NOTHING' ],
	[   "UPDATE t SET mail = 'A' WHERE id = 3", "UPDATE t SET mail = 'a' WHERE id = 4",
		'23505', 'a unique index on an expression'
	],
	[   'INSERT INTO t VALUES (14); DELETE FROM t WHERE id = 14',
		'INSERT INTO t VALUES (14) RETURNING id', 14, 'a value that the holder gives up again'
	],
	[ 'DELETE FROM t WHERE id = 8', 'INSERT INTO child VALUES (1, 8)', '23503', 'a lost parent' ],
	[ 'INSERT INTO child VALUES (1, 7)', 'DELETE FROM t WHERE id = 7', '23503', 'a new child' ],
	[ 'SELECT FROM t WHERE id = 5 FOR SHARE', bump(5), 1, 'FOR SHARE keeps a writer waiting' ],
	[ bump(5), 'SELECT v FROM t WHERE id = 5 FOR UPDATE', 2, 'FOR UPDATE waits for a writer' ],
	[ ('UPDATE keyless SET v = v + 1 RETURNING v') x 2, 3, 'a table without a key' ],
	[ map({ "UPDATE $_ SET v = v + 1 RETURNING v" } 'part', 'part1'), 2, 'a partition' ],
	[ 'LOCK t IN SHARE MODE; ' . bump(6), bump(5), 3, 'a writer waits for LOCK TABLE' ],
	[ bump(5), 'LOCK t; SELECT v FROM t WHERE id = 5', 4, 'LOCK TABLE waits for a writer' ],
	[   'DELETE FROM t WHERE id = 13', 'INSERT INTO t VALUES (13) ON CONFLICT DO NOTHING RETURNING id',
		13, 'DO NOTHING waits for a deletion'
	],
	[   'LOCK part1; INSERT INTO part1 VALUES (2)', 'INSERT INTO part VALUES (3) RETURNING id',
		3, 'an INSERT waits for its partition'
	],
	[ "SELECT nextval('numbers')", 'ALTER SEQUENCE numbers RESTART 70', '', 'ALTER SEQUENCE waits' ],
	[ 'TABLE keyless', 'LOCK keyless', '', '... and for a reader' ],
	[ 'INSERT INTO keyless VALUES (-1)', 'ALTER TABLE keyless ADD CHECK (v > 0)', '23514', 'DDL' ],
	[ 'ALTER TABLE keyless ADD w int DEFAULT 5', 'SELECT * FROM keyless WHERE v = 3', '3|5',
		'a reader waits for DDL' ]);
after_commit(@$_) for @cases;

after_commit('INSERT INTO coded VALUES (1) ON CONFLICT (code) DO UPDATE SET code = 1, v = 1',
	'SELECT v FROM coded FOR KEY SHARE', 1, 'FOR KEY SHARE follows an upsert that assigns the key');

must($two,   'BEGIN; UPDATE coded SET v = 2');
must($three, 'BEGIN; SELECT FROM coded FOR KEY SHARE; INSERT INTO coded VALUES (2); COMMIT');
is(outcome($two->run('COMMIT')), '', 'an update commits beside FOR KEY SHARE on a unique value');

must($two, 'BEGIN; SELECT FROM keyless WHERE v = 3 FOR KEY SHARE');
ok(start_waiting($watcher, $three, 'UPDATE keyless SET v = 4 WHERE v = 3 RETURNING v'),
	'FOR KEY SHARE blocks an update in a table without a key');
must($two, 'COMMIT');
is(outcome($three->finish), 4, '... until its transaction ends');

must($two, 'BEGIN; TABLE own');
must($three, 'SET mgrepl.maintenance = local');
ok(start_waiting($watcher, $three, 'REINDEX TABLE CONCURRENTLY own'), 'REINDEX CONCURRENTLY waits');
must($one, 'UPDATE own SET v = 0 WHERE id = 100');
must($two, 'COMMIT');
is(outcome($three->finish), '', '... for earlier users, and keeps no writer waiting');

# ---- what does not wait ----
must($two, 'BEGIN; LOCK part1; SELECT FROM t WHERE id = 13 FOR UPDATE');
is(must($three, 'INSERT INTO part VALUES (20) RETURNING id'), 20, 'a row for another partition');
is(must($three, 'INSERT INTO t VALUES (13) ON CONFLICT DO NOTHING RETURNING id'),
	'', 'DO NOTHING beside FOR UPDATE');
must($two, 'INSERT INTO booking VALUES (2, 2)');
is(must($three, 'INSERT INTO booking VALUES (1, 1) ON CONFLICT (id) DO NOTHING RETURNING id'),
	'', '... and beside a writer of an exclusion constraint that is not its arbiter');
like($c->try(3, 'VACUUM (SKIP_LOCKED) part1')->{err}, qr/skipping vacuum of "part1"/, 'SKIP_LOCKED');
$c->sql(3, 'VACUUM (SKIP_LOCKED) part');
is( $c->sql(3, q{SELECT string_agg(relname, ',') FROM pg_stat_user_tables WHERE vacuum_count > 0}),
	'part2', '... vacuums only the free partitions');
must($two, 'ROLLBACK');

must($two, 'BEGIN; ' . bump(5));
is(outcome($three->run('INSERT INTO child VALUES (2, 5) RETURNING id')), 2, 'FOR KEY SHARE passes');
is(outcome($three->run('SELECT FROM t WHERE id = 5 FOR UPDATE NOWAIT')), '55P03', 'NOWAIT');
is(must($three, 'SELECT id FROM t WHERE id IN (5, 6) FOR UPDATE SKIP LOCKED'), 6, 'SKIP LOCKED');
is(outcome($three->run('SET lock_timeout = 50; ' . bump(5))), '55P03', 'lock_timeout');
must($three, 'RESET lock_timeout');
is( must($watcher, q{SELECT node, pid, relation, mode, granted FROM mgrepl.locks
		WHERE locktype = 'tuple'}),
	$c->node(2)->name . '|' . $two->pid . '|t|For No Key Update|t',
	'the view shows the holder, and no request that has ended');

ok(start_waiting($watcher, $three, bump(5)), 'a waiter ...');
must($c->session(3), 'SELECT pg_cancel_backend(' . $three->pid . ')');
is(outcome($three->finish), '57014', '... can be canceled');

must($two, 'SAVEPOINT s; ' . bump(6));
ok(start_waiting($watcher, $three, bump(6)), 'a lock in a savepoint ...');
must($two, 'ROLLBACK TO s');
is(outcome($three->finish), 2, '... ends with it');
is(outcome($three->run('SELECT FROM t WHERE id = 5 FOR UPDATE NOWAIT')), '55P03', '... alone');
must($two, 'ROLLBACK');

# ---- deadlocks ----
must($_, "SET deadlock_timeout = '1h'") for $one, $two;
must($three, "SET deadlock_timeout = '20ms'");
must($two,   'BEGIN; ' . bump(1));
must($three, 'BEGIN; ' . bump(2));
ok(start_waiting($watcher, $two, bump(2)), 'two nodes wait for each other ...');
is(outcome($three->run(bump(1))), '40P01', '... and one is the victim');
is(outcome($two->finish), 3, '... while the other goes on');
must($_, 'ROLLBACK') for $two, $three;

# The local waiter wants a catalog, of which the leader knows nothing.
my $neighbor = $c->session(3);
must($neighbor, "SET deadlock_timeout = '1h'; BEGIN; " . bump(1));
must($three,    'BEGIN; LOCK pg_catalog.pg_largeobject');
must($two,      'BEGIN; ' . bump(2));
$neighbor->start('LOCK pg_catalog.pg_largeobject');
ok(start_waiting($watcher, $two, bump(1)), 'a cycle through a local lock ...');
is(outcome($three->run(bump(2))), '40P01', '... is found as well');
must($three, 'ROLLBACK');
ok($neighbor->finish->{ok}, '... and resolved');
must($neighbor, 'ROLLBACK');
$two->finish;
must($two, 'ROLLBACK');

must($two, "SET deadlock_timeout = '20ms'; BEGIN; " . bump(1));
ok(start_waiting($watcher, $three, 'BEGIN; ALTER TABLE t ALTER v SET STATISTICS 5; ' . bump(1)),
	'DDL with a weak lock that waits for a row ...');
is(outcome($two->run("COMMIT; SET deadlock_timeout = '1h'")), '', '... lets the writer commit');
ok($three->finish->{ok}, '... and continues, as on one server');
must($three, 'ROLLBACK');

# ---- a kept table ----
# The leader cannot answer while its provider is paused, and this reader does not ask it either.
my $leader = $c->leader(2);
my ($keeper, $rival) = $leader == 2 ? ($three, $two) : ($two, $three);
must($keeper, "BEGIN; UPDATE own SET v = 1 WHERE id = $_; COMMIT") for 1 .. 20;
must($keeper, 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM own');
$c->pause($leader, 'provider');
is(must($keeper, 'UPDATE own SET v = v + 1 WHERE id = 1 RETURNING v'), 2,
	'a kept table needs no leader');
$c->resume($leader);
ok(start_waiting($watcher, $rival, 'UPDATE own SET v = v + 1 WHERE id = 1 RETURNING v'),
	'a row that was locked under it keeps another node waiting');
must($keeper, 'COMMIT');
is(outcome($rival->finish), 3, '... which then sees the new version');

# ---- many rows ----
my $rows_held = q{SELECT count(*) FROM mgrepl.locks WHERE locktype = 'tuple' AND granted AND pid = };
must($one, 'BEGIN; SELECT FROM big WHERE id = 100 FOR UPDATE');
ok(start_waiting($watcher, $two, 'BEGIN; UPDATE big SET v = v + 1 WHERE id <= 300'), 'a batch waits');
is(must($c->session(2), q{SELECT count(*) FROM big WHERE id <= 300 AND xmax = 0}) > 250, 1,
	'... before it changes the rows that it has read ahead');
is(must($watcher, $rows_held . $two->pid), 99, '... and holds those before the busy one');
must($one, 'UPDATE big SET v = 10 WHERE id = 100; COMMIT');
$two->finish;
is(must($two, 'COMMIT; SELECT sum(v) FROM big'), 310, '... and loses no update');

must($two, 'BEGIN; SELECT count(*) FROM (SELECT FROM big WHERE id < 12000 FOR UPDATE) s');
ok(start_waiting($watcher, $three, 'UPDATE big SET v = 7 WHERE id = 11999 RETURNING v'),
	'a batch holds its last row');
must($two, 'COMMIT');
is(outcome($three->finish), 7, '... until the end of the transaction');

must($two, 'BEGIN; INSERT INTO big_child SELECT g, g FROM generate_series(1, 10300) g');
is(must($three, 'UPDATE big SET v = 7 WHERE id = 12000; INSERT INTO big_child VALUES (0, 1)'),
	'', 'insertions and their foreign key checks lock no table');
must($two, 'ROLLBACK');

# ---- a key that cannot be computed ----
must($one, 'CREATE TABLE share (id int PRIMARY KEY, n int); CREATE UNIQUE INDEX ON share ((100 / n))');
must($one, 'INSERT INTO share VALUES (1, 1)');
is(outcome($one->run('INSERT INTO share VALUES (2, 0)')), '22012', 'an index expression fails');
is(outcome($one->run('INSERT INTO share VALUES (1, 0)')), '23505', '... but only after the earlier indexes');
must($one, 'INSERT INTO share VALUES (3, 2)');
is(outcome($one->run('UPDATE share SET id = 1, n = 0 WHERE id = 3')), '23505', '... also in an update');

# The function fails at its first call only, which is that of the capture.
must($one, 'CREATE SEQUENCE calls; CREATE TABLE fickle (id int PRIMARY KEY)');
must($one, q{CREATE FUNCTION fickle(int) RETURNS int IMMUTABLE LANGUAGE plpgsql
	AS 'BEGIN RETURN $1 / (nextval(''public.calls'') > 1)::int; END'});
must($one, 'CREATE INDEX ON fickle (fickle(id))');
is(outcome($one->run('INSERT INTO fickle VALUES (1)')), '0A000', 'a row that was not captured cannot commit');
is(must($one, 'SELECT count(*) FROM fickle'), 0, '... and is gone');

# ---- hot rows ----
my $script = $c->node(1)->basedir . '/hot.sql';
append_to_file($script, "\\set id random(1, 3)\nBEGIN;\n" . bump(':id') . ";\nCOMMIT;\n");
my $before = $c->sql(1, 'SELECT sum(v) FROM t');
my @runs = map { $c->pgbench_start($_, '-f', $script, '-c', 3, '-t', 40) } $c->all;
is(MgCluster::pgbench_finish($_)->{done}, 120, "node $_->{node}: no transaction fails") for @runs;
is($c->sql(1, 'SELECT sum(v) FROM t') - $before, 360, 'no update is lost');
ok(wait_released($watcher), 'no lock is left');

done_testing();
