/*
 * pg/groups/schema/call.h - runs SQL in the query cluster, for this folder's C and SQL functions.
 */
#ifndef MGREPL_GROUPS_SCHEMA_CALL_H
#define MGREPL_GROUPS_SCHEMA_CALL_H

#include "postgres.h"

#include "utils/builtins.h"

/* Evaluates a call of a function in schema mgrepl.  The arguments are those of printf(). */
#define CALL(...)	mgrepl_schema_call(psprintf("SELECT mgrepl." __VA_ARGS__))
#define QUOTE(text)	quote_literal_cstr(text)

/*
 * Runs SQL as a superuser, with fixed settings, and without sending its DDL to the groups.  Returns
 * the first value of the result, or "".
 */
extern char *mgrepl_schema_call(const char *sql);

/* The same with the session's role and settings. */
extern char *mgrepl_schema_run(const char *sql);

#endif							/* MGREPL_GROUPS_SCHEMA_CALL_H */
