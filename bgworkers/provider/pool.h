/*
 * bgworkers/provider/pool.h - starts the appliers of the databases other than the main one, as
 * core/pool.h assigns them.
 */
#ifndef MGREPL_PROVIDER_POOL_H
#define MGREPL_PROVIDER_POOL_H

/* Once in each round, after publishing */
extern void mgrepl_pool_advance(void);

#endif							/* MGREPL_PROVIDER_POOL_H */
