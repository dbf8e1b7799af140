/*
 * pg/groups/deparse.c - see deparse.h.
 *
 * PostgreSQL's ruleutils.c writes the text, after parameters have replaced what needs the session.
 */
#include "pg/groups/deparse.h"

#include "access/table.h"
#include "access/transam.h"
#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "parser/parse_collate.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/ruleutils.h"

#include "pg/groups/shippable.h"
#include "pg/util/run_as.h"

typedef struct Context
{
	PlanState  *state;
	List	   *values;
	MgShippable known;
	bool		failed;
	bool		is_conditional; /* the current node is evaluated only for some rows */

	/* Only for a whole query */
	bool		is_for_shards;
	bool		is_upsert;		/* has no other plan */

	/* Only for an expression of a scan */
	Index		table;
	List	   *guards;			/* the current node is evaluated only if these are true */
} Context;

static bool
needs_session(Node *node, Context *context)
{
	return node != NULL &&
		(!mgrepl_shippable_node(node, &context->known) ||
		 expression_tree_walker(node, needs_session, context));
}

/* "binder" is the enclosing CASE that gives a CaseTestExpr its value, or NULL. */
static bool
needs_row(Node *node, void *binder)
{
	if (node == NULL)
		return false;
	if (IsA(node, Param))
		return ((Param *) node)->paramkind != PARAM_EXTERN;
	if (IsA(node, CaseTestExpr))
		return binder == NULL;
	if (IsA(node, ArrayCoerceExpr))
		return needs_row((Node *) ((ArrayCoerceExpr *) node)->arg, binder);
	if (IsA(node, CaseExpr) && ((CaseExpr *) node)->arg != NULL)
		binder = node;
	return IsA(node, Var) || IsA(node, PlaceHolderVar) || IsA(node, Aggref) ||
		IsA(node, WindowFunc) || IsA(node, GroupingFunc) || IsA(node, SubLink) ||
		IsA(node, SubPlan) || IsA(node, CurrentOfExpr) ||
		expression_tree_walker(node, needs_row, binder);
}

static bool
is_session_value(Node *node, Context *context)
{
	return (IsA(node, Param) || IsA(node, FuncExpr) || IsA(node, OpExpr) || IsA(node, BoolExpr) ||
			IsA(node, SQLValueFunction) || IsA(node, CoerceViaIO) || IsA(node, FieldSelect) ||
			IsA(node, CaseExpr) || IsA(node, CoalesceExpr)) &&
		!needs_row(node, NULL) && needs_session(node, context) &&
		!contain_volatile_functions(node) && !expression_returns_set(node) &&
		mgrepl_shippable_type(exprType(node), &context->known) &&
		exprCollation(node) == get_typcollation(exprType(node));
}

static bool
is_fallible_function(Oid function, void *unused)
{
	return function >= FirstGenbkiObjectId || function == F_CURRENT_SETTING_TEXT;
}

