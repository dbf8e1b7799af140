/*
 * host/net/plain.c - see plain.h.
 *
 * A connection begins with a handshake (host/net/zmtp.h); behind it come frames.  Only what
 * the handshake has is read of it, so that the first frame is still in the kernel and the
 * descriptor tells of it.
 *
 * Any stranger can begin a handshake, and with keys each step of one costs as much as a
 * whole commit.  So the listener and these connections have an epoll of their own, the
 * door, which is one descriptor in the owner's.  They are served in turn, one step each.
 * When they have had their share of the time, the door rests, and the kernel keeps them waiting.
 *
 * Descriptors tell of what is there as long as it is there.  So nobody has to read
 * until there is nothing left: what comes later wakes the owner again.
 *
 * A frame goes to the kernel at once.  What the kernel does not take waits in a buffer
 * and goes when it has room; the frames behind it wait there too.  With keys every frame
 * is sealed in that buffer, and opened in the buffer that it was read into.
 *
 * A peer that connects anew, under the same id, takes the place of its connection
 * before: what was not read of that one is older than what it will say now.
 */
#include "host/net/plain.h"

#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/timerfd.h>
#include <sys/uio.h>
#include <unistd.h>

#include "host/os/clock.h"
#include "host/net/zmtp.h"

/* As ZeroMQ is told to in host/net/zeromq.c. */
#define RECONNECT_US		20000
#define RECONNECT_MAX_US	100000

#define LISTEN_AGAIN_US		100000	/* when there was no descriptor for a connection */
#define DOOR_STEPS_MAX		64	/* at once, also if the clock of the processor is coarse */

#define BUFFER_BYTES		(64u << 10)
#define BUFFER_KEPT_BYTES	(1u << 20)	/* a larger one is given back when it is empty */

#define NUMBER_DOOR			0
#define NUMBER_TIMER		1
#define NUMBER_PEERS		2
#define NUMBER_INCOMING		(NUMBER_PEERS + MG_TRANSPORT_PEERS_MAX)

/* At the door a connection has the number of its place. */
#define DOOR_LISTENER		MG_PLAIN_INCOMING_MAX

typedef enum peer_state
{
	PEER_OFF = 0,				/* not dialed */
	PEER_PAUSES,				/* until at_us */
	PEER_CONNECTS,				/* at_us: given up then; as in the next */
	PEER_BEGINS,
	PEER_UP
} peer_state;

typedef struct outgoing
{
	peer_state	state;
	int			fd;
	int64_t		at_us;
	int64_t		pause_us;
	struct sockaddr_storage to;
	socklen_t	to_len;
	uint8_t		id[MG_ZMTP_ID_BYTES];
	bool		told;			/* the owner knows that it is up */
	bool		lost;			/* ... and not that it was lost since */
	mg_zmtp		zmtp;
	mg_buf		queue;			/* whole frames, sent up to sent_at */
	size_t		sent_at;
	size_t		frame_end;		/* of the one that sent_at is in, or at the beginning of */
	uint32_t	frames;			/* that are not sent, or not all of them */
} outgoing;

typedef struct incoming
{
	bool		open;
	bool		ready;			/* its handshake has succeeded */
	bool		heard;			/* a frame has come from it */
	bool		readable;		/* there may be something to read */
	int			fd;
	int64_t		until_us;		/* for the handshake */
	const mg_known_peer *sender;	/* NULL: no keys are in use, or its key is no longer known */
	uint8_t    *data;
	size_t		cap;
	size_t		from;			/* bytes from here ... */
	size_t		to;				/* ... to here are not given out */
	mg_zmtp		zmtp;
} incoming;

struct mg_plain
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
	const mg_credentials *known;	/* the keyring's; NULL: no keys are in use */
	const mg_key_pair *own;		/* &pair, or NULL likewise */
	mg_key_pair pair;
	int			listener;
	int			door;			/* epoll */
	int64_t		door_paid_us;	/* by then the door's work so far is its share of the time */
	int64_t		door_at_us;		/* the door rests until then; 0: it does not */
	int64_t		expire_at_us;	/* the keys are looked at then; 0: none has an end */
	int			timer;
	int64_t		timer_at_us;	/* 0: it does not run */
	int64_t		listen_at_us;	/* the listener rests until then; 0: it does not */
	int			port;
	uint32_t	dialed;			/* slots so far: no two have one id */
	uint32_t	changed;		/* slots that mg_plain_next_link has to look at */
	int			n_incoming;		/* places in use, and the free ones among them */
	int			turn;			/* whose frames come next */
	const incoming *given;		/* whose frame mg_plain_receive gave last */
	const mg_known_peer *sender;	/* of that frame */
	uint8_t    *kept;			/* its buffer, if it was closed since */
	outgoing	peers[MG_TRANSPORT_PEERS_MAX];
	incoming	in[MG_PLAIN_INCOMING_MAX];
};

