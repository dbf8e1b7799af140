# The end of a prepared transaction is behind all that is committed beside it.  So no
# applier may wait for one of its locks, whatever it locks that the origin has not.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(qr/prepared transaction .*is blocking replication/);

my $c = MgCluster->new(nodes => 3, calm => 1, setup => q{
CREATE TABLE parent (id int PRIMARY KEY, v int);
CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES parent, v int);
CREATE TABLE guard (id int PRIMARY KEY, v int);
CREATE TABLE shape (a int);
CREATE TABLE shaped (id int PRIMARY KEY, s shape);
CREATE TABLE emptied (a int);
CREATE TABLE log (a int);
CREATE INDEX ON log USING brin (a);	-- an applier has to give its pages back
INSERT INTO parent VALUES (1, 1);
INSERT INTO child VALUES (1, 1, 1);
INSERT INTO guard VALUES (1, 1);
INSERT INTO emptied VALUES (1);
});

# All nodes have it while the other one is still prepared, and can end that.
sub is_applied
{
	my ($name, $query, $expected) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$c->settle;
	is(join(' ', map { $c->sql($_, $query) } $c->all), join(' ', ($expected) x $c->size), $name);
	$c->sql(3, q{COMMIT PREPARED 'p'});
	$c->settle;
	return;
}

sub prepare
{
	my ($i, $sql) = @_;
	$c->sql($i, "BEGIN; $sql; PREPARE TRANSACTION 'p'");
	return;
}

prepare(1, 'LOCK TABLE guard IN SHARE MODE');
$c->sql(1, 'BEGIN; SELECT FROM guard FOR SHARE; INSERT INTO log VALUES (1); COMMIT');
is_applied('a row is locked in a table from which a prepared transaction keeps writers', 'SELECT count(*) FROM log', 1);

prepare(1, 'CREATE INDEX ON guard (v)');
$c->sql(1, 'BEGIN; LOCK TABLE guard IN SHARE MODE; INSERT INTO log VALUES (2); COMMIT');
$c->sql(1, 'BEGIN; SET LOCAL mgrepl.confirm = always; LOCK TABLE guard IN SHARE MODE; UPDATE log SET a = a; COMMIT');
is_applied('so is that table', 'SELECT count(*) FROM log', 2);

# A draft is kept if it skips such a lock, and if it is to be prepared.
$c->sql(1, 'CREATE TABLE once (a int)');
prepare(1, 'LOCK TABLE guard IN SHARE MODE');
$c->sql(1, 'BEGIN; SET LOCAL mgrepl.confirm = always; SELECT FROM guard FOR SHARE; INSERT INTO once VALUES (1); COMMIT');
is_applied('a trial that skips a lock writes its row once', 'SELECT ctid FROM once', '(0,1)');
prepare(1, 'SET LOCAL mgrepl.confirm = always; INSERT INTO once VALUES (2)');
is_applied('a trial is prepared', 'SELECT gid FROM pg_prepared_xacts', 'p');
is($c->sql($_, 'SELECT ctid FROM once WHERE a = 2'), '(0,2)', "node $_ has written its row once") for $c->all;
prepare(1, 'INSERT INTO once VALUES (3)');
$c->sql(1, 'SET mgrepl.mode = optimistic; SET mgrepl.confirm = always; BEGIN; SELECT FROM once FOR UPDATE; INSERT INTO once VALUES (4); COMMIT');
is_applied('a trial locks a table beside a prepared writer', 'SELECT ctid FROM once WHERE a = 4', '(0,4)');

{
	my $s = $c->session(1);
	$s->run('BEGIN; CREATE TABLE alike (LIKE guard INCLUDING ALL)');
	prepare(1, 'LOCK TABLE guard IN SHARE ROW EXCLUSIVE MODE');
	$s->run('COMMIT');
	is_applied('a table is copied that a prepared transaction has locked since', 'SELECT count(*) FROM alike', 0);
	$s->quit;

	$s = $c->session(3);
	my $pid = $s->pid;
	prepare(2, 'UPDATE guard SET v = v');
	$c->settle;
	$s->run('SET mgrepl.maintenance = local');
	$s->start('REINDEX INDEX CONCURRENTLY guard_pkey');
	$c->wait_sql(3, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $pid", 'Lock');
	$c->sql(1, 'CREATE TABLE alike_too (LIKE guard INCLUDING ALL)');
	is_applied('a table is copied whose REINDEX waits for a prepared writer on one node', q{SELECT count(*) FROM pg_indexes WHERE tablename = 'alike_too' AND indexdef LIKE '%(id)'}, 1);
	$s->finish;
	$s->quit;
}

prepare(1, 'ALTER TABLE parent ALTER v TYPE bigint');
$c->sql(1, 'UPDATE child SET v = 2');
is_applied('a row is changed that refers to a table which is being written anew', 'SELECT v FROM child', 2);

{
	my $s = $c->session(1);
	$s->run(q{BEGIN; INSERT INTO shaped VALUES (1, '(1)'); ROLLBACK});
	prepare(1, 'ALTER TABLE shape SET (fillfactor = 50), ALTER a SET NOT NULL');
	$s->run(q{INSERT INTO shaped VALUES (1, NULL)});
	$s->quit;
	is_applied('a row is written whose type only its session has known', 'SELECT count(*) FROM shaped', 1);
}

# The two have no key in common, and neither has seen the other.
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;	# a transparent reader would wait for the TRUNCATE
	my $further = $c;
	$c = $c->main;	# to pause its appliers
	$c->sql(1, 'CREATE TABLE emptied AS SELECT 1 AS a');
	$c->settle;
	my $s = $c->session(1);
	my $pid = $s->pid;
	$s->run('BEGIN; TRUNCATE emptied');
	$c->pause_appliers(1);
	prepare(2, "$MgCluster::unconfirmed; CREATE VIEW reads AS TABLE emptied");
	my $before = $c->status(2, 'committed_seqno');
	$s->start('COMMIT');
	$c->wait_sql(1, "SELECT count(*) FROM mgrepl.activity WHERE pid = $pid AND seqno > $before", 1);
	$c->resume(1);
	ok($s->finish->{ok}, 'a table is emptied that a transaction has read which is prepared before');
	$s->quit;
	is_applied('on all nodes', 'SELECT count(*) FROM emptied', 0);
	$c = $further;
}

