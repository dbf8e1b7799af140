/*
 * pg/admin/health.c - see health.h.
 *
 * A node that leaves the view leaves no trace in it, so the provider keeps a roster of the nodes
 * that it has seen as members.  The roster changes only while this node is synced, because a node
 * that catches up passes through old views.  It is saved beside the writeset log, so that a
 * restart does not hide an absent node.  A damaged or foreign file is ignored.
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"
#include "storage/lwlock.h"
#include "storage/shmem.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

#include "host/os/statefile.h"
#include "pg/admin/health.h"
#include "pg/condition/gate.h"
#include "pg/condition/store.h"
#include "pg/node/damage.h"
#include "pg/node/error.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"

#define ROSTER_FILE		"roster"
#define ROSTER_VERSION	1

typedef struct KnownNode
{
	char		name[MG_NAME_BYTES_MAX];
	char		address[MG_ADDRESS_BYTES_MAX];
	TimestampTz absent_since;	/* 0: it is a member */
	uint32		id;
	uint8		role;
	uint8		condition;		/* MgHealth, if it is absent */
	bool		had_key;
} KnownNode;

typedef struct Roster
{
	uint32		version;
	uint32		n;
	mg_uuid		uuid;
	KnownNode	nodes[MGREPL_HEALTH_NODES_MAX];
} Roster;

typedef struct Health
{
	Roster		roster;			/* [lock: status_lock] */
	bool		loaded;			/* [owner: provider] */
	bool		unsaved;		/* [lock: status_lock] */
	TimestampTz failed_at;		/* of the last transfer that was examined [owner: provider] */
	MgTransferCause cause;		/* [lock: status_lock] */
	char		error[2048];	/* [lock: status_lock] */
} Health;

static Health *health = NULL;

/* In the provider: the members that were silent at the previous update. */
static uint32 silent_ids[MG_MEMBERS_MAX];

PG_FUNCTION_INFO_V1(mgrepl_member_health_rows);
PG_FUNCTION_INFO_V1(mgrepl_forget_member);

Size
mgrepl_health_shmem_size(void)
{
	return add_size(MAXALIGN(sizeof(Health)), mgrepl_damage_shmem_size());
}

void
mgrepl_health_shmem_init(void)
{
	bool		found;

	health = ShmemInitStruct("mgrepl health", sizeof(Health), &found);
	if (!found)
		memset(health, 0, sizeof(Health));
	mgrepl_damage_shmem_init();
}

const char *
mgrepl_health_condition_name(MgHealth condition)
{
	static const char *const names[MG_HEALTH_COUNT] = {
		"ok", "joining", "lagging", "silent", "evicted", "left", "missing", "disk_full", "drained",
		"damaged"
	};

	return names[condition];
}

const char *
mgrepl_health_cause_name(MgTransferCause cause)
{
	static const char *const names[MG_CAUSE_COUNT] = {
		"none", "credentials", "unreachable", "disk_space", "copy", "other"
	};

	return names[cause];
}

/* ---- the roster ---- */

static bool
is_silent(const MgMemberInfo *member)
{
	return mgrepl_condition_table[MG_COND_SILENT].test_member(member);
}

/* The caller holds status_lock. */
static bool
is_in_view(const KnownNode *node)
{
	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
		if (strcmp(mgrepl_shared->members[i].name, node->name) == 0)
			return true;
	return false;
}

static void
remove_node(uint32 i)
{
	Roster	   *roster = &health->roster;

	roster->n--;
	memmove(&roster->nodes[i], &roster->nodes[i + 1], (roster->n - i) * sizeof(KnownNode));
	health->unsaved = true;
}

