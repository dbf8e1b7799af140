/*
 * pg/util/waits.c - see waits.h.
 *
 * The names are made known once, by the postmaster: every process inherits their numbers,
 * and nothing can fail in the middle of a commit.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/latch.h"

#include "pg/util/compat.h"
#include "pg/util/waits.h"

/* PostgreSQL reads an event's class from the top 8 bits, and its name from the low 16. */
#define CLUSTER_LOCK	(PG_WAIT_LOCK | 0x00800000U)

uint32		mgrepl_wait_events[MG_WAIT_COUNT] = {
	[MG_WAIT_LOCK_ADVISORY] = CLUSTER_LOCK | LOCKTAG_ADVISORY,
	[MG_WAIT_LOCK_OBJECT] = CLUSTER_LOCK | LOCKTAG_OBJECT,
	[MG_WAIT_LOCK_RELATION] = CLUSTER_LOCK | LOCKTAG_RELATION,
	[MG_WAIT_LOCK_TUPLE] = CLUSTER_LOCK | LOCKTAG_TUPLE,
};

static const char *const names[MG_WAIT_COUNT] = {
	[MG_WAIT_ANSWER] = "MgreplAnswer",
	[MG_WAIT_CATCH_UP] = "MgreplCatchUp",
	[MG_WAIT_COMMIT] = "MgreplCommit",
	[MG_WAIT_DURABILITY] = "MgreplDurability",
	[MG_WAIT_LOCK] = "MgreplLock",
	[MG_WAIT_MAIN] = "MgreplMain",
	[MG_WAIT_PROVIDER] = "MgreplProvider",
	[MG_WAIT_RESERVED] = "MgreplReserved",
	[MG_WAIT_SEQUENCE] = "MgreplSequence",
	[MG_WAIT_SESSION] = "MgreplSession",
	[MG_WAIT_TRANSFER] = "MgreplTransfer",
	[MG_WAIT_TURN] = "MgreplTurn",
};

void
mgrepl_waits_init(void)
{
	for (int i = 0; i < MG_WAIT_COUNT; i++)
		if (names[i] != NULL)
			mgrepl_wait_events[i] = MgNewWaitEvent(names[i]);
}

void
mgrepl_sleep(long timeout_ms, MgWait event)
{
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, timeout_ms,
					 mgrepl_wait_events[event]);
	ResetLatch(MyLatch);
	CHECK_FOR_INTERRUPTS();
}

uint32
mgrepl_wait_class(const PGPROC *proc)
{
	uint32		event = *(const volatile uint32 *) &proc->wait_event_info;

	if ((event & 0xFFFF0000U) == CLUSTER_LOCK)
		return PG_WAIT_EXTENSION;
	return MgIsBufferLockWait(event) ? PG_WAIT_LWLOCK : event & 0xFF000000U;
}
