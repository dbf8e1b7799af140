/*
 * pg/sst/identity.c - see identity.h.
 *
 * The system identifier is in pg_control and in the first page header of each WAL segment, which
 * no checksum covers.  pg_control is written last, within one sector, and commits the change.
 *
 * A base backup gets its timeline from its recovery (timeline.c).  A recovery would empty the
 * unlogged tables of a stopped server, so there the shutdown checkpoint is made the first record
 * of the new timeline.  WAL positions do not change, and logical slots remain valid.
 */
#include "postgres.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "access/timeline.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "catalog/pg_control.h"
#include "common/controldata_utils.h"
#include "miscadmin.h"
#include "storage/copydir.h"
#include "storage/fd.h"

#include "host/log/home.h"
#include "host/os/statefile.h"
#include "pg/sst/identity.h"
#include "pg/sst/swap.h"
#include "pg/sst/timeline.h"

#define CHECKPOINT_OFFSET	(SizeOfXLogRecord + SizeOfXLogRecordDataHeaderShort)
#define CHECKPOINT_BYTES	(CHECKPOINT_OFFSET + sizeof(CheckPoint))

/* ---- files ---- */

/* Reads (O_RDONLY) or durably writes part of a file. */
static void
access_file(const char *path, int flags, void *bytes, size_t len, off_t offset)
{
	int			fd = OpenTransientFile(path, flags | PG_BINARY);

	if (fd >= 0)
		errno = EIO;			/* for a short read or write */
	if (fd < 0 ||
		(flags == O_RDONLY ? pread(fd, bytes, len, offset) != len :
		 pwrite(fd, bytes, len, offset) != len || pg_fsync(fd) != 0) ||
		CloseTransientFile(fd) != 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not set the WAL identity in file \"%s\": %m", path),
				 errhint("Check the disk, and try again.")));
}

/* The existing WAL belongs to another identity, and must stay out of this node's archive. */
static void
count_as_archived(const char *status, const char *name)
{
	char		path[MAXPGPATH * 2];

	snprintf(path, sizeof(path), "%s/%s.ready", status, name);
	(void) unlink(path);
	snprintf(path, sizeof(path), "%s/%s.done", status, name);
	access_file(path, O_WRONLY | O_CREAT, "", 0, 0);
}

static void
stamp_wal(const char *wal, uint64 identifier)
{
	char	   *status = psprintf("%s/archive_status", wal);
	DIR		   *dir;
	struct dirent *de;

	(void) MakePGDirectory(status);
	dir = AllocateDir(wal);
	while ((de = ReadDir(dir, wal)) != NULL)
	{
		char		path[MAXPGPATH];
		struct stat st;

		snprintf(path, sizeof(path), "%s/%s", wal, de->d_name);
		if (lstat(path, &st) == 0 && !S_ISREG(st.st_mode))
			continue;
		count_as_archived(status, de->d_name);
		if (IsXLogFileName(de->d_name))
			access_file(path, O_WRONLY, &identifier, sizeof(identifier),
						offsetof(XLogLongPageHeaderData, xlp_sysid));
	}
	FreeDir(dir);
	fsync_fname(status, true);
}

static ControlFileData *
read_control(const char *data)
{
	bool		intact;
	ControlFileData *control = get_controlfile(data, &intact);

	if (!intact)
		elog(ERROR, "incorrect checksum in the control file of \"%s\"", data);
	return control;
}

/* update_controlfile() would panic on an error, also for a copy that can be discarded. */
static void
write_control(const char *path, ControlFileData *control)
{
	INIT_CRC32C(control->crc);
	COMP_CRC32C(control->crc, control, offsetof(ControlFileData, crc));
	FIN_CRC32C(control->crc);
	access_file(path, O_WRONLY, control, sizeof(*control), 0);
}

/* ---- numbers ---- */

static uint32
random_number(void)
{
	uint32		number;

	if (!pg_strong_random(&number, sizeof(number)))
		elog(ERROR, "could not generate a random number");
	return number;
}

static TimeLineID
timeline_after(TimeLineID used)
{
	return mg_timeline_after(used, random_number());
}

/* ---- the timeline of a stopped server ---- */

/*
 * Reads the checkpoint record at `lsn` on timeline `from`.  If `to` is another timeline, writes it
 * into copies of its segments instead.  The record can cross a page or segment boundary.
 */
static void
access_checkpoint(XLogRecPtr lsn, TimeLineID from, TimeLineID to, char *record)
{
	for (size_t done = 0; done < CHECKPOINT_BYTES;)
	{
		bool		starts_segment = XLogSegmentOffset(lsn, wal_segment_size) == 0;
		char		source[MAXPGPATH];
		char		path[MAXPGPATH];
		size_t		len;

		XLogFilePath(source, from, lsn / wal_segment_size, wal_segment_size);
		XLogFilePath(path, to, lsn / wal_segment_size, wal_segment_size);
		if (to != from && (done == 0 || starts_segment))
			copy_file(source, path);
		if (lsn % XLOG_BLCKSZ == 0)
			lsn += starts_segment ? SizeOfXLogLongPHD : SizeOfXLogShortPHD;
		len = Min(CHECKPOINT_BYTES - done, XLOG_BLCKSZ - lsn % XLOG_BLCKSZ);
		access_file(path, to == from ? O_RDONLY : O_WRONLY, record + done, len,
					(off_t) XLogSegmentOffset(lsn, wal_segment_size));
		done += len;
		lsn += len;
	}
}

static pg_crc32c
checkpoint_crc(const char *record)
{
	pg_crc32c	crc;

	INIT_CRC32C(crc);
	COMP_CRC32C(crc, record + SizeOfXLogRecord, CHECKPOINT_BYTES - SizeOfXLogRecord);
	COMP_CRC32C(crc, record, offsetof(XLogRecord, xl_crc));
	FIN_CRC32C(crc);
	return crc;
}

