/*
 * pg/lock/serializable.h - SERIALIZABLE over all nodes.
 *
 * PostgreSQL detects the conflicts between transactions of one node.  Certification detects those
 * between nodes: if one of two concurrent transactions has written what the other one has read,
 * the second to commit fails.  Decisions 0020, 0034 and 0120 have the proof.
 *
 * A read by unique key, or by equality on the first column of a B-tree index, covers that value,
 * whether or not a row has it.  Any other read covers the table (read_watch.h).
 *
 * A read-only transaction is certified at COMMIT, too, if it has read a table and has no safe
 * snapshot (deferrable.h).  Transactions of other isolation levels are not affected.
 */
#ifndef MGREPL_SERIALIZABLE_H
#define MGREPL_SERIALIZABLE_H

#include "postgres.h"

#include "executor/execdesc.h"
#include "nodes/plannodes.h"

/* Behind BEGIN and SET: its snapshot, which may take long to come, will have all that is committed now. */
extern void mgrepl_serializable_expect(void);

/*
 * Before each statement.  A SERIALIZABLE transaction holds what its snapshot has from its first one
 * on, whatever that is: SELECT 1, or a COPY that takes an hour.  Nothing in any other.
 */
extern void mgrepl_serializable_begin(void);

/* The same for a DEFERRABLE transaction only, which should wait before it locks any table. */
extern void mgrepl_serializable_defer(void);

/* The same before a large object is read, which a fast-path call does without any query. */
extern void mgrepl_serializable_large_object(void);

/* Record the reads of a query, after ExecutorStart, and of a table that is about to be copied. */
extern void mgrepl_serializable_query(QueryDesc *query);
extern void mgrepl_serializable_table(Oid relid);

/* Records that a foreign key is checked against this table without a query. */
extern void mgrepl_serializable_direct_check(Oid relid);

/* The plan to execute in its place.  What a user's function reads in a parallel worker would not be known, so it gets none. */
extern PlannedStmt *mgrepl_serializable_plan(PlannedStmt *plan);

/* Behind a TRUNCATE, which is like writing. */
extern void mgrepl_serializable_truncated(void);

/* At COMMIT, before the writeset is closed: what the transaction has read and written, as keys. */
extern void mgrepl_serializable_capture(void);

/* After the closed writeset's keys were reserved: ERROR 40001 if one has changed since the snapshot. */
extern void mgrepl_serializable_certify_writeset(void);

/* Has this transaction read anything that counts? */
extern bool mgrepl_serializable_has_read(void);

/* The same for one that has nothing to send; ERROR 40001 if it could not have run by itself. */
extern void mgrepl_serializable_confirm(void);

/*
 * What the transaction's writeset can claim to have seen: no more than its snapshot.  To be asked
 * before it is asked whether it must be strict; *strict becomes true if it must.  Else returns `committed`.
 */
extern uint64 mgrepl_serializable_seen(uint64 committed, bool *strict);

/* It has to be sent again, perhaps much later: until then it is not being committed, and nobody need avoid it. */
extern void mgrepl_serializable_not_sent(void);

/*
 * In its turn: the transaction that has become visible, whose places begin with `first`.
 * Neither allocates nor fails.
 */
extern void mgrepl_serializable_visible(uint64 first, uint64 last);

/* End of the transaction, either way.  Neither allocates nor fails. */
extern void mgrepl_serializable_forget(void);

#endif							/* MGREPL_SERIALIZABLE_H */
