/*
 * cli/restore/local_node.h - the name, addresses and configuration of a node that is restored in
 * place.
 *
 * A node that exists on this machine keeps its own.  On a new machine, and after another tool has
 * restored the files, they come from the backup.  Functions that return false have reported why.
 */
#ifndef MG_CLI_RESTORE_LOCAL_NODE_H
#define MG_CLI_RESTORE_LOCAL_NODE_H

#include "cli/restore/old_data.h"
#include "cli/restore/plan.h"

typedef struct cli_local_node
{
	cli_replaced scope;			/* CLI_REPLACE_DATA if the node exists here */
	cli_saved	own;			/* its settings, in that case */
	const cli_saved *config;	/* `own`, or the backup's */
	bool		is_backed_up;	/* the backup is this node's, so it continues that archive */
	bool		has_new_address;
	cli_wal_name old_wal;		/* the last WAL file of the old data */
	char	   *auto_conf;		/* postgresql.auto.conf without the isolation */
	char	   *main_conf;		/* Debian's postgresql.conf before it was edited, or NULL */
	char	   *inherited_conf; /* the same for MG_INHERITED_FILE */
} cli_local_node;

/*
 * Examines the data directory and the backup, and changes neither.  Sets `local`, p->backup,
 * p->saved, and the name and addresses in p->node.
 */
extern bool cli_local_node_examine(cli_restore *p, cli_local_node *local);

/* Before the replacement: the incoming files get this node's settings, and no standby.signal. */
extern bool cli_local_node_prepare(const cli_restore *p, const cli_local_node *local,
								   const char *incoming);

/* After the replacement, and before the isolation: writes the node's lasting configuration. */
extern bool cli_local_node_configure(cli_restore *p, cli_local_node *local);

/* Undoes what that has changed outside the data directory. */
extern void cli_local_node_revert(const cli_restore *p, const cli_local_node *local);

/*
 * After recovery, while the server is stopped: ends the isolation, except that the node gets no
 * cluster address.  It will start on a new timeline, with an empty writeset log.
 */
extern bool cli_local_node_release(const cli_restore *p, const cli_local_node *local);

/* The node's mgrepl.cluster_address in postgresql.auto.conf after the bootstrap, or NULL. */
extern const char *cli_local_node_address(const cli_restore *p, const cli_local_node *local,
										  char buffer[CLI_PATH_MAX]);

#endif							/* MG_CLI_RESTORE_LOCAL_NODE_H */
