/*
 * bgworkers/provider/slots.c - what backends hand over, and what they are told.
 *
 * A slot of shared memory holds a small writeset; a large one lies in a file, which is
 * read piece by piece, so that no round waits for it.  The file of a running transaction
 * (pg/capture/stream.h) is read in the same way, and becomes an open draft.
 */
#include "postgres.h"

#include <unistd.h>

#include "utils/memutils.h"

#include "bgworkers/provider/ahead.h"
#include "bgworkers/provider/direct.h"
#include "bgworkers/provider/provider_int.h"
#include "bgworkers/provider/reservations.h"
#include "host/os/removal.h"
#include "pg/node/ahead.h"
#include "pg/node/counters.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/node/slot.h"
#include "pg/node/xact_status.h"

#define SUBMITS_PER_ROUND	256
#define SPOOL_PIECE_BYTES	(1024 * 1024)
#define SPOOL_PIECES_PER_ROUND	1

/* ---------------------------------------------------------------- slots, SQL */

/* The outcome of what was sent; one that was given up is settled, and its slot free. */
void
mgrepl_provider_slot_finish(uint32 slot_no, mg_trx_event event)
{
	MgSlot	   *slot = mgrepl_slot(slot_no);

	if (mgrepl_provider_finish_replacement(slot_no, event == MG_TRX_PASS))
		return;
	if ((slot->ws_flags & MG_WS_RELEASE) != 0 && event == MG_TRX_REFUSE)
		mgrepl_provider_release_later(slot->trx_id);
	if (mgrepl_slot_shift_from(slot, MG_TRX_SENT, event))
	{
		mgrepl_wake(slot_no);	/* none of these has a turn to wait for */
		return;
	}
	MG_ASSERT(mgrepl_slot_state(slot) == MG_TRX_ABANDONED);
	(void) mgrepl_slot_shift(slot, event);
}

void
mgrepl_provider_answer(bool ok, const char *message, const char *hint)
{
	MgCommand  *c = &mgrepl_shared->command;
	uint32		asked = 1;

	if (!mgrepl_me.asked)
		return;					/* this process's own doing */
	mgrepl_me.asked = false;
	if (ok)
	{
		/* Whoever gets the answer sees what has come of it: the next statement may write.  A refusal can come from a node that has no log. */
		mgrepl_provider_publish_status();
		mgrepl_me.status_due = true;	/* what else the round does for a new state is still to come */
	}
	c->ok = ok;
	strlcpy(c->message, message, sizeof(c->message));
	strlcpy(c->hint, hint, sizeof(c->hint));
	pg_write_barrier();
	if (pg_atomic_compare_exchange_u32(&c->stage, &asked, 2))
		mgrepl_wake(c->asker);
	else if (asked == 4)
		pg_atomic_write_u32(&c->stage, 0);	/* the asker is gone, nobody reads it */
}

static void
spool_remove(uint32 slot_no)
{
	char		path[MAXPGPATH];

	mgrepl_spool_path(path, sizeof(path), slot_no);
	(void) mg_unlink_aside(path);
}

void
mgrepl_provider_spool_end(uint32 i)
{
	close(mgrepl_me.jobs[i].fd);
	spool_remove(mgrepl_me.jobs[i].slot);
	mgrepl_me.n_jobs--;
	memmove(&mgrepl_me.jobs[i], &mgrepl_me.jobs[i + 1], (mgrepl_me.n_jobs - i) * sizeof(SpoolJob));
}

/* The node has refused it, or its outcome will not be known. */
void
mgrepl_provider_spool_forget(uint32 slot_no)
{
	for (uint32 i = mgrepl_me.n_jobs; i-- > 0;)
		if (mgrepl_me.jobs[i].slot == slot_no)
			mgrepl_provider_spool_end(i);
}

/*
 * The rest of it will not come.  Its session hears that from the core alone, which may
 * have given another answer in this round: a slot that is told twice is another
 * transaction's the second time.
 */
static void
spool_void(uint32 i, const char *why)
{
	mg_input	in = mgrepl_provider_input(MG_IN_SUBMIT_VOID);

	in.slot = (int32) mgrepl_me.jobs[i].slot;
	in.text = why;
	mgrepl_provider_step(&in);
	mgrepl_provider_spool_end(i);
}

