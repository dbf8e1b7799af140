/*
 * pg/commit/commit.c - COMMIT as a path through the cluster.
 *
 * How: everything happens inside PostgreSQL's own commit.  PRE_COMMIT closes
 * the writeset, hands it to the provider and sleeps; it is woken once, when the
 * verdict is there and (if it passed) all lower seqnos are committed here.  Then the
 * position goes into the commit record, the commit is made asynchronous (the
 * log of a majority makes it durable, a flush inside the turn would serialize
 * all flushes), and XACT_EVENT_COMMIT, which comes after the transaction became
 * visible, passes the turn on.
 *
 * A writeset that is not plain is tried by the other members first, and gets its
 * turn only when a majority has applied it (pg/submit/confirm.h).
 *
 * After a passing verdict the transaction is the cluster's: it must not fail.
 * Interrupts are held from the turn on.  If the local commit fails all the
 * same, or the session is ended or has to make way before its turn, an applier
 * replays the writeset at its place, and the client is told what it is.
 *
 * Whatever can fail locally is done before the writeset is handed over
 * (pg/submit/handover.h).
 *
 * Foreign data wrappers commit in callbacks of their own.  After a write to a foreign table, the
 * writeset is therefore closed and secured in a callback that precedes theirs (pg/commit/secure.h).
 *
 * Waits: for the verdict, and for the turn (pg/submit/handover.c).  With durability
 * "local", "all" and "applied" a third one follows (pg/submit/durability.c), when the transaction is
 * committed and its locks are released, so that it holds up nobody else.
 * Nothing but telling the client is left to do: whatever ends this wait early is
 * a WARNING.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "commands/tablecmds.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "replication/origin.h"
#include "replication/syncrep.h"
#include "storage/predicate.h"
#include "utils/guc.h"
#include "utils/resowner.h"

#include "core/cert.h"
#include "core/guard/clocks.h"
#include "core/wire.h"
#include "core/writeset.h"
#include "pg/capture/bypass.h"
#include "pg/capture/capture.h"
#include "pg/capture/explain.h"
#include "pg/capture/finish.h"
#include "pg/capture/plain.h"
#include "pg/capture/stream.h"
#include "pg/commit/commit.h"
#include "pg/commit/mark.h"
#include "pg/commit/prepared.h"
#include "pg/commit/prepared_locks.h"
#include "pg/commit/secure.h"
#include "pg/commit/token.h"
#include "pg/commit/xact_end.h"
#include "pg/conflict/bfabort.h"
#include "pg/conflict/make_way.h"
#include "pg/ddl/call.h"
#include "pg/ddl/catalog_guard.h"
#include "pg/ddl/plan/replicated_database.h"
#include "pg/ddl/plan/name_keys.h"
#include "pg/lock/held_locks.h"
#include "pg/lock/locks.h"
#include "pg/lock/serializable.h"
#include "pg/lock/strong_locks.h"
#include "pg/node/counters.h"
#include "pg/node/debug_point.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/node/order.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/node/slot.h"
#include "pg/node/unguarded.h"
#include "pg/node/xids.h"
#include "pg/nontable/large_object.h"
#include "pg/nontable/maintenance.h"
#include "pg/nontable/notify.h"
#include "pg/nontable/sequence.h"
#include "pg/nontable/sequence_floor.h"
#include "pg/nontable/table_counts.h"
#include "pg/patch/statement_start.h"
#include "pg/patch/transaction.h"
#include "pg/shortcut/state.h"
#include "pg/shortcut/unlocked.h"
#include "pg/sst/dump.h"
#include "pg/submit/confirm.h"
#include "pg/submit/durability.h"
#include "pg/submit/guard.h"
#include "pg/submit/handover.h"
#include "pg/submit/read_index.h"
#include "pg/submit/reservation.h"
#include "pg/submit/reserved.h"
#include "pg/submit/retry.h"
#include "pg/submit/stall_guard.h"
#include "pg/submit/takeover.h"
#include "pg/submit/wait.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/names.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/write_counts.h"

#define STRICT_WAIT_MS	1000

/* Of the present transaction of this process. */
static uint64 turn_last = 0;	/* the turn is held; passed on up to here */
static enum
{
	TURN_AT_COMMIT,				/* when it is visible */
	TURN_BEHIND_LOCKS,			/* ... and its invalidations have been sent, and its locks released */
	TURN_BEHIND_ALL				/* ... and PostgreSQL has let go of what it has prepared, or counted what it has ended */
}			turn_passes;
static uint64 applier_first = 0;
static uint64 applier_last = 0;
static bool applier_statements = false;
static XLogRecPtr own_end = InvalidXLogRecPtr;	/* committed here, with something that no log has; its client waits for the flush */

