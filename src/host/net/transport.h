/*
 * host/net/transport.h - frames between processes, and names of hosts.
 *
 * ZeroMQ's sockets carry them, or plain ones, in the owner's own thread.  The bytes are
 * the same, so each process chooses for itself, with keys or without.
 *
 * Messages are whole byte frames; order is kept per link while the link
 * lives; a frame may be lost when a link breaks or a queue is full (the core
 * repairs that), never cut or damaged silently.  Owner: one thread, no locks.
 *
 * Limits: send and receive queues of MG_TRANSPORT_QUEUE_MAX frames per peer.  A full send
 * queue is MG_E_FULL, counted, and the frame is not sent: the caller knows.
 * Nothing is queued for a peer that is not connected, and what was queued goes
 * with the connection: a peer that comes back gets no old frames.
 *
 * Host names are looked up beside it all (host/net/resolve.h): neither the owner nor
 * what serves the links ever waits for a name server.
 *
 * A link is reported as down at once only if the other end closes it.  A connection that falls
 * silent is replaced, and reported only if that has not succeeded within silence_ms.  The owner's
 * timeouts thus decide when a peer has failed.
 *
 * If the listen address has a host name, the listener follows that name to a new address.
 *
 * Without credentials a process reads frames from anybody who reaches the port, unless
 * only_user is set.
 * With them every connection is encrypted, and both ends prove that they have a key
 * that the other one knows (CURVE of ZeroMQ).  The bytes are to be checked all the same.
 */
#ifndef MG_HOST_TRANSPORT_H
#define MG_HOST_TRANSPORT_H

#include <sys/types.h>

#include "core/base.h"
#include "host/net/credentials.h"
#include "host/net/resolve.h"

#define MG_TRANSPORT_QUEUE_MAX	10000		/* frames per peer and direction */
#define MG_TRANSPORT_PEERS_MAX	32

typedef struct mg_transport mg_transport;

typedef struct mg_transport_config
{
	const char *listen;			/* "host:port"; host "*" for all addresses, "[::1]" for IPv6, port 0 for any */
	size_t		frame_bytes_max;	/* larger incoming frames break their connection */
	int64_t		silence_ms;		/* the longest timeout of the owner's failure detector; at least 5 s are used */
	mg_resolve_fn look_up;		/* NULL: the system's (tests have others) */
	const mg_credentials *credentials;	/* copied; NULL: none are in use */
	const uid_t *only_user;		/* copied; without credentials, only this user's sockets on this machine are peers; NULL: all */
	bool		plain;			/* plain sockets instead of ZeroMQ's */
	void		(*log) (const char *line);	/* what happens to names and keys, from mg_transport_links, a line a second at most; NULL: nobody wants to know */
} mg_transport_config;

/* On failure *out is NULL and `reason` says what and why ("could not bind tcp://…: Address already in use"). */
extern mg_status mg_transport_open(const mg_transport_config *config, mg_transport **out,
								   char reason[MG_REASON_BYTES_MAX]) MG_MUST_USE;
extern void mg_transport_close(mg_transport *transport);	/* does not linger */

/*
 * Other peers are known from now on.  The next frame of one that is not is
 * dropped, and links to it are made anew.  Only if there were credentials at the
 * beginning; the own secret is not changed.  The same happens by itself, within a
 * quarter of a second, to a peer whose key has come to its end.
 */
extern void mg_transport_know(mg_transport *transport, const mg_credentials *credentials);

/*
 * Remakes all connections with a new secret key.  After a failure, only mg_transport_close may follow.
 * A lost link would cause an election, so for 2 to 6 seconds both ends report only that it is up again.
 */
extern mg_status mg_transport_rekey(mg_transport *transport, const uint8_t secret[MG_KEY_BYTES], char reason[MG_REASON_BYTES_MAX]) MG_MUST_USE;

/* Does the listen address have a host name that means loopback, while a peer is on another machine? */
extern bool mg_transport_is_unreachable(const mg_transport *transport, char reason[MG_REASON_BYTES_MAX]);

/* The port really bound. */
extern int	mg_transport_port(const mg_transport *transport);

