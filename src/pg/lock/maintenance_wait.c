/*
 * pg/lock/maintenance_wait.c - see maintenance_wait.h.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/table.h"
#include "access/tableam.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "commands/defrem.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "utils/acl.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"

#include "pg/lock/held_locks.h"
#include "pg/lock/maintenance_wait.h"
#include "pg/lock/table_locks.h"
#include "pg/util/compat.h"

/* No relation has this OID, so PostgreSQL skips it. */
#define NO_RELATION		1

/*
 * Unless "wait", returns false if another node holds a conflicting lock.  A role must not wait in
 * the queue of a table that PostgreSQL would refuse or skip for it.
 */
static bool
await_table(Oid relid, mg_lock_mode mode, bool wait)
{
	uint64		key = mgrepl_table_lock_key(relid);
	bool		is_free;

	if (key == 0 || !mgrepl_lock_meets_strong(key, mode) || !MgMayMaintain(relid, GetUserId()))
		return true;
	is_free = mgrepl_await_table(key, mode, wait);
	AcceptInvalidationMessages();
	return is_free;
}

static List *
with_partitions(Oid relid)
{
	return get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE ?
		find_all_inheritors(relid, NoLock, NULL) : list_make1_oid(relid);
}

static List *
tables_of_schema(Oid schema)
{
	Relation	classes = table_open(RelationRelationId, AccessShareLock);
	TableScanDesc scan = table_beginscan_catalog(classes, 0, NULL);
	List	   *relids = NIL;
	HeapTuple	tuple;

	while ((tuple = heap_getnext(scan, ForwardScanDirection)) != NULL)
		if (((Form_pg_class) GETSTRUCT(tuple))->relnamespace == schema)
			relids = lappend_oid(relids, ((Form_pg_class) GETSTRUCT(tuple))->oid);
	table_endscan(scan);
	table_close(classes, AccessShareLock);
	return relids;
}

static List *
reindexed_tables(const ReindexStmt *stmt)
{
	Oid			relid = stmt->relation != NULL ?
		RangeVarGetRelid(stmt->relation, NoLock, true) : InvalidOid;

	if (OidIsValid(relid))
		return with_partitions(stmt->kind == REINDEX_OBJECT_INDEX ?
							   IndexGetRelation(relid, true) : relid);
	return stmt->kind == REINDEX_OBJECT_SCHEMA ?
		tables_of_schema(get_namespace_oid(stmt->name, true)) : NIL;
}

void
mgrepl_maintenance_wait_for_users(const ReindexStmt *stmt, LOCKMODE mode)
{
	ListCell   *cell;

	if (!mgrepl_held_locks_apply())
		return;
	foreach(cell, reindexed_tables(stmt))
	{
		uint64		key = mgrepl_table_lock_key(lfirst_oid(cell));

		if (key != 0 && MgMayMaintain(lfirst_oid(cell), GetUserId()))
			mgrepl_await_lockers(key, (mg_lock_mode) mode);
	}
}

static bool
has_option(const VacuumStmt *stmt, const char *name)
{
	ListCell   *cell;

	foreach(cell, stmt->options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, name) == 0)
			return defGetBoolean(lfirst(cell));
	return false;
}

static bool
is_locked(Oid relid)
{
	return !await_table(relid, MG_LOCK_SHARE_UPDATE_EXCLUSIVE, false);
}

/*
 * Returns the entries that replace "named".  PostgreSQL does not expand an entry that has an OID.
 * As on one server, only a named table is skipped with a warning, and ANALYZE of a parent waits
 * until it can read all children.
 */
static List *
without_locked(const VacuumStmt *stmt, VacuumRelation *named)
{
	Oid			relid = OidIsValid(named->oid) ? InvalidOid :
		RangeVarGetRelid(named->relation, NoLock, true);
	List	   *entries = NIL;
	ListCell   *cell;

	if (!OidIsValid(relid))
		return list_make1(named);
	if (is_locked(relid))
	{
		ereport(WARNING,
				(errcode(ERRCODE_LOCK_NOT_AVAILABLE),
				 errmsg("skipping %s of \"%s\" --- lock not available",
						stmt->is_vacuumcmd ? "vacuum" : "analyze", named->relation->relname)));
		return list_make1(makeVacuumRelation(NULL, NO_RELATION, NIL));
	}
	if (!stmt->is_vacuumcmd || has_option(stmt, "analyze"))
		foreach(cell, find_all_inheritors(relid, NoLock, NULL))
			(void) await_table(lfirst_oid(cell), MG_LOCK_ACCESS_SHARE, true);
	if (get_rel_relkind(relid) != RELKIND_PARTITIONED_TABLE || !named->relation->inh)
		return list_make1(named);
	foreach(cell, with_partitions(relid))
		if (lfirst_oid(cell) == relid || !is_locked(lfirst_oid(cell)))
			entries = lappend(entries,
							  makeVacuumRelation(lfirst_oid(cell) == relid ? named->relation : NULL,
												 lfirst_oid(cell), named->va_cols));
	return entries;
}

static void
skip_locked(VacuumStmt *stmt)
{
	List	   *entries = NIL;
	ListCell   *cell;

	foreach(cell, stmt->rels)
		entries = list_concat(entries, without_locked(stmt, lfirst_node(VacuumRelation, cell)));
	stmt->rels = entries;
}

PlannedStmt *
mgrepl_maintenance_wait(PlannedStmt *statement)
{
	Node	   *command = statement->utilityStmt;

	if (IsA(command, VacuumStmt) && has_option((VacuumStmt *) command, "skip_locked"))
	{
		mgrepl_table_locking = MG_TABLES_IGNORED;
		if (!mgrepl_held_locks_apply() || !mgrepl_lock_any_strong())
			return statement;
		statement = copyObject(statement);
		skip_locked((VacuumStmt *) statement->utilityStmt);
	}
	else if (IsA(command, VacuumStmt) || IsA(command, ReindexStmt) || IsA(command, ClusterStmt))
		mgrepl_table_locking = MG_TABLES_MAINTENANCE;
	return statement;
}
