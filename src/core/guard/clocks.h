/*
 * core/guard/clocks.h - keeps a read under an expired lease from being stored.
 *
 * A machine can be paused together with its clocks.  It then uses a read lease (core/reads.h) that
 * the others have expired.  A holder therefore compares its clock with those of the other data
 * members.  Each comparison verifies its earlier reads, or finds that its clock has stopped.
 *
 * The owner must fail a transaction that has read under a lease after "stopped_after_us", and
 * before it learned of that stop.  A writeset that rests on a read after "verified_us" needs
 * MG_SUBMIT_LEASED.  The leader refuses it if the holder has been silent for the length of a lease,
 * and has not verified its clock since.  Each request for a read index causes a comparison, if
 * reads remain unverified.
 *
 * Release 1.7 compares no clocks, and refuses each writeset that has the flag.
 */
#ifndef MG_CORE_GUARD_CLOCKS_H
#define MG_CORE_GUARD_CLOCKS_H

#include "core/node.h"

/* An entry flag.  The origin submits the writeset as refused, and the leader clears that. */
#define MG_SUBMIT_LEASED	MG_ENTRY_REFUSED

typedef struct mg_clocks_status
{
	int64_t		verified_us;	/* reads up to this time were valid, or have counted as a stop */
	uint32_t	stops;			/* how often this node has found that its clock had stopped */
	int64_t		stopped_after_us;	/* "verified_us" before the last stop */
} mg_clocks_status;

extern mg_clocks_status mg_node_clocks(const mg_node *node);

/* ---- private to the core ---- */

/* The comparisons with one process.  Its times are by its own clock, and say so. */
typedef struct mg_clock_peer
{
	uint64_t	incarnation;

	/* this node as the holder */
	bool		awaits_end;		/* the peer has yet to learn that this node holds no lease */
	int64_t		answered_us;	/* the time of the last question that it has answered, or 0 */
	int64_t		answer_us;		/* the peer's time in that answer */
	int64_t		arrived_us;		/* the round of that answer; 0 once it is evaluated */
	int64_t		offset_us;		/* the peer's clock is at most this far ahead ... */
	int64_t		offset_at_us;	/* ... at this time; 0: the offset is unknown */
	int64_t		echo_us;		/* the peer's time in its last answer that verified reads */

	/* the peer as the holder */
	int64_t		question_us;	/* the peer's time in its last question */
	int64_t		owed_us;		/* the round of that question; 0 once it is answered */
	bool		may_hold;		/* by its own clock, the peer may hold a lease */
	bool		is_trusted;		/* it has verified its clock since "lapsed_us" */
	int64_t		trusted_until_us;	/* it must ask again by then, if it may hold a lease */
	int64_t		lapsed_us;		/* when it last asked too late, or 0 */
} mg_clock_peer;

typedef struct mg_clocks
{
	mg_clocks_status status;
	int64_t		lease_end_us;	/* no lease that this node has requested lasts longer */
	int64_t		asked_us;		/* the time of the last question */
	int64_t		ended_us;		/* questions have reported no lease since then; or 0 */
	int64_t		stopped_us;		/* when the last stop was found */
	bool		is_barred;		/* after a stop, this node uses no lease and asks for no trust */
	uint64_t	barred_msgno;	/* the bar lasts until the messages before this one are delivered */
	mg_clock_peer peers[MG_PEERS_MAX];
} mg_clocks;

/* Has that process, which is peer "i", last reported that it may hold a lease? */
static inline bool
mg_clocks_peer_may_hold(const mg_clocks *clocks, int i, uint64_t incarnation)
{
	return clocks->peers[i].incarnation == incarnation && clocks->peers[i].may_hold;
}

/* Call before each request for a read index.  "lease" says whether it requests a lease too. */
extern void mg_clocks_ask(mg_node *node, bool lease, bool can_wait);

/* "i" is a peer, and "r" has the rest of its message. */
extern void mg_clocks_on_question(mg_node *node, int i, mg_reader *r);
extern void mg_clocks_on_answer(mg_node *node, int i, mg_reader *r);
extern void mg_clocks_round(mg_node *node);
extern bool mg_clocks_wants_tick(const mg_node *node);

/* For the leader: returns the entry flags of a writeset that was submitted with these. */
extern uint8_t mg_clocks_check_order(const mg_node *node, mg_member_id origin, uint8_t flags);

#endif							/* MG_CORE_GUARD_CLOCKS_H */
