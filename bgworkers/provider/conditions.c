/*
 * bgworkers/provider/conditions.c - see conditions.h.
 *
 * Reports bypass the order, because a sick node may be unable to commit.  They can be lost, so each
 * node repeats its report.
 */
#include "postgres.h"

#include "miscadmin.h"
#include "port/pg_bitutils.h"
#include "utils/memutils.h"

#include "bgworkers/provider/conditions.h"
#include "bgworkers/provider/provider_int.h"
#include "pg/backup/chain.h"
#include "pg/condition/gate.h"
#include "pg/condition/list.h"
#include "pg/node/database_map.h"
#include "pg/submit/direct.h"

#define TEST_US			(USECS_PER_SEC / 10)
#define REPEAT_MAX_US	(5 * USECS_PER_SEC) /* after a change, the pause doubles up to this */

static struct
{
	MemoryContext scratch;
	mg_buf		bytes;
	MgConditionSet conditions;	/* as last reported */
	uint64		view_id;		/* likewise */
	MgBackupChain chain;		/* likewise */
	uint32		databases_crc;	/* likewise */
	mg_buf		databases;		/* their encoded list, at the last test */
	MgNodeState state;			/* at the last test */
	bool		has_data_vote;	/* likewise */
	int64		test_at_us;
	int64		repeat_at_us;
	int64		pause_us;
}			own;

static MgConditionSet
reportable_conditions(void)
{
	MgConditionSet conditions = mgrepl_node_conditions();

	for (MgCondition condition = 0; condition < MG_COND_COUNT; condition++)
		if (mgrepl_condition_table[condition].scope == MG_SCOPE_OF_CLUSTER)
			conditions &= ~MG_COND_BIT(condition);

	/* This process is running, and has only not yet renewed the node's state. */
	return conditions & ~MG_COND_BIT(MG_COND_PROVIDER_STALLED);
}

static uint8
put_databases_of(mg_buf *to, MgCondition condition)
{
	Oid			oids[MG_FINDINGS_MAX];
	int			n = mgrepl_condition_databases(condition, oids);
	uint8		listed = 0;

	for (int i = 0; i < n; i++)
	{
		uint32		number = mgrepl_database_listed_number(oids[i]);

		if (number == 0 && OidIsValid(oids[i]) && oids[i] != MyDatabaseId)
			continue;			/* it was dropped; 0 would name the main database */
		mg_buf_put_text(to, mgrepl_condition_table[condition].code);
		mg_buf_put_u8(to, !OidIsValid(oids[i]));
		mg_buf_put_u32(to, number);
		listed++;
	}
	return listed;
}

/* Returns a checksum of the list. */
static uint32
encode_databases(mg_buf *to)
{
	uint8		n = 0;

	StaticAssertStmt(MG_FINDINGS_MAX <= PG_UINT8_MAX, "the count of databases has one byte");
	mg_buf_reset(to);
	mg_buf_put_u8(to, 0);
	for (MgCondition condition = 0; condition < MG_COND_COUNT; condition++)
		if (mgrepl_condition_table[condition].scope == MG_SCOPE_OF_DATABASE &&
			mgrepl_condition_is_raised(condition))
			n += put_databases_of(to, condition);
	to->data[0] = n;
	return mg_crc32c(0, to->data, to->len);
}

static void
encode_report(mg_buf *to)
{
	List	   *findings = list_truncate(mgrepl_conditions_here(), MG_REPORT_FINDINGS_MAX);
	ListCell   *cell;

	mg_buf_reset(to);
	mg_buf_put_u8(to, MG_REPORT_CONDITIONS);
	mg_buf_put_u8(to, (uint8) pg_popcount64(own.conditions));
	for (MgConditionSet rest = own.conditions; rest != 0; rest &= rest - 1)
	{
		mg_buf_put_text(to, mgrepl_conditions_first(rest)->code);
		mg_buf_put_u32(to, mgrepl_conditions_first(rest)->forbids);
	}
	mg_buf_put_u8(to, (uint8) list_length(findings));
	foreach(cell, findings)
	{
		const MgFinding *finding = lfirst(cell);

		mg_buf_put_text(to, mgrepl_condition_table[finding->condition].code);
		mg_buf_put_text(to, finding->database_name);
		mg_buf_put_text(to, finding->detail);
		mg_buf_put_text(to, finding->remedy);
		mg_buf_put_text(to, finding->command);
	}
	mg_buf_put_u8(to, (uint8) own.chain.state);
	mg_buf_put_u64(to, (uint64) own.chain.backup_at);
	mg_buf_put_u64(to, (uint64) own.chain.archived_at);
	mg_buf_put(to, own.databases.data, own.databases.len);
}

static void
send_to_members(const void *bytes, size_t len)
{
	const mg_view *view = mg_node_view(mgrepl_me.node);

	for (uint32 i = 0; i < view->n; i++)
	{
		mg_input	in = mgrepl_provider_input(MG_IN_DIRECT);

		in.seqno = view->members[i].id;
		in.bytes = bytes;
		in.len = len;
		mgrepl_provider_step(&in);
	}
}

