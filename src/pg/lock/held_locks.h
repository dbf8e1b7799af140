/*
 * pg/lock/held_locks.h - the cluster-wide locks of this transaction, in transparent mode.
 *
 * A lock that the transaction holds already is not requested again.  Locks end with their
 * transaction or subtransaction.  A deadlock is ERROR 40P01.
 *
 * A large transaction becomes a batch, whose further rows stay on this node (batch_locks.h).  Until
 * the upgrade from 1.7 is complete, it escalates instead (escalate.h).
 */
#ifndef MGREPL_HELD_LOCKS_H
#define MGREPL_HELD_LOCKS_H

#include "postgres.h"

#include "nodes/pg_list.h"

#include "core/lock/scope.h"
#include "core/writeset.h"
#include "pg/lock/lock_request.h"

/* Does this process take cluster-wide locks now? */
extern bool mgrepl_held_locks_apply(void);

/*
 * Locks the table in "mode", then these rows with the strengths in their keys.  Unless "wait", it
 * returns false if another node holds one of the rows.  It always waits for the table, and
 * for an escalation of another node.  At twice the budget, it can also wait for its own escalation.
 */
extern bool mgrepl_hold_rows(uint64 table, mg_lock_mode mode, const mg_row_key *rows, int n,
							 bool wait);

/*
 * These can precede the call above for a write, and save it or later calls a request.  The first
 * takes keys that no other node should want, without asking.  The second takes the keys together
 * with the rows that they reference, or nothing if another node holds any of them.
 */
extern void mgrepl_claim_rows(const mg_row_key *rows, int n);
extern void mgrepl_try_rows(const mg_row_key *rows, int n, const mg_row_key *referenced,
							int n_referenced);

/*
 * The fast way for a write by a batch.  Returns true if it has locked these rows without a request,
 * because no other node has any of them.  Otherwise it may have locked some of the first ones.
 */
extern bool mgrepl_hold_in_batch(uint64 table, const mg_row_key *rows, int n);

/* If this is false, so is the result of the function above. */
extern bool mgrepl_holds_batch_lock(void);

/*
 * Locks the first of these rows that no other transaction holds, and sets *n_busy to the number of
 * rows before it.  Returns false if it has locked none; the rows from *n_busy on are then
 * undecided.  mgrepl_lock_choose() explains "seen", and limits n.
 *
 * Each row must be a candidate: it needs a lock of its own, and is not left to a batch.  A row that
 * this node keeps needs no request, unless it is recalled after the third function has returned.
 */
extern bool mgrepl_hold_first_free(const mg_row_key *rows, int n, uint64 seen, int *n_busy);
extern bool mgrepl_row_is_candidate(const mg_row_key *row);
extern bool mgrepl_row_is_kept(const mg_row_key *row);

/* Does this node keep all these rows of one table?  False until the transaction has locked many. */
extern bool mgrepl_rows_of_load_are_kept(const mg_row_key *rows, int n);

/*
 * Waits for the transactions of other nodes that add or free these unique values of one table,
 * until they are committed on this node.  Keeps no lock on the values.
 */
extern void mgrepl_await_values(const mg_row_key *values, int n);

/* May this transaction add or free the value without a further lock?  Can miss old batch rows. */
extern bool mgrepl_holds_value(const mg_row_key *value);

/* Locks a table or an advisory key.  Unless "wait", returns false if another node holds it. */
extern bool mgrepl_hold_lock(mg_lock_kind kind, uint64 key, mg_lock_mode mode, bool wait);

/* Locks the tables in this order, with few requests.  The mode must be a strong one. */
extern void mgrepl_hold_tables(const uint64 *tables, int n, mg_lock_mode mode);

/* Takes a weak table lock if that needs no request.  Never waits. */
extern void mgrepl_hold_table_if_free(uint64 table, mg_lock_mode mode);
extern bool mgrepl_holds_table(uint64 table, mg_lock_mode mode);

/* As mgrepl_hold_lock(), but releases the lock at once. */
extern bool mgrepl_await_table(uint64 table, mg_lock_mode mode, bool wait);

