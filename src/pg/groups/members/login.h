/*
 * pg/groups/members/login.h - starts a connection to one member of a node group.
 */
#ifndef MGREPL_GROUPS_MEMBERS_LOGIN_H
#define MGREPL_GROUPS_MEMBERS_LOGIN_H

#include "postgres.h"

#include "libpq-fe.h"
#include "nodes/pg_list.h"

/* The longest waits for a login: if there is another member to try, and otherwise */
#define MG_CONNECT_MS		3000
#define MG_ANSWER_MS		8000

/* The start of the application_name of a session's connections */
#define MG_REMOTE_PREFIX	"ng_"

/* This node's name in mgrepl.members */
extern char *mgrepl_remote_own_name(void);

extern bool mgrepl_login_is_list(const char *keyword);

/* session_settings is NULL unless the connection serves a user's transactions. */
extern PGconn *mgrepl_login_start(List *options, int member, const char *session_settings);

#endif							/* MGREPL_GROUPS_MEMBERS_LOGIN_H */
