# An extension whose files one node lacks is refused before anything happens, with
# the name of the node; one that could not be asked waits for the files and goes on.
# Settings that only one session knows, or one machine, cost no node anything.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgStream;
use Test::More;

plan skip_all => MgNetns::reason() if MgNetns::reason();

my $c = MgCluster->new(nodes => 2, conf => $MgCluster::transfer_conf);

# Node 2 sees a directory of its own in place of the server's.
my $tmp = Cwd::abs_path($PostgreSQL::Test::Utils::tmp_check);
chomp(my $share = qx{pg_config --sharedir});
chomp(my $bin = qx{pg_config --bindir});
mkdir "$tmp/$_" or die "$tmp/$_: $!" for qw(files bin zones words);
system("cp $share/tsearch_data/* $tmp/words && rm $tmp/words/german.stop && cp $share/timezonesets/Default $tmp/zones && cp $share/extension/* $tmp/files && rm $tmp/files/citext* $tmp/files/cube*") == 0 or die 'cp failed';
PostgreSQL::Test::Utils::append_to_file("$tmp/bin/pg_ctl", <<"S");
#!/bin/sh
exec unshare --mount sh -c 'mount --bind "$tmp/files" "$share/extension" && mount --bind "$tmp/zones" "$share/timezonesets" && mount --bind "$tmp/words" "$share/tsearch_data" && exec "\$0" "\$@"' $bin/pg_ctl "\$@"
S
chmod 0755, "$tmp/bin/pg_ctl";
sub restart_with_own_files
{
	my ($i) = @_;
	$i //= 2;
	$c->node($i)->stop;
	local $ENV{PATH} = "$tmp/bin:$ENV{PATH}";
	$c->node($i)->start;
	$c->wait_synced($i);
	$c->wait_size(2);
	return;
}
restart_with_own_files();

my $name = $c->node(2)->name;
$c->refuses(1, 'CREATE EXTENSION citext', '0A000', qr/"citext" is not available on node "$name"/, 'files that node 2 lacks');
$c->refuses(1, 'CREATE EXTENSION earthdistance CASCADE', '0A000', qr/"cube" is not available on node "$name"/, 'files of what it needs');
$c->sql(1, 'CREATE EXTENSION hstore -- with a comment');
is($c->try(2, q{DO $$ BEGIN EXECUTE format('ALTER EXTENSION plpgsql UPDATE TO %L', repeat('1', 70000)); EXCEPTION WHEN invalid_parameter_value THEN RAISE 'no such version'; END $$})->{sqlstate},
	'P0001', "a version of any length gets PostgreSQL's error");
$c->sql(2, q{CREATE EXTENSION pg_trgm VERSION '1.5'});
$c->settle;
$c->sql(1, 'ALTER EXTENSION pg_trgm UPDATE');
$c->settle;
is($c->sql(2, q{SELECT string_agg(extname || extversion, ' ' ORDER BY extname) FROM pg_extension}),
	$c->sql(1, q{SELECT string_agg(extname || extversion, ' ' ORDER BY extname) FROM pg_extension}), 'the same versions');

# Node 2 has another default for what CASCADE installs beside.
system("cp $share/extension/cube* $tmp/files && sed -i \"s/^default_version.*/default_version = '1.4'/\" $tmp/files/cube.control") == 0 or die 'cp failed';
$c->sql(1, 'CREATE SCHEMA earth; CREATE EXTENSION earthdistance SCHEMA earth CASCADE');
$c->settle;
my $cube = q{SELECT extversion, extnamespace::regnamespace FROM pg_extension WHERE extname = 'cube'};
is($c->sql(2, $cube), $c->sql(1, $cube), 'and of what CASCADE installs');

# Who is desynced is not asked.
$c->sql(2, 'SELECT mgrepl.desync(true)');
$c->wait_sql(1, "SELECT desynced FROM mgrepl.members WHERE name = '$name'", 't');
$c->unconfirmed(1, 'CREATE EXTENSION citext');
$c->unconfirmed(1, q{CREATE TABLE c (id citext PRIMARY KEY); INSERT INTO c VALUES ('A')});
$c->wait_sql(2, q{SELECT value ~ 'citext' FROM mgrepl.status WHERE name = 'node_state_reason'}, 't');
system("cp $share/extension/citext* $tmp/files") == 0 or die 'cp failed';
$c->settle;
is($c->sql(2, 'SELECT id FROM c'), 'A', 'with the files node 2 goes on');
$c->sql(2, 'SELECT mgrepl.desync(false)');
$c->wait_synced(2);

