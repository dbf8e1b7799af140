/*
 * bgworkers/provider/pool.h - starts the appliers of the databases other than the main one, as
 * core/pool.h assigns them, and reports a node that lacks the processes to apply.
 */
#ifndef MGREPL_PROVIDER_POOL_H
#define MGREPL_PROVIDER_POOL_H

/* At the start: waits until the threads of the log and the transport can be started. */
extern void mgrepl_pool_require_threads(void);

/* Once in each round, after publishing */
extern void mgrepl_pool_advance(void);

#endif							/* MGREPL_PROVIDER_POOL_H */
