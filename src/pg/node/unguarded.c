/*
 * pg/node/unguarded.c - see unguarded.h.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/transam.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_control.h"
#include "common/controldata_utils.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "replication/origin.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "storage/pmsignal.h"
#include "storage/procarray.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/snapmgr.h"

#include "host/os/statefile.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/node/unguarded.h"
#include "pg/patch/builtins.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/wal_scan.h"

/* In the data directory.  The first is there only while the server is stopped, so no base backup has it. */
#define STOPPED_FILE	"mgrepl.stopped"
#define WRITTEN_FILE	"mgrepl.unguarded"
#define FOUND_FILE		"mgrepl.found_stopped"	/* pg_control, as a stop in order has left it that has left no note */

/* PostgreSQL's recovery empties this directory, with or without the library, and no backup has its files. */
#define UNRECOVERED_FILE	"pg_snapshots/mgrepl.unrecovered"

/* Of more transactions than these it is taken for granted that one has committed. */
#define LOOKED_AT_MAX	10000000

typedef struct Stopped
{
	uint64		system;
	uint64		checkpoint;
	uint64		next_xid;
	uint32		timeline;
	uint32		is_clean;
} Stopped;

static pid_t server = 0;		/* its children inherit the callback for a moment */
static Stopped at_start;		/* the note that this start has found; zeros: none */
static bool began_as_backup = false;

/* ---- starts without the library ---- */

static bool
read_control(Stopped *to)
{
	bool		intact;
	ControlFileData *control = access("global/pg_control", R_OK) == 0 ? get_controlfile(DataDir, &intact) : NULL;

	if (control == NULL)
		return false;
	*to = (Stopped) {control->system_identifier, control->checkPoint, U64FromFullTransactionId(control->checkPointCopy.nextXid),
	control->checkPointCopy.ThisTimeLineID, control->state == DB_SHUTDOWNED};
	pfree(control);
	return intact;
}

/* A server must start and stop on a full disk, too. */
static void
try_to_write(const char *file, const void *body, size_t len)
{
	if (mg_statefile_write(file, body, len) != MG_OK && errno != ENOENT)
		ereport(LOG, (errcode_for_file_access(), errmsg("mgrepl: could not write file \"%s\": %m", file)));
}

static void
note_stop(int code, Datum arg)
{
	Stopped		now;

	if (getpid() != server || !read_control(&now))
		return;

	/* A recovery that has failed has removed the file. */
	if (!now.is_clean)
		try_to_write(UNRECOVERED_FILE, "", 1);

	/* A postmaster that fails may leave children, which go on to write: not if pg_control is as it has found it. */
	if (IsPostmasterEnvironment && (now.is_clean || code == 0 || memcmp(&now, &at_start, sizeof(now)) == 0))
		try_to_write(STOPPED_FILE, &now, sizeof(now));
}

/* Not left to the postmaster: that can be killed behind the last checkpoint, while it waits for its archiver. */
static void
provider_ends(int code, Datum arg)
{
	if (PostmasterIsAlive() && access(UNRECOVERED_FILE, F_OK) == 0)
		(void) durable_unlink(UNRECOVERED_FILE, LOG);
}

/* PostgreSQL removes these files by the end of its recovery. */
bool
mgrepl_unguarded_is_backup(void)
{
	return access(BACKUP_LABEL_FILE, F_OK) == 0 || access(STANDBY_SIGNAL_FILE, F_OK) == 0 || access(RECOVERY_SIGNAL_FILE, F_OK) == 0;
}

bool
mgrepl_unguarded_began_as_backup(void)
{
	return began_as_backup;
}

/* A backup that was put over the files is other data, with a position of its own. */
static bool
is_same_data(const Stopped *then, const Stopped *now)
{
	return now->system == then->system && now->timeline == then->timeline && now->checkpoint >= then->checkpoint && !mgrepl_unguarded_is_backup();
}

/* Behind a crash pg_control does not tell what the last transactions were. */
static bool
may_have_written(const Stopped *then, const Stopped *now)
{
	return now->next_xid > then->next_xid || (!now->is_clean && (then->is_clean || now->checkpoint != then->checkpoint));
}

