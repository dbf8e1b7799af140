/*
 * cli/restore/files.c - see files.h.
 */
#include "cli/restore/files.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <libgen.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/restore/sharding.h"
#include "cli/restore/tablespaces.h"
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
	*place = (cli_linked_place) {.kind = CLI_PLACE_BESIDE_OLD};
	snprintf(place->link, sizeof(place->link), "%s", link);
	snprintf(place->path, sizeof(place->path), "%s", real);
	free(real);
	p->n_places++;
	return true;
}

/* Returns the directory that --tablespace-mapping gives for this one, or NULL. */
static const char *
find_mapping(const cli_restore *p, const char *old)
{
	size_t		len = strlen(old);

	for (int i = 0; len > 0 && i < p->node.n_mappings; i++)
		if (strncmp(p->node.mappings[i], old, len) == 0 && p->node.mappings[i][len] == '=')
			return p->node.mappings[i] + len + 1;
	return NULL;
}

/* A new machine can have the original directory with or without old files, or only its parent. */
static cli_place_kind
choose_original_place(const char *original, bool *existed)
{
	char		parent[CLI_PATH_MAX];
	int			state = pg_check_dir(original); /* 0: absent, 1: empty */

	strlcpy(parent, original, sizeof(parent));
	*existed = state == 1;
	if (state < 0 || access(state == 0 ? dirname(parent) : original, W_OK | X_OK) != 0)
		return CLI_PLACE_INSIDE;
	return state <= 1 ? CLI_PLACE_AT_PATH : CLI_PLACE_BESIDE_OLD;
}

/* The backup has a tablespace inside it, or a link to it.  `label` may name its original place. */
static bool
add_tablespace(cli_restore *p, const char *label, const char *oid)
{
	cli_linked_place *place = &p->places[p->n_places];
	char		link[sizeof(place->link)];
	char		path[CLI_PATH_MAX];
	char		copied[CLI_PATH_MAX];
	char		original[CLI_PATH_MAX] = "";
	const char *mapped;
	bool		is_link;

	snprintf(link, sizeof(link), "pg_tblspc/%.32s", oid);
	is_link = read_link(p->backup, link, copied);
	if (!cli_tablespaces_find(label, oid, original) && !is_link)
		return true;			/* the node has it as a directory too */
	if (pg_check_dir(join_path(p->backup, link, path)) <= 1)
	{
		cli_error("the backup's tablespace \"%s\" is missing, empty or unreadable",
				  is_link ? copied : path);
		cli_hint("Mount it, or make the link \"%s\" lead to its files.", path);
		return false;
	}
	if ((mapped = find_mapping(p, copied)) == NULL)
		mapped = find_mapping(p, original);
	if (mapped == NULL && add_place_beside(p, link))
		return true;
	*place = (cli_linked_place) {.kind = mapped != NULL ? CLI_PLACE_AT_PATH : CLI_PLACE_INSIDE};
	memcpy(place->link, link, sizeof(link));
	strlcpy(place->path, mapped != NULL ? mapped : original, sizeof(place->path));
	if (mapped == NULL && p->in_place && original[0] != '\0' &&
		!path_is_prefix_of_path(p->node.server.pgdata, original))
		place->kind = choose_original_place(original, &place->existed);
	p->n_places++;
	return mapped == NULL || cli_directory_is_free(place->path, &place->existed);
}

bool
cli_files_find_places(cli_restore *p)
{
	char		path[CLI_PATH_MAX];
	DIR		   *dir = opendir(join_path(p->backup, "pg_tblspc", path));
	const struct dirent *entry;
	char	   *label;
	bool		good;

	if (dir == NULL)
	{
		cli_error("could not open directory \"%s\": %s", path, strerror(errno));
		return false;
	}
	label = cli_sharding_read_label(p->backup);
	good = label != NULL;
	p->n_places = 0;
	while (good && (entry = readdir(dir)) != NULL)
	{
		if (p->n_places == MG_TABLESPACES_MAX)
			cli_error("too many tablespaces");
		good = p->n_places < MG_TABLESPACES_MAX && add_tablespace(p, label, entry->d_name);
	}
	closedir(dir);
	free(label);
	if (good)
		(void) add_place_beside(p, "pg_wal");
	return good;
}

