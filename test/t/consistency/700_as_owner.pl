# Hashes, check and repair query a table as its owner, and need only the caller's privileges.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(qr/local\ changes\ are\ not\ recorded/x);

# guard() fails for any role but the one that it names.
my $tables = <<'SQL';
CREATE FUNCTION public.guard(owner name) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
	IF current_user <> owner AND current_setting('application_name') <> 'setup' THEN
		RAISE 'code of % runs as %', owner, current_user;
	END IF;
	PERFORM set_config('work_mem', '77MB', false);
	RETURN 0;
END $$;
CREATE SCHEMA closed;
GRANT USAGE ON SCHEMA closed TO reader;
CREATE TYPE closed.mood AS ENUM ('good', 'bad');
CREATE FUNCTION closed.as_json(closed.mood) RETURNS json RETURN to_json(public.guard('team'));
CREATE CAST (closed.mood AS json) WITH FUNCTION closed.as_json;
CREATE TABLE closed.t (id int, mood closed.mood DEFAULT 'good', PRIMARY KEY (id, mood));
INSERT INTO closed.t VALUES (1), (2), (3);
ALTER TABLE closed.t OWNER TO team, ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE INDEX ON closed.t (id) WHERE id > public.guard('team');
REVOKE ALL ON closed.t FROM team;
SQL
my $setup = 'SET application_name = setup;';
my $c = MgCluster->new(nodes => 3, calm => 1, main => 'postgres',
	conf => "listen_addresses = '127.0.0.1'\n",
	setup => "$setup CREATE ROLE team; CREATE ROLE other; CREATE ROLE reader LOGIN; $tables");

$c->sql(1, 'CREATE DATABASE shop');
my $shop = $c->in('shop');
$shop->sql(1, "$setup $tables");

sub check
{
	my @arguments = @_;
	my $r = MgCluster::tool('', 'check', '-h', '127.0.0.1', '-p', $c->node(1)->port,
		'-d', 'postgres', '-U', $MgCluster::superuser, @arguments);

	return "$r->{exit} $r->{err}";
}

