/*
 * pg/ddl/catalog_guard.c - see catalog_guard.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/sysattr.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_database.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_parameter_acl.h"
#include "catalog/pg_shdescription.h"
#include "catalog/pg_shseclabel.h"
#include "catalog/pg_statistic.h"
#include "utils/lsyscache.h"

#include "pg/ddl/catalog_guard.h"
#include "pg/ddl/plan/databases.h"
#include "pg/ddl/plan/shared.h"
#include "pg/ddl/uncaptured.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/writeset/ready.h"

/* Which catalog has been changed by hand, and in which (sub)transaction. */
static Oid	changed_catalog = InvalidOid;
static TransactionId changed_by = InvalidTransactionId;

/*
 * Has told a constraint by hand that it is not validated, for VALIDATE CONSTRAINT to look at the
 * rows again.
 */
static TransactionId unvalidated_by = InvalidTransactionId;

/* Has changed by hand what ALTER DATABASE can say, which travels. */
static TransactionId databases_altered_by = InvalidTransactionId;

/* All databases of a server share some catalogs, and the nodes what is in these. */
static bool
is_in_common(Oid catalog)
{
	switch (catalog)
	{
		case AuthIdRelationId:
		case AuthMemRelationId:
		case DatabaseRelationId:
		case DbRoleSettingRelationId:
		case ParameterAclRelationId:
		case SharedDescriptionRelationId:
		case SharedSecLabelRelationId:
			return !mgrepl_is_applier && mgrepl_replicate && mgrepl_ddl_server_is_clustered();
		default:
			return false;
	}
}

void
mgrepl_catalog_guard_note(Oid relid)
{
	if (relid >= FirstNormalObjectId || TransactionIdIsCurrentTransactionId(changed_by) ||
		!(mgrepl_ddl_change_is_replicated() || is_in_common(relid)))
		return;
	changed_catalog = relid;
	changed_by = GetCurrentTransactionId();
}

/* Is one that the transaction has written still so?  One that it has made NOT VALID counts, too. */
static bool
some_are_unvalidated(void)
{
	Relation	catalog = table_open(ConstraintRelationId, AccessShareLock);
	SysScanDesc scan;
	HeapTuple	tuple;
	bool		found = false;

	CommandCounterIncrement();
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	while (!found && HeapTupleIsValid(tuple = systable_getnext(scan)))
		found = !((Form_pg_constraint) GETSTRUCT(tuple))->convalidated &&
			TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(tuple->t_data));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return found;
}

void
mgrepl_catalog_guard_capture(void)
{
	if (TransactionIdIsCurrentTransactionId(databases_altered_by) &&
		mgrepl_database_capture_altered())
		databases_altered_by = InvalidTransactionId;
}

void
mgrepl_catalog_guard_check(void)
{
	mgrepl_uncaptured_check();
	if (TransactionIdIsCurrentTransactionId(databases_altered_by))
	{
		changed_catalog = DatabaseRelationId;
		changed_by = databases_altered_by;
	}
	if (TransactionIdIsCurrentTransactionId(unvalidated_by) && some_are_unvalidated())
	{
		changed_catalog = ConstraintRelationId;
		changed_by = unvalidated_by;
	}
	if (TransactionIdIsCurrentTransactionId(changed_by))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("system catalog \"%s\" cannot be modified directly in a cluster",
						get_rel_name(changed_catalog)),
				 errdetail("The change would take effect on this node only."),
				 changed_catalog == ExtensionRelationId ?
				 errhint("Use ALTER EXTENSION, such as ALTER EXTENSION ... UPDATE to update an "
						 "extension on all nodes.") :
				 errhint("Use the corresponding DDL command, or use SET mgrepl.replicate = off to "
						 "make the change on this node only.")));
}

static bool
updates_only(const PlannedStmt *plan, RangeTblEntry *rte, const AttrNumber columns[3])
{
	Bitmapset  *set = NULL;

	if ((MgPermissions(plan, rte)->requiredPerms & (ACL_INSERT | ACL_DELETE)) != 0)
		return false;
	for (int i = 0; i < 3; i++)
		set = bms_add_member(set, columns[i] - FirstLowInvalidHeapAttributeNumber);
	return bms_is_subset(MgPermissions(plan, rte)->updatedCols, set);
}

/* What VACUUM and ANALYZE write there is each node's own, and may be put right by hand. */
static bool
changes_estimates(const PlannedStmt *plan, RangeTblEntry *rte)
{
	static const AttrNumber estimates[] = {
		Anum_pg_class_relpages, Anum_pg_class_reltuples, Anum_pg_class_relallvisible
	};

	return rte->relid == StatisticRelationId ||
		(rte->relid == RelationRelationId && updates_only(plan, rte, estimates));
}

/*
 * pg_dump --clean does it to a template that is to be dropped, and people to keep others out: once
 * there was no statement for it.
 */
static bool
alters_databases(const PlannedStmt *plan, RangeTblEntry *rte)
{
	static const AttrNumber options[] = {
		Anum_pg_database_datistemplate, Anum_pg_database_datallowconn, Anum_pg_database_datconnlimit
	};

	return rte->relid == DatabaseRelationId && updates_only(plan, rte, options) &&
		is_in_common(DatabaseRelationId);
}

/*
 * UPDATE pg_constraint SET convalidated = false: what Rails does to all foreign keys behind its
 * fixtures, each followed by VALIDATE CONSTRAINT, which puts it back.
 */
static bool
unvalidates(const PlannedStmt *plan, RangeTblEntry *rte)
{
	const ModifyTable *modify = (const ModifyTable *) plan->planTree;
	const Const *value;

	if (rte->relid != ConstraintRelationId || plan->hasModifyingCTE || !IsA(modify, ModifyTable) ||
		modify->operation != CMD_UPDATE ||
		!equal(linitial(modify->updateColnosLists),
			   list_make1_int(Anum_pg_constraint_convalidated)))
		return false;
	value = (const Const *) linitial_node(TargetEntry, outerPlan(modify)->targetlist)->expr;
	return IsA(value, Const) && !value->constisnull && !DatumGetBool(value->constvalue);
}

/* No row meets its condition: it changes nothing. */
static bool
does_nothing(const PlannedStmt *plan)
{
	const Plan *rows = IsA(plan->planTree, ModifyTable) && !plan->hasModifyingCTE ?
		outerPlan(plan->planTree) : NULL;
	const Const *condition = rows != NULL && IsA(rows, Result) &&
		((const Result *) rows)->resconstantqual != NULL ?
		linitial((List *) ((const Result *) rows)->resconstantqual) : NULL;

	return condition != NULL && IsA(condition, Const) && !DatumGetBool(condition->constvalue);
}

void
mgrepl_catalog_guard_note_plan(const PlannedStmt *plan, RangeTblEntry *rte)
{
	if (unvalidates(plan, rte) && mgrepl_ddl_is_replicated_here())
		unvalidated_by = TransactionIdIsCurrentTransactionId(unvalidated_by) ?
			unvalidated_by : GetCurrentTransactionId();
	else if (alters_databases(plan, rte))
		databases_altered_by = TransactionIdIsCurrentTransactionId(databases_altered_by) ?
			databases_altered_by : GetCurrentTransactionId();
	else if (!changes_estimates(plan, rte) && !does_nothing(plan))
		mgrepl_catalog_guard_note(rte->relid);
}
