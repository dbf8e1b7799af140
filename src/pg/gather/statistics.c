/*
 * pg/gather/statistics.c - see statistics.h.
 *
 * A member's sessions worker only accepts the request.  It starts a reader in the caller's
 * database, which replies through its own mailbox and exits.  So a slow view delays no request
 * to list or terminate sessions.  While a member has no room for a reader, the caller asks again.
 *
 * The request is u32 database number, u8 the caller may read all statistics, and string view.
 * Columns are matched by name, because members can run different major versions.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "funcapi.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/memutils.h"
#include "utils/timeout.h"
#include "utils/tuplestore.h"
#include "utils/typcache.h"

#include "pg/admin/health.h"
#include "pg/gather/sources.h"
#include "pg/gather/statistics.h"
#include "pg/node/error.h"
#include "pg/submit/wait.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/recode.h"

#define READERS_MAX		2		/* any role can start one, and appliers need the same slots */
#define ASK_AGAIN_MS	20

/* A reader fails early enough for its error to reach the caller. */
#define READ_MS			(MG_DIRECT_ACCEPTED_MS - MG_DIRECT_TIMEOUT_MS)

#define NODES_HINT \
	"To read only some nodes, name them in the second argument of mgrepl.on_all_nodes()."

/* The arguments of a reader.  Its key is the number of the call. */
enum
{
	ARG_MEMBER, ARG_BOX, ARG_ROLE, ARG_SOURCE
};

/* The columns of mgrepl.on_all_nodes() */
enum
{
	COLUMN_NODE, COLUMN_SINCE, COLUMN_STAT, COLUMN_COUNT
};

static MgWorkKind reader = {
	.type = "mgrepl statistics",.function = "mgrepl_statistics_main",.limit = READERS_MAX
};

static bool
reads_all_statistics(void)
{
	return has_privs_of_role(GetUserId(), ROLE_PG_READ_ALL_STATS);
}

/* ---- on a member that is asked ---- */

MgDirectKind
mgrepl_statistics_accept(const MgDirectMessage *request, StringInfo body, StringInfo reply)
{
	Oid			database = mgrepl_database_by_number(pq_getmsgint(body, 4));
	bool		caller_reads_all = pq_getmsgbyte(body) != 0;
	int			source = mgrepl_source_named(pq_getmsgrawstring(body));
	MgWork		work = {
		.kind = &reader,.key = request->call,.database = database,
		.args = {[ARG_MEMBER] = request->member,[ARG_BOX] = request->box,
		[ARG_ROLE] = GetUserId(),[ARG_SOURCE] = source}
	};

	if (!OidIsValid(database))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_DATABASE), errmsg("the database does not exist there")));

	/* This node may not have applied a REVOKE yet, or have a grant of its own. */
	if (!caller_reads_all && reads_all_statistics())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("role \"%s\" does not have pg_read_all_stats on the calling node",
						GetUserNameFromId(GetUserId(), false))));
	if (mgrepl_work_start(work, NULL) == MG_WORK_REFUSED)
		ereport(ERROR,
				(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
				 errmsg("no background worker is available"),
				 errdetail("A node serves %d such requests at a time, within max_worker_processes.",
						   READERS_MAX)));
	return MG_REPLY_ACCEPTED;
}

/* The MgCallServer of a reader.  The body is the number of the source. */
static MgDirectKind
read_source(const MgDirectMessage *request, StringInfo body, StringInfo reply)
{
	XactReadOnly = true;
	enable_timeout_after(STATEMENT_TIMEOUT, READ_MS);
	PG_TRY();
	{
		mgrepl_source_read(pq_getmsgbyte(body), reply);
	}
	PG_FINALLY();
	{
		disable_timeout(STATEMENT_TIMEOUT, false);
	}
	PG_END_TRY();
	return MG_REPLY_DONE;
}

void
mgrepl_statistics_main(const MgWork *work)
{
	MgDirectMessage request = {
		.member = work->args[ARG_MEMBER],.box = work->args[ARG_BOX],.call = work->key,
		.expires_us = mgrepl_deadline(MG_DIRECT_ACCEPTED_MS),
		.len = 1,.body = {(char) work->args[ARG_SOURCE]}
	};

	MemoryContextSwitchTo(TopMemoryContext);
	mgrepl_call_serve_as(MG_BOX_BACKEND(MgMyProcno()), &request, read_source, work->args[ARG_ROLE]);
}

