/*
 * cli/main.c - mgreplctl: what one does with an mgrepl cluster outside of SQL.
 * One file per subcommand; exit codes in cli.h, told by --help.
 */
#include "cli/cli.h"

#include <stdlib.h>
#include <string.h>

#include "cli/identity.h"
#include "host/os/build_id.h"
#include "host/os/redact.h"

#define CONNECTION_HELP \
	"  -h, --host=HOST  -p, --port=PORT  -U, --username=USER\n" \
	"  -d, --dbname=DB  connection string, or the name of any replicated database\n" \
	"  -q, --quiet      print only results and errors\n" \
	"Passwords are read by libpq from the password file, PGPASSWORD or the service file.\n"

#define EXIT_HELP \
	"Exit codes: 0 success; 1 failure; 2 usage error; 3 the server, or every donor, is\n" \
	"unreachable; 4 not in the primary component; 5 precondition failed, nothing changed;\n" \
	"6 nodes differ; 7 doctor found problems.\n"

#define NODE_HELP \
	"      --node-address=H:P       address for other nodes (default: listen-address)\n" \
	"      --sql-address=H:P        address of its PostgreSQL server (default: automatic)\n" \
	"      --segment=N --weight=N   network segment and quorum weight of the new node\n"

#define SERVER_HELP \
	"      --server-port=PORT       port of the new server\n" \
	"      --set=NAME=VALUE         any other setting of the new server\n" \
	"      --bindir=DIR             directory of the PostgreSQL programs\n" \
	"      --log=FILE               server log file (default: DIR/server.log)\n" \
	"      --timeout=SECONDS        maximum wait for the start and for SYNCED (default: 300)\n"

#define LOCAL_HELP \
	"  -U, --username=USER          superuser of the server (default: operating system user)\n" \
	"  -q, --quiet                  print only results and errors\n"

typedef struct command
{
	const char *name;
	int			(*run) (int argc, char **argv);
	const char *what;
	const char *help;
} command;

