/*
 * cli/server.c - see server.h.
 *
 * The state of the server is read from postmaster.pid, as pg_ctl does.
 */
#include "cli/server.h"

#include <errno.h>
#include <glob.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/supervisor.h"
#include "cli/waits.h"
#include "host/os/clock.h"

#define POLL_MS			50
#define SECOND_US		INT64_C(1000000)
#define SEGMENT_DIGITS	16			/* of a WAL file's name, after the timeline */
#define RESTART_GAP_MS	500			/* a restart in place briefly has no postmaster.pid */
#define LOG_TAIL_BYTES	8192

enum
{
	PID_LINE_PID = 1,
	PID_LINE_PORT = 4,
	PID_LINE_SOCKET = 5,
	PID_LINE_ADDRESS = 6,
	PID_LINE_STATUS = 8
};

/* ---- location ---- */

typedef struct search
{
	cli_server *server;
	bool		any;			/* no directory was specified */
	int			found;
} search;

/* A line of pg_lsclusters has the version, name, port, status, owner, data directory and log. */
static bool
on_cluster(void *arg, char *line)
{
	search	   *s = arg;
	cli_server *server = s->server;
	char	   *field[6];
	char	   *rest = NULL;

	for (int i = 0; i < 6; i++)
	{
		field[i] = strtok_r(i == 0 ? line : NULL, " ", &rest);
		if (field[i] == NULL)
			return true;
	}
	if (field[5][0] != '/' || strlen(field[5]) >= sizeof(server->pgdata) ||
		(!s->any && !cli_is_same_directory(field[5], server->pgdata)))
		return true;
	s->found++;
	snprintf(server->pgdata, sizeof(server->pgdata), "%s", field[5]);
	snprintf(server->debian.version, sizeof(server->debian.version), "%s", field[0]);
	snprintf(server->debian.name, sizeof(server->debian.name), "%s", field[1]);
	snprintf(server->debian.port, sizeof(server->debian.port), "%s", field[2]);
	return true;
}

static bool
set_directory(cli_server *server, const char *pgdata)
{
	char	   *absolute = make_absolute_path(pgdata);
	bool		good = absolute != NULL &&
		cli_append(server->pgdata, sizeof(server->pgdata), "%s", absolute);

	if (!good)
		cli_error("could not convert \"%s\" to an absolute path", pgdata);
	free(absolute);
	return good;
}

static bool
check_owner(const cli_server *server)
{
	struct stat st;

	if (!cli_was_root() && access(server->pgdata, X_OK) != 0 && errno == EACCES)
	{
		cli_error("could not access directory \"%s\": %s", server->pgdata, strerror(errno));
		cli_hint("Run this command with sudo, or as the user that runs the server.");
		return false;
	}
	if (!cli_was_root() || stat(server->pgdata, &st) != 0 || st.st_uid == geteuid())
		return true;
	cli_error("\"%s\" does not belong to user \"" CLI_SERVER_USER "\"", server->pgdata);
	cli_hint("Change its owner, or run this command as the server's user instead of root.");
	return false;
}

bool
cli_server_locate(cli_server *server, const char *pgdata)
{
	search		s = {.server = server};
	mg_program	program = {.path = "pg_lsclusters",.on_line = on_cluster,.arg = &s};

	if (!cli_root_leave())
		return false;
	if (pgdata == NULL)
		pgdata = getenv("PGDATA");
	s.any = pgdata == NULL || pgdata[0] == '\0';
	if (!s.any && !set_directory(server, pgdata))
		return false;
	mg_program_add(&program, "--no-header");
	(void) mg_program_run(&program);	/* absent on other distributions */
	if (s.any && s.found != 1)
	{
		cli_error(s.found == 0 ? "no data directory was specified" :
				  "this machine has several PostgreSQL clusters");
		cli_hint("Specify the data directory with --pgdata=DIR.");
		return false;
	}
	if (s.found > 0 && server->bindir == NULL)
	{
		snprintf(server->debian.bindir, sizeof(server->debian.bindir),
				 "/usr/lib/postgresql/%s/bin", server->debian.version);
		server->bindir = server->debian.bindir;
	}
	cli_supervisor_find(server, cli_server_pid(server));
	return check_owner(server);
}

