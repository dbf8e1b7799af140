/*
 * pg/patch/plan_nodes.h - wraps the nodes of a running plan.
 *
 * The executor has no hook for single rows.  The callers in pg/lock assume the following:
 *
 * - A scan, LockRows, ModifyTable and its input return rows only through their function.
 * - A rescan runs the callbacks of the node's expression context.
 * - A scan reads ps_ProjInfo for each row.
 * - LockRows leaves the locked row's address in its row marks, and its target list marks the
 *	 ORDER BY columns.
 * - es_processed counts a row that INSERT has written before the next one is fetched.
 *
 * Probe: plan_nodes.
 */
#ifndef MGREPL_PATCH_PLAN_NODES_H
#define MGREPL_PATCH_PLAN_NODES_H

#include "postgres.h"

#include "executor/executor.h"

#include "pg/patch/patches.h"

/* Returns the function that produces the node's rows, which may be a wrapper. */
static inline ExecProcNodeMtd
mgrepl_plan_node_function(const PlanState *node)
{
	return node->ExecProcNodeReal;
}

/* Call this after ExecutorStart().  Returns the previous function, which the wrapper must call. */
static inline ExecProcNodeMtd
mgrepl_plan_node_wrap(PlanState *node, ExecProcNodeMtd wrapper)
{
	ExecProcNodeMtd previous = mgrepl_plan_node_function(node);

	if (!mgrepl_patch_is_disabled(MG_PATCH_PLAN_NODES))
		ExecSetExecProcNode(node, wrapper);
	return previous;
}

#endif							/* MGREPL_PATCH_PLAN_NODES_H */
