/*
 * pg/hooks/hooks.c - see hooks.h.
 *
 * Each hook is assigned once, at the end of this file.  Its function calls the modules in a fixed
 * order, and the previous hook or PostgreSQL's standard function at one point among them.  Keep
 * docs/internals/server-integration.md in step with this file.
 */
#include "postgres.h"

#include "catalog/objectaccess.h"
#include "catalog/pg_database.h"
#include "catalog/pg_foreign_data_wrapper.h"
#include "catalog/pg_tablespace.h"
#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "optimizer/pathnode.h"
#include "optimizer/plancat.h"
#include "optimizer/planner.h"
#include "parser/analyze.h"
#include "storage/ipc.h"
#include "tcop/utility.h"
#include "utils/snapmgr.h"

#include "pg/admin/cancel.h"
#include "pg/admin/compare_rows.h"
#include "pg/capture/hide.h"
#include "pg/capture/unlogged_writes.h"
#include "pg/capture/written.h"
#include "pg/condition/login_test.h"
#include "pg/condition/memory.h"
#include "pg/condition/new_node.h"
#include "pg/conflict/bfabort.h"
#include "pg/conflict/block_end.h"
#include "pg/cron/job.h"
#include "pg/ddl/access.h"
#include "pg/ddl/call.h"
#include "pg/ddl/constants.h"
#include "pg/ddl/reconcile/inlined.h"
#include "pg/followers/home_gate.h"
#include "pg/followers/walsender.h"
#include "pg/groups/groups.h"
#include "pg/groups/monitor/deadlock.h"
#include "pg/groups/plan/plan.h"
#include "pg/groups/plan/split_scan.h"
#include "pg/groups/reads/held.h"
#include "pg/groups/reads/statement.h"
#include "pg/groups/schema/ddl.h"
#include "pg/groups/schema/export.h"
#include "pg/groups/schema/keys.h"
#include "pg/groups/schema/keys_once.h"
#include "pg/groups/schema/matview.h"
#include "pg/hooks/compare_functions.h"
#include "pg/hooks/hooks.h"
#include "pg/hooks/index_switch.h"
#include "pg/hooks/libraries.h"
#include "pg/hooks/missing_objects.h"
#include "pg/hooks/not_preloaded.h"
#include "pg/hooks/outside_writes.h"
#include "pg/hooks/reads.h"
#include "pg/hooks/restored_dump.h"
#include "pg/hooks/shmem_init.h"
#include "pg/hooks/stored_xids.h"
#include "pg/hooks/transfer_role.h"
#include "pg/hooks/unreplicated_writes.h"
#include "pg/hooks/utility.h"
#include "pg/isolation/isolation.h"
#include "pg/isolation/wrappers.h"
#include "pg/lock/cluster_locks.h"
#include "pg/lock/lock_ahead.h"
#include "pg/lock/lock_request.h"
#include "pg/lock/locks.h"
#include "pg/lock/on_conflict.h"
#include "pg/lock/row_order.h"
#include "pg/lock/serializable.h"
#include "pg/lock/table_locks.h"
#include "pg/node/damage.h"
#include "pg/node/database_map.h"
#include "pg/node/drain.h"
#include "pg/node/final_error.h"
#include "pg/node/upgrade.h"
#include "pg/nontable/sequence.h"
#include "pg/patch/builtins.h"
#include "pg/patch/foreign_keys.h"
#include "pg/patch/guc_records.h"
#include "pg/patch/internals.h"
#include "pg/patch/new_type.h"
#include "pg/patch/operator_loan.h"
#include "pg/patch/recovery.h"
#include "pg/shortcut/backlog.h"
#include "pg/shortcut/choose.h"
#include "pg/sst/dump_expressions.h"
#include "pg/sst/dump_owners.h"
#include "pg/storage/gaps.h"
#include "pg/storage/tablespaces.h"
#include "pg/submit/handover.h"
#include "pg/submit/login.h"
#include "pg/submit/retry.h"
#include "pg/submit/sync_wait.h"
#include "pg/submit/takeover.h"
#include "pg/util/as_owner.h"
#include "pg/util/audit.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/log_redact.h"
#include "pg/writeset/custom_settings.h"
#include "pg/writeset/late_rows.h"

