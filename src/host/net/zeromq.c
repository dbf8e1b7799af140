/*
 * host/net/zeromq.c - see zeromq.h.
 *
 * Why a socket per peer instead of one ROUTER for all: a DEALER with one
 * connection says when its queue is full (EAGAIN), and what waits for a slow
 * peer can't stand in another's way.  The ROUTER only receives.
 *
 * ZMQ_IMMEDIATE is on: a DEALER has a queue only while it has a connection.
 * Without it, frames for a peer that is away would pile up, and the peer would
 * be met by thousands of stale frames when it comes back.  The price: frames
 * queued when a connection breaks are lost.  The core repairs that anyhow.
 *
 * The routing id is one fixed byte, the process's random identity and a number
 * that each opened slot gets anew.  So a restarted peer is another one to the
 * ROUTER, and so are two slots for one address (a peer under two roles for a
 * moment).  They must not share an id: the ROUTER would hand it over to the
 * second, and the first one's connection would live on, its heartbeats answered,
 * while everything sent through it vanishes.  ZMQ_ROUTER_HANDOVER is for the
 * one slot that reconnects: it takes its id over from a dead connection that
 * has not been noticed yet; without it the new connection would be ignored.
 * Anything with another form of id or number of parts (a port scanner, an old
 * ZeroMQ) is counted and dropped.
 *
 * It is given numeric addresses only.  It would look a name up in its one I/O thread,
 * anew at each attempt to connect: with the name server gone and one peer dead,
 * nothing else would be sent or received either.
 *
 * Keys.  ZeroMQ asks whether a client's key is known by messages to a socket of its
 * own (ZAP, RFC 27), which is answered in mg_zeromq_event.  host/net/keyring.h says which
 * key a DEALER names for its server, and what follows from a failure.
 *
 * Users.  Without keys, the same question holds each handshake until the owner of its socket has
 * been checked.  The question does not name the connection, so all are refused while one of another
 * user is open.  That one is shut down at once, and a member tries again.  A check of each frame's
 * descriptor would not do, because ZeroMQ may have reused it by then.
 *
 * ZeroMQ's I/O thread inherits a full signal mask: in PostgreSQL's worker
 * signals belong to the main thread.
 */
#include "host/net/zeromq.h"

#include <errno.h>
#include <ifaddrs.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <unistd.h>
#include <zmq.h>

#include "core/buf.h"
#include "host/net/curve.h"
#include "host/net/visitors.h"
#include "host/net/zmtp.h"

#define RECONNECT_MS		20
#define RECONNECT_MAX_MS	100
#define START_BYTES			(96 * 1024) /* below the size from which malloc() maps pages */

_Static_assert(MG_VISITORS_LOOK_MS <= MG_KEYRING_LOOK_MS, "one timer serves both");

#define NUMBER_ROUTER		0
#define NUMBER_DOORMAN		1
#define NUMBER_TIMER		2
#define NUMBER_VISITORS		3
#define NUMBER_LOOK			4
#define NUMBER_PEERS		5

#define DEALER_INCOMING_MAX 4096	/* only ZeroMQ's own commands ever come that way */

#define FAILURE_EVENTS (ZMQ_EVENT_HANDSHAKE_FAILED_NO_DETAIL | ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL | ZMQ_EVENT_HANDSHAKE_FAILED_AUTH)
#define VISITOR_EVENTS (ZMQ_EVENT_ACCEPTED | ZMQ_EVENT_DISCONNECTED)
#define LINK_EVENTS (ZMQ_EVENT_CONNECTED | ZMQ_EVENT_HANDSHAKE_SUCCEEDED | ZMQ_EVENT_DISCONNECTED | FAILURE_EVENTS)

typedef struct peer_link
{
	bool		ipv6;
	void	   *dealer;
	void	   *monitor;		/* PAIR that hears of the dealer's link */
	int			monitor_fd;
	int			connection_fd;	/* while it is up; belongs to ZeroMQ's thread */
	bool		up;				/* as far as mg_zeromq_next_link has said */
	bool		refused;		/* ZeroMQ does not try again by itself */
} peer_link;

