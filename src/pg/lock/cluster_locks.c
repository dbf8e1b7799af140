/*
 * pg/lock/cluster_locks.c - see cluster_locks.h.
 *
 * Rows are reserved before they are locked.  When the reservation has its place, all
 * that was ordered before it is committed here: PostgreSQL then locks the newest version
 * of the row, and looks once more whether the query wants it.  The other way round an
 * applier would meet the lock, and this transaction would have to make way.
 *
 * A row is not reserved when the query is known to drop it.  A worker of a queue finds
 * in its snapshot all the jobs that others have done since.  With a round trip for each
 * of them it would never catch up with the others, and would end at the limit of locks.
 *
 * Reservations are their node's: two sessions of one node may both reserve a key.  The
 * ordinary locks keep these apart.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/multixact.h"
#include "access/parallel.h"
#include "access/tableam.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "storage/procarray.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "core/writeset.h"
#include "pg/capture/keys.h"
#include "pg/capture/relation.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/lock/cluster_locks.h"
#include "pg/lock/first_free.h"
#include "pg/lock/held_locks.h"
#include "pg/lock/locks.h"
#include "pg/lock/prospect.h"
#include "pg/lock/table_locks.h"
#include "pg/node/shmem.h"
#include "pg/submit/reservation.h"
#include "pg/submit/reserved.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/table_info.h"
#include "pg/writeset/tree_keys.h"

bool
mgrepl_cluster_locks_apply(void)
{
	return mgrepl_cluster_locks && !mgrepl_is_transparent() && !IsParallelWorker() && mgrepl_ddl_is_replicated_here();
}

void
mgrepl_cluster_locks_check(void)
{
	mgrepl_held_locks_check();
	if (!mgrepl_reservation_has_locks())
		return;
	mgrepl_reservation_require();
	if (!mgrepl_node_takes_work())
		mgrepl_commit_require_ready();
}

/* ---- rows ---- */

/* Stands below a LockRows node in the place of the node that finds the rows. */
typedef struct Feeder
{
	PlanState	node;			/* must be first */
	PlanState  *finds;
	LockRowsState *locks;
	MgFirstFree search;			/* in transparent mode */
} Feeder;

/* Several may have a lock on one row, and savepoints of one transaction count as several. */
static bool
is_another_transaction(TransactionId xmax, uint16 infomask)
{
	MultiXactMember *members;
	int			n;
	bool		another = false;

	if ((infomask & HEAP_XMAX_IS_MULTI) == 0)
		return !TransactionIdIsCurrentTransactionId(xmax);
	n = GetMultiXactIdMembers(xmax, &members, false, HEAP_XMAX_IS_LOCKED_ONLY(infomask));
	for (int i = 0; i < n && !another; i++)
		another = !TransactionIdIsCurrentTransactionId(members[i].xid) && TransactionIdIsInProgress(members[i].xid);
	if (n > 0)
		pfree(members);
	return another;
}

/* Has another transaction of this node locked it, or changed it and not ended yet? */
static bool
is_locked_here(TupleTableSlot *row)
{
	BufferHeapTupleTableSlot *slot = (BufferHeapTupleTableSlot *) row;
	HeapTuple	tuple = slot->base.tuple;
	TM_Result	result;
	TransactionId xmax;
	uint16		infomask;

	if (!TTS_IS_BUFFERTUPLE(row))
		return false;
	LockBuffer(slot->buffer, BUFFER_LOCK_SHARE);
	result = HeapTupleSatisfiesUpdate(tuple, GetCurrentCommandId(false), slot->buffer);
	xmax = HeapTupleHeaderGetRawXmax(tuple->t_data);
	infomask = tuple->t_data->t_infomask;
	LockBuffer(slot->buffer, BUFFER_LOCK_UNLOCK);
	return result == TM_BeingModified && is_another_transaction(xmax, infomask);
}

/* 0: nobody else can lock it, or it is skipped because a session of this node has. */
static mg_key
key_of_row(const ExecRowMark *mark, TupleTableSlot *row, bool *skip)
{
	MgRelInfo  *info = mgrepl_relation_get(mark->relation);

	*skip = mark->waitPolicy == LockWaitSkip && mark->markType == ROW_MARK_EXCLUSIVE && is_locked_here(row);
	return *skip ? 0 : mgrepl_keys_row(info->keys, row, mgrepl_locks_strength(mark->markType));
}

/* Of the version that PostgreSQL would lock now.  An UPDATE can change the key, and does in a table without one. */
static mg_key
key_of_newest(const ExecRowMark *mark, ItemPointer tid, bool *skip)
{
	TupleTableSlot *row = table_slot_create(mark->relation, NULL);
	mg_key		key = 0;

	*skip = false;
	if (mgrepl_fetch_successor(mark->relation, tid, row) ||
		table_tuple_fetch_row_version(mark->relation, tid, SnapshotAny, row))
		key = key_of_row(mark, row, skip);
	ExecDropSingleTupleTableSlot(row);
	return key;
}

