# Until the upgrade from 1.7 is complete, a batch beyond mgrepl.lock_memory escalates as in that
# release.  An escalation that outlasts the upgrade still excludes the batches that follow.

use strict;
use warnings;

use MgNetns;
use MgCluster;
use MgLocks qw(must outcome requests wait_released);
use MgRelease;
use Test::More;

my $rows = 70_000;
my $c = MgRelease->new('1.7')->cluster(
	nodes        => 3,
	mode         => 'transparent',
	calm         => 1,
	fixed_leader => 1,
	conf         => "mgrepl.retry_autocommit = 0\n",
	setup        => qq{
CREATE TABLE big (id int PRIMARY KEY, v int);
INSERT INTO big SELECT generate_series(1, $rows), 0;
CREATE TABLE t (id int PRIMARY KEY, code int UNIQUE, v int);
INSERT INTO t SELECT i, i, 0 FROM generate_series(1, 20) i;
CREATE TABLE child (id int PRIMARY KEY, t int REFERENCES t)});

# Node 1 leads, and runs release 1.7 until the end.
for my $i (3, 2)
{
	$c->node($i)->stop;
	MgRelease::upgrade($c, $i);
	MgRelease::wait_for_all($c);
}
my ($watcher, $batch, $neighbor, $other) = map { $c->session($_) } 2, 2, 2, 3;

sub escalations { return $c->status(2, 'shortcut_escalation'); }

# Starts SQL.  Returns true when it waits for another transaction, or false if it ends first.
# mgrepl.locks would also show a request in transit, such as an attempt to escalate without a wait.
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

# ---- within the budget ----
must($other, 'BEGIN; UPDATE big SET v = 1 WHERE id BETWEEN 20001 AND 32000');
cmp_ok(requests($batch, 'UPDATE big SET v = 1 WHERE id <= 12000'), '<', 12_000 / 128 / 3,
	'batches on two nodes run side by side, with large requests');
roll_back($other);

must($batch, 'BEGIN; DELETE FROM big WHERE id <= 12000');
is(must($other, 'UPDATE big SET v = 1 WHERE id = 12001 RETURNING v'), 1,
	'a batch does not block another row');
ok(start_waiting($other, 'UPDATE big SET v = 1 WHERE id = 12000'), '... but its own');

# The budget is that of the node.
must($neighbor, q{SET mgrepl.lock_memory = '3MB'});
must($neighbor, 'BEGIN; UPDATE t SET v = 1');
is(escalations(), 0, 'a small transaction does not escalate beside it');
must($neighbor, 'ROLLBACK');
must($neighbor, 'BEGIN; SELECT FROM big WHERE id BETWEEN 20001 AND 30500 FOR KEY SHARE');
is(escalations(), 1, 'a large one does, although it alone is within the budget');
must($neighbor, 'UPDATE t SET v = 1');
is(escalations(), 1, '... but not in a table of which it locks few rows');
roll_back($batch, $neighbor);
$other->finish;
must($neighbor, 'BEGIN; SELECT FROM big WHERE id BETWEEN 20001 AND 30500 FOR KEY SHARE');
is(escalations(), 1, 'the budget is free again afterwards');
roll_back($neighbor);

# ---- beyond the budget ----
my @strengths = (
	[ 'KEY SHARE', 'SELECT FROM t WHERE %s FOR KEY SHARE',                      '...xx.' ],
	[ 'SHARE',     'SELECT FROM t WHERE %s FOR SHARE',                          '..xxx.' ],
	[ 'update',    'UPDATE t SET v = 1 WHERE %s',                               '.xxxx.' ],
	[ 'UPDATE',    'SELECT FROM t WHERE %s FOR UPDATE',                         'xxxxx.' ],
	[ 'delete',    'DELETE FROM t WHERE %s',                                    'xxxxx.' ],
	[ 'insert',    'INSERT INTO t SELECT id + 100, id + 100 FROM t WHERE %s', '.....x' ]);
