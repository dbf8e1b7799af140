/*
 * pg/groups/schema/keys.c - see keys.h.
 *
 * PostgreSQL refuses such keys beside foreign partitions.  So the shards are hidden while a key is
 * added, and the keys while a shard is added.  Hiding is an ordinary update of a catalog row, which
 * the same transaction reverses.  Other sessions never see it, and an error rolls it back.
 */
#include "pg/groups/schema/keys.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_trigger.h"
#include "commands/tablecmds.h"
#include "foreign/foreign.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/groups/map.h"
#include "pg/groups/query.h"
#include "pg/util/catalog_write.h"
#include "pg/util/compat.h"
#include "pg/util/extension.h"
#include "pg/writeset/ready.h"

/* ---- catalog rows ---- */

/* As mgrepl_map_rows_with(), including the changes of the current command. */
static List *
rows_with(Oid catalog, Oid index, AttrNumber column, Oid value)
{
	CommandCounterIncrement();
	return mgrepl_map_rows_with(catalog, index, column, value, PG_INT32_MAX);
}

/* Stores a modified result of rows_with(), unless the statement has dropped its object. */
static void
store(Oid catalog, int cache, Oid object, const void *fields, Size size)
{
	Relation	rel = table_open(catalog, RowExclusiveLock);
	HeapTuple	row = SearchSysCacheCopy1(cache, ObjectIdGetDatum(object));

	if (HeapTupleIsValid(row) && memcmp(GETSTRUCT(row), fields, size) != 0)
	{
		memcpy(GETSTRUCT(row), fields, size);
		mgrepl_catalog_update(rel, &row->t_self, row);
	}
	table_close(rel, RowExclusiveLock);
	CommandCounterIncrement();
}

static void
set_indexes(const List *indexes, bool is_unique, bool is_valid)
{
	ListCell   *cell;

	foreach(cell, indexes)
	{
		Form_pg_index index = lfirst(cell);

		index->indisunique = is_unique;
		index->indisvalid = is_valid;
		CacheInvalidateRelcacheByRelid(index->indrelid);
		store(IndexRelationId, INDEXRELID, index->indexrelid, index,
			  offsetof(FormData_pg_index, indcheckxmin));
	}
}

static void
store_constraint(Form_pg_constraint key)
{
	CacheInvalidateRelcacheByRelid(key->conrelid);
	store(ConstraintRelationId, CONSTROID, key->oid, key,
		  offsetof(FormData_pg_constraint, conrelid));
}

static void
set_constraint_types(const List *keys, char type)
{
	ListCell   *cell;

	foreach(cell, keys)
	{
		((Form_pg_constraint) lfirst(cell))->contype = type;
		store_constraint(lfirst(cell));
	}
}

static List *
unique_indexes(Oid table)
{
	List	   *indexes = NIL;
	ListCell   *cell;

	foreach(cell, rows_with(IndexRelationId, IndexIndrelidIndexId, Anum_pg_index_indrelid, table))
		if (((Form_pg_index) lfirst(cell))->indisunique)
			indexes = lappend(indexes, lfirst(cell));
	return indexes;
}

static List *
foreign_keys_from(Oid table)
{
	List	   *keys = NIL;
	ListCell   *cell;

	foreach(cell, rows_with(ConstraintRelationId, ConstraintRelidTypidNameIndexId,
							Anum_pg_constraint_conrelid, table))
		if (((Form_pg_constraint) lfirst(cell))->contype == CONSTRAINT_FOREIGN)
			keys = lappend(keys, lfirst(cell));
	return keys;
}

static List *
foreign_keys_from_or_to(Oid table)
{
	return list_concat(foreign_keys_from(table),
					   rows_with(ConstraintRelationId, InvalidOid, Anum_pg_constraint_confrelid,
								 table));
}

/* On a reference table, they would search all shards for each row that is deleted. */
static void
drop_key_triggers(Oid table)
{
	ListCell   *key;
	ListCell   *cell;

	foreach(key, foreign_keys_from(table))
	{
		foreach(cell, rows_with(TriggerRelationId, TriggerConstraintIndexId,
								Anum_pg_trigger_tgconstraint,
								((Form_pg_constraint) lfirst(key))->oid))
		{
			ObjectAddress trigger = {TriggerRelationId, ((Form_pg_trigger) lfirst(cell))->oid, 0};

			(void) deleteDependencyRecordsFor(TriggerRelationId, trigger.objectId, false);
			CommandCounterIncrement();
			performDeletion(&trigger, DROP_RESTRICT, PERFORM_DELETION_INTERNAL);
		}
	}
}

