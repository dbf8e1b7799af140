/*
 * pg/patch/portal.c - see portal.h.
 */
#include "postgres.h"

#include "access/printtup.h"
#include "access/xact.h"
#include "executor/executor.h"
#include "executor/spi.h"
#include "jit/jit.h"
#include "miscadmin.h"
#include "tcop/pquery.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
#include "utils/tuplestore.h"

#include "pg/patch/patches.h"
#include "pg/patch/portal.h"
#include "pg/util/compat.h"

void
mgrepl_portal_roll_back(void)
{
	/* The abort callbacks must not take this for a procedure's own end of a transaction. */
	AtEOXact_SPI(false);
	AbortOutOfAnyTransaction();
	jit_reset_after_error();

	/* Since PostgreSQL 17, the next transaction returns to the context in which it began. */
	MemoryContextSwitchTo(MessageContext);
}

void
mgrepl_portal_replace_transaction(Portal portal, MemoryContext kept)
{
	CachedPlan *plan = portal->cplan;
	void		(*cleanup) (Portal) = portal->cleanup;

	if (mgrepl_patch_is_disabled(MG_PATCH_PORTAL))
		return;
	MemoryContextSwitchTo(portal->portalContext);
	if (portal->queryDesc != NULL)
		portal->tupDesc = CreateTupleDescCopy(portal->tupDesc); /* it is the executor's */

	/* The rollback would free the plan that the callers still use, and finish the executor. */
	HOLD_INTERRUPTS();
	portal->cplan = NULL;
	portal->cleanup = NULL;
	portal->queryDesc = NULL;
	portal->holdSnapshot = NULL;
	portal->portalSnapshot = NULL;
	mgrepl_portal_roll_back();
	portal->cplan = plan;
	portal->cleanup = cleanup;

	/* The newest child is the first. */
	while (portal->portalContext->firstchild != NULL && portal->portalContext->firstchild != kept)
		MemoryContextDelete(portal->portalContext->firstchild);

	StartTransactionCommand();
	portal->resowner = ResourceOwnerCreate(CurTransactionResourceOwner, "Portal");
	CurrentResourceOwner = portal->resowner;
	MemoryContextSwitchTo(portal->portalContext);
	RESUME_INTERRUPTS();
	if (portal->holdStore != NULL)
		tuplestore_clear(portal->holdStore);
}

bool
mgrepl_portal_restart_query(Portal portal, QueryDesc *query, List *plans)
{
	DestReceiver *dest = query->dest;
	PlannedStmt *plan;

	if (list_length(plans) != 1 || ChoosePortalStrategy(plans) != portal->strategy)
		return false;
	plan = linitial_node(PlannedStmt, plans);
	if (plan->commandType != query->operation ||
		plan->canSetTag != linitial_node(PlannedStmt, portal->stmts)->canSetTag)
		return false;

	/* This receiver does not describe the rows a second time. */
	if (portal->strategy == PORTAL_ONE_SELECT)
	{
		dest = CreateDestReceiver(DestRemoteExecute);
		SetRemoteDestReceiverParams(dest, portal);
	}

	/* The caller of ExecutorRun() pops the snapshot.  A stored result can have TOAST pointers. */
	PushCopiedSnapshot(GetTransactionSnapshot());
	if (portal->holdStore != NULL)
		portal->holdSnapshot = RegisterSnapshot(GetActiveSnapshot());
	*query = *CreateQueryDesc(plan, portal->sourceText, GetActiveSnapshot(), InvalidSnapshot, dest,
							  portal->portalParams, portal->queryEnv, 0);
	ExecutorStart(query, 0);
	if (portal->strategy == PORTAL_ONE_SELECT)
		portal->queryDesc = query;
	return portal->tupDesc == NULL || MgEqualRowTypes(portal->tupDesc, query->tupDesc);
}

/* Returns the parent of all portals' memory contexts, which is private to portalmem.c. */
static MemoryContext
top_portal_context(void)
{
	static MemoryContext found = NULL;

	for (MemoryContext child = TopMemoryContext->firstchild; found == NULL && child != NULL;
		 child = child->nextchild)
		if (strcmp(child->name, "TopPortalContext") == 0)
			found = child;
	return found;
}

static bool
is_ready(const char *name)
{
	Portal		portal = GetPortalByName(name);

	return portal != NULL && portal->status == PORTAL_READY;
}

/* The memory context of a named portal has that name as its identifier. */
bool
mgrepl_portal_any_ready(void)
{
	MemoryContext top = top_portal_context();

	if (top == NULL || is_ready(""))
		return true;
	for (MemoryContext child = top->firstchild; child != NULL; child = child->nextchild)
		if (child->ident != NULL && is_ready(child->ident))
			return true;
	return false;
}
