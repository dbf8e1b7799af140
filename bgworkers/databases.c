/*
 * bgworkers/databases.c - see databases.h.
 *
 * Making: CREATE DATABASE from template0, which is there on every server, fits each
 * encoding and locale, and is used by nobody.  The row that an applier has made gives way
 * to PostgreSQL's own, with the same number, so that all that refers to it stays.
 *
 * Dropping: a look into a database takes a process that is connected to it, and nobody
 * who is connected can drop it.  So the former leaves what it has found in the row: no
 * connections allowed and none possible (CONNECTION LIMIT 0), and it can go; connections
 * allowed, and it is kept.
 */
#include "postgres.h"

#include <sys/stat.h>

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/multixact.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "access/xloginsert.h"
#include "catalog/dependency.h"
#include "catalog/pg_tablespace.h"
#include "commands/dbcommands.h"
#include "commands/dbcommands_xlog.h"
#include "common/file_utils.h"
#include "common/relpath.h"
#include "executor/spi.h"
#include "libpq/auth.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_node.h"
#include "parser/parser.h"
#include "pgstat.h"
#include "postmaster/autovacuum.h"
#include "postmaster/bgwriter.h"
#include "storage/bufmgr.h"
#include "storage/latch.h"
#include "storage/lmgr.h"
#include "storage/md.h"
#include "storage/procarray.h"
#include "tcop/tcopprot.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/fmgroids.h"
#include "utils/memutils.h"
#include "utils/relcache.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"

#include "bgworkers/databases.h"
#include "bgworkers/worker.h"
#include "pg/admin/database_view.h"
#include "pg/ddl/plan/create_database.h"
#include "pg/ddl/plan/databases.h"
#include "pg/node/shmem.h"
#include "pg/util/catalog_write.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"

#define FIRST_LOOK_MS	1000
#define LAST_LOOK_MS	3600000
#define AGE_LOOK_S		60
#define TRIES			20
#define PAUSE_MS		200L

/* In the tag of a lock: nothing else locks a part of such a database. */
#define FIRST_CLIENT_SUBID	1

/* ---- processes ---- */

#define KIND(main, most) \
	{.type = "mgrepl databases",.function = (main),.limit = (most),.what = "a background worker to create or drop a database"}

static MgWorkKind maker = KIND("mgrepl_database_make_main", 0);
static MgWorkKind inspector = KIND("mgrepl_database_look_main", 0);
static MgWorkKind tidier = KIND("mgrepl_database_tidy_main", 1);

static void
run(MgWork work)
{
	MgWorkRequest request;

	if (mgrepl_work_start(work, &request) == MG_WORK_STARTED)
		(void) WaitForBackgroundWorkerShutdown(request.handle);
}

/* It has made way for a statement of another node, or the node is just joining. */
static bool
is_soon_over(int code)
{
	return ERRCODE_TO_CATEGORY(code) == ERRCODE_TRANSACTION_ROLLBACK || code == ERRCODE_QUERY_CANCELED ||
		code == ERRCODE_CANNOT_CONNECT_NOW || code == ERRCODE_INTERNAL_ERROR;	/* a session has changed its row */
}

typedef void (*Step) (Oid database);

static char trouble[NAMEDATALEN + 64];	/* what a failure of this step means */

/* False: it is to be tried again. */
static bool
try(Step step, Oid database, bool last)
{
	volatile bool again = false;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PG_TRY();
	{
		PushActiveSnapshot(GetTransactionSnapshot());
		step(database);
		PopActiveSnapshot();
		CommitTransactionCommand();
	}
	PG_CATCH();
	{
		ErrorData  *error;

		MemoryContextSwitchTo(TopMemoryContext);
		error = CopyErrorData();
		again = !last && is_soon_over(error->sqlerrcode);
		if (!again)
			ereport(LOG,
					(errmsg("mgrepl: %s: %s", trouble, error->message),
					 error->detail != NULL ? errdetail("%s", error->detail) : 0,
					 error->hint != NULL ? errhint("%s", error->hint) : 0));
		FlushErrorState();
		AbortCurrentTransaction();
	}
	PG_END_TRY();
	return !again;
}

static void
try_often(Step step, Oid database)
{
	for (int i = 1; !try(step, database, i == TRIES); i++)
	{
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, PAUSE_MS, MgWaitEvent(SESSION));
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
	}
}

/* ---- making ---- */