static shmem_request_hook_type prev_shmem_request = NULL;
static shmem_startup_hook_type prev_shmem_startup = NULL;
static ClientAuthentication_hook_type prev_client_authentication = NULL;
static post_parse_analyze_hook_type prev_post_parse_analyze = NULL;
static planner_hook_type prev_planner = NULL;
static MgRelationHook prev_relation_hook = NULL;
static create_upper_paths_hook_type prev_create_upper_paths = NULL;
static ProcessUtility_hook_type prev_process_utility = NULL;
static ExecutorStart_hook_type prev_executor_start = NULL;
static ExecutorCheckPerms_hook_type prev_check_permissions = NULL;
static ExecutorRun_hook_type prev_executor_run = NULL;
static ExecutorFinish_hook_type prev_executor_finish = NULL;
static object_access_hook_type prev_object_access = NULL;
static needs_fmgr_hook_type prev_needs_fmgr = NULL;
static fmgr_hook_type prev_fmgr = NULL;
static emit_log_hook_type prev_emit_log = NULL;

static ClientAuthentication_hook_type prepare_client_database = NULL;

/* True once mgrepl_hooks_install() has been called */
static bool all_installed = false;

static void
on_shmem_request(void)
{
	if (prev_shmem_request != NULL)
		prev_shmem_request();
	mgrepl_shmem_request();
	mgrepl_libraries_redirect();	/* all preloaded libraries are loaded by now */
	mgrepl_isolation_select_workers();
}

static void
on_shmem_startup(void)
{
	if (prev_shmem_startup != NULL)
		prev_shmem_startup();
	mgrepl_shmem_startup();
	mgrepl_internals_check_at_shmem_startup();
	mgrepl_gaps_before_start();
	mgrepl_tablespaces_before_start();
}

static void
on_client_authentication(Port *port, int status)
{
	if (status == STATUS_OK)
		mgrepl_login_start_session(port);
	if (prev_client_authentication != NULL)
		prev_client_authentication(port, status);
	if (status == STATUS_OK)
	{
		mgrepl_new_node_start_session(port->user_name);
		mgrepl_drain_start_session(port->user_name);
		mgrepl_link_reserve_start_session(port);
		mgrepl_walsender_start_session(port);
		mgrepl_home_gate_start_session();
	}
	mgrepl_upgrade_follow();
	mgrepl_block_end_start_session();
	mgrepl_cancel_start_session();
	if (status == STATUS_OK)
		mgrepl_sync_wait_login(port->user_name);
	mgrepl_retry_start_session();
	mgrepl_table_locks_start_session();
	prepare_client_database(port, status);
}

static void
on_post_parse_analyze(ParseState *pstate, Query *query, MgJumbleState *jstate)
{
	mgrepl_cron_before_statement(pstate, query);
	mgrepl_restored_dump_filter_insert(pstate, query);
	mgrepl_group_reads_after_analysis(pstate, query);
	if (prev_post_parse_analyze != NULL)
		prev_post_parse_analyze(pstate, query, jstate);
}

typedef struct PlannerCall
{
	MgNextPlanner next;
	Query	   *query;
	const char *text;
	int			options;
	ParamListInfo params;
	PlannedStmt *result;
} PlannerCall;

static void
run_next_planner(void *arg)
{
	PlannerCall *call = arg;

	call->result = mgrepl_groups_plan(call->next, call->query, call->text, call->options,
									  call->params);
}

