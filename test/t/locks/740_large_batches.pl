# A batch takes one lock for a table, and blocks exactly the rows that it would block on one server.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome requests wait_released);
use PostgreSQL::Test::Utils qw(slurp_file);
use Test::More;

my $rows      = 30_000;
my $threshold = 2048;
my $c = MgCluster->new(
	nodes        => 3,
	mode         => 'transparent',
	calm         => 1,
	fixed_leader => 1,
	conf  => "mgrepl.retry_autocommit = 0\nmax_prepared_transactions = 2\ndeadlock_timeout = 100ms\n",
	setup => qq{
CREATE TABLE big (id int PRIMARY KEY, v int);
INSERT INTO big SELECT generate_series(1, $rows), 0;
CREATE TABLE t (id int PRIMARY KEY, code numeric UNIQUE, v int);
INSERT INTO t SELECT i, i, 0 FROM generate_series(1, 20) i;
CREATE TABLE child (id int PRIMARY KEY, t int REFERENCES t);
CREATE TABLE wide (id bigint PRIMARY KEY, at timestamp UNIQUE, parent int REFERENCES wide);
INSERT INTO wide VALUES (-7)});
my ($watcher, $batch, $neighbor, $other, $third) = map { $c->session($_) } 2, 2, 2, 3, 1;

# Starts SQL.  Returns true when it waits for another transaction, or false if it ends first.
# mgrepl.locks would also show a request that only waits for the answer of a batch's node.
sub start_waiting
{
	my ($session, $sql) = @_;
	my $query = 'SELECT count(*) FROM mgrepl.lock_blockers() WHERE pid = ' . $session->pid;
	my $waits = 0;

	$session->start($sql);
	MgCluster::wait_for("$sql to wait or end",
		sub { $session->finished || ($waits = must($watcher, $query)) });
	return $waits;
}

sub roll_back
{
	my (@sessions) = @_;

	must($_, 'ROLLBACK') for @sessions;
	return wait_released($watcher);
}

sub locks_of
{
	my ($session, $type) = @_;
	return must($watcher,
		"SELECT count(*) FROM mgrepl.locks WHERE locktype = '$type' AND pid = " . $session->pid);
}

sub bump { my ($where) = @_; return "UPDATE big SET v = v + 1 WHERE $where"; }

# ---- one batch ----
my $last_held = $rows - 10;
must($batch, "BEGIN; DELETE FROM big WHERE id <= $last_held");
is(locks_of($batch, 'batch'), 1, 'a large transaction takes a batch lock');
cmp_ok(locks_of($batch, 'tuple'), '<=', $threshold, '... and the leader lacks its further rows');
is(must($other, bump("id = $rows RETURNING v")), 1, 'it does not block another row');
is(outcome($other->run("SELECT FROM big WHERE id = $last_held FOR KEY SHARE NOWAIT")),
	'55P03', 'NOWAIT fails for its own row');
is(must($other, "SELECT id FROM big WHERE id > $rows - 300 ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED"),
	$last_held + 1, 'SKIP LOCKED skips exactly its rows');
ok(start_waiting($other, "INSERT INTO big VALUES ($last_held, 0)"), 'an insertion waits for its value');
is(locks_of($batch, 'tuple'), $threshold + 1, '... and the leader then knows that row');
must($batch, 'ROLLBACK');
is(outcome($other->finish), '23505', '... and finds the duplicate after a rollback');

must($batch, 'BEGIN; ' . bump('id <= 5000') . '; UPDATE t SET v = 0');
is(locks_of($batch, 'batch'), 1, 'a table with few of its rows gets no batch lock');
roll_back($batch);

# The batch meets a lock that was there before it, and one that came while it waited.
must($other, 'BEGIN; ' . bump('id = 10000'));
ok(start_waiting($batch, 'BEGIN; ' . bump('id <= 12000')), 'a batch waits for an earlier holder');
is(outcome($third->run("BEGIN; SET LOCAL lock_timeout = '1min'; " . bump('id = 10001'))),
	'', '... and holds no later row meanwhile');
must($other, 'COMMIT');
MgCluster::wait_for('the wait for the later holder', sub {
	must($watcher, 'SELECT count(*) FROM mgrepl.lock_blockers() WHERE blocker_pid = ' . $third->pid) });
must($third, 'COMMIT');
is(outcome($batch->finish) . must($batch, 'COMMIT; SELECT sum(v) FROM big WHERE id IN (10000, 10001)'),
	4, '... and loses no update');

# ---- savepoints ----
must($batch, 'BEGIN; ' . bump('id <= 5000') . '; SAVEPOINT s; ' . bump('id BETWEEN 4000 AND 15000'));
ok(start_waiting($other, 'SELECT id FROM big WHERE id = 15000 FOR UPDATE'), 'a row of a savepoint blocks');
ok(start_waiting($third, 'SELECT id FROM big WHERE id = 4500 FOR UPDATE'), '... as does an earlier one');
must($batch, 'ROLLBACK TO s');
is(outcome($other->finish), 15000, 'a rollback to the savepoint frees its rows');
is(outcome($other->run('SELECT FROM big WHERE id = 4600 FOR UPDATE NOWAIT')),
	'55P03', '... but not those that were locked before it too');
