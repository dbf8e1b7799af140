/*
 * pg/groups/reads/agree.c - see agree.h.
 */
#include "pg/groups/reads/agree.h"

#include "access/xact.h"
#include "foreign/foreign.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg/commit/token.h"
#include "pg/groups/atomic.h"
#include "pg/groups/barrier.h"
#include "pg/groups/budget.h"
#include "pg/groups/reads/protocol.h"
#include "pg/node/final_error.h"
#include "pg/submit/read_index.h"
#include "pg/submit/sync_wait.h"
#include "pg/submit/wait.h"
#include "pg/writeset/ready.h"

/* The number of attempts without the barrier, and with it */
#define ROUNDS_MAX			10
#define BARRIERS_MAX		40

/* The longest wait for an optional group, and for the slots of all full ones */
#define OPTIONAL_WAIT_MS	2000
#define SLOT_WAIT_MS		1000

/* Commits stay stopped this long for a COMMIT PREPARED in a member of release 1.7. */
#define SECOND_PHASE_MS		250

#define PREPARED_TOKENS_SQL \
	"SELECT substring(gid FROM ':(mgc1:[0-9a-f]+):') FROM pg_prepared_xact()"

/* One attempt to agree */
typedef struct Round
{
	MgSnapshot *snapshot;
	MgSnapshotPart *part;		/* the one that the current step is for */
	MgLink	   *link;			/* that part's */
	bool		has_barrier;
	bool		has_old_member; /* true if a member of release 1.7 takes part */
	bool		is_valid;		/* false once a group's snapshot is found to disagree */
} Round;

typedef void (*Step) (Round *round);

static PGresult *last_result = NULL;

/* Sends a message that does not count as a use of the group. */
static void
send_aside(MgLink *link, const char *tag, const char *sql)
{
	bool		is_unused = link->depth == 0 || link->is_unused;

	mgrepl_link_send(link, tag, sql, false, &last_result);
	link->is_unused = is_unused;
}

/* ---- answers ---- */

const char *
mgrepl_agree_last_answer(const MgLink *link)
{
	return PQparameterStatus(link->remote->conn, MG_ANSWER);
}

/* Reads the next transaction of an answer, and advances *position.  Returns its token, or NULL. */
static char *
next_transaction(const char **position, TransactionId *xid)
{
	const char *slash = strchr(*position, '/');
	const char *word = slash;

	if (slash == NULL)
		return NULL;
	while (word > *position && word[-1] != ' ')
		word--;
	*xid = (TransactionId) strtoul(word, NULL, 10);
	*position = slash + strcspn(slash, " ");
	return pnstrdup(slash + 1, *position - slash - 1);
}

char *
mgrepl_agree_on_pending(const char *answer, Snapshot local)
{
	StringInfo	request = makeStringInfo();
	TransactionId xid;
	const char *token;

	appendStringInfoString(request, MG_REQUEST_WITH);
	while ((token = next_transaction(&answer, &xid)) != NULL)
		if (TransactionIdIsValid(xid) && mgrepl_token_find(token, local) == MG_TOKEN_PRESENT)
			appendStringInfo(request, " %u", xid);
	return request->data;
}

/* A token that is absent even after catching up is one that a restore of this cluster has lost. */
static bool
is_decided_after(const char *token, Snapshot local)
{
	if (mgrepl_token_find(token, local) != MG_TOKEN_ABSENT)
		return false;
	if (IsInParallelMode() || mgrepl_token_find(token, GetLatestSnapshot()) == MG_TOKEN_PRESENT)
		return true;
	if (mgrepl_read_index_wait(false, MG_READ_UNTIL_STALLED) != MG_READ_CURRENT)
		mgrepl_raise_behind();
	return mgrepl_token_find(token, GetLatestSnapshot()) == MG_TOKEN_PRESENT;
}

/* Does the answer prove that the group has committed nothing that the local snapshot lacks? */
static bool
is_valid(const Round *round, const char *answer)
{
	int64		age_us = GetCurrentTimestamp() - round->snapshot->current_at;
	TransactionId xid;
	const char *token;

	if (strncmp(answer, MG_ANSWER_COMPLETE, strlen(MG_ANSWER_COMPLETE)) != 0)
		elog(ERROR, "node group \"%s\" has not reported its snapshot",
			 NameStr(round->link->remote->group));
	if (!round->has_barrier && strtoi64(answer + strlen(MG_ANSWER_COMPLETE), NULL, 10) < age_us)
		return false;
	while ((token = next_transaction(&answer, &xid)) != NULL)
		if (!TransactionIdIsValid(xid) && is_decided_after(token, round->snapshot->local))
			return false;
	return true;
}

