/*
 * pg/lock/open_writers.h - tells whether a snapshot is safe from this node's SERIALIZABLE writers.
 *
 * A writer is risky if it has read something that a concurrent writer of this node has changed.  A
 * snapshot is unsafe if it lies between the snapshot and the commit of a risky writer.  Decision
 * 0121 has the proof.  A transaction counts as a writer unless it began as READ ONLY.
 *
 * No function here waits, allocates or fails.
 */
#ifndef MGREPL_LOCK_OPEN_WRITERS_H
#define MGREPL_LOCK_OPEN_WRITERS_H

#include "postgres.h"

#include "pg/patch/snapshots.h"

extern Size mgrepl_open_writers_shmem_size(void);
extern void mgrepl_open_writers_shmem_init(void);

/* ---- a SERIALIZABLE transaction ---- */

/* Lists the transaction if it may write.  Its snapshot contains at least all up to "seen". */
extern void mgrepl_open_writer_begin(uint64 seen);

/* Returns true if the transaction could otherwise break a snapshot that was declared safe. */
extern bool mgrepl_open_writer_must_be_strict(void);

/* Call in its turn.  With "is_risky", PostgreSQL may have forgotten one of its conflicts. */
extern void mgrepl_open_writer_committed(uint64 seqno, bool is_risky);

/* Call at the end of the transaction, before PostgreSQL releases its predicate locks. */
extern void mgrepl_open_writer_end(void);

/* ---- the provider ---- */

/* Writers that committed up to "seqno" may be missing from the record. */
extern void mgrepl_open_writers_distrust(uint64 seqno);

/* Call after a state transfer, which may bring another history with lower seqnos. */
extern void mgrepl_open_writers_forget_history(void);

/*
 * Checks a snapshot that contains all up to "low", and nothing after "high".  "*cursor" is 0 in the
 * first call for a snapshot.  It lets later calls skip the commits that were already examined.
 */
extern MgSafety mgrepl_open_writers_check(uint64 low, uint64 high, uint64 *cursor);

#endif							/* MGREPL_LOCK_OPEN_WRITERS_H */
