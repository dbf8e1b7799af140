/*
 * bgworkers/maintainer.h - the workers that repeat the maintenance commands of other nodes
 * (pg/nontable/maintenance.h).
 *
 * The analyzer repeats ANALYZE, and the maintainer repeats VACUUM and REINDEX CONCURRENTLY.  A node
 * runs at most one of each, on demand.
 */
#ifndef MGREPL_MAINTAINER_H
#define MGREPL_MAINTAINER_H

#include "postgres.h"

#include "pg/util/work_pool.h"

/*
 * In the notifier: starts the workers if needed, and cancels a maintainer that blocks another
 * process.  Returns the pause, shortened if work is left.
 */
extern long mgrepl_maintainer_watch(long pause_ms);

extern PGDLLEXPORT void mgrepl_maintainer_main(const MgWork *work);

#endif							/* MGREPL_MAINTAINER_H */
