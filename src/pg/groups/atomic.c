/*
 * pg/groups/atomic.c - see atomic.h.
 *
 * A transaction that has written in only one group commits there, after all local checks.  Any
 * other is prepared in its groups under a commit token, and the local commit of that token is the
 * decision.  The resolver (resolve.sql) finishes whatever this session cannot.
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/tablecmds.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "storage/predicate.h"
#include "storage/proc.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"

#include "pg/commit/commit.h"
#include "pg/commit/prepare_setting.h"
#include "pg/commit/token.h"
#include "pg/conflict/bfabort.h"
#include "pg/groups/atomic.h"
#include "pg/groups/budget.h"
#include "pg/groups/link.h"
#include "pg/lock/held_locks.h"
#include "pg/lock/serializable.h"
#include "pg/node/prepared_list.h"
#include "pg/node/shmem.h"
#include "pg/submit/durability.h"
#include "pg/submit/guard.h"
#include "pg/submit/read_index.h"
#include "pg/submit/retry_effects.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/run_as.h"
#include "pg/util/xact_state.h"
#include "pg/writeset/open_writeset.h"

#define FINISH_MS	10000
#define IN_TURN_MS	1000

/* For the whole query cluster; see may_prepare_in_parallel(). */
#define PARALLEL_MAX	(MG_PREPARED_SPARE * 3 / 4)

typedef struct Part
{
	MgRemote   *remote;
	char		gid[GIDSIZE];
	bool		is_finished;
} Part;

/* Of the last transaction.  They outlive its rollback, because an applier may commit it. */
static List *parts = NIL;
static bool is_submitted = false;
static bool has_advisory_locks = false;

/* This session counts in mgrepl_shared->parallel_prepares. */
static bool prepares_in_parallel = false;

static void
send_command(const Part *part, const char *command)
{
	char		sql[GIDSIZE + 32];

	snprintf(sql, sizeof(sql), "%s '%s'", command, part->gid);
	mgrepl_remote_send(part->remote, sql);
}

/* A sequence also assigns a transaction ID, but its values need no atomic commit. */
static bool
wrote_here(void)
{
	return mgrepl_capture_pending() || mgrepl_token_is_taken() || mgrepl_xact()->listens ||
		(TransactionIdIsValid(GetTopTransactionIdIfAny()) &&
		 ((MyXactFlags & XACT_FLAGS_ACCESSEDTEMPNAMESPACE) != 0 ||
		  mgrepl_xact()->changed_locally || !mgrepl_replicate));
}

static void
end_parallel_prepare(void)
{
	if (prepares_in_parallel)
		(void) pg_atomic_fetch_sub_u32(&mgrepl_shared->parallel_prepares, 1);
	prepares_in_parallel = false;
}

/*
 * PREPARE waits if its group has no room.  Two groups could thus fill up with transactions that
 * each wait for the other group.  To prevent that, too few transactions to fill a group may prepare
 * in parallel.  All others prepare in one group after another, in the order of their names.
 */
static bool
may_prepare_in_parallel(void)
{
	uint32		n_nodes = *(volatile uint32 *) &mgrepl_shared->n_members;

	prepares_in_parallel = true;
	if (pg_atomic_fetch_add_u32(&mgrepl_shared->parallel_prepares, 1) >=
		PARALLEL_MAX / Max(n_nodes, 1))
		end_parallel_prepare();
	return prepares_in_parallel;
}

static int
compare_groups(const ListCell *a, const ListCell *b)
{
	return strcmp(NameStr(((MgLink *) lfirst(a))->remote->group),
				  NameStr(((MgLink *) lfirst(b))->remote->group));
}

