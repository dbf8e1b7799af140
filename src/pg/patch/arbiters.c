/*
 * pg/patch/arbiters.c - see arbiters.h.
 *
 * A list that is not empty keeps its address when it grows or shrinks, so the executor's local
 * variable sees the change.  An empty list already stands for all indexes.
 */
#include "postgres.h"

#include "utils/rel.h"

#include "pg/patch/arbiters.h"
#include "pg/patch/patches.h"

void
mgrepl_arbiters_copy(ModifyTableState *modify)
{
	ResultRelInfo *target = modify->resultRelInfo;
	MemoryContext caller = MemoryContextSwitchTo(modify->ps.state->es_query_cxt);

	target->ri_onConflictArbiterIndexes = list_copy(target->ri_onConflictArbiterIndexes);
	MemoryContextSwitchTo(caller);
}

int
mgrepl_arbiters_widen(ResultRelInfo *target)
{
	int			n_arbiters = list_length(target->ri_onConflictArbiterIndexes);

	if (n_arbiters == 0 || mgrepl_patch_is_disabled(MG_PATCH_ARBITERS))
		return n_arbiters;
	for (int i = 0; i < target->ri_NumIndices; i++)
	{
		const FormData_pg_index *index = target->ri_IndexRelationDescs[i]->rd_index;

		if ((index->indisunique || index->indisexclusion) && index->indimmediate)
			target->ri_onConflictArbiterIndexes =
				list_append_unique_oid(target->ri_onConflictArbiterIndexes, index->indexrelid);
	}
	return n_arbiters;
}

void
mgrepl_arbiters_restore(ResultRelInfo *target, int n_arbiters)
{
	target->ri_onConflictArbiterIndexes =
		list_truncate(target->ri_onConflictArbiterIndexes, n_arbiters);
}
