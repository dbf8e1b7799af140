/*
 * pg/writeset/tree_keys.c - see tree_keys.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/pg_inherits.h"
#include "utils/fmgroids.h"

#include "pg/writeset/key_hash.h"
#include "pg/writeset/tree_keys.h"

/* Appends the parents that the list lacks.  Several paths can lead to one ancestor. */
static List *
with_parents(List *relids, Oid relid)
{
	Relation	inherits = table_open(InheritsRelationId, AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&key, Anum_pg_inherits_inhrelid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(relid));
	scan = systable_beginscan(inherits, InheritsRelidSeqnoIndexId, true, NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		relids = list_append_unique_oid(relids, ((Form_pg_inherits) GETSTRUCT(tuple))->inhparent);
	systable_endscan(scan);
	table_close(inherits, AccessShareLock);
	return relids;
}

List *
mgrepl_tree_ancestors(Oid relid)
{
	List	   *ancestors = relid >= FirstNormalObjectId ? with_parents(NIL, relid) : NIL;

	for (int i = 0; i < list_length(ancestors); i++)
		ancestors = with_parents(ancestors, list_nth_oid(ancestors, i));
	return ancestors;
}

List *
mgrepl_tree_tops(const List *relids)
{
	List	   *tops = NIL;
	ListCell   *cell;

	foreach(cell, relids)
	{
		List	   *ancestors = mgrepl_tree_ancestors(lfirst_oid(cell));
		bool		is_top = true;

		for (int i = 0; is_top && i < list_length(ancestors); i++)
			is_top = !list_member_oid(relids, list_nth_oid(ancestors, i));
		if (is_top)
			tops = lappend_oid(tops, lfirst_oid(cell));
		list_free(ancestors);
	}
	return tops;
}

mg_key
mgrepl_tree_key(Oid relid, mg_key_strength strength)
{
	return mg_key_make(mgrepl_ddl_table_key(relid), strength);
}

mg_key
mgrepl_tree_children_key(Oid relid, mg_key_strength strength)
{
	return mg_key_make(mgrepl_hash_text("children", mgrepl_ddl_table_key(relid)), strength);
}

mg_key
mgrepl_tree_writers_key(uint64 table, mg_key_strength strength)
{
	return mg_key_make(mgrepl_hash_text("writers", mg_key_get_hash(table)), strength);
}

mg_key
mgrepl_tree_lockers_key(Oid relid, mg_key_strength strength)
{
	return mg_key_make(mgrepl_hash_text("lockers", mgrepl_ddl_table_key(relid)), strength);
}

mg_key *
mgrepl_tree_keys_of_writer(Oid relid, uint32 *n)
{
	List	   *tables = lcons_oid(relid, mgrepl_tree_ancestors(relid));
	mg_key	   *keys = palloc((2 * list_length(tables) + 2) * sizeof(mg_key));
	ListCell   *cell;

	*n = 0;
	foreach(cell, tables)
	{
		mg_key		key = mgrepl_tree_key(lfirst_oid(cell), MG_KEY_KEY_SHARE);

		keys[(*n)++] = key;
		keys[(*n)++] = mgrepl_tree_writers_key(key, MG_KEY_KEY_SHARE);
	}
	list_free(tables);
	return keys;
}

mg_key *
mgrepl_tree_add_ancestors(mg_key *keys, uint32 *n, Oid relid, mg_key_strength strength)
{
	List	   *ancestors = mgrepl_tree_ancestors(relid);
	Size		bytes = (*n + list_length(ancestors) + 2) * sizeof(mg_key);
	ListCell   *cell;

	keys = keys != NULL ? repalloc(keys, bytes) : palloc(bytes);
	foreach(cell, ancestors)
		keys[(*n)++] = mgrepl_tree_key(lfirst_oid(cell), strength);
	list_free(ancestors);
	return keys;
}
