/*
 * pg/conflict/conflict_log.c - see conflict_log.h.
 *
 * A victim learns of its abort in an error hook or a transaction callback, where it cannot read
 * the catalogs.  So the process that aborts it leaves the cause in shared memory beforehand.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_index.h"
#include "miscadmin.h"
#include "storage/lwlock.h"
#include "storage/shmem.h"
#include "utils/backend_status.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"

#include "pg/conflict/conflict_log.h"
#include "pg/node/ahead.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"

#define TRANCHE		"mgrepl conflicts"
#define ORIGINS_MAX	MG_MONITOR_ENTRIES
#define WRITTEN_MAX	16			/* tables of a transaction whose statement is remembered */

typedef struct Cause
{
	LocalTransactionId lxid;
	uint64		seqno;
	char		winner[MG_NAME_BYTES_MAX];
	MgConflictSubject subject;
} Cause;

typedef struct PerProcess
{
	slock_t		mutex;
	Cause		cause;			/* [lock: mutex] */
	uint64		key;			/* [owner: provider, before the slot's state] */
	pg_atomic_uint64 applying;	/* [atomic] */
} PerProcess;

typedef struct Shared
{
	LWLock	   *lock;			/* [fixed at start] */
	uint64		n_entries;		/* ever added [lock] */
	MgConflict	entries[MGREPL_CONFLICTS_MAX];	/* [lock] */
	int			n_tables;		/* [lock] */
	MgConflictCount tables[MGREPL_CONFLICT_TABLES_MAX]; /* [lock] */
	pg_atomic_uint64 origins[ORIGINS_MAX];	/* low half of the seqno, member [atomic] */
	PerProcess	processes[FLEXIBLE_ARRAY_MEMBER];
} Shared;

typedef struct Written
{
	Oid			relid;
	TimestampTz statement_start;
	char		name[MGREPL_CONFLICT_NAME_BYTES];
	char		statement[MGREPL_CONFLICT_TEXT_BYTES];
} Written;

MgConflictSubject mgrepl_conflict_obstacle;

static Shared *shared = NULL;
static Written written[WRITTEN_MAX];
static int	n_written = 0;
static LocalTransactionId written_in = InvalidLocalTransactionId;
static Cause last_abort;

static Size
shared_size(void)
{
	return add_size(offsetof(Shared, processes), mul_size(MaxBackends, sizeof(PerProcess)));
}

void
mgrepl_conflict_shmem_request(void)
{
	RequestAddinShmemSpace(shared_size());
	RequestNamedLWLockTranche(TRANCHE, 1);
}

void
mgrepl_conflict_shmem_init(void)
{
	bool		found;

	shared = ShmemInitStruct(TRANCHE, shared_size(), &found);
	if (found)
		return;
	memset(shared, 0, shared_size());
	shared->lock = &GetNamedLWLockTranche(TRANCHE)->lock;
	for (int i = 0; i < ORIGINS_MAX; i++)
		pg_atomic_init_u64(&shared->origins[i], 0);
	for (int i = 0; i < MaxBackends; i++)
	{
		SpinLockInit(&shared->processes[i].mutex);
		pg_atomic_init_u64(&shared->processes[i].applying, 0);
	}
}

/* ---- the winner ---- */

void
mgrepl_conflict_note_origin(uint64 seqno, mg_member_id origin)
{
	pg_atomic_write_u64(&shared->origins[seqno % ORIGINS_MAX], seqno << 32 | origin);
}

void
mgrepl_conflict_note_key(int procno, uint64 key)
{
	shared->processes[procno].key = key;
}

uint64
mgrepl_conflict_key(void)
{
	return shared->processes[MgMyProcno()].key;
}

void
mgrepl_conflict_note_applying(uint64 seqno)
{
	pg_atomic_write_u64(&shared->processes[MgMyProcno()].applying, seqno);
}

