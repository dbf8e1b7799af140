/*
 * pg/ddl/reconcile/before.c - what another node takes out of a statement's way before it runs it,
 * though its origin need not.
 *
 * - Foreign keys to a column that gets another type, or is computed in another way.  PostgreSQL makes them anew, and looks
 *	 whether the rows of the other table still find theirs.  Where the rows of the altered
 *	 table come from the origin (pg/ddl/contents.c) it is empty at that moment, and they would
 *	 find none.  So these keys are dropped, and come back behind the statement as valid: the
 *	 origin has looked.
 * - All foreign keys of such a column, if the statement has failed for a name.  PostgreSQL makes keys
 *	 anew in the order of pg_depend's rows, which is each node's own.  The part of one key for a
 *	 partition can then take the name of a later key.  They come back in the order of their OIDs.
 * - What the same statement drops.  PostgreSQL carries out the commands of one ALTER TABLE in
 *	 an order of its own: first all that drop something, then new types, then the rest.  A
 *	 foreign key that is gone by then must not come back, so an empty table is altered in
 *	 these parts.
 * - Indexes whose operator class is dropped with all that depends on it.  PostgreSQL may drop
 *	 the function first that reads the index's options (siglen = ...), and then it can open
 *	 the index only if the process has it in its cache.  The origin's session had, or it would
 *	 have got an error; an applier may have not.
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
#include "catalog/index.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_opclass.h"
#include "commands/comment.h"
#include "commands/matview.h"
#include "commands/tablecmds.h"
#include "lib/stringinfo.h"
#include "pgstat.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "storage/predicate.h"
#include "storage/proc.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/relcache.h"
#include "utils/ruleutils.h"

#include "pg/catalog/ddl_local.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/catalog/ddl_text.h"
#include "pg/ddl/reconcile/before.h"
#include "pg/ddl/reconcile/refilled.h"
#include "pg/ddl/reconcile/reindex.h"
#include "pg/patch/caches.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/util/xact_state.h"
#include "pg/writeset/value.h"

/* ---- the parts of ALTER TABLE ---- */

void
mgrepl_ddl_forget_emptied(void)
{
	mgrepl_xact()->emptied_tables = NIL;
}

static void
note_emptied(Oid relid)
{
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);

	mgrepl_xact()->emptied_tables = lappend_oid(mgrepl_xact()->emptied_tables, relid);
	MemoryContextSwitchTo(caller);
}

bool
mgrepl_ddl_is_emptied(Oid relid)
{
	bool		emptied = true;
	ListCell   *lc;

	LockRelationOid(relid, AccessExclusiveLock);	/* the others are locked by being listed */
	foreach(lc, find_all_inheritors(relid, AccessShareLock, NULL))
	{
		Relation	rel = relation_open(lfirst_oid(lc), NoLock);

		if (rel->rd_rel->relkind == RELKIND_RELATION)
			emptied &= list_member_oid(mgrepl_xact()->emptied_tables, lfirst_oid(lc)) && RelationGetNumberOfBlocks(rel) == 0;
		relation_close(rel, NoLock);
	}
	return emptied;
}

/* It was emptied, and the origin's rows come behind the statement. */
static bool
awaits_rows(Oid relid)
{
	Relation	rel;
	bool		awaits;

	if (!list_member_oid(mgrepl_xact()->emptied_tables, relid))
		return false;
	rel = relation_open(relid, NoLock);
	awaits = rel->rd_rel->relpersistence == RELPERSISTENCE_PERMANENT && RelationGetNumberOfBlocks(rel) == 0;
	relation_close(rel, NoLock);
	return awaits;
}

static bool
any_awaits_rows(Oid relid)
{
	ListCell   *lc;

	foreach(lc, find_all_inheritors(relid, NoLock, NULL))
		if (awaits_rows(lfirst_oid(lc)))
			return true;
	return false;
}

