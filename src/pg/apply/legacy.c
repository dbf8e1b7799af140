/*
 * pg/apply/legacy.c - applies writesets that release 1.0 left in a log.
 *
 * In that format a row event is a message of PostgreSQL's logical replication protocol.  Events
 * build on each other, so each gets its own command ID.  Generated columns and index
 * expressions were not sent; they are computed here with the privileges of the table's owner.
 * Constraints and triggers do not run, because the origin has run them.
 *
 * This code runs once for each upgrade, so it is simple rather than fast.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "executor/executor.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "replication/logicalproto.h"
#include "rewrite/rewriteHandler.h"
#include "utils/datum.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "core/buf.h"
#include "core/writeset.h"
#include "pg/apply/apply_int.h"
#include "pg/apply/legacy.h"
#include "pg/catalog/fingerprint.h"
#include "pg/ddl/apply.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/writeset/value.h"

/* A RELATION event: the origin's OID of a table, valid within one writeset. */
typedef struct LegacyTable
{
	Oid			origin_oid;
	MgTableName name;
	uint64		fingerprint;
} LegacyTable;

/* Returns the list with the table in front, so that the latest event for an OID wins. */
static List *
add_table(List *tables, const mg_event *event)
{
	MemoryContext caller = MemoryContextSwitchTo(mgrepl_trx.writeset_context);
	LegacyTable *table = palloc0(sizeof(LegacyTable));
	mg_reader	reader;

	mg_reader_init(&reader, event->body, event->len);
	table->origin_oid = mg_read_u32(&reader);
	mg_read_text(&reader, table->name.schema, sizeof(table->name.schema));
	mg_read_text(&reader, table->name.table, sizeof(table->name.table));
	table->fingerprint = mg_read_u64(&reader);
	if (!mg_reader_done(&reader))
		mgrepl_value_damaged("a table's name");
	tables = lcons(table, tables);
	MemoryContextSwitchTo(caller);
	return tables;
}

static MgOpenTable *
open_table(const LegacyTable *named)
{
	static const MgIdentity whole_row = {0};
	RangeVar   *name = makeRangeVar(pstrdup(named->name.schema), pstrdup(named->name.table), -1);
	Relation	rel = table_openrv(name, RowExclusiveLock);
	uint64		fingerprint = mgrepl_relation_fingerprint(rel);

	if (mgrepl_relation_fingerprint_1_0(rel) != named->fingerprint)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("table \"%s.%s\" differs from the origin's",
						named->name.schema, named->name.table)));
	table_close(rel, NoLock);
	return mgrepl_table_use(mgrepl_table_by_name(&named->name), fingerprint, &whole_row, false);
}

static MgOpenTable *
enter_table(const List *tables, Oid origin_oid, MgApplyPoint *at)
{
	ListCell   *lc;

	foreach(lc, tables)
	{
		const LegacyTable *named = lfirst(lc);
		MgOpenTable *t;

		if (named->origin_oid != origin_oid)
			continue;
		at->name = &named->name;
		t = open_table(named);
		mgrepl_table_enter(t);

		/* The appliers of 1.0 evaluated functions with the default path. */
		mgrepl_run_set("search_path", "\"$user\", public");
		return t;
	}
	mgrepl_value_damaged("a row of a table that was not named");
}

static bool
was_sent(Form_pg_attribute att)
{
	return !att->attisdropped && !att->attgenerated;
}

/* A domain is read as its base type, so that its constraints are not checked again. */
static Datum
decode_value(Form_pg_attribute att, char status, StringInfo bytes)
{
	int32		typmod = att->atttypmod;
	Oid			type = getBaseTypeAndTypmod(att->atttypid, &typmod);
	Oid			function;
	Oid			ioparam;

	if (status == LOGICALREP_COLUMN_TEXT)
	{
		getTypeInputInfo(type, &function, &ioparam);
		return OidInputFunctionCall(function, bytes->data, ioparam, typmod);
	}
	getTypeBinaryInputInfo(type, &function, &ioparam);
	bytes->cursor = 0;
	return OidReceiveFunctionCall(function, bytes, ioparam, typmod);
}

