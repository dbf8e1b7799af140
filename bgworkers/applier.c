/*
 * bgworkers/applier.c - applies the writesets of other nodes, in parallel with
 * other appliers, and commits them in order.
 *
 * How: an applier takes as many consecutive remote writesets as wait (fewer if they
 * are slow: core/pace.h) and applies them in one local transaction: readers still see
 * nothing but prefixes of the one order, and under load the cost of a
 * transaction's start, commit and turn is shared.  Alone, a group is one
 * writeset.  Changes are made outside the turn; the turn is one commit record.
 *
 * After an error, the group is rolled back, and pg/node/error_policy.c chooses the action.  Before
 * a vote (core/group/outcome.c) or a departure, the error must have occurred twice in the
 * writeset's turn, and in a process whose caches cannot be the cause.
 *
 * Waits: for work (latch), for dependencies and the turn (bounded by earlier
 * appliers), for row and table locks of local transactions: met by the
 * brute-force abort, at once for rows (pg/apply/apply.c), for all others when
 * the timer below has called the resolver.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/xact.h"
#include "catalog/namespace.h"
#include "commands/trigger.h"
#include "executor/instrument.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/lwlock.h"
#include "storage/proc.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "bgworkers/applying.h"
#include "bgworkers/worker.h"
#include "bgworkers/workers.h"
#include "core/wire.h"
#include "core/writeset.h"
#include "host/log/aside.h"
#include "host/log/segment.h"
#include "host/os/clock.h"
#include "pg/apply/apply.h"
#include "pg/catalog/local_objects.h"
#include "pg/commit/commit.h"
#include "pg/commit/mark.h"
#include "pg/condition/store.h"
#include "pg/conflict/beside_prepared.h"
#include "pg/conflict/conflict_log.h"
#include "pg/followers/copy.h"
#include "pg/node/counters.h"
#include "pg/node/damage.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/nontable/notify.h"
#include "pg/nontable/table_counts.h"
#include "pg/patch/error_texts.h"
#include "pg/storage/history.h"
#include "pg/storage/tablespaces.h"
#include "pg/submit/confirm.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/session.h"
#include "pg/writeset/circumstances.h"
#include "pg/writeset/environment.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/ready.h"

/*
 * An applier that works for longer than this may be blocked.  The provider sees that sooner, if there is one.
 * A timer that goes off behind a short group is a signal and five system calls for nothing.
 */
#define BLOCKED_AFTER_MS	50

/* Pauses between tries grow from the first to the second. */
#define PAUSE_MS			10
#define PAUSE_MAX_MS		1000
#define CONFLICTS_AT_ONCE	20		/* then these pause, too */
#define TELL_AFTER_MS		1000	/* what passes so soon is not told */
#define RENEW_MS			10000	/* see renew_process */
#define NEW_FOR_MS			60000	/* see leave_to_new_process */
#define ON_DEMAND_IDLE_MS	10000	/* then an on-demand applier ends, unless it stays */
#define CONNECT_LOCK_WAIT	"100ms"		/* see connect_without_work */
#define CONNECT_AGAIN_MS	200
#define COUNTS_MS			1000	/* an idle applier keeps what it has counted for no longer */

static int	number;
static mg_segment_reader reader;
static MemoryContext group_context;
static uint64 group_last = 0;	/* of the group that is being worked on */
static uint64 first_tried = 0;	/* by this process */
static uint64 began_behind;		/* so much was committed here when it began */
static bool has_held_still = false;

/* This process's totals at the end of its last group */
static struct
{
	int64		cpu_us;
	uint64		read_us;
	bool		is_typical;		/* the current group's time predicts that of later ones */
}			meter;

static char *
room_for(uint64 len)
{
	MgLongBlock *block;

	if (len <= MG_LONG_BYTES)
		return MemoryContextAlloc(group_context, Max(len, 1));
	block = mgrepl_applying_long_block(group_context, len);
	block->bytes = mg_long.alloc(len, false);
	if (block->bytes == NULL)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not store a writeset of %llu bytes in a temporary file: %m", (unsigned long long) len),
				 errhint("Check the disk that holds mgrepl.gcache_dir.")));
	return block->bytes;
}

