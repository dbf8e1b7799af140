/*
 * pg/storage/history.c - see history.h.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "port/pg_bitutils.h"

#include "pg/condition/gate.h"
#include "pg/condition/store.h"
#include "pg/storage/flag_file.h"
#include "pg/storage/history.h"

#define DIRECTORY	"pg_logical"

static const char *const files[MG_HISTORY_COUNT] = {
	[MG_HISTORY_SHARED] = "pgsql_tmp.mgrepl_shared",	/* each copy notes this itself */
	[MG_HISTORY_SUSPECT] = "mgrepl_suspect",
	[MG_HISTORY_REFUTED] = "pgsql_tmp.mgrepl_refuted",
	[MG_HISTORY_DEVIATED] = "pgsql_tmp.mgrepl_deviated",
	[MG_HISTORY_JUST_DEVIATED] = "pgsql_tmp.mgrepl_just_deviated",
};

bool
mgrepl_history_has(MgHistory event)
{
	return mgrepl_flag_file_exists(DIRECTORY, files[event]);
}

void
mgrepl_history_note(MgHistory event)
{
	mgrepl_flag_file_set(DIRECTORY, files[event], true);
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
mgrepl_history_begin_pass(void)
{
	if (!mgrepl_history_has(MG_HISTORY_JUST_DEVIATED))
		return;
	mgrepl_history_note(MG_HISTORY_DEVIATED);
	if (mgrepl_history_has(MG_HISTORY_DEVIATED))
		mgrepl_flag_file_set(DIRECTORY, files[MG_HISTORY_JUST_DEVIATED], false);
}

void
mgrepl_history_clear(void)
{
	for (MgHistory event = 0; event < MG_HISTORY_COUNT; event++)
		if (event != MG_HISTORY_JUST_DEVIATED)
			mgrepl_flag_file_set(DIRECTORY, files[event], false);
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
