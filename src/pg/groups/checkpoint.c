/*
 * pg/groups/checkpoint.c - see checkpoint.h.
 *
 * The leader takes the checkpoints because the barrier's holder must not freeze.  If the leader
 * does, all commits wait for the next leader anyway, and that one does not know the lock.  Two
 * nodes that both believe they lead only take an extra checkpoint.
 *
 * The wait for the query cluster's own mark has no deadline.  If the barrier ended before the mark
 * had its seqno, a decision could precede the mark although a group has not prepared its part.
 * That wait is as long as the wait of any other commit.
 *
 * A failover can still lose the barrier while the mark is on its way.  A decision that then
 * precedes the mark needs this node's local lock, so the holder gets an error instead of its turn.
 * The mark may be set all the same, and therefore a second one confirms that there was no error.  A
 * certification key on the mark was rejected: it would also fail the commits that follow the mark.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "commands/dbcommands.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/shmem.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/json.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg/commit/mark.h"
#include "pg/condition/store.h"
#include "pg/groups/barrier.h"
#include "pg/groups/checkpoint.h"
#include "pg/groups/history.h"
#include "pg/groups/remote.h"
#include "pg/node/shmem.h"
#include "pg/node/slot.h"
#include "pg/submit/read_index.h"
#include "pg/submit/wait.h"
#include "pg/util/clock.h"
#include "pg/util/extension.h"
#include "pg/writeset/ready.h"

/* Commits are stopped at most this long for each of two locks, and this long in all. */
#define LOCK_MS			300
#define PAUSE_MS		750

/* The limit of each step that stops no commit, but delays the worker's other jobs */
#define ANSWER_MS		2000
#define WATCH_MS		1000

/* In intervals: the longest time between attempts, and that until checkpoint_old is raised */
#define BACKOFF_MAX		8
#define OLD_AFTER		12

#define SCHEDULES_MAX	256

/* src/cli/restore/chain.c looks for it. */
#define CONFIRMATION_SUFFIX	"_ok"

/* In shared memory, because databases take turns if there are more of them than workers. */
typedef struct Schedule
{
	Oid			database;		/* invalid in a free entry [lock: status_lock] */
	int64		due_us;			/* [owner: that database's worker] */
	int64		failing_since_us;	/* 0 after a success [owner] */
	int			backoff;		/* in intervals [owner] */
} Schedule;

/* The checkpoint that is being taken */
typedef struct Checkpoint
{
	const char *name;
	TimestampTz taken;
	uint64		seqno;
	StringInfoData groups;		/* JSON */
} Checkpoint;

typedef struct Round
{
	MemoryContext memory;
	bool		is_supported;	/* the SQL objects are not outdated */
	const char *database_name;
	bool		has_stopped_commits;
	Checkpoint	checkpoint;
} Round;

static int	interval_ms = 5000;
static Schedule *schedules = NULL;

void
mgrepl_checkpoint_define(void)
{
	DefineCustomIntVariable("mgrepl.global_checkpoint_interval",
							"Time between the global checkpoints of a database with node groups.",
							"0 turns them off. None is taken while no cluster writes.",
							&interval_ms, 5000, 0, SECS_PER_DAY * 1000, PGC_SIGHUP, GUC_UNIT_MS,
							NULL, NULL, NULL);
}

Size
mgrepl_checkpoint_shmem_size(void)
{
	return SCHEDULES_MAX * sizeof(Schedule);
}

void
mgrepl_checkpoint_shmem_init(void)
{
	bool		found;

	schedules = ShmemInitStruct("mgrepl checkpoints", mgrepl_checkpoint_shmem_size(), &found);
	if (!found)
		memset(schedules, 0, mgrepl_checkpoint_shmem_size());
}

