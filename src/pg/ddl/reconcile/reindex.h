/*
 * pg/ddl/reconcile/reindex.h - REINDEX CONCURRENTLY is each node's own business, and so is what a
 * failed one leaves behind.
 */
#ifndef MGREPL_DDL_RECONCILE_REINDEX_H
#define MGREPL_DDL_RECONCILE_REINDEX_H

#include "postgres.h"

#include "storage/lockdefs.h"
#include "utils/relcache.h"

/*
 * Before a statement looks at the table's indexes: what a REINDEX CONCURRENTLY has left
 * there is dropped, behind a lock against everybody.  `mode`: the lock that the statement
 * will take, which is taken first, so that no other REINDEX begins; NoLock if that would
 * not keep it off.
 */
extern void mgrepl_ddl_drop_left_over(Oid table, LOCKMODE mode);

/*
 * Returns true if the table has an invalid copy of an index from REINDEX CONCURRENTLY.  Unless the
 * caller has locked the table, that command may still be running.
 */
extern bool mgrepl_ddl_has_left_over(Oid table);

/*
 * Drops one of them without blocking readers or writers.  This commits as DROP INDEX CONCURRENTLY
 * does, and pops the active snapshot.  The caller holds ShareUpdateExclusiveLock on the table, has
 * no XID, and is in a memory context that outlasts transactions.
 */
extern void mgrepl_ddl_drop_left_over_concurrently(Oid table);

/* A VACUUM has the lock that keeps a REINDEX off. */
extern bool mgrepl_ddl_is_vacuumed(Oid table);

/*
 * For a statement that only reads the table: waits for a REINDEX CONCURRENTLY.  True:
 * ShareUpdateExclusiveLock is held.
 */
extern bool mgrepl_ddl_keep_reindex_off(Oid table);

/* Have the two the same expressions, and the same predicate?  Nothing of them is run. */
extern bool mgrepl_ddl_computes_the_same(Relation a, Relation b);

/*
 * While PostgreSQL's own CONCURRENTLY builds an index, before each commit: ERROR if this
 * transaction has made one valid that an applier has given up meanwhile.  It would be read and
 * never written.
 */
extern void mgrepl_ddl_refuse_given_up(void);

/* Sets these flags in pg_index; pg/ddl/concurrent/index.c says what they mean. */
extern void mgrepl_index_mark(Oid index, bool valid, bool ready, bool complete);

/*
 * Before each commit of a REINDEX CONCURRENTLY: ERROR 40001 if it has put a valid index in the
 * place of an invalid one.
 */
extern void mgrepl_ddl_refuse_swap_of_invalid(void);

/* Indexes that this transaction has made valid, from the command `since` on, are invalid again. */
extern void mgrepl_ddl_restore_invalid(CommandId since);

/*
 * In PG_CATCH, at top level outside a transaction block: drops what it has left behind and raises
 * the error.
 */
extern _Noreturn void mgrepl_ddl_reindex_failed(void);

/*
 * In no transaction, when the server starts (pg/sst/own_fit.h): drops what a REINDEX CONCURRENTLY
 * of an earlier life, or of a donor, has left in this database.
 */
extern void mgrepl_ddl_drop_left_over_here(void);

#endif							/* MGREPL_DDL_RECONCILE_REINDEX_H */
