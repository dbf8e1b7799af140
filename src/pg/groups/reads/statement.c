/*
 * pg/groups/reads/statement.c - see statement.h.
 *
 * An agreement can replace the local snapshot, so it must precede all reads.  It normally follows
 * ExecutorStart(), which prunes the shards.  If pruning calls a function that reads a table, the
 * agreement precedes that query, and covers all groups of the outer plan.
 */
#include "pg/groups/reads/statement.h"

#include "access/transam.h"
#include "access/xact.h"
#include "foreign/foreign.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "replication/walsender.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "pg/groups/map.h"
#include "pg/groups/reads/agree.h"
#include "pg/groups/reads/footprint.h"
#include "pg/groups/reads/protocol.h"
#include "pg/node/final_error.h"
#include "pg/shortcut/state.h"
#include "pg/submit/sync_wait.h"
#include "pg/util/guc.h"
#include "pg/util/xact_state.h"
#include "pg/writeset/ready.h"

/* A REPEATABLE READ transaction.  All in TopTransactionContext. */
typedef struct Transaction
{
	MemoryContextCallback at_end;
	bool		is_waived;		/* true if each group takes its snapshot at its first use */
	const char *refusal;		/* why no group can be used, or NULL */
	MgSnapshot *snapshot;		/* NULL unless the agreement has ended */
	uint64		first_query;	/* the number of the first query's snapshot, or 0 */
} Transaction;

/* A query whose ExecutorStart() is running */
typedef struct Start
{
	struct Start *outer;
	MgSnapshot *snapshot;
	MemoryContext memory;		/* holds the list */
	List	   *functions;		/* OIDs of the user-defined functions that it calls */
} Start;

static struct
{
	Transaction *transaction;
	Start	   *start;			/* the innermost */
	uint64		last_serial;	/* of a "check" request */
}			session;

static bool consistent_reads = true;

static bool
is_waived(void)
{
	return !consistent_reads ||
		(MyBgworkerEntry != NULL && strcmp(MyBgworkerEntry->bgw_library_name, "mgrepl") == 0);
}

static void
add_parts(MgSnapshot *snapshot, const MgFootprint *footprint)
{
	ListCell   *cell;

	snapshot->reads_here |= footprint->reads_here;
	foreach(cell, footprint->groups)
		mgrepl_snapshot_part(snapshot, lfirst_oid(cell), true)->is_optional = false;
	foreach(cell, footprint->possible_groups)
		(void) mgrepl_snapshot_part(snapshot, lfirst_oid(cell), true);
}

/* ---- REPEATABLE READ ---- */

static void
forget_transaction(void *arg)
{
	session.transaction = NULL;
}

static Transaction *
begin_transaction(const char *refusal)
{
	Transaction *transaction = MemoryContextAllocZero(TopTransactionContext, sizeof(Transaction));

	transaction->at_end.func = forget_transaction;
	MemoryContextRegisterResetCallback(TopTransactionContext, &transaction->at_end);
	transaction->refusal = refusal;
	transaction->is_waived = is_waived();
	session.transaction = transaction;
	return transaction;
}

void
mgrepl_group_reads_before_query(void)
{
	MgFootprint footprint = {0};
	Transaction *transaction;
	MgSnapshot *snapshot;
	bool		is_internal;

	if (XactIsoLevel != XACT_REPEATABLE_READ || session.transaction != NULL || !FirstSnapshotSet ||
		IsInParallelMode() || mgrepl_sync_wait_in_command())
		return;

	/* Also without groups: if one is added later, the snapshot is in use and must stay. */
	is_internal = am_walsender || strncmp(application_name, "mgrepl", strlen("mgrepl")) == 0;
	transaction = begin_transaction(!is_internal ? NULL :
									"This is a replication connection, or has an application_name "
									"of mgrepl.");
	if (transaction->is_waived || is_internal || !mgrepl_map_has_groups() ||
		mgrepl_lacks_sync_wait())
		return;
	snapshot = mgrepl_snapshot_make(GetTransactionSnapshot(), TopTransactionContext);
	mgrepl_footprint_add_all_groups(&footprint);
	add_parts(snapshot, &footprint);
	mgrepl_agree(snapshot);
	transaction->snapshot = snapshot;
}

