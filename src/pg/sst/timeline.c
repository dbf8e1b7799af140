/*
 * pg/sst/timeline.c - see timeline.h.
 *
 * How: PostgreSQL ends an archive recovery in a new timeline, the first behind the recovered one
 * that has no history file.  So the copy is recovered as from an empty archive, and for that search
 * recoveryTargetTLI is the last number that is taken.  What this node's settings say of recoveries is
 * meant for others: the process that recovers has its own (pg/patch/recovery.h).
 *
 * When: the note lies in the copy itself, beside its control file, and comes into its place with
 * it.  It holds until that says a later timeline, so the recovery can be interrupted anywhere,
 * also between its last steps, when PostgreSQL has removed recovery.signal already.
 */
#include "postgres.h"

#include <dirent.h>
#include <fcntl.h>
#include <unistd.h>

#include "access/timeline.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogarchive.h"
#include "access/xlogrecovery.h"
#include "catalog/pg_control.h"
#include "common/controldata_utils.h"
#include "common/file_perm.h"
#include "miscadmin.h"
#include "replication/slot.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "utils/guc.h"

#include "host/os/statefile.h"
#include "pg/patch/recovery.h"
#include "pg/sst/timeline.h"
#include "sst/data_files.h"

#define RECOVERY_SIGNAL "recovery.signal"
#define STANDBY_SIGNAL	"standby.signal"

/* True if the server was started with a note, and not as a standby. */
static bool must_recover = false;

/* The last number that is taken, of the note in the data directory; 0: there is none. */
static TimeLineID
read_note(bool *cut)
{
	char		text[16];
	size_t		len;

	if (mg_statefile_read(MG_TIMELINE_FILE, text, sizeof(text) - 1, &len) != MG_OK)
		return 0;
	text[len] = '\0';
	*cut = strstr(text, MG_TIMELINE_CUT) != NULL;
	return (TimeLineID) strtoul(text, NULL, 10);
}

TimeLineID
mgrepl_timeline_last_taken(void)
{
	bool		cut;

	return read_note(&cut);
}

static TimeLineID
timeline_of(const char *data)
{
	bool		intact;
	ControlFileData *control = get_controlfile(data, &intact);
	TimeLineID	timeline = intact ? control->checkPointCopy.ThisTimeLineID : 0;

	pfree(control);
	return timeline;
}

void
mgrepl_timeline_request(const char *data, TimeLineID timeline)
{
	char	   *path = psprintf("%s/" MG_TIMELINE_FILE, data);
	char	   *text = psprintf("%u" MG_TIMELINE_CUT, timeline - 1);

	if (mg_statefile_write(path, text, strlen(text)) != MG_OK)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not write file \"%s\": %m", path),
				 errhint("Check the disk of the data directory.")));
}

/* No lock is needed: sessions have not started yet. */
static bool
has_logical_slot(void)
{
	for (int i = 0; i < max_replication_slots; i++)
	{
		ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];

		if (slot->in_use && SlotIsLogical(slot))
			return true;
	}
	return false;
}

/* Removes the other timelines' segments that begin at or after `lsn`.  The WAL summarizer would start in them. */
static void
remove_segments(TimeLineID own, XLogRecPtr lsn)
{
	DIR		   *dir = AllocateDir(XLOGDIR);
	struct dirent *de;

	while ((de = ReadDir(dir, XLOGDIR)) != NULL)
	{
		TimeLineID	timeline = own;
		XLogSegNo	segment = 0;

		if (IsXLogFileName(de->d_name))
			XLogFromFileName(de->d_name, &timeline, &segment, wal_segment_size);
		if (timeline == own || segment * wal_segment_size < lsn)
			continue;
		(void) durable_unlink(psprintf(XLOGDIR "/%s", de->d_name), FATAL);
		XLogArchiveCleanup(de->d_name);
	}
	FreeDir(dir);
}

/*
 * pg_receivewal would follow the history from the donor's timeline into this one.  So all earlier
 * timelines now end before any WAL.  They stay listed, because the page of the last checkpoint can
 * have their number in its header.
 */
