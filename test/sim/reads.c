/*
 * sim/reads.c - readers, and the check that a read misses no commit that it must see.
 *
 * A quarter of the seeds have readers.  They act as pg/submit/read_index.c does, through a copy of
 * shared memory, and go on while their provider is paused or has ended.  They ignore the node's
 * state, so the protocol alone must keep them from stale data.
 *
 * A read by ticket must cover all that any node has delivered.  A read by lease must cover all
 * that was acknowledged or notified, and all that a reader in its segment could have seen.  Leases
 * are used only in seeds without clock faults, and their clocks run up to 8 % fast or slow.
 * commit/guards.c checks the reads under a lease during which a clock has stopped.
 */
#include "sim/commit/guards.h"
#include "sim/sim.h"

#include "core/group/group.h"
#include "core/keytable.h"
#include "core/reads.h"

#define WAITING_MAX		64		/* a further commit is never acknowledged */
#define READERS			2		/* per host */
#define REPEAT_US		(40 * MS)	/* twice ASK_AGAIN_US of core/reads.c */

typedef struct reader
{
	uint64_t	ticket;			/* 0: idle */
	mg_seqno	needs;
	int64_t		since_us;
} reader;

typedef struct read_host
{
	mg_reads_status shared;
	uint64_t	epoch;			/* of the lease's view */
	uint64_t	tickets;
	mg_seqno	awaited;		/* the index of the last read */
	bool		wants_lease;
	bool		has_read;		/* in this life of its provider; a statement may still be running */
	reader		readers[READERS];
	int			n_waiting;
	struct
	{
		mg_seqno	seqno;
		int64_t		deadline_us;	/* by the host's clock */
	}			waiting[WAITING_MAX];
} read_host;

struct sim_reads
{
	bool		leases;
	int64_t		think_us;
	mg_seqno	acknowledged;
	mg_seqno	notified;
	mg_seqno	seen[HOSTS_MAX];	/* by the readers of each host */
	uint64_t	forks;
	read_host	hosts[HOSTS_MAX];
};

/* Nothing is promised about commits that the cluster has lost within its guarantees. */
static void
forget_lost(world *w)
{
	struct sim_reads *r = w->reads;

	if (r->forks == w->sum.forks)
		return;
	r->forks = w->sum.forks;
	r->acknowledged = r->notified = 0;
	memset(r->seen, 0, sizeof(r->seen));
	for (int i = 0; i < w->n; i++)
	{
		r->hosts[i].n_waiting = 0;
		for (int k = 0; k < READERS; k++)
			r->hosts[i].readers[k].needs = 0;
	}
}

static void
acknowledge(world *w, const sim_host *h)
{
	read_host  *x = &w->reads->hosts[h->index];

	for (int k = x->n_waiting; k-- > 0;)
	{
		mg_seqno	seqno = x->waiting[k].seqno;

		if (seqno > x->shared.announced && host_time(w, h) < x->waiting[k].deadline_us)
			continue;
		w->sum.announcements_timed_out += seqno > x->shared.announced;
		w->reads->acknowledged = mg_max_seqno(w->reads->acknowledged, seqno);
		x->waiting[k] = x->waiting[--x->n_waiting];
	}
}

static bool
misses(mg_seqno index, const sim_host *h, mg_seqno needs)
{
	return index < needs && h->store.committed < needs;
}

static void
check_read(world *w, const sim_host *h, mg_seqno index, mg_seqno needs, const char *how)
{
	w->reads->hosts[h->index].awaited = index;
	if (misses(index, h, needs))
		sim_fail(w, "a read by %s on %s waits for seqno %llu and misses seqno %llu", how, h->name,
				 (unsigned long long) index, (unsigned long long) needs);
}

