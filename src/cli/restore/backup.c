/*
 * cli/restore/backup.c - a base backup with its position recorded.
 *
 * pg_basebackup does the work.  Beside what it makes lies mgrepl_backup_label:
 * the position when it began, as the server tells it (everything up to there is
 * in the backup), and the one when it ended (nothing behind it is).  A server
 * that starts from the backup knows its exact position from its own WAL, and
 * joins with what it lacks from the members' logs as far as they reach back.
 *
 * A query node can neither reach the machines of its groups nor log in there with
 * enough privileges, so the command only prints how to back them up.
 */
#include "cli/command.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/restore/sharding.h"

#define MARK_TIMEOUT "10s"
#define NOTICE_POLLS 30
#define NOTICE_POLL_US 100000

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

/* Completes the label, and stores and prints it.  `parts` has the lines of sharding.h. */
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
	{
		cli_error("could not write file \"%s\": %s", path, strerror(errno));
		cli_hint("The backup of this node is otherwise complete.");
	}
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

static int
backup(PGconn *conn, const char *directory, const char *bindir, const char *const *more)
{
	char		label[CLI_TEXT_MAX] = "";
	mg_program	program = {0};
	cli_sharding sharding;
	char	   *parts;
	bool		existed;
	bool		good;

	if (!cli_directory_is_free(directory, &existed) || !read_label(conn, label, sizeof(label)) ||
		!check_volumes(conn))
		return CLI_REFUSED;
	parts = cli_sharding_survey(conn);
	cli_say("backup of %s:%s into \"%s\"", PQhost(conn), PQport(conn), directory);
	mg_program_add(&program, "--checkpoint=fast");
	cli_program_add(&program, more);
	if (!cli_copy_run(conn, &program, directory, bindir, "mgrepl backup"))
	{
		bool		there;

		/* pg_basebackup clears up behind itself, unless it was killed. */
		if (cli_interrupted || !cli_directory_is_free(directory, &there))
			(void) cli_directory_clear(directory, existed);
		free(parts);
		return CLI_FAILED;
	}
	good = write_label(conn, directory, label, sizeof(label), parts) &&
		cli_sharding_parse(parts, &sharding);
	free(parts);
	if (!good)
		return CLI_FAILED;
	cli_sharding_explain_backup(&sharding, directory);
	if (sharding.has_shards && sharding.n_groups == 0)
		request_checkpoint(conn);
	wait_for_chain(conn);
	return CLI_DONE;
}

static const char *directory;
static const char *bindir;

static int
run_backup(cli_target *target, const char *const *args)
{
	PGconn	   *conn;
	int			code;

	if (directory == NULL || directory[0] == '\0')
	{
		cli_error("backup needs --target=DIR, a new or empty directory");
		return cli_usage();
	}
	conn = cli_connect(target);
	if (conn == NULL)
		return CLI_NO_SERVER;
	cli_catch_signals();
	code = backup(conn, directory, bindir, args);
	PQfinish(conn);
	return code;
}

const cli_command cli_backup_command = {
	"backup", "takes a base backup of a node and records its position (GTID)",
	"--target=DIR [CONNECTION] [-- OPTIONS OF pg_basebackup]",
	"The backup of a query node has no rows of sharded tables. The command warns of that, and "
	"prints the command that backs up each node group.",
	.options = CLI_OPTIONS(
		{"target=DIR", 't', "backup directory: absent or empty; the position is printed and "
			"recorded there in mgrepl_backup_label",.text = &directory},
		{"bindir=DIR", 'b', CLI_BINDIR_HELP,.text = &bindir},
		{.include = cli_connection_options}),
	.passes_to = "pg_basebackup",.run = run_backup
};