static const MgFate commits = {"committed", "The transaction was rolled back in this session; the cluster may still commit it.", mgrepl_capture_explain};
static const MgFate prepares = {"prepared", "The transaction was rolled back in this session; the cluster may still prepare it.", mgrepl_capture_explain};
static bool interrupts_held = false;
static int	saved_synchronous_commit;
static int64 turn_us;
static bool owes_committed_step = false;

/* What a commit has done before its writeset is submitted */
typedef struct Commit
{
	bool		is_checked;		/* by check_transaction(), which sets the next field */
	bool		is_prepared;	/* it is PREPARE TRANSACTION */
	bool		reads_are_confirmed;	/* it had no writeset, and its reads are certified */
	bool		is_closed;		/* by close_writeset(), which sets the remaining fields */
	bool		notifies;
	uint64		len;			/* of the writeset */
	MgDraftTerms terms;
} Commit;

/* The work of precede_wrappers() for the present commit; otherwise zero */
static Commit begun;

static void (*step_callback) (MgCommitStep step) = NULL;

void
mgrepl_commit_on_step(void (*callback) (MgCommitStep step))
{
	MG_ASSERT(step_callback == NULL || step_callback == callback);
	step_callback = callback;
}

static inline void
reach_step(MgCommitStep step)
{
	if (unlikely(step_callback != NULL))
		step_callback(step);
}

void
mgrepl_commit_as_applier(uint64 first, uint64 last, bool statements)
{
	/*
	 * A commit record carries the position and a time, but needs an XID.  Near the wraparound
	 * limit, a transaction that has written nothing does without; see pre_commit_applier().
	 */
	if (!TransactionIdIsValid(GetTopTransactionIdIfAny()) &&
		mgrepl_xid_supply().left > MG_XIDS_RESERVED)
		(void) GetTopTransactionId();
	applier_first = first;
	applier_last = last;
	applier_statements = statements;
}

/* -------------------------------------------------------------------- commit */

/* The transaction has the turn and will commit: nothing may stop it from here on. */
static void
enter_turn(uint64 first, uint64 last, bool late)
{
	if (!mgrepl_order_enter(first, last))
	{
		if (applier_first == 0)
			mgrepl_handover_was_set_aside(mgrepl_my_slot());
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("the writeset was skipped by majority vote while it was being applied"),
				 mgrepl_errfinal()));
	}
	saved_synchronous_commit = synchronous_commit;
	turn_last = last;			/* from here on an error leaves the turn again */
	turn_passes = late ? TURN_BEHIND_LOCKS : TURN_AT_COMMIT;
	mgrepl_confirm_enter(first, last);
	mgrepl_position_enter(last);
	HOLD_INTERRUPTS();
	interrupts_held = true;
	synchronous_commit = SYNCHRONOUS_COMMIT_OFF;
	turn_us = mgrepl_now_us();
	MG_DEBUG_POINT(applier_first == 0 ? MG_POINT_TURN : MG_POINT_APPLIER_TURN);
}

void
mgrepl_commit_check_step_back(void)
{
	if (mgrepl_order_must_step_back(mgrepl_applier) || mgrepl_apply_is_over())
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("an earlier writeset has to be applied first"),
				 mgrepl_errfinal()));
}

