/*
 * cli/place.c - see place.h.
 *
 * The new server's files move in from NEW_DIR, and back there for their removal.  So whenever the
 * command is killed, either the request file or that directory shows that they are not the user's.
 */
#include "cli/place.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/supervisor.h"
#include "host/log/home.h"
#include "host/net/credentials.h"
#include "sst/join_request.h"

/* Base backups omit these subdirectories of the data directory. */
#define UNUSED_DIR	"pgsql_tmp.mgrepl_unused"
#define NEW_DIR		"pgsql_tmp.mgrepl_new"

/* This file exists while a state transfer is unfinished; see pg/sst/swap.h. */
#define JOURNAL_FILE	"pgsql_tmp.mgrepl_journal"

static bool
keep_version(void *arg, char *line)
{
	int		   *major = arg;
	const char *number = strpbrk(line, "0123456789");

	if (strncmp(line, "postgres (PostgreSQL)", 21) == 0 && number != NULL)
		*major = (int) strtol(number, NULL, 10);
	return true;
}

int
cli_place_major(const char *bindir)
{
	char		path[CLI_PATH_MAX];
	int			major = 0;
	mg_program	version = {.path = path,.on_line = keep_version,.arg = &major};

	cli_find_program(bindir, "postgres", path);
	mg_program_add(&version, "-V");
	if (mg_program_run(&version) == 0 && major > 0)
		return major;
	cli_error("could not execute the PostgreSQL server \"%s\"", path);
	cli_hint("Install it, or specify its directory with --bindir.");
	return 0;
}

/* ---- the entries of a directory ---- */

static int
is_server_entry(const struct dirent *entry)
{
	static const char *const others[] = {".", "..", UNUSED_DIR, NEW_DIR, MG_OWN_KEY_FILE,
	"lost+found"};

	for (size_t i = 0; i < lengthof(others); i++)
		if (strcmp(entry->d_name, others[i]) == 0)
			return false;
	return true;
}

static bool
move_entry(const char *from, const char *to, const char *name)
{
	char		old[2 * CLI_PATH_MAX];
	char		new[2 * CLI_PATH_MAX];

	snprintf(old, sizeof(old), "%s/%s", from, name);
	snprintf(new, sizeof(new), "%s/%s", to, name);
	if (rename(old, new) == 0)
		return true;
	cli_error("could not rename \"%s\" to \"%s\": %m", old, new);
	return false;
}

/* Moves a server's files to another directory.  After a failure, those already moved go back. */
static bool
move_entries(const char *from, const char *to)
{
	struct dirent **entries;
	int			n = scandir(from, &entries, is_server_entry, alphasort);
	int			moved = 0;

	if (n < 0)
	{
		cli_error("could not open directory \"%s\": %m", from);
		return false;
	}
	while (moved < n && move_entry(from, to, entries[moved]->d_name))
		moved++;
	for (int i = 0; i < n; i++)
	{
		if (moved < n && i < moved)
			(void) move_entry(to, from, entries[i]->d_name);
		free(entries[i]);
	}
	free(entries);
	return moved == n;
}

static bool
move_into(const cli_server *server, const char *subdirectory)
{
	char		path[CLI_PATH_MAX];

	if (mkdir(cli_server_path(server, subdirectory, path), 0700) == 0 || errno == EEXIST)
		return move_entries(server->pgdata, path);
	cli_error("could not create directory \"%s\": %m", path);
	return false;
}

/* ---- what the directory holds ---- */

static bool
has_only_key(const cli_server *server)
{
	struct dirent **entries;
	int			n = scandir(server->pgdata, &entries, is_server_entry, alphasort);

	for (int i = 0; i < n; i++)
		free(entries[i]);
	if (n >= 0)
		free(entries);
	return n == 0 && cli_server_has_file(server, MG_OWN_KEY_FILE);
}

/* Objects that initdb has not created have an OID of at least 16384. */
static bool
is_unused(const cli_server *server)
{
	cli_target	own = {.conninfo = "postgres",.application = "mgreplctl join"};
	PGconn	   *conn = cli_server_connect(server, &own);
	char		used[8] = "t";

	if (conn != NULL && cli_execute(conn, "SET search_path = pg_catalog"))
		(void) cli_value(conn, "SELECT pg_is_in_recovery() OR"
						 " EXISTS (SELECT FROM pg_largeobject_metadata) OR"
						 " (SELECT max(oid) >= 16384 FROM (SELECT oid FROM pg_database"
						 " UNION ALL SELECT oid FROM pg_roles UNION ALL SELECT oid FROM pg_class"
						 " UNION ALL SELECT oid FROM pg_proc) objects)", NULL, used, sizeof(used));
	PQfinish(conn);
	return strcmp(used, "f") == 0;
}

bool
cli_place_is_unfinished(const cli_server *server)
{
	return !cli_server_has_file(server, MG_LAST_VIEW_FILE) &&
		(cli_server_has_file(server, MG_JOIN_REQUEST_FILE) ||
		 (cli_server_has_file(server, NEW_DIR) && !cli_server_has_file(server, "global")));
}

/* A stopped server is never started just to find out whether it is unused. */
bool
cli_place_check_directory(cli_place *p, bool takes_unused)
{
	char		path[CLI_PATH_MAX];
	bool		exists;

	p->existed = true;
	p->has_unused = takes_unused && cli_server_is_debian(p->server) &&
		cli_server_is_running(p->server) && is_unused(p->server);
	if (!p->has_unused)
		return has_only_key(p->server) || cli_directory_is_free(p->server->pgdata, &p->existed);
	return cli_directory_is_free(cli_server_path(p->server, UNUSED_DIR, path), &exists) &&
		cli_supervisor_check_stop(p->server, cli_server_pid(p->server));
}

