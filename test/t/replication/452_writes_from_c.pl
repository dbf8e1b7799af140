# A write that fires no trigger fails before it commits, and pg_repack works on one node.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils qw(append_to_file run_command system_or_bail);
use Test::More;

my $tmp = PostgreSQL::Test::Utils::tempdir();
append_to_file("$tmp/direct.c", <<'C');
#include "postgres.h"
#include "access/heapam.h"
#include "fmgr.h"
#include "utils/rel.h"
PG_MODULE_MAGIC;
PG_FUNCTION_INFO_V1(insert_directly);
Datum
insert_directly(PG_FUNCTION_ARGS)
{
	Relation	rel = table_open(PG_GETARG_OID(0), RowExclusiveLock);
	Datum		value = Int32GetDatum(7);
	bool		isnull = false;

	simple_heap_insert(rel, heap_form_tuple(RelationGetDescr(rel), &value, &isnull));
	table_close(rel, NoLock);
	PG_RETURN_VOID();
}
PG_FUNCTION_INFO_V1(delete_directly);
Datum
delete_directly(PG_FUNCTION_ARGS)
{
	Relation	rel = table_open(PG_GETARG_OID(0), RowExclusiveLock);

	simple_heap_delete(rel, (ItemPointer) PG_GETARG_POINTER(1));
	table_close(rel, NoLock);
	PG_RETURN_VOID();
}
C
sub directory { my ($which) = @_; return (run_command([ 'pg_config', "--$which" ]))[0]; }
system_or_bail(qw(gcc -D_GNU_SOURCE -shared -fPIC), (map { '-I' . directory($_) } qw(includedir-server includedir)),
	'-o', "$tmp/direct.so", "$tmp/direct.c");

