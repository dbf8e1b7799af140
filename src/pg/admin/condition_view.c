/*
 * pg/admin/condition_view.c - see condition_view.h.
 */
#include "postgres.h"

#include "catalog/pg_authid.h"
#include "catalog/pg_type.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

#include "pg/admin/condition_view.h"
#include "pg/admin/health.h"
#include "pg/backup/chain.h"
#include "pg/condition/gate.h"
#include "pg/node/error.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"

#define COLUMNS_MAX		12

PG_FUNCTION_INFO_V1(mgrepl_condition_rows);
PG_FUNCTION_INFO_V1(mgrepl_condition_type_rows);
PG_FUNCTION_INFO_V1(mgrepl_backup_chain_rows);

/* A result row under construction */
typedef struct Row
{
	int			n;
	Datum		values[COLUMNS_MAX];
	bool		nulls[COLUMNS_MAX];
} Row;

static List *
findings_of_absent(const MgMemberHealth *node)
{
	const char *how = node->condition == MG_HEALTH_EVICTED ? "evicted at" :
		node->condition == MG_HEALTH_MISSING ? "missing since" : "left the cluster at";
	TimestampTz since = node->absent_since - node->absent_since % USECS_PER_SEC;
	List	   *findings = NIL;

	if (node->condition == MG_HEALTH_DAMAGED)
		findings = mgrepl_conditions_append(findings, MG_COND_DAMAGED, NULL);
	return mgrepl_conditions_append(findings, MG_COND_ABSENT,
									psprintf("%s %s", how, timestamptz_to_str(since)));
}

static List *
findings_of_member(const MgMemberHealth *node)
{
	List	   *findings = mgrepl_conditions_of(&node->member);
	ListCell   *cell;

	foreach(cell, findings)
	{
		MgFinding  *finding = lfirst(cell);

		if (finding->condition == MG_COND_LAGGING)
			snprintf(finding->detail, sizeof(finding->detail),
					 UINT64_FORMAT " writesets and " INT64_FORMAT " s behind",
					 node->behind, node->member.lag_ms / 1000);
	}
	return findings;
}

static List *
append_node(List *result, const char *node, bool is_self, List *findings)
{
	ListCell   *cell;

	foreach(cell, findings)
	{
		MgNodeFinding *item = palloc0(sizeof(MgNodeFinding));

		item->finding = lfirst(cell);
		if (mgrepl_condition_table[item->finding->condition].scope != MG_SCOPE_OF_CLUSTER)
		{
			item->node = node;
			item->is_self = is_self;
		}
		result = lappend(result, item);
	}
	return result;
}

List *
mgrepl_conditions_everywhere(void)
{
	int			n;
	const MgMemberHealth *nodes = mgrepl_health_members(&n);
	const MgMemberHealth *self = NULL;
	List	   *others = NIL;

	for (const MgMemberHealth *node = nodes; node < nodes + n; node++)
		if (node->member.self)
			self = node;
		else
			others = append_node(others, node->member.name, false, node->absent_since != 0 ?
								 findings_of_absent(node) : findings_of_member(node));
	return list_concat(append_node(NIL, mgrepl_node_name, true, self != NULL ?
								   findings_of_member(self) : mgrepl_conditions_here()), others);
}

char *
mgrepl_condition_codes(void)
{
	MgCondition previous = MG_COND_NONE;
	StringInfoData codes;
	ListCell   *cell;

	initStringInfo(&codes);
	foreach(cell, mgrepl_conditions_everywhere())
	{
		const MgNodeFinding *item = lfirst(cell);

		if (!item->is_self || item->finding->condition == previous)
			continue;
		previous = item->finding->condition;
		appendStringInfo(&codes, "%s%s", codes.len > 0 ? "," : "",
						 mgrepl_condition_table[previous].code);
	}
	return codes.len > 0 ? codes.data : NULL;
}

static List *
append_chain(List *result, const char *node, bool is_self, MgBackupChain chain)
{
	MgNodeChain *item = palloc(sizeof(MgNodeChain));

	*item = (MgNodeChain) {.node = node,.is_self = is_self,.chain = chain};
	return lappend(result, item);
}

