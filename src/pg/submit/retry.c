/*
 * pg/submit/retry.c - see retry.h.
 *
 * A client that has sent BEGIN may have acted on what it read, so only the client can repeat its
 * transaction.  About a single statement the node knows as much as the client.  Such a statement
 * can lose in three phases.
 *
 * While it runs, an applier cancels it.  The error is caught in the outermost executor or utility
 * hook.  The transaction is replaced under the client's portal (pg/patch/portal.h), and the
 * statement starts again.  PostgreSQL sees one execution.
 *
 * Between its end and the commit, no hook could catch an error.  The applier's cancel is therefore
 * postponed, and the commit finds the transaction aborted.
 *
 * At the commit, it fails certification or is found aborted.  The transaction is rolled back inside
 * PostgreSQL's own commit, where nothing of the statement is active.  The statement runs again
 * through a new portal and commits, and PostgreSQL then commits an empty transaction.  For this,
 * the text and parameters are noted when the statement has written or locked rows.
 *
 * From then on the answer to the client is held back, because the row count or the RETURNING values
 * can differ in the next attempt.  The simple protocol sends the rows before the commit and the
 * count after it; the extended protocol sends both before.  The answer is released by the next
 * message that is not part of it, by a Flush, or when it grows too long.  If that happens before
 * the commit, the statement cannot be retried.  A notice in front of the answer passes.
 *
 * A SELECT sends its rows while it runs.  It is noted only if no row has been sent yet.
 */
#include "postgres.h"

#include "access/printtup.h"
#include "access/xact.h"
#include "commands/prepare.h"
#include "common/hashfn.h"
#include "executor/executor.h"
#include "lib/stringinfo.h"
#include "libpq/libpq.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/portal.h"
#include "utils/snapmgr.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"

#include "pg/conflict/bfabort.h"
#include "pg/node/ahead.h"
#include "pg/node/counters.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/node/shmem.h"
#include "pg/patch/portal.h"
#include "pg/patch/process.h"
#include "pg/patch/transaction.h"
#include "pg/shortcut/state.h"
#include "pg/shortcut/unlocked.h"
#include "pg/submit/confirm.h"
#include "pg/submit/reservation.h"
#include "pg/submit/retry.h"
#include "pg/submit/retry_reserve.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/writeset/open_writeset.h"

/* The limit for the text, the parameters and the answer of a noted statement, each. */
#define BYTES_MAX	((Size) Min(work_mem, 256 * 1024) * 1024)
#define ANSWER_MAX	(attempts.must_retry ? MaxAllocSize - 1 : BYTES_MAX)

/* A larger buffer for the answer is freed after use. */
#define KEPT_BYTES	65536

/* For this long an applier's cancel can be postponed.  Only deferred triggers take so long. */
#define POSTPONE_US	500000

/* What stands before each message that is held back: its type, and its length. */
#define HEAD_BYTES	(1 + sizeof(uint32))

static struct
{
	LocalTransactionId lxid;	/* that is this statement and nothing else; Invalid: there is none */
	const char *text;
	const char *name;			/* under which the client has prepared it; NULL: none */
	CommandTag	tag;
	ParamListInfo params;
	TupleDesc	result;			/* NULL: it returns no rows */
	int16	   *formats;		/* of each column */
	bool		described;		/* in the simple protocol the client knows its columns already */
	long		row_limit;		/* at which its portal was suspended; 0: it was not */
}			noted;
static MemoryContext noted_cxt = NULL;
static MemoryContext plan_cxt = NULL;	/* of the present try */

/* The attempts at the client's current statement */
static struct
{
	Portal		portal;			/* the client's, while the statement runs in it; else NULL */
	const QueryDesc *query;		/* of that portal; NULL for a utility statement */
	uint64		relations;		/* a hash of those in the first attempt's plan */
	bool		must_retry;		/* the first attempt took a shortcut (pg/shortcut/unlocked.h) */
	bool		was_stale;		/* ... and had not waited for current data */
	LocalTransactionId first;
	LocalTransactionId current;
	int			lost;
	int			lost_max;		/* mgrepl.retry_autocommit when it began */
	uint64		winner;			/* the seqno that the last attempt lost against */
	TimestampTz deadline;		/* statement_timeout covers all attempts; 0: none */
}			attempts;

