/*
 * pg/groups/ddl.c - makes the groups follow DDL on sharded and reference tables.
 *
 * The client's backend runs the statement as usual, and then sends its effect to every group, in
 * the same transaction.  The client's text is never sent: it depends on the session, can name
 * objects that only the query cluster has, and would run as the owner of all shards.  Instead,
 * ddl.sql compares the named table before and after, and the object access hook reports what is
 * dropped or truncated.  Appliers only repeat the local statements.
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_trigger.h"
#include "commands/extension.h"
#include "commands/tablecmds.h"
#include "commands/trigger.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "parser/parse_expr.h"
#include "parser/parse_relation.h"
#include "rewrite/rewriteHandler.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/ruleutils.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_reach.h"
#include "pg/catalog/ddl_text.h"
#include "pg/ddl/concurrent/steps.h"
#include "pg/groups/ddl.h"
#include "pg/groups/map.h"
#include "pg/util/extension.h"
#include "pg/writeset/ready.h"

/* Evaluates an SQL expression as a superuser. */
#define CALL(...) run_as(BOOTSTRAP_SUPERUSERID, psprintf("SELECT mgrepl." __VA_ARGS__))
#define QUOTE(text) quote_literal_cstr(text)

/* A running statement.  Each item of the SQL lists begins with a comma. */
typedef struct Statement
{
	Oid			table;			/* the sharded or reference table that it alters */
	Oid			function;		/* the function that it creates or replaces */
	StringInfoData dropped;		/* rows for group_ddl_drop() */
	StringInfoData truncated;	/* OIDs */
} Statement;

static Statement *current;

/* Makes deparsed SQL independent of the session, until AtEOXact_GUC(). */
static int
fix_settings(void)
{
	static const char *const settings[][2] = {
		{"search_path", "pg_catalog, pg_temp"}, {"standard_conforming_strings", "on"},
		{"DateStyle", "ISO"}, {"IntervalStyle", "postgres"}, {"extra_float_digits", "3"},
		{"client_min_messages", "warning"}, {"mgrepl.forward_ddl", "off"}
	};
	int			level = NewGUCNestLevel();

	for (int i = 0; i < lengthof(settings); i++)
		(void) set_config_option(settings[i][0], settings[i][1], PGC_SUSET, PGC_S_SESSION,
								 GUC_ACTION_SAVE, true, 0, false);
	return level;
}

/* Returns the first value of the result, or "".  All functions in ddl.sql rely on the settings. */
static char *
run_as(Oid role, const char *sql)
{
	MemoryContext caller = CurrentMemoryContext;
	int			level = fix_settings();
	char	   *result = NULL;
	Oid			user;
	int			security;

	GetUserIdAndSecContext(&user, &security);
	SetUserIdAndSecContext(role, security | SECURITY_LOCAL_USERID_CHANGE);
	SPI_connect();
	if (SPI_execute(sql, false, 0) == SPI_OK_SELECT && SPI_processed > 0)
		result = SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1);
	result = MemoryContextStrdup(caller, result != NULL ? result : "");
	SPI_finish();
	SetUserIdAndSecContext(user, security);
	AtEOXact_GUC(true, level);
	return result;
}

static void
refuse(const char *what)
{
	CALL("group_ddl_refuse(%s)", QUOTE(what));
}

static Oid
table_of(Oid relid)
{
	Oid			table = IndexGetRelation(relid, true);

	return OidIsValid(table) ? table : relid;
}

/* The sharded or reference table that has this name or an index of this name, or InvalidOid. */
static Oid
lookup(const RangeVar *name)
{
	Oid			table = name != NULL ? table_of(RangeVarGetRelid(name, NoLock, true)) : InvalidOid;

	if (mgrepl_map_kind(table) == MG_MAP_SHARD)
		refuse("changing a single shard");
	return mgrepl_map_kind(table) != MG_MAP_NONE ? table : InvalidOid;
}