struct mg_zeromq
{
	int			epoll;
	uint32_t	number;
	size_t		frame_bytes_max;
	mg_tcp_limits limits;
	uint64_t	identity;
	bool		checks_user;	/* the sockets of peers must belong to "user" */
	uid_t		user;
	mg_transport_stats *stats;
	mg_keyring *keyring;
	void	   *context;
	void	   *router;
	int			port;
	int			timer;			/* goes off once when a peer that has refused this node is to be tried again */
	bool		timer_runs;
	int			look_timer;		/* ticks: it is time to look after those who have connected ... */
	bool		look_due;		/* ... when all that they have said is taken */
	const mg_credentials *credentials;	/* the keyring's; NULL: none are in use */
	void	   *doorman;		/* REP: answers whether a client's key is known */
	void	   *visits;			/* PAIR that hears who connects to the ROUTER */
	mg_visitors visitors;
	mg_intruders intruders;
	uint32_t	opened;			/* slots so far: routing ids and the monitors' endpoints are never reused */
	uint32_t	events;			/* monitors that have something to say */
	bool		readable;		/* the ROUTER may have frames: asking it in vain costs two system calls */
	zmq_msg_t	loaded;			/* what is sent next */
	zmq_msg_t	frame;			/* what was received last */
	const mg_known_peer *sender;
	peer_link	peers[MG_TRANSPORT_PEERS_MAX];
};

/* ---- sockets ---- */

static bool
set_int(void *socket, int option, int value)
{
	return zmq_setsockopt(socket, option, &value, sizeof(value)) == 0;
}

/*
 * ZeroMQ's heartbeats stay off.  With them, libzmq 4.3 aborts the process when a queue is full at
 * the wrong moment (its issues 3937 and 4767).
 */
static bool
set_common(const mg_zeromq *z, void *socket, bool ipv6)
{
	return set_int(socket, ZMQ_LINGER, 0) &&
		set_int(socket, ZMQ_SNDHWM, MG_TRANSPORT_QUEUE_MAX) &&
		set_int(socket, ZMQ_RCVHWM, MG_TRANSPORT_QUEUE_MAX) &&
		set_int(socket, ZMQ_IPV6, ipv6 ? 1 : 0) &&
		set_int(socket, ZMQ_HANDSHAKE_IVL, z->limits.handshake_ms) &&
		set_int(socket, ZMQ_TCP_MAXRT, z->limits.silence_ms) &&
		set_int(socket, ZMQ_TCP_KEEPALIVE, 1) &&
		set_int(socket, ZMQ_TCP_KEEPALIVE_IDLE, MG_TCP_PROBE_IDLE_S) &&
		set_int(socket, ZMQ_TCP_KEEPALIVE_INTVL, MG_TCP_PROBE_EVERY_S);
}

/* The thread that ZeroMQ starts with its first socket must take no signals. */
static void *
first_socket(void *context)
{
	sigset_t	all;
	sigset_t	before;
	void	   *socket;
	int			saved;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	socket = zmq_socket(context, ZMQ_ROUTER);
	saved = errno;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	errno = saved;
	return socket;
}

/* The port at the end of the endpoint really bound; 0 if there is none. */
static int
bound_port(void *socket)
{
	char		endpoint[MG_ENDPOINT_BYTES_MAX];
	size_t		len = sizeof(endpoint);
	const char *colon;

	if (zmq_getsockopt(socket, ZMQ_LAST_ENDPOINT, endpoint, &len) != 0)
		return 0;
	colon = strrchr(endpoint, ':');
	return colon != NULL ? atoi(colon + 1) : 0;
}

static bool
watch_fd(mg_zeromq *z, int fd, uint32_t number)
{
	struct epoll_event event = {.events = EPOLLIN, .data.u32 = z->number + number};

	return epoll_ctl(z->epoll, EPOLL_CTL_ADD, fd, &event) == 0;
}

