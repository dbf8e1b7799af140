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
#include "pg/util/run_as.h"

static Node *
find_argument(ParseState *parse, ParamRef *reference)
{
	return copyObjectImpl(list_nth(parse->p_ref_hook_state, reference->number - 1));
}

Node *
mgrepl_expression(const char *sql, List *arguments)
{
	ParseState *parse = make_parsestate(NULL);
	Node	   *result;

	parse->p_paramref_hook = find_argument;
	parse->p_ref_hook_state = arguments;
	MG_RUN_WITH_SETTINGS(0);
	{
		RawStmt    *raw;
		ResTarget  *target;

		mgrepl_deparse_fix_settings();
		raw = linitial(raw_parser(sql, RAW_PARSE_PLPGSQL_EXPR));
		target = linitial(castNode(SelectStmt, raw->stmt)->targetList);
		result = transformExpr(parse, target->val, EXPR_KIND_SELECT_TARGET);
		assign_expr_collations(parse, result);
	}
	MG_END_RUN();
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
