/*
 * pg/catalog/ddl_reach.c - which tables a statement concerns beside those that it names.
 *
 * Two ways lead further.  CASCADE, and an extension or a schema that goes, take
 * along what depends on them.  And writesets name rows by their table, its schema
 * and its columns' types, and values of enums and composites by their parts; their
 * keys name rows by a unique index and its table, also from the other end of a foreign
 * key.  Whoever renames or changes one of these changes the names under which rows are
 * on their way.  PostgreSQL does not lock their tables then, so it is done here, at the
 * origin and by appliers: a writer whose writeset has the old names ends before.
 *
 * pg_depend is followed object by object, not column by column: rather a table too
 * many.  What comes out of it is a forecast; afterwards the locks that the statement
 * has taken tell the truth (mgrepl_ddl_locked_tables).
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/heap.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_opclass.h"
#include "catalog/pg_shdepend.h"
#include "catalog/pg_type.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "utils/acl.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/relcache.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_local.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/patch/relation_locks.h"

typedef enum Reach
{
	REACH_NONE = 0,
	REACH_NAMES,				/* stops at tables */
	REACH_ALL
} Reach;

/* ---- what it is about ---- */

static List *
with_object(List *list, ObjectType type, Node *object)
{
	ObjectAddress *address = palloc(sizeof(ObjectAddress));
	Relation	rel = NULL;

	/* ALTER TYPE and ALTER DOMAIN bring the bare name where DROP brings a TypeName. */
	if ((type == OBJECT_TYPE || type == OBJECT_DOMAIN) && IsA(object, List) && IsA(linitial((List *) object), String))
	{
		object = (Node *) makeTypeNameFromNameList((List *) object);
		type = OBJECT_TYPE;
	}
	*address = get_object_address(type, object, &rel, AccessShareLock, true);
	if (rel != NULL)
		relation_close(rel, AccessShareLock);
	else if (OidIsValid(address->objectId) && IsSharedRelation(address->classId))
		UnlockSharedObject(address->classId, address->objectId, 0, AccessShareLock);
	else if (OidIsValid(address->objectId))
		UnlockDatabaseObject(address->classId, address->objectId, 0, AccessShareLock);
	return OidIsValid(address->objectId) ? lappend(list, address) : list;
}

static List *
with_relation(List *list, RangeVar *rv)
{
	ObjectAddress *address;
	Oid			relid = rv != NULL ? RangeVarGetRelid(rv, NoLock, true) : InvalidOid;

	if (!OidIsValid(relid))
		return list;
	address = palloc(sizeof(ObjectAddress));
	ObjectAddressSet(*address, RelationRelationId, relid);
	return lappend(list, address);
}

/* All that the roles own in this database. */
static List *
with_owned(List *list, List *roles)
{
	Relation	depend = table_open(SharedDependRelationId, AccessShareLock);
	ListCell   *lc;

	foreach(lc, roles)
	{
		ScanKeyData keys[2];
		SysScanDesc scan;
		HeapTuple	tuple;

		ScanKeyInit(&keys[0], Anum_pg_shdepend_refclassid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(AuthIdRelationId));
		ScanKeyInit(&keys[1], Anum_pg_shdepend_refobjid, BTEqualStrategyNumber, F_OIDEQ,
					ObjectIdGetDatum(get_rolespec_oid(lfirst_node(RoleSpec, lc), true)));
		scan = systable_beginscan(depend, SharedDependReferenceIndexId, true, NULL, 2, keys);
		while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		{
			Form_pg_shdepend form = (Form_pg_shdepend) GETSTRUCT(tuple);
			ObjectAddress *address;

			if (form->dbid != MyDatabaseId || form->deptype != SHARED_DEPENDENCY_OWNER)
				continue;
			address = palloc(sizeof(ObjectAddress));
			ObjectAddressSet(*address, form->classid, form->objid);
			list = lappend(list, address);
		}
		systable_endscan(scan);
	}
	table_close(depend, AccessShareLock);
	return list;
}

