# Databases take turns at the last free worker slot, and refused work is done once a slot is free.

use strict;
use warnings;

use MgCluster;
use MgLocks qw(must outcome);
use PostgreSQL::Test::Utils;
use Test::More;

MgLogs::expect_cancels();

my $library = Cwd::abs_path($PostgreSQL::Test::Utils::tmp_check) . '/occupy';
append_to_file("$library.c", <<'C');
#include "postgres.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "storage/latch.h"
#include "utils/memutils.h"

PG_MODULE_MAGIC;
PG_FUNCTION_INFO_V1(leave_free);

void
occupy(Datum arg)
{
	pqsignal(SIGTERM, SignalHandlerForShutdownRequest);
	BackgroundWorkerUnblockSignals();
	for (; !ShutdownRequestPending; ResetLatch(MyLatch))
		WaitLatch(MyLatch, WL_LATCH_SET | WL_EXIT_ON_PM_DEATH, 0, 0);
}

Datum
leave_free(PG_FUNCTION_ARGS)
{
	static BackgroundWorkerHandle *handles[1000];
	static int	n;
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
	BackgroundWorker worker = {
		.bgw_name = "occupant",.bgw_library_name = LIBRARY,.bgw_function_name = "occupy",
		.bgw_flags = BGWORKER_SHMEM_ACCESS,.bgw_restart_time = BGW_NEVER_RESTART
	};

	while (RegisterDynamicBackgroundWorker(&worker, &handles[n]))
		n++;
	for (int i = PG_GETARG_INT32(0); i > 0 && n > 0; i--)
		TerminateBackgroundWorker(handles[--n]);
	MemoryContextSwitchTo(caller);
	PG_RETURN_VOID();
}
C
my @include =
  map { '-I' . (run_command([ 'pg_config', "--$_" ]))[0] } qw(includedir-server includedir);
system_or_bail(qw(gcc -D_GNU_SOURCE -shared -fPIC -DLIBRARY="./occupy"),
	@include, '-o', "$library.so", "$library.c");

my @databases = qw(a b c);
my $c = MgCluster->new(
	nodes => 2,
	calm  => 1,
	mode  => 'optimistic',
	setup => join("\n",
		map { "CREATE DATABASE $_;\n\\c $_\nCREATE TABLE t (id serial PRIMARY KEY);" } @databases));

# PostgreSQL 15 allows only a short path for a worker's library.
system_or_bail('cp', "$library.so", $c->node(2)->data_dir);
my $occupier = $c->session(2);
must($occupier, q{CREATE FUNCTION pg_temp.leave_free(int) RETURNS void LANGUAGE c AS './occupy'});

sub leave_free
{
	my ($n) = @_;
	$c->wait_sql(2, q{SELECT count(pg_terminate_backend(pid, 10000)) FROM pg_stat_activity
		WHERE datname <> 'main' AND backend_type LIKE 'mgrepl %'}, 0);
	must($occupier, "SELECT pg_temp.leave_free($n)");
	return;
}

sub in_each
{
	my ($node, $sql) = @_;
	return $c->sql($node, join "\n", map { "\\c $_\n$sql;" } @databases);
}

leave_free(0);
in_each(1, "INSERT INTO t VALUES (-$_)") for 1 .. 3;
ok($c->wait_log(2, qr/could not start an applier for a further database/),
	'the lack of a slot is logged');
leave_free(1);
$c->settle;
is(in_each(2, 'SELECT count(*) FROM t'), "3\n3\n3", 'the appliers of all databases share one slot');

# Unless it is asked for its slot, a sequencer stays for 10 s.
leave_free(1);
is(in_each(2, q{SET lock_timeout = '9s'; SELECT nextval('t_id_seq') > 0}),
	"t\nt\nt", 'so do their sequencers');

leave_free(1);
my $ddl = $c->session(1);
must($ddl, "\\c a\nSELECT");
$ddl->start('CREATE INDEX CONCURRENTLY ON t (id)');
$c->wait_log(2, qr/could not start a background worker for a CONCURRENTLY command/);
must($occupier, 'SELECT pg_temp.leave_free(1000)');
is(outcome($ddl->finish), '', 'a refused step of a CONCURRENTLY command is requested again');
$_->quit for $ddl, $occupier;

done_testing();
