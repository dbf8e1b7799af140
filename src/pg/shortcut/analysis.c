/*
 * pg/shortcut/analysis.c - see analysis.h.
 *
 * Each "examine" function adds the traits of one part of the statement.  It returns true once the
 * shortcut is ruled out, which ends the walk.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/transam.h"
#include "catalog/pg_am.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_trigger.h"
#include "commands/trigger.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/clauses.h"
#include "parser/parsetree.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/partcache.h"
#include "utils/rel.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "pg/capture/evaluate.h"
#include "pg/capture/install.h"
#include "pg/capture/keys.h"
#include "pg/capture/relation.h"
#include "pg/shortcut/analysis.h"
#include "pg/shortcut/bounds.h"
#include "pg/shortcut/plan_fields.h"
#include "pg/util/compat.h"
#include "pg/util/partition_key.h"
#include "pg/writeset/key_hash.h"

#define ANY_TRIGGER_EVENT	(TRIGGER_TYPE_INSERT | TRIGGER_TYPE_UPDATE | TRIGGER_TYPE_DELETE)

typedef struct Analysis
{
	uint32		forbidden;
	uint32		traits;
	bool		uses_domain;
	const PlannedStmt *statement;	/* NULL for the expressions of a table */
	Bitmapset  *subplans;		/* those that have been examined */
	ParamListInfo params;
	MgRegions  *regions;		/* NULL if they are not wanted */
} Analysis;

static bool examine_expression(Node *node, void *analysis);
static bool examine_plan(const Plan *plan, void *analysis);

static bool
add_traits(Analysis *analysis, uint32 traits)
{
	analysis->traits |= traits;
	return (analysis->traits & analysis->forbidden) != 0;
}

/* ---- errors ---- */

/* A leakproof function raises no error that depends on its arguments. */
static bool
function_may_fail(Oid function, void *unused)
{
	switch (function)
	{
		case F_CLOCK_TIMESTAMP:
		case F_ENUM_EQ:
		case F_ENUM_NE:
		case F_NOW:
		case F_STATEMENT_TIMESTAMP:
		case F_TRANSACTION_TIMESTAMP:
		case F_TIMESTAMP_LE_TIMESTAMPTZ:
		case F_TIMESTAMP_LT_TIMESTAMPTZ:
		case F_TIMESTAMP_GE_TIMESTAMPTZ:
		case F_TIMESTAMP_GT_TIMESTAMPTZ:
			return false;
		default:
			return !get_func_leakproof(function);
	}
}

/* A parameter can run its subquery when it is first read, which only a later row may cause. */
static bool
expression_may_fail(const Analysis *analysis, Node *node)
{
	switch (nodeTag(node))
	{
		case T_Param:
			return ((const Param *) node)->paramkind != PARAM_EXTERN &&
				(analysis->statement == NULL || analysis->statement->subplans != NIL);
		case T_DistinctExpr:
		case T_FuncExpr:
		case T_OpExpr:
		case T_RowCompareExpr:
		case T_ScalarArrayOpExpr:
			return check_functions_in_node(node, function_may_fail, NULL);
		case T_BooleanTest:
		case T_BoolExpr:
		case T_CaseExpr:
		case T_CaseTestExpr:
		case T_CaseWhen:
		case T_CoalesceExpr:
		case T_Const:
		case T_List:
		case T_NullTest:
		case T_RelabelType:
		case T_SQLValueFunction:
		case T_TargetEntry:
		case T_Var:
			return false;
		default:
			return true;
	}
}

/* This concerns only the node itself, and not its expressions or inputs. */
static bool
plan_may_fail(const Plan *plan)
{
	switch (nodeTag(plan))
	{
		case T_Append:
		case T_BitmapAnd:
		case T_BitmapHeapScan:
		case T_BitmapIndexScan:
		case T_BitmapOr:
		case T_Hash:
		case T_HashJoin:
		case T_IncrementalSort:
		case T_IndexOnlyScan:
		case T_IndexScan:
		case T_Material:
		case T_Memoize:
		case T_MergeAppend:
		case T_MergeJoin:
		case T_NestLoop:
		case T_Result:
		case T_SeqScan:
		case T_Sort:
			return false;
		default:
			return true;
	}
}

/* The other shortcuts are spared the catalog lookups for this trait. */
static bool
examines_errors(const Analysis *analysis)
{
	return (analysis->forbidden & MG_TRAIT_MAY_FAIL) != 0;
}

