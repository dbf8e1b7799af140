# Other nodes start long DDL while its origin is still running it.  The trial keeps its guarantee,
# and a statement that fails stops on all nodes.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must);
use Test::More;

local $ENV{MGREPL_TEST_PIECE_BYTES} = 10_000;

my $c = MgCluster->new(nodes => 3, calm => 1, mode => 'transparent', fixed_leader => 1,
	conf => "autovacuum = off\n", setup => <<'SQL');
CREATE TABLE t (id int PRIMARY KEY, v int);
INSERT INTO t SELECT g, g % 1000 FROM generate_series(1, 2000) g;
CREATE TABLE small (id int PRIMARY KEY);
INSERT INTO small VALUES (1);
CREATE TABLE marks (id serial PRIMARY KEY);
CREATE TABLE child (id int REFERENCES small);
CREATE MATERIALIZED VIEW mv AS SELECT generate_series(1, 2000);
CREATE ROLE stranger;
CREATE FUNCTION on_port(id int, port int, action text) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
	IF id = 7 AND port IN (0, current_setting('port')::int) THEN EXECUTE action; END IF;
	RETURN id;
END $$;
SQL
my $ahead = q{pg_stat_activity WHERE backend_type = 'mgrepl applier ahead'};

# Waits until an applier ahead has changed something on each node.  Returns their transaction IDs.
sub wait_started
{
	my @nodes = @_;

	$c->wait_sql($_, "SELECT count(backend_xid) FROM $ahead", 1) for @nodes;
	return map { $c->sql($_, "SET mgrepl.sync_wait = off; SELECT max(backend_xid::text) FROM $ahead") } @nodes;
}

sub wait_stopped
{
	my @nodes = @_;

	$c->wait_sql($_, "SELECT count(backend_xid) FROM $ahead", 0) for @nodes;
	return;
}

sub on_all
{
	my ($sql) = @_;

	return join ' ', map { $c->sql($_, $sql) } $c->all;
}

sub begin_with
{
	my ($sql) = @_;
	my $session = $c->session(1);

	must($session, "BEGIN; $sql");
	return $session;
}

sub end_with
{
	my ($session, $sql) = @_;

	must($session, $sql);
	$session->quit;
	return $c->settle;
}

# Commits the statements, and checks that the transactions which had started before did so.
sub starts_early
{
	my ($sql, $name) = @_;
	my $session = begin_with($sql);
	my @xids = wait_started(2, 3);

	end_with($session, 'COMMIT');
	return is(join(' ', map { $c->sql($_ + 2, "SELECT pg_xact_status('$xids[$_]')") } 0, 1),
		'committed committed', $name);
}

# A piece would have arrived before the later commit of the same node.
sub starts_at_commit
{
	my ($sql, $name) = @_;
	my $session = begin_with($sql);

	$c->sql(1, 'INSERT INTO marks DEFAULT VALUES') for 1, 2;
	$c->settle;
	is($c->sql(2, "SELECT count(backend_xid) FROM $ahead"), 0, $name);
	return end_with($session, 'COMMIT');
}

# ---- which statements start early ----

starts_early('CREATE INDEX by_v ON t (v)', 'an index build starts before COMMIT');
is(on_all(q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'by_v'::regclass}), 't t t',
	'... and all nodes have the index');
starts_early('ALTER TABLE t ALTER v TYPE bigint', 'so does a rewrite');
starts_early('ALTER TABLE t ALTER v SET NOT NULL', 'and a validation');
starts_early('CREATE TABLE copied AS SELECT * FROM t', 'and CREATE TABLE AS');
starts_early('DROP TABLE copied; CREATE TABLE copied (id int PRIMARY KEY, v int);
	INSERT INTO copied SELECT * FROM t; CREATE INDEX ON copied (v); UPDATE copied SET v = 1',
	'and a load into a new table');
is(on_all('SELECT count(*), sum(v) FROM copied'), '2000|2000 2000|2000 2000|2000', '... with all rows');
starts_early(join(';', map { "CREATE TABLE m$_ (id serial PRIMARY KEY)" } 1 .. 10), 'and a long migration');

starts_at_commit('CREATE INDEX ON small (id)', 'a short statement waits for COMMIT');
starts_at_commit('ALTER TABLE t ADD r float8 DEFAULT random()', 'so does one with volatile values');
starts_at_commit(q{SET LOCAL app.key = 'secret'; CREATE INDEX ON t (id, v)},
	'and one that could read a custom setting');

