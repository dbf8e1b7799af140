/*
 * pg/groups/parameters.c - see parameters.h.
 */
#include "pg/groups/parameters.h"

#include "executor/executor.h"
#include "executor/nodeSubplan.h"

#include "pg/groups/deparse.h"

static FdwRoutine wrapped;

/* Replaces the expressions by their values, in a copy of the plan node, which may be cached. */
static void
begin_scan(ForeignScanState *state, int flags)
{
	ForeignScan *scan = (ForeignScan *) state->ss.ps.plan;
	ListCell   *cell;

	if (scan->fdw_exprs != NIL && (flags & EXEC_FLAG_EXPLAIN_ONLY) == 0)
	{
		scan = makeNode(ForeignScan);
		*scan = *(ForeignScan *) state->ss.ps.plan;
		scan->fdw_exprs = list_copy(scan->fdw_exprs);
		foreach(cell, scan->fdw_exprs)
			if (!IsA(lfirst(cell), Param))
				lfirst(cell) = mgrepl_deparse_value(lfirst(cell), &state->ss.ps);
		state->ss.ps.plan = &scan->scan.plan;
	}
	if (scan->operation == CMD_SELECT)
		wrapped.BeginForeignScan(state, flags);
	else
		wrapped.BeginDirectModify(state, flags);
}

/* Runs the subqueries whose results are parameters, unless those results are current. */
static void
run_subqueries(PlanState *state)
{
	ListCell   *cell;

	foreach(cell, castNode(ForeignScan, state->plan)->fdw_exprs)
	{
		Param	   *param = lfirst(cell);
		void	   *pending;

		if (!IsA(param, Param) || param->paramkind != PARAM_EXEC)
			continue;
		pending = state->state->es_param_exec_vals[param->paramid].execPlan;
		if (pending != NULL)
			ExecSetParamPlan(pending, state->ps_ExprContext);
	}
}

static TupleTableSlot *
next_row(ForeignScanState *state)
{
	run_subqueries(&state->ss.ps);
	return wrapped.IterateForeignScan(state);
}

static TupleTableSlot *
next_changed_row(ForeignScanState *state)
{
	run_subqueries(&state->ss.ps);
	return wrapped.IterateDirectModify(state);
}

static void
request_row(AsyncRequest *request)
{
	run_subqueries(request->requestee);
	wrapped.ForeignAsyncRequest(request);
}

void
mgrepl_parameters_wrap(FdwRoutine *routine)
{
	wrapped = *routine;
	routine->BeginForeignScan = routine->BeginDirectModify = begin_scan;
	routine->IterateForeignScan = next_row;
	routine->IterateDirectModify = next_changed_row;
	routine->ForeignAsyncRequest = request_row;
}