const char *
cli_server_path(const cli_server *server, const char *name, char to[CLI_PATH_MAX])
{
	snprintf(to, CLI_PATH_MAX, "%s/%s", server->pgdata, name);
	return to;
}

/* ---- state ---- */

static bool
read_pid_file(const cli_server *server, int wanted, char to[CLI_PATH_MAX])
{
	FILE	   *file = fopen(cli_server_path(server, "postmaster.pid", to), "re");
	bool		good = file != NULL;

	for (int i = 1; good && i <= wanted; i++)
		good = fgets(to, CLI_PATH_MAX, file) != NULL;
	if (file != NULL)
		fclose(file);
	to[good ? strcspn(to, "\n") : 0] = '\0';
	return to[0] != '\0';
}

bool
cli_server_has_file(const cli_server *server, const char *name)
{
	char		path[CLI_PATH_MAX];

	return access(cli_server_path(server, name, path), F_OK) == 0;
}

bool
cli_server_exists(const cli_server *server)
{
	return cli_server_has_file(server, "PG_VERSION");
}

pid_t
cli_server_pid(const cli_server *server)
{
	char		line[CLI_PATH_MAX];
	long		pid = read_pid_file(server, PID_LINE_PID, line) ? strtol(line, NULL, 10) : 0;

	return pid > 0 && pid != getpid() && kill((pid_t) pid, 0) == 0 ? (pid_t) pid : 0;
}

bool
cli_server_is_running(const cli_server *server)
{
	return cli_server_pid(server) > 0;
}

bool
cli_server_is_ready(const cli_server *server)
{
	char		line[CLI_PATH_MAX];

	return read_pid_file(server, PID_LINE_STATUS, line) && strncmp(line, "ready", 5) == 0;
}

/* ---- recovery ---- */

static struct
{
	cli_progress progress;
	int64_t		looked_us;
	int64_t		moved_us;
	char		segment[SEGMENT_DIGITS + 1];	/* being replayed; "": none was seen */
	glob_t		files;			/* the WAL files when the first one was seen */
}			recovery;

/* A recovering server admits no sessions, but the title of its startup process names the file. */
static bool
find_segment(const cli_server *server, char segment[SEGMENT_DIGITS + 1])
{
	glob_t		processes = {0};
	bool		found = false;

	(void) glob("/proc/[0-9]*/cwd", GLOB_NOSORT, NULL, &processes);
	for (size_t i = 0; !found && i < processes.gl_pathc; i++)
	{
		const char *cwd = processes.gl_pathv[i];
		char		text[CLI_PATH_MAX];
		const char *title;
		FILE	   *file;

		snprintf(text, sizeof(text), "%.*scmdline", (int) (strlen(cwd) - strlen("cwd")), cwd);
		file = cli_is_same_directory(cwd, server->pgdata) ? fopen(text, "re") : NULL;
		if (file == NULL)
			continue;
		title = fgets(text, sizeof(text), file) != NULL ? strstr(text, " startup ") : NULL;
		found = title != NULL && sscanf(title, "%*[a-z ]%*8[0-9A-F]%16[0-9A-F]", segment) == 1;
		fclose(file);
	}
	globfree(&processes);
	return found;
}

static bool
watch_recovery(void *arg)
{
	const cli_server *server = arg;
	cli_progress *progress = &recovery.progress;
	char		segment[SEGMENT_DIGITS + 1];
	char		pattern[CLI_PATH_MAX];
	uint64_t	left = 0;

	if (mg_clock_monotonic_us() < recovery.looked_us + SECOND_US / 2)
		return true;
	recovery.looked_us = mg_clock_monotonic_us();
	if (find_segment(server, segment) && strcmp(segment, recovery.segment) != 0)
	{
		snprintf(pattern, sizeof(pattern), "%s/%s????????????????????????",
				 server->archive ? server->archive : server->pgdata,
				 server->archive ? "" : "pg_wal/");
		if (recovery.segment[0] == '\0')
			(void) glob(pattern, GLOB_NOSORT, NULL, &recovery.files);
		memcpy(recovery.segment, segment, sizeof(segment));
		recovery.moved_us = recovery.looked_us;
	}
	for (size_t i = 0; i < recovery.files.gl_pathc; i++)
		left += strcmp(strchr(recovery.files.gl_pathv[i], 0) - SEGMENT_DIGITS,
					   recovery.segment) >= 0;

	/* With none left, the WAL comes from elsewhere and its amount is unknown. */
	if (left == 0 || left > progress->total)
		progress->total = left;
	if (recovery.segment[0] != '\0')
		cli_progress_show(progress, progress->total - left, progress->total);
	return true;
}

