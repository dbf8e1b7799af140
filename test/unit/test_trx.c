/*
 * test/unit/test_trx.c - the table of a transaction's life: every edge, what
 * the client hears on every way through it, and that orphans are counted right.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "core/trx.h"
#include "outcomes.h"
#include "seed.h"

/* Walks one life: state and orphans as an owner without concurrency keeps them. */
typedef struct life
{
	mg_trx_state state;
	mg_orphans	orphans;
	mg_trx_told told;			/* the last that was not NOTHING */
	int			n_told;
} life;

static bool
shift(life *l, mg_trx_event event, mg_seqno seqno)
{
	const mg_trx_edge *edge = mg_trx_edge_of(l->state, event);

	if (edge == NULL)
		return false;
	mg_orphans_before(&l->orphans, edge->orphan, seqno);
	l->state = edge->to;
	mg_orphans_after(&l->orphans, edge->orphan);
	if (edge->told != MG_TOLD_NOTHING)
	{
		l->told = edge->told;
		l->n_told++;
	}
	return true;
}

static void
walk(life *l, const mg_trx_event *events, size_t n, mg_seqno seqno)
{
	*l = (life) {0};
	for (size_t i = 0; i < n; i++)
		assert_true(shift(l, events[i], seqno));
}

#define WALK(l, seqno, ...) \
	walk((l), (const mg_trx_event[]) {__VA_ARGS__}, sizeof((const mg_trx_event[]) {__VA_ARGS__}) / sizeof(mg_trx_event), (seqno))

static void
an_edge_is_there_once(void **state)
{
	size_t		n;
	const mg_trx_edge *edges = mg_trx_edges(&n);

	(void) state;
	for (size_t i = 0; i < n; i++)
	{
		assert_ptr_equal(mg_trx_edge_of(edges[i].from, edges[i].event), &edges[i]);
		assert_true(edges[i].from < MG_TRX_STATE_COUNT && edges[i].to < MG_TRX_STATE_COUNT);
		assert_true(edges[i].event < MG_TRX_EVENT_COUNT);
	}
	assert_null(mg_trx_edge_of(MG_TRX_EXECUTING, MG_TRX_PASS));
	assert_null(mg_trx_edge_of(MG_TRX_FAILED, MG_TRX_GIVE_UP));
	assert_null(mg_trx_edge_of(MG_TRX_COMMITTED, MG_TRX_GIVE_UP));
}

static void
every_state_and_event_has_a_name(void **state)
{
	(void) state;
	for (int a = 0; a < MG_TRX_STATE_COUNT; a++)
		for (int b = 0; b < a; b++)
			assert_string_not_equal(mg_trx_state_name((mg_trx_state) a), mg_trx_state_name((mg_trx_state) b));
	for (int a = 0; a < MG_TRX_EVENT_COUNT; a++)
		for (int b = 0; b < a; b++)
			assert_string_not_equal(mg_trx_event_name((mg_trx_event) a), mg_trx_event_name((mg_trx_event) b));
}

