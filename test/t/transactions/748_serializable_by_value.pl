# Between nodes, SERIALIZABLE certifies a read by equality on the first column of a B-tree index by
# that value, whichever indexes the writer's node has.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $c = MgCluster->new(nodes => 2, mode => 'transparent', calm => 1, setup => <<'SQL');
CREATE TABLE t (id int PRIMARY KEY, customer bigint, shop int, v int DEFAULT 0);
CREATE INDEX by_shop ON t (shop) WHERE v >= 0;
CREATE INDEX by_customer ON t (customer, shop);
INSERT INTO t SELECT i, i / 2, 1 FROM generate_series(2, 2001) i;
CREATE TABLE lines (a int, b int, PRIMARY KEY (a, b));
CREATE TABLE keyless (customer int);
CREATE INDEX ON keyless (customer);
CREATE TABLE p (part int, customer int) PARTITION BY LIST (part);
CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1);
CREATE TABLE p2 (customer int, part int);
ALTER TABLE p ATTACH PARTITION p2 FOR VALUES IN (2);
CREATE INDEX ON p (customer);
INSERT INTO p VALUES (1, 1), (1, 2), (1, 3);
CREATE TABLE r (id serial PRIMARY KEY, a int);
ANALYZE;
SQL
my ($reader, $writer) = map { $c->session($_) } 1, 2;
my $begin = 'BEGIN ISOLATION LEVEL SERIALIZABLE';

sub run
{
	my ($session, $sql) = @_;
	my $result = $session->run($sql);

	$result->{ok} or BAIL_OUT("$sql: $result->{err}");
	return;
}

sub commit
{
	my ($session) = @_;
	my $result = $session->run('COMMIT');

	return $result->{ok} ? 'committed' : $result->{sqlstate};
}

# Returns the result of COMMIT for a transaction that ran $read while another node committed $write.
sub outcome
{
	my ($read, $write) = @_;

	$c->settle;
	run($reader, "$begin; $read");
	run($writer, "$begin; $write; COMMIT");
	return commit($reader);
}

sub is_by_value
{
	my ($read, $disjoint, $conflicting) = @_;

	is(outcome($read, $disjoint), 'committed', "$read, beside $disjoint");
	is(outcome($read, $conflicting), '40001', "$read, beside $conflicting");
	return;
}

sub of_customer { my ($k) = @_; return "SELECT sum(v) FROM t WHERE customer = $k"; }

my $other = 'UPDATE t SET v = v + 1 WHERE id = 2000';
my $first = 'UPDATE t SET v = v + 1 WHERE id = 2';

# ---- each change of a row that has or gets the value ----

is_by_value(of_customer(1), $other, $_) for $first, 'INSERT INTO t VALUES (3000, 1)',
  'UPDATE t SET customer = NULL WHERE id = 3000', 'UPDATE t SET customer = 1 WHERE id = 3000',
  'UPDATE t SET customer = 9 WHERE id = 3000', 'DELETE FROM t WHERE id = 3';
is_by_value(of_customer(-1), 'INSERT INTO t VALUES (3001, NULL)',
	'INSERT INTO t VALUES (3002, -1)');
is(outcome(of_customer(1), "SAVEPOINT a; INSERT INTO t VALUES (3003, 1); ROLLBACK TO a; $other"),
	'committed', 'a change that was rolled back does not count');
is(outcome('INSERT INTO t VALUES (3004, 7, 1)', 'INSERT INTO t VALUES (3005, 7, 1)'),
	'committed', 'writers of one value do not conflict');
is(outcome('INSERT INTO t VALUES (3006, 7)', of_customer(7)),
	'40001', 'the writer fails if the reader commits first');
is(outcome(of_customer(1), "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; $first"),
	'committed', 'a writer of another isolation level does not count');

for my $session ($reader, $writer)
{
	run($session, 'SET mgrepl.mode = optimistic');
	is_by_value(of_customer(1), $other, $first);
	run($session, 'RESET mgrepl.mode');
}

# ---- the forms of a read ----