ok(!$third->finished, '... whose waiter stays');
is(outcome($batch->run('DELETE FROM big WHERE id = 4500')), '', 'the batch passes that waiter');
must($batch, 'ROLLBACK');
is(outcome($third->finish), 4500, '... which continues at the end');

# ---- two batches in one table ----
must($other, 'BEGIN; ' . bump('id % 2 = 0'));
cmp_ok(requests($batch, bump('id % 2 = 1')), '<', 12, 'a second batch needs few requests');
must($batch, 'BEGIN; ' . bump('id % 2 = 1'));
cmp_ok(locks_of($_, 'tuple'), '<=', $threshold, '... and its rows stay on its node') for $batch, $other;
ok(start_waiting($other, bump("id = $rows - 1")), 'one batch waits for a row of the other');
$batch->start(bump("id = $rows - 2"));
MgCluster::wait_for('a victim', sub { 2 == grep { $_->finished } $batch, $other });
is(join('', map { outcome($_->finish) } $batch, $other), '40P01', '... and a deadlock has one victim');
roll_back($batch, $other);

my $load = "INSERT INTO big SELECT $rows + g, 0 FROM generate_series(1, 20000) g";
$_->start("$load WHERE g % 3 = " . ($_ == $batch ? 0 : $_ == $other ? 1 : 2)) for $batch, $other, $third;
is(join('', map { outcome($_->finish) } $batch, $other, $third), '', 'three loads run side by side');
must($batch, "DELETE FROM big WHERE id > $rows");

# From here on, a transaction is a batch from its first row.
must($_, 'SET mgrepl.lock_memory = 0') for $batch, $other, $third;
my $before = must($watcher, 'SELECT sum(v) FROM big');
for (1 .. 3)
{
	$_->start('BEGIN; ' . bump('id <= 3000') . '; COMMIT') for $batch, $other, $third;
	is(join('', map { outcome($_->finish) } $batch, $other, $third), '', 'identical batches queue');
}
is(must($watcher, "SELECT sum(v) - $before FROM big"), 27_000, '... and lose no update');

my $upsert = "INSERT INTO big SELECT $rows + generate_series(1, 300), 0 ON CONFLICT (id) DO";
$batch->start("$upsert UPDATE SET v = big.v + 1");
$other->start("$upsert UPDATE SET v = big.v + 1");
is(join('', map { outcome($_->finish) } $batch, $other), '', 'so do identical upserts');
is(must($third, "$upsert NOTHING; SELECT sum(v) FROM big WHERE id > $rows"), 300, '... with one result');
must($_, 'RESET mgrepl.lock_memory') for $other, $third;

# ---- strengths ----
my @strengths = (
	[ 'KEY SHARE', 'SELECT FROM t WHERE %s FOR KEY SHARE',                    '...xx.' ],
	[ 'SHARE',     'SELECT FROM t WHERE %s FOR SHARE',                        '..xxx.' ],
	[ 'update',    'UPDATE t SET v = 1 WHERE %s',                             '.xxxx.' ],
	[ 'UPDATE',    'SELECT FROM t WHERE %s FOR UPDATE',                       'xxxxx.' ],
	[ 'delete',    'DELETE FROM t WHERE %s',                                  'xxxxx.' ],
	[ 'insert',    'INSERT INTO t SELECT id + 100, id + 100 FROM t WHERE %s', '.....x' ]);
for (@strengths)
{
	my ($name, $sql, $expected) = @$_;
	my $got = '';

	for my $probe (map { $_->[1] } @strengths)
	{
		must($batch, 'BEGIN; ' . sprintf $sql, 'id <= 10');
		must($other, 'BEGIN; ' . sprintf $probe, 'id = 20');
		$got .= start_waiting($other, sprintf $probe, 'id = 10') ? 'x' : '.';
		must($batch, 'ROLLBACK');
		$got .= outcome($other->finish) =~ s/\s//gr;
		roll_back($other);
	}
	is($got, $expected, "$name blocks what it does on one server");
}

must($batch, 'BEGIN; UPDATE t SET code = code * 1.0, id = 50 WHERE id = 1');
ok(start_waiting($other, 'INSERT INTO t VALUES (51, 1)'), 'a value that is replaced by an equal one blocks');
must($batch, 'ROLLBACK');
is(outcome($other->finish), '23505', '... and remains');

# ---- shortcuts of other nodes ----
MgCluster::wait_for('node 3 to keep the row',
	sub { requests($other, 'UPDATE t SET v = v WHERE id = 10') == 0 });
must($batch, 'BEGIN; UPDATE t SET v = v + 1 WHERE id <= 10');
ok(start_waiting($other, 'BEGIN; UPDATE t SET v = v + 1 WHERE id = 10 RETURNING v'),
	'a batch stops the node that keeps the row');
