/*
 * cli/init/bootstrap.h - the steps of init after the restart: it creates the extension and the
 * cluster, and prints the commands for the invited nodes.
 *
 * A bootstrap is never undone, because clients may have committed since.  After a later failure,
 * the same command therefore continues where that run has ended.
 */
#ifndef MG_CLI_INIT_BOOTSTRAP_H
#define MG_CLI_INIT_BOOTSTRAP_H

#include "cli/init/plan.h"

/* A failure has been reported. */
typedef enum init_outcome
{
	INIT_NOT_SERVING = 0,		/* failed; the server needs its previous settings back */
	INIT_SERVING,				/* failed; the command can be repeated */
	INIT_DONE
} init_outcome;

extern init_outcome init_bootstrap(const init_plan *p);

/*
 * Returns a session in the main database if a run with the same options has created the cluster and
 * then failed, and no other node has joined since.  Otherwise it returns NULL, and reports nothing.
 */
extern PGconn *init_find_unfinished(const init_plan *p);

/* The steps after the bootstrap.  False: the error has been reported. */
extern bool init_finish(const init_plan *p, PGconn *conn);

#endif							/* MG_CLI_INIT_BOOTSTRAP_H */
