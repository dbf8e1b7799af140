# The cluster adds no deadlocks between rows: statements take them in key order, also in a batch, and
# a lock in a table without a key covers only its row.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome start_waiting);
use Test::More;

MgLogs::expect(qr/there is no transaction in progress/);

my $c = MgCluster->new(
	nodes => 2,
	mode  => 'transparent',
	calm  => 1,
	conf  => "mgrepl.retry_autocommit = 0\ndeadlock_timeout = 20ms\n",
	setup => q{
CREATE TABLE t (id int PRIMARY KEY, g int, v int DEFAULT 0, place serial UNIQUE);
CREATE INDEX ON t (g);
INSERT INTO t SELECT i, i % 2 FROM unnest('{4,3,1,2}'::int[]) i;
CREATE TABLE child (id text PRIMARY KEY, t int REFERENCES t ON DELETE CASCADE);
INSERT INTO child VALUES ('d', 4), ('b', 1), ('a', 1), ('c', 4);
CREATE TABLE log (n serial, id text);
CREATE FUNCTION log() RETURNS trigger LANGUAGE plpgsql AS
  'BEGIN INSERT INTO log (id) VALUES (OLD.id); RETURN OLD; END';
CREATE TRIGGER log BEFORE DELETE ON child FOR EACH ROW EXECUTE FUNCTION log();
CREATE FUNCTION next_v() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN max(v) + 1 FROM t; END';
CREATE TABLE part (id int PRIMARY KEY, v int) PARTITION BY RANGE (id);
CREATE TABLE part1 PARTITION OF part FOR VALUES FROM (0) TO (3);
CREATE TABLE part2 (v int, id int NOT NULL);
ALTER TABLE part ATTACH PARTITION part2 DEFAULT;
INSERT INTO part SELECT i, -i FROM generate_series(4, 1, -1) i;
CREATE TABLE keyless (j json, id int, v int DEFAULT 0);
INSERT INTO keyless (id) SELECT id FROM t;
CREATE TABLE heap AS SELECT generate_series(1, 1000) id, 0 v;
CREATE SEQUENCE s;
CREATE TABLE numbered AS TABLE keyless;
CREATE TRIGGER log AFTER UPDATE ON numbered FOR EACH ROW EXECUTE FUNCTION log();
CREATE TABLE outbox (id int PRIMARY KEY, at int, v int);
CREATE INDEX ON outbox (at, v);
CREATE INDEX ON outbox ((-at));
INSERT INTO outbox VALUES (5, 1), (4, 2), (2, 2), (6, 3), (1, 3), (3, 4);
CREATE VIEW oldest AS SELECT id, at FROM outbox ORDER BY at;
CREATE TABLE days (id int, at int) PARTITION BY RANGE (at);
CREATE TABLE days1 PARTITION OF days FOR VALUES FROM (0) TO (3);
CREATE TABLE days2 PARTITION OF days FOR VALUES FROM (3) TO (9);
CREATE TABLE shards (id int, at int) PARTITION BY RANGE (id);
CREATE TABLE shards1 PARTITION OF shards FOR VALUES FROM (0) TO (3);
CREATE TABLE shards2 PARTITION OF shards FOR VALUES FROM (3) TO (9);
CREATE INDEX ON days (at);
CREATE INDEX ON shards (at, id);
INSERT INTO days SELECT id, at FROM outbox;
INSERT INTO shards TABLE days;
CREATE TABLE pair (id int PRIMARY KEY, v int);
CREATE TABLE big (id int PRIMARY KEY, v int);
INSERT INTO big SELECT generate_series(10600, 1, -1), 0});
my ($watcher, $one, $neighbor, $two) = map { $c->session($_) } 1, 1, 1, 2;