/* Waits for the transactions of other nodes that now conflict with this mode.  Blocks nobody. */
extern void mgrepl_await_lockers(uint64 table, mg_lock_mode mode);

/*
 * Locks certification keys of DDL in their strengths, if mgrepl_held_locks_apply().  Unless
 * "wait", returns false and takes none if another node holds one.
 */
extern bool mgrepl_hold_definitions(const mg_key *keys, uint32 n, bool wait);

#define MG_DDL_TABLES_MAX	64

/* The locks of one request for DDL.  No table may be listed twice in one mode. */
typedef struct MgDdlLocks
{
	int			n_tables;
	uint64		tables[MG_DDL_TABLES_MAX];
	mg_lock_mode modes[MG_DDL_TABLES_MAX];	/* strong ones */
	bool		waits_for_tables;
	const mg_key *keys;			/* normalized, as for mgrepl_hold_definitions() */
	uint32		n_keys;
	uint32		keys_mark;		/* output: the mark between the tables and the keys */
} MgDdlLocks;

/*
 * Locks the tables and then the keys, with one request.  Never waits for a key.  Returns false and
 * takes nothing if a lock is busy, or if there are too many for a request.
 */
extern bool mgrepl_hold_for_ddl(MgDdlLocks *locks);

/* Waits for the transparent DDL of another node, if any, that has reserved this key. */
extern void mgrepl_await_reserver(mg_key reserved);

/* The advisory locks of the transaction, as mg_lock_op with kind, mode and key */
extern List *mgrepl_held_advisory_locks(void);

/* Advisory locks of the session are counted, as in PostgreSQL. */
extern bool mgrepl_hold_session_lock(mg_lock_kind kind, uint64 key, mg_lock_mode mode, bool wait);
extern void mgrepl_drop_session_lock(mg_lock_kind kind, uint64 key, mg_lock_mode mode);
extern void mgrepl_drop_session_locks(void);

/*
 * The locks since "mark" are for rows that the statement has not reached yet.  The second function
 * notes that it has reached this row, and returns true if the third can release the later ones.
 * The last function says whether that has happened since the first.
 */
extern void mgrepl_held_ahead_from(uint32 mark);
extern bool mgrepl_held_ahead_reach(mg_key row);
extern void mgrepl_held_ahead_release(void);
extern bool mgrepl_held_ahead_is_released(void);

/* Would a lock on any further row of this table need no request? */
extern bool mgrepl_holds_all_rows(uint64 table);

/* Before each query and commit: an error if other nodes may have been granted its locks. */
extern void mgrepl_held_locks_check(void);

/*
 * The user has locked a row explicitly, or a table above ACCESS SHARE.  Until that is rolled back,
 * the transaction must not commit if this node has lost its locks (core/guard/veto.h).
 */
extern void mgrepl_held_locks_note_explicit(void);
extern bool mgrepl_held_locks_are_explicit(void);

/*
 * These raise that error.  The first is for a writeset that has its last_seen and shares the key of
 * MG_GUARD_LOCKS.  The second needs no writeset, but a read lease or a round trip.
 */
extern void mgrepl_held_locks_check_explicit(void);
extern void mgrepl_held_locks_confirm(void);

/* A position in the transaction's locks, and the release of the row locks taken since then */
extern uint32 mgrepl_held_locks_mark(void);
extern void mgrepl_held_rows_release(uint32 mark);

/* The same for locks of all kinds */
extern void mgrepl_held_locks_release_to(uint32 mark);

/*
 * PostgreSQL keeps some table locks only briefly.  The first function ties the latest lock to the
 * local locks on the relation.  The second ends it when those are gone, unless later locks remain.
 */
extern void mgrepl_held_table_follows(Oid relid);
extern void mgrepl_held_table_unlocked(Oid relid);

/* The transaction is certain to commit with this seqno, and keeps its locks until then. */
extern void mgrepl_held_locks_note_commit(uint64 seqno);

/* At the end of a subtransaction that is rolled back, and of a transaction.  Neither fails. */
extern void mgrepl_held_locks_roll_back(SubTransactionId from);
extern void mgrepl_held_locks_release(void);

#endif							/* MGREPL_HELD_LOCKS_H */
