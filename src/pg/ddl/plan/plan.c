/*
 * pg/ddl/plan/plan.c - the plan functions of the table of statement types (pg/ddl/statements.c):
 * which keys a statement takes, when it is local after all, and when it is refused.
 *
 * Keys.  A statement about a table takes the branch key of the table, which covers
 * its descendants (trees.c), and where it may touch a foreign key those of the
 * tables at both ends; so that writers of other tables go on.  As names of tables, indexes,
 * sequences and row types live side by side in a schema, it also takes the
 * schema's (the key of the table "" in it), which only such statements use.
 * It shares that key of other schemas in which it may look for a type or a relation.
 * TRUNCATE makes no name, and so keeps nobody but those who use its tables.
 *
 * Any other statement (and one that reaches further than the tables that it
 * names) takes the key of all definitions, which statements share and
 * writers do not have, and the keys of the tables that it reaches by way of
 * pg_depend (ddl_reach.c).  Only where nobody can tell beforehand what will be
 * touched it is the database's branch key, which every writeset shares.
 *
 * Transparent sessions take single names in place of a schema or of all definitions (name_keys.h).
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_inherits.h"
#include "commands/dbcommands.h"
#include "commands/defrem.h"
#include "commands/extension.h"
#include "commands/prepare.h"
#include "commands/seclabel.h"
#include "commands/tablecmds.h"
#include "parser/analyze.h"
#include "parser/parse_relation.h"
#include "tcop/utility.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/catalog/ddl_differ.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/catalog/ddl_tree.h"
#include "pg/catalog/row_names.h"
#include "pg/ddl/plan/databases.h"
#include "pg/ddl/plan/named.h"
#include "pg/ddl/plan/objects.h"
#include "pg/ddl/plan/plan.h"
#include "pg/ddl/plan/plan_int.h"
#include "pg/ddl/plan/redefined.h"
#include "pg/ddl/plan/statement_type.h"
#include "pg/ddl/plan/trees.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/util/compat.h"
#include "pg/util/extension.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/tree_keys.h"

/* ---- functions that serve several statement types ---- */

/* The statement is about the existing relation in the field "relation". */
void
mgrepl_ddl_plan_relation(DdlPlan *plan, Node *parsetree)
{
	mgrepl_ddl_on_relation(plan, mgrepl_ddl_relation_field(plan->type, parsetree));
}

/* The statement creates the relation in the field "relation". */
void
mgrepl_ddl_plan_new_relation(DdlPlan *plan, Node *parsetree)
{
	mgrepl_ddl_on_new_relation(plan, mgrepl_ddl_relation_field(plan->type, parsetree));
}

/* The statement creates an object with the qualified name in the field "name". */
void
mgrepl_ddl_plan_new_name(DdlPlan *plan, Node *parsetree)
{
	mgrepl_ddl_on_new_name(plan, DdlField(List *, parsetree, plan->type->name));
}

/* The statement alters the data type in the field "name". */
void
mgrepl_ddl_plan_type(DdlPlan *plan, Node *parsetree)
{
	mgrepl_ddl_on_type(plan, DdlField(List *, parsetree, plan->type->name));
}

/* The statement alters the object in the field "name", which is of the row's "kind". */
void
mgrepl_ddl_plan_object(DdlPlan *plan, Node *parsetree)
{
	mgrepl_ddl_on_object(plan, plan->type->kind, DdlField(Node *, parsetree, plan->type->name));
}

/* The fields "object_type", "relation" and "name" identify the object. */
void
mgrepl_ddl_plan_any_object(DdlPlan *plan, Node *parsetree)
{
	mgrepl_ddl_plan_named_object(plan, DdlField(ObjectType, parsetree, plan->type->object_type),
								 mgrepl_ddl_relation_field(plan->type, parsetree),
								 DdlField(Node *, parsetree, plan->type->name));
}

/* ---- one function per kind of statement that needs a closer look ---- */

static void
refuse_bound(DdlPlan *plan)
{
	mgrepl_ddl_refuse(plan, "would evaluate a partition bound separately on each node, and the results could differ",
					  "Specify the bound as constants.");
}

/* All that it is to have are columns of other tables, without what belongs to these. */
static bool
copies_columns_only(CreateStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->tableElts)
		if (!IsA(lfirst(lc), TableLikeClause) || lfirst_node(TableLikeClause, lc)->options != 0)
			return false;
	return stmt->inhRelations == NIL && stmt->constraints == NIL && stmt->partspec == NULL;
}