/* Makes the next bytes before "end" those of the input.  False, with errno: they cannot be read. */
static bool
read_piece(int fd, uint64 offset, uint64 end, mg_input *in)
{
	ssize_t		n;

	if (mgrepl_me.spool == NULL)
		mgrepl_me.spool = MemoryContextAlloc(TopMemoryContext, SPOOL_PIECE_BYTES);
	do
		n = pread(fd, mgrepl_me.spool, Min(end - offset, SPOOL_PIECE_BYTES), (off_t) offset);
	while (n < 0 && errno == EINTR);
	if (n <= 0)
	{
		if (n == 0)
			errno = EIO;		/* it is shorter than its backend has written it */
		return false;
	}
	in->bytes = mgrepl_me.spool;
	in->len = n;
	in->offset = offset;
	return true;
}

/* ---- running transactions ---- */

/* What this process knows of a slot's file */
typedef struct Stream
{
	uint64		id;				/* MgSlot.stream_id */
	bool		has_begun;		/* the core has taken bytes of it */
	bool		is_over;		/* no more of it goes to an open draft */
} Stream;

static Stream *streams = NULL;	/* one for each slot */

static void
void_open_draft(uint32 slot_no)
{
	mg_input	in = mgrepl_provider_input(MG_IN_OPEN_DRAFT);

	in.slot = (int32) slot_no;
	if (mg_node_open_bytes(mgrepl_me.node, in.slot) > 0)
		mgrepl_provider_step(&in);
}

/*
 * Gives the core the next bytes, and returns true if it should get more.  A draft begins with the
 * leader alone, so that trying again for each piece costs little while no lane is free.
 */
static bool
feed_stream(uint32 slot_no, Stream *stream)
{
	MgSlot	   *slot = mgrepl_slot(slot_no);
	mg_input	in = mgrepl_provider_input(MG_IN_OPEN_DRAFT);
	uint64		taken = mg_node_open_bytes(mgrepl_me.node, (int32) slot_no);
	uint64		written = pg_atomic_read_u64(&slot->stream_bytes);
	char		path[MAXPGPATH];
	bool		is_read;
	int			fd;

	if (taken >= written)
		return false;
	mgrepl_stream_path(path, sizeof(path), slot_no);
	fd = stream->has_begun && taken == 0 ? -1 : open(path, O_RDONLY | PG_BINARY | O_CLOEXEC);
	is_read = fd >= 0 && read_piece(fd, taken, taken > 0 ? written : MG_WRITESET_HEADER_BYTES, &in);
	if (fd >= 0)
		mg_close_aside(fd);

	/* The backend may have begun another file, or renamed this one for its submission. */
	pg_read_barrier();
	if (!is_read || pg_atomic_read_u64(&slot->stream_id) != stream->id)
	{
		stream->is_over = true;
		return false;
	}
	in.slot = (int32) slot_no;
	mgrepl_provider_step(&in);
	taken = mg_node_open_bytes(mgrepl_me.node, in.slot);
	stream->has_begun |= taken > 0;
	return taken > 0 && taken < written;
}

void
mgrepl_provider_follow_streams(void)
{
	MgShared   *s = mgrepl_shared;

	if (pg_atomic_read_u32(&s->streams_changed) == 0)
		return;
	(void) pg_atomic_exchange_u32(&s->streams_changed, 0);
	if (streams == NULL)
		streams = MemoryContextAllocZero(TopMemoryContext, s->n_slots * sizeof(Stream));
	for (uint32 slot_no = 0; slot_no < s->n_slots; slot_no++)
	{
		Stream	   *stream = &streams[slot_no];
		uint64		id = pg_atomic_read_u64(&mgrepl_slot(slot_no)->stream_id);

		pg_read_barrier();
		if (id != stream->id)
		{
			void_open_draft(slot_no);
			*stream = (Stream) {.id = id};
		}
		if (id != 0 && !stream->is_over && feed_stream(slot_no, stream))
		{
			pg_atomic_write_u32(&s->streams_changed, 1);
			mgrepl_me.replica.again = true;
		}
	}
}

/* Returns the length of the open draft that the slot's submission continues, or 0. */
static uint64
take_over_stream(uint32 slot_no)
{
	MgSlot	   *slot = mgrepl_slot(slot_no);

	if (streams == NULL)
		return 0;
	streams[slot_no].is_over = true;
	if (!slot->continues_stream || streams[slot_no].id != pg_atomic_read_u64(&slot->stream_id))
		void_open_draft(slot_no);
	return mg_node_open_bytes(mgrepl_me.node, (int32) slot_no);
}

/* ---- submissions ---- */

