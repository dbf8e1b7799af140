/*
 * pg/ddl/queue.c - see queue.h.
 *
 * One server has neither the keys nor some of the table locks, so they should cause no deadlock.
 * A statement therefore releases its other new locks before a long wait for one of these.
 *
 * Usually nothing is busy, so a statement first tries to get all of its locks with one request.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "storage/sinval.h"
#include "utils/acl.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"

#include "pg/catalog/ddl_reach.h"
#include "pg/catalog/ddl_tree.h"
#include "pg/catalog/row_names.h"
#include "pg/ddl/lock.h"
#include "pg/ddl/plan/name_keys.h"
#include "pg/ddl/plan/role_keys.h"
#include "pg/ddl/queue.h"
#include "pg/ddl/reconcile/changes.h"
#include "pg/lock/held_locks.h"
#include "pg/lock/table_locks.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/submit/reservation.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/writeset/capture_event.h"

#define TABLE_STEP_MS	50		/* the wait for a further table grows by this with each attempt */
#define RESTARTS_MAX	3		/* then the statement keeps its tables while it waits for keys */

/* ---- keys ---- */

bool
mgrepl_ddl_try_keys(const mg_key *keys, uint32 n)
{
	uint32		locked = 0;

	while (locked < n && mgrepl_ddl_lock_key(keys[locked], false))
		locked++;
	if (locked == n && mgrepl_hold_definitions(keys, n, false))
		return true;
	while (locked > 0)
		mgrepl_ddl_unlock_key(keys[--locked]);
	return false;
}

/* The first key that is locked on this node, or 0 */
static mg_key
find_busy_here(const DdlPlan *plan)
{
	for (uint32 i = 0; i < plan->n_keys; i++)
	{
		if (!mgrepl_ddl_lock_key(plan->keys[i], false))
			return plan->keys[i];
		mgrepl_ddl_unlock_key(plan->keys[i]);
	}
	return 0;
}

/*
 * Waits for one busy key at a time, until all are locked.  The awaited key is kept for the next
 * attempt, because two waiters would otherwise pass it to and fro.
 *
 * A key can be busy here only because of another waiter's attempt, while its holder is on another
 * node.  So a local wait that did not help is followed by a check of the cluster.
 */
static void
wait_for_keys(const DdlPlan *plan)
{
	mg_key		here = 0;

	for (bool locked = false; !locked;)
	{
		uint32		i = 0;

		CHECK_FOR_INTERRUPTS();
		here = here == 0 ? find_busy_here(plan) : 0;
		while (here == 0 && i < plan->n_keys && mgrepl_hold_definitions(&plan->keys[i], 1, false))
			i++;
		if (i < plan->n_keys)
			mgrepl_held_locks_release_to(plan->locks_mark);
		if (here != 0)
			(void) mgrepl_ddl_lock_key(here, true);
		else if (i < plan->n_keys)
			(void) mgrepl_hold_definitions(&plan->keys[i], 1, true);
		locked = mgrepl_ddl_try_keys(plan->keys, plan->n_keys);
		if (here != 0)
			mgrepl_ddl_unlock_key(here);
	}
}

/* ---- tables ---- */

typedef struct Tables
{
	const DdlQueue *queue;
	const DdlPlan *plan;
	Oid			next;			/* invalid: those that PostgreSQL locks */
} Tables;

static bool
has_children(Oid relid)
{
	return find_inheritance_children(relid, NoLock) != NIL;
}

/*
 * Appliers lock the "held" tables.  Writers of the "stopped" ones only wait at COMMIT, which would
 * be a deadlock if a later statement needed their table.  A parent's writers use other partitions.
 * A statement that renames rows must also wait for the sessions that have only locked one.
 */
