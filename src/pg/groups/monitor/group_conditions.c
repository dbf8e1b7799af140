/*
 * pg/groups/monitor/group_conditions.c - see group_conditions.h.
 *
 * The texts are stored as the group has sent them, because it may run another release, whose
 * conditions this node does not know.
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
#include "pg/groups/monitor/group_conditions.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"

#define ROWS_MAX	128
#define TEXT_BYTES	320

/* Rows expire, because no worker remains after a database or its last group is dropped. */
#define EXPIRY_US	USECS_PER_MINUTE

PG_FUNCTION_INFO_V1(mgrepl_group_conditions_refresh);
PG_FUNCTION_INFO_V1(mgrepl_group_condition_report);

/* The text columns of mgrepl.group_conditions_read(), in its order.  is_fault follows them. */
static const struct
{
	const char *name;
	bool		is_detail;
}			columns[] = {
	{"database", false}, {"group_name", false}, {"node", false}, {"condition", false},
	{"finding", false}, {"detail", true}, {"why", true}, {"remedy", true}
};

#define N_TEXTS ((int) lengthof(columns))

typedef struct Row
{
	Oid			database;		/* invalid in a free entry [status_lock] */
	int64		checked_us;		/* [status_lock] */
	bool		is_fault;		/* [status_lock] */
	char		texts[N_TEXTS][TEXT_BYTES]; /* empty if null [status_lock] */
} Row;

static Row *table;

Size
mgrepl_group_conditions_shmem_size(void)
{
	return ROWS_MAX * sizeof(Row);
}

void
mgrepl_group_conditions_shmem_init(void)
{
	bool		found;

	table = ShmemInitStruct("mgrepl group conditions", mgrepl_group_conditions_shmem_size(),
							&found);
	if (!found)
		memset(table, 0, mgrepl_group_conditions_shmem_size());
}

static bool
is_in_use(const Row *row)
{
	return OidIsValid(row->database) && mg_clock_monotonic_us() < row->checked_us + EXPIRY_US;
}

static void
read_row(Row *row, HeapTuple tuple, TupleDesc desc)
{
	bool		isnull;

	row->database = MyDatabaseId;
	row->checked_us = mg_clock_monotonic_us();
	row->is_fault = DatumGetBool(SPI_getbinval(tuple, desc, N_TEXTS + 1, &isnull));
	for (int i = 0; i < N_TEXTS; i++)
	{
		const char *value = SPI_getvalue(tuple, desc, i + 1);

		value = value == NULL ? "" : pg_server_to_any(value, (int) strlen(value), PG_UTF8);
		strlcpy(row->texts[i], value,
				pg_encoding_mbcliplen(PG_UTF8, value, (int) strlen(value), TEXT_BYTES - 1) + 1);
	}
}

/* Replaces the rows of the current database by as many of these as fit. */
static void
replace_rows(const Row *rows, uint64 n)
{
	uint64		next = 0;

	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	for (int i = 0; i < ROWS_MAX; i++)
	{
		if (table[i].database != MyDatabaseId && is_in_use(&table[i]))
			continue;
		if (next < n)
			table[i] = rows[next++];
		else
			table[i].database = InvalidOid;
	}
	LWLockRelease(mgrepl_shared->status_lock);
}

/* group_conditions_refresh() returns void */
Datum
mgrepl_group_conditions_refresh(PG_FUNCTION_ARGS)
{
	Row		   *rows;

	mgrepl_require_loaded();
	SPI_connect();
	if (SPI_execute("SELECT c.* FROM mgrepl.groups g, mgrepl.group_conditions_read(g.name) c"
					" ORDER BY c.is_fault DESC", false, ROWS_MAX) != SPI_OK_SELECT)
		elog(ERROR, "could not read the conditions of the node groups");
	rows = palloc0(SPI_processed * sizeof(Row));
	for (uint64 i = 0; i < SPI_processed; i++)
		read_row(&rows[i], SPI_tuptable->vals[i], SPI_tuptable->tupdesc);
	replace_rows(rows, SPI_processed);
	SPI_finish();
	PG_RETURN_VOID();
}

static void
put_row(StringInfo to, const Row *row, bool with_details)
{
	appendStringInfo(to, "{\"is_fault\":%s", row->is_fault ? "true" : "false");
	for (int i = 0; i < N_TEXTS; i++)
		if (row->texts[i][0] != '\0' && (with_details || !columns[i].is_detail))
		{
			appendStringInfo(to, ",\"%s\":", columns[i].name);
			escape_json(to, row->texts[i]);
		}
	appendStringInfoChar(to, '}');
}

void
mgrepl_group_conditions_json(StringInfo to, bool with_details)
{
	Row		   *rows = palloc(mgrepl_group_conditions_shmem_size());
	int			n = 0;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (int i = 0; i < ROWS_MAX; i++)
		if (is_in_use(&table[i]))
			rows[n++] = table[i];
	LWLockRelease(mgrepl_shared->status_lock);
	appendStringInfoChar(to, '[');
	for (int i = 0; i < n; i++)
	{
		appendStringInfoString(to, i > 0 ? "," : "");
		put_row(to, &rows[i], with_details);
	}
	appendStringInfoChar(to, ']');
	pfree(rows);
}

/* group_condition_report() returns json */
Datum
mgrepl_group_condition_report(PG_FUNCTION_ARGS)
{
	StringInfoData json;

	mgrepl_require_loaded();
	initStringInfo(&json);
	mgrepl_group_conditions_json(&json, true);

	/* Another database's names may have no equivalent in this encoding. */
	for (int i = 0; GetDatabaseEncoding() != PG_UTF8 && i < json.len; i++)
		if (IS_HIGHBIT_SET(json.data[i]))
			json.data[i] = '?';
	PG_RETURN_TEXT_P(cstring_to_text(json.data));
}
