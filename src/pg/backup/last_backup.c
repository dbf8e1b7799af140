/*
 * pg/backup/last_backup.c - see last_backup.h.
 *
 * Every base backup ends in do_pg_backup_stop(), which writes a backup history file into pg_wal.
 * While archive_mode is on, that file stays until the next backup ends.  The next one can be the
 * copy for a joiner, and a state transfer to this node replaces pg_wal, so the record is needed.
 */
#include "postgres.h"

#include <sys/stat.h>

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

#include "core/buf.h"
#include "host/os/statefile.h"
#include "pg/backup/last_backup.h"
#include "sst/backup_name.h"
#include "sst/donor.h"

#define RECORD_FILE			"pgsql_tmp.mgrepl_last_backup"
#define RECORD_VERSION		1
#define RECORD_BYTES_MAX	256

/* A state file with the name of the backup that was confirmed last */
#define CONFIRMED_FILE		"pgsql_tmp.mgrepl_confirmed_backup"

/* A backup history file has one label of up to MAXPGPATH bytes, and some short lines. */
#define HISTORY_BYTES_MAX	(2 * MAXPGPATH)

PG_FUNCTION_INFO_V1(mgrepl_confirm_backup);

static struct
{
	MgLastBackup backup;
	bool		is_loaded;
	bool		is_unsaved;
	bool		has_logged_failure;
}			record;

/* ---- the record ---- */

/* A record that is damaged, or that came with the clone of another node, counts as none. */
static void
load_record(void)
{
	char		bytes[RECORD_BYTES_MAX];
	size_t		len;
	mg_reader	reader;
	MgLastBackup backup;

	record.is_loaded = true;
	if (mg_statefile_read(RECORD_FILE, bytes, sizeof(bytes), &len) != MG_OK)
		return;
	mg_reader_init(&reader, bytes, len);
	if (mg_read_u16(&reader) != RECORD_VERSION || mg_read_u64(&reader) != GetSystemIdentifier())
		return;
	backup.timeline = mg_read_u32(&reader);
	backup.start = mg_read_u64(&reader);
	backup.ended_at = (TimestampTz) mg_read_u64(&reader);
	backup.has_gap = mg_read_u8(&reader) != 0;
	if (!reader.bad)
		record.backup = backup;
}

/* After a failure, the next update tries again. */
static void
save_record(void)
{
	mg_buf		bytes = {0};

	mg_buf_put_u16(&bytes, RECORD_VERSION);
	mg_buf_put_u64(&bytes, GetSystemIdentifier());
	mg_buf_put_u32(&bytes, record.backup.timeline);
	mg_buf_put_u64(&bytes, record.backup.start);
	mg_buf_put_u64(&bytes, (uint64) record.backup.ended_at);
	mg_buf_put_u8(&bytes, record.backup.has_gap);
	record.is_unsaved = mg_statefile_write(RECORD_FILE, bytes.data, bytes.len) != MG_OK;
	if (record.is_unsaved && !record.has_logged_failure)
		ereport(LOG,
				(errcode_for_file_access(),
				 errmsg("mgrepl: could not write file \"%s\": %m", RECORD_FILE)));
	record.has_logged_failure = record.is_unsaved;
	mg_buf_free(&bytes);
}

/* ---- confirmations ---- */

Datum
mgrepl_confirm_backup(PG_FUNCTION_ARGS)
{
	char	   *name = text_to_cstring(PG_GETARG_TEXT_PP(0));

	if (!has_rolreplication(GetUserId()))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied to confirm a backup"),
				 errhint("Use a role with the REPLICATION attribute.")));
	if (strlen(name) >= MG_BACKUP_NAME_BYTES)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the name of the backup is too long"),
				 errhint("Only mgreplctl backup needs this function.")));
	if (mg_statefile_write(CONFIRMED_FILE, name, strlen(name)) != MG_OK)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not write file \"%s\": %m", CONFIRMED_FILE),
				 errhint("Check the disk of the data directory.")));
	PG_RETURN_VOID();
}

/* Does this backup history file describe a backup of mgreplctl that has not succeeded yet? */
static bool
awaits_confirmation(const char *history)
{
	const char *line = strstr(history, "\nLABEL: " MG_BACKUP_NAME_PREFIX);
	char		name[MG_BACKUP_NAME_BYTES];
	size_t		len;

	return line != NULL &&
		(mg_statefile_read(CONFIRMED_FILE, name, sizeof(name), &len) != MG_OK ||
		 len <= strlen(MG_BACKUP_NAME_PREFIX) ||
		 strncmp(line + strlen("\nLABEL: "), name, len) != 0);
}

/* ---- backup history files ---- */

/*
 * Reads the backup that a history file describes.  Returns false if the file is gone or still
 * incomplete, if the backup may yet fail, or if it is a state transfer, whose copy becomes another
 * node.
 */
static bool
read_history_file(const char *name, MgLastBackup *backup)
{
	char		path[MAXPGPATH];
	char		text[HISTORY_BYTES_MAX + 1];
	struct stat st;
	uint32		high;
	uint32		low;
	FILE	   *file;

	snprintf(path, sizeof(path), XLOGDIR "/%s", name);
	if (stat(path, &st) != 0 || (file = AllocateFile(path, "r")) == NULL)
		return false;
	text[fread(text, 1, HISTORY_BYTES_MAX, file)] = '\0';
	(void) FreeFile(file);
	if (sscanf(name, "%08X", &backup->timeline) != 1 ||
		sscanf(text, "START WAL LOCATION: %X/%X", &high, &low) != 2 ||
		strstr(text, "\nSTOP TIMELINE: ") == NULL ||
		strstr(text, "\nLABEL: " MG_TRANSFER_LABEL) != NULL || awaits_confirmation(text))
		return false;
	backup->start = (uint64) high << 32 | low;
	backup->ended_at = time_t_to_timestamptz(st.st_mtime);
	backup->has_gap = false;
	return true;
}

/* Records the backup of the current timeline that began last, unless it is recorded already. */
static void
find_newer_backup(void)
{
	TimeLineID	timeline = GetWALInsertionTimeLine();
	DIR		   *dir = AllocateDir(XLOGDIR);
	const struct dirent *entry;

	while ((entry = ReadDirExtended(dir, XLOGDIR, LOG)) != NULL)
	{
		MgLastBackup found;

		if (!IsBackupHistoryFileName(entry->d_name) || !read_history_file(entry->d_name, &found) ||
			found.timeline != timeline)
			continue;
		if (record.backup.timeline != timeline || found.start > record.backup.start)
		{
			record.backup = found;
			record.is_unsaved = true;
		}
	}
	FreeDir(dir);
}

const MgLastBackup *
mgrepl_last_backup_update(XLogRecPtr archived_from)
{
	MgLastBackup *backup = &record.backup;

	/* Without archive_mode, only a file from before the last restart can exist. */
	if (!record.is_loaded)
	{
		load_record();
		find_newer_backup();
	}
	else if (XLogArchivingActive())
		find_newer_backup();
	if (backup->timeline == GetWALInsertionTimeLine() && backup->start < archived_from &&
		!backup->has_gap)
	{
		backup->has_gap = true;
		record.is_unsaved = true;
	}
	if (record.is_unsaved)
		save_record();
	return backup;
}
