/*
 * sim/commit/appliers.c - the appliers of one node, in simulated time.
 *
 * The hosts of the simulated cluster commit one writeset after the other, so this scene runs on its
 * own, with the production monitor and pool.  A process acts only when it has been woken.  The
 * scene has three parts: faults, a slow disk, and cached data with lock waits.
 */
#include "sim/sim.h"

#include "core/pool.h"

#define WRITESETS		1800	/* in each part */
#define WARM_UP			1500	/* of these; then the pace must be right */
#define AUTO_MAX		16
#define READ_US			1000
#define CPU_US			30
#define LATENCY_MAX_US	(3 * READ_US)
#define STALL_MAX_US	(500 * MS)
#define ASLEEP			INT64_MAX

typedef enum part
{
	PART_FAULTS,
	PART_SLOW,
	PART_CACHED
} part;

typedef struct applier
{
	bool		is_starting;
	int64_t		acts_us;
	int			n;				/* writesets in its group */
	int			n_applied;
	mg_pace_sample sample;
	mg_order_entry group[MG_PACE_GROUP_MAX];
} applier;

typedef struct scene
{
	world	   *w;
	part		part;
	int64_t		now;
	mg_pool_limits limits;
	uint32_t	n_databases;	/* during the faults */
	uint32_t	database;		/* of the other parts */
	int64_t		read_us;
	int64_t		publish_us;
	int64_t		round_us;
	mg_seqno	base;			/* the last seqno before this part */
	int64_t		published_us[WRITESETS + 1];
	int			n_groups;		/* after the warm-up */

	mg_wakes	wakes;
	applier		appliers[MG_MONITOR_AHEAD];
	mg_monitor	m;
} scene;

static bool
is_warm(const scene *s, mg_seqno seqno)
{
	return s->part != PART_FAULTS && seqno > s->base + WARM_UP;
}

static bool
is_permanent(const scene *s, int i)
{
	return i < s->limits.per_database;
}

static void
deliver_wakes(scene *s)
{
	while (s->wakes.n > 0)
	{
		applier    *a = &s->appliers[s->wakes.ids[--s->wakes.n]];

		if (a->acts_us == ASLEEP)
			a->acts_us = s->now + between(s->w, 5, 50);
	}
}

/* ---- the provider and the sessions ---- */

static void
publish_one(scene *s)
{
	mg_order_entry e = {
		.seqno = s->m.published + 1,.owner = -1,.kind = MG_ORDER_REMOTE,.database = s->database
	};

	if (s->part == PART_FAULTS)
	{
		e.database = (uint32_t) rnd(s->w, s->n_databases);
		e.depends = percent(s->w, 20) ? e.seqno - 1 - rnd(s->w, e.seqno < 8 ? e.seqno : 8) : 0;
		if (percent(s->w, 20))
			e.kind = percent(s->w, 70) ? MG_ORDER_LOCAL : MG_ORDER_SKIP;
	}
	if (!mg_monitor_publish(&s->m, &e))
		sim_fail(s->w, "appliers: the ring is full");
	s->published_us[e.seqno - s->base] = s->now;
}

/* On the slow disk, the load keeps half of the permitted appliers busy. */
static void
publish(scene *s)
{
	int64_t		n = s->part == PART_SLOW ? 1 : s->part == PART_CACHED ? 60 : spread(s->w, 1, 50);

	for (int i = 0; i < n && s->m.published < s->base + WRITESETS; i++)
		publish_one(s);
	mg_monitor_wake(&s->m, &s->wakes);
	if (s->m.published == s->base + WRITESETS)
		s->publish_us = ASLEEP;
	else if (s->part == PART_SLOW)
		s->publish_us = s->now + 2 * READ_US / s->limits.with_extras;
	else
		s->publish_us = s->now + (s->part == PART_CACHED ? 5 * MS : spread(s->w, 10, 10 * MS));
	s->round_us = s->now;
}

static void
start(scene *s, int i)
{
	applier    *a = &s->appliers[i];

	if (a->is_starting || s->limits.starts_fail)
		return;
	if (s->part == PART_CACHED && is_warm(s, s->m.committed) &&
		(i < MG_MONITOR_POOL || s->m.workers[i].is_extra))
		sim_fail(s->w, "appliers: an extra one starts although the data is cached");
	a->is_starting = true;
	a->acts_us = s->now + between(s->w, 1 * MS, 3 * MS);
}

