/*
 * pg/conflict/make_way.c - see make_way.h.
 *
 * How: PostgreSQL calls PRE_COMMIT in the middle of CommitTransaction(), after all
 * that runs code of users and all that belongs to its cursors, and before it does
 * anything that cannot be taken back.  From there on it asks the present state of the
 * process only.  So the transaction is aborted there and a new one is begun, and
 * CommitTransaction() commits that one.  Whoever asked for the commit (COMMIT, also AND
 * CHAIN, a statement by itself, Sync of a pipeline, a procedure) goes on as after any
 * other one, and says so to the client by itself.
 *
 * What an abort takes back and a commit does not: settings, which are committed
 * before; advisory locks, which pass on to the new transaction, because others must not
 * get them before they can see what was done under them; what the transaction did on this
 * node alone (temporary, unlogged and foreign tables, other databases, LISTEN, statements
 * that are not replicated, mgrepl.replicate = off), with which it cannot make way like this.
 * A temporary table that it has made and that is gone at its end, as for a load of many rows,
 * is nothing of that: the tables that are still there tell by their locks.
 *
 * Rejected: an error that the client does not see, with the answer to COMMIT sent by
 * ourselves.  PostgreSQL would skip the rest of a pipeline or of a message.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "pg/catalog/ddl_reach.h"
#include "pg/conflict/make_way.h"
#include "pg/node/error.h"
#include "pg/patch/relation_locks.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/xact_state.h"

static bool did_more = false;	/* than its rows and statements */
static bool left_more = false;	/* ... and that is to outlive the session */
static TimestampTz wrote_foreign_in = 0;	/* when the client's message began that last wrote to a foreign table */

void
mgrepl_make_way_note_local(void)
{
	mgrepl_xact()->changed_locally = true;
}

void
mgrepl_make_way_note_foreign(void)
{
	mgrepl_xact()->wrote_foreign = true;
	wrote_foreign_in = GetCurrentStatementStartTimestamp();
}

bool
mgrepl_make_way_wrote_foreign(void)
{
	return mgrepl_xact()->wrote_foreign;
}

/* The error of a procedure's COMMIT is told when the next transaction has begun. */
const char *
mgrepl_make_way_hint(const char *hint)
{
	static const char foreign[] = "Writes to foreign tables might have been committed on the remote server, so check them first.";

	if (strncmp(hint, foreign, strlen(foreign)) != 0 &&
		(mgrepl_make_way_wrote_foreign() || (wrote_foreign_in != 0 && wrote_foreign_in == GetCurrentStatementStartTimestamp())))
		return psprintf("%s %s", foreign, hint);
	return hint;
}

void
mgrepl_make_way_prepare(bool listens)
{
	left_more = !mgrepl_in_database() || mgrepl_xact()->changed_locally || !mgrepl_replicate ||
		mgrepl_replicate_changed_in == MgProcLxid(MyProc);
	did_more = left_more || listens;
}

bool
mgrepl_make_way_left_more(void)
{
	return left_more;
}

bool
mgrepl_make_way_is_possible(void)
{
	return !did_more && !mgrepl_ddl_has_local_rows();
}

/* ---- advisory locks ---- */

typedef struct Held
{
	int			n;
	struct
	{
		LOCKTAG		tag;
		LOCKMASK	modes;
	}			locks[];
} Held;

/* Those of this session, in memory that outlives the transaction. */
static Held *
list_advisory_locks(void)
{
	LockData   *all = mgrepl_own_locks();
	Held	   *held = MemoryContextAllocHuge(TopMemoryContext, offsetof(Held, locks) + all->nelements * sizeof(held->locks[0]));

	held->n = 0;
	for (int i = 0; i < all->nelements; i++)
	{
		const LockInstanceData *lock = &all->locks[i];

		if (lock->locktag.locktag_lockmethodid != USER_LOCKMETHOD)
			continue;
		held->locks[held->n].tag = lock->locktag;
		held->locks[held->n++].modes = lock->holdMask;
	}
	return held;
}

/* Waits for nobody, and needs no room in the lock table: they are this session's already. */
static void
lock_again(const Held *held, bool for_session)
{
	for (int i = 0; i < held->n; i++)
		for (LOCKMODE mode = 1; mode <= MaxLockMode; mode++)
			if (held->locks[i].modes & LOCKBIT_ON(mode))
				(void) LockAcquire(&held->locks[i].tag, mode, for_session, true);
}

static void
unlock_for_session(const Held *held)
{
	for (int i = 0; i < held->n; i++)
		for (LOCKMODE mode = 1; mode <= MaxLockMode; mode++)
			if (held->locks[i].modes & LOCKBIT_ON(mode))
				(void) LockRelease(&held->locks[i].tag, mode, true);
}

void
mgrepl_make_way(void)
{
	Held	   *held = list_advisory_locks();
	int			isolation = XactIsoLevel;
	Oid			user;
	int			context;

	HOLD_INTERRUPTS();
	lock_again(held, true);
	AtEOXact_GUC(true, 1);
	XactIsoLevel = isolation;	/* it is one of the settings, and PostgreSQL asks for it when it rolls back */
	GetUserIdAndSecContext(&user, &context);	/* SET ROLE is one of the settings */
	AbortOutOfAnyTransaction();
	SetUserIdAndSecContext(user, context);
	StartTransactionCommand();
	lock_again(held, false);
	unlock_for_session(held);
	pfree(held);
	RESUME_INTERRUPTS();
}

/* Gives these locks back to the transaction alone, and removes them from the list. */
static void
leave_to_transaction(Held *held, bool (*is_left) (const LOCKTAG *tag))
{
	for (int i = 0; i < held->n; i++)
		for (LOCKMODE mode = 1; mode <= MaxLockMode; mode++)
			if ((held->locks[i].modes & LOCKBIT_ON(mode)) != 0 && is_left(&held->locks[i].tag))
			{
				(void) LockAcquire(&held->locks[i].tag, mode, false, true);
				(void) LockRelease(&held->locks[i].tag, mode, true);
				held->locks[i].modes &= ~LOCKBIT_ON(mode);
			}
}

void
mgrepl_make_way_by(void (*end) (void), bool (*is_left) (const LOCKTAG *tag))
{
	Held	   *held = list_advisory_locks();

	HOLD_INTERRUPTS();
	lock_again(held, true);
	PG_TRY();
	{
		LockReleaseAll(USER_LOCKMETHOD, false);
		leave_to_transaction(held, is_left);
		end();
		StartTransactionCommand();
		lock_again(held, false);
	}
	PG_FINALLY();
	{
		unlock_for_session(held);
		pfree(held);
	}
	PG_END_TRY();
	RESUME_INTERRUPTS();
}
