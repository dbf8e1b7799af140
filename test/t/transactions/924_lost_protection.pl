# A transaction on a stalled node does not commit after it has lost its locks, its read lease, a
# privilege or its block of sequence values.  Transactions that have lost nothing commit.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must);
use MgPausedMachine;
use Test::More;
use Time::HiRes qw(time);

my $c = MgCluster->new(
	nodes => 3, mode => 'transparent', main => 'postgres', fixed_leader => 1,
	conf => sprintf("mgrepl.suspect_timeout = %dms\nmgrepl.inactive_timeout = 120s\n"
		  . "mgrepl.stall_timeout = 0\nmgrepl.confirm = never\n", MgCluster::limit_s(1000)),
	setup => q{
CREATE TABLE job (id int PRIMARY KEY, n int);
INSERT INTO job SELECT generate_series(1, 5), 0;
CREATE TABLE strong ();
CREATE TABLE weak ();
CREATE TABLE note (n bigint);
CREATE TABLE secret (n int);
CREATE TABLE spare (id int GENERATED ALWAYS AS IDENTITY);
CREATE VIEW shown AS TABLE spare;
CREATE SEQUENCE ids CACHE 20;
CREATE ROLE writers;
CREATE ROLE leaver IN ROLE writers;
CREATE ROLE other IN ROLE writers;
GRANT ALL ON secret TO writers});
my $admin = $c->session(1);
my $repeatable = 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT';

sub session_after
{
	my ($sql) = @_;
	my $session = $c->session(3);
	must($session, $sql);
	return $session;
}

# Ends the session, and returns the SQLSTATE of its first error, or "ok".
sub ends_with
{
	my ($session, $sql) = @_;
	my $result = defined $sql ? $session->run($sql) : $session->finish;
	$session->quit;
	return $result->{ok} ? 'ok' : $result->{sqlstate};
}

# A login would wait for a node whose provider is paused, so this session connects in advance.
my $watcher = session_after('SET mgrepl.mode = optimistic');

sub is_waiting
{
	my ($session) = @_;
	my $query = 'SELECT wait_event_type FROM pg_stat_activity WHERE pid = ' . $session->pid;
	return must($watcher, $query) eq 'Extension';
}

# ---- locks ----
my @holders = (
	[ '40001', 'SELECT FROM job WHERE id = 1 FOR UPDATE', 'COMMIT' ],
	[ '40001', 'SELECT FROM job WHERE id = 2 FOR KEY SHARE', 'COMMIT' ],
	[ '40001', 'SELECT FROM job WHERE id = 3 FOR SHARE; INSERT INTO note VALUES (1)', 'COMMIT' ],
	[ '40001', 'SELECT FROM job WHERE id = 3 FOR SHARE', q{PREPARE TRANSACTION 'p'} ],
	[ '40001', 'LOCK strong', 'COMMIT' ],
	[ '40001', 'LOCK weak IN ROW SHARE MODE', 'COMMIT' ],
	[ 'ok', 'LOCK weak IN ACCESS SHARE MODE; TABLE job', 'COMMIT' ],
	[ 'ok', 'UPDATE job SET n = 1 WHERE id = 4', 'COMMIT' ],
	[ 'ok', 'SAVEPOINT s; SELECT FROM job WHERE id = 5 FOR UPDATE; ROLLBACK TO s', 'COMMIT' ]);
my @sessions = map { session_after("BEGIN; $_->[1]") } @holders;

$c->pause(3, 'provider');
must($admin, 'BEGIN; SELECT FROM job WHERE id = 1 FOR UPDATE; ROLLBACK');
$c->resume(3);
$c->wait_sql(3, 'SELECT count(*) FROM job', 5);
for my $holder (@holders)
{
	my ($expected, $locks, $end) = @$holder;
	is(ends_with(shift @sessions, $end), $expected, "after a stall: $locks; $end");
}
is(ends_with($c->session(3), "BEGIN; $holders[0][1]; COMMIT"), 'ok', 'a later holder commits');

