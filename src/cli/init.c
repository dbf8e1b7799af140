/*
 * cli/init.c - creates the first node of a cluster, or converts an existing server into it.
 *
 * A new server is created and started first, so that both cases take the same path: inspect the
 * running server, add the role, restart with the new settings, and bootstrap.  Every step can be
 * repeated, so the command can be run again after a failure.  If the server cannot serve with the
 * new settings, it gets the previous ones back.  After any other failure it serves outside a
 * cluster, and its clients are spared a second restart.
 *
 * A stopped server is first checked by its files, because to start a copy of a live server can
 * damage that server's archive or cluster.  After a later refusal, the start is undone.
 */
#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "cli/access.h"
#include "cli/certificate.h"
#include "cli/checksums.h"
#include "cli/invite.h"
#include "cli/setup.h"
#include "cli/supervisor.h"
#include "cli/tls.h"
#include "core/address.h"
#include "core/text.h"
#include "host/os/clock.h"

/* CREATE EXTENSION blocks writers while it waits for a lock, so each wait is limited. */
#define LOCK_TIMEOUT		"2s"
#define LOCK_PAUSE_MS		2000

typedef struct plan
{
	cli_setup	node;
	cli_target	target;
	const char *cluster_name;
	char		database[MG_NAME_BYTES_MAX];
	const char *networks;
	char		invite[CLI_TEXT_MAX];	/* names, separated by commas */
	const char *const *more;	/* arguments of initdb, up to a NULL */
	bool		skips_checksums;	/* the restart does not enable them */
} plan;

/* ---- options ---- */

/* Cut the next name off a list; NULL at its end. */
static char *
next_name(char **list)
{
	char	   *name;

	while ((name = strsep(list, ",")) != NULL)
	{
		name += mg_text_indent(name);
		name[mg_text_trimmed_length(name)] = '\0';
		if (name[0] != '\0')
			break;
	}
	return name;
}

static bool
check_invited(const plan *p)
{
	char		copy[sizeof(p->invite)];
	char	   *list = memcpy(copy, p->invite, sizeof(copy));

	for (const char *name; (name = next_name(&list)) != NULL;)
	{
		if (!cli_setup_check_name("invite", name))
			return false;
		if (strcmp(name, p->node.name) == 0)
		{
			cli_error("--invite: \"%s\" is the name of this node", name);
			return false;
		}
	}
	return true;
}

/* ---- a stopped server ---- */

static bool
has_file(const cli_server *server, const char *name)
{
	char		path[CLI_PATH_MAX];

	return access(cli_server_path(server, name, path), F_OK) == 0;
}

/* Does the file contain the name of a node's replication origin?  See check_server(). */
static bool
names_origin(const char *path)
{
	static const char pattern[] = "mgrepl_########-####-####-####-############";
	FILE	   *file = fopen(path, "re");
	size_t		n = 0;
	int			c;

	if (file == NULL)
		return false;
	while (pattern[n] != '\0' && (c = getc(file)) != EOF)
	{
		if (pattern[n] == '#' ? isxdigit(c) != 0 : c == pattern[n])
			n++;
		else
			n = c == pattern[0] ? 1 : 0;
	}
	fclose(file);
	return pattern[n] == '\0';
}

/* pg_replication_origin is one of the shared catalogs, whose files are named by numbers. */
static bool
has_origin(const cli_server *server)
{
	char		path[CLI_PATH_MAX];
	DIR		   *dir = opendir(cli_server_path(server, "global", path));
	bool		found = false;

	if (dir == NULL)
		return false;			/* the server will not start */
	for (const struct dirent *entry; !found && (entry = readdir(dir)) != NULL;)
		found = isdigit((unsigned char) entry->d_name[0]) &&
			snprintf(path, sizeof(path), "%s/global/%s", server->pgdata,
					 entry->d_name) < (int) sizeof(path) && names_origin(path);
	closedir(dir);
	return found;
}

