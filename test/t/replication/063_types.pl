# What types do: values that a type's own functions refuse, or write shorter than they
# are, are the same on every node; a table's rows are a type of which another table may
# have columns, and to change it takes no node out.

use strict;
use warnings;

use MgCluster;
use Test::More;

my $c = MgCluster->new(nodes => 2, calm => 1, setup => q{
CREATE EXTENSION seg;
CREATE TABLE v (s seg PRIMARY KEY, id int);
CREATE TABLE odd (id int PRIMARY KEY, c circle, t timetz, a circle[]);
CREATE TYPE mood AS ENUM ('sad', 'ok');
});

$c->sql(1, q{INSERT INTO v VALUES ('1.2345678', 1), ('0.1 .. 0.2', 2)});
$c->sql(1, q{INSERT INTO odd VALUES (1, circle(point(0, 0), -1), timezone(interval '20 hours', '12:00+00'::timetz), ARRAY[circle(point(1, 1), -2)])});
$c->settle;
is($c->sql(2, q{SELECT count(*) FROM v WHERE s = '1.2345678'}), 1, 'a value of an extension that has more digits than its text');
is($c->sql(2, 'SELECT * FROM odd'), $c->sql(1, 'SELECT * FROM odd'), 'values that their types do not read');
$c->sql(2, 'UPDATE odd SET id = 2; UPDATE v SET id = id + 10; DELETE FROM v WHERE id = 11');
$c->settle;
is($c->sql(1, 'SELECT array_agg(id) FROM v'), '{12}', 'changed on the other node');

# So it is with a type that a user has made.
$c->sql(1, q{CREATE TYPE disc; CREATE FUNCTION disc_in(cstring) RETURNS disc LANGUAGE internal IMMUTABLE STRICT AS 'circle_in';
CREATE FUNCTION disc_out(disc) RETURNS cstring LANGUAGE internal IMMUTABLE STRICT AS 'circle_out'; CREATE TYPE disc (input = disc_in, output = disc_out, internallength = 24, alignment = double);
CREATE CAST (circle AS disc) WITHOUT FUNCTION; CREATE TABLE discs (id int PRIMARY KEY, d disc, a disc[])});
$c->sql(1, q{INSERT INTO discs VALUES (1, circle(point(0, 0), -1)::disc, ARRAY[circle(point(1, 1), -2)::disc])});
$c->settle;
is($c->sql(2, 'SELECT * FROM discs'), $c->sql(1, 'SELECT * FROM discs'), 'values that the functions of a new type do not read');

# Such a column comes last, because PostgreSQL 19 RC 1 itself misreads the column after it.
$c->sql(1, q{CREATE TYPE word; CREATE FUNCTION word_in(cstring) RETURNS word LANGUAGE internal IMMUTABLE STRICT AS 'cstring_in';
CREATE FUNCTION word_out(word) RETURNS cstring LANGUAGE internal IMMUTABLE STRICT AS 'cstring_out'; CREATE TYPE word (input = word_in, output = word_out, like = cstring);
CREATE TABLE words (a word[], w word); INSERT INTO words (w, a) VALUES ('abcdef', '{a,""}'), ('gone', NULL), ('', NULL)});
$c->settle;
$c->sql(2, q{DELETE FROM words WHERE w::text = 'gone'});
$c->settle;
is($c->sql($_, 'SELECT w, a FROM words ORDER BY w::text'), qq{|\nabcdef|{a,""}}, "values of a type that ends with a zero byte, on node $_") for $c->all;

# One NaN has many bit patterns, and a copy by statements leaves one of them.
$c->sql(1, q{CREATE TABLE nan (f float8, g float4[]); INSERT INTO nan VALUES ('inf'::float8 - 'inf', ARRAY['inf'::float4 - 'inf'::float4])});
$c->settle;
$c->sql(2, q{SET mgrepl.replicate = off; UPDATE nan SET f = 'NaN', g = '{NaN}'});
$c->sql(1, 'DELETE FROM nan');
$c->settle;
is($c->sql(2, 'SELECT count(*) FROM nan'), 0, 'a row without a key that holds another NaN');

