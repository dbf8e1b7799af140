/*
 * bgworkers/provider/node.c - the node that the provider is: how its core is made, what
 * it must not forget (node.state, the log, the seeds), and what others see of it.
 */
#include "postgres.h"

#include <sys/statvfs.h>

#include "access/xact.h"
#include "access/xlog.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "utils/memutils.h"

#include "bgworkers/notifier.h"
#include "bgworkers/provider/causes.h"
#include "bgworkers/provider/conditions.h"
#include "bgworkers/provider/direct.h"
#include "bgworkers/provider/duplicate.h"
#include "bgworkers/provider/kept.h"
#include "bgworkers/provider/locks.h"
#include "bgworkers/provider/provider_int.h"
#include "bgworkers/provider/reservations.h"
#include "bgworkers/provider/volumes.h"
#include "bgworkers/provider/voters.h"
#include "core/address.h"
#include "core/cert.h"
#include "core/copy.h"
#include "core/sole_writer.h"
#include "host/log/home.h"
#include "host/os/clock.h"
#include "host/os/memory.h"
#include "host/os/statefile.h"
#include "pg/admin/admission.h"
#include "pg/admin/health.h"
#include "pg/admin/own_key.h"
#include "pg/isolation/marker.h"
#include "pg/node/branch.h"
#include "pg/node/counters.h"
#include "pg/node/donor.h"
#include "pg/node/order.h"
#include "pg/node/position.h"
#include "pg/node/shmem.h"
#include "pg/node/slot.h"
#include "pg/node/unguarded.h"
#include "pg/storage/flag_file.h"
#include "pg/storage/history.h"
#include "pg/util/guc.h"
#include "pg/writeset/message_kinds.h"

#define STUCK_US			1000000	/* nothing was committed for so long, though there is something: it is told why */
#define RESEND_US			300000
#define FETCH_US			10000
#define DROPPED_TELL_US		10000000
#define PROVEN_US			30000000	/* a node that is a member for so long has the right settings */
#define SETTINGS_FILE		"settings"
#define REACHED_BYTES		(sizeof(mg_uuid) + 8 + 4)	/* a seqno and a checksum */
#define LOG_ROOM_BYTES		(INT64CONST(4) * SEGMENT_BYTES)	/* that others' needs leave on the log's disk */
#define FORMER_FILE			"former_members"	/* of the branch that this one comes from */

static mg_branch data_branch;	/* as the data records it */
static mg_other_branch data_superseded_by;	/* likewise */
static char former_members[MG_ADDRESS_LIST_BYTES];	/* their addresses */

/* --------------------------------------------------------------------- node */

/* What everybody sees; who has asked for it is told. */
void
mgrepl_provider_show_state(MgNodeState state, const char *reason)
{
	MgNodeState before;

	/*
	 * PostgreSQL has forgotten what transactions of this node's earlier life have read.  A SERIALIZABLE one
	 * whose snapshot is older than their end is certified against them.
	 */
	if ((state == MG_NODE_SYNCED || state == MG_NODE_DONOR) && !mgrepl_node_takes_work())
		mgrepl_orphans_raise(mgrepl_order_committed());
	if (state == MG_NODE_SYNCED || state == MG_NODE_DONOR)
		mgrepl_provider_note_working();
	before = (MgNodeState) pg_atomic_exchange_u32(&mgrepl_shared->node_state, state);
	if (before != state)
		mgrepl_notifier_state(before, state, reason);
}

/*
 * How much the log may keep for others.  Not the last room on the disk: one slow
 * joiner makes all members keep what it will ask for, and would stop them all.
 */
static uint64_t
kept_for_others(uint64_t size)
{
	struct statvfs fs;
	uint64_t	keep = (uint64_t) mgrepl_gcache_keep_pages_size_mb * 1024 * 1024;
	int64		room;
	int64		reserve;

	if (statvfs(mgrepl_gcache_dir, &fs) != 0)
		return keep;
	reserve = mgrepl_volumes_reserve((uint64) fs.f_blocks * fs.f_frsize);
	room = (int64) mg_log_bytes(mgrepl_me.log) + (int64) fs.f_bavail * (int64) fs.f_frsize - reserve - Max(reserve, LOG_ROOM_BYTES) - (int64) size;
	return Min(keep, (uint64_t) Max(room, 0));
}

/*
 * Tells the log what may go.  This node needs what its appliers and its
 * certification may still read; others what they lag or will ask for when they
 * have copied the data, and a freeze keeps what somebody needs who is not there.
 */
void
mgrepl_provider_release_log(void)
{
	mg_seqno	here = Min(mg_node_log_needed_here(mgrepl_me.node), mgrepl_me.found);
	mg_seqno	pin = mgrepl_donor_pin();
	mg_seqno	all = Min(Min(mg_node_log_needed(mgrepl_me.node), here), pin);
	uint64_t	size = (uint64_t) mgrepl_gcache_size_mb * 1024 * 1024;
	uint64_t	extra = kept_for_others(size);
	mg_seqno	dropped;

	/* The others are told: the joiner will ask whoever leads then. */
	pin = pin == MG_SEQNO_NONE_PINNED ? 0 : pin;
	if (mgrepl_me.pinned != pin)
		mgrepl_me.donor_told = false;
	mgrepl_me.pinned = pin;
	if (mgrepl_me.frozen_at != 0)
		all = Min(all, mgrepl_me.frozen_at - 1);
	mg_log_set_limits(mgrepl_me.log, size, extra);
	mg_log_release(mgrepl_me.log, here, all);

	dropped = mg_log_dropped(mgrepl_me.log);
	if (dropped > mgrepl_me.dropped_told && mgrepl_me.now - mgrepl_me.dropped_at >= DROPPED_TELL_US)
	{
		mgrepl_me.dropped_told = dropped;
		mgrepl_me.dropped_at = mgrepl_me.now;
		ereport(LOG,
				(errmsg("mgrepl: the writeset log is at its hard limit: everything up to seqno %llu is dropped, even if it is still needed",
						(unsigned long long) dropped),
				 errhint("A node that lacks these writesets needs a state transfer. The limit depends on mgrepl.gcache_keep_pages_size and on free disk space.")));
	}
	else if (dropped < mgrepl_me.dropped_told)
		mgrepl_me.dropped_told = dropped;	/* the log was cut */
}