/* ---- statements ---- */

static bool
is_sharded(Oid relid)
{
	return mgrepl_map_kind(relid) == MG_MAP_SHARDED;
}

static Oid
lock_as_owner(const RangeVar *name, LOCKMODE mode)
{
	return RangeVarGetRelidExtended(name, mode, 0, RangeVarCallbackOwnsRelation, NULL);
}

static void
run_without_keys(Oid table, void (*run) (void *arg), void *arg)
{
	List	   *indexes = unique_indexes(table);
	List	   *keys = foreign_keys_from_or_to(table);

	set_indexes(indexes, false, false);
	set_constraint_types(keys, CONSTRAINT_TRIGGER);
	run(arg);
	set_constraint_types(keys, CONSTRAINT_FOREIGN);
	set_indexes(indexes, true, false);
	drop_key_triggers(table);
}

/* A foreign key needs a valid index. */
static void
run_without_shards(const List *tables, void (*run) (void *arg), void *arg)
{
	ListCell   *cell;

	foreach(cell, tables)
	{
		LockRelationOid(lfirst_oid(cell), ShareRowExclusiveLock);
		SetRelationHasSubclass(lfirst_oid(cell), false);
		set_indexes(unique_indexes(lfirst_oid(cell)), true, true);
	}
	run(arg);
	foreach(cell, tables)
	{
		SetRelationHasSubclass(lfirst_oid(cell), true);
		set_indexes(unique_indexes(lfirst_oid(cell)), true, false);
		drop_key_triggers(lfirst_oid(cell));
	}
}

List *
mgrepl_keys_new_constraints(const AlterTableStmt *stmt)
{
	List	   *constraints = NIL;
	ListCell   *cell;

	foreach(cell, stmt->cmds)
	{
		AlterTableCmd *cmd = lfirst(cell);

		if (cmd->subtype == AT_AddConstraint)
			constraints = lappend(constraints, cmd->def);
		else if (cmd->subtype == AT_AddColumn)
			constraints = list_concat(constraints, castNode(ColumnDef, cmd->def)->constraints);
	}
	return constraints;
}

bool
mgrepl_keys_adds_only_keys(const AlterTableStmt *stmt)
{
	ListCell   *cell;

	foreach(cell, stmt->cmds)
	{
		AlterTableCmd *cmd = lfirst(cell);
		Constraint *key = (Constraint *) cmd->def;

		if (cmd->subtype != AT_AddConstraint ||
			(key->contype != CONSTR_FOREIGN && key->contype != CONSTR_UNIQUE))
			return false;
	}
	return true;
}

/* The tables at both ends of the foreign keys that a change of a column's type may add again. */
static List *
rebuilt_key_tables(const AlterTableStmt *stmt, Oid table)
{
	bool		changes_type = false;
	List	   *tables = NIL;
	ListCell   *cell;

	foreach(cell, stmt->cmds)
		changes_type |= lfirst_node(AlterTableCmd, cell)->subtype == AT_AlterColumnType;
	foreach(cell, changes_type ? foreign_keys_from_or_to(table) : NIL)
	{
		tables = list_append_unique_oid(tables, ((Form_pg_constraint) lfirst(cell))->conrelid);
		tables = list_append_unique_oid(tables, ((Form_pg_constraint) lfirst(cell))->confrelid);
	}
	return tables;
}

/* Before version 18, a partitioned table accepts no NOT VALID key.  So it is marked afterwards. */
static void
add_unvalidated_key(Oid table, Constraint *key, const List *hidden, void (*run) (void *arg),
					void *arg)
{
	List	   *before = NIL;
	ListCell   *cell;

	foreach(cell, foreign_keys_from(table))
		before = lappend_oid(before, ((Form_pg_constraint) lfirst(cell))->oid);
	key->initially_valid = true;
	run_without_shards(hidden, run, arg);
	foreach(cell, foreign_keys_from(table))
	{
		Form_pg_constraint added = lfirst(cell);

		if (list_member_oid(before, added->oid))
			continue;
		added->convalidated = false;
		store_constraint(added);
	}
}

