# In transparent mode, advisory locks hold across the cluster.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome start_waiting);
use Test::More;

my $c = MgCluster->new(
	nodes => 3,
	mode  => 'transparent',
	calm  => 1,
	conf  => "max_locks_per_transaction = 200\nmgrepl.stall_timeout = 1s\n",
	setup => 'CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE u (v int); CREATE ROLE someone');
my ($watcher, $two, $three) = map { $c->session($_) } 1, 2, 3;

# The node commits nothing until it is resumed.  Only appliers of the main database can be paused.
$c->main->sql(1, 'CREATE TABLE ahead ()');

sub stall
{
	my ($node) = @_;
	$c->main->pause_appliers($node);
	return $c->main->sql(1, 'INSERT INTO ahead DEFAULT VALUES');
}

sub is_free { return must($three, "SELECT pg_try_advisory_xact_lock($_[0])") eq 't'; }

must($two, 'SELECT pg_advisory_lock(-7), pg_advisory_lock(-7), pg_advisory_lock_shared(1, -2)');
ok(!is_free(-7), 'a session lock holds on another node');
ok(is_free('-1, -7'), '... but not for a pair with the same bits');
is(must($three, 'SELECT pg_try_advisory_xact_lock_shared(1, -2)'), 't', 'a shared lock is shared');
ok(!is_free('1, -2'), '... and excludes an exclusive one');

ok(start_waiting($watcher, $three, 'SELECT pg_advisory_lock(-7)'), 'a session waits');
my ($n2, $n3) = map { $c->node($_)->name } 2, 3;
is( must($watcher, q{SELECT node, locktype, key, key2, mode, granted FROM mgrepl.locks
		ORDER BY node, key}),
	join("\n", "$n2|advisory|-7||ExclusiveLock|t", "$n2|advisory|1|-2|ShareLock|t",
		"$n3|advisory|-7||ExclusiveLock|f"),
	'the view shows holders and waiters of all nodes');
$c->refuses(1, 'SET ROLE someone; TABLE mgrepl.locks', '42501', qr/permission denied/,
	'... to privileged roles only', no_hint => 1);

must($two, 'BEGIN; SELECT pg_advisory_unlock(-7); ROLLBACK');
is(must($watcher, 'SELECT count(*) FROM mgrepl.locks WHERE NOT granted'), 1, 'locks are counted');

# A snapshot that is taken with the lock must see the holder's work without a wait of its own.
stall(3);
must($two, 'INSERT INTO t VALUES (1); SELECT pg_advisory_unlock(-7)');
$c->wait_sql(1, 'SELECT granted FROM mgrepl.locks WHERE key = -7');
ok(!$three->finished, 'the next holder waits for the commits of the last');
$c->resume(3);
$three->finish;
is(must($three, 'SET mgrepl.mode = optimistic; TABLE t; SELECT pg_advisory_unlock(-7); RESET ALL'),
	"1\nt", '... sees them, and can unlock in either mode');

# ---- each way in which a lock ends, seen at once by another node ----
my @ends = (
	[ 'SELECT pg_advisory_lock(5)',                          'SELECT pg_advisory_unlock(5)' ],
	[ 'SELECT pg_advisory_lock(5), pg_advisory_lock(5)',     'SELECT pg_advisory_unlock_all()' ],
	[ 'SELECT pg_try_advisory_lock(5)',                      'DISCARD ALL' ],
	[ 'BEGIN; SELECT pg_advisory_xact_lock(5)',              'COMMIT' ],
	[ 'BEGIN; SELECT pg_advisory_xact_lock(5)',              'ROLLBACK' ],
	[ 'BEGIN; SAVEPOINT s; SELECT pg_advisory_xact_lock(5)', 'ROLLBACK TO s' ]);
for (@ends)
{
	my ($take, $end) = @$_;
	must($two, $take);
	ok(!is_free(5), "$take holds");
	must($two, $end);
	ok(is_free(5), "... until $end");
}
must($two, 'SELECT pg_advisory_lock(5); ROLLBACK');
ok(!is_free(5), 'a session lock outlasts a rollback');
$two->quit;
ok(is_free(5), '... and ends with its session');
$two = $c->session(2);

