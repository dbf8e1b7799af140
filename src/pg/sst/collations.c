/*
 * pg/sst/collations.c - see collations.h.
 *
 * Each index is rebuilt in its own transaction, because one transaction would need disk space and
 * locks for all of them.  So the indexes are of two versions for a while, and the catalogs then
 * record INCOMPLETE, which commits with the first index.  With the old version still recorded, a
 * return to the old operating system would go unnoticed.
 *
 * The catalogs are written directly.  ALTER ... REFRESH VERSION cannot record INCOMPLETE, and
 * refuses a collation that has no version yet.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_database.h"
#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/conflict/beside_prepared.h"
#include "pg/ddl/plan/databases.h"
#include "pg/ddl/reconcile/reindex.h"
#include "pg/sst/collations.h"
#include "pg/sst/owner_settings.h"
#include "pg/util/catalog_write.h"
#include "pg/util/compat.h"
#include "pg/util/session.h"
#include "sst/stale.h"

#define INCOMPLETE		"(incomplete rebuild)"
#define LOCK_TIMEOUT	"60s"

/* initdb imports hundreds of ICU collations.  Of the unused ones, one per version is opened. */
static const char any_stale_sql[] =
MG_STALE("collprovider <> 'i' OR oid < 12000"
		 " OR oid IN (SELECT refobjid FROM pg_depend WHERE refclassid = 'pg_collation'::regclass)"
		 " OR oid IN (SELECT min(oid) FROM pg_collation WHERE collprovider = 'i'"
		 " GROUP BY collversion)");

static const char all_stale_sql[] = MG_STALE("true");

/* Those that call functions come first, so that a failure usually leaves all indexes unchanged. */
static const char valid_indexes_sql[] =
MG_WITH_STALE MG_AFFECTED_INDEXES
" AND indisvalid ORDER BY indexprs IS NULL AND indpred IS NULL, 1";

static const char unfinished_indexes_sql[] =
MG_WITH_STALE MG_AFFECTED_INDEXES " AND NOT indisvalid AND indisready";

/* Equality and hash values depend on the version only for a nondeterministic collation. */
static const char partitions_sql[] =
MG_WITH_STALE "SELECT DISTINCT c.oid FROM stale, pg_partitioned_table JOIN pg_class p"
" ON p.oid = partrelid AND p.relpersistence <> 't',"
" pg_partition_tree(partrelid) t JOIN pg_class c ON c.oid = t.relid"
" WHERE c.relkind = 'r' AND partcollation::oid[] && oids AND (partstrat = 'r' OR EXISTS"
" (SELECT FROM pg_collation WHERE oid = ANY (partcollation::oid[]) AND NOT collisdeterministic))";

static void
begin(void)
{
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
}

static void
commit(void)
{
	PopActiveSnapshot();
	CommitTransactionCommand();
}

/* Runs a query of one column in a transaction of its own.  The list is in TopMemoryContext. */
static List *
query_oids(const char *sql)
{
	List	   *oids = NIL;
	bool		is_null;

	begin();
	if (SPI_connect() != SPI_OK_CONNECT || SPI_execute(sql, true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read the collation versions");
	MemoryContextSwitchTo(TopMemoryContext);
	for (uint64 i = 0; i < SPI_processed; i++)
		oids = lappend_oid(oids, DatumGetObjectId(SPI_getbinval(SPI_tuptable->vals[i],
																SPI_tuptable->tupdesc, 1,
																&is_null)));
	SPI_finish();
	commit();
	return oids;
}

bool
mgrepl_collations_are_stale(void)
{
	return query_oids(any_stale_sql) != NIL;
}

/* ---- checks that change nothing ---- */

void
mgrepl_collations_refuse_stale_indexes(void)
{
	begin();
	if (SPI_connect() != SPI_OK_CONNECT ||
		SPI_execute(MG_STALE_OBSTACLE_SQL, true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read the collation versions");
	if (SPI_processed > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("%s", SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1)),
				 errhint("%s", SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 2))));
	SPI_finish();
	commit();
}

/* The end of such a transaction is a writeset, which the node applies only after its start. */
static void
refuse_if_prepared(Oid index)
{
	if (mgrepl_beside_prepared_is_locked(IndexGetRelation(index, false), ShareLock) ||
		mgrepl_beside_prepared_is_locked(index, AccessExclusiveLock))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("a prepared transaction locks index \"%s\"", get_rel_name(index)),
				 errhint("Finish it on another member. If this node still waits, rebuild it.")));
}

