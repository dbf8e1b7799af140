/*
 * pg/hooks/missing_objects.c - see missing_objects.h.
 */
#include "postgres.h"

#include "access/xlog.h"
#include "libpq/libpq-be.h"
#include "miscadmin.h"
#include "tcop/tcopprot.h"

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

/* The SQLSTATE with which the node refuses reads in its present state, or 0. */
static int
refusal_code(void)
{
	if (pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_UNKNOWN)
		return ERRCODE_CANNOT_CONNECT_NOW;

	switch (mgrepl_node_state_for_clients())
	{
		case MG_NODE_SYNCED:
		case MG_NODE_DONOR:
			return 0;
		case MG_NODE_OPEN:
		case MG_NODE_INCONSISTENT:
			return pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_YES ?
				ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE : 0;
		case MG_NODE_PRIMARY:
		case MG_NODE_JOINER:
		case MG_NODE_JOINED:
		case MG_NODE_NON_PRIMARY:
			break;
	}
	return ERRCODE_CANNOT_CONNECT_NOW;
}

void
mgrepl_missing_objects_on_message(ErrorData *edata)
{
	int			code;

	if (edata->elevel != ERROR || mgrepl_shared == NULL || mgrepl_dirty_reads ||
		!reports_missing_object(edata) || !is_client_of_replicated_database())
		return;
	code = refusal_code();
	if (code == 0)
		return;
	mgrepl_error_replace(edata, code,
						 "this node is not in the primary component of the cluster "
						 "and may lack objects that the statement uses",
						 psprintf("On this node, the statement failed with: %s.", edata->message),
						 "Use a node of the primary component. "
						 "mgrepl.status shows why this node is not in it.");
}
