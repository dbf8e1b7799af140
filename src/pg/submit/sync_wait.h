/*
 * pg/submit/sync_wait.h - makes reads current, for mgrepl.sync_wait and transparent mode.
 *
 * A node in the primary component can lag behind a commit that another node has reported to its
 * client.  With mgrepl.sync_wait, a transaction obtains a read index when it starts to read, and
 * waits until it is committed on this node.  In transparent mode, each statement of a client does
 * so before it looks at the catalogs, unless its transaction keeps an earlier snapshot.  Only
 * transparent mode without mgrepl.sync_wait uses leases (pg/submit/read_index.h).
 */
#ifndef MGREPL_SUBMIT_SYNC_WAIT_H
#define MGREPL_SUBMIT_SYNC_WAIT_H

#include "postgres.h"

#include "executor/execdesc.h"
#include "nodes/nodes.h"
#include "tcop/utility.h"

/*
 * Call from _PG_init.  In transparent mode, "shortcut" is called before each statement that would
 * wait.  If it returns true, the statement does not wait (pg/shortcut/choose.h).
 * "after_wait" is called when such a statement has its snapshot, which it may still replace.
 */
extern void mgrepl_sync_wait_install(bool (*shortcut) (bool is_utility), void (*after_wait) (void));

/* Call when mgrepl.mode may have changed, also at login.  Neither allocates nor fails. */
extern void mgrepl_sync_wait_follow_mode(void);

/* Call after authentication.  In transparent mode, waits briefly if the role does not exist yet. */
extern void mgrepl_sync_wait_login(const char *role);

/* Call before a transaction reads anything.  May wait and then update the active snapshot. */
extern void mgrepl_sync_wait_begin_reading(void);

/* The same from ExecutorStart.  A client's query that has not waited yet gets a new snapshot. */
extern void mgrepl_sync_wait_before_query(QueryDesc *query);

/* From the object access hook.  If a client calls the function by the fast path, does the same. */
extern void mgrepl_sync_wait_before_function(Oid function);

/* Returns true if this node can become current, so that a statement may wait for it. */
extern bool mgrepl_sync_wait_is_possible(void);

/*
 * Waits until this node has committed "seqno".  Returns false if the wait is abandoned; the
 * statement then cannot use replicated tables.
 */
extern bool mgrepl_sync_wait_for_seqno(uint64 seqno);

/* Lets the active snapshot and that of the transaction see all that is committed on this node. */
extern void mgrepl_sync_wait_renew_snapshots(void);

/*
 * Waits for all that is visible on any node, or raises an error.  Then replaces the snapshot of the
 * transaction and the active one.  Nothing may depend on what they have read so far.
 */
extern void mgrepl_sync_wait_renew(void);

/* Call before nextval().  A statement that keeps an earlier snapshot has not waited yet. */
extern void mgrepl_sync_wait_for_sequence(void);

/* Returns true inside a command such as CREATE INDEX, whose snapshot must not be replaced. */
extern bool mgrepl_sync_wait_in_command(void);

/* Call for SET TRANSACTION SNAPSHOT: the transaction must see what the exporter sees. */
extern void mgrepl_sync_wait_snapshot_imported(void);

/* Returns true if this utility statement uses no replicated data, as SET and SHOW. */
extern bool mgrepl_sync_wait_concerns_only_session(const Node *parsetree);

/* Returns true if this utility statement exists to execute queries, as CALL and COPY do. */
extern bool mgrepl_sync_wait_runs_queries(const Node *parsetree);

/*
 * Call around each utility statement.  Pass the result of the first function to the second, also
 * after an error.  The first may wait; queries inside a command such as CREATE INDEX do not.
 */
extern bool mgrepl_sync_wait_enter_utility(const Node *parsetree, ProcessUtilityContext context);
extern void mgrepl_sync_wait_leave_utility(bool outer);

#endif							/* MGREPL_SUBMIT_SYNC_WAIT_H */
