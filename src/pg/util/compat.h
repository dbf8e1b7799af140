/*
 * pg/util/compat.h - the only place that knows PostgreSQL's version: 15 to 19.
 */
#ifndef MGREPL_COMPAT_H
#define MGREPL_COMPAT_H

#include "postgres.h"

#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/lsyscache.h"

#define MG_PG_MAJOR (PG_VERSION_NUM / 10000)
#define MG_PG_MINOR (PG_VERSION_NUM % 10000)

/* mgrepl depends on PostgreSQL's internals.  Run test/versions before raising the upper limit. */
#if PG_VERSION_NUM < 150000 || PG_VERSION_NUM >= 200000
#error "mgrepl supports only PostgreSQL 15 to 19"
#endif

/* The oldest minor release that has all functions which mgrepl calls; see late_symbols.h. */
#if MG_PG_MAJOR == 15
#define MG_PG_OLDEST_MINOR 9
#elif MG_PG_MAJOR == 16
#define MG_PG_OLDEST_MINOR 5
#elif MG_PG_MAJOR == 17
#define MG_PG_OLDEST_MINOR 1
#else
#define MG_PG_OLDEST_MINOR 0
#endif
#if MG_PG_MINOR < MG_PG_OLDEST_MINOR
#error "mgrepl requires at least PostgreSQL 15.9, 16.5, 17.1 or 18.0: install a later minor release"
#endif

/* The process's number: index into ProcGlobal->allProcs. */
#if PG_VERSION_NUM >= 170000
#define MgMyProcno()		((int) MyProcNumber)
#define MgProcLxid(proc)	((proc)->vxid.lxid)
#else
#define MgMyProcno()		((int) MyProc->pgprocno)
#define MgProcLxid(proc)	((proc)->lxid)
#endif

#if PG_VERSION_NUM >= 160000
#define MgOriginSessionSetup(origin)	replorigin_session_setup((origin), 0)
#else
#define MgOriginSessionSetup(origin)	replorigin_session_setup(origin)
#endif

/* ---- used by pg/conflict/bfabort.c and pg/conflict/beside_prepared.c ---- */
#if PG_VERSION_NUM >= 170000
#define MgProcBackendId(proc)	((int) GetNumberFromPGProc(proc))
#define MgLockLxid(instance)	((instance)->vxid.localTransactionId)
#define MgLockBackend(instance)	((instance)->vxid.procNumber)
#define MgLockIsOf(instance, proc)	((instance)->vxid.procNumber == (proc)->vxid.procNumber && MgLockLxid(instance) == MgProcLxid(proc))
#else
#define MgProcBackendId(proc)	((proc)->backendId)
#define MgLockLxid(instance)	((instance)->lxid)
#define MgLockBackend(instance)	((instance)->backend)
#define MgLockIsOf(instance, proc)	((instance)->backend == (proc)->backendId && MgLockLxid(instance) == MgProcLxid(proc))
#endif

#include "utils/guc.h"
#include "utils/guc_tables.h"

/* The record of a setting, NULL if there is none. */
static inline struct config_generic *
MgFindSetting(const char *name)
{
#if PG_VERSION_NUM >= 160000
	return find_option(name, false, true, 0);
#else
	struct config_generic **all = get_guc_variables();

	for (int i = 0, n = GetNumConfigOptions(); i < n; i++)
		if (all[i]->name[0] == name[0] && strcmp(all[i]->name, name) == 0)
			return all[i];
	return NULL;
#endif
}

/* ---- used by pg/hooks/hooks.c ---- */
#if PG_VERSION_NUM >= 180000
#define MG_RUN_PARAMETERS	QueryDesc *query, ScanDirection direction, uint64 count
#define MG_RUN_ARGUMENTS	query, direction, count
#define MG_RUN_SAVED(query, s)	(query), (s)->direction, (s)->count
#else
#define MG_RUN_PARAMETERS	QueryDesc *query, ScanDirection direction, uint64 count, bool once
#define MG_RUN_ARGUMENTS	query, direction, count, once
#define MG_RUN_SAVED(query, s)	(query), (s)->direction, (s)->count, (s)->once
#endif

/* ---- used by pg/patch/statement_start.c ---- */
#if PG_VERSION_NUM >= 170000
#define MG_ALLOC_PARAMETERS	MemoryContext context, Size size, int flags
#define MG_ALLOC_ARGUMENTS	context, size, flags
#else
#define MG_ALLOC_PARAMETERS	MemoryContext context, Size size
#define MG_ALLOC_ARGUMENTS	context, size
#endif
#include "access/sdir.h"
typedef struct MgRunArguments
{
	struct QueryDesc *query;
	ScanDirection direction;
	uint64		count;
#if PG_VERSION_NUM < 180000
	bool		once;
#endif
} MgRunArguments;

/* ---- used by pg/admin/cancel.c: copies the secret as the client has it, and returns its length ---- */
#include "port/pg_bswap.h"
#define MG_CANCEL_SECRET_BYTES_MAX	32

static inline size_t
MgCopyCancelSecret(char *to)
{
#if PG_VERSION_NUM >= 180000
	size_t		len = MyCancelKeyLength <= MG_CANCEL_SECRET_BYTES_MAX ? MyCancelKeyLength : 0;

	memcpy(to, MyCancelKey, len);
	return len;
#else
	uint32		secret = pg_hton32(MyCancelKey);

	memcpy(to, &secret, sizeof(secret));
	return sizeof(secret);
#endif
}

/* ---- used by pg/submit/retry.c ---- */
#include "access/tupdesc.h"
#if PG_VERSION_NUM >= 180000
#define MgPortalRun(portal, to, end)	PortalRun((portal), FETCH_ALL, true, (to), (to), (end))
#else
#define MgPortalRun(portal, to, end)	PortalRun((portal), FETCH_ALL, true, true, (to), (to), (end))
#endif
#if PG_VERSION_NUM >= 170000
#define MgEqualRowTypes(a, b)	equalRowTypes((a), (b))
#else
#define MgEqualRowTypes(a, b)	equalTupleDescs((a), (b))
#endif

/* ---- used by pg/apply*.c ---- */
#include "access/genam.h"
#include "access/tableam.h"
#include "catalog/index.h"
#include "utils/rel.h"
#include "utils/relcache.h"

#if PG_VERSION_NUM >= 180000
#define MgPrimaryKeyIndex(rel)	RelationGetPrimaryKeyIndex((rel), false)
#else
#define MgPrimaryKeyIndex(rel)	RelationGetPrimaryKeyIndex(rel)
#endif
#if PG_VERSION_NUM >= 190000
#define MgIndexBeginScan(rel, index, snapshot, n_keys) \
	index_beginscan((rel), (index), (snapshot), NULL, (n_keys), 0, SO_NONE)