# ---- the order ----
my $by_index = 'SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off;';
for (
	[ 'UPDATE t SET v = 1 RETURNING id', '1 2 3 4' ],
	[ 'UPDATE t SET v = next_v() RETURNING id, v', '1|1 2|2 3|3 4|4' ],
	[ 'UPDATE t SET (v, g) = (SELECT next_v(), id) RETURNING g, v', '1|1 2|2 3|3 4|4' ],
	[ 'UPDATE t SET v = random() FROM keyless k WHERE k.id = t.id RETURNING t.id', '1 2 3 4' ],
	[ 'UPDATE t SET place = place - 1 RETURNING id', '4 3 1 2' ],
	[ "$by_index UPDATE t SET v = 1 WHERE g = 1 RETURNING id", '1 3' ],
	[ "$by_index UPDATE t SET v = 1 WHERE place > 0 RETURNING id", '4 3 1 2' ],
	[ 'WITH d AS (DELETE FROM keyless RETURNING id) TABLE d', '1 2 3 4' ],
	[ "UPDATE keyless SET v = nextval('s') RETURNING id", '4 3 1 2' ],
	[ "DELETE FROM keyless RETURNING id + 0 * nextval('s')", '4 3 1 2' ],
	[ "SELECT id + 0 * nextval('s') FROM (SELECT id FROM keyless FOR UPDATE) k", '4 3 1 2' ],
	[ 'UPDATE numbered SET v = 1; SELECT id FROM log ORDER BY n', '4 3 1 2' ],
	[ 'DELETE FROM numbered RETURNING id', '1 2 3 4' ],
	[   'WITH d AS (DELETE FROM keyless RETURNING id) INSERT INTO log (id) TABLE d; '
		  . 'SELECT id FROM log ORDER BY n', '4 3 1 2'
	],
	[   'MERGE INTO keyless USING (SELECT) o ON true WHEN MATCHED THEN '
		  . "UPDATE SET v = nextval('s'); SELECT id FROM keyless ORDER BY v", '4 3 1 2'
	],
	[ 'DELETE FROM t; SELECT id FROM log ORDER BY n', 'a b c d' ],
	[   'MERGE INTO child USING keyless k ON k.id = t WHEN MATCHED THEN DELETE '
		  . 'WHEN NOT MATCHED THEN INSERT VALUES (k.id); SELECT id FROM log ORDER BY n; '
		  . 'SELECT id FROM child ORDER BY 1', 'a b c d 2 3'
	],
	[ 'UPDATE part SET v = 1 RETURNING id', '1 2 3 4' ],
	[ 'SELECT id FROM part FOR SHARE', '1 2 3 4' ],
	[ 'SELECT id FROM t ORDER BY id DESC FOR UPDATE', '4 3 2 1' ],
	[ 'SELECT id FROM t ORDER BY g DESC FOR UPDATE', '1 3 2 4' ],
	[ "$by_index SELECT * FROM (SELECT id FROM t ORDER BY g LIMIT 9) s FOR UPDATE", '2 4 1 3' ],
	[   "$by_index WITH o AS MATERIALIZED (SELECT id FROM outbox WHERE at > 0) "
		  . 'DELETE FROM outbox USING o WHERE o.id = outbox.id RETURNING o.id', '1 2 3 4 5 6'
	],
	[   "$by_index UPDATE outbox t SET v = 1 FROM (VALUES (3), (1)) l (n), LATERAL "
		  . '(SELECT id FROM outbox WHERE at IN (n, n + 1) ORDER BY at DESC LIMIT 3) o '
		  . 'WHERE t.id = o.id RETURNING t.id', '3 1 6 2 4 5'
	],
	[ 'SELECT id FROM t LIMIT 2 FOR UPDATE; SELECT id FROM t OFFSET 2 FOR UPDATE', '3 4 1 2' ],
	[ 'SELECT EXISTS (SELECT FROM t WHERE id + 0 > i FOR UPDATE) FROM unnest(ARRAY[0, 9, 1]) i', 't f t' ],
	[   'DECLARE c CURSOR FOR SELECT id FROM t FOR UPDATE; FETCH c; '
		  . 'DELETE FROM t WHERE CURRENT OF c RETURNING id', '1 1'
	],
	[ 'SET LOCAL work_mem = 64; DECLARE c CURSOR FOR SELECT id FROM big FOR UPDATE; FETCH 2 c', '1 2' ])
{
	my ($sql, $expected) = @$_;
	is(join(' ', split ' ', outcome($one->run("BEGIN; $sql"))), $expected, $sql);
	must($one, 'ROLLBACK');
}

