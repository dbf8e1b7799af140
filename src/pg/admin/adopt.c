/*
 * pg/admin/adopt.c - see adopt.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_database.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "storage/procarray.h"
#include "utils/snapmgr.h"

#include "pg/admin/adopt.h"
#include "pg/capture/install.h"
#include "pg/catalog/ddl_local.h"
#include "pg/ddl/extension.h"
#include "pg/ddl/plan/databases.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/util/guc.h"
#include "pg/util/visit.h"

/* Such a transaction may create tables that get no trigger. */
static void
wait_for_older_transactions(void)
{
	int			n;
	const VirtualTransactionId *older = GetCurrentVirtualXIDs(InvalidTransactionId, false, false,
															  PROC_IS_AUTOVACUUM, &n);

	for (int i = 0; i < n; i++)
		(void) VirtualXactLock(older[i], true);
}

static void
refuse_prepared(void)
{
	if (SPI_connect() != SPI_OK_CONNECT ||
		SPI_execute("SELECT gid FROM pg_catalog.pg_prepared_xacts "
					"WHERE database OPERATOR(pg_catalog.=) pg_catalog.current_database()",
					true, 1) != SPI_OK_SELECT)
		elog(ERROR, "mgrepl: could not read the prepared transactions");
	if (SPI_processed > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("transaction \"%s\" is prepared",
						SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1)),
				 errhint("Finish it with COMMIT PREPARED or ROLLBACK PREPARED, then try again.")));
	SPI_finish();
}

static void
in_transaction(void (*step) (void))
{
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	step();
	PopActiveSnapshot();
	CommitTransactionCommand();
}

static void
record(void)
{
	refuse_prepared();
	if (mgrepl_database_number_of(MyDatabaseId) == 0)
		(void) mgrepl_database_map_add(MyDatabaseId, 0);
}

static void
install_triggers(void)
{
	wait_for_older_transactions();
	refuse_prepared();
	mgrepl_ddl_require_none_on_temporary();
	mgrepl_ddl_check_installed_extensions();
	(void) mgrepl_capture_install_all();
}

void
mgrepl_adopt_this_database(void)
{
	in_transaction(record);
	in_transaction(install_triggers);
}

/* One that an earlier attempt has recorded needs its triggers in any case. */
static bool
is_wanted(const FormData_pg_database *database)
{
	const char *name = NameStr(database->datname);

	if (database->oid == MyDatabaseId || strcmp(name, "template0") == 0 ||
		mgrepl_database_work(database) != MG_DATABASE_NO_WORK ||
		database->datconnlimit < DATCONNLIMIT_UNLIMITED)
		return false;
	return mgrepl_guc_lists_database(name) || mgrepl_database_number_of(database->oid) != 0 ||
		(mgrepl_databases[0] != '\0' && strcmp(name, MG_DEFAULT_TEMPLATE) == 0);
}

void
mgrepl_adopt_databases(void)
{
	Relation	catalog = table_open(DatabaseRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	List	   *oids = NIL;
	HeapTuple	row;
	ListCell   *cell;

	while ((row = systable_getnext(scan)) != NULL)
		if (is_wanted((Form_pg_database) GETSTRUCT(row)))
			oids = lappend_oid(oids, ((Form_pg_database) GETSTRUCT(row))->oid);
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	foreach(cell, oids)
		mgrepl_visit(lfirst_oid(cell), "mgrepl_adopt_this_database");
}
