/*
 * core/line/direct.h - messages from the owner of one data node to the owner of another.
 *
 * The owner passes a message in MG_IN_DIRECT, and gets those of others in MG_FX_DIRECT.  The core
 * does not interpret them.  They are not ordered, logged or repeated, and they need no leader.
 */
#ifndef MG_CORE_LINE_DIRECT_H
#define MG_CORE_LINE_DIRECT_H

#include "core/node.h"

/* Is this another data member that is not suspected?  Only then is a message sent. */
extern bool mg_node_direct_reaches(const mg_node *node, mg_member_id member);

/* Within the core.  "i" is the slot of a peer, or -1. */
extern void mg_direct_input(mg_node *node, mg_member_id member, const void *bytes, size_t len);
extern void mg_direct_receive(mg_node *node, int i, mg_reader *r);

#endif							/* MG_CORE_LINE_DIRECT_H */
