/*
 * host/os/listeners.c - see listeners.h.
 */
#include "host/os/listeners.h"

#include <limits.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define MAX_LISTENER_FD		1024	/* a server opens its listeners first */

#ifndef SO_BINDTOIFINDEX
#define SO_BINDTOIFINDEX	62		/* missing in the headers of Linux 4 */
#endif

void
mg_listeners_refuse(void)
{
	const int	no_interface = INT_MAX;

	for (int fd = 0; fd < MAX_LISTENER_FD; fd++)
	{
		struct sockaddr_un address = {0};
		socklen_t	address_size = sizeof(address);
		int			listens = 0;
		socklen_t	size = sizeof(listens);

		if (getsockopt(fd, SOL_SOCKET, SO_ACCEPTCONN, &listens, &size) != 0 || listens == 0 ||
			getsockname(fd, (struct sockaddr *) &address, &address_size) != 0)
			continue;
		if (address.sun_family == AF_UNIX)
			(void) unlink(address.sun_path);
		else
			(void) setsockopt(fd, SOL_SOCKET, SO_BINDTOIFINDEX, &no_interface, sizeof(int));
	}
}
