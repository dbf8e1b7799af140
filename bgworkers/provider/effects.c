/*
 * bgworkers/provider/effects.c - what the core wants to have done: frames, log, verdicts,
 * deliveries into the ring, outcomes of writesets that could not be applied.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "common/hashfn.h"
#include "utils/memutils.h"

#include "bgworkers/provider/ahead.h"
#include "bgworkers/provider/causes.h"
#include "bgworkers/provider/direct.h"
#include "bgworkers/provider/hold.h"
#include "bgworkers/provider/kept.h"
#include "bgworkers/provider/locks.h"
#include "bgworkers/provider/provider_int.h"
#include "bgworkers/provider/volumes.h"
#include "host/log/aside.h"
#include "host/log/home.h"
#include "host/os/statefile.h"
#include "pg/conflict/conflict_log.h"
#include "pg/conflict/trials.h"
#include "pg/identity/log_volume.h"
#include "pg/node/counters.h"
#include "pg/node/order.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/node/slot.h"
#include "pg/shortcut/recent_writes.h"
#include "pg/sst/newcomer.h"
#include "pg/util/guc.h"

#define LINES_KEPT			16

/* So many seqnos, or so long, with nothing to commit in any of them. */
#define POSITION_LAG_MAX	4096
#define POSITION_LAG_US		INT64CONST(10000000)

/* ------------------------------------------------------------------- effects */

/*
 * A node that is out tries to join each second, and each attempt says the same few
 * lines: the log has them once a minute.  Whatever is new is told at once.
 */
static bool
was_told_lately(const char *line)
{
	static struct
	{
		uint32		hash;
		int64		at;
	}			told[LINES_KEPT];
	static int	next = 0;
	uint32		hash = hash_bytes((const unsigned char *) line, (int) strlen(line));

	if (mgrepl_me.rejoin_at == 0)
	{
		memset(told, 0, sizeof(told));
		return false;
	}
	for (int i = 0; i < LINES_KEPT; i++)
		if (told[i].hash == hash && told[i].at != 0 && mgrepl_me.now - told[i].at < TELL_AGAIN_US)
			return true;
	told[next].hash = hash;
	told[next].at = mgrepl_me.now;
	next = (next + 1) % LINES_KEPT;
	return false;
}

static void
add_pending(const mg_effect *e)
{
	MgOrderEntry *entry;

	if (mgrepl_me.n_pending == mgrepl_me.cap_pending)
	{
		mgrepl_me.cap_pending = mgrepl_me.cap_pending ? mgrepl_me.cap_pending * 2 : 1024;
		mgrepl_me.pending = mgrepl_me.pending ? repalloc_huge(mgrepl_me.pending, mgrepl_me.cap_pending * sizeof(MgOrderEntry)) :
			MemoryContextAllocHuge(TopMemoryContext, mgrepl_me.cap_pending * sizeof(MgOrderEntry));
	}
	entry = &mgrepl_me.pending[mgrepl_me.n_pending++];
	memset(entry, 0, sizeof(*entry));
	entry->seqno = e->seqno;
	entry->depends = e->depends;
	entry->database = e->database;
	entry->epoch = e->epoch;
	entry->origin = e->member;
	mgrepl_conflict_note_origin(e->seqno, e->member);
	entry->owner = -1;
	entry->kind = e->kind == MG_DELIVER_LOCAL ? MG_ORDER_LOCAL :
		e->kind == MG_DELIVER_REMOTE ? MG_ORDER_REMOTE : MG_ORDER_SKIP;
	entry->slot = e->slot >= 0 ? (uint32) e->slot : 0;
	if (e->draft != 0)
		mgrepl_ahead_ordered(e->member, e->draft, e->kind == MG_DELIVER_REMOTE ? e->seqno : 0);
	if (e->kind == MG_DELIVER_OUTCOME)
	{
		/* They are decided one by one, but who catches up gets them all at once; no more than entries that wait for a commit. */
		if (mgrepl_me.n_outcomes == mgrepl_me.cap_outcomes)
		{
			mgrepl_me.cap_outcomes = mgrepl_me.cap_outcomes ? mgrepl_me.cap_outcomes * 2 : 64;
			mgrepl_me.outcomes = mgrepl_me.outcomes ? repalloc_huge(mgrepl_me.outcomes, mgrepl_me.cap_outcomes * sizeof(Outcome)) :
				MemoryContextAllocHuge(TopMemoryContext, mgrepl_me.cap_outcomes * sizeof(Outcome));
		}
		mgrepl_me.outcomes[mgrepl_me.n_outcomes++] = (Outcome) {.at = e->seqno,.about = e->about,.aside = e->aside,.lost = e->lost};
	}
	if (e->kind == MG_DELIVER_LOCAL)
	{
		MgSlot	   *slot = mgrepl_slot(entry->slot);

		slot->seqno = e->seqno;
		slot->verdict = e->verdict;
		slot->verdict_us = mgrepl_me.now;
		entry->owner = (int) entry->slot;
		entry->hold = slot->trial_ms != 0 ? MG_ORDER_HELD : MG_ORDER_NOT_HELD;
	}
}

