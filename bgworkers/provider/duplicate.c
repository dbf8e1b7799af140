/*
 * bgworkers/provider/duplicate.c - see duplicate.h.
 *
 * The file holds the reason, which names the original's address.
 */
#include "bgworkers/provider/duplicate.h"

#include "storage/fd.h"

#include "bgworkers/provider/provider_int.h"
#include "host/os/statefile.h"
#include "pg/node/shmem.h"
#include "pg/util/guc.h"

#define DUPLICATE_FILE	"duplicate"
#define REASON			"this server is a copy of a member, and stays out until mgrepl.join()"

static char reason[MG_REASON_BYTES_MAX];	/* empty: there is no mark */

void
mgrepl_duplicate_load(void)
{
	char		path[MAXPGPATH];
	size_t		len = 0;
	mg_status	status;

	mgrepl_provider_file_path(path, sizeof(path), DUPLICATE_FILE);
	status = mg_statefile_read(path, reason, sizeof(reason) - 1, &len);
	reason[status == MG_OK ? len : 0] = '\0';
	if (status != MG_E_NOT_FOUND && reason[0] == '\0')
		strlcpy(reason, REASON, sizeof(reason));
}

/* A server that has no data of the cluster is no copy: its name is merely wrong. */
bool
mgrepl_duplicate_follow_core(void)
{
	char		path[MAXPGPATH];

	if (reason[0] != '\0' || !mg_node_is_duplicate(mgrepl_me.node) ||
		pg_atomic_read_u32(&mgrepl_shared->clustered) != MG_CLUSTERED_YES)
		return false;
	snprintf(reason, sizeof(reason), REASON ": %.180s", mg_node_reason(mgrepl_me.node));
	mgrepl_provider_file_path(path, sizeof(path), DUPLICATE_FILE);
	if (mg_statefile_write(path, reason, strlen(reason)) != MG_OK)
		mgrepl_provider_disk_is_broken("recording that this node is a copy");
	mgrepl_me.rejoin_at = 0;
	mgrepl_me.status_due = true;
	ereport(WARNING,
			(errmsg("mgrepl: %s", reason),
			 errhint("To add this server to the cluster, give it its own mgrepl.node_name and call "
					 "mgrepl.join(). To read it, set mgrepl.dirty_reads = on.")));
	return true;
}

const char *
mgrepl_duplicate_reason(void)
{
	return reason[0] != '\0' ? reason : NULL;
}

void
mgrepl_duplicate_forget(void)
{
	char		path[MAXPGPATH];

	if (reason[0] == '\0')
		return;
	mgrepl_provider_file_path(path, sizeof(path), DUPLICATE_FILE);
	if (unlink(path) != 0 && errno != ENOENT)
		mgrepl_provider_disk_is_broken("removing the mark of a copy");
	fsync_fname(mgrepl_gcache_dir, true);
	reason[0] = '\0';
}
