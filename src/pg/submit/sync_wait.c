/*
 * pg/submit/sync_wait.c - see sync_wait.h.
 *
 * Transparent mode waits before a statement is analyzed (pg/patch/statement_start.h), or before a
 * utility statement runs.  mgrepl.sync_wait waits in the planner and executor hooks.  These also
 * serve transparent mode for transactions that begin inside a statement, as in a procedure.
 *
 * A fast-path function call has no statement, so it waits in the object access hook.
 *
 * Background workers of other extensions and walsenders wait in the planner and executor hooks.
 * The snapshot of a walsender's transaction can belong to a slot, so it waits at BEGIN instead.
 *
 * Current rows do not depend on that patch.  If it has missed a client's statement, the executor
 * hook waits.  The statement may then have failed to find a new table, which is a visible error.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_proc.h"
#include "miscadmin.h"
#include "replication/walsender.h"
#include "storage/predicate.h"
#include "storage/proc.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "utils/acl.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "host/os/clock.h"
#include "pg/condition/gate.h"
#include "pg/node/counters.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/patch/snapshots.h"
#include "pg/patch/statement_start.h"
#include "pg/shortcut/state.h"
#include "pg/submit/guard.h"
#include "pg/submit/login.h"
#include "pg/submit/read_index.h"
#include "pg/submit/sync_wait.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/writeset/reader_kind.h"
#include "pg/writeset/ready.h"

/* Logins and monitoring statements wait this long, so that a node that lags can be inspected. */
#define BRIEF_WAIT_MS	1000
#define LOCK_WAIT_MS	100		/* for a statement that only takes an advisory lock */

/*
 * Once for a session.  It is no error: the setting comes with the files and the roles of the node
 * that the standby follows.
 */
static void
warn_on_standby(void)
{
	static bool warned = false;

	if (warned || mgrepl_dirty_reads || MyBackendType != B_BACKEND || !RecoveryInProgress())
		return;
	warned = true;
	ereport(WARNING,
			(errmsg("mgrepl.sync_wait has no effect on a standby"),
			 errdetail("This session might not see transactions that the cluster has committed."),
			 errhint("Connect to a member of the cluster, or use SET mgrepl.sync_wait = off.")));
}

/* Since this session has waited last.  ANALYZE makes plans invalid, too, but not wrong. */
static bool
has_statement_come(void)
{
	static uint64 seen = 0;
	uint64		before = seen;

	seen = mgrepl_order_committed();
	return pg_atomic_read_u64(&mgrepl_shared->statement_at) > before;
}

/*
 * The setting has come behind the transaction's first query, as it always does by set_config().
 * Can the present query still get a snapshot of its own?  Its own descriptor registers that once.
 */
static bool
can_wait_late(void)
{
	if (!IsolationUsesXactSnapshot() && !IsInParallelMode() &&
		(!ActiveSnapshotSet() || mgrepl_snapshot_registrations(GetActiveSnapshot()) <= 1))
		return true;
	if (mgrepl_statement_state() == MG_STMT_TOO_LATE || !mgrepl_sync_wait)
		return false;
	mgrepl_statement_shift(MG_ON_LATE_REQUEST);
	ereport(WARNING,
			(errmsg("mgrepl.sync_wait was enabled too late for this transaction"),
			 errdetail("The query uses an existing snapshot and might not see transactions "
					   "committed on other nodes."),
			 errhint("Set it before the transaction's first query.")));
	return false;
}

/*
 * A statement like CREATE INDEX or VACUUM runs.  A query of one of its functions may be the first
 * of the transaction.  But the active snapshot is the statement's then, and it holds locks that
 * appliers wait for.
 */
static bool in_command = false;

static bool
is_wanted(void)
{
	return mgrepl_sync_wait || mgrepl_is_transparent();
}

/*
 * The statement is not analyzed yet, so only its text can tell.  A wrong guess never causes a
 * stale read: a statement that has given up waiting cannot use replicated tables.
 */
static bool
may_be_monitoring(void)
{
	static const char *const words[] = {
		"mgrepl.", "pg_stat_", "pg_locks", "pg_blocking_pids", "pg_cancel_backend",
		"pg_terminate_backend", "pg_reload_conf"
	};

	for (size_t i = 0; i < lengthof(words) && debug_query_string != NULL; i++)
		if (strstr(debug_query_string, words[i]) != NULL)
			return true;
	return false;
}

