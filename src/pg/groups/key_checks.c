/*
 * pg/groups/key_checks.c - see key_checks.h.
 */
#include "pg/groups/key_checks.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_constraint.h"
#include "lib/ilist.h"
#include "parser/parsetree.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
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
	char	   *defer_sql;
	List	   *links;			/* in which the keys are deferred */
	MemoryContextCallback at_end;
} Deferral;

/* An effect of SET CONSTRAINTS.  It lives in its subtransaction's memory, so a rollback ends it. */
typedef struct ClientMode
{
	dlist_node	node;
	Oid			key;			/* InvalidOid for ALL */
	bool		deferred;
	MemoryContextCallback at_end;
} ClientMode;

static struct
{
	dlist_head	deferrals;
	dlist_head	modes;			/* the latest first */
}			session = {DLIST_STATIC_INIT(session.deferrals), DLIST_STATIC_INIT(session.modes)};

static void
forget(void *node)
{
	dlist_delete(node);
}

/* Returns a copy of a constraint's catalog row, or NULL if it was dropped. */
static Form_pg_constraint
find_key(Oid oid)
{
	HeapTuple	row = SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(oid));

	return HeapTupleIsValid(row) ? (Form_pg_constraint) GETSTRUCT(row) : NULL;
}

/* Returns copies of the catalog rows of all constraints that have this name in a schema. */
static List *
constraints_named(Oid schema, const char *name)
{
	Relation	catalog = table_open(ConstraintRelationId, AccessShareLock);
	List	   *found = NIL;
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	row;

	ScanKeyInit(&keys[0], Anum_pg_constraint_conname, BTEqualStrategyNumber, F_NAMEEQ,
				CStringGetDatum(name));
	ScanKeyInit(&keys[1], Anum_pg_constraint_connamespace, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(schema));
	scan = systable_beginscan(catalog, ConstraintNameNspIndexId, true, NULL, 2, keys);
	while ((row = systable_getnext(scan)) != NULL)
	{
		row = heap_copytuple(row);
		found = lappend(found, GETSTRUCT(row));
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return found;
}

/* ---- the modes that the client has set ---- */

static void
note_mode(Oid key, bool deferred)
{
	ClientMode *mode = MemoryContextAlloc(CurTransactionContext, sizeof(ClientMode));

	*mode = (ClientMode) {.key = key, .deferred = deferred};
	mode->at_end = (MemoryContextCallback) {.func = forget, .arg = mode};
	MemoryContextRegisterResetCallback(CurTransactionContext, &mode->at_end);
	dlist_push_head(&session.modes, &mode->node);
}

/* Resolves a name as SET CONSTRAINTS does: the first schema that has a match supplies all. */
static List *
resolve_name(const RangeVar *name)
{
	List	   *found = NIL;
	ListCell   *cell;

	if (name->schemaname != NULL)
		return constraints_named(LookupExplicitNamespace(name->schemaname, false), name->relname);
	foreach(cell, fetch_search_path(true))
		if (found == NIL)
			found = constraints_named(lfirst_oid(cell), name->relname);
	return found;
}

void
mgrepl_key_checks_note_set(const ConstraintsSetStmt *stmt)
{
	ListCell   *name;
	ListCell   *key;

	if (stmt->constraints == NIL)
		note_mode(InvalidOid, stmt->deferred);
	foreach(name, stmt->constraints)
		foreach(key, resolve_name(lfirst(name)))
			note_mode(((Form_pg_constraint) lfirst(key))->oid, stmt->deferred);
}

/* Does the client expect the check at the end of the statement, rather than at the commit? */
static bool
is_immediate(Form_pg_constraint key)
{
	dlist_iter	iter;

	if (!key->condeferrable)
		return true;
	dlist_foreach(iter, &session.modes)
	{
		const ClientMode *mode = (ClientMode *) iter.cur;

		if (!OidIsValid(mode->key) || mode->key == key->oid)
			return !mode->deferred;
	}
	return !key->condeferred;
}

/* Returns SET CONSTRAINTS for those of the keys that are immediate, or NULL if none is. */
static char *
set_mode_sql(const List *keys, const char *mode)
{
	StringInfo	names = makeStringInfo();
	ListCell   *cell;

	foreach(cell, keys)
	{
		Form_pg_constraint key = find_key(lfirst_oid(cell));

		if (key != NULL && is_immediate(key))
			appendStringInfo(names, "%s%s", names->len == 0 ? "" : ", ",
							 quote_qualified_identifier(get_namespace_name(key->connamespace),
														NameStr(key->conname)));
	}
	return names->len == 0 ? NULL : psprintf("SET CONSTRAINTS %s %s", names->data, mode);
}

/* ---- statements ---- */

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
	ListCell   *cell;

	foreach(cell, constraints_named(key->connamespace, NameStr(key->conname)))
	{
		Form_pg_constraint other = lfirst(cell);

		if (other->oid != key->oid &&
			(other->condeferrable || other->contype != CONSTRAINT_FOREIGN))
			return true;
	}
	return false;
}

