/*
 * pg/patch/row_counts.c - see row_counts.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/catalog.h"
#include "miscadmin.h"
#include "utils/memutils.h"
#include "utils/pgstat_internal.h"

#include "pg/patch/patches.h"
#include "pg/patch/row_counts.h"
#include "pg/util/compat.h"

PgStat_TableXactStatus *
mgrepl_row_counts_first(int nest_level)
{
	const PgStat_SubXactStatus *level;

	if (mgrepl_patch_is_disabled(MG_PATCH_TABLE_COUNTS))
		return NULL;
	level = pgstat_get_xact_stack_level(GetCurrentTransactionNestLevel());
	while (level != NULL && level->nest_level > nest_level)
		level = level->prev;
	return level != NULL && level->nest_level == nest_level ? level->first : NULL;
}

/* PostgreSQL does the same for the first row that a transaction changes. */
PgStat_TableXactStatus *
mgrepl_row_counts_of(Oid relid)
{
	bool		shared = IsSharedRelation(relid);
	Oid			database = shared ? InvalidOid : MyDatabaseId;
	PgStat_TableStatus *table =
		pgstat_prep_pending_entry(PGSTAT_KIND_RELATION, database, relid, NULL)->pending;

	MgStatTableId(table) = relid;
	MgStatTableIsShared(table) = shared;
	if (table->trans == NULL)
	{
		PgStat_SubXactStatus *all = pgstat_get_xact_stack_level(1);

		table->trans = MemoryContextAllocZero(TopTransactionContext, sizeof(*table->trans));
		table->trans->nest_level = 1;
		table->trans->parent = table;
		table->trans->next = all->first;
		all->first = table->trans;
	}
	return table->trans;
}
