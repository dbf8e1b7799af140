/*
 * cli/restore/archive.c - see archive.h.
 *
 * pg_switch_wal() alone is not enough.  The node may not have applied a mark that was set on
 * another one.  Recovery to a time stops only at a later commit record, which an idle node lacks.
 */
#include "cli/restore/archive.h"

#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "cli/restore/wal_scan.h"
#include "host/os/clock.h"

#define POLL_MS		100
#define VALUE_BYTES	64

/* Members that were added before 1.4 share an identifier and a timeline, but not a name. */
static const char *const problems_sql =
	"SELECT problem, hint FROM (VALUES"
	" (1, $1::bigint <> (pg_control_system()).system_identifier OR"
	"  substring($3 FROM '(?n)^NODE: (.*)') <>"
	"  substring(mgrepl.backup_label() FROM '(?n)^NODE: (.*)'),"
	"  '--source is not the node that was backed up',"
	"  'Each node writes its own WAL. Connect directly to that node, or omit --source.'),"
	" (2, substring($2 FROM '[(]file (.{8})') <> left(pg_walfile_name(pg_current_wal_lsn()), 8),"
	"  'the node has started a new timeline since the backup',"
	"  'Use a later backup. For a target before the node was rebuilt or restored, omit --source.')"
	") p (n, found, problem, hint) WHERE found ORDER BY n";

/* In every version, pg_control begins with the identifier. */
int64_t
cli_archive_identifier(const char *directory)
{
	char		path[CLI_PATH_MAX];
	int64_t		identifier = 0;
	FILE	   *file;

	snprintf(path, sizeof(path), "%s/global/pg_control", directory);
	file = fopen(path, "re");
	if (file == NULL)
		return 0;
	if (fread(&identifier, sizeof(identifier), 1, file) != 1)
		identifier = 0;
	fclose(file);
	return identifier;
}

static char *
read_label(const char *backup, const char *name)
{
	char		path[CLI_PATH_MAX];

	snprintf(path, sizeof(path), "%s/%s", backup, name);
	return cli_read_file(path);
}

bool
cli_archive_read_label(const char *backup, cli_backup_label *to)
{
	char	   *label = read_label(backup, "backup_label");
	uint32_t	start[2] = {0};
	uint32_t	checkpoint[2] = {0};
	bool		good = label != NULL &&
		sscanf(label, "START WAL LOCATION: %" SCNx32 "/%" SCNx32 " (file %24[0-9A-F])"
			   " CHECKPOINT LOCATION: %" SCNx32 "/%" SCNx32, &start[0], &start[1], to->first.text,
			   &checkpoint[0], &checkpoint[1]) == 5 &&
		strlen(to->first.text) == CLI_WAL_NAME_LENGTH;

	to->start = (uint64_t) start[0] << 32 | start[1];
	to->checkpoint = (uint64_t) checkpoint[0] << 32 | checkpoint[1];
	to->is_from_standby = good && strstr(label, "\nBACKUP FROM: standby") != NULL;
	if (label != NULL && !good)
		cli_error("\"%s/backup_label\" does not say where the backup's WAL begins", backup);
	free(label);
	return good;
}

PGresult *
cli_archive_problems(PGconn *conn, const char *backup)
{
	char		identifier[VALUE_BYTES];
	char	   *label = read_label(backup, "backup_label");
	char	   *own_label = read_label(backup, "mgrepl_backup_label");
	const char *values[] = {identifier, label, own_label};
	PGresult   *problems = NULL;

	snprintf(identifier, sizeof(identifier), "%" PRId64, cli_archive_identifier(backup));
	if (label != NULL && own_label != NULL)
		problems = cli_query(conn, problems_sql, 3, values);
	free(label);
	free(own_label);
	return problems;
}

/* A node that has lost its cluster cannot catch up, but its WAL is needed all the more. */
static bool
catch_up(PGconn *conn, int timeout_s)
{
	char		state[VALUE_BYTES];
	char		timeout[VALUE_BYTES];

	if (!cli_value(conn, "SELECT value FROM mgrepl.status WHERE name = 'node_state'", NULL,
				   state, sizeof(state)))
		return false;
	if (strcmp(state, "SYNCED") != 0 && strcmp(state, "DONOR") != 0)
	{
		cli_say("the node is %s, so its WAL may lack the cluster's latest commits", state);
		return true;
	}
	snprintf(timeout, sizeof(timeout), "SET LOCAL statement_timeout = '%ds'", timeout_s);
	if (cli_execute(conn, "BEGIN") && cli_execute(conn, timeout) &&
		cli_execute(conn, "SET LOCAL mgrepl.sync_wait = on") &&
		cli_execute(conn, "SELECT FROM pg_class LIMIT 1") && cli_execute(conn, "COMMIT"))
		return true;
	cli_rollback(conn);
	cli_error("the node did not catch up with its cluster");
	cli_hint("Check the node with mgreplctl status, or raise --timeout.");
	return false;
}

