/*
 * cli/join/new_server.c - see new_server.h.
 *
 * Some settings apply only to the first start.  They leave postgresql.auto.conf before the server
 * joins, so it does not take them for the administrator's choice, and loses them at its restart.
 */
#include "cli/join/new_server.h"

#include <sys/stat.h>
#include <unistd.h>

#include "cli/effective.h"
#include "cli/join/member.h"
#include "cli/join/session.h"
#include "sst/inherited_file.h"
#include "sst/join_request.h"

#define LIBRARIES	"shared_preload_libraries"

static mg_join_request request;

/* ---- files ---- */

static bool
run_initdb(const join_plan *p, const char *directory, mg_program *program)
{
	char		path[CLI_PATH_MAX];

	cli_find_program(p->node.server.bindir, "initdb", path);
	program->path = path;
	cli_program_add(program, (const char *const[]) {"--auth-local=peer",
					"--auth-host=scram-sha-256", "--no-instructions", "-D", directory, NULL});
	if (mg_program_run(program) == 0)
		return true;
	(void) mg_program_last_line(program);
	if (cli_interrupted)
		return false;
	cli_error("initdb failed: %s", strstr(program->said, "initdb: ") != NULL ?
			  strstr(program->said, "initdb: ") : program->said);
	cli_hint("This machine needs the locales of the cluster's databases.");
	return false;
}

static bool
write_request(const char *directory)
{
	char	   *path = psprintf("%s/" MG_JOIN_REQUEST_FILE, directory);
	bool		good = mg_join_request_write(path, &request) == MG_OK;

	if (!good)
		cli_error("could not write file \"%s\": %m", path);
	explicit_bzero(&request, sizeof(request));
	free(path);
	return good;
}

/* Debian's configuration files are outside the data directory, and the server edits them. */
static bool
use_debian_files(join_plan *p)
{
	static const char *const unused[] = {"postgresql.conf", "pg_hba.conf", "pg_ident.conf"};
	char		path[CLI_PATH_MAX];
	char		inherited[MG_PATH_BYTES_MAX];

	for (size_t i = 0; i < lengthof(unused); i++)
		(void) unlink(cli_server_path(&p->node.server, unused[i], path));
	cli_effective_file(&p->node.server, path);
	return cli_place_save_file(&p->place, path) &&
		cli_place_save_file(&p->place, mg_inherited_path(path, inherited));
}

/* The first line of postgresql.conf overrides no later choice of the administrator. */
static bool
preload_library(const join_plan *p)
{
	char		path[CLI_PATH_MAX];
	char	   *old = cli_read_file(cli_server_path(&p->node.server, "postgresql.conf", path));
	char	   *text = old != NULL ? psprintf(LIBRARIES " = 'mgrepl'\n%s", old) : NULL;
	struct stat st;
	bool		good = text != NULL && stat(path, &st) == 0 &&
		cli_write_file(path, text, strlen(text), st.st_mode & 0777);

	if (text != NULL && !good)
		cli_error("could not write file \"%s\": %m", path);
	free(old);
	free(text);
	return good;
}

/* `initdb` has the options that depend on the cluster, and the request is complete. */
static bool
create_files(join_plan *p, mg_program *initdb)
{
	const char *directory = cli_place_open(&p->place);

	return directory != NULL && run_initdb(p, directory, initdb) && write_request(directory) &&
		cli_place_install(&p->place) &&
		(cli_server_is_debian(&p->node.server) ? use_debian_files(p) : preload_library(p));
}

/* ---- the start ---- */

/* The value from --set, or else from the server's files; "" if there is none. */
static const char *
own_setting(const join_plan *p, const char *name, char to[CLI_PATH_MAX])
{
	const char *given = conf_get(&p->node.settings, name);

	return given != NULL ? given : join_own_setting(&p->node.server, name, "", to);
}

