/*
 * pg/ddl/plan/schema_keys.c - see schema_keys.h.
 */
#include "postgres.h"

#include "catalog/catalog.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "commands/defrem.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_local.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/ddl/plan/name_keys.h"
#include "pg/ddl/plan/operator_keys.h"
#include "pg/ddl/plan/plan_int.h"
#include "pg/ddl/plan/role_keys.h"
#include "pg/ddl/plan/schema_keys.h"
#include "pg/ddl/plan/user_keys.h"
#include "pg/node/error.h"
#include "pg/writeset/key_hash.h"

/* ---- objects by their names ---- */

/* The schema appears or disappears under this name. */
static bool
take_schema_name(DdlPlan *plan, const char *schema)
{
	mgrepl_ddl_take_contents(plan, schema);
	mgrepl_ddl_take_written_name(plan, schema, "");
	return true;
}

static bool
take_schema(DdlPlan *plan, const char *name, DdlChange change)
{
	Oid			schema = get_namespace_oid(name, true);

	if (IsReservedName(name))
		return false;
	mgrepl_ddl_add_key(plan, mgrepl_key_hash_object(name, ""), MG_KEY_UPDATE);
	if (change >= CHANGE_NAME)
		(void) take_schema_name(plan, name);
	else if (change != CHANGE_ROW)
		mgrepl_ddl_take_contents(plan, name);
	return !OidIsValid(schema) || mgrepl_ddl_take_schema_users(plan, schema, change);
}

/* Takes an operator, cast, or operator class or family.  Rows can name only an operator. */
static bool
take_operator_object(DdlPlan *plan, DropStmt *lookup, DdlChange change)
{
	ListCell   *cell;

	if (change == CHANGE_CASCADES)
		return false;
	if (change == CHANGE_NAME && lookup->removeType == OBJECT_OPERATOR)
		foreach(cell, mgrepl_ddl_objects_of((Node *) lookup))
		{
			const ObjectAddress *object = lfirst(cell);

			mgrepl_ddl_take_written_name(plan, get_namespace_name(mgrepl_ddl_schema_of(object)),
										 get_opname(object->objectId));
		}
	mgrepl_ddl_take_operators(plan);
	return true;
}

/* "name" is in the form that the grammar has for this type of object. */
static bool
take_named(DdlPlan *plan, ObjectType type, Node *name, DdlChange change)
{
	DropStmt	lookup = {.type = T_DropStmt, .objects = list_make1(name), .removeType = type};
	List	   *found;

	if (type == OBJECT_SCHEMA)
		return take_schema(plan, strVal(name), change);
	if (mgrepl_ddl_is_operator_kind(type))
		return take_operator_object(plan, &lookup, change);
	if (type != OBJECT_FUNCTION && type != OBJECT_PROCEDURE && type != OBJECT_ROUTINE &&
		type != OBJECT_AGGREGATE && type != OBJECT_TYPE && type != OBJECT_DOMAIN)
		return false;
	found = mgrepl_ddl_objects_of((Node *) &lookup);
	return found != NIL && mgrepl_ddl_take_with_users(plan, found, change);
}

static bool
take_all_named(DdlPlan *plan, ObjectType type, const List *names, DdlChange change)
{
	ListCell   *cell;

	foreach(cell, names)
		if (plan->n_keys > DDL_KEYS_MAX || !take_named(plan, type, lfirst(cell), change))
			return false;
	return true;
}

static bool
take_new_name(DdlPlan *plan, List *names)
{
	char	   *name;
	Oid			schema = QualifiedNameGetCreationNamespace(names, &name);

	return mgrepl_ddl_take_namesakes(plan, schema, name);
}

static bool
take_composite(DdlPlan *plan, const RangeVar *name, bool cascades)
{
	Oid			relid = RangeVarGetRelid(name, NoLock, true);
	ObjectAddress type = {TypeRelationId, get_rel_type_id(relid), 0};

	return get_rel_relkind(relid) == RELKIND_COMPOSITE_TYPE &&
		mgrepl_ddl_take_with_users(plan, list_make1(&type),
								   cascades ? CHANGE_CASCADES : CHANGE_NAME);
}

/* ---- statements ---- */

static bool
take_new_schema(DdlPlan *plan, const CreateSchemaStmt *stmt)
{
	ListCell   *cell;

	/* Only GRANT can change an object outside the new schema without a key in the plan. */
	foreach(cell, stmt->schemaElts)
		if (IsA(lfirst(cell), GrantStmt))
			return false;
	return take_schema_name(plan, stmt->schemaname != NULL ?
							stmt->schemaname : get_rolespec_name(stmt->authrole));
}

