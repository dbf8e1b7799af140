/*
 * cli/restore/old_data.c - see old_data.h.
 *
 * SCOPE_FILE tells the two halves of a replacement apart.  While it exists, all old entries are in
 * the work directory, so each replaceable entry of the data directory is new.
 */
#include "cli/restore/old_data.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/conf.h"
#include "cli/restore/files.h"
#include "host/net/credentials.h"
#include "sst/data_files.h"

#define WORK_DIR		"pgsql_tmp.mgrepl_restoring"
#define INCOMING_NAME	"pgsql_tmp.incoming"
#define SCOPE_NAME		"pgsql_tmp.scope"
#define INCOMING_DIR	WORK_DIR "/" INCOMING_NAME
#define SCOPE_FILE		WORK_DIR "/" SCOPE_NAME
#define DATA_DIR		"."
#define KEPT_PATTERN	(MG_KEPT_DIR "*")
#define PLACE_PATTERN	(CLI_INSIDE_PLACE "*")	/* old and new links have its absolute path */

/* ---- which entries ---- */

static const char *const never_moved[] = {
	".", "..", "lost+found", CLI_SERVER_LOG, WORK_DIR, INCOMING_NAME, SCOPE_NAME, KEPT_PATTERN,
	PLACE_PATTERN, NULL
};
static const char *const settings_files[] = {CONF_AUTO_FILE, "*.signal", NULL};
static const char *const key_files[] = {MG_OWN_KEY_FILE "*", MG_OWN_PEERS_FILE, NULL};

/* The last pattern matches the writeset log and the files of an unfinished state transfer. */
static const char *const files_of_data[] = {
	"PG_VERSION", "backup_label*", "tablespace_map*", "postmaster.pid", "pgsql_tmp.mgrepl*", NULL
};

static bool
matches(const char *const *patterns, const char *name)
{
	for (; *patterns != NULL; patterns++)
		if (fnmatch(*patterns, name, 0) == 0)
			return true;
	return false;
}

static bool
is_replaced(cli_replaced scope, const char *name)
{
	if (matches(never_moved, name))
		return false;
	if (scope == CLI_REPLACE_ALL || matches(settings_files, name))
		return true;
	if (scope == CLI_REPLACE_SETTINGS || matches(key_files, name))
		return false;
	for (int i = 0; i < MG_DATA_ENTRIES; i++)
		if (strcmp(name, mg_data_entries[i]) == 0)
			return true;
	return matches(files_of_data, name);
}

/* ---- moves; the directories are relative to the data directory ---- */

static bool
sync_directory(const cli_server *server, const char *directory)
{
	char		path[CLI_PATH_MAX];

	if (cli_sync_directory(cli_server_path(server, directory, path)))
		return true;
	cli_error("could not fsync directory \"%s\": %m", path);
	return false;
}

/* An absent entry counts as moved. */
static bool
move_entry(const cli_server *server, const char *from, const char *to, const char *name)
{
	char		old_path[2 * CLI_PATH_MAX];
	char		new_path[2 * CLI_PATH_MAX];
	struct stat st;

	snprintf(old_path, sizeof(old_path), "%s/%s/%s", server->pgdata, from, name);
	snprintf(new_path, sizeof(new_path), "%s/%s/%s", server->pgdata, to, name);
	if (lstat(old_path, &st) != 0 && errno == ENOENT)
		return true;
	if (rename(old_path, new_path) == 0)
		return sync_directory(server, to) && sync_directory(server, from);
	cli_error("could not rename \"%s\" to \"%s\": %s", old_path, new_path, strerror(errno));
	return false;
}

static bool
move_all_but_global(const cli_server *server, const char *from, const char *to, cli_replaced scope)
{
	char		path[CLI_PATH_MAX];
	struct dirent **entries;
	int			n = scandir(cli_server_path(server, from, path), &entries, NULL, NULL);
	bool		good = true;

	if (n < 0)
	{
		cli_error("could not read directory \"%s\": %s", path, strerror(errno));
		return false;
	}
	for (int i = 0; i < n; i++)
	{
		const char *name = entries[i]->d_name;

		if (good && is_replaced(scope, name) && strcmp(name, "global") != 0)
			good = move_entry(server, from, to, name);
		free(entries[i]);
	}
	free((void *) entries);
	return good;
}

static bool
move_out(const cli_server *server, const char *to, cli_replaced scope)
{
	return (!is_replaced(scope, "global") || move_entry(server, DATA_DIR, to, "global")) &&
		move_all_but_global(server, DATA_DIR, to, scope);
}

static bool
exists(const cli_server *server, const char *name)
{
	char		path[CLI_PATH_MAX];

	return access(cli_server_path(server, name, path), F_OK) == 0;
}

