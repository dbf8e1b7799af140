/*
 * pg/util/audit.c - see audit.h.
 *
 * pgaudit has no interface except its settings.  pgaudit.log selects the entries of sessions, and
 * pgaudit.role those of objects.
 */
#include "postgres.h"

#include "storage/proc.h"
#include "utils/fmgrprotos.h"
#include "utils/guc.h"

#include "pg/util/audit.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"

static struct
{
	LocalTransactionId transaction; /* invalid unless the settings are changed */
	MgRun		run;
}			repetition;

/* Returns true if the setting exists and has another value. */
static bool
differs(const char *name, const char *value)
{
	const char *present = GetConfigOption(name, true, false);

	return present != NULL && strcmp(present, value) != 0;
}

static void
turn_off(const char *name, const char *off)
{
	if (differs(name, off))
		mgrepl_run_set(name, off);
}

void
mgrepl_audit_omit(void)
{
	turn_off("pgaudit.log", "none");
	turn_off("pgaudit.role", "");
}

static Datum
call_unaudited(PGFunction function, FunctionCallInfo call)
{
	volatile Datum result = (Datum) 0;

	MG_RUN_WITH_SETTINGS(0);
	{
		mgrepl_audit_omit();
		result = function(call);
	}
	MG_END_RUN();
	return result;
}

Datum
mgrepl_unaudited_ruledef(PG_FUNCTION_ARGS)
{
	return call_unaudited(pg_get_ruledef, fcinfo);
}

void
mgrepl_audit_begin_repetition(void)
{
	/* With log_rows, the entry is written when a query ends, so a lost attempt may have none. */
	if (!differs("pgaudit.log_rows", "on"))
		return;
	mgrepl_run_begin(&repetition.run, InvalidOid, 0);
	repetition.transaction = MgProcLxid(MyProc);
	mgrepl_audit_omit();
}

void
mgrepl_audit_end_repetition(void)
{
	LocalTransactionId transaction = repetition.transaction;

	repetition.transaction = InvalidLocalTransactionId;
	if (LocalTransactionIdIsValid(transaction) && transaction == MgProcLxid(MyProc))
		mgrepl_run_end(&repetition.run);
}
