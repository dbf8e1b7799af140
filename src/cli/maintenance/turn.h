/*
 * cli/maintenance/turn.h - obtains the turn for a maintenance command from the leader.
 *
 * core/turn.h has the rules.  `conn` is a session of member.h.  Functions that return false have
 * reported why.
 */
#ifndef MG_CLI_TURN_H
#define MG_CLI_TURN_H

#include "cli/maintenance/member.h"

#define CLI_TURN_WAIT_S		600
#define CLI_TURN_WAIT_HELP	"seconds to wait for other maintenance commands (default: 600)"

/* Fails if the server forbids ALTER SYSTEM, which sets mgrepl.drain. */
extern bool cli_check_drain(PGconn *conn);

/*
 * Waits for the turn.  `purpose` is a value of mgrepl.turn.purpose.  If the node has the turn
 * already, this waits until the others can still spare it.  Each purpose but "work" includes a
 * drain, so it first needs cli_check_drain().
 */
extern bool cli_take_turn(PGconn *conn, const char *purpose, int timeout_s);

/* Would the node get the turn for a restart now? */
extern bool cli_check_restart(PGconn *conn);

/* Prints a warning if a stop of the node would end the majority. */
extern bool cli_warn_of_stop(PGconn *conn);

/* Gets the name of the node that has the turn, or an empty string. */
extern bool cli_turn_holder(PGconn *conn, char name[CLI_PATH_MAX]);
extern bool cli_node_has_turn(PGconn *conn, bool *result);

/* Lets a new session continue its node's turn, which then lasts only until cli_end_turn(). */
extern bool cli_resume_turn(PGconn *conn);
extern bool cli_end_turn(PGconn *conn);

/* Fails if another session of this node has or awaits the turn. */
extern bool cli_check_no_command(PGconn *conn);

#endif							/* MG_CLI_TURN_H */