static void
scan_partition(Oid relid)
{
	Relation	table = table_open(relid, AccessShareLock);
	EState	   *estate = CreateExecutorState();
	ResultRelInfo *info = makeNode(ResultRelInfo);
	TupleTableSlot *row = table_slot_create(table, NULL);
	TableScanDesc scan = MgBeginScan(table, GetActiveSnapshot(), 0, NULL);

	InitResultRelInfo(info, table, 0, NULL, 0);
	while (table_scan_getnextslot(scan, ForwardScanDirection, row))
	{
		CHECK_FOR_INTERRUPTS();
		if (!ExecPartitionCheck(info, row, estate, false))
			ereport(ERROR,
					(errcode(ERRCODE_CHECK_VIOLATION),
					 errmsg("partition \"%s\" has rows that now sort outside its bounds",
							RelationGetRelationName(table)),
					 errhint("Repartition with COLLATE \"C\" on a member, then rebuild this "
							 "node.")));
		ResetPerTupleExprContext(estate);
	}
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(row);
	FreeExecutorState(estate);
	table_close(table, NoLock);
}

/* The partition key can call a user's functions. */
static void
check_partition(Oid relid)
{
	mgrepl_with_owner_settings(scan_partition, relid);
}

/* ---- changes ---- */

static void
record_version(Oid collation, Datum version)
{
	int			column = Anum_pg_collation_collversion;
	bool		is_null = false;
	Relation	catalog;
	HeapTuple	row;

	if (collation == DEFAULT_COLLATION_OID)
	{
		MgDatabaseChange change = {Anum_pg_database_datcollversion, version, false};

		mgrepl_database_change(MyDatabaseId, &change, 1);
		return;
	}
	catalog = table_open(CollationRelationId, RowExclusiveLock);
	row = SearchSysCacheCopy1(COLLOID, ObjectIdGetDatum(collation));
	if (!HeapTupleIsValid(row))
		elog(ERROR, "cache lookup failed for collation %u", collation);
	mgrepl_catalog_update(catalog, &row->t_self,
						  heap_modify_tuple_by_cols(row, RelationGetDescr(catalog), 1, &column,
												 &version, &is_null));
	table_close(catalog, NoLock);
}

static Datum
actual_version(Oid collation)
{
	if (collation == DEFAULT_COLLATION_OID)
		return DirectFunctionCall1(pg_database_collation_actual_version,
								   ObjectIdGetDatum(MyDatabaseId));
	return DirectFunctionCall1(pg_collation_actual_version, ObjectIdGetDatum(collation));
}

static void
record_versions(List *collations, bool is_complete)
{
	ListCell   *cell;

	foreach(cell, collations)
		record_version(lfirst_oid(cell), is_complete ? actual_version(lfirst_oid(cell)) :
					   CStringGetTextDatum(INCOMPLETE));
}

/* An index that an administrator has dropped meanwhile is skipped. */
static void
rebuild_index(Oid index)
{
	Oid			table = IndexGetRelation(index, true);

	if (!OidIsValid(table))
		return;
	LockRelationOid(table, ShareLock);
	if (SearchSysCacheExists1(RELOID, ObjectIdGetDatum(index)))
		MgReindexIndex(index);
}

static void
run_for_each(List *oids, void (*step) (Oid))
{
	ListCell   *cell;

	foreach(cell, oids)
	{
		begin();
		step(lfirst_oid(cell));
		commit();
	}
}

/* REINDEX would make it valid on this node alone.  The last step of its CREATE INDEX builds it. */
static void
abandon_index(Oid index)
{
	mgrepl_index_mark(index, false, false, false);
}

void
mgrepl_collations_refresh(Oid first, MgReindexProgress progress)
{
	List	   *stale;
	List	   *indexes;
	List	   *unfinished;
	ListCell   *cell;

	mgrepl_session_override("mgrepl.replicate", "off");
	mgrepl_session_override("mgrepl.dirty_reads", "on");
	mgrepl_session_override("lock_timeout", LOCK_TIMEOUT);

	stale = query_oids(all_stale_sql);
	if (stale == NIL)
		return;
	indexes = query_oids(valid_indexes_sql);
	unfinished = query_oids(unfinished_indexes_sql);
	if (list_member_oid(indexes, first))
		indexes = lcons_oid(first, list_delete_oid(indexes, first));
	run_for_each(indexes, refuse_if_prepared);
	run_for_each(query_oids(partitions_sql), check_partition);

	foreach(cell, indexes)
	{
		begin();
		progress(lfirst_oid(cell), foreach_current_index(cell), list_length(indexes));
		mgrepl_with_owner_settings(rebuild_index, lfirst_oid(cell));
		if (foreach_current_index(cell) == 0)
			record_versions(stale, false);
		commit();
	}
	run_for_each(unfinished, abandon_index);
	begin();
	record_versions(stale, true);
	commit();
	ereport(LOG,
			(errmsg("mgrepl: recorded new collation versions: collations=%d rebuilt_indexes=%d",
					list_length(stale), list_length(indexes))));
}
