/*
 * cli/maintenance/node.c - what one tells a single node: begin a cluster, leave it, keep out of its
 * flow.  Each calls the function of that name, and waits until the node is in the state
 * that it was told to reach.
 */
#include "cli/command.h"

#include <poll.h>
#include <string.h>

#include "cli/maintenance/rebuild.h"
#include "cli/waits.h"
#include "host/os/clock.h"

#define LOOK_MS		50
#define WAIT_US		INT64_C(60000000)

/* Runs it on the node; then its state is told.  `state`: to be reached, NULL: any will do. */
static int
tell(const cli_target *target, const char *sql, const char *state)
{
	PGconn	   *conn = cli_connect(target);
	PGresult   *result;
	int64_t		end = mg_clock_monotonic_us() + WAIT_US;
	int64_t		mention_us = 0;
	char		present[64] = "";
	char		name[256] = "";
	bool		reached = false;

	if (conn == NULL)
		return CLI_NO_SERVER;
	result = cli_query(conn, sql, 0, NULL);
	while (result != NULL && !cli_interrupted && mg_clock_monotonic_us() < end &&
		   cli_value(conn, "SELECT value FROM mgrepl.status WHERE name = 'node_state'", NULL, present, sizeof(present)))
	{
		reached = state == NULL || strcmp(present, state) == 0;
		if (reached)
			break;
		cli_waits_mention(&mention_us, "the node to become %s; it is %s", state, present);
		(void) poll(NULL, 0, LOOK_MS);
	}
	if (result != NULL && cli_value(conn, "SELECT value FROM mgrepl.status WHERE name = 'node_name'", NULL, name, sizeof(name)))
		cli_say("%s is %s", name, present);
	if (result != NULL && !reached && state != NULL)
	{
		cli_error("the command was accepted, but the node is not %s yet", state);
		cli_hint("Run mgreplctl status to see the reason.");
	}
	PQclear(result);
	PQfinish(conn);
	return reached ? CLI_DONE : CLI_FAILED;
}

static bool force;
static bool rebuild_others;

static int
run_bootstrap(cli_target *target, const char *const *args)
{
	if (rebuild_others && !force)
	{
		cli_error("--rebuild-others requires --force");
		return cli_usage();
	}
	cli_catch_signals();
	if (rebuild_others)
		return cli_rebuild_others(target);
	return tell(target, force ? "SELECT mgrepl.bootstrap(force => true)" : "SELECT mgrepl.bootstrap()", "SYNCED");
}

const cli_command cli_bootstrap_command = {
	"bootstrap", "makes a node the first member of its cluster",
	"[--force [--rebuild-others]] [CONNECTION]",
	"Run it on the first node, before the others join. Members that restart find each other "
	"automatically.",
	.options = CLI_OPTIONS(
		{"force", 0, "abandon the previous members and any data that only they hold; on a member, "
			"this closes the old cluster; use it when a majority is permanently lost",.flag = &force},
		{"rebuild-others", 0, "if all nodes are INCONSISTENT: also replace the data of the others "
			"by a copy of this node's",.flag = &rebuild_others},
		{.include = cli_connection_options}),
	.run = run_bootstrap
};

static int
run_leave(cli_target *target, const char *const *args)
{
	cli_catch_signals();
	return tell(target, "SELECT mgrepl.leave()", "OPEN");
}

const cli_command cli_leave_command = {
	"leave", "takes a node out of its cluster; its server keeps running",
	"[CONNECTION]",
	"The node no longer counts toward the quorum. To rejoin, run SELECT mgrepl.join(). To "
	"replace its data, use mgreplctl rebuild instead, which keeps its votes.",
	.options = cli_connection_options,
	.run = run_leave
};

static int
run_desync(cli_target *target, const char *const *args)
{
	cli_catch_signals();
	if (strcmp(args[0], "on") != 0 && strcmp(args[0], "off") != 0)
	{
		cli_error("desync needs \"on\" or \"off\"");
		return cli_usage();
	}
	if (strcmp(args[0], "on") == 0)
		return tell(target, "SELECT mgrepl.desync(true)", "DONOR");
	return tell(target, "SELECT mgrepl.desync(false)", NULL);	/* a node that gives a joiner its data stays DONOR */
}

const cli_command cli_desync_command = {
	"desync", "exempts a node from flow control, for maintenance",
	"[CONNECTION] {on | off}",
	"on: the other nodes do not wait for this node when it lags, so VACUUM FULL, REINDEX and "
	"CLUSTER can run on it without blocking writers. off: the node catches up and takes part in "
	"flow control again.",
	.options = cli_connection_options,
	.argument = "\"on\" or \"off\"",.run = run_desync
};