my $session = begin_with('INSERT INTO child SELECT 1 FROM generate_series(1, 2000)');
wait_started(2, 3);
end_with($session, 'ALTER TABLE child ADD w int;
	ALTER TABLE child ALTER w TYPE bigint; COMMIT');
is(on_all('SELECT count(*) FROM child'), '2000 2000 2000', 'a rewrite can follow referencing rows');

# ---- rows that replace others ----

my $reader = $c->session(2);
must($reader, 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM small');
starts_early('REFRESH MATERIALIZED VIEW mv', 'REFRESH starts early');
is($reader->run('SELECT count(*) FROM mv')->{out}, 2000, '... and an older snapshot sees the rows of all pieces');
end_with($reader, 'COMMIT');

$c->sql(1, <<'SQL');
CREATE FUNCTION refill() RETURNS trigger LANGUAGE plpgsql AS
	'BEGIN INSERT INTO copied SELECT generate_series(3001, 6000); RETURN NULL; END';
CREATE TRIGGER refill BEFORE TRUNCATE ON copied EXECUTE FUNCTION refill();
SQL
starts_early('TRUNCATE copied; INSERT INTO copied SELECT id FROM t', 'a load after TRUNCATE starts early');
is(on_all('SELECT count(*) FROM copied'), '2000 2000 2000', '... without the rows that TRUNCATE has removed');

# ---- statements that fail ----

$session = $c->session(1);
$session->start(q{CREATE INDEX never ON t (on_port(id, 0, 'SELECT pg_sleep(600)'))});
$c->wait_sql($_, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}, 1) for $c->all;
pass('all nodes run a statement at the same time');
$c->sql(1, q{SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'});
is($session->finish->{sqlstate}, '57014', 'it can be canceled');
wait_stopped(2, 3);
is($session->run('CREATE UNIQUE INDEX never ON t (v)')->{sqlstate}, '23505', 'a failing one has its own error');
is($session->run('SET ROLE stranger; CREATE INDEX never ON t (v)')->{sqlstate}, '42501',
	'so has one without the privilege');

my $port = $c->node(2)->port;
my $result = $session->run("RESET ROLE; CREATE INDEX never ON t (on_port(id, $port, 'SELECT 1 / 0'))");
like($result->{err}, qr/node "n2" cannot apply the transaction: division by zero/,
	'a statement that fails on another node is refused');
$result = $session->run("SET statement_timeout = '3s';
	CREATE INDEX never ON t (on_port(id, $port, 'SELECT pg_sleep(600)'))");
like($result->{err}, qr/statement timeout on node "n2"/, 'statement_timeout holds on another node');
$session->quit;
wait_stopped(2, 3);
is(on_all(q{SELECT to_regclass('never') IS NULL}), 't t t', 'no node has any of these indexes');

# ---- other sessions ----

$session = begin_with('ALTER TABLE t DROP r, ALTER id TYPE bigint USING id + 0');
wait_started(2, 3);
$c->sql(2, 'SET mgrepl.replicate = off; BEGIN; LOCK t; COMMIT');
$c->wait_log(2, qr/stopped applying a running transaction .*another process needs/);
end_with($session, 'COMMIT');
is(on_all('SELECT pg_typeof(id) FROM t LIMIT 1'), 'bigint bigint bigint',
	'a finished statement gives way to a local lock, and runs again at COMMIT');

my $viewer = $c->session(2);
must($viewer, 'CREATE TEMPORARY VIEW mine AS SELECT id FROM copied');
$session = begin_with('ALTER TABLE copied ALTER id TYPE bigint');
$c->wait_log(2, qr/stopped applying a running transaction .*used by a view|terminating/);
end_with($session, 'ROLLBACK');
is($viewer->run('SELECT count(*) FROM mine')->{out}, 2000,
	'a statement that is rolled back has not ended a session whose temporary view is in its way');
end_with($viewer, 'DROP VIEW mine');

my $holder = $c->session(3);
must($holder, 'SET mgrepl.replicate = off; BEGIN; LOCK copied IN ROW EXCLUSIVE MODE');
$session = begin_with('CREATE INDEX later ON copied (id, v)');
$c->wait_log(3, qr/stopped applying a running transaction .*lock timeout/);
end_with($holder, 'COMMIT');
end_with($session, 'COMMIT');
is(on_all(q{SELECT to_regclass('later')}), 'later later later',
	'the holder of a local lock is not aborted, and its node runs the statement at COMMIT');

$c->same_content('all nodes have the same rows');
done_testing();
