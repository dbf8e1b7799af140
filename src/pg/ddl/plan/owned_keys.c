/*
 * pg/ddl/plan/owned_keys.c - see owned_keys.h.
 *
 * The keys of an owned object come from planning the equivalent statement about that object, so
 * the rules for its dependents and users exist only once.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_database.h"
#include "catalog/pg_default_acl.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_shdepend.h"
#include "catalog/pg_type.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_local.h"
#include "pg/ddl/plan/name_keys.h"
#include "pg/ddl/plan/owned_keys.h"
#include "pg/ddl/plan/plan_int.h"
#include "pg/ddl/plan/role_keys.h"
#include "pg/ddl/plan/schema_keys.h"
#include "pg/nontable/large_object.h"
#include "pg/writeset/key_hash.h"

/* ---- the dependents of the roles ---- */

List *
mgrepl_ddl_former_owners(Node *parsetree)
{
	if (IsA(parsetree, DropOwnedStmt))
		return ((DropOwnedStmt *) parsetree)->roles;
	return IsA(parsetree, ReassignOwnedStmt) ? ((ReassignOwnedStmt *) parsetree)->roles : NIL;
}

/* Accepts PUBLIC and missing roles, so that PostgreSQL reports the error. */
static Oid
oid_of(const RoleSpec *role)
{
	return role->roletype == ROLESPEC_PUBLIC ? InvalidOid : get_rolespec_oid(role, true);
}

typedef bool (*TakeDependent) (DdlPlan *plan, Node *stmt, Form_pg_shdepend dependent);

