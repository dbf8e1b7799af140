/*
 * bgworkers/provider/mark.c - records durably that this node's data differs from the cluster's.
 *
 * The mark is a file beside the writeset log and a record in the data, so that backups have it too.
 */
#include "postgres.h"

#include "bgworkers/provider/kept.h"
#include "bgworkers/provider/provider_int.h"
#include "host/os/statefile.h"
#include "pg/node/order.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"

void
mgrepl_provider_mark_as_different(mg_seqno seqno, const char *why)
{
	char		path[MAXPGPATH];

	if (pg_atomic_read_u64(&mgrepl_shared->apply_failed) != 0)
		return;
	mgrepl_provider_file_path(path, sizeof(path), "inconsistent");
	if (mg_statefile_write(path, why, strlen(why)) != MG_OK)
		mgrepl_provider_disk_is_broken("writing the inconsistency marker");
	strlcpy(mgrepl_shared->apply_error, why, MG_REASON_BYTES_MAX);
	pg_write_barrier();
	pg_atomic_write_u64(&mgrepl_shared->apply_failed, seqno);
	mgrepl_order_wake_appliers();
	mgrepl_me.status_due = true;
	ereport(LOG,
			(errmsg("mgrepl: this node's data differs from the cluster's, leaving the cluster: %s",
					why),
			 mgrepl_kept_exists() ? 0 :
			 errhint("Inspect the data if necessary, then call mgrepl.rebuild() to replace it "
					 "with a member's.")));
	mgrepl_position_note_differs(true);
}
