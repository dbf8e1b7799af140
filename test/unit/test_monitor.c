/*
 * test/unit/test_monitor.c - the order of commits with random actors: a
 * provider that publishes, appliers that take groups, wait for dependencies and
 * turns and fail now and then, sessions that commit their own or give it up.
 * A process acts only when it was woken; if all sleep and something is left to
 * commit, a wake-up was lost.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <cmocka.h>

#include "core/monitor.h"
#include "seed.h"

#define WORKERS		4
#define SESSIONS	8
#define GROUP		8
#define FIRST_SESSION 100		/* ids: workers from 0, sessions from here */
#define AHEAD_ID	50			/* who has applied some entries before they are published */

typedef enum doing
{
	ASLEEP_IDLE = 0,
	DEPENDENCY,
	TURN,
	FREE						/* looks for work */
} doing;

typedef struct worker
{
	doing		at;
	bool		awake;
	mg_order_entry group[GROUP];
	int			n;
	int			applied;
} worker;

typedef struct session
{
	mg_seqno	seqno;			/* of its entry, 0: none */
	bool		awake;
} session;

typedef struct plant
{
	mg_monitor *m;
	worker		workers[WORKERS];
	session		sessions[SESSIONS];
	bool		ahead_awake;
	int			n_ahead;
	mg_seqno	committed_max;
	unsigned	fail_percent;
} plant;

static void
deliver_wakes(plant *p, const mg_wakes *wakes)
{
	for (int i = 0; i < wakes->n; i++)
	{
		int			id = wakes->ids[i];

		if (id >= FIRST_SESSION)
			p->sessions[id - FIRST_SESSION].awake = true;
		else if (id == AHEAD_ID)
			p->ahead_awake = true;
		else
			p->workers[id].awake = true;
	}
	mg_monitor_check(p->m);
}

static void
publish(plant *p)
{
	mg_wakes	wakes = {0};
	int			n = 1 + (int) test_random_below(6);

	for (int i = 0; i < n; i++)
	{
		mg_seqno	s = p->m->published + 1;
		mg_order_entry e = {.seqno = s,.owner = -1,.kind = MG_ORDER_REMOTE};
		int			who = (int) test_random_below(SESSIONS);

		e.depends = s - 1 - (test_random_below(3) == 0 ? 0 : test_random_below(s < 20 ? s : 20));
		e.place.len = 100;
		if (test_random_chance(15))
			e.kind = MG_ORDER_SKIP;
		else if (test_random_chance(30) && p->sessions[who].seqno == 0)
		{
			e.kind = MG_ORDER_LOCAL;
			e.slot = (uint32_t) who;
			e.owner = FIRST_SESSION + who;
		}
		if (e.kind == MG_ORDER_REMOTE && p->m->workers[MG_MONITOR_AHEAD].busy == 0 && test_random_chance(10))
		{
			if (!mg_monitor_publish_ahead(p->m, &e, MG_MONITOR_AHEAD, &wakes))
				break;
			p->n_ahead++;
		}
		else if (!mg_monitor_publish(p->m, &e))
			break;
		if (e.kind == MG_ORDER_LOCAL)
			p->sessions[who] = (session) {.seqno = s,.awake = true};	/* it has got its verdict meanwhile */
	}
	mg_monitor_wake(p->m, &wakes);
	deliver_wakes(p, &wakes);
}

static void
leave(plant *p, mg_seqno first, mg_seqno last)
{
	mg_wakes	wakes = {0};

	assert_int_equal(p->m->committed, first - 1);	/* strictly in order */
	mg_monitor_leave(p->m, last, &wakes);
	deliver_wakes(p, &wakes);
}

static void
session_acts(plant *p, int i)
{
	session    *s = &p->sessions[i];
	mg_wakes	wakes = {0};

	s->awake = false;
	if (s->seqno == 0)
		return;
	if (test_random_chance(p->fail_percent))
	{
		mg_monitor_replay(p->m, s->seqno, &wakes);
		s->seqno = 0;
		deliver_wakes(p, &wakes);
	}
	else if (mg_monitor_is_turn(p->m, s->seqno, FIRST_SESSION + i))
	{
		leave(p, s->seqno, s->seqno);
		s->seqno = 0;
	}
}

