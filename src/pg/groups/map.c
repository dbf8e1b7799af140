/*
 * pg/groups/map.c - see map.h.
 */
#include "postgres.h"

#include <limits.h>

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_class.h"
#include "catalog/pg_foreign_server.h"
#include "catalog/pg_foreign_table.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_trigger.h"
#include "commands/vacuum.h"
#include "foreign/foreign.h"
#include "libpq-fe.h"
#include "miscadmin.h"
#include "partitioning/partbounds.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "pg/groups/map.h"
#include "pg/groups/remote.h"
#include "pg/node/error.h"
#include "pg/nontable/maintenance_queue.h"
#include "pg/util/compat.h"

#define STAGING_PREFIX		"mgrepl_new_"

PG_FUNCTION_INFO_V1(mgrepl_analyze_later);
PG_FUNCTION_INFO_V1(mgrepl_conninfo_options);
PG_FUNCTION_INFO_V1(mgrepl_current_groups);
PG_FUNCTION_INFO_V1(mgrepl_shard_of);

bool		mgrepl_map_forward_ddl = true;
bool		mgrepl_map_allow_partial_dump = false;

/* has_groups is valid while these two are equal */
static uint64 server_changes = 1;
static uint64 changes_seen = 0;
static bool has_groups;

static void
on_server_change(Datum arg, MgCacheId cache, uint32 hash)
{
	server_changes++;
}

void
mgrepl_map_define(void)
{
	DefineCustomBoolVariable("mgrepl.forward_ddl", "Repeats DDL in the node groups.", NULL,
							 &mgrepl_map_forward_ddl, true, PGC_SUSET,
							 GUC_NO_SHOW_ALL | GUC_NOT_IN_SAMPLE | GUC_DISALLOW_IN_FILE,
							 NULL, NULL, NULL);
	DefineCustomBoolVariable("mgrepl.allow_partial_dump",
							 "Allows pg_dump to omit what only the node groups store.", NULL,
							 &mgrepl_map_allow_partial_dump, false, PGC_USERSET, 0,
							 NULL, NULL, NULL);
	mgrepl_remote_define();
	CacheRegisterSyscacheCallback(FOREIGNSERVEROID, on_server_change, 0);
}

List *
mgrepl_map_rows_with(Oid catalog, Oid index, AttrNumber column, Oid value, int limit)
{
	Relation	rel = table_open(catalog, AccessShareLock);
	List	   *rows = NIL;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	row;

	ScanKeyInit(&key, column, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(value));
	scan = systable_beginscan(rel, index, OidIsValid(index), NULL, 1, &key);
	while (list_length(rows) < limit && (row = systable_getnext(scan)) != NULL)
		rows = lappend(rows, GETSTRUCT(heap_copytuple(row)));
	systable_endscan(scan);
	table_close(rel, AccessShareLock);
	return rows;
}

static Oid
wrapper_oid(void)
{
	return get_foreign_data_wrapper_oid("mgrepl_groups", true);
}

static int
compare_names(const ListCell *a, const ListCell *b)
{
	return strcmp(lfirst(a), lfirst(b));
}

List *
mgrepl_map_groups(void)
{
	List	   *names = NIL;
	ListCell   *cell;

	if (!OidIsValid(wrapper_oid()))
		return NIL;
	foreach(cell, mgrepl_map_rows_with(ForeignServerRelationId, InvalidOid,
									   Anum_pg_foreign_server_srvfdw, wrapper_oid(), INT_MAX))
		names = lappend(names, pstrdup(NameStr(((Form_pg_foreign_server) lfirst(cell))->srvname)));
	list_sort(names, compare_names);
	return names;
}

bool
mgrepl_map_has_groups(void)
{
	while (unlikely(changes_seen != server_changes) && OidIsValid(MyDatabaseId))
	{
		uint64		changes = server_changes;

		has_groups = mgrepl_map_groups() != NIL;
		changes_seen = changes;
	}
	return has_groups;
}

static bool
is_shard(Oid relid)
{
	Oid			server = GetSysCacheOid1(FOREIGNTABLEREL, Anum_pg_foreign_table_ftserver,
										 ObjectIdGetDatum(relid));

	return OidIsValid(server) &&
		GetSysCacheOid1(FOREIGNSERVEROID, Anum_pg_foreign_server_srvfdw,
						ObjectIdGetDatum(server)) == wrapper_oid();
}