static mg_member_id
origin_of(uint64 seqno)
{
	uint64		word = pg_atomic_read_u64(&shared->origins[seqno % ORIGINS_MAX]);

	return word >> 32 == (uint32) seqno ? (mg_member_id) word : 0;
}

static void
name_winner(Cause *cause, mg_member_id id)
{
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
		if (mgrepl_shared->members[i].id == id)
			strlcpy(cause->winner, mgrepl_shared->members[i].name, sizeof(cause->winner));
	LWLockRelease(mgrepl_shared->status_lock);
}

/* The resolver knows only the first seqno of the applier's group. */
static uint64
seqno_in_group(uint64 first, int pid)
{
	for (int i = 0; i < MG_MONITOR_AHEAD; i++)
	{
		int			procno = *(volatile int *) &mgrepl_shared->monitor.ring.workers[i].id;

		if (procno >= 0 && mgrepl_proc(procno)->pid == pid)
			return Max(first, pg_atomic_read_u64(&shared->processes[procno].applying));
	}
	return first;
}

static mg_member_id
origin_of_draft(int pid)
{
	for (int i = 0; i < MGREPL_AHEAD_MAX; i++)
		if (pg_atomic_read_u32(&mgrepl_shared->ahead[i].pid) == (uint32) pid)
			return mgrepl_shared->ahead[i].rank.origin;
	return 0;
}

/* ---- the subject ---- */

void
mgrepl_conflict_note_write(Oid relid, const char *schema, const char *table)
{
	Written    *entry = written;

	if (written_in != MgProcLxid(MyProc))
		n_written = 0;
	written_in = MgProcLxid(MyProc);
	while (entry < written + n_written && entry->relid != relid)
		entry++;
	if (entry == written + WRITTEN_MAX || MyBEEntry == NULL)
		return;
	if (entry == written + n_written)
	{
		n_written++;
		entry->relid = relid;
		snprintf(entry->name, sizeof(entry->name), "%s.%s", schema, table);
	}
	else if (entry->statement_start == GetCurrentStatementStartTimestamp())
		return;
	entry->statement_start = GetCurrentStatementStartTimestamp();
	snprintf(entry->statement, sizeof(entry->statement), "%.*s",
			 MGREPL_CONFLICT_TEXT_BYTES - 1, MyBEEntry->st_activity_raw);
}

static const Written *
find_written(LocalTransactionId lxid, Oid relid)
{
	for (int i = 0; lxid == written_in && i < n_written; i++)
		if (written[i].relid == relid)
			return &written[i];
	return NULL;
}

void
mgrepl_conflict_describe(MgConflictSubject *subject, Relation rel, TupleTableSlot *row,
						 const AttrNumber *attnums, int n)
{
	char	   *schema = get_namespace_name(RelationGetNamespace(rel));
	char	   *next = subject->values;

	memset(subject, 0, sizeof(*subject));
	subject->relid = RelationGetRelid(rel);
	subject->file = rel->rd_rel->relfilenode;
	if (schema != NULL)
		snprintf(subject->name, sizeof(subject->name), "%s.%s", schema,
				 RelationGetRelationName(rel));
	for (int i = 0; i < n; i++)
	{
		const FormData_pg_attribute *att;
		bool		isnull;
		Datum		value;

		if (attnums[i] <= 0 || n > INDEX_MAX_KEYS)
			return;				/* an expression */
		att = TupleDescAttr(RelationGetDescr(rel), attnums[i] - 1);
		value = slot_getattr(row, attnums[i], &isnull);
		subject->attnums[i] = attnums[i];
		subject->types[i] = att->atttypid;
		subject->offsets[i] = (int16) (next - subject->values);
		if (isnull)
			subject->offsets[i] = MG_CONFLICT_NULL;
		else if ((att->attlen == -1 && VARATT_IS_EXTERNAL(DatumGetPointer(value))) ||
				 datumEstimateSpace(value, false, att->attbyval, att->attlen) >
				 sizeof(subject->values) - subject->offsets[i])
			subject->offsets[i] = MG_CONFLICT_TOO_LONG;
		else
			datumSerialize(value, false, att->attbyval, att->attlen, &next);
	}
	subject->n_columns = n;
}