List *
mgrepl_ddl_objects_of(Node *stmt)
{
	List	   *objects = NIL;
	ListCell   *lc;

	switch (nodeTag(stmt))
	{
		case T_DropStmt:
			foreach(lc, ((DropStmt *) stmt)->objects)
				objects = with_object(objects, ((DropStmt *) stmt)->removeType, lfirst(lc));
			break;
		case T_AlterTableStmt:
			objects = with_relation(objects, ((AlterTableStmt *) stmt)->relation);
			break;
		case T_RenameStmt:
			if (((RenameStmt *) stmt)->relation != NULL)
				objects = with_relation(objects, ((RenameStmt *) stmt)->relation);
			else if (((RenameStmt *) stmt)->renameType == OBJECT_SCHEMA)
				objects = with_object(objects, OBJECT_SCHEMA, (Node *) makeString(((RenameStmt *) stmt)->subname));
			else if (((RenameStmt *) stmt)->object != NULL && ((RenameStmt *) stmt)->renameType != OBJECT_DOMCONSTRAINT)
				objects = with_object(objects, ((RenameStmt *) stmt)->renameType, ((RenameStmt *) stmt)->object);
			break;
		case T_AlterObjectSchemaStmt:
			if (((AlterObjectSchemaStmt *) stmt)->relation != NULL)
				objects = with_relation(objects, ((AlterObjectSchemaStmt *) stmt)->relation);
			else
				objects = with_object(objects, ((AlterObjectSchemaStmt *) stmt)->objectType, ((AlterObjectSchemaStmt *) stmt)->object);
			break;
		case T_TruncateStmt:
			foreach(lc, ((TruncateStmt *) stmt)->relations)
				objects = with_relation(objects, lfirst_node(RangeVar, lc));
			break;
		case T_DropOwnedStmt:
			objects = with_owned(objects, ((DropOwnedStmt *) stmt)->roles);
			break;
		case T_AlterExtensionStmt:
			objects = with_object(objects, OBJECT_EXTENSION, (Node *) makeString(((AlterExtensionStmt *) stmt)->extname));
			break;
		case T_AlterDomainStmt:
			objects = with_object(objects, OBJECT_TYPE, (Node *) ((AlterDomainStmt *) stmt)->typeName);
			break;
		case T_AlterEnumStmt:
			objects = with_object(objects, OBJECT_TYPE, (Node *) ((AlterEnumStmt *) stmt)->typeName);
			break;
		case T_AlterTypeStmt:
			objects = with_object(objects, OBJECT_TYPE, (Node *) ((AlterTypeStmt *) stmt)->typeName);
			break;
		default:
			break;
	}
	return objects;
}

/* ---- how far it reaches ---- */

static bool
names_rows(ObjectType type)
{
	return type == OBJECT_SCHEMA || type == OBJECT_TYPE || type == OBJECT_DOMAIN || type == OBJECT_ATTRIBUTE ||
		type == OBJECT_EXTENSION || type == OBJECT_TABLE || type == OBJECT_INDEX || type == OBJECT_TABCONSTRAINT;
}

/* ALTER INDEX ... ATTACH PARTITION: the keys of its table's rows name the parent from then on.  NULL: another statement. */
static RangeVar *
attached_index(Node *stmt)
{
	AlterTableCmd *cmd = IsA(stmt, AlterTableStmt) && ((AlterTableStmt *) stmt)->objtype == OBJECT_INDEX ?
		linitial_node(AlterTableCmd, ((AlterTableStmt *) stmt)->cmds) : NULL;

	return cmd != NULL && cmd->subtype == AT_AttachPartition ? castNode(PartitionCmd, cmd->def)->name : NULL;
}

bool
mgrepl_ddl_adds_label(const Node *stmt)
{
	return IsA(stmt, AlterEnumStmt) && ((const AlterEnumStmt *) stmt)->oldVal == NULL;
}