/* How far things are that committed transactions may wait for. */
void
mgrepl_provider_publish_reached(void)
{
	mgrepl_order_set_reached(MG_REACHED_FLUSHED_HERE, mg_log_flushed(mgrepl_me.log));
	mgrepl_order_set_reached(MG_REACHED_FLUSHED_EVERYWHERE, mg_node_flushed_everywhere(mgrepl_me.node));
	mgrepl_order_set_reached(MG_REACHED_APPLIED_EVERYWHERE, mg_node_applied(mgrepl_me.node));
}

/* Has this node set just this entry aside before it crashed?  Rare: nothing above kept_last is asked for. */
static bool
was_kept(mg_seqno seqno)
{
	mg_log_place place;
	uint64		len;
	char	   *bytes;
	bool		kept;

	if (mg_log_find(mgrepl_me.log, seqno, &place) != MG_OK)
		return false;
	len = Max(place.len, 1);
	bytes = mg_long.alloc(len, true);
	kept = mg_log_read(mgrepl_me.log, seqno, &place, bytes) == MG_OK && mg_aside_has(mgrepl_gcache_dir, seqno, bytes, place.len);
	(void) mg_long.cut(bytes, len, 0);
	return kept;
}

/* False if it is being committed at this moment; *late if it is committed here. */
static bool
set_aside(mg_seqno seqno, bool *late)
{
	*late = false;
	if (mgrepl_me.first_pending < mgrepl_me.n_pending && seqno >= mgrepl_me.pending[mgrepl_me.first_pending].seqno)
	{
		mgrepl_me.pending[mgrepl_me.first_pending + (seqno - mgrepl_me.pending[mgrepl_me.first_pending].seqno)].aside = true;
		return true;
	}
	switch (mgrepl_order_set_aside(seqno))
	{
		case MG_ASIDE_SET:
			return true;
		case MG_ASIDE_COMMITS:
			return false;
		case MG_ASIDE_TOO_LATE:
			*late = !was_kept(seqno);
			return true;
	}
	return true;
}

void
mgrepl_provider_tell_difference(void)
{
	mg_input	in = mgrepl_provider_input(MG_IN_DIFFERS);

	mgrepl_me.differs_told = true;
	in.text = mgrepl_shared->apply_error;
	mgrepl_provider_step(&in);
}

