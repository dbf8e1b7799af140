/*
 * pg/ddl_repair.c - a statement of another node meets here what only this node
 * has, and that is taken out of its way.
 *
 * The origin has run it; what stands in the way on one node only is local by
 * nature:
 *
 *	 - temporary objects of a session that depend on what is changed or dropped:
 *	   the session is ended, as a standby's queries are
 *	 - functions that take or return a temporary type, and statistics of which only the name
 *	   or only the table is temporary: they are dropped, as they would be at the end of their sessions
 *	 - an index that was made on this node only: ddl_own_index.c; one that the statement
 *	   builds on, and that was made on the origin only, is made here: ddl_built_on.c
 *	 - deleted rows that a snapshot of this node keeps, and that an index cannot hold: ddl_old_rows.c
 *	 - rows of an unlogged table, which are this node's own and may be lost in any
 *	   crash: the table is emptied
 *	 - a role to be dropped that owns something in another database here, or that a
 *	   prepared transaction there has named: it stays under another name and without LOGIN
 *	 - a CHECK constraint in the words that a dump has made of it: a new heir or partition
 *	   gets its own in these words, too
 *	 - the position of an unlogged sequence, which each node has for itself, outside
 *	   of the bounds that the statement sets: it moves to the nearer bound
 *
 * Each is told in the server's log.
 */
#include "postgres.h"

#include <signal.h>

#include "access/attmap.h"
#include "access/genam.h"
#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "access/twophase.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/heap.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_sequence.h"
#include "catalog/pg_shdepend.h"
#include "catalog/pg_statistic_ext.h"
#include "catalog/pg_subscription.h"
#include "catalog/pg_subscription_rel.h"
#include "catalog/pg_type.h"
#include "commands/defrem.h"
#include "commands/sequence.h"
#include "commands/tablecmds.h"
#include "commands/user.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_func.h"
#include "parser/parse_type.h"
#include "pgstat.h"
#include "replication/slot.h"
#include "rewrite/rewriteManip.h"
#include "storage/latch.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "storage/sinvaladt.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"

#include "pg/acting.h"
#include "pg/bfabort.h"
#include "pg/compat.h"
#include "pg/databases.h"
#include "pg/ddl_plan.h"
#include "pg/order.h"
#include "pg/shmem.h"
#include "pg/waits.h"

/* A session that does not end meanwhile is left for the next try. */
#define END_WAIT_MS		10000
#define LOOK_MS			10

/* ---- temporary objects of other sessions ---- */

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

static void
wait_a_moment(void)
{
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, LOOK_MS, MgWaitEvent(SESSION));
	ResetLatch(MyLatch);
	CHECK_FOR_INTERRUPTS();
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
					 errdetail("This node removes temporary objects that are in the way of a statement of another node.")));
		wait_a_moment();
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
			(errmsg("mgrepl: the session with pid %d is ended: a temporary object of it depends on what a statement of another node changes", pid),
			 errdetail("It is %s.", what)));
	return mgrepl_bfabort_temporary((int) (proc - ProcGlobal->allProcs), pid) ? pid : 0;
}

static bool
waits_for_this_process(int pid)
{
	ArrayType  *blockers = DatumGetArrayTypeP(DirectFunctionCall1(pg_blocking_pids, Int32GetDatum(pid)));
	bool		found = false;

	for (int i = ArrayGetNItems(ARR_NDIM(blockers), ARR_DIMS(blockers)) - 1; i >= 0; i--)
		found |= ((const int32 *) ARR_DATA_PTR(blockers))[i] == MyProcPid;
	pfree(blockers);
	return found;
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
			else if (waits_for_this_process(lfirst_int(lc)))
				ereport(ERROR,
						(errcode(ERRCODE_T_R_DEADLOCK_DETECTED),
						 errmsg("the session with pid %d cannot end while this applier has its locks", lfirst_int(lc))));
		if (pids == NIL)
			return;
		wait_a_moment();
	}
	ereport(ERROR,
			(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
			 errmsg("the session with pid %d does not end, and a temporary object of it is in the way", linitial_int(pids)),
			 errhint("See what keeps that process from running.")));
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
		error->detail == NULL || strstr(error->detail, "pg_temp_") == NULL)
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

