/*
 * cli/server.h - the PostgreSQL server on this machine that init, join and restore set up.
 *
 * supervisor.h decides how it is started and stopped.  Functions that return false or NULL have
 * reported why, unless noted.
 */
#ifndef MG_CLI_SERVER_H
#define MG_CLI_SERVER_H

#include "cli/unit.h"

#define CLI_SERVER_LOG "server.log"

typedef struct cli_server
{
	char		pgdata[CLI_PATH_MAX - 64];	/* absolute, with room for the names of its files */
	const char *bindir;			/* NULL: search for the programs */
	const char *log;			/* NULL: CLI_SERVER_LOG in pgdata */
	int			timeout_s;
	bool		timeout_is_firm;	/* otherwise, progress restarts the timeout */
	bool		may_stay_outside;	/* see cli_server_wait_synced() */
	const char *archive;		/* the WAL to recover, for progress; NULL: pg_wal */
	bool		was_stopped;	/* by cli_server_stop() */
	cli_unit	unit;			/* as cli_server_locate() found it */
	bool		unit_is_outdated;	/* it would start the programs of another installation */
	struct
	{
		char		version[16];	/* "": not a Debian cluster */
		char		name[64];
		char		port[16];
		char		bindir[64];
	}			debian;
} cli_server;

/*
 * Set the data directory: `pgdata`, else $PGDATA, else that of the only Debian cluster.  Root
 * becomes the server's user here (root.h), so call this before using any file of the server.
 */
extern bool cli_server_locate(cli_server *server, const char *pgdata);

static inline bool
cli_server_is_debian(const cli_server *server)
{
	return server->debian.version[0] != '\0';
}

/* The path of a file in the data directory. */
extern const char *cli_server_path(const cli_server *server, const char *name,
								   char to[CLI_PATH_MAX]);

/* These five report nothing. */
extern bool cli_server_has_file(const cli_server *server, const char *name);
extern pid_t cli_server_pid(const cli_server *server);	/* 0: not running */
extern bool cli_server_exists(const cli_server *server);
extern bool cli_server_is_running(const cli_server *server);
extern bool cli_server_is_ready(const cli_server *server);	/* accepts connections */

extern bool cli_server_start(const cli_server *server);
extern bool cli_server_stop(cli_server *server);

/* The server of `conn` keeps its process ID, arguments and log, so no supervisor is involved. */
extern bool cli_server_restart(cli_server *server, PGconn *conn);

/* At the end of a command: print what is left to do for a server that it has started. */
extern void cli_server_warn_of_unit(void);

/* Wait for the end of recovery, and show its progress.  Reports no error. */
extern bool cli_server_wait_ready(const cli_server *server, bool with_timeout);

/* The same for a server that may be restarting in place.  False also if it has stopped. */
extern bool cli_server_wait_restart(const cli_server *server);

/* Print the errors at the end of the server's log, and where that log is. */
extern void cli_server_show_errors(const cli_server *server);

/* Connect by the socket or address in postmaster.pid.  `target` supplies everything else. */
extern PGconn *cli_server_connect(const cli_server *server, const cli_target *target);

/*
 * Wait until the node is SYNCED or DONOR, and print that.  With `may_stay_outside`, the wait also
 * succeeds for a node that is in no cluster and will not ask to join one.
 */
extern bool cli_server_wait_synced(const cli_server *server, PGconn *conn, const char *name);

#endif							/* MG_CLI_SERVER_H */
