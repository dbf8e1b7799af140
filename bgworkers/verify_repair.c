/*
 * bgworkers/verify_repair.c - see verify_repair.h.
 *
 * A damaged node still holds most of the data and a vote.  It gives them up only if an undamaged
 * member can be its donor, and the others keep a majority without it.
 *
 * These conditions must hold for a while in one view, so that the reports of other damaged members
 * can arrive.  Each damaged member with a lower ID adds to that time.  The first one to leave
 * changes the view, and the others evaluate the conditions again.
 */
#include "postgres.h"

#include "storage/lwlock.h"

#include "bgworkers/verify_repair.h"
#include "pg/admin/health.h"
#include "pg/util/clock.h"

#define SETTLE_US	(2 * USECS_PER_SEC)

static struct
{
	uint64		view_id;
	const char *obstacle;		/* NULL: the node can leave */
	int64		since_us;		/* since when these two have not changed */
	int64		called_us;		/* after a gap, such as a cleared finding, the wait restarts */
	bool		is_logged;		/* the obstacle is in the server log */
}			repair;

/* Is this member responsive and caught up, whether or not it is damaged? */
static bool
is_well(const MgMemberHealth *row)
{
	return row->member.synced && !row->member.desynced && row->condition != MG_HEALTH_SILENT;
}

/*
 * Returns the reason why this node cannot leave, or NULL.  Absent nodes count against the
 * majority.  Their weight is unknown, and taken as 1.
 */
static const char *
find_obstacle(const MgMemberHealth *rows, int n)
{
	int64		margin = 0;
	bool		has_donor = false;

	for (const MgMemberHealth *row = rows; row < rows + n; row++)
	{
		if (row->absent_since != 0)
			margin--;
		else if (!is_well(row))
			return "not all members are SYNCED";
		else if (row->member.self)
			margin -= row->member.weight;
		else
		{
			margin += row->member.weight;
			has_donor |= row->member.role == MG_ROLE_DATA && row->condition != MG_HEALTH_DAMAGED;
		}
	}
	if (!has_donor)
		return "no undamaged member can be its donor";
	return margin > 0 ? NULL : "the other members would have no majority";
}

static int
count_damaged_before(const MgMemberHealth *rows, int n, uint32 self)
{
	int			count = 0;

	for (const MgMemberHealth *row = rows; row < rows + n; row++)
		count += row->absent_since == 0 && row->condition == MG_HEALTH_DAMAGED &&
			row->member.id < self;
	return count;
}

uint64
mgrepl_verify_repair_view(void)
{
	int64		now = mgrepl_now_us();
	MgMemberHealth *rows;
	const char *obstacle;
	uint64		view_id;
	uint32		self;
	int64		delay_us;
	int			n;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	view_id = mgrepl_shared->view_id;
	self = mgrepl_shared->self_id;
	LWLockRelease(mgrepl_shared->status_lock);

	rows = mgrepl_health_members(&n);
	obstacle = mgrepl_node_state() == MG_NODE_SYNCED ? find_obstacle(rows, n) : "it is not SYNCED";
	delay_us = SETTLE_US * (1 + count_damaged_before(rows, n, self));
	pfree(rows);

	if (view_id != repair.view_id || obstacle != repair.obstacle ||
		now - repair.called_us > SETTLE_US)
	{
		repair.view_id = view_id;
		repair.obstacle = obstacle;
		repair.since_us = now;
		repair.is_logged = false;
	}
	repair.called_us = now;
	if (now - repair.since_us < delay_us)
		return 0;
	if (obstacle != NULL && !repair.is_logged && mgrepl_node_takes_work())
		ereport(LOG, (errmsg("mgrepl: this damaged node stays in the cluster: %s", obstacle)));
	repair.is_logged = true;
	return obstacle == NULL ? view_id : 0;
}
