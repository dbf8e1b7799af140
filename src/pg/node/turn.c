/*
 * pg/node/turn.c - see turn.h.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/shmem.h"
#include "storage/spin.h"
#include "utils/memutils.h"

#include "host/os/clock.h"
#include "pg/node/shmem.h"
#include "pg/node/turn.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"

#define POLL_MS			20
#define ANSWER_US		INT64CONST(10000000)	/* long enough for an election */
#define OBSTACLE_US		INT64CONST(3000000) /* a member may just be catching up or leaving */

typedef struct Shared
{
	slock_t		mutex;
	MgTurnRequest request;		/* [mutex] */
	MgTurnStatus status;		/* [mutex] */
	mg_step_aside step_aside;	/* [provider] */
} Shared;

static Shared *shared = NULL;

Size
mgrepl_turn_shmem_size(void)
{
	return MAXALIGN(sizeof(Shared));
}

void
mgrepl_turn_shmem_init(void)
{
	bool		found;

	shared = ShmemInitStruct("mgrepl turn", sizeof(Shared), &found);
	if (found)
		return;
	memset(shared, 0, sizeof(Shared));
	SpinLockInit(&shared->mutex);
}

MgTurnRequest
mgrepl_turn_get_request(void)
{
	MgTurnRequest request;

	SpinLockAcquire(&shared->mutex);
	request = shared->request;
	SpinLockRelease(&shared->mutex);
	return request;
}

MgTurnStatus
mgrepl_turn_get_status(void)
{
	MgTurnStatus status;

	SpinLockAcquire(&shared->mutex);
	status = shared->status;
	SpinLockRelease(&shared->mutex);
	return status;
}

void
mgrepl_turn_publish(const MgTurnStatus *status)
{
	SpinLockAcquire(&shared->mutex);
	shared->status = *status;
	SpinLockRelease(&shared->mutex);
}

mg_step_aside *
mgrepl_turn_step_aside(void)
{
	return &shared->step_aside;
}

MgTurnRefusal
mgrepl_turn_explain(const mg_turn_answer *answer)
{
	const char *name = answer->name;

	switch (answer->obstacle)
	{
		case MG_OBSTACLE_NONE:
			break;
		case MG_OBSTACLE_PENDING:
			return (MgTurnRefusal) {"no_answer", "the leader has not answered",
			"See mgreplctl status, and try again."};
		case MG_OBSTACLE_NOT_SYNCED:
			return (MgTurnRefusal) {"not_synced", psprintf("node \"%s\" is not SYNCED", name),
			"See mgreplctl doctor, and start the nodes that are down."};
		case MG_OBSTACLE_TAKEN:
			return (MgTurnRefusal) {"turn_taken",
				psprintf("node \"%s\" holds the maintenance lock", name),
			"Wait for that node. If its command was interrupted, repeat it or undrain the node."};
		case MG_OBSTACLE_MAJORITY:
			return (MgTurnRefusal) {"no_majority",
				psprintf("the cluster needs node \"%s\": the others would not be a majority", name),
				"Start the absent nodes of mgrepl.voters, or expel those that are gone for good. "
			"To expel one of two nodes, stop its server first."};
		case MG_OBSTACLE_CLIENTS:
			return (MgTurnRefusal) {"last_open", "no other node accepts clients",
			"Start or undrain another node first."};
		case MG_OBSTACLE_DONOR:
			return (MgTurnRefusal) {"no_donor", "no undamaged member can be its donor",
			"See mgrepl.conditions, and start or repair another node first."};
		case MG_OBSTACLE_SPACE:
			return (MgTurnRefusal) {"no_space", "the members with ample disk space are no majority",
			"Free or add disk space."};
		case MG_OBSTACLE_VOTE:
			return (MgTurnRefusal) {"no_space", "it would lose its vote while it is absent",
			"Free or add disk space."};
	}
	return (MgTurnRefusal) {0};
}

static MgTurnRefusal
other_command(void)
{
	return (MgTurnRefusal) {"other_command",
		psprintf("another command is running on node \"%s\"", mgrepl_node_name),
	"Wait for it, or interrupt it. mgrepl.turn shows its session."};
}