#elif PG_VERSION_NUM >= 180000
#define MgIndexBeginScan(rel, index, snapshot, n_keys) \
	index_beginscan((rel), (index), (snapshot), NULL, (n_keys), 0)
#else
#define MgIndexBeginScan(rel, index, snapshot, n_keys) \
	index_beginscan((rel), (index), (snapshot), (n_keys), 0)
#endif

/* Returns false, and sets *tid, if an arbiter of ON CONFLICT has a value of the new row. */
#if PG_VERSION_NUM >= 180000
#define MgArbitersAreFree(target, row, estate, tid) \
	ExecCheckIndexConstraints((target), (row), (estate), (tid), &(ItemPointerData) {0}, \
							  (target)->ri_onConflictArbiterIndexes)
#else
#define MgArbitersAreFree(target, row, estate, tid) \
	ExecCheckIndexConstraints((target), (row), (estate), (tid), \
							  (target)->ri_onConflictArbiterIndexes)
#endif

/* Which indexes an update of the heap leaves to its caller. */
#if PG_VERSION_NUM >= 160000
typedef TU_UpdateIndexes MgUpdateIndexes;
#define MG_UPDATE_NO_INDEX		TU_None
#define MgUpdateIndex(which, info)	((which) != TU_None && ((which) != TU_Summarizing || (info)->ii_Summarizing))
#define MgSetNewFile(rel)		RelationSetNewRelfilenumber((rel), (rel)->rd_rel->relpersistence)
#else
typedef bool MgUpdateIndexes;
#define MG_UPDATE_NO_INDEX		false
#define MgUpdateIndex(which, info)	(which)
#define MgSetNewFile(rel)		RelationSetNewRelfilenode((rel), (rel)->rd_rel->relpersistence)
#endif

#if PG_VERSION_NUM >= 190000
#define MgDefineUnbuiltIndex(relid, stmt) \
	DefineIndex(NULL, (relid), (stmt), InvalidOid, InvalidOid, InvalidOid, -1, false, true, true, true, false)
#elif PG_VERSION_NUM >= 160000
#define MgDefineUnbuiltIndex(relid, stmt) \
	DefineIndex((relid), (stmt), InvalidOid, InvalidOid, InvalidOid, -1, false, true, true, true, false)
#else
#define MgDefineUnbuiltIndex(relid, stmt) \
	DefineIndex((relid), (stmt), InvalidOid, InvalidOid, InvalidOid, false, true, true, true, false)
#endif

/* Inserts the index entries of a new row. */
#if PG_VERSION_NUM >= 190000
#define mg_insert_index_tuples(target, slot, estate) \
	ExecInsertIndexTuples(target, estate, 0, slot, NIL, NULL)
#elif PG_VERSION_NUM >= 160000
#define mg_insert_index_tuples(target, slot, estate) \
	ExecInsertIndexTuples(target, slot, estate, false, false, NULL, NIL, false)
#else
#define mg_insert_index_tuples(target, slot, estate) \
	ExecInsertIndexTuples(target, slot, estate, false, false, NULL, NIL)
#endif

/* Behind the last index_insert(): BRIN keeps pages pinned between two. */
#if PG_VERSION_NUM >= 170000
#define MgIndexInsertCleanup(index, info)	index_insert_cleanup((index), (info))
#else
#define MgIndexInsertCleanup(index, info)	((void) 0)
#endif

/* Builds it under locks that keep writers out. */
static inline void
MgReindexIndex(Oid index)
{
	ReindexParams params = {0};

#if PG_VERSION_NUM >= 170000
	reindex_index(NULL, index, false, get_rel_persistence(index), &params);
#else
	reindex_index(index, false, get_rel_persistence(index), &params);
#endif
}

/* ---- used by pg/writeset/value.c and all who look at columns ---- */
#if PG_VERSION_NUM >= 180000
#define MgColumnIsStored(att)	((att)->attgenerated != ATTRIBUTE_GENERATED_VIRTUAL)
#define MgNotNullIsValid(desc, i)	(TupleDescCompactAttr((desc), (i))->attnullability == ATTNULLABLE_VALID)
#else
#define MgColumnIsStored(att)	((void) (att), true)
#define MgNotNullIsValid(desc, i)	true	/* NOT NULL cannot be NOT VALID */
#endif
#if PG_VERSION_NUM >= 160000
#define MgRangeSerialize(cache, lower, upper, empty)	range_serialize((cache), (lower), (upper), (empty), NULL)
#else
#define MgRangeSerialize(cache, lower, upper, empty)	range_serialize((cache), (lower), (upper), (empty))
#endif
#if PG_VERSION_NUM >= 160000
#define MgConflictsAreEmpty(list)	dlist_is_empty(list)
#else
#define MgConflictsAreEmpty(list)	SHMQueueEmpty(list)
#endif

/* ---- statements ---- */
#if PG_VERSION_NUM >= 160000
#define MgTruncate(rels, relids, logged, behavior, restart) \
	ExecuteTruncateGuts((rels), (relids), (logged), (behavior), (restart), false)
#define MgAllSettings(n)	get_guc_variables(n)
#define MgIsOwner(relid, role)	object_ownercheck(RelationRelationId, (relid), (role))
#define MgOwnsDatabase(oid, role)	object_ownercheck(DatabaseRelationId, (oid), (role))
#define MgTablespaceAclCheck(oid, role, mode) \
	object_aclcheck(TableSpaceRelationId, (oid), (role), (mode))
#define MgDatabaseAclCheck(oid, role, mode) \
	object_aclcheck(DatabaseRelationId, (oid), (role), (mode))
#define MgFunctionAclCheck(oid, role, mode) \
	object_aclcheck(ProcedureRelationId, (oid), (role), (mode))
#define MgAttrMapByName(in, out)	build_attrmap_by_name((in), (out), false)
#else
#define MgTruncate(rels, relids, logged, behavior, restart) \
	ExecuteTruncateGuts((rels), (relids), (logged), (behavior), (restart))
#define MgIsOwner(relid, role)	pg_class_ownercheck((relid), (role))
#define MgOwnsDatabase(oid, role)	pg_database_ownercheck((oid), (role))
#define MgAllSettings(n)	(*(n) = GetNumConfigOptions(), get_guc_variables())
#define MgTablespaceAclCheck(oid, role, mode) \
	pg_tablespace_aclcheck((oid), (role), (mode))
#define MgDatabaseAclCheck(oid, role, mode)	pg_database_aclcheck((oid), (role), (mode))
#define MgFunctionAclCheck(oid, role, mode)	pg_proc_aclcheck((oid), (role), (mode))
#define MgAttrMapByName(in, out)	build_attrmap_by_name((in), (out))
#endif

#include "commands/trigger.h"
#if PG_VERSION_NUM >= 160000
#define MgEnableTrigger(rel, name, when) \
	EnableDisableTrigger((rel), (name), InvalidOid, (when), false, false, ShareRowExclusiveLock)
