/*
 * pg/nontable/sequence_block.c - blocks of numbers: from the order into shared memory, and
 * from there to sessions.
 *
 * How a block is taken: the sequencer reads the sequence's row, and sends a
 * writeset of one SEQUENCE event that moves the row behind the block.  Its key is
 * the sequence's name, so that of two nodes that do this at once one fails and
 * reads again; and a change of the definition keeps all of them out until it is
 * committed.  In its turn the row is moved here and the block goes to shared
 * memory.  The event holds the row's new content, not a difference: to apply it
 * twice, as after a crash, does no harm.
 *
 * A distant node could lose every such race.  So the loser joins a queue that all later
 * allocations serve (sequence_queue.h).  setval() cannot be left to another node, and
 * reserves the key for its next attempt instead.
 *
 * A process of its own asks, because a session that draws is in the middle of a
 * transaction: it may have to make way for another node's, and must be able to
 * wait for this as for any lock.
 *
 * The row is written as PostgreSQL's setval() does it, but without a lock on the
 * relation, which a waiting session may hold.  Nobody needs to be kept out: a
 * statement that gives the sequence another file has reserved its name in the
 * whole cluster (pg/catalog/ddl_sequences.h).
 *
 * Rejected: an ordinary table with a row for each sequence (names change, OIDs
 * differ between nodes; and pg_dump would show a position that other nodes have
 * passed); numbers modulo the count of nodes (gaps also where one node alone
 * draws, and the count changes).
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "access/xloginsert.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_sequence.h"
#include "commands/sequence.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"

#include "core/buf.h"
#include "core/guard/veto.h"
#include "pg/condition/store.h"
#include "pg/conflict/bfabort.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/nontable/sequence.h"
#include "pg/nontable/sequence_first.h"
#include "pg/nontable/sequence_queue.h"
#include "pg/nontable/sequence_share.h"
#include "pg/submit/handover.h"
#include "pg/submit/message.h"
#include "pg/submit/reservation.h"
#include "pg/submit/reserved.h"
#include "pg/submit/stall_guard.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"
#include "pg/util/work_pool.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/value.h"

/* A number that lasts for so many times as long as it took to get is one that is drawn seldom. */
#define SELDOM_ROUNDS	4

/* A block that does not last for this, nor for so many times as long as it took to get, was too small; one that lasts LATE times longer, too large. */
#define TOO_SOON_US		INT64CONST(1000000)
#define LATE			5
#define GROWTH_MAX		16		/* of a block against the one before */
#define GROWTH_FAST		4		/* the same if allocations take less than PAUSE_US: less is left unused */

/* Who draws seldom gives up what is older when others go on: numbers are to be in the order of time, roughly. */
#define STALE_US		INT64CONST(10000000)

/* A pause that ends a burst, unless SELDOM_ROUNDS take longer */
#define PAUSE_US		INT64CONST(50000)

/* After so many losses, an allocation reserves the key, because the queue can drop a request. */
#define LOSSES_MAX		4

/* A transaction's end waits so long, plus SELDOM_ROUNDS, for the return of unused values. */
#define RETURN_US		INT64CONST(1000000)

#define LOOK_MS			100L

#define ENDS_BLOCKS		0x01	/* flags of the event */
#define IS_CALLED		0x02

MgSequences *mgrepl_sequences = NULL;

/* The sequences (OIDs) for which this transaction has requested a block of first values */
static List *to_return = NIL;

Size
mgrepl_sequence_shmem_size(void)
{
	return MAXALIGN(sizeof(MgSequences)) + mgrepl_sequence_queue_shmem_size();
}

void
mgrepl_sequence_shmem_init(void)
{
	bool		found;
	uint64		token;

	mgrepl_sequence_queue_shmem_init();
	mgrepl_sequences = ShmemInitStruct("mgrepl sequences", sizeof(MgSequences), &found);
	if (found)
		return;
	memset(mgrepl_sequences, 0, sizeof(MgSequences));
	mgrepl_sequences->sequencer = -1;
	if (!pg_strong_random(&token, sizeof(token)))
		elog(FATAL, "could not generate a random number");
	pg_atomic_init_u64(&mgrepl_sequences->next_token, token);
	ConditionVariableInit(&mgrepl_sequences->answered);
	SpinLockInit(&mgrepl_sequences->mutex);
	for (int i = 0; i < MG_SEQUENCE_SETS; i++)
		SpinLockInit(&mgrepl_sequences->sets[i].mutex);
}

/* ---- the table ---- */

static inline MgSequenceSet *
set_of(Oid relid)
{
	return &mgrepl_sequences->sets[murmurhash32(relid + mgrepl_database_number()) % MG_SEQUENCE_SETS];
}

static uint64
new_token(void)
{
	return pg_atomic_fetch_add_u64(&mgrepl_sequences->next_token, 1);
}

/* With the set's mutex; set_of() has looked up the number of the database. */
static inline MgSequence *
find(MgSequenceSet *set, Oid relid)
{
	for (int i = 0; i < MG_SEQUENCE_WAYS; i++)
		if (set->of[i].relid == relid && set->of[i].database == mgrepl_database_number())
			return &set->of[i];
	return NULL;
}

/* With the set's mutex.  In the place of the one that has not asked for the longest time; NULL if all are asking. */
static MgSequence *
find_or_make(MgSequenceSet *set, Oid relid)
{
	MgSequence *s = find(set, relid);
	uint32		answers;

	if (s != NULL)
		return s;
	for (int i = 0; s == NULL && i < MG_SEQUENCE_WAYS; i++)
		if (set->of[i].relid == InvalidOid)
			s = &set->of[i];
	for (int i = 0; s == NULL && i < MG_SEQUENCE_WAYS; i++)
	{
		MgSequence *other = &set->of[i];

		if (other->ask == MG_ASK_NOTHING && (s == NULL || other->since_us < s->since_us))
			s = other;
	}
	if (s == NULL)
		return NULL;
	answers = s->answers;		/* who looks for an answer to the one before sees that there is none */
	memset(s, 0, sizeof(*s));
	s->relid = relid;
	s->generation = s->token = new_token();
	s->database = mgrepl_database_number();
	s->answers = answers + lengthof(s->answer);
	return s;
}

/* Without the set's mutex, by who has set s->ask.  Returns who looks after it. */
static int
enqueue(const MgSequenceSet *set, const MgSequence *s)
{
	MgSequences *all = mgrepl_sequences;
	uint16		which = (uint16) ((set - all->sets) * MG_SEQUENCE_WAYS + (s - set->of));
	int			procno;

	SpinLockAcquire(&all->mutex);
	if (!all->is_asked[which])
		all->asked[all->tail++ % lengthof(all->asked)] = which;
	all->is_asked[which] = true;
	procno = all->sequencer;
	SpinLockRelease(&all->mutex);
	return procno;
}

static MgWorkKind sequencers = {
	.type = "mgrepl sequencer",.function = "mgrepl_sequencer_other_main",.limit = MG_SEQUENCERS_MAX
};

static void
call_further_sequencer(void)
{
	(void) mgrepl_work_start((MgWork) {.kind = &sequencers,.key = mgrepl_database_number()}, NULL);
}

void
mgrepl_sequence_keep_sequencer(uint32 database)
{
	mgrepl_work_start_if_room((MgWork) {.kind = &sequencers,.key = database});
}

/* Does the current database have a sequencer process? */
static bool
has_sequencer(void)
{
	uint32		database = mgrepl_database_number();

	return database == 0 ? *(volatile int *) &mgrepl_sequences->sequencer >= 0 :
		mgrepl_work_has_process(&sequencers, database);
}

