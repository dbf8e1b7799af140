/*
 * pg/storage/served_database.c - see served_database.h.
 *
 * A claim is a replicated ALTER DATABASE, which a worker runs in a transaction of its own.  So it
 * is durable, reaches absent members, is part of each state transfer, and follows a rename.
 *
 * The worker first runs a statement that only reserves the database's key.  Every earlier claim is
 * then committed on this node, and no later one can commit before this transaction ends.  It sets
 * the value only if there is still none, so concurrent claims have one winner.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/parallel.h"
#include "access/table.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_database.h"
#include "catalog/pg_db_role_setting.h"
#include "commands/dbcommands.h"
#include "common/relpath.h"
#include "common/string.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/condition/gate.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/node/upgrade.h"
#include "pg/storage/served_database.h"
#include "pg/util/guc.h"
#include "pg/util/session.h"
#include "pg/util/visit.h"

#define SETTING			"mgrepl.served_by"
#define CLAIM_TRIES		5

/* An empty file in the directory of a database that was created on this node only */
#define LOCAL_FILE		"mgrepl_local"

/* The names under which add-database and DROP DATABASE keep the contents of each node */
#define ADDED_SUFFIX	"_unreplicated"
#define DROPPED_PREFIX	"dropped_"

void
mgrepl_served_define(void)
{
	/* Only the catalog counts, because a session can be older than the claim. */
	static char *unused;

	DefineCustomStringVariable(SETTING,
							   "The node that serves a database that is not replicated.",
							   "It has an effect only as a setting of the database.",
							   &unused, "", PGC_SUSET,
							   GUC_NO_SHOW_ALL | GUC_NOT_IN_SAMPLE, NULL, NULL, NULL);
}

/* ---- the claim ---- */

static char *
find_value(ArrayType *settings)
{
	ArrayIterator iterator = array_create_iterator(settings, 0, NULL);
	Datum		element;
	bool		is_null;

	while (array_iterate(iterator, &element, &is_null))
	{
		char	   *entry = is_null ? NULL : TextDatumGetCString(element);

		if (entry != NULL && strncmp(entry, SETTING "=", strlen(SETTING "=")) == 0)
			return entry + strlen(SETTING "=");
	}
	return NULL;
}

/* Returns the committed value of the setting, or NULL. */
static char *
read_claim(Oid database)
{
	Relation	catalog = table_open(DbRoleSettingRelationId, AccessShareLock);
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	row;
	Datum		settings = (Datum) 0;
	bool		is_null = true;
	char	   *claim;

	ScanKeyInit(&keys[0], Anum_pg_db_role_setting_setdatabase, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(database));
	ScanKeyInit(&keys[1], Anum_pg_db_role_setting_setrole, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(InvalidOid));
	InvalidateCatalogSnapshot();
	scan = systable_beginscan(catalog, DbRoleSettingDatidRolidIndexId, true, NULL, 2, keys);
	row = systable_getnext(scan);
	if (row != NULL)
		settings = heap_getattr(row, Anum_pg_db_role_setting_setconfig, RelationGetDescr(catalog),
								&is_null);
	claim = is_null ? NULL : find_value(DatumGetArrayTypeP(settings));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return claim != NULL && claim[0] != '\0' ? claim : NULL;
}

static char *
own_claim(void)
{
	return psprintf("%s/%u", mgrepl_node_name, GetWALInsertionTimeLine());
}

static void
alter_database(Oid database, const char *action)
{
	const char *name = get_database_name(database);

	if (name == NULL ||
		SPI_execute(psprintf("ALTER DATABASE %s %s", quote_identifier(name), action), false, 0) < 0)
		elog(ERROR, "could not alter database %u", database);
}

void
mgrepl_served_claim_main(void)
{
	Oid			database = *(const Oid *) mgrepl_visit_argument();

	mgrepl_session_override("mgrepl.replicate", "on");
	mgrepl_session_override("mgrepl.osu_method", "TOI");

	/* All responsive members refuse the database before the first write to it. */
	mgrepl_session_override("mgrepl.durability", "applied");
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	SPI_connect();
	alter_database(database, "WITH");
	if (read_claim(database) != NULL)
	{
		AbortCurrentTransaction();
		return;
	}
	alter_database(database, psprintf("SET " SETTING " = %s", quote_literal_cstr(own_claim())));
	SPI_finish();
	PopActiveSnapshot();
	CommitTransactionCommand();
}

