/*
 * pg/config/resources.c - see resources.h.
 *
 * Each check repeats a condition under which the postmaster exits.  Relative paths work because
 * all server processes run in the data directory.
 */
#include "postgres.h"

#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

#include "postmaster/postmaster.h"
#include "storage/fd.h"
#include "utils/builtins.h"
#include "utils/varlena.h"

#include "pg/config/files.h"
#include "pg/config/resources.h"

static List *
elements(const List *config, const char *name)
{
	List	   *list = NIL;

	(void) SplitDirectoriesString(pstrdup(mgrepl_config_string(config, name)), ',', &list);
	return list;
}

static bool
is_on(const List *config, const char *name)
{
	const char *value = mgrepl_config_value(config, name);
	bool		result;

	return value != NULL && parse_bool(value, &result) && result;
}

bool
mgrepl_config_can_bind(const char *host, int port)
{
	struct addrinfo hints = {.ai_flags = AI_PASSIVE,.ai_socktype = SOCK_STREAM};
	struct addrinfo *found;
	bool		is_bound = false;
	int			on = 1;

	if (getaddrinfo(strcmp(host, "*") == 0 ? NULL : host, psprintf("%d", port), &hints,
					&found) != 0)
		return false;
	for (const struct addrinfo *at = found; at != NULL && !is_bound; at = at->ai_next)
	{
		int			fd = socket(at->ai_family, SOCK_STREAM, 0);

		if (fd < 0)
			continue;
		is_bound = setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
			bind(fd, at->ai_addr, at->ai_addrlen) == 0;
		close(fd);
	}
	freeaddrinfo(found);
	return is_bound;
}

/* One usable address is enough.  The running server holds its own port, so any other is tried. */
static const char *
check_addresses(const List *config)
{
	List	   *hosts = elements(config, "listen_addresses");
	const char *value = mgrepl_config_value(config, "port");
	int			port;
	ListCell   *cell;

	if (value == NULL || !parse_int(value, &port, 0, NULL))
		port = DEF_PGPORT;
	foreach(cell, hosts)
		if (mgrepl_config_can_bind(lfirst(cell),
								   port == PostPortNumber || value == NULL ? 0 : port))
			return NULL;
	return hosts == NIL ? NULL : psprintf("it could not listen on \"%s\" with port %d",
										  mgrepl_config_string(config, "listen_addresses"), port);
}

bool
mgrepl_config_can_use_directory(const char *directory)
{
	char	   *parent = pstrdup(directory);

	if (access(directory, F_OK) == 0)
		return access(directory, W_OK | X_OK) == 0;
	get_parent_directory(parent);
	return access(parent[0] != '\0' ? parent : ".", W_OK | X_OK) == 0;
}

static const char *
check_paths(const List *config)
{
	const char *hba_file = mgrepl_config_value(config, "hba_file");
	const char *log_directory = mgrepl_config_string(config, "log_directory");
	ListCell   *cell;

	foreach(cell, elements(config, "unix_socket_directories"))
	{
		const char *directory = lfirst(cell);

		if (directory[0] != '@' && access(directory, W_OK | X_OK) != 0)
			return psprintf("it could not create a socket in \"%s\": %m", directory);
	}
	if (hba_file != NULL && is_absolute_path(hba_file) && access(hba_file, R_OK) != 0)
		return psprintf("it could not read \"%s\": %m", hba_file);
	if (is_on(config, "logging_collector") && !mgrepl_config_can_use_directory(log_directory))
		return psprintf("it could not create a log file in \"%s\": %m", log_directory);
	return NULL;
}

/* Returns the size of the kernel's pools of huge pages, or -1 if it is unknown. */
static long
huge_pages_mb(void)
{
	FILE	   *file = AllocateFile("/proc/meminfo", "r");
	char		line[128];
	long		size_mb = -1;

	if (file == NULL)
		return -1;
	while (fgets(line, sizeof(line), file) != NULL)
		if (strncmp(line, "Hugetlb:", strlen("Hugetlb:")) == 0)
			size_mb = strtol(line + strlen("Hugetlb:"), NULL, 10) / 1024;
	FreeFile(file);
	return size_mb;
}

const char *
mgrepl_config_missing_resource(const List *config, long memory_mb)
{
	long		huge_mb = is_on(config, "huge_pages") ? huge_pages_mb() : -1;
	const char *problem = check_paths(config);

	if (huge_mb >= 0 && huge_mb < memory_mb)
		return psprintf("it needs %ld MB of huge pages, and the machine has %ld MB", memory_mb,
						huge_mb);
	return problem != NULL ? problem : check_addresses(config);
}
