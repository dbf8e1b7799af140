/*
 * pg/util/start_worker.c - see start_worker.h.
 */
#include "postgres.h"

#include "miscadmin.h"

#include "pg/util/start_worker.h"

#define TYPE_PREFIX	"mgrepl "

bool
mgrepl_start_worker(const char *type, const char *function, Datum arg,
					BackgroundWorkerHandle **handle)
{
	BackgroundWorker worker = {
		.bgw_flags = BGWORKER_SHMEM_ACCESS | BGWORKER_BACKEND_DATABASE_CONNECTION,
		.bgw_start_time = BgWorkerStart_RecoveryFinished,
		.bgw_restart_time = BGW_NEVER_RESTART,
		.bgw_library_name = "mgrepl",
		.bgw_main_arg = arg,
		.bgw_notify_pid = handle != NULL ? MyProcPid : 0
	};

	strlcpy(worker.bgw_name, type, sizeof(worker.bgw_name));
	strlcpy(worker.bgw_type, type, sizeof(worker.bgw_type));
	strlcpy(worker.bgw_function_name, function, sizeof(worker.bgw_function_name));
	return RegisterDynamicBackgroundWorker(&worker, handle);
}

bool
mgrepl_is_own_worker(int pid)
{
	const char *type = GetBackgroundWorkerTypeByPid(pid);

	return type != NULL && strncmp(type, TYPE_PREFIX, strlen(TYPE_PREFIX)) == 0;
}
