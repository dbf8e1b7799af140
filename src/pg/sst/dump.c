/*
 * pg/sst/dump.c - see dump.h.
 *
 * How the donor knows the seqno of a snapshot: by taking a place in the order for
 * it.  export_snapshot() sends a message, as mgrepl.mark() does; in the turn of
 * its seqno s everything below s is committed and visible here, nothing above s
 * can become so before the turn is passed on, and s itself changes nothing.  What
 * GetSnapshotData sees then is the data at s - 1, under any load, and others wait
 * for it as long as for a commit.
 *
 * Rejected: to hold back publishing until all that is published is committed, and
 * to take the snapshot then.  It needs retries under load and a deadline in shared
 * memory for an asker that dies.
 *
 * TRUNCATE and statements that rewrite a table do not keep to snapshots: one that
 * comes between the snapshot and pg_dump's lock would give an empty table.  So all
 * tables of the snapshot are locked here, behind it, and one that has other files
 * by then, or is gone, is an error.  From there on such a statement of another node
 * rolls this session's transaction back (pg/conflict/bfabort.h), which ends the transfer.
 * So does one that renames anything: two schemas or labels that exchange their names
 * would exchange their rows in the dump (pg/writeset/names.h).
 *
 * How the joiner adopts a position: the session's replication origin goes into the
 * commit record of the transaction that loads the rows.  replorigin_advance() would
 * write WAL that no rollback takes back.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_class.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "replication/origin.h"
#include "storage/latch.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"

#include "pg/catalog/ddl_differ.h"
#include "pg/ddl/plan/replicated_database.h"
#include "pg/node/branch.h"
#include "pg/node/database_map.h"
#include "pg/node/donor.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/node/position.h"
#include "pg/node/prepared_list.h"
#include "pg/node/shmem.h"
#include "pg/node/transfer.h"
#include "pg/node/upgrade.h"
#include "pg/patch/wide_snapshot.h"
#include "pg/sst/dump.h"
#include "pg/sst/sst.h"
#include "pg/submit/message.h"
#include "pg/util/as_owner.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/names.h"
#include "pg/writeset/open_writeset.h"

#define WRITERS_WAIT_MS	10000
#define WRITERS_POLL_MS	50

PG_FUNCTION_INFO_V1(mgrepl_export_snapshot);
PG_FUNCTION_INFO_V1(mgrepl_adopt_position);

/* ----------------------------------------------------------------- the donor */

static Snapshot taken = NULL;
static bool left_out = false;	/* there is what no dump holds */

/* In the turn: whoever is next waits for this. */
static void
take_snapshot(uint64 seqno)
{
	taken = RegisterSnapshot(GetLatestSnapshot());
	left_out = mgrepl_prepared_any();
}

typedef struct DumpedTable
{
	Oid			oid;
	Oid			filenode;
	int16		natts;
	NameData	name;
} DumpedTable;

static List *
tables_of(Snapshot snapshot)
{
	Relation	class = table_open(RelationRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(class, InvalidOid, false, snapshot, 0, NULL);
	HeapTuple	tuple;
	List	   *tables = NIL;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_class form = (Form_pg_class) GETSTRUCT(tuple);
		DumpedTable *t;

		if (form->oid < FirstNormalObjectId || form->relpersistence != RELPERSISTENCE_PERMANENT ||
			(form->relkind != RELKIND_RELATION && form->relkind != RELKIND_PARTITIONED_TABLE &&
			 form->relkind != RELKIND_MATVIEW))
			continue;
		t = palloc(sizeof(*t));
		t->oid = form->oid;
		t->filenode = form->relfilenode;
		t->natts = form->relnatts;
		t->name = form->relname;
		tables = lappend(tables, t);
	}
	systable_endscan(scan);
	table_close(class, AccessShareLock);
	return tables;
}

