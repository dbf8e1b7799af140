/*
 * pg/acting.c - see acting.h.
 *
 * No level of settings is begun: what the caller sets meanwhile is to last.
 */
#include "postgres.h"

#include "catalog/namespace.h"
#include "catalog/pg_namespace.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "pg/acting.h"

char *
mgrepl_acting_path(void)
{
	int			room = fetch_search_path_array(NULL, 0);
	Oid		   *schemas = palloc(room * sizeof(Oid));
	int			n = fetch_search_path_array(schemas, room);
	StringInfoData path;

	initStringInfo(&path);
	for (int i = 0; i < Min(n, room); i++)
	{
		char	   *name = get_namespace_name(schemas[i]);

		/* It is looked at first anyway.  Named, it would be where new objects go. */
		if (name != NULL && (i > 0 || schemas[i] != PG_CATALOG_NAMESPACE))
			appendStringInfo(&path, "%s%s", path.len > 0 ? ", " : "", quote_identifier(name));
	}
	pfree(schemas);
	return path.data;
}

static void
set_path(const char *path)
{
	(void) set_config_option("search_path", path, PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0, false);
}

void
mgrepl_acting_begin(MgActing *before, Oid role)
{
	GetUserIdAndSecContext(&before->user, &before->sec_context);
	before->search_path = pstrdup(namespace_search_path);
	set_path(mgrepl_acting_path());
	SetUserIdAndSecContext(role, before->sec_context);
}

void
mgrepl_acting_end(const MgActing *before)
{
	SetUserIdAndSecContext(before->user, before->sec_context);
	set_path(before->search_path);
}

/* PostgreSQL makes the list anew when it hears of a role. */
static void
forget_path(Datum arg, int cache, uint32 hash)
{
	CallSyscacheCallbacks(AUTHOID, hash);
}

void
mgrepl_acting_install(void)
{
	CacheRegisterSyscacheCallback(AUTHMEMROLEMEM, forget_path, (Datum) 0);
	CacheRegisterSyscacheCallback(DATABASEOID, forget_path, (Datum) 0);
}