static bool
timed_out(const cli_server *server, int64_t started_us, int64_t moved_us)
{
	return mg_clock_monotonic_us() - (server->timeout_is_firm ? started_us : moved_us) >
		server->timeout_s * SECOND_US;
}

bool
cli_server_wait_ready(const cli_server *server, bool with_timeout)
{
	while (!cli_interrupted && cli_server_is_running(server) && !cli_server_is_ready(server) &&
		   watch_recovery((void *) server) &&
		   !(with_timeout && timed_out(server, recovery.progress.started_us, recovery.moved_us)))
		(void) poll(NULL, 0, POLL_MS);
	cli_erase_bar();
	return cli_server_is_running(server) && cli_server_is_ready(server);
}

/* ---- start and stop ---- */

/* A copy of the server that this command has started last */
static cli_server last_started;

static const char *
log_path(const cli_server *server, char to[CLI_PATH_MAX])
{
	return server->log != NULL ? server->log : cli_server_path(server, CLI_SERVER_LOG, to);
}

void
cli_server_show_errors(const cli_server *server)
{
	char		buffer[CLI_PATH_MAX];
	char		line[CLI_PATH_MAX];
	const char *path = log_path(server, buffer);
	FILE	   *file;

	if (cli_supervisor_uses_unit(server))
	{
		cli_hint("See \"journalctl -u %s\" and the server's log for details.", server->unit.name);
		return;
	}
	file = fopen(path, "re");
	if (file == NULL)
		return;
	if (fseek(file, -LOG_TAIL_BYTES, SEEK_END) != 0)
		rewind(file);
	while (fgets(line, sizeof(line), file) != NULL)
		if (strstr(line, "FATAL:") != NULL || strstr(line, "PANIC:") != NULL ||
			strstr(line, "mgrepl-sst-dump:") != NULL)
			cli_error("%.*s", (int) strcspn(line, "\n"), line);
	fclose(file);
	cli_hint("See \"%s\" for details.", path);
}

/* Unlike pg_ctl, systemctl has no timeout. */
static bool
watch_unit(void *server)
{
	return watch_recovery(server) &&
		!timed_out(server, recovery.progress.started_us, recovery.moved_us);
}

/* Waits as pg_ctl does.  Debian's unit waits only for a minute, and Type=simple does not wait. */
static bool
wait_for_unit(const cli_server *server)
{
	char		status[CLI_PATH_MAX];

	do
	{
		if (cli_server_is_running(server))
		{
			if (read_pid_file(server, PID_LINE_STATUS, status) &&
				(strncmp(status, "ready", 5) == 0 || strncmp(status, "standby", 7) == 0))
				return true;
		}
		else if (cli_unit_read(server->unit.name).main_pid == 0)
			return false;
	} while (watch_unit((void *) server) && mg_wait(-1, 0, POLL_MS));
	return false;
}

static void
reset_progress(void)
{
	globfree(&recovery.files);
	memset(&recovery, 0, sizeof(recovery));
	cli_progress_step(&recovery.progress, "recovery", "WAL files");
	recovery.moved_us = recovery.progress.started_us;
}

bool
cli_server_wait_restart(const cli_server *server)
{
	reset_progress();
	while (!cli_server_wait_ready(server, true))
		if (cli_interrupted || cli_server_is_running(server) ||
			!mg_wait(-1, 0, RESTART_GAP_MS) || !cli_server_is_running(server))
			return false;
	return true;
}

