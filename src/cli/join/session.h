/*
 * cli/join/session.h - the session in which "join" directs the server on this machine.
 *
 * The cluster's superuser need not have the name of the operating system's user, and the donor's
 * pg_hba.conf may demand its password.  So a new server has temporary lines in pg_hba.conf and
 * pg_ident.conf that admit the owner of its files.  Failures have been reported.
 */
#ifndef MG_CLI_JOIN_SESSION_H
#define MG_CLI_JOIN_SESSION_H

#include "cli/join/plan.h"

/* Returns a setting from the configuration files, or `fallback`.  The server need not run. */
extern const char *join_own_setting(const cli_server *server, const char *name,
									const char *fallback, char to[CLI_PATH_MAX]);

/* Adds those lines for the superuser of this name, before the server starts. */
extern bool join_session_admit(join_plan *p, const char *superuser);

/* Removes them, if there are any. */
extern void join_session_revoke(const join_plan *p);

/* Opens p->own in that database, as soon as the server accepts connections. */
extern bool join_session_open(join_plan *p, const char *database);

/* Is a state transfer to the server in progress? */
extern bool join_session_is_transferring(const join_plan *p);

/* Calls mgrepl.join() or mgrepl.rebuild() with the token or the members' addresses. */
extern bool join_session_call(const join_plan *p, const char *function);

/* Waits until the node is SYNCED, and checks that it is in the member's cluster. */
extern bool join_session_await_membership(const join_plan *p);

#endif							/* MG_CLI_JOIN_SESSION_H */