static Reach
reach_of(Node *stmt)
{
	ListCell   *lc;

	switch (nodeTag(stmt))
	{
		case T_DropStmt:
			return ((DropStmt *) stmt)->behavior == DROP_CASCADE || ((DropStmt *) stmt)->removeType == OBJECT_EXTENSION ?
				REACH_ALL : REACH_NONE;
		case T_AlterTableStmt:
			foreach(lc, ((AlterTableStmt *) stmt)->cmds)
				if (lfirst_node(AlterTableCmd, lc)->behavior == DROP_CASCADE)
					return REACH_ALL;
			return ((AlterTableStmt *) stmt)->objtype == OBJECT_TYPE || attached_index(stmt) != NULL ? REACH_NAMES : REACH_NONE;
		case T_DropOwnedStmt:
			return ((DropOwnedStmt *) stmt)->behavior == DROP_CASCADE ? REACH_ALL : REACH_NONE;
		case T_RenameStmt:
			return names_rows(((RenameStmt *) stmt)->renameType) ? REACH_NAMES : REACH_NONE;
		case T_AlterObjectSchemaStmt:
			return names_rows(((AlterObjectSchemaStmt *) stmt)->objectType) ? REACH_NAMES : REACH_NONE;
		case T_AlterEnumStmt:
			return mgrepl_ddl_adds_label(stmt) ? REACH_NONE : REACH_NAMES;
		case T_AlterDomainStmt:
		case T_AlterTypeStmt:
			return REACH_NAMES;
		default:
			return REACH_NONE;
	}
}

/* ---- row types ---- */

static List *
with_row_type(List *types, Oid relid)
{
	Oid			type = get_rel_type_id(relid);
	ObjectAddress *address;

	if (!OidIsValid(type))
		return types;
	address = palloc(sizeof(ObjectAddress));
	ObjectAddressSet(*address, TypeRelationId, type);
	return lappend(types, address);
}

static bool
changes_columns(const AlterTableStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->cmds)
		if (lfirst_node(AlterTableCmd, lc)->subtype == AT_AddColumn || lfirst_node(AlterTableCmd, lc)->subtype == AT_DropColumn ||
			lfirst_node(AlterTableCmd, lc)->subtype == AT_AlterColumnType)
			return true;
	return false;
}

static bool
is_view(ObjectType type)
{
	return type == OBJECT_VIEW || type == OBJECT_MATVIEW || type == OBJECT_FOREIGN_TABLE;
}

/*
 * The rows of a table or a view are a type, too, of which another table may have columns.
 * Of tables that get another name or schema, names_rows() takes care.
 */
static List *
changed_row_types(Node *stmt)
{
	RangeVar   *rv = NULL;
	List	   *types = NIL;
	Oid			relid;
	ListCell   *lc;

	if (IsA(stmt, AlterTableStmt) && changes_columns((AlterTableStmt *) stmt))
		rv = ((AlterTableStmt *) stmt)->relation;
	else if (IsA(stmt, ViewStmt) && ((ViewStmt *) stmt)->replace)
		rv = ((ViewStmt *) stmt)->view;
	else if (IsA(stmt, RenameStmt) && is_view(((RenameStmt *) stmt)->renameType))
		rv = ((RenameStmt *) stmt)->relation;
	else if (IsA(stmt, AlterObjectSchemaStmt) && is_view(((AlterObjectSchemaStmt *) stmt)->objectType))
		rv = ((AlterObjectSchemaStmt *) stmt)->relation;
	relid = rv != NULL ? RangeVarGetRelid(rv, NoLock, true) : InvalidOid;
	if (OidIsValid(relid))
		foreach(lc, find_all_inheritors(relid, NoLock, NULL))
			types = with_row_type(types, lfirst_oid(lc));
	return types;
}

static bool
note_user(const ObjectAddress *object, Oid schema, void *used)
{
	bool		is_array = object->classId == TypeRelationId && get_typtype(object->objectId) == TYPTYPE_BASE;

	*(bool *) used |= !is_array;
	return is_array;
}