#else
#define MgEnableTrigger(rel, name, when) \
	EnableDisableTrigger((rel), (name), (when), false, ShareRowExclusiveLock)
#endif

/* The process whose temporary schema this is, or that holds a lock with this virtual transaction; or NULL. */
#if PG_VERSION_NUM >= 170000
#define MgTempOwner(schema)	ProcNumberGetProc(GetTempNamespaceProcNumber(schema))
#define MgHolder(vxid)		ProcNumberGetProc((vxid).procNumber)
#else
#define MgTempOwner(schema)	BackendIdGetProc(GetTempNamespaceBackendId(schema))
#define MgHolder(vxid)		BackendIdGetProc((vxid).backendId)
#endif

/* A wait event set for the life of the process. */
#if PG_VERSION_NUM >= 170000
#define MgCreateWaitEventSet(n)	CreateWaitEventSet(NULL, (n))
#else
#define MgCreateWaitEventSet(n)	CreateWaitEventSet(TopMemoryContext, (n))
#endif

/* ---- handover.c, commit.c: PostgreSQL ends the session soon, since its transaction has taken too long ---- */
#if PG_VERSION_NUM >= 170000
#include "storage/proc.h"
#include "utils/lsyscache.h"
#define MgTimedOut()		(TransactionTimeoutPending && TransactionTimeout > 0)
#define MgForgetTimeOut()	(TransactionTimeoutPending = false)
#else
#define MgTimedOut()		false
#define MgForgetTimeOut()	((void) 0)
#endif

/* ---- used by pg/util/waits.c: what pg_stat_activity shows ---- */
#include "utils/wait_event.h"
#if PG_VERSION_NUM >= 170000
#define MgNewWaitEvent(name)	WaitEventExtensionNew(name)
#else
#define MgNewWaitEvent(name)	((void) (name), PG_WAIT_EXTENSION)
#endif

/* ---- bfabort.c: what a backend is doing, by its place in the list (utils/backend_status.h) ---- */
#if PG_VERSION_NUM >= 160000
#define MgLocalBackendStatus(i)	pgstat_get_local_beentry_by_index(i)
#else
#define MgLocalBackendStatus(i)	pgstat_fetch_stat_local_beentry(i)
#endif

/* ---- could a role without privileges open n more connections? ---- */
#if PG_VERSION_NUM >= 160000
#define MgReservedConnections	(SuperuserReservedConnections + ReservedConnections)
#define MgHasFreeConnections(n)	HaveNFreeProcs(MgReservedConnections + (n), &(int) {0})
#else
#define MgReservedConnections	ReservedBackends
#define MgHasFreeConnections(n)	HaveNFreeProcs(MgReservedConnections + (n))
#endif

/* ---- table_counts.c: whose counts these are ---- */
#if PG_VERSION_NUM >= 160000
#define MgStatTableId(table)	((table)->id)
#define MgStatTableIsShared(table)	((table)->shared)
#else
#define MgStatTableId(table)	((table)->t_id)
#define MgStatTableIsShared(table)	((table)->t_shared)
#endif

/* What a plan needs to be allowed to do with a table. */
#if PG_VERSION_NUM >= 160000
#include "parser/parse_relation.h"
#define MgPermissions(plan, rte)	getRTEPermissionInfo((plan)->permInfos, (rte))
#define MgAllPermissions(plan)		((plan)->permInfos)
#define MgPermissionEntry			RTEPermissionInfo
#else
#define MgPermissions(plan, rte)	(rte)
#define MgAllPermissions(plan)		((plan)->rtable)
#define MgPermissionEntry			RangeTblEntry
#endif

/* ---- used by pg/groups/plan.c and upsert.c ---- */
#if PG_VERSION_NUM >= 160000
#define MgScannedTables(scan)	((scan)->fs_base_relids)
#define MgMovePermissions(plan, query, rte) \
	do { \
		if ((rte)->perminfoindex == 0) \
			break; \
		(plan)->permInfos = lappend((plan)->permInfos, getRTEPermissionInfo((query)->rteperminfos, (rte))); \
		(rte)->perminfoindex = list_length((plan)->permInfos); \
	} while (0)
#else
#define MgScannedTables(scan)	((scan)->fs_relids)
#define MgMovePermissions(plan, query, rte)	((void) 0)
#endif
#if PG_VERSION_NUM >= 180000
#define MgReturnsOldOrNew(query)	contain_vars_returning_old_or_new((Node *) (query)->returningList)
#else
#define MgReturnsOldOrNew(query)	false
#endif

/* ---- used by pg/groups/split.c and schema/keys.c ---- */
#if PG_VERSION_NUM >= 180000
#define MgIsNotEnforced(constraint)	(!(constraint)->is_enforced)
#else
#define MgIsNotEnforced(constraint)	false
#endif
#if PG_VERSION_NUM >= 160000
#define MgForgetPermissions(query)	((query)->rteperminfos = NIL)
#else
#define MgForgetPermissions(query)	((void) 0)
#endif

/* Replaces the references to a query's grouping step by the expressions that they stand for. */
#if PG_VERSION_NUM >= 180000
#define MgFlattenGrouping(query) \
	do { \
		if (!(query)->hasGroupRTE) \
			break; \
		(query)->targetList = (List *) flatten_group_exprs(NULL, query, (Node *) (query)->targetList); \
		(query)->havingQual = flatten_group_exprs(NULL, query, (query)->havingQual); \
		(query)->hasGroupRTE = false; \
		foreach_node(RangeTblEntry, step, (query)->rtable) \
			if (step->rtekind == RTE_GROUP) \
				*step = (RangeTblEntry) {.type = T_RangeTblEntry, .rtekind = RTE_RESULT, .eref = makeAlias("unused", NIL)}; \
	} while (0)
#else
#define MgFlattenGrouping(query)	((void) 0)
#endif

/* The setting that limits replication origins. */
#if PG_VERSION_NUM >= 180000
#define MG_MAX_ORIGINS	max_active_replication_origins
#else
#define MG_MAX_ORIGINS	max_replication_slots
#endif

/* ---- constraints that are, or are not, NOT ENFORCED ---- */
#if PG_VERSION_NUM >= 180000
#define MgIsEnforced(key)	((key)->conenforced)
#define MgEnforce(constraint)	((constraint)->is_enforced = true)
#else
#define MgIsEnforced(key)	true
#define MgEnforce(constraint)	((void) (constraint))
#endif

/* ---- what an ALTER TABLE of a later version says ---- */
#if PG_VERSION_NUM >= 170000
#define MgSetsExpression(cmd)	((cmd)->subtype == AT_SetExpression)
#else
#define MgSetsExpression(cmd)	false
#endif

/* From version 17 on, index builds run with a safe search_path. */
#if PG_VERSION_NUM >= 170000
#define MgRestrictSearchPath()	RestrictSearchPath()
#else
#define MgRestrictSearchPath()	((void) 0)
#endif

