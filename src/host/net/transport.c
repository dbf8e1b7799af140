/*
 * host/net/transport.c - links by number, names, and what carries the frames: ZeroMQ's
 * sockets (host/net/zeromq.h) or plain ones (host/net/plain.h).
 *
 * One epoll descriptor holds all that anything is to be heard from: it wakes the
 * owner for frames and for links alike, and one system call tells what there is.
 *
 * What carries the frames is given numeric addresses only, because looking a name up
 * may take as long as a name server likes.  host/net/resolve.c looks names up; a timer
 * that runs only while the link of a named peer is down asks anew and takes the next
 * of several addresses.
 */
#include "host/net/transport.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "host/os/clock.h"
#include "host/net/endpoint.h"
#include "host/net/plain.h"
#include "host/net/zeromq.h"

/* Peers that are not connected. */
#define NAMES_TICK_MS		250
#define ASK_AGAIN_US		1000000
#define ASK_AGAIN_MAX_US	30000000
#define LOG_EVERY_US		1000000

#define STALL_CHECK_US		250000
#define OWN_NAME_CHECK_US	2000000
#define OWN_NAME_ASKER		MG_TRANSPORT_PEERS_MAX

_Static_assert(OWN_NAME_ASKER < MG_RESOLVE_ASKERS_MAX, "the listener can ask the resolver");

/* What the epoll descriptor tells about. */
#define NUMBER_RESOLVER		0
#define NUMBER_TIMER		1
#define NUMBER_CARRIER		2		/* and those behind it: plain's or zeromq's */
#define EVENTS_AT_ONCE		64

typedef struct peer_slot
{
	char		name[MG_ADDRESS_BYTES_MAX]; /* empty: the address is a number */
	int			port;
	mg_host_addresses addresses;	/* as far as known */
	int			current;		/* which of them it is connected to */
	int64_t		current_since_us;
	int64_t		ask_at_us;		/* when the name is looked up anew */
	int64_t		ask_pause_us;
	bool		told;			/* the log says that the name cannot be looked up */
	bool		doubted;		/* the next answer about the name also moves a link that is up */
	bool		dialed;			/* false: not open, or no address is known yet */
	bool		up;				/* as far as mg_transport_links has told */
	int64_t		lost_at_us;		/* if it is in mg_transport.lost: when it is reported as down */
} peer_slot;

/* The host name in the listen address */
typedef struct own_name
{
	char		name[MG_ADDRESS_BYTES_MAX]; /* empty: the address cannot change */
	int64_t		check_at_us;
	uint64_t	frames_received;	/* at the last check */
	bool		told_loopback;	/* these are in the log */
	bool		told_failure;
} own_name;

struct mg_transport
{
	mg_plain   *plain;			/* one of these two */
	mg_zeromq  *zeromq;
	mg_keyring *keyring;
	mg_host_port listen;
	own_name	own;
	mg_tcp_limits limits;
	uint32_t	lost;			/* links that are down, although their peers may be running */
	int64_t		stall_check_us; /* when the connections are next checked */
	int			fd;				/* epoll */
	int			timer;			/* runs while the link of a named peer is down, or one could not be dialed */
	bool		timer_runs;
	mg_resolver *resolver;
	void		(*log) (const char *line);
	int64_t		logged_at_us;
	size_t		frame_bytes_max;
	bool		names_due;		/* there are answers, or it is time to ask */
	bool		looked;			/* since mg_transport_receive has said that there is no frame */
	bool		fresh;			/* ... and so, mg_transport_links need not */
	peer_slot	peers[MG_TRANSPORT_PEERS_MAX];
	mg_transport_stats stats;
};

/* ---- what happens to names and keys is told ---- */

static bool say(mg_transport *t, int64_t now, const char *format,...) __attribute__((format(printf, 3, 4)));

