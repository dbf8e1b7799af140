/*
 * pg/sst/dump_expressions.c - the expressions of a dump are read into the trees that the donor holds.
 *
 * PostgreSQL's parser takes short cuts when it reads the text that PostgreSQL has written of an expression:
 *
 *	 - ((a AND b) AND c) becomes one list.  BETWEEN, and IN over columns, leave such nests.
 *	 - The cast of (ARRAY[a, b])::text[] moves to the elements.  IN over varchar leaves such a cast.
 *	 - A column of a subquery or of a later branch of UNION that has no name gets that of its cast.
 *	 - (- 1) becomes a constant.  -1::integer leaves such an operator.
 *	 - The field of EXTRACT gets small letters.  EXTRACT('YEAR' FROM d) leaves capitals.
 *	 - (ROW(a, b) = ROW(c, d)) is compared field by field.  A row inside a compared row leaves such an operator.
 *
 * The result means the same.  But PostgreSQL compares stored expressions with new ones, for heirs, partitions
 * and their indexes, and nodes compare their definitions.  So the session that loads a dump takes the short
 * cuts back, in the raw tree of each statement.  PostgreSQL then analyses and checks that tree as any other.
 *
 * The text has also lost the schemas of some operators (pg/sst/dump_operators.h).
 *
 * Rejected: to copy the donor's trees, which hold its OIDs and differ between major versions; and to compare
 * in a normal form, which PostgreSQL's own comparisons would not use.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "parser/analyze.h"
#include "parser/scansup.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"

#include "pg/node/error.h"
#include "pg/node/transfer.h"
#include "pg/sst/dump_expressions.h"
#include "pg/sst/dump_operators.h"
#include "pg/sst/sst.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"

/*
 * The text is PostgreSQL's own: it has no comments, no BETWEEN outside of parentheses, and a quote in a
 * string is doubled.  Whatever is read here, the arguments stay the same and in their order.
 */
static void
nest_as_written(BoolExpr *expression, const char *text)
{
	const char *word = expression->boolop == AND_EXPR ? " AND" : " OR";
	int			read = 2;		/* arguments; the location is that of the first AND or OR */
	int			depth = 0;
	char		quote = '\0';

	for (const char *at = text + expression->location; *at != '\0' && read < list_length(expression->args); at++)
	{
		if (quote != '\0')
			quote = *at == quote ? '\0' : quote;
		else if (*at == '\'' || *at == '"')
			quote = *at;
		else if (*at == '(')
			depth++;
		else if (*at == ')' && depth > 0)
			depth--;
		else if (*at == ')' && read > 1)
		{
			Expr	   *nest = makeBoolExpr(expression->boolop, list_truncate(list_copy(expression->args), read), -1);

			expression->args = lcons(nest, list_copy_tail(expression->args, read));
			read = 1;
		}
		else if (depth == 0 && strncmp(at, word, strlen(word)) == 0 && scanner_isspace(at[strlen(word)]))
			read++;
	}
}

/*
 * An indirection without a subscript hides the kind of an expression from the parser, and leaves no trace.
 * Only for the argument of a cast or an operator: in a list of columns the parser reads the last subscript.
 */
static Node *
hidden(Node *expression)
{
	A_Indirection *cover = makeNode(A_Indirection);

	cover->arg = expression;
	return (Node *) cover;
}

/* An empty array needs its cast. */
static void
cast_whole_array(TypeCast *cast)
{
	if (IsA(cast->arg, A_ArrayExpr) && ((A_ArrayExpr *) cast->arg)->elements != NIL)
		cast->arg = hidden(cast->arg);
}

/* The schema that PostgreSQL writes for a comparison of rows is that of the first field's operator alone. */
static List *
for_all_fields(List *operator)
{
	return list_length(operator) > 1 ? list_make1(llast(operator)) : operator;
}

/* Two rows that were compared field by field are written so, but for < and its kin. */
static void
compare_rows_as_written(A_Expr *operator)
{
	const char *name = strVal(llast(operator->name));

	if (operator->kind != AEXPR_OP || operator->lexpr == NULL || !IsA(operator->lexpr, RowExpr))
		return;
	if (IsA(operator->rexpr, RowExpr) && (strcmp(name, "=") == 0 || strcmp(name, "<>") == 0))
		operator->lexpr = hidden(operator->lexpr);
	else if (IsA(operator->rexpr, RowExpr) || (IsA(operator->rexpr, SubLink) && ((SubLink *) operator->rexpr)->subLinkType == EXPR_SUBLINK))
		operator->name = for_all_fields(operator->name);
}

