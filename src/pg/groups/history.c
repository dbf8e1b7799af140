/*
 * pg/groups/history.c - see history.h.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "common/string.h"
#include "foreign/foreign.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/shmem.h"
#include "utils/builtins.h"

#include "pg/groups/history.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/util/clock.h"
#include "pg/writeset/ready.h"
#include "sst/data_files.h"

#define PUBLISHED_MAX	256

/* Entries expire because a database can be dropped while it has no worker. */
#define EXPIRY_US		(10 * USECS_PER_MINUTE)

/* How PostgreSQL begins that reason for a new timeline, in every language */
#define AT_RESTORE_POINT	"at restore point \""

PG_FUNCTION_INFO_V1(mgrepl_history);
PG_FUNCTION_INFO_V1(mgrepl_recovery_end);

/* [lock: status_lock] */
typedef struct Published
{
	Oid			database;		/* invalid in a free entry */
	MgAttachment attachment;
	bool		is_refused;
	int64		published_us;
} Published;

typedef struct Shared
{
	pg_atomic_uint32 n_refused; /* spares each transaction the search [atomic] */
	Published	groups[PUBLISHED_MAX];
} Shared;

static Shared *shared = NULL;

Size
mgrepl_history_shmem_size(void)
{
	return sizeof(Shared);
}

void
mgrepl_history_shmem_init(void)
{
	bool		found;

	shared = ShmemInitStruct("mgrepl group histories", sizeof(Shared), &found);
	if (found)
		return;
	memset(shared, 0, sizeof(Shared));
	pg_atomic_init_u32(&shared->n_refused, 0);
}

static char *
own_history(void)
{
	char		cluster[2 * sizeof(mg_uuid) + 1] = "";
	uint64		branch;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	(void) hex_encode((const char *) &mgrepl_shared->uuid, sizeof(mg_uuid), cluster);
	branch = mgrepl_shared->branch.id;
	LWLockRelease(mgrepl_shared->status_lock);
	return psprintf("%s/%u/%016llx", cluster, mgrepl_database_number(),
					(unsigned long long) branch);
}

/* history() returns text */
Datum
mgrepl_history(PG_FUNCTION_ARGS)
{
	mgrepl_require_database();
	PG_RETURN_TEXT_P(cstring_to_text(own_history()));
}

void
mgrepl_history_check(const ForeignServer *group)
{
	/* A restored server is still on the old branch, but is not ready before its bootstrap. */
	if (mgrepl_shared != NULL && !RecoveryInProgress() && mgrepl_clustered())
	{
		const char *own;

		mgrepl_commit_require_ready();
		own = own_history();
		if (group->serverversion == NULL || strncmp(group->serverversion, own, strlen(own)) == 0)
			return;
	}
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("group \"%s\" is not attached to this database", group->servername),
			 errdetail("The database is a copy, or a bootstrap of its cluster was forced."),
			 errhint("Restore the group too, then call mgrepl.attach_group() on a member.")));
}

/* Returns the last entry of a timeline history file, or NULL if there is none. */
static char *
last_entry_of(const char *path)
{
	char	   *last = NULL;
	char	   *line;
	FILE	   *file = AllocateFile(path, "r");

	if (file == NULL && errno == ENOENT)
		return NULL;
	if (file == NULL)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not open file \"%s\": %m", path)));
	while ((line = pg_get_line(file, NULL)) != NULL)
		if (pg_strip_crlf(line) > 0 && line[0] != '#')
			last = line;
	(void) FreeFile(file);
	return last;
}

/*
 * Returns the history entry of the last archive recovery, or NULL.  A restore in place and a state
 * transfer replace that entry by one of their own, so mgreplctl restore keeps a copy.
 */
static char *
last_timeline_switch(void)
{
	char		path[MAXPGPATH];
	char	   *entry;

	if (RecoveryInProgress())
		return NULL;
	TLHistoryFilePath(path, GetWALInsertionTimeLine());
	entry = last_entry_of(path);
	if (entry != NULL && strstr(entry, "\tanother WAL identity") != NULL)
		return last_entry_of(MG_RESTORE_HISTORY_FILE);
	return entry;
}

/* recovery_end(OUT lsn text, OUT mark text).  An entry has a timeline, an LSN and a reason. */
Datum
mgrepl_recovery_end(PG_FUNCTION_ARGS)
{
	const char *entry = last_timeline_switch();
	const char *mark = entry != NULL ? strstr(entry, AT_RESTORE_POINT) : NULL;
	char		lsn[32] = "0/0";
	Datum		values[2] = {0};
	bool		nulls[2] = {false, true};
	TupleDesc	columns;

	if (get_call_result_type(fcinfo, NULL, &columns) != TYPEFUNC_COMPOSITE)
		elog(ERROR, "return type must be a row type");
	if (entry != NULL)
		(void) sscanf(entry, "%*s %31s", lsn);
	values[0] = CStringGetTextDatum(lsn);
	if (mark != NULL)
	{
		mark += strlen(AT_RESTORE_POINT);
		values[1] = PointerGetDatum(cstring_to_text_with_len(mark, Max((int) strlen(mark) - 1, 0)));
		nulls[1] = false;
	}
	PG_RETURN_DATUM(HeapTupleGetDatum(heap_form_tuple(columns, values, nulls)));
}

