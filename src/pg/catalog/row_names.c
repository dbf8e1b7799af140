/*
 * pg/catalog/row_names.c - see row_names.h.
 *
 * A primary key that is not deferrable always names the rows (pg/capture/relation.c), so no other
 * index of its table matters.  Without one, any unique index on plain columns is assumed to.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_namespace.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "pg/catalog/row_names.h"
#include "pg/util/compat.h"

/* ---- tables and indexes ---- */

typedef struct PrimaryKey
{
	Oid			index;			/* invalid if the table has none, or a deferrable one */
	bool		has_only_builtin_types;
} PrimaryKey;

static PrimaryKey
primary_key_of(Oid table)
{
	Relation	catalog = table_open(IndexRelationId, AccessShareLock);
	PrimaryKey	result = {InvalidOid, false};
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&key, Anum_pg_index_indrelid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(table));
	scan = systable_beginscan(catalog, IndexIndrelidIndexId, true, NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_index index = (Form_pg_index) GETSTRUCT(tuple);

		if (!index->indisprimary || !index->indimmediate || !index->indisvalid)
			continue;
		result = (PrimaryKey) {index->indexrelid, true};
		for (int i = 0; i < index->indnkeyatts; i++)
			if (get_atttype(table, index->indkey.values[i]) >= FirstNormalObjectId)
				result.has_only_builtin_types = false;
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return result;
}

/* A partition with a pending DETACH still has its parent's names. */
static Oid
parent_of(Oid relid)
{
	return get_rel_relispartition(relid) ? get_partition_parent(relid, true) : InvalidOid;
}

/* Returns true if the table or index is "top" or one of its partitions. */
static bool
is_within(Oid relid, Oid top)
{
	while (OidIsValid(relid) && relid != top)
		relid = parent_of(relid);
	return OidIsValid(relid);
}

static bool
is_within_schema(Oid table, Oid schema)
{
	while (OidIsValid(table) && get_rel_namespace(table) != schema)
		table = parent_of(table);
	return OidIsValid(table);
}

/* Returns the table of a unique index without expressions or a predicate, or else InvalidOid. */
static Oid
table_of_plain_key(Oid index)
{
	HeapTuple	tuple = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(index));
	Oid			table = InvalidOid;

	if (!HeapTupleIsValid(tuple))
		return InvalidOid;
	if (((Form_pg_index) GETSTRUCT(tuple))->indisunique &&
		heap_attisnull(tuple, Anum_pg_index_indexprs, NULL) &&
		heap_attisnull(tuple, Anum_pg_index_indpred, NULL))
		table = ((Form_pg_index) GETSTRUCT(tuple))->indrelid;
	ReleaseSysCache(tuple);
	return table;
}

static bool
is_named_by_index(Oid table, Oid index)
{
	Oid			primary;

	if (!is_within(table, table_of_plain_key(index)))
		return false;
	primary = primary_key_of(table).index;
	return !OidIsValid(primary) || is_within(primary, index);
}

/* Returns true if the name or the parent of this table or index can enter the rows' names. */
static bool
is_named_by(Oid table, RangeVar *relation)
{
	Oid			relid = RangeVarGetRelid(relation, NoLock, true);

	return is_within(table, relid) || is_named_by_index(table, relid);
}

/* A new unique index of a partitioned table can also adopt the primary key of a partition. */
static bool
is_named_by_new_index(Oid table, RangeVar *indexed)
{
	Oid			top = RangeVarGetRelid(indexed, NoLock, true);
	Oid			primary;

	if (!is_within(table, top))
		return false;
	primary = primary_key_of(table).index;
	return !OidIsValid(primary) || (table != top && !get_rel_relispartition(primary));
}

/* DDL can change the hash of a value only if its type is not built in. */
static bool
is_named_by_user_types(Oid table)
{
	return !primary_key_of(table).has_only_builtin_types;
}

/* ---- statements ---- */

static bool
rename_changes(const RenameStmt *stmt, Oid table)
{
	Oid			schema;

	switch (stmt->renameType)
	{
		case OBJECT_SCHEMA:
			return is_within_schema(table, get_namespace_oid(stmt->subname, true));
		case OBJECT_TABLE:
		case OBJECT_INDEX:
			return is_named_by(table, stmt->relation);
		case OBJECT_TABCONSTRAINT:
			/* A constraint has the name of its index. */
			schema = get_rel_namespace(RangeVarGetRelid(stmt->relation, NoLock, true));
			return is_named_by_index(table, get_relname_relid(stmt->subname, schema));
		default:
			return false;
	}
}

