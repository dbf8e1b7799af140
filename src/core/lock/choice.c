/*
 * core/lock/choice.c - finds the first free row of several, for MG_LOCK_CHOOSE.
 *
 * A candidate may be skipped only if another transaction has held it at some time since the
 * requester's statement began.  There are two proofs of that:
 *
 * - It is held now, and the holder's member has answered a probe that followed the request.  A
 *   release that was acknowledged before the request has arrived by then.
 * - It was held until a commit after "seen".  That commit was not acknowledged when the statement
 *   began.  Such a row is usually gone, although the requester cannot see that yet.
 *
 * A row of the second kind may also have been updated, and be wanted still.  It is therefore
 * granted if no other is free, so that a choice is denied only if all of its rows are held.
 *
 * Only recent commits are remembered, and a new leader knows none.  A row that lacks both proofs is
 * granted, and the requester examines it after its last holder's commit, as with any other grant.
 *
 * No candidate is locked before the decision, because other requests would skip it in vain.
 */
#include "core/lock/table_int.h"

typedef enum row_state
{
	ROW_FREE = 0,
	ROW_HELD,
	ROW_COMMITTED				/* it was held until a commit after "seen" */
} row_state;

/* Returns the member that has held the row until a commit after "seen", or -1. */
static int
find_committer(mg_lock_table *t, const mg_lock *candidate)
{
	const mg_committed_row *row = mg_committed_row_of(t, candidate->op.key);

	if (row->key != candidate->op.key || row->seqno <= candidate->locker->choice.seen ||
		!mg_lock_modes_conflict(row->mode, candidate->op.mode))
		return -1;
	return row->member;
}

/*
 * Returns a member that holds the row, or -1.  The requester's own member counts too.  Otherwise
 * all of its sessions would get the same row, and all but one would have to ask again.
 */
static int
find_holder(mg_lock_table *t, const mg_lock *candidate)
{
	const mg_lock_object *object = mg_lock_object_find(t, MG_LOCK_ROW, candidate->op.key);

	MG_ASSERT(candidate->object == NULL);
	MG_FOR_EACH_CLASS(t, head, object)
	{
		if (!head->granted || !mg_lock_modes_conflict(head->op.mode, candidate->op.mode))
			continue;
		MG_FOR_EACH_IN_CLASS(t, holder, head)
			if (holder->locker != candidate->locker)
				return holder->locker->member;
	}
	return -1;
}

/* A held row can be skipped once the members in "unprobed" have answered. */
static row_state
examine(mg_lock_table *t, const mg_lock *candidate)
{
	mg_locker  *locker = candidate->locker;
	int			holder = find_holder(t, candidate);
	int			member = holder >= 0 ? holder : find_committer(t, candidate);

	if (member < 0)
		return ROW_FREE;
	if (member != locker->member)
		mg_keep_note_queue(t, candidate);
	if (holder < 0)
		return ROW_COMMITTED;
	if (!mg_member_is_probed(t, holder, locker->since))
		locker->choice.unprobed |= 1U << holder;
	return ROW_HELD;
}

/* Returns the position of the candidate that should be granted, or n if all are held. */
static uint32_t
find_best(mg_lock_table *t, mg_lock *const *candidates, uint32_t n)
{
	uint32_t	first_committed = n;

	for (uint32_t i = 0; i < n; i++)
	{
		row_state	state = examine(t, candidates[i]);

		if (state == ROW_FREE)
			return i;
		if (state == ROW_COMMITTED && first_committed == n)
			first_committed = i;
	}
	return first_committed;
}

/* This spares a pass over the candidates for each answer of a member. */
static bool
awaits_probes(mg_lock_table *t, mg_locker *locker)
{
	mg_choice  *choice = &locker->choice;

	for (int member = 0; member < MG_LOCK_MEMBERS && choice->unprobed != 0; member++)
		if ((choice->unprobed >> member & 1) != 0 && mg_member_is_probed(t, member, locker->since))
			choice->unprobed &= ~(1U << member);
	return choice->unprobed != 0;
}

bool
mg_choice_decide(mg_lock_table *t, mg_locker *locker)
{
	mg_lock   **candidates = &locker->locks[locker->n_granted];
	uint32_t	n = locker->n - locker->n_granted;
	uint32_t	first;

	MG_ASSERT(locker->choice.is_open && locker->waits && n > 0);
	if (awaits_probes(t, locker))
		return false;
	first = find_best(t, candidates, n);
	t->steps += n;

	/* Its keeper may turn out to hold that row, so the later ones are recalled along with it. */
	if (first < n && !mg_keep_visit(t, candidates[first]))
	{
		for (uint32_t i = first + 1; i < n && !candidates[i]->has_visited; i++)
			(void) mg_keep_visit(t, candidates[i]);
		return false;
	}
	if (locker->choice.unprobed != 0)
		return false;
	locker->choice.is_open = false;
	locker->choice.position = first < n ? first : n - 1;
	if (first < n)
		mg_locker_reduce_request(t, locker, first);
	else
		mg_locker_deny(t, locker, MG_LOCK_BUSY);
	return first < n;
}
