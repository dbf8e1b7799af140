/*
 * pg/storage/history.c - see history.h.
 *
 * Each event is an empty file, so that writers need no lock, and hardly any disk space.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "miscadmin.h"
#include "port/pg_bitutils.h"
#include "storage/fd.h"

#include "pg/condition/gate.h"
#include "pg/condition/store.h"
#include "pg/storage/history.h"

#define DIRECTORY	"pg_logical"

static const char *const files[MG_HISTORY_COUNT] = {
	[MG_HISTORY_SHARED] = DIRECTORY "/pgsql_tmp.mgrepl_shared",	/* each copy notes this itself */
	[MG_HISTORY_SUSPECT] = DIRECTORY "/mgrepl_suspect",
	[MG_HISTORY_REFUTED] = DIRECTORY "/pgsql_tmp.mgrepl_refuted",
};

bool
mgrepl_history_has(MgHistory event)
{
	return access(files[event], F_OK) == 0;
}

void
mgrepl_history_note(MgHistory event)
{
	int			fd;

	if (mgrepl_history_has(event))
		return;
	fd = BasicOpenFile(files[event], O_WRONLY | O_CREAT);
	if (fd < 0)
	{
		ereport(LOG,
				(errcode_for_file_access(),
				 errmsg("mgrepl: could not create file \"%s\": %m", files[event])));
		return;
	}
	close(fd);
	(void) fsync_fname_ext(DIRECTORY, true, false, LOG);
}

bool
mgrepl_history_is_empty(void)
{
	for (MgHistory event = 0; event < MG_HISTORY_COUNT; event++)
		if (mgrepl_history_has(event))
			return false;
	return true;
}

void
mgrepl_history_clear(void)
{
	for (MgHistory event = 0; event < MG_HISTORY_COUNT; event++)
		if (mgrepl_history_has(event))
			(void) durable_unlink(files[event], LOG);
}

/*
 * Conditions that close the whole node concern its membership, which the core judges itself.  After
 * a restart of all nodes, members that are still catching up must be able to decide.
 */
static bool
concerns_this_data(MgCondition condition)
{
	const MgConditionRow *row = &mgrepl_condition_table[condition];

	if (row->scope == MG_SCOPE_OF_DATABASE)
		return mgrepl_condition_find(condition, MyDatabaseId, NULL);
	return row->forbids != MG_SERVE_EVERYTHING;
}

bool
mgrepl_data_may_vote(void)
{
	for (MgConditionSet set = mgrepl_node_obstacles(MG_SERVE_DATA_VOTES); set != 0; set &= set - 1)
		if (concerns_this_data(pg_rightmost_one_pos64(set)))
			return false;
	return !mgrepl_history_has(MG_HISTORY_SUSPECT);
}

bool
mgrepl_data_is_independent(void)
{
	return mgrepl_node_may(MG_SERVE_DATA_VOTES) && mgrepl_history_is_empty();
}
