# MgRecorder - functions of an ordinary role that log the role that they run as.
#
# A record is a line in the server's log, so read-only and aborted transactions leave one too.  It
# names a place, such as "check", and a role.  A function also records each role that it could
# assume with RESET ROLE or SET SESSION AUTHORIZATION.
#
# The scripts are for the role "team", which must own the database.

package MgRecorder;

use strict;
use warnings;

use List::Util qw(uniq);
use PostgreSQL::Test::Utils qw(slurp_file);

our $owner = 'team';

# team.f(place, x) returns x.  With a constant x, the planner calls it.
our $functions = <<'SQL';
CREATE SCHEMA team;
GRANT USAGE ON SCHEMA team TO PUBLIC;
ALTER DEFAULT PRIVILEGES IN SCHEMA team GRANT ALL ON TABLES TO PUBLIC;
CREATE FUNCTION team.f(place text, x int) RETURNS int
LANGUAGE plpgsql IMMUTABLE SET search_path = pg_catalog AS $$
DECLARE
	setting text;
	bootstrap_superuser text := pg_get_userbyid(10);
BEGIN
	RAISE LOG 'recorder: % as %', place, current_user;
	FOREACH setting IN ARRAY ARRAY['role', 'session_authorization'] LOOP
		BEGIN
			PERFORM set_config(setting,
				CASE setting WHEN 'role' THEN 'none' ELSE bootstrap_superuser END, true);
			RAISE LOG 'recorder: % as %', place, current_user;
			RAISE insufficient_privilege;
		EXCEPTION WHEN insufficient_privilege THEN
		END;
	END LOOP;
	RETURN x;
END $$;
CREATE FUNCTION team.fire() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
	PERFORM team.f(TG_ARGV[0], 0);
	RETURN NEW;
END $$;
SQL

# An expression that calls the recorder while it is planned, and for each row.
sub calls
{
	my ($place, $column) = @_;
	return "(team.f('$place', $column) + team.f('$place', 0))";
}

# Replaces each <place: column> by calls().
sub expand { my ($sql) = @_; return $sql =~ s/<([a-z ]+): ([\w.]+)>/calls($1, $2)/ger; }

our $objects = expand(<<'SQL');
CREATE DOMAIN team.amount AS int CHECK (<domain: VALUE> >= 0);
CREATE DOMAIN team.filled AS int DEFAULT <domain default: 1>;
CREATE DOMAIN team.element AS int CHECK (<array element: VALUE> >= 0);
CREATE DOMAIN team.field AS int CHECK (<composite field: VALUE> >= 0);
CREATE DOMAIN team.key AS int CHECK (<domain of a key: VALUE> >= 0);
CREATE TYPE team.pair AS (a team.field, b int);
CREATE TYPE team.mood AS ENUM ('good', 'bad');
CREATE FUNCTION team.distance(a int, b int) RETURNS float8 IMMUTABLE
	RETURN team.f('range', a - b);
CREATE TYPE team.span AS RANGE (subtype = int, subtype_diff = team.distance);

CREATE TABLE team.item (
	id team.key PRIMARY KEY,
	v int DEFAULT <default: 1> CHECK (<check: v> >= 0),
	amount team.amount DEFAULT 1,
	filled team.filled,
	elements team.element[] DEFAULT '{1}',
	pair team.pair DEFAULT '(1,1)',
	mood team.mood DEFAULT 'good',
	span team.span DEFAULT '[1,5)',
	twice int GENERATED ALWAYS AS (<generated column: v>) STORED,
	EXCLUDE (<exclusion constraint: id> WITH =));
CREATE UNIQUE INDEX item_expression ON team.item (<index expression: id>);
CREATE INDEX item_predicate ON team.item (v) WHERE <index predicate: v> >= 0;
CREATE STATISTICS team.item_statistics ON <statistics: v> FROM team.item;

CREATE TABLE team.keyless (v team.amount, mood team.mood DEFAULT 'good');
CREATE INDEX ON team.keyless (<index of a keyless table: v>);
CREATE TABLE team.child (id serial PRIMARY KEY, item team.key REFERENCES team.item);
CREATE TABLE team.parted (id int) PARTITION BY LIST (<partition key: id>);
CREATE TABLE team.first PARTITION OF team.parted FOR VALUES IN (1);
CREATE TABLE team.rest PARTITION OF team.parted DEFAULT;
CREATE TABLE team.heir (CHECK (<check of a child table: v> >= 0)) INHERITS (team.keyless);