/* Reads the entry from the log and opens the writeset in it. */
static void
open_entry(const MgOrderEntry *entry, mg_writeset *ws)
{
	char	   *bytes = room_for(entry->place.len);
	mg_status	status = mg_segment_read(&reader, &entry->place, entry->seqno, bytes);
	mg_entry_header h;
	mg_reader	r;

	if (status == MG_E_IO)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("writeset %llu cannot be read from the writeset log: %m",
						(unsigned long long) entry->seqno)));
	if (status == MG_OK)
	{
		mg_reader_init(&r, bytes, entry->place.len);
		status = mg_entry_decode(&r, &h);
	}
	if (status == MG_OK)
		status = mg_writeset_open(r.p, mg_reader_left(&r), ws);
	if (status != MG_OK)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("writeset %llu cannot be read from the writeset log: %s",
						(unsigned long long) entry->seqno, mg_status_name(status)),
				 errhint("Check the disk that holds mgrepl.gcache_dir.")));
}

static void
wait_for_dependency(uint64 seqno)
{
	bool		counted = false;

	while (mgrepl_order_must_wait(seqno, number))
	{
		if (!counted)
			mgrepl_count(MG_COUNTER_APPLY_WAITS, 1);
		counted = true;
		mgrepl_commit_check_step_back();
		mgrepl_applying_wait(0);
	}
	AcceptInvalidationMessages();	/* what it waited for may have changed catalogs */
}

/*
 * Can the writeset build on earlier ones with which it shares no key?  DDL, and rows that hold names,
 * can build on DDL.  A row that is found by its content needs its insertion.
 */
static bool
needs_all_it_saw(const mg_writeset *ws)
{
	return (ws->header.flags & (MG_WS_STATEMENT | MG_WS_STRICT)) != 0 ||
		mg_writeset_has_key(ws, mg_key_make(mgrepl_key_hash_by_content(), MG_KEY_KEY_SHARE));
}

/*
 * One local transaction for all of the group, or for what comes before a mark in
 * it.  Returns how many that was.
 *
 * A writeset with statements has a transaction to itself, as at its origin.  PostgreSQL
 * treats its own transaction's definitions otherwise than committed ones: a new label of
 * an enum must not get into an index, and a partition is not being detached yet.
 */
static int
apply_group(const MgOrderEntry *group, int n)
{
	bool		statements = false;

	/* Else now() would be the time at which this process began its first transaction. */
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	for (int i = 0; i < n; i++)
	{
		mg_writeset ws;
		bool		prepares;
		bool		legacy;
		bool		alone;

		if (i == 1 && !mgrepl_copy_allows_merging())
		{
			n = 1;
			break;
		}
		if (mgrepl_order_committed() < group[i].depends && group[i].depends < group[0].seqno)
			wait_for_dependency(group[i].depends);
		if (group[i].empty)
			continue;
		mgrepl_conflict_note_applying(group[i].seqno);
		open_entry(&group[i], &ws);
		if (ws.header.database != mgrepl_database_number())
			ereport(ERROR,
					(errcode(ERRCODE_DATA_CORRUPTED),
					 errmsg("the replicated database with number %u does not exist on this node", ws.header.database)));
		prepares = (ws.header.flags & MG_WS_PREPARE) != 0;
		alone = mgrepl_mark_is(&ws) || prepares || (ws.header.flags & MG_WS_STATEMENT) != 0;
		legacy = mg_writeset_event_format(&ws) == MG_EVENT_FORMAT_1_0;
		alone |= legacy;
		if (i > 0 && (alone || mgrepl_order_is_aside(group[i].seqno)))
		{
			n = i;
			break;
		}
		if (legacy)
			wait_for_dependency(group[i].seqno - 1);

		/* A commit is visible a moment before it counts in last_seen. */
		else if (needs_all_it_saw(&ws))
			wait_for_dependency(Min(ws.header.last_seen + 1, group[0].seqno - 1));
		statements = (ws.header.flags & MG_WS_STATEMENT) != 0;
		meter.is_typical &= !statements;
		if (prepares)
			mgrepl_table_counts_begin();
		mgrepl_applying_writeset(&ws, group[i].seqno);
		if (alone || mgrepl_notify_applied())
			n = i + 1;			/* what it does is done at its turn, and those behind it may build on that */
	}
	mgrepl_apply_transaction_end(true);
	PopActiveSnapshot();
	mgrepl_commit_as_applier(group[0].seqno, group[n - 1].seqno, statements);
	mgrepl_commit_applied();
	mgrepl_confirm_applied(group[n - 1].seqno);
	mgrepl_count(MG_COUNTER_APPLIED, n);
	mgrepl_count(MG_COUNTER_APPLY_GROUPS, 1);
	return n;
}

