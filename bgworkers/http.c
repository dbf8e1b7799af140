/*
 * bgworkers/http.c - see http.h.
 *
 * A process of its own: a client can hold up nothing of the cluster, and it answers
 * whatever state the node is in, since it connects to no database.  libmicrohttpd
 * runs without threads, in this process's loop, and waits in its latch.
 *
 * A load balancer's check must never wait for a free connection.  So when there are too many,
 * the one that has gone longest without a complete request is closed.
 */
#include "postgres.h"

#include <netdb.h>
#include <sys/socket.h>

#include "access/xact.h"
#include "lib/ilist.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

#include "bgworkers/http.h"
#include "bgworkers/probe.h"
#include "bgworkers/status_page.h"
#include "bgworkers/worker.h"
#include "host/net/tcp.h"
#include "host/os/syscalls.h"
#include "pg/admin/metrics.h"
#include "pg/condition/gate.h"
#include "pg/condition/store.h"
#include "pg/node/shmem.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"

#define RESTART_S			10		/* the port may be taken for a while */

void
mgrepl_http_register(void)
{
	if (mgrepl_http_port != 0)
		mgrepl_worker_register("mgrepl http", "mgrepl http", "mgrepl_http_main", false, RESTART_S, (Datum) 0);
}

#ifdef MGREPL_HTTP

#include <microhttpd.h>

/* bgworkers/page.html, which asks for /status.json. */
static const char page[] =
#include "build/page.h"
;

#define CONNECTIONS_MAX		256
#define CLOSING_MAX			64		/* shut down, but not yet released by libmicrohttpd */
#define CONNECTION_BYTES	16384
#define IDLE_S				10

typedef struct Client
{
	dlist_node	link;
	int			socket;			/* -1: shut down, and not in the list */
} Client;

static dlist_head clients = DLIST_STATIC_INIT(clients);	/* most recently used first */
static int	n_clients = 0;

static void
unlist_client(Client *client)
{
	dlist_delete(&client->link);
	client->socket = -1;
	n_clients--;
}

static void
on_connection(void *arg, struct MHD_Connection *connection, void **context, enum MHD_ConnectionNotificationCode what)
{
	Client	   *client = *context;

	if (what != MHD_CONNECTION_NOTIFY_STARTED)
	{
		if (client->socket >= 0)
			unlist_client(client);
		pfree(client);
		return;
	}
	if (n_clients == CONNECTIONS_MAX)
	{
		Client	   *oldest = dlist_tail_element(Client, link, &clients);

		(void) shutdown(oldest->socket, SHUT_RDWR);
		unlist_client(oldest);
	}
	*context = client = MemoryContextAlloc(TopMemoryContext, sizeof(Client));
	client->socket = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
	dlist_push_head(&clients, &client->link);
	n_clients++;
}

static void
note_request(struct MHD_Connection *connection)
{
	Client	   *client = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;

	if (client->socket >= 0)
		dlist_move_head(&clients, &client->link);
}

static enum MHD_Result
reply(struct MHD_Connection *connection, unsigned int status, const char *type, const char *text, size_t len)
{
	struct MHD_Response *response = MHD_create_response_from_buffer(len, unconstify(char *, text), MHD_RESPMEM_MUST_COPY);
	enum MHD_Result done;

	if (response == NULL)
		return MHD_NO;
	(void) MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, type);
	(void) MHD_add_response_header(response, MHD_HTTP_HEADER_CACHE_CONTROL, "no-store");
	if (status == MHD_HTTP_METHOD_NOT_ALLOWED)
		(void) MHD_add_response_header(response, MHD_HTTP_HEADER_ALLOW, "GET, HEAD");
	done = MHD_queue_response(connection, status, response);
	MHD_destroy_response(response);
	return done;
}

static enum MHD_Result
reply_text(struct MHD_Connection *connection, unsigned int status, const char *text)
{
	return reply(connection, status, "text/plain; charset=utf-8", text, strlen(text));
}

/* This process tests the conditions that concern only load balancers.  It has the server's settings. */
static void
test_conditions(bool has_request)
{
	mgrepl_health_probe_advance(has_request);
	mgrepl_condition_set(MG_COND_READ_ONLY, DefaultXactReadOnly, (MgEvidence) {0});
}

static enum MHD_Result
reply_health(struct MHD_Connection *connection, bool writes)
{
	/* After 404, HAProxy can keep existing sessions although it closes those of a failed node. */
	const char *closed = MHD_lookup_connection_value(connection, MHD_GET_ARGUMENT_KIND, "closed");
	bool		keeps = closed != NULL && strcmp(closed, "404") == 0;
	MgConditionSet obstacles = mgrepl_metrics_obstacles(writes);

	for (MgConditionSet rest = obstacles; rest != 0; rest &= rest - 1)
		keeps &= mgrepl_conditions_first(rest)->keeps_sessions;
	return reply_text(connection, obstacles == 0 ? MHD_HTTP_OK : keeps ? MHD_HTTP_NOT_FOUND : MHD_HTTP_SERVICE_UNAVAILABLE,
					  psprintf("%s\n", mgrepl_metrics_health_text(obstacles)));
}

static enum MHD_Result
reply_metrics(struct MHD_Connection *connection)
{
	StringInfoData text;

	initStringInfo(&text);
	mgrepl_metrics_write(&text);
	return reply(connection, MHD_HTTP_OK, "text/plain; version=0.0.4; charset=utf-8", text.data, (size_t) text.len);
}

