/*
 * test/unit/test_pool.c - the pool of appliers with random actors and more databases than places.
 *
 * A process acts only when it was woken.  If nobody can act while an entry is uncommitted, the
 * commit order is deadlocked.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <cmocka.h>

#include "core/pool.h"
#include "seed.h"

#define GROUP		4
#define ENTRIES		1500
#define SESSION		100			/* the process of all local entries */
#define PATIENCE	200000		/* steps without a commit */

typedef struct applier
{
	bool		awake;
	mg_order_entry group[GROUP];
	int			n;
} applier;

typedef struct plant
{
	mg_monitor *m;
	applier		appliers[MG_MONITOR_AHEAD];
	int			size;
	uint32_t	databases;
	int			starts;
	bool		starts_fail;	/* and no process exits by itself */
	mg_wakes	wakes;
} plant;

static void
deliver_wakes(plant *p)
{
	while (p->wakes.n > 0)
		if (p->wakes.ids[--p->wakes.n] != SESSION)
			p->appliers[p->wakes.ids[p->wakes.n]].awake = true;
}

static void
publish(plant *p)
{
	mg_order_entry e = {.seqno = p->m->published + 1,.owner = -1,.kind = MG_ORDER_REMOTE};

	e.database = (uint32_t) test_random_below(p->databases);
	if (test_random_chance(20))
		e.kind = test_random_chance(50) ? MG_ORDER_LOCAL : MG_ORDER_SKIP;
	assert_true(mg_monitor_publish(p->m, &e));
	mg_monitor_wake(p->m, &p->wakes);
}

/* Sessions do nothing until their turn, and then half of them leave the entry to an applier. */
static void
run_session(plant *p)
{
	int			worker;
	const mg_order_entry *next = mg_monitor_next(p->m, &worker);

	if (next != NULL && next->kind == MG_ORDER_LOCAL && test_random_chance(50))
		mg_monitor_replay(p->m, next->seqno, &p->wakes);
	else if (next != NULL && next->kind == MG_ORDER_LOCAL)
		mg_monitor_leave(p->m, next->seqno, &p->wakes);
}

static void
give_back(plant *p, int i)
{
	applier    *a = &p->appliers[i];

	if (a->n > 0)
		mg_monitor_unclaim(p->m, i, a->group[0].seqno, a->group[a->n - 1].seqno, &p->wakes);
	a->n = 0;
}

static void
run_applier(plant *p, int i)
{
	applier    *a = &p->appliers[i];
	const mg_monitor_worker *w = &p->m->workers[i];

	if (a->n > 0 && w->step_back)
		give_back(p, i);
	else if (i >= MG_MONITOR_POOL &&
			 ((a->n == 0 && w->retires) || (!p->starts_fail && test_random_below(500) == 0)))
	{
		give_back(p, i);
		mg_monitor_resign(p->m, i, &p->wakes);
	}
	else if (a->n == 0)
	{
		a->n = mg_monitor_claim(p->m, i, a->group, GROUP, UINT64_MAX, &p->wakes);
		for (int k = 0; k < a->n; k++)
			assert_int_equal(a->group[k].database, w->database);
		a->awake = a->n > 0 || mg_monitor_idle(p->m, i);
	}
	else if (mg_monitor_is_turn(p->m, a->group[0].seqno, i))
	{
		mg_monitor_leave(p->m, a->group[a->n - 1].seqno, &p->wakes);
		mg_monitor_done(p->m, i);
		a->n = 0;
	}
	else
		a->awake = false;
}

static mg_pool_limits
limits_of(const plant *p)
{
	return (mg_pool_limits) {
		.size = p->size,.per_database = 2,.with_extras = 4,.starts_fail = p->starts_fail
	};
}

static void
dispatch(plant *p)
{
	mg_pool_limits limits = limits_of(p);

	mg_pool_dispatch(p->m, &limits, &p->wakes);
}

static void
step(plant *p)
{
	int			i = MG_MONITOR_POOL - 1 + (int) test_random_below((uint64_t) p->size + 1);

	if (p->m->published < ENTRIES && test_random_chance(10))
		publish(p);
	else if (test_random_chance(10))
		run_session(p);
	else if (test_random_chance(10))
		dispatch(p);
	else if (i >= MG_MONITOR_POOL && mg_pool_is_starting(p->m, i) && test_random_chance(5))
		assert_in_range(mg_pool_cancel(p->m, i), 0, p->size - 1);
	else if (i >= MG_MONITOR_POOL && !p->starts_fail && mg_pool_join(p->m, i, i) != 0)
	{
		p->appliers[i].awake = true;
		p->starts++;
	}
	else if (p->m->workers[i].id >= 0 && p->appliers[i].awake)
		run_applier(p, i);
	deliver_wakes(p);
}

