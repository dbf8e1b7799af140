/*
 * bgworkers/provider/mark.c - records durably that this node's data differs from the cluster's.
 *
 * The mark is a file beside the writeset log and a record in the data, so that backups have it too.
 *
 * A permit (pg/sst/rebuild.h) lets an automatic rebuild repair one mark, and is written before that
 * mark.  A node that is INCONSISTENT for another reason, such as a forced bootstrap or writes
 * without mgrepl, has no matching permit and waits for the operator.
 */
#include "postgres.h"

#include "common/hashfn.h"

#include "bgworkers/provider/kept.h"
#include "bgworkers/provider/provider_int.h"
#include "host/os/statefile.h"
#include "pg/node/order.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/sst/rebuild.h"
#include "pg/util/guc.h"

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

/* ---- the permit ---- */

static bool is_revoked = false; /* false: the file may hold a permit */

static uint64
hash_of_cause(const char *why)
{
	return hash_bytes_extended((const unsigned char *) why,
							   (int) strnlen(why, MG_REASON_BYTES_MAX - 1), 0) | 1;
}

static void
save_record(const MgRebuildRecord *record)
{
	if (!mgrepl_rebuild_write(record))
		ereport(LOG,
				(errcode_for_file_access(),
				 errmsg("mgrepl: could not save the state of the automatic rebuild in \"%s\": %m",
						mgrepl_gcache_dir)));
}

/* More than half of the data members, counting this node.  One other node is never enough. */
static uint32
majority_of_view(void)
{
	const mg_view *view = mg_node_view(mgrepl_me.node);
	uint32		n = 1;

	for (uint32 i = 0; i < view->n; i++)
		if (view->members[i].role == MG_ROLE_DATA &&
			strcmp(view->members[i].name, mgrepl_node_name) != 0)
			n++;
	return Max(n / 2 + 1, 2);
}

void
mgrepl_provider_permit_rebuild(const char *why)
{
	MgRebuildRecord record;

	if (pg_atomic_read_u64(&mgrepl_shared->apply_failed) != 0)
		return;
	mgrepl_rebuild_read(&record);
	mgrepl_rebuild_expire_attempts(&record);
	record.cause = hash_of_cause(why);
	record.epoch = mgrepl_me.trusted_epoch;
	record.majority = majority_of_view();
	save_record(&record);
	is_revoked = false;
}

bool
mgrepl_provider_rebuild_is_permitted(void)
{
	MgRebuildRecord record;

	mgrepl_rebuild_read(&record);
	return record.cause == hash_of_cause(mgrepl_shared->apply_error);
}

void
mgrepl_provider_revoke_rebuild(void)
{
	MgRebuildRecord record;

	if (is_revoked)
		return;
	is_revoked = true;
	mgrepl_rebuild_read(&record);
	if (record.cause == 0)
		return;
	record.cause = 0;
	save_record(&record);
}

void
mgrepl_provider_rebuild_ordered(void)
{
	MgTransfer *t = &mgrepl_shared->transfer;
	MgRebuildRecord record;

	t->auto_rebuild = mgrepl_me.rebuild_asked && !mgrepl_me.by_force;
	t->keep_old = t->keep_old || t->auto_rebuild;
	mgrepl_me.rebuild_asked = false;
	mgrepl_rebuild_read(&record);
	if (mgrepl_me.by_force && record.attempts > 0)
	{
		record.attempts = 0;	/* the operator has intervened */
		save_record(&record);
	}
}
