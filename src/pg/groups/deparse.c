/*
 * pg/groups/deparse.c - see deparse.h.
 *
 * PostgreSQL's pg_get_querydef() writes the text.  The group runs it as the owner of all shards and
 * without the client's settings, so it may use only built-in immutable functions.
 */
#include "pg/groups/deparse.h"

#include "access/table.h"
#include "catalog/pg_proc.h"
#include "executor/executor.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "parser/parse_coerce.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/ruleutils.h"

#include "pg/groups/map.h"

typedef struct Context
{
	PlanState  *state;
	List	   *values;
	List	   *types;			/* of the tables' columns, so they exist in the groups */
	bool		failed;
} Context;

static bool
is_local_function(Oid function, void *unused)
{
	return function >= FirstGenbkiObjectId || func_volatile(function) != PROVOLATILE_IMMUTABLE;
}

static bool
is_shared_type(Oid type, Context *context)
{
	if (type_is_array(type))
		type = get_element_type(type);
	if (type >= FirstUnpinnedObjectId)
		return list_member_oid(context->types, type);

	/* Types like regclass refer to the catalogs of one cluster. */
	return get_typtype(type) != TYPTYPE_PSEUDO &&
		(type == INT4OID || type == OIDOID || !IsBinaryCoercible(type, OIDOID));
}

static bool
has_shared_tables(Query *query, Context *context)
{
	ListCell   *cell;

	foreach(cell, query->rtable)
	{
		RangeTblEntry *rte = lfirst(cell);
		Relation	table;

		if (rte->securityQuals != NIL || rte->security_barrier || rte->enrname != NULL)
			return false;
		if (rte->rtekind != RTE_RELATION || rte->relkind == RELKIND_VIEW)
			continue;
		if (rte->relkind == RELKIND_FOREIGN_TABLE || mgrepl_map_kind(rte->relid) == MG_MAP_NONE)
			return false;
		table = table_open(rte->relid, NoLock);
		for (int i = 0; i < table->rd_att->natts; i++)
			context->types = lappend_oid(context->types, TupleDescAttr(table->rd_att, i)->atttypid);
		table_close(table, NoLock);
	}
	return true;
}

/* Does this node, apart from its children, mean the same in a group? */
static bool
is_shared(Node *node, Context *context)
{
	switch (nodeTag(node))
	{
		case T_List:
		case T_TargetEntry:
		case T_FromExpr:
		case T_JoinExpr:
		case T_RangeTblRef:
		case T_CommonTableExpr:
		case T_SetOperationStmt:
		case T_WindowClause:
		case T_OnConflictExpr:
		case T_InferenceElem:
		case T_CaseWhen:
			return true;
		case T_Query:
			return ((Query *) node)->limitOption != LIMIT_OPTION_WITH_TIES &&
				has_shared_tables((Query *) node, context);
		case T_RangeTblFunction:
			return expression_returns_set(((RangeTblFunction *) node)->funcexpr);
		case T_SortGroupClause:
			return ((SortGroupClause *) node)->sortop < FirstGenbkiObjectId;
		case T_Var:
			return ((Var *) node)->varattno > 0;
		case T_Param:
			return ((Param *) node)->paramkind == PARAM_SUBLINK;
		case T_CollateExpr:
			return ((CollateExpr *) node)->collOid < FirstGenbkiObjectId;
		case T_SubscriptingRef:
			return ((SubscriptingRef *) node)->refassgnexpr == NULL;
		case T_OpExpr:
		case T_DistinctExpr:
		case T_NullIfExpr:
			return ((OpExpr *) node)->opno < FirstGenbkiObjectId &&
				!check_functions_in_node(node, is_local_function, NULL);
		case T_Const:
		case T_FuncExpr:
		case T_Aggref:
		case T_WindowFunc:
		case T_GroupingFunc:
		case T_ScalarArrayOpExpr:
		case T_RowCompareExpr:
		case T_BoolExpr:
		case T_SubLink:
		case T_RelabelType:
		case T_CoerceViaIO:
		case T_CoerceToDomain:
		case T_ArrayCoerceExpr:
		case T_ArrayExpr:
		case T_CaseExpr:
		case T_CaseTestExpr:
		case T_CoalesceExpr:
		case T_MinMaxExpr:
		case T_NullTest:
		case T_BooleanTest:
			return is_shared_type(exprType(node), context) &&
				!check_functions_in_node(node, is_local_function, NULL);
		default:
			return false;
	}
}

static bool
needs_session(Node *node, Context *context)
{
	return node != NULL &&
		(!is_shared(node, context) || expression_tree_walker(node, needs_session, context));
}

static bool
needs_row(Node *node, void *unused)
{
	if (node == NULL)
		return false;
	if (IsA(node, Param))
		return ((Param *) node)->paramkind != PARAM_EXTERN;
	return IsA(node, Var) || IsA(node, Aggref) || IsA(node, WindowFunc) ||
		IsA(node, GroupingFunc) || IsA(node, SubLink) || IsA(node, CaseTestExpr) ||
		IsA(node, CurrentOfExpr) || expression_tree_walker(node, needs_row, NULL);
}