/* Carries out what has come out of the order about writesets that could not be applied. */
void
mgrepl_provider_settle_outcomes(void)
{
	uint32_t	n = 0;

	for (; n < mgrepl_me.n_outcomes; n++)
	{
		const Outcome *o = &mgrepl_me.outcomes[n];
		bool		late = false;
		mg_input	in = mgrepl_provider_input(MG_IN_SETTLED);
		char		why[MG_REASON_BYTES_MAX];

		if (o->aside && !o->lost && !set_aside(o->about, &late))
			break;
		if (o->lost && pg_atomic_read_u64(&mgrepl_shared->apply_stuck) == o->about && !o->aside)
			strlcpy(why, mgrepl_shared->apply_trouble, sizeof(why));
		else
			snprintf(why, sizeof(why), o->aside ? "writeset %llu was applied here, but skipped by the other members" :
					 "writeset %llu was not applied here", (unsigned long long) o->about);
		if (o->lost || late)
		{
			if (o->aside)
				mgrepl_kept_record(o->about, o->about);
			mgrepl_provider_permit_rebuild(why);
			mgrepl_provider_mark_as_different(o->about, why);
			mgrepl_provider_tell_difference();
		}
		else if (o->aside)
		{
			mgrepl_count(MG_COUNTER_SET_ASIDE, 1);
			pg_atomic_write_u64(&mgrepl_shared->counters[MG_COUNTER_SET_ASIDE_LAST], o->about);
		}
		in.seqno = o->at;
		mgrepl_provider_step(&in);
		mgrepl_me.replica.again = true;
	}
	if (n > 0)
		memmove(mgrepl_me.outcomes, mgrepl_me.outcomes + n, (mgrepl_me.n_outcomes - n) * sizeof(Outcome));
	mgrepl_me.n_outcomes -= n;
}

/*
 * PostgreSQL keeps the data's position in commit records (pg/node/position.h).  What has
 * nothing to commit has none: locks in the cluster, losers of certification.  Many of
 * these in a row would leave the position so far behind that a server that starts again
 * cannot go on from its log.  So now and then an applier commits such a place, too.  When
 * the server goes down there may be no applier any more; the provider settles the position
 * at its end, if nothing waits for one.
 */
static void
follow_position(MgOrderEntry *entry)
{
	if (entry->kind == MG_ORDER_SKIP && !mgrepl_provider_shutdown_asked &&
		(entry->seqno - mgrepl_me.position_at >= POSITION_LAG_MAX || mgrepl_me.now - mgrepl_me.position_us >= POSITION_LAG_US))
	{
		entry->kind = MG_ORDER_REMOTE;
		entry->empty = true;
	}
}

/* What is in the log by now goes into the ring, as far as there is room. */
void
mgrepl_provider_publish_pending(void)
{
	bool		any = false;

	while (mgrepl_me.first_pending < mgrepl_me.n_pending)
	{
		MgOrderEntry *entry = &mgrepl_me.pending[mgrepl_me.first_pending];

		if (mgrepl_me.n_outcomes > 0 && entry->seqno >= mgrepl_me.outcomes[0].at)
			break;

		/* Once per epoch: before anybody can commit what is of it, and when all outcomes before it are carried out. */
		if (entry->epoch > mgrepl_me.data_epoch)
		{
			mgrepl_position_note_epoch(&mgrepl_me.position.uuid, entry->epoch);
			mgrepl_me.data_epoch = entry->epoch;
		}
		follow_position(entry);
		if (entry->kind != MG_ORDER_SKIP && !entry->empty &&
			mg_log_find(mgrepl_me.log, entry->seqno, &entry->place) != MG_OK)
			elog(PANIC, "mgrepl: delivered seqno %llu is not in the log", (unsigned long long) entry->seqno);
		if (entry->kind == MG_ORDER_REMOTE && !entry->empty && entry->seqno <= mgrepl_me.kept_last)
			entry->aside = entry->aside || was_kept(entry->seqno);
		if (!mgrepl_ahead_publish(entry))
			break;
		if (entry->kind != MG_ORDER_SKIP)
		{
			mgrepl_me.position_at = entry->seqno;
			mgrepl_me.position_us = mgrepl_me.now;
		}
		if (entry->kind == MG_ORDER_REMOTE)
			mgrepl_count(MG_COUNTER_RECEIVED_BYTES, entry->place.len);
		if (entry->hold == MG_ORDER_HELD)
			mgrepl_hold_begin(entry->seqno);
		if (entry->kind == MG_ORDER_LOCAL)
		{
			/* The place before the verdict: a backend that gives up must find its entry. */
			if (!mgrepl_slot_shift_from(mgrepl_slot(entry->slot), MG_TRX_SENT, MG_TRX_PASS))
			{
				/* Its session does not wait for it: an applier commits it. */
				(void) mgrepl_slot_shift(mgrepl_slot(entry->slot), MG_TRX_PASS);
				mgrepl_order_replay(entry->seqno);
			}
		}
		mgrepl_me.first_pending++;
		any = true;
	}
	if (mgrepl_me.first_pending == mgrepl_me.n_pending)
		mgrepl_me.first_pending = mgrepl_me.n_pending = 0;
	if (any)
		mgrepl_order_wake();
}

