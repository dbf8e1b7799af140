/*
 * pg/capture/wide_values.c - see wide_values.h.
 */
#include "postgres.h"

#include "catalog/pg_type.h"
#include "utils/lsyscache.h"

#include "core/base.h"
#include "pg/capture/wide_values.h"
#include "pg/node/shmem.h"

MgWidth
mgrepl_width_of_type(Oid type)
{
	switch (getBaseType(type))
	{
		case INT2OID:
		case INT4OID:
			return MG_WIDTH_NARROW;
		case INT8OID:
		case TIMEOID:
		case TIMESTAMPOID:
		case TIMESTAMPTZOID:
		case PG_LSNOID:
		case XID8OID:
			return MG_WIDTH_WIDE;
		default:
			return MG_WIDTH_OTHER;
	}
}

/* An extension can add a type to the family of bigint.  Its function folds every value. */
bool
mgrepl_widths_agree(MgWidth a, MgWidth b)
{
	return a == b || a == MG_WIDTH_NARROW || b == MG_WIDTH_NARROW ||
		mgrepl_shared->predates_wide_hashes;
}

bool
mgrepl_wide_value_hash(Datum value, uint64 *hash)
{
	int64		number = DatumGetInt64(value);

	if (number == (int32) number || mgrepl_shared->predates_wide_hashes)
		return false;
	*hash = mg_mix64((uint64) number);
	return true;
}
