/*
 * core/pool.c - see pool.h.
 */
#include "core/pool.h"

/* After this many seqnos without work, an applier makes room even for another's second applier. */
#define LONG_IDLE_SEQNOS	MG_MONITOR_ENTRIES

/* Extra appliers leave this part of the pool to the databases that have no applier yet. */
#define RESERVED_PART		4

_Static_assert(MG_MONITOR_POOL <= 32, "each place of database 0 has a bit");

/* The entries of one database that wait in the window */
typedef struct demand
{
	mg_seqno	first;
	uint32_t	database;
	uint32_t	n;
} demand;

/* The pool, as one demand sees it */
typedef struct supply
{
	int			n_used;
	int			n_own;			/* appliers of that database */
	uint32_t	n_starting;		/* of these, how many have no process yet */
	uint32_t	n_coming;		/* of the others, how many reach its first entry by themselves */
	uint32_t	n_looking;		/* of those, how many have no group */
	bool		frees_soon;		/* some applier retires */
	bool		any_behind;		/* some applier can finish without that entry */
	mg_monitor_worker *free;
	mg_monitor_worker *own_idle;
	mg_monitor_worker *own_ahead;
	mg_monitor_worker *oldest_idle;
	mg_monitor_worker *furthest_ahead;
} supply;

static void
wake(mg_wakes *wakes, const mg_monitor_worker *w)
{
	MG_ASSERT(w->id >= 0 && wakes->n < (int) (sizeof(wakes->ids) / sizeof(wakes->ids[0])));
	wakes->ids[wakes->n++] = w->id;
}

/* Returns the number of demands, in the order of their first entries. */
static int
find_demands(mg_monitor *m, demand demands[MG_POOL_SIZE])
{
	mg_seqno	first = mg_monitor_first_pooled(m);
	int			n = 0;

	for (mg_seqno s = first; s <= m->published && s - first < MG_POOL_WINDOW; s++)
	{
		const mg_order_entry *e = &m->entries[s % MG_MONITOR_ENTRIES];
		int			i = 0;

		MG_ASSERT(e->seqno == s);
		if (e->kind != MG_ORDER_REMOTE || e->taken || e->database == 0)
			continue;
		while (i < n && demands[i].database != e->database)
			i++;
		if (i == MG_POOL_SIZE)
			break;
		if (i == n)
			demands[n++] = (demand) {s, e->database, 0};
		demands[i].n++;
	}
	return n;
}

static void
keep_if_further(mg_monitor_worker **best, mg_monitor_worker *w)
{
	if (*best == NULL || w->busy > (*best)->busy)
		*best = w;
}

static void
count_applier(supply *s, mg_monitor_worker *w, const demand *d)
{
	bool		is_own = w->database == d->database;

	s->n_own += is_own;
	if (w->idle && is_own)
		s->own_idle = w;
	else if (w->idle && (s->oldest_idle == NULL || w->used < s->oldest_idle->used))
		s->oldest_idle = w;
	else if (!w->idle && w->busy < d->first)
	{
		s->n_starting += is_own && w->id < 0;
		s->n_coming += is_own && w->id >= 0;
		s->n_looking += is_own && w->id >= 0 && w->busy == 0;
		s->any_behind = true;
	}
	else if (!w->idle)
		keep_if_further(is_own ? &s->own_ahead : &s->furthest_ahead, w);
}

static supply
find_supply(mg_monitor *m, const demand *d)
{
	supply		s = {0};

	for (int i = MG_MONITOR_AHEAD - 1; i >= MG_MONITOR_POOL; i--)
	{
		mg_monitor_worker *w = &m->workers[i];

		s.n_used += w->database != 0;
		if (w->database == 0)
			s.free = w;
		else if (w->retires)
			s.frees_soon = true;
		else
			count_applier(&s, w, d);
	}
	return s;
}

static void
step_back(mg_monitor_worker *w, mg_wakes *wakes)
{
	MG_ASSERT(w->busy != 0);
	if (!w->step_back)
		wake(wakes, w);
	w->step_back = true;
}

/* Only the first demand may disturb a busy applier, so that two cannot take turns at it. */
static void
make_room(const supply *s, bool is_first, mg_wakes *wakes)
{
	if (is_first && s->own_ahead != NULL)
		step_back(s->own_ahead, wakes);
	else if (s->frees_soon)
		return;
	else if (s->oldest_idle != NULL)
	{
		s->oldest_idle->idle = false;
		s->oldest_idle->retires = true;
		wake(wakes, s->oldest_idle);
	}
	else if (is_first && !s->any_behind && s->furthest_ahead != NULL)
	{
		s->furthest_ahead->retires = true;
		step_back(s->furthest_ahead, wakes);
	}
}

