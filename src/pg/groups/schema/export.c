/*
 * pg/groups/schema/export.c - see export.h.
 *
 * pg_dump learns everything from queries of the catalogs.  Here, some columns of these queries get
 * other values, and some rows are hidden.  Nothing depends on the text of a query.
 */
#include "pg/commit/token.h"
#include "pg/groups/schema/export.h"

#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_foreign_data_wrapper.h"
#include "catalog/pg_foreign_server.h"
#include "catalog/pg_index.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_type.h"
#include "commands/copy.h"
#include "foreign/foreign.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "parser/parsetree.h"
#include "storage/proc.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "pg/groups/expression.h"
#include "pg/groups/map.h"
#include "pg/groups/schema/call.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"

#define SHARDED_TABLES	"SELECT table_name FROM mgrepl.shards WHERE shard = 0"
#define OWN_SCHEMAS \
	"SELECT oid FROM pg_namespace " \
	"WHERE nspname ~ '^mgrepl(_(groups|tokens|admission|converting|new_.*|s[0-9]+_.*))?$'"
#define OWN_EXTENSIONS	"SELECT oid FROM pg_extension WHERE extname = 'mgrepl'"
#define OWN_WRAPPERS	"SELECT oid FROM pg_foreign_data_wrapper WHERE fdwname = 'mgrepl_groups'"
#define OWN_TRIGGER_FUNCTIONS \
	"SELECT oid FROM pg_proc WHERE prorettype = 'trigger'::regtype " \
	"AND pronamespace IN (" OWN_SCHEMAS ")"

/* Applies to the catalog rows that have one of the OIDs of query "objects" in column "key". */
typedef struct Rule
{
	Oid			catalog;
	AttrNumber	key;
	AttrNumber	column;			/* gets "value"; 0: the row is hidden */
	const char *objects;
	const char *value;
} Rule;

/* pg_dump looks for foreign keys only on tables with triggers. */
static const Rule rules[] = {
	{RelationRelationId, Anum_pg_class_oid, Anum_pg_class_relkind, SHARDED_TABLES, "r"},
	{RelationRelationId, Anum_pg_class_oid, Anum_pg_class_relhastriggers, SHARDED_TABLES, "true"},
	{IndexRelationId, Anum_pg_index_indrelid, Anum_pg_index_indisvalid, SHARDED_TABLES, "true"},

	/* pg_dump omits the contents of a schema with such a name. */
	{NamespaceRelationId, Anum_pg_namespace_oid, Anum_pg_namespace_nspname, OWN_SCHEMAS, "pg_"},
	{ExtensionRelationId, Anum_pg_extension_oid, 0, OWN_EXTENSIONS},
	{DependRelationId, Anum_pg_depend_refobjid, 0, OWN_EXTENSIONS},
	{TriggerRelationId, Anum_pg_trigger_tgfoid, 0, OWN_TRIGGER_FUNCTIONS},
	{ForeignDataWrapperRelationId, Anum_pg_foreign_data_wrapper_oid, 0, OWN_WRAPPERS},
	{ForeignServerRelationId, Anum_pg_foreign_server_srvfdw, 0, OWN_WRAPPERS},
};

/* Of the transaction that dumps */
static struct
{
	LocalTransactionId transaction;
	bool		wants_foreign_data;
	char	   *objects[lengthof(rules)];	/* array literals, or NULL until they are needed */
}			dump;

/* These settings identify pg_dump under any application_name. */
static bool
may_be_pg_dump(void)
{
	return unlikely(!synchronize_seqscans) && XactReadOnly && MyBackendType == B_BACKEND &&
		mgrepl_map_has_groups();
}

/* A wrapper without options means layout 1, whose catalogs lack the foreign keys. */
static bool
can_export(void)
{
	if (!may_be_pg_dump() || !IsolationUsesXactSnapshot() || namespace_search_path[0] != '\0' ||
		GetForeignDataWrapperByName(MG_GROUPS_FDW, false)->options == NIL)
		return false;
	if (dump.transaction != MgProcLxid(MyProc))
		memset(&dump, 0, sizeof(dump));
	dump.transaction = MgProcLxid(MyProc);
	return true;
}

/* pg_dump forbids itself views and foreign tables.  This allows them in the current block. */
static void
lift_restriction(void)
{
	static const char name[] = "restrict_nonsystem_relation_kind";

	if (GetConfigOption(name, true, false) != NULL)
		mgrepl_run_set(name, "");
}

/* Returns the rule's condition, in which $1 stands for the key. */
static char *
condition_of(const Rule *rule)
{
	char	  **objects = &dump.objects[rule - rules];

	if (*objects == NULL)
	{
		char	   *found;

		MG_RUN_WITH_SETTINGS(0);
		{
			lift_restriction();
			found = mgrepl_schema_call(psprintf("SELECT ARRAY(%s)::oid[]", rule->objects));
		}
		MG_END_RUN();
		*objects = MemoryContextStrdup(TopTransactionContext, found);
	}
	return psprintf("$1 = ANY ('%s')", *objects);
}

static const Rule *
find_rule(const RangeTblEntry *rte, AttrNumber column)
{
	for (size_t i = 0; i < lengthof(rules); i++)
		if (rte->relid == rules[i].catalog && column == rules[i].column)
			return &rules[i];
	return NULL;
}

static Node *
replace_column(Var *column, const Rule *rule)
{
	Var		   *key = copyObjectImpl(column);

	key->varattno = key->varattnosyn = rule->key;
	key->vartype = OIDOID;
	key->varcollid = InvalidOid;
	return mgrepl_expression(psprintf("CASE WHEN %s THEN '%s' ELSE $2 END", condition_of(rule),
									  rule->value), list_make2(key, column));
}