/* A reader skips entries by their content in its node's log, which a later leader may replace. */
static void
check_lease(world *w, const sim_host *h, mg_seqno needs, const char *how)
{
	const read_host *x = &w->reads->hosts[h->index];

	check_read(w, h, x->shared.lease_index, needs, how);
	if (h->store.committed < needs && w->history[needs].e.h.epoch > x->epoch)
		sim_fail(w, "a read by %s on %s can miss seqno %llu, which is of a later epoch", how,
				 h->name, (unsigned long long) needs);
}

static uint64_t
take_ticket(world *w, sim_host *h, bool lease)
{
	read_host  *x = &w->reads->hosts[h->index];

	x->wants_lease = x->wants_lease || lease;
	host_wake(w, h, between(w, 1, 100));
	return ++x->tickets;
}

static void
begin_read(world *w, sim_host *h, reader *r, bool lease)
{
	read_host  *x = &w->reads->hosts[h->index];
	int64_t		left_us = x->shared.lease_until_us - host_time(w, h);

	if (!lease || left_us <= 0)
	{
		*r = (reader) {take_ticket(w, h, lease), w->n_history, w->now};
		return;
	}
	for (int i = 0; i < w->n; i++)
		acknowledge(w, &w->hosts[i]);
	if (guards_note_read(w, h, misses(x->shared.lease_index, h, w->reads->acknowledged)))
		return;
	check_lease(w, h, w->reads->acknowledged, "lease");
	check_lease(w, h, w->reads->notified, "lease, after a notification,");
	for (int i = 0; i < w->n; i++)
		if (i != h->index && w->hosts[i].segment == h->segment)
			check_lease(w, h, w->reads->seen[i], "lease, after a read,");
	w->sum.reads_by_lease++;
	w->sum.reads_with_direct_holders += h->node != NULL && h->node->reads.direct != 0;
	x->wants_lease = true;
}

static void
reader_acts(world *w, int host, int k)
{
	sim_host   *h = &w->hosts[host];
	reader	   *r = &w->reads->hosts[host].readers[k];
	bool		lease = k == 0 && w->reads->leases;

	forget_lost(w);
	if (!host_works(h) || h->paused)
		r->since_us = w->now;	/* no answer is due meanwhile */
	if (r->ticket == 0 && !h->out && !(h->paused && guards_stop_clock(w, h)))
		begin_read(w, h, r, lease);
	world_call(w, between(w, 1, lease ? w->reads->think_us : 300 * MS), reader_acts, host, k);
}

void
reads_begin(world *w)
{
	uint64_t	choice = mg_mix64(w->seed ^ UINT64_C(0x7265616473));

	if (choice % 4 != 0 && !w->opt.locks)
		return;
	w->reads = mg_alloc(sizeof(struct sim_reads));
	locks_begin(w);				/* transparent mode uses both */
	w->reads->leases = !w->clocks_lie;
	w->reads->think_us = between(w, 10 * MS, 80 * MS);

	/* These unused draws keep the runs of once-failed.txt and of the canaries. */
	if (percent(w, 15))
		(void) rnd(w, (uint64_t) w->n);
	for (int i = 0; i < w->n; i++)
	{
		if (w->reads->leases)
			w->hosts[i].clock_rate = between(w, 920, 1080);
		if (w->hosts[i].role == MG_ROLE_DATA)
			for (int k = 0; k < READERS; k++)
				world_call(w, 1, reader_acts, i, k);
	}
	guards_begin(w, w->reads->leases);
}

void
reads_end(world *w)
{
	guards_end(w);
	mg_free(w->reads);
	w->reads = NULL;
}

void
reads_take_tickets(world *w, sim_host *h)
{
	read_host  *x = w->reads != NULL ? &w->reads->hosts[h->index] : NULL;
	mg_input	in = {.type = MG_IN_READ,.peer = -1,.slot = -1};

	if (x != NULL)
		host_feed(w, h, &(mg_input) {.type = MG_IN_AWAITED,.seqno = x->awaited});
	if (x == NULL || (!x->wants_lease && x->tickets == mg_node_reads(h->node).wanted))
		return;
	in.seqno = x->tickets;
	in.up = x->wants_lease;
	in.flags = mg_mix64(w->seed + h->segment) % 4 != 0;
	x->wants_lease = false;
	host_feed(w, h, &in);
}

