/*
 * pg/groups/key_checks.c - see key_checks.h.
 */
#include "pg/groups/key_checks.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/partition.h"
#include "catalog/pg_constraint.h"
#include "lib/ilist.h"
#include "parser/parsetree.h"
#include "storage/proc.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/groups/map.h"
#include "pg/groups/query.h"
#include "pg/util/compat.h"

/* It lives in the statement's memory, and so ends with it after an error. */
typedef struct Deferral
{
	dlist_node	node;
	const EState *statement;
	List	   *keys;			/* OIDs; NIL after the checks */
	StringInfo	names;
	List	   *links;			/* in which the keys are deferred */
	MemoryContextCallback at_end;
} Deferral;

static struct
{
	dlist_head	deferrals;
	LocalTransactionId set_in;	/* the last transaction with SET CONSTRAINTS */
}			session = {.deferrals = DLIST_STATIC_INIT(session.deferrals)};

void
mgrepl_key_checks_note_set(void)
{
	session.set_in = MgProcLxid(MyProc);
}

static bool
is_deferred(Oid key)
{
	dlist_iter	iter;

	dlist_foreach(iter, &session.deferrals)
		if (list_member_oid(((Deferral *) iter.cur)->keys, key))
			return true;
	return false;
}

/* SET CONSTRAINTS affects all constraints of a name in a schema.  Would that disturb another? */
static bool
has_namesake(Form_pg_constraint key)
{
	Relation	catalog = table_open(ConstraintRelationId, AccessShareLock);
	bool		found = false;
	ScanKeyData name;
	SysScanDesc scan;
	HeapTuple	row;

	ScanKeyInit(&name, Anum_pg_constraint_conname, BTEqualStrategyNumber, F_NAMEEQ,
				NameGetDatum(&key->conname));
	scan = systable_beginscan(catalog, ConstraintNameNspIndexId, true, NULL, 1, &name);
	while ((row = systable_getnext(scan)) != NULL)
	{
		Form_pg_constraint other = (Form_pg_constraint) GETSTRUCT(row);

		found |= other->oid != key->oid && other->connamespace == key->connamespace &&
			(other->condeferrable || other->contype != CONSTRAINT_FOREIGN);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return found;
}

/* A key that is NOT VALID has no such name in the groups; see schema/foreign_keys.sql. */
static void
add_key(Deferral *deferral, Oid oid)
{
	HeapTuple	row = SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(oid));
	Form_pg_constraint key = HeapTupleIsValid(row) ? (Form_pg_constraint) GETSTRUCT(row) : NULL;

	if (key == NULL || key->condeferred || !key->convalidated || is_deferred(oid) ||
		(key->condeferrable && session.set_in == MgProcLxid(MyProc)) || has_namesake(key))
		return;
	appendStringInfo(deferral->names, "%s%s", deferral->keys == NIL ? "" : ", ",
					 quote_qualified_identifier(get_namespace_name(key->connamespace),
												NameStr(key->conname)));
	deferral->keys = lappend_oid(deferral->keys, oid);
}

static void
add_keys_of(Deferral *deferral, Oid relid, const List *written)
{
	Relation	table = table_open(relid, AccessShareLock);
	ListCell   *cell;

	foreach(cell, (List *) copyObjectImpl(RelationGetFKeyList(table)))
		if (list_member_oid(written, lfirst_node(ForeignKeyCacheInfo, cell)->confrelid))
			add_key(deferral, lfirst_node(ForeignKeyCacheInfo, cell)->conoid);
	table_close(table, NoLock);
}

static void
forget(void *deferral)
{
	dlist_delete(deferral);
}

void
mgrepl_key_checks_begin(EState *statement, List *tables)
{
	MemoryContext caller = MemoryContextSwitchTo(statement->es_query_cxt);
	Deferral   *deferral = palloc(sizeof(Deferral));
	ListCell   *cell;

	*deferral = (Deferral) {.statement = statement, .names = makeStringInfo()};
	foreach(cell, tables)
		if (mgrepl_map_kind(lfirst_oid(cell)) == MG_MAP_SHARDED)
			add_keys_of(deferral, lfirst_oid(cell), tables);
	if (deferral->keys != NIL)
	{
		deferral->at_end = (MemoryContextCallback) {.func = forget, .arg = deferral};
		MemoryContextRegisterResetCallback(statement->es_query_cxt, &deferral->at_end);
		dlist_push_head(&session.deferrals, &deferral->node);
	}
	MemoryContextSwitchTo(caller);
}

/* Does each shard get at most one statement?  That saves the round trip for the checks. */
static bool
is_sent_whole(const PlannedStmt *plan)
{
	const ModifyTable *modify = (ModifyTable *) plan->planTree;

	if (plan->hasModifyingCTE || !IsA(modify, ModifyTable))
		return false;
	return (IsA(outerPlan(modify), Result) && outerPlan(outerPlan(modify)) == NULL) ||
		bms_num_members(modify->fdwDirectModifyPlans) == list_length(modify->resultRelations);
}

void
mgrepl_key_checks_begin_query(const QueryDesc *query)
{
	List	   *tables = NIL;
	ListCell   *cell;

	if (!mgrepl_map_has_groups() || is_sent_whole(query->plannedstmt))
		return;
	foreach(cell, query->plannedstmt->resultRelations)
	{
		Oid			relid = rt_fetch(lfirst_int(cell), query->plannedstmt->rtable)->relid;

		if (get_rel_relispartition(relid))
			relid = get_partition_parent(relid, true);
		tables = list_append_unique_oid(tables, relid);
	}
	mgrepl_key_checks_begin(query->estate, tables);
}

/* The command is repeated each time, because a rollback to a savepoint can undo it. */
void
mgrepl_key_checks_defer(MgLink *link)
{
	dlist_iter	iter;

	dlist_foreach(iter, &session.deferrals)
	{
		Deferral   *deferral = (Deferral *) iter.cur;
		MemoryContext caller;
		char	   *sql;

		if (deferral->keys == NIL)
			continue;
		caller = MemoryContextSwitchTo(deferral->statement->es_query_cxt);
		deferral->links = list_append_unique_ptr(deferral->links, link);
		MemoryContextSwitchTo(caller);
		sql = psprintf("SET CONSTRAINTS %s DEFERRED", deferral->names->data);
		mgrepl_link_defer(link, sql);
		pfree(sql);
	}
}

void
mgrepl_key_checks_end(const EState *statement)
{
	dlist_iter	iter;
	ListCell   *cell;

	dlist_foreach(iter, &session.deferrals)
	{
		Deferral   *deferral = (Deferral *) iter.cur;
		char	   *sql;

		if (deferral->statement != statement || deferral->keys == NIL)
			continue;
		deferral->keys = NIL;
		sql = psprintf("SET CONSTRAINTS %s IMMEDIATE", deferral->names->data);
		foreach(cell, deferral->links)
			(void) mgrepl_group_query(NameStr(((MgLink *) lfirst(cell))->remote->group), sql, true);
	}
}
