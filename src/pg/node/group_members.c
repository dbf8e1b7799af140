/*
 * pg/node/group_members.c - see group_members.h.
 */
#include "postgres.h"

#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/lwlock.h"
#include "storage/shmem.h"
#include "utils/builtins.h"
#include "utils/json.h"
#include "utils/timestamp.h"

#include "pg/node/error.h"
#include "pg/node/group_members.h"
#include "pg/node/shmem.h"
#include "pg/util/clock.h"

#define CURRENT_US		(5 * USECS_PER_SEC)

/* Entries expire because a database can be dropped while it has no prober. */
#define EXPIRY_US		(10 * USECS_PER_MINUTE)

PG_FUNCTION_INFO_V1(mgrepl_group_member_report);

typedef struct Table
{
	pg_atomic_uint32 version;	/* [atomic] */
	MgGroupHealth groups[MG_GROUPS_MAX];	/* [lock: status_lock] */
} Table;

static Table *table = NULL;

static const char *const state_names[] = {
	[MG_GROUP_MEMBER_UNKNOWN] = "unknown",
	[MG_GROUP_MEMBER_USABLE] = "usable",
	[MG_GROUP_MEMBER_FULL] = "full",
	[MG_GROUP_MEMBER_NOT_READY] = "not ready",
	[MG_GROUP_MEMBER_LOGIN_FAILS] = "login fails",
	[MG_GROUP_MEMBER_UNREACHABLE] = "unreachable",
	[MG_GROUP_MEMBER_SILENT] = "silent",
	[MG_GROUP_MEMBER_FOREIGN] = "foreign",
	[MG_GROUP_MEMBER_ABSENT] = "absent",
	[MG_GROUP_MEMBER_UNLISTED] = "unlisted"
};

Size
mgrepl_group_members_shmem_size(void)
{
	return sizeof(Table);
}

void
mgrepl_group_members_shmem_init(void)
{
	bool		found;

	table = ShmemInitStruct("mgrepl group members", sizeof(Table), &found);
	if (found)
		return;
	pg_atomic_init_u32(&table->version, 1);
	for (int i = 0; i < MG_GROUPS_MAX; i++)
		table->groups[i].database = InvalidOid;
}

static bool
is_in_use(const MgGroupHealth *entry)
{
	return OidIsValid(entry->database) && mgrepl_now_us() < entry->published_us + EXPIRY_US;
}

/* The caller holds the lock. */
static MgGroupHealth *
find(Oid server)
{
	for (MgGroupHealth *entry = table->groups; entry < table->groups + MG_GROUPS_MAX; entry++)
		if (entry->database == MyDatabaseId && entry->server == server)
			return entry;
	return NULL;
}

/* The caller holds the lock. */
static MgGroupHealth *
find_unused(void)
{
	for (int i = 0; i < MG_GROUPS_MAX; i++)
		if (!is_in_use(&table->groups[i]))
			return &table->groups[i];
	return NULL;
}

bool
mgrepl_group_health_is_current(const MgGroupHealth *health)
{
	return mgrepl_now_us() < health->published_us + CURRENT_US;
}

MgGroupMember *
mgrepl_group_member_at(MgGroupHealth *health, const char *host, const char *port)
{
	for (int i = 0; i < health->n_members; i++)
		if (strcmp(health->members[i].host, host) == 0 &&
			strcmp(health->members[i].port, port) == 0)
			return &health->members[i];
	return NULL;
}

/* Copies the sessions' notes from the stored entry, and announces a change of state. */
static void
merge_notes(MgGroupHealth *health, MgGroupHealth *entry)
{
	for (MgGroupMember *member = health->members; member < health->members + health->n_members;
		 member++)
	{
		const MgGroupMember *old = mgrepl_group_member_at(entry, member->host, member->port);

		if (old == NULL || old->state != member->state)
			(void) pg_atomic_fetch_add_u32(&table->version, 1);
		if (old == NULL)
			continue;
		member->suspected_us = old->suspected_us;
		member->served_us = old->served_us;
		if (health->down_since_us != 0)
			health->down_since_us = Max(health->down_since_us, old->served_us);
	}
}

bool
mgrepl_group_members_publish(MgGroupHealth *health)
{
	MgGroupHealth *entry;

	health->database = MyDatabaseId;
	health->published_us = mgrepl_now_us();
	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	entry = find(health->server);
	if (entry != NULL && entry->fingerprint == health->fingerprint)
		merge_notes(health, entry);
	if (entry == NULL)
		entry = find_unused();
	if (entry != NULL)
		*entry = *health;
	LWLockRelease(mgrepl_shared->status_lock);
	return entry != NULL;
}