void
mgrepl_commit_wait_for_turn(void)
{
	while (!mgrepl_order_is_turn(applier_first, MgMyProcno()))
	{
		mgrepl_commit_check_step_back();
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_EXIT_ON_PM_DEATH, 0, MgWaitEvent(TURN));
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
	}
}

static void
pre_commit_applier(void)
{
	bool		notifies;

	MG_DEBUG_POINT(MG_POINT_APPLIED);
	mgrepl_commit_wait_for_turn();
	if (mgrepl_prepared_name() != NULL)
		mgrepl_prepared_enter();
	mgrepl_mark_at_turn(applier_first);
	mgrepl_sequence_at_turn(applier_first);
	mgrepl_floor_at_turn();
	mgrepl_maintenance_at_turn(applier_last);
	notifies = mgrepl_notify_at_applier_turn(applier_last, applier_statements);
	enter_turn(applier_first, applier_last, notifies || applier_statements);
	if (mgrepl_prepared_at_turn())
		turn_passes = TURN_BEHIND_ALL;

	/* Without an XID, the position needs a record of its own.  A notification takes one later. */
	if (!TransactionIdIsValid(GetTopTransactionIdIfAny()) && !notifies)
	{
		mgrepl_position_leave();
		mgrepl_position_advance(applier_last);
	}
}

/*
 * What PostgreSQL does in a commit and can fail, done while nothing has
 * happened.  It does all of it once more, and finds nothing to do.  Returns whether it
 * will notify.
 */
static bool
fail_early(void)
{
	bool		notifies = mgrepl_notify_before_send();

	mgrepl_make_way_prepare(notifies && !mgrepl_notify_travels());
	PreCommit_on_commit_actions();
	MyXactFlags &= ~XACT_FLAGS_ACCESSEDTEMPNAMESPACE;	/* its tables are emptied */
	PreCommit_CheckForSerializationFailure();
	return notifies;
}

/*
 * A commit is visible a moment before it counts as committed.  A strict writeset that builds on it
 * would conflict with it.  The wait has a limit because that commit can still fail.
 */
static void
wait_for_visible(void)
{
	(void) mgrepl_wait(MG_REACHED_COMMITTED_HERE, mgrepl_order_visible(), mgrepl_deadline(STRICT_WAIT_MS),
					   MG_WAIT_CATCH_UP, MG_WAIT_YIELDS);
}

/*
 * DDL has keys that conflict with local writers although its locks do not, so it avoids being
 * strict.  Only the present orphans matter: the transaction has all its locks (decision 0008).
 */
static bool
outwaits_orphans(void)
{
	if (!mgrepl_is_transparent() || !mgrepl_capture_has_statements() || pg_atomic_read_u32(&mgrepl_shared->orphans_in_flight) != 0)
		return false;
	pg_read_barrier();
	return mgrepl_wait(MG_REACHED_COMMITTED_HERE, pg_atomic_read_u64(&mgrepl_shared->orphans_upto), mgrepl_deadline(STRICT_WAIT_MS),
					   MG_WAIT_CATCH_UP, MG_WAIT_YIELDS);
}

/*
 * A transaction that keeps its locks and submits again is like one that reached COMMIT later.  That
 * cannot help a serializable one, whose last_seen does not advance.
 */
static MgOnLoss
resubmits_after(void)
{
	if (mgrepl_statement_took_shortcut())
		return MG_LOSS_RETURNS;
	return mgrepl_is_transparent() && !IsolationIsSerializable() ? MG_OVERTAKEN_RETURNS : MG_RESERVED_RETURNS;
}

