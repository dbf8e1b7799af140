/*
 * cli/place.c - see place.h.
 */
#include "cli/place.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/supervisor.h"
#include "sst/fit.h"
#include "sst/settings.h"

#define LIBRARIES "shared_preload_libraries"
#define SESSION_LIBRARIES "session_preload_libraries"

/* Base backups omit these subdirectories of the data directory. */
#define UNUSED_DIR	"pgsql_tmp.mgrepl_unused"
#define COPY_DIR	"pgsql_tmp.mgrepl_copy"

void
cli_trouble(PGconn *donor, const mg_trouble *trouble)
{
	cli_error("cannot copy the data of %s:%s: %s", PQhost(donor), PQport(donor), trouble->error);
	if (trouble->hint[0] != '\0')
		cli_hint("%s", trouble->hint);
}

static bool
keep_version(void *arg, char *line)
{
	int		   *major = arg;
	const char *number = strpbrk(line, "0123456789");

	if (strncmp(line, "postgres (PostgreSQL)", 21) == 0 && number != NULL)
		*major = atoi(number);
	return true;
}

static bool
keep_number(void *arg, char *line)
{
	if (line[strspn(line, "0123456789")] == '\0')
		*(int *) arg = atoi(line);
	return true;
}

bool
cli_place_ask_server(cli_place *p)
{
	char		path[CLI_PATH_MAX];
	mg_program	version = {.path = path,.on_line = keep_version,.arg = &p->major};
	mg_program	size = {.path = path,.on_line = keep_number,.arg = &p->block_size};

	cli_find_program(p->bindir, "postgres", path);
	cli_program_add(&version, (const char *const[]) {"-V", NULL});
	cli_program_add(&size, (const char *const[]) {"-C", "block_size", "-D", "/", "-c", "config_file=/dev/null", NULL});
	if (mg_program_run(&version) == 0 && mg_program_run(&size) == 0 && p->major > 0 && p->block_size > 0)
		return true;
	cli_error("could not execute the PostgreSQL server \"%s\"", path);
	cli_hint("Install it, or specify its directory with --bindir.");
	return false;
}

/* What pg_config prints; an empty text is unknown. */
typedef struct installation
{
	int			major;
	char		pkglibdir[CLI_PATH_MAX];
	char		sharedir[CLI_PATH_MAX];
	char		configure[CLI_TEXT_MAX];
} installation;

static bool
keep_installation(void *arg, char *line)
{
	installation *found = arg;
	char	   *value = strstr(line, " = ");

	if (value == NULL)
		return true;
	*value = '\0';
	value += strlen(" = ");
	if (strcmp(line, "PKGLIBDIR") == 0)
		snprintf(found->pkglibdir, sizeof(found->pkglibdir), "%s", value);
	else if (strcmp(line, "SHAREDIR") == 0)
		snprintf(found->sharedir, sizeof(found->sharedir), "%s", value);
	else if (strcmp(line, "CONFIGURE") == 0 && strlen(value) < sizeof(found->configure))
		strcpy(found->configure, value);
	else if (strcmp(line, "VERSION") == 0)
		found->major = atoi(value + strcspn(value, "0123456789"));
	return true;
}

/* A search path of the new node: as it was specified, else the donor's and the default. */
static const char *
search_path(PGconn *donor, const conf *settings, const char *name, const char *standard,
			char to[CLI_TEXT_MAX])
{
	char		theirs[CLI_PATH_MAX] = "";

	if (conf_get(settings, name) != NULL)
		return conf_get(settings, name);
	(void) cli_value(donor, "SELECT pg_catalog.current_setting($1, true)", name, theirs, sizeof(theirs));
	snprintf(to, CLI_TEXT_MAX, "%s:%s", standard, theirs);
	return to;
}

static bool
has_listed_libraries(PGconn *donor, const mg_here *here, const char *setting, const char *list,
					 mg_trouble *trouble)
{
	char		name[CLI_PATH_MAX];

	for (list += strspn(list, ", \t"); *list != '\0'; list += strspn(list, ", \t"))
	{
		bool		quoted = *list == '"';
		size_t		len = strcspn(list + quoted, quoted ? "\"" : ",");

		while (!quoted && strchr(" \t", list[len - 1]) != NULL)
			len--;
		snprintf(name, sizeof(name), "%.*s", (int) len, list + quoted);
		if (!mg_fit_meets(here, PQdb(donor), "library", name, setting, trouble))
			return false;
		list += quoted + len;
		list += strcspn(list, ",");
	}
	return true;
}

/*
 * A member rejects a cluster's list that it cannot load, but a new node has no other list to start
 * with.  Without one of the donor's session libraries, it would refuse all logins.
 */
