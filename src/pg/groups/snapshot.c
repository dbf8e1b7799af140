/*
 * pg/groups/snapshot.c - see snapshot.h.
 *
 * A query node numbers its snapshots.  A tag has the number to use or 0, and the numbers of all
 * open snapshots.  The group takes a snapshot for each when it first sees it, so a cursor or an
 * outer query does not see what later statements write.  It releases those no longer listed.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "lib/ilist.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/groups/snapshot.h"
#include "pg/node/final_error.h"
#include "pg/patch/snapshots.h"
#include "pg/submit/sync_wait.h"

#define TAG		"/*snapshot "

typedef struct Numbered
{
	dlist_node	node;
	uint64		number;
	Snapshot	snapshot;
	const EState *estate;		/* on a query node */
	MemoryContextCallback at_end;	/* the same */
	bool		listed;			/* in a group */
} Numbered;

/* ---- on a query node ---- */

static dlist_head open_queries = DLIST_STATIC_INIT(open_queries);
static uint64 newest = 0;

static uint64
number_of(Snapshot snapshot)
{
	dlist_iter	iter;

	dlist_foreach(iter, &open_queries)
		if (((Numbered *) iter.cur)->snapshot == snapshot)
			return ((Numbered *) iter.cur)->number;
	return 0;
}

static void
close_query(void *arg)
{
	dlist_delete(arg);
}

void
mgrepl_snapshot_open(EState *estate)
{
	Snapshot	snapshot = estate->es_snapshot;
	Numbered   *entry;
	dlist_iter	iter;

	/* The recheck of a row belongs to a query that is already open. */
	if (estate->es_epq_active != NULL)
		return;
	dlist_foreach(iter, &open_queries)
		if (((Numbered *) iter.cur)->estate == estate)
			return;
	entry = MemoryContextAlloc(estate->es_query_cxt, sizeof(Numbered));
	entry->estate = estate;

	/*
	 * A STABLE function shares its caller's snapshot.  Unless two queries have registered it,
	 * the address could be that of a freed snapshot, which a failed cursor still lists.
	 */
	entry->snapshot = snapshot;
	entry->number = snapshot != NULL &&
		mgrepl_snapshot_registrations(snapshot) >= 2 * MG_REGISTRATIONS_PER_QUERY ?
		number_of(snapshot) : 0;
	if (entry->number == 0)
		entry->number = ++newest;
	entry->at_end = (MemoryContextCallback) {.func = close_query, .arg = entry};
	MemoryContextRegisterResetCallback(estate->es_query_cxt, &entry->at_end);
	dlist_push_head(&open_queries, &entry->node);
}

char *
mgrepl_snapshot_tag(bool reads)
{
	static StringInfoData tagged;
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
	dlist_iter	iter;

	if (tagged.data == NULL)
		initStringInfo(&tagged);
	MemoryContextSwitchTo(caller);
	resetStringInfo(&tagged);
	appendStringInfo(&tagged, TAG UINT64_FORMAT,
					 reads && ActiveSnapshotSet() ? number_of(GetActiveSnapshot()) : 0);
	dlist_foreach(iter, &open_queries)
		appendStringInfo(&tagged, " " UINT64_FORMAT, ((Numbered *) iter.cur)->number);
	appendStringInfoString(&tagged, "*/ ");
	return tagged.data;
}

/* ---- in a group ---- */

static dlist_head held = DLIST_STATIC_INIT(held);

static void
release_unlisted(void)
{
	dlist_mutable_iter iter;

	dlist_foreach_modify(iter, &held)
	{
		Numbered   *entry = (Numbered *) iter.cur;

		if (entry->listed)
		{
			entry->listed = false;
			continue;
		}
		dlist_delete(&entry->node);
		UnregisterSnapshotFromOwner(entry->snapshot, TopTransactionResourceOwner);
		pfree(entry);
	}
}

static void
on_xact_end(XactEvent event, void *arg)
{
	while (!dlist_is_empty(&held))
		release_unlisted();
}