/* False: the query passes over this row.  The node that had the key may have changed it, so it is looked at again. */
static bool
reserve_row(const ExecRowMark *mark, ItemPointer tid)
{
	mg_key		table = mgrepl_reserved_key_of_row_locks(mark->relid, MG_KEY_KEY_SHARE);
	mg_key		whole = mgrepl_keys_whole_identity(mgrepl_relation_get(mark->relation)->keys,
												   mgrepl_locks_strength(mark->markType));
	mg_key		held = 0;

	for (;;)
	{
		bool		skip;
		mg_key		key = key_of_newest(mark, tid, &skip);

		if (skip || key == 0 || key == held)
			return !skip;
		if (mgrepl_reservation_lock((mg_key[]) {table, key, whole}, whole != 0 ? 3 : 2, mark->waitPolicy == LockWaitBlock))
			held = key;
		else if (mgrepl_reservation_would_wait(table))
			(void) mgrepl_reservation_lock(&table, 1, true);	/* NOWAIT and SKIP LOCKED are about rows only */
		else
			break;
	}
	if (mark->waitPolicy == LockWaitError)
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("could not obtain lock on row in relation \"%s\"", RelationGetRelationName(mark->relation)),
				 errdetail("The row is locked by another node.")));
	return false;
}

void
mgrepl_cluster_locks_reserve_row(Relation rel, ItemPointerData tid, LockTupleMode mode)
{
	static const RowMarkType marks[] = {
		[LockTupleKeyShare] = ROW_MARK_KEYSHARE,
		[LockTupleShare] = ROW_MARK_SHARE,
		[LockTupleNoKeyExclusive] = ROW_MARK_NOKEYEXCLUSIVE,
		[LockTupleExclusive] = ROW_MARK_EXCLUSIVE,
	};
	ExecRowMark mark = {
		.relation = rel,.relid = RelationGetRelid(rel),.markType = marks[mode],
		.waitPolicy = LockWaitBlock
	};
	MemoryContext context;
	MemoryContext caller;

	if (!mgrepl_cluster_locks_apply() || !mgrepl_locks_may_travel(rel))
		return;
	context = AllocSetContextCreate(CurrentMemoryContext, "mgrepl cluster locks",
									ALLOCSET_SMALL_SIZES);
	caller = MemoryContextSwitchTo(context);
	(void) reserve_row(&mark, &tid);
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(context);
}

static bool
reserve_marked(const LockRowsState *state, TupleTableSlot *slot)
{
	ListCell   *cell;

	foreach(cell, state->lr_arowMarks)
	{
		const ExecAuxRowMark *aux = lfirst(cell);
		ItemPointerData tid;

		if (mgrepl_marked_row(aux, slot, &tid) && mgrepl_locks_may_travel(aux->rowmark->relation) &&
			!reserve_row(aux->rowmark, &tid))
			return false;
	}
	return true;
}

