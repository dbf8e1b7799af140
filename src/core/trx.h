/*
 * core/trx.h - the life of a local transaction on its way through the cluster,
 * as one table, and what the node must remember of those that gave up.
 *
 * Three take part, and each event is of one of them: the session that commits,
 * the node's provider, which owns the core, and the turn, which the order of
 * commits gives.  The table says which event is possible in which state, where
 * it leads, and what the client is told then.  It is passive: whoever owns the
 * state word changes it (in shared memory by compare-and-swap, in a simulation
 * by assignment), and asks here which edge that is.
 *
 * Orphans.  Certification does not test writesets of one member against each
 * other, because local locks have decided between them.  That ends when a
 * session gives its transaction up after it was handed over: its locks go, its
 * writeset may still pass, and is applied later.  Until then it is an orphan,
 * and this node's submissions are strict (MG_WS_STRICT of core/writeset.h).
 * Each edge says what it does to the record of orphans; the order of these
 * steps is part of the contract (docs/decisions/0008):
 *
 *	 MG_ORPHAN_COUNT    before the edge: in_flight + 1; back if the edge was not
 *	                    taken.  So it is visible before any lock goes.
 *	 MG_ORPHAN_RAISE    before the edge: upto = max(upto, seqno).
 *	 MG_ORPHAN_UNCOUNT  after the edge: in_flight - 1.
 *	 MG_ORPHAN_SETTLE   upto = max(upto, seqno), the edge, then in_flight - 1.
 *
 * Whoever submits reads in_flight, then upto, then the committed seqno, and only
 * then takes its last_seen.
 */
#ifndef MG_CORE_TRX_H
#define MG_CORE_TRX_H

#include "core/base.h"

typedef enum mg_trx_state
{
	MG_TRX_EXECUTING = 0,		/* nothing of it has left the session: its slot is free */
	MG_TRX_SUBMITTED,			/* the writeset is ready, the provider has not taken it */
	MG_TRX_SENT,				/* the core has it */
	MG_TRX_PASSED,				/* certified: it has its place, and waits for its turn */
	MG_TRX_TURN,				/* all below is committed here: it commits now */
	MG_TRX_COMMITTED,			/* visible here */
	MG_TRX_FAILED,				/* certification has decided against it */
	MG_TRX_REFUSED,				/* the core did not take it: nothing happened */
	MG_TRX_UNKNOWN,				/* the node's life in the cluster ended before the outcome was known */
	MG_TRX_ABANDONED,			/* the session has gone on without a verdict */
	MG_TRX_REPLAY,				/* passed, but its session cannot commit it: an applier does */
	MG_TRX_STATE_COUNT
} mg_trx_state;

typedef enum mg_trx_event
{
	MG_TRX_SUBMIT = 0,			/* session: here is the writeset */
	MG_TRX_TAKE,				/* provider: out of the queue */
	MG_TRX_PASS,				/* provider: certified; a place in the order of commits */
	MG_TRX_FAIL,				/* provider: a verdict against it */
	MG_TRX_REFUSE,				/* provider: the core did not take it */
	MG_TRX_LOSE,				/* provider: the outcome will not be known here */
	MG_TRX_ENTER,				/* session: it is its turn */
	MG_TRX_COMMIT,				/* session: the commit is visible */
	MG_TRX_GIVE_UP,				/* session: cancelled, ended, timed out, an error, or made to give its place away */
	MG_TRX_END,					/* session: the client has its answer, or a reservation its place */
	MG_TRX_EVENT_COUNT
} mg_trx_event;

/* What the client hears because of an edge. */
typedef enum mg_trx_told
{
	MG_TOLD_NOTHING = 0,
	MG_TOLD_COMMITTED,
	MG_TOLD_ROLLED_BACK,		/* 40001: nothing of it is or will be anywhere */
	MG_TOLD_NOT_SENT,			/* nothing of it is or will be anywhere, for another reason */
	MG_TOLD_UNKNOWN,			/* 08007: the cluster may commit it */
	MG_TOLD_REPLAYED			/* committed, as soon as that is visible here; or, if it does not wait, 08007 with its seqno */
} mg_trx_told;

typedef enum mg_trx_orphan
{
	MG_ORPHAN_NONE = 0,
	MG_ORPHAN_COUNT,
	MG_ORPHAN_RAISE,
	MG_ORPHAN_UNCOUNT,
	MG_ORPHAN_SETTLE
} mg_trx_orphan;

typedef struct mg_trx_edge
{
	mg_trx_state from;
	mg_trx_event event;
	mg_trx_state to;
	mg_trx_told told;
	mg_trx_orphan orphan;
} mg_trx_edge;

/* The edge, or NULL if the event is not possible in this state. */
extern const mg_trx_edge *mg_trx_edge_of(mg_trx_state from, mg_trx_event event);

/* The whole table, for tests. */
extern const mg_trx_edge *mg_trx_edges(size_t *n);

extern const char *mg_trx_state_name(mg_trx_state state);

/* The session waits for a verdict: it hears no cancel, and holds all its locks. */
static inline bool
mg_trx_is_undecided(mg_trx_state state)
{
	return state == MG_TRX_SUBMITTED || state == MG_TRX_SENT;
}

/* Certified, and its session holds its locks: it will be committed, by itself or by an applier. */
static inline bool
mg_trx_is_certified(mg_trx_state state)
{
	return state == MG_TRX_PASSED || state == MG_TRX_TURN;
}

/* Its locks are held on the strength of this node's own word: a neighbour can rely on them. */
static inline bool
mg_trx_holds_locks(mg_trx_state state)
{
	return mg_trx_is_undecided(state) || mg_trx_is_certified(state);
}

/*
 * Must one that certified give its place to an applier?  `by`: the lowest seqno
 * that needs what it holds, 0: none.  A higher one waits for it instead.
 */
static inline bool
mg_trx_makes_way(mg_trx_state state, mg_seqno seqno, mg_seqno by)
{
	return state == MG_TRX_PASSED && by != 0 && by < seqno;
}

/* ---- orphans ---- */
typedef struct mg_orphans
{
	uint32_t	in_flight;		/* given up, and no outcome yet */
	mg_seqno	upto;			/* the highest seqno of one that passed */
} mg_orphans;

/* Must a writeset that is submitted now be strict?  `committed`: read after the other two. */
static inline bool
mg_orphans_strict(mg_orphans orphans, mg_seqno committed)
{
	return orphans.in_flight > 0 || committed < orphans.upto;
}

#endif							/* MG_CORE_TRX_H */
