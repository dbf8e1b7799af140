/*
 * pg/node/group_members.h - the members of node groups and their health, as this node knows them.
 *
 * The prober of a database (pg/groups/members/prober.h) publishes an entry for each group, and
 * sessions add what they notice.  The table only guides the choice of a member.  A group has no
 * usable entry if the table is full, if the prober is not running, or if the group was just
 * altered.  Sessions then try its members in turn.
 *
 * All functions take status_lock, and none waits for a group.  Texts are in UTF-8.
 */
#ifndef MGREPL_NODE_GROUP_MEMBERS_H
#define MGREPL_NODE_GROUP_MEMBERS_H

#include "postgres.h"

#include "lib/stringinfo.h"
#include "nodes/pg_list.h"

#define MG_GROUPS_MAX			128 /* of all databases */
#define MG_GROUP_MEMBERS_MAX	16	/* addresses of one group */
#define MG_GROUP_HOST_MAX		256
#define MG_GROUP_PORT_MAX		8

typedef enum MgGroupMemberState
{
	MG_GROUP_MEMBER_UNKNOWN,	/* not probed yet */
	MG_GROUP_MEMBER_USABLE,
	MG_GROUP_MEMBER_FULL,		/* it has no free connection slot */
	MG_GROUP_MEMBER_NOT_READY,	/* it is starting, draining or read-only */
	MG_GROUP_MEMBER_LOGIN_FAILS,
	MG_GROUP_MEMBER_UNREACHABLE,	/* the connection fails before the server answers */
	MG_GROUP_MEMBER_SILENT,
	MG_GROUP_MEMBER_FOREIGN,	/* another cluster or branch answers at a learned address */
	MG_GROUP_MEMBER_ABSENT,		/* a learned member that the group no longer lists */
	MG_GROUP_MEMBER_UNLISTED	/* the group lists it, but its address must not be used */
} MgGroupMemberState;

typedef struct MgGroupMember
{
	char		name[NAMEDATALEN];	/* empty if unknown */
	char		host[MG_GROUP_HOST_MAX];
	char		port[MG_GROUP_PORT_MAX];
	bool		is_configured;	/* the connection string has it */
	MgGroupMemberState state;
	char		error[192];
	int			connections;	/* these three are -1 if unknown */
	int			max_connections;
	int			reserved_connections;
	int			refusals;		/* consecutive probes that the member has refused */
	int64		checked_us;		/* the last result; all times are by the monotonic clock */
	int64		suspected_us;	/* a session last failed there */
	int64		served_us;		/* a session last logged in there */
} MgGroupMember;

typedef struct MgGroupHealth
{
	Oid			database;		/* invalid in a free entry */
	Oid			server;
	uint64		fingerprint;	/* of the definition that was probed */
	char		database_name[NAMEDATALEN];
	char		name[NAMEDATALEN];
	int64		published_us;
	int64		down_since_us;	/* 0 if some member may be usable */
	int			n_members;
	MgGroupMember members[MG_GROUP_MEMBERS_MAX];	/* the configured ones first, in order */
} MgGroupHealth;

extern Size mgrepl_group_members_shmem_size(void);
extern void mgrepl_group_members_shmem_init(void);

/*
 * Stores the entry of a group of the current database, and returns false if the table is full.
 * The sessions' notes are kept, and copied into *health.
 */
extern bool mgrepl_group_members_publish(MgGroupHealth *health);

/* Removes the entries of the current database, except for these servers. */
extern void mgrepl_group_members_forget(const List *kept);

/* Copies the entry of a group of the current database.  Returns false if there is none. */
extern bool mgrepl_group_members_read(Oid server, uint64 fingerprint, MgGroupHealth *health);

/* Is the prober still updating this entry? */
extern bool mgrepl_group_health_is_current(const MgGroupHealth *health);

/* Returns the member with this address, or NULL. */
extern MgGroupMember *mgrepl_group_member_at(MgGroupHealth *health, const char *host,
											 const char *port);

/* Records that a session has logged in at this address, or has failed there. */
extern void mgrepl_group_members_note(Oid server, uint64 fingerprint, const char *host,
									  const char *port, bool served);

/* Changes whenever the state of any member does.  Takes no lock. */
extern uint32 mgrepl_group_members_version(void);

/* Copies of the entries of all databases */
extern List *mgrepl_group_members_list(void);

/* Appends the rows of mgrepl.stat_group_members as a JSON array.  Details: addresses and errors. */
extern void mgrepl_group_members_json(StringInfo to, bool with_details);

#endif							/* MGREPL_NODE_GROUP_MEMBERS_H */
