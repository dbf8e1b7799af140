/*
 * pg/hooks/outside_writes.c - see outside_writes.h.
 */
#include "pg/hooks/outside_writes.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/namespace.h"
#include "catalog/pg_foreign_table.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "foreign/fdwapi.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/commit/commit.h"
#include "pg/conflict/make_way.h"
#include "pg/groups/groups.h"
#include "pg/util/xact_state.h"

/* The C symbols of dblink have this prefix, whatever the names and schemas of its functions. */
#define DBLINK_PREFIX	"dblink_"

/* ---- dblink ---- */

static bool
is_of_dblink(HeapTuple function)
{
	bool		isnull;
	char	   *symbol;
	bool		matches;

	if (((Form_pg_proc) GETSTRUCT(function))->prolang != ClanguageId)
		return false;
	symbol = TextDatumGetCString(SysCacheGetAttr(PROCOID, function, Anum_pg_proc_prosrc, &isnull));
	matches = strncmp(symbol, DBLINK_PREFIX, strlen(DBLINK_PREFIX)) == 0;
	pfree(symbol);
	return matches;
}

void
mgrepl_outside_note_function(Oid function)
{
	HeapTuple	tuple;

	if (function < FirstNormalObjectId)
		return;
	tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	if (!HeapTupleIsValid(tuple))
		return;
	if (is_of_dblink(tuple))
		mgrepl_xact()->uses_dblink = true;
	ReleaseSysCache(tuple);
}

/* ---- foreign tables ---- */

static void
note_write(Oid server)
{
	if (mgrepl_is_group(server))
		return;
	mgrepl_make_way_note_foreign();
	mgrepl_commit_precede_wrappers();
}

static void
note_targets(const List *targets)
{
	ListCell   *cell;

	foreach(cell, targets)
	{
		const ResultRelInfo *target = lfirst(cell);

		if (target->ri_FdwRoutine != NULL)
			note_write(GetForeignServerIdByRelId(RelationGetRelid(target->ri_RelationDesc)));
	}
}

void
mgrepl_outside_after_query(const EState *estate)
{
	note_targets(estate->es_opened_result_relations);
	note_targets(estate->es_tuple_routing_result_relations);
}

static bool
may_reach_foreign_table(const RangeVar *name)
{
	Oid			relid = RangeVarGetRelid(name, NoLock, true);

	return OidIsValid(relid) &&
		(get_rel_relkind(relid) == RELKIND_FOREIGN_TABLE || has_subclass(relid));
}

/* Only their locks show which partitions COPY has routed rows to. */
static void
note_locked_tables(void)
{
	Relation	catalog = table_open(ForeignTableRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	HeapTuple	row;

	while ((row = systable_getnext(scan)) != NULL)
	{
		const FormData_pg_foreign_table *table = (Form_pg_foreign_table) GETSTRUCT(row);

		if (CheckRelationOidLockedByMe(table->ftrelid, RowExclusiveLock, true))
			note_write(table->ftserver);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
}

void
mgrepl_outside_after_utility(const Node *parsetree)
{
	bool		may_write = false;
	ListCell   *cell;

	if (IsA(parsetree, CopyStmt) && ((const CopyStmt *) parsetree)->is_from)
		may_write = may_reach_foreign_table(((const CopyStmt *) parsetree)->relation);
	else if (IsA(parsetree, TruncateStmt))
		foreach(cell, ((const TruncateStmt *) parsetree)->relations)
			may_write |= may_reach_foreign_table(lfirst(cell));
	if (may_write)
		note_locked_tables();
}