/* Hands the closed writeset over, and waits.  As mgrepl_handover_wait. */
static uint64
send_writeset(MgSlot *slot, uint64 len, bool is_prepared, bool notifies, MgUntil until, MgDraftTerms terms)
{
	uint64		trx_id;
	uint16		flags = 0;
	uint64		seen;
	bool		strict;
	bool		is_leased;

	/* A writeset that ends a reservation cannot be sent again if the leader refuses it. */
	if (mgrepl_reservation_exists())
		mgrepl_read_index_verify_lease();
	mgrepl_handover_wait_for_slot(slot);
	mgrepl_reservation_require();
	if (mgrepl_reservation_exists())
	{
		trx_id = slot->reserved_trx;
		flags |= MG_WS_RELEASE;
	}
	else
		trx_id = pg_atomic_fetch_add_u64(&mgrepl_shared->next_trx_id, 1);

	if (is_prepared)
		flags |= MG_WS_PREPARE | MG_WS_STRICT;	/* no lock keeps two of this node from one name */
	if (mgrepl_database_statement_is_pending())
		flags |= MG_WS_DATABASES;
	strict = (mgrepl_orphans_strict(UINT64_MAX) && !outwaits_orphans()) || mgrepl_names_held();
	if (strict || is_prepared)
		wait_for_visible();
	seen = mgrepl_serializable_seen(UINT64_MAX, &strict);
	if (strict)
		flags |= MG_WS_STRICT;
	slot->last_seen = Min(seen, mgrepl_seen_take(MgMyProcno()));
	mgrepl_names_check();
	mgrepl_token_check();		/* after last_seen is taken */
	mgrepl_held_locks_check_explicit();
	is_leased = mgrepl_guard_lease_is_unverified();
	mgrepl_guard_check();
	if (is_prepared)
		mgrepl_prepared_require_free();
	slot->trx_id = trx_id;
	slot->ws_flags = flags;
	slot->cost_ms = terms.cost_ms;
	slot->trial_ms = terms.trial_ms;
	mgrepl_durability_use(slot);
	if (!notifies)
		mgrepl_durability_allow_batch(slot);
	slot->durability |= mgrepl_unlocked_entry_flag(len, terms.cost_ms != 0);
	if (is_leased)
		slot->durability |= MG_SUBMIT_LEASED;
	mgrepl_capture_emit(slot);
	MG_DEBUG_POINT(MG_POINT_SUBMIT);
	reach_step(MG_STEP_SUBMIT);
	mgrepl_handover_watch();
	mgrepl_handover_submit(slot, is_prepared ? &prepares : &commits);

	/* A reservation is released by the writeset, whatever its verdict: what was done under it cannot be sent again. */
	if (!mgrepl_reservation_exists())
		return mgrepl_handover_wait(slot, until, resubmits_after());
	mgrepl_reservation_was_sent();
	return mgrepl_handover_wait(slot, until, MG_LOSS_RAISES);
}

static void
leave_to_applier(void)
{
	mgrepl_bfabort_makes_way();
	(void) mgrepl_handover_give_up(mgrepl_my_slot());
	mgrepl_retry_xact_end(true);	/* its cursors WITH HOLD outlive the rollback */
	mgrepl_make_way();
}

/*
 * It is certified, and an earlier transaction needs what it has locked, or the session
 * cannot prepare it: an applier does it in its place.
 */
static void
commit_by_applier(MgSlot *slot)
{
	uint64		seqno = slot->seqno;
	bool		changes[MG_GUARD_COUNT];

	/* The rollback forgets a REVOKE or the like, which the empty commit must still wait for. */
	for (mg_guard guard = 0; guard < MG_GUARD_COUNT; guard++)
		changes[guard] = mgrepl_guard_has_change(guard);
	mgrepl_handover_finish_passed(leave_to_applier);
	mgrepl_durability_wait_for_applier(seqno);
	for (mg_guard guard = 0; guard < MG_GUARD_COUNT; guard++)
		if (changes[guard])
			mgrepl_guard_note_change(guard);
}

/*
 * Adds a commit's times to the counters.  The provider's timestamps are from the start of its
 * round, which can precede the submission.
 */
static void
count_stage_times(const MgSlot *slot)
{
	int64		picked_us = Max(slot->picked_us, slot->submitted_us);
	int64		verdict_us = Max(slot->verdict_us, picked_us);

	mgrepl_count(MG_COUNTER_TIME_SUBMIT_US, picked_us - slot->submitted_us);
	mgrepl_count(MG_COUNTER_TIME_ORDER_US, verdict_us - picked_us);
	mgrepl_count(MG_COUNTER_TIME_TURN_US, mgrepl_now_us() - verdict_us);
}

