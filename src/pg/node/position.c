/*
 * pg/node/position.c - the committed seqno, carried by PostgreSQL's own replication
 * origin machinery.
 *
 * How: RecordTransactionCommit puts the session's origin and its LSN into the
 * commit record, and advances the origin in shared memory; recovery and
 * checkpoints do the rest.  A session normally owns an origin for its life;
 * here it is owned for the length of a turn.  Since turns never overlap, one
 * origin is enough for all backends.
 *
 * Rejected: a logical WAL message per transaction (a second WAL record, and a
 * restarted node would have to scan WAL and find out which of them committed);
 * a table row (a new version per commit, bloat under long snapshots).
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "catalog/pg_replication_origin.h"
#include "miscadmin.h"
#include "replication/origin.h"
#include "storage/lwlock.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/rel.h"
#include "utils/timestamp.h"

#include "pg/node/branch.h"
#include "pg/node/format.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/patch/guc_records.h"
#include "pg/util/compat.h"

#define PREFIX "mgrepl_"
#define EPOCH_PREFIX "mgrepl_epoch_"
#define DATABASE_FORMAT "mgrepl_database_%u"
#define DATA_FORMAT_ORIGIN "mgrepl_format_%d"
#define DIFFERS_ORIGIN "mgrepl_differs"

/* Release 1.1 recorded no format, so its data format is the one without an origin. */
#define UNNAMED_FORMAT 2

static bool entered = false;

/* For the position, its epoch, its database, and the transactions that the library has seen. */
#define ORIGINS_MIN	4

/* Without room PostgreSQL would read no position, and forget it at the next checkpoint. */
void
mgrepl_position_make_room(void)
{
	if (pg_strtoint32(GetConfigOption(MG_ORIGINS_SETTING, false, false)) < ORIGINS_MIN)
		mgrepl_guc_override(MG_ORIGINS_SETTING, ORIGINS_MIN);
}

/* What the names of the origins say. */
typedef struct Named
{
	int			n_clusters;
	mg_uuid		uuid;			/* of the last one */
	RepOriginId id;				/* that carries its position */
	Oid			database;		/* InvalidOid: none is noted */
	int			format;			/* 0: none is noted */
} Named;

static Named
read_names(void)
{
	Relation	rel = table_open(ReplicationOriginRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(rel, InvalidOid, false, NULL, 0, NULL);
	HeapTuple	tuple;
	Named		named = {.id = InvalidRepOriginId};

	while ((tuple = systable_getnext(scan)) != NULL)
	{
		Form_pg_replication_origin form = (Form_pg_replication_origin) GETSTRUCT(tuple);
		bool		isnull;
		Datum		name = heap_getattr(tuple, Anum_pg_replication_origin_roname,
										RelationGetDescr(rel), &isnull);
		char	   *label = TextDatumGetCString(name);
		int			format;

		if (strncmp(label, PREFIX, strlen(PREFIX)) == 0 &&
			mg_uuid_parse(label + strlen(PREFIX), &named.uuid) == MG_OK)
		{
			named.n_clusters++;
			named.id = form->roident;
		}
		else if (sscanf(label, DATA_FORMAT_ORIGIN, &format) == 1)
			named.format = Max(named.format, format);	/* two transactions can raise it at once */
		else
			(void) sscanf(label, DATABASE_FORMAT, &named.database);
		pfree(label);
	}
	systable_endscan(scan);
	table_close(rel, AccessShareLock);
	return named;
}

/* The version of a cluster's UUID selects the hashes of its keys (decision 0168). */
#define UUID_VERSION			8
#define UUID_VERSION_BEFORE_2_0	4

mg_uuid
mgrepl_position_new_uuid(void)
{
	mg_uuid		uuid;

	if (!pg_strong_random(&uuid, sizeof(uuid)))
		elog(ERROR, "mgrepl: could not generate random numbers");
	uuid.bytes[6] = (uuid.bytes[6] & 0x0f) | UUID_VERSION << 4;
	uuid.bytes[8] = (uuid.bytes[8] & 0x3f) | 0x80;	/* the variant of RFC 9562 */
	return uuid;
}

static void
publish_cluster(const mg_uuid *uuid, RepOriginId origin)
{
	mgrepl_shared->predates_wide_hashes = uuid->bytes[6] >> 4 == UUID_VERSION_BEFORE_2_0;
	pg_atomic_write_u32(&mgrepl_shared->origin_id, origin);
}

bool
mgrepl_position_read(mg_gtid *gtid)
{
	Named		named = read_names();

	memset(gtid, 0, sizeof(*gtid));
	if (named.n_clusters > 1)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("data directory contains the positions of %d clusters", named.n_clusters),
				 errhint("With mgrepl.replicate set to off, drop all replication origins whose names start with \"%s\", except that of the cluster to which the data belongs.", PREFIX)));
	if (named.n_clusters == 0)
		return false;
	gtid->uuid = named.uuid;
	gtid->seqno = replorigin_get_progress(named.id, false);
	publish_cluster(&named.uuid, named.id);
	return true;
}

