# Statements on sharded tables give the results of unsharded copies, and run in their group if they
# need one shard key.  Row locks, privileges and row security hold.

use strict;
use warnings;

use MgGroups;
use Test::More;

my $rig = MgGroups->new(groups => 2, calm => 1);
my $c   = $rig->query;

$_->sql(1, q{CREATE TYPE state AS ENUM ('new', 'done')}) for $rig->clusters;
$c->sql(1, 'CREATE ROLE clerk; CREATE SCHEMA plain; GRANT USAGE ON SCHEMA plain TO clerk');
$c->sql(1, "BEGIN; SET search_path = $_;" . q{
CREATE TABLE country (code int PRIMARY KEY, name text);
CREATE TABLE account (id int CONSTRAINT account_key PRIMARY KEY, gone int, code int, balance int,
	note text, seen timestamptz, twice int GENERATED ALWAYS AS (balance * 2) STORED);
ALTER TABLE account DROP gone;
CREATE TABLE item (id int, n int, price numeric(8, 2), state public.state DEFAULT 'new', PRIMARY KEY (id, n));
CREATE TABLE unsharded AS SELECT 1 AS id;
INSERT INTO country VALUES (0, 'zero'), (1, 'one');
INSERT INTO account SELECT i, i % 3, i * 10, 'n' || i, '2020-02-01 23:00Z' FROM generate_series(1, 20) i;
INSERT INTO item SELECT i, n, i + n / 4.0 FROM generate_series(1, 20) i, generate_series(1, 5) n;
COMMIT}) for qw(public plain);
$c->sql(1, q{SELECT mgrepl.shard_table('account', 'id', shards => 4);
	SELECT mgrepl.shard_table('item', 'id', colocate_with => 'account');
	SELECT mgrepl.reference_table('country')});

my ($sharded, $plain, $other) = map { $c->session(1) } 1 .. 3;
$plain->run('SET search_path = plain;');

sub outcome
{
	my ($session, $sql) = @_;
	my $r = $session->run("$sql;");
	note $r->{err} if !$r->{ok};
	return $r->{ok} ? $r->{out} : "error $r->{sqlstate}";
}

# Compares rows and row counts.  With a SQLSTATE, both must fail.
sub same
{
	my ($sql, $state) = @_;
	my ($got, $want) = map { outcome($_, "$sql;\n\\echo :ROW_COUNT\n") } $sharded, $plain;
	return fail("unsharded: $sql: $want") if $state ? $want ne "error $state" : $want =~ /^error/;
	return is($got, $want, $sql =~ s/\s+/ /gr);
}

sub in_group
{
	my ($sql) = @_;
	like(outcome($sharded, "EXPLAIN (VERBOSE, COSTS OFF) $sql"),
		qr/\A(?:Foreign Scan|[^>]*>  Foreign (?:Update|Delete))(?!.*(?:->  |Filter:))/s, 'runs in the group:');
	return same($sql);
}

sub refused
{
	my ($sql, $message) = @_;
	return $c->refuses(1, $sql, '0A000', $message, "refused: $sql");
}

same(q{SET timezone = 'Asia/Tokyo'; SET datestyle = 'SQL, DMY'; BEGIN;
	CREATE VIEW rich (who, amount) AS SELECT id, balance FROM account WHERE balance > 20;
	CREATE VIEW funds (who, amount) AS SELECT id, balance FROM account;
	CREATE VIEW checked AS SELECT * FROM account WHERE balance > 0 WITH CHECK OPTION;
	CREATE FUNCTION countries() RETURNS int STABLE LANGUAGE sql AS 'SELECT count(*) FROM country';
	CREATE FUNCTION deposit(k int, amount int) RETURNS numeric LANGUAGE plpgsql AS $$ BEGIN
		INSERT INTO item VALUES (k, 9, 1) ON CONFLICT (id, n) DO UPDATE SET price = item.price + amount;
		RETURN (SELECT sum(price) + amount FROM item WHERE id = k); END $$; COMMIT});

