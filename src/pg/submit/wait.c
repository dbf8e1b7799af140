/*
 * pg/submit/wait.c - see wait.h.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/latch.h"
#include "tcop/tcopprot.h"

#include "host/os/clock.h"
#include "pg/conflict/bfabort.h"
#include "pg/node/order.h"
#include "pg/submit/wait.h"
#include "pg/writeset/ready.h"

#define CHECK_MS	100			/* nothing wakes a backend when the node's state changes */

int64
mgrepl_deadline(int64 timeout_ms)
{
	return timeout_ms > 0 ? mg_clock_monotonic_us() + timeout_ms * 1000 : MG_NO_DEADLINE;
}

bool
mgrepl_deadline_passed(int64 deadline_us)
{
	return deadline_us != MG_NO_DEADLINE && mg_clock_monotonic_us() >= deadline_us;
}

void
mgrepl_wait_note_postmaster_death(void)
{
	InterruptPending = true;
	ProcDiePending = true;
	whereToSendOutput = DestNone;
}

/* Returns false if the postmaster has died. */
static bool
sleep_once(int64 deadline_us, MgWait event, int flags)
{
	int			on_death = flags & MG_WAIT_COMMITTED ? WL_POSTMASTER_DEATH : WL_EXIT_ON_PM_DEATH;
	int64		left_ms = deadline_us == MG_NO_DEADLINE ? CHECK_MS :
		(deadline_us - mg_clock_monotonic_us() + 999) / 1000;
	int			events = WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | on_death,
								   (long) Max(0, Min(left_ms, CHECK_MS)),
								   mgrepl_wait_events[event]);

	ResetLatch(MyLatch);
	if ((events & WL_POSTMASTER_DEATH) == 0)
		return true;
	mgrepl_wait_note_postmaster_death();
	return false;
}

static void
raise_errors(int flags)
{
	if (flags & (MG_WAIT_IN_FLIGHT | MG_WAIT_COMMITTED))
		return;
	CHECK_FOR_INTERRUPTS();
	if (flags & MG_WAIT_YIELDS)
		mgrepl_bfabort_check();
	if (flags & MG_WAIT_NEEDS_WRITES)
		mgrepl_commit_require_ready();
	if ((flags & MG_WAIT_NEEDS_PROGRESS) && mgrepl_node_stands_still())
		mgrepl_raise_behind();
}

static bool
has_reached(MgReached what, uint64 value)
{
	if (what == MG_REACHED_COMMITTED_HERE)
		return mgrepl_order_committed() >= value;
	return what != MG_REACHED_COUNT && pg_atomic_read_u64(&mgrepl_shared->reached[what]) >= value;
}

bool
mgrepl_wait(MgReached what, uint64 value, int64 deadline_us, MgWait event, int flags)
{
	bool		is_over = false;

	while (!has_reached(what, value))
	{
		if (is_over)
			return false;
		if (what == MG_REACHED_COUNT || !mgrepl_order_wait_reached(what, value))
		{
			/* The provider asks the other members to report sooner if it sees a waiter. */
			if (what == MG_REACHED_APPLIED_EVERYWHERE ||
				(what == MG_REACHED_COMMITTED_HERE && value > mgrepl_order_published()))
				mgrepl_wake(*(volatile int *) &mgrepl_shared->provider_procno);
			is_over = !sleep_once(deadline_us, event, flags);
		}
		if (what != MG_REACHED_COUNT)
			mgrepl_order_stop_wait_reached(what);
		raise_errors(flags);
		is_over = is_over || (flags & MG_WAIT_ONCE) || mgrepl_deadline_passed(deadline_us);
	}
	pg_read_barrier();
	return true;
}
