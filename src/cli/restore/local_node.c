/*
 * cli/restore/local_node.c - see local_node.h.
 */
#include "cli/restore/local_node.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/identity.h"
#include "cli/invite.h"
#include "cli/place.h"
#include "cli/restore/archive.h"
#include "cli/restore/archive_end.h"
#include "cli/restore/files.h"
#include "cli/restore/isolation.h"
#include "cli/restore/target.h"
#include "core/address.h"
#include "host/net/credentials.h"
#include "host/os/clock.h"
#include "host/os/statefile.h"
#include "sst/data_files.h"
#include "sst/inherited_file.h"

#define DEFAULT_LOG_DIRECTORY	"pgsql_tmp.mgrepl"
#define DEFAULT_LISTEN_ADDRESS	"127.0.0.1:" MG_DEFAULT_PORT

/* ---- what the directory holds ---- */

/* The recovery that the other tool has set up is the default. */
static bool
examine_restored_files(cli_restore *p, cli_local_node *local, const char *main_file)
{
	const cli_server *server = &p->node.server;
	const conf *auto_conf = &p->saved.auto_conf;
	bool		has_own_target = p->mark != NULL || p->time != NULL || p->accepts_earlier_end;

	if (!cli_server_has_file(server, "backup_label") || cli_server_is_running(server))
	{
		cli_error("\"%s\" does not hold a backup that awaits its recovery", server->pgdata);
		cli_hint("Specify --backup=DIR. Or stop the server, restore its files with pgBackRest, "
				 "and repeat this command without starting it.");
		return false;
	}
	p->backup = server->pgdata;
	local->scope = CLI_REPLACE_SETTINGS;
	if (!cli_saved_read(p->backup, main_file, &p->saved))
		return false;
	for (const conf_setting *s = auto_conf->list; s < auto_conf->list + auto_conf->n; s++)
	{
		bool		is_command = strcmp(s->name, "restore_command") == 0;
		bool		is_default = is_command ? p->archive == NULL && p->command == NULL :
			strcmp(s->name, "recovery_target_timeline") == 0 ||
			(!has_own_target && strcmp(s->name, "recovery_target_action") != 0);

		if (cli_recovery_is_setting(s->name) && is_default &&
			!cli_setup_default(&p->node, s->name, s->value))
			return false;
	}
	return true;
}

static bool
examine_old_data(cli_restore *p, cli_local_node *local, const char *main_file)
{
	cli_server *server = &p->node.server;
	cli_place	place = {.server = server};
	char		path[CLI_PATH_MAX];

	if (cli_is_same_directory(p->backup, server->pgdata))
	{
		cli_error("--backup is the data directory");
		cli_hint("Omit --backup to recover files that are in place already.");
		return false;
	}
	if (!cli_files_check_backup(p) || !cli_saved_read(server->pgdata, main_file, &local->own))
		return false;
	(void) cli_archive_find_last(cli_server_path(server, "pg_wal", path), &local->old_wal);
	local->scope = cli_server_has_file(server, CONF_AUTO_FILE) &&
		cli_saved_get(&local->own, "mgrepl.listen_address", NULL) != NULL ?
		CLI_REPLACE_DATA : CLI_REPLACE_ALL;
	return (local->scope == CLI_REPLACE_DATA || cli_old_data_is_absent(server) ||
			cli_place_check_directory(&place, true)) && cli_files_find_places(p);
}

/* The server's own arguments override the isolation, and it is started with them again. */
static bool
check_arguments(const cli_server *server)
{
	static const char *const names[] = {"mgrepl.cluster_address", "archive_mode"};
	char		path[CLI_PATH_MAX];
	char	   *arguments = cli_read_file(cli_server_path(server, "postmaster.opts", path));
	bool		good = arguments != NULL;

	/* The server accepts hyphens in place of underscores. */
	for (char *hyphen = arguments; good && (hyphen = strchr(hyphen, '-')) != NULL;)
		*hyphen = '_';
	for (size_t i = 0; good && i < sizeof(names) / sizeof(names[0]); i++)
		if (strcasestr(arguments, names[i]) != NULL)
		{
			cli_error("the server's command line sets %s", names[i]);
			cli_hint("Move that setting to a configuration file, and restart the server.");
			good = false;
		}
	free(arguments);
	return good;
}