static bool
reserve_in_own_context(const LockRowsState *state, TupleTableSlot *slot)
{
	MemoryContext context = AllocSetContextCreate(CurrentMemoryContext, "mgrepl cluster locks",
												  ALLOCSET_SMALL_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(context);
	bool		is_reserved = reserve_marked(state, slot);

	MemoryContextSwitchTo(caller);
	MemoryContextDelete(context);
	return is_reserved;
}

static TupleTableSlot *
feed(PlanState *node)
{
	Feeder	   *feeder = (Feeder *) node;

	for (;;)
	{
		TupleTableSlot *slot;
		MgProspect	prospect;

		CHECK_FOR_INTERRUPTS();
		slot = ExecProcNode(feeder->finds);
		if (TupIsNull(slot))
			return slot;
		prospect = mgrepl_row_prospect(feeder->locks, slot, true);
		if (prospect == MG_ROW_IS_GONE)
			return slot;
		if (prospect != MG_ROW_MAY_BE_WANTED)
			continue;
		if (mgrepl_is_transparent())
			slot = mgrepl_first_free_choose(&feeder->search, slot);
		else if (!reserve_in_own_context(feeder->locks, slot))
			continue;
		if (slot != NULL)
			return slot;
	}
}

static bool
skips_locked(const LockRowsState *state)
{
	ListCell   *cell;

	foreach(cell, state->lr_arowMarks)
		if (((ExecAuxRowMark *) lfirst(cell))->rowmark->waitPolicy == LockWaitSkip)
			return true;
	return false;
}

TupleTableSlot *
mgrepl_cluster_locks_next(LockRowsState *state, ExecProcNodeMtd lock_rows)
{
	Feeder		feeder = {.finds = outerPlanState(state),.locks = state};
	TupleTableSlot *slot;

	if (!mgrepl_cluster_locks_apply() && !(mgrepl_held_locks_apply() && skips_locked(state)))
		return lock_rows(&state->ps);

	if (mgrepl_is_transparent())
		mgrepl_first_free_begin(&feeder.search, state);

	/* An error ends the query, and nothing looks at its nodes any more. */
	feeder.node.type = T_ResultState;	/* a tag that all versions have */
	feeder.node.ExecProcNode = feed;
	outerPlanState(state) = &feeder.node;
	slot = lock_rows(&state->ps);
	outerPlanState(state) = feeder.finds;
	return slot;
}

/* ---- tables ---- */

/* As LockTableAclCheck: who may not lock a table does not keep others from it. */
static bool
may_lock(Oid relid)
{
	return pg_class_aclcheck(relid, GetUserId(), ACL_UPDATE | ACL_DELETE | ACL_TRUNCATE) == ACLCHECK_OK;
}

/*
 * A migration often copies a table that it has locked, and changes it then.  The cluster knows
 * of it already; if it asked for the table with the change only, it would lose to whoever has
 * written there meanwhile, each time that it is tried.
 */
static bool
concerns_cluster(const LockStmt *stmt)
{
	return stmt->mode >= ShareUpdateExclusiveLock &&
		(mgrepl_cluster_locks_apply() || (mgrepl_reservation_defines() && mgrepl_ddl_is_replicated_here()));
}

static void
reserve_tables(const List *relids, const LockStmt *stmt)
{
	mg_key	   *keys = palloc(sizeof(mg_key));
	uint32		n = 0;
	ListCell   *cell;

	foreach(cell, relids)
	{
		Oid			relid = lfirst_oid(cell);
		mg_key		key = relid >= FirstNormalObjectId && get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT ?
			mgrepl_ddl_table_key(relid) : 0;

		if (key == 0)
			continue;
		keys = mgrepl_tree_add_ancestors(keys, &n, relid, MG_KEY_SHARE);

		/* Writers have KEY SHARE on this key, which SHARE UPDATE EXCLUSIVE lets pass. */
		keys[n++] = mg_key_make(mg_key_get_hash(key), stmt->mode == ShareUpdateExclusiveLock ? MG_KEY_NO_KEY_UPDATE : MG_KEY_UPDATE);
		if (stmt->mode >= ExclusiveLock && mgrepl_cluster_locks)
			keys[n++] = mgrepl_reserved_key_of_row_locks(relid, MG_KEY_UPDATE);
	}
	if (n > 0 && !mgrepl_reservation_lock(keys, n, !stmt->nowait))
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("could not obtain lock on relation \"%s\"", linitial_node(RangeVar, stmt->relations)->relname),
				 errdetail("The relation, or an object that belongs to it, is locked by another node.")));
	pfree(keys);
}

static void
hold_tables(const List *relids, const LockStmt *stmt)
{
	ListCell   *cell;

	foreach(cell, relids)
		if (!mgrepl_table_lock(lfirst_oid(cell), stmt->mode, !stmt->nowait))
			ereport(ERROR,
					(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
					 errmsg("could not obtain lock on relation \"%s\"", get_rel_name(lfirst_oid(cell)))));
}

void
mgrepl_cluster_locks_before(const LockStmt *stmt)
{
	List	   *relids = NIL;
	ListCell   *cell;

	mgrepl_table_locking = stmt->nowait ? MG_TABLES_NOWAIT : MG_TABLES_EXPLICIT;
	if (!concerns_cluster(stmt))
		return;
	foreach(cell, stmt->relations)
	{
		const RangeVar *rv = lfirst_node(RangeVar, cell);
		Oid			relid = RangeVarGetRelid(rv, NoLock, true);

		if (OidIsValid(relid) && may_lock(relid))
			relids = list_concat(relids, rv->inh ? find_all_inheritors(relid, NoLock, NULL) : list_make1_oid(relid));
	}
	hold_tables(relids, stmt);

	/* Nobody of this node is waited for while others wait for the reservation. */
	if (!stmt->nowait)
		foreach(cell, relids)
		{
			LOCKTAG		tag;

			SET_LOCKTAG_RELATION(tag, MyDatabaseId, lfirst_oid(cell));
			WaitForLockers(tag, stmt->mode, false);
		}
	reserve_tables(relids, stmt);
}

void
mgrepl_cluster_locks_after(const LockStmt *stmt)
{
	if (concerns_cluster(stmt))
		reserve_tables(mgrepl_ddl_locked_tables(stmt->mode), stmt);
}
