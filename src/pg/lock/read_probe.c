/*
 * pg/lock/read_probe.c - proves that a scan reads only rows with certain values of a key.
 *
 * A probe is a key with one expression for each column.  The expressions are evaluated a second
 * time, beside the scan, which the application must not notice.  They must therefore be immutable.
 * An index scan always evaluates its index conditions, but a filter may never reach a clause, so
 * expressions from a filter must also be unable to raise an error.
 */
#include "postgres.h"

#include "executor/executor.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/clauses.h"
#include "optimizer/optimizer.h"
#include "utils/array.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "pg/capture/keys.h"
#include "pg/capture/relation.h"
#include "pg/capture/value_keys.h"
#include "pg/lock/read_probe.h"
#include "pg/shortcut/bounds.h"

/* A clause "column = value" or "column = ANY (value)" */
typedef struct Equality
{
	AttrNumber	attnum;
	Oid			opno;
	Oid			collation;
	bool		column_is_left;
	bool		is_array;
	Expr	   *value;
	ExprState  *state;			/* set when a probe uses the clause */
} Equality;

typedef struct ProbeColumn
{
	Equality   *equality;
	struct MgKeyColumn *hasher;
} ProbeColumn;

typedef struct Probe
{
	const MgLookupKey *key;
	bool		by_value;		/* the key is an indexed column */
	ProbeColumn columns[FLEXIBLE_ARRAY_MEMBER];
} Probe;

struct MgProbes
{
	ScanState  *scan;
	List	   *keys;			/* an MgLookupKey for each unique key of the table */
	List	   *indexed;		/* the same for its indexed columns, once those are considered */
	List	   *probes;			/* each row of the result matches one of them */
	Bitmapset  *params;			/* the PARAM_EXEC parameters in their expressions */
};

/* The values of one probe column */
typedef struct Values
{
	int			n;
	Datum	   *datums;
	bool	   *nulls;
} Values;

/* ---- clauses ---- */

static bool
can_fail(Oid function, void *context)
{
	return !get_func_leakproof(function);
}

/* A tree walker that accepts only known nodes.  The context points to "in_filter". */
static bool
is_unsafe_value(Node *node, void *context)
{
	if (node == NULL || IsA(node, Const))
		return false;
	if (IsA(node, Param))
		return ((Param *) node)->paramkind != PARAM_EXTERN &&
			((Param *) node)->paramkind != PARAM_EXEC;
	if (IsA(node, FuncExpr) || IsA(node, OpExpr))
	{
		if (*(bool *) context && check_functions_in_node(node, can_fail, NULL))
			return true;
	}
	else if (IsA(node, ArrayExpr))
	{
		if (((ArrayExpr *) node)->multidims)
			return true;
	}
	else if (IsA(node, ArrayCoerceExpr))
	{
		ArrayCoerceExpr *coerce = (ArrayCoerceExpr *) node;

		return !IsA(coerce->elemexpr, RelabelType) ||
			!IsA(((RelabelType *) coerce->elemexpr)->arg, CaseTestExpr) ||
			is_unsafe_value((Node *) coerce->arg, context);
	}
	else if (!IsA(node, RelabelType) && !IsA(node, List))
		return true;
	return expression_tree_walker(node, is_unsafe_value, context);
}

/* Returns NULL if the clause has another form.  The operator is checked later. */
static Equality *
equality_of(const ScanState *scan, const Node *clause, bool in_filter)
{
	Equality	found = {0};
	Equality   *result;
	List	   *args;

	if (IsA(clause, OpExpr))
	{
		const OpExpr *op = (const OpExpr *) clause;

		found = (Equality) {.opno = op->opno,.collation = op->inputcollid};
		args = op->args;
	}
	else if (IsA(clause, ScalarArrayOpExpr) && ((const ScalarArrayOpExpr *) clause)->useOr)
	{
		const ScalarArrayOpExpr *op = (const ScalarArrayOpExpr *) clause;

		found = (Equality) {.opno = op->opno,.collation = op->inputcollid,.is_array = true};
		args = op->args;
	}
	else
		return NULL;
	if (list_length(args) != 2)
		return NULL;

	found.attnum = mgrepl_column_of_scan((const Scan *) scan->ps.plan, linitial(args));
	found.column_is_left = found.attnum != 0;
	if (!found.column_is_left && !found.is_array)
		found.attnum = mgrepl_column_of_scan((const Scan *) scan->ps.plan, lsecond(args));
	found.value = found.column_is_left ? lsecond(args) : linitial(args);
	if (found.attnum == 0 || is_unsafe_value((Node *) found.value, &in_filter) ||
		contain_mutable_functions((Node *) found.value))
		return NULL;
	result = palloc(sizeof(Equality));
	*result = found;
	return result;
}

