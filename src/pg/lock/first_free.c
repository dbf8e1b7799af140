/*
 * pg/lock/first_free.c - see first_free.h.
 *
 * When a LockRows node first reads ahead, its input gets a wrapper, which returns the rows that
 * have been read before any others.  They come from the statement's snapshot, and stay unlocked.
 * So a cursor can return them later, although clock_timestamp() has been evaluated for them early.
 */
#include "postgres.h"

#include "access/xact.h"
#include "executor/executor.h"
#include "lib/ilist.h"
#include "miscadmin.h"
#include "tcop/pquery.h"
#include "utils/rel.h"

#include "pg/lock/first_free.h"
#include "pg/lock/held_locks.h"
#include "pg/lock/locks.h"
#include "pg/lock/prospect.h"
#include "pg/lock/row_locks.h"
#include "pg/node/counters.h"
#include "pg/node/order.h"
#include "pg/patch/plan_nodes.h"
#include "pg/shortcut/analysis.h"
#include "pg/shortcut/state.h"
#include "pg/util/guc.h"
#include "pg/util/xact_state.h"
#include "pg/writeset/ready.h"

#define WINDOW_FIRST	32		/* rows, after a request in vain */
#define WINDOW_MAX		MG_LOCK_CANDIDATES_MAX
#define WINDOWS			16

/* How many rows the session reads at once in a table, unless another one has displaced it */
typedef struct Window
{
	Oid			relid;
	int			size;
} Window;

/* The rows of a LockRows node's input that have been read, and not yet returned */
typedef struct Lookahead
{
	dlist_node	link;
	MemoryContextCallback on_free;
	LockRowsState *locks;
	PlanState  *source;
	ExecProcNodeMtd next_row;	/* the wrapped function; NULL if the plan forbids reading ahead */
	bool		may_recheck;	/* the conditions may be evaluated for changed rows, too */

	bool		is_started;		/* a rescan will reset the remaining fields */
	bool		is_at_end;
	int			first;			/* "rows" is a ring */
	int			n;
	TupleTableSlot *rows[WINDOW_MAX];
} Lookahead;

typedef struct Candidates
{
	int			n;
	mg_row_key	names[WINDOW_MAX];
	int			offsets[WINDOW_MAX];	/* of their rows in the Lookahead */
} Candidates;

static Window windows[WINDOWS];
static dlist_head lookaheads = DLIST_STATIC_INIT(lookaheads);

static const ExecRowMark *
first_mark(const LockRowsState *locks)
{
	return ((const ExecAuxRowMark *) linitial(locks->lr_arowMarks))->rowmark;
}

/* ---- reading ahead ---- */

static Lookahead *
find_lookahead(const PlanState *source)
{
	dlist_iter	iter;

	dlist_foreach(iter, &lookaheads)
		if (dlist_container(Lookahead, link, iter.cur)->source == source)
			return dlist_container(Lookahead, link, iter.cur);
	return NULL;
}

/* Removes the first "n" rows, and returns the last of them.  It lasts until more rows are read. */
static TupleTableSlot *
take_rows(Lookahead *ahead, int n)
{
	TupleTableSlot *last = ahead->rows[(ahead->first + n - 1) % WINDOW_MAX];

	MG_ASSERT(n > 0 && n <= ahead->n);
	ahead->first = (ahead->first + n) % WINDOW_MAX;
	ahead->n -= n;
	return last;
}

static TupleTableSlot *
next_row(PlanState *source)
{
	Lookahead  *ahead = find_lookahead(source);

	if (ahead == NULL)
		elog(ERROR, "mgrepl: plan node does not belong to a running statement");
	if (ahead->n > 0)
		return take_rows(ahead, 1);
	return ahead->is_at_end ? NULL : ahead->next_row(source);
}

/* The copy has the type of the original, because the nodes above rely on that. */
static void
append_row(Lookahead *ahead, TupleTableSlot *row)
{
	TupleTableSlot **copy = &ahead->rows[(ahead->first + ahead->n) % WINDOW_MAX];

	MG_ASSERT(ahead->n < WINDOW_MAX);
	if (*copy == NULL)
		*copy = ExecInitExtraTupleSlot(ahead->source->state, row->tts_tupleDescriptor,
									   row->tts_ops);
	ExecCopySlot(*copy, row);
	ahead->n++;
}