static void
report_failure(const cli_server *server, const char *action, mg_program *program)
{
	(void) mg_program_last_line(program);
	cli_error("could not %s the server: %s", action, program->said[0] != '\0' ? program->said :
			  cli_interrupted ? "interrupted" :
			  cli_server_is_running(server) ? "the timeout has expired" : "it is not running");
	if (!cli_server_is_debian(server) || cli_supervisor_uses_unit(server))
		cli_server_show_errors(server);
}

bool
cli_server_start(const cli_server *server)
{
	bool		by_unit = cli_supervisor_uses_unit(server);
	mg_program	program = {.goes_on = by_unit ? watch_unit : watch_recovery,.arg = (void *) server};
	char		log[CLI_PATH_MAX];

	cli_say("starting the server%s%s", by_unit ? " in " : "", by_unit ? server->unit.name : "");
	reset_progress();
	last_started = *server;
	if (cli_supervisor_start(server, log_path(server, log), &program) &&
		(!by_unit || wait_for_unit(server)))
		return true;

	/* pg_ctl also gives up on a recovery that advances. */
	if (recovery.segment[0] != '\0' && cli_server_wait_ready(server, true))
		return true;
	report_failure(server, "start", &program);
	return false;
}

void
cli_server_warn_of_unit(void)
{
	if (last_started.unit.name[0] != '\0' && cli_server_is_running(&last_started))
		cli_supervisor_warn(&last_started, cli_server_pid(&last_started));
}

/* Returns the postmaster's process ID, and notes its log file unless one was specified. */
static pid_t
inspect_postmaster(cli_server *server)
{
	char		text[CLI_PATH_MAX];
	long		pid = read_pid_file(server, PID_LINE_PID, text) ? strtol(text, NULL, 10) : 0;
	struct stat st;

	snprintf(text, sizeof(text), "/proc/%ld/fd/2", pid);
	if (server->log == NULL && stat(text, &st) == 0 && S_ISREG(st.st_mode))
		server->log = realpath(text, NULL);
	return (pid_t) pid;
}

bool
cli_server_restart(cli_server *server, PGconn *conn)
{
	pid_t		pid = inspect_postmaster(server);
	int64_t		end = mg_clock_monotonic_us() + (int64_t) server->timeout_s * 1000000;
	int64_t		mention_us = 0;
	bool		sent = pid > 0 &&
		sigqueue(pid, SIGINT, (union sigval) {.sival_int = MG_RESTART_SIGNAL_VALUE}) == 0;

	last_started = *server;

	/* The postmaster withdraws "ready" before it ends the sessions. */
	while (sent && kill(pid, 0) == 0 && mg_clock_monotonic_us() < end && mg_wait(-1, 0, POLL_MS))
	{
		if (!PQconsumeInput(conn) && cli_server_is_ready(server))
			return true;
		cli_waits_mention(&mention_us, "the server to restart");
	}
	cli_error("the server has not restarted, and the node stays drained");
	cli_server_show_errors(server);
	return false;
}

bool
cli_server_stop(cli_server *server)
{
	pid_t		pid = inspect_postmaster(server);
	mg_program	program = {.goes_on = server->unit.name[0] ? watch_unit : NULL,.arg = server};

	if (!cli_supervisor_check_stop(server, pid))
		return false;
	cli_say("stopping the server");
	reset_progress();
	if (!cli_supervisor_stop(server, pid, &program) || cli_server_is_running(server))
	{
		report_failure(server, "stop", &program);
		return false;
	}
	server->was_stopped = true;
	return true;
}

/* ---- sessions ---- */

PGconn *
cli_server_connect(const cli_server *server, const cli_target *target)
{
	char		host[CLI_PATH_MAX];
	char		port[CLI_PATH_MAX];
	cli_target	own = *target;

	if (!read_pid_file(server, PID_LINE_PORT, port) ||
		(!read_pid_file(server, PID_LINE_SOCKET, host) &&
		 !read_pid_file(server, PID_LINE_ADDRESS, host)))
	{
		cli_error("\"%s/postmaster.pid\" does not contain the server's address", server->pgdata);
		return NULL;
	}
	own.host = strcmp(host, "*") == 0 ? "localhost" : host;
	own.port = port;
	own.scope = CLI_AS_NAMED;
	return cli_connect(&own);
}

