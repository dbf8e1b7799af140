/*
 * pg/apply/many.c - rows that are inserted.
 *
 * Those of one table that come one behind the other go into it together, as COPY does
 * it: one lock of a page and one WAL record for all that a page takes.  Their entries in
 * indexes follow, row by row, as if each had been inserted by itself: whatever can go
 * wrong with a row does so there.
 *
 * What an index with expressions or a predicate holds of a row is known while the row is
 * decoded, so a table with such an index takes its rows one by one.
 *
 * Rows that replace all those that there were are there for everybody, as REFRESH
 * MATERIALIZED VIEW makes them: whoever has an older snapshot would find nothing at all.
 * A table's readers are warned off (pg/ddl/reconcile/refilled.h).  A new table is empty to them, as at the origin,
 * and so is a new materialized view, unless the origin has filled it by a refresh.
 *
 * Logical decoding must skip the rows of a rewrite (pg/capture/contents.h).  Those are inserted one
 * by one, because heap_multi_insert() does not support that.
 */
#include "postgres.h"

#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "pg/apply/apply_int.h"

/* As COPY's own bounds. */
#define ROWS_MAX	1000
#define BYTES_MAX	65536

static int
options_for(const MgOpenTable *t)
{
	int			options = 0;

	if (t->table->refilled_in != mgrepl_trx.stretch)
		return 0;
	if (t->rel->rd_createSubid == InvalidSubTransactionId ||
		(t->rel->rd_rel->relkind == RELKIND_MATVIEW && t->table->is_rewritten))
		options |= TABLE_INSERT_FROZEN;
	if (t->table->is_rewritten && RelationIsLogicallyLogged(t->rel))
		options |= TABLE_INSERT_NO_LOGICAL;
	return options;
}

static void
finish_row(MgOpenTable *t, TupleTableSlot *row, const MgApplyPoint *at)
{
	mgrepl_index_row(t, row, NULL, NULL, at);

	/* The origin has locked no referenced row for these.  A session that deletes one looks into this table, and waits for its lock. */
	if (t->table->refilled_in != mgrepl_trx.stretch || !t->table->is_rewritten)
		mgrepl_lock_referenced_when_due(t, row, NULL, at);
}

static void
add_waiting(MgOpenTable *t)
{
	MemoryContext old = MemoryContextSwitchTo(t->estate->es_query_cxt);
	TupleTableSlot *slot;

	if (t->waiting == NULL)
		t->waiting = palloc0(ROWS_MAX * sizeof(TupleTableSlot *));
	if (t->waiting[t->n_waiting] == NULL)
		t->waiting[t->n_waiting] = table_slot_create(t->rel, &t->estate->es_tupleTable);
	slot = t->waiting[t->n_waiting++];
	MemoryContextSwitchTo(old);
	ExecCopySlot(slot, t->new_slot);	/* in the memory of the slot */
	t->waiting_bytes += t->new_row.all_len;
}

static void
insert_waiting(MgOpenTable *t, const MgApplyPoint *at)
{
	int			n = t->n_waiting;

	t->n_waiting = 0;
	t->waiting_bytes = 0;
	table_multi_insert(t->rel, t->waiting, n, GetCurrentCommandId(true), options_for(t), NULL);
	for (int i = 0; i < n; i++)
	{
		CHECK_FOR_INTERRUPTS();
		finish_row(t, t->waiting[i], at);
		ExecClearTuple(t->waiting[i]);
		ResetPerTupleExprContext(t->estate);
	}
}

void
mgrepl_insert_row(MgOpenTable *t, bool more, const MgApplyPoint *at)
{
	int			options = options_for(t);

	if (t->table->n_evaluated > 0 || (options & TABLE_INSERT_NO_LOGICAL) || (!more && t->n_waiting == 0))
	{
		table_tuple_insert(t->rel, t->new_slot, GetCurrentCommandId(true), options, NULL);
		finish_row(t, t->new_slot, at);
		return;
	}
	add_waiting(t);
	if (!more || t->n_waiting == ROWS_MAX || t->waiting_bytes >= BYTES_MAX)
		insert_waiting(t, at);
}