/*
 * A peer slot 0 .. MG_TRANSPORT_PEERS_MAX - 1, chosen by the caller.  Connecting
 * never blocks and retries for ever in the background.  Opening an open slot
 * replaces it.  IPv6 is written "[::1]:port".  MG_E_FORMAT: the address is not
 * "host:port".
 *
 * A host name that was found once is used with the address known, and looked up
 * in the background: when the slot is opened, when its link is lost, and with
 * pauses that grow from 1 to 30 s as long as it is down.  An address that is new
 * takes the old one's place; several are tried in turn, 1.5 to 4.5 s each, IPv4 first.  A
 * name that cannot be looked up keeps the address that it had.  A link that is up
 * is touched only by mg_transport_redial.
 */
extern mg_status mg_transport_connect(mg_transport *transport, int peer, const char *address) MG_MUST_USE;
extern void mg_transport_disconnect(mg_transport *transport, int peer);

/*
 * The link does not reach its peer.  Replaces the connection, using the next address if the host
 * has several, and looks the name up again.  The slot is down afterwards, which is reported
 * only if it lasts, as for a silent connection.
 */
extern void mg_transport_redial(mg_transport *transport, int peer);

/* The key that has answered on a link that is up; NULL without keys.  Valid as mg_transport_sender. */
extern const mg_known_peer *mg_transport_answerer(const mg_transport *transport, int peer);

/* The links that are answered by an arbitrator's key, one bit for each.  Bits of links that are down mean nothing. */
extern uint32_t mg_transport_arbitrators(const mg_transport *transport);

/*
 * A node tells a client whose key it refuses whether it is primary (core/copy.h).  The second
 * function returns, once, a slot whose server has proved a known key and refused so, or else -1.
 */
extern void mg_transport_set_primary(mg_transport *transport, bool is_primary);
extern int	mg_transport_next_refusal(mg_transport *transport);

/*
 * Sends a copy of the bytes.  MG_E_FULL, MG_E_NOT_FOUND (slot not open, or
 * mg_transport_links has not reported its link as up), MG_E_TOO_BIG (over
 * frame_bytes_max), MG_E_IO.  In each case nothing was sent.
 */
extern mg_status mg_transport_send(mg_transport *transport, int peer, const void *bytes, size_t len) MG_MUST_USE;

/*
 * The same bytes to every peer whose bit is set in `peers`: one copy in
 * memory, shared by reference.  Returns the mask of those it was queued for.
 */
extern uint32_t mg_transport_send_many(mg_transport *transport, uint32_t peers, const void *bytes, size_t len);

/*
 * The next frame, if there is one.  The bytes stay valid until the next call
 * of mg_transport_receive or mg_transport_close.  False when there is none.
 */
extern bool mg_transport_receive(mg_transport *transport, const void **bytes, size_t *len);

/* By whose connection that frame came; NULL: no credentials are in use.  Valid as its bytes, and until mg_transport_know or mg_transport_links. */
extern const mg_known_peer *mg_transport_sender(const mg_transport *transport);

/*
 * Readable when there may be frames or link events.  After any wake-up call
 * mg_transport_receive until it returns false (of some frames it is told only once),
 * and mg_transport_links.
 */
extern int	mg_transport_fd(const mg_transport *transport);

/* The owner has waited at mg_transport_fd, and it was not readable: the next time nobody needs to look again. */
extern void mg_transport_is_quiet(mg_transport *transport);

/*
 * Takes note of what has happened to links: calls back, in order, each
 * time that a peer slot's connection was made (up: both ends have greeted each other,
 * frames go) or lost (down) since the last call.  Not called for what
 * mg_transport_connect and mg_transport_disconnect do to a slot themselves; a
 * slot begins down.  One system call when nothing has happened.  The callback
 * must not open or close slots.
 */
typedef void (*mg_transport_link_cb) (void *arg, int peer, bool up);
extern void mg_transport_links(mg_transport *transport, mg_transport_link_cb cb, void *arg);

typedef struct mg_transport_stats
{
	uint64_t	frames_sent;
	uint64_t	frames_received;
	uint64_t	bytes_sent;
	uint64_t	bytes_received;
	uint64_t	frames_refused;	/* not queued because the queue was full */
	uint64_t	frames_unlinked;	/* not queued because the peer was not connected */
	uint64_t	frames_dropped;	/* came in, but not from a mg_transport, or from one whose key is no longer known */
	uint64_t	strangers;		/* connections refused because their key is not known */
	uint64_t	keys_unfit;		/* how often an address was reached, and none of the known keys was its own */
} mg_transport_stats;

extern void mg_transport_get_stats(const mg_transport *transport, mg_transport_stats *stats);

#endif							/* MG_HOST_TRANSPORT_H */