/*
 * A folded constant has the location of its first minus.  PostgreSQL writes a blank behind an operator, and none
 * behind the sign of a type's modifier.  The walker cannot replace a node, so the constant's memory takes a cast to
 * its own type, which leaves no trace.
 */
static void
negate_as_written(A_Const *constant, const char *text)
{
	A_Const    *number;
	TypeCast   *cast;

	StaticAssertStmt(sizeof(TypeCast) <= sizeof(A_Const), "a constant has room for a cast");
	if (constant->isnull || constant->location < 0 || strncmp(text + constant->location, "- ", 2) != 0 ||
		!(IsA(&constant->val, Integer) || IsA(&constant->val, Float)))
		return;
	number = copyObject(constant);
	number->location = -1;
	if (IsA(&number->val, Integer))
		number->val.ival.ival = abs(number->val.ival.ival);
	else if (number->val.fval.fval[0] == '-')
		number->val.fval.fval++;
	cast = makeNode(TypeCast);
	cast->arg = (Node *) number;
	cast->typeName = makeTypeNameFromOid(IsA(&number->val, Integer) ? INT4OID : NUMERICOID, -1);
	cast->location = -1;
	for (const char *at = text + constant->location; *at == '-' || *at == ' ' || *at == '('; at++)
		if (*at == '-')
			cast->arg = (Node *) makeSimpleA_Expr(AEXPR_OP, "-", NULL, cast->arg, -1);
	memcpy(constant, cast, sizeof(TypeCast));
}

/* PostgreSQL writes the field as it holds it, without quotes. */
static void
extract_as_written(FuncCall *call, const char *text)
{
	A_Const    *field;

	if (call->funcformat != COERCE_SQL_SYNTAX || strcmp(strVal(llast(call->funcname)), "extract") != 0)
		return;
	field = linitial_node(A_Const, call->args);
	if (pg_strncasecmp(text + field->location, field->val.sval.sval, strlen(field->val.sval.sval)) == 0)
		field->val.sval.sval = pnstrdup(text + field->location, strlen(field->val.sval.sval));
}

/* PostgreSQL leaves AS out only for a column under its own name, and for what has no name. */
static void
leave_unnamed(ResTarget *target)
{
	if (target->name == NULL && target->val != NULL && !IsA(target->val, ColumnRef))
		target->name = pstrdup("?column?");
}

#define WALK(type, field)	walk((Node *) ((type *) node)->field, text)

/* PostgreSQL's walker knows expressions and queries, but no statements about definitions. */
static bool
walk(Node *node, void *text)
{
	if (node == NULL)
		return false;
	switch (nodeTag(node))
	{
		case T_BoolExpr:
			if (((BoolExpr *) node)->location >= 0)
				nest_as_written((BoolExpr *) node, text);
			break;
		case T_TypeCast:
			cast_whole_array((TypeCast *) node);
			break;
		case T_A_Expr:
			compare_rows_as_written((A_Expr *) node);
			break;
		case T_SubLink:
			{
				SubLink    *link = (SubLink *) node;

				if (link->testexpr != NULL && IsA(link->testexpr, RowExpr))
					link->operName = for_all_fields(link->operName);
				break;
			}
		case T_A_Const:
			negate_as_written((A_Const *) node, text);
			return false;
		case T_FuncCall:
			extract_as_written((FuncCall *) node, text);
			break;
		case T_ResTarget:
			leave_unnamed((ResTarget *) node);
			break;
		case T_RangeTableFunc:
			{
				ListCell   *lc;

				/* These are no columns: the one without a name is the DEFAULT. */
				foreach(lc, ((RangeTableFunc *) node)->namespaces)
					(void) walk(lfirst_node(ResTarget, lc)->val, text);
				return WALK(RangeTableFunc, docexpr) || WALK(RangeTableFunc, rowexpr) || WALK(RangeTableFunc, columns);
			}
		case T_AlterTableCmd:
			{
				AlterTableType what = ((AlterTableCmd *) node)->subtype;

				return (what == AT_AddConstraint || what == AT_ColumnDefault) && WALK(AlterTableCmd, def);
			}
		case T_ColumnDef:
			return WALK(ColumnDef, constraints);
		case T_Constraint:
			return WALK(Constraint, raw_expr) || WALK(Constraint, exclusions) || WALK(Constraint, where_clause);
		case T_FunctionParameter:
			return WALK(FunctionParameter, defexpr);
		case T_PartitionElem:
			return WALK(PartitionElem, expr);
		case T_PartitionSpec:
			return WALK(PartitionSpec, partParams);
		case T_PublicationObjSpec:
			return WALK(PublicationObjSpec, pubtable);
		case T_PublicationTable:
			return WALK(PublicationTable, whereClause);
		case T_ReturnStmt:
			return WALK(ReturnStmt, returnval);
		case T_StatsElem:
			return WALK(StatsElem, expr);
		case T_NotifyStmt:		/* the action of a rule */
		case T_TableLikeClause:
			return false;
		default:
			break;
	}
	return raw_expression_tree_walker(node, walk, text);
}