static bool
wait_for_archiver(PGconn *conn, const char *last, int timeout_s)
{
	const char *sql = "SELECT coalesce(min(left(name, 24)), '') FROM pg_ls_archive_statusdir()"
		" WHERE name ~ '^[0-9A-F]{24}[.]ready$' AND left(name, 24) COLLATE \"C\" <= $1";
	int64_t		end = mg_clock_monotonic_us() + (int64_t) timeout_s * 1000000;
	char		pending[VALUE_BYTES];

	cli_say("waiting for the node to archive WAL file %s", last);
	while (cli_value(conn, sql, last, pending, sizeof(pending)))
	{
		if (pending[0] == '\0')
			return true;
		if (cli_interrupted)
			break;
		if (mg_clock_monotonic_us() > end)
		{
			cli_error("the node did not archive WAL file %s within %d s", pending, timeout_s);
			cli_hint("Check pg_stat_archiver and the node's server log, or raise --timeout.");
			break;
		}
		(void) poll(NULL, 0, POLL_MS);
	}
	return false;
}

/* May a program such as pg_receivewal fill this archive? */
static bool
is_streamed(const cli_restore *p, PGconn *conn)
{
	const char *sql = "SELECT 1 FROM pg_stat_replication WHERE current_setting('archive_mode') ="
		" 'off' OR $1::boolean AND application_name ~ 'receive_?wal' LIMIT 1";
	char		found[2];

	return cli_value(conn, sql, p->wal.archive != NULL ? "true" : "false", found, sizeof(found));
}

/*
 * A tool such as Barman serves a file only some time after it has received it.  That is worth a
 * wait if the last file is needed, and if the command works.
 */
static bool
may_be_served_later(cli_restore *p)
{
	cli_backup_label label;

	return p->wal.archive == NULL &&
		(p->source != NULL || (!p->has_target && !p->accepts_earlier_end)) &&
		cli_archive_read_label(p->backup, &label) &&
		cli_wal_read(&p->wal, label.first)->archived == CLI_WAL_READ;
}

/* Such programs tell the node late or never that they have a file, so this reads the archive. */
static bool
wait_for_receiver(cli_restore *p, cli_wal_name last, int timeout_s)
{
	int64_t		end = mg_clock_monotonic_us() + (int64_t) timeout_s * 1000000;

	for (;;)
	{
		cli_wal_scan scan = {.source = &p->wal};
		cli_wal_state state;

		cli_wal_forget(&p->wal);
		state = cli_wal_scan_file(&scan, last);
		if (state == CLI_WAL_READ || state == CLI_WAL_FAILED)
			return state == CLI_WAL_READ;
		if (mg_clock_monotonic_us() > end)
			break;
		(void) poll(NULL, 0, POLL_MS);
	}
	cli_error("the archive did not receive WAL file %s within %d s", last.text, timeout_s);
	cli_hint("Check the program that receives the node's WAL, or raise --timeout.");
	return false;
}

bool
cli_archive_current_wal(cli_restore *p, PGconn *conn)
{
	int			timeout_s = p->node.server.timeout_s;
	cli_wal_name last;

	if (!catch_up(conn, timeout_s) || !cli_execute(conn, "SELECT pg_current_xact_id()") ||
		!cli_value(conn, "SELECT pg_walfile_name(pg_switch_wal() - 1)", NULL, last.text,
				   sizeof(last.text)) ||
		!wait_for_archiver(conn, last.text, timeout_s) ||
		((is_streamed(p, conn) || may_be_served_later(p)) &&
		 !wait_for_receiver(p, last, timeout_s)))
		return false;
	p->source_end = last;
	if (strcmp(last.text, p->archive_end.text) > 0)
		p->archive_end = last;
	return true;
}

int
cli_archive_connect(const char *conninfo, const char *backup, PGconn **conn)
{
	cli_target	target = {.conninfo = conninfo,.database = "postgres",
		.application = "mgreplctl restore"};

	*conn = cli_connect(&target);
	if (*conn == NULL)
		return CLI_NO_SERVER;
	if (cli_no_problem(cli_archive_problems(*conn, backup)))
		return CLI_DONE;
	PQfinish(*conn);
	*conn = NULL;
	return CLI_REFUSED;
}
