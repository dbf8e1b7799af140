/*
 * pg/admin/compare_rows.c - see compare_rows.h.
 *
 * Rows are compared as text, not by equality: 1.0 and 1.00 differ, and so do 'a' and 'A' in citext.
 * The binary form would not do, because it has OIDs for values such as regclass.  Members of other
 * releases compute the same hashes and keys, so their format must not change.  A repair would
 * remove a correct row whose key the other nodes write differently.
 *
 * The queries are built here, because SQL from the caller must not run as the table's owner.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "executor/spi.h"
#include "executor/tstoreReceiver.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "parser/parse_coerce.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/numeric.h"
#include "utils/regproc.h"
#include "utils/rel.h"
#include "utils/rls.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "pg/admin/compare_rows.h"
#include "pg/patch/caches.h"
#include "pg/patch/patches.h"
#include "pg/util/as_owner.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"

PG_FUNCTION_INFO_V1(mgrepl_path_of);
PG_FUNCTION_INFO_V1(mgrepl_table_hash);
PG_FUNCTION_INFO_V1(mgrepl_check_rows);
PG_FUNCTION_INFO_V1(mgrepl_repair_read);
PG_FUNCTION_INFO_V1(mgrepl_repair_remove);
PG_FUNCTION_INFO_V1(mgrepl_run_as_owner);

/*
 * The columns by which nodes identify a row: the primary key, or another unique key that is never
 * null.  Returns their numbers, and whether their values survive JSON and have an equality operator
 * in pg_catalog.
 */
#define KEY_COLUMNS_SQL \
	"SELECT a.attnum, t.typcategory = 'E'" \
	"  OR t.typoutput IN ('uuid_out'::regproc, 'byteaout'::regproc)" \
	"  OR t.typcategory IN ('B', 'D', 'I', 'N', 'S', 'T')" \
	"   AND p.pronamespace = 'pg_catalog'::regnamespace" \
	"   AND (t.typtype = 'd' OR t.typnamespace = 'pg_catalog'::regnamespace)" \
	" FROM (SELECT indrelid, indkey::int2[] AS attnums, indnkeyatts AS n FROM pg_index" \
	"  WHERE indrelid = $1 AND indisunique AND indisvalid" \
	"   AND indpred IS NULL AND indexprs IS NULL" \
	"   AND NOT EXISTS (SELECT FROM pg_attribute" \
	"    WHERE attrelid = indrelid AND attnum = ANY (indkey) AND NOT attnotnull)" \
	"   AND NOT EXISTS (SELECT FROM pg_constraint WHERE conrelid = indrelid" \
	"    AND contype = 'n' AND NOT convalidated AND conkey[1] = ANY (indkey))" \
	"  ORDER BY indisprimary DESC, indexrelid::regclass::text COLLATE \"C\" LIMIT 1) i" \
	" JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = ANY (i.attnums[0:i.n - 1])" \
	" JOIN pg_type t ON t.oid = a.atttypid JOIN pg_proc p ON p.oid = t.typoutput" \
	" ORDER BY a.attnum"

#define HAS_ACTIVE_TRIGGERS_SQL \
	"SELECT FROM pg_trigger WHERE tgrelid = $1 AND tgenabled IN ('A', 'R')" \
	"  AND NOT (tgisinternal AND starts_with(tgname, '00_mgrepl_capture'))" \
	"  AND tgfoid IS DISTINCT FROM to_regprocedure('mgrepl_admission.refuse()')" \
	" UNION ALL SELECT FROM pg_rewrite WHERE ev_class = $1 AND ev_enabled IN ('A', 'R')"

#define BUCKET_SQL	"mod(hashtext(key COLLATE \"C\") & 2147483647, $2::integer)"

/* Every node must write a value as the same text. */
static const char *const fixed_settings[][2] = {
	{"search_path", "pg_catalog, pg_temp"},
	{"standard_conforming_strings", "on"},
	{"quote_all_identifiers", "off"},
	{"datestyle", "ISO, YMD"},
	{"intervalstyle", "iso_8601"},
	{"timezone", "UTC"},
	{"extra_float_digits", "1"},
	{"bytea_output", "hex"},
	{"lc_monetary", "C"},
	{"row_security", "off"},
};

