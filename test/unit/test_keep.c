/*
 * test/unit/test_keep.c - which scopes the members keep, and how many requests that leaves.
 *
 * The simulator checks that keeping is safe.  Here the members answer at once.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <cmocka.h>

#include "core/lock/keeper.h"
#include "core/lock/table_int.h"
#include "seed.h"

#define MEMBERS		3
#define NO_PREFIX	0
#define UPDATE		MG_LOCK_SHARE_ROW_EXCLUSIVE
#define INSERT		MG_LOCK_ACCESS_EXCLUSIVE
#define REFERENCE	MG_LOCK_ROW_SHARE

typedef struct fixture
{
	mg_lock_table *table;
	mg_keeper  *keepers[MEMBERS];
	mg_lock_ops replies[MEMBERS];
	mg_lock_op	answer;
	uint64_t	table_key;
	uint64_t	tag;
	int			n_replies;		/* each has cost a visitor a round trip, or evicted a scope */
} fixture;

static void
note(void *arg, int member, const mg_lock_op *sent)
{
	fixture    *f = arg;
	mg_lock_op	op = *sent;

	if (op.type == MG_LOCK_GRANT || op.type == MG_LOCK_DENY)
		f->answer = op;
	else if (op.type == MG_LOCK_PROBE)
		mg_lock_ops_add(&f->replies[member], &(mg_lock_op) {.type = MG_LOCK_PROBED,.tag = op.tag});
	else if (mg_keeper_apply(f->keepers[member], &op))
		mg_lock_ops_add(&f->replies[member], &op);
}

static int
set_up(void **state)
{
	fixture    *f = mg_alloc(sizeof(fixture));

	f->table = mg_lock_table_new(test_random(), note, f);
	f->table_key = 100;
	for (int member = 0; member < MEMBERS; member++)
	{
		f->keepers[member] = mg_keeper_init(mg_alloc(mg_keeper_size(MG_KEEPER_SETS)),
											MG_KEEPER_SETS);
		mg_lock_table_admit(f->table, member, (mg_member_id) member + 1);
	}
	*state = f;
	return 0;
}

static int
tear_down(void **state)
{
	fixture    *f = *state;

	mg_lock_table_free(f->table);
	for (int member = 0; member < MEMBERS; member++)
	{
		mg_free(f->keepers[member]);
		mg_lock_ops_free(&f->replies[member]);
	}
	mg_free(f);
	return 0;
}

static void
say(fixture *f, int member, mg_lock_op op)
{
	assert_true(mg_lock_table_take(f->table, member, &op));
	mg_lock_table_run(f->table, true, true);
}

static void
send_replies(fixture *f, mg_seqno seqno)
{
	for (int member = 0; member < MEMBERS; member++)
	{
		for (uint32_t i = 0; i < f->replies[member].n; i++, f->n_replies++)
		{
			f->replies[member].at[i].value = seqno;
			say(f, member, f->replies[member].at[i]);
		}
		mg_lock_ops_clear(&f->replies[member]);
	}
}

static mg_lock_op
row(fixture *f, uint32_t prefix, uint64_t id, uint8_t mode)
{
	return (mg_lock_op) {
		.type = MG_LOCK_ACQUIRE,.kind = MG_LOCK_ROW,.mode = mode,.tag = ++f->tag,
		.flags = MG_LOCK_LAST | (mode == INSERT ? MG_LOCK_NEW : 0),.table = f->table_key,
		.prefix = prefix,
		.key = mg_key_get_hash(mg_mix64(mg_mix64(f->table_key << 32 | prefix) + id))
	};
}

static void
ask(fixture *f, int member, mg_lock_op lock)
{
	f->answer.type = 0;
	say(f, member, lock);
}

static void
release(fixture *f, int member, mg_seqno seqno)
{
	say(f, member, (mg_lock_op) {.type = MG_LOCK_RELEASE,.value = seqno});
}

/* Runs a transaction that locks one row.  Returns the number of its requests. */
static int
use(fixture *f, int member, uint32_t prefix, uint64_t id, uint8_t mode)
{
	mg_lock_op	lock = row(f, prefix, id, mode);
	mg_seqno	after = 0;

	if (mg_keeper_allows(f->keepers[member], &lock, &after, NULL))
		return 0;
	ask(f, member, lock);
	send_replies(f, 0);
	assert_int_equal(f->answer.type, MG_LOCK_GRANT);
	release(f, member, 0);
	send_replies(f, 0);
	return 1;
}

