/*
 * pg/groups/schema/concurrent.h - CREATE and DROP INDEX CONCURRENTLY on the groups' tables.
 */
#ifndef MGREPL_GROUPS_SCHEMA_CONCURRENT_H
#define MGREPL_GROUPS_SCHEMA_CONCURRENT_H

#include "postgres.h"

#include "nodes/plannodes.h"

/* Runs such a statement on this table.  Like the server's own, it can commit transactions. */
extern void mgrepl_concurrent_run(Oid table, const PlannedStmt *statement, const char *text,
								  bool is_top_level);

#endif							/* MGREPL_GROUPS_SCHEMA_CONCURRENT_H */