/* Parts of a query.  Each list is separated as SQL needs it. */
typedef struct Key
{
	StringInfoData definitions; /* a integer, b text */
	StringInfoData fields;		/* 'a', t.a, 'b', t.b */
	StringInfoData condition;	/* t.a = k.a AND t.b = k.b */
	bool		is_searchable;	/* otherwise all rows are scanned to find a key */
} Key;

/* True while select_into() queries a table that has expressions in its indexes */
static bool prevents_inlining;

/* ---- calls ---- */

/* Runs the body of a function under the fixed settings.  A null relation gives a null. */
static Datum
call_with_settings(PGFunction body, FunctionCallInfo fcinfo)
{
	Datum		result;

	if (PG_ARGISNULL(0))
		PG_RETURN_NULL();
	MG_RUN_WITH_SETTINGS(MG_RUN_UNDO_SETS);
	{
		for (size_t i = 0; i < lengthof(fixed_settings); i++)
			mgrepl_run_set(fixed_settings[i][0], fixed_settings[i][1]);
		result = body(fcinfo);
	}
	MG_END_RUN();
	return result;
}

static const char *
argument_as_text(FunctionCallInfo fcinfo, int n, Oid output_function)
{
	return PG_ARGISNULL(n) ? NULL : OidOutputFunctionCall(output_function, PG_GETARG_DATUM(n));
}

static const char *
name_of(Relation table)
{
	return quote_qualified_identifier(get_namespace_name(RelationGetNamespace(table)),
									  RelationGetRelationName(table));
}

/* ---- privileges ---- */

static void
require_ownership(Relation table)
{
	if (!MgIsOwner(RelationGetRelid(table), GetUserId()))
		aclcheck_error(ACLCHECK_NOT_OWNER, get_relkind_objtype(table->rd_rel->relkind),
					   RelationGetRelationName(table));
}

/* Raises the error that the caller's own SELECT of all rows would raise. */
static void
require_select(Relation table)
{
	Oid			relid = RelationGetRelid(table);
	Oid			schema = RelationGetNamespace(table);

	if (!DatumGetBool(DirectFunctionCall2(has_schema_privilege_id, ObjectIdGetDatum(schema),
										  CStringGetTextDatum("USAGE"))))
		aclcheck_error(ACLCHECK_NO_PRIV, OBJECT_SCHEMA, get_namespace_name(schema));
	if (pg_class_aclcheck(relid, GetUserId(), ACL_SELECT) != ACLCHECK_OK &&
		pg_attribute_aclcheck_all(relid, GetUserId(), ACL_SELECT, ACLMASK_ALL) != ACLCHECK_OK)
		aclcheck_error(ACLCHECK_NO_PRIV, get_relkind_objtype(table->rd_rel->relkind),
					   RelationGetRelationName(table));
	(void) check_enable_rls(relid, InvalidOid, false);
}

/* Opens a table that stores its own rows, and that the caller may read. */
static Relation
open_stored_table(Oid relid)
{
	Relation	table = try_relation_open(relid, AccessShareLock);

	if (table == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("relation with OID %u does not exist", relid)));
	require_select(table);
	if (table->rd_rel->relkind != RELKIND_RELATION && table->rd_rel->relkind != RELKIND_MATVIEW)
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("cannot compare the rows of relation \"%s\"",
						RelationGetRelationName(table)),
				 errdetail_relkind_not_supported(table->rd_rel->relkind)));
	return table;
}

static FormData_pg_proc
read_function(Oid oid)
{
	HeapTuple	row = SearchSysCache1(PROCOID, ObjectIdGetDatum(oid));
	FormData_pg_proc function = {0};

	if (!HeapTupleIsValid(row))
		elog(ERROR, "cache lookup failed for function %u", oid);
	memcpy(&function, GETSTRUCT(row), offsetof(FormData_pg_proc, proargtypes));
	ReleaseSysCache(row);
	return function;
}

/*
 * Would the conversion of this type to JSON call a cast?  That would run as the table's owner, so
 * it is an error if the owner of the cast's function lacks that role's privileges.
 */
