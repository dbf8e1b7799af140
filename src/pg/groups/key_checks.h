/*
 * pg/groups/key_checks.h - checks keys at the end of the client's statement.
 *
 * One statement can reach a group as many, so a child row can arrive before its parent.  All
 * foreign keys are therefore deferrable in the groups.  A statement that writes both ends of a key
 * defers it there until the statement ends.  Any statement does the same for the DEFERRABLE unique
 * keys and exclusion constraints of the tables that it writes.
 */
#ifndef MGREPL_GROUPS_KEY_CHECKS_H
#define MGREPL_GROUPS_KEY_CHECKS_H

#include "postgres.h"

#include "executor/execdesc.h"
#include "nodes/parsenodes.h"

#include "pg/groups/link.h"

/* After ExecutorStart() of a query that writes. */
extern void mgrepl_key_checks_begin_query(const QueryDesc *query);

/* For any other statement, with the OIDs of the tables that it writes.  Can be repeated. */
extern void mgrepl_key_checks_begin(EState *statement, List *tables);

/* Before each change is sent to a group. */
extern void mgrepl_key_checks_defer(MgLink *link);

/* Raises the statement's violations.  Does nothing if it has deferred no key. */
extern void mgrepl_key_checks_end(const EState *statement);

/* After a successful SET CONSTRAINTS.  The keys that the client has deferred stay deferred. */
extern void mgrepl_key_checks_note_set(const ConstraintsSetStmt *stmt);

#endif							/* MGREPL_GROUPS_KEY_CHECKS_H */
