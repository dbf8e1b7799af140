/*
 * cli/restore/saved.c - see saved.h.
 *
 * No server runs yet, so "postgres -C" tells whether this machine accepts a value, and which value
 * is in effect.  It cannot list settings, so the backup's files are parsed for that.
 */
#include "cli/restore/saved.h"

#include <errno.h>
#include <string.h>
#include <strings.h>

#include "cli/effective.h"
#include "cli/restore/includes.h"
#include "sst/data_files.h"
#include "sst/inherited_file.h"
#include "sst/setting_table.h"

#define LIBRARIES		"shared_preload_libraries"
#define LOG_DIRECTORY	"pgsql_tmp.mgrepl"

typedef enum verdict
{
	NO_ANSWER = 0,				/* the program has failed, which has been reported */
	ACCEPTED,
	REFUSED
} verdict;

typedef struct heir
{
	cli_setup  *node;
	const cli_saved *saved;
	char		main_file[CLI_PATH_MAX];
	char		inherited_file[MG_PATH_BYTES_MAX];
	conf		lines;			/* what the node's postgresql.conf sets, without its includes */
	conf		taken;			/* the contents of the inherited file */
} heir;

/* ---- reading ---- */

bool
cli_saved_read(const char *directory, const char *main_file, cli_saved *to)
{
	char		path[CLI_PATH_MAX];

	snprintf(path, sizeof(path), "%s/postgresql.conf", directory);
	if (!conf_read(main_file != NULL ? main_file : path, &to->files))
		return false;
	snprintf(path, sizeof(path), "%s/" MG_CONFIGURATION_FILE, directory);
	if (!conf_read(path, &to->files))
		return false;
	snprintf(path, sizeof(path), "%s/" CONF_AUTO_FILE, directory);
	return conf_read(path, &to->auto_conf);
}

const char *
cli_saved_get(const cli_saved *saved, const char *name, const char *otherwise)
{
	const char *value = conf_get(&saved->auto_conf, name);

	if (value == NULL)
		value = conf_get(&saved->files, name);
	return value != NULL ? value : otherwise;
}

/* ---- questions to the server's program ---- */

static bool
is_taken(const char *name, bool is_same_node)
{
	return mg_setting_row_of(name)->scope == MG_SCOPE_CLUSTER ||
		mg_setting_has(name, MG_SETTING_RESTORED | (is_same_node ? MG_SETTING_RESUMED : 0));
}

/*
 * Asks for a setting with that configuration file, and with that value unless it is NULL.  The
 * program's last line is then the value, or the reason for a refusal.
 */
static verdict
ask(const cli_setup *node, const char *file, const char *name, const char *value,
	mg_program *program)
{
	static char path[CLI_PATH_MAX];

	cli_find_program(node->server.bindir, "postgres", path);
	*program = (mg_program) {.path = path};
	cli_program_add(program, (const char *const[]) {"-C", name, "-D", "/", NULL});
	mg_program_add(program, "--config_file=%s", file);
	if (value != NULL)
		mg_program_add(program, "--%s=%s", name, value);
	if (mg_program_run(program) == 0)
		return ACCEPTED;

	/* A refusal is a FATAL message.  A program that did not run or was killed has none. */
	if (strstr(program->said, "FATAL:") != NULL)
		return REFUSED;
	if (!cli_interrupted)
		cli_error("could not check the setting %s: %s", name, mg_program_last_line(program));
	return NO_ANSWER;
}

/* The program accepts any custom setting, and other users could see a secret in its arguments. */
static verdict
try_value(const cli_setup *node, const char *name, const char *value, mg_program *program)
{
	if (strchr(name, '.') != NULL)
		return ACCEPTED;
	return ask(node, "/dev/null", name, mg_setting_has(name, MG_SETTING_SECRET) ? NULL : value,
			   program);
}