static void
give_back(plant *p, int i)
{
	worker	   *w = &p->workers[i];
	mg_wakes	wakes = {0};

	mg_monitor_unclaim(p->m, i, w->group[0].seqno, w->group[w->n - 1].seqno, &wakes);
	deliver_wakes(p, &wakes);
	w->n = 0;
	w->at = FREE;
	w->awake = true;
}

static void
worker_looks(plant *p, int i)
{
	worker	   *w = &p->workers[i];
	mg_wakes	wakes = {0};

	w->applied = 0;
	w->n = mg_monitor_claim(p->m, i, w->group, GROUP, 450, &wakes);
	deliver_wakes(p, &wakes);
	if (w->n > 0)
	{
		w->at = DEPENDENCY;
		w->awake = true;
	}
	else
	{
		w->at = ASLEEP_IDLE;
		w->awake = mg_monitor_idle(p->m, i);
	}
}

static void
worker_acts(plant *p, int i)
{
	worker	   *w = &p->workers[i];

	w->awake = false;
	switch (w->at)
	{
		case ASLEEP_IDLE:
		case FREE:
			worker_looks(p, i);
			return;
		case DEPENDENCY:
			if (p->m->workers[i].step_back || test_random_chance(p->fail_percent))
			{
				give_back(p, i);
				return;
			}
			while (w->applied < w->n)
			{
				mg_seqno	depends = w->group[w->applied].depends;

				if (depends < w->group[0].seqno && mg_monitor_must_wait(p->m, i, depends))
				{
					mg_monitor_check(p->m);
					return;
				}
				w->applied++;
			}
			w->at = TURN;
			/* fall through */
		case TURN:
			if (p->m->workers[i].step_back)
			{
				give_back(p, i);
				return;
			}
			if (!mg_monitor_is_turn(p->m, w->group[0].seqno, i))
				return;
			leave(p, w->group[0].seqno, w->group[w->n - 1].seqno);
			mg_monitor_done(p->m, i);
			mg_monitor_check(p->m);
			w->at = FREE;
			w->awake = true;
			return;
	}
}

/* It commits its one entry at its turn, or leaves it to the others. */
static void
ahead_acts(plant *p)
{
	mg_seqno	seqno = p->m->workers[MG_MONITOR_AHEAD].busy;
	mg_wakes	wakes = {0};

	p->ahead_awake = false;
	if (seqno == 0)
		return;
	if (test_random_chance(p->fail_percent))
	{
		mg_monitor_unclaim(p->m, MG_MONITOR_AHEAD, seqno, seqno, &wakes);
		deliver_wakes(p, &wakes);
	}
	else if (mg_monitor_is_turn(p->m, seqno, AHEAD_ID))
	{
		leave(p, seqno, seqno);
		mg_monitor_done(p->m, MG_MONITOR_AHEAD);
		mg_monitor_check(p->m);
	}
}

static bool
one_acts(plant *p)
{
	if (p->ahead_awake && test_random_chance(20))
	{
		ahead_acts(p);
		return true;
	}
	int			start = (int) test_random_below(WORKERS + SESSIONS);

	for (int k = 0; k < WORKERS + SESSIONS; k++)
	{
		int			who = (start + k) % (WORKERS + SESSIONS);

		if (who < WORKERS ? p->workers[who].awake : p->sessions[who - WORKERS].awake)
		{
			if (who < WORKERS)
				worker_acts(p, who);
			else
				session_acts(p, who - WORKERS);
			return true;
		}
	}
	if (!p->ahead_awake)
		return false;
	ahead_acts(p);
	return true;
}

