# With mgrepl.cluster_locks on, whoever has locked something holds off all nodes at once,
# as on one server, also when nothing is written.

use strict;
use warnings;

use MgCluster;
use Test::More;

MgLogs::expect(qr/advisory locks apply only to this node/, qr/there is no transaction in progress/);

my $jobs = 60;

# Transparent sessions ignore mgrepl.cluster_locks.
my $c = MgCluster->new(nodes => 3, mode => 'optimistic', conf => "mgrepl.cluster_locks = on\nmgrepl.inactive_timeout = 5s\n", setup => qq{
CREATE TABLE t (id int PRIMARY KEY, v int NOT NULL DEFAULT 0);
INSERT INTO t SELECT generate_series(1, 9);
CREATE TABLE parted (id int PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE part PARTITION OF parted FOR VALUES FROM (1) TO (100);
INSERT INTO parted SELECT generate_series(1, 9);
CREATE VIEW seen AS SELECT * FROM t;
CREATE TABLE job (id int PRIMARY KEY, done bool NOT NULL DEFAULT false);
INSERT INTO job SELECT generate_series(1, $jobs);
CREATE FUNCTION mine(bigint) RETURNS void LANGUAGE internal AS 'pg_advisory_xact_lock_int8';
CREATE TABLE many AS SELECT generate_series(1, 10000) AS id;
CREATE TABLE backlog (id int PRIMARY KEY, done bool NOT NULL DEFAULT false, tries int NOT NULL DEFAULT 0) PARTITION BY RANGE (id);
CREATE TABLE backlog_1 PARTITION OF backlog FOR VALUES FROM (1) TO (2000);
CREATE TABLE backlog_2 PARTITION OF backlog FOR VALUES FROM (2000) TO (4000);
CREATE ROLE reader LOGIN;
GRANT SELECT ON t TO reader;
});
my @s = (undef, map { $c->session($_) } $c->all);

# ---- a row whose key has changed since the statement's snapshot: without a key every UPDATE does that ----
{
	my $pid = $s[1]->pid;
	my $gate = $c->session(1);
	$c->sql(1, 'CREATE TABLE keyless AS SELECT 0 AS v');
	$c->settle;
	$gate->run('SELECT pg_advisory_lock(4711)');
	$s[1]->start('SELECT v FROM keyless WHERE (SELECT pg_advisory_lock_shared(4711)) IS NOT NULL FOR UPDATE NOWAIT');
	$c->wait_sql(1, "SELECT wait_event FROM pg_stat_activity WHERE pid = $pid", 'advisory');
	$c->sql(2, 'UPDATE keyless SET v = 1');
	$c->settle;
	$s[2]->run('BEGIN; SELECT FROM keyless FOR UPDATE');
	$gate->quit;
	is($s[1]->finish->{sqlstate}, '55P03', 'the newest version of a row is locked on one node at a time');
	$s[2]->run('ROLLBACK');
	$s[1]->run('SELECT pg_advisory_unlock_all()');
}

# Node 2 waits for the statement until node 1 ends its transaction.
sub waits
{
	my ($statement, $name) = @_;
	my $pid = $s[2]->pid;

	$s[2]->start($statement);
	MgCluster::wait_for("$name: node 2 to wait", sub {
		$s[2]->finished || $c->sql(2, "SELECT count(*) FROM pg_stat_activity WHERE pid = $pid AND wait_event_type = 'Lock'") });
	ok(!$s[2]->finished, "$name: another node waits");
	$s[1]->run('COMMIT');
	my $r = $s[2]->finish;
	ok($r->{ok}, "$name: until the transaction ends") or diag($r->{err});
	$s[2]->run('COMMIT');
	return;
}

sub gives
{
	my ($node, $statement, $expected, $name) = @_;
	my $r = $s[$node]->run($statement);

	is($r->{ok} ? $r->{out} : $r->{sqlstate}, $expected, $name);
	return;
}

# ---- what waits for another node's LOCK TABLE before it has run ----
$c->sql(1, q{CREATE TABLE checked (id int);
	CREATE FUNCTION locks() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN IF NOT EXISTS (SELECT FROM t WHERE id = 1 FOR SHARE) THEN RAISE ''gone''; END IF; RETURN NULL; END';
	CREATE CONSTRAINT TRIGGER locks AFTER INSERT ON checked INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION locks()});
$s[1]->run('BEGIN; LOCK TABLE t');
$c->settle;
waits('INSERT INTO checked VALUES (1)', 'an expression of a deferred trigger');
$s[1]->run('BEGIN; LOCK TABLE t');
$c->settle;
waits('UPDATE t SET v = v WHERE (SELECT max(id) FROM checked) IN (id, v, id + v)', 'a sublink that the parser copies');
unlike(PostgreSQL::Test::Utils::slurp_file($c->node(2)->logfile), qr/you don't own a lock/, 'gives its lock back once');

# ---- a waiter has its place in a queue ----
{
	my $later = $c->session(1);
	my ($waiter, $pid) = ($s[2]->pid, $later->pid);
	my $waits = "SELECT count(*) FROM mgrepl.activity WHERE pid = %d AND waits_for LIKE '%%reserv%%'";
	my $row = 'SELECT id FROM t WHERE id = 2 FOR UPDATE';

	for ([ 'SELECT FROM t WHERE id = 1 FOR UPDATE', 'LOCK TABLE t', $row ],
		[ 'SELECT FROM t WHERE id = 1 FOR UPDATE', 'LOCK TABLE t', "$row SKIP LOCKED" ],
		[ 'SELECT pg_advisory_xact_lock_shared(3)', 'SELECT pg_advisory_xact_lock(3)', 'SELECT pg_advisory_xact_lock_shared(3)' ])
	{
		my ($held, $strong, $weak) = @$_;

		$s[1]->run("BEGIN; $held");
		$s[2]->start("BEGIN; $strong");
		$c->wait_sql(2, sprintf($waits, $waiter), 1);
		$c->settle;
		$later->start("BEGIN; $weak");
		MgCluster::wait_for('the later one', sub { $later->finished || $c->sql(1, sprintf($waits, $pid)) });
		ok(!$later->finished, "$weak does not pass $strong of another node");
		$s[1]->run('COMMIT');
		$later->run('COMMIT') if $later->finished && $later->finish;
		ok($s[2]->finish->{ok}, 'which is next');
		$s[2]->run('COMMIT');
		ok($later->finish->{ok}, 'and then it is its turn');
		$later->run('COMMIT');
	}

	$s[1]->run('BEGIN; SELECT pg_advisory_xact_lock(4)');
	$s[3]->run('BEGIN; SELECT pg_advisory_xact_lock_shared(3)');
	$s[2]->start(q{BEGIN; SET LOCAL deadlock_timeout = '1ms'; SELECT pg_advisory_xact_lock(3)});
	$c->wait_sql(2, sprintf($waits, $waiter), 1);
	$c->settle;
	gives(1, 'SELECT pg_try_advisory_xact_lock_shared(3)', 'f', 'a try does not pass a waiter');
	gives(1, q{SET LOCAL deadlock_timeout = '1ms'; SELECT 1 FROM pg_advisory_xact_lock_shared(3)}, 1, 'a transaction with other locks does, after deadlock_timeout');
	$s[$_]->run('COMMIT') for 1, 3;
	ok($s[2]->finish->{ok}, 'a place is no lock for which a waiter would have to give up');
	$s[2]->run('COMMIT');

	$s[3]->run('BEGIN; SELECT pg_advisory_xact_lock_shared(3)');
	$s[2]->start('BEGIN; SAVEPOINT s; SELECT pg_advisory_xact_lock(3)');
	$c->wait_sql(2, sprintf($waits, $waiter), 1);
	$c->sql(2, "SELECT pg_cancel_backend($waiter)");
	is($s[2]->finish->{sqlstate}, '57014', 'a waiter gives up');
	gives(1, 'SELECT 1 FROM pg_advisory_xact_lock_shared(3)', 1, 'and its place is free before its transaction ends');
	$s[2]->run('ROLLBACK; BEGIN; SELECT pg_advisory_xact_lock(4)');
	gives(2, 'SAVEPOINT s; SET LOCAL lock_timeout = 200; SELECT pg_advisory_xact_lock(3)', '55P03', 'one with another lock gives up');

	# The error reaches the client before the leader has seen the release, which takes no seqno.
	ok(MgCluster::wait_for('the place to be free',
		sub { $s[1]->run('SELECT pg_try_advisory_xact_lock_shared(3)')->{out} eq 't' }, 5), 'and leaves no place behind');
	$s[$_]->run('ROLLBACK') for 2, 3;
	$later->quit;
}

# ---- advisory locks ----
$s[1]->run('BEGIN; SELECT pg_advisory_xact_lock(7), pg_advisory_xact_lock_shared(1, 2)');
gives(2, 'SELECT pg_try_advisory_xact_lock(7)', 'f', 'an advisory lock holds off another node');
gives(2, 'SELECT pg_try_advisory_xact_lock(8)', 't', 'but one of another number does not');
gives(2, 'SELECT pg_try_advisory_xact_lock(1, 2)', 'f', 'so does a shared one');
gives(2, 'SELECT pg_try_advisory_xact_lock_shared(1, 2)', 't', 'which can be shared');
gives(1, 'SELECT pg_try_advisory_xact_lock(7)', 't', 'who has it gets it again');
waits('BEGIN; SELECT pg_advisory_xact_lock(7)', 'advisory lock');
$s[1]->run('BEGIN; SELECT mine(7)');
waits('BEGIN; SELECT pg_advisory_xact_lock(7)', 'the function by another name');
$s[1]->run('SET parallel_setup_cost = 0; SET parallel_tuple_cost = 0; SET min_parallel_table_scan_size = 0; BEGIN; SELECT pg_advisory_xact_lock(id) FROM many WHERE id = 7');
waits('BEGIN; SELECT pg_advisory_xact_lock(7)', 'above a parallel scan');
MgCluster::wait_for('the lock to be free', sub { $s[3]->run('SELECT pg_try_advisory_xact_lock(7)')->{out} eq 't' });	# a moment behind the COMMIT
like($s[3]->run('SELECT pg_advisory_lock(7), pg_advisory_unlock(7)')->{err}, qr/apply only to this node/, 'a lock of a session is not the cluster\'s, which is told');

$s[$_]->run("BEGIN; SELECT pg_advisory_xact_lock($_)") for 1, 2;
$s[$_]->start('SELECT pg_advisory_xact_lock(' . (3 - $_) . ')') for 1, 2;
my @ends = map { $s[$_]->finish->{sqlstate} // 'fine' } 1, 2;
ok((grep { $_ eq '40001' } @ends), 'nobody waits for ever for who waits for him') or diag("@ends");
$s[$_]->run('ROLLBACK') for 1, 2;

# ---- rows ----
my $take = 'SELECT id FROM %s ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED';
for my $table ('t', 'parted', 'seen')
{
	$_->run('BEGIN') for @s[ 1 .. 3 ];
	gives($_, sprintf($take, $table), $_, "$table: node $_ passes over what others have locked") for $c->all;
	gives(2, "SAVEPOINT s; SELECT id FROM $table WHERE id = 1 FOR SHARE NOWAIT", '55P03', "$table: or is told so");
	$_->run('ROLLBACK') for @s[ 1 .. 3 ];
}
$s[1]->run('BEGIN; SELECT FROM t WHERE id = 4 FOR SHARE; SAVEPOINT s; SELECT FROM t WHERE id = 4 FOR NO KEY UPDATE');
gives(1, 'SELECT id FROM t WHERE id = 4 FOR UPDATE SKIP LOCKED', 4, 'nobody passes over what he has locked himself');
$s[1]->run('ROLLBACK');
$s[1]->run('BEGIN; SELECT FROM t WHERE id = 5 FOR UPDATE; UPDATE t SET v = 5 WHERE id = 5');
waits('BEGIN; SELECT v FROM t WHERE id = 5 FOR UPDATE', 'row');
$s[1]->run('BEGIN; SELECT FROM t WHERE id = 6 FOR UPDATE; UPDATE t SET v = 6 WHERE id = 6');
$s[2]->start('SELECT v FROM t WHERE id = 6 FOR UPDATE');
$s[1]->run('COMMIT');
is($s[2]->finish->{out}, 6, 'who has waited sees what the other one has written');
$s[1]->run('BEGIN; SELECT FROM t WHERE id = 7 FOR UPDATE');
waits('UPDATE t SET v = 7 WHERE id = 7', 'a lock without a write');

# ---- tables ----
$s[1]->run('BEGIN; LOCK TABLE t IN SHARE MODE');
gives(2, 'BEGIN; LOCK TABLE seen NOWAIT', '55P03', 'a table is locked on another node');
$s[2]->run('ROLLBACK');
waits('INSERT INTO t VALUES (100)', 'table');
$s[1]->run('BEGIN; LOCK TABLE seen');
waits('INSERT INTO t VALUES (101)', 'table below a view');
$s[1]->run('BEGIN; LOCK TABLE parted');
waits('INSERT INTO part VALUES (50)', 'partition');
$s[1]->run('BEGIN; LOCK TABLE t IN EXCLUSIVE MODE');
waits('SELECT FROM t WHERE id = 8 FOR UPDATE SKIP LOCKED', 'a row of a table that is locked exclusively');
$s[1]->run('BEGIN; LOCK TABLE t IN EXCLUSIVE MODE; UPDATE t SET v = 8 WHERE id = 8');
$c->sql(2, 'SET mgrepl.sync_wait = on; SELECT 1');	# node 2 knows of the lock before the query begins
waits('SELECT FROM t WHERE id = 9 FOR UPDATE', '... and written to');
$s[1]->run('BEGIN; SELECT FROM t WHERE id = 9 FOR SHARE');
$c->sql(2, 'CREATE TABLE numbered (id serial)');
$c->settle;
$s[2]->run('BEGIN; TRUNCATE numbered RESTART IDENTITY');
$c->refuses(1, q{SET lock_timeout = 100; ALTER SEQUENCE numbered_id_seq RENAME TO other_name}, '55P03', qr/lock timeout/, 'a sequence that another node restarts is not renamed meanwhile', no_hint => 1);
$s[2]->run('ROLLBACK');
gives(2, 'BEGIN; LOCK TABLE t IN EXCLUSIVE MODE NOWAIT', '55P03', "a row's lock keeps another node from locking its table exclusively");
gives(2, 'ROLLBACK; BEGIN; LOCK TABLE t IN SHARE MODE; ROLLBACK', '', 'but not from a lock that lets it pass on one server');
$s[1]->run('ROLLBACK');
$s[1]->run('SET ROLE reader; BEGIN');
gives(1, 'LOCK TABLE t', '42501', 'who may not lock a table does not');
ok($c->try(2, q{SET lock_timeout = '5s'; INSERT INTO t VALUES (102)})->{ok}, 'nor keep others from it');
$s[1]->run('ROLLBACK; RESET ROLE');

# ---- a queue ----
my $dir = PostgreSQL::Test::Utils::tempdir();
PostgreSQL::Test::Utils::append_to_file("$dir/work.sql", qq{BEGIN;
SELECT id AS job FROM job WHERE NOT done ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED \\gset
\\if :{?job}
\\echo :job
UPDATE job SET done = true WHERE id = :job;
\\endif
COMMIT;
\\unset job
} x $jobs);
my @workers = map {
	my $node = $c->node($_ % 3 + 1);
	my %w = (out => '', err => '');
	$w{run} = IPC::Run::start([ 'psql', '-XAqt', '-h', $node->host, '-p', $node->port, '-d', 'postgres', '-f', "$dir/work.sql" ], '<', '/dev/null', '>', \$w{out}, '2>', \$w{err});
	\%w } 1 .. 6;
$_->{run}->finish for @workers;
is(join(' ', sort { $a <=> $b } map { split /\n/, $_->{out} } @workers), join(' ', 1 .. $jobs), 'six workers on three nodes do each job once');
is(join("\n", grep { !/no rows returned/ } map { split /\n/, $_->{err} } @workers), '', 'and none has to do it again');

# A worker whose snapshot is behind by more jobs than it may have locks.  A cursor keeps the snapshot.
sub behind
{
	my ($query, $meanwhile, $expected, $name) = @_;

	$c->sql(1, 'DELETE FROM backlog; INSERT INTO backlog SELECT generate_series(1, 1200)');
	$c->wait_sql(2, 'SELECT count(*), sum(tries) FROM backlog WHERE NOT done', '1200|0');
	$s[2]->run("BEGIN; DECLARE next CURSOR FOR $query");
	$c->sql(1, "$meanwhile; UPDATE backlog SET tries = 1 WHERE id = 1101");
	$c->wait_sql(2, 'SELECT tries FROM backlog WHERE id = 1101', 1);
	gives(2, 'FETCH next', $expected, $name);
	gives(3, 'SELECT FROM backlog WHERE id = 1101 FOR UPDATE NOWAIT', '55P03', "$name: the job that it gets is locked on all nodes") if $expected eq '1101|1';
	$s[2]->run('ROLLBACK');
	return;
}
my $next = 'SELECT id, tries FROM backlog WHERE NOT done ORDER BY id LIMIT 1 FOR UPDATE';
my $done = 'UPDATE backlog SET done = true WHERE id <= 1100';
behind("$next SKIP LOCKED", $done, '1101|1', 'a worker passes over jobs that are done');
behind("$next SKIP LOCKED", "$done; DELETE FROM backlog WHERE id BETWEEN 20 AND 1100", '1101|1', 'and over deleted ones');
behind('SELECT b.id, tries FROM backlog b JOIN many m USING (id) JOIN t ON t.id = 1 WHERE NOT done ORDER BY b.id LIMIT 1 FOR UPDATE OF b, t',
	$done, '1101|1', 'so does a worker that would wait, in a join');
behind($next, 'UPDATE backlog SET id = 3000 WHERE id = 1', '40001', 'a job that has moved to another partition is not passed over in silence');

# ---- limits ----
$c->sql(1, q{CREATE TABLE day (at timestamptz PRIMARY KEY); CREATE TABLE event (day date REFERENCES day); INSERT INTO day SELECT date '2000-01-01' + generate_series(1, 1002)});
gives(1, 'INSERT INTO event TABLE day', '', 'checks of a foreign key take no such locks, also if they depend on the time zone');
gives(1, 'SELECT count(*) FROM (SELECT FROM day LIMIT 1000 FOR UPDATE) d', 1000, 'a transaction can lock a thousand rows');
gives(1, 'SELECT count(pg_advisory_xact_lock(n)) FROM generate_series(1, 1002) n', '54000', 'a transaction cannot have any number of such locks');
$c->alter_system(1, 'mgrepl.lock_idle_timeout' => '100ms');
$s[1]->run('BEGIN; SELECT pg_advisory_xact_lock(9)');
ok($c->try(2, 'SELECT pg_advisory_xact_lock(9)')->{ok}, 'who stands still for too long loses them');
gives(1, 'SELECT 1', '40001', 'and is told so');

# ---- a node that leaves for a moment ----
$s[1]->run('BEGIN; SELECT pg_advisory_xact_lock(10)');
my $provider = $c->provider_pid(1);
$c->sql(1, "SELECT pg_terminate_backend($provider)");
$c->wait_new_provider(1, $provider);
$c->wait_synced(1);
gives(2, 'SELECT pg_try_advisory_xact_lock(10)', 't', 'its locks are free');
gives(1, 'COMMIT', '40001', 'and who has relied on one is told so, also if nothing is written');

# The same before the session has heard that it has the lock.
my $stopped = $s[1]->pid;
$provider = $c->provider_pid(1);
$s[1]->run('BEGIN');
$c->pause(1, 1);
$s[1]->start('SELECT pg_advisory_xact_lock(11)');
$c->wait_sql(1, "SELECT wait_event_type FROM pg_stat_activity WHERE pid = $stopped AND state = 'active'", 'Extension');
kill 'STOP', $stopped;
$c->resume(1);
MgCluster::wait_for('the lock to be taken', sub { $c->sql(2, 'SELECT pg_try_advisory_xact_lock(11)') eq 'f' });
$c->sql(1, "SELECT pg_terminate_backend($provider)");
$c->wait_new_provider(1, $provider);
$c->wait_synced(1);
gives(2, 'BEGIN; SELECT pg_try_advisory_xact_lock(11)', 't', 'a lock that its session has not heard of is free, too');
kill 'CONT', $stopped;
is($s[1]->finish->{sqlstate}, '40001', 'and not given to two');

# And when the others have gone on without it, which it does not know yet.
$s[$_]->run('ROLLBACK') for 1, 2;
$s[1]->run('BEGIN; SELECT pg_advisory_xact_lock(12)');
$c->pause(1, 1);
MgCluster::wait_for('the lock to be free', sub { $c->sql(2, 'SELECT pg_try_advisory_xact_lock(12)') eq 't' });
$s[1]->start('COMMIT');
$c->resume(1);
like($s[1]->finish->{sqlstate}, qr/^(?:40001|57P03)$/, 'who has relied on a lock while his node was cut off is told so');
$c->wait_synced(1);

# Nobody waits for a lock until the others are there again.
$s[1]->run('ROLLBACK');
$c->pause($_, 1) for 2, 3;
is($s[1]->run('SELECT pg_advisory_xact_lock(13)')->{sqlstate}, '57P03', 'a session of a node that is cut off does not wait for a lock for ever');
$c->resume($_) for 2, 3;
$c->wait_synced($_) for $c->all;

$c->same_content('all nodes hold the same');
done_testing();

END { kill 'CONT', $stopped if $stopped }
