/*
 * pg/patch/caches.c - modifies entries in this process's catalog, relation and type caches.
 *
 * The test compiles this file with only patches.c, so it must not call other parts of mgrepl.
 */
#include "postgres.h"

#include "access/amapi.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_tablespace.h"
#include "catalog/pg_trigger.h"
#include "fmgr.h"
#include "utils/acl.h"
#include "utils/catcache.h"
#include "utils/inval.h"
#include "utils/memutils.h"
#include "utils/partcache.h"
#include "utils/rel.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "pg/patch/caches.h"
#include "pg/patch/patches.h"

/* True if a cached row of pg_tablespace may point into a caller's memory. */
static bool has_granted = false;

/* Assumes that the cache frees an entry as one chunk, without following its t_data pointer. */
void
mgrepl_cache_grant_tablespace(Oid tablespace)
{
	AclItem		item = {ACL_ID_PUBLIC, BOOTSTRAP_SUPERUSERID, ACL_CREATE};
	Datum		acl = PointerGetDatum(aclupdate(make_empty_acl(), &item, ACL_MODECHG_ADD,
												BOOTSTRAP_SUPERUSERID, DROP_RESTRICT));
	int			column = Anum_pg_tablespace_spcacl;
	bool		isnull = false;
	Relation	catalog = table_open(TableSpaceRelationId, AccessShareLock);
	HeapTuple	cached = SearchSysCache1(TABLESPACEOID, ObjectIdGetDatum(tablespace));
	HeapTuple	row;

	if (!HeapTupleIsValid(cached))
		elog(ERROR, "cache lookup failed for tablespace %u", tablespace);
	row = heap_modify_tuple_by_cols(cached, RelationGetDescr(catalog), 1, &column, &acl, &isnull);
	has_granted = true;
	cached->t_data = row->t_data;
	cached->t_len = row->t_len;
	ReleaseSysCache(cached);
	table_close(catalog, AccessShareLock);
}

void
mgrepl_cache_revoke_tablespaces(void)
{
	if (has_granted)
		CatalogCacheFlushCatalog(TableSpaceRelationId);
	has_granted = false;
}

/*
 * An invalidation is not enough: it preserves these fields if the relation is open or new in the
 * transaction.  Assumes that they are loaded on demand.
 */
void
mgrepl_cache_reset_partitioning(Relation table)
{
	if (table->rd_partkey != NULL && table->rd_partkey->partexprs != NIL)
	{
		/* An outer query may still point into the key. */
		MemoryContextSetParent(table->rd_partkeycxt, TopTransactionContext);
		table->rd_partkeycxt = NULL;
		table->rd_partkey = NULL;
	}
	if (table->rd_partcheckcxt != NULL)
		MemoryContextDelete(table->rd_partcheckcxt);	/* its users have copies */
	table->rd_partcheckcxt = NULL;
	table->rd_partcheck = NIL;
	table->rd_partcheckvalid = false;
}

/* Likewise, assumes that these fields are loaded on demand. */
void
mgrepl_cache_reset_index_expressions(Relation index)
{
	if (mgrepl_patch_is_disabled(MG_PATCH_CACHES))
		return;
	index->rd_indexprs = NIL;
	index->rd_indpred = NIL;
}

/*
 * Assumes that RelationGetIndexList() copies a valid list without sorting it.  No catalog is read
 * here, so the entry cannot be invalidated between the test and the change.
 */
void
mgrepl_cache_order_indexes(Relation table, const List *indexes, const List *ordered)
{
	if (!table->rd_indexvalid || !equal(table->rd_indexlist, indexes))
		return;
	for (int i = 0; i < list_length(ordered); i++)
		lfirst_oid(list_nth_cell(table->rd_indexlist, i)) = list_nth_oid(ordered, i);
}

