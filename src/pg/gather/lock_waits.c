/*
 * pg/gather/lock_waits.c - see lock_waits.h.
 *
 * Each node reports its waits, with the blockers of the local ones.  The leader knows the blockers
 * in the lock service.  A reservation is matched with the process of its node that has made it.
 * Earlier requests count as blockers only if no holder does, so that a queue of N has N rows.
 *
 * The rows have only what pg_locks and pg_blocking_pids() show to any role, and a table's name.  In
 * another database than the caller's, that name needs the privileges of pg_read_all_stats.
 *
 *	 request   string, the caller's database
 *	 reply     u32 count of reservations, and for each: u64 seqno, u32 pid; then the waits:
 *			   u32 pid, u64 since, u64 microseconds waited, u32 reserver, u64 reserved_at,
 *			   strings database, locktype, mode and relation (empty for null),
 *			   u32 count of local blockers (0 in a wait for another node), and their PIDs
 */
#include "postgres.h"

#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_namespace.h"
#include "commands/dbcommands.h"
#include "funcapi.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/procarray.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

#include "pg/condition/gate.h"
#include "pg/conflict/local_waits.h"
#include "pg/conflict/lock_wait.h"
#include "pg/gather/lock_waits.h"
#include "pg/gather/relation_names.h"
#include "pg/lock/lock_request.h"
#include "pg/node/error.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/recode.h"

enum
{
	COLUMN_NODE, COLUMN_PID, COLUMN_DATABASE, COLUMN_LOCKTYPE, COLUMN_RELATION, COLUMN_MODE,
	COLUMN_SINCE, COLUMN_WAITED, COLUMN_BLOCKER_NODE, COLUMN_BLOCKER_PID, COLUMN_COUNT
};

/* ---- on the node that has the waiters ---- */

typedef struct Waiter
{
	MgLockWait	wait;
	List	   *blockers;		/* their PIDs; NIL in a wait for another node */
	const char *database;		/* of the process; empty if it has none */
	MgRelationName relation;
} Waiter;

static List *
add_waiter(List *waiters, const MgLockWait *wait, List *blockers, Oid relation_database)
{
	const PGPROC *proc = BackendPidGetProc(wait->pid);
	const char *database = proc != NULL ? get_database_name(proc->databaseId) : NULL;
	Waiter	   *waiter = palloc(sizeof(Waiter));

	*waiter = (Waiter) {
		.wait = *wait,.blockers = blockers,.database = database != NULL ? database : "",
		.relation = {.database = relation_database,.relid = wait->relid}
	};
	return lappend(waiters, waiter);
}

/* Returns the tag that names the wait's table, or NULL.  A waiter for a row holds a tuple lock. */
static const LOCKTAG *
tag_of_table(const LockData *all, const LockInstanceData *awaited)
{
	LockTagType type = (LockTagType) awaited->locktag.locktag_type;

	if (type == LOCKTAG_RELATION || type == LOCKTAG_RELATION_EXTEND || type == LOCKTAG_PAGE ||
		type == LOCKTAG_TUPLE)
		return &awaited->locktag;
	for (int i = 0; i < all->nelements && type == LOCKTAG_TRANSACTION; i++)
		if (all->locks[i].pid == awaited->pid &&
			all->locks[i].locktag.locktag_type == LOCKTAG_TUPLE)
			return &all->locks[i].locktag;
	return NULL;
}

/* A parallel query counts as its leader, and a prepared transaction as PID 0. */
static List *
find_blockers(const LockData *all, const LockInstanceData *awaited)
{
	const LOCKTAG *tag = &awaited->locktag;
	LOCKMASK	conflicts = GetLockTagsMethodTable(tag)->conflictTab[awaited->waitLockMode];
	List	   *pids = NIL;

	for (const LockInstanceData *lock = all->locks; lock < all->locks + all->nelements; lock++)
		if ((lock->holdMask & conflicts) != 0 && lock->leaderPid != awaited->leaderPid &&
			memcmp(&lock->locktag, tag, sizeof(LOCKTAG)) == 0)
			pids = lappend_int(pids, lock->leaderPid);
	return pids != NIL ? pids : mgrepl_local_blockers(awaited->pid, NULL, 0);
}

