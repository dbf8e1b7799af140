/*
 * pg/ddl/origin.c - plans and runs a statement on the node where the client issued it.
 *
 * How a replicated statement goes (run_replicated):
 *	 0. It waits for other replicated statements of this node, and for the locks
 *	    on tables that it will need (pg/ddl/lock.c).  A transparent one also waits for
 *	    those of other nodes (pg/ddl/queue.c).
 *	 1. Its keys are reserved all over the cluster.  From then on no other
 *	    member's writeset with such a key passes, and all earlier ones are
 *	    committed here, so the statement meets here exactly what it will meet
 *	    at its place in the order.
 *	 2. It runs in its ordinary transaction.  If it fails, nothing has happened
 *	    anywhere.  If a lock is in its way for longer than a moment, the
 *	    reservation is given back, and it begins again.
 *	 3. Its text and environment are the transaction's writeset; every other
 *	    node runs it (mgrepl_ddl_apply) when that writeset's turn comes.
 * Running it everywhere at once (total-order isolation) would need no
 * reservation, but then a statement that fails on one node only is found out
 * too late.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "storage/sinval.h"
#include "tcop/utility.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "core/writeset.h"
#include "pg/capture/unsent_locks.h"
#include "pg/catalog/ddl_local.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/catalog/ddl_text.h"
#include "pg/catalog/ddl_tree.h"
#include "pg/conflict/make_way.h"
#include "pg/ddl/access.h"
#include "pg/ddl/brief.h"
#include "pg/ddl/call.h"
#include "pg/ddl/concurrent/detach.h"
#include "pg/ddl/concurrent/steps.h"
#include "pg/ddl/early.h"
#include "pg/ddl/extension.h"
#include "pg/ddl/lock.h"
#include "pg/ddl/look_ahead.h"
#include "pg/ddl/origin.h"
#include "pg/ddl/plan/added.h"
#include "pg/ddl/plan/databases.h"
#include "pg/ddl/plan/objects.h"
#include "pg/ddl/plan/plan.h"
#include "pg/ddl/plan/replicated_database.h"
#include "pg/ddl/plan/shared.h"
#include "pg/ddl/plan/statement_type.h"
#include "pg/ddl/plan/triggers.h"
#include "pg/ddl/queue.h"
#include "pg/ddl/reconcile/inlined.h"
#include "pg/ddl/reconcile/sessions.h"
#include "pg/ddl/roles.h"
#include "pg/ddl/statements.h"
#include "pg/lock/held_locks.h"
#include "pg/lock/strong_locks.h"
#include "pg/lock/table_locks.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/node/shmem.h"
#include "pg/nontable/table_counts.h"
#include "pg/patch/error_texts.h"
#include "pg/submit/reservation.h"
#include "pg/submit/wait.h"
#include "pg/util/compat.h"
#include "pg/util/extension.h"
#include "pg/util/run_as.h"
#include "pg/util/waits.h"
#include "pg/util/xact_state.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/tree_keys.h"

/* Between two tries. */
#define PAUSE_MIN_MS	50L
#define PAUSE_MAX_MS	1000L

#define REPLANS_MAX		20

/* Pauses between two looks at the catalogs double from 1 ms up to this. */
#define LOOK_PAUSE_MAX_MS	256L

/* Just this statement's part of what the client sent. */
static char *
statement_text(const DdlCall *call)
{
	const char *start = call->query_string;
	int			len = call->pstmt->stmt_len;

	if (call->pstmt->stmt_location < 0)
		return pstrdup(start);
	start += call->pstmt->stmt_location;
	return len > 0 ? pnstrdup(start, len) : pstrdup(start);
}

/* What PostgreSQL says when an object is gone whose number the caller has. */
static bool
has_vanished(const ErrorData *error)
{
	return error->sqlerrcode == ERRCODE_INTERNAL_ERROR || mgrepl_error_is_missing_oid(error);
}

/*
 * A plan looks at objects without their locks, and so does the wait for their users.  Another
 * transaction can drop one between two lookups, which PostgreSQL takes for an internal error.
 * The next look no longer finds the name.  The pause is for a transaction that has committed,
 * and has not told the caches yet.
 */
static void
look_without_locks(void (*look) (void *arg), void *arg)
{
	ErrorData  *error;

	for (long pause = 1; (error = mgrepl_try(look, arg)) != NULL; pause *= 2)
	{
		if (!has_vanished(error) || pause > LOOK_PAUSE_MAX_MS)
			mgrepl_rethrow(error);
		FreeErrorData(error);
		mgrepl_sleep(pause, MG_WAIT_SESSION);
		AcceptInvalidationMessages();
	}
}

typedef struct Planning
{
	DdlPlan    *plan;
	const DdlCall *call;
	const char *text;
} Planning;

