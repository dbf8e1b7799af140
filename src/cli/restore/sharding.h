/*
 * cli/restore/sharding.h - a cluster's part in a sharded installation.
 *
 * The part is read from the catalogs of all databases, and recorded in mgrepl_backup_label:
 *
 *	NODE GROUP: DATABASE NAME DATABASE_NUMBER CLUSTER_ID HOSTS PORTS	in a query cluster
 *	SHARDS IN: DATABASE													in a group
 *	UNCHECKED: DATABASE													it could not be read
 *
 * A word has "%XX" for a space, a control character or a percent sign, and is "%" if it is empty.
 */
#ifndef MG_CLI_RESTORE_SHARDING_H
#define MG_CLI_RESTORE_SHARDING_H

#include "cli/restore/plan.h"

#define CLI_LABEL_FILE			"mgrepl_backup_label"
#define CLI_CHECKPOINT_PREFIX	"mgrepl_gcp_"	/* then the database number, "_" and a number */

typedef struct cli_group
{
	char	   *database;		/* of the query cluster */
	char	   *name;
	char	   *number;			/* of that database */
	char	   *cluster;		/* the group's UUID without hyphens */
	char	   *hosts;
	char	   *ports;
} cli_group;

/* Its memory lasts as long as the process. */
typedef struct cli_sharding
{
	cli_group  *groups;			/* those of one database are adjacent */
	int			n_groups;
	bool		has_shards;
	char	   *unchecked;		/* one such database, or NULL */
} cli_sharding;

/* Returns the label's lines for this server, to be freed.  Warns of each unchecked database. */
extern char *cli_sharding_survey(PGconn *conn);

/* Reads those lines of a label.  False: one is damaged, and that has been reported. */
extern bool cli_sharding_parse(const char *label, cli_sharding *sharding);

/* Returns a backup's label, to be freed; empty if it has none.  NULL: reported. */
extern char *cli_sharding_read_label(const char *backup);

/* Write a space and a word; read the next word of a line in place, or return NULL at its end. */
extern void cli_sharding_put_word(FILE *to, const char *word);
extern char *cli_sharding_take_word(char **line);

/* For a backup into `directory`: prints the commands that back up the groups. */
extern void cli_sharding_print_backups(const cli_sharding *sharding, const char *directory);

/* Before a restore: warns if the backup has only a part of an installation.  `mark` can be NULL. */
extern void cli_sharding_warn_of_restore(const char *backup, const char *mark);

/* After it: prints the remaining steps for the recovered server, if it is part of one. */
extern void cli_sharding_explain_restore(const cli_restore *p, PGconn *conn);

/* Prints the calls of mgrepl.attach_group(), and the last step of a restore. */
extern void cli_sharding_print_attach(const cli_sharding *sharding);

#endif							/* MG_CLI_RESTORE_SHARDING_H */