static const command commands[] = {
	{"playground", cli_playground, "starts a trial cluster on this machine",
		"Usage: mgreplctl playground [--nodes=N] [--port=PORT] DIR\n"
		"       mgreplctl playground --stop DIR\n\n"
		"Creates a cluster of N servers (default: 3) in DIR, which must be absent or empty. They\n"
		"run until --stop, which removes them with all their data.\n\n"
		"  -n, --nodes=N    1 to 9\n"
		"  -p, --port=PORT  port of the first server (default: 6451, or the next free one)\n"
		"      --bindir=DIR directory of the PostgreSQL programs\n"
		"  -q, --quiet      print only connection instructions and errors\n"
	EXIT_HELP},
	{"status", cli_status, "shows the state of a node and the members it sees",
		"Usage: mgreplctl status [--json] [--watch[=SECONDS]] [CONNECTION]\n\n"
		"  -j, --json       print the full contents of the views as JSON\n"
		"  -w, --watch[=S]  repeat every S seconds (default: 1) until interrupted\n"
	CONNECTION_HELP EXIT_HELP},
	{"init", cli_init, "creates the first node, or converts a server into it",
		"Usage: mgreplctl init --listen-address=HOST[:PORT] [OPTIONS] [-- OPTIONS OF initdb]\n\n"
		"Configures the server, adds a role and pg_hba.conf entries for state transfers, restarts\n"
		"the server and bootstraps a cluster. Then prints the command for each invited node.\n\n"
		"  -D, --pgdata=DIR             a server's data directory, or an absent or empty one\n"
		"                               (default: PGDATA, else that of the only Debian cluster)\n"
		"      --listen-address=H:P     address for replication traffic (default port: 5701)\n"
		"      --database=NAME          main database, which holds the extension; created if\n"
		"                               necessary (default: the only one, else postgres)\n"
		"      --databases=NAME,...     further databases to replicate (default: *, all of them)\n"
		"      --invite=NAME,...        names of the other nodes (default: node2,node3)\n"
		"      --network=CIDR,...       networks of the other nodes (default: samenet)\n"
		"      --cluster-name=NAME      name of the cluster (default: mgrepl)\n"
		"      --node-name=NAME         name of this node (default: host name)\n"
	NODE_HELP SERVER_HELP LOCAL_HELP EXIT_HELP},
	{"join", cli_join, "creates a new node from a member's data",
		"Usage: mgreplctl join TOKEN [OPTIONS] [-- OPTIONS OF pg_basebackup]\n"
		"       mgreplctl join --token=FILE [OPTIONS]\n"
		"       mgreplctl join --cluster=HOST:PORT,... --pgdata=DIR --listen-address=H:P [OPTIONS]\n\n"
		"TOKEN comes from mgreplctl init or invite, and specifies the members and the node name.\n"
		"The first form also starts the server. The node's keys are written to DIR.key and\n"
		"DIR.peers.\n\n"
		"  -D, --pgdata=DIR             the new data directory: absent or empty (default: PGDATA,\n"
		"                               else that of the only Debian cluster, if it is unused)\n"
		"      --listen-address=H:P     address for replication traffic (default: the one from\n"
		"                               which this machine reaches the cluster)\n"
		"      --token=FILE             read the token from FILE (\"-\": standard input)\n"
		"      --start                  start the server and wait until it is SYNCED\n"
		"      --cluster=H:P,...        addresses of members (gcomm://... is allowed); one of\n"
		"                               them names the donors\n"
		"      --cluster-name=NAME      name of the cluster (default: mgrepl)\n"
		"      --donor=NAME,...         members to try first, in this order\n"
		"      --donor=CONNINFO         connection string of a single donor, without --cluster\n"
		"      --node-name=NAME         mgrepl.node_name of the new node (default: host name)\n"
		"  -T, --tablespace-mapping=OLD=NEW\n"
	NODE_HELP SERVER_HELP CONNECTION_HELP EXIT_HELP},
	{"add-database", cli_add_database, "replicates an existing database, with one node's contents",
		"Usage: mgreplctl add-database [CONNECTION] NAME\n\n"
		"Connect as a superuser to the node whose contents all nodes should get. mgrepl.databases\n"
		"must match NAME. The database must have no sessions, and is unavailable until the command\n"
		"ends. Each node keeps its previous contents in the database NAME_unreplicated. If the\n"
		"command is interrupted, repeat it.\n\n"
		"      --bindir=DIR directory of pg_dump and pg_restore\n"
	CONNECTION_HELP EXIT_HELP},
	{"invite", cli_invite, "creates a token that admits one new node to the cluster",
		"Usage: mgreplctl invite [--arbitrator] [--expires=MINUTES] [CONNECTION] NAME\n\n"
		"Run it once, on any member. It prints a token that admits a new node named NAME. Use\n"
		"SELECT mgrepl.join('TOKEN') on an existing server, or mgreplctl join TOKEN to create\n"
		"one. Anyone who has the token is admitted, so keep it secret until it has been used.\n"
		"Requires membership in mgrepl_admin.\n\n"
		"  -a, --arbitrator invite an arbitrator, which uses mgreplctl keygen --token\n"
		"  -e, --expires=MINUTES\n"
		"                   lifetime of the token (default: 60)\n"
	CONNECTION_HELP EXIT_HELP},
	{"expel", cli_expel, "revokes the keys of a node on all members",
		"Usage: mgreplctl expel [CONNECTION] NAME\n\n"
		"Run it once, on any other member. All members reject the node's keys, regardless of\n"
		"their mgrepl.peers_file, and evict it within seconds. mgreplctl invite admits a node of\n"
		"that name again, with a new key. Requires membership in mgrepl_admin.\n\n"
	CONNECTION_HELP EXIT_HELP},
	{"bootstrap", cli_bootstrap, "makes a node the first member of its cluster",
		"Usage: mgreplctl bootstrap [--force] [CONNECTION]\n\n"
		"Run it on the first node, before the others join. Members that restart find each other\n"
		"automatically.\n\n"
		"      --force      abandon the previous members and any data that only they hold;\n"
		"                   use it when a majority is permanently lost\n"
	CONNECTION_HELP EXIT_HELP},
	{"leave", cli_leave, "takes a node out of its cluster; its server keeps running",
		"Usage: mgreplctl leave [CONNECTION]\n\n"
		"The node no longer counts toward the quorum. To rejoin, run SELECT mgrepl.join().\n\n"
	CONNECTION_HELP EXIT_HELP},
	{"uninstall", cli_uninstall, "removes mgrepl's objects from a former node",
		"Usage: mgreplctl uninstall [CONNECTION]\n\n"
		"Run it as a superuser, after the server has been restarted without mgrepl in\n"
		"shared_preload_libraries. It removes the extension, the capture triggers of all\n"
		"databases and the node's position. The server can rejoin only by state transfer.\n\n"
	CONNECTION_HELP EXIT_HELP},
	{"config", cli_config, "shows or changes the settings of all members",
		"Usage: mgreplctl config [CONNECTION] [show [NAME]]\n"
		"       mgreplctl config [CONNECTION] set NAME VALUE\n"
		"       mgreplctl config [CONNECTION] reset NAME\n\n"
		"Changes postgresql.auto.conf on all members, including those that are down or join later.\n"
		"Prints where the setting is applied, waits for a restart, is overridden or was rejected.\n"
		"Put -- before a negative value.\n\n"
	CONNECTION_HELP EXIT_HELP},
	{"slot", cli_slot, "moves the logical replication slots of a database to a node",
		"Usage: mgreplctl slot [--force] [CONNECTION] move\n\n"
		"Connect to the database on the node that should get its ordinary slots. The former node\n"
		"may be down. Each slot NAME needs a spare, which is a slot named cluster_for_NAME. Stop\n"
		"the consumers first, and clear their stored positions. Transactions can be repeated, but\n"
		"none is skipped. Requires the REPLICATION attribute.\n\n"
		"      --force      abandon the slots that cannot be moved\n"
	CONNECTION_HELP EXIT_HELP},
	{"desync", cli_desync, "exempts a node from flow control, for maintenance",
		"Usage: mgreplctl desync [CONNECTION] {on | off}\n\n"
		"on: the other nodes do not wait for this node when it lags, so VACUUM FULL, REINDEX and\n"
		"CLUSTER can run on it without blocking writers. off: the node catches up and takes part\n"
		"in flow control again.\n\n"
	CONNECTION_HELP EXIT_HELP},
	{"backup", cli_backup, "takes a base backup of a node and records its position (GTID)",
		"Usage: mgreplctl backup --target=DIR [CONNECTION] [-- OPTIONS OF pg_basebackup]\n\n"
		"  -t, --target=DIR backup directory: absent or empty; the position is printed and\n"
		"                   recorded there in mgrepl_backup_label\n"
		"      --bindir=DIR directory of the PostgreSQL programs\n"
	CONNECTION_HELP EXIT_HELP},
	{"restore", cli_restore, "recovers a backup to a point in time, outside the cluster",
		"Usage: mgreplctl restore --backup=DIR --pgdata=DIR\n"
		"           {--archive=DIR | --restore-command=COMMAND} [--mark=NAME | --time=TIME]\n"
		"           [OPTIONS]\n\n"
		"Copies the backup, recovers the copy, and prints its position. The new server runs on\n"
		"port 5499. It neither writes to the archive nor contacts the cluster.\n\n"
		"      --backup=DIR             a base backup in plain format; it is not modified\n"
		"  -D, --pgdata=DIR             the new data directory: absent or empty\n"
		"      --archive=DIR            WAL archive of the node that was backed up\n"
		"      --restore-command=CMD    restore_command for any other kind of archive\n"
		"      --mark=NAME              stop at this mgrepl.mark() (default: end of the archive)\n"
		"      --time=TIME              stop at this time\n"
		"      --source=CONNINFO        first make the node that was backed up archive its WAL;\n"
		"                               needed for a recent mark or time\n"
		"      --listen-address=H:P     mgrepl.listen_address (default: 127.0.0.1:5799)\n"
		"  -T, --tablespace-mapping=OLD=NEW\n"
		"                               where to copy each tablespace of the backup\n"
	SERVER_HELP LOCAL_HELP EXIT_HELP},
	{"new-identity", cli_new_identity, "gives a node its own system identifier and timeline",
		"Usage: mgreplctl new-identity [--pgdata=DIR]\n\n"
		"Run it on a server that was shut down cleanly, or on a base backup before its first start.\n"
		"The change takes effect at the next start. The node then needs a new full backup and new\n"
		"standbys. It keeps its data and its membership.\n\n"
		"  -D, --pgdata=DIR data directory (default: PGDATA, else that of the only Debian cluster)\n"
		"      --bindir=DIR directory of the PostgreSQL programs\n"
		"  -q, --quiet      print only errors\n"
	EXIT_HELP},
	{"keygen", cli_keygen, "generates the secret key of a node and prints its public key",
		"Usage: mgreplctl keygen [--name=NAME] [--arbitrator] [--expires=MINUTES] FILE\n"
		"       mgreplctl keygen --token=TOKENFILE [CONNECTION] FILE\n\n"
		"Writes the secret key to FILE, readable only by its owner, and prints the line to add to\n"
		"mgrepl.peers_file on every node. If FILE exists, its key is kept and the line is printed\n"
		"again. Keep FILE outside the data directory, so that copies of the data do not contain\n"
		"the key.\n\n"
		"  -n, --name=NAME  mgrepl.node_name of the node (default: host name)\n"
		"  -a, --arbitrator generate an arbitrator's key, which permits only voting\n"
		"  -e, --expires=MINUTES\n"
		"                   lifetime of the line (default: unlimited)\n"
		"      --token=TOKENFILE\n"
		"                   token from mgreplctl invite (\"-\": standard input). Registers the key\n"
		"                   with the cluster and prints the complete peers file for this node or\n"
		"                   arbitrator\n"
	CONNECTION_HELP EXIT_HELP},
	{"check", cli_check, "finds and repairs rows that differ between nodes",
		"Usage: mgreplctl check [--repair] [CONNECTION] [TABLE ...]\n\n"
		"Compares the tables on all nodes (default: all replicated tables and all definitions)\n"
		"while writes continue, and lists the rows that differ. The last line names the tables.\n"
		"Every node must be reachable at its mgrepl.sql_address, as the same user, who must be\n"
		"able to read the tables. TABLE is a table in the database of -d, or 'TABLE in DATABASE'.\n\n"
		"      --repair     replace differing rows with those that a majority of the nodes holds,\n"
		"                   then check again; requires a superuser\n"
	CONNECTION_HELP EXIT_HELP},
	{"doctor", cli_doctor, "finds configuration problems and suggests remedies",
		"Usage: mgreplctl doctor [CONNECTION]\n\n"
		"Queries all members through the node that it is connected to, and tests whether their\n"
		"addresses are reachable from here. It also works on a node that has not joined yet.\n"
		"Requires membership in pg_monitor or mgrepl_admin.\n\n"
	CONNECTION_HELP EXIT_HELP},
	{"log", cli_log, "shows the contents of a node's writeset log",
		"Usage: mgreplctl log [--from=SEQNO] [--to=SEQNO] [--table=NAME] [CONNECTION] DIR\n\n"
		"Reads the log files, whether or not the server is running. Prints the seqno, time, node,\n"
		"statements and row counts of each writeset. DIR is the server's data directory or\n"
		"mgrepl.gcache_dir. Run it as the user that runs the server. The names of databases come\n"
		"from the server of DIR or of CONNECTION; without one, their numbers are shown.\n\n"
		"      --from=SEQNO --to=SEQNO  show only this range, inclusive\n"
		"  -T, --table=NAME             show only writesets that change rows of this table\n"
	CONNECTION_HELP EXIT_HELP},
	{"progress", cli_progress_command, "watches the state transfers of a node until they end",
		"Usage: mgreplctl progress [--once] [CONNECTION]\n\n"
		"      --once       print the current state and exit\n"
	CONNECTION_HELP EXIT_HELP},
};

