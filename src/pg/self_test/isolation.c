/*
 * pg/self_test/isolation.c - probes for the patches that isolate a restored server.
 */
#include "postgres.h"

#include "access/xlog_internal.h"
#include "commands/tablespace.h"
#include "pgstat.h"
#include "postmaster/bgworker.h"
#include "storage/proc.h"

#include "pg/isolation/isolation.h"
#include "pg/patch/recovery.h"
#include "pg/self_test/probe.h"
#include "pg/util/waits.h"

/* Neither directory exists, so the replay fails before it changes a file. */
#define ORIGINAL_PLACE	PG_STAT_TMP_DIR "/mgrepl_absent/original"
#define CHOSEN_PLACE	PG_STAT_TMP_DIR "/mgrepl_absent/chosen"

#define DECOY_SLEEP_MS	60000L

/* ---- tablespaces ---- */

static char *
choose_place(Oid tablespace, const char *path)
{
	return pstrdup(CHOSEN_PLACE);
}

/* Replays CREATE TABLESPACE as the startup process does.  Returns the error's message, or "". */
static const char *
replay_creation(const char *path)
{
	size_t		len = offsetof(xl_tblspc_create_rec, ts_path) + strlen(path) + 1;
	xl_tblspc_create_rec *creation = palloc0(len);
	DecodedXLogRecord *record = palloc0(sizeof(DecodedXLogRecord));
	XLogReaderState reader = {.record = record};
	MemoryContext caller = CurrentMemoryContext;
	const char *volatile message = "";

	memcpy(creation->ts_path, path, strlen(path) + 1);
	record->header.xl_rmid = RM_TBLSPC_ID;
	record->header.xl_info = XLOG_TBLSPC_CREATE;
	record->main_data = (char *) creation;
	record->main_data_len = len;
	record->max_block_id = -1;
	PG_TRY();
	{
		GetRmgr(RM_TBLSPC_ID).rm_redo(&reader);
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(caller);
		message = CopyErrorData()->message;
		FlushErrorState();
	}
	PG_END_TRY();
	return message;
}

void
mgrepl_probe_tablespace_redo(void)
{
	mgrepl_recovery_place_tablespaces(choose_place);
	MG_PROBE_EXPECT(strstr(replay_creation(ORIGINAL_PLACE), CHOSEN_PLACE) != NULL,
					"a replayed tablespace did not go to the chosen directory");
}

/* ---- background workers ---- */

/* Without the patch, the postmaster starts this worker long before the self-test. */
void
mgrepl_probe_register_decoy(void)
{
	BackgroundWorker worker = {
		.bgw_name = MG_DECOY_WORKER,
		.bgw_type = MG_DECOY_WORKER,
		.bgw_flags = BGWORKER_SHMEM_ACCESS,
		.bgw_start_time = BgWorkerStart_PostmasterStart,
		.bgw_restart_time = BGW_NEVER_RESTART,
		.bgw_library_name = "mgrepl",
		.bgw_function_name = "mgrepl_probe_decoy_main"
	};

	RegisterBackgroundWorker(&worker);
}

/* It stays until the server stops, so that the probe finds it. */
void
mgrepl_probe_decoy_main(Datum arg)
{
	BackgroundWorkerUnblockSignals();
	for (;;)
		mgrepl_sleep(DECOY_SLEEP_MS, MG_WAIT_MAIN);
}

/* Only the postmaster can exercise this patch, so the probe checks the result of its start. */
void
mgrepl_probe_worker_list(void)
{
	for (uint32 i = 0; i < ProcGlobal->allProcCount; i++)
	{
		pid_t		pid = ProcGlobal->allProcs[i].pid;
		const char *type = pid != 0 ? GetBackgroundWorkerTypeByPid(pid) : NULL;

		MG_PROBE_EXPECT(type == NULL || strcmp(type, MG_DECOY_WORKER) != 0,
						"a background worker that was removed from the list is running");
	}
}
