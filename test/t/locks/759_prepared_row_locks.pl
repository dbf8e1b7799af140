# A prepared transaction keeps its row locks on all nodes, and no others.  That includes one of
# several identical rows without a key, and a row whose change was skipped.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome start_waiting);
use Test::More;

my $c = MgCluster->new(
	nodes => 2,
	mode  => 'transparent',
	calm  => 1,
	conf  => "mgrepl.retry_autocommit = 0\nlock_timeout = 30s\n",
	setup => q{
CREATE TABLE bag (v int);
CREATE TABLE named (type regtype);
CREATE TABLE coded (code int UNIQUE, v int);
CREATE TABLE t (id int PRIMARY KEY, v int DEFAULT 0);
INSERT INTO t SELECT generate_series(1, 40);
CREATE TRIGGER same BEFORE UPDATE ON t
	FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()});
my ($one, $two, $neighbor, $watcher) = map { $c->session($_) } 1, 2, 1, 2;

# The last n rows with this value.  An applier comes to them last.
sub last_rows
{
	my ($n, $v) = @_;
	return "ctid = ANY (ARRAY(SELECT ctid FROM bag WHERE v = $v ORDER BY ctid DESC LIMIT $n))";
}

sub lock_rows { my ($mode, @rows) = @_; return 'SELECT FROM bag WHERE ' . last_rows(@rows) . " FOR $mode"; }

sub refill
{
	must($one, 'TRUNCATE bag, coded; INSERT INTO coded VALUES (1, 0), (2, 0), (NULL, 0), (NULL, 0); '
		  . 'INSERT INTO bag VALUES (1), (1), (1), (2)');
	return;
}

# Compares the numbers of rows that are free FOR UPDATE, FOR SHARE and FOR KEY SHARE on each node.
sub free_are
{
	my ($table, $expected, $name) = @_;
	my $query = 'SELECT ' . join ', ',
	  map { "(SELECT count(*) FROM (SELECT FROM $table FOR $_ SKIP LOCKED) free)" }
	  'UPDATE', 'SHARE', 'KEY SHARE';

	$c->settle;
	return is_deeply([ map { must($_, "SET mgrepl.mode = optimistic; $query; RESET mgrepl.mode") } $one, $two ],
		[ ($expected) x 2 ], $name);
}

my $upsert = 'INSERT INTO t SELECT generate_series(1, 30) ON CONFLICT (id) DO UPDATE SET v = 1 WHERE false';
for my $case (
	[ bag => lock_rows('UPDATE', 1, 1), '3|3|3' ],
	[ bag => lock_rows('UPDATE', 2, 1), '2|2|2' ],
	[ bag => lock_rows('NO KEY UPDATE', 2, 1), '2|2|4' ],
	[ bag => lock_rows('SHARE', 2, 1), '2|4|4' ],
	[ bag => lock_rows('KEY SHARE', 2, 1), '2|4|4' ],
	[ bag => lock_rows('SHARE', 2, 1) . '; ' . lock_rows('UPDATE', 1, 1), '2|3|3' ],
	[ bag => lock_rows('UPDATE', 2, 1) . '; DELETE FROM bag WHERE ' . last_rows(1, 1), '2|2|2' ],
	[ bag => lock_rows('UPDATE', 1, 1) . '; UPDATE bag SET v = 3 WHERE ' . last_rows(1, 1), '3|3|3' ],
	[ bag => lock_rows('KEY SHARE', 1, 1) . '; DELETE FROM bag WHERE ' . last_rows(1, 1), '3|3|3' ],
	[ bag => 'INSERT INTO bag VALUES (1); ' . lock_rows('UPDATE', 1, 1), '4|4|4' ],
	[ bag => 'INSERT INTO bag VALUES (1); CREATE TABLE x (); DELETE FROM bag WHERE ' . last_rows(1, 1), '4|4|4' ],
	[ bag => 'INSERT INTO bag VALUES (1); CREATE TABLE x (); UPDATE bag SET v = 3 WHERE ' . last_rows(1, 1), '4|4|4' ],
	[ coded => 'SELECT FROM coded WHERE code = 1 OR code IS NULL FOR UPDATE', '1|1|1' ],
	[ coded => 'SELECT FROM coded WHERE code = 1 FOR UPDATE; UPDATE coded SET v = 1 WHERE code = 1', '3|3|3' ],
	[ coded => 'INSERT INTO coded VALUES (1) ON CONFLICT (code) DO UPDATE SET v = 1 WHERE false', '3|3|4' ],
	[ t => 'SELECT FROM t WHERE id = 1 FOR UPDATE; UPDATE t SET v = 1 WHERE id = 1', '39|39|39' ],
	[ t => $upsert, '10|10|40' ],
	[ t => "UPDATE t SET v = v WHERE id > 38; SAVEPOINT s; $upsert; ROLLBACK TO s", '38|38|40' ])
{
	my ($table, $sql, $free) = @$case;

	refill();
	must($one, "BEGIN; $sql; PREPARE TRANSACTION 'p'");
	free_are($table, $free, $sql);
	must($two, q{ROLLBACK PREPARED 'p'});
}