/* ------------------------------------------------------------------- errors */

/* The kind of failure that this node reports in an inconsistency vote */
static mg_failure
failure_of(int code)
{
	switch (ERRCODE_TO_CATEGORY(code))
	{
		case ERRCODE_INTEGRITY_CONSTRAINT_VIOLATION:
		case ERRCODE_NO_DATA:
		case ERRCODE_DATA_EXCEPTION:
			return MG_FAILURE_DATA;
		case MAKE_SQLSTATE('4', '2', '0', '0', '0'):	/* syntax, names, rights */
		case ERRCODE_DEPENDENT_PRIVILEGE_DESCRIPTORS_STILL_EXIST:
		case ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE:
		case ERRCODE_FEATURE_NOT_SUPPORTED:
			return MG_FAILURE_STATEMENT;
		case ERRCODE_INTERNAL_ERROR:
			return code == ERRCODE_DATA_CORRUPTED ? MG_FAILURE_DATA : MG_FAILURE_OTHER;
		default:
			return MG_FAILURE_OTHER;
	}
}

/* Says which table and row: PostgreSQL's own errors have the one in a field and the other in the detail. */
static char *
describe(const ErrorData *error)
{
	char	   *why = pstrdup(error->message);

	if (error->detail != NULL)
		why = psprintf("%s: %s", why, error->detail);
	if (error->table_name != NULL && error->sqlerrcode != ERRCODE_DATA_CORRUPTED)
		why = psprintf("%s (table \"%s.%s\")", why, error->schema_name != NULL ? error->schema_name : "", error->table_name);
	if (!mgrepl_in_main_database())
		why = psprintf("%s (database \"%s\")", why, mgrepl_database_name());
	return why;
}

static void
wake_provider(void)
{
	mgrepl_wake(*(volatile int *) &mgrepl_shared->provider_procno);
}

/* ---- what may pass ---- */

static int	pause_ms = 0;		/* 0: nothing hinders this applier */
static TimestampTz hindered_since;
static bool hindered_told = false;

static void
hindrance_is_over(uint64 seqno, bool applied)
{
	/* An earlier process may have reported it: see renew_process. */
	if (pause_ms == 0 && !(applied && pg_atomic_read_u64(&mgrepl_shared->apply_hindered) == seqno))
		return;
	pause_ms = 0;
	pg_atomic_write_u64(&mgrepl_shared->apply_hindered, 0);
	pg_atomic_write_u32(&mgrepl_shared->apply_stalled, 0);
	if (hindered_told && applied)
		ereport(LOG,
				(errmsg("mgrepl: writeset %llu was applied on retry", (unsigned long long) seqno)));
	hindered_told = false;
}

/* It is this writeset's turn, and something that says nothing about it is in the way. */
static void
wait_until_it_may_pass(const MgOrderEntry *entry, const ErrorData *error)
{
	if (pause_ms == 0)
	{
		hindered_since = GetCurrentTimestamp();
		mgrepl_count(MG_COUNTER_APPLY_HINDERED, 1);
	}
	pause_ms = pause_ms == 0 ? PAUSE_MS : Min(pause_ms * 2, PAUSE_MAX_MS);
	if (!hindered_told &&
		TimestampDifferenceExceeds(hindered_since, GetCurrentTimestamp(), TELL_AFTER_MS))
	{
		char	   *why = describe(error);

		hindered_told = true;
		snprintf(mgrepl_shared->apply_trouble, MG_REASON_BYTES_MAX, "waiting until writeset %llu can be applied: %s",
				 (unsigned long long) entry->seqno, why);
		pg_write_barrier();
		pg_atomic_write_u64(&mgrepl_shared->apply_hindered, entry->seqno);
		wake_provider();
		ereport(LOG,
				(errmsg("mgrepl: could not apply writeset %llu, retrying until it succeeds: %s",
						(unsigned long long) entry->seqno, why),
				 error->hint ? errhint("%s", error->hint) : 0));
		pfree(why);
	}
	if (hindered_told)
		pg_atomic_write_u32(&mgrepl_shared->apply_stalled, mgrepl_stall_timeout_ms > 0 &&
							(pg_atomic_read_u32(&mgrepl_shared->apply_stalled) != 0 ||
							 TimestampDifferenceExceeds(hindered_since, GetCurrentTimestamp(), mgrepl_stall_timeout_ms)));
	mgrepl_applying_wait(pause_ms);
}

