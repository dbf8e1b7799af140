/*
 * pg/patch/transaction.c - see transaction.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"

#include "pg/patch/patches.h"
#include "pg/patch/portal.h"
#include "pg/patch/transaction.h"

void
mgrepl_transaction_roll_back_at_commit(void)
{
	if (!mgrepl_patch_is_disabled(MG_PATCH_COMMIT_RESTART))
		mgrepl_portal_roll_back();
}

void
mgrepl_transaction_replace_block(void)
{
	MemoryContext caller = CurrentMemoryContext;
	SavedTransactionCharacteristics kept;	/* for AND CHAIN */

	if (mgrepl_patch_is_disabled(MG_PATCH_IDLE_ROLLBACK))
		return;
	HOLD_INTERRUPTS();
	SaveTransactionCharacteristics(&kept);
	AbortOutOfAnyTransaction();
	StartTransactionCommand();
	BeginTransactionBlock();
	CommitTransactionCommand();
	RestoreTransactionCharacteristics(&kept);
	MemoryContextSwitchTo(caller);
	RESUME_INTERRUPTS();
}
