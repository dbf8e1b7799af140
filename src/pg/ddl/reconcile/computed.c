/*
 * pg/ddl/reconcile/computed.c - see computed.h.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/catalog/row_hash.h"
#include "pg/ddl/reconcile/computed.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/writeset/value.h"

/* ---- values ---- */

bool
mgrepl_hasher_init(MgHasher *hasher, Oid declared)
{
	Oid			type = getBaseType(declared);
	Oid			function;
	bool		is_varlena;

	hasher->codec = mgrepl_codec_build(type);

	/* The bytes of an extension's type may include uninitialized padding. */
	hasher->as_text = mgrepl_codec_needs(hasher->codec) != 0 ||
		(type >= FirstNormalObjectId && get_typtype(type) == TYPTYPE_BASE);
	if (hasher->as_text)
	{
		getTypeOutputInfo(type, &function, &is_varlena);
		fmgr_info(function, &hasher->output);
	}
	return !mgrepl_codec_names_objects(hasher->codec);
}

static char *
neutral_text(MgHasher *hasher, Datum value)
{
	char	   *text;

	if (mgrepl_codec_needs(hasher->codec) == 0)
		return OutputFunctionCall(&hasher->output, value);
	MG_RUN_WITH_SETTINGS(MG_RUN_UNDO_SETS);
	{
		mgrepl_value_set_neutral(mgrepl_codec_needs(hasher->codec));
		text = OutputFunctionCall(&hasher->output, value);
	}
	MG_END_RUN();
	return text;
}

uint64
mgrepl_hasher_mix(uint64 hash, MgHasher *hasher, Datum value, bool isnull)
{
	StringInfoData bytes;

	if (isnull)
		return mgrepl_mix_text(hash, NULL);
	if (!hasher->as_text)
	{
		initStringInfo(&bytes);
		mgrepl_value_put(hasher->codec, &bytes, value);
		return mgrepl_mix_bytes(hash, bytes.data, bytes.len);
	}
	return mgrepl_mix_text(hash, neutral_text(hasher, value));
}

/* ---- tables ---- */

static bool
has_replicated_rows(Oid relid)
{
	char		kind = get_rel_relkind(relid);

	return (kind == RELKIND_RELATION || kind == RELKIND_MATVIEW) &&
		get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT;
}

/* Returns the sum of the hashes of a column's current values. */
static uint64
sum_column(Relation table, AttrNumber attnum, MgHasher *hasher)
{
	MemoryContext row_context = AllocSetContextCreate(CurrentMemoryContext, "mgrepl row hash",
													  ALLOCSET_DEFAULT_SIZES);
	TupleTableSlot *slot = table_slot_create(table, NULL);
	TableScanDesc scan;
	uint64		sum = 0;

	PushActiveSnapshot(GetLatestSnapshot());
	scan = MgBeginScan(table, GetActiveSnapshot(), 0, NULL);
	while (table_scan_getnextslot(scan, ForwardScanDirection, slot))
	{
		MemoryContext caller = MemoryContextSwitchTo(row_context);
		bool		isnull;
		Datum		value = slot_getattr(slot, attnum, &isnull);

		CHECK_FOR_INTERRUPTS();
		sum += mgrepl_hasher_mix(0, hasher, value, isnull);
		MemoryContextSwitchTo(caller);
		MemoryContextReset(row_context);
	}
	table_endscan(scan);
	PopActiveSnapshot();
	ExecDropSingleTupleTableSlot(slot);
	MemoryContextDelete(row_context);
	return sum;
}

bool
mgrepl_computed_column(Oid relid, AttrNumber attnum, uint64 *hash)
{
	MgHasher	hasher;
	Relation	table;

	if (!has_replicated_rows(relid) || !mgrepl_hasher_init(&hasher, get_atttype(relid, attnum)))
		return false;
	table = table_open(relid, AccessShareLock);
	*hash = sum_column(table, attnum, &hasher);
	table_close(table, AccessShareLock);
	return true;
}

bool
mgrepl_computed_missing_value(Oid relid, AttrNumber attnum, uint64 *hash)
{
	MgHasher	hasher;
	Relation	table;
	Datum		value;
	bool		isnull;

	if (!has_replicated_rows(relid) || !mgrepl_hasher_init(&hasher, get_atttype(relid, attnum)))
		return false;
	table = table_open(relid, AccessShareLock);
	value = getmissingattr(RelationGetDescr(table), attnum, &isnull);
	*hash = mgrepl_hasher_mix(0, &hasher, value, isnull);
	table_close(table, AccessShareLock);
	return true;
}