static void
lock_tables(List *tables)
{
	ListCell   *lc;

	foreach(lc, tables)
	{
		DumpedTable *t = lfirst(lc);
		HeapTuple	tuple;
		bool		same = false;

		LockRelationOid(t->oid, AccessShareLock);
		tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(t->oid));
		if (HeapTupleIsValid(tuple))
		{
			Form_pg_class form = (Form_pg_class) GETSTRUCT(tuple);

			same = form->relfilenode == t->filenode && form->relnatts == t->natts;
			ReleaseSysCache(tuple);
		}
		if (!same)
			ereport(ERROR,
					(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					 errmsg("table \"%s\" was changed while the snapshot was exported", NameStr(t->name)),
					 errhint("Try again."),
					 mgrepl_errfinal()));
	}
}

/*
 * pg_dump leaves out what a table has inherited, so the copy has it in front of what is
 * its own.  A column that its parent got later is behind that here.
 */
static const char misplaced_sql[] =
	"SELECT a.attrelid::pg_catalog.regclass::pg_catalog.text"
	" FROM pg_catalog.pg_attribute AS a JOIN pg_catalog.pg_class AS c ON c.oid = a.attrelid,"
	" LATERAL (SELECT pg_catalog.min(ARRAY[i.inhseqno::pg_catalog.int4, p.attnum]) AS inherited"
	"  FROM pg_catalog.pg_inherits AS i JOIN pg_catalog.pg_attribute AS p ON p.attrelid = i.inhparent"
	"  WHERE i.inhrelid = c.oid AND p.attname = a.attname AND p.attnum > 0 AND NOT p.attisdropped) AS place"
	" WHERE c.relkind IN ('r', 'f') AND NOT c.relispartition AND a.attnum > 0 AND NOT a.attisdropped"
	"  AND EXISTS (SELECT FROM pg_catalog.pg_inherits WHERE inhrelid = c.oid)"
	" GROUP BY a.attrelid HAVING pg_catalog.array_agg(a.attnum ORDER BY a.attnum)"
	"  <> pg_catalog.array_agg(a.attnum ORDER BY place.inherited NULLS LAST, a.attnum)";

static void
refuse_misplaced_columns(void)
{
	SPI_connect();
	if (SPI_execute(misplaced_sql, true, 1) != SPI_OK_SELECT)
		elog(ERROR, "mgrepl: could not read the column order");
	if (SPI_processed > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("a dump would change the column order of table \"%s\"",
						SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1)),
				 errdetail("A column was added to its parent after the table had columns of its own."),
				 errhint("Join the node with mgrepl.sst_method = 'basebackup'.")));
	SPI_finish();
}

/* A copy of files has the same numbers of types and labels, and so the same rows in each partition.  A dump has not. */
static void
refuse_numbered_key(void *arg)
{
	const DumpedTable *t = arg;
	Oid			type = mgrepl_differ_type_without_place(t->oid);

	if (OidIsValid(type))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("a dump would assign rows of table \"%s\" to different partitions", NameStr(t->name)),
				 errdetail("The partition for a value of type %s depends on OIDs, which differ between servers.", format_type_be(type)),
				 errhint("Join the node with mgrepl.sst_method = 'basebackup'.")));
}

/* Reading a partition key simplifies its expressions, which can call the owner's functions. */
static void
refuse_numbered_partitions(List *tables)
{
	ListCell   *lc;

	foreach(lc, tables)
	{
		DumpedTable *t = lfirst(lc);

		if (get_rel_relkind(t->oid) == RELKIND_PARTITIONED_TABLE)
			mgrepl_as_owner(t->oid, refuse_numbered_key, t);
	}
}

void
mgrepl_dump_hold_tables(Snapshot snapshot)
{
	List	   *tables = tables_of(snapshot);

	lock_tables(tables);
	refuse_numbered_partitions(tables);
	refuse_misplaced_columns();
}

