/*
 * bgworkers/provider/fit.h - keeps a node out of the cluster until its server is checked
 * (pg/sst/own_fit.h), and has the checks repeated.
 */
#ifndef MGREPL_PROVIDER_FIT_H
#define MGREPL_PROVIDER_FIT_H

#include "postgres.h"

/*
 * Call this before the core is made.  It waits until the check ends, or until the data is to be
 * replaced.  Returns false if the node must not resume its membership or replay its log.
 */
extern bool mgrepl_provider_wait_until_fit(void);

/*
 * Call this in each round, before the node may join by itself.  If the wait ended for a replacement
 * that has failed, the process exits, and its successor waits again.
 */
extern void mgrepl_provider_exit_if_unfit(void);

/* Call this with each status.  It starts the checks that are due on a running node. */
extern void mgrepl_provider_tend_checks(void);

/* For waits before the main loop.  Sessions give commands only after the first of these calls. */
extern void mgrepl_provider_accept_commands(void);
extern bool mgrepl_provider_command_is_pending(void);

#endif							/* MGREPL_PROVIDER_FIT_H */
