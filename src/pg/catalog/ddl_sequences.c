/*
 * pg/catalog/ddl_sequences.c - see ddl_sequences.h.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_reach.h"
#include "pg/catalog/ddl_sequences.h"

static List *
owned_by_all(const List *relids)
{
	List	   *sequences = NIL;
	ListCell   *cell;

	foreach(cell, relids)
		sequences = list_concat(sequences, getOwnedSequences(lfirst_oid(cell)));
	return sequences;
}

/* Returns the relations that the statement names, and optionally their descendants. */
static List *
named_relations(Node *stmt, bool with_descendants)
{
	List	   *relids = NIL;
	ListCell   *cell;

	foreach(cell, mgrepl_ddl_objects_of(stmt))
	{
		const ObjectAddress *object = lfirst(cell);

		if (object->classId == RelationRelationId && with_descendants)
			relids = list_concat(relids, find_all_inheritors(object->objectId, NoLock, NULL));
		else if (object->classId == RelationRelationId)
			relids = lappend_oid(relids, object->objectId);
	}
	return relids;
}

/* Returns the sequences of the ALTER TABLE's column.  Those of serial columns are optional. */
static List *
owned_by_column(Node *stmt, const char *name, bool with_serial)
{
	bool		recurses = castNode(AlterTableStmt, stmt)->relation->inh;
	List	   *sequences = NIL;
	ListCell   *cell;

	foreach(cell, owned_by_all(named_relations(stmt, recurses)))
	{
		Oid			table;
		int32		column;

		if ((sequenceIsOwned(lfirst_oid(cell), DEPENDENCY_INTERNAL, &table, &column) ||
			 (with_serial &&
			  sequenceIsOwned(lfirst_oid(cell), DEPENDENCY_AUTO, &table, &column))) &&
			column == get_attnum(table, name))
			sequences = lappend_oid(sequences, lfirst_oid(cell));
	}
	return sequences;
}

static List *
changed_by_command(Node *stmt, const AlterTableCmd *cmd)
{
	switch (cmd->subtype)
	{
		case AT_DropColumn:
			return owned_by_column(stmt, cmd->name, true);
		case AT_AlterColumnType:
		case AT_SetIdentity:
		case AT_DropIdentity:
			return owned_by_column(stmt, cmd->name, false);
		case AT_ChangeOwner:
		case AT_SetLogged:
		case AT_SetUnLogged:
			return owned_by_all(named_relations(stmt, false));
		default:
			return NIL;
	}
}

List *
mgrepl_ddl_changed_sequences(Node *stmt)
{
	List	   *sequences = NIL;
	ObjectType	type;
	ListCell   *cell;

	switch (nodeTag(stmt))
	{
		case T_AlterTableStmt:
			foreach(cell, ((AlterTableStmt *) stmt)->cmds)
				sequences = list_concat(sequences, changed_by_command(stmt, lfirst(cell)));
			return sequences;
		case T_TruncateStmt:
			return ((TruncateStmt *) stmt)->restart_seqs ?
				owned_by_all(mgrepl_ddl_truncated((TruncateStmt *) stmt)) : NIL;
		case T_AlterObjectSchemaStmt:
			return ((AlterObjectSchemaStmt *) stmt)->relation != NULL ?
				owned_by_all(named_relations(stmt, false)) : NIL;
		case T_DropStmt:
			type = ((DropStmt *) stmt)->removeType;
			return type == OBJECT_TABLE || type == OBJECT_FOREIGN_TABLE || type == OBJECT_VIEW ?
				owned_by_all(named_relations(stmt, true)) : NIL;
		default:
			return NIL;
	}
}

/* Can dropping another column with CASCADE drop the sequence's column? */
static bool
has_dependent_column(Oid sequence)
{
	Oid			table;
	int32		column;
	HeapTuple	row;

	/* An identity column has a built-in type, and is not computed from others. */
	if (!sequenceIsOwned(sequence, DEPENDENCY_AUTO, &table, &column))
		return false;
	row = SearchSysCacheCopy2(ATTNUM, ObjectIdGetDatum(table), Int16GetDatum(column));
	return !HeapTupleIsValid(row) || ((Form_pg_attribute) GETSTRUCT(row))->attgenerated != '\0' ||
		((Form_pg_attribute) GETSTRUCT(row))->atttypid >= FirstNormalObjectId;
}

List *
mgrepl_ddl_reached_sequences(Node *stmt, const List *reached)
{
	List	   *sequences = NIL;
	ListCell   *cell;

	switch (nodeTag(stmt))
	{
		case T_AlterTableStmt:
			foreach(cell, owned_by_all(reached))
				if (((AlterTableStmt *) stmt)->objtype == OBJECT_TYPE ||
					has_dependent_column(lfirst_oid(cell)))
					sequences = lappend_oid(sequences, lfirst_oid(cell));
			return sequences;
		case T_RenameStmt:
			return ((RenameStmt *) stmt)->renameType == OBJECT_SCHEMA ? owned_by_all(reached) : NIL;
		case T_AlterObjectSchemaStmt:
			return ((AlterObjectSchemaStmt *) stmt)->objectType == OBJECT_EXTENSION ?
				owned_by_all(reached) : NIL;
		case T_DropStmt:
		case T_DropOwnedStmt:
			return owned_by_all(reached);
		default:
			return NIL;
	}
}