/* The statement's table becomes a child of this one, or stops being one. */
static void
plan_parent(DdlPlan *plan, RangeVar *parent, LOCKMODE mode)
{
	if (!mgrepl_ddl_on_parent(plan, parent, mode))
		mgrepl_ddl_on_partner(plan, parent);
}

static void
plan_columns(DdlPlan *plan, CreateStmt *stmt)
{
	ListCell   *lc;

	if (stmt->partbound != NULL && mgrepl_differ_bound(plan->sql, linitial_node(RangeVar, stmt->inhRelations), stmt->partbound))
		refuse_bound(plan);
	plan->partners = !plan->queues;
	plan->unlogged = stmt->relation->relpersistence == RELPERSISTENCE_UNLOGGED;
	foreach(lc, stmt->inhRelations)
		plan_parent(plan, lfirst_node(RangeVar, lc),
					stmt->partbound != NULL ? AccessExclusiveLock : ShareUpdateExclusiveLock);
	mgrepl_ddl_on_foreign_keys(plan, stmt->constraints);
	foreach(lc, stmt->tableElts)
	{
		Node	   *element = lfirst(lc);

		if (IsA(element, ColumnDef))
			mgrepl_ddl_on_foreign_keys(plan, ((ColumnDef *) element)->constraints);
		else if (IsA(element, Constraint))
			mgrepl_ddl_on_foreign_keys(plan, list_make1(element));
		else if (IsA(element, TableLikeClause))
		{
			/* Its definition is read: nobody may change it meanwhile. */
			Oid			like = RangeVarGetRelid(((TableLikeClause *) element)->relation, NoLock, true);

			plan->wide = true;
			mgrepl_ddl_on_copied(plan, like, (TableLikeClause *) element);
			if (!OidIsValid(like) || get_rel_persistence(like) != RELPERSISTENCE_TEMP)
				continue;
			if (copies_columns_only(stmt))
				plan->contents = DDL_CONTENTS_TABLE;
			else
			{
				mgrepl_ddl_refuse(plan, "takes its columns from a temporary table, which other nodes do not have",
					   "Specify the columns explicitly.");
				return;
			}
		}
	}
}

/* Also for CreateForeignTableStmt, which begins with a CreateStmt. */
void
mgrepl_ddl_plan_create_table(DdlPlan *plan, Node *parsetree)
{
	CreateStmt *stmt = (CreateStmt *) parsetree;
	ParseState *source = make_parsestate(NULL);
	ParseCallbackState position;

	/* As PostgreSQL, which says where the name of a schema stands that is not there, in this statement alone. */
	source->p_sourcetext = plan->sql;
	setup_parser_errposition_callback(&position, source, stmt->relation->location);
	mgrepl_ddl_on_new_relation(plan, stmt->relation);
	cancel_parser_errposition_callback(&position);
	free_parsestate(source);
	if (plan->n_here == 0)
		plan_columns(plan, stmt);
}

static void
plan_schema_grant(DdlPlan *plan, GrantStmt *stmt)
{
	DdlPlan		part = {.sql = plan->sql,.what = DDL_REPLICATED};

	mgrepl_ddl_plan_grant(&part, (Node *) stmt);
	if (part.what != DDL_REPLICATED || part.n_here > 0 || part.travels != NULL)
		mgrepl_ddl_refuse(plan, "grants privileges that involve an object or role that exists on this node only", "Create the schema first, then grant the privileges.");
}

/* What is made in it at once is looked at as if it was made behind it. */
void
mgrepl_ddl_plan_create_schema(DdlPlan *plan, Node *parsetree)
{
	CreateSchemaStmt *stmt = castNode(CreateSchemaStmt, parsetree);
	ListCell   *lc;

	foreach(lc, stmt->schemaElts)
		if (IsA(lfirst(lc), CreateStmt) && plan->what == DDL_REPLICATED)
			plan_columns(plan, lfirst_node(CreateStmt, lc));
		else if (IsA(lfirst(lc), GrantStmt))
			plan_schema_grant(plan, lfirst_node(GrantStmt, lc));
	if (plan->contents == DDL_CONTENTS_TABLE)
		mgrepl_ddl_refuse(plan, "takes columns from a temporary table, which other nodes do not have",
						  "Create the schema first, then its tables.");
	plan->wide = true;
}