/*
 * Waits for an answer that the provider has published after this call.  "number" is that of the
 * request, or 0 for a check.  An obstacle counts once "patience_us" have passed.
 */
static MgTurnRefusal
await_answer(mg_turn_kind kind, uint64 number, int64 patience_us)
{
	int64		began = mg_clock_monotonic_us();

	for (;;)
	{
		MgTurnStatus status = mgrepl_turn_get_status();
		mg_turn_answer answer = number != 0 ? status.answer : status.checks[kind];
		bool		is_outside = !status.is_member;

		if (*(volatile int *) &mgrepl_shared->provider_procno < 0)
			is_outside = true;
		else if (status.published_us < began || (number != 0 && status.answered != number))
		{
			is_outside = false;
			answer.obstacle = MG_OBSTACLE_PENDING;
		}

		/* A node that is outside is away already, but it cannot change the members. */
		if (is_outside)
		{
			answer.obstacle = kind == MG_TURN_WORK || kind == MG_TURN_DRAIN ||
				kind == MG_TURN_RESTART ? MG_OBSTACLE_NONE : MG_OBSTACLE_NOT_SYNCED;
			strlcpy(answer.name, mgrepl_node_name, sizeof(answer.name));
		}
		if (answer.obstacle == MG_OBSTACLE_NONE || mg_clock_monotonic_us() - began >=
			(answer.obstacle == MG_OBSTACLE_PENDING ? ANSWER_US : patience_us))
			return mgrepl_turn_explain(&answer);
		mgrepl_sleep(POLL_MS, MG_WAIT_PROVIDER);
	}
}

MgTurnRefusal
mgrepl_turn_check(mg_turn_kind kind)
{
	int			pid = mgrepl_turn_get_request().pid;

	return pid != 0 && pid != MyProcPid ? other_command() : await_answer(kind, 0, 0);
}

void
mgrepl_turn_end(void)
{
	SpinLockAcquire(&shared->mutex);
	if (shared->request.pid == MyProcPid)
		shared->request.pid = 0;
	SpinLockRelease(&shared->mutex);
}

static void
end_at_exit(int code, Datum arg)
{
	mgrepl_turn_end();
}

static void
end_with_transaction(void *arg)
{
	mgrepl_turn_end();
}

static MgTurnRefusal
request_turn(mg_turn_kind kind, const char *subject, int64 patience_us)
{
	static bool has_exit_callback = false;
	MgTurnRequest request = {.pid = MyProcPid,.kind = kind};

	if (!has_exit_callback)
		on_shmem_exit(end_at_exit, 0);
	has_exit_callback = true;
	if (subject != NULL)
		strlcpy(request.subject, subject, sizeof(request.subject));

	SpinLockAcquire(&shared->mutex);
	if (shared->request.pid == 0 || shared->request.pid == MyProcPid)
	{
		request.number = shared->request.number + 1;
		shared->request = request;
	}
	SpinLockRelease(&shared->mutex);
	return request.number == 0 ? other_command() : await_answer(kind, request.number, patience_us);
}

MgTurnRefusal
mgrepl_turn_request(mg_turn_kind kind)
{
	return request_turn(kind, NULL, 0);
}

void
mgrepl_turn_require(mg_turn_kind kind, const char *subject, const char *action)
{
	MgTurnRefusal refusal;

	if (mgrepl_turn_get_request().pid != MyProcPid)
	{
		MemoryContextCallback *end = MemoryContextAllocZero(TopTransactionContext, sizeof(*end));

		end->func = end_with_transaction;
		MemoryContextRegisterResetCallback(TopTransactionContext, end);
	}
	refusal = request_turn(kind, subject, OBSTACLE_US);
	if (refusal.code == NULL)
		return;
	mgrepl_turn_end();			/* the caller may catch the error, and continue its transaction */
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("cannot %s now: %s", action, refusal.reason),
			 errhint("%s", refusal.hint)));
}
