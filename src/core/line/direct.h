/*
 * core/line/direct.h - messages from the owner of one data node to the owner of another.
 *
 * The owner passes a message in MG_IN_DIRECT, and gets those of others in MG_FX_DIRECT.  The core
 * does not interpret them.  They are not ordered, logged or repeated, and they need no leader.
 */
#ifndef MG_CORE_LINE_DIRECT_H
#define MG_CORE_LINE_DIRECT_H

#include "core/node.h"

typedef enum mg_direct_reach
{
	MG_DIRECT_UNREACHABLE = 0,	/* suspected, or not another data member */
	MG_DIRECT_OLDER,			/* it runs release 1.3 */
	MG_DIRECT_REACHABLE			/* only then is a message sent */
} mg_direct_reach;

extern mg_direct_reach mg_node_direct_reach(const mg_node *node, mg_member_id member);

/* Within the core.  "i" is the slot of a peer, or -1. */
extern void mg_direct_input(mg_node *node, mg_member_id member, const void *bytes, size_t len);
extern void mg_direct_receive(mg_node *node, int i, mg_reader *r);

#endif							/* MG_CORE_LINE_DIRECT_H */