/* ---- descriptors ---- */

static bool
watch(mg_plain *p, int op, int fd, uint32_t number, uint32_t events)
{
	struct epoll_event event = {.events = events, .data.u32 = p->number + number};

	return epoll_ctl(p->epoll, op, fd, &event) == 0;
}

static bool
watch_at_door(mg_plain *p, int op, int fd, uint32_t number, uint32_t events)
{
	struct epoll_event event = {.events = events, .data.u32 = number};

	return epoll_ctl(p->door, op, fd, &event) == 0;
}

/* Of two times, each of which may be 0 for never. */
static int64_t
earlier(int64_t a, int64_t b)
{
	return a == 0 || (b != 0 && b < a) ? b : a;
}

/* The timer goes off when the first of all waits has ended. */
static void
set_timer(mg_plain *p)
{
	int64_t		at = earlier(p->listen_at_us, earlier(p->door_at_us, p->expire_at_us));
	struct itimerspec spec = {{0, 0}, {0, 0}};

	for (int i = 0; i < MG_TRANSPORT_PEERS_MAX; i++)
		if (p->peers[i].state != PEER_OFF && p->peers[i].state != PEER_UP)
			at = earlier(at, p->peers[i].at_us);
	for (int i = 0; i < p->n_incoming; i++)
		if (p->in[i].open && !p->in[i].ready)
			at = earlier(at, p->in[i].until_us);
	if (at == p->timer_at_us)
		return;
	p->timer_at_us = at;
	spec.it_value.tv_sec = at / 1000000;
	spec.it_value.tv_nsec = at % 1000000 * 1000;
	(void) timerfd_settime(p->timer, TFD_TIMER_ABSTIME, &spec, NULL);
}

/* ---- how a connection begins ---- */

static bool
say(int fd, const mg_zmtp_words *words)
{
	return words->len == 0 || send(fd, words->bytes, words->len, MSG_NOSIGNAL | MSG_DONTWAIT) == (ssize_t) words->len;
}

/* Takes what has come of the handshake, up to its next answer, and nothing behind it.  False: the connection has ended. */
static bool
shake_hands(mg_zmtp *zmtp, int fd, mg_zmtp_step *step)
{
	mg_zmtp_words words = {.len = 0};

	for (*step = MG_ZMTP_GOES_ON; *step == MG_ZMTP_GOES_ON && words.len == 0;)
	{
		uint8_t    *to;
		size_t		want = mg_zmtp_wants(zmtp, &to);
		ssize_t		n = recv(fd, to, want, MSG_DONTWAIT);

		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0)
			return n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK);
		*step = mg_zmtp_took(zmtp, (size_t) n, &words);
	}
	return say(fd, &words) || *step == MG_ZMTP_REFUSED;
}

/* ---- peers that this process connects to ---- */

static void
close_peer(mg_plain *p, outgoing *o)
{
	if (o->fd >= 0)
		close(o->fd);			/* which takes it out of the epoll */
	o->fd = -1;
	if (o->state == PEER_UP && o->told)
	{
		o->lost = true;
		p->changed |= UINT32_C(1) << (o - p->peers);
	}
	mg_buf_free(&o->queue);
	o->sent_at = o->frame_end = 0;
	o->frames = 0;
	mg_zmtp_end(&o->zmtp);
}

static void
pause_peer(mg_plain *p, outgoing *o, int64_t pause_us)
{
	close_peer(p, o);
	o->state = PEER_PAUSES;
	o->at_us = mg_clock_monotonic_us() + pause_us;
	set_timer(p);
}

static void
try_later(mg_plain *p, outgoing *o)
{
	o->pause_us = o->pause_us == 0 ? RECONNECT_US : o->pause_us * 2;
	if (o->pause_us > RECONNECT_MAX_US)
		o->pause_us = RECONNECT_MAX_US;
	pause_peer(p, o, o->pause_us);
}

