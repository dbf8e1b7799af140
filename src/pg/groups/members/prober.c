/*
 * pg/groups/members/prober.c - see prober.h.
 *
 * A login discloses the group's password, so an address that is not configured is tried only if:
 * - a member that has the group's recorded history lists it;
 * - that member was reached at the address that it advertises itself.  Otherwise a proxy, a pooler
 *   or address translation is in between, and advertised addresses may mean something else here;
 * - it is not a loopback address among others that are not.
 * The group's TLS options apply to it.  It becomes usable when it shows the same history.  Once the
 * group no longer lists it, it is tried only while no member is usable.
 */
#include "postgres.h"

#include "commands/dbcommands.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

#include "pg/groups/members/probe.h"
#include "pg/groups/members/prober.h"
#include "pg/util/clock.h"

#define USABLE_US		(5 * USECS_PER_SEC) /* between the probes of a usable member */
#define RETRY_US		USECS_PER_SEC
#define BACKOFF_MAX		5		/* doublings of that pause, if the member logs its refusals */
#define YOUNG_US		(USECS_PER_SEC / 2)
#define BUSY_MS			10		/* between steps while a probe is young */
#define IDLE_MS			200

typedef struct Group
{
	MgGroupDefinition *definition;
	MgGroupHealth health;
	List	   *probes;			/* for the addresses of the definition, then for discovered ones */
	bool		has_listing;	/* that is yet to be applied */
	MgGroupListing listing;
	bool		lacks_room;		/* in the shared table */
} Group;

static List *groups = NIL;

/* Removes the probe of this address from the list, or makes a new one. */
static MgProbe *
take_probe(List **probes, const MgGroupAddress *address)
{
	MgProbe    *probe;
	ListCell   *cell;

	foreach(cell, *probes)
	{
		probe = lfirst(cell);
		if (!mgrepl_address_equal(&probe->address, address))
			continue;
		*probes = foreach_delete_current(*probes, cell);
		return probe;
	}
	probe = palloc0(sizeof(MgProbe));
	probe->address = *address;
	probe->member.is_configured = address->is_configured;
	probe->member.connections = -1;
	probe->member.max_connections = -1;
	probe->member.reserved_connections = -1;
	strlcpy(probe->member.name, address->name, sizeof(probe->member.name));
	strlcpy(probe->member.host, mgrepl_address_host(address), sizeof(probe->member.host));
	strlcpy(probe->member.port, address->port, sizeof(probe->member.port));
	return probe;
}

static void
free_probes(List *probes)
{
	ListCell   *cell;

	foreach(cell, probes)
		mgrepl_member_probe_stop(lfirst(cell));
	list_free_deep(probes);
}

static int
count_defined(const Group *group)
{
	return Min(group->definition->n_addresses, MG_GROUP_MEMBERS_MAX);
}

/* Adopts a definition.  Results come from the table, where an earlier prober may have left them. */
static void
redefine(Group *group, MgGroupDefinition *definition)
{
	MgGroupHealth *health = &group->health;

	free_probes(group->probes);
	group->probes = NIL;
	mgrepl_definition_free(group->definition);
	group->definition = definition;
	group->has_listing = false;
	if (!mgrepl_group_members_read(definition->server, definition->fingerprint, health))
		memset(health, 0, sizeof(*health));
	if (!mgrepl_group_health_is_current(health))
		health->down_since_us = 0;
	health->server = definition->server;
	health->fingerprint = definition->fingerprint;
	for (int i = 0; i < count_defined(group); i++)
	{
		List	   *none = NIL;
		MgProbe    *probe = take_probe(&none, &definition->addresses[i]);
		const MgGroupMember *known = mgrepl_group_member_at(health, probe->member.host,
															probe->member.port);

		if (known != NULL && known->state != MG_GROUP_MEMBER_UNLISTED)
			probe->member = *known;
		group->probes = lappend(group->probes, probe);
	}
}

static void
copy_name(char *to, const char *name)
{
	const char *utf8 = pg_server_to_any(name, (int) strlen(name), PG_UTF8);
	int			length = pg_encoding_mbcliplen(PG_UTF8, utf8, (int) strlen(utf8), NAMEDATALEN - 1);

	strlcpy(to, utf8, length + 1);
}

