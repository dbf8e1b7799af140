/*
 * pg/storage/tablespaces.c - see tablespaces.h.
 *
 * Refusing statements would not be enough.  Recovery, autovacuum and the checkpointer would still
 * write to a wrong volume, which can be the only copy of another node's data.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/xact.h"
#include "access/xlog.h"
#include "common/controldata_utils.h"
#include "common/relpath.h"
#include "miscadmin.h"
#include "postmaster/startup.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "storage/lwlock.h"
#include "storage/procarray.h"

#include "pg/condition/store.h"
#include "pg/node/position.h"
#include "pg/node/unguarded.h"
#include "pg/storage/history.h"
#include "pg/storage/stamp.h"
#include "pg/storage/tablespaces.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/waits.h"
#include "pg/util/wal_scan.h"

#define LINKS		"pg_tblspc"
#define NEW_LINK	"pgsql_tmp.mgrepl_link"
#define DETACHED	"/detached_by_mgrepl"	/* is appended to the target of a link */
#define TEST_MS		250L
#define RENEW_US	USECS_PER_SEC

typedef struct Tablespace
{
	char		link[MAXPGPATH];
	char		location[MAXPGPATH];
	bool		is_detached;
	MgStampedVolume volume;
} Tablespace;

static struct
{
	pid_t		postmaster;
	bool		has_recovery_begun;
	bool		has_renewal_failed; /* and that is in the log */
	int64		test_at_us;
	int64		renew_at_us;
}			guard;

/* ---- links ---- */

/* An in-place tablespace has no link, and needs no guard. */
static bool
read_link(Oid oid, Tablespace *space)
{
	ssize_t		len;
	ssize_t		suffix_at;

	snprintf(space->link, sizeof(space->link), LINKS "/%u", oid);
	len = readlink(space->link, space->location, sizeof(space->location) - 1);
	if (len <= 0)
		return false;
	space->location[len] = '\0';
	suffix_at = len - (ssize_t) strlen(DETACHED);
	space->is_detached = suffix_at > 0 && strcmp(space->location + suffix_at, DETACHED) == 0;
	if (space->is_detached)
		space->location[suffix_at] = '\0';
	space->volume.tablespace = oid;
	snprintf(space->volume.directory, MAXPGPATH, "%s%s/" TABLESPACE_VERSION_DIRECTORY,
			 is_absolute_path(space->location) ? "" : LINKS "/", space->location);
	return true;
}

/* Returns a palloc'd list of all tablespaces, with the present state of their volumes. */
static List *
inspect_all(void)
{
	DIR		   *dir = AllocateDir(LINKS);
	const struct dirent *entry;
	List	   *spaces = NIL;
	Tablespace	space;

	while ((entry = ReadDirExtended(dir, LINKS, DEBUG1)) != NULL)
	{
		if (entry->d_name[0] == '.' || !read_link(atooid(entry->d_name), &space))
			continue;
		mgrepl_stamp_inspect(&space.volume);
		spaces = lappend(spaces, memcpy(palloc(sizeof(space)), &space, sizeof(space)));
	}
	FreeDir(dir);
	return spaces;
}

/* The change need not be durable, because each start tests the volumes again. */
static bool
set_detached(Tablespace *space, bool detached)
{
	char		target[MAXPGPATH + sizeof(DETACHED)];

	if (space->is_detached == detached)
		return true;
	snprintf(target, sizeof(target), "%s%s", space->location, detached ? DETACHED : "");
	(void) unlink(NEW_LINK);
	if (symlink(target, NEW_LINK) != 0 || rename(NEW_LINK, space->link) != 0)
		return false;
	space->is_detached = detached;
	return true;
}

static bool
is_available(const Tablespace *space)
{
	return space->volume.state == MG_STAMP_GOOD && !space->is_detached;
}

static bool
has_wrong_files(const Tablespace *space)
{
	return space->volume.state >= MG_STAMP_UNSTAMPED;
}

static const Tablespace *
first_unavailable(const List *spaces)
{
	ListCell   *cell;

	foreach(cell, spaces)
		if (!is_available(lfirst(cell)))
			return lfirst(cell);
	return NULL;
}

/* ---- the condition ---- */

/* The result is valid until the next call. */
static const char *
describe(const Tablespace *space)
{
	static char text[2 * MAXPGPATH];

	snprintf(text, sizeof(text), "the volume of tablespace %u at \"%s\" %s",
			 space->volume.tablespace, space->location,
			 space->volume.state == MG_STAMP_GOOD ? "could not be attached again" :
			 mgrepl_stamp_state_text(space->volume.state));
	return text;
}

