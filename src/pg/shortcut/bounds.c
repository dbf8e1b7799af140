/*
 * pg/shortcut/bounds.c - see bounds.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/stratnum.h"
#include "access/transam.h"
#include "catalog/pg_type.h"
#include "common/int.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "parser/parsetree.h"
#include "utils/array.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/typcache.h"

#include "pg/shortcut/bounds.h"

/* A clause "column op value" or "column op ANY (value)", or the former with its sides exchanged */
typedef struct Comparison
{
	Oid			opno;
	Oid			collation;
	const Node *column;
	const Node *value;
	bool		is_array;
	bool		is_commuted;
} Comparison;

/* ---- values ---- */

/* Returns false unless the expression is a constant or a parameter, and not null. */
static bool
find_datum(const MgBounds *bounds, const Node *expr, Datum *value)
{
	ParamListInfo params = bounds->params;
	const Param *param;
	const ParamExternData *given;

	while (IsA(expr, RelabelType))
		expr = (const Node *) ((const RelabelType *) expr)->arg;
	if (IsA(expr, Const))
	{
		*value = ((const Const *) expr)->constvalue;
		return !((const Const *) expr)->constisnull;
	}
	if (!IsA(expr, Param) || params == NULL || params->paramFetch != NULL)
		return false;
	param = (const Param *) expr;
	if (param->paramkind != PARAM_EXTERN || param->paramid < 1 ||
		param->paramid > params->numParams)
		return false;
	given = &params->params[param->paramid - 1];
	*value = given->value;
	return !given->isnull && given->ptype == param->paramtype;
}

/* Is this a cast that either keeps its argument's coordinate or fails? */
static bool
keeps_coordinate(const FuncExpr *call)
{
	switch (call->funcid)
	{
		case F_INT2_INT4:
		case F_INT2_INT8:
		case F_INT4_INT2:
		case F_INT4_INT8:
		case F_INT8_INT2:
		case F_INT8_INT4:
			return true;
		case F_BPCHAR_BPCHAR_INT4_BOOL:
		case F_VARCHAR_VARCHAR_INT4_BOOL:
			/* The last argument is true for an explicit cast, which removes more than spaces. */
			return IsA(llast(call->args), Const) &&
				!DatumGetBool(llast_node(Const, call->args)->constvalue);
		default:
			return false;
	}
}

static bool range_of_value(const MgBounds *bounds, const Node *expr, MgScale scale, MgRange *range);

/* Returns 1 for an addition of integers, -1 for a subtraction, and otherwise 0. */
static int
sign_of_operation(const OpExpr *op)
{
	switch (op->opfuncid)
	{
		case F_INT24PL:
		case F_INT28PL:
		case F_INT42PL:
		case F_INT48PL:
		case F_INT4PL:
		case F_INT82PL:
		case F_INT84PL:
		case F_INT8PL:
			return 1;
		case F_INT24MI:
		case F_INT28MI:
		case F_INT42MI:
		case F_INT48MI:
		case F_INT4MI:
		case F_INT82MI:
		case F_INT84MI:
		case F_INT8MI:
			return -1;
		default:
			return 0;
	}
}

/* Returns false unless this is a sum or difference of known integers that does not overflow. */
static bool
range_of_sum(const MgBounds *bounds, const OpExpr *op, MgRange *range)
{
	int			sign = sign_of_operation(op);
	MgRange		left;
	MgRange		right;
	int64		result;

	check_stack_depth();
	if (sign == 0 || !range_of_value(bounds, linitial(op->args), MG_SCALE_INTEGER, &left) ||
		!range_of_value(bounds, lsecond(op->args), MG_SCALE_INTEGER, &right))
		return false;
	if (sign > 0 ? pg_add_s64_overflow(left.low, right.low, &result) :
		pg_sub_s64_overflow(left.low, right.low, &result))
		return false;
	range->low = range->high = result;
	return op->opresulttype == INT8OID || (result >= PG_INT32_MIN && result <= PG_INT32_MAX);
}

/* Returns false unless the expression has a known value on this scale. */
static bool
range_of_value(const MgBounds *bounds, const Node *expr, MgScale scale, MgRange *range)
{
	Datum		value;

	while (IsA(expr, FuncExpr) && keeps_coordinate((const FuncExpr *) expr))
		expr = linitial(((const FuncExpr *) expr)->args);
	if (IsA(expr, OpExpr) && scale == MG_SCALE_INTEGER)
		return range_of_sum(bounds, (const OpExpr *) expr, range);
	if (mgrepl_scale_of(exprType(expr)) != scale || !find_datum(bounds, expr, &value))
		return false;
	range->low = range->high = mgrepl_coordinate(exprType(expr), value);
	return true;
}

/* The same for an array.  The range reaches from its lowest to its highest element. */
static bool
range_of_array(const MgBounds *bounds, const Node *expr, MgScale scale, MgRange *range)
{
	Oid			type = get_element_type(exprType(expr));
	ArrayIterator elements;
	Datum		value;
	bool		isnull;

	if (mgrepl_scale_of(type) != scale || !find_datum(bounds, expr, &value))
		return false;
	*range = (MgRange) {PG_INT64_MAX, PG_INT64_MIN};
	elements = array_create_iterator(DatumGetArrayTypeP(value), 0, NULL);
	while (array_iterate(elements, &value, &isnull))
		if (!isnull)
		{
			int64		at = mgrepl_coordinate(type, value);

			range->low = Min(range->low, at);
			range->high = Max(range->high, at);
		}
	array_free_iterator(elements);
	return true;
}

