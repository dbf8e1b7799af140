/*
 * core/draft/draft.h - the origin's decisions about its drafts.  Private to the core.
 */
#ifndef MG_CORE_DRAFT_DRAFT_H
#define MG_CORE_DRAFT_DRAFT_H

#include "core/group/group.h"

/* Would other transactions notice if the draft were applied at its seqno? */
extern bool mg_draft_is_long(const mg_node *node, const mg_upload *u);

/* Is this lane reserved for drafts that are not long? */
extern bool mg_lane_is_short(int lane);

/* Gives free lanes to the drafts that wait.  The draft numbers in a lane always increase. */
extern void mg_lanes_assign(mg_node *node);

/* Returns a free lane for an open draft, or -1 if this node cannot send one now. */
extern int	mg_lane_for_open(const mg_node *node);

/* Is a draft without a trial sent to this peer? */
extern bool mg_draft_concerns(const mg_node *node, const mg_peer *p);

/*
 * May a draft without a trial be ordered now?  Call this in every round.  It can be true for a
 * short or urgent draft that has never got a lane.
 */
extern bool mg_draft_is_ready(const mg_node *node, mg_upload *u);

#endif							/* MG_CORE_DRAFT_DRAFT_H */
