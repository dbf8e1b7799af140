/*
 * pg/ddl/reconcile/inlined.c - functions in SQL that a process has written out in its caches.
 *
 * PostgreSQL reads the expressions of an index, a domain or a partition's key once for each process,
 * and puts the body of a function in SQL in the place of its call.  Later that body may not be
 * readable: it needs another search_path, or calls a function that was renamed.  A statement
 * then works in the origin's session, and fails in an applier.
 *
 * - Most statements only look at such an expression, as PARTITION OF does.  An applier
 *	 tries these again, and leaves the function that has failed as a call.
 * - Some compute the expression for rows, compare it or store it.  Before these, each node forgets
 *	 what it has read.  So the origin fails if a new session would, and nothing has happened.
 *
 * A process also keeps how it calls the functions of a range type or an index: their language, and whether
 * they have settings.  A session can connect anew when one is replaced.  An applier looks them up again.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/transam.h"
#include "catalog/partition.h"
#include "catalog/pg_range.h"
#include "fmgr.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/relcache.h"
#include "utils/syscache.h"

#include "pg/ddl/reconcile/inlined.h"
#include "pg/patch/caches.h"
#include "pg/patch/error_texts.h"
#include "pg/util/compat.h"

/* For one statement.  A function can give each of its errors a new context with those words. */
#define TRIES_MAX		64

/* ---- an applier tries again ---- */

/* The relation cache may hold a call where other processes have a body. */
static bool has_left_calls = false;

/* PostgreSQL writes out no function that a hook wants to hear of. */
bool
mgrepl_ddl_stays_a_call(Oid function)
{
	const char *failed = mgrepl_remedy_state.inlining_errors;
	char	   *name = failed != NULL ? get_func_name(function) : NULL;

	return name != NULL && mgrepl_error_context_inlines(failed, name);
}

bool
mgrepl_ddl_try_without_inlining(MgFailure *failure)
{
	const ErrorData *error = failure->error;
	const char *failed = mgrepl_remedy_state.inlining_errors;

	if (!mgrepl_error_is_from_inlining(error) || (failed != NULL && strstr(failed, error->context) != NULL))
		return false;
	if (mgrepl_remedy_state.inlining_tries == TRIES_MAX)
		return false;
	mgrepl_remedy_state.inlining_tries++;
	mgrepl_remedy_state.inlining_errors = psprintf("%s%s", failed != NULL ? failed : "", error->context);
	has_left_calls = true;
	RelationCacheInvalidate(false);	/* two indexes that the statement compares must be read alike */
	return true;
}

void
mgrepl_ddl_forget_calls(void)
{
	if (has_left_calls)
		RelationCacheInvalidate(false);
	has_left_calls = false;
}

/* ---- functions that were replaced ---- */

#define FUNCTION_BUCKETS	256

/* Counts what this process has heard of pg_proc. */
static uint64 function_changes = 0;

/* That count at the last change of these functions.  The others keep their calls: what a call has cached is never freed. */
static uint64 changed_at[FUNCTION_BUCKETS];

static void
on_function_invalidated(Datum arg, MgCacheId cache, uint32 hash)
{
	function_changes++;
	changed_at[hash % FUNCTION_BUCKETS] = function_changes;
	for (int i = 0; hash == 0 && i < FUNCTION_BUCKETS; i++)
		changed_at[i] = function_changes;
}

static bool
may_have_changed(Oid function, uint64 seen)
{
	return function >= FirstNormalObjectId && changed_at[GetSysCacheHashValue1(PROCOID, ObjectIdGetDatum(function)) % FUNCTION_BUCKETS] > seen;
}

void
mgrepl_ddl_renew_range_calls(void)
{
	static uint64 seen = 0;
	uint64		changes = function_changes;
	Relation	catalog;
	SysScanDesc scan;
	HeapTuple	tuple;

	if (likely(seen == changes))
		return;
	catalog = relation_open(RangeRelationId, AccessShareLock);
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Oid			range = ((Form_pg_range) GETSTRUCT(tuple))->rngtypid;

		if (range < FirstNormalObjectId || !SearchSysCacheExists1(TYPEOID, ObjectIdGetDatum(range)))
			continue;
		mgrepl_cache_renew_range_functions(range, may_have_changed, seen);
	}
	systable_endscan(scan);
	relation_close(catalog, AccessShareLock);
	seen = changes;
}

void
mgrepl_ddl_renew_index_calls(Relation table, uint64 *seen)
{
	uint64		changes = function_changes;
	ListCell   *lc;

	if (likely(*seen == changes))
		return;
	foreach(lc, RelationGetIndexList(table))
	{
		Relation	index = try_relation_open(lfirst_oid(lc), AccessShareLock);

		if (index == NULL)
			continue;
		mgrepl_cache_renew_index_functions(index, may_have_changed, *seen);
		relation_close(index, AccessShareLock);
	}
	*seen = changes;
}

void
mgrepl_ddl_inlined_install(void)
{
	CacheRegisterSyscacheCallback(PROCOID, on_function_invalidated, (Datum) 0);
}

/* ---- each node reads them anew ---- */

static void
forget_key(Oid relid)
{
	Relation	rel = try_relation_open(relid, AccessShareLock);

	if (rel == NULL)
		return;
	mgrepl_cache_reset_partitioning(rel);
	relation_close(rel, AccessShareLock);
}

void
mgrepl_ddl_forget_indexed(Oid relid)
{
	Relation	rel = try_relation_open(relid, AccessShareLock);
	ListCell   *lc;

	if (rel == NULL)
		return;
	foreach(lc, RelationGetIndexList(rel))
	{
		Relation	index = try_relation_open(lfirst_oid(lc), AccessShareLock);

		if (index == NULL)
			continue;
		mgrepl_cache_reset_index_expressions(index);
		relation_close(index, AccessShareLock);
	}
	relation_close(rel, AccessShareLock);
}

void
mgrepl_ddl_forget_domains(void)
{
	mgrepl_cache_reset_domains();
}

/*
 * A process keeps which operator a name means for two types, and how a type is compared.  A table that gets
 * a parent or a column can change both, and PostgreSQL does not tell the caches.
 */
void
mgrepl_ddl_forget_operators(const Node *stmt)
{
	if (IsA(stmt, TruncateStmt))
		return;					/* it reads no expression, and applications say it often */
	mgrepl_cache_reset_operators();
}

void
mgrepl_ddl_forget_keys(Oid relid)
{
	ListCell   *lc;

	forget_key(relid);
	foreach(lc, get_rel_relispartition(relid) ? get_partition_ancestors(relid) : NIL)
		forget_key(lfirst_oid(lc));
}