/* ---- the copy ---- */

static bool
has_place(const cli_restore *p, const char *link)
{
	for (const cli_linked_place *place = p->places; place < p->places + p->n_places; place++)
		if (strcmp(place->link, link) == 0)
			return true;
	return false;
}

/* Runs cp for the entries of `dir`, as often as the limit on its arguments requires. */
static bool
copy_entries(DIR *dir, const char *from, const char *to, const char *omitted, mg_program *program)
{
	uint64_t	total = cli_path_bytes(from);
	const struct dirent *entry;

	do
	{
		errno = 0;
		entry = readdir(dir);
		if (entry == NULL && errno != 0)
			return false;
		if (entry != NULL && strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
			strcmp(entry->d_name, omitted) != 0)
		{
			if (program->n_args == 0)
				cli_program_add(program, (const char *const[]) {"-R", "-P", "--reflink=auto", "-t",
				to, "--", NULL});
			mg_program_add(program, "%s/%s", from, entry->d_name);
		}
		if (program->n_args > 0 && (entry == NULL || program->n_args == MG_PROGRAM_ARGS_MAX) &&
			cli_progress_run(program, "copy", cli_path_bytes, to, total) != 0)
			return false;
	} while (entry != NULL);
	return true;
}

/* Copies the entries of a directory, except the `omitted` one.  It follows no link among them. */
static bool
copy_directory(const char *from, const char *to, const char *omitted)
{
	mg_program	program = {.path = "cp"};
	DIR		   *dir = opendir(from);
	bool		good = dir != NULL && (mkdir(to, 0700) == 0 || errno == EEXIST) &&
		copy_entries(dir, from, to, omitted, &program) && chmod(to, 0700) == 0;

	if (!good)
		cli_error("could not copy \"%s\" to \"%s\": %s", from, to,
				  program.said[0] != '\0' ? mg_program_last_line(&program) :
				  cli_interrupted ? "interrupted" : strerror(errno));
	if (dir != NULL)
		closedir(dir);
	return good;
}

/* Makes an entry of the copy a link to `place`, or with NULL a directory, and fills it. */
static bool
copy_entry(const cli_restore *p, const char *directory, const char *name, const char *place)
{
	char		from[CLI_PATH_MAX];
	char		link[CLI_PATH_MAX];

	if (!cli_directory_clear(join_path(directory, name, link), false))
		return false;
	if (place == NULL || symlink(place, link) == 0)
		return copy_directory(join_path(p->backup, name, from), place != NULL ? place : link, "");
	cli_error("could not create link \"%s\": %s", link, strerror(errno));
	return false;
}

static bool
claim_place(const cli_restore *p, cli_linked_place *place)
{
	switch (place->kind)
	{
		case CLI_PLACE_AT_PATH:
			/* PGDATA/../space resolves only now, and may lead to another server's files. */
			return place->existed || cli_directory_is_free(place->path, &place->existed);
		case CLI_PLACE_BESIDE_OLD:
			memcpy(place->old, place->path, sizeof(place->old));
			if (mg_data_make_place(place->old, 0700, place->path, sizeof(place->path)))
				return true;
			break;
		case CLI_PLACE_INSIDE:
			snprintf(place->path, sizeof(place->path), "%s/" CLI_INSIDE_PLACE "%s.XXXXXX",
					 p->node.server.pgdata, strchr(place->link, '/') + 1);
			place->existed = false;
			if (mkdtemp(place->path) == NULL)
				break;
			cli_say("%s goes into \"%s\"", place->link, place->path);
			return true;
	}
	cli_error("could not create directory \"%s\": %s", place->path, strerror(errno));
	return false;
}

