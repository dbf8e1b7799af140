/*
 * pg/conflict/lock_wait.c - see lock_wait.h.
 *
 * Messages keep PostgreSQL's wording, because log analyzers match it.  A row is known only by a
 * hash of its key.  That hash is never shown, since it would let a reader guess the key.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg/conflict/lock_wait.h"
#include "pg/conflict/table_hash.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"
#include "pg/writeset/key_hash.h"

static bool is_shown = false;

/* ---- describing a lock ---- */

static MgLockWait
read_wait(int procno)
{
	MgLockSlot *slot = &mgrepl_lock_slots[procno];
	MgLockWait	wait;

	SpinLockAcquire(&slot->mutex);
	wait = slot->wait;
	SpinLockRelease(&slot->mutex);
	return wait;
}

/* Slots keep their last wait, so only the first of many waiters for a table scans pg_class. */
static void
find_table(MgLockWait *wait, uint64 hash)
{
	Oid			guess = InvalidOid;

	if (!IsTransactionState())
		return;
	for (int procno = 0; procno < MaxBackends && !OidIsValid(guess); procno++)
	{
		MgLockWait	other = read_wait(procno);

		if (other.table == hash)
			guess = other.relid;
	}
	wait->table = hash;
	wait->relid = mgrepl_table_by_hash(hash, guess);
	InvalidateCatalogSnapshot();	/* its xmin must not last for the whole wait */
}

/* The mode of the tuple lock that PostgreSQL takes while it waits for a row */
static LOCKMODE
tuple_mode(uint8 mode)
{
	if (mode < MG_LOCK_SHARE)
		return AccessShareLock;
	if (mode == MG_LOCK_SHARE)
		return RowShareLock;
	return mode == MG_LOCK_SHARE_ROW_EXCLUSIVE ? ExclusiveLock : AccessExclusiveLock;
}

static void
set_object_tag(MgLockWait *wait, Oid database)
{
	SET_LOCKTAG_OBJECT(wait->tag, database,
					   OidIsValid(wait->relid) ? RelationRelationId : InvalidOid, wait->relid, 0);
}

MgLockWait
mgrepl_lock_wait_of_party(const mg_lock_op *party)
{
	uint32		number = (uint32) (party->value >> 32);
	bool		is_here = number == mgrepl_database_number();
	Oid			database = is_here ? MyDatabaseId : mgrepl_database_by_number(number);
	bool		is_definition = party->table == MG_LOCK_DEFINITIONS;
	MgLockWait	wait = {.mode = party->mode};

	if (mg_lock_is_fenced(party->kind))
	{
		uint64		key = mgrepl_key_hash_in(number, party->key);

		SET_LOCKTAG_ADVISORY(wait.tag, database, (uint32) (key >> 32), (uint32) key,
							 party->kind == MG_LOCK_ADVISORY ? 1 : 2);
		return wait;
	}
	if (is_here)
		find_table(&wait, is_definition ? mg_key_get_hash(party->key) : party->table);
	if (party->kind != MG_LOCK_TABLE)
		wait.mode = tuple_mode(party->mode);
	if (party->kind == MG_LOCK_TABLE)
		SET_LOCKTAG_RELATION(wait.tag, database, wait.relid);
	else if (is_definition)
		set_object_tag(&wait, database);
	else
		SET_LOCKTAG_TUPLE(wait.tag, database, wait.relid, 0, 0);
	return wait;
}

/* It is a wait for the end of a transaction, for which PostgreSQL also shows ShareLock. */
MgLockWait
mgrepl_lock_wait_of_reservation(const mg_cert_reserved *reserved)
{
	MgLockWait	wait = {
		.mode = ShareLock,.reserver = reserved->member,.reserved_at = reserved->first
	};

	find_table(&wait, mg_key_get_hash(reserved->key));
	set_object_tag(&wait, MyDatabaseId);
	return wait;
}

/* ---- showing a wait ---- */

void
mgrepl_lock_wait_show(const MgLockWait *wait)
{
	MgLockSlot *slot = &mgrepl_lock_slots[MgMyProcno()];
	MgLockWait	shown = *wait;

	MG_ASSERT(wait->since != 0);
	shown.procno = MgMyProcno();
	shown.pid = MyProcPid;
	shown.leader_pid = MyProc->lockGroupLeader != NULL ? MyProc->lockGroupLeader->pid : MyProcPid;
	SpinLockAcquire(&slot->mutex);
	slot->wait = shown;
	SpinLockRelease(&slot->mutex);
	is_shown = true;
}

void
mgrepl_lock_wait_hide(void)
{
	MgLockSlot *slot;

	if (!is_shown)
		return;
	slot = &mgrepl_lock_slots[MgMyProcno()];
	SpinLockAcquire(&slot->mutex);
	slot->wait.since = 0;
	SpinLockRelease(&slot->mutex);
	is_shown = false;
}

MgWait
mgrepl_lock_wait_event(MgWait otherwise)
{
	if (!is_shown)
		return otherwise;
	switch (mgrepl_lock_slots[MgMyProcno()].wait.tag.locktag_type)
	{
		case LOCKTAG_TUPLE:
			return MG_WAIT_LOCK_TUPLE;
		case LOCKTAG_RELATION:
			return MG_WAIT_LOCK_RELATION;
		case LOCKTAG_ADVISORY:
			return MG_WAIT_LOCK_ADVISORY;
		default:
			return MG_WAIT_LOCK_OBJECT;
	}
}

/* Monitoring calls this often, so it does not take the mutex of a process that shows no wait. */
static bool
read_shown_wait(int procno, MgLockWait *wait)
{
	if (*(volatile TimestampTz *) &mgrepl_lock_slots[procno].wait.since == 0)
		return false;
	*wait = read_wait(procno);
	return wait->since != 0;
}

