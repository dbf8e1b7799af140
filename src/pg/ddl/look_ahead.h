/*
 * pg/ddl/look_ahead.h - takes the locks of a query string's next statements together.
 *
 * A statement about a further table needs two round trips: for its locks, and for the reservation.
 * Test frameworks send one for each table, such as DISABLE TRIGGER ALL.
 *
 * This concerns only consecutive statements that change a flag of a table, and only if all of their
 * locks are free.  The transaction would have these locks a moment later in any case.  Each
 * statement still runs as usual.
 */
#ifndef MGREPL_DDL_LOOK_AHEAD_H
#define MGREPL_DDL_LOOK_AHEAD_H

#include "postgres.h"

#include "pg/ddl/call.h"

/* Call this before a transparent, replicated statement takes its locks.  It can begin a batch. */
extern void mgrepl_ddl_look_ahead(const DdlCall *call);

/*
 * Returns true and sets *plan if the statement's batch has a plan for it that is still current.
 * That is valid until the next batch begins.
 */
extern bool mgrepl_ddl_take_batch_plan(const DdlCall *call, DdlPlan *plan);

#endif							/* MGREPL_DDL_LOOK_AHEAD_H */
