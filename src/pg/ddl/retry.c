/*
 * pg/ddl/retry.c - runs a replicated statement on an applier until it succeeds or no remedy is
 * left.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_tablespace.h"
#include "commands/tablespace.h"
#include "tcop/tcopprot.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "pg/ddl/concurrent/index.h"
#include "pg/ddl/extension.h"
#include "pg/ddl/plan/databases.h"
#include "pg/ddl/reconcile/before.h"
#include "pg/ddl/reconcile/built_on.h"
#include "pg/ddl/reconcile/digest.h"
#include "pg/ddl/reconcile/inlined.h"
#include "pg/ddl/reconcile/kept_rows.h"
#include "pg/ddl/reconcile/old_rows.h"
#include "pg/ddl/reconcile/own_index.h"
#include "pg/ddl/reconcile/pending.h"
#include "pg/ddl/reconcile/remedy.h"
#include "pg/ddl/reconcile/repair.h"
#include "pg/ddl/reconcile/sessions.h"
#include "pg/ddl/reconcile/unlogged.h"
#include "pg/ddl/retry.h"
#include "pg/ddl/run.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/patch/caches.h"
#include "pg/patch/error_texts.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/environment.h"
#include "pg/writeset/in_trial.h"

/* Of one statement: each takes away one kind of obstacle. */
#define REPAIRS_MAX		6

/* ---- remedies that run as the role of the statement ---- */

/*
 * A partition takes the tablespace of its table, and an index that of the one that it copies.  No
 * word of the statement can be changed for that, and PostgreSQL asks for the right.  So all roles
 * have it for the next try. Only this process's cache says so: a prepared transaction would keep a
 * changed row of the catalog locked. If the cache forgets it meanwhile, the statement fails again
 * and comes back here.
 */
static bool
lend_tablespace(MgFailure *failure)
{
	const char *name = mgrepl_error_denied_tablespace(failure->error);
	Oid			tablespace;

	if (name == NULL)
		return false;
	tablespace = get_tablespace_oid(name, true);
	if (!OidIsValid(tablespace) ||
		MgTablespaceAclCheck(tablespace, ACL_ID_PUBLIC, ACL_CREATE) == ACLCHECK_OK)
		return false;
	mgrepl_cache_grant_tablespace(tablespace);
	ereport(LOG,
			(errmsg("mgrepl: replicated statement uses tablespace \"%s\" although its role lacks "
					"privileges on it on this node",
					get_tablespace_name(tablespace)),
			 errhint("GRANT ... ON TABLESPACE is not replicated. Run it on each node.")));

	/* debug_discard_caches keeps nothing. */
	return MgTablespaceAclCheck(tablespace, ACL_ID_PUBLIC, ACL_CREATE) == ACLCHECK_OK;
}

/* Only changes the error's class, so that the applier waits for an operator to help. */
static bool
mark_missing_files(MgFailure *failure)
{
	ErrorData  *error = failure->error;

	if (mgrepl_ddl_lacks_files(error, failure->stmt))
	{
		error->sqlerrcode = ERRCODE_UNDEFINED_FILE;
		error->hint = pstrdup("Install the same package as on the other nodes. Restart the server "
							  "if it keeps waiting.");
	}
	return false;
}

static bool
skip_other_database(MgFailure *failure)
{
	if (!mgrepl_database_pass_over(failure->error, failure->stmt))
		return false;
	failure->stmt = NULL;
	return true;
}

/*
 * Its expressions may call what a user has written, which can fail on one node
 * and not on another.  An index that is not unique decides nothing: it is made,
 * not used, and waits for REINDEX, so that no such function puts a node out.
 */
static bool
make_unbuilt(const ErrorData *error, IndexStmt *stmt, const char *sql)
{
	Oid			relid = RangeVarGetRelid(stmt->relation, ShareLock, true);
	Oid			index;

	if (stmt->unique || stmt->primary || stmt->excludeOpNames != NIL || !OidIsValid(relid))
		return false;
	PushActiveSnapshot(GetTransactionSnapshot());
	index = mgrepl_ddl_make_unbuilt(relid, stmt, sql);
	PopActiveSnapshot();
	ereport(LOG,
			(errmsg("mgrepl: could not build index \"%s\" of a replicated statement "
					"on this node: %s", get_rel_name(index), error->message),
			 errhint("The index is not used on this node until it is rebuilt with REINDEX.")));
	return true;
}

static bool
create_index_unbuilt(MgFailure *failure)
{
	return IsA(failure->stmt, IndexStmt) &&
		make_unbuilt(failure->error, (IndexStmt *) failure->stmt, failure->sql);
}