static void
pass_turn_on(void)
{
	uint64		last = turn_last;

	turn_last = 0;
	mgrepl_order_leave(last);
}

/* The next writeset may end the transaction, so PostgreSQL must have let go of it. */
static void
prepare_and_pass_turn(void)
{
	turn_passes = TURN_BEHIND_ALL;
	mgrepl_prepared_own();
	pass_turn_on();
}

/* An empty transaction takes its place, whose commit waits for durability. */
static void
prepare_in_turn(void)
{
	mgrepl_make_way_by(prepare_and_pass_turn, mgrepl_prepared_locks_include);
}

static void
check_transaction(Commit *commit)
{
	mgrepl_final_error_check();
	mgrepl_held_locks_check();
	mgrepl_commit_check_outside();
	mgrepl_catalog_guard_capture();
	mgrepl_catalog_guard_check();
	mgrepl_bypass_check();
	mgrepl_dump_pre_commit();

	/* Also if nothing is left to be sent: a handler may have caught the cancel and lost its block's changes. */
	mgrepl_bfabort_check();
	mgrepl_large_object_settle();
	mgrepl_maintenance_capture();
	mgrepl_floor_capture();
	commit->is_prepared = mgrepl_prepared_capture();
	commit->is_checked = true;
	reach_step(commit->is_prepared ? MG_STEP_PREPARE : MG_STEP_COMMIT);
}

static bool
has_writeset(void)
{
	return mgrepl_capture_pending() || mgrepl_token_is_taken();
}

static void
commit_without_writeset(const Commit *commit)
{
	/* What a program did elsewhere under the cluster's locks, it does not want to have done beside others. */
	if (mgrepl_reservation_exists() && !mgrepl_node_takes_work())
		mgrepl_commit_require_ready();
	if (mgrepl_reservation_exists() && (!mgrepl_my_slot()->defines || mgrepl_serializable_has_read()))
		mgrepl_reservation_confirm();
	mgrepl_reservation_require();
	if (!commit->reads_are_confirmed)
		mgrepl_serializable_confirm();
	mgrepl_held_locks_confirm();
	reach_step(MG_STEP_NO_WRITESET);
}

/* Adds the keys of core/guard/veto.h.  A prepared change is enforced by COMMIT PREPARED. */
static void
capture_guards(bool is_prepared)
{
	if (mgrepl_held_locks_are_explicit())
		mgrepl_capture_key(mgrepl_guard_key(MG_GUARD_LOCKS));
	for (mg_guard guard = MG_GUARD_PRIVILEGES; guard < MG_GUARD_COUNT; guard++)
	{
		if (mgrepl_guard_is_relied_on(guard))
			mgrepl_capture_key(mgrepl_guard_key(guard));
		if (mgrepl_guard_has_change(guard) && !is_prepared)
			mgrepl_capture_key(mg_guard_enforce_key(guard));
	}
}

static void
close_writeset(Commit *commit)
{
	mgrepl_commit_require_ready();
	mgrepl_stall_guard_check_transaction();
	mgrepl_sequence_tell_new();
	if (replorigin_session_origin != InvalidRepOriginId)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot write to a cluster from a session that has a replication origin set up"),
				 errhint("Use CREATE SUBSCRIPTION, or call pg_replication_origin_session_reset() first.")));

	if (mgrepl_database_number() != 0)	/* even a notification must not follow DROP DATABASE */
		mgrepl_capture_key(mg_key_make(mgrepl_key_hash_database(), MG_KEY_KEY_SHARE));
	mgrepl_serializable_capture();
	mgrepl_token_capture();
	mgrepl_locks_capture(commit->is_prepared);
	capture_guards(commit->is_prepared);
	commit->terms = mgrepl_confirm_capture(mgrepl_plain_writeset(), mgrepl_stream_end() != NULL);
	commit->notifies = fail_early();
	commit->len = mgrepl_capture_close();
	mgrepl_space_claim();
	commit->is_closed = true;
}