/* Returns a new list of the given equalities and those among the clauses. */
static List *
with_equalities(const List *given, const ScanState *scan, const List *clauses, bool in_filter)
{
	List	   *equalities = list_copy(given);
	ListCell   *cell;

	foreach(cell, clauses)
	{
		Equality   *equality = equality_of(scan, lfirst(cell), in_filter);

		if (equality != NULL)
			equalities = lappend(equalities, equality);
	}
	return equalities;
}

/* ---- probes ---- */

static bool
find_column(const MgLookupKey *key, int i, const List *equalities, ProbeColumn *column)
{
	ListCell   *cell;

	foreach(cell, equalities)
	{
		Equality   *equality = lfirst(cell);
		Oid			type = exprType((Node *) equality->value);

		if (equality->attnum != key->attnums[i])
			continue;
		column->equality = equality;
		column->hasher = mgrepl_keys_comparand(key, i, equality->opno, equality->collation,
											   equality->column_is_left,
											   equality->is_array ? get_base_element_type(type) :
											   type);
		if (column->hasher != NULL)
			return true;
	}
	return false;
}

/* Returns a probe for the first of the keys whose columns the equalities fix, or NULL. */
static Probe *
match_key(const List *keys, const List *equalities, bool by_value)
{
	ListCell   *cell;

	foreach(cell, keys)
	{
		const MgLookupKey *key = lfirst(cell);
		Probe	   *probe = palloc(sizeof(Probe) + key->n_columns * sizeof(ProbeColumn));
		int			i = 0;

		probe->key = key;
		probe->by_value = by_value;
		while (i < key->n_columns && find_column(key, i, equalities, &probe->columns[i]))
			i++;
		if (i == key->n_columns)
			return probe;
		pfree(probe);
	}
	return NULL;
}

/*
 * Among several indexed columns, the earliest equality decides.  In an index scan, that is the one
 * on the first column of the index that the planner has chosen.
 */
static Probe *
find_probe(const MgProbes *probes, const List *equalities)
{
	Probe	   *probe = match_key(probes->keys, equalities, false);
	ListCell   *cell;

	foreach(cell, equalities)
		if (probe == NULL && probes->indexed != NIL)
			probe = match_key(probes->indexed, list_make1(lfirst(cell)), true);
	return probe;
}

/* Returns one probe for each arm of an OR clause, or NIL.  The equalities hold beside it. */
static List *
find_probes_of_arms(const MgProbes *probes, const BoolExpr *clause, const List *equalities)
{
	List	   *found = NIL;
	ListCell   *cell;

	foreach(cell, clause->args)
	{
		List	   *arm = make_ands_implicit(lfirst(cell));
		List	   *of_arm = with_equalities(equalities, probes->scan, arm, true);
		Probe	   *probe = find_probe(probes, of_arm);

		if (probe == NULL)
			return NIL;
		found = lappend(found, probe);
	}
	return found;
}

static List *
find_probes(const MgProbes *probes, const List *clauses, const List *equalities)
{
	Probe	   *probe = find_probe(probes, equalities);
	List	   *found = probe != NULL ? list_make1(probe) : NIL;
	ListCell   *cell;

	foreach(cell, clauses)
		if (found == NIL && is_orclause(lfirst(cell)))
			found = find_probes_of_arms(probes, lfirst(cell), equalities);
	return found;
}

/* Tries the index conditions alone, and then together with the scan's filter. */
static List *
find_probes_of_scan(const MgProbes *probes, const List *clauses)
{
	List	   *filter = probes->scan->ps.plan->qual;
	List	   *equalities = with_equalities(NIL, probes->scan, clauses, false);
	List	   *found = find_probes(probes, clauses, equalities);

	/* A filter also sees the rows that it rejects, so it must have no side effects. */
	if (found != NIL || contain_volatile_functions((Node *) filter) ||
		contain_subplans((Node *) filter))
		return found;
	return find_probes(probes, list_concat_copy(clauses, filter),
					   with_equalities(equalities, probes->scan, filter, true));
}

static bool
collect_params(Node *node, void *context)
{
	Bitmapset **params = context;

	if (node == NULL)
		return false;
	if (IsA(node, Param) && ((Param *) node)->paramkind == PARAM_EXEC)
		*params = bms_add_member(*params, ((Param *) node)->paramid);
	return expression_tree_walker(node, collect_params, context);
}

