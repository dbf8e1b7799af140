/*
 * test_depends.c - what an applier waits for beside the writesets that share a key with its own.
 */
#include "cluster.h"
#include "seed.h"

/* Both are submitted together, so that the floor of certification is still below the first. */
static mg_seqno
second_depends_on(uint16_t first_flags, mg_seqno *first)
{
	world	   *w = three_members(test_random());
	mg_seqno	depends;

	settle(w, 3);
	*first = mg_node_ordered(w->h[0].node) + 1;
	w->h[0].ws_flags = first_flags;
	submit(w, 0, 0, UINT32_MAX);
	w->h[0].ws_flags = 0;
	submit(w, 0, 1, UINT32_MAX);
	run_effects(w, 0);
	for (int k = 0; k < 1000 && w->h[1].delivered <= *first; k++)
		world_step(w, 1, 0);
	assert_int_equal(w->h[1].delivered, *first + 1);
	depends = w->h[1].depends;
	world_free(w);
	return depends;
}

static void
rows_follow_earlier_ddl(void **state)
{
	mg_seqno	ddl;
	mg_seqno	depends = second_depends_on(MG_WS_STATEMENT, &ddl);

	(void) state;
	assert_int_equal(depends, ddl);
}

static void
rows_do_not_follow_other_rows(void **state)
{
	mg_seqno	rows;
	mg_seqno	depends = second_depends_on(0, &rows);

	(void) state;
	assert_true(depends < rows);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(rows_follow_earlier_ddl),
		cmocka_unit_test(rows_do_not_follow_other_rows),
	};

	test_seed("test_depends");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
