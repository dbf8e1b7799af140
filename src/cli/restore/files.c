/*
 * cli/restore/files.c - see files.h.
 */
#include "cli/restore/files.h"

#include <dirent.h>
#include <errno.h>
#include <libgen.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "sst/data_files.h"

static const char *
join_path(const char *directory, const char *name, char to[CLI_PATH_MAX])
{
	snprintf(to, CLI_PATH_MAX, "%s/%s", directory, name);
	return to;
}

/* False if the entry is not a symbolic link. */
static bool
read_link(const char *directory, const char *name, char to[CLI_PATH_MAX])
{
	char		path[CLI_PATH_MAX];
	ssize_t		len = readlink(join_path(directory, name, path), to, CLI_PATH_MAX - 1);

	to[len > 0 ? len : 0] = '\0';
	return len > 0;
}

bool
cli_files_write(const cli_server *server, const char *name, const char *text)
{
	char		path[CLI_PATH_MAX];

	if (cli_write_file(cli_server_path(server, name, path), text, strlen(text), 0600))
		return true;
	cli_error("could not write file \"%s\": %s", path, strerror(errno));
	return false;
}

/* ---- checks ---- */

bool
cli_files_check_backup(cli_restore *p)
{
	char		path[CLI_PATH_MAX];
	struct stat st;

	if (access(join_path(p->backup, "backup_label", path), R_OK) != 0)
	{
		cli_error("could not read file \"%s\": %s", path, strerror(errno));
		cli_hint("--backup must be a base backup in plain format, as mgreplctl backup creates it.");
		return false;
	}
	if (stat(join_path(p->backup, "tablespace_map", path), &st) == 0 && st.st_size > 0)
	{
		cli_error("\"%s\" would make the server use the tablespaces of the live node", path);
		cli_hint("Replace the file by links in pg_tblspc to the backup's tablespaces.");
		return false;
	}
	return cli_saved_read(p->backup, NULL, &p->saved);
}

/* Adds a place beside the directory to which this link of the data directory leads, if any. */
static bool
add_place_beside(cli_restore *p, const char *link)
{
	cli_linked_place *place = &p->places[p->n_places];
	char		path[CLI_PATH_MAX];
	char	   *real;

	if (!p->in_place || !read_link(p->node.server.pgdata, link, path))
		return false;
	real = realpath(cli_server_path(&p->node.server, link, path), NULL);
	if (real == NULL)
		return false;
	*place = (cli_linked_place) {.is_beside_old = true};
	snprintf(place->link, sizeof(place->link), "%s", link);
	snprintf(place->path, sizeof(place->path), "%s", real);
	free(real);
	p->n_places++;
	return true;
}

static bool
add_tablespace(cli_restore *p, const char *oid)
{
	cli_linked_place *place = &p->places[p->n_places];
	char		link[sizeof(place->link)];
	char		old[CLI_PATH_MAX];
	size_t		len;

	snprintf(link, sizeof(link), "pg_tblspc/%.32s", oid);
	if (!read_link(p->backup, link, old))
		return true;			/* a directory, which is copied with the rest */
	len = strlen(old);
	for (int i = 0; i < p->node.n_mappings; i++)
		if (strncmp(p->node.mappings[i], old, len) == 0 && p->node.mappings[i][len] == '=')
		{
			*place = (cli_linked_place) {0};
			memcpy(place->link, link, sizeof(link));
			snprintf(place->path, sizeof(place->path), "%s", p->node.mappings[i] + len + 1);
			p->n_places++;
			return cli_directory_is_free(place->path, &place->existed);
		}
	if (add_place_beside(p, link))
		return true;
	cli_error("the backup has a tablespace in \"%s\", which recovery would modify", old);
	cli_hint("Specify a directory for a copy with --tablespace-mapping=%s=NEWDIR.", old);
	return false;
}

bool
cli_files_find_places(cli_restore *p)
{
	char		path[CLI_PATH_MAX];
	DIR		   *dir = opendir(join_path(p->backup, "pg_tblspc", path));
	const struct dirent *entry;
	bool		good = true;

	if (dir == NULL)
	{
		cli_error("could not open directory \"%s\": %s", path, strerror(errno));
		return false;
	}
	p->n_places = 0;
	while (good && (entry = readdir(dir)) != NULL)
	{
		if (p->n_places == MG_TABLESPACES_MAX)
			cli_error("too many tablespaces");
		good = p->n_places < MG_TABLESPACES_MAX && add_tablespace(p, entry->d_name);
	}
	closedir(dir);
	if (good)
		(void) add_place_beside(p, "pg_wal");
	return good;
}

/* ---- the copy ---- */

static bool
copy_directory(const char *from, const char *to)
{
	mg_program	program = {.path = "cp"};

	cli_program_add(&program, (const char *const[]) {"-R", "-P", "--reflink=auto", "--", NULL});
	mg_program_add(&program, "%s/.", from);
	mg_program_add(&program, "%s", to);
	if (cli_progress_run(&program, "copy", cli_path_bytes, to, cli_path_bytes(from)) == 0 &&
		chmod(to, 0700) == 0)
		return true;
	cli_error("could not copy \"%s\" to \"%s\": %s", from, to,
			  program.said[0] != '\0' ? mg_program_last_line(&program) :
			  cli_interrupted ? "interrupted" : strerror(errno));
	return false;
}

