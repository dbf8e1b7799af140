# In transparent mode, unrelated DDL runs concurrently, related DDL waits, and only a real deadlock
# ends a wait.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must);
use Test::More;

my $c = MgCluster->new(
	nodes => 2,
	mode  => 'transparent',
	calm  => 1,
	conf  => "mgrepl.retry_autocommit = 0\ndeadlock_timeout = 100ms\n",
	setup => q{
CREATE SCHEMA early;
CREATE TABLE parent (id int PRIMARY KEY, spare int);
CREATE TABLE t (id serial PRIMARY KEY, p int REFERENCES parent);
CREATE TABLE u (id serial PRIMARY KEY, p int CONSTRAINT link REFERENCES parent);
CREATE TABLE "Odd name" (id serial);
CREATE TABLE a (b_c int);
CREATE TABLE a_b (c int);
CREATE TABLE slow (id int);
CREATE TABLE part (id int) PARTITION BY LIST (id);
CREATE TABLE part1 PARTITION OF part FOR VALUES IN (1);
CREATE TABLE part2 PARTITION OF part FOR VALUES IN (2)});
my ($one, $near, $far) = map { $c->session($_) } 1, 1, 2;

sub start_waiting
{
	my ($session, $sql) = @_;
	my $where = 'WHERE NOT granted AND pid = ' . $session->pid;
	$session->start($sql);
	$c->wait_sql(1, "SELECT EXISTS (SELECT FROM mgrepl.locks $where UNION SELECT FROM pg_locks $where)", 't');
	return;
}

sub state_of { my ($r) = @_; return $r->{ok} ? 'ok' : $r->{sqlstate}; }

# This migration rolls a statement back, and then pauses.
$c->sql(1, 'CREATE DATABASE third');
my $undone = $c->in('third')->session(1);
must($undone, 'CREATE TABLE t (id int)');
must($undone, 'BEGIN; SAVEPOINT s; ALTER TABLE t ADD x int; ROLLBACK TO s; CREATE TABLE later ()');

# This migration stays open in another database, beyond the default of mgrepl.ddl_idle_timeout.
my $paused = $c->main->session(2);
must($paused, 'BEGIN; CREATE TABLE paused (id int); CREATE COLLATION wide FROM ucs_basic');

# ---- unrelated statements ----
must($one, q{BEGIN; CREATE TYPE mood AS ENUM ('a'); ALTER TABLE t ADD m mood, ADD CHECK (id > 0);
	CREATE TABLE fresh (id serial PRIMARY KEY); DROP TABLE slow CASCADE});
my $unrelated = q{
CREATE TABLE new_N (id serial PRIMARY KEY, p int REFERENCES parent);
CREATE INDEX ON new_N (p);
CREATE TYPE kind_N AS ENUM ('a');
CREATE FUNCTION one_N() RETURNS int RETURN 1;
ALTER TABLE u ADD k kind_N, ADD UNIQUE (k);
ALTER TABLE u DROP k CASCADE;
CREATE VIEW view_N AS TABLE new_N;
COMMENT ON TABLE new_N IS 'unlike t';
CREATE ROLE role_N;
GRANT SELECT ON new_N TO role_N;
ALTER TABLE new_N RENAME TO old_N;
DROP VIEW view_N;
DROP TABLE old_N CASCADE};
my $patience = 'SET lock_timeout = ' . 1000 * MgCluster::limit_s(5);
is($c->try(1, "$patience; BEGIN;" . $unrelated =~ s/_N/_1/gr . '; COMMIT')->{err}, '',
	'a migration passes an unrelated one');
is($c->try(2, "$patience;" . $unrelated =~ s/_N/_2/gr)->{err}, '',
	'and so do single statements on another node');
is(state_of($one->run('COMMIT')), 'ok', 'the first migration commits last');

