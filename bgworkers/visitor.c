/*
 * bgworkers/visitor.c - the worker behind pg/util/visit.h.
 */
#include "postgres.h"

#include "fmgr.h"
#include "storage/dsm.h"
#include "storage/ipc.h"
#include "utils/memutils.h"

#include "bgworkers/worker.h"
#include "bgworkers/workers.h"
#include "pg/util/visit.h"

/* The caller's database can have another encoding. */
static void
copy_ascii(char to[MG_VISIT_TEXT_BYTES], const char *text)
{
	strlcpy(to, text != NULL ? text : "", MG_VISIT_TEXT_BYTES);
	for (; *to != '\0'; to++)
		if (IS_HIGHBIT_SET(*to))
			*to = '?';
}

static void
run(MgVisit *visit)
{
	MgVisitor	function = (MgVisitor) load_external_function("mgrepl", visit->function, true, NULL);

	PG_TRY();
	{
		function();
	}
	PG_CATCH();
	{
		const ErrorData *error;

		MemoryContextSwitchTo(TopMemoryContext);
		error = CopyErrorData();
		copy_ascii(visit->message, error->message);
		copy_ascii(visit->hint, error->hint);
		visit->sqlerrcode = error->sqlerrcode;
		PG_RE_THROW();
	}
	PG_END_TRY();
	visit->is_done = true;
}

void
mgrepl_visitor_main(Datum arg)
{
	dsm_segment *segment;

	mgrepl_worker_init(NULL);
	segment = dsm_attach(DatumGetUInt32(arg));
	if (segment == NULL)
		proc_exit(0);			/* the caller has gone */
	mgrepl_worker_connect_to(((const MgVisit *) dsm_segment_address(segment))->database);
	run(dsm_segment_address(segment));
	proc_exit(0);
}