/*
 * The others are ready for a large writeset.  If its session has given it up, its
 * locks are gone, and what followed them may have been sent already: then it is not
 * sent at all.
 */
static void
draft_shown(uint32 slot_no)
{
	bool		waits = mgrepl_slot_state(mgrepl_slot(slot_no)) == MG_TRX_SENT;
	mg_input	in = mgrepl_provider_input(waits ? MG_IN_SUBMIT_GO : MG_IN_SUBMIT_VOID);

	in.slot = (int32) slot_no;
	mgrepl_provider_step(&in);
	mgrepl_me.replica.again = true;
}

/*
 * A draft is shown to the others for as long as they need.  It is withdrawn if its session
 * gives it up meanwhile, or if it must yield (pg/conflict/trials.h).
 */
void
mgrepl_provider_withdraw_drafts(void)
{
	mg_input	in = mgrepl_provider_input(MG_IN_SUBMIT_VOID);

	(void) pg_atomic_exchange_u32(&mgrepl_shared->some_yield, 0);
	for (uint32 i = 0; i < mgrepl_shared->n_slots; i++)
	{
		MgSlot	   *slot = mgrepl_slot(i);
		mg_trx_state state = mgrepl_slot_state(slot);
		uint64		yields;

		if ((state != MG_TRX_ABANDONED && state != MG_TRX_SENT) || !slot->picked)
			continue;
		in.slot = (int32) i;
		yields = pg_atomic_exchange_u64(&slot->yields, 0);
		in.up = slot->cost_ms != 0 && (yields & ~MG_YIELD_BY_ORDERING) == slot->trx_id;
		in.type = in.up && (yields & MG_YIELD_BY_ORDERING) != 0 ? MG_IN_SUBMIT_GO : MG_IN_SUBMIT_VOID;
		if (in.up || (state == MG_TRX_ABANDONED && (slot->in_file || slot->cost_ms != 0)))
			mgrepl_provider_step(&in);
	}
}

static void
take_draft(const mg_effect *e, const char *bytes)
{
	MgDraftPiece piece = {.member = e->member,.peer = e->peer,.number = e->seqno,.offset = e->offset,.total = e->total,
		.is_open = e->is_open,.is_short = e->ok,.bytes = bytes,.len = e->len};

	mgrepl_ahead_take(&piece);
}

static void
was_refused(const mg_effect *e, const char *text)
{
	MgSlot	   *slot = mgrepl_slot(e->slot);
	const mg_view *view = mg_node_view(mgrepl_me.node);
	int			m = mg_view_find(view, e->member);

	mgrepl_provider_spool_forget(e->slot);
	strlcpy(slot->reason, text, sizeof(slot->reason));
	slot->unsent = e->unsent;
	if (m >= 0 || e->member == 0)
		strlcpy(slot->refused_by, m >= 0 ? view->members[m].name : "", sizeof(slot->refused_by));
	else
		snprintf(slot->refused_by, sizeof(slot->refused_by), "member %u", e->member);
	mgrepl_provider_slot_finish(e->slot, MG_TRX_REFUSE);
}

/*
 * The data stands behind what had nothing to commit as well: views, locks in the cluster,
 * losers of certification.  A node that has left says so: else it would ask for all since
 * the last commit when it comes back, and the log of who leads then may begin later.
 * A node that differs stays before the outcome that says so: a start reads it again.
 */
