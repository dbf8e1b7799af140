/*
 * cli/init/init.c - creates the first node of a cluster, or converts an existing server into it.
 *
 * A new server is created and started first, so that both cases take the same path: inspect the
 * running server, restart with the new settings, and call mgrepl.bootstrap().  Every step can be
 * repeated, so the command can be run again after a failure.  If the server cannot serve with the
 * new settings, it gets the previous ones back.  After any other failure it serves outside a
 * cluster, and its clients are spared a second restart.
 *
 * A stopped server is first checked by its files, because to start a copy of a live server can
 * damage that server's archive or cluster.  After a later refusal, the start is undone.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/checksums.h"
#include "cli/init/bootstrap.h"
#include "cli/init/dry_run.h"
#include "cli/init/obstacles.h"
#include "cli/invite.h"
#include "cli/supervisor.h"

/* ---- before the restart ---- */

static bool
create_server(init_plan *p)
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
start_first(init_plan *p)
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

static bool
create_database(const init_plan *p, PGconn *conn)
{
	char		sql[CLI_TEXT_MAX];

	return cli_value(conn, "SELECT CASE WHEN EXISTS (SELECT FROM pg_database WHERE datname = $1)"
					 " THEN '' ELSE format('CREATE DATABASE %I', $1) END", p->database, sql,
					 sizeof(sql)) &&
		(sql[0] == '\0' || cli_execute(conn, sql));
}

/* The server generates a key by itself, but on a loopback address only for its first invitation. */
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

/* Completes the plan, and checks it.  A dry run prints it in spite of obstacles. */
static bool
examine(init_plan *p, PGconn *conn)
{
	return init_check_server(conn) && init_plan_complete(p, conn) &&
		(!p->is_dry_run || init_print_changes(p, conn)) && init_check_plan(p, conn);
}

static int
prepare(init_plan *p)
{
	PGconn	   *conn = init_connect(p, "postgres", false);
	bool		good;

	if (conn == NULL)
		return CLI_NO_SERVER;
	good = examine(p, conn);
	if (!good || p->is_dry_run)
	{
		PQfinish(conn);
		return good ? CLI_DONE : CLI_REFUSED;
	}
	good = create_database(p, conn) && create_key(&p->node.server);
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
start_and_prepare(init_plan *p)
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
		bool		was_interrupted = cli_interrupted;

		cli_interrupted = 0;
		if (cli_server_is_running(server) && !cli_server_stop(server))
			code = CLI_FAILED;
		if (!restore_settings(server, previous))
			code = CLI_FAILED;
		cli_interrupted |= was_interrupted;
	}
	free(previous);
	return code;
}

static int
convert_server(init_plan *p)
{
	const cli_server *server = &p->node.server;

	cli_say("%s the server in \"%s\"", p->is_dry_run ? "examining" : "converting", server->pgdata);
	if (cli_server_is_running(server))
		return cli_supervisor_check_stop(server, cli_server_pid(server)) ? prepare(p) : CLI_REFUSED;
	if (!init_check_stopped_server(server))
		return CLI_REFUSED;
	if (!p->is_dry_run)
		return start_and_prepare(p);
	cli_error("cannot examine the databases, because the server is not running");
	cli_hint("Start it, and repeat this command. A dry run starts no server.");
	return CLI_NO_SERVER;
}

