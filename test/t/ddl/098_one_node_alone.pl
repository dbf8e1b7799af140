# What one node has alone neither reaches the others by a statement, nor is
# lost or in the way without a cause: temporary objects that act outside of
# their schema, TOAST tables, rows and positions of unlogged relations, and
# what a role may do in another database.

use strict;
use warnings;

use MgCluster;
use MgUnlogged;
use Test::More;

MgLogs::expect(qr/changes to unlogged table/, qr/uses unlogged sequence/);

# Databases that the test creates are not replicated.
my $c = MgUnlogged->new(nodes => 2, databases => 'postgres', conf => "autovacuum = off\n", setup => q{
CREATE TABLE brought (id int PRIMARY KEY) PARTITION BY LIST (id);
CREATE UNLOGGED TABLE brought_1 PARTITION OF brought FOR VALUES IN (1);
CREATE TABLE to_brought (id int REFERENCES brought) PARTITION BY LIST (id);
});

# In a session, which keeps its temporary objects.
sub works
{
	my ($s, @statements) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	for my $sql (@statements)
	{
		my $r = $s->run($sql);
		ok($r->{ok}, $sql) or diag($r->{err});
	}
	return;
}

sub applied
{
	my ($sql) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$c->sql(1, $sql);
	$c->settle;
	is($c->status($_, 'node_state'), 'SYNCED', "node $_ has done: $sql") for $c->all;
	return;
}

# ---- temporary operator classes that all sessions would use ----
{
	$c->sql(1, 'CREATE OPERATOR FAMILY for_all USING btree');
	$c->refuses(1, "CREATE OPERATOR CLASS pg_temp.o $_", '0A000', qr/cannot be replicated/, "a temporary class $_")
	  for 'DEFAULT FOR TYPE varchar USING hash AS OPERATOR 1 =(text, text), FUNCTION 1 hashtext(text)',
	  'FOR TYPE int USING btree FAMILY for_all AS OPERATOR 1 <(int, int), OPERATOR 1 <(int, bigint), FUNCTION 1 btint4cmp(int, int)';
	my $s = $c->session(1);
	works($s, 'CREATE OPERATOR FAMILY pg_temp.own USING btree', 'CREATE OPERATOR CLASS pg_temp.o FOR TYPE int USING btree FAMILY pg_temp.own AS OPERATOR 1 <');
	$s->quit;
}

# ---- temporary operators that a permanent one would point to ----
{
	my $equals = 'FUNCTION = int4eq, LEFTARG = int, RIGHTARG = int';
	$c->sql(1, "CREATE OPERATOR === ($equals)");
	$c->refuses(1, "CREATE OPERATOR pg_temp.=-= ($equals, $_ = ===)", '0A000', qr/cannot be replicated/, "a temporary $_") for qw(COMMUTATOR NEGATOR);
	my $s = $c->session(1);
	works($s, "CREATE OPERATOR pg_temp.=-= ($equals, COMMUTATOR = OPERATOR(pg_temp.=-=), NEGATOR = OPERATOR(pg_temp.=/=))");
	$s->quit;
}

# ---- the cast that comes with a temporary range ----
{
	my $s = $c->session(1);
	works($s, 'CREATE TYPE pg_temp.span AS RANGE (SUBTYPE = int)', 'CREATE TABLE beside_span ()');
	is($s->run('CREATE CAST (pg_temp.span AS int) WITH INOUT')->{sqlstate}, '0A000', 'a cast that is said is no part of the type');
	$s->quit;
}

# ---- parts of temporary objects in the way ----
{
	$c->sql(1, 'CREATE OPERATOR <<< (FUNCTION = int4lt, LEFTARG = int, RIGHTARG = int); CREATE ROLE in_policy; CREATE ROLE in_default');
	$c->settle;
	for (
		[ 'CREATE OPERATOR CLASS pg_temp.o FOR TYPE int USING btree AS OPERATOR 1 <<<', 'DROP OPERATOR <<< (int, int)' ],
		[ 'CREATE TEMP TABLE t (a int); CREATE POLICY p ON t TO in_policy USING (true)', 'DROP ROLE in_policy' ],
		[ 'CREATE TEMP TABLE t (); DO $$ BEGIN EXECUTE format($f$ALTER DEFAULT PRIVILEGES IN SCHEMA %s GRANT SELECT ON TABLES TO in_default$f$, pg_my_temp_schema()::regnamespace); END $$', 'DROP ROLE in_default' ])
	{
		my $s = $c->session(2);
		works($s, $_->[0]);
		applied($_->[1]);
		eval { $s->quit };
	}
	is($c->sql(2, q{SELECT count(*) FROM pg_roles WHERE rolname ~ 'in_(policy|default)'}), 0, 'no role is kept for what ends with a session');
}