static void
call_sequencer(const MgSequenceSet *set, const MgSequence *s)
{
	int			procno = enqueue(set, s);

	if (mgrepl_database_number() == 0)
		mgrepl_wake(procno);
	else
		call_further_sequencer();
}

static bool
has_paused(const MgSequence *s, int64 now_us)
{
	return now_us - s->used_us > Max(PAUSE_US, SELDOM_ROUNDS * s->round_us);
}

/*
 * With the set's mutex, for blocks that are not ordered.
 *
 * Quiet nodes take single numbers, which are in time order.  A node whose
 * burst is over rejoins them.  If it draws alone or beside busy nodes, it keeps its blocks.
 * It also does if bursts recur, because a gap after each would soon exhaust an integer column.
 */
static void
note_draw(MgSequence *s, int64 now_us)
{
	if (s->overtaken && s->size > 1 && now_us >= s->keeps_until_us && has_paused(s, now_us))
	{
		s->block.left = s->ahead.left = s->size = 0;
		s->keeps_until_us = now_us + STALE_US;
	}
	s->overtaken = false;
	s->used_us = now_us;
}

static void
take_next(MgNumbers *numbers, int64 increment, MgDraw *draw)
{
	draw->value = numbers->next;
	draw->is_shared = numbers->holders > 1;
	numbers->next = (int64) ((uint64) numbers->next + mgrepl_numbers_stride(numbers, increment));
	numbers->left--;
}

/* With the set's mutex. */
static bool
take_value(MgSequence *s, MgDraw *draw, int64 now_us)
{
	draw->seqno = s->seqno;
	draw->token = s->token;
	if (draw->began_us < s->spare_us && s->spare.left > 0)
	{
		take_next(&s->spare, s->increment, draw);
		return true;
	}
	note_draw(s, now_us);
	if (draw->needs_order)
		mgrepl_share_drop_unfit(s, now_us);
	if (s->block.left == 0)
	{
		s->block = s->ahead;
		s->ahead.left = 0;
	}
	if (s->block.left == 0)
		return false;
	take_next(&s->block, s->increment, draw);
	return true;
}

static void
note_to_return(Oid relid)
{
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

	to_return = list_append_unique_oid(to_return, relid);
	MemoryContextSwitchTo(caller);
}

bool
mgrepl_sequence_take(Oid relid, Oid file, MgDraw *draw)
{
	MgSequenceSet *set = set_of(relid);
	MgSequence *s;
	int64		now_us = mgrepl_now_us();
	bool		taken = false;
	bool		ask = false;
	bool		must_return = false;

	SpinLockAcquire(&set->mutex);
	s = find_or_make(set, relid);
	if (s != NULL && draw->needs_order)
		s->wants_order_us = now_us;
	if (s != NULL)
		s->wants_order = s->wants_order_us != 0 && now_us - s->wants_order_us < STALE_US;
	if (s != NULL && s->file == file && (!draw->needs_request || s->wanted_us >= draw->began_us))
		taken = take_value(s, draw, now_us);
	if (!taken && s != NULL && !draw->needs_request)
		must_return = mgrepl_first_note_miss(s);
	if (taken)
	{
		draw->is_first = mgrepl_first_note_draw(s, draw->value);
		draw->generation = s->generation;
		draw->number = ++s->draws;
	}
	if (taken && !draw->is_first)
	{
		ask = s->ask == MG_ASK_NOTHING && !s->ends && s->size > 1 && s->ahead.left == 0 && s->block.left <= s->size / 2 &&
			mgrepl_node_takes_work();
		if (ask)
		{
			s->ask = MG_ASK_BLOCK;
			s->asked_us = now_us;
		}
	}
	SpinLockRelease(&set->mutex);
	if (ask)
		call_sequencer(set, s);
	if (must_return)
		note_to_return(relid);
	return taken;
}

bool
mgrepl_sequence_is_unchanged(Oid relid, const MgDraw *draw, bool needs_order)
{
	MgSequenceSet *set = set_of(relid);
	const MgSequence *s;
	bool		is_unchanged;

	SpinLockAcquire(&set->mutex);
	s = find(set, relid);
	is_unchanged = s != NULL && s->generation == draw->generation &&
		(!needs_order || s->draws == draw->number);
	SpinLockRelease(&set->mutex);
	return is_unchanged;
}

void
mgrepl_sequence_raise_floor(Oid relid, int64 value, uint64 token)
{
	MgSequenceSet *set = set_of(relid);
	MgSequence *s;
	int64		now_us = mgrepl_now_us();

	SpinLockAcquire(&set->mutex);
	s = find(set, relid);
	if (s != NULL)
	{
		mgrepl_share_note_peer(s, token, now_us);
		mgrepl_share_raise_floor(s, value, now_us);
	}
	SpinLockRelease(&set->mutex);
}

/* With the set's mutex. */
static void
end_blocks(MgSequence *s)
{
	s->block.left = s->ahead.left = 0;
	s->spare_us = 0;
	s->forgotten++;
}

/* With the set's mutex.  A block of this node has been allocated at this seqno. */
static void
add_block(MgSequence *s, Oid file, int64 increment, MgNumbers numbers, uint64 seqno)
{
	if (s->file != file)
	{
		end_blocks(s);
		mgrepl_first_reset(s);
	}
	if (numbers.left > 0)
		mgrepl_first_note_block(s, numbers.next);
	s->file = file;
	s->increment = increment;
	s->ends = false;
	s->size = numbers.left;
	s->seqno = seqno;
	s->spare_us = 0;
	s->since_us = s->used_us = mgrepl_now_us();
	if (s->block.left == 0)
	{
		s->block = s->ahead;
		s->ahead.left = 0;
	}
	*(s->block.left == 0 ? &s->block : &s->ahead) = numbers;
}

/* With the set's mutex.  As add_block(), for values that were allocated after "asked" began. */
static void
add_asked_block(MgSequence *s, const MgSequence *asked, Oid file, int64 increment,
				MgNumbers numbers, uint64 seqno)
{
	if (asked->ask == MG_ASK_ONE || asked->ask == MG_ASK_SET)
	{
		end_blocks(s);			/* setval(), or asked for before and not drawn */
		numbers.left = Min(numbers.left, 1);
	}
	if (asked->ask == MG_ASK_SET)
		s->generation = new_token();
	add_block(s, file, increment, numbers, seqno);
	s->round_us = s->since_us - asked->asked_us;
	s->wanted_us = asked->asked_us;
	s->is_queued = false;
}

/*
 * With the set's mutex.  Other nodes have got higher values.  The next block is a small one,
 * because it may end in the same way.
 */
static void
yield_to_others(MgSequence *s, int64 now_us)
{
	/* Unordered blocks can stay, because a draw that needs the order discards them. */
	if (!s->wants_order && now_us - s->since_us <= STALE_US &&
		(s->block.left == 0 || s->block.holders == 0) &&
		(s->ahead.left == 0 || s->ahead.holders == 0))
		return;
	mgrepl_share_retire_blocks(s, now_us);
	s->size = has_paused(s, now_us) && s->ask == MG_ASK_NOTHING ? 0 : Min(s->size, MG_BLOCK_FIRST);
}

/*
 * Takes this node's part of an ordered allocation, in its turn and possibly for the second time.
 * Waiting sessions need not wait for the sequencer, whose own attempt is bound to lose.
 */
