/*
 * pg/groups/reads/footprint.c - see footprint.h.
 */
#include "pg/groups/reads/footprint.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "executor/execPartition.h"
#include "foreign/fdwapi.h"
#include "foreign/foreign.h"
#include "nodes/nodeFuncs.h"
#include "parser/scansup.h"
#include "utils/builtins.h"
#include "utils/catcache.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "pg/groups/map.h"
#include "pg/groups/query.h"
#include "pg/util/compat.h"

/* Functions that are called at a greater depth are assumed to read everything. */
#define DEPTH_MAX	8

/* Stands for any number of queries above one. */
#define SEVERAL		2

typedef struct Prediction
{
	Oid			function;
	bool		reads_here;
	bool		reads_shards;
	int			n_queries;		/* how often it reads a table, up to SEVERAL */
} Prediction;

static const Prediction everything = {
	.reads_here = true, .reads_shards = true, .n_queries = SEVERAL
};

static struct
{
	MemoryContext memory;
	List	   *predictions;
	bool		is_outdated;	/* true after a change of any function or relation */
}			cache;

typedef struct Walk
{
	MgFootprint *footprint;
	bool		may_be_pruned;	/* true below a node that chooses its scans while it runs */
} Walk;

/* ---- plans ---- */

static bool
is_shared_table(Oid relid)
{
	char		kind = get_rel_relkind(relid);

	return relid >= FirstNormalObjectId && (kind == RELKIND_RELATION || kind == RELKIND_MATVIEW) &&
		get_rel_persistence(relid) != RELPERSISTENCE_TEMP;
}

static void
add_group(MgFootprint *footprint, Oid server, bool is_certain)
{
	List	  **groups = is_certain ? &footprint->groups : &footprint->possible_groups;

	if (!list_member_oid(*groups, server) && mgrepl_is_group(server))
		*groups = lappend_oid(*groups, server);
}

static bool
prunes_while_running(const PlanState *state)
{
	const PartitionPruneState *pruning =
		IsA(state, AppendState) ? ((const AppendState *) state)->as_prune_state :
		IsA(state, MergeAppendState) ? ((const MergeAppendState *) state)->ms_prune_state : NULL;

	return pruning != NULL && pruning->do_exec_prune;
}

static bool
add_node(PlanState *state, void *context)
{
	Walk		walk = *(Walk *) context;
	Relation	table;

	switch (nodeTag(state))
	{
		case T_ForeignScanState:
			add_group(walk.footprint, ((ForeignScan *) state->plan)->fs_server,
					  !walk.may_be_pruned);
			break;
		case T_BitmapHeapScanState:
		case T_CustomScanState:
		case T_IndexOnlyScanState:
		case T_IndexScanState:
		case T_SampleScanState:
		case T_SeqScanState:
		case T_TidRangeScanState:
		case T_TidScanState:
			table = ((ScanState *) state)->ss_currentRelation;
			walk.footprint->reads_here |= table != NULL && is_shared_table(RelationGetRelid(table));
			break;
		default:
			walk.may_be_pruned |= prunes_while_running(state);
			break;
	}
	return planstate_tree_walker(state, add_node, &walk);
}

void
mgrepl_footprint_add_scans(MgFootprint *footprint, const QueryDesc *query)
{
	Walk		walk = {.footprint = footprint};

	(void) add_node(query->planstate, &walk);
}

void
mgrepl_footprint_add_tables(MgFootprint *footprint, const PlannedStmt *plan)
{
	ListCell   *cell;

	foreach(cell, plan->relationOids)
	{
		Oid			relid = lfirst_oid(cell);

		footprint->reads_here |= is_shared_table(relid);
		if (get_rel_relkind(relid) == RELKIND_FOREIGN_TABLE)
			add_group(footprint, GetForeignServerIdByRelId(relid), false);
	}
}

