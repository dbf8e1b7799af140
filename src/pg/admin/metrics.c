/*
 * pg/admin/metrics.c - see metrics.h.
 *
 * Names are those of mgrepl.status with "mgrepl_" before them; what only grows ends
 * with "_total", and times are in seconds, as Prometheus wants it.
 */
#include "postgres.h"

#include "access/xact.h"
#include "storage/lwlock.h"
#include "utils/timestamp.h"

#include "core/wire.h"
#include "host/os/build_id.h"
#include "pg/admin/condition_view.h"
#include "pg/admin/group_report.h"
#include "pg/admin/health.h"
#include "pg/admin/metrics.h"
#include "pg/admin/verify_report.h"
#include "pg/backup/chain.h"
#include "pg/condition/gate.h"
#include "pg/conflict/lock_wait.h"
#include "pg/followers/local_slots.h"
#include "pg/node/counters.h"
#include "pg/node/damage.h"
#include "pg/node/donor.h"
#include "pg/node/order.h"
#include "pg/node/group_members.h"
#include "pg/node/shmem.h"
#include "pg/util/guc.h"

/* /health/read stands for a session with the server's settings, which may accept old data. */
MgConditionSet
mgrepl_metrics_obstacles(bool writes)
{
	bool		needs_current = !mgrepl_dirty_reads && (mgrepl_sync_wait || mgrepl_is_transparent());

	return mgrepl_node_obstacles(writes ? MG_SERVE_HEALTH :
								 MG_SERVE_HEALTH_READ | (needs_current ? MG_SERVE_CURRENT_READS : 0));
}

const char *
mgrepl_metrics_health_text(MgConditionSet obstacles)
{
	const char *state = mgrepl_node_state_name(mgrepl_node_state_for_clients());
	const char *why = obstacles != 0 ? mgrepl_conditions_first(obstacles)->health_text : NULL;

	return why == NULL ? state : psprintf("%s: %s", state, why);
}

static void
begin_metric(StringInfo to, const char *name, const char *kind, const char *description)
{
	appendStringInfo(to, "# HELP %s %s\n# TYPE %s %s\n", name, description, name, kind);
}

static void
put_gauge(StringInfo to, const char *name, uint64 value, const char *description)
{
	begin_metric(to, name, "gauge", description);
	appendStringInfo(to, "%s " UINT64_FORMAT "\n", name, value);
}

static char *
seconds_text(uint64 us)
{
	return psprintf(UINT64_FORMAT ".%06u", us / 1000000, (unsigned) (us % 1000000));
}

static void
put_counter(StringInfo to, const char *stem, bool gauge, const char *value, const char *description)
{
	char	   *name = psprintf("mgrepl_%s%s", stem, gauge ? "" : "_total");

	begin_metric(to, name, gauge ? "gauge" : "counter", description);
	appendStringInfo(to, "%s %s\n", name, value);
}

/* Returns the description with "microseconds" changed to "seconds". */
static const char *
in_seconds(const char *description)
{
	const char *unit = strstr(description, "microseconds");

	return unit == NULL ? description : psprintf("%.*s%s", (int) (unit - description), description, unit + strlen("micro"));
}

static void
put_counters(StringInfo to)
{
	static const struct
	{
		const char *name;
		const char *description;
	}			counters[] = {
#define X(symbol, name, description) {name, description},
		MGREPL_COUNTERS(X)
#undef X
	};

	for (int i = 0; i < MG_COUNTER_COUNT; i++)
	{
		bool		gauge = mgrepl_counter_is_gauge((MgCounter) i);
		const char *name = counters[i].name;
		int			stem = (int) strlen(name) - (int) strlen("_us");
		bool		is_time = stem > 0 && strcmp(name + stem, "_us") == 0;
		uint64		value = mgrepl_counter_value((MgCounter) i);

		if (is_time)
			put_counter(to, psprintf("%.*s_seconds", stem, name), gauge, seconds_text(value), in_seconds(counters[i].description));
		else
			put_counter(to, name, gauge, psprintf(UINT64_FORMAT, value), counters[i].description);
	}
}

static void
put_states(StringInfo to)
{
	begin_metric(to, "mgrepl_node_state", "gauge", "1 for the current state of this node, 0 for all other states");
	for (int i = MG_NODE_OPEN; i <= MG_NODE_INCONSISTENT; i++)
		appendStringInfo(to, "mgrepl_node_state{state=\"%s\"} %d\n",
						 mgrepl_node_state_name((MgNodeState) i), mgrepl_node_state_for_clients() == (MgNodeState) i);
}

