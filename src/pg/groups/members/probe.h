/*
 * pg/groups/members/probe.h - logs in to one member and reads its state, without waiting.
 *
 * Each probe uses a new connection, because an old one survives a drain and a changed password.
 */
#ifndef MGREPL_GROUPS_MEMBERS_PROBE_H
#define MGREPL_GROUPS_MEMBERS_PROBE_H

#include "postgres.h"

#include "libpq-fe.h"

#include "pg/groups/members/definition.h"

/* The members that a verified member has listed */
typedef struct MgGroupListing
{
	bool		is_direct;		/* it was reached at the address that it advertises */
	int			n_members;
	MgGroupAddress members[MG_GROUP_MEMBERS_MAX];
} MgGroupListing;

typedef struct MgProbe
{
	MgGroupAddress address;
	MgGroupMember member;		/* the result */
	PGconn	   *conn;			/* NULL unless the probe is running */
	PostgresPollingStatusType login;
	PGresult   *facts;			/* the result of its first query */
	int64		started_us;
	int64		advanced_us;
	int64		waited_us;		/* for the member, without the prober's own delays */
} MgProbe;

extern void mgrepl_member_probe_start(MgProbe *probe, const MgGroupDefinition *definition);

/* Continues a running probe.  Returns true if it has filled *listing. */
extern bool mgrepl_member_probe_advance(MgProbe *probe, const MgGroupDefinition *definition,
										MgGroupListing *listing);
extern void mgrepl_member_probe_stop(MgProbe *probe);

/* Records a result. */
extern void mgrepl_member_probe_conclude(MgProbe *probe, MgGroupMemberState state,
										 const char *error);

#endif							/* MGREPL_GROUPS_MEMBERS_PROBE_H */
