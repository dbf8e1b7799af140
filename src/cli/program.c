/*
 * cli/program.c - PostgreSQL's programs: where they are, and pg_basebackup in particular;
 * directories and files.
 */
#include "cli/cli.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <glob.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "sst/donor.h"

#define OWN_ARGS		16		/* what is added behind those of the user */

void
cli_program_add(mg_program *program, const char *const *args)
{
	for (; *args != NULL; args++)
	{
		if (program->n_args >= MG_PROGRAM_ARGS_MAX - OWN_ARGS)
		{
			cli_error("too many arguments");
			exit(CLI_USAGE);
		}
		mg_program_add(program, "%s", *args);
	}
}

void
cli_program_keep_locale(mg_program *program)
{
	const char *all = getenv("LC_ALL");

	mg_program_env(program, "LC_ALL=%s", all != NULL ? all : "");
}

static bool
is_in_path(const char *name)
{
	const char *dirs = getenv("PATH");
	char		path[CLI_PATH_MAX];

	for (const char *dir = dirs != NULL ? dirs : ""; *dir != '\0'; dir += strspn(dir, ":"))
	{
		size_t		len = strcspn(dir, ":");

		if (snprintf(path, sizeof(path), "%.*s/%s", (int) len, dir, name) < (int) sizeof(path) && access(path, X_OK) == 0)
			return true;
		dir += len;
	}
	return false;
}

/* Debian has each version's programs in a directory of its own, and few of them in the path: the newest. */
static bool
find_in_debian(const char *name, char to[CLI_PATH_MAX])
{
	char		pattern[CLI_PATH_MAX];
	glob_t		found;
	bool		ok;

	snprintf(pattern, sizeof(pattern), "/usr/lib/postgresql/[1-9][0-9]/bin/%s", name);
	ok = glob(pattern, 0, NULL, &found) == 0;
	if (ok)
		snprintf(to, CLI_PATH_MAX, "%s", found.gl_pathv[found.gl_pathc - 1]);
	globfree(&found);
	return ok;
}

const char *
cli_own_path(void)
{
	static char own[CLI_PATH_MAX];

	if (own[0] == '\0' && readlink("/proc/self/exe", own, sizeof(own) - 1) < 0)
		return "";
	return own;
}

void
cli_find_program(const char *bindir, const char *name, char to[CLI_PATH_MAX])
{
	if (bindir != NULL)
	{
		snprintf(to, CLI_PATH_MAX, "%s/%s", bindir, name);
		return;
	}
	strlcpy(to, cli_own_path(), CLI_PATH_MAX);
	get_parent_directory(to);
	join_path_components(to, to, name);
	if (is_absolute_path(to) && access(to, X_OK) == 0)
		return;
	if (is_in_path(name) || !find_in_debian(name, to))
		strlcpy(to, name, CLI_PATH_MAX);
}

/* ---- directories and files ---- */

bool
cli_directory_is_free(const char *path, bool *exists)
{
	int			state = pg_check_dir(path); /* 0: absent, 1: empty */

	*exists = state > 0;
	if (state < 0)
		cli_error("could not use \"%s\": %m", path);
	else if (state > 1)
	{
		cli_error("directory \"%s\" is not empty", path);
		cli_hint("Specify a new directory, or empty this one. Nothing was changed.");
	}
	else if (state == 1 && access(path, W_OK | X_OK) != 0)
		cli_error("directory \"%s\" is not writable: %m", path);
	else
		return true;
	return false;
}

static const char *
resolve(const char *path, char to[PATH_MAX])
{
	if (realpath(path, to) == NULL)
	{
		strlcpy(to, path, PATH_MAX);
		canonicalize_path(to);
	}
	return to;
}

bool
cli_is_same_directory(const char *a, const char *b)
{
	char		real_a[PATH_MAX];
	char		real_b[PATH_MAX];

	return strcmp(resolve(a, real_a), resolve(b, real_b)) == 0;
}

static const char *keep_root;
static int	n_left;

static int
remove_one(const char *path, const struct stat *st, int flag, struct FTW *ftw)
{
	(void) st;
	(void) flag;
	if (ftw->level == 0 && keep_root != NULL)
		return 0;
	if (remove(path) != 0 && errno != ENOENT)
	{
		cli_error("could not remove \"%s\": %s", path, strerror(errno));
		n_left++;
	}
	return 0;
}

