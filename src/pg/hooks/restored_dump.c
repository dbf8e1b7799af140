/*
 * pg/hooks/restored_dump.c - see restored_dump.h.
 *
 * Dumps of earlier releases must restore too, so the statements are recognized as pg_dump and
 * pg_dumpall write them.  Those about roles have a form of their own.  Those about objects do not,
 * and are recognized by the session's settings.  The same statement from an administrator thus
 * keeps its meaning: DROP SCHEMA drops the schema, and DROP EXTENSION is refused.
 */
#include "postgres.h"

#include "access/table.h"
#include "catalog/namespace.h"
#include "commands/copy.h"
#include "executor/executor.h"
#include "executor/spi.h"
#include "libpq-fe.h"
#include "libpq/crypt.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parsetree.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "pg/admin/admission.h"
#include "pg/commit/token_table.h"
#include "pg/config/files.h"
#include "pg/ddl/plan/shared.h"
#include "pg/hooks/restored_dump.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/sst/options.h"
#include "pg/util/extension.h"
#include "pg/util/guc.h"
#include "pg/writeset/ready.h"
#include "sst/login.h"
#include "sst/settings.h"


/* The prefix of all records that are stored as settings of MG_ENTRY_ROLE */
#define RECORD_PREFIX		"mgrepl_"

/* mgreplctl hba sets and resets this in one transaction, as a lock.  No dump contains it. */
#define HBA_LOCK_RECORD		"mgrepl_hba.editing"

static bool
is_named(const char *name, const char *wanted)
{
	return name != NULL && strcmp(name, wanted) == 0;
}

static bool
has_prefix(const char *name, const char *prefix)
{
	return name != NULL && strncmp(name, prefix, strlen(prefix)) == 0;
}

/*
 * Returns true if the session has run the SET commands that begin every script of pg_dump and
 * every connection of pg_restore.  The empty search_path is not tested, because users edit it.
 */
static bool
is_restoring(void)
{
	return !check_function_bodies &&
		mgrepl_config_definition("xmloption")->source == PGC_S_SESSION;
}

/* ---- rows ---- */

/* Returns true, with a notice, if the rows of this table are not to be restored. */
static bool
skips_rows(const char *schema, const char *table)
{
	if (is_named(schema, ADMISSION_SCHEMA) && is_named(table, ADMISSION_TABLE) &&
		mgrepl_ddl_is_replicated_here())
	{
		/* A copy of this cluster can have later keys for the members' names. */
		ereport(NOTICE,
				(errmsg("the rows of %s.%s are not restored", schema, table),
				 errdetail("The nodes of this cluster keep their current keys.")));
		return true;
	}
	if (is_named(schema, TOKEN_SCHEMA) && is_named(table, TOKEN_TABLE) &&
		mgrepl_ddl_is_replicated_here())
	{
		/* A restored header row would report the commits after the dump as aborted. */
		ereport(NOTICE,
				(errmsg("the rows of %s.%s are not restored", schema, table),
				 errhint("Call mgrepl.enable_commit_tokens() after the restore.")));
		return true;
	}
	return false;
}

/* Reads and discards the client's data.  This writes nothing, so it needs no privilege. */
static void
discard_copy_data(const CopyStmt *stmt)
{
	Relation	table = table_openrv(stmt->relation, AccessShareLock);
	int			n_columns = RelationGetNumberOfAttributes(table);
	Datum	   *values = palloc(n_columns * sizeof(Datum));
	bool	   *nulls = palloc(n_columns * sizeof(bool));
	ExprContext *context = CreateStandaloneExprContext();
	CopyFromState copy = BeginCopyFrom(NULL, table, NULL, NULL, false, NULL, stmt->attlist,
									   stmt->options);
	MemoryContext caller = MemoryContextSwitchTo(context->ecxt_per_tuple_memory);

	while (NextCopyFrom(copy, context, values, nulls))
	{
		CHECK_FOR_INTERRUPTS();
		ResetExprContext(context);
	}
	MemoryContextSwitchTo(caller);
	EndCopyFrom(copy);
	FreeExprContext(context, true);
	table_close(table, AccessShareLock);
}

static bool
skips_copy(const CopyStmt *stmt)
{
	if (!stmt->is_from || !skips_rows(stmt->relation->schemaname, stmt->relation->relname))
		return false;
	if (stmt->filename == NULL)
		discard_copy_data(stmt);
	return true;
}

void
mgrepl_restored_dump_filter_insert(const ParseState *pstate, Query *query)
{
	Oid			table;

	/* Compare the texts' addresses, because an INSERT inside mgrepl.invite() must run. */
	if (query->commandType != CMD_INSERT || !is_restoring() ||
		pstate->p_sourcetext != debug_query_string)
		return;
	table = rt_fetch(query->resultRelation, query->rtable)->relid;
	if (skips_rows(get_namespace_name(get_rel_namespace(table)), get_rel_name(table)))
		query->jointree->quals = makeBoolConst(false, false);
}