in_group($_) for split /;\n/, <<'SQL';
SELECT count(*), avg(price), string_agg(n::text, '\''$1' ORDER BY n) FROM item WHERE id = 3;
SELECT name, sum(price) FROM account JOIN item USING (id) LEFT JOIN country USING (code) WHERE id = 4 GROUP BY 1;
SELECT a.*, count(*) FROM account a, item i WHERE a.id = i.id AND i.id = 5 GROUP BY a.id;
SELECT n % 2, sum(price) FROM item WHERE id = 5 GROUP BY ROLLUP (n % 2) HAVING count(*) > 2 ORDER BY 1;
SELECT n, n, rank() OVER (ORDER BY price DESC) FROM item WHERE id = 6 ORDER BY -price LIMIT 2 OFFSET 1;
WITH i AS MATERIALIZED (SELECT n FROM item WHERE id = 7) SELECT n FROM i UNION SELECT code FROM country ORDER BY 1;
SELECT note FROM account a WHERE id = 7 AND EXISTS (SELECT FROM item WHERE id = a.id AND n = 2);
SELECT count(*) FROM account WHERE id = 8 AND seen < now() - interval '1 day' AND seen > '13/01/2020';
SELECT max(n) + countries(), current_setting('datestyle'), current_user FROM item WHERE id = 8;
SELECT sum(amount) FROM rich WHERE who = 9;
SELECT state, count(*) FROM item WHERE id = 9 AND state IN ('new', 'done') GROUP BY 1;
SELECT DISTINCT ON (x) x, CASE n WHEN 1 THEN 'a' END FROM item, unnest('{1,2}'::int[]) x WHERE id = 9 ORDER BY x, n;
SELECT FROM item WHERE id = 9 LIMIT 2;
SELECT -n AS n FROM item WHERE id = 1 ORDER BY item.n LIMIT 2;
SELECT DISTINCT ON (item.n) 0 AS n FROM item WHERE id = 1;
UPDATE account SET seen = '2021-03-04'::date, balance = coalesce(balance, 0) + 1 WHERE id = 1 RETURNING *;
UPDATE account a SET note = name FROM country c WHERE c.code = a.code AND id = 4 RETURNING a, seen::text;
UPDATE rich SET amount = (SELECT sum(price) FROM item WHERE id = 5) WHERE who = 5 RETURNING *;
WITH i AS (SELECT max(n) m FROM item WHERE id = 6) DELETE FROM item USING i WHERE id = 6 AND n = m;
SQL

# These need the query node, or several shards.
same($_) for split /;\n/, <<'SQL';
SELECT max(seen::text), json_agg(seen) FROM account WHERE id = 2;
SELECT a, row(n, 1) FROM account a JOIN item USING (id) WHERE id = 2 ORDER BY n;
SELECT count(*) FROM item JOIN unsharded USING (id) WHERE id = 1;
SELECT count(*) FROM item a, item b WHERE a.id = 1 AND b.id = 3;
SELECT count(*) FROM item a, item b WHERE a.id = 1 AND b.id = 2;
SELECT count(*), (SELECT count(*) FROM account) FROM item WHERE id = 1;
SELECT count(*) FROM item WHERE id = NULL;
BEGIN; DECLARE c SCROLL CURSOR FOR SELECT n FROM item WHERE id = 1 ORDER BY n LIMIT 3; FETCH 3 c; FETCH PRIOR c; END;
BEGIN; INSERT INTO country VALUES (2, 'two'); SELECT name FROM account JOIN country USING (code) WHERE id = 2; END;
UPDATE account a SET note = name FROM country c WHERE c.code = a.code AND id = 7 RETURNING c.*;
UPDATE account SET (code, balance) = (SELECT 1, max(n) FROM item WHERE id = 8) WHERE id = 8;
UPDATE unsharded SET id = (SELECT min(n) FROM item WHERE id = 8);
SQL
same('UPDATE checked SET balance = least(balance, -1) WHERE id = 2', '44000');
same(q{BEGIN; CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN new.price = 7; RETURN new; END';
	CREATE TRIGGER stamp BEFORE UPDATE ON item FOR EACH ROW EXECUTE FUNCTION stamp();
	UPDATE item SET price = least(price) WHERE id = 2 RETURNING price; ROLLBACK});
refused(q{UPDATE account SET balance = 1 WHERE id = 1 AND xmin = '0'}, qr/xmin/);
refused('DELETE FROM item WHERE ctid IN (SELECT ctid FROM item LIMIT 1)', qr/ctid/);
same('DELETE FROM item WHERE (tableoid, ctid) IN (SELECT tableoid, ctid FROM item WHERE id = 20)');
refused('CREATE TRIGGER t AFTER DELETE ON item REFERENCING OLD TABLE o
	EXECUTE FUNCTION suppress_redundant_updates_trigger()', qr/transition tables/);

# Upserts
same($_) for split /;\n/, <<'SQL';
INSERT INTO account (id) VALUES (1), (21) ON CONFLICT (id) DO NOTHING RETURNING id;
INSERT INTO account (id) VALUES (1), (22) ON CONFLICT DO NOTHING;
INSERT INTO account AS a (id, balance) SELECT i, i FROM generate_series(15, 30) i ON CONFLICT (id)
	DO UPDATE SET balance = a.balance + excluded.balance, note = current_user WHERE a.id <> 16;
INSERT INTO account (id) VALUES (2), (31) ON CONFLICT ON CONSTRAINT account_key DO UPDATE SET note = '$1' RETURNING *;
WITH u AS (INSERT INTO funds VALUES (3, 7) ON CONFLICT (who) DO UPDATE SET amount = funds.amount + excluded.amount
	RETURNING *) TABLE u;
SELECT deposit(i % 3, i) FROM generate_series(1, 8) i;
SQL
my $upsert = 'INSERT INTO account (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET balance =';

# RETURNING sends single rows, and a batch has 500 rows of one shard.
my $count_up = 'ON CONFLICT (id, n) DO UPDATE SET price = 1';
same($_, '21000') for
  "INSERT INTO item VALUES (1, 1), (1, 1) $count_up", "INSERT INTO item VALUES (1, 1), (1, 1) $count_up RETURNING n",
  "INSERT INTO item VALUES (1, 77), (1, 77) $count_up RETURNING n",
  "INSERT INTO item SELECT 1, i % 600 FROM generate_series(1, 601) i $count_up";
same("BEGIN; INSERT INTO item VALUES (1, 77), (1, 1) $count_up RETURNING n, price;
	INSERT INTO item VALUES (1, 77), (1, 1) $count_up RETURNING n, price; ROLLBACK");
same("WITH u AS (UPDATE item SET price = 2 WHERE id = 1 AND n = 1 RETURNING id, n)
	INSERT INTO item TABLE u $count_up", '21000');
same('INSERT INTO account (id) VALUES (1) ON CONFLICT (note) DO NOTHING', '42P10');
refused("$upsert random()", qr/only the query node/);
refused("$upsert (SELECT 1)", qr/subqueries/);
refused('INSERT INTO account (id) VALUES (1) ON CONFLICT (id) DO SELECT RETURNING id', qr/DO SELECT/)
  if (`pg_config --version` =~ /(\d+)/)[0] >= 19;
refused("$upsert 1 RETURNING xmax = 0", qr/xmax/);
refused("BEGIN; CREATE TRIGGER t BEFORE UPDATE ON account FOR EACH ROW
	EXECUTE FUNCTION suppress_redundant_updates_trigger(); $upsert 1", qr/triggers/);
refused('MERGE INTO account USING unsharded ON false WHEN NOT MATCHED THEN INSERT VALUES (99)', qr/MERGE/);
is(outcome($sharded, "UPDATE item SET id = least($_), n = 77 WHERE id = 1 AND n = 1"), 'error 23514',
	'a row cannot move to another shard') for 2, 3;
if ($c->sql(1, 'SHOW server_version_num') >= 180_000)
{
	same('UPDATE account SET balance = least(3, balance) WHERE id = 9 RETURNING old.balance, new.balance');
	refused("$upsert 1 RETURNING old.balance", qr/OLD/);
}

# Prepared statements, beyond the five custom plans
same(q{PREPARE total (int, int) AS SELECT n / $2, max(name), sum(price) FROM account JOIN item USING (id)
		JOIN country USING (code) WHERE id = $1 GROUP BY n / $2 ORDER BY 1 LIMIT $2;
	PREPARE fixed (int[]) AS SELECT sum(price) FROM item WHERE id = 1 AND n = ANY ($1);
	PREPARE take (int) AS SELECT n FROM item WHERE id = $1 ORDER BY n LIMIT 1 FOR UPDATE SKIP LOCKED;
	PREPARE put (int, text) AS INSERT INTO account (id) VALUES ($1) ON CONFLICT (id)
		DO UPDATE SET note = $2 RETURNING note});
for my $mode (qw(force_generic_plan auto))
{
	same("SET plan_cache_mode = $mode; BEGIN;" . join('', map {
		"EXECUTE total($_, 2); EXECUTE fixed('{$_}'); EXECUTE take($_); EXECUTE put($_, '\\''$_');" } 1 .. 7)
		  . 'EXECUTE put(8, NULL); COMMIT');
}
in_group($_) for 'EXECUTE total(10, 3)', 'EXECUTE take(10)';

# Row locks.  random() keeps a statement on the query node.
for my $column ('n', 'n + 0 * random()')
{
	my $first = "SELECT $column FROM item WHERE id = 11 ORDER BY n LIMIT 1";
	is(outcome($other, "BEGIN; $first FOR NO KEY UPDATE"), 1, "$first locks a row");
	is(outcome($sharded, "$first FOR UPDATE SKIP LOCKED"), 2, '... and no other');
	is(outcome($sharded, "$first FOR SHARE NOWAIT"), 'error 55P03', 'NOWAIT fails');
	is(outcome($sharded, "$first FOR KEY SHARE NOWAIT"), 1, 'the lock keeps its strength');
	is(outcome($sharded, 'SELECT FROM item FOR UPDATE NOWAIT'), 'error 55P03', 'NOWAIT in all shards');
	is(outcome($sharded, 'SELECT id FROM item WHERE id BETWEEN 11 AND 12 AND n = 1 FOR UPDATE SKIP LOCKED'),
		12, 'SKIP LOCKED in all shards');
	is(outcome($sharded, "UPDATE item SET price = price WHERE id = 11
		AND n = ($first FOR UPDATE SKIP LOCKED) RETURNING n"), 2, 'a queue hands out the next row');
	$other->run('ROLLBACK;');
}
refused('SELECT * FROM item ORDER BY id LIMIT 1 FOR UPDATE', qr/LIMIT in several shards/);

# Privileges
same('GRANT SELECT (id, n), INSERT ON item TO clerk; GRANT SELECT ON rich TO clerk; SET ROLE clerk');
in_group('SELECT sum(n * amount) FROM item, rich WHERE id = who AND id = 12');
same($_, '42501') for 'SELECT sum(price) FROM item WHERE id = 1', 'EXECUTE total(1, 2)',
  'SELECT count(*) FROM item, country WHERE id = 1', 'UPDATE item SET n = least(n) WHERE id = 1',
  'INSERT INTO item VALUES (1, 1) ON CONFLICT (id, n) DO UPDATE SET price = 0';
is(outcome($sharded, 'SELECT count(*), CASE WHEN false THEN (SELECT max(note) FROM account) END
	FROM item WHERE id = 1'), 'error 42501', 'all that is sent to a group needs privileges');

# Row security
same(q{RESET ROLE; GRANT ALL ON item TO clerk; ALTER TABLE item ENABLE ROW LEVEL SECURITY;
	CREATE POLICY low ON item USING (n < current_setting('app.below')::int);
	SET app.below = 3; SET ROLE clerk});
same($_) for 'SELECT count(*) FROM item WHERE id = 13', q{EXECUTE fixed('{1,4}')}, 'EXECUTE take(13)',
  'SELECT count(*) FROM item WHERE 10 / (n - 4) < 0', 'UPDATE item SET price = 0 WHERE id = 13',
  'DELETE FROM item WHERE id = 14', 'INSERT INTO item VALUES (13, 0), (13, 1) ON CONFLICT (id, n) DO NOTHING';
same($_, '42501') for 'INSERT INTO item VALUES (13, 50)', 'UPDATE item SET n = 50 WHERE id = 13 AND n = 1',
  'INSERT INTO item VALUES (13, 50) ON CONFLICT (id, n) DO NOTHING';
refused('SET ROLE clerk; INSERT INTO item VALUES (1, 1) ON CONFLICT (id, n) DO UPDATE SET price = 0',
	qr/row-level security/);

# No clause may reveal a hidden row by an error, here by a division by zero.  The first policy is
# evaluated on the query node, and the second in the groups.
my $leak = '10 / (i.n - 4)';
same(q{RESET ROLE; CREATE FUNCTION is_low(int) RETURNS bool LANGUAGE plpgsql STABLE
	AS 'BEGIN RETURN $1 < 3; END'; GRANT SELECT ON account TO clerk; ANALYZE item, account});
my @leaks = (
	"SELECT n FROM item i WHERE id = 12 ORDER BY $leak",
	"SELECT id, n FROM item i ORDER BY $leak, id LIMIT 3",
	"SELECT n FROM item i WHERE id = 12 ORDER BY $leak LIMIT 1 FOR UPDATE",
	"SELECT DISTINCT $leak FROM item i ORDER BY 1",
	"SELECT rank() OVER (ORDER BY $leak) FROM item i WHERE id = 12",
	"SELECT $leak FROM item i WHERE id = 12 UNION ALL SELECT n FROM item WHERE id = 11 ORDER BY 1",
	"SELECT id, $leak, sum($leak) FROM item i GROUP BY 1, 2 ORDER BY 1, 2",
	"SELECT count(*) FROM account a JOIN item i ON i.id = a.id AND $leak < a.code");
for my $policy ('is_low(n)', 'n < 3')
{
	same("RESET ROLE; ALTER POLICY low ON item USING ($policy); SET ROLE clerk");
	for my $settings ('RESET enable_sort; RESET enable_hashagg',
		'SET enable_sort = off; SET enable_hashagg = off; SET enable_partitionwise_join = on;'
		. 'SET enable_partitionwise_aggregate = on')
	{
		same($settings);
		same($_) for @leaks;
		unlike(outcome($sharded, join ';', map { "EXPLAIN (VERBOSE) $_" } @leaks),
			qr{Remote SQL: .* / }, "$policy: no group gets the division");
	}
}
like(outcome($sharded, 'EXPLAIN (VERBOSE) SELECT n FROM item WHERE id = 12 ORDER BY price, n'),
	qr/Remote SQL: .* ORDER BY price/, 'a group still sorts by columns');
same('RESET enable_sort; RESET enable_hashagg');

same('RESET ROLE; TABLE account ORDER BY id; TABLE item ORDER BY id, n');
$_->quit for $sharded, $plain, $other;
done_testing();
