/*
 * bgworkers/provider/ahead.c - see ahead.h.
 *
 * The pieces go to a file as they arrive, without a flush: after a crash nobody needs it.  A
 * complete draft waits for one of the pool's processes (bgworkers/ahead.c), oldest first.  These
 * are separate from the appliers, which must stay free for ordered writesets.  Long drafts leave
 * some of them to short ones.
 *
 * A process keeps an applied draft open until it has a seqno.  With full pools, nodes could then
 * wait for each other's votes forever.  So an applied draft is rolled back when another has waited
 * for longer than it takes to apply it again.  Its vote stands.  A long draft that is lost in any
 * other way is applied again, and its origin waits for that.
 *
 * A draft can wait for readers for a long time (pg/conflict/readers.h).  It gives up its process
 * first, and waits for another one.
 *
 * An open draft gets a process before its file is complete, if no other draft needs one.  It gets
 * one only once, and the core hears no vote on it until it is complete.
 */
#include "postgres.h"

#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include "bgworkers/provider/ahead.h"
#include "bgworkers/provider/provider_int.h"
#include "bgworkers/worker.h"
#include "core/writeset.h"
#include "host/os/removal.h"
#include "pg/conflict/trials.h"
#include "pg/node/ahead.h"
#include "pg/node/counters.h"
#include "pg/node/damage.h"
#include "pg/node/database_map.h"
#include "pg/node/order.h"
#include "pg/util/guc.h"
#include "pg/util/work_pool.h"
#include "pg/writeset/circumstances.h"

/* One for each lane of each member, and those that have left their lane but have no seqno. */
#define DRAFTS_MAX		(MG_MEMBERS_MAX * MG_LANES + MGREPL_AHEAD_MAX)

#define START_AGAIN_US	INT64CONST(1000000)	/* for a process that has failed to start */
#define NO_SLOT_US		INT64CONST(10000)	/* after max_worker_processes was reached */
#define EAGER_US		INT64CONST(1000000)	/* a longer wait for a process is polled less often */
#define EVICT_MIN_US	INT64CONST(5000)
#define TERMINATE_US	INT64CONST(1000000)	/* for a process that ignores a cancel request */
#define STALLED_US		INT64CONST(1000000)	/* without a commit or an applier at work */
#define NO_START_US		INT64CONST(3000000)	/* for a process, before the node counts as stalled */
#define SUSPEND_US		INT64CONST(1000000)	/* a suspended draft lets newer ones go first */
#define LONG_WORK_US	(MG_LONG_WORK_MS * INT64CONST(1000))
#define DEATHS_MAX		3
#define LOSSES_MAX		2
#define KEPT_FOR_SHORT	2

typedef struct Draft
{
	uint64		number;			/* 0: unused */
	mg_member_id member;
	int			peer;
	bool		is_short;
	uint32		file;
	uint32		database;
	int			fd;				/* -1: the file is complete */
	mg_trial_vote told;			/* to the core */
	uint64		len;			/* of the file so far */
	bool		may_start_early;	/* it began as an open draft, and has had no process */
	int			process;		/* index in the pool; -1: none */
	int			deaths;			/* processes that ended without a result */
	int			losses;			/* times that it was rolled back after its vote */
	int64		since_us;		/* since it is complete, or has its process */
	int64		waited_us;		/* for readers, when it was suspended; 0: it is not */
	int64		took_us;		/* until it was applied */
	uint64		seqno;			/* 0: not known */
} Draft;

typedef struct Process
{
	Draft	   *draft;
	int64		start_at_us;	/* no new process is requested before this time */
	int64		void_us;		/* when it was last told to roll back; 0: it need not */
} Process;

static Draft drafts[DRAFTS_MAX];
static int	n_drafts = 0;		/* entries from here on are unused */
static Process pool[MGREPL_AHEAD_MAX];
static bool some_wait = false;
static mg_trial_vote waiting_vote = MG_TRIAL_BUSY;	/* for a trial that has not begun */

static Draft *
find(mg_member_id member, uint64 number)
{
	for (int i = 0; i < n_drafts; i++)
		if (drafts[i].number != 0 && drafts[i].number == number && drafts[i].member == member)
			return &drafts[i];
	return NULL;
}