/* Assumes that the executor tests these flags before it looks at any trigger. */
void
mgrepl_cache_hide_truncate_triggers(Relation table)
{
	if (table->trigdesc == NULL)
		return;
	table->trigdesc->trig_truncate_before_statement = false;
	table->trigdesc->trig_truncate_after_statement = false;
}

static bool
has_after_row_trigger(const TriggerDesc *triggers, int event)
{
	for (int i = 0; i < triggers->numtriggers; i++)
		if (TRIGGER_TYPE_MATCHES(triggers->triggers[i].tgtype, TRIGGER_TYPE_ROW, TRIGGER_TYPE_AFTER,
								 event))
			return true;
	return false;
}

/* Assumes that the executor takes a trigger's events from this entry, and never from pg_trigger. */
void
mgrepl_cache_hide_row_trigger(Relation table, Trigger *trigger)
{
	TriggerDesc *triggers = table->trigdesc;

	if ((trigger->tgtype & TRIGGER_TYPE_EVENT_MASK) == 0 ||
		mgrepl_patch_is_disabled(MG_PATCH_CACHES))
		return;
	trigger->tgtype &= ~TRIGGER_TYPE_EVENT_MASK;
	triggers->trig_insert_after_row = has_after_row_trigger(triggers, TRIGGER_TYPE_INSERT);
	triggers->trig_update_after_row = has_after_row_trigger(triggers, TRIGGER_TYPE_UPDATE);
	triggers->trig_delete_after_row = has_after_row_trigger(triggers, TRIGGER_TYPE_DELETE);
}

/* Assumes that index_getprocinfo() treats an invalid fn_oid as a function not used yet. */
void
mgrepl_cache_renew_index_functions(Relation index, MgFunctionChanged changed, uint64 since)
{
	if (index->rd_supportinfo == NULL)
		return;
	for (int i = 0; i < index->rd_indam->amsupport * index->rd_index->indnkeyatts; i++)
		if (changed(index->rd_supportinfo[i].fn_oid, since))
			index->rd_supportinfo[i].fn_oid = InvalidOid;
}

/* In place, because invalidations preserve this part of the type cache and callers point to it. */
static void
renew_function(FmgrInfo *call, MgFunctionChanged changed, uint64 since)
{
	FmgrInfo	fresh;

	if (!changed(call->fn_oid, since) ||
		!SearchSysCacheExists1(PROCOID, ObjectIdGetDatum(call->fn_oid)))
		return;
	fmgr_info_cxt(call->fn_oid, &fresh, CacheMemoryContext);
	*call = fresh;
}

void
mgrepl_cache_renew_range_functions(Oid range, MgFunctionChanged changed, uint64 since)
{
	/* No flags: an entry that was never loaded has no functions to renew. */
	TypeCacheEntry *type = lookup_type_cache(range, 0);

	renew_function(&type->rng_cmp_proc_finfo, changed, since);
	renew_function(&type->rng_subdiff_finfo, changed, since);
}

static Datum
first_is_less(PG_FUNCTION_ARGS)
{
	PG_RETURN_INT32(-1);
}

/* Assumes that the constructors use only the entry that is passed to them. */
TypeCacheEntry
mgrepl_cache_unchecked_range(const TypeCacheEntry *range)
{
	TypeCacheEntry copy = *range;

	copy.rng_cmp_proc_finfo.fn_addr = first_is_less;
	copy.rng_canonical_finfo.fn_oid = InvalidOid;
	return copy;
}

/*
 * Assumes that the type cache reloads all domains when any constraint changes.  Other caches test
 * which constraint it is.
 */
void
mgrepl_cache_reset_domains(void)
{
	CallSyscacheCallbacks(CONSTROID,
						  GetSysCacheHashValue1(CONSTROID, ObjectIdGetDatum(InvalidOid)));
}

/* Assumes that the parser's operator cache and the type cache have these callbacks. */
void
mgrepl_cache_reset_operators(void)
{
	CallSyscacheCallbacks(OPERNAMENSP, 0);
	CallSyscacheCallbacks(CLAOID, 0);
}
