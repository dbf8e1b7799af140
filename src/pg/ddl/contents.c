/*
 * pg/ddl/contents.c - statements that compute rows: REFRESH MATERIALIZED VIEW,
 * CREATE MATERIALIZED VIEW, CREATE TABLE AS, SELECT INTO, and ALTER TABLE where it
 * gives the rows that are there values which could differ between nodes; and what the
 * script of an extension writes.
 *
 * A query that is run again may give other rows, or the same in another order.
 * So the origin runs it, and its rows travel.  A table made by a query travels as
 * a plain CREATE TABLE with the columns that it got: the query may name what only
 * this session has (temporary tables, parameters, prepared statements).
 * ALTER TABLE travels as it was said, but other nodes meet it with an empty table,
 * unless it has rewritten nothing (pg/ddl/reconcile/kept_rows.h).
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/reloptions.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/heap.h"
#include "catalog/namespace.h"
#include "catalog/pg_am.h"
#include "catalog/pg_class.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "catalog/toasting.h"
#include "commands/defrem.h"
#include "commands/tablespace.h"
#include "lib/stringinfo.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "nodes/nodeFuncs.h"
#include "parser/parse_node.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/ruleutils.h"
#include "utils/syscache.h"

#include "pg/capture/capture.h"
#include "pg/capture/contents.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/catalog/ddl_text.h"
#include "pg/ddl/contents.h"
#include "pg/util/catalog_write.h"
#include "pg/util/compat.h"
#include "pg/util/extension.h"
#include "pg/util/run_as.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/value.h"

#define MISSING_VALUE	"value_for_old_rows"	/* as if it were an option of a column */

/* LIKE takes the constraint's name with it. */
static void
put_not_null(StringInfo sql, Oid relid, const char *column)
{
	HeapTuple	tuple = SearchSysCache1(CONSTROID, ObjectIdGetDatum(MgNotNullConstraint(relid, column)));
	Form_pg_constraint form;

	if (!HeapTupleIsValid(tuple))
	{
		appendStringInfoString(sql, " NOT NULL");
		return;
	}
	form = (Form_pg_constraint) GETSTRUCT(tuple);
	appendStringInfo(sql, " CONSTRAINT %s NOT NULL%s", quote_identifier(NameStr(form->conname)), form->connoinherit ? " NO INHERIT" : "");
	ReleaseSysCache(tuple);
}

static void
put_columns(StringInfo sql, Relation rel)
{
	TupleDesc	columns = RelationGetDescr(rel);
	const char *separator = "";

	for (int i = 0; i < columns->natts; i++)
	{
		Form_pg_attribute att = TupleDescAttr(columns, i);

		appendStringInfo(sql, "%s%s %s", separator, quote_identifier(NameStr(att->attname)),
						 format_type_extended(att->atttypid, att->atttypmod, FORMAT_TYPE_TYPEMOD_GIVEN | FORMAT_TYPE_FORCE_QUALIFY));
		if (OidIsValid(att->attcollation) && att->attcollation != get_typcollation(att->atttypid))
			appendStringInfo(sql, " COLLATE %s", generate_collation_name(att->attcollation));
		if (att->attnotnull)
			put_not_null(sql, RelationGetRelid(rel), NameStr(att->attname));
		separator = ", ";
	}
}

/* `kind` is "", or "toast." for the options of the table that holds long values.  Returns what is to stand before the next one. */
static const char *
put_options(StringInfo sql, Oid relid, const char *kind, const char *separator)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	bool		isnull;
	Datum		options;
	ListCell   *lc;

	if (!HeapTupleIsValid(tuple))
		return separator;		/* no such table */
	options = SysCacheGetAttr(RELOID, tuple, Anum_pg_class_reloptions, &isnull);
	foreach(lc, isnull ? NIL : untransformRelOptions(options))
	{
		DefElem    *option = lfirst_node(DefElem, lc);

		appendStringInfo(sql, "%s%s%s = %s", separator, kind, quote_identifier(option->defname),
						 quote_literal_cstr(option->arg != NULL ? defGetString(option) : "true"));
		separator = ", ";
	}
	ReleaseSysCache(tuple);
	return separator;
}

