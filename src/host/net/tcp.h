/*
 * host/net/tcp.h - the kernel's sockets, as host/net/plain.c wants them: none blocks, and none is
 * left to a child process.  Addresses are numeric, so no name server is asked.
 */
#ifndef MG_HOST_TCP_H
#define MG_HOST_TCP_H

#include "host/net/endpoint.h"

#define MG_TCP_BACKLOG	512		/* connections that wait in the kernel until they are accepted */

/* The kernel ends a connection whose peer has taken nothing for so long, also if that one only does not read.  Only tests change it. */
extern int	mg_tcp_unacknowledged_ms;

/* Does the kernel support IPv6?  If so, one socket can listen on all addresses of both families. */
extern bool mg_tcp_has_ipv6(void);

/* A socket that listens, and the port really bound.  -1: errno says why. */
extern int	mg_tcp_listen(const mg_host_port *at, int *port);

/* Sends without delay, and finds out by itself when the other end is gone without a word. */
extern void mg_tcp_tune(int fd);

/* Of a socket that has become writable behind connect(). */
extern bool mg_tcp_is_connected(int fd);

/* The other end, for the log. */
extern void mg_tcp_peer_address(int fd, char address[MG_ADDRESS_BYTES_MAX]);

#endif							/* MG_HOST_TCP_H */