static bool
leave_index_unbuilt(MgFailure *failure)
{
	return IsA(failure->stmt, ReindexStmt) &&
		mgrepl_index_stays_unbuilt(failure->error, (ReindexStmt *) failure->stmt);
}

/* ---- the table of remedies ---- */

typedef enum ErrorClass
{
	ANY_ERROR,

	/* The SQLSTATE indicates a transient error, but the error would recur. */
	FUNCTION_ERROR,				/* a function has chosen the SQLSTATE */
	FILE_ERROR,					/* otherwise, a file is missing */

	PERMANENT_ERROR,			/* not transient */
	LOCAL_ERROR,				/* permanent, and this node's own objects may be the cause */
	DEFINITION_ERROR,			/* local, and about names, privileges or dependencies */
	PARAMETER_ERROR				/* local, and about an invalid value */
} ErrorClass;

/* Flags of a remedy */
#define COUNTED			0x01	/* counts against REPAIRS_MAX, and is not tried beyond it */
#define SUPERUSER		0x02	/* runs as the bootstrap superuser */
#define NEW_COMMAND		0x04	/* success is followed by CommandCounterIncrement() */
#define FINAL			0x08	/* success completes the statement; no attempt follows */
#define DIVERGES		0x10	/* accepts another result than the origin's; never in a trial */

#define REPAIR			(COUNTED | SUPERUSER | NEW_COMMAND)

typedef struct Remedy
{
	const char *name;
	ErrorClass	errors;
	int			flags;
	MgRemedyFunction function;
} Remedy;

/* Tried in this order until one returns true.  See reconcile/README.md before adding one. */
static const Remedy remedies[] = {
	{"drop pending columns", ANY_ERROR, SUPERUSER | NEW_COMMAND, mgrepl_pending_drop},
	{"lend tablespace", ANY_ERROR, 0, lend_tablespace},
	{"empty rejected unlogged rows", FUNCTION_ERROR, COUNTED | SUPERUSER, mgrepl_ddl_empty_refused},
	{"drop orphaned temporary tables", FILE_ERROR, COUNTED | SUPERUSER, mgrepl_ddl_remove_fileless},
	{"mark missing files", ANY_ERROR, 0, mark_missing_files},

	/* Not counted: it is needed once for each function, and a statement can use many. */
	{"disable inlining", PERMANENT_ERROR, 0, mgrepl_ddl_try_without_inlining},

	{"skip other database", LOCAL_ERROR, COUNTED | NEW_COMMAND, skip_other_database},
	{"reword CHECK constraints", LOCAL_ERROR, REPAIR, mgrepl_ddl_reword_checks},
	{"create missing indexes", LOCAL_ERROR, REPAIR, mgrepl_ddl_make_built_on},
	{"re-create foreign keys in order", LOCAL_ERROR, REPAIR, mgrepl_ddl_try_references_in_order},
	{"terminate sessions", LOCAL_ERROR, REPAIR, mgrepl_ddl_end_sessions},
	{"drop temporary objects", DEFINITION_ERROR, REPAIR, mgrepl_ddl_drop_temporary_objects},
	{"resolve node-local indexes", DEFINITION_ERROR, REPAIR, mgrepl_ddl_settle_indexes},
	{"move sequences into bounds", PARAMETER_ERROR, REPAIR, mgrepl_ddl_move_sequences},
	{"ignore deleted rows", LOCAL_ERROR, REPAIR, mgrepl_ddl_try_without_old_rows},
	{"run without indexes", LOCAL_ERROR, REPAIR, mgrepl_ddl_try_without_indexes},
	{"keep roles", LOCAL_ERROR, REPAIR, mgrepl_ddl_keep_roles},
	{"empty unlogged tables", LOCAL_ERROR, REPAIR, mgrepl_ddl_empty_examined},
	{"skip index statement", LOCAL_ERROR, REPAIR, mgrepl_ddl_skip_index_statement},
	{"create index as invalid", LOCAL_ERROR, COUNTED | FINAL | DIVERGES, create_index_unbuilt},
	{"leave index invalid", LOCAL_ERROR, COUNTED | FINAL | DIVERGES, leave_index_unbuilt},
};

