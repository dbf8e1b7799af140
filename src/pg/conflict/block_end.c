/*
 * pg/conflict/block_end.c - see block_end.h.
 *
 * PostgreSQL looks for a cancel between parsing and analysis, before any hook has seen the
 * statement.  So the choice is made in the handler of the signal.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "tcop/pquery.h"
#include "utils/snapmgr.h"

#include "pg/conflict/block_end.h"
#include "pg/patch/process.h"
#include "pg/util/compat.h"

static bool (*transaction_is_lost) (void) = NULL;

static volatile LocalTransactionId ending = InvalidLocalTransactionId;

static bool
is_spared(Portal portal)
{
	return portal->commandTag == CMDTAG_COMMIT || portal->commandTag == CMDTAG_ROLLBACK ||
		portal->commandTag == CMDTAG_PREPARE_TRANSACTION || portal->commandTag == CMDTAG_SAVEPOINT;
}

bool
mgrepl_block_end_is_bound(void)
{
	Portal		portal = GetPortalByName("");

	return PortalIsValid(portal) && portal->status == PORTAL_READY && is_spared(portal);
}

/* Outside of a portal, what takes long has a snapshot or waits for a lock.  The end of a block does neither. */
static bool
may_be_about_to_end(void)
{
	if (!IsTransactionBlock() || ending == MgProcLxid(MyProc) || ActiveSnapshotSet() ||
		MyProc->waitStatus == PROC_WAIT_STATUS_WAITING)
		return false;
	return ActivePortal == NULL || is_spared(ActivePortal);
}

static bool
ignores_cancel(void)
{
	return transaction_is_lost() && may_be_about_to_end();
}

/* The first hook behind the session's own choice of handlers.  Libraries that it loads later can still wrap this one. */
void
mgrepl_block_end_start_session(void)
{
	if (MyBackendType == B_BACKEND)
		mgrepl_process_filter_cancel(ignores_cancel);
}

void
mgrepl_block_end_install(bool (*is_lost) (void))
{
	transaction_is_lost = is_lost;
}

void
mgrepl_block_end_has_run(void)
{
	ending = MgProcLxid(MyProc);
}