/* The same for n rows that nobody has used before */
static int
use_rows(fixture *f, int member, uint32_t prefix, int n, uint8_t mode)
{
	int			requests = 0;

	while (n-- > 0)
		requests += use(f, member, prefix, test_random(), mode);
	return requests;
}

static int
use_repeatedly(fixture *f, int member, uint32_t prefix, uint64_t id, int n)
{
	int			requests = 0;

	while (n-- > 0)
		requests += use(f, member, prefix, id, UPDATE);
	return requests;
}

/* Returns a writeset of one key, which is valid until the next call. */
static const mg_writeset *
writeset_of(mg_key key)
{
	static uint8_t bytes[sizeof(mg_key)];
	static const mg_writeset ws = {.header.n_keys = 1,.keys = bytes};

	mg_store_u64(bytes, key);
	return &ws;
}

static void
a_visitor_takes_only_its_row(void **state)
{
	fixture    *f = *state;
	mg_lock_op	lock = row(f, 1, 7, UPDATE);
	mg_seqno	after = 0;

	assert_int_equal(use_rows(f, 0, 1, 99, UPDATE), 2);
	lock.flags |= MG_LOCK_NOWAIT;
	ask(f, 1, lock);
	assert_int_equal(f->answer.type, 0);
	send_replies(f, 5);
	assert_int_equal(f->answer.type, MG_LOCK_GRANT);
	assert_int_equal(f->answer.value, 5);
	assert_false(mg_keeper_allows(f->keepers[0], &lock, &after, NULL));
	assert_int_equal(use(f, 0, 1, 8, UPDATE), 0);
	release(f, 1, 9);
	assert_true(mg_keeper_allows(f->keepers[0], &lock, &after, NULL));
	assert_int_equal(after, 9);
}

static void
the_holes_of_a_request_are_opened_together(void **state)
{
	fixture    *f = *state;

	(void) use_rows(f, 0, 1, 2, UPDATE);
	for (uint64_t id = 1; id <= 50; id++)
	{
		mg_lock_op	lock = row(f, 1, id, UPDATE);

		lock.flags = id == 50 ? MG_LOCK_LAST : 0;
		ask(f, 1, lock);
	}
	assert_int_equal(f->replies[0].n, 50);
	send_replies(f, 0);
	assert_int_equal(f->answer.type, MG_LOCK_GRANT);
	release(f, 1, 0);
	assert_int_equal(use_rows(f, 0, 1, 9, UPDATE), 0);
}

static void
a_tenant_can_move(void **state)
{
	fixture    *f = *state;

	(void) use_rows(f, 0, 1, 999, UPDATE);
	assert_in_range(use_rows(f, 1, 1, 999, UPDATE), 3, 60);
}

static void
a_quiet_tenant_leaves_a_kept_table(void **state)
{
	fixture    *f = *state;
	int			requests = 0;

	for (uint32_t prefix = 10; prefix < 99; prefix++)
		(void) use_rows(f, 0, prefix, 1, UPDATE);
	assert_int_equal(use_rows(f, 0, 1, 1, UPDATE), 0);
	for (int i = 0; i < 500; i++)
		requests += use_rows(f, 0, 1, 20, UPDATE) + use_rows(f, 1, 2, 1, UPDATE);
	assert_in_range(requests, 1, 12);
}

/* The other writer uses new rows, and then always the same one. */
static void
the_main_writer_keeps_the_table(void **state)
{
	fixture    *f = *state;

	for (uint64_t step = 2; step-- > 0; f->table_key += 4)
	{
		int			requests = 0;

		for (uint64_t i = 0; i < 500; i++)
		{
			requests += use_rows(f, 0, NO_PREFIX, 99, UPDATE);
			(void) use(f, 1, NO_PREFIX, i * step, UPDATE);
		}
		assert_in_range(requests, 1, 500 * 99 / 50);
	}
}

static void
a_hot_row_is_rarely_contested(void **state)
{
	fixture    *f = *state;
	int			requests = 0;

	for (int i = 0; i < 5000; i++)
	{
		(void) use_rows(f, 0, NO_PREFIX, 1, UPDATE);
		requests += use(f, 1, NO_PREFIX, 1, UPDATE);
	}
	assert_in_range(requests, 2, 100);
}

