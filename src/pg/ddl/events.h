/*
 * pg/ddl/events.h - which statements event triggers are told of.
 */
#ifndef MGREPL_DDL_EVENTS_H
#define MGREPL_DDL_EVENTS_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/* Does PostgreSQL tell event triggers of such a statement? */
extern bool mgrepl_ddl_fires_event_triggers(Node *parsetree);

/*
 * Runs statements that mgrepl adds to the user's own, as "role" unless that is InvalidOid.  They
 * are replicated like any other, but event triggers neither fire for them nor list them.  They must
 * not call users' code.
 */
extern void mgrepl_ddl_run_added(const char *sql, Oid role);

/* Returns true inside mgrepl_ddl_run_added(). */
extern bool mgrepl_ddl_is_added(void);

#endif							/* MGREPL_DDL_EVENTS_H */
