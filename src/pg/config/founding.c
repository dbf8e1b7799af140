/*
 * pg/config/founding.c - see founding.h.
 */
#include "postgres.h"

#include <signal.h>

#include "access/xact.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/snapmgr.h"

#include "pg/config/entries.h"
#include "pg/config/files.h"
#include "pg/config/follow.h"
#include "pg/config/founding.h"
#include "pg/util/visit.h"

/* Only the files and the command line have the administrator's max_prepared_transactions. */
static bool
allows_prepare(void)
{
	const char *chosen = mgrepl_config_value(mgrepl_config_read_all(), MG_FOUNDING_SETTING);
	bool		is_on;

	if (chosen != NULL && parse_bool(chosen, &is_on))
		return is_on;
	return mgrepl_config_next_integer("max_prepared_transactions") > 0;
}

void
mgrepl_founding_store(void)
{
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	mgrepl_config_store_founding("off");
	PopActiveSnapshot();
	CommitTransactionCommand();
}

void
mgrepl_founding_record(void)
{
	if (mgrepl_config_has_followed() || allows_prepare())
		return;
	mgrepl_visit(MyDatabaseId, "mgrepl_founding_store");
	if (mgrepl_config_find(mgrepl_config_read_all(), MG_FOUNDING_SETTING) != NULL)
		return;

	/* The notifier would be too late for the first clients. */
	mgrepl_config_alter(MG_FOUNDING_SETTING, "off");
	(void) kill(PostmasterPid, SIGHUP);
}
