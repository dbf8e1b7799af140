/*
 * pg/lock/read_set.c - what the current SERIALIZABLE transaction has read.
 *
 * One hash table holds the tables, and another one the keys of all tables.
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "pg/capture/value_keys.h"
#include "pg/lock/read_set.h"
#include "pg/node/error.h"
#include "pg/writeset/key_hash.h"

typedef struct ReadKey
{
	uint64		hash;			/* hash key */
	MgReadTable *table;
	MgRead		read;
	bool		per_writer;		/* a value key or a column key */
} ReadKey;

static HTAB *tables = NULL;
static HTAB *read_keys = NULL;

static HTAB *
create(const char *name, Size keysize, Size entrysize)
{
	HASHCTL		ctl = {.keysize = keysize,.entrysize = entrysize,.hcxt = TopTransactionContext};

	return hash_create(name, 16, &ctl, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
}

void
mgrepl_read_set_begin(void)
{
	tables = create("mgrepl tables read", sizeof(Oid), sizeof(MgReadTable));
	read_keys = create("mgrepl keys read", sizeof(uint64), sizeof(ReadKey));
}

void
mgrepl_read_set_forget(void)
{
	tables = read_keys = NULL;
}

static bool
counts(const MgRead *read)
{
	return read->counts ||
		(TransactionIdIsValid(read->unless) && !TransactionIdIsCurrentTransactionId(read->unless));
}

/* One XID is enough: an earlier subtransaction can only abort together with the current one now. */
static void
note(MgRead *read, MgReadWhen when)
{
	read->counts = when == MG_READ_ALWAYS || counts(read);
	if (!read->counts && IsSubTransaction())
		read->unless = GetCurrentTransactionId();
}

MgReadTable *
mgrepl_read_set_table(Oid relid, char relkind)
{
	MgReadTable *table;
	MgReadTable new = {.relid = relid};
	char	   *schema;
	char	   *name;

	if (relkind != RELKIND_RELATION || relid < FirstNormalObjectId)
		return NULL;
	table = hash_search(tables, &relid, HASH_FIND, NULL);
	if (table != NULL)
		return table;
	if (get_rel_persistence(relid) != RELPERSISTENCE_PERMANENT ||
		(mgrepl_database_number() == 0 &&
		 get_rel_namespace(relid) == get_namespace_oid("mgrepl", true)))
		return NULL;

	schema = get_namespace_name(get_rel_namespace(relid));
	name = get_rel_name(relid);
	new.hash = mgrepl_key_hash_serializable(schema, name);
	new.own_hash = mgrepl_key_hash_table(schema, name);
	table = hash_search(tables, &relid, HASH_ENTER, NULL);
	*table = new;
	return table;
}

void
mgrepl_read_set_use(MgReadTable *table, MgReadWhen when)
{
	note(&table->used, when);
}

void
mgrepl_read_set_add_whole(MgReadTable *table, MgReadWhen when)
{
	note(&table->used, when);
	note(&table->whole, when);
}

static void
escalate_largest(void)
{
	HASH_SEQ_STATUS status;
	MgReadTable *largest = NULL;
	ReadKey    *key;

	hash_seq_init(&status, read_keys);
	while ((key = hash_seq_search(&status)) != NULL)
		if (largest == NULL || key->table->n_keys > largest->n_keys)
			largest = key->table;
	MG_ASSERT(largest != NULL);
	mgrepl_read_set_add_whole(largest, MG_READ_ALWAYS);

	hash_seq_init(&status, read_keys);
	while ((key = hash_seq_search(&status)) != NULL)
		if (key->table == largest)
			(void) hash_search(read_keys, &key->hash, HASH_REMOVE, NULL);
	largest->n_keys = 0;
}

static void
add_key(MgReadTable *table, uint64 hash, bool per_writer, MgReadWhen when)
{
	ReadKey    *key;
	bool		found;

	if (table->whole.counts)
		return;
	key = hash_search(read_keys, &hash, HASH_ENTER, &found);
	if (!found)
	{
		*key = (ReadKey) {.hash = hash,.table = table,.per_writer = per_writer};
		table->n_keys++;
	}
	note(&table->used, when);
	note(&key->read, when);
	if (hash_get_num_entries(read_keys) > MG_READ_KEYS_MAX)
		escalate_largest();
}

void
mgrepl_read_set_add_key(MgReadTable *table, uint64 hash, MgReadWhen when)
{
	add_key(table, hash, false, when);
}

void
mgrepl_read_set_add_value(MgReadTable *table, uint64 column, uint64 value, MgReadWhen when)
{
	note(&table->by_value, when);
	add_key(table, column, true, when);
	add_key(table, value, true, when);
}

bool
mgrepl_read_set_is_empty(void)
{
	return hash_get_num_entries(tables) == 0;
}

bool
mgrepl_read_set_is_whole(const MgReadTable *table)
{
	return table->n_unfinished > 0 || counts(&table->whole);
}

bool
mgrepl_read_set_has_values(const MgReadTable *table)
{
	return counts(&table->by_value);
}

List *
mgrepl_read_set_tables(void)
{
	HASH_SEQ_STATUS status;
	MgReadTable *table;
	List	   *used = NIL;

	hash_seq_init(&status, tables);
	while ((table = hash_seq_search(&status)) != NULL)
		if (counts(&table->used))
			used = lappend(used, table);
	return used;
}

uint32
mgrepl_read_set_keys(mg_key *keys, int n_writers)
{
	HASH_SEQ_STATUS status;
	const ReadKey *key;
	uint32		n = 0;

	hash_seq_init(&status, read_keys);
	while ((key = hash_seq_search(&status)) != NULL)
	{
		int			copies = key->per_writer ? n_writers : 1;

		if (!counts(&key->read) || mgrepl_read_set_is_whole(key->table))
			continue;
		for (int i = 0; i < copies && keys != NULL; i++)
			keys[n + i] = key->per_writer ? mgrepl_writer_key(key->hash, i, MG_KEY_SHARE) :
				mg_key_make(key->hash, MG_KEY_SHARE);
		n += copies;
	}
	return n;
}
