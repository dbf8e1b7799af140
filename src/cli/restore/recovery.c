/*
 * cli/restore/recovery.c - see recovery.h.
 */
#include "cli/restore/recovery.h"

#include <poll.h>
#include <stdlib.h>

#include "cli/restore/files.h"
#include "cli/restore/isolation.h"
#include "host/os/clock.h"
#include "sst/data_files.h"

#define POLL_MS		50
#define GTID_BYTES	128

/* Defaults with which a copy can run beside its original, and this program can read its log */
static const char *const copy_defaults[][2] = {
	{"logging_collector", "off"},
	{"listen_addresses", "localhost"},
	{"port", "5499"},
};

/* ---- settings ---- */

static bool
separate_copy(cli_restore *p)
{
	cli_setup  *node = &p->node;

	for (size_t i = 0; i < sizeof(copy_defaults) / sizeof(copy_defaults[0]); i++)
		if (!cli_setup_default(node, copy_defaults[i][0], copy_defaults[i][1]))
			return false;
	return cli_setup_default(node, "mgrepl.listen_address", node->listen_address);
}

bool
cli_recovery_plan(cli_restore *p)
{
	if (!p->in_place && !separate_copy(p))
		return false;

	/* Without hot_standby, the first connection shows that recovery has ended. */
	if ((!p->in_place && conf_get(&p->node.settings, "hot_standby") != NULL) ||
		conf_set(&p->recovery, "hot_standby", "off"))
		return true;
	cli_error("there are too many settings");
	return false;
}

bool
cli_recovery_request(const cli_restore *p)
{
	return conf_write(p->node.server.pgdata, &p->recovery) && cli_isolation_begin(p) &&
		cli_files_write(&p->node.server, "recovery.signal", "");
}

/* ---- recovery ---- */

bool
cli_recovery_run(const cli_restore *p)
{
	const cli_server *server = &p->node.server;

	if (!cli_server_start(server))
		return false;
	if (cli_server_wait_ready(server, false) && !cli_interrupted)
		return true;
	if (!cli_interrupted)
	{
		cli_error("recovery failed");
		cli_server_show_errors(server);
	}
	return false;
}

PGconn *
cli_recovery_connect(const cli_restore *p)
{
	PGconn	   *conn = cli_server_connect(&p->node.server, &p->target);

	if (conn == NULL || (cli_execute(conn, "SET search_path = pg_catalog") &&
						 cli_execute(conn, "SET synchronous_commit = local")))
		return conn;
	PQfinish(conn);
	return NULL;
}

/* The provider reads the position shortly after the server has become ready. */
static bool
wait_for_position(const cli_server *server, PGconn *conn, char gtid[GTID_BYTES])
{
	int64_t		end = mg_clock_monotonic_us() + (int64_t) server->timeout_s * 1000000;

	while (cli_value(conn, "SELECT coalesce(mgrepl.gtid(), '')", NULL, gtid, GTID_BYTES))
	{
		if (gtid[0] != '\0')
			return true;
		if (cli_interrupted || mg_clock_monotonic_us() > end)
			break;
		(void) poll(NULL, 0, POLL_MS);
	}
	cli_error("recovery has ended, but the server did not report its position");
	cli_hint("Check that it loads mgrepl, with the right mgrepl.database.");
	return false;
}

bool
cli_recovery_report(const cli_restore *p, PGconn *conn)
{
	char		gtid[GTID_BYTES];
	char		reached[64];

	if (!wait_for_position(&p->node.server, conn, gtid))
		return false;
	printf("GTID: %s\n", gtid);
	if (cli_value(conn, "SELECT pg_last_xact_replay_timestamp()", NULL, reached, sizeof(reached)))
		cli_say("The last recovered commit is from %s.", reached);
	else
		cli_say("No commit was recovered after the backup.");
	(void) fflush(stdout);
	return true;
}

bool
cli_recovery_keep_history(const cli_restore *p, PGconn *conn)
{
	const char *sql = "SELECT format('pg_wal/%s.history',"
		" left(pg_walfile_name(pg_current_wal_lsn()), 8))";
	char		name[64];
	char		path[CLI_PATH_MAX];
	char	   *text = cli_value(conn, sql, NULL, name, sizeof(name)) ?
		cli_read_file(cli_server_path(&p->node.server, name, path)) : NULL;
	bool		good = text != NULL &&
		cli_files_write(&p->node.server, MG_RESTORE_HISTORY_FILE, text);

	free(text);
	return good;
}

bool
cli_recovery_bootstrap(const cli_restore *p, PGconn *conn, const char *address)
{
	const cli_server *server = &p->node.server;
	char		gtid[GTID_BYTES];
	conf		settings = {.n = 0};
	bool		good = wait_for_position(server, conn, gtid) &&
		cli_execute(conn, "SELECT mgrepl.bootstrap(force => true)") &&
		conf_set(&settings, "mgrepl.cluster_address", address) &&
		conf_write(server->pgdata, &settings) && cli_execute(conn, "SELECT pg_reload_conf()") &&
		cli_server_wait_synced(server, conn, p->node.name);

	conf_free(&settings);
	return good;
}
