/*
 * pg/ddl/plan/replicated_database.c - see replicated_database.h.
 */
#include "postgres.h"

#include <signal.h>

#include "access/htup_details.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "commands/defrem.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/procarray.h"
#include "utils/acl.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"

#include "pg/ddl/plan/databases.h"
#include "pg/ddl/plan/replicated_database.h"
#include "pg/node/database_map.h"
#include "pg/node/shmem.h"
#include "pg/submit/ask.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"
#include "pg/util/work_pool.h"

#define PATIENCE_MS		5000	/* for sessions to end, as in PostgreSQL */
#define ASK_AGAIN_MS	50
#define LOOK_MS			1

static bool is_pending = false;

/* ---- the processes in a database ---- */

typedef enum Occupants
{
	WORKERS = 1,				/* of mgrepl */
	CLIENTS = 2					/* and all other processes, except autovacuum */
} Occupants;

/* Counts these processes, and sends them "signo" unless that is 0. */
static int
signal_occupants(Oid database, int which, int signo)
{
	int			n = 0;

	for (int procno = 0; procno < MaxBackends; procno++)
	{
		const volatile PGPROC *proc = mgrepl_proc(procno);
		int			pid = proc->pid;

		/* The entry of a process that has ended can keep its fields. */
		if (pid == MyProcPid || proc->databaseId != database || BackendPidGetProc(pid) != proc ||
			(proc->statusFlags & PROC_IS_AUTOVACUUM) != 0 ||
			(which & (mgrepl_is_own_worker(pid) ? WORKERS : CLIENTS)) == 0)
			continue;
		if (signo != 0)
			(void) kill(pid, signo);
		n++;
	}
	return n;
}

static bool
is_out_of_patience(TimestampTz start)
{
	return TimestampDifferenceExceeds(start, GetCurrentTimestamp(), PATIENCE_MS);
}

/* The lock keeps new processes out.  An applier tries again after this error. */
static void
evict(Oid database, LOCKMODE mode, int which)
{
	TimestampTz start = GetCurrentTimestamp();

	LockSharedObject(DatabaseRelationId, database, 0, mode);
	while (signal_occupants(database, which, SIGTERM) > 0)
	{
		if (is_out_of_patience(start))
			ereport(ERROR,
					(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
					 errmsg("a process in database \"%s\" does not terminate",
							get_database_name(database)),
					 errhint("Find it in pg_stat_activity.")));
		mgrepl_sleep(LOOK_MS, MG_WAIT_SESSION);
	}
}

void
mgrepl_database_evict_all(Oid database)
{
	evict(database, AccessExclusiveLock, WORKERS | CLIENTS);
}

void
mgrepl_database_evict_from_template(Oid database)
{
	evict(database, ShareLock, WORKERS | CLIENTS);
}

bool
mgrepl_database_has_clients(uint32 number)
{
	Oid			database = mgrepl_database_oid_of(number);

	return OidIsValid(database) && signal_occupants(database, CLIENTS, 0) > 0;
}

/* ---- which database a statement needs ---- */

char *
mgrepl_database_option(const CreatedbStmt *stmt, const char *name)
{
	ListCell   *lc;

	foreach(lc, stmt->options)
		if (strcmp(lfirst_node(DefElem, lc)->defname, name) == 0 &&
			lfirst_node(DefElem, lc)->arg != NULL)
			return defGetString(lfirst_node(DefElem, lc));
	return NULL;
}

bool
mgrepl_database_is_forced(const DropdbStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->options)
		if (strcmp(lfirst_node(DefElem, lc)->defname, "force") == 0)
			return true;
	return false;
}

bool
mgrepl_database_may_create(void)
{
	HeapTuple	role = SearchSysCacheCopy1(AUTHOID, ObjectIdGetDatum(GetUserId()));

	return superuser() ||
		(HeapTupleIsValid(role) && ((Form_pg_authid) GETSTRUCT(role))->rolcreatedb);
}

static bool
is_template(Oid database)
{
	HeapTuple	row = SearchSysCacheCopy1(DATABASEOID, ObjectIdGetDatum(database));

	return HeapTupleIsValid(row) && ((Form_pg_database) GETSTRUCT(row))->datistemplate;
}

const char *
mgrepl_database_template_of(const CreatedbStmt *stmt)
{
	const char *name = mgrepl_database_option(stmt, "template");

	return name != NULL ? name : MG_DEFAULT_TEMPLATE;
}

Oid
mgrepl_database_further(const char *name)
{
	Oid			database = name != NULL ? get_database_oid(name, true) : InvalidOid;

	return OidIsValid(database) && mgrepl_database_number_of(database) != 0 ? database : InvalidOid;
}