# ---- temporary statistics about a table for all ----
{
	$c->sql(1, 'CREATE TABLE studied (a int, b int, c text)');
	$c->settle;
	my $s = $c->session(2);
	works($s, 'CREATE STATISTICS pg_temp.s ON a, b FROM studied');
	$c->refuses(2, 'CREATE TABLE copied (LIKE studied INCLUDING ALL)', '0A000', qr/cannot be replicated/, 'their own node does not copy them');
	applied('CREATE TABLE copied (LIKE studied INCLUDING ALL)');
	is($c->sql(2, q{SELECT count(*) FROM pg_statistic_ext WHERE stxrelid = 'copied'::regclass}), 0, 'a statement of another node does not copy them');
	works($s, 'CREATE STATISTICS pg_temp.s2 ON a, b FROM studied');
	applied('ALTER TABLE studied ALTER a TYPE json USING to_json(a)');
	works($s, 'CREATE STATISTICS pg_temp.s3 ON b, c FROM studied');
	applied('ALTER TABLE studied ALTER b TYPE bigint');
	works($s, 'CREATE STATISTICS pg_temp.s4 ON b, c FROM studied', 'ALTER TABLE studied ALTER b TYPE int');
	$s->quit;
}

# ---- what is temporary does not become permanent on one node ----
$c->refuses(1, q{SET search_path = pg_temp, public; PREPARE p(text) AS SELECT $1 AS a; CREATE TABLE turned AS EXECUTE p(set_config('search_path', 'public', true))},
	'0A000', qr/cannot be replicated/, 'a table by a change of search_path in its statement');
is($c->sql(1, q{SET search_path = pg_temp, public; CREATE TABLE stays AS SELECT 'a'::text AS a; CREATE VIEW over AS TABLE stays; RESET search_path; CREATE VIEW over_too AS TABLE over; TABLE over_too}),
	'a', 'without that it is made');
$c->refuses(1, q{CREATE TEMP TABLE x (); DROP TABLE x; DO $$ BEGIN EXECUTE format('ALTER SCHEMA %s RENAME TO turned', pg_my_temp_schema()::regnamespace); END $$},
	'0A000', qr/cannot be replicated/, 'a schema by another name');

# ---- statistics about a temporary table have a name in a schema of all ----
{
	my $s = $c->session(2);
	my $of_all = q{SELECT string_agg(stxname, ' ' ORDER BY stxname) FROM pg_statistic_ext JOIN pg_class c ON c.oid = stxrelid WHERE relname ~ '^counted'};
	applied('CREATE TABLE counted (a int, b int); CREATE SCHEMA early');
	works($s, 'CREATE TEMP TABLE x (a int, b int)', 'CREATE STATISTICS st ON a, b FROM x', 'CREATE STATISTICS IF NOT EXISTS st ON a, b FROM counted');
	$c->settle;
	is($c->sql(1, $of_all), '', 'what their node skips for them, no other one makes');
	applied('CREATE STATISTICS IF NOT EXISTS st ON a, b FROM counted');
	is($c->sql(2, $of_all), 'st', 'a statement of another node is not skipped for them');
	works($s, 'CREATE STATISTICS counted_too_a_b_stat ON a, b FROM x');
	applied('CREATE TABLE counted_too (LIKE counted INCLUDING ALL)');
	works($s, 'CREATE STATISTICS early.st ON a, b FROM x');
	applied('SET search_path = early, public; DROP STATISTICS st');
	is($c->sql(2, $of_all), 'counted_too_a_b_stat', 'nor does it mean them, or choose another name');
	$s->quit;
}

