/*
 * pg/groups/plan/plan.c - see plan.h.
 *
 * PostgreSQL plans each statement as usual.  If pruning leaves one shard of each table, all in one
 * group, the plan tree is replaced by a scan of postgres_fdw whose SQL is the whole statement.  The
 * range table stays, and with it the privilege checks, table locks and plan invalidation.
 *
 * The SQL reads the group's partitioned tables.  It also names the shards, so that it waits for one
 * that is arriving and fails for one that has left, instead of finding no rows.
 *
 * A generic plan cannot be pruned by a parameter, so it gets a route instead; see one_key.h.  Its
 * SQL reads the shards directly.
 */
#include "pg/groups/plan/plan.h"

#include "access/sysattr.h"
#include "access/table.h"
#include "executor/executor.h"
#include "foreign/foreign.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/cost.h"
#include "optimizer/optimizer.h"
#include "parser/parsetree.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "pg/groups/deparse.h"
#include "pg/groups/expression.h"
#include "pg/groups/map.h"
#include "pg/groups/plan/one_key.h"
#include "pg/groups/plan/split_scan.h"
#include "pg/groups/shippable.h"
#include "pg/groups/upsert.h"
#include "pg/patch/postgres_fdw.h"
#include "pg/util/compat.h"
#include "pg/util/partition_key.h"

#define FETCH_ROWS		1000
#define TARGET_ALIAS	MG_ONE_KEY_ALIAS "target"

/* The hash value of a function that stands for the copies.  A collision only causes replanning. */
#define COPIES_HASH		0x6d677266

typedef struct Survey
{
	List	   *queries;		/* the statement and its subqueries */
	bool		has_sharded;
	bool		has_reference;
	bool		has_parameters;
	bool		needs_original; /* of a reference table */
} Survey;

/* A plan has come to depend on COPIES_HASH since the last invalidation. */
static bool has_expiring_plan = false;

/* postgres_fdw returns 0 for xmin and the like, and a ctid matches a row in each shard. */
static void
check_system_columns(Query *query, int table)
{
	Bitmapset  *used = NULL;
	ListCell   *cell;

	foreach(cell, pull_vars_of_level((Node *) query, 0))
	{
		Var		   *var = lfirst(cell);

		if (var->varno == table && var->varattno < 0)
			used = bms_add_member(used, -var->varattno);
	}
	if (bms_is_member(-TableOidAttributeNumber, used))
		used = bms_del_member(used, -SelfItemPointerAttributeNumber);
	if (!bms_is_empty(bms_del_member(used, -TableOidAttributeNumber)))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot use xmin, xmax, cmin, cmax, or ctid without tableoid, "
						"on a sharded table"),
				 errhint("Use the primary key or a version column.")));
}

/* Also prepares upserts and refuses MERGE. */
static bool
survey_query(Node *node, Survey *survey)
{
	Query	   *query = (Query *) node;

	if (node == NULL)
		return false;
	if (IsA(node, Param) && ((Param *) node)->paramkind == PARAM_EXTERN)
		survey->has_parameters = true;
	if (!IsA(node, Query))
		return expression_tree_walker(node, survey_query, survey);

	survey->queries = lappend(survey->queries, query);
	for (int i = 1; i <= list_length(query->rtable); i++)
	{
		RangeTblEntry *rte = rt_fetch(i, query->rtable);
		MgMapKind	kind = rte->rtekind == RTE_RELATION ? mgrepl_map_kind(rte->relid) : MG_MAP_NONE;

		survey->has_reference |= kind == MG_MAP_REFERENCE;

		/* While triggers fire, the copies may lack the statement's changes. */
		if (kind == MG_MAP_REFERENCE &&
			(rte->rellockmode != AccessShareLock || DirectFunctionCall1(pg_trigger_depth, 0) != 0))
			survey->needs_original = true;
		if (kind != MG_MAP_SHARDED)
			continue;
		survey->has_sharded = true;
		check_system_columns(query, i);

		/* To its users the table has no children, so ONLY must not exclude the shards. */
		if (i == query->resultRelation ? query->commandType != CMD_INSERT :
			rte->relkind == RELKIND_PARTITIONED_TABLE)
			rte->inh = true;
		if (i != query->resultRelation)
			continue;
		if (query->commandType == CMD_MERGE)
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("cannot execute MERGE on sharded table %s",
							mgrepl_deparse_name(rte->relid)),
					 errhint("Use INSERT ... ON CONFLICT, UPDATE or DELETE.")));
		if (query->onConflict != NULL)
			mgrepl_upsert_before_plan(query);
	}
	return query_tree_walker(query, survey_query, survey, 0);
}