static bool
check_json_casts(Relation table, Oid type)
{
	Oid			function;

	check_stack_depth();
	type = getBaseType(type);
	if (type < FirstNormalObjectId)
		return false;
	if (type_is_array(type))
		return check_json_casts(table, get_element_type(type));
	if (type_is_rowtype(type))
	{
		TupleDesc	fields = lookup_rowtype_tupdesc_copy(type, -1);
		bool		found = false;

		for (int i = 0; i < fields->natts; i++)
			if (!TupleDescAttr(fields, i)->attisdropped)
				found |= check_json_casts(table, TupleDescAttr(fields, i)->atttypid);
		return found;
	}
	if (find_coercion_pathway(JSONOID, type, COERCION_EXPLICIT, &function) != COERCION_PATH_FUNC)
		return false;
	if (!has_privs_of_role(read_function(function).proowner, table->rd_rel->relowner))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("cannot compare the rows of table %s", name_of(table)),
				 errdetail("Its key is cast to json by function %s, whose owner lacks the "
						   "privileges of the table's owner.", format_procedure(function)),
				 errhint("Give the function to the table's owner, or drop the cast.")));
	return true;
}

/* ---- queries ---- */

bool
mgrepl_compare_stays_a_call(Oid function)
{
	return prevents_inlining && function >= FirstNormalObjectId &&
		read_function(function).prolang == SQLlanguageId;
}

/* Not inlined, because the compiler would warn about its variables in a caller with PG_TRY(). */
static pg_noinline List *
open_indexes_with_expressions(Relation table)
{
	List	   *indexes = NIL;
	ListCell   *cell;

	foreach(cell, RelationGetIndexList(table))
	{
		Relation	index = try_relation_open(lfirst_oid(cell), AccessShareLock);

		if (index == NULL)
			continue;
		if (heap_attisnull(index->rd_indextuple, Anum_pg_index_indexprs, NULL) &&
			heap_attisnull(index->rd_indextuple, Anum_pg_index_indpred, NULL))
			relation_close(index, AccessShareLock);
		else
			indexes = lappend(indexes, index);
	}
	return indexes;
}

/*
 * The planner would inline the SQL functions of all indexes, and fail if one uses a name that is
 * not in the owner's search_path.  These queries need no such index, so inlining is prevented.
 */
static void
select_into(Tuplestorestate *rows, Relation table, const char *sql, int n,
			const char *const *parameters)
{
	DestReceiver *dest = CreateDestReceiver(DestTuplestore);
	List	   *indexes = open_indexes_with_expressions(table);
	bool		outer_value = prevents_inlining;
	ListCell   *cell;

	SetTuplestoreDestReceiverParams(dest, rows, CurrentMemoryContext, false, NULL, NULL);
	prevents_inlining = indexes != NIL && !mgrepl_patch_is_disabled(MG_PATCH_CACHES);
	PG_TRY();
	{
		mgrepl_owner_execute(RelationGetRelid(table), sql, n, parameters, dest);
	}
	PG_FINALLY();
	{
		/* The session's later queries would not match an expression that is cached as a call. */
		prevents_inlining = outer_value;
		for (int i = 0; i < list_length(indexes); i++)
			mgrepl_cache_reset_index_expressions(list_nth(indexes, i));
	}
	PG_END_TRY();
	foreach(cell, indexes)
		relation_close(lfirst(cell), NoLock);
	dest->rDestroy(dest);
}

/* Returns the only row of a query whose columns have these types. */
static TupleTableSlot *
select_row(Relation table, const char *sql, int n, const char *const *parameters, List *types)
{
	Tuplestorestate *rows = tuplestore_begin_heap(false, false, work_mem);
	TupleDesc	columns = CreateTemplateTupleDesc(list_length(types));
	TupleTableSlot *row;

	for (int i = 0; i < list_length(types); i++)
		TupleDescInitEntry(columns, (AttrNumber) (i + 1), NULL, list_nth_oid(types, i), -1, 0);
	MgFinishTupleDesc(columns);
	row = MakeSingleTupleTableSlot(columns, &TTSOpsMinimalTuple);
	select_into(rows, table, sql, n, parameters);
	if (!tuplestore_gettupleslot(rows, true, true, row))
		elog(ERROR, "an aggregate query returned no row");
	tuplestore_end(rows);
	slot_getallattrs(row);
	return row;
}