# A compressed value is sent as it is stored, unless it has to find a row.
$c->sql(1, 'CREATE TABLE packed (k text PRIMARY KEY, v text, j jsonb); CREATE TABLE keyless (v text)');
my $sent = $c->status(1, 'replicated_bytes');
$c->sql(1, q{INSERT INTO packed VALUES (repeat('k', 9000), repeat('v', 1000000), to_jsonb(repeat('j', 1000000)));
UPDATE packed SET v = repeat('w', 1000000); INSERT INTO keyless VALUES (repeat('a', 9000)), (repeat('b', 9000))});
cmp_ok($c->status(1, 'replicated_bytes') - $sent, '<', 100_000, 'compressed values stay small in a writeset');
$c->settle;
$c->sql(2, q{UPDATE packed SET k = k || 'x'; DELETE FROM keyless WHERE v < 'b'; UPDATE keyless SET v = v || 'c'});
$c->settle;
is($c->sql($_, q{SELECT k = repeat('k', 9000) || 'x', p.v = repeat('w', 1000000), j = to_jsonb(repeat('j', 1000000)),
	l.v = repeat('b', 9000) || 'c', pg_column_compression(p.v) FROM packed p, keyless l}),
	't|t|t|t|pglz', "node $_ has the compressed values") for $c->all;

# An entry of an index has room on one node as on the other, however the session compresses.
SKIP: {
	skip 'PostgreSQL was built without LZ4', 3 if $c->sql(1, q{SELECT 'lz4' = ANY (enumvals) FROM pg_settings WHERE name = 'default_toast_compression'}) ne 't';
	$c->sql(1, q{SET default_toast_compression = lz4;
CREATE EXTENSION btree_gist;
CREATE TABLE long (id int PRIMARY KEY, v text);
CREATE INDEX long_gist ON long USING gist (v);
INSERT INTO long VALUES (1, repeat('x', 400000));
CREATE INDEX long_v ON long (v);
INSERT INTO long VALUES (2, repeat('x', 400000));
ALTER TABLE long ALTER id TYPE bigint});
	$c->settle;
	is($c->sql($_, q{SELECT bool_and(indisvalid) FROM pg_index WHERE indrelid = 'long'::regclass}), 't', "node $_ has the indexes") for $c->all;
	is($c->sql(2, 'SELECT array_agg(DISTINCT pg_column_compression(v)) FROM long'), '{lz4}', 'stored as at the origin');
}

# Node 2 writes a value of the row type while node 1 changes what it is made of.
sub meanwhile
{
	my ($make, $change, $value) = @_;
	my ($s1, $s2) = map { $c->session($_) } 1, 2;

	$c->sql(1, "$make; CREATE TABLE b (id int PRIMARY KEY, a a[])");
	$c->settle;
	$value //= '{"x": 1}';
	$s2->run("BEGIN; INSERT INTO b VALUES (1, ARRAY[jsonb_populate_record(NULL::a, '$value')])");
	$s1->start($change);
	MgCluster::wait_for('the change to be made, or to wait for the writer', sub {
		$s1->finished || $c->sql(1, q{SELECT count(*) FROM pg_stat_activity WHERE state = 'active' AND wait_event_type IN ('Extension', 'Lock') AND backend_type = 'client backend'}) });
	my $wrote = $s2->run('COMMIT');
	my $changed = $s1->finish;
	ok($changed->{ok}, $change) or diag($changed->{err});
	$c->settle;
	is($c->status($_, 'node_state'), 'SYNCED', "node $_ goes on") for $c->all;
	is($c->sql($_, 'SELECT count(*) FROM b'), $wrote->{ok} ? 1 : 0, "node $_ has what the writer was told") for $c->all;
	$_->quit for $s1, $s2;
	$c->sql(1, 'DROP TABLE b');
	return;
}