static List *
further_tables(const Tables *tables)
{
	const DdlPlan *plan = tables->plan;
	List	   *further = NIL;
	ListCell   *cell;

	foreach(cell, plan->renamed)
	{
		uint64		key = mgrepl_table_lock_key(lfirst_oid(cell));

		if (key != 0 && !mgrepl_holds_table(key, MG_LOCK_EXCLUSIVE) &&
			mgrepl_row_names_may_lock(lfirst_oid(cell)))
			further = lappend_oid(further, lfirst_oid(cell));
	}
	foreach(cell, tables->queue->series ? list_union_oid(plan->held, plan->stopped) : plan->held)
	{
		Oid			relid = lfirst_oid(cell);
		uint64		key = mgrepl_table_lock_key(relid);

		if (key != 0 && !mgrepl_holds_table(key, MG_LOCK_SHARE) && MgIsOwner(relid, GetUserId()) &&
			(list_member_oid(plan->held, relid) ||
			 (get_rel_relkind(relid) == RELKIND_RELATION && !has_children(relid))))
			further = list_append_unique_oid(further, relid);
	}
	return further;
}

static void
lock_next(void *arg)
{
	const Tables *tables = arg;

	if (!OidIsValid(tables->next))
		tables->queue->lock_named(tables->queue->arg);
	else if (list_member_oid(tables->plan->renamed, tables->next))
		mgrepl_ddl_wait_for_row_lockers(tables->next);
	else
		mgrepl_table_lock_for_ddl(list_make1_oid(tables->next), ShareRowExclusiveLock);
}

static bool
lock_next_within(Tables *tables, int ms)
{
	int			timeout = LockTimeout;
	ErrorData  *error;

	MG_RUN_WITH_SETTINGS(0);
	{
		MG_RUN_ASSIGN(LockTimeout, timeout > 0 ? Min(timeout, ms) : ms);
		error = mgrepl_try(lock_next, tables);
	}
	MG_END_RUN();
	if (error == NULL)
		return true;
	if (error->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE || (timeout > 0 && timeout <= ms))
		mgrepl_rethrow(error);
	FreeErrorData(error);
	return false;
}

/*
 * Call when the tables that PostgreSQL will lock are locked.  A busy table comes first in the next
 * attempt, which approaches the application's lock order.
 */
static void
lock_further_tables(Tables tables)
{
	List	   *order = lcons_oid(InvalidOid, further_tables(&tables));
	int			ms = 2 * TABLE_STEP_MS;
	int			at = 1;

	while (at < list_length(order))
	{
		tables.next = list_nth_oid(order, at++);
		if (lock_next_within(&tables, ms))
			continue;
		mgrepl_held_locks_release_to(tables.queue->locks_mark);
		order = lcons_oid(tables.next, list_delete_oid(order, tables.next));
		lock_next(&tables);
		ms += TABLE_STEP_MS;
		at = 1;
	}
	mgrepl_ddl_wait_for_snapshots(tables.queue->parsetree);
}

/* ---- tables and keys ---- */

/* Adds the tables (MgTableLock) to the request.  Returns false if it cannot have one of them. */
static bool
add_tables(MgDdlLocks *request, const List *tables)
{
	ListCell   *cell;

	if (list_length(tables) > MG_DDL_TABLES_MAX)
		return false;
	foreach(cell, tables)
	{
		const MgTableLock *lock = lfirst(cell);
		uint64		key = mgrepl_table_lock_key(lock->relid);

		if (lock->mode <= RowExclusiveLock)
			return false;
		if (key == 0)
			continue;
		request->tables[request->n_tables] = key;
		request->modes[request->n_tables++] = (mg_lock_mode) lock->mode;
	}
	return true;
}

static bool
has_local_users(const List *tables)
{
	ListCell   *cell;

	foreach(cell, tables)
	{
		const MgTableLock *lock = lfirst(cell);

		if (mgrepl_ddl_table_is_in_use(lock->relid, lock->mode))
			return true;
	}
	return false;
}

/*
 * Locks the named tables (MgTableLock) and the keys with one request.  Returns false if the
 * statement must take them one after another, because it has more to wait for.
 *
 * The request waits only for a sole table, which the statement would wait for first in any case.
 * After a failure, that table is the only new lock that can remain.
 */