/* How long commits have waited for that member; `member` 0: a place that is free. */
static HeldBack *
held_back_by(mg_member_id member)
{
	for (int i = 0; i < MG_MEMBERS_MAX; i++)
		if (mgrepl_me.held_back[i].member == member)
			return &mgrepl_me.held_back[i];
	return NULL;
}

static void
count_partner_commits(void)
{
	mg_partner_counts counts = mg_node_partner_counts(mgrepl_me.node);

	mgrepl_count_shortcut(MG_COUNTER_SHORTCUT_PARTNER_COMMIT, counts.commits - mgrepl_me.partner_counts.commits);
	mgrepl_count(MG_COUNTER_LATE_PARTNERS, counts.late - mgrepl_me.partner_counts.late);
	mgrepl_me.partner_counts = counts;
}

/*
 * The core counts how long commits have waited, and not for whom.  It is the member that is
 * furthest behind, of those that flow control waits for.
 */
static void
blame_for_waiting(const mg_view *view)
{
	uint64		us = mg_node_held_back_us(mgrepl_me.node);
	uint64		more = us - Min(us, mgrepl_me.held_back_told);
	mg_member_id slowest = 0;
	mg_seqno	committed = UINT64_MAX;
	mg_peer_info peer;
	HeldBack   *blamed;

	mgrepl_me.held_back_told = us;
	for (int i = 0; i < MG_MEMBERS_MAX; i++)
		if (mg_view_find(view, mgrepl_me.held_back[i].member) < 0)
			mgrepl_me.held_back[i] = (HeldBack) {0};
	for (uint32 i = 0; i < view->n && more > 0; i++)
		if (view->members[i].role == MG_ROLE_DATA && mg_node_peer_info(mgrepl_me.node, view->members[i].id, &peer) &&
			!peer.desynced && peer.committed < committed)
		{
			slowest = view->members[i].id;
			committed = peer.committed;
		}
	if (slowest == 0)
		return;
	blamed = held_back_by(slowest);
	if (blamed == NULL)
		blamed = held_back_by(0);
	MG_ASSERT(blamed != NULL);	/* there is one for each member of a view */
	blamed->member = slowest;
	blamed->us += more;
}

/*
 * The members do not answer a node that has another cluster's name, an address that is not
 * its own, or no key.  To that node they are just silent, as if they were lost.  So a file
 * beside the log has these settings as they were when the node was last a member.
 */
typedef struct MemberSettings
{
	char		cluster_name[MG_NAME_BYTES_MAX];
	char		address[MG_ADDRESS_BYTES_MAX];
	uint8		has_key;
} MemberSettings;

static void
present_settings(MemberSettings *now)
{
	memset(now, 0, sizeof(*now));
	strlcpy(now->cluster_name, mgrepl_cluster_name, sizeof(now->cluster_name));
	strlcpy(now->address, mgrepl_provider_own_address(), sizeof(now->address));
	now->has_key = mgrepl_me.own_key[0] != '\0';
}

void
mgrepl_provider_compare_settings(void)
{
	char		path[MAXPGPATH];
	MemberSettings now;
	MemberSettings was;
	size_t		len;
	char	   *to = mgrepl_me.changed_setting;
	size_t		cap = sizeof(mgrepl_me.changed_setting);

	present_settings(&now);
	mgrepl_provider_file_path(path, sizeof(path), SETTINGS_FILE);
	if (mg_statefile_read(path, &was, sizeof(was), &len) == MG_OK && len == sizeof(was))
		mgrepl_me.settings_noted = memcmp(&was, &now, sizeof(was)) == 0;
	else
	{
		was = now;
		if (strcmp(mgrepl_key_file, MGREPL_NO_KEYS) == 0)
			was.has_key = access(MGREPL_ADMISSION_FILE, F_OK) == 0;	/* it came with a token, or with the data */
	}
	if (strncmp(was.cluster_name, now.cluster_name, sizeof(was.cluster_name)) != 0)
	{
		mgrepl_me.setting_remedy = "Restore mgrepl.cluster_name and restart the server. A new name must be the same on all nodes.";
		snprintf(to, cap, "mgrepl.cluster_name is \"%s\", but was \"%.63s\" when this node was last a member; ", now.cluster_name, was.cluster_name);
	}
	else if (was.has_key && !now.has_key)
	{
		mgrepl_me.setting_remedy = "Set mgrepl.key_file to its previous value, or remove the setting if the node generated its own key, and restart the server.";
		snprintf(to, cap, "mgrepl.key_file is \"%.63s\": this node has no key, but the nodes of its cluster had keys; ", mgrepl_key_file);
	}
	else if (strncmp(was.address, now.address, sizeof(was.address)) != 0)
	{
		if (mgrepl_provider_own_address() != mgrepl_listen_address)
			mgrepl_me.setting_remedy = "If the members cannot reach that address, correct mgrepl.node_address and restart the server. Otherwise start the missing members.";
		snprintf(to, cap, "mgrepl.%s_address is \"%.63s\", but this node was at \"%.63s\" when it was last a member; ",
				 mgrepl_provider_own_address() == mgrepl_listen_address ? "listen" : "node", now.address, was.address);
	}
}

