/*
 * pg/shortcut/backlog.c - see backlog.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "pg/node/counters.h"
#include "pg/node/order.h"
#include "pg/patch/snapshots.h"
#include "pg/shortcut/analysis.h"
#include "pg/shortcut/backlog.h"
#include "pg/shortcut/recent_writes.h"
#include "pg/submit/read_index.h"
#include "pg/submit/retry.h"
#include "pg/submit/sync_wait.h"
#include "pg/util/xact_state.h"

/* A commit begins like a statement, but its deferred checks have no plan, so it gets no backlog. */
bool
mgrepl_backlog_begin(void)
{
	MgXactState *xact = mgrepl_xact();
	MgBacklog	backlog;

	backlog.index = mgrepl_read_index_of_lease();
	backlog.committed = mgrepl_order_committed();
	if (backlog.committed >= backlog.index)
	{
		mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_READ_LEASE, 1);
		return true;
	}
	if (xact->may_defer_triggers || !mgrepl_recent_writes_cover(backlog))
		return false;
	xact->backlog_after = backlog.committed;
	xact->backlog_index = backlog.index;
	return true;
}

void
mgrepl_backlog_forget(void)
{
	MgXactState *xact = mgrepl_xact();

	xact->backlog_index = 0;
	list_free(xact->renewed);
	xact->renewed = NIL;
}

/* If the wait is abandoned, the statement cannot use replicated tables, and needs no other one. */
static bool
await_entry(uint64 seqno)
{
	if (mgrepl_sync_wait_for_seqno(seqno))
		return true;
	mgrepl_backlog_forget();
	return false;
}

/* Returns the last entry of the backlog that the query must see, or 0. */
static uint64
last_needed(const QueryDesc *query, MgBacklog backlog)
{
	MgRegions	regions;

	if ((mgrepl_query_traits(query, MG_SHORTCUT_FILTER, &regions) & MG_SHORTCUT_FILTER) != 0)
		return backlog.index;

	/* DDL can follow the backlog, so the regions may have been computed from newer names. */
	pg_read_barrier();
	if (mgrepl_order_committed() >= backlog.index)
		return backlog.index;
	return mgrepl_recent_writes_search(backlog, regions.of, regions.n);
}

/*
 * Functions can run before the client's query does, while it is planned or its parameters are
 * checked.  Only the top of the snapshot stack can be renewed, so the backlog remains for the other
 * snapshots.  Each is renewed before its first query, and must not change after that.
 */
static void
await_for_nested(const QueryDesc *query)
{
	MgXactState *xact = mgrepl_xact();
	MemoryContext caller;

	if (!await_entry(xact->backlog_index) || IsInParallelMode() || !ActiveSnapshotSet() ||
		query->snapshot != GetActiveSnapshot() || list_member_ptr(xact->renewed, query->snapshot) ||
		mgrepl_snapshot_registrations(query->snapshot) > 1)
		return;
	mgrepl_sync_wait_renew_snapshots();
	caller = MemoryContextSwitchTo(TopTransactionContext);
	xact->renewed = lappend(xact->renewed, query->snapshot);
	MemoryContextSwitchTo(caller);
}

void
mgrepl_backlog_await(const QueryDesc *query, bool reads_more)
{
	MgBacklog	backlog = {mgrepl_xact()->backlog_after, mgrepl_xact()->backlog_index};
	uint64		needed;

	if (backlog.index == 0)
		return;
	if (!mgrepl_retry_is_clients_query(query))
	{
		await_for_nested(query);
		return;
	}
	needed = reads_more ? backlog.index : last_needed(query, backlog);
	if (needed == 0)
		mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_READ_FILTER, 1);
	else if (await_entry(needed))
		mgrepl_sync_wait_renew_snapshots();

	/* Any later entries remain, because another portal may have been bound before this one. */
	if (needed == backlog.index)
		mgrepl_backlog_forget();
}
