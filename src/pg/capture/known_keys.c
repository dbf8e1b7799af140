/*
 * pg/capture/known_keys.c - see known_keys.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "common/hashfn.h"

#include "pg/capture/known_keys.h"

#define KNOWN_KEYS		1024

typedef struct KnownKey
{
	uint64		generation;
	uint64		seed;			/* changes when the table or the index is renamed */
	uint64		hash;
	Oid			index;
	ItemPointerData tid;
} KnownKey;

static KnownKey known[KNOWN_KEYS];
static uint64 generation = 1;
static FullTransactionId writer;	/* the subtransaction of this generation ... */
static CommandId command;		/* ... and its command */

static bool
is_current(void)
{
	return FullTransactionIdEquals(writer, GetCurrentFullTransactionIdIfAny()) &&
		command == GetCurrentCommandId(false);
}

static KnownKey *
entry_for(Oid index, ItemPointer tid)
{
	uint32		page = murmurhash32(hash_combine(index, ItemPointerGetBlockNumberNoCheck(tid)));

	return &known[(page + ItemPointerGetOffsetNumberNoCheck(tid)) % KNOWN_KEYS];
}

void
mgrepl_known_keys_forget(void)
{
	generation++;
}

void
mgrepl_known_key_put(Oid index, uint64 seed, ItemPointerData tid, uint64 hash)
{
	if (!is_current())
	{
		mgrepl_known_keys_forget();
		writer = GetCurrentFullTransactionId();
		command = GetCurrentCommandId(false);
	}
	*entry_for(index, &tid) = (KnownKey) {generation, seed, hash, index, tid};
}

bool
mgrepl_known_key_get(Oid index, uint64 seed, ItemPointerData tid, uint64 *hash)
{
	KnownKey   *key = entry_for(index, &tid);

	*hash = key->hash;
	return key->generation == generation && key->index == index && key->seed == seed &&
		ItemPointerIsValid(&tid) && ItemPointerEquals(&key->tid, &tid) && is_current();
}