/* export_snapshot(OUT snapshot text, OUT gtid text, OUT epoch bigint): for pg_dump --snapshot, as long as this transaction lives */
Datum
mgrepl_export_snapshot(PG_FUNCTION_ARGS)
{
	static const uint8 body[] = {MG_MESSAGE_PLACE};
	MgMessage	message = {.type = MG_EVENT_MESSAGE,.body = body,.len = sizeof(body),.at_turn = take_snapshot};
	TupleDesc	tupdesc;
	Datum		values[3];
	bool		nulls[3] = {false, false, false};
	mg_gtid		position;
	uint64		seqno = 0;

	mgrepl_require_main_database();
	if (get_call_result_type(fcinfo, NULL, &tupdesc) != TYPEFUNC_COMPOSITE || tupdesc->natts != 3)
		elog(ERROR, "mgrepl: unexpected result type of mgrepl.export_snapshot()");
	if (!mgrepl_donor_is_me())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this session is not a donor session"),
				 errhint("Call mgrepl.donate() in this session first, so that the writeset log is retained.")));
	if (!IsTransactionBlock() || IsSubTransaction() || mgrepl_capture_pending())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("mgrepl.export_snapshot() must be called in a transaction block that has changed nothing"),
				 errhint("Run BEGIN first. The snapshot can be used until COMMIT.")));

	if (!mgrepl_position_read(&position))
		elog(ERROR, "mgrepl: donor has no position");

	/* A prepared transaction may have renamed something, and is not waited for. */
	taken = NULL;
	left_out = mgrepl_prepared_any();
	if (!left_out)
	{
		if (mgrepl_database_list() != NIL)
			mgrepl_wide_snapshot_enable();
		mgrepl_names_keep_all();
		seqno = mgrepl_commit_message(&message);
	}
	if (left_out)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot transfer a dump while prepared transactions exist"),
				 errhint("Finish the transactions shown in pg_prepared_xacts, or join the node with mgrepl.sst_method = 'basebackup'.")));
	mgrepl_dump_hold_tables(taken);
	values[0] = CStringGetTextDatum(ExportSnapshot(taken));
	values[1] = CStringGetTextDatum(mgrepl_position_text(seqno - 1));
	values[2] = Int64GetDatum((int64) mgrepl_position_epoch(&position.uuid));
	UnregisterSnapshot(taken);
	taken = NULL;
	PG_RETURN_DATUM(HeapTupleGetDatum(heap_form_tuple(BlessTupleDesc(tupdesc), values, nulls)));
}

/* ------------------------------------------- the joiner: what it is loaded into */

/*
 * One row of a query in a transaction of its own, palloc'd in the caller's context;
 * NULL if there is none.
 */
static char **
one_row(const char *sql, int n)
{
	MemoryContext caller = CurrentMemoryContext;
	char	  **row = NULL;

	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	SPI_connect();
	if (SPI_execute(sql, true, 1) != SPI_OK_SELECT)
		elog(ERROR, "mgrepl: could not read this server's catalogs");
	if (SPI_processed > 0)
	{
		row = MemoryContextAllocZero(caller, n * sizeof(char *));
		for (int i = 0; i < n; i++)
		{
			char	   *value = SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, i + 1);

			row[i] = MemoryContextStrdup(caller, value != NULL ? value : "");
		}
	}
	SPI_finish();
	PopActiveSnapshot();
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
	return row;
}

static const char writer_sql[] =
	"SELECT 'the session with process id ' || pid::text FROM pg_catalog.pg_stat_activity"
	" WHERE datname = pg_catalog.current_database() AND backend_xid IS NOT NULL AND backend_type <> 'autovacuum worker'"
	" UNION ALL SELECT 'the prepared transaction \"' || gid || '\"' FROM pg_catalog.pg_prepared_xacts"
	" WHERE database = pg_catalog.current_database()";