meanwhile('CREATE TABLE a (x int, y int)', 'ALTER TABLE a ADD COLUMN z int');
meanwhile('SELECT', 'ALTER TABLE a DROP COLUMN z');
meanwhile('CREATE TABLE part (x int, y int) PARTITION BY LIST (x); DROP TABLE a; CREATE TABLE a PARTITION OF part DEFAULT', 'ALTER TABLE part ADD COLUMN z int');
meanwhile('DROP TABLE part; CREATE VIEW a AS SELECT 1 AS x, 2 AS y', 'CREATE OR REPLACE VIEW a AS SELECT 1 AS x, 2 AS y, 3 AS z');
meanwhile('CREATE OR REPLACE VIEW c AS SELECT 1; DROP VIEW a; CREATE VIEW a AS SELECT 1 AS x, 2 AS y', 'ALTER VIEW a RENAME TO other');
meanwhile('DROP VIEW other; CREATE TYPE inner_part AS (i int); CREATE TABLE a (x inner_part)', 'ALTER TYPE inner_part ADD ATTRIBUTE j int', '{"x": {"i": 1}}');
meanwhile('SELECT', 'ALTER TYPE inner_part DROP ATTRIBUTE j CASCADE', '{"x": {"i": 1}}');
meanwhile('ALTER TABLE a ADD y int', 'DROP TYPE inner_part CASCADE', '{"x": {"i": 1}, "y": 2}');
meanwhile('ALTER TABLE a ADD z int', 'ALTER TABLE a DROP COLUMN z CASCADE', '{"y": 1, "z": 2}');
meanwhile('CREATE ROLE r; CREATE TYPE owned AS (i int); ALTER TYPE owned OWNER TO r; ALTER TABLE a ADD o owned', 'DROP OWNED BY r CASCADE', '{"y": 1, "o": {"i": 2}}');

# A session and appliers that know a table learn that the schema of a column's type has another name.
$c->sql(1, q{CREATE SCHEMA own; CREATE TYPE own.size AS ENUM ('s', 'l'); CREATE TABLE shirt (id int PRIMARY KEY, s own.size);
CREATE TABLE coat (id int PRIMARY KEY, s own.size); CREATE INDEX ON coat ((CASE WHEN id > 0 THEN s END))});
my $old = $c->session(1);
$old->run($_) for "INSERT INTO shirt VALUES (1, 's')", q{INSERT INTO coat VALUES (1, 's')};
$c->settle;
$c->sql(1, 'ALTER SCHEMA own RENAME TO owned');
$c->settle;
$c->sql(2, q{SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'mgrepl applier'});
ok($old->run($_)->{ok}, $_) for "INSERT INTO shirt VALUES (2, 'l')", q{INSERT INTO coat VALUES (2, 's')};
$c->settle;
is($c->status($_, 'node_state'), 'SYNCED', "node $_ knows the type by its new name") for $c->all;
$old->quit;

# A partition that PostgreSQL finds by numbers which each node gives.
$c->refuses(1, 'CREATE TABLE p (m mood) PARTITION BY HASH (m)', '0A000', qr/partitioned by hash of type mood/);
$c->refuses(1, 'CREATE TABLE p (m mood[]) PARTITION BY HASH (m)', '0A000', qr/partitioned by hash/);
$c->refuses(1, 'CREATE TABLE p (r regclass) PARTITION BY RANGE (r)', '0A000', qr/partitioned by range of type regclass/);
ok($c->try(1, $_)->{ok}, $_) for 'CREATE TABLE p (m mood) PARTITION BY LIST (m)', 'CREATE TABLE q (m mood) PARTITION BY RANGE (m)', 'CREATE TABLE r (t text, n int) PARTITION BY HASH (t, n)';

# One that was there before the cluster: its labels have the same numbers everywhere, and a new one would not.
$c->sql(1, 'SET mgrepl.replicate = off; CREATE TABLE before (m mood) PARTITION BY HASH (m)');
$c->refuses(1, q{ALTER TYPE mood ADD VALUE 'new'}, '0A000', qr/cannot add a label/);
$c->sql(1, 'SET mgrepl.replicate = off; DROP TABLE before');
ok($c->try(1, q{ALTER TYPE mood ADD VALUE 'new'})->{ok}, 'a new label otherwise');

done_testing();
