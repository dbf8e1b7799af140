/*
 * pg/capture/bypass.c - see bypass.h.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "utils/rel.h"

#include "pg/capture/bypass.h"
#include "pg/capture/install.h"
#include "pg/node/final_error.h"
#include "pg/patch/row_counts.h"
#include "pg/util/compat.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/write_counts.h"

/*
 * Returns true if the table has more changes than its trigger has seen.  An INSERT ... ON CONFLICT
 * that loses a race inserts a row and deletes it again without any trigger, so such pairs pass.
 */
static bool
has_unseen_changes(const PgStat_TableXactStatus *written)
{
	MgWriteCounts fired = mgrepl_write_counts_fired(MgStatTableId(written->parent));
	int64		inserted = Max(written->tuples_inserted - fired.inserted, 0);
	int64		deleted = Max(written->tuples_deleted - fired.deleted, 0);

	return written->tuples_updated > fired.updated || inserted != deleted;
}

/* DDL fills a new file without triggers, and its rows are replicated in another way. */
static void
refuse_if_replicated(Oid relid)
{
	Relation	rel = try_table_open(relid, AccessShareLock);

	if (rel == NULL)
		return;
	if (mgrepl_capture_is_installed(rel) && !MgFileIsNew(rel))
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
		Oid			relid = MgStatTableId(written->parent);

		if (!written->truncdropped && has_unseen_changes(written) &&
			mgrepl_write_counts_covers(relid) && mgrepl_ddl_is_replicated_here())
			refuse_if_replicated(relid);
	}
}
