/*
 * core/monitor.c - see monitor.h.
 *
 * Why nobody is forgotten.  A process that waits for a turn is the owner of its
 * entry from the moment at which it found, under the lock, that it is not its
 * turn; whatever moves `committed` looks at the next entry's owner under the same
 * lock.  An entry that needs an applier and has none is counted in n_unclaimed;
 * whatever adds to that calls an idle applier, or (if all are ahead of it, so
 * that they may wait for it) the one that is furthest ahead, which gives its
 * group back.  That is for database 0; core/pool.c finds appliers for the others.
 */
#include "core/monitor.h"

_Static_assert((MG_MONITOR_ENTRIES & (MG_MONITOR_ENTRIES - 1)) == 0, "places are found by a mask");

static inline mg_order_entry *
entry_at(mg_monitor *m, mg_seqno seqno)
{
	return &m->entries[seqno & (MG_MONITOR_ENTRIES - 1)];
}

static inline bool
needs_applier(const mg_order_entry *e)
{
	return e->kind == MG_ORDER_REMOTE && !e->taken;
}

static inline uint32_t *
unclaimed_of(mg_monitor *m, uint32_t database)
{
	return database == 0 ? &m->n_unclaimed : &m->pool_unclaimed;
}

/* The entry needs an applier again. */
static void
put_back(mg_monitor *m, mg_order_entry *e)
{
	mg_seqno   *claimed = e->database == 0 ? &m->claimed : &m->pool_claimed;

	MG_ASSERT(e->kind == MG_ORDER_REMOTE && e->seqno > m->committed);
	e->taken = false;
	e->owner = -1;
	++*unclaimed_of(m, e->database);
	if (*claimed >= e->seqno)
		*claimed = e->seqno - 1;
}

static void
wake(mg_wakes *wakes, int id)
{
	if (id < 0)
		return;
	for (int i = 0; i < wakes->n; i++)
		if (wakes->ids[i] == id)
			return;
	MG_ASSERT(wakes->n < (int) (sizeof(wakes->ids) / sizeof(wakes->ids[0])));
	wakes->ids[wakes->n++] = id;
}

/* Steps over what needs no commit; wakes the owner of the turn, and appliers that waited for what is committed. */
static void
advance(mg_monitor *m, mg_wakes *wakes)
{
	while (m->committed < m->published && entry_at(m, m->committed + 1)->kind == MG_ORDER_SKIP)
		m->committed++;
	if (m->claimed < m->committed)
		m->claimed = m->committed;	/* else an applier that is woken after a week of local commits would look at all of them */
	if (m->committed < m->published)
		wake(wakes, entry_at(m, m->committed + 1)->owner);
	for (int i = 0; i < MG_MONITOR_WORKERS; i++)
	{
		mg_monitor_worker *w = &m->workers[i];

		if (w->waits_for != 0 && w->waits_for <= m->committed)
		{
			w->waits_for = 0;
			wake(wakes, w->id);
		}
	}
}

static bool
call_idle(mg_monitor *m, mg_wakes *wakes)
{
	for (int i = 0; i < MG_MONITOR_POOL; i++)
		if (m->workers[i].idle)
		{
			m->workers[i].idle = false;
			wake(wakes, m->workers[i].id);
			return true;
		}
	return false;
}

/* Counts the appliers that are awake without a group, including those that have not run yet. */
static uint32_t
count_looking(const mg_monitor *m)
{
	uint32_t	n = 0;

	for (int i = 0; i < MG_MONITOR_POOL; i++)
		n += m->workers[i].id >= 0 && !m->workers[i].idle && m->workers[i].busy == 0;
	return n;
}

/*
 * Wakes one applier for a backlog; it wakes the next after it has taken its group.  Page reads
 * overlap only if they begin together, so all appliers for those are woken at once.
 */
static void
call_more(mg_monitor *m, mg_wakes *wakes)
{
	const mg_pace *pace = &mg_monitor_load_of(m, 0)->pace;
	uint32_t	n_looking;

	if (m->n_unclaimed == 0)
		return;
	n_looking = count_looking(m);
	MG_ASSERT(m->n_busy + n_looking <= MG_MONITOR_POOL);
	if (mg_pace_is_backlog(pace, m->n_unclaimed, m->n_busy + n_looking) && call_idle(m, wakes))
		n_looking++;
	while (mg_pace_reads_wait(pace, m->n_unclaimed, n_looking) && call_idle(m, wakes))
		n_looking++;
}

/* The entry at `seqno` must be taken now, whatever else is at work, because all others may wait for it. */
static void
call_taker(mg_monitor *m, mg_seqno seqno, mg_wakes *wakes)
{
	mg_monitor_worker *ahead = NULL;
	mg_seqno	most = seqno;

	if (call_idle(m, wakes))
		return;
	for (int i = 0; i < MG_MONITOR_POOL; i++)
		if (m->workers[i].busy > most)
		{
			ahead = &m->workers[i];
			most = ahead->busy;
		}
	if (ahead == NULL)
		return;					/* those at work are below it, and will come to it */
	ahead->step_back = true;
	wake(wakes, ahead->id);
}

