/*
 * pg/patch/guc_records.c - see guc_records.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"

#include "core/base.h"
#include "pg/patch/guc_records.h"
#include "pg/patch/patches.h"
#include "pg/util/compat.h"

/* ---- overridden values ---- */

/*
 * PostgreSQL compares the files with the value in force at each reload, behind the setting's
 * check.  So that check gives the same value for the same wish.  A check is not told its setting:
 * each place has a function of its own.
 */
static struct
{
	struct config_int *setting;
	GucIntCheckHook check;		/* its own */
	int			asked;
	int			used;
}			overrides[8];

static bool
check_override(int i, int *value, void **extra, GucSource source)
{
	if (*value == overrides[i].asked)
		*value = overrides[i].used;
	return overrides[i].check == NULL || overrides[i].check(value, extra, source);
}

#define CHECK_OVERRIDE(i) \
	static bool check_override_##i(int *value, void **extra, GucSource source) \
	{ \
		return check_override(i, value, extra, source); \
	}
CHECK_OVERRIDE(0)
CHECK_OVERRIDE(1)
CHECK_OVERRIDE(2)
CHECK_OVERRIDE(3)
CHECK_OVERRIDE(4)
CHECK_OVERRIDE(5)
CHECK_OVERRIDE(6)
CHECK_OVERRIDE(7)

void
mgrepl_guc_override(const char *name, int value)
{
	static const GucIntCheckHook checks[lengthof(overrides)] = {
		check_override_0, check_override_1, check_override_2, check_override_3,
		check_override_4, check_override_5, check_override_6, check_override_7
	};
	struct config_generic *record = MgFindSetting(name);
	struct config_int *setting;
	int			i = 0;

	MG_ASSERT(record != NULL && record->vartype == PGC_INT);
	setting = MgSettingOfType(int, record);
	while (i < lengthof(overrides) && overrides[i].setting != NULL &&
		   overrides[i].setting != setting)
		i++;
	MG_ASSERT(i < lengthof(overrides));
	if (overrides[i].setting == NULL)
	{
		overrides[i].setting = setting;
		overrides[i].check = setting->check_hook;
		overrides[i].asked = *setting->variable;
		setting->check_hook = checks[i];
	}
	overrides[i].used = value;
	SetConfigOption(name, psprintf("%d", value), PGC_POSTMASTER, PGC_S_OVERRIDE);
}

/* ---- log_min_messages ---- */

/*
 * PostgreSQL calls emit_log_hook only for what it would log.  So its own level
 * never goes above ERROR, and what the setting asks for besides is left to the
 * hook, which can keep a message out of the log.  SHOW and SET know the setting's
 * value only.
 */
static int	log_levels_set[MG_N_LOG_LEVELS];	/* the value of log_min_messages */
static GucStringAssignHook next_assign_log_levels = NULL;

static bool
is_above_errors(int level)
{
	return level > ERROR || level == LOG;
}

/* Saves the levels that PostgreSQL has just been given, and lowers them to ERROR. */
static void
limit_log_levels(void)
{
	for (int i = 0; i < MG_N_LOG_LEVELS; i++)
	{
		log_levels_set[i] = MgLogLevels[i];
		if (is_above_errors(log_levels_set[i]))
			MgLogLevels[i] = ERROR;
	}
}

/* Before PostgreSQL 19, the setting is one level. */
static void
assign_log_level(int level, void *extra)
{
	MgLogLevel = level;
	limit_log_levels();
}

/* Since PostgreSQL 19, it is a list with a level for each type of process. */
static void
assign_log_levels(const char *list, void *extra)
{
	next_assign_log_levels(list, extra);
	limit_log_levels();
}

bool
mgrepl_log_level_includes(int elevel)
{
	int			level = log_levels_set[MG_OWN_LOG_LEVEL];

	if (!is_above_errors(level))
		return true;			/* PostgreSQL has decided that */
	if (elevel == LOG || elevel == LOG_SERVER_ONLY)
		return level == LOG;
	return elevel >= (level == LOG ? FATAL : level);
}

void
mgrepl_log_level_install(void)
{
	struct config_generic *setting = MgFindSetting("log_min_messages");

	if (setting == NULL || setting->vartype != MG_LOG_LEVEL_TYPE || !MgSetsLogLevels(setting))
		elog(FATAL, "mgrepl: unexpected definition of parameter log_min_messages");
	if (setting->vartype == PGC_ENUM)
	{
		MgSettingOfType(enum, setting)->variable = log_levels_set;
		MgSettingOfType(enum, setting)->assign_hook = assign_log_level;
	}
	else
	{
		next_assign_log_levels = MgSettingOfType(string, setting)->assign_hook;
		MgSettingOfType(string, setting)->assign_hook = assign_log_levels;
	}
	limit_log_levels();
}

/* ---- in_hot_standby ---- */

static bool (*reports_standby) (void) = NULL;
static GucShowHook next_show_standby = NULL;
static struct config_generic *default_read_only = NULL;

static const char *
show_standby(void)
{
	if (reports_standby())
		return "on";
	return next_show_standby != NULL ? next_show_standby() : "off";
}

static const char *
show_read_only(void)
{
	return XactReadOnly || reports_standby() ? "on" : "off";
}

/*
 * PgBouncer repeats the parameters of its first server connection to all later clients, so an
 * in_hot_standby of "on" would outlast the outage.  But if default_transaction_read_only is not
 * reported, libpq decides on target_session_attrs=read-write by SHOW transaction_read_only, which
 * reaches the server.  So mark the first value as already reported.  Changes are still reported.
 */
static const char *
show_default_read_only(void)
{
	const char *value = DefaultXactReadOnly ? "on" : "off";

	if (default_read_only->last_reported == NULL && reports_standby())
		default_read_only->last_reported = MgGucStrdup(value);
	return value;
}

void
mgrepl_guc_report_standby(bool (*when) (void))
{
	struct config_generic *standby = MgFindSetting("in_hot_standby");

	reports_standby = when;
	if (standby != NULL && standby->vartype == PGC_BOOL && default_read_only == NULL &&
		!mgrepl_patch_is_disabled(MG_PATCH_GUC_RECORDS))
	{
		next_show_standby = MgSettingOfType(bool, standby)->show_hook;
		MgSettingOfType(bool, standby)->show_hook = show_standby;
		default_read_only = MgFindSetting("default_transaction_read_only");
		MgSettingOfType(bool, default_read_only)->show_hook = show_default_read_only;
		MgSettingOfType(bool, MgFindSetting("transaction_read_only"))->show_hook = show_read_only;
	}
}