/* ---- options of memberships: before 16, each allows SET ROLE, and GRANT cannot weaken one ---- */
#if PG_VERSION_NUM >= 160000
#define MgMembershipGivesPrivileges(form)	((form)->inherit_option || (form)->set_option)
#define MgMayWeakenMembership(stmt)			(!(stmt)->is_grant || (stmt)->opt != NIL)
#else
#define MgMembershipGivesPrivileges(form)	true
#define MgMayWeakenMembership(stmt)			(!(stmt)->is_grant)
#endif

/* ---- who may run CLUSTER ---- */
#if PG_VERSION_NUM >= 170000
#define MgMayMaintain(relid, role)	(pg_class_aclcheck((relid), (role), ACL_MAINTAIN) == ACLCHECK_OK)
#else
#define MgMayMaintain(relid, role)	MgIsOwner((relid), (role))
#endif

/* ---- whether VALIDATE CONSTRAINT of a foreign key reaches the constraints that it has for partitions ---- */
#define MG_PARTS_ARE_VALIDATED	(PG_VERSION_NUM >= 180000)

/* ---- NOT NULL constraints of tables: before 18 there are none, only columns that say so ---- */
#include "access/htup_details.h"
#include "catalog/pg_constraint.h"

static inline Oid
MgNotNullConstraint(Oid relid, const char *column)
{
#if PG_VERSION_NUM >= 180000
	HeapTuple	tuple = findNotNullConstraint(relid, column);

	return HeapTupleIsValid(tuple) ? ((Form_pg_constraint) GETSTRUCT(tuple))->oid : InvalidOid;
#else
	return InvalidOid;
#endif
}

/* The column that it is about. */
static inline AttrNumber
MgNotNullColumn(HeapTuple constraint)
{
#if PG_VERSION_NUM >= 180000
	return extractNotNullColumn(constraint);
#else
	return InvalidAttrNumber;
#endif
}

#include "access/amapi.h"
#include "access/stratnum.h"
#include "catalog/pg_am.h"

/* ---- which strategy of an index finds equal values; InvalidStrategy: none does ---- */
#if PG_VERSION_NUM >= 180000
#define MgEqualStrategy(index, column) \
	IndexAmTranslateCompareType(COMPARE_EQ, (index)->rd_rel->relam, (index)->rd_opfamily[column], true)
#else
#define MgEqualStrategy(index, column) \
	((index)->rd_rel->relam == BTREE_AM_OID ? BTEqualStrategyNumber : InvalidStrategy)
#endif

/* ---- databases: columns of pg_database, 0 if there is none ---- */
#include "catalog/pg_database.h"
#include "storage/lockdefs.h"
#if PG_VERSION_NUM >= 170000
#define MG_DATABASE_LOCALE		Anum_pg_database_datlocale
#else
#define MG_DATABASE_LOCALE		Anum_pg_database_daticulocale
#endif
#if PG_VERSION_NUM >= 160000
#define MG_DATABASE_ICU_RULES	Anum_pg_database_daticurules
#else
#define MG_DATABASE_ICU_RULES	0
#endif
#ifndef DATCONNLIMIT_UNLIMITED
#define DATCONNLIMIT_UNLIMITED	(-1)
#endif
#ifndef InplaceUpdateTupleLock
#define InplaceUpdateTupleLock	ExclusiveLock
#endif

/* ---- used by pg/nontable/logical_message.c: one that belongs to the transaction ---- */

#if PG_VERSION_NUM >= 170000
#define MgLogLogicalMessage(prefix, content, size)	LogLogicalMessage(prefix, content, size, true, false)
#else
#define MgLogLogicalMessage(prefix, content, size)	LogLogicalMessage(prefix, content, size, true)
#endif

/* ---- sequences ---- */

#if PG_VERSION_NUM >= 170000
#include "access/relation.h"
#include "catalog/dependency.h"

/* By the relation's number. */
static inline Oid
MgIdentitySequence(Oid relid, AttrNumber column, bool missing_ok)
{
	Relation	rel = relation_open(relid, AccessShareLock);
	Oid			sequence = getIdentitySequence(rel, column, missing_ok);

	relation_close(rel, AccessShareLock);
	return sequence;
}
#else
#define MgIdentitySequence	getIdentitySequence
#endif

/* The present transaction has made the relation's file. */
#if PG_VERSION_NUM >= 160000
#define MgFileIsReplaced(rel)	((rel)->rd_firstRelfilelocatorSubid != InvalidSubTransactionId)
#define MgSequenceRecordFile(record, rel)	((record).locator = (rel)->rd_locator)
#define MgCheckInsert(pstate, table, columns) \
	((table)->p_perminfo->requiredPerms = ACL_INSERT, (table)->p_perminfo->insertedCols = (columns), \
	 (void) ExecCheckPermissions((pstate)->p_rtable, list_make1((table)->p_perminfo), true))
#else
#define MgFileIsReplaced(rel)	((rel)->rd_firstRelfilenodeSubid != InvalidSubTransactionId)
#define MgSequenceRecordFile(record, rel)	((record).node = (rel)->rd_node)
#define MgCheckInsert(pstate, table, columns) \
	((table)->p_rte->requiredPerms = ACL_INSERT, (table)->p_rte->insertedCols = (columns), \
	 (void) ExecCheckRTPerms((pstate)->p_rtable, true))
#endif
#define MgFileIsNew(rel)	((rel)->rd_createSubid != InvalidSubTransactionId || MgFileIsReplaced(rel))

/* sequence_copy.c: what COPY evaluates for a column (its index), NULL if nothing.  From 16 on also for one that is in the list: DEFAULT '\\D'. */
#include "commands/copyfrom_internal.h"

static inline ExprState **
MgCopyDefault(CopyFromState copy, int column)
{
#if PG_VERSION_NUM >= 160000
	return copy->defexprs[column] != NULL ? &copy->defexprs[column] : NULL;
#else
	for (int i = 0; i < copy->num_defaults; i++)
		if (copy->defmap[i] == column)
			return &copy->defexprs[i];
	return NULL;
#endif
}

/* The allocator of the strings that the server's guc.c owns.  A copy is NULL if out of memory. */
#if PG_VERSION_NUM >= 160000
#define MgGucStrdup(value)	guc_strdup(LOG, value)
#define MgGucFree(value)	guc_free(value)
#else
#define MgGucStrdup(value)	strdup(value)
#define MgGucFree(value)	free(value)
#endif

