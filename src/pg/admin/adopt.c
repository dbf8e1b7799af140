/*
 * pg/admin/adopt.c - see adopt.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "commands/extension.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "pg/admin/adopt.h"
#include "pg/capture/install.h"
#include "pg/catalog/ddl_local.h"
#include "pg/catalog/unlogged.h"
#include "pg/ddl/extension.h"
#include "pg/ddl/plan/databases.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/sst/make_logged.h"
#include "pg/sst/own_fit.h"
#include "pg/util/extension.h"
#include "pg/util/guc.h"
#include "pg/util/recode.h"
#include "pg/util/run_as.h"
#include "pg/util/visit.h"
#include "sst/unsupported.h"

/* Such a transaction may create tables that get no trigger.  The caller's own waits for us. */
static void
wait_for_older_transactions(void)
{
	const VirtualTransactionId *caller = mgrepl_visit_argument();
	int			n;
	const VirtualTransactionId *older = GetCurrentVirtualXIDs(InvalidTransactionId, false, false,
															  PROC_IS_AUTOVACUUM, &n);

	for (int i = 0; i < n; i++)
		if (!VirtualTransactionIdEquals(older[i], *caller))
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
check_further(void)
{
	refuse_prepared();
	mgrepl_ddl_require_none_on_temporary();
	mgrepl_ddl_check_installed_extensions();
}

void
mgrepl_adopt_check_further_database(void)
{
	in_transaction(check_further);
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
	check_further();			/* those transactions may have added an obstacle */
	(void) mgrepl_capture_install_all();
}

/* The unlogged relations that this visitor has still to convert, in TopMemoryContext */
static List *pending = NIL;

static void
list_pending(void)
{
	List	   *found = mgrepl_unlogged_list_pending();
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);

	pending = list_copy(found);
	MemoryContextSwitchTo(caller);
	if (pending != NIL)
		refuse_prepared();
}

/* Sends the kind and the name of each converted relation to the caller. */
static void
convert_next(void)
{
	ListCell   *cell;

	foreach(cell, mgrepl_make_logged(linitial_oid(pending)))
	{
		Oid			relid = lfirst_oid(cell);
		const char *text =
			psprintf("%s %s", get_rel_relkind(relid) == RELKIND_SEQUENCE ? "sequence" : "table",
					 quote_qualified_identifier(get_namespace_name(get_rel_namespace(relid)),
												get_rel_name(relid)));

		mgrepl_visit_send(mgrepl_visit_caller(), text, strlen(text) + 1);
	}
	pending = list_delete_first(pending);
}

/* One transaction for all relations would need their locks and their disk space at once. */
static void
convert_unlogged(void)
{
	in_transaction(list_pending);
	while (pending != NIL)
		in_transaction(convert_next);
}

/* CREATE EXTENSION has installed the triggers of the main database. */
void
mgrepl_adopt_main_database(void)
{
	convert_unlogged();
}

void
mgrepl_adopt_this_database(void)
{
	in_transaction(record);
	in_transaction(install_triggers);
	convert_unlogged();
}

/* One that an earlier attempt has recorded needs its triggers in any case. */
static bool
is_wanted(const FormData_pg_database *database)
{
	const char *name = NameStr(database->datname);

	if (database->oid == mgrepl_replicated_database() || strcmp(name, "template0") == 0 ||
		mgrepl_database_work(database) != MG_DATABASE_NO_WORK ||
		database->datconnlimit < DATCONNLIMIT_UNLIMITED)
		return false;
	return mgrepl_guc_lists_database(name) || mgrepl_database_number_of(database->oid) != 0 ||
		(mgrepl_databases[0] != '\0' && strcmp(name, MG_DEFAULT_TEMPLATE) == 0);
}

/* The visitor would miss the caller's new tables, or wait for its locks forever. */
static void
require_unused_transaction(void)
{
	const LockData *all = GetLockStatusData();
	bool		is_used = TransactionIdIsValid(GetTopTransactionIdIfAny());

	for (const LockInstanceData *lock = all->locks; lock < all->locks + all->nelements; lock++)
		is_used |= lock->pid == MyProcPid && lock->locktag.locktag_type == LOCKTAG_RELATION &&
			lock->locktag.locktag_field2 >= FirstNormalObjectId &&
			(get_rel_relkind(lock->locktag.locktag_field2) == RELKIND_RELATION ||
			 mgrepl_unlogged_is_pending(lock->locktag.locktag_field2));
	if (is_used)
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("mgrepl.bootstrap() cannot run in a transaction that has used tables"),
				 errhint("Call the function in a statement of its own.")));
}