/* Not of PostgreSQL, not of an extension, not temporary. */
static const char object_sql[] =
	"SELECT pg_catalog.pg_describe_object(o.class, o.id, 0) FROM ("
	" SELECT 'pg_catalog.pg_class'::pg_catalog.regclass AS class, oid AS id, 1 AS rank FROM pg_catalog.pg_class"
	"  WHERE relkind IN ('r', 'p', 'v', 'm', 'f', 'S', 'c') AND relpersistence <> 't'"
	" UNION ALL SELECT 'pg_catalog.pg_largeobject'::pg_catalog.regclass, oid, 0 FROM pg_catalog.pg_largeobject_metadata"
	" UNION ALL SELECT 'pg_catalog.pg_proc'::pg_catalog.regclass, oid, 2 FROM pg_catalog.pg_proc"
	" UNION ALL SELECT 'pg_catalog.pg_type'::pg_catalog.regclass, oid, 2 FROM pg_catalog.pg_type WHERE typtype IN ('e', 'd', 'r')"
	" UNION ALL SELECT 'pg_catalog.pg_namespace'::pg_catalog.regclass, oid, 3 FROM pg_catalog.pg_namespace"
	"  WHERE nspname <> 'mgrepl' AND nspname !~ '^pg_') AS o"
	" WHERE (o.id >= 16384 OR o.rank = 0) AND NOT EXISTS (SELECT FROM pg_catalog.pg_depend AS d"
	"  WHERE d.classid = o.class AND d.objid = o.id AND d.deptype = 'e')"
	" ORDER BY o.rank, o.id";

static const char here_sql[] =
	"SELECT pg_catalog.pg_encoding_to_char(encoding), datcollate, datctype,"
	" CASE datlocprovider WHEN 'c' THEN 'libc' WHEN 'i' THEN 'icu' ELSE 'builtin' END,"
	" (SELECT rolname FROM pg_catalog.pg_authid WHERE oid = 10)"
	" FROM pg_catalog.pg_database WHERE datname = pg_catalog.current_database()";

/* An interrupted bootstrap or transfer can have recorded databases as replicated. */
static void
forget_databases(void)
{
	MemoryContext caller = CurrentMemoryContext;
	ListCell   *cell;

	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	foreach(cell, mgrepl_database_list())
	{
		Oid			database = ((const MgDatabase *) lfirst(cell))->oid;

		mgrepl_database_evict_all(database);	/* a session remembers the number */
		mgrepl_database_map_remove(database);
	}
	PopActiveSnapshot();
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
}

bool
mgrepl_dump_prepare(mg_trouble *trouble)
{
	TimestampTz end = TimestampTzPlusMilliseconds(GetCurrentTimestamp(), WRITERS_WAIT_MS);
	char	  **row;
	mg_gtid		position;
	bool		clustered;

	memset(trouble, 0, sizeof(*trouble));
	while ((row = one_row(writer_sql, 1)) != NULL)
	{
		if (GetCurrentTimestamp() >= end)
		{
			snprintf(trouble->error, sizeof(trouble->error), "%s has written to the database and has not ended", row[0]);
			strlcpy(trouble->hint, "End that transaction, then join again.", sizeof(trouble->hint));
			return false;
		}
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, WRITERS_POLL_MS, MgWaitEvent(SESSION));
		ResetLatch(MyLatch);
		mgrepl_sst_check();
	}
	StartTransactionCommand();
	clustered = mgrepl_position_read(&position);
	CommitTransactionCommand();
	if (clustered)
	{
		strlcpy(trouble->error, "this server's data belongs to a cluster, but a dump can only be loaded into an empty database",
				sizeof(trouble->error));
		strlcpy(trouble->hint, "Use mgrepl.sst_method = 'basebackup', or a new server.", sizeof(trouble->hint));
		return false;
	}
	if ((row = one_row(object_sql, 1)) != NULL)
	{
		snprintf(trouble->error, sizeof(trouble->error),
				 "the database \"%s\" of this server is not empty (%s), but a dump can only be loaded into an empty database", mgrepl_database, row[0]);
		strlcpy(trouble->hint, "Drop the objects in the database, or use mgrepl.sst_method = 'basebackup', which replaces it.", sizeof(trouble->hint));
		return false;
	}
	forget_databases();
	row = one_row(here_sql, 5);
	if (row == NULL)
		elog(ERROR, "mgrepl: could not read the database's properties");
	strlcpy(mgrepl_dump_here.encoding, row[0], sizeof(mgrepl_dump_here.encoding));
	strlcpy(mgrepl_dump_here.collate, row[1], sizeof(mgrepl_dump_here.collate));
	strlcpy(mgrepl_dump_here.ctype, row[2], sizeof(mgrepl_dump_here.ctype));
	strlcpy(mgrepl_dump_here.provider, row[3], sizeof(mgrepl_dump_here.provider));
	strlcpy(mgrepl_dump_here.superuser, row[4], sizeof(mgrepl_dump_here.superuser));
	return true;
}