static void
tell_core(int peer, uint64 number, mg_trial_vote vote, const char *reason)
{
	mg_input	in = mgrepl_provider_input(MG_IN_AHEAD);

	in.peer = peer;
	in.seqno = number;
	in.flags = (uint8) vote;
	in.text = reason;
	mgrepl_provider_step(&in);
	mgrepl_me.replica.again = true;
}

static void
remove_file(const Draft *d)
{
	char		path[MAXPGPATH];

	mgrepl_ahead_path(path, sizeof(path), d->file);
	(void) mg_unlink_aside(path);
}

static void
forget(Draft *d)
{
	if (d->fd >= 0)
		close(d->fd);
	remove_file(d);
	if (d->process >= 0)
		pool[d->process].draft = NULL;
	d->number = 0;
	while (n_drafts > 0 && drafts[n_drafts - 1].number == 0)
		n_drafts--;
}

static void
signal_process(int i, int signo)
{
	int			pid = (int) pg_atomic_read_u32(&mgrepl_shared->ahead[i].pid);

	pool[i].void_us = mgrepl_me.now;
	if (pid != 0)
		(void) kill(pid, signo);
}

static void
stop_process(int i)
{
	if (!mgrepl_ahead_shift(i, MG_AHEAD_WANTED, MG_AHEAD_NONE) &&
		(mgrepl_ahead_shift(i, MG_AHEAD_APPLYING, MG_AHEAD_VOID) ||
		 mgrepl_ahead_shift(i, MG_AHEAD_APPLIED, MG_AHEAD_VOID)))
		signal_process(i, SIGINT);
}

static void
make_void(Draft *d)
{
	if (d->process >= 0)
		stop_process(d->process);
	forget(d);
}

static void
tell(Draft *d, mg_trial_vote vote, const char *reason)
{
	if (vote == d->told || d->told >= MG_TRIAL_YES)
		return;
	d->told = vote;
	tell_core(d->peer, d->number, vote, reason);
}

static void
give_up(Draft *d, mg_trial_vote vote, const char *reason)
{
	tell(d, vote, reason);
	make_void(d);
}

static void
give_up_after_exits(Draft *d)
{
	MgErrorAction action = mgrepl_error_action(MG_PHASE_TRIAL, MG_ERROR_EXIT,
											   mgrepl_circumstances_of_node());

	give_up(d, mgrepl_trials_vote_for(action), "55000the process that applied it ended repeatedly");
}

/* ---- receiving ---- */

static bool
write_all(int fd, const char *bytes, size_t len, off_t at)
{
	while (len > 0)
	{
		ssize_t		n = pwrite(fd, bytes, len, at);

		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0)
			return false;
		bytes += n;
		at += n;
		len -= (size_t) n;
	}
	return true;
}

/* NULL: there is no room. */
static Draft *
begin(const MgDraftPiece *p)
{
	static uint32 last_file = 0;
	char		path[MAXPGPATH];
	int			i = 0;
	int			fd;

	while (i < n_drafts && drafts[i].number != 0)
		i++;
	if (i == DRAFTS_MAX)
		return NULL;

	/* A process can still be about to open an old file, also one of an earlier provider. */
	last_file = last_file == 0 ? (uint32) mgrepl_me.now : last_file + 1;
	mgrepl_ahead_path(path, sizeof(path), last_file);
	fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC | PG_BINARY, S_IRUSR | S_IWUSR);
	if (fd < 0)
		return NULL;
	drafts[i] = (Draft) {
		.number = p->number,.member = p->member,.peer = p->peer,.is_short = p->is_short,
		.file = last_file,.fd = fd,.may_start_early = p->is_open,.process = -1
	};
	n_drafts = Max(n_drafts, i + 1);
	return &drafts[i];
}

/* Tells the draft's process how long the file is, and whether it is complete. */
static void
publish_length(const Draft *d)
{
	MgAhead    *ahead = &mgrepl_shared->ahead[d->process];

	ahead->len = d->len;
	pg_write_barrier();
	pg_atomic_write_u64(&ahead->open_bytes, d->fd >= 0 ? d->len : 0);
}