static bool
check_files(const cli_server *server)
{
	if (has_origin(server))
	{
		cli_error("this server already belongs to a cluster");
		cli_hint("To add a node, run mgreplctl invite NAME on a member. If mgrepl was removed from "
				 "this server, start it and repeat this command.");
	}
	else if (has_file(server, "standby.signal"))
	{
		cli_error("the server is a standby");
		cli_hint("Run init on the primary.");
	}
	else if (has_file(server, "backup_label") || has_file(server, "recovery.signal"))
	{
		cli_error("\"%s\" is a base backup that has not been recovered", server->pgdata);
		cli_hint("Make sure that it does not write to the original's WAL archive. Then start it "
				 "and repeat this command.");
	}
	else
		return true;
	return false;
}

/* ---- before the restart ---- */

static bool
create_server(plan *p)
{
	const cli_server *server = &p->node.server;
	char		path[CLI_PATH_MAX];
	mg_program	program = {.path = path};

	cli_say("creating a server in \"%s\"", server->pgdata);
	cli_find_program(server->bindir, "initdb", path);
	cli_program_add(&program, (const char *const[]) {"--encoding=UTF8", "--data-checksums",
					"--auth-local=peer", "--auth-host=scram-sha-256", "--no-instructions", NULL});
	if (p->target.user != NULL)
		mg_program_add(&program, "--username=%s", p->target.user);
	cli_program_add(&program, p->more);
	mg_program_add(&program, "--pgdata=%s", server->pgdata);
	cli_program_keep_locale(&program);
	if (mg_program_run(&program) == 0)
		return true;
	(void) mg_program_last_line(&program);
	cli_error("initdb failed: %s", program.said);
	return false;
}

/* A server that is not running may need the new port or socket directory to start at all. */
static bool
start_first(plan *p)
{
	static const char *const names[] = {"port", "unix_socket_directories", "listen_addresses"};
	conf		first = {.n = 0};
	bool		good = true;

	for (size_t i = 0; good && i < sizeof(names) / sizeof(names[0]); i++)
		if (conf_get(&p->node.settings, names[i]) != NULL)
			good = conf_set(&first, names[i], conf_get(&p->node.settings, names[i]));
	good = good && conf_write(p->node.server.pgdata, &first) && cli_server_start(&p->node.server);
	conf_free(&first);
	return good;
}

static PGconn *
connect_to(const plan *p, const char *database)
{
	cli_target	target = p->target;
	char	   *conninfo = mg_conninfo((const char *const[]) {"dbname", database, NULL});
	PGconn	   *conn;

	target.conninfo = conninfo;
	conn = cli_server_connect(&p->node.server, &target);
	free(conninfo);
	if (conn == NULL || cli_execute(conn, "SET search_path = pg_catalog"))
		return conn;
	PQfinish(conn);
	return NULL;
}

static bool
show(PGconn *conn, const char *name, char to[CLI_TEXT_MAX])
{
	return cli_value(conn, "SELECT coalesce(current_setting($1, true), '')", name, to,
					 CLI_TEXT_MAX);
}

/*
 * A node's position is a replication origin named after its cluster.  Unlike mgrepl.gtid(), that is
 * visible as soon as the server has started, in any database, and without the library.
 */
static bool
check_server(PGconn *conn)
{
	PGresult   *rows;

	rows = cli_query(conn,
					 "SELECT problem, hint FROM (VALUES"
					 " (current_setting('is_superuser') = 'off', 'init requires a superuser',"
					 "  'Specify one with --username.'),"
					 " (pg_is_in_recovery(), 'the server is a standby',"
					 "  'Run init on the primary.'),"
					 " (EXISTS (SELECT FROM pg_replication_origin"
					 "          WHERE roname ~ '^mgrepl_[0-9a-f-]{36}$'),"
					 "  'this server already belongs to a cluster',"
					 "  'To add a node, run mgreplctl invite NAME.'),"
					 " (NOT EXISTS (SELECT FROM pg_available_extensions WHERE name = 'mgrepl'),"
					 "  'mgrepl is not installed for this server',"
					 "  'Install the extension for this version of PostgreSQL.'),"
					 " (EXISTS (SELECT FROM pg_prepared_xacts),"
					 "  'the server has prepared transactions',"
					 "  'Finish those in pg_prepared_xacts, and repeat this command.')"
					 ") v (applies, problem, hint) WHERE applies", 0, NULL);
	return cli_no_problem(rows);
}

