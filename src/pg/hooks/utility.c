/*
 * pg/hooks/utility.c - statements that are not rows: the ProcessUtility_hook that decides about each.
 *
 * Every utility statement in the replicated database of a clustered node is
 * one of three things (pg/ddl/statements.c):
 *
 *	 LOCAL       concerns this node only, or its rows are captured anyway
 *	 REPLICATED  runs on every node, at its place in the order
 *	 REFUSED     would make the nodes differ: an error that says what to do
 *
 * This file handles the statements and situations that need no plan, and passes
 * the rest to pg/ddl/origin.c.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "tcop/dest.h"
#include "tcop/utility.h"

#include "pg/capture/capture.h"
#include "pg/capture/unsent_locks.h"
#include "pg/capture/written.h"
#include "pg/catalog/ddl_text.h"
#include "pg/catalog/ddl_tree.h"
#include "pg/catalog/ddl_withdraws.h"
#include "pg/catalog/local_objects.h"
#include "pg/catalog/unlogged.h"
#include "pg/commit/prepared.h"
#include "pg/config/alter_system.h"
#include "pg/config/preload.h"
#include "pg/conflict/bfabort.h"
#include "pg/conflict/make_way.h"
#include "pg/cron/job.h"
#include "pg/ddl/access.h"
#include "pg/ddl/call.h"
#include "pg/ddl/concurrent/index.h"
#include "pg/ddl/concurrent/index_drop.h"
#include "pg/ddl/concurrent/steps.h"
#include "pg/ddl/events.h"
#include "pg/ddl/local_changes.h"
#include "pg/ddl/origin.h"
#include "pg/ddl/plan/persistence.h"
#include "pg/ddl/plan/replicated_database.h"
#include "pg/ddl/plan/shared.h"
#include "pg/ddl/reconcile/indexes.h"
#include "pg/ddl/reconcile/inlined.h"
#include "pg/ddl/reconcile/pending.h"
#include "pg/ddl/reconcile/refilled.h"
#include "pg/ddl/reconcile/reindex.h"
#include "pg/ddl/repack.h"
#include "pg/ddl/repeat.h"
#include "pg/ddl/rolling.h"
#include "pg/ddl/statements.h"
#include "pg/followers/subscription.h"
#include "pg/hooks/reads.h"
#include "pg/hooks/snapshot_ids.h"
#include "pg/hooks/utility.h"
#include "pg/lock/cluster_locks.h"
#include "pg/lock/held_locks.h"
#include "pg/lock/locks.h"
#include "pg/lock/maintenance_wait.h"
#include "pg/lock/serializable.h"
#include "pg/node/database_map.h"
#include "pg/node/drain.h"
#include "pg/node/error.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/nontable/notify.h"
#include "pg/nontable/sequence.h"
#include "pg/storage/served_database.h"
#include "pg/submit/guard.h"
#include "pg/submit/reservation.h"
#include "pg/submit/retry.h"
#include "pg/util/compat.h"
#include "pg/util/extension.h"
#include "pg/util/guc.h"
#include "pg/util/run_as.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/ready.h"

static void
run_transaction_statement(const DdlCall *call)
{
	TransactionStmt *stmt = (TransactionStmt *) call->pstmt->utilityStmt;

	if (!mgrepl_prepared_run(stmt, call->context == PROCESS_UTILITY_TOPLEVEL, call->qc))
		mgrepl_ddl_call(call);
	mgrepl_bfabort_after_utility((Node *) stmt);
	mgrepl_serializable_expect();
}

/*
 * In another database of the server: roles and the like are the same ones there.
 * (As long as there is no database to replicate, its owner can be made.)
 */
static bool
concerns_cluster(Node *parsetree)
{
	return mgrepl_in_database() ||
		(mgrepl_shared != NULL && OidIsValid(MyDatabaseId) &&
		 mgrepl_ddl_is_shared(mgrepl_ddl_statement_type(parsetree), parsetree) &&
		 OidIsValid(mgrepl_replicated_database()));
}

