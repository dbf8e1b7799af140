/*
 * host/net/zeromq.h - frames over ZeroMQ's sockets, with keys or without.
 *
 * One of the two that host/net/transport.h has.  One ROUTER receives, one DEALER for each peer
 * sends; a thread of ZeroMQ's moves the bytes, and encrypts them if there are keys (CURVE).
 * This file pair and host/net/curve.c are the only ones that include zmq.h.
 *
 * Owner: one thread, no locks; nothing here ever blocks.  All descriptors are in the
 * owner's epoll, and each call of mg_zeromq_event is for one of its events.
 */
#ifndef MG_HOST_ZEROMQ_H
#define MG_HOST_ZEROMQ_H

#include "host/net/keyring.h"
#include "host/net/tcp.h"

/* Numbers that mg_zeromq adds to `number` for its descriptors: less than this. */
#define MG_ZEROMQ_NUMBERS		(5 + MG_TRANSPORT_PEERS_MAX)

typedef struct mg_zeromq mg_zeromq;

typedef struct mg_zeromq_config
{
	const mg_host_port *listen; /* a numeric host, or "*" */
	int			epoll;			/* its descriptors go there ... */
	uint32_t	number;			/* ... with data.u32 from here on */
	size_t		frame_bytes_max;
	mg_tcp_limits limits;
	uint64_t	identity;
	const uid_t *only_user;		/* copied; the owner of all peers' sockets, or NULL for any */
	mg_keyring *keyring;		/* borrowed; mg_zeromq_next_link notices when its list has changed */
	mg_transport_stats *stats;	/* counts what is dropped */
} mg_zeromq_config;

/* NULL: `reason` and errno say why. */
extern mg_zeromq *mg_zeromq_open(const mg_zeromq_config *config, char reason[MG_REASON_BYTES_MAX]);
extern void mg_zeromq_close(mg_zeromq *z);
extern int	mg_zeromq_port(const mg_zeromq *z);

/* Listens at this address instead.  False: errno says why, and the old address remains. */
extern bool mg_zeromq_listen(mg_zeromq *z, const mg_host_port *at);

/* mg_tcp_is_stalled() for a slot's connection */
extern bool mg_zeromq_is_stalled(const mg_zeromq *z, int peer);

/* Connects a slot to a numeric address, and again whenever that is lost.  False: errno says why, and nothing is tried. */
extern bool mg_zeromq_dial(mg_zeromq *z, int peer, const mg_host_address *to, int port);
extern void mg_zeromq_hang_up(mg_zeromq *z, int peer);

/* Something has happened at the descriptor with that number. */
extern void mg_zeromq_event(mg_zeromq *z, uint32_t number);

/* The next slot whose link was made or lost, until it returns false. */
extern bool mg_zeromq_next_link(mg_zeromq *z, int *peer, bool *up);

/* The frame that mg_zeromq_send sends: one copy in memory for all peers.  False: there is no room for it. */
extern bool mg_zeromq_load(mg_zeromq *z, const void *bytes, size_t len);

/* MG_E_FULL, MG_E_IO; only to a slot that mg_zeromq_next_link has said is up. */
extern mg_status mg_zeromq_send(mg_zeromq *z, int peer) MG_MUST_USE;

/* As mg_transport_receive, of what mg_zeromq_event has told about so far, and mg_transport_sender. */
extern bool mg_zeromq_receive(mg_zeromq *z, const void **bytes, size_t *len);
extern const mg_known_peer *mg_zeromq_sender(const mg_zeromq *z);

#endif							/* MG_HOST_ZEROMQ_H */
