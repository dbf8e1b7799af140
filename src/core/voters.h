/*
 * core/voters.h - members that keep their vote while they are away.
 *
 * A view either shrinks with its members, or "keeps votes".  In a view that
 * keeps votes, a member that stops, is evicted or leaves because its data differs becomes
 * *absent*:
 *
 *	- It keeps its ID and weight in all quorums (group/quorum.c).  Its disk keeps its identity, so
 *	  after a restart it votes, acknowledges and can be elected like any member.
 *	- It takes no part in anything else.  It submits nothing, holds no reservation, lock or lease,
 *	  and neither the floor, nor flow control, nor the log waits for it.
 *
 * States of a member (each change is a view, ordered by group/lead.c):
 *	 present -> absent	(it stops, is evicted, is rebuilt, or its data differs)
 *	 absent	 -> present	(its log has caught up, in a later generation than the one that left)
 *	 absent	 -> replaced (a new member of its name is admitted, and takes over its weight)
 *	 present -> removed	(it resigns with input LEAVE, or its disk is of no use and the others
 *						 are no majority: see take_out())
 *	 absent	 -> removed	(input EXPEL)
 *
 * Invariant: the present members have more than half of the weight (I14).
 */
#ifndef MG_CORE_VOTERS_H
#define MG_CORE_VOTERS_H

#include "core/node.h"

/* ---- changes of a view; "m" is a position in its members ---- */

extern void mg_view_remove(mg_view *view, uint32_t m);

/* Adds a present member, and returns it. */
extern mg_member *mg_view_add(mg_view *view, const mg_member *member);

/* Returns the member at its new position. */
extern mg_member *mg_view_make_absent(mg_view *view, uint32_t m);

/* Does this present member become absent when it goes, instead of being removed? */
extern bool mg_view_keeps_vote_of(const mg_view *view, uint32_t m);

/* Has this member at least half of the weight, so that no majority exists without it? */
extern bool mg_view_depends_on(const mg_view *view, uint32_t m);

#define MG_VOTER_BIT(m)	(UINT32_C(1) << (m))

/*
 * Could these present members serve by themselves, once those in "removed" have lost their votes?
 * Both are sets of MG_VOTER_BIT.  Every decision on a planned absence uses this calculation.
 */
extern bool mg_view_is_majority(const mg_view *view, uint32_t members, uint32_t removed);

/* The same after a clean stop of the member at position "m". */
extern bool mg_view_survives_stop(const mg_view *view, uint32_t others, uint32_t m);

/* Could the present members serve without the absent ones? */
extern bool mg_view_can_serve(const mg_view *view);

/* ---- this node ---- */

/* Is this member absent in the newest view? */
extern bool mg_is_absent(const mg_node *node, mg_member_id id);

/* Has the operator asked this node to leave for good? */
extern bool mg_resigns(const mg_node *node);

/*
 * Would the cluster stop serving if this node went as it has asked to?  Always false in a view
 * that does not keep votes.
 */
extern bool mg_is_indispensable(const mg_node *node);

/*
 * Returns the name of an absent member for which an inconsistency vote waits, and sets *seqno to
 * that of the writeset; or NULL.  The name is valid until the next step.  Only the leader's answer
 * decides the vote.  Input EXPEL ends the wait.
 */
extern const char *mg_node_vote_awaits(const mg_node *node, mg_seqno *seqno);

/* Does "view" have this node as absent in its current generation? */
extern bool mg_generation_is_over(const mg_node *node, const mg_view *view);

#endif							/* MG_CORE_VOTERS_H */
