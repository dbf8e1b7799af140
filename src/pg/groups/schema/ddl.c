/*
 * pg/groups/schema/ddl.c - makes the groups follow DDL on sharded and reference tables.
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
#include "catalog/pg_constraint.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "commands/tablecmds.h"
#include "commands/trigger.h"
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
#include "pg/groups/deparse.h"
#include "pg/groups/key_checks.h"
#include "pg/groups/map.h"
#include "pg/groups/schema/call.h"
#include "pg/groups/schema/concurrent.h"
#include "pg/groups/schema/ddl.h"
#include "pg/groups/schema/keys.h"
#include "pg/node/final_error.h"
#include "pg/util/compat.h"
#include "pg/util/extension.h"
#include "pg/util/run_as.h"
#include "pg/writeset/ready.h"

/* A running statement.  Each item of the SQL lists begins with a comma. */
typedef struct Statement
{
	Oid			table;			/* the sharded or reference table that it alters */
	Oid			function;		/* the function that it creates or replaces */
	StringInfoData dropped;		/* rows for group_ddl_drop() */
	StringInfoData truncated;	/* OIDs */
	List	   *constraints;	/* that it has created */
	MemoryContext memory;
} Statement;

static Statement *current;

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

/* The copy in the groups would miss the change. */
static void
refuse_if_converting(Oid table)
{
	if (OidIsValid(table) && mgrepl_map_is_converting(table))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("cannot change table \"%s\" while it is being sharded",
						get_rel_name(table)),
				 errhint("Wait until the view mgrepl.moves is empty.")));
}

/* The sharded or reference table that has this name or an index of this name, or InvalidOid. */
static Oid
lookup(const RangeVar *name)
{
	Oid			table = name != NULL ? table_of(RangeVarGetRelid(name, NoLock, true)) : InvalidOid;

	refuse_if_converting(table);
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
	if (access == OAT_POST_CREATE && class == ConstraintRelationId)
	{
		MemoryContext caller = MemoryContextSwitchTo(current->memory);

		current->constraints = lappend_oid(current->constraints, object);
		MemoryContextSwitchTo(caller);
	}
	if (access == OAT_TRUNCATE)
		refuse_if_converting(object);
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
		else if (row != NULL && !((Form_pg_trigger) GETSTRUCT(row))->tgisinternal)
			table = ((Form_pg_trigger) GETSTRUCT(row))->tgrelid;
		relation_close(catalog, AccessShareLock);
	}

	refuse_if_converting(table);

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

/* Returns a row for group_ddl_alter(): the expression that computes a column for existing rows. */
static char *
column_values(Oid table, const char *column, Node *using, bool is_new)
{
	Relation	rel = relation_open(table, AccessShareLock);
	AttrNumber	attnum = get_attnum(table, column);
	ParseState *parse = make_parsestate(NULL);
	Node	   *expr;
	char	   *text;

	addNSItemToQuery(parse, addRangeTableEntryForRelation(parse, rel, AccessShareLock, NULL, false,
														  true), false, true, true);
	expr = is_new ? build_column_default(rel, attnum) :
		transformExpr(parse, copyObject(using), EXPR_KIND_ALTER_COL_TRANSFORM);
	if (is_new && expr != NULL && !get_attgenerated(table, attnum) &&
		!contain_volatile_functions((Node *) expression_planner((Expr *) expr)))
		expr = (Node *) evaluate_expr(expression_planner((Expr *) expr), exprType(expr),
									  exprTypmod(expr), exprCollation(expr));
	MG_RUN_WITH_SETTINGS(0);
	{
		mgrepl_deparse_fix_settings();
		text = deparse_expression(expr, deparse_context_for(get_rel_name(table), table), false,
								  false);
	}
	MG_END_RUN();
	relation_close(rel, AccessShareLock);
	return psprintf(", ARRAY['%s', %s, %s, %s]", is_new ? "new" : "type", QUOTE(column),
					QUOTE(text), QUOTE(nodeToString(expr)));
}

static bool
has_command(const Node *stmt, AlterTableType type)
{
	ListCell   *lc;

	foreach(lc, IsA(stmt, AlterTableStmt) ? ((AlterTableStmt *) stmt)->cmds : NIL)
		if (lfirst_node(AlterTableCmd, lc)->subtype == type)
			return true;
	return false;
}

