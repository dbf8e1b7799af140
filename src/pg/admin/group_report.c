/*
 * pg/admin/group_report.c - see group_report.h.
 */
#include "postgres.h"

#include "executor/spi.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/lwlock.h"
#include "storage/shmem.h"
#include "utils/builtins.h"
#include "utils/json.h"
#include "utils/timestamp.h"

#include "host/os/clock.h"
#include "pg/admin/group_report.h"
#include "pg/node/error.h"
#include "pg/node/group_members.h"
#include "pg/node/shmem.h"

#define REPORTS_MAX		256
#define EXPIRY_US		(10 * USECS_PER_MINUTE)
#define REACHABLE		0
#define AGE				(MGREPL_GROUP_FIGURES - 1)

PG_FUNCTION_INFO_V1(mgrepl_group_report_refresh);
PG_FUNCTION_INFO_V1(mgrepl_group_report);

const struct MgGroupFigure mgrepl_group_figures[MGREPL_GROUP_FIGURES] = {
	{"reachable", "1 if a usable member of the node group answered the last check"},
	{"shards", "shards of all tables in the group"},
	{"bytes", "size of the group's shards, with indexes"},
	{"largest_shard_bytes", "size of the group's largest shard"},
	{"in_doubt", "transactions that the group prepared more than 5 seconds ago"},
	{"age_seconds", "time since the last check of the group"}
};

static MgGroupReport *reports;

Size
mgrepl_group_report_shmem_size(void)
{
	return REPORTS_MAX * sizeof(MgGroupReport);
}

void
mgrepl_group_report_shmem_init(void)
{
	bool		found;

	reports = ShmemInitStruct("mgrepl group reports", mgrepl_group_report_shmem_size(), &found);
	if (!found)
		memset(reports, 0, mgrepl_group_report_shmem_size());
}

/* Reports expire because a database can be dropped while it has no worker. */
static bool
is_in_use(const MgGroupReport *report)
{
	return OidIsValid(report->database) && mg_clock_monotonic_us() < report->checked_us + EXPIRY_US;
}

static void
replace_reports(const MgGroupReport *rows, uint64 n)
{
	uint64		next = 0;

	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	for (int i = 0; i < REPORTS_MAX; i++)
		if (reports[i].database == MyDatabaseId || !is_in_use(&reports[i]))
			reports[i] = next < n ? rows[next++] : (MgGroupReport) {0};
	LWLockRelease(mgrepl_shared->status_lock);
}

void
mgrepl_group_reports_forget(void)
{
	replace_reports(NULL, 0);
}

static void
copy_text(char *to, int size, HeapTuple row, int column)
{
	const char *value = SPI_getvalue(row, SPI_tuptable->tupdesc, column);

	value = value == NULL ? "" : pg_server_to_any(value, (int) strlen(value), PG_UTF8);
	strlcpy(to, value, pg_encoding_mbcliplen(PG_UTF8, value, (int) strlen(value), size - 1) + 1);
}

Datum
mgrepl_group_report_refresh(PG_FUNCTION_ARGS)
{
	MgGroupReport *rows;

	mgrepl_require_loaded();
	SPI_connect();
	if (SPI_execute("SELECT pg_catalog.current_database(), g.name, c.* FROM mgrepl.groups g,"
					" mgrepl.group_probe(g.name) c ORDER BY 2", false, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not check the node groups");
	rows = palloc0(SPI_processed * sizeof(MgGroupReport));
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		HeapTuple	row = SPI_tuptable->vals[i];

		rows[i].database = MyDatabaseId;
		rows[i].checked_us = mg_clock_monotonic_us();
		copy_text(rows[i].database_name, NAMEDATALEN, row, 1);
		copy_text(rows[i].name, NAMEDATALEN, row, 2);
		copy_text(rows[i].error, sizeof(rows[i].error), row, 3);
		for (int k = 0; k < AGE; k++)
		{
			bool		isnull;
			Datum		value = SPI_getbinval(row, SPI_tuptable->tupdesc, 4 + k, &isnull);

			rows[i].figures[k] = isnull ? -1 : DatumGetInt64(value);
		}
	}
	replace_reports(rows, SPI_processed);
	SPI_finish();
	PG_RETURN_VOID();
}

/* The check uses an old connection, which works on while new sessions are refused. */
static void
require_usable_member(MgGroupReport *report, const MgGroupHealth *health)
{
	const char *error = health->members[0].error;

	if (health->database != report->database || strcmp(health->name, report->name) != 0 ||
		!mgrepl_group_health_is_current(health) || report->figures[REACHABLE] == 0)
		return;
	for (int i = 0; i < health->n_members; i++)
	{
		if (health->members[i].state == MG_GROUP_MEMBER_USABLE ||
			health->members[i].state == MG_GROUP_MEMBER_UNKNOWN)
			return;
		if (health->members[i].state == MG_GROUP_MEMBER_LOGIN_FAILS)
			error = health->members[i].error;
	}
	report->figures[REACHABLE] = 0;
	snprintf(report->error, sizeof(report->error), "no member accepts new sessions: %s", error);
}

List *
mgrepl_group_reports(void)
{
	List	   *copies = NIL;
	List	   *healths = mgrepl_group_members_list();
	ListCell   *report;
	ListCell   *health;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (int i = 0; i < REPORTS_MAX; i++)
		if (is_in_use(&reports[i]))
		{
			MgGroupReport *copy = palloc(sizeof(*copy));

			*copy = reports[i];
			copy->figures[AGE] = (mg_clock_monotonic_us() - copy->checked_us) / USECS_PER_SEC;
			copies = lappend(copies, copy);
		}
	LWLockRelease(mgrepl_shared->status_lock);
	foreach(report, copies)
		foreach(health, healths)
			require_usable_member(lfirst(report), lfirst(health));
	list_free_deep(healths);
	return copies;
}

void
mgrepl_group_reports_json(StringInfo to, bool with_errors)
{
	ListCell   *cell;

	appendStringInfoChar(to, '[');
	foreach(cell, mgrepl_group_reports())
	{
		const MgGroupReport *report = lfirst(cell);

		appendStringInfo(to, "%s{\"database\":", foreach_current_index(cell) > 0 ? "," : "");
		escape_json(to, report->database_name);
		appendStringInfoString(to, ",\"name\":");
		escape_json(to, report->name);
		if (with_errors && report->error[0] != '\0')
		{
			appendStringInfoString(to, ",\"error\":");
			escape_json(to, report->error);
		}
		for (int k = 0; k < MGREPL_GROUP_FIGURES; k++)
			if (report->figures[k] >= 0)
				appendStringInfo(to, ",\"%s\":" INT64_FORMAT, mgrepl_group_figures[k].name,
								 report->figures[k]);
		appendStringInfoChar(to, '}');
	}
	appendStringInfoChar(to, ']');
}

Datum
mgrepl_group_report(PG_FUNCTION_ARGS)
{
	StringInfoData json;

	mgrepl_require_loaded();
	initStringInfo(&json);
	mgrepl_group_reports_json(&json, true);

	/* Another database's names may have no equivalent in this encoding. */
	for (int i = 0; GetDatabaseEncoding() != PG_UTF8 && i < json.len; i++)
		if (IS_HIGHBIT_SET(json.data[i]))
			json.data[i] = '?';
	PG_RETURN_TEXT_P(cstring_to_text(json.data));
}