/* ---- what does not pass ---- */

static void
leave(const MgOrderEntry *entry, const ErrorData *error)
{
	ereport(LOG,
			(errmsg("mgrepl: retrying writeset %llu in a new process: %s",
					(unsigned long long) entry->seqno, error->message)));
	proc_exit(1);
}

/*
 * A process never reads a zone, a locale or a library again, so only a new one sees an installation.
 * The node remains stalled in between.
 */
static void
renew_process(const MgOrderEntry *entry, const ErrorData *error)
{
	if (!mgrepl_environment_is_to_blame(error) || !TimestampDifferenceExceeds(hindered_since, GetCurrentTimestamp(), RENEW_MS) ||
		(mgrepl_stall_timeout_ms > 0 && pg_atomic_read_u32(&mgrepl_shared->apply_stalled) == 0))
		return;
	pause_ms = 0;
	leave(entry, error);
}

/*
 * PostgreSQL keeps some things for as long as a process lives.  What an operator
 * class consists of is one: when ALTER EXTENSION ... UPDATE gives it a function, or
 * DROP EXTENSION removes its functions before an index, a process that knows the class
 * from earlier fails, while a new session, as the origin's may have been, does not.  So
 * the verdict belongs to a process that has tried nothing else; that ends, because each
 * process leaves at most once.
 *
 * A writeset that is set aside is often followed by many that build on it, and each new
 * process takes a second.  So the one that has given a verdict gives the next ones, too, unless
 * a statement has come since it began.  It does so for a minute only: statements that are not
 * replicated leave no trace here.
 */
static void
leave_to_new_process(const MgOrderEntry *entry, const ErrorData *error)
{
	if (entry->seqno == first_tried ||
		(has_held_still && pg_atomic_read_u64(&mgrepl_shared->statement_at) <= began_behind &&
		 !TimestampDifferenceExceeds(MyStartTimestamp, GetCurrentTimestamp(), NEW_FOR_MS)))
		return;
	leave(entry, error);
}

/* Has this node changed the table of the error with mgrepl.replicate = off? */
static bool
local_changes_explain(const ErrorData *error)
{
	MemoryContext caller = CurrentMemoryContext;
	Oid			relid;
	bool		explain;

	if (error->schema_name == NULL || error->table_name == NULL)
		return false;
	StartTransactionCommand();
	relid = get_relname_relid(error->table_name, get_namespace_oid(error->schema_name, true));
	explain = OidIsValid(relid) && mgrepl_local_affects(relid);
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
	return explain;
}

/*
 * This node holds still until the members have decided.  Returns true if the
 * writeset is set aside; false if this node gives up.
 */
static bool
hold_still(const MgOrderEntry *entry, const ErrorData *error, mg_failure failure)
{
	MgShared   *s = mgrepl_shared;
	char	   *why = describe(error);
	bool		aside;

	has_held_still = true;
	if (local_changes_explain(error))
		mgrepl_history_note(MG_HISTORY_REFUTED);
	snprintf(s->apply_trouble, MG_REASON_BYTES_MAX, "writeset %llu cannot be applied: %s", (unsigned long long) entry->seqno, why);
	pg_atomic_write_u32(&s->apply_stuck_why, failure);
	pg_write_barrier();
	pg_atomic_write_u64(&s->apply_stuck, entry->seqno);
	wake_provider();
	ereport(LOG,
			(errmsg("mgrepl: writeset %llu of %s cannot be applied: %s",
					(unsigned long long) entry->seqno, mgrepl_worker_describe_member(entry->origin), why),
			 error->context ? errcontext("%s", error->context) : 0,
			 errdetail("This node pauses applying until the members have compared their results.")));
	pfree(why);
	while (!(aside = mgrepl_order_is_aside(entry->seqno)) && !mgrepl_apply_is_over())
		mgrepl_applying_wait(PAUSE_MAX_MS);
	pg_atomic_write_u64(&s->apply_stuck, 0);
	wake_provider();
	return aside;
}

