/*
 * pg/hooks/reads.c - reads, and attempts to write, outside the primary component.
 *
 * A node of a cluster that is not in the primary component may be behind what
 * the cluster has committed since, and does not know how far.  So it refuses to
 * read replicated tables unless the session has asked for it with
 * mgrepl.dirty_reads.  Readable all the time: catalogs, schema mgrepl, temporary
 * and unlogged tables, foreign tables, statements that touch no table.
 *
 * How: ExecutorStart looks at the range table of the plan, which names all tables
 * behind views, subqueries and inlined functions; other functions' statements
 * come by themselves.  COPY of a table has no plan and is looked at in
 * ProcessUtility.  A cursor that was opened in the primary component
 * may be read to its end.
 *
 * pg/condition/table.c has the other conditions under which a node refuses.
 *
 * A statement that writes to such a table is refused at the same place, whatever
 * the session has asked for.  Capture would refuse it, too, but only when it has
 * changed a row; before that it may wait for the lock of a transaction whose
 * COMMIT waits for the cluster, and so for as long as the node is cut off.
 *
 * A client with several hosts and target_session_attrs = read-write shall not stay
 * with such a node.  It asks for in_hot_standby, which every server reports when a
 * session begins: "on" says that writes are refused, which is so here, too.
 */
#include "postgres.h"

#include "access/parallel.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "executor/executor.h"
#include "foreign/fdwapi.h"
#include "libpq/libpq-be.h"
#include "miscadmin.h"
#include "parser/parsetree.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/condition/gate.h"
#include "pg/conflict/make_way.h"
#include "pg/ddl/catalog_guard.h"
#include "pg/ddl/reconcile/refilled.h"
#include "pg/groups/groups.h"
#include "pg/hooks/reads.h"
#include "pg/lock/serializable.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/nontable/sequence.h"
#include "pg/patch/relation_locks.h"
#include "pg/submit/login.h"
#include "pg/submit/reserved.h"
#include "pg/submit/sync_wait.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/writeset/ready.h"

#define OWN_SCHEMA "mgrepl"

/* May tables be used here and now, whichever they are? */
static bool
uses_anything(void)
{
	return (mgrepl_session_may(MG_SERVE_STATEMENTS) && !mgrepl_lacks_sync_wait() && !mgrepl_login_bars_reads()) ||
		mgrepl_is_applier || IsParallelWorker() || MyBackendType == B_AUTOVAC_WORKER ||
		!mgrepl_in_database();
}

/* Could its rows be different on another node only because this one is behind? */
static bool
is_replicated(Oid relid, char relkind)
{
	if (relkind != RELKIND_RELATION && relkind != RELKIND_PARTITIONED_TABLE && relkind != RELKIND_MATVIEW)
		return false;
	return relid >= FirstNormalObjectId &&
		get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT &&
		(mgrepl_database_number() != 0 || get_rel_namespace(relid) != get_namespace_oid(OWN_SCHEMA, true));
}

/* Before it waits for anybody's lock. */
static void
check_write(void)
{
	if (mgrepl_replicate)
		mgrepl_commit_require_writable();
}

void
mgrepl_reads_check_results(const PlannedStmt *plan)
{
	ListCell   *cell;

	foreach(cell, MgResultRelations(plan))
	{
		RangeTblEntry *rte = rt_fetch(lfirst_int(cell), plan->rtable);

		if (rte->rtekind != RTE_RELATION)
			continue;
		if (rte->relkind == RELKIND_FOREIGN_TABLE &&
			!mgrepl_is_group(GetForeignServerIdByRelId(rte->relid)))
			mgrepl_make_way_note_foreign();
		if (rte->relid < FirstNormalObjectId)
			mgrepl_catalog_guard_note_plan(plan, rte);
		else
			mgrepl_reserved_wait_table(rte->relid, RowExclusiveLock);
	}
}

/* SELECT last_value FROM a sequence: numbers that this node holds and has not used do not count. */
void
mgrepl_reads_settle_sequences(const PlannedStmt *plan)
{
	ListCell   *cell;

	foreach(cell, plan->rtable)
	{
		RangeTblEntry *rte = lfirst_node(RangeTblEntry, cell);

		if (rte->rtekind == RTE_RELATION && rte->relkind == RELKIND_SEQUENCE && mgrepl_ddl_is_replicated_here())
			mgrepl_sequence_settle(rte->relid);
	}
}

void
mgrepl_reads_before_utility(const Node *parsetree)
{
	if (mgrepl_sync_wait && IsA(parsetree, TransactionStmt) &&
		(((const TransactionStmt *) parsetree)->kind == TRANS_STMT_BEGIN || ((const TransactionStmt *) parsetree)->kind == TRANS_STMT_START))
		mgrepl_sync_wait_begin_reading();
	if (IsA(parsetree, VariableSetStmt) && ((const VariableSetStmt *) parsetree)->kind == VAR_SET_MULTI &&
		strcmp(((const VariableSetStmt *) parsetree)->name, "TRANSACTION SNAPSHOT") == 0)
		mgrepl_sync_wait_snapshot_imported();
	if (mgrepl_sync_wait_runs_queries(parsetree))
	{
		mgrepl_sync_wait_begin_reading();
		mgrepl_serializable_begin();
	}
}

static bool
may_have_old_snapshot(const QueryDesc *query)
{
	return IsolationUsesXactSnapshot() && query->snapshot != InvalidSnapshot && IsMVCCSnapshot(query->snapshot);
}

void
mgrepl_reads_check_refilled(const QueryDesc *query)
{
	ListCell   *cell;

	if (!may_have_old_snapshot(query))
		return;
	foreach(cell, query->plannedstmt->rtable)
	{
		RangeTblEntry *rte = lfirst_node(RangeTblEntry, cell);

		if (rte->rtekind == RTE_RELATION && rte->relkind == RELKIND_RELATION && rte->relid >= FirstNormalObjectId)
			mgrepl_refilled_check(rte->relid, query->snapshot);
	}
}

