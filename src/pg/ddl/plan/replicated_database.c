/*
 * pg/ddl/plan/replicated_database.c - see replicated_database.h.
 *
 * PostgreSQL does not remove the files of a CREATE DATABASE that is rolled back or interrupted by
 * a crash.  So an empty file names the OID beforehand, and bgworkers/databases.c looks after it.
 */
#include "postgres.h"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "commands/defrem.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "storage/fd.h"
#include "storage/latch.h"
#include "storage/lmgr.h"
#include "storage/procarray.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"

#include "pg/ddl/plan/databases.h"
#include "pg/ddl/plan/replicated_database.h"
#include "pg/node/database_map.h"
#include "pg/node/shmem.h"
#include "pg/submit/ask.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/start_worker.h"
#include "pg/util/waits.h"

#define EMPTY_TEMPLATE	"template0"
#define NUMBER_OPTION	"mgrepl_number"
#define TEMPLATE_OPTION	"mgrepl_template"
#define BEGUN_PREFIX	"mgrepl_new_database."
#define ADDED_PREFIX	"mgrepl_adding_"	/* the temporary name in cli/add_database.c */
#define BEGUN_SUBID		4		/* in the tag of a lock on a database */
#define PATIENCE_MS		5000	/* for sessions to end, as in PostgreSQL */
#define ASK_AGAIN_MS	50
#define LOOK_MS			1

static bool is_pending = false;
static bool has_begun = false;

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

static void
sleep_for(long ms)
{
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, ms,
					 MgWaitEvent(SESSION));
	ResetLatch(MyLatch);
	CHECK_FOR_INTERRUPTS();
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
		sleep_for(LOOK_MS);
	}
}

void
mgrepl_database_evict_all(Oid database)
{
	evict(database, AccessExclusiveLock, WORKERS | CLIENTS);
}

bool
mgrepl_database_has_clients(uint32 number)
{
	Oid			database = mgrepl_database_oid_of(number);

	return OidIsValid(database) && signal_occupants(database, CLIENTS, 0) > 0;
}

/* ---- which database a statement needs ---- */

static bool
may_create_databases(void)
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

static const char *
template_of(const CreatedbStmt *stmt)
{
	const char *name = mgrepl_database_option(stmt, "template");

	return name != NULL ? name : MG_DEFAULT_TEMPLATE;
}

/* InvalidOid for the main database and for those that are not replicated */
static Oid
further_database(const char *name)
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
		name = template_of((CreatedbStmt *) parsetree);
	else if (IsA(parsetree, DropdbStmt))
		name = ((DropdbStmt *) parsetree)->dbname;
	else if (IsA(parsetree, RenameStmt) &&
			 ((RenameStmt *) parsetree)->renameType == OBJECT_DATABASE)
		name = ((RenameStmt *) parsetree)->subname;
	database = further_database(name);
	if (!OidIsValid(database) || (!IsA(parsetree, DropdbStmt) && !may_create_databases()))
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
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_IN_USE),
					 IsA(parsetree, CreatedbStmt) ?
					 errmsg("source database \"%s\" is being accessed by other users",
							get_database_name(database)) :
					 errmsg("database \"%s\" is being accessed by other users",
							get_database_name(database)),
					 errdetail("Other sessions are using the database on node \"%s\".", node),
					 errhint("End those sessions and try again.")));
		sleep_for(ASK_AGAIN_MS);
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

bool
mgrepl_database_statement_is_pending(void)
{
	return is_pending;
}

/* ---- CREATE DATABASE ---- */

static char *
begun_path(Oid database)
{
	return psprintf(BEGUN_PREFIX "%u", database);
}

static void
remove_option(CreatedbStmt *stmt, const char *name)
{
	ListCell   *cell;

	foreach(cell, stmt->options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, name) == 0)
			stmt->options = foreach_delete_current(stmt->options, cell);
}

static void
set_option(CreatedbStmt *stmt, const char *name, Node *value)
{
	remove_option(stmt, name);
	stmt->options = lappend(stmt->options, makeDefElem(pstrdup(name), value, -1));
}

static void
choose_oid(CreatedbStmt *stmt)
{
	Oid			database = mgrepl_database_free_oid();
	int			fd;

	LockSharedObject(DatabaseRelationId, database, BEGUN_SUBID, ExclusiveLock);
	has_begun = true;
	fd = OpenTransientFile(begun_path(database), O_WRONLY | O_CREAT);
	if (fd < 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not create file \"%s\": %m", begun_path(database))));
	(void) CloseTransientFile(fd);
	set_option(stmt, "oid", (Node *) makeFloat(psprintf("%u", database)));
}

static void
require_new_release(void)
{
	const MgShared *s = mgrepl_shared;
	bool		all = pg_atomic_read_u32(&mgrepl_shared->own_sequences) == 0;

	LWLockAcquire(s->status_lock, LW_SHARED);
	for (uint32 i = 0; i < s->n_members; i++)
		all = all && (s->members[i].since_1_3 || s->members[i].role == MG_ROLE_ARBITRATOR);
	LWLockRelease(s->status_lock);
	if (!all)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("further replicated databases require mgrepl 1.3 or later on all nodes"),
				 errhint("Finish the upgrade, or remove the name from mgrepl.databases.")));
}

