/*
 * pg/writeset/write_counts.h - compares the rows that a transaction has written with those that
 * were offered for capture.
 *
 * PostgreSQL counts each written row for its statistics.  At COMMIT, the difference shows writes
 * that have bypassed the table access method (pg/capture/bypass.h).  With track_counts = off,
 * PostgreSQL counts nothing and the difference is never positive.
 */
#ifndef MGREPL_WRITESET_WRITE_COUNTS_H
#define MGREPL_WRITESET_WRITE_COUNTS_H

#include "postgres.h"

#include "nodes/nodes.h"

typedef struct MgWriteCounts
{
	int64		inserted;
	int64		updated;
	int64		deleted;
} MgWriteCounts;

/* Call for each change to a permanent table that pg/capture/written.c sees. */
extern void mgrepl_write_counts_note(Oid relid, CmdType command);

/* Call when INSERT ... ON CONFLICT removes its row after a lost race, which is not captured. */
extern void mgrepl_write_counts_note_withdrawn(Oid relid);

/* Call before TRUNCATE, after which PostgreSQL counts the table's rows from zero. */
extern void mgrepl_write_counts_note_truncation(Oid relid);

/* Call when none of the rows that were written to this table so far needs to be captured. */
extern void mgrepl_write_counts_settle(Oid relid);

/* Returns the writes that these calls account for, without those that were rolled back. */
extern MgWriteCounts mgrepl_write_counts_seen(Oid relid);

/* Returns true for an existing, ordinary, permanent table that is no catalog. */
extern bool mgrepl_write_counts_covers(Oid relid);

/* Call when a subtransaction is rolled back, and when the transaction ends.  Neither can fail. */
extern void mgrepl_write_counts_roll_back(SubTransactionId subxact);
extern void mgrepl_write_counts_reset(void);

#endif							/* MGREPL_WRITESET_WRITE_COUNTS_H */
