/*
 * pg/apply/chain.c - rows that a segment changes more than once.
 *
 * The first change finds its row with the segment's snapshot.  Each later one names the event that
 * wrote the previous version, so it needs no search, and a key that two rows have for a moment
 * cannot mislead it.
 */
#include "postgres.h"

#include "access/tableam.h"
#include "access/xact.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/apply/apply_int.h"
#include "pg/writeset/value.h"

#define VERSIONS_FIRST	16

struct MgChainVersion
{
	Oid			relid;			/* invalid after the version was replaced */
	CommandId	command;
	ItemPointerData address;
};

void
mgrepl_chain_remember(MgChains *chains, const MgOpenTable *t)
{
	if (chains->n == chains->capacity)
	{
		Size		bytes;

		chains->capacity = Max(VERSIONS_FIRST, 2 * chains->capacity);
		bytes = chains->capacity * sizeof(struct MgChainVersion);
		chains->versions = chains->n > 0 ? repalloc_huge(chains->versions, bytes) :
			MemoryContextAlloc(mgrepl_trx.writeset_context, bytes);
	}
	chains->versions[chains->n++] = (struct MgChainVersion) {
		RelationGetRelid(t->rel), GetCurrentCommandId(false), t->new_slot->tts_tid
	};
}

void
mgrepl_chain_fetch(MgChains *chains, uint32 number, MgOpenTable *t)
{
	struct MgChainVersion *version = number < chains->n ? &chains->versions[number] : NULL;

	if (version == NULL || version->relid != RelationGetRelid(t->rel))
		mgrepl_value_damaged("a change of a row version that was not written");
	version->relid = InvalidOid;

	/* A command cannot change a row that it has written itself. */
	if (version->command == GetCurrentCommandId(false))
		CommandCounterIncrement();
	if (!table_tuple_fetch_row_version(t->rel, &version->address, SnapshotSelf, t->local_slot))
		mgrepl_value_damaged("a change of a row version that is gone");
}
