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
#include "postmaster/bgworker.h"
#include "replication/walsender.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "pg/admin/group_report.h"
#include "pg/commit/mark.h"
#include "pg/commit/token.h"
#include "pg/groups/atomic.h"
#include "pg/groups/barrier.h"
#include "pg/groups/budget.h"
#include "pg/groups/link.h"
#include "pg/groups/map.h"
#include "pg/groups/query.h"
#include "pg/groups/snapshot.h"
#include "pg/lock/table_locks.h"
#include "pg/node/final_error.h"
#include "pg/shortcut/unlocked.h"
#include "pg/submit/read_index.h"
#include "pg/submit/retry_effects.h"
#include "pg/submit/sync_wait.h"
#include "pg/submit/wait.h"
#include "pg/util/clock.h"
#include "pg/util/run_as.h"
#include "pg/writeset/ready.h"

/* The longest wait for the lock, and for the resolver */
#define BARRIER_WAIT_MS		10000
#define RESOLVER_POLL_MS	250

/* The longest wait for the slots of all full groups, which the transaction may never use */
#define SLOT_WAIT_MS		1000

/* The longest time for which mgrepl.mark() stops commits while it waits for the groups */
#define MARK_WAIT_MS		40000

/* Commits stay stopped this long for a COMMIT PREPARED, or new ones could starve the reader. */
#define SECOND_PHASE_MS		250

typedef struct Part
{
	const char *name;
	ErrorData  *failure;		/* why it has no snapshot */
} Part;

/* All in TopTransactionContext */
typedef struct Snapshots
{
	MemoryContextCallback at_end;
	bool		waived;			/* each group takes its snapshot at its first use */
	const char *refusal;		/* why no group can be used */
	List	   *groups;
	bool		complete;
	Part	   *unresolved;		/* a decided transaction is still prepared there */
} Snapshots;

static Snapshots *snapshots = NULL;
static bool consistent_reads = true;
static PGresult *prepared_tokens = NULL;

/* Takes two locks, each within wait_ms.  They last until the end of the (sub)transaction. */
static void
stop_decisions(int wait_ms)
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

/* Runs a step in a subtransaction that keeps no lock.  Returns its error, or NULL. */
static ErrorData *
attempt(void (*step) (const char *), const char *group)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	ErrorData  *volatile error = NULL;

	BeginInternalSubTransaction(NULL);
	PG_TRY();
	{
		step(group);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(TopTransactionContext);
		error = mgrepl_catch_error();
	}
	PG_END_TRY();
	RollbackAndReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	if (error != NULL && (error->sqlerrcode == ERRCODE_QUERY_CANCELED ||
						  error->sqlerrcode == ERRCODE_T_R_SERIALIZATION_FAILURE))
		mgrepl_rethrow(error);
	return error;
}

/* Replaces the group's snapshot, and then fills prepared_tokens. */
static void
renew_in(const char *group)
{
	MgLink	   *link = mgrepl_link(get_foreign_server_oid(group, false));

	mgrepl_atomic_install();
	mgrepl_link_send(link, MG_SNAPSHOT_RENEW,
					 "SELECT substring(gid FROM ':(mgc1:[0-9a-f]+):') FROM pg_prepared_xact()",
					 false, &prepared_tokens);
	mgrepl_link_require_open(link);
}

static bool
has_unfinished_commit(const char *group)
{
	renew_in(group);
	for (int i = 0; i < PQntuples(prepared_tokens); i++)
		if (mgrepl_token_is_committed(PQgetvalue(prepared_tokens, i, 0)))
			return true;
	return false;
}

static void
take_snapshots(const char *unused)
{
	ListCell   *cell;

	stop_decisions(BARRIER_WAIT_MS);
	foreach(cell, snapshots->groups)
	{
		Part	   *group = lfirst(cell);
		int64		deadline_us = mgrepl_deadline(SECOND_PHASE_MS);

		if (group->failure != NULL)
			continue;
		while (has_unfinished_commit(group->name))
		{
			if (mgrepl_deadline_passed(deadline_us))
			{
				snapshots->unresolved = group;
				ereport(ERROR,
						(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
						 errmsg("a committed transaction is still prepared in group \"%s\"",
								group->name),
						 errhint("See mgrepl.in_doubt, and retry the transaction.")));
			}
			mgrepl_wait_latch(mgrepl_deadline(1), MG_WAIT_COMMIT, MG_WAIT_YIELDS);
		}

		/* The list of prepared transactions is newer than the snapshot of its query. */
		renew_in(group->name);
	}
	mgrepl_sync_wait_renew();
}

static void
forget_snapshots(void *arg)
{
	snapshots = NULL;
}

