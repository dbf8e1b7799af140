/*
 * pg/catalog/ddl_withdraws.c - see ddl_withdraws.h.
 */
#include "postgres.h"

#include "nodes/parsenodes.h"

#include "pg/catalog/ddl_withdraws.h"
#include "pg/util/compat.h"

static bool
has_command(const AlterTableStmt *stmt, AlterTableType type)
{
	ListCell   *cell;

	foreach(cell, stmt->cmds)
		if (lfirst_node(AlterTableCmd, cell)->subtype == type)
			return true;
	return false;
}

static bool
has_option(const List *options, const char *name)
{
	ListCell   *cell;

	foreach(cell, options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, name) == 0)
			return true;
	return false;
}

/* ALTER TABLE can also set the options of a view. */
static bool
restricts_relation(const AlterTableStmt *stmt)
{
	ListCell   *cell;

	foreach(cell, stmt->cmds)
	{
		const AlterTableCmd *cmd = lfirst_node(AlterTableCmd, cell);

		if ((cmd->subtype == AT_SetRelOptions || cmd->subtype == AT_ResetRelOptions) &&
			(has_option((List *) cmd->def, "security_invoker") ||
			 has_option((List *) cmd->def, "security_barrier") ||
			 has_option((List *) cmd->def, "check_option")))
			return true;
	}
	return has_command(stmt, AT_ChangeOwner) || has_command(stmt, AT_EnableRowSecurity) ||
		has_command(stmt, AT_ForceRowSecurity);
}

/* A replaced view or function can run with other privileges, or decide a policy. */
bool
mgrepl_ddl_withdraws_privileges(const Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_GrantStmt:
			return !((const GrantStmt *) stmt)->is_grant;
		case T_GrantRoleStmt:
			return MgMayWeakenMembership((const GrantRoleStmt *) stmt);
		case T_AlterTableStmt:
			return restricts_relation((const AlterTableStmt *) stmt);
		case T_DropStmt:
			return ((const DropStmt *) stmt)->removeType == OBJECT_POLICY;
		case T_AlterFunctionStmt:
			return has_option(((const AlterFunctionStmt *) stmt)->actions, "security") ||
				has_option(((const AlterFunctionStmt *) stmt)->actions, "leakproof");
		case T_CreateFunctionStmt:
			return ((const CreateFunctionStmt *) stmt)->replace;
		case T_ViewStmt:
			return ((const ViewStmt *) stmt)->replace;
		case T_AlterOwnerStmt:
		case T_AlterPolicyStmt:
		case T_AlterRoleStmt:
		case T_AlterUserMappingStmt:
		case T_CreatePolicyStmt:
		case T_DropOwnedStmt:
		case T_DropRoleStmt:
		case T_DropUserMappingStmt:
		case T_ReassignOwnedStmt:
			return true;
		default:
			return false;
	}
}

/* PostgreSQL changes the sequence of an identity column by a nested ALTER SEQUENCE. */
bool
mgrepl_ddl_withdraws_values(const Node *stmt)
{
	if (IsA(stmt, TruncateStmt))
		return ((const TruncateStmt *) stmt)->restart_seqs;
	if (IsA(stmt, AlterSeqStmt))
	{
		const List *options = ((const AlterSeqStmt *) stmt)->options;

		return list_length(options) > (has_option(options, "owned_by") ? 1 : 0);
	}
	return false;
}