static plant
make_plant(int size, uint32_t databases)
{
	plant		p = {.m = mg_alloc(sizeof(mg_monitor)),.size = size,.databases = databases};

	mg_monitor_init(p.m);
	mg_monitor_enlist(p.m, MG_MONITOR_POOL - 1, MG_MONITOR_POOL - 1);
	p.appliers[MG_MONITOR_POOL - 1].awake = true;
	return p;
}

static void
commit_all(plant *p)
{
	int			waited = 0;

	while (p->m->committed < ENTRIES)
	{
		mg_seqno	before = p->m->committed;

		step(p);
		waited = p->m->committed == before ? waited + 1 : 0;
		assert_in_range(waited, 0, PATIENCE);
		if (waited == 0)
			mg_monitor_check(p->m);
	}
	for (int i = MG_MONITOR_POOL + p->size; i < MG_MONITOR_AHEAD; i++)
		assert_int_equal(p->m->workers[i].database, 0);
}

/* Returns the number of processes that were started. */
static int
run(int size, uint32_t databases)
{
	plant		p = make_plant(size, databases);

	commit_all(&p);
	mg_free(p.m);
	return p.starts;
}

/* Gives each further database an idle applier that stays.  Database 1 gets the first place. */
static void
start_kept_appliers(plant *p)
{
	for (uint32_t database = 1; database < p->databases; database++)
	{
		int			i = MG_MONITOR_POOL + (int) database - 1;

		mg_pool_assign(p->m, p->size, database);
		assert_int_equal(mg_pool_join(p->m, i, i), database);
		assert_true(p->m->workers[i].stays);
		assert_false(mg_monitor_idle(p->m, i));
	}
}

static void
publish_for(plant *p, uint32_t database, int n)
{
	while (n-- > 0)
	{
		mg_order_entry e = {
			.seqno = p->m->published + 1,.owner = -1,.kind = MG_ORDER_REMOTE,.database = database
		};

		assert_true(mg_monitor_publish(p->m, &e));
	}
}

static void
any_pool_serves_many_databases(void **state)
{
	static const int sizes[] = {1, 2, 5, MG_POOL_SIZE};

	(void) state;
	for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++)
	{
		assert_true(run(sizes[i], 4) > 0);
		assert_true(run(sizes[i], 100) > 0);
	}
}

static void
appliers_stay_while_there_is_room(void **state)
{
	(void) state;
	assert_in_range(run(MG_POOL_SIZE, 5), 4, ENTRIES / 10);
	assert_int_equal(run(MG_POOL_SIZE, 1), 0);
}

static void
running_appliers_suffice_while_starts_fail(void **state)
{
	plant		p = make_plant(MG_POOL_SIZE, 4);

	(void) state;
	start_kept_appliers(&p);
	p.m->workers[MG_MONITOR_AHEAD - 1].database = 1;	/* a second applier never appears */
	p.starts_fail = true;
	commit_all(&p);
	mg_free(p.m);
}

static void
one_applier_of_each_kept_database_stays(void **state)
{
	plant		p = make_plant(3, 3);
	mg_monitor_worker *pool = &p.m->workers[MG_MONITOR_POOL];
	const uint32_t kept[] = {2, 7};

	(void) state;
	start_kept_appliers(&p);
	mg_pool_assign(p.m, p.size, 2);
	assert_int_equal(pool[2].database, 0);
	pool[2].database = 2;
	mg_pool_assign(p.m, p.size, 7);
	assert_int_equal(pool[3].database, 0);
	mg_pool_keep(p.m, kept, 2);
	assert_true(!pool[0].stays && pool[1].stays && !pool[2].stays);
	mg_free(p.m);
}

static void
only_a_long_idle_applier_yields_to_a_backlog(void **state)
{
	(void) state;
	for (int is_long = 0; is_long <= 1; is_long++)
	{
		plant		p = make_plant(2, 3);

		start_kept_appliers(&p);
		mg_monitor_reset(p.m, is_long ? MG_MONITOR_ENTRIES : 0);
		publish_for(&p, 1, 2 * MG_PACE_BACKLOG_MAX);
		dispatch(&p);
		dispatch(&p);
		assert_int_equal(p.m->workers[MG_MONITOR_POOL + 1].retires, is_long);
		mg_free(p.m);
	}
}

static void
an_entry_without_a_running_applier_is_unserved(void **state)
{
	plant		p = make_plant(2, 2);

	(void) state;
	assert_int_equal(mg_pool_unserved(p.m), 0);
	publish_for(&p, 1, 1);
	p.starts_fail = true;
	dispatch(&p);
	assert_int_equal(mg_pool_unserved(p.m), 1);
	assert_int_equal(mg_pool_join(p.m, MG_MONITOR_POOL, MG_MONITOR_POOL), 1);
	assert_int_equal(mg_pool_unserved(p.m), 0);

	mg_monitor_reset(p.m, 1);
	publish_for(&p, 0, 1);
	assert_int_equal(mg_pool_unserved(p.m), 0);
	mg_monitor_resign(p.m, MG_MONITOR_POOL - 1, &p.wakes);
	assert_int_equal(mg_pool_unserved(p.m), 2);
	mg_free(p.m);
}

