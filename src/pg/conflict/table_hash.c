/*
 * pg/conflict/table_hash.c - see table_hash.h.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/transam.h"
#include "catalog/pg_class.h"
#include "utils/lsyscache.h"

#include "pg/conflict/table_hash.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/tree_keys.h"

typedef struct TableHash
{
	uint64		hash;
	Oid			relid;
} TableHash;

static uint64
writers_hash(uint64 table)
{
	return mg_key_get_hash(mgrepl_tree_writers_key(table, MG_KEY_UPDATE));
}

/* Calls the function with both hashes of each table.  It does not fill the cache of pg_class. */
static void
scan_tables(void (*take) (const TableHash *table, void *arg), void *arg)
{
	Relation	classes = table_open(RelationRelationId, AccessShareLock);
	TableScanDesc scan = table_beginscan_catalog(classes, 0, NULL);
	HeapTuple	tuple;

	while ((tuple = heap_getnext(scan, ForwardScanDirection)) != NULL)
	{
		const FormData_pg_class *class = (Form_pg_class) GETSTRUCT(tuple);
		char	   *schema;
		uint64		hash;

		if (class->oid < FirstNormalObjectId || class->relkind == RELKIND_INDEX ||
			(schema = get_namespace_name(class->relnamespace)) == NULL)
			continue;
		hash = mg_key_get_hash(mgrepl_key_hash_table(schema, NameStr(class->relname)));
		pfree(schema);
		take(&(TableHash) {hash, class->oid}, arg);
		take(&(TableHash) {writers_hash(hash), class->oid}, arg);
	}
	table_endscan(scan);
	table_close(classes, AccessShareLock);
}

static void
enter_table(const TableHash *table, void *arg)
{
	*(TableHash *) hash_search(arg, &table->hash, HASH_ENTER, NULL) = *table;
}

HTAB *
mgrepl_table_hashes(void)
{
	HASHCTL		ctl = {
		.keysize = sizeof(uint64),.entrysize = sizeof(TableHash),.hcxt = CurrentMemoryContext
	};
	HTAB	   *hashes = hash_create("mgrepl tables", 256, &ctl,
									 HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);

	scan_tables(enter_table, hashes);
	return hashes;
}

Oid
mgrepl_table_hashes_find(HTAB *hashes, uint64 hash)
{
	const TableHash *table = hash_search(hashes, &hash, HASH_FIND, NULL);

	return table != NULL ? table->relid : InvalidOid;
}

static void
match_table(const TableHash *table, void *arg)
{
	TableHash  *wanted = arg;

	if (table->hash == wanted->hash)
		wanted->relid = table->relid;
}

Oid
mgrepl_table_by_hash(uint64 hash, Oid guess)
{
	uint64		guessed = OidIsValid(guess) ? mg_key_get_hash(mgrepl_ddl_table_key(guess)) : 0;
	TableHash	wanted = {hash, InvalidOid};

	if (guessed != 0 && (guessed == hash || writers_hash(guessed) == hash))
		return guess;
	scan_tables(match_table, &wanted);
	return wanted.relid;
}