/* Returns the row at this offset, and reads it if it is the next.  Returns NULL after the last. */
static TupleTableSlot *
peek_row(Lookahead *ahead, int offset)
{
	if (offset == ahead->n && !ahead->is_at_end)
	{
		TupleTableSlot *row = ahead->next_row(ahead->source);

		ahead->is_at_end = TupIsNull(row);
		if (!ahead->is_at_end)
			append_row(ahead, row);
	}
	return offset < ahead->n ? ahead->rows[(ahead->first + offset) % WINDOW_MAX] : NULL;
}

/* Called when the LockRows node is rescanned, and when the query ends. */
static void
end_scan(Datum arg)
{
	Lookahead  *ahead = (Lookahead *) DatumGetPointer(arg);

	ahead->is_started = ahead->is_at_end = false;
	ahead->n = 0;
}

/* Makes the input's latest row the first one again. */
static void
put_back(Lookahead *ahead, TupleTableSlot *row)
{
	int			previous = (ahead->first + WINDOW_MAX - 1) % WINDOW_MAX;

	if (!ahead->is_started)
		RegisterExprContextCallback(ahead->locks->ps.ps_ExprContext, end_scan,
									PointerGetDatum(ahead));
	ahead->is_started = true;
	if (row == ahead->rows[previous])
	{
		ahead->first = previous;
		ahead->n++;
	}
	else
	{
		MG_ASSERT(ahead->n == 0);
		append_row(ahead, row);
	}
}

/* With two tables, PostgreSQL keeps the lock on the first one's row when it skips the second's. */
static bool
locks_one_table(const LockRowsState *locks)
{
	ListCell   *cell;

	foreach(cell, locks->lr_arowMarks)
		if (((const ExecAuxRowMark *) lfirst(cell))->rowmark->prti != first_mark(locks)->prti)
			return false;
	return true;
}

static void
forget_lookahead(void *arg)
{
	dlist_delete(&((Lookahead *) arg)->link);
}

/* Returns NULL if the plan forbids reading ahead.  A sort has computed all of its rows already. */
static Lookahead *
get_lookahead(const MgFirstFree *search)
{
	Lookahead  *ahead = find_lookahead(search->source);
	EState	   *estate = search->source->state;

	if (ahead != NULL)
		return ahead->next_row != NULL ? ahead : NULL;
	ahead = MemoryContextAllocZero(estate->es_query_cxt, sizeof(Lookahead));
	ahead->locks = search->locks;
	ahead->source = search->source;
	ahead->on_free = (MemoryContextCallback) {.func = forget_lookahead,.arg = ahead};
	MemoryContextRegisterResetCallback(estate->es_query_cxt, &ahead->on_free);
	dlist_push_head(&lookaheads, &ahead->link);

	ahead->may_recheck = mgrepl_plan_permits(ahead->source, MG_SHORTCUT_CANDIDATES);
	if (!locks_one_table(ahead->locks) || !(ahead->may_recheck || IsA(ahead->source, SortState)))
		return NULL;
	if (ahead->locks->ps.ps_ExprContext == NULL)
		ExecAssignExprContext(estate, &ahead->locks->ps);
	ahead->next_row = mgrepl_plan_node_wrap(ahead->source, next_row);
	return ahead;
}

/* ---- candidates ---- */

/* Returns false if the row cannot be requested as a candidate. */
static bool
name_candidate(const LockRowsState *locks, TupleTableSlot *row, mg_row_key *name)
{
	ListCell   *cell;

	foreach(cell, locks->lr_arowMarks)
	{
		const ExecAuxRowMark *aux = lfirst(cell);
		ItemPointerData tid;

		if (mgrepl_marked_row(aux, row, &tid))
			return mgrepl_row_locks_name(aux->rowmark->relation, &tid,
										 mgrepl_locks_strength(aux->rowmark->markType), name) &&
				mgrepl_row_is_candidate(name);
	}
	return false;
}

/*
 * Adds the candidates after the first.  They end before a row that PostgreSQL must examine itself.
 * That includes a row that is gone from a partition, because a move to another one is an error.
 */
