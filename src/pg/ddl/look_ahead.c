/*
 * pg/ddl/look_ahead.c - see look_ahead.h.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "commands/tablecmds.h"
#include "miscadmin.h"
#include "parser/parser.h"
#include "storage/lmgr.h"
#include "storage/sinval.h"
#include "tcop/tcopprot.h"
#include "utils/acl.h"
#include "utils/evtcache.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "pg/catalog/ddl_text.h"
#include "pg/catalog/ddl_tree.h"
#include "pg/ddl/look_ahead.h"
#include "pg/ddl/queue.h"
#include "pg/ddl/statements.h"
#include "pg/lock/held_locks.h"
#include "pg/lock/strong_locks.h"
#include "pg/lock/table_locks.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/patch/relation_locks.h"
#include "pg/submit/reservation.h"
#include "pg/submit/reserved.h"
#include "pg/util/compat.h"

#define STATEMENTS_MAX	50		/* of a batch */

StaticAssertDecl(STATEMENTS_MAX <= MG_DDL_TABLES_MAX, "a batch is locked with one request");

/* The plan of a batch's first statement about some table */
typedef struct Planned
{
	const RawStmt *raw;
	DdlPlan		plan;
} Planned;

/* The client's current query string, until MessageContext is reset */
static struct
{
	bool		is_parsed;
	List	   *statements;		/* of RawStmt */
	int			next;			/* the first one that has neither run nor been in a batch */
	MemoryContext batch_context;	/* holds the last batch */
	List	   *planned;		/* of Planned, for that batch */
	MemoryContextCallback on_reset;
}			message;

typedef struct Batch
{
	const char *sql;
	LOCKMODE	mode;
	MgDdlLocks	locks;
	Oid			relids[STATEMENTS_MAX]; /* of the tables in "locks" */
	uint32		n_keys;
	mg_key	   *keys;
} Batch;

static void
forget_message(void *arg)
{
	message.is_parsed = false;
	message.planned = NIL;
}

static void
parse_message(const char *sql)
{
	MemoryContext caller = MemoryContextSwitchTo(MessageContext);

	message.statements = mgrepl_ddl_parse_silently(sql, MgStandardStrings);
	MemoryContextSwitchTo(caller);
	message.batch_context = AllocSetContextCreate(MessageContext, "mgrepl DDL batch",
												  ALLOCSET_DEFAULT_SIZES);
	message.next = 0;
	message.is_parsed = true;
	message.on_reset.func = forget_message;
	MemoryContextRegisterResetCallback(MessageContext, &message.on_reset);
}

/* Returns false if the statement does not fit into the batch. */
static bool
add_statement(Batch *batch, const RawStmt *raw)
{
	const AlterTableStmt *stmt = (const AlterTableStmt *) raw->stmt;
	const char *text = batch->sql + raw->stmt_location;
	Planned    *planned;
	DdlPlan    *plan;
	Oid			relid;
	uint64		table;

	if (!mgrepl_ddl_sets_flags(raw->stmt) || AlterTableGetLockLevel(stmt->cmds) != batch->mode)
		return false;
	relid = RangeVarGetRelid(stmt->relation, NoLock, true);
	table = mgrepl_table_lock_key(relid);
	if (table == 0 || get_rel_relkind(relid) != RELKIND_RELATION || has_subclass(relid) ||
		!MgIsOwner(relid, GetUserId()))
		return false;
	if (mgrepl_holds_table(table, (mg_lock_mode) batch->mode))
		return true;
	for (int i = 0; i < batch->locks.n_tables; i++)
		if (batch->relids[i] == relid)
			return true;

	/* The plan would wait for this lock. */
	if (!mgrepl_try_lock_relation(relid, AccessShareLock))
		return false;
	planned = palloc(sizeof(Planned));
	*planned = (Planned) {raw, {.invalidations = SharedInvalidMessageCounter}};
	plan = &planned->plan;
	mgrepl_ddl_make_plan(plan, raw->stmt, batch->sql,
						 raw->stmt_len > 0 ? pnstrdup(text, raw->stmt_len) : text);
	UnlockRelationOid(relid, AccessShareLock);
	if (plan->what != DDL_REPLICATED || plan->wide || plan->everything)
		return false;
	message.planned = lappend(message.planned, planned);
	batch->relids[batch->locks.n_tables] = relid;
	batch->locks.modes[batch->locks.n_tables] = (mg_lock_mode) batch->mode;
	batch->locks.tables[batch->locks.n_tables++] = table;
	batch->keys = repalloc(batch->keys, (batch->n_keys + plan->n_reserve) * sizeof(mg_key));
	memcpy(batch->keys + batch->n_keys, plan->reserve, plan->n_reserve * sizeof(mg_key));
	batch->n_keys += plan->n_reserve;
	return true;
}

