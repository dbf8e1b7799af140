/*
 * pg/writeset/in_trial.h - is this process applying a writeset that is not ordered yet?
 */
#ifndef MGREPL_WRITESET_IN_TRIAL_H
#define MGREPL_WRITESET_IN_TRIAL_H

#include "postgres.h"

#include "core/monitor.h"
#include "pg/node/ahead.h"
#include "pg/writeset/ready.h"

/*
 * In a trial an error is harmless, because the writeset can still be refused.  A node must then
 * raise an error rather than accept a result that differs from the origin's.
 */
static inline bool
mgrepl_in_trial(void)
{
	return mgrepl_applier >= MG_MONITOR_AHEAD;
}

/* Is it applying the pieces of a transaction that may still be running? */
static inline bool
mgrepl_in_pieces(void)
{
	return mgrepl_in_trial() &&
		pg_atomic_read_u32(&mgrepl_shared->ahead[mgrepl_applier - MG_MONITOR_AHEAD].is_early) != 0;
}

/*
 * Set this before raising such an error, if the node would accept the writeset at its seqno.  The
 * error then has the class MG_ERROR_DIFFERENCE.  Each attempt at a draft resets it.
 */
extern bool mgrepl_trial_differs;

/* For messages.  A writeset in a trial has no seqno. */
static inline const char *
mgrepl_writeset_name(uint64 seqno)
{
	return seqno == MG_AHEAD_SEQNO ? "the writeset" : psprintf("writeset " UINT64_FORMAT, seqno);
}

/*
 * The error code for a table lock of a prepared transaction.  An applier can get around such a lock
 * in its turn.  A trial has no turn, so it abstains.
 */
static inline int
mgrepl_errcode_prepared_lock(void)
{
	if (mgrepl_in_trial())
	{
		MgAhead    *ahead = &mgrepl_shared->ahead[mgrepl_applier - MG_MONITOR_AHEAD];

		pg_atomic_write_u32(&ahead->meets_prepared, 1);
	}
	return errcode(ERRCODE_DATA_CORRUPTED);
}

#endif							/* MGREPL_WRITESET_IN_TRIAL_H */
