/*
 * pg/lock/duplicates.c - see duplicates.h.
 *
 * The search uses a dirty snapshot, as PostgreSQL's own check does.  It therefore sees all commits,
 * and takes no predicate lock.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/tableam.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/lock/duplicates.h"
#include "pg/util/compat.h"

static void
init_scan_key(ScanKey key, Relation index, const MgAddedValue *value, int column)
{
	Oid			type = index->rd_opcintype[column];
	Oid			equal = get_opfamily_member(index->rd_opfamily[column], type, type,
											BTEqualStrategyNumber);

	ScanKeyEntryInitialize(key, value->isnull[column] ? SK_ISNULL | SK_SEARCHNULL : 0,
						   (AttrNumber) (column + 1), BTEqualStrategyNumber, InvalidOid,
						   index->rd_indcollation[column], get_opcode(equal),
						   value->values[column]);
}

static bool
index_has_value(Relation rel, Relation index, const MgAddedValue *value)
{
	int			n_columns = IndexRelationGetNumberOfKeyAttributes(index);
	TupleTableSlot *row = table_slot_create(rel, NULL);
	ScanKeyData keys[INDEX_MAX_KEYS];
	SnapshotData dirty = {0};
	IndexScanDesc scan;
	bool		is_found;

	InitDirtySnapshot(dirty);
	for (int i = 0; i < n_columns; i++)
		init_scan_key(&keys[i], index, value, i);
	scan = MgIndexBeginScan(rel, index, &dirty, n_columns);
	index_rescan(scan, keys, n_columns, NULL, 0);
	is_found = index_getnext_slot(scan, ForwardScanDirection, row);
	index_endscan(scan);
	ExecDropSingleTupleTableSlot(row);
	return is_found && !TransactionIdIsValid(dirty.xmin) && !TransactionIdIsValid(dirty.xmax);
}

bool
mgrepl_is_duplicate(Relation rel, const MgAddedValue *value)
{
	Relation	index = index_open(value->index, RowExclusiveLock);
	bool		is_duplicate = index->rd_index->indisvalid && index->rd_index->indimmediate &&
		index_has_value(rel, index, value);

	index_close(index, RowExclusiveLock);
	return is_duplicate;
}