static void
note_member(const MgMemberInfo *member, bool has_key)
{
	Roster	   *roster = &health->roster;
	KnownNode	node;
	uint32		i = 0;

	memset(&node, 0, sizeof(node));
	strlcpy(node.name, member->name, sizeof(node.name));
	strlcpy(node.address, member->address, sizeof(node.address));
	node.id = member->id;
	node.role = member->role;
	node.had_key = has_key;
	while (i < roster->n && strcmp(roster->nodes[i].name, node.name) != 0)
		i++;
	if (i < roster->n)
	{
		const KnownNode *old = &roster->nodes[i];

		/* An expelled node loses its key before it leaves the view. */
		node.had_key |= old->had_key;
		if (old->absent_since == 0 && old->id == node.id && old->had_key == node.had_key &&
			strcmp(old->address, node.address) == 0)
			return;
	}
	else if (roster->n == MGREPL_HEALTH_NODES_MAX)
	{
		/* At most half of the entries are members, so this finds an absent node. */
		i = 0;
		for (uint32 k = 1; k < roster->n; k++)
			if (roster->nodes[i].absent_since == 0 ||
				(roster->nodes[k].absent_since != 0 &&
				 roster->nodes[k].absent_since < roster->nodes[i].absent_since))
				i = k;
	}
	else
		roster->n++;
	memcpy(&roster->nodes[i], &node, sizeof(node));
	health->unsaved = true;
}

/* Only the view that removes a member says why, and the next view can follow at once. */
static MgHealth
how_it_went(const KnownNode *node, const mg_view *view)
{
	if ((mgrepl_conditions_reported(node->id, NULL) & MG_COND_BIT(MG_COND_DAMAGED)) != 0)
		return MG_HEALTH_DAMAGED;
	if (view->left == node->id)
		return view->left_how == MG_LEFT_GRACEFULLY ? MG_HEALTH_LEFT : MG_HEALTH_EVICTED;
	for (int i = 0; i < MG_MEMBERS_MAX; i++)
		if (silent_ids[i] == node->id)
			return MG_HEALTH_EVICTED;
	return MG_HEALTH_MISSING;
}

static void
update_roster(const mg_view *view, bool (*has_key) (const char *))
{
	Roster	   *roster = &health->roster;

	if (memcmp(&roster->uuid, &view->uuid, sizeof(mg_uuid)) != 0)
	{
		roster->uuid = view->uuid;
		roster->n = 0;
	}
	for (uint32 i = roster->n; i-- > 0;)
	{
		KnownNode  *node = &roster->nodes[i];

		if (is_in_view(node))
			continue;
		if (node->had_key && !has_key(node->name))
			remove_node(i);
		else if (node->absent_since == 0)
		{
			node->absent_since = GetCurrentTimestamp();
			node->condition = how_it_went(node, view);
			health->unsaved = true;
		}
	}
	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
		if (!mgrepl_shared->members[i].self)
			note_member(&mgrepl_shared->members[i], has_key(mgrepl_shared->members[i].name));
}

static const char *
roster_path(void)
{
	static char path[MAXPGPATH];

	snprintf(path, sizeof(path), "%s/%s", mgrepl_gcache_dir, ROSTER_FILE);
	return path;
}

static void
load_roster(Roster *buffer)
{
	size_t		len;

	if (mg_statefile_read(roster_path(), buffer, sizeof(Roster), &len) != MG_OK ||
		len != sizeof(Roster) || buffer->version != ROSTER_VERSION ||
		buffer->n > MGREPL_HEALTH_NODES_MAX)
		return;
	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	health->roster = *buffer;
	LWLockRelease(mgrepl_shared->status_lock);
}

/* ---- the last state transfer ---- */

/* The hints are mgrepl's own; the error can come from the donor or from a program. */
static MgTransferCause
cause_of(const MgTransfer *transfer)
{
	if (strstr(transfer->hint, "mgrepl.sst_conninfo") != NULL)
		return MG_CAUSE_CREDENTIALS;
	if (strstr(transfer->hint, "mgrepl.sql_address") != NULL)
		return MG_CAUSE_UNREACHABLE;
	if (strstr(transfer->hint, "larger disk") != NULL)
		return MG_CAUSE_DISK_SPACE;
	return transfer->copy_started_at != 0 ? MG_CAUSE_COPY : MG_CAUSE_OTHER;
}

/* Returns the command that brings back a node which does not try again by itself, or NULL. */
static const char *
retry_command(void)
{
	MgConditionSet idle = mgrepl_node_obstacles(MG_SERVE_WRITES) &
		(MG_COND_BIT(MG_COND_NOT_JOINED) | MG_COND_BIT(MG_COND_INCONSISTENT));

	if (idle == 0 || mgrepl_transfer_stage() != MG_TRANSFER_FAILED)
		return NULL;
	return mgrepl_conditions_first(idle)->command;
}

