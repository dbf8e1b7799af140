/*
 * pg/lock/table_locks.h - cluster-wide table locks in transparent mode.
 *
 * LOCK TABLE and DDL wait for the readers and writers of other nodes, and these wait for them.
 * The applier of the holder's writeset needs the local lock, so a statement should not hold that
 * while it waits.  A client's statement can give it up after parse analysis.  Any other statement
 * reads without waiting, and waits with its local lock before it writes a row.
 */
#ifndef MGREPL_TABLE_LOCKS_H
#define MGREPL_TABLE_LOCKS_H

#include "postgres.h"

#include "nodes/plannodes.h"
#include "parser/parse_node.h"
#include "storage/lockdefs.h"

/* The key of the table's lock, or 0 in optimistic mode or if other nodes do not have the table */
extern uint64 mgrepl_table_lock_key(Oid relid);

/*
 * Call these before taking the local lock.  Unless "wait", the first returns false if another node
 * holds a conflicting lock.  The second raises ERROR 55P03 after mgrepl.ddl_wait_timeout.
 */
extern bool mgrepl_table_lock(Oid relid, LOCKMODE mode, bool wait);
extern void mgrepl_table_lock_for_ddl(Oid relid, LOCKMODE mode);

/* From the post_parse_analyze hook */
extern void mgrepl_table_locks_after_analysis(ParseState *pstate, Query *query);

/* At the start of a query: takes those of its locks that need no request. */
extern void mgrepl_table_locks_note(const PlannedStmt *plan);

#endif							/* MGREPL_TABLE_LOCKS_H */
