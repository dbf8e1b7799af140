/*
 * bgworkers/status_page.c - see status_page.h.
 *
 * A sample holds running totals, and the page computes rates from them.  An event is a change of
 * this node's state, or of a member's condition, between two samples.
 */
#include "postgres.h"

#include "utils/json.h"
#include "utils/timestamp.h"

#include "bgworkers/status_page.h"
#include "host/os/clock.h"
#include "pg/admin/condition_view.h"
#include "pg/admin/group_report.h"
#include "pg/admin/health.h"
#include "pg/admin/metrics.h"
#include "pg/conflict/lock_wait.h"
#include "pg/groups/monitor/group_conditions.h"
#include "pg/node/counters.h"
#include "pg/node/group_members.h"
#include "pg/node/order.h"
#include "pg/util/guc.h"

#define SAMPLE_MS		2000
#define SAMPLES_MAX		301		/* ten minutes */
#define EVENTS_MAX		8

typedef struct Sample
{
	int64		at_ms;			/* by the monotonic clock */
	uint64		commits;
	uint64		commit_us;
	uint64		conflicts;
	uint64		applied;
	uint64		bytes;
	uint64		queue;
	MgLockWaiters waiters;
} Sample;

typedef struct Event
{
	int64		at_ms;
	char		name[MG_NAME_BYTES_MAX];
	const char *what;			/* a constant */
} Event;

static Sample samples[SAMPLES_MAX];
static uint64 n_samples = 0;
static Event events[EVENTS_MAX];
static uint64 n_events = 0;

static int64
now_ms(void)
{
	return mg_clock_monotonic_us() / 1000;
}

static uint64
counter(MgCounter which)
{
	return pg_atomic_read_u64(&mgrepl_shared->counters[which]);
}

static void
add_event(const char *name, const char *what)
{
	Event	   *event = &events[n_events++ % EVENTS_MAX];

	event->at_ms = now_ms();
	strlcpy(event->name, name, sizeof(event->name));
	event->what = what;
}

static void
note_events(void)
{
	static MgMemberHealth before[MGREPL_HEALTH_ROWS_MAX];
	static int	n_before = 0;
	static MgNodeState state_before = MG_NODE_OPEN;
	MgNodeState state = mgrepl_node_state_for_clients();
	int			n;
	MgMemberHealth *rows = mgrepl_health_members(&n);

	if (state != state_before)
		add_event(mgrepl_node_name, mgrepl_node_state_name(state));
	state_before = state;
	for (const MgMemberHealth *row = rows; row < rows + n; row++)
	{
		MgHealth was = MG_HEALTH_OK;

		for (int i = 0; i < n_before; i++)
			if (strcmp(before[i].member.name, row->member.name) == 0)
				was = before[i].condition;
		if (row->condition != was)
			add_event(row->member.name, mgrepl_health_condition_name(row->condition));
	}
	memcpy(before, rows, n * sizeof(MgMemberHealth));
	n_before = n;
}

long
mgrepl_status_page_sample(void)
{
	int64		now = now_ms();
	int64		due = n_samples == 0 ? now :
		samples[(n_samples - 1) % SAMPLES_MAX].at_ms + SAMPLE_MS;
	uint64		committed;
	uint64		delivered;

	if (now < due)
		return (long) (due - now);
	committed = mgrepl_order_committed();
	delivered = mgrepl_order_published();
	samples[n_samples++ % SAMPLES_MAX] = (Sample) {
		.at_ms = now,
		.commits = counter(MG_COUNTER_LOCAL_COMMITS),
		.commit_us = counter(MG_COUNTER_TIME_SUBMIT_US) + counter(MG_COUNTER_TIME_ORDER_US) +
			counter(MG_COUNTER_TIME_TURN_US) + counter(MG_COUNTER_TIME_COMMIT_US),
		.conflicts = counter(MG_COUNTER_LOCAL_CERT_FAILURES) + counter(MG_COUNTER_LOCAL_BF_ABORTS),
		.applied = counter(MG_COUNTER_APPLIED),
		.bytes = counter(MG_COUNTER_REPLICATED_BYTES) + counter(MG_COUNTER_RECEIVED_BYTES),
		.queue = delivered - Min(delivered, committed),
		.waiters = mgrepl_lock_waiters()
	};
	note_events();
	return SAMPLE_MS;
}

/* ---- JSON ---- */

/* Appends a comma unless an object or array has just begun. */
static void
separate(StringInfo to)
{
	if (to->data[to->len - 1] != '{' && to->data[to->len - 1] != '[')
		appendStringInfoChar(to, ',');
}

static void
begin(StringInfo to, const char *text)
{
	separate(to);
	appendStringInfoString(to, text);
}

