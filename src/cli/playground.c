/*
 * cli/playground.c - a cluster on this machine, to try things out: the first node is
 * made from nothing, the others join it as on machines of their own.  Each node group is
 * another such cluster, in a subdirectory.
 */
#include "cli/command.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "host/os/clock.h"

#define NODES_MAX	9
#define GROUPS_MAX	8
#define PASSWORD_BYTES	12
#define MARK		"this-is-an-mgrepl-playground"
#define LOOK_MS		50
#define WAIT_US		INT64_C(60000000)

typedef struct place
{
	char		dir[CLI_PATH_MAX - 64];	/* absolute */
	const char *bindir;
	int			nodes;
	int			groups;
	char		group[2];		/* the name, if this cluster is a group */
	int			port;			/* of the first server; those of the others follow, then those between nodes */
} place;

static const char *
below(const place *p, const char *name, char path[CLI_PATH_MAX])
{
	snprintf(path, CLI_PATH_MAX, "%s/%s", p->dir, name);
	return path;
}

/* The directory as one word for a shell.  It contains no single quote. */
static const char *
shell_word(const place *p, char word[CLI_PATH_MAX])
{
	const char *plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-";

	if (p->dir[strspn(p->dir, plain)] == '\0')
		return p->dir;
	snprintf(word, CLI_PATH_MAX, "'%s'", p->dir);
	return word;
}

/* Shows what the program says, as it comes. */
static bool
pass_on(void *arg, char *line)
{
	(void) arg;
	cli_say("  %s", line);
	return false;
}

static bool
run(mg_program *program, const char *what)
{
	if (mg_program_run(program) == 0)
		return true;
	if (!cli_interrupted)
		cli_error("%s failed: %s", what, program->said);
	return false;
}

static bool
pg_ctl(const place *p, int node, const char *action)
{
	char		path[CLI_PATH_MAX];
	char		data[CLI_PATH_MAX];
	char		log[CLI_PATH_MAX];
	char		name[16];
	mg_program	program = {.path = path};

	cli_find_program(p->bindir, "pg_ctl", path);
	snprintf(name, sizeof(name), "n%d", node);
	below(p, name, data);
	snprintf(name, sizeof(name), "n%d.log", node);
	below(p, name, log);
	cli_program_add(&program, (const char *const[]) {"-D", data, "-l", log, "-m", "fast", "-w", action, NULL});
	if (run(&program, strcmp(action, "start") == 0 ? "starting the server" : "stopping the server"))
		return true;
	cli_hint("See \"%s\" for the cause.", log);
	return false;
}

/* ---- the first node ---- */

static bool
append_settings(const place *p)
{
	char		path[CLI_PATH_MAX];
	FILE	   *file = fopen(below(p, "n1/postgresql.conf", path), "ae");
	char		members[NODES_MAX * 24] = "";
	bool		good;

	if (file == NULL)
	{
		cli_error("could not write file \"%s\": %s", path, strerror(errno));
		return false;
	}
	for (int node = 1; node <= p->nodes; node++)
		(void) cli_append(members, sizeof(members), "%s127.0.0.1:%d", node > 1 ? "," : "", p->port + NODES_MAX + node - 1);
	fprintf(file,
			"shared_preload_libraries = 'mgrepl'\n"
			"mgrepl.node_name = 'n1'\n"
			"mgrepl.cluster_name = 'playground%s%s'\n"
			"mgrepl.listen_address = '127.0.0.1:%d'\n"
			"mgrepl.cluster_address = 'gcomm://%s'\n"
			"mgrepl.databases = '*'\n"
			"mgrepl.mode = transparent\n"
			"mgrepl.quorum = voters\n"
			"mgrepl.gcache_size = '128MB'\n"
			"port = %d\n"
			"listen_addresses = '127.0.0.1'\n"
			"unix_socket_directories = '\"%s\"'\n"
			"mgrepl.sst_conninfo = 'user=postgres passfile=''%s/pgpass'''\n"
			"max_prepared_transactions = 100\n"
			"shared_buffers = 32MB\n", p->group[0] ? "-" : "", p->group,
			p->port + NODES_MAX, members, p->port, p->dir, p->dir);
	good = ferror(file) == 0;
	return fclose(file) == 0 && good;
}

