# SKIP LOCKED requests the first free row of several.  It returns the rows that one server would,
# and the rows that it has read ahead have no effects.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome requests wait_released);
use Test::More;

my $c = MgCluster->new(
	nodes => 3,
	main  => 'postgres',
	mode  => 'transparent',
	calm  => 1,
	conf  => "enable_seqscan = off\nenable_bitmapscan = off\nautovacuum = off\njit = off\n"
	  . "mgrepl.debug_keep_unlogged = on\n",
	setup => q{
CREATE TABLE job (id int PRIMARY KEY, kind int, done bool DEFAULT false);
INSERT INTO job SELECT g, g % 2 FROM generate_series(1, 300) g;
CREATE TABLE kind (id int PRIMARY KEY);
INSERT INTO kind VALUES (0), (1);
CREATE TABLE part (id int PRIMARY KEY) PARTITION BY HASH (id);
CREATE TABLE part0 PARTITION OF part FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE part1 PARTITION OF part FOR VALUES WITH (MODULUS 2, REMAINDER 1);
CREATE TABLE fresh (id int PRIMARY KEY);
INSERT INTO part SELECT generate_series(1, 40);
INSERT INTO fresh SELECT generate_series(1, 40);
CREATE TABLE single (id int PRIMARY KEY);
INSERT INTO single VALUES (1);
CREATE TABLE log (n int);
CREATE UNLOGGED TABLE gate ();
CREATE FUNCTION after_gate() RETURNS int LANGUAGE plpgsql AS 'BEGIN LOCK gate; RETURN 1; END';
CREATE FUNCTION noted(id int) RETURNS bool STABLE LANGUAGE plpgsql
	AS $$BEGIN PERFORM set_config('test.last', id::text, false); RETURN true; END$$});
my $leader = $c->leader(1);
my ($near, $far) = grep { $_ != $leader } $c->all;
my ($holder, $other, $worker, $neighbor) = map { $c->session($_) } $leader, $far, $near, $near;
my $skip = 'FOR UPDATE SKIP LOCKED';

sub first_of { my ($table) = @_; return "SELECT id FROM $table ORDER BY id LIMIT 1 $skip"; }
sub choices { return $c->status($near, 'shortcut_first_free'); }

