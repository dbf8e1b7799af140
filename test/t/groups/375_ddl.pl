# DDL and TRUNCATE on sharded and reference tables reach every group, or fail and change nothing.

use strict;
use warnings;

use MgGroups;
use Test::More;

my $rig = MgGroups->new(groups => 2, calm => 1);
my $q   = $rig->query;

sub gives
{
	my ($sql, $expected, $name) = @_;
	my $r = $q->try(1, $sql);
	return is($r->{ok} ? $r->{out} : $r->{sqlstate}, $expected, $name // $sql) || diag($r->{err});
}

sub in_groups
{
	my ($sql, $expected, $name) = @_;
	return is_deeply([ map { $_->sql(1, $sql) } $rig->groups ], [ ($expected) x 2 ], $name);
}

my $definitions = q{
	SELECT relname, d FROM pg_class c, LATERAL (
		SELECT concat_ws(' ', attname, format_type(atttypid, atttypmod), attnotnull, attgenerated)
		FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped
		UNION SELECT pg_get_indexdef(indexrelid) FROM pg_index WHERE indrelid = c.oid
		UNION SELECT conname || pg_get_constraintdef(oid) FROM pg_constraint
		WHERE conrelid = c.oid AND contype NOT IN ('f', 'n')) p (d)
	WHERE relnamespace = to_regnamespace('app') AND relkind IN ('r', 'p') ORDER BY 1, 2};

sub forwards
{
	my ($sql, $expected, $name) = @_;
	gives($sql, $expected, $name);
	return in_groups($definitions, $q->sql(1, $definitions), '... with equal definitions');
}

my $support = q{
	CREATE DOMAIN public.amount int; CREATE TYPE public.pair AS (a public.amount);
	CREATE TYPE public.mood AS ENUM ('sad', 'glad');
	CREATE FUNCTION public.twice(int) RETURNS int IMMUTABLE LANGUAGE sql RETURN 2 * $1;};
$_->sql(1, "SET ROLE shards; $support") for $rig->groups;
$q->sql(1, $support . q{
	CREATE ROLE alice; CREATE ROLE bob; CREATE SCHEMA app AUTHORIZATION alice;
	GRANT USAGE ON SCHEMA app TO bob;
	CREATE TABLE plain (id int PRIMARY KEY);
	SET ROLE alice;
	CREATE TABLE app.acct (id int PRIMARY KEY, v text);
	CREATE TABLE app.ord (acct int, n int);
	CREATE TABLE app.land (id int PRIMARY KEY);
	INSERT INTO app.acct SELECT i, i FROM generate_series(1, 10) i;
	INSERT INTO app.ord SELECT id, 1 FROM app.acct;
	INSERT INTO app.land VALUES (1);
	RESET ROLE;
	SELECT mgrepl.shard_table('app.acct', 'id', 2), mgrepl.shard_table('app.ord', 'acct', 2),
		mgrepl.reference_table('app.land')});
local $ENV{PGOPTIONS} = ($ENV{PGOPTIONS} // '') . ' -c search_path=app,public';

forwards(q{SET ROLE alice;
	ALTER TABLE acct ADD at timestamptz DEFAULT now(), ADD who text NOT NULL DEFAULT current_user,
		ADD u uuid DEFAULT gen_random_uuid(), ADD g int GENERATED ALWAYS AS (id + 1) STORED,
		ADD p pair[], ADD IF NOT EXISTS v text,
		ADD m mood \; CREATE INDEX ON acct (twice(id)) \; ALTER TABLE land ADD "a'%s" text DEFAULT '\';
	UPDATE land SET "a'%s" = 'x';
	SELECT count(DISTINCT at), min(who), count(DISTINCT u), max(g) FROM acct},
	'1|alice|10|11', 'new columns, with several statements in one string');
forwards(q{SET ROLE alice; SET TimeZone = 'Asia/Tokyo';
	UPDATE acct SET at = '2020-01-01 12:00';
	ALTER TABLE acct ALTER v TYPE int USING v::int * 2, ALTER at TYPE timestamp, DROP u;
	SELECT sum(v), min(at) FROM acct}, '110|2020-01-01 12:00:00', 'type changes');
forwards('ALTER TABLE acct ADD x int, ADD CHECK (id <> 3)', '23514', 'a failure in one group');
forwards(q{BEGIN; ALTER TABLE ord ADD kept int; SAVEPOINT s; ALTER TABLE ord ADD lost int;
	ROLLBACK TO s;
	DO $$ BEGIN
		ALTER TABLE ord ADD CONSTRAINT positive CHECK (n > 0);
		BEGIN ALTER TABLE ord ALTER kept SET NOT NULL; EXCEPTION WHEN not_null_violation THEN END;
	END $$; COMMIT; BEGIN; DROP TABLE ord; ROLLBACK}, '', 'savepoints and functions');
forwards(q{SET ROLE alice;
	ALTER TABLE ord ADD PRIMARY KEY (acct, n), ADD land int REFERENCES land ON DELETE CASCADE,
		ADD CONSTRAINT fk FOREIGN KEY (acct) REFERENCES acct DEFERRABLE;
	CREATE UNIQUE INDEX one ON acct (id, v)}, '', 'keys');
gives('INSERT INTO ord VALUES (1, 1)',       '23505');
gives('INSERT INTO ord VALUES (11, 1)',      '23503');
gives('INSERT INTO ord VALUES (1, 2, 0, 7)', '23503');
gives("BEGIN; SET CONSTRAINTS $_ DEFERRED; INSERT INTO ord VALUES (11, 1); ROLLBACK", '')
  for qw(ALL fk);
forwards(q{SET ROLE alice; ALTER TABLE ord RENAME TO "Or ds"; ALTER TABLE "Or ds" RENAME kept TO k;
	ALTER INDEX one RENAME TO two; ALTER TABLE "Or ds" RENAME CONSTRAINT positive TO p;
	SELECT count(*) FROM "Or ds" WHERE k IS NULL; ALTER TABLE "Or ds" RENAME TO ord},
	'10', 'new names');
gives(q{ALTER TYPE mood ADD VALUE 'calm' AFTER 'sad'; ALTER TYPE mood RENAME VALUE 'sad' TO 'low'},
	'');
in_groups('SELECT enum_range(NULL::mood)', '{low,calm,glad}', 'enum labels');
gives('ALTER TABLE land DISABLE TRIGGER USER; INSERT INTO land VALUES (2)', '');
in_groups('SELECT count(*) FROM land', 2, 'rows are still copied');

my $function = q{CREATE OR REPLACE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql
	AS 'BEGIN RETURN NULL; END';};
gives("$function CREATE TRIGGER n AFTER DELETE ON acct FOR EACH ROW EXECUTE FUNCTION nothing();
	$function ALTER TABLE acct ALTER v TYPE bigint", '', 'trigger functions can be replaced');

gives($_, '0A000') for split /\n/, <<'SQL';
ALTER TABLE acct ADD s serial
ALTER TABLE acct ADD s int DEFAULT 1, ALTER s SET DEFAULT 2
ALTER TABLE land ADD r float DEFAULT random()
ALTER TABLE acct ADD UNIQUE (v)
ALTER TABLE ord ADD FOREIGN KEY (n) REFERENCES acct
ALTER TABLE ord ADD FOREIGN KEY (n) REFERENCES plain
ALTER TABLE acct ALTER who TYPE text USING table_to_xml('ord', true, true, '')
ALTER TABLE acct ADD CHECK (query_to_xml('SELECT 1', true, true, '') IS NOT NULL)
ALTER TABLE acct ALTER g DROP EXPRESSION
ALTER TABLE acct SET SCHEMA public
ALTER TABLE acct DETACH PARTITION mgrepl_s0_app.acct
ALTER TABLE land DROP CONSTRAINT land_pkey CASCADE
ALTER TABLE land SET UNLOGGED
ALTER SCHEMA app RENAME TO other
ALTER SCHEMA mgrepl_s0_app RENAME TO other
ALTER TYPE pair ADD ATTRIBUTE b int
ALTER DOMAIN amount SET DEFAULT 1
CREATE TRIGGER t AFTER DELETE ON ord FOR EACH ROW EXECUTE FUNCTION nothing()
BEGIN; CREATE TRIGGER t AFTER TRUNCATE ON acct EXECUTE FUNCTION nothing(); TRUNCATE acct, ord
CREATE TABLE child () INHERITS (land)
DROP TRIGGER "00_mgrepl_reference" ON land
DROP SCHEMA mgrepl_s0_app CASCADE
DROP SERVER a CASCADE
TRUNCATE mgrepl_s0_app.ord
TRUNCATE acct
ALTER FUNCTION twice RENAME TO other
SET mgrepl.replicate = off; ALTER TABLE acct ADD x int
SQL
gives("SET ROLE bob; $_", '42501') for 'ALTER TABLE ord DROP CONSTRAINT fk', 'TRUNCATE ord';
gives('DROP TABLE acct', '2BP01');
gives(q{BEGIN ISOLATION LEVEL REPEATABLE READ; ALTER TABLE plain ADD m mood;
	ALTER TABLE plain RENAME TO simple; DROP TABLE IF EXISTS nowhere.t; COMMIT},
	'', 'other tables are unaffected');

forwards('DROP TYPE mood CASCADE; DROP FUNCTION twice CASCADE; DROP INDEX two', '', 'drops');
gives('SET ROLE alice; TRUNCATE acct, ord, land', '');
in_groups('SELECT id FROM acct UNION SELECT id FROM land', '', 'the groups are empty');
gives('ALTER TABLE ord DROP CONSTRAINT fk, OWNER TO bob; INSERT INTO ord VALUES (11, 1)', '');
forwards('DROP OWNED BY bob',       '', 'DROP OWNED');
forwards('DROP SCHEMA app CASCADE', '', 'DROP SCHEMA');

done_testing();