void
mgrepl_conflict_describe_row(MgConflictSubject *subject, Relation rel, ItemPointerData tid,
							 Oid index)
{
	TupleTableSlot *row = table_slot_create(rel, NULL);
	HeapTuple	tuple;

	list_free(RelationGetIndexList(rel));	/* sets rd_pkindex */
	tuple = SearchSysCache1(INDEXRELID,
							ObjectIdGetDatum(OidIsValid(index) ? index : rel->rd_pkindex));
	if (HeapTupleIsValid(tuple) && table_tuple_fetch_row_version(rel, &tid, SnapshotAny, row))
	{
		const FormData_pg_index *form = (Form_pg_index) GETSTRUCT(tuple);

		mgrepl_conflict_describe(subject, rel, row, form->indkey.values, form->indnkeyatts);
	}
	else
		mgrepl_conflict_describe(subject, rel, NULL, NULL, 0);
	if (HeapTupleIsValid(tuple))
		ReleaseSysCache(tuple);
	ExecDropSingleTupleTableSlot(row);
}

void
mgrepl_conflict_blame(int procno, LocalTransactionId lxid, uint64 seqno, int asker_pid,
					  const MgConflictSubject *subject)
{
	PerProcess *victim = &shared->processes[procno];
	Cause		cause = {.lxid = lxid,.subject = *subject};

	if (seqno > MG_AHEAD_SEQNO)
		return;					/* a timeout, not a conflict */
	if (seqno < MG_AHEAD_SEQNO)
		cause.seqno = seqno_in_group(seqno, asker_pid);
	name_winner(&cause, cause.seqno != 0 ? origin_of(cause.seqno) : origin_of_draft(asker_pid));
	SpinLockAcquire(&victim->mutex);
	if (victim->cause.lxid != lxid || !OidIsValid(victim->cause.subject.relid))
		victim->cause = cause;
	SpinLockRelease(&victim->mutex);
}

/* ---- the log ---- */

static MgConflictCount *
count_of(Oid relid)
{
	MgConflictCount *oldest = shared->tables;

	for (int i = 0; i < shared->n_tables; i++)
	{
		if (shared->tables[i].database == MyDatabaseId && shared->tables[i].relid == relid)
			return &shared->tables[i];
		if (shared->tables[i].last_at < oldest->last_at)
			oldest = &shared->tables[i];
	}
	if (shared->n_tables < MGREPL_CONFLICT_TABLES_MAX)
		oldest = &shared->tables[shared->n_tables++];
	*oldest = (MgConflictCount) {.database = MyDatabaseId,.relid = relid};
	return oldest;
}

static void
record(const Cause *cause, bool at_certification)
{
	const Written *table = find_written(cause->lxid, cause->subject.relid);
	MgConflict	entry = {.at = GetCurrentTimestamp(),.at_certification = at_certification,
	.seqno = cause->seqno,.subject = cause->subject,.pid = MyProcPid,.database = MyDatabaseId};
	MgConflictCount *count;

	strlcpy(entry.winner, cause->winner, sizeof(entry.winner));
	if (MyBEEntry != NULL)
	{
		entry.role = MyBEEntry->st_userid;
		strlcpy(entry.application, MyBEEntry->st_appname, sizeof(entry.application));
		strlcpy(entry.statement, table != NULL ? table->statement : MyBEEntry->st_activity_raw,
				sizeof(entry.statement));
	}

	LWLockAcquire(shared->lock, LW_EXCLUSIVE);
	shared->entries[shared->n_entries++ % MGREPL_CONFLICTS_MAX] = entry;
	count = count_of(entry.subject.relid);
	if (entry.subject.name[0] != '\0')
		strlcpy(count->name, entry.subject.name, sizeof(count->name));
	if (at_certification)
		count->cert_failures++;
	else
		count->bf_aborts++;
	count->last_at = entry.at;
	LWLockRelease(shared->lock);
}

