/*
 * pg/groups/shippable.c - see shippable.h.
 */
#include "pg/groups/shippable.h"

#include "access/table.h"
#include "access/transam.h"
#include "catalog/dependency.h"
#include "catalog/pg_aggregate.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "nodes/nodeFuncs.h"
#include "parser/parse_coerce.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/groups/map.h"

void
mgrepl_shippable_add_table(MgShippable *known, Oid relid)
{
	Relation	table = table_open(relid, NoLock);

	for (int i = 0; i < table->rd_att->natts; i++)
	{
		Oid			type = TupleDescAttr(table->rd_att, i)->atttypid;

		while (type >= FirstUnpinnedObjectId)
		{
			known->types = list_append_unique_oid(known->types, type);
			type = get_typtype(type) == TYPTYPE_DOMAIN ? getBaseType(type) : get_element_type(type);
		}
	}
	table_close(table, NoLock);
}

static bool
is_in_known_extension(Oid catalog, Oid object, const MgShippable *known)
{
	Oid			extension;
	ListCell   *cell;

	if (!known->with_extensions || known->types == NIL)
		return false;
	extension = getExtensionOfObject(catalog, object);
	if (!OidIsValid(extension))
		return false;
	foreach(cell, known->types)
		if (getExtensionOfObject(TypeRelationId, lfirst_oid(cell)) == extension)
			return true;
	return false;
}

bool
mgrepl_shippable_type(Oid type, const MgShippable *known)
{
	if (type_is_array(type))
		type = get_element_type(type);
	if (type >= FirstUnpinnedObjectId)
		return list_member_oid(known->types, type) ||
			is_in_known_extension(TypeRelationId, type, known);

	/* Types like regclass refer to the catalogs of one cluster. */
	return get_typtype(type) != TYPTYPE_PSEUDO &&
		(type == INT4OID || type == OIDOID || !IsBinaryCoercible(type, OIDOID));
}

static bool
is_datetime(Oid type)
{
	return type == DATEOID || type == TIMEOID || type == TIMESTAMPOID || type == TIMESTAMPTZOID ||
		type == INTERVALOID;
}

/* Does this built-in stable function depend only on the time zone, or on an enum's labels? */
static bool
is_stable_across_clusters(Oid function)
{
	Oid		   *arguments;
	int			n;
	Oid			result;

	switch (function)
	{
		case F_DATE_PART_TEXT_TIMESTAMPTZ:
		case F_DATE_TRUNC_TEXT_TIMESTAMPTZ:
		case F_EXTRACT_TEXT_TIMESTAMPTZ:
		case F_ENUM_IN:
		case F_ENUM_OUT:
			return true;
		case F_AGE_TIMESTAMP:
		case F_AGE_TIMESTAMPTZ:
			return false;		/* they read the clock */
		default:
			break;
	}

	/* What remains are the casts, comparisons and arithmetic of dates and times. */
	result = get_func_signature(function, &arguments, &n);
	for (int i = 0; i < n; i++)
		if (!is_datetime(arguments[i]))
			return false;
	return n > 0 && (is_datetime(result) || result == BOOLOID);
}

static bool
is_local_function(Oid function, void *known)
{
	char		volatility = func_volatile(function);

	if (function >= FirstGenbkiObjectId)
		return volatility != PROVOLATILE_IMMUTABLE ||
			!is_in_known_extension(ProcedureRelationId, function, known);
	if (volatility != PROVOLATILE_IMMUTABLE)
		return volatility != PROVOLATILE_STABLE || !is_stable_across_clusters(function);

	/* The catalog calls jsonb_object_agg() immutable, and ignores extra_float_digits. */
	if (get_func_prokind(function) == PROKIND_AGGREGATE)
		return func_volatile(GetSysCacheOid1(AGGFNOID, Anum_pg_aggregate_aggtransfn,
											 ObjectIdGetDatum(function))) != PROVOLATILE_IMMUTABLE;
	return function == F_FLOAT4OUT || function == F_FLOAT8OUT;
}

static bool
is_shippable_operator(Oid opno, const MgShippable *known)
{
	return opno < FirstGenbkiObjectId || is_in_known_extension(OperatorRelationId, opno, known);
}

/*
 * Returns false if the node's SQL would not name each operator with its schema.  The group would
 * then choose a built-in one, such as that of text for citext.
 */
static bool
has_shippable_operators(Node *node, const MgShippable *known)
{
	ListCell   *cell;

	switch (nodeTag(node))
	{
		case T_OpExpr:
			if (IsA(strip_implicit_coercions(get_leftop(node)), CaseTestExpr))
				return ((OpExpr *) node)->opno < FirstGenbkiObjectId;
			return is_shippable_operator(((OpExpr *) node)->opno, known);
		case T_ScalarArrayOpExpr:
			return is_shippable_operator(((ScalarArrayOpExpr *) node)->opno, known);
		case T_RowCompareExpr:
			foreach(cell, ((RowCompareExpr *) node)->opnos)
				if (lfirst_oid(cell) >= FirstGenbkiObjectId)
					return false;
			return true;
		default:
			return ((OpExpr *) node)->opno < FirstGenbkiObjectId;
	}
}

static bool
has_shippable_tables(Query *query, MgShippable *known)
{
	ListCell   *cell;

	foreach(cell, query->rtable)
	{
		RangeTblEntry *rte = lfirst(cell);

		if (rte->securityQuals != NIL || rte->security_barrier || rte->enrname != NULL)
			return false;
		if (rte->rtekind != RTE_RELATION || rte->relkind == RELKIND_VIEW)
			continue;
		if (rte->relkind == RELKIND_FOREIGN_TABLE || mgrepl_map_kind(rte->relid) == MG_MAP_NONE)
			return false;
		mgrepl_shippable_add_table(known, rte->relid);
	}
	return true;
}

bool
mgrepl_shippable_node(Node *node, MgShippable *known)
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
				has_shippable_tables((Query *) node, known);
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
		case T_ScalarArrayOpExpr:
		case T_RowCompareExpr:
			return has_shippable_operators(node, known) &&
				!check_functions_in_node(node, is_local_function, known);
		case T_Const:
		case T_FuncExpr:
		case T_Aggref:
		case T_WindowFunc:
		case T_GroupingFunc:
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
			return mgrepl_shippable_type(exprType(node), known) &&
				!check_functions_in_node(node, is_local_function, known);
		default:
			return false;
	}
}
