/*
 * pg/ddl/repeat.c - see repeat.h.
 *
 * PostgreSQL does not report which relations a command has processed.  So this file expands the
 * statement itself, after it has succeeded.  The requests are part of its last transaction.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heapam.h"
#include "access/table.h"
#include "access/tableam.h"
#include "catalog/catalog.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_inherits.h"
#include "commands/defrem.h"
#include "commands/vacuum.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_tree.h"
#include "pg/condition/store.h"
#include "pg/ddl/plan/added.h"
#include "pg/ddl/plan/redefined.h"
#include "pg/ddl/repeat.h"
#include "pg/node/error.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/node/upgrade.h"
#include "pg/nontable/maintenance.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/statement.h"

/* A command that has succeeded on this node */
typedef struct Command
{
	uint64		began;			/* the committed seqno before it */
	const char *obstacle;		/* why nothing of it is repeated, or NULL */
	const char *omission;		/* why some relation is not repeated, or NULL */
	int			n_requests;
} Command;

/* ---- statements ---- */

/* Returns the last option of this name, or NULL. */
static DefElem *
last_option(List *options, const char *name)
{
	DefElem    *found = NULL;
	ListCell   *cell;

	foreach(cell, options)
		if (strcmp(lfirst_node(DefElem, cell)->defname, name) == 0)
			found = lfirst(cell);
	return found;
}

static bool
is_on(List *options, const char *name)
{
	DefElem    *option = last_option(options, name);

	return option != NULL && defGetBoolean(option);
}

static bool
is_plain_vacuum(const Node *stmt)
{
	return IsA(stmt, VacuumStmt) && ((const VacuumStmt *) stmt)->is_vacuumcmd &&
		!is_on(((const VacuumStmt *) stmt)->options, "full");
}

/* ---- catalogs ---- */

/* Copies the fixed part of a relation's row.  Returns false if it has been dropped. */
static bool
get_class(Oid relid, FormData_pg_class *class)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));

	if (!HeapTupleIsValid(tuple))
		return false;
	memcpy(class, GETSTRUCT(tuple), CLASS_TUPLE_SIZE);
	ReleaseSysCache(tuple);
	return true;
}

/* Returns the tables and materialized views of a schema, or with InvalidOid of the database. */
static List *
tables_in(Oid schema)
{
	Relation	classes = table_open(RelationRelationId, AccessShareLock);
	TableScanDesc scan = table_beginscan_catalog(classes, 0, NULL);
	List	   *tables = NIL;
	HeapTuple	tuple;

	while ((tuple = heap_getnext(scan, ForwardScanDirection)) != NULL)
	{
		Form_pg_class class = (Form_pg_class) GETSTRUCT(tuple);

		if ((class->relkind == RELKIND_RELATION || class->relkind == RELKIND_MATVIEW ||
			 class->relkind == RELKIND_PARTITIONED_TABLE) &&
			(!OidIsValid(schema) || class->relnamespace == schema))
			tables = lappend_oid(tables, class->oid);
	}
	table_endscan(scan);
	table_close(classes, AccessShareLock);
	return tables;
}

/* Returns the valid indexes.  REINDEX CONCURRENTLY skips those of exclusion constraints. */
static List *
indexes_of(Oid table, bool is_concurrent)
{
	Relation	catalog = table_open(IndexRelationId, AccessShareLock);
	List	   *indexes = NIL;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&key, Anum_pg_index_indrelid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(table));
	scan = systable_beginscan(catalog, IndexIndrelidIndexId, true, NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_index form = (Form_pg_index) GETSTRUCT(tuple);

		if (form->indisvalid && !(is_concurrent && form->indisexclusion))
			indexes = lappend_oid(indexes, form->indexrelid);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return indexes;
}

/* Returns the tables of VACUUM or ANALYZE.  PostgreSQL does not expand an entry that has an OID. */
static List *
tables_named(const List *entries)
{
	List	   *tables = NIL;
	ListCell   *cell;

	if (entries == NIL)
		return tables_in(InvalidOid);
	foreach(cell, entries)
	{
		const VacuumRelation *named = lfirst_node(VacuumRelation, cell);
		Oid			relid = OidIsValid(named->oid) ? named->oid :
			RangeVarGetRelid(named->relation, NoLock, true);
		char		kind = get_rel_relkind(relid);

		if (!OidIsValid(named->oid) && named->relation->inh &&
			(kind == RELKIND_PARTITIONED_TABLE || (kind != '\0' && MG_ANALYZES_CHILDREN)))
			tables = list_concat(tables, find_all_inheritors(relid, NoLock, NULL));
		else
			tables = lappend_oid(tables, relid);
	}
	return tables;
}

