/*
 * pg/ddl/concurrent/errand.c - see errand.h.
 *
 * Content of the question: text schema, text name; behind that, if an index is to be built,
 * the surroundings of the statement (statement.h): its functions find there what they find
 * here.  The answer is the SQLSTATE of what has failed, or "".  Who has made way for a
 * statement does not answer, and is asked again.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_index.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"

#include "core/buf.h"
#include "pg/conflict/local_waits.h"
#include "pg/ddl/concurrent/errand.h"
#include "pg/node/shmem.h"
#include "pg/submit/ask.h"
#include "pg/util/waits.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/statement.h"

/* A member that has not answered is asked again: it may have been started anew. */
#define ASK_AGAIN_MS	10000
#define LOOK_MIN_MS		5L
#define LOOK_MAX_MS		200L

static mg_buf question;
static uint64 open_number = 0;	/* of the question, until all have answered */
static TimestampTz asked_at;
static char about[NAMEDATALEN];

void
mgrepl_errand_ask(MgQuestionKind kind, const char *schema, const char *name)
{
	uint64		number = mgrepl_ask_begin(&question, kind);

	mg_buf_put_text(&question, schema);
	mg_buf_put_text(&question, name);
	if (kind == MG_QUESTION_BUILD)
		(void) mgrepl_ddl_encode(&question, "");
	if (question.len > MGREPL_QUESTION_BYTES)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("session settings are too large to replicate with a CONCURRENTLY command"),
				 errhint("Use RESET on custom settings (those with a dot in their names), and retry the statement.")));
	strlcpy(about, name, sizeof(about));
	open_number = number;
	mgrepl_ask_say(&question);
	asked_at = GetCurrentTimestamp();
}

void
mgrepl_errand_forget(void)
{
	if (open_number != 0)
		mgrepl_ask_over(open_number);
	open_number = 0;
}

static void
raise_failed(const MgObjection *no)
{
	ereport(ERROR,
			(errcode(MAKE_SQLSTATE(no->what[0], no->what[1], no->what[2], no->what[3], no->what[4])),
			 errmsg("node \"%s\" could not complete its step of the command on \"%s\"", no->member, about),
			 errdetail("The server log of that node contains the error, with SQLSTATE %s.", no->what)));
}

void
mgrepl_errand_wait(void)
{
	long		pause = LOOK_MIN_MS;
	MgObjection no = {0};
	TimestampTz start = GetCurrentTimestamp();

	while (mgrepl_ask_silent(&question, &no) > 0 && no.what[0] == '\0')
	{
		if (GetCurrentTimestamp() < asked_at || TimestampDifferenceExceeds(asked_at, GetCurrentTimestamp(), ASK_AGAIN_MS))
		{
			mgrepl_ask_say(&question);
			asked_at = GetCurrentTimestamp();
		}
		mgrepl_sleep(pause, MG_WAIT_ANSWER);
		mgrepl_local_waits_for_ddl(start);
		pause = Min(pause + 1, LOOK_MAX_MS);
	}
	if (no.what[0] != '\0')
		raise_failed(&no);
	open_number = 0;
}

/* The transactions that have last changed the table's invalid indexes.  A list has no kind for them in all versions. */
static List *
changes_of_invalid(Oid relid)
{
	Relation	catalog = table_open(IndexRelationId, AccessShareLock);
	List	   *changes = NIL;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&key, Anum_pg_index_indrelid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(relid));
	scan = systable_beginscan(catalog, IndexIndrelidIndexId, true, NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		if (!((Form_pg_index) GETSTRUCT(tuple))->indisvalid)
			changes = lappend_oid(changes, (Oid) HeapTupleHeaderGetRawXmin(tuple->t_data));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	InvalidateCatalogSnapshot();	/* another CONCURRENTLY would wait for it */
	return changes;
}

static void
note_waited(List *changes)
{
	MgInquiry  *inquiry = &mgrepl_shared->inquiry;
	ListCell   *lc;

	foreach(lc, changes)
	{
		SpinLockAcquire(&inquiry->mutex);
		inquiry->waited[inquiry->n_waited++ % MGREPL_WAITED_MAX] = (TransactionId) lfirst_oid(lc);
		SpinLockRelease(&inquiry->mutex);
	}
}

bool
mgrepl_errand_has_waited(TransactionId behind)
{
	MgInquiry  *inquiry = &mgrepl_shared->inquiry;
	bool		has = false;

	SpinLockAcquire(&inquiry->mutex);
	for (int i = 0; i < MGREPL_WAITED_MAX; i++)
		has |= inquiry->waited[i] == behind;
	SpinLockRelease(&inquiry->mutex);
	return has;
}

bool
mgrepl_errand_finds_no_users(Oid relid)
{
	List	   *changes = changes_of_invalid(relid);
	LOCKTAG		tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	if (VirtualTransactionIdIsValid(*GetLockConflicts(&tag, AccessExclusiveLock, NULL)))
		return false;
	note_waited(changes);
	return true;
}

void
mgrepl_errand_wait_here(Oid relid)
{
	List	   *changes = changes_of_invalid(relid);
	LOCKTAG		tag;

	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	WaitForLockers(tag, AccessExclusiveLock, false);
	note_waited(changes);
}

void
mgrepl_errand_wait_for_users(Oid relid)
{
	char	   *name = get_rel_name(relid);

	if (name == NULL)
		return;
	mgrepl_errand_ask(MG_QUESTION_WAIT, get_namespace_name(get_rel_namespace(relid)), name);
	mgrepl_ddl_next_transaction();
	mgrepl_errand_wait_here(relid);
	mgrepl_errand_wait();
	mgrepl_ddl_next_transaction();
}