static bool
end_sessions_in_the_way(const ErrorData *error, Node *stmt)
{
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
	Found		found = {0};
	uint64		before = mgrepl_ddl_sessions_ended;
	ListCell   *lc;
	ListCell   *lc2;

	if ((MyXactFlags & XACT_FLAGS_ACCESSEDTEMPNAMESPACE) == 0)
		return;
	find_locked(&found);
	forboth(lc, found.schemas, lc2, found.what)
		(void) end_session(lfirst_oid(lc), (const char *) lfirst(lc2));
	if (mgrepl_ddl_sessions_ended != before)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_DEADLOCK_DETECTED),
				 errmsg("a session has to end before the transaction is prepared, which would keep a lock on its temporary relation")));
	MyXactFlags &= ~XACT_FLAGS_ACCESSEDTEMPNAMESPACE;	/* they were only looked at, or of no session any more */
}

/* A start after a crash removes the files of temporary tables, and a copy of the node leaves them out.  The catalogs keep them. */
static bool
remove_fileless(Node *stmt)
{
	Found		found = {0};
	bool		removed = false;
	ListCell   *lc;

	mgrepl_ddl_follow_dependents(objects_concerned(stmt), visit_dependent, &found);
	foreach(lc, found.schemas)
		removed |= remove_leftovers(lfirst_oid(lc));
	return removed;
}

/* By its name or by what it depends on one is in the way, and nobody can tell which. */
static bool
drop_temporary_objects(void)
{
	bool		dropped = mgrepl_ddl_drop_temporary(mgrepl_ddl_temporary_statistics(InvalidOid));

	return mgrepl_ddl_drop_temporary(mgrepl_ddl_temporary_functions()) || dropped;
}

void
mgrepl_ddl_drop_uncopied(const TableLikeClause *like)
{
	Oid			relid = (like->options & CREATE_TABLE_LIKE_STATISTICS) != 0 ? RangeVarGetRelid(like->relation, NoLock, true) : InvalidOid;

	if (OidIsValid(relid))
		(void) mgrepl_ddl_drop_temporary(mgrepl_ddl_temporary_statistics(relid));
}

/* As lists of schema and name. */
static List *
statistics_named(Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_CreateStatsStmt:
			return ((CreateStatsStmt *) stmt)->defnames != NIL ? list_make1(((CreateStatsStmt *) stmt)->defnames) : NIL;
		case T_AlterStatsStmt:
			return list_make1(((AlterStatsStmt *) stmt)->defnames);
		case T_DropStmt:
			return ((DropStmt *) stmt)->removeType == OBJECT_STATISTIC_EXT ? ((DropStmt *) stmt)->objects : NIL;
		case T_CommentStmt:
			return ((CommentStmt *) stmt)->objtype == OBJECT_STATISTIC_EXT ? list_make1(((CommentStmt *) stmt)->object) : NIL;
		case T_RenameStmt:
			return ((RenameStmt *) stmt)->renameType == OBJECT_STATISTIC_EXT ? list_make1(((RenameStmt *) stmt)->object) : NIL;
		case T_AlterOwnerStmt:
			return ((AlterOwnerStmt *) stmt)->objectType == OBJECT_STATISTIC_EXT ? list_make1(((AlterOwnerStmt *) stmt)->object) : NIL;
		case T_AlterObjectSchemaStmt:
			return ((AlterObjectSchemaStmt *) stmt)->objectType == OBJECT_STATISTIC_EXT ? list_make1(((AlterObjectSchemaStmt *) stmt)->object) : NIL;
		default:
			return NIL;
	}
}

void
mgrepl_ddl_free_statistics_names(Node *stmt)
{
	ListCell   *lc;

	foreach(lc, statistics_named(stmt))
		mgrepl_ddl_free_statistics_name(strVal(llast(lfirst_node(List, lc))));
}

/* ---- unlogged tables ---- */

