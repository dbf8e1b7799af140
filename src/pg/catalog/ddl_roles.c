/*
 * pg/catalog/ddl_roles.c - see ddl_roles.h.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_reach.h"
#include "pg/catalog/ddl_roles.h"
#include "pg/catalog/ddl_tree.h"

/* ---- named roles ---- */

static void
add_role(List **roles, const RoleSpec *role)
{
	if (role != NULL && role->roletype != ROLESPEC_PUBLIC)
		*roles = list_append_unique_oid(*roles, get_rolespec_oid(role, true));
}

static void
add_roles(List **roles, const List *specs)
{
	ListCell   *cell;

	foreach(cell, specs)
		add_role(roles, lfirst_node(RoleSpec, cell));
}

/* PostgreSQL validates the settings of a new function, and these two name a role. */
static bool
sets_role(const CreateFunctionStmt *stmt)
{
	ListCell   *cell;

	foreach(cell, stmt->options)
	{
		const DefElem *option = lfirst_node(DefElem, cell);
		const char *name = strcmp(option->defname, "set") == 0 ?
			castNode(VariableSetStmt, option->arg)->name : NULL;

		if (name != NULL && (pg_strcasecmp(name, "role") == 0 ||
							 pg_strcasecmp(name, "session_authorization") == 0))
			return true;
	}
	return false;
}

/* Is it a statement whose syntax has no place for a role? */
static bool
names_no_role(Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_AlterDomainStmt:
		case T_AlterEnumStmt:
		case T_AlterObjectSchemaStmt:
		case T_AlterSeqStmt:
		case T_CompositeTypeStmt:
		case T_CreateDomainStmt:
		case T_CreateEnumStmt:
		case T_CreateForeignTableStmt:
		case T_CreateSeqStmt:
		case T_CreateStatsStmt:
		case T_CreateStmt:
		case T_CreateTableAsStmt:
		case T_CreateTrigStmt:
		case T_DropStmt:
		case T_IndexStmt:
		case T_RefreshMatViewStmt:
		case T_ReindexStmt:
		case T_RuleStmt:
		case T_TruncateStmt:
		case T_ViewStmt:
			return true;
		case T_CommentStmt:
			return ((CommentStmt *) stmt)->objtype != OBJECT_ROLE;
		case T_CreateFunctionStmt:
			return !sets_role((CreateFunctionStmt *) stmt);
		case T_RenameStmt:
			return ((RenameStmt *) stmt)->renameType != OBJECT_ROLE;
		default:
			return false;
	}
}

bool
mgrepl_ddl_list_roles(Node *stmt, List **roles)
{
	ListCell   *cell;

	stmt = mgrepl_ddl_explained(stmt);
	switch (nodeTag(stmt))
	{
		case T_AlterOwnerStmt:
			add_role(roles, ((AlterOwnerStmt *) stmt)->newowner);
			return true;
		case T_AlterPolicyStmt:
			add_roles(roles, ((AlterPolicyStmt *) stmt)->roles);
			return true;
		case T_AlterTableStmt:
			foreach(cell, ((AlterTableStmt *) stmt)->cmds)
				add_role(roles, lfirst_node(AlterTableCmd, cell)->newowner);
			return true;
		case T_CreatePolicyStmt:
			add_roles(roles, ((CreatePolicyStmt *) stmt)->roles);
			return true;
		case T_CreateSchemaStmt:
			add_role(roles, ((CreateSchemaStmt *) stmt)->authrole);
			return ((CreateSchemaStmt *) stmt)->schemaElts == NIL;
		case T_GrantStmt:
			add_roles(roles, ((GrantStmt *) stmt)->grantees);
			add_role(roles, ((GrantStmt *) stmt)->grantor);
			return true;
		default:
			return names_no_role(stmt);
	}
}

/* ---- GRANT and REVOKE ---- */

List *
mgrepl_ddl_granted_objects(const GrantStmt *stmt)
{
	DropStmt	lookup = {
		.type = T_DropStmt, .removeType = stmt->objtype, .objects = stmt->objects
	};
	List	   *objects = NIL;
	ListCell   *cell;

	if (stmt->targtype != ACL_TARGET_OBJECT || stmt->objtype == OBJECT_LARGEOBJECT ||
		stmt->objtype == OBJECT_PARAMETER_ACL)
		return NIL;
	if (stmt->objtype != OBJECT_TABLE && stmt->objtype != OBJECT_SEQUENCE)
		return mgrepl_ddl_objects_of((Node *) &lookup);
	foreach(cell, stmt->objects)
	{
		Oid			relid = RangeVarGetRelid(lfirst_node(RangeVar, cell), NoLock, true);
		ObjectAddress *object = palloc(sizeof(ObjectAddress));

		ObjectAddressSet(*object, RelationRelationId, relid);
		if (OidIsValid(relid))
			objects = lappend(objects, object);
	}
	return objects;
}

static bool
may_have_grant_option(const ObjectAddress *object)
{
	int			cache = get_object_catcache_oid(object->classId);
	HeapTuple	row = SearchSysCacheCopy1(cache, ObjectIdGetDatum(object->objectId));
	Oid			owner;
	Datum		acl;
	bool		isnull;

	if (!HeapTupleIsValid(row))
		return true;
	owner = DatumGetObjectId(SysCacheGetAttr(cache, row, get_object_attnum_owner(object->classId),
											 &isnull));
	if (has_privs_of_role(GetUserId(), owner))
		return true;
	acl = SysCacheGetAttr(cache, row, get_object_attnum_acl(object->classId), &isnull);
	if (!isnull &&
		aclmask(DatumGetAclP(acl), GetUserId(), owner, ACLITEM_ALL_GOPTION_BITS, ACLMASK_ANY) != 0)
		return true;
	return object->classId == RelationRelationId &&
		pg_attribute_aclcheck_all(object->objectId, GetUserId(), ACLITEM_ALL_GOPTION_BITS,
								  ACLMASK_ANY) == ACLCHECK_OK;
}

bool
mgrepl_ddl_lacks_grant_options(const GrantStmt *stmt)
{
	List	   *objects = superuser() ? NIL : mgrepl_ddl_granted_objects(stmt);
	ListCell   *cell;

	foreach(cell, objects)
		if (may_have_grant_option(lfirst(cell)))
			return false;
	return list_length(objects) == list_length(stmt->objects);
}