static void
run(unsigned fail_percent, int rounds)
{
	plant		p = {.fail_percent = fail_percent};

	p.m = mg_alloc(sizeof(mg_monitor));
	mg_monitor_init(p.m);
	mg_monitor_reset(p.m, test_random_below(100000));
	for (int i = 0; i < WORKERS; i++)
	{
		mg_monitor_enlist(p.m, i, i);
		p.workers[i].at = FREE;
		p.workers[i].awake = true;
	}
	mg_monitor_enlist(p.m, MG_MONITOR_AHEAD, AHEAD_ID);
	for (int k = 0; k < rounds; k++)
	{
		if (test_random_chance(20) && p.m->published - p.m->committed < 500)
			publish(&p);
		else
			(void) one_acts(&p);
	}
	p.fail_percent = 0;
	for (int k = 0; one_acts(&p); k++)
		assert_true(k < 1000000);
	assert_int_equal(p.m->committed, p.m->published);	/* else somebody sleeps who has something to do */
	assert_int_equal(p.m->n_busy, 0);
	assert_true(p.n_ahead > 0);
	mg_free(p.m);
}

static void
all_is_committed_in_order(void **state)
{
	(void) state;
	for (int i = 0; i < 20; i++)
		run(0, 5000);
}

static void
nobody_is_forgotten_when_groups_fail_and_sessions_give_up(void **state)
{
	(void) state;
	for (int i = 0; i < 40; i++)
		run(1 + (unsigned) test_random_below(30), 5000);
}

static void
a_full_ring_takes_no_more(void **state)
{
	mg_monitor *m = mg_alloc(sizeof(mg_monitor));
	mg_order_entry e = {.kind = MG_ORDER_REMOTE,.owner = -1};
	mg_wakes	wakes = {0};

	(void) state;
	mg_monitor_init(m);
	do
		e.seqno = m->published + 1;
	while (mg_monitor_publish(m, &e));
	assert_int_equal(m->published, MG_MONITOR_ENTRIES - 1);
	mg_monitor_enlist(m, 0, 5);
	assert_int_equal(mg_monitor_claim(m, 0, &(mg_order_entry) {0}, 1, 1000, &wakes), 1);
	mg_monitor_leave(m, 1, &wakes);
	mg_monitor_done(m, 0);
	assert_true(mg_monitor_publish(m, &e));
	mg_free(m);
}

static void
the_one_furthest_ahead_steps_back_for_a_replay(void **state)
{
	mg_monitor *m = mg_alloc(sizeof(mg_monitor));
	mg_order_entry out[4];
	mg_wakes	wakes = {0};

	(void) state;
	mg_monitor_init(m);
	for (mg_seqno s = 1; s <= 3; s++)
	{
		mg_order_entry e = {.seqno = s,.kind = s == 1 ? MG_ORDER_LOCAL : MG_ORDER_REMOTE,.owner = s == 1 ? 100 : -1};

		assert_true(mg_monitor_publish(m, &e));
	}
	for (int i = 0; i < 2; i++)
	{
		mg_monitor_enlist(m, i, i);
		assert_int_equal(mg_monitor_claim(m, i, out, 1, 1000, &wakes), 1);
	}
	wakes.n = 0;
	mg_monitor_replay(m, 1, &wakes);
	assert_int_equal(wakes.n, 1);
	assert_int_equal(wakes.ids[0], 1);	/* it has seqno 3 */
	assert_true(m->workers[1].step_back);
	wakes.n = 0;
	mg_monitor_unclaim(m, 1, 3, 3, &wakes);
	assert_int_equal(mg_monitor_claim(m, 1, out, 1, 1000, &wakes), 1);
	assert_int_equal(out[0].seqno, 1);
	mg_monitor_check(m);
	mg_free(m);
}

