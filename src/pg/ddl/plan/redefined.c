/*
 * pg/ddl/plan/redefined.c - REINDEX of an index whose meaning a statement can have changed.
 *
 * A migration that replaces an index's function, or changes its text search configuration, says
 * REINDEX then.  Without that the index finds wrong rows, and a unique one lets duplicates in.
 * Such a REINDEX is no maintenance of one node, and it travels.  PostgreSQL does not record which
 * functions a function calls, so it travels whether or not a change is known.
 *
 * The forms that take several transactions stay on their node.  If a definition is newer than an
 * index, they first rebuild that index on all nodes.  Where they cannot, they are refused.  So are
 * VACUUM FULL, CLUSTER and pg_repack, because the other nodes would keep the outdated entries.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_index.h"
#include "catalog/pg_language.h"
#include "catalog/pg_opclass.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_ts_config.h"
#include "catalog/pg_ts_config_map.h"
#include "catalog/pg_ts_dict.h"
#include "commands/defrem.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_tree.h"
#include "pg/ddl/plan/redefined.h"
#include "pg/node/donor.h"
#include "pg/node/shmem.h"

/* ---- what an index means ---- */

/* The rows of a catalog that have `oid` in `column`, which is the first one of `index`.  Copies. */
static List *
rows_by(Oid class, Oid index, AttrNumber column, Oid oid)
{
	Relation	catalog = table_open(class, AccessShareLock);
	List	   *rows = NIL;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&key, column, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(oid));
	scan = systable_beginscan(catalog, index, true, NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		rows = lappend(rows, heap_copytuple(tuple));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return rows;
}

static List *
row_of(Oid class, Oid oid)
{
	return rows_by(class, get_object_oid_index(class), get_object_attnum_oid(class), oid);
}

/* With those of its dictionaries.  initdb has frozen the rows of its own configurations: these count if a user has changed one since. */
static List *
rows_of_configuration(Oid configuration)
{
	List	   *map = rows_by(TSConfigMapRelationId, TSConfigMapIndexId, Anum_pg_ts_config_map_mapcfg, configuration);
	List	   *rows = list_copy(map);
	ListCell   *lc;

	foreach(lc, map)
		rows = list_concat(rows, row_of(TSDictionaryRelationId, ((Form_pg_ts_config_map) GETSTRUCT((HeapTuple) lfirst(lc)))->mapdict));
	foreach(lc, rows)
		if (configuration >= FirstNormalObjectId || TransactionIdIsNormal(HeapTupleHeaderGetXmin(((HeapTuple) lfirst(lc))->t_data)))
			return rows;
	return NIL;
}

/* Does the body of a function contain this name as a word? */
static bool
mentions(const char *body, const char *name)
{
	for (const char *at = body; (at = strcasestr(at, name)) != NULL; at++)
	{
		unsigned char before = at == body ? ' ' : at[-1];
		unsigned char after = at[strlen(name)];

		if (!isalnum(before) && before != '_' && !isalnum(after) && after != '_')
			return true;
	}
	return false;
}

/* The rows that say what a user's object does.  NIL: it is code in C, or does nothing to an index's entries. */
static List *
definition_of(Oid class, Oid oid)
{
	List	   *rows;
	Oid			language;

	if (class == TSConfigRelationId)
		return rows_of_configuration(oid);
	if (oid < FirstNormalObjectId)
		return NIL;
	switch (class)
	{
		case OperatorRelationId:
			return definition_of(ProcedureRelationId, get_opcode(oid));
		case ProcedureRelationId:
			rows = row_of(class, oid);
			language = rows != NIL ? ((Form_pg_proc) GETSTRUCT((HeapTuple) linitial(rows)))->prolang : ClanguageId;
			return language != ClanguageId && language != INTERNALlanguageId ? rows : NIL;
		case OperatorClassRelationId:
			return OidIsValid(getExtensionOfObject(class, oid)) ? NIL : row_of(class, oid);
		case TSDictionaryRelationId:
			return row_of(class, oid);
		default:
			return NIL;
	}
}

/* Those of all that the index is made with.  A row type compares otherwise when it has lost an attribute. */
static List *
definitions_of_index(Oid index)
{
	Relation	depend = table_open(DependRelationId, AccessShareLock);
	List	   *rows = NIL;
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	tuple;
	Oid			type;

	ScanKeyInit(&keys[0], Anum_pg_depend_classid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(RelationRelationId));
	ScanKeyInit(&keys[1], Anum_pg_depend_objid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(index));
	scan = systable_beginscan(depend, DependDependerIndexId, true, NULL, 2, keys);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		rows = list_concat(rows, definition_of(((Form_pg_depend) GETSTRUCT(tuple))->refclassid, ((Form_pg_depend) GETSTRUCT(tuple))->refobjid));
	systable_endscan(scan);
	table_close(depend, AccessShareLock);
	for (AttrNumber column = 1; OidIsValid(type = get_atttype(index, column)); column++)
	{
		type = OidIsValid(get_base_element_type(type)) ? get_base_element_type(type) : type;
		if (type_is_rowtype(type))
			rows = list_concat(rows, row_of(RelationRelationId, get_typ_typrelid(getBaseType(type))));
	}
	return rows;
}