/* A stranger may come with one bad name after the other: not more than a line a second.  False: it was not told. */
static bool
say(mg_transport *t, int64_t now, const char *format,...)
{
	char		line[MG_ADDRESS_BYTES_MAX + MG_REASON_BYTES_MAX + 128];
	va_list		args;

	if (t->log == NULL || (t->logged_at_us != 0 && now - t->logged_at_us < LOG_EVERY_US))
		return false;
	t->logged_at_us = now;
	va_start(args, format);
	vsnprintf(line, sizeof(line), format, args);
	va_end(args);
	t->log(line);
	return true;
}

static bool
say_line(void *arg, const char *line)
{
	return say(arg, mg_clock_monotonic_us(), "%s", line);
}

/* ---- life ---- */

static bool
watch_fd(mg_transport *t, int fd, uint32_t number)
{
	struct epoll_event event = {.events = EPOLLIN, .data.u32 = number};

	return epoll_ctl(t->fd, EPOLL_CTL_ADD, fd, &event) == 0;
}

static bool
open_names(mg_transport *t, mg_resolve_fn look_up)
{
	t->fd = epoll_create1(EPOLL_CLOEXEC);
	t->timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
	t->resolver = mg_resolver_open(look_up);
	return t->fd >= 0 && t->timer >= 0 && t->resolver != NULL &&
		watch_fd(t, t->timer, NUMBER_TIMER) && watch_fd(t, mg_resolver_fd(t->resolver), NUMBER_RESOLVER);
}

static mg_status
open_carrier(mg_transport *t, bool is_plain, const uid_t *only_user, const mg_host_port *at,
			 char reason[MG_REASON_BYTES_MAX])
{
	uint64_t	identity;

	/* Links are told apart by it: who could guess it could take another one's place. */
	if (mg_random_bytes(&identity, sizeof(identity)) != MG_OK)
	{
		strcpy(reason, "could not generate random numbers");
		return MG_E_IO;
	}
	if (is_plain)
	{
		mg_plain_config plain = {
			.listen = at,
			.epoll = t->fd,
			.number = NUMBER_CARRIER,
			.frame_bytes_max = t->frame_bytes_max,
			.limits = t->limits,
			.identity = identity,
			.only_user = only_user,
			.keyring = t->keyring,
			.stats = &t->stats
		};

		t->plain = mg_plain_open(&plain, reason);
	}
	else
	{
		mg_zeromq_config zeromq = {
			.listen = at,
			.epoll = t->fd,
			.number = NUMBER_CARRIER,
			.frame_bytes_max = t->frame_bytes_max,
			.limits = t->limits,
			.identity = identity,
			.only_user = only_user,
			.keyring = t->keyring,
			.stats = &t->stats
		};

		t->zeromq = mg_zeromq_open(&zeromq, reason);
	}
	return t->plain != NULL || t->zeromq != NULL ? MG_OK : MG_E_IO;
}

mg_status
mg_transport_open(const mg_transport_config *config, mg_transport **out,
				  char reason[MG_REASON_BYTES_MAX])
{
	mg_transport *t;
	mg_host_port at;
	mg_host_address numeric;
	own_name	own = {0};
	mg_status	status;

	*out = NULL;
	reason[0] = '\0';
	if (!mg_endpoint_parse(config->listen, MG_ADDRESS_LISTEN_ANYWHERE, &at))
	{
		snprintf(reason, MG_REASON_BYTES_MAX, "the listen address is not of the form \"host:port\": \"%.150s\"",
				 config->listen);
		return MG_E_FORMAT;
	}
	if (strcmp(at.host, "*") != 0 && !mg_address_is_loopback(config->listen) &&
		!mg_resolve_is_numeric(at.host, &numeric))
		strcpy(own.name, at.host);
	if (!mg_endpoint_resolve(&at))
	{
		snprintf(reason, MG_REASON_BYTES_MAX, "could not resolve the host of listen address \"%.150s\"", at.host);
		errno = EADDRNOTAVAIL;
		return MG_E_IO;
	}

	t = mg_alloc(sizeof(*t));
	t->frame_bytes_max = config->frame_bytes_max;
	t->log = config->log;
	t->listen = at;
	t->own = own;
	t->limits = mg_tcp_limits_for(config->silence_ms);
	t->keyring = mg_keyring_open(&(mg_keyring_config) {.credentials = config->credentials, .stats = &t->stats, .log = t->log, .say = say_line, .arg = t});
	status = MG_E_IO;
	if (!open_names(t, config->look_up))
		snprintf(reason, MG_REASON_BYTES_MAX, "could not create a file descriptor: %s", strerror(errno));
	else
		status = open_carrier(t, config->plain, config->credentials == NULL ? config->only_user : NULL, &at, reason);
	if (status != MG_OK)
	{
		int			saved = errno;

		mg_transport_close(t);
		errno = saved;
		return status;
	}
	*out = t;
	return MG_OK;
}

