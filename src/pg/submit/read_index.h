/*
 * pg/submit/read_index.h - a backend's side of core/reads.h.
 *
 * Any process with a slot may call these functions.  They take no heavyweight lock.
 */
#ifndef MGREPL_SUBMIT_READ_INDEX_H
#define MGREPL_SUBMIT_READ_INDEX_H

#include "postgres.h"

typedef enum MgReadResult
{
	MG_READ_CLOSED = 0,			/* the node no longer serves clients */
	MG_READ_BEHIND,				/* the wait has reached its limit */
	MG_READ_CURRENT
} MgReadResult;

/* Limits for mgrepl_read_index_wait(), besides a time in milliseconds */
#define MG_READ_NO_LIMIT		(-1)
#define MG_READ_UNTIL_STALLED	0

#define MG_NO_INDEX				PG_UINT64_MAX

/* Returns the index of this node's lease and keeps the lease alive, or returns MG_NO_INDEX. */
extern uint64 mgrepl_read_index_of_lease(void);

/* Requests a read index without waiting for it, and returns the request's ticket. */
extern uint64 mgrepl_read_index_request(void);

/* Returns a read index for that ticket, or MG_NO_INDEX if it is not answered yet or is 0. */
extern uint64 mgrepl_read_index_of_ticket(uint64 ticket);

/*
 * Waits until this node has committed all transactions that were acknowledged before the call.
 * Without "may_lease", this includes all that were visible on any node, and no clock is trusted.
 *
 * Except with MG_READ_NO_LIMIT, the wait ends when the node stalls (mgrepl.stall_timeout) or gets
 * no answer in the time of a failover.  Raises an error if the statement is canceled, or if an
 * applier needs one of this transaction's locks.
 */
extern MgReadResult mgrepl_read_index_wait(bool may_lease, int limit_ms);

/* The same up to a known index.  For MG_NO_INDEX, it requests one, and a lease if "may_lease". */
extern MgReadResult mgrepl_read_index_wait_for(uint64 index, bool may_lease, int limit_ms);

/*
 * Waits until this node knows of all vetoes that have taken effect (core/guard/veto.h).  It does
 * not wait for appliers.  The limit is MG_READ_UNTIL_STALLED.
 */
extern MgReadResult mgrepl_read_index_await_vetoes(bool may_lease);

/*
 * Has this node been current so recently that no REVOKE or setval() can have stopped waiting for it
 * since?  Only the read indexes of this session count.
 */
extern bool mgrepl_read_index_is_recent(void);

/*
 * Starts to verify the transaction's reads under a lease, without waiting.  Call it just before a
 * submission, which wakes the provider, so that both use the same frames.
 */
extern void mgrepl_read_index_begin_verifying(void);

/* Waits until the transaction's reads under a lease are verified.  Then as mgrepl_guard_check(). */
extern void mgrepl_read_index_verify_lease(void);

/*
 * Call after a local commit, before the client is told.  Waits until all lease holders know of
 * "seqno", for at most MG_GRANT_MAX_US.  Ignores interrupts and cannot fail.
 */
extern void mgrepl_read_index_announce(uint64 seqno);

#endif							/* MGREPL_SUBMIT_READ_INDEX_H */
