# The DML that is new in PostgreSQL 19, in the cases that the generated pairs do not reach.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome start_waiting);
use Test::More;

my ($major) = `pg_config --version` =~ /(\d+)/;
plan skip_all => 'needs PostgreSQL 19 or later' if $major < 19;

my $c = MgCluster->new(
	nodes => 2,
	mode  => 'transparent',
	calm  => 1,
	conf  => "max_prepared_transactions = 5\n",
	setup => q{
CREATE TABLE t (id int PRIMARY KEY, u int, v int DEFAULT 0);
CREATE UNIQUE INDEX ON t (u) WHERE v = 0;
CREATE TABLE parts (id int PRIMARY KEY, v int DEFAULT 0) PARTITION BY LIST (id);
CREATE TABLE part PARTITION OF parts DEFAULT;
CREATE TABLE notes (id int);
CREATE TABLE numbered (id int GENERATED ALWAYS AS IDENTITY, v int);
INSERT INTO t SELECT n, n FROM generate_series(1, 9) n;
INSERT INTO parts SELECT generate_series(1, 9)});
my ($watcher, $one, $two) = map { $c->session($_) } 1, 1, 2;

sub do_select
{
	my ($table, $id, $clause) = @_;
	return "INSERT INTO $table (id) VALUES ($id) ON CONFLICT (id) DO SELECT $clause RETURNING v";
}

# ---- ON CONFLICT DO SELECT ----

must($one, 'BEGIN; UPDATE t SET v = 1 WHERE id = 9');
ok( start_waiting($watcher, $two,
		'INSERT INTO t VALUES (10, 9) ON CONFLICT (u) WHERE v = 0 DO SELECT FOR KEY SHARE RETURNING id'),
	'FOR KEY SHARE waits for an update that frees the value in a partial index');
must($one, 'COMMIT');
is(outcome($two->finish), 10, '... and then inserts');

# An upsert that assigns the key locks its row FOR UPDATE, but appliers take the weaker lock.
my $upsert = 'INSERT INTO parts VALUES (8) ON CONFLICT (id) DO UPDATE SET id = 8, v = parts.v + 1';
for ([ 'READ COMMITTED', 1, '55P03' ], [ 'REPEATABLE READ', '40001' ])
{
	my ($level, $result, $removal) = @$_;

	must($one, "BEGIN; $upsert");
	must($two, "BEGIN ISOLATION LEVEL $level");
	ok(start_waiting($watcher, $two, do_select('parts', 8, 'FOR KEY SHARE')),
		"$level: FOR KEY SHARE waits for an upsert that keeps the value");
	must($one, 'COMMIT');
	is(outcome($two->finish), $result, '... and does not return the replaced version');
	is(outcome($c->try(2, 'SELECT v FROM parts WHERE id = 8 FOR UPDATE NOWAIT')),
		$removal, '... and locks the new one on its own node')
	  if $removal;
	must($two, 'ROLLBACK');
}

for my $table (qw(t parts))
{
	must($one, 'BEGIN ISOLATION LEVEL SERIALIZABLE; ' . do_select($table, 1, ''));
	must($two, 'BEGIN ISOLATION LEVEL SERIALIZABLE; ' . do_select($table, 2, ''));
	must($one, "UPDATE $table SET v = 1 WHERE id = 2");
	must($two, "UPDATE $table SET v = 1 WHERE id = 1");
	must($one, 'COMMIT');
	is(outcome($two->run('COMMIT')), '40001', "$table: a selected row counts as read");

	$c->one_gives_way(
		"$table: in optimistic mode, the lock is certified",
		do_select($table, 3, 'FOR SHARE') . '; INSERT INTO notes VALUES (3)',
		"UPDATE $table SET v = 1 WHERE id = 3",
		'SELECT count(*) FROM notes WHERE id = 3');
}

{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;
	my ($holder, $writer) = map { $c->session($_) } 1, 2;

	must($holder, 'SET mgrepl.cluster_locks = on; BEGIN; ' . do_select('t', 5, 'FOR UPDATE'));
	must($writer, 'SET mgrepl.cluster_locks = on');
	is(outcome($writer->run('SELECT FROM t WHERE id = 5 FOR UPDATE NOWAIT')),
		'55P03', 'mgrepl.cluster_locks reserves the row');
	must($holder, 'COMMIT');
	$_->quit for $holder, $writer;
}

for ([ 6, 'UPDATE' ], [ 7, 'KEY SHARE' ])
{
	my ($id, $strength) = @$_;

	must($two, 'BEGIN; ' . do_select('t', $id, "FOR $strength") . "; PREPARE TRANSACTION 'p'");
	$c->settle;
	is($c->sql($_, "SELECT xmax <> '0' FROM t WHERE id = $id"),
		't', "a prepared transaction holds FOR $strength on node $_")
	  for $c->all;
	must($two, q{COMMIT PREPARED 'p'});
}

# ---- COPY ----

my $copy = q{COPY parts TO '/dev/null' (FORMAT json)};

must($_, "BEGIN ISOLATION LEVEL SERIALIZABLE; $copy") for $one, $two;
must($one, 'INSERT INTO parts VALUES (11)');
must($two, 'INSERT INTO parts VALUES (12)');
must($one, 'COMMIT');
is(outcome($two->run('COMMIT')), '40001', 'COPY TO reads the partitions of its table');

must($two, 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
must($one, 'ALTER TABLE parts ADD r float8 DEFAULT random()');
$c->settle;
is(outcome($two->run($copy)), '40001', '... and not with a snapshot that is older than their rows');
must($two, 'ROLLBACK');

must($_, q{COPY numbered (v) FROM PROGRAM 'echo a; echo b; echo 1; echo x'
	(HEADER 2, ON_ERROR set_null)}) for $one, $two;
is(must($one, 'SELECT count(DISTINCT id), count(v) FROM numbered'),
	'4|2', 'COPY FROM has its new options in a table with an identity column');

done_testing();