/* A changed setting has to prove itself: the members reach a node over their old links until they hear of its new address. */
static void
note_settings(bool synced)
{
	static int64 out_at = 0;
	char		path[MAXPGPATH];
	MemberSettings now;

	if (!synced || out_at == 0)
		out_at = mgrepl_me.now;
	if (!synced || mgrepl_me.settings_noted || (mgrepl_me.changed_setting[0] != '\0' && mgrepl_me.now - out_at < PROVEN_US))
		return;
	present_settings(&now);
	mgrepl_me.changed_setting[0] = '\0';
	mgrepl_me.setting_remedy = NULL;
	mgrepl_me.settings_noted = true;
	mgrepl_provider_file_path(path, sizeof(path), SETTINGS_FILE);
	if (mg_statefile_write(path, &now, sizeof(now)) != MG_OK)
		ereport(LOG, (errcode_for_file_access(), errmsg("mgrepl: could not write file \"%s\": %m", path)));
}

void
mgrepl_provider_publish_status(void)
{
	MgShared   *s = mgrepl_shared;
	const mg_view *view = mg_node_view(mgrepl_me.node);
	mg_node_state state = mg_node_get_state(mgrepl_me.node);
	MgNodeState shown = MG_NODE_OPEN;
	const mg_other_branch *other = mg_node_other_branch(mgrepl_me.node);
	mg_transport_stats stats;
	uint64		next;
	char		who[MG_REASON_BYTES_MAX / 2];

	switch (state)
	{
		case MG_STATE_OPEN:
			/* Who leaves only because this process ends, as at_exit says it. */
			shown = mgrepl_me.rejoin_at != 0 || (mgrepl_provider_shutdown_asked && pg_atomic_read_u32(&s->clustered) == MG_CLUSTERED_YES) ?
				MG_NODE_NON_PRIMARY : MG_NODE_OPEN;
			break;
		case MG_STATE_PRIMARY:
			shown = MG_NODE_PRIMARY;
			break;
		case MG_STATE_JOINER:
			shown = MG_NODE_JOINER;
			break;
		case MG_STATE_JOINED:
			shown = MG_NODE_JOINED;
			break;
		case MG_STATE_SYNCED:
			shown = MG_NODE_SYNCED;
			break;
		case MG_STATE_DONOR:
			shown = MG_NODE_DONOR;
			break;
		case MG_STATE_COUNT:
			break;
		case MG_STATE_NON_PRIMARY:
			/* One that is out, and was told to stay there. */
			shown = mgrepl_me.evicted && mgrepl_me.rejoin_at == 0 ? MG_NODE_OPEN : MG_NODE_NON_PRIMARY;
			break;
		case MG_STATE_INCONSISTENT:
			shown = MG_NODE_INCONSISTENT;
			break;
	}
	if (pg_atomic_read_u64(&s->apply_failed) != 0)
		shown = MG_NODE_INCONSISTENT;

	note_settings(mg_state_is_synced(state));
	blame_for_waiting(view);
	LWLockAcquire(s->status_lock, LW_EXCLUSIVE);
	s->uuid = mgrepl_me.position.uuid;
	s->branch = data_branch;
	s->other_branch[0] = '\0';
	if (other != NULL)
		snprintf(s->other_branch, sizeof(s->other_branch), "%s at %.200s%s", mg_branch_name_of(other->branch.id).text,
				 other->address, other->primary ? " (primary)" : "");
	s->view_id = view->id;
	s->epoch = mg_node_epoch(mgrepl_me.node);
	s->log_last = Max(mg_log_last(mgrepl_me.log), mgrepl_order_committed());
	s->self_id = mg_node_self(mgrepl_me.node);
	s->leader_id = mg_node_leader(mgrepl_me.node);
	s->n_members = mg_node_self(mgrepl_me.node) != 0 ? view->n : 0;
	for (uint32 i = 0; i < s->n_members; i++)
	{
		const mg_member *m = &view->members[i];
		MgMemberInfo *info = &s->members[i];
		mg_peer_info peer;

		memset(info, 0, sizeof(*info));
		info->id = m->id;
		info->weight = m->weight;
		info->life = m->life;
		info->role = m->role;
		info->segment = m->segment;
		info->leader = m->id == s->leader_id;
		info->self = m->id == s->self_id;
		strlcpy(info->name, m->name, sizeof(info->name));
		strlcpy(info->address, m->address, sizeof(info->address));
		strlcpy(info->sql_address, m->sql_address, sizeof(info->sql_address));
		if (mg_node_peer_info(mgrepl_me.node, m->id, &peer))
		{
			info->held = peer.held;
			info->flushed = peer.flushed;
			info->committed = peer.committed;
			info->silent_ms = (mgrepl_me.now - peer.heard_us) / 1000;
			info->lag_bytes = peer.lag_bytes;
			info->lag_ms = peer.lag_us / 1000;
			info->desynced = peer.desynced;
			info->drained = peer.drained;
			if (held_back_by(m->id) != NULL)
				info->held_back_us = held_back_by(m->id)->us;
			info->synced = info->self ? mg_state_is_synced(state) :
				m->role == MG_ROLE_ARBITRATOR || (peer.committed >= peer.joined_at && peer.committed > 0);
		}
	}
	mgrepl_volumes_publish();
	mgrepl_voters_publish();
	mgrepl_kept_publish();
	if (pg_atomic_read_u64(&s->apply_failed) != 0)
		strlcpy(s->state_reason, s->apply_error, sizeof(s->state_reason));
	else if (mgrepl_duplicate_reason() != NULL)
		strlcpy(s->state_reason, mgrepl_duplicate_reason(), sizeof(s->state_reason));
	else if (pg_atomic_read_u64(&s->apply_stuck) != 0 || pg_atomic_read_u64(&s->apply_hindered) != 0)
		strlcpy(s->state_reason, s->apply_trouble, sizeof(s->state_reason));
	else if (mgrepl_me.rejoin_at != 0 && (mgrepl_me.evicted || state == MG_STATE_OPEN) &&
			 mgrepl_order_next(&next, who, sizeof(who)))
		snprintf(s->state_reason, sizeof(s->state_reason), "joins again when seqno %llu is committed here: %s",
				 (unsigned long long) next, who);
	else
		snprintf(s->state_reason, sizeof(s->state_reason), "%s%s%s%s",
				 shown == MG_NODE_NON_PRIMARY || shown == MG_NODE_PRIMARY ? mgrepl_me.changed_setting : "",
				 !mg_state_is_synced(state) && pg_atomic_read_u32(&s->own_sequences) != 0 ? MGREPL_PROTOCOL_NOTICE "; " : "",
				 mgrepl_me.stuck_told ? mgrepl_me.stuck_reason : mg_node_reason(mgrepl_me.node),
				 mgrepl_me.key_unlisted && !mg_state_is_synced(state) ? "; its key is not listed under this name: it may have been expelled or renamed" : "");
	LWLockRelease(s->status_lock);
	mgrepl_provider_test_causes(shown);
	mgrepl_provider_note_services();
	mgrepl_health_update(view, mg_state_is_synced(state), mgrepl_provider_has_key);
	/* Who listens may not read the table whose row that names. */
	mgrepl_provider_show_state(shown, pg_atomic_read_u64(&s->apply_failed) != 0 ? "this node's data differs from the cluster's: see mgrepl.status" :
			   s->state_reason);
	if (shown == MG_NODE_INCONSISTENT)
		mgrepl_donor_end_all();
	if (mgrepl_me.view_told != view->id)
		mgrepl_notifier_wake();
	mgrepl_me.view_told = view->id;
	for (uint32 i = 0; i < s->n_members; i++)
		if (s->members[i].synced && !s->members[i].self)
			mgrepl_donor_joined(s->members[i].id, s->members[i].name);

	if (mgrepl_me.transport != NULL)
	{
		mg_transport_get_stats(mgrepl_me.transport, &stats);
		pg_atomic_write_u64(&s->counters[MG_COUNTER_FRAMES_SENT], stats.frames_sent);
		pg_atomic_write_u64(&s->counters[MG_COUNTER_FRAMES_RECEIVED], stats.frames_received);
		pg_atomic_write_u64(&s->counters[MG_COUNTER_FRAMES_DROPPED], stats.frames_refused);
		pg_atomic_write_u64(&s->counters[MG_COUNTER_STRANGERS], stats.strangers);
	}
	count_partner_commits();
	pg_atomic_write_u64(&s->counters[MG_COUNTER_FRAMES_DAMAGED], mg_node_damaged(mgrepl_me.node));
	pg_atomic_write_u64(&s->counters[MG_COUNTER_TIME_HELD_BACK_US], mg_node_held_back_us(mgrepl_me.node));
	pg_atomic_write_u64(&s->counters[MG_COUNTER_WRITER_TRANSFERS],
						mg_node_writer_transfers(mgrepl_me.node));
	pg_atomic_write_u64(&s->counters[MG_COUNTER_LOG_FLUSHES], mg_log_flush_count(mgrepl_me.log));
	pg_atomic_write_u64(&s->counters[MG_COUNTER_LOG_BYTES], mg_log_bytes(mgrepl_me.log));
	pg_atomic_write_u64(&s->counters[MG_COUNTER_LOG_FIRST], mg_log_first(mgrepl_me.log));
	pg_atomic_write_u64(&s->counters[MG_COUNTER_LOG_DROPPED], mg_log_dropped(mgrepl_me.log));
	pg_atomic_write_u64(&s->counters[MG_COUNTER_GCACHE_FROZEN_AT], mgrepl_me.frozen_at);
	pg_atomic_write_u64(&s->counters[MG_COUNTER_PROVIDER_MEMORY_BYTES], mg_memory_own_bytes());
	if (mgrepl_recent != NULL)
	{
		uint64_t	hits;
		uint64_t	misses;

		mg_recent_count(mgrepl_recent, &hits, &misses);
		pg_atomic_write_u64(&s->counters[MG_COUNTER_GCACHE_MEM_HITS], hits);
		pg_atomic_write_u64(&s->counters[MG_COUNTER_GCACHE_MEM_MISSES], misses);
	}
	mgrepl_me.status_due = false;
	mgrepl_me.last_status = mgrepl_me.now;
}