# ---- related statements ----
for (
	[ 'CREATE TABLE twice ()', q{CREATE TYPE twice AS ENUM ()}, '42710' ],
	[ 'CREATE INDEX same ON t (p)', 'CREATE INDEX IF NOT EXISTS same ON u (p)', 'ok' ],
	[ 'CREATE TABLE gen (id int PRIMARY KEY)', 'CREATE TABLE gen_pkey ()', '42P07' ],
	[ 'CREATE ROLE twice', 'CREATE ROLE twice', '42710' ],
	[ 'CREATE TABLE uses (r fresh[])', 'DROP TABLE fresh', '2BP01' ],
	[ q{CREATE DOMAIN d int DEFAULT nextval('"Odd name_id_seq"')}, 'DROP TABLE "Odd name"', '2BP01' ],
	[ 'SET LOCAL search_path = early, public; CREATE TABLE public.m (m mood)',
		'CREATE TABLE early.mood ()', 'ok' ])
{
	my ($open, $other, $expected) = @$_;
	must($one, "BEGIN; $open");
	is(state_of($near->run("SET lock_timeout = 20; $other")), '55P03', "$other waits on the same node");
	start_waiting($far, $other);
	must($one, 'COMMIT');
	is(state_of($far->finish), $expected, 'and on another node');
}
must($near, 'RESET lock_timeout');

must($one, 'BEGIN; SET LOCAL mgrepl.mode = optimistic; CREATE TABLE early.uses (r gen)');
is(state_of($far->run('SET lock_timeout = 100; DROP TABLE gen')), '55P03', 'an optimistic mention counts');
must($far, 'RESET lock_timeout');
must($one, 'COMMIT');

# The name of an index on an expression is known only after the statement.
must($one, 'BEGIN; CREATE INDEX ON a (b_c, abs(b_c))');
start_waiting($far, 'CREATE INDEX ON a_b (c, abs(c))');
$c->wait_sql(1, q{SELECT count(*) FROM mgrepl.locks WHERE locktype = 'object' AND NOT granted}, 1);
must($one, 'COMMIT');
is(state_of($far->finish), '40001', 'of two equal generated names, the later one fails');

