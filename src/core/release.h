/*
 * core/release.h - tells the host how far a rolling upgrade from release 1.6 has come.
 */
#ifndef MG_CORE_RELEASE_H
#define MG_CORE_RELEASE_H

#include "core/node.h"

/* Returns true if the last frame of some member was one of release 1.6. */
extern bool mg_node_hears_1_6(const mg_node *node);

/*
 * Returns true if no writeset of release 1.6 can still be ordered, conflict with a new writeset,
 * or be applied beside it on any node.  That requires a frame of a later release from each other
 * member since this node's start, including absent voters and arbitrators.  It also requires that
 * the floor has risen since then, so it stays false in an idle cluster.
 */
extern bool mg_node_is_past_1_6(const mg_node *node);

/*
 * Sets whether frames of release 1.6 are refused, so that such a node can neither join nor return
 * through this one.  A new node accepts them.  A process that another leader has admitted is still
 * heard, so mg_node_hears_1_6() reports it.
 */
extern void mg_node_set_refuses_1_6(mg_node *node, bool refuses);

#endif							/* MG_CORE_RELEASE_H */
