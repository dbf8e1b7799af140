/*
 * pg/admin/voters.c - the SQL functions for members that keep their votes (core/voters.h).
 *
 * They read what the provider has published, and have no callers in C.
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "utils/builtins.h"
#include "utils/tuplestore.h"

#include "host/os/clock.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"

#define POLL_MS		20

PG_FUNCTION_INFO_V1(mgrepl_absent_rows);
PG_FUNCTION_INFO_V1(mgrepl_remove_vote);

static void
copy_voters(MgVoters *copy)
{
	LWLockAcquire(mgrepl_shared->status_lock, LW_SHARED);
	*copy = mgrepl_shared->voters;
	LWLockRelease(mgrepl_shared->status_lock);
}

Datum
mgrepl_absent_rows(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	MgVoters   *voters = palloc(sizeof(MgVoters));

	mgrepl_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	copy_voters(voters);
	for (const mg_member *m = voters->absent; m < voters->absent + voters->n_absent; m++)
	{
		Datum		values[] = {
			CStringGetTextDatum(m->name),
			CStringGetTextDatum(m->address),
			CStringGetTextDatum(m->role == MG_ROLE_ARBITRATOR ? "arbitrator" : "data"),
			Int32GetDatum((int32) m->weight)
		};
		bool		nulls[lengthof(values)] = {0};

		tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
	}
	return (Datum) 0;
}

/* Names the member to the provider.  Returns false if it is no longer absent. */
static bool
request_removal(const char *name)
{
	MgVoters   *voters = &mgrepl_shared->voters;
	bool		is_absent = false;

	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	for (uint32 i = 0; i < voters->n_absent; i++)
		is_absent = is_absent || strcmp(voters->absent[i].name, name) == 0;
	if (is_absent)
		strlcpy(voters->expel, name, sizeof(voters->expel));
	LWLockRelease(mgrepl_shared->status_lock);
	return is_absent;
}

/* Another session's request can be withdrawn too, but that session repeats it. */
static void
withdraw_request(int code, Datum arg)
{
	LWLockAcquire(mgrepl_shared->status_lock, LW_EXCLUSIVE);
	mgrepl_shared->voters.expel[0] = '\0';
	LWLockRelease(mgrepl_shared->status_lock);
}

static void
wait_for_removal(const char *name)
{
	int64		until = mg_clock_monotonic_us() + mgrepl_inactive_timeout_ms * INT64CONST(2000);

	while (request_removal(name) || !mgrepl_node_takes_work())
	{
		if (mg_clock_monotonic_us() >= until)
			ereport(ERROR,
					(errcode(ERRCODE_CANNOT_CONNECT_NOW),
					 errmsg("could not remove the vote of \"%s\"", name),
					 errdetail("That requires a majority of the votes."),
					 errhint("Repeat the command on a node that is SYNCED.")));
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, POLL_MS,
						 MgWaitEvent(PROVIDER));
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
	}
}

/* Removes the vote of an absent member, and returns when that is in force on this node. */
Datum
mgrepl_remove_vote(PG_FUNCTION_ARGS)
{
	char	   *name = text_to_cstring(PG_GETARG_TEXT_PP(0));

	mgrepl_require_loaded();
	if (!request_removal(name))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("no absent voter is named \"%s\"", name),
				 errhint("List the voters with SELECT * FROM mgrepl.voters.")));
	PG_ENSURE_ERROR_CLEANUP(withdraw_request, 0);
	{
		wait_for_removal(name);
	}
	PG_END_ENSURE_ERROR_CLEANUP(withdraw_request, 0);
	withdraw_request(0, 0);
	PG_RETURN_VOID();
}
