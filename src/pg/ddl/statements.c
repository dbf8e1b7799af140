/*
 * pg/ddl/statements.c - the table of utility statement types.
 *
 * pg/ddl/plan/statement_type.h defines the columns, and docs/internals/ddl.md explains how to add
 * a row.  A statement type without a row is refused.  TransactionStmt and NotifyStmt need no row,
 * because pg/hooks/utility.c handles them before it plans anything.
 *
 * Statements with "about_settings" always run, even if a setting keeps the provider from starting.
 */
#include "postgres.h"

#include "nodes/parsenodes.h"

#include "pg/catalog/ddl_tree.h"
#include "pg/ddl/lock.h"
#include "pg/ddl/plan/classify.h"
#include "pg/ddl/plan/named.h"
#include "pg/ddl/plan/noop.h"
#include "pg/ddl/plan/objects.h"
#include "pg/ddl/plan/plan.h"
#include "pg/ddl/plan/statement_type.h"
#include "pg/ddl/prepare.h"
#include "pg/ddl/settings.h"
#include "pg/ddl/statements.h"
#include "pg/util/compat.h"

static const DdlStatementType statement_types[] = {
	/* Session state */
	[T_VariableSetStmt] = {.what = DDL_LOCAL, .about_settings = true},
	[T_VariableShowStmt] = {.what = DDL_LOCAL, .about_settings = true},
	[T_DeclareCursorStmt] = {.what = DDL_LOCAL},
	[T_ClosePortalStmt] = {.what = DDL_LOCAL},
	[T_FetchStmt] = {.what = DDL_LOCAL},
	[T_PrepareStmt] = {.what = DDL_LOCAL},
	[T_ExecuteStmt] = {.what = DDL_LOCAL},
	[T_DeallocateStmt] = {.what = DDL_LOCAL},
	[T_DiscardStmt] = {.what = DDL_LOCAL},
	[T_ConstraintsSetStmt] = {.what = DDL_LOCAL},
	[T_LoadStmt] = {.what = DDL_LOCAL},
	[T_ListenStmt] = {.what = DDL_LOCAL},
	[T_UnlistenStmt] = {.what = DDL_LOCAL},

	/* WAIT concerns this server's own WAL */
	MG_WAIT_STATEMENT_ROW(.what = DDL_LOCAL)

	/* Their statements pass through the hook again, or their rows are captured */
	[T_CallStmt] = {.what = DDL_LOCAL},
	[T_DoStmt] = {.what = DDL_LOCAL},
	[T_CopyStmt] = {.what = DDL_LOCAL},
	[T_ExplainStmt] = {
		.what = DDL_LOCAL,
		.plan = mgrepl_ddl_plan_explain,
	},

	/* Replicated with the transaction's writeset (pg/lock/locks.h) */
	[T_LockStmt] = {.what = DDL_LOCAL},

	/* Physical maintenance */
	[T_VacuumStmt] = {.what = DDL_LOCAL},
	[T_CheckPointStmt] = {.what = DDL_LOCAL},
	[T_AlterTableMoveAllStmt] = {.what = DDL_LOCAL},
	[T_ClusterStmt] = {
		.what = DDL_LOCAL,
		.plan = mgrepl_ddl_plan_cluster,
	},
	[T_ReindexStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_reindex,
		.wait = mgrepl_ddl_wait_reindex,
		.before = mgrepl_ddl_before_reindex,
		.goes_early = true,
	},

	/* These concern the server, not the database */
	[T_AlterSystemStmt] = {.what = DDL_LOCAL, .about_settings = true},
	[T_AlterDatabaseRefreshCollStmt] = {.what = DDL_LOCAL},
	[T_CreateTableSpaceStmt] = {.what = DDL_LOCAL},
	[T_DropTableSpaceStmt] = {.what = DDL_LOCAL},
	[T_AlterTableSpaceOptionsStmt] = {.what = DDL_LOCAL},

	/* A subscription's worker is refused when it writes: a commit has one replication origin */
	[T_CreateSubscriptionStmt] = {.what = DDL_LOCAL},
	[T_AlterSubscriptionStmt] = {.what = DDL_LOCAL},
	[T_DropSubscriptionStmt] = {.what = DDL_LOCAL},

	/* Databases; pg/ddl/plan/databases.c has further steps for the origin and for appliers */
	[T_CreatedbStmt] = {.what = DDL_REPLICATED, .apart = true, .waits_for_no_table = true},
	[T_DropdbStmt] = {
		.what = DDL_REPLICATED,
		.is_noop = mgrepl_ddl_noop_drop_database,
		.apart = true,
		.waits_for_no_table = true,
	},
	[T_AlterDatabaseStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_alter_database,
		.waits_for_no_table = true,
	},
	[T_AlterDatabaseSetStmt] = {
		.what = DDL_REPLICATED,
		.wide = true,
		.waits_for_no_table = true,
		.before = mgrepl_ddl_before_database_set,
	},

	/* Roles and privileges */
	[T_CreateRoleStmt] = {.what = DDL_REPLICATED, .wide = true, .about_roles = true},
	[T_AlterRoleStmt] = {.what = DDL_REPLICATED, .wide = true, .about_roles = true},
	[T_GrantRoleStmt] = {.what = DDL_REPLICATED, .wide = true, .about_roles = true},
	[T_AlterRoleSetStmt] = {
		.what = DDL_REPLICATED,
		.wide = true,
		.about_roles = true,
		.waits_for_no_table = true,
		.before = mgrepl_ddl_before_role_set,
	},
	[T_DropRoleStmt] = {
		.what = DDL_REPLICATED,
		.wide = true,
		.about_roles = true,
		.before = mgrepl_ddl_before_drop_role,
	},
	[T_ReassignOwnedStmt] = {
		.what = DDL_REPLICATED,
		.is_noop = mgrepl_ddl_noop_reassign_owned,
		.everything = true,
		.before = mgrepl_ddl_before_reassign_owned,
	},
	[T_DropOwnedStmt] = {
		.what = DDL_REPLICATED,
		.everything = true,
		.before = mgrepl_ddl_before_drop_owned,
	},
	[T_GrantStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_grant,
		.object_type = offsetof(GrantStmt, objtype),
	},
	[T_AlterDefaultPrivilegesStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_default_privileges,
	},

	/* Schemas, tables and what belongs to a table */
	[T_CreateSchemaStmt] = {
		.what = DDL_REPLICATED,
		.is_noop = mgrepl_ddl_noop_create_schema,
		.plan = mgrepl_ddl_plan_create_schema,
		.inspect_if_replicated = true,
		.before = mgrepl_ddl_before_create_schema,
	},
	[T_CreateStmt] = {
		.what = DDL_REPLICATED,
		.is_noop = mgrepl_ddl_noop_create_table,
		.plan = mgrepl_ddl_plan_create_table,
		.if_not_exists = offsetof(CreateStmt, if_not_exists),
		.wait = mgrepl_ddl_wait_create_table,
		.inspect_if_replicated = true,
		.before = mgrepl_ddl_before_create_table,
		.goes_early = true,
	},
	[T_CreateTableAsStmt] = {
		.what = DDL_REPLICATED,
		.is_noop = mgrepl_ddl_noop_create_table_as,
		.plan = mgrepl_ddl_plan_create_table_as,
		.if_not_exists = offsetof(CreateTableAsStmt, if_not_exists),
		.runs_query = true,
		.before = mgrepl_ddl_before_create_table_as,
		.goes_early = true,
	},
	[T_AlterTableStmt] = {
		.what = DDL_REPLICATED,
		.is_noop = mgrepl_ddl_noop_alter_table,
		.plan = mgrepl_ddl_plan_alter_table,
		.wait = mgrepl_ddl_wait_alter_table,
		.inspect_if_replicated = true,
		.before = mgrepl_ddl_before_alter_table,
		.adds_constraints = true,
		.goes_early = true,
	},
	[T_TruncateStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_truncate,
		.wait = mgrepl_ddl_wait_truncate,
		.before = mgrepl_ddl_before_truncate,
		.goes_early = true,
	},
	[T_IndexStmt] = {
		.what = DDL_REPLICATED,
		.is_noop = mgrepl_ddl_noop_create_index,
		.plan = mgrepl_ddl_plan_create_index,
		.relation = offsetof(IndexStmt, relation),
		.if_not_exists = offsetof(IndexStmt, if_not_exists),
		.wait = mgrepl_ddl_wait_create_index,
		.before = mgrepl_ddl_before_create_index,
		.goes_early = true,
	},
	[T_CreateTrigStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_create_trigger,
		.relation = offsetof(CreateTrigStmt, relation),
		.lock = ShareRowExclusiveLock,
		.goes_early = true,
	},
	[T_CreateStatsStmt] = {
		.what = DDL_REPLICATED,
		.is_noop = mgrepl_ddl_noop_create_statistics,
		.plan = mgrepl_ddl_plan_statistics,
		.wait = mgrepl_ddl_wait_create_statistics,
	},
	[T_AlterStatsStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_object,
		.name = offsetof(AlterStatsStmt, defnames),
		.kind = OBJECT_STATISTIC_EXT,
	},

	/* Rules and policies are wide because their queries name other tables */
	[T_RuleStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_relation,
		.wide = true,
		.relation = offsetof(RuleStmt, relation),
		.lock = AccessExclusiveLock,
	},
	[T_CreatePolicyStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_relation,
		.wide = true,
		.relation = offsetof(CreatePolicyStmt, table),
		.lock = AccessExclusiveLock,
	},
	[T_AlterPolicyStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_relation,
		.wide = true,
		.relation = offsetof(AlterPolicyStmt, table),
		.lock = AccessExclusiveLock,
	},

	/* Views and sequences */
	[T_ViewStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_create_view,
		.wait = mgrepl_ddl_wait_create_view,
	},
	[T_RefreshMatViewStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_refresh,
		.wait = mgrepl_ddl_wait_refresh,
		.runs_query = true,
		.goes_early = true,
	},
	[T_CreateSeqStmt] = {
		.what = DDL_REPLICATED,
		.is_noop = mgrepl_ddl_noop_create_sequence,
		.plan = mgrepl_ddl_plan_create_sequence,
		.wide = true,
		.if_not_exists = offsetof(CreateSeqStmt, if_not_exists),
		.goes_early = true,
	},
	[T_AlterSeqStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_alter_sequence,
		.wait = mgrepl_ddl_wait_alter_sequence,
		.goes_early = true,
	},

	/* Any kind of object */
	[T_DropStmt] = {
		.what = DDL_REPLICATED,
		.is_noop = mgrepl_ddl_noop_drop,
		.plan = mgrepl_ddl_plan_drop,
		.object_type = offsetof(DropStmt, removeType),
		.wait = mgrepl_ddl_wait_drop,
		.before = mgrepl_ddl_before_drop,
		.goes_early = true,
	},
	[T_RenameStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_rename,
		.relation = offsetof(RenameStmt, relation),
		.name = offsetof(RenameStmt, object),
		.object_type = offsetof(RenameStmt, renameType),
		.wait = mgrepl_ddl_wait_rename,
	},
	[T_AlterObjectSchemaStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_set_schema,
		.wide = true,
		.relation = offsetof(AlterObjectSchemaStmt, relation),
		.name = offsetof(AlterObjectSchemaStmt, object),
		.object_type = offsetof(AlterObjectSchemaStmt, objectType),
		.lock = AccessExclusiveLock,
	},
	[T_AlterObjectDependsStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_any_object,
		.wide = true,
		.relation = offsetof(AlterObjectDependsStmt, relation),
		.name = offsetof(AlterObjectDependsStmt, object),
		.object_type = offsetof(AlterObjectDependsStmt, objectType),
	},
	[T_AlterOwnerStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_any_object,
		.relation = offsetof(AlterOwnerStmt, relation),
		.name = offsetof(AlterOwnerStmt, object),
		.object_type = offsetof(AlterOwnerStmt, objectType),
		.lock = AccessExclusiveLock,
	},
	[T_CommentStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_any_object,
		.name = offsetof(CommentStmt, object),
		.object_type = offsetof(CommentStmt, objtype),
		.wait = mgrepl_ddl_wait_comment,
		.before = mgrepl_ddl_before_comment,
		.goes_early = true,
	},
	[T_SecLabelStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_security_label,
		.name = offsetof(SecLabelStmt, object),
		.object_type = offsetof(SecLabelStmt, objtype),
		.wait = mgrepl_ddl_wait_security_label,
		.before = mgrepl_ddl_before_security_label,
	},

	/*
	 * Extensions; a script may do what a restricted operation may not, such as create temporary
	 * tables
	 */
	[T_CreateExtensionStmt] = {
		.what = DDL_REPLICATED,
		.is_noop = mgrepl_ddl_noop_create_extension,
		.plan = mgrepl_ddl_plan_create_extension,
		.loads_library = true,
		.unrestricted = true,
	},
	[T_AlterExtensionStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_alter_extension,
		.everything = true,
		.loads_library = true,
		.unrestricted = true,
	},
	[T_AlterExtensionContentsStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_extension_contents,
		.wide = true,
	},

	/* Data types */
	[T_CompositeTypeStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_new_relation,
		.wide = true,
		.relation = offsetof(CompositeTypeStmt, typevar),
	},
	[T_CreateEnumStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_new_name,
		.name = offsetof(CreateEnumStmt, typeName),
	},
	[T_CreateRangeStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_new_name,
		.name = offsetof(CreateRangeStmt, typeName),
		.inspect_if_local = true,
	},
	[T_CreateDomainStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_new_name,
		.name = offsetof(CreateDomainStmt, domainname),
	},
	[T_AlterEnumStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_type,
		.name = offsetof(AlterEnumStmt, typeName),
	},
	[T_AlterTypeStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_type,
		.name = offsetof(AlterTypeStmt, typeName),
	},
	[T_AlterDomainStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_type,
		.name = offsetof(AlterDomainStmt, typeName),
		.before = mgrepl_ddl_before_alter_domain,
		.after = mgrepl_ddl_after_alter_domain,
		.adds_constraints = true,
	},

	/* Functions, operators and other objects in a schema */
	[T_CreateFunctionStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_create_function,
		.waits_for_no_table = true,
		.loads_library = true,
		.inspect_if_local = true,
		.before = mgrepl_ddl_before_create_function,
	},
	[T_AlterFunctionStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_alter_function,
		.waits_for_no_table = true,
		.before = mgrepl_ddl_before_alter_function,
	},
	[T_DefineStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_define,
		.inspect_if_local = true,
	},
	[T_CreateConversionStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_new_name,
		.name = offsetof(CreateConversionStmt, conversion_name),
	},
	[T_CreateOpClassStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_operator_class,
	},
	[T_CreateOpFamilyStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_new_name,
		.name = offsetof(CreateOpFamilyStmt, opfamilyname),
	},
	[T_AlterOpFamilyStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_alter_operator_family,
	},
	[T_AlterOperatorStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_object,
		.name = offsetof(AlterOperatorStmt, opername),
		.kind = OBJECT_OPERATOR,
	},
	[T_AlterTSDictionaryStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_object,
		.name = offsetof(AlterTSDictionaryStmt, dictname),
		.kind = OBJECT_TSDICTIONARY,
	},
	[T_AlterTSConfigurationStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_object,
		.name = offsetof(AlterTSConfigurationStmt, cfgname),
		.kind = OBJECT_TSCONFIGURATION,
	},
	[T_AlterCollationStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_object,
		.name = offsetof(AlterCollationStmt, collname),
		.kind = OBJECT_COLLATION,
	},

	/* Foreign data */
	[T_CreateFdwStmt] = {.what = DDL_REPLICATED, .wide = true, .foreign_options = true},
	[T_AlterFdwStmt] = {.what = DDL_REPLICATED, .wide = true, .foreign_options = true},
	[T_CreateForeignServerStmt] = {.what = DDL_REPLICATED, .wide = true, .foreign_options = true},
	[T_AlterForeignServerStmt] = {.what = DDL_REPLICATED, .wide = true, .foreign_options = true},
	[T_CreateUserMappingStmt] = {.what = DDL_REPLICATED, .wide = true, .foreign_options = true},
	[T_AlterUserMappingStmt] = {.what = DDL_REPLICATED, .wide = true, .foreign_options = true},
	[T_DropUserMappingStmt] = {.what = DDL_REPLICATED, .wide = true},
	[T_CreateForeignTableStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_create_table,
		.wide = true,
		.foreign_options = true,
	},
	[T_ImportForeignSchemaStmt] = {
		.what = DDL_REPLICATED,
		.plan = mgrepl_ddl_plan_import_schema,
	},

	/* Never about one table, never temporary */
	[T_CreatePLangStmt] = {.what = DDL_REPLICATED, .wide = true},
	[T_CreateCastStmt] = {.what = DDL_REPLICATED, .wide = true},
	[T_CreateTransformStmt] = {.what = DDL_REPLICATED, .wide = true},
	[T_CreateAmStmt] = {.what = DDL_REPLICATED, .wide = true},
	[T_CreateEventTrigStmt] = {.what = DDL_REPLICATED, .wide = true},
	[T_AlterEventTrigStmt] = {.what = DDL_REPLICATED, .wide = true},
	[T_CreatePublicationStmt] = {.what = DDL_REPLICATED, .wide = true},
	[T_AlterPublicationStmt] = {.what = DDL_REPLICATED, .wide = true},
};

const DdlStatementType *
mgrepl_ddl_statement_type(const Node *parsetree)
{
	static const DdlStatementType unknown = {.what = DDL_REFUSED};
	size_t		tag = nodeTag(parsetree);

	/* The gaps in the array are zero, which also means DDL_REFUSED. */
	return tag < lengthof(statement_types) ? &statement_types[tag] : &unknown;
}

void
mgrepl_ddl_make_plan(DdlPlan *plan, Node *parsetree, const char *sql, const char *text)
{
	const DdlStatementType *type = mgrepl_ddl_statement_type(mgrepl_ddl_explained(parsetree));

	mgrepl_ddl_classify(plan, type, parsetree, sql, text);
}