List *
mgrepl_ddl_changed_row_types(Node *stmt)
{
	List	   *types = changed_row_types(stmt);
	ListCell   *lc;
	ListCell   *heir;

	foreach(lc, IsA(stmt, RenameStmt) && ((RenameStmt *) stmt)->renameType == OBJECT_COLUMN ? mgrepl_ddl_objects_of(stmt) : NIL)
		foreach(heir, find_all_inheritors(((ObjectAddress *) lfirst(lc))->objectId, NoLock, NULL))
			types = with_row_type(types, lfirst_oid(heir));
	return types;
}

bool
mgrepl_ddl_changes_used_type(Node *stmt)
{
	List	   *types = mgrepl_ddl_changed_row_types(stmt);
	bool		used = false;

	if (types != NIL)
		mgrepl_ddl_follow_dependents(types, note_user, &used);
	return used;
}

/* A type that is made of a row type is one of its users, whose names the other statement takes. */
bool
mgrepl_ddl_gives_rows_as_values(const CreateTableAsStmt *stmt)
{
	Query	   *query = IsA(stmt->query, Query) ? (Query *) stmt->query : NULL;
	ListCell   *lc;

	if (query == NULL || query->commandType == CMD_UTILITY)
		return true;			/* not analyzed yet, or EXECUTE */
	foreach(lc, query->targetList)
	{
		Oid			type = exprType((Node *) lfirst_node(TargetEntry, lc)->expr);

		if (OidIsValid(get_typ_typrelid(OidIsValid(get_element_type(type)) ? get_element_type(type) : type)))
			return true;
	}
	return false;
}

/* ---- operator classes ---- */

/* The types that a class, or any class of a family, is for. */
static List *
with_types_of(List *types, const ObjectAddress *object)
{
	Relation	classes = table_open(OperatorClassRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(classes, InvalidOid, false, NULL, 0, NULL);
	HeapTuple	tuple;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_opclass form = (Form_pg_opclass) GETSTRUCT(tuple);
		ObjectAddress *address;

		if (object->objectId != (object->classId == OperatorClassRelationId ? form->oid : form->opcfamily))
			continue;
		address = palloc(sizeof(ObjectAddress));
		ObjectAddressSet(*address, TypeRelationId, form->opcintype);
		types = lappend(types, address);
	}
	systable_endscan(scan);
	table_close(classes, AccessShareLock);
	return types;
}

/*
 * Keys hold hashes of values, made as the operator classes of their types say, or those of
 * a type to which there is a cast without a function: what was hashed before would not meet
 * what is hashed from now on.
 */
static List *
rehashed_types(Node *stmt)
{
	List	   *objects = NIL;
	List	   *types = NIL;
	ListCell   *lc;

	if (IsA(stmt, CreateOpClassStmt))
		return with_object(NIL, OBJECT_TYPE, (Node *) ((CreateOpClassStmt *) stmt)->datatype);
	if (IsA(stmt, CreateCastStmt) && ((CreateCastStmt *) stmt)->func == NULL && !((CreateCastStmt *) stmt)->inout)
		return with_object(NIL, OBJECT_TYPE, (Node *) ((CreateCastStmt *) stmt)->sourcetype);
	if (IsA(stmt, DropStmt) && ((DropStmt *) stmt)->removeType == OBJECT_CAST)
		return with_object(NIL, OBJECT_TYPE, linitial(linitial_node(List, ((DropStmt *) stmt)->objects)));
	if (IsA(stmt, AlterOpFamilyStmt))
		objects = with_object(NIL, OBJECT_OPFAMILY, (Node *) lcons(makeString(((AlterOpFamilyStmt *) stmt)->amname),
																   list_copy(((AlterOpFamilyStmt *) stmt)->opfamilyname)));
	else if (IsA(stmt, DropStmt) && (((DropStmt *) stmt)->removeType == OBJECT_OPCLASS || ((DropStmt *) stmt)->removeType == OBJECT_OPFAMILY))
		objects = mgrepl_ddl_objects_of(stmt);
	foreach(lc, objects)
		types = with_types_of(types, lfirst(lc));
	return types;
}

