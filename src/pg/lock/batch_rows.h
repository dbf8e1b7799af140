/*
 * pg/lock/batch_rows.h - the row locks that this transaction holds under its batch locks.
 *
 * The provider stores them (core/lock/batches.h).  The session knows their number and the recent
 * ones, so its memory does not grow with them.  A row's position is the number of rows before it.
 */
#ifndef MGREPL_BATCH_ROWS_H
#define MGREPL_BATCH_ROWS_H

#include "postgres.h"

#include "core/lock/op.h"

typedef struct MgBatchRow
{
	uint64		key;			/* the hash, without a strength */
	mg_lock_mode mode;
} MgBatchRow;

/* At most MG_VERIFY_ROWS_MAX rows of one table, for whose modes the transaction has a batch lock */
typedef struct MgBatchRows
{
	uint64		table;
	uint32		generation;		/* mgrepl_batch_generation() before that lock was requested */
	int			n;
	const MgBatchRow *rows;
} MgBatchRows;

typedef enum MgBatchResult
{
	MG_BATCH_UNDECIDED = 0,		/* no row was added; the leader must be asked for all */
	MG_BATCH_OUTDATED,			/* no row was added; the batch lock may need a new request */
	MG_BATCH_CONFLICT,			/* the leader must be asked for the first row that was not added */
	MG_BATCH_ADDED
} MgBatchResult;

/* This changes when batch locks stop permitting new rows, for example under a new leader. */
extern uint32 mgrepl_batch_generation(void);

/* Adds all rows if that needs no verification and no wait for a commit, and otherwise none. */
extern bool mgrepl_batch_rows_try(const MgBatchRows *rows);

/* Adds all rows on the assumption that they are free.  Adds none if the batch lock is outdated. */
extern void mgrepl_batch_rows_claim(const MgBatchRows *rows);

/*
 * Adds the rows before the first that another node may hold, and sets *n_added.  The commits of
 * their earlier holders are then visible.  "flags" is 0 or MG_LOCK_NOWAIT, for lock_timeout.
 */
extern MgBatchResult mgrepl_batch_rows_add(const MgBatchRows *rows, uint8 flags, int *n_added);

extern uint32 mgrepl_batch_rows_count(void);

/* Finds the newest lock on the row in at least this mode.  It misses those that are not recent. */
extern bool mgrepl_batch_rows_find(MgBatchRow row, uint32 *position);

/* Returns the position of the first row of this subtransaction or a later one, or the count. */
extern uint32 mgrepl_batch_rows_since(SubTransactionId from);

/* Releases the rows from this position on.  Neither waits nor fails. */
extern void mgrepl_batch_rows_cut(uint32 position);

/* At the end of the transaction, whose release of its batch locks ends the rows */
extern void mgrepl_batch_rows_forget(void);

#endif							/* MGREPL_BATCH_ROWS_H */
