/*
 * pg/catalog/row_names.h - finds the DDL that changes the names under which rows are locked.
 *
 * A row's cluster-wide lock is named by a hash of a unique index, its table and the row's values
 * (pg/capture/keys.h).  A lock that was taken under an earlier name would exclude nobody.  Such DDL
 * therefore locks the table in EXCLUSIVE mode, at the origin and in appliers.
 *
 * CREATE INDEX CONCURRENTLY and DROP INDEX CONCURRENTLY take no such lock.  While the index is
 * invalid, sessions lock a row under both names, and the command waits for earlier sessions.
 *
 * The searches lock no table, and may return a table whose rows keep their names.
 */
#ifndef MGREPL_CATALOG_ROW_NAMES_H
#define MGREPL_CATALOG_ROW_NAMES_H

#include "postgres.h"

#include "nodes/parsenodes.h"

/*
 * Returns the OIDs of the tables whose rows the statement may rename.  Call it before the statement
 * runs.  "held" is the result of mgrepl_ddl_reached(), and is not needed for CREATE INDEX.
 */
extern List *mgrepl_row_names_changed_by(Node *stmt, const List *held);

/* Returns true if the validity of this index can decide how the rows of its table are named. */
extern bool mgrepl_row_names_depend_on(Oid index);

/* Returns true if the user could drop the table, and so may lock it before any other check. */
extern bool mgrepl_row_names_may_lock(Oid table);

/*
 * Lock those tables until the end of the transaction.  The second function follows the statement,
 * which has checked the user's privileges by then.  The first precedes it at the origin, so that a
 * session which locks a row during an index build cannot cause a deadlock.
 */
extern void mgrepl_row_names_lock_before(Node *stmt, const List *relids);
extern void mgrepl_row_names_lock(const List *relids);

#endif							/* MGREPL_CATALOG_ROW_NAMES_H */
