/*
 * pg/ddl/concurrent/index_drop.c - DROP INDEX CONCURRENTLY: nobody who reads or writes the table is in its way.
 *
 * The index goes in three steps, as on one server: it is not read any more
 * (indisvalid), then not written to (indislive), then it is gone.  How far it is can be
 * seen from pg_index, so each step is the same statement, which goes one further on
 * each node.  Before the next one all nodes wait for those that may still use the index
 * as it was.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_index.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "storage/sinvaladt.h"
#include "tcop/pquery.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "pg/catalog/index_state.h"
#include "pg/ddl/concurrent/detach.h"
#include "pg/ddl/concurrent/errand.h"
#include "pg/ddl/concurrent/index_drop.h"
#include "pg/ddl/concurrent/step_driver.h"
#include "pg/node/final_error.h"
#include "pg/util/compat.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/ready.h"

/* The transaction that had changed the index last, when this session began its last wait for the users of all nodes. */
static TransactionId waited_behind = InvalidTransactionId;

/* The index of this session's last step.  A later step travels by name, and must not meet another index under it. */
static Oid	dropping = InvalidOid;

static void
wait_for_users(Oid index)
{
	HeapTuple	tuple = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index));
	TransactionId behind;

	if (!HeapTupleIsValid(tuple))
		return;
	behind = HeapTupleHeaderGetRawXmin(tuple->t_data);
	mgrepl_errand_wait_for_users(((Form_pg_index) GETSTRUCT(tuple))->indrelid);
	waited_behind = behind;
}

static Oid
index_of(DropStmt *stmt)
{
	return RangeVarGetRelid(makeRangeVarFromNameList(linitial_node(List, stmt->objects)), NoLock, true);
}

/* Does something depend on it? */
static bool
is_needed(Oid index)
{
	Relation	catalog = table_open(DependRelationId, AccessShareLock);
	ScanKeyData keys[2];
	SysScanDesc scan;
	bool		found;

	ScanKeyInit(&keys[0], Anum_pg_depend_refclassid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(RelationRelationId));
	ScanKeyInit(&keys[1], Anum_pg_depend_refobjid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(index));
	scan = systable_beginscan(catalog, DependReferenceIndexId, true, NULL, 2, keys);
	found = HeapTupleIsValid(systable_getnext(scan));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return found;
}

/* What cannot be dropped PostgreSQL refuses in its own words. */
bool
mgrepl_index_is_dropped_in_steps(DropStmt *stmt)
{
	Oid			index;

	if (list_length(stmt->objects) != 1)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("DROP INDEX CONCURRENTLY does not support dropping multiple objects")));
	if (stmt->behavior == DROP_CASCADE)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("DROP INDEX CONCURRENTLY does not support CASCADE")));
	index = index_of(stmt);
	if (mgrepl_ddl_later_step && OidIsValid(index) && index != dropping)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the name of index \"%s\" was given to another relation concurrently", strVal(llast(linitial_node(List, stmt->objects)))),
				 errhint("If the index was renamed, it still exists and is invalid. Drop it by its new name.")));
	if (OidIsValid(index) && get_rel_relkind(index) == RELKIND_PARTITIONED_INDEX &&
		get_rel_persistence(index) != RELPERSISTENCE_TEMP && MgIsOwner(index, GetUserId()))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot drop partitioned index \"%s\" concurrently", get_rel_name(index))));
	return OidIsValid(index) && get_rel_relkind(index) == RELKIND_INDEX && MgIsOwner(index, GetUserId()) &&
		!get_rel_relispartition(index) && !OidIsValid(get_index_constraint(index)) && !is_needed(index) &&
		!(mgrepl_ddl_names_left_over(get_rel_name(index)) && get_index_isvalid(index));
}

bool
mgrepl_index_is_dead(DropStmt *stmt)
{
	HeapTuple	tuple = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index_of(stmt)));

	return HeapTupleIsValid(tuple) && !((Form_pg_index) GETSTRUCT(tuple))->indislive;
}

void
mgrepl_index_go_on_dropping(DropStmt *stmt)
{
	Oid			index = index_of(stmt);

	if (!mgrepl_index_is_dropped_in_steps(stmt) || get_index_isvalid(index) || mgrepl_ddl_is_left_over(index))
		return;
	wait_for_users(index);
	EnsurePortalSnapshotExists();
	MemoryContextSwitchTo(PortalContext);
}

