/*
 * pg/writeset/write_counts.h - compares the rows that a transaction has written with those that
 * have reached the capture trigger.
 *
 * PostgreSQL counts each written row for its statistics at once, while the trigger fires at the end
 * of the statement.  The difference shows how far a statement has come (write_order.h), and at
 * COMMIT it shows writes that fired no trigger (pg/capture/bypass.h).  With track_counts = off,
 * PostgreSQL counts nothing and the difference is never positive.
 */
#ifndef MGREPL_WRITESET_WRITE_COUNTS_H
#define MGREPL_WRITESET_WRITE_COUNTS_H

#include "postgres.h"

#include "commands/trigger.h"

typedef struct MgWriteCounts
{
	int64		inserted;
	int64		updated;
	int64		deleted;
} MgWriteCounts;

/* Call whenever the capture trigger of a permanent table fires. */
extern void mgrepl_write_counts_note(Oid relid, TriggerEvent event);

/* Call when INSERT ... ON CONFLICT removes its row after a lost race, which fires no trigger. */
extern void mgrepl_write_counts_note_withdrawn(Oid relid);

/* Call before TRUNCATE, after which PostgreSQL counts the table's rows from zero. */
extern void mgrepl_write_counts_note_truncation(Oid relid);

/* Call when none of the rows that were written to this table so far needs the trigger. */
extern void mgrepl_write_counts_settle(Oid relid);

/* Returns the writes that these calls account for, without those that were rolled back. */
extern MgWriteCounts mgrepl_write_counts_seen(Oid relid);

/* Returns true for an existing, ordinary, permanent table that is no catalog. */
extern bool mgrepl_write_counts_covers(Oid relid);

/*
 * Returns the rows written to such tables at this nesting level or deeper, minus all firings.  Only
 * the difference between two calls within one subtransaction of that level has a meaning.
 */
extern int64 mgrepl_write_counts_balance(int nest_level);

/* Call when a subtransaction is rolled back, and when the transaction ends.  Neither can fail. */
extern void mgrepl_write_counts_roll_back(SubTransactionId subxact);
extern void mgrepl_write_counts_reset(void);

#endif							/* MGREPL_WRITESET_WRITE_COUNTS_H */