void
mgrepl_prober_watch(const ForeignServer *server)
{
	Group	   *group = NULL;
	MgGroupDefinition *definition;
	MemoryContext caller;
	ListCell   *cell;

	foreach(cell, groups)
		if (((Group *) lfirst(cell))->definition->server == server->serverid)
			group = lfirst(cell);
	definition = mgrepl_definition_read(server, group != NULL ? group->definition : NULL);
	caller = MemoryContextSwitchTo(TopMemoryContext);
	if (group == NULL)
	{
		group = palloc0(sizeof(Group));
		groups = lappend(groups, group);
	}
	if (definition != group->definition)
		redefine(group, definition);
	MemoryContextSwitchTo(caller);
	copy_name(group->health.database_name, get_database_name(MyDatabaseId));
	copy_name(group->health.name, server->servername);
}

void
mgrepl_prober_keep(const List *servers)
{
	ListCell   *cell;

	foreach(cell, groups)
	{
		Group	   *group = lfirst(cell);

		if (list_member_oid(servers, group->definition->server))
			continue;
		groups = foreach_delete_current(groups, cell);
		free_probes(group->probes);
		mgrepl_definition_free(group->definition);
		pfree(group);
	}
	mgrepl_group_members_forget(servers);
}

/* A connection to a wildcard address also ends on this host. */
static bool
is_loopback(const MgGroupAddress *address)
{
	return strncmp(address->host, "127.", 4) == 0 || strcmp(address->host, "::1") == 0 ||
		strcmp(address->host, "0.0.0.0") == 0 || strcmp(address->host, "::") == 0 ||
		pg_strcasecmp(address->host, "localhost") == 0;
}

static bool
may_learn(const MgGroupListing *listing, const MgGroupAddress *address)
{
	for (int i = 0; is_loopback(address) && i < listing->n_members; i++)
		if (!is_loopback(&listing->members[i]))
			return false;
	return listing->is_direct;
}

static bool
is_listed(const MgGroupListing *listing, const MgGroupAddress *address)
{
	for (int i = 0; i < listing->n_members; i++)
		if (mgrepl_address_equal(&listing->members[i], address))
			return true;
	return false;
}

/* Does a probe have the member's address, or a configured one lead to it under another name? */
static bool
is_covered(const Group *group, const MgGroupAddress *address)
{
	ListCell   *cell;

	foreach(cell, group->probes)
	{
		const MgProbe *probe = lfirst(cell);

		if (mgrepl_address_equal(&probe->address, address) ||
			(probe->address.is_configured && strcmp(probe->member.name, address->name) == 0 &&
			 probe->member.state != MG_GROUP_MEMBER_UNREACHABLE &&
			 probe->member.state != MG_GROUP_MEMBER_SILENT))
			return true;
	}
	return false;
}

static bool
has_state(const Group *group, MgGroupMemberState state)
{
	ListCell   *cell;

	foreach(cell, group->probes)
		if (((MgProbe *) lfirst(cell))->member.state == state)
			return true;
	return false;
}

static void
suspend(MgProbe *probe, MgGroupMemberState state, const char *why)
{
	mgrepl_member_probe_stop(probe);
	mgrepl_member_probe_conclude(probe, state, why);
}

static void
resume(MgProbe *probe, MgGroupMemberState from)
{
	if (probe->member.state == from)
		mgrepl_member_probe_conclude(probe, MG_GROUP_MEMBER_UNKNOWN, "");
}

/* Compares the probes with the members that the group has listed. */
static void
apply_listing(Group *group)
{
	const MgGroupListing *listing = &group->listing;
	List	   *discovered = list_copy_tail(group->probes, count_defined(group));
	ListCell   *cell;

	group->has_listing = false;
	group->probes = list_truncate(group->probes, count_defined(group));
	foreach(cell, group->probes)
	{
		MgProbe    *probe = lfirst(cell);

		if (is_listed(listing, &probe->address))
			resume(probe, MG_GROUP_MEMBER_ABSENT);
		else if (!probe->address.is_configured)
			suspend(probe, MG_GROUP_MEMBER_ABSENT, "the group no longer lists it");
	}
	for (int i = 0; i < listing->n_members; i++)
	{
		const MgGroupAddress *address = &listing->members[i];
		MgProbe    *probe;

		if (is_covered(group, address) || list_length(group->probes) == MG_GROUP_MEMBERS_MAX)
			continue;
		probe = take_probe(&discovered, address);
		group->probes = lappend(group->probes, probe);
		if (may_learn(listing, address))
			resume(probe, MG_GROUP_MEMBER_UNLISTED);
		else if (probe->started_us == 0)
			suspend(probe, MG_GROUP_MEMBER_UNLISTED,
					"the address that it advertises may not be valid on this node");
	}
	free_probes(discovered);
}