void
mgrepl_group_reads_before_utility(const Node *statement)
{
	/* COPY reads a table without the executor. */
	if (IsA(statement, CopyStmt) && !((const CopyStmt *) statement)->is_from)
		mgrepl_xact()->read_unsharded = true;
	if (IsA(statement, VariableSetStmt))
	{
		const VariableSetStmt *set = (const VariableSetStmt *) statement;

		if (session.transaction == NULL && set->kind == VAR_SET_MULTI &&
			strcmp(set->name, "TRANSACTION SNAPSHOT") == 0)
			(void) begin_transaction("An imported snapshot covers only the query cluster.");
	}
	else if (!IsA(statement, TransactionStmt) &&
			 (IsTransactionBlock() || mgrepl_sync_wait_runs_queries(statement)))
		mgrepl_group_reads_before_query();
}

/* Returns the request that completes the transaction's snapshot in a group, or raises an error. */
static const char *
request_of_transaction(Oid server)
{
	Transaction *transaction = session.transaction;
	MgSnapshotPart *part = NULL;

	/* A command such as ANALYZE needs no common snapshot. */
	if (transaction != NULL ? transaction->is_waived : mgrepl_sync_wait_in_command())
		return "";
	if (transaction != NULL && transaction->refusal != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot use group \"%s\" with the snapshot of this transaction",
						GetForeignServer(server)->servername),
				 errdetail_internal("%s", transaction->refusal),
				 errhint("With mgrepl.consistent_group_reads off, each group has its own.")));
	if (transaction != NULL && transaction->snapshot != NULL)
		part = mgrepl_snapshot_part(transaction->snapshot, server, false);
	if (part == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("the snapshot of this transaction does not include group \"%s\"",
						GetForeignServer(server)->servername),
				 errhint("Retry the transaction."),
				 mgrepl_errfinal()));
	if (part->request != NULL)
		return part->request;

	/* The group got only a short time.  During the first query, its snapshot is not too late. */
	if (!mgrepl_snapshot_is_open(transaction->first_query))
		mgrepl_rethrow_as_final(part->failure);
	mgrepl_agree_late(transaction->snapshot, part);
	return part->request;
}

/* ---- READ COMMITTED ---- */

static bool
needs_agreement(int flags)
{
	return !IsolationUsesXactSnapshot() && (flags & EXEC_FLAG_EXPLAIN_ONLY) == 0 && !is_waived() &&
		!mgrepl_sync_wait_in_command() && !mgrepl_dirty_reads && !mgrepl_lacks_sync_wait();
}

/* Call before a query with this footprint reads anything. */
static void
prepare_to_read(MgSnapshot *snapshot, const MgFootprint *footprint)
{
	bool		may_replace = !snapshot->is_in_use && !IsInParallelMode() && ActiveSnapshotSet() &&
		snapshot->local == GetActiveSnapshot();
	Oid			read_alone = InvalidOid;

	if (mgrepl_footprint_is_empty(footprint))
		return;
	if (!snapshot->is_common && snapshot->parts != NIL)
		read_alone = ((MgSnapshotPart *) linitial(snapshot->parts))->server;
	add_parts(snapshot, footprint);
	snapshot->is_in_use = true;
	if (list_length(snapshot->parts) + (snapshot->reads_here ? 1 : 0) <= 1)
		return;
	if (may_replace)
	{
		/* A statement that skipped its wait would otherwise get a new snapshot when it runs. */
		if (mgrepl_statement_is_stale())
		{
			mgrepl_statement_shift(MG_ON_MISSED_WAIT);
			mgrepl_snapshot_replace(snapshot);
		}
		mgrepl_agree(snapshot);
	}
	else if (OidIsValid(read_alone))
		mgrepl_agree_late(snapshot, mgrepl_snapshot_part(snapshot, read_alone, false));
	snapshot->is_common = true;
}

