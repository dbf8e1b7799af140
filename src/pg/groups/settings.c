/*
 * pg/groups/settings.c - see settings.h.
 *
 * Connections start with the session's defaults, so most transactions send no setting.
 */
#include "pg/groups/settings.h"

#include "parser/scansup.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/memutils.h"

static const char *const names[MG_GROUP_SETTINGS] = {
	"lock_timeout", "TimeZone", "bytea_output", "lc_monetary", "lc_numeric", "lc_time"
};

/* These never change, because a message can be repeated on a new connection. */
static struct
{
	char	   *values[MG_GROUP_SETTINGS];
	char	   *options;
}			initial;

const char *
mgrepl_group_settings_options(void)
{
	StringInfoData options;

	if (initial.options != NULL)
		return initial.options;
	initStringInfo(&options);
	for (int i = 0; i < MG_GROUP_SETTINGS; i++)
	{
		/* COMMIT PREPARED runs outside the transaction, and must not give up on a lock. */
		const char *value = strcmp(names[i], "lock_timeout") == 0 ? "0" :
			GetConfigOptionResetString(names[i]);

		initial.values[i] = MemoryContextStrdup(TopMemoryContext, value);
		appendStringInfo(&options, " -c %s=", names[i]);
		for (const char *c = initial.values[i]; *c != '\0'; c++)
		{
			if (*c == '\\' || *c == '\v' || scanner_isspace(*c))
				appendStringInfoChar(&options, '\\');
			appendStringInfoChar(&options, *c);
		}
	}
	initial.options = MemoryContextStrdup(TopMemoryContext, options.data);
	return initial.options;
}

static void
forget(MgGroupSettings *group, int i)
{
	if (group->changed[i] != NULL)
		pfree(group->changed[i]);
	group->changed[i] = NULL;
}

void
mgrepl_group_settings_update(MgGroupSettings *group, StringInfo message)
{
	(void) mgrepl_group_settings_options();
	for (int i = 0; i < MG_GROUP_SETTINGS; i++)
	{
		const char *value = GetConfigOption(names[i], false, false);

		/* A rollback cannot affect a setting that the transaction has never changed. */
		if (group->changed[i] == NULL ? strcmp(value, initial.values[i]) == 0 :
			!group->is_unknown && strcmp(value, group->changed[i]) == 0)
			continue;
		appendStringInfo(message, "SET LOCAL %s = %s;", names[i], quote_literal_cstr(value));
		forget(group, i);
		group->changed[i] = MemoryContextStrdup(TopMemoryContext, value);
	}
	group->is_unknown = false;
}

void
mgrepl_group_settings_reset(MgGroupSettings *group)
{
	for (int i = 0; i < MG_GROUP_SETTINGS; i++)
		forget(group, i);
}
