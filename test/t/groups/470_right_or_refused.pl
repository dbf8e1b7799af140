# Sharded tables follow the session's settings, report the user's names, lock only the rows of a
# join or a queue, and keep hidden values out of the catalogs.  What cannot be right is refused.

use strict;
use warnings;

use MgGroups;
use Test::More;

MgLogs::expect(qr/is insufficient to publish/);

my $rig = MgGroups->new(groups => 2, calm => 1);
my $c   = $rig->query;

$_->sql(1, q{CREATE TYPE state AS ENUM ('new', 'done'); ALTER TYPE state OWNER TO shards}) for $rig->groups;
$c->sql(1, <<'SQL');
CREATE TYPE state AS ENUM ('new', 'done');
CREATE ROLE clerk;
CREATE ROLE analyst IN ROLE pg_read_all_data;
CREATE TABLE tenant (tenant int CONSTRAINT pk_tenant PRIMARY KEY, login varchar(3));
CREATE TABLE job (tenant int CONSTRAINT fk_tenant REFERENCES tenant, id int, state state, stamp timestamptz,
	day timestamptz CONSTRAINT midnight CHECK (day = date_trunc('day', day)), PRIMARY KEY (tenant, id));
CREATE UNIQUE INDEX one_a_day ON job (tenant, day);
INSERT INTO tenant SELECT i, i FROM generate_series(1, 8) i;
INSERT INTO job SELECT t, i, 'new' FROM generate_series(1, 8) t, generate_series(1, 10) i;
SELECT mgrepl.shard_table('tenant', 'tenant', 4, cascade => true);
CREATE TABLE chosen AS SELECT 2 AS tenant;
ANALYZE tenant, job, chosen;
SQL
my ($one, $other) = map { $c->session(1) } 1, 2;

sub outcome
{
	my ($session, $sql) = @_;
	my $r = $session->run("$sql;");
	note $r->{err} if !$r->{ok};
	return $r->{ok} ? $r->{out} : "error $r->{sqlstate}";
}

