# A library undoes a patch in one session, after the self-test has passed.  Reads stay current,
# and no statement passes another node's table lock.

use strict;
use warnings;

use MgCluster;
use PostgreSQL::Test::Utils;
use Test::More;

my $tmp = Cwd::abs_path($PostgreSQL::Test::Utils::tmp_check);
append_to_file("$tmp/undo.c", <<'C');
#include "postgres.h"
#include <dlfcn.h>
#include "fmgr.h"
#include "utils/memutils.h"

PG_MODULE_MAGIC;
extern PGDLLEXPORT void _PG_init(void);

static bool
is_of_mgrepl(void *address)
{
	Dl_info		info;

	return dladdr(address, &info) != 0 && strstr(info.dli_fname, "/mgrepl.") != NULL;
}

void
_PG_init(void)
{
#ifdef LOCKS
	MemoryContext context = TopMemoryContext->firstchild;
	void	  **word;

	while (context->ident == NULL || strcmp(context->ident, "LOCALLOCK hash") != 0)
		context = context->nextchild;
	for (word = (void **) context->ident; !is_of_mgrepl(*word); word--)
		;
	word[0] = memcpy;
	word[-1] = memcmp;
#else
	TopMemoryContext->methods = TopTransactionContext->methods = CacheMemoryContext->methods;
#endif
}
C
my @include =
  map { '-I' . (run_command([ 'pg_config', "--$_" ]))[0] } qw(includedir-server includedir);
for my $patch (qw(LOCKS STATEMENTS))
{
	system_or_bail(qw(gcc -D_GNU_SOURCE -shared -fPIC), "-D$patch", @include, '-o',
		"$tmp/$patch.so", "$tmp/undo.c");
}

my $c = MgCluster->new(nodes => 2, main => 'postgres', conf => "mgrepl.mode = transparent\n");
$c->sql(1, 'CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t VALUES (1, 0)');

sub doctor
{
	return MgCluster::tool('', 'doctor', '-d', $c->node(2)->connstr('postgres'))->{out};
}

# ---- current reads ----

unlike(doctor(), qr/self-test of n2|fails the self-test/, 'doctor runs the self-test, which passes');
my $reader = $c->session(2);
$reader->run("SELECT 1; LOAD '$tmp/STATEMENTS'");
$reader->run('BEGIN');
is($reader->run('SELECT v FROM t')->{out}, 0, 'a transaction has waited for its first statement');
for my $value (1 .. 3)
{
	$c->pause_appliers(2);
	$c->sql(1, "SET mgrepl.confirm = never; UPDATE t SET v = $value");
	$reader->start('SELECT v FROM t');
	$c->wait_sql(2, "SET mgrepl.dirty_reads = on; SELECT wait_event_type = 'Extension'"
		  . ' FROM pg_stat_activity WHERE pid = ' . $reader->pid);
	$c->resume(2);
	is($reader->finish->{out}, $value, "a later statement waits for commit $value");
}
$reader->quit;
like(doctor(), qr/patch "statement_start" fails the self-test: the start of 4 statements/,
	'doctor reports the statements that the patch has missed');

# ---- table locks ----

my $session = do {
	local $ENV{PGOPTIONS} = "-c session_preload_libraries=$tmp/LOCKS";
	$c->session(2);
};
for my $sql ('SELECT * FROM t', 'INSERT INTO t VALUES (2)', 'TRUNCATE t', 'COPY t TO STDOUT')
{
	like($session->run($sql)->{err}, qr/does not support this build.*"relation_locks"/s,
		"without its lock callbacks, a session refuses: $sql");
}
is($session->run('SELECT node_state FROM mgrepl.stat_node')->{out},
	'SYNCED', 'it can still inspect the node');
is($session->run('SET mgrepl.dirty_reads = on; SELECT count(*) FROM t')->{out},
	1, '... and make dirty reads');
$session->quit;
is($c->sql(2, 'SELECT count(*) FROM t'), 1, 'other sessions are not affected');

done_testing();