/* The statements in which pg_dump writes expressions. */
static bool
walk_statement(Node *node, void *text)
{
	switch (nodeTag(node))
	{
		case T_AlterDomainStmt:
			return WALK(AlterDomainStmt, def);
		case T_AlterPublicationStmt:
			return WALK(AlterPublicationStmt, pubobjects);
		case T_AlterTableStmt:
			return WALK(AlterTableStmt, cmds);
		case T_CreateDomainStmt:
			return WALK(CreateDomainStmt, constraints);
		case T_CreateForeignTableStmt:
		case T_CreateStmt:
			return WALK(CreateStmt, tableElts) || WALK(CreateStmt, partspec);
		case T_CreateFunctionStmt:
			return WALK(CreateFunctionStmt, parameters) || WALK(CreateFunctionStmt, sql_body);
		case T_CreatePolicyStmt:
			return WALK(CreatePolicyStmt, qual) || WALK(CreatePolicyStmt, with_check);
		case T_CreateStatsStmt:
			return WALK(CreateStatsStmt, exprs);
		case T_CreateTrigStmt:
			return WALK(CreateTrigStmt, whenClause);
		case T_IndexStmt:
			return WALK(IndexStmt, indexParams) || WALK(IndexStmt, whereClause);
		case T_RuleStmt:
			return WALK(RuleStmt, whereClause) || WALK(RuleStmt, actions);
		case T_ViewStmt:
			return WALK(ViewStmt, query);
		default:
			return false;
	}
}

/* The query of a materialized view is analysed before any hook sees its statement, so it is read again. */
static Node *
materialized_view_as_written(const PlannedStmt *pstmt, const char *text)
{
	ListCell   *lc;

	foreach(lc, pg_parse_query(text))
	{
		RawStmt    *raw = lfirst_node(RawStmt, lc);

		if (raw->stmt_location == pstmt->stmt_location && IsA(raw->stmt, CreateTableAsStmt))
		{
			walk(((CreateTableAsStmt *) raw->stmt)->query, unconstify(char *, text));
			return parse_analyze_fixedparams(raw, text, NULL, 0, NULL)->utilityStmt;
		}
	}
	return pstmt->utilityStmt;
}

/* mgrepl-sst-dump has mgrepl.replicate off.  Sessions that have it on cannot write meanwhile. */
bool
mgrepl_dump_is_loading(void)
{
	return !mgrepl_replicate && mgrepl_in_database() && mgrepl_transfer_stage() == MG_TRANSFER_COPYING && mgrepl_sst_is_logical();
}

static PlannedStmt *
as_written(PlannedStmt *pstmt, const char *text)
{
	PlannedStmt *copy = copyObject(pstmt);

	if (IsA(copy->utilityStmt, CreateTableAsStmt) && ((CreateTableAsStmt *) copy->utilityStmt)->objtype == OBJECT_MATVIEW)
		copy->utilityStmt = materialized_view_as_written(copy, text);
	else
		walk_statement(copy->utilityStmt, unconstify(char *, text));
	return copy;
}

PlannedStmt *
mgrepl_dump_before_utility(PlannedStmt *pstmt, const char *text, List **loans)
{
	if (!mgrepl_dump_is_loading())
		return pstmt;
	*loans = mgrepl_dump_lend_operators(pstmt->utilityStmt);
	return as_written(pstmt, text);
}
