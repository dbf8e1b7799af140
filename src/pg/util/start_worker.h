/*
 * pg/util/start_worker.h - starts one of mgrepl's background workers on demand.
 */
#ifndef MGREPL_START_WORKER_H
#define MGREPL_START_WORKER_H

#include "postgres.h"

#include "postmaster/bgworker.h"

/*
 * "function" is exported by this library, and may connect to a database.  With "handle", the caller
 * is notified when the worker starts and ends.  Returns false if max_worker_processes is reached.
 */
extern bool mgrepl_start_worker(const char *type, const char *function, Datum arg,
								BackgroundWorkerHandle **handle);

/* Was this process started so, or with the server? */
extern bool mgrepl_is_own_worker(int pid);

#endif							/* MGREPL_START_WORKER_H */
