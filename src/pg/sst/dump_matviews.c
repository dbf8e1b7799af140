/*
 * pg/sst/dump_matviews.c - a joiner that loads a dump fills its materialized views with the
 * donor's rows.
 *
 * COPY cannot write to a materialized view.  mgrepl-sst-dump therefore loads the rows into a
 * temporary table, and calls the function below, which it declares as a temporary one.  That table
 * holds row literals, because a table for each view would keep several locks until the commit.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "catalog/pg_type.h"
#include "commands/matview.h"
#include "executor/executor.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/util/as_owner.h"
#include "pg/util/compat.h"

PG_FUNCTION_INFO_V1(mgrepl_dump_fill_matview);

typedef struct Fill
{
	Relation	view;
	Relation	table;
} Fill;

/* Inserts the rows of the table into the view and its indexes. */
static void
copy_rows(void *arg)
{
	Relation	view = ((const Fill *) arg)->view;
	Relation	table = ((const Fill *) arg)->table;
	EState	   *estate = CreateExecutorState();
	ResultRelInfo *target = makeNode(ResultRelInfo);
	TupleTableSlot *source = table_slot_create(table, &estate->es_tupleTable);
	TupleTableSlot *row = table_slot_create(view, &estate->es_tupleTable);
	TableScanDesc scan = MgBeginScan(table, GetActiveSnapshot(), 0, NULL);
	FmgrInfo	input;

	fmgr_info_cxt(F_RECORD_IN, &input, estate->es_query_cxt);
	InitResultRelInfo(target, view, 0, NULL, 0);
	ExecOpenIndices(target, false);
	while (table_scan_getnextslot(scan, ForwardScanDirection, source))
	{
		MemoryContext caller = MemoryContextSwitchTo(GetPerTupleMemoryContext(estate));
		bool		isnull;
		Datum		literal = slot_getattr(source, 1, &isnull);

		CHECK_FOR_INTERRUPTS();
		if (isnull)
			elog(ERROR, "a row of a materialized view cannot be null");
		ExecStoreHeapTupleDatum(InputFunctionCall(&input, TextDatumGetCString(literal),
												  view->rd_rel->reltype, -1), row);
		simple_table_tuple_insert(view, row);
		(void) mg_insert_index_tuples(target, row, estate);
		MemoryContextSwitchTo(caller);
		ResetPerTupleExprContext(estate);
	}
	table_endscan(scan);
	ExecCloseIndices(target);
	ExecResetTupleTable(estate->es_tupleTable, false);
	FreeExecutorState(estate);
}

/* Arguments: a materialized view that is not populated, and a table of one text column. */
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
	if (view->rd_rel->relkind != RELKIND_MATVIEW || RelationIsPopulated(view))
		elog(ERROR, "\"%s\" is not an unpopulated materialized view",
			 RelationGetRelationName(view));
	if (table->rd_rel->relkind != RELKIND_RELATION || RelationGetNumberOfAttributes(table) != 1 ||
		TupleDescAttr(RelationGetDescr(table), 0)->atttypid != TEXTOID)
		elog(ERROR, "\"%s\" is not a table of one text column", RelationGetRelationName(table));
	mgrepl_as_owner(RelationGetRelid(view), copy_rows, &(Fill) {.view = view,.table = table});
	SetMatViewPopulatedState(view, true);
	table_close(table, NoLock);
	table_close(view, NoLock);
	PG_RETURN_VOID();
}
