/*
 * pg/capture/explain.c - see explain.h.
 *
 * Keys are hashes, and a successful commit must not pay for a map back to the rows.  So the loser
 * fetches its rows again and recomputes their keys.  The winner's applier waits for the loser's
 * locks meanwhile, which is why the search is bounded.
 */
#include "postgres.h"

#include "access/tableam.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "storage/lwlock.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/capture/emit.h"
#include "pg/capture/explain.h"
#include "pg/capture/keys.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/tree_keys.h"

#define VERSIONS_MAX	1000

typedef struct Search
{
	uint64		hash;
	MgConflictSubject *subject;
	int			n_versions;
	bool		unsure;			/* some keys were not compared */
} Search;

static void
describe_table(MgConflictSubject *subject, const MgRelInfo *info)
{
	subject->relid = info->relid;
	snprintf(subject->name, sizeof(subject->name), "%s.%s", info->schema, info->name);
}

static bool
visit(void *arg, uint32 table, ItemPointerData *tid)
{
	Search	   *search = arg;
	const MgRelInfo *info = &mgrepl_open.tables[table].info;
	Relation	rel = RelationIdGetRelation(info->relid);
	TupleTableSlot *row = table_slot_create(rel, NULL);
	AttrNumber	attnums[INDEX_MAX_KEYS];
	int			n = -1;

	if (table_tuple_fetch_row_version(rel, tid, SnapshotAny, row))
		n = mgrepl_keys_find(info->keys, row, search->hash, attnums, &search->unsure);
	if (n >= 0)
		mgrepl_conflict_describe(search->subject, rel, row, attnums, n);
	ExecDropSingleTupleTableSlot(row);
	RelationClose(rel);
	search->unsure |= ++search->n_versions == VERSIONS_MAX;
	return n < 0 && search->n_versions < VERSIONS_MAX;
}

static void
search_writeset(uint64 key, MgConflictSubject *subject)
{
	Search		search = {.hash = mg_key_get_hash(key),.subject = subject,.unsure = key == 0};
	bool		one_table = mgrepl_open.at.n_tables > 0;

	for (uint32 i = 0; i < mgrepl_open.at.n_tables; i++)
	{
		const MgRelInfo *info = &mgrepl_open.tables[i].info;
		uint64		table = mg_key_get_hash(mgrepl_keys_table(info->keys));

		if (table == search.hash ||
			mg_key_get_hash(mgrepl_tree_writers_key(table, MG_KEY_KEY_SHARE)) == search.hash)
		{
			describe_table(subject, info);
			return;
		}
		one_table &= info->relid == mgrepl_open.tables[0].info.relid;
	}

	/* After DDL or TRUNCATE, the row addresses may be those of another file. */
	if (mgrepl_open.at.n_statements > 0)
		return;
	for (uint32 i = 0; i < mgrepl_open.at.n_tables; i++)
		if (mgrepl_open.tables[i].emptied_at != 0 || mgrepl_open.tables[i].moved)
			return;
	if (key != 0)
		mgrepl_capture_visit_rows(visit, &search);

	/* Reads and large objects have keys too, but no table in the writeset. */
	if (!OidIsValid(subject->relid) && search.unsure && one_table &&
		!IsolationIsSerializable() && mgrepl_open.at.n_touched == 0)
		describe_table(subject, &mgrepl_open.tables[0].info);
}

void
mgrepl_capture_explain(uint64 key, MgConflictSubject *subject)
{
	MemoryContext caller = CurrentMemoryContext;
	uint32		held = InterruptHoldoffCount;

	HOLD_INTERRUPTS();			/* the applier's cancel must not replace the 40001 */
	PG_TRY();
	{
		search_writeset(key, subject);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(caller);
		FlushErrorState();
		HOLD_INTERRUPTS();
		LWLockReleaseAll();
		memset(subject, 0, sizeof(*subject));
	}
	PG_END_TRY();
	InterruptHoldoffCount = held;
}