/* A key that is NOT VALID has no such name in the groups; see schema/foreign_keys.sql. */
static void
add_key(Deferral *deferral, Oid oid)
{
	Form_pg_constraint key = find_key(oid);

	if (key != NULL && key->convalidated && is_immediate(key) && !is_deferred(oid) &&
		!has_namesake(key))
		deferral->keys = lappend_oid(deferral->keys, oid);
}

static bool
is_deferrable_index(Oid index)
{
	HeapTuple	row = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index));

	return HeapTupleIsValid(row) && !((Form_pg_index) GETSTRUCT(row))->indimmediate;
}

static void
add_keys_of(Deferral *deferral, Oid relid, const List *written)
{
	Relation	table = table_open(relid, AccessShareLock);
	ListCell   *cell;

	foreach(cell, (List *) copyObjectImpl(RelationGetFKeyList(table)))
		if (list_member_oid(written, lfirst_node(ForeignKeyCacheInfo, cell)->confrelid))
			add_key(deferral, lfirst_node(ForeignKeyCacheInfo, cell)->conoid);
	foreach(cell, RelationGetIndexList(table))
		if (is_deferrable_index(lfirst_oid(cell)))
			add_key(deferral, get_index_constraint(lfirst_oid(cell)));
	table_close(table, NoLock);
}

void
mgrepl_key_checks_begin(EState *statement, List *tables)
{
	MemoryContext caller = MemoryContextSwitchTo(statement->es_query_cxt);
	Deferral   *deferral = palloc(sizeof(Deferral));
	ListCell   *cell;

	*deferral = (Deferral) {.statement = statement};
	foreach(cell, tables)
		if (mgrepl_map_kind(lfirst_oid(cell)) == MG_MAP_SHARDED)
			add_keys_of(deferral, lfirst_oid(cell), tables);
	if (deferral->keys != NIL)
	{
		deferral->defer_sql = set_mode_sql(deferral->keys, "DEFERRED");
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
	foreach(cell, MgResultRelations(query->plannedstmt))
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

		if (deferral->keys == NIL)
			continue;
		caller = MemoryContextSwitchTo(deferral->statement->es_query_cxt);
		deferral->links = list_append_unique_ptr(deferral->links, link);
		MemoryContextSwitchTo(caller);
		mgrepl_link_defer(link, deferral->defer_sql);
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

		/* The names are listed again, because a trigger may have deferred a key meanwhile. */
		sql = set_mode_sql(deferral->keys, "IMMEDIATE");
		deferral->keys = NIL;
		if (sql == NULL)
			continue;
		foreach(cell, deferral->links)
			(void) mgrepl_group_query(NameStr(((MgLink *) lfirst(cell))->remote->group), sql, true);
	}
}
