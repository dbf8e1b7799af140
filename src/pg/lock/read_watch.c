/*
 * pg/lock/read_watch.c - records the reads of a query in the read set.
 *
 * Key values are known only at execution, so plan nodes get a wrapper (pg/patch/plan_nodes.h).
 * A scan is recorded when it first returns, and again after each rescan.  A rescan is detected by
 * the shutdown callback of the node's expression context.
 *
 * INSERT ... ON CONFLICT reads without a scan.  If it inserts or updates a row, the keys of that
 * write cover the read.  For the other rows, the node that supplies the proposed rows is wrapped.
 */
#include "postgres.h"

#include "access/xact.h"
#include "executor/executor.h"
#include "nodes/nodeFuncs.h"
#include "parser/parsetree.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "pg/capture/keys.h"
#include "pg/capture/relation.h"
#include "pg/lock/read_probe.h"
#include "pg/lock/read_watch.h"
#include "pg/patch/plan_nodes.h"
#include "pg/util/compat.h"

/* A wrapped node.  It lives in the memory of its query. */
typedef struct Watch
{
	PlanState  *node;
	ExecProcNodeMtd execute;
	MemoryContextCallback on_free;

	/* If the node is a scan by key */
	MgProbes   *probes;
	MgReadTable *table;
	MgReadWhen	when;
	bool		recorded;		/* since the last rescan */

	/* If the node supplies the rows of INSERT ... ON CONFLICT */
	ModifyTableState *insert;
	List	   *arbiters;		/* MgLookupKey entries; NIL if the keys are not known */
	TupleTableSlot *proposed;	/* the last row */
	uint64		processed;		/* es_processed before that row */
} Watch;

typedef struct WatchEntry
{
	PlanState  *node;			/* hash key */
	Watch	   *watch;
} WatchEntry;

static HTAB *watches = NULL;

static void
add_whole(Relation rel, MgReadWhen when)
{
	MgReadTable *table = mgrepl_read_set_table(RelationGetRelid(rel), rel->rd_rel->relkind);

	if (table != NULL)
		mgrepl_read_set_add_whole(table, when);
}

/* ---- execution ---- */

static void
on_rescan(Datum arg)
{
	((Watch *) DatumGetPointer(arg))->recorded = false;
}

static TupleTableSlot *
scan_by_key(Watch *watch)
{
	TupleTableSlot *row;

	watch->table->n_unfinished++;
	row = watch->execute(watch->node);
	if (!watch->recorded)
	{
		mgrepl_probes_record(watch->probes, watch->table, watch->when);
		RegisterExprContextCallback(watch->node->ps_ExprContext, on_rescan, PointerGetDatum(watch));
		watch->recorded = true;
	}
	watch->table->n_unfinished--;
	return row;
}

/*
 * Returns false if the last proposed row was certainly written.  The count of rows cannot tell for
 * an INSERT in a WITH clause, which counts none, or for DO SELECT, which counts existing ones too.
 */
static bool
may_have_skipped(const Watch *watch)
{
	return !watch->insert->canSetTag || watch->node->state->es_processed <= watch->processed ||
		MgIsDoSelect(((const ModifyTable *) watch->insert->ps.plan)->onConflictAction);
}

/* The last proposed row was not written.  That depends on the row that it conflicted with. */
static void
record_skipped(const Watch *watch)
{
	Relation	rel = watch->insert->resultRelInfo->ri_RelationDesc;
	MgReadTable *table = mgrepl_read_set_table(RelationGetRelid(rel), rel->rd_rel->relkind);
	MemoryContext caller;
	ListCell   *cell;

	if (table == NULL || watch->arbiters == NIL)
	{
		add_whole(rel, MG_READ_ALWAYS);
		foreach(cell, watch->node->state->es_tuple_routing_result_relations)
			add_whole(((ResultRelInfo *) lfirst(cell))->ri_RelationDesc, MG_READ_ALWAYS);
		return;
	}
	caller = MemoryContextSwitchTo(GetPerTupleMemoryContext(watch->node->state));
	foreach(cell, watch->arbiters)
	{
		const MgLookupKey *key = lfirst(cell);
		uint64		hash;

		if (mgrepl_keys_lookup_row(key, watch->proposed, &hash))
			mgrepl_read_set_add_key(table, hash, MG_READ_ALWAYS);
		else if (key->nulls_equal)
			mgrepl_read_set_add_whole(table, MG_READ_ALWAYS);
	}
	MemoryContextSwitchTo(caller);
}

static TupleTableSlot *
execute_watched(PlanState *node)
{
	WatchEntry *entry = hash_search(watches, (void *) &node, HASH_FIND, NULL);
	Watch	   *watch = entry->watch;
	TupleTableSlot *row;

	if (!TupIsNull(watch->proposed) && may_have_skipped(watch))
		record_skipped(watch);

	row = watch->probes != NULL ? scan_by_key(watch) : watch->execute(node);
	if (watch->insert != NULL)
	{
		watch->proposed = row;
		watch->processed = node->state->es_processed;
	}
	return row;
}

/* ---- start of a query ---- */

static void
on_free(void *arg)
{
	(void) hash_search(watches, (void *) &((Watch *) arg)->node, HASH_REMOVE, NULL);
}

