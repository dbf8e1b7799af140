/*
 * bgworkers/verify_member.c - see verify_member.h.
 *
 * Between PIECE and TAKE this process is armed: it keeps a transaction open, with a snapshot but
 * without locks (pg/commit/verify_shared.h).  For another database, a visitor holds the snapshot.
 *
 * Hashing reads the current catalogs, not those of the snapshot.  Some DDL changes a hash without
 * locking the table, such as renaming an enum label.  So a result is void if any statement has
 * been replicated since the process armed.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/lwlock.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "bgworkers/verify_evidence.h"
#include "bgworkers/verify_member.h"
#include "bgworkers/verify_visit.h"
#include "bgworkers/worker.h"
#include "core/wire.h"
#include "pg/admin/verify_files.h"
#include "pg/admin/verify_report.h"
#include "pg/node/damage.h"
#include "pg/node/database_map.h"
#include "pg/node/order.h"
#include "pg/node/turn.h"
#include "pg/sst/rebuild.h"
#include "pg/storage/history.h"
#include "pg/storage/tablespaces.h"
#include "pg/submit/message.h"
#include "pg/util/clock.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"
#include "pg/writeset/message_kinds.h"

#define ARMED_MAX_US	(INT64CONST(2000) * MG_VERIFY_READY_MS)
#define SLEEP_MAX_MS	60000
#define REPAIR_POLL_US	INT64CONST(250000)

MgVerifyState mgrepl_verify_state;

static MgVerifyState *const state = &mgrepl_verify_state;

static struct
{
	int64		until_us;		/* 0: not armed */
	uint64		committed;		/* seqno before the transaction started */
	Oid			storage;
	MgVisit    *visit;			/* for another database; NULL if that has failed */
	bool		lacks_database;
}			armed;

void
mgrepl_verify_view(MgVerifyView *view)
{
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	view->id = mgrepl_shared->view_id;
	view->self = mgrepl_shared->self_id;
	view->n = 0;
	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
		if (mgrepl_shared->members[i].role == MG_ROLE_DATA)
			view->members[view->n++] = mgrepl_shared->members[i];
	LWLockRelease(mgrepl_shared->status_lock);
}

MgVerifyAnswer *
mgrepl_verify_answer_of(uint32 member)
{
	for (int i = 0; i < state->n_answers; i++)
		if (state->answers[i].member == member)
			return &state->answers[i];
	return NULL;
}

int
mgrepl_verify_agreeing(const MgVerifyAnswer *answer, MgVerifyHash which)
{
	int			n = 0;

	for (int i = 0; i < state->n_answers; i++)
		n += state->answers[i].hashes.status == MG_VERIFY_HASHED &&
			state->answers[i].hashes.hashes[which] == answer->hashes.hashes[which];
	return n;
}

/* ---- transactions and messages ---- */

static void
end_transaction(void)
{
	pg_atomic_write_u64(&mgrepl_verify_shared->armed, 0);
	armed.until_us = 0;
	armed.visit = NULL;
	AbortCurrentTransaction();
	MemoryContextSwitchTo(TopMemoryContext);
}

/* Locks, cancels and membership changes cause errors that are not worth a line in the log. */
static void
log_error(void)
{
	ErrorData  *error = CopyErrorData();
	int			category = ERRCODE_TO_CATEGORY(error->sqlerrcode);

	FlushErrorState();
	mgrepl_verify_examine_error(error);
	if (category == ERRCODE_INTERNAL_ERROR && error->sqlerrcode != ERRCODE_INTERNAL_ERROR)
		ereport(WARNING,
				(errmsg("mgrepl: could not verify %s: %s",
						mgrepl_verify_describe(&state->piece.name), error->message)));
	else
		ereport(DEBUG1, (errmsg("mgrepl: verification was interrupted: %s", error->message)));
	FreeErrorData(error);
}

bool
mgrepl_verify_try(void (*what) (void *arg), void *arg)
{
	volatile bool done = false;

	PG_TRY();
	{
		if (armed.until_us == 0)
		{
			SetCurrentStatementStartTimestamp();
			StartTransactionCommand();
		}
		MemoryContextSwitchTo(CurTransactionContext);
		what(arg);
		done = true;
	}
	PG_CATCH();
	{
		HOLD_INTERRUPTS();
		MemoryContextSwitchTo(TopMemoryContext);
		log_error();
		RESUME_INTERRUPTS();
	}
	PG_END_TRY();
	if (!done || armed.until_us == 0)
		end_transaction();
	MemoryContextSwitchTo(TopMemoryContext);
	return done;
}