static void
take_allocation(Relation rel, const MgAllocation *allocation, uint64 seqno)
{
	MgSequenceSet *set = set_of(RelationGetRelid(rel));
	MgSequence *s;
	int64		now_us = mgrepl_now_us();
	bool		is_awaited = false;

	mgrepl_sequence_queue_remove(allocation, seqno);
	SpinLockAcquire(&set->mutex);
	s = find(set, RelationGetRelid(rel));
	if (s != NULL && seqno > s->seqno)
	{
		MgNumbers	part = mgrepl_allocation_part(allocation, s->token);

		if (part.left > 0 && s->is_queued)
			add_asked_block(s, s, rel->rd_rel->relfilenode, allocation->increment, part, seqno);
		else if (part.left > 0)
			add_block(s, rel->rd_rel->relfilenode, allocation->increment, part, seqno);
		mgrepl_share_note_peer(s, allocation->holders[0], now_us);
		if (part.left == 0)
			yield_to_others(s, now_us);
		s->forgotten++;			/* for put_back() */
		is_awaited = part.left > 0 && s->ask != MG_ASK_NOTHING;
	}
	SpinLockRelease(&set->mutex);
	if (is_awaited)
		ConditionVariableBroadcast(&mgrepl_sequences->answered);
}

void
mgrepl_sequence_forget(Oid relid)
{
	MgSequenceSet *set = set_of(relid);
	MgSequence *s;

	SpinLockAcquire(&set->mutex);
	s = find(set, relid);
	if (s != NULL)
	{
		end_blocks(s);
		mgrepl_first_reset(s);
		s->ends = s->is_queued = false;
		s->generation = new_token();
		memset(s->peers, 0, sizeof(s->peers));
	}
	SpinLockRelease(&set->mutex);
	mgrepl_sequence_queue_discard(relid, InvalidOid);
}

void
mgrepl_sequence_forget_all(void)
{
	for (int i = 0; i < MG_SEQUENCE_SETS; i++)
	{
		MgSequenceSet *set = &mgrepl_sequences->sets[i];

		SpinLockAcquire(&set->mutex);
		for (int j = 0; j < MG_SEQUENCE_WAYS; j++)
		{
			end_blocks(&set->of[j]);
			mgrepl_first_reset(&set->of[j]);
			set->of[j].seqno = 0;
			set->of[j].generation = set->of[j].token = new_token();
		}
		SpinLockRelease(&set->mutex);
	}
}

/* Another node has moved the sequence by this distance. */
static void
note_other_node(Oid relid, uint64 distance)
{
	MgSequenceSet *set = set_of(relid);
	MgSequence *s;
	int64		now = mgrepl_now_us();

	SpinLockAcquire(&set->mutex);
	s = find(set, relid);
	if (s != NULL)
		s->overtaken = distance == (uint64) s->increment;
	if (s != NULL && now - s->since_us > STALE_US)
		s->block.left = s->ahead.left = 0;
	SpinLockRelease(&set->mutex);
}

/* ---- keys ---- */

static mg_key
key_of(Oid relid, mg_key_strength strength)
{
	mg_key		key = mgrepl_ddl_table_key(relid);

	/* Without a lock, the relation or its schema can be dropped at any time. */
	if (key == 0)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("relation with OID %u does not exist", relid)));
	return mg_key_make(key, strength);
}

/* Stores the keys of a writeset that moves the sequence, and returns their number. */
static uint32
keys_of(Oid relid, mg_key_strength strength, mg_key keys[MG_MESSAGE_KEYS_MAX])
{
	uint32		n = 0;

	keys[n++] = mg_key_make(mgrepl_key_hash_database(), MG_KEY_KEY_SHARE);
	keys[n++] = key_of(relid, strength);
	mg_keys_normalize(keys, &n);
	return n;
}

/* ---- asking ---- */

void
mgrepl_sequence_settle(Oid relid)
{
	MgSequenceSet *set = set_of(relid);
	MgSequence *s;
	bool		unused;

	SpinLockAcquire(&set->mutex);
	s = find(set, relid);
	unused = s != NULL && (s->block.left > 0 || s->ahead.left > 0 || s->ask != MG_ASK_NOTHING);
	SpinLockRelease(&set->mutex);
	if (unused && mgrepl_node_takes_work() && mgrepl_stall_guard_permits_message())
		(void) mgrepl_sequence_ask(relid, MG_ASK_SETTLE, 0, 0);
}

/* What a session waits for */
typedef struct Ticket
{
	uint32		answer;			/* the number of the sequencer's answer */
	uint64		seqno;			/* a block from after this seqno also ends the wait */
} Ticket;

/* Puts the question, or joins one that is the same.  False: not now. */
static bool
put_question(Oid relid, MgSequenceAsk ask, int64 value, uint8 how, Ticket *ticket)
{
	MgSequenceSet *set = set_of(relid);
	MgSequence *s;
	bool		is_new = false;
	bool		joined = false;

	SpinLockAcquire(&set->mutex);
	s = find_or_make(set, relid);
	if (s != NULL)
	{
		ticket->answer = s->answers;
		ticket->seqno = ask == MG_ASK_BLOCK || ask == MG_ASK_ONE ? s->seqno : UINT64_MAX;
		is_new = s->ask == MG_ASK_NOTHING;
		joined = ask != MG_ASK_SET && s->ask == ask;
		if (joined && ask == MG_ASK_BLOCK && s->since_us < s->asked_us)
			mgrepl_first_end(s);	/* another session waits for a value too */
		if (is_new)
		{
			s->ask = ask;
			s->asked_us = mgrepl_now_us();
			s->set_value = value;
			s->set_how = how;
		}
	}
	SpinLockRelease(&set->mutex);
	if (is_new)
		call_sequencer(set, s);
	return is_new || joined;
}

static bool
is_answered(Oid relid, Ticket ticket, MgSequenceAnswer *answer)
{
	MgSequenceSet *set = set_of(relid);
	MgSequence *s;
	bool		answered;

	SpinLockAcquire(&set->mutex);
	s = find(set, relid);
	answered = s == NULL || s->answers != ticket.answer || s->seqno > ticket.seqno;
	if (s == NULL || s->answers - ticket.answer > lengthof(s->answer))
		*answer = MG_ANSWER_FAILED;
	else if (s->seqno > ticket.seqno)
		*answer = MG_ANSWER_DONE;
	else
		*answer = (MgSequenceAnswer) s->answer[ticket.answer % lengthof(s->answer)];
	SpinLockRelease(&set->mutex);
	return answered;
}

/* With the set's mutex. */
static void
put_answer(MgSequence *s, MgSequenceAnswer what)
{
	s->ask = MG_ASK_NOTHING;
	s->is_on_its_way = s->is_given_up = s->is_queued = s->meets_reservation = false;
	s->losses = 0;
	s->ends = what == MG_ANSWER_EXHAUSTED;
	s->answer[s->answers++ % lengthof(s->answer)] = what;
}

static void
answer(MgSequenceSet *set, MgSequence *s, MgSequenceAnswer what)
{
	SpinLockAcquire(&set->mutex);
	put_answer(s, what);
	SpinLockRelease(&set->mutex);
	ConditionVariableBroadcast(&mgrepl_sequences->answered);
}

