/*
 * bgworkers/worker.c - see worker.h.
 *
 * SIGTERM uses a backend's own handler rather than a flag of ours, so that it
 * ends also a worker that waits inside PostgreSQL, for a lock for example.
 *
 * Whether there is a database can be seen only by a process that is connected, and
 * a process connects once.  So a provider that could not connect is followed by one
 * that belongs to no database, looks until there is one, and makes way for the next.
 */
#include "postgres.h"

#include <signal.h>

#include "access/genam.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "storage/condition_variable.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/lwlock.h"
#include "storage/procsignal.h"
#include "tcop/tcopprot.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "bgworkers/worker.h"
#include "bgworkers/workers.h"
#include "pg/condition/store.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/sst/own_fit.h"
#include "pg/util/guc.h"
#include "pg/util/session.h"
#include "pg/util/waits.h"

#define LOOK_MS			200L
#define LOOKS_PER_LINE	3000	/* of the log: one in ten minutes */

static bool connected = false;

void
mgrepl_worker_register(const char *name, const char *type, const char *function,
					   bool database, int restart_s, Datum arg)
{
	BackgroundWorker worker;

	memset(&worker, 0, sizeof(worker));
	worker.bgw_flags = BGWORKER_SHMEM_ACCESS | (database ? BGWORKER_BACKEND_DATABASE_CONNECTION : 0);
	worker.bgw_start_time = BgWorkerStart_RecoveryFinished;
	worker.bgw_restart_time = restart_s;
	worker.bgw_main_arg = arg;
	strlcpy(worker.bgw_name, name, sizeof(worker.bgw_name));
	strlcpy(worker.bgw_type, type, sizeof(worker.bgw_type));
	strlcpy(worker.bgw_library_name, "mgrepl", sizeof(worker.bgw_library_name));
	strlcpy(worker.bgw_function_name, function, sizeof(worker.bgw_function_name));
	RegisterBackgroundWorker(&worker);
}

void
mgrepl_worker_init(const char *what)
{
	/* SIGINT, for workers with a database, is a query cancel already. */
	pqsignal(SIGTERM, die);
	pqsignal(SIGHUP, SignalHandlerForConfigReload);
	pqsignal(SIGUSR1, procsignal_sigusr1_handler);
	BackgroundWorkerUnblockSignals();
	mgrepl_session_without_limits();

	if (what != NULL)
		ereport(LOG, (errmsg("%s: started pid=%d", what, MyProcPid)));
}

static void
connect_to_database(void)
{
	BackgroundWorkerInitializeConnection(mgrepl_database, NULL, BGWORKER_BYPASS_ALLOWCONN);
	mgrepl_session_make_own();
}

/* log_line_prefix cannot show the database of a background worker. */
static void
name_database(void *arg)
{
	errcontext("in database \"%s\"", mgrepl_database_name());
}

static void
connect_by_oid(Oid database)
{
	static ErrorContextCallback context = {.callback = name_database};
	MemoryContext caller = CurrentMemoryContext;

	BackgroundWorkerInitializeConnectionByOid(database, InvalidOid, BGWORKER_BYPASS_ALLOWCONN);
	mgrepl_session_make_own();
	StartTransactionCommand();
	if (!mgrepl_in_main_database())
	{
		context.previous = error_context_stack;
		error_context_stack = &context;
	}
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
}

void
mgrepl_work_main(Datum arg)
{
	MgWork		work;

	mgrepl_worker_init(NULL);
	if (!mgrepl_work_join(&work))
		return;
	if (OidIsValid(work.database))
	{
		connect_by_oid(work.database);
		MG_COME_LATE(work.kind->limit > 0 ? 5 : 0);
	}
	((void (*) (const MgWork *)) load_external_function("mgrepl", work.kind->function, true, NULL)) (&work);
}

bool
mgrepl_worker_connect_number(uint32 number)
{
	Oid			database = number != 0 ? mgrepl_database_oid_of(number) : InvalidOid;
	bool		is_right;

	if (OidIsValid(database))
		connect_by_oid(database);
	else
		mgrepl_worker_connect();
	StartTransactionCommand();
	is_right = mgrepl_database_number() == number;
	CommitTransactionCommand();
	return is_right;
}

void
mgrepl_worker_connect(void)
{
	/* No timeout: without a provider there is nothing to do. */
	while (pg_atomic_read_u32(&mgrepl_shared->database) != MG_DATABASE_THERE)
		ConditionVariableSleep(&mgrepl_shared->database_there, MgWaitEvent(MAIN));
	ConditionVariableCancelSleep();
	connect_to_database();
}