mg_buf *
mgrepl_verify_message(MgVerifyType type)
{
	static mg_buf message;

	mg_buf_reset(&message);
	mg_buf_put_u8(&message, MG_MESSAGE_VERIFY);
	mg_buf_put_u8(&message, type);
	mg_buf_put_u32(&message, mgrepl_shared->self_id);
	mg_buf_put_u64(&message, state->pass);
	mg_buf_put_u64(&message, state->round);
	return &message;
}

typedef struct Sending
{
	const mg_buf *body;
	uint64		seqno;
} Sending;

static void
submit(void *arg)
{
	Sending    *sending = arg;
	MgMessage	message = {
		.type = MG_EVENT_MESSAGE,.body = sending->body->data,.len = (uint32) sending->body->len,
		.at_turn = mgrepl_verify_at_turn
	};

	mgrepl_verify_note(message.body, message.len);
	sending->seqno = mgrepl_commit_message(&message);
}

uint64
mgrepl_verify_send(mg_buf *message)
{
	Sending		sending = {.body = message};

	if (mgrepl_node_takes_work())
		(void) mgrepl_verify_try(submit, &sending);
	return sending.seqno;
}

/* ---- leaving for a repair ---- */

static bool
would_rebuild(void)
{
	MgRebuildRecord record;
	mg_trouble	trouble;

	if (!mgrepl_auto_rebuild)
		return false;
	mgrepl_rebuild_read(&record);
	mgrepl_rebuild_expire_attempts(&record);
	return mgrepl_rebuild_is_possible(&record, &trouble);
}

static uint8
own_objections(void)
{
	uint8		flags = would_rebuild() ? 0 : MG_VERIFY_STAYS;

	/*
	 * Only replicated DDL shows whose privileges are right.  Any other difference can be intended,
	 * or can date from a release that did not compare them.
	 */
	if (mgrepl_verify_is_privileges(&state->piece.name) && !mgrepl_history_has(MG_HISTORY_DEVIATED))
		flags |= MG_VERIFY_STAYS;
	if (mgrepl_node_state() != MG_NODE_SYNCED)
		flags |= MG_VERIFY_VETO;
	return flags;
}

static int
count_independent_votes(uint64 hash)
{
	int			n = 0;

	for (const MgVerifyAnswer *a = state->answers; a < state->answers + state->n_answers; a++)
		n += a->hashes.status == MG_VERIFY_HASHED && a->hashes.hashes[MG_HASH_EXACT] == hash &&
			(a->hashes.flags & (MG_VERIFY_DEPENDENT | MG_VERIFY_HAS_DAMAGE)) == 0;
	return n;
}

bool
mgrepl_verify_is_outvoted(uint32 member, int nodes)
{
	const MgVerifyAnswer *own = mgrepl_verify_answer_of(member);

	if (own == NULL || own->hashes.status != MG_VERIFY_HASHED)
		return false;
	for (const MgVerifyAnswer *a = state->answers; a < state->answers + state->n_answers; a++)
	{
		uint64		hash = a->hashes.hashes[MG_HASH_EXACT];

		if (hash != own->hashes.hashes[MG_HASH_EXACT] &&
			2 * mgrepl_verify_agreeing(a, MG_HASH_EXACT) > nodes)
			return (own->hashes.flags & MG_VERIFY_WRITTEN) != 0 ||
				count_independent_votes(hash) > mgrepl_verify_agreeing(own, MG_HASH_EXACT);
	}
	return false;
}

bool
mgrepl_verify_any_has_status(MgVerifyStatus status)
{
	for (int i = 0; i < state->n_answers; i++)
		if (state->answers[i].hashes.status == status)
			return true;
	return false;
}

static void
ask_to_leave(uint64 view_id, char *reason)
{
	MgVerifyShared *v = mgrepl_verify_shared;

	strlcpy(v->leave_reason, reason, sizeof(v->leave_reason));
	pfree(reason);
	pg_write_barrier();
	pg_atomic_write_u64(&v->leave_in_view, view_id);
	mgrepl_wake(*(volatile int *) &mgrepl_shared->provider_procno);
}

