/*
 * host/net/plain.h - frames over plain sockets, in the owner's own thread.
 *
 * One of the two that host/net/transport.h has.  The bytes are ZeroMQ's (host/net/zmtp.h), with
 * keys or without: either end may be ZeroMQ's sockets, so nodes need not agree on it.  A
 * frame costs the sender one system call and the receiver one, and no other thread has to
 * wake up in between.
 *
 * Each peer has a connection that this process makes and only sends on, and one that
 * the peer makes and only this process receives on, as with a DEALER and a ROUTER.
 *
 * Limits: MG_TRANSPORT_QUEUE_MAX frames, or MG_PLAIN_QUEUE_BYTES, wait for a peer that
 * reads slowly; MG_PLAIN_INCOMING_MAX connections are taken in, and one that has said
 * nothing makes room for the next.  Connections that are not through their handshake get
 * MG_PLAIN_DOOR_US of processor time at once, and one part in MG_PLAIN_DOOR_SHARE of all time.
 *
 * Owner: one thread, no locks; nothing here ever blocks.  All descriptors are in the
 * owner's epoll, and each call of mg_plain_event is for one of its events.
 */
#ifndef MG_HOST_PLAIN_H
#define MG_HOST_PLAIN_H

#include "host/net/keyring.h"
#include "host/net/tcp.h"

#define MG_PLAIN_INCOMING_MAX	128
#define MG_PLAIN_QUEUE_BYTES	(256u << 20)
#define MG_PLAIN_DOOR_US		500 /* and the rest of one step of a handshake */
#define MG_PLAIN_DOOR_SHARE		4

/* Numbers that mg_plain adds to `number` for its descriptors: less than this. */
#define MG_PLAIN_NUMBERS		(2 + MG_TRANSPORT_PEERS_MAX + MG_PLAIN_INCOMING_MAX)

typedef struct mg_plain mg_plain;

typedef struct mg_plain_config
{
	const mg_host_port *listen; /* a numeric host, or "*" */
	int			epoll;			/* its descriptors go there ... */
	uint32_t	number;			/* ... with data.u32 from here on */
	size_t		frame_bytes_max;
	mg_tcp_limits limits;
	uint64_t	identity;
	const uid_t *only_user;		/* copied; the owner of all peers' sockets, or NULL for any */
	mg_keyring *keyring;		/* borrowed */
	mg_transport_stats *stats;	/* counts what is dropped */
} mg_plain_config;

/* NULL: `reason` and errno say why. */
extern mg_plain *mg_plain_open(const mg_plain_config *config, char reason[MG_REASON_BYTES_MAX]);
extern void mg_plain_close(mg_plain *p);
extern int	mg_plain_port(const mg_plain *p);

/* Listens at this address instead.  False: errno says why, and the old address remains. */
extern bool mg_plain_listen(mg_plain *p, const mg_host_port *at);

/* mg_tcp_is_stalled() for a slot's connection */
extern bool mg_plain_is_stalled(const mg_plain *p, int peer);

/* Connects a slot to a numeric address, and again whenever that is lost.  False: it is no address. */
extern bool mg_plain_dial(mg_plain *p, int peer, const mg_host_address *to, int port);
extern void mg_plain_hang_up(mg_plain *p, int peer);

/* The keyring has another list. */
extern void mg_plain_keys_changed(mg_plain *p);

/* Something has happened at the descriptor with that number. */
extern void mg_plain_event(mg_plain *p, uint32_t number, uint32_t events);

/* The next slot whose link was made or lost, until it returns false. */
extern bool mg_plain_next_link(mg_plain *p, int *peer, bool *up);

/* MG_E_FULL, MG_E_NOT_FOUND: the link is not up, or mg_plain_next_link has not said so. */
extern mg_status mg_plain_send(mg_plain *p, int peer, const void *bytes, size_t len) MG_MUST_USE;

/* As mg_transport_receive, of what mg_plain_event has told about so far, and mg_transport_sender. */
extern bool mg_plain_receive(mg_plain *p, const void **bytes, size_t *len);
extern const mg_known_peer *mg_plain_sender(const mg_plain *p);

#endif							/* MG_HOST_PLAIN_H */
