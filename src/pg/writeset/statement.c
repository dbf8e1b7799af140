/*
 * pg/writeset/statement.c - see statement.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "utils/guc.h"

#include "core/buf.h"
#include "pg/node/format.h"
#include "pg/util/compat.h"
#include "pg/writeset/custom_settings.h"
#include "pg/writeset/environment.h"
#include "pg/writeset/statement.h"

#define STATEMENT_VERSION_1_0 1
#define STATEMENT_VERSION 2
#define SETTING_NAME_BYTES_MAX 256
#define SETTING_BYTES_MAX 32768
#define TYPE_SEED "mgrepl.type_seed"

/* Precedes the settings for which is_unchecked() holds.  Releases before 1.6 ignore it. */
#define UNCHECKED_FOLLOW "mgrepl.unchecked_follow"

/* This setting of pg/groups/schema/convert.sql can be long, and no applier needs it. */
#define REPLACED_TABLES		"mgrepl_groups.replaced"

Oid			mgrepl_statement_type_seed = InvalidOid;

/* What changes the meaning of a statement travels with it. */
static const char *const carried_settings[] = {
	"mgrepl.database",			/* what the statement calls it */
	"search_path", PATH_AFTER_RESET, "default_tablespace", "default_table_access_method",
	"default_toast_compression", "default_text_search_config", "row_security", "password_encryption",
	"createrole_self_grant", "standard_conforming_strings", "backslash_quote", "array_nulls",
	"transform_null_equals", "xmloption", "xmlbinary", "bytea_output", "extra_float_digits",
	"DateStyle", "IntervalStyle", "TimeZone", "timezone_abbreviations", "lc_monetary", "lc_numeric", "lc_time",
	"quote_all_identifiers",	/* a domain's default is kept as text */
};

/*
 * The resources of an index build.  These are sent only if they come from the session, the role or
 * the database, because a server's configuration describes its own machine.
 */
static const char *const resource_settings[] = {
	"maintenance_work_mem", "work_mem", "effective_cache_size", "maintenance_io_concurrency",
	"max_parallel_maintenance_workers", "min_parallel_table_scan_size",
};

typedef struct Settings
{
	int			n;
	const char *names[SETTINGS_MAX];
	char	   *values[SETTINGS_MAX];
} Settings;

static void
add_setting(Settings *settings, const char *name, const char *value)
{
	if (strlen(value) >= SETTING_BYTES_MAX || strlen(name) >= SETTING_NAME_BYTES_MAX || settings->n == SETTINGS_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("the settings of this session are too many or too long to be replicated with a statement"),
				 errdetail("At most %d settings are allowed, each shorter than %d bytes.", SETTINGS_MAX, SETTING_BYTES_MAX),
				 errhint("RESET \"%s\" and try again.", name)));
	settings->names[settings->n] = name;
	settings->values[settings->n++] = pstrdup(value);	/* numbers are in a static buffer */
}

static void
carry(Settings *settings, const char *name)
{
	const char *value = strcmp(name, PATH_AFTER_RESET) == 0 ? GetConfigOptionResetString("search_path") : GetConfigOption(name, true, false);

	if (value == NULL)
		return;					/* a version that does not know it, or never set */
	for (int i = 0; i < settings->n; i++)
		if (pg_strcasecmp(settings->names[i], name) == 0)
			return;
	add_setting(settings, name, value);
}

/* Any role can set a library's parameter before it is loaded.  PostgreSQL checks the privilege only then. */
static bool
is_unchecked(const struct config_generic *setting)
{
	return (setting->flags & GUC_CUSTOM_PLACEHOLDER) != 0 && (setting->scontext == PGC_USERSET || setting->scontext == PGC_BACKEND);
}

static bool
is_resource(const char *name)
{
	for (int i = 0; i < lengthof(resource_settings); i++)
		if (strcmp(name, resource_settings[i]) == 0)
			return true;
	return false;
}

/* Adds the resources and custom settings that come from the role, the database or the session. */
static void
carry_own(Settings *settings)
{
	int			n;
	struct config_generic **all = MgAllSettings(&n);
	List	   *unchecked = NIL;
	ListCell   *lc;

	for (int i = 0; i < n; i++)
		if (all[i]->source >= PGC_S_GLOBAL && (all[i]->context == PGC_USERSET || all[i]->context == PGC_SUSET) &&
			(strchr(all[i]->name, '.') != NULL || is_resource(all[i]->name)) &&
			pg_strncasecmp(all[i]->name, "mgrepl.", 7) != 0 &&
			strcmp(all[i]->name, REPLACED_TABLES) != 0)
		{
			if (is_unchecked(all[i]))
				unchecked = lappend(unchecked, all[i]);
			else
				carry(settings, all[i]->name);
		}
	if (unchecked != NIL)
		add_setting(settings, UNCHECKED_FOLLOW, "");
	foreach(lc, unchecked)
		carry(settings, ((struct config_generic *) lfirst(lc))->name);
	list_free(unchecked);
}

