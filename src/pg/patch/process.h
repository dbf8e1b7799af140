/*
 * pg/patch/process.h - replaces per-process state for which PostgreSQL has no hook.
 *
 * Tests: test/t/transactions/052_retried_statements.pl (client output),
 * test/t/transactions/004_conflicts.pl (cancel requests),
 * test/t/failover/120_what_a_crash_takes_back.pl (WAL writer), test/t/consistency/180_trial.pl
 * (forced termination).
 */
#ifndef MGREPL_PATCH_PROCESS_H
#define MGREPL_PATCH_PROCESS_H

#include "postgres.h"

#include "libpq/libpq.h"
#include "storage/latch.h"

/*
 * Routes this backend's protocol messages through "methods" and returns the previous methods.
 * Nothing else may change PqCommMethods until the caller has restored them.
 */
extern const PQcommMethods *mgrepl_process_divert_output(const PQcommMethods *methods);
extern void mgrepl_process_restore_output(const PQcommMethods *previous);

/*
 * Makes this backend ignore a cancel request whenever ignore() returns true.  That function runs
 * in a signal handler.  The current SIGINT handler must be StatementCancelHandler(), or the
 * one that an earlier call has installed.
 */
#define MG_CANCEL_FILTERS_MAX	2
extern void mgrepl_process_filter_cancel(bool (*ignore) (void));

/*
 * Call this regularly from a timeout handler, and only while the process can be rolled
 * back.  If SIGTERM has been pending for half a second, it takes effect at the next check for
 * interrupts, even while lightweight locks are held.  See docs/decisions/0026.
 */
extern void mgrepl_process_force_termination(void);

/* Initializes a shared latch that is permanently set, so that SetLatch() does nothing. */
extern void mgrepl_process_init_inert_latch(Latch *latch);

/* Returns true if this PostgreSQL version needs the WAL writer's latch replaced (15 and 16). */
extern bool mgrepl_process_has_wal_writer_latch(void);

/*
 * Makes committing processes set "inert" instead of the WAL writer's latch, and returns that
 * latch.  Returns NULL if it is already replaced, or the WAL writer has not published it yet.
 */
extern Latch *mgrepl_process_take_wal_writer_latch(Latch *inert);
extern void mgrepl_process_restore_wal_writer_latch(Latch *latch);

#endif							/* MGREPL_PATCH_PROCESS_H */
