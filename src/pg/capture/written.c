/*
 * pg/capture/written.c - see written.h.
 *
 * Both ways lead to note_change(), which decides whether the change is replicated.  An index
 * expression can write rows while its own row is captured, so each call has its own slots.
 */
#include "postgres.h"

#include "access/heaptoast.h"
#include "access/relation.h"
#include "access/tableam.h"
#include "catalog/namespace.h"
#include "commands/trigger.h"
#include "parser/parsetree.h"
#include "partitioning/partdesc.h"
#include "storage/lmgr.h"
#include "utils/fmgroids.h"
#include "utils/fmgrprotos.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/capture/capture.h"
#include "pg/capture/install.h"
#include "pg/capture/written.h"
#include "pg/catalog/local_objects.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/nontable/sequence_unlogged.h"
#include "pg/patch/builtins.h"
#include "pg/patch/caches.h"
#include "pg/patch/relation_locks.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/ddl_script.h"
#include "pg/writeset/late_rows.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/write_counts.h"

PG_FUNCTION_INFO_V1(mgrepl_capture_row);

/* Opening partitions takes time, which a small statement would notice. */
#define SPARED_PARTITIONS_MAX	128
#define SPARED_ROWS_MIN			10000	/* as estimated for an INSERT */

static void (*partition_callback) (Oid partition) = NULL;

void
mgrepl_capture_watch_partitions(void (*callback) (Oid partition))
{
	partition_callback = callback;
}

/* Returns true if this process replicates the changes to this table, which has the trigger. */
static bool
is_replicated(Relation rel)
{
	if (mgrepl_ddl_inside.script && !mgrepl_is_applier && !mgrepl_replicate)
		mgrepl_ddl_script_writes(RelationGetRelid(rel));
	if (mgrepl_is_applier)
		mgrepl_ddl_refuse_rows_of_applier(rel);
	if (mgrepl_is_applier || !mgrepl_replicate)
	{
		if (RelationIsPermanent(rel) && mgrepl_local_is_session())
			mgrepl_local_note_rows(RelationGetRelid(rel));
		return false;
	}
	if (!mgrepl_in_database())
		return false;
	if (!mgrepl_clustered())
	{
		mgrepl_commit_outside();
		return false;
	}
	if (unlikely(partition_callback != NULL) && rel->rd_rel->relispartition)
		partition_callback(RelationGetRelid(rel));
	return RelationIsPermanent(rel);	/* ALTER TABLE ... SET UNLOGGED keeps the trigger */
}

static void
note_change(Relation rel, TupleTableSlot *old, TupleTableSlot *new)
{
	Oid			relid = RelationGetRelid(rel);

	if (RelationIsPermanent(rel))
		mgrepl_write_counts_note(relid, old == NULL ? CMD_INSERT :
								 new == NULL ? CMD_DELETE : CMD_UPDATE);
	if (!is_replicated(rel))
		return;
	mgrepl_ddl_refuse_rows();
	mgrepl_ddl_refuse_rows_of_altered(relid);
	if (new != NULL)
		mgrepl_sequence_warn_unlogged(relid);
	if (unlikely(mgrepl_ddl_inside.trigger))
		mgrepl_ddl_script_trigger_writes(relid);
	mgrepl_capture_change(rel, old, new);
}

/* ---- the trigger ---- */

Datum
mgrepl_capture_row(PG_FUNCTION_ARGS)
{
	TriggerData *data = (TriggerData *) fcinfo->context;

	if (!CALLED_AS_TRIGGER(fcinfo) ||
		!TRIGGER_FIRED_AFTER(data->tg_event) || !TRIGGER_FIRED_FOR_ROW(data->tg_event) ||
		!data->tg_trigger->tgisinternal)	/* a user's own trigger would capture rows twice */
		ereport(ERROR,
				(errcode(ERRCODE_E_R_I_E_TRIGGER_PROTOCOL_VIOLATED),
				 errmsg("mgrepl.capture_row() can only be called by its own triggers")));

	/* Without the library in all processes a write would stay on this node alone. */
	mgrepl_require_loaded();
	if (!mgrepl_rows_are_late(data->tg_relation))
		return PointerGetDatum(NULL);
	if (TRIGGER_FIRED_BY_INSERT(data->tg_event))
		note_change(data->tg_relation, NULL, data->tg_trigslot);
	else
		note_change(data->tg_relation, data->tg_trigslot,
					TRIGGER_FIRED_BY_UPDATE(data->tg_event) ? data->tg_newslot : NULL);
	return PointerGetDatum(NULL);
}

static Datum
call_stand_in(PG_FUNCTION_ARGS)
{
	if (CALLED_AS_TRIGGER(fcinfo) && ((TriggerData *) fcinfo->context)->tg_trigger->tgisinternal)
		return mgrepl_capture_row(fcinfo);
	return suppress_redundant_updates_trigger(fcinfo);
}

void
mgrepl_capture_install_stand_in(void)
{
	mgrepl_builtins_replace(&(MgReplacement) {MG_CAPTURE_STAND_IN, call_stand_in}, 1);
}

/*
 * Returns true if the heap's callbacks capture this table's rows.  Statements that open the table
 * later will then not queue its trigger.
 */
static bool
replaces_trigger(Relation rel)
{
	Trigger    *trigger = mgrepl_rows_are_late(rel) ? NULL : mgrepl_capture_trigger_of(rel);

	if (trigger == NULL)
		return false;
	mgrepl_cache_hide_row_trigger(rel, trigger);
	return true;
}

