/*
 * bgworkers/visitor.c - the worker behind pg/util/visit.h.
 */
#include "postgres.h"

#include "storage/ipc.h"

#include "bgworkers/worker.h"
#include "bgworkers/workers.h"
#include "pg/util/visit.h"

void
mgrepl_visitor_main(Datum arg)
{
	Oid			database;

	mgrepl_worker_init(NULL);
	database = mgrepl_visit_attach(DatumGetUInt32(arg));
	if (OidIsValid(database))
	{
		mgrepl_worker_connect_to(database);
		mgrepl_visit_run();
	}
	proc_exit(0);
}