/* ---- expressions ---- */

static bool
examine(Analysis *analysis, const void *expression)
{
	return examine_expression(unconstify(Node *, (const Node *) expression), analysis);
}

static uint32
traits_of_function(Oid function)
{
	char		volatility;

	switch (function)
	{
		case F_NEXTVAL:
			return MG_TRAIT_NEXTVAL;
		case F_CLOCK_TIMESTAMP:
		case F_GEN_RANDOM_UUID:
		case F_NOW:
		case F_TIMESTAMP_TIMESTAMPTZ:
		case F_TIMESTAMPTZ_MI_INTERVAL:
		case F_TIMESTAMPTZ_PL_INTERVAL:
		case F_TIMESTAMPTZ_TIMESTAMP:
			return 0;
		default:
			break;
	}
	volatility = func_volatile(function);
	if (function >= FirstGenbkiObjectId)
		return MG_TRAIT_USER_CODE | (volatility == PROVOLATILE_VOLATILE ? MG_TRAIT_VOLATILE : 0);
	if (volatility != PROVOLATILE_VOLATILE)
		return volatility == PROVOLATILE_STABLE ? MG_TRAIT_HIDDEN_READS : 0;

	/* The variants of random() have different OID macros in each version of PostgreSQL. */
	return strcmp(get_func_name(function), "random") == 0 ? 0 : MG_TRAIT_VOLATILE;
}

static bool
examine_function(Oid function, void *analysis)
{
	return add_traits(analysis, traits_of_function(function));
}

/* Built-in operators that sort or group rows read nothing but their arguments. */
static bool
examine_operator(Oid opno, void *analysis)
{
	return opno >= FirstGenbkiObjectId && examine_function(get_opcode(opno), analysis);
}

static bool
examine_domain(Analysis *analysis, Oid domain)
{
	/* The reference must last as long as its memory context, whose reset releases it. */
	DomainConstraintRef *checks = palloc(sizeof(DomainConstraintRef));
	ListCell   *cell;

	analysis->uses_domain = true;
	InitDomainConstraintRef(domain, checks, CurrentMemoryContext, false);
	foreach(cell, checks->constraints)
		if (examine(analysis, lfirst_node(DomainConstraintState, cell)->check_expr))
			return true;
	return false;
}

static bool
examine_subplan(Analysis *analysis, int plan_id)
{
	if (bms_is_member(plan_id, analysis->subplans))
		return false;
	analysis->subplans = bms_add_member(analysis->subplans, plan_id);
	return examine_plan(list_nth(analysis->statement->subplans, plan_id - 1), analysis);
}

/* Examines what a node does besides calling its functions and evaluating its arguments. */
static bool
examine_expression_node(Analysis *analysis, const Node *node)
{
	switch (nodeTag(node))
	{
		case T_CoerceToDomain:
			return examine_domain(analysis, ((const CoerceToDomain *) node)->resulttype);
		case T_SubPlan:
			return examine_subplan(analysis, ((const SubPlan *) node)->plan_id);
		case T_SortGroupClause:
			return examine_operator(((const SortGroupClause *) node)->sortop, analysis) ||
				examine_operator(((const SortGroupClause *) node)->eqop, analysis);
		case T_NextValueExpr:
			return add_traits(analysis, MG_TRAIT_NEXTVAL);
		case T_XmlExpr:
			return add_traits(analysis, MG_TRAIT_HIDDEN_READS);
		case T_Aggref:
		case T_ArrayCoerceExpr:
		case T_ArrayExpr:
		case T_BooleanTest:
		case T_BoolExpr:
		case T_CaseExpr:
		case T_CaseTestExpr:
		case T_CaseWhen:
		case T_CoalesceExpr:
		case T_CoerceToDomainValue:
		case T_CoerceViaIO:
		case T_CollateExpr:
		case T_Const:
		case T_ConvertRowtypeExpr:
		case T_DistinctExpr:
		case T_FieldSelect:
		case T_FieldStore:
		case T_FuncExpr:
		case T_GroupingFunc:
		case T_List:
		case T_MergeAction:
		case T_MinMaxExpr:
		case T_NamedArgExpr:
		case T_NullIfExpr:
		case T_NullTest:
		case T_OpExpr:
		case T_Param:
		case T_RangeTblFunction:
		case T_RelabelType:
		case T_RowCompareExpr:
		case T_RowExpr:
		case T_ScalarArrayOpExpr:
		case T_SQLValueFunction:
		case T_SubscriptingRef:
		case T_TargetEntry:
		case T_Var:
		case T_WindowFunc:
		case T_WithCheckOption:
			return false;
		default:
			return add_traits(analysis, MgIsNewerExpression(node) ? MG_TRAIT_HIDDEN_READS :
							  MG_TRAITS_UNKNOWN);
	}
}

