/*
 * cli/restore/recovery.h - recovers the files in the data directory, isolated from the cluster.
 *
 * Functions that return false or NULL have reported why.
 */
#ifndef MG_CLI_RESTORE_RECOVERY_H
#define MG_CLI_RESTORE_RECOVERY_H

#include "cli/restore/plan.h"

/* Adds the settings with which the server recovers, apart from those of target.h. */
extern bool cli_recovery_plan(cli_restore *p);

/* Writes p->recovery and recovery.signal, and isolates the server (isolation.h). */
extern bool cli_recovery_request(const cli_restore *p);

/*
 * Starts the server and waits for the end of recovery, without a deadline.  After an interruption
 * the server continues.
 */
extern bool cli_recovery_run(const cli_restore *p);

/* Prints the position that the server has reached.  Fails if the server reports none. */
extern bool cli_recovery_report(const cli_restore *p, PGconn *conn);

/* Writes MG_RESTORE_HISTORY_FILE, by which mgrepl.attach_group() compares restored clusters. */
extern bool cli_recovery_keep_history(const cli_restore *p, PGconn *conn);

/* A session on the recovered server, whose commits do not wait for a standby. */
extern PGconn *cli_recovery_connect(const cli_restore *p);

/*
 * Makes a recovered server that runs without a cluster address the only member of a new branch.
 * Then `address` becomes its mgrepl.cluster_address in postgresql.auto.conf; NULL removes that.
 */
extern bool cli_recovery_bootstrap(const cli_restore *p, PGconn *conn, const char *address);

#endif							/* MG_CLI_RESTORE_RECOVERY_H */
