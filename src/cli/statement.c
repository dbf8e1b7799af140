/*
 * cli/statement.c - runs a statement that a signal can cancel; see cli.h.
 *
 * The server does not notice that a client has ended while its statement waits for a lock.  That
 * statement would keep its other locks, so it is canceled even if the signal ends the program.
 */
#include "cli/cli.h"

#include <errno.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define POLL_MS			100
#define CANCEL_S		5
#define N_SIGNALS		3

static const int signals[N_SIGNALS] = {SIGINT, SIGTERM, SIGHUP};

/* The signals that have arrived during the current statement */
static volatile struct
{
	sig_atomic_t count;
	sig_atomic_t handled;
	sig_atomic_t last;
}			received;

static void
on_signal(int number)
{
	received.last = number;
	received.count++;
}

static void
divert_signals(struct sigaction previous[N_SIGNALS])
{
	struct sigaction action = {.sa_handler = on_signal};

	received.count = 0;
	received.handled = 0;
	for (int i = 0; i < N_SIGNALS; i++)
		if (sigaction(signals[i], NULL, &previous[i]) == 0 && previous[i].sa_handler != SIG_IGN)
			(void) sigaction(signals[i], &action, NULL);
}

/* Passes a received signal on to the command's handler, or else ends the program. */
static void
restore_signals(const struct sigaction previous[N_SIGNALS])
{
	for (int i = 0; i < N_SIGNALS; i++)
		(void) sigaction(signals[i], &previous[i], NULL);
	if (received.count > 0)
		(void) raise(received.last);
}

/* PQcancel() has no timeout, so a child process calls it. */
static void
request_cancel(PGconn *conn)
{
	pid_t		child = fork();
	char		error[256];

	if (child == 0)
	{
		alarm(CANCEL_S);
		_exit(PQcancel(PQgetCancel(conn), error, sizeof(error)) ? CLI_DONE : CLI_FAILED);
	}
	while (child > 0 && waitpid(child, NULL, 0) < 0 && errno == EINTR)
		continue;
}

/* Returns when PQgetResult() will not block. */
static void
wait_for_result(PGconn *conn)
{
	while (PQisBusy(conn))
	{
		if (received.handled < received.count)
		{
			if (++received.handled == 1)
				request_cancel(conn);
			else
				(void) shutdown(PQsocket(conn), SHUT_RDWR);
		}
		(void) poll(&(struct pollfd) {.fd = PQsocket(conn),.events = POLLIN}, 1, POLL_MS);
		if (!PQconsumeInput(conn))
			return;
	}
}

/* Reads all pending results, and returns the last one. */
static PGresult *
read_results(PGconn *conn)
{
	PGresult   *last = NULL;

	while (PQstatus(conn) == CONNECTION_OK || last == NULL)
	{
		PGresult   *result;

		wait_for_result(conn);
		result = PQgetResult(conn);
		if (result == NULL)
			break;
		PQclear(last);
		last = result;
	}
	return last;
}

/* Like PQexec(), this first discards the results of an earlier asynchronous query. */
PGresult *
cli_exec_params(PGconn *conn, const char *sql, int n, const char *const *values)
{
	struct sigaction previous[N_SIGNALS];
	PGresult   *result = NULL;

	divert_signals(previous);
	PQclear(read_results(conn));
	if (n == CLI_SIMPLE_QUERY ? PQsendQuery(conn, sql) :
		PQsendQueryParams(conn, sql, n, NULL, values, NULL, NULL, 0))
		result = read_results(conn);
	restore_signals(previous);
	return result;
}