/* ZMQ_FD is readable as long as the socket has not looked at news for it. */
static bool
watch(mg_zeromq *z, void *socket, uint32_t number, int *fd)
{
	size_t		size = sizeof(*fd);

	return zmq_getsockopt(socket, ZMQ_FD, fd, &size) == 0 && watch_fd(z, *fd, number);
}

/*
 * Takes the next event of a monitor: a part with u16 event and u32 value in
 * the machine's order, then a part with the address.
 */
static bool
next_event(void *monitor, uint16_t *event, int32_t *value)
{
	uint8_t		head[6];
	char		address[MG_ENDPOINT_BYTES_MAX];
	int			n;

	do
		n = zmq_recv(monitor, head, sizeof(head), ZMQ_DONTWAIT);
	while (n < 0 && errno == EINTR);
	if (n < 0)
		return false;
	memcpy(event, head, sizeof(*event));
	memcpy(value, head + sizeof(*event), sizeof(*value));
	do
		n = zmq_recv(monitor, address, sizeof(address), ZMQ_DONTWAIT);
	while (n < 0 && errno == EINTR);
	return true;
}

/* What hears of these events at a socket; *to is to be closed also if it fails. */
static bool
open_monitor(mg_zeromq *z, void *socket, int events, uint32_t number, void **to, int *fd)
{
	char		endpoint[64];
	uint16_t	event;
	int32_t		value;

	/* The queue of events is without limit: ZeroMQ's thread would wait on a full one. */
	snprintf(endpoint, sizeof(endpoint), "inproc://link-%u", z->opened);
	*to = zmq_socket(z->context, ZMQ_PAIR);
	if (*to == NULL ||
		!set_int(*to, ZMQ_LINGER, 0) ||
		!set_int(*to, ZMQ_RCVHWM, 0) ||
		zmq_socket_monitor(socket, endpoint, events) != 0 ||
		zmq_connect(*to, endpoint) != 0 ||
		!watch(z, *to, number, fd))
		return false;

	/* The descriptor tells of what comes after somebody has looked and found nothing. */
	(void) next_event(*to, &event, &value);
	return true;
}

static bool
open_door(mg_zeromq *z)
{
	int			fd;

	if (!open_monitor(z, z->router, VISITOR_EVENTS, NUMBER_VISITORS, &z->visits, &fd))
		return false;
	if (z->credentials == NULL && !z->checks_user)
		return true;
	z->doorman = mg_curve_be_server(z->context, z->router, z->credentials != NULL ? z->credentials->secret : NULL);
	return z->doorman != NULL && watch(z, z->doorman, NUMBER_DOORMAN, &fd);
}

/*
 * A new context calls functions of the C library that crash if a small allocation fails.  This
 * leaves free space in the heap for them, or reports the shortage first.
 */
static void
make_room_for_start(void)
{
	void	   *volatile room = mg_alloc(START_BYTES);

	mg_free(room);
}

static bool
make_router(mg_zeromq *z, bool ipv6)
{
	/* ZeroMQ holds its limit against a frame as it comes, in its box. */
	int64_t		frame_bytes_max = (int64_t) z->frame_bytes_max + (z->credentials != NULL ? MG_BOX_MESSAGE_BYTES : 0);
	struct itimerspec ticks = {{0, MG_VISITORS_LOOK_MS * 1000000L}, {0, MG_VISITORS_LOOK_MS * 1000000L}};

	z->timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
	z->look_timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
	make_room_for_start();
	z->context = zmq_ctx_new();
	if (z->context != NULL)
	{
		(void) zmq_ctx_set(z->context, ZMQ_IO_THREADS, 1);
		(void) zmq_ctx_set(z->context, ZMQ_BLOCKY, 0);
		z->router = first_socket(z->context);
	}
	return z->router != NULL && z->timer >= 0 && watch_fd(z, z->timer, NUMBER_TIMER) &&
		z->look_timer >= 0 && watch_fd(z, z->look_timer, NUMBER_LOOK) && timerfd_settime(z->look_timer, 0, &ticks, NULL) == 0 &&
		set_common(z, z->router, ipv6) &&
		set_int(z->router, ZMQ_ROUTER_HANDOVER, 1) &&
		open_door(z) &&
		zmq_setsockopt(z->router, ZMQ_MAXMSGSIZE, &frame_bytes_max, sizeof(frame_bytes_max)) == 0;
}

