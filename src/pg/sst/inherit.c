/*
 * pg/sst/inherit.c - see inherit.h.
 *
 * The node's own values are read with PostgreSQL's parser, so they include those of included files
 * and of the command line.  The new configuration is tested as a whole by "postgres -C", because
 * the check hooks of this process would consult catalogs that the transfer is about to replace.
 *
 * The joiner has no client, so the notes for the caller of mgrepl.join() pass through NOTES_FILE.
 * They contain values from private files, and are therefore not logged.
 */
#include "postgres.h"

#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/lwlock.h"
#include "utils/formatting.h"
#include "utils/timestamp.h"
#include "utils/varlena.h"

#include "core/address.h"
#include "pg/config/files.h"
#include "pg/config/follow.h"
#include "pg/config/preload.h"
#include "pg/config/validate.h"
#include "pg/node/secrets_due.h"
#include "pg/node/shmem.h"
#include "pg/sst/donor_files.h"
#include "pg/sst/inherit.h"
#include "pg/sst/own_fit.h"
#include "pg/util/guc.h"
#include "sst/inherited_file.h"
#include "sst/setting_table.h"
#include "sst/settings.h"

#define NOTES_FILE			"pgsql_tmp.mgrepl_notes"
#define SHARED_LIBRARIES	"shared_preload_libraries"
#define SESSION_LIBRARIES	"session_preload_libraries"

/* All lists are configurations (pg/config/files.h). */
typedef struct Plan
{
	char		path[MG_PATH_BYTES_MAX];	/* of MG_INHERITED_FILE */
	bool		can_include;	/* postgresql.conf can be made to include that file */
	List	   *own;			/* the node's effective settings, without the inherited file */
	List	   *repeated;		/* the settings that have several lines in the node's files */
	List	   *kept;			/* the lines of the inherited file that no donor would bring back */
	List	   *to_include;		/* the donor's values for the inherited file */
	List	   *to_auto;		/* the changes of postgresql.auto.conf */
	List	   *entries;		/* the cluster's entries that count as applied afterward */
	bool		lacks_secrets;	/* an encrypted entry is left to the notifier */
	List	   *notes;			/* a message for each setting that needs one */
} Plan;

/* True once no caller of mgrepl.join() waits for the notes of this process */
static bool omits_notes = false;

static bool
is_auto_conf(const char *path)
{
	const char *slash = last_dir_separator(path);

	return strcmp(slash != NULL ? slash + 1 : path, PG_AUTOCONF_FILENAME) == 0;
}

static bool
is_in_file(const ConfigVariable *item, const char *path)
{
	return strcmp(path, item->filename) == 0;
}

/* ---- the node's own settings ---- */

static void
add_own(Plan *plan, ConfigVariable *item)
{
	ConfigVariable *earlier = mgrepl_config_find(plan->own, item->name);

	if (earlier != NULL)
		plan->repeated = mgrepl_config_put(plan->repeated, item->name, "");
	plan->own = lappend(list_delete_ptr(plan->own, earlier), item);
}

static bool
comes_from_donor(const mg_setting_row *row)
{
	return row->scope == MG_SCOPE_CLUSTER && (row->flags & MG_SETTING_IN_TOKEN) == 0;
}

/*
 * The inherited file can have the only line that preloads mgrepl.  After a restore, it also has
 * settings of this node, such as its archive.
 */
static void
add_inherited(Plan *plan, const ConfigVariable *item)
{
	if (pg_strcasecmp(item->name, SHARED_LIBRARIES) == 0)
		plan->kept = mgrepl_config_put(plan->kept, item->name,
									   mgrepl_preload_find(item->value));
	else if (!comes_from_donor(mg_setting_row_of(item->name)))
		plan->kept = mgrepl_config_put(plan->kept, item->name, item->value);

	/* Once a setting is inherited, initdb's line is a comment, so another line is a choice. */
	plan->repeated = mgrepl_config_put(plan->repeated, item->name, "");
}

