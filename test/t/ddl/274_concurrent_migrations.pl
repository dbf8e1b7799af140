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
must($paused, 'BEGIN; CREATE TABLE paused (id int); CREATE SCHEMA wide');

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

must($one, 'BEGIN; CREATE INDEX ON a (b_c)');
start_waiting($far, 'CREATE INDEX ON a_b (c)');
$c->wait_sql(1, q{SELECT count(*) FROM mgrepl.locks WHERE locktype = 'object' AND NOT granted}, 1);
must($one, 'COMMIT');
is(state_of($far->finish), '40001', 'of two equal generated names, the later one fails');

# ---- the cluster's own locks cause no deadlock ----
must($one, 'BEGIN; CREATE SCHEMA wide');
start_waiting($far, 'ALTER TABLE u ADD x int');
must($one, 'ALTER TABLE u ADD y int; COMMIT');
is(state_of($far->finish), 'ok', 'a statement that waits for a key holds no table');

must($far, 'BEGIN; INSERT INTO u DEFAULT VALUES');
must($one, 'BEGIN; ALTER TABLE a ADD z int; GRANT SELECT ON u TO PUBLIC');
start_waiting($one, 'ALTER TABLE u ADD z int; COMMIT');
is(state_of($far->run('COMMIT')) . state_of($one->finish), 'okok', 'GRANT stops no writer');

for ([ 'parent VALUES (1)', 'ALTER TABLE u DROP CONSTRAINT link' ],
	[ 't DEFAULT VALUES', q{ALTER TYPE mood ADD VALUE 'b'} ])
{
	my ($row, $sql) = @$_;
	must($far, "BEGIN; INSERT INTO $row");
	start_waiting($one, $sql);
	is(state_of($far->run('COMMIT')) . state_of($one->finish), 'okok', "$sql waits for a writer");
}

for my $sql ('CREATE INDEX ON parent (spare)', 'LOCK parent IN SHARE MODE')
{
	must($far, 'BEGIN; SELECT FROM parent FOR UPDATE');
	start_waiting($near, 'UPDATE parent SET spare = 1');
	$one->start("BEGIN; $sql; COMMIT");
	$c->wait_sql(1, 'SELECT count(*) FROM pg_locks WHERE NOT granted AND pid = ' . $one->pid, 1);
	is(join(' ', map { state_of($_) } $far->run('UPDATE parent SET spare = 2; COMMIT'),
			$near->finish, $one->finish), 'ok ok ok', "a writer overtakes $sql, which waits for it");
}

my $upgrades = $c->session(1);
must($upgrades, 'INSERT INTO parent VALUES (2); BEGIN; SELECT FROM parent WHERE id = 2 FOR UPDATE');
start_waiting($far, 'SELECT FROM parent ORDER BY id FOR UPDATE');
start_waiting($near, 'UPDATE parent SET spare = 3 WHERE id = 1');
$one->start('BEGIN; LOCK parent IN SHARE MODE; COMMIT');
$c->wait_sql(1, 'SELECT count(*) FROM pg_locks WHERE NOT granted AND pid = ' . $one->pid, 1);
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
must($one, 'BEGIN; CREATE SCHEMA first');
start_waiting($far, 'BEGIN; CREATE SCHEMA second');
start_waiting($waiters[$_], "CREATE SCHEMA waiter$_") for keys @waiters;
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