# Nobody is asked for the words of a dictionary.
my $dictionary = 'CREATE TEXT SEARCH DICTIONARY german (TEMPLATE = simple, STOPWORDS = german)';
$c->refuses(1, $dictionary, '58P01', qr/node "$name" cannot apply.*german.stop/, 'the trial finds that they are missing');
$c->unconfirmed(1, $dictionary);
$c->wait_sql(2, q{SELECT value ~ 'german.stop' FROM mgrepl.status WHERE name = 'node_state_reason'}, 't');
system("cp $share/tsearch_data/german.stop $tmp/words") == 0 or die 'cp failed';
$c->settle;
is($c->sql(2, q{SELECT ts_lexize('german', 'und')}), '{}', 'with the words of a dictionary, too');
$c->wait_synced(2);

# ---- settings of a library that the session has loaded, and no applier; abbreviations that node 2 does not have ----
$c->sql(1, 'CREATE ROLE joe LOGIN; GRANT CREATE ON SCHEMA public TO joe; CREATE PROCEDURE twice(int, OUT int) LANGUAGE plpgsql AS $$BEGIN END$$');
restart_with_own_files();

# PostgreSQL warns a process of node 2 that connects while the database has this setting.
MgLogs::expect(qr/invalid value for parameter "timezone_abbreviations"/);
my $s = $c->session(1);
for my $sql ('SET SESSION AUTHORIZATION joe', q{SELECT similarity('a', 'b')}, q{SET timezone_abbreviations = 'India'},
	q{CREATE FUNCTION lower(text) RETURNS bool LANGUAGE sql SET pg_trgm.similarity_threshold = 0.5 SET search_path = public, "$user" RETURN true},
	'ALTER FUNCTION public.lower(text) STABLE SET pg_trgm.word_similarity_threshold = 0.25 RESET search_path', 'ALTER ROLE joe SET pg_trgm.similarity_threshold = 0.75',
	q{ALTER ROLE joe SET search_path = public, "it's \\ mine"}, 'ALTER ROLE joe SET work_mem FROM CURRENT', 'ALTER ROLE joe RESET work_mem', 'RESET SESSION AUTHORIZATION',
	'ALTER PROCEDURE twice(int) SET role = joe', 'ALTER PROCEDURE twice(int) RESET ALL', q{ALTER DATABASE postgres SET timezone_abbreviations = 'India'},
	'ALTER DATABASE postgres RESET ALL', q{ALTER ROLE ALL IN DATABASE postgres SET timezone_abbreviations = 'India'}, 'ALTER ROLE ALL IN DATABASE postgres RESET timezone_abbreviations')
{
	my $r = $s->run($sql);
	ok($r->{ok}, $sql) or diag($r->{err});
}
like($s->run(q{CREATE VIEW noon AS SELECT timestamptz '2030-01-01 12:00 IST'})->{err}, qr/lacks "India" for timezone_abbreviations/,
	'a value that depends on the abbreviations is not computed without them');
$s->quit;
$c->settle;
for my $node ($c->all)
{
	is($c->sql($node, q{SELECT proconfig FROM pg_proc WHERE oid = 'public.lower(text)'::regprocedure}), '{pg_trgm.similarity_threshold=0.5,pg_trgm.word_similarity_threshold=0.25}',
		"node $node has the settings of the function");
	is($c->sql($node, q{SELECT array_to_string(setconfig, ' ') FROM pg_db_role_setting}), q{pg_trgm.similarity_threshold=0.75 search_path=public, "it's \\ mine"},
		"node $node has those of the role, and no others");
}

