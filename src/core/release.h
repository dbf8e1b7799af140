/*
 * core/release.h - tells the host how far a rolling upgrade from release 1.6 has come.
 *
 * The upgrade ends in two steps, so that no node admits release 1.6 while another one relies on
 * its absence (decision 0125):
 *
 * 1. A node begins to refuse frames of 1.6 when MG_IN_SEEN reports an updated extension and all
 *	  members run 1.7.  It also does so when a member refuses them and it hears none of 1.6.  It
 *	  saves its state in a version that 1.6 cannot read, and then omits MG_FRAME_ADMITS_1_6.
 *	  This is final.  A process of 1.6 that another leader has admitted meanwhile is still heard.
 * 2. A node is past 1.6 when all members have taken the first step, and the floor has risen since.
 */
#ifndef MG_CORE_RELEASE_H
#define MG_CORE_RELEASE_H

#include "core/node.h"

/* Returns true if the last frame of some member was one of release 1.6. */
extern bool mg_node_hears_1_6(const mg_node *node);

/*
 * Returns true if no writeset of release 1.6 can still be ordered, conflict with a new writeset,
 * or be applied beside it on any node, and no such node can become a member again.  That requires
 * a frame from each other member since this node's start, including absent voters and arbitrators.
 * It stays false in an idle cluster, whose floor does not rise.
 */
extern bool mg_node_is_past_1_6(const mg_node *node);

#endif							/* MG_CORE_RELEASE_H */