static bool
has_rows(Oid relid)
{
	char		kind = get_rel_relkind(relid);

	return (kind == RELKIND_RELATION || kind == RELKIND_PARTITIONED_TABLE || kind == RELKIND_MATVIEW) &&
		get_rel_persistence(relid) != RELPERSISTENCE_TEMP && !IsCatalogRelationOid(relid);
}

/* Its position travels by its name, as rows do.  One that a table owns is kept still by that table's key. */
static bool
is_free_sequence(Oid relid)
{
	Oid			table;
	int32		column;

	return get_rel_relkind(relid) == RELKIND_SEQUENCE && get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT &&
		!sequenceIsOwned(relid, DEPENDENCY_AUTO, &table, &column) && !sequenceIsOwned(relid, DEPENDENCY_INTERNAL, &table, &column);
}

typedef struct Tables
{
	List	   *relids;
	List	   *composites;		/* types that are met, by their relations */
	bool		stop;			/* at each */
} Tables;

/*
 * The table whose writesets have this index's name and types: in keys, or with what its expressions
 * and its predicate give for a row.  Invalid: it is no index, or no such one.
 */
static Oid
table_of_key(Oid relid)
{
	HeapTuple	tuple = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(relid));
	Oid			table = InvalidOid;

	if (!HeapTupleIsValid(tuple))
		return InvalidOid;
	if (((Form_pg_index) GETSTRUCT(tuple))->indisunique || ((Form_pg_index) GETSTRUCT(tuple))->indisexclusion ||
		!heap_attisnull(tuple, Anum_pg_index_indexprs, NULL) || !heap_attisnull(tuple, Anum_pg_index_indpred, NULL))
		table = ((Form_pg_index) GETSTRUCT(tuple))->indrelid;
	ReleaseSysCache(tuple);
	return table;
}

static void
note_table_of_key(Tables *tables, Oid relid)
{
	Oid			table = tables->stop ? table_of_key(relid) : InvalidOid;

	if (OidIsValid(table) && has_rows(table))
		tables->relids = list_append_unique_oid(tables->relids, table);
}

static bool
visit(const ObjectAddress *object, Oid schema, void *arg)
{
	Tables	   *tables = arg;
	Oid			relid = mgrepl_ddl_relation_of(object);

	note_table_of_key(tables, relid);
	if (OidIsValid(relid) && get_rel_relkind(relid) == RELKIND_COMPOSITE_TYPE)
		tables->composites = list_append_unique_oid(tables->composites, relid);
	if (OidIsValid(relid) && is_free_sequence(relid))
		tables->relids = list_append_unique_oid(tables->relids, relid);
	if (!OidIsValid(relid) || !has_rows(relid))
		return true;
	tables->relids = list_append_unique_oid(tables->relids, relid);
	return !tables->stop;
}

/* Notes the tables whose rows can contain values of these objects, or depend on their names. */
static void
note_tables_with_values(Tables *tables, List *start)
{
	if (start != NIL)
		mgrepl_ddl_follow_dependents(start, visit, tables);

	/* A value of a table's row type has what changes in it, too; the list grows. */
	for (int i = 0; i < list_length(tables->relids); i++)
		mgrepl_ddl_follow_dependents(with_row_type(NIL, list_nth_oid(tables->relids, i)), visit,
									 tables);
}

List *
mgrepl_ddl_tables_with_enum(Node *stmt)
{
	Tables		tables = {.stop = true};

	note_tables_with_values(&tables, mgrepl_ddl_objects_of(stmt));
	list_sort(tables.relids, list_oid_cmp);
	return tables.relids;
}

