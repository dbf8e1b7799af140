/*
 * pg/hooks/missing_objects.c - see missing_objects.h.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "libpq/libpq-be.h"
#include "miscadmin.h"
#include "tcop/tcopprot.h"

#include "pg/condition/gate.h"
#include "pg/hooks/missing_objects.h"
#include "pg/node/database_map.h"
#include "pg/node/shmem.h"
#include "pg/patch/error_fields.h"
#include "pg/util/guc.h"

static bool
reports_missing_object(const ErrorData *edata)
{
	switch (edata->sqlerrcode)
	{
		case ERRCODE_UNDEFINED_TABLE:
		case ERRCODE_UNDEFINED_COLUMN:
		case ERRCODE_UNDEFINED_FUNCTION:
		case ERRCODE_UNDEFINED_OBJECT:
		case ERRCODE_UNDEFINED_SCHEMA:
			/* An operator who repairs the node with mgrepl's functions needs the real error. */
			return edata->message != NULL &&
				(debug_query_string == NULL || strstr(debug_query_string, "mgrepl.") == NULL);
		default:
			return false;
	}
}

static bool
is_client_of_replicated_database(void)
{
	return MyBackendType == B_BACKEND && MyProcPort != NULL && MyProcPort->database_name != NULL &&
		(strcmp(MyProcPort->database_name, mgrepl_database) == 0 ||
		 mgrepl_database_is_listed(MyDatabaseId)) && !RecoveryInProgress();
}

void
mgrepl_missing_objects_on_message(ErrorData *edata)
{
	MgConditionSet obstacles;

	if (edata->elevel != ERROR || mgrepl_shared == NULL || mgrepl_dirty_reads ||
		!reports_missing_object(edata) || !is_client_of_replicated_database())
		return;

	/* A node on which transactions can still commit receives the cluster's objects. */
	obstacles = mgrepl_node_obstacles(MG_SERVE_FURTHER_WRITES);
	if (obstacles == 0 || mgrepl_condition_table[MG_COND_STANDALONE].test())
		return;
	mgrepl_error_replace(edata, mgrepl_conditions_sqlstate(obstacles),
						 "this node is not in the primary component of the cluster "
						 "and may lack objects that the statement uses",
						 psprintf("On this node, the statement failed with: %s.", edata->message),
						 psprintf("Use a node of the primary component. "
								  "This node has condition \"%s\".",
								  mgrepl_conditions_first(obstacles)->code));
}
