/*
 * pg/groups/plan/one_key.c - see one_key.h.
 *
 * The plan still depends on all shards, so PostgreSQL discards it after DDL and after any move.
 */
#include "pg/groups/plan/one_key.h"

#include "access/hash.h"
#include "access/table.h"
#include "foreign/foreign.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/cost.h"
#include "optimizer/optimizer.h"
#include "parser/parsetree.h"
#include "partitioning/partdesc.h"
#include "utils/lsyscache.h"

#include "pg/groups/deparse.h"
#include "pg/groups/map.h"
#include "pg/groups/plan/colocation.h"
#include "pg/patch/postgres_fdw.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"

/* ---- the key ---- */

/* Returns the group of each shard of a table, in the order of the shards. */
static List *
groups_of(Oid relid)
{
	Relation	table = table_open(relid, NoLock);
	PartitionDesc shards = RelationGetPartitionDesc(table, true);
	List	   *groups = NIL;

	for (int i = 0; i < shards->nparts; i++)
		groups = lappend_oid(groups, GetForeignServerIdByRelId(shards->oids[i]));
	table_close(table, NoLock);
	return groups;
}

static bool
are_placed_alike(const List *tables)
{
	ListCell   *cell;

	for_each_from(cell, tables, 1)
		if (!equal(groups_of(linitial_oid(tables)), groups_of(lfirst_oid(cell))))
			return false;
	return true;
}

bool
mgrepl_one_key_find(Query *query, MgRouteKey *key)
{
	Query		unlocked = *query;
	MgColocation from;
	ListCell   *cell;

	/* Row locks prevent a split, but one group can take them all. */
	unlocked.rowMarks = NIL;
	if (!mgrepl_colocation_check(&unlocked, &from))
		return false;
	foreach(cell, from.key_values)
	{
		Node	   *value = lfirst(cell);
		Oid			type = exprType(value);

		if (contain_var_clause(value) || contain_mutable_functions(value))
			continue;
		key->value = expression_planner(copyObjectImpl(value));
		key->hash_function = get_opfamily_proc(from.family, type, type, HASHEXTENDED_PROC);
		key->collation = from.collation;

		/* With a constant, the ordinary plan has the right shards. */
		if (IsA(key->value, Const))
			return false;
		if (OidIsValid(key->hash_function))
			return are_placed_alike(from.tables);
	}
	return false;
}

/* ---- guards ---- */

static bool
has_parameter(Node *node, void *unused)
{
	return node != NULL && (IsA(node, Param) || expression_tree_walker(node, has_parameter, NULL));
}

/* Returns the arguments whose values can keep the node from evaluating other arguments. */
static List *
tests_of(Node *node)
{
	List	   *tests;
	ListCell   *cell;

	if (IsA(node, BoolExpr))
		return ((BoolExpr *) node)->args;
	if (IsA(node, CoalesceExpr))
		return ((CoalesceExpr *) node)->args;
	if (!IsA(node, CaseExpr))
		return NIL;
	tests = list_make1(((CaseExpr *) node)->arg);
	foreach(cell, ((CaseExpr *) node)->args)
		tests = lappend(tests, lfirst_node(CaseWhen, cell)->expr);
	return tests;
}

static bool
has_guard(Node *node, void *unused)
{
	List	   *tests;
	ListCell   *cell;

	if (node == NULL)
		return false;
	if (IsA(node, Query))
		return query_tree_walker((Query *) node, has_guard, NULL, 0);
	tests = tests_of(node);
	foreach(cell, tests)
		if (has_parameter(lfirst(cell), NULL) && !contain_var_clause(lfirst(cell)))
			return true;
	return expression_tree_walker(node, has_guard, NULL);
}

bool
mgrepl_one_key_bypasses_guard(Query *query, const List *values)
{
	ListCell   *cell;

	foreach(cell, values)
		if (!IsA(lfirst(cell), Param) && !IsA(lfirst(cell), Const))
			return has_guard((Node *) query, NULL);
	return false;
}

/* ---- the plan ---- */

/* Blanks the range table entries of all but each table's first shard, and returns their indexes. */
static Bitmapset *
drop_other_shards(PlannedStmt *plan)
{
	Bitmapset  *parents = NULL;
	Bitmapset  *dropped = NULL;
	ListCell   *cell;

	foreach(cell, plan->appendRelations)
	{
		AppendRelInfo *child = lfirst(cell);
		RangeTblEntry *blank;

		if (!bms_is_member((int) child->parent_relid, parents))
		{
			parents = bms_add_member(parents, (int) child->parent_relid);
			continue;
		}
		blank = makeNode(RangeTblEntry);
		blank->rtekind = RTE_RESULT;
		blank->eref = makeAlias("unused", NIL);
		lfirst(list_nth_cell(plan->rtable, (int) child->child_relid - 1)) = blank;
		dropped = bms_add_member(dropped, (int) child->child_relid);
		plan->appendRelations = foreach_delete_current(plan->appendRelations, cell);
	}
	return dropped;
}