static bool
has_inherited_libraries(PGconn *donor, const mg_here *here, const conf *given, mg_trouble *trouble)
{
	PGresult   *rows = mg_donor_settings(donor, trouble);
	bool		good = rows != NULL;

	for (int i = 0; good && i < PQntuples(rows); i++)
	{
		mg_donor_setting setting = mg_donor_setting_at(rows, i);
		const char *list = mg_entry_value(setting.entry);

		if (strcmp(setting.name, SESSION_LIBRARIES) == 0)
			list = setting.value;
		else if (strcmp(setting.name, LIBRARIES) != 0)
			continue;
		if (list != NULL && conf_get(given, setting.name) == NULL)
			good = has_listed_libraries(donor, here, setting.name, list, trouble);
	}
	PQclear(rows);
	return good;
}

/* Without the server's own pg_config, the files are first checked when the node starts. */
static bool
server_fits(PGconn *donor, const mg_donation *d, const cli_place *p, mg_trouble *trouble)
{
	mg_here		here = {.major = p->major,.block_size = p->block_size};
	installation found = {0};
	char		path[CLI_PATH_MAX];
	char		libraries[CLI_TEXT_MAX];
	char		extensions[CLI_TEXT_MAX];
	mg_program	pg_config = {.path = path,.on_line = keep_installation,.arg = &found};

	cli_find_program(p->bindir, "pg_config", path);
	if (mg_program_run(&pg_config) == 0 && found.major == p->major)
	{
		here.pkglibdir = found.pkglibdir;
		here.sharedir = found.sharedir;
		here.library_path = search_path(donor, p->settings, "dynamic_library_path", "$libdir", libraries);
		here.extension_path = search_path(donor, p->settings, "extension_control_path", "$system", extensions);
		here.destdir = conf_get(p->settings, "extension_destdir");
		here.build_options = strstr(found.configure, "--") != NULL ? found.configure : NULL;
	}
	return mg_fit_donor(donor, d, &here, trouble) && has_inherited_libraries(donor, &here, p->settings, trouble);
}

static void
map_tablespaces(const cli_place *p, mg_donation *d)
{
	for (int i = 0; i < d->n_tablespaces; i++)
	{
		mg_tablespace *t = &d->tablespaces[i];

		memcpy(t->place, t->location, sizeof(t->place));
		for (int m = 0; m < p->n_mappings; m++)
		{
			size_t		len = strcspn(p->mappings[m], "=");

			if (strlen(t->location) == len && strncmp(p->mappings[m], t->location, len) == 0)
				snprintf(t->place, sizeof(t->place), "%s", p->mappings[m] + len + 1);
		}
	}
}

static bool
has_room(const cli_place *p, const mg_donation *d, mg_trouble *trouble)
{
	mg_room		room = {.n = 0};
	bool		good = mg_room_add(&room, p->pgdata, d->bytes, trouble);

	for (int i = 0; good && i < d->n_tablespaces; i++)
		good = mg_room_add(&room, d->tablespaces[i].place, d->tablespaces[i].bytes, trouble);
	return good && mg_room_is_there(&room, trouble);
}

bool
cli_place_fits(PGconn *donor, mg_donation *d, cli_place *p)
{
	mg_trouble	trouble;

	map_tablespaces(p, d);
	if (!server_fits(donor, d, p, &trouble) || !has_room(p, d, &trouble))
	{
		cli_trouble(donor, &trouble);
		return false;
	}
	for (int i = 0; i < d->n_tablespaces; i++)
		if (!cli_directory_is_free(d->tablespaces[i].place, &p->spaces_existed[i]))
		{
			if (strcmp(d->tablespaces[i].place, d->tablespaces[i].location) == 0)
				cli_hint("This is a tablespace of the donor. Relocate it with --tablespace-mapping=%s=NEWDIR.", d->tablespaces[i].location);
			return false;
		}
	return true;
}

/* ---- the data directory ---- */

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

/* A stopped server is never started just to find out whether it is unused. */
bool
cli_place_check_directory(cli_place *p, bool takes_unused)
{
	char		path[CLI_PATH_MAX];
	bool		exists;

	p->has_unused = takes_unused && cli_server_is_debian(p->server) &&
		cli_server_is_running(p->server) && is_unused(p->server);
	if (!p->has_unused)
		return cli_directory_is_free(p->pgdata, &p->existed);
	return cli_directory_is_free(cli_server_path(p->server, UNUSED_DIR, path), &exists) &&
		cli_supervisor_check_stop(p->server, cli_server_pid(p->server));
}

