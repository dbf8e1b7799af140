/*
 * host/net/visitors.h - connections that others have made to ZeroMQ's socket: how many
 * there may be, and how much may be under way on them.
 *
 * Whoever reaches the port can open connections as fast as it likes, also where keys
 * are in use, and each takes a descriptor and memory.  ZeroMQ has no limit for them:
 * without one a process has no descriptor left for its log, and its members cannot
 * connect.  So the one that has said nothing for longest makes room for the next.  A
 * member that is cut off in the crowd connects again at once, and speaks.
 *
 * ZeroMQ gathers all parts of a message before it shows any, however many there are.
 * The kernel knows how much has come on a connection: one on which far more came than
 * the largest frame has, and no message ended, is cut.
 *
 * Owner: one thread, no locks.  ZeroMQ's thread owns the descriptors, and its news of
 * them come late.  What is closed here is therefore the connection and not the
 * descriptor, and only while that is still the same socket.
 */
#ifndef MG_HOST_VISITORS_H
#define MG_HOST_VISITORS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "host/net/tcp.h"

#define MG_VISITORS_SILENT_MAX	256
#define MG_VISITORS_MAX			320	/* with those that have spoken */
#define MG_VISITORS_LOOK_MS		250	/* how often mg_visitors_look is to be called */

typedef struct mg_visitors
{
	int			n;
	int			silent;			/* so many of them have said nothing */
	struct
	{
		int			fd;
		bool		heard;		/* a message has come ... */
		bool		heard_lately;	/* ... since the last look */
		uint64_t	socket;		/* its number in the kernel: descriptors are used again */
		uint64_t	bytes;		/* that had come when it was looked at, and had been heard since */
	}			list[MG_VISITORS_MAX];	/* the oldest first */
} mg_visitors;

extern void mg_visitors_came(mg_visitors *v, int fd);
extern void mg_visitors_left(mg_visitors *v, int fd);

/* A whole message has come from it. */
extern void mg_visitors_heard(mg_visitors *v, int fd);

/* When all messages that are whole have been taken.  Cuts those whose message has no end. */
extern void mg_visitors_look(mg_visitors *v, size_t frame_bytes_max);

/* Connections of other users that ZeroMQ may not have closed yet.  All zero is the empty list. */
typedef struct mg_intruders
{
	size_t		n;
	size_t		cap;			/* at most twice the limit on descriptors */
	struct
	{
		int			fd;
		uint64_t	socket;		/* as in mg_visitors */
	}		   *list;
} mg_intruders;

/*
 * Shuts down and lists a connection to this port, unless its other end is known to belong to the
 * user.  Returns true if it has done so, and sets "address" for the log.
 */
extern bool mg_intruders_catch(mg_intruders *intruders, int fd, int port, uid_t user,
							   char address[MG_ADDRESS_BYTES_MAX]);

/* Forgets the connections that are closed.  Returns true if one is still open. */
extern bool mg_intruders_remain(mg_intruders *intruders);
extern void mg_intruders_free(mg_intruders *intruders);

#endif							/* MG_HOST_VISITORS_H */
