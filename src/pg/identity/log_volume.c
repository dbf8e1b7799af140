/*
 * pg/identity/log_volume.c - see log_volume.h.
 *
 * The stamp is renewed once in each provider process, because a flush in the provider's loop would
 * delay commits.  That exposes an outdated copy of the log, such as one below the mount point.
 *
 * A log that is newer than the data is accepted.  The provider recognizes such data as restored.
 */
#include "postgres.h"

#include <sys/stat.h>
#include <unistd.h>

#include "access/xact.h"
#include "commands/extension.h"
#include "fmgr.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "storage/fd.h"

#include "host/log/home.h"
#include "host/os/statefile.h"
#include "pg/config/resources.h"
#include "pg/identity/last_view.h"
#include "pg/identity/log_volume.h"
#include "pg/node/error.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/storage/stamp.h"
#include "pg/util/clock.h"
#include "pg/util/extension.h"
#include "pg/util/guc.h"

/* Its note (host/log/home.h) exposes a record that was restored from a copy of the files. */
#define HOME_DIR	"pg_logical/pgsql_tmp.mgrepl_log_home"

#define MOUNT_REMEDY	"Mount the right volume. If it is permanently lost, "
#define LOSS_NOTE \
	"The node then joins with a new log. A commit that only the old log had is lost."
#define RETRY_US	(60 * USECS_PER_SEC)

PG_FUNCTION_INFO_V1(mgrepl_accept_log_loss);

/* The directory that this provider has opened */
static struct
{
	bool		is_separate;
	bool		is_claimed;
	uint64		device;
	uint64		inode;
	char		stamp[MAXPGPATH];	/* empty: it could not be stamped */
	int64		retry_at_us;
}			opened;

static bool
has_record(void)
{
	return access(mgrepl_stamp_record_path(MG_STAMP_OF_LOG), F_OK) == 0;
}

static void
remove_record(void)
{
	if (has_record())
		(void) durable_unlink(mgrepl_stamp_record_path(MG_STAMP_OF_LOG), ERROR);
}

/* Data without a record of its own has no claim to any volume, so the state is then GOOD. */
static void
inspect(MgStampedVolume *volume)
{
	mg_home		home;

	volume->tablespace = MG_STAMP_OF_LOG;
	strlcpy(volume->directory, mgrepl_gcache_dir, sizeof(volume->directory));
	mgrepl_stamp_inspect(volume);
	if (!has_record() || (mg_home_look(HOME_DIR, &home) == MG_OK && home == MG_HOME_COPY))
	{
		memset(&volume->record, 0, sizeof(volume->record));
		volume->state = MG_STAMP_GOOD;
	}
}

/* The result is valid until the next call. */
static const char *
describe(const MgStampedVolume *volume)
{
	static char text[2 * MAXPGPATH];

	snprintf(text, sizeof(text), "the volume of the writeset log at \"%s\" %s", volume->directory,
			 volume->state == MG_STAMP_FOREIGN ? "belongs to another node, or was given up" :
			 volume->state == MG_STAMP_OTHER_TIME ? "is older than the data directory" :
			 mgrepl_stamp_state_text(volume->state));
	return text;
}

/* Returns the remedy if the loss of an unavailable volume cannot be accepted yet, or NULL. */
static const char *
obstacle_to_acceptance(const MgStampedVolume *volume)
{
	static char remedy[2 * MG_REASON_BYTES_MAX];

	if (volume->state == MG_STAMP_UNREADABLE)
	{
		snprintf(remedy, sizeof(remedy), "Check that directory's permissions and disk. If they are "
				 "sound, remove %s in the data directory.",
				 mgrepl_stamp_record_path(MG_STAMP_OF_LOG));
		return remedy;
	}
	if (volume->state != MG_STAMP_MISSING)
	{
		snprintf(remedy, sizeof(remedy), MOUNT_REMEDY "move everything out of that directory. If "
				 "these files are this node's latest log, remove %s in the data directory instead.",
				 mgrepl_stamp_record_path(MG_STAMP_OF_LOG));
		return remedy;
	}
	if (!mgrepl_config_can_use_directory(volume->directory))
		return MOUNT_REMEDY "create that directory on a new one, owned by the server's user.";

	/* The appliers can still be waiting for entries of the lost log. */
	if (pg_atomic_read_u32(&mgrepl_shared->initialized) != 0)
		return MOUNT_REMEDY "restart the server.";
	return NULL;
}

/* ---- the start ---- */

static bool
data_belongs_to_cluster(void)
{
	mg_gtid		position;
	bool		belongs;

	StartTransactionCommand();
	belongs = mgrepl_position_read(&position) && OidIsValid(get_extension_oid("mgrepl", true));
	CommitTransactionCommand();
	return belongs;
}

/* ALTER EXTENSION UPDATE needs a primary component, so the function may be out of reach. */
static const char *
remedy_with_consent(void)
{
	static char remedy[2 * MG_REASON_BYTES_MAX];
	bool		has_function;

	StartTransactionCommand();
	has_function = !mgrepl_extension_is_outdated();
	CommitTransactionCommand();
	if (has_function)
		return MOUNT_REMEDY "run SELECT mgrepl.accept_log_loss(). " LOSS_NOTE;
	snprintf(remedy, sizeof(remedy), MOUNT_REMEDY "remove %s in the data directory. " LOSS_NOTE,
			 mgrepl_stamp_record_path(MG_STAMP_OF_LOG));
	return remedy;
}

