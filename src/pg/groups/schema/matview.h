/*
 * pg/groups/schema/matview.h - makes a materialized view read a converted table.
 *
 * PostgreSQL has no statement that replaces the query of a materialized view.  In a conversion
 * (dependents.sql), and in the appliers that repeat it, CREATE OR REPLACE VIEW does so.  The rows,
 * indexes and options of the materialized view stay as they are.
 */
#ifndef MGREPL_GROUPS_SCHEMA_MATVIEW_H
#define MGREPL_GROUPS_SCHEMA_MATVIEW_H

#include "postgres.h"

#include "nodes/plannodes.h"

/* Is this utility statement such a replacement?  Clients get PostgreSQL's usual error instead. */
extern bool mgrepl_matview_is_replacement(const Node *stmt);

/* Runs it in place of the server.  Fails unless the user owns the view and the columns match. */
extern void mgrepl_matview_replace(const PlannedStmt *planned, const char *text);

#endif							/* MGREPL_GROUPS_SCHEMA_MATVIEW_H */