static void
plan_once(void *arg)
{
	const Planning *planning = arg;

	*planning->plan = (DdlPlan) {.invalidations = SharedInvalidMessageCounter};
	mgrepl_ddl_make_plan(planning->plan, planning->call->pstmt->utilityStmt,
						 planning->call->query_string, planning->text);
}

/*
 * Does the plan depend on the catalogs alone?  A CONCURRENTLY command is always planned again,
 * because its steps have to be checked too.
 */
static bool
may_reuse_plan(Node *stmt)
{
	return (IsA(stmt, AlterTableStmt) || IsA(stmt, CreateStmt) || IsA(stmt, IndexStmt) ||
			IsA(stmt, CreateTrigStmt) || IsA(stmt, CreateSeqStmt) || IsA(stmt, AlterSeqStmt) ||
			IsA(stmt, ViewStmt)) &&
		!mgrepl_ddl_is_concurrent(stmt) && !mgrepl_ddl_later_step;
}

/* Call AcceptInvalidationMessages() first.  Every commit that changes a catalog sends one. */
static bool
is_current(const DdlPlan *plan)
{
	return plan->is_reusable && plan->invalidations == SharedInvalidMessageCounter;
}

/*
 * Statements like FETCH and EXECUTE look at nothing, and are spared the subtransaction and the copy
 * of their text.
 */
static void
make_plan(DdlPlan *plan, const DdlCall *call)
{
	Node	   *parsetree = call->pstmt->utilityStmt;
	Planning	planning = {plan, call, ""};

	if (IsA(parsetree, TruncateStmt) ||
		(!IsA(parsetree, ExecuteStmt) && GetCommandLogLevel(parsetree) == LOGSTMT_DDL))
	{
		planning.text = statement_text(call);
		if (may_reuse_plan(parsetree))
			mgrepl_ddl_forget_operators(parsetree);
		if (!mgrepl_ddl_take_batch_plan(call, plan))
			look_without_locks(plan_once, &planning);
		plan->is_reusable = may_reuse_plan(parsetree);
	}
	else
		plan_once(&planning);
}

/* What a function does in there would be done once more by each node that runs the statement. */
static void
require_outermost(Node *parsetree)
{
	if (mgrepl_ddl_inside.everywhere)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("%s inside another DDL statement cannot be replicated",
						CreateCommandName(parsetree)),
				 errhint("Run it before or after that statement.")));
}

/* CASCADE may reach it from far away: it is written in a language, which is an extension, too. */
void
mgrepl_ddl_require_extension(const char *command)
{
	CommandCounterIncrement();
	if (!OidIsValid(get_extension_oid(OWN_EXTENSION, true)))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("%s would remove mgrepl from a cluster node", command),
				 errhint(OWN_EXTENSION_HINT)));
}

/* For a transaction: it cannot be prepared, and stands still for less long. */
static bool
defines(const DdlPlan *plan)
{
	return !plan->keeps_names || plan->contents != DDL_CONTENTS_NONE;
}

/*
 * PostgreSQL looks up once what GRANT and REVOKE name, and then may wait.  Rights are not to
 * land on what has taken such a name meanwhile.
 */
static List *
relations_granted(Node *parsetree)
{
	GrantStmt  *stmt = (GrantStmt *) parsetree;
	List	   *relids = NIL;
	ListCell   *lc;

	if (!IsA(parsetree, GrantStmt) || stmt->targtype != ACL_TARGET_OBJECT ||
		(stmt->objtype != OBJECT_TABLE && stmt->objtype != OBJECT_SEQUENCE))
		return NIL;
	foreach(lc, stmt->objects)
		relids = lappend_oid(relids, RangeVarGetRelid(lfirst_node(RangeVar, lc), NoLock, true));
	return relids;
}

static void
require_granted(const DdlCall *call)
{
	ListCell   *relid;
	ListCell   *name;

	if (call->granted == NIL)
		return;
	forboth(relid, call->granted, name, ((GrantStmt *) call->pstmt->utilityStmt)->objects)
	{
		if (!OidIsValid(lfirst_oid(relid)) ||
			lfirst_oid(relid) == RangeVarGetRelid(lfirst_node(RangeVar, name), NoLock, true))
			continue;
		if (get_rel_relkind(lfirst_oid(relid)) == '\0')
		{
			/* as PostgreSQL says it */
			elog(ERROR, "cache lookup failed for relation %u", lfirst_oid(relid));
		}
		mgrepl_ddl_raise_changed();
	}
}

/* True for a parent that the transaction has locked only to add or remove a partition. */
static bool
is_locked_as_parent(Oid relid)
{
	return get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE &&
		mgrepl_reservation_has(mgrepl_tree_children_key(relid, MG_KEY_UPDATE));
}

