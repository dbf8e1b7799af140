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
#include "utils/acl.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"

#include "pg/lock/maintenance_wait.h"
#include "pg/lock/table_locks.h"
#include "pg/submit/held_locks.h"
#include "pg/util/compat.h"

/* A role must not wait in the queue of a table that PostgreSQL would refuse or skip for it. */
static bool
is_contested(Oid relid, uint64 *key)
{
	*key = mgrepl_table_lock_key(relid);
	return *key != 0 && mgrepl_lock_meets_strong(*key, MG_LOCK_SHARE_UPDATE_EXCLUSIVE) &&
		MgMayMaintain(relid, GetUserId());
}

static void
wait_for_table(Oid relid)
{
	uint64		key;

	if (!is_contested(relid, &key))
		return;
	mgrepl_await_table(key, MG_LOCK_SHARE_UPDATE_EXCLUSIVE);
	AcceptInvalidationMessages();
}

static List *
with_partitions(Oid relid)
{
	return get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE ?
		find_all_inheritors(relid, NoLock, NULL) : list_make1_oid(relid);
}

static void
wait_for_tree(Oid relid)
{
	ListCell   *cell;

	foreach(cell, with_partitions(relid))
		wait_for_table(lfirst_oid(cell));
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

static void
wait_for_reindex(const ReindexStmt *stmt)
{
	Oid			relid = stmt->relation != NULL ?
		RangeVarGetRelid(stmt->relation, NoLock, true) : InvalidOid;
	ListCell   *cell;

	if (OidIsValid(relid))
		wait_for_tree(stmt->kind == REINDEX_OBJECT_INDEX ? IndexGetRelation(relid, true) : relid);
	else if (stmt->kind == REINDEX_OBJECT_SCHEMA)
		foreach(cell, tables_of_schema(get_namespace_oid(stmt->name, true)))
			wait_for_table(lfirst_oid(cell));
}

static bool
skips_locked(const VacuumStmt *stmt)
{
	ListCell   *cell;

	foreach(cell, stmt->options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, "skip_locked") == 0)
			return defGetBoolean(lfirst(cell));
	return false;
}

/* A table that is dropped during the wait keeps its OID in the list, so PostgreSQL skips it. */
static void
wait_for_vacuum(VacuumStmt *stmt)
{
	List	   *relids = NIL;
	ListCell   *cell;

	foreach(cell, stmt->rels)
	{
		const VacuumRelation *named = lfirst_node(VacuumRelation, cell);

		relids = lappend_oid(relids, OidIsValid(named->oid) ? named->oid :
							 RangeVarGetRelid(named->relation, NoLock, true));
	}
	foreach(cell, relids)
		wait_for_tree(lfirst_oid(cell));
	foreach(cell, relids)
		if (get_rel_relkind(lfirst_oid(cell)) == '\0')
			list_nth_node(VacuumRelation, stmt->rels, foreach_current_index(cell))->oid =
				lfirst_oid(cell);
}

PlannedStmt *
mgrepl_maintenance_wait(PlannedStmt *statement)
{
	Node	   *command = statement->utilityStmt;

	if (!mgrepl_held_locks_apply() || !mgrepl_lock_any_strong())
		return statement;
	if (IsA(command, VacuumStmt) && !skips_locked((VacuumStmt *) command))
	{
		statement = copyObject(statement);
		wait_for_vacuum((VacuumStmt *) statement->utilityStmt);
	}
	else if (IsA(command, ReindexStmt))
		wait_for_reindex((ReindexStmt *) command);
	else if (IsA(command, ClusterStmt) && ((ClusterStmt *) command)->relation != NULL)
		wait_for_tree(RangeVarGetRelid(((ClusterStmt *) command)->relation, NoLock, true));
	return statement;
}