must($batch, q{SET mgrepl.lock_memory = '512B'});    # two locks
for (@strengths)
{
	my ($name, $sql, $conflicts) = @$_;

	for my $i (0 .. $#strengths)
	{
		my ($probe_name, $probe) = ($strengths[$i][0], sprintf $strengths[$i][1], 'id = 20');

		must($batch, 'BEGIN; ' . sprintf $sql, 'id <= 10');
		must($other, 'BEGIN');
		if (substr($conflicts, $i, 1) eq 'x')
		{
			my $waits = start_waiting($other, $probe);
			must($batch, 'ROLLBACK');
			ok($other->finish->{ok} && $waits, "an escalated $name makes $probe_name wait");
		}
		else
		{
			ok($other->run($probe)->{ok}, "an escalated $name lets $probe_name pass");
			must($batch, 'ROLLBACK');
		}
		roll_back($other);
	}
}

# Node 3 keeps a row, so it would not ask the leader for it.
MgCluster::wait_for('node 3 to keep the row',
	sub { requests($other, 'UPDATE t SET v = v WHERE id = 10') == 0 });
must($batch, 'BEGIN; UPDATE t SET v = v + 1 WHERE id <= 10');
ok(start_waiting($other, 'BEGIN; UPDATE t SET v = v + 1 WHERE id = 10 RETURNING v'),
	'an escalation stops the node that keeps the row');
must($batch, 'COMMIT');
is(outcome($other->finish) . outcome($other->run('COMMIT')), 2, '... which loses no update');

must($batch, 'BEGIN; UPDATE t SET v = v + 1 WHERE id <= 10');
my $single = $c->session(1);
ok(start_waiting($single, 'UPDATE t SET v = v + 1 WHERE id = 9 RETURNING v'),
	'a single statement waits for it, too');
ok(start_waiting($other, 'SELECT id FROM t WHERE id = 20 FOR UPDATE SKIP LOCKED'),
	'... and so does SKIP LOCKED');
is(outcome($batch->run('COMMIT')), '', 'the batch commits');
is(outcome($single->finish) . ' ' . outcome($other->finish), '3 20', '... and so do the others');

must($batch, 'BEGIN; INSERT INTO child SELECT id, id FROM t ORDER BY id');
ok(start_waiting($other, 'BEGIN; SELECT FROM t WHERE id = 20 FOR UPDATE'),
	'a load protects the rows that it references');
is(outcome($batch->run('COMMIT')) . outcome($other->finish), '', '... and commits');
roll_back($other);

# The insertion requests its own value and the referenced row together.
must($other, 'BEGIN; INSERT INTO child VALUES (100, NULL)');
must($other, q{SET LOCAL lock_timeout = '100ms'; SET LOCAL statement_timeout = '1min'});
must($batch, 'BEGIN; SELECT FROM t WHERE id <= 10 FOR UPDATE');
is(outcome($other->run('INSERT INTO child VALUES (101, 20)')), '55P03',
	'lock_timeout ends the wait for an escalation in a referenced table');
roll_back($batch, $other);

must($batch, 'BEGIN; SAVEPOINT s; UPDATE t SET v = 0; ROLLBACK TO s');
is(outcome($other->run('UPDATE t SET v = 7 WHERE id = 10')), '',
	'an escalation ends with its savepoint');
must($batch, 'UPDATE t SET v = v + 1 WHERE id <= 10');
must($other, 'SET mgrepl.mode = optimistic');
must($other, 'BEGIN; UPDATE t SET v = 0 WHERE id = 10');
must($batch, 'COMMIT');
is(outcome($other->run('COMMIT')), '40001', 'an optimistic writer of an escalated row fails');
must($other, 'RESET mgrepl.mode');
is(must($other, 'SELECT v FROM t WHERE id = 10'), 8, '... and changes nothing');

# ---- beside a holder of another row ----
must($other, "BEGIN; UPDATE big SET v = 5 WHERE id = $rows");
ok(start_waiting($batch, "BEGIN; UPDATE big SET v = 0 WHERE id < $rows"),
	'far beyond the budget, a batch waits for its escalation');
is(outcome($other->run("UPDATE big SET v = 5 WHERE id = $rows - 1; COMMIT")), '',
	'... but the holder can finish');
is(outcome($batch->finish), '', '... and the batch continues');
roll_back($batch);

sub excess_rows { return $c->status(2, 'shortcut_excess_rows'); }

must($other, "BEGIN; UPDATE big SET v = 6 WHERE id = $rows");
must($batch, q{BEGIN; SET LOCAL lock_timeout = '1h'});
ok(start_waiting($batch, "UPDATE big SET v = 0 WHERE id < $rows"),
	'at twice the budget, a batch with lock_timeout waits too');
must($other, 'ROLLBACK');
is(outcome($batch->finish) . excess_rows(), 0, '... and has then locked all its rows');

# That batch keeps the node's budget exhausted, with a margin for the steps in which it reports.
must($batch, q{SET LOCAL mgrepl.lock_memory = '256MB'});
must($batch, "INSERT INTO big SELECT $rows + generate_series(1, 2000), 0");
must($neighbor, q{SET mgrepl.lock_memory = '512B'});
must($other,    'BEGIN; UPDATE t SET v = 6 WHERE id = 20');
ok(start_waiting($neighbor, 'BEGIN; SELECT FROM t WHERE id <= 10 FOR UPDATE SKIP LOCKED'),
	'so does one with SKIP LOCKED');
must($other, 'ROLLBACK');
is(outcome($neighbor->finish) . excess_rows(), 0, '... with the same result');
must($neighbor, 'ROLLBACK');

# The first rows are locked before lock_timeout is set, because it also limits their round trips.
must($other,    'BEGIN; UPDATE t SET v = 6 WHERE id = 20');
must($neighbor, q{BEGIN; UPDATE t SET v = 0 WHERE id <= 2; SET LOCAL lock_timeout = '100ms'});
is(outcome($neighbor->run('UPDATE t SET v = 0 WHERE id <= 10')), '',
	'lock_timeout ends that wait without an error');
cmp_ok(excess_rows(), '>', 0, '... and leaves the further rows to certification');
roll_back($batch, $neighbor, $other);

# ---- a new leader, and the end of the upgrade ----
must($neighbor, 'SET mgrepl.lock_memory = 0; BEGIN; UPDATE t SET v = 0 WHERE id = 1');
is($c->status(2, 'shortcut_batch_lock'), 0, 'no batch lock has been taken');
$single->quit;
$c->node(1)->stop;
MgRelease::upgrade($c, 1);
MgRelease::wait_for_all($c);
$c->sql($_, 'ALTER EXTENSION mgrepl UPDATE') for $c->all;

must($other, 'SET mgrepl.lock_memory = 0');
MgCluster::wait_for('the first batch lock', sub {
	must($other, 'BEGIN; UPDATE big SET v = 0 WHERE id = 1; ROLLBACK');
	return $c->status(3, 'shortcut_batch_lock');
});
ok(start_waiting($other, 'UPDATE t SET v = v + 1 WHERE id = 1 RETURNING v'),
	'a batch waits for an earlier escalation');
must($neighbor, 'COMMIT');
is(outcome($other->finish), 1, '... and no update is lost');

done_testing();