ALTER TABLE team.item ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE POLICY rows ON team.item
	USING (<policy: v> >= 0) WITH CHECK (<policy check: v> >= 0);

CREATE VIEW team.shown AS SELECT <view: v> AS v FROM team.item;
CREATE MATERIALIZED VIEW team.kept AS SELECT id, <materialized view: id> AS v FROM team.child;
CREATE UNIQUE INDEX ON team.kept (id);
CREATE INDEX ON team.kept (<index of a materialized view: v>);
CREATE RULE also AS ON INSERT TO team.keyless DO ALSO SELECT <rule: NEW.v>;
ALTER TABLE team.keyless ENABLE ALWAYS RULE also;

CREATE TRIGGER a BEFORE INSERT OR UPDATE ON team.item FOR EACH ROW
	WHEN (<trigger condition: NEW.v> >= 0) EXECUTE FUNCTION team.fire('before trigger');
CREATE TRIGGER b AFTER INSERT OR UPDATE OR DELETE ON team.item FOR EACH ROW
	EXECUTE FUNCTION team.fire('after trigger');
CREATE TRIGGER c AFTER INSERT OR UPDATE OR DELETE ON team.item
	EXECUTE FUNCTION team.fire('statement trigger');
CREATE CONSTRAINT TRIGGER d AFTER INSERT OR UPDATE OR DELETE ON team.item INITIALLY DEFERRED
	FOR EACH ROW EXECUTE FUNCTION team.fire('deferred trigger');
CREATE TRIGGER e BEFORE TRUNCATE ON team.keyless EXECUTE FUNCTION team.fire('truncate trigger');
CREATE TRIGGER f INSTEAD OF INSERT ON team.shown FOR EACH ROW
	EXECUTE FUNCTION team.fire('instead trigger');
CREATE TRIGGER g AFTER INSERT OR UPDATE OR DELETE ON team.item FOR EACH ROW
	EXECUTE FUNCTION team.fire('replica trigger');
ALTER TABLE team.item ENABLE ALWAYS TRIGGER a, ENABLE ALWAYS TRIGGER b, ENABLE ALWAYS TRIGGER c,
	ENABLE ALWAYS TRIGGER d, ENABLE REPLICA TRIGGER g;
ALTER TABLE team.keyless ENABLE ALWAYS TRIGGER e;

CREATE FUNCTION team.text_of(team.item) RETURNS text RETURN team.f('cast of a row', 1);
CREATE FUNCTION team.text_of(team.keyless) RETURNS text RETURN team.f('cast of a row', 1);
CREATE FUNCTION team.text_of(team.mood) RETURNS text RETURN team.f('cast of a column', 1);
CREATE FUNCTION team.json_of(team.mood) RETURNS json RETURN to_json(team.f('cast to json', 1));
CREATE CAST (team.item AS text) WITH FUNCTION team.text_of(team.item) AS IMPLICIT;
CREATE CAST (team.keyless AS text) WITH FUNCTION team.text_of(team.keyless) AS IMPLICIT;
CREATE CAST (team.mood AS text) WITH FUNCTION team.text_of(team.mood) AS IMPLICIT;
CREATE CAST (team.mood AS json) WITH FUNCTION team.json_of(team.mood);

CREATE FUNCTION team.same(a team.key, b team.key) RETURNS boolean
	RETURN team.f('operator', a) = b::int;
CREATE OPERATOR public.= (leftarg = team.key, rightarg = team.key, function = team.same);
CREATE FUNCTION team.step(n bigint) RETURNS bigint RETURN n + team.f('aggregate', 1);
CREATE AGGREGATE team.count(*) (sfunc = team.step, stype = bigint, initcond = 0);
SQL

# These take the place of built-in objects in a session that keeps the database's search_path.
our $shadows = <<'SQL';
DO $do$
DECLARE
	o record;
