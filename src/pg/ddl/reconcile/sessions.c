/*
 * pg/ddl/reconcile/sessions.c - sessions whose temporary objects are in the way of another node's statement.
 *
 * An applier ends them, as a standby ends its queries.  A session drops its temporary objects when
 * it ends, and hears no signal meanwhile.  So it must never need a lock that waits for its end: not
 * one of that applier, and not one of a prepared transaction, whose end may come later in the order.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_shdepend.h"
#include "catalog/pg_statistic_ext.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "storage/sinvaladt.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"

#include "pg/capture/unsent_locks.h"
#include "pg/catalog/ddl_local.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/conflict/bfabort.h"
#include "pg/conflict/local_waits.h"
#include "pg/ddl/reconcile/sessions.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/patch/error_texts.h"
#include "pg/util/compat.h"
#include "pg/util/waits.h"

/* A session that does not end meanwhile is left for the next try. */
#define END_WAIT_MS		10000
#define LOOK_MS			10

/*
 * What a session left behind that had no time to clean up: the next one to take the schema would remove it.
 * False: a session has the schema.
 */
static bool
remove_leftovers(Oid temp_schema)
{
	ObjectAddress object;

	if (checkTempNamespaceStatus(temp_schema) == TEMP_NAMESPACE_IN_USE)
		return false;

	/* A session that takes the schema just now holds this lock while it cleans it. */
	LockDatabaseObject(NamespaceRelationId, temp_schema, 0, AccessExclusiveLock);
	if (checkTempNamespaceStatus(temp_schema) == TEMP_NAMESPACE_IN_USE)
	{
		UnlockDatabaseObject(NamespaceRelationId, temp_schema, 0, AccessExclusiveLock);
		return false;
	}
	ObjectAddressSet(object, NamespaceRelationId, temp_schema);
	performDeletion(&object, DROP_CASCADE,
					PERFORM_DELETION_INTERNAL | PERFORM_DELETION_QUIETLY | PERFORM_DELETION_SKIP_ORIGINAL |
					PERFORM_DELETION_SKIP_EXTENSIONS);
	CommandCounterIncrement();
	return true;
}

/* A pool replaces each session that is ended, and the new one would make the same object again. */
static void
hold_off_temporary(void)
{
	pg_atomic_write_u64(&mgrepl_shared->clears_until, (uint64) TimestampTzPlusMilliseconds(GetCurrentTimestamp(), 2 * END_WAIT_MS));
	pg_atomic_write_u64(&mgrepl_shared->clears_for, mgrepl_order_committed() + 1);
}

void
mgrepl_ddl_wait_to_make_temporary(void)
{
	for (int ms = 0; mgrepl_order_committed() < pg_atomic_read_u64(&mgrepl_shared->clears_for) &&
		 GetCurrentTimestamp() < (TimestampTz) pg_atomic_read_u64(&mgrepl_shared->clears_until); ms += LOOK_MS)
	{
		if (LockTimeout > 0 && ms >= LockTimeout)
			ereport(ERROR,
					(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
					 errmsg("canceling statement due to lock timeout"),
					 errdetail("This node is removing temporary objects that block a replicated statement.")));
		mgrepl_sleep(LOOK_MS, MG_WAIT_SESSION);
		AcceptInvalidationMessages();
	}
}

uint64		mgrepl_ddl_sessions_ended = 0;

/* Returns the pid of the session that is ending, or 0. */
static int
end_session(Oid temp_schema, const char *what)
{
	PGPROC	   *proc = MgTempOwner(temp_schema);
	int			pid = proc != NULL ? proc->pid : 0;

	if (remove_leftovers(temp_schema) || pid == 0 || pid == MyProcPid)
		return 0;
	hold_off_temporary();
	mgrepl_ddl_sessions_ended++;
	ereport(LOG,
			(errmsg("mgrepl: terminating process %d because its temporary object depends on an object changed by a replicated statement", pid),
			 errdetail("The temporary object is %s.", what)));
	return mgrepl_bfabort_temporary((int) (proc - ProcGlobal->allProcs), pid) ? pid : 0;
}

/* `blocker` 0: a prepared transaction. */
static bool
waits_for(int pid, int blocker)
{
	return list_member_int(mgrepl_local_blockers(pid, NULL, 0), blocker);
}

/*
 * At most END_WAIT_MS.  A session drops its temporary objects when it ends, and may need a lock of this
 * applier for that.  PostgreSQL cannot see that deadlock.  The writeset is rolled back, and tried again.
 */