/* Is this a relation that other nodes have too, and that VACUUM and ANALYZE have not skipped? */
static bool
get_processed(Oid relid, FormData_pg_class *class)
{
	return get_class(relid, class) && class->relpersistence == RELPERSISTENCE_PERMANENT &&
		(MgMayMaintain(relid, GetUserId()) ||
		 (!class->relisshared && MgOwnsDatabase(MyDatabaseId, GetUserId())));
}

/* ---- requests ---- */

static MgTaskKey
make_key(MgTaskKind kind, Oid relid)
{
	return (MgTaskKey) {.database = mgrepl_database_number(),.relid = relid,.kind = kind};
}

/* The work also serves the commands of other nodes that have begun by now. */
static void
note_done(MgTaskKey key)
{
	mgrepl_task_note_done(key, mgrepl_order_committed() + 1);
	mgrepl_task_wake(key);
}

static void
request(Command *command, MgTaskKey key, MgTaskRequest content, bool is_toast, const char *settings)
{
	content.began = command->began;
	if (command->obstacle != NULL)
		command->omission = command->obstacle;
	else if (command->n_requests++ >= MG_TASKS_MAX)
		command->omission = "The other nodes cannot queue so many relations.";
	else
		mgrepl_maintenance_request(key, content, is_toast, settings);
}

/* The statistics of catalogs are left to autovacuum. */
static void
repeat_analyze(const List *entries)
{
	MgTaskRequest content = {.target = (uint16) default_statistics_target};
	FormData_pg_class class;
	ListCell   *cell;

	foreach(cell, tables_named(entries))
		if (get_processed(lfirst_oid(cell), &class) && class.oid >= FirstNormalObjectId &&
			(class.relkind == RELKIND_RELATION || class.relkind == RELKIND_PARTITIONED_TABLE ||
			 class.relkind == RELKIND_MATVIEW || class.relkind == RELKIND_FOREIGN_TABLE))
			mgrepl_maintenance_request(make_key(MG_TASK_ANALYZE, class.oid), content, false, "");
}

static void
repeat_vacuum(Command *command, const VacuumStmt *stmt)
{
	FormData_pg_class class;
	ListCell   *cell;

	if (is_on(stmt->options, "only_database_stats"))
		return;
	foreach(cell, tables_named(stmt->rels))
	{
		MgTaskKey	key = make_key(MG_TASK_VACUUM, lfirst_oid(cell));

		if (!get_processed(key.relid, &class))
			continue;
		if (class.relkind == RELKIND_TOASTVALUE)
			command->omission = "The name of a TOAST table differs between nodes.";
		if (class.relkind != RELKIND_RELATION && class.relkind != RELKIND_MATVIEW)
			continue;
		key.options = mgrepl_vacuum_options_encode(stmt->options);
		if (!is_on(stmt->options, "skip_locked"))
			note_done(key);
		request(command, key, (MgTaskRequest) {0}, false, "");
	}
}

/* The other nodes must compute the same entries, so a user's function gets the same settings. */
static void
repeat_index(Command *command, Oid index)
{
	MgTaskKey	key = make_key(MG_TASK_REINDEX, index);
	const char *settings = "";
	FormData_pg_class class;

	if (!get_class(index, &class) || class.relkind != RELKIND_INDEX ||
		class.relpersistence != RELPERSISTENCE_PERMANENT)
		return;
	note_done(key);
	if (mgrepl_ddl_index_has_definitions(index))
		settings = mgrepl_statement_withholds_settings() ? NULL : mgrepl_maintenance_settings();
	if (IsToastNamespace(class.relnamespace))
		command->omission = "The name of a TOAST table differs between nodes.";
	else if (settings == NULL)
		command->omission = "An index uses a user-defined object, and this session has custom "
			"settings that it might depend on.";
	else
		request(command, key, (MgTaskRequest) {.pages = (uint32) class.relpages}, false, settings);
}