/* Limits the wait for the sequencer, which a reservation that this node cannot list may block. */
static void
check_patience(TimestampTz start)
{
	TimestampTz now = GetCurrentTimestamp();
	int			timeout = pg_atomic_read_u32(&mgrepl_shared->reservations.n) > 0 ? LockTimeout : mgrepl_reservation_lock_timeout();
	MgFinding	shortage;

	if (timeout > 0 && TimestampDifferenceExceeds(start, now, timeout))
		ereport(ERROR,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("canceling statement due to lock timeout"),
				 errdetail("The cluster has not yet allocated more values of the sequence to this node.")));
	if (mgrepl_ddl_wait_timeout_ms == 0 || !TimestampDifferenceExceeds(start, now, mgrepl_ddl_wait_timeout_ms))
		return;
	if (!has_sequencer() && mgrepl_condition_find(MG_COND_OUT_OF_PROCESSES, InvalidOid, &shortage))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_RESOURCES),
				 errmsg("could not start the process that allocates sequence values: %s", shortage.detail),
				 errhint("%s", shortage.remedy)));
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not serialize access: another node is changing the definition of the sequence or its table"),
			 errhint("Retry the transaction. mgrepl.ddl_wait_timeout limits this wait."),
			 mgrepl_errfinal()));
}

/*
 * If a reservation blocks the sequencer, waits for its holder, so that the deadlock detector sees
 * the wait.  Returns true if it has waited.  The weak key ignores other nodes' sequencers.
 */
static bool
wait_for_reserver(Oid relid)
{
	MgSequenceSet *set = set_of(relid);
	const MgSequence *s;
	bool		is_blocked;
	mg_key		keys[MG_MESSAGE_KEYS_MAX];
	uint32		n;

	SpinLockAcquire(&set->mutex);
	s = find(set, relid);
	is_blocked = s != NULL && s->meets_reservation;
	SpinLockRelease(&set->mutex);
	if (!is_blocked || mgrepl_ddl_table_key(relid) == 0)
		return false;
	n = keys_of(relid, MG_KEY_KEY_SHARE, keys);
	if (!mgrepl_reserved_by_others(keys, n))
		return false;
	ConditionVariableCancelSleep();
	mgrepl_reserved_wait_keys(keys, n);
	return true;
}

/* A wait for another transaction has its own limits, so "*start" is reset after it. */
static void
wait_for_answer(Oid relid, Ticket ticket, TimestampTz *start, MgSequenceAnswer *what)
{
	while (!is_answered(relid, ticket, what))
	{
		if (wait_for_reserver(relid))
			*start = GetCurrentTimestamp();
		if (ConditionVariableTimedSleep(&mgrepl_sequences->answered, LOOK_MS, MgWaitEvent(SEQUENCE)))
			mgrepl_commit_require_ready();
		check_patience(*start);
		if (mgrepl_database_number() != 0)
			call_further_sequencer();	/* it may have ended, or have found no room */
	}
}

/* ---- returning first values ---- */

/*
 * Asks the sequencer to return the unused first values, unless "*is_asked" shows that this was done.
 * Returns how long the return may take, or 0 if there is nothing to wait for.
 */
static int64
request_return(Oid relid, bool *is_asked)
{
	MgSequenceSet *set = set_of(relid);
	MgSequence *s;
	bool		asks = false;
	int64		patience_us = 0;

	SpinLockAcquire(&set->mutex);
	s = find(set, relid);
	if (s != NULL && (*is_asked ? s->ask == MG_ASK_SETTLE : mgrepl_first_has_unused(s)))
	{
		patience_us = RETURN_US + SELDOM_ROUNDS * s->round_us;
		asks = s->ask == MG_ASK_NOTHING;
	}
	if (asks)
	{
		s->ask = MG_ASK_SETTLE;
		s->asked_us = mgrepl_now_us();
		s->set_how = 0;
		s->size = 1;			/* the returned block must not count as demand */
	}
	SpinLockRelease(&set->mutex);
	if (asks)
		call_sequencer(set, s);
	*is_asked |= asks;
	return patience_us;
}

/* Returns false if the wait was given up.  The sequencer still completes a requested return. */
static bool
return_and_wait(Oid relid)
{
	int64		began_us = mgrepl_now_us();
	bool		is_asked = false;
	int64		patience_us;

	while ((patience_us = request_return(relid, &is_asked)) > 0)
	{
		if (mgrepl_now_us() - began_us > patience_us || ProcDiePending || QueryCancelPending ||
			proc_exit_inprogress || !mgrepl_node_takes_work())
			break;
		(void) ConditionVariableTimedSleep(&mgrepl_sequences->answered, LOOK_MS, MgWaitEvent(SEQUENCE));
		if (mgrepl_database_number() != 0)
			call_further_sequencer();	/* it may have ended, or have found no room */
	}
	ConditionVariableCancelSleep();
	return patience_us == 0;
}

void
mgrepl_sequence_return_unused(void)
{
	ListCell   *cell;
	bool		waits = true;

	foreach(cell, to_return)
	{
		bool		is_asked = false;

		if (waits)
			waits = return_and_wait(lfirst_oid(cell));
		else
			(void) request_return(lfirst_oid(cell), &is_asked);
	}
	list_free(to_return);
	to_return = NIL;
}

/* ---- a session that waits for its setval() ---- */

typedef struct Setting
{
	Oid			relid;
	Ticket		ticket;
	bool		may_be_done;	/* later */
} Setting;

/*
 * The session gives up, or ends.  What has not left this node is not done any more: a while
 * later it would give numbers out once more that were drawn meanwhile.
 */
static void
withdraw(int code, Datum arg)
{
	Setting    *setting = (Setting *) DatumGetPointer(arg);
	MgSequenceSet *set = set_of(setting->relid);
	MgSequence *s;

	SpinLockAcquire(&set->mutex);
	s = find(set, setting->relid);
	if (s != NULL && s->answers == setting->ticket.answer)
	{
		setting->may_be_done = s->is_given_up = s->is_on_its_way;
		if (!s->is_on_its_way)
			put_answer(s, MG_ANSWER_FAILED);
	}
	SpinLockRelease(&set->mutex);
	ConditionVariableBroadcast(&mgrepl_sequences->answered);
}

static void
raise_unknown(const char *name)
{
	ereport(ERROR,
			(errcode(ERRCODE_TRANSACTION_RESOLUTION_UNKNOWN),
			 errmsg("it is not known whether sequence \"%s\" was set", name),
			 errdetail("The cluster may still set the sequence."),
			 errhint("Check the sequence before you repeat the call. Values allocated in the meantime would be allocated again."),
			 mgrepl_errfinal()));
}

static void
wait_or_withdraw(Setting *setting, TimestampTz *start, MgSequenceAnswer *what)
{
	PG_ENSURE_ERROR_CLEANUP(withdraw, PointerGetDatum(setting));
	{
		wait_for_answer(setting->relid, setting->ticket, start, what);
	}
	PG_END_ENSURE_ERROR_CLEANUP(withdraw, PointerGetDatum(setting));
}

static void
wait_until_set(Oid relid, Ticket ticket, TimestampTz *start, MgSequenceAnswer *what)
{
	MemoryContext caller = CurrentMemoryContext;
	Setting		setting = {.relid = relid,.ticket = ticket};
	char	   *name = get_rel_name(relid);

	PG_TRY();
	{
		wait_or_withdraw(&setting, start, what);
	}
	PG_CATCH();
	{
		/* Who has to make way is told to retry, and sets it again. */
		if (((volatile Setting *) &setting)->may_be_done && !mgrepl_bfabort_doomed())
		{
			MemoryContextSwitchTo(caller);
			FlushErrorState();
			raise_unknown(name);
		}
		PG_RE_THROW();
	}
	PG_END_TRY();
}