static void
put_own_conditions(StringInfo to)
{
	MgConditionSet own = 0;
	ListCell   *cell;

	foreach(cell, mgrepl_conditions_everywhere())
	{
		const MgNodeFinding *item = lfirst(cell);

		if (item->is_self || item->node == NULL)
			own |= MG_COND_BIT(item->finding->condition);
	}
	begin_metric(to, "mgrepl_condition", "gauge", "1 for each current condition of this node or the cluster, 0 for all others");
	for (MgCondition condition = 0; condition < MG_COND_COUNT; condition++)
		appendStringInfo(to, "mgrepl_condition{condition=\"%s\"} %d\n",
						 mgrepl_condition_table[condition].code, (own & MG_COND_BIT(condition)) != 0);
}

/* A label's value: names of members are whatever other nodes say. */
static void
put_label(StringInfo to, const char *value)
{
	for (const char *p = value; *p; p++)
	{
		if (*p == '"' || *p == '\\')
			appendStringInfoChar(to, '\\');
		appendStringInfoChar(to, (unsigned char) *p < ' ' ? '_' : *p);
	}
}

static void
begin_member(StringInfo to, const char *metric, const MgMemberInfo *m)
{
	appendStringInfo(to, "%s{member=\"", metric);
	put_label(to, m->name);
	appendStringInfoChar(to, '"');
}

static void
put_member(StringInfo to, const char *metric, const MgMemberInfo *m, uint64 value)
{
	begin_member(to, metric, m);
	appendStringInfo(to, "} " UINT64_FORMAT "\n", value);
}

static void
put_member_time(StringInfo to, const char *metric, const MgMemberInfo *m, int64 ms)
{
	begin_member(to, metric, m);
	appendStringInfo(to, "} %s\n", seconds_text((uint64) Max(ms, 0) * 1000));
}

static void
put_member_times(StringInfo to, const MgMemberHealth *rows, int n)
{
	const char *behind = "mgrepl_member_behind_seconds";
	const char *silent = "mgrepl_member_silent_seconds";

	begin_metric(to, behind, "gauge", "seconds since the first writeset that the member has not committed was ordered");
	for (int i = 0; i < n; i++)
		if (rows[i].member.role != MG_ROLE_ARBITRATOR)
			put_member_time(to, behind, &rows[i].member, rows[i].member.lag_ms);
	begin_metric(to, silent, "gauge", "seconds since the last message from the member");
	for (int i = 0; i < n; i++)
		put_member_time(to, silent, &rows[i].member, rows[i].member.silent_ms);
}

static void
put_conditions(StringInfo to, const MgMemberHealth *rows, int n)
{
	begin_metric(to, "mgrepl_member_condition", "gauge", "1 for the current condition of a member or former member, 0 for all others");
	for (int i = 0; i < n; i++)
		for (int condition = 0; condition < MG_HEALTH_COUNT; condition++)
		{
			begin_member(to, "mgrepl_member_condition", &rows[i].member);
			appendStringInfo(to, ",condition=\"%s\"} %d\n", mgrepl_health_condition_name((MgHealth) condition),
							 rows[i].condition == (MgHealth) condition);
		}
}

