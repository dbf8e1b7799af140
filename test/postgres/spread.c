/*
 * spread.c - spreads the sessions of PostgreSQL's isolationtester over several servers.
 *
 * The library is preloaded into isolationtester and wraps a few libpq functions.  Connections go
 * to the ports in SPREAD_PORTS in turn, starting with the control connection.  The tester's only
 * prepared statement asks whether a session is blocked; SPREAD_QUERY answers it on that session's
 * server instead.
 *
 * One server releases a lock before it acknowledges the COMMIT.  In a cluster, the waiter learns
 * of the release a little later, and statements also wait briefly for messages.  The tester must
 * not print these delays as waits, however busy the machine is.  A run on one server therefore
 * records its waits in the file SPREAD_RECORD, and the cluster's run reads them from
 * SPREAD_EXPECT.  A wait is reported soon if one server had it at the same point, and otherwise
 * only after it has lasted for seconds.  A session that is not seen waiting is never reported.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif

#include <dlfcn.h>
#include <libpq-fe.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define CONNECTIONS_MAX 32
#define LINE_MAX_BYTES 256

/* How often a wait must be seen before it is reported.  The tester asks every 10 ms. */
#define POLLS_FOR_LOCK 2
#define POLLS_FOR_OTHER_WAIT 30
#define POLLS_FOR_UNEXPECTED_WAIT 300

#define REAL(function) ((__typeof__(&(function))) dlsym(RTLD_NEXT, #function))

typedef struct Session
{
	PGconn	   *conn;
	PGconn	   *observer;		/* on the same server; opened on first use */
	long		port;
	PQnoticeProcessor processor;
	void	   *processor_arg;
	long		notices;		/* since the latest step of any session was sent */
	int			polls;			/* that saw it waiting, since then */
} Session;

static Session sessions[CONNECTIONS_MAX];
static int	n_sessions;
static long steps_sent;
static bool diverged;			/* an unexpected wait was reported, so the result differs anyway */

static _Noreturn void
die(const char *what, const char *detail)
{
	(void) fprintf(stderr, "spread.c: %s: %s\n", what, detail);
	exit(1);
}

static const char *
required(const char *variable)
{
	const char *value = getenv(variable);

	if (value == NULL || *value == '\0')
		die("variable is not set", variable);
	return value;
}

static long
next_port(void)
{
	static const char *rest = "";
	char	   *end;
	long		port;

	if (*rest == '\0')
		rest = required("SPREAD_PORTS");
	port = strtol(rest, &end, 10);
	rest = end;
	return port;
}

static PGconn *
connect_to(const char *conninfo, long port)
{
	char		text[LINE_MAX_BYTES];

	if (snprintf(text, sizeof(text), "%s port=%ld", conninfo, port) >= (int) sizeof(text))
		die("connection string is too long", conninfo);
	return REAL(PQconnectdb) (text);
}

PGconn *
PQconnectdb(const char *conninfo)
{
	Session    *session;

	if (n_sessions == CONNECTIONS_MAX)
		die("too many connections", conninfo);
	session = &sessions[n_sessions++];
	session->port = next_port();
	session->conn = connect_to(conninfo, session->port);
	return session->conn;
}

/* All servers run on one machine, so a process ID identifies a session. */
static Session *
session_of(long pid)
{
	for (int i = 0; i < n_sessions; i++)
		if (PQbackendPID(sessions[i].conn) == pid)
			return &sessions[i];
	die("unknown session", "no connection has this process ID");
}

static void
count_notice(void *arg, const char *message)
{
	Session    *session = arg;

	session->notices++;
	session->processor(session->processor_arg, message);
}

PQnoticeProcessor
PQsetNoticeProcessor(PGconn *conn, PQnoticeProcessor proc, void *arg)
{
	Session    *session = session_of(PQbackendPID(conn));

	session->processor = proc;
	session->processor_arg = arg;
	return REAL(PQsetNoticeProcessor) (conn, count_notice, session);
}

int
PQsendQuery(PGconn *conn, const char *query)
{
	steps_sent++;
	for (int i = 0; i < n_sessions; i++)
	{
		sessions[i].notices = 0;
		sessions[i].polls = 0;
	}
	return REAL(PQsendQuery) (conn, query);
}

/* A line of the file is "steps sent, session, notices before the wait". */
static void
record_wait(const char *path, const Session *session)
{
	FILE	   *file = fopen(path, "a");

	if (file == NULL ||
		fprintf(file, "%ld %td %ld\n", steps_sent, session - sessions, session->notices) < 0 ||
		fclose(file) != 0)
		die("could not write", path);
}

static bool
wait_is_expected(const Session *session)
{
	const char *path = required("SPREAD_EXPECT");
	FILE	   *file = fopen(path, "r");
	char		line[LINE_MAX_BYTES];
	bool		found = false;

	if (file == NULL)
		die("could not read", path);
	while (!found && fgets(line, sizeof(line), file) != NULL)
	{
		char	   *rest = line;

		found = strtol(rest, &rest, 10) == steps_sent &&
			strtol(rest, &rest, 10) == session - sessions &&
			strtol(rest, &rest, 10) <= session->notices;
	}
	(void) fclose(file);
	return found;
}

/* Returns 'l' if the session waits for a lock, 'o' for another wait, and 'n' for none. */
static char
observe(Session *session, const char *pid)
{
	PGresult   *result;
	char		kind;

	if (session->observer == NULL)
	{
		session->observer = connect_to(required("SPREAD_OBSERVER"), session->port);
		PQclear(PQprepare(session->observer, "", required("SPREAD_QUERY"), 0, NULL));
	}
	result = REAL(PQexecPrepared) (session->observer, "", 1, &pid, NULL, NULL, 0);
	if (PQresultStatus(result) != PGRES_TUPLES_OK || PQntuples(result) != 1)
		die("could not observe a session", PQerrorMessage(session->observer));
	kind = PQgetvalue(result, 0, 0)[0];
	PQclear(result);
	return kind;
}

static bool
is_blocked(const char *pid)
{
	Session    *session = session_of(strtol(pid, NULL, 10));
	const char *record = getenv("SPREAD_RECORD");
	char		kind = observe(session, pid);

	if (kind == 'n')
		return false;
	if (record != NULL)
	{
		record_wait(record, session);
		return true;
	}
	session->polls++;
	if (wait_is_expected(session))
		return session->polls >= (kind == 'l' ? POLLS_FOR_LOCK : POLLS_FOR_OTHER_WAIT);
	if (session->polls < (diverged ? POLLS_FOR_OTHER_WAIT : POLLS_FOR_UNEXPECTED_WAIT))
		return false;
	diverged = true;
	return true;
}

PGresult *
PQexecPrepared(PGconn *conn, const char *stmtName, int nParams, const char *const *paramValues,
			   const int *paramLengths, const int *paramFormats, int resultFormat)
{
	PGresAttDesc column = {.name = "blocked"};
	PGresult   *result = PQmakeEmptyPGresult(conn, PGRES_TUPLES_OK);

	if (nParams != 1)
		die("unknown prepared statement", stmtName);
	if (!PQsetResultAttrs(result, 1, &column) ||
		!PQsetvalue(result, 0, 0, is_blocked(paramValues[0]) ? "t" : "f", 1))
		die("could not build a result", "out of memory");
	return result;
}