static int
is_data_entry(const struct dirent *entry)
{
	return strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
		strcmp(entry->d_name, UNUSED_DIR) != 0 && strcmp(entry->d_name, COPY_DIR) != 0 &&
		strcmp(entry->d_name, "lost+found") != 0;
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
	cli_error("could not rename \"%s\" to \"%s\": %s", old, new, strerror(errno));
	return false;
}

/* Moves a server's files to another directory.  After a failure, those already moved go back. */
static bool
move_entries(const char *from, const char *to)
{
	struct dirent **entries;
	int			n = scandir(from, &entries, is_data_entry, alphasort);
	int			moved = 0;

	if (n < 0)
	{
		cli_error("could not open directory \"%s\": %s", from, strerror(errno));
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
vacate(cli_place *p)
{
	char		path[CLI_PATH_MAX];

	p->is_vacated = true;
	if (!cli_server_stop(p->server))
		return false;
	if (mkdir(cli_server_path(p->server, UNUSED_DIR, path), 0700) == 0 || errno == EEXIST)
		return move_entries(p->pgdata, path);
	cli_error("could not create directory \"%s\": %s", path, strerror(errno));
	return false;
}

/* A new file system's root is open to all users, and no server starts in such a directory. */
static bool
restrict_access(const char *path)
{
	struct stat st;

	if (stat(path, &st) != 0 || (st.st_mode & (S_IWGRP | S_IRWXO)) == 0 || chmod(path, 0700) == 0)
		return true;
	cli_error("could not change the permissions of directory \"%s\": %s", path, strerror(errno));
	cli_hint("It must belong to the server's user.");
	return false;
}

bool
cli_place_open(cli_place *p)
{
	snprintf(p->copy, sizeof(p->copy), "%s%s", p->pgdata, p->has_unused ? "/" COPY_DIR : "");
	return restrict_access(p->pgdata) && (!p->has_unused || p->is_vacated || vacate(p));
}

bool
cli_place_install(const cli_place *p)
{
	return !p->has_unused ||
		(move_entries(p->copy, p->pgdata) && cli_directory_clear(p->copy, false));
}

/* ---- after a failure ---- */

/* A file that does not exist will be reported by whoever needs it. */
bool
cli_place_save_file(cli_place *p, const char *path)
{
	char	   *real = realpath(path, NULL);
	char	   *text = real != NULL ? cli_read_file(real) : NULL;

	if (text == NULL)
	{
		bool		is_absent = real == NULL;

		free(real);
		return is_absent;
	}
	MG_ASSERT(p->n_files < CLI_PLACE_FILES_MAX);
	p->files[p->n_files].path = real;
	p->files[p->n_files++].text = text;
	return true;
}

static void
restore_file(const char *path, const char *text)
{
	char	   *current = cli_read_file(path);
	struct stat st;

	if (current != NULL && strcmp(current, text) != 0 && stat(path, &st) == 0)
	{
		if (cli_write_file(path, text, strlen(text), 0600))
			(void) chmod(path, st.st_mode & 0777);
		else
			cli_error("could not restore file \"%s\": %s", path, strerror(errno));
	}
	free(current);
}

void
cli_place_clear(cli_place *p, const mg_donation *d)
{
	while (p->n_files > 0)
	{
		p->n_files--;
		restore_file(p->files[p->n_files].path, p->files[p->n_files].text);
		free(p->files[p->n_files].path);
		free(p->files[p->n_files].text);
	}
	for (int i = 0; i < d->n_tablespaces; i++)
		(void) cli_directory_clear(d->tablespaces[i].place, p->spaces_existed[i]);

	/* An installed copy goes back to its subdirectory, which sets it apart from the old files. */
	if (p->has_unused && mkdir(p->copy, 0700) == 0)
		(void) move_entries(p->pgdata, p->copy);
	(void) cli_directory_clear(p->copy, p->existed);
}

/* This also runs after an interruption, and the shutdown that it has cut short goes on. */
void
cli_place_close(cli_place *p, bool has_copy)
{
	char		path[CLI_PATH_MAX];

	if (!p->is_vacated)
		return;
	cli_server_path(p->server, UNUSED_DIR, path);
	if (has_copy)
	{
		cli_say("the previous server had no tables, and its files are now in \"%s\"", path);
		return;
	}
	cli_interrupted = 0;
	if (cli_server_is_running(p->server) && !cli_server_stop(p->server) &&
		cli_server_is_running(p->server))
		return;
	if (access(path, F_OK) != 0 || (move_entries(path, p->pgdata) && rmdir(path) == 0))
		(void) cli_server_start(p->server);
}
