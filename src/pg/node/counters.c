/*
 * pg/node/counters.c - see counters.h.
 *
 * mgrepl.stat_reset() remembers what the counters are, and changes none: programs that
 * read /metrics take a counter that falls for a restart of the server.
 *
 * Even read-only statements take shortcuts, and must not contend for a cache line to count them.
 * Each process therefore has its own counts, which its successor continues, and readers add them up.
 */
#include "postgres.h"

#include "fmgr.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "storage/proc.h"
#include "storage/shmem.h"
#include "utils/timestamp.h"

#include "pg/node/counters.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"

PG_FUNCTION_INFO_V1(mgrepl_stat_reset);

StaticAssertDecl(MG_COUNTER_COUNT <= MGREPL_COUNTERS_MAX, "MGREPL_COUNTERS_MAX is too small");

enum
{
#define X(symbol, name, description) symbol,
	MGREPL_SHORTCUTS(X)
#undef X
	N_SHORTCUTS
};

#define FIRST_SHORTCUT	((int) MG_COUNTER_COUNT - (int) N_SHORTCUTS)

typedef union ProcessCounts
{
	pg_atomic_uint64 taken[N_SHORTCUTS];	/* only the process writes them [atomic] */
	char		padding[CACHELINEALIGN(N_SHORTCUTS * sizeof(pg_atomic_uint64))];
} ProcessCounts;

static ProcessCounts *processes = NULL; /* by process number */

Size
mgrepl_counters_shmem_size(void)
{
	return mul_size(MaxBackends, sizeof(ProcessCounts));
}

void
mgrepl_counters_shmem_init(void)
{
	bool		found;

	processes = ShmemInitStruct("mgrepl shortcuts", mgrepl_counters_shmem_size(), &found);
	for (int procno = 0; !found && procno < MaxBackends; procno++)
		for (int i = 0; i < N_SHORTCUTS; i++)
			pg_atomic_init_u64(&processes[procno].taken[i], 0);
}

void
mgrepl_count_shortcut(MgCounter counter, uint64 n)
{
	int			shortcut = (int) counter - FIRST_SHORTCUT;
	pg_atomic_uint64 *count;

	MG_ASSERT(shortcut >= 0 && MgMyProcno() < MaxBackends);
	count = &processes[MgMyProcno()].taken[shortcut];
	pg_atomic_write_u64(count, pg_atomic_read_u64(count) + n);
}

uint64
mgrepl_counter_value(MgCounter counter)
{
	int			shortcut = (int) counter - FIRST_SHORTCUT;
	uint64		value = pg_atomic_read_u64(&mgrepl_shared->counters[counter]);

	for (int procno = 0; shortcut >= 0 && procno < MaxBackends; procno++)
		value += pg_atomic_read_u64(&processes[procno].taken[shortcut]);
	return value;
}

bool
mgrepl_counter_is_gauge(MgCounter counter)
{
	switch (counter)
	{
		case MG_COUNTER_SET_ASIDE_LAST:
		case MG_COUNTER_MISSING_SEQNOS:
		case MG_COUNTER_LOG_BYTES:
		case MG_COUNTER_LOG_FIRST:
		case MG_COUNTER_LOG_DROPPED:
		case MG_COUNTER_GCACHE_FROZEN_AT:
		case MG_COUNTER_PROVIDER_LONGEST_ROUND_US:
		case MG_COUNTER_PROVIDER_LONGEST_ROUND_CPU_US:
		case MG_COUNTER_PROVIDER_MEMORY_BYTES:
			return true;
		default:
			return false;
	}
}

/* What was set aside is there until an operator has dealt with it. */
static bool
can_be_reset(MgCounter counter)
{
	return !mgrepl_counter_is_gauge(counter) && counter != MG_COUNTER_SET_ASIDE;
}

uint64
mgrepl_counter_since_reset(MgCounter counter)
{
	uint64		now = mgrepl_counter_value(counter);
	uint64		then = pg_atomic_read_u64(&mgrepl_shared->counters_then[counter]);

	return now < then ? now : now - then;	/* fallen: a new provider counts from 0 */
}

TimestampTz
mgrepl_counters_since(void)
{
	TimestampTz reset_at = (TimestampTz) pg_atomic_read_u64(&mgrepl_shared->counters_reset_at);

	return reset_at != 0 ? reset_at : PgStartTime;
}

/* stat_reset(): void */
Datum
mgrepl_stat_reset(PG_FUNCTION_ARGS)
{
	mgrepl_require_loaded();
	for (int i = 0; i < MG_COUNTER_COUNT; i++)
		if (can_be_reset((MgCounter) i))
			pg_atomic_write_u64(&mgrepl_shared->counters_then[i], mgrepl_counter_value((MgCounter) i));
	pg_atomic_write_u64(&mgrepl_shared->counters[MG_COUNTER_PROVIDER_LONGEST_ROUND_US], 0);
	pg_atomic_write_u64(&mgrepl_shared->counters[MG_COUNTER_PROVIDER_LONGEST_ROUND_CPU_US], 0);
	pg_atomic_write_u64(&mgrepl_shared->counters_reset_at, (uint64) GetCurrentTimestamp());
	PG_RETURN_VOID();
}