/* The contents of a template that is not replicated can differ between the nodes. */
static void
choose_template(CreatedbStmt *stmt)
{
	const char *name = template_of(stmt);

	if (strcmp(name, EMPTY_TEMPLATE) == 0 || OidIsValid(further_database(name)) ||
		!OidIsValid(get_database_oid(name, true)))
		return;
	if (mgrepl_database_option(stmt, "template") != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("template database \"%s\" is not replicated", name),
				 errdetail("Database \"%s\" would have different contents on each node.",
						   stmt->dbname),
				 errhint("Use template0 or a replicated database as the template.")));
	ereport(NOTICE,
			(errmsg("using template0, because \"%s\" is not replicated", name)));
	set_option(stmt, "template", (Node *) makeString(EMPTY_TEMPLATE));
}

PlannedStmt *
mgrepl_database_begin_create(const PlannedStmt *statement)
{
	PlannedStmt *copy = copyObject(unconstify(PlannedStmt *, statement));
	CreatedbStmt *stmt = castNode(CreatedbStmt, copy->utilityStmt);

	if (!(mgrepl_guc_lists_database(stmt->dbname) ||
		  (strncmp(stmt->dbname, ADDED_PREFIX, strlen(ADDED_PREFIX)) == 0 && superuser())) ||
		!may_create_databases())
		return NULL;
	require_new_release();
	choose_template(stmt);
	if (mgrepl_database_option(stmt, "oid") == NULL)
		choose_oid(stmt);
	return copy;
}

char *
mgrepl_database_finish_create(const PlannedStmt *statement)
{
	const CreatedbStmt *stmt = castNode(CreatedbStmt, statement->utilityStmt);
	char	   *sql = mgrepl_database_created(stmt);
	uint32		number = mgrepl_database_map_add(get_database_oid(stmt->dbname, false), 0);

	is_pending = true;
	return psprintf("%s " NUMBER_OPTION " %u " TEMPLATE_OPTION " %s", sql, number,
					quote_literal_cstr(template_of(stmt)));
}

static void
lock_template(const char *name)
{
	Oid			database = further_database(name);

	if (OidIsValid(database))
		evict(database, ShareLock, WORKERS | CLIENTS);
	else if (strcmp(name, EMPTY_TEMPLATE) != 0)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("template database \"%s\" is not replicated on this node", name)));
}

/* The origin has checked the privileges.  An error restores the role with the transaction. */
bool
mgrepl_database_apply_create(const CreatedbStmt *given)
{
	const char *number = mgrepl_database_option(given, NUMBER_OPTION);
	char	   *template = mgrepl_database_option(given, TEMPLATE_OPTION);
	CreatedbStmt *stmt;
	Oid			user;
	int			sec_context;

	if (number == NULL || template == NULL)
		return false;
	GetUserIdAndSecContext(&user, &sec_context);
	SetUserIdAndSecContext(BOOTSTRAP_SUPERUSERID, sec_context | SECURITY_LOCAL_USERID_CHANGE);
	stmt = copyObject(unconstify(CreatedbStmt *, given));
	remove_option(stmt, NUMBER_OPTION);
	remove_option(stmt, TEMPLATE_OPTION);
	set_option(stmt, "template", (Node *) makeString(template));
	mgrepl_database_put_aside(stmt->dbname);
	lock_template(template);
	choose_oid(stmt);
	(void) mgrepl_database_map_add(createdb(make_parsestate(NULL), stmt),
								   (uint32) strtoul(number, NULL, 10));
	SetUserIdAndSecContext(user, sec_context);
	return true;
}

/* ---- files of a CREATE DATABASE that did not commit ---- */

List *
mgrepl_database_list_begun(void)
{
	DIR		   *dir = AllocateDir(".");
	const struct dirent *entry;
	List	   *oids = NIL;

	while ((entry = ReadDir(dir, ".")) != NULL)
		if (strncmp(entry->d_name, BEGUN_PREFIX, strlen(BEGUN_PREFIX)) == 0)
			oids = lappend_oid(oids, atooid(entry->d_name + strlen(BEGUN_PREFIX)));
	FreeDir(dir);
	return oids;
}

void
mgrepl_database_await_begun(Oid database)
{
	LockSharedObject(DatabaseRelationId, database, BEGUN_SUBID, ExclusiveLock);
}

void
mgrepl_database_forget_begun(Oid database)
{
	if (unlink(begun_path(database)) != 0 && errno != ENOENT)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not remove file \"%s\": %m", begun_path(database))));
}

void
mgrepl_database_statement_end(void)
{
	if (has_begun)
	{
		pg_atomic_write_u32(&mgrepl_shared->database_work, 1);
		mgrepl_wake(*(volatile int *) &mgrepl_shared->notices.procno);
	}
	has_begun = is_pending = false;
}
