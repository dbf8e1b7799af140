/*
 * pg/config/entries.c - see entries.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/objectaccess.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_parameter_acl.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/formatting.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "pg/config/entries.h"
#include "pg/config/files.h"
#include "pg/config/hba.h"
#include "pg/config/seal.h"
#include "pg/config/validate.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/node/upgrade.h"
#include "pg/util/guc.h"
#include "pg/util/run_as.h"
#include "pg/util/visit.h"
#include "pg/writeset/ready.h"
#include "sst/setting_table.h"
#include "sst/settings.h"

PG_FUNCTION_INFO_V1(mgrepl_set);
PG_FUNCTION_INFO_V1(mgrepl_reset);

#define FOUNDING_PREFIX	"mgrepl_founding."
#define SEAL_RETRY_MS	5000
#define TRACK_SETTING	"pg_stat_statements.track"

static bool has_changed = false;

/* ---- reading ---- */

static List *
parse_entries(ArrayType *array, const char *prefix)
{
	ArrayIterator iterator = array_create_iterator(array, 0, NULL);
	List	   *entries = NIL;
	Datum		element;
	bool		isnull;

	while (array_iterate(iterator, &element, &isnull))
	{
		char	   *entry = isnull ? NULL : TextDatumGetCString(element);
		const char *name = strsep(&entry, "=");

		if (entry != NULL && strncmp(name, prefix, strlen(prefix)) == 0)
			entries = mgrepl_config_put(entries, name + strlen(prefix), entry);
	}
	return entries;
}

/* Returns an entry with the same number and another value. */
static char *
with_value(const char *entry, const char *value)
{
	return psprintf("%.*s %s", (int) strcspn(entry, " "), entry, value);
}

List *
mgrepl_config_entries(void)
{
	List	   *entries = mgrepl_config_entries_under(MG_ENTRY_PREFIX);
	ListCell   *cell;

	foreach(cell, entries)
	{
		ConfigVariable *entry = lfirst(cell);
		const char *value = mg_entry_value(entry->value);

		if (mg_value_is_sealed(value) && (value = mgrepl_unseal(value)) != NULL)
			entry->value = with_value(entry->value, value);
	}
	return entries;
}

List *
mgrepl_config_entries_under(const char *prefix)
{
	Oid			role = get_role_oid(MG_ENTRY_ROLE, true);
	List	   *entries = NIL;
	Relation	catalog;
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	row;

	if (!OidIsValid(role))
		return NIL;
	ScanKeyInit(&keys[0], Anum_pg_db_role_setting_setdatabase, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(InvalidOid));
	ScanKeyInit(&keys[1], Anum_pg_db_role_setting_setrole, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(role));
	catalog = table_open(DbRoleSettingRelationId, AccessShareLock);
	scan = systable_beginscan(catalog, DbRoleSettingDatidRolidIndexId, true, NULL, 2, keys);
	row = systable_getnext(scan);
	if (row != NULL)
	{
		bool		isnull;
		Datum		array = heap_getattr(row, Anum_pg_db_role_setting_setconfig,
										 RelationGetDescr(catalog), &isnull);

		if (!isnull)
			entries = parse_entries(DatumGetArrayTypeP(array), prefix);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return entries;
}

const char *
mgrepl_config_founding(void)
{
	return mgrepl_config_value(mgrepl_config_entries_under(FOUNDING_PREFIX), MG_FOUNDING_SETTING);
}

/* ---- changing ---- */

void
mgrepl_config_note_change(void)
{
	has_changed = true;
}

void
mgrepl_config_xact_end(void)
{
	if (has_changed)
		mgrepl_wake(*(volatile int *) &mgrepl_shared->notices.procno);
	has_changed = false;
}

/* The checks of ALTER SYSTEM */
static void
require_privilege(const char *name, VariableSetKind kind)
{
	const char *allowed = GetConfigOption("allow_alter_system", true, false);

	if (allowed != NULL && strcmp(allowed, "off") == 0)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot change a cluster setting while allow_alter_system is off")));
	if (pg_parameter_aclcheck(name, GetUserId(), ACL_ALTER_SYSTEM) != ACLCHECK_OK)
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("permission denied to set parameter \"%s\"", name),
				 errhint("A superuser can run GRANT ALTER SYSTEM ON PARAMETER.")));
	InvokeObjectPostAlterHookArgStr(ParameterAclRelationId, name, ACL_ALTER_SYSTEM, kind, false);
}

