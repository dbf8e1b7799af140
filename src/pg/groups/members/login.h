/*
 * pg/groups/members/login.h - starts a connection to one member of a node group.
 */
#ifndef MGREPL_GROUPS_MEMBERS_LOGIN_H
#define MGREPL_GROUPS_MEMBERS_LOGIN_H

#include "postgres.h"

#include "libpq-fe.h"

#include "pg/groups/members/definition.h"

/* The longest waits for a login: if there is another member to try, and otherwise */
#define MG_CONNECT_MS		3000
#define MG_ANSWER_MS		8000

/* The start of the application_name of a session's connections */
#define MG_REMOTE_PREFIX	"ng_"

/* This node's name in mgrepl.members */
extern char *mgrepl_remote_own_name(void);

typedef enum MgLoginKind
{
	MG_LOGIN_APART,
	MG_LOGIN_SESSION,			/* for a user's transactions; adds session_settings */
	MG_LOGIN_PROBE				/* succeeds on a read-only member too */
} MgLoginKind;

/* Like PQconnectStart().  It waits only to resolve a host name. */
extern PGconn *mgrepl_login_start(const MgGroupDefinition *definition,
								  const MgGroupAddress *address, MgLoginKind kind,
								  const char *session_settings);

#endif							/* MGREPL_GROUPS_MEMBERS_LOGIN_H */
