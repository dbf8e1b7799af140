/*
 * core/lock/hole.c - takes single rows out of a table or prefix that another member keeps.
 *
 * A hole belongs to one lock, and is filled when that lock ends.  The keeper answers in order, so
 * one number tells which of its holes are open.
 */
#include "core/lock/table_int.h"

struct mg_hole
{
	mg_hole    *next;			/* of the same lock */
	uint64_t	since;			/* the table's clock when the keeper was told */
	uint8_t		member;
	uint8_t		level;
	uint8_t		use;
};

/* A hole ends with its keeper's session. */
static bool
is_valid(const mg_lock_table *t, const mg_hole *hole)
{
	return t->members[hole->member].live && hole->since > t->members[hole->member].admitted;
}

bool
mg_hole_open(mg_lock_table *t, mg_lock *lock, const mg_cache_entry *scope)
{
	mg_hole    *hole = lock->holes;

	MG_ASSERT(scope->member != lock->locker->member && scope->level != MG_SCOPE_ROW);
	while (hole != NULL &&
		   (hole->member != scope->member || hole->level != scope->level ||
			hole->use != scope->use))
		hole = hole->next;
	if (hole == NULL)
	{
		hole = mg_alloc(sizeof(mg_hole));
		*hole = (mg_hole) {lock->holes, 0, scope->member, scope->level, scope->use};
		lock->holes = hole;
	}
	if (!is_valid(t, hole))
	{
		hole->since = ++t->clock;
		t->send(t->arg, scope->member, &(mg_lock_op) {
			.type = MG_LOCK_HOLE,.mode = scope->use,.key = lock->op.key,.table = scope->name,
			.tag = hole->since
		});
	}
	return t->members[scope->member].opened >= hole->since;
}

static void
open_for_locker(mg_lock_table *t, const mg_locker *locker, const mg_cache_entry *scope,
				uint8_t mode)
{
	for (uint32_t i = 0; i < locker->n; i++)
	{
		mg_lock    *lock = locker->locks[i];

		if (mg_scope_name(&lock->op, scope->level) == scope->name &&
			mg_lock_modes_conflict(lock->op.mode, mode))
			(void) mg_hole_open(t, lock, scope);
	}
}

/*
 * The holder of a row also holds its table, which spares a search of all locks.  A failed count of
 * those holders is not repeated for as many events as it took steps, so it costs each event one.
 */
bool
mg_hole_open_all(mg_lock_table *t, const mg_cache_entry *scope, const mg_lock_op *op)
{
	const mg_lock_object *table = mg_lock_object_find(t, MG_LOCK_TABLE, op->table);
	mg_table_state *state = mg_table_state_of(t, op->table);
	uint64_t	before = t->steps;
	uint64_t	n_locks = 0;

	MG_ASSERT(mg_scope_name(op, scope->level) == scope->name);
	if (t->clock < state->crowded_until)
		return false;
	MG_FOR_EACH_CLASS(t, head, table)
		MG_FOR_EACH_IN_CLASS(t, l, head->locker->member != scope->member ? head : NULL)
		{
			n_locks += l->locker->n;
			if (n_locks <= MG_BATCH_LOCKS)
				continue;
			state->crowded_until = t->clock + (t->steps - before);
			return false;
		}
	t->steps += n_locks;
	MG_FOR_EACH_CLASS(t, head, table)
		MG_FOR_EACH_IN_CLASS(t, l, head->locker->member != scope->member ? head : NULL)
			open_for_locker(t, l->locker, scope, op->mode);
	return true;
}

void
mg_hole_fill(mg_lock_table *t, mg_lock *lock)
{
	while (lock->holes != NULL)
	{
		mg_hole    *hole = lock->holes;
		mg_lock_op	fill = {.type = MG_LOCK_FILL,.key = lock->op.key,.value = t->released_any};

		if (is_valid(t, hole))
			t->send(t->arg, hole->member, &fill);
		lock->holes = hole->next;
		mg_free(hole);
	}
}