/* Returns the scale on which the column's values can be compared under this collation. */
static MgScale
scale_of_column(const MgBounds *bounds, AttrNumber attnum, Oid collation)
{
	Oid			type = TupleDescAttr(RelationGetDescr(bounds->rel), attnum - 1)->atttypid;

	if (OidIsValid(collation) && !get_collation_isdeterministic(collation))
		return MG_SCALE_NONE;
	return mgrepl_scale_of(type >= FirstGenbkiObjectId ? getBaseType(type) : type);
}

/* ---- scans ---- */

AttrNumber
mgrepl_column_of_scan(const Scan *scan, const Node *expr)
{
	const Plan *plan = &scan->plan;
	const Var  *var;

	while (IsA(expr, RelabelType))
		expr = (const Node *) ((const RelabelType *) expr)->arg;
	if (!IsA(expr, Var))
		return 0;
	var = (const Var *) expr;
	if (var->varno == INDEX_VAR && IsA(plan, IndexOnlyScan))
	{
		List	   *columns = ((const IndexOnlyScan *) plan)->indextlist;

		var = (const Var *) list_nth_node(TargetEntry, columns, var->varattno - 1)->expr;
		if (!IsA(var, Var))
			return 0;
	}
	if ((Index) var->varno != scan->scanrelid)
		return 0;
	return Max(var->varattno, 0);
}

/* Returns the B-tree strategy as if the column were on the left, or InvalidStrategy. */
static int
strategy_of(const Comparison *comparison)
{
	const TypeCacheEntry *type = lookup_type_cache(exprType(comparison->column),
												   TYPECACHE_BTREE_OPFAMILY);
	int			strategy = get_op_opfamily_strategy(comparison->opno, type->btree_opf);

	if (strategy == InvalidStrategy || type->btree_opf >= FirstGenbkiObjectId)
		return InvalidStrategy;
	return comparison->is_commuted ? BTMaxStrategyNumber + 1 - strategy : strategy;
}

/* A strict inequality is treated as one that permits equality. */
static void
apply_comparison(const MgBounds *bounds, const Scan *scan, Comparison comparison)
{
	AttrNumber	attnum = mgrepl_column_of_scan(scan, comparison.column);
	MgScale		scale;
	MgRange		range;
	int			strategy;

	if (attnum == 0)
		return;

	/* A relabeled column can have another order, as an integer that is compared as an OID. */
	scale = scale_of_column(bounds, attnum, comparison.collation);
	if (scale == MG_SCALE_NONE || scale != mgrepl_scale_of(exprType(comparison.column)))
		return;
	strategy = strategy_of(&comparison);
	if (strategy == InvalidStrategy ||
		(strategy != BTEqualStrategyNumber && !mgrepl_scale_is_ordered(scale)))
		return;
	if (comparison.is_array ? !range_of_array(bounds, comparison.value, scale, &range) :
		!range_of_value(bounds, comparison.value, scale, &range))
		return;
	if (strategy < BTEqualStrategyNumber)
		range.low = PG_INT64_MIN;
	if (strategy > BTEqualStrategyNumber)
		range.high = PG_INT64_MAX;
	mgrepl_region_restrict(bounds->region, RelationGetDescr(bounds->rel), attnum, range);
}

static void
apply_clause(const MgBounds *bounds, const Scan *scan, const Node *clause)
{
	if (IsA(clause, OpExpr) && list_length(((const OpExpr *) clause)->args) == 2)
	{
		const OpExpr *op = (const OpExpr *) clause;

		for (int side = 0; side < 2; side++)
			apply_comparison(bounds, scan, (Comparison) {
				.opno = op->opno,.collation = op->inputcollid,.is_commuted = side == 1,
				.column = list_nth(op->args, side),.value = list_nth(op->args, 1 - side)
			});
	}
	else if (IsA(clause, ScalarArrayOpExpr) && ((const ScalarArrayOpExpr *) clause)->useOr)
	{
		const ScalarArrayOpExpr *op = (const ScalarArrayOpExpr *) clause;

		apply_comparison(bounds, scan, (Comparison) {
			.opno = op->opno,.collation = op->inputcollid,.is_array = true,
			.column = linitial(op->args),.value = lsecond(op->args)
		});
	}
}

void
mgrepl_bounds_of_clauses(const MgBounds *bounds, const Scan *scan, const List *clauses)
{
	ListCell   *cell;

	foreach(cell, clauses)
		apply_clause(bounds, scan, lfirst(cell));
}

/* ---- new rows ---- */

/* The input's target list has an entry for each column of the table, in that order. */
void
mgrepl_bounds_of_new_rows(const MgBounds *bounds, const Plan *input, Oid index_oid)
{
	Relation	index = index_open(index_oid, RowExclusiveLock);

	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
	{
		AttrNumber	attnum = index->rd_index->indkey.values[i];
		const TargetEntry *entry = get_tle_by_resno(input->targetlist, attnum);
		MgScale		scale = scale_of_column(bounds, attnum, index->rd_indcollation[i]);
		MgRange		range;

		if (entry != NULL && scale != MG_SCALE_NONE &&
			range_of_value(bounds, (const Node *) entry->expr, scale, &range))
			mgrepl_region_restrict(bounds->region, RelationGetDescr(bounds->rel), attnum, range);
	}
	index_close(index, RowExclusiveLock);
}
