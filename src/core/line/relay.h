/*
 * core/line/relay.h - sending each payload once to a remote segment.
 *
 * A data member can choose another one of its segment as its relay, and is then that member's
 * client.  It announces the choice in ROUTE messages.  Members of other segments then omit its copy
 * of their payloads, and the relay forwards whatever payloads it receives from other segments.
 * Acknowledgements, seqnos and votes never pass through a relay.
 *
 * Nothing depends on a relay, because a message that it fails to forward is an ordinary loss.  A
 * client fetches what it lacks, and an origin continues a stalled transfer directly.
 *
 * Only members that set MG_FRAME_RELAYS take part.  With one segment, no message is sent.
 */
#ifndef MG_CORE_LINE_RELAY_H
#define MG_CORE_LINE_RELAY_H

#include "core/node.h"

/* What this node knows about one peer. */
typedef struct mg_route
{
	bool		takes_relays;	/* its last frame had MG_FRAME_RELAYS */
	mg_member_id via;			/* the relay that it has announced; 0: none */
	int64_t		via_us;			/* when it did so */
	int64_t		avoided_until;	/* it has failed as this node's relay */
} mg_route;

typedef struct mg_relay
{
	mg_member_id via;			/* this node's relay; 0: none */
	int64_t		told_us;		/* time of the last ROUTE message */
	int64_t		probe_us;		/* start of the unanswered probe of the relay; 0: none */
	int64_t		delay_us;		/* moving average of the time that it takes to answer */
	uint64_t	named;			/* the last own draft that became a message ... */
	int64_t		named_us;		/* ... and when */
	int64_t		forwarded_us;	/* when a forwarded message last arrived */
} mg_relay;

struct mg_sending;

/* In all functions, `i` is the slot of a peer, and a set of peers has one bit for each slot. */

/* ---- the client ---- */

/* Chooses, probes and announces the relay.  Call it before mg_lines_round(). */
extern void mg_relay_round(mg_node *node);

/* The slot of this node's relay if it saves a fetch from another segment, otherwise -1. */
extern int	mg_relay_for_fetch(const mg_node *node);

/* The log has received nothing of its next entry for this long.  May give up the relay. */
extern void mg_relay_note_wait(mg_node *node, int64_t waited_us);

/*
 * Opens a RELAYED message from peer i.  Returns the slot of the first sender, and leaves `r` at the
 * body of that sender's message.  Returns -1 if the message is to be ignored.
 */
extern int	mg_relay_unwrap(mg_node *node, int i, mg_reader *r, mg_msg_type *type);

/* ---- the relay ---- */

/* Passes a message from peer i on to the clients, if it is one that they rely on. */
extern void mg_relay_forward(mg_node *node, int i, mg_msg_type type, mg_reader body);

/* ---- the origin ---- */

extern void mg_relay_on_route(mg_node *node, int i, mg_reader *r);

/* The peers that get this node's payloads from their relays. */
extern uint32_t mg_relay_clients(const mg_node *node);

/* Copies an open frame to an empty buffer, without the messages that relays forward. */
extern void mg_relay_strip(const mg_buf *frame, mg_buf *to);

/* Does a relay deliver this transfer to peer i?  Once false, it stays so for the transfer. */
extern bool mg_relay_carries(const mg_node *node, int i, struct mg_sending *s);

/* Can the NAMED message of this own draft still be on its way to peer i through a relay? */
extern bool mg_relay_is_naming(const mg_node *node, int i, uint64_t draft);

#endif							/* MG_CORE_LINE_RELAY_H */
