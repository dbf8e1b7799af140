# Other nodes apply a large transaction's rows while it runs.  The transaction is still all or
# nothing, and nobody waits or fails because of that work.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must);
use Test::More;

local $ENV{MGREPL_TEST_PIECE_BYTES} = 1000;
MgLogs::expect(qr/terminating background worker "mgrepl (provider|applier ahead)"/);

my $c = MgCluster->new(nodes => 3, calm => 1, mode => 'transparent', fixed_leader => 1,
	conf => "autovacuum = off\nmax_prepared_transactions = 2\n", setup => <<'SQL');
CREATE TABLE t (id int PRIMARY KEY, v int);
CREATE TABLE idle (id int PRIMARY KEY);
CREATE TABLE keyless (v int);
CREATE TABLE parent (id int PRIMARY KEY);
CREATE TABLE child (id int REFERENCES parent INITIALLY DEFERRED);
INSERT INTO parent VALUES (1);
SQL
my $load = 'INSERT INTO t SELECT generate_series(1, 1000), 0';

# Waits until an applier ahead has written to the table on these nodes, or no longer has.
sub wait_early
{
	my ($expected, $table, @nodes) = @_;

	$c->wait_sql($_, "SELECT count(*) FROM pg_locks JOIN pg_stat_activity USING (pid)
		WHERE relation = '$table'::regclass AND mode = 'RowExclusiveLock'
		  AND backend_type = 'mgrepl applier ahead' AND backend_xid IS NOT NULL", $expected)
	  for @nodes;
	return;
}

# Empties the table, and returns a session whose open transaction the other nodes have begun to apply.
sub begin_on
{
	my ($origin, $sql) = @_;
	my $session = $c->session($origin);

	$c->sql($origin, 'TRUNCATE t');
	must($session, "BEGIN; $sql");
	wait_early(1, 't', grep { $_ != $origin } $c->all);
	return $session;
}

sub rows_are
{
	my ($expected, $name) = @_;
	my $sql = 'SELECT count(*), coalesce(sum(v), 0) FROM t';

	return is(join(' ', map { $c->sql($_, $sql) } $c->all), "$expected $expected $expected", $name);
}

# A node that has applied rows twice has a larger table than the origin.
sub were_written_once
{
	my ($name) = @_;
	my %sizes = map { $c->sql($_, q{SELECT pg_relation_size('t')}) => 1 } $c->all;

	return is(scalar(keys %sizes), 1, $name);
}

sub end_with
{
	my ($session, $sql) = @_;

	must($session, $sql);
	$session->quit;
	return $c->settle;
}

# This transaction stays idle during the following cases.
my $idle = $c->session(3);
must($idle, 'BEGIN; INSERT INTO idle SELECT generate_series(1, 1000)');
wait_early(1, 'idle', 1, 2);

# ---- its ends ----

my $writer = begin_on(1, $load);
rows_are('0|0', 'no reader sees the rows of a running transaction');
my $before = $c->status(2, 'applied_ahead');
end_with($writer, 'COMMIT');
rows_are('1000|0', 'they are visible after COMMIT');
is($c->status(2, 'applied_ahead') - $before, 1, '... as one transaction');
were_written_once('... which each node has applied once');

end_with(begin_on(2, $load), 'ROLLBACK');
wait_early(0, 't', 1, 3);
rows_are('0|0', 'ROLLBACK ends it on all nodes');

$writer = begin_on(2, 'INSERT INTO t SELECT generate_series(1, 100000), 0');
$writer->start('SELECT pg_sleep(600)');
$c->wait_sql(2, q{SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity WHERE wait_event = 'PgSleep'}, 1);
$writer->finish;
wait_early(0, 't', 1, 3);
end_with($writer, 'COMMIT');
rows_are('0|0', 'so does a cancel');

end_with(begin_on(1, $load), q{PREPARE TRANSACTION 'p'});
$c->sql(2, q{COMMIT PREPARED 'p'});
rows_are('1000|0', 'it can be prepared');
were_written_once('... without a second attempt');

end_with(begin_on(1, $load), 'CREATE INDEX by_v ON t (v); UPDATE t SET v = 1 WHERE id < 11; COMMIT');
rows_are('1000|10', 'DDL can follow');
were_written_once('... and its trial continues after the rows');
$c->sql(1, 'DROP INDEX by_v');

# ---- its contents ----

end_with(begin_on(1, $load), 'UPDATE t SET v = v + 1; UPDATE t SET id = -id WHERE id % 2 = 0;
	DELETE FROM t WHERE id < -500; INSERT INTO t VALUES (2, 7); UPDATE t SET v = v + 1; COMMIT');
rows_are('751|1508', 'later pieces change the rows of earlier ones');

end_with(begin_on(1, $load), 'INSERT INTO keyless SELECT generate_series(1, 500) % 5;
	UPDATE keyless SET v = 9 WHERE v = 0; UPDATE t SET v = 1; COMMIT');
is($c->sql(2, 'SELECT sum(v) FROM keyless'), 1900, 'rows without a key are changed at COMMIT');
rows_are('1000|1000', '... with all that follows them');

$writer = begin_on(1, "INSERT INTO t VALUES (0, 5); SAVEPOINT s; $load");
must($writer, 'ROLLBACK TO s');
wait_early(0, 't', 2, 3);
end_with($writer, 'INSERT INTO t SELECT generate_series(1, 500), 1; COMMIT');
rows_are('501|505', 'a rollback into a piece voids the draft');

$writer = begin_on(1, q{DO $$ BEGIN FOR i IN 1 .. 1000 LOOP
	BEGIN INSERT INTO t VALUES (i, 1); PERFORM 1 / (i % 10); EXCEPTION WHEN division_by_zero THEN END;
	END LOOP; END $$});
end_with($writer, 'COMMIT');
rows_are('900|900', 'a handler for each row does not');

# ---- other transactions ----

{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;
	my $rival = $c->session(2);

	delete $ENV{PGOPTIONS};
	$writer = begin_on(1, $load);
	ok($rival->run('INSERT INTO t VALUES (1, 3)')->{ok}, 'a session that meets its row commits');
	is($writer->run('COMMIT')->{sqlstate}, '40001', '... and wins, as against any open transaction');
	$writer->quit;
	rows_are('1|3', '... on all nodes');

	$c->sql(1, 'TRUNCATE t');
	$c->settle;
	must($rival, 'BEGIN; INSERT INTO t VALUES (500, 4)');
	$writer = $c->session(1);
	must($writer, "BEGIN; $load");
	$c->wait_log(2, qr/stopped applying a running transaction .*lock timeout/);
	end_with($writer, 'ROLLBACK');
	ok($rival->run('COMMIT')->{ok}, 'an open draft does not abort the holder of a row');

	# The second parent appears after the pieces that refer to it.
	$writer = $c->session(1);
	must($writer, 'BEGIN; INSERT INTO child SELECT 1 + g / 500 FROM generate_series(0, 999) g;
		INSERT INTO child SELECT 1 FROM generate_series(1, 100)');
	wait_early(1, 'child', 2, 3);
	ok($c->try(2, 'SELECT FROM parent FOR UPDATE NOWAIT')->{ok},
		'a row is free until the origin checks the foreign key');
	$c->sql(3, 'INSERT INTO parent VALUES (2)');
	$c->settle;
	must($rival, 'BEGIN; DELETE FROM parent WHERE id = 2');
	end_with($writer, 'COMMIT');
	is($rival->run('COMMIT')->{sqlstate}, '40001', 'a referenced row is protected at COMMIT');
	is($c->sql(3, 'SELECT count(*) FROM child JOIN parent USING (id)'), 1100, '... so it stays');
	$rival->quit;
}

$writer = begin_on(1, $load);
$c->sql(2, 'SET mgrepl.replicate = off; BEGIN; LOCK t; COMMIT');
end_with($writer, 'COMMIT');
rows_are('1000|0', 'a node that has given way applies the transaction at COMMIT');

my @writers = map { $c->session(1) } 0 .. 5;
$c->sql(1, 'TRUNCATE t');
must($writers[$_], "BEGIN; INSERT INTO t SELECT $_ * 1000 + generate_series(1, 1000), 1") for 0 .. 5;
$c->sql(1, 'COMMENT ON TABLE keyless IS NULL');
end_with($_, 'COMMIT') for reverse @writers;
rows_are('6000|6000', 'more transactions than there are open drafts, and DDL beside them');

$c->wait_log($_, qr/stopped applying a running transaction .*no progress/) for 1, 2;
wait_early(0, 'idle', 1, 2);
end_with($idle, 'COMMIT');
is($c->sql(1, 'SELECT count(*) FROM idle'), 1000, 'an idle transaction is given up, and still commits');

# ---- failures ----

my $more = 'INSERT INTO t SELECT generate_series(1001, 2000), 1; COMMIT';

$writer = begin_on(1, $load);
$c->sql(2, q{SELECT pg_terminate_backend(pid) FROM pg_stat_activity
	WHERE backend_type = 'mgrepl applier ahead'});
end_with($writer, $more);
rows_are('2000|1000', 'an applier ends');

for my $victim (qw(leader follower origin))
{
	my $leader = $c->leader(1);
	my ($origin, $follower) = grep { $_ != $leader } $c->all;
	my $node = { leader => $leader, follower => $follower, origin => $origin }->{$victim};

	$writer = begin_on($origin, $load);
	$c->kill_node($node);
	$victim eq 'origin' ? wait_early(0, 't', $leader, $follower) : must($writer, $more);
	$writer->quit;
	$c->start_node($node);
	$c->wait_synced;
	$c->wait_linked;
	rows_are($victim eq 'origin' ? '0|0' : '2000|1000', "the $victim is killed");
}

$c->same_content('all nodes have the same rows');
done_testing();