/* The server has crashed while it was made: as dropdb() does it. */
static void
remove_left_over_files(Oid database)
{
	char	   *path = GetDatabasePath(database, DEFAULTTABLESPACE_OID);
	Oid			tablespace = DEFAULTTABLESPACE_OID;
	xl_dbase_drop_rec record = {.db_id = database,.ntablespaces = 1};
	struct stat st;

	if (stat(path, &st) != 0)
		return;
	DropDatabaseBuffers(database);
	ForgetDatabaseSyncRequests(database);
	RequestCheckpoint(CHECKPOINT_IMMEDIATE | CHECKPOINT_FORCE | CHECKPOINT_WAIT);
	if (!rmtree(path, true))
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not remove files in \"%s\"", path)));
	XLogBeginInsert();
	XLogRegisterData((char *) &record, MinSizeOfDbaseDropRec);
	XLogRegisterData((char *) &tablespace, sizeof(tablespace));
	(void) XLogInsert(RM_DBASE_ID, XLOG_DBASE_DROP | XLR_SPECIAL_REL_UPDATE);
}

static void
put_rights(Oid database, HeapTuple before)
{
	bool		isnull;
	Datum		rights = SysCacheGetAttr(DATABASEOID, before, Anum_pg_database_datacl, &isnull);
	MgDatabaseChange change = {Anum_pg_database_datacl, rights};
	Oid		   *members;
	int			n;

	if (isnull)
		return;
	CommandCounterIncrement();
	mgrepl_database_change(database, &change, 1);
	n = aclmembers(DatumGetAclP(rights), &members);
	updateAclDependencies(DatabaseRelationId, database, 0, ((Form_pg_database) GETSTRUCT(before))->datdba, 0, NULL, n, members);
}

static void
make(Oid database)
{
	HeapTuple	row;
	Relation	catalog;
	char	   *sql;

	LockSharedObject(DatabaseRelationId, database, 0, AccessExclusiveLock);
	row = SearchSysCacheCopy1(DATABASEOID, ObjectIdGetDatum(database));
	if (!HeapTupleIsValid(row) || mgrepl_database_work((Form_pg_database) GETSTRUCT(row)) != MG_DATABASE_TO_MAKE)
		return;
	snprintf(trouble, sizeof(trouble), "could not create database \"%s\"", NameStr(((Form_pg_database) GETSTRUCT(row))->datname));
	sql = psprintf("%s OID %u", mgrepl_database_wording(row), database);
	remove_left_over_files(database);

	catalog = table_open(DatabaseRelationId, RowExclusiveLock);
	mgrepl_catalog_delete(catalog, &row->t_self);
	table_close(catalog, NoLock);
	deleteSharedDependencyRecordsFor(DatabaseRelationId, database, 0);
	CommandCounterIncrement();
	(void) createdb(make_parsestate(NULL), castNode(CreatedbStmt, linitial_node(RawStmt, pg_parse_query(sql))->stmt));
	put_rights(database, row);
}

void
mgrepl_database_make_main(const MgWork *work)
{
	mgrepl_worker_connect();
	try_often(make, work->args[0]);
}

/* InvalidOid: there is none of this name, or it has its files.  This session is not in a database yet. */
static Oid
unmade_database(const char *name)
{
	Relation	catalog = table_open(DatabaseRelationId, AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	row;
	Oid			database = InvalidOid;

	ScanKeyInit(&key, Anum_pg_database_datname, BTEqualStrategyNumber, F_NAMEEQ, CStringGetDatum(name));
	scan = systable_beginscan(catalog, DatabaseNameIndexId, criticalSharedRelcachesBuilt, NULL, 1, &key);
	row = systable_getnext(scan);
	if (HeapTupleIsValid(row) && mgrepl_database_work((Form_pg_database) GETSTRUCT(row)) == MG_DATABASE_TO_MAKE)
		database = ((Form_pg_database) GETSTRUCT(row))->oid;
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return database;
}

/* authentication_timeout ends the wait.  Of a pool's clients, who come all at once, one has it made. */
void
mgrepl_databases_prepare_for_client(Port *port, int status)
{
	const char *name = port->database_name;
	Oid			database = InvalidOid;
	Oid			tried;

	if (status != STATUS_OK || name == NULL || name[0] == '\0' || strcmp(name, mgrepl_database) == 0)
		return;
	if (RecoveryInProgress() && OidIsValid(unmade_database(name)))
		ereport(FATAL,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("database \"%s\" has no files on this standby", name),
				 errdetail("The database was created on another node, and no client has connected to it on the primary of this standby."),
				 errhint("Connect to it once on the primary, or skip it with pg_dumpall --exclude-database.")));
	if (RecoveryInProgress())
		return;
	do
	{
		tried = database;
		database = unmade_database(name);
		if (!OidIsValid(database) || database == tried)
			continue;
		LockSharedObject(DatabaseRelationId, database, FIRST_CLIENT_SUBID, ExclusiveLock);
		if (unmade_database(name) == database)
			run((MgWork) {.kind = &maker,.args = {database}});
		UnlockSharedObject(DatabaseRelationId, database, FIRST_CLIENT_SUBID, ExclusiveLock);
	} while (database != tried);	/* another one may have taken the name */
	if (OidIsValid(database))
		ereport(FATAL,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("could not create database \"%s\" on this node", name),
				 errdetail("The database was created on another node.  Its contents are not replicated."),
				 errhint("See the server log for the cause.")));
}