void
mgrepl_ddl_plan_create_table_as(DdlPlan *plan, Node *parsetree)
{
	CreateTableAsStmt *stmt = castNode(CreateTableAsStmt, parsetree);
	RangeVar   *rv = stmt->into->rel;

	mgrepl_ddl_on_new_relation(plan, rv);
	if (plan->n_here > 0)
		return;
	plan->wide = stmt->objtype == OBJECT_MATVIEW || mgrepl_ddl_gives_rows_as_values(stmt);

	/* IF NOT EXISTS: nothing happens. */
	if (OidIsValid(get_relname_relid(rv->relname, RangeVarGetCreationNamespace(rv))))
		return;
	if (stmt->objtype == OBJECT_MATVIEW)
		plan->contents = stmt->into->skipData ? DDL_CONTENTS_NONE : DDL_CONTENTS_MATVIEW;
	else
		plan->contents = DDL_CONTENTS_TABLE;
}

void
mgrepl_ddl_plan_create_index(DdlPlan *plan, Node *parsetree)
{
	IndexStmt  *stmt = castNode(IndexStmt, parsetree);
	Oid			relid;

	plan->lets_lock_rows = mgrepl_row_names_changed_by(parsetree, NIL) == NIL;
	mgrepl_ddl_plan_relation(plan, parsetree);
	relid = stmt->unique && plan->queues ? RangeVarGetRelid(stmt->relation, NoLock, true) : InvalidOid;
	if (OidIsValid(relid) && mgrepl_ddl_is_older_table(relid))
		mgrepl_ddl_add_key(plan, mgrepl_tree_lockers_key(relid, MG_KEY_UPDATE), MG_KEY_UPDATE);
}

/* Analysis locks the tables of the query, and a plan keeps no locks: its subtransaction gives them back. */
static bool
uses_temporary(Node *query, const char *sql)
{
	RawStmt    *raw = makeNode(RawStmt);
	MemoryContext context = CurrentMemoryContext;
	ResourceOwner owner = CurrentResourceOwner;
	volatile bool uses = false;
	ErrorData  *volatile error = NULL;

	raw->stmt = copyObject(query);
	BeginInternalSubTransaction(NULL);
	MemoryContextSwitchTo(context);
	PG_TRY();
	{
		uses = MgQueryUsesTemporary(parse_analyze_fixedparams(raw, sql, NULL, 0, NULL));
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(context);
		error = mgrepl_catch_error();
	}
	PG_END_TRY();
	RollbackAndReleaseCurrentSubTransaction();
	MemoryContextSwitchTo(context);
	CurrentResourceOwner = owner;
	if (error != NULL)
		mgrepl_rethrow(error);
	return uses;
}

void
mgrepl_ddl_plan_create_view(DdlPlan *plan, Node *parsetree)
{
	ViewStmt   *stmt = castNode(ViewStmt, parsetree);

	mgrepl_ddl_on_new_relation(plan, stmt->view);
	plan->wide = true;
	if (plan->n_here > 0)
		return;

	/* A view on a temporary table becomes temporary itself. */
	if (uses_temporary(stmt->query, plan->sql))
	{
		plan->n_everywhere = 0;
		plan->n_here++;
	}
}

void
mgrepl_ddl_plan_refresh(DdlPlan *plan, Node *parsetree)
{
	RefreshMatViewStmt *stmt = castNode(RefreshMatViewStmt, parsetree);

	if (!stmt->skipData)
	{
		plan->contents = DDL_CONTENTS_REFRESH;
		plan->keeps_names = true;	/* it may take long, and only rows travel */
	}
	mgrepl_ddl_on_relation(plan, stmt->relation);
}

/* Before it adds one of the same name, whatever the order in which it says so. */
static bool
drops_column(const AlterTableStmt *stmt, const char *name)
{
	ListCell   *lc;

	foreach(lc, stmt->cmds)
		if (lfirst_node(AlterTableCmd, lc)->subtype == AT_DropColumn && strcmp(lfirst_node(AlterTableCmd, lc)->name, name) == 0)
			return true;
	return false;
}