static char *
definition_of(Relation rel)
{
	StringInfoData sql;
	const char *separator;

	initStringInfo(&sql);
	appendStringInfo(&sql, "CREATE %sTABLE %s (",
					 rel->rd_rel->relpersistence == RELPERSISTENCE_UNLOGGED ? "UNLOGGED " : "",
					 quote_qualified_identifier(get_namespace_name(RelationGetNamespace(rel)), RelationGetRelationName(rel)));
	put_columns(&sql, rel);
	appendStringInfo(&sql, ") USING %s", quote_identifier(get_am_name(rel->rd_rel->relam)));
	separator = put_options(&sql, RelationGetRelid(rel), "", " WITH (");
	separator = put_options(&sql, rel->rd_rel->reltoastrelid, "toast.", separator);
	if (strcmp(separator, ", ") == 0)
		appendStringInfoChar(&sql, ')');
	if (OidIsValid(rel->rd_rel->reltablespace))
		appendStringInfo(&sql, " TABLESPACE %s", quote_identifier(get_tablespace_name(rel->rd_rel->reltablespace)));
	return sql.data;
}

/* As its owner: the query may have taken another role since. */
void
mgrepl_ddl_capture_created_table(Oid relid)
{
	Relation	rel;

	rel = table_open(relid, AccessShareLock);
	MG_RUN_AS(rel->rd_rel->relowner, MG_RUN_DEFINER);
	{
		mgrepl_capture_statement(definition_of(rel));
	}
	MG_END_RUN();
	table_close(rel, NoLock);
}

static void
forget_collation(const ObjectAddress *column)
{
	Relation	depend = table_open(DependRelationId, RowExclusiveLock);
	ScanKeyData keys[3];
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&keys[0], Anum_pg_depend_classid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(column->classId));
	ScanKeyInit(&keys[1], Anum_pg_depend_objid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(column->objectId));
	ScanKeyInit(&keys[2], Anum_pg_depend_objsubid, BTEqualStrategyNumber, F_INT4EQ, Int32GetDatum(column->objectSubId));
	scan = systable_beginscan(depend, DependDependerIndexId, true, NULL, 3, keys);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		if (((Form_pg_depend) GETSTRUCT(tuple))->refclassid == CollationRelationId)
			mgrepl_catalog_delete(depend, &tuple->t_self);
	systable_endscan(scan);
	table_close(depend, RowExclusiveLock);
}

/*
 * WITH DATA, PostgreSQL takes both from the plan, in which functions are inlined and branches are gone.
 * Without data it takes them from the parsed query, and so do other nodes and the restore of a dump.
 */
void
mgrepl_ddl_columns_as_parsed(Oid relid, const IntoClause *into)
{
	Relation	catalog = table_open(AttributeRelationId, RowExclusiveLock);
	AttrNumber	attnum = 0;
	bool		changed = false;
	ListCell   *lc;

	foreach(lc, ((Query *) into->viewQuery)->targetList)
	{
		const TargetEntry *entry = lfirst(lc);
		HeapTuple	tuple = entry->resjunk ? NULL : SearchSysCacheCopyAttNum(relid, ++attnum);
		Form_pg_attribute column = HeapTupleIsValid(tuple) ? (Form_pg_attribute) GETSTRUCT(tuple) : NULL;
		ObjectAddress object;
		ObjectAddress collation;

		ObjectAddressSubSet(object, RelationRelationId, relid, attnum);
		ObjectAddressSet(collation, CollationRelationId, exprCollation((Node *) entry->expr));
		if (column == NULL || (column->atttypmod == exprTypmod((Node *) entry->expr) && column->attcollation == collation.objectId))
			continue;
		if (!OidIsValid(collation.objectId) && type_is_collatable(column->atttypid))
			ereport(ERROR,
					(errcode(ERRCODE_INDETERMINATE_COLLATION),
					 errmsg("no collation was derived for column \"%s\" with collatable type %s",
							NameStr(column->attname), format_type_be(column->atttypid)),
					 errhint("Use the COLLATE clause to set the collation explicitly.")));
		if (column->attcollation != collation.objectId)
		{
			forget_collation(&object);
			recordDependencyOn(&object, &collation, DEPENDENCY_NORMAL);
		}
		column->atttypmod = exprTypmod((Node *) entry->expr);
		column->attcollation = collation.objectId;
		mgrepl_catalog_update(catalog, &tuple->t_self, tuple);
		changed = true;
	}
	table_close(catalog, RowExclusiveLock);
	if (!changed)
		return;
	CommandCounterIncrement();

	/* A column without a length may need one.  The cast fits the parameter's type in all versions. */
	AlterTableCreateToastTable(relid, transformRelOptions((Datum) 0, into->options, "toast", (void *) (const char *[]) HEAP_RELOPT_NAMESPACES, true, false),
							   AccessExclusiveLock);
}