/* ---- used by pg/followers/subscriber.c and subscription.c ---- */
#if PG_VERSION_NUM >= 160000
#define MgStreamingOff(options)	((options)->proto.logical.streaming_str = NULL)
#else
#define MgStreamingOff(options)	((options)->proto.logical.streaming = false)
#endif
#if PG_VERSION_NUM >= 190000
#define MgSubscribedTables(sub)	GetSubscriptionRelations((sub), true, false, false)
#elif PG_VERSION_NUM >= 160000
#define MgSubscribedTables(sub)	GetSubscriptionRelations((sub), false)
#else
#define MgSubscribedTables(sub)	GetSubscriptionRelations(sub)
#endif
#if PG_VERSION_NUM >= 180000
#define MgSetSubscribedState(sub, table, state)	UpdateSubscriptionRelState((sub), (table), (state), InvalidXLogRecPtr, false)
#else
#define MgSetSubscribedState(sub, table, state)	UpdateSubscriptionRelState((sub), (table), (state), InvalidXLogRecPtr)
#endif

/* The foreign server that CREATE or ALTER SUBSCRIPTION names, or NULL */
#if PG_VERSION_NUM >= 190000
#define MgSubscriptionServer(stmt)	((stmt)->servername)
#else
#define MgSubscriptionServer(stmt)	NULL
#endif

/* ---- used by pg/followers/sequence_sync.c; earlier versions have no such worker ---- */
#if PG_VERSION_NUM >= 190000
#define MgIsSequenceWorker()		am_sequencesync_worker()
#define MgPendingSequences(sub)		GetSubscriptionRelations((sub), false, true, true)
#define MgRereadSubscription()		maybe_reread_subscription()
#define MgFinishSequenceWorker()	FinishSyncWorker()
#define MgSequenceRole(sequence) \
	(MySubscription->runasowner ? GetUserId() : \
	 member_can_set_role(GetUserId(), (sequence)->relowner) ? (sequence)->relowner : InvalidOid)
#define MgSetSequenceCopied(sub, sequence, lsn) \
	UpdateSubscriptionRelState((sub), (sequence), SUBREL_STATE_READY, (lsn), false)
#else
#define MgIsSequenceWorker()		false
#define MgPendingSequences(sub)		NIL
#define MgRereadSubscription()		((void) 0)
#define MgFinishSequenceWorker()	((void) 0)
#define MgSequenceRole(sequence)	InvalidOid
#define MgSetSequenceCopied(sub, sequence, lsn)	((void) 0)
#endif

/*
 * The lowest wal_level that allows logical slots.  At "replica", the WAL has enough information
 * only while such a slot exists, and the creator of a slot must ask for that.
 */
#if PG_VERSION_NUM >= 190000
#include "replication/logicalctl.h"
#define MG_DECODING_WAL_LEVEL		WAL_LEVEL_REPLICA
#define MgEnableLogicalDecoding()	EnsureLogicalDecodingEnabled()
#else
#define MG_DECODING_WAL_LEVEL		WAL_LEVEL_LOGICAL
#define MgEnableLogicalDecoding()	((void) 0)
#endif

/* Fails if the slot is in use. */
#if PG_VERSION_NUM >= 180000
#define MgReplicationSlotAcquire(name)	ReplicationSlotAcquire(name, true, false)
#else
#define MgReplicationSlotAcquire(name)	ReplicationSlotAcquire(name, true)
#endif

/* ---- used by cluster slots ---- */
#if PG_VERSION_NUM >= 160000
#define MgSlotIsInvalidated(slot)	((slot)->data.invalidated != RS_INVAL_NONE)
#else
#define MgSlotIsInvalidated(slot)	((slot)->data.restart_lsn == InvalidXLogRecPtr)
#endif
#if PG_VERSION_NUM >= 190000
#define MgCreateLogicalSlot(name, kind)	ReplicationSlotCreate(name, true, kind, false, false, false, false)
#elif PG_VERSION_NUM >= 170000
#define MgCreateLogicalSlot(name, kind)	ReplicationSlotCreate(name, true, kind, false, false, false)
#else
#define MgCreateLogicalSlot(name, kind)	ReplicationSlotCreate(name, true, kind, false)
#endif
#if PG_VERSION_NUM >= 170000
#define MgClientHasBufferedData()	(pq_buffer_remaining_data() > 0)
#define MgAllocateSnapshotBuilder(reorder, start) \
	AllocateSnapshotBuilder(reorder, InvalidTransactionId, start, false, false, InvalidXLogRecPtr)
#else
#define MgClientHasBufferedData()	pq_buffer_has_data()
#define MgAllocateSnapshotBuilder(reorder, start) \
	AllocateSnapshotBuilder(reorder, InvalidTransactionId, start, false, InvalidXLogRecPtr)
#endif
#if PG_VERSION_NUM >= 180000
#define MgParseReplicationCommand(text, command) \
	do { \
		yyscan_t	scanner; \
		replication_scanner_init(text, &scanner); \
		if (replication_scanner_is_replication_command(scanner)) \
			(void) replication_yyparse(&(command), scanner); \
		replication_scanner_finish(scanner); \
	} while (0)
#else
#define MgParseReplicationCommand(text, command) \
	do { \
		replication_scanner_init(text); \
		if (replication_scanner_is_replication_command() && replication_yyparse() == 0) \
			(command) = replication_parse_result; \
		replication_scanner_finish(); \
	} while (0)
#endif

/* The setting that says how many replication origins can have a position. */
#if PG_VERSION_NUM >= 180000
#define MG_ORIGINS_SETTING "max_active_replication_origins"
#else
#define MG_ORIGINS_SETTING "max_replication_slots"
#endif

#if PG_VERSION_NUM >= 170000
#define MgTransamVariables TransamVariables
#else
#define MgTransamVariables ShmemVariableCache
#endif

#if PG_VERSION_NUM >= 160000
#define MgNextHeapFileNumber binary_upgrade_next_heap_pg_class_relfilenumber
#else
#define MgNextHeapFileNumber binary_upgrade_next_heap_pg_class_relfilenode
#endif

/* In early minor releases of 15 to 17, only this call stores the value for existing rows. */
#if PG_VERSION_NUM >= 180000
#define MgStoreNewColumnDefault(rel, attnum, expr) StoreAttrDefault(rel, attnum, expr, true)
#else
#define MgStoreNewColumnDefault(rel, attnum, expr) StoreAttrDefault(rel, attnum, expr, true, true)
#endif

/* A column that is not stored is computed where an expression names it. */
#if PG_VERSION_NUM >= 180000
#include "rewrite/rewriteHandler.h"
#define MgWithVirtualColumns(expression, rel)	expand_generated_columns_in_expr((expression), (rel), 1)
#else
#define MgWithVirtualColumns(expression, rel)	(expression)
#endif

/* The relation of a DecodedBkpBlock */
#if PG_VERSION_NUM >= 160000
#define MgBlockTablespace(block)	((block)->rlocator.spcOid)
#define MgBlockFile(block)			((block)->rlocator.relNumber)
#else
#define MgBlockTablespace(block)	((block)->rnode.spcNode)
#define MgBlockFile(block)			((block)->rnode.relNode)
#endif

#if PG_VERSION_NUM >= 180000
#define MgStartupInterrupts	ProcessStartupProcInterrupts
#else
#define MgStartupInterrupts	HandleStartupProcInterrupts
#endif

