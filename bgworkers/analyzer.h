/*
 * bgworkers/analyzer.h - analyzes the tables that another node has analyzed
 * (pg/nontable/analyze.h).  A node runs one such worker at a time, on demand.
 */
#ifndef MGREPL_ANALYZER_H
#define MGREPL_ANALYZER_H

#include "postgres.h"

#include "pg/util/work_pool.h"

/* In the notifier: starts the worker if needed.  Returns the pause, shortened if work is left. */
extern long mgrepl_analyzer_watch(long pause_ms);

extern PGDLLEXPORT void mgrepl_analyzer_main(const MgWork *work);

#endif							/* MGREPL_ANALYZER_H */
