/*
 * pg/lock/lock_ahead.c - see lock_ahead.h.
 *
 * The node below ModifyTable gets a wrapper.  Its rows depend only on the statement's snapshot, so
 * reading them early does not change them.
 */
#include "postgres.h"

#include "access/tableam.h"
#include "executor/executor.h"
#include "lib/ilist.h"
#include "miscadmin.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/lock/held_locks.h"
#include "pg/lock/lock_ahead.h"
#include "pg/lock/lock_request.h"
#include "pg/lock/row_locks.h"
#include "pg/node/counters.h"
#include "pg/nontable/sequence.h"
#include "pg/patch/plan_nodes.h"
#include "pg/shortcut/analysis.h"

#define FIRST_ROWS		128		/* each batch has twice as many rows as the last, up to ... */
#define BATCH_ROWS		(MG_LOCK_REQUEST_MAX - 1)
#define ROUND_TRIPS_MIN	2		/* before a statement planned for one row reads ahead */

typedef enum Stage
{
	AHEAD_UNDECIDED = 0,
	AHEAD_ALLOWED,
	AHEAD_FORBIDDEN,
	AHEAD_AT_END
} Stage;

typedef struct Ahead
{
	dlist_node	link;
	MemoryContextCallback end;
	ModifyTableState *modify;
	ExecProcNodeMtd next_row;	/* the wrapped function */
	Stage		stage;
	uint64		round_trips;	/* of the session, before the last batch */

	MemoryContext context;		/* of the batch */
	bool		is_locked_again;
	int			size;			/* of "rows" */
	int			n;
	int			next;
	TupleTableSlot **rows;
} Ahead;

static dlist_head statements = DLIST_STATIC_INIT(statements);

/* ---- when it is safe ---- */

/* For an INSERT, the source's output must be the row that is stored. */
static bool
may_read_ahead(const ModifyTableState *modify)
{
	const ModifyTable *plan = (const ModifyTable *) modify->ps.plan;
	Relation	rel = modify->resultRelInfo->ri_RelationDesc;
	TupleDesc	desc = RelationGetDescr(rel);

	if (modify->mt_nrels != 1 || modify->operation == CMD_MERGE || !mgrepl_row_locks_apply(rel))
		return false;
	if (modify->operation == CMD_INSERT &&
		(plan->onConflictAction != ONCONFLICT_NONE ||
		 (desc->constr != NULL && desc->constr->has_generated_stored) ||
		 list_length(outerPlan(plan)->targetlist) != desc->natts))
		return false;
	return mgrepl_plan_permits(&modify->ps, MG_SHORTCUT_BATCH);
}

/* ---- batches ---- */

/* Locks the rows that have not been returned.  The caller's memory context must be the batch's. */
static void
lock_existing_rows(const Ahead *ahead)
{
	const ResultRelInfo *target = ahead->modify->resultRelInfo;
	Relation	rel = target->ri_RelationDesc;
	TupleTableSlot *rows[BATCH_ROWS];
	int			n = 0;

	for (int i = ahead->next; i < ahead->n; i++)
	{
		bool		isnull;
		Datum		tid = ExecGetJunkAttribute(ahead->rows[i], target->ri_RowIdAttNo, &isnull);

		rows[n] = table_slot_create(rel, NULL);
		if (!isnull && table_tuple_fetch_row_version(rel, (ItemPointer) DatumGetPointer(tid),
													 SnapshotAny, rows[n]))
			ExecMaterializeSlot(rows[n++]); /* releases the buffer */
		else
			ExecDropSingleTupleTableSlot(rows[n]);
	}
	mgrepl_row_locks_prefetch(rel, ahead->modify->operation, rows, n);
	while (n > 0)
		ExecDropSingleTupleTableSlot(rows[--n]);
}

/* The copy owns no buffer and no descriptor, so it ends with its memory. */
static TupleTableSlot *
copy_row(TupleTableSlot *row, TupleDesc desc)
{
	TupleTableSlot *copy = ExecCopySlot(MakeSingleTupleTableSlot(desc, row->tts_ops), row);

	ExecMaterializeSlot(copy);
	return copy;
}

/*
 * Reads the next rows and locks them.  A row that draws one of a sequence's first values ends the
 * batch: if it fails, the values of later rows would be a gap.
 */
