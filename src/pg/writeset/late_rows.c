/*
 * pg/writeset/late_rows.c - see late_rows.h.
 */
#include "postgres.h"

#include "access/tableam.h"
#include "commands/trigger.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "pg/patch/error_texts.h"
#include "pg/patch/patches.h"
#include "pg/writeset/late_rows.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"

static bool is_writing = false;

bool
mgrepl_rows_are_late(Relation rel)
{
	return rel->rd_tableam != GetHeapamTableAmRoutine() ||
		mgrepl_patch_is_disabled(MG_PATCH_HEAP_CALLBACKS);
}

bool
mgrepl_writing_enter(const QueryDesc *query)
{
	bool		outer = is_writing;

	is_writing |= query->operation != CMD_SELECT || query->plannedstmt->hasModifyingCTE;
	return outer;
}

void
mgrepl_writing_leave(bool outer)
{
	is_writing = outer;
}

void
mgrepl_writing_during(void (*work) (void *arg), void *arg)
{
	bool		outer = is_writing;

	is_writing = true;
	PG_TRY();
	{
		work(arg);
	}
	PG_FINALLY();
	{
		is_writing = outer;
	}
	PG_END_TRY();
}

bool
mgrepl_statement_is_writing(void)
{
	return is_writing;
}

/* Between statements, the only triggers that are pending are those of deferred constraints. */
void
mgrepl_late_rows_refuse_barrier(Oid except)
{
	for (uint32 i = 0; is_writing && i < mgrepl_open.at.n_tables; i++)
	{
		const MgAnnounced *table = &mgrepl_open.tables[i];

		if (table->is_late && table->info.relid != except &&
			AfterTriggerPendingOnRel(table->info.relid))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("cannot run this command in the middle of a statement that changes "
							"table \"%s\"", table->info.name),
					 errdetail("The rows of the table's access method are replicated only when "
							   "that statement ends."),
					 errhint("Run the command before or after that statement.")));
	}
}

/*
 * ATTACH and DETACH PARTITION check foreign keys by a query (ri_triggers.c).  The origin has done
 * so with rows that can follow the statement.  It has not seen this node's unlogged rows, so the
 * query must run if such rows are the referencing ones.
 */
bool
mgrepl_late_rows_skip_check(const QueryDesc *query)
{
	ListCell   *cell;

	if (!mgrepl_is_applier || query->dest->mydest != DestSPI || query->sourceText == NULL ||
		!mgrepl_query_is_fk_table_check(query->sourceText))
		return false;
	foreach(cell, query->plannedstmt->rtable)
	{
		const RangeTblEntry *table = lfirst_node(RangeTblEntry, cell);

		if (table->rtekind == RTE_RELATION && table->relkind != RELKIND_PARTITIONED_TABLE &&
			strcmp(table->eref->aliasname, "fk") == 0 &&
			get_rel_persistence(table->relid) != RELPERSISTENCE_PERMANENT)
			return false;
	}
	return true;
}
