/*
 * test/unit/lock/test_lock_work.c - bounds the lock table's work by counting its steps.
 *
 * Each scene runs with several numbers of waiters.  The bounds for an event do not depend on that
 * number, and no round may exceed ROUND_STEPS_MAX.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <cmocka.h>

#include "core/lock/table_int.h"
#include "seed.h"

#define MEMBERS			3
#define WAITERS_MAX		8000
#define HOT_TABLE		100
#define OTHER_TABLE		200
#define HOT_KEY			1000
#define OTHER_KEY		2000

/* Sessions are numbered across the members in turn.  The waiters follow these. */
#define HOLDER			0
#define MIGRATION		1
#define BYSTANDER		2
#define FIRST_WAITER	3

#define EVENT_STEPS_MAX		250 /* for a request or a release, with the grants that follow */
#define SEARCH_STEPS_MAX	30	/* for each waiter */
#define ROUND_STEPS_MAX		((MEMBERS + 3) * MG_LOCK_ROUND_STEPS)

static const int waiter_counts[] = {20, 2000, WAITERS_MAX};

typedef struct fixture
{
	mg_lock_table *table;
	uint64_t	tag;
	mg_lock_ops replies[MEMBERS];	/* each member's answers that the table has not taken yet */
	int			granted[4 * WAITERS_MAX];	/* the sessions of the grants, in their order */
	int			n_granted;
	int			n_denied;
	int			last_denied;	/* the session of the last denial */
	uint64_t	round_began;	/* the table's steps at the end of the last round */
} fixture;

/* What the holder locks, and what the waiters then request */
typedef struct scene
{
	mg_lock_op	held;
	mg_lock_op	wanted;
	bool		has_migration;	/* a request for ACCESS EXCLUSIVE stands between them */
} scene;

#define ROW_LOCK(m, f) {.mode = (m),.flags = (f),.key = HOT_KEY,.table = HOT_TABLE}
#define TABLE_LOCK(m) {.kind = MG_LOCK_TABLE,.mode = (m),.key = HOT_TABLE,.table = HOT_TABLE}
#define ADVISORY_LOCK(m) {.kind = MG_LOCK_ADVISORY,.mode = (m),.key = HOT_KEY}

static const scene row = {
	ROW_LOCK(MG_LOCK_SHARE_ROW_EXCLUSIVE, 0), ROW_LOCK(MG_LOCK_SHARE_ROW_EXCLUSIVE, 0), false
};
static const scene unique_value = {
	ROW_LOCK(MG_LOCK_ACCESS_EXCLUSIVE, MG_LOCK_ADDS | MG_LOCK_NEW),
	ROW_LOCK(MG_LOCK_ACCESS_EXCLUSIVE, MG_LOCK_ADDS | MG_LOCK_NEW), false
};
static const scene migration = {
	TABLE_LOCK(MG_LOCK_ROW_EXCLUSIVE), TABLE_LOCK(MG_LOCK_ACCESS_SHARE), true
};
static const scene locked_table = {
	TABLE_LOCK(MG_LOCK_EXCLUSIVE), TABLE_LOCK(MG_LOCK_EXCLUSIVE), false
};
static const scene advisory = {
	ADVISORY_LOCK(MG_LOCK_EXCLUSIVE), ADVISORY_LOCK(MG_LOCK_EXCLUSIVE), false
};

static void
note(void *arg, int member, const mg_lock_op *op)
{
	fixture    *f = arg;
	mg_lock_op	reply = *op;

	if (op->type == MG_LOCK_GRANT)
		f->granted[f->n_granted++] = (int) op->slot * MEMBERS + member;
	else if (op->type == MG_LOCK_DENY)
	{
		f->n_denied++;
		f->last_denied = (int) op->slot * MEMBERS + member;
	}
	else if (op->type == MG_LOCK_PROBE || op->type == MG_LOCK_RECALL || op->type == MG_LOCK_HOLE)
	{
		reply.type = op->type == MG_LOCK_PROBE ? MG_LOCK_PROBED :
			op->type == MG_LOCK_RECALL ? MG_LOCK_RETURN : MG_LOCK_OPENED;
		mg_lock_ops_add(&f->replies[member], &reply);
	}
}

