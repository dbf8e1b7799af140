/*
 * pg/condition/wraparound.c - see wraparound.h.
 *
 * A periodic check suffices, because no server uses up the reserve between two checks.  The
 * notifier wakes more often for it only while one of the conditions is raised.
 */
#include "postgres.h"

#include "access/xact.h"
#include "commands/dbcommands.h"
#include "postmaster/autovacuum.h"
#include "utils/lsyscache.h"

#include "pg/condition/store.h"
#include "pg/condition/wraparound.h"
#include "pg/node/xids.h"
#include "pg/util/clock.h"

#define INTERVAL_MS		1000L

/* The truncation of a table needs an XID. */
#define THEN_VACUUM		" Then run VACUUM (TRUNCATE off) in each database of that node."

static const char *const holder_nouns[] = {
	[MG_HOLDER_PREPARED] = "prepared transaction",
	[MG_HOLDER_SLOT] = "replication slot",
	[MG_HOLDER_PROCESS] = "process"
};

static const char *const holder_remedies[] = {
	[MG_HOLDER_NONE] = "See the server log for errors of autovacuum, and end sessions that have "
		"old temporary tables." THEN_VACUUM,
	[MG_HOLDER_PREPARED] = "End that transaction with COMMIT PREPARED or ROLLBACK PREPARED."
		THEN_VACUUM " If the node also has apply_stalled, end the transaction on another node, and "
		"run mgreplctl rebuild instead of VACUUM.",
	[MG_HOLDER_SLOT] = "Let the consumer of that slot catch up, or remove the slot with "
		"pg_drop_replication_slot(). For a cluster slot at the limit, first SET mgrepl.replicate = "
		"off." THEN_VACUUM,
	[MG_HOLDER_PROCESS] = "End the transaction of that process, or call pg_terminate_backend(). "
		"For a WAL sender, end the oldest transaction on its standby." THEN_VACUUM
};

/* "forced_age" is the age at which PostgreSQL forces autovacuum. */
static bool
is_overdue(MgIdSupply supply, int forced_age)
{
	return supply.age - forced_age > supply.left;
}

/* Returns an empty string if there is no such database. */
static const char *
in_database(Oid database)
{
	const char *name = OidIsValid(database) ? get_database_name(database) : NULL;

	return name != NULL ? psprintf(" in database \"%s\"", name) : "";
}

static MgEvidence
describe(const char *ids, MgIdSupply supply, MgXidHolder holder)
{
	const char *cause;

	if (holder.kind == MG_HOLDER_NONE)
		cause = psprintf("VACUUM has not frozen the oldest ones%s", in_database(supply.database));
	else
		cause = psprintf("%s \"%s\"%s holds back VACUUM", holder_nouns[holder.kind], holder.name,
						 in_database(holder.database));
	return (MgEvidence) {
		.detail = psprintf(INT64_FORMAT " %s are left before the wraparound limit, and %s",
						   supply.left, ids, cause),
		.remedy = holder_remedies[holder.kind]
	};
}

/* Raises one of the two conditions and returns it, or returns MG_COND_NONE. */
static MgCondition
examine(void)
{
	MgIdSupply	xids = mgrepl_xid_supply();
	MgIdSupply	multixacts = mgrepl_multixact_supply();
	bool		is_at_limit = Min(xids.left, multixacts.left) <= MG_XIDS_RESERVED;
	bool		is_old = is_overdue(xids, autovacuum_freeze_max_age) ||
		is_overdue(multixacts, autovacuum_multixact_freeze_max_age);
	MgCondition condition = MG_COND_NONE;
	MemoryContext caller = CurrentMemoryContext;
	MgXidHolder holder;

	/* No holder is older than the oldest unfrozen XID. */
	if (!is_at_limit && !is_old && xids.age <= autovacuum_freeze_max_age)
		return MG_COND_NONE;

	StartTransactionCommand();
	holder = mgrepl_oldest_xid_holder();
	if (holder.age <= autovacuum_freeze_max_age)
		holder.kind = MG_HOLDER_NONE;
	if (is_at_limit || is_old || holder.kind != MG_HOLDER_NONE)
	{
		condition = is_at_limit ? MG_COND_XID_LIMIT : MG_COND_XID_AGE;
		(void) mgrepl_condition_raise(condition, multixacts.left < xids.left ?
									  describe("multixact IDs", multixacts, holder) :
									  describe("transaction IDs", xids, holder));
	}
	CommitTransactionCommand();
	MemoryContextSwitchTo(caller);
	return condition;
}

long
mgrepl_wraparound_watch(long pause_ms)
{
	static int64 due_us = 0;
	MgCondition raised;

	if (mgrepl_now_us() < due_us)
		return Min(pause_ms, INTERVAL_MS);
	raised = examine();
	if (raised != MG_COND_XID_AGE)
		(void) mgrepl_condition_clear(MG_COND_XID_AGE);
	if (raised != MG_COND_XID_LIMIT)
		(void) mgrepl_condition_clear(MG_COND_XID_LIMIT);
	due_us = mgrepl_now_us() + INTERVAL_MS * INT64CONST(1000);
	return raised != MG_COND_NONE ? Min(pause_ms, INTERVAL_MS) : pause_ms;
}