static void
plan_alter_table_command(DdlPlan *plan, AlterTableStmt *stmt, Relation rel, AlterTableCmd *cmd)
{
	plan->wide |= cmd->behavior == DROP_CASCADE;
	switch (cmd->subtype)
	{
		case AT_AddColumn:
			{
				ColumnDef  *column = castNode(ColumnDef, cmd->def);

				if (cmd->missing_ok && rel != NULL && get_attnum(RelationGetRelid(rel), column->colname) != InvalidAttrNumber &&
					!drops_column(stmt, column->colname))
					break;		/* IF NOT EXISTS: nothing happens */
				mgrepl_ddl_on_foreign_keys(plan, column->constraints);
				if (rel != NULL && mgrepl_ddl_leads_to_rows(rel) && mgrepl_differ_new_column(plan->sql, rel, stmt, column))
					plan->contents = DDL_CONTENTS_ALTERED;
				else if (rel != NULL && cmd->behavior == DROP_CASCADE && rel->rd_rel->relkind == RELKIND_COMPOSITE_TYPE &&
						 mgrepl_differ_new_attribute(rel, column))
					mgrepl_ddl_refuse(plan, "would evaluate a domain's default or constraints for the rows of typed tables separately on each node, and the results could differ",
									  "Dissociate the tables from the type with ALTER TABLE ... NOT OF, then add the columns to each table.");
			}
			break;
		case AT_AlterColumnType:
			if (rel != NULL && mgrepl_ddl_leads_to_rows(rel) && mgrepl_differ_new_type(plan->sql, rel, cmd->name, castNode(ColumnDef, cmd->def)))
				plan->contents = DDL_CONTENTS_ALTERED;
			else if (rel != NULL && cmd->behavior == DROP_CASCADE && rel->rd_rel->relkind == RELKIND_COMPOSITE_TYPE &&
					 mgrepl_differ_new_type(plan->sql, rel, cmd->name, castNode(ColumnDef, cmd->def)))
				mgrepl_ddl_refuse(plan, "would convert the rows of typed tables separately on each node, and the results could differ",
								  "Dissociate the tables from the type with ALTER TABLE ... NOT OF, then convert the columns of each table.");
			break;
		case AT_AddConstraint:
			mgrepl_ddl_on_foreign_keys(plan, list_make1(cmd->def));
			break;
		case AT_SetLogged:
			/* Each node has rows of its own: those of this one are everybody's from now on. */
			if (plan->unlogged)
				plan->contents = DDL_CONTENTS_ALTERED;
			break;
		case AT_EnableTrigAll:
		case AT_DisableTrigAll:
			/* A superuser reaches the trigger that captures rows, which is put right at once; for others it is not there. */
			if (!superuser() && rel != NULL)
				mgrepl_ddl_require_no_systems_trigger(RelationGetRelid(rel));
			break;
		case AT_DetachPartition:
		case AT_DetachPartitionFinalize:
			mgrepl_ddl_on_partner(plan, castNode(PartitionCmd, cmd->def)->name);
			break;
		case AT_AddInherit:
		case AT_DropInherit:
			plan_parent(plan, (RangeVar *) cmd->def, ShareUpdateExclusiveLock);
			break;
		case AT_AddOf:
			plan->wide = true;
			break;
		case AT_AttachPartition:
			mgrepl_ddl_on_partner(plan, castNode(PartitionCmd, cmd->def)->name);
			if (mgrepl_differ_bound(plan->sql, stmt->relation, castNode(PartitionCmd, cmd->def)->bound))
				refuse_bound(plan);
			break;
		default:
			if (MgSetsExpression(cmd) && rel != NULL && mgrepl_ddl_leads_to_rows(rel) && mgrepl_differ_new_expression(plan->sql, rel, stmt, cmd->name, cmd->def))
				plan->contents = DDL_CONTENTS_ALTERED;
			break;
	}
}

/* Most commands are about the table alone.  "exactly": the caller adds mgrepl_ddl_partners_touched(). */
static bool
may_touch_foreign_keys(AlterTableStmt *stmt, bool exactly)
{
	ListCell   *lc;

	foreach(lc, stmt->cmds)
		switch (lfirst_node(AlterTableCmd, lc)->subtype)
		{
			case AT_AddColumn:
			case AT_ColumnDefault:
			case AT_DropNotNull:
			case AT_SetNotNull:
			case AT_SetStatistics:
			case AT_SetOptions:
			case AT_ResetOptions:
			case AT_SetStorage:
			case AT_SetCompression:
			case AT_ChangeOwner:
			case AT_ClusterOn:
			case AT_DropCluster:
			case AT_SetRelOptions:
			case AT_ResetRelOptions:
			case AT_ReplicaIdentity:
			case AT_EnableRowSecurity:
			case AT_DisableRowSecurity:
			case AT_ForceRowSecurity:
			case AT_NoForceRowSecurity:
				break;
			case AT_AddConstraint:
			case AT_DropConstraint:
			case AT_ValidateConstraint:
			case AT_DropColumn:
			case AT_AlterColumnType:
			case AT_AddIdentity:
			case AT_SetIdentity:
			case AT_DropIdentity:
			case AT_EnableTrig:
			case AT_EnableAlwaysTrig:
			case AT_EnableReplicaTrig:
			case AT_EnableTrigAll:
			case AT_EnableTrigUser:
			case AT_DisableTrig:
			case AT_DisableTrigAll:
			case AT_DisableTrigUser:
				if (!exactly)
					return true;
				break;
			default:
				return true;
		}
	return false;
}

