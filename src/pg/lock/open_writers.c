/*
 * pg/lock/open_writers.c - see open_writers.h.
 *
 * A writer records its commit, or is counted as an orphan, before it leaves the list.  The provider
 * reads in the opposite order, so it cannot miss a writer that ends meanwhile.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/shmem.h"
#include "storage/spin.h"

#include "pg/lock/open_writers.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"

#define RISKY_MAX	1024		/* a reader that misses more needs a new snapshot */
#define NOT_LISTED	PG_UINT64_MAX

typedef struct RiskyWriter
{
	uint64		seen;
	uint64		seqno;
} RiskyWriter;

typedef struct OpenWriters
{
	uint64		unsafe_below;	/* no older snapshot is safe [owner: provider] */
	uint64		n_lost;			/* the part of serializable_lost that this covers [likewise] */

	/* A snapshot with all local commits up to this seqno was declared safe. [atomic] */
	pg_atomic_uint64 promised;

	slock_t		mutex;
	uint64		n_risky;		/* since the server started [lock: mutex] */
	uint64		overwritten;	/* the highest seqno that has left the ring [lock: mutex] */
	RiskyWriter risky[RISKY_MAX];	/* [lock: mutex] */

	/* By proc number: the seqno of the writer's snapshot, or NOT_LISTED [atomic] */
	pg_atomic_uint64 seen[FLEXIBLE_ARRAY_MEMBER];
} OpenWriters;

static OpenWriters *writers = NULL;

/* The current transaction */
static struct
{
	bool		is_listed;
	bool		is_late;		/* it was listed after a promise that it could break */
	bool		is_risky;		/* whatever PostgreSQL reports */
	RiskyWriter span;			/* seqno is 0 until it has committed a writeset */
}			own;

Size
mgrepl_open_writers_shmem_size(void)
{
	return offsetof(OpenWriters, seen) + mul_size(MaxBackends, sizeof(pg_atomic_uint64));
}

void
mgrepl_open_writers_shmem_init(void)
{
	bool		found;

	writers = ShmemInitStruct("mgrepl serializable writers", mgrepl_open_writers_shmem_size(),
							  &found);
	if (found)
		return;
	memset(writers, 0, offsetof(OpenWriters, seen));
	pg_atomic_init_u64(&writers->promised, 0);
	SpinLockInit(&writers->mutex);
	for (int i = 0; i < MaxBackends; i++)
		pg_atomic_init_u64(&writers->seen[i], NOT_LISTED);
}

/* ---- a SERIALIZABLE transaction ---- */

void
mgrepl_open_writer_begin(uint64 seen)
{
	if (!mgrepl_snapshot_is_writable())
		return;

	/* The exchange is a barrier: the provider sees this entry, or we see its promise. */
	(void) pg_atomic_exchange_u64(&writers->seen[MgMyProcno()], seen);
	own.is_listed = true;
	own.is_late = seen < pg_atomic_read_u64(&writers->promised);
	own.span.seen = seen;
}

/* The writers that matter to an earlier promise have ended, so those conflicts are known by now. */
bool
mgrepl_open_writer_must_be_strict(void)
{
	return own.is_late && mgrepl_snapshot_has_missed_write();
}

void
mgrepl_open_writer_committed(uint64 seqno, bool is_risky)
{
	if (!own.is_listed)
		return;
	own.span.seqno = seqno;
	own.is_risky = is_risky;
}

static void
record_risky(RiskyWriter writer)
{
	RiskyWriter *entry;

	SpinLockAcquire(&writers->mutex);
	entry = &writers->risky[writers->n_risky++ % RISKY_MAX];
	writers->overwritten = Max(writers->overwritten, entry->seqno);
	*entry = writer;
	SpinLockRelease(&writers->mutex);
}

void
mgrepl_open_writer_end(void)
{
	if (!own.is_listed)
		return;
	if (own.span.seqno != 0 && (own.is_risky || mgrepl_snapshot_has_missed_write()))
		record_risky(own.span);
	(void) pg_atomic_exchange_u64(&writers->seen[MgMyProcno()], NOT_LISTED);
	memset(&own, 0, sizeof(own));
}

/* ---- the provider ---- */

void
mgrepl_open_writers_distrust(uint64 seqno)
{
	writers->unsafe_below = Max(writers->unsafe_below, seqno);
}

/* Nothing is lost: the node distrusts all earlier writers before it accepts writes again. */
void
mgrepl_open_writers_forget_history(void)
{
	writers->unsafe_below = 0;
	pg_atomic_write_u64(&writers->promised, 0);
	SpinLockAcquire(&writers->mutex);
	writers->overwritten = 0;
	memset(writers->risky, 0, sizeof(writers->risky));
	SpinLockRelease(&writers->mutex);
}

static bool
has_writer_before(uint64 seqno)
{
	bool		found = false;

	pg_memory_barrier();
	for (int i = 0; i < MaxBackends && !found; i++)
		found = pg_atomic_read_u64(&writers->seen[i]) < seqno;
	pg_memory_barrier();
	return found;
}

/*
 * Returns true if all writers with a snapshot before "high" have ended, except for those that will
 * find the promise.  This node's own commits up to "high" are visible after the first scan.  So the
 * promise need not go further, and does not affect new writers on a node that lags.
 */
static bool
promise(uint64 high)
{
	uint64		visible;

	if (has_writer_before(high))
		return false;
	visible = mgrepl_order_visible();
	high = Min(high, visible);
	if (high > pg_atomic_read_u64(&writers->promised))
		pg_atomic_write_u64(&writers->promised, high);
	return !has_writer_before(high);
}

/*
 * PostgreSQL has forgotten the conflicts of a writer that an applier commits.  Returns false while
 * the seqno of such a writer is unknown.
 */
static bool
account_for_orphans(void)
{
	uint64		n_lost = pg_atomic_read_u64(&mgrepl_shared->serializable_lost);

	if (n_lost == writers->n_lost)
		return true;
	pg_read_barrier();
	if (pg_atomic_read_u32(&mgrepl_shared->orphans_in_flight) != 0)
		return false;
	pg_read_barrier();
	mgrepl_open_writers_distrust(pg_atomic_read_u64(&mgrepl_shared->orphans_upto));
	writers->n_lost = n_lost;
	return true;
}

static bool
has_risky_commit(uint64 low, uint64 high, uint64 *cursor)
{
	uint64		first;
	bool		found;

	SpinLockAcquire(&writers->mutex);
	first = writers->n_risky - Min(writers->n_risky, RISKY_MAX);
	found = *cursor < first && writers->overwritten > low;
	for (uint64 i = Max(*cursor, first); i < writers->n_risky && !found; i++)
	{
		const RiskyWriter *writer = &writers->risky[i % RISKY_MAX];

		found = writer->seen < high && writer->seqno > low;
	}
	*cursor = writers->n_risky;
	SpinLockRelease(&writers->mutex);
	return found;
}

MgSafety
mgrepl_open_writers_check(uint64 low, uint64 high, uint64 *cursor)
{
	bool		all_ended = promise(high) && account_for_orphans();

	if (low < writers->unsafe_below || has_risky_commit(low, high, cursor))
		return MG_SAFETY_UNSAFE;
	return all_ended ? MG_SAFETY_SAFE : MG_SAFETY_UNKNOWN;
}
