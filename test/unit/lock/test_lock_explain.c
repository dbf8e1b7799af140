/*
 * test/unit/lock/test_lock_explain.c - what the lock table reports about waits and deadlocks.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>

#include "core/lock/table.h"
#include "seed.h"

#define MEMBERS		3
#define SESSIONS	3000		/* a session's number is also its "pid" */
#define TABLE		77
#define STEPS_MAX	100			/* of one explanation */

typedef struct fixture
{
	mg_lock_table *table;
	uint64_t	tag;
	uint64_t	tags[SESSIONS];	/* of each session's last request */
	uint64_t	probes[MEMBERS];
	int			victim;			/* the last session that was denied for a deadlock */
	uint64_t	cause;
	uint32_t	n;
	mg_lock_op	parties[MG_LOCK_PARTIES_MAX];
	uint32_t	listed_holder;	/* of row 1, in a list of locks */
} fixture;

static void
note(void *arg, int member, const mg_lock_op *op)
{
	fixture    *f = arg;

	if (op->type == MG_LOCK_PROBE)
		f->probes[member] = op->tag;
	else if (op->type == MG_LOCK_DENY && op->value == MG_LOCK_DEADLOCK)
		f->victim = (int) op->slot * MEMBERS + member;
	else if (op->type == MG_LOCK_EXPLAINED)
		f->cause = op->value;
	else if (op->type == MG_LOCK_ENTRY && op->key == 1 && (op->flags & MG_LOCK_GRANTED) != 0)
		f->listed_holder = op->pid;
	else if (op->type == MG_LOCK_PARTY)
	{
		assert_in_range(f->n, 0, MG_LOCK_PARTIES_MAX - 1);
		assert_int_equal((uint32_t) op->value, op->pid % MEMBERS + 1);
		f->parties[f->n++] = *op;
	}
}

static int
set_up(void **state)
{
	fixture    *f = mg_alloc(sizeof(fixture));

	f->table = mg_lock_table_new(test_random(), note, f);
	for (int member = 0; member < MEMBERS; member++)
		mg_lock_table_admit(f->table, member, (mg_member_id) member + 1);
	*state = f;
	return 0;
}

static int
tear_down(void **state)
{
	mg_lock_table_free(((fixture *) *state)->table);
	mg_free(*state);
	return 0;
}

static void
say(fixture *f, int session, mg_lock_op op)
{
	op.slot = (uint32_t) (session / MEMBERS);
	assert_true(mg_lock_table_take(f->table, session % MEMBERS, &op));
	do
	{
		mg_lock_table_search(f->table);
		mg_lock_table_run(f->table, true, true);
	} while (mg_lock_table_has_more(f->table) || mg_lock_table_wants_search(f->table));
}

static void
ask(fixture *f, int session, uint8_t kind, uint64_t key, uint8_t mode)
{
	f->tags[session] = ++f->tag;
	say(f, session, (mg_lock_op) {
		.type = MG_LOCK_ACQUIRE,.kind = kind,.mode = mode,.flags = MG_LOCK_LAST,
		.pid = (uint32_t) session,.tag = f->tag,.key = key,.table = TABLE
	});
}

static void
lock_key(fixture *f, int session, uint64_t key, uint8_t mode)
{
	ask(f, session, MG_LOCK_ADVISORY, key, mode);
}

static void
explain(fixture *f, int session, bool with_others)
{
	uint64_t	before = mg_lock_table_steps(f->table);

	f->n = 0;
	f->cause = UINT64_MAX;
	say(f, session, (mg_lock_op) {
		.type = MG_LOCK_EXPLAIN,.key = f->tags[session],.value = with_others
	});
	assert_in_range(mg_lock_table_steps(f->table) - before, 0, STEPS_MAX);
}

/* Returns the parties' sessions.  A holder is marked with *, and a local wait with ~. */
static const char *
parties(const fixture *f)
{
	static char text[MG_LOCK_PARTIES_MAX * 8];
	size_t		len = 0;

	text[0] = '\0';
	for (const mg_lock_op *op = f->parties; op < f->parties + f->n; op++)
		len += (size_t) snprintf(text + len, sizeof(text) - len, "%s%u%s", len > 0 ? " " : "",
								 op->pid,
								 op->mode == 0 ? "~" : op->flags & MG_LOCK_GRANTED ? "*" : "");
	return text;
}

static void
a_wait_names_the_holders_and_the_queue(void **state)
{
	fixture    *f = *state;

	lock_key(f, 3, 1, MG_LOCK_SHARE);
	explain(f, 3, true);
	assert_int_equal(f->cause, MG_LOCK_CAUSE_NONE);
	assert_string_equal(parties(f), "");

	lock_key(f, 1, 1, MG_LOCK_EXCLUSIVE);
	lock_key(f, 2, 1, MG_LOCK_SHARE);
	lock_key(f, 4, 1, MG_LOCK_EXCLUSIVE);
	explain(f, 4, true);
	assert_int_equal(f->cause, MG_LOCK_CAUSE_BLOCKED);
	assert_string_equal(parties(f), "4 3* 1 2 4");
	explain(f, 4, false);
	assert_string_equal(parties(f), "4");

	/* Only the queue blocks this one. */
	explain(f, 2, true);
	assert_string_equal(parties(f), "2 3* 1 2 4");
}

