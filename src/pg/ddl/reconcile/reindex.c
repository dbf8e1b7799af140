/*
 * pg/ddl/reconcile/reindex.c - REINDEX CONCURRENTLY is each node's own business, and so is
 * what a failed one leaves behind.
 *
 * It is several transactions, and ends when a statement of another node needs the
 * table.  PostgreSQL leaves an invalid index then, for people to drop; here it
 * would be one that only this node has.  So the session drops it before its
 * client hears of the failure.  What a crash leaves, or a copy brings that was taken meanwhile,
 * is dropped when the server starts.  What is locked at these moments is dropped by
 * DROP INDEX, which is local for an invalid index (pg/ddl/plan/plan.c), or goes out of the way of
 * the next statement that looks at the table's indexes (pg/ddl/reconcile/indexes.c): PostgreSQL would
 * give it a partitioned index as a parent, or make it anew as a valid one.
 *
 * VACUUM FULL, CLUSTER and REINDEX are each node's own business, too.  They build a table's
 * invalid indexes with the others, and PostgreSQL makes these valid.  Here they stay invalid, as
 * on the other nodes: a unique one could else name the rows in the keys of this node alone.
 * REINDEX builds those that it knows of beforehand on all nodes (pg/ddl/concurrent/index.c).
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "catalog/pg_index.h"
#include "catalog/storage.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "storage/sinvaladt.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"

#include "pg/catalog/index_state.h"
#include "pg/conflict/beside_prepared.h"
#include "pg/conflict/bfabort.h"
#include "pg/ddl/reconcile/reindex.h"
#include "pg/node/final_error.h"
#include "pg/patch/relation_locks.h"
#include "pg/util/catalog_write.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/util/waits.h"

/* The table may be locked by the statement that had to pass, and by readers that make way for it, too. */
#define DROP_WAIT_MS	3000
#define LOCK_WAIT_MS	100		/* of it, for one index: whoever comes meanwhile waits as well */

static Node *
stored_tree(Relation index, AttrNumber column)
{
	bool		isnull;
	Datum		source = SysCacheGetAttr(INDEXRELID, index->rd_indextuple, column, &isnull);

	return isnull ? NULL : stringToNode(TextDatumGetCString(source));
}

bool
mgrepl_ddl_computes_the_same(Relation a, Relation b)
{
	return equal(stored_tree(a, Anum_pg_index_indexprs), stored_tree(b, Anum_pg_index_indexprs)) &&
		equal(stored_tree(a, Anum_pg_index_indpred), stored_tree(b, Anum_pg_index_indpred));
}

/* Of an applier that gives it up at the same time, and this one, the second fails in its change of pg_index. */
void
mgrepl_ddl_refuse_given_up(void)
{
	Relation	catalog;
	SysScanDesc scan;
	HeapTuple	tuple;

	if (!TransactionIdIsValid(GetTopTransactionIdIfAny()))
		return;
	catalog = table_open(IndexRelationId, AccessShareLock);
	scan = systable_beginscan(catalog, InvalidOid, false, SnapshotSelf, 0, NULL);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_index form = (Form_pg_index) GETSTRUCT(tuple);

		if (form->indisvalid && !form->indisready && TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(tuple->t_data)))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("could not create index \"%s\"", get_rel_name(form->indexrelid)),
					 errdetail("During the build, another node wrote a row that the index cannot store.")));
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
}

/* ---- invalid indexes of a table that is written anew ---- */

void
mgrepl_index_mark(Oid index, bool valid, bool ready, bool complete)
{
	Relation	catalog = table_open(IndexRelationId, RowExclusiveLock);
	HeapTuple	tuple = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index));
	Form_pg_index form;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for index %u", index);
	form = (Form_pg_index) GETSTRUCT(tuple);
	form->indisvalid = valid;
	form->indisready = ready;
	form->indcheckxmin = complete;
	mgrepl_catalog_update(catalog, &tuple->t_self, tuple);
	CacheInvalidateRelcacheByRelid(form->indrelid);
	table_close(catalog, RowExclusiveLock);
}

/* A row of pg_index as it was before this transaction changed it, by the command `since` or a later one. */
static bool
is_replaced(HeapTupleHeader row, CommandId since)
{
	return (row->t_infomask & HEAP_XMAX_INVALID) == 0 && !HEAP_XMAX_IS_LOCKED_ONLY(row->t_infomask) &&
		TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetUpdateXid(row)) && HeapTupleHeaderGetCmax(row) >= since;
}