/* It also creates a multirange type, and constructor functions with the names of both types. */
static bool
take_new_range(DdlPlan *plan, const CreateRangeStmt *stmt)
{
	char	   *name;
	Oid			schema = QualifiedNameGetCreationNamespace(stmt->typeName, &name);
	ListCell   *cell;

	/* If the type exists, makeMultirangeTypeName() could raise another error than the statement. */
	if (SearchSysCacheExists2(TYPENAMENSP, CStringGetDatum(name), ObjectIdGetDatum(schema)) ||
		!mgrepl_ddl_take_namesakes(plan, schema, name))
		return false;
	foreach(cell, stmt->params)
		if (strcmp(lfirst_node(DefElem, cell)->defname, "multirange_type_name") == 0)
		{
			List	   *names = defGetQualifiedName(lfirst(cell));

			return take_new_name(plan, names) &&
				mgrepl_ddl_take_namesakes(plan, schema, strVal(llast(names)));
		}
	return mgrepl_ddl_take_namesakes(plan, schema, makeMultirangeTypeName(name, schema));
}

/* COMMUTATOR and NEGATOR create or change another operator, which can be in any schema. */
static bool
links_operators(const DefineStmt *stmt)
{
	ListCell   *cell;

	foreach(cell, stmt->definition)
		if (strcmp(lfirst_node(DefElem, cell)->defname, "commutator") == 0 ||
			strcmp(lfirst_node(DefElem, cell)->defname, "negator") == 0)
			return true;
	return false;
}

/* CREATE AGGREGATE, TYPE, OPERATOR, COLLATION or TEXT SEARCH ... */
static bool
take_defined(DdlPlan *plan, const DefineStmt *stmt)
{
	char	   *name;

	if (stmt->kind == OBJECT_AGGREGATE || stmt->kind == OBJECT_TYPE)
		return take_new_name(plan, stmt->defnames);

	/* CREATE COLLATION locks its whole catalog, so an applier would abort any other one. */
	if (stmt->kind == OBJECT_COLLATION)
		return false;
	if (!links_operators(stmt) &&
		mgrepl_ddl_take_lookups(plan, QualifiedNameGetCreationNamespace(stmt->defnames, &name)))
		return true;
	if (stmt->kind != OBJECT_OPERATOR)
		return false;
	mgrepl_ddl_take_operators(plan);
	return true;
}

static bool
take_altered_composite(DdlPlan *plan, const AlterTableStmt *stmt)
{
	bool		cascades = false;
	ListCell   *cell;

	foreach(cell, stmt->cmds)
		cascades |= lfirst_node(AlterTableCmd, cell)->behavior == DROP_CASCADE;
	return take_composite(plan, stmt->relation, cascades);
}

/* A type takes the whole new schema, because its array type and its constraints move too. */
static bool
take_moved(DdlPlan *plan, AlterObjectSchemaStmt *stmt)
{
	Oid			schema = get_namespace_oid(stmt->newschema, true);
	List	   *found;
	const char *name;

	if (!take_named(plan, stmt->objectType, stmt->object, CHANGE_NAME))
		return false;
	if (stmt->objectType == OBJECT_TYPE || stmt->objectType == OBJECT_DOMAIN)
		mgrepl_ddl_take_contents(plan, stmt->newschema);
	found = mgrepl_ddl_objects_of((Node *) stmt);
	name = found != NIL ? mgrepl_ddl_name_of_object(linitial(found)) : NULL;
	return name != NULL && mgrepl_ddl_take_namesakes(plan, schema, name);
}

static bool
take_renamed(DdlPlan *plan, RenameStmt *stmt)
{
	List	   *found;

	if (stmt->renameType == OBJECT_SCHEMA)
		return take_schema(plan, stmt->subname, CHANGE_NAME) &&
			take_schema_name(plan, stmt->newname);
	if (stmt->renameType == OBJECT_ATTRIBUTE)
		return take_composite(plan, stmt->relation, stmt->behavior == DROP_CASCADE);
	if (stmt->renameType == OBJECT_DOMCONSTRAINT)
		return take_named(plan, OBJECT_TYPE, stmt->object, CHANGE_MEANING);
	if (!take_named(plan, stmt->renameType, stmt->object, CHANGE_NAME))
		return false;
	found = mgrepl_ddl_objects_of((Node *) stmt);
	return found != NIL &&
		mgrepl_ddl_take_namesakes(plan, mgrepl_ddl_schema_of(linitial(found)), stmt->newname);
}

