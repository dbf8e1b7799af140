/*
 * pg/writeset/ready.c - see ready.h.
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "storage/lmgr.h"

#include "pg/node/donor.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/xact_state.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"

/* Of the replicated database, in the tag of a lock: nothing else locks a part of a database. */
#define FOUNDING_SUBID	1
#define STEPS_SUBID		2

bool		mgrepl_is_applier = false;
int			mgrepl_applier = -1;

void
mgrepl_commit_require_ready(void)
{
	if (!mgrepl_clustered())
		return;
	switch (mgrepl_node_state_for_clients())
	{
		case MG_NODE_SYNCED:
			return;
		case MG_NODE_DONOR:
			/* What has begun may end. */
			if (mgrepl_donor_rejects() && !mgrepl_capture_pending())
				mgrepl_donor_refuse("writes");
			if (pg_atomic_read_u32(&mgrepl_shared->apply_stalled) != 0 && !mgrepl_capture_pending())
				ereport(ERROR,
						(errcode(ERRCODE_CANNOT_CONNECT_NOW),
						 errmsg("this node cannot apply what other nodes have committed and does not accept writes"),
						 errhint("Use another node. mgrepl.status shows what this node is waiting for.")));
			return;
		case MG_NODE_OPEN:
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("this node belongs to a cluster but has not joined it and does not accept writes"),
					 errhint("Call mgrepl.join('gcomm://host:port') with the address of a member, or mgrepl.bootstrap() if no other node is running.")));
			break;
		case MG_NODE_PRIMARY:
		case MG_NODE_JOINER:
		case MG_NODE_JOINED:
			ereport(ERROR,
					(errcode(ERRCODE_CANNOT_CONNECT_NOW),
					 errmsg("this node is joining the cluster and is not ready for writes yet"),
					 errhint("Wait until mgrepl.status shows node_state SYNCED, or use another node.")));
			break;
		case MG_NODE_NON_PRIMARY:
			ereport(ERROR,
					(errcode(ERRCODE_CANNOT_CONNECT_NOW),
					 errmsg("this node is not in the primary component of the cluster and does not accept writes"),
					 errhint("Use a node of the primary component. mgrepl.status shows why this node is not in it.")));
			break;
		case MG_NODE_INCONSISTENT:
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("this node's data differs from the cluster's, so it does not accept writes"),
					 errhint("Find the cause in mgrepl.status and the server log, then call mgrepl.rebuild() on this node.")));
			break;
	}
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
	if (!mgrepl_xact()->wrote_outside || !TransactionIdIsValid(GetTopTransactionIdIfAny()))
		return;
	lock_founding(ShareLock);

	/* Not while a snapshot is on its way here: that finds what this has left, or replaces it. */
	if (pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_YES)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access: this node has become a member of a cluster during the transaction"),
				 errhint("Retry the transaction.")));
}

void
mgrepl_note_sync_wait_skipped(bool skipped)
{
	mgrepl_xact()->sync_wait_skipped = skipped;
}

bool
mgrepl_lacks_sync_wait(void)
{
	return (mgrepl_sync_wait || mgrepl_is_transparent()) && mgrepl_xact()->sync_wait_skipped && MyBackendType == B_BACKEND;
}

void
mgrepl_raise_behind(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_CANNOT_CONNECT_NOW),
			 errmsg("this node cannot catch up with the cluster at present, as transparent mode requires"),
			 errhint("Use another node, or SET mgrepl.dirty_reads = on to read possibly stale data. mgrepl.status shows what this node is waiting for.")));
}

void
mgrepl_require_readable(void)
{
	const char *what = NULL;
	const char *cure = "";
	bool		passing = false;

	if (mgrepl_dirty_reads || !mgrepl_clustered())
		return;
	switch (mgrepl_node_state_for_clients())
	{
		case MG_NODE_SYNCED:
		case MG_NODE_DONOR:
			if (mgrepl_node_state() == MG_NODE_DONOR && mgrepl_donor_rejects())
				mgrepl_donor_refuse("reads of tables");

			/* A node that is hindered answers other reads, and any node may have opened since the wait was left out. */
			if (mgrepl_lacks_sync_wait() && mgrepl_is_transparent())
				mgrepl_raise_behind();
			if (mgrepl_lacks_sync_wait())
				ereport(ERROR,
						(errcode(ERRCODE_CANNOT_CONNECT_NOW),
						 errmsg("this node cannot catch up with the cluster at present, as mgrepl.sync_wait requires"),
						 errhint("Use another node, or SET mgrepl.sync_wait = off to read possibly stale data. mgrepl.status shows what this node is waiting for.")));
			return;
		case MG_NODE_OPEN:
			what = "this node belongs to a cluster but has not joined it";
			break;
		case MG_NODE_PRIMARY:
		case MG_NODE_JOINER:
		case MG_NODE_JOINED:
			what = "this node is joining the cluster and is still behind it";
			passing = true;
			break;
		case MG_NODE_NON_PRIMARY:
			what = "this node is not in the primary component of the cluster";
			passing = true;
			break;
		case MG_NODE_INCONSISTENT:
			what = "this node's data differs from the cluster's";
			cure = " After finding the cause, call mgrepl.rebuild() on this node.";
			break;
	}
	ereport(ERROR,
			(errcode(passing ? ERRCODE_CANNOT_CONNECT_NOW : ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("%s, so it does not read tables", what),
			 errhint("Use a node of the primary component, or SET mgrepl.dirty_reads = on to read possibly stale data. mgrepl.status shows why this node is in this state.%s", cure)));
}

bool
mgrepl_node_is_open(void)
{
	return mgrepl_shared == NULL || (mgrepl_node_serves() && !mgrepl_donor_rejects()) ||
		pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_NO;
}