void
mgrepl_groups_ddl_object_access(ObjectAccessType access, Oid class, Oid object, int subid)
{
	Oid			table = InvalidOid;
	MgMapKind	kind;
	ObjectAddress address = {class, object, subid};
	List	   *names;
	List	   *args;

	if (current == NULL || !mgrepl_map_forward_ddl)
		return;
	if (access == OAT_POST_CREATE && class == ProcedureRelationId)
		current->function = object;
	if (access == OAT_TRUNCATE && mgrepl_map_kind(object) != MG_MAP_NONE)
		appendStringInfo(&current->truncated, ", %u::oid", object);
	if (access != OAT_DROP)
		return;
	if (class == RelationRelationId)
		table = table_of(object);
	else if (class == ConstraintRelationId || class == TriggerRelationId)
	{
		Relation	catalog = relation_open(class, AccessShareLock);
		HeapTuple	row = get_catalog_object_by_oid(catalog, get_object_attnum_oid(class), object);

		if (row != NULL && class == ConstraintRelationId)
			table = ((Form_pg_constraint) GETSTRUCT(row))->conrelid;
		else if (row != NULL)
			table = ((Form_pg_trigger) GETSTRUCT(row))->tgrelid;
		relation_close(catalog, AccessShareLock);
	}

	/* A table is recognized by its shards or its trigger, which are dropped before it. */
	kind = mgrepl_map_kind(table);
	if (kind == MG_MAP_SHARD && object == table && subid == 0 && get_rel_relispartition(table))
		table = get_partition_parent(table, true);
	else if (kind == MG_MAP_SHARD || kind == MG_MAP_NONE || table == current->table)
		return;
	(void) getObjectIdentityParts(&address, &names, &args, false);
	appendStringInfo(&current->dropped, ", ARRAY['%u', %s, %s, %s, %s, '%u', '%u', '%d']", table,
					 QUOTE(get_namespace_name(get_rel_namespace(table))),
					 QUOTE(get_rel_name(table)), QUOTE(getObjectTypeDescription(&address, false)),
					 QUOTE(llast(names)), class, object, subid);
}

void
mgrepl_groups_ddl_skip_truncate(List *shards, DropBehavior behavior, bool restart)
{
}

/* Returns a row for group_ddl_alter(): the expression that computes a column for existing rows. */
static char *
column_values(Oid table, const char *column, Node *using, bool is_new)
{
	Relation	rel = relation_open(table, AccessShareLock);
	AttrNumber	attnum = get_attnum(table, column);
	ParseState *parse = make_parsestate(NULL);
	Node	   *expr;
	char	   *text;
	int			level;

	addNSItemToQuery(parse, addRangeTableEntryForRelation(parse, rel, AccessShareLock, NULL, false,
														  true), false, true, true);
	expr = is_new ? build_column_default(rel, attnum) :
		transformExpr(parse, copyObject(using), EXPR_KIND_ALTER_COL_TRANSFORM);
	if (is_new && expr != NULL && !get_attgenerated(table, attnum) &&
		!contain_volatile_functions((Node *) expression_planner((Expr *) expr)))
		expr = (Node *) evaluate_expr(expression_planner((Expr *) expr), exprType(expr),
									  exprTypmod(expr), exprCollation(expr));
	level = fix_settings();
	text = deparse_expression(expr, deparse_context_for(get_rel_name(table), table), false, false);
	AtEOXact_GUC(true, level);
	relation_close(rel, AccessShareLock);
	return psprintf(", ARRAY['%s', %s, %s, %s]", is_new ? "new" : "type", QUOTE(column),
					QUOTE(text), QUOTE(nodeToString(expr)));
}

/* Adds the tables that must be without foreign partitions for PostgreSQL to add the constraint. */
static List *
bare_for(List *bare, Oid table, const Constraint *constraint)
{
	ConstrType	type = constraint->contype;

	if (type == CONSTR_FOREIGN)
		bare = list_append_unique_oid(bare, lookup(constraint->pktable));
	if (type == CONSTR_FOREIGN || type == CONSTR_PRIMARY || type == CONSTR_UNIQUE)
		bare = list_append_unique_oid(bare, table);
	return bare;
}

/* Creates the unique keys again, after "between".  Their expressions are the owner's code. */
static void
recreate_keys(Oid table, const char *between)
{
	char	   *keys = CALL("group_ddl_drop_keys('%u')", table);

	run_as(BOOTSTRAP_SUPERUSERID, between);
	run_as(GetSysCacheOid1(RELOID, Anum_pg_class_relowner, ObjectIdGetDatum(table)), keys);
}