static bool
is_session_value(Node *node, Context *context)
{
	return (IsA(node, Param) || IsA(node, FuncExpr) || IsA(node, OpExpr) || IsA(node, BoolExpr) ||
			IsA(node, SQLValueFunction) || IsA(node, CoerceViaIO) || IsA(node, FieldSelect) ||
			IsA(node, CaseExpr) || IsA(node, CoalesceExpr)) &&
		!needs_row(node, NULL) && needs_session(node, context) &&
		!contain_volatile_functions(node) && !expression_returns_set(node) &&
		is_shared_type(exprType(node), context) &&
		exprCollation(node) == get_typcollation(exprType(node));
}

Const *
mgrepl_deparse_value(Expr *value, PlanState *state)
{
	Const	   *result = makeNullConst(exprType((Node *) value), -1, exprCollation((Node *) value));

	result->constvalue = ExecEvalExpr(ExecInitExpr(expression_planner(value), state),
									  CreateExprContext(state->state), &result->constisnull);
	return result;
}

/* Equal expressions get the same number, so that they still match those of GROUP BY. */
static Node *
make_parameter(Node *value, Context *context)
{
	Param	   *param = makeNode(Param);

	context->values = list_append_unique(context->values, value);
	param->paramkind = PARAM_EXTERN;
	param->paramtype = exprType(value);
	param->paramid = 1;
	while (!equal(list_nth(context->values, param->paramid - 1), value))
		param->paramid++;
	return (Node *) makeRelabelType((Expr *) param, param->paramtype, -1, exprCollation(value),
									COERCE_EXPLICIT_CAST);
}

static Node *
adapt(Node *node, Context *context)
{
	Query	   *query;
	ListCell   *cell;

	if (node == NULL || context->failed)
		return node;
	if (is_session_value(node, context))
		return context->state == NULL ? make_parameter(node, context) :
			(Node *) mgrepl_deparse_value((Expr *) node, context->state);
	context->failed = !is_shared(node, context);
	if (!IsA(node, Query))
		return expression_tree_mutator(node, adapt, context);

	/* pg_get_querydef() does not expect expanded views. */
	query = query_tree_mutator((Query *) node, adapt, context, QTW_EXAMINE_SORTGROUP);
	foreach(cell, query->rtable)
	{
		RangeTblEntry *rte = lfirst(cell);

		if (rte->rtekind == RTE_SUBQUERY)
			rte->alias = rte->eref;
		if (foreach_current_index(cell) + 1 == query->resultRelation)
			rte->inFromCl = false;
	}
	return (Node *) query;
}

char *
mgrepl_deparse_query(Query *query, PlanState *state, List **values)
{
	static const char *const settings[][2] = {
		{"search_path", "pg_catalog"}, {"datestyle", "ISO"}, {"intervalstyle", "postgres"},
		{"extra_float_digits", "3"}, {"standard_conforming_strings", "on"}
	};
	Context		context = {.state = state};
	int			level;
	char	   *sql;

	query = (Query *) adapt((Node *) query, &context);
	if (context.failed)
		return NULL;

	/* Columns of a single table are not qualified, so PostgreSQL 15 could sort by an alias. */
	if (list_length(query->rtable) == 1 && (query->sortClause != NIL || query->hasDistinctOn))
	{
		RangeTblEntry *unused = makeNode(RangeTblEntry);

		unused->rtekind = RTE_RESULT;
		unused->eref = makeAlias("unused", NIL);
		query->rtable = lappend(query->rtable, unused);
	}
	level = NewGUCNestLevel();
	for (size_t i = 0; i < lengthof(settings); i++)
		(void) set_config_option(settings[i][0], settings[i][1], PGC_USERSET, PGC_S_SESSION,
								 GUC_ACTION_SAVE, true, 0, false);
	sql = pg_get_querydef(query, false);
	AtEOXact_GUC(true, level);
	*values = context.values;
	return sql + strspn(sql, " ");
}

char *
mgrepl_deparse_name(Oid relid)
{
	return quote_qualified_identifier(get_namespace_name(get_rel_namespace(relid)),
									  get_rel_name(relid));
}

char *
mgrepl_deparse_columns(Oid relid, const char *prefix, List **numbers)
{
	Relation	table = table_open(relid, NoLock);
	StringInfo	names = makeStringInfo();

	*numbers = NIL;
	for (int i = 0; i < table->rd_att->natts; i++)
	{
		Form_pg_attribute column = TupleDescAttr(table->rd_att, i);

		if (column->attisdropped)
			continue;
		appendStringInfo(names, "%s%s%s", *numbers == NIL ? "" : ", ", prefix,
						 quote_identifier(NameStr(column->attname)));
		*numbers = lappend_int(*numbers, column->attnum);
	}
	table_close(table, NoLock);
	return names->data;
}