Oid
mgrepl_position_database(void)
{
	Named		named = read_names();

	return named.n_clusters > 0 ? named.database : InvalidOid;
}

void
mgrepl_position_note_database(void)
{
	Oid			noted = read_names().database;

	if (noted == MyDatabaseId)
		return;
	if (OidIsValid(noted))
		replorigin_drop_by_name(psprintf(DATABASE_FORMAT, noted), true, false);
	(void) replorigin_create(psprintf(DATABASE_FORMAT, MyDatabaseId));
}

int
mgrepl_position_data_format(void)
{
	Named		named = read_names();

	if (named.format != 0)
		return named.format;
	return named.n_clusters > 0 && !OidIsValid(named.database) ? MG_DATA_FORMAT_1_0 : UNNAMED_FORMAT;
}

void
mgrepl_position_set_data_format(int format)
{
	int			noted = read_names().format;

	if (noted == format)
		return;
	if (noted != 0)
		replorigin_drop_by_name(psprintf(DATA_FORMAT_ORIGIN, noted), true, false);
	if (format != UNNAMED_FORMAT)
		(void) replorigin_create(psprintf(DATA_FORMAT_ORIGIN, format));
}

mg_seqno
mgrepl_position_now(void)
{
	RepOriginId id = (RepOriginId) pg_atomic_read_u32(&mgrepl_shared->origin_id);

	return id == InvalidRepOriginId ? 0 : (mg_seqno) replorigin_get_progress(id, false);
}

/*
 * Nobody else has the origin: it is taken in a turn only, and this is ours.  A checkpoint
 * writes the position to a file of its own, after it has flushed WAL up to the place that
 * goes with it: what the seqno has changed here must not come later.
 */
void
mgrepl_position_advance(mg_seqno seqno)
{
	replorigin_advance((RepOriginId) pg_atomic_read_u32(&mgrepl_shared->origin_id), (XLogRecPtr) seqno,
					   mgrepl_position_wal_end(), false, true);
}

static char *
epoch_origin_name(const mg_uuid *uuid)
{
	char		text[MG_UUID_TEXT_BYTES];

	mg_uuid_format(uuid, text);
	return psprintf(EPOCH_PREFIX "%s", text);
}

uint64
mgrepl_position_epoch(const mg_uuid *uuid)
{
	RepOriginId id = replorigin_by_name(epoch_origin_name(uuid), true);

	return id == InvalidRepOriginId ? 0 : (uint64) replorigin_get_progress(id, false);
}

void
mgrepl_position_note_epoch(const mg_uuid *uuid, uint64 epoch)
{
	RepOriginId id;
	char	   *name;

	StartTransactionCommand();
	name = epoch_origin_name(uuid);
	id = replorigin_by_name(name, true);
	if (id == InvalidRepOriginId)
		id = replorigin_create(name);
	CommitTransactionCommand();
	replorigin_advance(id, (XLogRecPtr) epoch, InvalidXLogRecPtr, false, true);
}