static void
check_limit(scene *s, uint32_t database)
{
	int			n = 0;

	for (int i = 0; i < MG_MONITOR_AHEAD; i++)
	{
		const mg_monitor_worker *worker = &s->m.workers[i];

		n += worker->id >= 0 && worker->database == database && !worker->retires;
	}
	if (n > s->limits.with_extras && s->part != PART_FAULTS)
		sim_fail(s->w, "appliers: database %u has %d, and may have %d", database, n,
				 s->limits.with_extras);
}

static void
run_provider(scene *s)
{
	uint32_t	extras = mg_pool_find_extras(&s->m, &s->limits);

	mg_pool_dispatch(&s->m, &s->limits, &s->wakes);
	for (int i = 0; i < MG_MONITOR_AHEAD; i++)
		if (i < MG_MONITOR_POOL ? (extras >> i & 1) != 0 : mg_pool_is_starting(&s->m, i))
			start(s, i);
	if (s->part == PART_FAULTS)
	{
		s->limits.starts_fail = percent(s->w, s->limits.starts_fail ? 80 : 1);
		if (s->limits.starts_fail)
			mg_pool_dismiss_extras(&s->m, &s->wakes);
		if (percent(s->w, 1))
			s->read_us = percent(s->w, 30) ? 0 : spread(s->w, 50, 2 * MS);
	}
	s->round_us = s->now + MS;
}

/* A session commits in its turn, or leaves its writeset to an applier. */
static void
run_sessions(scene *s)
{
	const mg_order_entry *e;
	int			worker;

	while ((e = mg_monitor_next(&s->m, &worker)) != NULL && e->kind == MG_ORDER_LOCAL)
	{
		if (percent(s->w, 10))
			mg_monitor_replay(&s->m, e->seqno, &s->wakes);
		else
			mg_monitor_leave(&s->m, e->seqno, &s->wakes);
		deliver_wakes(s);
	}
}

/* ---- an applier ---- */

static void
give_back(scene *s, int i)
{
	applier    *a = &s->appliers[i];

	if (a->n > 0)
		mg_monitor_unclaim(&s->m, i, a->group[0].seqno, a->group[a->n - 1].seqno, &s->wakes);
	a->n = 0;
	a->acts_us = s->now + 1;
}

static void
end_process(scene *s, int i)
{
	give_back(s, i);
	mg_monitor_resign(&s->m, i, &s->wakes);
	s->appliers[i].acts_us = ASLEEP;
}

static void
join(scene *s, int i)
{
	s->appliers[i].is_starting = false;
	if (i < MG_MONITOR_POOL)
		mg_pool_join_extra(&s->m, i, i);
	else if (mg_pool_join(&s->m, i, i) == 0)
		return;
	s->w->sum.extra_appliers += s->m.workers[i].is_extra;
	check_limit(s, s->m.workers[i].database);
	s->appliers[i].acts_us = s->now + 1;
}

static void
look_for_work(scene *s, int i)
{
	applier    *a = &s->appliers[i];

	if (s->m.workers[i].retires)
	{
		s->w->sum.extras_retired += s->m.workers[i].is_extra;
		end_process(s, i);
		return;
	}
	a->n = mg_monitor_claim(&s->m, i, a->group, MG_PACE_GROUP_MAX, UINT64_MAX, &s->wakes);
	a->n_applied = 0;
	a->sample = (mg_pace_sample) {.n_writesets = (uint32_t) a->n};
	if (a->n > 0 || mg_monitor_idle(&s->m, i))
		a->acts_us = s->now + 1;
}

static void
apply_next(scene *s, int i)
{
	applier    *a = &s->appliers[i];
	const mg_order_entry *e = &a->group[a->n_applied];
	bool		meets_lock = s->part != PART_SLOW && rnd(s->w, 200) == 0;

	if (e->database != s->m.workers[i].database)
		sim_fail(s->w, "appliers: number %d has a writeset of another database", i);
	if (e->depends < a->group[0].seqno && mg_monitor_must_wait(&s->m, i, e->depends))
		return;
	a->n_applied++;
	a->sample.cpu_us += CPU_US;
	a->sample.read_us += (uint64_t) s->read_us;
	a->acts_us = s->now + CPU_US + s->read_us + (meets_lock ? spread(s->w, MS, 30 * MS) : 0);
}

