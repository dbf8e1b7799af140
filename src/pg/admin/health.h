/*
 * pg/admin/health.h - the condition of each member, including members that are gone, and the
 * last failed state transfer of this node.
 *
 * mgrepl.member_health reduces the conditions of a node (pg/condition/table.h) to one name.  It is
 * this node's own knowledge, and nothing is decided by it.
 *
 * The provider calls mgrepl_health_update().  Any process can call the other functions, without
 * a transaction.  All of them take status_lock, so the caller must not hold it.
 */
#ifndef MGREPL_HEALTH_H
#define MGREPL_HEALTH_H

#include "postgres.h"

#include "core/wire.h"
#include "datatype/timestamp.h"
#include "pg/node/shmem.h"

/* Remembered nodes, members included.  Beyond this, the one that is absent longest is dropped. */
#define MGREPL_HEALTH_NODES_MAX	(2 * MG_MEMBERS_MAX)

/* Rows of mgrepl_health_members(): the current view need not be remembered yet. */
#define MGREPL_HEALTH_ROWS_MAX	(MGREPL_HEALTH_NODES_MAX + MG_MEMBERS_MAX)

typedef enum MgHealth
{
	MG_HEALTH_OK = 0,
	MG_HEALTH_JOINING,		/* has not caught up since it joined */
	MG_HEALTH_LAGGING,		/* has not committed a writeset that is 5 seconds old */
	MG_HEALTH_SILENT,		/* no message for mgrepl.suspect_timeout */

	/* These are not in the current view.  The values are stored in a file. */
	MG_HEALTH_EVICTED = 4,
	MG_HEALTH_LEFT = 5,		/* shut down cleanly, or called mgrepl.leave() */
	MG_HEALTH_MISSING = 6,	/* this node did not see it go */

	MG_HEALTH_DISK_FULL,		/* a member whose free space is down to mgrepl.disk_reserve */

	MG_HEALTH_DRAINED,		/* a member with mgrepl.drain that is otherwise ok */

	/* A member with damaged files, or a node that left for that reason.  Stored in the file too. */
	MG_HEALTH_DAMAGED = 9,
	MG_HEALTH_COUNT
} MgHealth;

typedef struct MgMemberHealth
{
	MgMemberInfo member;		/* of an absent node, only name, address and role are set */
	MgHealth condition;
	uint64		behind;			/* writesets that some member has and this one has not committed */
	TimestampTz absent_since;	/* when this node noticed; 0 for a member of the view */
} MgMemberHealth;

/* Why a state transfer failed, for readers that must not see the error message. */
typedef enum MgTransferCause
{
	MG_CAUSE_NONE = 0,
	MG_CAUSE_CREDENTIALS,
	MG_CAUSE_UNREACHABLE,
	MG_CAUSE_DISK_SPACE,
	MG_CAUSE_COPY,
	MG_CAUSE_OTHER,
	MG_CAUSE_COUNT
} MgTransferCause;

extern Size mgrepl_health_shmem_size(void);
extern void mgrepl_health_shmem_init(void);

/*
 * Called after the provider has published "view".  "has_key" returns true if a key is listed
 * under that name; an absent node whose key was revoked is forgotten.
 */
extern void mgrepl_health_update(const mg_view *view, bool synced, bool (*has_key) (const char *));

/* Returns a palloc'd array: the members of the view, followed by the absent nodes. */
extern MgMemberHealth *mgrepl_health_members(int *n);
extern const char *mgrepl_health_condition_name(MgHealth condition);

/* Returns the addresses of the last known other members, separated by commas; palloc'd. */
extern char *mgrepl_health_addresses(void);

/* A failure is reported, also during further attempts, until one succeeds or the node is synced. */
extern MgTransferCause mgrepl_health_transfer_cause(void);
extern const char *mgrepl_health_cause_name(MgTransferCause cause);

/* Returns "reason", followed by the error and hint of that failure if there is one. */
extern const char *mgrepl_health_add_transfer_error(const char *reason);

#endif							/* MGREPL_HEALTH_H */
