/*
 * cli/restore/installation.h - plans the restore of a query cluster together with its node groups.
 *
 * Nothing is changed.  Each cluster has its own machines, so the result is one command for each.
 */
#ifndef MG_CLI_RESTORE_INSTALLATION_H
#define MG_CLI_RESTORE_INSTALLATION_H

#include "cli/cli.h"

#define CLI_CLUSTERS_MAX	257	/* the query cluster, and all groups that it can monitor */

typedef struct cli_installation
{
	const char *clusters[CLI_CLUSTERS_MAX]; /* "BACKUP,ARCHIVE", or the path of a list */
	int			n_clusters;
	const char *dropped[CLI_CLUSTERS_MAX];	/* groups that need no backup */
	int			n_dropped;
	const char *database;		/* whose checkpoint is used; NULL if only one has groups */
	const char *mark;			/* the accepted checkpoint; NULL: propose one */
	int64_t		until_us;		/* the latest time of a proposal */
} cli_installation;

/* Reports the checkpoint and its loss, and prints the commands if it is accepted.  An exit code. */
extern int	cli_installation_plan(const cli_installation *options);

#endif							/* MG_CLI_RESTORE_INSTALLATION_H */
