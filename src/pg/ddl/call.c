/*
 * pg/ddl/call.c - see pg/ddl/call.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/table.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_inherits.h"
#include "commands/dbcommands.h"
#include "commands/event_trigger.h"
#include "commands/extension.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "nodes/parsenodes.h"
#include "parser/analyze.h"
#include "parser/parser.h"
#include "pgstat.h"
#include "storage/latch.h"
#include "storage/proc.h"
#include "storage/lmgr.h"
#include "tcop/dest.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/evtcache.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/resowner.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg/capture/capture.h"
#include "pg/capture/install.h"
#include "pg/capture/stream.h"
#include "pg/catalog/ddl_differ.h"
#include "pg/catalog/ddl_local.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/catalog/ddl_text.h"
#include "pg/catalog/ddl_tree.h"
#include "pg/catalog/row_names.h"
#include "pg/conflict/bfabort.h"
#include "pg/conflict/maintain.h"
#include "pg/conflict/make_way.h"
#include "pg/ddl/call.h"
#include "pg/ddl/concurrent/steps.h"
#include "pg/ddl/constants.h"
#include "pg/ddl/contents.h"
#include "pg/ddl/early.h"
#include "pg/ddl/events.h"
#include "pg/ddl/plan/added.h"
#include "pg/ddl/plan/create_database.h"
#include "pg/ddl/plan/databases.h"
#include "pg/ddl/plan/owned_keys.h"
#include "pg/ddl/plan/plan.h"
#include "pg/ddl/plan/shared.h"
#include "pg/ddl/plan/statement_type.h"
#include "pg/ddl/queue.h"
#include "pg/ddl/reconcile/attach.h"
#include "pg/ddl/reconcile/built_on.h"
#include "pg/ddl/reconcile/changes.h"
#include "pg/ddl/reconcile/digest.h"
#include "pg/ddl/reconcile/grantors.h"
#include "pg/ddl/reconcile/indexes.h"
#include "pg/ddl/reconcile/kept_rows.h"
#include "pg/ddl/reconcile/references.h"
#include "pg/ddl/reconcile/reindex.h"
#include "pg/ddl/reconcile/type_oids.h"
#include "pg/ddl/reconcile/unlogged.h"
#include "pg/ddl/settings.h"
#include "pg/ddl/statements.h"
#include "pg/ddl/uncaptured.h"
#include "pg/lock/serializable.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/node/shmem.h"
#include "pg/nontable/sequence.h"
#include "pg/submit/reservation.h"
#include "pg/util/audit.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/run_as.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/custom_settings.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/ddl_script.h"
#include "pg/writeset/late_rows.h"
#include "pg/writeset/names.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/statement.h"

bool		mgrepl_ddl_maintains_here = false;

ProcessUtility_hook_type mgrepl_ddl_next_hook = NULL;

static void
call_next_hook(void *arg)
{
	const DdlCall *call = arg;

	/* PostgreSQL fires no event triggers for a subcommand. */
	ProcessUtilityContext context = mgrepl_ddl_is_added() ? PROCESS_UTILITY_SUBCOMMAND : call->context;

	if (mgrepl_ddl_next_hook != NULL)
		mgrepl_ddl_next_hook(call->pstmt, call->query_string, call->read_only_tree, context,
				  call->params, call->query_env, call->dest, call->qc);
	else
		standard_ProcessUtility(call->pstmt, call->query_string, call->read_only_tree, context,
								call->params, call->query_env, call->dest, call->qc);
}

static void
call_hook_now(void *arg)
{
	mgrepl_type_oids_call(((const DdlCall *) arg)->pstmt->utilityStmt, call_next_hook, arg);
}

static void
call_hook(const DdlCall *call)
{
	mgrepl_names_lock_to_change(call->pstmt->utilityStmt);
	if (IsA(call->pstmt->utilityStmt, CopyStmt))
		mgrepl_writing_during(call_hook_now, unconstify(DdlCall *, call));
	else
		mgrepl_ddl_with_constants(call->pstmt->utilityStmt, call_hook_now, unconstify(DdlCall *, call));
}

/* An error context callback while VACUUM or its kin runs: what the client should do when it was rolled back. */
static void
hint_at_desync(void *arg)
{
	if (geterrcode() == ERRCODE_QUERY_CANCELED && mgrepl_bfabort_doomed())
		errhint("Other nodes are writing to the table. Use mgreplctl maintain, or run SELECT mgrepl.desync(true) first, so that their writes queue on this node without blocking them. Run SELECT mgrepl.desync(false) after the statement.");
}

/* One statement can take a transaction for each table.  `since`: its first command in the present one. */
static void
before_commit_of_maintenance(XactEvent event, void *since)
{
	if (event != XACT_EVENT_PRE_COMMIT)
		return;
	mgrepl_ddl_restore_invalid(*(CommandId *) since);
	*(CommandId *) since = FirstCommandId;
}