static bool
skip_prefix(const char **text, const char *prefix)
{
	*text += strspn(*text, " \t\r\n");
	if (pg_strncasecmp(*text, prefix, strlen(prefix)) != 0)
		return false;
	*text += strlen(prefix);
	return true;
}

/*
 * Is the statement a single call that asks for an advisory lock with a bounded wait?  It reads no
 * table, so it need not wait for a leader here.  Its snapshot must not serve later statements, and
 * no deferred trigger may be pending.
 */
static bool
only_asks_for_lock(void)
{
	const char *text = debug_query_string;

	if (text == NULL || !skip_prefix(&text, "select") || IsolationUsesXactSnapshot() ||
		TransactionIdIsValid(GetTopTransactionIdIfAny()))
		return false;
	(void) skip_prefix(&text, "pg_catalog.");
	if (!skip_prefix(&text, "pg_try_advisory_") &&
		(LockTimeout == 0 || !skip_prefix(&text, "pg_advisory_")))
		return false;
	text += strcspn(text, "(");
	if (!skip_prefix(&text, "(") || strcasestr(text, "from") != NULL)
		return false;
	(void) skip_prefix(&text, "hashtext(");
	text += strcspn(text, "(;");
	return text[strspn(text, "; \t\r\n")] == '\0';
}

/* Returns false if the statement must go on without reading replicated tables. */
static bool
catch_up_to(uint64 index, bool wants_lease)
{
	int			limit_ms;
	int64		start_us;

	if (mgrepl_order_committed() >= index)
	{
		mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_READ_LEASE, 1);
		return true;
	}
	limit_ms = !mgrepl_is_transparent() ? MG_READ_NO_LIMIT :
		only_asks_for_lock() ? LOCK_WAIT_MS :
		may_be_monitoring() ? BRIEF_WAIT_MS : MG_READ_UNTIL_STALLED;
	start_us = mg_clock_monotonic_us();
	switch (mgrepl_read_index_wait_for(index, wants_lease, limit_ms))
	{
		case MG_READ_CLOSED:
			return false;
		case MG_READ_BEHIND:
			if (limit_ms == MG_READ_UNTIL_STALLED)
				mgrepl_raise_behind();
			return false;
		case MG_READ_CURRENT:
			break;
	}
	mgrepl_count(MG_COUNTER_SYNC_WAITS, 1);
	mgrepl_count(MG_COUNTER_TIME_SYNC_US, mg_clock_monotonic_us() - start_us);
	return true;
}

/* The same for a new index. */
static bool
catch_up(void)
{
	if (mgrepl_sync_wait)
		return catch_up_to(MG_NO_INDEX, false);
	return catch_up_to(mgrepl_read_index_of_lease(), true);
}

bool
mgrepl_sync_wait_for_seqno(uint64 seqno)
{
	if (mgrepl_order_committed() >= seqno || catch_up_to(seqno, false))
		return true;
	mgrepl_note_sync_wait_skipped(true);
	return false;
}

/*
 * A server stays open during its first state transfer, but has no leader to ask.  A database that
 * is not replicated must not wait for the provider, which may be waiting for CREATE DATABASE there.
 */
bool
mgrepl_sync_wait_is_possible(void)
{
	return mgrepl_session_may(MG_SERVE_CURRENT_READS) &&
		(!mgrepl_in_database() || !mgrepl_clustered() || mgrepl_node_takes_work());
}

