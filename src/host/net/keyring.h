/*
 * host/net/keyring.h - the keys that a transport knows, which one it names to a peer, and what
 * the log says about refusals: the same for ZeroMQ's sockets and for plain ones.
 *
 * A client has to name the key of its server, but an address does not tell whose it is,
 * since members move.  So the known keys are tried in turn, as addresses are: a wrong one
 * costs a round trip, and the right one is remembered.  A server that answers has proved
 * that it has one of the known keys.
 *
 * A transport without keys has an empty keyring, for the words about peers that take no
 * connection.  Owner: one thread, no locks.  `peer` is a slot of host/net/transport.h.
 */
#ifndef MG_HOST_KEYRING_H
#define MG_HOST_KEYRING_H

#include "host/net/endpoint.h"
#include "host/net/transport.h"

#define MG_KEYRING_LOOK_MS		250 /* how often mg_keyring_expire is to be called */
#define MG_KEYRING_LATER_MS		1500

typedef struct mg_keyring mg_keyring;

typedef struct mg_keyring_config
{
	const mg_credentials *credentials;	/* copied; NULL: none are in use */
	mg_transport_stats *stats;	/* counts strangers */
	void		(*log) (const char *line);	/* for what happens seldom; may be NULL */
	bool		(*say) (void *arg, const char *line);	/* false: not told, too much is */
	void	   *arg;
} mg_keyring_config;

extern mg_keyring *mg_keyring_open(const mg_keyring_config *config);
extern void mg_keyring_close(mg_keyring *k);	/* wipes the secret */

/* NULL: none are in use.  The address stays the same; the list there changes with the next two functions. */
extern const mg_credentials *mg_keyring_credentials(const mg_keyring *k);

extern void mg_keyring_set_secret(mg_keyring *k, const uint8_t secret[MG_KEY_BYTES]);

/* As mg_transport_know. */
extern void mg_keyring_know(mg_keyring *k, const mg_credentials *credentials);

/* Takes out the keys whose time is over.  False: there was none. */
extern bool mg_keyring_expire(mg_keyring *k);
extern bool mg_keyring_has_ends(const mg_keyring *k);	/* false: no key will expire */

/* True, once: the key that this slot has named is no longer known, so its connection has to end. */
extern bool mg_keyring_take_cut(mg_keyring *k, int peer);

/* A client from that address was refused, because its key is not known, or without keys for its user. */
extern void mg_keyring_stranger(mg_keyring *k, const char *address);

/* As mg_transport_set_primary and mg_transport_next_refusal */
extern void mg_keyring_set_primary(mg_keyring *k, bool is_primary);
extern bool mg_keyring_is_primary(const mg_keyring *k);
extern int	mg_keyring_next_refusal(mg_keyring *k);

/* A slot gets an address, or loses it. */
extern void mg_keyring_dial(mg_keyring *k, int peer, const mg_host_address *to, int port);
extern void mg_keyring_hang_up(mg_keyring *k, int peer);
extern const char *mg_keyring_endpoint(const mg_keyring *k, int peer);	/* "tcp://..." */

/* The turn of the keys begins anew, with the key that has answered at this address before. */
extern void mg_keyring_begin_anew(mg_keyring *k, int peer);

/* The key to name now; zeros, which no server has, if no key is known. */
extern void mg_keyring_server(const mg_keyring *k, int peer, uint8_t key[MG_KEY_BYTES]);

/* Does the slot lead to a node with two keys in the shared list, which may be changing over? */
extern bool mg_keyring_has_two_keys(const mg_keyring *k, int peer);

/* The handshake has succeeded. */
extern void mg_keyring_linked(mg_keyring *k, int peer);

/* As mg_transport_answerer and mg_transport_arbitrators; of use only for links that are up. */
extern const mg_known_peer *mg_keyring_answerer(const mg_keyring *k, int peer);
extern uint32_t mg_keyring_arbitrators(const mg_keyring *k);

typedef enum mg_mishap
{
	MG_MISHAP_BROKEN = 0,		/* the connection has ended, and the key that was named is not the reason */
	MG_MISHAP_CLOSED,			/* without a word: as by a server with another key, or by one that ends */
	MG_MISHAP_WRONG,			/* bytes that the protocol does not allow */
	MG_MISHAP_FOREIGN,			/* only one end has keys, or the other end is no node */
	MG_MISHAP_REFUSED,			/* the server does not know this node's key, or refuses its user */
	MG_MISHAP_REFUSED_BY_PRIMARY,	/* the same for a key, from a server that is primary */
	MG_MISHAP_OTHER_USER		/* without keys: the server is not a process of the permitted user */
} mg_mishap;

typedef enum mg_retry
{
	MG_RETRY_AS_USUAL = 0,		/* as after any connection that was lost */
	MG_RETRY_AT_ONCE,			/* with another key */
	MG_RETRY_LATER				/* in MG_KEYRING_LATER_MS, and with mg_keyring_begin_anew */
} mg_retry;

/* The handshake has failed.  The log has a reason once, until there is a link or another reason. */
extern mg_retry mg_keyring_failed(mg_keyring *k, int peer, mg_mishap mishap) MG_MUST_USE;

#endif							/* MG_HOST_KEYRING_H */
