/*
 * pg/patch/apply_worker.c - see apply_worker.h.
 */
#include "postgres.h"

#include "utils/rel.h"

#include "pg/patch/apply_worker.h"
#include "pg/patch/patches.h"

void
mgrepl_apply_worker_wrap(WalReceiverFunctionsType *functions)
{
	if (!mgrepl_patch_is_disabled(MG_PATCH_SUBSCRIPTION))
		WalReceiverFunctions = functions;
}

void
mgrepl_apply_worker_close_relation(Oid relid)
{
	Relation	rel;

	if (mgrepl_patch_is_disabled(MG_PATCH_RELATION_REFERENCES))
		return;
	rel = RelationIdGetRelation(relid);
	for (int n = rel != NULL ? rel->rd_refcnt : 0; n > 0; n--)
		RelationClose(rel);
}