/* Recovery would fail too, but only after the members were closed. */
static bool
check_version(const cli_restore *p)
{
	int			own = cli_place_major(p->node.server.bindir);
	char		path[CLI_PATH_MAX];
	char	   *version;
	long		major;

	snprintf(path, sizeof(path), "%s/PG_VERSION", p->backup);
	if (own == 0 || (version = cli_read_file(path)) == NULL)
		return false;
	major = strtol(version, NULL, 10);
	free(version);
	if (major == own)
		return true;
	cli_error("the backup is of PostgreSQL %ld, but this server is of PostgreSQL %d", major, own);
	cli_hint("Choose a server of that version with --pgdata or --bindir.");
	return false;
}

/* ---- name and addresses ---- */

static void
take_address(const cli_local_node *local, const char *name, const char *otherwise,
			 char to[MG_ADDRESS_BYTES_MAX])
{
	if (to[0] == '\0')
		snprintf(to, MG_ADDRESS_BYTES_MAX, "%s", cli_saved_get(local->config, name, otherwise));
}

static bool
choose_identity(cli_restore *p, cli_local_node *local)
{
	cli_setup  *node = &p->node;
	const char *former = cli_saved_get(local->config, "mgrepl.node_name", "");
	const char *backed_up = cli_saved_get(&p->saved, "mgrepl.node_name", NULL);
	int64_t		identifier = cli_archive_identifier(node->server.pgdata);

	if (!node->named && former[0] != '\0')
		snprintf(node->name, sizeof(node->name), "%s", former);
	local->is_backed_up = backed_up == NULL || backed_up[0] == '\0' ?
		!node->named : strcmp(backed_up, node->name) == 0;
	if (local->scope == CLI_REPLACE_DATA && identifier != 0)
		local->is_backed_up = local->is_backed_up &&
			identifier == cli_archive_identifier(p->backup);
	local->has_new_address = node->listen_address[0] != '\0' || node->node_address[0] != '\0';
	take_address(local, "mgrepl.listen_address", DEFAULT_LISTEN_ADDRESS, node->listen_address);
	if (!local->has_new_address)
	{
		take_address(local, "mgrepl.node_address", "", node->node_address);
		take_address(local, "mgrepl.sql_address", "", node->sql_address);
	}
	return cli_setup_check_address(node) &&
		cli_setup_try_address(node, local->scope == CLI_REPLACE_DATA);
}

bool
cli_local_node_examine(cli_restore *p, cli_local_node *local)
{
	char		main_file[CLI_PATH_MAX];

	(void) cli_effective_file(&p->node.server, main_file);
	if (p->backup == NULL ? !examine_restored_files(p, local, main_file) :
		!examine_old_data(p, local, main_file))
		return false;
	local->config = local->scope == CLI_REPLACE_DATA ? &local->own : &p->saved;
	return check_version(p) && choose_identity(p, local) &&
		(local->scope == CLI_REPLACE_DATA ? check_arguments(&p->node.server) :
		 cli_saved_check(&p->saved, &p->node));
}

/* ---- configuration ---- */

bool
cli_local_node_prepare(const cli_restore *p, const cli_local_node *local, const char *incoming)
{
	char		path[CLI_PATH_MAX];
	char	   *text;
	bool		good;

	if (local->scope == CLI_REPLACE_ALL)
		return true;

	/* With this file, which a standby's backup has, recovery would wait for more WAL. */
	snprintf(path, sizeof(path), "%s/standby.signal", incoming);
	if (unlink(path) != 0 && errno != ENOENT)
	{
		cli_error("could not remove file \"%s\": %m", path);
		return false;
	}
	text = cli_read_file(cli_server_path(&p->node.server, CONF_AUTO_FILE, path));
	if (text == NULL)
		return false;
	snprintf(path, sizeof(path), "%s/" CONF_AUTO_FILE, incoming);
	good = cli_write_file(path, text, strlen(text), 0600);
	if (!good)
		cli_error("could not write file \"%s\": %s", path, strerror(errno));
	free(text);
	return good;
}

/* A new machine may lack the original's key files.  The node then gets a key in its directory. */
static bool
forget_missing_file(cli_restore *p, const char *setting)
{
	const char *path = cli_saved_get(&p->saved, setting, "");

	return path[0] != '/' || access(path, R_OK) == 0 || cli_setup_default(&p->node, setting, "");
}

