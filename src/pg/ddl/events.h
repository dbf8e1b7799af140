/*
 * pg/ddl/events.h - which statements event triggers are told of.
 */
#ifndef MGREPL_DDL_EVENTS_H
#define MGREPL_DDL_EVENTS_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/* Does PostgreSQL tell event triggers of such a statement? */
extern bool mgrepl_ddl_fires_event_triggers(Node *parsetree);

#endif							/* MGREPL_DDL_EVENTS_H */
