/*
 * pg/node/shmem.c - knows where things are in the shared memory of a node (shmem_init.c makes it).
 *
 * A slot belongs to a process by its proc number, so that finding one's own
 * and waking its owner need no search.
 */
#include "postgres.h"

#include "host/os/clock.h"
#include "pg/node/secrets_due.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"

MgShared   *mgrepl_shared = NULL;
mg_recent  *mgrepl_recent = NULL;

uint32 *
mgrepl_submit_ring(void)
{
	return (uint32 *) ((char *) mgrepl_shared + MAXALIGN(sizeof(MgShared)));
}

pg_atomic_uint64 *
mgrepl_seen_word(uint32 i)
{
	MG_ASSERT(i < 2 * mgrepl_shared->n_slots);
	return (pg_atomic_uint64 *) ((char *) mgrepl_submit_ring() + MAXALIGN(mgrepl_shared->submit_cap * sizeof(uint32))) + i;
}

pg_atomic_uint64 *
mgrepl_waits_until(uint32 slot)
{
	MG_ASSERT(slot < mgrepl_shared->n_slots);
	return mgrepl_seen_word(0) + 2 * (Size) mgrepl_shared->n_slots + slot;
}

MgSlot *
mgrepl_slot(uint32 slot)
{
	char	   *base = (char *) mgrepl_submit_ring() +
		MAXALIGN(mgrepl_shared->submit_cap * sizeof(uint32)) +
		MAXALIGN(3 * mgrepl_shared->n_slots * sizeof(pg_atomic_uint64));

	MG_ASSERT(slot < mgrepl_shared->n_slots);
	return (MgSlot *) (base + (Size) slot * MAXALIGN(sizeof(MgSlot)));
}

MgSlot *
mgrepl_my_slot(void)
{
	return mgrepl_slot(MgMyProcno());
}

PGPROC *
mgrepl_proc(int procno)
{
	return &ProcGlobal->allProcs[procno];
}

PGPROC *
mgrepl_proc_waiting(int procno)
{
	PGPROC	   *proc = mgrepl_proc(procno);

	if (proc->waitStatus == PROC_WAIT_STATUS_WAITING)
		return proc;
	for (int i = 0; proc->lockGroupLeader == proc && i < (int) mgrepl_shared->n_slots; i++)
		if (mgrepl_proc(i)->lockGroupLeader == proc && mgrepl_proc(i)->waitStatus == PROC_WAIT_STATUS_WAITING)
			return mgrepl_proc(i);
	return NULL;
}

void
mgrepl_wake(int procno)
{
	if (procno >= 0)
		SetLatch(&ProcGlobal->allProcs[procno].procLatch);
}

void
mgrepl_spool_path(char *to, size_t cap, uint32 slot)
{
	snprintf(to, cap, "%s/spool/%u.ws", mgrepl_gcache_dir, slot);
}

void
mgrepl_submit_push(uint32 slot)
{
	MgShared   *s = mgrepl_shared;
	bool		gathers;

	SpinLockAcquire(&s->submit_mutex);
	MG_ASSERT(s->submit_tail - s->submit_head < s->submit_cap);
	mgrepl_submit_ring()[s->submit_tail++ & (s->submit_cap - 1)] = slot;
	gathers = s->submit_gathers;
	SpinLockRelease(&s->submit_mutex);
	if (!gathers)
		mgrepl_wake(*(volatile int *) &s->provider_procno);
}

bool
mgrepl_submit_gather(bool gathers)
{
	MgShared   *s = mgrepl_shared;
	bool		any;

	SpinLockAcquire(&s->submit_mutex);
	s->submit_gathers = gathers;
	any = s->submit_head != s->submit_tail;
	SpinLockRelease(&s->submit_mutex);
	return any;
}

bool
mgrepl_submit_pop(uint32 *slot_no)
{
	MgShared   *s = mgrepl_shared;
	bool		any;

	SpinLockAcquire(&s->submit_mutex);
	any = s->submit_head != s->submit_tail;
	if (any)
		*slot_no = mgrepl_submit_ring()[s->submit_head++ & (s->submit_cap - 1)];
	SpinLockRelease(&s->submit_mutex);
	return any;
}

bool
mgrepl_node_state_is_stale(void)
{
	int64		until = (int64) pg_atomic_read_u64(&mgrepl_shared->state_holds_until);

	return until != 0 && mgrepl_node_takes_work() && mg_clock_monotonic_us() > until;
}

bool
mgrepl_node_applies_long(void)
{
	return mgrepl_node_takes_work() && pg_atomic_read_u64(&mgrepl_shared->long_apply_at) >
		*(volatile uint64 *) &mgrepl_shared->monitor.ring.committed;
}

MgNodeState
mgrepl_node_state_for_clients(void)
{
	MgNodeState state = mgrepl_node_state();

	if (mgrepl_node_state_is_stale())
		return MG_NODE_NON_PRIMARY;
	if (state == MG_NODE_SYNCED && (mgrepl_node_applies_long() || mgrepl_secrets_are_due()))
		return MG_NODE_JOINED;
	return state;
}

const char *
mgrepl_node_state_name(MgNodeState state)
{
	switch (state)
	{
		case MG_NODE_OPEN:
			return "OPEN";
		case MG_NODE_PRIMARY:
			return "PRIMARY";
		case MG_NODE_JOINER:
			return "JOINER";
		case MG_NODE_JOINED:
			return "JOINED";
		case MG_NODE_SYNCED:
			return "SYNCED";
		case MG_NODE_DONOR:
			return "DONOR";
		case MG_NODE_NON_PRIMARY:
			return "NON_PRIMARY";
		case MG_NODE_INCONSISTENT:
			return "INCONSISTENT";
	}
	return "?";
}
