/*
 * core/copy.h - a copy finds out that its original accepts writes.
 *
 * The owner names the members of the cluster that the branch comes from.  A copy then searches for
 * them before it first becomes synced, so it serves no client if they are running and reachable.
 *
 * A base backup lacks its node's key, so the members refuse its connections, and no notice
 * (core/group/branches.c) passes between them.  The copy still knows their keys and addresses.  A
 * member proves its own key before it refuses another, and its refusal says whether it closes
 * copies.  That supersedes the copy's branch as a notice would.
 */
#ifndef MG_CORE_COPY_H
#define MG_CORE_COPY_H

#include "core/node.h"

/*
 * The flag of MG_IN_ADDRESSES for those members.  The owner sends it every second, and before the
 * first input that could make the node synced.
 */
#define MG_ADDRESSES_OF_PARENT		0x01

/* This covers the owner's next input, and the transport's pause after a refusal. */
#define MG_COPY_SEARCH_US			INT64_C(3000000)

/* The flag of MG_IN_LINK for such a refusal.  The link was not up, so it has not changed. */
#define MG_LINK_REFUSED_BY_PRIMARY	0x01

/* Is this a data member of a primary component whose branch is not superseded? */
extern bool mg_node_closes_copies(const mg_node *node);

/* ---- private to the core ---- */

/* Called for a node that is otherwise ready to become synced.  The first call starts the search. */
extern bool mg_copy_still_searches(mg_node *node);

/* Records that a member of the parent branch has not joined this one. */
extern void mg_copy_note_parent(mg_node *node);

/* Sends a notice to such a member, unless the node does not know its own view yet. */
extern void mg_copy_contact_parent(mg_node *node, const char *address);

/* Handles MG_LINK_REFUSED_BY_PRIMARY. */
extern void mg_copy_on_refusal(mg_node *node, int peer);

#endif							/* MG_CORE_COPY_H */
