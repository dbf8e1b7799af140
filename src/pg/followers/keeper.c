/*
 * pg/followers/keeper.c - see keeper.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "replication/decode.h"
#include "replication/logical.h"
#include "storage/shmem.h"
#include "storage/standby.h"
#include "utils/guc.h"

#include "pg/followers/copy.h"
#include "pg/followers/keeper.h"
#include "pg/followers/progress.h"
#include "pg/followers/registry.h"
#include "pg/node/error.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/util/visit.h"
#include "pg/util/waits.h"

#define ROUND_MS		1000L
#define POLL_MS			10L
#define ADVANCE_US		(5 * USECS_PER_SEC)
#define IDLE_US			(30 * USECS_PER_SEC)	/* WAL also grows without seqnos */
#define STAND_BACK_US	(2 * USECS_PER_SEC)

/* A long transaction makes each advance read all WAL since its start. */
#define REST_FACTOR		10

typedef struct Shared
{
	pg_atomic_uint64 client_at; /* the last call of mgrepl_keeper_stand_back() [atomic] */
	pg_atomic_uint32 is_advancing;	/* [atomic, written by the notifier] */
	pg_atomic_uint64 client_due[MG_CLUSTER_SLOTS_MAX];	/* by slot ID modulo its size [atomic] */
} Shared;

typedef struct Job
{
	MgSlotEntry entry;
	bool		creates;
} Job;

/* For the entry at the same place in the registry */
typedef struct Schedule
{
	uint64		id;
	int64		due_us;
} Schedule;

static Shared *shared = NULL;
static Schedule schedules[MG_CLUSTER_SLOTS_MAX];
static MgVisit *worker = NULL;
static Schedule *worker_schedule;
static int64 worker_since_us;

Size
mgrepl_keeper_shmem_size(void)
{
	return sizeof(Shared);
}

void
mgrepl_keeper_shmem_init(void)
{
	bool		found;

	shared = ShmemInitStruct("mgrepl slot keeper", sizeof(Shared), &found);
	if (found)
		return;
	pg_atomic_init_u64(&shared->client_at, 0);
	pg_atomic_init_u32(&shared->is_advancing, 0);
	for (int i = 0; i < MG_CLUSTER_SLOTS_MAX; i++)
		pg_atomic_init_u64(&shared->client_due[i], 0);
}

void
mgrepl_keeper_stand_back(void)
{
	int64		until = mgrepl_now_us() + STAND_BACK_US;

	(void) pg_atomic_exchange_u64(&shared->client_at, (uint64) mgrepl_now_us());
	while (pg_atomic_read_u32(&shared->is_advancing) != 0 && mgrepl_now_us() < until)
		mgrepl_sleep(POLL_MS, MG_WAIT_SESSION);
}

/* ---- the worker ---- */

static void
create_copy(const MgSlotEntry *entry)
{
	LogicalDecodingContext *ctx;

	MgCreateLogicalSlot(entry->name, RS_EPHEMERAL);
	MgEnableLogicalDecoding();
	ctx = MgCreateFirstDecodingContext(entry->plugin, MG_LOCAL_WAL_READER);
	DecodingContextFindStartpoint(ctx);
	FreeDecodingContext(ctx);
	mgrepl_copy_write_label(&(MgCopyLabel) {entry->id, mgrepl_copy_consistent_seqno(), 0});
	ReplicationSlotPersist();
	ReplicationSlotRelease();
}

/* As pg_replication_slot_advance(), up to the first commit that is not confirmed */
static void
skip_confirmed(MgCopyLabel *label)
{
	uint64		confirmed = mgrepl_progress_confirmed(label->id);
	XLogRecPtr	done = MyReplicationSlot->data.restart_lsn;
	LogicalDecodingContext *ctx;
	XLogRecPtr	end;
	uint64		position;

	/* Decoding can restart only at such a record. */
	(void) LogStandbySnapshot();
	end = mgrepl_copy_flush_wal(&position);
	ctx = CreateDecodingContext(InvalidXLogRecPtr, NIL, true, MG_LOCAL_WAL_READER,
								NULL, NULL, NULL);
	XLogBeginRead(ctx->reader, done);
	while (done < end && mgrepl_copy_read_record(ctx->reader) <= confirmed)
	{
		LogicalDecodingProcessRecord(ctx, ctx->reader);
		done = ctx->reader->EndRecPtr;
	}
	mgrepl_copy_advance(label, confirmed, done);
	FreeDecodingContext(ctx);
}

