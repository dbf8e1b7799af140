/*
 * pg/ddl/access.c - what happens to objects without a statement that says so.
 *
 * PostgreSQL tells object_access_hook of each function before it is run, and of each
 * object that is made or dropped: large objects, of which no statement tells, are
 * captured.
 *
 * A statement with IF [NOT] EXISTS that has nothing to do is no other node's business.
 * If there is something after all when it runs, it fails.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/objectaccess.h"
#include "catalog/pg_class.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_index.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_trigger.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/capture/install.h"
#include "pg/catalog/ddl_local.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/conflict/make_way.h"
#include "pg/ddl/access.h"
#include "pg/ddl/call.h"
#include "pg/ddl/constants.h"
#include "pg/ddl/extension.h"
#include "pg/ddl/local_changes.h"
#include "pg/ddl/plan/named.h"
#include "pg/ddl/plan/plan.h"
#include "pg/ddl/plan/redefined.h"
#include "pg/ddl/reconcile/changes.h"
#include "pg/ddl/reconcile/digest.h"
#include "pg/ddl/reconcile/inlined.h"
#include "pg/ddl/reconcile/kept_rows.h"
#include "pg/ddl/reconcile/repair.h"
#include "pg/ddl/reconcile/sessions.h"
#include "pg/ddl/reconcile/versions.h"
#include "pg/ddl/repack.h"
#include "pg/ddl/uncaptured.h"
#include "pg/node/final_error.h"
#include "pg/nontable/large_object.h"
#include "pg/util/compat.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/ddl_script.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/write_counts.h"

bool		mgrepl_ddl_expects_nothing = false;

/* Changes a catalog without a statement: other machines may have other collations. */
static void
refuse_import_of_collations(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("pg_import_system_collations() cannot be replicated"),
			 errdetail("The collations would exist on this node only."),
			 errhint("Use CREATE COLLATION.")));
}

static bool
is_internal(ObjectAccessType access, const void *arg)
{
	switch (access)
	{
		case OAT_POST_CREATE:
			return arg != NULL && ((const ObjectAccessPostCreate *) arg)->is_internal;
		case OAT_POST_ALTER:
			return arg != NULL && ((const ObjectAccessPostAlter *) arg)->is_internal;
		default:
			return arg != NULL && (((const ObjectAccessDrop *) arg)->dropflags & PERFORM_DELETION_INTERNAL) != 0;
	}
}

/*
 * An extension in C (pg_ivm, for one) can call what PostgreSQL's statements call.  No statement
 * tells of the table then, no trigger captures its rows, and the first that names it fails elsewhere.
 */
static void
refuse_without_statement(Oid relid)
{
	Relation	rel = RelationIdGetRelation(relid);	/* a new one is in no catalog that we see */

	if (rel == NULL)
		return;
	if (rel->rd_rel->relpersistence != RELPERSISTENCE_TEMP && rel->rd_rel->relkind != RELKIND_INDEX &&
		rel->rd_rel->relkind != RELKIND_PARTITIONED_INDEX)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("the definition of \"%s\" cannot be replicated", RelationGetRelationName(rel)),
				 errdetail("An extension function creates, alters, or drops the relation without an SQL statement, so other nodes would not receive the change."),
				 errhint("Use SQL statements, or a different extension.")));
	RelationClose(rel);
}

/*
 * Sessions keep an index's expressions with the functions in SQL written out, until the index
 * is built anew.  That happens on each node at another time: what they compute meanwhile is on
 * its way to indexes that are right already.
 */
static void
forget_in_indexes(Oid function)
{
	Relation	depend = table_open(DependRelationId, AccessShareLock);
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&keys[0], Anum_pg_depend_refclassid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(ProcedureRelationId));
	ScanKeyInit(&keys[1], Anum_pg_depend_refobjid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(function));
	scan = systable_beginscan(depend, DependReferenceIndexId, true, NULL, 2, keys);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_depend form = (Form_pg_depend) GETSTRUCT(tuple);

		if (form->classid == RelationRelationId && get_rel_relkind(form->objid) == RELKIND_INDEX)
			CacheInvalidateRelcacheByRelid(form->objid);
	}
	systable_endscan(scan);
	table_close(depend, AccessShareLock);
}

