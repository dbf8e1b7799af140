/*
 * pg/storage/gaps.c - see gaps.h.
 */
#include "postgres.h"

#include "common/controldata_utils.h"
#include "miscadmin.h"

#include "pg/node/unguarded.h"
#include "pg/storage/flag_file.h"
#include "pg/storage/gaps.h"
#include "pg/util/guc.h"

static const char *const files[MG_GAP_COUNT] = {
	[MG_GAP_CRASH] = "pgsql_tmp.mgrepl_gap_crash",
	[MG_GAP_BACKUP] = "pgsql_tmp.mgrepl_gap_backup",
	[MG_GAP_LOG] = "replacement",
};

/* A note is stored with what it describes, so a former log that returns has none. */
static const char *
directory_of(MgGap gap)
{
	return gap == MG_GAP_LOG ? mgrepl_gcache_dir : "pg_logical";
}

bool
mgrepl_gap_exists(MgGap gap)
{
	return mgrepl_flag_file_exists(directory_of(gap), files[gap]);
}

void
mgrepl_gap_set(MgGap gap, bool exists)
{
	mgrepl_flag_file_set(directory_of(gap), files[gap], exists);
}

void
mgrepl_gaps_before_start(void)
{
	bool		is_intact;
	ControlFileData *control = get_controlfile(DataDir, &is_intact);

	if (mgrepl_unguarded_is_backup())
		mgrepl_gap_set(MG_GAP_BACKUP, true);
	else if (control->state != DB_SHUTDOWNED)
		mgrepl_gap_set(MG_GAP_CRASH, true);
	pfree(control);
}