bool
mgrepl_ddl_lacks_referenced_rows(Oid relid)
{
	return get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE ? any_awaits_rows(relid) : awaits_rows(relid);
}

bool
mgrepl_ddl_goes_in_parts(const AlterTableStmt *stmt, Oid relid)
{
	ListCell   *lc;

	/* No table is emptied for a statement that lets readers in, and the look would lock them out. */
	if (AlterTableGetLockLevel(stmt->cmds) < AccessExclusiveLock)
		return false;
	if (mgrepl_ddl_is_emptied(relid))
		return true;

	/* Unlogged heirs have kept their rows, for which USING can need a column that is dropped. */
	foreach(lc, stmt->cmds)
		if (lfirst_node(AlterTableCmd, lc)->subtype == AT_DropColumn)
			return false;
	return any_awaits_rows(relid);
}

bool
mgrepl_ddl_alters_emptied(Node *stmt)
{
	Oid			relid;
	ListCell   *lc;

	if (!IsA(stmt, AlterTableStmt) || mgrepl_xact()->emptied_tables == NIL)
		return false;
	relid = mgrepl_ddl_relid_with_all_rights(((AlterTableStmt *) stmt)->relation, NoLock, true);

	/* No lock for a table that nobody has emptied. */
	foreach(lc, OidIsValid(relid) ? find_all_inheritors(relid, NoLock, NULL) : NIL)
		if (list_member_oid(mgrepl_xact()->emptied_tables, lfirst_oid(lc)))
			return mgrepl_ddl_is_emptied(relid);
	return false;
}

typedef enum Part
{
	PART_DROPS,
	PART_TYPES,
	PART_REST,
	PART_OWNER,					/* defaults are set behind the rest, by a role that may have no right to that afterwards */
	PARTS
} Part;

/* As commands/tablecmds.c orders them (ATPrepCmd). */
static Part
part_of(const AlterTableCmd *cmd)
{
	switch (cmd->subtype)
	{
		case AT_DropColumn:
		case AT_DropConstraint:
		case AT_DropNotNull:
		case AT_DropExpression:
		case AT_DropIdentity:
			return PART_DROPS;
		case AT_SetRelOptions:
		case AT_ResetRelOptions:
		case AT_ReplaceRelOptions:
			/* PostgreSQL sets options before it makes a TOAST table for new types, and forgets those for that table. */
			return PART_DROPS;
		case AT_ColumnDefault:
			return cmd->def == NULL ? PART_DROPS : PART_REST;
		case AT_AlterColumnType:
			return PART_TYPES;
		case AT_ChangeOwner:
			return PART_OWNER;
		default:
			return PART_REST;
	}
}

List *
mgrepl_ddl_parts(RawStmt *raw)
{
	AlterTableStmt *stmt = (AlterTableStmt *) raw->stmt;
	List	   *cmds[PARTS] = {NIL};
	List	   *parts = NIL;
	Oid			relid;
	ListCell   *lc;

	if (!IsA(stmt, AlterTableStmt) || (stmt->objtype != OBJECT_TABLE && stmt->objtype != OBJECT_FOREIGN_TABLE))
		return list_make1(raw);
	foreach(lc, stmt->cmds)
	{
		Part		part = part_of(lfirst_node(AlterTableCmd, lc));

		cmds[part] = lappend(cmds[part], lfirst(lc));
	}
	relid = RangeVarGetRelid(stmt->relation, NoLock, true);
	if (list_length(cmds[part_of(linitial_node(AlterTableCmd, stmt->cmds))]) == list_length(stmt->cmds) ||
		!OidIsValid(relid) || !mgrepl_ddl_goes_in_parts(stmt, relid))
		return list_make1(raw);
	for (Part part = 0; part < PARTS; part++)
	{
		RawStmt    *one = copyObject(raw);

		((AlterTableStmt *) one->stmt)->cmds = cmds[part];
		if (cmds[part] != NIL)
			parts = lappend(parts, one);
	}
	return parts;
}