static void
put_members(StringInfo to)
{
	int			n_known;
	MgMemberHealth *rows = mgrepl_health_members(&n_known);
	int			n = 0;

	while (n < n_known && rows[n].absent_since == 0)
		n++;
	put_gauge(to, "mgrepl_cluster_size", n, "number of members in the current view");
	put_conditions(to, rows, n_known);
	begin_metric(to, "mgrepl_member_behind", "gauge", "writesets that some member has and this one has not committed");
	for (int i = 0; i < n; i++)
		if (rows[i].member.role != MG_ROLE_ARBITRATOR)
			put_member(to, "mgrepl_member_behind", &rows[i].member, rows[i].behind);
	begin_metric(to, "mgrepl_member_behind_bytes", "gauge", "bytes of the writesets that this node has and the member has not committed");
	for (int i = 0; i < n; i++)
		if (rows[i].member.role != MG_ROLE_ARBITRATOR)
			put_member(to, "mgrepl_member_behind_bytes", &rows[i].member, rows[i].member.lag_bytes);
	begin_metric(to, "mgrepl_member_disk_room_bytes", "gauge", "free space above mgrepl.disk_reserve on the member's fullest volume");
	for (int i = 0; i < n; i++)
		if (rows[i].member.space.room != MG_SPACE_ANY)
			put_member(to, "mgrepl_member_disk_room_bytes", &rows[i].member, Max(rows[i].member.space.room, 0));
	put_member_times(to, rows, n);
	begin_metric(to, "mgrepl_member_is_leader", "gauge", "1 for the member that orders the writesets");
	for (int i = 0; i < n; i++)
		put_member(to, "mgrepl_member_is_leader", &rows[i].member, rows[i].member.leader);
	begin_metric(to, "mgrepl_member_is_self", "gauge", "1 for the node that reports these metrics");
	for (int i = 0; i < n; i++)
		put_member(to, "mgrepl_member_is_self", &rows[i].member, rows[i].member.self);
	begin_metric(to, "mgrepl_member_synced", "gauge", "1 for a member that has caught up, so that it counts in the quorum");
	for (int i = 0; i < n; i++)
		put_member(to, "mgrepl_member_synced", &rows[i].member, rows[i].member.synced);
	begin_metric(to, "mgrepl_member_desynced", "gauge", "1 for a member that flow control does not wait for");
	for (int i = 0; i < n; i++)
		put_member(to, "mgrepl_member_desynced", &rows[i].member, rows[i].member.desynced);
}

static void
put_lock_waits(StringInfo to)
{
	MgLockWaiters waiters = mgrepl_lock_waiters();

	put_gauge(to, "mgrepl_lock_waiters", waiters.n,
			  "processes of this node that wait for a lock that is held on any node");
	put_counter(to, "longest_lock_wait_seconds", true, seconds_text(waiters.longest_us),
				"seconds for which the first of these processes has waited");
}

static void
put_transfer(StringInfo to)
{
	MgTransferCause cause = mgrepl_health_transfer_cause();

	begin_metric(to, "mgrepl_transfer_failed", "gauge", "1 for the reason why the last state transfer to this node failed, until the node has joined");
	for (int i = MG_CAUSE_NONE + 1; i < MG_CAUSE_COUNT; i++)
		appendStringInfo(to, "mgrepl_transfer_failed{cause=\"%s\"} %d\n",
						 mgrepl_health_cause_name((MgTransferCause) i), cause == (MgTransferCause) i);
}

/* Writes a time as seconds since 1970.  The time 0 stands for none, and gets no sample. */
static void
put_time(StringInfo to, const char *name, TimestampTz time, const char *description)
{
	begin_metric(to, name, "gauge", description);
	if (time != 0)
		appendStringInfo(to, "%s " INT64_FORMAT "\n", name, (int64) timestamptz_to_time_t(time));
}

static void
put_backup_chain(StringInfo to)
{
	MgBackupChain chain = mgrepl_chain_here();

	begin_metric(to, "mgrepl_backup_chain", "gauge",
				 "1 for the current state of this node's backup chain, 0 for all other states");
	for (MgChainState state = MG_CHAIN_OFF; state < MG_CHAIN_STATE_COUNT; state++)
		appendStringInfo(to, "mgrepl_backup_chain{state=\"%s\"} %d\n",
						 mgrepl_chain_state_name(state), chain.state == state);
	put_time(to, "mgrepl_last_backup_timestamp_seconds", chain.backup_at,
			 "when the last base backup of this node ended");
	put_time(to, "mgrepl_last_archived_timestamp_seconds", chain.archived_at,
			 "when this node last archived a WAL file");
}

static void
put_verification(StringInfo to)
{
	MgVerifyTotals totals;
	uint32		counts[MG_VERIFY_RESULT_COUNT];

	mgrepl_verify_totals(&totals, counts);
	begin_metric(to, "mgrepl_verify_passes_total", "counter", "completed verification passes");
	appendStringInfo(to, "mgrepl_verify_passes_total " UINT64_FORMAT "\n", totals.passes);
	put_gauge(to, "mgrepl_verify_diverged_tables", counts[MG_VERIFY_ROWS_DIFFER],
			  "tables whose rows differ between members");
	put_gauge(to, "mgrepl_verify_suspect_tables",
			  counts[MG_VERIFY_ROWS_MAY_DIFFER] + counts[MG_VERIFY_DEFINITION_DIFFERS],
			  "tables with a difference between members that can be legitimate");
	put_gauge(to, "mgrepl_verify_skipped_tables", counts[MG_VERIFY_NOT_COMPARED],
			  "tables that verification could not compare");
}