void
mg_transport_close(mg_transport *t)
{
	if (t == NULL)
		return;
	mg_plain_close(t->plain);
	mg_zeromq_close(t->zeromq);
	mg_keyring_close(t->keyring);
	mg_resolver_close(t->resolver);
	if (t->timer >= 0)
		close(t->timer);
	if (t->fd >= 0)
		close(t->fd);
	mg_free(t);
}

int
mg_transport_port(const mg_transport *t)
{
	return t->plain != NULL ? mg_plain_port(t->plain) : mg_zeromq_port(t->zeromq);
}

int
mg_transport_fd(const mg_transport *t)
{
	return t->fd;
}

/* ---- the name in the listen address ---- */

static bool
is_loopback(const char *numeric)
{
	return strncmp(numeric, "127.", 4) == 0 || strcmp(numeric, "::1") == 0;
}

bool
mg_transport_is_unreachable(const mg_transport *t, char reason[MG_REASON_BYTES_MAX])
{
	if (t->own.name[0] == '\0' || !is_loopback(t->listen.host))
		return false;
	for (const peer_slot *slot = t->peers; slot < t->peers + MG_TRANSPORT_PEERS_MAX; slot++)
		if (slot->dialed && !is_loopback(slot->addresses.list[slot->current].text))
		{
			snprintf(reason, MG_REASON_BYTES_MAX, "host \"%.100s\" of the listen address resolves to "
					 "the loopback address %.15s, which other machines cannot reach",
					 t->own.name, t->listen.host);
			return true;
		}
	return false;
}

/* The name is resolved again only while the address may be wrong: on loopback, or if nothing arrives. */
static void
check_own_name(mg_transport *t, int64_t now)
{
	char		reason[MG_REASON_BYTES_MAX];

	if (t->own.name[0] == '\0' || now < t->own.check_at_us)
		return;
	t->own.check_at_us = now + OWN_NAME_CHECK_US;
	if (is_loopback(t->listen.host) || t->own.frames_received == t->stats.frames_received)
		mg_resolver_ask(t->resolver, OWN_NAME_ASKER, t->own.name);
	t->own.frames_received = t->stats.frames_received;
	if (!t->own.told_loopback && mg_transport_is_unreachable(t, reason))
		t->own.told_loopback = say(t, now, "%s", reason);
}

/* Moves the listener if the name has lost its address, but never to loopback or to all addresses. */
static void
follow_own_name(mg_transport *t, const mg_host_addresses *found, int64_t now)
{
	const mg_host_address *first = &found->list[0];
	mg_host_port at = {.port = mg_transport_port(t),.ipv6 = first->ipv6};

	for (int i = 0; i < found->n; i++)
		if (strcmp(found->list[i].text, t->listen.host) == 0)
			return;
	if (found->n == 0 || (is_loopback(first->text) && !is_loopback(t->listen.host)) ||
		strcmp(first->text, "0.0.0.0") == 0 || strcmp(first->text, "::") == 0)
		return;
	strcpy(at.host, first->text);
	if (t->plain != NULL ? mg_plain_listen(t->plain, &at) : mg_zeromq_listen(t->zeromq, &at))
	{
		t->logged_at_us = 0;	/* this line must not be suppressed */
		say(t, now, "listening on %s instead of %s, because the address of host \"%s\" changed",
			at.host, t->listen.host, t->own.name);
		t->listen = at;
		t->own.told_failure = false;
	}
	else if (!t->own.told_failure)
		t->own.told_failure = say(t, now, "could not listen on %s, the new address of host \"%s\": %s",
								  at.host, t->own.name, strerror(errno));
}

