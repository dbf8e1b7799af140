/*
 * cli/playground.c - a cluster on this machine, to try things out.  It is made by init, invite
 * and join, as on machines of their own.  Each node group is another such cluster, in a
 * subdirectory, and is added by add-group.
 */
#include "cli/command.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/invite.h"
#include "host/os/clock.h"

#define NODES_MAX	9
#define GROUPS_MAX	8
#define PASSWORD_BYTES	12
#define MARK		"this-is-an-mgrepl-playground"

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

/* The directory as one word for a shell; never freed. */
static const char *
shell_word(const place *p)
{
	PQExpBuffer word = createPQExpBuffer();

	appendShellString(word, p->dir);
	return word->data;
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
stop_server(const place *p, int node)
{
	char		path[CLI_PATH_MAX];
	mg_program	program = {.path = path};

	cli_find_program(p->bindir, "pg_ctl", path);
	mg_program_add(&program, "--pgdata=%s/n%d", p->dir, node);
	cli_program_add(&program, (const char *const[]) {"-m", "fast", "-w", "stop", NULL});
	if (run(&program, "stopping the server"))
		return true;
	cli_hint("See \"%s/n%d.log\" for the cause.", p->dir, node);
	return false;
}

/* Begins another command of this program. */
static void
begin_command(mg_program *program, const char *command)
{
	program->path = cli_own_path();
	mg_program_add(program, "%s", command);
}

/* Adds the options that init and join have in common. */
static void
add_node_options(mg_program *program, const place *p, int node)
{
	mg_program_add(program, "--pgdata=%s/n%d", p->dir, node);
	mg_program_add(program, "--log=%s/n%d.log", p->dir, node);
	mg_program_add(program, "--listen-address=127.0.0.1:%d", p->port + NODES_MAX + node - 1);
	mg_program_add(program, "--server-port=%d", p->port + node - 1);
	mg_program_add(program, "--set=unix_socket_directories=\"%s\"", p->dir);
	mg_program_add(program, "--set=listen_addresses=127.0.0.1");
	if (p->bindir != NULL)
		mg_program_add(program, "--bindir=%s", p->bindir);
}

/* ---- the first node ---- */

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

/* Whoever may enter the directory may enter the servers; others need the password. */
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
	mg_program	program = {0};

	if (!make_password(p))
	{
		cli_error("could not write to \"%s\": %s", p->dir, strerror(errno));
		return false;
	}
	begin_command(&program, "init");
	add_node_options(&program, p, 1);
	mg_program_add(&program, "--cluster-name=playground%s%s", p->group[0] ? "-" : "", p->group);
	if (p->group[0] == '\0')
		mg_program_add(&program, "--set=max_prepared_transactions=100");
	cli_program_add(&program, (const char *const[]) {"--node-name=n1", "--username=postgres", "--invite=", "--network=127.0.0.1/32",
		"--set=mgrepl.gcache_size=128MB", "--set=shared_buffers=32MB", "--", "--no-sync", "--locale=C.UTF-8", "--auth-local=trust", NULL});
	mg_program_add(&program, "--pwfile=%s/password", p->dir);
	return run(&program, "init");
}

/* ---- the others ---- */

/* Writes the node's invitation to a file, because other users can see a command line. */
static bool
invite(const place *p, int node, const char *path)
{
	char		name[16];
	char		token[MG_TOKEN_BYTES_MAX];
	PGconn	   *conn = connect_first(p);
	bool		good;

	snprintf(name, sizeof(name), "n%d", node);
	good = conn != NULL && cli_invite_node(conn, name, CLI_INVITE_MINUTES, false, token);
	PQfinish(conn);
	if (!good || cli_write_file(path, token, strlen(token), 0600))
		return good;
	cli_error("could not write file \"%s\": %s", path, strerror(errno));
	return false;
}

static bool
join_another(const place *p, int node)
{
	char		token[CLI_PATH_MAX];
	mg_program	program = {.on_line = pass_on};
	bool		good = invite(p, node, below(p, "token", token));

	begin_command(&program, "join");
	add_node_options(&program, p, node);
	mg_program_add(&program, "--token=%s", token);
	mg_program_add(&program, "--start");
	good = good && run(&program, "joining");
	(void) unlink(token);
	return good;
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
add_group(const place *p, const place *group)
{
	mg_program	program = {.on_line = pass_on};

	begin_command(&program, "add-group");
	mg_program_add(&program, "--dbname=host='%s' port=%d user=postgres dbname=postgres", p->dir, p->port);
	mg_program_add(&program, "--group=host='%s' port=%d user=postgres", group->dir, group->port);
	mg_program_add(&program, "%s", group->group);
	return run(&program, "adding the group");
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
			stopped = stop_server(p, node) && stopped;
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
	const char *word = shell_word(p);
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
	char	   *dir = make_absolute_path(args[0]);

	if (dir == NULL)
		return CLI_FAILED;
	strlcpy(p.dir, dir, sizeof(p.dir));
	free(dir);

	/* The path of a socket has 107 bytes at most. */
	if (strlen(p.dir) > 88)
	{
		cli_error("\"%s\" is too long for a socket path", args[0]);
		cli_hint("Choose a shorter path, for example under /tmp.");
		return CLI_USAGE;
	}

	/* pg_ctl passes the path to a shell in double quotes, and libpq splits a host at commas. */
	if (strpbrk(p.dir, "'\"`$\\,\r\n") != NULL)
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
		cli_hint("runuser -u postgres -- mgreplctl playground %s %s", options, shell_word(&p));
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