static bool
bind_router(mg_zeromq *z, const char *endpoint)
{
	int			fd;

	if (zmq_bind(z->router, endpoint) != 0)
		return false;
	z->port = bound_port(z->router);
	return z->port != 0 && watch(z, z->router, NUMBER_ROUTER, &fd);
}

/* Before it binds to anything but "*", libzmq lists the interfaces.  It aborts on most errors. */
static bool
can_list_interfaces(char reason[MG_REASON_BYTES_MAX])
{
	struct ifaddrs *list;
	int			saved;

	if (getifaddrs(&list) == 0)
	{
		freeifaddrs(list);
		return true;
	}
	saved = errno;
	if (saved == EINVAL || saved == EOPNOTSUPP)
		return true;
	snprintf(reason, MG_REASON_BYTES_MAX, "could not list the network interfaces: %s; "
			 "ZeroMQ needs socket(AF_NETLINK), which RestrictAddressFamilies= must allow in a systemd unit",
			 strerror(saved));
	errno = saved;
	return false;
}

mg_zeromq *
mg_zeromq_open(const mg_zeromq_config *config, char reason[MG_REASON_BYTES_MAX])
{
	mg_zeromq  *z;
	char		endpoint[MG_ENDPOINT_BYTES_MAX];
	int			saved;

	if (strcmp(config->listen->host, "*") != 0 && !can_list_interfaces(reason))
		return NULL;
	z = mg_alloc(sizeof(*z));
	mg_endpoint_format(config->listen->host, config->listen->ipv6, config->listen->port, endpoint);
	z->epoll = config->epoll;
	z->number = config->number;
	z->frame_bytes_max = config->frame_bytes_max;
	z->limits = config->limits;
	z->identity = config->identity;
	z->checks_user = config->only_user != NULL;
	z->user = z->checks_user ? *config->only_user : 0;
	z->stats = config->stats;
	z->keyring = config->keyring;
	z->credentials = mg_keyring_credentials(z->keyring);
	zmq_msg_init(&z->loaded);
	zmq_msg_init(&z->frame);
	if (!make_router(z, config->listen->ipv6 || strcmp(config->listen->host, "*") == 0))
		snprintf(reason, MG_REASON_BYTES_MAX, "could not create a ZeroMQ socket: %s", zmq_strerror(errno));
	else if (!bind_router(z, endpoint))
		snprintf(reason, MG_REASON_BYTES_MAX, "could not bind %.150s: %s", endpoint, zmq_strerror(errno));
	else
		return z;
	saved = errno;
	if (saved == ENOMEM)
		mg_out_of_memory(0);	/* a half-started context cannot be closed safely */
	mg_zeromq_close(z);
	errno = saved;
	return NULL;
}

void
mg_zeromq_close(mg_zeromq *z)
{
	if (z == NULL)
		return;
	for (int i = 0; i < MG_TRANSPORT_PEERS_MAX; i++)
		mg_zeromq_hang_up(z, i);
	zmq_msg_close(&z->loaded);
	zmq_msg_close(&z->frame);
	if (z->router != NULL)
	{
		(void) zmq_socket_monitor(z->router, NULL, 0);
		zmq_close(z->router);
	}
	if (z->visits != NULL)
		zmq_close(z->visits);
	if (z->doorman != NULL)
		zmq_close(z->doorman);
	if (z->context != NULL)
	{
		while (zmq_ctx_term(z->context) != 0 && errno == EINTR)
			;
	}
	if (z->timer >= 0)
		close(z->timer);
	if (z->look_timer >= 0)
		close(z->look_timer);
	mg_intruders_free(&z->intruders);
	mg_free(z);
}