static void
cut_history(TimeLineID own)
{
	List	   *history = readTimeLineHistory(own);
	StringInfoData text;

	/* A logical slot still has to read the earlier WAL.  A copy has no slots. */
	if (has_logical_slot())
	{
		remove_segments(own, ((TimeLineHistoryEntry *) linitial(history))->begin);
		return;
	}
	remove_segments(own, InvalidXLogRecPtr);
	initStringInfo(&text);
	for (int i = list_length(history) - 1; i > 0; i--)
		appendStringInfo(&text, "%u\t0/1\tanother WAL identity\n",
						 ((TimeLineHistoryEntry *) list_nth(history, i))->tli);
	writeTimeLineHistoryFile(own, text.data, text.len);
}

/* When the startup process exits: the checkpoint is on the new timeline, and no client has connected. */
static void
finish(int code, Datum cut)
{
	char		history[MAXFNAMELEN];

	/* If the timeline is wrong, the note stays and the self-test fails. */
	if (code != 0 || RecoveryInProgress() || GetWALInsertionTimeLine() <= mgrepl_timeline_last_taken())
		return;
	if (DatumGetBool(cut))
		cut_history(GetWALInsertionTimeLine());
	TLHistoryFileName(history, GetWALInsertionTimeLine());
	if (DatumGetBool(cut) && XLogArchivingActive() && !XLogArchiveIsReadyOrDone(history))
		XLogArchiveNotify(history);
	(void) durable_unlink(MG_TIMELINE_FILE, LOG);
}

/* Above what the configuration says, also when that is read again. */
static void
override(const char *name, const char *value)
{
	SetConfigOption(name, value, PGC_POSTMASTER, PGC_S_OVERRIDE);
}

/* PostgreSQL refuses to set a second target, even to nothing. */
static void
forget_target(void)
{
	static const char *const targets[] = {
		"recovery_target", "recovery_target_lsn", "recovery_target_name", "recovery_target_time", "recovery_target_xid"
	};

	for (int i = 0; i < lengthof(targets); i++)
	{
		const char *value = GetConfigOption(targets[i], false, false);

		if (value != NULL && value[0] != '\0')
			override(targets[i], "");
	}
}

/* In the startup process, before it looks for recovery.signal. */
static void
ask_for_timeline(void)
{
	bool		cut = false;
	TimeLineID	taken = read_note(&cut);
	TimeLineID	now = timeline_of(DataDir);
	int			fd;

	if (taken == 0 || access(STANDBY_SIGNAL, F_OK) == 0)
		return;
	before_shmem_exit(finish, BoolGetDatum(cut));
	if (now > taken)
		return;					/* it has one */
	fd = open(RECOVERY_SIGNAL, O_WRONLY | O_CREAT | O_CLOEXEC, pg_file_create_mode);
	if (fd < 0 || close(fd) != 0)
		ereport(FATAL,
				(errcode_for_file_access(),
				 errmsg("mgrepl: could not write file \"%s\": %m", RECOVERY_SIGNAL),
				 errhint("Check the disk of the data directory, and start the server again.")));
	ereport(LOG, (errmsg("mgrepl: recovering the new data into a new timeline")));

	mgrepl_recovery_skip_timelines(taken);
	override("restore_command", "false");
	override("recovery_target_timeline", "current");
	forget_target();
	override("recovery_min_apply_delay", "0");
	override("recovery_end_command", "");
	override("hot_standby", "off"); /* nobody reads before it is a node again, and max_connections may differ from the donor's */
}

bool
mgrepl_timeline_was_requested(void)
{
	return must_recover;
}

bool
mgrepl_timeline_was_missed(void)
{
	return must_recover && mgrepl_timeline_last_taken() != 0;
}

void
mgrepl_timeline_install(void)
{
	if (!IsPostmasterEnvironment || access(MG_TIMELINE_FILE, F_OK) != 0)
		return;
	must_recover = access(STANDBY_SIGNAL, F_OK) != 0;
	mgrepl_recovery_watch(ask_for_timeline);
	override("archive_cleanup_command", "");	/* the checkpointer's */
}
