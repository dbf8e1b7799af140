/*
 * pg/node/order.c - the order of commits: core/monitor.c under a spinlock.
 *
 * The lock is held for a handful of loads and stores; latches are set outside.
 * One wake-up per commit: a local transaction is woken only when it has both its
 * verdict and its turn.
 */
#include "postgres.h"

#include "pg/node/ahead.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"

/* A group is closed when its writesets are larger than this together. */
#define GROUP_BYTES				(256 * 1024)

static mg_monitor *
lock_ring(void)
{
	SpinLockAcquire(&mgrepl_shared->monitor.mutex);
	return &mgrepl_shared->monitor.ring;
}

static void
wake_waiters(MgReached what, uint64 seqno)
{
	MgShared   *s = mgrepl_shared;
	pg_atomic_uint64 *awaited;

	if (pg_atomic_read_u32(&s->n_waiters[what]) == 0)
		return;
	awaited = mgrepl_waits_until(0);
	pg_read_barrier();
	for (uint32 i = 0; i < s->n_slots; i++)
	{
		uint64		until = pg_atomic_read_u64(&awaited[i]);

		if (until != 0 && until <= seqno && mgrepl_slot(i)->waits_for == what)
			mgrepl_wake(i);
	}
}

static void
unlock_ring(const mg_wakes *wakes)
{
	SpinLockRelease(&mgrepl_shared->monitor.mutex);
	for (int i = 0; wakes != NULL && i < wakes->n; i++)
		mgrepl_wake(wakes->ids[i]);
	if (wakes != NULL)
		wake_waiters(MG_REACHED_COMMITTED_HERE, mgrepl_order_committed());
}

/*
 * The barrier lets the caller see everything that these commits have written to shared memory.
 * AcceptInvalidationMessages() tests for messages without a lock, and could otherwise miss DDL.
 */
uint64
mgrepl_order_committed(void)
{
	uint64		committed = *(volatile uint64 *) &mgrepl_shared->monitor.ring.committed;

	pg_read_barrier();
	return committed;
}

bool
mgrepl_node_stands_still(void)
{
	return mgrepl_node_takes_work() && pg_atomic_read_u64(&mgrepl_shared->stands_still_at) == mgrepl_order_committed() + 1;
}

uint64
mgrepl_order_published(void)
{
	return *(volatile uint64 *) &mgrepl_shared->monitor.ring.published;
}

uint64
mgrepl_order_busy(int applier)
{
	uint64		busy = *(volatile uint64 *) &mgrepl_shared->monitor.ring.workers[applier].busy;

	return busy == 0 && applier >= MG_MONITOR_AHEAD && mgrepl_ahead_works(applier - MG_MONITOR_AHEAD) ? MG_AHEAD_SEQNO : busy;
}

bool
mgrepl_order_must_step_back(int applier)
{
	return *(volatile bool *) &mgrepl_shared->monitor.ring.workers[applier].step_back;
}

void
mgrepl_order_enlist(int applier, int procno, int pid)
{
	mg_wakes	wakes = {0};
	mg_monitor *m = lock_ring();

	if (procno >= 0)
		mg_monitor_enlist(m, applier, procno);
	else
		mg_monitor_resign(m, applier, &wakes);
	mgrepl_shared->monitor.appliers[applier].pid = pid;
	unlock_ring(wakes.n > 0 ? &wakes : NULL);
}

bool
mgrepl_order_pool_has_work(void)
{
	return *(volatile uint32 *) &mgrepl_shared->monitor.ring.pool_unclaimed != 0;
}

uint64
mgrepl_order_pool_dispatch(const mg_pool_limits *limits)
{
	mg_wakes	wakes = {0};
	mg_monitor *m = lock_ring();
	uint64		starting = 0;

	mg_pool_dispatch(m, limits, &wakes);
	for (int i = 0; i < MG_POOL_SIZE; i++)
		starting |= (uint64) mg_pool_is_starting(m, MG_MONITOR_POOL + i) << i;
	unlock_ring(&wakes);
	return starting;
}