/*
 * All running appliers have a group.  Would one more, beside "n_starting", have a group's worth of
 * pages to read?  It could not begin with a writeset that depends on an uncommitted one.
 */
static bool
reads_need_process(mg_monitor *m, const demand *d, uint32_t n_starting)
{
	const mg_monitor_load *load = mg_monitor_load_of(m, d->database);

	MG_ASSERT(d->first > m->committed && d->first <= m->published);
	return load->lags && m->entries[d->first % MG_MONITOR_ENTRIES].depends <= m->committed &&
		mg_pace_reads_left_ns(&load->pace, d->n, n_starting) >= MG_PACE_GROUP_NS;
}

static void
assign_free(const supply *s, const demand *d, bool is_extra)
{
	MG_ASSERT(s->free != NULL && s->free->id < 0 && s->free->busy == 0);
	s->free->database = d->database;
	s->free->is_extra = is_extra;
}

/* Takes only a free place, and disturbs no other applier. */
static void
add_reader(mg_monitor *m, const supply *s, const demand *d, const mg_pool_limits *limits)
{
	if (s->n_looking > 0 || s->n_own >= limits->with_extras ||
		s->n_used >= limits->size - limits->size / RESERVED_PART ||
		!reads_need_process(m, d, s->n_starting))
		return;
	mg_monitor_load_of(m, d->database)->lags = false;
	assign_free(s, d, s->n_own >= limits->per_database);
}

/* The running appliers of the database are too few, and none of them is idle. */
static void
add_applier(mg_monitor *m, const supply *s, const demand *d, bool is_first,
			const mg_pool_limits *limits, mg_wakes *wakes)
{
	uint32_t	n_expected = s->n_coming + s->n_starting;

	if (!mg_pace_is_backlog(&mg_monitor_load_of(m, d->database)->pace, d->n, n_expected) ||
		(n_expected > 0 && s->n_own >= limits->per_database))
		add_reader(m, s, d, limits);
	else if (s->n_used < limits->size)
		assign_free(s, d, false);
	else if (n_expected == 0)
		make_room(s, is_first, wakes);
	else if (s->oldest_idle != NULL && s->oldest_idle->used + LONG_IDLE_SEQNOS < d->first)
		make_room(s, false, wakes);
}

/* Wakes one idle applier, and as many more as the waiting page reads can use. */
static void
wake_idle(mg_monitor *m, supply s, const demand *d, mg_wakes *wakes)
{
	const mg_pace *pace = &mg_monitor_load_of(m, d->database)->pace;

	for (;;)
	{
		MG_ASSERT(s.own_idle->busy == 0);
		s.own_idle->idle = false;
		wake(wakes, s.own_idle);
		if (!mg_pace_reads_wait(pace, d->n, s.n_looking + 1))
			return;
		s = find_supply(m, d);
		if (s.own_idle == NULL)
			return;
	}
}

void
mg_pool_dispatch(mg_monitor *m, const mg_pool_limits *limits, mg_wakes *wakes)
{
	demand		demands[MG_POOL_SIZE];
	int			n = find_demands(m, demands);

	MG_ASSERT(limits->size > 0 && limits->size <= MG_POOL_SIZE && limits->per_database > 0);
	for (int i = 0; i < n; i++)
	{
		const demand *d = &demands[i];
		const mg_pace *pace = &mg_monitor_load_of(m, d->database)->pace;
		supply		s = find_supply(m, d);

		if (!mg_pace_is_backlog(pace, d->n, s.n_coming) &&
			!mg_pace_reads_wait(pace, d->n, s.n_looking))
			continue;
		if (s.own_idle != NULL)
			wake_idle(m, s, d, wakes);
		else if (!limits->starts_fail || s.n_own == 0)
			add_applier(m, &s, d, i == 0, limits, wakes);
		else if (i == 0 && s.n_coming == 0 && s.own_ahead != NULL)
			step_back(s.own_ahead, wakes);
	}
}

