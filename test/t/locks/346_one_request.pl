# A statement in a transaction sends at most one lock request, and none for a key from a sequence.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome start_waiting);
use Test::More;

my $c = MgCluster->new(
	nodes => 2,
	mode  => 'transparent',
	calm  => 1,
	conf  => "mgrepl.retry_autocommit = 0\n",
	setup => q{
CREATE TABLE a (id int PRIMARY KEY, v int);
CREATE TABLE b (id bigint PRIMARY KEY);
CREATE TABLE child (id int PRIMARY KEY, name text UNIQUE, a int REFERENCES a, b int REFERENCES b);
CREATE TABLE late (id int PRIMARY KEY, a int REFERENCES a INITIALLY DEFERRED);
CREATE TABLE item (id serial PRIMARY KEY, code int UNIQUE, a int REFERENCES a);
CREATE TABLE event (kind int, id bigint GENERATED ALWAYS AS IDENTITY (START 1000),
	PRIMARY KEY (kind, id));
INSERT INTO a SELECT generate_series(1, 30);
INSERT INTO b SELECT generate_series(1, 30);
INSERT INTO child VALUES (100), (101)});
my ($watcher, $one, $two) = map { $c->session($_) } 1, 1, 2;

# Rows that draw a sequence's first values are locked one by one.
must($two, "SELECT max(nextval('item_id_seq')) FROM generate_series(1, 300)");

sub requests { return $c->sql(2, 'SELECT lock_requests FROM mgrepl.stat_waits'); }

for my $case (
	[ 1, "INSERT INTO child VALUES (1, 'x', 1, 1)" ],
	[ 1, "INSERT INTO child VALUES (2, 'y', 2, 2), (3, 'z', 3, 2), (4, NULL, NULL, 4)" ],
	[ 1, "INSERT INTO child VALUES (5, 'u', 5, 5) ON CONFLICT DO NOTHING" ],
	[ 1, "UPDATE child SET name = 'v', a = 6, b = 6 WHERE id = 100" ],
	[ 1, 'UPDATE a SET v = 1 WHERE id IN (7, 8, 9)' ],
	[ 0, 'INSERT INTO item DEFAULT VALUES' ],
	[ 0, 'INSERT INTO event VALUES (1), (1), (2)' ],
	[ 0, "COPY event (kind) FROM PROGRAM 'seq 3'" ],
	[ 1, 'INSERT INTO item (a) VALUES (10), (11)' ],
	[ 1, "INSERT INTO item (code) VALUES (currval('item_id_seq'))" ],
	[ 1, "INSERT INTO item VALUES (nextval('event_id_seq'))" ],
	[ 1, 'INSERT INTO item DEFAULT VALUES ON CONFLICT DO NOTHING' ])
{
	my ($expected, $sql) = @$case;
	my $before = requests();

	must($two, $_) for 'BEGIN', $sql, 'COMMIT';
	is(requests() - $before, $expected, "$expected for $sql");
}
is($c->sql(2, 'SELECT lock_waits >= lock_requests AND time_lock_us > 0 FROM mgrepl.stat_waits'),
	't', 'the view shows the waits');

# ---- a key that was taken without a request is locked ----
must($two, 'BEGIN');
my $id = outcome($two->run('INSERT INTO item DEFAULT VALUES RETURNING id'));
$c->wait_sql(1, "SELECT count(*) > 0 FROM mgrepl.locks WHERE locktype = 'tuple'");
must($one, 'BEGIN');
ok(start_waiting($watcher, $one, "INSERT INTO item VALUES ($id)"), 'the same key waits');
must($two, 'COMMIT');
is(outcome($one->finish), '23505', '... and is a duplicate');
must($one, 'ROLLBACK');

must($two, 'SET mgrepl.retry_autocommit = 5');
must($one, "BEGIN; INSERT INTO item VALUES ($id + 1)");
ok(start_waiting($watcher, $two, 'INSERT INTO item DEFAULT VALUES'), 'a single statement waits');
is(outcome($one->run('COMMIT')) . outcome($two->finish), '23505', '... and the holder wins');

# ---- early locks on referenced rows add no wait ----
must($one, 'BEGIN; INSERT INTO a VALUES (40)');
must($two, 'BEGIN');
is(outcome($two->run('INSERT INTO child (id, a) VALUES (6, 40)')),
	'23503', 'an uncommitted parent is not awaited');
must($two, 'ROLLBACK');

must($one, "UPDATE child SET name = 'w' WHERE id = 101");
must($two, 'BEGIN; INSERT INTO late VALUES (1, 21)');
ok(start_waiting($watcher, $two, 'UPDATE child SET a = 20, b = 20 WHERE id = 101'), 'a row is busy');
is(outcome($one->run('SELECT count(*) FROM (SELECT FROM a WHERE id IN (20, 21) FOR UPDATE NOWAIT) s')),
	2, 'neither its waiter nor a deferred check holds a parent');
is(outcome($one->run('LOCK b NOWAIT')), '', '... or its table');
must($one, 'COMMIT');
is(outcome($two->finish), '', 'the waiter goes on');
must($two, 'COMMIT');

my $with_parent = 'WITH p AS (INSERT INTO a SELECT 50 FROM pg_advisory_xact_lock(1) '
  . 'ON CONFLICT DO NOTHING) INSERT INTO child (id, a) VALUES (7, 50)';
must($one, 'BEGIN; SELECT pg_advisory_xact_lock(1)');
must($two, 'BEGIN');
ok(start_waiting($watcher, $two, $with_parent), 'WITH inserts a parent after its child');
is(outcome($one->run('INSERT INTO a VALUES (50); COMMIT')) . outcome($two->finish),
	'', '... and does not hold its key before');
must($two, 'COMMIT');

done_testing();