# ---- ORDER BY is kept with every plan, and its ties follow the key ----
my %disabled = (
	'sort and loop'   => [qw(indexscan indexonlyscan hashjoin mergejoin)],
	'index and loop'  => [qw(seqscan bitmapscan sort hashjoin mergejoin)],
	'index and hash'  => [qw(sort nestloop mergejoin)],
	'sort and hash'   => [qw(indexscan indexonlyscan nestloop mergejoin)]);
my $update = 'UPDATE outbox t SET v = 1';
my $by_id = 'o WHERE o.id = t.id RETURNING t.id';
my ($ascending, $descending) = ('5 2 4 1 6 3', '3 1 6 2 4 5');
for my $plan (sort keys %disabled)
{
	my $settings = join '', map { "SET LOCAL enable_$_ = off;" } @{ $disabled{$plan} };
	for (
		[ "WITH o AS (SELECT id FROM outbox ORDER BY at LIMIT 5) $update FROM $by_id", '5 2 4 1 6' ],
		[ "WITH o AS MATERIALIZED (SELECT id FROM outbox ORDER BY at) $update FROM $by_id", $ascending ],
		[ "$update FROM (SELECT id FROM outbox ORDER BY at DESC) $by_id", $descending ],
		[ "$update FROM (SELECT id FROM outbox ORDER BY -at) $by_id", $descending ],
		[ "$update FROM (SELECT id FROM days ORDER BY at DESC) $by_id", $descending ],
		[ "$update FROM (SELECT id FROM shards ORDER BY at) $by_id", $ascending ],
		[ "$update FROM oldest $by_id", $ascending ],
		[ "WITH o AS MATERIALIZED (SELECT id FROM oldest) $update FROM $by_id", $ascending ],
		[ "$update FROM (SELECT unnest(array_agg(id ORDER BY at, id)) id FROM days) $by_id", $ascending ],
		[ "$update FROM (TABLE oldest LIMIT 9) $by_id", $ascending ],
		[ "WITH o AS MATERIALIZED (TABLE oldest LIMIT 9) $update FROM $by_id", $ascending ],
		[   "$update FROM (SELECT DISTINCT at FROM outbox ORDER BY at DESC LIMIT 3) o "
			  . 'WHERE o.at = t.at RETURNING id', '3 1 6 2 4'
		],
		[ 'DELETE FROM outbox WHERE id IN (SELECT id FROM oldest LIMIT 9) RETURNING id', $ascending ],
		[   'DELETE FROM outbox WHERE id IN (SELECT id FROM outbox ORDER BY at DESC LIMIT 5) '
			  . 'RETURNING id', '3 1 6 2 4'
		],
		[ 'SELECT t.id FROM outbox t JOIN oldest USING (id) FOR UPDATE OF t', $ascending ],
		[ 'SELECT id FROM outbox ORDER BY at DESC FOR UPDATE', $descending ])
	{
		my ($sql, $expected) = @$_;

		# In this plan, PostgreSQL 19 sorts the values of IN to remove duplicates.
		$expected = join ' ', sort split ' ', $expected
		  if $c->major >= 19 && $plan eq 'sort and loop' && $sql =~ /id\ IN/x;
		is(join(' ', split ' ', outcome($one->run("BEGIN; $settings $sql"))), $expected, "$plan: $sql");
		must($one, 'ROLLBACK');
	}
}

# Each node stores its own row first.
must($one, 'BEGIN; INSERT INTO pair VALUES (1, 0)');
must($two, 'INSERT INTO pair VALUES (2, 0)');
must($one, 'COMMIT');
is(must($two, 'SELECT id FROM pair LIMIT 1'), 2, 'the physical order differs');
must($neighbor, 'BEGIN; SELECT FROM pair FOR UPDATE');
$one->start('UPDATE pair SET v = v + 1');
ok(start_waiting($watcher, $two, 'UPDATE pair SET v = v + 1'), 'identical statements wait');
must($neighbor, 'COMMIT');
is(outcome($_->finish), '', '... and do not deadlock') for $one, $two;

