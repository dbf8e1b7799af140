/*
 * test/unit/lock/test_batch_locks.c - the size of a batch costs the leader nothing.
 *
 * The simulator checks that batches exclude what they should.  These tests count work.
 */
#include "lock_owner.h"

#include "core/lock/table_int.h"

#define MEMBERS			3
#define TABLE			4
#define FIRST_KEY		UINT64_C(0x1000000)
#define PIECE_ROWS		4096
#define EVENT_STEPS_MAX	250
#define ROUND_STEPS_MAX	((MEMBERS + 3) * MG_LOCK_ROUND_STEPS)

enum
{
	LEADER, OWNER, VISITOR
};

static uint64_t
key_of(uint32_t row)
{
	return FIRST_KEY + 4 * (uint64_t) row;
}

static mg_batch_row
deleted(uint32_t row)
{
	return mg_batch_row_make(key_of(row), MG_LOCK_ACCESS_EXCLUSIVE);
}

/* ---- the set of rows ---- */

static void
free_set(mg_row_set *set, mg_row_store *store)
{
	mg_row_set_end(set, store);
	while (mg_row_store_sweep(store))
		continue;
	assert_int_equal(store->memory_bytes + store->file_bytes, 0);
}

static void
the_excess_of_a_set_goes_to_long_blocks(void **state)
{
	const uint32_t n = 200000;
	const uint64_t bytes_max = UINT64_C(1024) * 1024;
	mg_row_store store = {0};
	mg_row_set	set = {0};
	uint32_t	position;

	(void) state;
	for (uint32_t i = 0; i < n; i++)
		mg_row_set_add(&set, &store, i, deleted(i), bytes_max);
	assert_in_range(store.memory_bytes, 1, bytes_max);
	assert_true(store.memory_bytes + store.file_bytes >= n * UINT64_C(16));
	for (uint32_t i = 0; i < 2 * n; i += 7)
	{
		assert_int_equal(mg_row_set_find(&set, deleted(i), &position), i < n);
		assert_true(i >= n || position == i);
	}
	free_set(&set, &store);
}

/* The keys repeat, so outdated slots of the index often lead to a row with the same key. */
static void
a_set_agrees_with_a_list_after_any_cuts(void **state)
{
	enum
	{
		ROWS_MAX = 30000, KEYS = 20000
	};
	mg_batch_row *list = mg_alloc(ROWS_MAX * sizeof(mg_batch_row));
	uint64_t	seed = seed_of_run();
	mg_row_store store = {0};
	mg_row_set	set = {0};
	uint32_t	n = 0;

	(void) state;
	for (int step = 0; step < 150000; step++)
	{
		uint64_t	r = mg_mix64(seed + (uint64_t) step);
		mg_batch_row row = mg_batch_row_make(key_of((uint32_t) (r % KEYS)), 1 + (r >> 20) % 8);
		uint32_t	expected = 0;
		uint32_t	position;

		if (n == ROWS_MAX || (r >> 24) % 20000 == 0 || (n > 0 && (r >> 24) % 4 == 0))
		{
			n = (r >> 24) % 20000 == 0 ? (uint32_t) (r >> 44) % (n + 1) : n - 1;
			mg_row_set_cut(&set, &store, n);
			continue;
		}
		mg_row_set_add(&set, &store, n, row, UINT64_MAX);
		list[n++] = row;
		if (step % 100 != 0)
			continue;
		row = mg_batch_row_make(key_of((uint32_t) (r >> 40) % KEYS), MG_LOCK_SHARE);
		while (expected < n && !mg_batch_rows_conflict(list[expected], row))
			expected++;
		assert_int_equal(mg_row_set_find(&set, row, &position) ? position : n, expected);
	}
	free_set(&set, &store);
	mg_free(list);
}

/* ---- between a member and the leader ---- */

static void
send_rows(world *w, uint32_t first, uint32_t n)
{
	mg_buf		bytes = {0};

	mg_lock_op_encode(&bytes, &(mg_lock_op) {
		.type = MG_LOCK_ROWS,.key = first,.pid = n,.value = UINT64_MAX
	});
	for (uint32_t i = 0; i < n; i++)
		mg_buf_put_u64(&bytes, deleted(first + i));
	feed(w, OWNER, &(mg_input) {.type = MG_IN_LOCKS,.bytes = bytes.data,.len = bytes.len});
	run_effects(w, OWNER);
	mg_buf_free(&bytes);
}