static Snapshot
hold(uint64 number, Snapshot current)
{
	dlist_iter	iter;
	Numbered   *entry = NULL;

	dlist_foreach(iter, &held)
		if (((Numbered *) iter.cur)->number == number)
			entry = (Numbered *) iter.cur;
	if (entry == NULL)
	{
		entry = MemoryContextAlloc(TopTransactionContext, sizeof(Numbered));
		entry->number = number;
		PushCopiedSnapshot(current);
		entry->snapshot = RegisterSnapshotOnOwner(GetActiveSnapshot(), TopTransactionResourceOwner);
		PopActiveSnapshot();
		dlist_push_head(&held, &entry->node);
	}
	entry->listed = true;
	return entry->snapshot;
}

/* The last changes of a moved shard commit together with a new version of its row type. */
static void
check_not_moved(const List *relations, Snapshot snapshot)
{
	ListCell   *cell;

	foreach(cell, relations)
	{
		HeapTuple	row = SearchSysCache1(TYPEOID,
										  ObjectIdGetDatum(get_rel_type_id(lfirst_oid(cell))));
		TransactionId xmin;

		if (!HeapTupleIsValid(row))
			continue;
		xmin = HeapTupleHeaderGetXmin(row->t_data);
		ReleaseSysCache(row);
		if (XidInMVCCSnapshot(xmin, snapshot) && !TransactionIdIsCurrentTransactionId(xmin))
			ereport(ERROR,
					(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					 errmsg("could not serialize access due to a concurrent move of a shard"),
					 mgrepl_errfinal()));
	}
}

static void
share_snapshot(QueryDesc *query, const char *numbers)
{
	static bool registered = false;
	char	   *next;
	uint64		wanted = strtou64(numbers, &next, 10);
	uint64		number;
	Snapshot	shared = NULL;

	if (!registered)
		RegisterXactCallback(on_xact_end, NULL);
	registered = true;
	while ((number = strtou64(next, &next, 10)) != 0)
	{
		Snapshot	snapshot = hold(number, query->snapshot);

		if (number == wanted)
			shared = snapshot;
	}
	release_unlisted();
	if (shared == NULL)
		return;
	check_not_moved(query->plannedstmt->relationOids, shared);
	PopActiveSnapshot();
	PushCopiedSnapshot(shared);
	UnregisterSnapshot(query->snapshot);
	query->snapshot = RegisterSnapshot(GetActiveSnapshot());
}

void
mgrepl_snapshot_obey_tag(QueryDesc *query)
{
	const char *sql = query->sourceText;

	if (likely(sql == NULL || sql[0] != '/') || strncmp(sql, TAG, strlen(TAG)) != 0)
		return;

	/* Any client can send a tag, so leave a snapshot alone that something else may be using. */
	if (IsInParallelMode() || mgrepl_sync_wait_in_command() || !ActiveSnapshotSet() ||
		query->snapshot != GetActiveSnapshot() || debug_query_string == NULL ||
		strcmp(sql, debug_query_string) != 0 ||
		(ActivePortal != NULL && ActivePortal->portalSnapshot == query->snapshot &&
		 query->snapshot->active_count == 1))
		return;
	if (strncmp(sql, MG_SNAPSHOT_RENEW, strlen(MG_SNAPSHOT_RENEW)) != 0)
		share_snapshot(query, sql + strlen(TAG));
	else if (XactIsoLevel == XACT_REPEATABLE_READ && dlist_is_empty(&held) &&
			 !TransactionIdIsValid(GetTopTransactionIdIfAny()))
		mgrepl_sync_wait_renew();
	else
		elog(ERROR, "cannot replace the snapshot of this transaction");
}

/*
 * With a later command ID, such a row would be "invisible", which is an error.  This gives the scan
 * the state of a cursor that was opened when the snapshot was taken.
 */
void
mgrepl_snapshot_skip_changed_rows(QueryDesc *query)
{
	if (!dlist_is_empty(&held) && query->operation == CMD_SELECT &&
		!query->plannedstmt->hasModifyingCTE && query->sourceText != NULL &&
		strncmp(query->sourceText, TAG, strlen(TAG)) == 0)
		query->estate->es_output_cid = query->snapshot->curcid;
}
