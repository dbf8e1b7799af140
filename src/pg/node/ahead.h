/*
 * pg/node/ahead.h - a draft of another node is applied here before it has a seqno
 * (core/group/draft.c).  For an expensive writeset, later commits then need not wait for it.  For
 * a confirmed writeset, the result is this node's vote in the trial.
 *
 * The provider writes the draft to a file and hands it to one of MGREPL_AHEAD_MAX processes
 * (bgworkers/provider/ahead.h), which applies it in a transaction that stays open.  When the seqno
 * is known, that process commits it.  An applier of an ordered writeset that needs its locks makes
 * it roll back.  A writeset whose draft is missing at its seqno is applied like any other.
 *
 * An open draft gets a process while its file still grows (bgworkers/pieces.h).
 *
 * The provider sets the stages WANTED and VOID, the process the others.
 */
#ifndef MGREPL_AHEAD_H
#define MGREPL_AHEAD_H

#include "postgres.h"

#include "pg/node/shmem.h"

/* In the place of a seqno: behind all that have one. */
#define MG_AHEAD_SEQNO		((uint64) PG_INT64_MAX)

typedef enum MgAheadStage
{
	MG_AHEAD_NONE = 0,			/* free, or given up */
	MG_AHEAD_WANTED,			/* no process has taken it yet */
	MG_AHEAD_APPLYING,
	MG_AHEAD_APPLIED,			/* waits for its place: mgrepl_order_busy of this applier */
	MG_AHEAD_VOID				/* to be rolled back */
} MgAheadStage;

static inline MgAheadStage
mgrepl_ahead_stage(int i)
{
	MgAheadStage stage = (MgAheadStage) pg_atomic_read_u32(&mgrepl_shared->ahead[i].stage);

	pg_read_barrier();
	return stage;
}

/* False if it is in another stage by now. */
static inline bool
mgrepl_ahead_shift(int i, MgAheadStage from, MgAheadStage to)
{
	uint32		expected = from;

	return pg_atomic_compare_exchange_u32(&mgrepl_shared->ahead[i].stage, &expected, to);
}

/* It holds locks, or is about to. */
static inline bool
mgrepl_ahead_works(int i)
{
	MgAheadStage stage = mgrepl_ahead_stage(i);

	return stage == MG_AHEAD_APPLYING || stage == MG_AHEAD_APPLIED;
}

static inline void
mgrepl_ahead_path(char *to, size_t cap, uint32 file)
{
	mgrepl_spool_path(to, cap, file | 0x80000000U); /* no slot has such a number */
}

/* The file with the pieces of this slot's running transaction (pg/capture/stream.h) */
static inline void
mgrepl_stream_path(char *to, size_t cap, uint32 slot)
{
	mgrepl_spool_path(to, cap, slot | 0x40000000U); /* no slot has such a number either */
}

#endif							/* MGREPL_AHEAD_H */