/* Kept for people, and for this node: it must not be applied after a crash either.  Then it passes by. */
static bool
step_over(const MgOrderEntry *entry)
{
	int			pause = PAUSE_MS;
	char	   *bytes = room_for(entry->place.len);
	bool		told = false;

	while (mg_segment_read(&reader, &entry->place, entry->seqno, bytes) != MG_OK ||
		   mg_aside_keep(mgrepl_gcache_dir, entry->seqno, bytes, entry->place.len) != MG_OK)
	{
		if (!told)
			ereport(LOG,
					(errcode_for_file_access(),
					 errmsg("mgrepl: could not save skipped writeset %llu to a file, will retry: %m",
							(unsigned long long) entry->seqno),
					 errhint("Check the disk that holds mgrepl.gcache_dir.")));
		told = true;
		if (mgrepl_apply_is_over())
			return false;
		mgrepl_applying_wait(pause);
		pause = Min(pause * 2, PAUSE_MAX_MS);
	}
	MemoryContextReset(group_context);
	while (!mgrepl_order_is_turn(entry->seqno, MgMyProcno()))
	{
		if (mgrepl_order_must_step_back(number) || mgrepl_apply_is_over())
			return false;
		mgrepl_applying_wait(0);
	}
	ereport(LOG,
			(errmsg("mgrepl: writeset %llu of %s is skipped by majority vote",
					(unsigned long long) entry->seqno, mgrepl_worker_describe_member(entry->origin)),
			 errdetail("A majority of the members could not apply it. It is saved in file \"%s/%s/%llu\".", mgrepl_gcache_dir, MG_ASIDE_DIR, (unsigned long long) entry->seqno),
			 errhint("The client may have seen its COMMIT succeed. Inspect the writeset and repeat its changes.")));
	mgrepl_order_leave(entry->seqno);
	return true;
}

/* The resolver has cancelled a wait that would not end: to try again and again would not end either. */
static void
blame_prepared(ErrorData *error, uint64 seqno)
{
	if (!mgrepl_beside_prepared_failed(number, seqno) || error->sqlerrcode != ERRCODE_QUERY_CANCELED)
		return;
	error->sqlerrcode = ERRCODE_DATA_CORRUPTED;
	pfree(error->message);
	error->message = pstrdup("a prepared transaction has a lock that the writeset needs");
}

/* NULL when the first *n of the group are committed, which may become fewer; else why not: rolled back then. */
static ErrorData *
try_group(const MgOrderEntry *group, int *n)
{
	MemoryContext old = CurrentMemoryContext;
	ErrorData  *volatile error = NULL;

	PG_TRY();
	{
		mgrepl_applying_watch(BLOCKED_AFTER_MS);
		*n = apply_group(group, *n);
		mgrepl_applying_unwatch();
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(old);
		error = mgrepl_applying_roll_back();
		blame_prepared(error, group[0].seqno);
	}
	PG_END_TRY();
	MemoryContextReset(group_context);
	return error;
}

/* Waits until all below are committed; false if the group has to go back. */
static bool
wait_for_turn(uint64 seqno)
{
	while (mgrepl_order_must_wait(seqno - 1, number))
	{
		if (mgrepl_order_must_step_back(number) || mgrepl_apply_is_over())
		{
			mgrepl_order_stop_waiting(number);
			return false;
		}
		mgrepl_applying_wait(0);
	}
	return true;
}

/* Decides on an error, and prepares the next attempt to avoid it. */
static MgErrorAction
choose_action(const ErrorData *error, MgErrorClass error_class, bool in_turn)
{
	uint32		circumstances;

	/* The time for which I/O errors are tolerated begins with the finding. */
	if (error_class == MG_ERROR_READ_FAILED && mgrepl_tablespaces_are_available())
		mgrepl_damage_record(error->message, MG_DAMAGE_IO);
	circumstances = mgrepl_circumstances_of_error(error_class);
	mgrepl_apply_saves_locks |= error->sqlerrcode == ERRCODE_OUT_OF_MEMORY;
	mgrepl_index_may_give_up |= error_class == MG_ERROR_PERMANENT &&
		(circumstances & MG_IF_NO_VOLUME) == 0;
	return mgrepl_error_action(in_turn ? MG_PHASE_TURN : MG_PHASE_BEFORE_TURN, error_class,
							   circumstances);
}

