/*
 * pg/ddl/repack.c - see repack.h.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "catalog/dependency.h"
#include "catalog/pg_proc.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "utils/syscache.h"

#include "pg/ddl/plan/redefined.h"
#include "pg/ddl/repack.h"
#include "pg/util/compat.h"
#include "pg/writeset/ready.h"

/* The first key of the advisory lock that pg_repack's first connection holds during its work */
#define REPACK_LOCK_KEY		16185446

static LocalTransactionId swapping = InvalidLocalTransactionId;

static bool
is_swap(Oid function)
{
	HeapTuple	tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	bool		has_name;
	Oid			extension;

	if (!HeapTupleIsValid(tuple))
		return false;
	has_name = strcmp(NameStr(((Form_pg_proc) GETSTRUCT(tuple))->proname), "repack_swap") == 0;
	ReleaseSysCache(tuple);
	extension = has_name ? get_extension_oid("pg_repack", true) : InvalidOid;
	return OidIsValid(extension) &&
		getExtensionOfObject(ProcedureRelationId, function) == extension;
}

static bool
is_prepared_here(void)
{
	const LockData *all = GetLockStatusData();

	for (int i = 0; i < all->nelements; i++)
	{
		const LOCKTAG *tag = &all->locks[i].locktag;

		if (tag->locktag_type == LOCKTAG_ADVISORY && tag->locktag_field1 == MyDatabaseId &&
			tag->locktag_field2 == REPACK_LOCK_KEY && all->locks[i].holdMask != 0)
			return true;
	}
	return false;
}

/* The name of each copy contains the OID of its original. */
void
mgrepl_repack_before_index(const IndexStmt *stmt)
{
	Oid			original;

	if (stmt->idxname != NULL && sscanf(stmt->idxname, "index_%u", &original) == 1 &&
		mgrepl_ddl_is_replicated_here() && is_prepared_here())
		mgrepl_ddl_refuse_outdated_index(original);
}

void
mgrepl_repack_before_function(Oid function)
{
	if (function < FirstNormalObjectId || !is_swap(function) || !mgrepl_ddl_is_replicated_here())
		return;
	if (!is_prepared_here())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the connections of pg_repack have reached different nodes"),
				 errhint("Connect pg_repack directly to one node, without a load balancer.")));
	swapping = MgProcLxid(MyProc);
}

bool
mgrepl_repack_is_swapping(void)
{
	return swapping == MgProcLxid(MyProc);
}