#define N_COMMANDS ((int) (sizeof(commands) / sizeof(commands[0])))

static void
help(void)
{
	printf("mgreplctl manages the nodes of an mgrepl cluster.\n\nUsage: mgreplctl COMMAND [OPTIONS]\n\n");
	for (int i = 0; i < N_COMMANDS; i++)
		printf("  %-12s %s\n", commands[i].name, commands[i].what);
	printf("\nTry \"mgreplctl COMMAND --help\" for more information.\n" EXIT_HELP);
}

static bool
wants_help(int argc, char **argv)
{
	for (int i = 1; i < argc && strcmp(argv[i], "--") != 0; i++)
		if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-?") == 0)
			return true;
	return false;
}

/* A hexadecimal password in a URI looks like a token without its prefix. */
static bool
has_connection_uri(const char *argument)
{
	return strstr(argument, "postgresql://") != NULL || strstr(argument, "postgres://") != NULL;
}

int
main(int argc, char **argv)
{
	/* getopt_long() and child programs would repeat a token in their messages. */
	for (int i = 1; i < argc; i++)
		if (mg_redact_needed(argv[i]) && !has_connection_uri(argv[i]) &&
			!(i == 2 && strcmp(argv[1], "join") == 0 && argv[i][0] != '-'))
		{
			cli_error("command-line argument %d contains an invitation token", i);
			cli_hint("Other users can see command lines. Use --token=FILE, --token=- for standard input, "
					 "or mgreplctl join TOKEN with the token before any option.");
			return CLI_USAGE;
		}
	if (argc < 2)
	{
		help();
		return CLI_USAGE;
	}
	if (strcmp(argv[1], "--help") == 0 || strcmp(argv[1], "-?") == 0)
	{
		help();
		return CLI_DONE;
	}
	if (strcmp(argv[1], "--version") == 0 || strcmp(argv[1], "-V") == 0)
	{
		printf("mgreplctl %s, commit %s\n", MGREPL_VERSION, mg_build_commit);
		return CLI_DONE;
	}
	for (int i = 0; i < N_COMMANDS; i++)
	{
		if (strcmp(argv[1], commands[i].name) != 0)
			continue;
		if (wants_help(argc - 1, argv + 1))
		{
			fputs(commands[i].help, stdout);
			return CLI_DONE;
		}
		return commands[i].run(argc - 1, argv + 1);
	}
	cli_error("unrecognized command \"%s\"", argv[1]);
	cli_hint("Try \"mgreplctl --help\" for a list of commands.");
	return CLI_USAGE;
}