static void
call_maintenance(const DdlCall *call)
{
	ErrorContextCallback hint = {.previous = error_context_stack, .callback = hint_at_desync};
	bool		keeps_invalid = mgrepl_ddl_is_replicated_here();
	bool		outer_maintains = mgrepl_ddl_maintains_here;
	CommandId	since = GetCurrentCommandId(false);

	error_context_stack = &hint;
	mgrepl_ddl_maintains_here = keeps_invalid;
	if (keeps_invalid)
		RegisterXactCallback(before_commit_of_maintenance, &since);
	PG_TRY();
	{
		call_hook(call);
		if (keeps_invalid)
			mgrepl_ddl_restore_invalid(since);
	}
	PG_FINALLY();
	{
		UnregisterXactCallback(before_commit_of_maintenance, &since);
		mgrepl_ddl_maintains_here = outer_maintains;
		mgrepl_maintain_end();
	}
	PG_END_TRY();
	error_context_stack = hint.previous;
}

/* A statement of an extension's script, here or in an applier: values of a type that it changes can be on their way. */
static void
call_of_script(const DdlCall *call)
{
	List	   *held;
	List	   *renamed;

	(void) mgrepl_ddl_reached(call->pstmt->utilityStmt, &held);
	renamed = mgrepl_row_names_changed_by(call->pstmt->utilityStmt, held);
	call_hook(call);
	mgrepl_row_names_lock(renamed);
	mgrepl_ddl_lock_reached(call->pstmt->utilityStmt, held);
}

static void
before_commit_of_build(XactEvent event, void *arg)
{
	if (event != XACT_EVENT_PRE_COMMIT)
		return;
	mgrepl_ddl_refuse_given_up();
	if (mgrepl_ddl_is_replicated_here())
		mgrepl_ddl_refuse_swap_of_invalid();
}

/* An index is built on this node alone, in several transactions, of which the last goes on. */
static void
call_building(const DdlCall *call)
{
	RegisterXactCallback(before_commit_of_build, NULL);
	PG_TRY();
	{
		call_hook(call);
		mgrepl_ddl_refuse_given_up();
	}
	PG_FINALLY();
	{
		UnregisterXactCallback(before_commit_of_build, NULL);
	}
	PG_END_TRY();
}

static bool
builds_concurrently(Node *parsetree)
{
	return (IsA(parsetree, IndexStmt) && ((IndexStmt *) parsetree)->concurrent) || mgrepl_ddl_reindexes_concurrently(parsetree);
}

void
mgrepl_ddl_call(const DdlCall *call)
{
	if (IsA(call->pstmt->utilityStmt, RuleStmt))
		mgrepl_capture_free_for_view((RuleStmt *) call->pstmt->utilityStmt);
	if (call->step)
		mgrepl_ddl_run_step(call->pstmt->utilityStmt, call->query_string);
	else if (mgrepl_maintain_begin(call->pstmt->utilityStmt))
		call_maintenance(call);
	else if (creating_extension && mgrepl_in_database() && mgrepl_clustered())
		call_of_script(call);
	else if (builds_concurrently(call->pstmt->utilityStmt))
		call_building(call);
	else
		call_hook(call);
}

/* The applier's own statements are parts of a query (pg/ddl/run.c).  The origin refuses the same, if it comes to call the function. */
void
mgrepl_ddl_refuse_statement_of_applier(const DdlCall *call)
{
	Node	   *parsetree = call->pstmt->utilityStmt;
	DdlPlan		plan = {0};

	if (call->context == PROCESS_UTILITY_SUBCOMMAND || creating_extension || mgrepl_ddl_inside.looks ||
		(!IsA(parsetree, TruncateStmt) && GetCommandLogLevel(parsetree) != LOGSTMT_DDL))
		return;
	mgrepl_ddl_make_plan(&plan, parsetree, call->query_string, call->query_string);
	if (plan.what != DDL_LOCAL || plan.before != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot execute %s while applying a transaction from another node", CreateCommandName(parsetree)),
				 errdetail("A function issued the statement, which would take effect on this node only."),
				 errhint("Run it before or after the statement that calls the function."),
				 mgrepl_errfinal()));
}

void
mgrepl_ddl_call_with_triggers(const DdlCall *call)
{
	mgrepl_ddl_call(call);
	mgrepl_ddl_install_triggers(call->pstmt->utilityStmt);
}

static bool
may_build_index(Node *parsetree)
{
	ListCell   *lc;

	if (IsA(parsetree, AlterTableStmt))
		foreach(lc, ((AlterTableStmt *) parsetree)->cmds)
		{
			AlterTableCmd *cmd = lfirst_node(AlterTableCmd, lc);

			/* Other nodes take CHECK and foreign keys as valid, and call nothing for them. */
			if (cmd->subtype == AT_AttachPartition ||
				(cmd->subtype == AT_AddConstraint && castNode(Constraint, cmd->def)->contype != CONSTR_CHECK &&
				 castNode(Constraint, cmd->def)->contype != CONSTR_FOREIGN))
				return true;
		}

	/* A new partition has the rows of the default one looked through, by the expressions of the key. */
	return IsA(parsetree, IndexStmt) || (IsA(parsetree, CreateStmt) && ((CreateStmt *) parsetree)->partbound != NULL) ||
		(IsA(parsetree, ReindexStmt) && !mgrepl_ddl_later_step);
}

static void
hint_system_tables(void *arg)
{
	if (geterrcode() == ERRCODE_INSUFFICIENT_PRIVILEGE || geterrcode() == ERRCODE_RESERVED_NAME)
		errhint("Replicated statements run with allow_system_table_mods disabled. Use SET mgrepl.replicate = off to run the statement on this node only.");
}