static bool
examine_expression(Node *node, void *analysis)
{
	if (node == NULL)
		return false;
	if (examines_errors(analysis) && expression_may_fail(analysis, node))
		return add_traits(analysis, MG_TRAIT_MAY_FAIL);
	return examine_expression_node(analysis, node) ||
		check_functions_in_node(node, examine_function, analysis) ||
		expression_tree_walker(node, examine_expression, analysis);
}

/* ---- the code of a table ---- */

static bool
is_replicated(Relation rel)
{
	return rel->rd_rel->relkind == RELKIND_RELATION && RelationIsPermanent(rel) &&
		mgrepl_capture_is_installed(rel);
}

/* Returns the stored expressions, because the relcache would call functions to simplify them. */
static Node *
read_index_column(Oid index, AttrNumber column)
{
	HeapTuple	tuple = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(index));
	Node	   *expression = NULL;
	bool		isnull;
	Datum		source;

	if (!HeapTupleIsValid(tuple))
		return NULL;			/* DROP INDEX CONCURRENTLY has ended */
	source = SysCacheGetAttr(INDEXRELID, tuple, column, &isnull);
	if (!isnull)
		expression = stringToNode(TextDatumGetCString(source));
	ReleaseSysCache(tuple);
	return expression;
}

/* Lists the expressions that a change evaluates.  A deletion needs only those of the indexes. */
static List *
list_expressions(Relation rel, const MgRelInfo *info, bool stores_row)
{
	const TupleConstr *constraints = stores_row ? RelationGetDescr(rel)->constr : NULL;
	List	   *expressions = NIL;

	for (int i = 0; constraints != NULL && i < constraints->num_check; i++)
		expressions = lappend(expressions, stringToNode(constraints->check[i].ccbin));
	for (int i = 0; constraints != NULL && i < constraints->num_defval; i++)
		if (TupleDescAttr(RelationGetDescr(rel), constraints->defval[i].adnum - 1)->attgenerated)
			expressions = lappend(expressions, stringToNode(constraints->defval[i].adbin));
	for (int i = 0; i < info->n_evaluated; i++)
	{
		Oid			index = info->evaluated[i].indexoid;

		expressions = lappend(expressions, read_index_column(index, Anum_pg_index_indexprs));
		expressions = lappend(expressions, read_index_column(index, Anum_pg_index_indpred));
	}

	/* The partition constraint contains the partition keys of all ancestors. */
	return stores_row ? lappend(expressions, RelationGetPartitionQual(rel)) : expressions;
}

/*
 * Returns the traits of those expressions.  They are cached with the table's description, unless
 * ALTER FUNCTION or ALTER DOMAIN could change them without invalidating it.
 */
static uint32
traits_of_table(Relation rel, bool stores_row)
{
	MgRelInfo  *info = mgrepl_relation_get(rel);
	MgTableTraits *cached = stores_row ? &info->storing : &info->deleting;
	Analysis	table = {0};

	if (cached->are_known)
		return cached->traits;
	(void) examine(&table, list_expressions(rel, info, stores_row));
	cached->traits = table.traits;
	cached->are_known = !table.uses_domain && (table.traits & MG_TRAIT_USER_CODE) == 0;
	return table.traits;
}

/* "sets_key" is false for an UPDATE that changes no column of a unique index or a foreign key. */
static uint32
traits_of_triggers(Relation rel, int events, bool sets_key)
{
	uint32		traits = 0;

	for (int i = 0; rel->trigdesc != NULL && i < rel->trigdesc->numtriggers; i++)
	{
		const Trigger *trigger = &rel->trigdesc->triggers[i];
		bool		sees_rows = TRIGGER_FOR_ROW(trigger->tgtype) || trigger->tgoldtable != NULL ||
			trigger->tgnewtable != NULL;

		if ((trigger->tgtype & events) == 0 || trigger->tgenabled == TRIGGER_DISABLED ||
			mgrepl_capture_is_trigger(trigger))
			continue;
		if (!trigger->tgisinternal)
			traits |= MG_TRAIT_USER_CODE | (sees_rows ? MG_TRAIT_ROW_TRIGGER : 0);
		if (TRIGGER_FOR_BEFORE(trigger->tgtype) && TRIGGER_FOR_ROW(trigger->tgtype))
			traits |= MG_TRAIT_VOLATILE;
		if (trigger->tginitdeferred)
			traits |= MG_TRAIT_UNREPEATABLE;
		if (sets_key || RI_FKey_trigger_type(trigger->tgfoid) == RI_TRIGGER_NONE)
			traits |= MG_TRAIT_NO_REGION;
	}
	return traits;
}