/* ---- damage ---- */

/* The end of the check is tested first, so that its finding is included. */
static uint8
damage_flags(void)
{
	uint8		flags = mgrepl_damage_check_is_running() ? MG_VERIFY_CHECKING : 0;

	if (!mgrepl_data_is_independent() || !mgrepl_tablespaces_are_available())
		flags |= MG_VERIFY_DEPENDENT;
	return flags | (mgrepl_is_damaged() ? MG_VERIFY_HAS_DAMAGE : 0);
}

/* Returns the view in which the leader would grant a repair, or 0.  Logs each new obstacle. */
static uint64
view_for_repair(void)
{
	static mg_obstacle logged = MG_OBSTACLE_NONE;
	MgTurnStatus status = mgrepl_turn_get_status();
	const mg_turn_answer *answer = &status.checks[MG_TURN_REPAIR];

	if (!status.is_member || !mgrepl_node_takes_work() || mgrepl_turn_get_request().pid != 0 ||
		answer->obstacle == MG_OBSTACLE_PENDING)
		return 0;
	if (answer->obstacle != MG_OBSTACLE_NONE && answer->obstacle != logged)
		ereport(LOG, (errmsg("mgrepl: this damaged node stays in the cluster: %s",
							 mgrepl_turn_explain(answer).reason)));
	logged = answer->obstacle;
	return answer->obstacle == MG_OBSTACLE_NONE ? status.view_id : 0;
}

/* A damaged node stays for a requested pass, which must name it and can find other damage. */
static void
start_repair_if_due(void)
{
	uint64		view_id = would_rebuild() ? view_for_repair() : 0;
	char		damage[MG_REASON_BYTES_MAX];

	if (state->open && state->requested &&
		mgrepl_now_us() - state->heard_us < MG_VERIFY_SILENCE_MS * INT64CONST(1000))
		return;
	if (view_id != 0 && pg_atomic_read_u64(&mgrepl_verify_shared->leave_in_view) == 0 &&
		mgrepl_damage_reason(damage))
		ask_to_leave(view_id, psprintf("this node's data files are damaged: %s", damage));
}

/* Continues the file check, and starts a repair.  Returns the time at which to call it again. */
static int64
tend_damage(void)
{
	static int64 repair_due_us = 0;

	if (mgrepl_now_us() >= mgrepl_verify_files_due_us())
		(void) mgrepl_verify_try(mgrepl_verify_files_step, NULL);
	if (!mgrepl_is_damaged())
		return mgrepl_verify_files_due_us();
	if (mgrepl_now_us() >= repair_due_us)
	{
		repair_due_us = mgrepl_now_us() + REPAIR_POLL_US;
		if (mgrepl_evidence_retest_damage())
			start_repair_if_due();
	}
	return Min(mgrepl_verify_files_due_us(), repair_due_us);
}

/* ---- rounds ---- */

static void
arm_visitor(void)
{
	Oid			database = mgrepl_database_oid_of(state->piece.name.database);

	armed.lacks_database = !OidIsValid(database);
	if (!armed.lacks_database)
		armed.visit = mgrepl_verify_visit_arm(database, &state->piece);
}

static void
arm(void *arg)
{
	MgVerifyShared *v = mgrepl_verify_shared;

	if (state->piece.name.database == 0)
		armed.storage = mgrepl_verify_arm_here(&state->piece);
	else
		arm_visitor();
	armed.until_us = mgrepl_now_us() + ARMED_MAX_US;
	pg_atomic_write_u64(&v->taken, 0);
	pg_memory_barrier();
	pg_atomic_write_u64(&v->armed, state->round);
}

static void
add_answer(uint32 member)
{
	if (state->n_answers < MG_MEMBERS_MAX && mgrepl_verify_answer_of(member) == NULL)
		state->answers[state->n_answers++] = (MgVerifyAnswer) {.member = member};
}