/* As the other nodes will run it.  The caller puts the setting back. */
static void
call_without_system_tables(const DdlCall *call)
{
	ErrorContextCallback hint = {.previous = error_context_stack, .callback = hint_system_tables};

	error_context_stack = &hint;
	allowSystemTableMods = false;
	mgrepl_ddl_call_with_triggers(call);
	error_context_stack = hint.previous;
}

static void
hint_library_path(void *arg)
{
	if (geterrcode() == ERRCODE_UNDEFINED_FILE)
		errhint("Replicated statements ignore session and role settings of dynamic_library_path. Set it in postgresql.conf on every node instead, or specify the full path of the library. If the setting of the database has changed since this session started, reconnect.");
}

/* Does the catalog say so for all roles in that database, or in any (InvalidOid)?  *is_set: it has some value there. */
static bool
is_stored_path(Oid database, const char *value, bool *is_set)
{
	const char *name = "dynamic_library_path=";
	Relation	catalog = table_open(DbRoleSettingRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	HeapTuple	tuple;
	bool		equal = false;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_db_role_setting row = (Form_pg_db_role_setting) GETSTRUCT(tuple);
		bool		isnull;
		Datum		list = heap_getattr(tuple, Anum_pg_db_role_setting_setconfig, RelationGetDescr(catalog), &isnull);
		Datum	   *entries;
		int			n;

		if (isnull || row->setdatabase != database || OidIsValid(row->setrole))
			continue;
		deconstruct_array(DatumGetArrayTypeP(list), TEXTOID, -1, false, TYPALIGN_INT, &entries, NULL, &n);
		for (int i = 0; i < n; i++)
		{
			const char *entry = TextDatumGetCString(entries[i]);

			if (strncmp(entry, name, strlen(name)) != 0)
				continue;
			*is_set = true;
			equal = strcmp(entry + strlen(name), value) == 0;
		}
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return equal;
}

/* Would a new applier have that value?  A session has the settings that its database had when it began. */
static bool
is_common_path(GucSource source, const char *value)
{
	bool		is_set = false;

	if (source > PGC_S_DATABASE)
		return false;
	return source < PGC_S_GLOBAL || is_stored_path(MyDatabaseId, value, &is_set) || (!is_set && is_stored_path(InvalidOid, value, &is_set));
}

/*
 * Other nodes look for a library where their own setting says, and wait until it is there.  Returns the
 * value with which this session does the same, or NULL if it does anyway.
 */
static const char *
common_library_path(const Node *stmt)
{
	struct config_generic *setting;
	struct config_string *path;

	if (!mgrepl_ddl_statement_type(stmt)->loads_library)
		return NULL;
	setting = MgFindSetting("dynamic_library_path");
	path = MgSettingOfType(string, setting);
	if (is_common_path(setting->source, *path->variable))
		return NULL;
	return is_common_path(setting->reset_source, path->reset_val) ? path->reset_val : path->boot_val;
}

static void
call_as_other_nodes(const DdlCall *call)
{
	ErrorContextCallback hint = {.previous = error_context_stack, .callback = hint_library_path};

	MG_RUN_WITH_SETTINGS(0);
	{
		const char *path = common_library_path(call->pstmt->utilityStmt);

		if (path != NULL)
		{
			mgrepl_run_set("dynamic_library_path", path);
			error_context_stack = &hint;
		}
		if (allowSystemTableMods)
			call_without_system_tables(call);
		else
			mgrepl_ddl_call_with_triggers(call);
		error_context_stack = hint.previous;
	}
	MG_END_RUN();
}

/* What the statement has made is looked at, which tells more than its text. */
static void
require_common_places(Node *parsetree, List *placed, const List *made)
{
	mgrepl_differ_require_places(placed);
	if (IsA(parsetree, CreateStmt) || IsA(parsetree, CreateSchemaStmt))
		mgrepl_differ_require_partitions(made);
	else if (mgrepl_ddl_adds_label(parsetree))
		mgrepl_differ_require_label(mgrepl_ddl_tables_with_enum(parsetree));
}

/* A function that the statement calls can change search_path before the relation is made. */
static bool
is_temporary_by_path(Node *parsetree)
{
	RangeVar   *name = IsA(parsetree, CreateTableAsStmt) ? ((CreateTableAsStmt *) parsetree)->into->rel :
		IsA(parsetree, ViewStmt) ? ((ViewStmt *) parsetree)->view : NULL;

	return name != NULL && name->schemaname == NULL && name->relpersistence != RELPERSISTENCE_TEMP;
}

/*
 * Behind it, by what it has made.  A temporary operator's commutator, a range's multirange and a function's
 * shell type have names of their own, in any schema.  Foreign keys come to partitions by themselves.
 */
static bool
is_looked_at(Node *parsetree, const DdlPlan *plan)
{
	const DdlStatementType *type = mgrepl_ddl_statement_type(parsetree);

	if (plan->what == DDL_REPLICATED)
		return type->inspect_if_replicated;
	return type->inspect_if_local ||
		(plan->n_here > 0 && is_temporary_by_path(mgrepl_ddl_explained(parsetree)));
}

void
mgrepl_ddl_call_planned(const DdlCall *call, const DdlPlan *plan)
{
	bool		system_tables = allowSystemTableMods;
	bool		replicate = mgrepl_replicate;
	bool		expects_local_objects = mgrepl_ddl_expects_local_objects;
	DdlInside outer = mgrepl_ddl_inside;
	const char *travelling = mgrepl_ddl_travelling;
	List	  **outer_made = mgrepl_ddl_made;
	List	   *made = NIL;
	List	   *placed = mgrepl_differ_with_places(plan->held);

	if (plan->what == DDL_REPLICATED && OidIsValid(plan->relid))
		mgrepl_ddl_inside.altered = list_concat(find_all_inheritors(plan->relid, NoLock, NULL), plan->reached);
	if (IsA(call->pstmt->utilityStmt, TruncateStmt) && ((TruncateStmt *) call->pstmt->utilityStmt)->restart_seqs)
		mgrepl_ddl_inside.restarted = list_concat(mgrepl_sequence_note_restarted(mgrepl_ddl_truncated((TruncateStmt *) call->pstmt->utilityStmt)), outer.restarted);
	if (plan->script)
		mgrepl_ddl_script_watch_triggers();
	mgrepl_ddl_inside.definition = GetCommandLogLevel(call->pstmt->utilityStmt) == LOGSTMT_DDL;
	mgrepl_ddl_made = is_looked_at(call->pstmt->utilityStmt, plan) ? &made : NULL;
	mgrepl_ddl_inside.script |= plan->script;
	mgrepl_ddl_inside.travels = plan->what == DDL_REPLICATED;
	mgrepl_ddl_inside.empties = plan->empties_here ? plan : NULL;
	mgrepl_ddl_inside.sorts = plan->what == DDL_LOCAL && IsA(call->pstmt->utilityStmt, ClusterStmt);
	mgrepl_ddl_inside.import = plan->contents == DDL_CONTENTS_IMPORTED;
	mgrepl_ddl_expects_local_objects = plan->what == DDL_LOCAL && plan->n_here > 0;
	if (plan->mute)
		mgrepl_replicate = false;
	mgrepl_ddl_inside.everywhere = plan->what == DDL_REPLICATED &&
		(plan->contents == DDL_CONTENTS_NONE || plan->contents == DDL_CONTENTS_ALTERED) &&
		!IsA(call->pstmt->utilityStmt, TruncateStmt);	/* it calls triggers only, which do not fire there */
	mgrepl_ddl_inside.index = mgrepl_ddl_inside.everywhere && plan->contents == DDL_CONTENTS_NONE && may_build_index(call->pstmt->utilityStmt);
	mgrepl_ddl_travelling = mgrepl_ddl_inside.everywhere ? call->query_string : NULL;
	PG_TRY();
	{
		List	   *locked = plan->what == DDL_REPLICATED ? mgrepl_ddl_order_indexes(call->pstmt->utilityStmt) : NIL;

		if (plan->what == DDL_REPLICATED)
			call_as_other_nodes(call);
		else
			mgrepl_ddl_call_with_triggers(call);
		if (plan->what == DDL_REPLICATED)
		{
			mgrepl_ddl_unlock_indexes(locked);
			mgrepl_ddl_script_has_run(call->pstmt->utilityStmt);
			mgrepl_ddl_settle_attached(call->pstmt->utilityStmt);
			require_common_places(call->pstmt->utilityStmt, placed, made);
			mgrepl_ddl_require_common_references(CreateCommandName(call->pstmt->utilityStmt), made);
		}
		else
			mgrepl_ddl_require_nothing_beside(CreateCommandName(call->pstmt->utilityStmt), made);
	}
	PG_FINALLY();
	{
		mgrepl_ddl_inside = outer;
		mgrepl_ddl_travelling = travelling;
		mgrepl_ddl_made = outer_made;
		mgrepl_ddl_expects_local_objects = expects_local_objects;
		allowSystemTableMods = system_tables;
		mgrepl_replicate = replicate;
	}
	PG_END_TRY();
}

/* What was said, or nearly so, has the meaning that it had here. */
static void
capture_said(const DdlCall *call, const char *sql)
{
	mgrepl_grantors_capture(call->pstmt->utilityStmt);
	MG_RUN_WITH_SETTINGS(0);
	{
		MG_RUN_ASSIGN_STRINGS(call->strings);
		mgrepl_capture_statement(sql);
	}
	MG_END_RUN();
}

/* Before a statement of a function that the query calls, which may be about the table; at the latest behind the query. */
static void
capture_filled(DdlFilled *table)
{
	if (table == NULL)
		return;
	capture_filled(table->outer);
	CommandCounterIncrement();

	/* A parameter's function runs before the table is made.  It may have made one of that name, and rolled that back. */
	if (!OidIsValid(table->relid) || get_rel_name(table->relid) == NULL)
		table->relid = get_relname_relid(table->name->relname, get_namespace_oid(table->name->schemaname, false));
	if (!OidIsValid(table->relid) || !table->is_told || TransactionIdIsCurrentTransactionId(table->told_by))
		return;
	mgrepl_ddl_capture_created_table(table->relid);
	table->told_by = GetCurrentTransactionId();
}

/* It computes rows here, and they travel. */
static void
call_for_rows(const DdlCall *call, const DdlPlan *plan, const char *sql)
{
	Node	   *parsetree = mgrepl_ddl_explained(call->pstmt->utilityStmt);
	RefreshMatViewStmt *refresh = IsA(parsetree, RefreshMatViewStmt) ? (RefreshMatViewStmt *) parsetree : NULL;
	RangeVar   *name = refresh != NULL ? refresh->relation : IsA(parsetree, CreateStmt) ? ((CreateStmt *) parsetree)->relation :
		IsA(parsetree, CreateTableAsStmt) ? ((CreateTableAsStmt *) parsetree)->into->rel : NULL;
	char	   *schema = name != NULL ? name->schemaname : NULL;
	DdlFilled	table = {name, InvalidOid, plan->contents == DDL_CONTENTS_TABLE, InvalidTransactionId, mgrepl_ddl_filled};
	CommandId	since = InvalidCommandId;

	if (refresh != NULL && refresh->concurrent)
	{
		CommandCounterIncrement();
		since = GetCurrentCommandId(false);
	}
	if (plan->contents == DDL_CONTENTS_MATVIEW)
		capture_said(call, sql);
	if (name != NULL && schema == NULL)	/* its query may change search_path */
		name->schemaname = get_namespace_name(refresh != NULL ? get_rel_namespace(RangeVarGetRelid(name, NoLock, false)) : RangeVarGetCreationNamespace(name));
	if (name != NULL)
		mgrepl_ddl_filled = &table;
	PG_TRY();
	{
		mgrepl_ddl_call_planned(call, plan);
		capture_filled(mgrepl_ddl_filled);
		if (name != NULL && !OidIsValid(table.relid))
			elog(ERROR, "mgrepl: could not find the table created by the query");
		if (table.is_told)
			(void) mgrepl_capture_install(table.relid);	/* it may have another name by now */
		if (plan->contents == DDL_CONTENTS_MATVIEW && IsA(parsetree, CreateTableAsStmt))
			mgrepl_ddl_columns_as_parsed(table.relid, ((CreateTableAsStmt *) parsetree)->into);
		if (refresh != NULL || (IsA(parsetree, CreateTableAsStmt) && !((CreateTableAsStmt *) parsetree)->into->skipData))
			mgrepl_ddl_capture_contents(table.relid, since);
	}
	PG_FINALLY();
	{
		mgrepl_ddl_filled = table.outer;
		if (name != NULL)
			name->schemaname = schema;	/* a function keeps what it has parsed */
	}
	PG_END_TRY();
}

/*
 * Runs ALTER TABLE with DDL_CONTENTS_ALTERED, and returns true if the rows must follow.  Only the
 * execution shows whether PostgreSQL rewrites the tables.  If it does not, the events that empty
 * them are withdrawn, unless a function of the statement has captured something after them.
 */
static bool
call_for_altered(const DdlCall *call, const DdlPlan *plan, const char *sql, const List *tables)
{
	const AlterTableStmt *stmt = castNode(AlterTableStmt, call->pstmt->utilityStmt);
	MgPosition	start;
	MgPosition	end;

	mgrepl_capture_prepare();
	start = mgrepl_open.at;
	mgrepl_ddl_capture_contents_begin(tables);
	capture_said(call, sql);
	end = mgrepl_open.at;
	mgrepl_ddl_call_planned(call, plan);
	CommandCounterIncrement();
	if (tables == NIL || mgrepl_open.at.bytes != end.bytes ||
		mgrepl_open.at.n_touched != end.n_touched || !mgrepl_kept_rows_suffice(stmt))
		return true;
	mgrepl_capture_withdraw_events(&start);
	mgrepl_kept_rows_capture(stmt, plan->relid);
	capture_said(call, sql);
	return false;
}

/* CREATE DATABASE */
static void
call_for_create(const DdlCall *call, const DdlPlan *plan)
{
	DdlCall		replicated = *call;

	PreventInTransactionBlock(call->context == PROCESS_UTILITY_TOPLEVEL, "CREATE DATABASE");
	replicated.pstmt = mgrepl_database_begin_create(call->pstmt);
	if (replicated.pstmt != NULL)
	{
		mgrepl_ddl_call_planned(&replicated, plan);
		mgrepl_capture_statement(mgrepl_database_finish_create(replicated.pstmt));
		return;
	}
	mgrepl_make_way_note_local();	/* files, which no writeset holds */
	mgrepl_ddl_call_planned(call, plan);
	mgrepl_capture_statement(mgrepl_database_created((CreatedbStmt *) call->pstmt->utilityStmt));
}

/*
 * DROP DATABASE.  PostgreSQL would remove the files before the cluster has decided.  So it is
 * asked when the name is free already: it looks at the options, and other hooks hear of it.
 */
static void
call_for_drop(const DdlCall *call, const DdlPlan *plan, const char *sql)
{
	DdlCall		rest = *call;

	capture_said(call, sql);
	PreventInTransactionBlock(call->context == PROCESS_UTILITY_TOPLEVEL, "DROP DATABASE");
	if (!mgrepl_database_close((DropdbStmt *) call->pstmt->utilityStmt))
	{
		mgrepl_ddl_call_planned(call, plan);
		return;
	}
	rest.pstmt = copyObject(call->pstmt);
	((DropdbStmt *) rest.pstmt->utilityStmt)->missing_ok = true;
	MG_RUN_WITH_SETTINGS(0);
	{
		mgrepl_run_set("client_min_messages", "warning");
		mgrepl_ddl_call_planned(&rest, plan);
	}
	MG_END_RUN();
}

static void
capture_stored_settings(Node *parsetree)
{
	char	   *sql = mgrepl_ddl_stored_settings(parsetree);

	if (sql != NULL)
		mgrepl_capture_statement(sql);
}

static Oid
altered_by(Node *parsetree)
{
	return IsA(parsetree, AlterTableStmt) ? RangeVarGetRelid(((AlterTableStmt *) parsetree)->relation, NoLock, true) : InvalidOid;
}

/*
 * What it has made or altered is looked up again behind it, here and by the parts of the statement on other
 * nodes.  These may not call the function, and read the rest of the statement under the settings with which
 * it has begun.  Scripts and triggers of TRUNCATE may set what they like.
 */
static void
require_same_meaning(Node *parsetree, const DdlPlan *plan, const char *environment, Oid relid)
{
	if (!plan->script && !IsA(parsetree, TruncateStmt) &&
		(strcmp(environment, mgrepl_statement_environment()) != 0 || (OidIsValid(relid) && altered_by(parsetree) != relid)))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a function changed search_path, another setting, the role, or the resolution of the table name during %s",
						CreateCommandName(parsetree)),
				 errdetail("Names and constants in the statement could be resolved differently on other nodes."),
				 errhint("Use a SET clause on the function, so that the setting is restored when the function exits.")));
}

