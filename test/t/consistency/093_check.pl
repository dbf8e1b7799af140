# mgreplctl check names the rows that differ between nodes, whatever their keys are, and
# takes nothing for a difference that is only being written.  With --repair the nodes that
# differ get what most of them hold, and nothing else changes there.

use strict;
use warnings;

use IPC::Run;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(qr/changes to unlogged table/);

my $c = MgCluster->new(nodes => 3, calm => 1,
	conf => "listen_addresses = '127.0.0.1'\nmgrepl.debug_keep_unlogged = on\n", setup => q{
	CREATE TABLE hot (id int PRIMARY KEY, n int NOT NULL);
	INSERT INTO hot SELECT g, 0 FROM generate_series(1, 2000) g;
	CREATE TABLE odd (at timestamptz, f float8, b bytea, "a name" text, v text, PRIMARY KEY (at, f, b, "a name"));
	INSERT INTO odd SELECT '2024-02-03 04:05:06.789+01'::timestamptz + g * '1 day'::interval, 1.0 / g, decode(md5(g::text), 'hex'), 'it''s "' || g, 'x' FROM generate_series(1, 100) g;
	CREATE TABLE bare (v text);
	INSERT INTO bare SELECT 'row ' || g % 50 FROM generate_series(1, 100) g;
	CREATE TABLE empty (id int PRIMARY KEY);
	CREATE UNLOGGED TABLE local (id int)});

my $user = $c->sql(1, 'SELECT current_user');

sub check
{
	my (@args) = @_;
	return ended(begun(@args ? @args : 'everything'));
}

sub begun
{
	my (@args) = @_;
	my %r = (out => '', err => '');
	my $node = $c->node(1);
	$r{run} = IPC::Run::start([ 'mgreplctl', 'check', '-h', '127.0.0.1', '-p', $node->port, '-d', 'postgres', '-U', $user, @args ],
		'<', '/dev/null', '>', \$r{out}, '2>', \$r{err}, IPC::Run::timeout(MgCluster::limit_s(120)));
	return \%r;
}

sub ended
{
	my ($r) = @_;
	$r->{run}->finish;
	$r->{exit} = $? >> 8;

	# Test 260 covers the full names.
	s/(?:public\.)?(\S+) in postgres\b/$1/g for @$r{qw(out err)};
	$r->{nodes} = $r->{out} =~ s/^compares (.*)\n// ? $1 : '';
	$r->{result} = $r->{out} =~ s/^(\d+ compared.*)\z//ms ? $1 : '';
	return $r;
}

my $r = check();
is($r->{out}, "definitions: the same\nbare: the same\nempty: the same\nhot: the same\nodd: the same\n", 'all replicated tables are looked at') or diag($r->{err});
is($r->{exit}, 0, 'and are the same');
is($r->{nodes}, 'n1 n2 n3', 'on all nodes');
is($r->{result}, "5 compared, all the same\n", '... which the last line says');

# ---- while they are written to ----
my $script = "$PostgreSQL::Test::Utils::tmp_check/load.sql";
PostgreSQL::Test::Utils::append_to_file($script, <<'S');
\set id random(101, 2000)
UPDATE hot SET n = n + 1 WHERE id = :id;
S
my @load = map { $c->pgbench_start($_, '-f', $script, '-T', 600, '-c', 2, '--max-tries', 100000) } 1, 2;
$c->wait_sql(3, 'SELECT sum(n) > 100 FROM hot');
$r = check('hot');
is("$r->{exit} $r->{out}", "0 hot: the same\n", 'rows that are being written are no difference') or diag($r->{err});

# ---- differences, made as an accident would make them; a node leaves the cluster when it is to change such a row ----
sub alone { my ($i, $sql) = @_; return $c->sql($i, "SET mgrepl.replicate = off; SET session_replication_role = replica; $sql"); }