static void
read_own(Plan *plan)
{
	ConfigVariable *head = NULL;
	ConfigVariable *tail = NULL;
	ListCell   *cell;

	(void) mg_inherited_path(ConfigFileName, plan->path);
	plan->can_include = mg_inherited_can_include(ConfigFileName);
	(void) ParseConfigFile(ConfigFileName, true, NULL, 0, 0, ERROR, &head, &tail);
	for (ConfigVariable *item = head; item != NULL; item = item->next)
	{
		if (item->name == NULL)
			continue;
		if (is_in_file(item, plan->path))
			add_inherited(plan, item);
		else
			add_own(plan, item);
	}
	foreach(cell, mgrepl_preload_without_guard(mgrepl_config_read(PG_AUTOCONF_FILENAME, ERROR)))
		add_own(plan, lfirst(cell));
	foreach(cell, mgrepl_config_command_line())
		add_own(plan, lfirst(cell));
}

/* A line of initdb is no choice, and neither is the library that every node needs. */
static bool
is_choice(const Plan *plan, const ConfigVariable *own)
{
	if (own == NULL)
		return false;
	if (!mg_setting_is_initial(own->name, own->value) ||
		list_member_ptr(mgrepl_config_command_line(), own))
		return true;
	return pg_strcasecmp(own->name, SHARED_LIBRARIES) != 0 &&
		(!is_in_file(own, ConfigFileName) ||
		 mgrepl_config_find(plan->repeated, own->name) != NULL);
}

/* ---- one setting ---- */

static const char *
shown(const char *name, const char *value)
{
	return mg_setting_has(name, MG_SETTING_SECRET) ? "(secret)" : psprintf("'%s'", value);
}

static void
note(Plan *plan, const char *name, const char *message)
{
	plan->notes = mgrepl_config_put(plan->notes, name, message);
}

/* Notes the node's own value if it differs.  The other value follows `outcome`. */
static void
note_own(Plan *plan, const char *name, const char *outcome, const char *value)
{
	const ConfigVariable *own = mgrepl_config_find(plan->own, name);

	if (own != NULL && !mgrepl_config_is_equal(name, own->value, value))
		note(plan, name, psprintf("%s = %s in \"%s\" %s %s", name, shown(name, own->value),
								  own->filename, outcome, shown(name, value)));
}

/* Returns false if this server does not know the setting, or can do without the value. */
static bool
is_usable(const char *name, const char *value)
{
	const char *dot = strchr(name, GUC_QUALIFIER_SEPARATOR);

	/* A file cannot have a name with two dots. */
	if (mgrepl_config_definition(name) == NULL && dot != NULL)
		return dot == strrchr(name, GUC_QUALIFIER_SEPARATOR) &&
			pg_strncasecmp(name, "mgrepl.", strlen("mgrepl.")) != 0;

	/* GetConfigOption() also knows the former names of settings. */
	if (mgrepl_config_definition(name) == NULL)
		return GetConfigOption(name, true, false) != NULL;
	return !mg_setting_has(name, MG_SETTING_OPTIONAL) || mgrepl_config_accepts(name, value);
}

static void
take_value(Plan *plan, const char *name, const char *value, bool prefers_auto)
{
	const ConfigVariable *own = mgrepl_config_find(plan->own, name);
	char		size[MG_INHERITED_SIZE_BYTES];

	if (is_choice(plan, own))
	{
		note_own(plan, name, "is kept, but the donor has", value);
		return;
	}
	if (own != NULL && mgrepl_config_is_equal(name, own->value, value))
		return;
	if (!is_usable(name, value))
	{
		note(plan, name, psprintf("%s = %s is not copied, because this server lacks it", name,
								  shown(name, value)));
		return;
	}
	note_own(plan, name, "is replaced by the donor's", value);
	if (strcmp(name, "shared_buffers") == 0 && mg_inherited_fewer_buffers(value, size) != NULL)
	{
		note(plan, name, psprintf("%s is %s here, because this machine is too small for the "
								  "donor's %s", name, size, value));
		value = pstrdup(size);
	}

	/* A reload applies both lines if a later one spells the name otherwise, as in "timezone". */
	name = asc_tolower(name, strlen(name));
	if (prefers_auto || !plan->can_include || (own != NULL && !is_in_file(own, ConfigFileName)))
		plan->to_auto = mgrepl_config_put(plan->to_auto, name, value);
	else
		plan->to_include = mgrepl_config_put(plan->to_include, name, value);
}

