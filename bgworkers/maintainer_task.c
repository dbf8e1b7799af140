/*
 * bgworkers/maintainer_task.c - see maintainer_task.h.
 *
 * The worker is a superuser.  As in autovacuum, PostgreSQL runs a table's functions as its owner,
 * in a security-restricted operation.  Nothing in this file evaluates an expression.
 */
#include "postgres.h"

#include <math.h>

#include "access/relation.h"
#include "access/toast_internals.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/index.h"
#include "catalog/pg_index.h"
#include "commands/dbcommands.h"
#include "commands/vacuum.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "pgstat.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "bgworkers/maintainer_task.h"
#include "pg/condition/store.h"
#include "pg/ddl/call.h"
#include "pg/ddl/plan/redefined.h"
#include "pg/ddl/reconcile/reindex.h"
#include "pg/node/order.h"
#include "pg/node/position.h"
#include "pg/nontable/maintenance.h"
#include "pg/util/as_owner.h"
#include "pg/util/session.h"

/* A new index is as good as the origin's if their sizes differ by at most this fraction. */
#define SIZE_TOLERANCE	0.1

/* ---- transactions ---- */

static void
begin(void)
{
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	MemoryContextSwitchTo(PortalContext);
}

/* A command that commits by itself has popped the snapshot. */
static void
commit(void)
{
	if (ActiveSnapshotSet())
		PopActiveSnapshot();
	CommitTransactionCommand();
}

/* Shows the command in pg_stat_activity, and keeps it for the report of a failure. */
static void
announce(MgTaskRun *run, const char *verb, Oid relid)
{
	const char *schema = get_namespace_name(get_rel_namespace(relid));
	const char *name = get_rel_name(relid);
	char	   *command = psprintf("%s %s", verb, name == NULL ? "a dropped relation" :
								   quote_qualified_identifier(schema, name));

	pgstat_report_activity(STATE_RUNNING, command);
	snprintf(run->command, sizeof(run->command), "%s in database \"%s\"", command,
			 get_database_name(MyDatabaseId));
}

/* Index functions often call other functions without a schema. */
static void
use_owner_path(Oid table)
{
	mgrepl_session_override("search_path", mgrepl_owner_path(table));
	MemoryContextSwitchTo(PortalContext);
}

/* ---- ANALYZE and VACUUM ---- */

static void
call_vacuum(Oid table, bool is_vacuum, List *options)
{
	VacuumStmt *stmt = makeNode(VacuumStmt);

	stmt->is_vacuumcmd = is_vacuum;
	stmt->options = options;
	stmt->rels = list_make1(makeVacuumRelation(NULL, table, NIL));
	ExecVacuum(make_parsestate(NULL), stmt, true);
}

/*
 * Call with a lock on the table.  Since the request, the table can have been dropped or, before
 * PostgreSQL 16, turned into a view.
 */
static bool
is_still_table(Oid table)
{
	char		kind = get_rel_relkind(table);

	return kind != '\0' && kind != RELKIND_VIEW;
}

static bool
analyze(const MgTask *task, MgTaskRun *run)
{
	announce(run, "ANALYZE", task->key.relid);
	LockRelationOid(task->key.relid, ShareUpdateExclusiveLock);
	if (!is_still_table(task->key.relid))
		return true;
	mgrepl_session_override("default_statistics_target", psprintf("%d", task->request.target));
	call_vacuum(task->key.relid, false, NIL);
	return true;
}

static bool
vacuum_table(const MgTask *task, MgTaskRun *run)
{
	Oid			table = task->key.relid;
	uint64		committed = mgrepl_order_committed();
	Relation	rel;
	LockRelId	lock;

	announce(run, "VACUUM", table);
	if (task->request.began < mgrepl_task_recently_covered(task->key))
		return true;
	if (!ConditionalLockRelationOid(table, ShareUpdateExclusiveLock))
		return false;
	if (!is_still_table(table))
		return true;
	rel = relation_open(table, NoLock);
	lock = rel->rd_lockInfo.lockRelId;
	relation_close(rel, NoLock);
	use_owner_path(table);

	/* A page becomes all-visible only when its commits are flushed. */
	XLogFlush(mgrepl_position_wal_end());

	/* VACUUM commits before it locks the table.  An error releases this lock too. */
	LockRelationIdForSession(&lock, ShareUpdateExclusiveLock);
	call_vacuum(table, true, mgrepl_vacuum_options_decode(task->key.options));
	UnlockRelationIdForSession(&lock, ShareUpdateExclusiveLock);
	mgrepl_task_note_done(task->key, committed);
	return true;
}

/* ---- REINDEX ---- */

/*
 * Drops the invalid copies that a REINDEX CONCURRENTLY has left on the table.  Returns false if the
 * table is locked, because a running REINDEX may then still need them.
 */