static void
submit_writeset(const Commit *commit)
{
	MgSlot	   *slot = mgrepl_my_slot();
	uint64		seqno;
	bool		notifies = commit->notifies;
	bool		is_prepared = commit->is_prepared;
	MgUntil		until = MG_UNTIL_TURN_OR_WAY;
	List	   *surplus_locks = NIL;

	if (is_prepared && !(mgrepl_transaction_can_prepare() && mgrepl_prepared_locks_match(&surplus_locks)))
		until = MG_UNTIL_VERDICT;
	if (notifies)
		mgrepl_lock_begin_notifying();
	for (;;)
	{
		mgrepl_capture_wait_reserved();
		mgrepl_bfabort_check(); /* a lock may have been waited for */

		/* statement_timeout may have passed in the statement's last moment.  Behind the hand-over that would leave the outcome open. */
		CHECK_FOR_INTERRUPTS();
		if ((seqno = send_writeset(slot, commit->len, is_prepared, notifies, until, commit->terms)) != 0)
			break;

		/* It is this session's again, with all its locks, and may have to make way. */
		mgrepl_serializable_not_sent();
		mgrepl_handover_unwatch();
		mgrepl_bfabort_submitted(false);
		if ((slot->durability & MG_ENTRY_UNLOCKED) != 0)
			mgrepl_statement_shift(MG_ON_NEED_FOR_LOCKS);
		if (mgrepl_handover_doubts_lease(slot))
			mgrepl_read_index_verify_lease();
		else if (slot->verdict == MG_VERDICT_RESERVED)
			mgrepl_reserved_wait_end(slot->against);
		else if (slot->verdict == MG_VERDICT_CONFLICT)
			mgrepl_reserved_wait_winner(slot->against);
	}
	if (seqno == MG_MAKES_WAY || until == MG_UNTIL_VERDICT || (is_prepared && !mgrepl_prepared_has_room()))
	{
		if (is_prepared)
		{
			mgrepl_table_counts_hand_over();
			mgrepl_takeover_begin(slot->seqno);
		}
		commit_by_applier(slot);
		return;
	}
	if (mgrepl_capture_has_statements())
		mgrepl_names_change_by(seqno, NULL);
	if (!is_prepared)
		mgrepl_held_locks_note_commit(seqno);
	count_stage_times(slot);
	if (notifies)
		mgrepl_notify_at_turn();
	enter_turn(seqno, seqno, notifies || mgrepl_capture_has_statements());
	if (is_prepared)
	{
		mgrepl_prepared_locks_release(surplus_locks);
		mgrepl_handover_finish_passed(prepare_in_turn);
	}
}

static void
pre_commit(void)
{
	Commit		commit = begun;

	begun = (Commit) {0};
	if (applier_first != 0)
	{
		pre_commit_applier();
		return;
	}
	if (!commit.is_checked)
		check_transaction(&commit);
	if (!has_writeset())
	{
		commit_without_writeset(&commit);
		return;
	}
	if (!commit.is_closed)
		close_writeset(&commit);
	submit_writeset(&commit);
}

/* A transaction callback.  Raises the errors that the commit can have, while nothing is committed. */
static void
precede_wrappers(XactEvent event, void *arg)
{
	if (event != XACT_EVENT_PRE_COMMIT || !mgrepl_make_way_wrote_foreign() || applier_first != 0)
		return;
	mgrepl_unguarded_pre_commit();
	mgrepl_statement_start_hold();
	check_transaction(&begun);
	mgrepl_held_locks_confirm();
	mgrepl_read_index_verify_lease();
	if (has_writeset())
	{
		close_writeset(&begun);
		mgrepl_secure_writeset();
	}
	else
	{
		/* Its cluster-wide locks must outlast the remote commit, so they are confirmed later. */
		mgrepl_reservation_require();
		mgrepl_serializable_confirm();
		begun.reads_are_confirmed = true;
	}
	mgrepl_statement_start_resume();
}

