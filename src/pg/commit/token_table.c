/*
 * pg/commit/token_table.c - see token_table.h.
 *
 * The header is a row of the same table, so that TRUNCATE or an unqualified DELETE disables the
 * tokens instead of making committed transactions look aborted.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_type.h"
#include "commands/trigger.h"
#include "executor/executor.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/commit/prepared.h"
#include "pg/commit/token_table.h"
#include "pg/util/compat.h"
#include "pg/writeset/open_writeset.h"

#define TOKEN_RELATION	TOKEN_SCHEMA "." TOKEN_TABLE

/* The header's key is this and the cluster's UUID. */
#define HEADER_SEQNO	(-1)

#define PRUNE_BATCH		5000

enum
{
	COLUMN_SEQNO = 1,
	COLUMN_ID,
	COLUMN_HORIZON,
	COLUMN_RETENTION
};

static const Oid column_types[] = {INT8OID, UUIDOID, INT8OID, INT8OID};

/* $1: cluster, $2: committed seqno, $3: batch size.  Returns the number of deleted rows, if any. */
static const char *const prune_sql =
	"WITH gone AS (DELETE FROM " TOKEN_RELATION " WHERE ctid = ANY (ARRAY("
	"  SELECT ctid FROM " TOKEN_RELATION " WHERE seqno >= 0 AND seqno < $2 - ("
	"    SELECT retention FROM " TOKEN_RELATION " WHERE seqno = -1 AND id = $1)"
	"  ORDER BY seqno LIMIT $3)) RETURNING seqno) "
	"UPDATE " TOKEN_RELATION " SET horizon = greatest(horizon, (SELECT max(seqno) + 1 FROM gone))"
	" WHERE seqno = -1 AND id = $1 AND EXISTS (SELECT FROM gone)"
	" RETURNING (SELECT count(*) FROM gone)";

static void
raise_disabled(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("commit tokens are not enabled in this database"),
			 errhint("An administrator can call mgrepl.enable_commit_tokens().")));
}

/* Another owner could forge outcomes, and run code as every role that takes a token. */
static bool
is_genuine(Relation table)
{
	TupleDesc	desc = RelationGetDescr(table);

	if (table->rd_rel->relkind != RELKIND_RELATION || !superuser_arg(table->rd_rel->relowner) ||
		desc->natts != lengthof(column_types) || !OidIsValid(MgPrimaryKeyIndex(table)))
		return false;
	for (int i = 0; i < desc->natts; i++)
		if (TupleDescAttr(desc, i)->atttypid != column_types[i])
			return false;
	return true;
}

static Relation
open_table(LOCKMODE mode)
{
	Oid			schema = GetSysCacheOid1(NAMESPACENAME, Anum_pg_namespace_oid,
										 CStringGetDatum(TOKEN_SCHEMA));
	Relation	table = NULL;
	Oid			relid = get_relname_relid(TOKEN_TABLE, schema);

	if (OidIsValid(relid))
		table = try_table_open(relid, mode);
	if (table == NULL)
		raise_disabled();
	else if (!is_genuine(table))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table %s was altered or is not owned by a superuser", TOKEN_RELATION),
				 errhint("Drop schema %s, then call mgrepl.enable_commit_tokens().",
						 TOKEN_SCHEMA)));
	return table;
}

/*
 * Returns true if the snapshot sees this row, and sets *horizon from it.  The scan itself uses
 * SnapshotAny, because a SERIALIZABLE transaction would take predicate locks for an MVCC snapshot.
 */
static bool
find_row(Relation table, int64 seqno, const mg_uuid *id, Snapshot snapshot, uint64 *horizon)
{
	ScanKeyData keys[2];
	SysScanDesc scan;
	bool		found = false;

	ScanKeyInit(&keys[0], COLUMN_SEQNO, BTEqualStrategyNumber, F_INT8EQ, Int64GetDatum(seqno));
	ScanKeyInit(&keys[1], COLUMN_ID, BTEqualStrategyNumber, F_UUID_EQ, PointerGetDatum(id));
	scan = systable_beginscan(table, MgPrimaryKeyIndex(table), true, SnapshotAny, 2, keys);
	while (!found && HeapTupleIsValid(systable_getnext(scan)))
		found = table_tuple_satisfies_snapshot(table, scan->slot, snapshot);
	if (found && horizon != NULL)
	{
		bool		isnull;
		Datum		value = slot_getattr(scan->slot, COLUMN_HORIZON, &isnull);

		found = !isnull;
		*horizon = isnull ? 0 : (uint64) DatumGetInt64(value);
	}
	systable_endscan(scan);
	return found;
}