/* What was delivered and is not committed holds up reads here, and a node that wants to join again: who is it? */
void
mgrepl_provider_watch_commits(void)
{
	uint64		committed = mgrepl_order_committed();
	uint64		next;
	char		who[MG_REASON_BYTES_MAX];

	if (committed != mgrepl_me.stuck_at || !mgrepl_order_next(&next, who, sizeof(who)))
	{
		mgrepl_me.stuck_at = committed;
		mgrepl_me.stuck_since = mgrepl_me.now;
		mgrepl_me.stuck_told = false;
		return;
	}
	if (mgrepl_me.now - mgrepl_me.stuck_since < STUCK_US)
		return;
	snprintf(mgrepl_me.stuck_reason, sizeof(mgrepl_me.stuck_reason), "%s; but seqno %llu has not been committed here for %d s: %s", mg_node_reason(mgrepl_me.node),
			 (unsigned long long) next, (int) ((mgrepl_me.now - mgrepl_me.stuck_since) / 1000000), who);
	if (mgrepl_me.stuck_told)
		return;
	mgrepl_me.stuck_told = true;
	ereport(LOG,
			(errmsg("mgrepl: seqno %llu has not been committed here for %d s: %s",
					(unsigned long long) next, (int) (STUCK_US / 1000000), who),
			 mgrepl_me.evicted ? errdetail("This node rejoins the cluster when that seqno is committed.") : 0,
			 errhint("Find the process in pg_stat_activity and pg_locks, and end whatever blocks it.")));
}