static void
append_key_column(Key *key, Relation table, Form_pg_attribute column)
{
	const char *name = quote_identifier(NameStr(column->attname));
	bool		is_first = key->fields.len == 0;
	int32		modifier = column->atttypmod;

	/* A key that is only searched for need not satisfy the constraints of a domain. */
	Oid			type = getBaseTypeAndTypmod(column->atttypid, &modifier);
	bool		has_cast = check_json_casts(table, type);
	bool		is_text = type >= FirstNormalObjectId && !has_cast && !type_is_array(type) &&
		!type_is_rowtype(type);

	key->is_searchable &= !has_cast;
	appendStringInfo(&key->definitions, "%s%s %s", is_first ? "" : ", ", name,
					 format_type_with_typemod(type, modifier));
	appendStringInfo(&key->condition, "%st.%s = k.%s", is_first ? "" : " AND ", name, name);

	/* concat() gives the same JSON string, and ignores a cast that is created meanwhile. */
	appendStringInfo(&key->fields, is_text ? "%s%s, concat(t.%s)" : "%s%s, t.%s",
					 is_first ? "" : ", ", quote_literal_cstr(NameStr(column->attname)), name);
}

/* The lists are empty if the table has no suitable key. */
static Key
find_key(Relation table)
{
	static SPIPlanPtr plan = NULL;
	Key			key;

	initStringInfo(&key.definitions);
	initStringInfo(&key.fields);
	initStringInfo(&key.condition);
	mgrepl_query_catalogs(&plan, KEY_COLUMNS_SQL, RelationGetRelid(table));
	key.is_searchable = SPI_processed > 0;
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		Datum		values[2];
		bool		nulls[2];

		heap_deform_tuple(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, values, nulls);
		append_key_column(&key, table,
						  TupleDescAttr(RelationGetDescr(table), DatumGetInt16(values[0]) - 1));
		key.is_searchable &= DatumGetBool(values[1]);
	}
	SPI_finish();
	return key;
}

/*
 * Returns a query of the table's rows, each with its place, its content as text, and its key.  The
 * hash of the content stands in for a missing key.  With by_keys, $1 is a JSON array of the keys to
 * select.
 */
static char *
rows_query(Relation table, bool by_keys)
{
	Key			key = find_key(table);
	const char *key_text = key.fields.len == 0 ? "md5(ROW(t.*)::text)" :
		psprintf("jsonb_build_object(%s)::text", key.fields.data);
	StringInfo	sql = makeStringInfo();

	appendStringInfo(sql, "SELECT t.ctid AS place, ROW(t.*)::text AS content, %s AS key"
					 " FROM ONLY %s AS t", key_text, name_of(table));
	if (by_keys && key.is_searchable)
		appendStringInfo(sql, " JOIN jsonb_to_recordset((SELECT jsonb_agg(e.value::jsonb)"
						 " FROM jsonb_array_elements_text($1::jsonb) e)) AS k (%s) ON %s",
						 key.definitions.data, key.condition.data);

	/* The subquery converts the parameter only once. */
	if (by_keys)
		appendStringInfo(sql, " WHERE (SELECT $1::jsonb) ? %s", key_text);
	return sql->data;
}

/* ---- hashes ---- */

Datum
mgrepl_path_of(PG_FUNCTION_ARGS)
{
	if (PG_ARGISNULL(0))
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(cstring_to_text(mgrepl_owner_path(PG_GETARG_OID(0))));
}

/* A partition can have the same columns in another order. */
static char *
column_list(Relation table)
{
	StringInfo	list = makeStringInfo();

	for (int i = 0; i < RelationGetNumberOfAttributes(table); i++)
	{
		Form_pg_attribute column = TupleDescAttr(RelationGetDescr(table), i);

		if (!column->attisdropped)
			appendStringInfo(list, "%st.%s", list->len > 0 ? ", " : "",
							 quote_identifier(NameStr(column->attname)));
	}
	return list->data;
}

