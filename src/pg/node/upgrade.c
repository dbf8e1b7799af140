/*
 * pg/node/upgrade.c - see upgrade.h.
 *
 * A marker file records an incomplete upgrade.  The switch renames it, and the last step after the
 * switch removes it.  It is in a directory that physical copies include, and only its existence
 * matters.  Its name has the release, so that the previous one ignores it after a return.
 */
#include "pg/node/upgrade.h"

#include <unistd.h>

#include "access/xact.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "utils/lsyscache.h"

#include "host/os/statefile.h"
#include "pg/node/format.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/util/defaults.h"
#include "pg/util/extension.h"
#include "pg/util/guc.h"

#define UPGRADING_FILE	"pg_stat/mgrepl.upgrading-to-" MG_RELEASE_NAME
#define SWITCHED_FILE	"pg_stat/mgrepl.switched-to-" MG_RELEASE_NAME

/* True if the current transaction has found the extension at this release's version */
static bool found_update = false;

/* The start time of the last statement that has followed the cluster's defaults */
static TimestampTz followed_at = 0;

bool
mgrepl_upgrade_extension_is_updated(void)
{
	return pg_atomic_read_u32(&mgrepl_shared->extension_is_updated) != 0;
}

bool
mgrepl_upgrade_has_switched(void)
{
	return pg_atomic_read_u32(&mgrepl_shared->members_are_upgraded) != 0;
}

bool
mgrepl_upgrade_is_complete(void)
{
	return mgrepl_upgrade_extension_is_updated() && mgrepl_upgrade_has_switched();
}

/* ---- the defaults ---- */

void
mgrepl_upgrade_follow(void)
{
	mgrepl_defaults_use_previous(!mgrepl_upgrade_has_switched() &&
								 pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_YES);
}

void
mgrepl_upgrade_begin_statement(void)
{
	if (followed_at == GetCurrentStatementStartTimestamp())
		return;
	followed_at = GetCurrentStatementStartTimestamp();
	mgrepl_upgrade_follow();
}

/* ---- the extension ---- */

/*
 * Keeps the previous release from a member's data and its backups, which have no node.state.  The
 * data of release 1.0 keeps its format until its sequences are converted.
 */
static void
raise_data_format(void)
{
	int			format = mgrepl_position_data_format();

	if (OidIsValid(mgrepl_position_database()) &&
		format != MG_DATA_FORMAT_1_0 && format < MG_DATA_FORMAT_UPGRADED)
		mgrepl_position_set_data_format(MG_DATA_FORMAT_UPGRADED);
}

void
mgrepl_upgrade_check_extension(void)
{
	if (get_database_oid(mgrepl_database, true) != MyDatabaseId)
		return;
	found_update = mgrepl_extension_is_at_least(2, 0);
	if (found_update)
		raise_data_format();
}

void
mgrepl_upgrade_xact_end(bool is_commit)
{
	if (is_commit && found_update)
		pg_atomic_write_u32(&mgrepl_shared->extension_is_updated, 1);
	found_update = false;
}

/* ---- the marker ---- */

static bool
exists(const char *path)
{
	return access(path, F_OK) == 0;
}

static void
set_switched(bool has_switched)
{
	(void) pg_atomic_exchange_u32(&mgrepl_shared->members_are_upgraded, has_switched);
	mgrepl_upgrade_follow();
}

static void
write_marker(const char *path)
{
	if (mg_statefile_write(path, MGREPL_VERSION, strlen(MGREPL_VERSION)) != MG_OK)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("mgrepl: could not write file \"%s\": %m", path)));
}

void
mgrepl_upgrade_begin(void)
{
	write_marker(UPGRADING_FILE);
	set_switched(false);
}

void
mgrepl_upgrade_load(bool is_member)
{
	if (exists(UPGRADING_FILE))
		set_switched(false);
	else if (is_member && mgrepl_position_data_format() < MG_DATA_FORMAT_UPGRADED &&
			 !exists(SWITCHED_FILE))
		mgrepl_upgrade_begin();
	else
		set_switched(true);
}

void
mgrepl_upgrade_forget(void)
{
	if (exists(UPGRADING_FILE))
		(void) durable_unlink(UPGRADING_FILE, ERROR);

	/* With an older extension, the next start would take the data for that of an older cluster. */
	if (!mgrepl_upgrade_extension_is_updated())
		write_marker(SWITCHED_FILE);
	set_switched(true);
}

/* If the marker stays, the node switches again after its next start. */
void
mgrepl_upgrade_switch(void)
{
	(void) durable_rename(UPGRADING_FILE, SWITCHED_FILE, LOG);
	set_switched(true);
}

bool
mgrepl_upgrade_steps_are_due(void)
{
	return mgrepl_upgrade_is_complete() && exists(SWITCHED_FILE);
}

void
mgrepl_upgrade_note_steps_done(void)
{
	(void) durable_unlink(SWITCHED_FILE, LOG);
}