/* Hands over the next piece; false: it cannot be read. */
static bool
spool_feed(SpoolJob *job, bool continues_draft)
{
	mg_input	in = mgrepl_provider_input(MG_IN_SUBMIT);

	if (!read_piece(job->fd, job->at, job->len, &in))
		return false;
	in.slot = (int32) job->slot;
	in.flags = job->flags;
	in.seqno = mgrepl_slot(job->slot)->cost_ms;
	in.trial_ms = mgrepl_slot(job->slot)->trial_ms;
	in.last_seen = job->last_seen;
	in.total = job->len;
	in.up = continues_draft;
	job->at += in.len;
	mgrepl_provider_step(&in);
	return true;
}

static void
describe_failure(char reason[MG_REASON_BYTES_MAX])
{
	snprintf(reason, MG_REASON_BYTES_MAX, "could not read its temporary file: %s", strerror(errno));
}

/* The first piece goes at once: from then on the node counts with its last_seen. */
static void
spool_begin(uint32 slot_no)
{
	MgSlot	   *slot = mgrepl_slot(slot_no);
	char		path[MAXPGPATH];
	SpoolJob   *job;
	bool		ok;

	if (mgrepl_me.n_jobs == mgrepl_me.cap_jobs)
	{
		mgrepl_me.cap_jobs = mgrepl_me.cap_jobs ? mgrepl_me.cap_jobs * 2 : 8;
		mgrepl_me.jobs = mgrepl_me.jobs ? repalloc(mgrepl_me.jobs, mgrepl_me.cap_jobs * sizeof(SpoolJob)) :
			MemoryContextAlloc(TopMemoryContext, mgrepl_me.cap_jobs * sizeof(SpoolJob));
	}
	job = &mgrepl_me.jobs[mgrepl_me.n_jobs];
	*job = (SpoolJob) {.slot = slot_no,.len = slot->len,.flags = slot->durability,.last_seen = slot->last_seen};
	mgrepl_spool_path(path, sizeof(path), slot_no);
	job->fd = open(path, O_RDONLY | PG_BINARY | O_CLOEXEC);
	job->at = take_over_stream(slot_no);
	ok = job->fd >= 0 && spool_feed(job, job->at > 0);
	mgrepl_seen_forget(slot_no);	/* now the core holds it */
	if (!ok)
	{
		/* Nor does the core know of it. */
		describe_failure(slot->reason);
		if (job->fd >= 0)
			close(job->fd);
		spool_remove(slot_no);
		mgrepl_provider_slot_finish(slot_no, MG_TRX_REFUSE);
		return;
	}
	mgrepl_me.n_jobs++;
	if (job->at == job->len)
		mgrepl_provider_spool_end(mgrepl_me.n_jobs - 1);
}

/*
 * Reads on, the oldest first, as much as a round may.  Whoever has given up
 * meanwhile is told that nothing happened: a piece is no writeset.
 */
void
mgrepl_provider_spool_advance(void)
{
	uint32		pieces = SPOOL_PIECES_PER_ROUND;
	uint32		i = 0;

	while (i < mgrepl_me.n_jobs)
	{
		SpoolJob   *job = &mgrepl_me.jobs[i];
		char		reason[MG_REASON_BYTES_MAX];

		if (mgrepl_slot_state(mgrepl_slot(job->slot)) == MG_TRX_ABANDONED)
		{
			spool_void(i, NULL);
			continue;
		}
		if (pieces == 0)
		{
			i++;
			continue;
		}
		pieces--;
		if (!spool_feed(job, false))
		{
			describe_failure(reason);
			spool_void(i, reason);
		}
		else if (job->at == job->len)
			mgrepl_provider_spool_end(i);
	}
	if (mgrepl_me.n_jobs > 0)
		mgrepl_me.replica.again = true;
}

/* Given up before it left: its slot is free behind this. */
static void
not_to_be_sent(uint32 slot_no)
{
	MgSlot	   *slot = mgrepl_slot(slot_no);
	uint16		flags = slot->ws_flags;
	uint64		trx_id = slot->trx_id;

	if (slot->in_file)
		spool_remove(slot_no);
	mgrepl_seen_forget(slot_no);
	if (mgrepl_slot_shift(slot, MG_TRX_TAKE) == NULL)
		elog(PANIC, "mgrepl: slot %u was queued and is %s", slot_no, mg_trx_state_name(mgrepl_slot_state(slot)));
	if ((flags & MG_WS_RELEASE) != 0)
		mgrepl_provider_release_later(trx_id);
}

