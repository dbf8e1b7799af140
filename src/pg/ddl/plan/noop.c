/*
 * pg/ddl/plan/noop.c - recognizes statements that have nothing to do.
 */
#include "postgres.h"

#include "catalog/catalog.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "commands/extension.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"

#include "pg/catalog/ddl_local.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/ddl/plan/noop.h"

static bool
is_there(RangeVar *rv)
{
	return OidIsValid(get_relname_relid(rv->relname, RangeVarGetCreationNamespace(rv)));
}

bool
mgrepl_ddl_noop_drop(Node *parsetree)
{
	DropStmt   *stmt = castNode(DropStmt, parsetree);

	return stmt->missing_ok && mgrepl_ddl_objects_of(parsetree) == NIL;
}

bool
mgrepl_ddl_noop_drop_database(Node *parsetree)
{
	DropdbStmt *stmt = castNode(DropdbStmt, parsetree);

	return stmt->missing_ok && !OidIsValid(get_database_oid(stmt->dbname, true));
}

bool
mgrepl_ddl_noop_alter_table(Node *parsetree)
{
	AlterTableStmt *stmt = castNode(AlterTableStmt, parsetree);

	return stmt->missing_ok && mgrepl_ddl_objects_of(parsetree) == NIL;
}

bool
mgrepl_ddl_noop_create_table(Node *parsetree)
{
	CreateStmt *stmt = castNode(CreateStmt, parsetree);

	return stmt->if_not_exists && is_there(stmt->relation);
}

bool
mgrepl_ddl_noop_create_table_as(Node *parsetree)
{
	CreateTableAsStmt *stmt = castNode(CreateTableAsStmt, parsetree);

	return stmt->if_not_exists && is_there(stmt->into->rel);
}

bool
mgrepl_ddl_noop_create_sequence(Node *parsetree)
{
	CreateSeqStmt *stmt = castNode(CreateSeqStmt, parsetree);

	return stmt->if_not_exists && is_there(stmt->sequence);
}

bool
mgrepl_ddl_noop_create_statistics(Node *parsetree)
{
	CreateStatsStmt *stmt = castNode(CreateStatsStmt, parsetree);

	return stmt->if_not_exists && mgrepl_ddl_is_name_of_temporary_statistics(stmt->defnames);
}

bool
mgrepl_ddl_noop_create_schema(Node *parsetree)
{
	CreateSchemaStmt *stmt = castNode(CreateSchemaStmt, parsetree);

	return stmt->if_not_exists && stmt->schemaname != NULL &&
		OidIsValid(get_namespace_oid(stmt->schemaname, true));
}

bool
mgrepl_ddl_noop_create_extension(Node *parsetree)
{
	CreateExtensionStmt *stmt = castNode(CreateExtensionStmt, parsetree);

	return stmt->if_not_exists && OidIsValid(get_extension_oid(stmt->extname, true));
}

bool
mgrepl_ddl_noop_create_index(Node *parsetree)
{
	IndexStmt  *stmt = castNode(IndexStmt, parsetree);
	Oid			relid = stmt->if_not_exists ?
		RangeVarGetRelid(stmt->relation, NoLock, true) : InvalidOid;

	return OidIsValid(relid) && stmt->idxname != NULL &&
		OidIsValid(get_relname_relid(stmt->idxname, get_rel_namespace(relid)));
}

/* Is the new owner the only former one?  PostgreSQL refuses that for a pinned role. */
bool
mgrepl_ddl_noop_reassign_owned(Node *parsetree)
{
	ReassignOwnedStmt *stmt = castNode(ReassignOwnedStmt, parsetree);
	Oid			owner = get_rolespec_oid(stmt->newrole, true);
	ListCell   *cell;

	foreach(cell, stmt->roles)
		if (get_rolespec_oid(lfirst_node(RoleSpec, cell), true) != owner)
			return false;
	return OidIsValid(owner) && !IsPinnedObject(AuthIdRelationId, owner);
}
