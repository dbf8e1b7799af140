/*
 * host/net/tcp.h - the kernel's sockets, as host/net/plain.c wants them: none blocks, and none is
 * left to a child process.  Addresses are numeric, so no name server is asked.
 */
#ifndef MG_HOST_TCP_H
#define MG_HOST_TCP_H

#include <sys/types.h>

#include "host/net/endpoint.h"

#define MG_TCP_BACKLOG	512		/* connections that wait in the kernel until they are accepted */

/* Probes of an idle connection.  Their number does not matter beside TCP_USER_TIMEOUT. */
#define MG_TCP_PROBE_IDLE_S		2
#define MG_TCP_PROBE_EVERY_S	1

/* See mg_tcp_is_stalled(). */
#define MG_TCP_STALL_MS			3000

/* The time limits of both carriers */
typedef struct mg_tcp_limits
{
	int			silence_ms;		/* the kernel ends a connection whose peer takes nothing so long */
	int			connect_ms;		/* then another attempt replaces the present one */
	int			handshake_ms;	/* likewise */
} mg_tcp_limits;

/* Derives them from the longest silence that the failure detector tolerates. */
extern mg_tcp_limits mg_tcp_limits_for(int64_t silence_ms);

/* Does the kernel support IPv6?  If so, one socket can listen on all addresses of both families. */
extern bool mg_tcp_has_ipv6(void);

/* A socket that listens, and the port really bound.  -1: errno says why. */
extern int	mg_tcp_listen(const mg_host_port *at, int *port);

/* Sends without delay, and finds out by itself when the other end is gone without a word. */
extern void mg_tcp_tune(int fd, const mg_tcp_limits *limits);

/*
 * Has the other machine acknowledged nothing for MG_TCP_STALL_MS, despite repeated attempts?  False
 * for a slow link, for a process that only does not read, and for an invalid descriptor.
 */
extern bool mg_tcp_is_stalled(int fd);

/* Of a socket that has become writable behind connect(). */
extern bool mg_tcp_is_connected(int fd);

/*
 * Is the other end of this connection a socket on this machine that this user has opened?  False
 * also if it is closed or not accepted yet, or if the kernel does not tell.
 */
extern bool mg_tcp_peer_is_user(int fd, uid_t user);

/* The local port of a socket; 0 for any other descriptor. */
extern int	mg_tcp_local_port(int fd);

/* The other end, for the log. */
extern void mg_tcp_peer_address(int fd, char address[MG_ADDRESS_BYTES_MAX]);

#endif							/* MG_HOST_TCP_H */