static void
on_piece(mg_reader *reader, uint64 seqno)
{
	end_transaction();
	mgrepl_verify_read_piece(reader, &state->piece);
	state->round = seqno;
	state->taken_at = 0;
	state->n_answers = 0;
	add_answer(state->coordinator);

	/* A node that is about to leave stays silent, which keeps all others from leaving. */
	if (!mg_reader_done(reader) || pg_atomic_read_u64(&mgrepl_verify_shared->leave_in_view) != 0)
		return;
	pg_read_barrier();
	if (!mgrepl_node_takes_work() || mgrepl_apply_is_over())
		return;
	armed.committed = mgrepl_order_committed();
	if (mgrepl_verify_try(arm, NULL) && state->coordinator != mgrepl_shared->self_id)
		(void) mgrepl_verify_send(mgrepl_verify_message(MG_VERIFY_READY));
}

static void
hash_piece(void *arg)
{
	MgVerifyHashes *result = arg;

	pg_read_barrier();
	if (state->piece.name.database == 0)
		mgrepl_verify_hash_piece(&state->piece, armed.storage,
								 (char *) mgrepl_verify_shared->snapshot, result);
	else if (armed.visit != NULL)
		mgrepl_verify_visit_hash(armed.visit, result);
	else if (armed.lacks_database)
		result->status = MG_VERIFY_HASHED;	/* as for a missing table */
	pg_memory_barrier();
	if (pg_atomic_read_u64(&mgrepl_shared->statement_at) > armed.committed)
		result->status = MG_VERIFY_BUSY;
}

static void
on_take(uint64 seqno)
{
	MgVerifyHashes result = {.status = MG_VERIFY_BUSY};
	int64		started = mgrepl_now_us();
	uint32		read_errors = pg_atomic_read_u32(&mgrepl_verify_shared->read_errors);
	mg_buf	   *message;

	state->taken_at = seqno;
	if (mgrepl_verify_answer_of(mgrepl_shared->self_id) == NULL)
	{
		end_transaction();
		return;
	}
	if (armed.until_us != 0 && pg_atomic_read_u64(&mgrepl_verify_shared->taken) == state->round &&
		!mgrepl_verify_try(hash_piece, &result))
		result.status = MG_VERIFY_BUSY;
	end_transaction();
	if (result.elapsed_us == 0) /* a visitor reports its own time */
		result.elapsed_us = mgrepl_now_us() - started;
	if (pg_atomic_read_u32(&mgrepl_verify_shared->read_errors) != read_errors)
		result.flags |= MG_VERIFY_UNREADABLE;
	result.flags |= own_objections() | damage_flags();
	message = mgrepl_verify_message(MG_VERIFY_HASHES);
	mgrepl_verify_put_hashes(message, &result);
	(void) mgrepl_verify_send(message);
}

static void
on_hashes(mg_reader *reader, uint32 sender)
{
	MgVerifyAnswer *answer = mgrepl_verify_answer_of(sender);

	if (answer == NULL)
		return;
	mgrepl_verify_read_hashes(reader, &answer->hashes);
	answer->has_hashes = true;
	if (!mg_reader_done(reader))
		answer->hashes = (MgVerifyHashes) {.status = MG_VERIFY_BUSY};
}

static void
on_table(mg_reader *reader)
{
	MgVerifyFinding finding = {.pass = state->pass,.found_at = GetCurrentTimestamp()};

	mg_read_text(reader, finding.name.schema, NAMEDATALEN);
	mg_read_text(reader, finding.name.table, NAMEDATALEN);
	finding.result = mg_read_u8(reader);
	finding.everywhere = mg_read_u8(reader) != 0;
	finding.seqno = mg_read_u64(reader);
	mg_read_text(reader, finding.nodes, sizeof(finding.nodes));
	mgrepl_verify_read_database(reader, &finding.name);
	if (!mg_reader_done(reader) || finding.result >= MG_VERIFY_RESULT_COUNT)
		return;
	mgrepl_verify_report_table(&finding);
	mgrepl_evidence_add_table(&finding, mgrepl_verify_any_has_status(MG_VERIFY_SKIPPED));
	end_transaction();
	if (finding.result == MG_VERIFY_EQUAL && finding.everywhere && finding.name.table[0] != '\0')
		(void) mgrepl_verify_try(finding.name.database == 0 ? mgrepl_verify_forget_here :
								 mgrepl_verify_visit_forget, &finding.name);
}