static void
add_candidates(Lookahead *ahead, int window, Candidates *candidates)
{
	bool		has_partitions = first_mark(ahead->locks)->rti != first_mark(ahead->locks)->prti ||
		first_mark(ahead->locks)->relation->rd_rel->relispartition;
	TupleTableSlot *row;

	for (int offset = 1; offset < window && (row = peek_row(ahead, offset)) != NULL; offset++)
	{
		MgProspect	prospect = mgrepl_row_prospect(ahead->locks, row, ahead->may_recheck);

		if (prospect == MG_ROW_IS_UNWANTED || (prospect == MG_ROW_IS_GONE && !has_partitions))
			continue;
		if (prospect != MG_ROW_MAY_BE_WANTED ||
			!name_candidate(ahead->locks, row, &candidates->names[candidates->n]))
			break;
		candidates->offsets[candidates->n++] = offset;
	}
}

/* ---- the window ---- */

/* The window doubles after each request of the search, because that has been in vain. */
static int
window_size(MgFirstFree *search)
{
	Oid			relid = first_mark(search->locks)->relid;
	Window	   *window = &windows[relid % WINDOWS];
	int			size = window->relid == relid ? window->size : 0;

	if (mgrepl_lock_round_trips == search->round_trips)
		return size;
	search->round_trips = mgrepl_lock_round_trips;
	*window = (Window) {relid, Min(Max(2 * size, WINDOW_FIRST), WINDOW_MAX)};
	return window->size;
}

/* The window grows at once to a multiple of the rows that were skipped, and shrinks slowly. */
static void
adapt_window(const MgFirstFree *search, int n_skipped)
{
	Oid			relid = first_mark(search->locks)->relid;
	Window	   *window = &windows[relid % WINDOWS];

	if (window->relid == relid)
		window->size = Min(Max(3 * n_skipped, window->size * 7 / 8), WINDOW_MAX);
}

/* ---- entry points ---- */

/* Does the client use a portal that an earlier command has opened, or has begun to read? */
static bool
continues_portal(Portal portal)
{
	return !portal->atStart ||
		(portal->name[0] != '\0' && portal->creation_time != GetCurrentStatementStartTimestamp());
}

/*
 * Returns a seqno that covers the commits that were acknowledged before the client's statement.
 * Only the wait for current data shows that, and FETCH and Execute have no such wait.
 */
static uint64
acknowledged_commits(void)
{
	if (!mgrepl_statement_has_waited() || mgrepl_lacks_sync_wait() || mgrepl_dirty_reads ||
		ActivePortal == NULL || continues_portal(ActivePortal))
		return PG_UINT64_MAX;
	return Max(mgrepl_order_committed(), mgrepl_xact()->backlog_index);
}

void
mgrepl_first_free_begin(MgFirstFree *search, LockRowsState *locks)
{
	search->locks = locks;
	search->source = outerPlanState(locks);
	search->round_trips = mgrepl_lock_round_trips;
	search->seen = acknowledged_commits();
}

/*
 * A choice with one candidate reads nothing ahead.  It still lets this node keep the row, so that
 * deleting it needs no further request.
 *
 * At the higher isolation levels, a changed row is an error and must not be skipped.  SERIALIZABLE
 * would also count the further rows as read.
 */
TupleTableSlot *
mgrepl_first_free_choose(MgFirstFree *search, TupleTableSlot *row)
{
	int			window = window_size(search);
	uint32		mark;
	Candidates	candidates;
	Lookahead  *ahead;
	int			n_busy;
	bool		is_granted;

	if (IsolationUsesXactSnapshot() || !name_candidate(search->locks, row, &candidates.names[0]))
		return row;
	if (mgrepl_row_is_kept(&candidates.names[0]))
	{
		adapt_window(search, 0);
		return row;
	}
	ahead = get_lookahead(search);
	if (ahead == NULL)
		return row;

	put_back(ahead, row);
	candidates.n = 1;
	candidates.offsets[0] = 0;
	add_candidates(ahead, window, &candidates);
	mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_FIRST_FREE, window > 1);

	/* Naming a row can release locks that an outer statement has taken ahead. */
	mark = mgrepl_held_locks_mark();
	is_granted = mgrepl_hold_first_free(candidates.names, candidates.n, search->seen, &n_busy);
	adapt_window(search, n_busy);

	if (is_granted)
		mgrepl_row_locks_adopt(candidates.names[n_busy].key, mark);
	else if (n_busy > 0)
	{
		(void) take_rows(ahead, candidates.offsets[n_busy - 1] + 1);
		return NULL;
	}
	return take_rows(ahead, candidates.offsets[n_busy] + 1);
}