static List *
find_waiters(void)
{
	const LockData *all = GetLockStatusData();
	List	   *waiters = NIL;
	ListCell   *cell;

	for (const LockInstanceData *lock = all->locks; lock < all->locks + all->nelements; lock++)
	{
		List	   *blockers = lock->waitLockMode != NoLock ? find_blockers(all, lock) : NIL;
		const LOCKTAG *table;

		if (blockers == NIL)
			continue;
		table = tag_of_table(all, lock);
		waiters = add_waiter(waiters, &(MgLockWait) {
			.since = lock->waitStart != 0 ? lock->waitStart : GetCurrentTimestamp(),
			.pid = lock->pid,.leader_pid = lock->leaderPid,.tag = lock->locktag,
			.mode = lock->waitLockMode,.relid = table != NULL ? table->locktag_field2 : InvalidOid
		}, blockers, table != NULL ? table->locktag_field1 : InvalidOid);
	}
	foreach(cell, mgrepl_lock_waits_shown())
	{
		const MgLockWait *wait = lfirst(cell);

		waiters = add_waiter(waiters, wait, NIL, wait->tag.locktag_field1);
	}
	return waiters;
}

static void
name_relations(const List *waiters, const char *callers_database)
{
	bool		sees_all = has_privs_of_role(GetUserId(), ROLE_PG_READ_ALL_STATS);
	Oid			database = get_database_oid(callers_database, true);
	List	   *relations = NIL;
	ListCell   *cell;

	foreach(cell, waiters)
	{
		MgRelationName *relation = &((Waiter *) lfirst(cell))->relation;

		if (OidIsValid(relation->relid) &&
			(sees_all || relation->database == database || !OidIsValid(relation->database)))
			relations = lappend(relations, relation);
	}
	mgrepl_relation_names(relations);
}

static void
encode_reservations(StringInfo to)
{
	StringInfo	list = makeStringInfo();
	uint32		n = 0;

	for (uint32 i = 0; i < mgrepl_shared->n_slots; i++)
	{
		uint64		seqno = pg_atomic_read_u64(&mgrepl_slot(i)->reserved_at);

		if (seqno == 0)
			continue;
		pq_sendint64(list, seqno);
		pq_sendint32(list, mgrepl_proc((int) i)->pid);
		n++;
	}
	pq_sendint32(to, n);
	appendBinaryStringInfo(to, list->data, list->len);
}

static void
encode_waiter(StringInfo to, const Waiter *waiter)
{
	const MgLockWait *wait = &waiter->wait;
	ListCell   *cell;

	pq_sendint32(to, wait->leader_pid);
	pq_sendint64(to, wait->since);
	pq_sendint64(to, Max(GetCurrentTimestamp() - wait->since, 0));
	pq_sendint32(to, wait->reserver);
	pq_sendint64(to, wait->reserved_at);
	mgrepl_call_put_string(to, waiter->database);
	mgrepl_call_put_string(to, GetLockNameFromTagType(wait->tag.locktag_type));
	mgrepl_call_put_string(to, GetLockmodeName(wait->tag.locktag_lockmethodid, wait->mode));
	mgrepl_call_put_string(to, waiter->relation.name != NULL ? waiter->relation.name : "");
	pq_sendint32(to, list_length(waiter->blockers));
	foreach(cell, waiter->blockers)
		pq_sendint32(to, lfirst_int(cell));
}

static void
encode_node(StringInfo to, const char *callers_database)
{
	List	   *waiters = find_waiters();
	ListCell   *cell;

	name_relations(waiters, callers_database);
	encode_reservations(to);
	foreach(cell, waiters)
		encode_waiter(to, lfirst(cell));
}

