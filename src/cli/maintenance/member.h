/*
 * cli/maintenance/member.h - a superuser's session in the main database of one particular node.
 *
 * Functions that return false or NULL have reported why.
 */
#ifndef MG_CLI_MEMBER_H
#define MG_CLI_MEMBER_H

#include "cli/server.h"
#include "host/os/clock.h"

#define CLI_SELF		"current_setting('mgrepl.node_name')"
#define CLI_POLL_MS		100
#define CLI_NOW_MS()	(mg_clock_monotonic_us() / 1000)

/* Returns false after an interruption. */
extern bool cli_pause(int ms);

/* Connects to the server on this machine. */
extern PGconn *cli_node_connect(const cli_server *server, const cli_target *target);

/*
 * Connects to the node of that name, which any member at `target` can locate.  Without a name, the
 * session stays where `target` leads.  Returns an exit code, and sets *conn to NULL on failure.
 */
extern int	cli_member_connect(const cli_target *target, const char *name, PGconn **conn);

/* The same through an existing session, which stays open. */
extern int	cli_member_reach(PGconn *entry, const char *name, PGconn **conn);

/* Connects to that node at a known address, with the options of any other connection. */
extern PGconn *cli_member_open(PGconn *first, const char *host, const char *port, const char *name);

/*
 * If a connection has failed for lack of a password, prints how to provide one and returns true.
 * The connection can be NULL.
 */
extern bool cli_member_hint_password(const PGconn *conn);

/* Replaces *conn by a new session on the same node, as soon as its server accepts one. */
extern bool cli_member_reconnect(PGconn **conn, int timeout_s);

/* The node of a session that was opened here.  Valid until PQfinish(), even after a failure. */
extern const char *cli_member_name(const PGconn *conn);

/* Does the session use a Unix-domain socket?  Any other may have passed a load balancer. */
extern bool cli_member_is_local(const PGconn *conn);

/* Runs a query for one boolean. */
extern bool cli_member_test(PGconn *conn, const char *sql, bool *result);

/* Is the node SYNCED or DONOR, so that it can write? */
extern bool cli_member_is_active(PGconn *conn, bool *result);

#endif							/* MG_CLI_MEMBER_H */