/* ---- members of release 1.7 ---- */

/* Returns the tokens (String) of the member's prepared transactions. */
static List *
list_prepared(MgLink *link)
{
	List	   *tokens = NIL;

	send_aside(link, IsolationUsesXactSnapshot() ? MG_TAG_RENEW : NULL, PREPARED_TOKENS_SQL);
	mgrepl_link_require_open(link);
	for (int i = 0; i < PQntuples(last_result); i++)
		tokens = lappend(tokens, makeString(pstrdup(PQgetvalue(last_result, i, 0))));
	return tokens;
}

/* Returns false if a transaction that was decided at the call is still prepared after that time. */
static bool
await_decided(MgLink *link, int timeout_ms)
{
	int64		deadline_us = mgrepl_deadline(timeout_ms);
	List	   *decided = NIL;
	ListCell   *cell;

	foreach(cell, list_prepared(link))
		if (mgrepl_token_find(strVal(lfirst(cell)), NULL) == MG_TOKEN_PRESENT)
			decided = lappend(decided, lfirst(cell));
	while (decided != NIL && !mgrepl_deadline_passed(deadline_us))
	{
		mgrepl_wait_latch(mgrepl_deadline(1), MG_WAIT_COMMIT, MG_WAIT_YIELDS);
		decided = list_intersection(decided, list_prepared(link));
	}
	return decided == NIL;
}

void
mgrepl_agree_await_old_member(MgLink *link)
{
	if (!await_decided(link, MG_DECIDED_WAIT_MS))
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("a committed transaction is still prepared in group \"%s\"",
						NameStr(link->remote->group)),
				 errhint("See mgrepl.in_doubt, and retry the transaction.")));
}

static void
await_if_old(Round *round)
{
	if (mgrepl_agree_last_answer(round->link) != NULL)
		return;
	if (!round->has_barrier)
		mgrepl_agree_await_old_member(round->link);
	else if (!await_decided(round->link, SECOND_PHASE_MS))
		round->is_valid = false;
}

/* ---- steps ---- */

/* Runs a step in a subtransaction that keeps no lock.  Returns its error, or NULL. */
static ErrorData *
attempt(Step step, Round *round)
{
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	ErrorData  *volatile error = NULL;

	BeginInternalSubTransaction(NULL);
	PG_TRY();
	{
		step(round);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(round->snapshot->memory);
		error = mgrepl_catch_error();
	}
	PG_END_TRY();
	RollbackAndReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	return error;
}

static void
attempt_optional(Step step, Round *round)
{
	ErrorData  *error;

	mgrepl_remote_limit_waits(OPTIONAL_WAIT_MS);
	error = attempt(step, round);
	mgrepl_remote_limit_waits(0);
	if (error == NULL)
		return;
	mgrepl_link_abandon(round->link);
	if (error->sqlerrcode == ERRCODE_QUERY_CANCELED ||
		error->sqlerrcode == ERRCODE_T_R_SERIALIZATION_FAILURE)
		mgrepl_rethrow(error);
	round->part->failure = error;
	round->part->request = NULL;
}

static void
in_each_group(Step step, Round *round)
{
	ListCell   *cell;

	foreach(cell, round->snapshot->parts)
	{
		round->part = lfirst(cell);
		round->link = mgrepl_link(round->part->server);
		if (!round->part->is_optional)
			step(round);
		else if (round->part->failure == NULL)
			attempt_optional(step, round);
	}
}

static void
connect_to_group(Round *round)
{
	if (!round->part->is_optional)
		mgrepl_link_enter(round->link, GetCurrentTransactionNestLevel());
	mgrepl_link_connect(round->link, round->part->is_optional);
}

static void
ask_for_report(Round *round)
{
	MgLink	   *link = round->link;
	const char *tag = mgrepl_snapshot_tag(round->snapshot, true, MG_REQUEST_REPORT);

	if (round->snapshot->number == 0 && link->depth > 0 && mgrepl_agree_last_answer(link) == NULL)
		tag = MG_TAG_RENEW;
	send_aside(link, tag, "SELECT");
}

static void
read_report(Round *round)
{
	const char *answer;
	const char *request = "";

	mgrepl_link_require_open(round->link);
	answer = mgrepl_agree_last_answer(round->link);
	if (answer == NULL)
	{
		round->has_old_member = true;
		round->is_valid &= round->has_barrier;
	}
	else if (round->is_valid)
	{
		round->is_valid = is_valid(round, answer);
		request = mgrepl_agree_on_pending(answer, round->snapshot->local);
	}
	round->part->request = MemoryContextStrdup(round->snapshot->memory, request);
	round->part->n_abandoned = round->link->n_abandoned;
}