# ---- settings ----
my $midnight = q{UPDATE job SET day = '2024-05-05 00:00' WHERE tenant = 1 AND id = 1 RETURNING id};
is(outcome($one, "SET TimeZone = 'America/New_York'; $midnight"), 1, 'a check uses the time zone');
is(outcome($one, $midnight =~ s/00:00/20:00/r), 'error 23514', '... and not GMT');
is(outcome($one, "BEGIN; $midnight; SET LOCAL TimeZone = 'Asia/Tokyo'; SAVEPOINT s; $midnight;
	ROLLBACK TO s; $midnight; SET LOCAL TIME ZONE -3; $midnight; COMMIT; $midnight"),
	"1\n1\n1\n1\n1", 'the zone follows SET LOCAL and savepoints');
{
	local $ENV{PGTZ} = 'Asia/Kolkata';
	is($c->sql(1, $midnight), 1, 'the zone of the login applies');
}
is(outcome($one, q{SET bytea_output = escape;
	SELECT max(decode(login, 'escape')::text) FROM tenant WHERE tenant = 3}), 3, 'so does bytea_output');
is(outcome($one, q{CREATE FUNCTION pick() RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN tenant FROM chosen; END';
	SELECT count(*) FROM job WHERE id = (SELECT pick())}), 8, 'a subquery has the search_path');

# ---- expressions that groups evaluate ----
is(outcome($one, q{UPDATE tenant SET login = login || current_user}), 'error 22001', 'nothing is truncated');
is(outcome($one, q{PREPARE fresh AS SELECT count(*) FROM job WHERE state = 'new'; EXECUTE fresh;
	BEGIN; ALTER TYPE state RENAME VALUE 'new' TO 'open'; EXECUTE fresh; ROLLBACK}),
	"80\n80", 'a plan survives a renamed label');
like(outcome($one, 'EXPLAIN UPDATE job SET stamp = now()'), qr/->\ \ Foreign\ Update/x, 'now() is sent as a value');
my $unset = q{current_setting('app.unset')::int};
is(outcome($one, "SELECT count(*) FROM job WHERE $_"), 80, "an unused value is not computed: $_")
  for "current_user <> '' OR id = (SELECT $unset)", "CASE WHEN (SELECT true) THEN true ELSE id = $unset END",
  "coalesce(id, $unset) > 0";

# ---- names ----
$c->sql(1, <<'SQL');
CREATE FUNCTION names_in_error(statement text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE s text; t text; k text;
BEGIN
	EXECUTE statement;
EXCEPTION WHEN integrity_constraint_violation THEN
	GET STACKED DIAGNOSTICS s = SCHEMA_NAME, t = TABLE_NAME, k = CONSTRAINT_NAME;
	RETURN concat_ws(' ', s, t, k, SQLERRM ~ ('"' || k || '"'));
END $$
SQL
is(outcome($one, "SELECT names_in_error(\$\$$_->[0]\$\$)"), "public $_->[1] t", "names after $_->[0]")
  for [ 'INSERT INTO tenant VALUES (1)', 'tenant pk_tenant' ],
  [ q{UPDATE job SET day = '2024-01-01'}, 'job one_a_day' ],
  [ q{UPDATE job SET day = '2024-01-01 12:00'}, 'job midnight' ],
  [ 'INSERT INTO job VALUES (99, 1)', 'job fk_tenant' ],
  [ 'DELETE FROM tenant', 'job fk_tenant' ];

# ---- a queue with a trigger, and joins ----
$c->sql(1, q{CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN new.stamp = now(); RETURN new; END';
	CREATE TRIGGER stamp BEFORE UPDATE ON job FOR EACH ROW EXECUTE FUNCTION stamp()});
my $next = q{SELECT id FROM job WHERE tenant = 2 AND state = 'new' AND coalesce(stamp, now()) <= now()
	ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED};
my $locked = 'SELECT 80 - count(*) FROM (SELECT FROM job FOR UPDATE SKIP LOCKED) free';
for my $take (
	"UPDATE job SET state = 'done' WHERE tenant = 2 AND id = ($next) RETURNING id",
	"UPDATE job SET state = 'done' WHERE tenant = 2 AND id IN ($next) RETURNING id",
	"WITH n AS ($next) UPDATE job SET state = 'done' FROM n WHERE tenant = 2 AND job.id = n.id RETURNING n.id")
{
	is(outcome($one, "BEGIN; $take"), 1, 'a worker takes a job');
	is(outcome($other, $locked), 1, '... and locks no other') or last;
	is(outcome($other, "BEGIN; $take"), 2, 'the second worker takes the next');
	$_->run('ROLLBACK;') for $one, $other;
}
outcome($one, 'BEGIN; DELETE FROM job USING chosen WHERE job.tenant = chosen.tenant');
is(outcome($other, $locked), 10, 'a join with an unsharded table locks its matches');
$one->run('ROLLBACK;');
is(outcome($one, "BEGIN; INSERT INTO chosen VALUES (2); WITH d AS ($_ chosen c WHERE job.tenant = c.tenant
	RETURNING 1) SELECT count(*) FROM d; ROLLBACK"), 10, "a row that matches twice is changed once: $_")
  for 'DELETE FROM job USING', 'UPDATE job SET id = id + 100 FROM';
unlike(outcome($one, "EXPLAIN (VERBOSE) DELETE FROM job USING chosen c WHERE $_"),
	qr/\ \ Filter:\ [^\n]*to_char|\bid\ =\ \$1|integer\ =\ id/x, "no lookups for $_")
  for q{job.tenant = to_char(c.tenant, '9')::int}, 'id = c.tenant AND job.tenant <> 0';

# ---- refusals ----
$c->refuses(1, "SELECT count(*) FROM job TABLESAMPLE SYSTEM (0) $_", '0A000', qr/TABLESAMPLE/x, "TABLESAMPLE $_")
  for '', 'WHERE tenant = 1';
$c->sql(1, 'SET client_min_messages = error; CREATE PUBLICATION feed FOR TABLE chosen');
$c->refuses(1, "SET client_min_messages = error; $_", '0A000', qr/would\ omit/x, $_)
  for 'ALTER PUBLICATION feed ADD TABLE job',
  map { "CREATE PUBLICATION p FOR $_" } 'TABLE job', 'ALL TABLES', 'TABLES IN SCHEMA public';
if ($c->major >= 19)
{
	$c->refuses(1, 'BEGIN; CREATE PUBLICATION p; ALTER PUBLICATION p SET ALL TABLES',
		'0A000', qr/would\ omit/x, 'SET ALL TABLES');
}
$_->sql(1, q{CREATE TYPE size AS ENUM ('large', 'small')}) for $rig->groups;
$c->sql(1, q{CREATE TYPE size AS ENUM ('small', 'large')});
$c->refuses(1, "BEGIN; CREATE TABLE t (k int, v $_); SELECT mgrepl.shard_table('t', 'k', 2)",
	'0A000', qr/cannot\ convert/x, "a column of $_")
  for 'text CHECK (v = current_user)', q{text CHECK (v = current_setting('app.v', true))};
$c->refuses(1, $_, '55000', qr/other\ labels/x, "an enum with another order: $_")
  for 'ALTER TABLE job ADD s size', q{BEGIN; CREATE TABLE t (k int, s size); SELECT mgrepl.shard_table('t', 'k')};

# ---- the catalogs ----
my $shown = q{SELECT count(*) > 0 FROM pg_stats WHERE tablename = 'job'};
$c->sql(1, q{ALTER TABLE job OWNER TO clerk; ANALYZE pg_user_mapping;
	CREATE FUNCTION inlined() RETURNS SETOF name STABLE LANGUAGE sql AS 'SELECT tablename FROM pg_stats'});
is(outcome($one, "SET ROLE clerk; $shown AND schemaname <> 'public'"), 't', 'an owner sees statistics of shards');
$c->sql(1, 'ALTER TABLE job ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY');
is(outcome($one, "SET ROLE $_; $shown; SELECT 'job' IN (SELECT * FROM inlined())"),
	"f\nf", "row security hides them from $_") for qw(clerk analyst);
is(outcome($one, $_), 'error 42501', "pg_read_all_data cannot run $_")
  for 'TABLE pg_user_mapping', 'SELECT m FROM pg_user_mapping m', 'COPY pg_user_mapping TO STDOUT',
  'SELECT stavalues1 FROM pg_statistic', 'COPY pg_statistic TO STDOUT';
is(outcome($one, q{SELECT count(*), count(umoptions) FROM pg_user_mappings; SELECT count(oid) FROM pg_user_mapping;
	SELECT count(*) FROM pg_stats WHERE attname = 'umoptions'}), "2|0\n2\n0", 'it can list the mappings');
is($c->sql(1, "$shown; SELECT count(umoptions) FROM pg_user_mapping"), "t\n2", 'a superuser sees both');

$_->quit for $one, $other;
done_testing();
