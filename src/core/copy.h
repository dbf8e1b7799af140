/*
 * core/copy.h - a copy that has a new key finds out that its original accepts writes.
 *
 * A base backup lacks its node's key, so the members refuse its connections, and no notice
 * (core/group/branches.c) passes between them.  The copy still knows their keys and addresses.  A
 * member proves its own key before it refuses another, and its refusal says whether it closes
 * copies.  That supersedes the copy's branch as a notice would.
 */
#ifndef MG_CORE_COPY_H
#define MG_CORE_COPY_H

#include "core/node.h"

/* The flag of MG_IN_LINK for such a refusal.  The link was not up, so it has not changed. */
#define MG_LINK_REFUSED_BY_PRIMARY	0x01

/* Is this a data member of a primary component whose branch is not superseded? */
extern bool mg_node_closes_copies(const mg_node *node);

/* Private to the core: handles that input. */
extern void mg_copy_on_refusal(mg_node *node, int peer);

#endif							/* MG_CORE_COPY_H */
