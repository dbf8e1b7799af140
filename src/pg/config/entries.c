/*
 * pg/config/entries.c - see entries.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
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
#include "utils/timestamp.h"

#include "pg/config/entries.h"
#include "pg/config/files.h"
#include "pg/config/hba.h"
#include "pg/config/validate.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/util/guc.h"
#include "pg/util/run_as.h"
#include "pg/writeset/ready.h"
#include "sst/settings.h"

PG_FUNCTION_INFO_V1(mgrepl_set);
PG_FUNCTION_INFO_V1(mgrepl_reset);

#define FOUNDING_PREFIX	"mgrepl_founding."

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

List *
mgrepl_config_entries(void)
{
	return mgrepl_config_entries_under(MG_ENTRY_PREFIX);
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
alter_role(const char *action)
{
	MG_RUN_AS(superuser() ? InvalidOid : BOOTSTRAP_SUPERUSERID, MG_RUN_DEFINER);
	{
		if (SPI_connect() != SPI_OK_CONNECT ||
			SPI_execute(psprintf("ALTER ROLE " MG_ENTRY_ROLE " %s", action), false,
						0) != SPI_OK_UTILITY)
			elog(ERROR, "could not store a cluster setting");
		SPI_finish();
	}
	MG_END_RUN();
	mgrepl_config_note_change();
}

static void
store_record(const char *key, const char *text)
{
	alter_role(psprintf("SET %s TO %s", quote_identifier(key), quote_literal_cstr(text)));
}

static void
store(const char *name, const char *value)
{
	char	   *key = psprintf(MG_ENTRY_PREFIX "%s", asc_tolower(name, strlen(name)));
	char	   *entry = psprintf(INT64_FORMAT "%s%s", GetCurrentTimestamp(),
								 value != NULL ? " " : "", value != NULL ? value : "");

	if (strlen(key) >= NAMEDATALEN)
		ereport(ERROR,
				(errcode(ERRCODE_NAME_TOO_LONG),
				 errmsg("the name of a cluster setting can have at most %zu bytes",
						NAMEDATALEN - sizeof(MG_ENTRY_PREFIX))));
	store_record(key, entry);
}

void
mgrepl_config_store_founding(const char *value)
{
	store_record(FOUNDING_PREFIX MG_FOUNDING_SETTING, value);
}

/* A cluster of an earlier release has its first value only in files, which the change replaces. */
static void
preserve_founding(void)
{
	const char *value = mgrepl_config_value(mgrepl_config_read_all(), MG_FOUNDING_SETTING);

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
