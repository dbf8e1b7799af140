/*
 * pg/capture/hide.c - the trigger that captures rows is not seen where nobody expects it.
 *
 * It is no part of the schema.  EXPLAIN ANALYZE lists each trigger that was called, with
 * its time: its counters are cleared between the end of the execution and the report,
 * and what it costs stays in the total.  An event trigger that asks for what was dropped
 * is not told of it.  Queries of pg_trigger pass over it, as row-level security would:
 * the planner finds a condition on that table.  A query that names its function looks for
 * it, and finds it; a session with mgrepl.replicate = off sees it, and so does who looks in
 * a server outside of a cluster.
 */
#include "postgres.h"

#include "catalog/pg_trigger.h"
#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "executor/instrument.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/fmgrprotos.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/tuplestore.h"
#include "utils/typcache.h"

#include "pg/capture/hide.h"
#include "pg/capture/install.h"
#include "pg/patch/builtins.h"
#include "pg/writeset/ready.h"

/* Columns of pg_event_trigger_dropped_objects() */
#define DROPPED_CLASS		1
#define DROPPED_IDENTITY	10

/* ---- EXPLAIN ANALYZE ---- */

static void
hide_capture(List *relations)
{
	ListCell   *lc;

	foreach(lc, relations)
	{
		ResultRelInfo *info = lfirst(lc);

		for (int i = 0; info->ri_TrigInstrument != NULL && i < info->ri_TrigDesc->numtriggers; i++)
			if (mgrepl_capture_is_trigger(&info->ri_TrigDesc->triggers[i]))
				memset(&info->ri_TrigInstrument[i], 0, sizeof(*info->ri_TrigInstrument));
	}
}

void
mgrepl_hide_after_finish(QueryDesc *query)
{
	if (likely(query->instrument_options == 0))
		return;
	hide_capture(query->estate->es_opened_result_relations);
	hide_capture(query->estate->es_tuple_routing_result_relations);
	hide_capture(query->estate->es_trig_target_relations);
}

/* ---- sql_drop ---- */

static bool
tells_of_capture(TupleTableSlot *slot)
{
	static const char name[] = "\"" MGREPL_CAPTURE_TRIGGER;
	bool		isnull;
	Datum		identity;

	if (DatumGetObjectId(slot_getattr(slot, DROPPED_CLASS, &isnull)) != TriggerRelationId)
		return false;
	identity = slot_getattr(slot, DROPPED_IDENTITY, &isnull);
	return !isnull && strncmp(TextDatumGetCString(identity), name, strlen(name)) == 0;
}

static Datum
dropped_objects(PG_FUNCTION_ARGS)
{
	Datum		result = pg_event_trigger_dropped_objects(fcinfo);
	ReturnSetInfo *set = (ReturnSetInfo *) fcinfo->resultinfo;
	MemoryContext caller = MemoryContextSwitchTo(set->econtext->ecxt_per_query_memory);
	Tuplestorestate *told = tuplestore_begin_heap((set->allowedModes & SFRM_Materialize_Random) != 0, false, work_mem);
	TupleTableSlot *slot = MakeSingleTupleTableSlot(set->setDesc, &TTSOpsMinimalTuple);

	while (tuplestore_gettupleslot(set->setResult, true, false, slot))
		if (!tells_of_capture(slot))
			tuplestore_puttupleslot(told, slot);
	ExecDropSingleTupleTableSlot(slot);
	tuplestore_end(set->setResult);
	set->setResult = told;
	MemoryContextSwitchTo(caller);
	return result;
}

/* ---- pg_trigger ---- */

/* tgfoid <> capture OR NOT tgisinternal */
static Expr *
is_another_trigger(Index rti, Oid capture)
{
	Var		   *function = makeVar(rti, Anum_pg_trigger_tgfoid, OIDOID, -1, InvalidOid, 0);
	Const	   *ours = makeConst(OIDOID, -1, InvalidOid, sizeof(Oid), ObjectIdGetDatum(capture), false, true);
	Oid			equal = lookup_type_cache(OIDOID, TYPECACHE_EQ_OPR)->eq_opr;
	Expr	   *differs = make_opclause(get_negator(equal), BOOLOID, false, (Expr *) function, (Expr *) ours, InvalidOid, InvalidOid);

	set_opfuncid((OpExpr *) differs);
	return make_orclause(list_make2(differs, make_notclause((Expr *) makeVar(rti, Anum_pg_trigger_tgisinternal, BOOLOID, -1, InvalidOid, 0))));
}

static bool
names_function(Node *node, void *context)
{
	if (node == NULL)
		return false;
	if (IsA(node, Const) && (((Const *) node)->consttype == REGPROCOID || ((Const *) node)->consttype == REGPROCEDUREOID))
		return !((Const *) node)->constisnull && DatumGetObjectId(((Const *) node)->constvalue) == *(Oid *) context;
	return expression_tree_walker(node, names_function, context);
}

static bool hide_in_sublinks(Node *node, void *context);

static void
hide_in_query(Query *query)
{
	ListCell   *lc;
	Index		rti = 0;

	foreach(lc, query->rtable)
	{
		RangeTblEntry *rte = lfirst_node(RangeTblEntry, lc);

		rti++;
		if (rte->rtekind == RTE_SUBQUERY)
			hide_in_query(rte->subquery);
		else if (unlikely(rte->rtekind == RTE_RELATION && rte->relid == TriggerRelationId && rti != query->resultRelation))
		{
			Oid			capture = mgrepl_capture_function();

			if (OidIsValid(capture) && mgrepl_ddl_is_replicated_here() && !names_function((Node *) query->jointree, &capture))
				rte->securityQuals = lappend(rte->securityQuals, is_another_trigger(rti, capture));
		}
	}
	foreach(lc, query->cteList)
		hide_in_query(castNode(Query, lfirst_node(CommonTableExpr, lc)->ctequery));
	if (query->hasSubLinks)
		(void) query_tree_walker(query, hide_in_sublinks, NULL, QTW_IGNORE_RT_SUBQUERIES | QTW_IGNORE_CTE_SUBQUERIES);
}

static bool
hide_in_sublinks(Node *node, void *context)
{
	if (node == NULL)
		return false;
	if (IsA(node, Query))
	{
		hide_in_query((Query *) node);
		return false;
	}
	return expression_tree_walker(node, hide_in_sublinks, context);
}

void
mgrepl_hide_before_plan(Query *query)
{
	hide_in_query(query);
}

void
mgrepl_hide_install(void)
{
	static const MgReplacement replacement = {F_PG_EVENT_TRIGGER_DROPPED_OBJECTS, dropped_objects};

	mgrepl_builtins_replace(&replacement, 1);
}