/* ---- foreign keys ---- */

static bool
is_altered(const AlterTableStmt *stmt, const char *column)
{
	ListCell   *lc;

	foreach(lc, stmt->cmds)
	{
		AlterTableCmd *cmd = lfirst_node(AlterTableCmd, lc);

		if ((cmd->subtype == AT_AlterColumnType || MgSetsExpression(cmd)) && strcmp(cmd->name, column) == 0)
			return true;
	}
	return false;
}

bool
mgrepl_ddl_try_references_in_order(MgFailure *failure)
{
	const ErrorData *error = failure->error;
	Node	   *stmt = failure->stmt;
	bool		retypes = false;
	ListCell   *lc;

	if (mgrepl_remedy_state.keys_in_order || error->sqlerrcode != ERRCODE_DUPLICATE_OBJECT || !IsA(stmt, AlterTableStmt))
		return false;
	foreach(lc, ((AlterTableStmt *) stmt)->cmds)
	{
		AlterTableType kind = lfirst_node(AlterTableCmd, lc)->subtype;

		/* A key that the statement drops or changes must be there for it. */
		if (kind == AT_DropColumn || kind == AT_DropConstraint || kind == AT_AlterConstraint || kind == AT_ValidateConstraint)
			return false;
		retypes |= kind == AT_AlterColumnType;
	}
	mgrepl_remedy_state.keys_in_order = retypes;
	return mgrepl_remedy_state.keys_in_order;
}

bool
mgrepl_ddl_takes_references_out(const AlterTableStmt *stmt, Oid relid)
{
	return mgrepl_ddl_goes_in_parts(stmt, relid) || mgrepl_remedy_state.keys_in_order;
}

/* Partitions have theirs from the table above. */
static bool
references_altered(const AlterTableStmt *stmt, List *tables, HeapTuple constraint)
{
	Form_pg_constraint form = (Form_pg_constraint) GETSTRUCT(constraint);
	int			n;
	AttrNumber	own[INDEX_MAX_KEYS];
	AttrNumber	referenced[INDEX_MAX_KEYS];
	Oid			equal[INDEX_MAX_KEYS];
	bool		to = list_member_oid(tables, form->confrelid);
	bool		from = mgrepl_remedy_state.keys_in_order && list_member_oid(tables, form->conrelid);

	if (form->contype != CONSTRAINT_FOREIGN || OidIsValid(form->conparentid) || !(to || from))
		return false;
	DeconstructFkConstraintRow(constraint, &n, own, referenced, equal, NULL, NULL, NULL, NULL);
	for (int i = 0; i < n; i++)
		if ((to && is_altered(stmt, get_attname(form->confrelid, referenced[i], false))) ||
			(from && is_altered(stmt, get_attname(form->conrelid, own[i], false))))
			return true;
	return false;
}

/* With the schema of the table that it refers to: the statement may make a name that comes earlier in search_path. */
static char *
definition_again(Oid constraint)
{
	char	   *sql;

	MG_RUN_WITH_SETTINGS(MG_RUN_UNDO_SETS);
	{
		mgrepl_value_set_neutral(MG_NEEDS_SETTINGS);
		sql = pg_get_constraintdef_command(constraint);
	}
	MG_END_RUN();
	return sql;
}

static char *
comment_again(const char *comment, Form_pg_constraint form)
{
	return psprintf("COMMENT ON CONSTRAINT %s ON %s IS %s", quote_identifier(NameStr(form->conname)),
					quote_qualified_identifier(get_namespace_name(get_rel_namespace(form->conrelid)), get_rel_name(form->conrelid)),
					quote_literal_cstr(comment));
}