void
mgrepl_ahead_take(const MgDraftPiece *p)
{
	Draft	   *d = find(p->member, p->number);
	uint8		header[MG_WRITESET_HEADER_BYTES];

	if (d != NULL && p->offset == 0)
	{
		make_void(d);			/* void, or its bytes were damaged and arrive again */
		d = NULL;
	}
	if (p->total > 0 && p->offset == 0 && (d = begin(p)) == NULL)
		tell_core(p->peer, p->number, MG_TRIAL_ABSTAIN, NULL);
	if (d == NULL || d->fd < 0)
		return;
	if (!write_all(d->fd, p->bytes, p->len, (off_t) p->offset))
	{
		give_up(d, MG_TRIAL_ABSTAIN, NULL);
		return;
	}
	d->len = p->offset + p->len;
	if (p->offset < MG_WRITESET_HEADER_BYTES && pread(d->fd, header, sizeof(header), 0) == sizeof(header))
		d->database = mg_writeset_peek_database(header);
	if (!p->is_open && d->len == p->total)
	{
		close(d->fd);
		d->fd = -1;
		d->since_us = mgrepl_me.now;
	}
	if (d->process >= 0)
	{
		publish_length(d);
		mgrepl_wake(*(volatile int *) &mgrepl_shared->ahead[d->process].procno);
	}
	mgrepl_me.replica.again |= d->fd < 0 || d->may_start_early;
}

/* ---- the pool ---- */

static MgWorkKind appliers = {
	.type = "mgrepl applier ahead",.function = "mgrepl_ahead_main",.limit = MGREPL_AHEAD_MAX
};

static void
start_process(int i)
{
	uint32		database = pool[i].draft->database;
	MgWorkResult result;

	/* This node may not have applied CREATE DATABASE yet. */
	if (mgrepl_me.now < pool[i].start_at_us ||
		(database != 0 && !OidIsValid(mgrepl_database_oid_of(database))))
		return;
	result = mgrepl_work_start((MgWork) {.kind = &appliers,.key = i}, NULL);
	if (result != MG_WORK_EXISTS)
		pool[i].start_at_us = mgrepl_me.now +
			(result == MG_WORK_STARTED ? START_AGAIN_US : NO_SLOT_US);
}

static MgReaderWait *
reader_wait(int i)
{
	return &mgrepl_shared->monitor.appliers[MG_MONITOR_AHEAD + i].readers;
}

static void
assign(Draft *d, int i)
{
	MgAhead    *ahead = &mgrepl_shared->ahead[i];

	if (d->waited_us != 0)
		d->waited_us += mgrepl_me.now - (d->since_us - SUSPEND_US);
	pg_atomic_write_u64(&reader_wait(i)->waited_us, (uint64) d->waited_us);
	pg_atomic_write_u64(&reader_wait(i)->exporter, 0);
	d->waited_us = 0;
	d->may_start_early = false;
	d->process = i;
	d->since_us = mgrepl_me.now;
	pool[i] = (Process) {.draft = d};
	ahead->file = d->file;
	publish_length(d);
	ahead->database = d->database;
	ahead->fresh = d->deaths > 0;
	ahead->rank.origin = d->member;
	pg_atomic_write_u64(&ahead->base, 0);
	pg_atomic_write_u32(&ahead->meets_prepared, 0);
	pg_atomic_write_u32(&ahead->vote, MG_TRIAL_BUSY);
	(void) mgrepl_ahead_shift(i, MG_AHEAD_NONE, MG_AHEAD_WANTED);
	if (pg_atomic_read_u32(&ahead->pid) != 0)
		mgrepl_wake(*(volatile int *) &ahead->procno);
	else
		start_process(i);
}

/* A read-only disk, a failing fork() or a lack of worker slots is noticed only by waiting. */
static bool
cannot_start_processes(void)
{
	static bool cannot = false;

	for (int i = 0; i < MGREPL_AHEAD_MAX; i++)
	{
		if (*(volatile int *) &mgrepl_shared->ahead[i].procno >= 0)
			return cannot = false;
		cannot |= pool[i].draft != NULL && mgrepl_ahead_stage(i) == MG_AHEAD_WANTED &&
			mgrepl_me.now - pool[i].draft->since_us > NO_START_US;
	}
	return cannot;
}