static void
prepare_in(List *writers)
{
	bool		in_order = list_length(writers) > 1 && !may_prepare_in_parallel();
	char	   *token = TextDatumGetCString(DirectFunctionCall1(mgrepl_commit_token, 0));
	const char *node = mgrepl_remote_own_name();
	ListCell   *cell;

	/* A second attempt would have the same token, and commit the parts of the first. */
	mgrepl_retry_outlives();
	has_advisory_locks = mgrepl_held_advisory_locks() != NIL;
	if (mgrepl_durability < MG_DURABILITY_MAJORITY)
		mgrepl_set_local("mgrepl.durability", "majority");
	if (in_order)
		list_sort(writers, compare_groups);
	foreach(cell, writers)
	{
		MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
		Part	   *part = palloc0(sizeof(Part));

		/* Two groups can be databases of one cluster.  The rest identifies the coordinator. */
		part->remote = ((MgLink *) lfirst(cell))->remote;
		snprintf(part->gid, GIDSIZE, MG_GROUP_GID_PREFIX "%s:%d:%d:%d:%u", token,
				 list_length(parts), (int32) hash_bytes((const uint8 *) node, (int) strlen(node)),
				 MyProcPid, MgProcLxid(MyProc));
		parts = lappend(parts, part);
		MemoryContextSwitchTo(caller);
		send_command(part, "PREPARE TRANSACTION");

		/* After a failure, the loops below raise its error. */
		if (in_order && PQresultStatus(mgrepl_remote_wait(part->remote, 0)) != PGRES_COMMAND_OK)
			break;
	}

	/* All must answer first: a PREPARE that is canceled can still take effect later. */
	foreach(cell, parts)
		(void) mgrepl_remote_wait(((Part *) lfirst(cell))->remote, 0);
	end_parallel_prepare();
	foreach(cell, parts)
	{
		MgRemote   *remote = ((Part *) lfirst(cell))->remote;
		PGresult   *result = remote->result;

		/* Whether or not that part is prepared, the transaction is rolled back. */
		if (mgrepl_remote_failed_with(result, "08007"))
			mgrepl_remote_close(remote, "The member could not complete PREPARE TRANSACTION.");
		mgrepl_remote_check(remote);
		if (strcmp(PQcmdStatus(result), "PREPARE TRANSACTION") != 0)
			elog(ERROR, "node group \"%s\" has rolled back", NameStr(remote->group));
	}
}

/* The group certifies the reads of a SERIALIZABLE transaction when it commits. */
static bool
must_commit(const MgLink *link)
{
	return link->wrote_at > 0 || (link->depth > 0 && IsolationIsSerializable());
}

static void
before_commit(bool client_prepares)
{
	List	   *writers = NIL;
	ListCell   *cell;

	list_free_deep(parts);
	parts = NIL;
	is_submitted = has_advisory_locks = false;
	foreach(cell, mgrepl_links)
	{
		MgLink	   *link = lfirst(cell);

		if (!must_commit(link))
			continue;
		if (client_prepares)
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("cannot PREPARE a transaction that has used a node group"),
					 errhint("Use COMMIT.")));
		if (IsolationIsSerializable() && (wrote_here() || mgrepl_serializable_has_read()))
			ereport(ERROR,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("a SERIALIZABLE transaction cannot use both a node group and "
							"the query cluster"),
					 errhint("Restrict it to one shard key, or use REPEATABLE READ.")));
		(void) mgrepl_remote_is_alive(link->remote);	/* now, the outcome is still certain */
		mgrepl_link_require_open(link);
		writers = lappend(writers, link);
	}
	if (list_length(writers) > 1 || (writers != NIL && wrote_here()))
	{
		prepare_in(writers);
		mgrepl_held_locks_check();
	}
}

/*
 * A transaction without a writeset here escapes the leader's check of read leases.  Comparing the
 * clocks takes a round trip, so that is left to transactions that could store unsharded rows.
 */
static void
require_protection(void)
{
	if (mgrepl_xact()->read_unsharded)
		mgrepl_read_index_verify_lease();
	else
		mgrepl_guard_check();
}