$c->log_clean('nothing of that is worth a word');

# A REINDEX that is killed leaves its indexes on one node.
{
	my ($s, $old) = map { $c->session(3) } 1, 2;
	my $pid = $s->pid;
	$old->run('BEGIN; UPDATE guard SET v = v WHERE false');
	$s->start('REINDEX TABLE CONCURRENTLY guard');
	$c->wait_sql(3, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $pid", 'Lock');
	$c->sql(3, "SELECT pg_terminate_backend($pid, 10000)");
	$old->run('COMMIT');
	$old->quit;
	prepare(1, 'CREATE TABLE alike_later (LIKE guard INCLUDING ALL); CREATE SCHEMA alike CREATE TABLE one (LIKE guard INCLUDING INDEXES) CREATE TABLE two (LIKE guard INCLUDING INDEXES)');
	$c->sql(1, 'UPDATE guard SET v = 7');
	is_applied('a table is written that a prepared transaction has copied beside what a REINDEX has left', 'SELECT v FROM guard', 7);
	my $copies = q{SELECT string_agg(indexname, ' ' ORDER BY indexname) FROM pg_indexes WHERE tablename IN ('alike_later', 'one', 'two')};
	is($c->sql(3, $copies), 'alike_later_pkey alike_later_v_idx one_pkey one_v_idx two_pkey two_v_idx', 'the copies have none of that');
	$c->sql(1, 'CREATE SCHEMA hiding CREATE TABLE guard (LIKE guard INCLUDING ALL) CREATE TABLE three (LIKE guard INCLUDING ALL)');
	$c->settle;
	is($c->sql(3, q{SELECT count(*) FROM pg_indexes WHERE schemaname = 'hiding'}), 4, 'a table that hides that one has all its indexes copied');
	$c->sql(3, 'DROP INDEX guard_pkey_ccnew, guard_v_idx_ccnew');
}

$c->sql(1, 'CREATE TABLE divided (a int)');
$c->settle;
$c->sql(2, 'SET mgrepl.replicate = off; CREATE INDEX divided_own ON divided ((1 / a))');
prepare(1, 'INSERT INTO divided VALUES (1)');
$c->sql(1, 'INSERT INTO divided VALUES (0)');
is_applied('a node gives up an index of its own beside a prepared writer', 'SELECT a FROM divided', 0);
is($c->sql(2, q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'divided_own'::regclass}), 'f', 'and does not use it');
$c->sql(1, 'DROP TABLE divided');

# The role has its right to the tablespace on one node.
$c->sql($_, "SET allow_in_place_tablespaces = on; CREATE TABLESPACE there LOCATION ''") for $c->all;
$c->sql(1, 'CREATE ROLE copier; CREATE SCHEMA spaced AUTHORIZATION copier');
$c->sql(1, 'GRANT CREATE ON TABLESPACE there TO copier');
$c->sql(1, 'SET ROLE copier; CREATE TABLE spaced.t (a int PRIMARY KEY USING INDEX TABLESPACE there)');
$c->settle;
$c->sql($_, 'SET mgrepl.replicate = off; ALTER INDEX spaced.t_pkey SET TABLESPACE there') for 2, 3;
prepare(1, 'SET LOCAL ROLE copier; CREATE TABLE spaced.one (LIKE spaced.t INCLUDING INDEXES)');
$c->sql(1, 'SET ROLE copier; CREATE TABLE spaced.two (LIKE spaced.t INCLUDING INDEXES)');
is_applied('a tablespace is inherited beside a prepared transaction that has done the same', q{SELECT tablespace FROM pg_indexes WHERE indexname = 'two_pkey' AND schemaname = 'spaced'}, 'there');
$c->sql(1, 'SET ROLE copier; CREATE TABLE spaced.named () TABLESPACE there');
$c->settle;
is($c->sql(2, q{SELECT reltablespace FROM pg_class WHERE oid = 'spaced.named'::regclass}), 0, 'the right is gone behind the statement');
$c->sql(1, 'DROP SCHEMA spaced CASCADE');
$c->settle;
$c->sql($_, 'DROP TABLESPACE there') for $c->all;

