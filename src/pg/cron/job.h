/*
 * pg/cron/job.h - in transparent mode, each run of a pg_cron job takes place on one node.
 */
#ifndef MGREPL_CRON_JOB_H
#define MGREPL_CRON_JOB_H

#include "postgres.h"

#include "parser/parse_node.h"

/*
 * Call first in post_parse_analyze_hook.  If this process was started for a job that it must not
 * run, reports success to pg_cron and exits.
 */
extern void mgrepl_cron_before_statement(const ParseState *pstate, const Query *query);

/* Does this process run a maintenance job, which the other nodes start as well? */
extern bool mgrepl_cron_job_is_on_each_node(void);

/* An MgVisitor (pg/util/visit.h) for the database that holds cron.job */
extern PGDLLEXPORT void mgrepl_cron_find_jobs(void);

#endif							/* MGREPL_CRON_JOB_H */