/*
 * Saves the addresses of the last view for a new branch.  A successor closes those members, and a
 * copy is closed by them.  The seeds do not serve for that: a backup has none, and they change as
 * soon as a second node joins.
 */
static void
note_former_members(const mg_branch *branch)
{
	const mg_view *view = &mgrepl_me.resume.voters;
	bool		is_copy = mg_branch_is_copy(branch->id);
	bool		watches = mg_branch_outranks(branch->id, data_branch.id);
	char		path[MAXPGPATH];
	size_t		len;

	/* A staging copy, and a node that was told to leave, are meant to be separate clusters. */
	if (is_copy && mgrepl_isolation_kind() != MG_ISOLATION_STAGING &&
		!mgrepl_flag_file_exists(mgrepl_gcache_dir, LEFT_FILE))
		watches = true;

	/* The successor of a copy still has the same original. */
	if (!is_copy || !mg_branch_is_copy(data_branch.id))
		former_members[0] = '\0';
	len = strlen(former_members);
	for (uint32 i = 0; watches && i < mg_view_size(view); i++)
		if (view->members[i].role == MG_ROLE_DATA &&
			!mgrepl_provider_lists_address(former_members, view->members[i].address) &&
			len + strlen(view->members[i].address) + 1 < sizeof(former_members))
			len += snprintf(former_members + len, sizeof(former_members) - len, "%s,",
							view->members[i].address);
	mgrepl_provider_file_path(path, sizeof(path), FORMER_FILE);
	if (mg_statefile_write(path, former_members, len) != MG_OK)
		ereport(LOG,
				(errcode_for_file_access(),
				 errmsg("mgrepl: could not write file \"%s\": %m", path)));
}

static void
read_former_members(void)
{
	char		path[MAXPGPATH];
	size_t		len;

	mgrepl_provider_file_path(path, sizeof(path), FORMER_FILE);
	if (mg_statefile_read(path, former_members, sizeof(former_members) - 1, &len) != MG_OK)
		len = 0;
	former_members[len] = '\0';
}

/* A continuation must still close the cluster that its parent has replaced. */
static bool
is_continuation_of(const mg_branch *branch, uint64 parent)
{
	return branch->parent == parent && !mg_branch_outranks(branch->id, parent) &&
		mg_branch_is_copy(branch->id) == mg_branch_is_copy(parent);
}

static bool
is_superseder_recorded(const mg_other_branch *by)
{
	if (by == NULL)
		return data_superseded_by.address[0] == '\0';
	return data_superseded_by.address[0] != '\0' && data_superseded_by.branch.id == by->branch.id;
}

/*
 * The data has a new branch before the saved state has it.  A saved state of another branch is
 * ignored, so a crash between the two costs only the identity, which the node has given up anyway.
 */
void
mgrepl_provider_record_branch(void)
{
	const mg_branch *branch = mg_node_branch(mgrepl_me.node);
	const mg_other_branch *by = mg_node_superseded_by(mgrepl_me.node);
	bool		is_new = branch->id != data_branch.id;

	if (!is_new && is_superseder_recorded(by))
		return;
	if (is_new && !is_continuation_of(branch, data_branch.id))
		note_former_members(branch);
	data_branch = *branch;
	data_superseded_by = by != NULL ? *by : (mg_other_branch) {0};
	StartTransactionCommand();
	mgrepl_branch_write(branch, by);
	CommitTransactionCommand();
	if (is_new && access(MG_REPLACES_FILE, F_OK) == 0)
		(void) durable_unlink(MG_REPLACES_FILE, LOG);
	mgrepl_me.status_due = true;
}

/* Only a session's join(), rebuild() or resume() is consent to change the branch; nothing automatic is. */
bool
mgrepl_provider_join_is_ordered(void)
{
	MgCommandKind kind = mgrepl_shared->command.kind;

	return mgrepl_me.follows_founder || (mgrepl_me.asked && (kind == MG_COMMAND_JOIN || kind == MG_COMMAND_REBUILD));
}

