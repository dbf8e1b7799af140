/*
 * pg/condition/gate.c - see gate.h.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "port/pg_bitutils.h"

#include "pg/condition/gate.h"
#include "pg/condition/new_node.h"
#include "pg/condition/store.h"
#include "pg/node/final_error.h"

/* These depend on the process that asks.  The others concern the whole node. */
#define SESSION_SERVICES	(MG_SERVE_STATEMENTS | MG_SERVE_HOST_LISTS | MG_SERVE_WORK)

/* Every statement asks, so each process remembers which rows have a test for which service. */
static MgConditionSet
tested_for(uint32 services)
{
	static MgConditionSet known[MG_SERVE_EVERYTHING + 1];

	if (likely(known[services] != 0))
		return known[services];
	for (MgCondition condition = 0; condition < MG_COND_COUNT; condition++)
	{
		const MgConditionRow *row = &mgrepl_condition_table[condition];

		if (row->test != NULL && ((row->forbids & services) != 0 || row->forbids == 0))
			known[services] |= MG_COND_BIT(condition);
	}
	return known[services];
}

/*
 * Returns the candidates whose test holds.  Several tests read the node's state, and a change in
 * between could let all of them pass.  They are then repeated.
 */
static MgConditionSet
run_tests(MgConditionSet candidates)
{
	for (;;)
	{
		MgNodeState state = mgrepl_node_state();
		MgConditionSet holding = 0;

		pg_read_barrier();
		for (MgConditionSet rest = candidates; rest != 0; rest &= rest - 1)
		{
			MgCondition condition = pg_rightmost_one_pos64(rest);

			if (mgrepl_condition_table[condition].test())
				holding |= MG_COND_BIT(condition);
		}
		pg_read_barrier();
		if (likely(mgrepl_node_state() == state))
			return holding;
	}
}

MgConditionSet
mgrepl_node_conditions(void)
{
	return run_tests(tested_for(MG_SERVE_EVERYTHING)) | mgrepl_conditions_raised();
}

uint32
mgrepl_condition_forbids_now(MgCondition condition)
{
	const MgConditionRow *row = &mgrepl_condition_table[condition];
	uint32		yielding = row->yields ? MG_SERVE_ROUTING : 0;

	/* Work must be done somewhere, so any node that can write is a last resort. */
	if ((row->forbids & MG_SERVE_WRITES) == 0)
		yielding |= MG_SERVE_WORK;
	return row->forbids & (mgrepl_services_elsewhere() | ~yielding);
}

static bool
spares_this_process(MgCondition condition)
{
	const MgConditionRow *row = &mgrepl_condition_table[condition];

	if (row->scope == MG_SCOPE_OF_DATABASE && !mgrepl_condition_find(condition, MyDatabaseId, NULL))
		return true;
	return row->spares_process != NULL && row->spares_process();
}

MgConditionSet
mgrepl_node_obstacles(uint32 services)
{
	MgConditionSet holding = run_tests(tested_for(services)) | mgrepl_conditions_raised();
	MgConditionSet obstacles = 0;

	for (; holding != 0; holding &= holding - 1)
	{
		MgCondition condition = pg_rightmost_one_pos64(holding);
		uint32		denied = mgrepl_condition_forbids_now(condition) & services;

		if ((denied & ~SESSION_SERVICES) != 0 || (denied != 0 && !spares_this_process(condition)))
			obstacles |= MG_COND_BIT(condition);
	}
	return obstacles;
}

bool
mgrepl_session_may(uint32 services)
{
	return mgrepl_shared == NULL ||
		(pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_NO &&
		 !mgrepl_new_node_refuses_session()) ||
		mgrepl_node_may(services);
}

bool
mgrepl_node_serves(void)
{
	return mgrepl_node_takes_work() && mgrepl_node_may(MG_SERVE_CURRENT_READS);
}

bool
mgrepl_node_defers_work(void)
{
	return !mgrepl_node_may(MG_SERVE_WORK) && mgrepl_node_may(MG_SERVE_WRITES);
}

