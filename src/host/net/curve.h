/*
 * host/net/curve.h - CURVE of ZeroMQ (RFC 26): both ends of a connection prove that they
 * have the secret half of their key, and what they say is encrypted.
 *
 * Whether the key of a client is known, ZeroMQ asks by messages to a socket of the
 * same context (ZAP, RFC 27): the doorman's.  The owner of the transport answers
 * them; until then the client waits outside.  Owner: one thread, no locks.
 */
#ifndef MG_HOST_CURVE_H
#define MG_HOST_CURVE_H

#include "host/net/credentials.h"

/* The public half of a secret; false if this ZeroMQ has no CURVE. */
extern bool mg_curve_public_key(const uint8_t secret[MG_KEY_BYTES], uint8_t key[MG_KEY_BYTES]);

/* Makes a socket that will connect a client of the server with that key. */
extern bool mg_curve_be_client(void *socket, const uint8_t secret[MG_KEY_BYTES], const uint8_t server[MG_KEY_BYTES]);

/*
 * Makes a socket that will be bound a server, and returns the doorman, a socket to be
 * closed after it; NULL: errno says why.  Without a doorman ZeroMQ lets everybody in.
 * If "secret" is NULL, the server uses no keys, but still asks the doorman.
 */
extern void *mg_curve_be_server(void *context, void *socket, const uint8_t secret[MG_KEY_BYTES]);

/* The status with which a primary node refuses a key (core/copy.h).  Other nodes use 400. */
#define MG_CURVE_PRIMARY_STATUS	500

/*
 * Answers the next question, if there is one (false: there is none, and the doorman's
 * descriptor tells of the next).  *known is NULL for one who is refused.  The frames of
 * others come with their public key as "User-Id".
 */
extern bool mg_curve_answer(void *doorman, const mg_credentials *credentials, bool is_primary,
							const mg_known_peer **known, char address[MG_ADDRESS_BYTES_MAX]);

/* The same for a server without keys.  "admits" is called after the question has been read. */
extern bool mg_curve_answer_keyless(void *doorman, bool (*admits) (void *arg), void *arg);

#endif							/* MG_HOST_CURVE_H */