/* An applier that comes late finds nothing that was given up; one that has come is not passed over. */
static void
what_is_taken_is_not_given_up(void **state)
{
	mg_monitor *m = mg_alloc(sizeof(mg_monitor));
	mg_order_entry out[4];
	mg_order_entry e = {.seqno = 1,.kind = MG_ORDER_LOCAL,.owner = 100};
	mg_wakes	wakes = {0};

	(void) state;
	mg_monitor_init(m);
	mg_monitor_enlist(m, 0, 0);
	assert_true(mg_monitor_publish(m, &e));
	assert_false(mg_monitor_give_up(m));	/* its session holds its locks */
	mg_monitor_replay(m, 1, &wakes);
	assert_int_equal(mg_monitor_claim(m, 0, out, 4, 1000, &wakes), 1);
	assert_false(mg_monitor_give_up(m));	/* an applier has it */
	assert_int_equal(m->published, 1);
	mg_monitor_unclaim(m, 0, 1, 1, &wakes);
	assert_true(mg_monitor_give_up(m));
	assert_int_equal(mg_monitor_claim(m, 0, out, 4, 1000, &wakes), 0);
	assert_int_equal(m->published, 0);
	assert_true(mg_monitor_publish(m, &e)); /* it comes again */
	assert_true(mg_monitor_enter(m, 1, 1));
	assert_false(mg_monitor_give_up(m));	/* it commits */
	mg_monitor_leave(m, 1, &wakes);
	assert_true(mg_monitor_give_up(m));
	assert_int_equal(m->committed, 1);
	mg_monitor_check(m);
	mg_free(m);
}

/* Appliers may have slept for weeks. */
static void
what_sessions_have_committed_is_not_looked_at_again(void **state)
{
	mg_monitor *m = mg_alloc(sizeof(mg_monitor));
	mg_order_entry e = {.kind = MG_ORDER_LOCAL,.owner = 100};
	mg_wakes	wakes = {0};

	(void) state;
	mg_monitor_init(m);
	for (e.seqno = 1; e.seqno <= 5; e.seqno++)
	{
		assert_true(mg_monitor_publish(m, &e));
		mg_monitor_leave(m, e.seqno, &wakes);
		assert_int_equal(m->claimed, e.seqno);
		mg_monitor_check(m);
	}
	mg_free(m);
}

/* As every applier does when its process ends. */
static void
who_has_nothing_can_stop_waiting(void **state)
{
	mg_monitor *m = mg_alloc(sizeof(mg_monitor));

	(void) state;
	mg_monitor_init(m);
	mg_monitor_enlist(m, 0, 0);
	assert_false(mg_monitor_must_wait(m, 0, 0));
	mg_monitor_resign(m, 0, &(mg_wakes) {0});
	mg_monitor_check(m);
	mg_free(m);
}

/* Its session's commit has failed: nobody is in the turn until an applier enters, and then that one is. */
static void
what_is_replayed_in_its_turn_can_be_set_aside_until_an_applier_enters(void **state)
{
	mg_monitor *m = mg_alloc(sizeof(mg_monitor));
	mg_order_entry out[4];
	mg_wakes	wakes = {0};

	(void) state;
	for (int entered = 0; entered < 2; entered++)
	{
		mg_monitor_init(m);
		mg_monitor_enlist(m, 0, 0);
		assert_true(mg_monitor_publish(m, &(mg_order_entry) {.seqno = 1,.kind = MG_ORDER_LOCAL,.owner = 100}));
		assert_true(mg_monitor_enter(m, 1, 1));
		mg_monitor_replay(m, 1, &wakes);
		assert_int_equal(mg_monitor_claim(m, 0, out, 4, 1000, &wakes), 1);
		if (entered)
			assert_true(mg_monitor_enter(m, 1, 1));
		assert_int_equal(mg_monitor_set_aside(m, 1, &wakes), entered ? MG_ASIDE_COMMITS : MG_ASIDE_SET);
	}
	mg_free(m);
}

/* Publishes entries one by one, and returns the number of wake-ups. */
static int
wakes_for_entries(mg_monitor *m, int n)
{
	mg_order_entry e = {.kind = MG_ORDER_REMOTE,.owner = -1};
	mg_wakes	wakes = {0};

	for (int i = 0; i < n; i++)
	{
		e.seqno = m->published + 1;
		assert_true(mg_monitor_publish(m, &e));
		mg_monitor_wake(m, &wakes);
	}
	return wakes.n;
}