/* Fills t->new_slot.  Unchanged TOAST values come from "local", which is NULL if there is none. */
static void
decode_tuple(MgOpenTable *t, const LogicalRepTupleData *tuple, TupleTableSlot *local)
{
	TupleDesc	desc = RelationGetDescr(t->rel);
	TupleTableSlot *slot = t->new_slot;
	int			n = 0;

	ExecClearTuple(slot);
	for (int i = 0; i < desc->natts; i++)
	{
		char		status;

		slot->tts_isnull[i] = true;
		if (!was_sent(TupleDescAttr(desc, i)))
			continue;
		if (n == tuple->ncols)
			mgrepl_value_damaged("wrong number of columns");
		status = tuple->colstatus[n];
		if (status == LOGICALREP_COLUMN_UNCHANGED && local != NULL)
			slot->tts_values[i] = slot_getattr(local, i + 1, &slot->tts_isnull[i]);
		else if (status != LOGICALREP_COLUMN_UNCHANGED && status != LOGICALREP_COLUMN_NULL)
		{
			slot->tts_values[i] = decode_value(TupleDescAttr(desc, i), status,
											   &tuple->colvalues[n]);
			slot->tts_isnull[i] = false;
		}
		n++;
	}
	if (n != tuple->ncols)
		mgrepl_value_damaged("wrong number of columns");
	ExecStoreVirtualTuple(slot);
}

static void
compute_generated(MgOpenTable *t)
{
	TupleDesc	desc = RelationGetDescr(t->rel);
	ExprContext *econtext = GetPerTupleExprContext(t->estate);
	TupleTableSlot *slot = t->new_slot;

	econtext->ecxt_scantuple = slot;
	for (int i = 0; i < desc->natts; i++)
	{
		Form_pg_attribute att = TupleDescAttr(desc, i);
		ExprState  *expr;

		if (att->attisdropped || att->attgenerated != ATTRIBUTE_GENERATED_STORED)
			continue;
		expr = ExecPrepareExpr((Expr *) build_column_default(t->rel, i + 1), t->estate);
		slot->tts_values[i] = ExecEvalExpr(expr, econtext, &slot->tts_isnull[i]);
	}
}

/* Compares values as they would be sent, which also works for types without equality. */
static bool
has_same_content(MgOpenTable *t)
{
	TupleTableSlot *wanted = t->new_slot;

	for (int i = 0; i < t->table->n_columns; i++)
	{
		const MgColumn *column = &t->table->columns[i];
		bool		isnull;
		Datum		value = slot_getattr(t->local_slot, column->att + 1, &isnull);

		if (!was_sent(TupleDescAttr(RelationGetDescr(t->rel), column->att)))
			continue;
		if (isnull != wanted->tts_isnull[column->att])
			return false;
		if (!isnull &&
			!mgrepl_value_is_same(column->codec, value, wanted->tts_values[column->att]))
			return false;
	}
	return true;
}

static bool
find_by_content(MgOpenTable *t)
{
	TableScanDesc scan = MgBeginScan(t->rel, GetActiveSnapshot(), 0, NULL);
	MemoryContext caller = CurrentMemoryContext;
	bool		found = false;

	while (!found && table_scan_getnextslot(scan, ForwardScanDirection, t->local_slot))
	{
		CHECK_FOR_INTERRUPTS();
		MemoryContextSwitchTo(GetPerTupleMemoryContext(t->estate));
		found = has_same_content(t);
		MemoryContextSwitchTo(caller);
		ResetPerTupleExprContext(t->estate);
	}
	table_endscan(scan);
	return found;
}