void
mgrepl_keeper_advance_held(MgCopyLabel *label)
{
	pg_atomic_uint64 *due = &shared->client_due[label->id % MG_CLUSTER_SLOTS_MAX];
	int64		began = mgrepl_now_us();
	int64		now;

	if (began < (int64) pg_atomic_read_u64(due))
		return;
	skip_confirmed(label);
	now = mgrepl_now_us();
	pg_atomic_write_u64(due, now + Min(REST_FACTOR * (now - began), IDLE_US));
}

static void
advance_copy(const MgSlotEntry *entry)
{
	MgCopy	   *copy = mgrepl_copy_find(entry->name);

	if (copy == NULL || copy->is_active)
		return;
	MgReplicationSlotAcquire(entry->name);
	copy = mgrepl_copy_find(entry->name);
	if (copy != NULL && copy->label.id == entry->id && !copy->is_lost)
	{
		MG_RUN_WITH_SETTINGS(0);
		{
			/* PostgreSQL would log each start of decoding. */
			MG_RUN_ASSIGN(MgLogLevel, FATAL);
			skip_confirmed(&copy->label);
		}
		MG_END_RUN();
	}
	ReplicationSlotRelease();
}

static void
name_slot(void *name)
{
	errcontext("maintaining this node's copy of cluster slot \"%s\"", (const char *) name);
}

void
mgrepl_keeper_work(void)
{
	Job			job = *(const Job *) mgrepl_visit_argument();
	ErrorContextCallback context = {error_context_stack, name_slot, job.entry.name};

	error_context_stack = &context;
	MgCheckDecodingRequirements();
	if (job.creates)
		create_copy(&job.entry);
	else
		advance_copy(&job.entry);
	error_context_stack = context.previous;
}

/* ---- the notifier ---- */

/* A worker that has failed has logged the reason. */
static void
collect_worker(void)
{
	MgVisit    *ended = worker;

	if (ended != NULL && !mgrepl_visit_has_exited(ended))
		return;
	worker = NULL;
	if (ended != NULL)
	{
		int64		now = mgrepl_now_us();
		int64		rest = Min(REST_FACTOR * (now - worker_since_us), IDLE_US);

		if (pg_atomic_read_u32(&shared->is_advancing) != 0)
			worker_schedule->due_us = now + Max(ADVANCE_US, rest);
		mgrepl_visit_resume(ended);
		(void) mgrepl_visit_end(ended, MG_VISIT_NO_TIMEOUT);
	}
	pg_atomic_write_u32(&shared->is_advancing, 0);
}

static void
start_worker_if_due(const MgSlotEntry *entry, const MgCopy *copy, Schedule *schedule)
{
	static int64 deferred_since_us = 0;
	Job			job = {*entry, copy == NULL};
	int64		now = mgrepl_now_us();
	bool		is_idle = copy && copy->label.confirmed >= mgrepl_progress_confirmed(entry->id);

	if (schedule->id != entry->id)
		*schedule = (Schedule) {entry->id, now};
	if ((copy != NULL && copy->is_active) || now < schedule->due_us + (is_idle ? IDLE_US : 0))
		return;

	/* Clients go first, unless they keep coming. */
	(void) pg_atomic_exchange_u32(&shared->is_advancing, !job.creates);
	if (now >= (int64) pg_atomic_read_u64(&shared->client_at) + STAND_BACK_US)
		deferred_since_us = 0;
	else if (deferred_since_us == 0 || now > deferred_since_us + IDLE_US + ADVANCE_US)
		deferred_since_us = now;
	if (!job.creates && deferred_since_us != 0 && now < deferred_since_us + IDLE_US)
	{
		pg_atomic_write_u32(&shared->is_advancing, 0);
		return;
	}
	schedule->due_us = now + ADVANCE_US;
	worker_schedule = schedule;
	worker_since_us = now;
	worker = mgrepl_visit_begin(mgrepl_registry_database(entry), "mgrepl_keeper_work", &job,
								sizeof(job));
	mgrepl_visit_keep(worker);
}

