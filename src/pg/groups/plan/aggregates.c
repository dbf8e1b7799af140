/*
 * pg/groups/plan/aggregates.c - see aggregates.h.
 *
 * The server's own partial aggregates have internal states, which SQL cannot return.
 */
#include "pg/groups/plan/aggregates.h"

#include "access/transam.h"
#include "catalog/pg_type.h"
#include "nodes/nodeFuncs.h"
#include "parser/parse_coerce.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"

#include "pg/groups/expression.h"

/* Returns the template that combines the partial results, or NULL. */
static const char *
combination(const Aggref *aggregate)
{
	static const char *const repeatable[] = {
		"sum", "min", "max", "bool_and", "bool_or", "every", "bit_and", "bit_or", "bit_xor"
	};
	const char *name = get_func_name(aggregate->aggfnoid);

	if (aggregate->aggfnoid >= FirstGenbkiObjectId || aggregate->aggdistinct != NIL ||
		aggregate->aggorder != NIL)
		return NULL;
	if (strcmp(name, "count") == 0)
		return "coalesce(sum($1), 0)";
	if (strcmp(name, "avg") == 0)
		return "sum($1) / sum($2)"; /* without values, the first sum is null */
	for (size_t i = 0; i < lengthof(repeatable); i++)
		if (strcmp(name, repeatable[i]) == 0)
			return psprintf("%s($1)", name);
	return NULL;
}

static Aggref *
over_same_values(const char *sql, const Aggref *aggregate)
{
	Expr	   *value = linitial_node(TargetEntry, aggregate->args)->expr;
	Aggref	   *result = castNode(Aggref, mgrepl_expression(sql, list_make1(value)));

	result->aggfilter = aggregate->aggfilter;
	return result;
}

List *
mgrepl_aggregate_partials(Aggref *aggregate)
{
	const char *sum = aggregate->aggfnoid == F_AVG_FLOAT4 ? "sum($1::float8)" : "sum($1)";

	if (combination(aggregate) == NULL)
		return NIL;
	if (strcmp(get_func_name(aggregate->aggfnoid), "avg") != 0)
		return list_make1(aggregate);
	return list_make2(over_same_values(sum, aggregate), over_same_values("count($1)", aggregate));
}

Node *
mgrepl_aggregate_combine(const Aggref *aggregate, List *columns)
{
	Node	   *result = mgrepl_expression(combination(aggregate), columns);

	/* A sum of bigint values is numeric. */
	return coerce_to_target_type(NULL, result, exprType(result), aggregate->aggtype, -1,
								 COERCION_EXPLICIT, COERCE_EXPLICIT_CAST, -1);
}