/* The next attempt clears the transfer's error, so keep a copy. */
static void
update_transfer(bool synced)
{
	const MgTransfer *transfer = &mgrepl_shared->transfer;
	MgTransferStage stage = mgrepl_transfer_stage();

	if (stage == MG_TRANSFER_FAILED && transfer->ended_at != health->failed_at)
	{
		health->failed_at = transfer->ended_at;
		health->cause = cause_of(transfer);
		snprintf(health->error, sizeof(health->error), "%s%s%s", transfer->error,
				 transfer->hint[0] != '\0' ? ". " : "", transfer->hint);
	}
	if (synced || stage == MG_TRANSFER_NONE || stage == MG_TRANSFER_SWAPPING ||
		(stage == MG_TRANSFER_FAILED && pg_atomic_read_u32(&mgrepl_shared->transfer.cancelled)))
		health->cause = MG_CAUSE_NONE;

	/* An automatic rebuild reports its failures as part of condition "inconsistent". */
	mgrepl_condition_set(MG_COND_TRANSFER_FAILED,
						 health->cause != MG_CAUSE_NONE && transfer->rebuild_status[0] == '\0',
						 (MgEvidence) {.detail = health->error,.command = retry_command()});
}

MgTransferCause
mgrepl_health_transfer_cause(void)
{
	MgTransferCause cause;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	cause = health->cause;
	LWLockRelease(mgrepl_shared->status_lock);
	return cause;
}

/* An automatic rebuild has its own text. */
const char *
mgrepl_health_add_transfer_error(const char *reason)
{
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	if (health->cause != MG_CAUSE_NONE && mgrepl_shared->transfer.rebuild_status[0] == '\0')
		reason = psprintf("%s; last state transfer: %s", reason, health->error);
	LWLockRelease(mgrepl_shared->status_lock);
	return reason;
}

/* ---- the provider's entry point ---- */

void
mgrepl_health_update(const mg_view *view, bool synced, bool (*has_key) (const char *))
{
	static Roster copy;
	MgShared   *s = mgrepl_shared;
	bool		save;

	if (!health->loaded)
		load_roster(&copy);
	health->loaded = true;

	LWLockAcquire(s->status_lock, LW_EXCLUSIVE);
	update_transfer(synced);
	if (synced)
		update_roster(view, has_key);
	for (uint32 i = 0; i < MG_MEMBERS_MAX; i++)
		silent_ids[i] = i < s->n_members && is_silent(&s->members[i]) ? s->members[i].id : 0;
	save = health->unsaved;
	health->unsaved = false;
	if (save)
		copy = health->roster;
	LWLockRelease(s->status_lock);

	copy.version = ROSTER_VERSION;
	if (save && mg_statefile_write(roster_path(), &copy, sizeof(copy)) != MG_OK)
		ereport(LOG,
				(errcode_for_file_access(),
				 errmsg("mgrepl: could not write file \"%s\": %m", roster_path())));
}

/* ---- readers ---- */

/* Reduces a member's conditions to the one name that mgrepl.member_health shows. */
static MgHealth
condition_of(const MgMemberInfo *member)
{
	static const struct
	{
		MgConditionSet conditions;
		MgHealth	health;
	}			names[] = {
		{MG_COND_BIT(MG_COND_SILENT), MG_HEALTH_SILENT},
		{MG_COND_BIT(MG_COND_DAMAGED), MG_HEALTH_DAMAGED},
		{MG_COND_BIT(MG_COND_JOINING) | MG_COND_BIT(MG_COND_INCONSISTENT), MG_HEALTH_JOINING},
		{MG_COND_BIT(MG_COND_DISK_FULL), MG_HEALTH_DISK_FULL},
		{MG_COND_BIT(MG_COND_LAGGING), MG_HEALTH_LAGGING},
		{MG_COND_BIT(MG_COND_DRAINED), MG_HEALTH_DRAINED},
	};
	MgConditionSet conditions = mgrepl_member_conditions(member);

	/* To its readers, "disk_full" also says that the member takes clients. */
	if ((conditions & MG_COND_BIT(MG_COND_DRAINED)) != 0)
		conditions &= ~MG_COND_BIT(MG_COND_DISK_FULL);
	for (size_t i = 0; i < lengthof(names); i++)
		if ((conditions & names[i].conditions) != 0)
			return names[i].health;
	return MG_HEALTH_OK;
}

