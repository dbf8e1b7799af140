/*
 * pg/start/check.h - runs the forecast of the next start (forecast.h), and shows its result as the
 * condition restart_unsafe.
 *
 * A session runs it with mgrepl.check_start().  The provider has a worker run it when a member
 * asks, once an hour, and more often while the condition holds.
 */
#ifndef MGREPL_START_CHECK_H
#define MGREPL_START_CHECK_H

#include "postgres.h"

#include "pg/submit/direct.h"
#include "pg/util/work_pool.h"

/* For the provider: starts the worker if a check is due.  Never waits. */
extern void mgrepl_start_check_tend(void);

/*
 * For the provider: turns an MG_REQUEST_CHECK_START into its reply.  Both bodies are a u64 ticket.
 * A request with 0 orders a check.  The caller then repeats the request with the ticket of the
 * reply, until that is 0.  Returns true in that case: the check has ended.
 */
extern bool mgrepl_start_check_serve(MgDirectMessage *message);

extern PGDLLEXPORT void mgrepl_start_check_main(const MgWork *work);
extern PGDLLEXPORT void mgrepl_start_check_here(void);

#endif							/* MGREPL_START_CHECK_H */