/* Takes a lock that this transaction holds once more, and sets "*local" to its LOCALLOCK. */
#if PG_VERSION_NUM >= 180000
#define MgLockAgain(tag, mode, local) \
	LockAcquireExtended(tag, mode, false, true, true, local, false)
#else
#define MgLockAgain(tag, mode, local)	LockAcquireExtended(tag, mode, false, true, true, local)
#endif

/* Is this an expression node that 15 lacks, and that only converts its arguments, as to JSON? */
#define MgIsExpressionOf16(node) \
	(IsA(node, JsonValueExpr) || IsA(node, JsonConstructorExpr) || IsA(node, JsonIsPredicate))
#define MgIsExpressionOf17(node) \
	(MgIsExpressionOf16(node) || IsA(node, JsonExpr) || IsA(node, JsonBehavior) || \
	 IsA(node, MergeSupportFunc) || IsA(node, WindowFuncRunCondition))
#if PG_VERSION_NUM >= 180000
#define MgIsNewerExpression(node)	(MgIsExpressionOf17(node) || IsA(node, ReturningExpr))
#elif PG_VERSION_NUM >= 170000
#define MgIsNewerExpression(node)	MgIsExpressionOf17(node)
#elif PG_VERSION_NUM >= 160000
#define MgIsNewerExpression(node)	MgIsExpressionOf16(node)
#else
#define MgIsNewerExpression(node)	false
#endif

/* The join conditions that a ModifyTable node evaluates for WHEN NOT MATCHED BY SOURCE */
#if PG_VERSION_NUM >= 170000
#define MgMergeJoinConditions(plan)	((plan)->mergeJoinConditions)
#else
#define MgMergeJoinConditions(plan)	NIL
#endif

/* The time that a BufferUsage has spent reading shared buffers, with track_io_timing */
#if PG_VERSION_NUM >= 170000
#define MgSharedReadTime(usage)	((usage).shared_blk_read_time)
#else
#define MgSharedReadTime(usage)	((usage).blk_read_time)
#endif

/* Can a foreign key be checked without a query?  See pg/patch/foreign_keys.h. */
#define MG_HAS_DIRECT_KEY_CHECKS	(PG_VERSION_NUM >= 190000)

/* The parameters of ExecutorCheckPerms_hook */
#if PG_VERSION_NUM >= 160000
#define MG_PERMISSION_PARAMETERS	List *rtable, List *permissions, bool raises_error
#define MG_PERMISSION_ARGUMENTS		rtable, permissions, raises_error
#else
#define MG_PERMISSION_PARAMETERS	List *rtable, bool raises_error
#define MG_PERMISSION_ARGUMENTS		rtable, raises_error
#endif

/* ON CONFLICT DO SELECT.  The strength of a ModifyTable with another action is LCS_NONE. */
#if PG_VERSION_NUM >= 190000
#define MgIsDoSelect(action)		((action) == ONCONFLICT_SELECT)
#define MgDoSelectStrength(plan)	((plan)->onConflictLockStrength)
#else
#define MgIsDoSelect(action)		false
#define MgDoSelectStrength(plan)	LCS_NONE
#endif

/* Does ANALYZE of a parent also analyze its inheritance children? */
#define MG_ANALYZES_CHILDREN	(PG_VERSION_NUM >= 180000)

/* ---- statements and types that are new in PostgreSQL 19 ---- */
#if PG_VERSION_NUM >= 190000
#define MG_WAIT_STATEMENT_ROW(...)	[T_WaitStmt] = {__VA_ARGS__},
#define MgIsWaitStmt(stmt)			IsA(stmt, WaitStmt)
#define MG_REGDATABASEOID			REGDATABASEOID

/* The table and the options of REPACK.  CLUSTER has neither ANALYZE nor CONCURRENTLY. */
#define MgRepackTarget(stmt)		((stmt)->relation)
#define MgRepackOptions(stmt)		((stmt)->command == REPACK_COMMAND_REPACK ? (stmt)->params : NIL)

/* The name of the constraint that an AT_AlterConstraint command makes ENFORCED, or NULL */
static inline const char *
MgEnforcedName(const AlterTableCmd *cmd)
{
	const ATAlterConstraint *change = castNode(ATAlterConstraint, cmd->def);

	return change->alterEnforceability && change->is_enforced ? change->conname : NULL;
}

#define MgSetEnforced(constraint)	((constraint)->conenforced = true)
#else
#define MG_WAIT_STATEMENT_ROW(...)
#define MgIsWaitStmt(stmt)			false
#define MG_REGDATABASEOID			OID_MAX /* stands for no type */
#define MgRepackTarget(stmt)		NULL
#define MgRepackOptions(stmt)		NIL
#define MgEnforcedName(cmd)			((const char *) NULL)
#define MgSetEnforced(constraint)	((void) 0)
#endif

/* The contype of NOT NULL, which no table's constraint has before 18. */
#define MG_CONSTRAINT_NOT_NULL	'n'

/* ---- names and headers that PostgreSQL 19 has changed ---- */
#if PG_VERSION_NUM >= 190000
#include "commands/repack.h"
#include "commands/sequence_xlog.h"
#include "varatt.h"

#define CHECKPOINT_IMMEDIATE				CHECKPOINT_FAST
#define ClusterStmt							RepackStmt
#define T_ClusterStmt						T_RepackStmt
#define RepOriginId							ReplOriginId
#define InvalidRepOriginId					InvalidReplOriginId
#define replorigin_session_origin			(replorigin_xact_state.origin)
#define replorigin_session_origin_lsn		(replorigin_xact_state.origin_lsn)
#define replorigin_session_origin_timestamp	(replorigin_xact_state.origin_timestamp)

/* The server's definition can need C23, depending on the compiler that built the server. */
#undef copyObject
#define copyObject(object)	copyObjectImpl(object)
#else
#include "commands/cluster.h"
#endif

/* ---- parameters of callbacks ---- */
#if PG_VERSION_NUM >= 190000
#define MgCacheId				SysCacheIdentifier
#define MgJumbleState			const JumbleState
#define MG_SIGNAL_ARGUMENTS		postgres_signal_arg, pg_siginfo
#else
#define MgCacheId				int
#define MgJumbleState			JumbleState
#define MG_SIGNAL_ARGUMENTS		postgres_signal_arg
#endif

/* ---- access to tables and indexes ---- */
#if PG_VERSION_NUM >= 190000
typedef uint32 MgInsertOptions;

#define MG_UPDATE_PARAMETERS \
	CommandId command, uint32 options, Snapshot snapshot, Snapshot crosscheck, bool wait, \
	TM_FailureData *failure