static List *
with_line(List *relids, RangeVar *rv)
{
	Oid			relid = RangeVarGetRelid(rv, AccessExclusiveLock, true);

	return OidIsValid(relid) ? list_concat_unique_oid(relids, find_all_inheritors(relid, AccessExclusiveLock, NULL)) : relids;
}

/* Whose rows it looks at: tables with a default partition and such that become one, and columns of a type among them. */
static List *
tables_looked_at(Node *stmt)
{
	List	   *relids = NIL;
	List	   *held;
	ListCell   *lc;

	if (IsA(stmt, IndexStmt))
		relids = with_line(relids, ((IndexStmt *) stmt)->relation);
	else if (IsA(stmt, RuleStmt) && ((RuleStmt *) stmt)->event == CMD_SELECT)
		relids = with_line(relids, ((RuleStmt *) stmt)->relation);	/* only an empty table becomes a view */
	else if (IsA(stmt, CreateStmt) || IsA(stmt, CreateForeignTableStmt))
		foreach(lc, ((CreateStmt *) stmt)->inhRelations)
			relids = with_line(relids, lfirst_node(RangeVar, lc));
	else if (IsA(stmt, AlterTableStmt) && ((AlterTableStmt *) stmt)->objtype != OBJECT_TYPE)
	{
		relids = with_line(relids, ((AlterTableStmt *) stmt)->relation);
		foreach(lc, ((AlterTableStmt *) stmt)->cmds)
			if (lfirst_node(AlterTableCmd, lc)->subtype == AT_AttachPartition)
				relids = with_line(relids, castNode(PartitionCmd, lfirst_node(AlterTableCmd, lc)->def)->name);
	}
	else if (IsA(stmt, AlterTableStmt) || IsA(stmt, AlterDomainStmt))
	{
		relids = mgrepl_ddl_reached(stmt, &held);
		foreach(lc, relids)
			LockRelationOid(lfirst_oid(lc), AccessExclusiveLock);
	}
	return relids;
}

static List *
with_named(List *relids, const char *schema, const char *table)
{
	Oid			relid = get_relname_relid(table, get_namespace_oid(schema, true));

	return OidIsValid(relid) ? list_append_unique_oid(relids, relid) : relids;
}

static bool
empty_unlogged(const ErrorData *error, Node *stmt)
{
	List	   *looked_at = tables_looked_at(stmt);

	/* A table that was made unlogged keeps its foreign keys. */
	if (error->sqlerrcode == ERRCODE_FOREIGN_KEY_VIOLATION)
		looked_at = list_concat_unique_oid(looked_at, heap_truncate_find_FKs(looked_at));

	/* The statement that has failed may be a part of this one, or of its script. */
	if (error->schema_name != NULL && error->table_name != NULL)
		looked_at = with_named(looked_at, error->schema_name, error->table_name);
	return mgrepl_ddl_empty_unlogged(looked_at);
}

/* The origin has not called the function for these rows, and it would say the same at each try. */
static bool
empty_refused(Node *stmt)
{
	List	   *filled = NIL;
	ListCell   *lc;

	foreach(lc, tables_looked_at(stmt))
		if (mgrepl_ddl_has_own_rows(lfirst_oid(lc)))
			filled = lappend_oid(filled, lfirst_oid(lc));
	return mgrepl_ddl_empty_unlogged(filled);
}

/* An index of all nodes is not to give way to unlogged rows that it cannot hold.  No row causes an error about a definition. */
static bool
empty_before_indexes(const ErrorData *error, Node *stmt)
{
	int			category = ERRCODE_TO_CATEGORY(error->sqlerrcode);

	return IsA(stmt, AlterTableStmt) && (category == ERRCODE_DATA_EXCEPTION || category == ERRCODE_PROGRAM_LIMIT_EXCEEDED || category == ERRCODE_PLPGSQL_ERROR) &&
		empty_refused(stmt);
}

/* ---- roles ---- */

