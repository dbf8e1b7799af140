/*
 * pg/followers/sub_rows.c - see sub_rows.h.
 *
 * Tables are recorded by name, because OIDs differ between nodes.  The row of a table that was
 * dropped or renamed is ignored until the next refresh removes it.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_publication.h"
#include "catalog/pg_type.h"
#include "common/pg_prng.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/pg_lsn.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/followers/sub_rows.h"
#include "pg/node/final_error.h"
#include "pg/util/guc.h"
#include "pg/util/run_as.h"

/* Default privileges are revoked.  Everybody may read, because pg_dump reads all tables. */
static const char *const create_sql =
	"DO $$DECLARE grantee text; BEGIN"
	" CREATE SCHEMA IF NOT EXISTS " PROGRESS_SCHEMA ";"
	" CREATE TABLE " PROGRESS " (subscription text, relation text,"
	"  lsn pg_lsn NOT NULL DEFAULT '0/0', fence bigint NOT NULL DEFAULT 0, copier text,"
	"  publisher text, slot text, publications text[],"
	"  PRIMARY KEY (subscription, relation)) USING heap;"
	" FOR grantee IN SELECT DISTINCT"
	"   CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END"
	"  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace,"
	"   aclexplode(c.relacl || n.nspacl) a"
	"  WHERE c.oid = to_regclass('" PROGRESS "') AND a.grantee <> c.relowner LOOP"
	"  EXECUTE 'REVOKE ALL ON " PROGRESS " FROM ' || grantee;"
	"  EXECUTE 'REVOKE ALL ON SCHEMA " PROGRESS_SCHEMA " FROM ' || grantee;"
	" END LOOP;"
	" GRANT USAGE ON SCHEMA " PROGRESS_SCHEMA " TO PUBLIC;"
	" GRANT SELECT ON " PROGRESS " TO PUBLIC;"
	"END$$";

typedef struct KeptPlan
{
	const char *sql;
	SPIPlanPtr	plan;
	struct KeptPlan *next;
} KeptPlan;

static SPIPlanPtr
plan_of(const char *sql)
{
	static KeptPlan *plans = NULL;
	Oid			types[] = {TEXTOID, OIDOID, OIDOID, PG_LSNOID, INT8OID, TEXTOID, TEXTOID};
	KeptPlan   *kept;
	SPIPlanPtr	plan;

	for (kept = plans; kept != NULL; kept = kept->next)
		if (kept->sql == sql)
			return kept->plan;
	plan = SPI_prepare_cursor(sql, lengthof(types), types, CURSOR_OPT_GENERIC_PLAN);
	if (plan == NULL || SPI_keepplan(plan) != 0)
		elog(ERROR, "could not prepare a query on table %s", PROGRESS);
	kept = MemoryContextAlloc(TopMemoryContext, sizeof(KeptPlan));
	*kept = (KeptPlan) {sql, plan, plans};
	plans = kept;
	return plan;
}

/* Executes the query with the row's fields as parameters, and returns its first value or NULL. */
static char *
execute_query(const MgSubRow *row, const char *sql)
{
	Datum		values[] = {CStringGetTextDatum(row->name), ObjectIdGetDatum(row->subscription),
		ObjectIdGetDatum(row->table), LSNGetDatum(row->lsn), Int64GetDatum(row->fence),
		CStringGetTextDatum(row->text != NULL ? row->text : ""),
		CStringGetTextDatum(psprintf("%s/%u", mgrepl_node_name, row->subscription))};
	MemoryContext caller = CurrentMemoryContext;
	char	   *result = NULL;

	PushActiveSnapshot(GetTransactionSnapshot());
	if (SPI_connect() != SPI_OK_CONNECT ||
		SPI_execute_plan(plan_of(sql), values, row->text != NULL ? NULL : "     n ", false, 0) < 0)
		elog(ERROR, "could not query table %s", PROGRESS);
	if (SPI_tuptable != NULL && SPI_processed > 0)
		result = SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1);
	if (result != NULL)
		result = MemoryContextStrdup(caller, result);
	SPI_finish();
	PopActiveSnapshot();
	return result;
}

char *
mgrepl_sub_rows_query(const MgSubRow *row, const char *sql)
{
	char	   *result;

	MG_RUN_AS(BOOTSTRAP_SUPERUSERID, MG_RUN_DEFINER);
	{
		mgrepl_run_set("search_path", "pg_catalog, pg_temp");
		mgrepl_run_set("quote_all_identifiers", "off");
		result = execute_query(row, sql);
	}
	MG_END_RUN();
	return result;
}

/* Any other owner could have its code run by a superuser. */
static void
require_superuser(Oid owner)
{
	if (!superuser_arg(owner))
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("schema %s or its table is not owned by a superuser", PROGRESS_SCHEMA),
				 errhint("Rename or drop the schema.")));
}