/* ---- growing old ---- */

/*
 * Autovacuum cannot connect to a database without files.  Once that is the oldest one and beyond
 * a limit, autovacuum tries no other, and transactions run out in the end.  So it is made
 * young halfway there.
 */
static bool
grows_old(const FormData_pg_database *row)
{
	return mgrepl_database_work(row) == MG_DATABASE_TO_MAKE &&
		((uint32) (ReadNextTransactionId() - row->datfrozenxid) > (uint32) autovacuum_freeze_max_age / 2 ||
		 (uint32) (ReadNextMultiXactId() - row->datminmxid) > (uint32) MultiXactMemberFreezeThreshold() / 2);
}

static void
keep_young(Oid database)
{
	HeapTuple	row;

	strlcpy(trouble, "could not advance the frozen XID of a database without files", sizeof(trouble));
	LockSharedObject(DatabaseRelationId, database, 0, AccessExclusiveLock);
	row = SearchSysCacheCopy1(DATABASEOID, ObjectIdGetDatum(database));
	if (HeapTupleIsValid(row) && grows_old((Form_pg_database) GETSTRUCT(row)))
		mgrepl_database_make_young(database);
}

/* ---- dropping ---- */

static bool
read_row(Oid database, FormData_pg_database *to)
{
	HeapTuple	row;

	AcceptInvalidationMessages();
	row = SearchSysCache1(DATABASEOID, ObjectIdGetDatum(database));
	if (!HeapTupleIsValid(row))
		return false;
	*to = *(Form_pg_database) GETSTRUCT(row);
	ReleaseSysCache(row);
	return mgrepl_database_work(to) == MG_DATABASE_TO_DROP;
}

/* Without files, emptied, or dropped by halves already. */
static bool
can_go(const FormData_pg_database *row)
{
	return !OidIsValid(row->dattablespace) || row->datconnlimit == 0 || row->datconnlimit < DATCONNLIMIT_UNLIMITED;
}

static void
drop(Oid database)
{
	FormData_pg_database row;
	int			sessions;
	int			prepared;

	if (!read_row(database, &row))
		return;
	snprintf(trouble, sizeof(trouble), "could not drop database \"%s\", which another node has dropped", NameStr(row.datname));
	if (!can_go(&row))
	{
		/* Nobody new can connect; who is connected may still write something. */
		if (CountOtherDBBackends(database, &sessions, &prepared))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_IN_USE),
					 errmsg("database is being used by %d sessions and %d prepared transactions", sessions, prepared)));
		run((MgWork) {.kind = &inspector,.database = database});
		if (!read_row(database, &row))
			return;				/* it is kept */
		if (!can_go(&row))
			elog(ERROR, "could not inspect the database in a background worker");
	}
	dropdb(NameStr(row.datname), true, false);
}

static void
look(Oid database)
{
	MgDatabaseChange empty = {Anum_pg_database_datconnlimit, Int32GetDatum(0)};
	MgDatabaseChange kept = {Anum_pg_database_datallowconn, BoolGetDatum(true)};
	const char *object = mgrepl_database_find_object();

	if (object != NULL)
		ereport(WARNING,
				(errmsg("mgrepl: a database dropped by another node contains local objects (%s) and is kept as \"%s\"",
						object, get_database_name(database)),
				 errhint("Drop or rename it on this node.  Only superusers can connect to it.")));
	mgrepl_database_change(database, object != NULL ? &kept : &empty, 1);
}

void
mgrepl_database_look_main(const MgWork *work)
{
	strlcpy(trouble, "could not inspect a database that another node has dropped", sizeof(trouble));
	try_often(look, work->database);
}

/* ---- what was rolled back ---- */

static void
finish_begun(Oid database)
{
	strlcpy(trouble, "could not remove the files of a database that was not created", sizeof(trouble));
	mgrepl_database_await_begun(database);
	if (!SearchSysCacheExists1(DATABASEOID, ObjectIdGetDatum(database)))
		remove_left_over_files(database);
	mgrepl_database_forget_begun(database);
}