/* `first` is the position at which the node began, or 0.  Returns whether it has advanced. */
static bool
show_catch_up(PGconn *conn, cli_progress *progress, uint64_t *first)
{
	PGresult   *row = cli_exec(conn, "SELECT min(value::bigint), greatest(max(value::bigint),"
							 " (SELECT max(committed) FROM mgrepl.members))"
							 " FROM mgrepl.status WHERE name IN ('committed_seqno', 'delivered')");
	uint64_t	at = PQntuples(row) == 1 ? strtoull(PQgetvalue(row, 0, 0), NULL, 10) : 0;
	uint64_t	before = progress->done;

	if (*first == 0)
		*first = at;
	if (at > 0 && at >= *first)
		cli_progress_show(progress, at - *first,
						  strtoull(PQgetvalue(row, 0, 1), NULL, 10) - *first);
	PQclear(row);
	return progress->done > before;
}

/* Does the node have all conditions in this array of codes? */
static bool
has_conditions(PGconn *conn, const char *codes)
{
	char		count[2] = "";

	return cli_value(conn, "SELECT count(*) FROM mgrepl.status WHERE name = 'conditions'"
					 " AND regexp_split_to_array(value, ', *') @> $1", codes, count,
					 sizeof(count)) && count[0] == '1';
}

/*
 * A node with a cluster address is meant to be a member, even if it has not joined.  The provider
 * shows cluster_uuid when it has decided whether to join.  A cause can hide the condition
 * not_joined, so this tests the state.
 */
static bool
stays_outside(PGconn *conn)
{
	char		answer[2] = "";

	return has_conditions(conn, "{standalone}") ||
		(cli_value(conn, "SELECT count(*) = 2 AND current_setting('mgrepl.cluster_address') = ''"
				   " FROM mgrepl.status WHERE (name, value) = ('node_state', 'OPEN')"
				   " OR (name = 'cluster_uuid' AND value IS NOT NULL)", NULL, answer,
				   sizeof(answer)) && answer[0] == 't');
}

bool
cli_server_wait_synced(const cli_server *server, PGconn *conn, const char *name)
{
	const char *sql = "SELECT coalesce(value, '') FROM mgrepl.status WHERE name = $1";
	int64_t		moved_us = mg_clock_monotonic_us();
	int64_t		mention_us = 0;
	uint64_t	first = 0;
	cli_progress progress;
	char		state[64] = "";
	char		reason[1024] = "";

	cli_progress_step(&progress, "catch-up", "writesets");
	while (cli_value(conn, sql, "node_state", state, sizeof(state)))
	{
		if (strcmp(state, "SYNCED") == 0 || strcmp(state, "DONOR") == 0)
		{
			cli_say("node \"%s\" is %s", name, state);
			return true;
		}
		if (server->may_stay_outside && stays_outside(conn))
		{
			cli_say("node \"%s\" runs outside a cluster", name);
			return true;
		}
		(void) cli_value(conn, sql, "node_state_reason", reason, sizeof(reason));
		if (progress.done == 0)
			cli_waits_mention(&mention_us, "node \"%s\", which is %s: %s", name, state, reason);
		if (show_catch_up(conn, &progress, &first) || has_conditions(conn, "{reindexing}"))
			moved_us = mg_clock_monotonic_us();
		if (strcmp(state, "INCONSISTENT") == 0 || has_conditions(conn, "{self_test}") ||
			has_conditions(conn, "{unfit,apply_stalled}") ||
			has_conditions(conn, "{unfit,transfer_failed}") ||
			has_conditions(conn, "{missing_files,apply_stalled}") ||
			cli_interrupted || timed_out(server, progress.started_us, moved_us))
			break;
		(void) poll(NULL, 0, POLL_MS);
	}
	cli_error("node \"%s\" is %s: %s", name, state[0] != '\0' ? state : "not responding", reason);
	cli_hint("The server is running. See its log for details.");
	return false;
}
