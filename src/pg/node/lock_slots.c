/*
 * pg/node/lock_slots.c - see lock_slots.h.
 */
#include "postgres.h"

#include <signal.h>

#include "miscadmin.h"
#include "storage/shmem.h"

#include "host/os/clock.h"
#include "pg/node/lock_slots.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"

MgLockShared *mgrepl_lock_shared = NULL;
MgLockSlot *mgrepl_lock_slots = NULL;
mg_keeper  *mgrepl_keeper = NULL;
pg_atomic_uint32 *mgrepl_lock_claimants = NULL;

/* The claimants follow "due". */
static Size
header_size(void)
{
	return CACHELINEALIGN(offsetof(MgLockShared, due) +
						  mgrepl_lock_due_words(MaxBackends) * sizeof(pg_atomic_uint32) * 2);
}

static Size
slots_offset(void)
{
	return header_size() + CACHELINEALIGN(mg_keeper_size(MG_KEEPER_SETS));
}

Size
mgrepl_lock_slots_shmem_size(void)
{
	return add_size(slots_offset(), mul_size(MaxBackends, sizeof(MgLockSlot)));
}

/* The arrays of operations are left alone, so that they take no memory until they are used. */
void
mgrepl_lock_slots_shmem_init(void)
{
	bool		found;
	MgLockShared *s = ShmemInitStruct("mgrepl locks", mgrepl_lock_slots_shmem_size(), &found);

	mgrepl_lock_shared = s;
	mgrepl_lock_slots = (MgLockSlot *) ((char *) s + slots_offset());
	mgrepl_keeper = (mg_keeper *) ((char *) s + header_size());
	mgrepl_lock_claimants = s->due + mgrepl_lock_due_words(MaxBackends);
	if (found)
		return;
	memset(s, 0, offsetof(MgLockShared, list));
	pg_atomic_init_u32(&s->used, 0);
	pg_atomic_init_u32(&s->n_locks, 0);
	for (int i = 0; i < MG_HOT_SLOTS; i++)
		pg_atomic_init_u64(&s->hot_since[i], 0);
	pg_atomic_init_u32(&s->polls, 0);
	pg_atomic_init_u32(&s->restarts, 0);
	pg_atomic_init_u32(&s->n_strong, 0);
	pg_atomic_init_u64(&s->strong_after, 0);
	pg_atomic_init_u64(&s->fenced_until_us, 0);
	pg_atomic_init_u64(&s->generation, 0);
	for (int i = 0; i < MG_TABLE_STATES; i++)
	{
		pg_atomic_init_u32(&s->tables[i].strong_modes, 0);
		pg_atomic_init_u64(&s->tables[i].strong_after, 0);
	}
	(void) mg_keeper_init(mgrepl_keeper, MG_KEEPER_SETS);
	SpinLockInit(&s->list_mutex);
	for (int i = 0; i < mgrepl_lock_due_words(MaxBackends); i++)
	{
		pg_atomic_init_u32(&s->due[i], 0);
		pg_atomic_init_u32(&mgrepl_lock_claimants[i], 0);
	}
	for (int i = 0; i < MaxBackends; i++)
	{
		memset(&mgrepl_lock_slots[i], 0, offsetof(MgLockSlot, ops));
		mgrepl_lock_slots[i].wait = (MgLockWait) {0};
		mgrepl_lock_slots[i].explanation = (MgLockExplanation) {0};
		pg_atomic_init_u64(&mgrepl_lock_slots[i].notifies_us, 0);
		SpinLockInit(&mgrepl_lock_slots[i].mutex);
	}
}

static void
notify(bool at_once)
{
	int			procno = MgMyProcno();

	(void) pg_atomic_fetch_or_u32(&mgrepl_lock_shared->due[procno / 32], 1U << procno % 32);
	if (at_once || pg_atomic_read_u32(&mgrepl_lock_shared->polls) == 0)
		mgrepl_wake(*(volatile int *) &mgrepl_shared->provider_procno);
}

void
mgrepl_lock_slot_notify(void)
{
	notify(true);
}

void
mgrepl_lock_slot_notify_soon(void)
{
	notify(false);
}

/* A session that still saw the flag had set its bit before. */
bool
mgrepl_lock_slots_poll(bool wants)
{
	if (pg_atomic_exchange_u32(&mgrepl_lock_shared->polls, wants) != 0)
		for (int i = 0; !wants && i < mgrepl_lock_due_words(MaxBackends); i++)
			wants = pg_atomic_read_u32(&mgrepl_lock_shared->due[i]) != 0;
	return wants;
}

/* The bit comes first, so that the provider either finds it, or has opened its hole before. */
bool
mgrepl_lock_is_kept(const mg_lock_op *row, uint64 *after, mg_scope_level *level)
{
	int			procno = MgMyProcno();
	pg_atomic_uint32 *word = &mgrepl_lock_claimants[procno / 32];

	if ((pg_atomic_read_u32(word) & 1U << procno % 32) == 0)
		(void) pg_atomic_fetch_or_u32(word, 1U << procno % 32);
	return mg_keeper_allows(mgrepl_keeper, row, after, level);
}

/* The clock comes first: a process that is paused after reading the lease must not see it end. */
bool
mgrepl_lock_fence_holds(uint64 generation)
{
	uint64		now_us = (uint64) mg_clock_monotonic_us();
	bool		holds = now_us < pg_atomic_read_u64(&mgrepl_lock_shared->fenced_until_us);

	pg_read_barrier();
	return holds && generation == pg_atomic_read_u64(&mgrepl_lock_shared->generation);
}

void
mgrepl_lock_end_expired(void)
{
	if (pg_atomic_read_u32(&mgrepl_lock_shared->used) == 0)
		return;
	for (MgLockSlot *slot = mgrepl_lock_slots; slot < mgrepl_lock_slots + MaxBackends; slot++)
	{
		int			pid;
		uint64		generation;

		SpinLockAcquire(&slot->mutex);
		pid = slot->fenced_pid;
		generation = slot->fenced_generation;
		SpinLockRelease(&slot->mutex);
		if (pid != 0 && !mgrepl_lock_fence_holds(generation))
			(void) kill(pid, SIGTERM);
	}
}