static char *
detail_of(const Cause *cause, const char *start)
{
	StringInfoData text;

	initStringInfo(&text);
	appendStringInfoString(&text, start);
	if (cause->subject.name[0] != '\0')
		appendStringInfo(&text, " on table \"%s\"", cause->subject.name);
	else if (OidIsValid(cause->subject.relid))
		appendStringInfo(&text, " on relation %u", cause->subject.relid);
	appendStringInfoString(&text, " with a transaction");
	if (cause->winner[0] != '\0')
		appendStringInfo(&text, " of node \"%s\"", cause->winner);
	else
		appendStringInfoString(&text, " of another node");
	if (cause->seqno != 0)
		appendStringInfo(&text, " (seqno %llu)", (unsigned long long) cause->seqno);
	appendStringInfoChar(&text, '.');
	return text.data;
}

/* Loads last_abort if a cause was left for this transaction. */
static bool
take_cause(LocalTransactionId lxid)
{
	PerProcess *own = &shared->processes[MgMyProcno()];
	const Written *table;
	bool		found;

	SpinLockAcquire(&own->mutex);
	found = LocalTransactionIdIsValid(lxid) && own->cause.lxid == lxid;
	if (found)
		last_abort = own->cause;
	SpinLockRelease(&own->mutex);

	/* The resolver reads no catalogs, and leaves only the OID. */
	table = found ? find_written(lxid, last_abort.subject.relid) : NULL;
	if (table != NULL)
		strlcpy(last_abort.subject.name, table->name, sizeof(last_abort.subject.name));
	return found;
}

char *
mgrepl_conflict_abort_detail(void)
{
	(void) take_cause(MgProcLxid(MyProc));
	return LocalTransactionIdIsValid(last_abort.lxid) ?
		detail_of(&last_abort, "An applier found a conflict") : NULL;
}

void
mgrepl_conflict_record_abort(LocalTransactionId lxid)
{
	if (take_cause(lxid))
		record(&last_abort, false);
	else
		last_abort.lxid = InvalidLocalTransactionId;
}

char *
mgrepl_conflict_record_failure(uint64 against, const MgConflictSubject *subject)
{
	Cause		cause = {.lxid = MgProcLxid(MyProc),.seqno = against,.subject = *subject};

	name_winner(&cause, origin_of(against));
	record(&cause, true);
	return detail_of(&cause, "Certification found a conflict");
}

int
mgrepl_conflict_list(MgConflict *to)
{
	int			n;

	LWLockAcquire(shared->lock, LW_SHARED);
	n = (int) Min(shared->n_entries, MGREPL_CONFLICTS_MAX);
	for (int i = 0; i < n; i++)
		to[i] = shared->entries[(shared->n_entries - n + i) % MGREPL_CONFLICTS_MAX];
	LWLockRelease(shared->lock);
	return n;
}

static int
compare_counts(const void *a, const void *b)
{
	const MgConflictCount *x = a;
	const MgConflictCount *y = b;
	uint64		of_x = x->cert_failures + x->bf_aborts;
	uint64		of_y = y->cert_failures + y->bf_aborts;

	return (of_x < of_y) - (of_x > of_y);
}

int
mgrepl_conflict_counts(MgConflictCount *to, int max)
{
	static MgConflictCount all[MGREPL_CONFLICT_TABLES_MAX];
	int			n;

	LWLockAcquire(shared->lock, LW_SHARED);
	n = shared->n_tables;
	memcpy(all, shared->tables, n * sizeof(MgConflictCount));
	LWLockRelease(shared->lock);
	qsort(all, n, sizeof(MgConflictCount), compare_counts);
	n = Min(n, max);
	memcpy(to, all, n * sizeof(MgConflictCount));
	return n;
}