# ---- which statements wait for a node that lags ----
# A node can pre-apply DDL without its appliers, and then needs no wait.
sub waits_for_node
{
	my ($sql) = @_;
	my $query = 'SELECT wait_event IS NOT NULL AND state = \'active\' AND backend_xid IS NULL '
	  . 'FROM pg_stat_activity WHERE pid = ' . $admin->pid;
	my $seen = 0;

	$c->settle;
	$c->pause_appliers(3);
	my $start = time;
	$admin->start($sql);
	MgCluster::wait_for("$sql to wait or end", sub {
		$seen = $c->sql(1, $query) eq 't' ? $seen + 1 : 0;
		return $seen >= 3 || $admin->finished });
	my $waits = $seen >= 3 || time - $start >= 1
	  || $c->status(3, 'committed_seqno') == $c->status(1, 'committed_seqno');
	$c->resume(3);
	return $admin->finish->{ok} && $waits;
}

ok(waits_for_node($_), "waits for all nodes: $_")
  for 'REVOKE ALL ON spare FROM other', 'ALTER ROLE other NOINHERIT',
  'ALTER TABLE spare OWNER TO other', 'CREATE POLICY p ON spare USING (false)',
  'ALTER VIEW shown SET (security_invoker)', q{DO 'BEGIN REVOKE writers FROM other; END'},
  'ALTER SEQUENCE ids RESTART', 'ALTER TABLE spare ALTER id RESTART',
  'TRUNCATE spare RESTART IDENTITY', q{SELECT setval('ids', 10)},
  q{BEGIN; REVOKE ALL ON weak FROM other; PREPARE TRANSACTION 'r'; COMMIT PREPARED 'r'};

# ---- privileges and sequences ----
my $writer = session_after("SET ROLE leaver; $repeatable; INSERT INTO secret VALUES (0)");
must($admin, 'REVOKE writers FROM leaver');
is(ends_with($writer, 'COMMIT'), 'ok', 'a statement before the REVOKE commits, as on one server');

sub late_sessions
{
	my (@beginnings) = @_;
	must($admin, 'GRANT writers TO leaver');
	$c->settle;
	return map { session_after("SET ROLE leaver; $_") } @beginnings;
}

my $optimistic = 'SET mgrepl.mode = optimistic; BEGIN';
my @statements = ('TABLE secret', ('INSERT INTO secret VALUES (1); COMMIT') x 2);
my ($optimist, @late) = late_sessions($optimistic, $repeatable, $repeatable, 'BEGIN');
my @drawers = map { session_after("SELECT nextval('ids') FROM generate_series(1, 400); $_") }
  $optimistic, 'SET mgrepl.dirty_reads = on; BEGIN';
my $reader = session_after($repeatable);

$c->pause_appliers(3);
is($admin->run('REVOKE writers FROM leaver')->{err}, '', 'REVOKE returns although appliers stall');
$late[$_]->start($statements[$_]) for keys @late;
must($optimist, 'INSERT INTO secret VALUES (1)');
$optimist->start('COMMIT');
$c->resume(3);
is(ends_with($late[0]), '42501', '... and REPEATABLE READ cannot read');
is(ends_with($late[1]), '42501', '... or write');
is(ends_with($late[2]), '42501', '... nor can READ COMMITTED');
is(ends_with($optimist), '40001', '... an optimistic writer fails at COMMIT');
is(ends_with($reader, 'TABLE job; COMMIT'), 'ok', '... another reader goes on');

$c->pause_appliers(3);
is($admin->run(q{SELECT setval('ids', 1000000)})->{err}, '', 'setval() returns too');
for my $drawer (@drawers)
{
	$drawer->start(q{INSERT INTO note VALUES (nextval('ids')); COMMIT});
	MgCluster::wait_for('the old block', sub { $drawer->finished || is_waiting($drawer) });
}
$c->resume(3);
is(ends_with($_), '40001', '... and a value from the old block is not stored') for @drawers;