/* One sick node must not stop DDL, so origins do not wait for a node whose appliers are stalled. */
static void
watch_appliers(void)
{
	static uint64 committed;
	static uint32 samples;
	static int64 moved_us;
	uint64		committed_now = mgrepl_order_committed();
	uint32		samples_now = pg_atomic_read_u32(&mgrepl_shared->apply_samples);

	if (committed_now != committed || samples_now != samples ||
		committed_now == mgrepl_order_published())
		moved_us = mgrepl_me.now;
	committed = committed_now;
	samples = samples_now;
	waiting_vote = cannot_start_processes() || mgrepl_me.now - moved_us > STALLED_US ?
		MG_TRIAL_STALLED : MG_TRIAL_BUSY;
}

/* Of a process that has not voted yet. */
static mg_trial_vote
progress_of(const Draft *d, MgAhead *ahead)
{
	int			procno = *(volatile int *) &ahead->procno;
	bool		has_begun = pg_atomic_read_u32(&ahead->is_early) != 0 ||
		pg_atomic_read_u64(&ahead->base) != 0;

	if (!has_begun || procno < 0 || mgrepl_proc(procno)->waitStatus == PROC_WAIT_STATUS_WAITING)
		return waiting_vote;

	/* Damage can make the work endless, so the origin waits only if it needs this node's vote. */
	if (mgrepl_is_damaged() && mgrepl_me.now - d->since_us > STALLED_US)
		return MG_TRIAL_STALLED;
	return MG_TRIAL_RUNNING;
}

/* Withdraws the vote on a draft that was rolled back, and gives it to its process again. */
static void
apply_again(Draft *d)
{
	ereport(LOG,
			(errmsg("mgrepl: a pre-applied transaction of %s was rolled back, and is applied again",
					mgrepl_worker_describe_member(d->member))));
	d->losses++;
	d->told = MG_TRIAL_BUSY;
	tell_core(d->peer, d->number, MG_TRIAL_BUSY, NULL);
	assign(d, d->process);
}

/* Takes the process away from a draft, which then waits for another one. */
static void
detach(Draft *d)
{
	stop_process(d->process);
	pool[d->process].draft = NULL;
	d->process = -1;
}

static void
watch_process(int i)
{
	MgAhead    *ahead = &mgrepl_shared->ahead[i];
	MgAheadStage stage = mgrepl_ahead_stage(i);
	mg_trial_vote vote = (mg_trial_vote) pg_atomic_read_u32(&ahead->vote);
	Draft	   *d = pool[i].draft;

	if (stage != MG_AHEAD_VOID)
		pool[i].void_us = 0;
	else if (pool[i].void_us == 0)
		pool[i].void_us = mgrepl_me.now;
	else if (mgrepl_me.now - pool[i].void_us >= TERMINATE_US)
		signal_process(i, SIGTERM);
	if (d == NULL)
		return;
	if (d->fd >= 0)
	{
		if (stage == MG_AHEAD_NONE)
			detach(d);
		else if (stage == MG_AHEAD_WANTED && pg_atomic_read_u32(&ahead->pid) == 0)
			start_process(i);
		return;
	}

	pg_read_barrier();
	if (vote >= MG_TRIAL_YES && d->told < MG_TRIAL_YES)
		d->took_us = Max(mgrepl_me.now - d->since_us -
						 (int64) pg_atomic_read_u64(&reader_wait(i)->waited_us), 0);
	if (vote >= MG_TRIAL_YES)
		tell(d, vote, vote == MG_TRIAL_NO || vote == MG_TRIAL_UNABLE ? ahead->reason : NULL);
	else
		tell(d, progress_of(d, ahead), NULL);

	if (stage == MG_AHEAD_NONE && vote == MG_TRIAL_YES && d->seqno == 0 && !d->is_short &&
		d->took_us >= LONG_WORK_US && d->losses < LOSSES_MAX)
		apply_again(d);
	else if (stage == MG_AHEAD_NONE && (vote >= MG_TRIAL_YES || d->seqno != 0))
		give_up(d, MG_TRIAL_ABSTAIN, NULL);
	else if (stage == MG_AHEAD_WANTED && pg_atomic_read_u32(&ahead->pid) == 0)
		start_process(i);
	else if (stage == MG_AHEAD_NONE && ++d->deaths == DEATHS_MAX)
		give_up_after_exits(d);
	else if (stage == MG_AHEAD_NONE)
		assign(d, i);
	some_wait |= stage == MG_AHEAD_WANTED;
}