/* The transaction that is between the end of its noted statement and its commit */
static volatile LocalTransactionId ended = InvalidLocalTransactionId;

static const PQcommMethods *client = NULL;	/* NULL: nothing is held back */
static StringInfoData answer;
static bool answer_is_whole;	/* its end is in it, so this is the extended protocol */
static long rows;				/* in it */
static int	closed;				/* so many portals or statements the client has closed behind it */
static bool end_is_known;		/* it is in `answer`; the one that PostgreSQL will send is of the first try */
static bool running = false;	/* the statement runs again, inside the commit */

/* ---- the answer ---- */

static void
let_go(void)
{
	const PQcommMethods *to = client;

	if (to == NULL)
		return;
	client = NULL;
	ended = InvalidLocalTransactionId;
	mgrepl_process_restore_output(to);
	for (int at = 0; at < answer.len;)
	{
		uint32		len;

		memcpy(&len, answer.data + at + 1, sizeof(len));
		(void) to->putmessage(answer.data[at], answer.data + at + HEAD_BYTES, len);
		at += HEAD_BYTES + len;
	}
	resetStringInfo(&answer);
	if (answer.maxlen > KEPT_BYTES)
	{
		pfree(answer.data);
		answer.data = NULL;
	}
	if (noted.lxid == MgProcLxid(MyProc))
		noted.lxid = InvalidLocalTransactionId; /* it has been told */
}

static void
forget_answer(void)
{
	resetStringInfo(&answer);
	answer_is_whole = false;
	rows = 0;
}

static void
append(char type, const char *bytes, size_t len)
{
	uint32		length = (uint32) len;

	appendStringInfoCharMacro(&answer, type);
	appendBinaryStringInfo(&answer, (char *) &length, sizeof(length));
	appendBinaryStringInfo(&answer, bytes, (int) len);
}

/* While the statement runs again, and until PostgreSQL has sent the end of the first try, all of it waits, but for notices. */
static bool
belongs_to_answer(char type, size_t len)
{
	if (running || end_is_known)
		return type != 'E' && type != 'N';
	return noted.lxid == MgProcLxid(MyProc) && answer.len + len + HEAD_BYTES <= ANSWER_MAX &&
		(answer_is_whole ? type == '3' : type == 'T' || type == 'D' || type == 'C' || type == 's');
}

static int
put_message(char type, const char *bytes, size_t len)
{
	if (end_is_known && type == 'C')
	{
		end_is_known = false;
		let_go();
		return 0;
	}
	if (running && type == 'T' && noted.described)
		return 0;
	if (type == 'T' && noted.described && answer.len == 0)
		return client->putmessage(type, bytes, len);
	if (running && type == 'D' && answer.len + len + HEAD_BYTES > ANSWER_MAX)
	{
		mgrepl_retry_outlives();	/* nor would a third answer be shorter */
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access due to a concurrent transaction on another node"),
				 errdetail("The statement was retried, but its result is too large to be buffered."),
				 errhint("Retry the transaction."),
				 mgrepl_errfinal()));
	}
	if (!belongs_to_answer(type, len))
	{
		if (type == 'N' && (running || end_is_known || answer.len == 0 || mgrepl_statement_took_shortcut()))
			return client->putmessage(type, bytes, len);
		let_go();
		return pq_putmessage(type, bytes, len);
	}
	append(type, bytes, len);
	if (type == 'D')
		rows++;
	else if (type == 's' && !running)
		noted.row_limit = rows;
	if (type == '3')
		closed++;
	else
		answer_is_whole = type == 'C' || type == 's';
	return 0;
}

static void
put_message_noblock(char type, const char *bytes, size_t len)
{
	(void) put_message(type, bytes, len);
}

