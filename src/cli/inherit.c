/*
 * cli/inherit.c - see inherit.h.
 *
 * postgresql.auto.conf would override every later edit of postgresql.conf.  So inherited settings
 * go to the top of postgresql.conf, where any other line overrides them.  The lines that initdb has
 * written there describe the machine's installation and not a choice, so they become comments.
 */
#include "cli/inherit.h"

#include <fnmatch.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "sst/data_files.h"
#include "sst/setting_table.h"
#include "sst/settings.h"

/* The settings of a donor or of a backup */
typedef struct origin
{
	const char *name;			/* for messages */
	bool		is_same_node;	/* the new server continues that node's archive */
	int			n;
	mg_donor_setting settings[2 * CONF_MAX];
} origin;

typedef struct heir
{
	cli_setup  *node;
	const origin *from;
	bool		has_donors_file;	/* its postgresql.conf is a copy of the donor's */
	char		path[CLI_PATH_MAX];	/* of its postgresql.conf */
	conf		own;			/* what that file sets, if it is the operator's */
	conf		defaults;		/* what is added to that file */
} heir;

/* Besides those of conf_is_personal(), these settings belong to one machine. */
static const char *const local_patterns[] = {
	/* archiving and recovery */
	"archive_*", "basic_archive.*", "recovery_min_apply_delay",
	/* paths */
	"config_file", "log_directory", "krb_server_keyfile", "extension_destdir", "hosts_file",
	/* addresses */
	"listen_addresses", "port", "unix_socket_*", "bonjour*", "cluster_name",
	/* TLS */
	"ssl", "ssl_*",
	/* The server would not start if the operating system lacks what these ask for. */
	"huge_page*", "*shared_memory_type", "max_stack_depth", "io_method", "timing_clock_source", NULL
};

/* These may hold a secret, and Debian's tools need a postgresql.conf that every user can read. */
static const char *const private_patterns[] = {
	"*_command", "*conninfo", "*.*secret*", "*.*password*", "*.*key", "*.*token*", NULL
};

/*
 * initdb and pg_createcluster write these lines.  An entry without a value matches any value,
 * because initdb derives it from the machine.
 */
static const char *const initial_lines[][2] = {
	{"timezone"}, {"log_timezone"}, {"datestyle"}, {"default_text_search_config"},
	{"lc_messages"}, {"lc_monetary"}, {"lc_numeric"}, {"lc_time"},
	{"max_connections", "100"}, {"shared_buffers", "128MB"}, {"max_wal_size", "1GB"},
	{"min_wal_size", "80MB"}, {"autovacuum_worker_slots", "16"},
	{"log_line_prefix", "%m [%p] %q%u@%d "}
};

static bool
matches(const char *const *patterns, const char *name)
{
	for (; *patterns != NULL; patterns++)
		if (fnmatch(*patterns, name, FNM_CASEFOLD) == 0)
			return true;
	return false;
}

static bool
is_inherited(const char *name)
{
	return !matches(local_patterns, name) && !(mg_setting_row_of(name)->scope == MG_SCOPE_NODE);
}

static bool
is_initial(const char *name, const char *value)
{
	for (size_t i = 0; i < sizeof(initial_lines) / sizeof(initial_lines[0]); i++)
		if (strcasecmp(name, initial_lines[i][0]) == 0)
			return initial_lines[i][1] == NULL || strcmp(value, initial_lines[i][1]) == 0;
	return false;
}

static bool
is_taken(const origin *from, const char *name)
{
	return is_inherited(name) || (from->is_same_node &&
								  (fnmatch("archive_*", name, FNM_CASEFOLD) == 0 ||
								   fnmatch("basic_archive.*", name, FNM_CASEFOLD) == 0) &&
								  !(mg_setting_row_of(name)->scope == MG_SCOPE_NODE));
}

/*
 * Asks this machine's server program about a setting, and about its value unless that is NULL.
 * After a refusal, program->said has the reason.
 */
static bool
is_accepted(const cli_setup *node, const char *name, const char *value, mg_program *program)
{
	static char path[CLI_PATH_MAX];

	/* The program accepts any custom setting, and other users could see a password in its value. */
	if (strchr(name, '.') != NULL)
		return true;
	cli_find_program(node->server.bindir, "postgres", path);
	*program = (mg_program) {.path = path};
	cli_program_add(program, (const char *const[]) {"-C", name, "-D", "/", "-c",
					"config_file=/dev/null", NULL});
	if (value != NULL)
		mg_program_add(program, "--%s=%s", name, value);
	return mg_program_run(program) == 0;
}