/* Wraps the node, unless that has been done. */
static Watch *
watch_of(PlanState *node)
{
	WatchEntry *entry;
	Watch	   *watch;

	if (watches == NULL)
	{
		HASHCTL		ctl = {.keysize = sizeof(PlanState *),.entrysize = sizeof(WatchEntry)};

		watches = hash_create("mgrepl watched plan nodes", 16, &ctl, HASH_ELEM | HASH_BLOBS);
	}
	entry = hash_search(watches, (void *) &node, HASH_FIND, NULL);
	if (entry != NULL)
		return entry->watch;

	watch = palloc0(sizeof(Watch));
	watch->node = node;
	watch->on_free = (MemoryContextCallback) {.func = on_free,.arg = watch};
	MemoryContextRegisterResetCallback(node->state->es_query_cxt, &watch->on_free);
	entry = hash_search(watches, (void *) &node, HASH_ENTER, NULL);
	entry->watch = watch;
	watch->execute = mgrepl_plan_node_wrap(node, execute_watched);
	return watch;
}

static void
watch_scan(ScanState *scan, MgReadWhen when)
{
	Relation	rel = scan->ss_currentRelation;
	MgReadTable *table = mgrepl_read_set_table(RelationGetRelid(rel), rel->rd_rel->relkind);
	MgProbes   *probes;
	Watch	   *watch;

	if (table == NULL || mgrepl_read_set_is_whole(table))
	{
		add_whole(rel, when);
		return;
	}
	probes = mgrepl_probes_build(scan);
	if (probes == NULL)
	{
		mgrepl_read_set_add_whole(table, when);
		return;
	}
	watch = watch_of(&scan->ps);
	watch->probes = probes;
	watch->table = table;
	watch->when = when;
}

static bool
has_generated_column(const MgLookupKey *key, Relation rel)
{
	for (int i = 0; i < key->n_columns; i++)
		if (TupleDescAttr(RelationGetDescr(rel), key->attnums[i] - 1)->attgenerated != '\0')
			return true;
	return false;
}

/* Returns the keys in which a proposed row can conflict, or NIL if the row does not show them. */
static List *
arbiters_of(const ModifyTableState *insert)
{
	Relation	rel = insert->resultRelInfo->ri_RelationDesc;
	List	   *named = ((const ModifyTable *) insert->ps.plan)->arbiterIndexes;
	const MgRelKeys *keys;
	List	   *arbiters = NIL;
	ListCell   *cell;

	if (mgrepl_read_set_table(RelationGetRelid(rel), rel->rd_rel->relkind) == NULL ||
		(rel->trigdesc != NULL && rel->trigdesc->trig_insert_before_row))
		return NIL;
	keys = mgrepl_relation_get(rel)->keys;
	foreach(cell, mgrepl_keys_lookups(keys, rel))
	{
		MgLookupKey *key = lfirst(cell);

		if ((named == NIL || list_member_oid(named, key->index)) && !has_generated_column(key, rel))
			arbiters = lappend(arbiters, key);
	}
	if (list_length(arbiters) != (named != NIL ? list_length(named) : mgrepl_keys_count(keys)))
		return NIL;
	return arbiters;
}

/* A tree walker that returns true if the plan may read tables in an unknown way. */
static bool
watch_node(PlanState *node, void *context)
{
	if (node == NULL)
		return false;
	switch (nodeTag(node))
	{
		case T_SeqScanState:
		case T_SampleScanState:
		case T_IndexScanState:
		case T_IndexOnlyScanState:
		case T_BitmapHeapScanState:
		case T_TidScanState:
		case T_TidRangeScanState:
			watch_scan((ScanState *) node, *(MgReadWhen *) context);
			break;
		case T_ModifyTableState:
			if (((ModifyTable *) node->plan)->onConflictAction != ONCONFLICT_NONE)
			{
				Watch	   *watch = watch_of(outerPlanState(node));

				watch->insert = (ModifyTableState *) node;
				watch->arbiters = arbiters_of(watch->insert);
			}
			break;
		case T_CustomScanState:
			return true;
		default:
			break;
	}
	return planstate_tree_walker(node, watch_node, context);
}

/* Some subplans are attached to the tree only during execution, so all of them are visited. */
static bool
watch_plan(QueryDesc *query, MgReadWhen when)
{
	MemoryContext caller = MemoryContextSwitchTo(query->estate->es_query_cxt);
	bool		unknown = watch_node(query->planstate, &when);
	ListCell   *cell;

	foreach(cell, query->estate->es_subplanstates)
		unknown |= watch_node(lfirst(cell), &when);
	MemoryContextSwitchTo(caller);
	return !unknown;
}

void
mgrepl_read_watch(QueryDesc *query, MgReadWhen when, bool by_key)
{
	const PlannedStmt *plan = query->plannedstmt;
	bool		may_count = when == MG_READ_ALWAYS || IsSubTransaction();
	ListCell   *cell;

	/* Parallel workers have their own plan nodes, without wrappers. */
	by_key = may_count && watch_plan(query, when) && by_key && !plan->parallelModeNeeded;

	foreach(cell, plan->rtable)
	{
		const RangeTblEntry *rte = lfirst_node(RangeTblEntry, cell);
		MgReadTable *table;

		if (rte->rtekind != RTE_RELATION)
			continue;
		table = mgrepl_read_set_table(rte->relid, rte->relkind);
		if (table == NULL)
			continue;
		mgrepl_read_set_use(table, when);
		if (!by_key)
			mgrepl_read_set_add_whole(table, when);

		/* A write checks unique and exclusion constraints. */
		else if (IsSubTransaction() && MgIsResultRelation(plan, foreach_current_index(cell) + 1))
			mgrepl_read_set_add_whole(table, MG_READ_IF_ABORTED);
	}
}
