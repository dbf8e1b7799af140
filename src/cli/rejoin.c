/*
 * cli/rejoin.c - see rejoin.h.
 *
 * The node is first closed, which survives a restart, so it never serves its old data again.  Its
 * own server then takes the copy through mgrepl.rebuild().  A state transfer already keeps the
 * configuration, the system identifier that the archive expects, and the old data, and it is safe
 * across crashes.  The file that closes the node leaves with the old data.
 *
 * A repeated command needs no record of its own.  The cluster knows which key has used the token,
 * and a node with that key has the cluster's data unless it is still closed.
 */
#include "cli/rejoin.h"

#include <errno.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/access.h"
#include "cli/inherit.h"
#include "cli/invite.h"
#include "cli/tls.h"
#include "cli/waits.h"
#include "host/log/home.h"
#include "host/net/curve.h"
#include "host/os/clock.h"
#include "sst/data_files.h"

#define POLL_MS			200
#define SECOND_US		INT64_C(1000000)
#define KEPT_PATTERN	MG_KEPT_DIR ".*"

/* A restore keeps the cluster's UUID, and starts a new branch. */
#define HISTORY_SQL \
	"(SELECT concat(string_agg(value, ' ' ORDER BY name)) FROM mgrepl.status" \
	" WHERE name IN ('cluster_uuid', 'branch'))"

/* The columns of the cluster's description of an invitation */
enum
{
	INVITED_NAME = 0,
	INVITED_CLUSTER_NAME,
	INVITED_DATABASE,
	INVITED_KEY,				/* that has used the token, or "" */
	INVITED_IS_MEMBER,
	INVITED_HISTORY
};

static const char invitation_sql[] =
"SELECT n.name, current_setting('mgrepl.cluster_name'), current_database(),"
" CASE WHEN n.invited_as IS NULL THEN n.key END,"
" n.name IN (SELECT name FROM mgrepl.members), " HISTORY_SQL
" FROM mgrepl_admission.nodes n WHERE n.until > now() AND coalesce(n.invited_as, n.kind) = 'node'"
" AND '" MG_LOGIN_PREFIX "' || left(encode(n.invitation, 'hex'), 16) = $1";

/* The token will be a parameter of a statement, and the server's notices advise manual steps. */
static const char session_sql[] =
"SELECT pg_catalog.set_config(n, v, false) FROM (VALUES"
" ('search_path', 'pg_catalog'), ('client_min_messages', 'warning'),"
" ('log_parameter_max_length', '0'), ('log_parameter_max_length_on_error', '0')) s (n, v)";

static const char transfer_sql[] =
"SELECT bytes_done, bytes_total, CASE phase WHEN 'failed' THEN error END"
" FROM mgrepl.transfer_progress WHERE role = 'joiner'";

typedef struct rejoin
{
	const cli_server *server;
	const cli_target *target;
	const mg_token *token;
	PGconn	   *member;			/* a session in the token's cluster */
	PGresult   *invitation;		/* the row of invitation_sql */
	bool		has_used_token;	/* this node's key has */
	PGconn	   *own;			/* a session on this node, or NULL */
} rejoin;

static const char *
invited(const rejoin *r, int column)
{
	return PQgetvalue(r->invitation, 0, column);
}

/* ---- the node's files ---- */

static bool
has_file(const cli_server *server, const char *name)
{
	char		path[CLI_PATH_MAX];

	return access(cli_server_path(server, name, path), F_OK) == 0;
}

static bool
keep_value(void *to, char *line)
{
	snprintf(to, CLI_PATH_MAX, "%s", line);
	return true;
}

/* Returns a setting from the configuration files, or `fallback`.  The server need not run. */
static const char *
read_setting(const cli_server *server, const char *name, const char *fallback,
			 char to[CLI_PATH_MAX])
{
	char		path[CLI_PATH_MAX];
	char		file[CLI_PATH_MAX];
	mg_program	program = {.path = path,.on_line = keep_value,.arg = to};

	to[0] = '\0';
	cli_find_program(server->bindir, "postgres", path);
	cli_program_add(&program, (const char *const[]) {"-C", name, "-D", server->pgdata, NULL});
	mg_program_add(&program, "--config_file=%s", cli_inherit_file(server, file));
	return mg_program_run(&program) == 0 && to[0] != '\0' ? to : fallback;
}

bool
cli_rejoin_finds_node(const cli_server *server)
{
	return cli_server_exists(server) && has_file(server, MG_LAST_VIEW_FILE);
}