must($third, 'SET mgrepl.retry_autocommit = 1');
ok(start_waiting($third, 'UPDATE t SET v = v + 1 WHERE id = 9 RETURNING v'), '... and a single statement');
is(outcome($batch->run('COMMIT')), '', 'the batch commits');
is(outcome($other->finish) . outcome($third->finish) . outcome($other->run('COMMIT')),
	22, '... and no update is lost');

must($batch, 'BEGIN; UPDATE t SET v = v + 1 WHERE id <= 10');
must($other, 'SET mgrepl.mode = optimistic');
must($other, 'BEGIN; UPDATE t SET v = 0 WHERE id = 10');
must($batch, 'COMMIT');
is(outcome($other->run('COMMIT')), '40001', 'an optimistic writer of its row fails');
must($other, 'RESET mgrepl.mode');

# ---- foreign keys and prepared transactions ----
must($batch, 'BEGIN; INSERT INTO child SELECT g, 1 + g % 10 FROM generate_series(1, 100) g');
is(outcome($other->run('UPDATE t SET v = 0 WHERE id = 10; DELETE FROM t WHERE id = 20')),
	'', 'a load lets others update the rows that it references, and delete the rest');
ok(start_waiting($other, 'DELETE FROM t WHERE id = 10'), '... but not delete those');
is(outcome($batch->run('COMMIT')) . outcome($other->finish), '23503', '... and its references count');

my $blocked = 'SELECT 0 = ANY (pg_blocking_pids(' . $other->pid . '))';
must($batch, 'BEGIN; UPDATE t SET v = 5');
ok(start_waiting($other, 'UPDATE t SET v = v + 1 WHERE id = 19 RETURNING v'), 'a writer waits for a batch');
must($batch, q{PREPARE TRANSACTION 'p'});
$c->wait_sql(3, $blocked, 't');
must($batch, q{COMMIT PREPARED 'p'});
is(outcome($other->finish), 6, '... until that is committed as a prepared transaction');

# ---- memory ----
my $maps = '/proc/' . $c->provider_pid(2) . '/maps';
sub mapped_files { return scalar(() = slurp_file($maps) =~ m{/(?:\#\d+|long[.]\d+[.]tmp) [(]deleted[)]}g); }

must($batch, "BEGIN; SET LOCAL mgrepl.lock_memory = '10MB'; " . bump('true'));
is(outcome($other->run("SELECT FROM big WHERE id = $rows FOR UPDATE NOWAIT")) . mapped_files(),
	'55P030', 'the rows of a batch are in memory within mgrepl.lock_memory');
roll_back($batch);
must($batch, 'BEGIN; ' . bump('true'));
is(outcome($other->run("SELECT FROM big WHERE id = $rows FOR UPDATE NOWAIT")), '55P03',
	'the rows beyond it are locked too');
cmp_ok(mapped_files(), '>', 0, '... and are in files');
roll_back($batch);
ok(MgCluster::wait_for('the end of the files', sub { !mapped_files() }), '... which end with the batch');

# ---- keys that PostgreSQL's own hash functions fold into the same 32 bits ----
my $folded = q{i << 32 | i, timestamp '2000-01-01' + (i << 32 | i) * interval '1 microsecond'};
must($batch, "BEGIN; INSERT INTO wide SELECT $folded FROM generate_series(1::bigint, 3000) i");
must($other, q{BEGIN; SET LOCAL lock_timeout = '10s'});
is(outcome($other->run("INSERT INTO wide SELECT $folded FROM (VALUES (0::bigint), (4000)) v(i)")),
	'', 'a batch does not block other 64-bit values');
roll_back($other, $batch);
must($batch, "BEGIN; INSERT INTO wide SELECT $folded FROM generate_series(1::bigint, 3000) i");
ok(start_waiting($other, 'INSERT INTO wide VALUES (3000::bigint << 32 | 3000)'), '... but its own');
must($batch, 'ROLLBACK');
$other->finish;
must($batch, 'BEGIN; INSERT INTO wide VALUES (1, NULL, -7)');
is(outcome($other->run('SELECT FROM wide WHERE id = -7 FOR UPDATE NOWAIT')),
	'55P03', 'an integer still locks the equal bigint that it references');
roll_back($batch);

# ---- a new leader ----
must($batch, 'RESET mgrepl.lock_memory; UPDATE big SET v = 0 WHERE id IN (20000, 25000)');
must($batch, 'BEGIN; ' . bump('id <= 20000'));
is($c->leader(2), 1, 'node 1 leads');
$third->quit;
$c->node(1)->stop;
$third = $c->session(3);
ok(start_waiting($other, bump('id = 20000 RETURNING v')), 'the next leader finds the last row of a batch');
must($third, 'BEGIN; ' . bump('id = 25000'));
ok(start_waiting($batch, bump('id > 20000')), 'the batch learns of a lock that this leader has granted');
must($third, 'COMMIT');
is(outcome($batch->finish) . outcome($batch->run('COMMIT')) . outcome($other->finish),
	2, '... and no update is lost');
is(must($other, 'SELECT v FROM big WHERE id = 25000'), 2, '... in either row');
is($c->status(2, 'shortcut_escalation'), 0, 'no batch has escalated');

done_testing();