/* Examines what a write to this table does besides its triggers. */
static bool
examine_storage(Analysis *analysis, Relation rel, bool stores_row)
{
	const MgRelInfo *info;
	uint32		traits;

	if (!is_replicated(rel))
		return add_traits(analysis, MG_TRAITS_UNKNOWN);
	traits = traits_of_table(rel, stores_row);

	/*
	 * A volatile function of the table rules out a repetition, as a user's function does.  It runs
	 * once for each row in any case, so it rules out reading ahead only if it could affect the
	 * input: through a user's function or a sequence.
	 */
	if ((traits & MG_TRAIT_VOLATILE) != 0)
		traits |= MG_TRAIT_USER_CODE;
	if ((analysis->traits & (MG_TRAIT_USER_CODE | MG_TRAIT_NEXTVAL)) == 0)
		traits &= ~MG_TRAIT_VOLATILE;

	/* Types and operator classes that are not built in bring their own functions. */
	info = mgrepl_relation_get(rel);
	if (!info->plain || info->extensions != NIL)
		traits |= MG_TRAIT_USER_CODE;
	return add_traits(analysis, traits);
}

/* ---- regions ---- */

static Relation
open_table(const Analysis *analysis, Index rti)
{
	return table_open(rt_fetch(rti, analysis->statement->rtable)->relid, NoLock);
}

/* Adds the whole table, which the caller can narrow with "bounds".  False if it has no region. */
static bool
add_region(Analysis *analysis, Relation rel, MgBounds *bounds)
{
	MgRegions  *regions = analysis->regions;

	if (regions->n == MG_REGIONS_MAX)
		return false;
	*bounds = (MgBounds) {rel, analysis->params, &regions->of[regions->n++]};
	*bounds->region = mgrepl_region_of_table(mgrepl_ddl_table_key(RelationGetRelid(rel)));
	return true;
}

static bool
has_regions(Relation rel)
{
	return is_replicated(rel) && rel->rd_rel->relam == HEAP_TABLE_AM_OID &&
		!rel->rd_rel->relrowsecurity;
}

/*
 * FOR UPDATE conflicts with the writers of referencing rows, as DELETE does.  Their footprints do
 * not have the referenced row, and their appliers would abort this transaction.
 */
static bool
may_block_references(const Analysis *analysis, const Scan *scan, Relation rel)
{
	ListCell   *cell;

	foreach(cell, analysis->statement->rowMarks)
	{
		const PlanRowMark *mark = lfirst(cell);

		if (mark->rti == scan->scanrelid && mark->markType == ROW_MARK_EXCLUSIVE)
			return traits_of_triggers(rel, TRIGGER_TYPE_DELETE, true) != 0;
	}
	return false;
}

/* Adds the rows that a scan reads.  Returns false if no region describes them. */
static bool
add_scanned_rows(Analysis *analysis, const Scan *scan, const List *index_clauses)
{
	Relation	rel = open_table(analysis, scan->scanrelid);
	MgBounds	bounds;
	bool		is_known = has_regions(rel) && !may_block_references(analysis, scan, rel) &&
		add_region(analysis, rel, &bounds);

	if (is_known)
	{
		mgrepl_bounds_of_clauses(&bounds, scan, index_clauses);

		/* A filter also sees the rows that it rejects, and must not fail on an outdated one. */
		if (!contain_leaked_vars((Node *) scan->plan.qual))
			mgrepl_bounds_of_clauses(&bounds, scan, scan->plan.qual);
	}
	table_close(rel, NoLock);
	return is_known;
}