static void
run_reindex(const DdlCall *call)
{
	PG_TRY();
	{
		mgrepl_ddl_call(call);
	}
	PG_CATCH();
	{
		mgrepl_ddl_reindex_failed();
	}
	PG_END_TRY();
}

/*
 * Functions of mgrepl run with their owner's rights, and need a superuser's.  A role may have
 * these just for CREATE EXTENSION.  The server's first superuser keeps them in a cluster.
 */
static bool
makes_own_extension(Node *parsetree)
{
	return IsA(parsetree, CreateExtensionStmt) && strcmp(((CreateExtensionStmt *) parsetree)->extname, OWN_EXTENSION) == 0 &&
		!mgrepl_is_applier && GetUserId() != BOOTSTRAP_SUPERUSERID && superuser();
}

static void
run_as_first_superuser(const DdlCall *call)
{
	MG_RUN_AS(BOOTSTRAP_SUPERUSERID, MG_RUN_SAME_PATH);
	{
		mgrepl_ddl_process_utility(call->pstmt, call->query_string, call->read_only_tree, call->context, call->params, call->query_env, call->dest, call->qc);
	}
	MG_END_RUN();
}

static void
run_expecting_changes(const DdlCall *call)
{
	bool		outer = mgrepl_ddl_expects_nothing;

	mgrepl_ddl_expects_nothing = false;
	PG_TRY();
	{
		mgrepl_ddl_process_utility(call->pstmt, call->query_string, call->read_only_tree, call->context,
								   call->params, call->query_env, call->dest, call->qc);
	}
	PG_FINALLY();
	{
		mgrepl_ddl_expects_nothing = outer;
	}
	PG_END_TRY();
}

/* If the statement fails, the remedy must still learn which table with pending columns it has used. */
static void
run_in_applier(const DdlCall *call)
{
	List	   *pending = mgrepl_pending_tables(call->pstmt->utilityStmt);

	PG_TRY();
	{
		mgrepl_ddl_call(call);
	}
	PG_CATCH();
	{
		(void) mgrepl_pending_is_used(pending);
		PG_RE_THROW();
	}
	PG_END_TRY();
	if (mgrepl_pending_is_used(pending))
		mgrepl_pending_refuse();
}

/* The tables are listed afterwards, when no rolling upgrade can add one that the statement has used. */
static void
run_on_origin(const DdlCall *call)
{
	mgrepl_ddl_plan_and_run(call);
	if (mgrepl_reservation_for_statement() && mgrepl_pending_is_used(mgrepl_pending_tables(call->pstmt->utilityStmt)))
		mgrepl_pending_refuse();
}

static void
run_maintenance(const DdlCall *call)
{
	Node	   *parsetree = call->pstmt->utilityStmt;

	if (mgrepl_ddl_reindexes_concurrently(parsetree) &&
		!IsInTransactionBlock(call->context == PROCESS_UTILITY_TOPLEVEL))
	{
		mgrepl_maintenance_wait_for_users((ReindexStmt *) parsetree, ShareLock);
		run_reindex(call);

		/* PostgreSQL waits before it marks the old index dead, and again before it drops it. */
		mgrepl_maintenance_wait_for_users((ReindexStmt *) parsetree, AccessExclusiveLock);
		mgrepl_maintenance_wait_for_users((ReindexStmt *) parsetree, AccessExclusiveLock);
		return;
	}
	if (IsA(parsetree, VacuumStmt) && !RecoveryInProgress())
		XLogFlush(mgrepl_position_wal_end());	/* a page is all-visible only when its commits are flushed */
	run_on_origin(call);
}

/* A refresh would erase the record.  It is no error, because scripts refresh all of pg_matviews. */
static bool
refreshes_record(const RefreshMatViewStmt *stmt)
{
	Oid			record = mgrepl_local_record();

	return OidIsValid(record) && RangeVarGetRelid(stmt->relation, NoLock, true) == record;
}