static void
adopt(Oid database, const char *visitor)
{
	VirtualTransactionId self;
	MgVisit    *visit;
	const char *converted;
	const ErrorData *error;

	GET_VXID_FROM_PGPROC(self, *MyProc);
	visit = mgrepl_visit_begin(database, visitor, &self, sizeof(self));
	while ((converted = mgrepl_visit_receive(visit, NULL, MG_VISIT_NO_TIMEOUT)) != NULL)
		ereport(NOTICE,
				(errmsg("making unlogged %s of database \"%s\" logged",
						mgrepl_recode(converted, database), get_database_name(database))));
	error = mgrepl_visit_end(visit, MG_VISIT_NO_TIMEOUT);
	if (error != NULL)
		mgrepl_visit_raise(database, error);
}

/* Only superusers can read all columns of pg_subscription. */
static void
check_subscriptions(const List *databases)
{
	MgRun		run;

	mgrepl_run_begin(&run, BOOTSTRAP_SUPERUSERID, MG_RUN_DEFINER);
	mgrepl_run_set("search_path", "pg_catalog, pg_temp");
	if (SPI_connect() != SPI_OK_CONNECT ||
		SPI_execute("SELECT oid, is_obstacle, datname, problem, hint FROM "
					MG_UNSUPPORTED_SUBSCRIPTIONS, true, 0) != SPI_OK_SELECT)
		elog(ERROR, "mgrepl: could not read the subscriptions");
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		HeapTuple	row = SPI_tuptable->vals[i];
		TupleDesc	desc = SPI_tuptable->tupdesc;
		int			elevel = SPI_getvalue(row, desc, 2)[0] == 't' ? ERROR : WARNING;

		if (list_member_oid(databases, atooid(SPI_getvalue(row, desc, 1))))
			ereport(elevel,
					(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
					 errmsg("database \"%s\" %s", SPI_getvalue(row, desc, 3),
							SPI_getvalue(row, desc, 4)),
					 errhint("%s", SPI_getvalue(row, desc, 5))));
	}
	SPI_finish();
	mgrepl_run_end(&run);
}

void
mgrepl_adopt_databases(void)
{
	Relation	catalog = table_open(DatabaseRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	Oid			main_database = mgrepl_replicated_database();
	List	   *oids = NIL;
	HeapTuple	row;
	ListCell   *cell;

	while ((row = systable_getnext(scan)) != NULL)
		if (is_wanted((Form_pg_database) GETSTRUCT(row)))
			oids = lappend_oid(oids, ((Form_pg_database) GETSTRUCT(row))->oid);
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);

	if (list_member_oid(oids, MyDatabaseId) ||
		(MyDatabaseId == main_database && mgrepl_unlogged_list_pending() != NIL))
		require_unused_transaction();
	mgrepl_adopt_check_main();
	foreach(cell, oids)
		mgrepl_visit(lfirst_oid(cell), "mgrepl_adopt_check_further_database");
	check_subscriptions(lcons_oid(main_database, list_copy(oids)));
	mgrepl_fit_require_for_cluster(lcons_oid(main_database, list_copy(oids)));
	adopt(main_database, "mgrepl_adopt_main_database");
	foreach(cell, oids)
		adopt(lfirst_oid(cell), "mgrepl_adopt_this_database");
	AcceptInvalidationMessages();
}

/* What is missing must be made and committed before: the appliers will want these tables. */
void
mgrepl_adopt_require_capture(void)
{
	int			n = mgrepl_capture_missing();

	if (n > 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg_plural("%d table has no capture trigger yet",
							   "%d tables have no capture trigger yet", n, n),
				 errdetail("A trigger that is disabled or not set to ENABLE ALWAYS "
						   "counts as missing."),
				 errhint("Run SELECT mgrepl.install_capture(), then try again.")));
}

static void
check_main(void)
{
	if (!OidIsValid(get_extension_oid(OWN_EXTENSION, true)))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the main database does not have the extension"),
				 errhint("Run CREATE EXTENSION mgrepl there, then try again.")));
	mgrepl_ddl_require_none_on_temporary();
	mgrepl_ddl_check_installed_extensions();
	mgrepl_adopt_require_capture();
}

void
mgrepl_adopt_check_this_database(void)
{
	in_transaction(check_main);
}

void
mgrepl_adopt_check_main(void)
{
	if (mgrepl_in_main_database())
		check_main();
	else
		mgrepl_visit(mgrepl_replicated_database(), "mgrepl_adopt_check_this_database");
}