/* Returns true if the node has caught up.  The caller must then renew its snapshots. */
static bool
wait_for_cluster(bool is_late)
{
	bool		is_too_early = mgrepl_statement_state() == MG_STMT_TOO_EARLY;

	/* LOCK TABLE takes no snapshot, so the statement that takes one has to wait again. */
	bool		reads = FirstSnapshotSet || !mgrepl_is_transparent();

	/*
	 * This node reads no tables now; what says why, and what helps, has nothing to wait for.
	 * The transaction's next statement asks again.
	 */
	if (is_wanted() && !mgrepl_sync_wait_is_possible())
	{
		if (IsolationUsesXactSnapshot() && reads)
			mgrepl_statement_shift(MG_ON_EARLY_SNAPSHOT);
		mgrepl_note_sync_wait_skipped(true);
		return false;
	}
	mgrepl_note_sync_wait_skipped(false);
	if (reads)
		mgrepl_statement_shift(MG_ON_READ);
	if (!is_wanted() || mgrepl_dirty_reads || !mgrepl_reads_for_user() ||
		!mgrepl_in_database() || !mgrepl_clustered() || (is_late && !can_wait_late()))
		return false;
	if (reads)
		mgrepl_statement_shift(MG_ON_WAIT);

	/* This remains set if a savepoint catches an error that ends the wait. */
	mgrepl_note_sync_wait_skipped(true);
	if (is_too_early)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("transaction began while the node was outside the primary component"),
				 errdetail("The transaction could read stale data."),
				 errhint("Retry the transaction."),
				 mgrepl_errfinal()));
	if (!catch_up())
		return false;
	mgrepl_note_sync_wait_skipped(false);
	AcceptInvalidationMessages();
	mgrepl_login_check_current();
	return true;
}

void
mgrepl_sync_wait_renew_snapshots(void)
{
	Snapshot	latest = GetLatestSnapshot();

	if (IsolationIsSerializable())
	{
		/* PostgreSQL determines concurrent transactions by when the snapshot was taken. */
		ReleasePredicateLocks(false, false);
		latest = GetSerializableTransactionSnapshot(latest);
	}
	if (ActiveSnapshotSet())
		mgrepl_snapshot_renew(GetActiveSnapshot(), latest);
	/* The next statements, and those of functions, take copies of this one. */
	if (IsolationUsesXactSnapshot())
		mgrepl_snapshot_renew(GetTransactionSnapshot(), latest);
}

void
mgrepl_sync_wait_renew(void)
{
	if (!mgrepl_clustered() || !mgrepl_sync_wait_is_possible() ||
		mgrepl_read_index_wait(false, MG_READ_UNTIL_STALLED) != MG_READ_CURRENT)
		mgrepl_raise_behind();
	mgrepl_statement_shift(MG_ON_WAIT);
	AcceptInvalidationMessages();
	mgrepl_sync_wait_renew_snapshots();
}

void
mgrepl_sync_wait_for_sequence(void)
{
	static TimestampTz waited_at = 0;

	if (!IsolationUsesXactSnapshot() || waited_at == GetCurrentStatementStartTimestamp() ||
		in_command || mgrepl_dirty_reads || !mgrepl_reads_for_user())
		return;
	if (mgrepl_sync_wait_is_possible() && catch_up())
		waited_at = GetCurrentStatementStartTimestamp();
}

bool
mgrepl_sync_wait_in_command(void)
{
	return in_command;
}

/* The statement timestamp of the last message that began a statement; 0: none is watched. */
static TimestampTz announced_at = 0;

static bool (*replaces_wait) (bool is_utility) = NULL;
static void (*follows_wait) (void) = NULL;

void
mgrepl_sync_wait_install(bool (*shortcut) (bool is_utility), void (*after_wait) (void))
{
	replaces_wait = shortcut;
	follows_wait = after_wait;
}

/*
 * A statement that keeps an earlier snapshot still needs current privileges and sequences.  Their
 * changes wait for this node, or leave a veto, so the statement waits only after a veto.
 */
static void
await_vetoes(void)
{
	uint64		veto;

	if (mgrepl_dirty_reads || !mgrepl_in_database() || !mgrepl_clustered() ||
		!mgrepl_sync_wait_is_possible())
		return;
	if (!mgrepl_read_index_is_recent() &&
		mgrepl_read_index_await_vetoes(!mgrepl_sync_wait) == MG_READ_BEHIND)
		mgrepl_raise_behind();
	veto = mgrepl_guard_last_veto();
	if (mgrepl_order_committed() < veto && mgrepl_sync_wait_for_seqno(veto))
		AcceptInvalidationMessages();
}

