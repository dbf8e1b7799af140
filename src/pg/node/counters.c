/*
 * pg/node/counters.c - see counters.h.
 *
 * mgrepl.stat_reset() remembers what the counters are, and changes none: programs that
 * read /metrics take a counter that falls for a restart of the server.
 */
#include "postgres.h"

#include "fmgr.h"
#include "postmaster/postmaster.h"
#include "utils/timestamp.h"

#include "pg/node/counters.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"

PG_FUNCTION_INFO_V1(mgrepl_stat_reset);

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
	uint64		now = pg_atomic_read_u64(&mgrepl_shared->counters[counter]);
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
			pg_atomic_write_u64(&mgrepl_shared->counters_then[i], pg_atomic_read_u64(&mgrepl_shared->counters[i]));
	pg_atomic_write_u64(&mgrepl_shared->counters[MG_COUNTER_PROVIDER_LONGEST_ROUND_US], 0);
	pg_atomic_write_u64(&mgrepl_shared->counters[MG_COUNTER_PROVIDER_LONGEST_ROUND_CPU_US], 0);
	pg_atomic_write_u64(&mgrepl_shared->counters_reset_at, (uint64) GetCurrentTimestamp());
	PG_RETURN_VOID();
}