/* ---- refusals ---- */

const MgConditionRow *
mgrepl_conditions_first(MgConditionSet conditions)
{
	return &mgrepl_condition_table[pg_rightmost_one_pos64(conditions)];
}

int
mgrepl_conditions_sqlstate(MgConditionSet conditions)
{
	for (; conditions != 0; conditions &= conditions - 1)
		if (mgrepl_conditions_first(conditions)->sqlstate != 0)
			return mgrepl_conditions_first(conditions)->sqlstate;
	return ERRCODE_CANNOT_CONNECT_NOW;
}

/* Returns a finding with "this node" as its subject. */
static const char *
about_this_node(const char *finding)
{
	const char *rest = strchr(finding, ' ');

	return psprintf(strncmp(finding, "its ", 4) == 0 ? "this node's%s" : "this node%s", rest);
}

static const char *
public_detail(MgCondition condition)
{
	const MgConditionRow *row = &mgrepl_condition_table[condition];
	MgFinding	finding = {0};

	if (row->is_private)
		return "";
	if (row->describe != NULL)
		mgrepl_finding_make(&finding, condition, (MgEvidence) {.detail = row->describe()});
	else
		(void) mgrepl_condition_find(condition, MyDatabaseId, &finding);
	return finding.detail[0] != '\0' ? psprintf(" (%s)", finding.detail) : "";
}

void
mgrepl_node_require(uint32 service)
{
	MgConditionSet obstacles = mgrepl_node_obstacles(service);
	bool		reads = (service & (MG_SERVE_READS | MG_SERVE_CURRENT_READS)) != 0;
	MgConditionSet named;
	const MgConditionRow *row;
	const char *detail;
	bool		needs_operator;

	if (likely(obstacles == 0))
		return;

	/* That the server is a copy also explains a failed check of its start. */
	named = (obstacles & MG_COND_BIT(MG_COND_DUPLICATE)) != 0 ?
		MG_COND_BIT(MG_COND_DUPLICATE) : obstacles;
	row = mgrepl_conditions_first(named);
	detail = public_detail(pg_rightmost_one_pos64(named));
	needs_operator = mgrepl_conditions_sqlstate(obstacles) != ERRCODE_CANNOT_CONNECT_NOW;
	ereport(ERROR,
			(errcode(mgrepl_conditions_sqlstate(obstacles)),
			 errmsg("%s, so it %s", about_this_node(row->finding),
					reads ? "does not read tables" :
					service == MG_SERVE_DONATING ? "cannot donate its data" :
					"does not accept writes"),
			 errdetail("The node has condition \"%s\"%s.", row->code, detail),
			 errhint("Use another node%s. %s",
					 reads ? ", or SET mgrepl.dirty_reads = on to read possibly stale data" : "",
					 needs_operator ? row->remedy : "mgrepl.conditions shows the remedy."),
			 mgrepl_errfinal()));
}

/* ---- members ---- */

MgConditionSet
mgrepl_member_conditions(const MgMemberInfo *member)
{
	MgConditionSet conditions = member->self ? mgrepl_node_conditions() :
		mgrepl_conditions_reported(member->id, NULL);

	/* For another member, the membership protocol is more recent than its report. */
	for (MgCondition condition = 0; condition < MG_COND_COUNT; condition++)
	{
		const MgConditionRow *row = &mgrepl_condition_table[condition];

		if (row->test_member == NULL || (member->self && row->test != NULL))
			continue;
		conditions &= ~MG_COND_BIT(condition);
		if (row->test_member(member))
			conditions |= MG_COND_BIT(condition);
	}
	return conditions;
}

uint32
mgrepl_member_services(const MgMemberInfo *member)
{
	uint32		forbids = 0;

	if (member->role != MG_ROLE_DATA)
		return 0;
	if (!member->self)
		(void) mgrepl_conditions_reported(member->id, &forbids);
	forbids |= mgrepl_conditions_forbid(mgrepl_member_conditions(member));
	return MG_SERVE_EVERYTHING & ~forbids;
}
