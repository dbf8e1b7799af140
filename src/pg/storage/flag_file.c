/*
 * pg/storage/flag_file.c - see flag_file.h.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "storage/fd.h"

#include "pg/storage/flag_file.h"

bool
mgrepl_flag_file_exists(const char *directory, const char *name)
{
	char		path[MAXPGPATH];

	join_path_components(path, directory, name);
	return access(path, F_OK) == 0;
}

void
mgrepl_flag_file_set(const char *directory, const char *name, bool exists)
{
	char		path[MAXPGPATH];
	int			fd;

	if (mgrepl_flag_file_exists(directory, name) == exists)
		return;
	join_path_components(path, directory, name);
	if (!exists)
	{
		(void) durable_unlink(path, LOG);
		return;
	}
	fd = BasicOpenFile(path, O_WRONLY | O_CREAT);
	if (fd < 0)
	{
		ereport(LOG,
				(errcode_for_file_access(),
				 errmsg("mgrepl: could not create file \"%s\": %m", path)));
		return;
	}
	close(fd);
	(void) fsync_fname_ext(directory, true, false, LOG);
}