/* A server can do without a setting that it does not know. */
static bool
check_one(const cli_setup *node, const char *name, const char *value)
{
	mg_program	with_value;
	mg_program	without;
	verdict		result;

	if (!is_taken(name, false) || conf_get(&node->settings, name) != NULL ||
		mg_setting_has(name, MG_SETTING_OPTIONAL))
		return true;
	result = try_value(node, name, value, &with_value);
	if (result != REFUSED)
		return result == ACCEPTED;
	result = try_value(node, name, NULL, &without);
	if (result != ACCEPTED)
		return result == REFUSED;
	(void) mg_program_last_line(&with_value);
	cli_error("this machine cannot take the backup's %s = '%s': %s", name, value, with_value.said);
	cli_hint("Install what is missing, such as a locale or a time zone. With --set=%s=VALUE, "
			 "results can differ from those of the original.", name);
	return false;
}

bool
cli_saved_check(const cli_saved *saved, const cli_setup *node)
{
	const conf *files = &saved->files;
	const conf *auto_conf = &saved->auto_conf;

	for (const conf_setting *s = files->list; s < files->list + files->n; s++)
		if (conf_get(auto_conf, s->name) == NULL && !check_one(node, s->name, s->value))
			return false;
	for (const conf_setting *s = auto_conf->list; s < auto_conf->list + auto_conf->n; s++)
		if (!check_one(node, s->name, s->value))
			return false;
	return !cli_interrupted;
}

/* ---- installing ---- */

static bool
take(heir *h, const char *name, const char *value)
{
	char		size[MG_INHERITED_SIZE_BYTES];
	mg_program	program;
	verdict		result = try_value(h->node, name, value, &program);

	if (result == REFUSED)
		cli_say("%s = '%s' is not copied, because this server lacks it", name, value);
	if (result != ACCEPTED)
		return result == REFUSED;
	if (strcasecmp(name, "shared_buffers") == 0 && mg_inherited_fewer_buffers(value, size) != NULL)
	{
		cli_say("%s is %s here, because this machine is too small for the backup's %s", name, size,
				value);
		value = size;
	}
	return conf_set(&h->taken, name, value);
}

/* The lines of initdb describe the machine's installation, and not a choice. */
static bool
is_replaced(const char *name, const void *arg)
{
	const heir *h = arg;
	const char *own = conf_get(&h->lines, name);

	return own != NULL && conf_get(&h->taken, name) != NULL && mg_setting_is_initial(name, own);
}

/* Reports a setting whose effective value is not the backup's. */
static bool
compare(heir *h, const char *name, const char *value)
{
	char		effective[CLI_PATH_MAX];
	const char *wanted;
	mg_program	program;
	verdict		result;

	if (conf_get(&h->saved->auto_conf, name) != NULL || conf_get(&h->node->settings, name) != NULL)
		return true;
	if (is_replaced(name, h) && strcasecmp(conf_get(&h->lines, name), value) != 0)
		cli_say("%s = '%s' in \"%s\" is replaced by the backup's '%s'", name,
				conf_get(&h->lines, name), h->main_file, value);
	result = ask(h->node, h->inherited_file, name, NULL, &program);
	if (result == NO_ANSWER)
		return false;
	wanted = mg_program_last_line(&program);
	if (result == REFUSED)
		cli_error("could not read the setting %s: %s", name, wanted);
	if (result == REFUSED || !cli_effective_value(&h->node->server, name, effective))
		return false;
	if (strncmp(effective, wanted, sizeof(effective) - 1) == 0)
		return true;

	/* The node cannot run without the library. */
	if (strcasecmp(name, LIBRARIES) == 0 && strstr(effective, "mgrepl") == NULL)
	{
		cli_say("%s = '%s' is overridden in " CONF_AUTO_FILE " by the backup's '%s'", name,
				effective, value);
		return cli_setup_default(h->node, name, value) &&
			conf_write(h->node->server.pgdata, &h->node->settings);
	}
	if (mg_setting_has(name, MG_SETTING_SECRET))
		cli_say("this server's %s is kept, but the backup has another value", name);
	else
		cli_say("%s = '%s' of this server is kept, but the backup has '%s'", name, effective,
				wanted);
	return true;
}

