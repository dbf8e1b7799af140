/*
 * pg/ddl/brief.c - a try of a statement that waits only briefly for locks.
 *
 * The session has not asked for that timeout, and the statement may call functions of users.  One that
 * catches the error would go on with a result which it never has on one server.  So the error is
 * made final (pg/node/final_error.h).  The same holds for a deadlock that may be over the
 * statement's keys only.
 */
#include "postgres.h"

#include "storage/proc.h"
#include "utils/builtins.h"
#include "utils/guc.h"

#include "pg/ddl/brief.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/node/shmem.h"
#include "pg/patch/error_texts.h"
#include "pg/submit/reservation.h"
#include "pg/util/run_as.h"

/* Longest wait for a lock while keys are reserved. */
#define LOCK_WAIT_MS	300

/*
 * A session that waits for this one looks for a deadlock once, and may find it between two tries.
 * So one try in so many is long enough for this session to look.
 */
#define TRIES_PER_LOOK	8
#define FIRST_LOOK		3
#define LOOK_MAX_MS		3000

/* Readers that always overlap leave no gap.  Then the wait grows fourfold, so many times: it stays below mgrepl.ddl_idle_timeout's default. */
#define CROWDED_MAX		2

int
mgrepl_ddl_lock_wait_ms(int tries, int crowded, bool has_found_circle)
{
	int			look_ms = tries % TRIES_PER_LOOK == FIRST_LOOK || has_found_circle ? Min(DeadlockTimeout, LOOK_MAX_MS) : 0;

	return Max(LOCK_WAIT_MS + look_ms, LOCK_WAIT_MS << 2 * Min(crowded, CROWDED_MAX));
}

typedef struct Brief
{
	void		(*what) (void *arg);
	void	   *arg;
	int			ms;
	bool		shortens;
	bool		hides_deadlock;
	MemoryContext context;
} Brief;

static void
hide_error(void *arg)
{
	Brief	   *brief = arg;
	int			code = geterrcode();
	MemoryContext caller;
	ErrorData  *error;

	/* A function may have set a lock_timeout of its own. */
	if (!(code == ERRCODE_LOCK_NOT_AVAILABLE && brief->shortens && LockTimeout == brief->ms) &&
		!(code == ERRCODE_T_R_DEADLOCK_DETECTED && brief->hides_deadlock))
		return;
	caller = MemoryContextSwitchTo(brief->context);
	error = CopyErrorData();
	MemoryContextSwitchTo(caller);
	if (mgrepl_error_is_lock_wait(error))
		(void) mgrepl_errfinal();
	FreeErrorData(error);
}

static void
set_timeout(int ms, void (*set) (const char *name, const char *value))
{
	char		value[16];

	pg_ltoa(ms, value);
	set("lock_timeout", value);
}

/* As under a function's SET clause, so that PostgreSQL never takes the short timeout for the value to go back to. */
static void
run_shortened(Brief *brief)
{
	int			before = LockTimeout;
	int			left;

	MG_RUN_WITH_SETTINGS(0);
	{
		set_timeout(brief->ms, mgrepl_run_set);
		brief->what(brief->arg);
		left = LockTimeout;
	}
	MG_END_RUN();

	/* A function has read the setting, and has set it to that again. */
	if (LockTimeout == brief->ms)
		set_timeout(before, mgrepl_set_session);

	/* A function's SET LOCAL holds until the transaction ends. */
	if (left != brief->ms && left != LockTimeout)
		set_timeout(left, mgrepl_set_local);
}

static void
run_watched(void *arg)
{
	Brief	   *brief = arg;
	ErrorContextCallback watch = {.previous = error_context_stack,.callback = hide_error,.arg = brief};

	error_context_stack = &watch;
	if (brief->shortens)
		run_shortened(brief);
	else
		brief->what(brief->arg);
	error_context_stack = watch.previous;
	mgrepl_final_error_check();
}

ErrorData *
mgrepl_ddl_try_briefly(void (*what) (void *arg), void *arg, int ms, bool hides_deadlock)
{
	Brief		brief = {what, arg, ms, ms > 0 && (LockTimeout == 0 || LockTimeout > ms), hides_deadlock, CurrentMemoryContext};
	int			of_session = mgrepl_lock_timeout_of_session;
	ErrorData  *error;

	if (brief.shortens)
		mgrepl_lock_timeout_of_session = mgrepl_reservation_lock_timeout();
	mgrepl_my_slot()->tries_briefly = mgrepl_lock_timeout_of_session >= 0;
	error = mgrepl_try(run_watched, &brief);
	mgrepl_lock_timeout_of_session = of_session;
	mgrepl_my_slot()->tries_briefly = of_session >= 0;
	return error;
}
