/*
 * pg/patch/stop_signals.h - a filter in front of the postmaster's handlers of shutdown signals.
 *
 * PostgreSQL has no hook that shows who has asked for a shutdown, or that can delay one.
 *
 * Assumption: the postmaster installs its handlers of SIGINT, SIGTERM and SIGQUIT before it loads
 * libraries, and keeps them.  Its children install their own.
 *
 * Tests: test/t/monitoring/353_restart.pl, test/t/transfer/030_snapshot.pl, and
 * test/t/setup/160_startup_checks.pl for a signal that arrives without shared memory.
 */
#ifndef MGREPL_PATCH_STOP_SIGNALS_H
#define MGREPL_PATCH_STOP_SIGNALS_H

#include "postgres.h"

#include <signal.h>

/*
 * Returns true to pass the signal on to PostgreSQL's handler.  It runs in a signal handler of the
 * postmaster, possibly during a crash restart.  So it must be async-signal-safe, and must not
 * access shared memory.  It may change errno.  A filter for another signal can interrupt it.
 */
typedef bool (*MgStopFilter) (int signo, const siginfo_t *info);

/* Call once, from _PG_init in the postmaster.  Returns false if a handler was not found. */
extern bool mgrepl_stop_signals_filter(MgStopFilter filter);

/* Returns true if one of the signals has arrived, but is blocked. */
extern bool mgrepl_stop_signals_are_pending(void);

#endif							/* MGREPL_PATCH_STOP_SIGNALS_H */