static void
a_batch_wakes_one_applier(void **state)
{
	mg_monitor *m = mg_alloc(sizeof(mg_monitor));
	mg_wakes	wakes = {0};

	(void) state;
	mg_monitor_init(m);
	for (int i = 0; i < WORKERS; i++)
	{
		mg_monitor_enlist(m, i, i);
		assert_false(mg_monitor_idle(m, i));
	}
	assert_int_equal(wakes_for_entries(m, MG_PACE_BACKLOG_MAX), 1);

	/* A backlog gets a second applier, and one that exits is replaced. */
	assert_int_equal(wakes_for_entries(m, 2), 1);
	mg_monitor_resign(m, 0, &wakes);
	assert_int_equal(wakes.n, 1);
	assert_int_equal(wakes.ids[0], 2);
	mg_monitor_check(m);
	mg_free(m);
}

/* Returns a monitor with idle appliers, whose writesets have long taken this time each. */
static mg_monitor *
measured_monitor(uint64_t cpu_us, uint64_t read_us)
{
	mg_monitor *m = mg_alloc(sizeof(mg_monitor));

	mg_monitor_init(m);
	for (int i = 0; i < WORKERS; i++)
	{
		mg_monitor_enlist(m, i, i);
		assert_false(mg_monitor_idle(m, i));
	}
	for (int i = 0; i < 20 * MG_PACE_WINDOW; i++)
		mg_monitor_measure(m, 0, &(mg_pace_sample) {1, cpu_us, read_us});
	return m;
}

static void
groups_and_wake_ups_follow_the_measured_time(void **state)
{
	static const struct
	{
		uint64_t	cpu_us;
		uint64_t	read_us;
		int			n_woken;	/* by three writesets */
		int			group;
	}			cases[] = {
		{50, 0, 1, MG_PACE_GROUP_MAX},
		{40, 90, 1, 10},
		{50, 1000, 3, 1},
		{2000, 0, 2, 2}
	};

	(void) state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
	{
		mg_monitor *m = measured_monitor(cases[i].cpu_us, cases[i].read_us);
		mg_order_entry out[MG_PACE_GROUP_MAX];
		mg_wakes	wakes = {0};

		assert_int_equal(wakes_for_entries(m, 3), cases[i].n_woken);
		(void) wakes_for_entries(m, 100);
		assert_int_equal(mg_monitor_claim(m, 0, out, MG_PACE_GROUP_MAX, 1, &wakes), cases[i].group);
		mg_free(m);
	}
}

static void
a_slow_writeset_does_not_wait_for_a_busy_applier(void **state)
{
	(void) state;
	for (int is_slow = 0; is_slow <= 1; is_slow++)
	{
		mg_monitor *m = measured_monitor(50, is_slow ? 1000 : 0);

		assert_int_equal(wakes_for_entries(m, 1), 1);
		assert_int_equal(mg_monitor_claim(m, 0, &(mg_order_entry) {0}, 1, 1, &(mg_wakes) {0}), 1);
		assert_int_equal(wakes_for_entries(m, 1), is_slow);
		mg_free(m);
	}
}

static void
one_long_writeset_is_not_a_slow_disk(void **state)
{
	mg_monitor *m = measured_monitor(20, 0);

	(void) state;
	mg_monitor_measure(m, 0, &(mg_pace_sample) {1, 20, UINT64_MAX});
	assert_false(mg_pace_is_disk_bound(&mg_monitor_load_of(m, 0)->pace));
	mg_free(m);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(all_is_committed_in_order),
		cmocka_unit_test(nobody_is_forgotten_when_groups_fail_and_sessions_give_up),
		cmocka_unit_test(a_batch_wakes_one_applier),
		cmocka_unit_test(groups_and_wake_ups_follow_the_measured_time),
		cmocka_unit_test(a_slow_writeset_does_not_wait_for_a_busy_applier),
		cmocka_unit_test(one_long_writeset_is_not_a_slow_disk),
		cmocka_unit_test(a_full_ring_takes_no_more),
		cmocka_unit_test(the_one_furthest_ahead_steps_back_for_a_replay),
		cmocka_unit_test(what_is_taken_is_not_given_up),
		cmocka_unit_test(what_sessions_have_committed_is_not_looked_at_again),
		cmocka_unit_test(who_has_nothing_can_stop_waiting),
		cmocka_unit_test(what_is_replayed_in_its_turn_can_be_set_aside_until_an_applier_enters),
	};

	test_seed("test_monitor");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
