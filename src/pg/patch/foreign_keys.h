/*
 * pg/patch/foreign_keys.h - recognizes the checks of foreign keys, which have no hook.
 *
 * Most checks are queries.  From PostgreSQL 19 on, that of a new reference is usually "direct":
 * it searches the referenced table's index without a plan, so no ExecutorStart hook runs.
 *
 * Assumptions: every check runs with SECURITY_NOFORCE_RLS, and locks the row that it finds through
 * the table access method.  A direct check calls ExecutorCheckPerms_hook for each row, after it has
 * locked the table and pushed its snapshot.  Its range table has one entry, without a name.
 *
 * Probe: foreign_keys.
 * Tests: test/t/locks/844_foreign_key_checks.pl.
 */
#ifndef MGREPL_PATCH_FOREIGN_KEYS_H
#define MGREPL_PATCH_FOREIGN_KEYS_H

#include "postgres.h"

#include "executor/execdesc.h"
#include "miscadmin.h"
#include "nodes/lockoptions.h"
#include "storage/lockdefs.h"

#include "pg/patch/error_texts.h"
#include "pg/patch/patches.h"

static inline bool
mgrepl_foreign_key_is_running(void)
{
	return InNoForceRLSOperation() && !mgrepl_patch_is_disabled(MG_PATCH_FOREIGN_KEYS);
}

/* Is this query a check?  The triggers that a cascade fires have the same security context. */
static inline bool
mgrepl_foreign_key_is_query(const QueryDesc *query)
{
	return mgrepl_foreign_key_is_running() && mgrepl_query_is_fk_row_check(query->sourceText);
}

/* Has a direct check passed this range table to ExecutorCheckPerms_hook? */
static inline bool
mgrepl_foreign_key_is_direct(const List *rtable)
{
	const RangeTblEntry *table = list_length(rtable) == 1 ? linitial(rtable) : NULL;

	return mgrepl_foreign_key_is_running() && table != NULL && table->rtekind == RTE_RELATION &&
		table->rellockmode == RowShareLock && table->eref == NULL;
}

/* Can a row lock of this mode be that of a check of either kind? */
static inline bool
mgrepl_foreign_key_is_lock(LockTupleMode mode)
{
	return mode == LockTupleKeyShare && mgrepl_foreign_key_is_running();
}

#endif							/* MGREPL_PATCH_FOREIGN_KEYS_H */