/* If the array is full, the schedule lasts only as long as this worker. */
static Schedule *
own_schedule(void)
{
	static Schedule unshared;
	Schedule   *own = &unshared;

	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	for (int i = 0; i < SCHEDULES_MAX; i++)
		if (schedules[i].database == MyDatabaseId ||
			(own == &unshared && !OidIsValid(schedules[i].database)))
			own = &schedules[i];
	if (own->database != MyDatabaseId)
		*own = (Schedule) {.database = MyDatabaseId};
	LWLockRelease(mgrepl_shared->status_lock);
	return own;
}

static void
forget_schedule(void)
{
	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	for (int i = 0; i < SCHEDULES_MAX; i++)
		if (schedules[i].database == MyDatabaseId)
			schedules[i].database = InvalidOid;
	LWLockRelease(mgrepl_shared->status_lock);
	(void) mgrepl_condition_clear_in(MG_COND_CHECKPOINT_OLD, MyDatabaseId);
}

void
mgrepl_checkpoint_forget(void)
{
	forget_schedule();
	mgrepl_history_publish(NIL);
	(void) mgrepl_condition_clear_in(MG_COND_GROUP_WENT_BACK, MyDatabaseId);
}

/* Runs a step in its own transaction, in the round's memory.  Returns its error, or NULL. */
static ErrorData *
run_step(void (*step) (Round *), Round *round)
{
	ErrorData  *volatile error = NULL;

	PG_TRY();
	{
		SetCurrentStatementStartTimestamp();
		StartTransactionCommand();
		PushActiveSnapshot(GetTransactionSnapshot());
		SPI_connect();
		MemoryContextSwitchTo(round->memory);
		step(round);
		SPI_finish();
		PopActiveSnapshot();
		CommitTransactionCommand();
	}
	PG_CATCH();
	{
		HOLD_INTERRUPTS();
		mgrepl_remote_limit_waits(0);
		MemoryContextSwitchTo(round->memory);
		error = CopyErrorData();
		FlushErrorState();
		AbortOutOfAnyTransaction();
		QueryCancelPending = false;
		RESUME_INTERRUPTS();
	}
	PG_END_TRY();
	MemoryContextSwitchTo(round->memory);
	return error;
}

/* Returns the rows of a query, as Lists of strings in the current memory context. */
static List *
query(const char *sql)
{
	MemoryContext caller = CurrentMemoryContext;
	List	   *rows = NIL;

	if (SPI_execute(sql, false, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not run \"%s\"", sql);
	MemoryContextSwitchTo(caller);
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		List	   *row = NIL;

		for (int k = 1; k <= SPI_tuptable->tupdesc->natts; k++)
			row = lappend(row, SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, k));
		rows = lappend(rows, row);
	}
	return rows;
}

static char *
query_value(const char *sql)
{
	return linitial((List *) linitial(query(sql)));
}

/* Each row has a group's name, its seqno at the last checkpoint, and its key in the record. */
static List *
query_attachments(void)
{
	return query("SELECT * FROM mgrepl.group_attachments() ORDER BY name COLLATE \"C\"");
}

/*
 * Returns the position that a row of query_attachments() requires of an attachment, or 0.  The
 * attachment comes from the catalog cache, so it can be newer than the query's snapshot.  The
 * position of an earlier one would refuse a group whose loss has just been accepted.
 */
static uint64
required_seqno(const List *row, const MgAttachment *attachment)
{
	const char *key = psprintf("%s/" INT64_FORMAT, (char *) linitial(row), attachment->number);

	if (lsecond(row) == NULL || strcmp(lthird(row), key) != 0)
		return 0;
	return strtou64(lsecond(row), NULL, 10);
}

/*
 * Publishes the groups' positions at the last checkpoint, and raises group_went_back.  The worker's
 * open connections are checked again.  The other jobs open new ones, which checks those.
 */