alone(2, 'DELETE FROM hot WHERE id = 7');
$r = check('hot');
is($r->{exit}, 6, 'a row that one node lacks is found under load') or diag("$r->{out}$r->{err}");
like($r->{out}, qr/^hot: 1 rows differ; content on n1 n2 n3\n  \{"id": 7\}: [0-9a-f]{8} missing [0-9a-f]{8}\n$/, '... and named');
alone(3, 'UPDATE hot SET n = -1 WHERE id = 8; INSERT INTO hot VALUES (0, 0)');
$r = check('--repair', 'hot');
is($r->{exit}, 0, 'and is repaired under load, with others') or diag("$r->{out}$r->{err}");
like($r->{out}, qr/^hot: 3 rows differ.*\nhot: 1 rows repaired on n2\nhot: 2 rows repaired on n3\nhot: the same\n$/s, '... which is told') or diag($r->{err});
MgCluster::pgbench_stop($_) for @load;
$c->settle;
is($c->sql(3, 'SELECT string_agg(id || \' \' || n, \',\' ORDER BY id) FROM hot WHERE id < 10 AND n <> 0 OR id IN (0, 7, 8)'), '7 0,8 0', '... as most nodes had it');
alone(2, 'DELETE FROM hot WHERE id > 500');
$r = check('--repair', 'hot');
is("$r->{exit} " . $c->sql(2, 'SELECT count(*) FROM hot'), '0 2000', 'more rows than a check names') or diag($r->{err});

# A stand-in plays rows that are being written: those below 2000 are the same at a closer look.  The last one is not in the list.
alone(2, 'UPDATE hot SET n = n + 1 WHERE id BETWEEN 1000 AND 2000');
my $stand_in = <<'SQL';
ALTER FUNCTION mgrepl.temporary_functions RENAME TO real_functions;
CREATE FUNCTION mgrepl.temporary_functions(boolean) RETURNS text RETURN mgrepl.real_functions($1) || $$;
	CREATE FUNCTION pg_temp.check_rows(regclass, int, keys text) RETURNS jsonb LANGUAGE sql
	AS 'SELECT CASE WHEN keys ~ ''2000'' THEN pg_temp.check_rows($1, $2, NULL, keys::jsonb) ELSE ''{}'' END' $$
SQL
my $real = 'DROP FUNCTION mgrepl.temporary_functions; ALTER FUNCTION mgrepl.real_functions RENAME TO temporary_functions';
$c->main->sql($_, "SET mgrepl.replicate = off; $stand_in") for $c->all;
$r = check('hot');
like("$r->{exit} $r->{out}$r->{err}", qr/^1 .*too many of its rows are being written/, 'a list that was cut short says nothing of the rows behind it');
$c->main->sql($_, "SET mgrepl.replicate = off; $real") for $c->all;
alone(2, 'UPDATE hot SET n = n - 1 WHERE id BETWEEN 1000 AND 2000');