# ---- temporary statistics about a temporary table ----
{
	$c->sql(1, q{CREATE FUNCTION studies(int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT $1'; SET mgrepl.replicate = off; CREATE INDEX of_one ON studied (b)});
	$c->settle;
	my $s = $c->session(2);
	works($s, 'CREATE TEMP TABLE x (a int, b int)', 'CREATE STATISTICS pg_temp.of_x ON a, (studies(b)) FROM x');
	applied($_) for q{COMMENT ON INDEX of_one IS 'needs a repair'}, 'DROP INDEX of_one';
	is($c->sql(2, q{SELECT count(*) FROM pg_statistic_ext WHERE stxname = 'of_x'}), 1, 'they stay through the repair of something else');
	applied('DROP FUNCTION studies');
	is($c->sql(2, q{SELECT count(*) FROM pg_statistic_ext WHERE stxname = 'of_x'}), 0, 'they make way for what they depend on');
	eval { $s->quit };
}

# ---- what depends on a TOAST table, or on another session's objects ----
{
	my $toast = $c->sql(1, q{CREATE TABLE stores (t text); SELECT reltoastrelid::regclass FROM pg_class WHERE relname = 'stores'});
	$c->refuses(1, $_, '0A000', qr/cannot be replicated/, $_) for "CREATE VIEW v AS SELECT count(*) FROM $toast",
	  "CREATE FUNCTION f() RETURNS bigint BEGIN ATOMIC SELECT count(*) FROM $toast; END", "CREATE POLICY p ON stores USING (EXISTS (SELECT FROM $toast))",
	  "CREATE TABLE s (a regclass[] DEFAULT '{$toast}')", "CREATE FUNCTION f($toast.chunk_seq%TYPE) RETURNS int RETURN 1";
	my $before = $c->settle;
	$c->sql(1, "COMMENT ON INDEX ${toast}_index IS 'here'; COMMENT ON INDEX ${toast}_index IS NULL; CREATE TEMP VIEW v AS SELECT count(*) FROM $toast");
	is($c->settle, $before, 'a comment on its index, and a temporary view over it, stay on their node');
	applied("CREATE TABLE chunks AS SELECT count(*) FROM $toast; CREATE VIEW of_catalog AS SELECT count(*) FROM pg_toast.pg_toast_2619");

	my $s = $c->session(1);
	works($s, 'CREATE DOMAIN pg_temp.d AS int', 'CREATE FUNCTION pg_temp.f() RETURNS int RETURN 1');
	my $schema = $c->sql(1, q{SELECT typnamespace::regnamespace FROM pg_type WHERE typname = 'd'});
	$c->refuses(1, $_, '0A000', qr/cannot be replicated/, $_) for "CREATE TABLE s (a $schema.d)", "ALTER TABLE stores ALTER t SET DEFAULT $schema.f()",
	  "CREATE DOMAIN s AS int DEFAULT $schema.f()";

	# From PostgreSQL 19 on, a view that uses any temporary object is temporary itself.
	my $view = "CREATE VIEW v AS SELECT $schema.f()";
	if ($c->major >= 19)
	{
		$before = $c->settle;
		$c->sql(1, $view);
		is($c->settle, $before, "$view stays on its node");
	}
	else
	{
		$c->refuses(1, $view, '0A000', qr/cannot be replicated/, $view);
	}
	$s->quit;

	# A comparison of rows takes the oldest family that has its operator.
	$c->sql(1, 'CREATE OPERATOR <<<< (FUNCTION = int4lt, LEFTARG = int, RIGHTARG = int)');
	$c->settle;
	$s = $c->session(2);
	works($s, 'CREATE OPERATOR CLASS pg_temp.o FOR TYPE int USING btree AS OPERATOR 1 <<<<, FUNCTION 1 btint4cmp(int, int)');
	applied('CREATE OPERATOR CLASS o FOR TYPE int USING btree AS OPERATOR 1 <<<<, FUNCTION 1 btint4cmp(int, int)');
	my $compares = 'CREATE VIEW compares AS SELECT (1, 2) <<<< (3, 4)';
	if ($c->major >= 19)
	{
		is($c->try(1, $compares)->{sqlstate}, '42501', 'a view that would be temporary on another node is refused');
		$s->quit;
		$c->wait_sql(2, q{SELECT count(*) FROM pg_opclass WHERE opcname = 'o'}, 1);
	}
	applied($compares);
	eval { $s->quit };
	$c->wait_sql(2, q{SELECT count(*) FROM pg_opclass WHERE opcname = 'o'}, 1);
	is($c->sql(2, q{SELECT count(*) FROM pg_views WHERE viewname = 'compares'}), 1, 'a view of another node does not end with a session of this one');
}

# ---- pg_database_owner is another role in each database ----
{
	$c->sql(1, $_) for 'CREATE ROLE owns_other; CREATE ROLE given', 'CREATE DATABASE other OWNER owns_other', 'CREATE DATABASE third OWNER pg_database_owner',
	  'GRANT SET ON PARAMETER log_statement TO pg_database_owner WITH GRANT OPTION; GRANT CREATE ON DATABASE postgres TO pg_database_owner WITH GRANT OPTION';
	for my $sql ('GRANT SET ON PARAMETER log_statement TO given', 'GRANT CREATE ON DATABASE postgres TO given', 'ALTER DATABASE third CONNECTION LIMIT 5')
	{
		my (undef, undef, $err) = $c->node(1)->psql('other', "SET ROLE owns_other; $sql");
		like($err, qr/cannot be replicated.*HINT:/s, "by the rights of pg_database_owner in another database: $sql");
	}
	$c->node(1)->safe_psql('other', 'SET ROLE owns_other; GRANT CONNECT ON DATABASE other TO pg_database_owner; GRANT CONNECT ON DATABASE other TO given');
	$c->node(1)->safe_psql('other', 'GRANT SET ON PARAMETER log_statement TO given');
	$c->settle;
	my $rights = q{SELECT datacl, (SELECT paracl FROM pg_parameter_acl) FROM pg_database WHERE datname = 'other'};
	is($c->sql(2, $rights), $c->sql(1, $rights), 'owners and superusers grant from there');
}

# ---- unlogged rows beside a table whose rows travel ----
{
	$c->sql(1, q{CREATE ROLE alters; GRANT CREATE ON SCHEMA public TO alters; CREATE FUNCTION wider(bigint) RETURNS bigint LANGUAGE sql AS 'SELECT $1';
		CREATE TABLE above (id int PRIMARY KEY, up int CONSTRAINT up REFERENCES above); CREATE UNLOGGED TABLE heir () INHERITS (above);
		CREATE TABLE refers (id int REFERENCES above); CREATE TABLE stays (id int REFERENCES above);
		INSERT INTO above VALUES (1); INSERT INTO refers VALUES (1); INSERT INTO stays VALUES (1); ALTER TABLE stays SET UNLOGGED;
		ALTER TABLE above OWNER TO alters; ALTER TABLE heir OWNER TO alters});
	$c->settle;
	$c->sql(2, 'INSERT INTO heir VALUES (5)');

	# A role that may not read the other table has its rows checked one by one.
	for my $sql ('SET ROLE alters; ALTER TABLE above ALTER id TYPE bigint USING wider(id) + 10 * (id / 5)',
		'ALTER TABLE above ALTER id TYPE int USING wider(id), DROP CONSTRAINT up')
	{
		applied($sql);
		is($c->sql(2, 'SELECT (SELECT id FROM heir), (SELECT id FROM stays)'), '15|1', 'an unlogged heir, and an unlogged table that refers to it, keep their rows');
	}
	applied('DROP TABLE heir; ALTER TABLE above ALTER id TYPE bigint USING wider(id)');
	is($c->sql(2, 'SELECT id FROM stays'), 1, 'also where it has no heir');
	applied('DROP TABLE stays');
}

# ---- a foreign key to an unlogged partition, from before the cluster ----
{
	applied('INSERT INTO brought VALUES (1); CREATE TABLE to_brought_1 AS SELECT 1 AS id');
	applied('ALTER TABLE to_brought ATTACH PARTITION to_brought_1 DEFAULT');
	applied('DROP TABLE to_brought, brought');
}

# ---- a function refuses unlogged rows in words that promise an end ----
{
	$c->sql(1, q{CREATE UNLOGGED TABLE refused (a int);
		CREATE FUNCTION later(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN RAISE 'later' USING ERRCODE = '40001'; END $$;
		CREATE FUNCTION from_file(int) RETURNS int IMMUTABLE LANGUAGE sql AS $$ SELECT length(pg_read_file('missing' || $1)) $$});
	$c->settle;
	for my $command ('ALTER a TYPE int USING later(a)', 'ADD CHECK (later(a) > 0)')
	{
		$c->sql(2, 'INSERT INTO refused VALUES (1)');
		applied("ALTER TABLE refused $command");
		is($c->sql(2, 'SELECT count(*) FROM refused'), 0, 'the rows make way');
	}
	applied('ALTER TABLE refused DROP CONSTRAINT refused_a_check');
	for my $command ('ALTER a TYPE int USING from_file(a)', 'ADD CHECK (from_file(a) > 0)')
	{
		$c->sql(2, 'INSERT INTO refused VALUES (1)');
		applied("ALTER TABLE refused $command");
		is($c->sql(2, 'SELECT count(*) FROM refused'), 0, 'so do rows that name a file which is missing');
	}
}

# ---- and rows of all, for an index ----
{
	$c->sql(1, q{CREATE TABLE stalls AS SELECT 1 AS a; CREATE FUNCTION pretends(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS
		$$ BEGIN IF current_setting('port') <> 'PORT' THEN RAISE disk_full; END IF; RETURN $1; END $$} =~ s/PORT/$c->node(1)->port/er);
	$c->may_differ(qr/stalls_i/);
	applied('SET mgrepl.confirm = never; CREATE INDEX stalls_i ON stalls (pretends(a))');
	is($c->sql(2, q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'stalls_i'::regclass}), 'f', 'a node does not wait for a disk that a function calls full');
	applied('DROP TABLE stalls');
}

# ---- a function refuses unlogged rows in words that look like those of inlining, and are new each time ----
{
	$c->sql(1, q{CREATE UNLOGGED TABLE mimicked (a int); CREATE FUNCTION mimics(a int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS
		$$ BEGIN EXECUTE format('SELECT 1 / $1 /* %s during inlining */', random()) USING a; RETURN a; END $$});
	$c->settle;
	$c->sql(2, 'INSERT INTO mimicked VALUES (0)');
	applied('CREATE UNIQUE INDEX ON mimicked (mimics(a))');
	is($c->sql(2, 'SELECT count(*) FROM mimicked'), 0, 'the tries end, and the rows make way');
}

# ---- unlogged identity columns get a smaller type ----
{
	$c->sql(1, 'CREATE UNLOGGED TABLE counts (i bigint GENERATED ALWAYS AS IDENTITY, j bigint NOT NULL); CREATE UNLOGGED TABLE counts_too () INHERITS (counts);
		ALTER TABLE counts_too ALTER j ADD GENERATED ALWAYS AS IDENTITY (INCREMENT -1)') if $c->major < 17;
	$c->sql(1, 'CREATE UNLOGGED TABLE counts (i bigint GENERATED ALWAYS AS IDENTITY, j bigint CONSTRAINT j GENERATED ALWAYS AS IDENTITY (SEQUENCE NAME counts_too_j_seq INCREMENT -1))') if $c->major >= 17;
	$c->settle;
	$c->sql(2, q{INSERT INTO counts (j) OVERRIDING SYSTEM VALUE VALUES (7); SELECT setval('counts_i_seq', 100000), setval('counts_too_j_seq', -100000)});
	applied('ALTER TABLE counts ALTER i TYPE smallint, ALTER j TYPE smallint');
	is($c->sql(2, 'SELECT i.last_value, j.last_value, (SELECT j FROM counts) FROM counts_i_seq i, counts_too_j_seq j'), '32767|-32768|7', 'their sequences end at the new bounds, and the rows stay');
}

# ---- replicated rows with numbers of an unlogged sequence ----
{
	$c->sql(1, q{CREATE UNLOGGED TABLE staged (id serial PRIMARY KEY); CREATE TABLE like_staged (LIKE staged INCLUDING ALL);
		CREATE TABLE identified (id int GENERATED ALWAYS AS IDENTITY, v int); ALTER SEQUENCE identified_id_seq SET UNLOGGED;
		CREATE DOMAIN numbered AS int DEFAULT nextval('staged_id_seq'); CREATE TABLE of_domain (id numbered); CREATE TABLE apart (id int);
		CREATE TABLE divided (id int DEFAULT nextval('staged_id_seq')) PARTITION BY RANGE (id);
		CREATE TABLE divided_1 (id int); ALTER TABLE divided ATTACH PARTITION divided_1 DEFAULT});
	for (
		(map { [ "INSERT INTO $_ DEFAULT VALUES; INSERT INTO $_ DEFAULT VALUES", 1 ] } qw(like_staged identified of_domain divided)),
		[ "COPY identified (v) FROM stdin;\n1\n\\.\n", 1 ],
		[ 'UPDATE like_staged SET id = DEFAULT', 1 ],
		[ 'BEGIN; INSERT INTO staged DEFAULT VALUES; INSERT INTO like_staged SELECT * FROM staged; COMMIT', 1 ],
		[ 'BEGIN; INSERT INTO staged DEFAULT VALUES; INSERT INTO apart SELECT * FROM staged; COMMIT; INSERT INTO like_staged VALUES (-1)', 0 ])
	{
		my ($sql, $warnings) = @$_;
		my $r = $c->try(1, $sql);
		ok($r->{ok}, 'it works: ' . $sql =~ s/\n.*//sr) or diag($r->{err});
		is(scalar(() = $r->{err} =~ /WARNING: .*unlogged sequence/g), $warnings, "with $warnings warning(s)");
	}
	applied('ALTER SEQUENCE staged_id_seq SET LOGGED');
	$c->sql($_, 'INSERT INTO like_staged DEFAULT VALUES') for $c->all;
	$c->settle;
	is($c->sql(1, 'SELECT count(*) FROM like_staged'), 6, 'the hint helps');
}

# ---- a value that names a temporary table is refused, and the transaction goes on ----
{
	$c->sql(1, q{CREATE TABLE names (id int PRIMARY KEY, what regclass);
		CREATE FUNCTION makes() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN EXECUTE format('CREATE TABLE made_%s ()', new.id); RETURN NULL; END $$;
		CREATE TRIGGER makes AFTER INSERT ON names FOR EACH ROW EXECUTE FUNCTION makes()});
	my $s = $c->session(1);
	works($s, 'CREATE TEMP TABLE own ()', q{BEGIN; INSERT INTO names VALUES (0, 'names'); SAVEPOINT s});
	is($s->run(q{INSERT INTO names VALUES (1, 'own')})->{sqlstate}, '0A000', 'other nodes do not have the table');
	works($s, 'ROLLBACK TO s', q{INSERT INTO names VALUES (2, 'names'), (3, 'names')}, 'COMMIT');
	$s->quit;
	$c->settle;
	is($c->sql(2, q{SELECT count(*) FROM names WHERE what = 'names'::regclass}), 3, 'the other rows arrive');
}

# ---- a temporary table that a crash has left ----
{
	$c->sql(1, 'CREATE DOMAIN left_behind AS int');
	$c->settle;
	my @before = map { $c->session(2) } 1 .. 4;    # no later session takes the same schema, and cleans it
	my $s = $c->session(2);
	works($s, 'CREATE TEMP TABLE z (a left_behind)', 'CHECKPOINT');
	$c->node(2)->stop('immediate');
	eval { $_->quit } for $s, @before;
	$c->start_node(2);
	$c->wait_synced($_) for $c->all;
	is($c->sql(2, q{SELECT count(*) FROM pg_class WHERE relname = 'z'}), 1, 'the table is still in the catalogs');
	applied('ALTER DOMAIN left_behind SET NOT NULL');
}

my $stopped;
END { kill 'CONT', $stopped if $stopped }

# ---- a session that is ended needs the locks of the applier to drop its temporary objects ----
{
	my @sessions = map { $c->session(2) } 1, 2;
	applied('CREATE TABLE viewed (a int, b int); CREATE VIEW of_viewed AS TABLE viewed');
	works($_, 'CREATE TEMP VIEW r1 AS TABLE of_viewed', 'CREATE TEMP VIEW r2 AS SELECT b FROM viewed') for @sessions;
	my $offset = -s $c->node(2)->logfile;
	applied('BEGIN; DROP VIEW of_viewed CASCADE; ALTER TABLE viewed ALTER b TYPE bigint; COMMIT');
	my $ended = () = PostgreSQL::Test::Utils::slurp_file($c->node(2)->logfile, $offset) =~ /terminating process \d+ because its temporary object/g;
	cmp_ok($ended, '<', 7, 'the applier does not wait for such a session again and again');
	eval { $_->quit } for @sessions;
}

# ---- or the lock of an idle reader ----
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# transparent DDL waits for readers
	my ($ends, $reads) = map { $c->session(2) } 1, 2;
	applied('CREATE FUNCTION shown() RETURNS int RETURN 1');
	works($ends, 'CREATE TEMP VIEW other AS SELECT 1', 'CREATE TEMP VIEW above AS TABLE other');	# the text of a view locks what it reads
	works($reads, 'BEGIN; SELECT count(definition) FROM pg_views');
	works($ends, 'CREATE TEMP VIEW shows AS SELECT shown()');
	applied('DROP FUNCTION shown');
	is($reads->run('COMMIT')->{sqlstate}, '40001', 'which makes way');
	eval { $_->quit } for $ends, $reads;
}

# ---- a temporary object goes while a statement waits for it, and its name means one of all nodes ----
{
	my ($s, $drops) = map { $c->session(2) } 1, 2;
	my $pid = $s->pid;
	applied('CREATE VIEW below AS SELECT 1 AS a; CREATE VIEW shadowed AS SELECT 1 AS a');
	works($s, 'CREATE TEMP VIEW shadowed AS TABLE below');
	works($drops, 'BEGIN; DROP VIEW below CASCADE');
	$s->start('ALTER VIEW shadowed RENAME TO unshadowed');
	$c->wait_sql(2, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $pid", 'Lock');
	works($drops, 'COMMIT');
	ok($s->finish->{ok}, 'the statement turns to that one');
	$c->settle;
	is($c->sql(1, q{SELECT to_regclass('unshadowed')}), 'unshadowed', 'on all nodes');
	$_->quit for $s, $drops;
}

# ---- a pool replaces the sessions that are ended ----
{
	my ($first, $next, $alters) = map { $c->session($_) } 2, 2, 1;
	my $offset = -s $c->node(2)->logfile;
	applied(q{CREATE TYPE phase AS ENUM ('a')});
	works($first, 'CREATE TEMP TABLE stage (s phase)');
	kill 'STOP', $stopped = $first->pid;
	$alters->start('DROP TYPE phase');
	$c->wait_log(2, qr/terminating process $stopped because its temporary object/, $offset);
	is($next->run('SET lock_timeout = 10; CREATE TEMP TABLE stage (s phase)')->{sqlstate}, '55P03', 'a new session does not make the same again');
	kill 'CONT', $stopped;
	undef $stopped;
	ok($alters->finish->{ok}, 'the type is dropped');
	$c->settle;
	ok($c->try(2, 'SET lock_timeout = 10; CREATE TEMP TABLE stage (s int)')->{ok}, 'and then it makes what it likes');
	eval { $_->quit } for $first, $next, $alters;
}

# ---- a prepared transaction keeps no lock on a temporary relation of a session ----
for ([ 'CREATE TEMP VIEW h AS TABLE reached_view', 'DROP VIEW reached_view CASCADE' ], [ 'CREATE TEMP TABLE h () INHERITS (reached)', 'ALTER TABLE reached RENAME b TO c' ],
	[ 'CREATE FUNCTION pg_temp.g(reached) RETURNS int RETURN 1', 'DROP TABLE reached CASCADE; CREATE TABLE reached ()' ])
{
	my $s = $c->session(2);
	my $pid = $s->pid;
	applied('CREATE TABLE reached (a int, b int); CREATE VIEW reached_view AS TABLE reached');
	works($s, $_->[0]);
	applied("BEGIN; $_->[1]; PREPARE TRANSACTION 'reaches'");
	is($c->sql(2, "SELECT count(*) FROM pg_stat_activity WHERE pid = $pid"), 0, 'its session has ended');
	applied(q{COMMIT PREPARED 'reaches'; DROP TABLE reached CASCADE});
	eval { $s->quit };
}

{
	my $s = $c->session(2);
	applied('CREATE TABLE glanced (a int)');
	works($s, 'CREATE TEMP VIEW h AS SELECT g FROM glanced g');
	applied(q{BEGIN; ALTER TABLE glanced ADD b int DEFAULT 1; PREPARE TRANSACTION 'glances'; COMMIT PREPARED 'glances'});
	eval { $s->quit };
}

# ---- an index of one node gives way, and no other one ----
applied(q{CREATE SCHEMA archive; CREATE TABLE archive.old (a int); CREATE UNIQUE INDEX by_a ON archive.old (a); CREATE TABLE moves (a int);
	CREATE ROLE has_function; CREATE FUNCTION of_role(int) RETURNS int IMMUTABLE LANGUAGE sql RETURN $1; ALTER FUNCTION of_role OWNER TO has_function;
	CREATE TABLE own_parted (a int) PARTITION BY LIST (a); CREATE TABLE own_part PARTITION OF own_parted DEFAULT});
$c->sql(2, 'SET mgrepl.replicate = off; CREATE INDEX by_a ON moves (a); CREATE INDEX ON own_parted (of_role(a))');
applied('ALTER TABLE moves SET SCHEMA archive');
is($c->sql(2, q{SELECT indrelid::regclass FROM pg_index WHERE indexrelid = 'archive.by_a'::regclass}), 'archive.old', 'SET SCHEMA leaves the index of all nodes');
applied('CREATE UNIQUE INDEX ON own_part (of_role(a)); CREATE TABLE keyed (a int); CREATE UNIQUE INDEX ON keyed (a); CREATE TABLE to_keyed (a int REFERENCES keyed (a))');
is($c->sql(2, q{SELECT indisunique FROM pg_index WHERE indexrelid = 'own_part_of_role_idx'::regclass}), 't', 'a part of an index of one node gives its name up');
applied('DROP INDEX own_part_of_role_idx; ALTER TABLE keyed OWNER TO has_function; ALTER TABLE to_keyed OWNER TO has_function');
applied('CREATE TABLE row_type (a int); CREATE INDEX ON row_type (a)');
$c->sql(2, 'SET mgrepl.replicate = off; CREATE INDEX ON to_keyed (((ROW(a)::row_type).a)); CREATE INDEX ON archive.moves (((ROW(a)::keyed).a))');
applied($_) for 'DROP TABLE row_type', 'DROP OWNED BY has_function';

applied(q{CREATE TABLE rounded (id int, a numeric, b int) PARTITION BY LIST (id); CREATE TABLE rounded_1 PARTITION OF rounded FOR VALUES IN (1);
	CREATE UNLOGGED TABLE rounded_2 PARTITION OF rounded FOR VALUES IN (2); INSERT INTO rounded VALUES (1, 0.4, 1);
	CREATE TABLE whole (a numeric, b int) PARTITION BY LIST (b); CREATE TABLE whole_1 PARTITION OF whole DEFAULT; INSERT INTO whole VALUES (0.4, 1);
	CREATE UNLOGGED TABLE fleeting (a numeric, b int); CREATE INDEX ON fleeting ((1 / a));
	CREATE INDEX fleeting_b ON fleeting ((b + 1)); ALTER INDEX fleeting_b ALTER 1 SET STATISTICS 7});
$c->sql(2, q{INSERT INTO rounded_2 VALUES (2, 5); INSERT INTO fleeting VALUES (0.4);
	SET mgrepl.replicate = off; CREATE INDEX rounded_own ON rounded_1 ((1 / a)); CREATE INDEX whole_own ON whole ((1 / a))});
applied("ALTER TABLE $_ ALTER a TYPE int") for qw(rounded whole fleeting);
is($c->sql(2, 'SELECT count(*) FROM rounded_2'), 1, 'an index that fails costs no other table its unlogged rows');
is($c->sql(2, q{SELECT count(*) FILTER (WHERE indisvalid), max(attstattarget) FROM pg_index JOIN pg_attribute ON attrelid = indexrelid WHERE indrelid = 'fleeting'::regclass}),
	'2|7', 'unlogged rows give way to an index of their own table');
applied('ALTER TABLE whole ADD c float DEFAULT random()');
applied('ALTER TABLE whole ALTER a TYPE bigint');
applied('DROP TABLE rounded, whole');

# ---- while the sessions in the way are ended, no other one gets in the way ----
{
	my $s = $c->session(2);
	my $alters = $c->session(1);
	applied('CREATE TABLE looked_at (a int)');
	works($s, 'CREATE TEMP VIEW looks AS TABLE looked_at');
	my $offset = -s $c->node(2)->logfile;
	kill 'STOP', $stopped = $s->pid;
	$alters->start('ALTER TABLE looked_at ALTER a TYPE bigint');
	$c->wait_log(2, qr/terminating process $stopped because its temporary object/, $offset);
	is($c->try(2, 'SET lock_timeout = 10; CREATE TEMP VIEW looks AS TABLE looked_at')->{sqlstate}, '55P03', 'a new temporary view waits');
	kill 'CONT', $stopped;
	undef $stopped;
	ok($alters->finish->{ok}, 'and the table is altered');
	eval { $_->quit } for $s, $alters;
}

done_testing();