static bool
random_password(char text[2 * PASSWORD_BYTES + 1])
{
	uint8_t		bytes[PASSWORD_BYTES];

	if (mg_random_bytes(bytes, sizeof(bytes)) != MG_OK)
		return false;
	for (size_t i = 0; i < sizeof(bytes); i++)
		snprintf(text + 2 * i, 3, "%02x", bytes[i]);
	return true;
}

/* Whoever may enter the directory may enter the servers; others need the password, also a node that takes another one's data. */
static bool
make_password(const place *p)
{
	char		text[2 * PASSWORD_BYTES + 1];
	char		line[128];
	char		path[CLI_PATH_MAX];

	if (!random_password(text))
		return false;
	snprintf(line, sizeof(line), "127.0.0.1:*:*:postgres:%s\n", text);
	return cli_write_file(below(p, "pgpass", path), line, strlen(line), 0600) &&
		cli_write_file(below(p, "password", path), text, strlen(text), 0600);
}

static PGconn *
connect_first(const place *p)
{
	char		port[8];
	cli_target	target = {.host = p->dir,.port = port,.user = "postgres",.database = "postgres",.application = "mgreplctl playground"};

	snprintf(port, sizeof(port), "%d", p->port);
	return cli_connect(&target);
}

static bool
make_first(const place *p)
{
	char		path[CLI_PATH_MAX];
	char		data[CLI_PATH_MAX];
	char		password[CLI_PATH_MAX + 16] = "--pwfile=";
	mg_program	program = {.path = path};
	PGconn	   *conn;
	PGresult   *made;
	PGresult   *begun = NULL;
	bool		well;

	if (!make_password(p))
	{
		cli_error("could not write to \"%s\": %s", p->dir, strerror(errno));
		return false;
	}
	cli_find_program(p->bindir, "initdb", path);
	below(p, "n1", data);
	below(p, "password", password + strlen(password));
	cli_program_add(&program, (const char *const[]) {"-D", data, "-U", "postgres", "-N", "-E", "UTF8", "--locale=C.UTF-8",
		"--data-checksums", "--auth-local=trust", "--auth-host=scram-sha-256", password, NULL});
	if (!run(&program, "initdb") || !append_settings(p) || !pg_ctl(p, 1, "start"))
		return false;
	if ((conn = connect_first(p)) == NULL)
		return false;
	made = cli_exec(conn, "CREATE EXTENSION mgrepl");
	if (PQresultStatus(made) != PGRES_COMMAND_OK)
	{
		cli_error("could not create the extension: %s", PQerrorMessage(conn));
		PQclear(made);
		PQfinish(conn);
		return false;
	}
	PQclear(made);

	/* Its process for the network starts a moment after the server. */
	for (int64_t end = mg_clock_monotonic_us() + WAIT_US; begun == NULL && !cli_interrupted;)
	{
		PGresult   *try = cli_exec(conn, "SELECT mgrepl.bootstrap()");

		if (PQresultStatus(try) == PGRES_TUPLES_OK)
			begun = try;
		else
		{
			PQclear(try);
			if (mg_clock_monotonic_us() > end)
			{
				begun = cli_query(conn, "SELECT mgrepl.bootstrap()", 0, NULL);	/* says why not */
				break;
			}
			(void) poll(NULL, 0, LOOK_MS);
		}
	}
	well = begun != NULL;
	PQclear(begun);
	PQfinish(conn);
	return well;
}

/* ---- the others ---- */

static bool
join_another(const place *p, int node)
{
	char		own[CLI_PATH_MAX];
	mg_program	program = {.path = own,.on_line = pass_on};
	ssize_t		n = readlink("/proc/self/exe", own, sizeof(own) - 1);

	own[n > 0 ? n : 0] = '\0';
	mg_program_add(&program, "join");
	mg_program_add(&program, "--pgdata=%s/n%d", p->dir, node);
	mg_program_add(&program, "--log=%s/n%d.log", p->dir, node);
	mg_program_add(&program, "--donor=host='%s' port=%d user=postgres dbname=postgres", p->dir, p->port);
	mg_program_add(&program, "--listen-address=127.0.0.1:%d", p->port + NODES_MAX + node - 1);
	mg_program_add(&program, "--node-name=n%d", node);
	mg_program_add(&program, "--server-port=%d", p->port + node - 1);
	mg_program_add(&program, "--start");
	if (p->bindir != NULL)
		mg_program_add(&program, "--bindir=%s", p->bindir);
	return run(&program, "joining");
}