#define MG_UPDATE_ARGUMENTS		command, options, snapshot, crosscheck, wait, failure
#define MG_DELETE_PARAMETERS	MG_UPDATE_PARAMETERS
#define MG_DELETE_ARGUMENTS		MG_UPDATE_ARGUMENTS
#define MgUpdateTuple(rel, tid, row, command, snapshot, failure, mode, indexes) \
	table_tuple_update(rel, tid, row, command, 0, snapshot, InvalidSnapshot, true, failure, mode, \
					   indexes)
#define MgDeleteTuple(rel, tid, command, snapshot, failure, moves) \
	table_tuple_delete(rel, tid, command, (moves) ? TABLE_DELETE_CHANGING_PARTITION : 0, snapshot, \
					   InvalidSnapshot, true, failure)
#define MgHeapDeleteNoWait(rel, tid, command, failure) \
	heap_delete(rel, tid, command, 0, InvalidSnapshot, false, failure)
#define MgBeginScan(rel, snapshot, n_keys, keys) \
	table_beginscan(rel, snapshot, n_keys, keys, SO_NONE)
#define MgBeginIndexFetch(rel)	table_index_fetch_begin(rel, SO_NONE)
#define MgLockRowByIdentity(rel, index, key, row) \
	RelationFindReplTupleByIndex(rel, index, true, LockTupleExclusive, key, row)
#define MgRebuildIndex(rel, index, info)	index_build(rel, index, info, true, false, false)
#define MgCreateIndexCopy(rel, index, tablespace, name) \
	index_create_copy(rel, INDEX_CREATE_CONCURRENT | INDEX_CREATE_SKIP_BUILD | \
					  INDEX_CREATE_SUPPRESS_PROGRESS, index, tablespace, name)
#else
typedef int MgInsertOptions;

#define MG_UPDATE_PARAMETERS \
	CommandId command, Snapshot snapshot, Snapshot crosscheck, bool wait, TM_FailureData *failure
#define MG_UPDATE_ARGUMENTS		command, snapshot, crosscheck, wait, failure
#define MG_DELETE_PARAMETERS	MG_UPDATE_PARAMETERS, bool changes_partition
#define MG_DELETE_ARGUMENTS		MG_UPDATE_ARGUMENTS, changes_partition
#define MgUpdateTuple(rel, tid, row, command, snapshot, failure, mode, indexes) \
	table_tuple_update(rel, tid, row, command, snapshot, InvalidSnapshot, true, failure, mode, \
					   indexes)
#define MgDeleteTuple(rel, tid, command, snapshot, failure, moves) \
	table_tuple_delete(rel, tid, command, snapshot, InvalidSnapshot, true, failure, moves)
#define MgHeapDeleteNoWait(rel, tid, command, failure) \
	heap_delete(rel, tid, command, InvalidSnapshot, false, failure, false)
#define MgBeginScan(rel, snapshot, n_keys, keys)	table_beginscan(rel, snapshot, n_keys, keys)
#define MgBeginIndexFetch(rel)	table_index_fetch_begin(rel)
#define MgLockRowByIdentity(rel, index, key, row) \
	RelationFindReplTupleByIndex(rel, index, LockTupleExclusive, key, row)
#define MgRebuildIndex(rel, index, info)	index_build(rel, index, info, true, false)
#define MgCreateIndexCopy(rel, index, tablespace, name) \
	index_concurrently_create_copy(rel, index, tablespace, name)
#endif

/* Required after the columns of a new descriptor are filled in, and before its first use. */
#if PG_VERSION_NUM >= 190000
#define MgFinishTupleDesc(desc)	TupleDescFinalize(desc)
#else
#define MgFinishTupleDesc(desc)	((void) 0)
#endif

/* ---- the planner ---- */
#include "optimizer/planner.h"

/* The planner that mgrepl's hook calls, and the EXPLAIN that it works for, if any */
typedef struct MgNextPlanner
{
	planner_hook_type plan;
	struct ExplainState *explain;
} MgNextPlanner;

#if PG_VERSION_NUM >= 190000
#define MG_PLANNER_PARAMETERS \
	Query *query, const char *text, int options, ParamListInfo params, ExplainState *explain
#define MG_NEXT_PLANNER(function)	((MgNextPlanner) {(function), explain})
#define MgCallPlanner(next, query, text, options, params) \
	(next).plan(query, text, options, params, (next).explain)
#define MgPlanQuery(query, text, options, params)	pg_plan_query(query, text, options, params, NULL)
#define MgCreateAppendPath(root, rel, paths) \
	create_append_path(root, rel, (AppendPathInput) {.subpaths = (paths)}, NIL, NULL, 0, false, -1)
#else
#define MG_PLANNER_PARAMETERS	Query *query, const char *text, int options, ParamListInfo params
#define MG_NEXT_PLANNER(function)	((MgNextPlanner) {(function), NULL})
#define MgCallPlanner(next, query, text, options, params)	(next).plan(query, text, options, params)
#define MgPlanQuery(query, text, options, params)	pg_plan_query(query, text, options, params)
#define MgCreateAppendPath(root, rel, paths) \
	create_append_path(root, rel, paths, NIL, NIL, NULL, 0, false, -1)
#endif

/* The hook that runs when the planner has read a relation's definition */
#if PG_VERSION_NUM >= 190000
#define MG_RELATION_HOOK		build_simple_rel_hook
#define MgRelationHook			build_simple_rel_hook_type
#define MG_RELATION_PARAMETERS	PlannerInfo *root, RelOptInfo *relation, RangeTblEntry *entry
#define MG_RELATION_ARGUMENTS	root, relation, entry
#else
#define MG_RELATION_HOOK		get_relation_info_hook
#define MgRelationHook			get_relation_info_hook_type
#define MG_RELATION_PARAMETERS	PlannerInfo *root, Oid relid, bool is_parent, RelOptInfo *relation
#define MG_RELATION_ARGUMENTS	root, relid, is_parent, relation
#endif

/* The range table indexes of the relations that a PlannedStmt writes.  The list is read-only. */
#if PG_VERSION_NUM >= 190000
#define MgHasResultRelations(plan)		(!bms_is_empty((plan)->resultRelationRelids))
#define MgIsResultRelation(plan, index)	bms_is_member(index, (plan)->resultRelationRelids)

static inline List *
MgResultRelations(const PlannedStmt *plan)
{
	List	   *indexes = NIL;

	for (int i = -1; (i = bms_next_member(plan->resultRelationRelids, i)) >= 0;)
		indexes = lappend_int(indexes, i);
	return indexes;
}
#else
#define MgHasResultRelations(plan)		((plan)->resultRelations != NIL)
#define MgIsResultRelation(plan, index)	list_member_int((plan)->resultRelations, index)
#define MgResultRelations(plan)			((plan)->resultRelations)
#endif