int
mg_zeromq_port(const mg_zeromq *z)
{
	return z->port;
}

bool
mg_zeromq_listen(mg_zeromq *z, const mg_host_port *at)
{
	char		before[MG_ENDPOINT_BYTES_MAX];
	char		endpoint[MG_ENDPOINT_BYTES_MAX];
	size_t		len = sizeof(before);

	z->readable = true;			/* these calls can consume the descriptor's notification */
	mg_endpoint_format(at->host, at->ipv6, at->port, endpoint);
	if (zmq_getsockopt(z->router, ZMQ_LAST_ENDPOINT, before, &len) != 0 ||
		!set_int(z->router, ZMQ_IPV6, at->ipv6 ? 1 : 0) || zmq_bind(z->router, endpoint) != 0)
		return false;
	while (zmq_unbind(z->router, before) != 0 && errno == EINTR)
		;
	return true;
}

/* ---- peers ---- */

/* If ZeroMQ has just closed the descriptor, a wrong answer costs only another connection attempt. */
bool
mg_zeromq_is_stalled(const mg_zeromq *z, int peer)
{
	return z->peers[peer].up && mg_tcp_is_stalled(z->peers[peer].connection_fd);
}

static bool
set_keys(const mg_zeromq *z, int peer)
{
	uint8_t		server[MG_KEY_BYTES];

	if (z->credentials == NULL)
		return true;
	mg_keyring_server(z->keyring, peer, server);
	return mg_curve_be_client(z->peers[peer].dealer, z->credentials->secret, server);
}

static bool
open_dealer(mg_zeromq *z, int peer)
{
	peer_link  *slot = &z->peers[peer];
	int64_t		incoming_max = DEALER_INCOMING_MAX;
	uint8_t		id[MG_ZMTP_ID_BYTES];

	id[0] = MG_ZMTP_ID_TAG;
	mg_store_u64(id + 1, z->identity);
	mg_store_u32(id + 9, ++z->opened);
	slot->dealer = zmq_socket(z->context, ZMQ_DEALER);
	return slot->dealer != NULL &&
		set_common(z, slot->dealer, slot->ipv6) &&
		set_keys(z, peer) &&
		set_int(slot->dealer, ZMQ_IMMEDIATE, 1) &&
		set_int(slot->dealer, ZMQ_RECONNECT_IVL, RECONNECT_MS) &&
		set_int(slot->dealer, ZMQ_RECONNECT_IVL_MAX, RECONNECT_MAX_MS) &&
		set_int(slot->dealer, ZMQ_CONNECT_TIMEOUT, z->limits.connect_ms) &&
		zmq_setsockopt(slot->dealer, ZMQ_ROUTING_ID, id, sizeof(id)) == 0 &&
		zmq_setsockopt(slot->dealer, ZMQ_MAXMSGSIZE, &incoming_max, sizeof(incoming_max)) == 0 &&
		open_monitor(z, slot->dealer, LINK_EVENTS, NUMBER_PEERS + (uint32_t) peer, &slot->monitor, &slot->monitor_fd) &&
		zmq_connect(slot->dealer, mg_keyring_endpoint(z->keyring, peer)) == 0;
}

static void
close_dealer(mg_zeromq *z, int peer)
{
	peer_link  *slot = &z->peers[peer];

	if (slot->dealer != NULL)
	{
		(void) zmq_socket_monitor(slot->dealer, NULL, 0);
		zmq_close(slot->dealer);
	}
	if (slot->monitor != NULL)
	{
		/* The descriptor lives on until ZeroMQ's reaper has closed it. */
		(void) epoll_ctl(z->epoll, EPOLL_CTL_DEL, slot->monitor_fd, NULL);
		zmq_close(slot->monitor);
	}
	slot->dealer = slot->monitor = NULL;
	slot->up = false;
}

