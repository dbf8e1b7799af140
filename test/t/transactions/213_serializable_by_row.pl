# Between nodes, SERIALIZABLE certifies reads by unique key by row, and other reads by table.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $c = MgCluster->new(nodes => 2, calm => 1, setup => <<'SQL');
CREATE TABLE t (id bigint PRIMARY KEY, code varchar(9) UNIQUE, v int DEFAULT 0);
INSERT INTO t SELECT i, 'c' || i FROM generate_series(1, 9) i;
CREATE TABLE p (id int PRIMARY KEY, v int) PARTITION BY HASH (id);
CREATE TABLE p0 PARTITION OF p FOR VALUES WITH (MODULUS 1, REMAINDER 0);
INSERT INTO p VALUES (1, 0), (2, 0);
SQL
my ($reader, $writer) = map { $c->session($_) } 1, 2;
my $begin = 'BEGIN ISOLATION LEVEL SERIALIZABLE';
my $other = 'UPDATE t SET v = v + 1 WHERE id = 9';
my $first = 'UPDATE t SET v = v + 1 WHERE id = 1';

# The result of COMMIT for a transaction that ran $read while another node committed $write.
# That node then runs $open, and rolls it back after the COMMIT.
sub outcome
{
	my ($read, $write, $open) = @_;

	$c->settle;
	for ([ $reader, "$begin; $read" ], [ $writer, "$begin; $write; COMMIT" ])
	{
		my $r = $_->[0]->run($_->[1]);
		$r->{ok} or BAIL_OUT("$_->[1]: $r->{err}");
	}
	if ($open)
	{
		$writer->run("BEGIN; $open");
		$c->settle;
	}
	my $r = $reader->run('COMMIT');
	$writer->run('ROLLBACK') if $open;
	return $r->{ok} ? 'committed' : $r->{sqlstate};
}

$reader->run('PREPARE by_id (int) AS SELECT v FROM t WHERE id = $1');
$reader->run('SET plan_cache_mode = force_generic_plan');

# Each read with a write that changes its result, and one that does not.
for (
	[ 'EXECUTE by_id (1)', $first ],
	[ 'SET LOCAL enable_indexscan = off; SET LOCAL enable_bitmapscan = off; '
		  . 'SELECT v FROM t WHERE id = 1', $first ],
	[ 'SELECT v FROM t WHERE id = 20', 'INSERT INTO t VALUES (20)' ],
	[ 'SELECT v FROM t WHERE id = 21', 'UPDATE t SET id = 21 WHERE id = 20' ],
	[ 'UPDATE t SET v = 1 WHERE id = 22', 'INSERT INTO t VALUES (22)' ],
	[ 'DELETE FROM t WHERE id = 23', 'INSERT INTO t VALUES (23)' ],
	[ q{SELECT v FROM t WHERE code = 'c1'}, $first ],
	[ 'SELECT v FROM t WHERE id IN (3, 2, 1)', $first ],
	[ 'SELECT v FROM t WHERE id = 2 OR id = 1', $first ],
	[ 'SELECT (SELECT v FROM t WHERE id = i) FROM generate_series(3, 1, -1) i', $first ],
	[ 'INSERT INTO t VALUES (22) ON CONFLICT DO NOTHING', 'DELETE FROM t WHERE id = 22' ],
	[ 'INSERT INTO t SELECT * FROM t WHERE id = 2 FOR KEY SHARE ON CONFLICT DO NOTHING',
		'UPDATE t SET v = v + 1 WHERE id = 2' ],
	[ 'SELECT v FROM p WHERE id = 1', 'UPDATE p SET v = 1 WHERE id = 1',
		'UPDATE p SET v = 1 WHERE id = 2' ])
{
	my ($read, $conflicting, $disjoint) = @$_;

	is(outcome($read, $disjoint // $other), 'committed', "$read: another row");
	is(outcome($read, $conflicting), '40001', "$read: its row");
}
is(outcome('UPDATE t SET v = 1 WHERE id = 2', $other), 'committed', 'writers of different rows');
is(outcome($_, $other), '40001', "by table: $_")
  for 'SELECT sum(v) FROM t', 'SELECT v FROM t WHERE id = 1.0',
  'SELECT (SELECT v FROM t WHERE id = i) FROM generate_series(100, 5000) i LIMIT 5000 OFFSET 0';

# Rows are compared only if both nodes are certain to have the same unique keys.
my $by_code = q{SELECT v FROM t WHERE code = 'c1'};
is(outcome("SAVEPOINT a; $by_code; ROLLBACK TO a", $other), '40001',
	'by table: the lock was released, so this node could drop the key');
is(outcome($by_code, $other, 'CREATE INDEX ON t (v)'), '40001',
	'by table: another node has reserved the table, and could drop the key');

$c->sql(1, 'CREATE TABLE l (id int PRIMARY KEY, a int, b int, v int); CREATE UNIQUE INDEX by_b ON l (b);
	INSERT INTO l VALUES (1, 1, 1, 0)');
$c->settle;
my $local = 'SET mgrepl.replicate = off';
$c->sql(1, "$local; CREATE UNIQUE INDEX by_a ON l (a)");
is(outcome('SELECT v FROM l WHERE a = 1', 'UPDATE l SET v = 1'), '40001',
	'a key that only the reader has');
$c->sql(1, "$local; DROP INDEX by_a; SELECT mgrepl.forget_local_changes('l')");
$c->sql(2, "$local; DROP INDEX by_b");
is(outcome('SELECT v FROM l WHERE b = 1', 'UPDATE l SET v = 2'), '40001',
	'a key that the writer has dropped');
$c->sql(2, "$local; CREATE UNIQUE INDEX by_b ON l (b)");
$_->quit for $reader, $writer;

done_testing();