run($reader, 'PREPARE by_customer (int) AS ' . of_customer('$1'));
run($reader, 'SET plan_cache_mode = force_generic_plan');
is_by_value($_, $other, $first) for 'EXECUTE by_customer (1)',
  'SET LOCAL enable_indexscan = off; ' . of_customer(1),
  'SET LOCAL enable_indexscan = off; SET LOCAL enable_bitmapscan = off; ' . of_customer(1),
  'SET LOCAL enable_bitmapscan = off; SELECT max(shop) FROM t WHERE customer = 1',
  'SELECT v FROM t WHERE shop = 1 AND customer = 1',
  'SELECT v FROM t WHERE customer IN (5, 1)', 'SELECT v FROM t WHERE id = 9 OR customer = 1',
  'SELECT (' . of_customer('i') . ') FROM generate_series(3, 1, -1) i',
  'UPDATE t SET v = 1 WHERE customer = 1 AND v < -5';
is_by_value('SELECT v FROM t WHERE shop = 5', $other, 'INSERT INTO t VALUES (3007, 0, 5, -1)');
is_by_value('SELECT b FROM lines WHERE a = 1', map { "INSERT INTO lines VALUES ($_, 1)" } 2, 1);
is_by_value('SELECT FROM lines WHERE a = 1 AND b = 3',
	map { "INSERT INTO lines VALUES (1, $_)" } 2, 3);
is_by_value('SELECT FROM keyless WHERE customer = 1',
	map { "INSERT INTO keyless VALUES ($_)" } 2, 1);
is(outcome("SELECT v FROM t WHERE $_", $other), '40001', "a scan: $_")
  for 'customer < 2', 'customer IS NULL', 'customer + 0 = 1', 'customer = 1.0', 'v = 77',
  'customer = 1 OR v = 77';
is(outcome('SELECT (' . of_customer('-i') . ') FROM generate_series(2, 5000) i', $other),
	'40001', 'a scan: too many values');
is(outcome('SELECT (' . of_customer('i') . ') FROM generate_series(900, 1, -1) i', $first),
	'40001', 'the keys of many values are all certified');

# ---- partitions ----

is_by_value('SELECT FROM p WHERE customer = 5', map { "INSERT INTO p VALUES (2, $_)" } 6, 5);
is_by_value('SELECT FROM p WHERE customer = 7', map { "INSERT INTO p2 VALUES ($_, 2)" } 8, 7);
is_by_value('SELECT FROM p2 WHERE customer = 1',
	map { "UPDATE p SET part = 2 WHERE customer = $_" } 2, 1);
is_by_value('SELECT FROM p WHERE part = 2 AND customer = 1',
	'INSERT INTO p VALUES (1, 1)', 'UPDATE p SET part = 1 WHERE part = 2 AND customer = 1');

# ---- equality ----

my $has_icu = $c->sql(1, q{SELECT count(*) FROM pg_collation WHERE collprovider = 'i'}) > 0;

$c->sql(1, <<'SQL');
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE FUNCTION abs_order(int, int) RETURNS int IMMUTABLE RETURN btint4cmp(abs($1), abs($2));
CREATE FUNCTION abs_equal(int, int) RETURNS bool IMMUTABLE STRICT LANGUAGE plpgsql
	AS 'BEGIN RETURN abs($1) = abs($2); END';
CREATE OPERATOR === (FUNCTION = abs_equal, LEFTARG = int, RIGHTARG = int);
CREATE OPERATOR CLASS abs_ops FOR TYPE int USING btree AS OPERATOR 3 ===, FUNCTION 1 abs_order;
SQL
$c->sql(1,
	q{CREATE COLLATION folding (provider = icu, locale = 'und-u-ks-level2', deterministic = off)})
  if $has_icu;