/* Renames a directory to a name that doctor reports, and that no transfer removes. */
static bool
rename_to_kept(const cli_server *server, const char *directory, char kept[CLI_PATH_MAX])
{
	char		path[CLI_PATH_MAX];
	char		name[MG_KEPT_NAME_BYTES];
	size_t		len = strlen(cli_server_path(server, mg_data_kept_name(name), kept));

	for (int i = 1; access(kept, F_OK) == 0; i++)
		snprintf(kept + len, CLI_PATH_MAX - len, ".%d", i);
	if (rename(cli_server_path(server, directory, path), kept) == 0)
		return true;
	cli_error("could not rename \"%s\" to \"%s\": %s", path, kept, strerror(errno));
	return false;
}

/* ---- entry points ---- */

bool
cli_old_data_is_absent(const cli_server *server)
{
	DIR		   *dir = opendir(server->pgdata);
	bool		is_absent = dir != NULL;

	for (const struct dirent *entry; is_absent && (entry = readdir(dir)) != NULL;)
		is_absent = !is_replaced(CLI_REPLACE_ALL, entry->d_name);
	if (dir != NULL)
		closedir(dir);
	return is_absent;
}

bool
cli_old_data_is_pending(const cli_server *server)
{
	return exists(server, WORK_DIR);
}

bool
cli_old_data_is_in_place(const cli_server *server)
{
	return exists(server, "global") && !exists(server, SCOPE_FILE);
}

bool
cli_old_data_begin(const cli_server *server, char incoming[CLI_PATH_MAX])
{
	if (mkdir(cli_server_path(server, WORK_DIR, incoming), 0700) == 0 &&
		mkdir(cli_server_path(server, INCOMING_DIR, incoming), 0700) == 0)
		return sync_directory(server, DATA_DIR);
	cli_error("could not create directory \"%s\": %s", incoming, strerror(errno));
	return false;
}

bool
cli_old_data_replace(const cli_server *server, cli_replaced scope)
{
	const char	text[] = {(char) scope, '\0'};

	return move_out(server, WORK_DIR, scope) && cli_files_write(server, SCOPE_FILE, text) &&
		move_all_but_global(server, INCOMING_DIR, DATA_DIR, scope);
}

bool
cli_old_data_activate(const cli_server *server)
{
	return move_entry(server, INCOMING_DIR, DATA_DIR, "global");
}

bool
cli_old_data_keep(const cli_server *server, char kept[CLI_PATH_MAX])
{
	bool		has_data = exists(server, WORK_DIR "/base") || exists(server, WORK_DIR "/global") ||
		exists(server, WORK_DIR "/pg_wal");
	char		path[2 * CLI_PATH_MAX];

	if (!rename_to_kept(server, WORK_DIR, kept))
		return false;

	/* The replacement cannot be undone anymore, so later failures are only reported. */
	(void) sync_directory(server, DATA_DIR);
	snprintf(path, sizeof(path), "%s/" INCOMING_NAME, kept);
	(void) cli_directory_clear(path, false);
	snprintf(path, sizeof(path), "%s/" SCOPE_NAME, kept);
	(void) unlink(path);
	if (!has_data && cli_directory_clear(kept, false))
		kept[0] = '\0';
	return true;
}

static bool
withdraw_new_entries(const cli_server *server)
{
	char		path[CLI_PATH_MAX];
	char	   *scope = cli_read_file(cli_server_path(server, SCOPE_FILE, path));
	bool		good = scope != NULL &&
		(scope[0] == '\0' || move_out(server, INCOMING_DIR, (cli_replaced) scope[0]));

	free(scope);
	if (good && unlink(path) != 0 && errno != ENOENT)
	{
		cli_error("could not remove \"%s\": %s", path, strerror(errno));
		return false;
	}
	return good && sync_directory(server, WORK_DIR);
}

bool
cli_old_data_put_back(const cli_server *server, bool keeps_new)
{
	char		path[CLI_PATH_MAX];
	bool		was_active = exists(server, SCOPE_FILE) && exists(server, "global") &&
		exists(server, "pg_wal");

	if (!withdraw_new_entries(server) ||
		!move_all_but_global(server, WORK_DIR, DATA_DIR, CLI_REPLACE_ALL) ||
		!move_entry(server, WORK_DIR, DATA_DIR, "global"))
		return false;
	if (keeps_new && was_active && exists(server, INCOMING_DIR "/global"))
	{
		if (!rename_to_kept(server, INCOMING_DIR, path))
			return false;
		cli_say("the data of an unfinished restore is kept in \"%s\"", path);
	}
	return cli_directory_clear(cli_server_path(server, WORK_DIR, path), false);
}
