/*
 * bgworkers/workers.h - entry points of the background workers, which README.md lists.
 */
#ifndef MGREPL_WORKERS_H
#define MGREPL_WORKERS_H

#include "postgres.h"

#include "pg/util/work_pool.h"

extern void mgrepl_workers_register(void);	/* from _PG_init */

extern PGDLLEXPORT void mgrepl_provider_main(Datum arg);
extern PGDLLEXPORT void mgrepl_applier_main(Datum arg);

/* Every worker of the pool begins in the first function. */
extern PGDLLEXPORT void mgrepl_work_main(Datum arg);
extern PGDLLEXPORT void mgrepl_extra_applier_main(const MgWork *work);
extern PGDLLEXPORT void mgrepl_pool_applier_main(const MgWork *work);
extern PGDLLEXPORT void mgrepl_ahead_main(const MgWork *work);
extern PGDLLEXPORT void mgrepl_sessions_main(const MgWork *work);

#endif							/* MGREPL_WORKERS_H */