/* ---- node groups ---- */

static place
group_place(const place *p, int i)
{
	place		group = *p;

	group.group[0] = (char) ('a' + i);
	(void) cli_append(group.dir, sizeof(group.dir), "/%s", group.group);
	return group;
}

static bool
execute(const place *p, const char *sql)
{
	PGconn	   *conn = connect_first(p);
	bool		good = conn != NULL && cli_execute(conn, sql);

	PQfinish(conn);
	return good;
}

static bool
add_group(const place *p, const place *group)
{
	char		password[2 * PASSWORD_BYTES + 1];
	char		sql[CLI_TEXT_MAX];

	if (!random_password(password))
		return false;
	snprintf(sql, sizeof(sql), "CREATE ROLE shards LOGIN PASSWORD '%s'", password);
	if (!execute(group, sql) || !execute(group, "GRANT CREATE ON DATABASE postgres TO shards") ||
		!execute(group, "GRANT EXECUTE ON FUNCTION mgrepl.mark(text) TO shards") ||
		!execute(group, "GRANT CREATE ON SCHEMA public TO shards"))
		return false;
	snprintf(sql, sizeof(sql), "SELECT mgrepl.add_group('%s', 'postgresql://shards:%s", group->group, password);
	for (int i = 0; i < group->nodes; i++)
		(void) cli_append(sql, sizeof(sql), "%c127.0.0.1:%d", i == 0 ? '@' : ',', group->port + i);
	return cli_append(sql, sizeof(sql), "/postgres')") && execute(p, sql);
}

/* ---- all ---- */

static bool
is_playground(const place *p)
{
	char		path[CLI_PATH_MAX];

	return access(below(p, MARK, path), F_OK) == 0;
}

static bool
stop_cluster(const place *p)
{
	bool		stopped = true;

	for (int node = NODES_MAX; node >= 1; node--)
	{
		char		name[32];
		char		path[CLI_PATH_MAX];

		snprintf(name, sizeof(name), "n%d/postmaster.pid", node);
		if (access(below(p, name, path), F_OK) == 0)
			stopped = pg_ctl(p, node, "stop") && stopped;
	}
	return stopped;
}

static bool
remove_all(const place *p)
{
	bool		stopped;

	cli_interrupted = 0;
	stopped = stop_cluster(p);
	for (int i = 0; i < GROUPS_MAX; i++)
	{
		place		group = group_place(p, i);

		stopped = stop_cluster(&group) && stopped;
	}
	return stopped && cli_directory_clear(p->dir, false);
}

