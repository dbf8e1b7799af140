/*
 * core/lock/table.h - the leader's lock table: who holds what, who waits, and who is next.
 *
 * Sessions of one member never conflict here, because that member's local locks separate them.
 * Requests are granted in order of arrival.  As in PostgreSQL, a row lock that is compatible with
 * all holders passes the queue, and so does a session that already holds the key.
 *
 * A member keeps the scopes (scope.h) that mostly it alone uses, and locks their rows without
 * asking.  When another member wants such a row, the leader recalls a kept row, or opens a hole in
 * a kept table or prefix.  The keeper then claims what its sessions hold.  Only these claims are
 * locks in this table.
 *
 * Weak table locks need no request either, unless a strong one is held or awaited.  A strong lock
 * is announced to all members, and is granted only when they have claimed their weak ones.  This
 * follows PostgreSQL's fast-path locking.  All strong locks of a request are announced when it
 * arrives, so one round of probes serves them all.
 *
 * The work is done in rounds, each of which ends with mg_lock_table_run().  In a round, the
 * operations of each member, the grants and the resolution of cycles each get MG_LOCK_ROUND_STEPS,
 * which only their last item can exceed.  The rest is left for later rounds.
 *
 * Members are numbered from 0 to MG_LOCK_MEMBERS - 1.  The table knows neither time nor network.
 */
#ifndef MG_CORE_LOCK_TABLE_H
#define MG_CORE_LOCK_TABLE_H

#include "core/lock/op.h"

#define MG_LOCK_MEMBERS		(2 * MG_MEMBERS_MAX)	/* former members stay for a while */
#define MG_KEPT_SCOPES_MAX	32768	/* for each member ... */
#define MG_KEPT_NEW_ROWS_MAX 8192	/* ... besides the rows that it has inserted */
#define MG_MOVED_LOCKS_MAX	4096	/* more claims would delay a new leader noticeably */
#define MG_LOCK_PREFETCH_OPS 32
#define MG_LOCK_ROUND_STEPS	32768	/* a few milliseconds; see mg_lock_table_steps() */

typedef struct mg_lock_table mg_lock_table;

/* Takes an operation for a member.  It must not call the table. */
typedef void (*mg_lock_send) (void *arg, int member, const mg_lock_op *op);

extern mg_lock_table *mg_lock_table_new(uint64_t seed, mg_lock_send send, void *arg);
extern void mg_lock_table_free(mg_lock_table *t);

/* The member starts a session, and has no locks until it claims them.  It must not be busy. */
extern void mg_lock_table_admit(mg_lock_table *t, int member, mg_member_id id);

/* A suspended member keeps its locks and its places in the queues, but is granted nothing. */
extern void mg_lock_table_suspend(mg_lock_table *t, int member, bool is_suspended);

/*
 * Ends the member's session with its requests, cache and locks, except its granted fenced locks
 * if "keep_fenced".  Later grants wait for "seqno", which should cover the member's commits.
 */
extern void mg_lock_table_drop(mg_lock_table *t, int member, bool keep_fenced, mg_seqno seqno);

extern bool mg_lock_table_has_locks(const mg_lock_table *t, int member);

extern bool mg_lock_table_has_waiters(const mg_lock_table *t);

/*
 * Returns true if no session would notice that a new leader rebuilds the table from claims.  All
 * members have committed "applied".  Grant no table lock between this call and the transfer.
 */
extern bool mg_lock_table_can_move(const mg_lock_table *t, mg_seqno applied);

/* Denies all waiting requests for fenced locks that have MG_LOCK_NOWAIT. */
extern void mg_lock_table_deny_fenced(mg_lock_table *t);

/*
 * A hint that these encoded operations are taken next; it covers MG_LOCK_PREFETCH_OPS of them.  In
 * a large table, cache misses are most of the time that a new leader needs for a batch's claims.
 */
extern void mg_lock_table_prefetch(const mg_lock_table *t, mg_reader ops);

/* Is a release of the member unfinished, or has it used its steps of this round? */
extern bool mg_lock_table_is_busy(const mg_lock_table *t, int member);

/* The member must not be busy.  Returns false if no member may send such an operation. */
extern bool mg_lock_table_take(mg_lock_table *t, int member, const mg_lock_op *op);

/*
 * Returns false if another member may hold, await or keep a lock that conflicts with a key of the
 * writeset.  Otherwise acts as if this member had locked the keys, and released them at "seqno".
 */
extern bool mg_lock_table_pass(mg_lock_table *t, int member, const mg_writeset *ws, mg_seqno seqno);

/* Answers the requests that can be answered.  A class of locks that is not open has to wait. */
extern void mg_lock_table_run(mg_lock_table *t, bool plain_open, bool fenced_open);

/* Is there work for another run, even if no operation arrives? */
extern bool mg_lock_table_has_more(const mg_lock_table *t);

/*
 * Searches the graph of waits for all waiters at once, if it has changed and a request depends on
 * the result.  The next run acts on the result.  The cost is linear in the number of waiters and
 * their blockers, so the caller pauses between searches.
 */
extern void mg_lock_table_search(mg_lock_table *t);
extern bool mg_lock_table_wants_search(const mg_lock_table *t);

/* Returns a count of all work so far.  A step is one visit of a lock, a class or an edge. */
extern uint64_t mg_lock_table_steps(const mg_lock_table *t);

#endif							/* MG_CORE_LOCK_TABLE_H */