/* Returns the operations that the owner sends for a batch, a failover and the batch's end. */
static uint64_t
operations_for(uint32_t n_rows)
{
	world	   *w = three_members(1);
	const mg_locks *locks = &w->h[OWNER].node->locks;
	mg_lock_op	lock = mg_batch_lock(TABLE, MG_LOCK_ACCESS_EXCLUSIVE);
	uint64_t	epoch;
	uint64_t	sent;

	settle(w, w->n);
	lock.type = MG_LOCK_ACQUIRE;
	lock.flags = MG_LOCK_LAST;
	lock.tag = 1;
	send_op(w, OWNER, lock);
	serve(w, SECOND / 2);
	assert_true(holds(w, OWNER));
	for (uint32_t first = 0; first < n_rows; first += PIECE_ROWS)
		send_rows(w, first, PIECE_ROWS);
	send_rows(w, n_rows / 2, 0);
	serve(w, SECOND / 10);
	sent = locks->channel.acked + locks->channel.out.n - locks->channel.head;

	epoch = locks->epoch;
	w->h[LEADER].cut = true;
	for (int i = 0; i < 100 && (locks->epoch == epoch || !locks->synced); i++)
		serve(w, SECOND / 10);
	assert_true(locks->epoch > epoch && locks->synced);
	assert_true(locks->batches.store.memory_bytes >= n_rows / 2 * UINT64_C(16));
	send_op(w, OWNER, (mg_lock_op) {.type = MG_LOCK_RELEASE});
	serve(w, SECOND / 2);
	assert_int_equal(locks->batches.store.memory_bytes, 0);
	sent += locks->channel.acked + locks->channel.out.n - locks->channel.head;
	world_free(w);
	return sent;
}

static void
the_leader_gets_the_same_operations_for_any_size(void **state)
{
	uint64_t	small = operations_for(PIECE_ROWS);

	(void) state;
	assert_in_range(small, 1, 10);
	assert_int_equal(operations_for(100 * PIECE_ROWS), small);
}

/* ---- the leader's table ---- */

typedef struct fixture
{
	mg_lock_table *table;
	uint64_t	tag;
	bool		owner_holds_all;	/* OWNER reports each row of which it gets a notice */
	mg_lock_ops replies[MEMBERS];	/* answers that the table has not taken yet */
	int			n_granted;
	int			n_denied;
	int			n_notices;		/* sent, and not ended */
	uint64_t	round_began;	/* the table's steps at the end of the last round */
} fixture;

static void
note(void *arg, int member, const mg_lock_op *op)
{
	fixture    *f = arg;
	mg_lock_op	reply = *op;

	f->n_granted += op->type == MG_LOCK_GRANT;
	f->n_denied += op->type == MG_LOCK_DENY;
	f->n_notices += (op->type == MG_LOCK_NOTICE) - (op->type == MG_LOCK_NOTICE_END);
	if (op->type == MG_LOCK_NOTICE && op->kind == MG_LOCK_ROW && member == OWNER &&
		f->owner_holds_all)
		mg_lock_ops_add(&f->replies[member], &(mg_lock_op) {
			.type = MG_LOCK_REPORT,.mode = MG_LOCK_ACCESS_EXCLUSIVE,.key = op->key,
				.table = op->table
		});
	reply.type = op->type == MG_LOCK_NOTICE ? MG_LOCK_NOTED :
		op->type == MG_LOCK_PROBE ? MG_LOCK_PROBED :
		op->type == MG_LOCK_RECALL ? MG_LOCK_RETURN : 0;
	if (reply.type != 0)
		mg_lock_ops_add(&f->replies[member], &reply);
}

static fixture *
begin(void)
{
	fixture    *f = mg_alloc(sizeof(fixture));

	f->table = mg_lock_table_new(seed_of_run(), note, f);
	for (int member = 0; member < MEMBERS; member++)
		mg_lock_table_admit(f->table, member, (mg_member_id) member + 1);
	return f;
}

static void
end(fixture *f)
{
	mg_lock_table_free(f->table);
	for (int member = 0; member < MEMBERS; member++)
		mg_lock_ops_free(&f->replies[member]);
	mg_free(f);
}

static void
end_round(fixture *f)
{
	mg_lock_table_run(f->table, true, true);
	assert_in_range(mg_lock_table_steps(f->table) - f->round_began, 0, ROUND_STEPS_MAX);
	f->round_began = mg_lock_table_steps(f->table);
}

static void
post(fixture *f, int member, mg_lock_op op)
{
	while (mg_lock_table_is_busy(f->table, member))
		end_round(f);
	assert_true(mg_lock_table_take(f->table, member, &op));
}

/* Posts an operation, and returns the steps until the table is idle.  Members answer at once. */
static uint64_t
event(fixture *f, int member, mg_lock_op op)
{
	uint64_t	before = mg_lock_table_steps(f->table);

	post(f, member, op);
	for (bool has_more = true; has_more;)
	{
		end_round(f);
		has_more = mg_lock_table_has_more(f->table);
		for (int m = 0; m < MEMBERS; m++)
		{
			for (uint32_t i = 0; i < f->replies[m].n; i++, has_more = true)
				post(f, m, f->replies[m].at[i]);
			mg_lock_ops_clear(&f->replies[m]);
		}
	}
	return mg_lock_table_steps(f->table) - before;
}