/* Starts a scan of the plan's shards, and lists them.  NULL unless they qualify, as above. */
static ForeignScan *
make_scan(PlannedStmt *plan, StringInfo shards)
{
	ForeignScan *scan = makeNode(ForeignScan);
	Bitmapset  *parents = NULL;
	ListCell   *cell;

	foreach(cell, plan->appendRelations)
	{
		AppendRelInfo *child = lfirst(cell);
		Oid			relid = rt_fetch(child->child_relid, plan->rtable)->relid;
		Oid			server;

		if (!OidIsValid(child->parent_reloid))
			continue;			/* UNION ALL */
		if (mgrepl_map_kind(relid) != MG_MAP_SHARD ||
			bms_is_member((int) child->parent_relid, parents))
			return NULL;
		server = GetForeignServerIdByRelId(relid);
		if (parents != NULL && server != scan->fs_server)
			return NULL;
		appendStringInfo(shards, "%s%s s%u", parents == NULL ? "" : ", ",
						 mgrepl_deparse_name(relid), child->child_relid);
		parents = bms_add_member(parents, (int) child->parent_relid);
		scan->fs_server = server;
		scan->fs_relids = bms_add_member(scan->fs_relids, (int) child->child_relid);
	}
	MgScannedTables(scan) = bms_copy(scan->fs_relids);
	scan->operation = plan->commandType;
	scan->scan.plan.total_cost = plan->planTree->total_cost;
	scan->scan.plan.plan_rows = plan->planTree->plan_rows;
	return parents == NULL ? NULL : scan;
}

/* Does postgres_fdw already send everything? */
static bool
is_remote(Plan *plan, CmdType operation)
{
	return IsA(plan, ForeignScan) && plan->qual == NIL &&
		((ForeignScan *) plan)->operation == operation;
}

/*
 * Does the query build an array of a domain, as array_agg() can?  Its input function would check
 * the elements, which can be the nulls of an outer join.
 */
static bool
builds_domain_array(const Query *query)
{
	ListCell   *cell;

	foreach(cell, query->targetList)
	{
		TargetEntry *column = lfirst(cell);
		Oid			element = get_base_element_type(exprType((Node *) column->expr));

		if (OidIsValid(element) && get_typtype(element) == TYPTYPE_DOMAIN &&
			mgrepl_map_kind(column->resorigtbl) == MG_MAP_NONE)
			return true;
	}
	return false;
}

/*
 * Makes the scan compute the whole query, or returns false.  Values are received in their base
 * types, because the null of an outer join or a subquery can violate a domain.
 */
static bool
send_select(PlannedStmt *plan, Query *query, ForeignScan *scan, const char *shards)
{
	char	   *sql = mgrepl_deparse_query(query, NULL, &scan->fdw_exprs);
	List	   *numbers = NIL;
	ListCell   *cell;

	if (sql == NULL || builds_domain_array(query))
		return false;
	foreach(cell, query->targetList)
	{
		TargetEntry *column = lfirst(cell);
		Var		   *var = makeVarFromTargetEntry(INDEX_VAR, column);
		Oid			type = var->vartype;

		if (column->resjunk)
			continue;
		var->vartype = getBaseType(type);
		column->expr = (Expr *) makeNullConst(var->vartype, var->vartypmod, var->varcollid);
		scan->fdw_scan_tlist = lappend(scan->fdw_scan_tlist, flatCopyTargetEntry(column));
		column->expr = (Expr *) mgrepl_expression_relabel((Node *) var, type, var->vartypmod);
		scan->scan.plan.targetlist = lappend(scan->scan.plan.targetlist, column);
		numbers = lappend_int(numbers, column->resno);
	}
	if (shards != NULL)
		sql = psprintf("WITH shards AS (SELECT FROM %s) SELECT * FROM (%s) q", shards, sql);
	scan->fdw_private = mgrepl_fdw_scan_list(sql, numbers, FETCH_ROWS);
	plan->planTree = &scan->scan.plan;
	return true;
}