static void
prepare(MgProbes *probes, const Probe *probe)
{
	for (int i = 0; i < probe->key->n_columns; i++)
	{
		Equality   *equality = probe->columns[i].equality;

		if (equality->state != NULL)
			continue;
		equality->state = ExecInitExpr(equality->value, &probes->scan->ps);
		(void) collect_params((Node *) equality->value, (void *) &probes->params);
	}
}

MgProbes *
mgrepl_probes_build(ScanState *scan)
{
	const Plan *plan = scan->ps.plan;
	Relation	rel = scan->ss_currentRelation;
	List	   *clauses = NIL;
	MgRelInfo  *info;
	MgProbes   *probes;
	ListCell   *cell;

	if (IsA(plan, IndexScan))
		clauses = ((const IndexScan *) plan)->indexqualorig;
	else if (IsA(plan, IndexOnlyScan))
		clauses = ((const IndexOnlyScan *) plan)->recheckqual;
	else if (IsA(plan, BitmapHeapScan))
		clauses = ((const BitmapHeapScan *) plan)->bitmapqualorig;
	else if (!IsA(plan, SeqScan))
		return NULL;
	if (clauses == NIL && plan->qual == NIL)
		return NULL;

	probes = palloc0(sizeof(MgProbes));
	probes->scan = scan;
	info = mgrepl_relation_get(rel);
	probes->keys = mgrepl_keys_lookups(info->keys, rel);
	probes->probes = find_probes_of_scan(probes, clauses);

	/* A unique key covers fewer rows than an indexed column, even if only the filter has it. */
	if (probes->probes == NIL)
		probes->indexed = mgrepl_value_keys_lookups(info, rel);
	if (probes->indexed != NIL)
		probes->probes = find_probes_of_scan(probes, clauses);

	foreach(cell, probes->probes)
		prepare(probes, lfirst(cell));
	return probes->probes != NIL ? probes : NULL;
}

/* ---- execution ---- */

static Values
evaluate(const Equality *equality, ExprContext *econtext)
{
	Values		values = {1, palloc(sizeof(Datum)), palloc(sizeof(bool))};

	values.datums[0] = ExecEvalExpr(equality->state, econtext, values.nulls);
	if (equality->is_array && !values.nulls[0])
	{
		ArrayType  *array = DatumGetArrayTypeP(values.datums[0]);
		int16		len;
		bool		byval;
		char		align;

		get_typlenbyvalalign(ARR_ELEMTYPE(array), &len, &byval, &align);
		deconstruct_array(array, ARR_ELEMTYPE(array), len, byval, align,
						  &values.datums, &values.nulls, &values.n);
	}
	return values;
}

/* Adds each combination of the columns' values.  The operators are strict: NULL matches no row. */
static void
record_probe(const Probe *probe, ExprContext *econtext, MgReadTable *table, MgReadWhen when)
{
	Values		values[INDEX_MAX_KEYS];
	int			n_columns = probe->key->n_columns;
	int64		combinations = 1;

	for (int i = 0; i < n_columns; i++)
	{
		values[i] = evaluate(probe->columns[i].equality, econtext);
		combinations *= values[i].n;
		if (combinations > MG_READ_KEYS_MAX)
		{
			mgrepl_read_set_add_whole(table, when);
			return;
		}
	}
	for (int64 combination = 0; combination < combinations; combination++)
	{
		uint64		hash = probe->key->seed;
		int64		rest = combination;
		int			i;

		for (i = 0; i < n_columns; i++)
		{
			int64		at = rest % values[i].n;

			if (values[i].nulls[at])
				break;
			hash = mgrepl_keys_add_value(hash, probe->columns[i].hasher, values[i].datums[at]);
			rest /= values[i].n;
		}
		if (i < n_columns)
			continue;
		if (probe->by_value)
			mgrepl_read_set_add_value(table, probe->key->seed, hash, when);
		else
			mgrepl_read_set_add_key(table, hash, when);
	}
}

void
mgrepl_probes_record(const MgProbes *probes, MgReadTable *table, MgReadWhen when)
{
	ExprContext *econtext = probes->scan->ps.ps_ExprContext;
	MemoryContext caller;
	ListCell   *cell;
	int			param = -1;

	while ((param = bms_next_member(probes->params, param)) >= 0)
		if (econtext->ecxt_param_exec_vals[param].execPlan != NULL)
		{
			mgrepl_read_set_add_whole(table, when);
			return;
		}

	/* The context is not reset here, because the row that the scan has returned may be in it. */
	caller = MemoryContextSwitchTo(econtext->ecxt_per_tuple_memory);
	foreach(cell, probes->probes)
		record_probe(lfirst(cell), econtext, table, when);
	MemoryContextSwitchTo(caller);
}
