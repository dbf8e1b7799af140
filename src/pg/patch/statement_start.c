/*
 * pg/patch/statement_start.c - see statement_start.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "pg/patch/patches.h"
#include "pg/patch/statement_start.h"
#include "pg/util/compat.h"

/* The size of ActiveSnapshotElt, which is private to snapmgr.c */
#define STACK_ELEMENT_BYTES	(3 * sizeof(void *))

static void (*on_start) (void) = NULL;

static const MemoryContextMethods *standard = NULL;
static MemoryContextMethods top_methods;
static MemoryContextMethods transaction_methods;

static int	holds = 0;
static TimestampTz held_message = 0;	/* "holds" belongs to the message with this timestamp */

void
mgrepl_statement_start_hold(void)
{
	if (held_message != GetCurrentStatementStartTimestamp())
		holds = 0;
	held_message = GetCurrentStatementStartTimestamp();
	holds++;
}

void
mgrepl_statement_start_resume(void)
{
	if (holds > 0)
		holds--;
}

static bool
is_statement_start(void)
{
	return ActivePortal == NULL && !ActiveSnapshotSet() && FirstSnapshotSet &&
		debug_query_string != NULL && IsTransactionState() && !proc_exit_inprogress &&
		InterruptHoldoffCount == 0 && QueryCancelHoldoffCount == 0 && CritSectionCount == 0 &&
		(holds == 0 || held_message != GetCurrentStatementStartTimestamp());
}

static void *
allocate_in_transaction(MG_ALLOC_PARAMETERS)
{
	if (size == STACK_ELEMENT_BYTES && is_statement_start())
	{
		mgrepl_statement_start_hold();
		on_start();
		mgrepl_statement_start_resume();
	}
	return standard->alloc(MG_ALLOC_ARGUMENTS);
}

static void
watch_transaction(void)
{
	if (TopTransactionContext != NULL && TopTransactionContext->methods == standard)
		TopTransactionContext->methods = &transaction_methods;
}

static void *
allocate_at_top(MG_ALLOC_PARAMETERS)
{
	watch_transaction();
	return standard->alloc(MG_ALLOC_ARGUMENTS);
}

void
mgrepl_statement_start_watch(void (*callback) (void))
{
	if (on_start != NULL)
		return;
	on_start = callback;
	if (mgrepl_patch_is_disabled(MG_PATCH_STATEMENT_START))
		return;
	standard = TopMemoryContext->methods;
	top_methods = transaction_methods = *standard;
	top_methods.alloc = allocate_at_top;
	transaction_methods.alloc = allocate_in_transaction;
	TopMemoryContext->methods = &top_methods;
	watch_transaction();
}