Oid
mgrepl_database_used_by(Node *parsetree)
{
	const char *name = NULL;
	Oid			database;

	if (IsA(parsetree, CreatedbStmt))
		name = mgrepl_database_template_of((CreatedbStmt *) parsetree);
	else if (IsA(parsetree, DropdbStmt))
		name = ((DropdbStmt *) parsetree)->dbname;
	else if (IsA(parsetree, RenameStmt) &&
			 ((RenameStmt *) parsetree)->renameType == OBJECT_DATABASE)
		name = ((RenameStmt *) parsetree)->subname;
	database = mgrepl_database_further(name);
	if (!OidIsValid(database) || (!IsA(parsetree, DropdbStmt) && !mgrepl_database_may_create()))
		return InvalidOid;
	if (IsA(parsetree, CreatedbStmt) && is_template(database))
		return database;
	if (!IsA(parsetree, CreatedbStmt) && database == MyDatabaseId)
		return InvalidOid;
	return MgOwnsDatabase(database, GetUserId()) ? database : InvalidOid;
}

/* ---- the origin ---- */

/* The name of a node on which clients are connected, or NULL */
static const char *
find_clients(uint32 number)
{
	static mg_buf question;
	MgObjection objection;

	if (mgrepl_database_has_clients(number))
		return mgrepl_node_name;
	(void) mgrepl_ask_begin(&question, MG_QUESTION_CLIENTS);
	mg_buf_put_u32(&question, number);
	return mgrepl_ask(&question, &objection) ? pstrdup(objection.member) : NULL;
}

static void
refuse_in_use(Node *parsetree, Oid database, const char *node)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_IN_USE),
			 IsA(parsetree, CreatedbStmt) ?
			 errmsg("source database \"%s\" is being accessed by other users",
					get_database_name(database)) :
			 errmsg("database \"%s\" is being accessed by other users",
					get_database_name(database)),
			 errdetail("Other sessions are using the database on node \"%s\".", node),
			 errhint("End those sessions and try again.")));
}

void
mgrepl_database_require_unused(Node *parsetree)
{
	Oid			database = mgrepl_database_used_by(parsetree);
	TimestampTz start = GetCurrentTimestamp();
	const char *node;

	if (!OidIsValid(database) ||
		(IsA(parsetree, DropdbStmt) && mgrepl_database_is_forced((DropdbStmt *) parsetree)))
		return;
	while ((node = find_clients(mgrepl_database_number_of(database))) != NULL)
	{
		if (is_out_of_patience(start))
			refuse_in_use(parsetree, database, node);
		mgrepl_sleep(ASK_AGAIN_MS, MG_WAIT_SESSION);
	}
}

void
mgrepl_database_vacate(Node *parsetree)
{
	Oid			database = mgrepl_database_used_by(parsetree);

	if (!OidIsValid(database))
		return;
	evict(database, IsA(parsetree, CreatedbStmt) ? ShareLock : AccessExclusiveLock, WORKERS);
	is_pending = is_pending || !IsA(parsetree, CreatedbStmt);
}

/* The replicated database that the statement moves, if the user may do that */
static Oid
database_moved_by(Node *parsetree)
{
	AlterDatabaseStmt *stmt = (AlterDatabaseStmt *) parsetree;
	Oid			database;

	if (!IsA(parsetree, AlterDatabaseStmt) || list_length(stmt->options) != 1 ||
		strcmp(linitial_node(DefElem, stmt->options)->defname, "tablespace") != 0)
		return InvalidOid;
	database = mgrepl_database_further(stmt->dbname);
	if (!OidIsValid(database) || database == MyDatabaseId || !MgOwnsDatabase(database, GetUserId()))
		return InvalidOid;
	return database;
}

void
mgrepl_database_vacate_here(Node *parsetree)
{
	bool		is_forced = IsA(parsetree, DropdbStmt) &&
		mgrepl_database_is_forced((DropdbStmt *) parsetree);
	Oid			database = database_moved_by(parsetree);
	TimestampTz start;

	if (!OidIsValid(database) && !mgrepl_replicate)
		database = mgrepl_database_used_by(parsetree);
	if (!OidIsValid(database))
		return;
	start = GetCurrentTimestamp();

	/* The workers stay while clients do, so that a statement that fails does not disturb them. */
	while (!is_forced && signal_occupants(database, CLIENTS, 0) > 0)
	{
		if (is_out_of_patience(start))
			refuse_in_use(parsetree, database, mgrepl_node_name);
		mgrepl_sleep(ASK_AGAIN_MS, MG_WAIT_SESSION);
	}
	evict(database, IsA(parsetree, CreatedbStmt) ? ShareLock : AccessExclusiveLock, WORKERS);
}

bool
mgrepl_database_statement_is_pending(void)
{
	return is_pending;
}

void
mgrepl_database_statement_set_pending(bool pending)
{
	is_pending = pending;
}
