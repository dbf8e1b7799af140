/*
 * pg/followers/keeper.h - makes this node's copies follow the registry and the consumers.
 *
 * The notifier drops copies.  It has one worker at a time create or advance them, because that
 * needs their database and can take long.
 */
#ifndef MGREPL_FOLLOWERS_KEEPER_H
#define MGREPL_FOLLOWERS_KEEPER_H

#include "postgres.h"

#include "pg/followers/copy.h"

extern Size mgrepl_keeper_shmem_size(void);
extern void mgrepl_keeper_shmem_init(void);

/* In the notifier, outside a transaction.  Returns the pause, shortened if there are slots. */
extern long mgrepl_keeper_watch(long pause_ms);

/*
 * Call before acquiring a copy, which PostgreSQL refuses while the worker has it.  Waits briefly
 * for the worker, and delays the next one.
 */
extern void mgrepl_keeper_stand_back(void);

/*
 * In a transaction of a consumer that holds the copy but is refused: does the worker's job.
 * Consumers that keep retrying would otherwise leave the worker no chance.
 */
extern void mgrepl_keeper_advance_held(MgCopyLabel *label);

/* The worker */
extern PGDLLEXPORT void mgrepl_keeper_work(void);

#endif							/* MGREPL_FOLLOWERS_KEEPER_H */