/*
 * The table of ALTER TABLE and what inherits from it, as far as other nodes have
 * the same rows.  The statement needs such a lock, and asks for the same right.
 */
List *
mgrepl_ddl_lock_altered(AlterTableStmt *stmt)
{
	Oid			relid = RangeVarGetRelid(stmt->relation, NoLock, true);
	List	   *line;
	ListCell   *lc;

	if (!OidIsValid(relid) || !MgIsOwner(relid, GetUserId()))
		return NIL;
	LockRelationOid(relid, AccessExclusiveLock);
	line = stmt->relation->inh ? find_all_inheritors(relid, AccessExclusiveLock, NULL) : list_make1_oid(relid);
	foreach(lc, line)
		if (get_rel_relkind(lfirst_oid(lc)) != RELKIND_RELATION || get_rel_persistence(lfirst_oid(lc)) != RELPERSISTENCE_PERMANENT)
			line = foreach_delete_current(line, lc);
	return line;
}

void
mgrepl_ddl_capture_contents_begin(const List *tables)
{
	ListCell   *lc;

	foreach(lc, tables)
	{
		Relation	rel = table_open(lfirst_oid(lc), NoLock);

		mgrepl_capture_contents_begin(rel);
		table_close(rel, NoLock);
	}
}

static char *
value_in_hex(Oid type, Datum value)
{
	StringInfoData bytes;
	char	   *hex;

	initStringInfo(&bytes);
	MG_RUN_WITH_SETTINGS(MG_RUN_UNDO_SETS | MG_RUN_SERVER_ENCODING);
	{
		mgrepl_value_set_neutral(MG_NEEDS_SETTINGS);
		mgrepl_value_put(mgrepl_codec_build(type), &bytes, value);
	}
	MG_END_RUN();
	hex = palloc(2 * (Size) bytes.len + 1);
	hex[hex_encode(bytes.data, bytes.len, hex)] = '\0';
	pfree(bytes.data);
	return hex;
}

/*
 * An added column can have its value for old rows in the catalogs, where another node
 * could have computed another one.  None of its rows needs that, since all have come
 * from here, but it is there to be seen: this node's value travels as a statement that
 * no client can say.  It holds the bytes that a row would have (pg/writeset/value.h): a value's text
 * need not read back.
 */
static void
capture_missing_values(Relation rel)
{
	StringInfoData sql;
	const char *separator = " ";

	initStringInfo(&sql);
	appendStringInfo(&sql, "ALTER TABLE ONLY %s",
					 quote_qualified_identifier(get_namespace_name(RelationGetNamespace(rel)), RelationGetRelationName(rel)));
	for (int i = 0; i < RelationGetNumberOfAttributes(rel); i++)
	{
		Form_pg_attribute column = TupleDescAttr(RelationGetDescr(rel), i);
		Datum		value;
		bool		isnull;

		if (column->attisdropped || !column->atthasmissing)
			continue;
		value = getmissingattr(RelationGetDescr(rel), column->attnum, &isnull);
		if (isnull)
			continue;
		appendStringInfo(&sql, "%sALTER %s SET (" OWN_EXTENSION "." MISSING_VALUE " = '%s')", separator,
						 quote_identifier(NameStr(column->attname)), value_in_hex(column->atttypid, value));
		separator = ", ";
	}
	if (separator[0] == ',')
		mgrepl_capture_statement(sql.data);
	pfree(sql.data);
}