static void
keep_role(const char *name, Oid role)
{
	char		kept[NAMEDATALEN];
	AlterRoleStmt *alter = makeNode(AlterRoleStmt);

	mgrepl_ddl_kept_name(kept, sizeof(kept), role, name);
	(void) RenameRole(name, kept);
	CommandCounterIncrement();
	alter->role = makeNode(RoleSpec);
	alter->role->roletype = ROLESPEC_CSTRING;
	alter->role->rolename = pstrdup(kept);
	alter->role->location = -1;
	alter->options = list_make1(makeDefElem("canlogin", (Node *) makeBoolean(false), -1));
	alter->action = +1;
	(void) AlterRole(NULL, alter);
	CommandCounterIncrement();
	ereport(LOG,
			(errmsg("mgrepl: role \"%s\" was dropped by another node, but something of this node only depends on it: it stays as \"%s\" and cannot log in",
					name, kept),
			 errhint("DROP OWNED or REASSIGN OWNED in the databases concerned, then DROP ROLE \"%s\" on this node.", kept)));
}

/*
 * Has a prepared transaction named it, in another database of the server?  That
 * one keeps its locks until somebody ends it, and replication does not wait.
 */
bool
mgrepl_ddl_role_is_prepared(Oid role)
{
	LOCKTAG		tag;
	int			n;
	VirtualTransactionId *holders;

	SET_LOCKTAG_OBJECT(tag, InvalidOid, AuthIdRelationId, role, 0);
	holders = GetLockConflicts(&tag, AccessExclusiveLock, &n);
	for (int i = 0; i < n; i++)
	{
		bool		more;

		if (TransactionIdIsValid(TwoPhaseGetXidByVirtualXID(holders[i], &more)))
			return true;
	}
	return false;
}

void
mgrepl_ddl_require_no_prepared(DropRoleStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->roles)
	{
		Oid			role = get_rolespec_oid(lfirst_node(RoleSpec, lc), true);

		if (OidIsValid(role) && mgrepl_ddl_role_is_prepared(role))
			ereport(ERROR,
					(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
					 errmsg("a prepared transaction of another database holds a role that is to be dropped")));
	}
}

/* Takes out of the statement those that stay.  False if there is none such. */
static bool
keep_owners(DropRoleStmt *stmt)
{
	ListCell   *lc;
	bool		kept = false;

	foreach(lc, stmt->roles)
	{
		RoleSpec   *spec = lfirst_node(RoleSpec, lc);
		Oid			role = get_rolespec_oid(spec, true);
		char	   *detail;
		char	   *detail_log;

		if (!OidIsValid(role) ||
			(!checkSharedDependencies(AuthIdRelationId, role, &detail, &detail_log) && !mgrepl_ddl_role_is_prepared(role)))
			continue;
		keep_role(get_rolespec_name(spec), role);
		stmt->roles = foreach_delete_current(stmt->roles, lc);
		kept = true;
	}
	return kept;
}

/* ---- subscriptions ---- */

/*
 * PostgreSQL refuses to drop such a table, because the worker that copies it may have a slot on
 * the other server.  Nobody can wait here until somebody sees to that.
 */
void
mgrepl_ddl_forget_subscribed(Oid relid)
{
	Relation	catalog = table_open(SubscriptionRelRelationId, AccessShareLock);
	List	   *subscriptions = NIL;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;
	ListCell   *lc;

	ScanKeyInit(&key, Anum_pg_subscription_rel_srrelid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(relid));
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		if (((Form_pg_subscription_rel) GETSTRUCT(tuple))->srsubstate != SUBREL_STATE_READY)
			subscriptions = lappend_oid(subscriptions, ((Form_pg_subscription_rel) GETSTRUCT(tuple))->srsubid);
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	foreach(lc, subscriptions)
	{
		char		slot[NAMEDATALEN];

		ReplicationSlotNameForTablesync(lfirst_oid(lc), relid, slot, sizeof(slot));
		ereport(LOG,
				(errmsg("mgrepl: subscription \"%s\" does without table \"%s\", which it had not copied yet: another node has dropped it",
						get_subscription_name(lfirst_oid(lc), false), get_rel_name(relid)),
				 errhint("If the server that it subscribes to has a replication slot \"%s\", drop it there.", slot)));
		RemoveSubscriptionRel(lfirst_oid(lc), relid);
		CommandCounterIncrement();
	}
}

/* ---- constraints in other words ---- */