static void
execute(const char *sql)
{
	MG_RUN_AS(superuser() ? InvalidOid : BOOTSTRAP_SUPERUSERID, MG_RUN_DEFINER);
	{
		/* Members of pg_read_all_stats could read the statement that creates the key. */
		if (mgrepl_config_definition(TRACK_SETTING) != NULL)
			mgrepl_run_set(TRACK_SETTING, "none");
		if (SPI_connect() != SPI_OK_CONNECT || SPI_execute(sql, false, 0) != SPI_OK_UTILITY)
			elog(ERROR, "could not store a cluster setting");
		SPI_finish();
	}
	MG_END_RUN();
	mgrepl_config_note_change();
}

static void
store_record(const char *key, const char *text)
{
	execute(psprintf("ALTER ROLE " MG_ENTRY_ROLE " SET %s TO %s", quote_identifier(key),
					 quote_literal_cstr(text)));
}

/* This changes nothing, but makes a concurrent change of the entries wait or conflict. */
static void
lock_entries(void)
{
	execute("ALTER ROLE " MG_ENTRY_ROLE " RESET " MG_ENTRY_PREFIX "no_setting");
}

static bool
needs_seal(const char *name, const char *value)
{
	return value != NULL && !mg_value_is_sealed(value) &&
		mg_setting_has(name, MG_SETTING_SECRET) && mgrepl_upgrade_is_complete();
}

/* The caller has locked the entries, so that only one node creates the key. */
static const char *
sealed(const char *value)
{
	const char *create_key = mgrepl_seal_key_statement();

	if (create_key != NULL)
	{
		execute(create_key);
		CommandCounterIncrement();
	}
	return mgrepl_seal(value);
}

static void
store(const char *name, const char *value)
{
	char	   *key = psprintf(MG_ENTRY_PREFIX "%s", asc_tolower(name, strlen(name)));

	if (strlen(key) >= NAMEDATALEN)
		ereport(ERROR,
				(errcode(ERRCODE_NAME_TOO_LONG),
				 errmsg("the name of a cluster setting can have at most %zu bytes",
						NAMEDATALEN - sizeof(MG_ENTRY_PREFIX))));
	if (mg_value_is_sealed(value))
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("the value of a cluster setting cannot begin with \"%s\"",
						MG_SEAL_PREFIX)));
	if (needs_seal(name, value))
	{
		lock_entries();
		value = sealed(value);
	}
	store_record(key, psprintf(INT64_FORMAT "%s%s", GetCurrentTimestamp(),
							   value != NULL ? " " : "", value != NULL ? value : ""));
}

void
mgrepl_config_store_founding(const char *value)
{
	store_record(FOUNDING_PREFIX MG_FOUNDING_SETTING, value);
}

/* A cluster of an earlier release has its first value only in the line that is to change. */
static void
preserve_founding(void)
{
	const char *value = mgrepl_config_value(mgrepl_config_read(PG_AUTOCONF_FILENAME, ERROR),
											MG_FOUNDING_SETTING);

	if (value != NULL && mgrepl_config_founding() == NULL &&
		mgrepl_config_find(mgrepl_config_entries(), MG_FOUNDING_SETTING) == NULL)
		mgrepl_config_store_founding(value);
}