bool
mgrepl_position_differs(void)
{
	bool		differs;

	StartTransactionCommand();
	differs = replorigin_by_name(DIFFERS_ORIGIN, true) != InvalidRepOriginId;
	CommitTransactionCommand();
	return differs;
}

void
mgrepl_position_note_differs(bool differs)
{
	if (mgrepl_position_differs() == differs)
		return;
	StartTransactionCommand();
	if (differs)
		(void) replorigin_create(DIFFERS_ORIGIN);
	else
		replorigin_drop_by_name(DIFFERS_ORIGIN, true, false);
	ForceSyncCommit();
	CommitTransactionCommand();
}

void
mgrepl_position_create(const mg_uuid *uuid)
{
	char		name[sizeof(PREFIX) + MG_UUID_TEXT_BYTES];
	char		text[MG_UUID_TEXT_BYTES];

	mg_uuid_format(uuid, text);
	snprintf(name, sizeof(name), PREFIX "%s", text);
	publish_cluster(uuid, replorigin_create(name));
	mgrepl_position_note_database();
}

void
mgrepl_position_forget(void)
{
	Named		named = read_names();

	mgrepl_position_set_data_format(UNNAMED_FORMAT);
	mgrepl_branch_write(&(mg_branch) {0}, NULL);
	replorigin_drop_by_name(DIFFERS_ORIGIN, true, false);
	replorigin_drop_by_name(MGREPL_GUARDED_ORIGIN, true, false);
	if (OidIsValid(named.database))
		replorigin_drop_by_name(psprintf(DATABASE_FORMAT, named.database), true, false);
	for (; named.n_clusters > 0; named = read_names())
	{
		char		text[MG_UUID_TEXT_BYTES];

		mg_uuid_format(&named.uuid, text);
		replorigin_drop_by_name(epoch_origin_name(&named.uuid), true, false);
		replorigin_drop_by_name(psprintf(PREFIX "%s", text), true, false);
		CommandCounterIncrement();
	}
}

void
mgrepl_position_enter(mg_seqno seqno)
{
	if (replorigin_session_origin != InvalidRepOriginId)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot write to a cluster from a session that has a replication origin set up"),
				 errhint("Use CREATE SUBSCRIPTION, or call pg_replication_origin_session_reset() first.")));
	MgOriginSessionSetup((RepOriginId) pg_atomic_read_u32(&mgrepl_shared->origin_id));
	entered = true;
	replorigin_session_origin = (RepOriginId) pg_atomic_read_u32(&mgrepl_shared->origin_id);
	replorigin_session_origin_lsn = (XLogRecPtr) seqno;

	/* In a commit record with an origin this is the time of the commit, for whoever decodes it, and after a crash. */
	replorigin_session_origin_timestamp = GetCurrentTimestamp();
}

void
mgrepl_position_leave(void)
{
	if (!entered)
		return;
	entered = false;
	replorigin_session_origin = InvalidRepOriginId;
	replorigin_session_origin_lsn = InvalidXLogRecPtr;
	replorigin_session_origin_timestamp = 0;
	replorigin_session_reset();
}

XLogRecPtr
mgrepl_position_wal_end(void)
{
	XLogRecPtr	end = GetXLogInsertRecPtr();

	/* The next record's place; just behind a page's header nothing of that page is there yet. */
	if (end % XLOG_BLCKSZ == SizeOfXLogShortPHD || XLogSegmentOffset(end, wal_segment_size) == SizeOfXLogLongPHD)
		end -= end % XLOG_BLCKSZ;
	return end;
}

char *
mgrepl_position_text(mg_seqno seqno)
{
	mg_uuid		uuid;
	char		text[MG_UUID_TEXT_BYTES];

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	uuid = mgrepl_shared->uuid;
	LWLockRelease(mgrepl_shared->status_lock);
	if (mg_uuid_is_zero(&uuid))
		return NULL;
	mg_uuid_format(&uuid, text);
	return psprintf("%s:" UINT64_FORMAT, text, seqno);
}
