/*
 * cli/checksums.c - see checksums.h.
 *
 * pg_checksums changes only the checksum field of each page, and updates pg_control after all
 * pages are on disk.  An interruption is therefore harmless.  But it would overwrite the changes of
 * a server that starts meanwhile, as after a package upgrade.  A postmaster.pid of our own cannot
 * prevent that, because pg_ctlcluster removes it.  So the library tests a lock; see pg/mgrepl.c.
 */
#include "cli/checksums.h"

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

/* Up to this size, the restart of init takes only seconds longer. */
#define INIT_SIZE_MAX "1 GB"

/* pg_rewind and incremental backups would mix pages with and without checksums. */
static const char obstacle_sql[] =
"SELECT CASE WHEN (SELECT sum(pg_database_size(oid)) FROM pg_database)"
"  > pg_size_bytes('" INIT_SIZE_MAX "') THEN 'has more than " INIT_SIZE_MAX " of data'"
" WHEN EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'walsender' AND datid IS NULL)"
"  OR EXISTS (SELECT FROM pg_replication_slots WHERE slot_type = 'physical')"
"  THEN 'uses physical replication'"
" WHEN current_setting('summarize_wal', true) = 'on' THEN 'is set up for incremental backups' END"
" WHERE current_setting('data_checksums') = 'off'";

bool
cli_checksums_suit_init(PGconn *conn)
{
	PGresult   *row = cli_query(conn, obstacle_sql, 0, NULL);
	bool		are_off = PQntuples(row) > 0;
	bool		suits = are_off && PQgetisnull(row, 0, 0);

	if (are_off && !suits)
		cli_say("data checksums stay off, because the server %s; when all nodes have joined, run "
				"mgreplctl checksums on each", PQgetvalue(row, 0, 0));
	PQclear(row);
	return suits;
}

static bool
run_program(const cli_server *server, const char *what, const char *const *args)
{
	char		path[CLI_PATH_MAX];
	mg_program	program = {.path = path};

	cli_find_program(server->bindir, "pg_checksums", path);
	cli_program_add(&program, args);
	return cli_program_watch(&program, what);
}

bool
cli_checksums_check_program(const cli_server *server)
{
	return run_program(server, NULL, (const char *const[]) {"--version", NULL});
}

/* A server creates postmaster.pid before it tests the lock, so one of the two sees the other. */
bool
cli_checksums_enable(const cli_server *server)
{
	const char *const args[] = {"--enable", "--progress", "--pgdata", server->pgdata, NULL};
	char		path[CLI_PATH_MAX];
	int			lock = open(cli_server_path(server, "global", path), O_RDONLY | O_CLOEXEC);
	bool		good = false;

	cli_say("enabling data checksums");
	if (lock < 0 || flock(lock, LOCK_EX | LOCK_NB) != 0)
		cli_error("could not lock \"%s\": %m", path);
	else if (access(cli_server_path(server, "postmaster.pid", path), F_OK) == 0)
		cli_error("the server was started again, or was not shut down cleanly");
	else
		good = run_program(server, "checksums", args);
	if (lock >= 0)
		close(lock);
	if (!good)
		cli_hint("The data is intact. To enable data checksums, run mgreplctl checksums.");
	return good;
}