/* At most doubles the appliers, because a process that starts needs a processor for a while. */
uint32_t
mg_pool_find_extras(mg_monitor *m, const mg_pool_limits *limits)
{
	demand		d = {.first = mg_monitor_first_unclaimed(m),.n = m->n_unclaimed};
	uint32_t	places = 0;
	uint32_t	n_starting = 0;

	MG_ASSERT(limits->per_database > 0 && limits->with_extras <= MG_MONITOR_POOL);
	if (d.n == 0 || limits->starts_fail)
		return 0;
	for (int i = 0; i < MG_MONITOR_POOL; i++)
		if (m->workers[i].id >= 0 && m->workers[i].busy == 0)
			return 0;
	for (int i = limits->per_database; i < limits->with_extras && n_starting < m->n_busy; i++)
	{
		if (m->workers[i].id >= 0 || !reads_need_process(m, &d, n_starting))
			continue;
		places |= UINT32_C(1) << i;
		n_starting++;
	}
	if (places != 0)
		mg_monitor_load_of(m, 0)->lags = false;
	return places;
}

void
mg_pool_join_extra(mg_monitor *m, int worker, int id)
{
	MG_ASSERT(worker > 0 && worker < MG_MONITOR_POOL && m->workers[worker].id < 0);
	mg_monitor_enlist(m, worker, id);
	m->workers[worker].is_extra = true;
}

void
mg_pool_dismiss_extras(mg_monitor *m, mg_wakes *wakes)
{
	for (int i = 0; i < MG_MONITOR_AHEAD; i++)
	{
		mg_monitor_worker *w = &m->workers[i];

		if (!w->is_extra || w->stays || w->id < 0)
			continue;
		MG_ASSERT(i > 0);
		w->idle = false;
		w->retires = true;
		if (w->busy != 0)
			step_back(w, wakes);
		else
			wake(wakes, w);
	}
}

/* Returns a place of the database, or NULL.  One that has a process is preferred. */
static mg_monitor_worker *
find_place(mg_monitor *m, uint32_t database)
{
	mg_monitor_worker *starting = NULL;

	for (int i = MG_MONITOR_POOL; i < MG_MONITOR_AHEAD; i++)
	{
		mg_monitor_worker *w = &m->workers[i];

		if (w->database != database || w->retires)
			continue;
		if (w->id >= 0)
			return w;
		starting = w;
	}
	return starting;
}

static int
count_used(const mg_monitor *m)
{
	int			n = 0;

	for (int i = MG_MONITOR_POOL; i < MG_MONITOR_AHEAD; i++)
		n += m->workers[i].database != 0;
	return n;
}

void
mg_pool_keep(mg_monitor *m, const uint32_t *databases, int n)
{
	for (int i = MG_MONITOR_POOL; i < MG_MONITOR_AHEAD; i++)
		m->workers[i].stays = false;
	for (int i = 0; i < n; i++)
	{
		mg_monitor_worker *w = find_place(m, databases[i]);

		MG_ASSERT(databases[i] != 0);
		if (w != NULL)
			w->stays = true;
	}
}

void
mg_pool_assign(mg_monitor *m, int size, uint32_t database)
{
	MG_ASSERT(size <= MG_POOL_SIZE && database != 0);
	if (find_place(m, database) != NULL || count_used(m) >= size)
		return;
	for (int i = MG_MONITOR_POOL; i < MG_MONITOR_AHEAD; i++)
	{
		if (m->workers[i].database != 0)
			continue;
		m->workers[i].database = database;
		m->workers[i].stays = true;
		return;
	}
}

mg_seqno
mg_pool_unserved(const mg_monitor *m)
{
	int			worker;
	const mg_order_entry *next = mg_monitor_next(m, &worker);

	if (next == NULL || next->kind != MG_ORDER_REMOTE || next->taken)
		return 0;
	for (int i = 0; i < MG_MONITOR_AHEAD; i++)
		if (m->workers[i].id >= 0 && m->workers[i].database == next->database)
			return 0;
	return next->seqno;
}

bool
mg_pool_is_starting(const mg_monitor *m, int worker)
{
	MG_ASSERT(worker >= MG_MONITOR_POOL && worker < MG_MONITOR_AHEAD);
	return m->workers[worker].database != 0 && m->workers[worker].id < 0;
}

uint32_t
mg_pool_join(mg_monitor *m, int worker, int id)
{
	if (!mg_pool_is_starting(m, worker))
		return 0;
	mg_monitor_enlist(m, worker, id);
	return m->workers[worker].database;
}

int
mg_pool_cancel(mg_monitor *m, int worker)
{
	if (mg_pool_is_starting(m, worker))
		mg_monitor_resign(m, worker, &(mg_wakes) {0});	/* a place of the pool wakes nobody */
	return count_used(m);
}