static void
each_end_tells_its_truth(void **state)
{
	life		l;

	(void) state;
	WALK(&l, 7, MG_TRX_SUBMIT, MG_TRX_TAKE, MG_TRX_PASS, MG_TRX_ENTER, MG_TRX_COMMIT, MG_TRX_END);
	assert_int_equal(l.told, MG_TOLD_COMMITTED);
	WALK(&l, 7, MG_TRX_SUBMIT, MG_TRX_TAKE, MG_TRX_FAIL, MG_TRX_END);
	assert_int_equal(l.told, MG_TOLD_ROLLED_BACK);
	WALK(&l, 7, MG_TRX_SUBMIT, MG_TRX_TAKE, MG_TRX_REFUSE, MG_TRX_END);
	assert_int_equal(l.told, MG_TOLD_NOT_SENT);
	WALK(&l, 7, MG_TRX_SUBMIT, MG_TRX_TAKE, MG_TRX_LOSE, MG_TRX_END);
	assert_int_equal(l.told, MG_TOLD_UNKNOWN);
	WALK(&l, 7, MG_TRX_SUBMIT, MG_TRX_GIVE_UP, MG_TRX_TAKE);
	assert_int_equal(l.told, MG_TOLD_NOT_SENT);
	WALK(&l, 7, MG_TRX_SUBMIT, MG_TRX_TAKE, MG_TRX_GIVE_UP, MG_TRX_PASS);
	assert_int_equal(l.told, MG_TOLD_UNKNOWN);
	WALK(&l, 7, MG_TRX_SUBMIT, MG_TRX_TAKE, MG_TRX_PASS, MG_TRX_GIVE_UP, MG_TRX_END);
	assert_int_equal(l.told, MG_TOLD_REPLAYED);
	WALK(&l, 7, MG_TRX_SUBMIT, MG_TRX_TAKE, MG_TRX_PASS, MG_TRX_ENTER, MG_TRX_GIVE_UP, MG_TRX_END);
	assert_int_equal(l.told, MG_TOLD_REPLAYED);
}

static void
an_orphan_makes_strict_until_it_is_committed(void **state)
{
	life		l;

	(void) state;
	WALK(&l, 7, MG_TRX_SUBMIT, MG_TRX_TAKE, MG_TRX_GIVE_UP);
	assert_true(mg_orphans_strict(l.orphans, 100));	/* whatever is committed */
	assert_true(shift(&l, MG_TRX_PASS, 7));
	assert_true(mg_orphans_strict(l.orphans, 6));
	assert_false(mg_orphans_strict(l.orphans, 7));

	WALK(&l, 7, MG_TRX_SUBMIT, MG_TRX_TAKE, MG_TRX_GIVE_UP, MG_TRX_FAIL);
	assert_false(mg_orphans_strict(l.orphans, 6));

	WALK(&l, 7, MG_TRX_SUBMIT, MG_TRX_TAKE, MG_TRX_PASS, MG_TRX_GIVE_UP);
	assert_true(mg_orphans_strict(l.orphans, 6));
	assert_false(mg_orphans_strict(l.orphans, 7));
}

static void
only_one_that_passed_makes_way_and_only_for_a_lower_one(void **state)
{
	(void) state;
	assert_true(mg_trx_makes_way(MG_TRX_PASSED, 7, 6));
	assert_false(mg_trx_makes_way(MG_TRX_PASSED, 7, 8));
	assert_false(mg_trx_makes_way(MG_TRX_PASSED, 7, 0));
	assert_false(mg_trx_makes_way(MG_TRX_TURN, 7, 6));
	assert_false(mg_trx_makes_way(MG_TRX_SENT, 7, 6));
}

/* Random events: a slot always comes free again, with nothing counted, and a life tells its client once. */
static void
every_way_leads_back(void **state)
{
	(void) state;
	for (int round = 0; round < 20000; round++)
	{
		life		l = {0};
		bool		taken = false;

		for (int step = 0; step < 30; step++)
		{
			mg_trx_event event = (mg_trx_event) test_random_below(MG_TRX_EVENT_COUNT);

			if (event == MG_TRX_TAKE && taken)
				continue;		/* it is in the queue once */
			if (shift(&l, event, 7) && event == MG_TRX_TAKE)
				taken = true;
			assert_int_equal(l.orphans.in_flight, l.state == MG_TRX_ABANDONED);
			if (mg_trx_holds_locks(l.state))
				assert_int_equal(l.n_told, 0);
			if (l.state == MG_TRX_EXECUTING)
			{
				assert_true(l.n_told <= 1);
				break;
			}
		}
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_edge_is_there_once),
		cmocka_unit_test(every_state_and_event_has_a_name),
		cmocka_unit_test(each_end_tells_its_truth),
		cmocka_unit_test(an_orphan_makes_strict_until_it_is_committed),
		cmocka_unit_test(only_one_that_passed_makes_way_and_only_for_a_lower_one),
		cmocka_unit_test(every_way_leads_back),
	};

	test_seed("test_trx");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
