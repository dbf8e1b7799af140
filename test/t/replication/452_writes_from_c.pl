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
C
sub directory { my ($which) = @_; return (run_command([ 'pg_config', "--$which" ]))[0]; }
system_or_bail(qw(gcc -D_GNU_SOURCE -shared -fPIC), (map { '-I' . directory($_) } qw(includedir-server includedir)),
	'-o', "$tmp/direct.so", "$tmp/direct.c");

my $c = MgCluster->new(nodes => 2, mode => 'transparent', conf => "max_prepared_transactions = 2\n");
$c->sql(1, "CREATE FUNCTION insert_directly(regclass) RETURNS void LANGUAGE c AS '$tmp/direct';
	CREATE TABLE t (n int)");

my $write = q{SELECT insert_directly('t')};
my %refused = (
	'alone' => $write,
	'beside a captured row' => "BEGIN; INSERT INTO t VALUES (1); $write; COMMIT",
	'after a rollback' => "BEGIN; SAVEPOINT s; INSERT INTO t VALUES (1); ROLLBACK TO s; $write; COMMIT",
	'at PREPARE' => "BEGIN; $write; PREPARE TRANSACTION 'p'");
$c->refuses(1, $refused{$_}, '0A000', qr/changes to table "t" cannot be replicated/, "refused $_")
  for sort keys %refused;
$c->sql(1, "BEGIN; SAVEPOINT s; $write; ROLLBACK TO s; INSERT INTO t VALUES (1); COMMIT");
is($c->sql($_, 'TABLE t'), 1, "node $_ has only the captured row") for $c->all;
like($c->sql(1, "CREATE TEMP TABLE t (n int); $write; TABLE t"), qr/7/, 'a temporary table is not checked');

SKIP:
{
	my $repack = directory('bindir') . '/pg_repack';
	skip 'pg_repack is not installed', 4 unless -x $repack;

	$c->sql(1, q{CREATE EXTENSION pg_repack; CREATE ROLE app;
		CREATE TABLE note (id int PRIMARY KEY, body text); ALTER TABLE note OWNER TO app;
		INSERT INTO note SELECT g, 'x' FROM generate_series(1, 2000) g; DELETE FROM note WHERE id > 9});
	$c->node(1)->command_ok([ $repack, '-d', 'postgres', '-t', 'note' ], 'pg_repack on a table of another owner');
	is($c->sql(1, q{SELECT pg_relation_size('note')}), 8192, 'shrinks it');
	is($c->sql(2, 'SELECT count(*) FROM note'), 9, 'and keeps its rows');
	$c->refuses(2, q{SELECT repack.repack_swap('note'::regclass)}, '0A000', qr/different nodes/,
		'a swap that this node has not prepared is refused');
}

done_testing();
