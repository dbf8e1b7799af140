/*
 * pg/commit/commit.h - a transaction's way through the cluster at COMMIT, and the
 * order in which transactions become visible here.
 *
 * The transaction callbacks of the project are in commit.c.
 */
#ifndef MGREPL_COMMIT_H
#define MGREPL_COMMIT_H

#include "postgres.h"

#include "core/writeset.h"

/* For a transaction that has parts in other clusters.  Only the first three steps may fail. */
typedef enum MgCommitStep
{
	MG_STEP_COMMIT,				/* each commit begins here; a commit token can still be taken */
	MG_STEP_PREPARE,			/* in its place, for PREPARE TRANSACTION */
	MG_STEP_NO_WRITESET,		/* there is nothing to replicate, and all checks have passed */
	MG_STEP_SUBMIT,				/* the cluster may now commit it even if this session aborts */
	MG_STEP_COMMITTED_IN_TURN,	/* its locks will end before the turn, and before the next step */
	MG_STEP_COMMITTED,			/* also follows the next step if an applier has committed it */
	MG_STEP_ABORTED
} MgCommitStep;

/* Registers this process's only callback for these steps. */
extern void mgrepl_commit_on_step(void (*callback) (MgCommitStep step));

extern void mgrepl_commit_install(void);	/* from _PG_init: callbacks */

/*
 * Call after each write to a foreign table.  The transaction then fails for a conflict before the
 * callbacks of the wrappers that are connected by now commit on their servers.
 */
extern void mgrepl_commit_precede_wrappers(void);

/*
 * In an applier that waits for others: ERROR 40001 (retryable) if a lower seqno
 * has nobody to commit it because every applier is ahead of it; the group goes
 * back, the lower seqno comes first.
 */
extern void mgrepl_commit_check_step_back(void);

/*
 * In an applier: the transaction that is open now applies the seqnos from
 * `first` to `last`; its commit waits for the turn of `first` and passes on
 * that of `last`.  `statements`: one of them changes catalogs, so the turn is
 * passed on only when the invalidations have been sent.
 */
extern void mgrepl_commit_as_applier(uint64 first, uint64 last, bool statements);

/* In an applier, behind that: commits the open transaction, or prepares it if it is that (pg/commit/prepared.h). */
extern void mgrepl_commit_applied(void);

/* After mgrepl_commit_as_applier(): waits until all earlier writesets are committed. */
extern void mgrepl_commit_wait_for_turn(void);

#endif							/* MGREPL_COMMIT_H */