/*
 * Begins with the last partitions, which most loads into a table with ranges fill.  The statement
 * may not need a partition, so this neither waits for its lock nor keeps it.
 */
static void
spare_partitions(Relation parent, int *n_left)
{
	PartitionDesc partitions = RelationGetPartitionDesc(parent, true);

	for (int i = partitions->nparts - 1; i >= 0 && *n_left > 0; i--)
	{
		Oid			relid = partitions->oids[i];
		Relation	rel;

		--*n_left;
		if (!mgrepl_try_lock_relation(relid, AccessShareLock))
			continue;
		rel = try_relation_open(relid, NoLock);
		if (rel != NULL)
		{
			if (rel->rd_rel->relkind == RELKIND_PARTITIONED_TABLE)
				spare_partitions(rel, n_left);
			else
				(void) replaces_trigger(rel);
			relation_close(rel, NoLock);
		}
		UnlockRelationOid(relid, AccessShareLock);
	}
}

/* Takes the lock that the statement is about to take, or has taken. */
static void
spare_queue(Oid relid)
{
	Relation	rel = relation_open(relid, RowExclusiveLock);
	int			n_left = SPARED_PARTITIONS_MAX;

	if (rel->rd_rel->relkind != RELKIND_PARTITIONED_TABLE)
		(void) replaces_trigger(rel);
	else if (mgrepl_ddl_is_replicated_here())
		spare_partitions(rel, &n_left);
	relation_close(rel, NoLock);
}

static bool
is_large_insert(const PlannedStmt *statement)
{
	const Plan *source = outerPlan(statement->planTree);

	return statement->commandType == CMD_INSERT && source != NULL &&
		source->plan_rows >= SPARED_ROWS_MIN;
}

void
mgrepl_written_before_query(const QueryDesc *query)
{
	ListCell   *cell;

	foreach(cell, MgResultRelations(query->plannedstmt))
	{
		const RangeTblEntry *entry = rt_fetch(lfirst_int(cell), query->plannedstmt->rtable);

		if (entry->relkind == RELKIND_RELATION ||
			(entry->relkind == RELKIND_PARTITIONED_TABLE && is_large_insert(query->plannedstmt)))
			spare_queue(entry->relid);
	}
}

/* COPY takes the same lock first, and reports a missing table. */
void
mgrepl_written_before_copy(const CopyStmt *stmt)
{
	Oid			relid = InvalidOid;

	if (stmt->is_from)
		relid = RangeVarGetRelid(stmt->relation, RowExclusiveLock, true);
	if (OidIsValid(relid))
		spare_queue(relid);
}

/* ---- the heap's callbacks ---- */

/* An applier writes a writeset's rows directly.  Only those of a statement concern this module. */
static bool
is_watched(Relation rel)
{
	return (!mgrepl_is_applier || mgrepl_statement_is_writing()) && replaces_trigger(rel);
}

static void
raise_missing_row(Relation rel)
{
	elog(ERROR, "could not fetch a written row of table \"%s\"", RelationGetRelationName(rel));
}

static TupleTableSlot *
fetch_version(Relation rel, ItemPointerData address)
{
	TupleTableSlot *row = table_slot_create(rel, NULL);

	if (!table_tuple_fetch_row_version(rel, &address, SnapshotAny, row))
		raise_missing_row(rel);
	return row;
}

/* Does the slot hold the bytes that the heap has stored?  TOAST changes only a copy of them. */
static bool
is_as_stored(Relation rel, TupleTableSlot *row)
{
	HeapTuple	tuple;

	if (!TTS_IS_BUFFERTUPLE(row) || row->tts_tupleDescriptor != RelationGetDescr(rel))
		return false;
	tuple = ExecFetchSlotHeapTuple(row, false, NULL);
	return !HeapTupleHasExternal(tuple) && tuple->t_len <= TOAST_TUPLE_THRESHOLD;
}

static void
note_written(Relation rel, TupleTableSlot *old, TupleTableSlot *new)
{
	TupleTableSlot *stored;

	if (new == NULL || is_as_stored(rel, new))
	{
		note_change(rel, old, new);
		return;
	}
	stored = fetch_version(rel, new->tts_tid);
	note_change(rel, old, stored);
	ExecDropSingleTupleTableSlot(stored);
}

/* The executor calls the heap in memory that lasts as long as the statement. */
static MemoryContext
enter_row_context(void)
{
	return MemoryContextSwitchTo(AllocSetContextCreate(CurrentMemoryContext, "mgrepl written row",
													   ALLOCSET_DEFAULT_SIZES));
}

void
mgrepl_written_inserted(Relation rel, TupleTableSlot **rows, int n)
{
	MemoryContext caller;

	if (!is_watched(rel))
		return;
	caller = enter_row_context();
	for (int i = 0; i < n; i++)
	{
		note_written(rel, NULL, rows[i]);
		MemoryContextReset(CurrentMemoryContext);
	}
	MemoryContextDelete(MemoryContextSwitchTo(caller));
}

void
mgrepl_written_replaced(MgOldRow *old, TupleTableSlot *new)
{
	MemoryContext caller;
	TupleTableSlot *old_row;

	if (!is_watched(old->rel))
		return;
	old_row = mgrepl_old_row_fetch(old);
	if (old_row == NULL)
		raise_missing_row(old->rel);
	caller = enter_row_context();
	note_written(old->rel, old_row, new);
	MemoryContextDelete(MemoryContextSwitchTo(caller));
}