/* Two appliers of the database have a group each, have measured slow reads, and more waits. */
static plant
make_lagging_plant(uint32_t database, int size)
{
	plant		p = {.m = mg_alloc(sizeof(mg_monitor)),.size = size};
	int			first = database == 0 ? 0 : MG_MONITOR_POOL;

	mg_monitor_init(p.m);
	publish_for(&p, database, 100);
	for (int i = first; i < first + 2; i++)
	{
		p.m->workers[i].database = database;
		mg_monitor_enlist(p.m, i, i);
		mg_monitor_measure(p.m, i, &(mg_pace_sample) {MG_PACE_GROUP_MAX, 1000, 200000});
		assert_int_equal(mg_monitor_claim(p.m, i, p.appliers[i].group, GROUP, 1, &p.wakes), 1);
	}
	return p;
}

/* Returns the number of extra appliers that one round of the provider asks for. */
static int
ask_for_extras(plant *p)
{
	mg_pool_limits limits = limits_of(p);
	uint32_t	places = mg_pool_find_extras(p->m, &limits);
	int			n = 0;

	for (int i = 0; i < MG_MONITOR_AHEAD; i++)
		n += (i < MG_MONITOR_POOL && (places >> i & 1) != 0) - p->m->workers[i].is_extra;
	dispatch(p);
	for (int i = 0; i < MG_MONITOR_AHEAD; i++)
		n += p->m->workers[i].is_extra;
	return n;
}

static void
blocked_appliers_get_no_further_extras(void **state)
{
	(void) state;
	for (uint32_t database = 0; database <= 1; database++)
	{
		plant		p = make_lagging_plant(database, MG_POOL_SIZE);

		assert_int_equal(ask_for_extras(&p), database == 0 ? 2 : 1);
		assert_int_equal(ask_for_extras(&p), 0);
		mg_free(p.m);
	}
}

static void
no_extra_starts_for_a_dependent_writeset_or_while_starts_fail(void **state)
{
	(void) state;
	for (uint32_t database = 0; database <= 1; database++)
	{
		plant		p = make_lagging_plant(database, MG_POOL_SIZE);

		p.m->entries[3].depends = 2;
		assert_int_equal(ask_for_extras(&p), 0);
		p.m->entries[3].depends = 0;
		p.starts_fail = true;
		assert_int_equal(ask_for_extras(&p), 0);
		p.starts_fail = false;
		assert_true(ask_for_extras(&p) > 0);
		mg_free(p.m);
	}
}

static void
extras_leave_places_to_other_databases(void **state)
{
	plant		p = make_lagging_plant(1, 4);

	(void) state;
	mg_pool_assign(p.m, p.size, 2);
	assert_int_equal(ask_for_extras(&p), 0);
	p.size++;
	assert_int_equal(ask_for_extras(&p), 1);
	mg_free(p.m);
}

static void
a_dismissed_extra_gives_its_group_back(void **state)
{
	(void) state;
	for (uint32_t database = 0; database <= 1; database++)
	{
		plant		p = make_lagging_plant(database, MG_POOL_SIZE);
		mg_monitor_worker *w = &p.m->workers[database == 0 ? 0 : MG_MONITOR_POOL];

		w[1].is_extra = true;
		p.wakes.n = 0;
		mg_pool_dismiss_extras(p.m, &p.wakes);
		assert_false(w[0].retires || w[0].step_back);
		assert_true(w[1].retires && w[1].step_back);
		assert_int_equal(p.wakes.n, 1);
		assert_int_equal(p.wakes.ids[0], w[1].id);
		mg_free(p.m);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(any_pool_serves_many_databases),
		cmocka_unit_test(appliers_stay_while_there_is_room),
		cmocka_unit_test(running_appliers_suffice_while_starts_fail),
		cmocka_unit_test(one_applier_of_each_kept_database_stays),
		cmocka_unit_test(only_a_long_idle_applier_yields_to_a_backlog),
		cmocka_unit_test(an_entry_without_a_running_applier_is_unserved),
		cmocka_unit_test(blocked_appliers_get_no_further_extras),
		cmocka_unit_test(no_extra_starts_for_a_dependent_writeset_or_while_starts_fail),
		cmocka_unit_test(extras_leave_places_to_other_databases),
		cmocka_unit_test(a_dismissed_extra_gives_its_group_back),
	};

	test_seed("test_pool");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
