/*
 * pg/util/clock.h - the monotonic clock, in microseconds.
 *
 * This is the provider's clock, so timestamps in shared memory are comparable.  PostgreSQL's
 * instr_time differs from it after the machine has been suspended.
 */
#ifndef MGREPL_UTIL_CLOCK_H
#define MGREPL_UTIL_CLOCK_H

#include "postgres.h"

#include "host/os/clock.h"

static inline int64
mgrepl_now_us(void)
{
	return mg_clock_monotonic_us();
}

#endif							/* MGREPL_UTIL_CLOCK_H */
