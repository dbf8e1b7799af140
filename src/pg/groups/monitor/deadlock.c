/*
 * pg/groups/monitor/deadlock.c - see deadlock.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

#include "pg/groups/monitor/deadlock.h"
#include "pg/node/error.h"
#include "pg/patch/error_fields.h"
#include "pg/util/compat.h"

PG_FUNCTION_INFO_V1(mgrepl_cancel_deadlocked);

/* By proc number, when the backend was last chosen [atomic] */
static pg_atomic_uint64 *chosen_at = NULL;

Size
mgrepl_deadlock_shmem_size(void)
{
	return mul_size(MaxBackends, sizeof(*chosen_at));
}

void
mgrepl_deadlock_shmem_init(void)
{
	bool		found;

	chosen_at = ShmemInitStruct("mgrepl deadlock victims", mgrepl_deadlock_shmem_size(), &found);
	for (int i = 0; i < MaxBackends && !found; i++)
		pg_atomic_init_u64(&chosen_at[i], 0);
}

/* cancel_deadlocked(pid integer) returns boolean */
Datum
mgrepl_cancel_deadlocked(PG_FUNCTION_ARGS)
{
	PGPROC	   *victim = BackendPidGetProc(PG_GETARG_INT32(0));

	mgrepl_require_loaded();
	if (victim == NULL || victim->roleId != GetUserId())
		PG_RETURN_BOOL(false);
	pg_atomic_write_u64(&chosen_at[victim - ProcGlobal->allProcs], GetCurrentTimestamp());
	return pg_cancel_backend(fcinfo);
}

void
mgrepl_deadlock_on_message(ErrorData *error)
{
	if (error->sqlerrcode != ERRCODE_QUERY_CANCELED || MyBackendType != B_BACKEND ||
		error->elevel != ERROR || chosen_at == NULL || MyProc == NULL ||
		(TimestampTz) pg_atomic_exchange_u64(&chosen_at[MgMyProcno()], 0) <
		GetCurrentStatementStartTimestamp())
		return;
	mgrepl_error_replace(error, ERRCODE_T_R_DEADLOCK_DETECTED, "deadlock detected",
						 "Transactions wait for each other in different clusters.", NULL);
}