static void
handshake_failed(mg_plain *p, outgoing *o, mg_mishap mishap)
{
	int			peer = (int) (o - p->peers);

	switch (mg_keyring_failed(p->keyring, peer, mishap))
	{
		case MG_RETRY_AS_USUAL:
			try_later(p, o);
			return;
		case MG_RETRY_AT_ONCE:
			pause_peer(p, o, 0);
			return;
		case MG_RETRY_LATER:
			mg_keyring_begin_anew(p->keyring, peer);
			pause_peer(p, o, MG_KEYRING_LATER_MS * INT64_C(1000));
			return;
	}
}

static void
connect_peer(mg_plain *p, outgoing *o)
{
	o->fd = socket(o->to.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (o->fd < 0)
	{
		try_later(p, o);
		return;
	}
	mg_tcp_tune(o->fd, &p->limits);
	o->state = PEER_CONNECTS;
	o->at_us = mg_clock_monotonic_us() + p->limits.connect_ms * INT64_C(1000);
	if ((connect(o->fd, (struct sockaddr *) &o->to, o->to_len) != 0 && errno != EINPROGRESS && errno != EINTR) ||
		!watch(p, EPOLL_CTL_ADD, o->fd, NUMBER_PEERS + (uint32_t) (o - p->peers), EPOLLOUT))
		try_later(p, o);
	else
		set_timer(p);
}

bool
mg_plain_dial(mg_plain *p, int peer, const mg_host_address *to, int port)
{
	outgoing   *o = &p->peers[peer];
	struct addrinfo hints = {.ai_family = to->ipv6 ? AF_INET6 : AF_INET, .ai_socktype = SOCK_STREAM,
	.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV};
	struct addrinfo *found;
	char		service[16];

	mg_plain_hang_up(p, peer);
	snprintf(service, sizeof(service), "%d", port);
	if (getaddrinfo(to->text, service, &hints, &found) != 0)
	{
		errno = EADDRNOTAVAIL;
		return false;
	}
	memcpy(&o->to, found->ai_addr, found->ai_addrlen);
	o->to_len = found->ai_addrlen;
	freeaddrinfo(found);
	mg_keyring_dial(p->keyring, peer, to, port);
	o->id[0] = MG_ZMTP_ID_TAG;
	mg_store_u64(o->id + 1, p->identity);
	mg_store_u32(o->id + 9, ++p->dialed);
	connect_peer(p, o);
	return true;
}

void
mg_plain_hang_up(mg_plain *p, int peer)
{
	outgoing   *o = &p->peers[peer];

	close_peer(p, o);
	*o = (outgoing) {.fd = -1};
	mg_keyring_hang_up(p->keyring, peer);
	p->changed &= ~(UINT32_C(1) << peer);
}

bool
mg_plain_is_stalled(const mg_plain *p, int peer)
{
	return p->peers[peer].state == PEER_UP && mg_tcp_is_stalled(p->peers[peer].fd);
}

/* Notes that the kernel has taken `n` bytes more of the queue. */
static void
note_sent(outgoing *o, size_t n)
{
	o->sent_at += n;
	while (o->frames > 0 && o->frame_end <= o->sent_at)
	{
		o->frames--;
		if (o->frames > 0)
			o->frame_end += mg_zmtp_frame_bytes(o->queue.data + o->frame_end, o->queue.len - o->frame_end);
	}
	if (o->frames == 0)
	{
		o->sent_at = o->frame_end = 0;
		mg_buf_reset(&o->queue);
		if (o->queue.cap > BUFFER_KEPT_BYTES)
			mg_buf_free(&o->queue);
	}
	else if (o->sent_at > o->queue.len / 2)
	{
		size_t		left = o->queue.len - o->sent_at;

		memmove(o->queue.data, o->queue.data + o->sent_at, left);
		o->queue.len = left;
		o->frame_end -= o->sent_at;
		o->sent_at = 0;
	}
}

/* The kernel has room again. */
static void
send_queue(mg_plain *p, outgoing *o)
{
	while (o->frames > 0)
	{
		ssize_t		n = send(o->fd, o->queue.data + o->sent_at, o->queue.len - o->sent_at, MSG_NOSIGNAL | MSG_DONTWAIT);

		if (n > 0)
			note_sent(o, (size_t) n);
		else if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK))
			return;
		else if (n == 0 || errno != EINTR)
		{
			try_later(p, o);
			return;
		}
	}
	if (!watch(p, EPOLL_CTL_MOD, o->fd, NUMBER_PEERS + (uint32_t) (o - p->peers), EPOLLIN))
		try_later(p, o);
}