/* Copies of those that were invalid.  No hook tells of it, and a look before the table is locked could be out of date. */
static List *
replaced_invalid(CommandId since)
{
	Relation	catalog;
	SysScanDesc scan;
	HeapTuple	tuple;
	List	   *invalid = NIL;

	if (!TransactionIdIsValid(GetTopTransactionIdIfAny()))
		return NIL;
	catalog = table_open(IndexRelationId, AccessShareLock);
	scan = systable_beginscan(catalog, InvalidOid, false, SnapshotAny, 0, NULL);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		if (!((Form_pg_index) GETSTRUCT(tuple))->indisvalid && is_replaced(tuple->t_data, since))
			invalid = lappend(invalid, heap_copytuple(tuple));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return invalid;
}

/*
 * In one transaction REINDEX CONCURRENTLY makes each copy valid, and its original invalid.  An
 * applier takes no lock that it keeps out: so the original may have been invalid before.
 */
void
mgrepl_ddl_refuse_swap_of_invalid(void)
{
	bool		swaps = false;
	bool		was_invalid = false;
	ListCell   *lc;

	CommandCounterIncrement();
	foreach(lc, replaced_invalid(FirstCommandId))
	{
		Oid			index = ((Form_pg_index) GETSTRUCT((HeapTuple) lfirst(lc)))->indexrelid;

		if (get_rel_relkind(index) != RELKIND_INDEX || get_rel_persistence(index) != RELPERSISTENCE_PERMANENT)
			continue;
		swaps |= get_index_isvalid(index);
		was_invalid |= !get_index_isvalid(index);
	}
	if (swaps && was_invalid)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("canceling REINDEX CONCURRENTLY due to a conflicting statement on another node"),
				 errdetail("An index was invalidated concurrently, so its rebuilt copy would be valid on this node only."),
				 errhint("Retry the statement."),
				 mgrepl_errfinal()));
}

/* Has this subtransaction created the file of a relation?  Rebuilding an index does. */
static bool
has_new_files(void)
{
	void	   *files;			/* their type depends on the server's version */

	return smgrGetPendingDeletes(false, (void *) &files) > 0;
}

void
mgrepl_ddl_restore_invalid(CommandId since)
{
	ListCell   *lc;

	if (!has_new_files())
		return;					/* the search reads all of pg_index */
	foreach(lc, replaced_invalid(since))
	{
		Form_pg_index before = (Form_pg_index) GETSTRUCT((HeapTuple) lfirst(lc));

		CommandCounterIncrement();
		if (get_rel_relkind(before->indexrelid) != RELKIND_INDEX || !get_index_isvalid(before->indexrelid) ||
			get_rel_persistence(before->indexrelid) != RELPERSISTENCE_PERMANENT)
			continue;
		PushActiveSnapshot(GetTransactionSnapshot());
		mgrepl_index_mark(before->indexrelid, false, before->indisready, before->indcheckxmin);
		PopActiveSnapshot();
		CommandCounterIncrement();
		ereport(NOTICE,
				(errmsg("index \"%s\" remains invalid, as it is on the other nodes", get_rel_name(before->indexrelid)),
				 errhint("Run REINDEX INDEX as the owner of the index to rebuild it on all nodes.")));
	}
}

/* ---- what is left over ---- */

/* The table is locked against everybody, so no REINDEX is under way that needs it. */
static void
drop(Oid index)
{
	ObjectAddress object;

	ObjectAddressSet(object, RelationRelationId, index);
	performDeletion(&object, DROP_RESTRICT, PERFORM_DELETION_INTERNAL);
}

/*
 * A transaction of its own.  False if the lock was not to be had: a long transaction
 * has the table, or another REINDEX CONCURRENTLY, which needs its index.
 */
static bool
drop_one(Oid table, Oid index)
{
	MemoryContext context = CurrentMemoryContext;
	volatile bool done = false;

	StartTransactionCommand();
	PG_TRY();
	{
		mgrepl_set_local("lock_timeout", psprintf("%d", LOCK_WAIT_MS));
		LockRelationOid(table, AccessExclusiveLock);
		PushActiveSnapshot(GetTransactionSnapshot());
		if (mgrepl_ddl_is_left_over(index))
			drop(index);
		PopActiveSnapshot();
		CommitTransactionCommand();
		done = true;
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		FlushErrorState();
		AbortCurrentTransaction();
	}
	PG_END_TRY();
	return done;
}

static bool
drop_left_over(void)
{
	MemoryContext context = CurrentMemoryContext;
	Relation	catalog;
	SysScanDesc scan;
	List	   *tables = NIL;
	List	   *indexes = NIL;
	HeapTuple	tuple;
	ListCell   *lc;
	ListCell   *lc2;
	bool		all = true;

	StartTransactionCommand();
	catalog = table_open(IndexRelationId, AccessShareLock);
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_index form = (Form_pg_index) GETSTRUCT(tuple);

		if (form->indisvalid || !mgrepl_ddl_is_left_over(form->indexrelid))
			continue;
		MemoryContextSwitchTo(context);
		tables = lappend_oid(tables, form->indrelid);
		indexes = lappend_oid(indexes, form->indexrelid);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	CommitTransactionCommand();
	forboth(lc, tables, lc2, indexes)
		all &= drop_one(lfirst_oid(lc), lfirst_oid(lc2));
	return all;
}