MgSequenceAnswer
mgrepl_sequence_ask(Oid relid, MgSequenceAsk ask, int64 value, uint8 how)
{
	TimestampTz start = GetCurrentTimestamp();
	MgSequenceAnswer answer = MG_ANSWER_FAILED;

	while (answer == MG_ANSWER_FAILED)
	{
		Ticket		ticket = {0};
		bool		asked;

		mgrepl_commit_require_ready();
		mgrepl_stall_guard_check_message();
		ConditionVariablePrepareToSleep(&mgrepl_sequences->answered);
		asked = put_question(relid, ask, value, how, &ticket);
		if (asked && ask == MG_ASK_SET)
			wait_until_set(relid, ticket, &start, &answer);
		else
			wait_for_answer(relid, ticket, &start, &answer);
		ConditionVariableCancelSleep();
		if (!asked)
			answer = MG_ANSWER_FAILED;
		if (answer == MG_ANSWER_UNKNOWN)
			raise_unknown(get_rel_name(relid));
		if (answer == MG_ANSWER_FAILED)
		{
			/* The sequencer has said why, if it is more than a moment. */
			mgrepl_sleep(1, MG_WAIT_SEQUENCE);
		}
	}
	return answer;
}

/* ---- a sequence's row ---- */

static Form_pg_sequence_data
row_in(Buffer buffer, HeapTupleData *tuple)
{
	Page		page = BufferGetPage(buffer);
	ItemId		item = PageGetItemId(page, FirstOffsetNumber);

	tuple->t_data = (HeapTupleHeader) PageGetItem(page, item);
	tuple->t_len = ItemIdGetLength(item);
	return (Form_pg_sequence_data) GETSTRUCT(tuple);
}

static void
read_row(Buffer buffer, int64 *last, bool *called)
{
	HeapTupleData tuple;
	Form_pg_sequence_data row;

	LockBuffer(buffer, BUFFER_LOCK_SHARE);
	row = row_in(buffer, &tuple);
	*last = row->last_value;
	*called = row->is_called;
	LockBuffer(buffer, BUFFER_LOCK_UNLOCK);
}

void
mgrepl_sequence_read(Relation rel, int64 *last, bool *called)
{
	Buffer		buffer = ReadBuffer(rel, 0);

	read_row(buffer, last, called);
	ReleaseBuffer(buffer);
}

/* Not flushed: the log of a majority holds the event, and a commit record that says that it is done comes behind this. */
static void
write_row(Relation rel, Buffer buffer, int64 last, bool called)
{
	HeapTupleData tuple;
	Form_pg_sequence_data row;

	LockBuffer(buffer, BUFFER_LOCK_EXCLUSIVE);
	row = row_in(buffer, &tuple);
	START_CRIT_SECTION();
	row->last_value = last;
	row->is_called = called;
	row->log_cnt = 0;
	MarkBufferDirty(buffer);
	if (RelationNeedsWAL(rel))
	{
		xl_seq_rec	record;
		XLogRecPtr	end;

		XLogBeginInsert();
		XLogRegisterBuffer(0, buffer, REGBUF_WILL_INIT);
		MgSequenceRecordFile(record, rel);
		XLogRegisterData((char *) &record, sizeof(record));
		XLogRegisterData((char *) tuple.t_data, tuple.t_len);
		end = XLogInsert(RM_SEQ_ID, XLOG_SEQ_LOG);
		PageSetLSN(BufferGetPage(buffer), end);
	}
	END_CRIT_SECTION();
	LockBuffer(buffer, BUFFER_LOCK_UNLOCK);
}

void
mgrepl_sequence_log_exactly(Relation rel)
{
	Buffer		buffer = ReadBuffer(rel, 0);
	int64		last;
	bool		called;

	read_row(buffer, &last, &called);
	write_row(rel, buffer, last, called);
	ReleaseBuffer(buffer);
}

/* NULL: there is no such sequence any longer, or it is none that the cluster shares. */
static Relation
open_shared(Oid relid)
{
	Relation	rel = OidIsValid(relid) ? RelationIdGetRelation(relid) : NULL;

	if (rel == NULL)
		return NULL;
	if (rel->rd_rel->relkind == RELKIND_SEQUENCE && rel->rd_rel->relpersistence == RELPERSISTENCE_PERMANENT)
		return rel;
	RelationClose(rel);
	return NULL;
}

/* ---- the event ---- */

void
mgrepl_sequence_encode(mg_buf *body, Relation rel, int64 last, bool called, bool ends_blocks)
{
	mg_buf_put_u8(body, (ends_blocks ? ENDS_BLOCKS : 0) | (called ? IS_CALLED : 0));
	mg_buf_put_text(body, get_namespace_name(RelationGetNamespace(rel)));
	mg_buf_put_text(body, RelationGetRelationName(rel));
	mg_buf_put_u64(body, (uint64) last);
}

/* What the present transaction of an applier writes at its turn. */
static struct
{
	LocalTransactionId lxid;	/* of another one: nothing */
	Relation	rel;
	Buffer		buffer;
	int64		last;
	uint8		flags;
	bool		keeps_own;		/* see pg/nontable/sequence_upgrade.c */
	MgAllocation allocation;
}			noted;

/* Is this node's position beyond the noted one? */
static bool
is_further_here(void)
{
	HeapTuple	tuple = SearchSysCache1(SEQRELID, ObjectIdGetDatum(RelationGetRelid(noted.rel)));
	bool		ascends;
	int64		last;
	bool		called;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for sequence %u", RelationGetRelid(noted.rel));
	ascends = ((Form_pg_sequence) GETSTRUCT(tuple))->seqincrement > 0;
	ReleaseSysCache(tuple);
	read_row(noted.buffer, &last, &called);
	return last == noted.last ? called : (last > noted.last) == ascends;
}

static void
write_noted(uint64 seqno)
{
	int64		before;
	bool		called;

	read_row(noted.buffer, &before, &called);
	if (!noted.keeps_own)
		write_row(noted.rel, noted.buffer, noted.last, (noted.flags & IS_CALLED) != 0);
	if (noted.flags & ENDS_BLOCKS)
		mgrepl_sequence_forget(RelationGetRelid(noted.rel));
	else if (noted.allocation.n_holders > 0)
		take_allocation(noted.rel, &noted.allocation, seqno);
	else
		note_other_node(RelationGetRelid(noted.rel), (uint64) noted.last - (uint64) before);
	ReleaseBuffer(noted.buffer);
	RelationClose(noted.rel);
	noted.lxid = InvalidLocalTransactionId;
}

void
mgrepl_sequence_apply(const mg_event *event, uint64 seqno)
{
	char		schema[NAMEDATALEN];
	char		name[NAMEDATALEN];
	mg_reader	r;
	Oid			namespace;

	mgrepl_sequence_at_turn(seqno);	/* if there is one before it, which no node of today sends */
	mg_reader_init(&r, event->body, event->len);
	if (event->type == MG_EVENT_MESSAGE)
		(void) mg_read_u8(&r);
	noted.flags = mg_read_u8(&r);
	mg_read_text(&r, schema, sizeof(schema));
	mg_read_text(&r, name, sizeof(name));
	noted.last = (int64) mg_read_u64(&r);
	noted.allocation.n_holders = 0;
	if (event->type == MG_EVENT_MESSAGE && !mgrepl_allocation_decode(&r, &noted.allocation))
		mgrepl_value_damaged("a block of sequence values");
	if (!mg_reader_done(&r) || (noted.flags & ~(ENDS_BLOCKS | IS_CALLED)) != 0)
		mgrepl_value_damaged("a sequence position");

	AcceptInvalidationMessages();
	namespace = get_namespace_oid(schema, true);
	noted.rel = open_shared(OidIsValid(namespace) ? get_relname_relid(name, namespace) : InvalidOid);

	/* Before its turn an earlier statement may still have to give it this name.  A draft has all that its origin had. */
	if (noted.rel == NULL && mgrepl_order_committed() + 1 != seqno && mgrepl_applier < MG_MONITOR_AHEAD)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("sequence \"%s.%s\" does not exist on this node yet", schema, name)));
	if (noted.rel == NULL)
		return;					/* a session of the other node has made it with mgrepl.replicate = off */
	noted.buffer = ReadBuffer(noted.rel, 0);
	noted.keeps_own = pg_atomic_read_u32(&mgrepl_shared->own_sequences) != 0 && is_further_here();
	noted.lxid = MgProcLxid(MyProc);
	if (MgFileIsNew(noted.rel))
		write_noted(seqno);
}

