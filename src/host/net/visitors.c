/*
 * host/net/visitors.c - see visitors.h.
 */
#include "host/net/visitors.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "core/base.h"

#define FRAMES_UNDER_WAY_MAX	8	/* of the largest size, on all connections together */

/* 0: it is no socket (any more). */
static uint64_t
socket_of(int fd)
{
	struct stat st;

	return fstat(fd, &st) == 0 && S_ISSOCK(st.st_mode) ? (uint64_t) st.st_ino : 0;
}

static void
take_out(mg_visitors *v, int i)
{
	v->silent -= !v->list[i].heard;
	v->n--;
	memmove(&v->list[i], &v->list[i + 1], (size_t) (v->n - i) * sizeof(v->list[0]));
}

static void
cut(mg_visitors *v, int i)
{
	if (socket_of(v->list[i].fd) == v->list[i].socket)
		(void) shutdown(v->list[i].fd, SHUT_RDWR);
	take_out(v, i);
}

static int
find(const mg_visitors *v, int fd)
{
	for (int i = 0; i < v->n; i++)
		if (v->list[i].fd == fd)
			return i;
	return -1;
}

void
mg_visitors_left(mg_visitors *v, int fd)
{
	int			i = find(v, fd);

	if (i >= 0)
		take_out(v, i);
}

void
mg_visitors_heard(mg_visitors *v, int fd)
{
	int			i = find(v, fd);

	if (i < 0)
		return;
	v->silent -= !v->list[i].heard;
	v->list[i].heard = v->list[i].heard_lately = true;
}

void
mg_visitors_came(mg_visitors *v, int fd)
{
	uint64_t	socket = socket_of(fd);

	mg_visitors_left(v, fd);
	if (socket == 0)
		return;					/* gone already */
	if (v->silent == MG_VISITORS_SILENT_MAX || v->n == MG_VISITORS_MAX)
	{
		int			i = 0;

		while (v->silent > 0 && v->list[i].heard)
			i++;
		cut(v, i);
	}
	memset(&v->list[v->n], 0, sizeof(v->list[0]));
	v->list[v->n].fd = fd;
	v->list[v->n++].socket = socket;
	v->silent++;
}

static uint64_t
bytes_received(int fd)
{
	struct tcp_info info = {0};
	socklen_t	len = sizeof(info);

	return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 ? info.tcpi_bytes_received : 0;
}

void
mg_visitors_look(mg_visitors *v, size_t frame_bytes_max)
{
	uint64_t	all = 0;

	for (int i = 0; i < v->n;)
	{
		uint64_t	bytes = bytes_received(v->list[i].fd);
		uint64_t	under_way;

		if (v->list[i].heard_lately || bytes < v->list[i].bytes)
			v->list[i].bytes = bytes;
		v->list[i].heard_lately = false;
		under_way = bytes - v->list[i].bytes;
		if (under_way > 2 * frame_bytes_max || all + under_way > FRAMES_UNDER_WAY_MAX * frame_bytes_max)
			cut(v, i);
		else
		{
			all += under_way;
			i++;
		}
	}
}

bool
mg_intruders_remain(mg_intruders *intruders)
{
	size_t		kept = 0;

	for (size_t i = 0; i < intruders->n; i++)
		if (socket_of(intruders->list[i].fd) == intruders->list[i].socket)
			intruders->list[kept++] = intruders->list[i];
	intruders->n = kept;
	return kept > 0;
}

bool
mg_intruders_catch(mg_intruders *intruders, int fd, int port, uid_t user,
				   char address[MG_ADDRESS_BYTES_MAX])
{
	uint64_t	socket = socket_of(fd);

	/* If the descriptor has been closed or reused, the connection can do no harm. */
	if (socket == 0 || mg_tcp_local_port(fd) != port || mg_tcp_peer_is_user(fd, user) ||
		socket_of(fd) != socket)
		return false;
	mg_tcp_peer_address(fd, address);
	(void) shutdown(fd, SHUT_RDWR);
	if (intruders->n == intruders->cap)
		(void) mg_intruders_remain(intruders);
	if (intruders->n == intruders->cap)
	{
		size_t		cap = intruders->cap * 2 + 1;

		intruders->list = mg_realloc(intruders->list, cap * sizeof(intruders->list[0]));
		intruders->cap = cap;
	}
	intruders->list[intruders->n].fd = fd;
	intruders->list[intruders->n++].socket = socket;
	return true;
}

void
mg_intruders_free(mg_intruders *intruders)
{
	mg_free(intruders->list);
	*intruders = (mg_intruders) {0};
}
