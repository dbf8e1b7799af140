/*
 * core/link.h - whether the connection to a peer reaches that peer.
 *
 * A link is this node's outgoing connection to one peer.  That the transport reports it as up
 * proves little: the address can belong to another node by now, and a proxy can keep a dead
 * connection open.  So each frame names its addressee and reports whether the addressee's frames
 * arrive.  A link without such a receipt is connected again, which also resolves its name again.
 *
 * Both facts are in the flags of the frame header, where releases before 1.3 ignore them.
 * Internal to the core.
 */
#ifndef MG_CORE_LINK_H
#define MG_CORE_LINK_H

#include "core/node.h"

/* A frame of the addressee has arrived since the sender's previous frame to it alone. */
#define MG_FRAME_RECEIPT	0x8000u

/* The upper 16 bits are a hash of the addressee's name or incarnation; 0: any node. */
#define MG_FRAME_TO_SHIFT	16
#define MG_FRAME_TO_DATA	(0xffffu << MG_FRAME_TO_SHIFT)	/* any node with data */

typedef struct mg_link
{
	bool		up;				/* as the transport reports it */
	bool		wrong_key;		/* the key of another node has answered */
	bool		logged;			/* the present failure is in the log */
	int64_t		unanswered_us;	/* time without a receipt */
	int64_t		redialed_us;	/* last redial of a member's link; 0: none */

	/* About the peer's link to this node. */
	bool		owes_receipt;
	bool		astray;			/* its last frame for a single node was for another one */

	bool		out_has_data;	/* the open frame must not reach an arbitrator's key */
} mg_link;

/* The transport reports a link.  `name` belongs to the key that answered; NULL without keys. */
extern void mg_link_changed(mg_node *node, int i, bool up, const char *name);

/* Returns the flags for a new frame to peer i alone.  The caller must send that frame. */
extern uint32_t mg_link_begin_frame(mg_node *node, int i);

/* A message of this type is added to the open frame for peer i. */
extern void mg_link_note_message(mg_node *node, int i, mg_msg_type type);

/* Takes note of a frame from peer i (negative: unknown).  False if it is for another node. */
extern bool mg_link_receive(mg_node *node, int i, const mg_frame_header *fh);

/* Redials unanswered links.  Returns the peers that are due a frame, one bit for each. */
extern uint32_t mg_links_tick(mg_node *node);

#endif							/* MG_CORE_LINK_H */
