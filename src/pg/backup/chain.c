/*
 * pg/backup/chain.c - see chain.h.
 *
 * PostgreSQL keeps each WAL file until it is archived, so a failing archiver only delays the chain.
 * Two events break it: a period without archiving, and a timeline that does not continue the
 * backup's.  Every state transfer starts such a timeline (pg/sst/timeline.h).
 */
#include "postgres.h"

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "common/string.h"
#include "pgstat.h"
#include "storage/fd.h"
#include "storage/shmem.h"
#include "storage/spin.h"
#include "utils/guc.h"
#include "utils/timestamp.h"

#include "pg/backup/chain.h"
#include "pg/backup/last_backup.h"
#include "pg/condition/store.h"
#include "pg/util/clock.h"

#define INTERVAL_MS			1000

/* The time after which a file that the archiver has not finished counts as a stall */
#define STALL_MS			60000

#define NOT_ARCHIVED		PG_UINT64_MAX

typedef struct SharedChain
{
	slock_t		mutex;
	MgBackupChain chain;		/* [lock: mutex] */
} SharedChain;

static SharedChain *shared = NULL;

static struct
{
	XLogRecPtr	archived_from;	/* 0: since this process has started; or NOT_ARCHIVED */
	int64		due_us;
	TimestampTz idle_at;		/* the last time at which no file was waiting for the archiver */
}			watch;

Size
mgrepl_chain_shmem_size(void)
{
	return MAXALIGN(sizeof(SharedChain));
}

void
mgrepl_chain_shmem_init(void)
{
	bool		found;

	shared = ShmemInitStruct("mgrepl backup chain", sizeof(SharedChain), &found);
	if (found)
		return;
	memset(shared, 0, sizeof(SharedChain));
	SpinLockInit(&shared->mutex);
}

/* ---- the archiver ---- */

static bool
is_set(const char *setting)
{
	return GetConfigOption(setting, false, false)[0] != '\0';
}

/* Returns false also for the commands that are commonly used to discard WAL without a restart. */
static bool
archives(void)
{
	static const char *const discarding[] = {"true", "/bin/true", "/usr/bin/true", ":", "cd ."};

	if (!XLogArchivingActive())
		return false;
	for (int i = 0; i < lengthof(discarding); i++)
		if (strcmp(XLogArchiveCommand, discarding[i]) == 0)
			return is_set("archive_library");
	return true;
}

/* Notes whether archiving is on, and returns true if that has changed. */
static bool
follow_settings(void)
{
	XLogRecPtr	position;

	if (archives() == (watch.archived_from != NOT_ARCHIVED))
		return false;
	if (watch.archived_from != NOT_ARCHIVED)
	{
		watch.archived_from = NOT_ARCHIVED;
		return true;
	}

	/* The current segment will be archived from its start. */
	position = GetXLogInsertRecPtr();
	watch.archived_from = position - position % wal_segment_size;
	return true;
}

static bool
has_waiting_file(void)
{
	const char *path = XLOGDIR "/archive_status";
	DIR		   *dir = AllocateDir(path);
	const struct dirent *entry;
	bool		found = false;

	while (!found && (entry = ReadDirExtended(dir, path, LOG)) != NULL)
		found = pg_str_endswith(entry->d_name, ".ready");
	FreeDir(dir);
	return found;
}

/*
 * Returns why WAL is waiting to be archived, or NULL.  The statistics count no failure if the
 * command hangs, is not found, or is ended by a signal.
 */
static const char *
find_stall(const PgStat_ArchiverStats *archiver)
{
	TimestampTz now = GetCurrentTimestamp();

	if (watch.idle_at == 0 || !has_waiting_file())
		watch.idle_at = now;
	if (!is_set("archive_command") && !is_set("archive_library"))
		return "archive_command is empty";
	if (archiver->last_failed_timestamp > archiver->last_archived_timestamp)
		return psprintf("archiving of %s has failed", archiver->last_failed_wal);
	if (TimestampDifferenceExceeds(Max(watch.idle_at, archiver->last_archived_timestamp), now,
								   STALL_MS))
		return "the archiver has not finished a file for a minute";
	return NULL;
}

/* ---- the chain ---- */

/* Returns why the archive cannot take the last backup to the present, or NULL. */
static const char *
find_break(const MgLastBackup *backup)
{
	if (backup->timeline == 0)
		return "no base backup of this node is known";
	if (backup->has_gap)
		return psprintf("archiving was off for a time after the base backup of %s",
						timestamptz_to_str(backup->ended_at));
	if (backup->timeline != GetWALInsertionTimeLine())
		return psprintf("a state transfer or a restore has replaced its data after the base backup "
						"of %s", timestamptz_to_str(backup->ended_at));
	return NULL;
}

/* Publishes the state of the chain. */
static void
examine(void)
{
	const MgLastBackup *backup = mgrepl_last_backup_update(watch.archived_from);
	MgBackupChain chain = {.state = MG_CHAIN_OFF,.backup_at = backup->ended_at};
	const char *why_broken = NULL;
	const char *why_stalled = NULL;

	if (watch.archived_from != NOT_ARCHIVED)
	{
		const PgStat_ArchiverStats *archiver = pgstat_fetch_stat_archiver();

		chain.archived_at = archiver->last_archived_timestamp;
		why_stalled = find_stall(archiver);
		pgstat_clear_snapshot();
		why_broken = find_break(backup);
		if (why_broken != NULL)
			chain.state = backup->timeline == 0 ? MG_CHAIN_NO_BACKUP : MG_CHAIN_BROKEN;
		else
			chain.state = why_stalled != NULL ? MG_CHAIN_STALLED : MG_CHAIN_CONTINUOUS;
	}
	mgrepl_condition_set(MG_COND_BACKUP_NEEDED, why_broken != NULL,
						 (MgEvidence) {.detail = why_broken});
	mgrepl_condition_set(MG_COND_ARCHIVE_STALLED, why_stalled != NULL,
						 (MgEvidence) {.detail = why_stalled});
	SpinLockAcquire(&shared->mutex);
	shared->chain = chain;
	SpinLockRelease(&shared->mutex);
}

long
mgrepl_chain_watch(long pause_ms)
{
	int64		now_us = mgrepl_now_us();

	if (follow_settings() || now_us >= watch.due_us)
	{
		examine();
		watch.due_us = now_us + INTERVAL_MS * INT64CONST(1000);
	}

	/* Only a restart turns archive_mode on, so such a node needs no wake-ups. */
	if (!XLogArchivingActive())
		return pause_ms;
	return Min(pause_ms, (long) ((watch.due_us - now_us) / 1000) + 1);
}

/* ---- readers ---- */

MgBackupChain
mgrepl_chain_here(void)
{
	MgBackupChain chain;

	SpinLockAcquire(&shared->mutex);
	chain = shared->chain;
	SpinLockRelease(&shared->mutex);
	return chain;
}

MgBackupChain
mgrepl_chain_reported(uint32 member)
{
	MgConditionReport report;

	mgrepl_condition_report_get(member, &report);
	return report.chain;
}

const char *
mgrepl_chain_state_name(MgChainState state)
{
	static const char *const names[MG_CHAIN_STATE_COUNT] = {
		[MG_CHAIN_OFF] = "off",
		[MG_CHAIN_NO_BACKUP] = "no_backup",
		[MG_CHAIN_BROKEN] = "broken",
		[MG_CHAIN_STALLED] = "stalled",
		[MG_CHAIN_CONTINUOUS] = "continuous",
	};

	return names[state];
}