/* True if the transaction has reserved the key of one of the table's ancestors. */
static bool
is_in_reserved_tree(Oid relid)
{
	uint32		n = 0;
	mg_key	   *keys = mgrepl_tree_add_ancestors(NULL, &n, relid, MG_KEY_UPDATE);
	bool		found = false;

	while (n > 0 && !found)
		found = mgrepl_reservation_has(keys[--n]);
	pfree(keys);
	return found;
}

/* True if the table's locks admit foreign key checks, and a reserved key stops its writers. */
static bool
is_covered_by_writers_key(Oid relid)
{
	ListCell   *cell;

	if (CheckRelationOidLockedByMe(relid, ExclusiveLock, true))
		return false;
	foreach(cell, lcons_oid(relid, mgrepl_tree_ancestors(relid)))
		if (mgrepl_reservation_has(mgrepl_tree_writers_key(mgrepl_ddl_table_key(lfirst_oid(cell)),
														   MG_KEY_UPDATE)))
			return true;
	return false;
}

/* A table's key is made of its name, so tables that were locked earlier can then have new keys. */
static bool
may_rename_other_tables(const DdlPlan *plan, const Node *stmt)
{
	return plan->script ||
		(IsA(stmt, RenameStmt) && ((const RenameStmt *) stmt)->renameType == OBJECT_SCHEMA) ||
		(IsA(stmt, AlterObjectSchemaStmt) &&
		 ((const AlterObjectSchemaStmt *) stmt)->objectType == OBJECT_EXTENSION);
}

/* Appends the tables' sequences that a script has changed, which its plan could not foresee. */
static List *
with_changed_sequences(const DdlPlan *plan, List *tables)
{
	List	   *sequences = NIL;
	ListCell   *table;
	ListCell   *lc;

	foreach(table, plan->script ? tables : NIL)
		foreach(lc, getOwnedSequences(lfirst_oid(table)))
			if (CheckRelationOidLockedByMe(lfirst_oid(lc), ShareRowExclusiveLock, true))
				sequences = lappend_oid(sequences, lfirst_oid(lc));
	return list_concat(tables, sequences);
}

/*
 * Tables that it has locked against writers, though nobody knew beforehand: those
 * of other nodes are kept away now, too.  What one of them has committed meanwhile
 * meets the lock here, and this transaction makes way.
 */
static void
cover_locked_tables(const DdlPlan *plan, const Node *parsetree)
{
	List	   *uncovered = NIL;
	ListCell   *lc;
	mg_key	   *keys = NULL;
	uint32		n = 0;

	if (!mgrepl_in_database() || plan->everything)
		return;
	CommandCounterIncrement();
	foreach(lc, may_rename_other_tables(plan, parsetree) ?
			with_changed_sequences(plan, mgrepl_ddl_locked_tables(ShareLock)) :
			mgrepl_strong_locks_take())
	{
		mg_key		key = mgrepl_ddl_table_key(lfirst_oid(lc));

		for (uint32 i = 0; key != 0 && i < plan->n_keys; i++)
			if (plan->keys[i] == key)
				key = 0;
		if (key == 0 || is_locked_as_parent(lfirst_oid(lc)))
			continue;
		if (is_covered_by_writers_key(lfirst_oid(lc)))
		{
			mgrepl_capture_key(mg_key_make(key, MG_KEY_NO_KEY_UPDATE));
			mgrepl_capture_key(mgrepl_tree_writers_key(key, MG_KEY_UPDATE));
			continue;
		}
		mgrepl_capture_key(key);
		if (!is_in_reserved_tree(lfirst_oid(lc)))
			uncovered = lappend_oid(uncovered, lfirst_oid(lc));
	}
	if (uncovered == NIL)
		return;
	foreach(lc, mgrepl_tree_tops(uncovered))
	{
		keys = mgrepl_tree_add_ancestors(keys, &n, lfirst_oid(lc), MG_KEY_SHARE);
		keys[n++] = mgrepl_tree_key(lfirst_oid(lc), MG_KEY_UPDATE);
	}
	mg_keys_normalize(keys, &n);
	if (plan->queues)
		(void) mgrepl_hold_definitions(keys, n, true);
	mgrepl_reservation_make(keys, n, defines(plan));
	pfree(keys);
}

static bool
same_keys(const DdlPlan *a, const DdlPlan *b)
{
	return a->what == b->what && a->n_keys == b->n_keys && a->n_reserve == b->n_reserve &&
		memcmp(a->keys, b->keys, a->n_keys * sizeof(mg_key)) == 0 &&
		memcmp(a->reserve, b->reserve, a->n_reserve * sizeof(mg_key)) == 0;
}

/* Runs a statement whose IF [NOT] EXISTS found nothing to do.  It fails if it changes an object. */
static void
call_expecting_nothing(const DdlCall *call)
{
	bool		outer = mgrepl_ddl_expects_nothing;

	if (!IsA(call->pstmt->utilityStmt, DropStmt))
		mgrepl_unsent_note();	/* it keeps its locks, and is not replicated */
	mgrepl_ddl_expects_nothing = true;
	PG_TRY();
	{
		mgrepl_ddl_call(call);
	}
	PG_FINALLY();
	{
		mgrepl_ddl_expects_nothing = outer;
	}
	PG_END_TRY();
}

