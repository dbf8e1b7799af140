/*
 * cli/common.c - words, signals and the connection; see cli.h.
 */
#include "cli/cli.h"

#include <poll.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "host/os/redact.h"
#include "sst/donor.h"
#include "sst/session.h"
#include "sst/sql_version.h"

#define CONNECT_TIMEOUT_S "10"
#define OPTIONS_MAX		64			/* of libpq */

bool		cli_quiet = false;
bool		cli_bar_is_drawn = false;
volatile sig_atomic_t cli_interrupted = 0;
char		cli_connect_failure[1024];
char		cli_named_database[CLI_NAME_BYTES];

static cli_refusal *captured = NULL;

/* ---- words ---- */

void
cli_capture_errors(cli_refusal *to)
{
	captured = to;
}

/* Keeps only the first line, so that a server's message cannot add lines to the output. */
static void __attribute__((format(printf, 3, 0)))
capture(char *to, size_t cap, const char *format, va_list args)
{
	vsnprintf(to, cap, format, args);
	to[strcspn(to, "\n")] = '\0';
	mg_redact(to);
}

/* Like vfprintf(), but masks the secrets of invitation tokens. */
static void __attribute__((format(printf, 2, 0)))
print_redacted(FILE *stream, const char *format, va_list args)
{
	char	   *text;

	if (vasprintf(&text, format, args) < 0)
	{
		fputs("out of memory", stream);
		return;
	}
	mg_redact(text);
	fputs(text, stream);
	free(text);
}

void
cli_erase_bar(void)
{
	if (cli_bar_is_drawn)
		fputs("\r\033[K", stdout);
	cli_bar_is_drawn = false;
	fflush(stdout);
}

void
cli_say(const char *format,...)
{
	va_list		args;

	if (cli_quiet)
		return;
	cli_erase_bar();
	va_start(args, format);
	print_redacted(stdout, format, args);
	va_end(args);
	putchar('\n');
	fflush(stdout);
}

static void __attribute__((format(printf, 2, 0)))
print_message(const char *prefix, const char *format, va_list args)
{
	cli_erase_bar();
	fputs(prefix, stderr);
	print_redacted(stderr, format, args);
	fputc('\n', stderr);
}

void
cli_error(const char *format,...)
{
	va_list		args;

	va_start(args, format);
	if (captured != NULL)
	{
		capture(captured->error, sizeof(captured->error), format, args);
		captured->hint[0] = '\0';
	}
	else
		print_message("mgreplctl: ", format, args);
	va_end(args);
}

void
cli_hint(const char *format,...)
{
	va_list		args;

	va_start(args, format);
	if (captured != NULL)
		capture(captured->hint, sizeof(captured->hint), format, args);
	else
		print_message("HINT:  ", format, args);
	va_end(args);
}

bool
cli_append(char *to, size_t cap, const char *format,...)
{
	size_t		len = strlen(to);
	va_list		args;
	int			n;

	va_start(args, format);
	n = vsnprintf(to + len, cap - len, format, args);
	va_end(args);
	if (n >= 0 && len + (size_t) n < cap)
		return true;
	to[len] = '\0';
	return false;
}

const char *
cli_cut_database(char *text)
{
	static const char separator[] = " in ";
	bool		quoted = false;

	for (; *text != '\0'; text++)
	{
		quoted ^= *text == '"';
		if (!quoted && strncmp(text, separator, strlen(separator)) == 0)
		{
			*text = '\0';
			return text + strlen(separator);
		}
	}
	return NULL;
}

const char *
cli_size(uint64_t bytes, char text[CLI_SIZE_BYTES])
{
	static const char *const units[] = {"bytes", "kB", "MB", "GB", "TB", "PB"};
	double		n = (double) bytes;
	size_t		u = 0;

	while (n >= 1000 && u + 1 < sizeof(units) / sizeof(units[0]))
		n /= 1024, u++;
	snprintf(text, CLI_SIZE_BYTES, u == 0 || n >= 99.95 ? "%.0f %s" : "%.1f %s", n, units[u]);
	return text;
}

static void
on_signal(int number)
{
	cli_interrupted = number;
}

static bool
wait_or_stop(int fd, short events, int ms)
{
	struct pollfd one = {.fd = fd,.events = events};

	(void) poll(&one, 1, cli_interrupted ? 0 : ms);
	return !cli_interrupted;
}