static void
wait_for_sessions(List *pids)
{
	for (int ms = 0; ms < END_WAIT_MS; ms += LOOK_MS)
	{
		ListCell   *lc;

		foreach(lc, pids)
			if (BackendPidGetProc(lfirst_int(lc)) == NULL)
				pids = foreach_delete_current(pids, lc);
			else if (waits_for(lfirst_int(lc), MyProcPid))
				ereport(ERROR,
						(errcode(ERRCODE_T_R_DEADLOCK_DETECTED),
						 errmsg("process %d cannot exit because it is waiting for a lock held by this applier", lfirst_int(lc))));
			else if (ms > 0)
				(void) mgrepl_bfabort_resolve(lfirst_int(lc), mgrepl_order_committed() + 1);	/* what keeps it is in the applier's way */
		if (pids == NIL)
			return;
		mgrepl_sleep(LOOK_MS, MG_WAIT_SESSION);
	}
	if (waits_for(linitial_int(pids), 0))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),	/* it would never pass */
				 errmsg("process %d owns a conflicting temporary object and cannot exit until a prepared transaction ends", linitial_int(pids))));
	ereport(ERROR,
			(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
			 errmsg("process %d owns a conflicting temporary object and did not exit", linitial_int(pids)),
			 errhint("Check whether that process is stopped or blocked.")));
}

typedef struct Found
{
	List	   *schemas;		/* temporary ones */
	List	   *what;			/* a description each */
} Found;

static void
note_found(Found *found, Oid schema, const ObjectAddress *object)
{
	if (list_member_oid(found->schemas, schema))
		return;
	found->schemas = lappend_oid(found->schemas, schema);
	found->what = lappend(found->what, getObjectDescription(object, true));
}

/* Statistics with a permanent name or table are dropped instead: their session goes on. */
static bool
is_dropped_instead(const ObjectAddress *object)
{
	Datum		number = ObjectIdGetDatum(object->objectId);

	return object->classId == StatisticExtRelationId &&
		(!isAnyTempNamespace(GetSysCacheOid1(STATEXTOID, Anum_pg_statistic_ext_stxnamespace, number)) ||
		 !isAnyTempNamespace(get_rel_namespace(GetSysCacheOid1(STATEXTOID, Anum_pg_statistic_ext_stxrelid, number))));
}

static bool
visit_dependent(const ObjectAddress *object, Oid schema, void *arg)
{
	if (OidIsValid(schema) && isOtherTempNamespace(schema) && !is_dropped_instead(object))
		note_found((Found *) arg, schema, object);
	return true;
}

static void
find_owned_by(Found *found, Oid role)
{
	Relation	depend = table_open(SharedDependRelationId, AccessShareLock);
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&keys[0], Anum_pg_shdepend_refclassid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(AuthIdRelationId));
	ScanKeyInit(&keys[1], Anum_pg_shdepend_refobjid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(role));
	scan = systable_beginscan(depend, SharedDependReferenceIndexId, true, NULL, 2, keys);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_shdepend form = (Form_pg_shdepend) GETSTRUCT(tuple);
		ObjectAddress object;
		Oid			schema;

		if (form->dbid != MyDatabaseId)
			continue;
		ObjectAddressSet(object, form->classid, form->objid);
		schema = mgrepl_ddl_home_of(&object);
		if (OidIsValid(schema) && isOtherTempNamespace(schema))
			note_found(found, schema, &object);
	}
	systable_endscan(scan);
	table_close(depend, AccessShareLock);
}

static List *
with_table(List *objects, RangeVar *table)
{
	ObjectAddress *object = palloc(sizeof(ObjectAddress));

	ObjectAddressSet(*object, RelationRelationId, RangeVarGetRelid(table, NoLock, true));
	return OidIsValid(object->objectId) ? lappend(objects, object) : objects;
}

/* With the tables that it names beside: a temporary one can inherit from them. */
static List *
objects_concerned(Node *stmt)
{
	List	   *objects = mgrepl_ddl_objects_of(stmt);
	ListCell   *lc;

	foreach(lc, IsA(stmt, AlterTableStmt) ? ((AlterTableStmt *) stmt)->cmds : NIL)
		if (lfirst_node(AlterTableCmd, lc)->subtype == AT_AttachPartition)
			objects = with_table(objects, castNode(PartitionCmd, lfirst_node(AlterTableCmd, lc)->def)->name);
	foreach(lc, IsA(stmt, CreatePublicationStmt) ? ((CreatePublicationStmt *) stmt)->pubobjects :
			IsA(stmt, AlterPublicationStmt) ? ((AlterPublicationStmt *) stmt)->pubobjects : NIL)
		if (lfirst_node(PublicationObjSpec, lc)->pubtable != NULL)
			objects = with_table(objects, lfirst_node(PublicationObjSpec, lc)->pubtable->relation);
	return IsA(stmt, RuleStmt) ? with_table(objects, ((RuleStmt *) stmt)->relation) : objects;
}

/*
 * The try that has failed has given its locks back, and sessions could go on to make new temporary
 * objects over its tables.  What fails over dependents needs this lock anyway.  True: one was taken,
 * which is worth another try also if the sessions have ended by themselves.
 */
static bool
hold_against_temporary(const ErrorData *error, Node *stmt)
{
	bool		taken = false;
	ListCell   *lc;

	if ((error->sqlerrcode != ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST && error->sqlerrcode != ERRCODE_FEATURE_NOT_SUPPORTED) ||
		!mgrepl_error_names_temp_schema(error))
		return false;
	foreach(lc, mgrepl_ddl_objects_of(stmt))
	{
		const ObjectAddress *object = lfirst(lc);

		if (object->classId == RelationRelationId && !CheckRelationOidLockedByMe(object->objectId, AccessExclusiveLock, false))
		{
			LockRelationOid(object->objectId, AccessExclusiveLock);
			taken = true;
		}
	}
	return taken;
}