static bool
take_from_backup(cli_restore *p, const char *setting)
{
	const char *value = cli_saved_get(&p->saved, setting, NULL);

	return value == NULL || cli_setup_default(&p->node, setting, value);
}

static bool
choose_addresses(cli_restore *p, const cli_local_node *local)
{
	cli_setup  *node = &p->node;
	const char *list = cli_saved_get(local->config, "listen_addresses", "localhost");
	const char *http = cli_saved_get(local->config, "mgrepl.http_address", "localhost");
	char		host[MG_ADDRESS_BYTES_MAX];

	if (!local->has_new_address)
		return take_from_backup(p, "listen_addresses");
	return cli_setup_listen(node, list, true) &&
		(cli_setup_is_generic_host(http) ||
		 cli_setup_default(node, "mgrepl.http_address", cli_setup_host(node, host)));
}

/* Another node's backup brings that node's archive_command, which this one must not use. */
static bool
choose_archiving(cli_restore *p, const cli_local_node *local)
{
	if (local->is_backed_up ||
		strcmp(cli_saved_get(&p->saved, "archive_mode", "off"), "off") == 0 ||
		conf_get(&p->node.settings, "archive_command") != NULL)
		return true;
	cli_say("archive_mode is off here: configure a separate archive for this node");
	return cli_setup_default(&p->node, "archive_mode", "off");
}

static bool
configure_from_backup(cli_restore *p, cli_local_node *local)
{
	cli_setup  *node = &p->node;
	const cli_server *server = &node->server;
	char		path[CLI_PATH_MAX];
	char		inherited[MG_PATH_BYTES_MAX];

	if (cli_server_is_debian(server) &&
		((local->main_conf = cli_read_file(cli_effective_file(server, path))) == NULL ||
		 (local->inherited_conf = cli_read_file(mg_inherited_path(path, inherited))) == NULL))
		return false;
	return (cli_server_is_debian(server) ? cli_setup_default(node, "port", server->debian.port) :
			take_from_backup(p, "port")) &&
		cli_setup_identity(node) && choose_addresses(p, local) && choose_archiving(p, local) &&
		forget_missing_file(p, "mgrepl.key_file") && forget_missing_file(p, "mgrepl.peers_file") &&
		cli_files_configure(p, local->is_backed_up);
}

static bool
configure_existing(cli_restore *p, const cli_local_node *local)
{
	cli_setup  *node = &p->node;

	return (!local->has_new_address || choose_addresses(p, local)) &&
		((!local->has_new_address && !node->named) || cli_setup_identity(node)) &&
		conf_write(node->server.pgdata, &node->settings);
}

bool
cli_local_node_configure(cli_restore *p, cli_local_node *local)
{
	char		path[CLI_PATH_MAX];

	if (local->scope == CLI_REPLACE_DATA ? !configure_existing(p, local) :
		!configure_from_backup(p, local))
		return false;
	local->auto_conf = cli_read_file(cli_server_path(&p->node.server, CONF_AUTO_FILE, path));
	return local->auto_conf != NULL;
}

/* An empty text stands for a file that did not exist. */
static void
put_back(const char *path, const char *text)
{
	char	   *present = text != NULL ? cli_read_file(path) : NULL;
	struct stat st;

	if (present != NULL && strcmp(present, text) != 0 &&
		(stat(path, &st) != 0 ||
		 !(text[0] == '\0' ? unlink(path) == 0 :
		   cli_write_file(path, text, strlen(text), st.st_mode & 0777))))
		cli_error("could not restore file \"%s\": %s", path, strerror(errno));
	free(present);
}

void
cli_local_node_revert(const cli_restore *p, const cli_local_node *local)
{
	char		path[CLI_PATH_MAX];
	char		inherited[MG_PATH_BYTES_MAX];

	put_back(cli_effective_file(&p->node.server, path), local->main_conf);
	put_back(mg_inherited_path(path, inherited), local->inherited_conf);
}

/* ---- the end of the isolation ---- */

/* Returns the value after the isolation: this command's, or else the node's earlier one. */
static const char *
final_setting(const cli_restore *p, const cli_local_node *local, const char *name,
			  const char *otherwise)
{
	const char *given = conf_get(&p->node.settings, name);

	return given != NULL ? given : cli_saved_get(local->config, name, otherwise);
}