# ---- roles, schemas, functions and types ----
must($one, q{
CREATE ROLE owners; CREATE ROLE team IN ROLE owners; CREATE ROLE app IN ROLE team;
CREATE ROLE readers; CREATE ROLE keeper; CREATE ROLE unused;
CREATE SCHEMA shop AUTHORIZATION owners; CREATE SCHEMA closed; CREATE SCHEMA tools; CREATE SCHEMA empty;
GRANT USAGE ON SCHEMA tools TO team;
CREATE FUNCTION tools.inner_step(n int) RETURNS int IMMUTABLE RETURN n;
CREATE FUNCTION tools.outer_step(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 1+tools.inner_step(n)';
CREATE FUNCTION spare_step() RETURNS int RETURN 1;
CREATE TYPE tools.size AS ENUM ('s');
CREATE TABLE shop.big (n int, w int, s tools.size); CREATE INDEX ON shop.big (tools.outer_step(n));
INSERT INTO shop.big VALUES (1); ALTER TABLE shop.big OWNER TO owners;
CREATE TABLE kept (n int); ALTER TABLE kept OWNER TO keeper;
CREATE TABLE staging (n int); CREATE MATERIALIZED VIEW summary AS SELECT 1;
CREATE TABLE refs (r regrole, s regnamespace, f regprocedure)});
my $database = $c->sql(1, 'SELECT current_database()');
must($one, q{BEGIN; REFRESH MATERIALIZED VIEW summary; CREATE INDEX ON kept (n); CREATE SCHEMA pending;
	GRANT USAGE ON SCHEMA pending TO readers;
	SET LOCAL ROLE app; SET LOCAL search_path = "$user", absent, closed, shop, public;
	CREATE TABLE added (); CREATE INDEX ON big (w)});

my @pass = split /;\s+/, qq{CREATE ROLE login_N LOGIN IN ROLE app; GRANT readers TO login_N;
REVOKE app FROM login_N; ALTER GROUP team ADD USER login_N; ALTER ROLE login_N CREATEDB;
ALTER ROLE app PASSWORD 'secret'; ALTER ROLE CURRENT_USER RESET work_mem; COMMENT ON ROLE app IS 'x';
GRANT ALL ON DATABASE $database TO login_N; REVOKE CREATE ON DATABASE $database FROM login_N;
ALTER DATABASE $database SET work_mem = '5MB'; ALTER DATABASE $database CONNECTION LIMIT 99;
GRANT ALL ON SCHEMA shop TO login_N; REVOKE CREATE ON SCHEMA shop FROM login_N;
GRANT SELECT ON staging TO login_N;
CREATE SCHEMA tenant_N CREATE TABLE items (id serial PRIMARY KEY, label text) CREATE VIEW v AS TABLE items;
CREATE DOMAIN tenant_N.positive int CHECK (VALUE > 0); ALTER DOMAIN tenant_N.positive SET NOT NULL;
REVOKE ALL ON SCHEMA tenant_N FROM PUBLIC; GRANT SELECT ON ALL TABLES IN SCHEMA tenant_N TO app;
ALTER DEFAULT PRIVILEGES IN SCHEMA tenant_N GRANT SELECT ON TABLES TO app;
ALTER DEFAULT PRIVILEGES FOR ROLE keeper GRANT SELECT ON TABLES TO readers;
ALTER VIEW tenant_N.v OWNER TO keeper; CREATE STATISTICS tenant_N.both_of ON id, label FROM tenant_N.items;
CREATE TABLE moved_N (k kind_N); ALTER TYPE kind_N ADD VALUE 'b'; ALTER TABLE moved_N SET SCHEMA tenant_N;
ALTER SCHEMA tenant_N OWNER TO keeper; ALTER SCHEMA tenant_N RENAME TO former_N; DROP SCHEMA former_N CASCADE;
ALTER TYPE kind_N RENAME TO sort_N; DROP TYPE sort_N;
CREATE OR REPLACE FUNCTION one_N() RETURNS int RETURN 2; ALTER FUNCTION one_N STABLE;
REVOKE ALL ON FUNCTION one_N FROM PUBLIC; COMMENT ON FUNCTION tools.outer_step IS 'x'; DROP FUNCTION one_N;
REASSIGN OWNED BY login_N TO keeper; DROP OWNED BY login_N;
ALTER ROLE login_N RENAME TO gone_N; DROP ROLE gone_N};
my @wait = split /;\s+/, qq{REVOKE team FROM app; REVOKE owners FROM team; DROP ROLE team;
ALTER GROUP team DROP USER app; ALTER ROLE app NOINHERIT; ALTER ROLE app RENAME TO other;
CREATE ROLE other ROLE app; ALTER ROLE keeper SUPERUSER; DROP ROLE readers; DROP OWNED BY readers;
REASSIGN OWNED BY owners TO keeper; ALTER DATABASE $database OWNER TO keeper;
REVOKE ALL ON DATABASE $database FROM PUBLIC;
CREATE SCHEMA pending; CREATE SCHEMA absent; CREATE SCHEMA AUTHORIZATION app; ALTER SCHEMA empty RENAME TO absent;
GRANT USAGE ON SCHEMA closed TO team; REVOKE USAGE ON SCHEMA tools FROM team;
ALTER SCHEMA shop OWNER TO keeper; ALTER SCHEMA tools OWNER TO keeper; DROP SCHEMA tools CASCADE;
GRANT SELECT ON ALL TABLES IN SCHEMA shop TO keeper;
ALTER DEFAULT PRIVILEGES FOR ROLE app GRANT SELECT ON TABLES TO keeper;
ALTER DEFAULT PRIVILEGES FOR ROLE app IN SCHEMA shop GRANT SELECT ON TABLES TO keeper;
CREATE OR REPLACE FUNCTION tools.outer_step(n int) RETURNS int RETURN 0; DROP FUNCTION tools.inner_step;
REVOKE ALL ON FUNCTION tools.outer_step FROM PUBLIC; ALTER TYPE tools.size OWNER TO keeper};

for my $i (1, 2)
{
	my $session = $c->session($i);
	must($session, $patience);
	is(state_of($session->run(s/_N/_$i/gr)), 'ok', "node $i: $_ passes the migrations") for @pass;
	must($session, 'SET lock_timeout = 50');
	is(state_of($session->run($_)), '55P03', "node $i: $_ waits") for @wait;
	$session->quit;
}

start_waiting($near, 'CREATE COLLATION waits FROM ucs_basic');
start_waiting($far, 'GRANT readers TO app');
is($c->try($_, "$patience; SET ROLE app; CREATE TABLE shop.passes_$_ (); RESET ROLE; TRUNCATE staging")->{err},
	'', "node $_: nothing queues behind a statement that waits") for 1, 2;
is(join(' ', map { state_of($_) } $one->run('COMMIT'), $near->finish, $far->finish), 'ok ok ok',
	'the migration commits, and then its waiters');

for my $joins ('CREATE ROLE joins IN ROLE app', 'GRANT team TO keeper', 'ALTER GROUP team ADD USER keeper')
{
	must($one, "BEGIN; $joins");
	is(state_of($far->run('BEGIN; SET LOCAL lock_timeout = 500; REVOKE USAGE ON SCHEMA tools FROM team')),
		'55P03', "REVOKE waits for the member that $joins adds");
	must($_, 'ROLLBACK') for $one, $far;
}
must($one, 'BEGIN; SET LOCAL client_min_messages = error; DROP SCHEMA IF EXISTS closed, '
		. join ', ', map { "s$_" } 1 .. 1100);
cmp_ok($c->sql(1, 'SELECT count(*) FROM pg_locks WHERE pid = ' . $one->pid), '<', 100,
	'a long list of schemas does not fill the lock table');
must($one, 'ROLLBACK');

for ([ r => 'unused', 'ROLE' ], [ s => 'empty', 'SCHEMA' ], [ f => 'spare_step()', 'FUNCTION' ])
{
	my ($column, $name, $kind) = @$_;
	must($one, "BEGIN; INSERT INTO refs ($column) VALUES ('$name')");
	must($far, "DROP $kind $name");
	is(state_of($one->run('COMMIT')), '40001', "a row cannot name a dropped $kind");
}

# ---- the cluster's own locks cause no deadlock ----
must($one, 'BEGIN; CREATE COLLATION wide FROM ucs_basic');
start_waiting($far, 'ALTER TABLE u ADD x int');
must($one, 'ALTER TABLE u ADD y int; COMMIT');
is(state_of($far->finish), 'ok', 'a statement that waits for a key holds no table');

must($far, 'BEGIN; INSERT INTO u DEFAULT VALUES');
must($one, 'BEGIN; ALTER TABLE a ADD z int; GRANT SELECT ON u TO PUBLIC');
start_waiting($one, 'ALTER TABLE u ADD z int; COMMIT');
is(state_of($far->run('COMMIT')) . state_of($one->finish), 'okok', 'GRANT stops no writer');

for ([ 'parent VALUES (1)', 'ALTER TABLE u DROP CONSTRAINT link' ],
	[ 't DEFAULT VALUES', q{ALTER TYPE mood RENAME VALUE 'a' TO 'b'} ])
{
	my ($row, $sql) = @$_;
	must($far, "BEGIN; INSERT INTO $row");
	start_waiting($one, $sql);
	is(state_of($far->run('COMMIT')) . state_of($one->finish), 'okok', "$sql waits for a writer");
}

my $waits_locally = 'SELECT cardinality(pg_blocking_pids(' . $one->pid . ')) > 0';
for my $sql ('CREATE INDEX ON parent (spare)', 'LOCK parent IN SHARE MODE')
{
	must($far, 'BEGIN; SELECT FROM parent FOR UPDATE');
	start_waiting($near, 'UPDATE parent SET spare = 1');
	$one->start("BEGIN; $sql; COMMIT");
	$c->wait_sql(1, $waits_locally);
	is(join(' ', map { state_of($_) } $far->run('UPDATE parent SET spare = 2; COMMIT'),
			$near->finish, $one->finish), 'ok ok ok', "a writer overtakes $sql, which waits for it");
}

my $upgrades = $c->session(1);
must($upgrades, 'INSERT INTO parent VALUES (2); BEGIN; SELECT FROM parent WHERE id = 2 FOR UPDATE');
start_waiting($far, 'SELECT FROM parent ORDER BY id FOR UPDATE');
start_waiting($near, 'UPDATE parent SET spare = 3 WHERE id = 1');
$one->start('BEGIN; LOCK parent IN SHARE MODE; COMMIT');
$c->wait_sql(1, $waits_locally);
is(join(' ', map { state_of($_) } $upgrades->run('UPDATE parent SET spare = 3 WHERE id = 2; COMMIT'),
		map { $_->finish } $far, $near, $one), 'ok ok ok ok', 'and so does one on the same node');

# ---- a wait for a reserved table is in the wait graph ----
must($far, 'BEGIN; INSERT INTO a VALUES (1)');
must($one, q{BEGIN; SET LOCAL deadlock_timeout = '1h'; CREATE INDEX ON part1 (id)});
start_waiting($one, 'ALTER TABLE a ADD w int; COMMIT');
is(state_of($far->run('INSERT INTO part VALUES (1)')), '40P01', 'a deadlock is found');
must($far, 'ROLLBACK');
is(state_of($one->finish), 'ok', 'and has one victim');

# ---- several sessions of one node wait for another node ----
my @waiters = ($near, map { $c->session(1) } 1, 2);
my $pids = join ', ', map { $_->pid } @waiters;
must($one, 'BEGIN; CREATE COLLATION first FROM ucs_basic');
start_waiting($far, 'BEGIN; CREATE COLLATION second FROM ucs_basic');
start_waiting($waiters[$_], "CREATE COLLATION waiter$_ FROM ucs_basic") for keys @waiters;
must($one, 'COMMIT');
is(state_of($far->finish), 'ok', 'another node takes over the definitions');
ok($c->wait_sql(1, "SELECT count(*) FROM mgrepl.locks WHERE NOT granted AND pid IN ($pids)", 3),
	'its waiters queue in the cluster, where timeouts and deadlock detection apply');
must($far, 'COMMIT');
is(join(' ', map { state_of($_->finish) } @waiters), 'ok ok ok', 'and then run');

# ---- timeouts ----
$c->wait_sql(2, q{SELECT now() > state_change + '11.5s' FROM pg_stat_activity WHERE pid = } . $paused->pid, 't');
is(state_of($paused->run('COMMIT')), 'ok', 'a migration may pause');
is($c->in('third')->try(2, "$patience; INSERT INTO t VALUES (1)")->{err}, '',
	'DDL that was rolled back stops no writer');
is(state_of($undone->run('COMMIT')), 'ok', 'and sets no time limit for its transaction');

must($one, 'BEGIN; CREATE TABLE forgotten ()');
is($c->try(2, 'SET mgrepl.ddl_wait_timeout = 50; CREATE TABLE forgotten ()')->{sqlstate}, '55P03',
	'an explicit mgrepl.ddl_wait_timeout applies');
$c->alter_system(1, 'mgrepl.ddl_idle_timeout' => 500);
must($far, 'CREATE TABLE forgotten ()');
is(state_of($one->run('COMMIT')), '40001', 'and so does an explicit mgrepl.ddl_idle_timeout');

$c->same_content('the nodes are equal');
done_testing();