/* Call before ExecutorStart() of a function's query, in case it runs inside its caller's. */
static void
prepare_during_start(MgSnapshot *snapshot, const PlannedStmt *plan)
{
	MgFootprint footprint = {0};

	if (snapshot->starting == NULL || snapshot->is_in_use)
		return;
	mgrepl_footprint_add_tables(&footprint, plan);
	if (mgrepl_footprint_is_empty(&footprint))
		return;

	/* The caller's plan may have a route, and the functions that follow are not known yet. */
	mgrepl_footprint_add_tables(&footprint, snapshot->starting);
	if (footprint.possible_groups != NIL)
		mgrepl_footprint_add_all_groups(&footprint);
	for (const Start *start = session.start; start != NULL; start = start->outer)
		if (start->snapshot == snapshot)
			mgrepl_footprint_add_calls(&footprint, snapshot->starting, start->functions);
	prepare_to_read(snapshot, &footprint);
}

static void
close_snapshot(void *snapshot)
{
	mgrepl_snapshot_close(snapshot);
}

/* Starts the query, and lets its end close the snapshot. */
static void
start_query(QueryDesc *query, int flags, ExecutorStart_hook_type next, MgSnapshot *snapshot)
{
	MemoryContextCallback *at_end;

	if (snapshot->n_queries == 1)
		snapshot->starting = query->plannedstmt;
	else if (needs_agreement(flags))
		prepare_during_start(snapshot, query->plannedstmt);
	next(query, flags);
	if (snapshot->n_queries == 1)
		snapshot->starting = NULL;
	at_end = MemoryContextAlloc(query->estate->es_query_cxt, sizeof(MemoryContextCallback));
	*at_end = (MemoryContextCallback) {.func = close_snapshot, .arg = snapshot};
	MemoryContextRegisterResetCallback(query->estate->es_query_cxt, at_end);
}

void
mgrepl_group_reads_start(QueryDesc *query, int flags, ExecutorStart_hook_type start)
{
	Start		starting = {.outer = session.start, .memory = CurrentMemoryContext};
	MgFootprint footprint = {0};
	MemoryContext caller;

	if (!mgrepl_map_has_groups())
	{
		start(query, flags);
		return;
	}
	starting.snapshot = mgrepl_snapshot_open(query);
	if (session.transaction != NULL && session.transaction->first_query == 0)
		session.transaction->first_query = starting.snapshot->number;
	session.start = &starting;
	PG_TRY();
	{
		start_query(query, flags, start, starting.snapshot);
	}
	PG_CATCH();
	{
		session.start = starting.outer;
		mgrepl_snapshot_close(starting.snapshot);
		PG_RE_THROW();
	}
	PG_END_TRY();
	session.start = starting.outer;

	caller = MemoryContextSwitchTo(query->estate->es_query_cxt);
	mgrepl_footprint_add_scans(&footprint, query);
	mgrepl_xact()->read_unsharded |= footprint.reads_here;
	if (needs_agreement(flags))
	{
		if (!starting.snapshot->is_in_use)
			mgrepl_footprint_add_calls(&footprint, query->plannedstmt, starting.functions);
		prepare_to_read(starting.snapshot, &footprint);
	}
	MemoryContextSwitchTo(caller);
	list_free(starting.functions);
}

/*
 * PL/pgSQL evaluates a simple expression without the executor, so the queries of its functions
 * would each have their own snapshots in the groups.  A query with sublinks is not simple, and the
 * planner accepts the flag without any.
 */
void
mgrepl_group_reads_after_analysis(const ParseState *state, Query *query)
{
	if (state->p_pre_columnref_hook != NULL && query->commandType == CMD_SELECT &&
		query->rtable == NIL && !query->hasSubLinks && mgrepl_map_has_groups())
		query->hasSubLinks = mgrepl_footprint_has_several_queries((Node *) query->targetList);
}