/* writeTimeLineHistory() needs shared memory, to notify the archiver. */
static void
write_history(TimeLineID from, TimeLineID to, XLogRecPtr lsn)
{
	List	   *history = readTimeLineHistory(from);
	StringInfoData text;

	/* A timeline ends with its last record, not after the next page's header. */
	if (XLogSegmentOffset(lsn, wal_segment_size) == SizeOfXLogLongPHD ||
		lsn % XLOG_BLCKSZ == SizeOfXLogShortPHD)
		lsn -= lsn % XLOG_BLCKSZ;
	initStringInfo(&text);
	for (int i = list_length(history) - 1; i >= 0; i--)
	{
		const TimeLineHistoryEntry *entry = list_nth(history, i);
		XLogRecPtr	end = i == 0 ? lsn : entry->end;

		appendStringInfo(&text, "%u\t%X/%X\tanother WAL identity\n", entry->tli,
						 LSN_FORMAT_ARGS(end));
	}
	writeTimeLineHistoryFile(to, text.data, text.len);
}

/*
 * Only adds files.  They take effect when the caller writes `control`.  A restore in place may have
 * reserved the numbers that this node's archive has.
 */
static void
move_checkpoint(ControlFileData *control)
{
	TimeLineID	from = control->checkPointCopy.ThisTimeLineID;
	TimeLineID	to = timeline_after(Max(from, mgrepl_timeline_last_taken()));
	char	   *record = palloc(CHECKPOINT_BYTES);
	XLogRecord *header = (XLogRecord *) record;
	CheckPoint	checkpoint;

	access_checkpoint(control->checkPoint, from, from, record);
	if (header->xl_tot_len != CHECKPOINT_BYTES || header->xl_crc != checkpoint_crc(record))
		elog(ERROR, "invalid checkpoint record at %X/%X", LSN_FORMAT_ARGS(control->checkPoint));
	memcpy(&checkpoint, record + CHECKPOINT_OFFSET, sizeof(checkpoint));
	checkpoint.PrevTimeLineID = control->checkPointCopy.PrevTimeLineID = from;
	checkpoint.ThisTimeLineID = control->checkPointCopy.ThisTimeLineID = to;
	memcpy(record + CHECKPOINT_OFFSET, &checkpoint, sizeof(checkpoint));
	header->xl_crc = checkpoint_crc(record);
	access_checkpoint(control->checkPoint, from, to, record);
	write_history(from, to, control->checkPoint);
}

/* ---- entry points ---- */

void
mgrepl_identity_prepare_copy(void)
{
	ControlFileData *control = read_control(MGREPL_STAGING_DIR);
	TimeLineID	used = Max(GetWALInsertionTimeLine(), control->checkPointCopy.ThisTimeLineID);

	control->system_identifier = GetSystemIdentifier();
	stamp_wal(MGREPL_STAGING_DIR "/" XLOGDIR, control->system_identifier);
	write_control(MGREPL_STAGING_DIR "/" XLOG_CONTROL_FILE, control);
	mgrepl_timeline_request(MGREPL_STAGING_DIR, timeline_after(used));
}

static void
renew(ControlFileData *control, uint64 old_identifier)
{
	bool		is_backup = access(BACKUP_LABEL_FILE, F_OK) == 0;
	TimeLineID	timeline;

	if (control->system_identifier == old_identifier)
	{
		/* As with initdb, the upper half is the time of creation. */
		control->system_identifier = (uint64) time(NULL) << 32 | random_number();
		stamp_wal(XLOGDIR, control->system_identifier);
		mgrepl_swap_step_done();
		if (!is_backup)
			move_checkpoint(control);
		mgrepl_swap_step_done();
	}
	write_control(XLOG_CONTROL_FILE, control);
	mgrepl_swap_step_done();
	timeline = control->checkPointCopy.ThisTimeLineID;
	mgrepl_timeline_request(".", is_backup ? timeline_after(timeline) : timeline);
	mgrepl_swap_step_done();

	/* The postmaster has read the file before loading this library. */
	LocalProcessControlFile(true);
	ereport(LOG,
			(errmsg("mgrepl: this node has the new system identifier %llu",
					(unsigned long long) control->system_identifier)));
}

void
mgrepl_identity_install(void)
{
	union
	{
		ControlFileData control;
		char		bytes[MG_IDENTITY_BYTES];
	}			then;
	size_t		len = 0;
	mg_status	status = mg_statefile_read(MG_IDENTITY_FILE, &then, sizeof(then), &len);
	ControlFileData *now;

	if (status == MG_E_NOT_FOUND)
		return;
	if (status != MG_OK || len < sizeof(ControlFileData))
		ereport(FATAL,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("mgrepl: could not read file \"%s\"", MG_IDENTITY_FILE),
				 errhint("Remove the file, and run mgreplctl new-identity.")));
	now = read_control(DataDir);

	/* A server that has run without this library may have standbys and backups by now. */
	if (now->checkPoint == then.control.checkPoint && now->state == then.control.state &&
		(now->state == DB_SHUTDOWNED || access(BACKUP_LABEL_FILE, F_OK) == 0) &&
		access(STANDBY_SIGNAL_FILE, F_OK) != 0 && access(RECOVERY_SIGNAL_FILE, F_OK) != 0)
		renew(now, then.control.system_identifier);
	else
		ereport(WARNING,
				(errmsg("mgrepl: ignoring the request for a new WAL identity"),
				 errdetail("The server has run since the request, or is set up for recovery."),
				 errhint("Stop the server, and run mgreplctl new-identity.")));
	(void) durable_unlink(MG_IDENTITY_FILE, FATAL);
}
