/*
 * pg/capture/unsent_locks.c - see unsent_locks.h.
 *
 * PostgreSQL locks a row before it runs a BEFORE trigger, tests the condition of ON CONFLICT, or
 * rechecks a concurrently updated row.  The change usually follows at once, so few such locks are
 * pending at a time.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_type.h"
#include "tcop/utility.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "pg/capture/unsent_locks.h"
#include "pg/util/compat.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"

/* A change is compared with so many of the latest locks.  A lock that it misses is sent, too. */
#define RECENT_ROWS		16

/* The memory is in TopTransactionContext. */
static struct
{
	bool		noted;
	bool		locked_table;	/* by LOCK TABLE */
	MgUnsentRows pending;
	uint32		capacity;		/* of pending.rows */
}			unsent;

void
mgrepl_unsent_note(void)
{
	unsent.noted = true;
}

/* ---- rows ---- */

void
mgrepl_unsent_row_locked(Relation rel, ItemPointer tid, LockTupleMode mode)
{
	MgUnsentRows *pending = &unsent.pending;

	if (mgrepl_is_applier)
		return;
	if (pending->n == MG_UNSENT_ROWS_MAX)
	{
		MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);

		pending->tables = list_append_unique_oid(pending->tables, RelationGetRelid(rel));
		MemoryContextSwitchTo(caller);
		return;
	}
	if (pending->n == unsent.capacity)
	{
		uint32		capacity = Max(RECENT_ROWS, 2 * unsent.capacity);
		Size		size = capacity * sizeof(MgUnsentRow);

		pending->rows = pending->rows == NULL ? MemoryContextAlloc(TopTransactionContext, size) :
			repalloc(pending->rows, size);
		unsent.capacity = capacity;
	}
	pending->rows[pending->n++] = (MgUnsentRow) {
		RelationGetRelid(rel), rel->rd_rel->relfilenode, *tid, mode, GetCurrentSubTransactionId()
	};
}

/* A change in another subtransaction could be rolled back without the lock. */
void
mgrepl_unsent_row_sent(Relation rel, ItemPointer tid, LockTupleMode mode)
{
	MgUnsentRows *pending = &unsent.pending;
	uint32		first = pending->n - Min(pending->n, RECENT_ROWS);

	for (uint32 next = pending->n; next > first; next--)
	{
		MgUnsentRow *lock = &pending->rows[next - 1];

		if (lock->relid == RelationGetRelid(rel) && lock->file == rel->rd_rel->relfilenode &&
			ItemPointerEquals(&lock->tid, tid) && lock->mode <= mode &&
			lock->by == GetCurrentSubTransactionId())
		{
			memmove(lock, lock + 1, (pending->n - next) * sizeof(MgUnsentRow));
			pending->n--;
		}
	}
}

MgUnsentRows
mgrepl_unsent_take_rows(void)
{
	MgUnsentRows taken = unsent.pending;

	unsent.pending = (MgUnsentRows) {0};
	unsent.capacity = 0;
	return taken;
}

/* The locks of this subtransaction and of those inside it are the last ones. */
void
mgrepl_unsent_roll_back(SubTransactionId from)
{
	MgUnsentRows *pending = &unsent.pending;

	while (pending->n > 0 && pending->rows[pending->n - 1].by >= from)
		pending->n--;
}

/* ---- foreign keys: appliers lock the referenced row for each new or changed reference ---- */

static bool
fires(const Trigger *trigger)
{
	bool		is_replica = SessionReplicationRole == SESSION_REPLICATION_ROLE_REPLICA;

	return trigger->tgenabled == TRIGGER_FIRES_ALWAYS ||
		trigger->tgenabled == (is_replica ? TRIGGER_FIRES_ON_REPLICA : TRIGGER_FIRES_ON_ORIGIN);
}

void
mgrepl_unsent_check_table(Relation rel)
{
	if (rel->rd_tableam != GetHeapamTableAmRoutine())
		mgrepl_unsent_note();
	for (int i = 0; rel->trigdesc != NULL && i < rel->trigdesc->numtriggers; i++)
	{
		const Trigger *trigger = &rel->trigdesc->triggers[i];

		if (!fires(trigger) && RI_FKey_trigger_type(trigger->tgfoid) == RI_TRIGGER_FK)
			mgrepl_unsent_note();
	}
}