PlannedStmt *
mgrepl_one_key_plan(MgNextPlanner next, Query *query, const char *text, int options)
{
	PlannedStmt *plan;
	Bitmapset  *dropped;
	ListCell   *cell;

	/* From version 18 on, the steps of pruning would outlive the plan nodes that they are for. */
	MG_RUN_WITH_SETTINGS(0);
	{
		MG_RUN_ASSIGN(enable_partition_pruning, false);
		plan = MgCallPlanner(next, query, text, options, NULL);
	}
	MG_END_RUN();

	dropped = drop_other_shards(plan);
	foreach(cell, plan->rowMarks)
		if (bms_is_member((int) lfirst_node(PlanRowMark, cell)->rti, dropped))
			plan->rowMarks = foreach_delete_current(plan->rowMarks, cell);
	MgDropTargets(plan, dropped);
	if (IsA(plan->planTree, ModifyTable))
	{
		ModifyTable *modify = (ModifyTable *) plan->planTree;

		modify->resultRelations = list_truncate(modify->resultRelations, 1);
		modify->updateColnosLists = list_truncate(modify->updateColnosLists, 1);
		modify->returningLists = list_truncate(modify->returningLists, 1);
	}
	return plan;
}

/* ---- the SQL ---- */

List *
mgrepl_one_key_mark_tables(const List *queries)
{
	List	   *uses = NIL;
	ListCell   *query;
	ListCell   *cell;

	foreach(query, queries)
		foreach(cell, lfirst_node(Query, query)->rtable)
		{
			RangeTblEntry *rte = lfirst(cell);

			if (rte->rtekind != RTE_RELATION || mgrepl_map_kind(rte->relid) != MG_MAP_SHARDED)
				continue;
			rte->alias = makeAlias(MG_ONE_KEY_ALIAS "shard",
								   rte->alias != NULL ? rte->alias->colnames : NIL);
			uses = lappend_oid(uses, rte->relid);
		}
	return uses;
}

static bool
begins(const char *sql, const char *prefix)
{
	return strncmp(sql, prefix, strlen(prefix)) == 0;
}

/* Returns the one of the tables whose name and alias are at the start of "sql", or InvalidOid. */
static Oid
table_at(const char *sql, const List *tables, const List *names)
{
	ListCell   *table;
	ListCell   *name;

	forboth(table, tables, name, names)
	{
		const char *after = begins(sql, lfirst(name)) ? sql + strlen(lfirst(name)) : "";

		if (begins(after, " " MG_ONE_KEY_ALIAS) || begins(after, " AS " MG_ONE_KEY_ALIAS))
			return lfirst_oid(table);
	}
	return InvalidOid;
}

/* Deparsed SQL doubles its quotes, and has neither comments nor dollar quotes. */
bool
mgrepl_one_key_route(ForeignScan *scan, const MgRouteKey *key, const List *uses)
{
	const char *sql = strVal(mgrepl_fdw_scan_sql(scan));
	const char *rest = sql;
	char		quote = '\0';
	List	   *names = NIL;
	List	   *texts = NIL;
	List	   *tables = NIL;
	ListCell   *cell;

	foreach(cell, uses)
		names = lappend(names, mgrepl_deparse_name(lfirst_oid(cell)));
	for (const char *c = sql; *c != '\0'; c++)
	{
		Oid			table = InvalidOid;

		if (*c == quote)
			quote = '\0';
		else if (quote == '\0' && (*c == '\'' || *c == '"'))
			quote = *c;
		else if (quote == '\0' && (*c == ' ' || *c == '('))
			table = table_at(c + 1, uses, names);
		if (!OidIsValid(table))
			continue;
		texts = lappend(texts, makeString(pnstrdup(rest, c + 1 - rest)));
		tables = lappend_oid(tables, table);
		c += strlen(mgrepl_deparse_name(table));
		rest = c + 1;
	}
	if (list_length(tables) != list_length(uses))
		return false;
	mgrepl_route_attach(scan, key, lappend(texts, makeString(pstrdup(rest))), tables);
	return true;
}