/* The caller holds status_lock. */
static Published *
find_published(const MgAttachment *attachment)
{
	for (int i = 0; i < PUBLISHED_MAX; i++)
	{
		Published  *entry = &shared->groups[i];

		if (entry->database == MyDatabaseId && entry->attachment.server == attachment->server &&
			entry->attachment.number == attachment->number)
			return entry;
	}
	return NULL;
}

/* The caller holds status_lock exclusively. */
static void
set_refused(Published *entry, bool is_refused)
{
	(void) pg_atomic_fetch_add_u32(&shared->n_refused, (int) is_refused - (int) entry->is_refused);
	entry->is_refused = is_refused;
}

void
mgrepl_history_publish(const List *attachments)
{
	int64		now_us = mgrepl_now_us();
	ListCell   *cell;

	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	foreach(cell, attachments)
	{
		Published  *entry = find_published(lfirst(cell));

		for (int i = 0; entry == NULL && i < PUBLISHED_MAX; i++)
			if (!OidIsValid(shared->groups[i].database))
				entry = &shared->groups[i];
		if (entry != NULL)
			*entry = (Published) {MyDatabaseId, *(MgAttachment *) lfirst(cell), entry->is_refused,
				now_us};
	}
	for (int i = 0; i < PUBLISHED_MAX; i++)
	{
		Published  *entry = &shared->groups[i];

		if (entry->published_us < now_us - (entry->database == MyDatabaseId ? 0 : EXPIRY_US))
		{
			set_refused(entry, false);
			entry->database = InvalidOid;
		}
	}
	LWLockRelease(mgrepl_shared->status_lock);
}

bool
mgrepl_history_is_refused(const MgAttachment *attachment)
{
	const Published *entry;
	bool		is_refused;

	if (pg_atomic_read_u32(&shared->n_refused) == 0)
		return false;
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	entry = find_published(attachment);
	is_refused = entry != NULL && entry->is_refused;
	LWLockRelease(mgrepl_shared->status_lock);
	return is_refused;
}

/* A forced bootstrap leaves idle connections open, so a refusal elsewhere also closes them. */
bool
mgrepl_history_expect(const ForeignServer *group, MgAttachment *attachment)
{
	const char *version = group->serverversion != NULL ? group->serverversion : "";
	int64		before = attachment->number;
	int			end = 0;

	(void) sscanf(version, "%*s %79s %*s%n", attachment->history, &end);
	attachment->server = group->serverid;
	attachment->number = end > 0 ? strtoi64(version + end, NULL, 10) : 0;
	return attachment->number == before && !mgrepl_history_is_refused(attachment);
}

/*
 * In transparent mode, a member catches up before it answers.  If it is stalled and cannot do so,
 * its writeset log shows that the group has not lost the checkpoint.  A member that is behind and
 * outside the primary component proves nothing about its group, so it answers null.
 */
const char *
mgrepl_history_question(const MgAttachment *attachment)
{
	static char sql[384];
	const Published *entry;
	unsigned long long seqno;

	if (attachment->number == 0)
		return NULL;
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	entry = find_published(attachment);
	seqno = entry != NULL ? entry->attachment.seqno : 0;
	LWLockRelease(mgrepl_shared->status_lock);
	snprintf(sql, sizeof(sql),
			 "SELECT mgrepl.history(), split_part(mgrepl.gtid(), ':', 2)::bigint >= %llu OR "
			 "(SELECT value::bigint >= %llu FROM mgrepl.status WHERE name = 'log_last' AND "
			 "EXISTS (SELECT FROM mgrepl.status WHERE name = 'primary' AND value = 'on'))",
			 seqno, seqno);
	return sql;
}

const char *
mgrepl_history_refusal(const MgAttachment *attachment, const PGresult *answer)
{
	Published  *entry;
	bool		is_refused;

	if (PQresultStatus(answer) != PGRES_TUPLES_OK || PQntuples(answer) != 1)
		return PQresultErrorMessage(answer);
	if (PQgetisnull(answer, 0, 1))
		return "The member is not in the primary component of a cluster.";
	is_refused = strcmp(PQgetvalue(answer, 0, 0), attachment->history) != 0 ||
		strcmp(PQgetvalue(answer, 0, 1), "t") != 0;
	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	entry = find_published(attachment);
	if (entry != NULL)
		set_refused(entry, is_refused);
	LWLockRelease(mgrepl_shared->status_lock);
	return !is_refused ? NULL :
		"The group was restored or replaced, or its bootstrap was forced, so it may lack commits. "
		"mgrepl.attach_group() describes the loss.";
}