static fixture *
begin(void)
{
	fixture    *f = mg_alloc(sizeof(fixture));

	f->table = mg_lock_table_new(test_random(), note, f);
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

static uint64_t
steps(const fixture *f)
{
	return mg_lock_table_steps(f->table);
}

static void
end_round(fixture *f)
{
	mg_lock_table_run(f->table, true, true);
	assert_in_range(steps(f) - f->round_began, 0, ROUND_STEPS_MAX);
	f->round_began = steps(f);
}

/* Passes an operation to the table as the leader does, without ending the round if possible. */
static void
post(fixture *f, int session, mg_lock_op op)
{
	op.slot = (uint32_t) (session / MEMBERS);
	while (mg_lock_table_is_busy(f->table, session % MEMBERS))
		end_round(f);
	assert_true(mg_lock_table_take(f->table, session % MEMBERS, &op));
}

/* Runs rounds until nothing is left to do, except for a search.  Members answer at once. */
static void
settle(fixture *f)
{
	for (bool has_more = true; has_more;)
	{
		end_round(f);
		has_more = mg_lock_table_has_more(f->table);
		for (int member = 0; member < MEMBERS; member++)
		{
			for (uint32_t i = 0; i < f->replies[member].n; i++, has_more = true)
				post(f, member, f->replies[member].at[i]);
			mg_lock_ops_clear(&f->replies[member]);
		}
	}
}

/* Returns the steps of the search itself. */
static uint64_t
search(fixture *f)
{
	uint64_t	before = steps(f);

	mg_lock_table_search(f->table);
	before = steps(f) - before;
	f->round_began += before;
	settle(f);
	return before;
}

static void
request(fixture *f, int session, mg_lock_op lock)
{
	if (lock.kind == MG_LOCK_ROW)
		post(f, session, (mg_lock_op) {
			.type = MG_LOCK_ACQUIRE,.kind = MG_LOCK_TABLE,.mode = MG_LOCK_ROW_EXCLUSIVE,
				.tag = ++f->tag,.key = lock.table,.table = lock.table
		});
	lock.type = MG_LOCK_ACQUIRE;
	lock.flags |= MG_LOCK_LAST;
	lock.tag = ++f->tag;
	post(f, session, lock);
}

static void
request_row(fixture *f, int session, uint64_t key)
{
	request(f, session, (mg_lock_op) {.mode = MG_LOCK_EXCLUSIVE,.key = key,.table = OTHER_TABLE});
	settle(f);
}

static void
release(fixture *f, int session)
{
	post(f, session, (mg_lock_op) {.type = MG_LOCK_RELEASE});
}

static void
check_all(fixture *f, int n)
{
	for (int i = 0; i < n; i++)
		post(f, FIRST_WAITER + i, (mg_lock_op) {.type = MG_LOCK_CHECK});
	settle(f);
}

static void
hold(fixture *f, const scene *s)
{
	request(f, HOLDER, s->held);
	settle(f);
	if (s->has_migration)
		request(f, MIGRATION, (mg_lock_op) TABLE_LOCK(MG_LOCK_ACCESS_EXCLUSIVE));
	settle(f);
}

/* The waiters arrive one by one.  The first is not on the holder's member, so all must wait. */
static void
pile_up(fixture *f, const scene *s, int n)
{
	int			n_granted;

	hold(f, s);
	n_granted = f->n_granted;
	for (int i = 1; i <= n; i++)
	{
		uint64_t	before = steps(f);

		request(f, FIRST_WAITER + i % n, s->wanted);
		settle(f);
		assert_in_range(steps(f) - before, 1, EVENT_STEPS_MAX);
	}
	assert_int_equal(f->n_granted, n_granted);
	f->n_granted = 0;
}

/* Each session releases its locks when it has got them.  Returns the steps of all that. */
static uint64_t
drain(fixture *f)
{
	uint64_t	before = steps(f);

	release(f, HOLDER);
	settle(f);
	for (int i = 0; i < f->n_granted; i++)
	{
		release(f, f->granted[i]);
		settle(f);
	}
	return steps(f) - before;
}

static void
run_queue(const scene *s, int n)
{
	fixture    *f = begin();
	uint64_t	before;

	pile_up(f, s, n);

	/* One search serves all checks, and none follows until the graph changes. */
	check_all(f, n);
	assert_in_range(search(f), 1, (uint64_t) SEARCH_STEPS_MAX * n);
	before = steps(f);
	check_all(f, n);
	assert_false(mg_lock_table_wants_search(f->table));
	assert_in_range(steps(f) - before, n, 2 * n);

	/* A transaction on another table neither advances the waiters nor causes a search. */
	before = steps(f);
	request_row(f, BYSTANDER, OTHER_KEY);
	release(f, BYSTANDER);
	settle(f);
	assert_in_range(steps(f) - before, 1, EVENT_STEPS_MAX);
	check_all(f, n);
	assert_false(mg_lock_table_wants_search(f->table));
	assert_int_equal(f->n_granted, 1);

	f->n_granted = 0;
	assert_in_range(drain(f), n, (uint64_t) EVENT_STEPS_MAX * n);
	assert_int_equal(f->n_denied, 0);
	assert_int_equal(f->n_granted, n + s->has_migration);
	if (s->has_migration)
		assert_int_equal(f->granted[0], MIGRATION);
	for (int i = 1; i <= n && !s->has_migration; i++)
		assert_int_equal(f->granted[i - 1], FIRST_WAITER + i % n);
	end(f);
}

/* All requests arrive together, as they do at a new leader. */
static void
run_flood(const scene *s, int n)
{
	fixture    *f = begin();
	uint64_t	before;

	hold(f, s);
	f->n_granted = 0;
	before = steps(f);
	for (int i = 0; i < n; i++)
		request(f, FIRST_WAITER + i, s->wanted);
	settle(f);
	assert_in_range(steps(f) - before, n, (uint64_t) EVENT_STEPS_MAX * n);
	assert_in_range(drain(f), n, (uint64_t) EVENT_STEPS_MAX * n);
	assert_int_equal(f->n_granted, n + s->has_migration);
	end(f);
}

/*
 * The holder comes to wait for the last waiter.  That is a deadlock unless the waiter can pass the
 * migration.  In either case, the other waiters must stay in the queue.
 */
static void
run_cycle(const scene *s, int n)
{
	fixture    *f = begin();
	int			last = FIRST_WAITER + n + (n % MEMBERS == 0);
	uint64_t	before;

	request_row(f, last, OTHER_KEY);
	pile_up(f, s, n);
	request(f, last, s->wanted);
	request_row(f, HOLDER, OTHER_KEY);
	check_all(f, n);
	post(f, last, (mg_lock_op) {.type = MG_LOCK_CHECK});
	before = steps(f);
	while (mg_lock_table_wants_search(f->table))
		(void) search(f);
	assert_in_range(steps(f) - before, n, (uint64_t) EVENT_STEPS_MAX * n);
	assert_int_equal(f->n_denied, !s->has_migration);
	assert_int_equal(f->n_granted, s->has_migration);
	assert_int_equal(s->has_migration ? f->granted[0] : f->last_denied, last);
	end(f);
}

static void
work_is_bounded(void **state)
{
	for (size_t i = 0; i < sizeof(waiter_counts) / sizeof(waiter_counts[0]); i++)
	{
		run_queue(*state, waiter_counts[i]);
		run_flood(*state, waiter_counts[i]);
		run_cycle(*state, waiter_counts[i]);
	}
}

static void
many_deadlocks_need_few_searches(void **state)
{
	fixture    *f = begin();
	const int	n = 2000;
	uint64_t	before;

	(void) state;
	for (int i = 0; i < 2 * n; i++)
		request_row(f, FIRST_WAITER + i % n, OTHER_KEY + (uint64_t) (i < n ? i : (i - n) ^ 1));
	check_all(f, n);
	before = steps(f);
	while (mg_lock_table_wants_search(f->table))
		(void) search(f);
	assert_in_range(steps(f) - before, n, (uint64_t) EVENT_STEPS_MAX * n);
	assert_int_equal(f->n_denied, n / 2);
	end(f);
}

static void
a_repeated_local_wait_causes_no_search(void **state)
{
	fixture    *f = begin();
	mg_lock_op	blocks = {.type = MG_LOCK_BLOCKS};

	(void) state;
	request_row(f, HOLDER, OTHER_KEY);
	request_row(f, MIGRATION, OTHER_KEY + 1);
	request_row(f, MIGRATION + MEMBERS, OTHER_KEY);
	for (int i = 0; i < 3; i++)
	{
		post(f, MIGRATION + MEMBERS, blocks);
		post(f, MIGRATION + MEMBERS, (mg_lock_op) {.type = MG_LOCK_CHECK});
		assert_int_equal(search(f) > 0, i == 0);
	}
	end(f);
}

/* Every hundredth lock is a session lock, which a transaction's end spares. */
static void
claim_many(fixture *f, int n)
{
	mg_lock_op	lock = {.type = MG_LOCK_CLAIM,.mode = MG_LOCK_EXCLUSIVE};

	for (int i = 0; i < n; i++)
	{
		lock.kind = i % 100 == 99 ? MG_LOCK_ADVISORY : MG_LOCK_TABLE;
		lock.flags = i % 100 == 99 ? MG_LOCK_SESSION : 0;
		lock.key = lock.table = HOT_KEY + (uint64_t) i;
		lock.tag = ++f->tag;
		post(f, HOLDER, lock);
	}
	settle(f);
}

/* The locks are those of a table's partitions.  Other members' requests go on meanwhile. */
static void
many_locks_end_in_several_rounds(void **state)
{
	(void) state;
	for (int i = 0; i < 4; i++)
	{
		fixture    *f = begin();
		int			n = i % 2 == 0 ? 10000 : 100000;
		mg_lock_op	first = {.kind = MG_LOCK_TABLE,.mode = MG_LOCK_ROW_SHARE,.key = HOT_KEY};

		claim_many(f, n);
		request(f, MIGRATION, first);
		settle(f);
		if (i < 2)
			release(f, HOLDER);
		else
			mg_lock_table_drop(f->table, 0, true, 1);
		request(f, BYSTANDER, (mg_lock_op) ADVISORY_LOCK(MG_LOCK_EXCLUSIVE));
		end_round(f);
		assert_int_equal(f->n_granted, 1);
		assert_true(mg_lock_table_is_busy(f->table, 0) && mg_lock_table_has_more(f->table));
		settle(f);
		assert_int_equal(f->n_granted, 2);
		assert_int_equal(f->table->members[0].n_locks, n / 100);
		assert_in_range(f->table->n_buckets + f->table->n_split, 1, 16384);
		end(f);
	}
}

static mg_lock_op
random_lock(void)
{
	mg_lock_op	lock = {.kind = test_random_below(MG_LOCK_ADVISORY + 1)};

	lock.mode = 1 + test_random_below(MG_LOCK_ACCESS_EXCLUSIVE);
	lock.flags = test_random_chance(10) ? MG_LOCK_NOWAIT : 0;
	lock.table = HOT_TABLE + test_random_below(2);
	lock.key = lock.kind == MG_LOCK_TABLE ? lock.table : lock.table * (2 + test_random_below(2));
	if (lock.kind == MG_LOCK_TABLE && test_random_chance(15))
		lock.flags |= test_random_chance(50) ? MG_LOCK_SOFT : MG_LOCK_BARRIER;
	if (mg_lock_is_escalation(&lock) && test_random_chance(50))
		lock.prefix = 1 << MG_LOCK_EXCLUSIVE;
	return lock;
}

/* Compares the shortcuts with what a look at each single waiter gives.  Returns their cycles. */
static int
check_waiters(mg_lock_table *t)
{
	int			n_cycles = 0;

	MG_FOR_EACH_WAITER(t, locker)
	{
		const mg_lock *lock = mg_locker_awaited(locker);
		bool		is_refused;
		mg_cycle	cycle;

		assert_non_null(lock);
		assert_true((mg_lock_blocker(t, lock) != NULL && !mg_lock_may_overtake(t, lock)) ||
					mg_escalation_blocker(t, lock, &is_refused) != NULL);
		cycle = mg_locker_find_cycle(t, locker, true);
		mg_free(cycle.waits);
		n_cycles += cycle.n > 0;
		if (cycle.n > 0 && !t->graph_changed)
			assert_true(locker->is_on_cycle);
		if (cycle.n == 0 && !t->graph_changed && locker->is_on_cycle)
			mg_lock_find_cycles(t);
		assert_true(t->graph_changed || locker->is_on_cycle == (cycle.n > 0));
	}
	return n_cycles;
}

static void
no_waiter_and_no_cycle_is_overlooked(void **state)
{
	fixture    *f = begin();
	const int	n_sessions = 4 * MEMBERS;
	int			n_cycles = 0;

	(void) state;
	for (int session = 0; session < n_sessions; session++)
		release(f, session);
	for (int i = 0; i < 20000; i++)
	{
		int			session = (int) test_random_below(n_sessions);
		const mg_locker *locker = f->table->members[session % MEMBERS].lockers[session / MEMBERS];

		if (test_random_chance(locker->waits ? 15 : 25))
			release(f, session);
		else if (locker->waits)
			post(f, session, (mg_lock_op) {.type = MG_LOCK_CHECK});
		else
			request(f, session, random_lock());
		settle(f);
		while (mg_lock_table_wants_search(f->table))
			(void) search(f);
		n_cycles += check_waiters(f->table);
		f->round_began = steps(f);
		f->n_granted = 0;
	}
	assert_in_range(n_cycles, 100, INT32_MAX);
	end(f);
}

#define WITH_SCENE(s) {"work_is_bounded: " #s, work_is_bounded, NULL, NULL, (void *) &(s)}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		WITH_SCENE(row),
		WITH_SCENE(unique_value),
		WITH_SCENE(migration),
		WITH_SCENE(locked_table),
		WITH_SCENE(advisory),
		cmocka_unit_test(many_deadlocks_need_few_searches),
		cmocka_unit_test(a_repeated_local_wait_causes_no_search),
		cmocka_unit_test(many_locks_end_in_several_rounds),
		cmocka_unit_test(no_waiter_and_no_cycle_is_overlooked),
	};

	test_seed("test_lock_work");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