static void
repeat_table(Command *command, Oid table)
{
	FormData_pg_class class;
	FormData_pg_class index;
	ListCell   *cell;

	if (!get_class(table, &class) || class.relpersistence != RELPERSISTENCE_PERMANENT ||
		IsCatalogRelationOid(table))
		return;
	foreach(cell, indexes_of(table, true))
		repeat_index(command, lfirst_oid(cell));
	foreach(cell, indexes_of(class.reltoastrelid, true))
		if (get_class(lfirst_oid(cell), &index))
		{
			note_done(make_key(MG_TASK_REINDEX, class.reltoastrelid));
			request(command, make_key(MG_TASK_REINDEX, table),
					(MgTaskRequest) {.pages = (uint32) index.relpages}, true, "");
		}
}

/*
 * Returns the indexes of REINDEX INDEX, and otherwise the tables.  The privilege is checked again,
 * because the name can have come to mean another role's relation while the command ran.
 */
static List *
reindexed(const ReindexStmt *stmt)
{
	Oid			relid;
	Oid			table;
	char		kind;

	if (stmt->kind == REINDEX_OBJECT_SCHEMA)
	{
		Oid			schema = get_namespace_oid(stmt->name, true);

		return OidIsValid(schema) ? tables_in(schema) : NIL;
	}
	if (stmt->relation == NULL)
		return tables_in(InvalidOid);
	relid = RangeVarGetRelid(stmt->relation, NoLock, true);
	kind = get_rel_relkind(relid);
	table = stmt->kind == REINDEX_OBJECT_INDEX ? IndexGetRelation(relid, true) : relid;
	if (get_rel_relkind(table) == '\0' || !MgMayMaintain(table, GetUserId()))
		return NIL;
	if (kind == RELKIND_PARTITIONED_TABLE || kind == RELKIND_PARTITIONED_INDEX)
		return find_all_inheritors(relid, NoLock, NULL);
	return list_make1_oid(relid);
}

/* Unlike VACUUM, REINDEX needs no privilege on each table of a schema, or on each partition. */
static void
repeat_reindex(Command *command, const ReindexStmt *stmt)
{
	ListCell   *cell;

	if (last_option(stmt->params, "tablespace") != NULL)
		command->obstacle = "Each node has its own tablespaces.";
	foreach(cell, reindexed(stmt))
		if (stmt->kind == REINDEX_OBJECT_INDEX)
			repeat_index(command, lfirst_oid(cell));
		else
			repeat_table(command, lfirst_oid(cell));
}

/* ---- commands that are never repeated ---- */

static bool
has_permanent(const List *relids)
{
	FormData_pg_class class;
	ListCell   *cell;

	foreach(cell, relids)
		if (get_processed(lfirst_oid(cell), &class))
			return true;
	return false;
}

/* A plain REINDEX is replicated for the indexes that use a user's objects (plan/redefined.h). */
static bool
reindexes_locally(ReindexStmt *stmt)
{
	List	   *relids = reindexed(stmt);
	ListCell   *cell;

	if (relids == NIL || mgrepl_ddl_reindex_travels(stmt) == NULL)
		return has_permanent(relids);
	if (stmt->kind == REINDEX_OBJECT_TABLE)
		foreach(cell, indexes_of(linitial_oid(relids), false))
			if (!mgrepl_ddl_index_has_definitions(lfirst_oid(cell)))
				return true;
	return false;
}

/* Has this blocking command rewritten something that the other nodes have too? */
static bool
rewrites_locally(Node *stmt)
{
	RangeVar   *table;

	if (IsA(stmt, ReindexStmt))
		return reindexes_locally((ReindexStmt *) stmt);
	if (IsA(stmt, VacuumStmt))
		return ((VacuumStmt *) stmt)->is_vacuumcmd &&
			has_permanent(tables_named(((VacuumStmt *) stmt)->rels));
	table = MgClusteredTable((ClusterStmt *) stmt);
	return table == NULL || has_permanent(list_make1_oid(RangeVarGetRelid(table, NoLock, true)));
}

/* ---- the command ---- */