/* The descriptor stays open until the program ends.  Some file systems have no such locks. */
bool
cli_place_lock(const cli_place *p)
{
	static int	fd = -1;

	if (fd < 0)
		fd = open(p->server->pgdata, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK)
		return true;
	cli_error("another mgreplctl join is using directory \"%s\"", p->server->pgdata);
	cli_hint("Wait until it has ended.");
	return false;
}

/* ---- creating the server ---- */

void
cli_place_adopt(cli_place *p)
{
	p->existed = p->is_open = true;
	p->has_unused = cli_server_has_file(p->server, UNUSED_DIR);
}

const char *
cli_place_open(cli_place *p)
{
	static char path[CLI_PATH_MAX];

	strlcpy(path, p->server->pgdata, sizeof(path));
	if (pg_mkdir_p(path, 0700) != 0)
	{
		cli_error("could not create directory \"%s\": %m", p->server->pgdata);
		cli_hint("Its parent must be writable by the server's user.");
		return NULL;
	}
	if (!cli_place_lock(p) ||
		(p->has_unused && !p->is_open &&
		 !(cli_server_stop(p->server) && move_into(p->server, UNUSED_DIR))))
		return NULL;
	p->is_open = true;
	return cli_server_path(p->server, NEW_DIR, path);
}

/* The directory gets the mode that initdb has chosen.  A new file system's root is open to all. */
bool
cli_place_install(const cli_place *p)
{
	char		path[CLI_PATH_MAX];
	struct stat st;

	if (stat(cli_server_path(p->server, NEW_DIR, path), &st) != 0 ||
		chmod(p->server->pgdata, st.st_mode & 0777) != 0)
	{
		cli_error("could not change the permissions of directory \"%s\": %m", p->server->pgdata);
		cli_hint("It must belong to the server's user.");
		return false;
	}
	return move_entries(path, p->server->pgdata) && cli_directory_clear(path, false);
}

static void
note_outside(cli_place *p, cli_outside item)
{
	item.next = p->outside;
	p->outside = pg_malloc(sizeof(item));
	*p->outside = item;
}

bool
cli_place_save_file(cli_place *p, const char *path)
{
	char	   *real = realpath(path, NULL);
	char	   *text = cli_read_file(path);

	if (text == NULL)
	{
		free(real);
		return false;
	}
	note_outside(p, (cli_outside) {.path = real != NULL ? real : pg_strdup(path),.text = text,
				 .existed = real != NULL});
	return true;
}

void
cli_place_save_directory(cli_place *p, const char *path)
{
	int			state = pg_check_dir(path);

	if (state == 0 || state == 1)
		note_outside(p, (cli_outside) {.path = pg_strdup(path),.existed = state == 1});
}

/* ---- after a failure ---- */

static bool
restore_file(const cli_outside *file)
{
	char	   *current = cli_read_file(file->path);
	struct stat st;
	bool		good = current != NULL;

	if (good && !file->existed)
		good = unlink(file->path) == 0 || errno == ENOENT;
	else if (good && strcmp(current, file->text) != 0)
		good = stat(file->path, &st) == 0 &&
			cli_write_file(file->path, file->text, strlen(file->text), 0600) &&
			chmod(file->path, st.st_mode & 0777) == 0;
	if (!good)
		cli_error("could not restore file \"%s\": %m", file->path);
	free(current);
	return good;
}

static bool
restore_outside(cli_place *p)
{
	bool		good = true;

	while (p->outside != NULL)
	{
		cli_outside *item = p->outside;

		good &= item->text != NULL ? restore_file(item) :
			cli_directory_clear(item->path, item->existed);
		p->outside = item->next;
		free(item->path);
		free(item->text);
		free(item);
	}
	return good;
}

/* A shutdown goes on if the wait for it is interrupted. */
static bool
stop_server(cli_server *server)
{
	bool		good = !cli_server_is_running(server) || cli_server_stop(server) ||
		!cli_server_is_running(server);

	server->was_stopped = false;	/* the next server in this directory is another one */
	return good;
}

/*
 * A server that stops with a complete copy installs it, so the test for data follows the stop.
 * After a crash, only the server knows which directories its copy has filled.  It empties them when
 * it starts.
 */
bool
cli_place_clear(cli_place *p)
{
	char		path[CLI_PATH_MAX];

	if (!p->is_open)
		return true;
	if (!cli_server_is_running(p->server) && cli_server_has_file(p->server, JOURNAL_FILE))
		(void) cli_server_start(p->server);
	if (!stop_server(p->server) ||
		(cli_server_has_file(p->server, "global") && !cli_place_is_unfinished(p->server)))
		return false;
	return move_into(p->server, NEW_DIR) &&
		cli_directory_clear(cli_server_path(p->server, NEW_DIR, path), false) && restore_outside(p);
}

void
cli_place_restore(cli_place *p)
{
	char		path[CLI_PATH_MAX];

	if (!p->existed)
		(void) rmdir(p->server->pgdata);
	if (!p->has_unused || (cli_server_is_ready(p->server) && cli_server_is_running(p->server)) ||
		!stop_server(p->server))
		return;
	cli_server_path(p->server, UNUSED_DIR, path);
	if (access(path, F_OK) != 0 || (move_entries(path, p->server->pgdata) && rmdir(path) == 0))
		(void) cli_server_start(p->server);
}

void
cli_place_report(const cli_place *p)
{
	char		path[CLI_PATH_MAX];

	if (p->has_unused)
		cli_say("the previous server had no tables, and its files are now in \"%s\"",
				cli_server_path(p->server, UNUSED_DIR, path));
}