/* A node can do without the donor's language of messages, and without a setting that it lacks. */
static bool
check_settings(const origin *from, const cli_setup *node)
{
	for (const mg_donor_setting *s = from->settings; s < from->settings + from->n; s++)
	{
		mg_program	with_value;
		mg_program	without;

		if (s->value == NULL || !is_inherited(s->name) ||
			conf_get(&node->settings, s->name) != NULL || strcmp(s->name, "lc_messages") == 0 ||
			is_accepted(node, s->name, s->value, &with_value) ||
			!is_accepted(node, s->name, NULL, &without))
			continue;
		(void) mg_program_last_line(&with_value);
		cli_error("this machine cannot take the %s's %s = '%s': %s", from->name, s->name, s->value,
				  with_value.said);
		cli_hint("Install what is missing, such as a locale or a time zone. With --set=%s=VALUE, "
				 "results can differ between the nodes.", s->name);
		return false;
	}
	return !cli_interrupted;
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

bool
cli_inherit_lookup(const cli_server *server, const char *name, char to[CLI_PATH_MAX])
{
	char		path[CLI_PATH_MAX];
	char		config[CLI_PATH_MAX];
	mg_program	program = {.path = path};

	cli_find_program(server->bindir, "postgres", path);
	cli_program_add(&program, (const char *const[]) {"-C", name, "-D", server->pgdata, NULL});
	mg_program_add(&program, "--config-file=%s", cli_inherit_file(server, config));
	if (mg_program_run(&program) != 0)
	{
		cli_error("could not read the setting %s: %s", name, mg_program_last_line(&program));
		return false;
	}
	snprintf(to, CLI_PATH_MAX, "%s", mg_program_last_line(&program));
	return true;
}

static bool
read_own_file(heir *h)
{
	const cli_server *server = &h->node->server;

	cli_inherit_file(server, h->path);
	if (cli_server_is_debian(server))
		return conf_read(h->path, &h->own);
	h->has_donors_file = conf_has_main_file(server->pgdata);
	return true;
}

/* Reports a line of the node's own file that differs.  The origin's name follows `verb`. */
static void
report(const heir *h, const char *name, const char *value, const char *verb, const char *suffix)
{
	const char *own = conf_get(&h->own, name);

	if (own != NULL && strcasecmp(own, value) != 0)
		cli_say("%s = '%s' in \"%s\" %s the %s%s '%s'", name, own, h->path, verb, h->from->name,
				suffix, value);
}

/*
 * A member appends mgrepl to the session_preload_libraries of its postgresql.conf, and writes the
 * result to postgresql.auto.conf.  The new node does the same, so its file needs the other entries.
 */
static bool
take_session_libraries(heir *h, const mg_donor_setting *s)
{
	const char *last = strrchr(s->value, ',');
	char		others[CLI_TEXT_MAX];

	if (last == NULL || strstr(last, "mgrepl") == NULL)
		return true;
	snprintf(others, sizeof(others), "%.*s", (int) (last - s->value), s->value);
	return conf_set(&h->defaults, s->name, others);
}

static bool
take_setting(heir *h, const mg_donor_setting *s)
{
	conf	   *auto_conf = &h->node->settings;
	const char *of_cluster = mg_entry_value(s->entry);
	const char *own = conf_get(&h->own, s->name);
	bool		is_mode = strcmp(s->name, "mgrepl.mode") == 0 ||
		strcmp(s->name, "mgrepl.databases") == 0 ||
		strcmp(s->name, "mgrepl.prepared_transactions") == 0;
	bool		is_copied = strstr(s->source, CONF_AUTO_FILE) != NULL;
	mg_program	program;

	if (conf_get(auto_conf, s->name) != NULL)
		return true;
	if (of_cluster != NULL)
	{
		/* Without the donor's override, the server validates and writes the cluster's value. */
		if (own != NULL && strcasecmp(own, of_cluster) != 0)
			cli_say("%s = '%s' in \"%s\" is overridden by the cluster setting '%s'", s->name, own,
					h->path, of_cluster);
		if (is_mode || strcmp(s->name, "shared_preload_libraries") == 0 ||
			(s->value != NULL && strcmp(s->value, of_cluster) == 0))
			return conf_set(auto_conf, s->name, of_cluster);
		return conf_set(auto_conf, s->name, NULL);
	}
	if (s->value == NULL || !is_taken(h->from, s->name))
		return true;
	if (h->has_donors_file)
		return !is_mode || strcmp(s->source, "command line") != 0 ||
			conf_set(auto_conf, s->name, s->value);

	/* The node cannot run without the library. */
	if (strcmp(s->name, "shared_preload_libraries") == 0 && (own == NULL || !strstr(own, "mgrepl")))
	{
		report(h, s->name, s->value, "is overridden in " CONF_AUTO_FILE " by", "'s");
		return conf_set(auto_conf, s->name, s->value);
	}
	if (is_copied && own == NULL && strcmp(s->name, "session_preload_libraries") == 0)
		return take_session_libraries(h, s);
	if (is_copied && !is_mode)
	{
		report(h, s->name, s->value, "is overridden in " CONF_AUTO_FILE " by", "'s");
		return true;
	}
	if (own != NULL && !is_initial(s->name, own))
	{
		report(h, s->name, s->value, "is kept, but", " has");
		return conf_set(auto_conf, s->name, NULL);
	}
	if (own != NULL && strcmp(own, s->value) == 0)
		return true;
	if (!is_accepted(h->node, s->name, s->value, &program))
	{
		if (cli_interrupted)
			return false;

		/* A refusal is a FATAL message.  A program that did not run or was killed has none. */
		if (strstr(program.said, "FATAL:") == NULL)
		{
			cli_error("could not check the setting %s: %s", s->name,
					  mg_program_last_line(&program));
			return false;
		}
		cli_say("%s = '%s' is not copied, because this server lacks it", s->name, s->value);
		return true;
	}
	report(h, s->name, s->value, "is replaced by", "'s");
	if (is_copied)
		return true;
	if (!cli_server_is_debian(&h->node->server) || !matches(private_patterns, s->name))
		return conf_set(&h->defaults, s->name, s->value);
	cli_say("%s is in " CONF_AUTO_FILE ", because it may hold a secret", s->name);
	return conf_set(auto_conf, s->name, s->value);
}

/* Returns the bytes of physical memory, or the lower limit of this container. */
static int64_t
available_memory(void)
{
	int64_t		memory = (int64_t) sysconf(_SC_PHYS_PAGES) * sysconf(_SC_PAGESIZE);
	FILE	   *file = fopen("/sys/fs/cgroup/memory.max", "re");
	char		line[32];
	int64_t		limit = 0;

	if (file == NULL)
		return memory;
	if (fgets(line, sizeof(line), file) != NULL)
		limit = strtoll(line, NULL, 10);	/* 0 for "max" */
	fclose(file);
	return limit > 0 && limit < memory ? limit : memory;
}

/* Converts a valid value of shared_buffers, whose default unit is a page of 8 kB. */
static double
buffer_bytes(const char *value)
{
	static const char units[] = "BkMGT";
	char	   *unit;
	double		number = strtod(value, &unit);
	const char *found;

	unit += strspn(unit, " \t");
	found = unit[0] != '\0' ? strchr(units, unit[0]) : NULL;
	return number * (found != NULL ? (double) (INT64_C(1) << (10 * (found - units))) : 8192);
}

/* On a machine that is too small for the donor's shared_buffers, takes a quarter of the memory. */
static bool
fit_memory(heir *h)
{
	int64_t		memory = available_memory();
	const char *theirs = conf_get(&h->defaults, "shared_buffers");
	char		text[CLI_SIZE_BYTES];

	if (theirs == NULL || memory <= 0 || buffer_bytes(theirs) <= (double) memory / 2)
		return true;
	snprintf(text, sizeof(text), "%" PRId64 "MB", memory / 4 / (1024 * 1024));
	cli_say("shared_buffers is %s here, because this machine is too small for the %s's %s", text,
			h->from->name, theirs);
	return conf_set(&h->defaults, "shared_buffers", text);
}

static bool
write_defaults(heir *h)
{
	bool		good = true;

	if (h->defaults.n == 0 || conf_prepend(h->path, &h->defaults))
		return true;
	cli_say("could not write \"%s\", so the %s's settings are in " CONF_AUTO_FILE, h->path,
			h->from->name);
	for (int i = 0; good && i < h->defaults.n; i++)
		good = cli_setup_default(h->node, h->defaults.list[i].name, h->defaults.list[i].value);
	return good;
}

static bool
take_settings(const origin *from, cli_setup *node)
{
	heir		h = {.node = node,.from = from};
	bool		good = read_own_file(&h);

	for (int i = 0; good && i < from->n; i++)
	{
		good = take_setting(&h, &from->settings[i]);
		if (!good)
			cli_error("could not take the setting %s from the %s", from->settings[i].name,
					  from->name);
	}
	good = good && fit_memory(&h) && write_defaults(&h);
	conf_free(&h.own);
	conf_free(&h.defaults);
	return good;
}

/* ---- from a donor ---- */

/* Fills in `from`, whose strings belong to the returned rows.  NULL: reported. */
static PGresult *
ask_donor(PGconn *donor, origin *from)
{
	mg_trouble	trouble;
	PGresult   *rows = mg_donor_settings(donor, &trouble);

	if (rows == NULL || PQntuples(rows) > 2 * CONF_MAX)
	{
		cli_error("could not read the donor's settings: %s",
				  rows == NULL ? trouble.error : "there are too many");
		PQclear(rows);
		return NULL;
	}
	*from = (origin) {.name = "donor",.n = PQntuples(rows)};
	for (int i = 0; i < from->n; i++)
		from->settings[i] = mg_donor_setting_at(rows, i);
	return rows;
}

bool
cli_inherit_check(PGconn *donor, const cli_setup *node)
{
	origin		from;
	PGresult   *rows = ask_donor(donor, &from);
	bool		good = rows != NULL && check_settings(&from, node);

	PQclear(rows);
	return good;
}

bool
cli_inherit_settings(PGconn *donor, cli_setup *node)
{
	origin		from;
	PGresult   *rows = ask_donor(donor, &from);
	bool		good = rows != NULL && take_settings(&from, node);

	PQclear(rows);
	return good;
}