# ---- a script that draws random numbers: those of one node count ----
PostgreSQL::Test::Utils::append_to_file("$tmp/files/seeded.control", "default_version = '1'\n");
PostgreSQL::Test::Utils::append_to_file("$tmp/files/seeded--1.sql", 'CREATE TABLE seeds (id uuid PRIMARY KEY); INSERT INTO seeds SELECT gen_random_uuid() FROM generate_series(1, 3); CREATE TABLE none (id int);');
PostgreSQL::Test::Utils::append_to_file("$tmp/files/seeded--1--2.sql", 'INSERT INTO seeds SELECT gen_random_uuid(); ALTER TABLE seeds ADD r float8 DEFAULT random(); UPDATE users_own SET r = random();
CREATE TABLE more_seeds AS SELECT random() AS r; CREATE MATERIALIZED VIEW seen AS SELECT random() AS r');
PostgreSQL::Test::Utils::append_to_file("$tmp/files/numbered.control", "default_version = '1'\n");
PostgreSQL::Test::Utils::append_to_file("$tmp/files/numbered--1.sql", 'CREATE TABLE numbered (id serial PRIMARY KEY)');
PostgreSQL::Test::Utils::append_to_file("$tmp/files/numbered--1--2.sql", 'INSERT INTO numbered DEFAULT VALUES');
PostgreSQL::Test::Utils::append_to_file("$tmp/files/parts.control", "default_version = '1'\n");
PostgreSQL::Test::Utils::append_to_file("$tmp/files/parts--1.sql", 'CREATE TYPE part AS (i int)');
PostgreSQL::Test::Utils::append_to_file("$tmp/files/parts--1--2.sql", 'ALTER TYPE part ADD ATTRIBUTE j int');
$c->node($_)->append_conf('postgresql.conf', $MgStream::conf) for $c->all;
restart_with_own_files($_) for 2, 1;
MgStream::create($c);
$c->sql(1, 'CREATE EXTENSION seeded; INSERT INTO seeds VALUES (gen_random_uuid())');
$c->settle;
is($c->sql(2, 'SELECT string_agg(id::text, $$ $$ ORDER BY id) FROM seeds'), $c->sql(1, 'SELECT string_agg(id::text, $$ $$ ORDER BY id) FROM seeds'), 'the rows of an extension are the same');
$c->sql(2, 'CREATE TABLE users_own (id int PRIMARY KEY, r float8); INSERT INTO users_own VALUES (1, 0), (2, 0); ALTER EXTENSION seeded UPDATE TO $$2$$; INSERT INTO seeds VALUES (gen_random_uuid())');
$c->settle;
my $seeds = q{SELECT string_agg(r::text, ' ' ORDER BY r) FROM (SELECT r FROM seeds UNION ALL SELECT r FROM users_own UNION ALL SELECT r FROM more_seeds UNION ALL SELECT r FROM seen) t};
is($c->sql(1, $seeds), $c->sql(2, $seeds), 'and what its next version writes to tables that are there');
for my $i ($c->all)
{
	is(join(' ', map { /^table public\.(?:seeds|users_own): (\w)/mg } MgStream::transactions($c, $i)),
		'I I I I I I I U U I', "logical decoding on node $i reports each change of the scripts once");
	$c->sql($i, q{SELECT pg_drop_replication_slot('stream')});
}

# Its processes (pg_cron) may keep what they have read until the table is invalidated, as plans are.
my $keeper = $c->session(1);
$keeper->run($_) for 'CREATE TEMP SEQUENCE planned', q{CREATE FUNCTION pg_temp.plan() RETURNS bool IMMUTABLE LANGUAGE plpgsql AS $$BEGIN PERFORM nextval('planned'); RETURN true; END$$},
	'PREPARE p AS SELECT count(*) FROM seeds WHERE pg_temp.plan()';
my $plans = sub { $keeper->run('EXECUTE p'); return $keeper->run('SELECT last_value FROM planned')->{out}; };
my $before = $plans->();
$c->sql(2, 'INSERT INTO seeds VALUES (gen_random_uuid())');
ok(MgCluster::wait_for('a new plan', sub { $plans->() > $before }), 'who keeps what it has read hears of a row of another node');
$keeper->quit;

$c->sql(1, 'BEGIN; CREATE EXTENSION numbered; INSERT INTO numbered DEFAULT VALUES; ALTER EXTENSION numbered UPDATE TO $$2$$; COMMIT');
$c->settle;
is($c->sql(2, 'SELECT string_agg(id::text, $$ $$ ORDER BY id) FROM numbered'), '1 2', 'it draws numbers behind those of its transaction');

# ---- a type gets another form while a value of it is on its way ----
$c->sql(1, 'CREATE EXTENSION parts; CREATE TABLE made_of (id int PRIMARY KEY, p part[])');
$c->settle;
my $writer = $c->session(2);
$writer->run('BEGIN; INSERT INTO made_of VALUES (1, ARRAY[ROW(1)::part])');
$c->sql(1, 'ALTER EXTENSION parts UPDATE TO $$2$$');
$c->settle;
is($writer->run('COMMIT')->{sqlstate}, '40001', 'who has written it in the old form is told to try again');
$writer->quit;
$c->settle;
is($c->status($_, 'node_state'), 'SYNCED', "node $_ goes on") for $c->all;

# ---- other nodes do behind the script what event triggers have done in the middle of it ----
$c->sql(1, q{CREATE ROLE calls; CREATE FUNCTION grants() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN
	EXECUTE (SELECT format('GRANT EXECUTE ON FUNCTION %s TO calls', object_identity) FROM pg_event_trigger_ddl_commands()); END $$;
	CREATE EVENT TRIGGER grants ON ddl_command_end WHEN TAG IN ('CREATE FUNCTION') EXECUTE FUNCTION grants(); CREATE TABLE drawn (r float8)});
my %rest = (revokes => 'REVOKE ALL ON FUNCTION made() FROM calls', drops => 'DROP FUNCTION made()', renames => 'ALTER FUNCTION made() RENAME TO other',
	alters => q{ALTER FUNCTION made() STABLE; COMMENT ON FUNCTION made() IS 'made'});
for (sort keys %rest)
{
	PostgreSQL::Test::Utils::append_to_file("$tmp/files/$_.control", "default_version = '1'\n");
	PostgreSQL::Test::Utils::append_to_file("$tmp/files/$_--1.sql", "INSERT INTO public.drawn VALUES (random()); CREATE FUNCTION made() RETURNS int RETURN 1; $rest{$_}");
}
$c->refuses(1, "CREATE EXTENSION $_", '0A000', qr/event trigger .* cannot be replicated/, "a script that $_ what a trigger has granted is refused") for qw(revokes drops renames);
$c->sql(1, 'CREATE EXTENSION alters');
$c->same_content('one that leaves the rights alone is taken, with the rows that it wrote before the trigger ran');
$c->sql(1, 'DROP EVENT TRIGGER grants; DROP EXTENSION alters');

# ---- a joiner by dump gets the rows of extensions' tables, not what their scripts make ----
PostgreSQL::Test::Utils::append_to_file("$tmp/files/kept.control", "default_version = '1'\n");
PostgreSQL::Test::Utils::append_to_file("$tmp/files/kept--1.sql", q{CREATE TABLE kinds (id serial PRIMARY KEY, r float8 DEFAULT random());
	CREATE TABLE chosen (kind int REFERENCES kinds, twice int GENERATED ALWAYS AS (2 * kind) STORED); CREATE TABLE bare ();
	SELECT pg_extension_config_dump('chosen', 'WHERE kind > 2'); INSERT INTO kinds SELECT FROM generate_series(1, 2); INSERT INTO chosen VALUES (1), (2);
	CREATE FUNCTION adds() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.r := NEW.r + 1; RETURN NEW; END';
	CREATE TRIGGER adds BEFORE INSERT ON kinds FOR EACH ROW EXECUTE FUNCTION adds(); ALTER TABLE kinds ENABLE ALWAYS TRIGGER adds;
	CREATE FUNCTION counts() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.bare DEFAULT VALUES; END';
	CREATE EVENT TRIGGER counts ON ddl_command_end WHEN TAG IN ('ALTER TABLE') EXECUTE FUNCTION counts()});
$c->sql(1, 'DROP EXTENSION seeded CASCADE; CREATE EXTENSION kept');
$c->sql(1, 'DELETE FROM chosen WHERE kind = 1; DELETE FROM kinds WHERE id = 1; INSERT INTO kinds DEFAULT VALUES; INSERT INTO chosen SELECT max(id) FROM kinds; INSERT INTO bare DEFAULT VALUES');
$c->settle;
system("cp $share/tsearch_data/* $tmp/words") == 0 or die 'cp failed';
my $joiner = do { local $ENV{PATH} = "$tmp/bin:$ENV{PATH}"; $c->add_lone(conf => "mgrepl.sst_method = 'dump'\n") };
$c->join_by_snapshot($joiner);
is($c->sql($joiner, $_), $c->sql(1, $_), "a joiner by dump: $_") for 'TABLE kinds ORDER BY 1', 'TABLE chosen ORDER BY 1', 'SELECT count(*) FROM bare', 'SELECT last_value FROM kinds_id_seq';
done_testing();