alone(3, q{UPDATE odd SET v = 'y' WHERE "a name" = 'it''s "5'});
alone(3, q{INSERT INTO bare VALUES ('row 1')});
$r = check(qw(odd bare empty));
is($r->{exit}, 6, 'differences in other tables');
like($r->{out}, qr/^odd: 1 rows differ.*\n  \{.*it's \\"5.*\}: ([0-9a-f]{8}) \1 (?!\1)[0-9a-f]{8}\nbare: 1 rows differ.*\n  [0-9a-f]{32}: ([0-9a-f]{8}) \2 (?!\2)[0-9a-f]{8}\nempty: the same\n$/,
	'... by any key, and without one') or diag("$r->{out}$r->{err}");
is($r->{result}, "3 compared, 2 differ: odd, bare\n", '... the last line names the tables');
alone(3, q{UPDATE odd SET v = 'x' WHERE "a name" = 'it''s "5'});
alone(3, q{DELETE FROM bare WHERE ctid = (SELECT max(ctid) FROM bare WHERE v = 'row 1')});
is(check()->{exit}, 0, 'when they are put right all is the same');

$r = check('nonsense', 'odd');
is("$r->{exit} $r->{out}$r->{result}", "1 odd: the same\n1 compared, 0 differ\n1 not compared: nonsense\n", 'a table that is not there is an error, and keeps nobody from the next one');

# ---- definitions ----
alone(2, 'CREATE TABLE here_only (id int); CREATE INDEX hot_n ON hot (n); CREATE UNIQUE INDEX hot_id ON hot (id)');
$c->sql(1, 'CREATE VIEW two AS SELECT 2');
$c->settle;
alone(3, 'DROP TABLE empty; CREATE OR REPLACE VIEW two AS SELECT 3');
$r = check();
is($r->{exit}, 6, 'definitions that differ are found') or diag("$r->{out}$r->{err}");
like($r->{out}, qr/^note: index hot_n is recorded as a local change on n2\ndefinitions: \d+ objects differ; content on n1 n2 n3\n.*  index public\.hot_id: missing [0-9a-f]{8} missing\n.*  table public\.here_only: missing [0-9a-f]{8} missing\n  table public\.two: ([0-9a-f]{8}) \1 (?!\1)[0-9a-f]{8}\nbare: /s, '... and named')
	or diag("$r->{out}$r->{err}");
like($r->{err}, qr/empty exists on 2 of 3 nodes only/, '... also a table that one node lacks');
is($r->{result}, "5 compared, 2 differ: definitions, empty\n", '... in the last line, too');
alone(2, 'DROP TABLE here_only; DROP INDEX hot_n, hot_id');
alone(3, 'CREATE TABLE empty (id int PRIMARY KEY); CREATE OR REPLACE VIEW two AS SELECT 2');
is(check()->{exit}, 0, '... and when they are put right, all is the same');

# ---- an index whose function names another one without a schema, as the usual wrappers of unaccent() do ----
# PostgreSQL 17 and later build indexes with a restricted search_path.  There the function can lose
# its schema qualification only after the index exists.
my $bare = $c->major >= 17 ? 'public.bare' : 'bare';
$c->sql(1, q{
	CREATE SCHEMA app;
	CREATE FUNCTION bare(text) RETURNS text LANGUAGE sql IMMUTABLE AS 'SELECT lower($1)';
	CREATE FUNCTION app.plain(text) RETURNS text LANGUAGE sql IMMUTABLE AS 'SELECT } . $bare . q{($1)';
	CREATE TABLE app.found (id int PRIMARY KEY, v text, what regclass DEFAULT 'hot');
	CREATE INDEX ON app.found (app.plain(v));
	CREATE OR REPLACE FUNCTION app.plain(text) RETURNS text LANGUAGE sql IMMUTABLE
		AS 'SELECT bare($1)';
	INSERT INTO app.found SELECT g, 'V' || g FROM generate_series(1, 10) g});
$c->settle;
is(join(' ', map { $c->sql($_, q{SELECT mgrepl.table_hash('app.found') LIKE '10:%'}) } $c->all), 't t t', 'rows are hashed beside such an index');
alone(3, 'DELETE FROM app.found WHERE id = 4');
$r = check('--repair', 'app.found');
is("$r->{exit} " . $c->sql(3, q{SELECT count(*) FROM app.found WHERE app.plain(v) = 'v4'}), '0 1', '... compared and repaired') or diag("$r->{out}$r->{err}");
$c->sql(1, 'DROP SCHEMA app CASCADE');

# ---- repairs: only these rows, only there ----
$c->sql(1, q{
	CREATE TYPE mood AS ENUM ('sad', 'it''s "ok"');
	CREATE TYPE pair AS (a text, b numeric);
	CREATE TABLE hard (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, u int UNIQUE, d int UNIQUE DEFERRABLE INITIALLY DEFERRED, twice int GENERATED ALWAYS AS (u * 2) STORED)});
$c->settle;
alone(3, 'ALTER TABLE hard ADD gone int; ALTER TABLE hard DROP gone');
$c->sql(1, q{
	ALTER TABLE hard ADD m mood[], ADD p pair, ADD f float8, ADD at timestamptz, ADD i interval, ADD b bytea, ADD t text, ADD j json, ADD x xml, ADD e int;
	INSERT INTO hard (u, d, m, p, f, at, i, b, t, j, x) SELECT g, g, ARRAY['sad', 'it''s "ok"', NULL]::mood[], ROW('a,"(\' || g, 1.10)::pair, 1.0 / g, 'epoch'::timestamptz + g * '1.000001 s'::interval,
		g * '-1 mon 3 days -0.5 s'::interval, decode(md5(g::text), 'hex'), CASE g % 4 WHEN 0 THEN '' WHEN 1 THEN NULL WHEN 2 THEN E'\\N\\\\\t\n' ELSE 'NULL' END, '{"a" :  1, "a":2}', 'x<b/>' FROM generate_series(1, 20) g;
	CREATE TABLE child (id int PRIMARY KEY, hard int REFERENCES hard ON DELETE CASCADE);
	INSERT INTO child SELECT g, g FROM generate_series(1, 20) g;
	CREATE ROLE shop;
	CREATE FUNCTION mine(int) RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN RETURN current_user = 'shop'; END $$;
	CREATE DOMAIN own_id AS int CHECK (mine(VALUE));
	CREATE TABLE owned (id own_id PRIMARY KEY, v int CHECK (mine(v)));
	ALTER TABLE owned OWNER TO shop;
	SET ROLE shop;
	INSERT INTO owned SELECT g, g FROM generate_series(1, 5) g;
	RESET ROLE;
	CREATE TABLE log (what text);
	CREATE FUNCTION log() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO log VALUES (TG_OP); RETURN NULL; END $$;
	CREATE TRIGGER log AFTER INSERT OR UPDATE OR DELETE ON hard FOR EACH ROW EXECUTE FUNCTION log();
	CREATE TABLE parted (id int PRIMARY KEY, v text) PARTITION BY RANGE (id);
	CREATE TABLE parted_1 PARTITION OF parted FOR VALUES FROM (0) TO (10);
	CREATE TABLE parted_2 PARTITION OF parted FOR VALUES FROM (10) TO (20);
	INSERT INTO parted SELECT g, g FROM generate_series(1, 19) g});
$c->settle;
alone(3, q{DELETE FROM hard WHERE id < 5; UPDATE hard SET u = -u, d = -d WHERE id > 15;
	UPDATE hard SET u = 16, d = 16, t = 'wrong' WHERE id = 10; DELETE FROM parted WHERE id IN (3, 13); DELETE FROM owned WHERE id = 2});
alone(3, q{INSERT INTO bare SELECT 'row 1' FROM generate_series(1, 3); DELETE FROM bare WHERE v = 'row 2'; INSERT INTO bare VALUES ('new')});
alone(2, q{UPDATE odd SET v = NULL WHERE "a name" = 'it''s "5'});
$r = check('--repair', qw(hard owned parted bare odd));
is($r->{exit}, 0, 'rows of every kind are repaired') or diag("$r->{out}$r->{err}");
like($r->{out}, qr/hard: 10 rows repaired on n3\nhard: the same\n.*parted_1: 1 rows.*parted_2: 1 rows repaired on n3.*bare: 3 rows repaired on n3.*odd: 1 rows repaired on n2\nodd: the same\n$/s, '... and told') or diag($r->{err});
is($c->sql(3, 'SELECT (SELECT count(*) FROM log), (SELECT count(*) FROM child)'), '0|20', '... no trigger has fired, no foreign key has removed anything');
is($c->sql(3, 'SELECT count(*) FROM owned'), 5, '... what a table calls for a row has the rights of its owner');
$c->same_content('all nodes hold what most held');

$c->sql(1, q{CREATE TABLE by_json (id jsonb PRIMARY KEY, v int); INSERT INTO by_json VALUES ('null', 1);
	CREATE TABLE by_array (id int[] PRIMARY KEY, v int); INSERT INTO by_array VALUES ('[0:1]={1,2}', 1)});
$c->settle;
alone(3, 'UPDATE by_json SET v = 2; UPDATE by_array SET v = 2');
like(check('--repair', 'by_json', 'by_array')->{out}, qr/by_json: 1 rows repaired on n3.*by_array: 1 rows repaired on n3|by_array: 1 rows repaired on n3.*by_json: 1 rows repaired on n3/s, 'keys that JSON does not keep as they are');

$c->sql(1, 'CREATE TABLE hollow (); INSERT INTO hollow SELECT FROM generate_series(1, 3)');
$c->settle;
alone(3, 'DELETE FROM hollow');
$r = check('--repair', 'hollow');
is("$r->{exit} " . $c->sql(3, 'SELECT count(*) FROM hollow'), '0 3', 'a table without columns is repaired') or diag("$r->{out}$r->{err}");

# ---- what cannot be repaired ----
$c->sql(2, 'INSERT INTO local VALUES (93)');
$r = check('--repair', 'local');
ok($r->{err} =~ /is unlogged/ && $c->sql(2, 'SELECT count(*) FROM local WHERE id = 93') == 1, 'an unlogged table keeps its rows') or diag("$r->{out}$r->{err}");

$c->sql(1, 'CREATE MATERIALIZED VIEW drawn AS SELECT random()');
$c->settle;
alone(3, 'REFRESH MATERIALIZED VIEW drawn');
is(check('drawn')->{exit}, 6, 'a materialized view that differs is a difference');
$c->sql(1, 'DROP MATERIALIZED VIEW drawn');

$c->sql(1, 'CREATE TABLE other_columns (id int); INSERT INTO other_columns VALUES (1)');
$c->settle;
alone(3, 'ALTER TABLE other_columns ADD more int');
for my $args ([ 6 ], [ 1, '--repair' ])
{
	my ($exit, @how) = @$args;
	$r = check(@how, 'other_columns');
	is($r->{exit}, $exit, "a column that one node alone has is found (@how)") or diag("$r->{out}$r->{err}");
	like($r->{err}, qr/other_columns has different columns on n3 \(id integer, more integer\) and on n1 \(id integer\)/, '... and named');
}
alone(3, 'ALTER TABLE other_columns DROP more');
is(check('other_columns')->{exit}, 0, 'without it the rows are the same');

alone(2, q{UPDATE odd SET v = 'two' WHERE "a name" = 'it''s "5'});
alone(3, q{UPDATE odd SET v = 'three' WHERE "a name" = 'it''s "5'; UPDATE odd SET v = 'three' WHERE "a name" = 'it''s "6'});
$r = check('--repair', 'odd');
is($r->{exit}, 6, 'without a majority nodes stay different');
like($r->{out}, qr/odd: 1 rows repaired on n3\nodd: 1 rows differ.*\n  \{.*it's \\"5/, '... which names the row, and repairs the others') or diag("$r->{out}$r->{err}");
like($r->{err}, qr/No majority/, '... and says why');
is(join(' ', map { $c->sql($_, q{SELECT v FROM odd WHERE "a name" = 'it''s "5'}) } $c->all), 'x two three', '... and nothing is changed in it');
alone($_, q{UPDATE odd SET v = 'x'}) for 2, 3;

alone(2, 'UPDATE hard SET d = 50 WHERE id = 3');
alone(3, 'UPDATE hard SET d = 4 WHERE id = 3; DELETE FROM hard WHERE id = 4');
$r = check('--repair', 'hard');
is($r->{exit}, 1, 'a row that would break a deferrable constraint with one that is left alone');
like($r->{err}, qr/n3: ERROR:  could not create unique index "hard_d_key"\nHINT:  Nothing was changed/, '... is not copied');
alone(2, 'UPDATE hard SET d = 3 WHERE id = 3');
is(check('--repair', 'hard')->{exit}, 0, '... until a majority says what is right');

alone(3, 'DELETE FROM hard WHERE id = 1');
$c->sql(1, 'ALTER TABLE hard ENABLE ALWAYS TRIGGER log');
$c->settle;
$r = check('--repair', 'hard');
is($r->{exit}, 1, 'a trigger that would fire');
like($r->{err}, qr/n3: ERROR:  table public.hard has triggers.*\n.*Nothing was changed/, '... is told');
$c->sql(1, 'ALTER TABLE hard ENABLE TRIGGER log');

$c->sql(1, 'CREATE ROLE reader LOGIN; GRANT pg_read_all_data TO reader');
$c->settle;
$r = check('--repair', '-U', 'reader', 'hard');
is($r->{exit}, 5, 'only a superuser repairs') or diag("$r->{out}$r->{err}");
$c->sql(1, 'CREATE ROLE nobody LOGIN; GRANT SELECT ON hot TO nobody');
$c->settle;
$r = check('-U', 'nobody', 'bare', 'hot');
is("$r->{exit} $r->{out}$r->{result}", "1 hot: the same\n1 compared, 0 differ\n1 not compared: bare\n", 'a table that this role may not read keeps nobody from the next one');
like($r->{err}, qr/^HINT:  This role may not read all tables/, '... and is told once');

# ---- sessions that are in the way, connections that break ----
my $holder = $c->session(3);
$holder->run('SET mgrepl.mode = optimistic');	# its row locks stay on node 3
my $locks = q{FROM pg_stat_activity WHERE query LIKE 'LOCK TABLE ONLY public.hard%'};
my $waits = "SELECT count(*) $locks AND wait_event_type = 'Lock'";
$holder->run('BEGIN; UPDATE hard SET u = 100 WHERE id = 2');
my $run = begun('--repair', 'hard');
$c->wait_sql(3, $waits, 1);
$c->wait_sql(1, "SELECT pg_terminate_backend(pid, 60000) $locks AND state = 'idle in transaction'");
$holder->run('ROLLBACK');
$r = ended($run);
is($r->{exit}, 1, 'a connection that breaks ends a repair');
is($c->sql(3, 'SELECT count(*) FROM hard'), 19, '... which has changed nothing') or diag("$r->{out}$r->{err}");

$holder->run('BEGIN; UPDATE hard SET u = 100 WHERE id = 2');
$run = begun('--repair', 'hard');
$c->wait_sql(3, $waits, 1);
is($holder->run('COMMIT')->{sqlstate}, '40001', 'who holds a row, and waits for the repair, makes way');
$r = ended($run);
is($r->{exit}, 0, '... for it') or diag("$r->{out}$r->{err}");
$holder->quit;

# ---- more tables than one batch has ----
$c->sql(1, q{
	CREATE TABLE many (id int, v text) PARTITION BY LIST (id);
	DO $$ BEGIN
		FOR i IN 10..69 LOOP
			EXECUTE format('CREATE TABLE many_%s PARTITION OF many FOR VALUES IN (%1$s)', i);
		END LOOP;
	END $$;
	ALTER TABLE many_10 RENAME TO "NULL";
	ALTER TABLE many_11 RENAME TO "a, ""b"" \ {c}";
	INSERT INTO many SELECT g, 'small' FROM generate_series(10, 69) g;
	INSERT INTO many SELECT 20, md5(g::text) FROM generate_series(1, 5000) g});
$c->settle;
is(check('many')->{result}, "60 compared, all the same\n", 'batches compare each table once');
alone(2, q{UPDATE many SET v = 'other' WHERE id IN (10, 59, 69) OR v = md5('1')});
alone(3, q{UPDATE many SET v = 'other' WHERE id IN (11, 60)});
$r = check('many');
is($r->{result} =~ s/public\.//gr,
	qq{60 compared, 6 differ: "NULL", "a, ""b"" \\ {c}", many_20, many_59, many_60, many_69\n},
	'... and miss no difference: at their ends, under odd names, or in a large table');
is(check('--repair', 'many')->{exit}, 0, '... which is repaired');

$holder = $c->session(3);
$holder->run('SET mgrepl.mode = optimistic; BEGIN; LOCK TABLE many_30');
$run = begun('many');
my $waiter = q{FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE '%check_rows($1%'};
$c->wait_sql(3, "SELECT count(*) $waiter", 1);
is($c->sql(3, "SELECT count(*) FROM pg_locks
	WHERE pid = (SELECT pid $waiter) AND granted AND relation::regclass::text LIKE 'many%'"),
	0, 'a check that waits for a table holds no lock on the others of its batch');
$holder->quit;
is(ended($run)->{result}, "60 compared, all the same\n", '... and compares them all afterwards');

# ---- who is not there is not compared ----
$c->command(3, 'SELECT mgrepl.leave()');
$c->wait_size(2, 1, 2);
is(check('hot')->{nodes}, 'n1 n2', 'a node that has left is not said to be the same');

done_testing();