void
mgrepl_provider_settle_position(void)
{
	if (pg_atomic_read_u64(&mgrepl_shared->apply_failed) == 0 &&
		mgrepl_provider_ring_is_drained() && mgrepl_position_now() < mgrepl_order_committed())
		mgrepl_position_advance(mgrepl_order_committed());
}

/* ---- what other members have reserved, for those who wait for it ---- */

static int
compare_reserved(const void *a, const void *b)
{
	mg_key		x = ((const mg_cert_reserved *) a)->key;
	mg_key		y = ((const mg_cert_reserved *) b)->key;

	return (x > y) - (x < y);
}

/* Before verdicts are told: a session that has lost against a reservation finds it in the list, or it has ended. */
static void
publish_reserved(void)
{
	static mg_cert_reserved now[MGREPL_RESERVED_MAX];
	const mg_cert *cert = mg_node_cert(mgrepl_me.node);
	MgReservations *shared = &mgrepl_shared->reservations;
	uint64		committed = mgrepl_order_committed();
	size_t		all;
	size_t		n;
	uint32		kept = 0;

	if (mg_cert_reserved_mark(cert) == mgrepl_me.reserved_mark && (mgrepl_me.reserved_until == 0 || committed < mgrepl_me.reserved_until))
		return;
	mgrepl_me.reserved_mark = mg_cert_reserved_mark(cert);
	mgrepl_me.reserved_until = 0;
	all = mg_cert_list_reserved(cert, mg_node_self(mgrepl_me.node), now, MGREPL_RESERVED_MAX);
	n = Min(all, MGREPL_RESERVED_MAX);
	qsort(now, n, sizeof(now[0]), compare_reserved);

	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	for (uint32 i = 0; i < pg_atomic_read_u32(&shared->n); i++)
	{
		MgReserved	r = shared->list[i];

		/* A released key stays until its statement is committed here, unless it is reserved again. */
		if (r.until == 0 && bsearch(&r.by, now, n, sizeof(now[0]), compare_reserved) == NULL)
			r.until = mg_cert_last(cert);
		if (r.until == 0 || r.until <= committed)
			continue;
		mgrepl_me.reserved_until = Max(mgrepl_me.reserved_until, r.until);
		shared->list[kept++] = r;
	}
	for (size_t i = 0; i < n && kept < MGREPL_RESERVED_MAX; i++)
		shared->list[kept++] = (MgReserved) {.by = now[i]};
	shared->more = all > n || kept == MGREPL_RESERVED_MAX;
	pg_atomic_write_u32(&shared->n, kept);
	LWLockRelease(mgrepl_shared->status_lock);
	ConditionVariableBroadcast(&shared->changed);
}