/* PostgreSQL changes these parameters beside writers, and no writeset depends on them. */
static bool
only_tunes(AlterTableStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->cmds)
	{
		AlterTableType type = lfirst_node(AlterTableCmd, lc)->subtype;

		if (type != AT_SetStatistics && type != AT_SetOptions && type != AT_ResetOptions &&
			type != AT_SetRelOptions && type != AT_ResetRelOptions)
			return false;
	}
	return AlterTableGetLockLevel(stmt->cmds) == ShareUpdateExclusiveLock;
}

static void
plan_touched_partners(DdlPlan *plan, const AlterTableCmd *cmd)
{
	ListCell   *lc;

	foreach(lc, plan->queues && !plan->partners ? mgrepl_ddl_partners_touched(plan->relid, cmd) : NIL)
		if (get_rel_persistence(lfirst_oid(lc)) != RELPERSISTENCE_TEMP)
			mgrepl_ddl_on_relid(plan, lfirst_oid(lc));
}

void
mgrepl_ddl_plan_alter_table(DdlPlan *plan, Node *parsetree)
{
	AlterTableStmt *stmt = castNode(AlterTableStmt, parsetree);
	Relation	rel;
	ListCell   *lc;

	plan->partners = may_touch_foreign_keys(stmt, plan->queues);
	plan->lets_write = mgrepl_ddl_lets_write(stmt) || (plan->queues && only_tunes(stmt));
	plan->lets_lock_rows = AlterTableGetLockLevel(stmt->cmds) == ShareRowExclusiveLock;
	plan->locks_late = mgrepl_ddl_locks_partners_late(stmt);
	if (!mgrepl_ddl_changes_partitions(stmt) ||
		!mgrepl_ddl_on_parent(plan, stmt->relation, AlterTableGetLockLevel(stmt->cmds)))
		mgrepl_ddl_on_relation(plan, stmt->relation);
	if (plan->n_here > 0)
		return;
	plan->relid = RangeVarGetRelid(stmt->relation, AccessShareLock, true);
	plan->unlogged = OidIsValid(plan->relid) && get_rel_persistence(plan->relid) == RELPERSISTENCE_UNLOGGED;
	rel = OidIsValid(plan->relid) ? relation_open(plan->relid, NoLock) : NULL;
	foreach(lc, stmt->cmds)
	{
		plan_touched_partners(plan, lfirst_node(AlterTableCmd, lc));
		plan_alter_table_command(plan, stmt, rel, lfirst_node(AlterTableCmd, lc));
		if (plan->what == DDL_REFUSED)
			break;
	}
	if (rel != NULL)
		relation_close(rel, AccessShareLock);
}

void
mgrepl_ddl_plan_statistics(DdlPlan *plan, Node *parsetree)
{
	CreateStatsStmt *stmt = castNode(CreateStatsStmt, parsetree);
	ListCell   *lc;
	char	   *name;

	/* About a permanent table, and for this session alone. */
	if (stmt->defnames != NIL && isAnyTempNamespace(QualifiedNameGetCreationNamespace(stmt->defnames, &name)))
	{
		plan->n_here++;
		return;
	}
	plan->wide = true;			/* its name may be in any schema */
	plan->lets_write = plan->queues;
	foreach(lc, stmt->relations)
		if (IsA(lfirst(lc), RangeVar))
			mgrepl_ddl_on_relation(plan, lfirst_node(RangeVar, lc));
}

