/*
 * pg/node/format.c - see format.h.
 *
 * The reason for a halt is kept in shared memory, so it outlives the provider process and ends with
 * the server.
 */
#include "postgres.h"

#include "storage/lwlock.h"

#include "pg/node/format.h"
#include "pg/node/shmem.h"

void
mgrepl_format_halt(const char *what)
{
	MgShared   *s = mgrepl_shared;

	LWLockAcquire(s->status_lock, LW_EXCLUSIVE);
	if (pg_atomic_read_u32(&s->halted) == 0)
	{
		strlcpy(s->halt_reason, what, sizeof(s->halt_reason));
		pg_write_barrier();
		pg_atomic_write_u32(&s->halted, 1);
	}
	LWLockRelease(s->status_lock);
	mgrepl_wake(*(volatile int *) &s->provider_procno);
}

void
mgrepl_format_reject(const char *what)
{
	mgrepl_format_halt(what);
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("mgrepl %s cannot read a format: %s", MGREPL_VERSION, what)));
}

const char *
mgrepl_format_halted(void)
{
	if (pg_atomic_read_u32(&mgrepl_shared->halted) == 0)
		return NULL;
	pg_read_barrier();
	return mgrepl_shared->halt_reason;
}