MgDirectKind
mgrepl_lock_waits_serve(const MgDirectMessage *request, StringInfo body, StringInfo reply)
{
	encode_node(reply, pq_getmsgrawstring(body));
	return MG_REPLY_DONE;
}

/* ---- on the caller's node ---- */

typedef struct Reservation
{
	uint64		seqno;
	int			pid;
} Reservation;

typedef struct Listing
{
	const ReturnSetInfo *result;
	List	   *reservations;	/* of all nodes; no two have the same seqno */
	bool		has_asked;		/* the leader is asked only if a wait needs it */
	const mg_lock_op *edges;	/* its answer to MG_LIST_WAITS */
	uint32		n_edges;
	Datum		values[COLUMN_COUNT];
	bool		nulls[COLUMN_COUNT];
} Listing;

static void
set_text(Listing *listing, int column, const char *text)
{
	listing->nulls[column] = text == NULL || text[0] == '\0';
	listing->values[column] = listing->nulls[column] ? (Datum) 0 : CStringGetTextDatum(text);
}

/* Adds the current wait with one blocker.  An unknown node is NULL, and an unknown PID is -1. */
static void
put_row(Listing *listing, const char *blocker_node, int blocker_pid)
{
	set_text(listing, COLUMN_BLOCKER_NODE, blocker_node);
	listing->values[COLUMN_BLOCKER_PID] = Int32GetDatum(blocker_pid);
	listing->nulls[COLUMN_BLOCKER_PID] = blocker_pid < 0;
	tuplestore_putvalues(listing->result->setResult, listing->result->setDesc, listing->values,
						 listing->nulls);
}

static void
put_reserver(Listing *listing, uint32 member, uint64 seqno)
{
	int			pid = -1;
	ListCell   *cell;

	foreach(cell, listing->reservations)
		if (((Reservation *) lfirst(cell))->seqno == seqno)
			pid = ((Reservation *) lfirst(cell))->pid;
	put_row(listing, mgrepl_lock_node_name(member), pid);
}

/* A node that cannot use the lock service still lists the waits. */
static void
ask_leader(Listing *listing)
{
	uint64		omitted;

	listing->has_asked = true;
	if (RecoveryInProgress() || !mgrepl_in_database() || mgrepl_node_stands_still() ||
		mgrepl_node_obstacles(MG_SERVE_WRITES) != 0)
	{
		ereport(WARNING,
				(errmsg("could not ask the leader for the blockers on other nodes"),
				 errhint("Use a replicated database on a node that accepts writes.")));
		return;
	}
	listing->edges = mgrepl_lock_list(MG_LIST_WAITS, &listing->n_edges, &omitted);
	if (omitted > 0)
		ereport(NOTICE, (errmsg("the blockers of some waits are not shown")));
}

static void
put_holders(Listing *listing, const char *node, int pid)
{
	bool		is_known = false;

	if (!listing->has_asked)
		ask_leader(listing);
	for (uint32 i = 0; i < listing->n_edges; i++)
	{
		const mg_lock_op *edge = &listing->edges[i];
		const char *name = edge->pid == (uint32) pid ?
			mgrepl_lock_node_name((uint32) edge->value) : NULL;

		if (name == NULL || strcmp(name, node) != 0)
			continue;
		put_row(listing, mgrepl_lock_node_name((uint32) edge->key), (int) (edge->key >> 32));
		is_known = true;
	}
	if (!is_known)
		put_row(listing, NULL, -1);
}

