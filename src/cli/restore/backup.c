/*
 * cli/restore/backup.c - a base backup with its position recorded.
 *
 * pg_basebackup does the work.  Beside what it makes lies mgrepl_backup_label:
 * the position when it began, as the server tells it (everything up to there is
 * in the backup), and the one when it ended (nothing behind it is).  A server
 * that starts from the backup knows its exact position from its own WAL, and
 * joins with what it lacks from the members' logs as far as they reach back.
 *
 * The server has recorded a backup before pg_basebackup has checked and flushed it.  So
 * its label tells the server to wait for a confirmation (pg/backup/last_backup.h).
 *
 * A query node can neither reach the machines of its groups nor log in there with
 * enough privileges, so the command only prints how to back them up.
 */
#include "cli/command.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/restore/sharding.h"
#include "cli/restore/tablespaces.h"
#include "host/os/clock.h"
#include "sst/backup_name.h"

#define MARK_TIMEOUT "10s"
#define NOTICE_POLLS 30
#define NOTICE_POLL_US 100000

static const char *target_option;
static const char *bindir;
static bool groups_are_backed_up;

static bool
read_label(PGconn *conn, char *label, size_t cap)
{
	char		state[64] = "";

	if (!cli_value(conn, "SELECT value FROM mgrepl.status WHERE name = 'node_state'", NULL,
				   state, sizeof(state)))
		return false;
	if (strcmp(state, "SYNCED") != 0 && strcmp(state, "DONOR") != 0)
	{
		cli_error("the node is %s: its data may be older than the cluster's, or inconsistent",
				  state);
		cli_hint("Back up a node that is SYNCED. mgreplctl status lists the members.");
		return false;
	}
	if (cli_value(conn, "SELECT mgrepl.backup_label()", NULL, label, cap))
		return true;
	cli_error("the server did not report a position for the backup");
	return false;
}

/* pg_basebackup silently omits a tablespace whose directory is missing. */
static bool
check_volumes(PGconn *conn)
{
	const char *sql = "SELECT 'the volume of a tablespace is unavailable on this node',"
		" 'Mount it, or back up another node. mgreplctl doctor names the tablespace.'"
		" FROM mgrepl.status WHERE name = 'conditions' AND value ~ 'volume_unavailable'";

	return cli_no_problem(cli_query(conn, sql, 0, NULL));
}

/* Completes the label, and stores and prints it.  `parts` has its further lines. */
static bool
write_label(PGconn *conn, const char *directory, char *label, size_t cap, const char *parts)
{
	char		path[CLI_PATH_MAX];
	char		gtid[256];
	char	   *text;
	bool		good;

	/* The server may have gone since; then the backup is none the worse. */
	if (PQstatus(conn) == CONNECTION_OK &&
		cli_value(conn, "SELECT mgrepl.gtid()", NULL, gtid, sizeof(gtid)))
		(void) cli_append(label, cap, "END GTID: %s\n", gtid);
	text = psprintf("%s%s", label, parts);
	good = snprintf(path, sizeof(path), "%s/" CLI_LABEL_FILE, directory) < (int) sizeof(path) &&
		cli_write_file(path, text, strlen(text), 0600);
	if (good)
		fputs(text, stdout);
	else
		cli_error("could not write file \"%s\": %s", path, strerror(errno));
	free(text);
	return good;
}

/* Waits briefly until the node has noticed the backup, so that a following doctor agrees. */
static void
wait_for_chain(PGconn *conn)
{
	const char *sql = "SELECT 1 FROM mgrepl.status WHERE name = 'conditions'"
		" AND value ~ 'backup_needed'";
	char		found[2];

	for (int i = 0; i < NOTICE_POLLS && PQstatus(conn) == CONNECTION_OK; i++)
		if (!cli_value(conn, sql, NULL, found, sizeof(found)) || cli_interrupted ||
			usleep(NOTICE_POLL_US) != 0)
			return;
}

/*
 * A restore needs a global checkpoint after the backup, but an idle installation takes none.  A
 * mark in a group counts as a write, and stops no commit.
 */
static void
request_checkpoint(PGconn *conn)
{
	PGresult   *result;

	PQclear(cli_exec(conn, "SET statement_timeout = '" MARK_TIMEOUT "'"));
	result = cli_exec(conn, "SELECT mgrepl.mark('mgrepl_backup')");
	if (PQresultStatus(result) != PGRES_TUPLES_OK)
		cli_say("The backup can be restored with the other clusters only after the next write.");
	PQclear(result);
}

/* A database that could not be checked may have groups too. */
static bool
check_groups(const cli_sharding *sharding)
{
	if (groups_are_backed_up || (sharding->n_groups == 0 && sharding->unchecked == NULL))
		return true;
	if (sharding->n_groups > 0)
	{
		cli_error("a backup of this query node would have no rows of sharded tables");
		cli_hint("Back up each node group too, and add --groups-backed-up.");
		cli_sharding_print_backups(sharding, target_option);
	}
	else
	{
		cli_error("cannot show that database \"%s\" has no sharded tables", sharding->unchecked);
		cli_hint("Allow this role to connect to it. If it has no node groups, or if they are "
				 "backed up too, add --groups-backed-up.");
	}
	return false;
}