static bool
clean_up(Oid table)
{
	while (mgrepl_ddl_has_left_over(table))
	{
		if (!ConditionalLockRelationOid(table, ShareUpdateExclusiveLock))
			return false;
		mgrepl_ddl_drop_left_over_concurrently(table);
		commit();
		begin();
	}
	return true;
}

/* Has this node rebuilt the index at the same time as the origin, or lately to the same size? */
static bool
is_rebuilt(const MgTask *task, const MgTaskRun *run, Relation index)
{
	uint64		covers = mgrepl_task_recently_covered(task->key);
	double		pages = RelationGetNumberOfBlocks(index);

	return task->request.began < covers ||
		(covers != 0 && run->settings[0] == '\0' &&
		 fabs(pages - task->request.pages) <= SIZE_TOLERANCE * task->request.pages);
}

/* An invalid index must stay invalid, as it is on the other nodes. */
static bool
needs_rebuild(const MgTask *task, const MgTaskRun *run, Oid index)
{
	Relation	rel = try_relation_open(index, AccessShareLock);
	bool		is_needed = rel != NULL && rel->rd_rel->relkind == RELKIND_INDEX &&
		rel->rd_index->indisvalid && !rel->rd_index->indisexclusion && !is_rebuilt(task, run, rel);

	if (rel != NULL)
		relation_close(rel, NoLock);
	return is_needed;
}

/* Runs the statement with the same guards as a client's.  Returns the new index. */
static Oid
call_reindex(Oid index, const char *text)
{
	ReindexStmt *stmt = makeNode(ReindexStmt);
	PlannedStmt *planned = makeNode(PlannedStmt);
	Oid			schema = get_rel_namespace(index);

	stmt->kind = REINDEX_OBJECT_INDEX;
	stmt->relation = makeRangeVar(get_namespace_name(schema), get_rel_name(index), -1);
	stmt->params = list_make1(makeDefElem(pstrdup("concurrently"), NULL, -1));
	planned->commandType = CMD_UTILITY;
	planned->utilityStmt = (Node *) stmt;
	mgrepl_ddl_refuse_outdated_index(index);
	mgrepl_ddl_call(&(DdlCall) {.pstmt = planned,.query_string = text,
					.context = PROCESS_UTILITY_TOPLEVEL,.dest = None_Receiver});
	return get_relname_relid(stmt->relation->relname, schema);
}

static bool
reindex(const MgTask *task, MgTaskRun *run)
{
	MgTaskKey	key = task->key;
	bool		is_toast = get_rel_relkind(key.relid) == RELKIND_TOASTVALUE;
	Oid			table = is_toast ? key.relid : IndexGetRelation(key.relid, true);
	MgTaskKey	remains = {.database = key.database,.relid = table,.kind = MG_TASK_CLEAN_UP};
	uint64		committed = mgrepl_order_committed();
	Oid			index;

	announce(run, is_toast ? "REINDEX TABLE CONCURRENTLY" : "REINDEX INDEX CONCURRENTLY",
			 key.relid);
	if (!OidIsValid(table))
		return true;
	if (!clean_up(table) || !ConditionalLockRelationOid(table, ShareUpdateExclusiveLock))
		return false;
	if (get_rel_relkind(key.relid) == '\0')
		return true;
	index = is_toast ? toast_get_valid_index(table, AccessShareLock) : key.relid;
	if (!needs_rebuild(task, run, index))
		return true;
	if (mgrepl_condition_is_raised(MG_COND_DISK_FULL))
		ereport(ERROR,
				(errcode(ERRCODE_DISK_FULL),
				 errmsg("this node is too short of disk space for a second copy of the index")));

	/* Queue the removal of an unfinished copy now, because this process can end at any time. */
	if (!mgrepl_task_add(remains, (MgTaskRequest) {0}, ""))
		return false;
	use_owner_path(table);
	mgrepl_maintenance_take_settings(run->settings);
	index = call_reindex(index, run->command);
	key.relid = is_toast ? table : index;
	mgrepl_task_note_done(key, committed);
	return true;
}

bool
mgrepl_task_run(const MgTask *task, MgTaskRun *run)
{
	bool		is_done = false;

	strlcpy(run->command, "maintenance", sizeof(run->command));
	begin();
	switch ((MgTaskKind) task->key.kind)
	{
		case MG_TASK_ANALYZE:
			is_done = analyze(task, run);
			break;
		case MG_TASK_VACUUM:
			is_done = vacuum_table(task, run);
			break;
		case MG_TASK_REINDEX:
			is_done = reindex(task, run);
			break;
		case MG_TASK_CLEAN_UP:
			announce(run, "removal of invalid indexes from", task->key.relid);
			is_done = clean_up(task->key.relid);
			break;
	}
	commit();
	return is_done;
}