/* ------------------------------------------------- the joiner: the position */

static bool adopts = false;		/* this transaction */

/* "uuid:seqno" */
static bool
parse_gtid(const char *text, mg_gtid *gtid)
{
	char		uuid[MG_UUID_TEXT_BYTES];
	const char *colon = strchr(text, ':');
	char	   *end;

	if (colon == NULL || colon - text != sizeof(uuid) - 1 || colon[1] < '1' || colon[1] > '9')
		return false;
	strlcpy(uuid, text, sizeof(uuid));
	errno = 0;
	gtid->seqno = strtoull(colon + 1, &end, 10);
	return errno == 0 && *end == '\0' && mg_uuid_parse(uuid, &gtid->uuid) == MG_OK;
}

static MgTransfer *
transfer(void)
{
	return &mgrepl_shared->transfer;
}

/* adopt_position(gtid text): the data that this transaction loads is the cluster's at that position */
Datum
mgrepl_adopt_position(PG_FUNCTION_ARGS)
{
	char	   *position = text_to_cstring(PG_GETARG_TEXT_PP(0));
	mg_gtid		gtid;
	mg_gtid		found;

	mgrepl_require_main_database();
	if (pg_atomic_read_u32(&mgrepl_shared->clustered) != MG_CLUSTERED_NO || mgrepl_position_read(&found))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this server's data already belongs to a cluster"),
				 errhint("Only an empty server that joins with mgrepl.sst_method = 'dump' can adopt a position.")));
	if (mgrepl_transfer_stage() != MG_TRANSFER_COPYING || !mgrepl_sst_is_logical())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("no dump is being loaded into this server"),
				 errhint("This function is intended for mgrepl-sst-dump. Set mgrepl.sst_method = 'dump' and call mgrepl.join().")));
	if (!IsTransactionBlock() || IsSubTransaction() || adopts)
		ereport(ERROR,
				(errcode(ERRCODE_NO_ACTIVE_SQL_TRANSACTION),
				 errmsg("mgrepl.adopt_position() must be called once, in the transaction block that loads the data"),
				 errhint("Run BEGIN, load the data, call the function, and then run COMMIT.")));
	if (!parse_gtid(position, &gtid))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("\"%s\" is not a valid position", position),
				 errhint("Specify the uuid:seqno value that mgrepl.export_snapshot() returned on the donor.")));
	mgrepl_position_create(&gtid.uuid);
	mgrepl_upgrade_check_extension();	/* sets the data format */
	mgrepl_branch_write(&mgrepl_shared->transfer.branch, NULL);
	mgrepl_position_enter(gtid.seqno);
	adopts = true;
	PG_RETURN_VOID();
}

/*
 * Announced before the look: either this sees that the transfer has ended, or the
 * provider sees this.
 */
void
mgrepl_dump_pre_commit(void)
{
	if (!adopts)
		return;
	pg_atomic_write_u32(&transfer()->adopting, MG_ADOPTING_COMMITS);
	pg_memory_barrier();
	if (mgrepl_transfer_stage() != MG_TRANSFER_COPYING)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the state transfer ended before the dump was completely loaded"),
				 errhint("No data was kept. See mgrepl.transfer_progress, then join again.")));
}

void
mgrepl_dump_xact_end(bool is_commit)
{
	if (!adopts)
		return;
	adopts = false;
	mgrepl_position_leave();
	pg_atomic_write_u32(&transfer()->adopting, is_commit ? MG_ADOPTING_DONE : MG_ADOPTING_NO);
}