/* No node sends anything that way: what comes is the end, or of no interest, or with keys a forgery. */
static bool
is_alive(const mg_plain *p, const outgoing *o)
{
	uint8_t		sink[512];
	ssize_t		n = recv(o->fd, sink, sizeof(sink), MSG_DONTWAIT);

	return n > 0 ? p->own == NULL : n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR);
}

static void
greet_peer(mg_plain *p, outgoing *o)
{
	int			peer = (int) (o - p->peers);
	uint8_t		server[MG_KEY_BYTES];
	mg_zmtp_words words;

	if (!mg_tcp_is_connected(o->fd))
	{
		/* A server that has ended in a handshake was taken for one with another key. */
		mg_keyring_begin_anew(p->keyring, peer);
		try_later(p, o);
		return;
	}
	mg_keyring_server(p->keyring, peer, server);
	mg_zmtp_be_client(&o->zmtp, p->own, server, o->id, &words);
	if (!say(o->fd, &words) || !watch(p, EPOLL_CTL_MOD, o->fd, NUMBER_PEERS + (uint32_t) peer, EPOLLIN))
	{
		try_later(p, o);
		return;
	}
	o->state = PEER_BEGINS;
	o->at_us = mg_clock_monotonic_us() + p->limits.handshake_ms * INT64_C(1000);
	set_timer(p);
}

static void
hear_peer(mg_plain *p, outgoing *o)
{
	mg_zmtp_step step;

	if (!shake_hands(&o->zmtp, o->fd, &step))
		handshake_failed(p, o, o->zmtp.state == MG_ZMTP_WELCOME ? MG_MISHAP_CLOSED : MG_MISHAP_BROKEN);
	else if (step == MG_ZMTP_DONE && p->checks_user && !mg_tcp_peer_is_user(o->fd, p->user))
		handshake_failed(p, o, MG_MISHAP_OTHER_USER);
	else if (step == MG_ZMTP_DONE)
	{
		mg_keyring_linked(p->keyring, (int) (o - p->peers));
		o->state = PEER_UP;
		o->pause_us = 0;
		p->changed |= UINT32_C(1) << (o - p->peers);
		set_timer(p);
	}
	else if (step == MG_ZMTP_REFUSED)
		handshake_failed(p, o, o->zmtp.is_primary ? MG_MISHAP_REFUSED_BY_PRIMARY : MG_MISHAP_REFUSED);
	else if (step != MG_ZMTP_GOES_ON)
		handshake_failed(p, o, step == MG_ZMTP_FOREIGN ? MG_MISHAP_FOREIGN : MG_MISHAP_WRONG);
}

static void
peer_event(mg_plain *p, outgoing *o, uint32_t events)
{
	switch (o->state)
	{
		case PEER_OFF:
		case PEER_PAUSES:
			return;				/* of a descriptor that was closed in this very round */
		case PEER_CONNECTS:
			greet_peer(p, o);
			return;
		case PEER_BEGINS:
			hear_peer(p, o);
			return;
		case PEER_UP:
			if ((events & ~(uint32_t) EPOLLOUT) != 0 && !is_alive(p, o))
				try_later(p, o);
			else if ((events & EPOLLOUT) != 0)
				send_queue(p, o);
			return;
	}
}

bool
mg_plain_next_link(mg_plain *p, int *peer, bool *up)
{
	while (p->changed != 0)
	{
		outgoing   *o = &p->peers[__builtin_ctz(p->changed)];

		*peer = (int) (o - p->peers);
		*up = !o->lost && o->state == PEER_UP && !o->told;
		if (o->lost || *up)
		{
			/* One that is lost and made again is told in two steps. */
			o->lost = false;
			o->told = *up;
			return true;
		}
		p->changed &= ~(UINT32_C(1) << *peer);
	}
	return false;
}