/*
 * An attempt has failed.  Returns true if there is to be another one.  *alone, *hard and *conflicts
 * are kept between the attempts at one writeset.
 */
static bool
try_again(const MgOrderEntry *entry, const ErrorData *error, bool *alone, int *hard, int *conflicts)
{
	bool		in_turn = *alone && mgrepl_order_committed() == entry->seqno - 1;
	MgErrorClass error_class = mgrepl_error_class(error);
	MgErrorAction action = choose_action(error, error_class, in_turn);

	if (action == MG_ACTION_RETRY)
	{
		mgrepl_applying_interrupts();
		if (++*conflicts > CONFLICTS_AT_ONCE)
			mgrepl_applying_wait(Min(*conflicts - CONFLICTS_AT_ONCE, PAUSE_MAX_MS / 10));
		return true;
	}
	if (action == MG_ACTION_WAIT)
	{
		/* Only a new process sees a dynamic_library_path that ALTER DATABASE has set meanwhile. */
		if (mgrepl_error_is_library_load(error) && began_behind < mgrepl_order_committed())
			leave(entry, error);
		wait_until_it_may_pass(entry, error);
		renew_process(entry, error);
		return true;
	}
	if (action == MG_ACTION_AWAIT_TURN || ++*hard < 2)
	{
		*alone = true;
		return wait_for_turn(entry->seqno);
	}

	MG_ASSERT(action == MG_ACTION_VOTE || action == MG_ACTION_LEAVE);
	*hard = 0;
	leave_to_new_process(entry, error);
	if (mgrepl_error_class_is_damage(error_class))
		mgrepl_damage_record(error->message, mgrepl_damage_kind_of(error));
	return hold_still(entry, error, action == MG_ACTION_LEAVE ? MG_FAILURE_DAMAGED :
					  failure_of(error->sqlerrcode));
}

/* Returns how many of the group are committed: all, or the rest has to go back. */
static int
apply_with_retry(const MgOrderEntry *group, int n)
{
	bool		alone = false;
	int			hard = 0;
	int			conflicts = 0;
	int			done = 0;

	while (done < n)
	{
		int			take = alone ? 1 : n - done;	/* one by one after an error */
		bool		aside = mgrepl_order_is_aside(group[done].seqno);
		ErrorData  *error = NULL;
		bool		again;

		if (aside)
		{
			if (!step_over(&group[done]))
				return done;
			take = 1;
		}
		else
			error = try_group(group + done, &take);
		if (error == NULL)
		{
			hindrance_is_over(group[done].seqno, true);
			mgrepl_index_may_give_up = false;
			mgrepl_apply_saves_locks = false;
			done += take;
			if (done < n)
				mgrepl_order_go_on(number, group[done].seqno);
			alone = false;
			hard = conflicts = 0;
			continue;
		}
		mgrepl_count(MG_COUNTER_APPLY_RETRIES, 1);
		meter.is_typical = false;
		again = !mgrepl_order_must_step_back(number) && !mgrepl_apply_is_over() &&
			try_again(&group[done], error, &alone, &hard, &conflicts);
		FreeErrorData(error);
		if (!again)
		{
			hindrance_is_over(group[done].seqno, false);
			return done;
		}
	}
	return done;
}

static void
leave_ring(int code, Datum arg)
{
	uint64		busy = mgrepl_order_busy(number);

	mgrepl_applying_unwatch();
	AbortOutOfAnyTransaction();	/* whoever takes its place must not meet names that it has taken: pg/submit/handover.h */
	mgrepl_order_stop_waiting(number);
	hindrance_is_over(busy, false);
	if (busy != 0 && pg_atomic_read_u64(&mgrepl_shared->apply_stuck) == busy)
		pg_atomic_write_u64(&mgrepl_shared->apply_stuck, 0);	/* the next one tries it again */
	if (busy != 0)
	{
		/* Whatever of the group is not committed goes back. */
		uint64		committed = mgrepl_order_committed();

		mgrepl_order_unclaim(number, Max(busy, committed + 1), group_last);
	}
	mgrepl_order_enlist(number, -1, 0);
}

