/*
 * cli/statement.c - runs a statement that a signal can cancel; see cli.h.
 *
 * A statement that waits for a lock keeps its other locks, so it is canceled even if the signal
 * ends the program.  Anything that needs a second connection runs in a child process, because libpq
 * blocks while it connects.
 */
#include "cli/cli.h"

#include <errno.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "host/os/clock.h"

#define POLL_MS			100
#define CANCEL_S		5
#define RECANCEL_US		INT64_C(1000000)	/* the server ignores a request that comes too early */
#define EXPLAIN_S		5
#define N_SIGNALS		3

static const int signals[N_SIGNALS] = {SIGINT, SIGTERM, SIGHUP};

void		(*cli_explain_wait) (const cli_statement *statement, int seconds);

/* The signals that have arrived during the current statement */
static volatile struct
{
	sig_atomic_t count;
	sig_atomic_t last;
}			received;

typedef struct execution
{
	const cli_statement *statement;
	int64_t		started_us;
	int64_t		cancel_us;		/* when the next cancel request may be sent */
	int64_t		explain_us;		/* when cli_explain_wait is called next */
	pid_t		explainer;		/* the child that has called it, or 0 */
} execution;

/* ---- signals ---- */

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

/* ---- child processes ---- */

static void
await_child(pid_t child)
{
	while (child > 0 && waitpid(child, NULL, 0) < 0 && errno == EINTR)
		continue;
}

/* Returns the process that sends the request.  PQcancel() has no timeout of its own. */
static pid_t
request_cancel(PGconn *conn)
{
	pid_t		child = fork();
	char		error[256];

	if (child == 0)
	{
		alarm(CANCEL_S);
		_exit(PQcancel(PQgetCancel(conn), error, sizeof(error)) ? CLI_DONE : CLI_FAILED);
	}
	return child;
}

static void
cancel_all(const cli_statement *statement)
{
	pid_t		children[CLI_CONNECTIONS_MAX] = {0};

	for (int i = 0; i < statement->n_conns; i++)
		if (PQtransactionStatus(statement->conns[i]) == PQTRANS_ACTIVE)
			children[i] = request_cancel(statement->conns[i]);
	for (int i = 0; i < statement->n_conns; i++)
		await_child(children[i]);
}

static void
stop_explainer(execution *e)
{
	if (e->explainer > 0)
		(void) kill(e->explainer, SIGKILL);
	await_child(e->explainer);
	e->explainer = 0;
}

static void
start_explainer(execution *e, int64_t now_us)
{
	void		(*explain) (const cli_statement *, int) = cli_explain_wait;

	stop_explainer(e);
	e->explain_us = now_us + CLI_NEXT_MENTION_US;
	fflush(stdout);
	e->explainer = fork();
	if (e->explainer != 0)
		return;
	alarm(EXPLAIN_S);
	cli_explain_wait = NULL;	/* for the child's own statements */
	explain(e->statement, (int) ((now_us - e->started_us) / 1000000));
	_exit(CLI_DONE);
}

/* ---- results ---- */

/* Does what is due while a server works on the statement. */
static void
attend(execution *e)
{
	const cli_statement *statement = e->statement;
	int64_t		now_us = mg_clock_monotonic_us();

	if (received.count > 1)
	{
		for (int i = 0; i < statement->n_conns; i++)
			(void) shutdown(PQsocket(statement->conns[i]), SHUT_RDWR);
	}
	else if (received.count == 1 && now_us >= e->cancel_us)
	{
		cancel_all(statement);
		e->cancel_us = mg_clock_monotonic_us() + RECANCEL_US;
	}
	else if (cli_explain_wait != NULL && now_us >= e->explain_us)
		start_explainer(e, now_us);
	if (statement->show_progress != NULL)
		statement->show_progress();
}

/* Returns when PQgetResult() will not block. */
static void
wait_for_result(execution *e, PGconn *conn)
{
	while (PQisBusy(conn))
	{
		attend(e);
		(void) poll(&(struct pollfd) {.fd = PQsocket(conn),.events = POLLIN}, 1, POLL_MS);
		if (!PQconsumeInput(conn))
			return;
	}
}

/* Reads all pending results, and returns the last one. */
static PGresult *
read_results(execution *e, PGconn *conn)
{
	PGresult   *last = NULL;

	while (PQstatus(conn) == CONNECTION_OK || last == NULL)
	{
		PGresult   *result;

		wait_for_result(e, conn);
		result = PQgetResult(conn);
		if (result == NULL)
			break;
		PQclear(last);
		last = result;
	}
	return last;
}

static bool
send_statement(const cli_statement *statement, PGconn *conn)
{
	if (statement->n_values == CLI_SIMPLE_QUERY)
		return PQsendQuery(conn, statement->sql) == 1;
	return PQsendQueryParams(conn, statement->sql, statement->n_values, NULL, statement->values,
							 NULL, NULL, 0) == 1;
}

/* Like PQexec(), this first discards the results of an earlier asynchronous query. */
void
cli_exec_all(const cli_statement *statement, PGresult **results)
{
	int64_t		now_us = mg_clock_monotonic_us();
	execution	e = {.statement = statement,.started_us = now_us};
	struct sigaction previous[N_SIGNALS];
	bool		is_sent[CLI_CONNECTIONS_MAX];
	int			n = statement->n_conns;

	MG_ASSERT(n <= CLI_CONNECTIONS_MAX);
	e.explain_us = now_us + CLI_FIRST_MENTION_US;
	divert_signals(previous);
	for (int i = 0; i < n; i++)
	{
		PQclear(read_results(&e, statement->conns[i]));
		is_sent[i] = send_statement(statement, statement->conns[i]);
	}
	for (int i = 0; i < n; i++)
		results[i] = is_sent[i] ? read_results(&e, statement->conns[i]) : NULL;
	stop_explainer(&e);
	restore_signals(previous);
}

PGresult *
cli_exec_params(PGconn *conn, const char *sql, int n, const char *const *values)
{
	cli_statement statement = {
		.conns = &conn,.n_conns = 1,.sql = sql,.n_values = n,.values = values
	};
	PGresult   *result;

	cli_exec_all(&statement, &result);
	return result;
}
