/*
 * sim/commit/guards.c - see guards.h.  The hosts act as pg/submit/guard.c and the provider do.
 *
 * - If two hosts hold one lock, one of them knows that it has lost its locks by the time that both
 *	 have delivered all that was delivered anywhere then.  The read index of a commit covers that.
 * - A change counts as enforced only if each other member has committed it or has got a veto.
 * - A writeset that rests on a stale read under a lease does not pass.  In half of the seeds with
 *	 leases and without locks, the clock of one host stops in each long pause.
 */
#include "sim/commit/guards.h"

#include <inttypes.h>

#include "core/group/group.h"
#include "core/keytable.h"

#define RESETS_KEPT		64
#define DOUBLES_MAX		64
#define STOP_MIN_US		(500 * MS)

typedef struct guard_host
{
	uint32_t	n_cores;		/* of the host, when the next fields were reset */
	mg_veto_status vetoes[MG_GUARD_COUNT];
	bool		awaits_reset;
	uint64_t	losses;			/* counts the times that its locks became void */
	uint64_t	losses_at[RESETS_KEPT]; /* that count at the start of each lock session */
	mg_seqno	committed;		/* the highest that it has ever committed */

	/* the reads of its next transaction */
	int64_t		leased_us;		/* the last one under a lease, or 0 */
	uint32_t	stops;			/* the host's count at the first one */
	bool		is_stale;
} guard_host;

/* Two hosts that hold one lock, with their losses before they took it */
typedef struct double_lock
{
	int			hosts[2];
	uint64_t	losses[2];
	mg_seqno	seqno;
} double_lock;

struct sim_guards
{
	guard_host	hosts[HOSTS_MAX];
	int			n_doubles;
	double_lock doubles[DOUBLES_MAX];

	int			stopping;		/* the host whose clock stops, or -1 */
	int64_t		paused_us;		/* the start of its last pause */
	uint64_t	led_epoch;		/* in which it led then, or 0 */
	int64_t		doubt_until_us; /* by its clock: leases from before the stop have ended then */
	int64_t		restarted_us;	/* when any host last got a new core */
	uint64_t	stale_trx;		/* the last transaction that rests on a stale read */
};

static bool
has_forked(const world *w)
{
	return w->sum.forks != 0 || w->sum.bootstraps_forced != 0;
}

void
guards_begin(world *w, bool has_leases)
{
	uint64_t	choice = mg_mix64(w->seed ^ UINT64_C(0x677561726473));

	w->guards = mg_alloc(sizeof(struct sim_guards));
	w->guards->stopping = -1;
	if (!has_leases || w->locks != NULL || choice % 2 != 0)
		return;
	w->guards->stopping = (int) (choice / 2 % (uint64_t) w->n);
	w->clocks_lie = true;

	/* A clock that runs fast would hide a part of its stop. */
	for (int i = 0; i < w->n; i++)
		w->hosts[i].clock_rate = 1000;
}

void
guards_end(world *w)
{
	mg_free(w->guards);
	w->guards = NULL;
}

/* ---- locks ---- */

void
guards_note_reset(world *w, int host, uint64_t resets)
{
	guard_host *x = &w->guards->hosts[host];

	x->losses += x->awaits_reset;
	x->awaits_reset = false;
	x->losses_at[resets % RESETS_KEPT] = x->losses;
}

void
guards_note_double_lock(world *w, int a, uint64_t a_resets, int b, uint64_t b_resets)
{
	struct sim_guards *g = w->guards;

	TRACE(w, a, "gets a lock that %s holds, at seqno %" PRIu64, w->hosts[b].name,
		  w->n_history);
	w->sum.double_locks++;
	if (g->n_doubles < DOUBLES_MAX)
		g->doubles[g->n_doubles++] = (double_lock) {
			.hosts = {a, b},.seqno = w->n_history,
			.losses = {g->hosts[a].losses_at[a_resets % RESETS_KEPT],
			g->hosts[b].losses_at[b_resets % RESETS_KEPT]}
		};
}