# PostgreSQL waits for the lock of a newer version, even with SKIP LOCKED.
refill();
must($one, q{BEGIN; UPDATE coded SET v = 1 WHERE code = 1; SELECT FROM coded WHERE code = 1 FOR UPDATE;
	PREPARE TRANSACTION 'p'});
is(outcome($c->try($_, 'SET lock_timeout = 100; SELECT FROM coded WHERE code = 1 FOR KEY SHARE')),
	'55P03', "FOR UPDATE after an update holds on node $_") for $c->all;
must($two, q{ROLLBACK PREPARED 'p'});

# ---- later writesets take the rows that are free ----
for my $mode ('UPDATE', 'SHARE', 'KEY SHARE')
{
	refill();
	must($one, "BEGIN; SELECT FROM bag LIMIT 1 FOR $mode; PREPARE TRANSACTION 'p'");
	must($two, 'UPDATE bag SET v = 3 WHERE ' . last_rows(1, 1));
	must($two, 'SET mgrepl.mode = optimistic; DELETE FROM bag WHERE ' . last_rows(1, 1) . '; RESET mgrepl.mode');
	free_are('bag WHERE v = 1', $mode eq 'UPDATE' ? '0|0|0' : '0|1|1', "FOR $mode: the other identical rows can be changed");
	must($two, q{COMMIT PREPARED 'p'});
}

# Enough rows that appliers gather them in one pass
must($one, 'TRUNCATE bag; INSERT INTO bag SELECT g % 500 FROM generate_series(1, 2000) g');
my $some = 'SELECT ctid FROM bag LIMIT 500';
must($one, "BEGIN; $some FOR UPDATE; PREPARE TRANSACTION 'p'");
must($two, "BEGIN; $some FOR SHARE SKIP LOCKED; PREPARE TRANSACTION 'q'");
must($one, "BEGIN; $some FOR SHARE SKIP LOCKED; PREPARE TRANSACTION 'r'");
must($two, 'DELETE FROM bag WHERE ctid = ANY (ARRAY(SELECT ctid FROM bag ORDER BY ctid DESC LIMIT 500))');
free_are('bag', '500|1000|1000', 'many rows are locked and deleted');
must($two, "COMMIT PREPARED '$_'") for qw(p q r);

# Gathering does not distinguish rows that differ only in the objects that they name.
must($one, q{INSERT INTO named SELECT 'int' FROM generate_series(1, 2000);
	INSERT INTO named SELECT 'text' FROM generate_series(1, 200)});
must($one, q{BEGIN; SELECT FROM named WHERE type = 'text'::regtype FOR UPDATE; PREPARE TRANSACTION 'p'});
free_are('named', '2000|2000|2000', 'many rows that name objects are locked');
must($two, q{COMMIT PREPARED 'p'});

# ---- shared rows ----
refill();
must($one, 'BEGIN; ' . lock_rows('SHARE', 2, 1) . q{; PREPARE TRANSACTION 'p'});
must($two, q{BEGIN; SELECT FROM bag LIMIT 2 FOR SHARE; PREPARE TRANSACTION 'q'});
free_are('bag', '2|4|4', 'two transactions share the same rows');
must($two, q{COMMIT PREPARED 'p'});
free_are('bag', '2|4|4', '... and the second one keeps them');
must($two, q{COMMIT PREPARED 'q'});

refill();
must($one, 'BEGIN; SELECT FROM coded WHERE code = 2 FOR KEY SHARE');
must($two, 'UPDATE coded SET v = 5 WHERE code = 2');
must($one, q{PREPARE TRANSACTION 'p'});
free_are('coded WHERE v = 5', '0|1|1', 'FOR KEY SHARE follows an update');
must($two, q{COMMIT PREPARED 'p'});

# ---- waiters keep waiting, and other writers of the table do not delay PREPARE ----
for my $case ([ 'SELECT FROM bag WHERE v = 2 FOR UPDATE', 'UPDATE bag SET v = 4 WHERE v = 2 RETURNING v' ],
	[ $upsert, 'UPDATE t SET v = 4 WHERE id = 1 RETURNING v' ])
{
	my ($held, $wanted) = @$case;
	my $pid = $two->pid;

	refill();
	must($neighbor, 'BEGIN; DELETE FROM bag WHERE v = 1');
	must($one, "BEGIN; $held");
	must($two, 'BEGIN');
	ok(start_waiting($watcher, $two, $wanted), "$wanted waits");
	must($one, q{PREPARE TRANSACTION 'p'});
	MgCluster::wait_for('the wait for the prepared transaction',
		sub { $two->finished || must($watcher, "SELECT 0 = ANY (pg_blocking_pids($pid))") eq 't' });
	ok(!$two->finished, '... also after PREPARE');
	must($one, q{COMMIT PREPARED 'p'});
	is(outcome($two->finish), 4, '... and then goes on');
	must($_, 'COMMIT') for $two, $neighbor;
}

done_testing();