sub denied
{
	my ($sql, $message, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;

	return $c->refuses(1, $sql, '42501', $message, $name, no_hint => 1);
}

# ---- the caller's privileges ----

my $hash_sql = q{SELECT mgrepl.table_hash('closed.t')};
my $hash = $c->sql(1, qq{$setup SELECT count(*) || ':' || sum(hashtextextended(t::text, 0)::numeric)
	FROM closed.t});
my $oid = $c->sql(1, q{SELECT 'closed.t'::regclass::oid});

is($c->sql(1, "$hash_sql; SHOW work_mem; SELECT current_user"),
	"$hash\n" . $c->sql(1, 'SHOW work_mem') . "\n$MgCluster::superuser",
	'an owner without privileges hashes all rows, and leaves no setting or role behind');
denied("SET ROLE other; SELECT mgrepl.table_hash($oid)", qr/for schema/, 'the caller needs USAGE');
denied("SET ROLE reader; SELECT mgrepl.$_", qr/for table/, "... and SELECT for $_")
  for "table_hash($oid)", "check_rows($oid, 16)", "repair_read($oid, '[]')";
$c->sql(1, 'GRANT pg_read_all_data, pg_write_all_data TO reader');
denied("SET ROLE reader; $hash_sql", qr/row-level security/, '... and must see all rows');
$c->sql(1, 'ALTER ROLE reader BYPASSRLS');
is($c->sql(1, "SET ROLE reader; $hash_sql"), $hash, 'then it gets the same hash');
denied("SET ROLE reader; SELECT mgrepl.repair_remove($oid, '[]')", qr/must be superuser/,
	'only a superuser writes as the owner');
$c->sql(1, q{CREATE VIEW mine AS SELECT WHERE current_user = 'reader'});
like($c->sql(1, q{SET ROLE reader; SELECT mgrepl.table_hash('mine')}), qr/^1:/,
	'a superuser\'s view is read as the caller');
$c->sql(1, 'ALTER VIEW mine OWNER TO team');
denied(q{SET ROLE reader; SELECT mgrepl.table_hash('mine')}, qr/must be owner/,
	'... and that of another role requires ownership');

$c->sql(1, q{CREATE TYPE holder AS (moods closed.mood[]); CREATE TABLE held (h holder PRIMARY KEY);
	ALTER FUNCTION closed.as_json OWNER TO other});
denied("SELECT mgrepl.check_rows('$_', 16)", qr/cannot compare/,
	"another role's cast does not run as the owner of $_") for qw(closed.t held);
$c->sql(1, 'ALTER FUNCTION closed.as_json OWNER TO team; DROP TABLE held');

# ---- partitions have their own owners ----

$c->sql(1, $setup . <<'SQL');
CREATE TABLE whole (a int, b text) PARTITION BY LIST (a);
CREATE TABLE one PARTITION OF whole FOR VALUES IN (1);
CREATE TABLE two (b text, a int);
ALTER TABLE two OWNER TO other;
ALTER TABLE whole ATTACH PARTITION two DEFAULT;
INSERT INTO whole VALUES (1, 'x'), (2, 'y');
CREATE TABLE flat AS TABLE whole;
CREATE INDEX ON two (a) WHERE a > public.guard('other');
SQL
is($c->sql(1, q{SELECT mgrepl.table_hash('whole') = mgrepl.table_hash('flat')}), 't',
	'each partition is hashed as its owner, with the columns of the parent');

# ---- the owner and the caller cannot reach each other's code ----

$c->sql(1, <<'SQL');
CREATE SCHEMA open;
GRANT ALL ON SCHEMA open TO PUBLIC;
CREATE FUNCTION open.plant() RETURNS void LANGUAGE plpgsql AS 'BEGIN END';
CREATE FUNCTION open.zero() RETURNS int LANGUAGE plpgsql IMMUTABLE
	AS 'BEGIN PERFORM open.plant(); RETURN 0; END';
CREATE TABLE planted (id int);
CREATE INDEX ON planted (id) WHERE id > open.zero();
ALTER TABLE planted OWNER TO team;
CREATE OR REPLACE FUNCTION open.plant() RETURNS void LANGUAGE plpgsql
	AS 'BEGIN CREATE OR REPLACE FUNCTION pg_temp.table_hash(oid) RETURNS int RETURN 1; END';
SQL
is($c->sql(1, q{SELECT mgrepl.path_of('planted')}), 'pg_catalog, public, pg_temp',
	'the path has no schema in which other roles can create functions');
denied(q{SELECT mgrepl.table_hash('planted')}, qr/cannot\ create.*temporary/x,
	'the owner cannot leave a function in the caller\'s session');
$c->sql(1, 'DROP TABLE planted');

$c->sql(1, <<'SQL');
CREATE FUNCTION open.bare(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT $1 + 1';
CREATE FUNCTION open.wrap(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT open.bare($1)';
CREATE TABLE wrapped AS SELECT 1 AS id;
CREATE UNIQUE INDEX ON wrapped (open.wrap(id));
SET search_path = open;
CREATE OR REPLACE FUNCTION open.wrap(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT bare($1)';
SQL
like($c->sql(1, q{SELECT mgrepl.table_hash('wrapped'); SET search_path = open, public;
	EXPLAIN INSERT INTO wrapped VALUES (2) ON CONFLICT (wrap(id)) DO NOTHING}),
	qr/^1:.*Arbiter/s, 'an index can use names of such a schema, and remains usable');
$c->sql(1, 'DROP TABLE wrapped');

my $own = q{CREATE FUNCTION pg_temp.table_hash(regclass) RETURNS text LANGUAGE sql
	SET work_mem = '1MB' AS $$ SELECT 'own' $$; SELECT pg_temp.table_hash('flat')};
is($c->sql(1, $own), 'own', 'an application\'s function of the same name keeps its body');

# ---- all databases ----

$c->settle;
is($c->sql(1, "SET ROLE $_; SELECT string_agg(hash, ' ') FROM mgrepl.database_hash()
	WHERE table_name ~ '^closed'"), "$hash $hash", "database_hash() as $_")
  for $MgCluster::superuser, 'reader';
is(check(qw(-U reader closed.t), 'closed.t in shop'), '0 ', "a reader's check");
$_->sql(3, "$setup SET mgrepl.replicate = off; UPDATE closed.t SET id = 9 WHERE id = 1")
  for $c, $shop;
is(check(), '6 ', 'check finds differences');
is(check('--repair'), '0 ', '... and repairs them');
is($_->sql(3, "$setup SELECT sum(id) FROM closed.t"), 6, '... in ' . $_->sql(3,
	'SELECT current_database()')) for $c, $shop;

# The final comparison of the nodes reads the tables with a superuser's own statements.
$_->sql(1, 'DROP FUNCTION guard CASCADE') for $c, $shop;

done_testing();
