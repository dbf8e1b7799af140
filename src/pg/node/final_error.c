/*
 * pg/node/final_error.c - see final_error.h.
 *
 * The rollback of a handler's subtransaction must not fail, so it only sets a query cancel.
 * PL/pgSQL checks for interrupts before the handler's first statement, which is outside the block
 * that the handler protects.  The error thus passes each handler in turn, and none of them runs.
 *
 * Other languages run their handler without that check, and can retry forever.  Each of their
 * queries then fails at once, and the session is terminated if that goes on for CATCHING_MAX_US.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "utils/memutils.h"

#include "pg/node/final_error.h"
#include "pg/patch/error_fields.h"
#include "pg/util/clock.h"

#define CATCHING_MAX_US	5000000

typedef enum State
{
	FINAL_NONE = 0,
	FINAL_RAISED,
	FINAL_CAUGHT
} State;

static struct
{
	State		state;
	ErrorData  *error;			/* in TopTransactionContext; NULL for a query cancel */
	SubTransactionId raised_in;
	int64		caught_us;		/* when it was first caught */
	bool		terminates;		/* it has been caught for too long */
	const ErrorData *handled;	/* the last result of mgrepl_catch_error(), if it was final */
}			final;

void
mgrepl_final_error_forget(void)
{
	if (likely(final.state == FINAL_NONE))
		return;
	if (final.state == FINAL_CAUGHT)
		QueryCancelPending = false;
	if (final.error != NULL)
		FreeErrorData(final.error);
	memset(&final, 0, sizeof(final));
}

/* Returns a copy of the error that is being raised. */
static ErrorData *
copy_error_into(MemoryContext context)
{
	MemoryContext caller = MemoryContextSwitchTo(context);
	ErrorData  *error = CopyErrorData();

	MemoryContextSwitchTo(caller);
	return error;
}

/* After a catch, the first error remains, because later ones are only its consequences. */
int
mgrepl_errfinal(void)
{
	if (final.state == FINAL_CAUGHT || !IsTransactionState())
		return 0;
	mgrepl_final_error_forget();
	final.error = copy_error_into(TopTransactionContext);
	final.raised_in = GetCurrentSubTransactionId();
	final.state = FINAL_RAISED;
	return 0;
}

void
mgrepl_final_error_roll_back(bool is_canceled)
{
	if (final.state == FINAL_NONE && !is_canceled)
		return;
	if (final.state == FINAL_NONE)
		final.raised_in = GetCurrentSubTransactionId();
	if (final.state != FINAL_CAUGHT)
		final.caught_us = mgrepl_now_us();
	else if (mgrepl_now_us() - final.caught_us > CATCHING_MAX_US)
		ProcDiePending = final.terminates = true;
	final.state = FINAL_CAUGHT;
	QueryCancelPending = true;
	InterruptPending = true;
}

void
mgrepl_final_error_check(void)
{
	if (likely(final.state != FINAL_CAUGHT))
		return;
	if (final.error != NULL)
		ReThrowError(final.error);
	ereport(ERROR,
			(errcode(ERRCODE_QUERY_CANCELED),
			 errmsg("canceling statement due to a conflict with another node")));
}

void
mgrepl_final_error_on_message(ErrorData *edata)
{
	const ErrorData *error = final.state == FINAL_CAUGHT ? final.error : NULL;

	if (error != NULL && edata->elevel == FATAL && final.terminates)
		mgrepl_error_replace(edata, error->sqlerrcode, error->message,
							 "The connection was terminated because a function kept catching "
							 "this error.", error->hint);
	if (edata->elevel != ERROR)
		return;
	if (error != NULL)
		mgrepl_error_replace(edata, error->sqlerrcode, error->message, error->detail, error->hint);
	mgrepl_final_error_forget();
}

/* ---- mgrepl's own PG_CATCH blocks ---- */

int
mgrepl_final_error_code(void)
{
	if (final.state != FINAL_CAUGHT)
		return geterrcode();
	return final.error != NULL ? final.error->sqlerrcode : ERRCODE_QUERY_CANCELED;
}

/* Returns a copy of the caught error.  PostgreSQL can copy only an error that is being raised. */
static ErrorData *
copy_caught_error(void)
{
	MemoryContext caller = CurrentMemoryContext;
	ErrorData  *volatile error = NULL;

	PG_TRY();
	{
		mgrepl_final_error_check();
	}
	PG_CATCH();
	{
		MemoryContextSwitchTo(caller);
		error = CopyErrorData();
		FlushErrorState();
	}
	PG_END_TRY();
	return error;
}

ErrorData *
mgrepl_catch_error(void)
{
	ErrorData  *error = CopyErrorData();

	FlushErrorState();
	final.handled = NULL;

	/* The subtransactions inside the current one have higher IDs. */
	if (final.state == FINAL_NONE || final.raised_in < GetCurrentSubTransactionId())
		return error;
	if (final.state == FINAL_CAUGHT)
	{
		FreeErrorData(error);
		error = copy_caught_error();
	}
	mgrepl_final_error_forget();
	final.handled = error;
	return error;
}

/* Only an error that is being raised can be made final, so that happens on its way up. */
void
mgrepl_rethrow_as_final(ErrorData *error)
{
	PG_TRY();
	{
		ReThrowError(error);
	}
	PG_CATCH();
	{
		(void) mgrepl_errfinal();
		PG_RE_THROW();
	}
	PG_END_TRY();
	pg_unreachable();
}

void
mgrepl_rethrow(ErrorData *error)
{
	if (error == final.handled)
		mgrepl_rethrow_as_final(error);
	ReThrowError(error);
}
