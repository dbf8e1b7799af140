/*
 * pg/groups/barrier.c - see barrier.h.
 *
 * A transaction over several clusters is decided by its row in the table of commit tokens.  The
 * barrier is a SHARE lock on that table.  Each transaction decided before it is prepared or
 * committed in all its groups, and no other can be committed in any.
 *
 * A failover can lose the cluster-wide lock, but not the local one.  The holder therefore catches
 * up after it has visited the groups.  If a decision has passed the barrier, its applier needs the
 * local lock, and aborts the holder with 40001.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "foreign/foreign.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "pg/admin/group_report.h"
#include "pg/commit/mark.h"
#include "pg/groups/barrier.h"
#include "pg/groups/map.h"
#include "pg/groups/query.h"
#include "pg/groups/remote.h"
#include "pg/lock/table_locks.h"
#include "pg/node/final_error.h"
#include "pg/shortcut/unlocked.h"
#include "pg/submit/read_index.h"
#include "pg/submit/retry_effects.h"
#include "pg/submit/wait.h"
#include "pg/util/clock.h"
#include "pg/util/run_as.h"
#include "pg/writeset/ready.h"

/* The longest wait for the lock */
#define BARRIER_WAIT_MS		10000

/* The longest time for which mgrepl.mark() stops commits while it waits for the groups */
#define MARK_WAIT_MS		40000

void
mgrepl_barrier_stop_decisions(int wait_ms)
{
	Oid			tokens = get_relname_relid("committed", get_namespace_oid("mgrepl_tokens", false));

	MG_RUN_WITH_SETTINGS(0);
	{
		if (LockTimeout == 0 || LockTimeout > wait_ms)
			mgrepl_run_set("lock_timeout", psprintf("%d", wait_ms));
		(void) mgrepl_table_lock(tokens, ShareLock, true);
		LockRelationOid(tokens, ShareLock);
	}
	MG_END_RUN();
}

/* Otherwise attach_group() could mistake the live group for a restored one (history.h). */
static void
require_recorded_history(const char *group)
{
	const char *recorded = GetForeignServerByName(group, false)->serverversion;
	List	   *row = linitial(mgrepl_group_query_apart(group, "SELECT mgrepl.history()", false));

	if (recorded == NULL || strstr(recorded, linitial(row)) == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("group \"%s\" has started a new branch", group),
				 errhint("Call mgrepl.attach_group() to accept it.")));
}

static int
ms_until(int64 deadline_us)
{
	return (int) Max((deadline_us - mgrepl_now_us()) / 1000, 1);
}

static bool
are_all_groups(const List *groups)
{
	List	   *current = mgrepl_map_groups();

	for (int i = 0; i < Min(list_length(current), list_length(groups)); i++)
		if (strcmp(list_nth(current, i), list_nth(groups, i)) != 0)
			return false;
	return list_length(current) == list_length(groups);
}

/* A transaction that is prepared at a group's mark is resolved after the restore. */
List *
mgrepl_barrier_mark_groups(const char *name, const List *groups, int lock_ms, int total_ms)
{
	const char *sql = psprintf("SELECT split_part(mgrepl.mark(%s), ':', 2)",
							   quote_literal_cstr(name));
	List	   *remotes = NIL;
	List	   *seqnos = NIL;
	ListCell   *cell;
	int64		deadline_us;

	/* Connect first, so that no commit waits for a group that is down. */
	mgrepl_unlocked_stop();
	mgrepl_retry_outlives();
	foreach(cell, groups)
	{
		MgRemote   *remote = mgrepl_remote(get_foreign_server_oid(lfirst(cell), false),
										   MG_REMOTE_APART);

		mgrepl_remote_configure(remote);
		mgrepl_remote_require(remote, 0);
		remotes = lappend(remotes, remote);
	}
	deadline_us = mgrepl_deadline(total_ms);
	mgrepl_barrier_stop_decisions(lock_ms);

	/* A group that is added from here on gets no shard before the barrier ends. */
	if (!are_all_groups(groups))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("a node group was added or dropped during the mark"),
				 mgrepl_errfinal()));
	foreach(cell, remotes)
		mgrepl_remote_send(lfirst(cell), sql);
	foreach(cell, remotes)
		(void) mgrepl_remote_wait(lfirst(cell), ms_until(deadline_us));
	foreach(cell, remotes)
	{
		MgRemote   *remote = lfirst(cell);

		mgrepl_remote_check(remote);
		seqnos = lappend(seqnos, pstrdup(PQgetvalue(remote->result, 0, 0)));
	}
	if (mgrepl_read_index_wait(false, ms_until(deadline_us)) != MG_READ_CURRENT)
		mgrepl_raise_behind();
	return seqnos;
}

static void
before_mark(const char *name)
{
	ListCell   *cell;

	foreach(cell, mgrepl_group_reports())
		if (((MgGroupReport *) lfirst(cell))->database != MyDatabaseId)
			ereport(WARNING,
					(errmsg("the mark does not cover node group \"%s\" of another database",
							((MgGroupReport *) lfirst(cell))->name),
					 errhint("Call mgrepl.mark() in the database that has the group.")));
	if (!mgrepl_map_has_groups())
		return;
	foreach(cell, mgrepl_map_groups())
		require_recorded_history(lfirst(cell));
	(void) mgrepl_barrier_mark_groups(name, mgrepl_map_groups(), BARRIER_WAIT_MS, MARK_WAIT_MS);
}

void
mgrepl_barrier_install(void)
{
	mgrepl_before_mark = before_mark;
}