void
mg_monitor_init(mg_monitor *m)
{
	memset(m, 0, sizeof(*m));
	for (int i = 0; i < MG_MONITOR_ENTRIES; i++)
		m->entries[i].owner = -1;
	for (int i = 0; i < MG_MONITOR_WORKERS; i++)
		m->workers[i].id = -1;
}

void
mg_monitor_reset(mg_monitor *m, mg_seqno seqno)
{
	m->committed = m->published = m->claimed = m->pool_claimed = seqno;
	m->committing = 0;
	m->n_unclaimed = m->pool_unclaimed = 0;
}

bool
mg_monitor_publish(mg_monitor *m, const mg_order_entry *entry)
{
	MG_ASSERT(entry->seqno == m->published + 1);
	MG_ASSERT(entry->kind != MG_ORDER_NONE && entry->depends < entry->seqno);
	if (entry->seqno - m->committed >= MG_MONITOR_ENTRIES)
		return false;
	*entry_at(m, entry->seqno) = *entry;
	m->published = entry->seqno;
	if (entry->kind == MG_ORDER_REMOTE)
		++*unclaimed_of(m, entry->database);
	return true;
}

bool
mg_monitor_publish_ahead(mg_monitor *m, const mg_order_entry *entry, int worker, mg_wakes *wakes)
{
	mg_monitor_worker *w = &m->workers[worker];

	if (!mg_monitor_publish(m, entry))
		return false;
	if (w->id >= 0)
	{
		MG_ASSERT(entry->kind == MG_ORDER_REMOTE && w->busy == 0);
		entry_at(m, entry->seqno)->taken = true;
		--*unclaimed_of(m, entry->database);
		w->busy = entry->seqno;
		wake(wakes, w->id);
	}
	return true;
}

void
mg_monitor_wake(mg_monitor *m, mg_wakes *wakes)
{
	advance(m, wakes);
	call_more(m, wakes);
}

void
mg_monitor_enlist(mg_monitor *m, int worker, int id)
{
	mg_monitor_worker *w = &m->workers[worker];

	MG_ASSERT(id >= 0);
	w->id = id;
	w->idle = false;
	w->step_back = false;
	w->waits_for = 0;
	w->retires = false;
}

mg_monitor_load *
mg_monitor_load_of(mg_monitor *m, uint32_t database)
{
	return &m->loads[database == 0 ? 0 : 1 + database % (MG_MONITOR_LOADS - 1)];
}

/* Moves *claimed past what others have, what needs nobody, and what is not of its kind. */
static mg_seqno
first_unclaimed(mg_monitor *m, mg_seqno *claimed, bool of_pool)
{
	if (*claimed < m->committed)
		*claimed = m->committed;
	while (*claimed < m->published)
	{
		const mg_order_entry *e = entry_at(m, *claimed + 1);

		if (needs_applier(e) && (e->database != 0) == of_pool)
			break;
		++*claimed;
	}
	return *claimed + 1;
}

mg_seqno
mg_monitor_first_unclaimed(mg_monitor *m)
{
	return first_unclaimed(m, &m->claimed, false);
}

void
mg_monitor_resign(mg_monitor *m, int worker, mg_wakes *wakes)
{
	mg_monitor_worker *w = &m->workers[worker];

	w->id = -1;
	w->idle = w->step_back = w->is_extra = w->retires = w->stays = false;
	w->waits_for = 0;
	w->database = 0;

	/* It may have been woken for these, or have given its group back for them. */
	if (worker < MG_MONITOR_POOL && m->n_unclaimed > 0)
		call_taker(m, mg_monitor_first_unclaimed(m), wakes);
}

mg_seqno
mg_monitor_first_pooled(mg_monitor *m)
{
	if (m->pool_unclaimed == 0)
		m->pool_claimed = m->published;
	return first_unclaimed(m, &m->pool_claimed, true);
}

/* What this applier would take next; published + 1 if nothing */
static mg_seqno
first_for(mg_monitor *m, int worker)
{
	const mg_monitor_worker *w = &m->workers[worker];
	mg_seqno	first;

	if (worker < MG_MONITOR_POOL)
		return mg_monitor_first_unclaimed(m);
	MG_ASSERT(w->database != 0);
	first = mg_monitor_first_pooled(m);
	for (mg_seqno s = first; s <= m->published && s - first < MG_POOL_WINDOW && !w->retires; s++)
		if (needs_applier(entry_at(m, s)) && entry_at(m, s)->database == w->database)
			return s;
	return m->published + 1;
}