/* Without an index: outside of any database its definition may not be at hand. */
static bool
database_exists(void)
{
	Relation	databases;
	SysScanDesc scan;
	ScanKeyData key;
	HeapTuple	row;
	bool		exists;

	StartTransactionCommand();
	databases = table_open(DatabaseRelationId, AccessShareLock);
	ScanKeyInit(&key, Anum_pg_database_datname, BTEqualStrategyNumber, F_NAMEEQ, CStringGetDatum(mgrepl_database));
	scan = systable_beginscan(databases, InvalidOid, false, NULL, 1, &key);
	row = systable_getnext(scan);
	exists = HeapTupleIsValid(row);
	if (exists)
		mgrepl_fit_explain_refused_connection(row, RelationGetDescr(databases));
	systable_endscan(scan);
	table_close(databases, AccessShareLock);
	CommitTransactionCommand();
	return exists;
}

static void
wait_for_database(void)
{
	const char *reason = psprintf("database \"%s\" does not exist (mgrepl.database)", mgrepl_database);

	BackgroundWorkerInitializeConnection(NULL, NULL, 0);
	for (int looks = 0; !database_exists(); looks++)
	{
		mgrepl_condition_block_start(MG_COND_MAIN_DATABASE, (MgEvidence) {.detail = reason});
		if (looks % LOOKS_PER_LINE == 0)
			ereport(LOG,
					(errmsg("mgrepl waits for database \"%s\", which does not exist", mgrepl_database),
					 errhint("Create the database, or change mgrepl.database and restart the server.")));
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, LOOK_MS, MgWaitEvent(MAIN));
		ResetLatch(MyLatch);
		mgrepl_worker_interrupts();
	}
}

static void
doubt_at_exit(int code, Datum arg)
{
	if (!connected)
		pg_atomic_write_u32(&mgrepl_shared->database, MG_DATABASE_DOUBTFUL);
}

/*
 * The position in the data counts the changes of one database.  Another one would get
 * the cluster's rows, and the node would say that it holds them.  For good: the setting
 * changes with a restart of the server only.
 */
static void
require_noted_database(void)
{
	Oid			noted;
	char	   *name;
	char	   *reason;

	StartTransactionCommand();
	noted = mgrepl_position_database();
	if (OidIsValid(noted) && noted != MyDatabaseId)
	{
		name = get_database_name(noted);
		pg_atomic_write_u32(&mgrepl_shared->node_state, MG_NODE_NON_PRIMARY);
		reason = psprintf("this server's data belongs to a cluster that replicates database \"%s\", not \"%s\" (mgrepl.database)",
						  name != NULL ? name : psprintf("%u", noted), mgrepl_database);
		mgrepl_condition_block_start(MG_COND_MAIN_DATABASE, (MgEvidence) {.detail = reason});
		ereport(LOG,
				(errmsg("mgrepl cannot start: %s", reason),
				 errhint("Correct mgrepl.database in postgresql.conf and restart the server. Until then, the replicated databases take no writes on this node.")));
		proc_exit(0);
	}
	CommitTransactionCommand();
}

void
mgrepl_worker_connect_provider(void)
{
	if (pg_atomic_read_u32(&mgrepl_shared->database) == MG_DATABASE_DOUBTFUL)
	{
		wait_for_database();
		pg_atomic_write_u32(&mgrepl_shared->database, MG_DATABASE_UNKNOWN);
		proc_exit(1);
	}
	before_shmem_exit(doubt_at_exit, (Datum) 0);
	connect_to_database();
	connected = true;
	require_noted_database();
	pg_atomic_write_u32(&mgrepl_shared->database, MG_DATABASE_THERE);
	ConditionVariableBroadcast(&mgrepl_shared->database_there);
}

bool
mgrepl_worker_interrupts(void)
{
	CHECK_FOR_INTERRUPTS();
	if (!ConfigReloadPending)
		return false;
	ConfigReloadPending = false;
	ProcessConfigFile(PGC_SIGHUP);
	return true;
}

const char *
mgrepl_worker_describe_member(uint32 id)
{
	static char text[sizeof("node \"\"") + sizeof(mgrepl_shared->members[0].name)];

	snprintf(text, sizeof(text), "member %u", id);
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
		if (mgrepl_shared->members[i].id == id)
			snprintf(text, sizeof(text), "node \"%s\"", mgrepl_shared->members[i].name);
	LWLockRelease(mgrepl_shared->status_lock);
	return text;
}