/* Are these ports free, on 127.0.0.1? */
static bool
ports_are_free(int port, int n)
{
	for (int i = 0; i < n; i++)
	{
		struct sockaddr_in address = {.sin_family = AF_INET,.sin_port = htons((uint16_t) (port + i)),.sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
		int			fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
		int			on = 1;
		bool		is_free = fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
			bind(fd, (struct sockaddr *) &address, sizeof(address)) == 0;

		if (fd >= 0)
			close(fd);
		if (!is_free)
			return false;
	}
	return true;
}

static int
start_cluster(place *p)
{
	char		path[CLI_PATH_MAX];
	bool		existed;

	if (!cli_directory_is_free(p->dir, &existed))
		return CLI_REFUSED;
	while (p->port < 65000 && !ports_are_free(p->port, 2 * NODES_MAX))
		p->port += 2 * NODES_MAX;
	if ((!existed && mkdir(p->dir, 0700) != 0) || chmod(p->dir, 0700) != 0 || !cli_write_file(below(p, MARK, path), "", 0, 0600))
	{
		cli_error("could not use \"%s\": %s", p->dir, strerror(errno));
		return CLI_REFUSED;
	}
	cli_say("creating the first node");
	if (!make_first(p))
		return CLI_FAILED;
	for (int node = 2; node <= p->nodes; node++)
	{
		cli_say("joining node n%d", node);
		if (!join_another(p, node))
			return CLI_FAILED;
	}
	return CLI_DONE;
}

static int
start(place *p)
{
	char		buffer[CLI_PATH_MAX];
	const char *word = shell_word(p, buffer);
	int			code = start_cluster(p);

	for (int i = 0; i < p->groups && code == CLI_DONE; i++)
	{
		place		group = group_place(p, i);

		cli_say("creating group %s", group.group);
		if (start_cluster(&group) == CLI_DONE && add_group(p, &group))
			cli_say("group %s runs in %s/%s, from port %d", group.group, word, group.group, group.port);
		else
			code = CLI_FAILED;
	}
	if (code == CLI_FAILED)
		cli_hint("The logs are in \"%s\". Remove the playground with mgreplctl playground --stop.", p->dir);
	if (code != CLI_DONE)
		return code;
	cli_say("\n%d nodes are running. Connect to any of them:", p->nodes);
	for (int node = 1; node <= p->nodes; node++)
		printf("  psql -h %s -p %d -U postgres\n", word, p->port + node - 1);
	if (p->groups > 0)
		cli_say("To spread a table over the groups: SELECT mgrepl.shard_table('TABLE', 'COLUMN');");
	cli_say("For programs that connect over TCP, such as mgreplctl check, set the password file:\n  export PGPASSFILE=%s/pgpass", word);
	cli_say("To stop and remove the cluster: mgreplctl playground --stop %s", word);
	return CLI_DONE;
}

static place p = {.nodes = 3,.port = 6451};
static bool stop;

static int
run_playground(cli_target *target, const char *const *args)
{
	char		here[CLI_PATH_MAX];

	/* The path of a socket has 107 bytes at most. */
	if (args[0][0] != '/' && getcwd(here, sizeof(here)) == NULL)
		return CLI_FAILED;
	if (strlen(args[0]) + (args[0][0] != '/' ? strlen(here) + 1 : 0) > 88)
	{
		cli_error("\"%s\" is too long for a socket path", args[0]);
		cli_hint("Choose a shorter path, for example under /tmp.");
		return CLI_USAGE;
	}
	if (args[0][0] == '/')
		snprintf(p.dir, sizeof(p.dir), "%s", args[0]);
	else
		snprintf(p.dir, sizeof(p.dir), "%.88s/%s", here, args[0]);

	/* pg_ctl passes the path to a shell in double quotes, and libpq splits a host at commas. */
	if (strpbrk(p.dir, "'\"`$\\,\n") != NULL)
	{
		cli_error("\"%s\" cannot be used as the directory of a playground", p.dir);
		cli_hint("The path must not contain a quote, backslash, dollar sign, comma or newline.");
		return CLI_USAGE;
	}
	if (geteuid() == 0)
	{
		char		options[64] = "--stop";

		if (!stop && p.groups > 0)
			snprintf(options, sizeof(options), "--nodes=%d --port=%d --groups=%d", p.nodes, p.port, p.groups);
		else if (!stop)
			snprintf(options, sizeof(options), "--nodes=%d --port=%d", p.nodes, p.port);
		cli_error("PostgreSQL cannot run as root");
		cli_hint("runuser -u postgres -- mgreplctl playground %s %s", options, shell_word(&p, here));
		return CLI_USAGE;
	}
	cli_catch_signals();
	if (!stop)
		return start(&p);
	if (!is_playground(&p))
	{
		cli_error("\"%s\" is not a playground directory", p.dir);
		return CLI_REFUSED;
	}
	return remove_all(&p) ? CLI_DONE : CLI_FAILED;
}

const cli_command cli_playground_command = {
	"playground", "starts a trial cluster on this machine",
	"[--nodes=N] [--groups=N] [--port=PORT] DIR\n"
	"--stop DIR",
	"Creates a cluster of N servers (default: 3) in DIR, which must be absent or empty. They run "
	"until --stop, which removes them with all their data.",
	.options = CLI_OPTIONS(
		{"nodes=N", 'n', "1 to 9",.number = &p.nodes,.min = 1,.max = NODES_MAX},
		{"groups=N", 0, "also start 1 to 8 node groups, each with as many nodes",
			.number = &p.groups,.min = 1,.max = GROUPS_MAX},
		{"port=PORT", 'p', "port of the first server (default: 6451, or the next free one)",
			.number = &p.port,.min = 1024,.max = 60000},
		{"stop", 0, "stop the servers and remove them",.flag = &stop},
		{"bindir=DIR", 0, CLI_BINDIR_HELP,.text = &p.bindir},
		{.include = cli_quiet_options}),
	.argument = "one directory",.keeps_root = true,.run = run_playground
};