static void run_replicated(const DdlCall *call, DdlPlan *plan);

/*
 * CLUSTER ... USING of a table: the mark travels, and is committed before the rows are
 * sorted.  In one transaction it would keep the other nodes waiting for as long as that
 * takes, and lose all of it to a row of theirs.
 */
static void
cluster_in_steps(const DdlCall *call, DdlPlan *plan, bool is_alone)
{
	mgrepl_ddl_run_added(plan->travels, plan->owner);
	if (is_alone)
	{
		mgrepl_ddl_next_transaction();
		PushActiveSnapshot(GetTransactionSnapshot());

		/* The statement's memory must survive the commit inside REPACK (ANALYZE). */
		MemoryContextSwitchTo(PortalContext);
	}
	plan->what = DDL_LOCAL;
	mgrepl_ddl_call_planned(call, plan);

	/* REPACK (ANALYZE) has committed, and has removed the snapshot itself. */
	if (is_alone && ActiveSnapshotSet())
		PopActiveSnapshot();
}

/*
 * About temporary tables of this transaction, in a local statement.  If they are still there at
 * its end, they tell so by themselves (pg/conflict/make_way.c).
 */
static bool
is_about_new_temporary(Node *parsetree)
{
	ListCell   *lc;

	switch (nodeTag(parsetree))
	{
		case T_CreateStmt:
		case T_CreateTableAsStmt:
			return true;		/* any other one travels */
		case T_IndexStmt:
			return get_rel_persistence(RangeVarGetRelid(((IndexStmt *) parsetree)->relation, NoLock,
														true)) == RELPERSISTENCE_TEMP;
		case T_AlterTableStmt:	/* as REFRESH ... CONCURRENTLY does it to one of its own */
		case T_DropStmt:
			foreach(lc, mgrepl_ddl_objects_of(parsetree))
			{
				const ObjectAddress *object = lfirst(lc);

				if (object->classId != RelationRelationId || !mgrepl_ddl_is_new(object->objectId))
					return false;
			}
			return true;
		default:
			return false;
	}
}

/*
 * Runs a REASSIGN OWNED from a role to itself.  PostgreSQL would lock the role's tables and rewrite
 * the rows of its types, which is unsafe without their keys.  Without a former owner, it only
 * checks the user's privileges.
 */
static void
call_without_former_owners(const DdlCall *call)
{
	DdlCall		check = *call;

	check.pstmt = copyObject(call->pstmt);
	castNode(ReassignOwnedStmt, check.pstmt->utilityStmt)->roles = NIL;
	call_expecting_nothing(&check);
}

/*
 * Runs an ALTER TABLE IF EXISTS whose plan found no table, and fails if the table has appeared
 * since.  The object access hook cannot ensure that, because some subcommands do not call it.
 * CONCURRENTLY is removed, because it would commit before the check.
 */
static void
call_expecting_no_table(const DdlCall *call, const DdlPlan *plan)
{
	Node	   *parsetree = call->pstmt->utilityStmt;
	DdlCall		one_step = *call;

	if (mgrepl_ddl_is_concurrent(parsetree))
	{
		mgrepl_ddl_refuse_concurrency_in_block(parsetree,
											   call->context == PROCESS_UTILITY_TOPLEVEL);
		one_step.pstmt = mgrepl_ddl_without_concurrency(call->pstmt);
	}
	call_expecting_nothing(&one_step);
	if (!plan->type->is_noop(parsetree))
		mgrepl_ddl_raise_changed();
}

static void
run_planned(const DdlCall *call, DdlPlan *plan)
{
	const char *command = CreateCommandName(call->pstmt->utilityStmt);
	bool		is_alone;

	if (plan->before != NULL && plan->what != DDL_REFUSED)
		mgrepl_ddl_run_added(plan->before, InvalidOid);
	switch (plan->what)
	{
		case DDL_LOCAL:
			if (plan->nothing && IsA(call->pstmt->utilityStmt, ReassignOwnedStmt))
				call_without_former_owners(call);
			else if (plan->nothing && IsA(call->pstmt->utilityStmt, AlterTableStmt))
				call_expecting_no_table(call, plan);
			else if (plan->nothing)
				call_expecting_nothing(call);
			else
			{
				/*
				 * Nobody misses the order of rows that CLUSTER has made.  REINDEX may be a repair.
				 */
				if ((GetCommandLogLevel(call->pstmt->utilityStmt) == LOGSTMT_DDL ||
					 IsA(call->pstmt->utilityStmt, ReindexStmt)) &&
					!IsA(call->pstmt->utilityStmt, ClusterStmt) &&
					!is_about_new_temporary(call->pstmt->utilityStmt))
					mgrepl_make_way_note_local();
				if (plan->n_here > 0)
					mgrepl_database_tell_alone(call->pstmt->utilityStmt);
				mgrepl_ddl_call_local(call, plan);
				if (IsA(call->pstmt->utilityStmt, CreatedbStmt))
					mgrepl_database_tell((CreatedbStmt *) call->pstmt->utilityStmt);
			}
			break;
		case DDL_REPLICATED:
			is_alone = !IsInTransactionBlock(call->context == PROCESS_UTILITY_TOPLEVEL);
			if (IsA(call->pstmt->utilityStmt, ClusterStmt) && (is_alone || OidIsValid(plan->owner)))
				cluster_in_steps(call, plan, is_alone);
			else
				run_replicated(call, plan);
			break;
		case DDL_REFUSED:
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("%s cannot be replicated", command),
					 errdetail("%s %s.", command, plan->why),
					 errhint("%s", plan->hint)));
	}
}

