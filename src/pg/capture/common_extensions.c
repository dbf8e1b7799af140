/*
 * pg/capture/common_extensions.c - see common_extensions.h.
 *
 * Event body (MESSAGE): u8 MG_MESSAGE_EXTENSIONS, u8 1 if the others are to report too, u32 member,
 * u32 its restart generation, and a u32 hash of the version for each of names[], or 0 if missing.
 * Release 1.7 omits the last one.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_collation.h"
#include "executor/spi.h"
#include "storage/shmem.h"
#include "utils/pg_locale.h"
#include "utils/snapmgr.h"

#include "core/wire.h"
#include "pg/capture/common_extensions.h"
#include "pg/condition/gate.h"
#include "pg/node/shmem.h"
#include "pg/submit/message.h"
#include "pg/submit/wait.h"
#include "pg/util/clock.h"
#include "pg/util/waits.h"
#include "pg/writeset/message_kinds.h"

#define INTERVAL_MS		1000L	/* at least, between two readings of the files */
#define ANSWERS_MS		2000	/* for how long sessions wait for the first reports */
#define POLL_MS			2

#define DUE_REPORT		0x01
#define DUE_QUESTION	0x02

/* The order is part of the message format: add names at the end. */
static const char *const names[] = {
	"citext", "hstore", "ltree", "pg_trgm", "postgis", "vector", MG_ICU_LIBRARY
};

typedef struct Report
{
	mg_uuid		cluster;
	uint32		member;
	uint32		life;
	uint64		seqno;
	uint32		versions[lengthof(names)];
} Report;

typedef struct Shared
{
	pg_atomic_uint32 due;
	Report		sent;			/* only the notifier uses this; member 0: none yet */

	/* protected by status_lock */
	Report		reports[MG_MEMBERS_MAX];
	Report		compared;		/* this node's own, when it last had those of all members */
	int64		awaited_us;		/* sessions wait for the reports until then; 0: none has asked */
} Shared;

static Shared *shared;

Size
mgrepl_common_extensions_shmem_size(void)
{
	return MAXALIGN(sizeof(Shared));
}

void
mgrepl_common_extensions_shmem_init(void)
{
	bool		found;

	shared = ShmemInitStruct("mgrepl common extensions", sizeof(Shared), &found);
	if (found)
		return;
	memset(shared, 0, sizeof(Shared));
	pg_atomic_init_u32(&shared->due, 0);
}

static int
number_of(const char *name)
{
	for (int i = 0; i < (int) lengthof(names); i++)
		if (strcmp(names[i], name) == 0)
			return i;
	return -1;
}

static void
request(uint32 what)
{
	if ((pg_atomic_fetch_or_u32(&shared->due, what) & what) == 0)
		mgrepl_wake(*(volatile int *) &mgrepl_shared->notices.procno);
}

/* Is its sender still a member, and has not restarted?  Call with status_lock. */
static bool
is_current(const Report *report)
{
	const MgShared *s = mgrepl_shared;

	for (uint32 i = 0; i < s->n_members; i++)
		if (s->members[i].id == report->member)
			return s->members[i].life == report->life && mg_uuid_equal(&s->uuid, &report->cluster);
	return false;
}

typedef struct Comparison
{
	const Report *own;			/* this node's, or NULL; valid while status_lock is held */
	int			n_missing;		/* data members without a report */
	bool		agree;			/* all reports have one version, and there is at least one */
	bool		was_complete;	/* this node has had all reports since it started or joined */
} Comparison;

/* Call with status_lock. */
static Comparison
compare_reports(int number)
{
	Comparison	result = {.agree = true};
	uint32		version = 0;

	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
		result.n_missing += mgrepl_shared->members[i].role == MG_ROLE_DATA;
	for (const Report *r = shared->reports; r < shared->reports + MG_MEMBERS_MAX; r++)
	{
		if (!is_current(r))
			continue;
		if (r->versions[number] == 0 || (version != 0 && r->versions[number] != version))
			result.agree = false;
		version = r->versions[number];
		if (r->member == mgrepl_shared->self_id)
			result.own = r;
		result.n_missing--;
	}
	result.agree &= version != 0;	/* a node outside the cluster has no reports */
	result.was_complete = result.own != NULL &&
		(result.n_missing == 0 || is_current(&shared->compared));
	return result;
}

/* Has the notifier ask for the reports that are missing. */
static Comparison
compare_or_ask(int number)
{
	Comparison	result;

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	result = compare_reports(number);
	LWLockRelease(mgrepl_shared->status_lock);
	if (result.n_missing > 0)
		request(DUE_QUESTION);
	return result;
}

bool
mgrepl_common_extension_is_same(const char *name)
{
	int			number = number_of(name);
	Comparison	result;

	if (number < 0)
		return false;
	result = compare_or_ask(number);
	return result.agree && result.n_missing == 0;
}

/* The deadline is the node's, so that a member that does not answer delays only a few commits. */
static int64
deadline_of_answers(void)
{
	int64		deadline_us;

	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	if (shared->awaited_us == 0)
		shared->awaited_us = mgrepl_deadline(ANSWERS_MS);
	deadline_us = shared->awaited_us;
	LWLockRelease(mgrepl_shared->status_lock);
	return deadline_us;
}