/* Is `wanted` the public half of this node's key? */
static bool
has_key(const cli_server *server, const char *wanted)
{
	mg_credentials credentials = {.n = 0};
	char		setting[CLI_PATH_MAX];
	char		path[CLI_PATH_MAX];
	char		reason[MG_REASON_BYTES_MAX];
	uint8_t		key[MG_KEY_BYTES];
	char		text[MG_KEY_TEXT_BYTES] = "none";
	const char *file = read_setting(server, "mgrepl.key_file", MG_OWN_KEY_FILE, setting);

	if (file[0] != '/')
		file = cli_server_path(server, file, path);
	if (mg_credentials_read_secret(&credentials, file, reason) == MG_OK &&
		mg_curve_public_key(credentials.secret, key))
		mg_key_format(key, text);
	explicit_bzero(credentials.secret, sizeof(credentials.secret));
	return strcmp(text, wanted) == 0;
}

static bool
is_closed(const cli_server *server)
{
	return has_file(server, MG_CLOSED_FILE);
}

static bool
write_file(const cli_server *server, const char *name, const char *text)
{
	char		path[CLI_PATH_MAX];

	if (cli_write_file(cli_server_path(server, name, path), text, strlen(text), 0600))
		return true;
	cli_error("could not write file \"%s\": %s", path, strerror(errno));
	return false;
}

/* ---- checks that change nothing ---- */

/* The session will carry the transfer password, so it verifies the member as a transfer does. */
static bool
connect_to_member(rejoin *r)
{
	cli_arrival arrival = {0};
	cli_target	target = *r->target;
	PGconn	   *first = cli_token_connect(&target, r->token, &arrival);

	if (first == NULL)
		return false;
	target.host = PQhost(first);
	target.port = PQport(first);
	target.database = PQdb(first);
	target.user = PQuser(first);
	target.password = arrival.used_login ? arrival.login.password : NULL;
	r->member = cli_tls_connect(&target);
	PQfinish(first);
	return r->member != NULL && cli_execute(r->member, "SET search_path = pg_catalog");
}

/* Looks the token up without using it, so that one meant for another machine stays valid. */
static bool
read_invitation(rejoin *r)
{
	mg_login	login;

	mg_token_login(r->token, &login);
	r->invitation = cli_query(r->member, invitation_sql, 1, (const char *const[]) {login.role});
	if (r->invitation == NULL)
		return false;
	if (PQntuples(r->invitation) == 1)
		return true;
	cli_error("the token has expired, was replaced, or is for an arbitrator");
	cli_hint("Create a new one with mgreplctl invite on any member.");
	return false;
}

static bool
check_setting(const rejoin *r, const char *name, const char *fallback, int column, const char *hint)
{
	char		buffer[CLI_PATH_MAX];
	const char *own = read_setting(r->server, name, fallback, buffer);

	if (strcmp(own, invited(r, column)) == 0)
		return true;
	if (cli_interrupted)
		return false;
	cli_error("the token requires %s = '%s', but this node has '%s'", name, invited(r, column),
			  own);
	cli_hint("%s Nothing was changed.", hint);
	return false;
}

/* mgrepl.rebuild() tests the same, but only after the node has been closed. */
static bool
check_token_fits(const rejoin *r)
{
	static const char hint[] = "Check that the token comes from the right cluster.";
	char		host[MG_NAME_BYTES_MAX] = "";

	(void) gethostname(host, sizeof(host) - 1);
	if (!check_setting(r, "mgrepl.node_name", host, INVITED_NAME,
					   "Use this node's token, or create one with mgreplctl invite on a member.") ||
		!check_setting(r, "mgrepl.cluster_name", "mgrepl", INVITED_CLUSTER_NAME, hint) ||
		!check_setting(r, "mgrepl.database", "postgres", INVITED_DATABASE, hint))
		return false;
	if (r->has_used_token || strcmp(invited(r, INVITED_IS_MEMBER), "f") == 0)
		return true;
	cli_error("node \"%s\" is a member of the token's cluster already", invited(r, INVITED_NAME));
	cli_hint("To replace the data of a member, use mgreplctl rebuild. Nothing was changed.");
	return false;
}

int
cli_rejoin_refuse(const cli_server *server)
{
	cli_error("directory \"%s\" is not empty: it holds a node", server->pgdata);
	cli_hint("To replace that node's data, as after a restore of its cluster, use a token and "
			 "--replace. Otherwise specify a new directory. Nothing was changed.");
	return CLI_REFUSED;
}