static bool
command_changes(const AlterTableStmt *stmt, const AlterTableCmd *cmd, Oid table)
{
	ConstrType	type;

	switch (cmd->subtype)
	{
		case AT_AttachPartition:
		case AT_DetachPartition:
		case AT_DetachPartitionFinalize:
			return is_named_by(table, castNode(PartitionCmd, cmd->def)->name);
		case AT_AddConstraint:
			type = castNode(Constraint, cmd->def)->contype;
			return (type == CONSTR_PRIMARY || type == CONSTR_UNIQUE) &&
				is_named_by_new_index(table, stmt->relation);
		case AT_AddColumn:
		case AT_DropColumn:
		case AT_AlterColumnType:
			/* These change a row type that the table uses. */
			return is_named_by_user_types(table);
		default:
			return false;
	}
}

static bool
statement_changes(Node *stmt, Oid table)
{
	const AlterObjectSchemaStmt *move;
	ListCell   *cell;

	switch (nodeTag(stmt))
	{
		case T_IndexStmt:
			return is_named_by_new_index(table, castNode(IndexStmt, stmt)->relation);
		case T_RenameStmt:
			return rename_changes(castNode(RenameStmt, stmt), table);
		case T_AlterObjectSchemaStmt:
			move = castNode(AlterObjectSchemaStmt, stmt);
			return move->objectType == OBJECT_EXTENSION ||
				(move->relation != NULL && is_named_by(table, move->relation));
		case T_AlterTableStmt:
			foreach(cell, castNode(AlterTableStmt, stmt)->cmds)
				if (command_changes((AlterTableStmt *) stmt, lfirst(cell), table))
					return true;
			return false;
		case T_AlterEnumStmt:
			/* An enum is hashed by its label. */
			return castNode(AlterEnumStmt, stmt)->oldVal != NULL && is_named_by_user_types(table);
		case T_AlterDomainStmt:
		case T_AlterTypeStmt:
			return false;
		default:
			/* The statement changes a row type, an operator class or a cast. */
			return is_named_by_user_types(table);
	}
}

static List *
tables_with_new_key(const IndexStmt *stmt)
{
	Oid			relid = RangeVarGetRelid(stmt->relation, NoLock, true);

	if (!stmt->unique || stmt->concurrent || !OidIsValid(relid))
		return NIL;
	if (get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE && stmt->relation->inh)
		return find_all_inheritors(relid, NoLock, NULL);
	return list_make1_oid(relid);
}

List *
mgrepl_row_names_changed_by(Node *stmt, const List *held)
{
	const List *candidates = IsA(stmt, IndexStmt) ? tables_with_new_key((IndexStmt *) stmt) : held;
	List	   *tables = NIL;
	ListCell   *cell;

	foreach(cell, candidates)
	{
		Oid			table = lfirst_oid(cell);

		if (get_rel_relkind(table) == RELKIND_RELATION &&
			get_rel_persistence(table) == RELPERSISTENCE_PERMANENT &&
			statement_changes(stmt, table))
			tables = lappend_oid(tables, table);
	}
	return tables;
}

bool
mgrepl_row_names_depend_on(Oid index)
{
	return is_named_by_index(table_of_plain_key(index), index);
}

/* ---- locks ---- */

bool
mgrepl_row_names_may_lock(Oid table)
{
	Oid			schema_owner = GetSysCacheOid1(NAMESPACEOID, Anum_pg_namespace_nspowner,
											   ObjectIdGetDatum(get_rel_namespace(table)));

	return OidIsValid(schema_owner) &&
		(has_privs_of_role(GetUserId(), schema_owner) || MgIsOwner(table, GetUserId()));
}

void
mgrepl_row_names_lock_before(Node *stmt, const List *relids)
{
	Oid			indexed;

	if (relids == NIL || !IsA(stmt, IndexStmt))
		return;
	indexed = RangeVarGetRelid(((IndexStmt *) stmt)->relation, NoLock, true);
	if (!OidIsValid(indexed) || !MgIsOwner(indexed, GetUserId()))
		return;

	/* PostgreSQL locks a parent before its partitions. */
	if (get_rel_relkind(indexed) == RELKIND_PARTITIONED_TABLE)
		LockRelationOid(indexed, ShareLock);
	mgrepl_row_names_lock(relids);
}

void
mgrepl_row_names_lock(const List *relids)
{
	ListCell   *cell;

	foreach(cell, relids)
		if (!CheckRelationOidLockedByMe(lfirst_oid(cell), AccessExclusiveLock, false))
			LockRelationOid(lfirst_oid(cell), ExclusiveLock);
}
