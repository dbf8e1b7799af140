/*
 * core/lock/strength.c - decides which locks conflict with an escalation.
 *
 * An escalation stands for all rows of its table in one strength (op.h).  It waits for the
 * transactions of other members that have locked rows of the table in a conflicting strength, and
 * blocks their further requests for such rows.  Each transaction's first lock on the table records
 * these strengths, so no row lock is ever searched.  The record is not reduced when rows are
 * released early, which can only make an escalation wait longer.
 *
 * An escalation without a strength conflicts as an EXCLUSIVE lock does.
 */
#include "core/lock/table_int.h"

/* Returns the head of the first class of locks on the table, or NULL. */
static const mg_lock *
first_on_table(const mg_lock_table *t, uint64_t table)
{
	const mg_lock_object *object = mg_lock_object_find(t, MG_LOCK_TABLE, table);

	return object != NULL ? object->classes : NULL;
}

/* The keys of DDL are not rows, and neither is the key that stands for a whole table. */
static bool
is_row(const mg_lock *lock)
{
	return mg_scope_name(&lock->op, MG_SCOPE_ROW) != 0;
}

/* Returns the locker's earliest lock on the table, which outlasts its rows there; or NULL. */
static mg_lock *
find_table_lock(mg_lock_table *t, const mg_locker *locker, uint64_t table)
{
	return mg_locker_holding(t, locker, mg_lock_object_find(t, MG_LOCK_TABLE, table)).first;
}

void
mg_escalation_note_row(mg_lock_table *t, const mg_lock *lock)
{
	mg_locker  *locker = lock->locker;

	if (!is_row(lock))
		return;
	if (locker->last_table == NULL || locker->last_table->op.key != lock->op.table)
		locker->last_table = find_table_lock(t, locker, lock->op.table);
	if (locker->last_table != NULL)
		locker->last_table->strengths |= mg_lock_strength_of(&lock->op);
}

static const mg_lock *
first_class_for(const mg_lock_table *t, const mg_lock *lock)
{
	if (lock->op.kind == MG_LOCK_TABLE)
		return lock->object->classes;
	return t->n_escalations > 0 && is_row(lock) ? first_on_table(t, lock->op.table) : NULL;
}

/* Only an escalation conflicts here with ordinary locks, so the others skip those classes. */
static mg_rival
rival_from(mg_lock_table *t, const mg_lock *lock, const mg_lock *head)
{
	for (; head != NULL; head = head->next_class, t->steps++)
		if (mg_lock_is_escalation(&lock->op) || mg_lock_is_escalation(&head->op))
			break;
	return (mg_rival) {head, head};
}

mg_rival
mg_escalation_first_rival(mg_lock_table *t, const mg_lock *lock)
{
	return rival_from(t, lock, first_class_for(t, lock));
}

mg_rival
mg_escalation_next_rival(mg_lock_table *t, const mg_lock *lock, mg_rival rival)
{
	t->steps++;
	rival.lock = rival.lock->next;
	return rival.lock != NULL ? rival : rival_from(t, lock, rival.head->next_class);
}

static bool
excludes(const mg_lock *escalation, uint16_t strengths)
{
	return mg_lock_is_narrow_escalation(&escalation->op) &&
		mg_lock_strengths_conflict(escalation->strengths, strengths);
}

static bool
is_wide(const mg_lock *lock)
{
	return mg_lock_is_escalation(&lock->op) && !mg_lock_is_narrow_escalation(&lock->op);
}

/*
 * An escalation passes the queue, because its owner already holds the table.  A request for one
 * that will not wait delays no row.
 */
bool
mg_escalation_conflicts(const mg_lock *lock, const mg_lock *other)
{
	bool		is_earlier = other->since < lock->since;

	if (lock->locker->member == other->locker->member ||
		((lock->op.flags | other->op.flags) & MG_LOCK_BARRIER) != 0)
		return false;
	if (lock->op.kind == MG_LOCK_ROW)
		return (other->granted || (is_earlier && (other->op.flags & MG_LOCK_NOWAIT) == 0)) &&
			excludes(other, mg_lock_strength_of(&lock->op));
	if (!other->granted && (mg_lock_is_escalation(&lock->op) || !is_earlier))
		return false;
	if (is_wide(lock) || is_wide(other))
		return mg_lock_modes_conflict(lock->op.mode, other->op.mode);
	return excludes(lock, other->strengths);
}

bool
mg_escalation_excludes(mg_lock_table *t, int member, uint64_t table, uint16_t strengths)
{
	const mg_lock_object *object = mg_lock_object_find(t, MG_LOCK_TABLE, table);

	MG_FOR_EACH_CLASS(t, head, object)
	{
		if (head->locker->member == member || !mg_lock_is_escalation(&head->op))
			continue;
		MG_FOR_EACH_IN_CLASS(t, lock, head)
			if (excludes(lock, strengths))
				return true;
	}
	return false;
}