static void
publish(const List *spaces)
{
	const Tablespace *space = first_unavailable(spaces);
	MgEvidence	evidence = {0};
	char		remedy[2 * MG_REASON_BYTES_MAX];

	if (space == NULL)
	{
		if (mgrepl_condition_clear(MG_COND_VOLUME_UNAVAILABLE))
			ereport(LOG, (errmsg("mgrepl: the volumes of all tablespaces are available again")));
		return;
	}
	evidence.detail = describe(space);
	evidence.remedy = mgrepl_condition_table[MG_COND_VOLUME_UNAVAILABLE].remedy;
	if (has_wrong_files(space))
	{
		snprintf(remedy, sizeof(remedy), "Mount the right volume, or rebuild the node. If no "
				 "node has better files, accept these by removing %s in the data directory.",
				 mgrepl_stamp_record_path(space->volume.tablespace));
		evidence.remedy = remedy;
		evidence.command = "SELECT mgrepl.rebuild()";
	}
	mgrepl_history_note(has_wrong_files(space) ? MG_HISTORY_SUSPECT : MG_HISTORY_SHARED);
	if (mgrepl_condition_raise(MG_COND_VOLUME_UNAVAILABLE, evidence))
		ereport(WARNING, (errmsg("mgrepl: %s", evidence.detail), errhint("%s", evidence.remedy)));
}

/* A volume that cannot be stamped, because it is full for example, remains usable. */
static void
renew(Tablespace *space)
{
	if (mgrepl_stamp_renew(&space->volume) || guard.has_renewal_failed)
		return;
	guard.has_renewal_failed = true;
	ereport(LOG,
			(errcode_for_file_access(),
			 errmsg("mgrepl: could not stamp the volume at \"%s\": %m", space->location)));
}

/* ---- start and exit ---- */

static ControlFileData
read_control(void)
{
	bool		is_intact;
	ControlFileData *file = get_controlfile(DataDir, &is_intact);
	ControlFileData control = *file;

	pfree(file);
	return control;
}

/* Attaches exactly the good volumes, while no process uses any. */
static List *
attach_good_volumes(void)
{
	List	   *spaces = inspect_all();
	ListCell   *cell;

	foreach(cell, spaces)
	{
		Tablespace *space = lfirst(cell);

		if (!set_detached(space, space->volume.state != MG_STAMP_GOOD))
			ereport(FATAL,
					(errcode_for_file_access(),
					 errmsg("mgrepl: could not replace symbolic link \"%s\": %m", space->link),
					 errdetail("The reason for the change is that %s.", describe(space))));
	}
	publish(spaces);
	return spaces;
}

void
mgrepl_tablespaces_before_start(void)
{
	bool		is_backup = mgrepl_unguarded_is_backup();

	mgrepl_stamp_remove_records(is_backup);
	if (is_backup)
		mgrepl_history_note(MG_HISTORY_SHARED);
	else
		list_free_deep(attach_good_volumes());
}

static void
wait_for_volume(Tablespace *space)
{
	ereport(LOG,
			(errmsg("mgrepl: crash recovery is waiting, because %s", describe(space)),
			 errhint("Mount the right volume. If it is lost, stop the server, move its data "
					 "directory away, and add the node again with mgreplctl join.")));
	while (space->volume.state != MG_STAMP_GOOD && read_link(space->volume.tablespace, space))
	{
		mgrepl_sleep(TEST_MS, MG_WAIT_MAIN);
		MgStartupInterrupts();
		mgrepl_stamp_inspect(&space->volume);
	}
}

/* The startup process logs its first message before it touches any tablespace. */
void
mgrepl_tablespaces_on_message(void)
{
	ControlFileData control;
	List	   *spaces;
	ListCell   *cell;

	if (MyBackendType != B_STARTUP || guard.has_recovery_begun)
		return;
	guard.has_recovery_begun = true;
	if (!mgrepl_condition_find(MG_COND_VOLUME_UNAVAILABLE, InvalidOid, NULL))
		return;
	control = read_control();
	spaces = inspect_all();
	foreach(cell, spaces)
	{
		Tablespace *space = lfirst(cell);

		if (space->volume.state != MG_STAMP_GOOD && control.state != DB_SHUTDOWNED &&
			mgrepl_wal_changes_tablespace(control.checkPointCopy.ThisTimeLineID,
										  control.checkPointCopy.redo, space->volume.tablespace))
			wait_for_volume(space);
	}
	list_free_deep(spaces);
	list_free_deep(attach_good_volumes());
}

/* The last renewal outdates all snapshots that lack the writes of the shutdown checkpoint. */
static void
at_postmaster_exit(int code, Datum arg)
{
	List	   *spaces = getpid() == guard.postmaster ? inspect_all() : NIL;
	ListCell   *cell;

	foreach(cell, spaces)
	{
		Tablespace *space = lfirst(cell);

		if (code == 0 && is_available(space) && space->volume.inode != 0 &&
			!mgrepl_unguarded_is_backup())
			renew(space);

		/* The next start may finish a state transfer, which removes the files behind old links. */
		if (code == 0 || !has_wrong_files(space))
			(void) set_detached(space, false);
	}
}

void
mgrepl_tablespaces_install(void)
{
	guard.postmaster = getpid();
	if (IsPostmasterEnvironment)
		on_proc_exit(at_postmaster_exit, (Datum) 0);
}

/* ---- while the server runs ---- */

/*
 * Shared buffers and open files can be those of the wrong volume, and only a crash discards them
 * without writing.  Recovery then repeats all writes since the last checkpoint.  That restores the
 * right volume, unless a checkpoint has completed or a page was changed in the meantime.
 */