List *
mgrepl_ddl_take_references_out(const AlterTableStmt *stmt, Oid relid)
{
	List	   *tables = find_all_inheritors(relid, NoLock, NULL);
	ObjectAddresses *keys = new_object_addresses();
	List	   *again = NIL;
	Relation	catalog = table_open(ConstraintRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, ConstraintOidIndexId, true, NULL, 0, NULL);
	HeapTuple	tuple;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_constraint form = (Form_pg_constraint) GETSTRUCT(tuple);
		ObjectAddress key;
		char	   *comment;

		if (!references_altered(stmt, tables, tuple))
			continue;
		LockRelationOid(form->conrelid, AccessExclusiveLock);	/* as ALTER TABLE does */
		ObjectAddressSet(key, ConstraintRelationId, form->oid);
		add_exact_object_address(&key, keys);
		again = lappend(again, definition_again(form->oid));
		if ((comment = GetComment(form->oid, ConstraintRelationId, 0)) != NULL)
			again = lappend(again, comment_again(comment, form));
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	performMultipleDeletions(keys, DROP_RESTRICT, PERFORM_DELETION_INTERNAL);
	free_object_addresses(keys);
	CommandCounterIncrement();
	return again;
}

/* ---- indexes ---- */

static bool
note_operator_class(const ObjectAddress *object, Oid schema, void *arg)
{
	List	  **classes = arg;

	if (object->classId == OperatorClassRelationId)
		*classes = list_append_unique_oid(*classes, object->objectId);
	return object->classId != RelationRelationId;	/* of a table only some columns go */
}

static void
add_indexes(ObjectAddresses *to, Oid class)
{
	Relation	depend = table_open(DependRelationId, AccessShareLock);
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&keys[0], Anum_pg_depend_refclassid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(OperatorClassRelationId));
	ScanKeyInit(&keys[1], Anum_pg_depend_refobjid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(class));
	scan = systable_beginscan(depend, DependReferenceIndexId, true, NULL, 2, keys);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_depend form = (Form_pg_depend) GETSTRUCT(tuple);
		Oid			constraint;
		ObjectAddress object;

		if (form->classid != RelationRelationId)
			continue;
		constraint = get_index_constraint(form->objid);
		if (OidIsValid(constraint))
			ObjectAddressSet(object, ConstraintRelationId, constraint);
		else
			ObjectAddressSet(object, RelationRelationId, form->objid);
		if (!object_address_present(&object, to))
			add_exact_object_address(&object, to);
	}
	systable_endscan(scan);
	table_close(depend, AccessShareLock);
}

void
mgrepl_ddl_drop_indexes_first(Node *stmt)
{
	ObjectAddresses *indexes = new_object_addresses();
	List	   *classes = NIL;
	ListCell   *lc;

	if (IsA(stmt, DropOwnedStmt) || ((DropStmt *) stmt)->behavior == DROP_CASCADE)
		mgrepl_ddl_follow_dependents(mgrepl_ddl_objects_of(stmt), note_operator_class, &classes);
	foreach(lc, classes)
		add_indexes(indexes, lfirst_oid(lc));
	performMultipleDeletions(indexes, DROP_CASCADE, PERFORM_DELETION_QUIETLY);
	free_object_addresses(indexes);
	CommandCounterIncrement();
}

/* As REINDEX does to an empty table, but without a look at expressions (index_info).  The TOAST table goes along. */
static void
empty_files(Relation rel)
{
	List	   *indexes = RelationGetIndexList(rel);
	ListCell   *cell;

	MgSetNewFile(rel);
	CommandCounterIncrement();
	foreach(cell, indexes)
	{
		Relation	index = index_open(lfirst_oid(cell), AccessExclusiveLock);

		TransferPredicateLocksToHeapRelation(index);
		MgSetNewFile(index);
		MgRebuildIndex(rel, index, BuildDummyIndexInfo(index));
		index_close(index, NoLock);
	}
	list_free(indexes);
	if (OidIsValid(rel->rd_rel->reltoastrelid))
	{
		Relation	toast = table_open(rel->rd_rel->reltoastrelid, AccessExclusiveLock);

		empty_files(toast);
		table_close(toast, NoLock);
	}
}

