/*
 * test/unit/lock/test_lock.c - the lock table's rules that the simulator cannot judge: fairness,
 * probes, local waits and malformed input.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <cmocka.h>

#include "core/lock/channel.h"
#include "core/lock/table.h"
#include "seed.h"

#define MEMBERS 3
#define SLOTS	4
#define TABLE	100

typedef struct fixture
{
	mg_lock_table *table;
	uint64_t	tag;
	uint64_t	probes[MEMBERS];	/* unanswered */
	mg_lock_op	answers[MEMBERS][SLOTS];
	uint32_t	listed[MEMBERS];	/* for each member, the members that it waits for */
} fixture;

static void
note(void *arg, int member, const mg_lock_op *op)
{
	fixture    *f = arg;

	if (op->type == MG_LOCK_PROBE)
		f->probes[member] = op->tag;
	else if (op->type == MG_LOCK_GRANT || op->type == MG_LOCK_DENY)
		f->answers[member][op->slot] = *op;
	else if (op->type == MG_LOCK_ENTRY && op->mode == 0)
		f->listed[op->value - 1] |= 1u << ((uint32_t) op->key - 1);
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
say(fixture *f, int member, mg_lock_op op)
{
	assert_true(mg_lock_table_take(f->table, member, &op));
	do
	{
		mg_lock_table_search(f->table);
		mg_lock_table_run(f->table, true, true);
	} while (mg_lock_table_has_more(f->table) || mg_lock_table_wants_search(f->table));
}

static void
ask(fixture *f, int member, uint32_t slot, uint8_t kind, uint64_t key, uint8_t mode, uint8_t flags)
{
	f->answers[member][slot].type = 0;
	say(f, member, (mg_lock_op) {
		MG_LOCK_ACQUIRE, kind, mode, flags | MG_LOCK_LAST, slot, 0, 0, ++f->tag, key, TABLE, 0
	});
}

static void
ask_row(fixture *f, int member, uint32_t slot, uint64_t key)
{
	ask(f, member, slot, MG_LOCK_ROW, key, MG_LOCK_EXCLUSIVE, 0);
}

static void
release(fixture *f, int member, uint32_t slot, mg_seqno seqno)
{
	say(f, member, (mg_lock_op) {.type = MG_LOCK_RELEASE,.slot = slot,.value = seqno});
}

static void
answer_probe(fixture *f, int member)
{
	assert_int_not_equal(f->probes[member], 0);
	say(f, member, (mg_lock_op) {.type = MG_LOCK_PROBED,.tag = f->probes[member]});
}

static void
a_busy_member_does_not_starve_another(void **state)
{
	fixture    *f = *state;

	ask_row(f, 0, 0, 1);
	ask_row(f, 1, 0, 1);
	ask_row(f, 0, 1, 1);
	assert_int_equal(f->answers[0][1].type, 0);
	release(f, 0, 0, 7);
	assert_int_equal(f->answers[1][0].type, MG_LOCK_GRANT);
	assert_int_equal(f->answers[1][0].value, 7);
	assert_int_equal(f->answers[0][1].type, 0);
}

static void
a_grant_awaits_only_conflicting_holders(void **state)
{
	fixture    *f = *state;

	ask(f, 0, 0, MG_LOCK_ROW, 1, MG_LOCK_ROW_SHARE, 0);
	release(f, 0, 0, 7);
	ask(f, 1, 0, MG_LOCK_ROW, 1, MG_LOCK_SHARE_ROW_EXCLUSIVE, 0);
	assert_int_equal(f->answers[1][0].type, MG_LOCK_GRANT);
	assert_int_equal(f->answers[1][0].value, 0);
	ask_row(f, 1, 0, 1);
	assert_int_equal(f->answers[1][0].value, 7);
}

static void
answers_do_not_wait_for_another_frame(void **state)
{
	mg_lock_channel c = {.session = 1};

	(void) state;
	assert_false(mg_lock_channel_can_wait(&c));
	mg_lock_channel_put(&c, &(mg_lock_op) {.type = MG_LOCK_RELEASE});
	assert_true(mg_lock_channel_can_wait(&c));
	mg_lock_channel_put(&c, &(mg_lock_op) {.type = MG_LOCK_PROBED});
	assert_false(mg_lock_channel_can_wait(&c));
	mg_lock_channel_reset(&c, 0);
}

static void
a_release_on_its_way_prevents_a_denial(void **state)
{
	fixture    *f = *state;

	ask(f, 0, 0, MG_LOCK_ADVISORY, 1, MG_LOCK_EXCLUSIVE, 0);
	ask(f, 1, 0, MG_LOCK_ADVISORY, 1, MG_LOCK_EXCLUSIVE, MG_LOCK_NOWAIT);
	assert_int_equal(f->answers[1][0].type, 0);
	release(f, 0, 0, 0);
	assert_int_equal(f->answers[1][0].type, MG_LOCK_GRANT);

	ask(f, 2, 0, MG_LOCK_ADVISORY, 1, MG_LOCK_EXCLUSIVE, MG_LOCK_NOWAIT);
	answer_probe(f, 1);
	assert_int_equal(f->answers[2][0].type, MG_LOCK_DENY);
	assert_int_equal(f->answers[2][0].value, MG_LOCK_BUSY);
}

static void
escalate(fixture *f, int member)
{
	ask(f, member, 0, MG_LOCK_TABLE, TABLE, MG_LOCK_EXCLUSIVE, MG_LOCK_SOFT);
	for (int other = 0; other < MEMBERS; other++)
		answer_probe(f, other);
}

static void
an_escalation_has_no_victim(void **state)
{
	fixture    *f = *state;

	for (int member = 0; member < MEMBERS; member++)
		ask(f, member, 0, MG_LOCK_TABLE, TABLE, MG_LOCK_ROW_EXCLUSIVE, 0);
	ask_row(f, 0, 0, 1);
	ask_row(f, 1, 0, 1);
	escalate(f, 0);
	say(f, 1, (mg_lock_op) {.type = MG_LOCK_CHECK});
	assert_int_equal(f->answers[0][0].type, 0);
	release(f, 2, 0, 0);
	assert_int_equal(f->answers[0][0].type, MG_LOCK_GRANT);
	assert_int_equal(f->answers[1][0].type, 0);

	ask(f, 2, 0, MG_LOCK_ADVISORY, 1, MG_LOCK_EXCLUSIVE, 0);
	ask(f, 2, 0, MG_LOCK_TABLE, TABLE, MG_LOCK_ROW_EXCLUSIVE, 0);
	assert_int_equal(f->answers[2][0].type, 0);
	ask(f, 0, 0, MG_LOCK_ADVISORY, 1, MG_LOCK_EXCLUSIVE, 0);
	say(f, 0, (mg_lock_op) {.type = MG_LOCK_CHECK});
	assert_int_equal(f->answers[2][0].type, MG_LOCK_GRANT);
	assert_int_equal(f->answers[0][0].type, 0);
}

static void
one_of_two_escalations_is_refused(void **state)
{
	fixture    *f = *state;

	ask(f, 0, 0, MG_LOCK_TABLE, TABLE, MG_LOCK_ROW_EXCLUSIVE, 0);
	ask(f, 1, 0, MG_LOCK_TABLE, TABLE, MG_LOCK_ROW_EXCLUSIVE, 0);
	escalate(f, 0);
	escalate(f, 1);
	assert_int_equal(f->answers[0][0].type, MG_LOCK_DENY);
	assert_int_equal(f->answers[0][0].value, MG_LOCK_BUSY);
	assert_int_equal(f->answers[1][0].type, 0);
	release(f, 0, 0, 0);
	assert_int_equal(f->answers[1][0].type, MG_LOCK_GRANT);
}

static void
escalate_in(fixture *f, int member, uint16_t strength)
{
	f->answers[member][0].type = 0;
	say(f, member, (mg_lock_op) {
		.type = MG_LOCK_ACQUIRE,.kind = MG_LOCK_TABLE,.mode = MG_LOCK_EXCLUSIVE,
			.flags = MG_LOCK_SOFT | MG_LOCK_LAST,.prefix = strength,.tag = ++f->tag,
			.key = TABLE,.table = TABLE
	});
	for (int other = 0; other < MEMBERS; other++)
		answer_probe(f, other);
}

static void
open_table(fixture *f, int member)
{
	ask(f, member, 0, MG_LOCK_TABLE, TABLE, MG_LOCK_ROW_EXCLUSIVE, 0);
	assert_int_equal(f->answers[member][0].type, MG_LOCK_GRANT);
}

/* Whichever comes first, a row and an escalation conflict as two locks on one row would. */
static void
an_escalation_conflicts_only_in_its_strength(void **state)
{
	static const struct
	{
		mg_lock_op	row;
		const char *conflicts;
	}			kinds[] = {
		{{.mode = MG_LOCK_ROW_SHARE}, "...xx."},
		{{.mode = MG_LOCK_SHARE}, "..xxx."},
		{{.mode = MG_LOCK_SHARE_ROW_EXCLUSIVE}, ".xxxx."},
		{{.mode = MG_LOCK_EXCLUSIVE}, "xxxxx."},
		{{.mode = MG_LOCK_ACCESS_EXCLUSIVE}, "xxxxx."},
		{{.mode = MG_LOCK_ACCESS_EXCLUSIVE,.flags = MG_LOCK_ADDS}, ".....x"},
	};
	const int	n = sizeof(kinds) / sizeof(kinds[0]);
	fixture    *f = *state;
	uint64_t	key = 1000;

	for (int i = 0; i < 2 * n * n; i++)
	{
		const mg_lock_op *row = &kinds[i % n].row;
		int			first = i / (n * n);	/* member 0 escalates, member 1 locks a row */
		bool		conflicts = kinds[i / n % n].conflicts[i % n] == 'x';

		open_table(f, 0);
		open_table(f, 1);
		if (first == 1)
			ask(f, 1, 0, MG_LOCK_ROW, key++, row->mode, row->flags);
		escalate_in(f, 0, mg_lock_strength_of(&kinds[i / n % n].row));
		if (first == 0)
			ask(f, 1, 0, MG_LOCK_ROW, key++, row->mode, row->flags | MG_LOCK_NOWAIT);
		assert_int_equal(f->answers[first][0].type, MG_LOCK_GRANT);
		assert_int_equal(f->answers[1 - first][0].type, conflicts ? 0 : MG_LOCK_GRANT);
		release(f, first, 0, (mg_seqno) i + 1);
		assert_int_equal(f->answers[1 - first][0].type, MG_LOCK_GRANT);
		assert_true(!conflicts || f->answers[1 - first][0].value == (mg_seqno) i + 1);
		release(f, 1 - first, 0, 0);
	}
}

static void
a_row_passes_an_escalation_whose_owner_waits_for_it(void **state)
{
	fixture    *f = *state;

	ask(f, 1, 0, MG_LOCK_ADVISORY, 1, MG_LOCK_EXCLUSIVE, 0);
	open_table(f, 0);
	open_table(f, 1);
	escalate_in(f, 0, 1 << MG_LOCK_EXCLUSIVE);
	ask_row(f, 1, 0, 1);
	assert_int_equal(f->answers[1][0].type, 0);
	ask(f, 0, 0, MG_LOCK_ADVISORY, 1, MG_LOCK_EXCLUSIVE, 0);
	say(f, 0, (mg_lock_op) {.type = MG_LOCK_CHECK});
	assert_int_equal(f->answers[1][0].type, MG_LOCK_GRANT);
}

static void
one_of_two_narrow_escalations_goes_on_with_rows(void **state)
{
	fixture    *f = *state;

	for (int member = 0; member < 2; member++)
	{
		open_table(f, member);
		ask_row(f, member, 0, 1 + (uint64_t) member);
	}
	escalate_in(f, 0, 1 << MG_LOCK_EXCLUSIVE);
	escalate_in(f, 1, 1 << MG_LOCK_EXCLUSIVE);
	assert_int_equal(f->answers[0][0].value, MG_LOCK_BUSY);
	ask_row(f, 0, 0, 3);
	assert_int_equal(f->answers[0][0].type, MG_LOCK_GRANT);
	assert_int_equal(f->answers[1][0].type, 0);
	release(f, 0, 0, 0);
	assert_int_equal(f->answers[1][0].type, MG_LOCK_GRANT);
}

static void
list_waits(fixture *f)
{
	memset(f->listed, 0, sizeof(f->listed));
	say(f, 0, (mg_lock_op) {.type = MG_LOCK_LIST,.slot = SLOTS - 1,.value = MG_LIST_WAITS});
	for (int member = 0; member < MEMBERS; member++)
		answer_probe(f, member);
}

static void
the_waits_of_an_escalation_are_listed_by_strength(void **state)
{
	fixture    *f = *state;

	for (int member = 0; member < MEMBERS; member++)
		open_table(f, member);
	ask_row(f, 1, 0, 1);
	ask(f, 2, 0, MG_LOCK_ROW, 2, MG_LOCK_ROW_SHARE, 0);
	escalate_in(f, 0, 1 << MG_LOCK_SHARE_ROW_EXCLUSIVE);
	list_waits(f);
	assert_memory_equal(f->listed, ((uint32_t[]) {1 << 1, 0, 0}), sizeof(f->listed));

	release(f, 1, 0, 0);
	ask(f, 2, 0, MG_LOCK_ROW, 3, MG_LOCK_EXCLUSIVE, MG_LOCK_NOWAIT);
	list_waits(f);
	assert_memory_equal(f->listed, ((uint32_t[]) {0, 0, 1 << 0}), sizeof(f->listed));
}

static void
a_wait_in_a_queue_is_listed(void **state)
{
	fixture    *f = *state;

	ask(f, 0, 0, MG_LOCK_ADVISORY, 1, MG_LOCK_SHARE, 0);
	ask(f, 1, 0, MG_LOCK_ADVISORY, 1, MG_LOCK_EXCLUSIVE, 0);
	ask(f, 2, 0, MG_LOCK_ADVISORY, 1, MG_LOCK_SHARE, 0);
	list_waits(f);
	assert_memory_equal(f->listed, ((uint32_t[]) {0, 1 << 0, 1 << 1}), sizeof(f->listed));
}

static void
one_round_of_probes_serves_many_strong_locks(void **state)
{
	fixture    *f = *state;
	mg_lock_op	first = {.type = MG_LOCK_ACQUIRE,.kind = MG_LOCK_TABLE,.mode = MG_LOCK_SHARE};
	mg_lock_op	claim = {.type = MG_LOCK_CLAIM,.kind = MG_LOCK_TABLE,.mode = MG_LOCK_ROW_EXCLUSIVE};

	first.key = first.table = TABLE + 4;
	claim.key = claim.table = TABLE;
	first.tag = claim.tag = ++f->tag;
	say(f, 0, first);
	ask(f, 0, 0, MG_LOCK_TABLE, TABLE, MG_LOCK_SHARE, 0);
	say(f, 1, claim);
	for (int member = 0; member < MEMBERS; member++)
		answer_probe(f, member);
	assert_int_equal(f->answers[0][0].type, 0);
	release(f, 1, 0, 0);
	assert_int_equal(f->answers[0][0].type, MG_LOCK_GRANT);
}

static void
a_strong_lock_waits_for_all_claims(void **state)
{
	fixture    *f = *state;

	ask(f, 0, 0, MG_LOCK_TABLE, TABLE, MG_LOCK_ACCESS_EXCLUSIVE, 0);
	answer_probe(f, 0);
	answer_probe(f, 1);
	say(f, 2, (mg_lock_op) {
		MG_LOCK_CLAIM, MG_LOCK_TABLE, MG_LOCK_ACCESS_SHARE, 0, 0, 0, 0, 1, TABLE, TABLE, 0
	});
	answer_probe(f, 2);
	assert_int_equal(f->answers[0][0].type, 0);
	release(f, 2, 0, 0);
	assert_int_equal(f->answers[0][0].type, MG_LOCK_GRANT);
}

static void
a_barrier_waits_only_for_earlier_holders(void **state)
{
	fixture    *f = *state;

	ask(f, 0, 0, MG_LOCK_TABLE, TABLE, MG_LOCK_ACCESS_EXCLUSIVE, MG_LOCK_BARRIER);
	answer_probe(f, 0);
	answer_probe(f, 1);
	say(f, 2, (mg_lock_op) {
		MG_LOCK_CLAIM, MG_LOCK_TABLE, MG_LOCK_ACCESS_SHARE, 0, 0, 0, 0, 1, TABLE, TABLE, 0
	});
	answer_probe(f, 2);
	ask(f, 1, 0, MG_LOCK_TABLE, TABLE, MG_LOCK_ROW_EXCLUSIVE, 0);
	assert_int_equal(f->answers[1][0].type, MG_LOCK_GRANT);
	assert_int_equal(f->answers[0][0].type, 0);
	release(f, 2, 0, 0);
	assert_int_equal(f->answers[0][0].type, MG_LOCK_GRANT);
}

static void
a_local_wait_counts_until_the_next_report(void **state)
{
	fixture    *f = *state;
	mg_lock_op	check = {.type = MG_LOCK_CHECK};

	ask_row(f, 0, 1, 1);
	ask_row(f, 1, 0, 2);
	ask_row(f, 0, 0, 2);
	say(f, 0, (mg_lock_op) {.type = MG_LOCK_BLOCKS,.value = 1});
	say(f, 0, check);
	say(f, 0, check);
	ask_row(f, 1, 0, 1);
	say(f, 1, check);
	assert_int_equal(f->answers[1][0].type, 0);

	say(f, 0, (mg_lock_op) {.type = MG_LOCK_BLOCKS,.value = 1});
	say(f, 0, check);
	assert_int_equal(f->answers[0][0].value, MG_LOCK_DEADLOCK);
	assert_int_equal(f->answers[1][0].type, 0);
}

static void
a_writer_overtakes_a_lock_that_waits_for_it(void **state)
{
	fixture    *f = *state;

	ask_row(f, 1, 0, 1);
	ask_row(f, 2, 0, 2);
	ask(f, 0, 0, MG_LOCK_TABLE, TABLE, MG_LOCK_ROW_EXCLUSIVE, 0);
	ask(f, 0, 1, MG_LOCK_TABLE, TABLE, MG_LOCK_SHARE, 0);
	for (int member = 0; member < MEMBERS; member++)
		answer_probe(f, member);
	ask(f, 1, 0, MG_LOCK_TABLE, TABLE, MG_LOCK_ROW_EXCLUSIVE, 0);
	ask(f, 2, 0, MG_LOCK_TABLE, TABLE, MG_LOCK_ROW_EXCLUSIVE, 0);
	assert_int_equal(f->answers[1][0].type, 0);

	ask_row(f, 0, 0, 1);
	say(f, 0, (mg_lock_op) {.type = MG_LOCK_BLOCKS,.value = 1});
	say(f, 0, (mg_lock_op) {.type = MG_LOCK_CHECK});
	assert_int_equal(f->answers[1][0].type, MG_LOCK_GRANT);
	assert_int_equal(f->answers[0][0].type, 0);
	assert_int_equal(f->answers[2][0].type, 0);
}

static void
a_soft_local_wait_makes_its_blocker_yield(void **state)
{
	fixture    *f = *state;
	mg_lock_op	check = {.type = MG_LOCK_CHECK};

	ask_row(f, 0, 1, 1);
	ask(f, 1, 0, MG_LOCK_ADVISORY, 2, MG_LOCK_SHARE, 0);
	ask(f, 0, 0, MG_LOCK_ADVISORY, 2, MG_LOCK_EXCLUSIVE, 0);
	say(f, 0, (mg_lock_op) {.type = MG_LOCK_BLOCKS,.flags = MG_LOCK_SOFT,.value = 1});
	say(f, 0, check);
	assert_int_equal(f->answers[0][0].type, 0);

	ask_row(f, 1, 0, 1);
	say(f, 1, check);
	assert_int_equal(f->answers[0][0].type, MG_LOCK_DENY);
	assert_int_equal(f->answers[0][0].value, MG_LOCK_YIELD);
	assert_int_equal(f->answers[1][0].type, 0);
}

/* The sanitizers and the assertions of mg_lock_table_free() judge this. */
static void
any_operations_leave_the_table_consistent(void **state)
{
	fixture    *f = *state;
	int			refused = 0;

	for (int i = 0; i < 50000; i++)
	{
		mg_lock_op	op = {.flags = (uint8_t) test_random(),.tag = test_random_below(8)};

		op.type = test_random_chance(50) ? MG_LOCK_ACQUIRE : test_random_below(MG_LOCK_OP_COUNT);
		op.kind = test_random_below(MG_LOCK_ADVISORY_PAIR + 1);
		op.mode = test_random_below(MG_LOCK_ACCESS_EXCLUSIVE + 1);
		op.slot = test_random_below(SLOTS);
		op.key = test_random_below(3);
		op.table = test_random_below(3);
		op.prefix = test_random_below(3);
		op.value = test_random_below(2 * (uint64_t) SLOTS);
		if (op.type == MG_LOCK_PROBED || op.type == MG_LOCK_OPENED)
			op.tag = UINT64_MAX;
		refused += !mg_lock_table_take(f->table, (int) test_random_below(MEMBERS), &op);
		mg_lock_table_search(f->table);
		mg_lock_table_run(f->table, test_random_chance(90), test_random_chance(90));
	}
	assert_in_range(refused, 1, 49999);
}

/* Returns the number of operations that the receiver has taken so far. */
static uint64_t
transmit(mg_lock_channel *from, mg_lock_channel *to, int64_t now_us)
{
	mg_lock_header h = {.time_us = (uint64_t) now_us};
	mg_buf		message = {0};
	mg_lock_op	op;

	if (mg_lock_channel_is_due(from, now_us, 10))
		mg_lock_channel_write(from, &h, &message);
	for (uint64_t copies = test_random_below(3); message.len > 0 && copies > 0; copies--)
	{
		mg_reader	r;

		mg_reader_init(&r, message.data, message.len);
		assert_true(mg_lock_header_read(&r, &h));
		mg_lock_channel_open(to, &r, now_us);
		while (mg_lock_channel_next(to, &r, &op))
			assert_int_equal(op.tag, to->received);
		assert_true(mg_reader_done(&r));
	}
	mg_buf_free(&message);
	return to->received;
}

static void
a_lossy_channel_delivers_once_and_in_order(void **state)
{
	mg_lock_channel a = {.session = 1};
	mg_lock_channel b = {.session = 1};
	uint64_t	sent = 0;

	(void) state;
	for (int64_t now_us = 1; transmit(&a, &b, now_us) < 40000; now_us++)
	{
		assert_in_range(now_us, 1, 100000);
		for (uint64_t n = test_random_below(2000); n > 0 && sent < 40000; n--)
			mg_lock_channel_put(&a, &(mg_lock_op) {.type = MG_LOCK_CHECK,.tag = ++sent});
		(void) transmit(&b, &a, now_us);
	}
	for (uint32_t n = 0; n <= MG_LOCK_QUEUE_MAX; n++)
		mg_lock_channel_put(&a, &(mg_lock_op) {.type = MG_LOCK_CHECK});
	assert_true(a.overflown);
	mg_lock_channel_reset(&a, 0);
}

#define WITH_TABLE(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_TABLE(a_busy_member_does_not_starve_another),
		WITH_TABLE(a_grant_awaits_only_conflicting_holders),
		WITH_TABLE(answers_do_not_wait_for_another_frame),
		WITH_TABLE(a_release_on_its_way_prevents_a_denial),
		WITH_TABLE(an_escalation_has_no_victim),
		WITH_TABLE(one_of_two_escalations_is_refused),
		WITH_TABLE(an_escalation_conflicts_only_in_its_strength),
		WITH_TABLE(a_row_passes_an_escalation_whose_owner_waits_for_it),
		WITH_TABLE(one_of_two_narrow_escalations_goes_on_with_rows),
		WITH_TABLE(the_waits_of_an_escalation_are_listed_by_strength),
		WITH_TABLE(a_wait_in_a_queue_is_listed),
		WITH_TABLE(one_round_of_probes_serves_many_strong_locks),
		WITH_TABLE(a_strong_lock_waits_for_all_claims),
		WITH_TABLE(a_barrier_waits_only_for_earlier_holders),
		WITH_TABLE(a_local_wait_counts_until_the_next_report),
		WITH_TABLE(a_writer_overtakes_a_lock_that_waits_for_it),
		WITH_TABLE(a_soft_local_wait_makes_its_blocker_yield),
		WITH_TABLE(any_operations_leave_the_table_consistent),
		cmocka_unit_test(a_lossy_channel_delivers_once_and_in_order),
	};

	test_seed("test_lock");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
