/*
 * core/cert_key.h - the key on which a writeset has failed, for messages.  Implemented in cert.c.
 */
#ifndef MG_CORE_CERT_KEY_H
#define MG_CORE_CERT_KEY_H

#include "core/cert.h"

#define MG_CERT_EXPLAINED_KEYS_MAX	16384

/*
 * Call directly after the verdict.  Returns a key of "ws" that conflicts with the writeset at
 * "against", or 0 if there is none among the first MG_CERT_EXPLAINED_KEYS_MAX.
 */
extern mg_key mg_cert_conflicting_key(const mg_cert *cert, mg_member_id origin,
									  const mg_writeset *ws, mg_seqno against);

#endif							/* MG_CORE_CERT_KEY_H */