/* PostgreSQL does that behind each notice; and when the client asks for what there is. */
static int
flush(void)
{
	if (running || end_is_known)
		return 0;
	if (answer.len == 0 || mgrepl_statement_took_shortcut())
		return client->flush(); /* nothing of the answer is told by that */
	let_go();
	return pq_flush();
}

static bool
is_send_pending(void)
{
	return client->is_send_pending();
}

static void
comm_reset(void)
{
	client->comm_reset();
}

static const PQcommMethods holding_back = {comm_reset, flush, flush, is_send_pending, put_message, put_message_noblock};

static void
hold_back(void)
{
	if (answer.data == NULL)
	{
		MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

		initStringInfo(&answer);
		MemoryContextSwitchTo(caller);
	}
	forget_answer();
	closed = 0;
	end_is_known = false;
	client = mgrepl_process_divert_output(&holding_back);
}

/* ---- the statement ---- */

/* Is its text that of a PREPARE, and what else was sent with that? */
static bool
is_prepared_by_sql(Portal portal)
{
	PreparedStatement *statement;

	if (portal->prepStmtName == NULL)
		return false;
	statement = FetchPreparedStatement(portal->prepStmtName, false);
	return statement == NULL || statement->from_sql;
}

/* Is this the portal of the client's message, and not a cursor of a function? */
static bool
is_of_client(Portal portal)
{
	return debug_query_string != NULL && strcmp(debug_query_string, portal->sourceText) == 0;
}

/* A function can run a portal with the same text, but it has an error context of its own. */
static bool
is_top_level(void)
{
	return error_context_stack == NULL ||
		(error_context_stack->callback == ParamsErrorCallback && error_context_stack->previous == NULL);
}

/* Is the active portal what the client has sent, all of it, and a transaction by itself? */
static bool
is_single_statement(void)
{
	Portal		portal = ActivePortal;

	return !IsTransactionBlock() && attempts.portal == NULL && !running && portal != NULL &&
		is_top_level() && list_length(portal->stmts) == 1 &&
		(MyXactFlags & XACT_FLAGS_PIPELINING) == 0 && whereToSendOutput == DestRemote &&
		(portal->cursorOptions & CURSOR_OPT_HOLD) == 0 &&	/* filled at the commit */
		is_of_client(portal) && mgrepl_in_database();
}

static bool
is_utility(Portal portal)
{
	return linitial_node(PlannedStmt, portal->stmts)->utilityStmt != NULL;
}

/*
 * DDL has timeouts of its own, and a loss at a higher isolation level is the client's business.
 * REINDEX or CLUSTER would block the appliers again in each attempt (pg/conflict/maintain.h).
 */
static bool
is_ordinary(void)
{
	return !IsolationUsesXactSnapshot() && !mgrepl_capture_has_statements() &&
		!mgrepl_reservation_for_statement() && mgrepl_my_slot()->maintains != MyProcPid;
}

/* mgrepl_clustered() would wait for a provider or raise an error, even if nothing is written. */
static bool
is_known_member(void)
{
	return pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_YES;
}

/* Other statements have a complete result before they send any of it. */
static bool
has_produced_rows(Portal portal)
{
	return portal->queryDesc != NULL && portal->queryDesc->estate->es_processed > 0;
}

static bool
parameters_fit(const ParamListInfo params)
{
	Size		bytes = 0;

	for (int i = 0; params != NULL && i < params->numParams; i++)
	{
		int16		len;
		bool		byval;

		if (params->params[i].isnull || !OidIsValid(params->params[i].ptype))
			continue;
		get_typlenbyval(params->params[i].ptype, &len, &byval);
		if (!byval)
			bytes += datumGetSize(params->params[i].value, byval, len);
	}
	return bytes < BYTES_MAX;
}

static bool
can_note(Portal portal)
{
	return client == NULL && attempts.lost_max > 0 && !has_produced_rows(portal) && !is_prepared_by_sql(portal) &&
		strlen(portal->sourceText) < BYTES_MAX && parameters_fit(portal->portalParams);
}