static void
commit_group(scene *s, int i)
{
	applier    *a = &s->appliers[i];
	mg_seqno	first = a->group[0].seqno;
	int64_t		latency_us = s->now - s->published_us[first - s->base];

	if (first != s->m.committed + 1)
		sim_fail(s->w, "appliers: seqno %llu commits out of order", (unsigned long long) first);
	if (is_warm(s, first))
	{
		if (s->part == PART_SLOW && latency_us > LATENCY_MAX_US)
			sim_fail(s->w, "appliers: a writeset with one page read takes %lld us",
					 (long long) latency_us);
		s->n_groups++;
	}
	mg_monitor_leave(&s->m, a->group[a->n - 1].seqno, &s->wakes);
	mg_monitor_done(&s->m, i);
	mg_monitor_measure(&s->m, i, &a->sample);
	if (s->part == PART_CACHED && is_warm(s, first) && s->m.workers[i].is_extra &&
		!s->m.workers[i].retires)
		sim_fail(s->w, "appliers: an extra one keeps applying cached data");
	a->n = 0;
	a->acts_us = s->now + 1;
}

static void
run_applier(scene *s, int i)
{
	applier    *a = &s->appliers[i];
	bool		fails = s->part == PART_FAULTS && rnd(s->w, 300) == 0;

	a->acts_us = ASLEEP;
	if (a->is_starting)
		join(s, i);
	else if (fails && !is_permanent(s, i))
		end_process(s, i);
	else if (a->n == 0)
		look_for_work(s, i);
	else if (fails || s->m.workers[i].step_back)
		give_back(s, i);
	else if (a->n_applied < a->n)
		apply_next(s, i);
	else if (mg_monitor_is_turn(&s->m, a->group[0].seqno, i))
		commit_group(s, i);
}

/* ---- the parts ---- */

static void
step(scene *s)
{
	int			next = 0;

	for (int i = 1; i < MG_MONITOR_AHEAD; i++)
		if (s->appliers[i].acts_us < s->appliers[next].acts_us)
			next = i;
	s->now = s->round_us < s->publish_us ? s->round_us : s->publish_us;
	if (s->appliers[next].acts_us < s->now)
	{
		s->now = s->appliers[next].acts_us;
		run_applier(s, next);
	}
	else if (s->now == s->publish_us)
		publish(s);
	else
		run_provider(s);
	deliver_wakes(s);
	run_sessions(s);
}

static void
run_part(scene *s, part which, int64_t read_us)
{
	int64_t		progress_us = s->now;

	s->part = which;
	s->read_us = read_us;
	s->base = s->m.published;
	s->publish_us = s->now;
	s->n_groups = 0;
	while (s->m.committed < s->base + WRITESETS)
	{
		mg_seqno	before = s->m.committed;

		step(s);
		if (s->m.committed != before)
			progress_us = s->now;
		if (s->now - progress_us > STALL_MAX_US)
			sim_fail(s->w, "appliers: none commits seqno %llu", (unsigned long long) before + 1);
	}
	mg_monitor_check(&s->m);
}

/* As after a pause in the load */
static void
end_idle_processes(scene *s)
{
	for (int i = 0; i < MG_MONITOR_AHEAD; i++)
	{
		s->appliers[i].is_starting = false;
		if (!is_permanent(s, i))
			end_process(s, i);
	}
}

void
appliers_scene(world *w)
{
	static scene s;				/* a failure leaves by a jump, so nothing is allocated */
	uint64_t	rng = w->rng;

	memset(&s, 0, sizeof(s));
	s.w = w;
	s.limits.size = percent(w, 50) ? MG_POOL_SIZE : (int) between(w, 1, 8);
	s.limits.per_database = (int) between(w, 1, 4);
	s.limits.with_extras = percent(w, 80) ? AUTO_MAX : s.limits.per_database;
	s.n_databases = (uint32_t) spread(w, 1, 40);
	s.database = (uint32_t) rnd(w, 2);
	mg_monitor_init(&s.m);
	for (int i = 0; i < MG_MONITOR_AHEAD; i++)
	{
		s.appliers[i].acts_us = is_permanent(&s, i) ? 0 : ASLEEP;
		if (is_permanent(&s, i))
			mg_monitor_enlist(&s.m, i, i);
	}

	run_part(&s, PART_FAULTS, READ_US);
	end_idle_processes(&s);
	s.limits.size = MG_POOL_SIZE;
	s.limits.starts_fail = false;
	run_part(&s, PART_SLOW, READ_US);
	run_part(&s, PART_CACHED, 0);
	if (s.n_groups > (WRITESETS - WARM_UP) / MG_PACE_BACKLOG_MAX)
		sim_fail(w, "appliers: cached data is applied in %d groups", s.n_groups);

	/* The cluster's run does not depend on this scene. */
	w->rng = rng;
}
