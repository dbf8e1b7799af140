# A heap table's rows are captured when they are written, and need no trigger queue.  The rows of
# another table access method are captured when their statement ends.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils qw(append_to_file run_command system_or_bail);
use Test::More;

# The other method stores rows as the heap does, but PostgreSQL and mgrepl do not recognize it.
my $tmp = PostgreSQL::Test::Utils::tempdir();
append_to_file("$tmp/other.c", <<'C');
#include "postgres.h"
#include "access/table.h"
#include "access/tableam.h"
#include "fmgr.h"
PG_MODULE_MAGIC;
static double
scan_nothing()
{
	return 0;
}
static bool
needs_no_toast(Relation rel)
{
	return false;
}
PG_FUNCTION_INFO_V1(other_handler);
Datum
other_handler(PG_FUNCTION_ARGS)
{
	static TableAmRoutine routine;

	routine = *GetHeapamTableAmRoutine();
	routine.index_build_range_scan = (void *) scan_nothing;
	routine.relation_needs_toast_table = needs_no_toast;
	PG_RETURN_POINTER(&routine);
}
PG_FUNCTION_INFO_V1(insert_by_method);
Datum
insert_by_method(PG_FUNCTION_ARGS)
{
	Relation	rel = table_open(PG_GETARG_OID(0), RowExclusiveLock);
	TupleTableSlot *row = MakeSingleTupleTableSlot(RelationGetDescr(rel), &TTSOpsVirtual);

	row->tts_values[0] = Int32GetDatum(7);
	row->tts_isnull[0] = false;
	simple_table_tuple_insert(rel, ExecStoreVirtualTuple(row));
	ExecDropSingleTupleTableSlot(row);
	table_close(rel, NoLock);
	PG_RETURN_VOID();
}
C
sub directory { my ($which) = @_; return (run_command([ 'pg_config', "--$which" ]))[0]; }
system_or_bail(qw(gcc -D_GNU_SOURCE -shared -fPIC),
	(map { '-I' . directory($_) } qw(includedir-server includedir)),
	'-o', "$tmp/other.so", "$tmp/other.c");

my $c = MgCluster->new(nodes => 2, mode => 'transparent');
$c->sql(1, <<"SQL");
CREATE FUNCTION other_handler(internal) RETURNS table_am_handler LANGUAGE c AS '$tmp/other';
CREATE FUNCTION insert_by_method(regclass) RETURNS void LANGUAGE c AS '$tmp/other';
CREATE ACCESS METHOD other TYPE TABLE HANDLER other_handler;
CREATE FUNCTION run(text) RETURNS int LANGUAGE plpgsql AS 'BEGIN EXECUTE \$1; RETURN 1; END';
CREATE FUNCTION queues() RETURNS bool LANGUAGE sql AS \$\$
	SELECT count(*) > 0 FROM pg_backend_memory_contexts WHERE name = 'AfterTriggerEvents' \$\$;
CREATE TABLE heap (id int PRIMARY KEY, v int);
CREATE TABLE late (id int PRIMARY KEY, v int) USING other;
CREATE TABLE child (id int REFERENCES heap);
CREATE TABLE bare (n int);
SQL

sub everywhere
{
	my ($sql, $expected, $name) = @_;

	return is(join(' / ', map { $c->sql($_, $sql) } $c->all), "$expected / $expected", $name);
}

# ---- the queue ----

sub queues { my ($sql) = @_; return $c->sql(1, "BEGIN; $sql; SELECT queues(); COMMIT"); }

is(queues('INSERT INTO bare VALUES (1), (2)'), 'f', 'INSERT queues no trigger');
is(queues('UPDATE bare SET n = n + 1'),        'f', 'nor does UPDATE');
is(queues('DELETE FROM bare WHERE n = 2'),     'f', 'nor DELETE');
is(queues("COPY bare FROM PROGRAM 'seq 4 5'"), 'f', 'nor COPY');
everywhere('SELECT sum(n) FROM bare', 12, 'their rows are replicated');