/* Returns the claim that is in force afterward, which can be another node's. */
static char *
make_claim(void)
{
	for (int tries = 1;; tries++)
	{
		MgVisit    *visit = mgrepl_visit_begin(mgrepl_replicated_database(),
											   "mgrepl_served_claim_main", &MyDatabaseId,
											   sizeof(MyDatabaseId));
		const ErrorData *error = mgrepl_visit_end(visit, MG_VISIT_NO_TIMEOUT);
		char	   *claim = read_claim(MyDatabaseId);

		if (claim != NULL)
			return claim;
		if (tries < CLAIM_TRIES &&
			(error == NULL || error->sqlerrcode == ERRCODE_T_R_SERIALIZATION_FAILURE))
			continue;
		ereport(ERROR,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("could not choose the node that serves database \"%s\"",
						get_database_name(MyDatabaseId)),
				 error != NULL ? errdetail("The cause was: %s.", error->message) : 0,
				 errhint("Try again when this node is SYNCED. To replicate the database, use "
						 "mgreplctl add-database.")));
	}
}

/* ---- the checks ---- */

static bool
is_contested(Oid database)
{
	const char *name;

	if (mgrepl_shared == NULL || !mgrepl_replicate || IsParallelWorker() || RecoveryInProgress() ||
		database == mgrepl_replicated_database() || !OidIsValid(mgrepl_replicated_database()))
		return false;
	name = get_database_name(database);
	if (name == NULL || !mgrepl_guc_lists_database(name) || pg_str_endswith(name, ADDED_SUFFIX) ||
		strncmp(name, DROPPED_PREFIX, strlen(DROPPED_PREFIX)) == 0)
		return false;
	return mgrepl_clustered() && mgrepl_upgrade_has_switched() &&
		!mgrepl_database_is_replicated(database);
}

bool
mgrepl_served_is_contested(void)
{
	return !mgrepl_in_database() && OidIsValid(MyDatabaseId) && is_contested(MyDatabaseId) &&
		access(psprintf("%s/" LOCAL_FILE, DatabasePath), F_OK) != 0;
}

void
mgrepl_served_note_local(const char *name)
{
	HeapTuple	row;
	Form_pg_database database;
	const char *path;
	int			fd;

	CommandCounterIncrement();
	row = SearchSysCacheCopy1(DATABASEOID, ObjectIdGetDatum(get_database_oid(name, false)));
	if (!HeapTupleIsValid(row))
		elog(ERROR, "cache lookup failed for database \"%s\"", name);
	database = (Form_pg_database) GETSTRUCT(row);
	path = psprintf("%s/" LOCAL_FILE, GetDatabasePath(database->oid, database->dattablespace));
	fd = OpenTransientFile(path, O_WRONLY | O_CREAT);
	if (fd < 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not create file \"%s\": %m", path)));
	(void) CloseTransientFile(fd);
}

bool
mgrepl_served_is_claimed(Oid database)
{
	return read_claim(database) != NULL;
}

static void
require_own(Oid database, const char *claim)
{
	const char *name;
	char	   *node;

	if (strcmp(claim, mgrepl_node_name) == 0 || strcmp(claim, own_claim()) == 0)
		return;
	name = get_database_name(database);
	node = pnstrdup(claim, strcspn(claim, "/"));
	if (strcmp(node, mgrepl_node_name) == 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("database \"%s\" is not replicated, and this node's contents may have been "
						"replaced", name),
				 errdetail("The node has another timeline than at its first write. A state "
						   "transfer keeps the previous data in pgsql_tmp.mgrepl_kept.* within the "
						   "data directory."),
				 errhint("If the contents are right, replicate them with mgreplctl add-database, "
						 "or run ALTER DATABASE %s RESET " SETTING ".", quote_identifier(name))));
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("database \"%s\" is not replicated, and only node \"%s\" serves it",
					name, node),
			 errdetail("That node was the first to write to it. To see this node's contents, set "
					   "mgrepl.dirty_reads to on."),
			 errhint("To replicate it, run mgreplctl add-database against node \"%s\".", node)));
}

void
mgrepl_served_require_read(void)
{
	const char *claim;

	if (mgrepl_dirty_reads || !mgrepl_served_is_contested())
		return;
	claim = read_claim(MyDatabaseId);
	if (claim != NULL)
		require_own(MyDatabaseId, claim);
	else if (!mgrepl_session_may(MG_SERVE_STATEMENTS))
		ereport(ERROR,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("this node does not know whether another node serves database \"%s\"",
						get_database_name(MyDatabaseId)),
				 errhint("Try again when this node is SYNCED, or set mgrepl.dirty_reads to on. To "
						 "replicate the database, use mgreplctl add-database.")));
}

void
mgrepl_served_require_write(void)
{
	const char *claim;

	if (XactReadOnly || !mgrepl_served_is_contested())
		return;
	claim = read_claim(MyDatabaseId);
	require_own(MyDatabaseId, claim != NULL ? claim : make_claim());
}

void
mgrepl_served_require_here(const char *name)
{
	Oid			database = get_database_oid(name, true);
	const char *claim = OidIsValid(database) ? read_claim(database) : NULL;

	if (claim != NULL && is_contested(database))
		require_own(database, claim);
}