static void
all_members_keep_their_references(void **state)
{
	fixture    *f = *state;

	(void) use_rows(f, 0, 1, 9, UPDATE);
	for (int member = 1; member < MEMBERS; member++)
		assert_int_equal(use_rows(f, member, 1, 99, REFERENCE), 2);
	assert_int_equal(use_rows(f, 0, 1, 99, UPDATE) + f->n_replies, 0);
	assert_int_equal(use(f, 0, 1, 1, MG_LOCK_EXCLUSIVE), 1);
	assert_int_equal(f->n_replies, 2);
}

/* The members take turns, so that none earns the table.  Returns the updates' requests. */
static int
insert_and_update(fixture *f, int n, int distance)
{
	int			requests = 0;

	for (int i = 0; i < n; i++)
	{
		uint64_t	id = test_random();

		(void) use(f, i % MEMBERS, NO_PREFIX, id, INSERT);
		requests += use(f, (i + distance) % MEMBERS, NO_PREFIX, id, UPDATE);
	}
	return requests;
}

static void
new_rows_are_kept_unless_they_move(void **state)
{
	fixture    *f = *state;

	assert_int_equal(insert_and_update(f, 999, 0), 0);
	(void) insert_and_update(f, 999, 1);
	assert_in_range(f->n_replies, 1, 30);
	assert_in_range(insert_and_update(f, 999, 0), 1, 200);
}

static void
shared_scopes_are_rarely_kept(void **state)
{
	fixture    *f = *state;

	for (uint64_t rows = 1; rows <= 1000; rows *= 10)
		for (int i = 0; i < 10000; i++)
			(void) use(f, (int) test_random_below(MEMBERS), 1, test_random_below(rows), UPDATE);
	assert_in_range(f->n_replies, 0, 200);

	/* Transactions of ten statements, each on a random member */
	for (int i = 0; i < 4000; i++)
		(void) use_rows(f, (int) test_random_below(MEMBERS), 1 + (uint32_t) test_random_below(3),
						10, UPDATE);
	assert_in_range(f->n_replies, 0, 1000);
}

static void
a_row_is_kept_inside_a_shared_prefix(void **state)
{
	fixture    *f = *state;
	int			requests = 0;

	for (int i = 0; i < 999; i++)
	{
		requests += use(f, 0, 1, 1, UPDATE);
		(void) use_rows(f, 1 + i % 2, 1, 1, UPDATE);
	}
	assert_in_range(requests, 2, 4);
}

static void
a_lone_writer_displaces_idle_keepers(void **state)
{
	fixture    *f = *state;

	for (uint64_t id = 0; id < 100; id++)
		(void) use_repeatedly(f, 1 + (int) (id % 2), NO_PREFIX, id, 2);
	assert_in_range(use_rows(f, 0, NO_PREFIX, 9999, UPDATE), 100, 300);
	assert_int_equal(f->n_replies, 100);
}

static void
old_scopes_are_evicted(void **state)
{
	fixture    *f = *state;
	int			requests = 0;

	for (uint32_t prefix = 10; prefix < 200010; prefix++)
		requests += use_rows(f, (int) (prefix % MEMBERS), prefix, 3, UPDATE);
	assert_int_equal(requests, 2 * 200000);
	assert_in_range(f->table->cache.n_entries, 1, (uint64_t) MEMBERS * 2 * MG_KEPT_SCOPES_MAX);
	for (int member = 0; member < MEMBERS; member++)
		assert_int_equal(use_rows(f, member, 1 + (uint32_t) member, 999, UPDATE), 2);

	f->table_key += 4;
	assert_int_equal(insert_and_update(f, 2 * MEMBERS * MG_KEPT_NEW_ROWS_MAX, 0), 0);
	f->table_key += 4;
	the_main_writer_keeps_the_table(state);
}

static void
a_forgotten_scope_costs_one_request(void **state)
{
	fixture    *f = *state;

	(void) use_rows(f, 0, 1, 2, UPDATE);
	mg_keeper_reset(f->keepers[0]);
	assert_int_equal(use_rows(f, 0, 1, 99, UPDATE), 1);
}

