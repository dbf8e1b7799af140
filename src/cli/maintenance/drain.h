/*
 * cli/maintenance/drain.h - the steps of planned maintenance on one node.
 *
 * The order is: take the turn, drain, stop the server, start it, resume.  Each step can be
 * repeated after an interruption.  `conn` is a superuser's session in the main database.
 * Functions that return false or NULL have reported why.
 */
#ifndef MG_CLI_DRAIN_H
#define MG_CLI_DRAIN_H

#include "cli/server.h"

#define CLI_DRAIN_TIMEOUT_S 30

/* Connects to the main database of the server on this machine. */
extern PGconn *cli_node_connect(const cli_server *server, const cli_target *target);

/*
 * Waits until no other node has the turn and the others can work without this one.  The turn is
 * replicated data under the node's name, so it outlasts the command and the server.
 */
extern bool cli_take_turn(PGconn *conn, int timeout_s);

/* Sets mgrepl.drain in postgresql.auto.conf, and waits until the clients have gone. */
extern bool cli_drain_node(PGconn *conn, int timeout_s);

/* Admits clients again, and ends the turn if this node has it. */
extern bool cli_undrain_node(PGconn *conn);

/* After a start: connects, waits until the node is SYNCED, and undrains it. */
extern bool cli_resume_node(const cli_server *server, const cli_target *target);

#endif							/* MG_CLI_DRAIN_H */