/*
 * A cluster setting overrides postgresql.conf.  The node's postgresql.auto.conf overrides it,
 * unless that line is older than the entry.
 */
static void
take_entry(Plan *plan, const char *name, const char *entry)
{
	const ConfigVariable *own = mgrepl_config_find(plan->own, name);
	const char *applied = mgrepl_config_applied_entry(name);
	const char *value = mg_entry_value(entry);
	bool		is_argument = list_member_ptr(mgrepl_config_command_line(), own);
	bool		is_override = is_choice(plan, own) && is_auto_conf(own->filename) &&
		(applied == NULL || strcmp(applied, entry) == 0);

	if (!is_usable(name, value))
		return;					/* the view mgrepl.settings will show it as rejected */
	plan->entries = mgrepl_config_put(plan->entries, name, entry);
	if (is_argument || is_override)
		note_own(plan, name, "is kept, but the cluster has", value);
	else if (is_choice(plan, own))
		note_own(plan, name, "is overridden by the cluster setting", value);
	if (!is_override)
		plan->to_auto = mgrepl_config_put(plan->to_auto, name, value);
}

static bool
is_one_of(const char *host, const char *a, const char *b, const char *c)
{
	return pg_strcasecmp(host, a) == 0 || strcmp(host, b) == 0 || strcmp(host, c) == 0;
}

/*
 * A wildcard and localhost mean the same on every machine.  This node's host replaces the donor's
 * other hosts.
 */
static const char *
with_own_host(const char *list)
{
	const char *own_host = "";
	const char *port;
	char	   *rest = pstrdup(list);
	List	   *hosts = NIL;
	StringInfoData result;

	(void) mg_address_split(pstrdup(mgrepl_listen_address), &own_host, &port);
	initStringInfo(&result);
	for (const char *host; (host = strsep(&rest, ", \t\"")) != NULL;)
	{
		if (host[0] == '\0')
			continue;
		if (!is_one_of(host, "*", "0.0.0.0", "::") &&
			!is_one_of(host, "localhost", "127.0.0.1", "::1"))
			host = own_host;
		if (mgrepl_config_find(hosts, host) == NULL)
			appendStringInfo(&result, "%s%s", hosts != NIL ? "," : "", host);
		hosts = mgrepl_config_put(hosts, host, "");
	}
	return result.data;
}

static void
mention(Plan *plan, const char *name, const char *value)
{
	const char *here = GetConfigOption(name, false, false);

	if (!mgrepl_config_is_equal(name, here, value))
		note(plan, name, psprintf("%s is %s here: the donor's %s is not copied, because each node "
								  "needs its own value", name, here[0] != '\0' ? here : "empty",
								  shown(name, value)));
}

/* Is the file that this setting names expected with the donor's files? */
static bool
comes_with_files(const char *name, const char *value)
{
	return mg_setting_has(name, MG_SETTING_WITH_FILE) && mgrepl_donor_files_are_requested() &&
		path_is_relative_and_below_cwd(value);
}

static void
take_own_of_donor(Plan *plan, const char *name, const char *value, const char *source)
{
	const mg_setting_row *row = mg_setting_row_of(name);
	bool		is_set = mgrepl_config_find(plan->own, name) != NULL;

	if (strcmp(name, SESSION_LIBRARIES) == 0)
	{
		/* Each member appends mgrepl to the list of its other files, in postgresql.auto.conf. */
		if (mgrepl_preload_others(value)[0] != '\0')
			take_value(plan, name, mgrepl_preload_others(value), false);
	}
	else if (strcmp(name, SHARED_LIBRARIES) == 0 && mgrepl_preload_others(value)[0] == '\0')
		return;					/* the path of mgrepl itself is the machine's */
	else if (comes_from_donor(row))
		take_value(plan, name, value, is_auto_conf(source));
	else if ((row->flags & MG_SETTING_HOSTS) != 0 && !is_set)
		take_value(plan, name, with_own_host(value), false);
	else if ((row->flags & MG_SETTING_MENTIONED) != 0 && !is_set && !comes_with_files(name, value))
		mention(plan, name, value);
}