static void
on_end(mg_reader *reader, uint64 seqno, uint64 round)
{
	bool		complete = mg_read_u8(reader) != 0;
	uint32		nodes = mg_read_u32(reader);
	uint32		tables = mg_read_u32(reader);
	uint64		rows = mg_read_u64(reader);
	uint64		view_id = mg_read_u64(reader);
	uint32		leaver = mg_read_u32(reader);
	uint32		self = mgrepl_shared->self_id;

	end_transaction();
	(void) mgrepl_verify_try(mgrepl_verify_visit_end, NULL);
	state->open = false;
	(void) pgstat_report_stat(true);
	if (!complete || !mg_reader_done(reader))
	{
		mgrepl_verify_report_running(false);
		return;
	}
	mgrepl_evidence_end_pass(nodes, leaver != 0);
	state->ended_at = seqno;
	mgrepl_verify_report_pass(state->pass, nodes, tables, rows);
	if (state->coordinator == self && state->serves != 0)
		pg_atomic_write_u64(&mgrepl_verify_shared->served, state->serves);

	/* A node relies on the answers that it has read itself, not on the coordinator's word. */
	if (leaver != 0 && leaver == self && round == state->round && would_rebuild() &&
		mgrepl_verify_is_outvoted(self, (int) nodes))
	{
		mgrepl_history_note(MG_HISTORY_REFUTED);
		ask_to_leave(view_id,
					 psprintf("verification found that the rows of %s differ from the majority's "
							  "at seqno %llu", mgrepl_verify_describe(&state->piece.name),
							  (unsigned long long) state->taken_at));
	}
}

static void
follow_pass(uint64 pass, uint32 coordinator, bool requested, bool is_whole)
{
	end_transaction();
	state->pass = pass;
	state->open = true;
	state->requested = requested;
	state->coordinator = coordinator;
	state->ended_at = 0;
	state->round = 0;
	state->n_late = 0;
	state->n_answers = 0;
	mgrepl_verify_report_running(true);
	mgrepl_evidence_begin_pass(requested, is_whole);
}

static void
handle(const MgVerifyMessage *message)
{
	mg_reader	reader;
	int			type;
	uint32		sender;
	uint64		pass;
	uint64		round;

	mg_reader_init(&reader, message->body, message->len);
	(void) mg_read_u8(&reader);
	type = mg_read_u8(&reader);
	sender = mg_read_u32(&reader);
	pass = mg_read_u64(&reader);
	round = mg_read_u64(&reader);

	/* The latest BEGIN wins.  A verifier that has missed it follows from the next piece on. */
	if (type == MG_VERIFY_BEGIN)
		follow_pass(message->seqno, sender, mg_read_u8(&reader) != 0, true);
	else if (type == MG_VERIFY_PIECE && pass > state->pass)
		follow_pass(pass, sender, false, false);
	else if (pass != state->pass || !state->open)
		return;
	state->heard_us = mgrepl_now_us();

	if (type == MG_VERIFY_PIECE)
		on_piece(&reader, message->seqno);
	else if (type == MG_VERIFY_TABLE)
		on_table(&reader);
	else if (type == MG_VERIFY_END)
		on_end(&reader, message->seqno, round);
	else if (type == MG_VERIFY_READY && round == state->round && state->taken_at == 0)
		add_answer(sender);
	else if (type == MG_VERIFY_READY && state->n_late < MG_MEMBERS_MAX)
		state->late[state->n_late++] = sender;
	else if (type == MG_VERIFY_TAKE && round == state->round)
		on_take(message->seqno);
	else if (type == MG_VERIFY_HASHES && round == state->round)
		on_hashes(&reader, sender);
}

void
mgrepl_verify_serve(int64 until_us)
{
	static MgVerifyMessage message;
	bool		any = false;
	int64		due_us;
	int64		now;

	QueryCancelPending = false; /* it was meant for a piece that has ended */
	mgrepl_worker_interrupts();
	while (mgrepl_verify_receive(&message))
	{
		handle(&message);
		any = true;
	}
	if (armed.until_us != 0 && mgrepl_now_us() >= armed.until_us)
		end_transaction();
	due_us = armed.until_us != 0 ? armed.until_us : tend_damage();
	until_us = Min(until_us, due_us);
	due_us = mgrepl_tablespaces_tend();
	until_us = Min(until_us, due_us);
	now = mgrepl_now_us();
	if (any || now >= until_us)
		return;
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
					 Min((until_us - now) / 1000 + 1, SLEEP_MAX_MS), MgWaitEvent(MAIN));
	ResetLatch(MyLatch);
}