/* Returns true if the setting takes effect only at a restart. */
static bool
change(const char *name, const char *value)
{
	const struct config_generic *setting = mgrepl_config_definition(name);

	mgrepl_require_loaded();
	require_privilege(name, value != NULL ? VAR_SET_VALUE : VAR_RESET);
	if (!mgrepl_ddl_is_replicated_here() || mgrepl_osu_method != MG_OSU_TOI)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot change a cluster setting in a session that is not replicated"),
				 errhint("Use a replicated database on a member, with mgrepl.replicate = on and "
						 "mgrepl.osu_method = TOI.")));
	if (setting == NULL && value == NULL && !mgrepl_config_find(mgrepl_config_entries(), name))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("unrecognized configuration parameter \"%s\"", name),
				 errhint("mgreplctl config and the view mgrepl.settings list the cluster's "
						 "settings.")));
	mgrepl_config_validate(name, value);
	if (value != NULL && pg_strcasecmp(name, MGREPL_HBA_SETTING) == 0)
		mgrepl_hba_validate(value);
	if (pg_strcasecmp(name, MG_FOUNDING_SETTING) == 0)
		preserve_founding();
	store(name, value);
	if (setting == NULL || setting->context != PGC_POSTMASTER)
		return false;
	ereport(NOTICE,
			(errmsg("a change of \"%s\" takes effect on each node at its next restart", name),
			 errhint("The view mgrepl.settings shows the pending restarts.")));
	return true;
}

static char *
argument(FunctionCallInfo fcinfo, int n)
{
	if (PG_ARGISNULL(n))
		ereport(ERROR,
				(errcode(ERRCODE_NULL_VALUE_NOT_ALLOWED),
				 errmsg("the %s of a cluster setting cannot be null", n == 0 ? "name" : "value")));
	return text_to_cstring(PG_GETARG_TEXT_PP(n));
}

Datum
mgrepl_set(PG_FUNCTION_ARGS)
{
	PG_RETURN_BOOL(change(argument(fcinfo, 0), argument(fcinfo, 1)));
}

Datum
mgrepl_reset(PG_FUNCTION_ARGS)
{
	PG_RETURN_BOOL(change(argument(fcinfo, 0), NULL));
}

/* ---- the entries of release 1.7 ---- */

static List *
entries_to_seal(void)
{
	List	   *found = NIL;
	ListCell   *cell;

	foreach(cell, mgrepl_config_entries_under(MG_ENTRY_PREFIX))
	{
		ConfigVariable *entry = lfirst(cell);

		if (needs_seal(entry->name, mg_entry_value(entry->value)))
			found = lappend(found, entry);
	}
	return found;
}

/* An entry keeps its number, so no node sees a change, and a node's own value stays in force. */
void
mgrepl_config_seal_entries(void)
{
	ListCell   *cell;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	lock_entries();
	foreach(cell, entries_to_seal())
	{
		const ConfigVariable *entry = lfirst(cell);

		store_record(psprintf(MG_ENTRY_PREFIX "%s", entry->name),
					 with_value(entry->value, sealed(mg_entry_value(entry->value))));
	}
	PopActiveSnapshot();
	CommitTransactionCommand();
}

static void
begin_sealing(void *visit)
{
	MgVisit    *begun = mgrepl_visit_begin(MyDatabaseId, "mgrepl_config_seal_entries", "", 0);

	mgrepl_visit_keep(begun);
	*(MgVisit **) visit = begun;
}

/* The worker logs its own errors.  Its DDL needs an answer from this process, hence no wait. */
void
mgrepl_config_watch_secrets(void)
{
	static MgVisit *visit = NULL;
	static TimestampTz retry_at = 0;
	const ErrorData *error;

	if (visit != NULL && !mgrepl_visit_has_exited(visit))
		return;
	if (visit != NULL)
		(void) mgrepl_visit_end(visit, 0);
	visit = NULL;
	if (GetCurrentTimestamp() < retry_at || !mgrepl_node_takes_work() || entries_to_seal() == NIL)
		return;
	retry_at = TimestampTzPlusMilliseconds(GetCurrentTimestamp(), SEAL_RETRY_MS);
	error = mgrepl_try(begin_sealing, (void *) &visit);
	if (error != NULL)
		ereport(LOG, (errmsg("mgrepl: could not encrypt secret settings: %s", error->message)));
}