/*
 * On a node that was not waited for.  A transaction that is idle at READ COMMITTED has no snapshot
 * that tells its age, and the index may name the rows in its keys.  So each one makes way that has
 * written or locked rows: the resolver rolls back those that an applier waits for.  What is prepared
 * has its place in the order already.
 */
static void
clear_writers(Oid relid)
{
	LOCKTAG		tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	for (VirtualTransactionId *user = GetLockConflicts(&tag, ExclusiveLock, NULL); VirtualTransactionIdIsValid(*user); user++)
	{
		PGPROC	   *proc = MgHolder(*user);

		if (proc != NULL && MgProcLxid(proc) == user->localTransactionId && (proc->statusFlags & (PROC_IS_AUTOVACUUM | PROC_IN_VACUUM)) == 0)
			(void) VirtualXactLock(*user, true);
	}
}

void
mgrepl_index_drop_step(DropStmt *stmt)
{
	Oid			index = index_of(stmt);
	Oid			relid;
	HeapTuple	tuple;
	Form_pg_index form;
	ObjectAddress object;

	/* Another session has dropped it while this one waited for it. */
	if (!OidIsValid(index))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("index \"%s\" does not exist", strVal(llast(linitial_node(List, stmt->objects))))));
	dropping = index;
	relid = IndexGetRelation(index, false);
	LockRelationOid(relid, mgrepl_ddl_step_lock());
	tuple = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index));
	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for index %u", index);
	form = (Form_pg_index) GETSTRUCT(tuple);

	/* Writers for which it is the key may still be open on any node. */
	if (!mgrepl_is_applier && !form->indisvalid && form->indislive && HeapTupleHeaderGetRawXmin(tuple->t_data) != waited_behind)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("another session concurrently started to drop or build index \"%s\"", get_rel_name(index)),
				 errhint("Retry the statement."),
				 mgrepl_errfinal()));
	if (mgrepl_is_applier && !form->indisvalid)
		mgrepl_ddl_clear_older_users(relid, HeapTupleHeaderGetXmin(tuple->t_data));
	if (mgrepl_is_applier && !form->indisvalid && form->indislive && form->indisunique &&
		!mgrepl_errand_has_waited(HeapTupleHeaderGetRawXmin(tuple->t_data)))
		clear_writers(relid);
	if (form->indisvalid)
		index_set_state_flags(index, INDEX_DROP_CLEAR_VALID);
	else if (form->indislive)
		index_set_state_flags(index, INDEX_DROP_SET_DEAD);
	else
	{
		/* Where nobody was waited for, an idle session may not have heard of it, and has it open: it makes way. */
		LockRelationOid(index, AccessExclusiveLock);
		ObjectAddressSet(object, RelationRelationId, index);
		performDeletion(&object, DROP_RESTRICT, PERFORM_DELETION_CONCURRENT_LOCK);
	}
	CacheInvalidateRelcacheByRelid(relid);
}

/* By the name that the index has now.  NULL: it is gone.  Another session may drop or rename it while the step waits for the table. */
static char *
next_step_text(void)
{
	HeapTuple	tuple;
	Form_pg_class form;

	AcceptInvalidationMessages();
	tuple = SearchSysCacheCopy1(RELOID, ObjectIdGetDatum(dropping));
	if (!HeapTupleIsValid(tuple))
		return NULL;
	form = (Form_pg_class) GETSTRUCT(tuple);
	return MemoryContextStrdup(PortalContext, psprintf("DROP INDEX CONCURRENTLY IF EXISTS %s",
													   quote_qualified_identifier(get_namespace_name(form->relnamespace), NameStr(form->relname))));
}

void
mgrepl_index_finish_drop(DropStmt *stmt)
{
	/* An earlier try had come so far that the first step of this one was the last. */
	if (!OidIsValid(index_of(stmt)))
		return;
	for (;;)
	{
		char	   *sql;

		mgrepl_ddl_next_transaction();
		if (!SearchSysCacheExists1(INDEXRELID, ObjectIdGetDatum(dropping)))
			return;
		wait_for_users(dropping);
		if ((sql = next_step_text()) == NULL)
			return;				/* another session has dropped it */
		mgrepl_ddl_next_step(sql);
	}
}