/* No server writes this pair of settings, and pg_resetwal does.  The next start replaces them, but recovers nothing. */
static bool
wal_was_reset(void)
{
	bool		intact;
	ControlFileData *control = get_controlfile(DataDir, &intact);
	bool		was = (control->wal_level == WAL_LEVEL_MINIMAL && control->max_wal_senders > 0) ||
		(control->state == DB_SHUTDOWNED && access(UNRECOVERED_FILE, F_OK) == 0);

	pfree(control);
	return was;
}

static void
look_at_start(void)
{
	Stopped		now;
	size_t		len;
	bool		has_control = read_control(&now);
	bool		is_noted = mg_statefile_read(STOPPED_FILE, &at_start, sizeof(at_start), &len) == MG_OK && len == sizeof(at_start) &&
		has_control && is_same_data(&at_start, &now);
	bool		was_reset = has_control && wal_was_reset() && !(is_noted && at_start.is_clean);

	/* Pages may be ahead of the position.  A note without a number of transactions counts as written. */
	if (was_reset && mg_statefile_write(WRITTEN_FILE, "", 1) != MG_OK)
		ereport(FATAL, (errcode_for_file_access(), errmsg("mgrepl: could not write file \"%s\": %m", WRITTEN_FILE),
						errhint("Check the disk of the data directory.")));

	/* Single-user mode may write, so the next server needs the note of the last one. */
	if (!IsPostmasterEnvironment)
		return;
	if (!is_noted && has_control && now.is_clean && mg_statefile_write(FOUND_FILE, &now, sizeof(now)) != MG_OK)
		ereport(FATAL, (errcode_for_file_access(), errmsg("mgrepl: could not write file \"%s\": %m", FOUND_FILE),
						errhint("Check the disk of the data directory.")));

	/* An earlier note that no provider has judged says more. */
	if (is_noted && may_have_written(&at_start, &now) && access(WRITTEN_FILE, F_OK) != 0)
		(void) durable_rename(STOPPED_FILE, WRITTEN_FILE, FATAL);
	if (access(STOPPED_FILE, F_OK) == 0)
		(void) durable_unlink(STOPPED_FILE, FATAL);
}

/* A refused row also takes a transaction ID, and autovacuum commits its statistics. */
static bool
none_has_written(FullTransactionId first, FullTransactionId next)
{
	TransactionId first_commit = InvalidTransactionId;
	uint64		commits = 0;

	if (!FullTransactionIdPrecedes(first, next))
		return true;
	if (U64FromFullTransactionId(next) - U64FromFullTransactionId(first) > LOOKED_AT_MAX ||
		TransactionIdPrecedes(XidFromFullTransactionId(first), MgTransamVariables->oldestClogXid))
		return false;
	for (FullTransactionId xid = first; FullTransactionIdPrecedes(xid, next); FullTransactionIdAdvance(&xid))
	{
		if (TransactionIdIsInProgress(XidFromFullTransactionId(xid)))
			return false;
		if (TransactionIdDidCommit(XidFromFullTransactionId(xid)) && commits++ == 0)
			first_commit = XidFromFullTransactionId(xid);
	}
	if (commits == 0)
		return true;
	XLogFlush(mgrepl_position_wal_end());
	return mgrepl_wal_shows_only_analyze(first_commit, XidFromFullTransactionId(next), commits);
}

static bool
has_written_since_note(void)
{
	Stopped		then;
	size_t		len;

	return access(WRITTEN_FILE, F_OK) == 0 &&
		(mg_statefile_read(WRITTEN_FILE, &then, sizeof(then), &len) != MG_OK || len != sizeof(then) ||
		 !none_has_written(FullTransactionIdFromU64(then.next_xid), ReadNextFullTransactionId()));
}

/* Data of no cluster, or from a version without that origin, does not say what the library has seen. */
static bool
has_written_without_note(void)
{
	RepOriginId origin = replorigin_by_name(MGREPL_GUARDED_ORIGIN, true);
	uint64		below = origin != InvalidRepOriginId ? (uint64) replorigin_get_progress(origin, false) : 0;
	Stopped		found;
	size_t		len;

	return below != 0 && mg_statefile_read(FOUND_FILE, &found, sizeof(found), &len) == MG_OK && len == sizeof(found) &&
		found.next_xid <= U64FromFullTransactionId(ReadNextFullTransactionId()) &&
		!none_has_written(FullTransactionIdFromU64(below), FullTransactionIdFromU64(found.next_xid));
}