/*
 * Other nodes look for what the roles own at the statement's place in the order.  A session of this
 * node that makes a large object meanwhile takes no turn, but it has this lock in the weakest mode.
 * The objects that such sessions have committed since the plan was made need their keys, too.
 */
static void
hold_owners(Node *parsetree, const DdlPlan *plan)
{
	DdlPlan		late = {0};
	ListCell   *lc;

	foreach(lc, mgrepl_ddl_former_owners(parsetree))
	{
		RoleSpec   *spec = lfirst_node(RoleSpec, lc);
		Oid			role = spec->roletype != ROLESPEC_PUBLIC ? get_rolespec_oid(spec, true) : InvalidOid;

		if (OidIsValid(role) && has_privs_of_role(GetUserId(), role))
			LockSharedObject(AuthIdRelationId, role, 0, AccessExclusiveLock);
	}
	if (plan->everything)
		return;
	if (!mgrepl_ddl_take_owned_large_objects(&late, parsetree))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("could not serialize access: a role has concurrently created large objects"),
				 errhint("Retry the transaction."),
				 mgrepl_errfinal()));
	for (uint32 i = 0; i < late.n_keys; i++)
		mgrepl_capture_key(late.keys[i]);
	if (late.n_keys > 0)
		mgrepl_reservation_make(late.keys, late.n_keys, true);
}