static void
check_double_locks(world *w)
{
	struct sim_guards *g = w->guards;

	for (int k = g->n_doubles; k-- > 0;)
	{
		const double_lock *d = &g->doubles[k];
		bool		is_lost = has_forked(w);
		bool		may_commit = true;

		for (int side = 0; side < 2; side++)
		{
			const sim_host *h = &w->hosts[d->hosts[side]];
			const guard_host *x = &g->hosts[h->index];

			is_lost = is_lost || x->losses != d->losses[side] || x->n_cores != h->n_cores;
			may_commit = may_commit && host_works(h) && !h->store.differs &&
				mg_node_delivered(h->node) >= d->seqno;
		}
		if (!is_lost && may_commit)
			sim_fail(w, "%s and %s hold one lock, and both could commit",
					 w->hosts[d->hosts[0]].name, w->hosts[d->hosts[1]].name);
		if (is_lost)
			g->doubles[k] = g->doubles[--g->n_doubles];
	}
}

/* ---- enforced changes ---- */

static bool
has_veto_after(const world *w, mg_seqno seqno, mg_guard guard, mg_member_id member)
{
	mg_key		key = mg_key_make(mg_guard_key(guard, member), MG_KEY_UPDATE);

	while (++seqno <= w->n_history)
		if (w->history[seqno].passed && w->history[seqno].e.is_veto &&
			(w->history[seqno].e.keys[0] == key || w->history[seqno].e.keys[1] == key))
			return true;
	return false;
}

static bool
has_been_member_since(const world *w, mg_seqno seqno, const sim_host *origin, mg_member_id id)
{
	for (mg_seqno s = w->history[seqno].view_before; s <= w->n_history; s++)
		if (s != 0 && w->history[s].e.view != NULL && mg_view_find(w->history[s].e.view, id) < 0)
			return false;
	return mg_view_find(&origin->node->latest, id) >= 0;
}

static void
check_enforced(world *w, const sim_host *origin, mg_guard guard, mg_seqno seqno)
{
	for (const sim_host *h = w->hosts; h < w->hosts + w->n && !has_forked(w); h++)
		if (h != origin && h->role == MG_ROLE_DATA && host_works(h) &&
			w->guards->hosts[h->index].committed < seqno && h->store.committed < seqno &&
			has_been_member_since(w, seqno, origin, mg_node_self(h->node)) &&
			!has_veto_after(w, seqno, guard, mg_node_self(h->node)))
			sim_fail(w, "seqno %llu counts as enforced, but %s could commit against it",
					 (unsigned long long) seqno, h->name);
	w->sum.changes_enforced++;
}

void
guards_publish(world *w, const sim_host *h)
{
	guard_host *x = w->guards != NULL ? &w->guards->hosts[h->index] : NULL;

	if (x == NULL)
		return;
	if (x->n_cores != h->n_cores)
	{
		memset(x->vetoes, 0, sizeof(x->vetoes));
		x->n_cores = h->n_cores;
		x->losses++;
		x->leased_us = 0;
		w->guards->restarted_us = w->now;
	}
	x->committed = mg_max_seqno(x->committed, h->node->committed);
	for (mg_guard guard = 0; guard < MG_GUARD_COUNT; guard++)
	{
		mg_veto_status status = mg_node_vetoes(h->node, guard);

		if (guard == MG_GUARD_LOCKS && status.vetoed != x->vetoes[guard].vetoed)
		{
			TRACE(w, h->index, "its locks are vetoed at seqno %" PRIu64, status.vetoed);
			x->losses++;
			x->awaits_reset = status.awaits_reset;
		}
		if (status.enforced != x->vetoes[guard].enforced)
		{
			/* A veto joins the history only with the effects of its round. */
			if (mg_node_delivered(h->node) > w->n_history)
				continue;
			check_enforced(w, h, guard, status.enforced);
		}
		x->vetoes[guard] = status;
	}
	check_double_locks(w);
}