/* The same for the rows that a write can conflict with, beyond those that it scans. */
static bool
add_conflicting_rows(Analysis *analysis, const ModifyTable *plan, Relation rel, bool sets_key)
{
	const MgRelInfo *info = mgrepl_relation_get(rel);
	const TupleConstr *constraints = RelationGetDescr(rel)->constr;
	MgBounds	bounds;

	if (!has_regions(rel))
		return false;

	/* Without a unique index or an exclusion constraint, a new row conflicts with no other. */
	if (plan->operation == CMD_INSERT && mgrepl_keys_count(info->keys) == 0)
		return true;

	/* The plan does not show the keys that computed values have. */
	if (info->n_evaluated > 0 || (constraints != NULL && constraints->has_generated_stored))
		return false;

	/* Without plain keys, certification also finds conflicts between different rows. */
	if ((plan->operation == CMD_UPDATE && sets_key) || !mgrepl_keys_are_plain(info->keys))
		return add_region(analysis, rel, &bounds);
	if (plan->operation != CMD_INSERT)
		return true;
	if (!add_region(analysis, rel, &bounds))
		return false;
	if (mgrepl_keys_count(info->keys) == 1)
		mgrepl_bounds_of_new_rows(&bounds, outerPlan(plan), info->key);
	return true;
}

/* ---- writes ---- */

/* Returns the trigger events that the command can cause. */
static int
events_of(const ModifyTable *plan, bool moves_rows)
{
	if (plan->operation == CMD_MERGE || plan->onConflictAction != ONCONFLICT_NONE || moves_rows)
		return ANY_TRIGGER_EVENT;
	return plan->operation == CMD_INSERT ? TRIGGER_TYPE_INSERT :
		plan->operation == CMD_UPDATE ? TRIGGER_TYPE_UPDATE : TRIGGER_TYPE_DELETE;
}

/* Can the command change a key in the plan's nth table? */
static bool
may_set_key(const ModifyTable *plan, int nth, Relation rel)
{
	const MgRelKeys *keys = mgrepl_relation_get(rel)->keys;
	ListCell   *cell;

	if (plan->operation != CMD_UPDATE)
		return true;
	foreach(cell, (List *) list_nth(plan->updateColnosLists, nth))
		if (mgrepl_keys_use_column(keys, (AttrNumber) lfirst_int(cell)))
			return true;
	return false;
}

/*
 * A routed row shows its partition only when it is stored (mgrepl_partition_permits()).  The
 * partition's code has run by then, so no other row may come before it.
 */
static uint32
traits_of_routing(const ModifyTable *plan)
{
	const Plan *input = outerPlan(plan);
	bool		is_one_row = plan->operation == CMD_INSERT && IsA(input, Result) &&
		outerPlan(input) == NULL;

	return MG_TRAIT_NO_REGION | (is_one_row ? 0 : MG_TRAIT_UNREPEATABLE);
}

static bool
examine_target(Analysis *analysis, const ModifyTable *plan, int events, int nth, Relation rel)
{
	bool		sets_key;

	if (rel->rd_rel->relkind == RELKIND_PARTITIONED_TABLE)
		return add_traits(analysis,
						  traits_of_routing(plan) | traits_of_triggers(rel, events, true));
	if (examine_storage(analysis, rel, plan->operation != CMD_DELETE))
		return true;
	sets_key = may_set_key(plan, nth, rel);
	return add_traits(analysis, traits_of_triggers(rel, events, sets_key)) ||
		(analysis->regions != NULL && !add_conflicting_rows(analysis, plan, rel, sets_key) &&
		 add_traits(analysis, MG_TRAIT_NO_REGION));
}

/* The statement triggers of a parent fire, although only its children are targets. */
static uint32
traits_of_parent(const Analysis *analysis, const ModifyTable *plan, bool moves_rows)
{
	Relation	parent;
	uint32		traits;

	if (plan->rootRelation == 0)
		return 0;
	parent = open_table(analysis, plan->rootRelation);
	traits = traits_of_triggers(parent, events_of(plan, moves_rows), plan->operation != CMD_UPDATE);
	if (parent->rd_rel->relkind == RELKIND_PARTITIONED_TABLE &&
		(plan->operation == CMD_MERGE || moves_rows))
		traits |= traits_of_routing(plan);
	table_close(parent, NoLock);
	return traits;
}

static bool
examine_write(Analysis *analysis, const ModifyTable *plan)
{
	bool		moves_rows = mgrepl_updates_partition_key(analysis->statement, plan);
	uint32		traits = traits_of_parent(analysis, plan, moves_rows);
	ListCell   *cell;

	if (&plan->plan != analysis->statement->planTree)
		traits |= MG_TRAIT_LOCKS_ROWS;
	if (plan->operation == CMD_MERGE || plan->onConflictAction != ONCONFLICT_NONE)
		traits |= MG_TRAIT_NO_REGION;
	if (add_traits(analysis, traits))
		return true;
	foreach(cell, plan->resultRelations)
	{
		Relation	rel = open_table(analysis, lfirst_int(cell));
		bool		is_ruled_out = examine_target(analysis, plan, events_of(plan, moves_rows),
												  foreach_current_index(cell), rel);

		table_close(rel, NoLock);
		if (is_ruled_out)
			return true;
	}
	return false;
}