static mg_lock_op
request_for(fixture *f, mg_lock_op lock)
{
	lock.type = MG_LOCK_ACQUIRE;
	lock.flags |= MG_LOCK_LAST;
	lock.tag = ++f->tag;
	return lock;
}

static mg_lock_op
batch_in(fixture *f, uint64_t table)
{
	return request_for(f, mg_batch_lock(table, MG_LOCK_ACCESS_EXCLUSIVE));
}

static mg_lock_op
row_lock(fixture *f, uint32_t slot, uint32_t row, uint8_t flags)
{
	return request_for(f, (mg_lock_op) {
		.mode = MG_LOCK_EXCLUSIVE,.flags = flags,.slot = slot,.key = key_of(row),.table = TABLE
	});
}

static void
rows_that_were_asked_for_leave_nothing_to_release(void **state)
{
	fixture    *f = begin();

	(void) state;
	f->owner_holds_all = true;
	(void) event(f, OWNER, batch_in(f, TABLE));
	for (uint32_t row = 0; row < 20000; row++)
		assert_in_range(event(f, VISITOR, row_lock(f, 0, row, MG_LOCK_NOWAIT)), 1, EVENT_STEPS_MAX);
	assert_int_equal(f->n_denied, 20000);
	assert_int_equal(f->table->n_objects, 1);
	assert_in_range(event(f, OWNER, (mg_lock_op) {.type = MG_LOCK_RELEASE}), 1, EVENT_STEPS_MAX);
	assert_int_equal(f->n_notices, 0);
	end(f);
}

static void
waiters_for_a_row_of_a_batch_cost_the_same_at_any_number(void **state)
{
	fixture    *f = begin();

	(void) state;
	f->owner_holds_all = true;
	(void) event(f, OWNER, batch_in(f, TABLE));
	for (uint32_t slot = 0; slot < 2000; slot++)
		assert_in_range(event(f, VISITOR, row_lock(f, slot, 0, 0)), 1, EVENT_STEPS_MAX);
	assert_int_equal(f->n_granted, 1);

	/* Neither the batch's second request for its row, nor the end of a savepoint, frees it. */
	(void) event(f, OWNER, row_lock(f, 0, 0, 0));
	assert_int_equal(f->n_granted, 2);
	(void) event(f, OWNER, (mg_lock_op) {.type = MG_LOCK_RELEASE,.tag = 1});
	assert_int_equal(f->n_granted, 2);
	(void) event(f, OWNER, (mg_lock_op) {.type = MG_LOCK_CUT});
	assert_int_equal(f->n_granted, 2002);
	end(f);
}

static void
a_batch_learns_of_many_earlier_locks_in_several_rounds(void **state)
{
	fixture    *f = begin();

	(void) state;
	for (uint32_t row = 0; row < 100000; row++)
	{
		mg_lock_op	claim = row_lock(f, row / 2000, row, 0);

		claim.type = MG_LOCK_CLAIM;
		post(f, VISITOR, claim);
	}
	(void) event(f, OWNER, batch_in(f, TABLE));
	assert_int_equal(f->n_granted, 1);
	assert_int_equal(f->n_notices, 100000);
	end(f);
}

static void
batches_over_many_partitions_keep_rounds_short(void **state)
{
	const int	n_tables = 10000;
	fixture    *f = begin();

	(void) state;
	for (int i = 0; i < n_tables; i++)
		assert_in_range(event(f, OWNER, batch_in(f, key_of((uint32_t) i))), 1, EVENT_STEPS_MAX);
	for (int i = 0; i < n_tables; i += 100)
		(void) event(f, VISITOR, batch_in(f, key_of((uint32_t) i)));
	assert_int_equal(f->n_notices, 2 * n_tables / 100);
	(void) event(f, OWNER, (mg_lock_op) {.type = MG_LOCK_RELEASE});
	assert_int_equal(f->n_notices, n_tables / 100);
	end(f);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_excess_of_a_set_goes_to_long_blocks),
		cmocka_unit_test(a_set_agrees_with_a_list_after_any_cuts),
		cmocka_unit_test(the_leader_gets_the_same_operations_for_any_size),
		cmocka_unit_test(rows_that_were_asked_for_leave_nothing_to_release),
		cmocka_unit_test(waiters_for_a_row_of_a_batch_cost_the_same_at_any_number),
		cmocka_unit_test(a_batch_learns_of_many_earlier_locks_in_several_rounds),
		cmocka_unit_test(batches_over_many_partitions_keep_rounds_short),
	};

	cmocka_set_test_filter(getenv("MG_TEST"));
	return cmocka_run_group_tests(tests, NULL, NULL);
}