/* From here on, no interrupt may tell the client that the transaction was rolled back. */
static void
commit_in(MgRemote *remote)
{
	PGresult   *result;

	require_protection();
	PreCommit_on_commit_actions();
	PreCommit_CheckForSerializationFailure();
	CHECK_FOR_INTERRUPTS();
	HOLD_INTERRUPTS();
	mgrepl_retry_outlives();
	mgrepl_bfabort_submitted(true);
	mgrepl_remote_send(remote, "COMMIT");
	result = mgrepl_remote_wait(remote, 0);
	MgForgetTimeOut();
	QueryCancelPending = false;
	if (result == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_TRANSACTION_RESOLUTION_UNKNOWN),
				 errmsg("the outcome of the commit in node group \"%s\" is unknown",
						NameStr(remote->group)),
				 errdetail_internal("%s", remote->failure),
				 errhint("Check whether the transaction has committed before you repeat it.")));
	mgrepl_remote_check(remote);
	if (strcmp(PQcmdStatus(result), "COMMIT") != 0)
		elog(ERROR, "node group \"%s\" has rolled back", NameStr(remote->group));
	RESUME_INTERRUPTS();
}

/* One attempt in all groups at once.  A resolver may have been faster. */
static void
finish_parts(const char *command, bool reconnect, int timeout_ms)
{
	ListCell   *cell;

	foreach(cell, parts)
	{
		Part	   *part = lfirst(cell);

		if (!part->is_finished && (!reconnect || mgrepl_remote_connect(part->remote, timeout_ms)))
			send_command(part, command);
	}
	foreach(cell, parts)
	{
		Part	   *part = lfirst(cell);
		PGresult   *result = mgrepl_remote_wait(part->remote, timeout_ms);

		if (PQresultStatus(result) == PGRES_COMMAND_OK ||
			mgrepl_remote_failed_with(result, "42704"))
			part->is_finished = true;
	}
}

static void
after_commit(void)
{
	ListCell   *cell;

	HOLD_INTERRUPTS();

	/* The next holder of a row lock in a group must see the unsharded changes, on any node. */
	if (parts != NIL)
		mgrepl_durability_announce();
	finish_parts("COMMIT PREPARED", false, FINISH_MS);
	finish_parts("COMMIT PREPARED", true, FINISH_MS);
	foreach(cell, parts)
	{
		Part	   *part = lfirst(cell);

		/* The client needs no warning, because readers of the group wait for the resolver. */
		if (!part->is_finished)
			ereport(LOG_SERVER_ONLY,
					(errmsg("mgrepl: committed transaction \"%s\" is still prepared in node group "
							"\"%s\"", part->gid, NameStr(part->remote->group)),
					 errdetail("It will be completed when the group is available.")));
		part->is_finished = true;
		MgForgetTimeOut();
		QueryCancelPending = false;
	}
	mgrepl_links_end(true);
	mgrepl_budget_end_transaction(true);
	RESUME_INTERRUPTS();
}

static bool
has_unfinished_part(void)
{
	ListCell   *cell;

	foreach(cell, parts)
		if (!((Part *) lfirst(cell))->is_finished)
			return true;
	return false;
}

static void
after_abort(void)
{
	end_parallel_prepare();
	mgrepl_links_end(false);

	/* The cluster may still commit a transaction that was submitted. */
	if (!is_submitted)
	{
		finish_parts("ROLLBACK PREPARED", false, FINISH_MS);
		list_free_deep(parts);
		parts = NIL;
	}
	mgrepl_budget_end_transaction(!has_unfinished_part());
}

static void
at_step(MgCommitStep step)
{
	ListCell   *cell;

	switch (step)
	{
		case MG_STEP_COMMIT:
		case MG_STEP_PREPARE:
			before_commit(step == MG_STEP_PREPARE);
			if (step == MG_STEP_PREPARE)
				mgrepl_links_end(true);
			break;
		case MG_STEP_NO_WRITESET:
			foreach(cell, mgrepl_links)
				if (must_commit(lfirst(cell)))
					commit_in(((MgLink *) lfirst(cell))->remote);
			break;
		case MG_STEP_SUBMIT:
			is_submitted = true;
			break;
		case MG_STEP_COMMITTED_IN_TURN:
			/* This delays the node's commits, but the next holder must see the changes. */
			if (has_advisory_locks)
				finish_parts("COMMIT PREPARED", false, IN_TURN_MS);
			break;
		case MG_STEP_COMMITTED:
			after_commit();
			break;
		case MG_STEP_ABORTED:
			after_abort();
			break;
	}
}

void
mgrepl_atomic_install(void)
{
	mgrepl_commit_on_step(at_step);
}