/* ---- plans ---- */

static bool
examine_scan(Analysis *analysis, const Plan *plan, const List *index_clauses)
{
	return analysis->regions != NULL &&
		!add_scanned_rows(analysis, (const Scan *) plan, index_clauses) &&
		add_traits(analysis, MG_TRAIT_NO_REGION);
}

/* Examines what a node does besides running its inputs and expressions. */
static bool
examine_plan_node(Analysis *analysis, const Plan *plan)
{
	switch (nodeTag(plan))
	{
		case T_SeqScan:
		case T_TidRangeScan:
		case T_TidScan:
			return examine_scan(analysis, plan, NIL);
		case T_IndexScan:
			return examine_scan(analysis, plan, ((const IndexScan *) plan)->indexqualorig);
		case T_IndexOnlyScan:
			return examine_scan(analysis, plan, ((const IndexOnlyScan *) plan)->recheckqual);
		case T_BitmapHeapScan:
			return examine_scan(analysis, plan, ((const BitmapHeapScan *) plan)->bitmapqualorig);
		case T_ModifyTable:
			return examine_write(analysis, (const ModifyTable *) plan);
		case T_LockRows:
			return add_traits(analysis, MG_TRAIT_LOCKS_ROWS);
		case T_CteScan:
			return examine_subplan(analysis, ((const CteScan *) plan)->ctePlanId);
		default:
			return false;		/* examine_unknown_node() has seen the other scans of tables */
	}
}

static bool
examine_unknown_node(void *analysis)
{
	return add_traits(analysis, MG_TRAITS_UNKNOWN);
}

/* The fields come before the node, because examine_storage() needs their traits. */
static bool
examine_plan(const Plan *plan, void *analysis)
{
	static const MgPlanVisitor visitor = {
		examine_expression, examine_plan, examine_operator, examine_unknown_node
	};

	if (plan == NULL)
		return false;
	check_stack_depth();
	if (examines_errors(analysis) && plan_may_fail(plan))
		return add_traits(analysis, MG_TRAIT_MAY_FAIL);
	return mgrepl_plan_fields_visit(plan, &visitor, analysis) || examine_plan_node(analysis, plan);
}

/* ---- entry points ---- */

uint32
mgrepl_query_traits(const QueryDesc *query, MgShortcut shortcut, MgRegions *regions)
{
	const PlannedStmt *statement = query->plannedstmt;
	Analysis	analysis = {
		.forbidden = shortcut,.statement = statement,.params = query->params,.regions = regions
	};
	bool		is_ruled_out;
	ListCell   *cell;

	if (regions != NULL)
		regions->n = 0;

	/* A second attempt is planned again, which repeats the calls that the planner has evaluated. */
	foreach(cell, statement->invalItems)
		if (lfirst_node(PlanInvalItem, cell)->cacheId == PROCOID)
			analysis.traits |= MG_TRAIT_UNREPEATABLE;
	is_ruled_out = add_traits(&analysis, 0) || examine_plan(statement->planTree, &analysis);
	for (int id = 1; id <= list_length(statement->subplans) && !is_ruled_out; id++)
		is_ruled_out = examine_subplan(&analysis, id);
	return analysis.traits;
}

bool
mgrepl_plan_permits(const PlanState *node, MgShortcut shortcut)
{
	Analysis	analysis = {.forbidden = shortcut,.statement = node->state->es_plannedstmt};

	return !examine_plan(node->plan, &analysis);
}

bool
mgrepl_filter_permits(const PlanState *node, MgShortcut shortcut)
{
	Analysis	analysis = {.forbidden = shortcut,.statement = node->state->es_plannedstmt};

	return !examine(&analysis, node->plan->qual);
}

bool
mgrepl_partition_permits(Relation rel, MgShortcut shortcut)
{
	Analysis	analysis = {.forbidden = shortcut};

	return !examine_storage(&analysis, rel, true) &&
		!add_traits(&analysis, traits_of_triggers(rel, ANY_TRIGGER_EVENT, true));
}
