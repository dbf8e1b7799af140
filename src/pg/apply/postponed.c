/*
 * pg/apply/postponed.c - locks the rows that pieces refer to, once their writeset is complete.
 *
 * The origin checks foreign keys when a statement or the transaction ends.  While a piece is
 * applied, the referenced row may therefore not exist yet, and other sessions may still lock or
 * delete it.  The referencing rows are remembered by their addresses.  They stay there until this
 * transaction ends, even if it changes them again.
 */
#include "postgres.h"

#include "access/tableam.h"
#include "miscadmin.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "pg/apply/apply_int.h"

#define RUNS_FIRST	16

/* Consecutive rows of one page, which were written in the same way */
struct MgPostponedRun
{
	int			ref;			/* index in mgrepl_trx.refs */
	ItemPointerData first;
	uint16		n_rows;
	Bitmapset  *changed;		/* the columns that an UPDATE has changed; NULL for an INSERT */
};

static bool
continues_run(const struct MgPostponedRun *run, ItemPointerData row)
{
	return ItemPointerGetBlockNumber(&row) == ItemPointerGetBlockNumber(&run->first) &&
		ItemPointerGetOffsetNumber(&row) == ItemPointerGetOffsetNumber(&run->first) + run->n_rows;
}

static void
postpone(MgPostponed *list, int ref, ItemPointerData row, const Bitmapset *changed)
{
	struct MgPostponedRun *last = list->n > 0 ? &list->runs[list->n - 1] : NULL;
	bool		is_alike = last != NULL && last->ref == ref && bms_equal(last->changed, changed);
	struct MgPostponedRun run = {.ref = ref,.first = row,.n_rows = 1};
	MemoryContext caller;

	if (is_alike && continues_run(last, row))
	{
		last->n_rows++;
		return;
	}
	caller = MemoryContextSwitchTo(mgrepl_trx.writeset_context);
	run.changed = is_alike ? last->changed : bms_copy(changed);
	if (list->runs == NULL || list->n == list->capacity)
	{
		list->capacity = Max(RUNS_FIRST, 2 * list->capacity);
		list->runs = list->runs != NULL ? repalloc_huge(list->runs, list->capacity * sizeof(run)) :
			palloc(list->capacity * sizeof(run));
	}
	MemoryContextSwitchTo(caller);
	list->runs[list->n++] = run;
}

void
mgrepl_lock_referenced_when_due(MgOpenTable *t, TupleTableSlot *row, const Bitmapset *changed,
								const MgApplyPoint *at)
{
	if (!at->is_piece)
		mgrepl_lock_referenced(t, row, changed, at->seqno);
	else if (mgrepl_changes_references(t->table, changed))
		postpone(at->postponed, (int) (at->ref - mgrepl_trx.refs), row->tts_tid, changed);
}

static void
lock_for_run(const struct MgPostponedRun *run, MgApplyPoint *at)
{
	const MgTableRef *ref = &mgrepl_trx.refs[run->ref];
	ItemPointerData address = run->first;
	MgOpenTable *t;

	at->name = &ref->table->name;
	at->type = run->changed != NULL ? MG_EVENT_UPDATE : MG_EVENT_INSERT;
	t = mgrepl_open_ref(ref);
	mgrepl_table_enter(t);
	for (int i = 0; i < run->n_rows; i++)
	{
		ItemPointerSetOffsetNumber(&address, ItemPointerGetOffsetNumber(&run->first) + i);
		if (!table_tuple_fetch_row_version(t->rel, &address, SnapshotAny, t->local_slot))
			elog(ERROR, "could not fetch a row that a piece has written");
		mgrepl_lock_referenced(t, t->local_slot, run->changed, at->seqno);
		ExecClearTuple(t->local_slot);
		MemoryContextReset(mgrepl_trx.row_context);
	}
}

void
mgrepl_lock_postponed(MgApplyPoint *at)
{
	for (Size i = 0; i < at->postponed->n; i++)
	{
		CHECK_FOR_INTERRUPTS();
		lock_for_run(&at->postponed->runs[i], at);
	}
	at->name = NULL;
	mgrepl_table_leave();
}