/* mgrepl_clustered() comes last, because it waits for a provider that may be unable to start. */
static void
note_withdrawal(Node *parsetree)
{
	bool		of_privileges = mgrepl_ddl_withdraws_privileges(parsetree);
	bool		of_values = mgrepl_ddl_withdraws_values(parsetree);

	if (!(of_privileges || of_values) || mgrepl_is_applier || !mgrepl_replicate ||
		!concerns_cluster(parsetree) || !mgrepl_clustered())
		return;
	if (of_privileges)
		mgrepl_guard_note_change(MG_GUARD_PRIVILEGES);
	if (of_values)
		mgrepl_guard_note_change(MG_GUARD_SEQUENCES);
}

void
mgrepl_ddl_process_utility(PlannedStmt *pstmt, const char *query_string, bool read_only_tree,
						   ProcessUtilityContext context, ParamListInfo params,
						   QueryEnvironment *query_env, DestReceiver *dest, QueryCompletion *qc)
{
	DdlCall		call = {pstmt, query_string, read_only_tree, context, params, query_env, dest, qc};
	Node	   *parsetree = pstmt->utilityStmt;

	mgrepl_drain_before_statement();
	if (makes_own_extension(parsetree))
	{
		run_as_first_superuser(&call);
		return;
	}
	mgrepl_bfabort_before_utility(parsetree);
	mgrepl_retry_before_utility(parsetree);
	mgrepl_reads_before_utility(parsetree);
	if (mgrepl_ddl_expects_nothing && context != PROCESS_UTILITY_SUBCOMMAND)
	{
		run_expecting_changes(&call);	/* an event trigger's own statement may well do something */
		return;
	}
	if (IsA(parsetree, TransactionStmt))
	{
		run_transaction_statement(&call);
		return;
	}
	mgrepl_ddl_refuse_elsewhere(parsetree);
	if (IsA(parsetree, NotifyStmt) || IsA(parsetree, ListenStmt) || IsA(parsetree, UnlistenStmt))
	{
		mgrepl_ddl_call(&call);
		mgrepl_notify_said(parsetree);
		return;
	}
	if (IsA(parsetree, AlterSystemStmt))
	{
		mgrepl_alter_system_check((AlterSystemStmt *) parsetree);
		mgrepl_ddl_call(&call);
		if (mgrepl_preload_is_guarded())
			(void) mgrepl_preload_guard();	/* the statement may have replaced its entry */
		return;
	}
	if (IsA(parsetree, DiscardStmt))
	{
		if (((DiscardStmt *) parsetree)->target == DISCARD_ALL)
		{
			PreventInTransactionBlock(context == PROCESS_UTILITY_TOPLEVEL, "DISCARD ALL");
			mgrepl_drop_session_locks();
		}
		mgrepl_sequence_discard_by((DiscardStmt *) parsetree);
		mgrepl_make_way_note_local();	/* temporary tables may go */
	}
	if (IsA(parsetree, RefreshMatViewStmt) && refreshes_record((RefreshMatViewStmt *) parsetree))
		return;
	if (IsA(parsetree, CopyStmt))
	{
		mgrepl_reads_check_copy((CopyStmt *) parsetree);
		mgrepl_refilled_capture_frozen((CopyStmt *) parsetree);
		mgrepl_written_before_copy((CopyStmt *) parsetree);
		if (mgrepl_sequence_concerns_copy((CopyStmt *) parsetree))
		{
			uint64		rows = mgrepl_sequence_copy((CopyStmt *) parsetree, query_string);

			if (qc != NULL)
				SetQueryCompletion(qc, CMDTAG_COPY, rows);
			return;
		}
	}
	if (mgrepl_is_applier)
	{
		mgrepl_ddl_refuse_statement_of_applier(&call);
		call.context = PROCESS_UTILITY_SUBCOMMAND;	/* fires no event triggers, see pg/ddl/run.c */
		if (mgrepl_ddl_is_concurrent(parsetree))
			call.pstmt = mgrepl_ddl_without_concurrency(pstmt);
	}
	if (context == PROCESS_UTILITY_SUBCOMMAND && mgrepl_ddl_leaves_copy_out(parsetree))
		return;
	if (mgrepl_ddl_inside.import && context == PROCESS_UTILITY_SUBCOMMAND && IsA(parsetree, CreateForeignTableStmt))
		mgrepl_capture_statement(mgrepl_ddl_imported_table((CreateForeignTableStmt *) parsetree, query_string,
														   pstmt->stmt_location, pstmt->stmt_len));
	mgrepl_database_keep_worker_slots();
	note_withdrawal(parsetree);
	if (mgrepl_ddl_inside.script && !mgrepl_is_applier && context != PROCESS_UTILITY_SUBCOMMAND && mgrepl_ddl_fires_event_triggers(parsetree))
	{
		mgrepl_ddl_call_in_script(&call);
		return;
	}
	if (mgrepl_is_applier || context == PROCESS_UTILITY_SUBCOMMAND || mgrepl_ddl_inside.script ||
		!concerns_cluster(parsetree) || mgrepl_ddl_statement_type(parsetree)->about_settings)
	{
		if (mgrepl_is_applier)
			run_in_applier(&call);
		else if (mgrepl_snapshot_ids_is_import(parsetree))
			mgrepl_snapshot_ids_import(&call);
		else
			mgrepl_ddl_call(&call);
		if (IsA(parsetree, VariableSetStmt))
			mgrepl_serializable_expect();
		return;
	}
	if (mgrepl_clustered() && mgrepl_rolling_run(&call))
		return;
	mgrepl_database_vacate_here(parsetree);
	if (!mgrepl_clustered() || !mgrepl_replicate)
	{
		bool		in_steps = mgrepl_replicate && !RecoveryInProgress() && !IsInTransactionBlock(context == PROCESS_UTILITY_TOPLEVEL) &&
			(mgrepl_ddl_is_concurrent(parsetree) || mgrepl_ddl_reindexes_concurrently(parsetree));

		if (mgrepl_replicate)
			mgrepl_commit_outside();
		if (in_steps)
			mgrepl_commit_steps_outside(true);
		mgrepl_local_call(&call, false);
		if (in_steps)
			mgrepl_commit_steps_outside(false);
		if (IsA(parsetree, CreatedbStmt) && mgrepl_clustered())
			mgrepl_served_note_local(((CreatedbStmt *) parsetree)->dbname);
		if (IsA(parsetree, DropStmt) && mgrepl_in_main_database() && mgrepl_clustered())
			mgrepl_ddl_require_extension(CreateCommandName(parsetree));
		return;
	}

	mgrepl_unsent_check_statement(parsetree);
	if (mgrepl_in_database() && mgrepl_subscription_run(&call, run_on_origin))
		return;
	call.pstmt = mgrepl_maintenance_wait(call.pstmt);
	if (IsA(parsetree, IndexStmt))
		mgrepl_repack_before_index((IndexStmt *) parsetree);
	if (IsA(parsetree, ReindexStmt) && !mgrepl_ddl_later_step && mgrepl_in_database() &&
		mgrepl_index_rebuild((ReindexStmt *) parsetree, IsInTransactionBlock(context == PROCESS_UTILITY_TOPLEVEL)))
		return;
	if (IsA(parsetree, DropStmt) && mgrepl_ddl_is_concurrent(parsetree) && !mgrepl_ddl_later_step && mgrepl_in_database() &&
		!IsInTransactionBlock(context == PROCESS_UTILITY_TOPLEVEL))
		mgrepl_index_go_on_dropping((DropStmt *) parsetree);
	if (mgrepl_ddl_is_maintenance(parsetree))
	{
		mgrepl_ddl_run_and_repeat(&call, run_maintenance, mgrepl_cron_job_is_on_each_node());
		return;
	}

	if (IsA(parsetree, LockStmt) && mgrepl_in_database())
	{
		mgrepl_cluster_locks_before((LockStmt *) parsetree);
		mgrepl_ddl_call(&call);
		mgrepl_cluster_locks_after((LockStmt *) parsetree);
		mgrepl_locks_note_tables((LockStmt *) parsetree);
		return;
	}
	if (mgrepl_is_transparent() || mgrepl_unlogged_is_ruled_out())
		mgrepl_ddl_keep_logged(&call.pstmt, &call.query_string);
	run_on_origin(&call);
}