/* Is this a value that commonly fails where it is not needed?  now() is not. */
static bool
is_fallible(Node *node, void *unused)
{
	return node != NULL &&
		(IsA(node, CoerceViaIO) || check_functions_in_node(node, is_fallible_function, NULL) ||
		 expression_tree_walker(node, is_fallible, NULL));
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
make_parameter(Node *value, Oid type, Context *context)
{
	Param	   *param = makeNode(Param);

	context->values = list_append_unique(context->values, value);
	param->paramkind = PARAM_EXTERN;
	param->paramtype = type;
	param->paramcollid = get_typcollation(param->paramtype);
	param->paramid = 1;
	while (!equal(list_nth(context->values, param->paramid - 1), value))
		param->paramid++;
	return (Node *) makeRelabelType((Expr *) param, param->paramtype, -1, param->paramcollid,
									COERCE_EXPLICIT_CAST);
}

void
mgrepl_deparse_fix_settings(void)
{
	static const char *const settings[][2] = {
		{"search_path", "pg_catalog, pg_temp"}, {"datestyle", "ISO"}, {"intervalstyle", "postgres"},
		{"extra_float_digits", "3"}, {"standard_conforming_strings", "on"}
	};

	for (size_t i = 0; i < lengthof(settings); i++)
		mgrepl_run_set(settings[i][0], settings[i][1]);
}

/* ---- whole queries ---- */

char *
mgrepl_deparse_shard_alias(Oid table)
{
	return psprintf("mgrepl_shard_%u", table);
}

/* Makes a sharded table's entry refer to the WITH query that stands for one of its shards. */
static void
refer_to_shard(RangeTblEntry *rte)
{
	Relation	table = table_open(rte->relid, NoLock);

	rte->rtekind = RTE_CTE;
	rte->ctename = mgrepl_deparse_shard_alias(rte->relid);
	rte->alias = makeAlias(rte->eref->aliasname, NIL);
	rte->eref = makeAlias(rte->eref->aliasname, NIL);
	for (int i = 0; i < table->rd_att->natts; i++)
	{
		Form_pg_attribute column = TupleDescAttr(table->rd_att, i);
		char	   *name = pstrdup(column->attisdropped ? "" : NameStr(column->attname));

		rte->eref->colnames = lappend(rte->eref->colnames, makeString(name));
	}
	table_close(table, NoLock);
}

static Node *
adapt(Node *node, Context *context)
{
	Query	   *query;
	ListCell   *cell;

	if (node == NULL || context->failed)
		return node;
	if (is_session_value(node, context))
	{
		context->failed = context->is_conditional && !context->is_upsert && is_fallible(node, NULL);
		return context->state == NULL ? make_parameter(node, exprType(node), context) :
			(Node *) mgrepl_deparse_value((Expr *) node, context->state);
	}
	context->failed = !mgrepl_shippable_node(node, &context->known);

	/* A cached plan outlives the renaming of an enum's label. */
	if (IsA(node, Const) && exprType(node) >= FirstUnpinnedObjectId && !context->is_upsert)
		return make_parameter(node, exprType(node), context);
	if ((IsA(node, CaseExpr) || IsA(node, CoalesceExpr)) && !context->is_conditional)
	{
		context->is_conditional = true;
		node = expression_tree_mutator(node, adapt, context);
		context->is_conditional = false;
		return node;
	}
	if (!IsA(node, Query))
		return expression_tree_mutator(node, adapt, context);

	/* pg_get_querydef() does not expect expanded views. */
	query = query_tree_mutator((Query *) node, adapt, context, QTW_EXAMINE_SORTGROUP);
	foreach(cell, query->rtable)
	{
		RangeTblEntry *rte = lfirst(cell);

		if (rte->rtekind == RTE_SUBQUERY)
			rte->alias = rte->eref;
		if (context->is_for_shards && rte->relkind == RELKIND_PARTITIONED_TABLE)
			refer_to_shard(rte);
		if (foreach_current_index(cell) + 1 == query->resultRelation)
			rte->inFromCl = false;
	}
	return (Node *) query;
}

static char *
query_text(Query *query)
{
	char	   *sql;

	MG_RUN_WITH_SETTINGS(0);
	{
		mgrepl_deparse_fix_settings();
		sql = pg_get_querydef(query, false);
	}
	MG_END_RUN();
	return sql;
}

static char *
write_query(Query *query, Context context, List **values)
{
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
	sql = query_text(query);
	*values = context.values;
	return sql + strspn(sql, " ");
}

char *
mgrepl_deparse_query(Query *query, PlanState *state, List **values)
{
	return write_query(query, (Context) {.state = state, .is_upsert = query->onConflict != NULL},
					   values);
}

char *
mgrepl_deparse_for_shards(Query *query, List **values)
{
	return write_query(query, (Context) {.is_for_shards = true}, values);
}

/* ---- expressions of a scan ---- */

static Node *adapt_planned(Node *node, Context *context);

static CaseWhen *
make_when(Expr *condition, Node *result)
{
	CaseWhen   *when = makeNode(CaseWhen);

	when->expr = condition;
	when->result = (Expr *) result;
	return when;
}

/* CASE arg WHEN ... ELSE otherwise END.  "arg" may be NULL. */
static Expr *
make_case(Expr *arg, List *whens, Node *otherwise)
{
	CaseExpr   *result = makeNode(CaseExpr);

	result->casetype = exprType(otherwise);
	result->casecollid = exprCollation(otherwise);
	result->arg = arg;
	result->args = whens;
	result->defresult = (Expr *) otherwise;
	return (Expr *) result;
}

Expr *
mgrepl_deparse_only_if(List *conditions, Expr *expression)
{
	Node	   *value = (Node *) expression;

	if (conditions == NIL)
		return expression;
	return make_case(NULL, list_make1(make_when(make_ands_explicit(list_copy(conditions)), value)),
					 (Node *) makeNullConst(exprType(value), -1, exprCollation(value)));
}

/*
 * Notes that what follows is evaluated only if "WHEN condition" matches, or only if it does not.
 * Policies rely on that, as in CASE WHEN setting <> '' THEN tenant = setting::int END.  Returns
 * false if that is not known at the start of the scan.
 */
static bool
add_guard(Context *context, Expr *arg, Expr *condition, bool matches)
{
	Expr	   *guard = make_case(arg,
								  list_make1(make_when(condition, makeBoolConst(matches, false))),
								  makeBoolConst(!matches, false));

	if (needs_row((Node *) guard, NULL))
		return false;
	context->guards = lappend(list_copy(context->guards), guard);
	return true;
}

static Node *
adapt_case(CaseExpr *original, Context *context)
{
	CaseExpr   *result = makeNode(CaseExpr);
	List	   *outside = context->guards;
	bool		was_conditional = context->is_conditional;
	ListCell   *cell;

	*result = *original;
	result->arg = (Expr *) adapt_planned((Node *) original->arg, context);
	result->args = NIL;
	foreach(cell, original->args)
	{
		CaseWhen   *when = lfirst(cell);
		List	   *before = context->guards;
		Expr	   *condition = (Expr *) adapt_planned((Node *) when->expr, context);

		/* ruleutils.c cannot print a comparison that the planner has rewritten. */
		if (original->arg != NULL &&
			!(is_opclause(condition) &&
			  IsA(strip_implicit_coercions(get_leftop(condition)), CaseTestExpr)))
			context->failed = true;
		if (!add_guard(context, original->arg, when->expr, true))
			context->is_conditional = true;
		result->args = lappend(result->args,
							   make_when(condition, adapt_planned((Node *) when->result, context)));
		context->guards = before;
		(void) add_guard(context, original->arg, when->expr, false);
	}
	result->defresult = (Expr *) adapt_planned((Node *) original->defresult, context);
	context->guards = outside;
	context->is_conditional = was_conditional;
	return (Node *) result;
}

/* With one argument, COALESCE marks a whole filter, which filters.c has put behind a policy. */
static Node *
adapt_coalesce(CoalesceExpr *original, Context *context)
{
	CoalesceExpr *result = makeNode(CoalesceExpr);
	bool		was_conditional = context->is_conditional;
	ListCell   *cell;

	*result = *original;
	result->args = NIL;
	if (list_length(original->args) == 1)
		context->is_conditional = false;
	foreach(cell, original->args)
	{
		result->args = lappend(result->args, adapt_planned(lfirst(cell), context));
		context->is_conditional = true;
	}
	context->is_conditional = was_conditional;
	return (Node *) result;
}

/* SQL promises no order for AND and OR, so conditions on the row protect nothing here. */
static Node *
adapt_boolean(BoolExpr *original, Context *context)
{
	List	   *outside = context->guards;
	List	   *args = NIL;
	ListCell   *cell;

	foreach(cell, original->args)
	{
		Expr	   *arg = lfirst(cell);

		args = lappend(args, adapt_planned((Node *) arg, context));
		(void) add_guard(context, NULL,
						 original->boolop == AND_EXPR ? make_notclause(arg) : arg, false);
	}
	context->guards = outside;
	return (Node *) makeBoolExpr(original->boolop, args, -1);
}

/* Is this a value that needs no computation, but must not be part of the plan's SQL? */
static bool
is_plain_value(Node *node, const Context *context)
{
	switch (nodeTag(node))
	{
		case T_Var:
			return ((Var *) node)->varno != (int) context->table;
		case T_Param:
			/* A subquery would run regardless of any guard. */
			if (((Param *) node)->paramkind == PARAM_EXEC)
				return context->guards == NIL && !context->is_conditional;
			return ((Param *) node)->paramkind == PARAM_EXTERN;
		case T_Const:
			/* A cached plan outlives the renaming of an enum's label. */
			return ((Const *) node)->consttype >= FirstUnpinnedObjectId ||
				((Const *) node)->constcollid >= FirstGenbkiObjectId;
		default:
			return false;
	}
}

/* Parameters have base types, because a null from a guard or a join can violate a domain. */
static Node *
adapt_planned(Node *node, Context *context)
{
	if (node == NULL || context->failed)
		return node;
	if (is_plain_value(node, context))
	{
		context->failed = !mgrepl_shippable_type(exprType(node), &context->known);
		return make_parameter(node, getBaseType(exprType(node)), context);
	}
	if (is_session_value(node, context))
	{
		context->failed = context->is_conditional && is_fallible(node, NULL);
		return make_parameter((Node *) mgrepl_deparse_only_if(context->guards, (Expr *) node),
							  getBaseType(exprType(node)), context);
	}
	context->failed = !mgrepl_shippable_node(node, &context->known);
	if (context->failed)
		return node;
	if (IsA(node, Var))
	{
		Var		   *column = (Var *) node;

		context->failed = !mgrepl_shippable_type(column->vartype, &context->known);
		return (Node *) makeVar(1, column->varattno, column->vartype, column->vartypmod,
								column->varcollid, 0);
	}
	if (IsA(node, CaseExpr))
		return adapt_case((CaseExpr *) node, context);
	if (IsA(node, CoalesceExpr))
		return adapt_coalesce((CoalesceExpr *) node, context);
	if (IsA(node, BoolExpr))
		return adapt_boolean((BoolExpr *) node, context);
	return expression_tree_mutator(node, adapt_planned, context);
}

/* Will the group derive the same collations?  The planner has removed all COLLATE clauses. */
static bool
implies_its_collations(Node *expression)
{
	Node	   *derived = copyObjectImpl(expression);

	assign_expr_collations(NULL, derived);
	return equal(derived, expression);
}

/* An assignment's cast stays implicit, because an explicit one would truncate a string. */
static char *
text_of_expression(Node *expression, Oid relid)
{
	char	   *sql;

	MG_RUN_WITH_SETTINGS(0);
	{
		mgrepl_deparse_fix_settings();
		sql = deparse_expression(expression, deparse_context_for(get_rel_name(relid), relid), false,
								 false);
	}
	MG_END_RUN();
	return sql;
}

char *
mgrepl_deparse_expression(Expr *expression, Oid relid, Index table, List **values)
{
	Context		context = {
		.values = list_copy(*values), .known.with_extensions = true, .table = table
	};
	Node	   *adapted;
	char	   *sql;

	mgrepl_shippable_add_table(&context.known, relid);
	adapted = adapt_planned((Node *) expression, &context);
	if (context.failed || !implies_its_collations(adapted))
		return NULL;

	sql = text_of_expression(adapted, relid);
	*values = context.values;
	return psprintf("(%s)", sql);
}

/* ---- names ---- */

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