/* Offers a frame to the kernel, as send() does.  What the kernel has not taken whole is in the queue, and so is a sealed frame. */
static ssize_t
offer(mg_plain *p, outgoing *o, const void *bytes, size_t len)
{
	uint8_t		header[MG_ZMTP_HEADER_BYTES_MAX];
	struct iovec parts[2] = {{header, mg_zmtp_header(header, len)}, {(void *) (uintptr_t) bytes, len}};
	struct msghdr message = {.msg_iov = parts, .msg_iovlen = 2};
	ssize_t		n;

	if (p->own != NULL)
		mg_zmtp_put(&o->zmtp, &o->queue, bytes, len);
	do
		n = p->own != NULL ? send(o->fd, o->queue.data, o->queue.len, MSG_NOSIGNAL | MSG_DONTWAIT) :
			sendmsg(o->fd, &message, MSG_NOSIGNAL | MSG_DONTWAIT);
	while (n < 0 && errno == EINTR);
	if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK))
		n = 0;
	if (p->own == NULL && n >= 0 && (size_t) n < parts[0].iov_len + len)
		mg_zmtp_put(&o->zmtp, &o->queue, bytes, len);
	return n;
}

mg_status
mg_plain_send(mg_plain *p, int peer, const void *bytes, size_t len)
{
	outgoing   *o = &p->peers[peer];
	ssize_t		n;

	if (o->state != PEER_UP || !o->told || o->lost)
		return MG_E_NOT_FOUND;
	if (o->frames > 0)
	{
		if (o->frames >= MG_TRANSPORT_QUEUE_MAX || o->queue.len - o->sent_at + len > MG_PLAIN_QUEUE_BYTES)
			return MG_E_FULL;
		mg_zmtp_put(&o->zmtp, &o->queue, bytes, len);
		o->frames++;
		return MG_OK;
	}
	n = offer(p, o, bytes, len);
	if (n < 0)
	{
		try_later(p, o);
		return MG_E_NOT_FOUND;
	}
	if (o->queue.len == 0)
		return MG_OK;
	o->frames = 1;
	o->frame_end = o->queue.len;
	note_sent(o, (size_t) n);
	if (o->frames > 0 && !watch(p, EPOLL_CTL_MOD, o->fd, NUMBER_PEERS + (uint32_t) peer, EPOLLIN | EPOLLOUT))
	{
		try_later(p, o);
		return MG_E_IO;
	}
	return MG_OK;
}

/* ---- peers that have connected ---- */

static void
close_incoming(mg_plain *p, incoming *c)
{
	if (!c->open)
		return;
	close(c->fd);
	if (p->given == c)
	{
		mg_free(p->kept);
		p->kept = c->data;
		p->given = NULL;
	}
	else
		mg_free(c->data);
	mg_zmtp_end(&c->zmtp);
	*c = (incoming) {0};
	while (p->n_incoming > 0 && !p->in[p->n_incoming - 1].open)
		p->n_incoming--;
}

static void
drop_incoming(mg_plain *p, incoming *c)
{
	p->stats->frames_dropped++;
	close_incoming(p, c);
}

/* A connection that has proved a known key goes after all that have not. */
static bool
goes_before(const incoming *a, const incoming *b)
{
	return (a->sender == NULL) != (b->sender == NULL) ? a->sender == NULL : a->until_us < b->until_us;
}

/* What a connection has said under a key that is no longer known keeps it no place. */
static bool
has_spoken(const mg_plain *p, const incoming *c)
{
	return c->heard && (p->known == NULL || c->sender != NULL);
}

/* The connection that has been silent for longest makes room, as in host/net/visitors.h.  -1: all have spoken. */
static int
make_room(mg_plain *p)
{
	int			oldest = -1;

	for (int i = 0; i < MG_PLAIN_INCOMING_MAX; i++)
	{
		if (!p->in[i].open)
			return i;
		if (!has_spoken(p, &p->in[i]) && (oldest < 0 || goes_before(&p->in[i], &p->in[oldest])))
			oldest = i;
	}
	if (oldest >= 0)
		drop_incoming(p, &p->in[oldest]);
	return oldest;
}