# An earlier TRUNCATE needs a lock of the REVOKE's transaction, so an applier commits that.
($optimist) = late_sessions("$optimistic; INSERT INTO secret VALUES (1)");
my $revoker = $c->session(1);
my $replays = $c->status(1, 'local_replays');
must($revoker, "$optimistic; TABLE strong; REVOKE writers FROM leaver");
$c->pause_appliers($_) for 1, 3;
$c->unconfirmed(2, 'SET mgrepl.mode = optimistic; TRUNCATE strong');
my $delivered = $c->status(2, 'delivered');
$revoker->start('COMMIT');
MgCluster::wait_for('its verdict', sub { $c->status(1, 'delivered') > $delivered });
$c->resume(1);
is(ends_with($revoker), 'ok', 'a REVOKE makes way');
$optimist->start('COMMIT');
MgCluster::wait_for('the writer', sub { $optimist->finished || is_waiting($optimist) });
$c->resume(3);
is($c->status(1, 'local_replays'), $replays + 1, '... for an applier');
is(ends_with($optimist), '40001', '... and still holds on a node that lags');

# The node is in contact for most of the REVOKE's wait, but does not receive the veto.
my ($in_contact) = late_sessions($repeatable);
$c->pause_appliers(3);
$admin->start('REVOKE writers FROM leaver');
must($watcher, 'SELECT pg_sleep(0.7)');
$in_contact->start('SELECT');
MgCluster::wait_for('the contact', sub { $in_contact->finished || $admin->finished });
$c->pause(3, 'provider');
is($admin->finish->{err}, '', 'REVOKE returns although a node lags and then falls silent');
$c->resume(3) if !$in_contact->finished;    # on a busy machine, the veto can come first
$in_contact->finish;
$in_contact->start('TABLE secret');
MgCluster::wait_for('the reader', sub { $in_contact->finished || is_waiting($in_contact) });
$c->resume(3);
like(ends_with($in_contact), qr/^(?:42501|57P03)$/, '... and a reader there is refused');

# The node may notice that its provider has stalled.
@late = late_sessions($repeatable, $repeatable, 'BEGIN');
$c->pause(3, 'provider');
is($admin->run('REVOKE writers FROM leaver')->{err}, '', 'REVOKE returns although a node is silent');
$late[$_]->start($statements[$_]) for keys @late;
$c->resume(3);
like(ends_with($late[$_]), qr/^(?:42501|57P03)$/, "... and holds there: $statements[$_]")
  for keys @late;

# ---- a machine that is paused with its clocks ----
$watcher->quit;
my $machine = MgPausedMachine->new($c, 3);

# Changes a row while node 3 is paused with these clocks, and then copies it there.  Returns how far
# the copy is behind, or an SQLSTATE.
sub copy_after_pause
{
	my (@stopped) = @_;
	my $update = sub {
		my $n = must($admin, 'UPDATE job SET n = n + 1 WHERE id = 1 RETURNING n');
		return "INSERT INTO note SELECT $n - n FROM job WHERE id = 1 RETURNING n";
	};
	return $machine->commit_after_pause($update, @stopped);
}

is(copy_after_pause(), 0, 'a pause with running clocks fails no transaction');
is(copy_after_pause('steady'), 0, 'a lease ends by the wall clock');

# A busy machine can let the lease run out before the read.
like(copy_after_pause(qw(steady wall)),
	qr/^(?:40001|0)$/, 'a read under an expired lease is not stored');
is($c->sql(1, 'SELECT count(*) FROM note WHERE n <> 0'), 0, 'no failed transaction has left a row');
$c->log_like(3, qr/clock has fallen behind/, 'the node logs that its clock has stopped');
is($c->status($_, 'frames_damaged'), 0, "node $_ could read all frames") for $c->all;

$admin->quit;
$c->same_content('in the end');

done_testing();