/*
 * With foreign partitions, PostgreSQL refuses unique keys, foreign keys and USING.  The foreign
 * tables are therefore dropped for the duration of such a statement.
 */
static void
alter_table(Oid table, Node *stmt, void (*run) (void *arg), void *arg)
{
	List	   *bare = IsA(stmt, IndexStmt) && ((IndexStmt *) stmt)->unique ?
		list_make1_oid(table) : NIL;
	List	   *shards = NIL;
	List	   *added = NIL;
	StringInfo	values = makeStringInfo();
	bool		cascade = false;
	char	   *peers = CALL("group_ddl_peers('%u')", table);
	char	   *before;
	char	   *after;
	ListCell   *lc;
	ListCell   *item;

	foreach(lc, IsA(stmt, AlterTableStmt) ? ((AlterTableStmt *) stmt)->cmds : NIL)
	{
		AlterTableCmd *cmd = lfirst(lc);
		ColumnDef  *column = (ColumnDef *) cmd->def;

		cascade |= cmd->behavior == DROP_CASCADE;
		if (cmd->subtype == AT_AddColumn)
		{
			added = lappend(added, makeString(column->colname));
			foreach(item, column->constraints)
				bare = bare_for(bare, table, lfirst(item));
		}
		else if (cmd->subtype == AT_AddConstraint)
			bare = bare_for(bare, table, (Constraint *) cmd->def);
		else if (cmd->subtype == AT_DropConstraint)
			CALL("group_ddl_show_foreign_key('%u', %s)", table, QUOTE(cmd->name));
		else if (cmd->subtype == AT_AlterColumnType)
		{
			bare = list_append_unique_oid(bare, table);
			appendStringInfoString(values,
								   column_values(table, cmd->name, column->raw_default, false));
		}
		else if (cmd->subtype == AT_SetUnLogged || cmd->subtype == AT_SetTableSpace)
			refuse("changing the storage");
	}
	foreach(lc, added != NIL ? ((AlterTableStmt *) stmt)->cmds : NIL)
		if (lfirst_node(AlterTableCmd, lc)->subtype == AT_ColumnDefault &&
			list_member(added, makeString(lfirst_node(AlterTableCmd, lc)->name)))
			refuse("adding a column and changing its default in one statement");

	before = CALL("group_ddl_parts('%u')", table);
	if (mgrepl_map_kind(table) != MG_MAP_SHARDED)
		bare = NIL;
	foreach(lc, bare)
		if (mgrepl_map_kind(lfirst_oid(lc)) != MG_MAP_SHARDED)
			bare = foreach_delete_current(bare, lc);
	foreach(lc, bare)
	{
		shards = lappend(shards, CALL("group_ddl_drop_shards('%u')", lfirst_oid(lc)));
		recreate_keys(lfirst_oid(lc), "");	/* a foreign key needs a valid index */
	}
	run(arg);
	after = CALL("group_ddl_parts('%u')", table);

	if (IsA(stmt, CreateTrigStmt))
		CALL("group_ddl_check_trigger('%u')", table);
	if (bare != NIL)
		CALL("group_ddl_drop_foreign_keys('%u', %s)", table, QUOTE(peers));
	forboth(lc, bare, item, shards)
		recreate_keys(lfirst_oid(lc), lfirst(item));
	foreach(lc, added)
		appendStringInfoString(values, column_values(table, strVal(lfirst(lc)), NULL, true));
	if (IsA(stmt, RenameStmt))
		CALL("group_ddl_rename('%u', %s, %s)", table, QUOTE(before), QUOTE(after));
	else
		CALL("group_ddl_alter('%u', %s, %s, ARRAY[%s]::text[], '%d', %s, %s)", table, QUOTE(before),
			 QUOTE(after), values->data + (values->len > 0), cascade,
			 QUOTE(GetConfigOption("DateStyle", false, false)),
			 QUOTE(GetConfigOption("IntervalStyle", false, false)));
}

