/*
 * pg/writeset/ready.c - see ready.h.
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "storage/lmgr.h"

#include "pg/condition/gate.h"
#include "pg/condition/new_node.h"
#include "pg/condition/store.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/xact_state.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/reader_kind.h"
#include "pg/writeset/ready.h"

/* Of the replicated database, in the tag of a lock: nothing else locks a part of a database. */
#define FOUNDING_SUBID	1
#define STEPS_SUBID		2

bool		mgrepl_is_applier = false;
int			mgrepl_applier = -1;

static void (*check_session) (void) = NULL;

void
mgrepl_ready_before_write(void (*check) (void))
{
	check_session = check;
}

void
mgrepl_commit_require_ready(void)
{
	uint32		service = mgrepl_capture_pending() ? MG_SERVE_FURTHER_WRITES : MG_SERVE_WRITES;

	if (!mgrepl_clustered())
		return;
	if ((mgrepl_node_obstacles(service) & ~MG_COND_BIT(MG_COND_XID_LIMIT)) != 0)
		mgrepl_node_require(service);
	if (check_session != NULL)
		check_session();
}

void
mgrepl_commit_require_writable(void)
{
	mgrepl_commit_require_ready();
	if (unlikely(mgrepl_condition_is_raised(MG_COND_XID_LIMIT)) && mgrepl_clustered() &&
		!mgrepl_capture_pending())
		mgrepl_node_require(MG_SERVE_WRITES);
}

bool
mgrepl_ddl_is_replicated_here(void)
{
	return !mgrepl_is_applier && mgrepl_replicate && mgrepl_in_database() && mgrepl_clustered();
}

bool
mgrepl_ddl_change_is_replicated(void)
{
	if (mgrepl_is_applier || !mgrepl_replicate || !mgrepl_in_database())
		return false;
	if (mgrepl_clustered())
		return true;
	mgrepl_commit_outside();
	return false;
}

/* ------------------------------------------------------------- no cluster yet */

/*
 * What was changed here while the node was in no cluster is in no writeset.  If a
 * cluster begins before it is committed, a node that joins in between has a copy
 * without it.  bootstrap() has the other side of this lock until the cluster is there.
 */
static void
lock_founding(LOCKMODE mode)
{
	LockSharedObject(DatabaseRelationId, get_database_oid(mgrepl_database, true), FOUNDING_SUBID, mode);
}

void
mgrepl_commit_outside(void)
{
	mgrepl_xact()->wrote_outside = true;
}

void
mgrepl_commit_steps_outside(bool begin)
{
	Oid			database = get_database_oid(mgrepl_database, true);

	if (begin)
		LockSharedObjectForSession(DatabaseRelationId, database, STEPS_SUBID, ShareLock);
	else
		UnlockSharedObjectForSession(DatabaseRelationId, database, STEPS_SUBID, ShareLock);
}

/* A statement in steps is not waited for: it would wait for the snapshot of this session. */
void
mgrepl_commit_wait_for_outsiders(void)
{
	LOCKTAG		steps;

	SET_LOCKTAG_OBJECT(steps, InvalidOid, DatabaseRelationId, get_database_oid(mgrepl_database, true), STEPS_SUBID);
	if (LockAcquire(&steps, ExclusiveLock, false, true) == LOCKACQUIRE_NOT_AVAIL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("a statement with CONCURRENTLY is in progress"),
				 errdetail("The statement would complete only on this node."),
				 errhint("Try again after the statement has ended. It is shown in pg_stat_activity.")));
	lock_founding(ExclusiveLock);
}

void
mgrepl_commit_check_outside(void)
{
	mgrepl_new_node_check_commit();
	if (!mgrepl_xact()->wrote_outside || !TransactionIdIsValid(GetTopTransactionIdIfAny()))
		return;
	lock_founding(ShareLock);
	if (pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_YES)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access: this node has become a member of a cluster during the transaction"),
				 errhint("Retry the transaction."),
				 mgrepl_errfinal()));
}

void
mgrepl_note_sync_wait_skipped(bool skipped)
{
	mgrepl_xact()->sync_wait_skipped = skipped;
}

bool
mgrepl_lacks_sync_wait(void)
{
	return (mgrepl_sync_wait || mgrepl_is_transparent()) && mgrepl_xact()->sync_wait_skipped && mgrepl_reads_for_user();
}

void
mgrepl_raise_behind(void)
{
	MgConditionSet obstacles = mgrepl_node_obstacles(MG_SERVE_CURRENT_READS | MG_SERVE_HOST_LISTS);

	ereport(ERROR,
			(errcode(ERRCODE_CANNOT_CONNECT_NOW),
			 errmsg("this node cannot catch up with the cluster at present, as %s requires",
					mgrepl_is_transparent() ? "transparent mode" : "mgrepl.sync_wait"),
			 obstacles == 0 ? 0 :
			 errdetail("The node has condition \"%s\".", mgrepl_conditions_first(obstacles)->code),
			 errhint("Use another node, or SET %s to read possibly stale data. mgrepl.status shows what this node is waiting for.",
					 mgrepl_is_transparent() ? "mgrepl.dirty_reads = on" : "mgrepl.sync_wait = off"),
			 mgrepl_errfinal()));
}

void
mgrepl_require_readable(void)
{
	if (mgrepl_dirty_reads || !(mgrepl_clustered() || mgrepl_new_node_refuses_session()))
		return;
	mgrepl_node_require(MG_SERVE_READS);

	/* The condition because of which the wait was skipped may have cleared since. */
	if (mgrepl_lacks_sync_wait())
		mgrepl_raise_behind();
}
