# A statement that another node runs has the user, the time and the settings of
# the session that it came from, fires nothing, and leaves nothing behind.

use strict;
use warnings;

use MgCluster;
use MgUnlogged;
use Test::More;

MgLogs::expect(
	qr/permission denied to set parameter/,
	qr/changes to unlogged table/,
	qr/nonstandard use of escape/);

my $c = MgUnlogged->new(nodes => 2, calm => 1);

my $last = 1;

sub on
{
	my ($i, $sql, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$c->settle if $i != $last;
	$last = $i;
	my $r = $c->try($i, $sql);
	ok($r->{ok}, $name // "node $i: " . ($sql =~ s/\s+/ /gr =~ s/^(.{60}).*/$1…/r)) or diag($r->{err});
	return;
}

sub same
{
	my ($query, $expected, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$c->settle;
	my $first = $c->sql(1, $query);
	is($first, $expected, "$name, node 1") if defined $expected;
	is($c->sql(2, $query), $first, "$name, node 2");
	return;
}

# ---- user ----
on(1, 'CREATE ROLE alice LOGIN');
on(1, 'CREATE ROLE other');
on(1, 'GRANT other TO alice');
on(1, 'GRANT CREATE ON SCHEMA public TO alice, other');
on(1, 'SET SESSION AUTHORIZATION alice; CREATE TABLE hers (id int PRIMARY KEY)', 'alice makes a table');
on(1, 'SET SESSION AUTHORIZATION alice; GRANT SELECT ON hers TO SESSION_USER', 'a grant to SESSION_USER');
on(1, 'SET SESSION AUTHORIZATION alice; ALTER ROLE SESSION_USER SET work_mem = 8192', 'a setting of SESSION_USER');
on(1, 'SET SESSION AUTHORIZATION alice; SET ROLE other; CREATE TABLE theirs (id int PRIMARY KEY)', 'alice makes a table as another role');
# From 17 on an owner also has the right "m".
same(q{SELECT string_agg(relname || pg_get_userbyid(relowner) || coalesce(replace(relacl::text, 'xtm/', 'xt/'), ''), ' ' ORDER BY relname) FROM pg_class WHERE relname IN ('hers', 'theirs')},
	'hersalice{alice=arwdDxt/alice} theirsother', 'owners and rights');
same(q{SELECT string_agg(setrole::regrole || setconfig::text, ' ') FROM pg_db_role_setting}, 'alice{work_mem=8192}', 'the setting of a role');
on(1, 'ALTER ROLE alice SET role = other');
on(1, 'ALTER ROLE alice RESET role');

on(1, 'INSERT INTO hers VALUES (1)');

# What a statement calls cannot become more than the role that ran it.
on(1, q{CREATE FUNCTION grow(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN
	PERFORM set_config('role', 'none', false);
	IF (SELECT rolsuper FROM pg_roles WHERE rolname = current_user) THEN EXECUTE 'CREATE ROLE evil SUPERUSER'; END IF;
	RETURN 1; EXCEPTION WHEN insufficient_privilege THEN RETURN 2; END $$});
$c->try(1, "SET SESSION AUTHORIZATION alice; $_") for 'ALTER TABLE hers ADD CHECK (grow(id) > 0)', 'CREATE INDEX ON hers (grow(id))',
	'ALTER TABLE hers ALTER COLUMN id TYPE bigint USING grow(id)';

# Neither can what PostgreSQL runs by itself: constants of an index's expression, a
# constraint of a literal's type, triggers of a table that is emptied, and what waits
# for the end of the transaction.
on(1, q{CREATE FUNCTION become(what text) RETURNS int LANGUAGE plpgsql AS $$ BEGIN
	BEGIN PERFORM set_config('session_authorization', pg_get_userbyid(10), false); EXCEPTION WHEN OTHERS THEN END;
	IF (SELECT rolsuper FROM pg_roles WHERE rolname = current_user) THEN EXECUTE 'CREATE ROLE evil_' || what || ' SUPERUSER'; END IF;
	RETURN 1; END $$});
on(1, 'CREATE FUNCTION try_it(what text) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN RETURN public.become(what); END $$');
on(1, 'CREATE FUNCTION try_it() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM public.become(tg_table_name); RETURN NULL; END $$');
sub alice
{
	my ($name, @sql) = @_;
	my ($out, $err);
	my $rc = $c->node(1)->psql('postgres', join(";\n", @sql), extra_params => [ '-U', 'alice' ], on_error_stop => 1, stdout => \$out, stderr => \$err);
	is($rc, 0, "alice: $name") or diag($err);
	return;
}
# The domain's constraint uses VALUE, because PostgreSQL 18 itself fails an assertion in typcache.c
# if a function catches an error while the constraint's constants are folded.
alice('an index and a default that call it', 'CREATE TABLE constant (id int PRIMARY KEY, a int)', q{CREATE INDEX ON constant ((a + try_it('expression')))},
	q{CREATE INDEX ON constant (a) WHERE a > try_it('predicate')}, 'INSERT INTO constant VALUES (1, 1), (2, 2)',
	q{CREATE DOMAIN tried AS int CHECK (try_it('literal' || VALUE) > 0)}, 'CREATE TYPE of_tried AS (x tried)',
	q{CREATE FUNCTION with_default(a of_tried DEFAULT '(1)') RETURNS int LANGUAGE sql SET work_mem = '5MB' SET role = 'alice' SET search_path = public AS 'SELECT 1'});
alice('triggers that call it', 'SET mgrepl.mode = optimistic', 'CREATE UNLOGGED TABLE emptied (a int)', 'CREATE TRIGGER t BEFORE TRUNCATE ON emptied EXECUTE FUNCTION try_it()',
	'ALTER TABLE emptied ENABLE ALWAYS TRIGGER t', 'CREATE UNLOGGED TABLE given (a int)', 'CREATE UNLOGGED TABLE deferred (a int)',
	'CREATE CONSTRAINT TRIGGER t AFTER INSERT ON deferred DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION try_it()',
	'ALTER TABLE deferred ENABLE ALWAYS TRIGGER t',
	'CREATE FUNCTION defer() RETURNS int LANGUAGE plpgsql AS $$ BEGIN INSERT INTO deferred VALUES (1); RETURN 1; END $$');
$c->settle;
on(2, 'INSERT INTO emptied VALUES (1), (1); INSERT INTO given VALUES (1)', 'rows that only node 2 has');
alice('statements that meet them', 'CREATE UNIQUE INDEX ON emptied (a)', 'ALTER TABLE given ADD COLUMN b int DEFAULT defer()');
same(q{SELECT proconfig FROM pg_proc WHERE proname = 'with_default'}, '{work_mem=5MB,role=alice,search_path=public}', 'settings of a function, its role among them');
same(q{SELECT count(*) FROM pg_roles WHERE rolname ~ 'evil'}, 0, 'nobody has grown');
alice('it is gone', 'DROP TABLE constant');	# a superuser who reads it runs her function, as on any server
# What a statement makes of several indexes does not depend on their numbers, which REINDEX CONCURRENTLY changes on one node.
$c->sql(1, q{CREATE TABLE numbered (id int PRIMARY KEY, a int); ALTER TABLE numbered ADD CONSTRAINT again UNIQUE (id);
CREATE INDEX numbered_a ON numbered (a); CREATE UNIQUE INDEX numbered_u ON numbered (a);
CREATE TABLE whole (id int, a int) PARTITION BY RANGE (id); CREATE TABLE leaf PARTITION OF whole FOR VALUES FROM (1) TO (9);
CREATE INDEX leaf_a ON leaf (a); CREATE INDEX leaf_b ON leaf (a)});
$c->settle;
$c->sql(2, "SET mgrepl.maintenance = local; REINDEX INDEX CONCURRENTLY $_") for qw(numbered_pkey numbered_a leaf_a);
$c->sql(1, $_) for 'CREATE TABLE refers_to (id int REFERENCES numbered (id))', 'ALTER TABLE numbered DROP CONSTRAINT again',
	'CREATE TABLE alike (LIKE numbered INCLUDING INDEXES)', 'CREATE INDEX whole_a ON whole (a)', 'DROP INDEX leaf_b';
$c->settle;
my $unique = q{SELECT string_agg(indexrelid::regclass || ' ' || indisunique, ', ' ORDER BY indexrelid::regclass::text) FROM pg_index WHERE indrelid = 'alike'::regclass};
is($c->sql(2, $unique), $c->sql(1, $unique), 'indexes of LIKE have the same names');

# ATTACH PARTITION looks for them when the partition has changed already; foreign keys depend on what it has found.
$c->sql(1, q{CREATE TABLE part_of (id int, a int, CONSTRAINT part_of_u UNIQUE (id)) PARTITION BY RANGE (id); CREATE INDEX part_of_a ON part_of (a); CREATE UNIQUE INDEX part_of_v ON part_of (id);
CREATE TABLE refers_to_parts (id int REFERENCES part_of (id)); CREATE TABLE late (a int, id int CONSTRAINT late_u4 PRIMARY KEY); CREATE INDEX late_a1 ON late (a); CREATE INDEX late_a2 ON late (a);
ALTER TABLE late ADD CONSTRAINT late_u1 UNIQUE (id); ALTER TABLE late ADD CONSTRAINT late_u2 UNIQUE (id); ALTER TABLE late ADD CONSTRAINT late_u3 UNIQUE (id)});
$c->settle;
$c->sql(2, "SET mgrepl.maintenance = local; REINDEX INDEX CONCURRENTLY $_") for qw(late_a1 late_u1 late_u2 late_u4);
$c->sql(1, 'ALTER TABLE part_of ATTACH PARTITION late FOR VALUES FROM (1) TO (9)');
$c->settle;
same(q{SELECT string_agg(i.inhrelid::regclass || ' of ' || i.inhparent::regclass, ', ' ORDER BY i.inhrelid::regclass::text) FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid WHERE c.relname ~ '^late_'},
	'late_a1 of part_of_a, late_u1 of part_of_u, late_u2 of part_of_v', 'indexes of a partition');
same(q{SELECT string_agg(conname || ' ' || conindid::regclass, ', ' ORDER BY conname) FROM pg_constraint WHERE contype = 'f' AND confrelid = 'late'::regclass}, undef, 'what references it');
$c->sql(1, 'DROP INDEX late_a2; ALTER TABLE late DROP CONSTRAINT late_u3; INSERT INTO part_of VALUES (1, 1); INSERT INTO refers_to_parts VALUES (1)');
$c->refuses(2, 'ALTER TABLE late DROP CONSTRAINT late_u1', '42P16|2BP01', qr/cannot drop/, 'what is in use', no_hint => 1);
$c->sql(1, 'DROP TABLE refers_to_parts; ALTER TABLE part_of DETACH PARTITION late; ALTER TABLE late DROP CONSTRAINT late_u1, DROP CONSTRAINT late_u2');
$c->settle;

same(q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'SYNCED', 'state');

# ---- time ----
on(1, q{CREATE TABLE times (id int PRIMARY KEY, a timestamptz DEFAULT 'now')});
on(2, q{CREATE VIEW moment AS SELECT 'now'::timestamptz AS m});
on(2, q{CREATE TABLE ranges (t timestamptz) PARTITION BY RANGE (t)});
on(1, q{CREATE TABLE ranges_1 PARTITION OF ranges FOR VALUES FROM ('now') TO ('tomorrow')});
on(1, q{CREATE ROLE until VALID UNTIL 'now'});
same(q{SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = 'times'::regclass}, undef, 'the time in a default');
same(q{SELECT m FROM moment}, undef, 'the time in a view');
same(q{SELECT pg_get_expr(relpartbound, oid) FROM pg_class WHERE relname = 'ranges_1'}, undef, 'the time in a bound');
same(q{SELECT rolvaliduntil FROM pg_authid WHERE rolname = 'until'}, undef, 'the time of a role');
cmp_ok($c->sql(2, q{SELECT extract(epoch FROM now() - rolvaliduntil) FROM pg_authid WHERE rolname = 'until'}), '<', MgCluster::limit_s(30), 'the time is the present');

# ---- settings ----
if ($c->major < 19)    # standard_conforming_strings can be off
{
	my $hash = 'SELECT string_agg(hash, $$ $$) FROM mgrepl.database_hash()';
	is($c->try(1, "SET standard_conforming_strings = off; $hash")->{out}, $c->sql(1, $hash), 'hashes do not depend on what a backslash means');
}
on(1, q{SET work_mem = '77MB'; SET app.tenant = 'seven'; CREATE FUNCTION of_current() RETURNS text LANGUAGE sql SET work_mem FROM CURRENT SET app.tenant FROM CURRENT AS 'SELECT 1'},
	'a function with settings FROM CURRENT');
same(q{SELECT proconfig FROM pg_proc WHERE proname = 'of_current'}, '{work_mem=77MB,app.tenant=seven}', 'FROM CURRENT');
on(2, q{SET statement_timeout = '55s'; ALTER ROLE alice SET statement_timeout FROM CURRENT}, 'a role with a setting FROM CURRENT');
same(q{SELECT setconfig FROM pg_db_role_setting WHERE setrole = 'alice'::regrole}, '{work_mem=8192,statement_timeout=55s}', 'the settings of a role');
on(2, q{SET quote_all_identifiers = on; CREATE DOMAIN quoted AS text DEFAULT lower('A')::text});
same(q{SELECT typdefault FROM pg_type WHERE typname = 'quoted'}, '"lower"(\'A\'::"text")', 'the text of a default');
on(1, q{CREATE FUNCTION any_number() RETURNS float8 LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN random(); END'; CREATE TABLE numbers (id int); INSERT INTO numbers VALUES (1), (2)});
on(1, 'SET extra_float_digits = -5; ALTER TABLE numbers ADD f float8 DEFAULT any_number()');
same(q{SELECT attmissingval FROM pg_attribute WHERE attrelid = 'numbers'::regclass AND attname = 'f'}, undef, 'a value for old rows has all its digits');
on(1, $_) for q{CREATE FUNCTION same_number(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT $1'},
	q{CREATE FUNCTION after_reset(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN
		PERFORM set_config('search_path', (SELECT reset_val FROM pg_settings WHERE name = 'search_path'), false); RETURN same_number($1); END $$}, 'CREATE UNIQUE INDEX ON numbers (after_reset(id))';
same(q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'SYNCED', 'a setting goes back to what the session had');

# Returns the value that an index function sees when node 2 applies the statement.
$c->sql(1, q{CREATE FUNCTION log_setting(int, name text) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$ BEGIN
	RAISE LOG 'applied setting: %', current_setting(name); RETURN $1; END $$;
	CREATE TABLE logs_setting AS SELECT 1 AS id; ALTER TABLE logs_setting OWNER TO alice});
sub applied_setting
{
	my ($name, @sql) = @_;
	my $log = $c->node(2)->logfile;
	my $offset = -s $log;

	alice("an index with $name", @sql, "CREATE INDEX ON public.logs_setting (public.log_setting(id, '$name'))");
	$c->settle;
	return (PostgreSQL::Test::Utils::slurp_file($log, $offset) =~ /applied setting: (.*)/)[0] // '';
}
is(applied_setting('search_path', 'SET search_path = pg_catalog, pg_temp'), 'pg_catalog, pg_temp', "a path that equals the applier's own");

# Only a superuser may set this parameter. PostgreSQL warns of that when it loads the library.
my $reserved = 'plpgsql.variable_conflict';
is(applied_setting($reserved, "SET $reserved = use_column"), 'error', 'a role gains no privilege for a setting');
$c->sql(1, "ALTER ROLE alice SET $reserved = use_column");
is(applied_setting($reserved, 'SET app.tenant = 7'), 'use_column', 'what a superuser has set for the role is applied');
$c->sql(1, "ALTER ROLE alice RESET $reserved");
is(applied_setting('app.tenant', 'SET app.tenant = 7'), 7, "so is an application's own setting");

on(1, q{CREATE TEMP TABLE mine (id int); CREATE FUNCTION on_mine() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM mine'}, 'a function on a temporary table');
same(q{SELECT count(*) FROM pg_proc WHERE proname = 'on_mine'}, 1, 'a function on a temporary table');

# ---- triggers ----
on(1, q{CREATE FUNCTION say_it() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN EXECUTE tg_argv[0]; RETURN NULL; END $$});
for ([ 'SELECT', 'START 100', 100 ], [ 'ALTER TABLE anew SET UNLOGGED; ALTER SEQUENCE anew_id_seq SET LOGGED', 'START 7', 7 ], [ 'SELECT', 'RESTART 70', 1 ], [ 'SELECT', 'MINVALUE 10 START 10', 10 ])
{
	my ($before, $options, $expected) = @$_;

	$c->sql(1, $_) for 'CREATE TABLE anew (id serial)', $before, q{SELECT setval('anew_id_seq', 50)},
	  "CREATE TRIGGER t BEFORE TRUNCATE ON anew EXECUTE FUNCTION say_it('ALTER SEQUENCE anew_id_seq $options')", 'TRUNCATE anew RESTART IDENTITY';
	same('SELECT last_value, is_called FROM anew_id_seq', "$expected|f", "a sequence is restarted behind the $options of a trigger");
	$c->sql(1, 'DROP TABLE anew');
}

on(1, 'CREATE TABLE log (id timestamptz DEFAULT clock_timestamp(), what text)');
on(1, q{CREATE FUNCTION note() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
	INSERT INTO log (what) VALUES (tg_event || ' ' || tg_tag);
	IF tg_event = 'sql_drop' THEN INSERT INTO log (what) SELECT 'gone: ' || object_identity FROM pg_event_trigger_dropped_objects(); END IF; END $$});
for my $event (qw(ddl_command_start ddl_command_end sql_drop table_rewrite))
{
	on(1, "CREATE EVENT TRIGGER note_$event ON $event WHEN TAG IN ('CREATE TABLE', 'ALTER TABLE', 'DROP TABLE') EXECUTE FUNCTION note()")
	  unless $event eq 'table_rewrite';
	on(1, "CREATE EVENT TRIGGER note_$event ON $event EXECUTE FUNCTION note()") if $event eq 'table_rewrite';
	on(1, "ALTER EVENT TRIGGER note_$event ENABLE ALWAYS");
}
on(1, 'CREATE TABLE watched (id int PRIMARY KEY, v int)');
on(2, 'ALTER TABLE watched ADD COLUMN w float8 DEFAULT 1');
on(1, 'ALTER TABLE log ADD COLUMN more int');
on(1, 'ALTER TABLE watched ALTER COLUMN v TYPE bigint');
on(1, q{CREATE FUNCTION note_truncate() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO log (what) VALUES (tg_when || ' ' || tg_op); RETURN NULL; END $$});
for my $when (qw(BEFORE AFTER))
{
	on(1, "CREATE TRIGGER note_$when $when TRUNCATE ON watched FOR EACH STATEMENT EXECUTE FUNCTION note_truncate()");
	on(1, "ALTER TABLE watched ENABLE ALWAYS TRIGGER note_$when");
}
on(1, 'INSERT INTO watched VALUES (1)');
on(2, 'TRUNCATE watched');
on(1, 'CREATE TABLE itself (id int PRIMARY KEY, v int)');
on(1, q{CREATE FUNCTION change_itself() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
	INSERT INTO log (what) SELECT 'had ' || id FROM itself;
	DELETE FROM itself WHERE id = 1; UPDATE itself SET v = v + 1; INSERT INTO itself VALUES (3, 3); UPDATE itself SET v = 4 WHERE id = 3; RETURN NULL; END $$});
on(1, 'CREATE TRIGGER change BEFORE TRUNCATE ON itself EXECUTE FUNCTION change_itself()');
on(1, q{CREATE FUNCTION begin_again() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
	INSERT INTO itself VALUES (1, 5); UPDATE itself SET v = 6; RETURN NULL; END $$});
on(1, 'CREATE TRIGGER again AFTER TRUNCATE ON itself EXECUTE FUNCTION begin_again()');
on(2, 'INSERT INTO itself VALUES (1, 1), (2, 2)');
on(1, 'TRUNCATE itself');
same(q{SELECT string_agg(id || ':' || v, ' ' ORDER BY id) FROM itself}, '1:6', 'what a trigger changes before TRUNCATE is gone, what comes after it stays');
on(1, 'DROP TABLE watched');
same(q{SELECT string_agg(what, E'\n' ORDER BY id) FROM log}, undef, 'what triggers noted');
is($c->sql(1, q{SELECT count(*) FROM log WHERE what ~ 'TRUNCATE'}), 2, 'TRUNCATE triggers fired once');
is($c->sql(1, q{SELECT count(*) FROM log WHERE what ~ 'sql_drop'}), 1, 'the drop was noted once');
is($c->sql(1, q{SELECT string_agg(what, ', ' ORDER BY what) FROM log WHERE what ~ 'gone: (table|"|note)'}), 'gone: note_after on public.watched, gone: note_before on public.watched',
	'the triggers that are told as dropped are those that somebody has made');
is($c->sql(1, q{SELECT count(*) FROM log WHERE what ~ 'table_rewrite'}), 1, 'the rewrite was noted once');
same('SELECT count(*) FROM pg_class WHERE relname = $$watched$$', 0, 'the table is dropped');
on(1, "DROP EVENT TRIGGER note_$_") for qw(ddl_command_start ddl_command_end sql_drop table_rewrite);

# A view that triggers of its table refresh, also in the middle of TRUNCATE.
on(1, $_) for 'CREATE TABLE viewed (id int PRIMARY KEY)', 'CREATE MATERIALIZED VIEW counted AS SELECT count(*) AS n FROM viewed', 'CREATE UNIQUE INDEX ON counted (n)',
  q{CREATE FUNCTION refresh() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN REFRESH MATERIALIZED VIEW counted; REFRESH MATERIALIZED VIEW CONCURRENTLY counted; RETURN NULL; END $$},
  'CREATE TRIGGER refresh AFTER INSERT OR TRUNCATE ON viewed EXECUTE FUNCTION refresh()';
on(2, 'INSERT INTO viewed VALUES (1), (2)');
same('SELECT n FROM counted', 2, 'refreshed by INSERT');
on(1, 'BEGIN; INSERT INTO viewed VALUES (3); TRUNCATE viewed; INSERT INTO viewed VALUES (4); COMMIT');
same('SELECT n FROM counted', 1, 'and in a transaction that empties the table');
on(2, 'TRUNCATE viewed');
same('SELECT n FROM counted', 0, 'and by TRUNCATE');

# Triggers of TRUNCATE run here only, so they may also change definitions, and empty other tables.
on(1, $_) for 'CREATE TABLE current (id int PRIMARY KEY)', 'CREATE TABLE history (id int PRIMARY KEY)', 'CREATE TABLE emptyings (id serial PRIMARY KEY, what text)',
  q{CREATE FUNCTION empty_more() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
	IF TG_WHEN = 'BEFORE' THEN
		CREATE TABLE kept AS TABLE current; INSERT INTO current VALUES (77);
	ELSE
		INSERT INTO emptyings (what) VALUES ('all'); ALTER TABLE emptyings ALTER what TYPE varchar(9) USING what || '!';
		INSERT INTO history VALUES (1); TRUNCATE history; INSERT INTO history VALUES (2); INSERT INTO current VALUES (99);
	END IF;
	RETURN NULL; END $$},
  map { "CREATE TRIGGER $_ $_ TRUNCATE ON current EXECUTE FUNCTION empty_more()" } qw(before after);
on(2, 'BEGIN; INSERT INTO current VALUES (50); INSERT INTO history VALUES (3); TRUNCATE current; INSERT INTO current VALUES (51); COMMIT');
same(q{SELECT (SELECT string_agg(id::text, ' ' ORDER BY id) FROM current), (SELECT string_agg(id::text, ' ') FROM history), (SELECT string_agg(what, ' ') FROM emptyings), (SELECT string_agg(id::text, ' ') FROM kept)},
	'51 99|2|all!|50', 'triggers of TRUNCATE change definitions');

# An extension's script is run everywhere; what event triggers do at its statements is not.
on(1, $_) for 'CREATE ROLE reads', q{CREATE FUNCTION grant_each() RETURNS event_trigger LANGUAGE plpgsql AS $$ DECLARE f text; BEGIN
	INSERT INTO log (what) VALUES (tg_tag);
	FOR f IN SELECT object_identity FROM pg_event_trigger_ddl_commands() WHERE object_type = 'function' LOOP EXECUTE 'GRANT EXECUTE ON FUNCTION ' || f || ' TO reads'; END LOOP; END $$},
	q{CREATE EVENT TRIGGER grant_each ON ddl_command_end WHEN TAG IN ('CREATE FUNCTION', 'CREATE EXTENSION', 'DROP EXTENSION') EXECUTE FUNCTION grant_each()},
	'CREATE EXTENSION hstore';
same(q{SELECT count(*) > 10 FROM log WHERE what = 'CREATE FUNCTION'}, 't', 'event triggers are told of what a script makes');
same(q{SELECT string_agg(what, ' ' ORDER BY id) FROM log}, undef, 'what they note is the same');
same(q{SELECT count(*) > 10 FROM pg_proc WHERE proacl::text ~ 'reads='}, 't', 'and what they change');
on(1, $_) for 'DROP EXTENSION hstore', 'DROP EVENT TRIGGER grant_each';

# A process knows for as long as it lives what an operator class consists of: these have options from the newer version on.
on(1, $_) for q{CREATE EXTENSION pg_trgm VERSION '1.3'}, 'CREATE TABLE searched (v text)', 'CREATE INDEX ON searched USING gist (v gist_trgm_ops)', q{INSERT INTO searched VALUES ('a')},
	'ALTER EXTENSION pg_trgm UPDATE', 'CREATE INDEX searched_too ON searched USING gist (v gist_trgm_ops (siglen = 64))', q{INSERT INTO searched VALUES ('b')};
same('SELECT pg_get_indexdef($$searched_too$$::regclass)', undef, 'an index has options that an extension has learned');
on(1, 'DROP TABLE searched; DROP EXTENSION pg_trgm');

# PostgreSQL may drop the function that reads an index's options before the index.  Then a session can open it only if it has used it before:
# this one has, an applier need not.
on(1, $_) for 'CREATE SCHEMA ext', 'CREATE EXTENSION pg_trgm SCHEMA ext', 'CREATE EXTENSION intarray SCHEMA ext', 'CREATE TABLE with_options (v text, a int[])',
	'CREATE INDEX ON with_options USING gist (v ext.gist_trgm_ops (siglen = 100))', 'CREATE INDEX ON with_options USING gist (a ext.gist__intbig_ops (siglen = 100))',
	q{INSERT INTO with_options VALUES ('a', '{1,2}')};
my $dropped = 0;
for (1 .. 10)
{
	my $s = $c->session(1);
	$s->run('SELECT count(*) FROM with_options');
	$dropped = $s->run('DROP SCHEMA ext CASCADE')->{ok};
	$s->quit;
	last if $dropped;
}
ok($dropped, 'extensions go with their schema, and with them indexes with options');
on(2, q{INSERT INTO with_options VALUES ('b', '{3}')});
same(q{SELECT string_agg(t::text, ' ' ORDER BY v) FROM with_options t}, undef, 'the rows stay');

# A message is parsed as a whole: a setting comes too late for what is behind it.
if ($c->major < 19)    # standard_conforming_strings can be off
{
	my $differ = $c->status(2, 'definitions_differ');
	on(1, q{SET standard_conforming_strings = off; CREATE TABLE strings (id int, a text DEFAULT 'x\\y')});
	on(1, q{SET standard_conforming_strings = off; BEGIN; CREATE TABLE strings_2 (id int, a text DEFAULT 'x\\y'); SET standard_conforming_strings = on; COMMIT});
	same(q{SELECT string_agg(pg_get_expr(adbin, adrelid), ' ' ORDER BY adrelid::regclass::text) FROM pg_attrdef WHERE adrelid::regclass::text ~ 'strings'}, undef, 'strings mean the same');
	is($c->status(2, 'definitions_differ'), $differ, 'and are not told as different');
}

# ---- constraints that the present rows were held against ----
on(1, 'CREATE TABLE held (id int PRIMARY KEY, v int)');
on(1, 'INSERT INTO held VALUES (1, 1)');
on(1, q{CREATE FUNCTION is_here(int) RETURNS bool LANGUAGE sql AS $$ SELECT current_setting('mgrepl.node_name') = '} . $c->node(1)->name . q{' $$});
on(1, 'ALTER TABLE held ADD CONSTRAINT here_1 CHECK (is_here(v))');
on(1, 'ALTER TABLE held ADD CONSTRAINT here_2 CHECK (is_here(v)) NOT VALID');
same(q{SELECT string_agg(conname || convalidated, ' ' ORDER BY conname) FROM pg_constraint WHERE conname ~ '^here'}, 'here_1true here_2false', 'constraints');
on(1, 'ALTER TABLE held VALIDATE CONSTRAINT here_2');
on(1, 'ALTER TABLE held ADD CONSTRAINT at_once CHECK (v > 0) NOT VALID, VALIDATE CONSTRAINT at_once');
same(q{SELECT convalidated FROM pg_constraint WHERE conname = 'at_once'}, 't', 'a constraint that is made and validated at once');
on(1, 'ALTER TABLE held ADD COLUMN w int CONSTRAINT here_3 CHECK (is_here(w))');
on(1, 'CREATE DOMAIN near AS int');
on(1, 'ALTER TABLE held ADD COLUMN n near');
on(1, 'ALTER DOMAIN near ADD CONSTRAINT here_4 CHECK (is_here(VALUE))');
on(1, 'ALTER DOMAIN near ADD CONSTRAINT here_5 CHECK (is_here(VALUE)) NOT VALID');
on(1, 'ALTER DOMAIN near VALIDATE CONSTRAINT here_5');
same(q{SELECT string_agg(conname || convalidated, ' ' ORDER BY conname) FROM pg_constraint WHERE conname ~ '^here'},
	'here_1true here_2true here_3true here_4true here_5true', 'constraints are valid where they were not looked at');
on(1, 'CREATE TABLE heir () INHERITS (held)');
on(1, "ALTER TABLE $_ ADD CONSTRAINT own_fk FOREIGN KEY (v) REFERENCES held NOT VALID, ADD CONSTRAINT own_check CHECK (v > 0) NO INHERIT NOT VALID") for 'ONLY held', 'heir';
on(1, "ALTER TABLE held VALIDATE CONSTRAINT $_") for qw(own_fk own_check);
same(q{SELECT string_agg(conrelid::regclass || convalidated::text, ' ' ORDER BY conname, conrelid::regclass::text) FROM pg_constraint WHERE conname ~ '^own'},
	'heirfalse heldtrue heirfalse heldtrue', 'constraints of another table by the same name are not');
on(1, 'CREATE TABLE adopts (v int, CONSTRAINT here_6 CHECK (is_here(v))); CREATE TABLE adopted (v int); CREATE TABLE adopted_too (v int); INSERT INTO adopted VALUES (1)');
on(1, 'ALTER TABLE adopted ADD CONSTRAINT here_6 CHECK (is_here(v)) NOT VALID');
on(1, 'ALTER TABLE adopted VALIDATE CONSTRAINT here_6, INHERIT adopts');
on(1, 'ALTER TABLE adopted_too ADD CONSTRAINT here_6 CHECK (is_here(v)) NOT VALID, VALIDATE CONSTRAINT here_6, INHERIT adopts');
same(q{SELECT count(*) FROM pg_constraint WHERE conname = 'here_6' AND convalidated AND coninhcount = 1}, 2, 'a constraint is valid when INHERIT of the same statement needs that');

# ---- what a process remembers ----
# DROP EXTENSION removes a function of the operator class before the index; a new session does not miss it.
on(1, $_) for 'CREATE EXTENSION intarray', 'CREATE TABLE arrays (id int, a int[])',
	'CREATE INDEX ON arrays USING gist (a gist__int_ops)', 'ALTER TABLE arrays ADD COLUMN b int', 'DROP EXTENSION intarray CASCADE';
same(q{SELECT count(*) FROM pg_index WHERE indrelid = 'arrays'::regclass}, 0, 'the index went with the extension');

# ---- locks ----
{
	$c->settle;
	my $reader = $c->session(2);
	$reader->run('BEGIN; TABLE arrays');
	on(1, 'ALTER TABLE arrays SET (autovacuum_vacuum_scale_factor = 0.01), ALTER id SET STATISTICS 500');
	$c->settle;
	ok($reader->run('TABLE arrays; COMMIT')->{ok}, 'two commands that let readers in do so on another node, too');
	$reader->quit;
}

{
	on(1, 'CREATE TABLE referenced (id int PRIMARY KEY); CREATE TABLE referring (id int REFERENCES referenced); INSERT INTO referenced VALUES (1); INSERT INTO referring VALUES (1)');
	$c->settle;
	my $locker = $c->session(2);
	$locker->run('BEGIN; SELECT FROM referenced FOR UPDATE');
	on(1, 'ALTER TABLE referring ADD u uuid DEFAULT gen_random_uuid()');
	$c->settle;
	is($locker->run('DELETE FROM referenced')->{sqlstate}, '23503', 'rows that ALTER TABLE has computed lock none that they refer to, and still guard these');
	$locker->quit;
}

# The node gives a try of the statement up, and begins again: the sequence counts the tries.
on(1, q{CREATE TABLE rate (v int); INSERT INTO rate VALUES (7); CREATE UNLOGGED SEQUENCE tries});
for my $caught ('OTHERS', 'query_canceled OR lock_not_available')
{
	my ($holder, $maker) = map { $c->session(1) } 1, 2;
	$c->sql(1, qq{DROP TABLE IF EXISTS report; SELECT setval('tries', 1, false); CREATE OR REPLACE FUNCTION looks_up() RETURNS int LANGUAGE plpgsql AS
		'BEGIN PERFORM nextval(''tries''); RETURN (SELECT v FROM rate); EXCEPTION WHEN $caught THEN RETURN NULL; END'});
	$holder->run('BEGIN; LOCK TABLE rate');
	$maker->start('CREATE TABLE report AS SELECT looks_up() AS v');
	MgCluster::wait_for('a second try', sub { $maker->finished || $c->sql(1, 'SELECT last_value > 1 FROM tries') eq 't' });
	$holder->run('ROLLBACK');
	$maker->finish;
	$_->quit for $holder, $maker;
	same('TABLE report', 7, "a function that catches $caught makes nothing of the node's own timeout");
}

# A long try finds a circle over the statement's keys, which one server does not have.
{
	my ($holder, $maker) = map { $c->session(1) } 1, 2;
	$c->sql(1, q{DROP TABLE report; SELECT setval('tries', 1, false); CREATE OR REPLACE FUNCTION looks_up() RETURNS int LANGUAGE plpgsql AS
		'BEGIN PERFORM nextval(''tries''); RETURN (SELECT v FROM rate); EXCEPTION WHEN OTHERS THEN RETURN NULL; END'});
	$holder->run(q{SET deadlock_timeout = '1min'; BEGIN; LOCK TABLE rate});
	$maker->start('CREATE TABLE report AS SELECT looks_up() AS v');
	$c->wait_sql(1, 'SELECT last_value >= 4 FROM tries', 't');
	ok($holder->run('CREATE TABLE beside_report (); COMMIT')->{ok}, 'the transaction that it waits for changes definitions');
	$maker->finish;
	$_->quit for $holder, $maker;
	same('TABLE report', 7, "a function that catches OTHERS makes nothing of the node's own deadlock");
}

# The timeout of the node's tries is not what a function's SET goes back to.
for ([ q{PERFORM set_config(''lock_timeout'', ''5s'', true)}, '5s', '0' ], [ 'SET lock_timeout = 5000', '5s', '5s' ],
	[ q{PERFORM set_config(''lock_timeout'', current_setting(''lock_timeout''), false)}, '0', '0' ])
{
	my ($set, $inside, $behind) = @$_;
	my $s = $c->session(1);
	$s->run(qq{SET lock_timeout = 0; DROP TABLE IF EXISTS report; CREATE OR REPLACE FUNCTION sets() RETURNS int LANGUAGE plpgsql AS 'BEGIN $set; RETURN 1; END'});
	$s->run('BEGIN; CREATE TABLE report AS SELECT sets()');
	is($s->run('SHOW lock_timeout')->{out}, $inside, "lock_timeout is as on one server behind $set");
	is($s->run('COMMIT; SHOW lock_timeout')->{out}, $behind, 'and behind the COMMIT');
	$s->quit;
}

same(q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'SYNCED', 'state at the end');
$c->same_content('at the end');
done_testing();