/* A server that has loaded mgrepl, as after a failed run, may hold the port itself. */
static bool
check_listen_address(const plan *p, PGconn *conn)
{
	char		current[CLI_TEXT_MAX];

	return show(conn, "mgrepl.listen_address", current) &&
		cli_setup_try_address(&p->node, current[0] != '\0');
}

/* By default, the configured database, else the only one that users have created. */
static bool
choose_database(plan *p, PGconn *conn)
{
	const char *further = conf_get(&p->node.settings, "mgrepl.databases");

	if (p->database[0] != '\0')
		return true;
	if (cli_value(conn,
				  "SELECT CASE WHEN count(DISTINCT chosen) = 1 THEN min(chosen)"
				  " WHEN $1 = '*' THEN 'postgres' END FROM (SELECT) one"
				  " LEFT JOIN pg_settings s"
				  " ON s.name = 'mgrepl.database' AND s.source <> 'default'"
				  " LEFT JOIN pg_database d ON NOT d.datistemplate AND d.datname <> 'postgres',"
				  " coalesce(s.setting, d.datname, 'postgres') chosen",
				  further, p->database, sizeof(p->database)))
		return true;
	cli_error("the server has several databases, and not all of them are to be replicated");
	cli_hint("Choose the main database with --database=NAME.");
	return false;
}

/* By default, the configured ones, else all. */
static bool
choose_further_databases(plan *p, PGconn *conn)
{
	char		value[CLI_TEXT_MAX];

	return show(conn, "mgrepl.databases", value) &&
		cli_setup_default(&p->node, "mgrepl.databases", value[0] != '\0' ? value : "*");
}

static bool
create_database(const plan *p, PGconn *conn)
{
	char		sql[CLI_TEXT_MAX];

	return cli_value(conn, "SELECT CASE WHEN EXISTS (SELECT FROM pg_database WHERE datname = $1)"
					 " THEN '' ELSE format('CREATE DATABASE %I', $1) END", p->database, sql,
					 sizeof(sql)) &&
		(sql[0] == '\0' || cli_execute(conn, sql));
}

/* mgrepl comes first in the list, because pgaudit must be loaded after it. */
static bool
preload_library(cli_setup *node, PGconn *conn)
{
	const char *given = conf_get(&node->settings, "shared_preload_libraries");
	char		list[CLI_TEXT_MAX];

	return cli_value(conn, "SELECT CASE WHEN l ~ '\\mmgrepl\\M' THEN l"
					 " ELSE concat_ws(', ', 'mgrepl', nullif(trim(l), '')) END"
					 " FROM coalesce(nullif($1, ','),"
					 " current_setting('shared_preload_libraries')) l",
					 given != NULL ? given : ",", list, sizeof(list)) &&
		conf_set(&node->settings, "shared_preload_libraries", list);
}

static bool
collect_settings(plan *p, PGconn *conn)
{
	cli_setup  *node = &p->node;
	char		value[CLI_TEXT_MAX];

	snprintf(value, sizeof(value), MG_GCOMM_SCHEME "%s", cli_setup_address(node));
	return cli_setup_default(node, "mgrepl.cluster_address", value) &&
		preload_library(node, conn) && cli_setup_identity(node) &&
		conf_set(&node->settings, "mgrepl.database", p->database) &&
		(p->cluster_name == NULL ||
		 conf_set(&node->settings, "mgrepl.cluster_name", p->cluster_name)) &&
		cli_setup_default(node, "mgrepl.mode", "transparent") &&
		cli_setup_default(node, "mgrepl.quorum", "voters") &&
		show(conn, "listen_addresses", value) && cli_setup_listen(node, value, false) &&
		show(conn, "wal_level", value) &&
		(strcmp(value, "minimal") != 0 || cli_setup_default(node, "wal_level", "replica")) &&
		show(conn, "max_wal_senders", value) &&
		(strtol(value, NULL, 10) >= 2 || cli_setup_default(node, "max_wal_senders", "10"));
}