static bool
write_state_file(const char *path, const char *text)
{
	if (mg_statefile_write(path, text, strlen(text)) == MG_OK)
		return true;
	cli_error("could not write file \"%s\": %s", path, strerror(errno));
	return false;
}

/*
 * The archive has the files of the abandoned timeline and of earlier ones.  The new number follows
 * all of them, so that the archive's last file is always the latest.
 */
static bool
request_timeline(const cli_restore *p, const cli_local_node *local)
{
	const cli_server *server = &p->node.server;
	cli_wal_name last = strcmp(local->old_wal.text, p->archive_end.text) > 0 ?
		local->old_wal : p->archive_end;
	char		path[CLI_PATH_MAX];
	char		text[32];
	uint32_t	distance;

	if (!cli_archive_find_last(cli_server_path(server, "pg_wal", path), &last) ||
		mg_random_bytes(&distance, sizeof(distance)) != MG_OK)
	{
		cli_error("could not choose a timeline: %s", strerror(errno));
		return false;
	}
	last.text[CLI_WAL_TIMELINE_DIGITS] = '\0';
	snprintf(text, sizeof(text), "%" PRIu32 MG_TIMELINE_CUT,
			 mg_timeline_after((uint32_t) strtoul(last.text, NULL, 16), distance) - 1);
	return write_state_file(cli_server_path(server, MG_TIMELINE_FILE, path), text) &&
		(local->is_backed_up || cli_identity_request(server));
}

/* A writeset log outside the data directory still describes the old member. */
static bool
discard_log(const cli_restore *p, const cli_local_node *local)
{
	const cli_server *server = &p->node.server;
	const char *setting = final_setting(p, local, "mgrepl.gcache_dir", DEFAULT_LOG_DIRECTORY);
	char		buffer[CLI_PATH_MAX];
	char		path[2 * CLI_PATH_MAX];
	const char *directory;

	if (!cli_directory_clear(cli_server_path(server, DEFAULT_LOG_DIRECTORY, buffer), false))
		return false;
	directory = setting[0] == '/' ? setting : cli_server_path(server, setting, buffer);
	(void) mkdir(directory, 0700);
	snprintf(path, sizeof(path), "%s/" MG_REPLACED_FILE, directory);
	return write_state_file(path, "");
}

/* Invitations need a key, which a server on a loopback address does not generate by itself. */
static bool
provide_key(const cli_restore *p, const cli_local_node *local)
{
	const cli_server *server = &p->node.server;
	char		path[CLI_PATH_MAX];
	uint8_t		secret[MG_KEY_BYTES];
	uint8_t		key[MG_KEY_BYTES];
	int			code;

	if (final_setting(p, local, "mgrepl.key_file", "")[0] != '\0' ||
		(!cli_server_has_file(server, "pg_stat/mgrepl.peers") &&
		!cli_server_has_file(server, MG_TRANSFER_PASSFILE)))
		return true;
	code = cli_secret_of(cli_server_path(server, MG_OWN_KEY_FILE, path), secret, key);
	explicit_bzero(secret, sizeof(secret));
	return code == CLI_DONE;
}

bool
cli_local_node_release(const cli_restore *p, const cli_local_node *local)
{
	char	   *text = psprintf("%smgrepl.cluster_address = ''\n", local->auto_conf);
	bool		good = request_timeline(p, local) && provide_key(p, local) &&
		discard_log(p, local) && cli_files_write(&p->node.server, CONF_AUTO_FILE, text) &&
		cli_isolation_end(&p->node.server);

	free(text);
	return good;
}

const char *
cli_local_node_address(const cli_restore *p, const cli_local_node *local, char buffer[CLI_PATH_MAX])
{
	const char *name = "mgrepl.cluster_address";

	if (conf_get(&p->node.settings, name) != NULL)
		return conf_get(&p->node.settings, name);

	/* If only postgresql.conf has the address, this returns NULL, so that it applies again. */
	if (local->scope == CLI_REPLACE_DATA && !local->has_new_address &&
		cli_saved_get(&local->own, name, "")[0] != '\0')
		return conf_get(&local->own.auto_conf, name);
	snprintf(buffer, CLI_PATH_MAX, MG_GCOMM_SCHEME "%s", cli_setup_address(&p->node));
	return buffer;
}
