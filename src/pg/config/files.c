/*
 * pg/config/files.c - see files.h.
 *
 * AlterSystemSetConfigFile() reads catalogs, which a joiner with damaged data cannot do.  So this
 * file writes postgresql.auto.conf itself, with PostgreSQL's parser, quoting and lock.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/htup_details.h"
#include "catalog/pg_authid.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "parser/scansup.h"
#include "storage/fd.h"
#include "storage/lwlock.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/tuplestore.h"

#include "pg/config/files.h"
#include "pg/util/compat.h"
#include "sst/setting_table.h"

PG_FUNCTION_INFO_V1(mgrepl_canonical_setting);
PG_FUNCTION_INFO_V1(mgrepl_configured);
PG_FUNCTION_INFO_V1(mgrepl_setting_scope);

static List *command_line = NIL;

/* ---- lists ---- */

ConfigVariable *
mgrepl_config_find(const List *config, const char *name)
{
	ListCell   *cell;

	foreach(cell, config)
		if (pg_strcasecmp(((ConfigVariable *) lfirst(cell))->name, name) == 0)
			return lfirst(cell);
	return NULL;
}

const char *
mgrepl_config_value(const List *config, const char *name)
{
	const ConfigVariable *item = mgrepl_config_find(config, name);

	return item != NULL ? item->value : NULL;
}

static List *
replace(List *config, ConfigVariable *item)
{
	config = list_delete_ptr(config, mgrepl_config_find(config, item->name));
	return item->value != NULL ? lappend(config, item) : config;
}

List *
mgrepl_config_put(List *config, const char *name, const char *value)
{
	ConfigVariable *item = palloc0(sizeof(ConfigVariable));

	item->name = unconstify(char *, name);
	item->value = unconstify(char *, value);
	return replace(config, item);
}

void
mgrepl_config_replace_at_start(const char *name, const char *value)
{
	GucSource	source = Max(mgrepl_config_definition(name)->source, PGC_S_FILE);

	SetConfigOption(name, value, PGC_POSTMASTER, source);
}

/* ---- reading ---- */

struct config_generic *
mgrepl_config_definition(const char *name)
{
	int			n;
	struct config_generic **all = MgAllSettings(&n);

	for (int i = 0; i < n; i++)
		if (pg_strcasecmp(all[i]->name, name) == 0 && (all[i]->flags & GUC_CUSTOM_PLACEHOLDER) == 0)
			return all[i];
	return NULL;
}

void
mgrepl_config_save_command_line(void)
{
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
	int			n;
	struct config_generic **all = MgAllSettings(&n);

	for (int i = 0; i < n; i++)
	{
		if (all[i]->source != PGC_S_ARGV)
			continue;
		command_line = mgrepl_config_put(command_line, pstrdup(all[i]->name),
										 pstrdup(GetConfigOption(all[i]->name, false, false)));
		((ConfigVariable *) llast(command_line))->filename = "command line";
	}
	MemoryContextSwitchTo(caller);
}

const List *
mgrepl_config_command_line(void)
{
	return command_line;
}

static List *
add_file(List *config, const char *path, int elevel)
{
	ConfigVariable *head = NULL;
	ConfigVariable *tail = NULL;

	if (access(path, F_OK) != 0 && errno == ENOENT)
		return config;
	(void) ParseConfigFile(path, true, NULL, 0, 0, elevel, &head, &tail);
	for (ConfigVariable *item = head; item != NULL; item = item->next)
		if (item->name != NULL)
			config = replace(config, item);
	return config;
}

List *
mgrepl_config_read(const char *path, int elevel)
{
	return add_file(NIL, path, elevel);
}

List *
mgrepl_config_with(const List *auto_conf, const char *unhidden)
{
	List	   *config = add_file(NIL, ConfigFileName, DEBUG3);
	ListCell   *cell;

	foreach(cell, auto_conf)
		config = replace(config, lfirst(cell));
	foreach(cell, command_line)
	{
		ConfigVariable *item = lfirst(cell);

		if (unhidden == NULL || pg_strcasecmp(item->name, unhidden) != 0)
			config = replace(config, item);
	}
	return config;
}

List *
mgrepl_config_read_all(void)
{
	return mgrepl_config_with(mgrepl_config_read(PG_AUTOCONF_FILENAME, DEBUG3), NULL);
}

