/*
 * pg/isolation/tablespaces.c - see tablespaces.h.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "common/file_perm.h"
#include "miscadmin.h"
#include "storage/fd.h"

#include "pg/isolation/marker.h"
#include "pg/isolation/tablespaces.h"
#include "sst/data_files.h"
#include "sst/isolated_file.h"

/* Results of pg_check_dir() */
#define DIRECTORY_IS_EMPTY		1
#define DIRECTORY_IS_NEW_MOUNT	3

/* The link exists if the backup has the tablespace, or if this record was replayed before. */
static bool
find_present(Oid tablespace, char place[MAXPGPATH])
{
	char	   *link = psprintf("pg_tblspc/%u", tablespace);
	char		target[MAXPGPATH];
	ssize_t		len = readlink(link, target, sizeof(target) - 1);

	if (len <= 0)
		return false;
	target[len] = '\0';
	strlcpy(place, is_absolute_path(target) ? target :
			psprintf("%s/pg_tblspc/%s", DataDir, target), MAXPGPATH);
	return true;
}

static bool
make_mapped(const char *original, char place[MAXPGPATH])
{
	const char *mapped = mgrepl_isolation_item(MG_ISOLATED_MAPPING, psprintf("%s=", original));
	int			state;

	if (mapped == NULL)
		return false;
	strlcpy(place, mapped, MAXPGPATH);
	(void) MakePGDirectory(place);
	state = pg_check_dir(place);
	if (state != DIRECTORY_IS_EMPTY && state != DIRECTORY_IS_NEW_MOUNT)
		ereport(FATAL,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("directory \"%s\" is not empty, or could not be created", place),
				 errhint("Specify another one with --tablespace-mapping=%s=NEWDIR.", original)));
	return true;
}

/* A new machine can lack the original directory. */
static bool
make_beside(const char *original, char place[MAXPGPATH])
{
	return mgrepl_isolation_kind() == MG_ISOLATION_IN_PLACE && access(original, F_OK) == 0 &&
		mg_data_make_place(original, pg_dir_create_mode, place, MAXPGPATH);
}

/* The name is unique, because the kept data of an earlier restore can have the same OID. */
static void
make_inside(Oid tablespace, char place[MAXPGPATH])
{
	snprintf(place, MAXPGPATH, "%s/mgrepl_tablespace_%u.XXXXXX", DataDir, tablespace);
	if (mkdtemp(place) == NULL)
		ereport(FATAL,
				(errcode_for_file_access(),
				 errmsg("could not create directory \"%s\": %m", place)));
}

char *
mgrepl_isolation_place_tablespace(Oid tablespace, const char *original)
{
	char	   *place = palloc(MAXPGPATH);

	if (find_present(tablespace, place))
		return place;
	if (!make_mapped(original, place) && !make_beside(original, place))
		make_inside(tablespace, place);
	fsync_fname(psprintf("%s/..", place), true);
	ereport(LOG,
			(errmsg("mgrepl: recovering tablespace %u in \"%s\" instead of \"%s\"", tablespace,
					place, original)));
	return place;
}