/*
 * What a view or a foreign table returns depends on the role, so others must not see it as its
 * owner does.  They can query it as themselves only if its owner's code gains nothing by that.
 */
static bool
is_read_as_caller(Relation table)
{
	if (table->rd_rel->relkind != RELKIND_VIEW && table->rd_rel->relkind != RELKIND_FOREIGN_TABLE)
		return false;
	if (superuser_arg(table->rd_rel->relowner))
		return true;
	require_ownership(table);
	return false;
}

/* Returns the only row of a query. */
static TupleTableSlot *
select_row_as_caller(const char *sql)
{
	TupleDesc	columns;
	HeapTuple	row;
	MemoryContext caller = CurrentMemoryContext;

	MG_RUN_AS(GetUserId(), MG_RUN_RESTRICTED | MG_RUN_DEFINER);
	{
		if (SPI_connect() != SPI_OK_CONNECT || SPI_execute(sql, true, 0) != SPI_OK_SELECT)
			elog(ERROR, "could not hash the rows of a relation");
	}
	MG_END_RUN();
	MemoryContextSwitchTo(caller);
	columns = CreateTupleDescCopy(SPI_tuptable->tupdesc);
	row = heap_copytuple(SPI_tuptable->vals[0]);
	SPI_finish();
	return ExecStoreHeapTuple(row, MakeSingleTupleTableSlot(columns, &TTSOpsHeapTuple), true);
}

/* Adds the number of the relation's own rows to *count, and their hashes to *sum. */
static void
add_hashes(Oid relid, const char *columns, int64 *count, Datum *sum)
{
	Relation	table = relation_open(relid, NoLock);

	if (table->rd_rel->relkind != RELKIND_PARTITIONED_TABLE)
	{
		const char *sql = psprintf("SELECT count(*), coalesce(sum(hashtextextended("
								   "ROW(%s)::text COLLATE \"C\", 0)::numeric), 0)"
								   " FROM ONLY %s AS t", columns, name_of(table));
		TupleTableSlot *row = is_read_as_caller(table) ? select_row_as_caller(sql) :
			select_row(table, sql, 0, NULL, list_make2_oid(INT8OID, NUMERICOID));

		slot_getallattrs(row);
		*count += DatumGetInt64(row->tts_values[0]);
		*sum = DirectFunctionCall2(numeric_add, *sum, row->tts_values[1]);
	}
	relation_close(table, NoLock);
}

static Datum
table_hash(PG_FUNCTION_ARGS)
{
	Oid			relid = PG_GETARG_OID(0);
	Relation	table;
	List	   *parts;
	const char *columns;
	int64		count = 0;
	Datum		sum = NumericGetDatum(int64_to_numeric(0));
	ListCell   *cell;

	/* Nodes must be comparable outside the primary component, too. */
	mgrepl_run_set("mgrepl.dirty_reads", "on");
	table = try_relation_open(relid, AccessShareLock);
	if (table == NULL)
		PG_RETURN_TEXT_P(cstring_to_text("dropped meanwhile"));
	require_select(table);
	columns = column_list(table);

	/* Partitions count, and each has its own owner.  Child tables have hashes of their own. */
	parts = table->rd_rel->relkind == RELKIND_PARTITIONED_TABLE ?
		find_all_inheritors(relid, AccessShareLock, NULL) : list_make1_oid(relid);
	relation_close(table, NoLock);
	foreach(cell, parts)
		add_hashes(lfirst_oid(cell), columns, &count, &sum);
	PG_RETURN_TEXT_P(cstring_to_text(psprintf(INT64_FORMAT ":%s", count,
											  OidOutputFunctionCall(F_NUMERIC_OUT, sum))));
}

Datum
mgrepl_table_hash(PG_FUNCTION_ARGS)
{
	return call_with_settings(table_hash, fcinfo);
}