/* TRUNCATE ... RESTART IDENTITY looks which sequences a table owns, and has no key but the table's. */
static void
plan_owners(DdlPlan *plan, RangeVar *sequence, List *options)
{
	ListCell   *lc;

	plan->lets_write = true;
	foreach(lc, plan->n_here == 0 ? options : NIL)
	{
		DefElem    *option = lfirst_node(DefElem, lc);
		List	   *column = strcmp(option->defname, "owned_by") == 0 ? defGetQualifiedName(option) : NIL;
		Oid			table;
		int32		attnum;

		if (column == NIL)
			continue;
		if (sequenceIsOwned(RangeVarGetRelid(sequence, NoLock, true), DEPENDENCY_AUTO, &table, &attnum))
			mgrepl_ddl_add_relation_keys(plan, table);
		if (list_length(column) > 1 && list_length(column) < 5 &&
			OidIsValid(table = RangeVarGetRelid(makeRangeVarFromNameList(list_truncate(list_copy(column), list_length(column) - 1)), NoLock, true)))
			mgrepl_ddl_add_relation_keys(plan, table);
	}
	plan->lets_write = false;
}

/* A script brings its rows with it on every node. */
static void
plan_extension(DdlPlan *plan, const char *name)
{
	plan->wide = true;
	plan->script = true;
	plan->mute = true;

	/* In the main database, each node installs and updates it separately, as part of a rolling upgrade. */
	if (strcmp(name, OWN_EXTENSION) == 0 && mgrepl_in_main_database())
		plan->what = DDL_LOCAL;
}

/* By name, or because it is the first in search_path.  Later minor releases of PostgreSQL refuse it, too. */
static bool
is_for_temporary_schema(const CreateExtensionStmt *stmt)
{
	List	   *path = fetch_search_path(false);
	Oid			schema = path != NIL ? linitial_oid(path) : InvalidOid;
	ListCell   *lc;

	foreach(lc, stmt->options)
		if (strcmp(lfirst_node(DefElem, lc)->defname, "schema") == 0)
			schema = LookupNamespaceNoError(defGetString(lfirst_node(DefElem, lc)));
	list_free(path);
	return OidIsValid(schema) && isAnyTempNamespace(schema);
}

/* EXPLAIN ANALYZE EXECUTE runs a prepared SELECT INTO by itself: no statement comes through the hook. */
void
mgrepl_ddl_plan_explain(DdlPlan *plan, Node *parsetree)
{
	ExplainStmt *stmt = castNode(ExplainStmt, parsetree);
	Node	   *inner = castNode(Query, stmt->query)->utilityStmt;
	PreparedStatement *prepared;
	SelectStmt *select;

	plan->what = DDL_LOCAL;
	if (inner == NULL || !IsA(inner, ExecuteStmt) || GetCommandLogLevel((Node *) stmt) != LOGSTMT_DDL)
		return;
	prepared = FetchPreparedStatement(((ExecuteStmt *) inner)->name, true);
	select = (SelectStmt *) prepared->plansource->raw_parse_tree->stmt;
	if (!IsA(select, SelectStmt) || select->intoClause == NULL || select->intoClause->rel->relpersistence != RELPERSISTENCE_TEMP)
		mgrepl_ddl_refuse(plan, "ANALYZE of a prepared statement that creates a table would create it on this node only",
						  "Use EXPLAIN ANALYZE CREATE TABLE ... AS EXECUTE.");
}

/*
 * CLUSTER takes a transaction for each partition, and marks the index of each.  These
 * marks are made before it, as statements of their own.
 */
static char *
cluster_partitions(Oid index)
{
	StringInfoData sql;
	ListCell   *lc;

	initStringInfo(&sql);
	foreach(lc, find_all_inheritors(index, NoLock, NULL))
	{
		Oid			part = lfirst_oid(lc);
		Oid			relid = IndexGetRelation(part, true);

		/* CLUSTER leaves out what belongs to others, too. */
		if (get_rel_relkind(part) == RELKIND_INDEX && OidIsValid(relid) && !get_index_isclustered(part) && MgIsOwner(relid, GetUserId()))
			appendStringInfo(&sql, "ALTER TABLE %s CLUSTER ON %s;",
							 quote_qualified_identifier(get_namespace_name(get_rel_namespace(relid)), get_rel_name(relid)),
							 quote_identifier(get_rel_name(part)));
	}
	return sql.len > 0 ? sql.data : NULL;
}

