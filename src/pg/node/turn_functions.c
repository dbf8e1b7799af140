/*
 * pg/node/turn_functions.c - the SQL functions of sql/turn.sql.  They have no callers in C.
 */
#include "postgres.h"

#include "fmgr.h"
#include "funcapi.h"
#include "utils/builtins.h"
#include "utils/tuplestore.h"

#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/node/turn.h"
#include "pg/util/compat.h"

PG_FUNCTION_INFO_V1(mgrepl_turn_rows);
PG_FUNCTION_INFO_V1(mgrepl_check_turn);
PG_FUNCTION_INFO_V1(mgrepl_request_turn);
PG_FUNCTION_INFO_V1(mgrepl_end_turn);
PG_FUNCTION_INFO_V1(mgrepl_take_turn_to_expel);

static const char *const purposes[MG_TURN_KIND_COUNT] = {
	[MG_TURN_NONE] = "",
	[MG_TURN_WORK] = "work",
	[MG_TURN_DRAIN] = "drain",
	[MG_TURN_RESTART] = "restart",
	[MG_TURN_REBUILD] = "rebuild",
	[MG_TURN_REPAIR] = "repair",
	[MG_TURN_LEAVE] = "leave",
	[MG_TURN_EXPEL] = "expel",
	[MG_TURN_SPACE] = "space"
};

static mg_turn_kind
purpose_argument(FunctionCallInfo fcinfo)
{
	char	   *purpose = text_to_cstring(PG_GETARG_TEXT_PP(0));

	for (mg_turn_kind kind = MG_TURN_WORK; kind < MG_TURN_KIND_COUNT; kind++)
		if (strcmp(purpose, purposes[kind]) == 0)
			return kind;
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("unrecognized purpose of the maintenance lock: \"%s\"", purpose)));
}

static Datum
return_refusal(FunctionCallInfo fcinfo, MgTurnRefusal refusal)
{
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;

	InitMaterializedSRF(fcinfo, 0);
	if (refusal.code != NULL)
	{
		Datum		values[] = {
			CStringGetTextDatum(refusal.code),
			CStringGetTextDatum(refusal.reason),
			CStringGetTextDatum(refusal.hint)
		};
		bool		nulls[lengthof(values)] = {0};

		tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
	}
	return (Datum) 0;
}

Datum
mgrepl_turn_rows(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	MgTurnStatus status;
	int			pid;
	Datum		values[3];
	bool		nulls[3];

	mgrepl_require_loaded();
	InitMaterializedSRF(fcinfo, 0);
	status = mgrepl_turn_get_status();
	pid = mgrepl_turn_get_request().pid;
	values[0] = CStringGetTextDatum(status.turn.holder);
	values[1] = CStringGetTextDatum(purposes[status.turn.request.kind]);
	values[2] = Int32GetDatum(pid);
	nulls[0] = nulls[1] = !status.is_member || status.turn.request.kind == MG_TURN_NONE;
	nulls[2] = pid == 0;
	tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
	return (Datum) 0;
}

Datum
mgrepl_check_turn(PG_FUNCTION_ARGS)
{
	mgrepl_require_loaded();
	return return_refusal(fcinfo, mgrepl_turn_check(purpose_argument(fcinfo)));
}

Datum
mgrepl_request_turn(PG_FUNCTION_ARGS)
{
	mgrepl_require_loaded();
	return return_refusal(fcinfo, mgrepl_turn_request(purpose_argument(fcinfo)));
}

Datum
mgrepl_end_turn(PG_FUNCTION_ARGS)
{
	mgrepl_require_loaded();
	mgrepl_turn_end();
	PG_RETURN_VOID();
}

Datum
mgrepl_take_turn_to_expel(PG_FUNCTION_ARGS)
{
	char	   *name = text_to_cstring(PG_GETARG_TEXT_PP(0));

	mgrepl_require_loaded();
	mgrepl_turn_require(MG_TURN_EXPEL, name, psprintf("expel node \"%s\"", name));
	PG_RETURN_VOID();
}
