/*
 * pg/capture/taken_back.h - unique values that a transaction has held and given up again.
 *
 * On one server a row that is inserted keeps a second one with the same unique value
 * waiting until its transaction ends, also if it is deleted or changed before that.  Programs
 * use that as a lock: insert a row, work, delete it; or, under a partial unique index,
 * insert a job as running and mark it as done.
 *
 * If only the net effect on each row is sent (pg/capture/emit.c), no applier meets a local
 * transaction that holds such a value.  The writeset lists the values' keys instead.  A node
 * remembers them when it commits the writeset.  A local transaction fails at its COMMIT
 * with 40001 if it has one of these keys, and had begun to write to that table by then,
 * unless it has waited for the value's cluster-wide lock (pg/lock/held_locks.h).
 *
 * A node remembers the last MG_TAKEN_BACK_MAX keys.  A transaction that has outlasted
 * them fails if some were of a table that it has written to.
 */
#ifndef MGREPL_TAKEN_BACK_H
#define MGREPL_TAKEN_BACK_H

#include "postgres.h"

#include "core/buf.h"

#define MG_TAKEN_BACK_MAX	262144

extern Size mgrepl_taken_back_shmem_size(void);
extern void mgrepl_taken_back_shmem_init(void);

/* ---- a transaction of this node ---- */

/* A statement is about to write rows.  They are captured before `lifetime` is reset. */
extern void mgrepl_taken_back_statement(MemoryContext lifetime);

/* How many keys this node had remembered before any row was written that is still to be captured. */
extern uint64 mgrepl_taken_back_position(void);

/* A row version of this transaction is replaced, and gives up the value with this hash, in the table with that one. */
extern void mgrepl_taken_back_note(uint64 table, uint64 hash);

/* At COMMIT, before the writeset is closed: what was noted goes into it. */
extern void mgrepl_taken_back_capture(void);

/* When the closed writeset's last_seen has been taken: ERROR 40001 if another transaction has held one of its values. */
extern void mgrepl_taken_back_check(void);

/* ---- an applier ---- */

/* The rest of a message.  ERROR if it cannot be decoded. */
extern void mgrepl_taken_back_apply(mg_reader *message);

/* In the turn, when the transaction has become visible.  Neither allocates nor fails. */
extern void mgrepl_taken_back_remember(void);

/* End of the transaction, either way, in both.  Neither allocates nor fails. */
extern void mgrepl_taken_back_forget(void);

#endif							/* MGREPL_TAKEN_BACK_H */