bool
mgrepl_ddl_index_has_definitions(Oid index)
{
	return definitions_of_index(index) != NIL;
}

/* ---- the statement ---- */

static bool
has_option(const ReindexStmt *stmt, const char *name)
{
	ListCell   *lc;

	foreach(lc, stmt->params)
		if (strcmp(lfirst_node(DefElem, lc)->defname, name) == 0)
			return true;
	return false;
}

/* A node that cannot apply may need this very REINDEX to go on. */
static bool
is_left_to_itself(void)
{
	return mgrepl_donor_is_desynced() || pg_atomic_read_u64(&mgrepl_shared->apply_hindered) != 0 ||
		pg_atomic_read_u64(&mgrepl_shared->apply_stuck) != 0;
}

static List *
indexes_named(const ReindexStmt *stmt)
{
	Oid			relid = stmt->relation != NULL ? RangeVarGetRelid(stmt->relation, NoLock, true) : InvalidOid;
	char		kind = get_rel_relkind(relid);
	List	   *indexes = NIL;
	ListCell   *lc;

	if (kind == '\0' || get_rel_persistence(relid) != RELPERSISTENCE_PERMANENT)
		return NIL;
	if (stmt->kind == REINDEX_OBJECT_INDEX && kind == RELKIND_INDEX)
		return list_make1_oid(relid);
	if (stmt->kind == REINDEX_OBJECT_TABLE && (kind == RELKIND_RELATION || kind == RELKIND_MATVIEW))
		foreach(lc, rows_by(IndexRelationId, IndexIndrelidIndexId, Anum_pg_index_indrelid, relid))
			indexes = lappend_oid(indexes, ((Form_pg_index) GETSTRUCT((HeapTuple) lfirst(lc)))->indexrelid);
	return indexes;
}

/* NULL if the index has just been dropped: nothing is locked yet. */
static char *
name_if_valid(Oid index)
{
	List	   *rows = rows_by(IndexRelationId, IndexRelidIndexId, Anum_pg_index_indexrelid, index);
	char	   *schema = get_namespace_name(get_rel_namespace(index));
	char	   *name = get_rel_name(index);

	if (rows == NIL || !((Form_pg_index) GETSTRUCT((HeapTuple) linitial(rows)))->indisvalid || schema == NULL || name == NULL)
		return NULL;
	return quote_qualified_identifier(schema, name);
}

char *
mgrepl_ddl_reindex_travels(ReindexStmt *stmt)
{
	StringInfoData sql;
	ListCell   *lc;

	if (mgrepl_ddl_reindexes_concurrently((Node *) stmt) || has_option(stmt, "tablespace") || XactReadOnly || is_left_to_itself())
		return NULL;
	initStringInfo(&sql);
	foreach(lc, indexes_named(stmt))
	{
		char	   *name = name_if_valid(lfirst_oid(lc));

		/* Without an option it would be the last step of CREATE INDEX CONCURRENTLY. */
		if (name != NULL && mgrepl_ddl_index_has_definitions(lfirst_oid(lc)))
			appendStringInfo(&sql, "%sREINDEX (CONCURRENTLY false) INDEX %s", sql.len > 0 ? "; " : "", name);
	}
	return sql.len > 0 ? sql.data : NULL;
}

/* ---- definitions that are newer than an index ---- */

/* Freezing keeps a row's XID.  The result is wrong only for a row that is 2^32 transactions old. */
static uint32
age_of(HeapTuple row)
{
	TransactionId xmin = HeapTupleHeaderGetRawXmin(row->t_data);

	return TransactionIdIsNormal(xmin) ? ReadNextTransactionId() - xmin : PG_UINT32_MAX;
}

/* Returns the rows of pg_depend for what a function uses. */
static List *
dependencies_of(Oid function)
{
	Relation	depend = table_open(DependRelationId, AccessShareLock);
	List	   *rows = NIL;
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&keys[0], Anum_pg_depend_classid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(ProcedureRelationId));
	ScanKeyInit(&keys[1], Anum_pg_depend_objid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(function));
	scan = systable_beginscan(depend, DependDependerIndexId, true, NULL, 2, keys);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		if (((Form_pg_depend) GETSTRUCT(tuple))->deptype == DEPENDENCY_NORMAL)
			rows = lappend(rows, heap_copytuple(tuple));
	systable_endscan(scan);
	table_close(depend, AccessShareLock);
	return rows;
}

