/*
 * pg/groups/expression.c - see expression.h.
 */
#include "pg/groups/expression.h"

#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "parser/parse_collate.h"
#include "parser/parse_expr.h"
#include "parser/parser.h"
#include "utils/guc.h"

#include "pg/groups/deparse.h"

static Node *
find_argument(ParseState *parse, ParamRef *reference)
{
	return copyObjectImpl(list_nth(parse->p_ref_hook_state, reference->number - 1));
}

Node *
mgrepl_expression(const char *sql, List *arguments)
{
	int			level = mgrepl_deparse_fix_settings();
	RawStmt    *raw = linitial(raw_parser(sql, RAW_PARSE_PLPGSQL_EXPR));
	ResTarget  *target = linitial(castNode(SelectStmt, raw->stmt)->targetList);
	ParseState *parse = make_parsestate(NULL);
	Node	   *result;

	parse->p_paramref_hook = find_argument;
	parse->p_ref_hook_state = arguments;
	result = transformExpr(parse, target->val, EXPR_KIND_SELECT_TARGET);
	assign_expr_collations(parse, result);
	AtEOXact_GUC(true, level);
	return result;
}

Node *
mgrepl_expression_relabel(Node *value, Oid type, int32 typmod)
{
	if (exprType(value) == type)
		return value;
	return (Node *) makeRelabelType((Expr *) value, type, typmod, exprCollation(value),
									COERCE_IMPLICIT_CAST);
}
