/*
 * pg/groups/reads/snapshot.h - a snapshot of a query node, and its counterparts in the groups.
 *
 * Each statement has one, which its STABLE functions share.  A REPEATABLE READ transaction has a
 * further one without a number.
 */
#ifndef MGREPL_GROUPS_SNAPSHOT_H
#define MGREPL_GROUPS_SNAPSHOT_H

#include "postgres.h"

#include "datatype/timestamp.h"
#include "executor/execdesc.h"
#include "lib/ilist.h"

/* The counterpart in one group */
typedef struct MgSnapshotPart
{
	Oid			server;
	bool		is_optional;	/* true if the statement may never use the group */
	char	   *request;		/* the "with" request that completes it; NULL until it is taken */
	uint64		n_abandoned;	/* the link's count of that name when it was taken */
	ErrorData  *failure;		/* why an optional group has none, or NULL */
} MgSnapshotPart;

typedef struct MgSnapshot
{
	dlist_node	node;
	MemoryContext memory;		/* holds this struct and its parts */
	uint64		number;			/* its name in tags; 0 for that of a transaction */
	Snapshot	local;
	TimestampTz current_at;		/* a time before which all commits in groups are in "local" */
	int			n_queries;		/* the number of open queries that use it */
	const PlannedStmt *starting;	/* the plan of the first one, during its ExecutorStart() */
	bool		is_in_use;		/* true once it may have been read with, so that it must stay */
	bool		reads_here;		/* true if one of its queries reads tables of the query cluster */
	bool		is_common;		/* true if its queries read several clusters */
	List	   *parts;			/* an MgSnapshotPart for each group that they read */
	List	   *awaited;		/* OIDs of the groups of release 1.7 that are known to be current */
} MgSnapshot;

/* Makes one that is not numbered, and is freed with the context. */
extern MgSnapshot *mgrepl_snapshot_make(Snapshot local, MemoryContext memory);

/* Call before ExecutorStart().  Returns the query's snapshot, which must be closed once. */
extern MgSnapshot *mgrepl_snapshot_open(const QueryDesc *query);
extern void mgrepl_snapshot_close(MgSnapshot *snapshot);

/* Returns the open snapshot that belongs to the active one, or NULL. */
extern MgSnapshot *mgrepl_snapshot_active(void);

/* Is a snapshot with this number open? */
extern bool mgrepl_snapshot_is_open(uint64 number);

/* Returns the part for a group.  If there is none, adds it or returns NULL. */
extern MgSnapshotPart *mgrepl_snapshot_part(MgSnapshot *snapshot, Oid server, bool add);

/*
 * Catches up, and replaces the local snapshot, which must be the active one and not in use.  The
 * groups replace theirs at the next tag.
 */
extern void mgrepl_snapshot_replace(MgSnapshot *snapshot);

/*
 * Returns a tag (protocol.h), valid until the next call.  "snapshot" can be NULL.  The tag of a
 * transaction's snapshot lists no other.
 */
extern char *mgrepl_snapshot_tag(const MgSnapshot *snapshot, bool reads, const char *request);

#endif							/* MGREPL_GROUPS_SNAPSHOT_H */