List *
mgrepl_ddl_truncated(TruncateStmt *stmt)
{
	List	   *relids = NIL;
	List	   *more;
	ListCell   *lc;

	foreach(lc, stmt->relations)
	{
		RangeVar   *rv = lfirst_node(RangeVar, lc);
		Oid			relid = RangeVarGetRelid(rv, NoLock, true);

		if (OidIsValid(relid))
			relids = list_concat_unique_oid(relids, rv->inh ? find_all_inheritors(relid, NoLock, NULL) : list_make1_oid(relid));
	}
	while (stmt->behavior == DROP_CASCADE && (more = list_difference_oid(heap_truncate_find_FKs(relids), relids)) != NIL)
		relids = list_concat(relids, more);
	return relids;
}

/* What CASCADE takes along loses columns here and there. */
static List *
taken_along(Node *stmt, List **row_types)
{
	Tables		tables = {0};
	ListCell   *lc;

	mgrepl_ddl_follow_dependents(mgrepl_ddl_objects_of(stmt), visit, &tables);
	foreach(lc, list_concat(tables.composites, tables.relids))
		*row_types = with_row_type(*row_types, lfirst_oid(lc));
	list_sort(tables.relids, list_oid_cmp);
	return tables.relids;
}

/* ---- the names in keys ---- */

static List *
with_table(List *relids, RangeVar *rv)
{
	Oid			relid = RangeVarGetRelid(rv, NoLock, true);

	if (OidIsValid(relid) && !has_rows(relid))
		relid = table_of_key(relid);
	return OidIsValid(relid) && has_rows(relid) ? lappend_oid(relids, relid) : relids;
}

static bool
is_partitioned(RangeVar *rv)
{
	return get_rel_relkind(RangeVarGetRelid(rv, NoLock, true)) == RELKIND_PARTITIONED_TABLE;
}

/*
 * A key is hashed with the names of the topmost index and of its table (pg/capture/keys.c).  The tables
 * whose unique indexes may get another such name: by a new name, by a new parent, or by none.
 */
static List *
rekeyed_by_command(List *relids, AlterTableStmt *stmt, AlterTableCmd *cmd)
{
	Constraint *constraint = cmd->subtype == AT_AddConstraint ? castNode(Constraint, cmd->def) : NULL;

	if (cmd->subtype == AT_AttachPartition || cmd->subtype == AT_DetachPartitionFinalize ||
		(cmd->subtype == AT_DetachPartition && !castNode(PartitionCmd, cmd->def)->concurrent))
		return with_table(relids, castNode(PartitionCmd, cmd->def)->name);
	if (constraint != NULL && (constraint->contype == CONSTR_PRIMARY || constraint->contype == CONSTR_UNIQUE) &&
		(constraint->indexname != NULL ? constraint->conname != NULL && strcmp(constraint->conname, constraint->indexname) != 0 :
		 is_partitioned(stmt->relation)))
		return with_table(relids, stmt->relation);
	return relids;
}

/* Not find_all_inheritors: a partition whose DETACH is pending still has its parent's names. */
static List *
with_partitions(List *line, Oid relid)
{
	ListCell   *lc;

	line = list_append_unique_oid(line, relid);
	if (get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE)
		foreach(lc, find_inheritance_children_extended(relid, false, NoLock, NULL, NULL))
			line = with_partitions(line, lfirst_oid(lc));
	return line;
}

