/*
 * pg/util/run_as.c - see run_as.h.
 *
 * A block has its own GUC nesting level, like a function with a SET clause.  All changes have the
 * source PGC_S_SESSION.  A lower source, including PGC_S_OVERRIDE, would lose to the user's own
 * SET, and would permanently replace the value that RESET restores.
 */
#include "postgres.h"

#include "access/xact.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "utils/guc.h"

#include "core/base.h"
#include "pg/util/acting.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"

/* ---- changing settings ---- */

static void
set_option(const char *name, const char *value, GucAction action)
{
	(void) set_config_option(name, value, PGC_SUSET, PGC_S_SESSION, action, true, ERROR, false);
}

void
mgrepl_run_set(const char *name, const char *value)
{
	set_option(name, value, GUC_ACTION_SAVE);
}

void
mgrepl_set_local(const char *name, const char *value)
{
	set_option(name, value, GUC_ACTION_LOCAL);
}

void
mgrepl_set_session(const char *name, const char *value)
{
	set_option(name, value, GUC_ACTION_SET);
}

bool
mgrepl_set_session_as(Oid role, const char *name, const char *value, int elevel)
{
	GucContext	context = superuser_arg(role) ? PGC_SUSET : PGC_USERSET;

	errno = 0;
	if (set_config_option_ext(name, value, context, PGC_S_SESSION, role, GUC_ACTION_SET, true,
							  elevel, false) != 0)
		return true;

	/* The caller would take the value for invalid, and continue without it. */
	if (errno == ENOMEM)
		ereport(ERROR, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
	return false;
}

void
mgrepl_run_save(MgRun *run, void *variable, size_t size)
{
	int			i = run->n_variables++;

	MG_ASSERT(i < MG_RUN_VARIABLES_MAX && size <= sizeof(run->variables[i].bytes));
	run->variables[i].address = variable;
	run->variables[i].size = size;
	memcpy(&run->variables[i].bytes, variable, size);
}

/* ---- restoring ---- */

/* PostgreSQL allows a change of the session user only with an empty security context. */
static void
set_session_user(Oid user, bool is_superuser)
{
	SetUserIdAndSecContext(user, 0);
	SetSessionAuthorization(user, is_superuser);
}

static void
restore_role(const MgRun *run)
{
	if (OidIsValid(run->session_user))
		set_session_user(run->session_user, run->session_user_is_superuser);
	SetUserIdAndSecContext(run->role, run->sec_context);
}

/* Call this after the GUC level has ended, because that can put an assigned value back. */
static void
restore_variables(const MgRun *run)
{
	for (int i = run->n_variables - 1; i >= 0; i--)
		memcpy(run->variables[i].address, &run->variables[i].bytes, run->variables[i].size);
	if (run->flags & MG_RUN_SERVER_ENCODING)
		(void) SetClientEncoding(run->client_encoding);
}

/* Returns false if the block had no GUC level, or if the level has ended with its transaction. */
static bool
has_guc_level(const MgRun *run)
{
	return run->guc_level != 0 && run->transaction == MgProcLxid(MyProc);
}

void
mgrepl_run_end(const MgRun *run)
{
	if (run->has_switched)
		restore_role(run);
	if (has_guc_level(run))
		AtEOXact_GUC((run->flags & (MG_RUN_UNDO_SETS | MG_RUN_RESTRICTED)) == 0, run->guc_level);
	restore_variables(run);
}

void
mgrepl_run_abort(const MgRun *run)
{
	/* A subtransaction that the code has left open must be rolled back before the level can end. */
	bool		ends_level = has_guc_level(run) &&
		run->subtransaction == GetCurrentSubTransactionId();

	/* A SECURITY DEFINER function that has failed leaves its role behind, too. */
	if (run->has_switched || ends_level)
		restore_role(run);
	if (ends_level)
		AtEOXact_GUC(false, run->guc_level);
	restore_variables(run);
}

/* ---- switching ---- */

/* Replaces search_path with the schemas that it selects for the current role. */
static void
pin_path(const MgRun *run)
{
	PG_TRY();
	{
		mgrepl_run_set("search_path", mgrepl_acting_path());
	}
	PG_CATCH();
	{
		mgrepl_run_abort(run);
		PG_RE_THROW();
	}
	PG_END_TRY();
}

void
mgrepl_run_begin(MgRun *run, Oid role, int flags)
{
	*run = (MgRun) {.flags = flags, .has_switched = OidIsValid(role)};
	run->client_encoding = pg_get_client_encoding();
	GetUserIdAndSecContext(&run->role, &run->sec_context);
	if (IsTransactionOrTransactionBlock())
	{
		run->transaction = MgProcLxid(MyProc);
		run->subtransaction = GetCurrentSubTransactionId();
		run->guc_level = NewGUCNestLevel();
	}
	if (flags & MG_RUN_SAME_PATH)
		pin_path(run);
	if (flags & MG_RUN_SERVER_ENCODING)
		(void) SetClientEncoding(GetDatabaseEncoding());
	if (run->has_switched)
		SetUserIdAndSecContext(role, run->sec_context |
							   ((flags & MG_RUN_DEFINER) ? SECURITY_LOCAL_USERID_CHANGE : 0) |
							   ((flags & MG_RUN_NO_FORCED_RLS) ? SECURITY_NOFORCE_RLS : 0) |
							   ((flags & MG_RUN_RESTRICTED) ? SECURITY_RESTRICTED_OPERATION : 0));
}

void
mgrepl_run_switch_session(MgRun *run, Oid session_user, Oid role, int sec_context)
{
	MG_ASSERT(!OidIsValid(run->session_user));
	run->has_switched = true;
	run->session_user = GetSessionUserId();
	run->session_user_is_superuser = GetSessionUserIsSuperuser();
	set_session_user(session_user, superuser_arg(session_user));
	SetUserIdAndSecContext(role, sec_context);
}