/* ------------------------------------------------------------------- the loop */

/*
 * Nothing but these counts tells autovacuum on this node what other nodes have written.  Unless it
 * is forced, PostgreSQL takes the end of the last transaction for the time, so an idle applier's
 * counts would never be due.  Returns when to call again, in ms; 0: all is reported.
 */
static long
report_counts(void)
{
	static TimestampTz forced_at = 0;
	TimestampTz now = GetCurrentTimestamp();
	bool		force = TimestampDifferenceExceeds(forced_at, now, COUNTS_MS);

	if (force)
		forced_at = now;
	return pgstat_report_stat(force) > 0 ? COUNTS_MS : 0;
}

static MgOrderEntry claimed[MG_PACE_GROUP_MAX];

static int
claim(void)
{
	int			n = mgrepl_apply_is_over() ? 0 :
		mgrepl_order_claim(claimed, lengthof(claimed), number);

	if (n > 0)
		group_last = claimed[n - 1].seqno;
	return n;
}

/*
 * Returns the time since the last call.  That of DDL, of repeated attempts, and of a process's
 * first group, which fills its caches, is not typical; the result is then false.
 */
static bool
read_meter(mg_pace_sample *sample)
{
	int64		cpu_us = mg_clock_cpu_us();
	uint64		read_us = INSTR_TIME_GET_MICROSEC(MgSharedReadTime(pgBufferUsage));
	bool		is_typical = meter.is_typical;

	sample->cpu_us = (uint64) (cpu_us - meter.cpu_us);
	sample->read_us = read_us - meter.read_us;
	meter.cpu_us = cpu_us;
	meter.read_us = read_us;
	meter.is_typical = true;
	return is_typical;
}

static void
apply_claimed(int n)
{
	mg_pace_sample sample = {.n_writesets = (uint32) n};
	bool		is_typical;
	int			done;

	if (first_tried == 0)
		first_tried = claimed[0].seqno;
	done = apply_with_retry(claimed, n);
	is_typical = read_meter(&sample);
	if (done == n)
		mgrepl_order_done(number, is_typical ? &sample : NULL);
	else
		mgrepl_order_unclaim(number, claimed[done].seqno, group_last);
	mgrepl_apply_trim_caches();
	(void) pgstat_report_stat(false);	/* each second, under load */
}

/* Returns when the applier retires, or has been idle for "idle_ms" (unless 0) and need not stay. */
static void
serve(long idle_ms)
{
	TimestampTz idle_since = 0;

	while (!mgrepl_order_pool_retires(number))
	{
		int			n;
		long		counts_due;

		mgrepl_applying_interrupts();
		if ((n = claim()) > 0)
		{
			apply_claimed(n);
			idle_since = 0;
			continue;
		}
		if (idle_ms != 0 && idle_since == 0)
			idle_since = GetCurrentTimestamp();
		else if (idle_ms != 0 && TimestampDifferenceExceeds(idle_since, GetCurrentTimestamp(), (int) idle_ms) &&
				 !mgrepl_order_pool_stays(number))
			return;
		counts_due = report_counts();
		if (mgrepl_apply_is_over() || !mgrepl_order_idle(number))
		{
			mgrepl_applying_wait(counts_due != 0 ? counts_due : idle_ms);
			mgrepl_count(MG_COUNTER_APPLY_WAKEUPS, 1);
			MG_COME_LATE(1);
		}
	}
}

static bool
connect_to(uint32 database)
{
	bool		has_database;

	began_behind = mgrepl_order_committed();
	has_database = mgrepl_applying_init(number, database);
	mgrepl_session_override("track_io_timing", "on");	/* for read_meter() */
	group_context = AllocSetContextCreate(TopMemoryContext, "mgrepl apply group", ALLOCSET_DEFAULT_SIZES);
	if (mg_segment_reader_init(&reader, mgrepl_gcache_dir) != MG_OK)
		ereport(FATAL, (errmsg("mgrepl: the path of mgrepl.gcache_dir is too long")));
	reader.recent = mgrepl_recent;
	return has_database;
}

void
mgrepl_applier_main(Datum arg)
{
	number = DatumGetInt32(arg);
	mgrepl_worker_init("mgrepl applier");
	(void) connect_to(0);
	mgrepl_order_enlist(number, MgMyProcno(), MyProcPid);
	before_shmem_exit(leave_ring, 0);
	serve(0);
}

