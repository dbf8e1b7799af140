/*
 * pg/condition/new_node.c - see new_node.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "libpq/libpq-be.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "postmaster/postmaster.h"
#include "storage/fd.h"
#include "storage/ipc.h"
#include "utils/memutils.h"

#include "pg/condition/new_node.h"
#include "pg/node/drain.h"
#include "pg/node/final_error.h"
#include "pg/node/secrets_due.h"
#include "pg/node/shmem.h"
#include "pg/patch/error_fields.h"
#include "pg/util/guc.h"

#define WAITING		"this server is joining a cluster, and does not have its data yet"
#define OTHER_NODE	"Use another node."

/* The start of the last transaction in which this session has called mgrepl.join() */
static TimestampTz join_transaction = 0;

static uint32
clustered_state(void)
{
	return pg_atomic_read_u32(&mgrepl_shared->clustered);
}

bool
mgrepl_new_node_is_prepared(void)
{
	return pg_atomic_read_u32(&mgrepl_shared->transfer.prepared) != MG_PREPARED_NO &&
		clustered_state() != MG_CLUSTERED_YES;
}

/* The state NON_PRIMARY means here that the provider will try again. */
static bool
is_joining(void)
{
	MgNodeState state = mgrepl_node_state();

	return pg_atomic_read_u32(&mgrepl_shared->transfer.join_calls) > 0 ||
		state == MG_NODE_PRIMARY || state == MG_NODE_JOINER || state == MG_NODE_NON_PRIMARY ||
		mgrepl_transfer_stage_runs(mgrepl_transfer_stage());
}

bool
mgrepl_new_node_waits(void)
{
	return mgrepl_shared != NULL && clustered_state() != MG_CLUSTERED_YES &&
		(mgrepl_new_node_is_prepared() || (clustered_state() == MG_CLUSTERED_NO && is_joining()));
}

bool
mgrepl_new_node_refuses_session(void)
{
	return mgrepl_new_node_waits() && join_transaction != GetCurrentTransactionStartTimestamp();
}

/* ---- mgrepl.join() ---- */

static void
end_join_call(int code, Datum arg)
{
	(void) pg_atomic_fetch_sub_u32(&mgrepl_shared->transfer.join_calls, 1);
}

Datum
mgrepl_new_node_join(PGFunction join, FunctionCallInfo fcinfo)
{
	volatile Datum result;

	join_transaction = GetCurrentTransactionStartTimestamp();
	(void) pg_atomic_fetch_add_u32(&mgrepl_shared->transfer.join_calls, 1);
	PG_ENSURE_ERROR_CLEANUP(end_join_call, (Datum) 0);
	{
		result = join(fcinfo);
	}
	PG_END_ENSURE_ERROR_CLEANUP(end_join_call, (Datum) 0);
	end_join_call(0, (Datum) 0);
	return result;
}

/* ---- clients ---- */

void
mgrepl_new_node_start_session(const char *user)
{
	if (mgrepl_new_node_waits() && !mgrepl_role_is_administrator(user))
		ereport(FATAL,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg(WAITING),
				 errhint(OTHER_NODE)));
}

/* A node installs the cluster's access rules while it catches up, or just afterward. */
static bool
may_lack_rules(void)
{
	return mgrepl_shared != NULL && clustered_state() != MG_CLUSTERED_NO && !RecoveryInProgress() &&
		(!mgrepl_node_takes_work() || mgrepl_secrets_are_due());
}

/* The application's role, its password and its entry in pg_hba.conf come with the data. */
void
mgrepl_new_node_on_message(ErrorData *edata)
{
	if (edata->elevel != FATAL || !ClientAuthInProgress ||
		ERRCODE_TO_CATEGORY(edata->sqlerrcode) != ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION)
		return;
	if (mgrepl_new_node_waits())
		mgrepl_error_replace(edata, ERRCODE_CANNOT_CONNECT_NOW, WAITING,
							 psprintf("The login failed with: %s.", edata->message), OTHER_NODE);
	else if (edata->sqlerrcode == ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION && may_lack_rules())
		mgrepl_error_replace(edata, ERRCODE_CANNOT_CONNECT_NOW, edata->message, edata->detail,
							 NULL);
}

/* Autovacuum and the removal of temporary tables change nothing that a user could miss. */
void
mgrepl_new_node_check_commit(void)
{
	if (likely(!mgrepl_new_node_refuses_session()) || !mgrepl_replicate ||
		!TransactionIdIsValid(GetTopTransactionIdIfAny()) ||
		MyBackendType == B_AUTOVAC_WORKER || proc_exit_inprogress ||
		(MyBgworkerEntry != NULL && strcmp(MyBgworkerEntry->bgw_library_name, "mgrepl") == 0))
		return;
	ereport(ERROR,
			(errcode(ERRCODE_CANNOT_CONNECT_NOW),
			 errmsg(WAITING),
			 errdetail("The cluster's data would replace the changes of this transaction."),
			 errhint(OTHER_NODE " To cancel the join, call mgrepl.leave()."),
			 mgrepl_errfinal()));
}

/* ---- the options of mgreplctl ---- */

const mg_join_request *
mgrepl_new_node_request(void)
{
	static mg_join_request *request = NULL;
	static bool is_read = false;

	if (!mgrepl_new_node_is_prepared())
		return NULL;
	if (request == NULL)
		request = MemoryContextAlloc(TopMemoryContext, sizeof(*request));
	if (!is_read && mg_join_request_read(MG_JOIN_REQUEST_FILE, request) != MG_OK)
		ereport(ERROR,
				(errcode(ERRCODE_IO_ERROR),
				 errmsg("could not read file \"%s\"", MG_JOIN_REQUEST_FILE),
				 errhint("Repeat mgreplctl join.")));
	is_read = true;
	return request;
}

void
mgrepl_new_node_forget_request(void)
{
	pg_atomic_uint32 *prepared = &mgrepl_shared->transfer.prepared;

	if (likely(pg_atomic_read_u32(prepared) == MG_PREPARED_NO) ||
		clustered_state() != MG_CLUSTERED_YES)
		return;
	(void) durable_unlink(MG_JOIN_REQUEST_FILE, LOG);
	pg_atomic_write_u32(prepared, MG_PREPARED_NO);
}