/* The server generates a key by itself, but not on a loopback address.  Invitations need one. */
static bool
create_key(const cli_server *server)
{
	char		path[CLI_PATH_MAX];
	uint8_t		secret[MG_KEY_BYTES];
	uint8_t		key[MG_KEY_BYTES];
	int			code = cli_secret_of(cli_server_path(server, MG_OWN_KEY_FILE, path), secret, key);

	explicit_bzero(secret, sizeof(secret));
	return code == CLI_DONE;
}

/* Transfers require TLS, unless the server was built without it or --set decides otherwise. */
static bool
set_up_transfers(plan *p, PGconn *conn)
{
	cli_setup  *node = &p->node;
	char		library[CLI_TEXT_MAX];
	bool		tls;

	if (!show(conn, "ssl_library", library))
		return false;
	tls = library[0] != '\0' && !cli_certificate_is_declined(node);
	if (!cli_setup_default(node, "mgrepl.sst_conninfo",
						   tls ? ACCESS_CONNINFO " " TLS_BOUND_OPTIONS : ACCESS_CONNINFO))
		return false;
	if (!tls)
		cli_error("warning: state transfers are not encrypted, because %s",
				  library[0] != '\0' ? "ssl is off" : "this PostgreSQL was built without TLS");
	else if (!cli_tls_is_required(conf_get(&node->settings, "mgrepl.sst_conninfo")))
	{
		cli_error("warning: the specified mgrepl.sst_conninfo permits unencrypted state transfers");
		tls = false;
	}
	return (!tls || cli_certificate_for_server(node, conn)) &&
		cli_access_create(&node->server, conn, p->networks, tls);
}

static int
prepare(plan *p)
{
	const cli_server *server = &p->node.server;
	char		hba_file[CLI_TEXT_MAX];
	PGconn	   *conn = connect_to(p, "postgres");
	bool		good;

	if (conn == NULL)
		return CLI_NO_SERVER;
	if (!check_server(conn) || !check_listen_address(p, conn) ||
		!choose_further_databases(p, conn) || !choose_database(p, conn) ||
		!collect_settings(p, conn))
	{
		PQfinish(conn);
		return CLI_REFUSED;
	}
	p->skips_checksums = p->skips_checksums || !cli_checksums_suit_init(conn);
	good = create_database(p, conn);
	PQfinish(conn);
	conn = good ? connect_to(p, p->database) : NULL;
	good = conn != NULL && set_up_transfers(p, conn) &&
		show(conn, "hba_file", hba_file) && cli_access_install(server, hba_file) &&
		create_key(server);
	PQfinish(conn);
	return good ? CLI_DONE : CLI_FAILED;
}

static bool
restore_settings(const cli_server *server, const char *previous)
{
	char		path[CLI_PATH_MAX];

	cli_server_path(server, CONF_AUTO_FILE, path);
	if (cli_write_file(path, previous, strlen(previous), 0600))
		return true;
	cli_error("could not restore file \"%s\": %s", path, strerror(errno));
	return false;
}

/* If that fails, the server is stopped again, and has its previous settings. */
static int
start_and_prepare(plan *p)
{
	cli_server *server = &p->node.server;
	char		path[CLI_PATH_MAX];
	char	   *previous = cli_read_file(cli_server_path(server, CONF_AUTO_FILE, path));
	int			code;

	if (previous == NULL)
		return CLI_FAILED;
	code = start_first(p) ? prepare(p) : CLI_FAILED;
	if (code != CLI_DONE)
	{
		cli_interrupted = 0;
		if (cli_server_is_running(server) && !cli_server_stop(server))
			code = CLI_FAILED;
		if (!restore_settings(server, previous))
			code = CLI_FAILED;
	}
	free(previous);
	return code;
}

static int
convert_server(plan *p)
{
	const cli_server *server = &p->node.server;

	cli_say("converting the server in \"%s\"", server->pgdata);
	if (cli_server_is_running(server))
		return cli_supervisor_check_stop(server, cli_server_pid(server)) ? prepare(p) : CLI_REFUSED;
	return check_files(server) ? start_and_prepare(p) : CLI_REFUSED;
}