/* Could a new index of this table become the parent of a partition's existing unique index? */
static bool
may_adopt_unique_index(RangeVar *table)
{
	List	   *tree = with_partitions(NIL, RangeVarGetRelid(table, NoLock, true));
	Relation	catalog = table_open(IndexRelationId, AccessShareLock);
	bool		found = false;

	for (int i = 1; !found && i < list_length(tree); i++)
	{
		ScanKeyData key;
		SysScanDesc scan;
		HeapTuple	tuple;

		ScanKeyInit(&key, Anum_pg_index_indrelid, BTEqualStrategyNumber, F_OIDEQ,
					ObjectIdGetDatum(list_nth_oid(tree, i)));
		scan = systable_beginscan(catalog, IndexIndrelidIndexId, true, NULL, 1, &key);
		while (!found && HeapTupleIsValid(tuple = systable_getnext(scan)))
		{
			Form_pg_index index = (Form_pg_index) GETSTRUCT(tuple);

			found = index->indisunique && !get_rel_relispartition(index->indexrelid);
		}
		systable_endscan(scan);
	}
	table_close(catalog, AccessShareLock);
	return found;
}

/* Those, with their partitions and the tables that refer to any of them.  `named`: the tables that pg_depend leads to. */
static List *
rekeyed(Node *stmt, List *named)
{
	RenameStmt *rename = IsA(stmt, RenameStmt) && names_rows(((RenameStmt *) stmt)->renameType) ? (RenameStmt *) stmt : NULL;
	List	   *tables = NIL;
	List	   *line = NIL;
	ListCell   *lc;

	if ((rename != NULL && rename->renameType == OBJECT_SCHEMA) ||
		(IsA(stmt, AlterObjectSchemaStmt) && ((AlterObjectSchemaStmt *) stmt)->objectType == OBJECT_EXTENSION))
		tables = named;
	else if (rename != NULL && rename->relation != NULL)
		tables = with_table(NIL, rename->relation);
	else if (IsA(stmt, AlterObjectSchemaStmt) && ((AlterObjectSchemaStmt *) stmt)->relation != NULL)
		tables = with_table(NIL, ((AlterObjectSchemaStmt *) stmt)->relation);
	else if (IsA(stmt, IndexStmt) && ((IndexStmt *) stmt)->unique &&
			 may_adopt_unique_index(((IndexStmt *) stmt)->relation))
		tables = with_table(NIL, ((IndexStmt *) stmt)->relation);
	else if (IsA(stmt, AlterTableStmt))
		foreach(lc, ((AlterTableStmt *) stmt)->cmds)
			tables = rekeyed_by_command(tables, (AlterTableStmt *) stmt, lfirst_node(AlterTableCmd, lc));
	foreach(lc, tables)
		line = with_partitions(line, lfirst_oid(lc));
	if (line != NIL)
		line = list_concat_unique_oid(line, heap_truncate_find_FKs(line));
	foreach(lc, line)
		if (!has_rows(lfirst_oid(lc)))
			line = foreach_delete_current(line, lc);
	return line;
}

List *
mgrepl_ddl_reached(Node *stmt, List **held)
{
	Reach		reach = reach_of(stmt);
	List	   *start = reach != REACH_NAMES ? list_concat(changed_row_types(stmt), rehashed_types(stmt)) : NIL;
	List	   *taken = NIL;
	Tables		tables = {.stop = true};
	RangeVar   *attached = attached_index(stmt);
	ListCell   *lc;

	*held = NIL;
	if (IsA(stmt, TruncateStmt) && ((TruncateStmt *) stmt)->behavior == DROP_CASCADE)
		return mgrepl_ddl_truncated((TruncateStmt *) stmt);
	if (reach == REACH_ALL)
		taken = taken_along(stmt, &start);
	else if (reach == REACH_NAMES)
		start = attached != NULL ? with_relation(NIL, attached) : mgrepl_ddl_objects_of(stmt);
	foreach(lc, start)
		if (((ObjectAddress *) lfirst(lc))->classId == RelationRelationId)
			note_table_of_key(&tables, ((ObjectAddress *) lfirst(lc))->objectId);
	note_tables_with_values(&tables, start);
	tables.relids = list_concat_unique_oid(tables.relids, rekeyed(stmt, tables.relids));
	list_sort(tables.relids, list_oid_cmp);
	*held = tables.relids;
	taken = list_concat_unique_oid(taken, tables.relids);
	list_sort(taken, list_oid_cmp);
	return taken;
}

