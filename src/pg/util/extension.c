/*
 * pg/util/extension.c - see extension.h.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_extension.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/rel.h"

#include "pg/util/extension.h"

bool
mgrepl_extension_is_at_least(int major, int minor)
{
	Relation	extensions = table_open(ExtensionRelationId, AccessShareLock);
	bool		result = false;
	SysScanDesc scan;
	ScanKeyData key;
	HeapTuple	tuple;

	ScanKeyInit(&key, Anum_pg_extension_extname, BTEqualStrategyNumber, F_NAMEEQ,
				CStringGetDatum(OWN_EXTENSION));
	scan = systable_beginscan(extensions, ExtensionNameIndexId, true, NULL, 1, &key);
	if (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		bool		isnull;
		char	   *at = TextDatumGetCString(heap_getattr(tuple, Anum_pg_extension_extversion,
														  RelationGetDescr(extensions), &isnull));
		long		first = strtol(at, &at, 10);

		result = first == major ? *at == '.' && strtol(at + 1, NULL, 10) >= minor : first > major;
	}
	systable_endscan(scan);
	table_close(extensions, AccessShareLock);
	return result;
}