/* It connects first, so that no writeset waits for that. */
void
mgrepl_extra_applier_main(const MgWork *work)
{
	number = (int) work->key;
	(void) connect_to(0);
	mgrepl_order_join_extra(number, MgMyProcno(), MyProcPid);
	before_shmem_exit(leave_ring, 0);
	serve(ON_DEMAND_IDLE_MS);
}

/* ------------------------------------------------------------------- in the pool */

static bool is_connected = false;
static uint32 pool_database;

/* A failure to connect ends the process, so the hindrance is kept in shared memory. */
static void
tell_cannot_connect(uint64 seqno)
{
	MgShared   *s = mgrepl_shared;
	TimestampTz now = GetCurrentTimestamp();
	MgFinding	closed;

	if (s->cannot_connect_since == 0)
		s->cannot_connect_since = now;
	if (!TimestampDifferenceExceeds(s->cannot_connect_since, now, TELL_AFTER_MS))
		return;
	snprintf(s->apply_trouble, MG_REASON_BYTES_MAX, "waiting until writeset %llu can be applied: %s",
			 (unsigned long long) seqno,
			 mgrepl_condition_find(MG_COND_UNFIT, mgrepl_database_oid_of(pool_database), &closed) ? closed.detail :
			 "appliers cannot connect to its database; see the server log");
	pg_write_barrier();
	pg_atomic_write_u64(&s->apply_hindered, seqno);
	pg_atomic_write_u32(&s->apply_stalled, mgrepl_stall_timeout_ms > 0 &&
						TimestampDifferenceExceeds(s->cannot_connect_since, now, mgrepl_stall_timeout_ms));
	wake_provider();
}

static void
tell_connected(void)
{
	if (mgrepl_shared->cannot_connect_since == 0)
		return;
	mgrepl_shared->cannot_connect_since = 0;
	pg_atomic_write_u64(&mgrepl_shared->apply_hindered, 0);
	pg_atomic_write_u32(&mgrepl_shared->apply_stalled, 0);
}

static bool
has_turn(void)
{
	return mgrepl_order_busy(number) == mgrepl_order_committed() + 1;
}

/* The next process starts at once, and would probably fail in the same way. */
static void
leave_unconnected(int code, Datum arg)
{
	if (is_connected)
		return;
	if (code != 0 && has_turn())
		tell_cannot_connect(claimed[0].seqno);
	if (code != 0 && !mgrepl_order_must_step_back(number))
		pg_usleep(CONNECT_AGAIN_MS * 1000L);
	leave_ring(code, arg);
}

/*
 * The resolver ignores an applier without a group, yet the pool counts on this one for the next
 * writeset.  The holder of the database's lock may be waiting for that writeset, so give up soon.
 */
static bool
connect_without_work(void)
{
	bool		has_database;

	mgrepl_session_override("lock_timeout", CONNECT_LOCK_WAIT);
	has_database = connect_to(pool_database);
	mgrepl_session_override("lock_timeout", "0");
	return has_database;
}

/*
 * The group is claimed before the connection, so that the resolver sees a wait for the lock of the
 * database.  An earlier writeset may still have to create it.  If it is missing at the turn, the
 * group fails in the main database, like any other that cannot be applied.
 */
void
mgrepl_pool_applier_main(const MgWork *work)
{
	bool		has_database;
	int			n;

	number = (int) work->key;
	pool_database = mgrepl_order_pool_join(number, MgMyProcno(), MyProcPid);
	if (pool_database == 0)
		proc_exit(0);			/* the provider no longer needs it */
	before_shmem_exit(leave_unconnected, 0);
	n = claim();
	if (n == 0 && !mgrepl_order_pool_stays(number))
		proc_exit(0);
	if (n > 0 && !OidIsValid(mgrepl_database_oid_of(pool_database)) && !wait_for_turn(claimed[0].seqno))
		proc_exit(0);
	has_database = n > 0 ? connect_to(pool_database) : connect_without_work();
	before_shmem_exit(leave_ring, 0);
	is_connected = true;
	if (has_turn())
		tell_connected();
	if (n > 0)
		apply_claimed(n);
	if (has_database)
		serve(ON_DEMAND_IDLE_MS);
}