void
mgrepl_provider_node_make(void)
{
	mg_node_config config;

	StartTransactionCommand();
	data_branch = mgrepl_branch_read(&data_superseded_by);
	CommitTransactionCommand();
	memset(&config, 0, sizeof(config));
	config.branch = data_branch;
	config.superseded_by = data_superseded_by;
	config.role = MG_ROLE_DATA;
	config.segment = (uint8_t) mgrepl_segment;
	strlcpy(config.name, mgrepl_node_name, sizeof(config.name));
	strlcpy(config.cluster_name, mgrepl_cluster_name, sizeof(config.cluster_name));
	strlcpy(config.address, mgrepl_provider_own_address(), sizeof(config.address));
	mgrepl_provider_own_sql_address(config.sql_address, sizeof(config.sql_address));
	config.data_epoch = mgrepl_me.data_epoch;
	config.uncommitted = mgrepl_me.position.seqno - Min(mgrepl_me.position.seqno, mgrepl_order_committed());
	config.weight = (uint32) mgrepl_weight;
	config.quorum = (uint8_t) mgrepl_quorum;
	config.keepalive_us = mgrepl_keepalive_period_ms * INT64CONST(1000);
	config.suspect_us = mgrepl_suspect_timeout_ms * INT64CONST(1000);
	config.inactive_us = mgrepl_inactive_timeout_ms * INT64CONST(1000);
	config.wan_suspect_us = mgrepl_wan_suspect_timeout_ms * INT64CONST(1000);
	config.wan_inactive_us = mgrepl_wan_inactive_timeout_ms * INT64CONST(1000);
	config.compress = mgrepl_wan_compression;
	config.resend_us = RESEND_US;
	config.fetch_us = FETCH_US;
	config.batch_us = mgrepl_batch_interval_ms * INT64CONST(1000);
	config.join_timeout_us = JOIN_TIMEOUT_US;
	config.fc_limit = mgrepl_fc_limit;
	config.fc_bytes = mgrepl_fc_limit_size_mb * UINT64CONST(1024) * 1024;
	config.fc_age_us = mgrepl_fc_limit_age_s * INT64CONST(1000000);
	config.body_bytes = SEGMENT_BYTES;	/* which get a segment of their own */
	config.ahead = true;
	if (!mg_replica_make(&mgrepl_me.replica, &config, &mgrepl_me.position, mgrepl_me.now))
		mgrepl_provider_disk_is_broken(mgrepl_me.replica.trouble);
	mgrepl_me.node = mgrepl_me.replica.node;
	mgrepl_provider_forget_locks();
	mgrepl_me.awaited = 0;
	mgrepl_me.seen_due = 0;
	mgrepl_me.partner_counts = (mg_partner_counts) {0};
	mgrepl_me.stored = mgrepl_me.storing = mgrepl_me.found = 0;
	mgrepl_me.position_at = mgrepl_position_now();
	mgrepl_me.position_us = mgrepl_me.now;
	mgrepl_me.evicted = false;
	mgrepl_me.donor_told = false;
	mgrepl_me.stuck = 0;
	mgrepl_me.n_outcomes = 0;
	mgrepl_me.differs_told = pg_atomic_read_u64(&mgrepl_shared->apply_failed) != 0;
	mgrepl_me.status_due = true;
}

/*
 * A log need not lie in the data directory, and stays when a backup is put there.  Then it
 * holds what that was to undo.  So a file says how far the data were at least.  It is not
 * flushed: after a loss of power it says less, never more.
 */
void
mgrepl_provider_note_reached(bool flush)
{
	char		path[MAXPGPATH];
	uint8_t		note[REACHED_BYTES];
	int			fd;

	if (flush)
	{
		mgrepl_me.found = mgrepl_position_now();
		XLogFlush(mgrepl_position_wal_end());
	}
	if (mgrepl_me.found == 0 || mgrepl_me.found == mgrepl_me.noted || mgrepl_me.put_back)
		return;
	memcpy(note, mgrepl_me.position.uuid.bytes, sizeof(mg_uuid));
	mg_store_u64(note + sizeof(mg_uuid), mgrepl_me.found);
	mg_store_u32(note + REACHED_BYTES - 4, mg_crc32c(0, note, REACHED_BYTES - 4));
	mgrepl_provider_file_path(path, sizeof(path), REACHED_FILE);
	fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, S_IRUSR | S_IWUSR);
	if (fd < 0)
		return;					/* nothing is lost but the warning */
	if (pwrite(fd, note, sizeof(note), 0) == sizeof(note))
		mgrepl_me.noted = mgrepl_me.found;
	close(fd);
}

void
mgrepl_provider_look_for_older_data(void)
{
	char		path[MAXPGPATH];
	uint8_t		note[REACHED_BYTES];
	int			fd;

	mgrepl_provider_file_path(path, sizeof(path), REACHED_FILE);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return;
	if (read(fd, note, sizeof(note)) == sizeof(note) &&
		mg_load_u32(note + REACHED_BYTES - 4) == mg_crc32c(0, note, REACHED_BYTES - 4) &&
		memcmp(note, mgrepl_me.position.uuid.bytes, sizeof(mg_uuid)) == 0)
		mgrepl_me.noted = mg_load_u64(note + sizeof(mg_uuid));
	close(fd);
	mgrepl_me.put_back = mgrepl_me.position.seqno < mgrepl_me.noted;
}

static bool
put_identity_aside(const char *why)
{
	char		from[MAXPGPATH];
	char		to[MAXPGPATH];

	mgrepl_provider_file_path(from, sizeof(from), "node.state");
	mgrepl_provider_file_path(to, sizeof(to), "node.state.copied");
	if (rename(from, to) == 0)
	{
		mgrepl_identity_record_loss(why);
		return true;
	}
	if (errno != ENOENT)
		mgrepl_provider_disk_is_broken("renaming the state file of another node");
	return false;
}

/*
 * Files that were copied make this the same member as the one they were copied
 * from, which may be running.  The identity is put aside; the members' addresses
 * stay, and so does the log: it is emptied when the cluster lets the node in as a
 * new member, and until then it may be all that is left of the cluster.
 *
 * Data that were put back are to come into a cluster only if the configuration or
 * somebody says so: it may be that the others went on with what was undone here.
 * The same holds for a backup that was taken by copying files, and so has the log.
 */
