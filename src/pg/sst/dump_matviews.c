/*
 * pg/sst/dump_matviews.c - a joiner that loads a dump fills its materialized views with the
 * donor's rows.
 *
 * COPY cannot write to a materialized view.  mgrepl-sst-dump therefore loads the rows into a
 * temporary table, and calls the function below, which it declares as a temporary one.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "commands/matview.h"
#include "executor/executor.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/util/compat.h"

PG_FUNCTION_INFO_V1(mgrepl_dump_fill_matview);

static bool
have_same_columns(TupleDesc a, TupleDesc b)
{
	if (a->natts != b->natts)
		return false;
	for (int i = 0; i < a->natts; i++)
		if (TupleDescAttr(a, i)->atttypid != TupleDescAttr(b, i)->atttypid)
			return false;
	return true;
}

/* Inserts the rows of the table into the view and its indexes. */
static void
copy_rows(Relation view, Relation table)
{
	EState	   *estate = CreateExecutorState();
	ResultRelInfo *target = makeNode(ResultRelInfo);
	TupleTableSlot *source = table_slot_create(table, &estate->es_tupleTable);
	TupleTableSlot *row = table_slot_create(view, &estate->es_tupleTable);
	TableScanDesc scan = table_beginscan(table, GetActiveSnapshot(), 0, NULL);

	InitResultRelInfo(target, view, 0, NULL, 0);
	ExecOpenIndices(target, false);
	while (table_scan_getnextslot(scan, ForwardScanDirection, source))
	{
		MemoryContext caller = MemoryContextSwitchTo(GetPerTupleMemoryContext(estate));

		CHECK_FOR_INTERRUPTS();
		simple_table_tuple_insert(view, ExecCopySlot(row, source));
		(void) mg_insert_index_tuples(target, row, estate);
		MemoryContextSwitchTo(caller);
		ResetPerTupleExprContext(estate);
	}
	table_endscan(scan);
	ExecCloseIndices(target);
	ExecResetTupleTable(estate->es_tupleTable, false);
	FreeExecutorState(estate);
}

/* Arguments: a materialized view that is not populated, and a table with the same columns. */
Datum
mgrepl_dump_fill_matview(PG_FUNCTION_ARGS)
{
	Relation	view;
	Relation	table;

	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("must be superuser to fill a materialized view")));
	view = table_open(PG_GETARG_OID(0), AccessExclusiveLock);
	table = table_open(PG_GETARG_OID(1), AccessShareLock);
	if (view->rd_rel->relkind != RELKIND_MATVIEW || RelationIsPopulated(view) ||
		table->rd_rel->relkind != RELKIND_RELATION ||
		!have_same_columns(RelationGetDescr(view), RelationGetDescr(table)))
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("\"%s\" is not an unpopulated materialized view with the columns of \"%s\"",
						RelationGetRelationName(view), RelationGetRelationName(table))));
	copy_rows(view, table);
	SetMatViewPopulatedState(view, true);
	table_close(table, NoLock);
	table_close(view, NoLock);
	PG_RETURN_VOID();
}