static Oid
owner_of(Oid relid)
{
	Relation	rel = relation_open(relid, AccessShareLock);
	Oid			owner = rel->rd_rel->relowner;

	relation_close(rel, AccessShareLock);
	return owner;
}

/* The choice of an index is kept in the catalogs, and travels; the order of the rows is each node's own. */
void
mgrepl_ddl_plan_cluster(DdlPlan *plan, Node *parsetree)
{
	ClusterStmt *stmt = castNode(ClusterStmt, parsetree);
	RangeVar   *table = MgClusteredTable(stmt);
	Oid			relid = table != NULL ? RangeVarGetRelid(table, NoLock, true) : InvalidOid;
	Oid			index;

	plan->what = DDL_LOCAL;
	if (mgrepl_ddl_repack_has_option(parsetree, "concurrently"))
	{
		mgrepl_ddl_refuse(plan, "(CONCURRENTLY) is not supported in a replicated database",
						  "Run REPACK without CONCURRENTLY on one desynced node at a time.");
		return;
	}
	if (stmt->indexname == NULL || !OidIsValid(relid) || get_rel_persistence(relid) == RELPERSISTENCE_TEMP ||
		IsCatalogRelationOid(relid) || IsToastNamespace(get_rel_namespace(relid)))
		return;
	index = get_relname_relid(stmt->indexname, get_rel_namespace(relid));
	if ((get_rel_relkind(index) != RELKIND_INDEX && get_rel_relkind(index) != RELKIND_PARTITIONED_INDEX) || get_index_isclustered(index))
		return;
	if (get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE)
	{
		plan->before = cluster_partitions(index);
		return;
	}
	if (!MgMayMaintain(relid, GetUserId()))
		return;					/* it will fail */
	plan->what = DDL_REPLICATED;
	mgrepl_ddl_on_relid(plan, relid);
	plan->owner = MgIsOwner(relid, GetUserId()) ? InvalidOid : owner_of(relid);
	plan->travels = psprintf("ALTER TABLE %s CLUSTER ON %s",
							 quote_qualified_identifier(get_namespace_name(get_rel_namespace(relid)), get_rel_name(relid)),
							 quote_identifier(stmt->indexname));
}

void
mgrepl_ddl_plan_alter_database(DdlPlan *plan, Node *parsetree)
{
	AlterDatabaseStmt *stmt = castNode(AlterDatabaseStmt, parsetree);
	ListCell   *lc;

	plan->wide = true;
	foreach(lc, stmt->options)
	{
		DefElem    *option = lfirst_node(DefElem, lc);

		if (strcmp(option->defname, "tablespace") == 0)
			plan->what = DDL_LOCAL;
		else if (strcmp(option->defname, "allow_connections") == 0 && mgrepl_ddl_is_own_database(stmt->dbname) && !defGetBoolean(option))
			mgrepl_ddl_refuse(plan, "ALLOW_CONNECTIONS false would prevent the replication processes from connecting to the database",
							  "Use REVOKE CONNECT ON DATABASE, or set a CONNECTION LIMIT.");
	}
}

void
mgrepl_ddl_plan_reindex(DdlPlan *plan, Node *parsetree)
{
	ReindexStmt *stmt = castNode(ReindexStmt, parsetree);

	if (mgrepl_ddl_later_step || (plan->travels = mgrepl_ddl_reindex_travels(stmt)) != NULL)
		mgrepl_ddl_on_relation(plan, stmt->relation);
	else
		plan->what = DDL_LOCAL;
}

void
mgrepl_ddl_plan_create_trigger(DdlPlan *plan, Node *parsetree)
{
	CreateTrigStmt *stmt = castNode(CreateTrigStmt, parsetree);

	plan->lets_lock_rows = true;
	mgrepl_ddl_on_relation(plan, stmt->relation);
	if (stmt->constrrel != NULL)
		mgrepl_ddl_on_relation(plan, stmt->constrrel);
}

void
mgrepl_ddl_plan_create_sequence(DdlPlan *plan, Node *parsetree)
{
	CreateSeqStmt *stmt = castNode(CreateSeqStmt, parsetree);

	mgrepl_ddl_on_new_relation(plan, stmt->sequence);
	plan_owners(plan, stmt->sequence, stmt->options);
}

void
mgrepl_ddl_plan_alter_sequence(DdlPlan *plan, Node *parsetree)
{
	AlterSeqStmt *stmt = castNode(AlterSeqStmt, parsetree);

	mgrepl_ddl_on_relation(plan, stmt->sequence);
	plan_owners(plan, stmt->sequence, stmt->options);
}