# Steps of CONCURRENTLY are ordered beside prepared writers.  A node that was away builds the index at the last one.
{
	# Each node waits for its own writers.  One that comes to that late would wait for the prepared ones, too.
	my $s = $c->session(1);
	my @old = map { $c->session($_) } 1, 2;
	my @waits = map { 'SELECT count(*) FROM pg_locks WHERE NOT granted AND ' . $_->pid . ' = ANY (pg_blocking_pids(pid))' } @old;

	$c->sql(1, 'CREATE TABLE built (id int PRIMARY KEY, k int, v int) WITH (fillfactor = 50); INSERT INTO built SELECT g, g, 0 FROM generate_series(1, 9) g');
	$c->settle;
	$c->node(3)->stop;
	$_->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1') for @old;
	$s->start('CREATE UNIQUE INDEX CONCURRENTLY built_k ON built ((-k)) WHERE k < 100');
	$c->wait_sql($_, $waits[ $_ - 1 ], 1) for 1, 2;
	prepare(1, q{INSERT INTO built VALUES (10, 10, 0), (11, 100, 0); UPDATE built SET v = 1 WHERE id = 1; UPDATE built SET k = 20 WHERE id = 2;
		DELETE FROM built WHERE id = 3; INSERT INTO built VALUES (12, 3, 0)});
	$c->sql(1, q{BEGIN; INSERT INTO built VALUES (13, 13, 0); UPDATE built SET k = 40 WHERE id = 4; PREPARE TRANSACTION 'q'});
	$_->run('COMMIT') for @old;
	ok($s->finish->{ok}, 'an index is finished beside prepared writers');
	$c->start_node(3);
	$c->wait_sql(3, q{SELECT value IN ('SYNCED', 'INCONSISTENT') FROM mgrepl.status WHERE name = 'node_state'});
	is($c->status(3, 'node_state'), 'SYNCED', 'a node that was away builds it beside them') or die $c->status(3, 'node_state_reason');
	$c->sql(3, q{ROLLBACK PREPARED 'q'; COMMIT PREPARED 'p'});
	$c->settle;
	my $by_index = q{SELECT string_agg(k::text, ' ') FROM (SELECT k FROM built WHERE k < 100 AND -k < 0 ORDER BY -k) s};
	$c->wait_sql(3, "SET enable_seqscan = off; SET enable_sort = off; $by_index", '20 10 9 8 7 6 5 4 3 1');
	like($c->sql(3, "SET enable_seqscan = off; SET enable_sort = off; EXPLAIN $by_index"), qr/built_k/, 'its index has the rows that they have left');
	is($c->try(3, 'INSERT INTO built VALUES (14, 20, 0)')->{sqlstate}, '23505', 'and is unique');

	$c->node(3)->stop;
	$_->run('BEGIN; TABLE built') for @old;
	$s->start('DROP INDEX CONCURRENTLY built_k');
	$c->wait_sql($_, $waits[ $_ - 1 ], 1) for 1, 2;
	prepare(1, 'UPDATE built SET k = 50 WHERE id = 5');
	$_->run('COMMIT') for @old;
	$c->wait_sql(1, q{SELECT indislive FROM pg_index WHERE indexrelid = 'built_k'::regclass}, 'f');
	$c->sql(1, q{COMMIT PREPARED 'p'});
	ok($s->finish->{ok}, 'it is dropped beside one');
	$_->quit for @old, $s;
	$c->start_node(3);
	$c->wait_synced(3);
	$c->same_content('also on a node that was away');
}

# Both change a table that only one node has: there they cannot be beside each other.
$c->sql(2, 'SET mgrepl.replicate = off; CREATE TABLE heir () INHERITS (emptied, log)');
$c->refuses(1, 'ALTER TABLE emptied ADD b int', '55000', qr/heir/, 'the trial refuses a change that reaches a local table');
prepare(1, "$MgCluster::unconfirmed; ALTER TABLE emptied ADD b int");
$c->unconfirmed(1, 'ALTER TABLE log ADD c int');
$c->wait_sql(2, q{SELECT value FROM mgrepl.status WHERE name = 'node_state'}, 'INCONSISTENT');
like($c->status(2, 'node_state_reason'), qr/a prepared transaction has a lock/, 'a node on which two changes meet leaves, and says why');
$c->sql(3, q{COMMIT PREPARED 'p'});
$c->ends_as(2 => 'INCONSISTENT');
$c->may_differ(qr/emptied|heir/);

done_testing();
