/*
 * cli/inspect/check_groups.h - what "mgreplctl check" compares between a query node and its groups.
 *
 * The program logs in to the members itself, with the groups' unprivileged role, whose password
 * only a superuser of the query cluster can read.  So a comparison has no time limit, and needs
 * nothing of a group's release.  `query` is a session in the database that has the groups, and
 * `table` is the OID of the only table to check, or NULL.  Failures are reported here.
 */
#ifndef MG_CLI_CHECK_GROUPS_H
#define MG_CLI_CHECK_GROUPS_H

#include "cli/cli.h"

/* The groups that store a part or a copy of the table.  No rows in a database without groups. */
extern PGresult *cli_groups_list(PGconn *query, const char *table);
enum
{
	CLI_GROUP_NAME,
	CLI_GROUP_TABLES,			/* an array of the names of those shards and copies, or null */
	CLI_GROUP_IS_SHARDED		/* the query cluster has no rows of the table */
};

/* Connects to a usable member, or returns NULL. */
extern PGconn *cli_groups_connect(PGconn *query, const char *group);

/* The names of the reference tables, or NULL. */
extern PGresult *cli_groups_reference_tables(PGconn *query, const char *table);

/*
 * These print their result under `label`, and return CLI_DONE, CLI_DIFFERENT or CLI_FAILED.
 * The first tests whether the group has the shards that the map gives it, and none that the map
 * gives another group.  The second compares a reference table with its copy, and blocks its
 * writers to confirm a difference.
 */
extern int	cli_groups_check_map(PGconn *query, PGconn *member, const char *group,
								 const char *table, const char *label);
extern int	cli_groups_check_copy(PGconn *query, PGconn *member, const char *name,
								  const char *label);

#endif							/* MG_CLI_CHECK_GROUPS_H */
