/*
 * pg/node/database_map.c - see database_map.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_replication_origin.h"
#include "miscadmin.h"
#include "replication/origin.h"
#include "storage/shmem.h"
#include "storage/spin.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/node/database_map.h"
#include "pg/node/format.h"
#include "pg/node/position.h"
#include "pg/util/catalog_write.h"
#include "pg/util/guc.h"

#define PREFIX	"mgrepl_db_"

#define SLOTS_KEPT				32	/* for the permanent workers, and some on demand */
#define PARALLEL_WORKERS_MIN	8	/* PostgreSQL's default */

typedef struct Mirror
{
	slock_t		mutex;
	pg_atomic_uint32 version;
	int			n;
	MgDatabase	at[MG_DATABASES_MAX];
} Mirror;

/* A change by the current transaction; a number of 0 removes the database. */
typedef struct Change
{
	MgDatabase	database;
	TransactionId xid;			/* of its subtransaction */
} Change;

static Mirror *mirror = NULL;
static List *changes = NIL;		/* in TopTransactionContext */

Size
mgrepl_database_map_shmem_size(void)
{
	return MAXALIGN(sizeof(Mirror));
}

void
mgrepl_database_map_shmem_init(void)
{
	bool		found;

	mirror = ShmemInitStruct("mgrepl databases", sizeof(Mirror), &found);
	if (found)
		return;
	SpinLockInit(&mirror->mutex);
	pg_atomic_init_u32(&mirror->version, 1);
	mirror->n = 0;
}

/* ---- the catalog ---- */

static bool
parse_row(Relation origins, HeapTuple row, MgDatabase *database)
{
	bool		isnull;
	char	   *name = TextDatumGetCString(heap_getattr(row, Anum_pg_replication_origin_roname,
														RelationGetDescr(origins), &isnull));
	char	   *end = name;
	bool		is_ours = strncmp(name, PREFIX, strlen(PREFIX)) == 0;

	if (is_ours)
	{
		database->number = (uint32) strtoul(name + strlen(PREFIX), &end, 10);
		database->oid = *end == '_' ? (Oid) strtoul(end + 1, &end, 10) : InvalidOid;
		is_ours = *end == '\0' && database->number != 0 && OidIsValid(database->oid);
	}
	pfree(name);
	return is_ours;
}

/* Returns the databases, and deletes the row of "removed" if that is valid. */
static List *
scan_rows(Oid removed)
{
	LOCKMODE	mode = OidIsValid(removed) ? RowExclusiveLock : AccessShareLock;
	Relation	origins = table_open(ReplicationOriginRelationId, mode);
	SysScanDesc scan;
	List	   *list = NIL;
	HeapTuple	row;
	MgDatabase	database;

	InvalidateCatalogSnapshot();
	scan = systable_beginscan(origins, InvalidOid, false, NULL, 0, NULL);
	while ((row = systable_getnext(scan)) != NULL)
	{
		if (!parse_row(origins, row, &database))
			continue;
		if (database.oid == removed)
			mgrepl_catalog_delete(origins, &row->t_self);
		list = lappend(list, memcpy(palloc(sizeof(database)), &database, sizeof(database)));
	}
	systable_endscan(scan);

	/* The provider must be able to create an origin while this transaction waits for it. */
	table_close(origins, mode);
	return list;
}

List *
mgrepl_database_list(void)
{
	return scan_rows(InvalidOid);
}

uint32
mgrepl_database_number_of(Oid database)
{
	List	   *list = mgrepl_database_list();
	uint32		number = 0;
	ListCell   *cell;

	foreach(cell, list)
		if (((const MgDatabase *) lfirst(cell))->oid == database)
			number = ((const MgDatabase *) lfirst(cell))->number;
	list_free_deep(list);
	return number;
}

bool
mgrepl_database_is_replicated(Oid database)
{
	return OidIsValid(database) &&
		(database == mgrepl_position_database() || mgrepl_database_number_of(database) != 0);
}

static void
note_change(Oid database, uint32 number)
{
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);
	Change	   *change = palloc(sizeof(Change));

	*change = (Change) {{number, database}, GetCurrentTransactionId()};
	changes = lappend(changes, change);
	MemoryContextSwitchTo(caller);
	CommandCounterIncrement();
}