static void
hide_rows(const Query *query)
{
	for (int i = 1; i <= list_length(query->rtable); i++)
	{
		RangeTblEntry *rte = rt_fetch(i, query->rtable);
		const Rule *rule = find_rule(rte, 0);
		Var		   *key;

		if (rule == NULL)
			continue;
		key = makeVar(i, rule->key, OIDOID, -1, InvalidOid, 0);
		rte->securityQuals = lappend(rte->securityQuals,
									 mgrepl_expression(psprintf("NOT %s", condition_of(rule)),
													   list_make1(key)));
	}
}

/* "enclosing" lists the queries around the node, the innermost first. */
static Node *
apply_rules(Node *node, List *enclosing)
{
	if (node != NULL && IsA(node, Query))
	{
		Query	   *query = query_tree_mutator((Query *) node, apply_rules,
											   lcons(node, list_copy(enclosing)),
											   QTW_IGNORE_JOINALIASES);

		hide_rows(query);
		return (Node *) query;
	}
	if (node != NULL && IsA(node, Var))
	{
		Var		   *column = (Var *) node;
		Query	   *query = list_nth(enclosing, (int) column->varlevelsup);
		const Rule *rule = find_rule(rt_fetch(column->varno, query->rtable), column->varattno);

		if (rule != NULL && rule->column != 0)
			return replace_column(column, rule);
	}
	return expression_tree_mutator(node, apply_rules, enclosing);
}

/* pg_dump resolves the patterns of --include-foreign-data to OIDs, before it reads any object. */
static bool
looks_up_servers(const Query *query)
{
	return list_length(query->rtable) == 1 && list_length(query->targetList) == 1 &&
		linitial_node(RangeTblEntry, query->rtable)->relid == ForeignServerRelationId;
}

void
mgrepl_export_before_plan(Query *query, const char *text)
{
	if (text != debug_query_string || !can_export())
		return;
	if (looks_up_servers(query))
		dump.wants_foreign_data = true;
	else if (dump.wants_foreign_data || !mgrepl_map_allow_partial_dump)
		*query = *(Query *) apply_rules((Node *) query, NIL);
}

/* pg_dump would not print a warning. */
void
mgrepl_export_check_utility(const Node *stmt)
{
	const LockStmt *lock = (LockStmt *) stmt;
	ListCell   *cell;

	if (!IsA(stmt, LockStmt) || lock->mode != AccessShareLock || mgrepl_map_allow_partial_dump ||
		!may_be_pg_dump() || (can_export() && dump.objects[0] != NULL))
		return;
	foreach(cell, lock->relations)
		if (mgrepl_map_kind(RangeVarGetRelid(lfirst(cell), NoLock, true)) == MG_MAP_SHARDED)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("this dump would omit the rows of sharded table \"%s\"",
							lfirst_node(RangeVar, cell)->relname),
					 errhint("Run pg_dump without --jobs, and after ALTER EXTENSION mgrepl UPDATE. "
							 "To leave the rows in the node groups, "
							 "set PGOPTIONS='-c mgrepl.allow_partial_dump=on'.")));
}

/* Turns COPY table TO into COPY (SELECT ...) TO. */
static void
copy_from_query(CopyStmt *copy, Oid relid)
{
	Relation	table = table_open(relid, NoLock);
	SelectStmt *select = makeNode(SelectStmt);
	ListCell   *cell;

	foreach(cell, CopyGetAttnums(RelationGetDescr(table), table, copy->attlist))
	{
		char	   *name = get_attname(relid, (AttrNumber) lfirst_int(cell), false);
		ColumnRef  *column = makeNode(ColumnRef);
		ResTarget  *target = makeNode(ResTarget);

		column->fields = list_make1(makeString(name));
		column->location = target->location = -1;
		target->val = (Node *) column;
		select->targetList = lappend(select->targetList, target);
	}
	table_close(table, NoLock);
	select->fromClause = list_make1(copy->relation);
	copy->query = (Node *) select;
	copy->relation = NULL;
	copy->attlist = NIL;
}

/* The table that a COPY TO reads, or a cursor as pg_dump --inserts declares it, or InvalidOid. */
static Oid
table_read_by(Node *stmt)
{
	CopyStmt   *copy = (CopyStmt *) stmt;
	Query	   *query;

	if (IsA(stmt, CopyStmt))
		return copy->is_from || copy->relation == NULL ? InvalidOid :
			RangeVarGetRelid(copy->relation, AccessShareLock, true);
	query = castNode(Query, castNode(DeclareCursorStmt, stmt)->query);
	return list_length(query->rtable) == 1 && can_export() ?
		linitial_node(RangeTblEntry, query->rtable)->relid : InvalidOid;
}

void
mgrepl_export_run(PlannedStmt **statement, void (*run) (void *arg), void *arg)
{
	Node	   *stmt = (*statement)->utilityStmt;
	Oid			relid = mgrepl_map_has_groups() ? table_read_by(stmt) : InvalidOid;

	if (mgrepl_map_kind(relid) != MG_MAP_SHARDED)
	{
		run(arg);
		return;
	}
	if (IsA(stmt, CopyStmt))
	{
		*statement = copyObjectImpl(*statement);
		copy_from_query((CopyStmt *) (*statement)->utilityStmt, relid);
	}
	MG_RUN_WITH_SETTINGS(0);
	{
		lift_restriction();
		run(arg);
	}
	MG_END_RUN();
}
