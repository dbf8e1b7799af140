/*
 * bgworkers/applying.h - what all processes that apply writesets have in common.
 *
 * These are the appliers (applier.c) and the processes that apply drafts (ahead.c).
 */
#ifndef MGREPL_BGWORKERS_APPLYING_H
#define MGREPL_BGWORKERS_APPLYING_H

#include "postgres.h"

#include "core/writeset.h"

/* Connects as applier "number" of the order ring.  Returns as mgrepl_worker_connect_number(). */
extern bool mgrepl_applying_init(int number, uint32 database);

/* Handles interrupts.  Outside a transaction, a cancel request is late and is dropped. */
extern void mgrepl_applying_interrupts(void);

/* Waits for the latch, for at most "timeout_ms" unless that is 0, and handles interrupts. */
extern void mgrepl_applying_wait(long timeout_ms);

/* While this timer runs, the resolver is called whenever the process waits for a lock. */
extern void mgrepl_applying_watch(int period_ms);
extern void mgrepl_applying_unwatch(void);

/*
 * mgrepl_apply_writeset() with the time limit of a confirmed writeset; the timer must run.  Lock
 * waits do not count, nor does the time before it has a seqno, nor a missed rolling upgrade, whose
 * duration the origin has not measured.  A function can ignore a cancel request, so the process
 * exits at the limit, and the next attempt raises an error at once.
 */
extern void mgrepl_applying_writeset(const mg_writeset *ws, uint64 seqno);

/* The same for mgrepl_apply_piece().  It is canceled after "work_ms", unless that is 0. */
extern void mgrepl_applying_piece(const mg_writeset *so_far, uint32 work_ms);

/* Call this after each attempt at a draft.  Was it canceled because of its statement_timeout? */
extern bool mgrepl_applying_timed_out(void);

/* In PG_CATCH: rolls back, and returns the error in the current memory context. */
extern ErrorData *mgrepl_applying_roll_back(void);

/* Memory outside the heap.  The caller sets "bytes", which is released with the context. */
typedef struct MgLongBlock
{
	MemoryContextCallback end;
	void	   *bytes;
	uint64		len;
	bool		of_file;		/* from mg_memory_of_file(), and not from mg_long */
} MgLongBlock;

extern MgLongBlock *mgrepl_applying_long_block(MemoryContext context, uint64 len);

/* Maps a draft's file (pg/node/ahead.h) as the block's bytes.  Returns false if it cannot. */
extern bool mgrepl_applying_map_draft(MgLongBlock *block, uint32 file);

#endif							/* MGREPL_BGWORKERS_APPLYING_H */