/* ---- on the caller's node: which nodes to ask ---- */

/* Returns the index of the call to that node, or -1. */
static int
find_call(const MgDirectCall *calls, int n_calls, const char *node)
{
	for (int i = 0; i < n_calls; i++)
		if (strcmp(node, calls[i].name) == 0)
			return i;
	return -1;
}

/* A node outside the view has counters too, so a result without them would be too small. */
static void
require_all_nodes(const MgDirectCall *calls, int n_calls)
{
	int			n;
	const MgMemberHealth *known = mgrepl_health_members(&n);

	if (n == 0 && mgrepl_clustered())
		ereport(ERROR,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("could not read statistics on other nodes: this node is outside the "
						"cluster"),
				 errhint(NODES_HINT)));
	for (int i = 0; i < n; i++)
	{
		const MgMemberInfo *node = &known[i].member;

		if (node->role == MG_ROLE_DATA && strcmp(node->name, mgrepl_node_name) != 0 &&
			find_call(calls, n_calls, node->name) < 0)
			ereport(ERROR,
					(errcode(ERRCODE_CANNOT_CONNECT_NOW),
					 errmsg("could not read statistics on node \"%s\": the node is absent",
							node->name),
					 errhint(NODES_HINT " If the node will not return, call "
							 "mgrepl.forget_member().")));
	}
}

/* Keeps only the calls to the named nodes.  Returns true if this node is among the names. */
static bool
keep_named(ArrayType *names, MgDirectCall *calls, int *n_calls)
{
	bool		is_named[MG_MEMBERS_MAX] = {0};
	bool		has_self = false;
	int			n_kept = 0;
	Datum	   *values;
	int			n_values;

	deconstruct_array(names, TEXTOID, -1, false, TYPALIGN_INT, &values, NULL, &n_values);
	for (int v = 0; v < n_values; v++)
	{
		const char *name = TextDatumGetCString(values[v]);
		int			i = find_call(calls, *n_calls, name);

		if (i >= 0)
			is_named[i] = true;
		else if (strcmp(name, mgrepl_node_name) == 0)
			has_self = true;
		else
			ereport(ERROR,
					(errcode(ERRCODE_UNDEFINED_OBJECT),
					 errmsg("node \"%s\" is not a data member of the cluster", name),
					 errhint("Use a node name from mgrepl.members.")));
	}
	for (int i = 0; i < *n_calls; i++)
		if (is_named[i])
			calls[n_kept++] = calls[i];
	*n_calls = n_kept;
	return has_self;
}

/* ---- the result ---- */

/* Returns NULL for a null.  A query text can be in the encoding of another database. */
static char *
get_value(StringInfo from)
{
	if (pq_getmsgbyte(from) == 0)
		return NULL;
	return unconstify(char *, mgrepl_recode(pq_getmsgrawstring(from), InvalidOid));
}

/* Reads the names of a node's columns.  Returns each one's number in "desc", or 0 or less. */
static int *
match_columns(StringInfo from, TupleDesc desc, int *n_columns)
{
	int		   *numbers;

	*n_columns = (int) pq_getmsgint(from, 2);
	if (*n_columns == 0)
		ereport(ERROR, (errcode(ERRCODE_PROTOCOL_VIOLATION), errmsg("reply has no columns")));
	numbers = palloc(*n_columns * sizeof(int));
	for (int i = 0; i < *n_columns; i++)
		numbers[i] = SPI_fnumber(desc, pq_getmsgrawstring(from));
	return numbers;
}

/* A column that the node lacks is null. */
static Datum
get_row(StringInfo from, AttInMetadata *view, const int *numbers, int n_columns)
{
	char	  **texts = palloc0(view->tupdesc->natts * sizeof(char *));

	for (int i = 0; i < n_columns; i++)
	{
		char	   *value = get_value(from);

		if (numbers[i] > 0)
			texts[numbers[i] - 1] = value;
	}
	return HeapTupleGetDatum(BuildTupleFromCStrings(view, texts));
}

