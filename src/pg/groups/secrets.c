/*
 * pg/groups/secrets.c - see secrets.h.
 */
#include "pg/groups/secrets.h"

#include "access/sysattr.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_statistic.h"
#include "catalog/pg_user_mapping.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "utils/acl.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"

#include "pg/groups/map.h"
#include "pg/util/compat.h"

static Expr *
call(Oid function, List *arguments)
{
	return (Expr *) makeFuncExpr(function, get_func_rettype(function), arguments, InvalidOid,
								 InvalidOid, COERCE_EXPLICIT_CALL);
}

/*
 * Returns the conditions for a visible row of pg_statistic.  A shard is recognized as a partition
 * without a file.  That needs no function of the extension, which may not have been updated yet.
 */
static List *
visible_statistics(Index statistics)
{
	Var		   *table = makeVar((int) statistics, Anum_pg_statistic_starelid, OIDOID, -1,
								InvalidOid, 0);
	Const	   *mappings = makeConst(OIDOID, -1, InvalidOid, sizeof(Oid),
									 ObjectIdGetDatum(UserMappingRelationId), false, true);
	NullTest   *has_file = makeNode(NullTest);
	BooleanTest *has_no_policy = makeNode(BooleanTest);

	has_file->arg = call(F_PG_RELATION_FILENODE, list_make1(table));
	has_file->nulltesttype = IS_NOT_NULL;
	has_no_policy->arg = call(F_ROW_SECURITY_ACTIVE_OID,
							  list_make1(call(F_PG_PARTITION_ROOT, list_make1(table))));
	has_no_policy->booltesttype = IS_NOT_TRUE;
	return list_make2(call(F_OIDNE, list_make2(table, mappings)),
					  make_orclause(list_make2(has_file, has_no_policy)));
}

/* The planner hook would miss the queries of SQL functions that are inlined. */
void
mgrepl_secrets_filter(PlannerInfo *root, RelOptInfo *relation)
{
	RangeTblEntry *rte = root->simple_rte_array[relation->relid];

	if (likely(rte->relid != StatisticRelationId) || !mgrepl_map_has_groups())
		return;
	rte->securityQuals = lappend(rte->securityQuals, visible_statistics(relation->relid));
	root->qual_security_level = Max(root->qual_security_level, list_length(rte->securityQuals));
}

/* A catalog's secrets are in its last columns.  Returns the first of these, or 0. */
static int
first_secret_column(Oid relid)
{
	return relid == UserMappingRelationId ? Anum_pg_user_mapping_umoptions :
		relid == StatisticRelationId ? Anum_pg_statistic_stavalues1 : 0;
}

static void
check_reader(Oid catalog, Oid role)
{
	if (!superuser_arg(role) && has_privs_of_role(role, ROLE_PG_READ_ALL_DATA))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied for table %s", get_rel_name(catalog)),
				 errdetail("It can contain the passwords of node groups."),
				 errhint("Use the view %s.",
						 catalog == StatisticRelationId ? "pg_stats" : "pg_user_mappings")));
}

void
mgrepl_secrets_check_plan(const PlannedStmt *plan)
{
	ListCell   *cell;

	if (!mgrepl_map_has_groups())
		return;
	foreach(cell, MgAllPermissions(plan))
	{
		const MgPermissionEntry *entry = lfirst(cell);
		int			first = first_secret_column(entry->relid);
		int			offset = -FirstLowInvalidHeapAttributeNumber;

		if (first != 0 && (bms_is_member(InvalidAttrNumber + offset, entry->selectedCols) ||
						   bms_prev_member(entry->selectedCols, -1) >= first + offset))
			check_reader(entry->relid,
						 OidIsValid(entry->checkAsUser) ? entry->checkAsUser : GetUserId());
	}
}

void
mgrepl_secrets_check_utility(const Node *stmt)
{
	const CopyStmt *copy = (const CopyStmt *) stmt;
	Oid			relid;

	if (!IsA(stmt, CopyStmt) || copy->is_from || copy->relation == NULL || !mgrepl_map_has_groups())
		return;
	relid = RangeVarGetRelid(copy->relation, AccessShareLock, true);
	if (first_secret_column(relid) != 0)
		check_reader(relid, GetUserId());
}