/* Returns the value of pg_basebackup's --label among these options, or "". */
static const char *
find_own_label(const char *const *options)
{
	const char *label = "";

	for (; *options != NULL; options++)
		if ((strcmp(*options, "-l") == 0 || strcmp(*options, "--label") == 0) && options[1] != NULL)
			label = *++options;
		else if (strncmp(*options, "--label=", strlen("--label=")) == 0)
			label = *options + strlen("--label=");
		else if (strncmp(*options, "-l", strlen("-l")) == 0)
			label = *options + strlen("-l");
	return label;
}

/* Sets the name by which the backup is confirmed.  The SQL objects of 1.7 cannot do that. */
static void
choose_name(PGconn *conn, char name[MG_BACKUP_NAME_BYTES])
{
	char		found[2];

	name[0] = '\0';
	if (cli_value(conn, "SELECT 1 WHERE pg_catalog.to_regproc('mgrepl.confirm_backup') IS NOT NULL",
				  NULL, found, sizeof(found)))
		snprintf(name, MG_BACKUP_NAME_BYTES, MG_BACKUP_NAME_PREFIX "%016" PRIx64 "%08x",
				 (uint64_t) mg_clock_monotonic_us(), (unsigned) PQbackendPID(conn));
}

/* Fills the directory, and writes its label.  `parts` has the lines of sharding.h. */
static bool
copy_node(PGconn *conn, const char *directory, const char *const *more, char *label,
		  const char *parts)
{
	char		name[MG_BACKUP_NAME_BYTES];
	const char *own_label = find_own_label(more);
	mg_program	program = {0};
	PGresult   *tablespaces;
	char	   *places = NULL;
	char	   *lines = NULL;
	bool		good;

	choose_name(conn, name);
	mg_program_add(&program, "--checkpoint=fast");
	cli_program_add(&program, more);
	if (name[0] != '\0')
		mg_program_add(&program, "--label=%s%s%s", name, own_label[0] != '\0' ? " " : "",
					   own_label);
	tablespaces = cli_tablespaces_map(conn, directory, &program);
	good = tablespaces != NULL &&
		cli_copy_run(conn, &program, directory, bindir, "mgrepl backup") &&
		(places = cli_tablespaces_gather(conn, tablespaces, directory)) != NULL &&
		write_label(conn, directory, label, CLI_TEXT_MAX, lines = psprintf("%s%s", places, parts));
	if (good && name[0] != '\0')
	{
		PGresult   *result = cli_query(conn, "SELECT mgrepl.confirm_backup($1)", 1,
									   (const char *const[]) {name});

		if (result == NULL)
			cli_error("warning: the backup is complete, but the node's chain does not count it");
		PQclear(result);
	}
	PQclear(tablespaces);
	free(places);
	free(lines);
	return good;
}

static int
backup(PGconn *conn, const char *directory, const char *const *more)
{
	char		label[CLI_TEXT_MAX] = "";
	cli_sharding sharding;
	char	   *parts;
	bool		existed;
	int			code = CLI_REFUSED;

	if (!cli_directory_is_free(directory, &existed) || !read_label(conn, label, sizeof(label)) ||
		!check_volumes(conn))
		return CLI_REFUSED;
	parts = cli_sharding_survey(conn);
	if (cli_sharding_parse(parts, &sharding) && check_groups(&sharding))
	{
		cli_say("backup of %s:%s into \"%s\"", PQhost(conn), PQport(conn), target_option);
		code = copy_node(conn, directory, more, label, parts) ? CLI_DONE : CLI_FAILED;
	}
	free(parts);

	/* pg_basebackup keeps its files if it is killed, or if a checksum is wrong. */
	if (code == CLI_FAILED && cli_directory_clear(directory, existed))
		cli_hint("The incomplete backup is removed.");
	if (code != CLI_DONE)
		return code;
	cli_sharding_print_backups(&sharding, target_option);
	if (sharding.has_shards)
		cli_say("This cluster is a node group. Back up its query cluster and the other groups "
				"too.");
	if (sharding.has_shards && sharding.n_groups == 0)
		request_checkpoint(conn);
	wait_for_chain(conn);
	return CLI_DONE;
}

static int
run_backup(cli_target *target, const char *const *args)
{
	PGconn	   *conn;
	char	   *directory;
	int			code;

	if (target_option == NULL || target_option[0] == '\0')
	{
		cli_error("backup needs --target=DIR, a new or empty directory");
		return cli_usage();
	}
	conn = cli_connect(target);
	if (conn == NULL)
		return CLI_NO_SERVER;
	cli_catch_signals();
	directory = make_absolute_path(target_option);
	code = directory != NULL ? backup(conn, directory, args) : CLI_FAILED;
	free(directory);
	PQfinish(conn);
	return code;
}

const cli_command cli_backup_command = {
	"backup", "takes a base backup of a node and records its position (GTID)",
	"--target=DIR [--groups-backed-up] [CONNECTION] [-- OPTIONS OF pg_basebackup]",
	"The backup contains the node's tablespaces. That of a query node has no rows of sharded "
	"tables, so it requires --groups-backed-up. The command prints how to back up each node group.",
	.options = CLI_OPTIONS(
		{"target=DIR", 't', "backup directory: absent or empty; the position is printed and "
			"recorded there in mgrepl_backup_label",.text = &target_option},
		{"groups-backed-up", 0, "on a query node: its node groups get their own backups",
			.flag = &groups_are_backed_up},
		{"bindir=DIR", 'b', CLI_BINDIR_HELP,.text = &bindir},
		{.include = cli_connection_options}),
	.passes_to = "pg_basebackup",.run = run_backup
};