/* Returns why this session's commands are not repeated, or NULL if they are. */
static const char *
session_obstacle(void)
{
	const char *of_node = mgrepl_maintenance_obstacle();

	if (mgrepl_maintenance == MG_MAINTENANCE_LOCAL)
		return "\"mgrepl.maintenance\" is set to \"local\".";
	if (of_node != NULL)
		return of_node;
	return mgrepl_is_transparent() ? NULL : "The session is in optimistic mode.";
}

static void
repeat(Command *command, Node *stmt)
{
	bool		repeats_analyze = command->obstacle == NULL;

	if (command->obstacle == NULL && !mgrepl_upgrade_has_switched())
		command->obstacle = "The upgrade of the cluster is not complete.";
	if (is_plain_vacuum(stmt))
		repeat_vacuum(command, (VacuumStmt *) stmt);
	else if (mgrepl_ddl_reindexes_concurrently(stmt))
		repeat_reindex(command, (ReindexStmt *) stmt);
	else if (rewrites_locally(stmt))
		command->omission = "Other nodes do not repeat a command that blocks writes.";

	if (repeats_analyze && IsA(stmt, VacuumStmt) &&
		(!((VacuumStmt *) stmt)->is_vacuumcmd || is_on(((VacuumStmt *) stmt)->options, "analyze")))
		repeat_analyze(((VacuumStmt *) stmt)->rels);
	else if (repeats_analyze && mgrepl_ddl_repack_has_option(stmt, "analyze"))
		repeat_analyze(list_make1(MgRepackTarget((ClusterStmt *) stmt)));
}

/* Returns the indexes that REINDEX CONCURRENTLY will replace, in memory that outlasts it. */
static List *
indexes_before(const ReindexStmt *stmt)
{
	MemoryContext caller = MemoryContextSwitchTo(PortalContext);
	List	   *relids = reindexed(stmt);
	List	   *indexes = stmt->kind == REINDEX_OBJECT_INDEX ? relids : NIL;
	ListCell   *cell;

	if (stmt->kind != REINDEX_OBJECT_INDEX)
		foreach(cell, relids)
			indexes = list_concat(indexes, indexes_of(lfirst_oid(cell), true));
	MemoryContextSwitchTo(caller);
	return indexes;
}

/* A failed task whose index the client replaces is then due, so that its condition clears. */
static void
run_beside_tasks(const DdlCall *call, void (*run) (const DdlCall *call))
{
	Node	   *stmt = call->pstmt->utilityStmt;
	List	   *volatile replaced = NIL;
	ListCell   *cell;

	if (IsA(stmt, ReindexStmt) && mgrepl_condition_is_raised(MG_COND_MAINTENANCE_FAILED))
		replaced = indexes_before((ReindexStmt *) stmt);
	mgrepl_tasks_client_begins();
	PG_TRY();
	{
		run(call);
	}
	PG_FINALLY();
	{
		mgrepl_tasks_client_ends();
	}
	PG_END_TRY();
	foreach(cell, replaced)
		mgrepl_task_wake(make_key(MG_TASK_REINDEX, lfirst_oid(cell)));
}

bool
mgrepl_ddl_is_maintenance(const Node *stmt)
{
	return (IsA(stmt, VacuumStmt) || IsA(stmt, ReindexStmt) || IsA(stmt, ClusterStmt)) &&
		!mgrepl_ddl_later_step && !mgrepl_ddl_is_added();
}

void
mgrepl_ddl_run_and_repeat(const DdlCall *call, void (*run) (const DdlCall *call),
						  bool is_on_each_node)
{
	Node	   *stmt = call->pstmt->utilityStmt;
	Command		command = {.began = mgrepl_order_committed()};

	if (is_plain_vacuum(stmt) || mgrepl_ddl_reindexes_concurrently(stmt))
		run_beside_tasks(call, run);
	else
		run(call);

	command.obstacle = is_on_each_node ? "Each node runs the command." : session_obstacle();
	repeat(&command, stmt);
	if (command.omission != NULL && !is_on_each_node && mgrepl_shared->n_members > 1)
		ereport(NOTICE,
				(command.n_requests > 0 ?
				 errmsg("part of %s ran on this node only", CreateCommandName(stmt)) :
				 errmsg("%s ran on this node only", CreateCommandName(stmt)),
				 errdetail_internal("%s", command.omission),
				 errhint("Use mgreplctl maintain to run it on each node in turn.")));
}
