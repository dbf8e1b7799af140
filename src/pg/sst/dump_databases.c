/*
 * pg/sst/dump_databases.c - see dump_databases.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_database.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_opclass.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_rewrite.h"
#include "catalog/pg_statistic_ext.h"
#include "catalog/pg_trigger.h"
#include "catalog/pg_type.h"
#include "commands/dbcommands.h"
#include "executor/tuptable.h"
#include "fmgr.h"
#include "libpq/libpq-be.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/ddl/plan/databases.h"
#include "pg/ddl/plan/replicated_database.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/node/shmem.h"
#include "pg/node/transfer.h"
#include "pg/patch/wide_snapshot.h"
#include "pg/sst/dump.h"
#include "pg/sst/dump_databases.h"
#include "pg/sst/sst.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"

PG_FUNCTION_INFO_V1(mgrepl_dump_number_database);
PG_FUNCTION_INFO_V1(mgrepl_dump_name_database);

/* ---- the donor ---- */

/* A catalog whose newest rows PostgreSQL reads when it writes a definition as text */
typedef struct Catalog
{
	Oid			relid;
	AttrNumber	parent;			/* the schema or relation that makes a row temporary */
} Catalog;

/* Schemas and relations come first.  All of these catalogs begin with an OID. */
static const Catalog catalogs[] = {
	{NamespaceRelationId, Anum_pg_namespace_oid},
	{RelationRelationId, Anum_pg_class_relnamespace},
	{AttributeRelationId, Anum_pg_attribute_attrelid},
	{AttrDefaultRelationId, Anum_pg_attrdef_adrelid},
	{IndexRelationId, Anum_pg_index_indrelid},
	{RewriteRelationId, Anum_pg_rewrite_ev_class},
	{TriggerRelationId, Anum_pg_trigger_tgrelid},
	{StatisticExtRelationId, Anum_pg_statistic_ext_stxrelid},
	{ConstraintRelationId, Anum_pg_constraint_connamespace},
	{TypeRelationId, Anum_pg_type_typnamespace},
	{ProcedureRelationId, Anum_pg_proc_pronamespace},
	{OperatorRelationId, Anum_pg_operator_oprnamespace},
	{OperatorClassRelationId, Anum_pg_opclass_opcnamespace},
	{CollationRelationId, Anum_pg_collation_collnamespace},
};

static void
report_change(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("definitions in database \"%s\" were changed during the dump",
					get_database_name(MyDatabaseId)),
			 errhint("Try again."),
			 mgrepl_errfinal()));
}

/* The client has chosen its database by name. */
static bool
is_same_database(Snapshot snapshot)
{
	Relation	catalog = table_open(DatabaseRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, snapshot, 0, NULL);
	HeapTuple	row;
	bool		is_same = false;

	while ((row = systable_getnext(scan)) != NULL)
	{
		const FormData_pg_database *database = (Form_pg_database) GETSTRUCT(row);

		if (database->oid == MyDatabaseId)
			is_same = strcmp(NameStr(database->datname), MyProcPort->database_name) == 0;
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return is_same;
}

static Oid
oid_at(TupleTableSlot *row, AttrNumber column)
{
	bool		isnull;

	return DatumGetObjectId(slot_getattr(row, column, &isnull));
}

static bool
is_temporary_schema(TupleTableSlot *row)
{
	bool		isnull;
	Datum		value = slot_getattr(row, Anum_pg_namespace_nspname, &isnull);
	const char *name = NameStr(*DatumGetName(value));

	return strncmp(name, "pg_temp_", strlen("pg_temp_")) == 0 ||
		strncmp(name, "pg_toast_temp_", strlen("pg_toast_temp_")) == 0;
}

/* Objects that were created later do no harm, because the dump does not see them. */
static void
require_unchanged(Snapshot snapshot)
{
	Snapshot	latest = RegisterSnapshot(GetLatestSnapshot());
	List	   *temporary = NIL;

	for (const Catalog *catalog = catalogs; catalog < catalogs + lengthof(catalogs); catalog++)
	{
		Relation	rel = table_open(catalog->relid, AccessShareLock);
		TableScanDesc scan = MgBeginScan(rel, snapshot, 0, NULL);
		TupleTableSlot *row = table_slot_create(rel, NULL);

		while (table_scan_getnextslot(scan, ForwardScanDirection, row))
		{
			Oid			parent = oid_at(row, catalog->parent);

			CHECK_FOR_INTERRUPTS();
			if (catalog->relid == NamespaceRelationId ? is_temporary_schema(row) :
				catalog->relid == RelationRelationId && list_member_oid(temporary, parent))
				temporary = lappend_oid(temporary, oid_at(row, 1));
			else if (!table_tuple_satisfies_snapshot(rel, row, latest) &&
					 !list_member_oid(temporary, parent))
				report_change();
		}
		ExecDropSingleTupleTableSlot(row);
		table_endscan(scan);
		table_close(rel, AccessShareLock);
	}
	UnregisterSnapshot(latest);
}

static void
check_database(void)
{
	MG_RUN_WITH_SETTINGS(0);
	{
		/* The owner of the database can set a path. */
		mgrepl_run_set("search_path", "pg_catalog, pg_temp");
		PushActiveSnapshot(GetTransactionSnapshot());
		if (!is_same_database(GetActiveSnapshot()))
			report_change();
		if (!mgrepl_in_main_database()) /* there, the exporter has done it */
			mgrepl_dump_hold_tables(GetActiveSnapshot());
		require_unchanged(GetActiveSnapshot());
		PopActiveSnapshot();
	}
	MG_END_RUN();
}

bool
mgrepl_dump_import_snapshot(const char *name)
{
	if (MyProcPort == NULL || !mgrepl_wide_snapshot_import(name))
		return false;
	check_database();
	return true;
}

/* ---- the joiner ---- */

static void
require_load(void)
{
	mgrepl_require_main_database();
	if (!superuser() || pg_atomic_read_u32(&mgrepl_shared->clustered) != MG_CLUSTERED_NO ||
		mgrepl_transfer_stage() != MG_TRANSFER_COPYING || !mgrepl_sst_is_logical())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("no dump is being loaded into this server"),
				 errhint("This function is intended for mgrepl-sst-dump.")));
}

/* (database name, number integer): records a new, empty database as replicated */
Datum
mgrepl_dump_number_database(PG_FUNCTION_ARGS)
{
	require_load();
	(void) mgrepl_database_map_add(get_database_oid(NameStr(*PG_GETARG_NAME(0)), false),
								   (uint32) PG_GETARG_INT32(1));
	PG_RETURN_VOID();
}

/* (database name, new_name name): a database that has the new name is put aside */
Datum
mgrepl_dump_name_database(PG_FUNCTION_ARGS)
{
	Name		name = PG_GETARG_NAME(1);
	MgDatabaseChange change = {Anum_pg_database_datname, NameGetDatum(name)};
	Oid			loaded;
	Oid			namesake;

	require_load();
	loaded = get_database_oid(NameStr(*PG_GETARG_NAME(0)), false);
	namesake = get_database_oid(NameStr(*name), true);
	if (OidIsValid(namesake) && namesake != MyDatabaseId)
	{
		/* Its clients would go on writing to a database that is not replicated. */
		mgrepl_database_evict_all(namesake);
		mgrepl_database_put_aside(NameStr(*name));
	}
	mgrepl_database_evict_all(loaded);
	mgrepl_database_change(loaded, &change, 1);
	PG_RETURN_VOID();
}