static void
put_wait(Listing *listing, const char *node, StringInfo from)
{
	int			pid = (int) pq_getmsgint(from, 4);
	TimestampTz since = pq_getmsgint64(from);
	Interval	waited = {.time = pq_getmsgint64(from)};
	uint32		reserver = pq_getmsgint(from, 4);
	uint64		reserved_at = (uint64) pq_getmsgint64(from);
	const char *database = pq_getmsgrawstring(from);
	uint32		n_local;

	set_text(listing, COLUMN_NODE, node);
	listing->values[COLUMN_PID] = Int32GetDatum(pid);
	listing->values[COLUMN_SINCE] = TimestampTzGetDatum(since);
	listing->values[COLUMN_WAITED] = IntervalPGetDatum(&waited);
	set_text(listing, COLUMN_DATABASE, mgrepl_recode(database, InvalidOid));
	set_text(listing, COLUMN_LOCKTYPE, mgrepl_recode(pq_getmsgrawstring(from), InvalidOid));
	set_text(listing, COLUMN_MODE, mgrepl_recode(pq_getmsgrawstring(from), InvalidOid));
	set_text(listing, COLUMN_RELATION,
			 mgrepl_recode(pq_getmsgrawstring(from), get_database_oid(database, true)));
	n_local = pq_getmsgint(from, 4);
	for (uint32 i = 0; i < n_local; i++)
		put_row(listing, node, (int) pq_getmsgint(from, 4));
	if (reserver != 0)
		put_reserver(listing, reserver, reserved_at);
	else if (n_local == 0)
		put_holders(listing, node, pid);
}

static void
read_reservations(Listing *listing, StringInfo from)
{
	for (uint32 n = pq_getmsgint(from, 4); n > 0; n--)
	{
		Reservation *reservation = palloc(sizeof(Reservation));

		reservation->seqno = (uint64) pq_getmsgint64(from);
		reservation->pid = (int) pq_getmsgint(from, 4);
		listing->reservations = lappend(listing->reservations, reservation);
	}
}

/* A role from which PostgreSQL's own sources were revoked cannot use this one either. */
static void
check_privileges(void)
{
	static const Oid functions[] = {F_PG_LOCK_STATUS, F_PG_BLOCKING_PIDS};
	Oid			view = get_relname_relid("pg_locks", PG_CATALOG_NAMESPACE);

	if (pg_class_aclcheck(view, GetUserId(), ACL_SELECT) != ACLCHECK_OK)
		aclcheck_error(ACLCHECK_NO_PRIV, OBJECT_VIEW, "pg_locks");
	for (size_t i = 0; i < lengthof(functions); i++)
		if (!DatumGetBool(DirectFunctionCall2(has_function_privilege_id,
											  ObjectIdGetDatum(functions[i]),
											  CStringGetTextDatum("EXECUTE"))))
			aclcheck_error(ACLCHECK_NO_PRIV, OBJECT_FUNCTION, get_func_name(functions[i]));
}

PG_FUNCTION_INFO_V1(mgrepl_lock_wait_rows);

Datum
mgrepl_lock_wait_rows(PG_FUNCTION_ARGS)
{
	Listing		listing = {.result = (ReturnSetInfo *) fcinfo->resultinfo};
	MgDirectCall calls[MG_MEMBERS_MAX];
	int			n = mgrepl_call_members(calls);
	StringInfo	database = makeStringInfo();
	StringInfo	local = makeStringInfo();

	check_privileges();
	InitMaterializedSRF(fcinfo, 0);
	mgrepl_call_put_string(database, get_database_name(MyDatabaseId));
	mgrepl_call_as_caller(calls, n, MG_REQUEST_LOCK_WAITS, database, MG_DIRECT_TIMEOUT_MS);
	encode_node(local, database->data);

	read_reservations(&listing, local);
	for (MgDirectCall *call = calls; call < calls + n; call++)
	{
		if (call->result == MG_REPLY_DONE)
			read_reservations(&listing, &call->reply);
		else
			mgrepl_call_report_failure(call, WARNING, "list lock waits");
	}
	while (local->cursor < local->len)
		put_wait(&listing, mgrepl_node_name, local);
	for (MgDirectCall *call = calls; call < calls + n; call++)
		while (call->result == MG_REPLY_DONE && call->reply.cursor < call->reply.len)
			put_wait(&listing, call->name, &call->reply);
	return (Datum) 0;
}
