# The check of a foreign key has the same guarantees with a query and, from PostgreSQL 19 on,
# without one.  No row loses its parent, and sessions wait as on one server.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome start_waiting);
use Test::More;

my $c = MgCluster->new(
	nodes => 2,
	mode  => 'transparent',
	main  => 'postgres',
	calm  => 1,
	conf  => "max_prepared_transactions = 5\n",
	setup => q{
CREATE TABLE parent (id int PRIMARY KEY, code int UNIQUE, v int);
CREATE TABLE child (id int REFERENCES parent);
CREATE TABLE by_code (id bigint REFERENCES parent (code));
CREATE TABLE late (id int REFERENCES parent INITIALLY DEFERRED);
CREATE TABLE day (at timestamptz PRIMARY KEY);
CREATE TABLE event (day date REFERENCES day);
CREATE TABLE clock (at timetz PRIMARY KEY);
CREATE TABLE alarm (at time REFERENCES clock);
CREATE TABLE p1 (id int PRIMARY KEY); CREATE TABLE c1 (id int REFERENCES p1);
CREATE TABLE p2 (id int PRIMARY KEY); CREATE TABLE c2 (id int REFERENCES p2);
INSERT INTO parent SELECT n, n FROM generate_series(1, 400) n;
INSERT INTO clock VALUES ('12:00+09');
INSERT INTO day VALUES ('2000-01-01 00:00+09')});
my ($watcher, $one, $two) = map { $c->session($_) } 1, 1, 2;
my $orphans = 'SELECT count(*) FROM (TABLE child UNION ALL TABLE by_code UNION ALL TABLE late) c'
  . ' WHERE id NOT IN (SELECT id FROM parent)';

# ---- waits ----

# Each statement references the parent "@".  In the long ones, 300 other references come first.
my $many = '(SELECT generate_series(101, 400) UNION ALL SELECT @)';
my $id   = 0;
for my $template (
	'INSERT INTO child VALUES (@)',
	"INSERT INTO child $many",
	"INSERT INTO by_code $many",
	q{COPY child FROM PROGRAM 'seq 101 400; echo @'},
	'UPDATE child SET id = @ WHERE id < 100',
	"INSERT INTO late $many; SET CONSTRAINTS ALL IMMEDIATE")
{
	my $kept = ++$id;
	my $gone = ++$id;

	must($two, 'BEGIN; ' . $template =~ s/@/$kept/gr);
	is(outcome($one->run("UPDATE parent SET v = 1 WHERE id = $kept")), '', "$template: no wait");
	ok(start_waiting($watcher, $one, "DELETE FROM parent WHERE id = $kept"), '... but for DELETE');
	must($two, 'COMMIT');
	is(outcome($one->finish), '23503', '... which then fails');

	must($one, "BEGIN; DELETE FROM parent WHERE id = $gone");
	must($two, 'BEGIN');
	ok(start_waiting($watcher, $two, $template =~ s/@/$gone/gr), '... it waits for a deletion');
	must($one, 'COMMIT');
	is(outcome($two->finish), '23503', '... and then fails');
	must($two, 'ROLLBACK');
}

for ([ 50, 'COMMIT', '23503' ], [ 51, 'ROLLBACK', '' ])
{
	my ($parent, $end, $expected) = @$_;

	must($two, "BEGIN; INSERT INTO late VALUES ($parent)");
	must($one, "BEGIN; DELETE FROM parent WHERE id = $parent");
	ok(start_waiting($watcher, $two, 'COMMIT'), 'a deferred check waits at COMMIT');
	must($one, $end);
	is(outcome($two->finish), $expected, "... and follows the $end of the deletion");
}

# ---- a node that lags ----

$c->pause_appliers(2);
must($one, 'INSERT INTO parent VALUES (1000)');
$two->start('INSERT INTO child VALUES (1000)');
$c->wait_sql(2,
	"SELECT wait_event_type = 'Extension' FROM pg_stat_activity WHERE pid = " . $two->pid);
$c->resume(2);
is(outcome($two->finish), '', 'a check finds a parent that another node has just committed');

# The manual lists this difference, and the generated pairs accept it.
must($two, 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM child');
$c->pause_appliers(2);
must($one, 'DELETE FROM child WHERE id = 1000');
$two->start('DELETE FROM parent WHERE id = 1000');
$c->wait_sql(2,
	"SELECT wait_event_type = 'Extension' FROM pg_stat_activity WHERE pid = " . $two->pid);
$c->resume(2);
is(outcome($two->finish), '40001', 'a later statement of one snapshot finds a deleted child');
must($two, 'ROLLBACK');

$c->settle;
is($c->sql($_, $orphans), 0, "node $_ has no row without a parent") for $c->all;
$c->one_gives_way('optimistic mode', 'INSERT INTO child VALUES (60)',
	'DELETE FROM parent WHERE id = 60', $orphans);

# ---- a parent that only the session's time zone finds ----

# The zone affects the operator for "day", and the cast for "clock".
must($two, q{BEGIN; SET LOCAL timezone = 'Asia/Tokyo'; INSERT INTO event VALUES ('2000-01-01');
	INSERT INTO alarm VALUES ('12:00'); PREPARE TRANSACTION 'zone'});
$c->settle;
for my $table (qw(day clock))
{
	is($c->sql($_, "SELECT xmax <> '0' FROM $table"), 't', "node $_ locks the $table in that zone")
	  for $c->all;
}
must($two, q{COMMIT PREPARED 'zone'});

# ---- a failed check has read the parent's table ----

for ([ $one, 1, 2 ], [ $two, 2, 1 ])
{
	my ($session, $missing, $added) = @$_;

	must($session, 'BEGIN ISOLATION LEVEL SERIALIZABLE; SAVEPOINT s');
	is(outcome($session->run("INSERT INTO c$missing VALUES (1)")), '23503', 'a parent is missing');
	must($session, "ROLLBACK TO s; INSERT INTO p$added VALUES (1)");
}
must($one, 'COMMIT');
is(outcome($two->run('COMMIT')), '40001', 'two transactions cannot each miss the row of the other');

# ---- a snapshot that is older than the parent's rows ----

must($two, 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
must($one, $_) for 'INSERT INTO p1 VALUES (7)', 'ALTER TABLE p1 ADD r float8 DEFAULT random()';
$c->settle;
is(outcome($two->run('INSERT INTO c1 VALUES (7)')),
	'40001', 'an old snapshot does not find a later parent in a table that was filled again');
must($two, 'ROLLBACK');

done_testing();
