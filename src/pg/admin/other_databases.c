/*
 * pg/admin/other_databases.c - see other_databases.h.
 */
#include "postgres.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_authid.h"
#include "commands/defrem.h"
#include "executor/spi.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "tcop/tcopprot.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/snapmgr.h"
#include "utils/tuplestore.h"

#include "pg/admin/other_databases.h"
#include "pg/node/database_map.h"
#include "pg/node/error.h"
#include "pg/util/compat.h"
#include "pg/util/recode.h"
#include "pg/util/run_as.h"
#include "pg/util/session.h"
#include "pg/util/visit.h"

#define VISITS_MAX	10			/* of a database whose visitor is interrupted */

/* The current database's rows cover what all databases share. */
#define HASH_QUERY \
	"SELECT table_name, hash FROM pg_temp.own_database_hash(%s) " \
	"WHERE table_name NOT IN ('[role]', '[membership]', '[role setting]', '[database]')"

PG_FUNCTION_INFO_V1(mgrepl_other_databases);
PG_FUNCTION_INFO_V1(mgrepl_other_database_hash);

typedef struct Request
{
	Oid			role;
	int			lock_timeout_ms;
	bool		positions;
	char		functions[FLEXIBLE_ARRAY_MEMBER];	/* CREATE FUNCTION statements */
} Request;

/* ---- the visitor ---- */

static void
run_query(const char *sql, bool read_only)
{
	int			result = SPI_execute(sql, read_only, 0);

	if (result < 0)
		elog(ERROR, "mgrepl: could not execute a statement: %s", SPI_result_code_string(result));
}

/* ProcessUtility() would fire the database's event triggers, as a superuser. */
static void
create_functions(const Request *request)
{
	GrantStmt  *grant = makeNode(GrantStmt);
	RoleSpec   *everybody = makeNode(RoleSpec);
	ListCell   *cell;

	mgrepl_session_override("check_function_bodies", "off");
	foreach(cell, pg_parse_query(request->functions))
	{
		ParseState *state = make_parsestate(NULL);

		state->p_sourcetext = request->functions;
		(void) CreateFunction(state, castNode(CreateFunctionStmt,
											  lfirst_node(RawStmt, cell)->stmt));
		CommandCounterIncrement();
	}

	/* Default privileges can withhold new functions from PUBLIC. */
	everybody->roletype = ROLESPEC_PUBLIC;
	grant->is_grant = true;
	grant->targtype = ACL_TARGET_ALL_IN_SCHEMA;
	grant->objtype = OBJECT_FUNCTION;
	grant->objects = list_make1(makeString("pg_temp"));
	grant->grantees = list_make1(everybody);
	ExecuteGrantStmt(grant);
	CommandCounterIncrement();
}

/* Each row is sent as two messages.  An empty one is a null. */
static void
send_hashes(const Request *request)
{
	PushActiveSnapshot(GetTransactionSnapshot());
	SPI_connect();
	run_query(psprintf(HASH_QUERY, request->positions ? "true" : "false"), true);
	for (uint64 i = 0; i < SPI_processed; i++)
		for (int column = 1; column <= 2; column++)
		{
			const char *value = SPI_getvalue(SPI_tuptable->vals[i], SPI_tuptable->tupdesc, column);

			mgrepl_visit_send(mgrepl_visit_caller(), value != NULL ? value : "",
							  value != NULL ? strlen(value) + 1 : 1);
		}
	SPI_finish();
}

void
mgrepl_hash_this_database(void)
{
	const Request *request = mgrepl_visit_argument();

	mgrepl_session_override("lock_timeout", psprintf("%d", request->lock_timeout_ms));
	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	PushActiveSnapshot(GetTransactionSnapshot());
	create_functions(request);
	PopActiveSnapshot();

	/* The caller's privileges decide what may be read. */
	XactReadOnly = true;
	MG_RUN_AS(request->role, MG_RUN_DEFINER | MG_RUN_RESTRICTED);
	{
		send_hashes(request);
	}
	MG_END_RUN();
	AbortCurrentTransaction();
}

/* ---- the caller ---- */