$c->sql(1, <<'SQL');
CREATE TABLE tree (n int) PARTITION BY RANGE (n);
CREATE TABLE low PARTITION OF tree FOR VALUES FROM (0) TO (5);
CREATE TABLE branch PARTITION OF tree DEFAULT PARTITION BY HASH (n);
CREATE TABLE high PARTITION OF branch FOR VALUES WITH (MODULUS 1, REMAINDER 0);
SQL
is(queues("COPY tree FROM PROGRAM 'seq 4 5'"), 'f', 'COPY queues none for partitions');
is(queues('INSERT INTO tree SELECT generate_series(1, 10000)'), 'f', 'nor does a large INSERT');
everywhere('SELECT count(*) FROM tree', 10_002, 'their rows are replicated too');

# ---- keys beyond the memory for them ----

# Each row has a key for each index.  The other node looks for the key of the updated row.
$c->sql(1, 'CREATE TABLE keyed (a int PRIMARY KEY, b int UNIQUE, c int UNIQUE, d int UNIQUE, v int);
	INSERT INTO keyed VALUES (0)');
my $rows = 'INSERT INTO keyed SELECT g, g, g, g FROM generate_series(1, 270000) g';
is($c->sql(1, "BEGIN; UPDATE keyed SET v = 1; $rows;
	SELECT total_bytes < 16e6 FROM pg_backend_memory_contexts WHERE name = 'mgrepl writeset'; COMMIT"),
	't', 'a million keys are not kept in memory');
everywhere('SELECT count(*), sum(v) FROM keyed', '270001|1', '... and their transaction commits');
$c->sql(1, 'DROP TABLE keyed');
is(queues('INSERT INTO late VALUES (1, 0)'), 't', 'another access method needs the queue');
is($c->try(1, 'INSERT INTO child VALUES (1)')->{sqlstate}, '23503', 'other triggers still fire');

$c->sql(1, q{TRUNCATE bare; SELECT insert_by_method('bare')});
everywhere('TABLE bare', 7, 'a row that C code inserts through the access method is replicated');

# ---- functions that change the rows of their statement ----

for my $table (qw(heap late))
{
	$c->sql(1, "DELETE FROM $table; INSERT INTO $table SELECT g, 0 FROM generate_series(1, 3) g
		RETURNING run('UPDATE $table SET v = v + 1')");
	everywhere("SELECT string_agg(v::text, '' ORDER BY id) FROM $table", 321,
		"$table: a function updates the rows that its statement has inserted");
	$c->sql(2, "UPDATE $table SET id = -id RETURNING run('INSERT INTO $table VALUES (' || -id || ', 9)')");
	everywhere("SELECT count(*), sum(v) FROM $table", '6|33', "$table: it reuses their keys");
}

my $with_ddl = q{(4, 0), (5, 0) RETURNING run('UPDATE %1$s SET v = v + 1; COMMENT ON TABLE bare IS NULL')};
$c->sql(1, sprintf "INSERT INTO %1\$s VALUES $with_ddl", 'heap');
everywhere('SELECT count(*), sum(v) FROM heap', '8|48', 'heap: DDL in between keeps its place');
$c->refuses(1, sprintf("INSERT INTO %1\$s VALUES $with_ddl", 'late'),
	'0A000', qr/in the middle of a statement that changes table "late"/, 'late: it is refused');
$c->sql(1, 'BEGIN; DELETE FROM late WHERE id < 0; COMMENT ON TABLE bare IS NULL;
	UPDATE late SET v = 1; COMMIT');
everywhere('SELECT count(*), sum(v) FROM late', '3|3', '... but not between statements');

# ---- a table changes its method ----

$c->sql(1, 'BEGIN; INSERT INTO bare VALUES (1); ALTER TABLE bare SET ACCESS METHOD other;
	INSERT INTO bare VALUES (2); COMMIT');
everywhere('SELECT count(*), sum(n) FROM bare', '3|10', 'the trigger takes over from the heap');

$c->sql(1, 'DROP TABLE late, bare');    # the final check of all tables knows only the heap

done_testing();