/* Does the statement add keys, or build them again? */
static bool
makes_keys(const Node *stmt)
{
	ListCell   *lc;

	if (!IsA(stmt, AlterTableStmt))
		return IsA(stmt, IndexStmt) && ((IndexStmt *) stmt)->unique;
	foreach(lc, mgrepl_keys_new_constraints((AlterTableStmt *) stmt))
	{
		ConstrType	type = lfirst_node(Constraint, lc)->contype;

		if (type == CONSTR_FOREIGN || type == CONSTR_PRIMARY || type == CONSTR_UNIQUE)
			return true;
	}
	return has_command(stmt, AT_AlterColumnType);
}

/*
 * With foreign partitions, PostgreSQL refuses keys and USING.  keys.c hides them, unless the
 * statement must also change their columns.  Then they are dropped, and created again afterwards.
 */
static void
run_on_sharded(Oid table, const Node *stmt, void (*run) (void *arg), void *arg)
{
	char	   *shards = "";

	if (makes_keys(stmt) && IsA(stmt, AlterTableStmt) &&
		!mgrepl_keys_adds_only_keys((AlterTableStmt *) stmt))
		shards = CALL("group_ddl_drop_shards('%u')", table);
	run(arg);
	(void) mgrepl_schema_call(shards);
	if (makes_keys(stmt))
		CALL("group_ddl_check_foreign_keys('%u')", table);
}

