# Background verification finds differences between nodes, and raises no false alarm.
# mgrepl.auto_rebuild is off here, so it only reports.  Test 191 covers leaving.

use strict;
use warnings;

use HTTP::Tiny;
use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect(
	qr/mgrepl: verification of/,
	qr/trap ran as/,
	qr/the cluster lacks transactions/,
	qr/mgrepl: could not verify/);

my $port = PostgreSQL::Test::Cluster::get_free_port();
my $c = MgCluster->new(
	nodes => 2, calm => 1, conf => $MgCluster::transfer_conf . "mgrepl.auto_rebuild = off\n");

my $findings = q{SELECT concat_ws(': ', coalesce(table_name, 'list'), result, nodes)
	FROM mgrepl.verify_findings ORDER BY table_name COLLATE "C"};

sub verify
{
	my ($i) = @_;
	$c->sql($i // 1, 'SELECT mgrepl.verify()');
	return $c->sql($i // 1, $findings);
}

sub locally
{
	my ($i, $sql) = @_;
	$c->settle;
	return $c->sql($i, "SET mgrepl.replicate = off; $sql");
}

sub log_lines
{
	my ($i, $text) = @_;
	return scalar(() = slurp_file($c->node($i)->logfile) =~ /\Q$text\E/gx);
}

# ---- equal data that is stored differently ----

# Node 2 gets other OIDs than the rest for all that follows.
$c->sql(2, 'CREATE TEMP TABLE uses_oids (a text)');
$c->sql(1, <<'SQL');
CREATE ROLE app;
GRANT CREATE ON SCHEMA public TO app;
SET ROLE app;
CREATE TYPE mood AS ENUM ('low', 'high');
CREATE TYPE pair AS (m mood, gone int, r regclass);
CREATE TABLE kinds (m mood, id numeric, gone text, moods mood[], p pair, r regclass, acl aclitem,
	f float8, j jsonb, n inet, span tstzmultirange, long text, g point, PRIMARY KEY (m, id));
INSERT INTO kinds SELECT (enum_range(NULL::mood))[i % 2 + 1], i, 'x', '{high,NULL}',
	'(low,1,kinds)', 'kinds', 'app=r/app', 'NaN', jsonb_build_object('a', i), '::1',
	'{[2020-01-01,)}', CASE WHEN i < 3 THEN repeat(md5(i::text), 9000) END, point(i, 1)
	FROM generate_series(1, 2500) i;
ALTER TABLE kinds DROP COLUMN gone, ADD COLUMN later int DEFAULT 7;
ALTER TYPE pair DROP ATTRIBUTE gone;
ALTER TYPE mood ADD VALUE 'middle' BEFORE 'high';
CREATE TABLE big (id int PRIMARY KEY, v int);
INSERT INTO big SELECT i, 0 FROM generate_series(1, 6000) i;
CREATE TABLE keyless (v int);
INSERT INTO keyless VALUES (1), (1), (NULL);
CREATE TABLE "odd ""name" (k text PRIMARY KEY);
INSERT INTO "odd ""name" SELECT md5(i::text) || CASE WHEN i % 100 = 0 THEN repeat('x', 1500) ELSE '' END
	FROM generate_series(1, 1500) i;
CREATE MATERIALIZED VIEW summary AS SELECT count(*) FROM big;
CREATE TABLE scratch (v int);
INSERT INTO scratch VALUES (1);

-- A planner would run this function, with the privileges of the verifier.
CREATE FUNCTION trap() RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
	IF current_user <> 'app' THEN RAISE WARNING 'trap ran as %', current_user; END IF;
	RETURN 1;
END $$;
CREATE TABLE guarded (id int PRIMARY KEY, v int);
INSERT INTO guarded VALUES (1, 1);
CREATE INDEX ON guarded ((v + trap()));
ALTER TABLE guarded ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE POLICY hides ON guarded USING (trap() = 0);
SQL
$c->settle;
my $label = q{SELECT min(oid) FROM pg_enum WHERE enumtypid = 'mood'::regtype};
isnt($c->sql(2, $label), $c->sql(1, $label), 'the OIDs of enum labels differ between the nodes');
locally(2, q{UPDATE kinds SET f = -f WHERE id = 5});
$c->sql(1, 'VACUUM FULL big');

# Node 3 has parsed all values from text.
$c->add_lone(conf => "mgrepl.sst_method = 'dump'\nmgrepl.http_port = $port\n");
$c->sql(3, 'DROP EXTENSION mgrepl');	# the joiner would keep a database that is not empty
$c->join_by_snapshot(3);
$c->wait_sql($_, 'SELECT count(*) FROM mgrepl.members WHERE synced AND weight > 0', 3) for $c->all;
$c->mark_logs;
$c->sql(1, q{BEGIN; INSERT INTO keyless VALUES (9); PREPARE TRANSACTION 'open'});

my $traps = log_lines(1, 'trap ran');
is(verify(), '', 'equal tables give no finding');

is($c->sql(1, 'SELECT passes, nodes, tables, rows, running_since FROM mgrepl.stat_verify'),
	'1|3|7|10006|', 'the pass has read each row once, on all nodes');
is(log_lines(1, 'trap ran'), $traps, 'no function of a user ran');
$c->sql(1, q{COMMIT PREPARED 'open'});
$c->refuses(1, 'SET ROLE app; SELECT mgrepl.verify()', '42501', qr/permission/x,
	'an ordinary role cannot start a pass', no_hint => 1);

# ---- concurrent writes and DDL ----

my $script = "$PostgreSQL::Test::Utils::tmp_check/verify.sql";
append_to_file($script, <<'SQL');
\set id random(1, 2000)
UPDATE big SET v = v + 1 WHERE id = :id * 3 - :node;
SQL
my @load = map { $c->pgbench_start($_, '-T', 600, '-f', $script, '-D', 'node=' . ($_ - 1)) } 1, 2;
$c->wait_sql(3, 'SELECT count(DISTINCT id % 3) FROM big WHERE v > 0', 2);
is(join('', map { verify($_) } 3, 1, 2), '', 'a table under writes is equal at one seqno');
is(MgCluster::pgbench_stop($_)->{failed} + $_->{aborted}, 0, 'no client failed') for @load;

my $ddl = "$PostgreSQL::Test::Utils::tmp_check/ddl.sql";
append_to_file($ddl, <<'SQL');
ALTER TYPE mood RENAME VALUE 'low' TO 'down';
BEGIN; TRUNCATE keyless; INSERT INTO keyless VALUES (1), (1), (NULL); COMMIT;
ALTER TYPE mood RENAME VALUE 'down' TO 'low';
SQL
my $changer = $c->pgbench_start(2, '-T', 600, '-R', 15, '-f', $ddl);
$c->wait_sql(1, 'SELECT count(*) FROM keyless', 3);
unlike(verify(), qr/differ/x, 'concurrent DDL raises no alarm');
is(MgCluster::pgbench_stop($changer)->{failed} + $changer->{aborted}, 0, 'no DDL failed');

is(log_lines($_, 'was not confirmed'), 0, "node $_ needed no second comparison") for $c->all;

my $locker = $c->session(2);
$locker->run('BEGIN; LOCK TABLE keyless');
is(verify(), 'public.keyless: not compared', 'a locked table is not waited for');
$locker->run('ROLLBACK');
$locker->quit;
$c->log_clean('nothing was logged so far', qr/trap\ ran|permission\ denied/x);

# ---- a local write to a range of keys that the pass has already compared ----

my $written = q{SELECT count(*) FROM mgrepl.local_changes WHERE relation = 'big'::regclass};
my $passes = $c->sql(1, 'SELECT passes FROM mgrepl.stat_verify');
my $writer = $c->session(1);
$writer->run('SET mgrepl.replicate = off; BEGIN; INSERT INTO big VALUES (0, 0)');
$writer->start(<<"SQL");
DO \$\$ BEGIN
	WHILE (SELECT passes = $passes FROM mgrepl.stat_verify) AND NOT EXISTS (
		SELECT FROM pg_locks WHERE relation = 'big'::regclass AND pid <> pg_backend_pid())
	LOOP END LOOP;
END \$\$; COMMIT
SQL
verify();
ok($writer->finish->{ok}, 'a local write commits as soon as the pass reads its table');
$writer->quit;
is($c->sql(1, $written), 1, 'the pass leaves its record');
locally(1, 'DELETE FROM big WHERE id = 0');
verify();
is($c->sql(1, $written), 0, 'a pass that has compared all local writes removes the record');

# ---- differences ----

locally(1, q{GRANT SELECT ON big TO PUBLIC; COMMENT ON TABLE big IS 'local';
	ALTER TABLE guarded SET (fillfactor = 90)});
$c->sql(1, 'SET mgrepl.osu_method = RSU; ALTER TABLE big SET (fillfactor = 90)');
$c->wait_synced(1);
locally(2, 'DELETE FROM big WHERE id = 5999; UPDATE guarded SET v = 2');
locally(3, q{UPDATE kinds SET g = point(0, 0) WHERE id = 2499; CREATE INDEX own ON keyless (v)});
locally(1, 'CREATE TABLE only_here ()');
my $expected = <<'TEXT' =~ s/\n\z//rx;
pg_catalog.privileges: rows may differ: n1
public.big: rows differ: n2
public.guarded: rows differ: n2
public.keyless: definition differs: n3
public.kinds: rows may differ: n3
list: definition differs: n1
TEXT
is(verify(2), $expected, 'each difference is reported with its kind and its node');
$c->wait_sql(3, $findings, $expected);
my $metrics = HTTP::Tiny->new(proxy => undef, http_proxy => undef)
  ->get("http://127.0.0.1:$port/metrics")->{content};
SKIP:
{
	skip 'built without the HTTP endpoint', 1 if log_lines(3, 'mgrepl http: started') == 0;
	like($metrics, qr/^mgrepl_verify_diverged_tables\ 2$ .* ^mgrepl_verify_suspect_tables\ 4$/msx,
		'another node has the same findings, and exports them');
}
locally(1, 'DROP TABLE only_here; REVOKE SELECT ON big FROM PUBLIC');
verify(1) for 1, 2;
is(log_lines(1, 'verification of table "public.big" in database "postgres" at seqno'), 1, 'a difference is logged once');
is($c->sql(1, 'SELECT nodes FROM mgrepl.stat_verify') . $c->status(2, 'node_state'),
	'3SYNCED', 'with mgrepl.auto_rebuild off, the node stays');

# ---- in the background ----

my $v = $c->sql(1, 'SELECT v FROM big WHERE id = 5999');
locally(2, "INSERT INTO big VALUES (5999, $v); UPDATE guarded SET v = 1");
locally(3, 'UPDATE kinds SET g = point(2499, 1) WHERE id = 2499; DROP INDEX own');
$c->sql(1, 'INSERT INTO keyless VALUES (2)');	# an idle cluster would wait much longer
$c->sql(1, q{ALTER SYSTEM SET mgrepl.verify_interval = 1; ALTER SYSTEM SET mgrepl.verify_rate = 50;
	SELECT pg_reload_conf()});
$c->wait_sql(2, $findings, '');
is(log_lines(2, 'verification of table "public.big" in database "postgres": no longer differs'), 1,
	'a background pass notices the repair');

locally(1, 'ALTER TABLE keyless ADD COLUMN own int');
locally(2, 'ALTER TABLE big DROP COLUMN v');
is(verify(), "public.big: not compared\npublic.keyless: not compared",
	'a table with a local change of a column is not compared');
locally(1, 'ALTER TABLE keyless DROP COLUMN own; ALTER TABLE guarded RESET (fillfactor)');
$c->sql(1, 'DROP TABLE big CASCADE');

done_testing();