/* other_databases(OUT oid oid, OUT name text) returns setof record */
Datum
mgrepl_other_databases(PG_FUNCTION_ARGS)
{
	const ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	List	   *databases = mgrepl_in_database() ? mgrepl_database_list() : NIL;
	ListCell   *cell;

	InitMaterializedSRF(fcinfo, 0);
	foreach(cell, databases)
	{
		/* The list lacks the main database, which takes the place of the current one. */
		Oid			listed = ((const MgDatabase *) lfirst(cell))->oid;
		Oid			database = listed != MyDatabaseId ? listed : mgrepl_replicated_database();
		const char *name = mgrepl_recode_database_name(database);
		Datum		values[] = {ObjectIdGetDatum(database), 0};
		bool		nulls[lengthof(values)] = {0};

		if (name == NULL)
			continue;
		values[1] = CStringGetTextDatum(name);
		tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
	}
	return (Datum) 0;
}

static bool
still_exists(Oid database)
{
	AcceptInvalidationMessages();
	return mgrepl_database_is_replicated(database) &&
		mgrepl_recode_database_name(database) != NULL;
}

/*
 * Why the database cannot be visited, or NULL.  A visitor is not subject to pg_hba.conf, so the
 * privileges on the database and its tables are not enough.
 */
static const char *
find_obstacle(Oid database)
{
	if (RecoveryInProgress())
		return "Other databases cannot be hashed during recovery.";
	if (!has_privs_of_role(GetUserId(), ROLE_PG_READ_ALL_DATA) ||
		!DatumGetBool(DirectFunctionCall2(has_database_privilege_id, ObjectIdGetDatum(database),
										  CStringGetTextDatum("CONNECT"))))
		return "The privileges of pg_read_all_data and CONNECT on the database are required.";
	return NULL;
}

/* The statements are run by a superuser, so they must not be an argument of the SQL function. */
static void
build_request(StringInfo request, bool positions)
{
	Request		header = {.role = GetUserId(),.lock_timeout_ms = LockTimeout,
	.positions = positions};

	initStringInfo(request);
	appendBinaryStringInfo(request, (const char *) &header, offsetof(Request, functions));
	SPI_connect();
	run_query("SELECT mgrepl.temporary_functions(false)", true);
	appendStringInfoString(request, SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1));
	SPI_finish();
}

/* Returns the visitor's messages, or NIL if the database has been dropped. */
static List *
fetch_hashes(Oid database, const StringInfoData *request)
{
	for (int visits = 1;; visits++)
	{
		MgVisit    *visit = mgrepl_visit_begin(database, "mgrepl_hash_this_database",
											   request->data, request->len + 1);
		List	   *texts = NIL;
		const char *text;
		const ErrorData *error;

		while ((text = mgrepl_visit_receive(visit, NULL, MG_VISIT_NO_TIMEOUT)) != NULL)
			texts = lappend(texts, pstrdup(text));
		error = mgrepl_visit_end(visit, MG_VISIT_NO_TIMEOUT);
		if (error == NULL)
			return texts;
		if (!still_exists(database))
			return NIL;
		if (visits == VISITS_MAX || (error->sqlerrcode != ERRCODE_ADMIN_SHUTDOWN &&
									 error->sqlerrcode != ERRCODE_T_R_SERIALIZATION_FAILURE))
			mgrepl_visit_raise(database, error);
	}
}

static void
put_hash(const ReturnSetInfo *result, const char *name, const char *hash)
{
	Datum		values[] = {CStringGetTextDatum(name), CStringGetTextDatum(hash)};
	bool		nulls[] = {false, hash[0] == '\0'};

	tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
}

/* other_database_hash(database oid, positions boolean) returns table (table_name, hash) */
Datum
mgrepl_other_database_hash(PG_FUNCTION_ARGS)
{
	const ReturnSetInfo *result = (ReturnSetInfo *) fcinfo->resultinfo;
	Oid			database = PG_GETARG_OID(0);
	const char *obstacle;
	StringInfoData request;
	List	   *texts;

	mgrepl_require_database();
	InitMaterializedSRF(fcinfo, 0);
	if (!still_exists(database))
		return (Datum) 0;
	obstacle = find_obstacle(database);
	if (obstacle != NULL)
	{
		ereport(WARNING,
				(errmsg("skipping database \"%s\"", mgrepl_recode_database_name(database)),
				 errdetail("%s", obstacle)));
		put_hash(result, "[not hashed]", "");
		return (Datum) 0;
	}
	build_request(&request, PG_GETARG_BOOL(1));
	texts = fetch_hashes(database, &request);
	for (int i = 0; i + 1 < list_length(texts); i += 2)
		put_hash(result, mgrepl_recode(list_nth(texts, i), database), list_nth(texts, i + 1));
	return (Datum) 0;
}