static void
watch_groups(Round *round)
{
	List	   *attachments = NIL;
	List	   *remotes = NIL;
	StringInfoData refused;
	ListCell   *cell;

	round->database_name = get_database_name(MyDatabaseId);
	round->is_supported = !mgrepl_extension_is_outdated();
	foreach(cell, round->is_supported ? query_attachments() : NIL)
	{
		List	   *row = lfirst(cell);
		MgRemote   *remote = mgrepl_remote(get_foreign_server_oid(linitial(row), false),
										   MG_REMOTE_APART);

		mgrepl_remote_configure(remote);
		remote->attachment.seqno = required_seqno(row, &remote->attachment);
		attachments = lappend(attachments, &remote->attachment);
		remotes = lappend(remotes, remote);
	}
	mgrepl_history_publish(attachments);
	initStringInfo(&refused);
	foreach(cell, remotes)
	{
		MgRemote   *remote = lfirst(cell);

		mgrepl_remote_limit_waits(ANSWER_MS);
		if (PQtransactionStatus(remote->conn) == PQTRANS_IDLE)
			(void) mgrepl_remote_admit(remote);
		mgrepl_remote_limit_waits(0);
		if (mgrepl_history_is_refused(&remote->attachment))
			appendStringInfo(&refused, "%sgroup \"%s\"", refused.len > 0 ? ", " : "",
							 NameStr(remote->group));
	}
	if (refused.len == 0)
		(void) mgrepl_condition_clear_in(MG_COND_GROUP_WENT_BACK, MyDatabaseId);
	else
		(void) mgrepl_condition_raise(MG_COND_GROUP_WENT_BACK, (MgEvidence) {
			.detail = psprintf("it refuses %s, which may have lost commits", refused.data),
			.database = MyDatabaseId, .database_name = round->database_name});
}

/* Leaves the name NULL if no cluster has written. */
static void
choose_name(Round *round)
{
	round->checkpoint.name = query_value("SELECT mgrepl.checkpoint_next()");
}

/* Sets the marks in all clusters.  The end of the transaction ends the barrier. */
static void
set_marks(Round *round)
{
	Checkpoint *checkpoint = &round->checkpoint;
	List	   *rows;
	List	   *groups = NIL;
	List	   *seqnos;
	ListCell   *cell;

	if (!XLogIsNeeded())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("WAL level not sufficient for creating a mark")));
	rows = query_attachments();
	foreach(cell, rows)
		groups = lappend(groups, linitial((List *) lfirst(cell)));

	/* A mark waits for this node's appliers, so catch up before commits are stopped. */
	if (mgrepl_read_index_wait(false, ANSWER_MS) != MG_READ_CURRENT)
		mgrepl_raise_behind();
	round->has_stopped_commits = true;
	checkpoint->taken = GetCurrentTimestamp();
	seqnos = mgrepl_barrier_mark_groups(checkpoint->name, groups, LOCK_MS, PAUSE_MS);
	checkpoint->seqno = mgrepl_mark_set(checkpoint->name);
	initStringInfo(&checkpoint->groups);
	foreach(cell, rows)
	{
		const char *key = lthird((List *) lfirst(cell));

		appendStringInfoChar(&checkpoint->groups, foreach_current_index(cell) > 0 ? ',' : '{');
		escape_json(&checkpoint->groups, key != NULL ? key : "");
		appendStringInfo(&checkpoint->groups, ":" INT64_FORMAT,
						 (int64) strtoi64(list_nth(seqnos, foreach_current_index(cell)), NULL, 10));
	}
	appendStringInfoChar(&checkpoint->groups, '}');
}

static void
confirm_checkpoint(Round *round)
{
	(void) mgrepl_mark_set(psprintf("%s" CONFIRMATION_SUFFIX, round->checkpoint.name));
}

static void
record_checkpoint(Round *round)
{
	const Checkpoint *checkpoint = &round->checkpoint;

	(void) query(psprintf("SELECT mgrepl.checkpoint_record(%s, '2000-01-01 00:00+00'::timestamptz"
						  " + interval '" INT64_FORMAT " us', " UINT64_FORMAT ", %s)",
						  quote_literal_cstr(checkpoint->name), checkpoint->taken,
						  checkpoint->seqno, quote_literal_cstr(checkpoint->groups.data)));
}