bool
mgrepl_log_volume_is_ready(MgEvidence *evidence)
{
	MgStampedVolume volume;

	inspect(&volume);
	if (volume.state == MG_STAMP_GOOD)
		return true;
	if (!data_belongs_to_cluster())
	{
		remove_record();
		return true;
	}
	*evidence = (MgEvidence) {.detail = describe(&volume)};
	evidence->remedy = obstacle_to_acceptance(&volume);

	/* The condition has no command, because only the operator knows that a volume is lost. */
	if (evidence->remedy == NULL)
		evidence->remedy = remedy_with_consent();
	return false;
}

/* Can this directory be absent while the data directory is there?  In doubt, it can. */
static bool
is_separate(const struct stat *directory)
{
	char	   *log_path = realpath(mgrepl_gcache_dir, NULL);
	char	   *data_path = realpath(DataDir, NULL);
	struct stat data;
	bool		is_inside = log_path != NULL && data_path != NULL &&
		path_is_prefix_of_path(data_path, log_path);

	free(log_path);
	free(data_path);
	return !is_inside || stat(DataDir, &data) != 0 || data.st_dev != directory->st_dev;
}

void
mgrepl_log_volume_note_open(void)
{
	struct stat st;

	if (stat(mgrepl_gcache_dir, &st) != 0)
		ereport(FATAL,
				(errcode_for_file_access(),
				 errmsg("mgrepl: could not stat directory \"%s\": %m", mgrepl_gcache_dir)));
	opened.is_separate = is_separate(&st);
	opened.device = st.st_dev;
	opened.inode = st.st_ino;
}

/* ---- while the provider runs ---- */

static void
require_opened_directory(void)
{
	struct stat st;

	if (stat(mgrepl_gcache_dir, &st) != 0 || st.st_dev != opened.device ||
		st.st_ino != opened.inode)
		ereport(FATAL,
				(errcode(ERRCODE_IO_ERROR),
				 errmsg("mgrepl: the writeset log at \"%s\" was unmounted or replaced",
						mgrepl_gcache_dir)));
}

/* As with a tablespace, a volume that cannot be stamped remains usable. */
static void
stamp_volume(void)
{
	MgStampedVolume volume;

	inspect(&volume);
	require_opened_directory();
	volume.has_data = true;
	if (mgrepl_stamp_renew(&volume) && (MakePGDirectory(HOME_DIR) == 0 || errno == EEXIST) &&
		mg_home_settle(HOME_DIR) == MG_OK)
	{
		strlcpy(opened.stamp, volume.stamp, sizeof(opened.stamp));
		return;
	}
	ereport(LOG,
			(errcode_for_file_access(),
			 errmsg("mgrepl: could not stamp the volume at \"%s\": %m", volume.directory)));
	opened.stamp[0] = '\0';
	opened.retry_at_us = mgrepl_now_us() + RETRY_US;
}

void
mgrepl_log_volume_claim(void)
{
	if (likely(opened.is_claimed))
		return;
	opened.is_claimed = true;
	if (opened.is_separate)
		stamp_volume();
	else if (has_record())
		(void) durable_unlink(mgrepl_stamp_record_path(MG_STAMP_OF_LOG), LOG);
}

void
mgrepl_log_volume_watch(void)
{
	if (!opened.is_separate)
		return;
	require_opened_directory();
	if (opened.is_claimed && (access(opened.stamp, F_OK) != 0 || !has_record()) &&
		mgrepl_now_us() >= opened.retry_at_us)
		stamp_volume();
}

/* ---- the operator's consent ---- */

/* The members' addresses were stored beside the lost log, but the data has its last view. */
static void
create_directory_with_seeds(const char *directory)
{
	const char *path = psprintf("%s/seeds", directory);
	mg_gtid		position;
	mg_view		view;
	StringInfoData seeds;

	(void) mgrepl_position_read(&position);
	mgrepl_last_view_read(&position.uuid, &view);
	initStringInfo(&seeds);
	for (const mg_member *m = view.members; m < view.members + mg_view_size(&view); m++)
		if (strcmp(m->name, mgrepl_node_name) != 0)
			appendStringInfo(&seeds, "%s%s", seeds.len > 0 ? "," : "", m->address);
	if ((MakePGDirectory(directory) != 0 && errno != EEXIST) ||
		mg_statefile_write(path, seeds.data, seeds.len) != MG_OK)
		ereport(ERROR,
				(errcode_for_file_access(), errmsg("could not write file \"%s\": %m", path)));
	(void) fsync_fname_ext(psprintf("%s/..", directory), true, true, ERROR);
}

/* Returns false if the node is not waiting for a volume. */
Datum
mgrepl_accept_log_loss(PG_FUNCTION_ARGS)
{
	MgStampedVolume volume;
	const char *remedy;

	mgrepl_require_loaded();
	inspect(&volume);
	if (volume.state == MG_STAMP_GOOD)
		PG_RETURN_BOOL(false);
	if ((remedy = obstacle_to_acceptance(&volume)) != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot start a new writeset log yet"),
				 errdetail("The reason is that %s.", describe(&volume)),
				 errhint("%s", remedy)));
	create_directory_with_seeds(volume.directory);
	remove_record();
	ereport(LOG, (errmsg("mgrepl: the loss of the writeset log at \"%s\" was accepted",
						 volume.directory)));
	PG_RETURN_BOOL(true);
}