/* A process in the draft's database is best.  One in another database must end first. */
static int
fitness(int i, const Draft *d)
{
	if (pg_atomic_read_u32(&mgrepl_shared->ahead[i].pid) == 0)
		return 1;
	return mgrepl_shared->ahead[i].database == d->database ? 2 : 0;
}

/* Uses the worker slots that permanent appliers leave.  Extra appliers end if slots run out. */
static int
pool_size(void)
{
	return Min(MGREPL_AHEAD_MIN + MG_MONITOR_POOL - mgrepl_appliers, MGREPL_AHEAD_MAX);
}

static bool
has_room_for_long(void)
{
	int			n_long = 0;

	for (int i = 0; i < pool_size(); i++)
		n_long += pool[i].draft != NULL && !pool[i].draft->is_short;
	return n_long < Max(pool_size() - KEPT_FOR_SHORT, MGREPL_AHEAD_MIN - 1);
}

/* The fittest free place in the pool; -1: none. */
static int
free_process(const Draft *d)
{
	int			found = -1;

	for (int i = 0; i < pool_size(); i++)
		if (pool[i].draft == NULL && mgrepl_ahead_stage(i) == MG_AHEAD_NONE &&
			(found < 0 || fitness(i, d) > fitness(found, d)))
			found = i;
	return found;
}

static Draft *
oldest_waiting(bool may_be_long)
{
	Draft	   *oldest = NULL;

	for (int i = 0; i < n_drafts; i++)
		if (drafts[i].number != 0 && drafts[i].fd < 0 && drafts[i].process < 0 &&
			(may_be_long || drafts[i].is_short) &&
			(oldest == NULL || drafts[i].since_us < oldest->since_us))
			oldest = &drafts[i];
	return oldest;
}

static bool
waits_for_readers(const Draft *d)
{
	int			procno = *(volatile int *) &mgrepl_shared->ahead[d->process].procno;

	return d->told < MG_TRIAL_YES && d->seqno == 0 && procno >= 0 &&
		pg_atomic_read_u64(&reader_wait(d->process)->waited_us) != 0 &&
		mgrepl_proc(procno)->waitStatus == PROC_WAIT_STATUS_WAITING;
}

static void
suspend(Draft *d)
{
	d->waited_us = (int64) pg_atomic_read_u64(&reader_wait(d->process)->waited_us);
	d->since_us = mgrepl_me.now + SUSPEND_US;
	detach(d);
}

/* Of two applied drafts.  One that keeps readers out would later have to abort those it lets in. */
static bool
is_cheaper(const Draft *a, const Draft *b)
{
	bool		a_spares = reader_wait(a->process)->limit_ms != 0;
	bool		b_spares = reader_wait(b->process)->limit_ms != 0;

	return a_spares != b_spares ? b_spares : a->took_us < b->took_us;
}

static void
evict_for(const Draft *waiting)
{
	Draft	   *cheapest = NULL;
	Draft	   *blocked = NULL;
	Draft	   *early = NULL;

	for (int i = 0; i < MGREPL_AHEAD_MAX; i++)
	{
		Draft	   *d = pool[i].draft;

		if (pool[i].void_us != 0 && mgrepl_me.now - pool[i].void_us < EVICT_MIN_US)
			return;				/* that one is about to become free */
		if (d == NULL || (d->is_short && !waiting->is_short && !has_room_for_long()))
			continue;
		if (d->fd >= 0 && (early == NULL || d->len < early->len))
			early = d;
		if (d->told == MG_TRIAL_YES && d->seqno == 0 &&
			(cheapest == NULL || is_cheaper(d, cheapest)))
			cheapest = d;
		if (waits_for_readers(d) && (blocked == NULL || d->since_us < blocked->since_us))
			blocked = d;
	}
	if (early != NULL)
		detach(early);
	else if (blocked != NULL && mgrepl_me.now - waiting->since_us > EVICT_MIN_US)
		suspend(blocked);
	else if (cheapest != NULL &&
			 mgrepl_me.now - waiting->since_us > cheapest->took_us + EVICT_MIN_US)
		make_void(cheapest);
}

