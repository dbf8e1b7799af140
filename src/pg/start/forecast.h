/*
 * pg/start/forecast.h - finds what would make this node serve less after a restart than now.
 */
#ifndef MGREPL_START_FORECAST_H
#define MGREPL_START_FORECAST_H

#include "postgres.h"

#include "nodes/pg_list.h"

/*
 * Returns an MgFinding for each condition that the next start would add, given the present
 * configuration files.  MG_COND_RESTART_UNSAFE means that the server itself would not start.
 *
 * Call this in a new worker, in a transaction.  It starts visitors and programs.
 */
extern List *mgrepl_start_forecast(void);

#endif							/* MGREPL_START_FORECAST_H */
