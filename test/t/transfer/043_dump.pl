# Snapshots by statements (mgrepl.sst_method = 'dump'): the exported snapshot is
# exactly that of its GTID; an empty server is filled under load and joins without
# a restart; one that is not empty is refused; one that is killed in the middle
# keeps nothing, and joins at the second try.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(qr/mgrepl: snapshot:/, qr/dropped by another node contains local objects/);

# Only the load of a single database is one transaction that leaves nothing behind.
my $c = MgCluster->new(nodes => 2, databases => '', conf => $MgCluster::transfer_conf, setup => q{
CREATE ROLE keeper LOGIN PASSWORD 'secret';
ALTER ROLE keeper SET search_path = public, pg_catalog;
CREATE ROLE readers;
GRANT readers TO keeper;
CREATE ROLE copier SUPERUSER LOGIN;
CREATE TYPE mood AS ENUM ('sad', 'ok', 'happy');
CREATE TABLE t (id int PRIMARY KEY, n int NOT NULL DEFAULT 0, gone int, m mood DEFAULT 'ok', v text);
ALTER TABLE t DROP COLUMN gone;
INSERT INTO t (id, v) SELECT g, repeat('x', 200) FROM generate_series(1, 20000) g;
CREATE UNIQUE INDEX t_expr ON t ((lower(v) || id));
CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES t, s serial);
INSERT INTO child (id, parent) SELECT g, g FROM generate_series(1, 100) g;
ALTER TABLE child OWNER TO keeper;
CREATE TABLE counter (id int PRIMARY KEY, n int NOT NULL);
INSERT INTO counter SELECT g, 0 FROM generate_series(1, 64) g;
CREATE EXTENSION citext VERSION '1.5';	-- whose unique values are hashed otherwise than those of 1.6
CREATE FUNCTION like_a_dump() RETURNS void LANGUAGE plpgsql AS $$BEGIN
CREATE EXTENSION IF NOT EXISTS citext WITH SCHEMA public;
END$$;
CREATE FUNCTION replaced(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT 1';	-- pg_dump would have these columns computed anew
CREATE TABLE "It's made" (id int PRIMARY KEY, gone int, "a, b" int GENERATED ALWAYS AS (replaced(id)) STORED, t text);
ALTER TABLE "It's made" DROP COLUMN gone;
CREATE TABLE made_too (of int REFERENCES "It's made") INHERITS ("It's made");
CREATE TABLE made_in_parts (id int, v int GENERATED ALWAYS AS (replaced(id)) STORED) PARTITION BY LIST (id);
CREATE TABLE made_part PARTITION OF made_in_parts DEFAULT;
INSERT INTO "It's made" (id, t) VALUES (1, E'\\\\.');
INSERT INTO made_too (id, of) VALUES (2, 1);
INSERT INTO made_in_parts VALUES (1);
CREATE OR REPLACE FUNCTION replaced(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT 2';
CREATE TABLE "g
--exclude-table-data=child
--exclude-table-data=" (a int, b int GENERATED ALWAYS AS (a) STORED);
ALTER ROLE ALL SET lock_timeout = '1h';
CREATE TABLE doubles (a int NOT NULL);
CREATE TABLE laxer () INHERITS (doubles);
DO $$ BEGIN ALTER TABLE laxer ALTER a DROP NOT NULL; INSERT INTO laxer VALUES (NULL); EXCEPTION WHEN invalid_table_definition THEN END $$;	-- not from PostgreSQL 18 on
INSERT INTO doubles VALUES (1), (1);
CREATE MATERIALIZED VIEW grouped AS SELECT id, n, count(*) FROM counter GROUP BY id;	-- pg_dump makes it behind the key
CREATE TABLE twice (a int NOT NULL) PARTITION BY RANGE (a);
CREATE TABLE twice_all PARTITION OF twice DEFAULT;
INSERT INTO twice VALUES (1), (1);
CREATE UNIQUE INDEX of_twice ON ONLY twice (a);
CREATE TABLE heard (tag text);
CREATE FUNCTION hears() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.heard VALUES (tg_tag); END';
CREATE TABLE cleared (id int PRIMARY KEY);
CREATE TABLE state (id int PRIMARY KEY, what text);
INSERT INTO state VALUES (1, 'empty');
CREATE VIEW sums AS SELECT sum(n) FROM counter;
CREATE FUNCTION twice(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT 2 * $1';
CREATE MATERIALIZED VIEW "As ""it"" was" AS SELECT id, random() AS r, E'\\\\.\\n\\\\.' AS v, n FROM child JOIN counter USING (id);	-- pg_dump would compute it anew
CREATE UNIQUE INDEX ON "As ""it"" was" (id);
CREATE INDEX ON "As ""it"" was" (twice(id)) WHERE n = 0;
CREATE MATERIALIZED VIEW of_another AS SELECT sum(r), clock_timestamp() AS made FROM "As ""it"" was";
CREATE MATERIALIZED VIEW not_filled AS SELECT 1 AS a WITH NO DATA;
SELECT lo_from_bytea(4711, 'a large object');	-- for which pg_dump would commit in the middle
SELECT lo_put(4711, 100000, 'behind a hole');
COMMENT ON LARGE OBJECT 4711 IS E'it''s \\\\ :large';
ALTER LARGE OBJECT 4711 OWNER TO keeper;
GRANT SELECT ON LARGE OBJECT 4711 TO PUBLIC;
GRANT UPDATE ON LARGE OBJECT 4711 TO readers WITH GRANT OPTION;

-- names and values that are commands of psql, or of SQL, where they are not quoted
CREATE ROLE "O'Neil \ ""x""; -- \! touch was_here" LOGIN VALID UNTIL '2038-01-19 03:14';
CREATE ROLE hostile LOGIN;
GRANT CREATE ON DATABASE postgres TO hostile;
SELECT set_config('search_path', E'a;\\\\!\\\\touch>was_here;\\\\q, "two, \"\" of\\n them"', false);
ALTER ROLE hostile SET search_path FROM CURRENT;
SELECT set_config('search_path', 'a;CREATE/**/ROLE/**/made_by_a_dump/**/SUPERUSER;--', false);
ALTER ROLE hostile IN DATABASE postgres SET search_path FROM CURRENT;
RESET search_path;
ALTER ROLE hostile SET my.thing = E'\\n\\\\! touch was_here\\n'':source';
-- what is loaded can change settings, as the scripts of some extensions do
CREATE FUNCTION settles() RETURNS bool LANGUAGE plpgsql AS $$BEGIN ALTER DATABASE postgres SET bytea_output = 'hex'; RETURN true; END$$;
CREATE TABLE settled (id int PRIMARY KEY CHECK (settles()));
INSERT INTO settled VALUES (1);
ALTER DATABASE postgres SET bytea_output = 'escape';
ALTER DATABASE postgres OWNER TO keeper;
ALTER DATABASE postgres CONNECTION LIMIT 500;
COMMENT ON DATABASE postgres IS E'it''s \\\\! touch was_here';
COMMENT ON ROLE keeper IS 'keeps';
COMMENT ON SCHEMA public IS NULL;
CREATE DATABASE "O'ther \! touch was_here" OWNER keeper LC_COLLATE 'C' CONNECTION LIMIT 7;
ALTER DATABASE "O'ther \! touch was_here" SET work_mem = '5MB';
ALTER ROLE readers IN DATABASE "O'ther \! touch was_here" SET work_mem = '6MB';
GRANT CREATE ON DATABASE "O'ther \! touch was_here" TO readers;
COMMENT ON DATABASE "O'ther \! touch was_here" IS 'other';
GRANT SET ON PARAMETER log_min_messages TO keeper WITH GRANT OPTION;
});

# Rows that only one node writes: no certification is lost, every seqno is a commit.
# A transaction block locks first; the refused attempt of a single statement would use a seqno.
sub script
{
	my ($name, $text) = @_;
	PostgreSQL::Test::Utils::append_to_file("$PostgreSQL::Test::Utils::tmp_check/$name.sql", $text);
	return "$PostgreSQL::Test::Utils::tmp_check/$name.sql";
}
my @counting = map { script("count$_", "\\set c random(" . (32 * $_ - 31) . ', ' . 32 * $_ . ")\nBEGIN;\nUPDATE counter SET n = n + 1 WHERE id = :c;\nCOMMIT;\n") } 1, 2;
my $mixed = script('mixed', <<'END');
\set id random(1, 5000)
\set c random(1, 64)
BEGIN;
UPDATE t SET n = n + 1, m = 'happy' WHERE id = :id;
UPDATE counter SET n = n + 1 WHERE id = :c;
COMMIT;
END

# ---- the snapshot is exactly at its GTID ----
# Each seqno is one commit, which adds 1 to the counters, or an export: so the sum tells the seqno.
my $donor = $c->session(1);
my @limits = grep { $c->major >= 17 || $_ ne 'transaction_timeout' } qw(statement_timeout idle_session_timeout idle_in_transaction_session_timeout transaction_timeout);
$donor->run("SET $_ = '1h'") for @limits;
ok($donor->run(q{SELECT gtid FROM mgrepl.donate('nobody')})->{ok}, 'a session donates');
is($donor->run("SELECT " . join ' || ', map { "current_setting('$_')" } @limits)->{out}, '0' x @limits, 'what limits the time of clients does not end it');
my @load = map { $c->pgbench_start($_, '-f', $counting[ $_ - 1 ], '-T', 600, '-c', 4) } 1, 2;
my $reader = $c->session(1);
my (@wrong, $first, $last);
my $exports = 0;
MgCluster::wait_for('snapshots under load', sub {
	my $r = $donor->run("BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY;\nSELECT snapshot || ' ' || gtid FROM mgrepl.export_snapshot()");
	my ($snapshot, $seqno) = $r->{out} =~ /(\S+) \S+:(\d+)$/ or die "no export: $r->{err}";
	my $sum = $reader->run("BEGIN ISOLATION LEVEL REPEATABLE READ;\nSET TRANSACTION SNAPSHOT '$snapshot';\nSELECT sum(n) FROM counter;\nCOMMIT")->{out};
	$donor->run('COMMIT');
	$first //= $seqno - $sum;
	$last = $seqno;
	push @wrong, "seqno $seqno has " . ($sum - ($seqno - $first - $exports)) . ' commits too many' if $sum != $seqno - $first - $exports;
	return ++$exports >= 30 && $last > $first + 300;
});
for (@load)
{
	MgCluster::pgbench_stop($_);
	is($_->{rc}, 0, "clients of node $_->{node} see no error") or diag($_->{err});
}

# ---- TRUNCATE keeps to no snapshot: a table that looks empty, and was not, is never exported ----
my $clear = script('clear', <<'END');
UPDATE state SET what = 'clearing' WHERE id = 1;
TRUNCATE cleared;
UPDATE state SET what = 'empty' WHERE id = 1;
BEGIN;
INSERT INTO cleared SELECT generate_series(1, 10);
UPDATE state SET what = 'full' WHERE id = 1;
COMMIT;
END
my ($good, $late) = (0, 0);
my @wrong_rows;
{
	# A transparent TRUNCATE would wait for the donor, and the reader behind it, until its timeout.
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;
	@load = $c->pgbench_start(2, '-f', $clear, '-T', 600, '--max-tries', 1000, '--rate', 20);
}
$c->wait_sql(1, 'SELECT what FROM state', 'full');
MgCluster::wait_for('snapshots of a table that is cleared', sub {
	my $r = $donor->run("BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY;\nSELECT 'it is ' || snapshot FROM mgrepl.export_snapshot()");
	if (my ($snapshot) = $r->{out} =~ /it is (\S+)/)
	{
		my $seen = $reader->run("BEGIN ISOLATION LEVEL REPEATABLE READ;\nSET TRANSACTION SNAPSHOT '$snapshot';\nSELECT what || (SELECT count(*) FROM cleared) FROM state;\nCOMMIT")->{out};
		if (!$donor->run('SELECT 1')->{ok} || $seen eq '')
		{
			$late++;	# the donor's locks are gone and the snapshot with them, or the reader was rolled back: nothing counts
		}
		elsif ($seen =~ /^(?:full10|empty0|clearing0|clearing10)$/)
		{
			$good++;
		}
		else
		{
			push @wrong_rows, $seen;
		}
	}
	else
	{
		$late++;
	}
	$donor->run('ROLLBACK');
	return $good >= 20;
});
is(MgCluster::pgbench_stop($_)->{rc}, 0, 'the table was cleared throughout') for @load;
is("@wrong_rows", '', "no snapshot shows a table empty that was not ($good seen, $late not given)");

# ---- pg_dump finds and writes things under the names of the moment ----
$c->sql(1, q{CREATE SCHEMA live; CREATE TYPE live.label AS ENUM ('a'); CREATE TYPE live.pair AS (a int, b int); CREATE FUNCTION live.f() RETURNS int RETURN 1; CREATE ROLE named});
for my $sql (q{ALTER TYPE live.label RENAME VALUE 'a' TO 'b'}, 'ALTER TYPE live.pair DROP ATTRIBUTE a', 'ALTER FUNCTION live.f SET SCHEMA public',
	'ALTER ROLE named RENAME TO renamed', 'ALTER SCHEMA live RENAME TO old')
{
	$c->settle;
	$donor->run("BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY;\nSELECT * FROM mgrepl.export_snapshot()")->{ok} or die 'no export';
	$c->refuses(1, "SET lock_timeout = 50; $sql", '55P03', qr/lock timeout/, 'a statement of the donor that renames waits for the dump', no_hint => 1) if $sql =~ /^ALTER SCHEMA/;
	$c->sql(2, $sql);
	$c->settle;
	is($donor->run('SELECT 1')->{sqlstate}, '40001', "the snapshot is over behind $sql");
	$donor->run('ROLLBACK');
}
$c->sql(1, 'DROP SCHEMA old CASCADE');

# ---- a child that has columns of its own in front of what its parent got later ----
my $heir = 'CREATE TABLE heir (own int, id int) INHERITS (parent, other_parent)';
$c->sql(1, "CREATE TABLE parent (id int, a text); CREATE TABLE other_parent (b int, a text); $heir; ALTER TABLE parent ADD later int");
like($donor->run("BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY;\nSELECT * FROM mgrepl.export_snapshot()")->{err}, qr/change the column order of table "(?:public\.)?heir"/,
	'a dump would put them in another order: refused');
$donor->run('ROLLBACK');
$c->sql(1, "DROP TABLE heir; $heir; INSERT INTO heir (id, own, later, a) VALUES (1, 2, 3, 'four')");

# ---- a table from before the cluster, whose rows a dump would put into other partitions ----
$c->sql($_, 'SET mgrepl.replicate = off; CREATE TABLE moods (m mood) PARTITION BY HASH (m)') for 1, 2;
like($donor->run("BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY;\nSELECT * FROM mgrepl.export_snapshot()")->{err}, qr/rows of table "moods" to different partitions/,
	'an enum that is hashed: refused');
$donor->run('ROLLBACK');
$c->sql(1, 'DROP TABLE moods');
$donor->quit;
$reader->quit;
note("snapshots were exported under load: $exports, over " . ($last - $first) . ' seqnos');
is("@wrong", '', 'each has exactly what its position says');
$c->refuses(1, 'BEGIN; SELECT * FROM mgrepl.export_snapshot()', '55000', qr/not a donor session/, 'only a donor\'s session exports');

# ---- a server whose database is not empty ----
is($c->try(1, 'CREATE UNIQUE INDEX CONCURRENTLY of_doubles ON doubles (a)')->{sqlstate}, '23505', 'an index stays invalid');
$c->try(1, 'CREATE UNIQUE INDEX CONCURRENTLY of_doubles_too ON twice_all (a)');
$c->sql(1, 'ALTER INDEX of_twice ATTACH PARTITION of_doubles_too');
$c->sql(1, 'CREATE EVENT TRIGGER hears ON ddl_command_end EXECUTE FUNCTION hears(); ALTER EVENT TRIGGER hears ENABLE ALWAYS');
my $new = $c->add_lone(conf => "mgrepl.sst_method = 'dump'\nmgrepl.sst_conninfo = 'user=copier'\n");
my ($postmaster) = $c->processes($new);
my $join = "SELECT mgrepl.join('gcomm://" . $c->address(1) . "')";
$c->sql($new, 'CREATE TABLE mine (id int PRIMARY KEY)');
my $r = $c->refuses($new, $join, '55000', qr/not empty \(table (?:public\.)?mine\)/, 'a database that is not empty is refused');
like($r->{hint}, qr/Drop|basebackup/, 'the hint says what to do');
is($c->status($new, 'node_state'), 'OPEN', 'it is in no cluster');
ok($c->try($new, 'INSERT INTO mine VALUES (1); DROP TABLE mine')->{ok}, 'it takes writes as before');
my $writer = $c->session($new);
$writer->run("SET mgrepl.replicate = off;\nBEGIN;\nCREATE TABLE mine (id int PRIMARY KEY)");
my $refused = $c->session($new);
$refused->start($join);
$c->wait_sql($new, q{SELECT phase FROM mgrepl.transfer_progress WHERE role = 'joiner'}, 'choosing a donor');
$c->refuses($new, 'CREATE TABLE other (id int)', '57P03', qr/joining/, 'nothing new is written while the transfer begins');
$writer->run('COMMIT');
like($refused->finish->{err}, qr/not empty \(table (?:public\.)?mine\)/, 'what was being written meanwhile is waited for');
$c->wait_sql($new, q{SELECT phase FROM mgrepl.transfer_progress WHERE role = 'joiner'}, 'failed');
$c->sql($new, 'DROP TABLE mine');
$_->quit for $writer, $refused;
$c->refuses($new, q{BEGIN; SELECT mgrepl.adopt_position('3b1b2f0c-7a50-4b0d-9a60-8a5a6d3f2b11:7')}, '55000', qr/no dump/, 'a position is adopted in a transfer only');

# ---- loaded under load, and killed in the middle ----
sub loading
{
	$c->wait_sql($new, q{SELECT phase FROM mgrepl.transfer_progress WHERE role = 'joiner'}, 'copying');
	$c->wait_sql($new, q{SELECT count(*) > 0 FROM pg_stat_activity WHERE application_name LIKE 'mgrepl sst%' AND backend_xid IS NOT NULL AND wait_event_type = 'Lock'}, 't');
	return;
}

# The load waits for this lock in the middle, when it comes to constraints.
my $holder = $c->session($new);
$holder->run("BEGIN;\nLOCK TABLE pg_catalog.pg_constraint IN SHARE MODE");
@load = map { $c->pgbench_start($_, '-f', $mixed, '-T', 600, '-c', 2, '--max-tries', 100000) } 1, 2;

$r = $c->try($new, $join);
like($r->{err}, qr/NOTICE:.*being loaded into this server/s, 'join() says what will happen');
loading();
$c->refuses($new, 'CREATE TABLE other (id int)', '57P03', qr/joining/, 'the server takes no writes meanwhile');
my ($joiner) = split /\n/, $c->sql($new, q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'mgrepl joiner'});
kill 'TERM', $joiner;
$c->wait_sql($new, q{SELECT phase FROM mgrepl.transfer_progress WHERE role = 'joiner'}, 'failed');
$c->wait_sql($new, q{SELECT count(*) FROM pg_stat_activity WHERE application_name LIKE 'mgrepl sst%'}, 0);
is($c->sql($new, q{SELECT count(*) FROM pg_class WHERE relname IN ('t', 'counter', 'child', 'sums')}), 0, 'killed in the middle: nothing is left of it');
is($c->sql($new, q{SELECT count(*) FROM pg_replication_origin}) . $c->sql($new, q{SELECT count(*) FROM pg_roles WHERE rolname = 'keeper'}), '00', 'neither position nor roles');
$c->wait_sql($new, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'OPEN');

ok($c->try($new, $join)->{ok}, 'the server is killed while it loads');
loading();
$c->kill_node($new);

# A part of the dump takes longer than clients may: at the large objects it waits for a lock.
my $limit_s = 3;
$c->sql(1, join ';', map { "ALTER ROLE copier SET $_ = '${limit_s}s'" } @limits);
$c->settle(1, 2);
my @held = map { $c->session($_) } 1, 2;
$_->run("SET mgrepl.replicate = off;\nBEGIN;\nLOCK TABLE pg_catalog.pg_largeobject") for @held;
$c->start_node($new);
MgCluster::wait_for('a reader of large objects that has waited for longer', sub {
	return grep { $c->sql($_, q{SELECT count(*) FROM pg_locks JOIN pg_stat_activity USING (pid)
		WHERE relation = 'pg_largeobject'::regclass AND NOT granted AND application_name LIKE 'mgrepl sst%' AND waitstart < clock_timestamp() - interval '4 s'}) > 0 } 1, 2;
});
$_->quit for @held;
($postmaster) = $c->processes($new);
$c->wait_synced($new);
is(($c->processes($new))[0], $postmaster, 'it goes on by itself after the restart, and the server does not restart for it');
for (@load)
{
	MgCluster::pgbench_stop($_);
	is($_->{rc}, 0, "clients of node $_->{node} see no error") or diag($_->{err});
}
$c->wait_size(3);
$c->same_content('a dump under load');
is($c->sql($new, q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'of_doubles'::regclass}), 'f', 'an invalid index has come along');
is($c->sql($new, q{SELECT pg_partition_root('of_doubles_too')}), 'of_twice', 'with its parent');
$c->sql(1, $_) for 'DROP EVENT TRIGGER hears', 'DELETE FROM doubles', 'REINDEX INDEX of_doubles';
$c->settle;
is($c->sql($new, q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'of_doubles'::regclass}), 't', 'and becomes valid with those of the others');
is($c->sql($new, q{SELECT sum("a, b") + (SELECT sum(v) FROM made_in_parts) FROM "It's made"}), 3, 'generated columns have the values of the donor');
is($c->sql($new, q{INSERT INTO made_in_parts VALUES (2) RETURNING v}), 2, 'and are generated from then on');
is($c->sql(1, q{SELECT string_agg(rolname || coalesce(rolpassword, '-'), ',' ORDER BY rolname) FROM pg_authid WHERE rolname IN ('keeper', 'readers')}),
	$c->sql($new, q{SELECT string_agg(rolname || coalesce(rolpassword, '-'), ',' ORDER BY rolname) FROM pg_authid WHERE rolname IN ('keeper', 'readers')}), 'roles and their passwords');
