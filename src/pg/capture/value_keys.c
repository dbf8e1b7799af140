/*
 * pg/capture/value_keys.c - see value_keys.h.
 *
 * The indexes only select the columns that are worth hashing.  A key depends on the column alone,
 * so a partial or invalid index counts like any other, and a stale list of indexes does no harm.
 *
 * The columns are described at the first SERIALIZABLE use of a table's description, so that other
 * isolation levels pay nothing.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "catalog/pg_am.h"
#include "catalog/pg_index.h"
#include "storage/lwlock.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/capture/keys.h"
#include "pg/capture/value_keys.h"
#include "pg/catalog/fingerprint.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/open_writeset.h"

struct MgValueKeys
{
	List	   *indexed;		/* an MgLookupKey for each indexed column */
	int			n_others;
	uint64		others[FLEXIBLE_ARRAY_MEMBER];	/* the hashes of the other columns' keys */
};

/* ---- the numbers of writers ---- */

mg_key
mgrepl_writer_key(uint64 hash, int number, mg_key_strength strength)
{
	MG_ASSERT(number >= 0 && number < MG_MEMBERS_MAX);
	return mg_key_make(mg_mix64(mg_key_get_hash(hash) + 1 + number), strength);
}

int
mgrepl_writer_number(void)
{
	static uint64 writeset = 0;
	static int	number = -1;
	MgShared   *s = mgrepl_shared;

	if (writeset == mgrepl_writeset_number)
		return number;
	writeset = mgrepl_writeset_number;
	number = -1;
	LWLockAcquire(s->status_lock, LW_SHARED);
	for (uint32 i = 0; i < s->n_members && i < MG_MEMBERS_MAX; i++)
		if (s->members[i].self)
			number = (int) i;
	LWLockRelease(s->status_lock);
	return number;
}

int
mgrepl_writer_count(void)
{
	int			count;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	count = (int) Min(mgrepl_shared->n_members, MG_MEMBERS_MAX);
	LWLockRelease(mgrepl_shared->status_lock);
	return count;
}

/* ---- the columns of a table ---- */

/*
 * Returns the first column of a B-tree index, or 0.  A unique key of one column is left out,
 * because reads by that key are certified by row.
 */
static AttrNumber
first_column(Oid indexoid)
{
	HeapTuple	tuple;
	Form_pg_index index;
	AttrNumber	attnum;

	if (GetSysCacheOid1(RELOID, Anum_pg_class_relam, ObjectIdGetDatum(indexoid)) != BTREE_AM_OID)
		return 0;
	tuple = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(indexoid));
	if (!HeapTupleIsValid(tuple))
		return 0;
	index = (Form_pg_index) GETSTRUCT(tuple);
	attnum = index->indkey.values[0];
	if (index->indisunique && index->indnkeyatts == 1 &&
		heap_attisnull(tuple, Anum_pg_index_indpred, NULL))
		attnum = 0;
	ReleaseSysCache(tuple);
	return attnum;
}

static Bitmapset *
first_columns(Relation rel)
{
	List	   *indexes = RelationGetIndexList(rel);
	Bitmapset  *columns = NULL;
	ListCell   *cell;

	foreach(cell, indexes)
	{
		AttrNumber	attnum = first_column(lfirst_oid(cell));

		if (attnum > 0)
			columns = bms_add_member(columns, attnum);
	}
	list_free(indexes);
	return columns;
}

/* Returns NULL if the column's values cannot be hashed, or if other nodes may lack the column. */
static MgLookupKey *
describe_indexed(Form_pg_attribute att, uint64 seed)
{
	struct MgKeyColumn *hasher = mgrepl_column_is_sent(att) ? mgrepl_keys_hasher(att) : NULL;
	MgLookupKey *key;

	if (hasher == NULL)
		return NULL;
	key = palloc(sizeof(MgLookupKey));
	*key = (MgLookupKey) {.seed = seed,.n_columns = 1,.attnums = {att->attnum},.columns = hasher};
	return key;
}

void
mgrepl_value_keys_describe(MgRelInfo *info, Relation rel)
{
	TupleDesc	desc = RelationGetDescr(rel);
	uint64		table;
	Bitmapset  *first;
	MemoryContext caller;
	MgValueKeys *keys;

	if (info->value_keys != NULL)
		return;
	table = mgrepl_hash_text("value", mgrepl_keys_table(info->keys));

	/* Commit tokens share their first column, and their writers must never conflict. */
	first = info->uses_reserve ? NULL : first_columns(rel);

	caller = MemoryContextSwitchTo(info->cxt);
	keys = palloc0(sizeof(MgValueKeys) + desc->natts * sizeof(uint64));
	for (int i = 0; i < desc->natts; i++)
	{
		Form_pg_attribute att = TupleDescAttr(desc, i);
		uint64		seed = mgrepl_hash_text(NameStr(att->attname), table);
		MgLookupKey *key = bms_is_member(att->attnum, first) ? describe_indexed(att, seed) : NULL;

		if (key != NULL)
			keys->indexed = lappend(keys->indexed, key);
		else if (!att->attisdropped)
			keys->others[keys->n_others++] = seed;
	}
	MemoryContextSwitchTo(caller);
	bms_free(first);
	info->value_keys = keys;
}

List *
mgrepl_value_keys_lookups(MgRelInfo *info, Relation rel)
{
	mgrepl_value_keys_describe(info, rel);
	return info->value_keys->indexed;
}

/* ---- writers ---- */

static void
add_value_key(const MgLookupKey *key, TupleTableSlot *row, int number)
{
	uint64		hash;

	if (mgrepl_keys_lookup_row(key, row, &hash))
		mgrepl_capture_key(mgrepl_writer_key(hash, number, MG_KEY_NO_KEY_UPDATE));
}

void
mgrepl_value_keys_write(const MgValueKeys *keys, Relation rel, TupleTableSlot *row,
						TupleTableSlot *new)
{
	int			number = mgrepl_writer_number();
	ListCell   *cell;

	/* In these cases the transaction writes by table. */
	if (number < 0 || keys == NULL)
		return;
	foreach(cell, keys->indexed)
	{
		const MgLookupKey *key = lfirst(cell);

		add_value_key(key, row, number);
		if (new == NULL)
			continue;
		slot_getsomeattrs(new, key->attnums[0]);
		if (!mgrepl_keys_same(rel, key->attnums[0], row, new))
			add_value_key(key, new, number);
	}
}

/* In PostgreSQL 15, RESET can change the isolation level of a transaction that has written. */
bool
mgrepl_value_keys_are_known(void)
{
	for (uint32 i = 0; i < mgrepl_open.at.n_tables; i++)
		if (mgrepl_open.tables[i].info.value_keys == NULL)
			return false;
	return true;
}

/* A table whose description has changed is listed once for each description. */
uint32
mgrepl_value_keys_of_columns(mg_key *to)
{
	int			number = mgrepl_writer_number();
	uint32		n = 0;

	for (uint32 i = 0; i < mgrepl_open.at.n_tables; i++)
	{
		const MgValueKeys *keys = mgrepl_open.tables[i].info.value_keys;

		for (int k = 0; k < keys->n_others && to != NULL; k++)
			to[n + k] = mgrepl_writer_key(keys->others[k], number, MG_KEY_NO_KEY_UPDATE);
		n += keys->n_others;
	}
	return n;
}
