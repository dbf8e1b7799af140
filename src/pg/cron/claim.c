/*
 * pg/cron/claim.c - see claim.h.
 *
 * A message replaces the claim of one job, and has that job's certification key.  Its sender
 * examines the present claim after it has read last_seen.  An earlier message is then either
 * applied here, or makes this one fail certification.  Each message is thus a compare-and-swap in
 * the total order, whichever node leads.
 *
 * A claim names the member that runs the job, so that runs do not overlap.  A second message
 * clears that field.  The field is ignored once the member has left or restarted.
 */
#include "postgres.h"

#include "access/xact.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/shmem.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "pg/condition/gate.h"
#include "pg/cron/claim.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/node/shmem.h"
#include "pg/submit/message.h"
#include "pg/submit/reservation.h"
#include "pg/submit/wait.h"
#include "pg/util/waits.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/ready.h"

#define CLAIM_TRIES		20
#define RETRY_PAUSE_MS	1000L
#define DEFER_POLL_MS	100L

/* pg_cron starts a queued run before the process of the previous one has exited. */
#define EXIT_POLLS		40
#define EXIT_POLL_MS	50L

/* A claim that is further in the future came from a wrong clock, and must not block the job. */
#define CLOCK_ERROR_S	((pg_time_t) 3 * SECS_PER_HOUR)

#define BODY_BYTES		(1 + 8 + 8 + 4 + 4)

typedef struct Claim
{
	int64		job;
	pg_time_t	scheduled;
	uint32		member;			/* runs the job; 0: the run has ended */
	uint32		life;			/* that member's restart generation */
	int			pid;			/* not sent: the job's process on this node, or 0 */
} Claim;

typedef struct Shared
{
	pg_atomic_uint32 end_due;	/* a run may have ended on this node [atomic] */
	int			n;				/* [lock: status_lock] */
	Claim		claims[MG_CRON_JOBS_MAX];	/* [lock: status_lock] */
} Shared;

static Shared *shared = NULL;

/* What this process is sending, and the result of its last check. */
static Claim sending;
static MgClaimResult verdict;

Size
mgrepl_cron_shmem_size(void)
{
	return sizeof(Shared);
}

void
mgrepl_cron_shmem_init(void)
{
	bool		found;

	shared = ShmemInitStruct("mgrepl cron", sizeof(Shared), &found);
	if (found)
		return;
	pg_atomic_init_u32(&shared->end_due, 0);
	shared->n = 0;
}

/* ---- the table; the caller holds status_lock ---- */

static Claim *
find_claim(int64 job)
{
	for (int i = 0; i < shared->n; i++)
		if (shared->claims[i].job == job)
			return &shared->claims[i];
	return NULL;
}

static Claim *
make_room(void)
{
	Claim	   *oldest = &shared->claims[0];

	if (shared->n < MG_CRON_JOBS_MAX)
		return &shared->claims[shared->n++];
	for (int i = 1; i < shared->n; i++)
		if (shared->claims[i].scheduled < oldest->scheduled)
			oldest = &shared->claims[i];
	return oldest;
}

static const MgMemberInfo *
find_member(uint32 id)
{
	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
		if (mgrepl_shared->members[i].id == id)
			return &mgrepl_shared->members[i];
	return NULL;
}

static bool
is_running(const Claim *claim)
{
	const MgMemberInfo *member = find_member(claim->member);

	if (claim->pid != 0)
		return true;
	return member != NULL && !member->self && member->synced && member->life == claim->life;
}

static bool
has_ended_here(const Claim *claim)
{
	return claim->member != 0 && claim->member == mgrepl_shared->self_id && claim->pid == 0;
}

/* ---- messages ---- */

static void
wake_notifier(void)
{
	pg_atomic_write_u32(&shared->end_due, 1);
	mgrepl_wake(*(volatile int *) &mgrepl_shared->notices.procno);
}

static void
store(const Claim *claim)
{
	Claim	   *entry;
	bool		ended;

	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	entry = find_claim(claim->job);
	if (entry == NULL)
		entry = make_room();
	*entry = *claim;

	/* An applier has replayed the claim of a process that is no longer waiting for it. */
	ended = has_ended_here(entry);
	LWLockRelease(mgrepl_shared->status_lock);
	if (ended)
		wake_notifier();
}

void
mgrepl_cron_apply(mg_reader *body)
{
	Claim		claim = {0};

	claim.job = (int64) mg_read_u64(body);
	claim.scheduled = (pg_time_t) mg_read_u64(body);
	claim.member = mg_read_u32(body);
	claim.life = mg_read_u32(body);
	if (mg_reader_done(body))
		store(&claim);
}

static void
store_at_turn(uint64 seqno)
{
	store(&sending);
}

static void
fill_message(MgMessage *message)
{
	static uint8 body[BODY_BYTES] = {MG_MESSAGE_CRON};
	uint64		hash;

	mg_store_u64(body + 1, (uint64) sending.job);
	mg_store_u64(body + 9, (uint64) sending.scheduled);
	mg_store_u32(body + 17, sending.member);
	mg_store_u32(body + 21, sending.life);
	hash = hash_bytes_extended(body + 1, sizeof(uint64), mgrepl_hash_text("cron job", 0));
	message->body = body;
	message->len = sizeof(body);
	message->keys[0] = mg_key_make(hash, MG_KEY_UPDATE);
	message->n_keys = 1;
}