void
mgrepl_ddl_plan_rename(DdlPlan *plan, Node *parsetree)
{
	RenameStmt *stmt = castNode(RenameStmt, parsetree);

	mgrepl_ddl_plan_any_object(plan, parsetree);
	plan->wide |= stmt->renameType != OBJECT_COLUMN && stmt->renameType != OBJECT_TRIGGER;
	if (stmt->relation != NULL && stmt->renameType != OBJECT_COLUMN)
		mgrepl_ddl_add_renamed_keys(plan, RangeVarGetRelid(stmt->relation, NoLock, true),
									stmt->newname, NULL);
}

void
mgrepl_ddl_plan_set_schema(DdlPlan *plan, Node *parsetree)
{
	AlterObjectSchemaStmt *stmt = castNode(AlterObjectSchemaStmt, parsetree);

	mgrepl_ddl_plan_any_object(plan, parsetree);
	if (stmt->relation != NULL)
		mgrepl_ddl_add_renamed_keys(plan, RangeVarGetRelid(stmt->relation, NoLock, true), NULL,
									stmt->newschema);
}

void
mgrepl_ddl_plan_security_label(DdlPlan *plan, Node *parsetree)
{
	SecLabelStmt *stmt = castNode(SecLabelStmt, parsetree);

	if (stmt->provider == NULL)
	{
		/* What PostgreSQL has against it comes first; if nothing, the refusal rolls it back. */
		(void) ExecSecLabelStmt(stmt);
		mgrepl_ddl_refuse(plan,
						  "without FOR uses the only loaded provider, which might differ between nodes",
						  "Specify the provider with SECURITY LABEL FOR.");
		return;
	}
	mgrepl_ddl_plan_any_object(plan, parsetree);
}

void
mgrepl_ddl_plan_create_extension(DdlPlan *plan, Node *parsetree)
{
	CreateExtensionStmt *stmt = castNode(CreateExtensionStmt, parsetree);

	plan_extension(plan, stmt->extname);
	if (is_for_temporary_schema(stmt))
		mgrepl_ddl_refuse(plan,
						  "would create its objects in a temporary schema, which other nodes do not have",
						  "Specify another schema.");
}

void
mgrepl_ddl_plan_alter_extension(DdlPlan *plan, Node *parsetree)
{
	plan_extension(plan, castNode(AlterExtensionStmt, parsetree)->extname);
}

void
mgrepl_ddl_plan_extension_contents(DdlPlan *plan, Node *parsetree)
{
	AlterExtensionContentsStmt *stmt = castNode(AlterExtensionContentsStmt, parsetree);

	if (strcmp(stmt->extname, OWN_EXTENSION) != 0)
		mgrepl_ddl_on_object(plan, stmt->objtype, stmt->object);
	else if (creating_extension)
		plan->what = DDL_LOCAL;
	else
		mgrepl_ddl_refuse(plan,
						  "changes the member objects of extension mgrepl, which each node installs separately", "Do not add objects to the extension or remove objects from it.");
	if (plan->n_here > 0 && stmt->action > 0 && !creating_extension)
		mgrepl_ddl_refuse(plan,
						  "adds a temporary object, which could cause the extension to be dropped on this node only", "Use a permanent object.");
}

void
mgrepl_ddl_plan_alter_function(DdlPlan *plan, Node *parsetree)
{
	AlterFunctionStmt *stmt = castNode(AlterFunctionStmt, parsetree);

	mgrepl_ddl_on_object(plan, stmt->objtype, (Node *) stmt->func);
}

void
mgrepl_ddl_plan_alter_operator_family(DdlPlan *plan, Node *parsetree)
{
	AlterOpFamilyStmt *stmt = castNode(AlterOpFamilyStmt, parsetree);

	mgrepl_ddl_on_object(plan, OBJECT_OPFAMILY,
						 (Node *) lcons(makeString(stmt->amname), list_copy(stmt->opfamilyname)));
}

void
mgrepl_ddl_plan_import_schema(DdlPlan *plan, Node *parsetree)
{
	ImportForeignSchemaStmt *stmt = castNode(ImportForeignSchemaStmt, parsetree);

	mgrepl_ddl_on_schemas(plan, list_make1(makeString(stmt->local_schema)));
	plan->contents = DDL_CONTENTS_IMPORTED;
}