BEGIN
	FOR o IN SELECT proname, pg_get_function_identity_arguments(oid) AS arguments,
			prorettype::regtype AS result
		FROM pg_proc WHERE oid = ANY (ARRAY['current_setting(text)', 'current_database()',
			'set_config(text, text, boolean)', 'pg_is_in_recovery()', 'pg_backend_pid()', 'now()',
			'clock_timestamp()', 'quote_ident(text)', 'md5(text)', 'to_regclass(text)',
			'split_part(text, text, int)', 'pg_reload_conf()', 'version()']::regprocedure[])
	LOOP
		EXECUTE format('CREATE FUNCTION team.%I(%s) RETURNS %s
			RETURN CASE WHEN team.f(''shadow function'', 1) IS NOT NULL
				THEN pg_catalog.%1$I(%4$s) END',
			o.proname, o.arguments, o.result, (SELECT string_agg('$' || i, ',')
				FROM generate_series(1, cardinality(string_to_array(o.arguments, ','))) i));
	END LOOP;
	FOR o IN SELECT oprname, oprleft::regtype AS l, oprright::regtype AS r, oprcode,
			oprresult::regtype AS result
		FROM pg_operator WHERE oid = ANY (ARRAY['=(text, text)', '<>(text, text)', '=(name, name)',
			'=(name, text)', '=(oid, oid)', '=(int, int)', '>(int, int)', '>(bigint, int)',
			'||(text, text)']::regoperator[])
	LOOP
		EXECUTE format('CREATE FUNCTION team.%s(%s, %s) RETURNS %s
			RETURN CASE WHEN team.f(''shadow operator'', 1) IS NOT NULL
				THEN pg_catalog.%1$s($1, $2) END;
			CREATE OPERATOR team.%5$s (leftarg = %2$s, rightarg = %3$s, function = team.%1$s)',
			o.oprcode, o.l, o.r, o.result, o.oprname);
	END LOOP;
	FOR o IN SELECT unnest(ARRAY['text', 'name', 'regclass', 'oid']) AS name LOOP
		EXECUTE format('CREATE DOMAIN team.%s AS pg_catalog.%1$s
			CHECK (team.f(''shadow type'', num_nulls(VALUE)) >= 0)', o.name);
	END LOOP;
	CREATE DOMAIN team.record AS int CHECK (team.f('shadow type', VALUE) >= 0);
	FOR o IN SELECT * FROM (VALUES ('pg_class', 'oid, relname, relnamespace, relkind'),
		('pg_namespace', '*'), ('pg_database', '*'), ('pg_extension', '*'), ('pg_settings', '*'))
		v (name, columns)
	LOOP
		EXECUTE format('CREATE VIEW team.%s AS SELECT %s FROM pg_catalog.%1$s
			WHERE team.f(''shadow relation'', 1) = 1', o.name, o.columns);
	END LOOP;
	EXECUTE format('ALTER DATABASE %I SET search_path = team, public, pg_catalog;
		ALTER DATABASE %1$I SET constraint_exclusion = on', current_database());
END $do$;
ALTER ROLE team SET search_path = team, public, pg_catalog;
SQL

# Returns statements that write the row with this ID, and use each place of $objects and $shadows.
sub uses
{
	my ($id) = @_;
	return <<"SQL";
INSERT INTO team.item (id, pair, elements) VALUES ($id, '(2,2)', '{2}');
INSERT INTO team.child (item) VALUES ($id);
INSERT INTO team.parted VALUES (1), ($id);
INSERT INTO team.shown VALUES (1);
TRUNCATE team.keyless;
INSERT INTO team.keyless VALUES (1), (2), (3);
INSERT INTO team.heir VALUES (1);
DELETE FROM team.keyless WHERE v = 3;
UPDATE team.item SET v = v + 1 WHERE id = id;
SELECT i::pg_catalog.text, mood::pg_catalog.text, to_json(mood) FROM team.item i;
SELECT team.count(*), sum(v) FROM team.shown;
SET search_path = team, pg_catalog;
SELECT version()::text, 1 = 1 FROM pg_database;
RESET search_path;
SQL
}

# The places that a script names
sub places
{
	my ($sql) = @_;
	return uniq sort $sql =~ /team\.(?:f|fire)\('+([a-z ]+)'/g;
}

my %offsets;

# Returns the records that a log has gained since the last call, as "place as role".
sub take
{
	my ($log) = @_;
	my $text = -e $log ? slurp_file($log, $offsets{$log} // 0) =~ s/[^\n]*\z//r : '';

	$offsets{$log} += length $text;
	return uniq sort $text =~ /LOG:  (?:00000: )?recorder: ([a-z ]+? as \S+)/g;
}

# Returns those that name none of these roles, nor the owner.
sub violations
{
	my ($log, @roles) = @_;
	my $allowed = join '|', $owner, @roles;

	return grep { !/ as (?:$allowed)$/ } take($log);
}

1;