/* Returns false if the message failed certification. */
static bool
send_message(bool (*prepare) (MgMessage *message))
{
	MgMessage	message = {.type = MG_EVENT_MESSAGE, .prepare = prepare, .at_turn = store_at_turn};

	(void) mgrepl_commit_message(&message);
	return !message.lost;
}

/* ---- the start of a run ---- */

/* Returns the result that a claim would have now. */
static MgClaimResult
examine_run(int64 job, pg_time_t scheduled)
{
	pg_time_t	now = timestamptz_to_time_t(GetCurrentTimestamp());
	const Claim *last;
	MgClaimResult result;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	last = find_claim(job);
	if (last == NULL || last->scheduled > now + CLOCK_ERROR_S)
		result = MG_CLAIM_GRANTED;
	else if (last->scheduled >= scheduled)
		result = MG_CLAIM_TAKEN;
	else
		result = is_running(last) ? MG_CLAIM_BUSY : MG_CLAIM_GRANTED;
	LWLockRelease(mgrepl_shared->status_lock);
	return result;
}

static bool
prepare_claim(MgMessage *message)
{
	const MgMemberInfo *self;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	self = find_member(mgrepl_shared->self_id);
	sending.member = self != NULL ? self->id : 0;
	sending.life = self != NULL ? self->life : 0;
	LWLockRelease(mgrepl_shared->status_lock);
	verdict = examine_run(sending.job, sending.scheduled);
	fill_message(message);
	return verdict == MG_CLAIM_GRANTED;
}

/*
 * A node that defers work lets the other members claim first.  It cannot skip the run: their
 * schedulers may not be running, or may have skipped it because the previous run was in progress.
 */
static void
let_others_claim(int64 job, pg_time_t scheduled)
{
	int64		deadline = mgrepl_deadline(MG_DEFER_WORK_MS);

	while (mgrepl_node_defers_work() && examine_run(job, scheduled) == MG_CLAIM_GRANTED &&
		   !mgrepl_deadline_passed(deadline))
		mgrepl_sleep(DEFER_POLL_MS, MG_WAIT_ANSWER);
}

static bool
earlier_run_is_here(int64 job, pg_time_t scheduled)
{
	const Claim *last;
	bool		is_here;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	last = find_claim(job);
	is_here = last != NULL && last->pid != 0 && last->scheduled < scheduled;
	LWLockRelease(mgrepl_shared->status_lock);
	return is_here;
}

static void
end_run_at_exit(int code, Datum arg)
{
	/* After a FATAL error, this process may still hold locks. */
	LWLockReleaseAll();
	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	for (int i = 0; i < shared->n; i++)
		if (shared->claims[i].pid == MyProcPid)
			shared->claims[i].pid = 0;
	LWLockRelease(mgrepl_shared->status_lock);
	wake_notifier();
}

MgClaimResult
mgrepl_cron_claim(int64 job, pg_time_t scheduled)
{
	static bool registered = false;

	if (!registered)
		before_shmem_exit(end_run_at_exit, (Datum) 0);
	registered = true;
	for (int i = 0; i < EXIT_POLLS && earlier_run_is_here(job, scheduled); i++)
		mgrepl_sleep(EXIT_POLL_MS, MG_WAIT_SESSION);
	let_others_claim(job, scheduled);

	/* Under xid_limit the message would succeed, and no other member would make up for the run. */
	mgrepl_commit_require_writable();
	for (int tries = 0; tries < CLAIM_TRIES; tries++)
	{
		sending = (Claim) {.job = job, .scheduled = scheduled, .pid = MyProcPid};
		if (send_message(prepare_claim))
			return verdict;
		mgrepl_reservation_catch_up(0);
	}
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not claim this run of cron job %lld", (long long) job),
			 errdetail("The claim failed certification %d times.", CLAIM_TRIES),
			 errhint("Check in cron.job_run_details whether another node has run the job."),
			 mgrepl_errfinal()));
	pg_unreachable();
}

/* ---- the end of a run ---- */

static bool
prepare_end(MgMessage *message)
{
	bool		found = false;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (int i = 0; i < shared->n && !found; i++)
	{
		found = has_ended_here(&shared->claims[i]);
		sending = (Claim) {.job = shared->claims[i].job, .scheduled = shared->claims[i].scheduled};
	}
	LWLockRelease(mgrepl_shared->status_lock);
	if (!found)
		return false;

	/* This message may fail, and more runs may have ended. */
	pg_atomic_write_u32(&shared->end_due, 1);
	fill_message(message);
	return true;
}

static bool
try_to_report_end(void)
{
	MemoryContext caller = CurrentMemoryContext;
	volatile bool done = false;

	PG_TRY();
	{
		StartTransactionCommand();
		done = send_message(prepare_end);
		CommitTransactionCommand();
	}
	PG_CATCH();
	{
		ErrorData  *error;

		MemoryContextSwitchTo(caller);
		error = CopyErrorData();
		FlushErrorState();
		AbortOutOfAnyTransaction();
		ereport(mgrepl_ddl_may_pass(error) ? DEBUG1 : LOG,
				(errmsg("mgrepl: could not report the end of a cron job: %s", error->message)));
		FreeErrorData(error);
	}
	PG_END_TRY();
	MemoryContextSwitchTo(caller);
	return done;
}

long
mgrepl_cron_watch(long pause_ms)
{
	if (pg_atomic_exchange_u32(&shared->end_due, 0) == 0)
		return pause_ms;
	if (mgrepl_node_takes_work() && try_to_report_end())
		return 0;
	pg_atomic_write_u32(&shared->end_due, 1);
	return Min(pause_ms, RETRY_PAUSE_MS);
}