int
mg_monitor_claim(mg_monitor *m, int worker, mg_order_entry *out, int max, uint64_t bytes_max, mg_wakes *wakes)
{
	mg_monitor_worker *w = &m->workers[worker];
	int			size = (int) mg_pace_group_size(&mg_monitor_load_of(m, w->database)->pace);
	uint64_t	bytes = 0;
	int			n = 0;

	MG_ASSERT(worker >= 0 && worker < MG_MONITOR_AHEAD && w->busy == 0);
	for (mg_seqno s = first_for(m, worker); s <= m->published && n < max && n < size; s++)
	{
		mg_order_entry *e = entry_at(m, s);

		if (e->kind == MG_ORDER_SKIP)
			continue;
		if (!needs_applier(e) || e->database != w->database ||
			(n > 0 && (bytes + e->place.len > bytes_max || e->hold == MG_ORDER_HELD)))
			break;
		e->taken = true;
		bytes += e->place.len;
		out[n++] = *e;
	}
	if (n > 0)
	{
		if (worker < MG_MONITOR_POOL)
			m->claimed = out[n - 1].seqno;
		*unclaimed_of(m, w->database) -= (uint32_t) n;
		m->n_busy += worker < MG_MONITOR_POOL;
		w->idle = false;
		w->step_back = false;
		w->busy = w->used = out[0].seqno;
	}
	call_more(m, wakes);
	return n;
}

void
mg_monitor_go_on(mg_monitor *m, int worker, mg_seqno seqno)
{
	MG_ASSERT(m->workers[worker].busy != 0 && m->workers[worker].busy < seqno);
	m->workers[worker].busy = seqno;
}

static void
work_ends(mg_monitor *m, int worker)
{
	mg_monitor_worker *w = &m->workers[worker];

	if (w->busy != 0 && m->n_busy > 0 && worker < MG_MONITOR_POOL)
		m->n_busy--;
	w->busy = 0;
	w->step_back = false;
	w->waits_for = 0;
}

void
mg_monitor_done(mg_monitor *m, int worker)
{
	work_ends(m, worker);
}

void
mg_monitor_measure(mg_monitor *m, int worker, const mg_pace_sample *sample)
{
	mg_monitor_worker *w = &m->workers[worker];
	mg_monitor_load *load = mg_monitor_load_of(m, w->database);

	/* The pool relies on a retiring applier to end without waiting for a turn. */
	MG_ASSERT(worker < MG_MONITOR_AHEAD && w->busy == 0);
	mg_pace_add(&load->pace, sample);
	load->lags = mg_pace_is_disk_bound(&load->pace) && *unclaimed_of(m, w->database) > 0;
	if (w->is_extra && !w->stays && mg_pace_is_cached(&load->pace))
		w->retires = true;
}

void
mg_monitor_unclaim(mg_monitor *m, int worker, mg_seqno first, mg_seqno last, mg_wakes *wakes)
{
	work_ends(m, worker);
	if (first <= m->committed)
		first = m->committed + 1;
	for (mg_seqno s = first; s <= last; s++)
	{
		mg_order_entry *e = entry_at(m, s);

		if (e->seqno == s && e->kind == MG_ORDER_REMOTE && e->taken)
			put_back(m, e);
	}
	if (m->n_unclaimed > 0)
		call_taker(m, first, wakes);
}

bool
mg_monitor_idle(mg_monitor *m, int worker)
{
	bool		work = first_for(m, worker) <= m->published;

	m->workers[worker].idle = !work;
	return work;
}

bool
mg_monitor_must_wait(mg_monitor *m, int worker, mg_seqno seqno)
{
	bool		wait = m->committed < seqno;

	/* Whoever ends says that it waits no longer, also when it has nothing. */
	MG_ASSERT(seqno == 0 || m->workers[worker].busy != 0 || worker >= MG_MONITOR_AHEAD);
	m->workers[worker].waits_for = wait ? seqno : 0;
	return wait;
}

bool
mg_monitor_is_turn(mg_monitor *m, mg_seqno seqno, int id)
{
	mg_order_entry *e = entry_at(m, seqno);

	if (m->committed == seqno - 1 && mg_monitor_hold(m, seqno) != MG_ORDER_HELD)
		return true;
	if (e->seqno == seqno)
		e->owner = id;
	return false;
}

mg_order_hold
mg_monitor_hold(const mg_monitor *m, mg_seqno seqno)
{
	const volatile mg_order_entry *e = &m->entries[seqno & (MG_MONITOR_ENTRIES - 1)];

	return e->seqno == seqno ? (mg_order_hold) e->hold : MG_ORDER_NOT_HELD;
}