/* Returns the definitions of the users' objects of this class whose names occur in "body". */
static List *
mentioned_in(const char *body, Oid class)
{
	Relation	catalog = table_open(class, AccessShareLock);
	TupleDesc	desc = RelationGetDescr(catalog);
	List	   *rows = NIL;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&key, get_object_attnum_oid(class), BTGreaterEqualStrategyNumber, F_OIDGE,
				ObjectIdGetDatum(FirstNormalObjectId));
	scan = systable_beginscan(catalog, get_object_oid_index(class), true, NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		bool		isnull;
		Datum		name = heap_getattr(tuple, get_object_attnum_name(class), desc, &isnull);
		Datum		oid = heap_getattr(tuple, get_object_attnum_oid(class), desc, &isnull);

		if (mentions(body, NameStr(*DatumGetName(name))))
			rows = list_concat(rows, definition_of(class, DatumGetObjectId(oid)));
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return rows;
}

/*
 * Returns the rows that show when a function and what it uses were defined.  GRANT changes its own
 * row too, but only CREATE OR REPLACE renews its dependencies.  Those omit the names in a body.
 */
static List *
history_of_function(HeapTuple function)
{
	List	   *dependencies = dependencies_of(((Form_pg_proc) GETSTRUCT(function))->oid);
	List	   *rows = list_copy(dependencies);
	bool		isnull;
	char	   *body = TextDatumGetCString(SysCacheGetAttr(PROCOID, function, Anum_pg_proc_prosrc,
														   &isnull));
	ListCell   *lc;

	foreach(lc, dependencies)
	{
		Form_pg_depend form = (Form_pg_depend) GETSTRUCT((HeapTuple) lfirst(lc));

		rows = list_concat(rows, definition_of(form->refclassid, form->refobjid));
	}
	rows = list_concat(rows, mentioned_in(body, ProcedureRelationId));
	rows = list_concat(rows, mentioned_in(body, TSConfigRelationId));
	return list_concat(rows, mentioned_in(body, TSDictionaryRelationId));
}

static bool
is_redefined(Oid index)
{
	List	   *rows = index >= FirstNormalObjectId ? definitions_of_index(index) : NIL;
	List	   *own = rows != NIL ? row_of(RelationRelationId, index) : NIL;
	List	   *functions = NIL;	/* OIDs of those whose history is in "rows" */

	for (int i = 0; own != NIL && i < list_length(rows); i++)
	{
		HeapTuple	row = list_nth(rows, i);

		CHECK_FOR_INTERRUPTS();
		if (row->t_tableOid != ProcedureRelationId)
		{
			if (age_of(row) < age_of(linitial(own)))
				return true;
		}
		else if (!list_member_oid(functions, ((Form_pg_proc) GETSTRUCT(row))->oid))
		{
			functions = lappend_oid(functions, ((Form_pg_proc) GETSTRUCT(row))->oid);
			rows = list_concat(rows, history_of_function(row));
		}
	}
	return false;
}

/* Returns the qualified name of a valid, replicated index that is outdated, and otherwise NULL. */
static char *
name_if_outdated(Oid index)
{
	return is_redefined(index) && get_rel_persistence(index) == RELPERSISTENCE_PERMANENT ?
		name_if_valid(index) : NULL;
}

void
mgrepl_ddl_refuse_outdated_index(Oid index)
{
	char	   *name = name_if_outdated(index);

	if (name != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot rebuild index \"%s\" on this node only", get_rel_name(index)),
				 errdetail("A definition that the index depends on has changed since the index was "
						   "built, so other nodes would keep outdated entries."),
				 is_left_to_itself() ?
				 errhint("Run REINDEX INDEX %s on a synced node. If this node needs a repair "
						 "first, SET mgrepl.replicate = off for the repair.", name) :
				 errhint("First run REINDEX INDEX %s as its owner, or replace the index with "
						 "CREATE INDEX CONCURRENTLY. Both take effect on all nodes.", name)));
}

void
mgrepl_ddl_refuse_outdated_indexes(Oid table)
{
	ListCell   *lc;

	if (table < FirstNormalObjectId)
		return;
	foreach(lc, rows_by(IndexRelationId, IndexIndrelidIndexId, Anum_pg_index_indrelid, table))
	{
		HeapTuple	row = lfirst(lc);

		mgrepl_ddl_refuse_outdated_index(((Form_pg_index) GETSTRUCT(row))->indexrelid);
	}
}

char *
mgrepl_ddl_reindex_everywhere(ReindexStmt *stmt, Oid index)
{
	char	   *name;

	if (mgrepl_ddl_reindexes_concurrently((Node *) stmt) || XactReadOnly || is_left_to_itself())
	{
		mgrepl_ddl_refuse_outdated_index(index);
		return NULL;
	}
	name = name_if_outdated(index);
	return name != NULL ? psprintf("REINDEX INDEX %s", name) : NULL;
}