uint32
mgrepl_order_find_extras(const mg_pool_limits *limits)
{
	uint32		places;

	if (!*(volatile bool *) &mg_monitor_load_of(&mgrepl_shared->monitor.ring, 0)->lags)
		return 0;
	places = mg_pool_find_extras(lock_ring(), limits);
	unlock_ring(NULL);
	return places;
}

void
mgrepl_order_join_extra(int applier, int procno, int pid)
{
	mg_pool_join_extra(lock_ring(), applier, procno);
	mgrepl_shared->monitor.appliers[applier].pid = pid;
	unlock_ring(NULL);
}

void
mgrepl_order_dismiss_extras(void)
{
	mg_wakes	wakes = {0};

	mg_pool_dismiss_extras(lock_ring(), &wakes);
	unlock_ring(&wakes);
}

void
mgrepl_order_pool_keep(const uint32 *databases, int n)
{
	mg_pool_keep(lock_ring(), databases, n);
	unlock_ring(NULL);
}

void
mgrepl_order_pool_assign(int size, uint32 database)
{
	mg_pool_assign(lock_ring(), size, database);
	unlock_ring(NULL);
}

uint64
mgrepl_order_pool_unserved(void)
{
	uint64		seqno = mg_pool_unserved(lock_ring());

	unlock_ring(NULL);
	return seqno;
}

int
mgrepl_order_pool_cancel(int applier)
{
	int			n = mg_pool_cancel(lock_ring(), applier);

	unlock_ring(NULL);
	return n;
}

uint32
mgrepl_order_pool_join(int applier, int procno, int pid)
{
	uint32		database = mg_pool_join(lock_ring(), applier, procno);

	if (database != 0)
		mgrepl_shared->monitor.appliers[applier].pid = pid;
	unlock_ring(NULL);
	return database;
}

bool
mgrepl_order_pool_retires(int applier)
{
	return *(volatile bool *) &mgrepl_shared->monitor.ring.workers[applier].retires;
}

bool
mgrepl_order_pool_stays(int applier)
{
	bool		stays = lock_ring()->workers[applier].stays;

	unlock_ring(NULL);
	return stays;
}

int
mgrepl_order_find_applier(int procno, int pid)
{
	mg_monitor *m = lock_ring();
	int			found = -1;

	for (int i = 0; i < MGREPL_APPLIERS_MAX && pid != 0 && found < 0; i++)
		if (m->workers[i].id == procno && mgrepl_shared->monitor.appliers[i].pid == pid)
			found = i;
	unlock_ring(NULL);
	return found;
}

int
mgrepl_order_claim(MgOrderEntry *out, int max, int applier)
{
	mg_wakes	wakes = {0};
	mg_monitor *m = lock_ring();
	int			n = mg_monitor_claim(m, applier, out, max, GROUP_BYTES, &wakes);

	unlock_ring(&wakes);
	return n;
}

void
mgrepl_order_go_on(int applier, uint64 seqno)
{
	mg_monitor_go_on(lock_ring(), applier, seqno);
	unlock_ring(NULL);
}

void
mgrepl_order_unclaim(int applier, uint64 first, uint64 last)
{
	mg_wakes	wakes = {0};

	mg_monitor_unclaim(lock_ring(), applier, first, last, &wakes);
	unlock_ring(&wakes);
}

bool
mgrepl_order_idle(int applier)
{
	bool		work = mg_monitor_idle(lock_ring(), applier);

	unlock_ring(NULL);
	return work;
}

bool
mgrepl_order_must_wait(uint64 seqno, int applier)
{
	bool		wait = mg_monitor_must_wait(lock_ring(), applier, seqno);

	unlock_ring(NULL);
	return wait;
}

void
mgrepl_order_stop_waiting(int applier)
{
	(void) mgrepl_order_must_wait(0, applier);
}

uint64
mgrepl_order_visible(void)
{
	mg_monitor *m = lock_ring();
	uint64		visible = Max(m->committed, m->committing);

	unlock_ring(NULL);
	return visible;
}

bool
mgrepl_order_is_in_doubt(uint64 seqno)
{
	uint64		last;

	pg_read_barrier();			/* the caller has seen the commits before seqno */
	last = pg_atomic_read_u64(&mgrepl_shared->confirmed_last);
	return pg_atomic_read_u64(&mgrepl_shared->confirmed_stands) < Min(last, seqno);
}

