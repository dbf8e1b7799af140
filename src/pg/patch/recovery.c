/*
 * pg/patch/recovery.c - see recovery.h.
 *
 * The setting recovery_target_timeline cannot do this.  With it, PostgreSQL runs restore_command
 * for each skipped number, and about a million are skipped.
 */
#include "postgres.h"

#include "access/xlogrecovery.h"
#include "miscadmin.h"

#include "pg/patch/patches.h"
#include "pg/patch/recovery.h"

static struct
{
	void		(*callback) (void); /* NULL once it has been called */
	TimeLineID	search_from;	/* 0: PostgreSQL chooses as usual */
	TimeLineID	parent;			/* the real value of recoveryTargetTLI, once it is replaced */
}			recovery;

void
mgrepl_recovery_watch(void (*callback) (void))
{
	if (!mgrepl_patch_is_disabled(MG_PATCH_RECOVERY))
		recovery.callback = callback;
}

void
mgrepl_recovery_skip_timelines(TimeLineID last)
{
	recovery.search_from = last;
}

/* When PerformWalRecovery() logs, the timelines to replay are already fixed. */
static void
steer_search(const char *function)
{
	if (recovery.parent == 0 && strcmp(function, "PerformWalRecovery") == 0)
	{
		recovery.parent = recoveryTargetTLI;
		recoveryTargetTLI = recovery.search_from;
	}
	else if (recovery.parent != 0 && strcmp(function, "StartupXLOG") == 0)
		recoveryTargetTLI = recovery.parent;
}

void
mgrepl_recovery_on_message(const ErrorData *edata)
{
	void		(*callback) (void) = recovery.callback;

	if (callback != NULL && MyBackendType == B_STARTUP)
	{
		recovery.callback = NULL;
		callback();
	}
	if (recovery.search_from != 0 && edata->funcname != NULL)
		steer_search(edata->funcname);
}