void
mgrepl_group_reads_note_function(Oid function)
{
	MemoryContext caller;

	if (session.start == NULL || function < FirstNormalObjectId)
		return;
	caller = MemoryContextSwitchTo(session.start->memory);
	session.start->functions = lappend_oid(session.start->functions, function);
	MemoryContextSwitchTo(caller);
}

/* Returns a "check" request, valid until the next call. */
static const char *
new_check(void)
{
	static char request[sizeof(MG_REQUEST_CHECK) + MAXINT8LEN + 1];

	snprintf(request, sizeof(request), MG_REQUEST_CHECK " " UINT64_FORMAT, ++session.last_serial);
	return request;
}

/* A member of release 1.7 ignores "check", so this node does the waiting, once for a statement. */
static void
await_if_old(MgSnapshot *snapshot, MgLink *link)
{
	Oid			server = link->remote->server;
	MemoryContext caller;

	if (mgrepl_agree_last_answer(link) == NULL)
		mgrepl_link_connect(link, false);
	if (mgrepl_agree_last_answer(link) != NULL ||
		(snapshot != NULL && list_member_oid(snapshot->awaited, server)))
		return;
	mgrepl_agree_await_old_member(link);
	if (snapshot == NULL)
		return;
	caller = MemoryContextSwitchTo(snapshot->memory);
	snapshot->awaited = lappend_oid(snapshot->awaited, server);
	MemoryContextSwitchTo(caller);
}

static const char *
request_of_statement(MgSnapshot *snapshot, MgLink *link, bool reads)
{
	if (snapshot != NULL && snapshot->is_common)
	{
		MgSnapshotPart *part = mgrepl_snapshot_part(snapshot, link->remote->server, true);

		/* A cursor's snapshot is gone if a later statement has given the group up. */
		if (part->n_abandoned != link->n_abandoned)
			part->request = NULL;
		if (part->request == NULL && reads)
			mgrepl_agree_late(snapshot, part);
		if (part->request != NULL)
			return part->request;
	}
	if (is_waived())
		return "";
	await_if_old(snapshot, link);
	return new_check();
}

/* ---- tags ---- */

static char *
make_tag(MgLink *link, bool reads)
{
	MgSnapshot *snapshot = mgrepl_snapshot_active();
	const char *request;

	if (IsolationIsSerializable())
		request = is_waived() ? "" : new_check();
	else if (IsolationUsesXactSnapshot())
		request = request_of_transaction(link->remote->server);
	else
		request = request_of_statement(snapshot, link, reads);
	if (snapshot != NULL)
		snapshot->is_in_use = true;
	return mgrepl_snapshot_tag(snapshot, reads, request);
}

/* Replaces "check" by "with" if the member has skipped the statement. */
static char *
make_second_tag(MgLink *link, const char *tag)
{
	const char *answer = mgrepl_agree_last_answer(link);
	const char *check;

	if (answer == NULL || strncmp(answer, MG_ANSWER_SKIPPED, strlen(MG_ANSWER_SKIPPED)) != 0)
		return NULL;
	check = strstr(tag, MG_REQUEST_CHECK);
	if (check == NULL || strtou64(check + strlen(MG_REQUEST_CHECK), NULL, 10) !=
		strtou64(answer + strlen(MG_ANSWER_SKIPPED), NULL, 10))
		return NULL;
	return psprintf("%.*s%s" MG_TAG_END, (int) (check - tag), tag,
					mgrepl_agree_on_pending(answer, NULL));
}

void
mgrepl_group_reads_install(void)
{
	DefineCustomBoolVariable("mgrepl.consistent_group_reads",
							 "Gives each statement a common snapshot of the node groups.",
							 "If off, a statement can see a part of a transaction.",
							 &consistent_reads, true, PGC_USERSET, 0, NULL, NULL, NULL);
	mgrepl_link_tagger = (MgLinkTagger) {.first = make_tag, .second = make_second_tag};
}