/* Adds one node's result of mgrepl_source_read(). */
static void
put_rows(const ReturnSetInfo *result, AttInMetadata *view, const char *node, StringInfo from)
{
	const char *since = get_value(from);
	int			n_columns;
	const int  *numbers = match_columns(from, view->tupdesc, &n_columns);
	Datum		values[COLUMN_COUNT] = {[COLUMN_NODE] = CStringGetTextDatum(node)};
	bool		nulls[COLUMN_COUNT] = {[COLUMN_SINCE] = since == NULL};
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "mgrepl statistics row",
												  ALLOCSET_DEFAULT_SIZES);

	if (since != NULL)
		values[COLUMN_SINCE] = DirectFunctionCall3(timestamptz_in, CStringGetDatum(since),
												   ObjectIdGetDatum(InvalidOid), Int32GetDatum(-1));
	while (from->cursor < from->len)
	{
		MemoryContext outer = MemoryContextSwitchTo(scratch);

		CHECK_FOR_INTERRUPTS();
		values[COLUMN_STAT] = get_row(from, view, numbers, n_columns);
		tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
		MemoryContextSwitchTo(outer);
		MemoryContextReset(scratch);
	}
	MemoryContextDelete(scratch);
	pfree(from->data);
}

/* Adds the rows of the members, or raises an error if one does not return them. */
static void
put_members(const ReturnSetInfo *result, AttInMetadata *view, int source, MgDirectCall *calls,
			int n)
{
	int64		deadline_us = mgrepl_deadline(MG_DIRECT_TIMEOUT_MS);
	StringInfo	body = makeStringInfo();

	pq_sendint32(body, mgrepl_database_number());
	pq_sendbyte(body, reads_all_statistics());
	mgrepl_call_put_string(body, mgrepl_source_name(source));
	while (n > 0)
	{
		const MgDirectCall *silent = NULL;
		int			n_busy = 0;

		mgrepl_call_as_caller(calls, n, MG_REQUEST_STATISTICS, body, MG_DIRECT_TIMEOUT_MS);

		/* One member's timeout also ends the wait for the others, so name the right one. */
		for (int i = 0; i < n; i++)
			if (calls[i].result <= MG_REPLY_PART &&
				(silent == NULL || calls[i].deadline_us < silent->deadline_us))
				silent = &calls[i];
		if (silent != NULL)
			mgrepl_call_report_failure(silent, ERROR, "read statistics");
		for (int i = 0; i < n; i++)
		{
			if (calls[i].result == MG_REPLY_DONE)
				put_rows(result, view, calls[i].name, &calls[i].reply);
			else if (mgrepl_call_error_code(&calls[i]) == ERRCODE_CONFIGURATION_LIMIT_EXCEEDED &&
					 !mgrepl_deadline_passed(deadline_us))
				calls[n_busy++] = calls[i];
			else
				mgrepl_call_report_failure(&calls[i], ERROR, "read statistics");
		}
		n = n_busy;
		if (n > 0)
			mgrepl_sleep(ASK_AGAIN_MS, MG_WAIT_ANSWER);
	}
}

PG_FUNCTION_INFO_V1(mgrepl_on_all_nodes);

/* on_all_nodes(view anyelement, nodes text[]) returns table (node, counted_since, stat) */
Datum
mgrepl_on_all_nodes(PG_FUNCTION_ARGS)
{
	const ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	Oid			type = get_fn_expr_argtype(fcinfo->flinfo, 0);
	int			source = mgrepl_source_of_type(type);
	AttInMetadata *view = TupleDescGetAttInMetadata(lookup_rowtype_tupdesc_copy(type, -1));
	MgDirectCall calls[MG_MEMBERS_MAX];
	int			n = mgrepl_call_members(calls);
	bool		reads_self = true;

	mgrepl_require_database();
	InitMaterializedSRF(fcinfo, 0);
	if (PG_ARGISNULL(1))
		require_all_nodes(calls, n);
	else
		reads_self = keep_named(PG_GETARG_ARRAYTYPE_P(1), calls, &n);
	if (reads_self)
	{
		StringInfo	local = makeStringInfo();

		mgrepl_source_read(source, local);
		put_rows(result, view, mgrepl_node_name, local);
	}
	put_members(result, view, source, calls, n);
	return (Datum) 0;
}
