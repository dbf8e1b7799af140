/*
 * pg/groups/reads/snapshot.c - see snapshot.h.
 */
#include "pg/groups/reads/snapshot.h"

#include "access/xact.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg/groups/reads/protocol.h"
#include "pg/patch/snapshots.h"
#include "pg/submit/sync_wait.h"

static struct
{
	dlist_head	open;			/* the newest first */
	uint64		last_number;
	StringInfoData tag;
}			session = {.open = DLIST_STATIC_INIT(session.open)};

static MgSnapshot *
find_open(Snapshot local)
{
	dlist_iter	iter;

	dlist_foreach(iter, &session.open)
		if (((MgSnapshot *) iter.cur)->local == local)
			return (MgSnapshot *) iter.cur;
	return NULL;
}

MgSnapshot *
mgrepl_snapshot_make(Snapshot local, MemoryContext memory)
{
	MgSnapshot *snapshot = MemoryContextAllocZero(memory, sizeof(MgSnapshot));

	snapshot->memory = memory;
	snapshot->local = local;
	snapshot->current_at = GetCurrentStatementStartTimestamp();
	return snapshot;
}

MgSnapshot *
mgrepl_snapshot_open(const QueryDesc *query)
{
	MgSnapshot *snapshot = NULL;

	/*
	 * A STABLE function shares its caller's snapshot.  Unless another query has registered it,
	 * the address could be that of a freed snapshot, which a failed cursor still lists.
	 */
	if (query->snapshot != NULL &&
		mgrepl_snapshot_registrations(query->snapshot) > MG_REGISTRATIONS_PER_QUERY)
		snapshot = find_open(query->snapshot);
	if (snapshot == NULL)
	{
		snapshot = mgrepl_snapshot_make(query->snapshot,
										AllocSetContextCreate(TopMemoryContext, "mgrepl snapshot",
															  ALLOCSET_SMALL_SIZES));
		snapshot->number = ++session.last_number;
		dlist_push_head(&session.open, &snapshot->node);
	}
	snapshot->n_queries++;
	return snapshot;
}

void
mgrepl_snapshot_close(MgSnapshot *snapshot)
{
	if (--snapshot->n_queries > 0)
		return;
	dlist_delete(&snapshot->node);
	MemoryContextDelete(snapshot->memory);
}

MgSnapshot *
mgrepl_snapshot_active(void)
{
	return ActiveSnapshotSet() ? find_open(GetActiveSnapshot()) : NULL;
}

bool
mgrepl_snapshot_is_open(uint64 number)
{
	dlist_iter	iter;

	dlist_foreach(iter, &session.open)
		if (((MgSnapshot *) iter.cur)->number == number)
			return true;
	return false;
}

MgSnapshotPart *
mgrepl_snapshot_part(MgSnapshot *snapshot, Oid server, bool add)
{
	MemoryContext caller;
	MgSnapshotPart *part;
	ListCell   *cell;

	foreach(cell, snapshot->parts)
		if (((MgSnapshotPart *) lfirst(cell))->server == server)
			return lfirst(cell);
	if (!add)
		return NULL;
	caller = MemoryContextSwitchTo(snapshot->memory);
	part = palloc(sizeof(MgSnapshotPart));
	*part = (MgSnapshotPart) {.server = server, .is_optional = true};
	snapshot->parts = lappend(snapshot->parts, part);
	MemoryContextSwitchTo(caller);
	return part;
}

void
mgrepl_snapshot_replace(MgSnapshot *snapshot)
{
	snapshot->current_at = GetCurrentTimestamp();
	mgrepl_sync_wait_renew();
	if (snapshot->number != 0)
		snapshot->number = ++session.last_number;
}

char *
mgrepl_snapshot_tag(const MgSnapshot *snapshot, bool reads, const char *request)
{
	StringInfo	tag = &session.tag;
	uint64		number = snapshot != NULL ? snapshot->number : 0;
	dlist_iter	iter;

	if (tag->data == NULL)
	{
		MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

		initStringInfo(tag);
		MemoryContextSwitchTo(caller);
	}
	resetStringInfo(tag);
	appendStringInfo(tag, MG_TAG UINT64_FORMAT, reads ? number : 0);
	dlist_foreach(iter, &session.open)
	{
		MgSnapshot *open = (MgSnapshot *) iter.cur;

		if (snapshot != NULL && number == 0)
			break;
		appendStringInfo(tag, " " UINT64_FORMAT, open->number);

		/* A later counterpart would show the enclosing statement what this one writes. */
		open->is_in_use |= open != snapshot;
	}
	appendStringInfo(tag, ";" UINT64_FORMAT " %s" MG_TAG_END, number, request);
	return tag->data;
}