static int
create_and_prepare(plan *p)
{
	const char *pgdata = p->node.server.pgdata;
	bool		existed;
	int			code;

	if (!cli_directory_is_free(pgdata, &existed))
		return CLI_REFUSED;
	p->skips_checksums = true;	/* the options of initdb decide */
	code = create_server(p) ? start_and_prepare(p) : CLI_FAILED;
	return code == CLI_REFUSED && !cli_directory_clear(pgdata, existed) ? CLI_FAILED : code;
}

/* ---- the restart ---- */

/* Restarts the server with `previous` as its postgresql.auto.conf, also after an interruption. */
static void
undo_restart(cli_server *server, const char *previous)
{
	cli_interrupted = 0;
	if (cli_server_is_running(server) && !cli_server_stop(server) && cli_server_is_running(server))
		return;
	server->was_stopped = true;
	if (restore_settings(server, previous) && cli_server_start(server))
		cli_hint("The server is running with its previous settings.");
}

static bool
restart(plan *p, const char *previous)
{
	cli_server *server = &p->node.server;
	bool		stopped = cli_server_stop(server);

	if (stopped && conf_write(server->pgdata, &p->node.settings) &&
		(p->skips_checksums || cli_checksums_enable(server) || !cli_interrupted) &&
		cli_server_start(server))
		return true;

	/* A shutdown continues after an interruption or a timeout. */
	if (stopped || cli_interrupted || !cli_server_is_ready(server))
		undo_restart(server, previous);
	return false;
}

/* ---- after the restart ---- */

static bool
print_join_commands(plan *p, PGconn *conn)
{
	char	   *list = p->invite;

	for (const char *name; (name = next_name(&list)) != NULL;)
		if (!cli_print_join_command(conn, name, NULL))
			return false;
	return true;
}

/* Names the writers that have been open for longer than one attempt to lock their tables. */
static void
report_blockers(PGconn *conn)
{
	PGresult   *rows = cli_query(conn,
		"SELECT DISTINCT CASE WHEN l.pid IS NULL THEN 'a prepared transaction'"
		" ELSE format('the transaction of pid %s, user %I', l.pid, coalesce(usename, '')) END"
		" FROM pg_locks l LEFT JOIN pg_stat_activity a USING (pid) WHERE locktype = 'relation'"
		" AND granted AND mode NOT IN ('AccessShareLock', 'RowShareLock')"
		" AND database = (SELECT oid FROM pg_database WHERE datname = current_database())"
		" AND (l.pid IS NULL OR xact_start < now() - interval '" LOCK_TIMEOUT "') LIMIT 5",
		0, NULL);

	for (int i = 0; i < PQntuples(rows); i++)
		cli_say("waiting for %s", PQgetvalue(rows, i, 0));
	if (PQntuples(rows) == 0)
		cli_say("waiting for a moment to lock all tables");
	PQclear(rows);
}

static bool
has_state(const PGresult *result, const char *sqlstate)
{
	const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);

	return state != NULL && strcmp(state, sqlstate) == 0;
}

/* Returns the result of the last attempt.  An attempt ends at a lock timeout or a deadlock. */
static PGresult *
create_extension(PGconn *conn, int timeout_s)
{
	int64_t		end = mg_clock_monotonic_us() + timeout_s * INT64_C(1000000);

	for (;;)
	{
		PGresult   *result = cli_exec(conn, "SET LOCAL lock_timeout = '" LOCK_TIMEOUT "';"
									  " CREATE EXTENSION IF NOT EXISTS mgrepl");

		if (!has_state(result, "55P03") && !has_state(result, "40P01"))
			return result;
		report_blockers(conn);
		if (!mg_wait(-1, 0, LOCK_PAUSE_MS) || mg_clock_monotonic_us() > end)
			return result;
		PQclear(result);
	}
}

static bool
bootstrap(plan *p, PGconn *conn)
{
	char		further[CLI_TEXT_MAX];

	if (cli_interrupted || !cli_execute(conn, "SELECT mgrepl.bootstrap()") ||
		!show(conn, "mgrepl.databases", further))
		return false;
	cli_say("database \"%s\" is replicated%s%s", p->database,
			further[0] != '\0' ? ", and so are further databases: " : "",
			strcmp(further, "*") == 0 ? "all" : further);
	return true;
}

