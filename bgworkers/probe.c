/*
 * bgworkers/probe.c - see probe.h.
 *
 * There are two tests.  A connection that sends nothing shows whether the postmaster responds and
 * can fork.  A background worker that connects to the main database shows whether a new process
 * gets through its initialization.  A real login would need a password, and the failures of
 * clients' logins can be specific to a role or a database.
 */
#include "postgres.h"

#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "bgworkers/probe.h"
#include "bgworkers/worker.h"
#include "host/os/clock.h"
#include "pg/condition/login_test.h"
#include "pg/condition/store.h"
#include "pg/node/shmem.h"
#include "pg/util/own_server.h"

#define CONNECT_MS		1000	/* between two test connections */
#define SILENT_MS		2000
#define LOGIN_MS		5000	/* between two test logins */
#define WANTED_MS		120000	/* longer than the interval of a load balancer's checks */

static struct
{
	int64		wanted_until_ms;
	int64		login_at_ms;
	MgWorkRequest login;

	/* the test connection */
	int			fd;				/* -1: there is none */
	bool		has_sent_eof;
	int64		connect_at_ms;
	int64		silent_since_ms;	/* 0: the postmaster has answered */
}			probe = {.fd = -1};

/* ---- the postmaster ---- */

/* Has the server closed the connection?  It does so silently when a client sends nothing. */
static bool
connection_has_ended(void)
{
	struct pollfd state = {.fd = probe.fd, .events = POLLIN | POLLOUT};

	if (poll(&state, 1, 0) <= 0)
		return false;
	if (!probe.has_sent_eof && (state.revents & POLLOUT) != 0)
		probe.has_sent_eof = shutdown(probe.fd, SHUT_WR) == 0;
	return (state.revents & ~POLLOUT) != 0;
}

static void
start_connection(int64 now_ms)
{
	probe.fd = mgrepl_own_server_connect();
	probe.has_sent_eof = false;
	probe.connect_at_ms = now_ms + CONNECT_MS;

	/* Only a full backlog continues the silence.  Other errors say nothing about the postmaster. */
	if (probe.fd < 0 && errno != EAGAIN)
		probe.silent_since_ms = 0;
	else if (probe.fd >= 0 || probe.silent_since_ms == 0)
		probe.silent_since_ms = now_ms;
}

/* If the postmaster cannot fork, it sends 'E' and a line of text.  A test login clears that. */
static void
end_connection(void)
{
	char		reply[MG_REASON_BYTES_MAX] = "";

	if (recv(probe.fd, reply, sizeof(reply) - 1, MSG_DONTWAIT) > 0 && reply[0] == 'E')
	{
		reply[strcspn(reply, "\n")] = '\0';
		(void) mgrepl_condition_raise(MG_COND_LOGINS_FAIL, (MgEvidence) {.detail = reply + 1});
	}
	(void) close(probe.fd);
	probe.fd = -1;
	probe.silent_since_ms = 0;
}

static void
test_postmaster(int64 now_ms)
{
	if (probe.fd < 0 && now_ms >= probe.connect_at_ms &&
		(now_ms < probe.wanted_until_ms || probe.silent_since_ms != 0))
		start_connection(now_ms);
	if (probe.fd >= 0 && connection_has_ended())
		end_connection();
	mgrepl_condition_set(MG_COND_POSTMASTER_SILENT,
						 probe.silent_since_ms != 0 && now_ms - probe.silent_since_ms >= SILENT_MS,
						 (MgEvidence) {0});
}

/* ---- a login ---- */

void
mgrepl_health_probe_main(const MgWork *work)
{
	mgrepl_login_test_begin();
	mgrepl_worker_connect();
	mgrepl_login_test_passed();
}

/* Without a slot for the worker there is no result, and an old one must not close the node. */
static void
test_login(int64 now_ms)
{
	static MgWorkKind login = {
		.type = "mgrepl probe",.function = "mgrepl_health_probe_main",.limit = 1
	};

	/* Connections that hang before their login can take all child slots of the postmaster. */
	if (mgrepl_work_take_failure(&probe.login) && !mgrepl_condition_is_raised(MG_COND_LOGINS_FAIL))
		(void) mgrepl_condition_raise(MG_COND_LOGINS_FAIL, (MgEvidence) {
			.detail = "the postmaster could not start a process",
			.remedy = MG_WORK_NO_PROCESS_HINT
		});
	if (now_ms < probe.login_at_ms ||
		(now_ms >= probe.wanted_until_ms && !mgrepl_condition_is_raised(MG_COND_LOGINS_FAIL)) ||
		pg_atomic_read_u32(&mgrepl_shared->database) != MG_DATABASE_THERE)
		return;
	probe.login_at_ms = now_ms + LOGIN_MS;
	if (mgrepl_work_start_watched((MgWork) {.kind = &login}, &probe.login) == MG_WORK_REFUSED)
		(void) mgrepl_condition_clear(MG_COND_LOGINS_FAIL);
}

void
mgrepl_health_probe_advance(bool is_wanted)
{
	int64		now_ms = mg_clock_monotonic_us() / 1000;

	if (is_wanted)
		probe.wanted_until_ms = now_ms + WANTED_MS;
	test_postmaster(now_ms);
	test_login(now_ms);
}
