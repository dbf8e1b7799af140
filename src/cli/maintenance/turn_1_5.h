/*
 * cli/maintenance/turn_1_5.h - the turn as releases 1.4 and 1.5 keep it, for the rolling upgrade.
 *
 * Only turn.c uses this.  Functions that return false or NULL have reported why.
 */
#ifndef MG_CLI_TURN_1_5_H
#define MG_CLI_TURN_1_5_H

#include "cli/maintenance/member.h"

#define CLI_CLAIMS \
	"(SELECT split_part(c, '=', 1) AS key, substr(c, strpos(c, '=') + 1) AS node, n," \
	" substring(c FROM '^[^=]*_([0-9]+)=')::int AS pid" \
	" FROM pg_roles, unnest(rolconfig) WITH ORDINALITY u (c, n)" \
	" WHERE rolname = 'mgrepl_admin' AND starts_with(c, 'mgrepl_turn.')) c"

/* A query for the name of the node that has the turn */
#define CLI_OLD_HOLDER	"SELECT concat((SELECT node FROM " CLI_CLAIMS " ORDER BY n LIMIT 1))"

/* These return what mgrepl.check_turn() and mgrepl.request_turn() would. */
extern PGresult *cli_old_check_turn(PGconn *conn, const char *purpose);
extern PGresult *cli_old_request_turn(PGconn *conn, const char *purpose);

extern bool cli_old_end_turn(PGconn *conn);

#endif							/* MG_CLI_TURN_1_5_H */