static void
begin_snapshots(const char *refusal)
{
	snapshots = MemoryContextAllocZero(TopTransactionContext, sizeof(Snapshots));
	snapshots->at_end.func = forget_snapshots;
	MemoryContextRegisterResetCallback(TopTransactionContext, &snapshots->at_end);
	snapshots->refusal = refusal;
	snapshots->waived = !consistent_reads ||
		(MyBgworkerEntry != NULL && strcmp(MyBgworkerEntry->bgw_library_name, "mgrepl") == 0);
}

/* Fills snapshots->groups, and starts a transaction in each group that can be reached. */
static void
connect_to_groups(void)
{
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);

	mgrepl_budget_limit_waits(SLOT_WAIT_MS);
	PG_TRY();
	{
		ListCell   *cell;

		foreach(cell, mgrepl_map_groups())
		{
			Part	   *group = palloc(sizeof(Part));

			group->name = lfirst(cell);
			group->failure = attempt(renew_in, group->name);
			snapshots->groups = lappend(snapshots->groups, group);
		}
	}
	PG_FINALLY();
	{
		mgrepl_budget_limit_waits(0);
	}
	PG_END_TRY();
	MemoryContextSwitchTo(caller);
}

void
mgrepl_barrier_before_query(void)
{
	ListCell   *cell;
	ErrorData  *error = NULL;
	bool		any = false;
	int64		deadline_us;

	if (XactIsoLevel != XACT_REPEATABLE_READ || snapshots != NULL || !FirstSnapshotSet ||
		IsInParallelMode() || mgrepl_sync_wait_in_command())
		return;

	/* Also without groups: if one is added later, the snapshot is in use and must stay. */
	begin_snapshots(am_walsender || strncmp(application_name, "mgrepl", strlen("mgrepl")) == 0 ?
					"This is a replication connection, or has an application_name of mgrepl." :
					NULL);
	if (snapshots->waived || snapshots->refusal != NULL || !mgrepl_map_has_groups() ||
		mgrepl_lacks_sync_wait())
		return;

	/* Connect first, so that no commit waits for a group that is down. */
	connect_to_groups();
	foreach(cell, snapshots->groups)
		any |= ((Part *) lfirst(cell))->failure == NULL;
	deadline_us = mgrepl_deadline(BARRIER_WAIT_MS);
	while (any && (error = attempt(take_snapshots, NULL)) != NULL && snapshots->unresolved != NULL)
	{
		if (mgrepl_deadline_passed(deadline_us))
			snapshots->unresolved->failure = error;
		snapshots->unresolved = NULL;
		mgrepl_wait_latch(mgrepl_deadline(RESOLVER_POLL_MS), MG_WAIT_COMMIT, MG_WAIT_YIELDS);
	}
	foreach(cell, snapshots->groups)
		if (((Part *) lfirst(cell))->failure == NULL)
			((Part *) lfirst(cell))->failure = error;
	snapshots->complete = true;
}

void
mgrepl_barrier_before_utility(const Node *statement)
{
	if (IsA(statement, VariableSetStmt))
	{
		const VariableSetStmt *set = (const VariableSetStmt *) statement;

		if (snapshots == NULL && set->kind == VAR_SET_MULTI &&
			strcmp(set->name, "TRANSACTION SNAPSHOT") == 0)
			begin_snapshots("An imported snapshot covers only the query cluster.");
	}
	else if (!IsA(statement, TransactionStmt) &&
			 (IsTransactionBlock() || mgrepl_sync_wait_runs_queries(statement)))
		mgrepl_barrier_before_query();
}

void
mgrepl_barrier_check(Oid server)
{
	const char *name;
	ListCell   *cell;

	/* A command such as ANALYZE needs no common snapshot. */
	if (XactIsoLevel != XACT_REPEATABLE_READ ||
		(snapshots != NULL ? snapshots->waived : mgrepl_sync_wait_in_command()))
		return;
	name = GetForeignServer(server)->servername;
	if (snapshots != NULL && snapshots->refusal != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot use group \"%s\" with the snapshot of this transaction", name),
				 errdetail_internal("%s", snapshots->refusal),
				 errhint("With mgrepl.consistent_group_reads off, each group has its own.")));
	foreach(cell, snapshots != NULL && snapshots->complete ? snapshots->groups : NIL)
	{
		Part	   *group = lfirst(cell);

		if (strcmp(group->name, name) != 0)
			continue;
		if (group->failure != NULL)
			mgrepl_rethrow_as_final(group->failure);
		return;
	}
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("the snapshot of this transaction does not include group \"%s\"", name),
			 errhint("Retry the transaction."),
			 mgrepl_errfinal()));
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
	stop_decisions(lock_ms);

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
	DefineCustomBoolVariable("mgrepl.consistent_group_reads",
							 "Gives REPEATABLE READ a common snapshot of all node groups.",
							 "If off, a transaction can see a part of another one.",
							 &consistent_reads, true, PGC_USERSET, 0, NULL, NULL, NULL);
	mgrepl_before_mark = before_mark;
}
