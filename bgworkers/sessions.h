/*
 * bgworkers/sessions.h - the worker that lists and signals this node's sessions for other nodes.
 */
#ifndef MGREPL_SESSIONS_WORKER_H
#define MGREPL_SESSIONS_WORKER_H

#include "postgres.h"

/* In the provider, while a request waits.  Does nothing if the worker runs. */
extern void mgrepl_sessions_worker_start(void);

extern PGDLLEXPORT void mgrepl_sessions_main(Datum arg);

#endif							/* MGREPL_SESSIONS_WORKER_H */