/*
 * A query sees what its transaction sees; what looks at definitions sees the latest, whatever the
 * isolation level.
 */
static Snapshot
snapshot_for(Node *parsetree)
{
	parsetree = mgrepl_ddl_explained(parsetree);
	return mgrepl_ddl_statement_type(parsetree)->runs_query ?
		GetTransactionSnapshot() : GetLatestSnapshot();
}

/*
 * The last try has found that it waits for who waits for it.  That may be for the keys of this
 * statement, which on one server nobody waits for: they are given back with the try, and only
 * who finds a circle again at the next one is in a deadlock.
 */
static bool found_circle;

/* The unforeseen table locks of the last try; see mgrepl_table_requests. */
static MgTableRequests requests;

/*
 * Does it as a subtransaction.  With `ms` that waits no longer than so for a lock; false: it was
 * rolled back because some lock was not to be had in that time.  0: for as long as it takes.
 */
static bool
try_to(void (*what) (void *arg), void *arg, int ms)
{
	TimestampTz start = GetCurrentTimestamp();
	bool		again = found_circle;
	ErrorData  *error = mgrepl_ddl_try_briefly(what, arg, ms, ms > 0 && !again);

	if (error == NULL)
		return true;
	found_circle = ms > 0 && !again && error->sqlerrcode == ERRCODE_T_R_DEADLOCK_DETECTED;
	if (!found_circle &&
		(ms == 0 || error->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE ||
		 (mgrepl_ddl_elapsed_ms(start) < ms && !requests.refused)))
		mgrepl_rethrow(error);
	FreeErrorData(error);
	return false;
}

typedef struct Run
{
	const DdlCall *call;
	const DdlPlan *plan;
	const char *sql;
} Run;

static void
run_and_capture(void *arg)
{
	const Run  *run = arg;

	if (mgrepl_ddl_finishes_detach(run->call->pstmt->utilityStmt))
		mgrepl_ddl_detach_push_snapshot(); /* they were waited for before it had locked anything */
	else
		PushActiveSnapshot(snapshot_for(run->call->pstmt->utilityStmt));
	mgrepl_ddl_call_and_capture(run->call, run->plan, run->sql);
	PopActiveSnapshot();
}

/* The same for a statement that can release its reservation and start again. */
static void
run_restartable(void *arg)
{
	requests = (MgTableRequests) {0};
	mgrepl_table_requests = &requests;
	PG_TRY();
	{
		run_and_capture(arg);
	}
	PG_FINALLY();
	{
		mgrepl_table_requests = NULL;
	}
	PG_END_TRY();
}

static bool
try_to_run(const DdlCall *call, const DdlPlan *plan, const char *sql, bool briefly)
{
	if (!try_to(briefly ? run_restartable : run_and_capture, &(Run) {call, plan, sql},
				briefly ? call->lock_wait_ms : 0))
	{
		if (mgrepl_xact()->uses_dblink)
			ereport(ERROR,
					(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					 errmsg("could not serialize access: a statement that uses dblink found "
							"a table locked"),
					 errdetail("A restart would repeat its effects on the other server."),
					 errhint("Use LOCK TABLE on its tables first."),
					 mgrepl_errfinal()));
		return false;
	}
	if (IsA(call->pstmt->utilityStmt, DropStmt))
		mgrepl_table_counts_dropped();
	return true;
}

static void
wait_for_tables_once(void *arg)
{
	const DdlCall *call = arg;
	Node	   *parsetree = call->pstmt->utilityStmt;
	ListCell   *cell;

	mgrepl_ddl_wait_for_tables(mgrepl_ddl_statement_type(parsetree), parsetree);
	foreach(cell, call->late_locks)
	{
		const MgTableLock *lock = lfirst(cell);

		mgrepl_table_lock_for_ddl(list_make1_oid(lock->relid), lock->mode);
	}
}

