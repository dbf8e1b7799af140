/*
 * pg/lock/lock_budget.c - see lock_budget.h.
 */
#include "postgres.h"

#include "pg/lock/lock_budget.h"
#include "pg/node/lock_slots.h"
#include "pg/util/guc.h"

#define REPORT_STEP			1024
#define LARGE_LOCKS			10000	/* a transaction with fewer is never over a larger budget */
#define SPARE_ROWS			100
#define PATIENT_LOCKS		32768	/* beyond the budget, before a transaction waits */

static uint32 reported = 0;

void
mgrepl_lock_budget_report(uint32 n_locks)
{
	uint32		rounded = n_locks - n_locks % REPORT_STEP;

	if (rounded == reported)
		return;
	(void) pg_atomic_fetch_add_u32(&mgrepl_lock_shared->n_locks, (int32) (rounded - reported));
	reported = rounded;
}

static uint32
configured_locks(void)
{
	return (uint32) mgrepl_lock_memory_bytes / MG_LOCK_BYTES;
}

MgLockBudget
mgrepl_lock_budget(uint32 n_locks)
{
	uint32		budget = configured_locks();
	uint32		used;

	if (n_locks < Min(budget, LARGE_LOCKS))
		return MG_BUDGET_AVAILABLE;
	used = pg_atomic_read_u32(&mgrepl_lock_shared->n_locks) - reported + n_locks;
	if (used < budget)
		return MG_BUDGET_AVAILABLE;
	if (used < budget + PATIENT_LOCKS)
		return MG_BUDGET_REACHED;
	return used < 2 * (budget + PATIENT_LOCKS) ? MG_BUDGET_EXCEEDED : MG_BUDGET_EXHAUSTED;
}

uint32
mgrepl_lock_budget_spare_rows(void)
{
	return configured_locks() >= LARGE_LOCKS ? SPARE_ROWS : 0;
}
