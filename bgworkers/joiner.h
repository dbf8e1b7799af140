/*
 * bgworkers/joiner.h - the worker that gets a snapshot of another node's data.
 *
 * Started by the provider, from its own process: for the transfer that is
 * ordered in shared memory (pg/node/transfer.h), or, when none is, to remove what an
 * interrupted one has left and, if asked to, the data that was replaced.
 */
#ifndef MGREPL_JOINER_H
#define MGREPL_JOINER_H

#include "postgres.h"

#include "pg/util/work_pool.h"

/* False if there is no room for another worker (max_worker_processes). */
extern bool mgrepl_joiner_start(bool discard_old);

/* Returns true once if the postmaster could not start that worker, and gives back its argument. */
extern bool mgrepl_joiner_start_has_failed(bool *discard_old);

extern PGDLLEXPORT void mgrepl_joiner_main(const MgWork *work);

#endif							/* MGREPL_JOINER_H */