/* Connects in place of the link before.  False: errno says why. */
static bool
redial(mg_zeromq *z, int peer)
{
	int			saved;

	close_dealer(z, peer);
	if (open_dealer(z, peer))
		return true;
	saved = errno;
	close_dealer(z, peer);
	errno = saved;
	return false;
}

bool
mg_zeromq_dial(mg_zeromq *z, int peer, const mg_host_address *to, int port)
{
	peer_link  *slot = &z->peers[peer];

	slot->ipv6 = to->ipv6;
	slot->refused = false;
	mg_keyring_dial(z->keyring, peer, to, port);
	if (redial(z, peer))
		return true;
	mg_keyring_hang_up(z->keyring, peer);
	return false;
}

void
mg_zeromq_hang_up(mg_zeromq *z, int peer)
{
	close_dealer(z, peer);
	z->peers[peer] = (peer_link) {0};
	mg_keyring_hang_up(z->keyring, peer);
}

/*
 * When it sends, ZeroMQ looks for news of its I/O thread (room in the queue, a
 * connection made or gone) only about once a millisecond.  Asking makes it look.
 */
static bool
has_room(peer_link *slot)
{
	int			events = 0;
	size_t		size = sizeof(events);

	return zmq_getsockopt(slot->dealer, ZMQ_EVENTS, &events, &size) == 0 &&
		(events & ZMQ_POLLOUT) != 0;
}

static void
try_later(mg_zeromq *z, int peer)
{
	struct itimerspec once = {{0, 0}, {MG_KEYRING_LATER_MS / 1000, MG_KEYRING_LATER_MS % 1000 * 1000000L}};

	z->peers[peer].refused = true;
	if (z->timer_runs)
		return;					/* ZeroMQ goes on trying meanwhile: each of its failures would put it off */
	(void) timerfd_settime(z->timer, 0, &once, NULL);
	z->timer_runs = true;
}

static void
try_again(mg_zeromq *z)
{
	uint64_t	ticks;

	(void) !read(z->timer, &ticks, sizeof(ticks));
	z->timer_runs = false;
	for (int i = 0; i < MG_TRANSPORT_PEERS_MAX; i++)
		if (z->peers[i].refused)
		{
			z->peers[i].refused = false;
			mg_keyring_begin_anew(z->keyring, i);
			if (!redial(z, i))
				try_later(z, i);
		}
}

static mg_mishap
mishap_of(uint16_t event, int32_t error)
{
	if (event == ZMQ_EVENT_HANDSHAKE_FAILED_AUTH)
		return error == MG_CURVE_PRIMARY_STATUS ? MG_MISHAP_REFUSED_BY_PRIMARY : MG_MISHAP_REFUSED;
	return event == ZMQ_EVENT_HANDSHAKE_FAILED_NO_DETAIL ? MG_MISHAP_CLOSED :
		error == ZMQ_PROTOCOL_ERROR_ZMTP_MECHANISM_MISMATCH ? MG_MISHAP_FOREIGN : MG_MISHAP_WRONG;
}

/*
 * Behind an error of its protocol, and behind a refusal, ZeroMQ gives the address up.
 * A connection that was only closed it makes again by itself.
 */
static void
handshake_failed(mg_zeromq *z, int peer, mg_mishap mishap)
{
	mg_retry	retry = mg_keyring_failed(z->keyring, peer, mishap);

	if (retry == MG_RETRY_LATER || (retry == MG_RETRY_AT_ONCE && !redial(z, peer)))
		try_later(z, peer);
}