/* Whatever the files say, the server runs mgrepl, and its own WAL stays out of any archive. */
static bool
add_common_settings(join_plan *p, conf *first)
{
	char		value[CLI_PATH_MAX];
	const char *log_directory = own_setting(p, "mgrepl.gcache_dir", value);

	if (is_absolute_path(log_directory))
		cli_place_save_directory(&p->place, log_directory);
	if (strstr(own_setting(p, LIBRARIES, value), "mgrepl") == NULL &&
		!cli_setup_default(&p->node, LIBRARIES, "mgrepl"))
		return false;
	if (strcmp(own_setting(p, "archive_mode", value), "off") != 0 &&
		!conf_set(first, "archive_mode", "off"))
		return false;
	return cli_setup_identity(&p->node) && conf_set(first, "synchronous_standby_names", "") &&
		conf_set(first, "ssl", "off");
}

static bool
start_server(join_plan *p, const char *superuser, conf *first)
{
	const cli_server *server = &p->node.server;
	bool		good = add_common_settings(p, first) &&
		conf_write(server->pgdata, &p->node.settings) && conf_write(server->pgdata, first) &&
		join_session_admit(p, superuser) && cli_server_start(server);

	return good && join_session_open(p, "postgres");
}

static bool
drop_first_settings(const join_plan *p, conf *first)
{
	bool		good = true;

	for (int i = 0; good && i < first->n; i++)
		good = conf_set(first, first->list[i].name,
						conf_get(&p->node.settings, first->list[i].name));
	return good && conf_write(p->node.server.pgdata, first);
}

/* The server refuses changes that are meant to be replicated, until it has the cluster's data. */
static bool
allow_changes(const join_plan *p)
{
	return cli_execute(p->own, "SET mgrepl.replicate = off") &&
		cli_execute(p->own, "SET mgrepl.dirty_reads = on");
}

static bool
create_extension(const join_plan *p)
{
	return allow_changes(p) && cli_execute(p->own, "CREATE EXTENSION mgrepl") &&
		cli_execute(p->own, "RESET mgrepl.replicate");
}

/* ---- the node's settings ---- */

/* Gives a setting the member's value, unless --set has specified it. */
static bool
take_setting(join_plan *p, const char *name, conf *to)
{
	char	   *value;
	bool		good;

	if (conf_get(&p->node.settings, name) != NULL)
		return true;
	value = join_member_setting(p, name);
	good = value != NULL && conf_set(to, name, value);
	free(value);
	return good;
}

/* A Debian cluster has its own port and socket.  The member's socket may not suit this machine. */
static bool
take_port_and_socket(join_plan *p)
{
	char	   *sockets;
	char	   *first;
	bool		is_usable;

	if (cli_server_is_debian(&p->node.server))
		return true;
	if (!take_setting(p, "port", &p->node.settings) ||
		(sockets = join_member_setting(p, "unix_socket_directories")) == NULL)
		return false;
	first = sockets + strspn(sockets, " \"");
	first[strcspn(first, ",\"")] = '\0';
	is_usable = first[0] == '@' || (first[0] == '/' && access(first, W_OK) == 0);
	free(sockets);
	return !is_usable || take_setting(p, "unix_socket_directories", &p->node.settings);
}

/* The donor's archive belongs to another system identifier. */
static bool
choose_archive_mode(join_plan *p)
{
	conf	   *settings = &p->node.settings;
	char	   *mode;

	if (conf_get(settings, "archive_mode") != NULL || conf_get(settings, "archive_command") ||
		conf_get(settings, "archive_library") != NULL)
		return take_setting(p, "archive_mode", settings);
	if ((mode = join_member_setting(p, "archive_mode")) == NULL)
		return false;
	if (strcmp(mode, "off") != 0)
		cli_say("archive_mode is off here: configure an archive for this node that is separate "
				"from the donor's");
	free(mode);
	return true;
}