/* The notifier decrypts and applies the entry as soon as this node has the cluster's data. */
static void
defer_entry(Plan *plan, const char *name, const char *entry)
{
	const char *applied = mgrepl_config_applied_entry(name);

	if (applied == NULL || strtoll(applied, NULL, 10) != strtoll(entry, NULL, 10))
		plan->lacks_secrets = true;
}

static void
take_row(Plan *plan, mg_donor_setting row)
{
	const char *name = pstrdup(row.name);

	if (mg_entry_is_sealed(row.entry))
	{
		defer_entry(plan, name, row.entry);
		return;
	}
	if (mg_entry_value(row.entry) != NULL)
	{
		take_entry(plan, name, pstrdup(row.entry));
		return;
	}

	/* A reset from before this node's time does not remove the node's own value. */
	if (row.entry != NULL && mgrepl_config_applied_entry(name) == NULL)
		plan->entries = mgrepl_config_put(plan->entries, name, pstrdup(row.entry));
	if (row.value != NULL)
		take_own_of_donor(plan, name, pstrdup(row.value), row.source);
	if (row.value != NULL && row.source[0] == '\0')
		note(plan, "pg_read_all_settings",
			 "some of the donor's settings are not copied, because the role of the transfer is not "
			 "a member of pg_read_all_settings");
}

/* ---- checks ---- */

static List *
add_all(List *config, const List *additions)
{
	ListCell   *cell;

	foreach(cell, additions)
	{
		const ConfigVariable *item = lfirst(cell);

		config = mgrepl_config_put(config, item->name, item->value);
	}
	return config;
}

/* A server starts without these libraries, but then refuses all logins. */
static bool
has_session_libraries(const List *taken, mg_trouble *trouble)
{
	const char *list = mgrepl_config_value(taken, SESSION_LIBRARIES);
	mg_here		here = mgrepl_fit_here();
	List	   *names = NIL;
	ListCell   *cell;

	here.is_server = false;		/* a session must not keep the libraries loaded */
	if (list != NULL)
		(void) SplitDirectoriesString(pstrdup(list), ',', &names);
	foreach(cell, names)
		if (!mg_fit_meets(&here, mgrepl_database, "library", lfirst(cell), SESSION_LIBRARIES,
						  trouble))
			return false;
	return true;
}

static bool
would_work(const Plan *plan, mg_trouble *trouble)
{
	List	   *taken = add_all(add_all(NIL, plan->to_include), plan->to_auto);
	const char *problem;

	if (taken == NIL)
		return true;
	if (!has_session_libraries(taken, trouble))
		return false;
	problem = mgrepl_config_trial(add_all(mgrepl_config_read(PG_AUTOCONF_FILENAME, ERROR), taken));
	return problem == NULL ||
		mg_trouble_is(trouble, "Install what is missing, such as a locale, a time zone or a "
					  "library. If this node sets another value, results can differ between nodes.",
					  "this machine cannot take the donor's settings: %s", problem);
}

/* ---- writing ---- */

static bool
is_included(const char *name, const void *to_include)
{
	return mgrepl_config_find(to_include, name) != NULL;
}