sub bump { my ($where) = @_; return "UPDATE big SET v = v + 1 WHERE id $where"; }

# The open transaction of node 2 prevents node 1 from keeping the table.
must($two, 'BEGIN; ' . bump('= 100'));
must($neighbor, 'BEGIN; ' . bump('= 10'));
$one->start(bump('<= 20'));
my $blocked = 'SELECT cardinality(pg_blocking_pids(' . $one->pid . '))';
MgCluster::wait_for('a local wait', sub { must($watcher, $blocked) });
is(outcome($two->run('SELECT id FROM big WHERE id = 11 FOR UPDATE NOWAIT')),
	11, 'a statement that waits on its own node holds no later rows');
must($_, 'ROLLBACK') for $two, $neighbor;
is(outcome($one->finish), '', '... and then continues');

# ---- batches ----
my $late = $c->session(2);
must($two, 'BEGIN; ' . bump('= 10400'));
ok(start_waiting($watcher, $one, bump('> 0')), 'beside an open writer, a batch keeps locking rows');
is(outcome($late->run('SELECT id FROM big WHERE id = 10500 FOR UPDATE NOWAIT')),
	10500, '... and leaves the others free');
must($two, 'COMMIT');
is(outcome($one->finish), '', '... and commits');
is(must($two, 'SELECT v FROM big WHERE id = 10400'), 2, '... without losing an update');

# ---- tables without a key ----
for my $mode ('UPDATE', 'KEY SHARE')
{
	must($two, 'BEGIN; UPDATE keyless SET v = v + 1 WHERE id = 2');
	must($one, "BEGIN; SELECT FROM keyless WHERE id = 1 FOR $mode; UPDATE pair SET v = 2");
	ok(start_waiting($watcher, $two, 'SELECT id FROM keyless WHERE id = 1 FOR UPDATE'),
		"FOR $mode in a table without a key keeps another node waiting");
	must($one, 'COMMIT');
	is(outcome($two->finish) . outcome($two->run('COMMIT')), 1, '... which then commits');

	must($late, 'SET mgrepl.mode = optimistic');
	must($late, 'BEGIN; DELETE FROM keyless WHERE id = 1');
	must($one, "BEGIN; SELECT FROM keyless WHERE id = 1 FOR $mode; UPDATE pair SET v = 3; COMMIT");
	$c->settle;
	is(outcome($late->run('COMMIT')), '40001', '... and still excludes an optimistic writer');
	$late->run('ROLLBACK');
}

# Node 2 holds the name that a local update gives to the row: that of an identical row.
must($one, 'DELETE FROM keyless; INSERT INTO keyless (id) VALUES (1), (2)');
must($two, 'BEGIN; SELECT FROM keyless WHERE id = 2 FOR UPDATE');
my $renamed = must($neighbor, 'BEGIN; UPDATE keyless SET id = 2 WHERE id = 1 RETURNING ctid');
$one->start('SELECT FROM keyless WHERE id = 1 FOR UPDATE');
MgCluster::wait_for('a local wait', sub { must($watcher, $blocked) });
must($neighbor, 'COMMIT');
MgCluster::wait_for('a wait for the new name',
	sub { must($watcher, 'SELECT count(*) FROM mgrepl.locks WHERE NOT granted') });
is(must($watcher, "SELECT xmax FROM keyless WHERE ctid = '$renamed'"),
	0, 'a waiter for a renamed row holds no local lock on it');
must($two, 'COMMIT');
is(outcome($one->finish), '', '... and then continues');

my $lock_and_change = 'SELECT FROM heap FOR UPDATE; UPDATE heap SET v = v + 1;';
must($one, "BEGIN; $lock_and_change $lock_and_change COMMIT");
my $scans = q{SELECT seq_scan FROM pg_stat_user_tables WHERE relname = 'heap' AND n_tup_upd > 0};
MgCluster::wait_for('the statistics of the applier', sub { must($two, $scans) });
cmp_ok(must($two, $scans), '<', 300, 'an applier does not scan the table for each locked row');
$c->same_content('the nodes are equal');

done_testing();
