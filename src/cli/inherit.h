/*
 * cli/inherit.h - which settings a server gets from its donor or backup, and in which file.
 */
#ifndef MG_CLI_INHERIT_H
#define MG_CLI_INHERIT_H

#include "cli/setup.h"

/* Before the copy: can this machine take the settings that change results?  False: reported. */
extern bool cli_inherit_check(PGconn *donor, const cli_setup *node);

/*
 * Call this on the copy, before conf_make_own().  If the copy lacks the donor's postgresql.conf,
 * the node's own gets all settings that do not belong to one machine, except those that its
 * administrator has set.  Adds to node->settings what must change in postgresql.auto.conf.
 * False: the error has been reported.
 */
extern bool cli_inherit_settings(PGconn *donor, cli_setup *node);

/* The path of the server's postgresql.conf. */
extern const char *cli_inherit_file(const cli_server *server, char to[CLI_PATH_MAX]);

/* The value of one of PostgreSQL's own settings in the server's files.  False: reported. */
extern bool cli_inherit_lookup(const cli_server *server, const char *name, char to[CLI_PATH_MAX]);

#endif							/* MG_CLI_INHERIT_H */