/* ---- the node's server ---- */

/* The default role comes first, because --username is meant for the member. */
static PGconn *
open_own_session(const rejoin *r)
{
	char	   *conninfo = mg_conninfo((const char *const[]) {"dbname",
									   invited(r, INVITED_DATABASE), NULL});
	cli_target	own = {.conninfo = conninfo,.application = r->target->application,
	.quiet = r->target->user != NULL};
	PGconn	   *conn = cli_server_connect(r->server, &own);

	if (conn == NULL && r->target->user != NULL)
	{
		own.user = r->target->user;
		own.quiet = false;
		conn = cli_server_connect(r->server, &own);
	}
	free(conninfo);
	return conn;
}

/* Opens r->own as soon as the server accepts connections.  It may be restarting or recovering. */
static bool
connect_own(rejoin *r, bool restarts)
{
	int64_t		end = mg_clock_monotonic_us() + r->server->timeout_s * SECOND_US;
	int64_t		mention_us = 0;

	PQfinish(r->own);
	r->own = NULL;
	while (!cli_server_is_ready(r->server) && (restarts || cli_server_is_running(r->server)) &&
		   mg_clock_monotonic_us() < end && mg_wait(-1, 0, POLL_MS))
		cli_waits_mention(&mention_us, "the server to accept connections");
	if (cli_interrupted)
		return false;
	if (!cli_server_is_ready(r->server))
	{
		cli_error("the server does not accept connections");
		cli_server_show_errors(r->server);
		return false;
	}
	r->own = open_own_session(r);

	return r->own != NULL && cli_execute(r->own, session_sql);
}

static bool
close_node(const rejoin *r)
{
	cli_say("closing node \"%s\" to clients", invited(r, INVITED_NAME));
	if (r->own == NULL)
		return write_file(r->server, MG_CLOSED_FILE, "");
	if (cli_execute(r->own, "SELECT mgrepl.close_for_restore("
					"split_part(mgrepl.gtid(), ':', 1)::uuid)"))
		return true;
	cli_hint("The node may still serve its old data. If the error persists, stop its server and "
			 "repeat this command.");
	return false;
}

static bool
start_server(rejoin *r)
{
	if (cli_server_start(r->server))
		return connect_own(r, false);
	if (!cli_interrupted)
		cli_hint("If the data is damaged, move the contents of \"%s\" elsewhere, and repeat this "
				 "command, which then creates a new node.", r->server->pgdata);
	return false;
}

/* ---- the transfer ---- */

bool
cli_await_transfer(PGconn *conn, const char *name, int timeout_s)
{
	int64_t		moved_us = mg_clock_monotonic_us();
	cli_progress progress;
	bool		good = true;

	cli_progress_step(&progress, "state transfer", NULL);
	while (good && PQstatus(conn) == CONNECTION_OK && (good = mg_wait(-1, 0, POLL_MS)))
	{
		PGresult   *row = cli_exec(conn, transfer_sql);
		uint64_t	before = progress.done;
		const char *error = PQntuples(row) > 0 ? PQgetvalue(row, 0, 2) : "";

		if (PQntuples(row) > 0)
			cli_progress_show(&progress, strtoull(PQgetvalue(row, 0, 0), NULL, 10),
							  strtoull(PQgetvalue(row, 0, 1), NULL, 10));
		if (progress.done > before)
			moved_us = mg_clock_monotonic_us();
		if (mg_clock_monotonic_us() - moved_us > timeout_s * SECOND_US)
			error = "the transfer makes no progress";
		good = error[0] == '\0';
		if (!good)
			cli_error("could not rebuild node \"%s\": %s", name, error);
		PQclear(row);
	}
	if (cli_interrupted)
		cli_error("interrupted; the state transfer goes on in the server");
	return good;
}

/* A restored cluster has the transfer password of its target time, which may be an older one. */
static bool
fetch_password(const rejoin *r)
{
	PGresult   *row = cli_query(r->member, "SELECT convert_from(content, 'SQL_ASCII')"
								" FROM mgrepl.transfer_files()"
								" WHERE name = '" MG_TRANSFER_PASSFILE "'", 0, NULL);
	bool		good = row != NULL &&
		(PQntuples(row) == 0 || write_file(r->server, MG_TRANSFER_PASSFILE, PQgetvalue(row, 0, 0)));

	PQclear(row);
	return good;
}