/* Any other message after Execute could continue the transaction, or ask for the answer. */
static bool
sync_follows(void)
{
	int			next;

	if (!MgClientHasBufferedData())
		return false;
	pq_startmsgread();
	next = pq_peekbyte();
	pq_endmsgread();
	return next == 'S';
}

bool
mgrepl_retry_is_attempt(const QueryDesc *query)
{
	return attempts.portal != NULL && attempts.query == query;
}

static uint64
hash_relations(const QueryDesc *query)
{
	uint64		hash = 0;
	ListCell   *lc;

	foreach(lc, query->plannedstmt->relationOids)
		hash = hash_combine64(hash, lfirst_oid(lc));
	return hash;
}

bool
mgrepl_retry_is_repetition(const QueryDesc *query)
{
	/* Only a query's first attempt sets attempts.query; a utility statement leaves it NULL. */
	bool		is_again = running ? attempts.query != NULL && query->sourceText == noted.text :
		mgrepl_retry_is_attempt(query);

	return is_again && hash_relations(query) == attempts.relations;
}

/* The portal of the simple protocol is invisible. */
bool
mgrepl_retry_is_assured(const QueryDesc *query)
{
	return mgrepl_retry_is_attempt(query) && attempts.lost == 0 && is_known_member() &&
		can_note(attempts.portal) && (!attempts.portal->visible || sync_follows());
}

static void
note(Portal portal)
{
	MemoryContext caller;

	if (!can_note(portal))
		return;
	if (plan_cxt == NULL)
		plan_cxt = AllocSetContextCreate(TopMemoryContext, "mgrepl statement again", ALLOCSET_SMALL_SIZES);
	if (noted_cxt == NULL)
		noted_cxt = AllocSetContextCreate(TopMemoryContext, "mgrepl statement", ALLOCSET_SMALL_SIZES);
	MemoryContextReset(noted_cxt);
	caller = MemoryContextSwitchTo(noted_cxt);
	noted.text = pstrdup(portal->sourceText);
	noted.name = portal->prepStmtName != NULL ? pstrdup(portal->prepStmtName) : NULL;
	noted.tag = portal->commandTag;
	noted.params = copyParamList(portal->portalParams);
	noted.row_limit = 0;
	noted.result = NULL;
	noted.formats = NULL;
	noted.described = portal->strategy == PORTAL_ONE_SELECT;
	if (portal->tupDesc != NULL)
	{
		noted.result = CreateTupleDescCopy(portal->tupDesc);
		noted.formats = palloc(Max(noted.result->natts, 1) * sizeof(int16));
		memcpy(noted.formats, portal->formats, noted.result->natts * sizeof(int16));
	}
	MemoryContextSwitchTo(caller);
	noted.lxid = MgProcLxid(MyProc);
	hold_back();
}

/* A statement that has only locked rows can be aborted, too. */
static void
note_if_it_can_lose(Portal portal)
{
	if (attempts.current != MgProcLxid(MyProc))
		return;					/* a procedure has committed */
	if (!is_utility(portal) && mgrepl_capture_pending())
		note(portal);
	else if (TransactionIdIsValid(GetTopTransactionIdIfAny()) && is_ordinary() && is_known_member())
		note(portal);
}

void
mgrepl_retry_after_finish(void)
{
	if (ActivePortal != NULL && (ActivePortal->cursorOptions & CURSOR_OPT_HOLD) != 0)
		mgrepl_retry_effects_note_cursor(ActivePortal->name);
	if (attempts.portal != NULL && attempts.portal->queryDesc != NULL)
		note_if_it_can_lose(attempts.portal);
}

void
mgrepl_retry_forget(void)
{
	/* Not for a query of a function or of a deferred trigger. */
	if (unlikely(client != NULL) && !running && attempts.portal == NULL && ActivePortal != NULL &&
		ActivePortal->queryDesc == NULL && is_of_client(ActivePortal))
		let_go();
}