static ErrorData *
take_checkpoint(Round *round)
{
	ErrorData  *error;

	pgstat_report_activity(STATE_RUNNING, "global checkpoint");
	error = run_step(choose_name, round);
	if (error == NULL && round->checkpoint.name != NULL)
	{
		error = run_step(set_marks, round);
		if (error == NULL)
			error = run_step(confirm_checkpoint, round);
		if (error == NULL)
			error = run_step(record_checkpoint, round);
		if (error == NULL)
			mgrepl_mark_note_checkpoint(mgrepl_my_slot()->seqno);
	}
	pgstat_report_activity(STATE_IDLE, NULL);
	return error;
}

/* Schedules the next attempt.  Only failures that have stopped commits make it later. */
static void
schedule_next(Schedule *schedule, const Round *round, const ErrorData *error)
{
	int64		interval_us = interval_ms * INT64CONST(1000);
	int64		now_us = mgrepl_now_us();
	MgEvidence	evidence = {.database = MyDatabaseId, .database_name = round->database_name};
	const char *why;

	schedule->backoff = error != NULL && round->has_stopped_commits ?
		Min(2 * Max(schedule->backoff, 1), BACKOFF_MAX) : 1;
	schedule->due_us = now_us + schedule->backoff * interval_us;
	if (error == NULL)
	{
		schedule->failing_since_us = 0;
		if (mgrepl_condition_clear_in(MG_COND_CHECKPOINT_OLD, MyDatabaseId))
			ereport(LOG, (errmsg("mgrepl: global checkpoints have resumed")));
		return;
	}
	if (schedule->failing_since_us == 0)
		schedule->failing_since_us = now_us;
	if (now_us - schedule->failing_since_us < OLD_AFTER * interval_us)
		return;
	why = error->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE ? error->message :
		"the table of commit tokens stayed locked, or a query node did not answer";
	evidence.detail = psprintf("it has taken no global checkpoint for " INT64_FORMAT " s: %s",
							   (int64) ((now_us - schedule->failing_since_us) / USECS_PER_SEC),
							   why);
	if (mgrepl_condition_raise(MG_COND_CHECKPOINT_OLD, evidence))
		ereport(LOG,
				(errmsg("mgrepl: could not take a global checkpoint: %s", why),
				 error->detail != NULL ? errdetail_internal("%s", error->detail) : 0));
}

static bool
is_leader(void)
{
	bool		leads;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	leads = mgrepl_shared->leader_id == mgrepl_shared->self_id;
	LWLockRelease(mgrepl_shared->status_lock);
	return leads;
}

void
mgrepl_checkpoint_round(void)
{
	static MemoryContext memory = NULL;
	static int64 watch_due_us = 0;
	MemoryContext caller = CurrentMemoryContext;
	Schedule   *schedule = interval_ms > 0 && is_leader() ? own_schedule() : NULL;
	int64		now_us = mgrepl_now_us();
	bool		is_due;
	Round		round = {0};
	ErrorData  *error;

	/* The interval may have been shortened since the attempt was scheduled. */
	is_due = schedule != NULL && (now_us >= schedule->due_us ||
		schedule->due_us - now_us > schedule->backoff * (interval_ms * INT64CONST(1000)));
	if (!is_due && now_us < watch_due_us)
		return;
	if (schedule == NULL)
		forget_schedule();
	if (memory == NULL)
		memory = AllocSetContextCreate(TopMemoryContext, "mgrepl checkpoint", ALLOCSET_SMALL_SIZES);
	round.memory = memory;
	error = run_step(watch_groups, &round);
	if (is_due && error == NULL && round.is_supported)
		error = take_checkpoint(&round);
	if (is_due)
		schedule_next(schedule, &round, error);
	watch_due_us = mgrepl_deadline(WATCH_MS);
	MemoryContextSwitchTo(caller);
	MemoryContextReset(memory);
}