/* Begins the transfer, unless the one that an interrupted run has begun is still going on. */
static bool
begin_transfer(const rejoin *r)
{
	char		token[MG_TOKEN_BYTES_MAX];
	char		answer[8];
	bool		good;

	if (!cli_value(r->own, "SELECT count(*) FROM mgrepl.transfer_progress"
				   " WHERE role = 'joiner' AND phase <> 'failed'", NULL, answer, sizeof(answer)))
		return false;
	if (r->has_used_token && strcmp(answer, "0") != 0)
		return true;
	mg_token_format(r->token, token);
	good = fetch_password(r) && !cli_interrupted &&
		cli_value(r->own, "SELECT mgrepl.rebuild($1)", token, answer, sizeof(answer));
	explicit_bzero(token, sizeof(token));
	return good;
}

static bool
replace_data(rejoin *r)
{
	const char *name = invited(r, INVITED_NAME);

	cli_say("replacing the data of node \"%s\"", name);
	return begin_transfer(r) && cli_await_transfer(r->own, name, r->server->timeout_s) &&
		connect_own(r, true);
}

/* ---- the result ---- */

/* A closed node can be SYNCED in its former cluster, so that state alone proves nothing. */
static bool
await_membership(const rejoin *r)
{
	const char *name = invited(r, INVITED_NAME);
	char		history[CLI_PATH_MAX];

	if (is_closed(r->server))
	{
		cli_error("the server of node \"%s\" has restarted without the new data", name);
		return false;
	}
	if (!cli_server_wait_synced(r->server, r->own, name) ||
		!cli_value(r->own, "SELECT " HISTORY_SQL, NULL, history, sizeof(history)))
		return false;
	if (strcmp(history, invited(r, INVITED_HISTORY)) == 0)
		return true;
	cli_error("node \"%s\" is not on the branch of the token's cluster", name);
	cli_hint("Stop its server, and repeat this command with a new token.");
	return false;
}

static void
report_old_data(const rejoin *r)
{
	char		path[CLI_PATH_MAX];
	char		mode[16] = "off";
	glob_t		kept = {0};

	(void) glob(cli_server_path(r->server, KEPT_PATTERN, path), 0, NULL, &kept);
	for (size_t i = 0; i < kept.gl_pathc; i++)
		cli_say("old data is kept in \"%s\" until you remove it", kept.gl_pathv[i]);
	if (kept.gl_pathc > 0)
		(void) cli_value(r->own, "SHOW archive_mode", NULL, mode, sizeof(mode));
	if (strcmp(mode, "off") != 0)
		cli_say("this node archives its WAL, so take a new backup of it now");
	globfree(&kept);
}

/*
 * Only a restart installs new data, so the test for it is made while the server is stopped or has a
 * session open.
 */
static int
join_node(rejoin *r, bool may_replace)
{
	if (cli_server_is_running(r->server) && !connect_own(r, false))
		return CLI_NO_SERVER;
	if (!r->has_used_token || is_closed(r->server))
	{
		if (!may_replace)
			return cli_rejoin_refuse(r->server);
		if (cli_interrupted || !close_node(r))
			return CLI_FAILED;
	}
	if ((r->own == NULL && !start_server(r)) || (is_closed(r->server) && !replace_data(r)) ||
		!await_membership(r))
	{
		cli_hint("%sRepeat this command to continue.",
				 is_closed(r->server) ? "The node stays closed to clients. " : "");
		return CLI_FAILED;
	}
	cli_access_clean(r->own);
	report_old_data(r);
	return CLI_DONE;
}

static int
check_and_join(rejoin *r, bool may_replace)
{
	if (!connect_to_member(r))
		return CLI_NO_SERVER;
	if (!read_invitation(r))
		return CLI_REFUSED;
	r->has_used_token = has_key(r->server, invited(r, INVITED_KEY));
	if (!r->has_used_token && !may_replace)
		return cli_rejoin_refuse(r->server);
	return check_token_fits(r) ? join_node(r, may_replace) : CLI_REFUSED;
}

int
cli_rejoin(const cli_server *server, const cli_target *target, const mg_token *token,
		   bool may_replace)
{
	rejoin		r = {.server = server,.target = target,.token = token};
	int			code = check_and_join(&r, may_replace);

	if (code != CLI_DONE && cli_interrupted)
		cli_error("the join was interrupted");
	PQfinish(r.own);
	PQclear(r.invitation);
	PQfinish(r.member);
	return code;
}