/* GetConfigOption() also knows the former names of settings. */
static bool
is_unknown(const char *name)
{
	return strchr(name, GUC_QUALIFIER_SEPARATOR) == NULL &&
		GetConfigOption(name, true, false) == NULL && mgrepl_config_definition(name) == NULL;
}

const char *
mgrepl_config_locate(const ConfigVariable *item, const char *message)
{
	return item->filename == NULL || item->sourceline == 0 ? message :
		psprintf("%s, line %d: %s", item->filename, item->sourceline, message);
}

const char *
mgrepl_config_file_error(void)
{
	ConfigVariable *head = NULL;
	ConfigVariable *tail = NULL;

	(void) ParseConfigFile(ConfigFileName, true, NULL, 0, 0, DEBUG3, &head, &tail);
	if (access(PG_AUTOCONF_FILENAME, F_OK) == 0)
		(void) ParseConfigFile(PG_AUTOCONF_FILENAME, true, NULL, 0, 0, DEBUG3, &head, &tail);
	for (ConfigVariable *item = head; item != NULL; item = item->next)
	{
		if (item->name != NULL && is_unknown(item->name))
			item->errmsg = psprintf("unrecognized configuration parameter \"%s\"", item->name);
		if (item->errmsg != NULL)
			return mgrepl_config_locate(item, item->errmsg);
	}
	return NULL;
}

const char *
mgrepl_config_string(const List *config, const char *name)
{
	const char *value = mgrepl_config_value(config, name);

	return value != NULL ? value :
		MgSettingOfType(string, mgrepl_config_definition(name))->boot_val;
}

int
mgrepl_config_next_integer(const char *name)
{
	struct config_generic *setting = mgrepl_config_definition(name);
	const char *value = mgrepl_config_value(mgrepl_config_read_all(), name);
	int			number;

	return value != NULL && parse_int(value, &number, setting->flags, NULL) ?
		number : MgSettingOfType(int, setting)->boot_val;
}

/* ---- writing ---- */

void
mgrepl_config_write(const char *path, const char *heading, const List *config)
{
	char	   *temporary = psprintf("%s.tmp", path);
	FILE	   *file = AllocateFile(temporary, "w");
	bool		good = file != NULL && fputs(heading, file) >= 0;
	ListCell   *cell;

	foreach(cell, config)
	{
		const ConfigVariable *item = lfirst(cell);
		char	   *quoted = escape_single_quotes_ascii(item->value);

		good = good && quoted != NULL && fprintf(file, "%s = '", item->name) >= 0;
		for (const char *at = quoted; good && *at != '\0'; at++)
			good = (*at == '\n' ? fputs("\\n", file) : fputc(*at, file)) >= 0;
		good = good && fputs("'\n", file) >= 0;
		free(quoted);
	}
	if ((file != NULL && FreeFile(file) != 0) || !good)
		ereport(ERROR,
				(errcode_for_file_access(), errmsg("could not write file \"%s\": %m", temporary)));
	(void) durable_rename(temporary, path, ERROR);
}

void
mgrepl_config_write_auto(const List *config)
{
	mgrepl_config_write(PG_AUTOCONF_FILENAME, "# Do not edit this file manually!\n"
						"# It will be overwritten by the ALTER SYSTEM command.\n", config);
}

void
mgrepl_config_alter(const char *name, const char *value)
{
	LWLockAcquire(AutoFileLock, LW_EXCLUSIVE);
	mgrepl_config_write_auto(mgrepl_config_put(mgrepl_config_read(PG_AUTOCONF_FILENAME, ERROR),
											   name, value));
	LWLockRelease(AutoFileLock);
}

/* ---- values ---- */

/* Outside double quotes, white space at the ends of a list's elements has no meaning. */
static const char *
canonical_list(const char *value)
{
	StringInfoData list;
	bool		is_quoted = false;
	int			end = 0;		/* length of the list without trailing white space */

	initStringInfo(&list);
	for (const char *at = value; *at != '\0'; at++)
	{
		is_quoted ^= *at == '"';
		if (!is_quoted && *at == ',')
		{
			list.len = end;
			appendStringInfoString(&list, ", ");
			end = list.len;
		}
		else if (is_quoted || !scanner_isspace(*at))
		{
			appendStringInfoChar(&list, *at);
			end = list.len;
		}
		else if (end > 0 && list.data[end - 1] != ' ')
			appendStringInfoChar(&list, *at);
	}
	return pnstrdup(list.data, end);
}