/* The next link that was made or lost, of those that a monitor tells of. */
static bool
next_change(mg_zeromq *z, int peer, bool *up)
{
	peer_link  *slot = &z->peers[peer];
	uint16_t	event;
	int32_t		value;

	while (slot->monitor != NULL && next_event(slot->monitor, &event, &value))
	{
		if (event == ZMQ_EVENT_CONNECTED)
		{
			slot->connection_fd = value;
			continue;
		}
		*up = event == ZMQ_EVENT_HANDSHAKE_SUCCEEDED;
		if ((event & FAILURE_EVENTS) != 0)
		{
			handshake_failed(z, peer, mishap_of(event, value));
			continue;
		}

		if (*up && z->checks_user && !mg_tcp_peer_is_user(slot->connection_fd, z->user))
		{
			handshake_failed(z, peer, MG_MISHAP_OTHER_USER);
			continue;
		}

		/* A connection that breaks during the handshake was never up. */
		if (*up == slot->up)
			continue;
		if (*up)
		{
			(void) has_room(slot);
			slot->refused = false;
			mg_keyring_linked(z->keyring, peer);
		}
		slot->up = *up;
		return true;
	}
	return false;
}

bool
mg_zeromq_next_link(mg_zeromq *z, int *peer, bool *up)
{
	/* The links of those that are no longer known are made anew: the owner hears that they are lost. */
	for (int i = 0; i < MG_TRANSPORT_PEERS_MAX; i++)
	{
		bool		was_up = z->peers[i].up;

		if (!mg_keyring_take_cut(z->keyring, i))
			continue;
		if (!redial(z, i))
			try_later(z, i);
		*peer = i;
		*up = false;
		if (was_up)
			return true;
	}
	while (z->events != 0)
	{
		*peer = __builtin_ctz(z->events);
		if (next_change(z, *peer, up))
			return true;
		z->events &= ~(UINT32_C(1) << *peer);
	}
	return false;
}

/* ---- who comes, and who is known ---- */

static void
count_visitors(mg_zeromq *z)
{
	uint16_t	event;
	int32_t		fd;

	while (next_event(z->visits, &event, &fd))
	{
		char		address[MG_ADDRESS_BYTES_MAX];

		if (event != ZMQ_EVENT_ACCEPTED)
			mg_visitors_left(&z->visitors, fd);
		else if (z->checks_user && mg_intruders_catch(&z->intruders, fd, z->port, z->user, address))
			mg_keyring_stranger(z->keyring, address);
		else
			mg_visitors_came(&z->visitors, fd);
	}
}

/* ZeroMQ reports a connection before it asks about it, so the one in question is checked here at the latest. */
static bool
has_no_intruder(void *arg)
{
	mg_zeromq  *z = arg;

	count_visitors(z);
	return !mg_intruders_remain(&z->intruders);
}

/* The ROUTER is asked once more: what is whole and waits there belongs to no message without an end. */
static void
look_soon(mg_zeromq *z)
{
	uint64_t	ticks;

	(void) !read(z->look_timer, &ticks, sizeof(ticks));
	z->look_due = z->readable = true;
}

static void
answer_at_door(mg_zeromq *z)
{
	const mg_known_peer *known;
	char		address[MG_ADDRESS_BYTES_MAX];

	while (z->credentials == NULL && mg_curve_answer_keyless(z->doorman, has_no_intruder, z))
		;
	while (z->credentials != NULL &&
		   mg_curve_answer(z->doorman, z->credentials, mg_keyring_is_primary(z->keyring), &known, address))
		if (known == NULL)
			mg_keyring_stranger(z->keyring, address);
}

void
mg_zeromq_event(mg_zeromq *z, uint32_t number)
{
	number -= z->number;
	MG_ASSERT(number < MG_ZEROMQ_NUMBERS);
	if (number >= NUMBER_PEERS)
		z->events |= UINT32_C(1) << (number - NUMBER_PEERS);
	else if (number == NUMBER_ROUTER)
		z->readable = true;
	else if (number == NUMBER_DOORMAN)
		answer_at_door(z);
	else if (number == NUMBER_TIMER)
		try_again(z);
	else if (number == NUMBER_LOOK)
	{
		look_soon(z);
		(void) mg_keyring_expire(z->keyring);
	}
	else
		count_visitors(z);
}