/* False: the heir has no such constraint, or has it in these words. */
static bool
reword_check(Relation heir, Relation parent, const ConstrCheck *check)
{
	Oid			constraint = get_relation_constraint_oid(RelationGetRelid(heir), check->ccname, true);
	HeapTuple	tuple = SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(constraint));
	int			column = Anum_pg_constraint_conbin;
	bool		isnull = false;
	bool		whole_row;
	Node	   *expression;
	Datum		stored;
	Relation	catalog;

	if (check->ccnoinherit || !HeapTupleIsValid(tuple) || ((Form_pg_constraint) GETSTRUCT(tuple))->contype != CONSTRAINT_CHECK)
		return false;
	expression = map_variable_attnos(stringToNode(check->ccbin), 1, 0, MgAttrMapByName(RelationGetDescr(heir), RelationGetDescr(parent)),
									 InvalidOid, &whole_row);
	if (whole_row || equal(expression, stringToNode(TextDatumGetCString(SysCacheGetAttr(CONSTROID, tuple, column, &isnull)))))
		return false;
	stored = CStringGetTextDatum(nodeToString(expression));
	catalog = table_open(ConstraintRelationId, RowExclusiveLock);
	CatalogTupleUpdate(catalog, &tuple->t_self, heap_modify_tuple_by_cols(tuple, RelationGetDescr(catalog), 1, &column, &stored, &isnull));
	table_close(catalog, RowExclusiveLock);
	CacheInvalidateRelcache(heir);
	ereport(LOG,
			(errmsg("mgrepl: constraint \"%s\" of table \"%s\" takes the words that it has in table \"%s\": another node has found them equal",
					check->ccname, RelationGetRelationName(heir), RelationGetRelationName(parent))));
	return true;
}

/* Another command of the statement may add a column. */
static bool
has_columns_of(Relation heir, Relation parent)
{
	for (int i = 0; i < parent->rd_att->natts; i++)
		if (!TupleDescAttr(parent->rd_att, i)->attisdropped &&
			get_attnum(RelationGetRelid(heir), NameStr(TupleDescAttr(parent->rd_att, i)->attname)) == InvalidAttrNumber)
			return false;
	return true;
}

static bool
reword_checks_of(RangeVar *heir_name, RangeVar *parent_name)
{
	Relation	parent = relation_openrv(parent_name, AccessShareLock);
	Relation	heir = relation_openrv(heir_name, AccessExclusiveLock);
	TupleConstr *checks = CreateTupleDescCopyConstr(RelationGetDescr(parent))->constr;
	bool		reworded = false;

	for (int i = 0; checks != NULL && i < checks->num_check && has_columns_of(heir, parent); i++)
		reworded |= reword_check(heir, parent, &checks->check[i]);
	relation_close(heir, NoLock);
	relation_close(parent, NoLock);
	CommandCounterIncrement();
	return reworded;
}

/*
 * PostgreSQL does not read its own text of an expression back into the same tree, as for IN over varchar.
 * So a node that has joined by a dump can find two constraints different that the origin has found equal.
 * dump_expressions.c prevents the known cases.  This is for the others, and for nodes that an earlier build has loaded.
 */
static bool
reword_checks(const ErrorData *error, Node *stmt)
{
	AlterTableStmt *alter = (AlterTableStmt *) stmt;
	bool		reworded = false;
	ListCell   *lc;

	if (!IsA(stmt, AlterTableStmt) || error->message_id == NULL || strstr(error->message_id, "different definition for check constraint") == NULL)
		return false;
	foreach(lc, alter->cmds)
	{
		AlterTableCmd *cmd = lfirst_node(AlterTableCmd, lc);

		if (cmd->subtype == AT_AddInherit)
			reworded |= reword_checks_of(alter->relation, castNode(RangeVar, cmd->def));
		else if (cmd->subtype == AT_AttachPartition)
			reworded |= reword_checks_of(castNode(PartitionCmd, cmd->def)->name, alter->relation);
	}
	return reworded;
}

/* ---- sequences ---- */

typedef struct Bounds
{
	int64		min;
	int64		max;
	bool		ascending;
} Bounds;