/* The local locks come last, because appliers can need the tables until the keys are reserved. */
static bool
try_to_lock(Batch *batch)
{
	mg_keys_normalize(batch->keys, &batch->n_keys);
	batch->locks.keys = batch->keys;
	batch->locks.n_keys = batch->n_keys;
	if (!mgrepl_hold_for_ddl(&batch->locks) || !mgrepl_ddl_try_keys(batch->keys, batch->n_keys) ||
		mgrepl_reserved_by_others(batch->keys, batch->n_keys))
		return false;
	mgrepl_reservation_set_queued(true);
	mgrepl_reservation_make(batch->keys, batch->n_keys, true);
	for (int i = 0; i < batch->locks.n_tables; i++)
	{
		mgrepl_strong_locks_note(batch->relids[i]);
		if (!mgrepl_try_lock_relation(batch->relids[i], batch->mode))
			return false;
	}
	return true;
}

/* Runs in a subtransaction, whose rollback releases all that it has taken. */
static void
lock_batch(void *arg)
{
	Batch	   *batch = arg;
	int			end = Min(message.next + STATEMENTS_MAX, list_length(message.statements));

	batch->keys = palloc(sizeof(mg_key));
	while (message.next < end && add_statement(batch, list_nth(message.statements, message.next)))
		message.next++;
	if (batch->locks.n_tables > 1 && !try_to_lock(batch))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("could not lock the tables of the next statements")));
}

/* Advances to the statement at this location.  Returns false if it is in the last batch. */
static bool
advance_to(int location)
{
	for (; message.next < list_length(message.statements); message.next++)
	{
		int			at = list_nth_node(RawStmt, message.statements, message.next)->stmt_location;

		if (at >= location)
			return at == location;
	}
	return false;
}

static bool
is_in_message(const DdlCall *call)
{
	return MyBackendType == B_BACKEND && call->context == PROCESS_UTILITY_TOPLEVEL &&
		call->query_string == debug_query_string;
}

/* An event trigger could take any time.  A statement reports its own errors when it runs. */
void
mgrepl_ddl_look_ahead(const DdlCall *call)
{
	Batch		batch = {.sql = call->query_string};
	MemoryContext caller;
	ErrorData  *error;

	if (!is_in_message(call) || !call->series || !mgrepl_ddl_sets_flags(call->pstmt->utilityStmt) ||
		EventCacheLookup(EVT_DDLCommandStart) != NIL || EventCacheLookup(EVT_DDLCommandEnd) != NIL)
		return;
	if (!message.is_parsed)
		parse_message(call->query_string);
	if (!advance_to(call->pstmt->stmt_location) ||
		message.next == list_length(message.statements) - 1)
		return;
	batch.mode = AlterTableGetLockLevel(castNode(AlterTableStmt, call->pstmt->utilityStmt)->cmds);
	message.planned = NIL;
	MemoryContextReset(message.batch_context);
	caller = MemoryContextSwitchTo(message.batch_context);
	error = mgrepl_try(lock_batch, &batch);
	MemoryContextSwitchTo(caller);
	if (error != NULL && mgrepl_ddl_may_pass(error))
		mgrepl_rethrow(error);
}

/*
 * The transaction's own changes do not advance the counter of invalidations.  After planning the
 * batch, it has only set flags of other tables, on which no plan depends.
 */
bool
mgrepl_ddl_take_batch_plan(const DdlCall *call, DdlPlan *plan)
{
	ListCell   *cell;

	foreach(cell, is_in_message(call) ? message.planned : NIL)
	{
		const Planned *planned = lfirst(cell);

		if (planned->raw->stmt_location == call->pstmt->stmt_location &&
			planned->plan.invalidations == SharedInvalidMessageCounter &&
			equal(planned->raw->stmt, call->pstmt->utilityStmt))
		{
			*plan = planned->plan;
			return true;
		}
	}
	return false;
}
