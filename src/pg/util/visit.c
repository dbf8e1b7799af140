/*
 * pg/util/visit.c - see visit.h.
 */
#include "postgres.h"

#include "commands/dbcommands.h"
#include "storage/dsm.h"
#include "storage/ipc.h"

#include "pg/util/start_worker.h"
#include "pg/util/visit.h"

static void
end_worker(int code, Datum worker)
{
	TerminateBackgroundWorker((BackgroundWorkerHandle *) DatumGetPointer(worker));
}

static void
wait_for_worker(BackgroundWorkerHandle *worker)
{
	PG_ENSURE_ERROR_CLEANUP(end_worker, PointerGetDatum(worker));
	{
		(void) WaitForBackgroundWorkerShutdown(worker);
	}
	PG_END_ENSURE_ERROR_CLEANUP(end_worker, PointerGetDatum(worker));
}

void
mgrepl_visit(Oid database, const char *function)
{
	dsm_segment *segment = dsm_create(sizeof(MgVisit), 0);
	MgVisit    *visit = dsm_segment_address(segment);
	BackgroundWorkerHandle *worker;

	*visit = (MgVisit) {.database = database};
	strlcpy(visit->function, function, sizeof(visit->function));
	if (!mgrepl_start_worker("mgrepl visitor", "mgrepl_visitor_main",
							 UInt32GetDatum(dsm_segment_handle(segment)), &worker))
		ereport(ERROR,
				(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
				 errmsg("could not start a background worker for database \"%s\"",
						get_database_name(database)),
				 errhint("Increase max_worker_processes.")));
	wait_for_worker(worker);
	if (!visit->is_done)
		ereport(ERROR,
				(errcode(visit->sqlerrcode != 0 ? visit->sqlerrcode : ERRCODE_CONNECTION_FAILURE),
				 errmsg("in database \"%s\": %s", get_database_name(database),
						visit->sqlerrcode != 0 ? visit->message : "the background worker has failed"),
				 errhint("%s", visit->hint[0] != '\0' ? visit->hint : "See the server log.")));
	dsm_detach(segment);
}