/* The provider's part of an effect: the replica has done, or does, the rest. */
bool
mgrepl_provider_on_effect(void *arg, const mg_effect *e, const char *text, const char *hint)
{
	MgSlot	   *slot;

	switch (e->type)
	{
		case MG_FX_NONE:
		case MG_FX_CONNECT:
		case MG_FX_DISCONNECT:
		case MG_FX_SEND:
		case MG_FX_BODY:
		case MG_FX_FLUSH:
		case MG_FX_TRUNCATE:
		case MG_FX_READ_LOG:
			break;
		case MG_FX_APPEND:
			mgrepl_log_volume_claim();
			if (e->offset == 0)
				mgrepl_recent_writes_append(e->seqno, text, e->len);
			break;
		case MG_FX_SAVE:
			if (mg_node_self(mgrepl_me.node) != 0)
				mgrepl_log_volume_claim();
			mgrepl_provider_record_branch();
			if (mg_node_identity_loss(mgrepl_me.node) != NULL)
				mgrepl_identity_record_loss(mg_node_identity_loss(mgrepl_me.node));
			break;
		case MG_FX_RESET_LOG:
			mgrepl_provider_settle_position();	/* what a crash took back would be in no log */
			XLogFlush(mgrepl_position_wal_end());
			mgrepl_me.put_back = false;	/* the log begins where the data ends */
			break;
		case MG_FX_DELIVER:
			add_pending(e);
			break;
		case MG_FX_VERDICT:
			publish_reserved();
			slot = mgrepl_slot(e->slot);
			slot->verdict = e->verdict;
			slot->seqno = e->seqno;
			slot->against = e->against;
			mgrepl_conflict_note_key(e->slot, e->about);
			slot->verdict_us = mgrepl_me.now;
			mgrepl_provider_slot_finish(e->slot, e->verdict == MG_VERDICT_PASS ? MG_TRX_PASS : MG_TRX_FAIL);
			break;
		case MG_FX_UNKNOWN:
			mgrepl_provider_spool_forget(e->slot);
			mgrepl_provider_slot_finish(e->slot, MG_TRX_LOSE);
			break;
		case MG_FX_REFUSED:
			if (e->slot >= 0)
				was_refused(e, text);
			break;
		case MG_FX_SHOWN:
			draft_shown((uint32) e->slot);
			break;
		case MG_FX_AHEAD:
			take_draft(e, text);
			break;
		case MG_FX_DIRECT:
			if (e->member == 0)
			{
				mg_resume_receive(&mgrepl_me.resume, text, e->len);
				mgrepl_volumes_take_addressed(text, e->len);
			}
			else
				mgrepl_provider_take_direct(e->member, text, e->len);
			break;
		case MG_FX_STATE:
			mgrepl_me.status_due = true;
			mgrepl_provider_remember_seeds();
			mg_home_touch(mgrepl_gcache_dir);
			break;
		case MG_FX_EVICTED:
			if (e->ok)
			{
				/* A new process is a new generation, and needs nothing from the appliers. */
				ereport(LOG, (errmsg("mgrepl: this node keeps its vote, restarting the provider to return")));
				mgrepl_provider_shutdown_asked = true;
				break;
			}
			mgrepl_me.evicted = true;
			mgrepl_me.rejoin_at = mgrepl_me.now;
			break;
		case MG_FX_SNAPSHOT:
			mgrepl_log_volume_claim();
			mgrepl_me.evicted = true;
			mgrepl_newcomer_note(&mgrepl_me.position.uuid, mg_node_offer(mgrepl_me.node));
			mgrepl_provider_order_snapshot(e->ok, text, hint);
			break;
		case MG_FX_ANSWER:
			if (e->ok && mgrepl_me.asked && mgrepl_shared->command.kind == MG_COMMAND_LEAVE &&
				mgrepl_shared->command.argument[0] == '\0')
				mgrepl_provider_stay_out();
			if (!e->ok && mgrepl_me.asked)
			{
				/* The caller of a failed join must not see the node as still joining. */
				mgrepl_provider_publish_status();
				mgrepl_me.status_due = true;
			}
			mgrepl_provider_answer(e->ok, text, hint);
			mgrepl_me.alone_until = 0;
			if (e->ok)
			{
				mgrepl_me.asked_alone = false;
				mgrepl_me.ask_alone[0] = '\0';
				mgrepl_me.rejoin_at = mgrepl_me.snapshot_pause = 0;
				mgrepl_provider_forget_wish();	/* it is where it was to get, whichever way */
			}
			else if (mgrepl_me.rejoin_at != 0)
				mgrepl_me.rejoin_at = mgrepl_me.now + REJOIN_US;
			break;
		case MG_FX_LOCKS:
			mgrepl_provider_answer_locks(text, e->len);
			break;
		case MG_FX_LOG:
			if (!was_told_lately(text))
				ereport(LOG, (errmsg_internal("mgrepl: %s", text)));
			break;
	}
	return true;
}

void
mgrepl_provider_carry_out_rest(void)
{
	publish_reserved();			/* also when one of them has ended by a commit here */
	if (!mg_replica_carry_out(&mgrepl_me.replica))
		mgrepl_provider_disk_is_broken(mgrepl_me.replica.trouble);
}