void
reads_publish(world *w, sim_host *h)
{
	read_host  *x = w->reads != NULL ? &w->reads->hosts[h->index] : NULL;

	if (x == NULL)
		return;
	forget_lost(w);
	x->shared = mg_node_reads(h->node);
	x->epoch = mg_node_view(h->node)->epoch;
	x->has_read = x->has_read && x->shared.announced != 0;
	acknowledge(w, h);
	for (reader *r = x->readers; r < x->readers + READERS; r++)
	{
		if (r->ticket == 0 || r->ticket > x->shared.answered)
			continue;
		check_read(w, h, x->shared.index, r->needs, "ticket");
		w->sum.reads_by_ticket++;
		r->ticket = 0;
		x->has_read = true;
	}
}

bool
reads_notifies(const world *w, uint64_t trx)
{
	return w->reads != NULL && trx % 5 == 0;
}

void
reads_visible(world *w, const sim_host *h, mg_seqno seqno)
{
	if (w->reads == NULL || h->store.orphan != 0 || !w->reads->hosts[h->index].has_read)
		return;
	forget_lost(w);
	w->reads->seen[h->index] = seqno;
	if (reads_notifies(w, w->history[seqno].e.trx_id))
		w->reads->notified = mg_max_seqno(w->reads->notified, seqno);
}

void
reads_committed(world *w, sim_host *h, mg_seqno seqno)
{
	read_host  *x = w->reads != NULL ? &w->reads->hosts[h->index] : NULL;

	if (x == NULL)
		return;
	forget_lost(w);
	if (h->store.orphan != 0 || x->n_waiting == WAITING_MAX)
		return;
	w->sum.announcements_awaited += seqno > x->shared.announced;
	x->waiting[x->n_waiting].seqno = seqno;
	x->waiting[x->n_waiting++].deadline_us = host_time(w, h) + MG_GRANT_MAX_US;
	acknowledge(w, h);
}

void
reads_crash(world *w, sim_host *h, crash_kind how)
{
	read_host  *x = w->reads != NULL ? &w->reads->hosts[h->index] : NULL;

	if (x != NULL && how != CRASH_PROVIDER)
		*x = (read_host) {0};
}

void
reads_sent(world *w, const sim_host *h, int to)
{
	if (w->reads == NULL)
		sim_fail(w, "%s sends a message about reads, but there are no readers", h->name);
	if (to >= 0 && w->hosts[to].role != MG_ROLE_DATA)
		sim_fail(w, "%s sends a message about reads to %s", h->name, w->hosts[to].name);
}

static const sim_host *
host_of_overdue_reader(world *w)
{
	for (int i = 0; w->reads != NULL && i < w->n; i++)
		for (int k = 0; k < READERS; k++)
		{
			const reader *r = &w->reads->hosts[i].readers[k];

			if (r->ticket != 0 && host_works(&w->hosts[i]) && w->now - r->since_us > SECOND)
				return &w->hosts[i];
		}
	return NULL;
}

static bool
none_is_overdue(world *w)
{
	return host_of_overdue_reader(w) == NULL;
}

/*
 * The faults are over, so no reader may be left waiting.  But a connection that drops frames
 * silently lasts until it is redialed, at most 4/3 of the inactive timeout (core/link.c).  The
 * node then still has to repeat its request, also if the connection has just been redialed.
 */
void
reads_check_end(world *w)
{
	const sim_host *h;

	if (!none_is_overdue(w))
		(void) fault_run_until(w, REPEAT_US + (links_are_right(w) ? 0 : w->inactive_us * 4 / 3),
							   none_is_overdue);
	h = host_of_overdue_reader(w);
	if (h != NULL)
		sim_fail(w, "a reader on %s gets no answer", h->name);
}
