/*
 * core/pool.c - see pool.h.
 */
#include "core/pool.h"

/* After this many seqnos without work, an applier makes room even for another's second applier. */
#define LONG_IDLE_SEQNOS	MG_MONITOR_ENTRIES

/* The entries of one database that wait in the window */
typedef struct demand
{
	mg_seqno	first;
	uint32_t	database;
	int			n;
} demand;

/* The pool, as one demand sees it */
typedef struct supply
{
	int			n_used;
	int			n_own;			/* appliers of that database */
	int			n_starting;		/* of these, how many have no process yet */
	int			n_coming;		/* of the others, how many reach its first entry by themselves */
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

/* The running appliers of the database are too few, and none of them is idle. */
static void
add_applier(const supply *s, const demand *d, bool is_first, int size, int per_database,
			mg_wakes *wakes)
{
	int			n_expected = s->n_coming + s->n_starting;

	if (d->n <= n_expected * MG_UNCLAIMED_PER_WORKER ||
		(n_expected > 0 && s->n_own >= per_database))
		return;
	if (s->n_used < size)
	{
		MG_ASSERT(s->free != NULL && s->free->id < 0 && s->free->busy == 0);
		s->free->database = d->database;
	}
	else if (n_expected == 0)
		make_room(s, is_first, wakes);
	else if (s->oldest_idle != NULL && s->oldest_idle->used + LONG_IDLE_SEQNOS < d->first)
		make_room(s, false, wakes);
}

void
mg_pool_dispatch(mg_monitor *m, int size, int per_database, bool starts_fail, mg_wakes *wakes)
{
	demand		demands[MG_POOL_SIZE];
	int			n = find_demands(m, demands);

	MG_ASSERT(size > 0 && size <= MG_POOL_SIZE && per_database > 0);
	for (int i = 0; i < n; i++)
	{
		supply		s = find_supply(m, &demands[i]);

		if (demands[i].n <= s.n_coming * MG_UNCLAIMED_PER_WORKER)
			continue;
		if (s.own_idle != NULL)
		{
			s.own_idle->idle = false;
			wake(wakes, s.own_idle);
		}
		else if (!starts_fail || s.n_own == 0)
			add_applier(&s, &demands[i], i == 0, size, per_database, wakes);
		else if (i == 0 && s.n_coming == 0 && s.own_ahead != NULL)
			step_back(s.own_ahead, wakes);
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
		mg_monitor_enlist(m, worker, -1);
	return count_used(m);
}
