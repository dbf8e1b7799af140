/*
 * pg/groups/link.h - this session's transactions in the node groups.
 *
 * A link has one connection to a group, which is named by the OID of its foreign server.  Its
 * transaction starts with the first statement, and ends with the local one (atomic.h).  Commands
 * whose result nobody needs travel in front of the next statement, in one simple query message.
 */
#ifndef MGREPL_GROUPS_LINK_H
#define MGREPL_GROUPS_LINK_H

#include "postgres.h"

#include "lib/stringinfo.h"
#include "nodes/pg_list.h"

#include "pg/groups/remote.h"
#include "pg/groups/settings.h"

typedef struct MgLink
{
	MgRemote   *remote;
	int			depth;			/* 0: no transaction; 1 + the number of savepoints */
	int			wrote_at;		/* the lowest depth with writes or row locks, or 0 */
	MgGroupSettings settings;
	bool		is_first;		/* "message" starts the transaction, so it can be repeated */
	bool		is_unused;		/* true if the transaction has only taken snapshots */
	uint64		n_abandoned;	/* the number of transactions that were abandoned */
	int			tag_len;		/* the length of the tag in "message" */
	int			statement_at;	/* the offset of the caller's SQL in "message" */
	StringInfoData deferred;
	StringInfoData message;
	PGresult  **receiver;		/* where the result of "message" belongs, until it has arrived */
} MgLink;

/* The source of the tags, which tell a member the snapshot of a statement (reads/protocol.h) */
typedef struct MgLinkTagger
{
	/* Returns the tag for a read or write of shards, valid until the next call.  May send. */
	char	   *(*first) (MgLink *link, bool reads);

	/* Returns a new tag if the member has skipped the statement that had this one, or NULL. */
	char	   *(*second) (MgLink *link, const char *tag);
} MgLinkTagger;

extern MgLinkTagger mgrepl_link_tagger;

/* All links of this process.  They are never freed. */
extern List *mgrepl_links;

extern MgLink *mgrepl_link(Oid server);

/*
 * Connects unless the transaction has begun, or raises an error.  With "is_optional", it waits
 * neither for a failover nor for a member that is known to be silent.
 */
extern void mgrepl_link_connect(MgLink *link, bool is_optional);

/* Forgets a transaction that has only taken snapshots, and closes its connection. */
extern void mgrepl_link_abandon(MgLink *link);

/* Creates savepoints in the group, up to this local nesting level. */
extern void mgrepl_link_enter(MgLink *link, int level);

/* Queues a command for the next message.  The end of the transaction discards it. */
extern void mgrepl_link_defer(MgLink *link, const char *sql);

/*
 * Sends a message, which begins with "tag" unless that is NULL.  The next call of either function
 * stores its last result in *receiver, which must outlive the transaction, or raises its error.
 */
extern void mgrepl_link_send(MgLink *link, const char *tag, const char *sql, bool writes,
							 PGresult **receiver);
extern void mgrepl_link_receive(MgLink *link);

/* Raises an error unless the group's transaction can continue. */
extern void mgrepl_link_require_open(MgLink *link);

/* Ends all remaining transactions in the groups.  Raises no error. */
extern void mgrepl_links_end(bool commit);

#endif							/* MGREPL_GROUPS_LINK_H */
