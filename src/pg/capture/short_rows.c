/*
 * pg/capture/short_rows.c - see short_rows.h.
 *
 * The types are examined first, so a value is read only if it can be short.  Built-in types never
 * can, and cost no lookup.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/multirangetypes.h"
#include "utils/rangetypes.h"
#include "utils/rel.h"
#include "utils/typcache.h"

#include "pg/capture/short_rows.h"
#include "pg/writeset/ready.h"

static bool has_short_columns(TupleDesc columns);
static bool complete_value(Oid type, Datum *value);

/* Returns the type that a domain, array, range or multirange is made of, or InvalidOid. */
static Oid
inner_type(const TypeCacheEntry *type)
{
	switch (type->typtype)
	{
		case TYPTYPE_DOMAIN:
			return getBaseType(type->type_id);
		case TYPTYPE_RANGE:
			return get_range_subtype(type->type_id);
		case TYPTYPE_MULTIRANGE:
			return get_multirange_range(type->type_id);
		default:
			return IsTrueArrayType(type) ? type->typelem : InvalidOid;
	}
}

/* Can a value of this type be, or contain, a row that depends on a default in the catalog? */
static bool
can_be_short(Oid type)
{
	const TypeCacheEntry *entry;
	TupleDesc	columns;
	bool		result;

	if (type < FirstNormalObjectId)
		return false;
	check_stack_depth();
	entry = lookup_type_cache(type, 0);
	if (entry->typtype != TYPTYPE_COMPOSITE)
		return can_be_short(inner_type(entry));
	columns = lookup_rowtype_tupdesc(type, -1);
	result = (columns->constr != NULL && columns->constr->missing != NULL) ||
		has_short_columns(columns);
	ReleaseTupleDesc(columns);
	return result;
}

static inline bool
is_short_column(Form_pg_attribute column)
{
	return column->atttypid >= FirstNormalObjectId && column->attlen == -1 &&
		can_be_short(column->atttypid);
}

static bool
has_short_columns(TupleDesc columns)
{
	for (int i = 0; i < columns->natts; i++)
		if (is_short_column(TupleDescAttr(columns, i)))
			return true;
	return false;
}

/* This and the following functions return true if they have replaced a value. */
static bool
complete_columns(TupleDesc columns, Datum *values, const bool *nulls)
{
	bool		is_replaced = false;

	for (int i = 0; i < columns->natts; i++)
		if (!nulls[i] && is_short_column(TupleDescAttr(columns, i)))
			is_replaced |= complete_value(TupleDescAttr(columns, i)->atttypid, &values[i]);
	return is_replaced;
}

static bool
complete_row(Oid type, Datum *value)
{
	HeapTupleHeader header = DatumGetHeapTupleHeader(*value);
	HeapTupleData tuple = {.t_len = HeapTupleHeaderGetDatumLength(header),.t_data = header};
	TupleDesc	columns = lookup_rowtype_tupdesc(type, -1);
	Datum	   *values = palloc(columns->natts * sizeof(Datum));
	bool	   *nulls = palloc(columns->natts * sizeof(bool));
	bool		is_replaced;

	heap_deform_tuple(&tuple, columns, values, nulls);
	is_replaced = complete_columns(columns, values, nulls);
	for (int i = HeapTupleHeaderGetNatts(header); i < columns->natts; i++)
		is_replaced |= !nulls[i];
	if (is_replaced)
		*value = heap_copy_tuple_as_datum(heap_form_tuple(columns, values, nulls), columns);
	ReleaseTupleDesc(columns);
	return is_replaced;
}

static bool
complete_array(Oid element_type, Datum *value)
{
	ArrayType  *array = DatumGetArrayTypeP(*value);
	char		alignment = lookup_type_cache(element_type, 0)->typalign;
	Datum	   *values;
	bool	   *nulls;
	int			n;
	bool		is_replaced = false;

	deconstruct_array(array, element_type, -1, false, alignment, &values, &nulls, &n);
	for (int i = 0; i < n; i++)
		if (!nulls[i])
			is_replaced |= complete_value(element_type, &values[i]);
	if (is_replaced)
		*value = PointerGetDatum(construct_md_array(values, nulls, ARR_NDIM(array), ARR_DIMS(array),
													ARR_LBOUND(array), element_type, -1, false,
													alignment));
	return is_replaced;
}

static void
refuse_short_bounds(Oid type, const RangeType *range)
{
	TypeCacheEntry *entry = lookup_type_cache(type, TYPECACHE_RANGE_INFO);
	RangeBound	bounds[2];
	bool		is_empty;

	range_deserialize(entry, range, &bounds[0], &bounds[1], &is_empty);
	for (int i = 0; i < lengthof(bounds) && !is_empty; i++)
		if (!bounds[i].infinite && complete_value(entry->rngelemtype->type_id, &bounds[i].val))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("cannot replicate a range whose bound is a row that predates a column"),
					 errhint("Build the bound from its columns, as in ROW(OLD.*).")));
}

static void
refuse_short_ranges(Oid type, const MultirangeType *multirange)
{
	TypeCacheEntry *range_type = lookup_type_cache(type, TYPECACHE_MULTIRANGE_INFO)->rngtype;

	for (uint32 i = 0; i < multirange->rangeCount; i++)
		refuse_short_bounds(range_type->type_id, multirange_get_range(range_type, multirange, i));
}

static bool
complete_value(Oid type, Datum *value)
{
	const TypeCacheEntry *entry = lookup_type_cache(type, 0);

	check_stack_depth();
	switch (entry->typtype)
	{
		case TYPTYPE_COMPOSITE:
			return complete_row(type, value);
		case TYPTYPE_DOMAIN:
			return complete_value(inner_type(entry), value);
		case TYPTYPE_RANGE:
			refuse_short_bounds(type, DatumGetRangeTypeP(*value));
			return false;
		case TYPTYPE_MULTIRANGE:
			refuse_short_ranges(type, DatumGetMultirangeTypeP(*value));
			return false;
		default:
			return complete_array(inner_type(entry), value);
	}
}

void
mgrepl_short_rows_complete(Relation rel, TupleTableSlot *row)
{
	TupleDesc	columns = row->tts_tupleDescriptor;
	MemoryContext scratch;
	MemoryContext caller;
	Datum	   *values;

	if (likely(!has_short_columns(columns)) || !RelationIsPermanent(rel) ||
		!mgrepl_ddl_is_replicated_here())
		return;
	slot_getallattrs(row);
	scratch = AllocSetContextCreate(CurrentMemoryContext, "mgrepl short rows",
									ALLOCSET_DEFAULT_SIZES);
	caller = MemoryContextSwitchTo(scratch);
	values = palloc(columns->natts * sizeof(Datum));
	memcpy(values, row->tts_values, columns->natts * sizeof(Datum));
	if (complete_columns(columns, values, row->tts_isnull))
	{
		MemoryContextSwitchTo(row->tts_mcxt);
		ExecForceStoreHeapTuple(heap_form_tuple(columns, values, row->tts_isnull), row, true);
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(scratch);
}