/* Removes range table indexes from a plan's summary of the relations that it writes or locks. */
static inline void
MgDropTargets(PlannedStmt *plan, const Bitmapset *dropped)
{
#if PG_VERSION_NUM >= 190000
	plan->resultRelationRelids = bms_del_members(plan->resultRelationRelids, dropped);
	plan->rowMarkRelids = bms_del_members(plan->rowMarkRelids, dropped);
#else
	ListCell   *cell;

	foreach(cell, plan->resultRelations)
		if (bms_is_member(lfirst_int(cell), dropped))
			plan->resultRelations = foreach_delete_current(plan->resultRelations, cell);
#endif
}

/* ---- records of settings: "type" is bool, int, string or enum ---- */
#if PG_VERSION_NUM >= 190000
#define MgSettingOfType(type, setting)		(&(setting)->_##type)
#define MgNameOfEnumValue(setting, value)	config_enum_lookup_by_value(setting, value)
#else
#define MgSettingOfType(type, setting)		((struct config_##type *) (setting))
#define MgNameOfEnumValue(setting, value) \
	config_enum_lookup_by_value(MgSettingOfType(enum, setting), value)
#endif

/* log_min_messages has a level for each type of process since 19.  MgLogLevel is this process's. */
#if PG_VERSION_NUM >= 190000
#include "utils/guc_hooks.h"
#define MG_LOG_LEVEL_TYPE	PGC_STRING
#define MG_N_LOG_LEVELS		BACKEND_NUM_TYPES
#define MG_OWN_LOG_LEVEL	MyBackendType
#define MgLogLevels			log_min_messages
#define MgSetsLogLevels(setting)	((setting)->_string.assign_hook == assign_log_min_messages)
#else
#define MG_LOG_LEVEL_TYPE	PGC_ENUM
#define MG_N_LOG_LEVELS		1
#define MG_OWN_LOG_LEVEL	0
#define MgLogLevels			(&log_min_messages)
#define MgSetsLogLevels(setting) \
	(MgSettingOfType(enum, setting)->variable == &log_min_messages && \
	 MgSettingOfType(enum, setting)->assign_hook == NULL)
#endif
#define MgLogLevel			(MgLogLevels[MG_OWN_LOG_LEVEL])

/* standard_conforming_strings is always on since 19.  "scanner" is a core_yy_extra_type. */
#if PG_VERSION_NUM >= 190000
#define MgStandardStrings					true
#define MG_RUN_ASSIGN_STRINGS(on)			((void) (on))
#define MG_RUN_WITHOUT_ESCAPE_WARNING()		((void) 0)
#define MgScanStrings(scanner, on)			((void) (on))
#define MgScanWithoutEscapeWarning(scanner)	((void) 0)
#else
#define MgStandardStrings					standard_conforming_strings
#define MG_RUN_ASSIGN_STRINGS(on)			MG_RUN_ASSIGN(standard_conforming_strings, on)
#define MG_RUN_WITHOUT_ESCAPE_WARNING()		MG_RUN_ASSIGN(escape_string_warning, false)
#define MgScanStrings(scanner, on)			((scanner).standard_conforming_strings = (on))
#define MgScanWithoutEscapeWarning(scanner)	((scanner).escape_string_warning = false)
#endif

/* ---- statements ---- */
#if PG_VERSION_NUM >= 190000
#define MgClusteredTable(stmt)		((stmt)->relation != NULL ? (stmt)->relation->relation : NULL)
#define MgQueryUsesTemporary(query)	query_uses_temp_object(query, &(ObjectAddress) {0})
#define MgSelectBestGrantor(...)	select_best_grantor(NULL, __VA_ARGS__)
#else
#define MgClusteredTable(stmt)		((stmt)->relation)
#define MgQueryUsesTemporary(query)	isQueryUsingTempRelation(query)
#define MgSelectBestGrantor(...)	select_best_grantor(GetUserId(), __VA_ARGS__)
#endif

/* ---- replication slots and WAL ---- */
#if PG_VERSION_NUM >= 190000
/* Returns 0 for INVALID_PROC_NUMBER. */
static inline int
MgPidOfProcNumber(ProcNumber number)
{
	return number != INVALID_PROC_NUMBER ? GetPGProcByNumber(number)->pid : 0;
}

#define MgSlotIsActive(slot)	((slot)->active_proc != INVALID_PROC_NUMBER)
#define MgSlotActivePid(slot)	MgPidOfProcNumber((slot)->active_proc)
#define MgCheckDecodingRequirements()	CheckLogicalDecodingRequirements(false)
#define MgCreateFirstDecodingContext(plugin, reader) \
	CreateInitDecodingContext(plugin, NIL, false, false, InvalidXLogRecPtr, reader, NULL, NULL, NULL)
#define MgIdentifySystem(conn, timeline)	walrcv_identify_system(conn, timeline, NULL)
#define MgFindNextRecord(reader, start)		XLogFindNextRecord(reader, start, &(char *) {NULL})
#else
#define MgSlotIsActive(slot)	((slot)->active_pid != 0)
#define MgSlotActivePid(slot)	((slot)->active_pid)
#define MgCheckDecodingRequirements()	CheckLogicalDecodingRequirements()
#define MgCreateFirstDecodingContext(plugin, reader) \
	CreateInitDecodingContext(plugin, NIL, false, InvalidXLogRecPtr, reader, NULL, NULL, NULL)
#define MgIdentifySystem(conn, timeline)	walrcv_identify_system(conn, timeline)
#define MgFindNextRecord(reader, start)		XLogFindNextRecord(reader, start)
#endif

/* Is this a wait for a buffer's content lock?  Before 19, those are lightweight locks. */
#if PG_VERSION_NUM >= 190000
#define MgIsBufferLockWait(event) \
	((event) == WAIT_EVENT_BUFFER_SHARED || (event) == WAIT_EVENT_BUFFER_SHARE_EXCLUSIVE || \
	 (event) == WAIT_EVENT_BUFFER_EXCLUSIVE)
#else
#define MgIsBufferLockWait(event)	false
#endif

/* Can the condition of COPY FROM name a system column? */
#define MG_COPY_ALLOWS_SYSTEM_COLUMNS	(PG_VERSION_NUM < 190000)

/*
 * Can a child of the postmaster call secure_initialize()?  Since 19, it deletes the memory context
 * of the previous call.  A child has freed the postmaster's, and may use that memory for another.
 */
#define MG_CHILD_CAN_LOAD_TLS	(PG_VERSION_NUM < 190000)

/* ---- hash tables ---- */
#if PG_VERSION_NUM >= 190000
#define MgShmemInitHash(name, n, info, flags)	ShmemInitHash(name, n, info, flags)
#else
#define MgShmemInitHash(name, n, info, flags)	ShmemInitHash(name, n, n, info, flags)
#endif

/* The fields of an HTAB that describe its allocator */
typedef struct MgHashAllocator
{
	HashAllocFunc function;
#if PG_VERSION_NUM >= 190000
	void	   *argument;
#endif
} MgHashAllocator;

#endif							/* MGREPL_COMPAT_H */