void
mgrepl_retry_before_utility(const Node *parsetree)
{
	mgrepl_retry_forget();
	mgrepl_retry_effects_note_utility(parsetree);
}

void
mgrepl_retry_xact_end(bool is_commit)
{
	mgrepl_retry_reserve_end();
	mgrepl_retry_effects_xact_end(is_commit);
}

bool
mgrepl_retry_repeats(LocalTransactionId lxid)
{
	/* The attempts have consecutive IDs. */
	return attempts.current == MgProcLxid(MyProc) &&
		lxid - attempts.first < attempts.current - attempts.first;
}

void
mgrepl_retry_refuse_lost(LocalTransactionId lxid)
{
	if (!mgrepl_retry_repeats(lxid))
		return;
	mgrepl_retry_outlives();
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not serialize access due to a concurrent transaction on another node"),
			 errdetail("The statement was retried, but it reads a sequence value that its first attempt changed."),
			 errhint("Retry the transaction, including the statement that called nextval()."),
			 mgrepl_errfinal()));
}

/* ---- attempts ---- */

static void
begin_statement(Portal portal)
{
	attempts.portal = portal;
	attempts.first = attempts.current = MgProcLxid(MyProc);
	attempts.query = NULL;
	attempts.must_retry = false;
	attempts.lost = 0;
	attempts.lost_max = mgrepl_retry_autocommit;
	attempts.deadline = get_timeout_active(STATEMENT_TIMEOUT) ? get_timeout_finish_time(STATEMENT_TIMEOUT) : 0;
}

/* Call in PG_CATCH.  Has the attempt lost, and may another one follow its rollback? */
static bool
may_try_again(void)
{
	int			code = mgrepl_final_error_code();

	return (code == ERRCODE_T_R_SERIALIZATION_FAILURE || (code == ERRCODE_QUERY_CANCELED && mgrepl_bfabort_doomed())) &&
		attempts.lost < attempts.lost_max && attempts.current == MgProcLxid(MyProc) &&
		!mgrepl_retry_effects_remain() && !mgrepl_confirm_timed_out();
}

/* Ends the error, and collects what the next attempt needs to know.  The rollback must follow. */
static void
take_loss(void)
{
	MgSlot	   *slot = mgrepl_my_slot();
	uint64		asked = pg_atomic_read_u64(&slot->doomed_by);

	MemoryContextSwitchTo(TopTransactionContext);
	FlushErrorState();
	mgrepl_final_error_forget();
	HOLD_INTERRUPTS();			/* the applier repeats its cancel until the rollback */
	attempts.winner = Max(asked < MG_AHEAD_SEQNO ? asked : 0, slot->against);
	if (mgrepl_statement_took_shortcut())
	{
		mgrepl_unlocked_note_loss();
		attempts.must_retry = true;
		attempts.was_stale = mgrepl_statement_is_stale();
		attempts.lost_max += attempts.lost_max < INT_MAX;
	}
	attempts.lost++;
	mgrepl_count(MG_COUNTER_LOCAL_RETRIES, 1);
	mgrepl_retry_reserve_note_loss(attempts.lost, is_ordinary());
	mgrepl_retry_effects_undo();
	RESUME_INTERRUPTS();
}

/* In the new transaction, before it has a lock or a snapshot. */
static void
begin_next_attempt(void)
{
	attempts.current = MgProcLxid(MyProc);
	CHECK_FOR_INTERRUPTS();

	/* The timeout may have expired together with the applier's cancel. */
	if (attempts.deadline != 0)
		enable_timeout_at(STATEMENT_TIMEOUT, attempts.deadline);
	mgrepl_reservation_wait_committed(attempts.winner); /* before that it would lose again */
	if (attempts.must_retry && attempts.lost == 1)
	{
		/* This asks for no read lease, for which all commits of other nodes would have to wait. */
		if (attempts.was_stale)
			mgrepl_reservation_catch_up(0);
		mgrepl_statement_shift(MG_ON_WAIT);
	}
	mgrepl_retry_reserve_begin();
}