/* Says so unless the server takes the donor's pg_hba.conf (pg/sst/donor_files.h). */
static bool
report_access_rules(const join_plan *p)
{
	char		is_copied[8] = "f";

	if (!cli_server_is_debian(&p->node.server) && conf_get(&p->node.settings, "hba_file") == NULL &&
		!cli_value(p->member, "SELECT current_setting('hba_file') ="
				   " current_setting('data_directory') || '/pg_hba.conf'", NULL, is_copied,
				   sizeof(is_copied)))
		return false;
	if (strcmp(is_copied, "t") != 0)
		cli_say("the donor's pg_hba.conf is not copied: admit your clients with mgreplctl hba");
	return true;
}

/* Without a token, the node has keys only if files provide them, by default as on the member. */
static bool
join_by_address(join_plan *p, conf *first)
{
	conf	   *settings = &p->node.settings;
	char	   *url = psprintf(MG_GCOMM_SCHEME "%s", join_fact_of(p, JOIN_MEMBERS));
	char		has_keys[8];
	bool		good = cli_setup_default(&p->node, "mgrepl.cluster_address", url) &&
		cli_value(p->member, "SELECT value FROM mgrepl.status WHERE name = 'encrypted'", NULL,
				  has_keys, sizeof(has_keys));

	free(url);
	if (good && strcmp(has_keys, "on") == 0)
		return take_setting(p, "mgrepl.key_file", settings) &&
			take_setting(p, "mgrepl.peers_file", settings);
	return good && conf_set(first, "mgrepl.key_file", "none");
}

static bool
choose_settings(join_plan *p, bool may_dump, conf *first)
{
	conf	   *settings = &p->node.settings;

	/* A dump is loaded before the restart that applies the inherited settings. */
	if (may_dump &&
		!(take_setting(p, LIBRARIES, first) && take_setting(p, "max_connections", first) &&
		  take_setting(p, "max_locks_per_transaction", first)))
		return false;
	return conf_set(settings, "mgrepl.cluster_name", join_fact_of(p, JOIN_CLUSTER_NAME)) &&
		conf_set(settings, "mgrepl.database", join_fact_of(p, JOIN_DATABASE)) &&
		take_port_and_socket(p) && choose_archive_mode(p) && report_access_rules(p) &&
		(p->invited || join_by_address(p, first));
}

/* ---- the state transfer's options ---- */

static void
request_donors(const join_plan *p)
{
	char	   *login = join_member_login(p);

	mg_join_request_add(&request, MG_JOIN_LOGIN, login);
	explicit_bzero(login, strlen(login));
	free(login);
	if (p->donor != NULL)
		mg_join_request_add(&request, MG_JOIN_DONORS,
							p->has_one_donor ? join_fact_of(p, JOIN_MEMBER_NAME) : p->donor);
	if (p->has_one_donor)
	{
		const char *host = PQhost(p->member);
		char	   *address = psprintf(strchr(host, ':') != NULL ? "[%s]:%s" : "%s:%s", host,
									   PQport(p->member));

		mg_join_request_add(&request, MG_JOIN_ONLY_DONOR, address);
		free(address);
	}
}

static void
request_transfer(const join_plan *p, bool may_dump)
{
	request_donors(p);
	for (int i = 0; i < p->node.n_mappings; i++)
		mg_join_request_add(&request, MG_JOIN_TABLESPACE, p->node.mappings[i]);
	for (const SimpleStringListCell *cell = p->arguments.head; cell != NULL; cell = cell->next)
		mg_join_request_add(&request, MG_JOIN_ARGUMENT, cell->val);
	if (p->wal_directory != NULL && !may_dump)
		mg_join_request_add(&request, MG_JOIN_WAL_DIRECTORY, p->wal_directory);
	if (!cli_server_is_debian(&p->node.server))
		mg_join_request_add(&request, MG_JOIN_TAKES_FILES, "");
	if (!p->start)
		mg_join_request_add(&request, MG_JOIN_STOPS, "");
}

