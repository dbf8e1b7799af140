/*
 * bgworkers/provider/pool.h - starts the appliers that run on demand, as core/pool.h assigns them,
 * and reports a node that lacks the processes to apply.
 */
#ifndef MGREPL_PROVIDER_POOL_H
#define MGREPL_PROVIDER_POOL_H

/* The most appliers of a database if mgrepl.appliers is 0.  This leaves worker slots for drafts. */
#define MG_APPLIERS_AUTO_MAX	16

/* At the start: waits until the threads of the log and the transport can be started. */
extern void mgrepl_pool_require_threads(void);

/* Once in each round, after publishing */
extern void mgrepl_pool_advance(void);

#endif							/* MGREPL_PROVIDER_POOL_H */
