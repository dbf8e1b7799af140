/*
 * pg/conflict/trials.c - see trials.h.
 */
#include "postgres.h"

#include "core/writeset.h"
#include "pg/conflict/trials.h"
#include "pg/node/ahead.h"
#include "pg/util/clock.h"

/* An ordered writeset waits for a trial that is younger than this, because most end sooner. */
#define TRIAL_GRACE_US	100000

/* To apply less than this in commit order is better than to fail the transaction. */
#define ORDERED_COST_MS	1000

/* The draft that this process applies, or NULL. */
static const MgAhead *
draft_of(uint64 seqno, int pid)
{
	for (int i = 0; seqno == MG_AHEAD_SEQNO && i < MGREPL_AHEAD_MAX; i++)
		if (pg_atomic_read_u32(&mgrepl_shared->ahead[i].pid) == (uint32) pid)
			return &mgrepl_shared->ahead[i];
	return NULL;
}

/* Returns true if the draft's transaction is still running.  Such a draft loses every conflict. */
static bool
is_early(const MgAhead *draft)
{
	return draft != NULL &&
		pg_atomic_read_u32(unconstify(pg_atomic_uint32 *, &draft->is_early)) != 0;
}

void
mgrepl_trials_yield(MgSlot *holder, uint64 trx_id)
{
	pg_atomic_write_u64(&holder->yields, trx_id);
	pg_write_barrier();
	pg_atomic_write_u32(&mgrepl_shared->some_yield, 1);
	mgrepl_wake(*(volatile int *) &mgrepl_shared->provider_procno);
}

void
mgrepl_trials_meet(MgSlot *holder, uint64 seqno, int pid)
{
	const MgAhead *draft = draft_of(seqno, pid);
	uint64		trx_id;
	mg_trial_rank own;

	pg_read_barrier();			/* the caller has read the slot's state */
	if (holder->cost_ms == 0 || is_early(draft))
		return;
	trx_id = holder->trx_id;
	own.reserved = (holder->ws_flags & MG_WS_RELEASE) != 0;
	own.last_seen = holder->last_seen;
	own.origin = mgrepl_shared->self_id;
	if (draft != NULL ? !mg_trial_outranks(&draft->rank, &own) :
		seqno >= MG_AHEAD_SEQNO || mgrepl_now_us() - holder->submitted_us < TRIAL_GRACE_US)
		return;
	if (holder->trial_ms == 0 && holder->cost_ms < ORDERED_COST_MS)
		trx_id |= MG_YIELD_BY_ORDERING;
	mgrepl_trials_yield(holder, trx_id);
}

bool
mgrepl_trials_spare(MgSlot *holder, uint64 seqno, int pid)
{
	const MgAhead *draft = draft_of(seqno, pid);

	return is_early(draft) ||
		(draft != NULL && !draft->rank.reserved && pg_atomic_read_u64(&holder->reserved_at) != 0);
}

bool
mgrepl_trials_displace(int holder, uint64 seqno, int pid)
{
	const MgAhead *draft = draft_of(seqno, pid);
	int			i = holder - MG_MONITOR_AHEAD;

	if (draft == NULL || i < 0 || is_early(draft))
		return false;
	return is_early(&mgrepl_shared->ahead[i]) ||
		(mgrepl_shared->ahead[i].rank.origin == draft->rank.origin &&
		 mgrepl_ahead_stage(i) == MG_AHEAD_APPLIED);
}

mg_trial_vote
mgrepl_trials_vote_for(MgErrorAction action)
{
	if (action == MG_ACTION_ABSTAIN)
		return MG_TRIAL_ABSTAIN;
	MG_ASSERT(action == MG_ACTION_OBJECT || action == MG_ACTION_REFUSE);
	return action == MG_ACTION_OBJECT ? MG_TRIAL_UNABLE : MG_TRIAL_NO;
}