static void
wait_for_tables(void *call)
{
	look_without_locks(wait_for_tables_once, call);
}

/*
 * These look at settings, of which lock_timeout is one, or run in no subtransaction; and wait for
 * no table.
 */
static bool
waits_for_no_table(Node *parsetree)
{
	return mgrepl_ddl_statement_type(parsetree)->waits_for_no_table;
}

static void
plan_by_latest(void *arg)
{
	const Planning *planning = arg;

	PushActiveSnapshot(GetLatestSnapshot());
	make_plan(planning->plan, planning->call);
	PopActiveSnapshot();
}

/*
 * With keys in hand.  A transaction may have been prepared with one of its tables, and its end
 * needs these keys.
 */
static bool
try_to_plan(DdlPlan *plan, const DdlCall *call, bool first)
{
	Planning	planning = {plan, call, NULL};

	if (first && !waits_for_no_table(call->pstmt->utilityStmt))
		return try_to(plan_by_latest, &planning, call->lock_wait_ms);
	plan_by_latest(&planning);
	return true;
}

/*
 * The plan, its keys locked against other statements of this node.  What was committed while we
 * waited for them counts, so it is made until it stays.  False: a lock was in the way.
 */
static bool
plan_and_lock(const DdlCall *call, DdlPlan *plan)
{
	DdlQueue	queue = {
		call->pstmt->utilityStmt, call->series && !mgrepl_ddl_later_step, call->locks_mark,
		wait_for_tables, unconstify(DdlCall *, call),
		.may_combine = call->late_locks == NIL && !call->step &&
		!mgrepl_ddl_finishes_detach(call->pstmt->utilityStmt)
	};

	for (int i = 0; i < REPLANS_MAX; i++)
	{
		DdlPlan		again;
		bool		planned;

		/* Who writes to them may want to change definitions, too: not with these locks in hand. */
		if (plan->queues)
			mgrepl_ddl_queue(&queue, plan);
		else
		{
			wait_for_tables(queue.arg);
			mgrepl_ddl_wait_for_snapshots(call->pstmt->utilityStmt);
			mgrepl_ddl_lock_keys(plan, call->series);
		}
		AcceptInvalidationMessages();
		require_granted(call);
		if (is_current(plan))
			return true;
		planned = try_to_plan(&again, call, !mgrepl_reservation_for_statement());
		if (planned && same_keys(plan, &again))
			return true;
		mgrepl_ddl_unlock_keys(plan, call->series);
		if (!planned)
			return false;
		*plan = again;
		if (plan->what != DDL_REPLICATED)
			return true;
	}
	mgrepl_ddl_raise_changed();
	pg_unreachable();
}

/*
 * TRUNCATE empties what its plan says, whatever is made meanwhile in a schema that its session
 * prefers.
 */
static DdlCall
call_with_schemas(const DdlCall *call)
{
	DdlCall		named = *call;

	if (IsA(call->pstmt->utilityStmt, TruncateStmt))
	{
		named.pstmt = copyObject(call->pstmt);
		named.pstmt->utilityStmt =
			(Node *) mgrepl_ddl_with_schemas((TruncateStmt *) call->pstmt->utilityStmt);
	}
	return named;
}

typedef enum Try
{
	TRY_DONE,
	TRY_LOCKED,					/* a lock was in the way */
	TRY_CROWDED,				/* ... of sessions that may never leave a gap */
	TRY_CHANGED					/* its names stand for other objects now, or for
								 * none: *plan is new */
} Try;

/* The next wait is longer, unless that would stop all writers. */
static Try
lock_in_the_way(const DdlPlan *plan)
{
	return plan->everything || found_circle ? TRY_LOCKED : TRY_CROWDED;
}

/* The transaction that has the lock may wait for these keys. */
static Try
give_back(const DdlPlan *plan, const DdlCall *call)
{
	mgrepl_reservation_release();
	mgrepl_ddl_unlock_keys(plan, call->series);
	return call->step ? TRY_LOCKED : lock_in_the_way(plan);
}

static Try
run_without_timeout(const DdlCall *call, const DdlPlan *plan, const char *sql)
{
	PushActiveSnapshot(snapshot_for(call->pstmt->utilityStmt));
	mgrepl_ddl_call_and_capture(call, plan, sql);
	PopActiveSnapshot();
	return TRY_DONE;
}

/*
 * No lock is waited for while keys are reserved: the reservation is given back
 * then.  Not if earlier statements of this transaction rely on it; these keep the
 * others waiting until the transaction ends, or stands still for too long.
 */
