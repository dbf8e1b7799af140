/*
 * sst/inherited_file.c - see inherited_file.h.
 */
#include "sst/inherited_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define INCLUDE_LINE	"include '" MG_INHERITED_FILE "'\t# later lines override these settings\n"
#define NAME_BYTES		128

static const char *
beside(const char *main_file, const char *name, char to[MG_PATH_BYTES_MAX])
{
	const char *slash = strrchr(main_file, '/');

	(void) snprintf(to, MG_PATH_BYTES_MAX, "%.*s%s",
					slash != NULL ? (int) (slash + 1 - main_file) : 0, main_file, name);
	return to;
}

const char *
mg_inherited_path(const char *main_file, char to[MG_PATH_BYTES_MAX])
{
	return beside(main_file, MG_INHERITED_FILE, to);
}

bool
mg_inherited_can_include(const char *main_file)
{
	char		directory[MG_PATH_BYTES_MAX];
	struct stat st;

	return lstat(main_file, &st) == 0 && S_ISREG(st.st_mode) && st.st_uid == geteuid() &&
		access(main_file, W_OK) == 0 && access(beside(main_file, ".", directory), W_OK) == 0;
}

/* ---- the include line ---- */

static bool
copy_lines(FILE *from, FILE *to, bool (*is_replaced) (const char *, const void *), const void *arg)
{
	char	   *line = NULL;
	size_t		capacity = 0;
	bool		good = fputs(INCLUDE_LINE, to) >= 0;

	while (good && getline(&line, &capacity, from) >= 0)
	{
		const char *start = line + strspn(line, " \t");
		char		name[NAME_BYTES];

		if (strcmp(line, INCLUDE_LINE) == 0)
			continue;
		(void) snprintf(name, sizeof(name), "%.*s", (int) strcspn(start, " \t=\r\n"), start);
		good = fprintf(to, "%s%s", is_replaced(name, arg) ? "#" : "", line) >= 0;
	}
	free(line);
	return good && !ferror(from);
}

static bool
write_copy(FILE *from, const char *path, bool (*is_replaced) (const char *, const void *),
		   const void *arg)
{
	int			fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, S_IRUSR | S_IWUSR);
	FILE	   *to = fd >= 0 ? fdopen(fd, "w") : NULL;
	struct stat st;
	bool		good;

	if (to == NULL)
	{
		if (fd >= 0)
			close(fd);
		return false;
	}
	good = fstat(fileno(from), &st) == 0 && fchmod(fd, st.st_mode & ACCESSPERMS) == 0 &&
		copy_lines(from, to, is_replaced, arg) && fflush(to) == 0 && fsync(fd) == 0;
	return fclose(to) == 0 && good;
}

static bool
sync_directory(const char *main_file)
{
	char		path[MG_PATH_BYTES_MAX];
	int			fd = open(beside(main_file, ".", path), O_RDONLY | O_CLOEXEC);
	bool		good = fd >= 0 && fsync(fd) == 0;

	if (fd >= 0)
		close(fd);
	return good;
}

bool
mg_inherited_include(const char *main_file, bool (*is_replaced) (const char *, const void *),
					 const void *arg)
{
	char		temporary[MG_PATH_BYTES_MAX];
	FILE	   *from = fopen(main_file, "re");
	bool		good;
	int			reason;

	if (from == NULL)
		return false;
	good = write_copy(from, beside(main_file, "mgrepl.main.tmp", temporary), is_replaced, arg) &&
		rename(temporary, main_file) == 0 && sync_directory(main_file);
	reason = errno;
	(void) fclose(from);
	(void) unlink(temporary);
	errno = reason;
	return good;
}

/* ---- shared_buffers ---- */

/* Returns the bytes of physical memory, or the lower limit of this container. */
static int64_t
available_memory(void)
{
	int64_t		memory = (int64_t) sysconf(_SC_PHYS_PAGES) * sysconf(_SC_PAGESIZE);
	FILE	   *file = fopen("/sys/fs/cgroup/memory.max", "re");
	char		line[32];
	int64_t		limit = 0;

	if (file == NULL)
		return memory;
	if (fgets(line, sizeof(line), file) != NULL)
		limit = strtoll(line, NULL, 10);	/* 0 for "max" */
	(void) fclose(file);
	return limit > 0 && limit < memory ? limit : memory;
}

/* Converts a valid value of shared_buffers, whose default unit is a page of 8 kB. */
static double
buffer_bytes(const char *value)
{
	static const char units[] = "BkMGT";
	char	   *unit;
	double		number = strtod(value, &unit);
	const char *found;

	unit += strspn(unit, " \t");
	found = unit[0] != '\0' ? strchr(units, unit[0]) : NULL;
	return number * (found != NULL ? (double) (INT64_C(1) << (10 * (found - units))) : 8192);
}

const char *
mg_inherited_fewer_buffers(const char *value, char to[MG_INHERITED_SIZE_BYTES])
{
	int64_t		memory = available_memory();

	if (memory <= 0 || buffer_bytes(value) <= (double) memory / 2)
		return NULL;
	(void) snprintf(to, MG_INHERITED_SIZE_BYTES, "%" PRId64 "MB", memory / 4 / 1024 / 1024);
	return to;
}