static void
the_answer_is_bounded(void **state)
{
	fixture    *f = *state;

	for (int session = 0; session < SESSIONS; session += MEMBERS)
		lock_key(f, session, 1, MG_LOCK_SHARE);
	for (int session = 0; session < SESSIONS; session++)
		if (session % MEMBERS != 0)
			lock_key(f, session, 1, MG_LOCK_EXCLUSIVE);
	explain(f, 2999, true);
	assert_string_equal(parties(f), "2999 0* 3* 6* 9* 12* 15* 18* 21* 24* 1 2 4 5 7 8 10 11 13");
}

static void
a_victim_learns_its_cycle_after_it_has_ended(void **state)
{
	fixture    *f = *state;

	lock_key(f, 4, 1, MG_LOCK_EXCLUSIVE);
	lock_key(f, 2, 2, MG_LOCK_EXCLUSIVE);
	lock_key(f, 1, 2, MG_LOCK_EXCLUSIVE);
	say(f, 1, (mg_lock_op) {.type = MG_LOCK_BLOCKS,.value = 4 / MEMBERS});
	say(f, 1, (mg_lock_op) {.type = MG_LOCK_CHECK});
	lock_key(f, 2, 1, MG_LOCK_SHARE);
	say(f, 2, (mg_lock_op) {.type = MG_LOCK_CHECK});
	assert_int_equal(f->victim, 2);
	say(f, 2, (mg_lock_op) {.type = MG_LOCK_RELEASE});

	explain(f, 2, true);
	assert_int_equal(f->cause, MG_LOCK_CAUSE_CYCLE);
	assert_string_equal(parties(f), "2 4~ 1");
	assert_int_equal(f->parties[0].mode, MG_LOCK_SHARE);
	assert_int_equal(f->parties[2].key, 2);

	lock_key(f, 2, 3, MG_LOCK_SHARE);
	explain(f, 2, true);
	assert_int_equal(f->cause, MG_LOCK_CAUSE_NONE);
}

static void
a_mutual_upgrade_is_a_cycle(void **state)
{
	fixture    *f = *state;

	lock_key(f, 1, 1, MG_LOCK_SHARE);
	lock_key(f, 2, 1, MG_LOCK_SHARE);
	lock_key(f, 1, 1, MG_LOCK_EXCLUSIVE);
	lock_key(f, 2, 1, MG_LOCK_EXCLUSIVE);
	assert_int_equal(f->victim, 2);
	explain(f, 2, true);
	assert_int_equal(f->cause, MG_LOCK_CAUSE_CYCLE);
	assert_string_equal(parties(f), "2 1");
}

static void
a_long_cycle_is_cut(void **state)
{
	fixture    *f = *state;
	int			n = 10 * MEMBERS;

	for (int session = 0; session < n; session++)
		lock_key(f, session, (uint64_t) session, MG_LOCK_EXCLUSIVE);
	for (int session = 0; session < n; session++)
		lock_key(f, session, (uint64_t) (session + 1) % n, MG_LOCK_EXCLUSIVE);
	say(f, 1, (mg_lock_op) {.type = MG_LOCK_CHECK});
	explain(f, 1, true);
	assert_int_equal(f->cause, MG_LOCK_CAUSE_LONG_CYCLE);
	assert_int_equal(f->n, MG_LOCK_PARTIES_MAX);
	assert_int_equal(f->parties[f->n - 1].pid, f->n);
}

static void
a_victim_that_delays_ddl_learns_its_blocker(void **state)
{
	fixture    *f = *state;

	lock_key(f, 1, 1, MG_LOCK_EXCLUSIVE);
	lock_key(f, 2, 1, MG_LOCK_EXCLUSIVE);
	say(f, 2, (mg_lock_op) {.type = MG_LOCK_CHECK,.value = 1});
	say(f, 1, (mg_lock_op) {.type = MG_LOCK_AWAITS_DDL});
	assert_int_equal(f->victim, 2);
	explain(f, 2, true);
	assert_int_equal(f->cause, MG_LOCK_CAUSE_DDL);
	assert_string_equal(parties(f), "2 1~");
}

static void
an_awaited_row_is_listed_before_a_large_transaction(void **state)
{
	fixture    *f = *state;

	for (uint64_t key = 1; key <= MG_LOCK_LIST_MAX; key++)
		say(f, 0, (mg_lock_op) {
			.type = MG_LOCK_CLAIM,.mode = MG_LOCK_EXCLUSIVE,.tag = ++f->tag,.key = key << 8,
			.table = TABLE + 1
		});
	ask(f, 1, MG_LOCK_ROW, 1, MG_LOCK_EXCLUSIVE);
	ask(f, 2, MG_LOCK_ROW, 1, MG_LOCK_EXCLUSIVE);
	say(f, 5, (mg_lock_op) {.type = MG_LOCK_LIST});
	for (int member = 0; member < MEMBERS; member++)
		say(f, member, (mg_lock_op) {.type = MG_LOCK_PROBED,.tag = f->probes[member]});
	assert_int_equal(f->listed_holder, 1);
}

#define WITH_TABLE(test)	cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_TABLE(a_wait_names_the_holders_and_the_queue),
		WITH_TABLE(the_answer_is_bounded),
		WITH_TABLE(a_victim_learns_its_cycle_after_it_has_ended),
		WITH_TABLE(a_mutual_upgrade_is_a_cycle),
		WITH_TABLE(a_long_cycle_is_cut),
		WITH_TABLE(a_victim_that_delays_ddl_learns_its_blocker),
		WITH_TABLE(an_awaited_row_is_listed_before_a_large_transaction),
	};

	test_seed("test_lock_explain");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
