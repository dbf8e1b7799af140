/*
 * pg/util/xact_state.h - what modules remember about this process's current transaction.
 *
 * All fields are zero in a new top-level transaction.  A rollback to a savepoint changes nothing.
 * Lists live in TopTransactionContext.  Each field belongs to the file that is named above it.
 *
 * State that needs more than zeroing has a callback in pg/commit/xact_end.c instead.
 */
#ifndef MGREPL_XACT_STATE_H
#define MGREPL_XACT_STATE_H

#include "postgres.h"

#include "nodes/pg_list.h"

typedef struct MgXactState
{
	/* catalog/ddl_local.c */
	List	   *defined;		/* objects created or altered since the last check */

	/* capture/capture.c */
	bool		may_defer_triggers; /* it has written to a table with a deferrable trigger */

	/* commit/prepared.c */
	bool		preparing;

	/* conflict/make_way.c */
	bool		changed_locally;	/* beyond its rows and statements */
	bool		wrote_foreign;

	/* ddl/plan/name_keys.c */
	SubTransactionId takes_schemas_in;	/* where DDL changed from name keys to schema keys */

	/* ddl/reconcile/before.c */
	List	   *emptied_tables; /* for the next statement */

	/* ddl/reconcile/built_on.c */
	List	   *index_definitions;	/* received for the next statement ... */
	bool		alters_index;	/* ... which alters such an index */

	/* ddl/reconcile/kept_rows.c */
	struct MgKeptRows *kept_rows;	/* received for the next statement */

	/* lock/strong_locks.c */
	struct MgStrongLocks *strong_locks;

	/* groups/reads/statement.c */
	bool		read_unsharded; /* it has read a table of the query cluster */

	/* hooks/outside_writes.c */
	bool		uses_dblink;	/* it has started an expression that calls dblink */

	/* hooks/stored_xids.c */
	bool		took_snapshot_apart;	/* it has called a function such as pg_snapshot_xmin() */

	/* lock/serializable.c */
	bool		serializable_refused;	/* for good, even if a savepoint caught the error */

	/* nontable/notify.c */
	bool		applied_notify;
	bool		listens;

	/* nontable/sequence_unlogged.c */
	List	   *unlogged_sequences; /* that it has used */
	List	   *checked_tables; /* that use none of them */

	/* shortcut/backlog.c */
	uint64		backlog_after;	/* the statement has not waited for entries after this one ... */
	uint64		backlog_index;	/* ... up to this one; 0: there are none */
	List	   *renewed;		/* the snapshots that nested queries have renewed for them */

	/* shortcut/state.c */
	uint8		statement_state;	/* an MgStatementState */

	/* submit/confirm.c */
	bool		confirm_timed_out;

	/* submit/retry_effects.c */
	bool		outlives_rollback;	/* it had an effect that a rollback does not undo */
	List	   *prepared_names; /* of the statements that it has prepared, as String nodes */

	/* writeset/cost.c */
	int			rows_written;	/* counted only while there are few */
	int64		first_write_us;
	int64		used_before_us; /* the process's resource usage when measuring began */
	Oid			searched_table; /* the last one without a key ... */
	int			searches;		/* ... and its changed rows */
	int64		search_us;
	int64		timeouts_ms;	/* statement_timeout, summed over the replicated statements */

	/* writeset/environment.c */
	const char *zones_release;

	/* writeset/ready.c */
	bool		wrote_outside;	/* while the node was in no cluster */
	bool		sync_wait_skipped;
} MgXactState;

/* Never fails, and is safe in a signal handler.  Do not keep the result beyond the transaction. */
extern MgXactState *mgrepl_xact(void);

#endif							/* MGREPL_XACT_STATE_H */
