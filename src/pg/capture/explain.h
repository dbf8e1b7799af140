/*
 * pg/capture/explain.h - finds the table and the row behind a certification key.
 */
#ifndef MGREPL_CAPTURE_EXPLAIN_H
#define MGREPL_CAPTURE_EXPLAIN_H

#include "postgres.h"

#include "pg/conflict/conflict_log.h"

/*
 * Searches the open writeset, which has failed on "key" (0: unknown).  Errors are swallowed without
 * a subtransaction, so the caller must raise one afterwards.
 */
extern void mgrepl_capture_explain(uint64 key, MgConflictSubject *subject);

#endif							/* MGREPL_CAPTURE_EXPLAIN_H */