static bool
is_due(const MgProbe *probe)
{
	const MgGroupMember *member = &probe->member;
	bool		is_usable = member->state == MG_GROUP_MEMBER_USABLE;
	int64		pause_us = RETRY_US << Min(member->refusals, BACKOFF_MAX);

	if (member->state == MG_GROUP_MEMBER_ABSENT || member->state == MG_GROUP_MEMBER_UNLISTED ||
		mgrepl_now_us() < probe->started_us + RETRY_US)
		return false;

	/* A session has found the opposite of the last result. */
	if ((is_usable ? member->suspected_us : member->served_us) > member->checked_us)
		return true;
	if (member->state == MG_GROUP_MEMBER_UNKNOWN || member->state == MG_GROUP_MEMBER_SILENT)
		return true;
	return mgrepl_now_us() >= member->checked_us + Max(pause_us, is_usable ? USABLE_US : 0);
}

/* Returns true if the probe is young enough to expect its answer soon. */
static bool
step_probe(Group *group, MgProbe *probe)
{
	MgGroupMemberState before = probe->member.state;

	if (probe->conn == NULL && is_due(probe))
		mgrepl_member_probe_start(probe, group->definition);
	if (probe->conn != NULL &&
		mgrepl_member_probe_advance(probe, group->definition, &group->listing))
		group->has_listing = true;

	/* A member that answers again may be ready soon, so sessions wait for the group once more. */
	if (probe->member.state == MG_GROUP_MEMBER_NOT_READY &&
		(before == MG_GROUP_MEMBER_UNREACHABLE || before == MG_GROUP_MEMBER_SILENT))
		group->health.down_since_us = 0;
	return probe->conn != NULL && mgrepl_now_us() < probe->started_us + YOUNG_US;
}

static void
publish(Group *group)
{
	MgGroupHealth *health = &group->health;
	bool		lacked_room = group->lacks_room;
	ListCell   *cell;

	if (has_state(group, MG_GROUP_MEMBER_USABLE) || has_state(group, MG_GROUP_MEMBER_FULL) ||
		has_state(group, MG_GROUP_MEMBER_UNKNOWN) ||
		group->definition->n_addresses > MG_GROUP_MEMBERS_MAX)
		health->down_since_us = 0;
	else if (health->down_since_us == 0)
		health->down_since_us = mgrepl_now_us();
	health->n_members = list_length(group->probes);
	foreach(cell, group->probes)
		health->members[foreach_current_index(cell)] = ((MgProbe *) lfirst(cell))->member;
	group->lacks_room = !mgrepl_group_members_publish(health);
	foreach(cell, group->probes)
		((MgProbe *) lfirst(cell))->member = health->members[foreach_current_index(cell)];
	if (group->lacks_room && !lacked_room)
		ereport(LOG,
				(errmsg("mgrepl: cannot watch the members of node group \"%s\"", health->name),
				 errdetail("A node watches at most %d groups.", MG_GROUPS_MAX)));
}

static bool
step_group(Group *group)
{
	bool		is_busy = false;
	ListCell   *cell;

	foreach(cell, group->lacks_room ? NIL : group->probes)
		is_busy |= step_probe(group, lfirst(cell));

	/* Until each address has a result, one of them may lead to a member that seems to be new. */
	if (group->has_listing && !has_state(group, MG_GROUP_MEMBER_UNKNOWN))
		apply_listing(group);
	if (!has_state(group, MG_GROUP_MEMBER_USABLE))
	{
		foreach(cell, group->probes)
			resume(lfirst(cell), MG_GROUP_MEMBER_ABSENT);
	}
	publish(group);
	return is_busy;
}

long
mgrepl_prober_step(void)
{
	MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
	bool		is_busy = false;
	ListCell   *cell;

	foreach(cell, groups)
		is_busy |= step_group(lfirst(cell));
	MemoryContextSwitchTo(caller);
	return is_busy ? BUSY_MS : IDLE_MS;
}
