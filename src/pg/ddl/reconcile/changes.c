/*
 * pg/ddl/reconcile/changes.c - see changes.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/namespace.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_foreign_table.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_largeobject_metadata.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_policy.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_rewrite.h"
#include "catalog/pg_statistic_ext.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/fmgroids.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_local.h"
#include "pg/catalog/object_facts.h"
#include "pg/ddl/reconcile/changes.h"
#include "pg/ddl/reconcile/computed.h"
#include "pg/node/error.h"

static struct
{
	bool		is_recording;
	MemoryContext context;
	HTAB	   *by_object;
	List	   *in_order;
	List	   *roles;			/* names */
}			record;

void
mgrepl_changes_begin(void)
{
	HASHCTL		control = {.keysize = sizeof(ObjectAddress),.entrysize = sizeof(MgChange)};

	if (record.context == NULL)
		record.context = AllocSetContextCreate(TopMemoryContext, "mgrepl DDL changes",
											   ALLOCSET_DEFAULT_SIZES);
	record.is_recording = false;
	record.in_order = record.roles = NIL;
	record.by_object = NULL;
	MemoryContextReset(record.context);
	control.hcxt = record.context;
	record.by_object = hash_create("mgrepl DDL changes", 16, &control,
								   HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	record.is_recording = true;
}

void
mgrepl_changes_end(void)
{
	record.is_recording = false;
}

List *
mgrepl_changes(void)
{
	return record.in_order;
}

MgChange *
mgrepl_change_of(const ObjectAddress *object)
{
	return record.by_object != NULL ? hash_search(record.by_object, object, HASH_FIND, NULL) : NULL;
}

MgChange *
mgrepl_changes_new_relation(Oid relid)
{
	MgChange   *change = mgrepl_change_of(&(ObjectAddress) {RelationRelationId, relid, 0});

	return record.is_recording && change != NULL && change->is_new ? change : NULL;
}

static MgChange *
enter(Oid class, Oid oid, int subid, int aspects)
{
	ObjectAddress object = {class, oid, subid};
	bool		found;
	MgChange   *change = hash_search(record.by_object, &object, HASH_ENTER, &found);

	if (!found)
	{
		MemoryContext caller = MemoryContextSwitchTo(record.context);

		*change = (MgChange) {.object = object};
		record.in_order = lappend(record.in_order, change);
		MemoryContextSwitchTo(caller);
	}
	change->aspects |= aspects;
	change->is_hashed = false;
	return change;
}

/* ---- object_access_hook ---- */

/* A new relation is not visible in the catalogs yet, but it is in the relation cache. */
static void
note_if_rewriting(Oid created)
{
	Relation	rel = RelationIdGetRelation(created);

	if (rel == NULL)
		return;
	if (rel->rd_rel->relkind == RELKIND_RELATION && OidIsValid(rel->rd_rel->relrewrite))
		enter(RelationRelationId, rel->rd_rel->relrewrite, 0, 0)->is_rewritten = true;
	RelationClose(rel);
}

void
mgrepl_changes_note(Oid class, Oid object, int subid, bool is_new)
{
	const MgChange *whole;

	if (!record.is_recording)
		return;
	switch (class)
	{
		case InheritsRelationId:
		case IndexRelationId:
		case ForeignTableRelationId:
		case AttrDefaultRelationId:
			/* PostgreSQL passes the OID of the relation. */
			class = RelationRelationId;
			is_new = false;
			break;
		case LargeObjectRelationId:
		case LargeObjectMetadataRelationId:
			if (is_new)
				return;			/* replicated as data */
			class = LargeObjectRelationId;
			break;
		default:
			break;
	}
	if (!mgrepl_object_class_has_facts(class))
		return;

	/* The facts of a new relation include its columns. */
	whole = subid != 0 ? mgrepl_change_of(&(ObjectAddress) {class, object, 0}) : NULL;
	if (whole != NULL && whole->is_new)
		return;
	enter(class, object, subid, MG_ASPECTS_OF_CATALOG)->is_new |= is_new;
	if (class == RelationRelationId && subid == 0 && is_new)
		note_if_rewriting(object);
}

/* A type and its I/O functions depend on each other, so the type can be dropped first. */
static bool
has_argument_types(HeapTuple function)
{
	const oidvector *types = &((Form_pg_proc) GETSTRUCT(function))->proargtypes;

	for (int i = 0; i < types->dim1; i++)
		if (!SearchSysCacheExists1(TYPEOID, ObjectIdGetDatum(types->values[i])))
			return false;
	return true;
}

/* The names of other objects cannot be read safely while their dependencies are being dropped. */
static bool
is_drop_recorded(Oid class)
{
	return class == RelationRelationId || class == ConstraintRelationId ||
		class == TriggerRelationId || class == RewriteRelationId || class == PolicyRelationId ||
		class == TypeRelationId || class == ProcedureRelationId || class == NamespaceRelationId ||
		class == StatisticExtRelationId;
}

static List *
copy_strings(const List *strings)
{
	List	   *copy = NIL;
	ListCell   *lc;

	foreach(lc, strings)
		copy = lappend(copy, pstrdup(lfirst(lc)));
	return copy;
}

void
mgrepl_changes_note_drop(Oid class, Oid oid, int subid)
{
	ObjectAddress object = {class, oid, subid};
	MemoryContext caller;
	MgObjectName *name;
	MgChange   *change;
	HeapTuple	row;

	if (!record.is_recording || !is_drop_recorded(class))
		return;
	change = mgrepl_change_of(&object);
	if ((change != NULL && change->is_new) || (row = mgrepl_object_row(&object)) == NULL ||
		(class == ProcedureRelationId && !has_argument_types(row)) ||
		(class == RelationRelationId && mgrepl_relation_is_index(oid) && !get_index_isvalid(oid)) ||
		(name = mgrepl_object_name(&object, row)) == NULL)
		return;
	change = enter(class, oid, subid, 0);
	if (class != RelationRelationId || subid != 0)
		change->dropped_from = mgrepl_ddl_relation_of(&object);
	caller = MemoryContextSwitchTo(record.context);
	change->dropped = palloc(sizeof(MgObjectName));
	*change->dropped = (MgObjectName) {
		pstrdup(name->type), copy_strings(name->name), copy_strings(name->args)
	};
	MemoryContextSwitchTo(caller);
}

/* ---- statements ---- */

static void
note_role_name(const char *name)
{
	MemoryContext caller = MemoryContextSwitchTo(record.context);

	record.roles = lappend(record.roles, pstrdup(name));
	MemoryContextSwitchTo(caller);
}

bool
mgrepl_changes_name_role(const char *role)
{
	ListCell   *lc;

	foreach(lc, record.roles)
		if (strcmp(lfirst(lc), role) == 0)
			return true;
	return false;
}

static void
note_grantees(const List *grantees)
{
	ListCell   *lc;

	foreach(lc, grantees)
		if (lfirst_node(RoleSpec, lc)->roletype != ROLESPEC_PUBLIC)
			note_role_name(get_rolespec_name(lfirst_node(RoleSpec, lc)));
}

/* Releases its lock on anything but a relation, because GRANT can name thousands of objects. */
static void
note_named(ObjectType type, Node *name, int aspects)
{
	Relation	rel = NULL;
	ObjectAddress object = get_object_address(type, name, &rel, AccessShareLock, true);

	if (rel != NULL)
		relation_close(rel, NoLock);
	if (!OidIsValid(object.objectId))
		return;
	if (IsSharedRelation(object.classId))
		UnlockSharedObject(object.classId, object.objectId, 0, AccessShareLock);
	else if (object.classId != RelationRelationId)
		UnlockDatabaseObject(object.classId, object.objectId, 0, AccessShareLock);
	if (mgrepl_object_class_has_facts(object.classId))
		(void) enter(object.classId, object.objectId, object.objectSubId, aspects);
}

static void
note_granted_relation(Oid relid, const List *privileges)
{
	ListCell   *privilege;
	ListCell   *column;

	if (!OidIsValid(relid))
		return;
	(void) enter(RelationRelationId, relid, 0, MG_ASPECT_PRIVILEGES);
	foreach(privilege, privileges)
		foreach(column, lfirst_node(AccessPriv, privilege)->cols)
			(void) enter(RelationRelationId, relid, get_attnum(relid, strVal(lfirst(column))),
						 MG_ASPECT_PRIVILEGES);
}

static bool
is_granted_by(ObjectType type, char relkind)
{
	if (type == OBJECT_SEQUENCE)
		return relkind == RELKIND_SEQUENCE;
	return relkind == RELKIND_RELATION || relkind == RELKIND_PARTITIONED_TABLE ||
		relkind == RELKIND_VIEW || relkind == RELKIND_MATVIEW || relkind == RELKIND_FOREIGN_TABLE;
}

static void
note_granted_in_schema(const GrantStmt *stmt, Oid schema, bool of_relations)
{
	Relation	catalog = table_open(of_relations ? RelationRelationId : ProcedureRelationId,
									 AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	row;

	ScanKeyInit(&key, get_object_attnum_namespace(RelationGetRelid(catalog)),
				BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(schema));
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 1, &key);
	while (HeapTupleIsValid(row = systable_getnext(scan)))
	{
		Form_pg_class relation = (Form_pg_class) GETSTRUCT(row);

		if (!of_relations)
			(void) enter(ProcedureRelationId, ((Form_pg_proc) GETSTRUCT(row))->oid, 0,
						 MG_ASPECT_PRIVILEGES);
		else if (is_granted_by(stmt->objtype, relation->relkind))
			note_granted_relation(relation->oid, stmt->privileges);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
}

static void
note_grant(const GrantStmt *stmt)
{
	bool		of_relations = stmt->objtype == OBJECT_TABLE || stmt->objtype == OBJECT_SEQUENCE;
	ListCell   *lc;

	note_grantees(stmt->grantees);
	foreach(lc, stmt->objects)
	{
		if (stmt->targtype == ACL_TARGET_ALL_IN_SCHEMA)
			note_granted_in_schema(stmt, get_namespace_oid(strVal(lfirst(lc)), true), of_relations);
		else if (of_relations)
			note_granted_relation(RangeVarGetRelid(lfirst_node(RangeVar, lc), NoLock, true),
								  stmt->privileges);
		else if (stmt->objtype == OBJECT_TYPE || stmt->objtype == OBJECT_DOMAIN)
			note_named(stmt->objtype, (Node *) makeTypeNameFromNameList(lfirst(lc)),
					   MG_ASPECT_PRIVILEGES);
		else if (stmt->objtype != OBJECT_PARAMETER_ACL && stmt->objtype != OBJECT_TABLESPACE)
			note_named(stmt->objtype, lfirst(lc), MG_ASPECT_PRIVILEGES);
	}
}

static void
note_grant_role(const GrantRoleStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->granted_roles)
		note_role_name(lfirst_node(AccessPriv, lc)->priv_name);
	foreach(lc, stmt->grantee_roles)
		(void) enter(AuthIdRelationId, get_rolespec_oid(lfirst(lc), true), 0, MG_ASPECT_PRIVILEGES);
}

void
mgrepl_changes_note_statement(Node *stmt)
{
	if (!record.is_recording)
		return;
	CommandCounterIncrement();
	switch (nodeTag(stmt))
	{
		case T_GrantStmt:
			note_grant((GrantStmt *) stmt);
			break;
		case T_GrantRoleStmt:
			note_grant_role((GrantRoleStmt *) stmt);
			break;
		case T_AlterDefaultPrivilegesStmt:
			note_grantees(((AlterDefaultPrivilegesStmt *) stmt)->action->grantees);
			break;
		case T_CommentStmt:
			note_named(((CommentStmt *) stmt)->objtype, ((CommentStmt *) stmt)->object,
					   MG_ASPECT_COMMENT);
			break;
		case T_SecLabelStmt:
			note_named(((SecLabelStmt *) stmt)->objtype, ((SecLabelStmt *) stmt)->object,
					   MG_ASPECT_COMMENT);
			break;
		default:
			break;
	}
}

/* ---- contents ---- */

/* Other nodes must not invalidate or drop the indexes that a rewrite has rebuilt on the origin. */
static void
note_indexes_of(Oid relid)
{
	Relation	table = try_relation_open(relid, AccessShareLock);
	ListCell   *lc;

	if (table == NULL)
		return;
	foreach(lc, RelationGetIndexList(table))
		(void) enter(RelationRelationId, lfirst_oid(lc), 0, MG_ASPECT_CONTENTS);
	relation_close(table, AccessShareLock);
}

static bool
hash_contents(const MgChange *change, uint64 *hash)
{
	const ObjectAddress *object = &change->object;
	AttrNumber	attnum = (AttrNumber) object->objectSubId;
	const MgChange *table;

	if (attnum == 0)
		return change->is_built && mgrepl_relation_is_index(object->objectId) &&
			get_index_isvalid(object->objectId);
	if (!(change->aspects & MG_ASPECT_DEFINITION) || mgrepl_object_row(object) == NULL)
		return false;
	table = mgrepl_change_of(&(ObjectAddress) {RelationRelationId, object->objectId, 0});
	if (table != NULL && table->is_rewritten)
		return mgrepl_computed_column(object->objectId, attnum, hash);
	return change->is_new && mgrepl_computed_missing_value(object->objectId, attnum, hash);
}

void
mgrepl_changes_hash_contents(void)
{
	CommandCounterIncrement();

	/* The list can grow in the loop. */
	for (int i = 0; i < list_length(record.in_order); i++)
	{
		MgChange   *change = list_nth(record.in_order, i);

		if (change->object.classId != RelationRelationId || change->is_hashed)
			continue;
		if (change->is_rewritten)
			note_indexes_of(change->object.objectId);
		change->has_contents = hash_contents(change, &change->contents);
		change->is_hashed = true;
	}
}
