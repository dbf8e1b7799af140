/*
 * cli/join/session.c - see session.h.
 */
#include "cli/effective.h"
#include "cli/join/session.h"

#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "sst/join_request.h"

#define IDENT_MAP	"mgreplctl_join"

/* The token will be a parameter of a statement, and must stay out of the log. */
static const char session_sql[] =
"SELECT pg_catalog.set_config(n, v, false) FROM (VALUES"
" ('search_path', 'pg_catalog'), ('client_min_messages', 'warning'),"
" ('log_parameter_max_length', '0'), ('log_parameter_max_length_on_error', '0')) s (n, v)";

/* ---- the server's files ---- */

static bool
keep_value(void *to, char *line)
{
	strlcpy(to, line, CLI_PATH_MAX);
	return true;
}

const char *
join_own_setting(const cli_server *server, const char *name, const char *fallback,
				 char to[CLI_PATH_MAX])
{
	char		path[CLI_PATH_MAX];
	char		file[CLI_PATH_MAX];
	mg_program	program = {.path = path,.on_line = keep_value,.arg = to};

	to[0] = '\0';
	cli_find_program(server->bindir, "postgres", path);
	cli_program_add(&program, (const char *const[]) {"-C", name, "-D", server->pgdata, NULL});
	mg_program_add(&program, "--config_file=%s", cli_effective_file(server, file));
	return mg_program_run(&program) == 0 && to[0] != '\0' ? to : fallback;
}

/*
 * Replaces the marked lines of a file by `line`, which can be "".  Rules that this user may not
 * change are managed by other means, and may admit the session as they are.
 */
static bool
replace_marked_lines(const char *path, const char *line)
{
	char	   *real = realpath(path, NULL);
	const char *file = real != NULL ? real : path;
	char	   *old = cli_read_file(file);
	struct stat st = {.st_mode = 0600};
	PQExpBufferData text;
	bool		good = old != NULL;

	initPQExpBuffer(&text);
	appendPQExpBufferStr(&text, line);
	for (const char *at = old; good && *at != '\0';)
	{
		char	   *next = pnstrdup(at, strcspn(at, "\n") + 1);

		if (!pg_str_endswith(next, MG_JOIN_LOGIN_MARK))
			appendPQExpBufferStr(&text, next);
		at += strlen(next);
		free(next);
	}
	if (PQExpBufferDataBroken(text))
		mg_out_of_memory(0);
	if (good && strcmp(text.data, old) != 0 && (stat(file, &st) != 0 || access(file, W_OK) == 0) &&
		!cli_write_file(file, text.data, text.len, st.st_mode & 0777) && errno != EACCES)
	{
		cli_error("could not write file \"%s\": %m", file);
		good = false;
	}
	termPQExpBuffer(&text);
	free(old);
	free(real);
	return good;
}

static bool
add_line(join_plan *p, const char *setting, const char *line)
{
	char		path[CLI_PATH_MAX];
	bool		is_inside;

	if (!cli_effective_value(&p->node.server, setting, path))
		return false;
	is_inside = path_is_prefix_of_path(p->node.server.pgdata, path);
	return (is_inside || cli_place_save_file(&p->place, path)) && replace_marked_lines(path, line);
}

static void
append_name(PQExpBuffer line, const char *name)
{
	appendPQExpBufferStr(line, " \"");
	for (; *name != '\0'; name++)
		appendPQExpBuffer(line, *name == '"' ? "%c%c" : "%c", *name, *name);
	appendPQExpBufferChar(line, '"');
}

bool
join_session_admit(join_plan *p, const char *superuser)
{
	const struct passwd *owner = getpwuid(geteuid());
	bool		needs_map = owner != NULL && strcmp(owner->pw_name, superuser) != 0;
	PQExpBufferData rule;
	PQExpBufferData map;
	bool		good;

	if (strpbrk(superuser, "\r\n") != NULL)
	{
		cli_error("the name of the cluster's superuser contains a line break");
		return false;
	}
	initPQExpBuffer(&rule);
	initPQExpBuffer(&map);
	appendPQExpBufferStr(&rule, "local all");
	append_name(&rule, superuser);
	appendPQExpBuffer(&rule, " peer%s" MG_JOIN_LOGIN_MARK, needs_map ? " map=" IDENT_MAP : "");
	appendPQExpBufferStr(&map, IDENT_MAP);
	append_name(&map, needs_map ? owner->pw_name : "");
	append_name(&map, superuser);
	appendPQExpBufferStr(&map, MG_JOIN_LOGIN_MARK);
	good = add_line(p, "hba_file", rule.data) &&
		(!needs_map || add_line(p, "ident_file", map.data));
	termPQExpBuffer(&rule);
	termPQExpBuffer(&map);
	return good;
}

void
join_session_revoke(const join_plan *p)
{
	static const char *const settings[] = {"hba_file", "ident_file"};
	pid_t		postmaster = cli_server_pid(&p->node.server);
	char		path[CLI_PATH_MAX];

	cli_interrupted = 0;
	for (size_t i = 0; i < lengthof(settings); i++)
		if (!cli_effective_value(&p->node.server, settings[i], path) ||
			!replace_marked_lines(path, ""))
			cli_hint("Remove the line of mgreplctl join from the %s.", settings[i]);
	if (postmaster > 0)
		(void) kill(postmaster, SIGHUP);
}