/* NULL: the command is another one. */
static char *
missing_value_in(const AlterTableCmd *cmd)
{
	DefElem    *option = cmd->subtype == AT_SetOptions ? linitial_node(DefElem, (List *) cmd->def) : NULL;

	return option != NULL && option->defnamespace != NULL && strcmp(option->defnamespace, OWN_EXTENSION) == 0 &&
		strcmp(option->defname, MISSING_VALUE) == 0 ? defGetString(option) : NULL;
}

/* Earlier builds have sent the text of an array, and a log may still hold that. */
static bool
store_missing_text(Oid relid, char *name, char *text)
{
	ParseCallbackState constant;

	if (text[0] != '{')
		return false;
	setup_parser_errposition_callback(&constant, NULL, -1); /* it is read as a constant is (pg/ddl/constants.c) */
	SetAttrMissing(relid, name, text);
	cancel_parser_errposition_callback(&constant);
	return true;
}

static void
store_missing_value(Oid relid, const char *name, const char *hex)
{
	Relation	catalog = table_open(AttributeRelationId, RowExclusiveLock);
	HeapTuple	tuple = SearchSysCacheCopyAttName(relid, name);
	char	   *bytes = palloc(strlen(hex) / 2 + 1);
	uint32		len = hex_decode(hex, strlen(hex), bytes);
	Form_pg_attribute column;
	Datum		value;
	int			fields[] = {Anum_pg_attribute_atthasmissing, Anum_pg_attribute_attmissingval};
	Datum		values[] = {BoolGetDatum(true), (Datum) 0};
	bool		nulls[] = {false, false};

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for attribute %s of relation %u", name, relid);
	column = (Form_pg_attribute) GETSTRUCT(tuple);
	value = mgrepl_value_get(mgrepl_codec_build(column->atttypid), (const uint8 *) bytes, len);
	values[1] = PointerGetDatum(construct_array(&value, 1, column->atttypid, column->attlen, column->attbyval, column->attalign));
	tuple = heap_modify_tuple_by_cols(tuple, RelationGetDescr(catalog), lengthof(fields), fields, values, nulls);
	mgrepl_catalog_update(catalog, &tuple->t_self, tuple);
	table_close(catalog, RowExclusiveLock);
}

/* The role has not named the table, and needs no right to its schema. */
bool
mgrepl_ddl_takes_missing_values(Node *stmt)
{
	AlterTableStmt *alter = (AlterTableStmt *) stmt;
	Oid			relid;
	ListCell   *lc;

	if (!IsA(stmt, AlterTableStmt) || missing_value_in(linitial_node(AlterTableCmd, alter->cmds)) == NULL)
		return false;
	relid = mgrepl_ddl_relid_with_all_rights(alter->relation, AccessExclusiveLock, false);
	MG_RUN_WITH_SETTINGS(MG_RUN_UNDO_SETS);
	{
		mgrepl_value_set_neutral(MG_NEEDS_SETTINGS);
		foreach(lc, alter->cmds)
		{
			AlterTableCmd *cmd = lfirst_node(AlterTableCmd, lc);

			if (!store_missing_text(relid, cmd->name, missing_value_in(cmd)))
				store_missing_value(relid, cmd->name, missing_value_in(cmd));
			CommandCounterIncrement();
		}
	}
	MG_END_RUN();
	return true;
}

/*
 * With the table PostgreSQL has built its indexes anew, and with them those that a failed
 * CONCURRENTLY has left invalid on all nodes: they are valid here now.  Other nodes get the rows
 * only, and have to build them, too.  A unique one would else refuse here what others take.
 */
static void
capture_built_indexes(Relation rel)
{
	ListCell   *lc;

	foreach(lc, RelationGetIndexList(rel))
	{
		Oid			index = lfirst_oid(lc);
		HeapTuple	tuple = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(index));
		bool		built;

		if (!HeapTupleIsValid(tuple))
			elog(ERROR, "cache lookup failed for index %u", index);
		built = ((Form_pg_index) GETSTRUCT(tuple))->indisvalid &&
			TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(tuple->t_data)) && !mgrepl_ddl_is_new(index);
		ReleaseSysCache(tuple);
		if (built)
			mgrepl_capture_statement(psprintf("REINDEX INDEX %s",
											  quote_qualified_identifier(get_namespace_name(RelationGetNamespace(rel)), get_rel_name(index))));
	}
}