/* ---- entry points ---- */

static bool
create_for_member(join_plan *p, bool may_dump)
{
	mg_program	initdb = {0};

	if (!join_member_add_initdb_options(p, &initdb))
		return false;
	if (p->skips_sync)
		mg_program_add(&initdb, "--no-sync");
	if (p->wal_directory != NULL && may_dump)
	{
		cli_place_save_directory(&p->place, p->wal_directory);
		mg_program_add(&initdb, "--waldir=%s", p->wal_directory);
	}
	request_transfer(p, may_dump);
	return create_files(p, &initdb);
}

bool
join_server_create(join_plan *p)
{
	const char *method = conf_get(&p->node.settings, "mgrepl.sst_method");
	bool		may_dump = PQserverVersion(p->member) / 10000 < p->major ||
		(method != NULL && strcmp(method, "dump") == 0);
	conf		first = {.n = 0};
	bool		good;

	cli_say("creating a server for node \"%s\" in \"%s\"", p->node.name, p->node.server.pgdata);
	good = choose_settings(p, may_dump, &first) && create_for_member(p, may_dump) &&
		start_server(p, join_fact_of(p, JOIN_SUPERUSER), &first) && allow_changes(p) &&
		cli_execute_rows(p->own, join_member_database_statement(p)) &&
		join_session_open(p, join_fact_of(p, JOIN_DATABASE)) && create_extension(p) &&
		drop_first_settings(p, &first);
	conf_free(&first);
	return good;
}

/* The port and socket of the cluster's servers are not known yet, so this one needs neither. */
static bool
start_asking_server(join_plan *p)
{
	mg_program	initdb = {0};
	conf		first = {.n = 0};
	char		socket[32];
	bool		good;

	cli_program_add(&initdb, (const char *const[]) {"--username=postgres", "--no-sync", NULL});
	mg_join_request_add(&request, MG_JOIN_ASKS, "");
	snprintf(socket, sizeof(socket), "@mgreplctl.%d", (int) getpid());
	good = conf_set(&first, "mgrepl.cluster_name", p->cluster_name) &&
		conf_set(&first, "mgrepl.database", "postgres") &&
		conf_set(&first, "mgrepl.sst_method", "basebackup") &&
		(conf_get(&p->node.settings, "mgrepl.key_file") != NULL ||
		 conf_set(&first, "mgrepl.key_file", "none")) &&
		(cli_server_is_debian(&p->node.server) ||
		 (conf_set(&first, "listen_addresses", "") &&
		  conf_set(&first, "unix_socket_directories", socket))) &&
		create_files(p, &initdb) && start_server(p, "postgres", &first) && create_extension(p);
	conf_free(&first);
	return good;
}

/* mgrepl.join() fails in any case.  Its error matters only if the server has got no answer. */
bool
join_server_find_members(join_plan *p, SimpleStringList *addresses)
{
	char		path[CLI_PATH_MAX];
	cli_refusal refusal = {0};
	const char *address;
	size_t		at = 0;

	cli_say("asking %s for the members", p->addresses);
	if (!start_asking_server(p))
		return false;
	cli_capture_errors(&refusal);
	(void) join_session_call(p, "join");
	cli_capture_errors(NULL);
	if (mg_join_request_read(cli_server_path(&p->node.server, MG_JOIN_REQUEST_FILE, path),
							 &request) == MG_OK)
		while ((address = mg_join_request_next(&request, MG_JOIN_ANSWER, &at)) != NULL)
			simple_string_list_append(addresses, address);
	request.len = 0;
	if (addresses->head != NULL)
		return cli_place_clear(&p->place);
	cli_error("found no donor: %s", refusal.error);
	cli_hint("%s", refusal.hint[0] != '\0' ? refusal.hint : "Check --cluster and --cluster-name.");
	return false;
}