static void
send_reports(void)
{
	MemoryContext caller;

	if (own.scratch == NULL)
		own.scratch = AllocSetContextCreate(TopMemoryContext, "mgrepl conditions",
											ALLOCSET_SMALL_SIZES);
	caller = MemoryContextSwitchTo(own.scratch);
	encode_report(&own.bytes);
	MemoryContextSwitchTo(caller);
	MemoryContextReset(own.scratch);
	send_to_members(own.bytes.data, own.bytes.len);
}

/* The loss of the vote on data is reported at once, because the node may leave right after it. */
static bool
test_is_due(void)
{
	bool		had_data_vote = own.has_data_vote;
	MgNodeState state = own.state;

	own.has_data_vote = mgrepl_node_may(MG_SERVE_DATA_VOTES);
	own.state = mgrepl_node_state();
	return mgrepl_me.now >= own.test_at_us || own.has_data_vote != had_data_vote ||
		own.state != state;
}

void
mgrepl_provider_report_conditions(void)
{
	uint64		view_id = mg_node_view(mgrepl_me.node)->id;
	MgConditionSet conditions;
	MgBackupChain chain;
	uint32		databases_crc;

	if (!test_is_due())
		return;
	own.test_at_us = mgrepl_me.now + TEST_US;
	conditions = reportable_conditions();
	chain = mgrepl_chain_here();
	databases_crc = encode_databases(&own.databases);
	if (conditions != own.conditions || view_id != own.view_id ||
		databases_crc != own.databases_crc ||
		chain.state != own.chain.state || chain.backup_at != own.chain.backup_at)
		own.pause_us = 0;
	else if (mgrepl_me.now < own.repeat_at_us)
		return;
	own.conditions = conditions;
	own.view_id = view_id;
	own.chain = chain;
	own.databases_crc = databases_crc;
	own.pause_us = Min(Max(2 * own.pause_us, TEST_US), REPEAT_MAX_US);
	own.repeat_at_us = mgrepl_me.now + own.pause_us;
	send_reports();
}

void
mgrepl_provider_report_conditions_now(void)
{
	own.test_at_us = own.repeat_at_us = 0;
	mgrepl_provider_report_conditions();
}

/* Only this process writes the members, so it reads them without status_lock. */
void
mgrepl_provider_note_services(void)
{
	uint32		offered = 0;
	MgConditionSet reported = 0;

	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
	{
		const MgMemberInfo *member = &mgrepl_shared->members[i];
		uint32		services = member->self ? 0 : mgrepl_member_services(member);

		/* A drained or read-only member is of no use to a host list either. */
		if ((services & MG_SERVE_HEALTH) == 0)
			services &= ~MG_SERVE_HOST_LISTS;
		offered |= services;
		if (!member->self)
			reported |= mgrepl_conditions_reported(member->id, NULL);
	}
	mgrepl_conditions_set_elsewhere(reported);
	mgrepl_services_set_elsewhere(offered);
}

static MgCondition
read_condition(mg_reader *r)
{
	char		code[NAMEDATALEN] = "";

	mg_read_text(r, code, sizeof(code));
	return mgrepl_condition_by_code(code);
}

static TimestampTz
read_time(mg_reader *r)
{
	TimestampTz time = (TimestampTz) mg_read_u64(r);

	return IS_VALID_TIMESTAMP(time) ? time : 0;
}

/* A later release can have further states. */
static void
read_chain(mg_reader *r, MgBackupChain *chain)
{
	uint8		state;

	state = mg_read_u8(r);
	chain->state = state < MG_CHAIN_STATE_COUNT ? (MgChainState) state : MG_CHAIN_UNKNOWN;
	chain->backup_at = read_time(r);
	chain->archived_at = read_time(r);
}

static void
read_databases(mg_reader *r, MgConditionReport *report)
{
	for (int n = mg_read_u8(r); n > 0; n--)
	{
		MgAffectedDatabase affected = {.condition = read_condition(r)};

		affected.is_all = mg_read_u8(r) != 0;
		affected.number = mg_read_u32(r);
		if (affected.condition != MG_COND_NONE && report->n_databases < MG_FINDINGS_MAX)
			report->databases[report->n_databases++] = affected;
	}
}

void
mgrepl_provider_take_conditions(uint32_t member, mg_reader *r)
{
	MgConditionReport report = {0};

	for (int n = mg_read_u8(r); n > 0; n--)
	{
		MgCondition condition = read_condition(r);
		uint32		forbids = mg_read_u32(r);

		if (condition == MG_COND_NONE)
			report.forbids |= forbids;
		else
			report.conditions |= MG_COND_BIT(condition);
	}
	for (int n = mg_read_u8(r); n > 0 && report.n_findings < MG_REPORT_FINDINGS_MAX; n--)
	{
		MgFinding  *finding = &report.findings[report.n_findings++];

		finding->condition = read_condition(r);
		mg_read_text(r, finding->database_name, sizeof(finding->database_name));
		mg_read_text(r, finding->detail, sizeof(finding->detail));
		mg_read_text(r, finding->remedy, sizeof(finding->remedy));
		mg_read_text(r, finding->command, sizeof(finding->command));
	}
	read_chain(r, &report.chain);
	read_databases(r, &report);
	if (r->bad)
		return;
	mgrepl_conditions_set_elsewhere(mgrepl_conditions_elsewhere() | report.conditions);
	mgrepl_condition_report_put(member, &report);
}