void
mgrepl_footprint_add_all_groups(MgFootprint *footprint)
{
	ListCell   *cell;

	foreach(cell, mgrepl_map_groups())
		add_group(footprint, get_foreign_server_oid(lfirst(cell), false), false);
}

bool
mgrepl_footprint_is_empty(const MgFootprint *footprint)
{
	return !footprint->reads_here && footprint->groups == NIL && footprint->possible_groups == NIL;
}

/* ---- functions ---- */

static Prediction predict(Oid function, int depth);

static void
combine(Prediction *sum, Prediction other)
{
	sum->reads_here |= other.reads_here;
	sum->reads_shards |= other.reads_shards;
	sum->n_queries = Min(sum->n_queries + other.n_queries, SEVERAL);
}

/* Monitoring through the objects of PostgreSQL or mgrepl must not wait for a group. */
static bool
is_users(Oid object, Oid schema)
{
	const char *name = object >= FirstNormalObjectId ? get_namespace_name(schema) : NULL;

	return name != NULL && strncmp(name, "mgrepl", strlen("mgrepl")) != 0;
}

/* Adds the relations of this name in all schemas, which count as one query. */
static void
predict_relations(Prediction *sum, const char *name)
{
	Relation	catalog = table_open(RelationRelationId, AccessShareLock);
	Prediction	found = {0};
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	row;

	ScanKeyInit(&key, Anum_pg_class_relname, BTEqualStrategyNumber, F_NAMEEQ,
				CStringGetDatum(name));
	scan = systable_beginscan(catalog, ClassNameNspIndexId, true, NULL, 1, &key);
	while ((row = systable_getnext(scan)) != NULL)
	{
		Form_pg_class relation = (Form_pg_class) GETSTRUCT(row);

		if (!is_users(relation->oid, relation->relnamespace))
			continue;
		if (relation->relkind == RELKIND_VIEW)
			found.reads_here = found.reads_shards = true;
		else if (mgrepl_map_kind(relation->oid) == MG_MAP_SHARDED)
			found.reads_shards = true;
		else if (relation->relkind == RELKIND_PARTITIONED_TABLE || is_shared_table(relation->oid))
			found.reads_here = true;
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	found.n_queries = found.reads_here || found.reads_shards ? 1 : 0;
	combine(sum, found);
}

static void
predict_functions(Prediction *sum, const char *name, int depth)
{
	CatCList   *namesakes = SearchSysCacheList1(PROCNAMEARGSNSP, CStringGetDatum(name));

	for (int i = 0; i < namesakes->n_members; i++)
	{
		Oid			function = ((Form_pg_proc) GETSTRUCT(&namesakes->members[i]->tuple))->oid;

		/* A recursive function can run its queries any number of times. */
		if (function == sum->function)
			sum->n_queries = SEVERAL;
		else
			combine(sum, predict(function, depth + 1));
	}
	ReleaseSysCacheList(namesakes);
}

static bool
is_name_character(char c)
{
	return isalnum((unsigned char) c) || c == '_' || IS_HIGHBIT_SET(c);
}

/* Looks up each word.  Only one that precedes a parenthesis can be the name of a function. */
static void
predict_source(Prediction *sum, const char *source, int depth)
{
	for (const char *word = source; *word != '\0';)
	{
		int			len = 0;
		char	   *name;

		while (is_name_character(word[len]))
			len++;
		if (len == 0)
		{
			word++;
			continue;
		}
		name = word[len] == '"' ? pnstrdup(word, len) :
			downcase_identifier(word, len, false, false);
		truncate_identifier(name, len, false);
		word += len;
		if (strcmp(name, "execute") == 0)
			combine(sum, everything);
		if (strcmp(name, "loop") == 0)
			sum->n_queries = SEVERAL;
		predict_relations(sum, name);
		if (word[strspn(word, "\" \t\r\n")] == '(')
			predict_functions(sum, name, depth);
		pfree(name);
	}
}

/* Returns NULL unless the function is a user's, has a source text, and shares the snapshot. */
static char *
source_of(Oid function)
{
	HeapTuple	row = SearchSysCacheCopy1(PROCOID, ObjectIdGetDatum(function));
	Form_pg_proc form = HeapTupleIsValid(row) ? (Form_pg_proc) GETSTRUCT(row) : NULL;
	bool		is_null;

	if (form == NULL || form->provolatile == PROVOLATILE_VOLATILE ||
		form->prolang == INTERNALlanguageId || form->prolang == ClanguageId ||
		!is_users(function, form->pronamespace))
		return NULL;
	if (heap_attisnull(row, Anum_pg_proc_prosqlbody, NULL))
		return TextDatumGetCString(SysCacheGetAttr(PROCOID, row, Anum_pg_proc_prosrc, &is_null));
	return TextDatumGetCString(DirectFunctionCall1(pg_get_function_sqlbody,
												   ObjectIdGetDatum(function)));
}

static Prediction
predict(Oid function, int depth)
{
	Prediction	sum = {.function = function};
	MemoryContext caller;
	const char *source;
	ListCell   *cell;

	if (function < FirstNormalObjectId)
		return sum;
	foreach(cell, cache.predictions)
		if (((Prediction *) lfirst(cell))->function == function)
			return *(Prediction *) lfirst(cell);
	source = source_of(function);
	if (source != NULL && depth > DEPTH_MAX)
		combine(&sum, everything);
	else if (source != NULL)
		predict_source(&sum, source, depth);
	caller = MemoryContextSwitchTo(cache.memory);
	cache.predictions = lappend(cache.predictions, memcpy(palloc(sizeof(sum)), &sum, sizeof(sum)));
	MemoryContextSwitchTo(caller);
	return sum;
}

static void
outdate_cache(Datum arg, MgCacheId id, uint32 hash)
{
	cache.is_outdated = true;
}

static void
refresh_cache(void)
{
	if (cache.memory == NULL)
	{
		cache.memory = AllocSetContextCreate(TopMemoryContext, "mgrepl function footprints",
											 ALLOCSET_SMALL_SIZES);
		CacheRegisterSyscacheCallback(PROCNAMEARGSNSP, outdate_cache, 0);
		CacheRegisterSyscacheCallback(RELNAMENSP, outdate_cache, 0);
	}
	if (!cache.is_outdated)
		return;
	cache.is_outdated = false;
	cache.predictions = NIL;
	MemoryContextReset(cache.memory);
}

static bool
is_only_a_call(const PlannedStmt *plan)
{
	const Plan *node = IsA(plan->planTree, ProjectSet) ? outerPlan(plan->planTree) : plan->planTree;

	return plan->subplans == NIL && outerPlan(node) == NULL &&
		(IsA(node, Result) || IsA(node, FunctionScan));
}

void
mgrepl_footprint_add_calls(MgFootprint *footprint, const PlannedStmt *plan, const List *functions)
{
	Prediction	sum = {0};
	ListCell   *cell;

	if (functions == NIL)
		return;
	refresh_cache();
	foreach(cell, functions)
		combine(&sum, predict(lfirst_oid(cell), 0));
	if (sum.n_queries < SEVERAL && is_only_a_call(plan))
		return;
	footprint->reads_here |= sum.reads_here;
	if (sum.reads_shards)
		mgrepl_footprint_add_all_groups(footprint);
}

static bool
add_prediction(Oid function, void *sum)
{
	combine(sum, predict(function, 0));
	return false;
}

static bool
add_predictions(Node *node, void *sum)
{
	return node != NULL && (check_functions_in_node(node, add_prediction, sum) ||
							expression_tree_walker(node, add_predictions, sum));
}

bool
mgrepl_footprint_has_several_queries(Node *expression)
{
	Prediction	sum = {0};

	refresh_cache();
	(void) add_predictions(expression, &sum);
	return sum.reads_shards && sum.n_queries == SEVERAL;
}