static bool
has_trigger(Oid relid, const char *name, const char *function_schema)
{
	ListCell   *cell;

	foreach(cell, mgrepl_map_rows_with(TriggerRelationId, TriggerRelidNameIndexId,
									   Anum_pg_trigger_tgrelid, relid, INT_MAX))
	{
		Form_pg_trigger trigger = lfirst(cell);

		/* Any owner can use the name, but not the function. */
		if (strcmp(NameStr(trigger->tgname), name) == 0)
			return get_func_namespace(trigger->tgfoid) == get_namespace_oid(function_schema, true);
	}
	return false;
}

MgMapKind
mgrepl_map_kind(Oid relid)
{
	List	   *first;

	switch (mgrepl_map_has_groups() ? get_rel_relkind(relid) : '\0')
	{
		case RELKIND_FOREIGN_TABLE:
			return is_shard(relid) ? MG_MAP_SHARD : MG_MAP_NONE;
		case RELKIND_RELATION:
			return has_trigger(relid, "00_mgrepl_reference", "mgrepl") ?
				MG_MAP_REFERENCE : MG_MAP_NONE;
		case RELKIND_PARTITIONED_TABLE:
			first = mgrepl_map_rows_with(InheritsRelationId, InheritsParentIndexId,
										 Anum_pg_inherits_inhparent, relid, 1);
			return first != NIL && is_shard(((Form_pg_inherits) linitial(first))->inhrelid) ?
				MG_MAP_SHARDED : MG_MAP_NONE;
		default:
			return MG_MAP_NONE;
	}
}

bool
mgrepl_map_is_converting(Oid relid)
{
	return OidIsValid(get_namespace_oid(MG_CONVERSION_SCHEMA, true)) &&
		has_trigger(relid, "mgrepl_move", MG_CONVERSION_SCHEMA);
}

bool
mgrepl_map_is_staging(Oid schema)
{
	const char *name = get_namespace_name(schema);

	return name != NULL && (strcmp(name, MG_CONVERSION_SCHEMA) == 0 ||
							strncmp(name, STAGING_PREFIX, strlen(STAGING_PREFIX)) == 0);
}

/* shard_of(key anyelement, shard_count integer) returns integer, as hash partitioning does */
Datum
mgrepl_shard_of(PG_FUNCTION_ARGS)
{
	TypeCacheEntry *type = lookup_type_cache(get_fn_expr_argtype(fcinfo->flinfo, 0),
											 TYPECACHE_HASH_EXTENDED_PROC_FINFO);
	Oid			collation = PG_GET_COLLATION();
	Datum		key = PG_GETARG_DATUM(0);
	bool		is_null = PG_ARGISNULL(0);

	if (PG_ARGISNULL(1) || PG_GETARG_INT32(1) < 1 || !OidIsValid(type->hash_extended_proc))
		elog(ERROR, "invalid shard key or number of shards");
	PG_RETURN_INT32((int32) (compute_partition_hash_value(1, &type->hash_extended_proc_finfo,
														  &collation, &key, &is_null) %
							 (uint64) PG_GETARG_INT32(1)));
}

Datum
mgrepl_analyze_later(PG_FUNCTION_ARGS)
{
	MgTaskKey	key = {
		.database = mgrepl_database_number(),
		.relid = PG_GETARG_OID(0),
		.kind = MG_TASK_ANALYZE
	};
	MgTaskRequest request = {.target = (uint16) default_statistics_target};

	PG_RETURN_BOOL(mgrepl_task_add(key, request, ""));
}

Datum
mgrepl_current_groups(PG_FUNCTION_ARGS)
{
	AcceptInvalidationMessages();
	PG_RETURN_ARRAYTYPE_P(strlist_to_textarray(mgrepl_map_groups()));
}

Datum
mgrepl_conninfo_options(PG_FUNCTION_ARGS)
{
	PQconninfoOption *options = PQconninfoParse(text_to_cstring(PG_GETARG_TEXT_PP(0)), NULL);
	List	   *words = NIL;

	/* libpq's message could quote a part of the password. */
	if (options == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("invalid connection string"),
				 errhint("Use libpq's keywords, and quote values that contain spaces.")));
	for (PQconninfoOption *option = options; option->keyword != NULL; option++)
		if (option->val != NULL && option->val[0] != '\0')
			words = lappend(lappend(words, pstrdup(option->keyword)), pstrdup(option->val));
	PQconninfoFree(options);
	PG_RETURN_ARRAYTYPE_P(strlist_to_textarray(words));
}
