/*
 * pg/util/catalog_write.c - see catalog_write.h.
 */
#include "postgres.h"

#include "catalog/indexing.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/util/catalog_write.h"

/*
 * This is the snapshot of a catalog scan.  Unlike the transaction's snapshot, it does not fix what
 * a later query sees, and starts no wait for current reads.
 */
Snapshot
mgrepl_catalog_register_snapshot(Relation catalog)
{
	return RegisterSnapshot(GetCatalogSnapshot(RelationGetRelid(catalog)));
}

void
mgrepl_catalog_insert(Relation catalog, HeapTuple row)
{
	Snapshot	snapshot = mgrepl_catalog_register_snapshot(catalog);

	CatalogTupleInsert(catalog, row);
	UnregisterSnapshot(snapshot);
}

void
mgrepl_catalog_update(Relation catalog, ItemPointer old, HeapTuple row)
{
	Snapshot	snapshot = mgrepl_catalog_register_snapshot(catalog);

	CatalogTupleUpdate(catalog, old, row);
	UnregisterSnapshot(snapshot);
}

void
mgrepl_catalog_delete(Relation catalog, ItemPointer old)
{
	Snapshot	snapshot = mgrepl_catalog_register_snapshot(catalog);

	CatalogTupleDelete(catalog, old);
	UnregisterSnapshot(snapshot);
}