void
mgrepl_group_members_forget(const List *kept)
{
	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	for (MgGroupHealth *entry = table->groups; entry < table->groups + MG_GROUPS_MAX; entry++)
		if (entry->database == MyDatabaseId && !list_member_oid(kept, entry->server))
			entry->database = InvalidOid;
	LWLockRelease(mgrepl_shared->status_lock);
}

bool
mgrepl_group_members_read(Oid server, uint64 fingerprint, MgGroupHealth *health)
{
	const MgGroupHealth *entry;
	bool		found;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	entry = find(server);
	found = entry != NULL && entry->fingerprint == fingerprint && is_in_use(entry);
	if (found)
		*health = *entry;
	LWLockRelease(mgrepl_shared->status_lock);
	return found;
}

void
mgrepl_group_members_note(Oid server, uint64 fingerprint, const char *host, const char *port,
						  bool served)
{
	MgGroupHealth *entry;
	MgGroupMember *member = NULL;

	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	entry = find(server);
	if (entry != NULL && entry->fingerprint == fingerprint)
		member = mgrepl_group_member_at(entry, host, port);
	if (member != NULL && served)
	{
		member->served_us = mgrepl_now_us();
		entry->down_since_us = 0;
	}
	else if (member != NULL)
		member->suspected_us = mgrepl_now_us();
	LWLockRelease(mgrepl_shared->status_lock);
}

uint32
mgrepl_group_members_version(void)
{
	return pg_atomic_read_u32(&table->version);
}

List *
mgrepl_group_members_list(void)
{
	List	   *copies = NIL;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (int i = 0; i < MG_GROUPS_MAX; i++)
		if (is_in_use(&table->groups[i]))
			copies = lappend(copies, memcpy(palloc(sizeof(MgGroupHealth)), &table->groups[i],
											sizeof(MgGroupHealth)));
	LWLockRelease(mgrepl_shared->status_lock);
	return copies;
}

static void
put_text(StringInfo to, const char *key, const char *value)
{
	if (value[0] == '\0')
		return;
	appendStringInfo(to, ",\"%s\":", key);
	escape_json(to, value);
}

static void
put_number(StringInfo to, const char *key, int64 value)
{
	if (value >= 0)
		appendStringInfo(to, ",\"%s\":" INT64_FORMAT, key, value);
}

static void
put_member(StringInfo to, const MgGroupHealth *group, const MgGroupMember *member,
		   bool with_details)
{
	appendStringInfo(to, "{\"usable\":%s,\"configured\":%s",
					 member->state == MG_GROUP_MEMBER_USABLE ? "true" : "false",
					 member->is_configured ? "true" : "false");
	put_text(to, "database", group->database_name);
	put_text(to, "group_name", group->name);
	put_text(to, "member", member->name);
	put_text(to, "state", state_names[member->state]);
	if (with_details)
	{
		put_text(to, "host", member->host);
		put_text(to, "error", member->error);
		if (atoi(member->port) > 0)
			put_number(to, "port", atoi(member->port));
	}
	if (member->checked_us != 0)
		put_number(to, "age_seconds", (mgrepl_now_us() - member->checked_us) / USECS_PER_SEC);
	put_number(to, "connections", member->connections);
	put_number(to, "max_connections", member->max_connections);
	put_number(to, "reserved_connections", member->reserved_connections);
	appendStringInfoChar(to, '}');
}

void
mgrepl_group_members_json(StringInfo to, bool with_details)
{
	const char *separator = "";
	ListCell   *cell;

	appendStringInfoChar(to, '[');
	foreach(cell, mgrepl_group_members_list())
	{
		const MgGroupHealth *group = lfirst(cell);

		for (int i = 0; i < group->n_members; i++)
		{
			appendStringInfoString(to, separator);
			put_member(to, group, &group->members[i], with_details);
			separator = ",";
		}
	}
	appendStringInfoChar(to, ']');
}

/* group_member_report() returns json */
Datum
mgrepl_group_member_report(PG_FUNCTION_ARGS)
{
	StringInfoData json;

	mgrepl_require_loaded();
	initStringInfo(&json);
	mgrepl_group_members_json(&json, true);

	/* Another database's names may have no equivalent in this encoding. */
	for (int i = 0; GetDatabaseEncoding() != PG_UTF8 && i < json.len; i++)
		if (IS_HIGHBIT_SET(json.data[i]))
			json.data[i] = '?';
	PG_RETURN_TEXT_P(cstring_to_text(json.data));
}