/* By a function that each node calls for a statement: each would make its own. */
static void
refuse_large_object_everywhere(void)
{
	mgrepl_ddl_refuse_rows();
	mgrepl_large_object_refuse_in_applier();
}

/* The list outlives a subtransaction that fails inside the statement.  What that one has made is gone when the list is read. */
static void
note_made(Oid class, Oid object)
{
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);
	ObjectAddress *address = palloc(sizeof(ObjectAddress));

	ObjectAddressSet(*address, class, object);
	*mgrepl_ddl_made = lappend(*mgrepl_ddl_made, address);
	MemoryContextSwitchTo(caller);
}

/*
 * Call for each new internal relation, which may be the one into which a table is rewritten.  The
 * table is locked by then.  VACUUM FULL and CLUSTER rebuild its indexes on this node only.  After
 * ALTER TABLE, each node computes them for its own rows (pg/ddl/reconcile/inlined.c).
 */
static void
before_rewrite(Oid made)
{
	Relation	rel = RelationIdGetRelation(made);	/* a new one is in no catalog that we see */
	Oid			table;

	if (rel == NULL)
		return;
	table = rel->rd_rel->relkind == RELKIND_RELATION ? rel->rd_rel->relrewrite : InvalidOid;
	RelationClose(rel);
	if (OidIsValid(table) && mgrepl_ddl_maintains_here)
		mgrepl_ddl_refuse_outdated_indexes(table);
	if (OidIsValid(table) && mgrepl_ddl_made != NULL)
		mgrepl_ddl_forget_indexed(table);
}

void
mgrepl_ddl_raise_changed(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not serialize access due to a concurrent schema change"),
			 errhint("Retry the statement."),
			 mgrepl_errfinal()));
}

/* CLUSTER of a partitioned table sorts partitions of other owners, too, if the role may maintain them.  No mark travels for those. */
static bool
has_common_mark(Oid index)
{
	Oid			table = IndexGetRelation(index, false);

	return get_rel_persistence(table) != RELPERSISTENCE_TEMP && !IsCatalogRelationOid(table) && !IsToastNamespace(get_rel_namespace(table)) &&
		(!get_rel_relispartition(table) || MgIsOwner(table, GetUserId()));
}

/*
 * A plan is made before the statement has all its locks.  PostgreSQL tells of each table that TRUNCATE comes to,
 * and of the indexes if CLUSTER moves a mark: then it shows whether something would change on this node alone.
 */
static bool
goes_beyond_plan(ObjectAccessType access, Oid class, Oid object)
{
	if (access == OAT_TRUNCATE && mgrepl_ddl_inside.empties != NULL)
		return mgrepl_ddl_is_replicated_here() && SearchSysCacheExists1(RELOID, ObjectIdGetDatum(object)) &&
			mgrepl_ddl_has_common_rows(object) && !list_member_oid(mgrepl_ddl_inside.empties->emptied, object);
	return access == OAT_POST_ALTER && class == IndexRelationId && mgrepl_ddl_inside.sorts && has_common_mark(object);
}