/* PostgreSQL calls the callback first that was registered last. */
void
mgrepl_commit_precede_wrappers(void)
{
	UnregisterXactCallback(precede_wrappers, NULL);
	RegisterXactCallback(precede_wrappers, NULL);
}

/*
 * The locks of a committed transaction have been released, and before them its
 * invalidations were sent.  Others that wait for a statement's seqno look at
 * catalogs when it is committed: they must not find their caches as they were.
 */
static void
resource_callback(ResourceReleasePhase phase, bool is_commit, bool is_top_level, void *arg)
{
	XLogRecPtr	end = own_end;

	if (!is_top_level)
		return;
	if (phase == RESOURCE_RELEASE_LOCKS && is_commit && turn_last != 0 && turn_passes == TURN_BEHIND_LOCKS)
		pass_turn_on();
	if (phase != RESOURCE_RELEASE_AFTER_LOCKS || (turn_last != 0 && !mgrepl_is_applier && turn_passes == TURN_BEHIND_ALL))
		return;
	if (owes_committed_step)
		reach_step(MG_STEP_COMMITTED);
	owes_committed_step = false;
	own_end = InvalidXLogRecPtr;
	if (end != InvalidXLogRecPtr && is_commit)
	{
		XLogFlush(end);
		SyncRepWaitForLSN(end, true);
	}
	mgrepl_durability_xact_end(is_commit);
	mgrepl_sequence_return_unused();
}

/* The transaction became visible: neither allocates nor fails. */
static void
at_commit(void)
{
	if (turn_last != 0)
	{
		uint64		last = turn_last;
		MgSlot	   *slot = mgrepl_my_slot();

		MG_DEBUG_POINT(applier_first == 0 ? MG_POINT_COMMITTED : MG_POINT_APPLIER_COMMITTED);
		mgrepl_serializable_visible(applier_first != 0 ? applier_first : last, last);
		MgForgetTimeOut();		/* it has run out in the turn: too late */
		mgrepl_position_leave();
		if (turn_passes == TURN_AT_COMMIT)
			pass_turn_on();
		synchronous_commit = saved_synchronous_commit;
		if (interrupts_held)
		{
			interrupts_held = false;
			RESUME_INTERRUPTS();
		}
		if (mgrepl_slot_state(slot) == MG_TRX_TURN)
		{
			if ((slot->ws_flags & MG_WS_PREPARE) != 0)
				slot->xid = 0;	/* it stays in progress, and appliers must not wait for its rollback */
			(void) mgrepl_slot_shift(slot, MG_TRX_COMMIT);
			(void) mgrepl_slot_shift(slot, MG_TRX_END);
			mgrepl_count(MG_COUNTER_LOCAL_COMMITS, 1);
			mgrepl_count(MG_COUNTER_TIME_COMMIT_US, mgrepl_now_us() - turn_us);
			mgrepl_durability_await(last);
			if (mgrepl_make_way_left_more() && synchronous_commit > SYNCHRONOUS_COMMIT_OFF)
				own_end = XactLastCommitEnd;
		}
		mgrepl_handover_unwatch();
	}
	applier_first = applier_last = 0;
	owes_committed_step = turn_last != 0;
	reach_step(owes_committed_step ? MG_STEP_COMMITTED_IN_TURN : MG_STEP_COMMITTED);
	mgrepl_xact_end(MG_XACT_COMMIT);
}

static void
at_abort(void)
{
	begun = (Commit) {0};
	if (turn_last != 0)
	{
		if (applier_first != 0)
			mgrepl_order_back_out();	/* a session's entry has an applier by now, or gets one below */
		mgrepl_position_leave();
		turn_last = 0;
		synchronous_commit = saved_synchronous_commit;
		interrupts_held = false;	/* the error has reset the count */
	}
	if (MyProc != NULL)
	{
		MgSlot	   *slot = mgrepl_my_slot();

		/* Every error has passed by its context callback.  One ends a process without a word: the postmaster's death. */
		if (mg_trx_holds_locks(mgrepl_slot_state(slot)))
			(void) mgrepl_handover_give_up(slot);
		if (mgrepl_slot_state(slot) == MG_TRX_EXECUTING)
			mgrepl_seen_forget(MgMyProcno());
	}
	mgrepl_handover_unwatch();
	applier_first = applier_last = 0;
	mgrepl_xact_end(MG_XACT_ABORT);
	reach_step(MG_STEP_ABORTED);
}

