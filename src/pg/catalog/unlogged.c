/*
 * pg/catalog/unlogged.c - see unlogged.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "miscadmin.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/catalog/local_objects.h"
#include "pg/catalog/unlogged.h"
#include "pg/node/upgrade.h"
#include "pg/util/catalog_write.h"
#include "pg/util/compat.h"

static bool debug_keep_unlogged = false;

void
mgrepl_unlogged_define(void)
{
	DefineCustomBoolVariable("mgrepl.debug_keep_unlogged",
							 "Handles unlogged relations as during an upgrade from release 1.7.",
							 "This is for mgrepl's own tests.",
							 &debug_keep_unlogged, false, PGC_POSTMASTER,
							 GUC_NO_SHOW_ALL | GUC_NOT_IN_SAMPLE, NULL, NULL, NULL);
}

bool
mgrepl_unlogged_is_ruled_out(void)
{
	return mgrepl_upgrade_has_switched() && !debug_keep_unlogged;
}

static bool
is_exempt(Oid relid)
{
	ListCell   *cell;

	foreach(cell, mgrepl_local_entries_of_object(relid))
	{
		const MgLocalEntry *entry = lfirst(cell);

		if (entry->change == MG_LOCAL_CREATED && entry->object.classId == RelationRelationId &&
			entry->object.objectSubId == 0)
			return true;
	}
	return OidIsValid(getExtensionOfObject(RelationRelationId, relid));
}

static bool
is_pending(const FormData_pg_class *relation)
{
	Oid			table;
	int32		column;

	if (relation->relpersistence != RELPERSISTENCE_UNLOGGED || debug_keep_unlogged)
		return false;
	if (relation->relkind == RELKIND_RELATION || relation->relkind == RELKIND_PARTITIONED_TABLE)
		return !is_exempt(relation->oid);
	if (relation->relkind != RELKIND_SEQUENCE || is_exempt(relation->oid))
		return false;
	if (sequenceIsOwned(relation->oid, DEPENDENCY_AUTO, &table, &column) ||
		sequenceIsOwned(relation->oid, DEPENDENCY_INTERNAL, &table, &column))
		return !is_exempt(table);
	return true;
}

bool
mgrepl_unlogged_is_pending(Oid relid)
{
	HeapTuple	row = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	bool		result;

	if (!HeapTupleIsValid(row))
		return false;
	result = is_pending((Form_pg_class) GETSTRUCT(row));
	ReleaseSysCache(row);
	return result;
}

List *
mgrepl_unlogged_list_pending(void)
{
	Relation	catalog = table_open(RelationRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	List	   *sequences = NIL;
	List	   *tables = NIL;
	HeapTuple	row;

	while ((row = systable_getnext(scan)) != NULL)
	{
		const FormData_pg_class *relation = (Form_pg_class) GETSTRUCT(row);

		if (!is_pending(relation))
			continue;
		if (relation->relkind == RELKIND_SEQUENCE)
			sequences = lappend_oid(sequences, relation->oid);
		else
			tables = lappend_oid(tables, relation->oid);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return list_concat(sequences, tables);
}

/* Returns the ForeignKeyCacheInfo of each foreign key that references another pending table. */
static List *
pending_references(Oid relid)
{
	Relation	table;
	List	   *keys;
	ListCell   *cell;

	if (get_rel_relkind(relid) == RELKIND_SEQUENCE)
		return NIL;
	table = table_open(relid, AccessShareLock);
	keys = copyObject(RelationGetFKeyList(table));
	table_close(table, AccessShareLock);
	foreach(cell, keys)
	{
		Oid			referenced = lfirst_node(ForeignKeyCacheInfo, cell)->confrelid;

		if (referenced == relid || !mgrepl_unlogged_is_pending(referenced))
			keys = foreach_delete_current(keys, cell);
	}
	return keys;
}

List *
mgrepl_unlogged_references(Oid relid)
{
	List	   *constraints = NIL;
	ListCell   *cell;

	foreach(cell, pending_references(relid))
		constraints = lappend_oid(constraints, lfirst_node(ForeignKeyCacheInfo, cell)->conoid);
	return constraints;
}

static void
add_with_referenced(Oid relid, List **seen, List **ordered)
{
	ListCell   *cell;

	check_stack_depth();
	if (list_member_oid(*seen, relid))
		return;
	*seen = lappend_oid(*seen, relid);
	foreach(cell, pending_references(relid))
		add_with_referenced(lfirst_node(ForeignKeyCacheInfo, cell)->confrelid, seen, ordered);
	*ordered = lappend_oid(*ordered, relid);
}

List *
mgrepl_unlogged_with_referenced(Oid relid)
{
	List	   *seen = NIL;
	List	   *ordered = NIL;

	if (mgrepl_unlogged_is_pending(relid))
		add_with_referenced(relid, &seen, &ordered);
	return ordered;
}

bool
mgrepl_unlogged_has_rows(Oid relid)
{
	Relation	table = table_open(relid, NoLock);
	Snapshot	snapshot = RegisterSnapshot(GetLatestSnapshot());
	TupleTableSlot *row = table_slot_create(table, NULL);
	TableScanDesc scan = MgBeginScan(table, snapshot, 0, NULL);
	bool		found = table_scan_getnextslot(scan, ForwardScanDirection, row);

	ExecDropSingleTupleTableSlot(row);
	table_endscan(scan);
	UnregisterSnapshot(snapshot);
	table_close(table, NoLock);
	return found;
}

void
mgrepl_unlogged_convert_parent(Oid relid)
{
	Relation	table = table_open(relid, AccessExclusiveLock);
	Relation	catalog = table_open(RelationRelationId, RowExclusiveLock);
	ListCell   *cell;

	foreach(cell, lappend_oid(RelationGetIndexList(table), relid))
	{
		HeapTuple	row = SearchSysCacheCopy1(RELOID, ObjectIdGetDatum(lfirst_oid(cell)));

		if (!HeapTupleIsValid(row))
			elog(ERROR, "cache lookup failed for relation %u", lfirst_oid(cell));
		((Form_pg_class) GETSTRUCT(row))->relpersistence = RELPERSISTENCE_PERMANENT;
		mgrepl_catalog_update(catalog, &row->t_self, row);
	}
	table_close(catalog, RowExclusiveLock);
	table_close(table, NoLock);
	CommandCounterIncrement();
}