static Try
reserve_and_run(const DdlCall *given, const DdlCall *call, DdlPlan *plan, const char *sql)
{
	Node	   *parsetree = call->pstmt->utilityStmt;
	bool		first = !mgrepl_reservation_exists();
	DdlPlan		again = *plan;
	DdlCall		named = *call;

	MG_ASSERT(plan->what == DDL_REPLICATED && plan->n_keys > 0);

	/* Who has come to a table while this session waited for its keys may want one of them now. */
	if (!try_to(wait_for_tables, unconstify(DdlCall *, call),
				mgrepl_reservation_for_statement() ? 0 : call->lock_wait_ms))
	{
		mgrepl_ddl_unlock_keys(plan, call->series);
		return lock_in_the_way(plan);
	}
	mgrepl_reservation_set_queued(plan->queues);
	mgrepl_reservation_make(plan->reserve, plan->n_reserve, defines(plan));

	/* What was committed while we waited must be seen, whatever the isolation level. */
	AcceptInvalidationMessages();
	if (!is_current(plan) || mgrepl_ddl_is_concurrent(given->pstmt->utilityStmt))
	{
		mgrepl_ddl_forget_operators(parsetree);
		require_granted(call);
		PushActiveSnapshot(GetLatestSnapshot());
		named = call_with_schemas(call);
		PopActiveSnapshot();
		if (!try_to_plan(&again, &named, first))
			return give_back(plan, call);
		if (!same_keys(plan, &again) ||
			mgrepl_ddl_takes_steps(given->pstmt->utilityStmt) != call->step)
		{
			if (first)
				mgrepl_reservation_release();
			mgrepl_ddl_unlock_keys(plan, call->series);
			*plan = again;
			return TRY_CHANGED;
		}
	}

	/*
	 * Without a subtransaction TRUNCATE would cut off the file of a table that this one has
	 * made, and capture could not tell by the file which rows are gone.
	 */
	if (!first && IsA(parsetree, TruncateStmt))
		return try_to_run(&named, &again, sql, false) ? TRY_DONE : TRY_LOCKED;
	if (!first || waits_for_no_table(parsetree) || again.locks_late || mgrepl_xact()->uses_dblink)
		return run_without_timeout(call, &again, sql);
	return try_to_run(&named, &again, sql, true) ? TRY_DONE : give_back(plan, call);
}

/*
 * Lets other nodes' writers and waiting DDL go first.  The pause outlasts a wake-up, because the
 * provider sends one as soon as it has released the keys.
 */
static void
pause_between_tries(TimestampTz start, long pause)
{
	int64		deadline_us = mgrepl_deadline(pause);

	if (LockTimeout > 0 && mgrepl_ddl_elapsed_ms(start) > LockTimeout)
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("canceling statement due to lock timeout")));
	while (!mgrepl_deadline_passed(deadline_us))
		mgrepl_sleep(PAUSE_MIN_MS, MG_WAIT_SESSION);
}

/*
 * What of it is run here.  Without CONCURRENTLY where one step is as good, which others can change
 * while they are waited for.
 */
static void
choose_statement(DdlCall *one, const DdlCall *given)
{
	Node	   *parsetree = given->pstmt->utilityStmt;

	one->pstmt = given->pstmt;
	one->step = mgrepl_ddl_takes_steps(parsetree);
	if (!one->step && mgrepl_ddl_is_concurrent(parsetree))
		one->pstmt = mgrepl_ddl_without_concurrency(given->pstmt);
	if (IsA(parsetree, AlterTableStmt) && !superuser())
	{
		one->pstmt = copyObject(one->pstmt);
		mgrepl_ddl_spare_capture((AlterTableStmt *) one->pstmt->utilityStmt);
	}
}

/*
 * If a busy table has ended the last try, the next one takes all of that try's locks before it
 * reserves its keys.  To take only the busy one would change PostgreSQL's order, and could cause a
 * deadlock.  Returns true if a lock is new, so that the next try needs no pause.
 */
static bool
note_late_locks(DdlCall *call)
{
	int			n_before = list_length(call->late_locks);
	ListCell   *cell;

	if (!requests.refused)
		return false;
	foreach(cell, requests.locks)
		call->late_locks = mgrepl_table_lock_list_add(call->late_locks, lfirst(cell));
	requests = (MgTableRequests) {0};
	return list_length(call->late_locks) > n_before;
}