/* Those that the sequence will have.  False: the statement sets a position itself, or there is no such sequence. */
static bool
bounds_to_be(Oid sequence, List *options, Bounds *to)
{
	HeapTuple	tuple = SearchSysCache1(SEQRELID, ObjectIdGetDatum(sequence));
	Form_pg_sequence form;
	Oid			type;
	int64		type_min;
	int64		type_max;
	DefElem    *min = NULL;
	DefElem    *max = NULL;
	ListCell   *lc;

	if (!HeapTupleIsValid(tuple))
		return false;
	form = (Form_pg_sequence) GETSTRUCT(tuple);
	type = form->seqtypid;
	to->min = form->seqmin;
	to->max = form->seqmax;
	to->ascending = form->seqincrement > 0;
	ReleaseSysCache(tuple);

	foreach(lc, options)
	{
		DefElem    *option = lfirst_node(DefElem, lc);

		if (strcmp(option->defname, "restart") == 0)
			return false;
		if (strcmp(option->defname, "as") == 0)
			type = typenameTypeId(NULL, defGetTypeName(option));
		else if (strcmp(option->defname, "increment") == 0)
			to->ascending = defGetInt64(option) > 0;
		else if (strcmp(option->defname, "minvalue") == 0)
			min = option;
		else if (strcmp(option->defname, "maxvalue") == 0)
			max = option;
	}
	type_min = type == INT2OID ? PG_INT16_MIN : type == INT4OID ? PG_INT32_MIN : PG_INT64_MIN;
	type_max = type == INT2OID ? PG_INT16_MAX : type == INT4OID ? PG_INT32_MAX : PG_INT64_MAX;
	if (min != NULL)
		to->min = min->arg != NULL ? defGetInt64(min) : to->ascending ? 1 : type_min;
	if (max != NULL)
		to->max = max->arg != NULL ? defGetInt64(max) : to->ascending ? type_max : -1;
	to->min = Max(to->min, type_min);
	to->max = Min(to->max, type_max);
	return true;
}

/* Where numbers run out, none is drawn twice: the bound counts as drawn. */
static bool
move_into_bounds(Oid sequence, List *options)
{
	Bounds		to;
	Relation	rel;
	Snapshot	snapshot;
	TableScanDesc scan;
	HeapTuple	tuple;
	int64		last;

	if (!OidIsValid(sequence) || get_rel_relkind(sequence) != RELKIND_SEQUENCE || !bounds_to_be(sequence, options, &to))
		return false;
	rel = relation_open(sequence, ShareRowExclusiveLock);
	snapshot = RegisterSnapshot(GetLatestSnapshot());
	scan = heap_beginscan(rel, snapshot, 0, NULL, NULL, SO_TYPE_SEQSCAN);
	tuple = heap_getnext(scan, ForwardScanDirection);
	last = HeapTupleIsValid(tuple) ? ((Form_pg_sequence_data) GETSTRUCT(tuple))->last_value : to.min;
	heap_endscan(scan);
	UnregisterSnapshot(snapshot);
	relation_close(rel, NoLock);
	if (last >= to.min && last <= to.max)
		return false;
	(void) DirectFunctionCall3(setval3_oid, ObjectIdGetDatum(sequence), Int64GetDatum(last < to.min ? to.min : to.max),
							   BoolGetDatum(last < to.min ? !to.ascending : to.ascending));
	CommandCounterIncrement();
	ereport(LOG,
			(errmsg("mgrepl: sequence \"%s.%s\" is moved to a bound that a statement of another node sets: it had come further on this node",
					get_namespace_name(get_rel_namespace(sequence)), get_rel_name(sequence))));
	return true;
}

/* What a command of ALTER TABLE says to the sequence of an identity column, as options of ALTER SEQUENCE. */
static List *
identity_options(const AlterTableCmd *cmd)
{
	if (cmd->subtype == AT_AlterColumnType)
		return list_make1(makeDefElem("as", (Node *) castNode(ColumnDef, cmd->def)->typeName, -1));
	return cmd->subtype == AT_SetIdentity ? (List *) cmd->def : NIL;
}