void
mg_monitor_end_hold(mg_monitor *m, mg_seqno seqno, mg_order_hold how, mg_wakes *wakes)
{
	MG_ASSERT(how == MG_ORDER_RELEASED || how == MG_ORDER_LAPSED);
	if (mg_monitor_hold(m, seqno) != MG_ORDER_HELD)
		return;
	entry_at(m, seqno)->hold = (uint8_t) how;
	wake(wakes, entry_at(m, seqno)->owner);
}

void
mg_monitor_leave(mg_monitor *m, mg_seqno seqno, mg_wakes *wakes)
{
	MG_ASSERT(seqno > m->committed && seqno <= m->published);
	m->committed = seqno;
	m->committing = 0;
	advance(m, wakes);
}

bool
mg_monitor_enter(mg_monitor *m, mg_seqno first, mg_seqno last)
{
	MG_ASSERT(first > m->committed && last <= m->published);
	for (mg_seqno s = first; s <= last; s++)
		if (mg_monitor_is_aside(m, s))
			return false;
	m->committing = last;
	return true;
}

mg_aside
mg_monitor_set_aside(mg_monitor *m, mg_seqno seqno, mg_wakes *wakes)
{
	mg_order_entry *e = entry_at(m, seqno);

	if (seqno <= m->committed)
		return MG_ASIDE_TOO_LATE;
	if (seqno <= m->committing)
		return MG_ASIDE_COMMITS;
	if (e->seqno != seqno || e->kind == MG_ORDER_SKIP)
		return MG_ASIDE_SET;
	e->aside = true;
	mg_monitor_end_hold(m, seqno, MG_ORDER_LAPSED, wakes);
	wake(wakes, e->owner);
	return MG_ASIDE_SET;
}

bool
mg_monitor_is_aside(const mg_monitor *m, mg_seqno seqno)
{
	const mg_order_entry *e = &m->entries[seqno & (MG_MONITOR_ENTRIES - 1)];

	return e->seqno == seqno && e->aside;
}

bool
mg_monitor_give_up(mg_monitor *m)
{
	if (m->committing != 0)
		return false;
	for (mg_seqno s = m->committed + 1; s <= m->published; s++)
	{
		const mg_order_entry *e = entry_at(m, s);

		if (e->kind == MG_ORDER_LOCAL || e->taken)
			return false;
	}
	mg_monitor_reset(m, m->committed);
	return true;
}

void
mg_monitor_replay(mg_monitor *m, mg_seqno seqno, mg_wakes *wakes)
{
	mg_order_entry *e = entry_at(m, seqno);

	if (e->seqno != seqno || e->kind != MG_ORDER_LOCAL)
		return;
	if (m->committing == seqno)
		m->committing = 0;		/* here, since an applier may enter at once */
	e->kind = MG_ORDER_REMOTE;
	put_back(m, e);
	if (e->database == 0)
		call_taker(m, seqno, wakes);
}

const mg_order_entry *
mg_monitor_next(const mg_monitor *m, int *worker)
{
	const mg_order_entry *e = &m->entries[(m->committed + 1) & (MG_MONITOR_ENTRIES - 1)];
	mg_seqno	best = 0;

	*worker = -1;
	if (m->committed == m->published)
		return NULL;
	/* Of those at work the last that began at or below it. */
	for (int i = 0; i < MG_MONITOR_WORKERS && e->kind == MG_ORDER_REMOTE && e->taken; i++)
		if (m->workers[i].busy > best && m->workers[i].busy <= e->seqno)
		{
			best = m->workers[i].busy;
			*worker = i;
		}
	return e;
}

void
mg_monitor_check(const mg_monitor *m)
{
	uint32_t	n_unclaimed = 0;
	uint32_t	pool_unclaimed = 0;
	uint32_t	n_busy = 0;

	MG_ASSERT(m->committed <= m->claimed && m->claimed <= m->published);
	for (mg_seqno s = m->committed + 1; s <= m->published; s++)
	{
		const mg_order_entry *e = &m->entries[s & (MG_MONITOR_ENTRIES - 1)];

		MG_ASSERT(e->seqno == s && e->kind != MG_ORDER_NONE);
		if (needs_applier(e))
		{
			++*(e->database == 0 ? &n_unclaimed : &pool_unclaimed);
			MG_ASSERT((e->database == 0 ? m->claimed : m->pool_claimed) < s);
		}
	}
	for (int i = 0; i < MG_MONITOR_WORKERS; i++)
	{
		n_busy += m->workers[i].busy != 0 && i < MG_MONITOR_POOL;
		MG_ASSERT(!m->workers[i].idle || m->workers[i].busy == 0);
		MG_ASSERT(m->workers[i].waits_for == 0 || m->workers[i].busy != 0 || i >= MG_MONITOR_AHEAD);
	}
	MG_ASSERT(n_unclaimed == m->n_unclaimed && n_busy == m->n_busy);
	MG_ASSERT(pool_unclaimed == m->pool_unclaimed);
}