static void
run_replicated(const DdlCall *given, DdlPlan *plan)
{
	DdlCall		one = *given;
	const DdlCall *call = &one;
	Node	   *parsetree = given->pstmt->utilityStmt;
	char	   *sql = statement_text(call);
	TimestampTz start = GetCurrentTimestamp();
	long		pause = PAUSE_MIN_MS;
	int			changes = 0;
	int			tries = 0;
	int			crowded = 0;
	Try			outcome = TRY_CHANGED;

	found_circle = false;
	requests.refused = false;
	one.late_locks = NIL;
	one.lock_wait_ms = mgrepl_ddl_lock_wait_ms(0, 0, false);
	one.strings = mgrepl_ddl_strings_of(sql, parsetree);
	one.granted = relations_granted(parsetree);
	one.series = IsInTransactionBlock(given->context == PROCESS_UTILITY_TOPLEVEL);
	/* to run it changes it (serial is an int with a default then), and it may run more than once */
	one.read_only_tree = true;
	if (mgrepl_ddl_is_concurrent(parsetree))
		mgrepl_ddl_refuse_concurrency_in_block(parsetree,
											   given->context == PROCESS_UTILITY_TOPLEVEL);
	require_outermost(parsetree);
	mgrepl_ddl_require_same_bytes(parsetree, sql);
	mgrepl_ddl_require_same_rights(parsetree);
	mgrepl_commit_require_writable();
	if ((IsA(parsetree, IndexStmt) && !mgrepl_ddl_later_step) || IsA(parsetree, CreatedbStmt) ||
		IsA(parsetree, CreateTableAsStmt))
		mgrepl_space_require(0, false);
	sql = mgrepl_ddl_require_files(parsetree, sql);
	mgrepl_ddl_require_free_roles(parsetree);
	mgrepl_database_require_unused(parsetree);
	if (plan->queues)
		mgrepl_ddl_look_ahead(call);
	one.locks_mark = mgrepl_held_locks_mark();

	/* A commit record carries the position, also if the statement finds nothing to do. */
	(void) GetTopTransactionId();
	while (outcome != TRY_DONE)
	{
		if (note_late_locks(&one))
			CHECK_FOR_INTERRUPTS();
		else if (outcome == TRY_LOCKED || outcome == TRY_CROWDED)
		{
			pause_between_tries(start, pause);
			pause = Min(2 * pause, PAUSE_MAX_MS);
			crowded += outcome == TRY_CROWDED;
			one.lock_wait_ms = mgrepl_ddl_lock_wait_ms(++tries, crowded, found_circle);
		}
		else if (changes++ == REPLANS_MAX)
			mgrepl_ddl_raise_changed();
		else
			choose_statement(&one, given);
		outcome = TRY_LOCKED;
		if (!plan_and_lock(call, plan))
			continue;
		if (plan->what != DDL_REPLICATED)
		{
			run_planned(given, plan);
			return;
		}
		outcome = reserve_and_run(given, call, plan, sql);
	}

	cover_locked_tables(plan, parsetree);
	if (mgrepl_in_main_database())
		mgrepl_ddl_require_extension(CreateCommandName(parsetree));
	if (mgrepl_in_database())
		mgrepl_ddl_require_no_temporary(parsetree);
	mgrepl_ddl_early_note_end();
	if (one.step)
		mgrepl_ddl_finish_steps(parsetree);
	if (IsA(parsetree, CreatedbStmt))
		mgrepl_database_tell((CreatedbStmt *) parsetree);
	if (IsA(parsetree, DropdbStmt))
		mgrepl_database_remove_closed();
}

/*
 * IF [NOT] EXISTS finds nothing to do.  Another node may have made the object, or dropped
 * it, a moment ago, and its client goes on here.  What is temporary is this session's.
 */
static bool
may_be_behind(Node *parsetree)
{
	return mgrepl_node_state() == MG_NODE_SYNCED &&
		!(IsA(parsetree, CreateStmt) &&
		  ((CreateStmt *) parsetree)->relation->relpersistence == RELPERSISTENCE_TEMP);
}

/*
 * While TRUNCATE waits for an unlogged table, that may become logged, get an heir that is, or leave
 * its name to another table.  So the plan is made again under the lock.  A replicated statement
 * begins without such locks.
 */
static void
plan_under_locks(const DdlCall *call, DdlPlan *plan)
{
	List	   *locked = mgrepl_ddl_lock_emptied((TruncateStmt *) call->pstmt->utilityStmt);
	ListCell   *lc;

	if (locked != NIL)
		make_plan(plan, call);
	foreach(lc, plan->what != DDL_LOCAL ? locked : NIL)
		UnlockRelationOid(lfirst_oid(lc), AccessExclusiveLock);
}

void
mgrepl_ddl_plan_and_run(const DdlCall *call)
{
	Node	   *parsetree = call->pstmt->utilityStmt;
	DdlPlan		plan;

	make_plan(&plan, call);
	if (plan.what == DDL_LOCAL && plan.n_here > 0 && GetCommandLogLevel(parsetree) == LOGSTMT_DDL &&
		!IsA(parsetree, DropStmt))
		mgrepl_ddl_wait_to_make_temporary();
	while (plan.what == DDL_LOCAL && !mgrepl_ddl_hold_temporary(&plan))
		make_plan(&plan, call);
	if (plan.nothing && may_be_behind(parsetree))
	{
		mgrepl_reservation_catch_up(mgrepl_reservation_lock_timeout());
		make_plan(&plan, call);
	}
	if (plan.what == DDL_LOCAL && plan.empties_here)
		plan_under_locks(call, &plan);
	run_planned(call, &plan);
}