static void
a_dropped_member_keeps_nothing(void **state)
{
	fixture    *f = *state;

	(void) use_rows(f, 0, 1, 2, UPDATE);
	ask(f, 1, row(f, 1, 1, UPDATE));
	mg_lock_table_drop(f->table, 0, false, 7);
	mg_lock_table_run(f->table, true, true);
	assert_int_equal(f->answer.value, 7);
}

static void
an_unlocked_write_respects_a_prefix(void **state)
{
	fixture    *f = *state;
	uint64_t	name = mg_prefix_name(f->table_key, 1);

	(void) use_rows(f, 0, 1, 2, UPDATE);
	for (int strength = MG_KEY_KEY_SHARE; strength <= MG_KEY_UPDATE; strength++)
	{
		const mg_writeset *ws = writeset_of(mg_scope_mark(name, (mg_key_strength) strength));

		assert_true(mg_lock_table_pass(f->table, 0, ws, 1));
		assert_int_equal(mg_lock_table_pass(f->table, 1, ws, 1), strength == MG_KEY_KEY_SHARE);
	}
}

/* ---- choices ---- */

/* Asks for the first free one of the rows 1 to n. */
static void
choose(fixture *f, int member, uint32_t slot, int n, mg_seqno seen)
{
	ask(f, member, (mg_lock_op) {.type = MG_LOCK_CHOOSE,.slot = slot,.key = seen});
	for (int id = 1; id <= n; id++)
	{
		mg_lock_op	candidate = row(f, NO_PREFIX, (uint64_t) id, UPDATE);

		candidate.slot = slot;
		candidate.flags = MG_LOCK_NOWAIT | (id == n ? MG_LOCK_LAST : 0);
		say(f, member, candidate);
	}
}

static void
expect_answer(const fixture *f, mg_lock_op_type type, uint32_t position)
{
	assert_int_equal(f->answer.type, type);
	assert_int_equal(f->answer.pid, position);
	assert_int_equal(f->answer.tag, f->tag);
}

static void
a_choice_skips_held_rows_after_one_round_of_probes(void **state)
{
	fixture    *f = *state;

	for (int member = 0; member < MEMBERS; member++)
		ask(f, member, row(f, NO_PREFIX, (uint64_t) member + 1, UPDATE));
	choose(f, 0, 1, 6, 0);
	assert_int_equal(f->answer.type, 0);
	send_replies(f, 0);
	expect_answer(f, MG_LOCK_GRANT, 3);
	assert_int_equal(f->n_replies, MEMBERS);
	assert_int_equal(f->table->members[0].n_locks, 2);

	choose(f, 1, 1, 4, 0);
	send_replies(f, 0);
	expect_answer(f, MG_LOCK_DENY, 3);
	assert_int_equal(f->table->members[1].n_locks, 1);
}

static void
a_choice_gets_a_row_whose_release_precedes_the_probe(void **state)
{
	fixture    *f = *state;

	ask(f, 1, row(f, NO_PREFIX, 1, UPDATE));
	choose(f, 0, 0, 3, 0);
	release(f, 1, 7);
	send_replies(f, 7);
	expect_answer(f, MG_LOCK_GRANT, 0);
	assert_int_equal(f->answer.value, 7);
}

static void
a_choice_skips_only_commits_that_it_has_not_seen(void **state)
{
	fixture    *f = *state;

	ask(f, 1, row(f, NO_PREFIX, 1, UPDATE));
	say(f, 1, (mg_lock_op) {.type = MG_LOCK_RELEASE,.key = 7,.value = 9});
	choose(f, 0, 0, 3, 6);
	expect_answer(f, MG_LOCK_GRANT, 1);
	choose(f, 2, 0, 3, 7);
	expect_answer(f, MG_LOCK_GRANT, 0);
}

static void
a_choice_gets_a_committed_row_if_the_others_are_held(void **state)
{
	fixture    *f = *state;

	ask(f, 1, row(f, NO_PREFIX, 1, UPDATE));
	say(f, 1, (mg_lock_op) {.type = MG_LOCK_RELEASE,.key = 7,.value = 9});
	ask(f, 1, row(f, NO_PREFIX, 2, UPDATE));
	choose(f, 0, 0, 2, 6);
	send_replies(f, 9);
	expect_answer(f, MG_LOCK_GRANT, 0);
	assert_int_equal(f->answer.value, 9);
}