void
cli_catch_signals(void)
{
	struct sigaction action;

	memset(&action, 0, sizeof(action));
	action.sa_handler = on_signal;	/* without SA_RESTART: waits end */
	sigaction(SIGINT, &action, NULL);
	sigaction(SIGTERM, &action, NULL);
	sigaction(SIGHUP, &action, NULL);
	signal(SIGPIPE, SIG_IGN);
	mg_wait = wait_or_stop;
}

/* ---- the server ---- */

/* libpq's messages end with a newline, and tell several hosts on lines of their own. */
static void
say_libpq(const char *what, const char *message)
{
	size_t		len = strlen(message);

	while (len > 0 && message[len - 1] == '\n')
		len--;
	cli_error("%s%.*s", what, (int) len, message);
}

static bool
is_connection_string(const char *text)
{
	return strchr(text, '=') != NULL || strncmp(text, "postgresql://", 13) == 0 || strncmp(text, "postgres://", 11) == 0;
}

static bool
names_database(const char *conninfo)
{
	PQconninfoOption *options = PQconninfoParse(conninfo, NULL);	/* NULL: wrong, and connecting tells why */
	bool		found = options == NULL;

	for (PQconninfoOption *o = options; o != NULL && o->keyword != NULL; o++)
		if (strcmp(o->keyword, "dbname") == 0 && o->val != NULL && o->val[0] != '\0')
			found = true;
	PQconninfoFree(options);
	return found;
}

/* Has whoever calls the program named a database, in one of libpq's ways? */
static bool
is_database_named(const cli_target *target)
{
	const char *string = target->conninfo;

	return getenv("PGDATABASE") != NULL || (string != NULL && (!is_connection_string(string) || names_database(string)));
}

/* Opens every connection of this program.  Most commands can still work with the server's settings. */
static PGconn *
open_session(const char *const *keywords, const char *const *values, int expand_dbname)
{
	PGconn	   *conn = PQconnectdbParams(keywords, values, expand_dbname);
	PGresult   *result;

	if (PQstatus(conn) != CONNECTION_OK)
		return conn;
	result = cli_exec(conn, mg_session_sql(PQbackendPID(conn)));
	if (PQresultStatus(result) != PGRES_TUPLES_OK && PQstatus(conn) == CONNECTION_OK)
		say_libpq("warning: could not set the session's mode and timeouts: ", PQerrorMessage(conn));
	PQclear(result);
	return conn;
}

PGconn *
cli_connect_alike_to(PGconn *first, const char *host, const char *port, const char *database)
{
	PQconninfoOption *options = PQconninfo(first);
	const char *keywords[OPTIONS_MAX] = {"host", "port", "dbname"};
	const char *values[OPTIONS_MAX] = {host, port, database};
	int			n = 3;
	PGconn	   *conn;

	for (PQconninfoOption *o = options; o != NULL && o->keyword != NULL && n < OPTIONS_MAX - 1; o++)
	{
		if (o->val == NULL || strncmp(o->keyword, "host", 4) == 0 || strcmp(o->keyword, "port") == 0 || strcmp(o->keyword, "dbname") == 0)
			continue;
		keywords[n] = o->keyword;
		values[n++] = o->val;
	}
	conn = open_session(keywords, values, 0);
	PQconninfoFree(options);
	return conn;
}

PGconn *
cli_connect_alike(PGconn *first, const char *host, const char *port)
{
	return cli_connect_alike_to(first, host, port, PQdb(first));
}

bool
cli_server_answers(const char *host, const char *port)
{
	const char *const keywords[] = {"host", "port", "connect_timeout", NULL};
	const char *const values[] = {host, port, "2", NULL};

	return PQpingParams(keywords, values, 0) != PQPING_NO_RESPONSE;
}

static PGconn *
connect_to(const cli_target *target, const char *database)
{
	const char *string = target->conninfo;

	/* libpq takes the first "dbname" for a connection string if it looks like one, and a second for a name. */
	const char *keywords[] = {"connect_timeout", "fallback_application_name", "dbname", "dbname", "host", "port", "user", "password", NULL};
	const char *values[] = {
		getenv("PGCONNECT_TIMEOUT") == NULL ? CONNECT_TIMEOUT_S : NULL,
		target->application,
		string != NULL ? string : database,
		string != NULL ? database : NULL,
		target->host, target->port, target->user, target->password, NULL
	};

	return open_session(keywords, values, 1);
}

typedef struct location
{
	char		current[CLI_NAME_BYTES];	/* PQdb() can be a pooler's alias */
	char		main[CLI_NAME_BYTES];	/* empty if the server has no mgrepl.database */
	bool		has_extension;
} location;

