/*
 * pg/util/own_server.c - see own_server.h.
 */
#include "postgres.h"

#include <unistd.h>

#include "common/ip.h"
#include "postmaster/postmaster.h"
#include "utils/pidfile.h"

#include "pg/util/own_server.h"

char *
mgrepl_own_server_line(int number)
{
	char	   *line = palloc(MAXPGPATH + 2);
	FILE	   *file = fopen("postmaster.pid", "re");
	int			n = 0;

	while (file != NULL && n < number && fgets(line, MAXPGPATH + 2, file) != NULL)
		n++;
	if (file != NULL)
		(void) fclose(file);
	line[n == number ? strcspn(line, "\n") : 0] = '\0';
	return line;
}

/* Returns NULL if the server has no socket.  *family receives what frees the result. */
static struct addrinfo *
find_address(int *family)
{
	const char *directory = mgrepl_own_server_line(LOCK_FILE_LINE_SOCKET_DIR);
	const char *host = mgrepl_own_server_line(LOCK_FILE_LINE_LISTEN_ADDR);
	struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	struct addrinfo *found = NULL;
	char		service[MAXPGPATH];

	if (directory[0] != '\0')
	{
		hints.ai_family = AF_UNIX;
		UNIXSOCK_PATH(service, PostPortNumber, directory);
	}
	else if (host[0] != '\0')
		snprintf(service, sizeof(service), "%d", PostPortNumber);
	else
		return NULL;
	*family = hints.ai_family;
	if (directory[0] != '\0' || strcmp(host, "*") == 0)
		host = NULL;			/* for TCP, this means the loopback address */
	return pg_getaddrinfo_all(host, service, &hints, &found) == 0 ? found : NULL;
}

int
mgrepl_own_server_connect(void)
{
	int			family = AF_UNSPEC;
	struct addrinfo *address = find_address(&family);
	int			fd;
	int			error = 0;

	if (address == NULL)
	{
		errno = EADDRNOTAVAIL;
		return -1;
	}
	fd = socket(address->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd < 0 || (connect(fd, address->ai_addr, address->ai_addrlen) != 0 && errno != EINPROGRESS))
		error = errno;
	pg_freeaddrinfo_all(family, address);
	if (error == 0)
		return fd;
	if (fd >= 0)
		(void) close(fd);
	errno = error;
	return -1;
}
