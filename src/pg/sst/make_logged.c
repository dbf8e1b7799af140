/*
 * pg/sst/make_logged.c - see make_logged.h.
 *
 * PostgreSQL refuses SET LOGGED for a table that references another unlogged one, so no table of a
 * cycle could be the first.  Such a foreign key is therefore recorded as a reference to its own
 * table while that table is rewritten.  The rewrite does not use the constraint, and no other
 * transaction sees the change.
 *
 * Rejected: to drop the constraint and add it again.  That needs privileges which the table's owner
 * may have lost, and is impossible for a constraint that a partition inherits.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "commands/tablecmds.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "pg/capture/install.h"
#include "pg/catalog/unlogged.h"
#include "pg/sst/make_logged.h"
#include "pg/sst/owner_settings.h"
#include "pg/util/catalog_write.h"

/* Sets the table that a foreign key references, and returns the previous one. */
static Oid
redirect_reference(Oid constraint, Oid table)
{
	Relation	catalog = table_open(ConstraintRelationId, RowExclusiveLock);
	HeapTuple	row = SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(constraint));
	Oid			previous;

	if (!HeapTupleIsValid(row))
		elog(ERROR, "cache lookup failed for constraint %u", constraint);
	previous = ((Form_pg_constraint) GETSTRUCT(row))->confrelid;
	((Form_pg_constraint) GETSTRUCT(row))->confrelid = table;
	mgrepl_catalog_update(catalog, &row->t_self, row);
	table_close(catalog, RowExclusiveLock);
	CommandCounterIncrement();
	return previous;
}

static void
set_logged(Oid relid)
{
	AlterTableCmd *command = makeNode(AlterTableCmd);

	command->subtype = AT_SetLogged;
	AlterTableInternal(relid, list_make1(command), false);
	CommandCounterIncrement();
}

static void
rewrite(Oid relid)
{
	List	   *constraints = mgrepl_unlogged_references(relid);
	List	   *referenced = NIL;
	ListCell   *constraint;
	ListCell   *table;

	foreach(constraint, constraints)
		referenced = lappend_oid(referenced, redirect_reference(lfirst_oid(constraint), relid));
	mgrepl_with_owner_settings(set_logged, relid);
	forboth(constraint, constraints, table, referenced)
		(void) redirect_reference(lfirst_oid(constraint), lfirst_oid(table));
	if (get_rel_relkind(relid) == RELKIND_RELATION)
		(void) mgrepl_capture_install(relid);
}

List *
mgrepl_make_logged(Oid relid)
{
	List	   *locked = NIL;
	List	   *relations;
	ListCell   *cell;

	/* The foreign keys can change during a wait for a lock, so they are read again. */
	for (;;)
	{
		relations = mgrepl_unlogged_with_referenced(relid);
		if (list_difference_oid(relations, locked) == NIL)
			break;
		foreach(cell, relations)
			LockRelationOid(lfirst_oid(cell), AccessExclusiveLock);
		locked = list_concat_unique_oid(locked, relations);
	}
	foreach(cell, relations)
	{
		if (get_rel_relkind(lfirst_oid(cell)) == RELKIND_PARTITIONED_TABLE)
			mgrepl_unlogged_convert_parent(lfirst_oid(cell));
		else
			rewrite(lfirst_oid(cell));
	}
	return relations;
}