List *
mgrepl_lock_waits_shown(void)
{
	List	   *waits = NIL;
	MgLockWait	wait;

	for (int procno = 0; mgrepl_lock_slots != NULL && procno < MaxBackends; procno++)
		if (read_shown_wait(procno, &wait))
			waits = lappend(waits, memcpy(palloc(sizeof(wait)), &wait, sizeof(wait)));
	return waits;
}

/* Returns when the process began to wait for a lock, or 0. */
static TimestampTz
wait_start(int procno)
{
	PGPROC	   *proc = mgrepl_proc(procno);
	MgLockWait	wait;

	if (proc->waitLock != NULL)
		return (TimestampTz) pg_atomic_read_u64(&proc->waitStart);
	return read_shown_wait(procno, &wait) ? wait.since : 0;
}

MgLockWaiters
mgrepl_lock_waiters(void)
{
	TimestampTz now = GetCurrentTimestamp();
	MgLockWaiters waiters = {0};

	for (int procno = 0; procno < MaxBackends; procno++)
	{
		TimestampTz since = wait_start(procno);

		if (since == 0)
			continue;
		waiters.n++;
		waiters.longest_us = Max(waiters.longest_us, now - since);
	}
	return waiters;
}

/* ---- messages ---- */

char *
mgrepl_lock_node_name(uint32 member)
{
	char		name[MG_NAME_BYTES_MAX] = "";

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
		if (mgrepl_shared->members[i].id == member)
			strlcpy(name, mgrepl_shared->members[i].name, sizeof(name));
	LWLockRelease(mgrepl_shared->status_lock);
	return name[0] != '\0' ? pstrdup(name) : NULL;
}

static char *
node_text(uint32 member)
{
	const char *name = mgrepl_lock_node_name(member);

	return name != NULL ? psprintf("node \"%s\"", name) : pstrdup("a former member");
}

char *
mgrepl_lock_party_text(const mg_lock_op *party)
{
	return psprintf("%u on %s", party->pid, node_text((uint32) party->value));
}

char *
mgrepl_lock_wait_text(const MgLockWait *wait)
{
	const LOCKTAG *tag = &wait->tag;
	StringInfo	text = makeStringInfo();

	appendStringInfo(text, "%s on ", GetLockmodeName(DEFAULT_LOCKMETHOD, wait->mode));
	if (tag->locktag_type != LOCKTAG_ADVISORY && !OidIsValid(wait->relid))
		appendStringInfo(text, "%s of database %u", GetLockNameFromTagType(tag->locktag_type),
						 tag->locktag_field1);
	else if (tag->locktag_type == LOCKTAG_TUPLE)
		appendStringInfo(text, "tuple of relation %u of database %u", wait->relid,
						 tag->locktag_field1);
	else
		DescribeLockTag(text, tag);
	return text->data;
}

char *
mgrepl_lock_wait_context(const MgLockWait *wait)
{
	const char *name = OidIsValid(wait->relid) ? get_rel_name(wait->relid) : NULL;

	if (name == NULL)
		return NULL;
	return wait->tag.locktag_type == LOCKTAG_TUPLE ?
		psprintf("while locking tuple in relation \"%s\"", name) :
		psprintf("while locking relation \"%s\"", name);
}

/* Lists the holders or the waiters, and returns their number.  A full list may omit some. */
static int
list_parties(StringInfo to, const mg_lock_op *parties, int n, bool granted)
{
	int			n_seen = 0;
	int			n_listed = 0;

	for (const mg_lock_op *party = parties; party < parties + n; party++)
	{
		bool		is_repeated = false;

		if (((party->flags & MG_LOCK_GRANTED) != 0) != granted)
			continue;
		for (const mg_lock_op *earlier = parties; earlier < party && granted; earlier++)
			is_repeated |= earlier->pid == party->pid && earlier->value == party->value;
		if (++n_seen == MG_LOCK_PARTIES_EACH)
			appendStringInfoString(to, ", ...");
		else if (!is_repeated)
			appendStringInfo(to, "%s%s", n_listed++ > 0 ? ", " : "", mgrepl_lock_party_text(party));
	}
	return n_listed;
}

static void
log_wait(const MgLockWait *wait, const char *verb, const char *detail)
{
	const char *object = mgrepl_lock_wait_text(wait);
	const char *context = mgrepl_lock_wait_context(wait);
	int64		us = Max(GetCurrentTimestamp() - wait->since, 0);

	ereport(LOG,
			(errmsg("process %d %s %s after %ld.%03d ms", MyProcPid, verb, object,
					(long) (us / 1000), (int) (us % 1000)),
			 detail != NULL ? errdetail_log("%s", detail) : 0,
			 context != NULL ? errcontext("%s", context) : 0));
}

void
mgrepl_lock_wait_log_waiting(const MgLockWait *wait, const mg_lock_op *parties, int n)
{
	StringInfo	holders = makeStringInfo();
	StringInfo	queue = makeStringInfo();
	int			n_holders = list_parties(holders, parties, n, true);

	(void) list_parties(queue, parties, n, false);
	log_wait(wait, "still waiting for", wait->reserver != 0 ?
			 psprintf("A transaction on %s holds the lock.", node_text(wait->reserver)) :
			 psprintf("%s holding the lock: %s. Wait queue: %s.",
					  n_holders == 1 ? "Process" : "Processes", holders->data, queue->data));
}

void
mgrepl_lock_wait_log_acquired(const MgLockWait *wait)
{
	log_wait(wait, "acquired", NULL);
}
