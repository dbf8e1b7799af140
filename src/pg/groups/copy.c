/*
 * pg/groups/copy.c - see copy.h.
 *
 * PostgreSQL 15 passes these rows to postgres_fdw one by one.  Later versions make VALUES lists,
 * which are slow to parse and plan.  A batch here is one literal: an array of the shard's row type.
 */
#include "pg/groups/copy.h"

#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_type.h"
#include "commands/trigger.h"
#include "nodes/nodeFuncs.h"
#include "rewrite/rewriteHandler.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "pg/groups/deparse.h"
#include "pg/groups/key_checks.h"
#include "pg/util/run_as.h"

#define BATCH_BYTES		((Size) 256 * 1024)
#define TOTAL_BYTES		((Size) 16 * 1024 * 1024)

/* One COPY.  It is kept in ri_FdwState of the sharded table, which has no other use. */
typedef struct Load
{
	bool		is_batched;
	List	   *batches;
	Size		bytes;			/* in all of them */
} Load;

/* The unsent rows of one shard, in its ri_FdwState */
typedef struct Batch
{
	Load	   *load;
	Relation	shard;
	MemoryContext memory;
	ArrayBuildState *rows;		/* or NULL */
	Size		bytes;
} Batch;

static FdwRoutine wrapped;

static char *
insert_statement(const Batch *batch)
{
	char	   *name = mgrepl_deparse_name(RelationGetRelid(batch->shard));
	StringInfo	columns = makeStringInfo();
	char	   *rows;

	MG_RUN_WITH_SETTINGS(0);
	{
		mgrepl_deparse_fix_settings();
		rows = OidOutputFunctionCall(F_ARRAY_OUT, makeArrayResult(batch->rows, batch->memory));
	}
	MG_END_RUN();
	for (int i = 0; i < RelationGetNumberOfAttributes(batch->shard); i++)
	{
		Form_pg_attribute column = TupleDescAttr(RelationGetDescr(batch->shard), i);

		if (!column->attisdropped && !column->attgenerated)
			appendStringInfo(columns, "%s%s", columns->len == 0 ? "" : ", ",
							 quote_identifier(NameStr(column->attname)));
	}
	return psprintf("INSERT INTO %s (%s) SELECT %s FROM unnest(%s::%s[])", name, columns->data,
					columns->data, quote_literal_cstr(rows), name);
}

static void
send_batch(Batch *batch)
{
	static PGresult *result = NULL;
	ErrorContextCallback *position = error_context_stack;
	MgLink	   *link = mgrepl_link(GetForeignServerIdByRelId(RelationGetRelid(batch->shard)));
	MemoryContext caller = MemoryContextSwitchTo(batch->memory);
	char	   *sql = insert_statement(batch);
	const char *tag;

	/* The line that COPY is reading has nothing to do with an error in the batch. */
	error_context_stack = NULL;
	tag = mgrepl_link_tagger.first(link, false);
	mgrepl_link_enter(link, GetCurrentTransactionNestLevel());
	mgrepl_key_checks_defer(link);
	mgrepl_link_send(link, tag, sql, true, &result);
	mgrepl_link_receive(link);
	error_context_stack = position;

	MemoryContextSwitchTo(caller);
	MemoryContextReset(batch->memory);
	batch->load->bytes -= batch->bytes;
	batch->bytes = 0;
	batch->rows = NULL;
}

static void
send_all(const Load *load)
{
	ListCell   *cell;

	foreach(cell, load->batches)
		if (((Batch *) lfirst(cell))->rows != NULL)
			send_batch(lfirst(cell));
}

static TupleTableSlot *
add_row(EState *estate, ResultRelInfo *shard, TupleTableSlot *slot, TupleTableSlot *source)
{
	Batch	   *batch = shard->ri_FdwState;
	Datum		row = ExecFetchSlotHeapTupleDatum(slot);
	Size		bytes = VARSIZE(DatumGetPointer(row));

	batch->rows = accumArrayResult(batch->rows, row, false, RECORDOID, batch->memory);
	pfree(DatumGetPointer(row));
	batch->bytes += bytes;
	batch->load->bytes += bytes;
	if (batch->load->bytes >= TOTAL_BYTES)
		send_all(batch->load);
	else if (batch->bytes >= BATCH_BYTES)
		send_batch(batch);
	return slot;
}

/* The first call ends the whole COPY, while all shards are still open. */
static void
end_batches(EState *estate, ResultRelInfo *shard)
{
	send_all(((Batch *) shard->ri_FdwState)->load);
	mgrepl_key_checks_end(estate);
}

static FdwRoutine batching = {
	.type = T_FdwRoutine, .ExecForeignInsert = add_row, .EndForeignInsert = end_batches
};

static bool
is_volatile_user_function(Oid function, void *unused)
{
	return function >= FirstNormalObjectId && func_volatile(function) == PROVOLATILE_VOLATILE;
}

static bool
may_read_tables(Node *node, void *unused)
{
	return node != NULL && (check_functions_in_node(node, is_volatile_user_function, NULL) ||
							expression_tree_walker(node, may_read_tables, NULL));
}

/* Triggers and volatile defaults expect to see the earlier rows. */
static bool
can_batch(Relation table)
{
	for (int i = 0; table->trigdesc != NULL && i < table->trigdesc->numtriggers; i++)
	{
		const Trigger *trigger = &table->trigdesc->triggers[i];

		if (TRIGGER_FOR_INSERT(trigger->tgtype) && !trigger->tgisinternal &&
			trigger->tgenabled != TRIGGER_DISABLED)
			return false;
	}
	for (int i = 0; i < RelationGetNumberOfAttributes(table); i++)
		if (TupleDescAttr(RelationGetDescr(table), i)->atthasdef &&
			may_read_tables(build_column_default(table, i + 1), NULL))
			return false;
	return true;
}

static Load *
load_of(EState *estate, ResultRelInfo *table)
{
	if (table->ri_FdwState == NULL)
	{
		Load	   *load = palloc0(sizeof(Load));

		load->is_batched = can_batch(table->ri_RelationDesc);
		table->ri_FdwState = load;
		mgrepl_key_checks_begin(estate, list_make1_oid(RelationGetRelid(table->ri_RelationDesc)));
	}
	return table->ri_FdwState;
}

/* COPY is the only statement that inserts without a plan. */
static void
begin_insert(ModifyTableState *state, ResultRelInfo *shard)
{
	Load	   *load = state->ps.plan == NULL && shard->ri_RootResultRelInfo != NULL ?
		load_of(state->ps.state, shard->ri_RootResultRelInfo) : NULL;
	Batch	   *batch;

	if (load == NULL || !load->is_batched)
	{
		wrapped.BeginForeignInsert(state, shard);
		return;
	}
	batch = palloc(sizeof(Batch));
	*batch = (Batch) {.load = load, .shard = shard->ri_RelationDesc};
	batch->memory = AllocSetContextCreate(state->ps.state->es_query_cxt, "mgrepl COPY batch",
										  ALLOCSET_START_SMALL_SIZES);
	load->batches = lappend(load->batches, batch);
	shard->ri_FdwState = batch;
	shard->ri_FdwRoutine = &batching;
}

static void
end_insert(EState *estate, ResultRelInfo *shard)
{
	wrapped.EndForeignInsert(estate, shard);
	mgrepl_key_checks_end(estate);
}

void
mgrepl_copy_wrap(FdwRoutine *routine)
{
	wrapped = *routine;
	routine->BeginForeignInsert = begin_insert;
	routine->EndForeignInsert = end_insert;
}