/* Refuses what would give a table of the groups another parent or child. */
static void
check_inheritance(Node *stmt)
{
	List	   *names = IsA(stmt, CreateStmt) || IsA(stmt, CreateForeignTableStmt) ?
		((CreateStmt *) stmt)->inhRelations : NIL;
	ListCell   *lc;

	foreach(lc, IsA(stmt, AlterTableStmt) ? ((AlterTableStmt *) stmt)->cmds : NIL)
	{
		Node	   *def = lfirst_node(AlterTableCmd, lc)->def;

		if (def != NULL && IsA(def, PartitionCmd))
			def = (Node *) ((PartitionCmd *) def)->name;
		if (def != NULL && IsA(def, RangeVar))
			names = lappend(lappend(names, def), ((AlterTableStmt *) stmt)->relation);
	}
	foreach(lc, names)
		if (OidIsValid(lookup(lfirst(lc))))
			refuse("changing partitions or inheritance");
}

/* Refuses a publication that now covers a sharded table, whose changes are in the groups' WAL. */
static void
check_publication(Node *stmt)
{
	const AlterPublicationStmt *alter = (AlterPublicationStmt *) stmt;
	const char *name;
	const char *table;

	if (IsA(stmt, CreatePublicationStmt))
		name = ((CreatePublicationStmt *) stmt)->pubname;
	else if (IsA(stmt, AlterPublicationStmt) && alter->pubobjects != NIL &&
			 alter->action != AP_DropObjects)
		name = alter->pubname;
	else
		return;
	table = run_as(BOOTSTRAP_SUPERUSERID,
				   psprintf("SELECT min(table_name::text) FROM pg_publication p,"
							" mgrepl.shards JOIN pg_class c ON c.oid = table_name"
							" WHERE pubname = %s AND (puballtables"
							" OR (p.oid, c.oid) IN"
							" (SELECT prpubid, prrelid FROM pg_publication_rel)"
							" OR (p.oid, relnamespace) IN"
							" (SELECT pnpubid, pnnspid FROM pg_publication_namespace))",
							QUOTE(name)));
	if (table[0] != '\0')
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("publication \"%s\" would omit the rows of sharded table %s", name, table),
				 errhint("List only unsharded and reference tables.")));
}

static void
run_and_forward(Node *stmt, void (*run) (void *arg), void *arg)
{
	RangeVar   *name = IsA(stmt, IndexStmt) ? ((IndexStmt *) stmt)->relation :
		IsA(stmt, CreateTrigStmt) ? ((CreateTrigStmt *) stmt)->relation :
		IsA(stmt, AlterObjectSchemaStmt) ? ((AlterObjectSchemaStmt *) stmt)->relation :
		mgrepl_ddl_altered_name(stmt);
	bool		removes = IsA(stmt, DropStmt) || IsA(stmt, TruncateStmt);
	List	   *objects = IsA(stmt, DropOwnedStmt) ? NIL : mgrepl_ddl_objects_of(stmt);
	bool		named = OidIsValid(lookup(name));
	ListCell   *lc;

	check_inheritance(stmt);
	if (named && !IsA(stmt, CreateTrigStmt))
		RangeVarCallbackOwnsRelation(name, RangeVarGetRelid(name, NoLock, false), InvalidOid, NULL);
	foreach(lc, removes ? objects : NIL)
		named |= ((ObjectAddress *) lfirst(lc))->classId == RelationRelationId &&
			mgrepl_map_kind(table_of(((ObjectAddress *) lfirst(lc))->objectId)) != MG_MAP_NONE;
	if (named && mgrepl_ddl_is_concurrent(stmt))
		CALL("group_ddl_refuse('CONCURRENTLY', 'Run the statement without CONCURRENTLY.')");
	if (named && IsA(stmt, AlterObjectSchemaStmt))
		refuse("SET SCHEMA");
	if (named)
		CALL("group_ddl_lock()");	/* before the table locks, as a move does */

	/* Keep the objects on which a table's definition can depend. */
	if (removes || IsA(stmt, AlterExtensionStmt) ||
		(name != NULL && !mgrepl_ddl_changes_used_type(stmt) &&
		 get_rel_relkind(RangeVarGetRelid(name, NoLock, true)) != RELKIND_COMPOSITE_TYPE))
		objects = NIL;

	current->table = named ? lookup(name) : InvalidOid;
	if (OidIsValid(current->table))
		alter_table(current->table, stmt, run, arg);
	else
	{
		Oid			table = name != NULL ? RangeVarGetRelid(name, NoLock, true) : InvalidOid;

		run(arg);
		if (mgrepl_map_kind(table) != MG_MAP_NONE ||
			(!IsA(stmt, RenameStmt) && OidIsValid(lookup(name))))
			ereport(ERROR,
					(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					 errmsg("the table was concurrently distributed to the node groups")));
	}

	check_publication(stmt);
	if (current->dropped.len > 0)
		CALL("group_ddl_drop(ARRAY[%s], '%d')", current->dropped.data + 1,
			 IsA(stmt, DropStmt) ? ((DropStmt *) stmt)->behavior == DROP_CASCADE :
			 !IsA(stmt, DropOwnedStmt) || ((DropOwnedStmt *) stmt)->behavior == DROP_CASCADE);
	if (current->truncated.len > 0)
		CALL("group_ddl_truncate(ARRAY[%s])", current->truncated.data + 1);
	if (IsA(stmt, CreateFunctionStmt) && ((CreateFunctionStmt *) stmt)->replace)
		CALL("group_ddl_changed('%u', '%u')", ProcedureRelationId, current->function);
	foreach(lc, objects)
	{
		ObjectAddress *object = lfirst(lc);
		AlterEnumStmt *label = IsA(stmt, AlterEnumStmt) ? (AlterEnumStmt *) stmt : NULL;

		CALL("group_ddl_changed('%u', '%u', %s, %s)", object->classId, object->objectId,
			 label != NULL ? QUOTE(label->newVal) : "NULL",
			 label != NULL && label->oldVal != NULL ? QUOTE(label->oldVal) : "NULL");
	}
}