bool
mgrepl_unguarded_has_written(void)
{
	bool		has;

	StartTransactionCommand();
	(void) GetTransactionSnapshot();	/* which the look at transactions needs */
	has = has_written_since_note() || has_written_without_note();
	CommitTransactionCommand();
	return has;
}

void
mgrepl_unguarded_forget(void)
{
	if (access(WRITTEN_FILE, F_OK) == 0)
		(void) durable_unlink(WRITTEN_FILE, ERROR);
	if (access(FOUND_FILE, F_OK) == 0)
		(void) durable_unlink(FOUND_FILE, ERROR);
}

/* ---- what the library has seen ---- */

/* Shared memory says a number only when WAL has it.  Two processes at once cost one record too many. */
static void
note_transactions(void)
{
	RepOriginId origin = (RepOriginId) pg_atomic_read_u32(&mgrepl_shared->guarded_origin);
	uint64		next;

	if (origin == InvalidRepOriginId)
		return;
	next = U64FromFullTransactionId(ReadNextFullTransactionId());
	if (next <= pg_atomic_read_u64(&mgrepl_shared->guarded_below))
		return;
	replorigin_advance(origin, (XLogRecPtr) next, InvalidXLogRecPtr, false, true);
	pg_atomic_write_u64(&mgrepl_shared->guarded_below, next);
}

void
mgrepl_unguarded_pre_commit(void)
{
	if (TransactionIdIsValid(GetTopTransactionIdIfAny()))
		note_transactions();
}

/* It also notes a transaction that takes its id behind the last callback, as a NOTIFY in another database does. */
void
mgrepl_unguarded_watch(void)
{
	static bool watches = false;

	if (!watches)
	{
		watches = true;
		on_proc_exit(provider_ends, (Datum) 0);
		try_to_write(UNRECOVERED_FILE, "", 1);
	}
	if (pg_atomic_read_u32(&mgrepl_shared->guarded_origin) == InvalidRepOriginId)
	{
		RepOriginId origin;

		StartTransactionCommand();
		origin = replorigin_by_name(MGREPL_GUARDED_ORIGIN, true);
		if (origin == InvalidRepOriginId)
			origin = replorigin_create(MGREPL_GUARDED_ORIGIN);
		CommitTransactionCommand();

		/* Also backwards: ids that a crash took back are given out again. */
		replorigin_advance(origin, (XLogRecPtr) U64FromFullTransactionId(ReadNextFullTransactionId()), InvalidXLogRecPtr, true, true);
		(void) pg_atomic_exchange_u32(&mgrepl_shared->guarded_origin, origin);
	}
	note_transactions();
}

/* ---- the origins that hold the position ---- */

static void
require_other_origin(FunctionCallInfo fcinfo)
{
	char	   *name = text_to_cstring(PG_GETARG_TEXT_PP(0));

	if (strncmp(name, "mgrepl_", strlen("mgrepl_")) == 0 && mgrepl_replicate && mgrepl_clustered())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("replication origin \"%s\" is reserved for mgrepl", name),
				 errdetail("The origin records this server's cluster and its replication position."),
				 errhint("Do not modify origins whose names begin with \"mgrepl_\". To override this check, SET mgrepl.replicate = off.")));
}

static Datum
drop_origin(PG_FUNCTION_ARGS)
{
	require_other_origin(fcinfo);
	return pg_replication_origin_drop(fcinfo);
}

static Datum
advance_origin(PG_FUNCTION_ARGS)
{
	require_other_origin(fcinfo);
	return pg_replication_origin_advance(fcinfo);
}

static Datum
take_origin(PG_FUNCTION_ARGS)
{
	require_other_origin(fcinfo);
	return pg_replication_origin_session_setup(fcinfo);
}

void
mgrepl_unguarded_install(void)
{
	static const MgReplacement replacements[] = {
		{F_PG_REPLICATION_ORIGIN_DROP, drop_origin},
		{F_PG_REPLICATION_ORIGIN_ADVANCE, advance_origin},
		{F_PG_REPLICATION_ORIGIN_SESSION_SETUP, take_origin},
	};

	if (IsPostmasterEnvironment)
		mgrepl_builtins_replace(replacements, lengthof(replacements));
	began_as_backup = mgrepl_unguarded_is_backup();
	look_at_start();
	server = getpid();
	on_proc_exit(note_stop, (Datum) 0);
}