/* ---- peers ---- */

static void
hang_up(mg_transport *t, int peer)
{
	if (t->plain != NULL)
		mg_plain_hang_up(t->plain, peer);
	else
		mg_zeromq_hang_up(t->zeromq, peer);
	t->peers[peer].dialed = t->peers[peer].up = false;
}

/* Connects to that one of the addresses known, in place of the link before.  False: errno says why. */
static bool
dial(mg_transport *t, int peer, int which)
{
	peer_slot  *slot = &t->peers[peer];
	const mg_host_address *to = &slot->addresses.list[which];

	slot->current = which;
	slot->current_since_us = mg_clock_monotonic_us();
	slot->up = false;
	slot->dialed = t->plain != NULL ? mg_plain_dial(t->plain, peer, to, slot->port) : mg_zeromq_dial(t->zeromq, peer, to, slot->port);
	return slot->dialed;
}

static void
run_timer(mg_transport *t, bool runs)
{
	struct itimerspec every = {{0, runs ? NAMES_TICK_MS * 1000000L : 0}, {0, runs ? NAMES_TICK_MS * 1000000L : 0}};

	if (runs == t->timer_runs)
		return;
	(void) timerfd_settime(t->timer, 0, &every, NULL);
	t->timer_runs = runs;
}

static void
ask(mg_transport *t, int peer, int64_t now)
{
	peer_slot  *slot = &t->peers[peer];

	slot->ask_pause_us = slot->ask_pause_us == 0 ? ASK_AGAIN_US : slot->ask_pause_us * 2;
	if (slot->ask_pause_us > ASK_AGAIN_MAX_US)
		slot->ask_pause_us = ASK_AGAIN_MAX_US;
	slot->ask_at_us = now + slot->ask_pause_us;
	mg_resolver_ask(t->resolver, peer, slot->name);
	run_timer(t, true);
}

mg_status
mg_transport_connect(mg_transport *t, int peer, const char *address)
{
	peer_slot  *slot = &t->peers[peer];
	mg_host_port at;

	MG_ASSERT(peer >= 0 && peer < MG_TRANSPORT_PEERS_MAX);
	if (!mg_endpoint_parse(address, MG_ADDRESS_CONNECT, &at))
		return MG_E_FORMAT;
	mg_transport_disconnect(t, peer);
	slot->port = at.port;
	if (mg_resolve_is_numeric(at.host, &slot->addresses.list[0]))
		slot->addresses.n = 1;
	else
	{
		strcpy(slot->name, at.host);
		(void) mg_resolver_known(t->resolver, at.host, &slot->addresses);
		ask(t, peer, mg_clock_monotonic_us());
	}
	if (slot->addresses.n > 0 && !dial(t, peer, 0))
	{
		/* No descriptor is left, for example: that passes. */
		say(t, mg_clock_monotonic_us(), "could not connect to %s: %s", address, strerror(errno));
		run_timer(t, true);
	}
	return MG_OK;
}

void
mg_transport_disconnect(mg_transport *t, int peer)
{
	MG_ASSERT(peer >= 0 && peer < MG_TRANSPORT_PEERS_MAX);
	hang_up(t, peer);
	mg_resolver_forget(t->resolver, peer);
	t->peers[peer] = (peer_slot) {0};
	t->lost &= ~(UINT32_C(1) << peer);
}

