/*
 * host/net/tcp.c - see tcp.h.
 */
#include "host/net/tcp.h"

#include <errno.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define SILENCE_MIN_MS		5000
#define CONNECT_MIN_MS		1000
#define CONNECT_MAX_MS		3000	/* later SYN packets are too far apart for a prompt recovery */
#define CONNECTS_PER_SILENCE	10
#define HANDSHAKE_ROUND_TRIPS	5
#define STALL_ATTEMPTS		2

_Static_assert(MG_TCP_STALL_MS < SILENCE_MIN_MS, "a stall is noticed before the kernel gives up");

static int
clamp(int64_t value, int least, int most)
{
	return value < least ? least : value > most ? most : (int) value;
}

mg_tcp_limits
mg_tcp_limits_for(int64_t silence_ms)
{
	int			connect_ms = clamp(silence_ms / CONNECTS_PER_SILENCE, CONNECT_MIN_MS, CONNECT_MAX_MS);

	return (mg_tcp_limits) {
		.silence_ms = clamp(silence_ms, SILENCE_MIN_MS, INT32_MAX),
		.connect_ms = connect_ms,
		.handshake_ms = HANDSHAKE_ROUND_TRIPS * connect_ms
	};
}

static bool
set(int fd, int level, int option, int value)
{
	return setsockopt(fd, level, option, &value, sizeof(value)) == 0;
}

bool
mg_tcp_has_ipv6(void)
{
	int			fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (fd >= 0)
		close(fd);
	return fd >= 0;
}

int
mg_tcp_listen(const mg_host_port *at, int *port)
{
	bool		any = strcmp(at->host, "*") == 0;	/* all addresses of both kinds, if this machine has both */
	struct addrinfo hints = {.ai_family = at->ipv6 || (any && mg_tcp_has_ipv6()) ? AF_INET6 : AF_INET, .ai_socktype = SOCK_STREAM,
	.ai_flags = AI_PASSIVE | AI_NUMERICHOST | AI_NUMERICSERV};
	struct sockaddr_storage bound;
	socklen_t	bound_len = sizeof(bound);
	struct addrinfo *found;
	char		service[16];
	bool		ok;
	int			saved;
	int			fd;

	snprintf(service, sizeof(service), "%d", at->port);
	if (getaddrinfo(any ? NULL : at->host, service, &hints, &found) != 0)
	{
		errno = EADDRNOTAVAIL;
		return -1;
	}
	fd = socket(found->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	ok = fd >= 0 && set(fd, SOL_SOCKET, SO_REUSEADDR, 1) &&
		(found->ai_family != AF_INET6 || set(fd, IPPROTO_IPV6, IPV6_V6ONLY, 0)) &&
		bind(fd, found->ai_addr, found->ai_addrlen) == 0 &&
		listen(fd, MG_TCP_BACKLOG) == 0 &&
		getsockname(fd, (struct sockaddr *) &bound, &bound_len) == 0;
	saved = errno;
	freeaddrinfo(found);
	if (ok)
		*port = ntohs(bound.ss_family == AF_INET6 ? ((struct sockaddr_in6 *) &bound)->sin6_port : ((struct sockaddr_in *) &bound)->sin_port);
	else if (fd >= 0)
		close(fd);
	errno = saved;
	return ok ? fd : -1;
}

void
mg_tcp_tune(int fd, const mg_tcp_limits *limits)
{
	(void) set(fd, IPPROTO_TCP, TCP_NODELAY, 1);
	(void) set(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, limits->silence_ms);
	(void) set(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
	(void) set(fd, IPPROTO_TCP, TCP_KEEPIDLE, MG_TCP_PROBE_IDLE_S);
	(void) set(fd, IPPROTO_TCP, TCP_KEEPINTVL, MG_TCP_PROBE_EVERY_S);
}

/* The kernel counts probes instead of retransmissions if the connection is idle or has no route. */
bool
mg_tcp_is_stalled(int fd)
{
	struct tcp_info info = {0};
	socklen_t	len = sizeof(info);

	return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 &&
		info.tcpi_state == TCP_ESTABLISHED && info.tcpi_last_ack_recv >= MG_TCP_STALL_MS &&
		(info.tcpi_retransmits >= STALL_ATTEMPTS || info.tcpi_probes >= STALL_ATTEMPTS);
}

bool
mg_tcp_is_connected(int fd)
{
	int			error = 0;
	socklen_t	len = sizeof(error);

	return getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &len) == 0 && error == 0;
}

void
mg_tcp_peer_address(int fd, char address[MG_ADDRESS_BYTES_MAX])
{
	struct sockaddr_storage from;
	socklen_t	len = sizeof(from);

	if (getpeername(fd, (struct sockaddr *) &from, &len) != 0 ||
		getnameinfo((struct sockaddr *) &from, len, address, MG_ADDRESS_BYTES_MAX, NULL, 0, NI_NUMERICHOST) != 0)
		strcpy(address, "an unknown address");
}

/* Returns the port, in network byte order, and copies the address.  0: it is no IP socket. */
static uint16_t
split_address(const struct sockaddr_storage *from, uint32_t address[4])
{
	const struct sockaddr_in *v4 = (const struct sockaddr_in *) from;
	const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *) from;

	if (from->ss_family == AF_INET)
	{
		memcpy(address, &v4->sin_addr, sizeof(v4->sin_addr));
		return v4->sin_port;
	}
	if (from->ss_family != AF_INET6)
		return 0;
	memcpy(address, &v6->sin6_addr, sizeof(v6->sin6_addr));
	return v6->sin6_port;
}