/* All groups are asked before the first answer is read, which keeps the snapshots close. */
static void
take_snapshots(Round *round)
{
	in_each_group(ask_for_report, round);
	in_each_group(read_report, round);
}

static void
take_snapshots_in_barrier(Round *round)
{
	mgrepl_barrier_stop_decisions(MG_DECIDED_WAIT_MS);
	mgrepl_snapshot_replace(round->snapshot);
	in_each_group(await_if_old, round);
	if (round->is_valid)
		take_snapshots(round);

	/* This fails if a decision has passed the barrier. */
	mgrepl_sync_wait_renew();
}

/* ---- agreement ---- */

static void
connect_to_groups(Round *round)
{
	ListCell   *cell;

	/* The loss of a group that the transaction has used is its own failure. */
	foreach(cell, round->snapshot->parts)
	{
		MgSnapshotPart *part = lfirst(cell);
		const MgLink *link = mgrepl_link(part->server);

		part->is_optional &= link->depth == 0 || (link->depth == 1 && link->is_unused);
	}
	foreach(cell, round->snapshot->parts)
	{
		round->part = lfirst(cell);
		round->link = mgrepl_link(round->part->server);
		if (!round->part->is_optional)
			connect_to_group(round);
	}
	mgrepl_budget_limit_waits(SLOT_WAIT_MS);
	PG_TRY();
	{
		in_each_group(connect_to_group, round);
	}
	PG_FINALLY();
	{
		mgrepl_budget_limit_waits(0);
	}
	PG_END_TRY();
}

/* Returns the error that has prevented an agreement, or NULL. */
static ErrorData *
agree_in_barrier(Round *round)
{
	ErrorData  *error = NULL;

	for (int i = 0; !round->is_valid && error == NULL; i++)
	{
		if (i == BARRIERS_MAX)
			ereport(ERROR,
					(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					 errmsg("could not take a common snapshot of the node groups"),
					 errhint("Retry the transaction."),
					 mgrepl_errfinal()));
		round->has_barrier = false;
		in_each_group(await_if_old, round);
		round->has_barrier = round->is_valid = true;
		error = attempt(take_snapshots_in_barrier, round);
	}
	return error;
}

/* Makes the error that of each group, if the statement may need none of them. */
static void
fail_all(MgSnapshot *snapshot, ErrorData *error)
{
	ListCell   *cell;

	foreach(cell, snapshot->parts)
	{
		MgSnapshotPart *part = lfirst(cell);

		if (!part->is_optional || error->sqlerrcode == ERRCODE_QUERY_CANCELED ||
			error->sqlerrcode == ERRCODE_T_R_SERIALIZATION_FAILURE)
			mgrepl_rethrow(error);
		mgrepl_link_abandon(mgrepl_link(part->server));
		part->request = NULL;
		if (part->failure == NULL)
			part->failure = error;
	}
}

void
mgrepl_agree(MgSnapshot *snapshot)
{
	Round		round = {.snapshot = snapshot};
	ErrorData  *error;

	mgrepl_atomic_install();
	connect_to_groups(&round);
	for (int i = 0; i < ROUNDS_MAX && !round.is_valid && !round.has_old_member; i++)
	{
		if (i > 0)
			mgrepl_snapshot_replace(snapshot);
		round.is_valid = true;
		take_snapshots(&round);
	}
	error = agree_in_barrier(&round);
	if (error != NULL)
		fail_all(snapshot, error);
}

void
mgrepl_agree_late(MgSnapshot *snapshot, MgSnapshotPart *part)
{
	Round		round = {.snapshot = snapshot, .part = part, .is_valid = true};

	mgrepl_atomic_install();
	round.link = mgrepl_link(part->server);
	part->is_optional = false;
	connect_to_group(&round);
	await_if_old(&round);
	ask_for_report(&round);
	read_report(&round);
	if (round.is_valid)
		return;
	part->request = NULL;
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not serialize access to node group \"%s\"",
					NameStr(round.link->remote->group)),
			 errdetail("The statement has first used the group after its start, and the group "
					   "may have committed later transactions."),
			 IsolationUsesXactSnapshot() ? errhint("Retry the transaction.") :
			 errhint("Retry the transaction, or use REPEATABLE READ."),
			 mgrepl_errfinal()));
}