/* The link is reported as down after this time, unless it is up again by then. */
static void
defer_loss(mg_transport *t, int peer, int ms)
{
	t->lost |= UINT32_C(1) << peer;
	t->peers[peer].lost_at_us = mg_clock_monotonic_us() + ms * INT64_C(1000);
}

void
mg_transport_redial(mg_transport *t, int peer)
{
	peer_slot  *slot = &t->peers[peer];

	MG_ASSERT(peer >= 0 && peer < MG_TRANSPORT_PEERS_MAX);
	if (slot->up)
		defer_loss(t, peer, t->limits.silence_ms - MG_TCP_STALL_MS);
	if (slot->name[0] != '\0')
	{
		slot->doubted = true;
		slot->ask_pause_us = 0;
		ask(t, peer, mg_clock_monotonic_us());
	}
	if (slot->addresses.n > 0 && !dial(t, peer, (slot->current + 1) % slot->addresses.n))
		run_timer(t, true);
}

static int
find_address(const mg_host_addresses *list, const mg_host_address *address)
{
	for (int i = 0; i < list->n; i++)
		if (strcmp(list->list[i].text, address->text) == 0)
			return i;
	return -1;
}

/* What a name has become.  The link is touched only when it is down or doubted, and leads to where the name no longer is. */
static void
take_addresses(mg_transport *t, int peer, const mg_host_addresses *found, int64_t now)
{
	peer_slot  *slot = &t->peers[peer];
	mg_host_address old = slot->addresses.list[slot->current];
	bool		had = slot->dialed;
	int			same = had ? find_address(found, &old) : -1;

	if (same < 0 && slot->up && !slot->doubted)
		return;					/* asked for again when it is lost */
	slot->doubted = false;
	slot->told = false;
	slot->addresses = *found;
	if (same >= 0)
		slot->current = same;
	else
	{
		if (had)
			say(t, now, "the address of host \"%s\" changed from %s to %s", slot->name, old.text, found->list[0].text);
		(void) dial(t, peer, 0);	/* if not, the timer tries again */
	}
}

static void
take_answers(mg_transport *t, int64_t now, mg_transport_link_cb cb, void *arg)
{
	mg_host_addresses found;
	char		reason[MG_REASON_BYTES_MAX];
	int			peer;

	while (mg_resolver_next(t->resolver, &peer, &found, reason))
	{
		peer_slot  *slot = &t->peers[peer];

		if (peer == OWN_NAME_ASKER)
			follow_own_name(t, &found, now);
		else if (found.n > 0)
		{
			bool		was_up = slot->up;

			take_addresses(t, peer, &found, now);
			if (was_up && !slot->up)
				cb(arg, peer, false);
		}
		else if (!slot->told)
		{
			slot->told = true;
			say(t, now, "could not resolve host \"%s\": %s; %s", slot->name, reason,
				slot->addresses.n > 0 ? "using the last known address" : "no address is known");
		}
	}
}

/* Peers whose names are to be looked up, or whose next address is to be tried, or the only one anew. */
static void
tend_names(mg_transport *t, int64_t now)
{
	int64_t		try_address_us = t->limits.connect_ms * INT64_C(1500);	/* more than one attempt */
	bool		down = false;
	uint64_t	ticks;

	(void) !read(t->timer, &ticks, sizeof(ticks));
	for (int i = 0; i < MG_TRANSPORT_PEERS_MAX; i++)
	{
		peer_slot  *slot = &t->peers[i];

		if (slot->up || (slot->name[0] == '\0' && (slot->dialed || slot->addresses.n == 0)))
			continue;
		down = true;
		if (slot->name[0] != '\0' && now >= slot->ask_at_us)
			ask(t, i, now);
		if (slot->addresses.n > 0 &&
			(!slot->dialed || (slot->addresses.n > 1 && now - slot->current_since_us >= try_address_us)))
			(void) dial(t, i, !slot->dialed ? slot->current : (slot->current + 1) % slot->addresses.n);
	}
	run_timer(t, down);
}

