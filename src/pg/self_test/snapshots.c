/*
 * pg/self_test/snapshots.c - probes for the start of a statement, and for snapshots.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_class.h"
#include "commands/dbcommands.h"
#include "executor/executor.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "storage/predicate.h"
#include "storage/procarray.h"
#include "tcop/tcopprot.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/node/shmem.h"
#include "pg/patch/snapshots.h"
#include "pg/patch/statement_start.h"
#include "pg/patch/wide_snapshot.h"
#include "pg/self_test/probe.h"
#include "pg/util/compat.h"

#define MARKED_COMMAND	((CommandId) 54321)

typedef struct Export
{
	TransactionId xmin;
	char		name[64];
} Export;

static int	n_starts;

/* The real callback also changes the snapshot that the server is about to push. */
static void
count_start(void)
{
	n_starts++;
	GetTransactionSnapshot()->curcid = MARKED_COMMAND;
}

/* This imitates a client's statements.  The sessions count the real ones that were missed. */
void
mgrepl_probe_statement_start(void)
{
	uint64		missed = pg_atomic_read_u64(&mgrepl_shared->missed_statements);

	AbortOutOfAnyTransaction();
	mgrepl_statement_start_watch(count_start);
	debug_query_string = "SELECT";
	for (int transaction = 0; transaction < 2; transaction++)
	{
		StartTransactionCommand();
		for (int statement = 0; statement < 2; statement++)
		{
			Snapshot	snapshot = GetTransactionSnapshot();

			n_starts = 0;
			PushActiveSnapshot(snapshot);
			MG_PROBE_EXPECT(n_starts > 0, "the start of a statement was not noticed");
			MG_PROBE_EXPECT(GetActiveSnapshot()->curcid == MARKED_COMMAND,
							"a statement did not get the newest snapshot");
			PopActiveSnapshot();
		}
		AbortCurrentTransaction();
	}
	MG_PROBE_EXPECT(missed == 0, "the start of " UINT64_FORMAT " statements was not noticed",
					missed);
}

/* Returns the ID of a subtransaction that has now ended. */
static uint64
end_subtransaction(void)
{
	MemoryContext caller = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	FullTransactionId xid;

	BeginInternalSubTransaction(NULL);
	xid = GetCurrentFullTransactionId();
	RollbackAndReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(caller);
	CurrentResourceOwner = owner;
	return U64FromFullTransactionId(xid);
}