static PlannedStmt *
on_planner(MG_PLANNER_PARAMETERS)
{
	Oid			dumped_table = mgrepl_dump_copied_table(query);
	PlannerCall call = {.text = text,.options = options,.params = params};

	mgrepl_upgrade_begin_statement();
	query = mgrepl_sequence_before_plan(query);
	mgrepl_index_switch_before_plan(query);
	mgrepl_hide_before_plan(query);
	mgrepl_stored_xids_before_plan(query);

	/* Wait before planning: a plan depends on the current partitions and function bodies. */
	if (mgrepl_sync_wait || mgrepl_is_transparent())
		mgrepl_sync_wait_begin_reading();
	mgrepl_group_reads_before_query();
	mgrepl_export_before_plan(query, text);

	call.next = MG_NEXT_PLANNER(prev_planner != NULL ? prev_planner : standard_planner);
	call.query = query;
	if (OidIsValid(dumped_table))
		mgrepl_as_owner(dumped_table, run_next_planner, &call);
	else
		run_next_planner(&call);
	return call.result;
}

static void
on_planned_relation(MG_RELATION_PARAMETERS)
{
	mgrepl_secrets_filter(root, relation);
	if (prev_relation_hook != NULL)
		prev_relation_hook(MG_RELATION_ARGUMENTS);
}

static void
on_create_upper_paths(PlannerInfo *root, UpperRelationKind stage, RelOptInfo *input,
					  RelOptInfo *output, void *extra)
{
	if (prev_create_upper_paths != NULL)
		prev_create_upper_paths(root, stage, input, output, extra);
	if (stage == UPPERREL_FINAL)
		mgrepl_split_set_paths(root, output);
}

static void
before_query(QueryDesc *query, int flags)
{
	mgrepl_final_error_check();
	mgrepl_drain_before_statement();
	(void) mgrepl_login_check();
	mgrepl_bfabort_check_block();
	mgrepl_cluster_locks_check();
	mgrepl_secrets_check_plan(query->plannedstmt);
	mgrepl_groups_expire_plans();
	mgrepl_retry_forget();
	if ((flags & EXEC_FLAG_EXPLAIN_ONLY) == 0)
	{
		mgrepl_reads_check_table_locks(query->plannedstmt);
		mgrepl_sync_wait_before_query(query);
		mgrepl_backlog_await(query, mgrepl_map_has_groups() || mgrepl_held_is_tagged(query));
		mgrepl_group_reads_before_query();
		mgrepl_held_obey_tag(query);
		mgrepl_serializable_begin();
		if (MgHasResultRelations(query->plannedstmt))
		{
			mgrepl_transfer_role_check_write();
			mgrepl_reads_check_results(query->plannedstmt);
		}
		mgrepl_unreplicated_before_plan(query->plannedstmt);
		mgrepl_unlogged_before_plan(query->plannedstmt);
		mgrepl_reads_check_refilled(query);
		mgrepl_guard_query(query);
		mgrepl_reads_settle_sequences(query->plannedstmt);
		query->plannedstmt = mgrepl_serializable_plan(query->plannedstmt);
		mgrepl_reads_check_available(query->plannedstmt);
	}
}

/* A direct check of a foreign key gets the steps of the query that it replaces. */
static bool
on_check_permissions(MG_PERMISSION_PARAMETERS)
{
	bool		allows;

	if (mgrepl_foreign_key_is_direct(rtable))
	{
		PlannedStmt plan = {.type = T_PlannedStmt,.commandType = CMD_SELECT,.rtable = rtable};
		QueryDesc	query = {
			.operation = CMD_SELECT,.plannedstmt = &plan,.sourceText = "",
			.snapshot = GetActiveSnapshot(),.dest = None_Receiver
		};

		before_query(&query, 0);
		mgrepl_serializable_direct_check(linitial_node(RangeTblEntry, rtable)->relid);
	}
	allows = prev_check_permissions == NULL || prev_check_permissions(MG_PERMISSION_ARGUMENTS);
	mgrepl_audit_end_repetition();
	return allows;
}