int
mg_tcp_local_port(int fd)
{
	struct sockaddr_storage own;
	socklen_t	len = sizeof(own);
	uint32_t	address[4];

	return getsockname(fd, (struct sockaddr *) &own, &len) == 0 ? ntohs(split_address(&own, address)) : 0;
}

/* Looks up one TCP socket of this network namespace; see sock_diag(7). */
static bool
find_socket(uint8_t family, const struct inet_diag_sockid *id, struct inet_diag_msg *found)
{
	struct
	{
		struct nlmsghdr header;
		struct inet_diag_req_v2 body;
	}			request = {
		.header = {.nlmsg_len = sizeof(request),.nlmsg_type = SOCK_DIAG_BY_FAMILY,.nlmsg_flags = NLM_F_REQUEST},
		.body = {.sdiag_family = family,.sdiag_protocol = IPPROTO_TCP,.idiag_states = UINT32_MAX,.id = *id}
	};
	struct
	{
		struct nlmsghdr header;
		struct inet_diag_msg body;
	}			reply;
	int			fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_SOCK_DIAG);
	bool		ok;

	if (fd < 0)
		return false;

	/* The kernel has queued its reply when send() returns. */
	ok = send(fd, &request, sizeof(request), 0) == (ssize_t) sizeof(request) &&
		recv(fd, &reply, sizeof(reply), 0) == (ssize_t) sizeof(reply) &&
		reply.header.nlmsg_type == SOCK_DIAG_BY_FAMILY;
	close(fd);
	if (ok)
		*found = reply.body;
	return ok;
}

bool
mg_tcp_peer_is_user(int fd, uid_t user)
{
	struct sockaddr_storage own;
	struct sockaddr_storage peer;
	socklen_t	own_len = sizeof(own);
	socklen_t	peer_len = sizeof(peer);
	struct inet_diag_sockid id = {.idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}};
	struct inet_diag_msg found;

	if (getsockname(fd, (struct sockaddr *) &own, &own_len) != 0 ||
		getpeername(fd, (struct sockaddr *) &peer, &peer_len) != 0)
		return false;
	id.idiag_sport = split_address(&peer, id.idiag_src);
	id.idiag_dport = split_address(&own, id.idiag_dst);

	/* The lookup falls back to a listener, and a socket without a descriptor has no owner. */
	return find_socket((uint8_t) own.ss_family, &id, &found) && found.idiag_state == TCP_ESTABLISHED &&
		found.idiag_inode != 0 && found.idiag_uid == user;
}
