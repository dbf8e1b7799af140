/*
 * pg/submit/retry_effects.c - see retry_effects.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/prepare.h"
#include "replication/slot.h"
#include "storage/proc.h"
#include "utils/memutils.h"
#include "utils/portal.h"

#include "pg/conflict/make_way.h"
#include "pg/patch/portal.h"
#include "pg/submit/retry_effects.h"
#include "pg/util/compat.h"
#include "pg/util/xact_state.h"

/* Cursors WITH HOLD of a session whose places are kept; and what stands for a place. */
#define CURSORS_MAX		32
#define PLACE_CLOSED	PG_UINT64_MAX
#define PLACE_NEW		(PG_UINT64_MAX - 1)

/* Statements that one try has prepared, and whose names are kept. */
#define PREPARED_MAX	32

void
mgrepl_retry_outlives(void)
{
	mgrepl_xact()->outlives_rollback = true;
}

/* ---- PREPARE in a function ---- */

/* No rollback takes it back, and the next try would find the name taken. */
static void
note_prepared(const char *name)
{
	MgXactState *xact = mgrepl_xact();
	MemoryContext caller;

	if (FetchPreparedStatement(name, false) != NULL)
		return;					/* it fails */
	caller = MemoryContextSwitchTo(TopTransactionContext);
	if (list_length(xact->prepared_names) < PREPARED_MAX)
		xact->prepared_names = list_append_unique(xact->prepared_names, makeString(pstrdup(name)));
	else
		mgrepl_retry_outlives();
	MemoryContextSwitchTo(caller);
}

static bool
has_outside_effect(const CopyStmt *copy)
{
	return copy->is_program || (!copy->is_from && copy->filename != NULL);
}

void
mgrepl_retry_effects_note_utility(const Node *parsetree)
{
	if (IsA(parsetree, PrepareStmt))
		note_prepared(((const PrepareStmt *) parsetree)->name);
	else if (IsA(parsetree, DiscardStmt) ||
			 (IsA(parsetree, CopyStmt) && has_outside_effect((const CopyStmt *) parsetree)))
		mgrepl_retry_outlives();
	else if (IsA(parsetree, DeallocateStmt))
	{
		char	   *name = ((const DeallocateStmt *) parsetree)->name;	/* NULL: all */

		if (name == NULL || !list_member(mgrepl_xact()->prepared_names, makeString(name)))
			mgrepl_retry_outlives();
	}
}

void
mgrepl_retry_effects_undo(void)
{
	ListCell   *lc;

	foreach(lc, mgrepl_xact()->prepared_names)
		DropPreparedStatement(strVal(lfirst(lc)), false);
}

/* ---- cursors WITH HOLD ---- */

/*
 * No rollback moves such a cursor back, and no hook hears of a function or trigger that fetches
 * from one.  So their places are compared with those at the end of the last transaction.
 */
static struct
{
	char		name[NAMEDATALEN];
	uint64		place;
}			cursors[CURSORS_MAX];
static int	n_cursors = 0;
static bool too_many_cursors = false;	/* until all are closed: any may have moved */

static uint64
place_of(const char *name)
{
	Portal		portal = GetPortalByName(name);

	if (portal == NULL || portal->holdStore == NULL)
		return PLACE_CLOSED;
	return 2 * portal->portalPos + portal->atEnd;
}

void
mgrepl_retry_effects_note_cursor(const char *name)
{
	int			i = 0;

	while (i < n_cursors && strncmp(cursors[i].name, name, NAMEDATALEN - 1) != 0)
		i++;
	if (i == CURSORS_MAX)
	{
		too_many_cursors = true;
		return;
	}
	n_cursors = Max(n_cursors, i + 1);
	strlcpy(cursors[i].name, name, NAMEDATALEN);
	cursors[i].place = PLACE_NEW;
}

static bool
has_moved_cursor(void)
{
	for (int i = 0; i < n_cursors; i++)
		if (place_of(cursors[i].name) != cursors[i].place)
			return true;
	return too_many_cursors;
}

/*
 * PostgreSQL takes a cursor out of its transaction before it asks whether that may commit.  This
 * puts it back, so that the rollback drops it.
 */
static void
give_back_to_transaction(const char *name)
{
	Portal		portal = GetPortalByName(name);

	if (portal == NULL || portal->status != PORTAL_READY ||
		portal->createSubid != InvalidSubTransactionId)
		return;
	MarkPortalFailed(portal);
	portal->createSubid = TopSubTransactionId;
}

void
mgrepl_retry_effects_xact_end(bool is_commit)
{
	for (int i = n_cursors; i-- > 0;)
	{
		bool		goes = !is_commit && cursors[i].place == PLACE_NEW;

		if (goes)
			give_back_to_transaction(cursors[i].name);
		if (goes || (cursors[i].place = place_of(cursors[i].name)) == PLACE_CLOSED)
			cursors[i] = cursors[--n_cursors];
	}
	too_many_cursors = too_many_cursors && mgrepl_portal_any_ready();
}

bool
mgrepl_retry_effects_remain(void)
{
	/* A function that was canceled while it read a slot leaves that to the top level. */
	return mgrepl_xact()->outlives_rollback || mgrepl_xact()->uses_dblink ||
		mgrepl_make_way_wrote_foreign() || has_moved_cursor() || MyReplicationSlot != NULL;
}