/* Returns a list of PlannedStmt in the current memory context. */
static List *
plan_again(const char *text, const char *name, ParamListInfo params)
{
	PreparedStatement *statement = name != NULL ? FetchPreparedStatement(name, false) : NULL;
	List	   *plans;

	PushActiveSnapshot(GetTransactionSnapshot());

	/* The constants of a prepared statement were read under the settings of that time. */
	if (statement != NULL && strcmp(statement->plansource->query_string, text) == 0)
	{
		CachedPlan *plan = GetCachedPlan(statement->plansource, params, CurrentResourceOwner, NULL);

		plans = copyObject(plan->stmt_list);
		ReleaseCachedPlan(plan, CurrentResourceOwner);
	}
	else
	{
		int			n = params != NULL ? params->numParams : 0;
		Oid		   *types = palloc(Max(n, 1) * sizeof(Oid));
		List	   *queries;

		for (int i = 0; i < n; i++)
			types[i] = params->params[i].ptype;
		queries = pg_analyze_and_rewrite_fixedparams(linitial_node(RawStmt, pg_parse_query(text)), text, types, n, NULL);
		plans = pg_plan_queries(queries, text, CURSOR_OPT_PARALLEL_OK, params);
	}
	PopActiveSnapshot();
	return plans;
}

bool
mgrepl_retry_is_clients_query(const QueryDesc *query)
{
	Portal		portal = ActivePortal;

	return portal != NULL && query->sourceText == portal->sourceText &&
		list_length(portal->stmts) == 1 && !is_utility(portal) && is_top_level() &&
		is_of_client(portal);
}

/* ---- a loss while the statement runs ---- */

/* Could the error have been avoided by a wait for a lock, or for current data? */
static bool
may_depend_on_rows(int code)
{
	return ERRCODE_TO_CATEGORY(code) != ERRCODE_OPERATOR_INTERVENTION &&
		ERRCODE_TO_CATEGORY(code) != ERRCODE_INSUFFICIENT_RESOURCES &&
		code != ERRCODE_LOCK_NOT_AVAILABLE && code != ERRCODE_T_R_DEADLOCK_DETECTED;
}

/* Call in PG_CATCH. */
static bool
may_restart(Portal portal)
{
	if (mgrepl_statement_took_shortcut() && may_depend_on_rows(mgrepl_final_error_code()))
		return !mgrepl_retry_effects_remain();

	/* Other serialization failures are PostgreSQL's or the user's, or report a timeout. */
	if (!mgrepl_bfabort_doomed() || !may_try_again() || !is_ordinary() || is_prepared_by_sql(portal))
		return false;
	if (pg_atomic_read_u64(&mgrepl_my_slot()->doomed_by) > MG_AHEAD_SEQNO && !mgrepl_retry_reserve_is_held())
		return false;			/* it has stalled with cluster-wide locks of its own */
	if (has_produced_rows(portal) && (client == NULL || noted.lxid != MgProcLxid(MyProc)))
		return false;
	return attempts.lost > 0 || TransactionIdIsValid(GetTopTransactionIdIfAny()) || mgrepl_retry_reserve_locks_rows();
}

typedef void (*Attempt) (void *arg, bool again);

/* Returns false if it has lost. */
static bool
try_in_portal(Portal portal, Attempt attempt, void *arg, bool again)
{
	volatile bool done = false;

	PG_TRY();
	{
		if (again)
			begin_next_attempt();
		attempt(arg, again);
		mgrepl_unlocked_finish();
		attempts.must_retry |= mgrepl_statement_took_shortcut();
		mgrepl_retry_reserve_end();
		note_if_it_can_lose(portal);
		if (client != NULL)
			ended = noted.lxid;
		CHECK_FOR_INTERRUPTS(); /* for a cancel that came too early to be postponed */
		done = true;
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(portal->portalContext);
		if (!may_restart(portal))
		{
			attempts.portal = NULL;
			PG_RE_THROW();
		}
	}
	PG_END_TRY();
	return done;
}

