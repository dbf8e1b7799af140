/*
 * pg/groups/remote.h - a connection to one usable member of a node group.
 *
 * Unless noted, these functions read no catalogs and raise no errors, so they work after a commit.
 * Waits accept interrupts.  If those are held, a pending one ends the wait after two seconds.
 */
#ifndef MGREPL_GROUPS_REMOTE_H
#define MGREPL_GROUPS_REMOTE_H

#include "postgres.h"

#include "libpq-fe.h"
#include "nodes/pg_list.h"
#include "storage/latch.h"

#include "pg/groups/history.h"
#include "pg/groups/members/login.h"

/* Uses of a connection.  A value from 0 up is like MG_REMOTE_APART, for only that member. */
#define MG_REMOTE_SESSION	(-2)
#define MG_REMOTE_APART		(-1)

typedef struct MgRemote
{
	Oid			server;
	int			use;
	NameData	group;
	const char *session_settings;	/* for the login; NULL unless MG_REMOTE_SESSION */
	MgAttachment attachment;	/* what a member must show */
	MgGroupDefinition *definition;	/* NULL until it is configured */
	int			n_members;		/* its addresses */
	MgGroupAddress member;		/* the current one */
	int			next;			/* the address to try first if the shared table does not help */
	bool		is_verified;	/* the member is known to belong to the group */
	uint32		table_version;	/* when the shared table last approved of the member */
	PGconn	   *conn;			/* or NULL */
	WaitEventSet *answers;		/* waits until "conn" is readable; or NULL */
	PGconn	   *attempt;		/* kept here because an interrupt would leak it */
	PGresult   *result;			/* the same */
	char		failure[512];	/* why there is no connection */
	bool		may_have_crashed;	/* the connection broke while the last command ran */
	bool		is_full;		/* the last connection failed because a member had no free slot */
	int64		idle_since_us;	/* 0 if the current transaction has used it (budget.c) */
} MgRemote;

/* All of this process */
extern List *mgrepl_remotes;

/* Never freed.  Configure it before each transaction, which reads catalogs and can fail. */
extern MgRemote *mgrepl_remote(Oid server, int use);
extern void mgrepl_remote_configure(MgRemote *remote);

/*
 * Ends all waits for groups timeout_ms from now, as if the member were lost; 0 removes the limit.
 * The caller must remove it before its commit, and after an error too.  A wait with interrupts
 * held, such as that of a rollback, still gets 100 ms.
 *
 * SQL functions set the hidden mgrepl.group_timeout instead.  It limits each single wait: for a
 * connection to a group, or for the result of a command.
 */
extern void mgrepl_remote_limit_waits(int timeout_ms);
extern void mgrepl_remote_define(void);

/* Returns false if the connection is known to be lost.  Does not wait. */
extern bool mgrepl_remote_is_alive(MgRemote *remote);

/*
 * Keeps an idle connection, or tries each member, repeatedly for "patience_ms".  It does not wait
 * for a group that is known to be down.
 */
extern bool mgrepl_remote_connect(MgRemote *remote, int patience_ms);
extern void mgrepl_remote_close(MgRemote *remote, const char *why);

/*
 * Connects to a group that the caller may not need.  A member that has recently failed gets only
 * half a second, and one that is known to be silent gets no attempt.
 */
extern bool mgrepl_remote_connect_if_up(MgRemote *remote);

/* Checks the history of the connected member, and leaves it unless that is the group's. */
extern bool mgrepl_remote_admit(MgRemote *remote);

/*
 * The wait returns the last result, which is valid until the next call; set remote->result to NULL
 * to keep it.  It returns NULL, and closes the connection, if the member is lost, frozen or refuses
 * work, or after the timeout (0: none).
 */
extern void mgrepl_remote_send(MgRemote *remote, const char *sql);
extern PGresult *mgrepl_remote_wait(MgRemote *remote, int timeout_ms);

/* Ends the running command, if any, or else the connection. */
extern void mgrepl_remote_cancel(MgRemote *remote);

extern bool mgrepl_remote_failed_with(const PGresult *result, const char *sqlstate);

/* These raise the error of the last wait, if it has one, and that of a failed connection. */
extern void mgrepl_remote_check(MgRemote *remote);
extern void mgrepl_remote_require(MgRemote *remote, int patience_ms);
extern void mgrepl_remote_raise_unconnected(MgRemote *remote);

/* For connect.c.  Deadlines are in milliseconds of the monotonic clock. */

/* The end of a wait that starts now and has this timeout (0: none), within the caller's limits */
extern int64 mgrepl_remote_deadline(int timeout_ms);

/* Returns false if the member has neither accepted nor refused remote->attempt in time. */
extern bool mgrepl_remote_attempt(MgRemote *remote, int64 deadline_ms);

/* Tells other sessions that the login at the current member has succeeded, or is in doubt. */
extern void mgrepl_remote_note(const MgRemote *remote, bool served);
extern int	mgrepl_remote_errfinal(const MgRemote *remote);

#endif							/* MGREPL_GROUPS_REMOTE_H */
