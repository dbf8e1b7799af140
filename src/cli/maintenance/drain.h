/*
 * cli/maintenance/drain.h - the steps of planned maintenance on one node.
 *
 * The order is: take the turn, drain, stop the server, start it, resume.  Each step can be
 * repeated after an interruption.  `conn` is a session of member.h.
 * Functions that return false or NULL have reported why.
 */
#ifndef MG_CLI_DRAIN_H
#define MG_CLI_DRAIN_H

#include "cli/maintenance/turn.h"

#define CLI_DRAIN_TIMEOUT_S 30
#define CLI_DRAIN_TIMEOUT_HELP \
	"seconds until sessions are closed between transactions (default: 30)"

/* Sets mgrepl.drain in postgresql.auto.conf, and waits until the clients have gone. */
extern bool cli_drain_node(PGconn *conn, int timeout_s);

extern bool cli_is_drained(PGconn *conn, bool *result);

/* The checks of mgreplctl undrain */
extern bool cli_check_undrain(PGconn *conn);

/* Admits clients again, and ends the turn if this node has it. */
extern bool cli_undrain_node(PGconn *conn);

/* After a start: connects, waits until the node is SYNCED, and undrains it. */
extern bool cli_resume_node(const cli_server *server, const cli_target *target);

#endif							/* MG_CLI_DRAIN_H */
