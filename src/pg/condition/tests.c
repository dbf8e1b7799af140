/*
 * pg/condition/tests.c - see tests.h.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "storage/proc.h"

#include "pg/condition/new_node.h"
#include "pg/condition/tests.h"
#include "pg/node/damage.h"
#include "pg/node/order.h"
#include "pg/node/transfer.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/work_pool.h"

#define LAGGING_MS		5000
#define FULL_BYTES		(1024 * 1024)	/* writers stop just short of the reserve */

/* ---- this node ---- */

bool
mgrepl_test_connections_full(void)
{
	return !MgHasFreeConnections(1);
}

bool
mgrepl_test_starting(void)
{
	return pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_UNKNOWN;
}

static bool
is_without_cluster(void)
{
	return mgrepl_node_state() == MG_NODE_OPEN && !mgrepl_test_starting() && !mgrepl_clustered();
}

bool
mgrepl_test_standalone(void)
{
	return is_without_cluster() && !mgrepl_new_node_waits();
}

bool
mgrepl_test_not_joined(void)
{
	return mgrepl_node_state() == MG_NODE_OPEN && !mgrepl_test_starting() && mgrepl_clustered();
}

bool
mgrepl_test_inconsistent(void)
{
	return mgrepl_node_state() == MG_NODE_INCONSISTENT;
}

bool
mgrepl_test_no_majority(void)
{
	return mgrepl_node_state() == MG_NODE_NON_PRIMARY;
}

bool
mgrepl_test_joining(void)
{
	MgNodeState state = mgrepl_node_state();

	return state == MG_NODE_PRIMARY || state == MG_NODE_JOINER || state == MG_NODE_JOINED ||
		(mgrepl_new_node_waits() && is_without_cluster());
}

bool
mgrepl_test_apply_stalled(void)
{
	return pg_atomic_read_u32(&mgrepl_shared->apply_stalled) != 0;
}

/* Workers in the main database also serve the other databases. */
bool
mgrepl_test_is_system_worker(void)
{
	return MyBgworkerEntry != NULL && strcmp(MyBgworkerEntry->bgw_library_name, "mgrepl") == 0 &&
		strstr(MyBgworkerEntry->bgw_type, MG_GROUPS_WORKER_TYPE) == NULL;
}

/* ---- any member ---- */

bool
mgrepl_test_member_drained(const MgMemberInfo *member)
{
	return member->drained;
}

bool
mgrepl_test_member_joining(const MgMemberInfo *member)
{
	return member->role == MG_ROLE_DATA && !member->synced;
}

bool
mgrepl_test_member_silent(const MgMemberInfo *member)
{
	bool		far = member->segment != mgrepl_segment && mgrepl_wan_suspect_timeout_ms > 0;

	return !member->self &&
		member->silent_ms > (far ? mgrepl_wan_suspect_timeout_ms : mgrepl_suspect_timeout_ms);
}

bool
mgrepl_test_member_disk_full(const MgMemberInfo *member)
{
	return member->role == MG_ROLE_DATA && member->space.room < FULL_BYTES;
}

bool
mgrepl_test_member_lagging(const MgMemberInfo *member)
{
	return member->role == MG_ROLE_DATA && member->synced && member->lag_ms >= LAGGING_MS;
}

/* ---- details ---- */

const char *
mgrepl_describe_state(void)
{
	char	   *reason = palloc(MG_REASON_BYTES_MAX);

	if (RecoveryInProgress())
		return "a standby of a node is not a cluster member";
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	strlcpy(reason, mgrepl_shared->state_reason, MG_REASON_BYTES_MAX);
	LWLockRelease(mgrepl_shared->status_lock);
	return mgrepl_transfer_add_rebuild_status(reason);
}

const char *
mgrepl_describe_damage(void)
{
	char	   *reason = palloc(MG_REASON_BYTES_MAX);

	return mgrepl_damage_reason(reason) ? reason : "";
}

const char *
mgrepl_describe_next_commit(void)
{
	char		process[MG_REASON_BYTES_MAX];
	uint64		seqno;

	if (!mgrepl_order_next(&seqno, process, sizeof(process)))
		return "";
	return psprintf("seqno " UINT64_FORMAT ": %s", seqno, process);
}