/* Counts and logs each writeset that this node should have pre-applied, but applies in order. */
static void
report_long_apply(void)
{
	static uint64 reported = 0;
	uint64		seqno = pg_atomic_read_u64(&mgrepl_shared->long_apply_at);

	if (seqno == reported)
		return;
	reported = seqno;
	if (seqno == 0 || !mgrepl_node_takes_work())
		return;
	mgrepl_count(MG_COUNTER_LONG_APPLIES, 1);
	ereport(LOG,
			(errmsg("mgrepl: writeset " UINT64_FORMAT " is taking long to apply in commit order",
					seqno),
			 errdetail("Queries on this node wait for it, and load balancers avoid the node.")));
}

/* Call when no complete draft waits. */
static void
start_open_drafts(void)
{
	for (Draft *d = drafts; d < drafts + n_drafts && has_room_for_long(); d++)
	{
		int			i;

		if (d->number != 0 && d->may_start_early && d->len > MG_WRITESET_HEADER_BYTES &&
			(i = free_process(d)) >= 0)
			assign(d, i);
	}
}

void
mgrepl_ahead_advance(void)
{
	Draft	   *d;
	int			i;

	some_wait = false;
	watch_appliers();
	report_long_apply();
	for (i = 0; i < MGREPL_AHEAD_MAX; i++)
		watch_process(i);
	if (n_drafts == 0)
		return;
	while ((d = oldest_waiting(has_room_for_long())) != NULL && (i = free_process(d)) >= 0)
		assign(d, i);
	if (d == NULL && (d = oldest_waiting(true)) == NULL)
	{
		start_open_drafts();
		return;
	}
	some_wait |= mgrepl_me.now - d->since_us < EAGER_US;
	for (i = 0; i < n_drafts; i++)
		if (drafts[i].number != 0 && drafts[i].fd < 0 && drafts[i].process < 0)
			tell(&drafts[i], waiting_vote, NULL);
	evict_for(d);
}

bool
mgrepl_ahead_is_waiting(void)
{
	return some_wait;
}

/* ---- in the order ---- */

void
mgrepl_ahead_ordered(mg_member_id member, uint64 number, uint64 seqno)
{
	Draft	   *d = find(member, number);

	if (d == NULL)
		return;
	d->seqno = seqno;
	if (seqno == 0 || d->process < 0)
		make_void(d);
}

/*
 * Has the process begun on top of all that the writeset needs?
 *
 * What its transaction had seen is enough, even if it shares keys with later writesets.  These are
 * of the same origin, or it would have failed certification.  They held their locks there at the
 * same time as it did, or it would be strict and have failed, too (core/trx.h).  This node has
 * therefore applied them concurrently with the draft, just as the origin ran them.
 */
static bool
has_valid_base(MgAhead *ahead, const MgOrderEntry *entry)
{
	uint64		base = pg_atomic_read_u64(&ahead->base);

	pg_read_barrier();
	return base != 0 && (ahead->knows_base || entry->depends <= base);
}

bool
mgrepl_ahead_publish(const MgOrderEntry *entry)
{
	int			i = 0;
	bool		room;

	while (i < MGREPL_AHEAD_MAX && (pool[i].draft == NULL || pool[i].draft->seqno != entry->seqno))
		i++;
	if (i == MGREPL_AHEAD_MAX)
		return mgrepl_order_publish(entry);

	/* If it is not finished yet, the rest takes less time than a new start. */
	if (!mgrepl_ahead_works(i) || entry->kind != MG_ORDER_REMOTE || entry->aside ||
		!has_valid_base(&mgrepl_shared->ahead[i], entry))
	{
		make_void(pool[i].draft);
		return mgrepl_order_publish(entry);
	}
	room = mgrepl_order_publish_ahead(entry, MG_MONITOR_AHEAD + i);
	if (room)
		forget(pool[i].draft);	/* the process is responsible for it now */
	return room;
}

void
mgrepl_ahead_void_all(void)
{
	while (n_drafts > 0)
		make_void(&drafts[n_drafts - 1]);
	for (int i = 0; i < MGREPL_AHEAD_MAX; i++)
		stop_process(i);
}