static enum MHD_Result
answer(void *arg, struct MHD_Connection *connection, const char *path, const char *method, const char *version,
	   const char *upload, size_t *upload_size, void **request)
{
	static int	seen;
	StringInfoData text;

	if (strcmp(method, MHD_HTTP_METHOD_GET) != 0 && strcmp(method, MHD_HTTP_METHOD_HEAD) != 0)
		return reply_text(connection, MHD_HTTP_METHOD_NOT_ALLOWED, "only GET and HEAD are supported\n");

	/* The first call is for the headers: the answer comes when the request is there. */
	if (*request == NULL)
	{
		*request = &seen;
		return MHD_YES;
	}
	note_request(connection);
	test_conditions(true);
	if (strcmp(path, "/health") == 0)
		return reply_health(connection, true);
	if (strcmp(path, "/health/read") == 0)
		return reply_health(connection, false);
	if (strcmp(path, "/") == 0)
		return reply(connection, MHD_HTTP_OK, "text/html; charset=utf-8", page, strlen(page));
	if (strcmp(path, "/metrics") == 0)
		return reply_metrics(connection);
	if (strcmp(path, "/status.json") != 0)
		return reply_text(connection, MHD_HTTP_NOT_FOUND, "not found; available paths are /, /health, /health/read and /metrics\n");
	initStringInfo(&text);
	mgrepl_status_page_write(&text);
	return reply(connection, MHD_HTTP_OK, "application/json", text.data, (size_t) text.len);
}

static struct MHD_Daemon *
start(void)
{
	bool		any = strcmp(mgrepl_http_address, "*") == 0;
	unsigned int ipv6 = any ? MHD_USE_DUAL_STACK : MHD_USE_IPv6;
	struct addrinfo hints = {.ai_family = AF_UNSPEC,.ai_socktype = SOCK_STREAM,.ai_flags = AI_PASSIVE};
	struct addrinfo *found;
	struct MHD_Daemon *daemon;
	char		port[16];
	char		reason[MG_REASON_BYTES_MAX];
	int			rc;

	if (!mg_syscalls_check(MG_SYSCALLS_HTTP, reason))
		ereport(ERROR, (errmsg("mgrepl cannot serve HTTP: %s", reason), errhint(MG_SYSCALLS_HINT)));
	snprintf(port, sizeof(port), "%d", mgrepl_http_port);
	if (any)
		hints.ai_family = mg_tcp_has_ipv6() ? AF_INET6 : AF_INET;
	rc = getaddrinfo(any ? NULL : mgrepl_http_address, port, &hints, &found);
	if (rc != 0)
		ereport(ERROR,
				(errmsg("could not resolve mgrepl.http_address \"%s\": %s", mgrepl_http_address, gai_strerror(rc)),
				 errhint("Specify a host name or address of this machine, or * for all addresses.")));
	errno = 0;
	daemon = MHD_start_daemon(MHD_USE_EPOLL | (found->ai_family == AF_INET6 ? ipv6 : 0), (uint16) mgrepl_http_port,
							  NULL, NULL, answer, NULL,
							  MHD_OPTION_SOCK_ADDR, found->ai_addr,
							  MHD_OPTION_CONNECTION_LIMIT, (unsigned int) (CONNECTIONS_MAX + CLOSING_MAX),
							  MHD_OPTION_NOTIFY_CONNECTION, on_connection, NULL,
							  MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t) CONNECTION_BYTES,
							  MHD_OPTION_CONNECTION_TIMEOUT, (unsigned int) IDLE_S,
							  MHD_OPTION_END);
	if (daemon == NULL)
		ereport(ERROR,
				(errmsg("mgrepl could not listen for HTTP at %s port %d: %m", mgrepl_http_address, mgrepl_http_port),
				 errhint("mgrepl retries every %d s. If the port is in use, change mgrepl.http_port.", RESTART_S)));
	freeaddrinfo(found);
	return daemon;
}

void
mgrepl_http_main(Datum arg)
{
	MemoryContext scratch;
	struct MHD_Daemon *daemon;
	int			events;

	mgrepl_worker_init("mgrepl http");
	scratch = AllocSetContextCreate(TopMemoryContext, "mgrepl http", ALLOCSET_DEFAULT_SIZES);
	MemoryContextSwitchTo(scratch);
	daemon = start();
	events = MHD_get_daemon_info(daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd;
	for (;;)
	{
		long		sample_ms = mgrepl_status_page_sample();
		MHD_UNSIGNED_LONG_LONG pause_ms;

		test_conditions(false);
		(void) MHD_run(daemon);
		MemoryContextReset(scratch);
		if (MHD_get_timeout(daemon, &pause_ms) != MHD_YES)
			pause_ms = sample_ms;
		(void) WaitLatchOrSocket(MyLatch, WL_LATCH_SET | WL_SOCKET_READABLE | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
								 events, (long) Min(pause_ms, sample_ms), MgWaitEvent(MAIN));
		ResetLatch(MyLatch);
		mgrepl_worker_interrupts();
	}
}

#else

void
mgrepl_http_main(Datum arg)
{
	proc_exit(0);				/* pg/util/guc.c refuses the port */
}

#endif