my $c = MgCluster->new(nodes => 2, mode => 'transparent', conf => "max_prepared_transactions = 2\n");
$c->sql(1, "CREATE FUNCTION insert_directly(regclass) RETURNS void LANGUAGE c AS '$tmp/direct';
	CREATE FUNCTION delete_directly(regclass, tid) RETURNS void LANGUAGE c AS '$tmp/direct';
	CREATE TABLE t (n int)");

my $write = q{SELECT insert_directly('t')};
my %refused = (
	'alone' => $write,
	'beside a captured row' => "BEGIN; INSERT INTO t VALUES (1); $write; COMMIT",
	'after a rollback' => "BEGIN; SAVEPOINT s; INSERT INTO t VALUES (1); ROLLBACK TO s; $write; COMMIT",
	'in a new table' => "BEGIN; DROP TABLE t; CREATE TABLE t (n int); $write; COMMIT",
	'after CREATE TABLE AS' => "BEGIN; DROP TABLE t; CREATE TABLE t AS SELECT 1; $write; COMMIT",
	'after TRUNCATE' => "BEGIN; INSERT INTO t VALUES (1); TRUNCATE t; $write; COMMIT",
	'after a rewrite' => "BEGIN; ALTER TABLE t ALTER n TYPE int USING -n; $write; COMMIT",
	'at PREPARE' => "BEGIN; $write; PREPARE TRANSACTION 'p'");
$c->refuses(1, $refused{$_}, '0A000', qr/changes to table "t" cannot be replicated/, "refused $_")
  for sort keys %refused;
$c->sql(1, "BEGIN; SAVEPOINT s; $write; ROLLBACK TO s; INSERT INTO t VALUES (1); COMMIT");
is($c->sql($_, 'TABLE t'), 1, "node $_ has only the captured row") for $c->all;
$c->refuses(1, "BEGIN; SELECT delete_directly('t', ctid) FROM t; $write; COMMIT",
	'0A000', qr/changes to table "t" cannot be replicated/, 'refused together with a deletion');
$c->sql(1, "BEGIN; $write; TRUNCATE t; INSERT INTO t VALUES (2);
	SAVEPOINT s; TRUNCATE t; ROLLBACK TO s; CREATE TABLE u AS TABLE t; INSERT INTO u VALUES (3);
	SAVEPOINT s; TRUNCATE u; INSERT INTO u VALUES (4); SELECT insert_directly('u');
	SAVEPOINT s; ALTER TABLE u ALTER n TYPE int USING n + 0 * random(); COMMIT");
is($c->sql($_, 'TABLE t UNION ALL TABLE u ORDER BY 1'), "2\n4\n7",
	"node $_: rows that DDL removes or sends need no trigger") for $c->all;
like($c->sql(1, "CREATE TEMP TABLE t (n int); $write; TABLE t"), qr/7/, 'a temporary table is not checked');

# An upsert that loses a race inserts a row and deletes it again, and neither fires a trigger.
$c->sql(1, q{CREATE FUNCTION gate(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS
		'BEGIN PERFORM pg_advisory_xact_lock_shared($1); RETURN $1; END';
	CREATE TABLE raced (id int, n int); CREATE INDEX ON raced (gate(n));
	CREATE UNIQUE INDEX ON raced (id)});
{
	local $ENV{PGOPTIONS} = $MgCluster::optimistic;    # a lock on the key would prevent the race
	my ($winner, $loser) = ($c->session(1), $c->session(1));

	$winner->run('SELECT pg_advisory_lock(1)');
	$loser->run('BEGIN');
	$loser->start('INSERT INTO raced VALUES (1, 1) ON CONFLICT DO NOTHING');
	$c->wait_sql(1, q{SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted}, 1);
	$winner->run('INSERT INTO raced VALUES (1, 2)');
	$winner->run('SELECT pg_advisory_unlock(1)');
	$loser->finish;
	is($loser->run(q{SELECT pg_stat_get_xact_tuples_deleted('raced'::regclass)})->{out},
		1, 'an upsert withdraws its row');
	is($loser->run('COMMIT')->{err}, '', 'and commits');
	$_->quit for $winner, $loser;
}

SKIP:
{
	my $repack = directory('bindir') . '/pg_repack';
	skip 'pg_repack is not installed', 9 unless -x $repack;

	$c->sql(1, q{CREATE EXTENSION pg_repack; CREATE ROLE app;
		CREATE TABLE note (id int PRIMARY KEY, body text); ALTER TABLE note OWNER TO app;
		INSERT INTO note SELECT g, 'x' FROM generate_series(1, 2000) g; DELETE FROM note WHERE id > 9});
	$c->node(1)->command_ok([ $repack, '-d', 'postgres', '-t', 'note' ], 'pg_repack on a table of another owner');
	is($c->sql(1, q{SELECT pg_relation_size('note')}), 8192, 'shrinks it');
	is($c->sql(2, 'SELECT count(*) FROM note'), 9, 'and keeps its rows');
	$c->refuses(2, q{SELECT repack.repack_swap('note'::regclass)}, '0A000', qr/different nodes/,
		'a swap that this node has not prepared is refused');

	my $function = 'CREATE OR REPLACE FUNCTION shifted(int) RETURNS int IMMUTABLE RETURN $1 +';
	$c->sql(1, $_) for "$function 1; CREATE INDEX ON note (shifted(id))", "$function 2";
	for my $options ([], ['--only-indexes'])
	{
		my $file = $c->sql(1, q{SELECT pg_relation_filenode('note_shifted_idx')});
		my (undef, $err) = run_command(
			[ $repack, '-p', $c->node(1)->port, '-d', 'postgres', '-t', 'note', @$options ]);
		like($err, qr/"note_shifted_idx" on this node only/,
			"pg_repack @$options refuses an index whose function has changed");
		is($c->sql(1, q{SELECT pg_relation_filenode('note_shifted_idx')}), $file, 'and keeps it');
	}
	$c->sql(2, 'REINDEX INDEX note_shifted_idx');
	$c->node(1)->command_ok([ $repack, '-d', 'postgres', '-t', 'note' ], 'until it is rebuilt');
}

done_testing();