static void
on_executor_start(QueryDesc *query, int flags)
{
	mgrepl_upgrade_begin_statement();
	before_query(query, flags);

	if (mgrepl_retry_is_repetition(query))
		mgrepl_audit_begin_repetition();
	if (MgHasResultRelations(query->plannedstmt))
		mgrepl_written_before_query(query);
	mgrepl_group_reads_start(query, flags, prev_executor_start != NULL ? prev_executor_start :
							 standard_ExecutorStart);

	mgrepl_held_continue_statement(query);
	if ((flags & EXEC_FLAG_EXPLAIN_ONLY) == 0)
		mgrepl_serializable_query(query);
	if (MgHasResultRelations(query->plannedstmt))
		mgrepl_key_checks_begin_query(query);
	if (query->plannedstmt->rowMarks != NIL)
		mgrepl_locks_watch(query);
	if ((flags & EXEC_FLAG_EXPLAIN_ONLY) != 0)
		return;
	if (mgrepl_is_transparent())
	{
		mgrepl_row_order_watch(query);
		mgrepl_lock_ahead_watch(query);
	}
	mgrepl_on_conflict_watch(query);
	mgrepl_keys_once_watch(query);
}

/* Separate from its caller, so that no variable is modified inside PG_TRY. */
static void
run_plan(MG_RUN_PARAMETERS)
{
	if (query->plannedstmt->parallelModeNeeded)
		mgrepl_database_keep_worker_slots();
	if (mgrepl_late_rows_skip_check(query))
		direction = NoMovementScanDirection;
	if (prev_executor_run != NULL)
		prev_executor_run(MG_RUN_ARGUMENTS);
	else
		standard_ExecutorRun(MG_RUN_ARGUMENTS);
	mgrepl_final_error_check();
}

static void
run_query(MG_RUN_PARAMETERS)
{
	bool		outer = mgrepl_writing_enter(query);

	PG_TRY();
	{
		run_plan(MG_RUN_ARGUMENTS);
	}
	PG_FINALLY();
	{
		mgrepl_writing_leave(outer);
	}
	PG_END_TRY();
}

static void
finish_query(QueryDesc *query)
{
	bool		outer = mgrepl_writing_enter(query);

	PG_TRY();
	{
		/* AFTER triggers fire here. */
		if (prev_executor_finish != NULL)
			prev_executor_finish(query);
		else
			standard_ExecutorFinish(query);
		mgrepl_final_error_check();
		mgrepl_key_checks_end(query->estate);
		mgrepl_reads_check_routed(query);
	}
	PG_FINALLY();
	{
		mgrepl_writing_leave(outer);
	}
	PG_END_TRY();

	mgrepl_takeover_leave();
	mgrepl_unlogged_after_finish(query);
	mgrepl_hide_after_finish(query);
	mgrepl_outside_after_query(query->estate);
	mgrepl_retry_after_finish();
}

static void
attempt_query(QueryDesc *query, void *arg, bool finish)
{
	const MgRunArguments *saved = arg;

	mgrepl_shortcut_before_run(query);
	run_query(MG_RUN_SAVED(query, saved));
	if (finish)
		finish_query(query);
}

static void
on_executor_run(MG_RUN_PARAMETERS)
{
	MgRunArguments saved = {MG_RUN_ARGUMENTS};

	mgrepl_retry_run_query(query, attempt_query, &saved);
}

static void
on_executor_finish(QueryDesc *query)
{
	if (!query->estate->es_finished)	/* by attempt_query() */
		finish_query(query);
}