/*
 * What is prepared here can be ended when PostgreSQL has let go of it, which it does
 * behind the last callback: the next in the order may be who does that.
 */
void
mgrepl_commit_applied(void)
{
	if (mgrepl_prepared_name() == NULL)
	{
		CommitTransactionCommand();
		if (turn_last != 0)
		{
			mgrepl_table_counts_report();
			pass_turn_on();
		}
		return;
	}
	BeginTransactionBlock();
	CommitTransactionCommand();
	StartTransactionCommand();
	if (!PrepareTransactionBlock(mgrepl_prepared_name()))
		elog(ERROR, "mgrepl: applier is not in a transaction block");
	CommitTransactionCommand();
	at_commit();
	pass_turn_on();
}

static void
xact_callback(XactEvent event, void *arg)
{
	if (mgrepl_shared == NULL)
		return;
	switch (event)
	{
		case XACT_EVENT_PRE_COMMIT:
			mgrepl_unguarded_pre_commit();
			mgrepl_statement_start_hold();
			mgrepl_retry_commit(pre_commit);
			mgrepl_statement_start_resume();
			break;
		case XACT_EVENT_COMMIT:
			at_commit();
			break;
		case XACT_EVENT_ABORT:
			at_abort();
			break;
		case XACT_EVENT_PRE_PREPARE:
			if (turn_last != 0)
				break;			/* from prepare_in_turn() */
			mgrepl_unguarded_pre_commit();
			if (applier_first != 0)
			{
				mgrepl_takeover_end(applier_first);
				mgrepl_table_counts_take();
				pre_commit_applier();
				turn_passes = TURN_BEHIND_ALL;
				break;
			}
			mgrepl_final_error_check();
			if (mgrepl_capture_pending())
				ereport(ERROR,
						(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
						 errmsg("cannot PREPARE a transaction that writes to the cluster"),
						 errhint("Use COMMIT.")));
			mgrepl_commit_check_outside();	/* a prepared transaction keeps the lock */
			mgrepl_catalog_guard_check();
			mgrepl_bypass_check();
			reach_step(MG_STEP_PREPARE);
			break;
		case XACT_EVENT_PREPARE:
			if (applier_first != 0)
			{
				mgrepl_prepared_leave();
				break;
			}
			if (turn_last != 0)
				at_commit();
			else
				mgrepl_xact_end(MG_XACT_PREPARE);
			break;
		case XACT_EVENT_PARALLEL_COMMIT:
		case XACT_EVENT_PARALLEL_ABORT:
		case XACT_EVENT_PARALLEL_PRE_COMMIT:
			break;
	}
}

static void
subxact_callback(SubXactEvent event, SubTransactionId my, SubTransactionId parent, void *arg)
{
	if (mgrepl_shared == NULL)
		return;
	mgrepl_capture_subxact(event, my, parent);
	if (event == SUBXACT_EVENT_ABORT_SUB)
	{
		mgrepl_final_error_roll_back(mgrepl_bfabort_stops_handler());
		mgrepl_write_counts_roll_back(my);
		mgrepl_locks_roll_back(my);
		mgrepl_strong_locks_roll_back(my);
		mgrepl_reservation_roll_back(my);
		mgrepl_held_locks_roll_back(my);
		mgrepl_ddl_roll_back_granularity(my);
	}
}

void
mgrepl_commit_install(void)
{
	RegisterXactCallback(xact_callback, NULL);
	RegisterSubXactCallback(subxact_callback, NULL);
	RegisterResourceReleaseCallback(resource_callback, NULL);
}