static bool
take_dependents_of(DdlPlan *plan, Node *stmt, Oid role, Oid database, TakeDependent take)
{
	Relation	catalog = table_open(SharedDependRelationId, AccessShareLock);
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	row;
	bool		taken = true;

	ScanKeyInit(&keys[0], Anum_pg_shdepend_refclassid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(AuthIdRelationId));
	ScanKeyInit(&keys[1], Anum_pg_shdepend_refobjid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(role));
	scan = systable_beginscan(catalog, SharedDependReferenceIndexId, true, NULL, 2, keys);
	while (taken && HeapTupleIsValid(row = systable_getnext(scan)))
	{
		Form_pg_shdepend dependent = (Form_pg_shdepend) GETSTRUCT(row);

		CHECK_FOR_INTERRUPTS();
		if (dependent->dbid == database &&
			(IsA(stmt, DropOwnedStmt) || dependent->deptype == SHARED_DEPENDENCY_OWNER))
			taken = take(plan, stmt, dependent) && plan->n_keys <= DDL_KEYS_MAX;
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return taken;
}

/* Calls "take" for each dependency in the database that concerns the statement, until one fails. */
static bool
take_dependents(DdlPlan *plan, Node *stmt, Oid database, TakeDependent take)
{
	ListCell   *cell;

	foreach(cell, mgrepl_ddl_former_owners(stmt))
		if (!take_dependents_of(plan, stmt, oid_of(lfirst(cell)), database, take))
			return false;
	return true;
}

/* Has the role granted its privilege to others, which would lose it too? */
static bool
is_passed_on(Form_pg_shdepend dependent)
{
	int			cache = get_object_catcache_oid(dependent->classid);
	HeapTuple	row = SearchSysCacheCopy1(cache, ObjectIdGetDatum(dependent->objid));
	bool		isnull = true;
	Datum		stored = (Datum) 0;
	Acl		   *acl;

	if (HeapTupleIsValid(row))
		stored = SysCacheGetAttr(cache, row, get_object_attnum_acl(dependent->classid), &isnull);
	acl = isnull ? NULL : DatumGetAclP(stored);
	for (int i = 0; acl != NULL && i < ACL_NUM(acl); i++)
		if (ACL_DAT(acl)[i].ai_grantor == dependent->refobjid)
			return true;
	return false;
}

/* ---- owned objects ---- */

/* Returns NIL if the user cannot look up names in the schema.  The statement does not need that. */
static List *
qualified_name(Oid schema, char *name)
{
	if (name == NULL ||
		!DatumGetBool(DirectFunctionCall2(has_schema_privilege_id, ObjectIdGetDatum(schema),
										  CStringGetTextDatum("USAGE"))))
		return NIL;
	return list_make2(makeString(get_namespace_name(schema)), makeString(name));
}

static Node *
name_of_function(Oid function, Oid schema)
{
	ObjectWithArgs *name = makeNode(ObjectWithArgs);
	Oid		   *types;
	int			n;

	(void) get_func_signature(function, &types, &n);
	for (int i = 0; i < n; i++)
		name->objargs = lappend(name->objargs, makeTypeNameFromOid(types[i], -1));
	name->objname = qualified_name(schema, get_func_name(function));
	return name->objname != NIL ? (Node *) name : NULL;
}

/* Returns the object's name as the grammar has it, and sets its type.  NULL if it has no keys. */
static Node *
name_in_grammar(const ObjectAddress *object, ObjectType *type)
{
	char	   *name = mgrepl_ddl_name_of_object(object);

	switch (name != NULL ? object->classId : InvalidOid)
	{
		case NamespaceRelationId:
			*type = OBJECT_SCHEMA;
			return (Node *) makeString(name);
		case TypeRelationId:
			*type = OBJECT_TYPE;
			return (Node *) makeTypeNameFromOid(object->objectId, -1);
		case ProcedureRelationId:
			*type = OBJECT_ROUTINE;
			return name_of_function(object->objectId, mgrepl_ddl_schema_of(object));
		default:
			return NULL;
	}
}

static DropBehavior
behavior_of(Node *stmt)
{
	return IsA(stmt, DropOwnedStmt) ? ((DropOwnedStmt *) stmt)->behavior : DROP_RESTRICT;
}

/* Takes an object that is not a relation.  Returns false if the statement must be wide. */
static bool
take_other_object(DdlPlan *plan, Node *stmt, const ObjectAddress *object)
{
	ObjectType	type = OBJECT_SCHEMA;
	Node	   *name = name_in_grammar(object, &type);
	AlterOwnerStmt alter = {.type = T_AlterOwnerStmt, .objectType = type, .object = name};
	DropStmt	drop = {
		.type = T_DropStmt, .removeType = type, .objects = list_make1(name),
		.behavior = behavior_of(stmt)
	};

	return name != NULL &&
		mgrepl_ddl_take_schema_objects(plan, IsA(stmt, DropOwnedStmt) ?
									   (Node *) &drop : (Node *) &alter);
}

/* Takes the names of a relation and its dependents.  Returns false if it must be wide. */
static bool
take_relation_names(DdlPlan *plan, Node *stmt, Oid relid)
{
	List	   *name = qualified_name(get_rel_namespace(relid), get_rel_name(relid));
	DropStmt	drop = {
		.type = T_DropStmt, .removeType = OBJECT_TABLE, .objects = list_make1(name),
		.behavior = behavior_of(stmt)
	};

	return name != NIL && mgrepl_ddl_take_by_name(plan, (Node *) &drop);
}

static void
take_relation(DdlPlan *plan, Node *stmt, Oid relid, bool drops)
{
	char		kind = get_rel_relkind(relid);
	bool		is_stored = kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE ||
		kind == RELKIND_MATVIEW || kind == RELKIND_SEQUENCE;

	plan->partners = drops;
	if (is_stored)
		mgrepl_ddl_on_relid(plan, relid);
	if (drops && get_rel_relispartition(relid))
		mgrepl_ddl_add_parent_keys(plan, get_partition_parent(relid, true), AccessExclusiveLock);
	if ((drops || !is_stored) && !plan->wide && !take_relation_names(plan, stmt, relid))
		plan->wide = true;
}

/* ---- the current database ---- */

static bool
take_large_object(DdlPlan *plan, Node *stmt, Form_pg_shdepend dependent)
{
	if (dependent->classid == LargeObjectRelationId)
		mgrepl_ddl_add_key(plan, mgrepl_key_hash_large_object(dependent->objid), MG_KEY_UPDATE);
	return true;
}

bool
mgrepl_ddl_take_owned_large_objects(DdlPlan *plan, Node *parsetree)
{
	return take_dependents(plan, parsetree, MyDatabaseId, take_large_object);
}

/* REASSIGN OWNED ignores default privileges. */
static void
take_default_privileges(DdlPlan *plan, Node *stmt)
{
	if (!IsA(stmt, DropOwnedStmt))
		return;
	plan->wide = true;

	/* They can apply to new large objects of any role, whose creators all share this key. */
	mgrepl_ddl_add_key(plan, mgrepl_key_hash_roles(), MG_KEY_UPDATE);
}

static bool
take_local_dependent(DdlPlan *plan, Node *stmt, Form_pg_shdepend dependent)
{
	ObjectAddress object = {dependent->classid, dependent->objid, 0};
	bool		drops = IsA(stmt, DropOwnedStmt);
	bool		is_owned = dependent->deptype == SHARED_DEPENDENCY_OWNER;

	if (isAnyTempNamespace(mgrepl_ddl_schema_of(&object)))
		return true;
	if (object.classId == LargeObjectRelationId)
		return take_large_object(plan, stmt, dependent);
	if (object.classId == DefaultAclRelationId)
		take_default_privileges(plan, stmt);
	else if (dependent->deptype == SHARED_DEPENDENCY_ACL)
		plan->wide |= !mgrepl_ddl_take_object(plan, &object) || is_passed_on(dependent);
	else if (dependent->deptype == SHARED_DEPENDENCY_POLICY)
		take_relation(plan, stmt, mgrepl_ddl_relation_of(&object), false);
	else if (is_owned && object.classId == RelationRelationId)
		take_relation(plan, stmt, object.objectId, drops);
	else if (!is_owned || (!plan->wide && !take_other_object(plan, stmt, &object)))
		plan->wide = true;

	/* Even without CASCADE, an extension is dropped with members that other roles own. */
	return !drops || object.classId != ExtensionRelationId;
}

static uint64
any_dependents(void)
{
	return mgrepl_hash_text("dependents", mgrepl_key_hash_shared_objects());
}

void
mgrepl_ddl_exclude_owned(DdlPlan *plan)
{
	mgrepl_ddl_add_key(plan, any_dependents(), MG_KEY_KEY_SHARE);
}

bool
mgrepl_ddl_take_owned_here(DdlPlan *plan, Node *parsetree)
{
	ListCell   *cell;

	foreach(cell, mgrepl_ddl_former_owners(parsetree))
	{
		const char *role = GetUserNameFromId(oid_of(lfirst(cell)), true);

		if (role != NULL)
			mgrepl_ddl_add_key(plan, mgrepl_key_hash_large_objects_of(role), MG_KEY_UPDATE);
	}
	mgrepl_ddl_add_key(plan, any_dependents(), MG_KEY_UPDATE);
	return take_dependents(plan, parsetree, MyDatabaseId, take_local_dependent);
}

/* ---- outside the current database ---- */

/* DROP OWNED drops no database. */
static bool
take_shared_dependent(DdlPlan *plan, Node *stmt, Form_pg_shdepend dependent)
{
	const char *name;

	if (dependent->classid != DatabaseRelationId)
		return false;
	name = get_database_name(dependent->objid);
	if (dependent->deptype != SHARED_DEPENDENCY_OWNER)
		return mgrepl_ddl_take_database(plan, name, is_passed_on(dependent));
	if (IsA(stmt, DropOwnedStmt))
		return mgrepl_ddl_take_database(plan, name, false);
	return name != NULL && mgrepl_ddl_take_database_with_owner(plan, name);
}

bool
mgrepl_ddl_take_owned_elsewhere(DdlPlan *plan, Node *parsetree)
{
	return plan->queues && mgrepl_ddl_take_roles(plan, mgrepl_ddl_former_owners(parsetree)) &&
		take_dependents(plan, parsetree, InvalidOid, take_shared_dependent);
}