/* `previous` is the content of postgresql.auto.conf before the restart. */
static bool
form_cluster(plan *p, const char *previous)
{
	cli_server *server = &p->node.server;
	PGconn	   *conn = connect_to(p, p->database);
	PGresult   *created = conn != NULL ? create_extension(conn, server->timeout_s) : NULL;

	/* While the provider cannot start, all statements on tables fail with this code. */
	bool		serves = conn != NULL && !has_state(created, "57P03");
	bool		good = conn != NULL && (created = cli_check_result(conn, created)) != NULL &&
		bootstrap(p, conn);

	if (!good && serves)
		cli_hint("The server is running, but not in a cluster. Correct the cause and repeat "
				 "this command.");
	good = good && cli_server_wait_synced(server, conn, p->node.name) &&
		print_join_commands(p, conn);
	PQclear(created);
	PQfinish(conn);
	if (!serves)
		undo_restart(server, previous);
	return good;
}

static int
restart_as_node(plan *p)
{
	char		path[CLI_PATH_MAX];
	char	   *previous = cli_read_file(cli_server_path(&p->node.server, CONF_AUTO_FILE, path));
	bool		good = previous != NULL && !cli_interrupted && restart(p, previous) &&
		form_cluster(p, previous);

	if (cli_interrupted)
		cli_error("interrupted");
	free(previous);
	return good ? CLI_DONE : CLI_FAILED;
}

static plan p = {.networks = "samenet"};
static const char *database_option = "";
static const char *invite_option = "node2,node3";

static int
run_init(cli_target *target, const char *const *args)
{
	cli_server *server = &p.node.server;
	int			code;

	cli_setup_init(&p.node);
	p.target = (cli_target) {.user = target->user,.application = target->application};
	p.more = args;
	snprintf(p.database, sizeof(p.database), "%s", database_option);
	snprintf(p.invite, sizeof(p.invite), "%s", invite_option);
	if (p.node.listen_address[0] == '\0')
	{
		cli_error("init needs --listen-address=HOST[:PORT], the address on which this node "
				  "listens for other nodes");
		return cli_usage();
	}
	if (!cli_setup_check_address(&p.node) || !check_invited(&p) ||
		!cli_access_check_networks(p.networks))
		return cli_usage();
	if (!cli_server_locate(server, p.node.pgdata))
		return CLI_USAGE;
	cli_catch_signals();
	code = cli_server_exists(server) ? convert_server(&p) : create_and_prepare(&p);
	return code == CLI_DONE ? restart_as_node(&p) : code;
}

const cli_command cli_init_command = {
	"init", "creates the first node, or converts a server into it",
	"--listen-address=HOST[:PORT] [OPTIONS] [-- OPTIONS OF initdb]",
	"Configures the server, adds a role and pg_hba.conf entries for state transfers, restarts "
	"the server and bootstraps a cluster. Then prints the command for each invited node.",
	.options = CLI_OPTIONS(
		{"pgdata=DIR", 'D', "a server's data directory, or an absent or empty one (default: "
			"PGDATA, else that of the only Debian cluster)",.text = &cli_setup_given.pgdata},
		{"listen-address=H:P", 0, "address for replication traffic (default port: 5701)",
			.take = cli_setup_take_address},
		{"database=NAME", 0, "main database, which holds the extension; created if necessary "
			"(default: the only one, else postgres)",
			.text = &database_option,.take = cli_setup_check_name},
		{"databases=NAME,...", 0, "further databases to replicate (default: *, all of them)",
			.take = cli_setup_take_setting},
		{"invite=NAME,...", 0, "names of the other nodes (default: node2,node3)",
			.text = &invite_option},
		{"network=CIDR,...", 0, "networks of the other nodes (default: samenet)",
			.text = &p.networks},
		{"cluster-name=NAME", 0, "name of the cluster (default: mgrepl)",
			.text = &p.cluster_name,.take = cli_setup_check_name},
		{"keep-checksums-off", 0, "do not enable data checksums in an existing server",
			.flag = &p.skips_checksums},
		{.include = cli_member_options},
		{.include = cli_server_options},
		{.include = cli_local_options}),
	.passes_to = "initdb",.run = run_init
};
