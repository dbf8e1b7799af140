/*
 * pg/admin/database_view.c - see database_view.h.
 */
#include "postgres.h"

#include <sys/stat.h>

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_database.h"
#include "catalog/pg_largeobject_metadata.h"
#include "catalog/pg_tablespace.h"
#include "common/relpath.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "funcapi.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"
#include "utils/tuplestore.h"

#include "pg/admin/database_view.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/util/guc.h"
#include "pg/util/run_as.h"
#include "pg/util/visit.h"

#define VISIT_TIMEOUT_MS	30000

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

/* ---- objects in the catalogs ---- */

#define OBJECTS_IN(name, condition) \
	" UNION ALL SELECT 'pg_" name "'::regclass, oid FROM pg_" name " WHERE oid >= 16384" condition

static const char object_sql[] =
"SELECT pg_describe_object(o.class, o.id, 0) FROM ("
" SELECT 'pg_largeobject'::regclass, oid FROM pg_largeobject_metadata"
OBJECTS_IN("class", " AND relkind NOT IN ('i', 'I', 't') AND relpersistence <> 't'")
OBJECTS_IN("extension", " AND extname <> 'mgrepl'")
OBJECTS_IN("proc", "")
OBJECTS_IN("type", " AND typtype IN ('e', 'd', 'r')")
OBJECTS_IN("operator", "")
OBJECTS_IN("cast", "")
OBJECTS_IN("collation", "")
OBJECTS_IN("ts_config", "")
OBJECTS_IN("ts_dict", "")
OBJECTS_IN("foreign_data_wrapper", "")
OBJECTS_IN("foreign_server", "")
OBJECTS_IN("publication", "")
OBJECTS_IN("namespace", " AND nspname !~ '^pg_' AND nspname <> 'mgrepl'")
") AS o (class, id) WHERE NOT EXISTS (SELECT FROM pg_depend d JOIN pg_extension e"
" ON e.oid = d.refobjid WHERE (d.classid, d.objid, d.deptype, e.extname) ="
" (o.class, o.id, 'e', 'mgrepl')) LIMIT 1";

char *
mgrepl_database_find_object(void)
{
	MemoryContext caller = CurrentMemoryContext;
	char	   *object = NULL;
	MgRun		run;

	mgrepl_run_begin(&run, InvalidOid, 0);
	mgrepl_run_set("search_path", "pg_catalog, pg_temp");
	if (SPI_connect() != SPI_OK_CONNECT || SPI_execute(object_sql, true, 1) != SPI_OK_SELECT)
		elog(ERROR, "mgrepl: could not read the catalogs of a database");
	if (SPI_processed > 0)
	{
		const char *text = SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1);

		object = MemoryContextStrdup(caller, text != NULL ? text : "an object");
	}
	SPI_finish();
	mgrepl_run_end(&run);
	return object;
}

void
mgrepl_database_report_object(void)
{
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	if (mgrepl_database_find_object() != NULL)
		mgrepl_visit_send(mgrepl_visit_caller(), "", 1);
	PopActiveSnapshot();
	CommitTransactionCommand();
}

typedef struct Search
{
	Oid			database;
	bool		is_empty;		/* a visitor has found no object */
} Search;

static void
search_database(void *arg)
{
	Search	   *search = arg;
	MgVisit    *visit = mgrepl_visit_begin(search->database, "mgrepl_database_report_object",
										   "", 0);
	bool		found = mgrepl_visit_receive(visit, NULL, VISIT_TIMEOUT_MS) != NULL;

	search->is_empty = mgrepl_visit_end(visit, VISIT_TIMEOUT_MS) == NULL && !found;
}

/* A database that cannot be examined, also for lack of a worker, counts as used. */
static bool
has_objects(Oid database)
{
	Search		search = {.database = database};

	return mgrepl_try(search_database, &search) != NULL || !search.is_empty;
}

/* ---- what a state transfer would destroy ---- */

static bool
has_local_data(const Database *database)
{
	/* The files of an excluded database do not show functions or views; see has_own_contents(). */
	bool		is_wanted = database->oid >= FirstNormalObjectId &&
		mgrepl_guc_lists_database(NameStr(database->name));

	return database->has_files && !database->is_replicated &&
		(is_wanted || has_data(database->oid));
}

/* Does this database hold anything that the donor may lack?  This can start a visitor. */
static bool
has_own_contents(const Database *database)
{
	bool		is_unrelated = mgrepl_shared->transfer.is_unrelated;

	/* The main database has mgrepl's tables, and may have been created only for them. */
	if (database->is_main)
		return is_unrelated && mgrepl_database_find_object() != NULL;
	if (!database->has_files || (database->is_replicated && !is_unrelated))
		return false;
	if (is_unrelated ? database->oid >= FirstNormalObjectId || has_data(database->oid) :
		has_local_data(database))
		return true;
	return strcmp(NameStr(database->name), "template0") != 0 && has_objects(database->oid);
}

static char *
local_databases(bool (*is_local) (const Database *database))
{
	StringInfoData names;
	ListCell   *cell;

	initStringInfo(&names);
	foreach(cell, all_databases())
	{
		const Database *database = lfirst(cell);

		if (is_local(database))
			appendStringInfo(&names, "%s%s", names.len > 0 ? ", " : "",
							 quote_identifier(NameStr(database->name)));
	}
	return names.data;
}

static void
note_databases(bool (*is_local) (const Database *database))
{
	MgTransfer *t = &mgrepl_shared->transfer;
	MemoryContext caller = CurrentMemoryContext;
	int			room = (int) sizeof(t->local_databases) - (int) sizeof("...");
	const char *names;

	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	names = local_databases(is_local);
	if (names[0] != '\0')
		ereport(LOG,
				(errmsg("mgrepl: snapshot: the old data will be kept, because the cluster does not "
						"have the contents of these databases: %s", names),
				 errhint("After the state transfer, look in the directory pgsql_tmp.mgrepl_kept.* "
						 "within the data directory.")));
	snprintf(t->local_databases, sizeof(t->local_databases), "%.*s%s",
			 pg_mbcliplen(names, (int) strlen(names), room), names,
			 (int) strlen(names) > room ? "..." : "");
	t->keep_old = t->keep_old || names[0] != '\0';
	PopActiveSnapshot();
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
}

void
mgrepl_note_local_databases(void)
{
	note_databases(has_local_data);
}

void
mgrepl_examine_local_databases(void)
{
	if (mgrepl_shared->transfer.local_databases[0] == '\0')
		note_databases(has_own_contents);
}

/* ---- SQL functions ---- */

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
		BoolGetDatum(has_local_data(database))};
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
