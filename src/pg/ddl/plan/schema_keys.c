/*
 * pg/ddl/plan/schema_keys.c - see schema_keys.h.
 */
#include "postgres.h"

#include <ctype.h>

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/catalog.h"
#include "catalog/namespace.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_default_acl.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/catcache.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_local.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/ddl/plan/name_keys.h"
#include "pg/ddl/plan/plan_int.h"
#include "pg/ddl/plan/role_keys.h"
#include "pg/ddl/plan/schema_keys.h"
#include "pg/node/error.h"
#include "pg/util/extension.h"
#include "pg/writeset/key_hash.h"

/* What a statement does to an object.  Each level needs the keys of those before it. */
typedef enum Change
{
	CHANGE_ROW,					/* a comment or a privilege that no user relies on */
	CHANGE_EXTENDS,				/* a new label of an enum */
	CHANGE_MEANING,
	CHANGE_NAME,				/* RENAME or DROP */
	CHANGE_CASCADES				/* DROP ... CASCADE */
} Change;

/* ---- function bodies ---- */

/* No applier runs such a function, and no other function can call it. */
static bool
is_trigger_type(Oid type)
{
	return type == TRIGGEROID || type == EVENT_TRIGGEROID;
}

static bool
is_in_word(char c)
{
	return isalnum((unsigned char) c) || c == '_';
}

static bool
contains_word(const char *text, const char *word)
{
	for (const char *at = text; (at = strcasestr(at, word)) != NULL; at++)
		if ((at == text || !is_in_word(at[-1])) && !is_in_word(at[strlen(word)]))
			return true;
	return false;
}

static bool
column_mentions(Relation catalog, HeapTuple row, AttrNumber column, Oid output, const char *name)
{
	bool		isnull;
	Datum		value = heap_getattr(row, column, RelationGetDescr(catalog), &isnull);
	char	   *text;
	bool		found;

	if (isnull)
		return false;
	text = OidOutputFunctionCall(output, value);
	found = contains_word(text, name);
	pfree(text);
	return found;
}