mg_order_hold
mgrepl_order_hold(uint64 seqno)
{
	return mg_monitor_hold(&mgrepl_shared->monitor.ring, seqno);
}

void
mgrepl_order_end_hold(uint64 seqno, mg_order_hold how)
{
	mg_wakes	wakes = {0};

	mg_monitor_end_hold(lock_ring(), seqno, how, &wakes);
	unlock_ring(&wakes);
}

bool
mgrepl_order_is_turn(uint64 seqno, int my_procno)
{
	bool		turn;

	if (mgrepl_order_committed() == seqno - 1 && mgrepl_order_hold(seqno) != MG_ORDER_HELD)
		return true;
	turn = mg_monitor_is_turn(lock_ring(), seqno, my_procno);
	unlock_ring(NULL);
	return turn;
}

void
mgrepl_order_leave(uint64 seqno)
{
	mg_wakes	wakes = {0};

	mg_monitor_leave(lock_ring(), seqno, &wakes);
	unlock_ring(&wakes);
}

void
mgrepl_order_done(int applier, const mg_pace_sample *sample)
{
	mg_monitor *m = lock_ring();

	mg_monitor_done(m, applier);
	if (sample != NULL)
		mg_monitor_measure(m, applier, sample);
	unlock_ring(NULL);
}

void
mgrepl_order_replay(uint64 seqno)
{
	mg_wakes	wakes = {0};

	mg_monitor_replay(lock_ring(), seqno, &wakes);
	unlock_ring(&wakes);
}

bool
mgrepl_order_publish_ahead(const MgOrderEntry *entry, int applier)
{
	mg_wakes	wakes = {0};
	bool		room = mg_monitor_publish_ahead(lock_ring(), entry, applier, &wakes);

	unlock_ring(&wakes);
	return room;
}

bool
mgrepl_order_publish(const MgOrderEntry *entry)
{
	bool		room = mg_monitor_publish(lock_ring(), entry);

	unlock_ring(NULL);
	return room;
}

void
mgrepl_order_wake(void)
{
	mg_wakes	wakes = {0};

	mg_monitor_wake(lock_ring(), &wakes);
	unlock_ring(&wakes);
}

void
mgrepl_order_set_reached(MgReached what, uint64 seqno)
{
	MgShared   *s = mgrepl_shared;

	if (pg_atomic_read_u64(&s->reached[what]) == seqno)
		return;
	pg_atomic_write_u64(&s->reached[what], seqno);
	pg_memory_barrier();
	wake_waiters(what, seqno);
}

static uint64
reached(MgReached what)
{
	uint64		committed;

	if (what != MG_REACHED_COMMITTED_HERE)
		return pg_atomic_read_u64(&mgrepl_shared->reached[what]);

	/* The lock orders this read with unlock_ring(), which therefore needs no barrier. */
	committed = lock_ring()->committed;
	unlock_ring(NULL);
	return committed;
}

bool
mgrepl_order_wait_reached(MgReached what, uint64 seqno)
{
	MgShared   *s = mgrepl_shared;
	MgSlot	   *slot = mgrepl_my_slot();

	if (reached(what) >= seqno)
		return true;
	if (pg_atomic_read_u64(mgrepl_waits_until(MgMyProcno())) == 0)
	{
		slot->waits_for = what;
		pg_write_barrier();
		pg_atomic_write_u64(mgrepl_waits_until(MgMyProcno()), seqno);
		pg_atomic_fetch_add_u32(&s->n_waiters[what], 1);
	}

	/* Announced before the second look: either this or the provider sees the other's. */
	pg_memory_barrier();
	return reached(what) >= seqno;
}