static bool
equal_means_identical(Form_pg_attribute column)
{
	if (column->atttypid == TEXTOID || column->atttypid == VARCHAROID)
		return get_collation_isdeterministic(column->attcollation);
	return column->atttypid == INT2OID || column->atttypid == INT4OID ||
		column->atttypid == INT8OID || column->atttypid == UUIDOID;
}

static bool
is_changed(TupleTableSlot *old_row, TupleTableSlot *new_row, Form_pg_attribute column)
{
	bool		old_is_null;
	bool		new_is_null;
	Datum		old = slot_getattr(old_row, column->attnum, &old_is_null);
	Datum		new = slot_getattr(new_row, column->attnum, &new_is_null);

	if (old_is_null || new_is_null)
		return old_is_null != new_is_null;
	return !datumIsEqual(old, new, column->attbyval, column->attlen);
}

/* Catalog access can free the relation's list, so the columns are collected first. */
static Bitmapset *
changed_references(TupleDesc desc, TupleTableSlot *old, TupleTableSlot *new, const List *keys)
{
	Bitmapset  *changed = NULL;
	ListCell   *cell;

	foreach(cell, keys)
	{
		const ForeignKeyCacheInfo *key = lfirst(cell);

		for (int i = 0; i < key->nkeys; i++)
			if (is_changed(old, new, TupleDescAttr(desc, key->conkey[i] - 1)))
				changed = bms_add_member(changed, key->conkey[i] - 1);
	}
	return changed;
}

/*
 * PostgreSQL skips the check of a version that is replaced before the trigger fires, and of a value
 * that changes to an equal one.  In a row's second update, it checks even an unchanged reference.
 */
void
mgrepl_unsent_check_change(Relation rel, TupleTableSlot *old, TupleTableSlot *new,
						   bool of_own_version)
{
	TupleDesc	desc = RelationGetDescr(rel);
	const List *keys;
	Bitmapset  *changed;

	if (unsent.noted || (keys = RelationGetFKeyList(rel)) == NIL)
		return;
	if (of_own_version &&
		(new == NULL ||
		 (ExecFetchSlotHeapTuple(old, false, NULL)->t_data->t_infomask & HEAP_UPDATED) != 0))
		mgrepl_unsent_note();
	if (new == NULL)
		return;
	changed = changed_references(desc, old, new, keys);
	for (int i = -1; (i = bms_next_member(changed, i)) >= 0;)
		if (of_own_version || !equal_means_identical(TupleDescAttr(desc, i)))
			mgrepl_unsent_note();
	bms_free(changed);
}

/* ---- statements ---- */

/* An allow-list.  286_prepared_waiters.pl compares the locks of each listed kind of DDL. */
void
mgrepl_unsent_check_statement(Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_AlterTableStmt:
		case T_CommentStmt:
		case T_CreateSchemaStmt:
		case T_CreateSeqStmt:
		case T_CreateStmt:
		case T_CreateTableAsStmt:
		case T_CreateTrigStmt:
		case T_DropStmt:
		case T_GrantStmt:
		case T_IndexStmt:
		case T_RefreshMatViewStmt:
		case T_RenameStmt:
		case T_TruncateStmt:
		case T_ViewStmt:
			break;
		case T_LockStmt:
			unsent.locked_table = true;
			break;
		case T_ClusterStmt:
		case T_ReindexStmt:
		case T_VacuumStmt:
			mgrepl_unsent_note();
			break;
		default:
			if (GetCommandLogLevel(stmt) == LOGSTMT_DDL)
				mgrepl_unsent_note();
	}
}

/* The locks of LOCK TABLE, which appliers weaken, cannot be told from those of DDL. */
bool
mgrepl_unsent_any(void)
{
	return unsent.noted || unsent.pending.n > 0 ||
		(unsent.locked_table && mgrepl_capture_has_statements());
}

void
mgrepl_unsent_forget(void)
{
	memset(&unsent, 0, sizeof(unsent));
}