static bool
is_of_class(const MgFailure *failure, ErrorClass errors)
{
	const ErrorData *error = failure->error;
	int			code = error->sqlerrcode;
	bool		transient = mgrepl_ddl_may_pass(error);

	/* Nothing local blocks a TRUNCATE: it has run before a statement that it depends on. */
	bool		local = !transient && !IsA(failure->stmt, TruncateStmt);

	switch (errors)
	{
		case ANY_ERROR:
			return true;
		case FUNCTION_ERROR:
			return transient && mgrepl_ddl_is_raised_by_function(error);
		case FILE_ERROR:
			return transient && !mgrepl_ddl_is_raised_by_function(error) &&
				code == ERRCODE_UNDEFINED_FILE;
		case PERMANENT_ERROR:
			return !transient;
		case LOCAL_ERROR:
			return local;
		case DEFINITION_ERROR:
			return local &&
				(ERRCODE_TO_CATEGORY(code) == ERRCODE_SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION ||
				 code == ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST ||
				 code == ERRCODE_FEATURE_NOT_SUPPORTED);
		case PARAMETER_ERROR:
			return local && code == ERRCODE_INVALID_PARAMETER_VALUE;
	}
	return false;
}

static bool
try_remedy(const Remedy *remedy, MgFailure *failure)
{
	bool		helps;

	if (!(remedy->flags & SUPERUSER))
		return remedy->function(failure);
	MG_RUN_AS(BOOTSTRAP_SUPERUSERID, MG_RUN_SAME_PATH);
	{
		helps = remedy->function(failure);
	}
	MG_END_RUN();
	return helps;
}

/*
 * Returns the first remedy that succeeds, or NULL.  Some outlast a rollback, so none is tried for a
 * transaction that is still running.  Its statement runs again at COMMIT.
 */
static const Remedy *
try_remedies(MgFailure *failure)
{
	if (mgrepl_in_pieces())
		return NULL;
	for (size_t i = 0; i < lengthof(remedies); i++)
	{
		const Remedy *remedy = &remedies[i];

		if (!is_of_class(failure, remedy->errors) ||
			((remedy->flags & DIVERGES) &&
			 (mgrepl_in_trial() || mgrepl_environment_is_to_blame(failure->error))) ||
			((remedy->flags & COUNTED) && mgrepl_remedy_state.repairs >= REPAIRS_MAX))
			continue;
		if (try_remedy(remedy, failure))
			return remedy;
	}
	return NULL;
}

/* Returns true if the statement needs another attempt.  Raises the error if no remedy helps. */
static bool
remedy_error(ErrorData *error, RawStmt *raw, const char *sql)
{
	MgFailure	failure = {.error = error,.stmt = raw->stmt,.sql = sql};
	uint64		ended = mgrepl_ddl_sessions_ended;
	const Remedy *remedy = try_remedies(&failure);

	if (remedy == NULL)
		mgrepl_rethrow(error);
	elog(DEBUG1, "mgrepl: applied remedy \"%s\" to a replicated statement", remedy->name);

	/* Terminating sessions is free: however many there are, the nodes have not diverged. */
	if ((remedy->flags & COUNTED) && mgrepl_ddl_sessions_ended == ended)
		mgrepl_remedy_state.repairs++;
	FreeErrorData(error);
	if (remedy->flags & NEW_COMMAND)
		CommandCounterIncrement();
	if (remedy->flags & DIVERGES)
		mgrepl_digest_expects_difference = true;
	raw->stmt = failure.stmt;
	return raw->stmt != NULL && !(remedy->flags & FINAL);
}

/* ---- running a statement ---- */

void
mgrepl_ddl_run(const char *sql)
{
	ListCell   *lc;

	mgrepl_digest_expects_difference = false;
	mgrepl_digest_skips_result = false;
	foreach(lc, pg_parse_query(sql))
	{
		RawStmt    *raw = lfirst_node(RawStmt, lc);
		ErrorData  *error;

		mgrepl_remedy_state_reset();
		mgrepl_ddl_forget_calls();
		mgrepl_ddl_renew_range_calls();
		mgrepl_ddl_forget_operators(raw->stmt);

		/* What EXPLAIN ANALYZE has made at the origin. */
		if (IsA(raw->stmt, ExplainStmt))
			raw->stmt = ((ExplainStmt *) raw->stmt)->query;
		if (mgrepl_ddl_replace_outdated_version(raw->stmt))
			mgrepl_digest_skips_result = true;

		while ((error = mgrepl_ddl_try_once(raw, sql)) != NULL)
		{
			mgrepl_ddl_made = NULL;
			mgrepl_ddl_inside.uncopied = NIL;
			if (!remedy_error(error, raw, sql))
				break;
		}
	}
	mgrepl_ddl_forget_emptied();
	mgrepl_ddl_forget_built_on();
	CommandCounterIncrement();
}

void
mgrepl_ddl_end_run(void)
{
	mgrepl_kept_rows_forget();
	mgrepl_remedy_state_reset();
	mgrepl_cache_revoke_tablespaces();
}
