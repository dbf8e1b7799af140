/*
 * pg/sst/newcomer.c - see newcomer.h.
 *
 * The file contains the cluster's UUID, so it has no effect if the transfer fails.
 */
#include "postgres.h"

#include "storage/fd.h"

#include "host/os/statefile.h"
#include "pg/sst/newcomer.h"
#include "pg/sst/sst.h"
#include "pg/util/guc.h"

static const char *
record_path(void)
{
	static char path[MAXPGPATH];

	snprintf(path, sizeof(path), "%s/newcomer", mgrepl_gcache_dir);
	return path;
}

void
mgrepl_newcomer_note(const mg_uuid *data, const mg_view *offer)
{
	/* A dump builds its indexes here, so it fails by itself on a server that does not fit. */
	if (mg_uuid_equal(data, &offer->uuid) || mgrepl_sst_is_logical())
		return;
	for (uint32 i = 0; i < mg_view_size(offer); i++)
		if (strcmp(offer->members[i].name, mgrepl_node_name) == 0)
			return;
	if (mg_statefile_write(record_path(), &offer->uuid, sizeof(offer->uuid)) != MG_OK)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not write file \"%s\": %m", record_path())));
}

bool
mgrepl_newcomer_has(const mg_uuid *data)
{
	mg_uuid		cluster;
	size_t		len;

	return mg_statefile_read(record_path(), &cluster, sizeof(cluster), &len) == MG_OK &&
		len == sizeof(cluster) && mg_uuid_equal(&cluster, data);
}

void
mgrepl_newcomer_end(void)
{
	(void) durable_unlink(record_path(), ERROR);
}