static void
accept_one(mg_plain *p)
{
	int			fd = accept4(p->listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
	mg_zmtp_words words;
	int			i;

	if (fd < 0)
	{
		if (errno != EINTR && errno != ECONNABORTED && errno != EAGAIN && errno != EWOULDBLOCK &&
			watch_at_door(p, EPOLL_CTL_MOD, p->listener, DOOR_LISTENER, 0))
			p->listen_at_us = mg_clock_monotonic_us() + LISTEN_AGAIN_US;
		return;
	}
	if (p->checks_user && !mg_tcp_peer_is_user(fd, p->user))
	{
		char		address[MG_ADDRESS_BYTES_MAX];

		mg_tcp_peer_address(fd, address);
		mg_keyring_stranger(p->keyring, address);
		close(fd);
		return;
	}
	i = make_room(p);
	if (i < 0 || !watch_at_door(p, EPOLL_CTL_ADD, fd, (uint32_t) i, EPOLLIN))
	{
		close(fd);
		return;
	}
	mg_tcp_tune(fd, &p->limits);
	p->in[i] = (incoming) {.open = true, .fd = fd, .until_us = mg_clock_monotonic_us() + p->limits.handshake_ms * INT64_C(1000)};
	if (p->n_incoming <= i)
		p->n_incoming = i + 1;
	mg_zmtp_be_server(&p->in[i].zmtp, p->own, p->known, &words);
	if (!say(fd, &words))
		close_incoming(p, &p->in[i]);
}

static void
refuse(mg_plain *p, incoming *c)
{
	char		address[MG_ADDRESS_BYTES_MAX];

	mg_tcp_peer_address(c->fd, address);
	close_incoming(p, c);
	mg_keyring_stranger(p->keyring, address);
}

static void
let_in(mg_plain *p, incoming *c)
{
	if (!watch_at_door(p, EPOLL_CTL_DEL, c->fd, 0, 0) ||
		!watch(p, EPOLL_CTL_ADD, c->fd, NUMBER_INCOMING + (uint32_t) (c - p->in), EPOLLIN))
	{
		close_incoming(p, c);
		return;
	}
	for (incoming *old = p->in; old < p->in + p->n_incoming; old++)
		if (old->ready && memcmp(old->zmtp.id, c->zmtp.id, MG_ZMTP_ID_BYTES) == 0 && strcmp(old->zmtp.key, c->zmtp.key) == 0)
			close_incoming(p, old);
	c->ready = true;
	c->sender = p->known != NULL ? mg_credentials_find(p->known, c->zmtp.key) : NULL;
	c->cap = BUFFER_BYTES;
	c->data = mg_alloc(c->cap);
}

static void
hear_visitor(mg_plain *p, incoming *c)
{
	mg_zmtp_step step;

	if (!c->open || c->ready)
		return;					/* of a closed descriptor that a child process still has */
	c->zmtp.is_primary = mg_keyring_is_primary(p->keyring);
	if (!shake_hands(&c->zmtp, c->fd, &step) || step == MG_ZMTP_WRONG || step == MG_ZMTP_FOREIGN)
		drop_incoming(p, c);
	else if (step == MG_ZMTP_MISTAKEN)
		close_incoming(p, c);	/* members try keys in turn: that is nothing to count */
	else if (step == MG_ZMTP_REFUSED)
		refuse(p, c);
	else if (step == MG_ZMTP_DONE)
		let_in(p, c);
}

/* The processor's clock counts, so that a busy machine does not keep members outside. */
static void
serve_door(mg_plain *p)
{
	int64_t		now = mg_clock_monotonic_us();
	int64_t		began = mg_clock_cpu_us();
	int64_t		owed = p->door_paid_us > now ? p->door_paid_us - now : 0;
	bool		enough = false;
	struct epoll_event event;

	for (int steps = 0; !enough && steps < DOOR_STEPS_MAX && epoll_wait(p->door, &event, 1, 0) == 1; steps++)
	{
		if (event.data.u32 == DOOR_LISTENER)
			accept_one(p);
		else
			hear_visitor(p, &p->in[event.data.u32]);
		p->door_paid_us = now + owed + (mg_clock_cpu_us() - began) * MG_PLAIN_DOOR_SHARE;
		enough = p->door_paid_us - now >= MG_PLAIN_DOOR_US * MG_PLAIN_DOOR_SHARE;
	}
	if (enough && watch(p, EPOLL_CTL_MOD, p->door, NUMBER_DOOR, 0))
		p->door_at_us = p->door_paid_us;
	set_timer(p);
}

/* Reads what there is, as far as the buffer has room; `need` bytes have to fit.  False: the connection is closed. */
static bool
fill(mg_plain *p, incoming *c, size_t need)
{
	ssize_t		n;

	if (c->from > 0)
	{
		memmove(c->data, c->data + c->from, c->to - c->from);
		c->to -= c->from;
		c->from = 0;
	}
	if (c->to == 0 && c->cap > BUFFER_KEPT_BYTES)
	{
		c->cap = BUFFER_BYTES;
		c->data = mg_realloc(c->data, c->cap);
	}

	/* A large frame gets room as it comes, not as it is announced. */
	if (c->to == c->cap)
	{
		c->cap = c->cap * 2 < need ? c->cap * 2 : need;
		c->data = mg_realloc(c->data, c->cap);
	}
	do
		n = recv(c->fd, c->data + c->to, c->cap - c->to, MSG_DONTWAIT);
	while (n < 0 && errno == EINTR);
	if (n == 0 || (n < 0 && errno != EAGAIN && errno != EWOULDBLOCK))
	{
		close_incoming(p, c);
		return false;
	}
	c->readable = n == (ssize_t) (c->cap - c->to);
	if (n > 0)
		c->to += (size_t) n;
	return true;
}

/*
 * The next frame of one connection.  The owner counts only the frames that it gets.  So a
 * connection that gives none is read once for each event, and cannot keep the owner here.
 */
static bool
next_frame(mg_plain *p, incoming *c, const void **bytes, size_t *len)
{
	bool		unknown = p->known != NULL && c->sender == NULL;

	for (;;)
	{
		uint8_t    *at = c->data + c->from;
		size_t		need = mg_zmtp_needs(&c->zmtp, at, c->to - c->from, p->frame_bytes_max);
		mg_zmtp_content content;

		if (need == 0)
			break;
		if (c->to - c->from < need)
		{
			if (!c->readable || !fill(p, c, need))
				return false;
			c->readable = c->readable && !unknown;
			continue;
		}
		c->from += need;
		if (unknown)
		{
			p->stats->frames_dropped++;
			continue;
		}
		content = mg_zmtp_open(&c->zmtp, at, need, bytes, len);
		if (content == MG_ZMTP_PAYLOAD)
			return true;
		if (content == MG_ZMTP_DAMAGED)
			break;
		c->readable = false;
	}
	drop_incoming(p, c);
	return false;
}

bool
mg_plain_receive(mg_plain *p, const void **bytes, size_t *len)
{
	p->given = NULL;
	mg_free(p->kept);
	p->kept = NULL;
	for (int i = 0; i < p->n_incoming; i++)
	{
		int			k = (p->turn + i) % p->n_incoming;
		incoming   *c = &p->in[k];

		if (!c->ready || !next_frame(p, c, bytes, len))
			continue;

		/* Whoever has much to say is interrupted when its buffer is empty. */
		p->turn = c->from < c->to ? k : k + 1;
		p->given = c;
		p->sender = c->sender;
		c->heard = true;
		return true;
	}
	return false;
}

const mg_known_peer *
mg_plain_sender(const mg_plain *p)
{
	return p->sender;
}

/* ---- events ---- */

/* The wall clock may jump, so the end of a key is asked for again and again. */
static void
plan_expiry(mg_plain *p)
{
	p->expire_at_us = mg_keyring_has_ends(p->keyring) ? mg_clock_monotonic_us() + MG_KEYRING_LOOK_MS * INT64_C(1000) : 0;
}

void
mg_plain_keys_changed(mg_plain *p)
{
	if (p->known == NULL)
		return;
	p->sender = NULL;
	for (incoming *c = p->in; c < p->in + p->n_incoming; c++)
		if (c->ready)
			c->sender = mg_credentials_find(p->known, c->zmtp.key);
	for (int i = 0; i < MG_TRANSPORT_PEERS_MAX; i++)
		if (mg_keyring_take_cut(p->keyring, i))
			pause_peer(p, &p->peers[i], 0);
	plan_expiry(p);
	set_timer(p);
}

static void
time_is_up(mg_plain *p)
{
	int64_t		now = mg_clock_monotonic_us();
	uint64_t	ticks;

	(void) !read(p->timer, &ticks, sizeof(ticks));
	p->timer_at_us = 0;
	if (p->listen_at_us != 0 && now >= p->listen_at_us && watch_at_door(p, EPOLL_CTL_MOD, p->listener, DOOR_LISTENER, EPOLLIN))
		p->listen_at_us = 0;
	if (p->door_at_us != 0 && now >= p->door_at_us && watch(p, EPOLL_CTL_MOD, p->door, NUMBER_DOOR, EPOLLIN))
		p->door_at_us = 0;
	if (p->expire_at_us != 0 && now >= p->expire_at_us)
	{
		if (mg_keyring_expire(p->keyring))
			mg_plain_keys_changed(p);
		plan_expiry(p);
	}
	for (int i = 0; i < MG_TRANSPORT_PEERS_MAX; i++)
	{
		outgoing   *o = &p->peers[i];

		if (o->state == PEER_OFF || o->state == PEER_UP || now < o->at_us)
			continue;
		if (o->state == PEER_PAUSES)
			connect_peer(p, o);
		else if (o->state == PEER_BEGINS)
			handshake_failed(p, o, MG_MISHAP_BROKEN);
		else
			try_later(p, o);
	}
	for (int i = 0; i < MG_PLAIN_INCOMING_MAX; i++)
		if (p->in[i].open && !p->in[i].ready && now >= p->in[i].until_us)
			drop_incoming(p, &p->in[i]);
	set_timer(p);
}

void
mg_plain_event(mg_plain *p, uint32_t number, uint32_t events)
{
	number -= p->number;
	MG_ASSERT(number < MG_PLAIN_NUMBERS);
	if (number == NUMBER_DOOR)
		serve_door(p);
	else if (number == NUMBER_TIMER)
		time_is_up(p);
	else if (number < NUMBER_INCOMING)
		peer_event(p, &p->peers[number - NUMBER_PEERS], events);
	else if (p->in[number - NUMBER_INCOMING].ready)
		p->in[number - NUMBER_INCOMING].readable = true;
}

/* ---- life ---- */

bool
mg_plain_listen(mg_plain *p, const mg_host_port *at)
{
	int			fd = mg_tcp_listen(at, &p->port);

	if (fd < 0)
		return false;
	if (!watch_at_door(p, EPOLL_CTL_ADD, fd, DOOR_LISTENER, EPOLLIN))
	{
		close(fd);
		return false;
	}
	if (p->listener >= 0)
		close(p->listener);
	p->listener = fd;
	return true;
}

mg_plain *
mg_plain_open(const mg_plain_config *config, char reason[MG_REASON_BYTES_MAX])
{
	mg_plain   *p = mg_alloc(sizeof(*p));
	char		endpoint[MG_ENDPOINT_BYTES_MAX];
	int			saved;

	p->epoll = config->epoll;
	p->number = config->number;
	p->frame_bytes_max = config->frame_bytes_max;
	p->limits = config->limits;
	p->checks_user = config->only_user != NULL;
	p->user = p->checks_user ? *config->only_user : 0;
	p->identity = config->identity;
	p->stats = config->stats;
	p->keyring = config->keyring;
	p->known = mg_keyring_credentials(p->keyring);
	p->own = p->known != NULL ? &p->pair : NULL;
	p->listener = -1;
	for (int i = 0; i < MG_TRANSPORT_PEERS_MAX; i++)
		p->peers[i].fd = -1;
	p->timer = timerfd_create(MG_CLOCK_STEADY, TFD_CLOEXEC | TFD_NONBLOCK);
	p->door = epoll_create1(EPOLL_CLOEXEC);
	if (p->known != NULL && !mg_box_key_pair(&p->pair, p->known->secret))
	{
		strcpy(reason, "could not initialize libsodium");
		mg_plain_close(p);
		errno = EIO;
		return NULL;
	}
	if (p->timer >= 0 && watch(p, EPOLL_CTL_ADD, p->timer, NUMBER_TIMER, EPOLLIN) &&
		p->door >= 0 && watch(p, EPOLL_CTL_ADD, p->door, NUMBER_DOOR, EPOLLIN) && mg_plain_listen(p, config->listen))
	{
		mg_plain_keys_changed(p);
		return p;
	}
	saved = errno;
	mg_endpoint_format(config->listen->host, config->listen->ipv6, config->listen->port, endpoint);
	snprintf(reason, MG_REASON_BYTES_MAX, "could not bind %.150s: %s", endpoint, strerror(saved));
	mg_plain_close(p);
	errno = saved;
	return NULL;
}

void
mg_plain_close(mg_plain *p)
{
	if (p == NULL)
		return;
	for (int i = 0; i < MG_TRANSPORT_PEERS_MAX; i++)
		close_peer(p, &p->peers[i]);
	for (int i = 0; i < MG_PLAIN_INCOMING_MAX; i++)
		close_incoming(p, &p->in[i]);
	mg_free(p->kept);
	if (p->listener >= 0)
		close(p->listener);
	if (p->timer >= 0)
		close(p->timer);
	if (p->door >= 0)
		close(p->door);
	explicit_bzero(&p->pair, sizeof(p->pair));
	mg_free(p);
}

int
mg_plain_port(const mg_plain *p)
{
	return p->port;
}
