/*
 * core/line/direct.h - messages from the owner of one data node to the owner of another.
 *
 * The owner passes a message in MG_IN_DIRECT, and gets those of others in MG_FX_DIRECT.  The core
 * does not interpret them.  They are not ordered, logged or repeated, and they need no leader.
 *
 * An addressed message goes to an address instead of a member, and arrives as one from member 0.
 * Both nodes need data of the same cluster, but no membership.  Such a message must begin with the
 * sender's name, which the core compares with its key.  Releases before 1.6 ignore it.
 */
#ifndef MG_CORE_LINE_DIRECT_H
#define MG_CORE_LINE_DIRECT_H

#include "core/node.h"

/* Is this another data member that is not suspected?  Only then is a message sent. */
extern bool mg_node_direct_reaches(const mg_node *node, mg_member_id member);

/* Within the core.  "i" is the slot of a peer, or -1. */
extern void mg_direct_input(mg_node *node, mg_member_id member, const void *bytes, size_t len);
extern void mg_direct_receive(mg_node *node, int i, mg_reader *r);
extern void mg_addressed_input(mg_node *node, const char *address, const void *bytes, size_t len);

/* Returns true if the frame of "in", whose messages "r" reads, has an addressed message. */
extern bool mg_addressed_receive(mg_node *node, const mg_input *in, mg_reader r);

#endif							/* MG_CORE_LINE_DIRECT_H */