static void
restart_after_swap(Tablespace *space)
{
	MgStampRecord *record = &space->volume.record;

	(void) set_detached(space, true);
	XLogFlush(mgrepl_position_wal_end());
	if (record->checkpoint != read_control().checkPoint ||
		mgrepl_wal_changes_tablespace(GetWALInsertionTimeLine(), record->wal_end,
									  space->volume.tablespace))
	{
		record->is_incomplete = true;
		(void) mgrepl_stamp_save_record(&space->volume);
	}
	ereport(LOG, (errmsg("mgrepl: restarting the server, because %s", describe(space))));
	_exit(2);
}

/* Has a cleanup of temporary files or empty directories removed the stamp of a volume in use? */
static bool
has_lost_stamp(const Tablespace *space)
{
	const MgStampedVolume *volume = &space->volume;

	return volume->state == MG_STAMP_UNSTAMPED && !space->is_detached &&
		(!volume->record.has_data ||
		 (volume->device == volume->record.device && volume->inode == volume->record.inode));
}

static void
follow_state(Tablespace *space)
{
	if (has_lost_stamp(space))
		space->volume.state = MG_STAMP_GOOD;
	if (has_wrong_files(space) && !space->is_detached)
		restart_after_swap(space);

	/* A read error does not show that another volume could appear. */
	if (space->volume.state != MG_STAMP_UNREADABLE)
		(void) set_detached(space, space->volume.state != MG_STAMP_GOOD);
}

static void
renew_if_changed(Tablespace *space, XLogRecPtr wal_end)
{
	MgStampRecord *record = &space->volume.record;
	XLogRecPtr	checkpoint = read_control().checkPoint;

	if (!is_available(space) || space->volume.inode == 0 || BackendXidGetPid(record->dropper) != 0)
		return;
	if (record->wal_end == wal_end && record->checkpoint == checkpoint &&
		space->volume.stamp[0] != '\0')
		return;
	record->wal_end = wal_end;
	record->checkpoint = checkpoint;
	renew(space);
}

int64
mgrepl_tablespaces_tend(void)
{
	int64		now = mgrepl_now_us();
	XLogRecPtr	wal_end;
	List	   *spaces;
	ListCell   *cell;

	if (now < guard.test_at_us)
		return guard.test_at_us;
	wal_end = mgrepl_position_wal_end();
	LWLockAcquire(TablespaceCreateLock, LW_EXCLUSIVE);
	spaces = inspect_all();
	foreach(cell, spaces)
	{
		follow_state(lfirst(cell));
		if (now >= guard.renew_at_us)
			renew_if_changed(lfirst(cell), wal_end);
	}
	LWLockRelease(TablespaceCreateLock);
	publish(spaces);
	if (now >= guard.renew_at_us)
		guard.renew_at_us = now + RENEW_US;
	guard.test_at_us = mgrepl_now_us() + (spaces != NIL ? TEST_MS * 1000 : RENEW_US);
	list_free_deep(spaces);
	return guard.test_at_us;
}

/*
 * Even a DROP TABLESPACE that fails can remove the stamp, so the record must not demand one.
 * PostgreSQL would take a detached tablespace for empty, although tables can be left in it.
 */
void
mgrepl_tablespaces_before_drop(Oid tablespace)
{
	MgStampRecord dropping = {.dropper = GetTopTransactionId()};
	Tablespace	space;

	LWLockAcquire(TablespaceCreateLock, LW_EXCLUSIVE);
	if (read_link(tablespace, &space))
	{
		mgrepl_stamp_inspect(&space.volume);
		if (has_wrong_files(&space) || (space.is_detached && space.volume.has_data))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("cannot drop the tablespace, because %s", describe(&space)),
					 errhint("mgrepl.conditions shows the remedy.")));
		space.volume.record = dropping;
		if (is_available(&space) && !mgrepl_stamp_save_record(&space.volume))
			ereport(ERROR,
					(errcode_for_file_access(),
					 errmsg("could not write file \"%s\": %m",
							mgrepl_stamp_record_path(tablespace))));
	}
	LWLockRelease(TablespaceCreateLock);
}

/* ---- questions ---- */

bool
mgrepl_tablespaces_are_available(void)
{
	List	   *spaces = inspect_all();
	bool		are_available = first_unavailable(spaces) == NULL;

	list_free_deep(spaces);
	return are_available;
}

bool
mgrepl_tablespace_location(Oid tablespace, char location[MAXPGPATH])
{
	Tablespace	space;

	if (!read_link(tablespace, &space) || !is_absolute_path(space.location))
		return false;
	strlcpy(location, space.location, MAXPGPATH);
	return true;
}

char *
mgrepl_tablespaces_absent_location(void)
{
	List	   *spaces = inspect_all();
	char	   *location = NULL;
	ListCell   *cell;

	foreach(cell, spaces)
	{
		Tablespace *space = lfirst(cell);

		get_parent_directory(space->volume.directory);
		if (location == NULL && !is_available(space) && access(space->volume.directory, F_OK) != 0)
			location = pstrdup(space->volume.directory);
	}
	list_free_deep(spaces);
	return location;
}