static int
create_and_prepare(init_plan *p)
{
	const char *pgdata = p->node.server.pgdata;
	bool		existed;
	int			code;

	if (!cli_directory_is_free(pgdata, &existed))
		return CLI_REFUSED;
	if (p->is_dry_run)
	{
		if (!init_plan_add_own_settings(p))
			return CLI_REFUSED;
		init_print_creation(p);
		return cli_setup_try_address(&p->node, false) ? CLI_DONE : CLI_REFUSED;
	}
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
restart(init_plan *p, const char *previous)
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

static int
restart_as_node(init_plan *p)
{
	char		path[CLI_PATH_MAX];
	char	   *previous = cli_read_file(cli_server_path(&p->node.server, CONF_AUTO_FILE, path));
	init_outcome outcome;

	if (previous == NULL || cli_interrupted || !restart(p, previous))
	{
		free(previous);
		return CLI_FAILED;
	}
	outcome = init_bootstrap(p);
	if (outcome == INIT_NOT_SERVING)
		undo_restart(&p->node.server, previous);
	free(previous);
	return outcome == INIT_DONE ? CLI_DONE : CLI_FAILED;
}

/* ---- the command ---- */

static int
execute(init_plan *p)
{
	const cli_server *server = &p->node.server;
	PGconn	   *unfinished = cli_server_is_running(server) ? init_find_unfinished(p) : NULL;
	int			code;

	if (unfinished == NULL)
	{
		code = cli_server_exists(server) ? convert_server(p) : create_and_prepare(p);
		return code == CLI_DONE && !p->is_dry_run ? restart_as_node(p) : code;
	}
	cli_say("an earlier run has created the cluster; only the invitations remain");
	code = p->is_dry_run || init_finish(p, unfinished) ? CLI_DONE : CLI_FAILED;
	PQfinish(unfinished);
	return code;
}

static bool
check_invited(const char *name, void *own_name)
{
	if (!cli_setup_check_name("invite", name))
		return false;
	if (strcmp(name, own_name) != 0)
		return true;
	cli_error("--invite: \"%s\" is the name of this node", name);
	return false;
}

static init_plan p = {.networks = "samenet",.invite = "node2,node3"};
static const char *database_option = "";

static int
run_init(cli_target *target, const char *const *args)
{
	cli_server *server = &p.node.server;
	int			code;

	cli_setup_init(&p.node);
	p.target = (cli_target) {.user = target->user,.application = target->application};
	p.more = args;
	snprintf(p.database, sizeof(p.database), "%s", database_option);
	if (p.node.listen_address[0] == '\0')
	{
		cli_error("init needs --listen-address=HOST[:PORT], the address on which this node "
				  "listens for other nodes");
		return cli_usage();
	}
	if (!cli_setup_check_address(&p.node) ||
		!init_plan_each_invited(&p, check_invited, p.node.name) ||
		!cli_check_networks(p.networks))
		return cli_usage();
	if (!cli_server_locate(server, p.node.pgdata) || !init_plan_add_http_settings(&p))
		return CLI_USAGE;
	init_plan_note_options(&p);
	cli_catch_signals();
	code = execute(&p);
	if (code != CLI_DONE && cli_interrupted)
		cli_error("interrupted");
	else if (code == CLI_DONE && p.is_dry_run)
		cli_say("no obstacle was found, and nothing was changed");
	return code;
}

const cli_command cli_init_command = {
	"init", "creates the first node, or converts a server into it",
	"--listen-address=HOST[:PORT] [OPTIONS] [-- OPTIONS OF initdb]",
	"Configures and restarts the server, and calls mgrepl.bootstrap(), which adds a role and "
	"pg_hba.conf entries for state transfers. Then prints the command and the token for each "
	"invited node.",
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
			.text = &p.invite},
		{"network=CIDR,...", 0, "networks of the other nodes (default: samenet)",
			.text = &p.networks},
		{"http-port=PORT", 0, "serve health checks and metrics on this port of each node's "
			"address, without authentication",.number = &p.http_port,.min = 1,.max = 65535},
		{"cluster-name=NAME", 0, "name of the cluster (default: mgrepl)",
			.text = &p.cluster_name,.take = cli_setup_check_name},
		{"keep-checksums-off", 0, "do not enable data checksums in an existing server",
			.flag = &p.skips_checksums},
		{"dry-run", 0, "print the changes and any obstacles, and change nothing",
			.flag = &p.is_dry_run},
		{.include = cli_member_options},
		{.include = cli_server_options},
		{.include = cli_local_options}),
	.passes_to = "initdb",.run = run_init
};
