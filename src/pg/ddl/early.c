/*
 * pg/ddl/early.c - see early.h.
 */
#include "postgres.h"

#include "access/relation.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/rel.h"

#include "pg/capture/stream.h"
#include "pg/ddl/early.h"
#include "pg/lock/held_locks.h"
#include "pg/util/compat.h"

/* A piece for each statement would cost more in messages than it gains. */
#define STATEMENTS_PER_PIECE	8

/*
 * The events of DDL_CONTENTS_ALTERED can be withdrawn, and compute volatile values.  A step of a
 * CONCURRENTLY command has a transaction of its own, which must not hold up writers for longer.
 */
bool
mgrepl_ddl_may_go_early(const DdlCall *call, const DdlPlan *plan)
{
	return plan->type->goes_early && !plan->script && !plan->everything && !call->step &&
		plan->contents != DDL_CONTENTS_ALTERED && mgrepl_held_locks_apply();
}

static uint64
bytes_of(Relation rel)
{
	return (uint64) RelationGetNumberOfBlocks(rel) * BLCKSZ;
}

/*
 * An index build, a rewrite and a validation lock their table against writers.  PostgreSQL takes
 * that lock only after it has checked the ownership.  The other scans are those of catalogs and of
 * users' functions.
 */
void
mgrepl_ddl_early_note_scan(Relation rel)
{
	uint64		bytes;

	if (!mgrepl_stream_has_unsent_statement() || !RelationIsPermanent(rel) ||
		!CheckRelationLockedByMe(rel, ShareLock, true))
		return;
	bytes = bytes_of(rel);
	if (OidIsValid(rel->rd_rel->reltoastrelid))
	{
		Relation	toast = relation_open(rel->rd_rel->reltoastrelid, AccessShareLock);

		bytes += bytes_of(toast);
		relation_close(toast, AccessShareLock);
	}
	mgrepl_stream_advance_statement(bytes);
}

void
mgrepl_ddl_early_note_end(void)
{
	mgrepl_stream_advance_statements(STATEMENTS_PER_PIECE);
}
