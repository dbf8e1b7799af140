# An aborted subtransaction releases the keys that it has reserved, and no others.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must);
use Test::More;

my @tables = qw(a b c d);
my $c = MgCluster->new(
	nodes => 2,
	mode  => 'transparent',
	calm  => 1,
	setup => join '', map { "CREATE TABLE $_ (id int);" } @tables);
my ($one, $waiter, $probe) = map { $c->session($_) } 1, 2, 2;

# Optimistic sessions ignore the lock service, so only reservations stop them.
must($probe, 'SET mgrepl.mode = optimistic; SET mgrepl.cluster_locks = on');

sub is_blocked
{
	my ($sql) = @_;
	my $r = $probe->run("BEGIN; SET LOCAL lock_timeout = 1; $sql");
	must($probe, 'ROLLBACK');
	return !$r->{ok};
}

# Waits for the other tables first, because the release is asynchronous.
sub reserved_are
{
	my ($expected, $name) = @_;
	$c->settle;
	must($probe, "DELETE FROM $_") for grep { $expected !~ /$_/ } @tables;
	is(join('', grep { is_blocked("DELETE FROM $_") } @tables), $expected, $name);
	return;
}

sub start_waiting
{
	my ($sql) = @_;
	$c->settle;
	$waiter->start($sql);
	$c->wait_sql(2,
		"SELECT wait_event_type = 'Lock' FROM pg_stat_activity WHERE pid = " . $waiter->pid);
	return;
}

sub alter { my ($table) = @_; return "ALTER TABLE $table ALTER id SET DEFAULT 1"; }

my $caught = 'BEGIN ALTER TABLE b ADD id int; EXCEPTION WHEN duplicate_column THEN NULL; END';

for my $mode (qw(optimistic transparent))
{
	must($_, "SET mgrepl.mode = $mode") for $one, $waiter;
	must($one, "BEGIN; DO '$caught'");
	reserved_are('', "$mode: a caught error leaves nothing reserved");

	must($one, alter($_) . "; SAVEPOINT after_$_") for @tables;
	reserved_are('abcd', 'later statements reserve again');
	start_waiting('INSERT INTO d VALUES (1)');
	must($one, 'ROLLBACK TO after_c');
	is($waiter->finish->{err}, '', 'a rollback lets a waiting writer go on');
	reserved_are('abc', 'and keeps the outer keys');

	must($one, alter('d') . '; RELEASE after_c; SAVEPOINT sibling; ROLLBACK TO sibling');
	reserved_are('abcd', 'a released savepoint passes its keys to its parent');
	must($one, 'ROLLBACK TO after_a');
	reserved_are('a', 'one rollback ends several levels');

	$one->run(alter('a') . ';' . alter('c') . '; SELECT 1 / 0');
	reserved_are('a', 'an error releases keys before the client rolls back');
	must($one, "ROLLBACK TO after_a; LOCK c; ROLLBACK TO after_a");
	reserved_are('a', 'LOCK TABLE is released too');

	for my $end (qw(COMMIT ROLLBACK))
	{
		must($one, "DO '$caught' \\; $end");
		reserved_are('', "$end right after a rollback releases the rest");
		must($one, 'BEGIN;' . alter('a')) if $end eq 'COMMIT';
	}
}

# ---- strength and granularity ----
must($one, 'BEGIN;' . alter('a') . '; SAVEPOINT s; CREATE COLLATION wide FROM ucs_basic; ROLLBACK TO s');
must($one, 'CREATE TABLE here ()');
is($waiter->run('CREATE TABLE there ()')->{err}, '', 'undone wide DDL stops no unrelated DDL');
must($one, 'COMMIT');

must($one, q{BEGIN; SET LOCAL mgrepl.mode = optimistic; SET LOCAL mgrepl.cluster_locks = on;
	SELECT pg_advisory_xact_lock_shared(1); SAVEPOINT s; SELECT pg_advisory_xact_lock(1);
	ROLLBACK TO s});
must($probe, 'SELECT pg_advisory_xact_lock_shared(1)');
is($probe->run('SELECT pg_try_advisory_xact_lock(1)')->{out},
	'f', 'a key returns to its earlier strength');
must($one, 'COMMIT');

# ---- the provider is late ----
must($one, 'BEGIN; SET LOCAL mgrepl.mode = optimistic;' . alter('a') . '; SAVEPOINT s');
for my $paused (1, 2)
{
	$c->pause($paused, 1);
	$one->run('SET LOCAL statement_timeout = 200;' . alter('b'));
	must($one, 'ROLLBACK TO s');
	$c->resume($paused);
	reserved_are('a', "a request that is canceled while node $paused pauses leaves no keys");
}
must($one, alter('b'));
$c->pause(2, 1);
must($one, 'ROLLBACK TO s');
must($one, 'ROLLBACK');
$c->resume(2);
reserved_are('', 'a transaction can end while its remaining keys are being reserved again');

# ---- a loop, which ends when another node has written to the table ----
must($one, 'BEGIN;' . alter('a'));
must($waiter, 'SET mgrepl.mode = optimistic');
start_waiting('INSERT INTO a VALUES (1)');
my $later = $c->settle + 100;
$one->start("DO 'BEGIN WHILE NOT EXISTS (TABLE b) LOOP $caught; END LOOP; END'");
MgCluster::wait_for('the loop', sub { $c->status(2, 'committed_seqno') > $later });
$c->sql(2, 'INSERT INTO b VALUES (1)');
is($one->finish->{err}, '', 'repeated rollbacks do not starve a writer');
ok(!$waiter->finished, 'and the outer keys were never free');
must($one, 'COMMIT');
is($waiter->finish->{err}, '', 'until the commit');

# ---- the provider restarts ----
must($one, 'BEGIN;' . alter('a') . '; SAVEPOINT s;' . alter('b'));
my $provider = $c->provider_pid(1);
kill 'TERM', $provider;
$c->wait_new_provider(1, $provider);
$c->wait_synced(1);
must($one, 'ROLLBACK TO s');
is($one->run('COMMIT')->{sqlstate}, '40001', 'a rollback does not revive lost keys');
is($one->run(alter('a'))->{err}, '', 'and the session can reserve again');

$_->quit for $one, $waiter, $probe;
done_testing();