/* Deferred constraints are checked in the groups, and only these know the shards' foreign keys. */
static void
set_constraints(const ConstraintsSetStmt *stmt)
{
	ConstraintsSetStmt local = {T_ConstraintsSetStmt, NIL, stmt->deferred};
	ListCell   *lc;

	if (stmt->constraints == NIL)
		CALL("group_ddl_set_constraint(NULL, NULL, '%d')", stmt->deferred);
	foreach(lc, stmt->constraints)
	{
		RangeVar   *name = lfirst(lc);
		char	   *schemas = name->schemaname != NULL ?
			psprintf("ARRAY[%s]", QUOTE(name->schemaname)) :
			QUOTE(OidOutputFunctionCall(F_ARRAY_OUT, DirectFunctionCall1(current_schemas, false)));

		if (*CALL("group_ddl_set_constraint(%s, %s, '%d')", schemas, QUOTE(name->relname),
				  stmt->deferred) == 't')
			local.constraints = lappend(local.constraints, name);
	}
	if (stmt->constraints == NIL || local.constraints != NIL)
		AfterTriggerSetState(&local);
}

/*
 * mgrepl's update script replaces functions that sharded tables use, such as their triggers.  The
 * groups have their own copy of the extension, so they need not follow.
 */
static bool
runs_own_script(void)
{
	return creating_extension && CurrentExtensionObject == get_extension_oid(OWN_EXTENSION, true);
}

void
mgrepl_groups_ddl_run(Node *stmt, ProcessUtilityContext context, void (*run) (void *arg), void *arg)
{
	Statement  *outer = current;
	Statement	statement = {0};

	if (mgrepl_is_applier || !mgrepl_map_forward_ddl || context == PROCESS_UTILITY_SUBCOMMAND ||
		IsBinaryUpgrade || IsA(stmt, ExecuteStmt) || runs_own_script() ||
		!(IsA(stmt, TruncateStmt) || GetCommandLogLevel(stmt) == LOGSTMT_DDL ||
		  (IsA(stmt, ConstraintsSetStmt) &&
		   IsInTransactionBlock(context == PROCESS_UTILITY_TOPLEVEL))) || !mgrepl_map_has_groups())
	{
		run(arg);
		return;
	}
	initStringInfo(&statement.dropped);
	initStringInfo(&statement.truncated);
	current = &statement;
	PG_TRY();
	{
		if (IsA(stmt, ConstraintsSetStmt))
			set_constraints((ConstraintsSetStmt *) stmt);
		else
			run_and_forward(stmt, run, arg);
	}
	PG_FINALLY();
	{
		current = outer;
	}
	PG_END_TRY();
}