/* Separate from its caller, so that no variable is modified inside PG_TRY. */
static void
run_utility(PlannedStmt *pstmt, const char *text, bool read_only_tree,
			ProcessUtilityContext context, ParamListInfo params, QueryEnvironment *env,
			DestReceiver *dest, QueryCompletion *qc)
{
	List	   *loans = NIL;

	mgrepl_lock_fence_check();
	mgrepl_reads_check_table_locks(pstmt);
	mgrepl_transfer_role_check_utility(pstmt->utilityStmt);
	mgrepl_dump_check_utility(pstmt->utilityStmt);
	if (context == PROCESS_UTILITY_TOPLEVEL)
		pstmt = mgrepl_dump_before_utility(pstmt, text, &loans);
	if (context != PROCESS_UTILITY_SUBCOMMAND)
		mgrepl_unreplicated_before_utility(pstmt, text);
	mgrepl_unlogged_before_utility(pstmt->utilityStmt);
	mgrepl_guard_utility(pstmt->utilityStmt);
	mgrepl_export_check_utility(pstmt->utilityStmt);
	mgrepl_secrets_check_utility(pstmt->utilityStmt);
	if (IsA(pstmt->utilityStmt, VariableShowStmt))
		mgrepl_custom_settings_note_read(((VariableShowStmt *) pstmt->utilityStmt)->name);
	mgrepl_ddl_process_utility(pstmt, text, read_only_tree, context, params, env, dest, qc);
	mgrepl_outside_after_utility(pstmt->utilityStmt);
	mgrepl_unlogged_after_utility(pstmt->utilityStmt);
	mgrepl_operator_end_loans(loans);
	if (IsA(pstmt->utilityStmt, CreateExtensionStmt) || IsA(pstmt->utilityStmt, AlterExtensionStmt))
		mgrepl_upgrade_check_extension();
}

static void
run_utility_call(void *arg)
{
	const DdlCall *call = arg;

	run_utility(call->pstmt, call->query_string, call->read_only_tree, call->context, call->params,
				call->query_env, call->dest, call->qc);
}

static void
attempt_utility(void *arg)
{
	const DdlCall *call = arg;

	if (call->context == PROCESS_UTILITY_TOPLEVEL &&
		mgrepl_restored_dump_skips(call->pstmt->utilityStmt))
		return;
	mgrepl_groups_ddl_run(call->pstmt, call->query_string, call->context, run_utility_call, arg);
}

/* ROLLBACK must always end its block.  COMMIT and PREPARE have a check of their own. */
static void
check_final_error(const PlannedStmt *pstmt)
{
	if (!IsA(pstmt->utilityStmt, TransactionStmt))
		mgrepl_final_error_check();
}

static void
on_process_utility(PlannedStmt *pstmt, const char *text, bool read_only_tree,
				   ProcessUtilityContext context, ParamListInfo params, QueryEnvironment *env,
				   DestReceiver *dest, QueryCompletion *qc)
{
	DdlCall		call = {pstmt, text, read_only_tree, context, params, env, dest, qc};
	MgTableLocking locking = mgrepl_table_locking;
	bool		outer;
	bool		suspended;

	mgrepl_upgrade_begin_statement();
	check_final_error(pstmt);
	(void) mgrepl_login_check();
	mgrepl_group_reads_before_utility(pstmt->utilityStmt);

	/* This is outermost so that it covers all steps into which a statement is divided. */
	outer = mgrepl_sync_wait_enter_utility(pstmt->utilityStmt, context);
	suspended = mgrepl_new_type_suspend();

	PG_TRY();
	{
		mgrepl_retry_run_utility(pstmt, context == PROCESS_UTILITY_TOPLEVEL, attempt_utility,
								 &call);
	}
	PG_FINALLY();
	{
		mgrepl_table_locking = locking;
		mgrepl_new_type_resume(suspended);
		mgrepl_sync_wait_leave_utility(outer);
	}
	PG_END_TRY();
}

static void
run_next_utility(void *arg)
{
	const DdlCall *call = arg;
	ProcessUtility_hook_type next = prev_process_utility != NULL ? prev_process_utility :
		standard_ProcessUtility;

	next(call->pstmt, call->query_string, call->read_only_tree, call->context, call->params,
		 call->query_env, call->dest, call->qc);
	check_final_error(call->pstmt);
}

/* The innermost step of the ProcessUtility hook, after the statement is planned and locked. */
static void
on_server_utility(PlannedStmt *pstmt, const char *text, bool read_only_tree,
				  ProcessUtilityContext context, ParamListInfo params, QueryEnvironment *env,
				  DestReceiver *dest, QueryCompletion *qc)
{
	DdlCall		call = {pstmt, text, read_only_tree, context, params, env, dest, qc};

	if (IsA(pstmt->utilityStmt, VacuumStmt))
		mgrepl_group_analyze_reset();
	if (mgrepl_dump_loads_rows(pstmt->utilityStmt))
		mgrepl_dump_load_rows((const CopyStmt *) pstmt->utilityStmt, text, qc);
	else if (IsA(pstmt->utilityStmt, CopyStmt) || IsA(pstmt->utilityStmt, DeclareCursorStmt))
		mgrepl_export_run(&call.pstmt, run_next_utility, &call);
	else if (mgrepl_matview_is_replacement(pstmt->utilityStmt))
		mgrepl_matview_replace(pstmt, text);
	else
		mgrepl_keys_run(&call.pstmt, run_next_utility, &call);
}

