/*
 * pg/node/upgrade.c - see upgrade.h.
 *
 * A marker file records an incomplete upgrade.  It is in a directory that physical copies include,
 * and only its existence matters.
 */
#include "pg/node/upgrade.h"

#include <unistd.h>

#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "utils/lsyscache.h"

#include "host/os/statefile.h"
#include "pg/node/format.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/util/extension.h"
#include "pg/util/guc.h"

#define MARKER_FILE	"pg_stat/mgrepl.upgrading"

/* True if the current transaction has found the extension at version 1.7 or later */
static bool found_update = false;

bool
mgrepl_upgrade_extension_is_updated(void)
{
	return pg_atomic_read_u32(&mgrepl_shared->extension_is_updated) != 0;
}

static bool
members_are_upgraded(void)
{
	return pg_atomic_read_u32(&mgrepl_shared->members_are_upgraded) != 0;
}

bool
mgrepl_upgrade_is_complete(void)
{
	return mgrepl_upgrade_extension_is_updated() && members_are_upgraded();
}

/*
 * Keeps release 1.6 from a member's data and its backups.  They can hold prepared transactions with
 * locks on rows without a key, which its appliers would not avoid.  The data of release 1.0 keeps
 * its format until its sequences are converted.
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
	found_update = mgrepl_extension_is_at_least(1, 7);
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

void
mgrepl_upgrade_begin(void)
{
	pg_atomic_write_u32(&mgrepl_shared->members_are_upgraded, 0);
	if (mg_statefile_write(MARKER_FILE, MGREPL_VERSION, strlen(MGREPL_VERSION)) != MG_OK)
		ereport(LOG,
				(errcode_for_file_access(),
				 errmsg("mgrepl: could not write file \"%s\": %m", MARKER_FILE)));
}

void
mgrepl_upgrade_load(bool is_member)
{
	if (access(MARKER_FILE, F_OK) == 0)
		pg_atomic_write_u32(&mgrepl_shared->members_are_upgraded, 0);
	else if (is_member && !mgrepl_upgrade_extension_is_updated())
		mgrepl_upgrade_begin();
	else
		pg_atomic_write_u32(&mgrepl_shared->members_are_upgraded, 1);
}

void
mgrepl_upgrade_advance(bool hears_1_6, bool is_past_1_6)
{
	if (members_are_upgraded())
	{
		if (hears_1_6)
			mgrepl_upgrade_begin();
	}
	else if (is_past_1_6 && mgrepl_upgrade_extension_is_updated())
	{
		(void) durable_unlink(MARKER_FILE, LOG);
		pg_atomic_write_u32(&mgrepl_shared->members_are_upgraded, 1);
		ereport(LOG,
				(errmsg("mgrepl: all members are upgraded, so this node uses only the new locks")));
	}
}
