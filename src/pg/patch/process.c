/*
 * pg/patch/process.c - see process.h.
 */
#include "postgres.h"

#include <signal.h>

#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "tcop/tcopprot.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "pg/patch/process.h"
#include "pg/util/compat.h"
#include "pg/util/waits.h"

#define FORCE_AFTER_MS	500

static bool (*cancel_filters[MG_CANCEL_FILTERS_MAX]) (void);
static volatile sig_atomic_t n_cancel_filters = 0;

const PQcommMethods *
mgrepl_process_divert_output(const PQcommMethods *methods)
{
	const PQcommMethods *previous = PqCommMethods;

	PqCommMethods = methods;
	return previous;
}

void
mgrepl_process_restore_output(const PQcommMethods *previous)
{
	PqCommMethods = previous;
}

static void
handle_cancel(SIGNAL_ARGS)
{
	for (int i = 0; i < n_cancel_filters; i++)
		if (cancel_filters[i] ())
			return;
	StatementCancelHandler(postgres_signal_arg);
}

void
mgrepl_process_filter_cancel(bool (*ignore) (void))
{
	if (n_cancel_filters == MG_CANCEL_FILTERS_MAX)
		elog(ERROR, "mgrepl: too many cancel filters");
	cancel_filters[n_cancel_filters] = ignore;
	n_cancel_filters++;
	pqsignal(SIGINT, handle_cancel);
}

void
mgrepl_process_init_inert_latch(Latch *latch)
{
	InitSharedLatch(latch);
	latch->is_set = true;
}

bool
mgrepl_process_has_wal_writer_latch(void)
{
	Latch	  **known = MgWalWriterLatch();

	return known != NULL;
}

Latch *
mgrepl_process_take_wal_writer_latch(Latch *inert)
{
	Latch	  **known = MgWalWriterLatch();
	Latch	   *latch = known != NULL ? *known : NULL;

	if (latch == NULL || latch == inert)
		return NULL;
	*known = inert;
	return latch;
}

void
mgrepl_process_restore_wal_writer_latch(Latch *latch)
{
	Latch	  **known = MgWalWriterLatch();

	if (known != NULL)
		*known = latch;
}

/*
 * An index calls its support functions with a buffer locked, which holds off interrupts.  An error
 * is safe there, since the function could raise one itself.  Critical sections are left alone, and
 * so are waits for I/O or a lightweight lock, which contain no check for interrupts.
 */
void
mgrepl_process_force_termination(void)
{
	static TimestampTz pending_since = 0;
	uint32		waits = mgrepl_wait_class(MyProc);

	if (!ProcDiePending || proc_exit_inprogress || CritSectionCount > 0)
		return;
	if (pending_since == 0)
		pending_since = GetCurrentTimestamp();
	if (waits != PG_WAIT_IO && waits != PG_WAIT_LWLOCK &&
		TimestampDifferenceExceeds(pending_since, GetCurrentTimestamp(), FORCE_AFTER_MS))
		InterruptHoldoffCount = 1;	/* the SIGALRM handler itself holds one */
}
