/*
 * pg/access/secret_file.c - see secret_file.h.
 *
 * The temporary file has a name that base backups omit.
 */
#include "postgres.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/string.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "storage/fd.h"

#include "pg/access/secret_file.h"

char *
mgrepl_secret_file_read(const char *path)
{
	FILE	   *file = AllocateFile(path, "r");
	StringInfoData contents;

	if (file == NULL && errno == ENOENT)
		return NULL;
	initStringInfo(&contents);
	while (file != NULL && pg_get_line_append(file, &contents, NULL))
		;
	if (file == NULL || ferror(file))
		ereport(ERROR, (errcode_for_file_access(), errmsg("could not read file \"%s\": %m", path)));
	(void) FreeFile(file);
	return contents.data;
}

void
mgrepl_secret_file_write(const char *name, const char *contents)
{
	char	   *temporary = psprintf("pgsql_tmp.%s.%d", name, MyProcPid);
	int			fd = BasicOpenFilePerm(temporary, O_WRONLY | O_CREAT | O_TRUNC, S_IRUSR | S_IWUSR);
	bool		is_written = fd >= 0 && dprintf(fd, "%s", contents) >= 0;
	int			save_errno;

	if (fd >= 0 && close(fd) == 0 && is_written && durable_rename(temporary, name, DEBUG1) == 0)
		return;
	save_errno = errno;
	(void) unlink(temporary);
	errno = save_errno;
	ereport(ERROR, (errcode_for_file_access(), errmsg("could not write file \"%s\": %m", name)));
}