static void
on_object_access(ObjectAccessType access, Oid class, Oid object, int subid, void *arg)
{
	mgrepl_table_locks_start_session(); /* in a background worker, at its first name lookup */
	if (access == OAT_FUNCTION_EXECUTE)
	{
		mgrepl_sync_wait_before_function(object);
		mgrepl_outside_note_function(object);
		mgrepl_stored_xids_note_function(object);
		mgrepl_group_reads_note_function(object);
	}
	mgrepl_transfer_role_check_access(access, object);
	mgrepl_dump_check_access(access, object);
	if (access == OAT_NAMESPACE_SEARCH)
		mgrepl_guard_schema(object, arg);
	if (access == OAT_POST_CREATE)
		mgrepl_new_type_created(class);
	if (access == OAT_POST_CREATE && class == ForeignDataWrapperRelationId)
		mgrepl_groups_worker_note_wrapper();
	if (access == OAT_DROP && class == DatabaseRelationId)	/* on this node alone */
		mgrepl_database_map_remove(object);
	if (access == OAT_DROP && class == TableSpaceRelationId)
		mgrepl_tablespaces_before_drop(object);
	mgrepl_groups_ddl_object_access(access, class, object, subid);
	mgrepl_ddl_object_access(access, class, object, subid, arg);
	if (prev_object_access != NULL)
		prev_object_access(access, class, object, subid, arg);
}

static bool
on_needs_fmgr(Oid function)
{
	return mgrepl_ddl_stays_a_call(function) ||
		mgrepl_ddl_constants_needs_fmgr(function) ||
		mgrepl_builtins_is_replaced(function) ||
		mgrepl_dump_needs_fmgr(function) ||
		mgrepl_compare_stays_a_call(function) ||
		mgrepl_isolation_needs_fmgr(function) ||
		(prev_needs_fmgr != NULL && prev_needs_fmgr(function));
}

static void
on_fmgr(FmgrHookEventType event, FmgrInfo *function, Datum *arg)
{
	mgrepl_ddl_constants_around_function(event, function);
	mgrepl_compare_functions_redirect(event, function);
	mgrepl_dump_around_function(event, function);
	mgrepl_isolation_around_function(event, function);
	if (prev_fmgr != NULL)
		prev_fmgr(event, function, arg);
}

static void
on_emit_log(ErrorData *edata)
{
	if (all_installed)
	{
		/* This comes first because it must also see the messages that are not logged. */
		mgrepl_recovery_on_message(edata);
		mgrepl_final_error_on_message(edata);
		mgrepl_tablespaces_on_message();
		mgrepl_damage_on_message(edata);
		mgrepl_memory_on_message(edata);
		mgrepl_handover_on_message(edata);
		mgrepl_login_test_on_message(edata);
		mgrepl_lock_fence_on_message(edata);
		mgrepl_deadlock_on_message(edata);
		mgrepl_error_names_on_message(edata);
		mgrepl_missing_objects_on_message(edata);
		mgrepl_new_node_on_message(edata);
		if (mgrepl_login_drops_message(edata) || mgrepl_cancel_forward(edata) ||
			!mgrepl_bfabort_on_message(edata))
		{
			edata->output_to_server = false;
			return;
		}
	}
	mgrepl_log_redact(edata);
	if (prev_emit_log != NULL)
		prev_emit_log(edata);
}

static void
on_executor_start_not_preloaded(QueryDesc *query, int flags)
{
	mgrepl_not_preloaded_check_plan(query->plannedstmt);
	(prev_executor_start != NULL ? prev_executor_start : standard_ExecutorStart) (query, flags);
}