static bool
has_ended_for_query(uint64 xid)
{
	char	   *sql = psprintf("SELECT WHERE pg_visible_in_snapshot('" UINT64_FORMAT "', "
							   "pg_current_snapshot())", xid);
	bool		has_ended;

	if (SPI_connect() != SPI_OK_CONNECT || SPI_execute(sql, true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read the active snapshot");
	has_ended = SPI_processed == 1;
	SPI_finish();
	return has_ended;
}

void
mgrepl_probe_active_snapshot(void)
{
	Snapshot	registered;
	uint64		xid;

	PushActiveSnapshot(GetTransactionSnapshot());
	registered = RegisterSnapshot(GetActiveSnapshot());
	xid = end_subtransaction();
	MG_PROBE_EXPECT(!has_ended_for_query(xid), "a query did not use the active snapshot");
	mgrepl_snapshot_renew(GetActiveSnapshot(), GetLatestSnapshot());
	MG_PROBE_EXPECT(has_ended_for_query(xid) && !XidInMVCCSnapshot((TransactionId) xid, registered),
					"a query did not use the renewed snapshot");

	/* Above READ COMMITTED, later statements take copies of the transaction's snapshot. */
	AbortCurrentTransaction();
	StartTransactionCommand();
	XactIsoLevel = XACT_REPEATABLE_READ;
	(void) GetTransactionSnapshot();
	xid = end_subtransaction();
	mgrepl_snapshot_renew(GetTransactionSnapshot(), GetLatestSnapshot());
	PushCopiedSnapshot(GetTransactionSnapshot());
	MG_PROBE_EXPECT(has_ended_for_query(xid), "a transaction did not use the renewed snapshot");
}

void
mgrepl_probe_snapshot_counts(void)
{
	QueryDesc  *query;

	PushActiveSnapshot(GetTransactionSnapshot());
	query = CreateQueryDesc(mgrepl_probe_plan("SELECT"), "SELECT", GetActiveSnapshot(),
							InvalidSnapshot, None_Receiver, NULL, NULL, 0);
	MG_PROBE_EXPECT(mgrepl_snapshot_registrations(query->snapshot) == 1,
					"a new query has not registered its snapshot once");
	ExecutorStart(query, 0);
	MG_PROBE_EXPECT(mgrepl_snapshot_registrations(query->snapshot) == MG_REGISTRATIONS_PER_QUERY,
					"a running query has not registered its snapshot twice");
}

void
mgrepl_probe_snapshot_names(void)
{
	char	   *name = ExportSnapshot(GetTransactionSnapshot());
	const char *suffix = mgrepl_snapshot_name_suffix(psprintf("%s-A", name));

	MG_PROBE_EXPECT(mgrepl_snapshot_is_exported(MgProcBackendId(MyProc), MgProcLxid(MyProc)),
					"exported snapshot \"%s\" was not found", name);
	MG_PROBE_EXPECT(suffix != NULL && strcmp(suffix, "-A") == 0,
					"snapshot name \"%s\" does not have three fields", name);
}

/* Predicate locks skip catalogs and temporary tables, and need only the OID of any other table. */
static Relation
imaginary_table(void)
{
	Relation	catalog = table_open(RelationRelationId, AccessShareLock);
	Relation	table = palloc(sizeof(RelationData));

	*table = *catalog;
	table->rd_id = OID_MAX;
	table_close(catalog, AccessShareLock);
	return table;
}

static Snapshot
begin_serializable(bool is_read_only)
{
	AbortOutOfAnyTransaction();
	StartTransactionCommand();
	XactIsoLevel = XACT_SERIALIZABLE;
	XactReadOnly = is_read_only;
	XactDeferrable = false;
	return GetTransactionSnapshot();
}

/* Begins a transaction, reports a write at the caller's request, and stays until the visit ends. */
void
mgrepl_probe_serializable_writer(void)
{
	MgVisit    *caller = mgrepl_visit_caller();
	const bool	is_done = true;

	(void) begin_serializable(false);
	mgrepl_visit_send(caller, &is_done, sizeof(is_done));
	while (mgrepl_visit_receive(caller, NULL, MG_PROBE_WAIT_MS) != NULL)
	{
		CheckForSerializableConflictIn(imaginary_table(), NULL, InvalidBlockNumber);
		mgrepl_visit_send(caller, &is_done, sizeof(is_done));
	}
	AbortCurrentTransaction();
}

void
mgrepl_probe_snapshot_conflicts(void)
{
	Snapshot	snapshot = begin_serializable(false);
	const bool	request = true;
	MgVisit    *writer;

	PredicateLockRelation(imaginary_table(), snapshot);
	writer = mgrepl_visit_begin(MyDatabaseId, "mgrepl_probe_serializable_writer", "", 0);
	(void) mgrepl_probe_receive(writer);
	MG_PROBE_EXPECT(mgrepl_snapshot_is_writable() && !mgrepl_snapshot_has_missed_write(),
					"a new serializable writer was not recognized");
	mgrepl_visit_send(writer, &request, sizeof(request));
	(void) mgrepl_probe_receive(writer);
	MG_PROBE_EXPECT(mgrepl_snapshot_has_missed_write(), "a read/write conflict was not noticed");

	XactReadOnly = true;
	ReleasePredicateLocks(false, false);
	(void) GetSerializableTransactionSnapshot(GetLatestSnapshot());
	MG_PROBE_EXPECT(!mgrepl_snapshot_is_writable() &&
					mgrepl_snapshot_local_safety() != MG_SAFETY_SAFE,
					"a snapshot counted as safe beside an open writer");
	(void) mgrepl_visit_end(writer, MG_PROBE_WAIT_MS);
}

/* A logical slot would hold back the horizon of a catalog. */
static Relation
open_ordinary_table(void)
{
	const RangeVar *name = makeRangeVar("information_schema", "sql_features", -1);
	Relation	table = table_openrv_extended(name, AccessShareLock, true);

	return table != NULL ? table : table_open(RelationRelationId, AccessShareLock);
}

/* In another database.  It only reads there. */
void
mgrepl_probe_snapshot_importer(void)
{
	const Export *export = mgrepl_visit_argument();
	Relation	table;

	mgrepl_visit_send(mgrepl_visit_caller(), export, sizeof(*export));

	/* Without the exporter, the horizon would now be after its xmin. */
	StartTransactionCommand();
	(void) GetTopTransactionId();
	AbortCurrentTransaction();

	StartTransactionCommand();
	table = open_ordinary_table();
	MG_PROBE_EXPECT(!TransactionIdFollows(GetOldestNonRemovableTransactionId(table), export->xmin),
					"a wide snapshot does not protect the rows of another database");
	AbortCurrentTransaction();

	StartTransactionCommand();
	XactIsoLevel = XACT_REPEATABLE_READ;
	MG_PROBE_EXPECT(mgrepl_wide_snapshot_import(export->name) &&
					TransactionIdEquals(GetTransactionSnapshot()->xmin, export->xmin),
					"a wide snapshot could not be imported in another database");
	AbortCurrentTransaction();
	mgrepl_visit_send(mgrepl_visit_caller(), export, sizeof(*export));
}

/* Returns false if no process can connect to that database, for example because of its locale. */
static bool
import_in(const char *name, const Export *export)
{
	Oid			database = get_database_oid(name, true);
	MgVisit    *visit;
	bool		has_connected;

	if (!OidIsValid(database) || database == MyDatabaseId)
		return false;
	visit = mgrepl_visit_begin(database, "mgrepl_probe_snapshot_importer", export, sizeof(*export));
	has_connected = mgrepl_visit_receive(visit, NULL, MG_PROBE_WAIT_MS) != NULL;
	if (has_connected)
		(void) mgrepl_probe_receive(visit);
	(void) mgrepl_visit_end(visit, MG_PROBE_WAIT_MS);
	return has_connected;
}

void
mgrepl_probe_wide_snapshot(void)
{
	Export		export = {0};
	Snapshot	snapshot;

	mgrepl_wide_snapshot_enable();
	snapshot = GetTransactionSnapshot();
	export.xmin = snapshot->xmin;
	strlcpy(export.name, ExportSnapshot(snapshot), sizeof(export.name));
	if (!import_in("template0", &export) && !import_in("template1", &export))
		mgrepl_probe_postpone("no template database accepts a connection");
}