bool
mgrepl_ddl_end_sessions(MgFailure *failure)
{
	const ErrorData *error = failure->error;
	Node	   *stmt = failure->stmt;
	bool		held = hold_against_temporary(error, stmt);
	Found		found = {0};
	List	   *ending = NIL;
	ObjectAddress told;
	ListCell   *lc;
	ListCell   *lc2;

	/* What the statement makes would depend on an object there. */
	ObjectAddressSet(told, NamespaceRelationId, error->schema_name != NULL ? get_namespace_oid(error->schema_name, true) : InvalidOid);
	(void) visit_dependent(&told, told.objectId, &found);
	if (IsA(stmt, DropRoleStmt))
		foreach(lc, ((DropRoleStmt *) stmt)->roles)
		{
			Oid			role = get_rolespec_oid(lfirst_node(RoleSpec, lc), true);

			if (OidIsValid(role))
				find_owned_by(&found, role);
		}
	else
		mgrepl_ddl_follow_dependents(objects_concerned(stmt), visit_dependent, &found);
	forboth(lc, found.schemas, lc2, found.what)
		ending = lappend_int(ending, end_session(lfirst_oid(lc), (const char *) lfirst(lc2)));
	wait_for_sessions(ending);
	return held || found.schemas != NIL;
}

/* The temporary schemas of what the present transaction has dropped.  In TopTransactionContext. */
static Found dropped;
static LocalTransactionId dropped_in = InvalidLocalTransactionId;

void
mgrepl_ddl_note_dropped(Oid class, Oid oid)
{
	ObjectAddress object;
	Oid			schema;
	MemoryContext caller;

	ObjectAddressSet(object, class, oid);
	schema = mgrepl_ddl_schema_of(&object);
	if (!OidIsValid(schema) || !isOtherTempNamespace(schema))
		return;
	mgrepl_unsent_note();		/* only an applier ends that session before a PREPARE */
	if (dropped_in != MgProcLxid(MyProc))
		dropped = (Found) {0};
	dropped_in = MgProcLxid(MyProc);
	caller = MemoryContextSwitchTo(TopTransactionContext);
	note_found(&dropped, schema, &object);
	MemoryContextSwitchTo(caller);
}

/* The temporary schemas of the relations that this transaction has locked, also of those that it has dropped. */
static void
find_locked(Found *found)
{
	Relation	catalog = table_open(RelationRelationId, AccessShareLock);
	SysScanDesc scan;
	HeapTuple	tuple;

	PushCopiedSnapshot(GetLatestSnapshot());
	GetActiveSnapshot()->curcid = FirstCommandId;
	scan = systable_beginscan(catalog, InvalidOid, false, GetActiveSnapshot(), 0, NULL);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_class form = (Form_pg_class) GETSTRUCT(tuple);

		if (form->relpersistence == RELPERSISTENCE_TEMP && !list_member_oid(found->schemas, form->relnamespace) &&
			CheckRelationOidLockedByMe(form->oid, AccessShareLock, true))
		{
			found->schemas = lappend_oid(found->schemas, form->relnamespace);
			found->what = lappend(found->what, psprintf("relation %s", NameStr(form->relname)));
		}
	}
	systable_endscan(scan);
	PopActiveSnapshot();
	table_close(catalog, AccessShareLock);
}

void
mgrepl_ddl_end_sessions_before_prepare(void)
{
	Found		found = dropped_in == MgProcLxid(MyProc) ? dropped : (Found) {0};
	uint64		before = mgrepl_ddl_sessions_ended;
	ListCell   *lc;
	ListCell   *lc2;

	if (MyXactFlags & XACT_FLAGS_ACCESSEDTEMPNAMESPACE)
		find_locked(&found);
	dropped_in = InvalidLocalTransactionId;
	forboth(lc, found.schemas, lc2, found.what)
		(void) end_session(lfirst_oid(lc), (const char *) lfirst(lc2));
	if (mgrepl_ddl_sessions_ended != before)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_DEADLOCK_DETECTED),
				 errmsg("cannot prepare the transaction until a session whose temporary object it locks has exited")));
	MyXactFlags &= ~XACT_FLAGS_ACCESSEDTEMPNAMESPACE;	/* they were only looked at, or of no session any more */
}

/* A start after a crash removes the files of temporary tables, and a copy of the node leaves them out.  The catalogs keep them. */
bool
mgrepl_ddl_remove_fileless(MgFailure *failure)
{
	Node	   *stmt = failure->stmt;
	Found		found = {0};
	bool		removed = false;
	ListCell   *lc;

	mgrepl_ddl_follow_dependents(objects_concerned(stmt), visit_dependent, &found);
	foreach(lc, found.schemas)
		removed |= remove_leftovers(lfirst_oid(lc));
	return removed;
}
