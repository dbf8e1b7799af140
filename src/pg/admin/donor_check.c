/*
 * pg/admin/donor_check.c - see donor_check.h.  Also mgrepl.check_donors() and check_donor().
 *
 * It connects exactly as the joiner does, but does not call mgrepl.donate(), so no member changes
 * its state.  Each connection attempt and query has the joiner's time limit.
 */
#include "postgres.h"

#include <poll.h>

#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "storage/latch.h"
#include "utils/builtins.h"
#include "utils/tuplestore.h"

#include "host/os/program.h"
#include "pg/admin/donor_check.h"
#include "pg/admin/health.h"
#include "pg/condition/gate.h"
#include "pg/node/error.h"
#include "pg/sst/own_fit.h"
#include "pg/sst/sst.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/waits.h"

PG_FUNCTION_INFO_V1(mgrepl_check_donor);
PG_FUNCTION_INFO_V1(mgrepl_check_donors);

/* Returns false instead of raising an error, so that the caller closes its connection. */
static bool
wait_unless_canceled(int fd, short events, int ms)
{
	int			wanted = (events & POLLIN ? WL_SOCKET_READABLE : 0) |
		(events & POLLOUT ? WL_SOCKET_WRITEABLE : 0);

	if (!QueryCancelPending && !ProcDiePending)
		(void) WaitLatchOrSocket(MyLatch, WL_LATCH_SET | WL_EXIT_ON_PM_DEATH | WL_TIMEOUT | wanted,
								 fd, ms, MgWaitEvent(TRANSFER));
	ResetLatch(MyLatch);
	return !QueryCancelPending && !ProcDiePending;
}

static bool
may_donate(PGconn *conn, mg_trouble *trouble)
{
	PGresult   *result = mg_donor_query(conn,
										"SELECT rolsuper OR rolreplication FROM pg_catalog.pg_roles"
										" WHERE rolname OPERATOR(pg_catalog.=) current_user",
										NULL, "See the donor's server log.", trouble);
	bool		good = result != NULL && PQgetvalue(result, 0, 0)[0] == 't';

	if (result != NULL && !good)
		(void) mg_trouble_is(trouble, "Grant it, or name another role in mgrepl.sst_conninfo.",
							 "role \"%s\" lacks the REPLICATION attribute", PQuser(conn));
	PQclear(result);
	return good;
}

/*
 * Could this server take a copy of the donor's files?  Outdated SQL objects cannot tell, but a node
 * must be able to return before their update.  The transfer itself makes the same checks.
 */
static bool
files_would_fit(PGconn *conn, bool must_serve, mg_trouble *trouble)
{
	mg_donation *data = palloc(sizeof(mg_donation));
	mg_here		here = mgrepl_fit_here();
	char		why[MAXPGPATH * 2];
	bool		good;

	here.is_server = false;		/* a session must not keep the donor's libraries loaded */
	if (!mgrepl_swap_possible(why, sizeof(why)))
		good = mg_trouble_is(trouble, MGREPL_SWAP_HINT, "%s", why);
	else if (!mg_donor_describe(conn, must_serve, data, trouble))
		good = strcmp(trouble->state, "42883") == 0;
	else
		good = mg_fit_donor(conn, data, &here, trouble) &&
			mgrepl_sst_would_have_room(data, trouble);
	pfree(data);
	return good;
}

static bool
may_replicate(const char *sql_address, mg_trouble *trouble)
{
	PGconn	   *conn = mgrepl_sst_connect(sql_address, true, trouble);

	PQfinish(conn);
	return conn != NULL;
}

bool
mgrepl_donor_check(const char *sql_address, bool must_serve, mg_trouble *trouble)
{
	mg_wait_function previous = mg_wait;
	PGconn	   *volatile conn = NULL;
	volatile bool good = false;

	if (!mgrepl_sst_volumes_allow_copy(false, trouble))
		return false;
	mg_wait = wait_unless_canceled;
	PG_TRY();
	{
		conn = mgrepl_sst_connect(sql_address, false, trouble);
		good = conn != NULL && may_donate(conn, trouble) &&
			(strcmp(mgrepl_sst_method, MGREPL_SST_METHOD_BASEBACKUP) != 0 ||
			 may_replicate(sql_address, trouble)) &&
			(mgrepl_sst_is_logical() || files_would_fit(conn, must_serve, trouble));
	}
	PG_FINALLY();
	{
		PQfinish(conn);
		mg_wait = previous;
	}
	PG_END_TRY();
	CHECK_FOR_INTERRUPTS();
	return good;
}

Datum
mgrepl_check_donor(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	mg_trouble	trouble = {0};

	mgrepl_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	if (!mgrepl_donor_check(text_to_cstring(PG_GETARG_TEXT_PP(0)), false, &trouble))
	{
		Datum		values[] = {
			CStringGetTextDatum(trouble.error), CStringGetTextDatum(trouble.hint)
		};
		bool		nulls[] = {false, false};

		tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
	}
	return (Datum) 0;
}

Datum
mgrepl_check_donors(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	MgMemberHealth *rows;
	int			n;

	mgrepl_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	if (strcmp(mgrepl_sst_method, MGREPL_SST_METHOD_NONE) == 0)
		return (Datum) 0;
	rows = mgrepl_health_members(&n);
	for (const MgMemberHealth *row = rows; row < rows + n; row++)
	{
		mg_trouble	trouble = {0};
		Datum		values[3];
		bool		nulls[3] = {false};

		if (row->member.self || row->absent_since != 0 ||
			!mgrepl_member_may(&row->member, MG_SERVE_DONATING))
			continue;
		nulls[1] = nulls[2] = mgrepl_donor_check(row->member.sql_address, false, &trouble);
		values[0] = CStringGetTextDatum(row->member.name);
		values[1] = CStringGetTextDatum(trouble.error);
		values[2] = CStringGetTextDatum(trouble.hint);
		tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
	}
	return (Datum) 0;
}