static void
begin_statement(bool is_utility)
{
	announced_at = GetCurrentStatementStartTimestamp();
	if (!mgrepl_is_transparent())
		return;
	if (IsolationUsesXactSnapshot() && mgrepl_statement_has_read())
	{
		await_vetoes();
		mgrepl_guard_rely(MG_GUARD_PRIVILEGES);
		return;
	}

	/* A shortcut would leave a pending login unchecked. */
	if (mgrepl_login_check() && replaces_wait(is_utility))
		AcceptInvalidationMessages();
	else if (!wait_for_cluster(false))
		return;
	if (!FirstSnapshotSet)
		return;
	if (ActiveSnapshotSet() || IsolationUsesXactSnapshot())
		mgrepl_sync_wait_renew_snapshots();
	else
		(void) GetTransactionSnapshot();	/* refills the one that is about to be pushed */
	follows_wait();
}

static void
before_analysis(void)
{
	begin_statement(false);
}

void
mgrepl_sync_wait_follow_mode(void)
{
	if (!mgrepl_is_transparent() || MyBackendType != B_BACKEND)
		return;
	if (announced_at == 0)
		announced_at = GetCurrentStatementStartTimestamp();
	mgrepl_statement_start_watch(before_analysis);
}

/* The client's own query is the only user of its snapshot, so it can get another one. */
static void
replace_snapshot(QueryDesc *query)
{
	PopActiveSnapshot();
	PushCopiedSnapshot(GetTransactionSnapshot());
	UnregisterSnapshot(query->snapshot);
	query->snapshot = RegisterSnapshot(GetActiveSnapshot());
}

/* "missed" is a client's query at READ COMMITTED that has not waited yet, or NULL. */
static void
begin_reading(QueryDesc *missed)
{
	bool		is_late = mgrepl_statement_has_read();

	if (!mgrepl_is_transparent() || mgrepl_dirty_reads)
		mgrepl_guard_rely(MG_GUARD_PRIVILEGES);
	if (in_command)
		mgrepl_statement_shift(MG_ON_READ);
	if (in_command ||
		(is_late && (!is_wanted() || mgrepl_statement_has_waited() || ActivePortal == NULL)))
		return;
	if (mgrepl_sync_wait)
		warn_on_standby();
	if (mgrepl_is_transparent() && !FirstSnapshotSet)
		return;					/* BEGIN; the first statement will wait */
	mgrepl_sync_wait_follow_mode();
	if (!wait_for_cluster(is_late))
		return;
	if (has_statement_come() && ActivePortal != NULL && ActivePortal->cplan != NULL &&
		!ActivePortal->cplan->is_valid)
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access due to a concurrent transaction "
						"on another node"),
				 errdetail("The statement was planned before this node had caught up, and an "
						   "object that the plan depends on has changed."),
				 errhint("Retry the transaction."),
				 mgrepl_errfinal()));
	if (missed != NULL)
		replace_snapshot(missed);
	else if (ActiveSnapshotSet())
		mgrepl_sync_wait_renew_snapshots();
}

void
mgrepl_sync_wait_begin_reading(void)
{
	begin_reading(NULL);
}

/*
 * The server calls the function of a FunctionCall message in MessageContext, without a query text
 * or a portal.  Expressions that this function or a deferred trigger runs have their own context.
 */
static bool
is_fast_path_call(void)
{
	return debug_query_string == NULL && ActivePortal == NULL &&
		CurrentMemoryContext == MessageContext && MyBackendType == B_BACKEND && ActiveSnapshotSet();
}

void
mgrepl_sync_wait_before_function(Oid function)
{
	AclResult	privilege;

	if (likely(!is_fast_path_call()) || !is_wanted())
		return;

	/* The call has no plan, so it waits for everything, as a utility statement does. */
	begin_statement(true);
	begin_reading(NULL);

	/* The server has checked the privilege before the wait. */
	privilege = MgFunctionAclCheck(function, GetUserId(), ACL_EXECUTE);
	if (privilege != ACLCHECK_OK)
		aclcheck_error(privilege, OBJECT_FUNCTION, get_func_name(function));
}

/*
 * Is this the query of a client's portal, although no statement has begun since the message that
 * created the portal?  Other portals have a text of their own, or are named and invisible.
 */