/* A subscriber that repeats a table's copy on another node leaves its first sync slot behind. */
static bool
is_needed(const MgCopy *copy, const List *entries)
{
	bool		is_sync = mgrepl_is_sync_slot_name(copy->name);
	const ListCell *lc;

	if (copy->is_lost || pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_NO ||
		(is_sync && mgrepl_progress_confirmed(copy->label.id) > copy->label.confirmed))
		return false;
	foreach(lc, entries)
	{
		const MgSlotEntry *entry = lfirst(lc);

		if (entry->id == copy->label.id ||
			(is_sync && mgrepl_registry_database(entry) == copy->database))
			return true;
	}

	/* After a crash, the entry may still have to be replayed. */
	return !mgrepl_node_takes_work();
}

static void
drop_unneeded(const List *copies, const List *entries)
{
	const ListCell *lc;

	foreach(lc, copies)
	{
		const MgCopy *copy = lfirst(lc);

		if (copy->is_active || is_needed(copy, entries))
			continue;
		ReplicationSlotDrop(copy->name, true);
		ereport(LOG, (errmsg("mgrepl: dropped this node's copy of slot \"%s\"", copy->name)));
	}
}

static void
follow_entry(const MgSlotEntry *entry, const List *copies, Schedule *schedule)
{
	const MgCopy *copy = NULL;
	bool		works = mgrepl_node_takes_work();
	bool		is_obsolete = works && mgrepl_registry_is_obsolete(entry);
	bool		has_consumer = !is_obsolete && !mgrepl_registry_is_spare(entry);
	const ListCell *lc;

	foreach(lc, copies)
		if (((const MgCopy *) lfirst(lc))->label.id == entry->id)
			copy = lfirst(lc);
	if (copy != NULL)
		mgrepl_progress_confirm(entry->id, copy->label.confirmed);
	mgrepl_progress_note_copy(entry->id,
							  has_consumer ? mgrepl_registry_database(entry) : InvalidOid,
							  copy != NULL && !copy->is_lost ? copy->label.bound : MG_NO_COPY);
	if (!works || is_obsolete)
		return;
	mgrepl_progress_announce(entry->id);
	if (worker == NULL)
		start_worker_if_due(entry, copy, schedule);
}

/* Returns true if there is anything to watch. */
static bool
follow_registry(void)
{
	/* In this order: a client releases its new slot only after the entry is committed. */
	uint64		seqno = mgrepl_order_committed();
	List	   *copies = mgrepl_copy_list();
	List	   *entries = mgrepl_registry_list();
	int			n = Min(list_length(entries), MG_CLUSTER_SLOTS_MAX);

	/* The slots take turns, or the first ones could occupy the worker all the time. */
	int			first = worker_schedule != NULL ? (int) (worker_schedule - schedules) + 1 : 0;

	collect_worker();
	drop_unneeded(copies, entries);
	mgrepl_progress_retain(entries, seqno);
	copies = mgrepl_copy_list();
	for (int i = first; i < first + n; i++)
		follow_entry(list_nth(entries, i % n), copies, &schedules[i % n]);
	return entries != NIL || copies != NIL;
}

/* Returns false if there is no slot to maintain.  An error is only logged. */
static bool
run_round(void)
{
	MemoryContext caller = CurrentMemoryContext;
	volatile bool has_slots = true;

	PG_TRY();
	{
		StartTransactionCommand();
		has_slots = follow_registry();
		CommitTransactionCommand();
	}
	PG_CATCH();
	{
		ErrorData  *error;

		MemoryContextSwitchTo(caller);
		error = CopyErrorData();
		FlushErrorState();
		AbortOutOfAnyTransaction();
		ereport(LOG, (errmsg("mgrepl: could not maintain cluster slots: %s", error->message)));
		FreeErrorData(error);
	}
	PG_END_TRY();
	MemoryContextSwitchTo(caller);
	return has_slots;
}

long
mgrepl_keeper_watch(long pause_ms)
{
	return run_round() ? Min(pause_ms, ROUND_MS) : pause_ms;
}
