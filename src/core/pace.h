/*
 * core/pace.h - how long a database's writesets take to apply, and what follows from that.
 *
 * An applier reads one page at a time, so a slow disk needs many appliers with small groups.
 * Cached data needs few appliers with large groups, because each group costs a transaction and a
 * wake-up.  A moving average of the measured time decides between the two (decision 0126).
 *
 * Only CPU time and the time of page reads count.  Elapsed time would include waits for locks, for
 * the commit order and for a processor, all of which more appliers would only make longer.
 *
 * The averages affect timing only.  With any values, the same writesets commit in the same order.
 */
#ifndef MG_CORE_PACE_H
#define MG_CORE_PACE_H

#include "core/base.h"

#define MG_PACE_GROUP_MAX		64		/* writesets in a group */
#define MG_PACE_BACKLOG_MAX		16		/* waiting writesets that are left to one applier */
#define MG_PACE_GROUP_NS		1000000 /* page reads of a group */
#define MG_PACE_CPU_FACTOR		4		/* a group may take so many times as much CPU time */
#define MG_PACE_WAKE_NS			250000	/* waiting page reads that are worth a wake-up */
#define MG_PACE_DISK_BOUND_NS	100000	/* page reads of a writeset, from which the disk is slow */
#define MG_PACE_HYSTERESIS		4		/* it is fast again when reads are so many times shorter */
#define MG_PACE_WINDOW			64		/* the weight of the past, in writesets */
#define MG_PACE_SAMPLE_MAX_US	4000	/* a longer writeset counts as this long */

/* The averages for one writeset.  All zero is the initial state. */
typedef struct mg_pace
{
	uint32_t	cpu_ns;
	uint32_t	read_ns;
} mg_pace;

/* The measured time of one committed group */
typedef struct mg_pace_sample
{
	uint32_t	n_writesets;
	uint64_t	cpu_us;
	uint64_t	read_us;
} mg_pace_sample;

static inline uint32_t
mg_pace_average(uint32_t average_ns, uint64_t total_us, uint64_t n)
{
	uint64_t	most_us = n * MG_PACE_SAMPLE_MAX_US;
	uint64_t	counted_us = total_us < most_us ? total_us : most_us;

	MG_ASSERT(n > 0 && n <= MG_PACE_GROUP_MAX);
	return (uint32_t) (((uint64_t) average_ns * MG_PACE_WINDOW + counted_us * 1000) /
					   (MG_PACE_WINDOW + n));
}

static inline void
mg_pace_add(mg_pace *pace, const mg_pace_sample *sample)
{
	pace->cpu_ns = mg_pace_average(pace->cpu_ns, sample->cpu_us, sample->n_writesets);
	pace->read_ns = mg_pace_average(pace->read_ns, sample->read_us, sample->n_writesets);
}

/* Returns the most writesets that an applier may take at once; at least 1. */
static inline uint32_t
mg_pace_group_size(const mg_pace *pace)
{
	uint32_t	each_ns = pace->read_ns + pace->cpu_ns / MG_PACE_CPU_FACTOR;

	if (each_ns <= MG_PACE_GROUP_NS / MG_PACE_GROUP_MAX)
		return MG_PACE_GROUP_MAX;
	return each_ns < MG_PACE_GROUP_NS ? MG_PACE_GROUP_NS / each_ns : 1;
}

/* Do more writesets wait than so many appliers can take as their next groups? */
static inline bool
mg_pace_is_backlog(const mg_pace *pace, uint32_t n_waiting, uint32_t n_appliers)
{
	uint32_t	size = mg_pace_group_size(pace);

	return n_waiting > n_appliers * (size < MG_PACE_BACKLOG_MAX ? size : MG_PACE_BACKLOG_MAX);
}

/* Returns the time of the page reads that still wait after so many appliers have taken a group. */
static inline uint64_t
mg_pace_reads_left_ns(const mg_pace *pace, uint32_t n_waiting, uint32_t n_appliers)
{
	uint32_t	n_taken = n_appliers * mg_pace_group_size(pace);

	return n_waiting > n_taken ? (uint64_t) (n_waiting - n_taken) * pace->read_ns : 0;
}

/*
 * Should another applier be woken, so that its reads overlap with those of the busy ones?
 * "n_looking" appliers are awake and have no group yet.
 */
static inline bool
mg_pace_reads_wait(const mg_pace *pace, uint32_t n_waiting, uint32_t n_looking)
{
	return mg_pace_reads_left_ns(pace, n_waiting, n_looking) >= MG_PACE_WAKE_NS;
}

/* Can more appliers than processors be useful? */
static inline bool
mg_pace_is_disk_bound(const mg_pace *pace)
{
	return pace->read_ns >= MG_PACE_DISK_BOUND_NS && pace->read_ns >= pace->cpu_ns;
}

/* Is that clearly no longer so?  In between, no process starts or ends. */
static inline bool
mg_pace_is_cached(const mg_pace *pace)
{
	return !mg_pace_is_disk_bound(&(mg_pace) {pace->cpu_ns, pace->read_ns * MG_PACE_HYSTERESIS});
}

#endif							/* MG_CORE_PACE_H */
