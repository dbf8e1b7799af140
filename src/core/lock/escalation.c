/*
 * core/lock/escalation.c - a table lock that stands for many row locks, and causes no deadlock.
 *
 * strength.c says what an escalation conflicts with.  The deadlock check ignores these conflicts.
 * Instead, these rules end each cycle that an escalation is part of:
 *
 * - Its request passes a holder that waits for the requester anyway.
 * - Its request is refused if a holder waits for the requester in any other way.  The requester
 *   then goes on with row locks.
 * - It does not block a request of a transaction that its owner waits for.
 *
 * One of the two transactions thus waits until the other ends.  If both need the same row, they
 * would deadlock on one server too, and certification rejects one.
 *
 * Sessions escalate only until the upgrade from 1.7 is complete, and take batch locks afterward.
 * An escalation can outlast that moment, so the later of the two in a table is denied.
 */
#include "core/lock/table_int.h"

bool
mg_escalation_meets_batch(mg_lock_table *t, const mg_lock *lock)
{
	const mg_lock_object *table;

	if (mg_lock_is_escalation(&lock->op))
		return mg_notice_meets_batch(t, lock->locker->member, lock->op.table, UINT16_MAX);
	if (lock->op.kind != MG_LOCK_BATCH)
		return false;
	table = mg_lock_object_find(t, MG_LOCK_TABLE, lock->op.table);
	MG_FOR_EACH_CLASS(t, head, table)
		if (mg_lock_is_escalation(&head->op) && head->locker->member != lock->locker->member)
			return true;
	return false;
}

static bool
is_passed(mg_lock_table *t, const mg_lock *lock, const mg_lock *other)
{
	MG_ASSERT(lock->locker->waits);
	if (mg_lock_is_escalation(&lock->op))
		return !mg_lock_is_strong(&other->op) &&
			mg_locker_waits_for(t, other->locker, lock->locker, MG_WAITS_HARD);
	return mg_locker_waits_for(t, other->locker, lock->locker,
							   other->granted ? MG_WAITS_ESCALATED : MG_WAITS_ESCALATING);
}

bool
mg_escalation_is_blocked_by(mg_lock_table *t, const mg_lock *lock, const mg_lock *other)
{
	return mg_escalation_conflicts(lock, other) && !is_passed(t, lock, other);
}

const mg_lock *
mg_escalation_blocker(mg_lock_table *t, const mg_lock *lock, bool *is_refused)
{
	const mg_lock *blocker = NULL;

	MG_ASSERT(lock->object != NULL && !lock->granted);
	*is_refused = false;
	MG_FOR_EACH_RIVAL(t, rival, lock)
	{
		const mg_lock *other = rival.lock;

		if (!mg_escalation_is_blocked_by(t, lock, other))
			continue;
		blocker = other;
		if (mg_lock_is_escalation(&lock->op) &&
			mg_locker_waits_for(t, other->locker, lock->locker, MG_WAITS_ESCALATING))
			*is_refused = true;
	}
	return blocker;
}