static void
run_in_portal(Portal portal, Attempt attempt, void *arg)
{
	/* The hook of another library can have state there, as pgaudit has for a utility statement. */
	MemoryContext kept = is_utility(portal) ? portal->portalContext->firstchild : NULL;

	begin_statement(portal);
	for (bool again = false; !try_in_portal(portal, attempt, arg, again); again = true)
	{
		attempts.portal = NULL; /* in case of an error here */
		take_loss();
		if (client != NULL)
			forget_answer();
		let_go();
		mgrepl_portal_replace_transaction(portal, kept);
		attempts.portal = portal;
	}
	attempts.portal = NULL;
}

typedef struct QueryCall
{
	QueryDesc  *query;
	MgRetryRun	run;
	void	   *arg;
} QueryCall;

static void
restart_query(Portal portal, QueryDesc *query)
{
	List	   *plans;

	/* The next loss deletes it. */
	MemoryContextSwitchTo(AllocSetContextCreate(portal->portalContext, "mgrepl attempt", ALLOCSET_DEFAULT_SIZES));
	plans = plan_again(portal->sourceText, portal->prepStmtName, portal->portalParams);
	if (!mgrepl_portal_restart_query(portal, query, plans))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access due to concurrent DDL"),
				 errdetail("The statement was retried, but its result type or its rules have changed."),
				 errhint("Retry the transaction."),
				 mgrepl_errfinal()));
	MemoryContextSwitchTo(portal->portalContext);
}

static void
attempt_query(void *arg, bool again)
{
	QueryCall  *call = arg;
	Portal		portal = attempts.portal;

	attempts.query = call->query;
	if (again)
		restart_query(portal, call->query);
	else
		attempts.relations = hash_relations(call->query);
	if (portal->queryDesc != NULL && call->query->plannedstmt->rowMarks != NIL && is_ordinary() && is_known_member())
		note(portal);
	call->run(call->query, call->arg, portal->queryDesc == NULL);
}

void
mgrepl_retry_run_query(QueryDesc *query, MgRetryRun run, void *arg)
{
	QueryCall	call = {query, run, arg};

	if (is_single_statement() && query->sourceText == ActivePortal->sourceText && !is_utility(ActivePortal))
		run_in_portal(ActivePortal, attempt_query, &call);
	else
		run(query, arg, false);
}

typedef struct UtilityCall
{
	void		(*run) (void *arg);
	void	   *arg;
} UtilityCall;

static void
attempt_utility(void *arg, bool again)
{
	UtilityCall *call = arg;

	if (again)
		EnsurePortalSnapshotExists();
	call->run(call->arg);
}

void
mgrepl_retry_run_utility(const PlannedStmt *statement, bool top_level, void (*run) (void *arg), void *arg)
{
	const Node *tree = statement->utilityStmt;
	UtilityCall call = {run, arg};

	if ((IsA(tree, ExecuteStmt) || IsA(tree, CallStmt) || IsA(tree, DoStmt)) && top_level && is_single_statement())
		run_in_portal(ActivePortal, attempt_utility, &call);
	else
		run(arg);
}

/* ---- a loss between the statement and its commit ---- */

/* In the signal handler.  The applier repeats its cancel for as long as it is blocked. */
static bool
postpones_cancel(void)
{
	static LocalTransactionId postponed = InvalidLocalTransactionId;
	static int64 since_us;

	if (!LocalTransactionIdIsValid(ended) || ended != MgProcLxid(MyProc) || !mgrepl_bfabort_doomed() ||
		MyProc->waitStatus == PROC_WAIT_STATUS_WAITING)
		return false;
	if (postponed != ended)
		since_us = mgrepl_now_us();
	postponed = ended;
	return mgrepl_now_us() - since_us < POSTPONE_US;
}