static void
a_chosen_row_can_be_deleted_without_a_request(void **state)
{
	fixture    *f = *state;
	mg_lock_op	candidate = row(f, NO_PREFIX, 1, MG_LOCK_EXCLUSIVE);

	ask(f, 0, (mg_lock_op) {.type = MG_LOCK_CHOOSE});
	candidate.flags |= MG_LOCK_NOWAIT;
	ask(f, 0, candidate);
	expect_answer(f, MG_LOCK_GRANT, 0);
	assert_int_equal(use(f, 0, NO_PREFIX, 1, MG_LOCK_ACCESS_EXCLUSIVE), 0);

	/* A check for a duplicate does not wait for the holder. */
	assert_int_equal(use(f, 1, NO_PREFIX, 1, MG_LOCK_ACCESS_SHARE), 1);
}

static void
a_shared_queue_is_not_kept(void **state)
{
	fixture    *f = *state;

	(void) use_rows(f, 0, NO_PREFIX, 100, UPDATE);
	assert_int_equal(use_rows(f, 0, NO_PREFIX, 100, UPDATE), 0);
	choose(f, 1, 0, 3, 0);
	send_replies(f, 0);
	expect_answer(f, MG_LOCK_GRANT, 0);
	release(f, 1, 0);
	assert_int_equal(use_rows(f, 0, NO_PREFIX, 100, UPDATE), 100);

	/* The other member has stopped. */
	(void) use_rows(f, 0, NO_PREFIX, 5000, UPDATE);
	assert_int_equal(use_rows(f, 0, NO_PREFIX, 100, UPDATE), 0);
}

static void
a_single_candidate_takes_only_its_row(void **state)
{
	fixture    *f = *state;

	(void) use_rows(f, 0, NO_PREFIX, 100, UPDATE);
	choose(f, 1, 0, 1, 0);
	send_replies(f, 0);
	expect_answer(f, MG_LOCK_GRANT, 0);
	assert_true(mg_keeper_has_hole(f->keepers[0], row(f, NO_PREFIX, 1, UPDATE).key));
	release(f, 1, 0);
	assert_int_equal(use(f, 0, NO_PREFIX, 1, UPDATE) + use_rows(f, 0, NO_PREFIX, 100, UPDATE), 0);
}

static void
shared_writes_do_not_delay_keeping_references(void **state)
{
	fixture    *f = *state;

	for (int i = 0; i < 300; i++)
		assert_int_equal(use_rows(f, i % MEMBERS, NO_PREFIX, 1, UPDATE), 1);
	for (int member = 0; member < MEMBERS; member++)
		assert_int_equal(use_rows(f, member, NO_PREFIX, 600, REFERENCE), 16);
}

#define WITH_TABLE(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_TABLE(a_visitor_takes_only_its_row),
		WITH_TABLE(the_holes_of_a_request_are_opened_together),
		WITH_TABLE(a_tenant_can_move),
		WITH_TABLE(a_quiet_tenant_leaves_a_kept_table),
		WITH_TABLE(the_main_writer_keeps_the_table),
		WITH_TABLE(a_hot_row_is_rarely_contested),
		WITH_TABLE(all_members_keep_their_references),
		WITH_TABLE(new_rows_are_kept_unless_they_move),
		WITH_TABLE(shared_scopes_are_rarely_kept),
		WITH_TABLE(a_row_is_kept_inside_a_shared_prefix),
		WITH_TABLE(a_lone_writer_displaces_idle_keepers),
		WITH_TABLE(old_scopes_are_evicted),
		WITH_TABLE(a_forgotten_scope_costs_one_request),
		WITH_TABLE(a_dropped_member_keeps_nothing),
		WITH_TABLE(an_unlocked_write_respects_a_prefix),
		WITH_TABLE(a_choice_skips_held_rows_after_one_round_of_probes),
		WITH_TABLE(a_choice_gets_a_row_whose_release_precedes_the_probe),
		WITH_TABLE(a_choice_skips_only_commits_that_it_has_not_seen),
		WITH_TABLE(a_choice_gets_a_committed_row_if_the_others_are_held),
		WITH_TABLE(a_chosen_row_can_be_deleted_without_a_request),
		WITH_TABLE(a_shared_queue_is_not_kept),
		WITH_TABLE(a_single_candidate_takes_only_its_row),
		WITH_TABLE(shared_writes_do_not_delay_keeping_references),
	};

	test_seed("test_keep");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
