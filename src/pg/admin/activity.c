/*
 * pg/admin/activity.c - the rows of mgrepl.activity: which processes of this node are on
 * their way through the order of commits, how far they are, and what they wait for.
 *
 * Read without a lock that a committer needs for longer than a few loads, so a row
 * may be a moment older than the next one.
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"
#include "lib/stringinfo.h"
#include "storage/lwlock.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

#include "core/wire.h"
#include "pg/node/error.h"
#include "pg/node/order.h"
#include "pg/node/shmem.h"
#include "pg/node/slot.h"
#include "pg/util/clock.h"
#include "pg/util/recode.h"

PG_FUNCTION_INFO_V1(mgrepl_activity_rows);

typedef struct Activity
{
	int			pid;
	Oid			database;
	const char *kind;
	const char *stage;
	uint64		seqno;			/* 0: it has none yet */
	int64		since_us;		/* monotonic clock; 0: not known */
	char	   *waits_for;		/* NULL: nothing */
} Activity;

static void
put_activity(ReturnSetInfo *rsinfo, const Activity *a)
{
	const char *database = mgrepl_recode_database_name(a->database);
	Datum		values[7];
	bool		nulls[7] = {false, false, false, a->seqno == 0, a->since_us == 0, a->waits_for == NULL, database == NULL};

	values[0] = Int32GetDatum(a->pid);
	values[1] = CStringGetTextDatum(a->kind);
	values[2] = CStringGetTextDatum(a->stage);
	values[3] = Int64GetDatum((int64) a->seqno);
	values[4] = TimestampTzGetDatum(GetCurrentTimestamp() - (mgrepl_now_us() - a->since_us));
	values[5] = a->waits_for ? CStringGetTextDatum(a->waits_for) : (Datum) 0;
	values[6] = database ? CStringGetTextDatum(database) : (Datum) 0;
	tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
}

static char *
leader_and_majority(void)
{
	const char *leader = "";

	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
		if (mgrepl_shared->members[i].leader)
			leader = pstrdup(mgrepl_shared->members[i].name);
	LWLockRelease(mgrepl_shared->status_lock);
	return leader[0] ? psprintf("a majority, led by %s", leader) : pstrdup("a leader");
}

/* Who has not confirmed what a COMMIT asks for beyond the cluster's own promise. */
static char *
unconfirmed(MgReached what, uint64 seqno)
{
	StringInfoData names;

	initStringInfo(&names);
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	for (uint32 i = 0; i < mgrepl_shared->n_members; i++)
	{
		const MgMemberInfo *m = &mgrepl_shared->members[i];
		bool		asked = what == MG_REACHED_FLUSHED_HERE ? m->self : m->role != MG_ROLE_ARBITRATOR;

		if (asked && (what == MG_REACHED_APPLIED_EVERYWHERE ? m->committed : m->flushed) < seqno)
			appendStringInfo(&names, "%s%s", names.len > 0 ? ", " : "", m->name);
	}
	LWLockRelease(mgrepl_shared->status_lock);
	return psprintf("the %s of %s", what == MG_REACHED_APPLIED_EVERYWHERE ? "commit" : "disk", names.len > 0 ? names.data : "a member");
}

/* NULL: it is `seqno` itself that is to be committed next. */
static char *
those_before(uint64 seqno)
{
	uint64		next;
	char		who[MG_REASON_BYTES_MAX];

	if (!mgrepl_order_next(&next, who, sizeof(who)) || next >= seqno)
		return NULL;
	return psprintf("seqno " UINT64_FORMAT ": %s", next, who);
}

/* False: this process has nothing under way. */
static bool
session_activity(uint32 i, Activity *a)
{
	MgSlot	   *slot = mgrepl_slot(i);
	mg_trx_state state = mgrepl_slot_state(slot);
	uint64		behind = pg_atomic_read_u64(&slot->waits_reserved);
	uint64		until = pg_atomic_read_u64(mgrepl_waits_until(i));

	*a = (Activity) {.pid = mgrepl_proc((int) i)->pid,.database = mgrepl_proc((int) i)->databaseId,.kind = "session"};
	if (a->pid == 0)
		return false;
	if (behind != 0)
	{
		a->stage = "before writing";
		a->waits_for = psprintf("another node that has reserved the same object at seqno " UINT64_FORMAT, behind);
	}
	else if (until != 0 && slot->waits_for != MG_REACHED_COMMITTED_HERE &&
			 slot->waits_for != MG_REACHED_TICKET)
	{
		a->stage = "committed, to be confirmed";
		a->seqno = until;
		a->since_us = slot->verdict_us;
		a->waits_for = unconfirmed((MgReached) slot->waits_for, until);
	}
	else if (state == MG_TRX_SUBMITTED || state == MG_TRX_SENT)
	{
		a->stage = "being ordered";
		a->since_us = slot->submitted_us;
		a->waits_for = state == MG_TRX_SUBMITTED ? pstrdup("the provider") : leader_and_majority();
	}
	else if (state == MG_TRX_PASSED || state == MG_TRX_TURN)
	{
		a->seqno = slot->seqno;
		a->since_us = slot->verdict_us;
		a->waits_for = state == MG_TRX_PASSED ? those_before(slot->seqno) : NULL;
		a->stage = a->waits_for ? "waiting for its turn" : "committing";
	}
	else if (state == MG_TRX_REPLAY)
	{
		a->stage = "committed by an applier";
		a->seqno = slot->seqno;
		a->since_us = slot->verdict_us;
		a->waits_for = those_before(slot->seqno + 1);
	}
	else
		return false;
	return true;
}

static bool
applier_activity(int i, Activity *a)
{
	MgMonitor  *m = &mgrepl_shared->monitor;
	mg_monitor_worker worker;
	int			pid;

	SpinLockAcquire(&m->mutex);
	worker = m->ring.workers[i];
	pid = m->appliers[i].pid;
	SpinLockRelease(&m->mutex);

	*a = (Activity) {.pid = pid,.kind = "applier",.stage = "applying",.seqno = worker.busy};
	if (pid == 0 || worker.busy == 0)
		return false;
	a->database = mgrepl_proc(worker.id)->databaseId;
	if (mgrepl_proc(worker.id)->waitStatus == PROC_WAIT_STATUS_WAITING)
		a->waits_for = psprintf("a lock: see pg_blocking_pids(%d)", pid);
	else if (worker.waits_for != 0)
		a->waits_for = those_before(worker.waits_for + 1);
	return true;
}

Datum
mgrepl_activity_rows(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	Activity	a;

	mgrepl_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	for (uint32 i = 0; i < mgrepl_shared->n_slots; i++)
		if (session_activity(i, &a))
			put_activity(rsinfo, &a);
	for (int i = 0; i < MGREPL_APPLIERS_MAX; i++)
		if (applier_activity(i, &a))
			put_activity(rsinfo, &a);
	return (Datum) 0;
}