static void
name_link_changed(mg_transport *t, int peer, bool up)
{
	peer_slot  *slot = &t->peers[peer];
	int64_t		now;

	if (slot->name[0] == '\0')
		return;
	now = mg_clock_monotonic_us();
	slot->current_since_us = now;
	if (up)
	{
		mg_resolver_worked(t->resolver, slot->name, slot->addresses.list[slot->current].text);
		return;
	}
	slot->ask_pause_us = 0;
	ask(t, peer, now);
}

void
mg_transport_know(mg_transport *t, const mg_credentials *credentials)
{
	mg_keyring_know(t->keyring, credentials);
	if (t->plain != NULL)
		mg_plain_keys_changed(t->plain);
}

static int
rekey_ms(const mg_transport *t)
{
	return 2 * t->limits.connect_ms;
}

/*
 * TCP doubles its pause after each lost retransmission, so a connection can stay silent for twice
 * as long as its network was down.  New connections are attempted at a steady rate instead.
 */
static void
replace_stalled(mg_transport *t, int64_t now)
{
	if (now < t->stall_check_us)
		return;
	t->stall_check_us = now + STALL_CHECK_US;
	for (int i = 0; i < MG_TRANSPORT_PEERS_MAX; i++)
		if (t->plain != NULL ? mg_plain_is_stalled(t->plain, i) : mg_zeromq_is_stalled(t->zeromq, i))
			mg_transport_redial(t, i);
}

/* ZeroMQ cannot change the key of a bound socket. */
mg_status
mg_transport_rekey(mg_transport *t, const uint8_t secret[MG_KEY_BYTES], char reason[MG_REASON_BYTES_MAX])
{
	bool		is_plain = t->plain != NULL;
	mg_status	status;

	mg_plain_close(t->plain);
	mg_zeromq_close(t->zeromq);
	mg_keyring_set_secret(t->keyring, secret);
	t->plain = NULL;
	t->zeromq = NULL;
	status = open_carrier(t, is_plain, NULL, &t->listen, reason);
	for (int i = 0; status == MG_OK && i < MG_TRANSPORT_PEERS_MAX; i++)
	{
		if (t->peers[i].up)
			defer_loss(t, i, rekey_ms(t));
		if (t->peers[i].dialed && !dial(t, i, t->peers[i].current))
			run_timer(t, true);
	}
	return status;
}

/* One system call tells of all that there is. */
static void
look(mg_transport *t)
{
	struct epoll_event ready[EVENTS_AT_ONCE];
	int			n = epoll_wait(t->fd, ready, EVENTS_AT_ONCE, 0);

	for (int k = 0; k < n; k++)
	{
		uint32_t	number = ready[k].data.u32;

		if (number < NUMBER_CARRIER)
			t->names_due = true;
		else if (t->plain != NULL)
			mg_plain_event(t->plain, number, ready[k].events);
		else
			mg_zeromq_event(t->zeromq, number);
	}
}

void
mg_transport_links(mg_transport *t, mg_transport_link_cb cb, void *arg)
{
	int64_t		now = mg_clock_monotonic_us();
	int			peer;
	bool		up;

	if (!t->fresh)
		look(t);
	t->fresh = false;
	while (t->plain != NULL ? mg_plain_next_link(t->plain, &peer, &up) : mg_zeromq_next_link(t->zeromq, &peer, &up))
	{
		t->peers[peer].up = up;
		name_link_changed(t, peer, up);
		t->lost &= ~(UINT32_C(1) << peer);
		if (!up && mg_keyring_has_two_keys(t->keyring, peer))
			defer_loss(t, peer, rekey_ms(t));
		else
			cb(arg, peer, up);
	}
	for (uint32_t left = t->lost; left != 0; left &= left - 1)
	{
		peer = __builtin_ctz(left);
		if (now < t->peers[peer].lost_at_us)
			continue;
		t->lost &= ~(UINT32_C(1) << peer);
		cb(arg, peer, false);
	}
	replace_stalled(t, now);
	check_own_name(t, now);
	if (t->names_due)
	{
		/* Behind all events: a link that has just come up is left alone. */
		t->names_due = false;
		take_answers(t, now, cb, arg);
		tend_names(t, now);
	}
}