/* RETURNING is computed here, from the columns of the changed row.  Does it need more? */
static bool
needs_more_than_row(Node *node, Query *query)
{
	Var		   *var = (Var *) node;

	if (node == NULL)
		return false;
	if (IsA(node, Var))
		return var->varno != query->resultRelation || var->varattno < 0;
	return IsA(node, SubLink) || expression_tree_walker(node, needs_more_than_row, query);
}

static bool
send_change(PlannedStmt *plan, Query *query, ForeignScan *scan, const char *shards)
{
	ModifyTable *modify = castNode(ModifyTable, plan->planTree);
	int			target = linitial_int(modify->resultRelations);
	Oid			relid = rt_fetch(target, plan->rtable)->relid;
	Relation	shard = table_open(relid, NoLock);
	bool		has_triggers = shard->trigdesc != NULL;
	List	   *numbers = NIL;
	char	   *sql;

	table_close(shard, NoLock);
	if (has_triggers || !bms_is_member(target, scan->fs_relids) ||
		mgrepl_updates_partition_key(plan, modify) ||
		query->withCheckOptions != NIL || MgReturnsOldOrNew(query) ||
		needs_more_than_row((Node *) query->returningList, query))
		return false;
	query->returningList = NIL;
	rt_fetch(query->resultRelation, query->rtable)->alias = makeAlias(TARGET_ALIAS, NIL);
	sql = mgrepl_deparse_query(query, NULL, &scan->fdw_exprs);
	if (sql == NULL)
		return false;
	if (shards != NULL)
		sql = psprintf("%s %s (true OR EXISTS (SELECT FROM %s))", sql,
					   query->jointree->quals == NULL ? "WHERE" : "AND", shards);
	if (plan->hasReturning)
		sql = psprintf("%s RETURNING %s", sql,
					   mgrepl_deparse_columns(relid, TARGET_ALIAS ".", &numbers));
	scan->fdw_private = mgrepl_fdw_change_list(sql, plan->hasReturning, numbers, modify->canSetTag);
	scan->scan.scanrelid = scan->resultRelation = target;

	/* ModifyTable requires this column, although it does not read it. */
	scan->scan.plan.targetlist =
		list_make1(makeTargetEntry((Expr *) makeBoolConst(false, true), 1, "wholerow", true));
	modify->plan.lefttree = &scan->scan.plan;
	modify->plan.initPlan = modify->rowMarks = NIL;
	modify->fdwDirectModifyPlans = bms_make_singleton(0);
	modify->fdwPrivLists = list_make1(NIL);
	return true;
}

static void
require_privileges(PlannedStmt *plan, Query *query)
{
	ListCell   *cell;

	foreach(cell, query->rtable)
	{
		RangeTblEntry *rte = lfirst(cell);

		if (!OidIsValid(rte->relid))
			continue;
		rte->subquery = NULL;
		MgMovePermissions(plan, query, rte);
		plan->rtable = lappend(plan->rtable, rte);
	}
}

/* Makes the plan depend on the types of the query's tables, because its SQL may name them. */
static void
depend_on_types(PlannedStmt *plan, const Query *query)
{
	MgShippable known = {0};
	ListCell   *cell;

	foreach(cell, query->rtable)
		if (lfirst_node(RangeTblEntry, cell)->rtekind == RTE_RELATION)
			mgrepl_shippable_add_table(&known, lfirst_node(RangeTblEntry, cell)->relid);
	foreach(cell, known.types)
	{
		PlanInvalItem *item = makeNode(PlanInvalItem);

		item->cacheId = TYPEOID;
		item->hashValue = GetSysCacheHashValue1(TYPEOID, ObjectIdGetDatum(lfirst_oid(cell)));
		plan->invalItems = lappend(plan->invalItems, item);
	}
}

/*
 * Replaces the plan tree by a scan that runs the whole statement, or returns false.  "queries" are
 * the statement and its subqueries.  "shards" is NULL if the SQL will read the shards directly.
 */
