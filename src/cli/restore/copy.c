/*
 * cli/restore/copy.c - see copy.h.
 */
#include "cli/restore/copy.h"

#include <unistd.h>

#include "cli/restore/archive.h"
#include "cli/restore/evidence.h"
#include "cli/restore/files.h"
#include "cli/restore/recovery.h"
#include "cli/restore/sharding.h"
#include "cli/restore/staging.h"
#include "cli/restore/target.h"

static bool
check_directories(cli_restore *p, bool *existed)
{
	const cli_server *server = &p->node.server;

	*existed = access(server->pgdata, F_OK) == 0;
	if ((cli_files_has_data(server, server->pgdata) || access(server->pgdata, W_OK) != 0) &&
		!cli_directory_is_free(server->pgdata, existed))
	{
		cli_hint("To replace the data of a node and restore its cluster, add --in-place.");
		return false;
	}
	return cli_files_check_backup(p) && cli_files_find_places(p);
}

static int
archive_source(cli_restore *p)
{
	PGconn	   *conn;
	int			code = cli_archive_connect(p->source, p->backup, &conn);

	if (code == CLI_DONE && !cli_archive_current_wal(p, conn))
		code = CLI_FAILED;
	PQfinish(conn);
	return code;
}

/* A server that is starting may have no postmaster.pid yet, so its files must stay. */
static bool
must_keep_unrecovered(const cli_restore *p)
{
	const cli_server *server = &p->node.server;

	if (cli_interrupted)
		cli_error("interrupted");
	if (cli_interrupted || cli_server_is_running(server))
		cli_hint("The server continues its recovery. To start over, stop it and empty \"%s\"%s.",
				 server->pgdata, p->n_places > 0 ? " and its tablespaces" : "");
	else if (strcmp(conf_get(&p->recovery, "recovery_target_action"), "promote") != 0)
		cli_hint("The copy is kept, because recovery_target_action may have stopped the server at "
				 "its target. Check its log.");
	else
		return false;
	return true;
}

/* Sets `*keeps` if the copy could not be examined, because its recovery may have taken hours. */
static bool
finish(cli_restore *p, bool *keeps)
{
	PGconn	   *conn = cli_recovery_connect(p);
	bool		good;

	*keeps = conn == NULL || !cli_recovery_report(p, conn) || !cli_recovery_keep_history(p, conn);
	if (*keeps)
		cli_hint("The recovered server keeps running outside the cluster. It was not checked for "
				 "missing commits%s.", p->staging ? ", and is no staging copy yet" : "");
	good = !*keeps && cli_evidence_check_reached(p, conn) &&
		(!p->staging || cli_staging_convert(p, conn));
	if (good && !p->staging)
		cli_say("The server is running on port %s, outside the cluster. To read its tables, set "
				"mgrepl.dirty_reads = on.", PQport(conn));
	if (good && !p->staging)
		cli_sharding_explain_restore(p, conn);
	PQfinish(conn);
	return good;
}

static void
remove_copy(cli_restore *p, bool existed)
{
	cli_server *server = &p->node.server;

	cli_interrupted = 0;
	if (cli_server_is_running(server) && !cli_server_stop(server))
		return;
	cli_say("removing the copy");
	cli_files_find_new_places(p);
	cli_files_clear_places(p);
	cli_files_clear(server, server->pgdata, existed);
}

int
cli_restore_copy(cli_restore *p)
{
	bool		existed;
	bool		keeps = false;
	int			code;

	if (!check_directories(p, &existed) || !cli_target_plan(p, &p->saved) || !cli_recovery_plan(p))
		return CLI_REFUSED;
	cli_catch_signals();
	if (p->source != NULL && (code = archive_source(p)) != CLI_DONE)
		return code;

	/* Another command may have filled the directories in the meantime. */
	if (!cli_evidence_check(p) || !check_directories(p, &existed))
		return CLI_REFUSED;
	if (cli_files_copy(p, p->node.server.pgdata) && cli_evidence_check_deferred(p) &&
		cli_files_configure(p, false) && cli_recovery_request(p))
	{
		if (!cli_recovery_run(p))
		{
			if (must_keep_unrecovered(p))
				return CLI_FAILED;
		}
		else if (finish(p, &keeps))
			return CLI_DONE;
	}
	if (!keeps)
		remove_copy(p, existed);
	return CLI_FAILED;
}
