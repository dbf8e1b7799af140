# bootstrap() makes the checks of a start, and converts unlogged tables.  A joiner does not demand
# what its donor lacks too.  A new node that cannot open a database gets no vote.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/version mismatch/, qr/uses library/, qr/mgrepl: snapshot:/);

my ($configure) = run_command([qw(pg_config --configure)]);
plan skip_all => 'needs ICU' if $configure !~ /--with-icu/;

my $c = MgCluster->lone_server(conf => $MgCluster::transfer_conf);
my $admin = $c->main;
my $locale = $c->major >= 17 ? 'colllocale' : 'colliculocale';
my $unlogged = q{SELECT string_agg(relname, ' ' ORDER BY relname) FROM pg_class
	WHERE relpersistence = 'u' AND relkind <> 't' AND relname !~ '^pg_toast'};

# With the new version of the collation, the two names are equal.
my $change_collation = qq{SET mgrepl.replicate = off; UPDATE pg_collation
	SET $locale = 'und-u-ks-level2', collversion = 'old' WHERE collname = 'loose'};

$admin->sql(1, 'CREATE UNLOGGED TABLE note AS SELECT 1 AS id');
$c->sql(1, <<"SQL");
CREATE ROLE app;
GRANT CREATE ON SCHEMA public TO app;
SET ROLE app;
CREATE UNLOGGED TABLE hen (id serial PRIMARY KEY, egg int);
CREATE UNLOGGED TABLE egg (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, hen int REFERENCES hen);
ALTER TABLE hen ADD FOREIGN KEY (egg) REFERENCES egg;
INSERT INTO hen DEFAULT VALUES;
INSERT INTO egg (hen) VALUES (1);
UPDATE hen SET egg = 1;
CREATE @{[ $c->major < 18 ? 'UNLOGGED' : '' ]} TABLE parts (id int PRIMARY KEY)
	PARTITION BY LIST (id);
CREATE UNLOGGED TABLE part1 PARTITION OF parts DEFAULT;
CREATE UNLOGGED TABLE uses_part (id int REFERENCES parts);
INSERT INTO parts VALUES (1);
CREATE UNLOGGED SEQUENCE numbers START 41;
SELECT nextval('numbers');
CREATE FUNCTION twice(int) RETURNS int IMMUTABLE RETURN 2 * \$1;
CREATE FUNCTION as_app(id int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS
	'BEGIN ASSERT current_user = ''app''; RETURN twice(id); END';
CREATE INDEX ON part1 (as_app(id));
RESET ROLE;

CREATE UNLOGGED TABLE of_extension (id serial);
ALTER EXTENSION plpgsql ADD TABLE of_extension;
CREATE FUNCTION fail() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''fired''; END';
CREATE EVENT TRIGGER fail ON table_rewrite EXECUTE FUNCTION fail();

CREATE FUNCTION gone1() RETURNS int LANGUAGE c AS 'mgrepl', 'mgrepl_lacks_need';
CREATE FUNCTION gone2() RETURNS int LANGUAGE c AS 'mgrepl', 'mgrepl_lacks_need';
UPDATE pg_proc SET probin = '\$libdir/' || proname WHERE proname ~ '^gone';

CREATE COLLATION loose (provider = icu, locale = 'und', deterministic = false);
CREATE TABLE login (id int PRIMARY KEY, name text COLLATE loose UNIQUE);
INSERT INTO login VALUES (1, 'ann'), (2, 'Ann');
$change_collation;
SQL

# ---- bootstrap ----
my $before = $c->sql(1, $unlogged);
my $r = $admin->refuses(1, 'SELECT mgrepl.bootstrap()', '55000',
	qr/"postgres" has indexes that were built with another collation version/,
	'a stale index is an obstacle');
is($c->sql(1, $unlogged) . $admin->sql(1, $unlogged), "${before}note", '... and nothing is changed');

my ($reindex, $refresh) = $r->{hint} =~ /run (REINDEX DATABASE \w+), .* Then run: (.*)/;
$c->sql(1, "DELETE FROM login WHERE id = 2; $reindex; $refresh");
$r = $admin->try(1, 'SELECT mgrepl.bootstrap()');
ok($r->{ok}, 'its remedy works') or BAIL_OUT($r->{err});
like($r->{err}, qr/WARNING: .* uses library "\$libdir\/gone1"/, 'a missing library is a warning');
like($r->{err}, qr/NOTICE: .* unlogged table public.egg of database "postgres" logged/,
	'a converted table has a notice');
$c->wait_synced(1);
is($c->sql(1, $unlogged), 'of_extension of_extension_id_seq', "only an extension's stay unlogged");
is($admin->sql(1, $unlogged), '', 'the main database is converted too');

# ---- a joiner ----
$c->join_by_snapshot($c->add_lone);
pass('a node joins without the two libraries that its donor lacks too');
is($c->sql(2, 'SELECT hen.egg, egg.hen, parts.id FROM hen, egg, parts'), '1|1|1',
	'it has the rows');
$admin->sql(2, 'INSERT INTO note VALUES (2)');
$c->sql(2, q{INSERT INTO hen (egg) VALUES (1); INSERT INTO uses_part VALUES (1)});
is($c->sql(1, 'SELECT count(DISTINCT id), (TABLE uses_part) FROM hen') . $admin->sql(1,
	'SELECT count(*) FROM note'), '2|12', 'its writes are replicated');
cmp_ok($c->sql(2, q{SELECT nextval('numbers')}), '>', 41, 'a sequence continues');
is($c->try(2, "INSERT INTO $_ VALUES (9, 9)")->{sqlstate}, '23503', "the key of $_ holds")
  for 'hen', 'egg OVERRIDING SYSTEM VALUE';

# ---- a new node that is unfit ----
$c->sql($_, qq{SET mgrepl.replicate = off;
	UPDATE pg_collation SET $locale = 'und' WHERE collname = 'loose'}) for 1, 2;
$c->sql(1, q{REINDEX TABLE login; INSERT INTO login VALUES (2, 'Ann')});
$c->settle;
$c->sql($_, $change_collation) for 1, 2;

my $new = $c->add_lone;
$admin->command($new, "SELECT mgrepl.join('gcomm://" . $c->address(1) . "')");
$c->wait_log($new, qr/a collation of database "postgres" has changed/);
for my $stage ('the join fails', '... also after a restart')
{
	ok($admin->wait_sql($new, q{SELECT detail ~ 'login_name_key' FROM mgrepl.conditions
		WHERE is_self AND condition = 'transfer_failed'}, 't'), $stage);
	is($admin->sql(1, 'SELECT count(*) FROM mgrepl.voters'), 2, 'the node has no vote');
	$c->node($new)->restart if $stage !~ /restart/;
}
ok($c->try(1, 'DELETE FROM login WHERE id = 2')->{ok}, 'the members accept writes');

$admin->sql($new, 'SELECT mgrepl.rebuild()');
$c->wait_synced($new);
ok($admin->wait_sql(1, 'SELECT count(*) FROM mgrepl.voters', 3), 'with the remedy, it joins');

done_testing();