static bool
take_granted(DdlPlan *plan, const GrantStmt *stmt)
{
	DdlChange	change = stmt->is_grant ||
		mgrepl_ddl_take_grantees(plan, stmt, mgrepl_database_number()) ?
		CHANGE_ROW : CHANGE_MEANING;
	ListCell   *cell;

	if (stmt->targtype == ACL_TARGET_OBJECT)
		return take_all_named(plan, stmt->objtype, stmt->objects, change);
	foreach(cell, stmt->objects)
		mgrepl_ddl_take_contents(plan, strVal(lfirst(cell)));
	return take_all_named(plan, OBJECT_SCHEMA, stmt->objects, change);
}

static bool
take_default_privileges(DdlPlan *plan, const AlterDefaultPrivilegesStmt *stmt)
{
	List	   *schemas = NIL;
	List	   *roles = NIL;
	ListCell   *cell;

	foreach(cell, stmt->options)
	{
		const DefElem *option = lfirst_node(DefElem, cell);

		if (strcmp(option->defname, "schemas") == 0)
			schemas = castNode(List, option->arg);
		else
			roles = castNode(List, option->arg);
	}
	if (schemas == NIL)
		mgrepl_ddl_take_role_defaults(plan, roles);
	foreach(cell, schemas)
		mgrepl_ddl_add_schema_defaults(plan, strVal(lfirst(cell)), MG_KEY_UPDATE);
	return take_all_named(plan, OBJECT_SCHEMA, schemas, CHANGE_ROW);
}

bool
mgrepl_ddl_take_schema_objects(DdlPlan *plan, Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_CreateSchemaStmt:
			return take_new_schema(plan, (CreateSchemaStmt *) stmt);
		case T_CreateFunctionStmt:
			return take_new_name(plan, ((CreateFunctionStmt *) stmt)->funcname);
		case T_CreateEnumStmt:
		case T_CreateDomainStmt:
			return take_new_name(plan, DdlField(List *, stmt, plan->type->name));
		case T_CreateRangeStmt:
			return take_new_range(plan, (CreateRangeStmt *) stmt);
		case T_DefineStmt:
			return take_defined(plan, (DefineStmt *) stmt);
		case T_CreateCastStmt:
		case T_CreateOpClassStmt:
		case T_CreateOpFamilyStmt:
		case T_AlterOpFamilyStmt:
		case T_AlterOperatorStmt:
			mgrepl_ddl_take_operators(plan);
			return true;
		case T_AlterTableStmt:
			return take_altered_composite(plan, (AlterTableStmt *) stmt);
		case T_AlterObjectSchemaStmt:
			return take_moved(plan, (AlterObjectSchemaStmt *) stmt);
		case T_AlterFunctionStmt:
			return take_named(plan, ((AlterFunctionStmt *) stmt)->objtype,
							  (Node *) ((AlterFunctionStmt *) stmt)->func, CHANGE_MEANING);
		case T_AlterEnumStmt:
			return take_named(plan, OBJECT_TYPE, (Node *) ((AlterEnumStmt *) stmt)->typeName,
							  ((AlterEnumStmt *) stmt)->oldVal == NULL ?
							  CHANGE_EXTENDS : CHANGE_MEANING);
		case T_AlterDomainStmt:
		case T_AlterTypeStmt:
			return take_named(plan, OBJECT_TYPE, DdlField(Node *, stmt, plan->type->name),
							  CHANGE_MEANING);
		case T_AlterOwnerStmt:
			return take_named(plan, ((AlterOwnerStmt *) stmt)->objectType,
							  ((AlterOwnerStmt *) stmt)->object, CHANGE_MEANING);
		case T_CommentStmt:
			return take_named(plan, ((CommentStmt *) stmt)->objtype,
							  ((CommentStmt *) stmt)->object, CHANGE_ROW);
		case T_DropStmt:
			return take_all_named(plan, ((DropStmt *) stmt)->removeType,
								  ((DropStmt *) stmt)->objects,
								  ((DropStmt *) stmt)->behavior == DROP_CASCADE ?
								  CHANGE_CASCADES : CHANGE_NAME);
		case T_RenameStmt:
			return take_renamed(plan, (RenameStmt *) stmt);
		case T_GrantStmt:
			return take_granted(plan, (GrantStmt *) stmt);
		case T_AlterDefaultPrivilegesStmt:
			return take_default_privileges(plan, (AlterDefaultPrivilegesStmt *) stmt);
		default:
			return false;
	}
}

bool
mgrepl_ddl_take_row_types(DdlPlan *plan, Node *stmt)
{
	return mgrepl_ddl_take_with_users(plan, mgrepl_ddl_changed_row_types(stmt), CHANGE_NAME);
}