void
mgrepl_provider_drop_copied_identity(void)
{
	mg_home		home;

	if (mg_home_look(mgrepl_gcache_dir, &home) != MG_OK)
		mgrepl_provider_disk_is_broken("reading the directory identity");
	if (home == MG_HOME_COPY)
		mgrepl_history_note(MG_HISTORY_SHARED);
	mgrepl_identity_load_loss();
	if (home == MG_HOME_COPY && put_identity_aside("its files were moved, copied or restored"))
	{
		bool		is_backup = mgrepl_unguarded_began_as_backup();

		if (is_backup)
		{
			mgrepl_provider_forget_seeds();
			mgrepl_provider_forget_wish();
		}
		ereport(LOG,
				(errmsg("mgrepl: \"%s\" is a copy of another node's: this node joins as a new member", mgrepl_gcache_dir),
				 is_backup ? errdetail("The directory is part of a backup, so the node joins only the addresses given in mgrepl.cluster_address or to mgrepl.join().") :
				 errdetail("The files were written in another location, or older files were restored."),
				 errhint("If a majority of the voters was moved, start all of them and call mgrepl.resume() on one.")));
	}
	if (mgrepl_me.put_back && put_identity_aside("its data was restored from a backup that is older than its writeset log"))
	{
		mgrepl_provider_forget_seeds();
		mgrepl_provider_forget_wish();
		ereport(LOG,
				(errmsg("mgrepl: this server was restored from a backup at seqno %llu after reaching %llu; later writesets in \"%s\" are not replayed",
						(unsigned long long) mgrepl_me.position.seqno, (unsigned long long) mgrepl_me.noted, mgrepl_gcache_dir),
				 errhint("If the cluster is still running, call mgrepl.join() to catch up. "
						 "To restart the cluster from this data, call mgrepl.bootstrap(force => true). "
						 "To restart it from the end of the writeset log, stop the server, remove \"" REACHED_FILE "\" in that directory, and rename \"node.state.copied\" to \"node.state\".")));
	}
	if (mg_home_settle(mgrepl_gcache_dir) != MG_OK)
		mgrepl_provider_disk_is_broken("writing the directory identity");
}

/*
 * Is what the node saved last of another cluster than these data?  Then the
 * directory is another node's, or the data were put here beside an old log: which
 * of the two may be thrown away only the operator knows.
 */
bool
mgrepl_provider_state_is_foreign(char *message, size_t cap)
{
	char		path[MAXPGPATH];
	char	   *bytes = palloc(MG_STATEFILE_BYTES_MAX);
	size_t		len;
	mg_uuid		uuid;
	char		theirs[MG_UUID_TEXT_BYTES];
	char		ours[MG_UUID_TEXT_BYTES];
	bool		foreign;

	mgrepl_provider_file_path(path, sizeof(path), "node.state");
	foreign = mg_statefile_read(path, bytes, MG_STATEFILE_BYTES_MAX, &len) == MG_OK &&
		mg_state_cluster(bytes, len, &uuid) && !mg_uuid_is_zero(&uuid) && !mg_uuid_equal(&uuid, &mgrepl_me.position.uuid);
	pfree(bytes);
	if (!foreign)
		return false;
	mg_uuid_format(&uuid, theirs);
	mg_uuid_format(&mgrepl_me.position.uuid, ours);
	snprintf(message, cap, "the writeset log in \"%.80s\" belongs to cluster %s, the data to %s", mgrepl_gcache_dir, theirs,
			 mg_uuid_is_zero(&mgrepl_me.position.uuid) ? "none" : ours);
	return true;
}

void
mgrepl_provider_refuse_foreign_log(void)
{
	char		foreign[MG_REASON_BYTES_MAX];

	if (mg_uuid_is_zero(&mgrepl_me.position.uuid) || !mgrepl_provider_state_is_foreign(foreign, sizeof(foreign)))
		return;
	do
		mgrepl_provider_wait_for_remedy(MG_COND_LOG_UNUSABLE, "", foreign, FOREIGN_LOG_HINT);
	while (mgrepl_provider_state_is_foreign(foreign, sizeof(foreign)));
	proc_exit(1);				/* the next process opens the files that are there now */
}

/* What the node saved last, if it did. */
void
mgrepl_provider_restore_state(void)
{
	mg_status	status = mg_replica_restore(&mgrepl_me.replica);

	if (status == MG_E_IO)
		mgrepl_provider_disk_is_broken("reading the node's state");
	if (status != MG_OK && status != MG_E_NOT_FOUND)
	{
		mgrepl_identity_record_loss("its file node.state is damaged");
		ereport(LOG,
				(errmsg("mgrepl: could not use file \"%s\": %s", mgrepl_me.state_path, mg_status_name(status)),
				 errdetail("The node has lost its member identity and joins as a new member.")));
	}
}

/* All of the own log that may be needed. */
void
mgrepl_provider_recover_log(void)
{
	if (!mg_replica_recover(&mgrepl_me.replica, mgrepl_me.position.seqno))
		mgrepl_provider_disk_is_broken(mgrepl_me.replica.trouble);
}

/* Goes on as the member that it was, if it was one. */
void
mgrepl_provider_node_resume(void)
{
	mgrepl_provider_restore_state();
	if (!mgrepl_me.put_back)
		mgrepl_provider_recover_log();
	mg_replica_start(&mgrepl_me.replica);
}

/* The members' addresses, for asking one of them for admission again. */
void
mgrepl_provider_remember_seeds(void)
{
	char		seeds[sizeof(mgrepl_me.seeds) / 2 - 2];

	if (!mg_replica_others(&mgrepl_me.replica, seeds, sizeof(seeds)))
		return;

	/* Also when they are the addresses that it was told to join at: those are in no file yet. */
	strlcpy(mgrepl_me.seeds, seeds, sizeof(mgrepl_me.seeds));
	strlcpy(mgrepl_me.last_members, seeds, sizeof(mgrepl_me.last_members));
	mgrepl_me.seeds_due = true;
}

/* For a node that is started again when it is no member any more. */
void
mgrepl_provider_write_seeds(void)
{
	char		path[MAXPGPATH];

	mgrepl_me.seeds_due = false;
	mgrepl_provider_file_path(path, sizeof(path), "seeds");
	if (mg_statefile_write(path, mgrepl_me.seeds, strlen(mgrepl_me.seeds)) != MG_OK)
		ereport(LOG, (errcode_for_file_access(), errmsg("mgrepl: could not write file \"%s\": %m", path)));
}

