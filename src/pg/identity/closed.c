/*
 * pg/identity/closed.c - see closed.h.
 *
 * The file is the record, and the condition follows it.  Neither function writes to a table or
 * needs the provider, so both work without a majority.
 *
 * A session tests the condition after it has marked its slot as submitted (submit/handover.c), and
 * mgrepl.close_for_restore() reads the slots after it has raised the condition.  So each commit is
 * either refused or waited for.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/xlog.h"
#include "catalog/pg_extension.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/uuid.h"

#include "host/log/home.h"
#include "pg/condition/store.h"
#include "pg/identity/closed.h"
#include "pg/node/error.h"
#include "pg/node/order.h"
#include "pg/node/position.h"
#include "pg/node/slot.h"
#include "pg/submit/wait.h"
#include "pg/util/guc.h"

PG_FUNCTION_INFO_V1(mgrepl_close_for_restore);
PG_FUNCTION_INFO_V1(mgrepl_reopen);

#define POLL_MS			10

/* Added to the inactive timeout, within which a commit ends on a node that has lost its majority */
#define WAIT_MARGIN_MS	15000

void
mgrepl_closed_at_start(void)
{
	if (access(MG_CLOSED_FILE, F_OK) == 0)
		(void) mgrepl_condition_raise(MG_COND_CLOSED, (MgEvidence) {0});
}

/*
 * Raises an error unless the caller may close and reopen the node.  GRANT cannot express the rule,
 * because the transfer role is created after the extension.  Members of that role do not count:
 * each invitation token has such a login.
 */
static void
require_privilege(void)
{
	if (has_privs_of_role(GetUserId(), get_role_oid("mgrepl_admin", true)) ||
		GetSessionUserId() == get_role_oid("mgrepl_transfer", true))
		return;
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 errmsg("permission denied to close or reopen this node"),
			 errhint("Connect as a superuser, a member of mgrepl_admin, or mgrepl_transfer.")));
}

/* Raises an error unless this server is a node whose data belongs to the given cluster. */
static void
require_cluster(const pg_uuid_t *cluster)
{
	mg_gtid		position;
	char		own[MG_UUID_TEXT_BYTES];

	if (RecoveryInProgress())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot close a server that is in recovery"),
				 errhint("Call the function on a member of the cluster.")));
	if (!mgrepl_position_read(&position))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node is not in a cluster"),
				 errhint("Call the function on a member of the cluster.")));
	if (memcmp(position.uuid.bytes, cluster->data, UUID_LEN) == 0)
		return;
	mg_uuid_format(&position.uuid, own);
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("this node belongs to another cluster"),
			 errdetail("Its cluster UUID is %s.", own),
			 errhint("Check the address of the node, and the backup that is being restored.")));
}

static void
create_file(void)
{
	int			fd = OpenTransientFile(MG_CLOSED_FILE, O_WRONLY | O_CREAT | PG_BINARY);

	if (fd < 0 || CloseTransientFile(fd) != 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not create file \"%s\": %m", MG_CLOSED_FILE)));
	fsync_fname(MG_CLOSED_FILE, false);
	fsync_fname("global", true);
}

/*
 * Closes or reopens the node, and returns true if that is a change.  The lock keeps concurrent
 * calls from leaving the file and the condition in different states.
 */
static bool
set_closed(bool closed)
{
	bool		changed;

	LockSharedObject(ExtensionRelationId, InvalidOid, 0, ExclusiveLock);
	if (closed)
	{
		create_file();
		changed = mgrepl_condition_raise(MG_COND_CLOSED, (MgEvidence) {0});
	}
	else
	{
		if (access(MG_CLOSED_FILE, F_OK) == 0)
			(void) durable_unlink(MG_CLOSED_FILE, ERROR);
		changed = mgrepl_condition_clear(MG_COND_CLOSED);
	}
	UnlockSharedObject(ExtensionRelationId, InvalidOid, 0, ExclusiveLock);
	if (changed)
		ereport(LOG,
				(closed ? errmsg("mgrepl: closed this node for a restore of its cluster") :
				 errmsg("mgrepl: reopened this node")));
	return changed;
}

/* Sleeps for a moment, or raises an error if the deadline has passed. */
static void
sleep_before(int64 deadline_us)
{
	if (mgrepl_deadline_passed(deadline_us))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("commits are still in progress on this node"),
				 errdetail("The node is closed, and accepts no further commits."),
				 errhint("Call the function again, or stop the server. mgrepl.activity shows what "
						 "the commits wait for.")));
	mgrepl_sleep(POLL_MS, MG_WAIT_COMMIT);
}

/* Waits until each commit that was submitted on this node has been committed here or has failed. */
static void
wait_for_commits(void)
{
	int64		deadline_us = mgrepl_deadline((int64) WAIT_MARGIN_MS +
											  Max(mgrepl_inactive_timeout_ms,
												  mgrepl_wan_inactive_timeout_ms));
	uint64		replayed;

	pg_memory_barrier();
	for (uint32 i = 0; i < mgrepl_shared->n_slots; i++)
	{
		MgSlot	   *slot = mgrepl_slot(i);
		uint64		trx_id;

		if (!mg_trx_holds_locks(mgrepl_slot_state(slot)))
			continue;

		/* A worker can submit again at once, so its slot may never be seen free. */
		trx_id = slot->trx_id;
		while (mg_trx_holds_locks(mgrepl_slot_state(slot)) && slot->trx_id == trx_id)
			sleep_before(deadline_us);
	}

	/* A session whose commit is replayed by an applier has freed its slot, and still waits. */
	replayed = pg_atomic_read_u64(&mgrepl_shared->orphans_upto);
	while (mgrepl_order_committed() < Min(replayed, mgrepl_order_published()) &&
		   pg_atomic_read_u64(&mgrepl_shared->apply_failed) == 0)
		sleep_before(deadline_us);
}

Datum
mgrepl_close_for_restore(PG_FUNCTION_ARGS)
{
	bool		was_open;

	mgrepl_require_loaded();
	require_privilege();
	if (PG_ARGISNULL(0))
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("the cluster UUID must not be null"),
				 errhint("mgrepl.status shows it as cluster_uuid.")));
	require_cluster(PG_GETARG_UUID_P(0));
	was_open = set_closed(true);
	wait_for_commits();
	PG_RETURN_BOOL(was_open);
}

Datum
mgrepl_reopen(PG_FUNCTION_ARGS)
{
	mgrepl_require_loaded();
	require_privilege();
	PG_RETURN_BOOL(set_closed(false));
}