/* Creates pg_tblspc with the tablespaces that stay directories in it. */
static bool
copy_placeless_tablespaces(const cli_restore *p, const char *directory)
{
	char		path[CLI_PATH_MAX];
	DIR		   *dir = mkdir(join_path(directory, "pg_tblspc", path), 0700) == 0 ?
		opendir(join_path(p->backup, "pg_tblspc", path)) : NULL;
	bool		good = true;

	if (dir == NULL)
	{
		cli_error("could not copy directory \"%s\": %m", path);
		return false;
	}
	for (const struct dirent *entry; good && (entry = readdir(dir)) != NULL;)
		if (isdigit((unsigned char) entry->d_name[0]) &&
			!has_place(p, join_path("pg_tblspc", entry->d_name, path)))
			good = copy_entry(p, directory, path, NULL);
	closedir(dir);
	return good;
}

bool
cli_files_copy(cli_restore *p, const char *directory)
{
	char		target[CLI_PATH_MAX];

	cli_say("copying \"%s\" into \"%s\"", p->backup, p->node.server.pgdata);
	if (!copy_directory(p->backup, directory, "pg_tblspc") ||
		!copy_placeless_tablespaces(p, directory) ||
		(read_link(directory, "pg_wal", target) && !copy_entry(p, directory, "pg_wal", NULL)))
		return false;
	for (cli_linked_place *place = p->places; place < p->places + p->n_places; place++)
	{
		place->is_filled = claim_place(p, place);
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

/* Does this data directory have a tablespace as a directory in pg_tblspc, instead of a link? */
static bool
has_inner_tablespace(const char *directory)
{
	char		path[CLI_PATH_MAX];
	char		target[CLI_PATH_MAX];
	DIR		   *dir = opendir(join_path(directory, "pg_tblspc", path));
	bool		found = false;

	if (dir == NULL)
		return false;
	for (const struct dirent *entry; !found && (entry = readdir(dir)) != NULL;)
		found = isdigit((unsigned char) entry->d_name[0]) &&
			!read_link(path, entry->d_name, target);
	closedir(dir);
	return found;
}

/* Only the backup needed this setting.  It would make the node differ from the other members. */
static bool
forget_inner_tablespaces(cli_restore *p)
{
	return !has_inner_tablespace(p->backup) || has_inner_tablespace(p->node.server.pgdata) ||
		cli_setup_default(&p->node, CLI_INNER_TABLESPACES_SETTING, NULL);
}

/* The server restores the transfer role's records by itself, once it is a member. */
bool
cli_files_configure(cli_restore *p, bool is_same_node)
{
	return forget_inner_tablespaces(p) && cli_saved_install(&p->saved, is_same_node, &p->node) &&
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

/* Only a directory that the isolation has chosen counts, so no live one can be removed. */
static bool
is_new_place(const cli_restore *p, const char *path, bool *existed)
{
	char		original[CLI_PATH_MAX];

	for (int i = 0; i < p->node.n_mappings; i++)
		if (strcmp(strchr(p->node.mappings[i], '=') + 1, path) == 0)
			return *existed = true;
	strlcpy(original, path, sizeof(original));
	mg_data_original_place(original);
	return strcmp(original, path) != 0 || strstr(path, "/" CLI_INSIDE_PLACE) != NULL;
}

void
cli_files_find_new_places(cli_restore *p)
{
	char		path[CLI_PATH_MAX];
	DIR		   *dir = opendir(cli_server_path(&p->node.server, "pg_tblspc", path));
	const struct dirent *entry;

	while (dir != NULL && p->n_places < (int) lengthof(p->places) && (entry = readdir(dir)) != NULL)
	{
		cli_linked_place *place = &p->places[p->n_places];

		*place = (cli_linked_place) {.is_filled = true};
		snprintf(place->link, sizeof(place->link), "pg_tblspc/%.32s", entry->d_name);
		if (!has_place(p, place->link) &&
			read_link(p->node.server.pgdata, place->link, place->path) &&
			is_new_place(p, place->path, &place->existed))
			p->n_places++;
	}
	if (dir != NULL)
		closedir(dir);
}

void
cli_files_clear_places(const cli_restore *p)
{
	for (const cli_linked_place *place = p->places; place < p->places + p->n_places; place++)
		if (place->is_filled)
			cli_files_clear(&p->node.server, place->path, place->existed);
}