void
mgrepl_sequence_at_turn(uint64 seqno)
{
	if (noted.lxid == MgProcLxid(MyProc))
		write_noted(seqno);
}

/* ---- the sequencer: one question, one writeset ---- */

typedef struct MgOrdering
{
	MgSequenceSet *set;
	MgSequence *of;				/* NULL: nothing is being done */
	MgSequence	asked;			/* as it was when it was taken up */
	Relation	rel;			/* NULL: gone */
	Buffer		buffer;
	int64		last;			/* what the row will say */
	bool		called;
	MgNumbers	numbers;
	MgAllocation allocation;
	uint64		size;			/* how many values this node wants */
	uint64		winner;			/* the writeset that the attempt has lost against, or 0 */
	bool		has_won;
} MgOrdering;

static MgOrdering now;

void
mgrepl_sequence_serve_from(int procno)
{
	MgSequences *all = mgrepl_sequences;

	/* This process ends in the middle of a setval(), which may be in the order: the next one must not do it again. */
	if (procno < 0 && now.of != NULL && now.asked.ask == MG_ASK_SET)
		answer(now.set, now.of, MG_ANSWER_UNKNOWN);

	SpinLockAcquire(&all->mutex);
	if (mgrepl_database_number() == 0)
		all->sequencer = procno;
	SpinLockRelease(&all->mutex);

	/* What the one before had taken up and not answered. */
	for (int i = 0; procno >= 0 && i < MG_SEQUENCE_SETS * MG_SEQUENCE_WAYS; i++)
	{
		MgSequenceSet *set = &all->sets[i / MG_SEQUENCE_WAYS];

		if (*(volatile uint8 *) &set->of[i % MG_SEQUENCE_WAYS].ask != MG_ASK_NOTHING)
			(void) enqueue(set, &set->of[i % MG_SEQUENCE_WAYS]);
	}
}

/*
 * The numbers behind a row that says `last` and `called`, at most `size` of them,
 * and as the row will be behind them.  None: the sequence is at its end.
 */
static void
cut_block(const FormData_pg_sequence *def, int64 *last, bool *called, uint64 size, MgNumbers *numbers)
{
	bool		up = def->seqincrement > 0;
	uint64		step = up ? (uint64) def->seqincrement : -(uint64) def->seqincrement;
	uint64		room = up ? (uint64) def->seqmax - (uint64) *last : (uint64) *last - (uint64) def->seqmin;
	uint64		count;

	*numbers = (MgNumbers) {0};
	if (!*called)
		numbers->next = *last;
	else if (room >= step)
		numbers->next = (int64) ((uint64) *last + (uint64) def->seqincrement);
	else if (def->seqcycle)
		numbers->next = up ? def->seqmin : def->seqmax;
	else
		return;

	room = up ? (uint64) def->seqmax - (uint64) numbers->next : (uint64) numbers->next - (uint64) def->seqmin;
	count = room / step;		/* and one */
	numbers->left = Min(size, Max(1, count / (def->seqcycle ? MG_SEQUENCE_CYCLE_PART : MG_SEQUENCE_PART)));
	*last = (int64) ((uint64) numbers->next + (numbers->left - 1) * (uint64) def->seqincrement);
	*called = true;
}

static uint64
block_size(const MgSequence *s, const FormData_pg_sequence *def)
{
	int64		lasted = s->asked_us - s->since_us;
	int64		enough = Max(TOO_SOON_US, SELDOM_ROUNDS * s->round_us);
	int64		growth = s->round_us < PAUSE_US ? GROWTH_FAST : GROWTH_MAX;
	uint64		size = s->size;

	/* A node whose allocations take long must not have to ask often. */
	if (size <= 1 && (size == 0 || lasted > SELDOM_ROUNDS * s->round_us))
		size = 1;
	else if (lasted < enough)
		size = Max(size * Min(Max(2, enough / Max(lasted, 1)), growth), MG_BLOCK_FIRST);
	else if (lasted > LATE * enough)
		size /= 2;
	return Min(Max(size, (uint64) def->seqcache), MG_BLOCK_MAX);
}

static inline int64
last_number(const MgNumbers *numbers, int64 increment)
{
	return (int64) ((uint64) numbers->next + (numbers->left - 1) * (uint64) increment);
}

/*
 * Takes back those of this node's numbers that end where the row does, to the
 * end or until put_back.  False: there are none, or others behind them.
 */
static bool
take_back(const FormData_pg_sequence *def)
{
	MgSequence *s = now.of;
	MgNumbers	block = {0};
	MgNumbers	ahead = {0};
	int64		step = def->seqincrement;

	SpinLockAcquire(&now.set->mutex);
	if (s->file == now.rel->rd_rel->relfilenode && now.called)
	{
		ahead = s->ahead;
		if (ahead.left > 0 && ahead.holders <= 1 && last_number(&ahead, step) == now.last)
			s->ahead.left = 0;
		else
			ahead.left = 0;
		block = s->block;
		if (block.left > 0 && block.holders <= 1 &&
			last_number(&block, step) == (ahead.left > 0 ? (int64) ((uint64) ahead.next - (uint64) step) : now.last))
			s->block.left = 0;
		else
			block.left = 0;
	}
	SpinLockRelease(&now.set->mutex);

	now.numbers = block.left > 0 ? block : ahead;
	if (block.left > 0)
		now.numbers.left += ahead.left;
	if (now.numbers.left == 0)
		return false;

	/* The one before, or where there is none, the next one itself. */
	now.last = now.numbers.next;
	now.called = step > 0 ? (uint64) now.last - (uint64) def->seqmin >= (uint64) step : (uint64) def->seqmax - (uint64) now.last >= -(uint64) step;
	if (now.called)
		now.last = (int64) ((uint64) now.last - (uint64) step);
	return true;
}

/* The writeset that was first may be a setval(), and may have been applied already. */
static void
put_back(void)
{
	MgSequence *s = now.of;

	SpinLockAcquire(&now.set->mutex);
	if (s->file == now.rel->rd_rel->relfilenode && s->forgotten == now.asked.forgotten)
		*(s->block.left == 0 ? &s->block : &s->ahead) = now.numbers;
	SpinLockRelease(&now.set->mutex);
}

/*
 * Divides the block among the holders.  If it is too small for that, only the first "n_waiting"
 * get a part: for the others, a single value would look like the answer to a request for one.
 */
static void
divide_block(int64 increment, uint8 n_waiting)
{
	MgAllocation *allocation = &now.allocation;

	if (now.numbers.left / allocation->n_holders < 2)
		allocation->n_holders = (uint8) Min(n_waiting, now.numbers.left);
	allocation->first = now.numbers.next;
	allocation->increment = increment;
	allocation->count = now.numbers.left / allocation->n_holders;
	now.numbers.left = allocation->count * allocation->n_holders;
	now.last = last_number(&now.numbers, increment);
	now.numbers = mgrepl_allocation_part(allocation, now.asked.token);
}