static bool
has_on_conflict(const Plan *plan)
{
	return plan != NULL && IsA(plan, ModifyTable) && ((const ModifyTable *) plan)->onConflictAction != ONCONFLICT_NONE;
}

/* ON CONFLICT reads the partitions that rows are routed to, which no plan names. */
static void
check_routed(const QueryDesc *query)
{
	bool		reads = has_on_conflict(query->plannedstmt->planTree);
	ListCell   *cell;

	foreach(cell, query->plannedstmt->subplans)
		reads |= has_on_conflict(lfirst(cell));
	if (reads)
		foreach(cell, query->estate->es_tuple_routing_result_relations)
			mgrepl_refilled_check(RelationGetRelid(((ResultRelInfo *) lfirst(cell))->ri_RelationDesc), query->snapshot);
}

void
mgrepl_reads_check_routed(const QueryDesc *query)
{
	if (query->estate->es_tuple_routing_result_relations != NIL && may_have_old_snapshot(query))
		check_routed(query);
}

static void
report_missed_locks(int elevel)
{
	if (elevel < ERROR || (mgrepl_in_database() && mgrepl_clustered()))
		ereport(elevel,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("mgrepl does not support this build of PostgreSQL"),
				 errdetail("Patch \"relation_locks\" has no effect in this session, so its table "
						   "locks would not hold across nodes."),
				 errhint("Check the libraries that the session loads, and run mgreplctl doctor.")));
}

/* Statements that use no replicated table still work, so that an administrator can act. */
void
mgrepl_reads_check_table_locks(const PlannedStmt *plan)
{
	static bool is_logged = false;
	ListCell   *cell;

	if (likely(!mgrepl_relation_locks_are_missed()))
		return;
	if (!is_logged)
		report_missed_locks(LOG);
	is_logged = true;
	if (plan->utilityStmt != NULL && !mgrepl_sync_wait_concerns_only_session(plan->utilityStmt) &&
		!(mgrepl_dirty_reads && IsA(plan->utilityStmt, CopyStmt) &&
		  !((const CopyStmt *) plan->utilityStmt)->is_from))
		report_missed_locks(ERROR);
	foreach(cell, plan->rtable)
	{
		RangeTblEntry *rte = lfirst_node(RangeTblEntry, cell);

		if (rte->rtekind == RTE_RELATION && is_replicated(rte->relid, rte->relkind) &&
			(rte->rellockmode != AccessShareLock || !mgrepl_dirty_reads))
			report_missed_locks(ERROR);
	}
}

void
mgrepl_reads_check_available(const PlannedStmt *plan)
{
	ListCell   *cell;

	if (uses_anything())
		return;
	foreach(cell, plan->rtable)
	{
		RangeTblEntry *rte = lfirst_node(RangeTblEntry, cell);

		if (rte->rtekind != RTE_RELATION || !is_replicated(rte->relid, rte->relkind))
			continue;
		if (rte->rellockmode == RowExclusiveLock)
			check_write();
		if (rte->rellockmode != RowExclusiveLock || (mgrepl_is_transparent() && mgrepl_replicate))
			mgrepl_require_readable();
		mgrepl_login_require_reader();
	}
}

/* COPY TO reads the partitions of a table, from PostgreSQL 19 on, but no inheritance children. */
static void
note_copied_tables(const RangeVar *name)
{
	Oid			relid = RangeVarGetRelid(name, AccessShareLock, true);
	List	   *tables;
	ListCell   *cell;

	if (!OidIsValid(relid))
		return;
	tables = get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE ?
		find_all_inheritors(relid, AccessShareLock, NULL) : list_make1_oid(relid);
	foreach(cell, tables)
	{
		if (ActiveSnapshotSet())
			mgrepl_refilled_check(lfirst_oid(cell), GetActiveSnapshot());
		mgrepl_serializable_table(lfirst_oid(cell));
	}
}

void
mgrepl_reads_check_copy(const CopyStmt *stmt)
{
	Oid			relid;

	if (stmt->relation != NULL && stmt->is_from)
	{
		relid = RangeVarGetRelid(stmt->relation, NoLock, true);
		if (OidIsValid(relid))
			mgrepl_catalog_guard_note(relid);
	}
	if (stmt->relation != NULL && !stmt->is_from && IsolationUsesXactSnapshot())
		note_copied_tables(stmt->relation);
	if (stmt->relation == NULL || uses_anything())
		return;
	relid = RangeVarGetRelid(stmt->relation, NoLock, true);
	if (!OidIsValid(relid) || !is_replicated(relid, get_rel_relkind(relid)))
		return;
	if (stmt->is_from)
		check_write();
	else
		mgrepl_require_readable();
	mgrepl_login_require_reader();
}

/*
 * This is first called outside of any transaction, so the session's database is known by the name
 * that its client gave.  Until the provider has read the list of databases, the setting must do.
 */
static bool
is_client_of_replicated_database(void)
{
	if (mgrepl_shared == NULL || MyProcPort == NULL || MyProcPort->database_name == NULL || !OidIsValid(MyDatabaseId))
		return false;
	if (strcmp(MyProcPort->database_name, mgrepl_database) == 0)
		return true;
	if (pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_UNKNOWN)
		return mgrepl_guc_lists_database(MyProcPort->database_name);
	return mgrepl_database_is_listed(MyDatabaseId);
}

/* The value of in_hot_standby */
bool
mgrepl_reads_reports_standby(void)
{
	return is_client_of_replicated_database() && !mgrepl_session_may(MG_SERVE_HOST_LISTS);
}