/* Replaces an entry of the copy by a link to `place`, or with NULL by a directory, and fills it. */
static bool
copy_entry(const cli_restore *p, const char *directory, const char *name, const char *place)
{
	char		from[CLI_PATH_MAX];
	char		link[CLI_PATH_MAX];

	if (!cli_directory_clear(join_path(directory, name, link), false))
		return false;
	if (place == NULL || symlink(place, link) == 0)
		return copy_directory(join_path(p->backup, name, from), place != NULL ? place : link);
	cli_error("could not create link \"%s\": %s", link, strerror(errno));
	return false;
}

static bool
claim_place(cli_linked_place *place)
{
	char		old[CLI_PATH_MAX];

	/* A path such as PGDATA/../space resolves only now, and may lead to another server's files. */
	if (!place->is_beside_old)
		return place->existed || cli_directory_is_free(place->path, &place->existed);
	memcpy(old, place->path, sizeof(old));
	if (mg_data_make_place(old, 0700, place->path, sizeof(place->path)))
		return true;
	cli_error("could not create directory \"%s\": %s", place->path, strerror(errno));
	return false;
}

bool
cli_files_copy(cli_restore *p, const char *directory)
{
	char		target[CLI_PATH_MAX];

	cli_say("copying \"%s\" into \"%s\"", p->backup, p->node.server.pgdata);
	if (!copy_directory(p->backup, directory) ||
		(read_link(directory, "pg_wal", target) && !copy_entry(p, directory, "pg_wal", NULL)))
		return false;
	for (cli_linked_place *place = p->places; place < p->places + p->n_places; place++)
	{
		place->is_filled = claim_place(place);
		if (!place->is_filled)
			return false;
	}
	for (const cli_linked_place *place = p->places; place < p->places + p->n_places; place++)
		if (!copy_entry(p, directory, place->link, place->path))
			return false;
	return true;
}

/* ---- configuration ---- */

/*
 * The configuration can name a certificate that this machine lacks, and the server would not start.
 * With the default names, it creates one if the cluster requires TLS.
 */
static bool
replace_missing_certificate(cli_restore *p)
{
	const cli_server *server = &p->node.server;
	char		name[CLI_PATH_MAX];
	char		path[CLI_PATH_MAX];

	if (!cli_effective_value(server, "ssl_cert_file", name))
		return false;
	if (strcmp(name, "server.crt") == 0 ||
		access(name[0] == '/' ? name : cli_server_path(server, name, path), R_OK) == 0)
		return true;
	return cli_setup_default(&p->node, "ssl_cert_file", "server.crt") &&
		cli_setup_default(&p->node, "ssl_key_file", "server.key") &&
		conf_write(server->pgdata, &p->node.settings);
}

/* The server restores the transfer role's records by itself, once it is a member. */
bool
cli_files_configure(cli_restore *p, bool is_same_node)
{
	return cli_saved_install(&p->saved, is_same_node, &p->node) &&
		replace_missing_certificate(p) && !cli_interrupted;
}

/* ---- failed attempts ---- */

static bool
is_log(const cli_server *server, const char *path)
{
	char		buffer[CLI_PATH_MAX];
	const char *name = server->log != NULL ? server->log :
		cli_server_path(server, CLI_SERVER_LOG, buffer);
	struct stat file;
	struct stat log;

	return lstat(path, &file) == 0 && S_ISREG(file.st_mode) && stat(name, &log) == 0 &&
		file.st_dev == log.st_dev && file.st_ino == log.st_ino;
}

static bool
next_entry(DIR *dir, const char *directory, char path[CLI_PATH_MAX])
{
	const struct dirent *entry;

	while ((entry = readdir(dir)) != NULL)
		if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
			return snprintf(path, CLI_PATH_MAX, "%s/%s", directory, entry->d_name) < CLI_PATH_MAX;
	return false;
}

bool
cli_files_has_data(const cli_server *server, const char *directory)
{
	char		path[CLI_PATH_MAX];
	char		log[CLI_PATH_MAX];
	DIR		   *dir = opendir(directory);
	bool		found = false;

	if (dir == NULL)
		return errno != ENOENT;
	(void) cli_server_path(server, CLI_SERVER_LOG, log);
	while (!found && next_entry(dir, directory, path))
		found = strcmp(path, log) != 0 && !is_log(server, path);
	closedir(dir);
	return found;
}

void
cli_files_clear(const cli_server *server, const char *directory, bool existed)
{
	char		path[CLI_PATH_MAX];
	DIR		   *dir = opendir(directory);

	if (dir == NULL)
		return;
	while (next_entry(dir, directory, path))
		if (!is_log(server, path))
			(void) cli_directory_clear(path, false);
	closedir(dir);
	if (!existed)
		(void) rmdir(directory);
}

void
cli_files_clear_places(const cli_restore *p)
{
	for (const cli_linked_place *place = p->places; place < p->places + p->n_places; place++)
		if (place->is_filled)
			cli_files_clear(&p->node.server, place->path, place->existed);
}