bool
mgrepl_common_icu_may_differ(void)
{
	int			number = number_of(MG_ICU_LIBRARY);
	Comparison	result = compare_or_ask(number);

	while (!result.was_complete && !mgrepl_deadline_passed(deadline_of_answers()))
	{
		mgrepl_sleep(POLL_MS, MG_WAIT_ANSWER);
		LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
		result = compare_reports(number);
		LWLockRelease(mgrepl_shared->status_lock);
	}
	return !result.was_complete || !result.agree;
}

/* Call with status_lock in exclusive mode. */
static void
note_completeness(void)
{
	Comparison	result = compare_reports(number_of(MG_ICU_LIBRARY));

	if (result.own == NULL || result.n_missing > 0)
		return;
	shared->compared = *result.own;
	shared->awaited_us = 0;
}

/* Appliers work in parallel, so an older report can arrive later. */
static void
store(Report *report, uint64 seqno)
{
	Report	   *place = NULL;

	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	report->cluster = mgrepl_shared->uuid;
	report->seqno = seqno;
	for (Report *r = shared->reports; r < shared->reports + MG_MEMBERS_MAX; r++)
		if (r->member == report->member || (place == NULL && !is_current(r)))
			place = r;
	if (place != NULL && (!is_current(place) || place->seqno < seqno))
		*place = *report;
	note_completeness();
	LWLockRelease(mgrepl_shared->status_lock);
}

void
mgrepl_common_extensions_apply(mg_reader *r, uint64 seqno)
{
	bool		asks = mg_read_u8(r) != 0;
	Report		report;

	report.member = mg_read_u32(r);
	report.life = mg_read_u32(r);
	for (size_t i = 0; i < lengthof(names); i++)
		report.versions[i] = mg_reader_left(r) > 0 ? mg_read_u32(r) : 0;
	if (r->bad)
		return;
	store(&report, seqno);
	if (asks)
		request(DUE_REPORT);
}

/* ---- in the notifier ---- */

/* Contrib modules change between major versions of PostgreSQL without a new number of their own. */
static void
read_versions(Report *report)
{
	PushActiveSnapshot(GetTransactionSnapshot());
	if (SPI_connect() != SPI_OK_CONNECT ||
		SPI_execute("SELECT name, default_version FROM pg_catalog.pg_available_extensions()",
					true, 0) != SPI_OK_SELECT)
		elog(ERROR, "could not read the list of available extensions");
	for (uint64 i = 0; i < SPI_processed; i++)
	{
		int			number = number_of(SPI_getvalue(SPI_tuptable->vals[i],
													SPI_tuptable->tupdesc, 1));
		const char *version = SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, 2);

		if (number >= 0 && version != NULL)
			report->versions[number] = mg_crc32c(PG_MAJORVERSION_NUM, version, strlen(version));
	}
	SPI_finish();
	PopActiveSnapshot();
}

static void
read_icu_version(Report *report)
{
#ifdef USE_ICU
	const char *version = get_collation_actual_version(COLLPROVIDER_ICU, "und");

	report->versions[number_of(MG_ICU_LIBRARY)] = mg_crc32c(0, version, strlen(version));
#endif
}

static void
store_own(uint64 seqno)
{
	store(&shared->sent, seqno);
}

static void
send_report(uint32 due)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */
	MgMessage	message = {.type = MG_EVENT_MESSAGE,.at_turn = store_own};
	Report		own = {0};

	read_versions(&own);
	read_icu_version(&own);
	if (due == 0 && memcmp(own.versions, shared->sent.versions, sizeof(own.versions)) == 0)
		return;
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	own.member = mgrepl_shared->self_id;
	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
		if (mgrepl_shared->members[i].self)
			own.life = mgrepl_shared->members[i].life;
	LWLockRelease(mgrepl_shared->status_lock);
	shared->sent = own;

	mg_buf_reset(&body);
	mg_buf_put_u8(&body, MG_MESSAGE_EXTENSIONS);
	mg_buf_put_u8(&body, (due & DUE_QUESTION) != 0);
	mg_buf_put_u32(&body, own.member);
	mg_buf_put_u32(&body, own.life);
	for (size_t i = 0; i < lengthof(names); i++)
		mg_buf_put_u32(&body, own.versions[i]);
	message.body = body.data;
	message.len = (uint32) body.len;
	(void) mgrepl_commit_message(&message);
}

/* Returns false after an error, which is logged if "logs". */
static bool
try_to_report(bool logs)
{
	MemoryContext caller = CurrentMemoryContext;
	volatile bool done = false;

	PG_TRY();
	{
		SetCurrentStatementStartTimestamp();
		StartTransactionCommand();
		send_report(pg_atomic_exchange_u32(&shared->due, 0));
		CommitTransactionCommand();
		done = true;
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(caller);
		if (logs)
			EmitErrorReport();
		FlushErrorState();
		AbortOutOfAnyTransaction();
		request(DUE_REPORT);
	}
	PG_END_TRY();
	MemoryContextSwitchTo(caller);
	return done;
}

long
mgrepl_common_extensions_watch(long pause_ms)
{
	static int64 read_us = 0;
	static bool worked = true;
	bool		is_due = pg_atomic_read_u32(&shared->due) != 0;

	if (!is_due && shared->sent.member == 0)
		return pause_ms;
	if (mgrepl_node_serves() && mgrepl_now_us() - read_us >= INTERVAL_MS * 1000)
	{
		worked = try_to_report(worked);
		read_us = mgrepl_now_us();
	}
	return is_due ? Min(pause_ms, INTERVAL_MS) : pause_ms;
}
