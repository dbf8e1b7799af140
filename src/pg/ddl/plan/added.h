/*
 * pg/ddl/plan/added.h - runs the statements that a plan adds, unseen by event triggers.
 */
#ifndef MGREPL_DDL_PLAN_ADDED_H
#define MGREPL_DDL_PLAN_ADDED_H

#include "postgres.h"

/*
 * Runs statements that mgrepl adds to the user's own, as "role" unless that is InvalidOid.  They
 * are replicated like any other, but event triggers neither fire for them nor list them.  They must
 * not call users' code.
 */
extern void mgrepl_ddl_run_added(const char *sql, Oid role);

/* Returns true inside mgrepl_ddl_run_added(). */
extern bool mgrepl_ddl_is_added(void);

#endif							/* MGREPL_DDL_PLAN_ADDED_H */
