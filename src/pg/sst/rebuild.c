/*
 * pg/sst/rebuild.c - see rebuild.h.
 *
 * The members' consent is evidence that their data is right.  It is no turn (core/turn.h): this
 * node has already left, so its copy takes nothing more from the cluster.
 */
#include "postgres.h"

#include "storage/lwlock.h"
#include "utils/timestamp.h"

#include "core/buf.h"
#include "host/os/statefile.h"
#include "pg/node/damage.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/sst/rebuild.h"
#include "pg/sst/swap.h"
#include "pg/storage/history.h"
#include "pg/storage/tablespaces.h"
#include "pg/util/guc.h"

#define RECORD_FILE		"rebuild"
#define RECORD_VERSION	1
#define RECORD_BYTES	33

#define ATTEMPTS_EXPIRE_US	USECS_PER_DAY
#define KEPT_COPIES_MAX		2

/* Half of the smallest jump of the epoch at a forced bootstrap (core/group/join.c). */
#define LEAP_EPOCHS		512

static const char by_hand[] = "If the members have the right data, call mgrepl.rebuild().";

static const char member_sql[] =
	"WITH s AS MATERIALIZED (SELECT name, value FROM mgrepl.status)"
	" SELECT (SELECT value FROM s WHERE name = 'node_name'),"
	" (SELECT value FROM s WHERE name = 'node_state'),"
	" (SELECT value FROM s WHERE name = 'cluster_uuid'),"
	" (SELECT value FROM s WHERE name = 'epoch'),"
	" (SELECT value FROM s WHERE name = 'committed_seqno')";

static const char independent_sql[] =
	"SELECT NOT EXISTS (SELECT FROM mgrepl.status"
	" WHERE name = 'data_independent' AND value = 'no')";

/* ---- the record ---- */

static void
record_path(char *path)
{
	snprintf(path, MAXPGPATH, "%s/" RECORD_FILE, mgrepl_gcache_dir);
}

void
mgrepl_rebuild_read(MgRebuildRecord *record)
{
	char		path[MAXPGPATH];
	uint8		bytes[RECORD_BYTES];
	size_t		len;

	memset(record, 0, sizeof(*record));
	record_path(path);
	if (mg_statefile_read(path, bytes, sizeof(bytes), &len) != MG_OK || len != sizeof(bytes) ||
		bytes[0] != RECORD_VERSION)
		return;
	record->cause = mg_load_u64(bytes + 1);
	record->epoch = mg_load_u64(bytes + 9);
	record->majority = mg_load_u32(bytes + 17);
	record->attempts = mg_load_u32(bytes + 21);
	record->attempted_at = (TimestampTz) mg_load_u64(bytes + 25);
}

bool
mgrepl_rebuild_write(const MgRebuildRecord *record)
{
	char		path[MAXPGPATH];
	uint8		bytes[RECORD_BYTES] = {RECORD_VERSION};

	mg_store_u64(bytes + 1, record->cause);
	mg_store_u64(bytes + 9, record->epoch);
	mg_store_u32(bytes + 17, record->majority);
	mg_store_u32(bytes + 21, record->attempts);
	mg_store_u64(bytes + 25, (uint64) record->attempted_at);
	record_path(path);
	return mg_statefile_write(path, bytes, sizeof(bytes)) == MG_OK;
}

bool
mgrepl_rebuild_count_attempt(mg_trouble *trouble)
{
	static bool counted = false;
	MgRebuildRecord record;

	if (counted)
		return true;
	mgrepl_rebuild_read(&record);
	record.attempts++;
	record.attempted_at = GetCurrentTimestamp();
	if (!mgrepl_rebuild_write(&record))
		return mg_trouble_is(trouble, "Check the disk that holds mgrepl.gcache_dir.",
							 "could not record the attempt: %s", strerror(errno));
	counted = true;
	ereport(LOG,
			(errmsg("mgrepl: automatic rebuild: starting attempt %u of %d",
					record.attempts, MGREPL_REBUILD_ATTEMPTS_MAX)));
	return true;
}

void
mgrepl_rebuild_expire_attempts(MgRebuildRecord *record)
{
	if (GetCurrentTimestamp() - record->attempted_at > ATTEMPTS_EXPIRE_US)
		record->attempts = 0;
}

bool
mgrepl_rebuild_is_possible(const MgRebuildRecord *record, mg_trouble *trouble)
{
	if (record->attempts >= MGREPL_REBUILD_ATTEMPTS_MAX)
		return mg_trouble_is(trouble,
							 "Find the cause in the server log, then call mgrepl.rebuild().",
							 "stopped after %d attempts", MGREPL_REBUILD_ATTEMPTS_MAX);
	if (mgrepl_sst_is_logical() || strcmp(mgrepl_sst_method, MGREPL_SST_METHOD_NONE) == 0)
		return mg_trouble_is(trouble, "Set mgrepl.sst_method to \"basebackup\" and reload the "
							 "configuration.",
							 "mgrepl.sst_method cannot replace existing data");
	if (!mgrepl_tablespaces_are_available())
		return mg_trouble_is(trouble, "mgrepl.conditions shows the remedy.",
							 "the volume of a tablespace is unavailable");
	if (mgrepl_swap_count_kept() >= KEPT_COPIES_MAX)
		return mg_trouble_is(trouble, "Move or remove the directories " MG_KEPT_DIR
							 ".* in the data directory.",
							 "the limit of %d kept copies of old data is reached", KEPT_COPIES_MAX);
	return true;
}