static bool
write_taken(heir *h)
{
	const conf *taken = &h->taken;
	bool		good = true;

	if (!mg_inherited_can_include(h->main_file))
	{
		cli_say("cannot change \"%s\", so the backup's settings are in " CONF_AUTO_FILE,
				h->main_file);
		for (const conf_setting *s = taken->list; good && s < taken->list + taken->n; s++)
			good = conf_get(&h->saved->auto_conf, s->name) != NULL ||
				cli_setup_default(h->node, s->name, s->value);
		return good;
	}
	if (!conf_create(h->inherited_file, MG_INHERITED_HEADING, taken))
		return false;
	if (mg_inherited_include(h->main_file, is_replaced, h))
		return true;
	cli_error("could not write file \"%s\": %s", h->main_file, strerror(errno));
	return false;
}

static bool
inherit_files(heir *h, bool is_same_node)
{
	const conf *files = &h->saved->files;
	const cli_server *server = &h->node->server;

	(void) mg_inherited_path(cli_effective_file(server, h->main_file), h->inherited_file);
	if (cli_server_is_debian(server) ? !conf_read(h->main_file, &h->lines) :
		!conf_create(h->main_file, "", &h->lines))
		return false;
	for (const conf_setting *s = files->list; s < files->list + files->n; s++)
		if (is_taken(s->name, is_same_node) && !take(h, s->name, s->value))
			return false;
	return write_taken(h);
}

/* Takes a setting of the backup unless the restored files give it the same value. */
static bool
take_if_lost(heir *h, const char *name, const char *value)
{
	char		saved_file[CLI_PATH_MAX];
	mg_program	wanted;
	mg_program	present;
	verdict		result = ask(h->node, h->main_file, name, NULL, &present);

	if (result == ACCEPTED)
	{
		(void) cli_server_path(&h->node->server, MG_CONFIGURATION_FILE, saved_file);
		result = ask(h->node, saved_file, name, NULL, &wanted);
		if (result == ACCEPTED &&
			strcmp(mg_program_last_line(&wanted), mg_program_last_line(&present)) == 0)
			return true;
	}
	return result != NO_ANSWER && take(h, name, value);
}

/*
 * The backup's postgresql.conf can include files that it does not contain.  Their settings go to
 * its end, because an included file may have overridden any of its lines.
 */
static bool
cover_includes(heir *h, bool is_same_node)
{
	const conf *files = &h->saved->files;
	const cli_server *server = &h->node->server;
	bool		leads_outside;

	if (!cli_server_has_file(server, MG_CONFIGURATION_FILE))
		return true;			/* release 1.6 or earlier */
	if (!cli_includes_repair(server, &leads_outside))
		return false;
	(void) cli_effective_file(server, h->main_file);
	for (const conf_setting *s = files->list; leads_outside && s < files->list + files->n; s++)
		if (is_taken(s->name, is_same_node) && !take_if_lost(h, s->name, s->value))
			return false;
	return h->taken.n == 0 || conf_write_file(server->pgdata, "postgresql.conf", &h->taken);
}

bool
cli_saved_install(const cli_saved *saved, bool is_same_node, cli_setup *node)
{
	const conf *auto_conf = &saved->auto_conf;
	heir		h = {.node = node,.saved = saved};
	bool		is_debian = cli_server_is_debian(&node->server);
	bool		good = true;

	/* conf_make_own() removes the node's settings from postgresql.auto.conf, except these. */
	for (const conf_setting *s = auto_conf->list; s < auto_conf->list + auto_conf->n; s++)
		if (mg_setting_row_of(s->name)->scope == MG_SCOPE_NODE && is_taken(s->name, is_same_node))
			good = good && cli_setup_default(node, s->name, s->value);
	if (good && (is_debian || !conf_has_main_file(node->server.pgdata)))
		good = inherit_files(&h, is_same_node);
	else if (good)
		good = cover_includes(&h, is_same_node);
	good = good && conf_make_own(node->server.pgdata, &node->settings, LOG_DIRECTORY, is_debian);

	/* Only a Debian cluster has files of its own, which can override the backup's values. */
	for (int i = 0; good && is_debian && i < h.taken.n; i++)
		good = compare(&h, h.taken.list[i].name, h.taken.list[i].value);
	conf_free(&h.lines);
	conf_free(&h.taken);
	return good;
}