/* Returns the size of the next block if it begins with one of the first values, and otherwise 0. */
static uint64
size_of_first_block(const FormData_pg_sequence *def)
{
	int64		last = now.last;
	bool		called = now.called;
	MgNumbers	next;
	uint64		size;

	cut_block(def, &last, &called, 1, &next);

	/* Read the entry itself, because a setval() can have been applied since it was copied. */
	SpinLockAcquire(&now.set->mutex);
	if (def->seqcache > 1)
		mgrepl_first_end(now.of);
	size = def->seqcache > 1 ? 0 : mgrepl_first_block_size(now.of, now.rel->rd_rel->relfilenode, next.next);
	SpinLockRelease(&now.set->mutex);
	return size;
}

/*
 * Cuts the next block for the nodes in the queue and for this one.  Returns false if the sequence
 * is at its end, or if no node wants values.
 */
static bool
allocate(const FormData_pg_sequence *def)
{
	MgAllocation *allocation = &now.allocation;
	bool		is_ordered = now.asked.wants_order;
	uint64		size = mgrepl_sequence_queue_add_holders(now.asked.relid, allocation);
	uint64		first_size = size_of_first_block(def);
	uint8		n_waiting;

	if (now.asked.ask != MG_ASK_FOR_OTHERS)
	{
		now.size = now.asked.ask == MG_ASK_ONE ? 1 : first_size > 0 ? first_size : block_size(&now.asked, def);
		size = Max(size, now.size);
		if (is_ordered || allocation->n_holders > 0)
			mgrepl_allocation_add_holder(allocation, now.asked.token);
	}
	if (size == 0)
		return false;
	n_waiting = allocation->n_holders;
	if (is_ordered && size > 1 && first_size == 0)
		mgrepl_share_choose_holders(&now.asked, mgrepl_now_us(), allocation);
	cut_block(def, &now.last, &now.called, size * Max(allocation->n_holders, 1), &now.numbers);
	if (now.numbers.left == 0)
		return false;
	if (n_waiting > 0)
		divide_block(def->seqincrement, n_waiting);
	return true;
}

/* What the row shall say and which numbers that gives.  False: nothing is to be changed. */
static bool
decide(const FormData_pg_sequence *def)
{
	read_row(now.buffer, &now.last, &now.called);
	now.allocation.n_holders = 0;
	if (now.asked.ask == MG_ASK_SETTLE)
		return take_back(def);
	if (now.asked.set_how & MG_SET_AS_HERE)
	{
		now.numbers.left = 0;
		return true;
	}
	if (now.asked.ask == MG_ASK_SET)
	{
		int64		own = now.asked.set_value + ((now.asked.set_how & MG_SET_ONE_BACK) ? def->seqincrement : 0);

		/* No block yet: the row is to say on every node what was set. */
		now.numbers.left = 0;
		if ((now.asked.set_how & MG_SET_FORWARD) && (def->seqincrement > 0 ? now.last > own : now.last < own))
			return true;
		now.last = now.asked.set_value;
		now.called = (now.asked.set_how & MG_SET_CALLED) != 0;
		return true;
	}
	mgrepl_sequence_queue_discard(now.asked.relid, now.rel->rd_rel->relfilenode);
	return allocate(def);
}

/*
 * Returns true if the question needs no writeset any more, because another node's allocation has
 * answered it, or its setval() was canceled.
 */
static bool
is_obsolete(void)
{
	const MgSequence *s = now.of;
	bool		obsolete;

	if (s == NULL)
		return false;
	SpinLockAcquire(&now.set->mutex);
	obsolete = s->is_given_up ||
		(s->ask == MG_ASK_BLOCK && s->since_us > s->asked_us) ||
		(s->ask == MG_ASK_ONE && s->wanted_us == s->asked_us);
	SpinLockRelease(&now.set->mutex);
	return obsolete;
}

/* Everything up to the writeset's last_seen is committed here. */
static bool
prepare(MgMessage *message)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */
	HeapTuple	tuple;
	Form_pg_sequence def;
	bool		changes;

	if (is_obsolete())
		return false;
	AcceptInvalidationMessages();
	now.rel = open_shared(now.asked.relid);
	tuple = now.rel != NULL ? SearchSysCache1(SEQRELID, ObjectIdGetDatum(now.asked.relid)) : NULL;
	if (!HeapTupleIsValid(tuple))
		return false;
	def = (Form_pg_sequence) GETSTRUCT(tuple);
	now.buffer = ReadBuffer(now.rel, 0);
	now.asked.increment = def->seqincrement;
	changes = decide(def);
	ReleaseSysCache(tuple);
	if (!changes)
		return false;
	mg_buf_reset(&body);
	message->type = now.allocation.n_holders > 0 ? MG_EVENT_MESSAGE : MG_EVENT_SEQUENCE;
	if (now.allocation.n_holders > 0)
		mg_buf_put_u8(&body, MG_MESSAGE_ALLOCATION);
	mgrepl_sequence_encode(&body, now.rel, now.last, now.called, now.asked.ask == MG_ASK_SET);
	if (now.allocation.n_holders > 0)
		mgrepl_allocation_encode(&body, &now.allocation);
	message->body = body.data;
	message->len = (uint32) body.len;
	message->n_keys = keys_of(now.asked.relid, MG_KEY_NO_KEY_UPDATE, message->keys);
	if (now.asked.ask == MG_ASK_SET && (now.asked.set_how & MG_SET_AS_HERE) == 0)
		message->keys[message->n_keys++] = mg_guard_enforce_key(MG_GUARD_SEQUENCES);
	return true;
}

static void
install_block(uint64 seqno)
{
	MgSequenceSet *set = set_of(now.asked.relid);
	MgSequence *s;

	SpinLockAcquire(&set->mutex);
	s = find(set, now.asked.relid);
	if (s != NULL)
	{
		if (now.asked.ask == MG_ASK_SET)
		{
			memset(s->peers, 0, sizeof(s->peers));
			mgrepl_first_reset(s);
		}
		add_asked_block(s, &now.asked, now.rel->rd_rel->relfilenode, now.asked.increment, now.numbers, seqno);
		if (now.allocation.n_holders > 0 && now.allocation.holders[0] != s->token)
			mgrepl_share_note_peer(s, now.allocation.holders[0], s->since_us);
	}
	SpinLockRelease(&set->mutex);
	mgrepl_sequence_queue_remove(&now.allocation, seqno);
	if (now.asked.ask == MG_ASK_SET)
		mgrepl_sequence_queue_discard(now.asked.relid, InvalidOid);
}

static void
at_turn(mg_seqno seqno)
{
	write_row(now.rel, now.buffer, now.last, now.called);
	if (now.asked.ask == MG_ASK_FOR_OTHERS || (now.allocation.n_holders > 0 && now.numbers.left == 0))
		take_allocation(now.rel, &now.allocation, seqno);
	else if (now.asked.ask != MG_ASK_SETTLE)
		install_block(seqno);
}

/*
 * Reserves the sequence's key if the queue cannot help, so that the next attempt wins.  It does not
 * wait for another node's reservation, because the sequencer has other sequences to serve.
 */
