/*
 * core/renew.h - lets the floor pass this node's long work (decision 0096).
 *
 * All nodes keep the keys and the log above the floor.  A reservation holds the floor below its
 * seqno, and a draft holds it at its last_seen.  The origin renews both when config.renew_bytes
 * have been logged after that position, so the duration of the work does not matter.
 *
 * - A reservation is sent again with all its keys, under the same trx_id.  That changes no
 *	 verdict, but a node that starts from a later floor finds the reservation in its log.
 * - A draft cannot get a new last_seen, because other members have its bytes.  Its origin compares
 *	 it with each writeset that passes, and holds the floor only where that comparison stands.  The
 *	 entry gets MG_ENTRY_RENEWED, so that certification starts at the floor.
 *
 * Private to the core.
 */
#ifndef MG_CORE_RENEW_H
#define MG_CORE_RENEW_H

#include "core/group/group.h"

/* Call this for each own writeset, after it has got its message number. */
extern void mg_renew_note_sent(mg_node *node, const uint8_t *bytes, uint64_t len);

/* Call this for each own writeset that is delivered. */
extern void mg_renew_note_delivered(mg_node *node, const mg_entry *e, const mg_writeset *ws,
									bool passed);

/*
 * Returns the writeset that renews a reservation, or NULL if none is due or there is no room.  The
 * caller must send this payload as its next message.  Its last_seen is node->committed.
 */
extern uint8_t *mg_renew_reservation(mg_node *node, mg_reservation *r, uint64_t *len);

/* Returns a payload with a writeset of only these keys, or NULL.  Sets header->total_len. */
extern uint8_t *mg_payload_of_keys(mg_node *node, mg_writeset_header *header, const mg_key *keys);

/* In each round: advances the positions at which the own drafts hold the floor. */
extern void mg_renew_drafts(mg_node *node);

#endif							/* MG_CORE_RENEW_H */