static uint64
slot_is_lost(const ReplicationSlot *slot)
{
	return mgrepl_local_slot_is_lost(slot);
}

/* PostgreSQL allows only letters, digits and underscores in the name of a slot. */
static void
put_slots(StringInfo to, const char *metric, uint64 (*value) (const ReplicationSlot *),
		  const char *description)
{
	ListCell   *cell;

	begin_metric(to, metric, "gauge", description);
	foreach(cell, mgrepl_local_slots_all())
	{
		const ReplicationSlot *slot = lfirst(cell);

		appendStringInfo(to, "%s{slot=\"%s\",kind=\"%s\"} " UINT64_FORMAT "\n", metric,
						 NameStr(slot->data.name),
						 mgrepl_local_slot_kind_name(mgrepl_local_slot_kind(slot)), value(slot));
	}
}

static void
put_groups(StringInfo to)
{
	List	   *reports = mgrepl_group_reports();

	for (int k = 0; k < MGREPL_GROUP_FIGURES; k++)
	{
		char	   *metric = psprintf("mgrepl_group_%s", mgrepl_group_figures[k].name);
		ListCell   *cell;

		begin_metric(to, metric, "gauge", mgrepl_group_figures[k].description);
		foreach(cell, reports)
		{
			const MgGroupReport *report = lfirst(cell);

			if (report->figures[k] < 0)
				continue;
			appendStringInfo(to, "%s{database=\"", metric);
			put_label(to, report->database_name);
			appendStringInfoString(to, "\",group=\"");
			put_label(to, report->name);
			appendStringInfo(to, "\"} " INT64_FORMAT "\n", report->figures[k]);
		}
	}
}

static void
put_group_members(StringInfo to, const char *metric, bool only_usable, const char *description)
{
	ListCell   *cell;

	begin_metric(to, metric, "gauge", description);
	foreach(cell, mgrepl_group_members_list())
	{
		const MgGroupHealth *group = lfirst(cell);
		int			n = 0;

		for (int i = 0; i < group->n_members; i++)
			n += only_usable ? group->members[i].state == MG_GROUP_MEMBER_USABLE :
				group->members[i].state != MG_GROUP_MEMBER_UNLISTED;
		appendStringInfo(to, "%s{database=\"", metric);
		put_label(to, group->database_name);
		appendStringInfoString(to, "\",group=\"");
		put_label(to, group->name);
		appendStringInfo(to, "\"} %d\n", n);
	}
}

void
mgrepl_metrics_write(StringInfo to)
{
	uint64		committed = mgrepl_order_committed();
	uint64		delivered = mgrepl_order_published();

	put_gauge(to, "mgrepl_writable", mgrepl_node_may(MG_SERVE_HEALTH), "1 if this node accepts writes, as reported by /health");
	begin_metric(to, "mgrepl_build_info", "gauge", "always 1; the labels identify this build");
	appendStringInfo(to, "mgrepl_build_info{version=\"%s\",commit=\"%s\"} 1\n",
					 MGREPL_VERSION, mg_build_commit);
	put_states(to);
	put_own_conditions(to);
	put_gauge(to, "mgrepl_damaged", mgrepl_is_damaged(), "1 if this node has found its data files to be damaged");
	put_gauge(to, "mgrepl_committed_seqno", committed, "seqno up to which all writesets are committed on this node");
	put_gauge(to, "mgrepl_queue", delivered - Min(delivered, committed), "writesets that are ordered but not yet committed on this node");
	put_lock_waits(to);
	put_members(to);
	put_transfer(to);
	put_backup_chain(to);
	put_verification(to);
	put_groups(to);
	put_group_members(to, "mgrepl_group_members", false, "configured and learned addresses of the node group's members");
	put_group_members(to, "mgrepl_group_members_usable", true, "those at which the last login succeeded and could write");
	put_slots(to, "mgrepl_slot_lag_bytes", mgrepl_local_slot_lag_bytes,
			  "WAL of this node after the slot's confirmed position");
	put_slots(to, "mgrepl_slot_retained_bytes", mgrepl_local_slot_retained_bytes,
			  "WAL that this node keeps for the slot");
	put_slots(to, "mgrepl_slot_lost", slot_is_lost, "1 for a logical slot whose WAL was removed");
	put_counters(to);
}