/* Reports no error; all fields are empty then. */
static location
locate(PGconn *conn)
{
	location	at = {0};
	PGresult   *result;

	if (PQstatus(conn) != CONNECTION_OK)
		return at;
	result = cli_exec(conn, "SELECT pg_catalog.current_database(), pg_catalog.current_setting('mgrepl.database', true),"
					" EXISTS (SELECT FROM pg_catalog.pg_extension WHERE extname OPERATOR(pg_catalog.=) 'mgrepl')");
	if (PQntuples(result) == 1)
	{
		snprintf(at.current, sizeof(at.current), "%s", PQgetvalue(result, 0, 0));
		snprintf(at.main, sizeof(at.main), "%s", PQgetvalue(result, 0, 1));
		at.has_extension = PQgetvalue(result, 0, 2)[0] == 't';
	}
	PQclear(result);
	return at;
}

PGconn *
cli_connect(const cli_target *target)
{
	bool		named = is_database_named(target);
	bool		by_setting = false;
	char		refused[CLI_NAME_BYTES + 16];
	PGconn	   *conn = connect_to(target, named ? NULL : target->database);
	location	at = locate(conn);

	snprintf(cli_named_database, sizeof(cli_named_database), "%s", named ? at.current : "");
	if (at.main[0] != '\0' && strcmp(at.main, at.current) != 0 && !(named && target->scope == CLI_AS_NAMED))
	{
		PQfinish(conn);
		conn = connect_to(target, at.main);
		by_setting = true;

		/* The role or the pooler may have no access to it, or mgrepl.database may be wrong. */
		if (named && target->scope == CLI_MAIN_PREFERRED && at.has_extension && !locate(conn).has_extension)
		{
			PQfinish(conn);
			conn = connect_to(target, NULL);
			by_setting = false;
		}
	}
	if (conn == NULL)
	{
		cli_error("out of memory");
		return NULL;
	}
	if (PQstatus(conn) == CONNECTION_OK)
		return conn;
	if (target->quiet)
		snprintf(cli_connect_failure, sizeof(cli_connect_failure), "%.*s",
				 (int) strcspn(PQerrorMessage(conn), "\n"), PQerrorMessage(conn));
	else
	{
		say_libpq("", PQerrorMessage(conn));
		if (PQconnectionNeedsPassword(conn))
			cli_hint("Put the password in a password file (~/.pgpass or PGPASSFILE), or in PGPASSWORD.%s",
					 getenv("SUDO_UID") != NULL && geteuid() != 0 ? " Under sudo, that is the file of the server's user." : "");
		if (geteuid() == 0 && strstr(PQerrorMessage(conn), "\"root\"") != NULL)
			cli_hint("Specify a role with --username, or run the command as the server's user: "
					 "runuser -u postgres -- mgreplctl ...");
		snprintf(refused, sizeof(refused), "database \"%s\"", PQdb(conn) != NULL ? PQdb(conn) : "");
		if (by_setting && strstr(PQerrorMessage(conn), refused) != NULL)
			cli_hint("mgrepl.database names that database on the server, and this command needs access to it. If the setting is wrong, correct it and restart the server.");
		else if (!named && strstr(PQerrorMessage(conn), refused) != NULL)
			cli_hint("Specify a replicated database to which this role has access with --dbname.");
	}
	PQfinish(conn);
	return NULL;
}

PGconn *
cli_connect_database(PGconn *first, const char *database, const char *application)
{
	char	   *server = mg_donor_conninfo(first, application);
	cli_target	target = {.conninfo = server,.password = PQpass(first)};
	PGconn	   *conn = connect_to(&target, database);

	free(server);
	if (PQstatus(conn) == CONNECTION_OK)
		return conn;
	say_libpq("", PQerrorMessage(conn));
	PQfinish(conn);
	return NULL;
}

#define EXTENSION_VERSION_SQL \
	"SELECT extversion, pg_catalog.current_database() FROM pg_catalog.pg_extension" \
	" WHERE extname OPERATOR(pg_catalog.=) 'mgrepl'"

static bool
has_current_extension(PGconn *conn)
{
	PGresult   *result = cli_exec(conn, EXTENSION_VERSION_SQL);
	bool		found = PQntuples(result) == 1 && strcmp(PQgetvalue(result, 0, 0), MGREPL_VERSION) == 0;

	PQclear(result);
	return found;
}