/* ---- the session ---- */

/* The notice that a transfer has begun advises what this command is about to do. */
static void
print_notice(void *arg, const PGresult *notice)
{
	const char *severity = PQresultErrorField(notice, PG_DIAG_SEVERITY_NONLOCALIZED);
	const char *message = PQresultErrorField(notice, PG_DIAG_MESSAGE_PRIMARY);
	const char *hint = PQresultErrorField(notice, PG_DIAG_MESSAGE_HINT);

	if (severity == NULL || message == NULL)
		return;
	if (strcmp(severity, "WARNING") == 0)
	{
		cli_error("warning: %s", message);
		if (hint != NULL)
			cli_hint("%s", hint);
	}
	else if (strcmp(severity, "NOTICE") == 0 &&
			 (hint == NULL || strstr(hint, "mgrepl.transfer_progress") == NULL))
		cli_say("%s", message);
}

/* The role in the temporary line that an earlier run has left, to be freed; NULL without one. */
static char *
admitted_role(const cli_server *server)
{
	char		path[CLI_PATH_MAX];
	char	   *text = cli_read_file(join_own_setting(server, "hba_file", "", path));
	char	   *end = text != NULL ? strstr(text, MG_JOIN_LOGIN_MARK) : NULL;
	char	   *role = NULL;

	if (end != NULL)
	{
		const char *line;
		const char *first;
		const char *last;

		*end = '\0';
		line = strrchr(text, '\n') != NULL ? strrchr(text, '\n') : text;
		first = strchr(line, '"');
		last = strrchr(line, '"');
		if (first != NULL && last != NULL && first < last)
			role = pnstrdup(first + 1, (size_t) (last - first - 1));
	}
	free(text);
	return role;
}

/* A former member has no temporary lines, so the default role and --username are tried too. */
static PGconn *
log_in(const join_plan *p, const char *database)
{
	char	   *admitted = p->facts == NULL ? admitted_role(&p->node.server) : NULL;
	const char *users[] = {p->facts != NULL ? join_fact_of(p, JOIN_SUPERUSER) : admitted, NULL,
	p->target.user};
	size_t		n = p->place.is_open ? 1 : p->target.user == NULL ? 2 : 3;
	char	   *conninfo = mg_conninfo((const char *const[]) {"dbname", database,
									   "channel_binding", "prefer", NULL});
	PGconn	   *conn = NULL;

	for (size_t i = 0; conn == NULL && i < n && !cli_interrupted; i++)
		conn = cli_server_connect(&p->node.server,
								  &(cli_target) {.conninfo = conninfo,.user = users[i],
								  .application = p->target.application,.quiet = i + 1 < n});
	free(conninfo);
	free(admitted);
	return conn;
}

bool
join_session_open(join_plan *p, const char *database)
{
	PQfinish(p->own);
	p->own = NULL;
	if (!cli_server_wait_restart(&p->node.server))
	{
		if (cli_interrupted)
			return false;
		cli_error("the server does not accept connections");
		cli_server_show_errors(&p->node.server);
		return false;
	}
	p->own = log_in(p, database);
	if (p->own == NULL)
		return false;
	(void) PQsetNoticeReceiver(p->own, print_notice, NULL);
	return cli_execute(p->own, session_sql);
}

bool
join_session_is_transferring(const join_plan *p)
{
	char		count[8] = "0";

	(void) cli_value(p->own, "SELECT count(*) FROM mgrepl.transfer_progress"
					 " WHERE role = 'joiner' AND phase <> 'failed'", NULL, count, sizeof(count));
	return strcmp(count, "0") != 0;
}

bool
join_session_call(const join_plan *p, const char *function)
{
	char		token[MG_TOKEN_BYTES_MAX];
	const char *argument = p->invited ? token :
		p->cluster != NULL ? p->addresses : join_fact_of(p, JOIN_MEMBERS);
	char	   *sql = psprintf("SELECT mgrepl.%s($1)", function);
	PGresult   *result = NULL;
	bool		good;

	if (p->invited)
		mg_token_format(&p->token, token);
	if (!cli_interrupted && cli_execute(p->own, "SET client_min_messages = notice"))
		result = cli_query(p->own, sql, 1, &argument);
	good = result != NULL;
	explicit_bzero(token, sizeof(token));
	PQclear(result);
	free(sql);
	return good;
}

/* A closed node can be SYNCED in its former cluster, so that state alone proves nothing. */
bool
join_session_await_membership(const join_plan *p)
{
	char		text[CLI_TEXT_MAX];

	if (!cli_server_wait_synced(&p->node.server, p->own, p->node.name))
	{
		if (!cli_interrupted && PQstatus(p->own) == CONNECTION_OK)
			(void) cli_no_problem(cli_query(p->own, "SELECT detail, remedy FROM mgrepl.conditions"
											" WHERE is_self AND condition = 'transfer_failed'",
											0, NULL));
		return false;
	}
	if (!cli_value(p->own, "SELECT " JOIN_HISTORY_SQL, NULL, text, sizeof(text)))
		return false;
	if (strcmp(text, join_fact_of(p, JOIN_HISTORY)) == 0)
		return true;
	cli_error("node \"%s\" is not on the branch of the cluster that it was to join", p->node.name);
	cli_hint("Stop its server, and repeat this command with a new token and --replace.");
	return false;
}