# Each case has a type, the index's options, a condition, and values that fail and satisfy it.
for my $case (
	[ 'numeric', '', '= 1.0', '1.5', '1.000' ],
	[ 'float8', 'DESC', '= 0', '1', '-0' ],
	[ 'interval', '', q{= '1 day'}, '23 hours', '24 hours' ],
	[ 'char(4)', '', q{= 'a '}, 'b', 'a' ],
	[ 'varchar', 'varchar_pattern_ops', q{= 'a'}, 'a ', 'a' ],
	[ 'numeric[]', '', q{= '{1.0}'}, '{2}', '{1}' ],
	[ 'text COLLATE folding', '', q{= 'a'}, 'b', 'A' ],
	[ 'text', 'COLLATE folding', q{= 'a' COLLATE folding}, undef, 'A' ],
	[ 'int', 'abs_ops', '=== 1', undef, '-1' ],
	[ 'date', '', q{= timestamp '2020-01-01'}, undef, '2020-01-01' ],
	[ 'money', '', q{= '1'}, undef, '1' ])
{
	my ($type, $options, $condition, $unequal, $equal) = @$case;
	my $read = "SELECT FROM e WHERE a $condition";

	next if !$has_icu && "$type $options" =~ /folding/x;
	$c->sql(1, "CREATE TABLE e (a $type); CREATE INDEX ON e (a $options)");
	is(outcome($read, "INSERT INTO e VALUES ('$unequal')"), 'committed', "$type $options: unequal")
	  if defined $unequal;
	is(outcome($read, "INSERT INTO e VALUES ('$equal')"), '40001', "$type $options: equal");
	$c->sql(1, 'DROP TABLE e');
}

# A label can be renamed on the reader's node while the reader commits, so it is no safe key.
$c->sql(1, 'CREATE TABLE e (a mood); CREATE INDEX ON e (a)');
is(outcome(q{SELECT FROM e WHERE a = 'sad'}, q{INSERT INTO e VALUES ('glad')}),
	'40001', 'a scan: an enum');

# ---- indexes that differ between the nodes ----

my $read = 'SELECT FROM r WHERE a = 1';
my ($disjoint, $conflicting) = map { "INSERT INTO r (a) VALUES ($_)" } 2, 1;

sub rolling
{
	my ($i, $sql) = @_;
	my $session = $c->session($i);

	run($session, $_) for q{SET mgrepl.osu_method = 'RSU'}, $sql;
	$session->quit;
	$c->wait_synced($i);
	return;
}

rolling(1, 'CREATE INDEX by_a ON r (a)');
is(outcome($read, $conflicting), '40001', 'an index that only the reader has');
rolling(2, 'CREATE INDEX by_a ON r (a)');
is_by_value($read, $disjoint, $conflicting);
rolling(2, 'DROP INDEX by_a');
is(outcome($read, $conflicting), '40001', 'an index that the writer has dropped');
rolling(1, 'DROP INDEX by_a');

rolling(1, $_) for 'ALTER TABLE r ADD COLUMN b int DEFAULT 0', 'CREATE INDEX by_b ON r (b)';
is(outcome('SELECT FROM r WHERE b = 0', $disjoint), '40001', 'a column that only the reader has');
rolling(1, $_) for 'DROP INDEX by_b', 'ALTER TABLE r DROP COLUMN b';

# ---- indexes that change meanwhile ----

# The writer is open before the statement, and the reader begins after it.
$c->sql(1, 'CREATE INDEX by_a ON r (a)');
$c->settle;
run($writer, "$begin; $conflicting");
$c->sql(2, 'ALTER INDEX by_a RENAME TO renamed');
$c->settle;
run($reader, "$begin; $read");
is(commit($reader) . ' ' . commit($writer), 'committed 40001',
	'an index is renamed beside the writer');
is_by_value($read, $disjoint, $conflicting);

# The reader is open before the statement, and the writer begins after it.
for my $sql ('ALTER INDEX renamed RENAME TO by_a', 'CREATE INDEX second ON r (a, id)')
{
	$c->settle;
	run($reader, "$begin; $read");
	$c->sql(2, $sql);
	run($writer, "$begin; $conflicting; COMMIT");
	is(commit($reader), '40001', "beside the reader: $sql");
}
is(outcome($read, "CREATE INDEX third ON r (id, a); $conflicting"), '40001', 'the writer runs DDL');
$_->quit for $reader, $writer;

done_testing();
