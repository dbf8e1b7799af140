/*
 * pg/groups/schema/keys_once.h - checks each value of a foreign key once for a statement.
 *
 * PostgreSQL runs a query for each new row that has a foreign key.  A move copies rows in the order
 * of their shard key, so most of these queries repeat an earlier one.  The move therefore sets the
 * hidden mgrepl.check_keys_once in the target group.  A row's check is then skipped if the same
 * statement has checked identical values for the same constraint.
 *
 * The earlier check has locked the referenced row, so no other transaction can remove it.  If this
 * transaction does, the trigger of the referenced table finds all rows of the statement, because
 * they were inserted before the first check.  So any role may use the setting.
 *
 * Deferred checks, and those of rows that were routed to a partition, are never skipped.
 */
#ifndef MGREPL_GROUPS_SCHEMA_KEYS_ONCE_H
#define MGREPL_GROUPS_SCHEMA_KEYS_ONCE_H

#include "postgres.h"

#include "executor/execdesc.h"

/* Defines mgrepl.check_keys_once. */
extern void mgrepl_keys_once_define(void);

/* Call after ExecutorStart().  Does nothing unless the setting is on. */
extern void mgrepl_keys_once_watch(const QueryDesc *query);

#endif							/* MGREPL_GROUPS_SCHEMA_KEYS_ONCE_H */