static void
put_text(StringInfo to, const char *key, const char *value)
{
	separate(to);
	appendStringInfo(to, "\"%s\":", key);
	escape_json(to, value);
}

static void
put_number(StringInfo to, const char *key, int64 value)
{
	separate(to);
	appendStringInfo(to, "\"%s\":" INT64_FORMAT, key, value);
}

static void
put_members(StringInfo to)
{
	int			n;
	MgMemberHealth *rows = mgrepl_health_members(&n);

	begin(to, "\"members\":[");
	for (const MgMemberHealth *row = rows; row < rows + n; row++)
	{
		const MgMemberInfo *m = &row->member;

		begin(to, "{");
		put_text(to, "name", m->name);
		put_text(to, "condition", mgrepl_health_condition_name(row->condition));
		put_text(to, "role", m->role == MG_ROLE_ARBITRATOR ? "arbitrator" :
				 m->leader ? "leader" : row->absent_since != 0 ? "" : "follower");
		put_number(to, "desynced", m->desynced);
		if (row->absent_since != 0)
			put_number(to, "absent_ms", (GetCurrentTimestamp() - row->absent_since) / 1000);
		else if (!m->self)
			put_number(to, "silent_ms", m->silent_ms);
		if (row->absent_since == 0 && m->role == MG_ROLE_DATA)
		{
			put_number(to, "behind", (int64) row->behind);
			put_number(to, "behind_ms", m->lag_ms);
		}
		appendStringInfoChar(to, '}');
	}
	appendStringInfoChar(to, ']');
}

/* The page needs no login, so it has only the table's fixed texts, and no evidence. */
static void
put_conditions(StringInfo to)
{
	ListCell   *cell;

	begin(to, "\"conditions\":[");
	foreach(cell, mgrepl_conditions_everywhere())
	{
		const MgNodeFinding *item = lfirst(cell);
		const MgConditionRow *row = &mgrepl_condition_table[item->finding->condition];

		begin(to, "{");
		put_text(to, "node", item->node != NULL ? item->node : "");
		put_text(to, "database", item->finding->database_name);
		put_text(to, "condition", row->code);
		put_text(to, "finding", row->finding);
		put_number(to, "is_warning", row->forbids == 0 || row->is_intended);
		appendStringInfoChar(to, '}');
	}
	appendStringInfoChar(to, ']');
}

/* Times are ages, so the browser's clock does not matter. */
static void
put_history(StringInfo to)
{
	int64		now = now_ms();

	begin(to, "\"events\":[");
	for (uint64 i = n_events; i > n_events - Min(n_events, EVENTS_MAX); i--)
	{
		const Event *event = &events[(i - 1) % EVENTS_MAX];

		begin(to, "{");
		put_number(to, "age_ms", now - event->at_ms);
		put_text(to, "name", event->name);
		put_text(to, "what", event->what);
		appendStringInfoChar(to, '}');
	}
	appendStringInfoString(to, "],\"samples\":[");
	for (uint64 i = n_samples - Min(n_samples, SAMPLES_MAX); i < n_samples; i++)
	{
		const Sample *sample = &samples[i % SAMPLES_MAX];

		begin(to, "{");
		put_number(to, "age_ms", now - sample->at_ms);
		put_number(to, "commits", (int64) sample->commits);
		put_number(to, "commit_us", (int64) sample->commit_us);
		put_number(to, "conflicts", (int64) sample->conflicts);
		put_number(to, "applied", (int64) sample->applied);
		put_number(to, "bytes", (int64) sample->bytes);
		put_number(to, "queue", (int64) sample->queue);
		put_number(to, "lock_waiters", sample->waiters.n);
		put_number(to, "longest_lock_wait_ms", sample->waiters.longest_us / 1000);
		appendStringInfoChar(to, '}');
	}
	appendStringInfoChar(to, ']');
}

void
mgrepl_status_page_write(StringInfo to)
{
	MgConditionSet obstacles = mgrepl_metrics_obstacles(true);

	appendStringInfoChar(to, '{');
	put_text(to, "cluster", mgrepl_cluster_name);
	put_text(to, "node", mgrepl_node_name);
	put_text(to, "version", MGREPL_VERSION);
	put_text(to, "health", mgrepl_metrics_health_text(obstacles));
	put_number(to, "writable", obstacles == 0);
	put_text(to, "transfer_failure", mgrepl_health_cause_name(mgrepl_health_transfer_cause()));
	put_conditions(to);
	put_members(to);
	begin(to, "\"groups\":");
	mgrepl_group_reports_json(to, false);
	begin(to, "\"group_members\":");
	mgrepl_group_members_json(to, false);
	begin(to, "\"group_conditions\":");
	mgrepl_group_conditions_json(to, false);
	put_history(to);
	appendStringInfoString(to, "}\n");
}
