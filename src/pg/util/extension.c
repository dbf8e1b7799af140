/*
 * pg/util/extension.c - see extension.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_extension.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "pg/util/extension.h"
#include "sst/sql_version.h"

/* Returns NULL if the current database does not have the extension. */
static const char *
installed_version(void)
{
	Relation	extensions = table_open(ExtensionRelationId, AccessShareLock);
	const char *version = NULL;
	SysScanDesc scan;
	ScanKeyData key;
	HeapTuple	tuple;
	bool		isnull;

	ScanKeyInit(&key, Anum_pg_extension_extname, BTEqualStrategyNumber, F_NAMEEQ,
				CStringGetDatum(OWN_EXTENSION));
	scan = systable_beginscan(extensions, ExtensionNameIndexId, true, NULL, 1, &key);
	if (HeapTupleIsValid(tuple = systable_getnext(scan)))
		version = TextDatumGetCString(heap_getattr(tuple, Anum_pg_extension_extversion,
												   RelationGetDescr(extensions), &isnull));
	systable_endscan(scan);
	table_close(extensions, AccessShareLock);
	return version;
}

bool
mgrepl_extension_is_at_least(int major, int minor)
{
	const char *version = installed_version();

	return version != NULL && strverscmp(version, psprintf("%d.%d", major, minor)) >= 0;
}

bool
mgrepl_extension_is_outdated(void)
{
	const char *version = installed_version();

	return version != NULL && strverscmp(version, MG_SQL_OLDEST) < 0;
}

void
mgrepl_extension_reject_outdated(void)
{
	if (mgrepl_extension_is_outdated())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg(MG_SQL_OUTDATED, get_database_name(MyDatabaseId)),
				 errhint(MG_SQL_OUTDATED_HINT, get_database_name(MyDatabaseId))));
}