static bool
move_identities(Oid relid, const AlterTableCmd *cmd)
{
	List	   *options = identity_options(cmd);
	bool		moved = false;
	ListCell   *lc;

	/* A new type reaches heirs, which can have an identity of their own. */
	foreach(lc, cmd->subtype == AT_AlterColumnType ? find_all_inheritors(relid, NoLock, NULL) : options != NIL ? list_make1_oid(relid) : NIL)
	{
		AttrNumber	column = get_attnum(lfirst_oid(lc), cmd->name);

		if (column != InvalidAttrNumber)
			moved |= move_into_bounds(MgIdentitySequence(lfirst_oid(lc), column, true), options);
	}
	return moved;
}

static bool
move_sequences(Node *stmt)
{
	bool		moved = false;
	Oid			relid;
	ListCell   *lc;

	if (IsA(stmt, AlterSeqStmt))
		return move_into_bounds(RangeVarGetRelid(((AlterSeqStmt *) stmt)->sequence, NoLock, true), ((AlterSeqStmt *) stmt)->options);
	if (!IsA(stmt, AlterTableStmt))
		return false;
	relid = RangeVarGetRelid(((AlterTableStmt *) stmt)->relation, NoLock, true);
	foreach(lc, OidIsValid(relid) ? ((AlterTableStmt *) stmt)->cmds : NIL)
		moved |= move_identities(relid, lfirst_node(AlterTableCmd, lc));
	return moved;
}

bool
mgrepl_ddl_repair_lasting(const ErrorData *error, Node *stmt)
{
	bool		raised = mgrepl_ddl_is_raised_by_function(error);
	MgActing	before;
	bool		repaired;

	if (!raised && error->sqlerrcode != ERRCODE_UNDEFINED_FILE)
		return false;
	mgrepl_acting_begin(&before, BOOTSTRAP_SUPERUSERID);
	repaired = raised ? empty_refused(stmt) : remove_fileless(stmt);
	mgrepl_acting_end(&before);
	return repaired;
}

bool
mgrepl_ddl_repair(const ErrorData *error, Node **left)
{
	Node	   *stmt = *left;
	MgActing	before;
	bool		repaired;

	/* Nothing of this node alone is in its way: it has come before a statement that it builds on. */
	if (IsA(stmt, TruncateStmt))
		return false;
	if (mgrepl_database_pass_over(error, stmt))
	{
		*left = NULL;
		return true;
	}
	mgrepl_acting_begin(&before, BOOTSTRAP_SUPERUSERID);
	repaired = reword_checks(error, stmt) || mgrepl_ddl_make_built_on(error) || mgrepl_ddl_try_references_in_order(error, stmt) ||
		end_sessions_in_the_way(error, stmt);
	if (!repaired && (ERRCODE_TO_CATEGORY(error->sqlerrcode) == ERRCODE_SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION ||
					  error->sqlerrcode == ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST || error->sqlerrcode == ERRCODE_FEATURE_NOT_SUPPORTED))
		repaired = drop_temporary_objects() || mgrepl_ddl_settle_indexes(error, left);
	if (!repaired && error->sqlerrcode == ERRCODE_INVALID_PARAMETER_VALUE)
		repaired = move_sequences(stmt);
	if (!repaired)
		repaired = mgrepl_ddl_try_without_old_rows() || empty_before_indexes(error, stmt) || mgrepl_ddl_try_without_indexes(stmt);
	if (!repaired)
	{
		repaired = IsA(stmt, DropRoleStmt) ? keep_owners((DropRoleStmt *) stmt) : empty_unlogged(error, stmt);
		if (repaired)
			mgrepl_ddl_keep_indexes();	/* these were not in the way, and would not come back quite as they were */
	}
	if (!repaired && mgrepl_ddl_is_about_index())
	{
		ereport(LOG,
				(errmsg("mgrepl: a statement of another node alters an index that this node lacks, or has in another form: it is passed over")));
		*left = NULL;
		repaired = true;
	}
	if (IsA(stmt, DropRoleStmt) && ((DropRoleStmt *) stmt)->roles == NIL)
		*left = NULL;
	mgrepl_acting_end(&before);
	return repaired;
}