/* ---- frames ---- */

bool
mg_zeromq_load(mg_zeromq *z, const void *bytes, size_t len)
{
	zmq_msg_close(&z->loaded);
	if (zmq_msg_init_size(&z->loaded, len) != 0)
	{
		zmq_msg_init(&z->loaded);
		return false;
	}
	if (len > 0)
		memcpy(zmq_msg_data(&z->loaded), bytes, len);
	return true;
}

mg_status
mg_zeromq_send(mg_zeromq *z, int peer)
{
	peer_link  *slot = &z->peers[peer];
	bool		asked = false;
	mg_status	status = MG_OK;
	zmq_msg_t	copy;

	zmq_msg_init(&copy);
	if (zmq_msg_copy(&copy, &z->loaded) != 0)
		status = MG_E_IO;
	while (status == MG_OK && zmq_msg_send(&copy, slot->dealer, ZMQ_DONTWAIT) < 0)
	{
		if (errno == EINTR)
			continue;
		if (errno != EAGAIN)
			status = MG_E_IO;
		else if (asked || !has_room(slot))
			status = MG_E_FULL;
		asked = true;
	}
	zmq_msg_close(&copy);		/* which is empty if it was sent */
	return status;
}

/* The next part of a message, into `part`, which is to be closed.  False: none. */
static bool
next_part(void *router, zmq_msg_t *part)
{
	zmq_msg_init(part);
	for (;;)
	{
		if (zmq_msg_recv(part, router, ZMQ_DONTWAIT) >= 0)
			return true;
		if (errno != EINTR)
		{
			zmq_msg_close(part);
			return false;
		}
	}
}

static bool
is_routing_id(zmq_msg_t *part)
{
	return zmq_msg_size(part) == MG_ZMTP_ID_BYTES &&
		*(const uint8_t *) zmq_msg_data(part) == MG_ZMTP_ID_TAG;
}

/* Takes the parts of one message.  True: exactly id and payload, and `frame` is the payload. */
static bool
take_message(mg_zeromq *z, zmq_msg_t *id, zmq_msg_t *frame)
{
	bool		ok = is_routing_id(id) && zmq_msg_more(id);
	bool		more = zmq_msg_more(id);

	zmq_msg_close(id);
	if (!more || !next_part(z->router, frame))
		return false;
	if (ok && !zmq_msg_more(frame))
		return true;
	do
	{
		more = zmq_msg_more(frame);
		zmq_msg_close(frame);
	} while (more && next_part(z->router, frame));
	return false;
}

/* The doorman has named the connection by its key, which may have been taken off the list since. */
static bool
find_sender(mg_zeromq *z)
{
	const char *key;

	if (z->credentials == NULL)
		return true;
	key = zmq_msg_gets(&z->frame, "User-Id");
	z->sender = key == NULL ? NULL : mg_credentials_find(z->credentials, key);
	return z->sender != NULL;
}

const mg_known_peer *
mg_zeromq_sender(const mg_zeromq *z)
{
	return z->sender;
}

bool
mg_zeromq_receive(mg_zeromq *z, const void **bytes, size_t *len)
{
	zmq_msg_t	id;

	while (z->readable && (z->readable = next_part(z->router, &id)))
	{
		zmq_msg_close(&z->frame);
		if (take_message(z, &id, &z->frame))
		{
			if (find_sender(z))
			{
				mg_visitors_heard(&z->visitors, zmq_msg_get(&z->frame, ZMQ_SRCFD));
				*bytes = zmq_msg_data(&z->frame);
				*len = zmq_msg_size(&z->frame);
				return true;
			}
		}
		else
			zmq_msg_init(&z->frame);
		z->stats->frames_dropped++;
	}
	if (z->look_due)
	{
		z->look_due = false;
		mg_visitors_look(&z->visitors, z->frame_bytes_max);
	}
	return false;
}
