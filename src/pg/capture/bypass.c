/*
 * pg/capture/bypass.c - see bypass.h.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "utils/rel.h"

#include "pg/capture/bypass.h"
#include "pg/capture/install.h"
#include "pg/node/final_error.h"
#include "pg/patch/patches.h"
#include "pg/patch/row_counts.h"
#include "pg/util/compat.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/write_counts.h"

/*
 * An INSERT ... ON CONFLICT that loses a race inserts a row and deletes it again without a trigger.
 * Only the patched callback of the heap access method counts such rows.
 */
static bool
may_have_uncounted_withdrawals(Oid relid)
{
	Relation	rel = try_table_open(relid, AccessShareLock);
	bool		is_heap;

	if (rel == NULL)
		return false;
	is_heap = rel->rd_tableam == GetHeapamTableAmRoutine();
	table_close(rel, AccessShareLock);
	return !is_heap || mgrepl_patch_is_disabled(MG_PATCH_HEAP_CALLBACKS);
}

/* Returns true if a user's table has more changes than its trigger has seen. */
static bool
has_unseen_changes(const PgStat_TableXactStatus *written)
{
	Oid			relid = MgStatTableId(written->parent);
	MgWriteCounts seen = mgrepl_write_counts_seen(relid);
	int64		inserted = Max(written->tuples_inserted - seen.inserted, 0);
	int64		updated = Max(written->tuples_updated - seen.updated, 0);
	int64		deleted = Max(written->tuples_deleted - seen.deleted, 0);

	if (inserted + updated + deleted == 0 || !mgrepl_write_counts_covers(relid))
		return false;
	return updated > 0 || inserted != deleted || !may_have_uncounted_withdrawals(relid);
}

static void
refuse_if_replicated(Oid relid)
{
	Relation	rel = try_table_open(relid, AccessShareLock);

	if (rel == NULL)
		return;
	if (mgrepl_capture_is_installed(rel))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("changes to table \"%s\" cannot be replicated",
						RelationGetRelationName(rel)),
				 errdetail("A function has modified the table without firing its triggers."),
				 errhint("Use the extension that does this in a database that is not "
						 "replicated."),
				 mgrepl_errfinal()));
	table_close(rel, AccessShareLock);
}

void
mgrepl_bypass_check(void)
{
	if (!TransactionIdIsValid(GetTopTransactionIdIfAny()))
		return;
	for (const PgStat_TableXactStatus *written = mgrepl_row_counts_first(1); written != NULL;
		 written = written->next)
	{
		if (has_unseen_changes(written) && mgrepl_ddl_is_replicated_here())
			refuse_if_replicated(MgStatTableId(written->parent));
	}
}