MgMemberHealth *
mgrepl_health_members(int *n)
{
	MgShared   *s = mgrepl_shared;
	MgMemberHealth *rows = palloc0(sizeof(MgMemberHealth) * MGREPL_HEALTH_ROWS_MAX);
	MgMemberHealth *row = rows;
	uint64		held = 0;

	LWLockAcquire(s->status_lock, LW_SHARED);
	for (uint32 i = 0; i < s->n_members; i++)
		held = Max(held, s->members[i].held);
	for (uint32 i = 0; i < s->n_members; i++, row++)
	{
		row->member = s->members[i];
		row->behind = held - Min(held, row->member.committed);
	}

	/* A node that has no view cannot tell who is absent. */
	for (uint32 i = 0; i < health->roster.n && s->n_members > 0; i++)
	{
		const KnownNode *node = &health->roster.nodes[i];

		if (node->absent_since == 0 || is_in_view(node))
			continue;
		strlcpy(row->member.name, node->name, sizeof(row->member.name));
		strlcpy(row->member.address, node->address, sizeof(row->member.address));
		row->member.role = node->role;
		row->condition = node->condition == MG_HEALTH_DAMAGED ? MG_HEALTH_DAMAGED :
			(MgHealth) Min(node->condition, MG_HEALTH_MISSING);
		row->absent_since = node->absent_since;
		row++;
	}
	LWLockRelease(s->status_lock);
	*n = (int) (row - rows);
	for (row = rows; row < rows + *n; row++)
		if (row->absent_since == 0)
			row->condition = condition_of(&row->member);
	return rows;
}

char *
mgrepl_health_addresses(void)
{
	const Roster *roster = &health->roster;
	StringInfoData list;

	initStringInfo(&list);
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	if (memcmp(&roster->uuid, &mgrepl_shared->uuid, sizeof(mg_uuid)) == 0)
		for (uint32 i = 0; i < roster->n; i++)
			if (roster->nodes[i].absent_since == 0)
				appendStringInfo(&list, "%s%s", list.len > 0 ? "," : "", roster->nodes[i].address);
	LWLockRelease(mgrepl_shared->status_lock);
	return list.data;
}

Datum
mgrepl_member_health_rows(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	MgMemberHealth *rows;
	int			n;

	mgrepl_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	rows = mgrepl_health_members(&n);
	for (const MgMemberHealth *row = rows; row < rows + n; row++)
	{
		bool		arbitrator = row->member.role == MG_ROLE_ARBITRATOR;
		bool		absent = row->absent_since != 0;
		Datum		values[] = {
			CStringGetTextDatum(row->member.name),
			CStringGetTextDatum(row->member.address),
			CStringGetTextDatum(arbitrator ? "arbitrator" : "data"),
			CStringGetTextDatum(mgrepl_health_condition_name(row->condition)),
			Int64GetDatum((int64) row->behind),
			Float8GetDatum((double) row->member.lag_ms / 1000),
			TimestampTzGetDatum(row->absent_since)
		};
		bool		nulls[] = {
			false, false, false, false, absent || arbitrator, absent || arbitrator, !absent
		};

		tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
	}
	return (Datum) 0;
}

Datum
mgrepl_forget_member(PG_FUNCTION_ARGS)
{
	char	   *name = text_to_cstring(PG_GETARG_TEXT_PP(0));
	bool		found = false;
	bool		has_votes = false;

	mgrepl_require_loaded();
	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	for (uint32 i = 0; i < health->roster.n && !found; i++)
	{
		const KnownNode *node = &health->roster.nodes[i];

		found = node->absent_since != 0 && strcmp(node->name, name) == 0;
		if (found)
			remove_node(i);
	}
	for (uint32 i = 0; i < mgrepl_shared->voters.n_absent; i++)
		has_votes = has_votes || strcmp(mgrepl_shared->voters.absent[i].name, name) == 0;
	LWLockRelease(mgrepl_shared->status_lock);
	if (has_votes)
		ereport(WARNING,
				(errmsg("node \"%s\" still counts in the quorum", name),
				 errhint("Call mgrepl.expel() to remove its votes.")));
	PG_RETURN_BOOL(found);
}