# Returns the worker's rows, and the number of its requests with candidates.
sub attempt
{
	my ($sql, $begin) = @_;
	my $before = choices();

	must($worker, $begin // 'BEGIN');
	my $rows = outcome($worker->run($sql)) =~ s/\n/ /gr;
	must($worker, 'ROLLBACK');
	return ($rows, choices() - $before);
}

sub wait_for_worker
{
	my ($condition) = @_;
	my $query = "SELECT count(*) FROM pg_stat_activity WHERE $condition AND pid = " . $worker->pid;

	local $ENV{PGOPTIONS} = $MgCluster::optimistic;
	return MgCluster::wait_for("the worker to end or have $condition",
		sub { $worker->finished || $c->sql($near, $query) });
}

is_deeply([ attempt(first_of('job')) ], [ 1, 0 ], 'without a conflict, nothing is read ahead');
is(requests($worker, 'DELETE FROM single WHERE id = (' . first_of('single') . ')'),
	1, '... and one request takes and deletes a job');
must($holder, 'BEGIN');
must($holder, "SELECT FROM $_ WHERE id <= 10 FOR UPDATE") for qw(job part fresh);

# ---- requests ----
my $requests = $c->status($near, 'lock_requests');
is_deeply([ attempt(first_of('job')) ], [ 11, 1 ], 'after one refusal, a request finds the row');
is($c->status($near, 'lock_requests') - $requests, 2, '... so there are two in all');
must($worker, 'BEGIN');
$requests = $c->status($near, 'lock_requests');
is(must($worker, first_of('job')), 11, 'the next statement finds it too');
is($c->status($near, 'lock_requests') - $requests, 1, '... with one request');
is(must($other, "SELECT id FROM job ORDER BY id LIMIT 2 $skip"), "12\n13",
	'... and holds no other');
is(must($worker, first_of('job')), 11, 'a transaction does not skip its own row');
is(must($neighbor, first_of('job')), 12, 'another session of its node does');
must($worker, 'ROLLBACK');

must($other, 'BEGIN; SELECT FROM job WHERE id BETWEEN 11 AND 200 FOR UPDATE');
is((attempt(first_of('job')))[0], 201, 'more rows can be busy than one request has');
is((attempt("SELECT id FROM job WHERE id <= 200 ORDER BY id $skip"))[0], '', '... or all of them');
must($other, 'ROLLBACK; BEGIN; SELECT FROM job WHERE id IN (12, 15) FOR NO KEY UPDATE');

# ---- statements that read ahead ----
for my $case (
	[ '11 13 14 16', "SELECT id FROM job ORDER BY id LIMIT 4 $skip" ],
	[ '14 16',       "SELECT id FROM job ORDER BY id LIMIT 2 OFFSET 2 $skip" ],
	[ '14 16',       "SELECT id FROM job ORDER BY kind, id % 1000 LIMIT 2 $skip" ],
	[ '11 13 14',    "SELECT id FROM job WHERE id < 16 AND NOT done ORDER BY id $skip" ],
	[ '11 12 13',    'SELECT id FROM job ORDER BY id LIMIT 3 FOR KEY SHARE SKIP LOCKED' ],
	[ '11 12 13 14', "SELECT id FROM part ORDER BY id LIMIT 4 $skip" ],
	[ '11',          'DELETE FROM job WHERE id = (' . first_of('job') . ') RETURNING id' ],
	[   '11 13',
		'SELECT job.id FROM job JOIN kind ON kind.id = kind ORDER BY job.id LIMIT 2 '
		  . 'FOR UPDATE OF job SKIP LOCKED' ],
	[   '11 13',
		'WITH next AS (SELECT id FROM job ORDER BY id LIMIT 2 '
		  . "$skip), taken AS (UPDATE job SET done = true FROM next WHERE job.id = next.id "
		  . 'RETURNING job.id) SELECT id FROM taken ORDER BY id' ],
	[   '14 11 14',
		'SELECT id FROM unnest(ARRAY[0, 1, 0]) k, '
		  . "LATERAL (SELECT id FROM job WHERE kind = k ORDER BY id LIMIT 1 $skip) next" ])
{
	my ($expected, $sql) = @$case;
	my ($rows, $choices) = attempt($sql);

	is($rows, $expected, $sql);
	ok($choices > 0, '... with candidates');
}

# ---- statements that must not ----
for my $case (
	[ 11, "SELECT id FROM job WHERE 100 / (13 - id) > 0 ORDER BY id LIMIT 1 $skip" ],
	[ 50, "SELECT 100 / (13 - id) FROM job ORDER BY id LIMIT 1 $skip" ],
	[   '11 11',
		"SELECT id FROM job WHERE noted(id) ORDER BY id LIMIT 1 $skip; SHOW test.last" ],
	[   '11 11',
		"SELECT id FROM job WHERE set_config('test.last', id::text, false) <> '' "
		  . "ORDER BY id LIMIT 1 $skip; SHOW test.last" ],
	[   11,
		'SELECT id FROM job WHERE id < 13 OR kind = (SELECT 1 / count(*) FROM log) '
		  . "ORDER BY id LIMIT 1 $skip" ],
	[ 11, "SELECT job.id FROM job JOIN kind ON kind.id = kind ORDER BY job.id LIMIT 1 $skip" ],
	[ 11, first_of('job'), 'BEGIN ISOLATION LEVEL REPEATABLE READ' ],
	[ 11, first_of('job'), 'BEGIN ISOLATION LEVEL SERIALIZABLE' ])
{
	my ($expected, $sql, @begin) = @$case;

	is_deeply([ attempt($sql, @begin) ], [ $expected, 0 ], join '; ', @begin, $sql);
}
must($other, 'ROLLBACK');
is_deeply([ attempt(first_of('job'), "BEGIN; SET LOCAL mgrepl.lock_memory = 0") ],
	[ 11, 0 ], 'a batch requests its rows one by one');

# ---- a cursor ----
must($worker,
	"BEGIN; DECLARE jobs CURSOR FOR SELECT id, kind FROM job WHERE NOT done ORDER BY id $skip");
is(must($worker, 'FETCH jobs'), '11|1', 'a cursor finds the first row');
is(must($worker, 'UPDATE job SET kind = 5 WHERE CURRENT OF jobs RETURNING id'), 11,
	'... and is on it');
must($other, 'DELETE FROM job WHERE id = 12; UPDATE job SET done = true WHERE id = 13');
must($other, 'UPDATE job SET kind = 7 WHERE id = 14');
is(must($worker, 'FETCH 2 jobs'), "14|7\n15|1",
	'... and sees changes of rows that it has read ahead');
is(must($other, 'SELECT id FROM job WHERE id = 13 FOR UPDATE NOWAIT'), 13,
	'... without locking them');
must($worker, 'ROLLBACK');

# ---- a release that has been acknowledged, but has not reached the leader ----
must($other, 'BEGIN; SELECT FROM job WHERE id = 11 FOR UPDATE');
must($worker, 'BEGIN');
is(must($worker, first_of('job')), 13, 'a held row is skipped');
$c->pause($far, 'provider');
must($other, 'ROLLBACK');
$worker->start(first_of('job'));
wait_for_worker("wait_event_type = 'Extension'");
$c->resume($far);
is(outcome($worker->finish), 11, '... but not after its release');
must($worker, 'ROLLBACK');

# ---- commits that the worker's node has not applied ----
my $deleter = $c->session($leader);

is((attempt(first_of('fresh')))[0], 11, 'the worker has met a conflict in another table');
must($neighbor, 'BEGIN; LOCK gate');
must($worker, 'BEGIN');
$worker->start("SELECT id FROM fresh WHERE id <> 11 ORDER BY id LIMIT after_gate() $skip");
wait_for_worker("wait_event = 'relation'");
$c->pause_appliers($near);
must($deleter, 'BEGIN; DELETE FROM fresh WHERE id = 12; COMMIT');
wait_released($deleter, $deleter);
must($neighbor, 'ROLLBACK');
is(outcome($worker->finish), 13, 'a row that was taken during the statement causes no wait');
$c->resume($near);
must($worker, 'ROLLBACK; BEGIN');

$c->pause_appliers($near);
must($deleter,
	'BEGIN; SELECT FROM fresh WHERE id = 14 FOR UPDATE; INSERT INTO log VALUES (1); COMMIT');
wait_released($deleter, $deleter);
$worker->start("SELECT id FROM fresh WHERE id NOT IN (11, 13) ORDER BY id LIMIT 1 $skip");
wait_for_worker("wait_event_type = 'Extension'");
$c->resume($near);
is(outcome($worker->finish), 14,
	'a row whose holder committed before the statement is not skipped');

# FETCH does not wait for current data, so its node need not know of the commit.
must($worker,
	"DECLARE late CURSOR FOR SELECT id FROM fresh WHERE id NOT IN (11, 13, 14) ORDER BY id $skip");
$c->pause_appliers($near);
must($deleter,
	'BEGIN; SELECT FROM fresh WHERE id = 15 FOR UPDATE; INSERT INTO log VALUES (2); COMMIT');
wait_released($deleter, $deleter);
$worker->start('FETCH late');
wait_for_worker("wait_event_type = 'Extension'");
$c->resume($near);
is(outcome($worker->finish), 15, '... nor one whose holder committed between DECLARE and FETCH');
must($_, 'ROLLBACK') for $worker, $holder;

$c->same_content('the nodes are equal');
done_testing();
