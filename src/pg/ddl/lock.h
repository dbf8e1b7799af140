/*
 * pg/ddl/lock.h - what a replicated statement waits for on its own node, before it reserves
 * anything in the cluster.
 */
#ifndef MGREPL_DDL_LOCK_H
#define MGREPL_DDL_LOCK_H

#include "postgres.h"

#include "nodes/parsenodes.h"

#include "pg/ddl/plan/plan.h"
#include "pg/ddl/plan/statement_type.h"

/*
 * Takes the locks of a TRUNCATE that was planned as local on the tables that it names, unless they
 * are temporary.  Returns these (OIDs).
 */
extern List *mgrepl_ddl_lock_emptied(const TruncateStmt *stmt);

/*
 * Until the end of the transaction no other replicated statement of this node
 * runs that shares a key with this plan.  Waits as for any lock.  series: more
 * statements may follow in this transaction.
 */
extern void mgrepl_ddl_lock_keys(const DdlPlan *plan, bool series);
extern void mgrepl_ddl_unlock_keys(const DdlPlan *plan, bool series);

/*
 * The local lock of one key.  Unless "wait", returns false if it is busy.  Sessions that only share
 * the key pass a waiter, as they do in the lock service.
 */
extern bool mgrepl_ddl_lock_key(mg_key key, bool wait);
extern void mgrepl_ddl_unlock_key(mg_key key);

/*
 * The open transaction is to be prepared with definitions in it.  Is this one, which
 * is prepared, such a one?
 */
extern void mgrepl_ddl_mark_prepared(void);
extern bool mgrepl_ddl_has_prepared(TransactionId xid);

/*
 * Waits for the end of all that hold a lock on a table which is in the way of the
 * statement now: so that it does not wait for them while keys are reserved.
 */
extern void mgrepl_ddl_wait_for_tables(const DdlStatementType *type, Node *parsetree);

/*
 * Calls "wait", which uses the function above.  From the first table that needs a request in the
 * cluster, tables are only listed, and neither locked nor waited for.  Returns that list of
 * MgTableLock, in order and without duplicates.  It ends after MG_DDL_TABLES_MAX + 1 entries.
 */
extern List *mgrepl_ddl_defer_table_locks(void (*wait) (void *arg), void *arg);

/* Does another transaction of this node hold a lock that conflicts with this one? */
extern bool mgrepl_ddl_table_is_in_use(Oid relid, LOCKMODE mode);

/* Locks the table in the cluster, and waits for this node's sessions that lock or write rows. */
extern void mgrepl_ddl_wait_for_row_lockers(Oid relid);

/* Functions for the "wait" column of the table of statement types. */
extern void mgrepl_ddl_wait_alter_table(Node *parsetree);
extern void mgrepl_ddl_wait_create_table(Node *parsetree);
extern void mgrepl_ddl_wait_drop(Node *parsetree);
extern void mgrepl_ddl_wait_truncate(Node *parsetree);
extern void mgrepl_ddl_wait_create_index(Node *parsetree);
extern void mgrepl_ddl_wait_reindex(Node *parsetree);
extern void mgrepl_ddl_wait_alter_sequence(Node *parsetree);
extern void mgrepl_ddl_wait_refresh(Node *parsetree);
extern void mgrepl_ddl_wait_rename(Node *parsetree);
extern void mgrepl_ddl_wait_create_view(Node *parsetree);
extern void mgrepl_ddl_wait_comment(Node *parsetree);
extern void mgrepl_ddl_wait_security_label(Node *parsetree);
extern void mgrepl_ddl_wait_create_statistics(Node *parsetree);

/*
 * The same for who may still see what it ends, if it does.  Each of them may want a lock on keys:
 * so before this session has any.
 */
extern void mgrepl_ddl_wait_for_snapshots(Node *parsetree);

#endif							/* MGREPL_DDL_LOCK_H */
