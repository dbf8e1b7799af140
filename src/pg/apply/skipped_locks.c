/*
 * pg/apply/skipped_locks.c - see skipped_locks.h.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"

#include "pg/apply/skipped_locks.h"
#include "pg/conflict/beside_prepared.h"
#include "pg/node/final_error.h"
#include "pg/node/order.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/writeset/in_trial.h"

#define TABLE_WAIT_MS	10000

/* The lists are in TopTransactionContext. */
static struct
{
	LocalTransactionId lxid;
	bool		until_turn;		/* the draft lacks a lock that cannot be added */
	List	   *prepared;		/* XIDs, stored as integers */
	List	   *tables;
	List	   *modes;			/* one for each table */
}			skipped;

bool
mgrepl_skipped_any(void)
{
	return skipped.lxid == MgProcLxid(MyProc);
}

/* Returns the caller's memory context. */
static MemoryContext
begin_note(void)
{
	if (!mgrepl_skipped_any())
		memset(&skipped, 0, sizeof(skipped));
	skipped.lxid = MgProcLxid(MyProc);
	return MemoryContextSwitchTo(TopTransactionContext);
}

static bool
has_turn(mg_seqno seqno)
{
	return mgrepl_order_committed() + 1 == seqno;
}

bool
mgrepl_skipped_rely_on(TransactionId prepared, mg_seqno seqno)
{
	MemoryContext caller;

	if (seqno != MG_AHEAD_SEQNO)
		return has_turn(seqno);
	caller = begin_note();
	skipped.prepared = list_append_unique_int(skipped.prepared, (int) prepared);
	MemoryContextSwitchTo(caller);
	return true;
}

void
mgrepl_skipped_until_turn(mg_seqno seqno)
{
	if (seqno != MG_AHEAD_SEQNO)
		ereport(ERROR,
				(mgrepl_errcode_prepared_lock(),
				 errmsg("writeset %llu can lock its rows only in its turn",
						(unsigned long long) seqno)));
	MemoryContextSwitchTo(begin_note());
	skipped.until_turn = true;
}

/* A holder can be prepared during this wait.  The time limit then causes another attempt. */
static void
wait_for_table(Oid relid, LOCKMODE mode)
{
	MG_RUN_WITH_SETTINGS(0);
	{
		if (LockTimeout == 0)
			MG_RUN_ASSIGN(LockTimeout, TABLE_WAIT_MS);
		LockRelationOid(relid, mode);
	}
	MG_END_RUN();
}

/*
 * The lock can stand for row locks, which did not conflict with a prepared writer on the origin.
 * In that case it is enough that the present holders end.
 */
void
mgrepl_lock_table(Oid relid, LOCKMODE mode, mg_seqno seqno)
{
	VirtualTransactionId *holders;
	LOCKTAG		tag;
	int			n;

	if (!mgrepl_beside_prepared_is_locked(relid, mode))
	{
		wait_for_table(relid, mode);
		return;
	}
	if (seqno == MG_AHEAD_SEQNO)
	{
		MemoryContext caller = begin_note();

		skipped.tables = lappend_oid(skipped.tables, relid);
		skipped.modes = lappend_int(skipped.modes, mode);
		MemoryContextSwitchTo(caller);
		return;
	}
	if (!has_turn(seqno))
		ereport(ERROR,
				(mgrepl_errcode_prepared_lock(),
				 errmsg("a prepared transaction has locked table \"%s\", which writeset %llu locks",
						get_rel_name(relid), (unsigned long long) seqno)));
	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	holders = GetLockConflicts(&tag, mode, &n);
	for (int i = 0; i < n; i++)
		if (!mgrepl_beside_prepared_is(holders[i]))
			(void) VirtualXactLock(holders[i], true);	/* the resolver aborts them */
}

void
mgrepl_skipped_check(mg_seqno seqno)
{
	ListCell   *cell;
	ListCell   *mode;

	if (skipped.until_turn)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("the writeset can lock its rows only in its turn"),
				 mgrepl_errfinal()));
	foreach(cell, skipped.prepared)
		if (!TransactionIdIsInProgress((TransactionId) lfirst_int(cell)))
			ereport(ERROR,
					(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					 errmsg("a prepared transaction that held a lock of the writeset has ended"),
					 mgrepl_errfinal()));
	forboth(cell, skipped.tables, mode, skipped.modes)
		mgrepl_lock_table(lfirst_oid(cell), lfirst_int(mode), seqno);
}