/* Without the extension, the caller's next query fails with a better hint. */
bool
cli_check_extension(PGconn *conn)
{
	PGresult   *row = cli_query(conn, EXTENSION_VERSION_SQL, 0, NULL);
	bool		good = row != NULL;

	if (PQntuples(row) == 1 && strverscmp(PQgetvalue(row, 0, 0), MG_SQL_OLDEST) < 0)
	{
		cli_error(MG_SQL_OUTDATED, PQgetvalue(row, 0, 1));
		cli_hint(MG_SQL_OUTDATED_HINT, PQgetvalue(row, 0, 1));
		good = false;
	}
	PQclear(row);
	return good;
}

/* For an error that the server has no hint for: rights, and objects of mgrepl that are not in this database. */
static void
hint_by_state(PGconn *conn, const char *state)
{
	location	at;

	if (strcmp(state, "42501") == 0)
		cli_hint("Monitoring a node requires membership in pg_monitor. Controlling it requires membership in mgrepl_admin.");

	/* An undefined schema, relation, function, column or object */
	if (strstr("3F000 42P01 42883 42703 42704", state) == NULL)
		return;
	at = locate(conn);
	if (at.current[0] == '\0')
		return;
	if (at.main[0] == '\0')
		cli_hint("This server has not loaded mgrepl. Check shared_preload_libraries.");
	else if (!at.has_extension || (strcmp(state, "42704") != 0 && !has_current_extension(conn)))
		cli_hint("In database \"%s\", run CREATE EXTENSION mgrepl, or ALTER EXTENSION mgrepl UPDATE if it is installed. "
				 "To replicate another database, correct mgrepl.database and restart the server.", at.current);
}

PGresult *
cli_query(PGconn *conn, const char *sql, int n, const char *const *values)
{
	return cli_check_result(conn, cli_exec_params(conn, sql, n, values));
}

PGresult *
cli_check_result(PGconn *conn, PGresult *result)
{
	const char *hint;

	if (PQresultStatus(result) == PGRES_TUPLES_OK || PQresultStatus(result) == PGRES_COMMAND_OK)
		return result;
	if (PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY) != NULL)
	{
		const char *detail = PQresultErrorField(result, PG_DIAG_MESSAGE_DETAIL);

		cli_error("server error: %s%s%s", PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY),
				  detail != NULL ? "\nDETAIL:  " : "", detail != NULL ? detail : "");
		hint = PQresultErrorField(result, PG_DIAG_MESSAGE_HINT);
		if (hint != NULL)
			cli_hint("%s", hint);
		else if (PQresultErrorField(result, PG_DIAG_SQLSTATE) != NULL)
			hint_by_state(conn, PQresultErrorField(result, PG_DIAG_SQLSTATE));
	}
	else
		say_libpq("", PQerrorMessage(conn));
	PQclear(result);
	return NULL;
}

bool
cli_execute(PGconn *conn, const char *sql)
{
	PGresult   *result = cli_query(conn, sql, 0, NULL);
	bool		good = result != NULL;

	PQclear(result);
	return good;
}

void
cli_rollback(PGconn *conn)
{
	if (PQtransactionStatus(conn) != PQTRANS_IDLE)
		PQclear(cli_exec(conn, "ROLLBACK"));
}

bool
cli_execute_rows(PGconn *conn, PGresult *statements)
{
	bool		good = statements != NULL;

	for (int i = 0; good && i < PQntuples(statements); i++)
		good = !cli_interrupted && cli_execute(conn, PQgetvalue(statements, i, 0));
	PQclear(statements);
	return good;
}

bool
cli_no_problem(PGresult *problems)
{
	bool		good = problems != NULL && PQntuples(problems) == 0;

	if (problems != NULL && !good)
	{
		cli_error("%s", PQgetvalue(problems, 0, 0));
		cli_hint("%s", PQgetvalue(problems, 0, 1));
	}
	PQclear(problems);
	return good;
}

bool
cli_value(PGconn *conn, const char *sql, const char *parameter, char *to, size_t cap)
{
	PGresult   *result = cli_query(conn, sql, parameter != NULL ? 1 : 0, &parameter);
	bool		good = result != NULL && PQntuples(result) == 1 && !PQgetisnull(result, 0, 0) &&
		(size_t) PQgetlength(result, 0, 0) < cap;

	if (good)
		memcpy(to, PQgetvalue(result, 0, 0), (size_t) PQgetlength(result, 0, 0) + 1);
	PQclear(result);
	return good;
}