/* ---- the members' consent ---- */

static bool
continues_history(const PGresult *row, const char *name, mg_trouble *trouble)
{
	const char *state = PQgetvalue(row, 0, 1);
	uint64		epoch = strtoull(PQgetvalue(row, 0, 3), NULL, 10);
	uint64		committed = strtoull(PQgetvalue(row, 0, 4), NULL, 10);
	char		uuid[MG_UUID_TEXT_BYTES];
	MgRebuildRecord record;

	mgrepl_rebuild_read(&record);
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	mg_uuid_format(&mgrepl_shared->uuid, uuid);
	LWLockRelease(mgrepl_shared->status_lock);

	if (strcmp(PQgetvalue(row, 0, 0), name) != 0)
		return mg_trouble_is(trouble, "Check its mgrepl.sql_address, and specify no host or port "
							 "in mgrepl.sst_conninfo.",
							 "the connection leads to node \"%s\"", PQgetvalue(row, 0, 0));
	if (strcmp(state, "SYNCED") != 0 && strcmp(state, "DONOR") != 0)
		return mg_trouble_is(trouble, "Wait until it is SYNCED.", "it is in state %s", state);
	if (strcmp(PQgetvalue(row, 0, 2), uuid) != 0)
		return mg_trouble_is(trouble, by_hand, "it belongs to another cluster");
	if (epoch < record.epoch || epoch - record.epoch > LEAP_EPOCHS)
		return mg_trouble_is(trouble, by_hand,
							 "it has another history, probably after a forced bootstrap");
	if (committed < mgrepl_order_committed())
		return mg_trouble_is(trouble, "Wait until it has caught up.",
							 "it has committed less than this node");
	return true;
}

bool
mgrepl_rebuild_check_member(PGconn *conn, const char *name, mg_trouble *trouble)
{
	PGresult   *row = mg_donor_query(conn, member_sql, NULL, "See its server log.", trouble);
	bool		good = row != NULL && continues_history(row, name, trouble);

	PQclear(row);
	return good;
}

typedef enum Consent
{
	CONSENT_UNAVAILABLE = 0,
	CONSENT_GIVEN,
	CONSENT_INDEPENDENT			/* given by a member without a history (pg/storage/history.h) */
} Consent;

static Consent
ask_member(const MgDonor *member, mg_trouble *trouble)
{
	PGconn	   *conn = mgrepl_sst_connect(member->sql_address, false, trouble);
	PGresult   *row = NULL;
	Consent		consent = CONSENT_UNAVAILABLE;

	if (conn != NULL && mgrepl_rebuild_check_member(conn, member->name, trouble))
		row = mg_donor_query(conn, independent_sql, NULL, "See its server log.", trouble);
	if (row != NULL)
		consent = PQgetvalue(row, 0, 0)[0] == 't' ? CONSENT_INDEPENDENT : CONSENT_GIVEN;
	PQclear(row);
	PQfinish(conn);
	return consent;
}

bool
mgrepl_rebuild_confirm(MgDonor *donors, uint32 *n_donors, mg_trouble *trouble)
{
	const char *hint = "Start the missing members. If the members have the right data, "
		"you can call mgrepl.rebuild() instead.";
	MgRebuildRecord record;
	StringInfoData refusals;
	uint32		needed;
	uint32		n = 0;
	uint32		independent = 0;

	mgrepl_rebuild_read(&record);

	/* Nobody disputes that a damaged node is wrong, and most members may be damaged too. */
	needed = mgrepl_is_damaged() ? 1 : Max(record.majority, *n_donors / 2 + 1);
	initStringInfo(&refusals);
	for (uint32 i = 0; i < *n_donors; i++)
	{
		MgDonor		member = donors[i];

		switch (ask_member(&member, trouble))
		{
			case CONSENT_INDEPENDENT:
				memmove(&donors[independent + 1], &donors[independent],
						(n++ - independent) * sizeof(MgDonor));
				donors[independent++] = member;
				break;
			case CONSENT_GIVEN:
				donors[n++] = member;
				break;
			case CONSENT_UNAVAILABLE:
				appendStringInfo(&refusals, "; %s: %s", donors[i].name, trouble->error);
				hint = pstrdup(trouble->hint);
				break;
		}
	}

	/* The independent members are in front.  The others may have lost rows themselves. */
	*n_donors = independent > 0 ? independent : n;
	if (n >= needed && independent < 2 && !mgrepl_is_damaged() &&
		!mgrepl_history_has(MG_HISTORY_REFUTED))
		return mg_trouble_is(trouble, by_hand, "the members can share a fault, because they were "
							 "copied or damaged since the last verification");
	return n >= needed ||
		mg_trouble_is(trouble, hint, "%u members must confirm the cluster's data, but %u did%s",
					  needed, n, refusals.data);
}