static bool
reads_transition_table(Node *node, void *context)
{
	if (node == NULL)
		return false;
	if (IsA(node, RangeTblEntry))
		return ((RangeTblEntry *) node)->rtekind == RTE_NAMEDTUPLESTORE;
	if (IsA(node, Query))
		return query_tree_walker((Query *) node, reads_transition_table, context, QTW_EXAMINE_RTES_BEFORE);
	return expression_tree_walker(node, reads_transition_table, context);
}

/*
 * PostgreSQL analyzes the query of a materialized view before any hook hears of the statement, and a
 * function keeps what came of that.  Other nodes read the text at its place in the order: names may
 * mean other functions by then, and constants other values.  So it is read again here, too.
 */
static DdlCall
with_present_meaning(const DdlCall *given, const char *sql)
{
	Node	   *parsetree = mgrepl_ddl_explained(given->pstmt->utilityStmt);
	DdlCall		call = *given;

	if (!IsA(parsetree, CreateTableAsStmt) || ((CreateTableAsStmt *) parsetree)->objtype != OBJECT_MATVIEW)
		return call;
	call.pstmt = copyObject(given->pstmt);
	MG_RUN_WITH_SETTINGS(0);
	{
		MG_RUN_ASSIGN(client_min_messages, ERROR);	/* what the parser has to say has been said */
		MG_RUN_ASSIGN(mgrepl_ddl_travelling, sql);
		call.pstmt->utilityStmt = parse_analyze_fixedparams(linitial_node(RawStmt, raw_parser(sql, RAW_PARSE_DEFAULT)), sql, NULL, 0, call.query_env)->utilityStmt;
	}
	MG_END_RUN();
	if (call.query_env != NULL && reads_transition_table(((CreateTableAsStmt *) mgrepl_ddl_explained(call.pstmt->utilityStmt))->query, NULL))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a materialized view over a transition table cannot be replicated"),
				 errdetail("The definition is not valid outside the trigger, so the view could not be refreshed or dumped."),
				 errhint("Use CREATE TABLE AS.")));
	return call;
}