/* The check hook of DateStyle completes the value and corrects its spelling. */
static const char *
canonical_string(struct config_generic *setting, const char *value)
{
	char	   *copy;
	void	   *extra = NULL;

	if (strcmp(setting->name, "DateStyle") != 0)
		return (setting->flags & GUC_LIST_INPUT) != 0 ? canonical_list(value) : value;
	copy = MgGucStrdup(value);
	if (copy != NULL && MgSettingOfType(string, setting)->check_hook(&copy, &extra, PGC_S_FILE))
		value = pstrdup(copy);
	MgGucFree(copy);
	MgGucFree(extra);
	return value;
}

/* One spelling of the value, as in pg_settings.  An invalid value is returned as it is. */
static const char *
canonical(struct config_generic *setting, const char *value)
{
	struct config_enum *options = MgSettingOfType(enum, setting);
	bool		is_on;
	int			number;

	if (setting->vartype == PGC_BOOL && parse_bool(value, &is_on))
		return is_on ? "on" : "off";
	if (setting->vartype == PGC_INT && parse_int(value, &number, setting->flags, NULL))
		return psprintf("%d", number);
	if (setting->vartype == PGC_ENUM && config_enum_lookup_by_name(options, value, &number))
		return MgNameOfEnumValue(setting, number);
	if (setting->vartype == PGC_STRING)
		return canonical_string(setting, value);
	return value;
}

bool
mgrepl_config_is_equal(const char *name, const char *a, const char *b)
{
	struct config_generic *setting = mgrepl_config_definition(name);

	return strcmp(a, b) == 0 ||
		(setting != NULL && strcmp(canonical(setting, a), canonical(setting, b)) == 0);
}

/* ---- SQL functions ---- */

Datum
mgrepl_canonical_setting(PG_FUNCTION_ARGS)
{
	const char *name = text_to_cstring(PG_GETARG_TEXT_PP(0));
	const char *value = text_to_cstring(PG_GETARG_TEXT_PP(1));
	struct config_generic *setting = mgrepl_config_definition(name);

	PG_RETURN_TEXT_P(cstring_to_text(setting != NULL ? canonical(setting, value) : value));
}

Datum
mgrepl_setting_scope(PG_FUNCTION_ARGS)
{
	static const char *const scopes[] = {
		[MG_SCOPE_NODE] = "node", [MG_SCOPE_MACHINE] = "machine", [MG_SCOPE_CLUSTER] = "cluster"
	};
	const mg_setting_row *row = mg_setting_row_of(text_to_cstring(PG_GETARG_TEXT_PP(0)));
	Datum		values[] = {
		CStringGetTextDatum(scopes[row->scope]),
		BoolGetDatum((row->flags & MG_SETTING_SECRET) != 0),
		BoolGetDatum((row->flags & MG_SETTING_COMPARED) != 0)
	};
	bool		nulls[lengthof(values)] = {false};
	TupleDesc	columns;

	if (get_call_result_type(fcinfo, NULL, &columns) != TYPEFUNC_COMPOSITE)
		elog(ERROR, "return type must be a row type");
	PG_RETURN_DATUM(HeapTupleGetDatum(heap_form_tuple(BlessTupleDesc(columns), values, nulls)));
}

/*
 * Hides what pg_settings hides from the same role.  A role that may read all settings also gets the
 * custom ones that no loaded library defines, because applications read those.
 */
Datum
mgrepl_configured(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	bool		sees_all = has_privs_of_role(GetUserId(), ROLE_PG_READ_ALL_SETTINGS);
	int			hidden = GUC_NO_SHOW_ALL | (sees_all ? 0 : GUC_SUPERUSER_ONLY);
	ListCell   *cell;

	InitMaterializedSRF(fcinfo, 0);
	foreach(cell, mgrepl_config_read_all())
	{
		const ConfigVariable *item = lfirst(cell);
		struct config_generic *setting = mgrepl_config_definition(item->name);
		Datum		values[4];
		bool		nulls[4] = {false, false, false, !sees_all};

		if (setting != NULL ? (setting->flags & hidden) != 0 :
			!sees_all || strchr(item->name, GUC_QUALIFIER_SEPARATOR) == NULL)
			continue;
		values[0] = CStringGetTextDatum(setting != NULL ? setting->name : item->name);
		values[1] = CStringGetTextDatum(item->value);
		values[2] = CStringGetTextDatum(setting != NULL ? canonical(setting, item->value) :
										item->value);
		values[3] = CStringGetTextDatum(item->filename);
		tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
	}
	return (Datum) 0;
}