/* ---- objects of the main database ---- */

/* Returns the schema that an object's name specifies, or NULL. */
static const char *
schema_of_object(ObjectType type, Node *object)
{
	List	   *names;

	if (type == OBJECT_SCHEMA)
		return strVal(object);
	if (IsA(object, RangeVar))
		return castNode(RangeVar, object)->schemaname;
	if (type == OBJECT_FUNCTION)
		names = castNode(ObjectWithArgs, object)->objname;
	else if (type == OBJECT_TABLE || type == OBJECT_TRIGGER)
		names = castNode(List, object);
	else
		return NULL;
	return list_length(names) > 1 ? strVal(linitial(names)) : NULL;
}

/* A dump names one object in each statement. */
static const char *
schema_of_only_object(ObjectType type, const List *objects)
{
	return list_length(objects) == 1 ? schema_of_object(type, linitial(objects)) : NULL;
}

/* Returns the schema that a statement concerns, if a dump of mgrepl_admission can contain it. */
static const char *
schema_of_statement(Node *node)
{
	switch (nodeTag(node))
	{
		case T_CreateSchemaStmt:
			return ((CreateSchemaStmt *) node)->schemaname;
		case T_CreateStmt:
			return ((CreateStmt *) node)->relation->schemaname;
		case T_AlterTableStmt:
			return ((AlterTableStmt *) node)->relation->schemaname;
		case T_CreateTrigStmt:
			return ((CreateTrigStmt *) node)->relation->schemaname;
		case T_CreateFunctionStmt:
			{
				List	   *names = ((CreateFunctionStmt *) node)->funcname;

				return list_length(names) > 1 ? strVal(linitial(names)) : NULL;
			}
		case T_TruncateStmt:	/* of pg_restore --jobs */
			return schema_of_only_object(OBJECT_TABLE, ((TruncateStmt *) node)->relations);
		case T_DropStmt:
			return schema_of_only_object(((DropStmt *) node)->removeType,
										 ((DropStmt *) node)->objects);
		case T_GrantStmt:
			if (((GrantStmt *) node)->targtype != ACL_TARGET_OBJECT)
				return NULL;
			return schema_of_only_object(((GrantStmt *) node)->objtype,
										 ((GrantStmt *) node)->objects);
		case T_AlterOwnerStmt:
			return schema_of_object(((AlterOwnerStmt *) node)->objectType,
									((AlterOwnerStmt *) node)->object);
		case T_CommentStmt:
			return schema_of_object(((CommentStmt *) node)->objtype,
									((CommentStmt *) node)->object);
		default:
			return NULL;
	}
}