# ---- failures ----
must($two, "SET deadlock_timeout = '1h'; SELECT pg_advisory_lock(1)");
is(outcome($three->run('SET lock_timeout = 50; SELECT pg_advisory_lock(1)')), '55P03', 'a timeout');
is(must($three, q{RESET ALL; SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'}),
	0, '... leaves no local lock');
must($three, "SET deadlock_timeout = '20ms'; SELECT pg_advisory_lock(2)");
ok(start_waiting($watcher, $two, 'SELECT pg_advisory_lock(2)'), 'a deadlock ...');
is(outcome($three->run('SELECT pg_advisory_lock(1)')), '40P01', '... has one victim');
must($three, 'SELECT pg_advisory_unlock_all()');
ok($two->finish->{ok}, '... and one survivor');
must($two, 'SELECT pg_advisory_unlock_all()');

must($two, 'SELECT pg_advisory_lock(9)');
ok(start_waiting($watcher, $three, 'SELECT pg_advisory_lock(9)'), 'a second migration waits ...');
must($two, "SET deadlock_timeout = '20ms'; CREATE INDEX CONCURRENTLY ON u (v)");
is(outcome($three->finish), '40P01', '... and is the victim if an index build waits for it');
must($two, 'SELECT pg_advisory_unlock_all()');

# ---- a commit that its session has abandoned ----
my $leader = $c->leader(1);
my ($near, $far) = grep { $_ != $leader } $c->all;
for my $node ($near, $far)
{
	my ($holder, $next) = map { $c->session($_) } $near, $node;

	# After its pause, the leader could refuse a writeset that has read under a lease.
	must($holder, 'SET mgrepl.sync_wait = on');
	must($holder, 'BEGIN; SELECT pg_advisory_xact_lock(4); INSERT INTO u VALUES (1)');
	must($next,   "BEGIN; SET mgrepl.dirty_reads = on");
	$next->start("SELECT pg_advisory_xact_lock(4); SELECT count(*) FROM u; DELETE FROM u; COMMIT");
	$c->pause($leader, 'provider');
	is(outcome($holder->run('SET mgrepl.commit_timeout = 50; COMMIT')), '08007', 'a commit is open');
	$c->resume($leader);
	is(outcome($next->finish), "\n1", '... and the next holder sees it');
	$_->quit for $holder, $next;
}

# ---- a cycle that one server resolves by reordering a queue ----
{
	my ($reader, $queued, $remote) = map { $c->session($_) } 2, 2, 3;

	must($_, "SET deadlock_timeout = '20ms'; BEGIN") for $reader, $queued, $remote;
	must($reader, 'SELECT pg_advisory_xact_lock(61)');
	must($remote, 'SELECT pg_advisory_xact_lock_shared(62)');
	ok(start_waiting($watcher, $queued, 'SELECT pg_advisory_xact_lock(62)'), 'an exclusive request');
	ok(start_waiting($watcher, $remote, 'SELECT pg_advisory_xact_lock(61)'), '... in a cycle');
	is(outcome($reader->run('SELECT pg_advisory_xact_lock_shared(62); COMMIT')),
		'', '... lets a shared one of its own node pass');
	for my $session ($remote, $queued)
	{
		is(outcome($session->finish), '', '... and nobody is a victim');
		must($session, 'COMMIT');
	}
	$_->quit for $reader, $queued, $remote;
}

# ---- a commit on a node that applies nothing ----
my $batch = $c->session(3);
must($batch, 'SET mgrepl.lock_memory = 0');
must($batch, 'BEGIN; SELECT FROM t FOR KEY SHARE');
must($three, 'BEGIN; SELECT pg_advisory_xact_lock(6); INSERT INTO u VALUES (6)');
stall(3);
must($two, 'INSERT INTO u VALUES (2)');
$three->start('COMMIT');
is(must($two, 'SELECT pg_advisory_xact_lock(6); SELECT sum(v) FROM u'), "\n8",
	'a stalled node does not keep the lock of a committed transaction');
$c->resume(3);
ok($three->finish->{ok}, '... which succeeds there later');
is(outcome($batch->run('COMMIT')), '40001', 'a reader learns that its batch was lost');
$batch->quit;

# ---- more locks than the view shows: 28 transactions want 9,700 rows each ----
must($two, 'INSERT INTO t SELECT generate_series(2, 9700)');
$two = $c->session($leader);
$three = $c->session($near);
my @holders = map { $c->session($leader) } 1 .. 28;
my $all = 'BEGIN; SELECT count(*) FROM (SELECT FROM t FOR KEY SHARE) s';
must($_, $all) for @holders;
is(must($two, 'UPDATE u SET v = 3 WHERE v = 2 RETURNING v'), 3, 'further rows can be locked');
is(outcome($two->run('SELECT count(pg_advisory_xact_lock(g)) FROM generate_series(11, 8300) g')),
	8290, '... and so can advisory keys');
ok(is_free(3), '... on other nodes too');
is(must($watcher, 'SELECT count(*) FROM mgrepl.locks'), 10000, 'the view has a limit');
must($_, 'ROLLBACK') for @holders;
is(must($two, 'SELECT pg_try_advisory_xact_lock(3)'), 't', 'the node goes on afterward');

# ---- an alias with another result type, as in PostgreSQL's isolation suite ----
must($two, q{CREATE FUNCTION lock_alias(bigint) RETURNS int
	LANGUAGE internal AS 'pg_advisory_xact_lock_int8'});
is(must($two, 'SELECT lock_alias(3)'), 0, 'an alias returns what it does on one server');

done_testing();