static void
on_process_utility_not_preloaded(PlannedStmt *pstmt, const char *text, bool read_only_tree,
								 ProcessUtilityContext context, ParamListInfo params,
								 QueryEnvironment *env, DestReceiver *dest, QueryCompletion *qc)
{
	DdlCall		call = {pstmt, text, read_only_tree, context, params, env, dest, qc};

	mgrepl_not_preloaded_check_utility(pstmt->utilityStmt);
	run_next_utility(&call);
}

static void
on_object_access_not_preloaded(ObjectAccessType access, Oid class, Oid object, int subid, void *arg)
{
	if (access == OAT_FUNCTION_EXECUTE)
		mgrepl_not_preloaded_check_function(object);
	if (prev_object_access != NULL)
		prev_object_access(access, class, object, subid, arg);
}

static void
install_statement_hooks(ExecutorStart_hook_type start, ProcessUtility_hook_type utility,
						object_access_hook_type access)
{
	prev_executor_start = ExecutorStart_hook;
	ExecutorStart_hook = start;
	prev_process_utility = ProcessUtility_hook;
	ProcessUtility_hook = utility;
	prev_object_access = object_access_hook;
	object_access_hook = access;
}

void
mgrepl_hooks_install_not_preloaded(void)
{
	if (mgrepl_not_preloaded_start_session())
		install_statement_hooks(on_executor_start_not_preloaded, on_process_utility_not_preloaded,
								on_object_access_not_preloaded);
}

static void
on_process_utility_in_upgrade(PlannedStmt *pstmt, const char *text, bool read_only_tree,
							  ProcessUtilityContext context, ParamListInfo params,
							  QueryEnvironment *env, DestReceiver *dest, QueryCompletion *qc)
{
	DdlCall		call = {pstmt, text, read_only_tree, context, params, env, dest, qc};

	mgrepl_keys_run(&call.pstmt, run_next_utility, &call);
}

void
mgrepl_hooks_install_for_upgrade(void)
{
	install_statement_hooks(ExecutorStart_hook, on_process_utility_in_upgrade, object_access_hook);
}

void
mgrepl_hooks_install_log(void)
{
	prev_emit_log = emit_log_hook;
	emit_log_hook = on_emit_log;
}

void
mgrepl_hooks_install(ClientAuthentication_hook_type prepare_database)
{
	prepare_client_database = prepare_database;
	all_installed = true;

	prev_shmem_request = shmem_request_hook;
	shmem_request_hook = on_shmem_request;
	prev_shmem_startup = shmem_startup_hook;
	shmem_startup_hook = on_shmem_startup;
	prev_client_authentication = ClientAuthentication_hook;
	ClientAuthentication_hook = on_client_authentication;
	prev_post_parse_analyze = post_parse_analyze_hook;
	post_parse_analyze_hook = on_post_parse_analyze;
	prev_planner = planner_hook;
	planner_hook = on_planner;
	prev_relation_hook = MG_RELATION_HOOK;
	MG_RELATION_HOOK = on_planned_relation;
	prev_create_upper_paths = create_upper_paths_hook;
	create_upper_paths_hook = on_create_upper_paths;
	prev_check_permissions = ExecutorCheckPerms_hook;
	ExecutorCheckPerms_hook = on_check_permissions;
	prev_executor_run = ExecutorRun_hook;
	ExecutorRun_hook = on_executor_run;
	prev_executor_finish = ExecutorFinish_hook;
	ExecutorFinish_hook = on_executor_finish;
	install_statement_hooks(on_executor_start, on_process_utility, on_object_access);
	mgrepl_ddl_next_hook = on_server_utility;
	prev_needs_fmgr = needs_fmgr_hook;
	needs_fmgr_hook = on_needs_fmgr;
	prev_fmgr = fmgr_hook;
	fmgr_hook = on_fmgr;

	mgrepl_guc_report_standby(mgrepl_reads_reports_standby);
}