static void
capture_keys(const DdlPlan *plan)
{
	ListCell   *lc;

	for (uint32 i = 0; i < plan->n_keys; i++)
		mgrepl_capture_key(plan->keys[i]);
	foreach(lc, plan->implied)
		mgrepl_capture_key(*(mg_key *) lfirst(lc));
}

/* Triggers of ddl_command_start can change what the plan has looked at: a default, a function, search_path. */
static const DdlPlan *
plan_behind_triggers(Node *parsetree, const DdlPlan *before)
{
	DdlPlan    *plan;

	if (EventCacheLookup(EVT_DDLCommandStart) == NIL)
		return before;
	CommandCounterIncrement();
	plan = palloc0(sizeof(DdlPlan));
	mgrepl_ddl_make_plan(plan, parsetree, before->sql, before->text);
	if (plan->what != before->what)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("%s cannot be replicated", CreateCommandName(parsetree)),
				 errdetail("An event trigger changed which objects the statement refers to."),
				 errhint("Make that change before the statement.")));
	if (plan->what == DDL_REPLICATED)
		capture_keys(before);
	return plan;
}

/*
 * Event triggers are fired here, as ProcessUtilitySlow would, so that the plan can be made again behind the
 * first ones.  PostgreSQL takes CONCURRENTLY only in a statement that is no part of another.
 */
