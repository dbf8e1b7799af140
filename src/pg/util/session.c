/*
 * pg/util/session.c - see session.h.
 *
 * How: with the source PGC_S_OVERRIDE, which neither a database's or a role's
 * setting nor a reload of the configuration can displace; it is also what RESET
 * goes back to.  A setting that this version of PostgreSQL does not know is passed
 * over, so one list serves all versions.
 *
 * Rejected: to go through all settings and reset whatever came from the database or
 * the role.  postgresql.conf can hold the same, and memory or planner settings are
 * an administrator's business in a worker, too.
 */
#include "postgres.h"

#include "catalog/pg_authid.h"
#include "commands/user.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "tcop/tcopprot.h"
#include "utils/guc.h"

#include "pg/util/compat.h"
#include "pg/util/session.h"
#include "sst/session.h"

#define STACK_BYTES_MAX	(64L * 1024 * 1024)	/* where the system sets no limit */

typedef struct MgSetting
{
	const char *name;
	const char *value;
} MgSetting;

/*
 * In the order of docs/internals/apply.md.  Where PostgreSQL's own default means the same
 * everywhere, that is the value.
 */
static const MgSetting limits[] = {
	/* may the transaction go on?  These, from before the connection is there */
	MG_SESSION_WAITS,
	{"client_encoding", "SQL_ASCII"},	/* an impossible conversion would end the connection */
};

static const MgSetting own[] = {
	/* ... and these */
	{"synchronous_commit", "local"},
	MG_SESSION_TRANSACTIONS,
	{"exit_on_error", "off"},
	{"temp_file_limit", "-1"},

	/* what does a name mean? */
	{"search_path", "pg_catalog, pg_temp"},
	{"default_tablespace", ""},
	{"temp_tablespaces", ""},
	{"default_table_access_method", "heap"},
	{"default_toast_compression", "pglz"},
	{"default_text_search_config", "pg_catalog.simple"},
	{"row_security", "on"},
	{"restrict_nonsystem_relation_kind", ""},
	{"createrole_self_grant", ""},
	{"password_encryption", "scram-sha-256"},
	{"icu_validation_level", "disabled"},
	{"lo_compat_privileges", "off"},
	{"allow_system_table_mods", "off"},

	/* how is a value written and read? */
	{"DateStyle", "ISO, MDY"},
	{"IntervalStyle", "postgres"},
	{"TimeZone", "UTC"},
	{"timezone_abbreviations", "Default"},
	{"extra_float_digits", "1"},
	{"bytea_output", "hex"},
	{"array_nulls", "on"},
	{"xmlbinary", "base64"},
	{"xmloption", "content"},
	{"quote_all_identifiers", "off"},
	{"lc_messages", "C"},
	{"lc_monetary", "C"},
	{"lc_numeric", "C"},
	{"lc_time", "C"},

	/* what does a piece of SQL mean? */
	{"standard_conforming_strings", "on"},
	{"backslash_quote", "safe_encoding"},
	{"transform_null_equals", "off"},
	{"constraint_exclusion", "partition"},
	{"gin_fuzzy_search_limit", "0"},
	{"synchronize_seqscans", "off"},

	/* a statement is audited where its client has sent it */
	{"pgaudit.log", "none"},
	{"pgaudit.role", ""},

	/* no code or process that is not needed */
	{"jit", "off"},
	{"max_parallel_workers_per_gather", "0"},
	{"force_parallel_mode", "off"},
	{"debug_parallel_query", "off"},
};

static const MgSetting applier[] = {
	{"session_replication_role", "replica"},
	{"event_triggers", "off"},
	{"check_function_bodies", "off"},
	{"mgrepl.replicate", "on"},
};

/* The context PGC_SIGHUP allows every setting that can change in a running process. */
static bool
override(const char *name, const char *value, int elevel)
{
	if (MyBgworkerEntry == NULL)
		elog(ERROR, "cannot override \"%s\" outside a background worker", name);
	return set_config_option(name, value, PGC_SIGHUP, PGC_S_OVERRIDE, GUC_ACTION_SET, true, elevel, false) != 0;
}

void
mgrepl_session_override(const char *name, const char *value)
{
	(void) override(name, value, ERROR);
}

static void
fix(const MgSetting *list, int n)
{
	for (int i = 0; i < n; i++)
		if (GetConfigOption(list[i].name, true, false) != NULL)
			mgrepl_session_override(list[i].name, list[i].value);
}

void
mgrepl_session_reset_path(const char *value)
{
	for (int i = 0; i < lengthof(own) && value == NULL; i++)
		if (strcmp(own[i].name, "search_path") == 0)
			value = own[i].value;

	/* The caller cannot handle an error, and the worker must not continue with another path. */
	errno = 0;
	if (!override("search_path", value, WARNING) && errno == ENOMEM)
		ereport(FATAL, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
}

void
mgrepl_session_without_limits(void)
{
	fix(limits, lengthof(limits));
}

void
mgrepl_session_make_own(void)
{
	/* "role" and "session_authorization" are settings that a database can have, too. */
	mgrepl_session_override("role", "none");
	SetSessionAuthorization(BOOTSTRAP_SUPERUSERID, true);

	/* A client encoding would have texts converted, and cut or refused, on their way in. */
	mgrepl_session_override("client_encoding", GetDatabaseEncodingName());
	fix(own, lengthof(own));
}

/* An expression that just fits into the stack of its origin's session lies deeper here; and that session may have raised its limit. */
static void
take_whole_stack(void)
{
	long		kb = (Min(get_stack_depth_rlimit(), STACK_BYTES_MAX) - STACK_DEPTH_SLOP) / 1024;

	if (kb > max_stack_depth)
		mgrepl_session_override("max_stack_depth", psprintf("%ld", kb));
}

void
mgrepl_session_make_applier(void)
{
	take_whole_stack();
	fix(applier, lengthof(applier));

	/* Not in pg/hooks: this disables the hook of another library, in this process only. */
	check_password_hook = NULL; /* the origin has taken it, in the open */
}
