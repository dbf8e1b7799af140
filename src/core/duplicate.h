/*
 * core/duplicate.h - a copy of a member finds out that its original is running.
 *
 * Private to the core.  A copy that its host has recognized asks to join, and is refused because
 * its name is in use (group/admit.c).  This module handles a copy that looks like the original,
 * such as a cloned virtual machine.  The members would take it for the original's next generation.
 *
 * A member that starts at another address than its view has therefore first speaks only to that
 * address, for one suspect timeout.  If the same member answers there, the node gives up the
 * identity.  Either way, mg_node_is_duplicate() tells the owner to stay out.
 */
#ifndef MG_CORE_DUPLICATE_H
#define MG_CORE_DUPLICATE_H

#include "core/node.h"

typedef struct mg_duplicate
{
	int64_t		asks_until_us;	/* until then, frames go only to ... */
	char		address[MG_ADDRESS_BYTES_MAX];	/* ... the member's previous address */
	bool		is_found;		/* another running node has this node's name */
} mg_duplicate;

/* Call this when the node has resumed its membership. */
extern void mg_duplicate_begin(mg_node *node);

/* Handles a message from another process that has this node's member ID. */
extern void mg_duplicate_receive(mg_node *node, const mg_frame_header *fh, mg_msg_type type,
								 mg_reader *r);

#endif							/* MG_CORE_DUPLICATE_H */