void
mgrepl_ddl_object_access(ObjectAccessType access, Oid class, Oid object, int subid, void *arg)
{
	if (class == LargeObjectRelationId && access == OAT_POST_CREATE)
		refuse_large_object_everywhere();
	if (class == LargeObjectRelationId && access == OAT_POST_CREATE && mgrepl_ddl_change_is_replicated())
		mgrepl_large_object_made(object);
	if (class == LargeObjectRelationId && access == OAT_DROP && mgrepl_ddl_change_is_replicated())
		mgrepl_large_object_dropped(object);
	if (class == RelationRelationId && access == OAT_DROP && subid == 0 && mgrepl_is_applier)
		mgrepl_ddl_forget_subscribed(object);
	if (access == OAT_DROP && (mgrepl_is_applier || mgrepl_ddl_inside.travels) &&
		class != RelationRelationId)
		mgrepl_ddl_note_dropped(class, object);
	if (access == OAT_FUNCTION_EXECUTE && object == F_PG_IMPORT_SYSTEM_COLLATIONS && mgrepl_ddl_is_replicated_here())
		refuse_import_of_collations();
	if (access == OAT_FUNCTION_EXECUTE)
		mgrepl_repack_before_function(object);

	/* Origins belong to this node, so an applier cannot commit or prepare in the session's place. */
	if (access == OAT_FUNCTION_EXECUTE &&
		(object == F_PG_REPLICATION_ORIGIN_CREATE || object == F_PG_REPLICATION_ORIGIN_DROP))
		mgrepl_make_way_note_local();
	if (mgrepl_is_applier)
		mgrepl_versions_note_access(access, object);
	if (class == ExtensionRelationId && access == OAT_POST_CREATE && mgrepl_ddl_inside.travels)
		mgrepl_ddl_check_new_extension(object);
	if (mgrepl_ddl_expects_nothing && (access == OAT_POST_CREATE || access == OAT_POST_ALTER || access == OAT_DROP))
		mgrepl_ddl_raise_changed();
	if (class == RelationRelationId && (access == OAT_POST_CREATE || access == OAT_POST_ALTER || (access == OAT_DROP && subid == 0)) &&
		!mgrepl_ddl_inside.definition && !is_internal(access, arg) && mgrepl_ddl_is_replicated_here() &&
		!(access == OAT_POST_ALTER && mgrepl_repack_is_swapping()))
		refuse_without_statement(object);
	if ((access == OAT_POST_CREATE || access == OAT_POST_ALTER || access == OAT_DROP) &&
		!is_internal(access, arg) && !mgrepl_repack_is_swapping())
		mgrepl_uncaptured_note(class, object, access == OAT_DROP);
	if (access == OAT_POST_CREATE && mgrepl_ddl_made != NULL)
		note_made(class, object);
	if (access == OAT_POST_CREATE && (mgrepl_ddl_made != NULL || mgrepl_ddl_maintains_here) &&
		class == RelationRelationId && subid == 0 && is_internal(access, arg))
		before_rewrite(object);
	if (access == OAT_POST_CREATE || access == OAT_POST_ALTER || access == OAT_DROP || access == OAT_TRUNCATE)
		mgrepl_local_object_access(access, class, object, subid, is_internal(access, arg));
	if (access == OAT_TRUNCATE)
		mgrepl_write_counts_note_truncation(object);
	if (goes_beyond_plan(access, class, object))
		mgrepl_ddl_raise_changed();
	if (class == ProcedureRelationId && access == OAT_POST_CREATE)
		forget_in_indexes(object);	/* it can be one that has been replaced */
	if (access == OAT_POST_CREATE || access == OAT_POST_ALTER)
		mgrepl_digest_note(class, object, subid, access == OAT_POST_CREATE);
	if (access == OAT_DROP)
		mgrepl_changes_note_drop(class, object, subid);

	/* Enabling, disabling or renaming a trigger adds no dependency. */
	if ((access == OAT_POST_CREATE || (access == OAT_POST_ALTER && class != TriggerRelationId)) &&
		(mgrepl_is_applier ? mgrepl_ddl_travelling != NULL : mgrepl_ddl_inside.travels))
		mgrepl_ddl_note_defined(class, object, subid);
	if (class == TriggerRelationId && access == OAT_POST_ALTER && (mgrepl_is_applier || mgrepl_ddl_inside.travels))
		mgrepl_capture_keep_firing(object);
	mgrepl_ddl_script_accesses(access, class, object, subid);
	if (class == RelationRelationId && access == OAT_POST_CREATE && subid > 0 && mgrepl_is_applier)
		mgrepl_kept_rows_column_added(object, (AttrNumber) subid);
}
