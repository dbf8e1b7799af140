/*
 * pg/commit/prepared_room.c - see prepared_room.h.
 *
 * A larger max_prepared_transactions cannot replace the wait.  Each node would need a slot for the
 * connections of all nodes, and a node or standby that still has the smaller value would stop.
 */
#include "postgres.h"

#include "access/twophase.h"
#include "miscadmin.h"
#include "utils/memutils.h"

#include "pg/commit/prepare_setting.h"
#include "pg/commit/prepared_room.h"
#include "pg/node/prepared_list.h"
#include "pg/node/shmem.h"
#include "pg/submit/wait.h"

/* Longer than the failover of a frozen member, and shorter than the resolver's patience */
#define ROOM_WAIT_MS	30000
#define POLL_MAX_MS		64

/* This transaction counts in mgrepl_shared->group_prepares. */
static bool is_admitted = false;

static int
sessions_limit(void)
{
	return max_prepared_xacts - MaxConnections;
}

static void
raise_no_room(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_OUT_OF_MEMORY),
			 errmsg("maximum number of prepared transactions reached"),
			 errhint("Finish unneeded transactions shown in pg_prepared_xacts, or increase "
					 "max_prepared_transactions (currently %d, of which max_connections are "
					 "reserved) on all nodes.", max_prepared_xacts)));
}

static int
count_prepared(void)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "mgrepl prepared list",
												  ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(scratch);
	int			n = list_length(mgrepl_prepared_list());

	MemoryContextSwitchTo(caller);
	MemoryContextDelete(scratch);
	return n;
}

/*
 * The waiting sessions of all nodes see the same free slots.  Each node therefore gives away only
 * half of them, until the transactions that it has admitted are prepared.  The counter is read
 * first, so that a transaction which leaves it meanwhile is in the list.
 */
static bool
try_admission(void)
{
	uint32		ahead = pg_atomic_read_u32(&mgrepl_shared->group_prepares);

	while (!is_admitted && count_prepared() + 2 * (int) ahead < sessions_limit())
		is_admitted = pg_atomic_compare_exchange_u32(&mgrepl_shared->group_prepares, &ahead,
													 ahead + 1);
	return is_admitted;
}

void
mgrepl_prepared_room_await(const char *gid)
{
	int64		deadline_us = mgrepl_deadline(ROOM_WAIT_MS);

	if (is_admitted || strncmp(gid, MG_GROUP_GID_PREFIX, strlen(MG_GROUP_GID_PREFIX)) != 0)
		return;
	for (int poll_ms = 2; !try_admission(); poll_ms = Min(2 * poll_ms, POLL_MAX_MS))
	{
		if (mgrepl_deadline_passed(deadline_us))
			raise_no_room();
		mgrepl_wait_latch(mgrepl_deadline(poll_ms), MG_WAIT_COMMIT, MG_WAIT_YIELDS);
	}
}

/* An admitted transaction must not fail because other nodes have admitted some at the same time. */
void
mgrepl_prepared_room_require(int n_prepared)
{
	if (n_prepared >= sessions_limit() + (is_admitted ? MaxConnections / 2 : 0))
		raise_no_room();
}

void
mgrepl_prepared_room_release(void)
{
	if (is_admitted)
		(void) pg_atomic_fetch_sub_u32(&mgrepl_shared->group_prepares, 1);
	is_admitted = false;
}
