/*
 * pg/node/debug_point.c - see debug_point.h.
 *
 * How: whoever waits looks again and again.  In its turn a process must not touch its
 * latch, and nobody would know whom to wake.
 */
#include "postgres.h"

#include "pg/node/debug_point.h"

#ifdef USE_ASSERT_CHECKING

#include "fmgr.h"
#include "miscadmin.h"
#include "storage/pmsignal.h"
#include "utils/builtins.h"

#include "pg/node/error.h"
#include "pg/node/shmem.h"

#define LOOK_US		1000

PG_FUNCTION_INFO_V1(mgrepl_debug_stop);
PG_FUNCTION_INFO_V1(mgrepl_debug_go);
PG_FUNCTION_INFO_V1(mgrepl_debug_who);

static const char *const names[MG_POINT_COUNT] = {
	[MG_POINT_SUBMIT] = "submit",
	[MG_POINT_TURN] = "turn",
	[MG_POINT_COMMITTED] = "committed",
	[MG_POINT_DRAFT] = "draft",
	[MG_POINT_APPLIED] = "applied",
	[MG_POINT_APPLIER_TURN] = "applier turn",
	[MG_POINT_APPLIER_COMMITTED] = "applier committed",
};

void
mgrepl_debug_point(MgDebugPoint point)
{
	MgDebugStop *at = &mgrepl_shared->debug[point];

	if (pg_atomic_read_u32(&at->stops) == 0)
		return;
	pg_atomic_write_u32(&at->pid, MyProcPid);
	while (pg_atomic_read_u32(&at->stops) != 0 && PostmasterIsAlive())
		pg_usleep(LOOK_US);
	pg_atomic_write_u32(&at->pid, 0);
}

static MgDebugStop *
point_arg(FunctionCallInfo fcinfo)
{
	char	   *name = text_to_cstring(PG_GETARG_TEXT_PP(0));

	mgrepl_require_loaded();
	for (int i = 0; i < MG_POINT_COUNT; i++)
		if (strcmp(name, names[i]) == 0)
			return &mgrepl_shared->debug[i];
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("debug point \"%s\" does not exist", name),
			 errhint("The debug points are listed in src/pg/node/debug_point.h.")));
}

Datum
mgrepl_debug_stop(PG_FUNCTION_ARGS)
{
	pg_atomic_write_u32(&point_arg(fcinfo)->stops, 1);
	PG_RETURN_VOID();
}

Datum
mgrepl_debug_go(PG_FUNCTION_ARGS)
{
	pg_atomic_write_u32(&point_arg(fcinfo)->stops, 0);
	PG_RETURN_VOID();
}

Datum
mgrepl_debug_who(PG_FUNCTION_ARGS)
{
	uint32		pid = pg_atomic_read_u32(&point_arg(fcinfo)->pid);

	if (pid == 0)
		PG_RETURN_NULL();
	PG_RETURN_INT32((int32) pid);
}

#endif							/* USE_ASSERT_CHECKING */
