/*
 * cli/maintenance/turn.h - lets one maintenance command run at a time in a cluster.
 *
 * The turn is replicated data under a node's name, so it outlasts the command and the server.  The
 * next command on that node inherits it.  Other nodes take it over once that node serves clients
 * again.  `conn` is a session of member.h.  Functions that return false have reported why.
 */
#ifndef MG_CLI_TURN_H
#define MG_CLI_TURN_H

#include "cli/maintenance/member.h"

#define CLI_TURN_WAIT_S		600
#define CLI_TURN_WAIT_HELP	"seconds to wait for other maintenance commands (default: 600)"

/* A FROM item with the claims to the turn; the one with the lowest n has it. */
#define CLI_CLAIMS \
	"(SELECT split_part(c, '=', 1) AS key, substr(c, strpos(c, '=') + 1) AS node, n," \
	" substring(c FROM '^[^=]*_([0-9]+)=')::int AS pid" \
	" FROM pg_roles, unnest(rolconfig) WITH ORDINALITY u (c, n)" \
	" WHERE rolname = 'mgrepl_admin' AND starts_with(c, 'mgrepl_turn.')) c"

/* What the other members can do without this node */
typedef struct cli_others
{
	bool		exist;			/* there is another data node */
	bool		serve;			/* one of them accepts clients */
	bool		can_lead;		/* such a node also has a vote */
	bool		survive_stop;	/* they have a quorum after a clean shutdown */
	bool		survive_crash;
} cli_others;

extern bool cli_inspect_others(PGconn *conn, cli_others *others);

/* Waits for the turn.  The second also waits until the others can work without this node. */
extern bool cli_take_turn(PGconn *conn, int timeout_s);
extern bool cli_take_turn_to_stop(PGconn *conn, int timeout_s);

/* Ends this session's turn.  An inherited turn remains with the node. */
extern bool cli_end_turn(PGconn *conn);

/* These include an inherited turn.  The claim of another running command is never removed. */
extern bool cli_node_has_turn(PGconn *conn, bool *result);
extern bool cli_end_node_turn(PGconn *conn);

/* Fails if a command that is still running has the turn on this node. */
extern bool cli_check_no_command(PGconn *conn);

#endif							/* MG_CLI_TURN_H */
