/*
 * cli/inherit.c - see inherit.h.
 *
 * postgresql.auto.conf would override every later edit of postgresql.conf.  So inherited settings
 * go to the top of postgresql.conf, where any other line overrides them.
 */
#include "cli/inherit.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "sst/settings.h"

typedef struct heir
{
	cli_setup  *node;
	bool		has_donors_file;	/* its postgresql.conf is a copy of the donor's */
	char		path[CLI_PATH_MAX];	/* of its postgresql.conf */
	char		locale[CLI_PATH_MAX];	/* of the database, which is known to exist here */
	conf		own;			/* what that file sets, if it is the operator's */
	conf		defaults;		/* what is added to that file */
} heir;

/* Limits, and what clients see of time and language */
static bool
should_agree(const char *name)
{
	static const char *const names[] = {
		"shared_preload_libraries", "max_connections", "max_worker_processes", "max_wal_senders",
		"max_prepared_transactions", "max_locks_per_transaction", "max_replication_slots",
		"wal_level", "TimeZone", "log_timezone", "DateStyle", "IntervalStyle",
		"default_text_search_config", "lc_messages", "lc_monetary", "lc_numeric", "lc_time"
	};

	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
		if (strcasecmp(name, names[i]) == 0)
			return true;
	return strncmp(name, "mgrepl.", strlen("mgrepl.")) == 0 && !conf_is_personal(name);
}

/* pg_conftool prints "name = value", with quotes where necessary. */
static bool
take_line(void *arg, char *line)
{
	char	   *value = strstr(line, " = ");

	if (value == NULL)
		return false;
	*value = '\0';
	value += strlen(" = ");
	if (value[0] == '\'' && value[1] != '\0')
	{
		value[strlen(value) - 1] = '\0';
		value++;
	}
	return should_agree(line) && conf_set(arg, line, value);
}

const char *
cli_inherit_file(const cli_server *server, char to[CLI_PATH_MAX])
{
	const char *root = getenv("PG_CLUSTER_CONF_ROOT");

	if (!cli_server_is_debian(server))
		return cli_server_path(server, "postgresql.conf", to);
	snprintf(to, CLI_PATH_MAX, "%s/%s/%s/postgresql.conf",
			 root != NULL ? root : "/etc/postgresql", server->debian.version, server->debian.name);
	return to;
}

static bool
read_own_file(heir *h)
{
	const cli_server *server = &h->node->server;
	mg_program	program = {.path = "pg_conftool",.on_line = take_line,.arg = &h->own};

	cli_inherit_file(server, h->path);
	if (!cli_server_is_debian(server))
	{
		h->has_donors_file = conf_has_main_file(server->pgdata);
		return true;
	}
	cli_program_add(&program, (const char *const[]) {h->path, "show", "all", NULL});
	if (mg_program_run(&program) == 0)
		return true;
	cli_error("could not read \"%s\": %s", h->path, mg_program_last_line(&program));
	return false;
}

static void
report(const heir *h, const char *name, const char *value, const char *verb)
{
	const char *own = conf_get(&h->own, name);

	if (own != NULL && strcasecmp(own, value) != 0)
		cli_say("%s = '%s' in \"%s\" %s '%s'", name, own, h->path, verb, value);
}

static bool
take_setting(heir *h, const mg_donor_setting *s)
{
	conf	   *auto_conf = &h->node->settings;
	const char *of_cluster = mg_entry_value(s->entry);
	const char *own = conf_get(&h->own, s->name);
	bool		is_mode = strcmp(s->name, "mgrepl.mode") == 0 ||
		strcmp(s->name, "mgrepl.databases") == 0;
	bool		is_copied = strstr(s->source, CONF_AUTO_FILE) != NULL;

	if (conf_get(auto_conf, s->name) != NULL)
		return true;
	if (of_cluster != NULL)
	{
		/* Without the donor's override, the server validates and writes the cluster's value. */
		report(h, s->name, of_cluster, "is overridden by the cluster setting");
		if (is_mode || strcmp(s->name, "shared_preload_libraries") == 0 ||
			(s->value != NULL && strcmp(s->value, of_cluster) == 0))
			return conf_set(auto_conf, s->name, of_cluster);
		return conf_set(auto_conf, s->name, NULL);
	}
	if (s->value == NULL || !should_agree(s->name))
		return true;
	if (h->has_donors_file)
		return !is_mode || strcmp(s->source, "command line") != 0 ||
			conf_set(auto_conf, s->name, s->value);

	/* The node cannot run without the library. */
	if (strcmp(s->name, "shared_preload_libraries") == 0 && (own == NULL || !strstr(own, "mgrepl")))
	{
		report(h, s->name, s->value, "is overridden in " CONF_AUTO_FILE " by the donor's");
		return conf_set(auto_conf, s->name, s->value);
	}
	if (is_copied && !is_mode)
	{
		report(h, s->name, s->value, "is overridden in " CONF_AUTO_FILE " by the donor's");
		return true;
	}
	if (own != NULL)
	{
		report(h, s->name, s->value, "is kept, but the donor has");
		return conf_set(auto_conf, s->name, NULL);
	}
	return is_copied || (strncmp(s->name, "lc_", 3) == 0 && strcmp(s->value, h->locale) != 0) ||
		conf_set(&h->defaults, s->name, s->value);
}

static bool
write_defaults(heir *h)
{
	bool		good = true;

	if (h->defaults.n == 0 || conf_prepend(h->path, &h->defaults))
		return true;
	cli_say("could not write \"%s\", so the donor's settings are in " CONF_AUTO_FILE, h->path);
	for (int i = 0; good && i < h->defaults.n; i++)
		good = cli_setup_default(h->node, h->defaults.list[i].name, h->defaults.list[i].value);
	return good;
}

bool
cli_inherit_settings(PGconn *donor, cli_setup *node)
{
	heir		h = {.node = node};
	mg_trouble	trouble;
	PGresult   *rows = mg_donor_settings(donor, &trouble);
	bool		good = rows != NULL && read_own_file(&h) &&
		cli_value(donor, "SELECT datcollate FROM pg_catalog.pg_database"
				  " WHERE datname = pg_catalog.current_database()", NULL, h.locale,
				  sizeof(h.locale));

	if (rows == NULL)
		cli_error("could not read the donor's settings: %s", trouble.error);
	for (int i = 0; good && i < PQntuples(rows); i++)
	{
		mg_donor_setting setting = mg_donor_setting_at(rows, i);

		good = take_setting(&h, &setting);
		if (!good)
			cli_error("could not take the setting %s from the donor", setting.name);
	}
	good = good && write_defaults(&h);
	PQclear(rows);
	conf_free(&h.own);
	conf_free(&h.defaults);
	return good;
}