static bool
send_whole(PlannedStmt *plan, List *queries, ForeignScan *scan, const char *shards)
{
	if (!(plan->commandType == CMD_SELECT ? send_select : send_change) (plan, linitial(queries),
																		scan, shards))
		return false;

	for (int i = 0; i < list_length(queries); i++)
		depend_on_types(plan, list_nth(queries, i));

	/* The group also gets the subqueries that the planner removed as unreachable. */
	for (int i = 1; i < list_length(queries); i++)
		require_privileges(plan, list_nth(queries, i));
	plan->subplans = NIL;
	plan->parallelModeNeeded = false;
	plan->jitFlags = 0;
	return true;
}

/* Returns a generic plan with a route, or NULL.  Does not modify the query. */
static PlannedStmt *
plan_with_route(MgNextPlanner next, Query *query, const char *text, int options)
{
	Survey		survey = {0};
	MgRouteKey	key;
	PlannedStmt *plan;
	ForeignScan *scan;
	List	   *uses;

	if (!mgrepl_one_key_find(query, &key))
		return NULL;
	(void) survey_query(copyObjectImpl(query), &survey);
	uses = mgrepl_one_key_mark_tables(survey.queries);
	plan = mgrepl_one_key_plan(next, copyObjectImpl(query), text, options);
	scan = make_scan(plan, makeStringInfo());
	if (scan == NULL || !send_whole(plan, survey.queries, scan, NULL) ||
		mgrepl_one_key_bypasses_guard(query, scan->fdw_exprs) ||
		!mgrepl_one_key_route(scan, &key, uses))
		return NULL;

	/* The group plans each execution with its values, so no custom plan can be better. */
	plan->planTree->startup_cost = plan->planTree->total_cost = scan->scan.plan.total_cost = 0;
	return plan;
}

/* Limits a plan to one execution, even if the plan cache keeps it. */
static void
expire_after_use(PlannedStmt *plan)
{
	PlanInvalItem *item = makeNode(PlanInvalItem);

	item->cacheId = PROCOID;
	item->hashValue = COPIES_HASH;
	plan->invalItems = lappend(plan->invalItems, item);
	has_expiring_plan = true;
}

void
mgrepl_groups_expire_plans(void)
{
	if (!has_expiring_plan)
		return;
	has_expiring_plan = false;
	CallSyscacheCallbacks(PROCOID, COPIES_HASH);
}

PlannedStmt *
mgrepl_groups_plan(MgNextPlanner next, Query *query, const char *text, int options,
				   ParamListInfo params)
{
	bool		is_select = query->commandType == CMD_SELECT;
	Survey		survey = {0};
	PlannedStmt *plan;
	ForeignScan *scan;
	StringInfo	shards;

	if (mgrepl_map_has_groups())
		(void) survey_query((Node *) query, &survey);
	if (!survey.has_sharded || survey.needs_original || query->hasModifyingCTE ||
		query->commandType == CMD_MERGE || query->querySource != QSRC_ORIGINAL ||
		(options & CURSOR_OPT_SCROLL) != 0)
		return MgCallPlanner(next, query, text, options, params);
	if (query->commandType == CMD_INSERT)
	{
		plan = mgrepl_split_plan(next, query, text, options, params);
		if (params == NULL && survey.has_reference)
			expire_after_use(plan);
		return plan;
	}

	/* A cached plan may later run in a trigger, which must read a reference table's original. */
	if (params == NULL && survey.has_parameters && !survey.has_reference &&
		(plan = plan_with_route(next, query, text, options)) != NULL)
		return plan;

	plan = is_select ? mgrepl_split_plan(next, copyObjectImpl(query), text, options, params) :
		MgCallPlanner(next, copyObjectImpl(query), text, options, params);
	shards = makeStringInfo();
	scan = make_scan(plan, shards);
	if (params == NULL && survey.has_reference)
		expire_after_use(plan);

	/* The values of the parameters may select one shard, so discourage a generic plan. */
	if (scan == NULL && params == NULL && survey.has_parameters)
		plan->planTree->total_cost += disable_cost;
	if (scan == NULL ||
		(plan->subplans == NIL &&
		 is_remote(is_select ? plan->planTree : outerPlan(plan->planTree), plan->commandType)))
		return plan;
	(void) send_whole(plan, survey.queries, scan, shards->data);
	return plan;
}