/* Creates the table as the first invitation would, because the dump's COPY or INSERT needs it. */
static void
create_admission_table(void)
{
	if (OidIsValid(get_namespace_oid(ADMISSION_SCHEMA, true)))
		return;
	if (SPI_connect() != SPI_OK_CONNECT ||
		SPI_execute("SELECT mgrepl.admission_list()", false, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not create table %s.%s", ADMISSION_SCHEMA, ADMISSION_TABLE);
	SPI_finish();
}

/* A cluster without keys does not use the schema, which is then restored like any other. */
static bool
skips_admission_object(Node *statement)
{
	if (!is_named(schema_of_statement(statement), ADMISSION_SCHEMA) ||
		!mgrepl_ddl_is_replicated_here() || pg_atomic_read_u32(&mgrepl_shared->encrypted) == 0)
		return false;
	if (IsA(statement, CreateSchemaStmt))
		create_admission_table();
	ereport(NOTICE,
			(errmsg("skipping a statement of a dump about schema \"%s\"", ADMISSION_SCHEMA),
			 errdetail("The nodes of this cluster keep their current keys.")));
	return true;
}

static bool
skips_extension_drop(const DropStmt *stmt)
{
	if (stmt->removeType != OBJECT_EXTENSION || stmt->behavior == DROP_CASCADE ||
		list_length(stmt->objects) != 1 ||
		!is_named(strVal(linitial(stmt->objects)), OWN_EXTENSION) ||
		!mgrepl_ddl_is_replicated_here())
		return false;

	/* A dump's client_min_messages would hide a notice. */
	ereport(WARNING,
			(errmsg("skipping the removal of extension \"%s\" by a dump", OWN_EXTENSION),
			 errdetail("The main database of a cluster needs the extension.")));
	return true;
}

/* The comment is there already, and would need a superuser. */
static bool
skips_extension_comment(const CommentStmt *stmt)
{
	return stmt->objtype == OBJECT_EXTENSION && is_named(strVal(stmt->object), OWN_EXTENSION) &&
		mgrepl_ddl_is_replicated_here();
}

static bool
skips_object(Node *statement)
{
	if (!is_restoring() || !mgrepl_in_main_database())
		return false;
	return (IsA(statement, DropStmt) && skips_extension_drop((DropStmt *) statement)) ||
		(IsA(statement, CommentStmt) && skips_extension_comment((CommentStmt *) statement)) ||
		skips_admission_object(statement);
}

/* ---- roles ---- */

/* Statements about roles are replicated from every database. */
static bool
are_roles_replicated(void)
{
	return mgrepl_replicate && mgrepl_ddl_server_is_clustered();
}

/* Returns true if state transfers log in as this role, and the role has a password. */
static bool
has_transfer_password(const char *role)
{
	PQconninfoOption *options = PQconninfoParse(mgrepl_sst_options(), NULL);
	bool		is_user = false;
	const char *reason;

	for (const PQconninfoOption *option = options; option != NULL && option->keyword != NULL;
		 option++)
		if (strcmp(option->keyword, "user") == 0)
			is_user = role != NULL && is_named(option->val, role);
	PQconninfoFree(options);
	return is_user && get_role_password(role, &reason) != NULL;
}

/* pg_dumpall specifies all of these for each role. */
static bool
sets_all_attributes(const AlterRoleStmt *stmt)
{
	static const char *const attributes[] = {
		"superuser", "inherit", "createrole", "createdb", "canlogin", "isreplication", "bypassrls"
	};

	for (size_t i = 0; i < lengthof(attributes); i++)
	{
		bool		found = false;
		ListCell   *cell;

		foreach(cell, stmt->options)
			found = found || is_named(lfirst_node(DefElem, cell)->defname, attributes[i]);
		if (!found)
			return false;
	}
	return true;
}

/* The login of a restored invitation would let the holder of its token copy all data. */
static bool
skips_login(const AlterRoleStmt *stmt)
{
	const char *role = stmt->role->rolename;

	if (!sets_all_attributes(stmt) ||
		!(is_named(role, MG_TRANSFER_ROLE) || has_prefix(role, MG_LOGIN_PREFIX) ||
		  has_transfer_password(role)) ||
		!are_roles_replicated())
		return false;
	ereport(WARNING,
			(errmsg("the attributes and the password of role \"%s\" are not restored", role),
			 errdetail("The role is a login for state transfers."),
			 errhint("To change it, run ALTER ROLE with only the attributes that differ.")));
	return true;
}

/* With another password, the role would no longer decrypt the cluster's secret settings. */
static bool
skips_seal_role(const AlterRoleStmt *stmt)
{
	if (!is_named(stmt->role->rolename, MG_SEAL_ROLE) || !sets_all_attributes(stmt) ||
		!are_roles_replicated())
		return false;
	ereport(NOTICE, (errmsg("the password of role \"%s\" is not restored", MG_SEAL_ROLE)));
	return true;
}

/* mgrepl itself writes these records through SPI, so a client's statement comes from a dump. */
static bool
skips_record(const AlterRoleSetStmt *stmt)
{
	const char *name = stmt->setstmt->name;

	if (stmt->role == NULL || !is_named(stmt->role->rolename, MG_ENTRY_ROLE) ||
		stmt->setstmt->kind != VAR_SET_VALUE || !has_prefix(name, RECORD_PREFIX) ||
		is_named(name, HBA_LOCK_RECORD) || !are_roles_replicated())
		return false;
	if (has_prefix(name, MG_ENTRY_PREFIX))
		ereport(WARNING,
				(errmsg("cluster setting \"%s\" is not restored", name + strlen(MG_ENTRY_PREFIX)),
				 errhint("To change it, use mgreplctl config set or mgreplctl hba.")));
	else
		ereport(NOTICE,
				(errmsg("record \"%s\" of role \"%s\" is not restored", name, MG_ENTRY_ROLE)));
	return true;
}

/* pg_dumpall --clean drops all roles, and the password would be lost with this one. */
static void
refuse_drop_of_login(const DropRoleStmt *stmt)
{
	ListCell   *cell;

	foreach(cell, stmt->roles)
	{
		const char *role = lfirst_node(RoleSpec, cell)->rolename;

		if (has_transfer_password(role) && are_roles_replicated())
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_IN_USE),
					 errmsg("cannot drop role \"%s\" because state transfers use it", role),
					 errhint("Name another role in mgrepl.sst_conninfo first.")));
		if (is_named(role, MG_SEAL_ROLE) && are_roles_replicated())
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_IN_USE),
					 errmsg("cannot drop role \"%s\" because it holds the key of the cluster's "
							"secret settings", role),
					 errhint("mgreplctl uninstall removes the role.")));
	}
}

bool
mgrepl_restored_dump_skips(Node *statement)
{
	if (mgrepl_is_applier)
		return false;
	switch (nodeTag(statement))
	{
		case T_CopyStmt:
			return skips_copy((CopyStmt *) statement);
		case T_AlterRoleStmt:
			return skips_login((AlterRoleStmt *) statement) ||
				skips_seal_role((AlterRoleStmt *) statement);
		case T_AlterRoleSetStmt:
			return skips_record((AlterRoleSetStmt *) statement);
		case T_DropRoleStmt:
			refuse_drop_of_login((DropRoleStmt *) statement);
			return false;
		default:
			return skips_object(statement);
	}
}