static void
write_plan(const Plan *plan)
{
	if (plan->can_include && (plan->to_include != NIL || access(plan->path, F_OK) == 0))
	{
		mgrepl_config_write(plan->path, MG_INHERITED_HEADING,
							add_all(add_all(NIL, plan->kept), plan->to_include));
		if (!mg_inherited_include(ConfigFileName, is_included, plan->to_include))
			ereport(ERROR,
					(errcode_for_file_access(),
					 errmsg("could not write file \"%s\": %m", ConfigFileName)));
	}
	if (plan->to_auto != NIL)
	{
		LWLockAcquire(AutoFileLock, LW_EXCLUSIVE);
		mgrepl_config_write_auto(add_all(mgrepl_config_read(PG_AUTOCONF_FILENAME, ERROR),
										 plan->to_auto));
		LWLockRelease(AutoFileLock);
	}
	mgrepl_config_mark_applied(plan->entries);
	if (plan->lacks_secrets)
		mgrepl_secrets_expect();
	if (plan->to_include == NIL && plan->to_auto == NIL)
		return;
	ereport(LOG,
			(errmsg("mgrepl: inherited %d settings in \"%s\" and %d in \"%s\"",
					list_length(plan->to_include), plan->path, list_length(plan->to_auto),
					PG_AUTOCONF_FILENAME)));
	(void) kill(PostmasterPid, SIGHUP);
}

/* A join with a token inherits twice, and only the first time finds the lines of initdb. */
static void
save_notes(const List *notes)
{
	if (notes != NIL && !omits_notes)
		mgrepl_config_write(NOTES_FILE, "", add_all(mgrepl_config_read(NOTES_FILE, LOG), notes));
}

bool
mgrepl_inherit_settings(PGconn *donor, mg_trouble *trouble)
{
	Plan		plan = {0};
	PGresult   *rows;

	read_own(&plan);
	rows = mg_donor_settings(donor, trouble);
	if (rows == NULL)
		return false;
	for (int i = 0; i < PQntuples(rows); i++)
		take_row(&plan, mg_donor_setting_at(rows, i));
	PQclear(rows);
	if (!would_work(&plan, trouble))
		return false;
	write_plan(&plan);
	save_notes(plan.notes);
	return true;
}

bool
mgrepl_inherit_for_transfer(PGconn *donor, mg_trouble *trouble)
{
	if (pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_NO)
		return mgrepl_inherit_settings(donor, trouble);
	return mgrepl_config_take_from_donor(donor, trouble);
}

bool
mgrepl_inherit_with_files(PGconn *donor, mg_trouble *trouble)
{
	List	   *own;
	List	   *taken = NIL;
	const char *lacking = NULL;
	PGresult   *rows;
	ListCell   *cell;

	if (!mgrepl_donor_files_are_requested())
		return true;
	own = mgrepl_config_read_all();
	rows = mg_donor_settings(donor, trouble);
	if (rows == NULL)
		return false;
	for (int i = 0; i < PQntuples(rows); i++)
	{
		mg_donor_setting row = mg_donor_setting_at(rows, i);

		if (row.value == NULL || row.value[0] == '\0' ||
			!mg_setting_has(row.name, MG_SETTING_WITH_FILE) ||
			mgrepl_config_find(own, row.name) != NULL)
			continue;
		if (comes_with_files(row.name, row.value) && access(row.value, R_OK) == 0)
			taken = mgrepl_config_put(taken, pstrdup(row.name), pstrdup(row.value));
		else
			lacking = pstrdup(row.name);
	}
	PQclear(rows);

	/* An authority without its revocation list would admit revoked certificates. */
	if (lacking != NULL)
	{
		ereport(LOG,
				(errmsg("mgrepl: the donor's settings for client certificates are not copied, "
						"because the file of \"%s\" is not", lacking)));
		return true;
	}
	foreach(cell, taken)
	{
		const ConfigVariable *item = lfirst(cell);

		mgrepl_config_alter(item->name, item->value);
	}
	return true;
}

void
mgrepl_inherit_omit_notes(void)
{
	omits_notes = true;
}

void
mgrepl_inherit_report(void)
{
	/* The clock of file times can lag a little behind that of the statement. */
	pg_time_t	begun = timestamptz_to_time_t(GetCurrentStatementStartTimestamp()) - 1;
	struct stat st;
	List	   *notes;
	ListCell   *cell;

	if (stat(NOTES_FILE, &st) != 0)
		return;
	notes = st.st_mtime >= begun ? mgrepl_config_read(NOTES_FILE, LOG) : NIL;
	(void) unlink(NOTES_FILE);
	foreach(cell, notes)
		ereport(NOTICE, (errmsg("%s", ((const ConfigVariable *) lfirst(cell))->value)));
}