/* Numbers are positive 32-bit integers, as SQL options require. */
static uint32
new_number(void)
{
	uint32		number = 0;

	while (number == 0 || OidIsValid(mgrepl_database_oid_of(number)))
	{
		if (!pg_strong_random(&number, sizeof(number)))
			elog(ERROR, "could not generate a random number");
		number &= PG_INT32_MAX;
	}
	return number;
}

uint32
mgrepl_database_map_add(Oid database, uint32 number)
{
	/* The rest of the mirror is for concurrent statements, which an applier cannot refuse. */
	if (number == 0 && list_length(mgrepl_database_list()) >= MG_DATABASES_MAX / 2)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("a cluster can replicate at most %d databases", MG_DATABASES_MAX / 2),
				 errhint("Drop a database, or use schemas instead.")));
	if (number == 0)
		number = new_number();
	(void) replorigin_create(psprintf(PREFIX "%u_%u", number, database));
	note_change(database, number);
	if (mgrepl_position_data_format() < MG_DATA_FORMAT_DATABASES)
		mgrepl_position_set_data_format(MG_DATA_FORMAT_DATABASES);
	CommandCounterIncrement();
	return number;
}

void
mgrepl_database_map_remove(Oid database)
{
	if (mgrepl_database_number_of(database) == 0)
		return;
	list_free_deep(scan_rows(database));
	note_change(database, 0);
}

/* ---- the mirror ---- */

static void
put_in_mirror(MgDatabase database)
{
	int			i = 0;

	SpinLockAcquire(&mirror->mutex);
	while (i < mirror->n && mirror->at[i].oid != database.oid)
		i++;
	if (i < mirror->n)
		mirror->at[i] = mirror->at[--mirror->n];
	if (database.number != 0 && mirror->n < MG_DATABASES_MAX)
		mirror->at[mirror->n++] = database;
	SpinLockRelease(&mirror->mutex);
	pg_atomic_fetch_add_u32(&mirror->version, 1);
}

void
mgrepl_database_map_load(void)
{
	ListCell   *cell;

	foreach(cell, mgrepl_database_list())
		put_in_mirror(*(const MgDatabase *) lfirst(cell));
}

static MgDatabase
find_in_mirror(uint32 number, Oid oid)
{
	MgDatabase	found = {0};

	SpinLockAcquire(&mirror->mutex);
	for (int i = 0; i < mirror->n && found.number == 0; i++)
		if (mirror->at[i].number == number || mirror->at[i].oid == oid)
			found = mirror->at[i];
	SpinLockRelease(&mirror->mutex);
	return found;
}

Oid
mgrepl_database_oid_of(uint32 number)
{
	return find_in_mirror(number, InvalidOid).oid;
}

bool
mgrepl_database_is_listed(Oid database)
{
	return mgrepl_database_listed_number(database) != 0;
}

uint32
mgrepl_database_listed_number(Oid database)
{
	return mirror != NULL ? find_in_mirror(0, database).number : 0;
}

int
mgrepl_database_spare_worker_slots(void)
{
	return Max(max_worker_processes - mgrepl_appliers - SLOTS_KEPT, 0);
}

void
mgrepl_database_keep_worker_slots(void)
{
	int			most = Max(PARALLEL_WORKERS_MIN, mgrepl_database_spare_worker_slots());

	if (max_parallel_workers > most && mirror != NULL && *(volatile int *) &mirror->n > 0)
		max_parallel_workers = most;
}

uint32
mgrepl_database_map_version(void)
{
	return pg_atomic_read_u32(&mirror->version);
}

/* A subtransaction that was rolled back is not among the committed children. */
static bool
has_committed(TransactionId xid)
{
	TransactionId *children;
	int			n = xactGetCommittedChildren(&children);

	while (n > 0 && children[n - 1] != xid)
		n--;
	return n > 0 || xid == GetTopTransactionIdIfAny();
}

void
mgrepl_database_map_xact_end(bool is_commit)
{
	ListCell   *cell;

	foreach(cell, changes)
	{
		const Change *change = lfirst(cell);

		if (is_commit && has_committed(change->xid))
			put_in_mirror(change->database);
	}
	changes = NIL;
}
