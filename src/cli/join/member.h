/*
 * cli/join/member.h - the session on a member that tells "join" what its server must be like.
 *
 * Nothing here changes the cluster or uses the token up.  Failures have been reported.
 */
#ifndef MG_CLI_JOIN_MEMBER_H
#define MG_CLI_JOIN_MEMBER_H

#include "cli/join/plan.h"

/* Opens p->member by the token, or else by --donor, or else at this SQL address. */
extern bool join_member_connect(join_plan *p, const char *address);

/* Sets p->facts and a token's node name from a session on any member.  Returns an exit code. */
extern int	join_member_describe(join_plan *p, PGconn *conn);

/* Sets the node's listen address, unless it was specified. */
extern bool join_member_choose_address(join_plan *p);

/* Reads a setting of the member's server.  The result is NULL, or must be freed. */
extern char *join_member_setting(const join_plan *p, const char *name);

/* Adds the options of initdb with which the server can take the member's data. */
extern bool join_member_add_initdb_options(const join_plan *p, mg_program *initdb);

/* Returns the statement that creates the main database, or no row if initdb does. */
extern PGresult *join_member_database_statement(const join_plan *p);

/* The options of the session that the server needs in order to log in alike, to be freed. */
extern char *join_member_login(const join_plan *p);

#endif							/* MG_CLI_JOIN_MEMBER_H */