/* ---- leases ---- */

bool
guards_stop_clock(const world *w, const sim_host *h)
{
	return w->guards != NULL && w->guards->stopping == h->index;
}

void
guards_pause(world *w, sim_host *h)
{
	if (!guards_stop_clock(w, h))
		return;
	w->guards->paused_us = w->now;
	w->guards->led_epoch = host_leads(h) ? mg_node_epoch(h->node) : 0;
}

void
guards_resume(world *w, sim_host *h)
{
	if (!guards_stop_clock(w, h) || w->now - w->guards->paused_us < STOP_MIN_US)
		return;
	TRACE(w, h->index, "its clock has stopped too");
	h->clock_us -= w->now - w->guards->paused_us;
	w->guards->doubt_until_us = host_time(w, h) + MG_LEASE_MAX_US;
	w->sum.clock_stops++;
}

bool
guards_note_read(world *w, const sim_host *h, bool is_stale)
{
	const struct sim_guards *g = w->guards;
	guard_host *x = &w->guards->hosts[h->index];
	bool		is_in_doubt = guards_stop_clock(w, h) && host_time(w, h) < g->doubt_until_us;

	if (h->node == NULL || !h->running)
		return is_in_doubt;
	if (x->leased_us == 0)
	{
		x->stops = mg_node_clocks(h->node).stops;
		x->is_stale = false;
	}
	x->leased_us = host_time(w, h);
	x->is_stale = x->is_stale || (is_in_doubt && is_stale);
	w->sum.stale_reads += is_in_doubt && is_stale;
	return is_in_doubt;
}

/*
 * A restarted peer has no earlier offset to compare with.  A leader that the others have not heard
 * for long, and have not replaced, has lost its grants and examines its own writesets.
 */
static bool
is_promised(const world *w, const sim_host *h)
{
	return !has_forked(w) && w->guards->restarted_us < w->guards->paused_us - SECOND &&
		w->guards->led_epoch != mg_node_epoch(h->node);
}

static uint8_t
lease_flags(world *w, const sim_host *h, uint64_t trx)
{
	guard_host *x = &w->guards->hosts[h->index];
	mg_clocks_status clocks = mg_node_clocks(h->node);
	int64_t		leased_us = x->leased_us;

	x->leased_us = 0;

	/* After a stop, a session would fail.  Here, the transaction has not made those reads. */
	if (leased_us == 0 || x->n_cores != h->n_cores || clocks.stops != x->stops)
		return 0;
	if (x->is_stale && is_promised(w, h))
		w->guards->stale_trx = trx;
	return leased_us > clocks.verified_us ? MG_SUBMIT_LEASED : 0;
}

uint8_t
guards_submit(world *w, const sim_host *h, uint64_t trx, mg_key *keys, uint32_t *n)
{
	mg_guard	guard = (mg_guard) (trx / 8 % MG_GUARD_COUNT);

	if (w->guards == NULL || h->node == NULL)
		return 0;
	if (*n < KEYS_MAX && trx % 8 == 0)
		keys[(*n)++] = trx % 64 == 0 ? mg_guard_enforce_key(guard) :
			mg_guard_key(guard, mg_node_self(h->node));
	return lease_flags(w, h, trx);
}

void
guards_check_entry(world *w, mg_seqno seqno)
{
	const sim_history *x = &w->history[seqno];

	w->sum.vetoes += x->e.is_veto && x->passed;
	if (x->e.is_veto && w->guards == NULL)
		sim_fail(w, "seqno %llu is a veto without a reason", (unsigned long long) seqno);
	if (w->guards == NULL || x->e.n_ops == 0 || x->e.trx_id != w->guards->stale_trx)
		return;
	if (x->passed && !has_forked(w) && w->guards->restarted_us < w->guards->paused_us - SECOND)
		sim_fail(w, "seqno %llu stores a read under an expired lease", (unsigned long long) seqno);
	w->sum.stale_writes_failed++;
}