static void
alter_table(Oid table, Node *stmt, void (*run) (void *arg), void *arg)
{
	List	   *added = NIL;
	StringInfo	values = makeStringInfo();
	bool		cascade = false;
	char	   *before;
	char	   *after;
	ListCell   *lc;

	foreach(lc, IsA(stmt, AlterTableStmt) ? ((AlterTableStmt *) stmt)->cmds : NIL)
	{
		AlterTableCmd *cmd = lfirst(lc);
		ColumnDef  *column = (ColumnDef *) cmd->def;

		cascade |= cmd->behavior == DROP_CASCADE;
		if (cmd->subtype == AT_AddColumn)
			added = lappend(added, makeString(column->colname));
		else if (cmd->subtype == AT_AlterColumnType)
			appendStringInfoString(values,
								   column_values(table, cmd->name, column->raw_default, false));
		else if (cmd->subtype == AT_SetUnLogged || cmd->subtype == AT_SetTableSpace)
			refuse("changing the storage");
	}
	foreach(lc, added != NIL ? ((AlterTableStmt *) stmt)->cmds : NIL)
		if (lfirst_node(AlterTableCmd, lc)->subtype == AT_ColumnDefault &&
			list_member(added, makeString(lfirst_node(AlterTableCmd, lc)->name)))
			refuse("adding a column and changing its default in one statement");

	before = CALL("group_ddl_parts('%u')", table);
	if (mgrepl_map_kind(table) == MG_MAP_SHARDED)
		run_on_sharded(table, stmt, run, arg);
	else
		run(arg);
	after = CALL("group_ddl_parts('%u')", table);

	if (IsA(stmt, CreateTrigStmt))
		CALL("group_ddl_check_trigger('%u')", table);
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
	else if (IsA(stmt, AlterPublicationStmt) && alter->options == NIL &&
			 alter->action != AP_DropObjects)
		name = alter->pubname;
	else
		return;
	table = mgrepl_schema_call(psprintf("SELECT min(table_name::text) FROM pg_publication p,"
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

/* Only a colocated table can reference a sharded one, so a new table that does is sharded too. */
static void
shard_referencing_tables(void)
{
	ListCell   *lc;

	foreach(lc, current->constraints)
	{
		Datum		key = ObjectIdGetDatum(lfirst_oid(lc));
		Oid			from = GetSysCacheOid1(CONSTROID, Anum_pg_constraint_conrelid, key);
		Oid			to = GetSysCacheOid1(CONSTROID, Anum_pg_constraint_confrelid, key);

		if (mgrepl_map_kind(to) != MG_MAP_SHARDED || mgrepl_map_kind(from) == MG_MAP_SHARDED)
			continue;
		CALL("group_ddl_shard_by_key('%u')", lfirst_oid(lc));
	}
}

/* Returns the present name of the type that the statement renames, or NULL. */
static char *
renamed_type(const Node *stmt, const List *objects)
{
	const ObjectAddress *object = IsA(stmt, RenameStmt) && objects != NIL ?
		linitial(objects) : NULL;

	return object != NULL && object->classId == TypeRelationId ?
		format_type_be_qualified(object->objectId) : NULL;
}

/* Forwards or refuses the change of objects on which a table's definition can depend. */
static void
forward_objects(Node *stmt, const List *objects, const char *old_type)
{
	AlterEnumStmt *label = IsA(stmt, AlterEnumStmt) ? (AlterEnumStmt *) stmt : NULL;
	ListCell   *lc;

	/* A new function can also take the place of a dropped one that another's body calls. */
	if (IsA(stmt, CreateFunctionStmt) && !creating_extension)
		CALL("group_ddl_replace_function('%u')", current->function);
	else if (IsA(stmt, CreateFunctionStmt) && ((CreateFunctionStmt *) stmt)->replace)
		CALL("group_ddl_changed('%u', '%u')", ProcedureRelationId, current->function);
	foreach(lc, objects)
	{
		ObjectAddress *object = lfirst(lc);

		if (old_type != NULL)
			CALL("group_ddl_rename_type('%u', %s)", object->objectId, QUOTE(old_type));
		else
			CALL("group_ddl_changed('%u', '%u', %s, %s)", object->classId, object->objectId,
				 label != NULL ? QUOTE(label->newVal) : "NULL",
				 label != NULL && label->oldVal != NULL ? QUOTE(label->oldVal) : "NULL");
	}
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
	const char *old_type = renamed_type(stmt, objects);
	ListCell   *lc;

	check_inheritance(stmt);
	if (named && !IsA(stmt, CreateTrigStmt))
		RangeVarCallbackOwnsRelation(name, RangeVarGetRelid(name, NoLock, false), InvalidOid, NULL);
	foreach(lc, removes ? objects : NIL)
		named |= ((ObjectAddress *) lfirst(lc))->classId == RelationRelationId &&
			mgrepl_map_kind(table_of(((ObjectAddress *) lfirst(lc))->objectId)) != MG_MAP_NONE;
	if (named && IsA(stmt, AlterObjectSchemaStmt))
		refuse("SET SCHEMA");
	if (named)
		CALL("group_ddl_lock()");	/* before the table locks, as a move does */
	if (named && !removes)
		CALL("group_ddl_drop_unused_objects()");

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
		refuse_if_converting(table);
		if (mgrepl_map_kind(table) != MG_MAP_NONE ||
			(!IsA(stmt, RenameStmt) && OidIsValid(lookup(name))))
			ereport(ERROR,
					(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
					 errmsg("the table was concurrently distributed to the node groups"),
					 mgrepl_errfinal()));
	}

	check_publication(stmt);
	if (current->dropped.len > 0)
		CALL("group_ddl_drop(ARRAY[%s], '%d')", current->dropped.data + 1,
			 IsA(stmt, DropStmt) ? ((DropStmt *) stmt)->behavior == DROP_CASCADE :
			 !IsA(stmt, DropOwnedStmt) || ((DropOwnedStmt *) stmt)->behavior == DROP_CASCADE);
	if (current->truncated.len > 0)
		CALL("group_ddl_truncate(ARRAY[%s])", current->truncated.data + 1);
	forward_objects(stmt, objects, old_type);
	shard_referencing_tables();
}

/* The sharded or reference table of a CREATE or DROP INDEX CONCURRENTLY, or InvalidOid. */
static Oid
concurrently_indexed(Node *stmt)
{
	if (!mgrepl_ddl_is_concurrent(stmt))
		return InvalidOid;
	if (IsA(stmt, DropStmt))
		return lookup(makeRangeVarFromNameList(linitial(((DropStmt *) stmt)->objects)));
	return IsA(stmt, IndexStmt) ? lookup(((IndexStmt *) stmt)->relation) : InvalidOid;
}

/* The constraints of sharded tables are checked in the groups. */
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
	mgrepl_key_checks_note_set(stmt);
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
mgrepl_groups_ddl_run(const PlannedStmt *planned, const char *text, ProcessUtilityContext context,
					  void (*run) (void *arg), void *arg)
{
	Node	   *stmt = planned->utilityStmt;
	Statement  *outer = current;
	Statement	statement = {.memory = CurrentMemoryContext};
	Oid			indexed;

	if (mgrepl_is_applier || !mgrepl_map_forward_ddl || context == PROCESS_UTILITY_SUBCOMMAND ||
		IsBinaryUpgrade || IsA(stmt, ExecuteStmt) || runs_own_script() ||
		!(IsA(stmt, TruncateStmt) || GetCommandLogLevel(stmt) == LOGSTMT_DDL ||
		  (IsA(stmt, ConstraintsSetStmt) &&
		   IsInTransactionBlock(context == PROCESS_UTILITY_TOPLEVEL))) || !mgrepl_map_has_groups())
	{
		run(arg);
		return;
	}
	indexed = concurrently_indexed(stmt);
	if (OidIsValid(indexed))
	{
		mgrepl_concurrent_run(indexed, planned, text, context == PROCESS_UTILITY_TOPLEVEL);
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
