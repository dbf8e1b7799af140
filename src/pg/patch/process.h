/*
 * pg/patch/process.h - replaces per-process state for which PostgreSQL has no hook.
 *
 * Probes: client_output, cancel_signal, held_interrupts, session_state, worker_list.
 * Tests: test/t/transactions/052_retried_statements.pl (client output),
 * test/t/transactions/004_conflicts.pl (cancel requests),
 * test/t/consistency/180_trial.pl (forced termination).
 */
#ifndef MGREPL_PATCH_PROCESS_H
#define MGREPL_PATCH_PROCESS_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "libpq/libpq.h"
#include "postmaster/bgworker.h"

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

/* Its last step.  After the timeout handler has returned, no interrupts are held. */
extern void mgrepl_process_release_interrupts(void);

/* Sets the results of transaction_timestamp() and statement_timestamp(). */
extern void mgrepl_process_set_timestamps(TimestampTz transaction_start,
										  TimestampTz statement_start);

/*
 * Postmaster, after the last preloaded library: only the registered workers that may_run() accepts
 * are started.  Returns false if the postmaster's list does not show mgrepl's own workers.
 */
extern bool mgrepl_process_select_workers(bool (*may_run) (const BackgroundWorker *worker));

#endif							/* MGREPL_PATCH_PROCESS_H */
