/*
 * pg/shortcut/choose.c - see choose.h.
 */
#include "postgres.h"

#include "access/skey.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "tcop/pquery.h"
#include "utils/rel.h"

#include "pg/capture/plain.h"
#include "pg/lock/held_locks.h"
#include "pg/node/error.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/patch/portal.h"
#include "pg/shortcut/analysis.h"
#include "pg/shortcut/backlog.h"
#include "pg/shortcut/choose.h"
#include "pg/shortcut/state.h"
#include "pg/shortcut/unlocked.h"
#include "pg/submit/retry.h"
#include "pg/submit/stall_guard.h"
#include "pg/submit/sync_wait.h"
#include "pg/util/guc.h"
#include "pg/writeset/ready.h"

#define COST_MAX	10000		/* of a plan that may run twice */

/* On a node that cannot commit, a wait gives a clean error, and a writeset an unknown outcome. */
static bool
may_attempt(void)
{
	return mgrepl_retry_autocommit > 0 && !mgrepl_retry_effects_remain() &&
		mgrepl_confirm != MG_CONFIRM_ALWAYS && !IsolationUsesXactSnapshot() &&
		mgrepl_node_takes_work() && !mgrepl_node_stands_still() &&
		!mgrepl_stall_guard_needs_trial();
}

/* ---- before parse analysis ---- */

static bool
may_use_lease(void)
{
	return !IsolationUsesXactSnapshot() && !mgrepl_dirty_reads && !mgrepl_lacks_sync_wait() &&
		mgrepl_sync_wait_is_possible() && mgrepl_in_database() && mgrepl_clustered() &&
		!mgrepl_node_stands_still();
}

bool
mgrepl_shortcut_replaces_wait(bool is_utility)
{
	bool		is_first = !mgrepl_statement_has_read();

	mgrepl_backlog_forget();
	if (mgrepl_statement_skips_locks())
		return true;			/* this is the attempt's commit */
	if (mgrepl_statement_state() == MG_STMT_KNOWN_TEXT)
	{
		/* Bind can follow Parse.  But a second attempt would destroy another bound portal. */
		is_first = !mgrepl_portal_any_ready();
		mgrepl_statement_shift(MG_ON_MISSED_WAIT);
	}
	if (is_utility || mgrepl_sync_wait)
		return false;
	if (is_first && !IsTransactionBlock() && (MyXactFlags & XACT_FLAGS_PIPELINING) == 0 &&
		may_attempt() && mgrepl_unlocked_begin_stale())
		return true;
	if (!may_use_lease() || !mgrepl_backlog_begin())
		return false;
	mgrepl_statement_shift(MG_ON_WAIT);
	return true;
}

/* ---- before the plan runs ---- */

/*
 * ADD COLUMN between the attempts would change the result type of RETURNING *, which only the text
 * shows.  A named statement fails after such DDL on one server, too.
 */
static bool
may_gain_columns(const QueryDesc *query)
{
	const char *list = query->plannedstmt->hasReturning && ActivePortal->prepStmtName == NULL ?
		strcasestr(query->sourceText, "returning") : NULL;

	return list != NULL && strchr(list, '*') != NULL;
}

/* Is this a small write that can be repeated at any point, and probably need not be? */
static bool
is_worth_an_attempt(const QueryDesc *query)
{
	const ModifyTableState *modify = (const ModifyTableState *) query->planstate;

	return IsA(modify, ModifyTableState) && mgrepl_is_transparent() &&
		mgrepl_retry_is_assured(query) && mgrepl_held_locks_apply() && may_attempt() &&
		modify->ps.plan->total_cost <= COST_MAX &&
		outerPlan(modify->ps.plan)->plan_rows <= MG_UNLOCKED_KEYS_MAX && !may_gain_columns(query) &&
		!mgrepl_unlocked_is_hot(RelationGetRelid(modify->rootResultRelInfo->ri_RelationDesc));
}

/* The input of an enum, a domain or a regclass could fail on stale catalogs, before any hook. */
static bool
has_simple_parameters(ParamListInfo params)
{
	for (int i = 0; params != NULL && i < params->numParams; i++)
		if (!mgrepl_plain_is_built_in(params->params[i].ptype))
			return false;
	return true;
}

/*
 * Does the write scan nothing but one row by its unique key?  If the change of that row passes
 * certification, the row was current, and no other can have that key.
 */
static bool
is_by_key(const QueryDesc *query)
{
	const ModifyTableState *modify = (const ModifyTableState *) query->planstate;
	const IndexScanState *scan = (const IndexScanState *) outerPlanState(modify);
	const FormData_pg_index *index;

	if ((modify->operation != CMD_UPDATE && modify->operation != CMD_DELETE) ||
		!IsA(scan, IndexScanState) || query->plannedstmt->subplans != NIL ||
		scan->ss.ss_currentRelation != modify->resultRelInfo->ri_RelationDesc)
		return false;
	index = scan->iss_RelationDesc->rd_index;
	if (!index->indisunique || !index->indimmediate || scan->iss_NumScanKeys != index->indnkeyatts)
		return false;
	for (int i = 0; i < scan->iss_NumScanKeys; i++)
		if (scan->iss_ScanKeys[i].sk_attno != i + 1 || scan->iss_ScanKeys[i].sk_flags != 0 ||
			scan->iss_ScanKeys[i].sk_strategy != BTEqualStrategyNumber)
			return false;
	return has_simple_parameters(query->params);
}

/* Returns false if the query must lock its rows, or cannot do without the wait that it skipped. */
static bool
begin_attempt(const QueryDesc *query)
{
	const ModifyTableState *modify = (const ModifyTableState *) query->planstate;
	uint32		traits;
	bool		by_key;

	if (!is_worth_an_attempt(query))
		return false;
	traits = mgrepl_query_traits(query, MG_SHORTCUT_UNLOCKED, NULL);
	by_key = (traits & MG_SHORTCUT_STALE) == 0 && is_by_key(query);
	if ((traits & MG_SHORTCUT_UNLOCKED) != 0 || (mgrepl_statement_is_stale() && !by_key))
		return false;
	mgrepl_unlocked_begin(RelationGetRelid(modify->rootResultRelInfo->ri_RelationDesc), by_key);
	return true;
}

/* Only the queries of foreign keys may run inside an attempt. */
static bool
continues_attempt(const QueryDesc *query)
{
	MgShortcut	shortcut = query->operation == CMD_SELECT ? MG_SHORTCUT_UNLOCKED_CHECK :
		MG_SHORTCUT_UNLOCKED;

	return InNoForceRLSOperation() && (mgrepl_query_traits(query, shortcut, NULL) & shortcut) == 0;
}

void
mgrepl_shortcut_before_run(const QueryDesc *query)
{
	/* A query that cannot run again must not give up, so it makes up for the wait instead. */
	if (mgrepl_statement_state() == MG_STMT_KNOWN_TEXT && !mgrepl_retry_is_attempt(query))
	{
		mgrepl_statement_shift(MG_ON_MISSED_WAIT);
		mgrepl_sync_wait_begin_reading();
	}
	else if (mgrepl_statement_skips_locks() ? !continues_attempt(query) : !begin_attempt(query))
		mgrepl_unlocked_stop();
}

/* ---- while it runs ---- */

void
mgrepl_shortcut_before_row(Relation rel)
{
	if (rel->rd_rel->relispartition && mgrepl_statement_skips_locks() && !InNoForceRLSOperation() &&
		!mgrepl_partition_permits(rel, MG_SHORTCUT_UNLOCKED))
		mgrepl_unlocked_stop();
}
