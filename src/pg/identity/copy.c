/*
 * pg/identity/copy.c - see copy.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/extension.h"

#include "host/log/home.h"
#include "pg/condition/store.h"
#include "pg/identity/copy.h"
#include "pg/node/database_map.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/node/upgrade.h"
#include "pg/storage/flag_file.h"
#include "pg/storage/gaps.h"
#include "pg/util/guc.h"
#include "sst/data_files.h"
#include "sst/isolated_file.h"

#define FROM_BACKUP		"its data comes from a base backup or a standby"
#define FROM_FILES		"its files were copied or moved"

/* A state transfer and a restore in place also recover a backup. */
static bool
is_from_backup(void)
{
	return mgrepl_gap_exists(MG_GAP_BACKUP) &&
		!mgrepl_flag_file_exists(mgrepl_gcache_dir, MG_REPLACED_FILE);
}

const char *
mgrepl_copy_evidence(MgOutsider node)
{
	int			m = mg_view_find_voter_name(node.last_view, mgrepl_node_name);

	if (node.is_key_listed || !is_from_backup())
		return NULL;
	if (mgrepl_flag_file_exists(".", MG_ISOLATED_FILE))
		return "mgreplctl restore has made it";

	/* At the member's own address, the backup may be meant to replace that member's data. */
	if (m >= 0)
		return strcmp(node.last_view->members[m].address, node.address) != 0 ? FROM_BACKUP : NULL;

	/* Without keys, a backup with a new name joins by itself. */
	return node.has_key || !node.has_seeds ? FROM_BACKUP : NULL;
}

/* Publishes only what sessions need to read tables.  The provider's start does the rest. */
static bool
publish_membership(void)
{
	mg_gtid		position;
	uint32		open = MG_NODE_OPEN;
	bool		belongs;

	if (pg_atomic_read_u32(&mgrepl_shared->clustered) != MG_CLUSTERED_UNKNOWN)
		return pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_YES;
	StartTransactionCommand();
	belongs = mgrepl_position_read(&position) && OidIsValid(get_extension_oid("mgrepl", true));
	if (belongs)
	{
		mgrepl_database_map_load();
		mgrepl_upgrade_load(true);
	}
	CommitTransactionCommand();
	if (!belongs)
		return false;
	(void) pg_atomic_compare_exchange_u32(&mgrepl_shared->node_state, &open, MG_NODE_NON_PRIMARY);
	pg_atomic_write_u32(&mgrepl_shared->clustered, MG_CLUSTERED_YES);
	return true;
}

void
mgrepl_copy_note_blocked_start(MgCondition condition)
{
	mg_home		home;
	const char *evidence = NULL;

	if ((condition != MG_COND_KEYS_UNREADABLE && condition != MG_COND_LOG_UNUSABLE &&
		 condition != MG_COND_CANNOT_LISTEN) || !publish_membership())
		return;
	if (is_from_backup())
		evidence = FROM_BACKUP;
	else if (mg_home_look(mgrepl_gcache_dir, &home) == MG_OK && home == MG_HOME_COPY)
		evidence = FROM_FILES;
	mgrepl_condition_set(MG_COND_DUPLICATE, evidence != NULL, (MgEvidence) {.detail = evidence});
}