/* It was told to leave: it does not come back by itself. */
void
mgrepl_provider_forget_seeds(void)
{
	mgrepl_me.seeds[0] = mgrepl_me.last_members[0] = mgrepl_me.ask_alone[0] = '\0';
	mgrepl_provider_write_seeds();
}

void
mgrepl_provider_remember_wish(bool by_force)
{
	char		path[MAXPGPATH];
	char		text[sizeof(mgrepl_me.seeds) + 1];

	snprintf(text, sizeof(text), "%s%s", by_force ? "!" : "", mgrepl_me.seeds);
	mgrepl_provider_file_path(path, sizeof(path), WISH_FILE);
	if (mg_statefile_write(path, text, strlen(text)) != MG_OK)
		ereport(LOG, (errcode_for_file_access(), errmsg("mgrepl: could not write file \"%s\": %m", path)));
}

bool
mgrepl_provider_has_wish(void)
{
	char		path[MAXPGPATH];
	char		text[sizeof(mgrepl_me.seeds) + 1];
	size_t		len;

	mgrepl_provider_file_path(path, sizeof(path), WISH_FILE);
	if (mg_statefile_read(path, text, sizeof(text) - 1, &len) != MG_OK)
		return false;
	text[len] = '\0';
	mgrepl_me.by_force = text[0] == '!';
	strlcpy(mgrepl_me.seeds, text + (mgrepl_me.by_force ? 1 : 0), sizeof(mgrepl_me.seeds));
	return true;
}

void
mgrepl_provider_forget_wish(void)
{
	char		path[MAXPGPATH];

	mgrepl_me.by_force = false;
	mgrepl_provider_file_path(path, sizeof(path), WISH_FILE);
	if (unlink(path) == 0)
		fsync_fname(mgrepl_gcache_dir, true);	/* who was told that this node stays out does not find it there after a crash */
}

/* leave(): the node does not come back by itself, neither now nor when its server starts. */
void
mgrepl_provider_stay_out(void)
{
	mgrepl_provider_forget_seeds();
	mgrepl_provider_forget_wish();
	mgrepl_identity_forget_loss();
	mgrepl_flag_file_set(mgrepl_gcache_dir, LEFT_FILE, true);
	mgrepl_me.rejoin_at = mgrepl_me.snapshot_pause = 0;
}

bool
mgrepl_provider_lists_address(const char *list, const char *addresses)
{
	size_t		len = strlen(addresses);

	for (const char *at = list; len > 0 && (at = strstr(at, addresses)) != NULL; at++)
		if ((at == list || at[-1] == ',') && (at[len] == ',' || at[len] == '\0'))
			return true;		/* host:100 does not stand in host:1001 */
	return false;
}

/* Members may have moved since: the setting says where they are now. */
void
mgrepl_provider_add_setting_to_seeds(void)
{
	char		setting[sizeof(mgrepl_me.seeds) / 2];

	mgrepl_provider_addresses_of(mgrepl_cluster_address, setting, sizeof(setting));
	if (setting[0] == '\0' || mgrepl_provider_lists_address(mgrepl_me.seeds, setting))
		return;
	if (mgrepl_me.seeds[0] != '\0')
		strlcat(mgrepl_me.seeds, ",", sizeof(mgrepl_me.seeds));
	strlcat(mgrepl_me.seeds, setting, sizeof(mgrepl_me.seeds));
}

void
mgrepl_provider_read_seeds(void)
{
	char		path[MAXPGPATH];
	size_t		len = 0;

	mgrepl_provider_file_path(path, sizeof(path), "seeds");
	if (mg_statefile_read(path, mgrepl_me.seeds, sizeof(mgrepl_me.seeds) / 2 - 2, &len) != MG_OK)
		len = 0;
	mgrepl_me.seeds[len] = '\0';
	strlcpy(mgrepl_me.last_members, mgrepl_me.seeds, sizeof(mgrepl_me.last_members));
	mgrepl_provider_add_setting_to_seeds();
	read_former_members();
}

/*
 * All may have been started at new addresses at once: then only the setting says where
 * they are.  And who was here before may know that the cluster has gone on elsewhere.
 */
void
mgrepl_provider_search_members(void)
{
	mg_input	in = mgrepl_provider_input(MG_IN_ADDRESSES);

	if (!mg_replica_searches(&mgrepl_me.replica))
		return;
	mgrepl_provider_add_setting_to_seeds();
	in.text = mgrepl_me.seeds;
	mgrepl_provider_step(&in);
	mgrepl_provider_name_former_members();
}

/* Tells the core where the members of the cluster were that this branch comes from. */
void
mgrepl_provider_name_former_members(void)
{
	mg_input	in = mgrepl_provider_input(MG_IN_ADDRESSES);

	in.text = former_members;
	in.flags = MG_ADDRESSES_OF_PARENT;
	if (former_members[0] != '\0')
		mgrepl_provider_step(&in);
}

/* What was on its way will get no answer from this process any more. */
void
mgrepl_provider_settle_sent_slots(void)
{
	for (uint32 i = 0; i < mgrepl_shared->n_slots; i++)
	{
		MgSlot	   *slot = mgrepl_slot(i);

		if (mgrepl_slot_shift_from(slot, MG_TRX_SENT, MG_TRX_LOSE))
			mgrepl_wake(i);
		else if (mgrepl_slot_state(slot) == MG_TRX_ABANDONED && slot->picked)
			(void) mgrepl_slot_shift(slot, MG_TRX_LOSE);
	}
	mgrepl_reservations_lose();
	mgrepl_provider_forget_replacements();
}

bool
mgrepl_provider_ring_is_drained(void)
{
	return mgrepl_me.n_pending == 0 &&
		mgrepl_order_committed() == mgrepl_order_published();
}