static uint64
read_horizon(Relation table, const mg_uuid *cluster, Snapshot snapshot)
{
	uint64		horizon = 0;

	if (!find_row(table, HEADER_SEQNO, cluster, snapshot, &horizon))
		raise_disabled();
	return horizon;
}

uint64
mgrepl_token_table_horizon(const mg_uuid *cluster)
{
	Relation	table = open_table(AccessShareLock);
	Snapshot	latest = RegisterSnapshot(GetLatestSnapshot());
	uint64		horizon = read_horizon(table, cluster, latest);

	UnregisterSnapshot(latest);
	table_close(table, AccessShareLock);
	return horizon;
}

MgTokenRow
mgrepl_token_table_find(const MgToken *token, Snapshot snapshot)
{
	Snapshot	held = RegisterSnapshot(snapshot);
	Relation	table = open_table(AccessShareLock);
	MgTokenRow	row = MG_TOKEN_PRESENT;

	if (!find_row(table, (int64) token->seqno, &token->id, held, NULL))
		row = token->seqno < read_horizon(table, &token->cluster, held) ?
			MG_TOKEN_EXPIRED : MG_TOKEN_ABSENT;
	table_close(table, AccessShareLock);
	UnregisterSnapshot(held);
	return row;
}

bool
mgrepl_token_table_is_prepared(const MgToken *token)
{
	Relation	table = open_table(AccessShareLock);
	SnapshotData dirty = {.snapshot_type = SNAPSHOT_DIRTY};
	bool		found = find_row(table, (int64) token->seqno, &token->id, &dirty, NULL);

	table_close(table, AccessShareLock);
	return found && mgrepl_prepared_is(dirty.xmin);
}

void
mgrepl_token_table_insert(const MgToken *token)
{
	Relation	table = open_table(RowExclusiveLock);
	EState	   *estate = CreateExecutorState();
	ResultRelInfo *target = makeNode(ResultRelInfo);
	TupleTableSlot *row = table_slot_create(table, &estate->es_tupleTable);
	uint64		captured = mgrepl_open.rows;

	memset(row->tts_isnull, true, lengthof(column_types) * sizeof(bool));
	row->tts_values[COLUMN_SEQNO - 1] = Int64GetDatum((int64) token->seqno);
	row->tts_values[COLUMN_ID - 1] = PointerGetDatum(&token->id);
	row->tts_isnull[COLUMN_SEQNO - 1] = row->tts_isnull[COLUMN_ID - 1] = false;
	ExecStoreVirtualTuple(row);

	PushActiveSnapshot(GetTransactionSnapshot());
	estate->es_output_cid = GetCurrentCommandId(true);
	InitResultRelInfo(target, table, 0, NULL, 0);
	estate->es_opened_result_relations = list_make1(target);
	ExecOpenIndices(target, false);
	AfterTriggerBeginQuery();
	ExecSimpleRelationInsert(target, estate, row);
	AfterTriggerEndQuery(estate);
	ExecResetTupleTable(estate->es_tupleTable, false);
	ExecCloseResultRelations(estate);
	FreeExecutorState(estate);
	PopActiveSnapshot();
	table_close(table, NoLock);

	if (mgrepl_open.rows == captured)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("could not replicate the commit token of this transaction"),
				 errhint("mgrepl.replicate must be on at COMMIT, and table %s must be logged.",
						 TOKEN_RELATION)));
}

bool
mgrepl_token_table_prune(const mg_uuid *cluster, uint64 at_seqno)
{
	Oid			types[] = {UUIDOID, INT8OID, INT8OID};
	Datum		values[] = {PointerGetDatum(cluster),
		Int64GetDatum((int64) at_seqno), Int64GetDatum(PRUNE_BATCH)};
	bool		isnull;
	bool		more;

	table_close(open_table(RowExclusiveLock), NoLock);
	PushActiveSnapshot(GetTransactionSnapshot());
	if (SPI_connect() != SPI_OK_CONNECT ||
		SPI_execute_with_args(prune_sql, lengthof(types), types, values, NULL, false, 0) < 0)
		elog(ERROR, "could not delete from table %s", TOKEN_RELATION);
	more = SPI_processed > 0 &&
		DatumGetInt64(SPI_getbinval(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1, &isnull)) ==
		PRUNE_BATCH;
	SPI_finish();
	PopActiveSnapshot();
	return more;
}