/* Puts the row into t->local_slot.  Release 1.0 identified rows by their replica identity. */
static void
find_row(MgOpenTable *t, const LogicalRepTupleData *key, const MgApplyPoint *at)
{
	Oid			index = RelationGetReplicaIndex(t->rel);

	if (!OidIsValid(index))
		index = MgPrimaryKeyIndex(t->rel);
	decode_tuple(t, key, NULL);
	if (OidIsValid(index) ?
		!MgLockRowByIdentity(t->rel, index, t->new_slot, t->local_slot) :
		!find_by_content(t))
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("row of table \"%s.%s\" that writeset %llu changes does not exist",
						at->name->schema, at->name->table, (unsigned long long) at->seqno)));
}

static void
apply_insert(StringInfo in, const List *tables, MgApplyPoint *at)
{
	LogicalRepTupleData tuple;
	MgOpenTable *t = enter_table(tables, logicalrep_read_insert(in, &tuple), at);

	decode_tuple(t, &tuple, NULL);
	compute_generated(t);
	mgrepl_insert_row(t, false, at);
}

static void
apply_update(StringInfo in, const List *tables, MgApplyPoint *at)
{
	LogicalRepTupleData old;
	LogicalRepTupleData new;
	bool		has_old;
	MgOpenTable *t = enter_table(tables, logicalrep_read_update(in, &has_old, &old, &new), at);
	MgUpdateIndexes which = MG_UPDATE_NO_INDEX;
	Bitmapset  *all = bms_add_range(NULL, 1 - FirstLowInvalidHeapAttributeNumber,
									RelationGetNumberOfAttributes(t->rel) -
									FirstLowInvalidHeapAttributeNumber);

	find_row(t, has_old ? &old : &new, at);
	decode_tuple(t, &new, t->local_slot);
	compute_generated(t);
	simple_table_tuple_update(t->rel, &t->local_slot->tts_tid, t->new_slot, GetActiveSnapshot(),
							  &which);
	mgrepl_index_row(t, t->new_slot, all, &which, at);
}

static void
apply_delete(StringInfo in, const List *tables, MgApplyPoint *at)
{
	LogicalRepTupleData old;
	MgOpenTable *t = enter_table(tables, logicalrep_read_delete(in, &old), at);

	find_row(t, &old, at);
	simple_table_tuple_delete(t->rel, &t->local_slot->tts_tid, GetActiveSnapshot());
}

static void
apply_row(const mg_event *event, const List *tables, MgApplyPoint *at)
{
	StringInfoData in;
	int			action;

	initStringInfo(&in);
	appendBinaryStringInfo(&in, (const char *) event->body, (int) event->len);
	action = pq_getmsgbyte(&in);
	if (event->type == MG_EVENT_INSERT && action == LOGICAL_REP_MSG_INSERT)
		apply_insert(&in, tables, at);
	else if (event->type == MG_EVENT_UPDATE && action == LOGICAL_REP_MSG_UPDATE)
		apply_update(&in, tables, at);
	else if (event->type == MG_EVENT_DELETE && action == LOGICAL_REP_MSG_DELETE)
		apply_delete(&in, tables, at);
	else
		mgrepl_value_damaged("an event of unknown type");
	pq_getmsgend(&in);

	/* Closing after each row frees its executor state.  The locks stay. */
	mgrepl_table_leave();
	mgrepl_tables_close_all();
}

void
mgrepl_apply_legacy(MgApplyPoint *at)
{
	List	   *tables = NIL;
	uint64		offset = 0;
	mg_event	event;

	mgrepl_trx.segments++;
	while (mg_writeset_next_event(at->ws, &offset, &event))
	{
		CHECK_FOR_INTERRUPTS();
		at->type = event.type;
		at->name = NULL;
		PushActiveSnapshot(GetLatestSnapshot());
		if (event.type == MG_EVENT_RELATION)
			tables = add_table(tables, &event);
		else if (event.type == MG_EVENT_STATEMENT)
			mgrepl_ddl_apply(&event);
		else
			apply_row(&event, tables, at);
		PopActiveSnapshot();
		CommandCounterIncrement();
		MemoryContextReset(mgrepl_trx.row_context);
	}
}
