/*
 * core/pool.c - see pool.h.
 */
#include "core/pool.h"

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
	int			n_coming;		/* of these, how many will reach its first entry by themselves */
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
		s->n_coming += is_own;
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

void
mg_pool_dispatch(mg_monitor *m, int size, int per_database, mg_wakes *wakes)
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
		else if (s.n_used < size && (s.n_coming == 0 || s.n_own < per_database))
		{
			MG_ASSERT(s.free != NULL && s.free->id < 0 && s.free->busy == 0);
			s.free->database = demands[i].database;
		}
		else if (s.n_coming == 0)
			make_room(&s, i == 0, wakes);
	}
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
	int			n = 0;

	if (mg_pool_is_starting(m, worker))
		m->workers[worker].database = 0;
	for (int i = MG_MONITOR_POOL; i < MG_MONITOR_AHEAD; i++)
		n += m->workers[i].database != 0;
	return n;
}
