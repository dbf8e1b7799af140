/*
 * pg/groups/worker.h - runs periodic jobs on each query node, in each database with node groups.
 */
#ifndef MGREPL_GROUPS_WORKER_H
#define MGREPL_GROUPS_WORKER_H

#include "postgres.h"

#include "pg/util/work_pool.h"

extern Size mgrepl_groups_worker_shmem_size(void);
extern void mgrepl_groups_worker_shmem_init(void);

/* The current transaction has created a foreign-data wrapper. */
extern void mgrepl_groups_worker_note_wrapper(void);

/* Notifier, outside a transaction: starts missing workers.  Returns pause_ms or less. */
extern long mgrepl_groups_watch(long pause_ms);

/* Gives a background worker the settings that it needs to use the groups. */
extern void mgrepl_groups_worker_settings(void);

extern PGDLLEXPORT void mgrepl_groups_main(const MgWork *work);

/* The main function of the prober (members/prober.h), which the first worker starts */
extern PGDLLEXPORT void mgrepl_groups_prober_main(const MgWork *work);

#endif							/* MGREPL_GROUPS_WORKER_H */