/* ---- frames ---- */

/* To a link that is not reported up nothing is sent, though it may be there already. */
static mg_status
send_to(mg_transport *t, int peer, const void *bytes, size_t len)
{
	mg_status	status = !t->peers[peer].up ? MG_E_NOT_FOUND :
		t->plain != NULL ? mg_plain_send(t->plain, peer, bytes, len) : mg_zeromq_send(t->zeromq, peer);

	if (status == MG_OK)
	{
		t->stats.frames_sent++;
		t->stats.bytes_sent += len;
	}
	else if (status == MG_E_FULL)
		t->stats.frames_refused++;
	else if (status == MG_E_NOT_FOUND)
		t->stats.frames_unlinked++;
	return status;
}

mg_status
mg_transport_send(mg_transport *t, int peer, const void *bytes, size_t len)
{
	MG_ASSERT(peer >= 0 && peer < MG_TRANSPORT_PEERS_MAX);
	if (!t->peers[peer].dialed)
		return MG_E_NOT_FOUND;
	if (len > t->frame_bytes_max)
		return MG_E_TOO_BIG;
	if (t->zeromq != NULL && !mg_zeromq_load(t->zeromq, bytes, len))
		return MG_E_IO;
	return send_to(t, peer, bytes, len);
}

uint32_t
mg_transport_send_many(mg_transport *t, uint32_t peers, const void *bytes, size_t len)
{
	uint32_t	queued = 0;

	if (len > t->frame_bytes_max || (t->zeromq != NULL && !mg_zeromq_load(t->zeromq, bytes, len)))
		return 0;
	for (int i = 0; i < MG_TRANSPORT_PEERS_MAX; i++)
		if ((peers & UINT32_C(1) << i) != 0 && t->peers[i].dialed && send_to(t, i, bytes, len) == MG_OK)
			queued |= UINT32_C(1) << i;
	return queued;
}

const mg_known_peer *
mg_transport_sender(const mg_transport *t)
{
	return t->plain != NULL ? mg_plain_sender(t->plain) : mg_zeromq_sender(t->zeromq);
}

const mg_known_peer *
mg_transport_answerer(const mg_transport *t, int peer)
{
	return t->peers[peer].up ? mg_keyring_answerer(t->keyring, peer) : NULL;
}

uint32_t
mg_transport_arbitrators(const mg_transport *t)
{
	return mg_keyring_arbitrators(t->keyring);
}

void
mg_transport_set_primary(mg_transport *t, bool is_primary)
{
	mg_keyring_set_primary(t->keyring, is_primary);
}

int
mg_transport_next_refusal(mg_transport *t)
{
	return mg_keyring_next_refusal(t->keyring);
}

static bool
take_frame(mg_transport *t, const void **bytes, size_t *len)
{
	if (!(t->plain != NULL ? mg_plain_receive(t->plain, bytes, len) : mg_zeromq_receive(t->zeromq, bytes, len)))
		return false;
	t->stats.frames_received++;
	t->stats.bytes_received += *len;
	return true;
}

void
mg_transport_is_quiet(mg_transport *t)
{
	t->looked = true;
}

/* The descriptor goes on telling of what comes later: one look is enough for all that is there. */
bool
mg_transport_receive(mg_transport *t, const void **bytes, size_t *len)
{
	if (take_frame(t, bytes, len))
		return true;
	if (!t->looked)
	{
		look(t);
		t->looked = true;
		if (take_frame(t, bytes, len))
			return true;
	}
	t->looked = false;
	t->fresh = true;
	return false;
}

void
mg_transport_get_stats(const mg_transport *t, mg_transport_stats *stats)
{
	*stats = t->stats;
}