void
mgrepl_retry_start_session(void)
{
	if (MyBackendType == B_BACKEND)
		mgrepl_process_filter_cancel(postpones_cancel);
}

/* ---- a loss at the commit ---- */

/* Returns false if the portal is suspended at the client's row limit. */
static bool
fetch(Portal portal, DestReceiver *receiver, QueryCompletion *end)
{
	if (noted.row_limit == 0)
		return MgPortalRun(portal, receiver, end);
	end->nprocessed = PortalRunFetch(portal, FETCH_FORWARD, noted.row_limit, receiver);
	end->commandTag = portal->qc.commandTag;
	return portal->atEnd;
}

static bool
run(CommandDest dest, QueryCompletion *end)
{
	Portal		portal;
	DestReceiver *receiver;
	bool		completed;

	MemoryContextReset(plan_cxt);	/* the last try may have failed in here */
	MemoryContextSwitchTo(plan_cxt);
	portal = CreateNewPortal();
	portal->visible = false;
	PortalDefineQuery(portal, NULL, noted.text, noted.tag, plan_again(noted.text, noted.name, noted.params), NULL);
	PortalStart(portal, noted.params, 0, InvalidSnapshot);
	if ((noted.described || dest == DestRemoteExecute) &&
		((portal->tupDesc == NULL) != (noted.result == NULL) ||
		 (noted.result != NULL && !MgEqualRowTypes(portal->tupDesc, noted.result))))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("another node has changed the type of the rows that this statement returns"),
				 errhint("Retry the statement.")));
	PortalSetResultFormat(portal, dest == DestRemoteExecute && noted.result != NULL ? noted.result->natts : 0, noted.formats);
	receiver = CreateDestReceiver(dest);
	SetRemoteDestReceiverParams(receiver, portal);
	MemoryContextSwitchTo(TopTransactionContext);

	completed = fetch(portal, receiver, end);
	receiver->rDestroy(receiver);
	PortalDrop(portal, false);
	return completed;
}

/* Returns false if it has lost again. */
static bool
try_again(CommandDest dest)
{
	volatile bool done = false;
	QueryCompletion end;

	PG_TRY();
	{
		StartTransactionCommand();
		begin_next_attempt();
		if (!run(dest, &end))
			pq_putemptymessage('s');
		else if (dest == DestRemoteExecute)
			EndCommand(&end, dest, false);
		disable_timeout(STATEMENT_TIMEOUT, false);
		CommitTransactionCommand();
		if (dest == DestRemote)
			EndCommand(&end, dest, false);
		done = true;
	}
	PG_CATCH();
	{
		/* Before the rollback, which would hide that a cancel was an applier's. */
		if (!may_try_again())
		{
			forget_answer();
			running = false;
			PG_RE_THROW();
		}
	}
	PG_END_TRY();
	return done;
}

static void
run_again(void)
{
	CommandDest dest = answer_is_whole ? DestRemoteExecute : DestRemote;
	const char *shown = debug_query_string;

	debug_query_string = noted.text;	/* for the log */
	do
	{
		running = false;		/* in case of an error here */
		forget_answer();
		disable_timeout(STATEMENT_TIMEOUT, false);
		take_loss();
		mgrepl_transaction_roll_back_at_commit();
		running = true;
	} while (!try_again(dest));
	running = false;
	for (; closed > 0; closed--)
		append('3', "", 0);
	debug_query_string = shown;
	end_is_known = dest == DestRemote;
	StartTransactionCommand();
}

void
mgrepl_retry_commit(void (*commit) (void))
{
	volatile bool done = false;

	if (likely(client == NULL) || running || noted.lxid != MgProcLxid(MyProc) || ActivePortal != NULL)
	{
		commit();
		return;
	}
	PG_TRY();
	{
		ended = InvalidLocalTransactionId;
		commit();
		done = true;
	}
	PG_CATCH();
	{
		if (!may_try_again())
			PG_RE_THROW();
	}
	PG_END_TRY();
	if (!done)
		run_again();
}