is($c->sql($new, q{SELECT pg_has_role('keeper', 'readers', 'member') || (SELECT setconfig::text FROM pg_db_role_setting WHERE setrole = 'keeper'::regrole)}),
	'true{"search_path=public, pg_catalog"}', 'memberships and settings of roles');
is($c->sql($new, q{SELECT count(*) FROM pg_roles WHERE rolname = 'made_by_a_dump'}) . (-e $c->node($new)->data_dir . '/was_here' ? 'ran' : ''), '0',
	'nothing in a name or a value is a command');
for my $what (
	[ 'roles with odd names', q{SELECT string_agg(rolname || coalesce(extract(epoch FROM rolvaliduntil)::text, ''), ',' ORDER BY rolname) FROM pg_roles} ],
	[ 'their settings', q{SELECT string_agg(entry, '|' ORDER BY setrole::regrole::text, entry) FROM pg_db_role_setting, unnest(setconfig) AS entry} ],
	[ 'rights on the database', q{SELECT string_agg(entry::text, '|' ORDER BY entry::text) FROM pg_database, unnest(datacl) AS entry WHERE datname = 'postgres'} ])
{
	is($c->sql($new, $what->[1]), $c->sql(1, $what->[1]), $what->[0]);
}

# ---- it is a member like any other ----
for my $write ([ $new, q{UPDATE t SET m = 'sad', v = 'from the new one' WHERE id = 1} ], [ 1, 'UPDATE t SET n = n + 1 WHERE id = 1' ],
	[ $new, 'ALTER TABLE t ADD COLUMN more int DEFAULT 7' ], [ 2, 'INSERT INTO t (id, more) VALUES (0, 8)' ])
{
	$c->sql(@$write);
	$c->settle;
}
$c->sql(1, 'REFRESH MATERIALIZED VIEW CONCURRENTLY "As ""it"" was"');
$c->same_content('and it writes');
$c->node($new)->stop('immediate');
$c->sql(1, 'UPDATE counter SET n = n + 1');
$c->start_node($new);
$c->wait_synced($new);
$c->same_content('after a crash');

$c->log_clean('nothing unexpected in the logs', qr/unique index "of_doubles|mgrepl: snapshot: |invalid snapshot identifier|snapshot "\S+" does not exist|25P01|25P02|57P03|57P01|55000|55P03|57014|starting up|shutting down|terminating (?:connection|background worker)|provider|canceling|broken|client|terminated by signal/i);
done_testing();