char *
mgrepl_statement_environment(void)
{
	StringInfoData text;

	initStringInfo(&text);
	appendStringInfo(&text, "%u %u", GetSessionUserId(), GetUserId());
	for (int i = 0; i < lengthof(carried_settings); i++)
	{
		const char *value = strchr(carried_settings[i], '.') == NULL ? GetConfigOption(carried_settings[i], true, false) : NULL;

		appendStringInfoChar(&text, '\n');
		appendStringInfoString(&text, value != NULL ? value : "");
	}
	return text.data;
}

bool
mgrepl_statement_withholds_settings(void)
{
	Settings   *settings = palloc0(sizeof(Settings));

	carry_own(settings);
	for (int i = 0; i < settings->n; i++)
		if (mgrepl_custom_settings_is_withheld(settings->names[i]))
			return true;
	return false;
}

List *
mgrepl_ddl_encode(mg_buf *body, const char *sql)
{
	Settings   *settings = palloc0(sizeof(Settings));
	size_t		sql_len = strlen(sql);
	List	   *blanks = NIL;

	for (int i = 0; i < lengthof(carried_settings); i++)
		carry(settings, carried_settings[i]);
	if (OidIsValid(mgrepl_statement_type_seed))
	{
		settings->names[settings->n] = TYPE_SEED;
		settings->values[settings->n++] = psprintf("%u", mgrepl_statement_type_seed);
	}
	add_setting(settings, MG_ZONE_RULES, mgrepl_environment_zones(sql));
	carry_own(settings);

	mg_buf_put_u8(body, STATEMENT_VERSION);
	mg_buf_put_text(body, GetUserNameFromId(GetSessionUserId(), false));
	mg_buf_put_text(body, GetUserNameFromId(GetUserId(), false));
	mg_buf_put_u64(body, (uint64) GetCurrentTransactionStartTimestamp());
	mg_buf_put_u64(body, (uint64) GetCurrentStatementStartTimestamp());
	mg_buf_put_u16(body, (uint16_t) settings->n);
	for (int i = 0; i < settings->n; i++)
	{
		if (mgrepl_custom_settings_is_withheld(settings->names[i]))
		{
			blanks = mgrepl_custom_settings_put_blank(blanks, body, settings->names[i],
													  settings->values[i]);
			continue;
		}
		mg_buf_put_text(body, settings->names[i]);
		mg_buf_put_text(body, settings->values[i]);
	}
	mg_buf_put_u32(body, (uint32_t) sql_len);
	mg_buf_put(body, sql, sql_len);
	return blanks;
}

void
mgrepl_statement_decode(const mg_event *event, MgStatement *st)
{
	char	   *name = palloc(SETTING_NAME_BYTES_MAX);
	char	   *value = palloc(SETTING_BYTES_MAX);
	mg_reader	r;
	int			version;
	int			n;
	uint32		len;
	const uint8_t *sql;

	mg_reader_init(&r, event->body, event->len);
	version = mg_read_u8(&r);
	if (version > STATEMENT_VERSION)
		mgrepl_format_reject(psprintf("a replicated statement has format %d", version));
	st->from_1_0 = version == STATEMENT_VERSION_1_0;
	mg_read_text(&r, st->session_user, sizeof(st->session_user));
	if (st->from_1_0)
	{
		strlcpy(st->role, st->session_user, sizeof(st->role));
		st->xact_start = st->statement_start = GetCurrentTransactionStartTimestamp();
	}
	else
	{
		mg_read_text(&r, st->role, sizeof(st->role));
		st->xact_start = (TimestampTz) mg_read_u64(&r);
		st->statement_start = (TimestampTz) mg_read_u64(&r);
	}
	n = mg_read_u16(&r);
	if (!r.bad && n > SETTINGS_MAX)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("a replicated statement has %d settings, but at most %d are allowed", n, SETTINGS_MAX)));
	st->n_settings = 0;
	st->n_checked = SETTINGS_MAX;
	st->type_seed = InvalidOid;
	for (int i = 0; i < n && !r.bad; i++)
	{
		mg_read_text(&r, name, SETTING_NAME_BYTES_MAX);
		mg_read_text(&r, value, SETTING_BYTES_MAX);
		if (!r.bad && strcmp(name, TYPE_SEED) == 0)
			st->type_seed = atooid(value);
		else if (!r.bad && strcmp(name, UNCHECKED_FOLLOW) == 0)
			st->n_checked = st->n_settings;
		else if (!r.bad)
		{
			st->names[st->n_settings] = pstrdup(name);
			st->values[st->n_settings++] = pstrdup(value);
		}
	}
	len = mg_read_u32(&r);
	sql = mg_read_bytes(&r, len);
	if (version == 0 || sql == NULL || !mg_reader_done(&r) || memchr(sql, '\0', len) != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("could not decode a replicated statement")));
	st->sql = pnstrdup((const char *) sql, len);
	pfree(name);
	pfree(value);
}