/*
 * TRUNCATE reads the expressions of indexes, and computes each call with constant arguments.  The origin's
 * session may have had the result from before, when the function did not fail yet.  Of a table whose files
 * are new in the subtransaction PostgreSQL reads none.  It then leaves invalid indexes as they are, where
 * the origin has made those valid that decide nothing about rows.
 */
static void
spare_expressions(Relation rel)
{
	List	   *invalid = NIL;
	bool		computes = false;
	ListCell   *lc;

	if (rel->rd_rel->relkind != RELKIND_RELATION)
		return;
	foreach(lc, RelationGetIndexList(rel))
	{
		Relation	index = index_open(lfirst_oid(lc), AccessExclusiveLock);
		Form_pg_index form = index->rd_index;

		computes |= !heap_attisnull(index->rd_indextuple, Anum_pg_index_indexprs, NULL) || !heap_attisnull(index->rd_indextuple, Anum_pg_index_indpred, NULL);
		if (!form->indisunique && !form->indisexclusion && (!form->indisvalid || !form->indisready || form->indcheckxmin))
			invalid = lappend_oid(invalid, lfirst_oid(lc));
		index_close(index, NoLock);
	}
	if (!computes)
		return;
	empty_files(rel);
	CommandCounterIncrement();
	foreach(lc, invalid)
		mgrepl_index_mark(lfirst_oid(lc), true, true, false);
	CommandCounterIncrement();
}

/*
 * All tables that it reaches are open and locked, so that their entries in the
 * relation cache stay as they are; triggers that the entries do not show do not
 * fire.  The change of the storage makes the entries anew.
 */
void
mgrepl_ddl_empty(List *relids, DropBehavior behavior, bool restart_sequences)
{
	List	   *logged = NIL;
	List	   *rels = NIL;
	List	   *more;
	ListCell   *lc;

	while ((more = list_difference_oid(heap_truncate_find_FKs(relids), relids)) != NIL)
	{
		foreach(lc, more)
			LockRelationOid(lfirst_oid(lc), AccessExclusiveLock);
		relids = list_concat(relids, more);
	}
	foreach(lc, relids)
		mgrepl_ddl_drop_left_over(lfirst_oid(lc), NoLock);	/* it would be built, as a valid one */
	foreach(lc, relids)
	{
		Relation	rel = table_open(lfirst_oid(lc), NoLock);

		/* The origin has emptied a foreign table where its rows are: there may be new ones by now. */
		if (RELATION_IS_OTHER_TEMP(rel) || rel->rd_rel->relkind == RELKIND_FOREIGN_TABLE)
		{
			table_close(rel, AccessExclusiveLock);
			relids = foreach_delete_current(relids, lc);
			continue;
		}
		spare_expressions(rel);
		rels = lappend(rels, rel);
		if (RelationIsLogicallyLogged(rel))
			logged = lappend_oid(logged, RelationGetRelid(rel));
	}
	foreach(lc, rels)
		mgrepl_cache_hide_truncate_triggers(lfirst(lc));
	MgTruncate(rels, relids, logged, behavior, restart_sequences);
	foreach(lc, rels)
		table_close((Relation) lfirst(lc), NoLock);
	CommandCounterIncrement();
}

void
mgrepl_ddl_empty_files(Oid relid)
{
	Relation	rel = table_open(relid, AccessExclusiveLock);

	empty_files(rel);
	RelationClearMissing(rel);	/* of columns that were added: no row is left that needs them */
	pgstat_count_truncate(rel);
	note_emptied(relid);
	if (rel->rd_rel->relkind == RELKIND_MATVIEW)
		SetMatViewPopulatedState(rel, true);
	else if (rel->rd_createSubid == InvalidSubTransactionId)
		mgrepl_refilled_note(relid);
	table_close(rel, NoLock);
	CommandCounterIncrement();
}