List *
mgrepl_chains_everywhere(void)
{
	int			n;
	const MgMemberHealth *nodes = mgrepl_health_members(&n);
	List	   *result = append_chain(NIL, mgrepl_node_name, true, mgrepl_chain_here());

	for (const MgMemberHealth *node = nodes; node < nodes + n; node++)
	{
		MgBackupChain chain = {.state = MG_CHAIN_UNKNOWN};

		if (node->member.role != MG_ROLE_DATA || strcmp(node->member.name, mgrepl_node_name) == 0)
			continue;

		/* Outside the primary component, the reports may be old. */
		if (node->absent_since == 0 && mgrepl_node_takes_work())
			chain = mgrepl_chain_reported(node->member.id);
		result = append_chain(result, node->member.name, false, chain);
	}
	return result;
}

/* ---- SQL ---- */

static void
add_datum(Row *row, Datum value)
{
	row->values[row->n++] = value;
}

/* An empty text becomes null. */
static void
add_text(Row *row, const char *value)
{
	row->nulls[row->n] = value == NULL || value[0] == '\0';
	add_datum(row, row->nulls[row->n] ? (Datum) 0 : CStringGetTextDatum(value));
}

/* The time 0 becomes null. */
static void
add_time(Row *row, TimestampTz value)
{
	row->nulls[row->n] = value == 0;
	add_datum(row, TimestampTzGetDatum(value));
}

static void
add_services(Row *row, uint32 services)
{
	static const char *const names[MG_SERVE_COUNT] = {
		"reads", "current_reads", "writes", "further_writes", "host_lists", "health",
		"health_read", "donating", "data_votes", "work"
	};
	Datum		elements[MG_SERVE_COUNT];
	int			n = 0;

	for (int i = 0; i < MG_SERVE_COUNT; i++)
		if ((services & (1 << i)) != 0)
			elements[n++] = CStringGetTextDatum(names[i]);
	add_datum(row, PointerGetDatum(construct_array(elements, n, TEXTOID, -1, false, TYPALIGN_INT)));
}

Datum
mgrepl_condition_rows(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	bool		is_privileged = has_privs_of_role(GetUserId(), ROLE_PG_READ_ALL_STATS);
	ListCell   *cell;

	mgrepl_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	foreach(cell, mgrepl_conditions_everywhere())
	{
		const MgNodeFinding *item = lfirst(cell);
		const MgFinding *finding = item->finding;
		const MgConditionRow *type = &mgrepl_condition_table[finding->condition];
		Row			row = {0};

		add_text(&row, item->node);
		add_datum(&row, BoolGetDatum(item->is_self));
		add_text(&row, type->code);
		add_text(&row, finding->database_name);
		add_services(&row, item->is_self ? mgrepl_condition_forbids_now(finding->condition) :
					 type->forbids);
		add_datum(&row, BoolGetDatum(!type->is_intended));
		add_text(&row, type->finding);
		add_text(&row, type->is_private && !is_privileged ? "<insufficient privilege>" :
				 finding->detail);
		add_text(&row, type->consequence);
		add_text(&row, finding->remedy[0] != '\0' ? finding->remedy : type->remedy);
		add_text(&row, finding->command[0] != '\0' ? finding->command : type->command);
		tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, row.values, row.nulls);
	}
	return (Datum) 0;
}

Datum
mgrepl_condition_type_rows(PG_FUNCTION_ARGS)
{
	static const char *const scopes[] = {"node", "database", "cluster"};
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;

	InitMaterializedSRF(fcinfo, 0);
	for (MgCondition condition = 0; condition < MG_COND_COUNT; condition++)
	{
		const MgConditionRow *type = &mgrepl_condition_table[condition];
		Row			row = {0};

		add_text(&row, type->code);
		add_text(&row, scopes[type->scope]);
		add_services(&row, type->forbids);
		add_datum(&row, BoolGetDatum(type->yields));
		add_text(&row, type->finding);
		add_text(&row, type->clears);
		add_text(&row, type->remedy);
		tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, row.values, row.nulls);
	}
	return (Datum) 0;
}

Datum
mgrepl_backup_chain_rows(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	ListCell   *cell;

	mgrepl_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	foreach(cell, mgrepl_chains_everywhere())
	{
		const MgNodeChain *item = lfirst(cell);
		Row			row = {0};

		add_text(&row, item->node);
		add_datum(&row, BoolGetDatum(item->is_self));
		add_text(&row, mgrepl_chain_state_name(item->chain.state));
		add_time(&row, item->chain.backup_at);
		add_time(&row, item->chain.archived_at);
		tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, row.values, row.nulls);
	}
	return (Datum) 0;
}