static Datum
check_rows(PG_FUNCTION_ARGS)
{
	Relation	table = open_stored_table(PG_GETARG_OID(0));
	const char *buckets = argument_as_text(fcinfo, 1, F_INT4OUT);
	const char *among = argument_as_text(fcinfo, 2, F_JSONB_OUT);
	const char *keys = argument_as_text(fcinfo, 3, F_JSONB_OUT);
	const char *parameters[] = {keys, buckets, among};
	const char *sql;
	TupleTableSlot *row;

	sql = psprintf("SELECT coalesce(jsonb_object_agg(name, hash), '{}') FROM (SELECT %s AS name,"
				   " concat(count(*), ':',"
				   "  sum(hashtextextended(content COLLATE \"C\", 0)::numeric))"
				   " AS hash FROM (%s) r WHERE %s GROUP BY 1) g",
				   among == NULL && keys == NULL ? BUCKET_SQL : "key",
				   rows_query(table, keys != NULL),
				   among != NULL ? "(SELECT $3::jsonb) ? " BUCKET_SQL "::text" : "true");
	row = select_row(table, sql, lengthof(parameters), parameters, list_make1_oid(JSONBOID));
	relation_close(table, NoLock);
	return PointerGetDatum(PG_DETOAST_DATUM_COPY(row->tts_values[0]));
}

Datum
mgrepl_check_rows(PG_FUNCTION_ARGS)
{
	return call_with_settings(check_rows, fcinfo);
}

/* ---- repair ---- */

static Datum
repair_read(PG_FUNCTION_ARGS)
{
	Relation	table = open_stored_table(PG_GETARG_OID(0));
	const char *keys = argument_as_text(fcinfo, 1, F_JSONB_OUT);

	InitMaterializedSRF(fcinfo, MAT_SRF_USE_EXPECTED_DESC);
	select_into(((ReturnSetInfo *) fcinfo->resultinfo)->setResult, table,
				psprintf("SELECT content FROM (%s) r", rows_query(table, true)), 1, &keys);
	relation_close(table, NoLock);
	return (Datum) 0;
}

Datum
mgrepl_repair_read(PG_FUNCTION_ARGS)
{
	return call_with_settings(repair_read, fcinfo);
}

static void
require_repairable(Relation table)
{
	static SPIPlanPtr plan = NULL;

	if (table->rd_rel->relkind == RELKIND_MATVIEW)
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("cannot repair materialized view %s: "
						"run REFRESH MATERIALIZED VIEW on any node", name_of(table))));
	if (!RelationIsPermanent(table))
		ereport(ERROR,
				(errcode(ERRCODE_WRONG_OBJECT_TYPE),
				 errmsg("table %s is unlogged, so its rows are not replicated", name_of(table))));
	mgrepl_query_catalogs(&plan, HAS_ACTIVE_TRIGGERS_SQL, RelationGetRelid(table));
	if (SPI_processed > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("table %s has triggers or rules enabled as ALWAYS or REPLICA, "
						"which a repair would fire", name_of(table))));
	SPI_finish();
}

static void
require_superuser(void)
{
	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("must be superuser to run a statement as the owner of a table")));
}

static Datum
repair_remove(PG_FUNCTION_ARGS)
{
	Relation	table = open_stored_table(PG_GETARG_OID(0));
	const char *keys = argument_as_text(fcinfo, 1, F_JSONB_OUT);
	const char *sql;

	require_repairable(table);
	sql = psprintf("DELETE FROM ONLY %s WHERE ctid = ANY (ARRAY(SELECT place FROM (%s) r))",
				   name_of(table), rows_query(table, true));
	relation_close(table, NoLock);
	mgrepl_owner_execute(PG_GETARG_OID(0), sql, 1, &keys, None_Receiver);
	PG_RETURN_VOID();
}

Datum
mgrepl_repair_remove(PG_FUNCTION_ARGS)
{
	require_superuser();
	return call_with_settings(repair_remove, fcinfo);
}

/* run_as_owner(relation regclass, statement text, parameter text) returns void; strict */
Datum
mgrepl_run_as_owner(PG_FUNCTION_ARGS)
{
	const char *parameter = text_to_cstring(PG_GETARG_TEXT_PP(2));

	require_superuser();
	mgrepl_owner_execute(PG_GETARG_OID(0), text_to_cstring(PG_GETARG_TEXT_PP(1)), 1, &parameter,
						 None_Receiver);
	PG_RETURN_VOID();
}