/*
 * A SERIALIZABLE transaction must be strict if its snapshot predates the node's return to the
 * primary component (decision 0121).  Its backend may have chosen the flags before the node left.
 * While the node is outside, the core refuses all submissions with its own reason.
 */
static bool
has_outdated_flags(MgSlot *slot)
{
	return pg_atomic_read_u64(&slot->serializable) != 0 && (slot->ws_flags & MG_WS_STRICT) == 0 &&
		mg_state_is_synced(mg_node_get_state(mgrepl_me.node)) &&
		mgrepl_provider_predates_working(slot->last_seen);
}

static void
refuse_outdated(uint32 slot_no)
{
	MgSlot	   *slot = mgrepl_slot(slot_no);

	strlcpy(slot->reason, "this node left the primary component during the commit",
			sizeof(slot->reason));
	if (slot->in_file)
		spool_remove(slot_no);
	mgrepl_seen_forget(slot_no);
	mgrepl_provider_slot_finish(slot_no, MG_TRX_REFUSE);
}

void
mgrepl_provider_take_submissions(void)
{
	uint32		slot_no;

	/* One by one: should this process fail, the next one finds the rest. */
	for (int n = 0; n < SUBMITS_PER_ROUND && mgrepl_submit_pop(&slot_no); n++)
	{
		MgSlot	   *slot = mgrepl_slot(slot_no);
		mg_input	in = mgrepl_provider_input(MG_IN_SUBMIT);
		const char *bytes = slot->bytes;

		slot->picked_us = mgrepl_me.now;
		slot->picked = true;
		if (!mgrepl_slot_shift_from(slot, MG_TRX_SUBMITTED, MG_TRX_TAKE))
		{
			not_to_be_sent(slot_no);
			continue;
		}
		if (has_outdated_flags(slot))
		{
			refuse_outdated(slot_no);
			continue;
		}
		mgrepl_count(MG_COUNTER_REPLICATED_BYTES, slot->len);
		if ((slot->ws_flags & MG_WS_RESERVE) != 0)
			mgrepl_provider_note_reservation(slot_no);
		if (slot->in_file)
		{
			spool_begin(slot_no);
			continue;
		}
		in.slot = (int32) slot_no;
		in.flags = slot->durability;
		in.seqno = slot->cost_ms;
		in.trial_ms = slot->trial_ms;
		in.last_seen = slot->last_seen;
		in.bytes = bytes;
		in.len = slot->len;
		mgrepl_provider_step(&in);
		mgrepl_seen_forget(slot_no);	/* now the core holds it */
	}
}

/*
 * What is in the ring and not committed is given up: nobody will hear what
 * becomes of the seqno at which this node holds still, or the operator goes on
 * from what is committed.  It comes again from the log.  False while somebody
 * works on it still.
 */
bool
mgrepl_provider_give_up_ring(void)
{
	MgShared   *s = mgrepl_shared;

	pg_atomic_write_u32(&s->apply_given_up, 1);
	mgrepl_order_wake_appliers();
	for (uint32 i = 0; i < s->n_slots; i++)
		if (mgrepl_slot_state(mgrepl_slot(i)) == MG_TRX_PASSED)
			mgrepl_wake(i);
	mgrepl_ahead_void_all();
	if (pg_atomic_read_u64(&s->apply_stuck) != 0 || !mgrepl_order_give_up())
		return false;

	/* An applier that has exited leaves its hindrance to a successor, which will now not come. */
	s->cannot_connect_since = 0;
	pg_atomic_write_u64(&s->apply_hindered, 0);
	pg_atomic_write_u32(&s->apply_stalled, 0);

	mgrepl_xact_status_forget_seqnos();
	for (uint32 i = mgrepl_me.first_pending; i < mgrepl_me.n_pending; i++)
		if (mgrepl_me.pending[i].kind == MG_ORDER_LOCAL)
			mgrepl_provider_slot_finish(mgrepl_me.pending[i].slot, MG_TRX_LOSE);	/* its session has not heard that it passed */
	mgrepl_me.n_pending = mgrepl_me.first_pending = mgrepl_me.n_outcomes = 0;
	pg_atomic_write_u32(&s->apply_given_up, 0);
	mgrepl_order_wake_appliers();
	return true;
}

/* A node that is out hears no more what becomes of the writeset at which it holds still.  False as above. */
bool
mgrepl_provider_holds_no_longer(void)
{
	return (pg_atomic_read_u64(&mgrepl_shared->apply_stuck) == 0 && pg_atomic_read_u32(&mgrepl_shared->apply_given_up) == 0) ||
		mgrepl_provider_give_up_ring();
}