void
mgrepl_ddl_call_local(const DdlCall *call, const DdlPlan *plan)
{
	Node	   *parsetree = call->pstmt->utilityStmt;
	DdlCall		part = *call;
	bool		cleanup;

	if (plan->n_here == 0 || !mgrepl_ddl_fires_event_triggers(parsetree) || mgrepl_ddl_is_concurrent(parsetree) ||
		XactReadOnly || IsInParallelMode() || EventCacheLookup(EVT_DDLCommandStart) == NIL)
	{
		mgrepl_ddl_call_planned(call, plan);
		return;
	}
	part.context = PROCESS_UTILITY_SUBCOMMAND;
	cleanup = EventTriggerBeginCompleteQuery();
	PG_TRY();
	{
		EventTriggerDDLCommandStart(parsetree);
		mgrepl_ddl_call_planned(&part, plan_behind_triggers(parsetree, plan));
		EventTriggerSQLDrop(parsetree);
		EventTriggerDDLCommandEnd(parsetree);
	}
	PG_FINALLY();
	{
		if (cleanup)
			EventTriggerEndCompleteQuery();
	}
	PG_END_TRY();
}

/* Other nodes receive the rows that the query or the triggers of these statements produce. */
static bool
runs_code_only_here(Node *parsetree)
{
	return IsA(mgrepl_ddl_explained(parsetree), CreateTableAsStmt) || IsA(parsetree, TruncateStmt);
}

/*
 * What event triggers change is captured as rows: those of ddl_command_start come
 * before the statement, those of the others behind it.  So they are fired here
 * around it, as ProcessUtilitySlow would, and it runs as a part of the whole.
 */