void
mgrepl_ddl_drop_left_over_here(void)
{
	if (!drop_left_over())
		ereport(LOG,
				(errmsg("mgrepl: could not drop an index left behind by REINDEX CONCURRENTLY"),
				 errhint("The index name ends in _ccnew or _ccold. Use DROP INDEX on this node to remove it.")));
}

static void
clean_up(void)
{
	TimestampTz end = TimestampTzPlusMilliseconds(GetCurrentTimestamp(), DROP_WAIT_MS);

	while (!drop_left_over() && GetCurrentTimestamp() < end)
		mgrepl_sleep(20, MG_WAIT_SESSION);
}

/* Not by way of the relation cache: an old index that was about to be dropped is not in its list, but still in the way. */
static List *
left_over_of(Oid table)
{
	Relation	catalog = table_open(IndexRelationId, AccessShareLock);
	List	   *indexes = NIL;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&key, Anum_pg_index_indrelid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(table));
	scan = systable_beginscan(catalog, IndexIndrelidIndexId, true, NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		if (mgrepl_ddl_is_left_over(((Form_pg_index) GETSTRUCT(tuple))->indexrelid))
			indexes = lappend_oid(indexes, ((Form_pg_index) GETSTRUCT(tuple))->indexrelid);
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return indexes;
}

bool
mgrepl_ddl_has_left_over(Oid table)
{
	return left_over_of(table) != NIL;
}

void
mgrepl_ddl_drop_left_over_concurrently(Oid table)
{
	List	   *indexes = left_over_of(table);
	ObjectAddresses *objects;
	ObjectAddress object;

	if (indexes == NIL)
		return;
	ObjectAddressSet(object, RelationRelationId, linitial_oid(indexes));
	objects = new_object_addresses();
	add_exact_object_address(&object, objects);

	/* performDeletion() would lock the index in ACCESS EXCLUSIVE mode, whatever the flags. */
	performMultipleDeletions(objects, DROP_RESTRICT,
							 PERFORM_DELETION_INTERNAL | PERFORM_DELETION_CONCURRENTLY);
}

/* Then that one need not be waited for. */
bool
mgrepl_ddl_is_vacuumed(Oid table)
{
	LOCKTAG		tag;
	VirtualTransactionId *holders;
	int			n;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, table);
	holders = GetLockConflicts(&tag, ShareUpdateExclusiveLock, &n);
	for (int i = 0; i < n; i++)
	{
		PGPROC	   *proc = MgHolder(holders[i]);

		if (proc != NULL && (proc->statusFlags & PROC_IN_VACUUM) != 0)
			return true;
	}
	return false;
}

bool
mgrepl_ddl_keep_reindex_off(Oid table)
{
	if (mgrepl_try_lock_relation(table, ShareUpdateExclusiveLock))
		return true;
	if (mgrepl_ddl_is_vacuumed(table))
		return false;
	LockRelationOid(table, ShareUpdateExclusiveLock);
	return true;
}

void
mgrepl_ddl_drop_left_over(Oid table, LOCKMODE mode)
{
	List	   *indexes;
	ListCell   *lc;

	if (get_rel_persistence(table) == RELPERSISTENCE_TEMP)
		return;					/* nothing is remade there beside others; and who truncates a parent locks no other session's heirs */
	if (mode != NoLock)
		LockRelationOid(table, mode);
	if (left_over_of(table) == NIL)
		return;

	/* One that is under way ends here.  The origin's statement may only read the table, beside prepared writers. */
	(void) mgrepl_beside_prepared_lock_for_index(table, AccessExclusiveLock);
	indexes = left_over_of(table);
	foreach(lc, indexes)
	{
		(void) mgrepl_beside_prepared_lock_for_index(lfirst_oid(lc), AccessExclusiveLock);
		drop(lfirst_oid(lc));
	}
	CommandCounterIncrement();
}

/* As a procedure's ROLLBACK ends a transaction below a running portal. */
void
mgrepl_ddl_reindex_failed(void)
{
	bool		made_way = mgrepl_bfabort_doomed();
	ErrorData  *error;

	MemoryContextSwitchTo(PortalContext);
	error = mgrepl_catch_error();
	AbortCurrentTransaction();
	clean_up();
	StartTransactionCommand();
	MemoryContextSwitchTo(PortalContext);
	if (!made_way)
		ReThrowError(error);
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("canceling REINDEX CONCURRENTLY due to a conflicting statement on another node"),
			 errhint("Retry the statement."),
			 mgrepl_errfinal()));
}
