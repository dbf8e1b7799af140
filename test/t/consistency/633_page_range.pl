# From PostgreSQL 17 on, a read error can name a range of blocks.  The node must not dismiss it
# because one of its numbers is a valid block.  A module raises such errors in every version.

use strict;
use warnings;

use MgCluster;
use MgDamage;
use PostgreSQL::Test::Utils qw(append_to_file system_or_bail);
use Test::More;

MgLogs::expect(qr/data files are damaged/, qr/invalid page/, qr/mgrepl: verification of/);

my $c = MgCluster->new(nodes => 1, conf => "autovacuum = off\n");
my $dir = PostgreSQL::Test::Utils::tempdir();

append_to_file("$dir/bufmgr.c", <<'C');
#include "postgres.h"
#include "fmgr.h"
PG_MODULE_MAGIC;
PG_FUNCTION_INFO_V1(report);
Datum report(PG_FUNCTION_ARGS)
{
	ereport(ERROR, errcode(ERRCODE_DATA_CORRUPTED), errmsg("%s", PG_GETARG_CSTRING(0)));
}
C

# The server of conda-forge was built with a C library that still had this header.
append_to_file("$dir/xlocale.h", "#include <locale.h>\n");
system_or_bail(qw(cc -D_GNU_SOURCE -shared -fPIC), '-I' . $c->node(1)->config_data('--includedir-server'),
	'-idirafter', $dir, '-o', "$dir/report.so", "$dir/bufmgr.c");
$c->sql(1, qq{CREATE FUNCTION report(cstring) RETURNS void LANGUAGE C AS '$dir/report.so';
	CREATE TABLE t AS SELECT g FROM generate_series(1, 3000) g; CHECKPOINT});
my $file = $c->sql(1, q{SELECT pg_relation_filepath('t')});

$c->try(1, qq{SELECT report('invalid page in blocks 3..3 of relation "$file"')});
is($c->status(1, 'damage'), '', 'a single block that is valid at a second read is no finding');

MgDamage::spoil_page(MgDamage::file_of($c, 1, q{'t'}), $_) for 8, 9;
$c->try(1, qq{SELECT report('2 invalid pages among blocks 5..10 of relation "$file"')});
like($c->status(1, 'damage'), qr/among blocks 5[.][.]10/, 'a range of blocks is a finding');

done_testing();
