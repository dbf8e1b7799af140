/*
 * pg/admin/database_view.c - see database_view.h.
 */
#include "postgres.h"

#include <sys/stat.h>

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "catalog/pg_database.h"
#include "catalog/pg_largeobject_metadata.h"
#include "catalog/pg_tablespace.h"
#include "common/relpath.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "utils/builtins.h"
#include "utils/tuplestore.h"

#include "pg/admin/database_view.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/util/guc.h"

PG_FUNCTION_INFO_V1(mgrepl_database_rows);
PG_FUNCTION_INFO_V1(mgrepl_database_is_named_by_setting);

typedef struct Database
{
	Oid			oid;
	NameData	name;
	bool		has_files;
	bool		is_main;
	bool		is_replicated;
} Database;

/* A directory that does not exist, or that a concurrent DROP DATABASE removes, is empty. */
static bool
directory_has_data(const char *path)
{
	DIR		   *files = AllocateDir(path);
	const struct dirent *file;
	struct stat st;
	bool		found = false;

	if (files == NULL)
		return errno != ENOENT;
	while (!found && (file = ReadDirExtended(files, path, LOG)) != NULL)
		found = atooid(file->d_name) >= FirstNormalObjectId;
	FreeDir(files);
	return found ||
		(stat(psprintf("%s/%u", path, LargeObjectMetadataRelationId), &st) == 0 && st.st_size > 0);
}

static bool
has_data(Oid database)
{
	DIR		   *links = AllocateDir("pg_tblspc");
	const struct dirent *link;
	bool		found = directory_has_data(GetDatabasePath(database, DEFAULTTABLESPACE_OID));

	while (!found && links != NULL && (link = ReadDirExtended(links, "pg_tblspc", LOG)) != NULL)
		found = OidIsValid(atooid(link->d_name)) &&
			directory_has_data(GetDatabasePath(database, atooid(link->d_name)));
	FreeDir(links);
	return found;
}

static List *
all_databases(void)
{
	Oid			main_database = mgrepl_replicated_database();
	List	   *replicated = list_make1_oid(main_database);
	List	   *all = NIL;
	Relation	catalog;
	SysScanDesc scan;
	HeapTuple	row;
	ListCell   *cell;

	foreach(cell, mgrepl_database_list())
		replicated = lappend_oid(replicated, ((const MgDatabase *) lfirst(cell))->oid);
	catalog = table_open(DatabaseRelationId, AccessShareLock);
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	while ((row = systable_getnext(scan)) != NULL)
	{
		const FormData_pg_database *form = (Form_pg_database) GETSTRUCT(row);
		Database   *database = palloc(sizeof(Database));

		*database = (Database) {form->oid, form->datname, OidIsValid(form->dattablespace),
		form->oid == main_database, list_member_oid(replicated, form->oid)};
		all = lappend(all, database);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return all;
}

static bool
is_local(const Database *database, bool is_same_cluster)
{
	if (database->is_main || !database->has_files)
		return false;
	if (is_same_cluster)
		return !database->is_replicated && has_data(database->oid);
	return database->oid >= FirstNormalObjectId || has_data(database->oid);
}

char *
mgrepl_local_databases(bool is_same_cluster)
{
	StringInfoData names;
	ListCell   *cell;

	initStringInfo(&names);
	foreach(cell, all_databases())
	{
		const Database *database = lfirst(cell);

		if (is_local(database, is_same_cluster))
			appendStringInfo(&names, "%s%s", names.len > 0 ? ", " : "",
							 quote_identifier(NameStr(database->name)));
	}
	return names.data;
}

/* database_rows() -> (name, replicated, main, has_local_data) */
Datum
mgrepl_database_rows(PG_FUNCTION_ARGS)
{
	const ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	ListCell   *cell;

	mgrepl_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	foreach(cell, all_databases())
	{
		const Database *database = lfirst(cell);
		Datum		values[] = {CStringGetTextDatum(NameStr(database->name)),
			BoolGetDatum(database->is_replicated), BoolGetDatum(database->is_main),
		BoolGetDatum(is_local(database, true))};
		bool		nulls[lengthof(values)] = {false};

		CHECK_FOR_INTERRUPTS();
		tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
	}
	return (Datum) 0;
}

/* database_is_listed(name) */
Datum
mgrepl_database_is_named_by_setting(PG_FUNCTION_ARGS)
{
	mgrepl_require_loaded();
	PG_RETURN_BOOL(mgrepl_guc_lists_database(text_to_cstring(PG_GETARG_TEXT_PP(0))));
}