/*
 * Is a conversion adding the foreign keys of a table that it has just filled?  The groups have
 * checked them.  A validation would plan a query of two owners' tables, and so run their code.
 *
 * An outdated unshard_table() does not run the deferred checks, and needs the validation.
 */
static bool
is_replacement(Oid relid)
{
	Relation	table;
	bool		is_new;

	if ((!mgrepl_is_applier && mgrepl_map_forward_ddl) || !superuser() ||
		!OidIsValid(get_namespace_oid(MG_CONVERSION_SCHEMA, true)) ||
		mgrepl_extension_is_outdated())
		return false;
	table = relation_open(relid, AccessShareLock);
	is_new = table->rd_createSubid != InvalidSubTransactionId;
	relation_close(table, AccessShareLock);
	return is_new;
}

/* ddl.c shards or refuses an ordinary table that comes to reference a sharded one. */
static void
alter_table(AlterTableStmt *stmt, Oid table, void (*run) (void *arg), void *arg)
{
	List	   *hidden = rebuilt_key_tables(stmt, table);
	bool		hides_table = is_sharded(table) && mgrepl_keys_adds_only_keys(stmt);
	Constraint *unvalidated = NULL;
	ListCell   *cell;

	foreach(cell, mgrepl_keys_new_constraints(stmt))
	{
		Constraint *key = lfirst(cell);
		Oid			referenced;

		if (key->contype != CONSTR_FOREIGN)
			continue;
		referenced = RangeVarGetRelid(key->pktable, NoLock, true);
		hidden = list_append_unique_oid(hidden, referenced);
		key->skip_validation |= is_sharded(referenced) || is_replacement(table);
		if (hides_table && !key->initially_valid && !MgIsNotEnforced(key))
			unvalidated = key;
	}

	/* This is a sharded table whose foreign tables ddl.c has dropped for the statement. */
	if (list_member_oid(hidden, table) && get_rel_relkind(table) == RELKIND_PARTITIONED_TABLE &&
		find_inheritance_children(lock_as_owner(stmt->relation, ShareRowExclusiveLock),
								  NoLock) == NIL)
		set_indexes(unique_indexes(table), true, true);

	foreach(cell, hidden)
		if (lfirst_oid(cell) == table || !is_sharded(lfirst_oid(cell)))
			hidden = foreach_delete_current(hidden, cell);
	if (hides_table)
	{
		hidden = lcons_oid(table, hidden);
		stmt->relation->inh = true;
	}
	if (hidden != NIL)
		(void) lock_as_owner(stmt->relation, ShareRowExclusiveLock);
	if (unvalidated != NULL && list_length(stmt->cmds) == 1)
		add_unvalidated_key(table, unvalidated, hidden, run, arg);
	else
		run_without_shards(hidden, run, arg);
}

void
mgrepl_keys_run(PlannedStmt **statement, void (*run) (void *arg), void *arg)
{
	Node	   *stmt = (*statement)->utilityStmt;
	IndexStmt  *index = (IndexStmt *) stmt;
	CreateForeignTableStmt *shard = (CreateForeignTableStmt *) stmt;
	Oid			altered = IsA(stmt, AlterTableStmt) && mgrepl_map_has_groups() ?
		RangeVarGetRelid(((AlterTableStmt *) stmt)->relation, NoLock, true) : InvalidOid;

	if (OidIsValid(altered))
	{
		*statement = copyObjectImpl(*statement);
		alter_table((AlterTableStmt *) (*statement)->utilityStmt, altered, run, arg);
	}
	else if (IsA(stmt, IndexStmt) && index->unique && mgrepl_map_has_groups() &&
			 is_sharded(RangeVarGetRelid(index->relation, NoLock, true)))
		run_without_shards(list_make1_oid(lock_as_owner(index->relation, ShareRowExclusiveLock)),
						   run, arg);
	else if (IsA(stmt, CreateForeignTableStmt) && shard->base.partbound != NULL &&
			 mgrepl_map_has_groups() &&
			 mgrepl_is_group(get_foreign_server_oid(shard->servername, false)))
		run_without_keys(lock_as_owner(linitial(shard->base.inhRelations), AccessExclusiveLock),
						 run, arg);
	else
		run(arg);
}