/* ---- what waits ---- */

typedef struct Task
{
	Oid			database;
	Step		step;
} Task;

/*
 * NULL: nothing.  A node that has left its cluster may go on without this library: no database waits for a client there.
 * A database with statistics has been tried by a process that is no client.  Autovacuum would fail at it in each round.
 */
static Step
step_for(const FormData_pg_database *row, bool has_left)
{
	switch (mgrepl_database_work(row))
	{
		case MG_DATABASE_TO_DROP:
			return drop;
		case MG_DATABASE_TO_MAKE:
			return has_left || strcmp(NameStr(row->datname), MG_DEFAULT_TEMPLATE) == 0 ||
				pgstat_fetch_stat_dbentry(row->oid) != NULL ? make : NULL;
		case MG_DATABASE_NO_WORK:
			break;
	}
	return NULL;
}

static List *
add_task(List *found, MemoryContext context, Oid database, Step step)
{
	MemoryContext old = MemoryContextSwitchTo(context);
	Task	   *task = palloc(sizeof(Task));

	*task = (Task) {database, step};
	found = step == keep_young ? lcons(task, found) : lappend(found, task); /* the other steps can take long */
	MemoryContextSwitchTo(old);
	return found;
}

/* In a transaction; allocated in this context. */
static List *
tasks(MemoryContext context, bool has_left)
{
	Relation	catalog = table_open(DatabaseRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	HeapTuple	row;
	List	   *found = NIL;
	ListCell   *lc;

	while (HeapTupleIsValid(row = systable_getnext(scan)))
	{
		Form_pg_database form = (Form_pg_database) GETSTRUCT(row);
		Step		step = step_for(form, has_left);

		if (grows_old(form))
			found = add_task(found, context, form->oid, keep_young);
		if (step != NULL)
			found = add_task(found, context, form->oid, step);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	foreach(lc, mgrepl_database_list_begun())
		found = add_task(found, context, lfirst_oid(lc), finish_begun);
	return found;
}

void
mgrepl_database_tidy_main(const MgWork *work)
{
	List	   *all;
	ListCell   *lc;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	all = tasks(TopMemoryContext, work->args[0] != 0);
	CommitTransactionCommand();
	foreach(lc, all)
	{
		Task	   *task = lfirst(lc);

		try_often(task->step, task->database);
	}
}

/* NULL: there is nothing to do. */
static Step
first_step(bool has_left)
{
	List	   *all;
	Step		step;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	all = tasks(CurrentMemoryContext, has_left);
	step = all != NIL ? ((Task *) linitial(all))->step : NULL;
	CommitTransactionCommand();
	return step;
}

long
mgrepl_databases_watch(void)
{
	static TimestampTz next_look = 0;
	static TimestampTz next_age_look = 0;
	static long pause_ms = FIRST_LOOK_MS;
	static MgNodeState state = MG_NODE_OPEN;
	static bool has_left = false;
	MgNodeState before = state;
	TimestampTz now = GetCurrentTimestamp();
	bool		is_idle = !mgrepl_work_is_running(&tidier);

	state = mgrepl_node_state();
	has_left = state == MG_NODE_OPEN && (has_left || before == MG_NODE_SYNCED || before == MG_NODE_DONOR);
	if (pg_atomic_exchange_u32(&mgrepl_shared->database_work, 0) != 0 || state != before)
	{
		/* Not later each time: there may be new ones all the time. */
		next_look = Min(next_look, TimestampTzPlusMilliseconds(now, FIRST_LOOK_MS));
		pause_ms = FIRST_LOOK_MS;
	}
	if (now >= next_age_look)
	{
		/* Nothing tells this process that a database has grown old. */
		if (is_idle && first_step(has_left) == keep_young)
			next_look = now;
		next_age_look = TimestampTzPlusMilliseconds(now, Min(autovacuum_naptime, AGE_LOOK_S) * 1000L);
	}
	if (now >= next_look)
	{
		if (is_idle && first_step(has_left) == NULL)
			pause_ms = LAST_LOOK_MS;
		else if (is_idle)
		{
			(void) mgrepl_work_start((MgWork) {.kind = &tidier,.database = MyDatabaseId,.args = {has_left}}, NULL);
			pause_ms = Min(pause_ms * 2, LAST_LOOK_MS);
		}
		next_look = TimestampTzPlusMilliseconds(now, pause_ms);
	}
	return Max(TimestampDifferenceMilliseconds(now, Min(next_look, next_age_look)), 1);
}