static bool
reserve_if_starved(void)
{
	Relation	rel;
	mg_key		key;

	if (now.asked.losses < (now.asked.ask == MG_ASK_SET ? 1 : LOSSES_MAX) || is_obsolete())
		return false;
	rel = open_shared(now.asked.relid);
	if (rel == NULL)
		return false;
	key = key_of(now.asked.relid, MG_KEY_NO_KEY_UPDATE);
	RelationClose(rel);
	return mgrepl_reservation_lock(&key, 1, false);
}

static void
note_queued(void)
{
	SpinLockAcquire(&now.set->mutex);
	now.of->is_queued = true;
	SpinLockRelease(&now.set->mutex);
}

/* After a lost allocation: joins the queue, unless the winner has given this node a part. */
static void
join_queue(void)
{
	mgrepl_reserved_wait_winner(now.winner);
	if (now.asked.is_queued || is_obsolete())
		return;
	mgrepl_sequence_queue_join(now.rel, now.asked.token, now.size, note_queued);
}

/* In a transaction of its own.  False: another node was first. */
static bool
order(MgSequenceAnswer *what)
{
	static const MgFate sets = {"done", "The cluster may still set the sequence."};
	MgMessage	message = {.type = MG_EVENT_SEQUENCE,.prepare = prepare,.at_turn = at_turn,.fate = now.asked.ask == MG_ASK_SET ? &sets : NULL};
	bool		is_optional = now.asked.ask == MG_ASK_SETTLE || now.asked.ask == MG_ASK_FOR_OTHERS;

	now.rel = NULL;
	now.buffer = InvalidBuffer;
	now.has_won = false;
	StartTransactionCommand();
	message.releases = !is_optional && reserve_if_starved();
	now.has_won = mgrepl_commit_message(&message) != 0;
	now.winner = message.winner;
	mgrepl_reservation_release();	/* if nothing was sent */
	*what = now.has_won || is_optional || is_obsolete() ? MG_ANSWER_DONE : MG_ANSWER_EXHAUSTED;
	if (message.lost && now.asked.ask == MG_ASK_SETTLE)
		put_back();
	if (BufferIsValid(now.buffer))
		ReleaseBuffer(now.buffer);
	if (now.winner != 0)
		ereport(DEBUG1,
				(errmsg_internal("mgrepl: attempt %u to change sequence \"%s\" has lost",
								 now.asked.losses + 1, RelationGetRelationName(now.rel))));
	if (now.winner != 0 && (now.asked.ask == MG_ASK_BLOCK || now.asked.ask == MG_ASK_ONE))
		join_queue();
	if (now.rel != NULL)
		RelationClose(now.rel);
	CommitTransactionCommand();

	/* The queue is left to the winner. */
	return !message.lost || now.asked.ask == MG_ASK_FOR_OTHERS;
}

/* An error is said and leads to another try, by who asks: this node may be on its way out of the cluster. */
static bool
try_to_order(MgSequenceAnswer *what)
{
	MemoryContext caller = CurrentMemoryContext;
	volatile bool decided = true;

	PG_TRY();
	{
		decided = order(what);
	}
	PG_CATCH();
	{
		ErrorData  *error;

		MemoryContextSwitchTo(caller);
		error = CopyErrorData();
		FlushErrorState();
		AbortCurrentTransaction();
		MemoryContextSwitchTo(caller);
		ereport(LOG,
				(errmsg("mgrepl: could not allocate values for sequence %u: %s", now.asked.relid, error->message)));
		if (*what != MG_ANSWER_DONE)
			*what = error->sqlerrcode == ERRCODE_TRANSACTION_RESOLUTION_UNKNOWN ? MG_ANSWER_UNKNOWN : MG_ANSWER_FAILED;
		FreeErrorData(error);
	}
	PG_END_TRY();
	return decided;
}

bool
mgrepl_sequence_publish(Oid relid)
{
	MgSequenceAnswer what = MG_ANSWER_FAILED;

	now.asked = (MgSequence) {.relid = relid,.ask = MG_ASK_SET,.set_how = MG_SET_AS_HERE};

	/* EXHAUSTED: the sequence was dropped, or it is not replicated. */
	return try_to_order(&what) && (what == MG_ANSWER_DONE || what == MG_ANSWER_EXHAUSTED);
}

/* Another node was first.  False: nobody wants it any more. */
static bool
leave_for_later(void)
{
	bool		is_wanted;

	SpinLockAcquire(&now.set->mutex);
	is_wanted = !now.of->is_given_up;
	now.of->is_on_its_way = !is_wanted;
	now.of->meets_reservation = now.winner == 0;
	if (now.winner != 0)
		now.of->losses++;
	SpinLockRelease(&now.set->mutex);
	return is_wanted;
}

/*
 * Answers a question whose writeset has passed, and goes on with the nodes that have joined the
 * queue meanwhile, because that writeset makes their next attempt lose.  The entry is not idle in
 * between, so mgrepl_sequence_settle() waits for this allocation, too.
 */
static void
answer_and_serve_queue(void)
{
	MgAllocation waiting = {0};
	bool		serves = now.asked.ask != MG_ASK_SETTLE && now.asked.ask != MG_ASK_FOR_OTHERS &&
		mgrepl_sequence_queue_add_holders(now.asked.relid, &waiting) > 0;

	SpinLockAcquire(&now.set->mutex);
	put_answer(now.of, MG_ANSWER_DONE);
	if (serves)
		now.of->ask = MG_ASK_FOR_OTHERS;
	SpinLockRelease(&now.set->mutex);
	ConditionVariableBroadcast(&mgrepl_sequences->answered);
	if (serves)
		(void) enqueue(now.set, now.of);
}

/*
 * With the mutex of the ring.  Removes the first sequence of this database; -1: none.  The place of a
 * sequence passes to another only while it asks nothing, and the next question enqueues it again.
 */
static int
dequeue(uint32 database)
{
	MgSequences *all = mgrepl_sequences;

	for (uint32 i = all->head; i != all->tail; i++)
	{
		int			at = all->asked[i % lengthof(all->asked)];

		if (*(volatile uint32 *) &all->sets[at / MG_SEQUENCE_WAYS].of[at % MG_SEQUENCE_WAYS].database != database)
			continue;
		all->asked[i % lengthof(all->asked)] = all->asked[all->head % lengthof(all->asked)];
		all->head++;
		all->is_asked[at] = false;
		return at;
	}
	return -1;
}

bool
mgrepl_sequence_serve(bool *conflict)
{
	MgSequences *all = mgrepl_sequences;
	MgSequence *s;
	MgSequenceAnswer what = MG_ANSWER_FAILED;
	bool		decided;
	uint32		database = mgrepl_database_number();
	int			at;

	SpinLockAcquire(&all->mutex);
	at = dequeue(database);
	SpinLockRelease(&all->mutex);
	if (at < 0)
		return false;

	now.set = &all->sets[at / MG_SEQUENCE_WAYS];
	s = &now.set->of[at % MG_SEQUENCE_WAYS];
	SpinLockAcquire(&now.set->mutex);
	if (s->database == database)
		s->is_on_its_way = s->ask != MG_ASK_NOTHING;
	now.asked = *s;
	SpinLockRelease(&now.set->mutex);
	if (now.asked.ask == MG_ASK_NOTHING || now.asked.database != database)
		return true;

	now.of = s;
	decided = try_to_order(&what);
	*conflict = !decided && leave_for_later();
	if (*conflict)
		(void) enqueue(now.set, s);
	else if (now.has_won)
		answer_and_serve_queue();
	else
		answer(now.set, s, decided ? what : MG_ANSWER_FAILED);
	now.of = NULL;
	return true;
}
