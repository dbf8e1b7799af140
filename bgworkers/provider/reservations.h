/*
 * bgworkers/provider/reservations.h - releases the keys that this node's sessions have reserved
 * and no longer need.
 *
 * A session asks for that through MgSlot.keeps_keys when it aborts a transaction or a
 * subtransaction.  It submits nothing until the provider has reset that field.
 *
 * Only the provider calls these functions.
 */
#ifndef MGREPL_PROVIDER_RESERVATIONS_H
#define MGREPL_PROVIDER_RESERVATIONS_H

#include "postgres.h"

/* Records the keys of the MG_WS_RESERVE writeset that the provider has taken from this slot. */
extern void mgrepl_provider_note_reservation(uint32 slot_no);

/* Releases a whole reservation as soon as the core takes submissions. */
extern void mgrepl_provider_release_later(uint64 trx_id);

/* In each round: serves the sessions' requests, and sends the releases. */
extern void mgrepl_provider_serve_reservations(void);

/* Takes the outcome of a submission.  Returns false if it is the session's, not this module's. */
extern bool mgrepl_provider_finish_replacement(uint32 slot_no, bool passed);

/*
 * Should the session's lock operations wait for the release of its keys?  The next holder of a
 * table lock would otherwise find the table reserved, and lose its place in the queue.
 */
extern bool mgrepl_provider_is_releasing(uint32 slot_no);

/* The node's life in the cluster has ended, and the core reports no further outcome. */
extern void mgrepl_provider_forget_replacements(void);

#endif							/* MGREPL_PROVIDER_RESERVATIONS_H */
