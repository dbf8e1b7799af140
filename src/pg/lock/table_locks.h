/*
 * pg/lock/table_locks.h - cluster-wide table locks in transparent mode.
 *
 * LOCK TABLE and DDL wait for the writers of other nodes, and writers wait for them.  Readers take
 * no cluster-wide lock (pg/conflict/readers.h).
 */
#ifndef MGREPL_TABLE_LOCKS_H
#define MGREPL_TABLE_LOCKS_H

#include "postgres.h"

#include "parser/parse_node.h"
#include "storage/lockdefs.h"

/*
 * Call this before taking the local lock.  It does nothing in optimistic mode, or for a table that
 * other nodes do not have.  Unless "wait", returns false if another node holds a conflicting lock.
 */
extern bool mgrepl_table_lock(Oid relid, LOCKMODE mode, bool wait);

/*
 * From the post_parse_analyze hook.  A client's statement that has to wait for a table does so
 * without its local locks, which the applier of the holder's writeset will need.
 */
extern void mgrepl_table_locks_after_analysis(ParseState *pstate, Query *query);

#endif							/* MGREPL_TABLE_LOCKS_H */