static bool
was_missed(const QueryDesc *query)
{
	Portal		portal = ActivePortal;

	return portal != NULL && unlikely(announced_at < portal->creation_time) && announced_at != 0 &&
		mgrepl_is_transparent() && MyBackendType == B_BACKEND && !in_command &&
		query->sourceText == portal->sourceText && (portal->visible || portal->name[0] == '\0') &&
		debug_query_string != NULL && strcmp(debug_query_string, portal->sourceText) == 0;
}

void
mgrepl_sync_wait_before_query(QueryDesc *query)
{
	QueryDesc  *missed = NULL;

	if (was_missed(query))
	{
		(void) pg_atomic_fetch_add_u64(&mgrepl_shared->missed_statements, 1);
		announced_at = ActivePortal->creation_time;
		if (!IsolationUsesXactSnapshot())
		{
			mgrepl_statement_shift(MG_ON_MISSED_WAIT);
			if (query->snapshot == GetActiveSnapshot() && ActivePortal->portalSnapshot == NULL)
				missed = query;
		}
	}
	begin_reading(missed);
}

void
mgrepl_sync_wait_login(const char *role)
{
	if (mgrepl_is_transparent() && mgrepl_shared != NULL && mgrepl_node_serves() &&
		MyBackendType == B_BACKEND && !OidIsValid(get_role_oid(role, true)) &&
		mgrepl_read_index_wait(false, BRIEF_WAIT_MS) == MG_READ_CURRENT)
		AcceptInvalidationMessages();
}

/* These must also work on a node that lags.  COMMIT PREPARED has a wait of its own. */
bool
mgrepl_sync_wait_concerns_only_session(const Node *parsetree)
{
	const char *name;

	switch (nodeTag(parsetree))
	{
		case T_VariableSetStmt:
			name = ((const VariableSetStmt *) parsetree)->name;
			return ((const VariableSetStmt *) parsetree)->kind != VAR_SET_VALUE ||
				(strcmp(name, "role") != 0 && strcmp(name, "session_authorization") != 0);
		case T_AlterSystemStmt:
		case T_CheckPointStmt:
		case T_ClosePortalStmt:
		case T_DeallocateStmt:
		case T_DiscardStmt:
		case T_FetchStmt:
		case T_ListenStmt:
		case T_LoadStmt:
		case T_TransactionStmt:
		case T_UnlistenStmt:
		case T_VariableShowStmt:
			return true;
		default:
			return MgIsWaitStmt(parsetree);
	}
}

bool
mgrepl_sync_wait_runs_queries(const Node *parsetree)
{
	switch (nodeTag(parsetree))
	{
		case T_CallStmt:
		case T_CopyStmt:
		case T_CreateTableAsStmt:
		case T_DoStmt:
		case T_ExecuteStmt:
		case T_ExplainStmt:
		case T_RefreshMatViewStmt:
			return true;
		default:
			return false;
	}
}

void
mgrepl_sync_wait_snapshot_imported(void)
{
	mgrepl_statement_shift(MG_ON_READ);
}

/* A node that cannot become current refuses the slot or the tables later, with the reason. */
static void
begin_in_walsender(const TransactionStmt *stmt)
{
	if ((stmt->kind == TRANS_STMT_BEGIN || stmt->kind == TRANS_STMT_START) && is_wanted() &&
		!mgrepl_dirty_reads && mgrepl_in_database() && mgrepl_clustered() &&
		mgrepl_sync_wait_is_possible())
		(void) catch_up();
}

bool
mgrepl_sync_wait_enter_utility(const Node *parsetree, ProcessUtilityContext context)
{
	bool		outer = in_command;

	if (am_db_walsender && IsA(parsetree, TransactionStmt))
		begin_in_walsender((const TransactionStmt *) parsetree);
	if (mgrepl_is_transparent() && context == PROCESS_UTILITY_TOPLEVEL && !in_command &&
		!mgrepl_sync_wait_concerns_only_session(parsetree))
		begin_statement(true);
	in_command |= !mgrepl_sync_wait_runs_queries(parsetree) && !IsA(parsetree, TransactionStmt) &&
		!IsA(parsetree, DeclareCursorStmt) && !IsA(parsetree, FetchStmt);
	return outer;
}

void
mgrepl_sync_wait_leave_utility(bool outer)
{
	in_command = outer;
	mgrepl_sync_wait_follow_mode();
}