static void
read_batch(Ahead *ahead, PlanState *source)
{
	TupleDesc	desc = NULL;
	MemoryContext caller = CurrentMemoryContext;
	uint64		first_draws = mgrepl_sequence_first_draws();

	if (ahead->context == NULL)
		ahead->context = AllocSetContextCreate(source->state->es_query_cxt, "mgrepl lock ahead",
											   ALLOCSET_DEFAULT_SIZES);
	MemoryContextReset(ahead->context);
	ahead->n = ahead->next = 0;
	ahead->is_locked_again = false;
	ahead->size = ahead->size == 0 ? FIRST_ROWS : Min(2 * ahead->size, BATCH_ROWS);
	ahead->rows = MemoryContextAlloc(ahead->context, ahead->size * sizeof(TupleTableSlot *));
	while (ahead->n < ahead->size && mgrepl_sequence_first_draws() == first_draws &&
		   MemoryContextMemAllocated(ahead->context, false) < (Size) work_mem * 1024)
	{
		TupleTableSlot *row = ahead->next_row(source);

		if (TupIsNull(row))
		{
			ahead->stage = AHEAD_AT_END;
			break;
		}
		MemoryContextSwitchTo(ahead->context);
		if (desc == NULL)
			desc = CreateTupleDescCopyConstr(row->tts_tupleDescriptor);
		ahead->rows[ahead->n++] = copy_row(row, desc);
		MemoryContextSwitchTo(caller);
	}

	/* The batch's own request keeps the statement reading ahead, until the locks are kept. */
	ahead->round_trips = mgrepl_lock_round_trips;
	if (ahead->n <= 1)
		return;
	mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_LOCK_AHEAD, 1);
	MemoryContextSwitchTo(ahead->context);
	if (ahead->modify->operation == CMD_INSERT)
		mgrepl_row_locks_prefetch(ahead->modify->resultRelInfo->ri_RelationDesc, CMD_INSERT,
								  ahead->rows, ahead->n);
	else
		lock_existing_rows(ahead);
	MemoryContextSwitchTo(caller);
}

/*
 * After a wait for a local transaction, each remaining row would need a request of its own.  This
 * happens once in a batch, because all of its rows may be in use.
 */
static void
lock_again(Ahead *ahead)
{
	MemoryContext caller = MemoryContextSwitchTo(ahead->context);

	ahead->is_locked_again = true;
	lock_existing_rows(ahead);
	MemoryContextSwitchTo(caller);
}

static Ahead *
find_statement(const PlanState *source)
{
	dlist_iter	iter;

	dlist_foreach(iter, &statements)
	{
		Ahead	   *ahead = dlist_container(Ahead, link, iter.cur);

		if (outerPlanState(ahead->modify) == source)
			return ahead;
	}
	elog(ERROR, "mgrepl: plan node does not belong to a running statement");
	pg_unreachable();
}

static TupleTableSlot *
next_of_batch(Ahead *ahead, PlanState *source)
{
	uint64		round_trips = mgrepl_lock_round_trips - ahead->round_trips;
	bool		begins = ahead->stage == AHEAD_UNDECIDED &&
		(source->plan->plan_rows > 1 || round_trips >= ROUND_TRIPS_MIN);

	if (begins)
		ahead->stage = may_read_ahead(ahead->modify) ? AHEAD_ALLOWED : AHEAD_FORBIDDEN;
	if (ahead->stage == AHEAD_ALLOWED && ahead->next == ahead->n && (begins || round_trips > 0))
		read_batch(ahead, source);
	else if (ahead->next < ahead->n && ahead->modify->operation != CMD_INSERT &&
			 !ahead->is_locked_again && mgrepl_held_ahead_is_released())
		lock_again(ahead);
	if (ahead->next < ahead->n)
		return ahead->rows[ahead->next++];
	if (ahead->n > 0)
	{
		/* The later rows are not locked ahead, so they need not be searched among those. */
		ahead->n = ahead->next = 0;
		mgrepl_held_ahead_from(mgrepl_held_locks_mark());
	}
	return ahead->stage == AHEAD_AT_END ? NULL : ahead->next_row(source);
}

static TupleTableSlot *
next_row(PlanState *source)
{
	Ahead	   *ahead = find_statement(source);
	TupleTableSlot *row = next_of_batch(ahead, source);

	mgrepl_row_locks_at_last_row = ahead->stage == AHEAD_AT_END ? ahead->next == ahead->n :
		ahead->stage == AHEAD_UNDECIDED;
	return row;
}

static void
statement_ends(void *arg)
{
	mgrepl_row_locks_at_last_row = false;
	mgrepl_held_ahead_from(mgrepl_held_locks_mark());
	dlist_delete(&((Ahead *) arg)->link);
}

void
mgrepl_lock_ahead_watch(QueryDesc *query)
{
	PlanState  *source;
	Ahead	   *ahead;

	if (query->plannedstmt->hasModifyingCTE)
		mgrepl_row_locks_defer_references();
	if (!IsA(query->planstate, ModifyTableState))
		return;
	source = outerPlanState(query->planstate);
	ahead = MemoryContextAllocZero(query->estate->es_query_cxt, sizeof(Ahead));
	ahead->end = (MemoryContextCallback) {.func = statement_ends,.arg = ahead};
	ahead->modify = (ModifyTableState *) query->planstate;
	ahead->round_trips = mgrepl_lock_round_trips;
	MemoryContextRegisterResetCallback(query->estate->es_query_cxt, &ahead->end);
	dlist_push_head(&statements, &ahead->link);
	ahead->next_row = mgrepl_plan_node_wrap(source, next_row);
}