/* ---- locks ---- */

/* Sessions keep what they know of a type also while no table has it.  PostgreSQL itself tells them of new and dropped classes only. */
static bool
may_rehash(Node *stmt)
{
	return IsA(stmt, AlterOpFamilyStmt) || IsA(stmt, CreateCastStmt) ||
		(IsA(stmt, DropStmt) && ((DropStmt *) stmt)->removeType == OBJECT_CAST) ||
		(IsA(stmt, AlterTableStmt) && ((AlterTableStmt *) stmt)->objtype == OBJECT_TYPE);
}

void
mgrepl_ddl_lock_reached(Node *stmt, List *relids)
{
	ListCell   *lc;

	foreach(lc, relids)
		LockRelationOid(lfirst_oid(lc), ShareRowExclusiveLock);

	if (relids == NIL && !may_rehash(stmt))
		return;

	/* Sessions ask once how a type is hashed, whatever it is made of, and anew only when classes have changed. */
	CacheInvalidateCatalog(OperatorClassRelationId);

	/* PostgreSQL carries that out behind a command that has written, and begins no subtransaction before. */
	(void) GetCurrentCommandId(true);
	CommandCounterIncrement();
}

bool
mgrepl_ddl_is_new(Oid relid)
{
	Relation	rel = RelationIdGetRelation(relid);
	bool		is_new = rel != NULL && rel->rd_createSubid != InvalidSubTransactionId;

	if (rel != NULL)
		RelationClose(rel);
	return is_new;
}

static List *
locked_relations(LOCKMODE at_least)
{
	LockData   *locks = mgrepl_own_locks();
	List	   *relids = NIL;

	for (int i = 0; i < locks->nelements; i++)
	{
		const LockInstanceData *lock = &locks->locks[i];

		if (lock->locktag.locktag_type == LOCKTAG_RELATION &&
			lock->locktag.locktag_field1 == MyDatabaseId && lock->holdMask >= LOCKBIT_ON(at_least))
			relids = lappend_oid(relids, lock->locktag.locktag_field2);
	}
	pfree(locks->locks);
	pfree(locks);
	list_sort(relids, list_oid_cmp);
	list_deduplicate_oid(relids);
	return relids;
}

List *
mgrepl_ddl_new_members(void)
{
	List	   *relids = locked_relations(AccessExclusiveLock);
	List	   *members = NIL;
	ListCell   *lc;

	foreach(lc, relids)
		if (has_rows(lfirst_oid(lc)) && get_rel_persistence(lfirst_oid(lc)) == RELPERSISTENCE_PERMANENT && mgrepl_ddl_is_new(lfirst_oid(lc)) &&
			OidIsValid(getExtensionOfObject(RelationRelationId, lfirst_oid(lc))))
			members = lappend_oid(members, lfirst_oid(lc));
	list_free(relids);
	return members;
}

bool
mgrepl_ddl_is_older_table(Oid relid)
{
	return has_rows(relid) && !mgrepl_ddl_is_new(relid);
}

List *
mgrepl_ddl_locked_tables(LOCKMODE at_least)
{
	List	   *relids = locked_relations(at_least);
	List	   *tables = NIL;
	ListCell   *lc;

	foreach(lc, relids)
		if (mgrepl_ddl_is_older_table(lfirst_oid(lc)))
			tables = lappend_oid(tables, lfirst_oid(lc));
	list_free(relids);
	return tables;
}

bool
mgrepl_ddl_has_local_rows(void)
{
	List	   *relids = locked_relations(RowExclusiveLock);
	ListCell   *lc;
	bool		found = false;

	foreach(lc, relids)
	{
		char		kind = get_rel_relkind(lfirst_oid(lc));

		found |= kind == RELKIND_FOREIGN_TABLE ||
			(kind != '\0' && get_rel_persistence(lfirst_oid(lc)) != RELPERSISTENCE_PERMANENT);
	}
	list_free(relids);
	return found;
}
