/*
 * pg/hooks/not_preloaded.c - see not_preloaded.h.
 *
 * The login is not refused: the library is loaded after authentication, when libpq no longer tries
 * the next host after an error.  It does so if the server reports a standby.
 */
#include "postgres.h"

#include "access/transam.h"
#include "access/xlog.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "miscadmin.h"
#include "nodes/parsenodes.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"

#include "pg/config/preload.h"
#include "pg/hooks/not_preloaded.h"
#include "pg/patch/guc_records.h"

static bool
always(void)
{
	return true;
}

bool
mgrepl_not_preloaded_start_session(void)
{
	if (!IsUnderPostmaster || IsBinaryUpgrade || RecoveryInProgress() ||
		mgrepl_preload_find(session_preload_libraries_string) == NULL ||
		!mgrepl_preload_is_guarded())
		return false;
	mgrepl_guc_report_standby(always);

	/* With this source, the value survives RESET ALL, and a connection option overrides it. */
	SetConfigOption("default_transaction_read_only", "on", PGC_USERSET, PGC_S_DATABASE_USER);
	return true;
}

static void
refuse_access(void)
{
	const char *value = GetConfigOption("mgrepl.dirty_reads", true, false);
	bool		is_allowed;

	if (value != NULL && parse_bool(value, &is_allowed) && is_allowed)
		return;
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("this node was started without mgrepl in shared_preload_libraries"),
			 errdetail("It is a member of a cluster, so its data may be stale."),
			 errhint("Use another node. Correct the setting and run mgreplctl restart, or SET "
					 "mgrepl.dirty_reads = on to read possibly stale data.")));
}

/* The tables of a view are checked by themselves. */
static void
check_relation(Oid relid)
{
	if (relid >= FirstNormalObjectId && get_rel_relkind(relid) != RELKIND_VIEW &&
		get_rel_persistence(relid) != RELPERSISTENCE_TEMP)
		refuse_access();
}

void
mgrepl_not_preloaded_check_plan(const PlannedStmt *plan)
{
	ListCell   *cell;

	foreach(cell, plan->rtable)
		if (lfirst_node(RangeTblEntry, cell)->rtekind == RTE_RELATION)
			check_relation(lfirst_node(RangeTblEntry, cell)->relid);
}

void
mgrepl_not_preloaded_check_utility(const Node *statement)
{
	const RangeVar *table = IsA(statement, CopyStmt) ? ((const CopyStmt *) statement)->relation :
		NULL;

	if (table != NULL)
		check_relation(RangeVarGetRelid(table, NoLock, true));
}

void
mgrepl_not_preloaded_check_function(Oid function)
{
	if (function == F_LO_OPEN || function == F_LO_GET_OID || function == F_LO_GET_OID_INT8_INT4 ||
		function == F_LO_EXPORT)
		refuse_access();
}