bool
mgrepl_sub_rows_exists(void)
{
	Oid			schema = get_namespace_oid(PROGRESS_SCHEMA, true);
	Relation	table;

	if (!OidIsValid(schema))
		return false;
	require_superuser(GetSysCacheOid1(NAMESPACEOID, Anum_pg_namespace_nspowner,
									  ObjectIdGetDatum(schema)));
	table = try_table_open(get_relname_relid("progress", schema), AccessShareLock);
	if (table == NULL)
		return false;
	require_superuser(table->rd_rel->relowner);
	table_close(table, NoLock);
	return true;
}

bool
mgrepl_sub_rows_read(MgSubRow *row)
{
	char	   *both = !mgrepl_sub_rows_exists() ? NULL :
		mgrepl_sub_rows_query(row, "SELECT concat(lsn - '0/0'::pg_lsn, ' ', fence)"
							  " FROM " PROGRESS " WHERE" PROGRESS_ROW);

	if (both == NULL)
		return false;
	row->lsn = strtou64(both, &both, 10);
	row->fence = strtoi64(both, NULL, 10);
	return true;
}

bool
mgrepl_sub_rows_register(const MgSubRow *row)
{
	if (!mgrepl_sub_rows_exists())
	{
		(void) mgrepl_sub_rows_query(row, create_sql);
		if (mgrepl_sub_rows_exists() && GetAllTablesPublications() != NIL)
			ereport(WARNING,
					(errmsg("the new table %s is in each publication FOR ALL TABLES", PROGRESS),
					 errhint("On each subscriber that is not an mgrepl cluster, run the output of "
							 "pg_dump --schema-only --no-owner -n %s.", PROGRESS_SCHEMA)));
	}
	(void) mgrepl_sub_rows_query(row,
								 "INSERT INTO " PROGRESS
								 " (subscription, relation, slot, publications)"
								 " SELECT $1, ''," LOCAL_SLOT "," LOCAL_PUBLICATIONS
								 "WHERE NOT EXISTS (SELECT FROM " PROGRESS
								 " WHERE subscription = $1 AND relation = '')");
	return mgrepl_sub_rows_query(row,
								 "INSERT INTO " PROGRESS " (subscription, relation, copier)"
								 " SELECT $1, relation, CASE WHEN state <> 'r' THEN $7 END"
								 " FROM" LOCAL_TABLES "WHERE NOT EXISTS (SELECT FROM " PROGRESS
								 " WHERE subscription = $1 AND relation = l.relation)"
								 " RETURNING 1") != NULL;
}

void
mgrepl_sub_rows_claim(MgSubRow *row)
{
	row->fence = pg_prng_int64(&pg_global_prng_state);
	(void) mgrepl_sub_rows_query(row, "UPDATE " PROGRESS " SET fence = $5 WHERE" PROGRESS_ROW);
	if (!mgrepl_sub_rows_read(row))
		ereport(ERROR,
				(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
				 errmsg("subscription \"%s\" was changed concurrently", row->name),
				 mgrepl_errfinal()));
}

void
mgrepl_sub_rows_check_options(const MgSubRow *row)
{
	char	   *other =
		mgrepl_sub_rows_query(row, "SELECT format('slot \"%s\" and publications %s', slot,"
							  " publications) FROM " PROGRESS " WHERE" PROGRESS_ROW
							  "AND (slot <>" LOCAL_SLOT
							  "OR publications <>" LOCAL_PUBLICATIONS ")");

	if (other != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("subscription \"%s\" uses %s in this cluster", row->name, other),
				 errhint("Use the same on each node, or choose another subscription name.")));
}

void
mgrepl_sub_rows_check_tables(const MgSubRow *row)
{
	char	   *table =
		mgrepl_sub_rows_query(row, "SELECT relation FROM " PROGRESS " LEFT JOIN" LOCAL_TABLES
							  "USING (relation) WHERE subscription = $1"
							  " AND (copier <> $7 OR (copier = $7 AND state = 'r'))"
							  " AND to_regclass(nullif(relation, '')) IS NOT NULL");

	if (table != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_IN_USE),
				 errmsg("subscription \"%s\" has not finished copying table %s on another node",
						row->name, table),
				 errhint("Wait for the copy. If it cannot finish, empty the table, delete its row "
						 "in %s, and subscribe with copy_data = true.", PROGRESS)));
	table = mgrepl_sub_rows_query(row, "SELECT relation FROM " PROGRESS " LEFT JOIN" LOCAL_TABLES
								  "USING (relation) WHERE subscription = $1 AND state IS NULL"
								  " AND to_regclass(nullif(relation, '')) IS NOT NULL");
	if (table != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("subscription \"%s\" lacks table %s on this node", row->name, table),
				 errhint("Run ALTER SUBSCRIPTION ... REFRESH PUBLICATION on each node that has "
						 "the subscription.")));
}