/* All rows of the table, and what comes with them. */
static void
capture_whole(Relation rel)
{
	mgrepl_capture_contents(rel, InvalidCommandId);
	capture_built_indexes(rel);
}

/*
 * SET UNLOGGED leaves every node the rows, SET LOGGED gives all nodes those of this one.  A table that has become
 * logged is emptied twice, as the others are: that tells an applier that its rows are a rewrite (pg/apply/many.c).
 */
void
mgrepl_ddl_capture_altered(Oid relid, List *tables)
{
	ListCell   *lc;

	/* Not by its name and its owner: the statement may have changed what both are. */
	CommandCounterIncrement();
	if (get_rel_relkind(relid) == RELKIND_RELATION && get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT &&
		!list_member_oid(tables, relid))
	{
		Relation	rel = table_open(relid, NoLock);

		mgrepl_capture_contents_begin(rel);
		table_close(rel, NoLock);
		tables = lappend_oid(tables, relid);
	}
	foreach(lc, tables)
	{
		Relation	rel = table_open(lfirst_oid(lc), NoLock);

		capture_whole(rel);
		capture_missing_values(rel);
		table_close(rel, NoLock);
	}
}

/* ---- scripts of extensions ---- */

/* Those, and what it has written anew without a word to triggers. */
static List *
written_by_script(void)
{
	List	   *relids = mgrepl_ddl_script_has_written();
	ListCell   *lc;

	foreach(lc, mgrepl_ddl_locked_tables(AccessExclusiveLock))
	{
		Relation	rel = relation_open(lfirst_oid(lc), NoLock);

		if (MgFileIsNew(rel))
			relids = list_append_unique_oid(relids, lfirst_oid(lc));
		relation_close(rel, NoLock);
	}
	return relids;
}

/*
 * The script has run everywhere, and may have drawn random numbers.  Who writes to a table
 * that it has written to, on whichever node, waits or makes way (cover_locked_tables).
 * Each node's logical decoding has reported the script's own changes, so these rows are a rewrite.
 */
void
mgrepl_ddl_capture_scripted(void)
{
	List	   *relids;
	ListCell   *lc;

	CommandCounterIncrement();
	relids = mgrepl_ddl_new_members();
	foreach(lc, written_by_script())
	{
		if (get_rel_relkind(lfirst_oid(lc)) == '\0' || get_rel_persistence(lfirst_oid(lc)) != RELPERSISTENCE_PERMANENT)
			continue;			/* or it has dropped it */
		LockRelationOid(lfirst_oid(lc), ShareRowExclusiveLock);
		relids = list_append_unique_oid(relids, lfirst_oid(lc));
	}
	foreach(lc, relids)
	{
		Relation	rel = table_open(lfirst_oid(lc), NoLock);

		if ((rel->rd_rel->relkind == RELKIND_RELATION || (rel->rd_rel->relkind == RELKIND_MATVIEW && rel->rd_rel->relispopulated)) &&
			(RelationGetNumberOfBlocks(rel) > 0 || !mgrepl_ddl_is_new(lfirst_oid(lc))))
		{
			mgrepl_capture_contents_begin(rel);
			mgrepl_capture_contents(rel, InvalidCommandId);
		}
		table_close(rel, NoLock);
	}
}

void
mgrepl_ddl_capture_contents(Oid relid, CommandId since)
{
	Relation	rel = table_open(relid, AccessShareLock);

	if (rel->rd_rel->relpersistence == RELPERSISTENCE_PERMANENT && since == InvalidCommandId)
	{
		/* REFRESH is a rewrite, and so is CREATE MATERIALIZED VIEW from PostgreSQL 17 on. */
		if (rel->rd_rel->relkind == RELKIND_MATVIEW && MgFileIsReplaced(rel))
			mgrepl_capture_contents_begin(rel);
		capture_whole(rel);
	}
	else if (rel->rd_rel->relpersistence == RELPERSISTENCE_PERMANENT)
		mgrepl_capture_contents(rel, since);
	table_close(rel, NoLock);
}