uint64
mgrepl_order_awaited(void)
{
	pg_atomic_uint64 *awaited = mgrepl_waits_until(0);
	uint64		highest = 0;

	if (pg_atomic_read_u32(&mgrepl_shared->n_waiters[MG_REACHED_COMMITTED_HERE]) == 0)
		return 0;
	pg_read_barrier();
	for (uint32 i = 0; i < mgrepl_shared->n_slots; i++)
	{
		uint64		until = pg_atomic_read_u64(&awaited[i]);

		if (until > highest && mgrepl_slot(i)->waits_for == MG_REACHED_COMMITTED_HERE)
			highest = until;
	}
	return highest;
}

void
mgrepl_order_stop_wait_reached(MgReached what)
{
	if (pg_atomic_exchange_u64(mgrepl_waits_until(MgMyProcno()), 0) != 0)
		pg_atomic_fetch_sub_u32(&mgrepl_shared->n_waiters[what], 1);
}

bool
mgrepl_order_next(uint64 *seqno, char *text, size_t cap)
{
	mg_monitor *m = lock_ring();
	int			applier;
	const mg_order_entry *next = mg_monitor_next(m, &applier);
	mg_order_entry e = {0};
	int			pid = 0;

	if (next != NULL)
		e = *next;
	if (applier >= 0)
		pid = mgrepl_shared->monitor.appliers[applier].pid;
	unlock_ring(NULL);
	if (next == NULL)
		return false;

	*seqno = e.seqno;
	if (e.hold == MG_ORDER_HELD)
		snprintf(text, cap, "waiting for a majority of the members to apply it");
	else if (e.kind == MG_ORDER_LOCAL)
		snprintf(text, cap, "the session with pid %d is committing it", mgrepl_proc((int) e.slot)->pid);
	else if (e.kind == MG_ORDER_REMOTE && pid != 0)
		snprintf(text, cap, "the applier with pid %d is applying it; see pg_blocking_pids(%d)", pid, pid);
	else if (e.kind == MG_ORDER_REMOTE)
		snprintf(text, cap, "not yet assigned to an applier");
	else
		snprintf(text, cap, "skipped, nothing to commit");
	return true;
}

/* Another history perhaps: what was given up in the one before is nothing here. */
static void
forget_history(void)
{
	pg_atomic_write_u64(&mgrepl_shared->orphans_upto, 0);
	pg_atomic_write_u64(&mgrepl_shared->statement_at, 0);
	pg_atomic_write_u64(&mgrepl_shared->definitions_at, 0);
	pg_atomic_write_u64(&mgrepl_shared->roles_at, 0);
	pg_atomic_write_u64(&mgrepl_shared->committed_told, 0);
	pg_atomic_write_u64(&mgrepl_shared->long_apply_at, 0);
	pg_atomic_write_u64(&mgrepl_shared->confirmed_overdue, 0);
	pg_atomic_write_u64(&mgrepl_shared->confirmed_stored, 0);
}

void
mgrepl_order_reset(uint64 seqno)
{
	mg_monitor_reset(lock_ring(), seqno);
	unlock_ring(NULL);
	forget_history();
}

bool
mgrepl_order_give_up(void)
{
	bool		done = mg_monitor_give_up(lock_ring());

	unlock_ring(NULL);
	if (done)
		forget_history();
	return done;
}

/* ---- what is set aside ---- */

bool
mgrepl_order_enter(uint64 first, uint64 last)
{
	bool		ok = mg_monitor_enter(lock_ring(), first, last);

	unlock_ring(NULL);
	return ok;
}

void
mgrepl_order_back_out(void)
{
	lock_ring()->committing = 0;
	unlock_ring(NULL);
}

MgAside
mgrepl_order_set_aside(uint64 seqno)
{
	mg_wakes	wakes = {0};
	MgAside		done = mg_monitor_set_aside(lock_ring(), seqno, &wakes);

	unlock_ring(&wakes);
	mgrepl_order_wake_appliers();
	return done;
}

bool
mgrepl_order_is_aside(uint64 seqno)
{
	bool		aside = mg_monitor_is_aside(lock_ring(), seqno);

	unlock_ring(NULL);
	return aside;
}

void
mgrepl_order_wake_appliers(void)
{
	for (int i = 0; i < MGREPL_APPLIERS_MAX; i++)
		mgrepl_wake(*(volatile int *) &mgrepl_shared->monitor.ring.workers[i].id);
}