/* Unlike rmtree(), this enters no other file system, and also removes a file or a link. */
bool
cli_directory_clear(const char *path, bool keep)
{
	n_left = 0;
	keep_root = keep ? path : NULL;
	if (nftw(path, remove_one, 16, FTW_DEPTH | FTW_PHYS | FTW_MOUNT) != 0 && errno != ENOENT)
	{
		cli_error("could not remove \"%s\": %s", path, strerror(errno));
		return false;
	}
	return n_left == 0;
}

char *
cli_read_file(const char *path)
{
	char	   *text = pg_malloc0(CLI_FILE_MAX);
	FILE	   *file = fopen(path, "re");
	size_t		n;
	bool		is_whole;

	if (file == NULL && errno == ENOENT)
		return text;
	if (file == NULL)
	{
		cli_error("could not read file \"%s\": %m", path);
		free(text);
		return NULL;
	}
	n = fread(text, 1, CLI_FILE_MAX, file);
	is_whole = !ferror(file) && n < CLI_FILE_MAX;
	fclose(file);
	if (!is_whole)
		cli_error("could not read file \"%s\", or it is too large", path);
	else if (strlen(text) != n)
	{
		cli_error("file \"%s\" contains a zero byte", path);
		cli_hint("If its encoding is UTF-16, save it as UTF-8.");
	}
	else
		return text;
	free(text);
	return NULL;
}

bool
cli_sync_directory(const char *path)
{
	int			fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	bool		good = fd >= 0 && fsync(fd) == 0;

	if (fd >= 0)
		close(fd);
	return good;
}

static bool
sync_directory_of(const char *path)
{
	char		dir[CLI_PATH_MAX];

	strlcpy(dir, path, sizeof(dir));
	get_parent_directory(dir);
	return cli_sync_directory(dir[0] != '\0' ? dir : ".");
}

bool
cli_write_file(const char *path, const char *text, size_t len, mode_t mode)
{
	char		temporary[CLI_PATH_MAX];
	int			fd;
	bool		good;
	int			saved;

	if (snprintf(temporary, sizeof(temporary), "%s.tmp", path) >= (int) sizeof(temporary))
	{
		errno = ENAMETOOLONG;
		return false;
	}
	fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, mode);
	if (fd < 0)
		return false;
	errno = ENOSPC;				/* what a short write means */
	good = write(fd, text, len) == (ssize_t) len && fsync(fd) == 0;
	saved = errno;
	if (close(fd) == 0 && good && rename(temporary, path) == 0 && sync_directory_of(path))
		return true;
	if (good)
		saved = errno;
	(void) unlink(temporary);
	errno = saved;
	return false;
}

/* ---- pg_basebackup ---- */

static bool
on_copy_line(void *arg, char *line)
{
	uint64_t	done;
	uint64_t	total;

	if (!mg_program_progress(line, &done, &total))
		return false;
	cli_progress_show(arg, done, total);
	return true;
}

static void
say_failure(const mg_program *program, int code)
{
	int			len = (int) strlen(program->said) - 1;

	if (cli_interrupted)
		cli_error("interrupted");
	else if (code == MG_PROGRAM_NOT_STARTED)
	{
		cli_error("%.*s", len, program->said);
		cli_hint("Install the PostgreSQL programs, or specify their directory with --bindir.");
	}
	else
		cli_error("%s failed (%s %d)%s%.*s", program->path, code > 128 ? "signal" : "exit code", code > 128 ? code - 128 : code,
				  len > 0 ? ":\n" : "", len, program->said);
}

bool
cli_program_watch(mg_program *program, const char *what)
{
	cli_progress progress;
	int			code;

	program->on_line = on_copy_line;
	program->arg = &progress;
	cli_progress_begin(&progress, what);
	code = mg_program_run(program);
	cli_progress_end(&progress, code == 0);
	if (code != 0)
		say_failure(program, code);
	return code == 0;
}

bool
cli_copy_run(PGconn *conn, mg_program *program, const char *directory, const char *bindir, const char *application)
{
	char		path[CLI_PATH_MAX];
	char	   *conninfo = mg_donor_conninfo(conn, application);

	cli_find_program(bindir, "pg_basebackup", path);
	program->path = path;
	mg_program_basebackup(program, directory, conninfo, PQconnectionUsedPassword(conn) ? PQpass(conn) : "");
	free(conninfo);
	return cli_program_watch(program, "base backup");
}
