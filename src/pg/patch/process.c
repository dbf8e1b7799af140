/*
 * pg/patch/process.c - see process.h.
 */
#include "postgres.h"

#include <signal.h>

#include "access/parallel.h"
#include "access/xact.h"
#include "miscadmin.h"
#include "postmaster/bgworker_internals.h"
#include "storage/ipc.h"
#include "storage/proc.h"
#include "tcop/tcopprot.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "pg/patch/patches.h"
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

	if (!mgrepl_patch_is_disabled(MG_PATCH_CLIENT_OUTPUT))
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
	StatementCancelHandler(MG_SIGNAL_ARGUMENTS);
}

void
mgrepl_process_filter_cancel(bool (*ignore) (void))
{
	if (n_cancel_filters == MG_CANCEL_FILTERS_MAX)
		elog(ERROR, "mgrepl: too many cancel filters");
	cancel_filters[n_cancel_filters] = ignore;
	n_cancel_filters++;
	if (!mgrepl_patch_is_disabled(MG_PATCH_CANCEL_SIGNAL))
		pqsignal(SIGINT, handle_cancel);
}

void
mgrepl_process_set_timestamps(TimestampTz transaction_start, TimestampTz statement_start)
{
	int			number = ParallelWorkerNumber;

	/* The only function for this asserts that it runs in a parallel worker. */
	ParallelWorkerNumber = 0;
	if (!mgrepl_patch_is_disabled(MG_PATCH_SESSION_STATE))
		SetParallelStartTimestamps(transaction_start, statement_start);
	ParallelWorkerNumber = number;
}

void
mgrepl_process_release_interrupts(void)
{
	if (!mgrepl_patch_is_disabled(MG_PATCH_HELD_INTERRUPTS))
		InterruptHoldoffCount = 1;	/* the SIGALRM handler itself holds one */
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
		mgrepl_process_release_interrupts();
}

/* The list is singly linked before PostgreSQL 18, and circular since.  This loop reads both. */
bool
mgrepl_process_select_workers(bool (*may_run) (const BackgroundWorker *worker))
{
	void	   *node = BackgroundWorkerList.head.next;
	bool		has_own = false;

	while (node != NULL && node != &BackgroundWorkerList.head)
	{
		RegisteredBgWorker *entry =
			(RegisteredBgWorker *) ((char *) node - offsetof(RegisteredBgWorker, rw_lnode));

		has_own |= strcmp(entry->rw_worker.bgw_library_name, "mgrepl") == 0;
		if (!may_run(&entry->rw_worker) && !mgrepl_patch_is_disabled(MG_PATCH_WORKER_LIST))
			entry->rw_terminate = true;
		node = entry->rw_lnode.next;
	}
	return has_own;
}