static bool
lock_together(const DdlQueue *queue, DdlPlan *plan, const List *named)
{
	uint32		mark = mgrepl_held_locks_mark();
	MgDdlLocks	request = {
		.waits_for_tables = list_length(named) == 1,.keys = plan->keys,.n_keys = plan->n_keys
	};

	if (!add_tables(&request, named) || !mgrepl_hold_for_ddl(&request))
		return false;
	plan->locks_mark = request.keys_mark;

	/* After a change of the catalogs, the statement can need other tables. */
	AcceptInvalidationMessages();
	if (plan->invalidations == SharedInvalidMessageCounter && !has_local_users(named) &&
		further_tables(&(Tables) {queue, plan, InvalidOid}) == NIL &&
		mgrepl_ddl_try_keys(plan->keys, plan->n_keys))
		return true;
	mgrepl_held_locks_release_to(request.waits_for_tables ? request.keys_mark : mark);
	return false;
}

void
mgrepl_ddl_queue(const DdlQueue *queue, DdlPlan *plan)
{
	bool		has_named = false;

	if (queue->may_combine)
	{
		List	   *deferred = mgrepl_ddl_defer_table_locks(queue->lock_named, queue->arg);

		if (deferred != NIL && lock_together(queue, plan, deferred))
			return;
		has_named = deferred == NIL;
	}
	for (int restarts = 0;; restarts++)
	{
		bool		has_tables;

		if (restarts > 0 || !has_named)
			queue->lock_named(queue->arg);
		lock_further_tables((Tables) {queue, plan, InvalidOid});
		plan->locks_mark = mgrepl_held_locks_mark();
		if (mgrepl_ddl_try_keys(plan->keys, plan->n_keys))
			return;
		has_tables = plan->locks_mark > queue->locks_mark;
		if (restarts < RESTARTS_MAX)
			plan->locks_mark = queue->locks_mark;
		mgrepl_held_locks_release_to(plan->locks_mark);
		wait_for_keys(plan);
		if (!has_tables || restarts == RESTARTS_MAX)
			return;
		mgrepl_ddl_unlock_keys(plan, queue->series);
	}
}

/* ---- after the statement ---- */

/* Locks the keys from "first" on, and adds them to the writeset. */
static void
lock_late(const DdlPlan *plan, uint32 first)
{
	for (uint32 i = first; i < plan->n_keys; i++)
	{
		(void) mgrepl_ddl_lock_key(plan->keys[i], true);
		mgrepl_capture_key(plan->keys[i]);
	}
	if (plan->queues)
		(void) mgrepl_hold_definitions(plan->keys + first, plan->n_keys - first, true);
}

/*
 * A generated name needs no reservation.  If another node commits it first, that applier meets
 * this transaction's entry in pg_class, and aborts it.  A mentioned object can have been created
 * while the statement waited.
 */
void
mgrepl_ddl_cover_names(const DdlPlan *plan, Node *parsetree)
{
	DdlPlan		late = *plan;
	bool		has_names = !plan->wide && !plan->everything && !plan->apart;
	uint32		n_generated;
	ListCell   *cell;

	mgrepl_ddl_review_granularity(plan);
	if (plan->keeps_names)
		return;
	CommandCounterIncrement();
	late.implied = NIL;
	late.keys = memcpy(palloc(plan->keys_cap * sizeof(mg_key)), plan->keys,
					   plan->n_keys * sizeof(mg_key));
	foreach(cell, has_names && plan->by_name ? mgrepl_changes() : NIL)
	{
		const MgChange *change = lfirst(cell);

		if (change->object.classId == RelationRelationId && change->object.objectSubId == 0 &&
			(change->is_new || get_rel_relkind(change->object.objectId) == RELKIND_INDEX))
			mgrepl_ddl_take_name_of(&late, change->object.objectId);
	}
	n_generated = late.n_keys;
	if (plan->invalidations != SharedInvalidMessageCounter || !mgrepl_ddl_sets_flags(parsetree))
	{
		if (has_names)
			mgrepl_ddl_share_mentioned(&late, parsetree);
		mgrepl_ddl_share_roles(&late, parsetree);
	}
	lock_late(&late, plan->n_keys);
	foreach(cell, late.implied)
		mgrepl_capture_key(*(mg_key *) lfirst(cell));
	if (late.n_keys > n_generated)
		mgrepl_reservation_make(late.keys + n_generated, late.n_keys - n_generated, true);
	pfree(late.keys);
}