void
mgrepl_ddl_call_and_capture(const DdlCall *call, const DdlPlan *planned, const char *sql)
{
	Node	   *parsetree = call->pstmt->utilityStmt;
	bool		fires = mgrepl_ddl_fires_event_triggers(parsetree);
	bool		begins = !mgrepl_ddl_later_step;
	bool		ends = !call->step || mgrepl_ddl_is_last_step(parsetree);
	bool		cleanup = fires && EventTriggerBeginCompleteQuery();
	DdlCall		part = *call;
	MgTouched  *touched = palloc(sizeof(MgTouched));
	MgTypeOids	outer_oids = mgrepl_type_oids_save();
	List	   *altered = NIL;
	List	   *emptied = IsA(parsetree, TruncateStmt) ? mgrepl_ddl_truncated((TruncateStmt *) parsetree) : NIL;
	bool		is_nested;

	if (fires)
		part.context = PROCESS_UTILITY_SUBCOMMAND;
	mgrepl_custom_settings_begin();
	is_nested = mgrepl_stream_enter_statement(mgrepl_ddl_may_go_early(call, planned));
	PG_TRY();
	{
		const DdlPlan *plan = planned;

		capture_filled(mgrepl_ddl_filled);
		if (fires && begins)
		{
			EventTriggerDDLCommandStart(parsetree);
			plan = plan_behind_triggers(parsetree, planned);
			if (!mgrepl_ddl_may_go_early(call, plan))
				mgrepl_stream_halt();
		}
		if (!runs_code_only_here(parsetree))
			mgrepl_custom_settings_watch(); /* after the event triggers, which also fire only here */
		part = with_present_meaning(&part, sql);
		mgrepl_sequence_settle_for(parsetree, mgrepl_ddl_inside.restarted);
		mgrepl_database_hold(parsetree);
		mgrepl_type_oids_begin();
		mgrepl_digest_begin(touched);
		if (mgrepl_ddl_sets_password(parsetree))
		{
			/* The verifier travels, not the password, which would get another salt on each node. */
			mgrepl_ddl_call_planned(&part, plan);
			capture_said(call, mgrepl_ddl_with_verifier(parsetree, sql, call->pstmt->stmt_location, call->strings));
		}
		else if (IsA(parsetree, CreatedbStmt))
			call_for_create(&part, plan);
		else if (IsA(parsetree, DropdbStmt))
			call_for_drop(&part, plan, sql);
		else if (plan->contents != DDL_CONTENTS_NONE && plan->contents != DDL_CONTENTS_ALTERED)
			call_for_rows(&part, plan, sql);
		else
		{
			char	   *environment =
				mgrepl_ddl_sets_flags(parsetree) ? NULL : mgrepl_statement_environment();
			Oid			named = altered_by(parsetree);
			Oid			logged = mgrepl_ddl_becomes_logged(parsetree);
			const char *said;
			bool		sends_altered = false;

			if (plan->contents == DDL_CONTENTS_ALTERED)
				altered = mgrepl_ddl_lock_altered((AlterTableStmt *) parsetree);
			mgrepl_ddl_require_constraints_seen(parsetree);
			mgrepl_row_names_lock_before(parsetree, plan->renamed);
			hold_owners(parsetree, plan);
			if (IsA(parsetree, ReindexStmt) && ((ReindexStmt *) parsetree)->kind == REINDEX_OBJECT_TABLE)
				mgrepl_make_way_note_local();	/* not all of its indexes travel */
			if (plan->script)
				mgrepl_ddl_script_begins();	/* not at the statement of a trigger that the script fires */
			mgrepl_ddl_capture_built_on(parsetree);
			said = plan->travels != NULL ? plan->travels :
				mgrepl_ddl_with_index_schemas(parsetree, sql, call->pstmt->stmt_location);
			if (plan->contents == DDL_CONTENTS_ALTERED)
				sends_altered = call_for_altered(&part, plan, said, altered);
			else
			{
				capture_said(call, said);
				mgrepl_capture_truncate_begins(emptied);
				mgrepl_ddl_call_planned(&part, plan);
			}
			if (environment != NULL)
				require_same_meaning(parsetree, plan, environment, named);
			mgrepl_changes_note_statement(parsetree);
			mgrepl_grantors_check_revoked(parsetree);
			mgrepl_capture_truncated(emptied);
			if (IsA(parsetree, TruncateStmt))
				mgrepl_serializable_truncated();
			capture_stored_settings(parsetree);
			if (OidIsValid(logged))
				mgrepl_ddl_require_referenced_rows(logged);

			/* Entries of indexes travel by name: other nodes need this node's names before the rows. */
			touched->rows_travel = sends_altered || plan->script;
			if (touched->rows_travel)
				mgrepl_digest_capture(touched);
			if (sends_altered)
				mgrepl_ddl_capture_altered(plan->relid, altered);
			else if (IsA(parsetree, CreateExtensionStmt) || IsA(parsetree, AlterExtensionStmt))
				mgrepl_ddl_capture_scripted();
			if (IsA(parsetree, AlterTableStmt) && !mgrepl_ddl_sets_flags(parsetree))
				mgrepl_sequence_note_altered(((AlterTableStmt *) parsetree)->relation);
			mgrepl_row_names_lock(plan->renamed);
			mgrepl_ddl_lock_reached(parsetree, plan->held);
		}
		mgrepl_custom_settings_fill_blanks();
		mgrepl_digest_capture(touched);
		mgrepl_type_oids_capture();
		capture_keys(plan);
		mgrepl_ddl_cover_names(planned, parsetree);
		if (fires && ends)
		{
			EventTriggerSQLDrop(parsetree);
			EventTriggerDDLCommandEnd(parsetree);
		}
	}
	PG_FINALLY();
	{
		mgrepl_stream_leave_statement(is_nested);
		mgrepl_custom_settings_end();
		mgrepl_type_oids_restore(outer_oids);
		mgrepl_digest_end(touched);
		if (cleanup)
			EventTriggerEndCompleteQuery();
	}
	PG_END_TRY();
}

/* Inlined, it makes gcc -O1 warn of a variable of PG_TRY. */
static pg_noinline void
set_inside(const DdlInside *inside, bool replicate, bool of_extension)
{
	mgrepl_ddl_inside = *inside;
	mgrepl_replicate = replicate;
	creating_extension = of_extension;
}

/*
 * pgaudit ignores an extension's script because of creating_extension.  Without that flag, it would
 * log the whole script once for each of its statements.
 */
static void
fire_unaudited(void (*triggers) (Node *parsetree), Node *parsetree)
{
	MG_RUN_WITH_SETTINGS(0);
	{
		mgrepl_audit_omit();
		triggers(parsetree);
	}
	MG_END_RUN();
}

/* What event triggers do at a part of a statement is no part of it: it is done on this node only, and travels. */
static void
fire_outside(void (*triggers) (Node *parsetree), Node *parsetree)
{
	DdlInside	outer = mgrepl_ddl_inside;
	bool		replicate = mgrepl_replicate;
	bool		of_extension = creating_extension;

	set_inside(&(DdlInside) {.trigger = true}, true, false);
	PG_TRY();
	{
		if (of_extension)
			fire_unaudited(triggers, parsetree);
		else
			triggers(parsetree);
	}
	PG_FINALLY();
	{
		set_inside(&outer, replicate, of_extension);
	}
	PG_END_TRY();
}

/* A statement of an extension's script, for example. */
void
mgrepl_ddl_call_in_script(const DdlCall *call)
{
	Node	   *parsetree = call->pstmt->utilityStmt;
	bool		cleanup = EventTriggerBeginCompleteQuery();
	DdlCall		part = *call;

	part.context = PROCESS_UTILITY_SUBCOMMAND;
	PG_TRY();
	{
		fire_outside(EventTriggerDDLCommandStart, parsetree);
		mgrepl_ddl_call(&part);
		mgrepl_ddl_script_has_run(parsetree);
		fire_outside(EventTriggerSQLDrop, parsetree);
		fire_outside(EventTriggerDDLCommandEnd, parsetree);
	}
	PG_FINALLY();
	{
		if (cleanup)
			EventTriggerEndCompleteQuery();
	}
	PG_END_TRY();
}