/* PostgreSQL records no dependency for a name in a function's body or in its search_path. */
static bool
is_mentioned_by_function(const ObjectAddress *object)
{
	const char *name = mgrepl_ddl_name_of_object(object);
	Oid			own_schema = get_namespace_oid(OWN_EXTENSION, true);
	Relation	catalog = table_open(ProcedureRelationId, AccessShareLock);
	bool		found = name == NULL || strpbrk(name, "\"'\\") != NULL; /* may be escaped there */
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	row;

	ScanKeyInit(&key, Anum_pg_proc_oid, BTGreaterEqualStrategyNumber, F_OIDGE,
				ObjectIdGetDatum(FirstNormalObjectId));
	scan = systable_beginscan(catalog, ProcedureOidIndexId, true, NULL, 1, &key);
	while (!found && HeapTupleIsValid(row = systable_getnext(scan)))
	{
		Form_pg_proc form = (Form_pg_proc) GETSTRUCT(row);

		CHECK_FOR_INTERRUPTS();
		if (form->pronamespace == own_schema || is_trigger_type(form->prorettype) ||
			(object->classId == ProcedureRelationId && object->objectId == form->oid) ||
			(object->classId == NamespaceRelationId && object->objectId == form->pronamespace))
			continue;
		found = column_mentions(catalog, row, Anum_pg_proc_prosrc, F_TEXTOUT, name) ||
			column_mentions(catalog, row, Anum_pg_proc_proconfig, F_ARRAY_OUT, name);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return found;
}

/* ---- an object and its users ---- */

/* Excludes the transactions whose rows contain this name (pg/writeset/names.h). */
static void
take_written_name(DdlPlan *plan, const char *schema, const char *name)
{
	if (schema != NULL && name != NULL)
		mgrepl_ddl_add_key(plan, mgrepl_key_hash_object(schema, name), MG_KEY_UPDATE);
	mgrepl_ddl_add_key(plan, mgrepl_key_hash_renaming(), MG_KEY_KEY_SHARE);
}

/* Excludes all DDL that uses the schema. */
static void
take_contents(DdlPlan *plan, const char *schema)
{
	mgrepl_ddl_add_key(plan, mgrepl_key_hash_table(schema, ""), MG_KEY_UPDATE);
}

/* The schema appears or disappears under this name. */
static bool
take_schema_name(DdlPlan *plan, const char *schema)
{
	take_contents(plan, schema);
	take_written_name(plan, schema, "");
	return true;
}

static bool
take_function_or_type(DdlPlan *plan, const ObjectAddress *object, Change change)
{
	if (change >= CHANGE_NAME)
		take_written_name(plan, get_namespace_name(mgrepl_ddl_schema_of(object)),
						  mgrepl_ddl_name_of_object(object));
	return mgrepl_ddl_take_object(plan, object);
}

typedef struct Users
{
	DdlPlan    *plan;
	const ObjectAddress *used;
	Change		change;
	bool		are_taken;
} Users;

/* Is it part of another object that is visited, too? */
static bool
is_subordinate(const Users *all, const ObjectAddress *user)
{
	ObjectAddress domain = {TypeRelationId, InvalidOid, 0};

	if (user->classId == TriggerRelationId || user->classId == DefaultAclRelationId)
		return true;
	if (user->classId != ConstraintRelationId)
		return false;
	domain.objectId = GetSysCacheOid1(CONSTROID, Anum_pg_constraint_contypid,
									  ObjectIdGetDatum(user->objectId));
	if (all->used->classId == NamespaceRelationId)
		return all->used->objectId == mgrepl_ddl_schema_of(&domain);
	return all->used->classId == TypeRelationId && all->used->objectId == domain.objectId;
}

static bool
take_user(const Users *all, const ObjectAddress *user, Oid schema)
{
	ObjectAddress relation = {RelationRelationId, mgrepl_ddl_relation_of(user), 0};
	bool		is_type = user->classId == TypeRelationId;
	bool		is_function = user->classId == ProcedureRelationId;

	if (!OidIsValid(relation.objectId) && !is_type && !is_function)
		return is_subordinate(all, user);
	if (IsToastNamespace(schema) ||
		(all->used->classId == NamespaceRelationId && all->used->objectId == schema))
		return true;

	/* An array type has the name key of its element, and is renamed or dropped only with it. */
	if (is_type && OidIsValid(get_element_type(user->objectId)))
		return get_element_type(user->objectId) != all->used->objectId ||
			take_function_or_type(all->plan, user, all->change);

	/* CASCADE also drops the owner of a part, such as a rule's view, which is not visited. */
	if (all->change == CHANGE_CASCADES && user->classId != TriggerRelationId)
		return false;
	if (OidIsValid(relation.objectId))
		return mgrepl_ddl_take_object(all->plan, &relation);
	return take_function_or_type(all->plan, user, all->change) &&
		(all->change == CHANGE_EXTENDS || !is_mentioned_by_function(user));
}

static bool
visit_user(const ObjectAddress *user, Oid schema, void *arg)
{
	Users	   *all = arg;

	all->are_taken = all->are_taken && take_user(all, user, schema);
	return all->are_taken;
}

static bool
take_users(DdlPlan *plan, ObjectAddress *object, Change change)
{
	Users		all = {plan, object, change, true};
	bool		is_trigger = object->classId == ProcedureRelationId &&
		is_trigger_type(get_func_rettype(object->objectId));

	if (change == CHANGE_ROW || (is_trigger && change == CHANGE_MEANING))
		return true;

	/* A large migration must not read all function bodies for each of its statements. */
	if (change >= CHANGE_MEANING && !is_trigger &&
		(!plan->by_name || is_mentioned_by_function(object)))
		return false;
	mgrepl_ddl_follow_dependents(list_make1(object), visit_user, &all);
	return all.are_taken;
}

static bool
take_schema(DdlPlan *plan, const char *name, Change change)
{
	ObjectAddress schema = {NamespaceRelationId, get_namespace_oid(name, true), 0};

	if (IsReservedName(name))
		return false;
	mgrepl_ddl_add_key(plan, mgrepl_key_hash_object(name, ""), MG_KEY_UPDATE);
	if (change >= CHANGE_NAME)
		(void) take_schema_name(plan, name);
	else if (change != CHANGE_ROW)
		take_contents(plan, name);
	return !OidIsValid(schema.objectId) || take_users(plan, &schema, change);
}

/* "name" is in the form that the grammar has for this type of object. */
static bool
take_named(DdlPlan *plan, ObjectType type, Node *name, Change change)
{
	DropStmt	lookup = {.type = T_DropStmt, .objects = list_make1(name), .removeType = type};
	List	   *found;

	if (type == OBJECT_SCHEMA)
		return take_schema(plan, strVal(name), change);
	if (type != OBJECT_FUNCTION && type != OBJECT_PROCEDURE && type != OBJECT_ROUTINE &&
		type != OBJECT_TYPE && type != OBJECT_DOMAIN)
		return false;
	found = mgrepl_ddl_objects_of((Node *) &lookup);
	return found != NIL && take_function_or_type(plan, linitial(found), change) &&
		take_users(plan, linitial(found), change);
}

static bool
take_all_named(DdlPlan *plan, ObjectType type, const List *names, Change change)
{
	ListCell   *cell;

	foreach(cell, names)
		if (plan->n_keys > DDL_KEYS_MAX || !take_named(plan, type, lfirst(cell), change))
			return false;
	return true;
}

/* A new function or type can replace, overload or hide the functions of its name. */
static bool
take_namesakes(DdlPlan *plan, Oid schema, const char *name)
{
	CatCList   *all = SearchSysCacheList1(PROCNAMEARGSNSP, CStringGetDatum(name));
	bool		taken = mgrepl_ddl_take_new_name(plan, schema, name);

	for (int i = 0; i < all->n_members && taken; i++)
	{
		Form_pg_proc form = (Form_pg_proc) GETSTRUCT(&all->members[i]->tuple);
		ObjectAddress function = {ProcedureRelationId, form->oid, 0};

		if (form->pronamespace == schema)
			taken = take_users(plan, &function, CHANGE_MEANING);
	}
	ReleaseSysCacheList(all);
	return taken;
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

static bool
take_replaced_function(DdlPlan *plan, const CreateFunctionStmt *stmt)
{
	char	   *name;
	Oid			schema = QualifiedNameGetCreationNamespace(stmt->funcname, &name);

	return take_namesakes(plan, schema, name);
}

static bool
take_renamed(DdlPlan *plan, RenameStmt *stmt)
{
	List	   *found;

	if (stmt->renameType == OBJECT_SCHEMA)
		return take_schema(plan, stmt->subname, CHANGE_NAME) &&
			take_schema_name(plan, stmt->newname);
	if (!take_named(plan, stmt->renameType, stmt->object, CHANGE_NAME))
		return false;
	found = mgrepl_ddl_objects_of((Node *) stmt);
	return found != NIL &&
		take_namesakes(plan, mgrepl_ddl_schema_of(linitial(found)), stmt->newname);
}

static bool
take_granted(DdlPlan *plan, const GrantStmt *stmt)
{
	Change		change = stmt->is_grant ||
		mgrepl_ddl_take_grantees(plan, stmt, mgrepl_database_number()) ?
		CHANGE_ROW : CHANGE_MEANING;
	ListCell   *cell;

	if (stmt->targtype == ACL_TARGET_OBJECT)
		return take_all_named(plan, stmt->objtype, stmt->objects, change);
	foreach(cell, stmt->objects)
		take_contents(plan, strVal(lfirst(cell)));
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
			return take_replaced_function(plan, (CreateFunctionStmt *) stmt);
		case T_AlterFunctionStmt:
			return take_named(plan, ((AlterFunctionStmt *) stmt)->objtype,
							  (Node *) ((AlterFunctionStmt *) stmt)->func, CHANGE_MEANING);
		case T_AlterEnumStmt:
			return take_named(plan, OBJECT_TYPE, (Node *) ((AlterEnumStmt *) stmt)->typeName,
							  ((AlterEnumStmt *) stmt)->oldVal == NULL ?
							  CHANGE_EXTENDS : CHANGE_MEANING);
		case T_AlterDomainStmt:
			return take_named(plan, OBJECT_TYPE, (Node *) ((AlterDomainStmt *) stmt)->typeName,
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
