/*
 * pg/ddl/run.c - another node's statement is run here, in the surroundings that
 * pg/ddl/apply.c has made for it.
 *
 * The origin has run it with success, so it is carried out and not judged again:
 *
 * - Constraints that the present rows were held against there are taken over as
 *	 valid.  Only rows of unlogged tables, which are this node's own, are looked at.
 * - No event trigger and no TRUNCATE trigger fires, whatever ENABLE says: what
 *	 they did at the origin comes as rows.  Event triggers belong to a complete
 *	 query, so statements run here as parts of one; a TRUNCATE goes around the
 *	 triggers in the relation cache.
 * - A tablespace is a matter of each server: one that is not here, or that the
 *	 role may not use here, gives way to the database's own, with a log line.
 *	 One that a partition or an index inherits is used without the right.
 */
#include "postgres.h"

#include "access/xact.h"
#include "miscadmin.h"
#include "tcop/dest.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/snapmgr.h"

#include "pg/capture/install.h"
#include "pg/catalog/ddl_local.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/catalog/row_names.h"
#include "pg/ddl/contents.h"
#include "pg/ddl/plan/create_database.h"
#include "pg/ddl/plan/databases.h"
#include "pg/ddl/plan/statement_type.h"
#include "pg/ddl/prepare.h"
#include "pg/ddl/reconcile/attach.h"
#include "pg/ddl/reconcile/before.h"
#include "pg/ddl/reconcile/changes.h"
#include "pg/ddl/reconcile/indexes.h"
#include "pg/ddl/reconcile/reindex.h"
#include "pg/ddl/reconcile/repair.h"
#include "pg/ddl/reconcile/type_oids.h"
#include "pg/ddl/reconcile/unlogged.h"
#include "pg/ddl/run.h"
#include "pg/ddl/statements.h"
#include "pg/node/error.h"
#include "pg/util/compat.h"
#include "pg/writeset/ddl_inside.h"

/* False if it is done already. */
static bool
prepare(const DdlStatementType *type, Node *stmt, DdlApplying *applying)
{
	if ((IsA(stmt, CreatedbStmt) && mgrepl_database_apply_create((CreatedbStmt *) stmt)) ||
		mgrepl_database_carry_out(stmt))
		return false;

	/*
	 * IF NOT EXISTS has found nothing at the origin, or the statement would not have come.  What is
	 * under that name here is not what it is to make (pg/ddl/reconcile/repair.c).
	 */
	if (type->if_not_exists != 0)
		DdlField(bool, stmt, type->if_not_exists) = false;
	mgrepl_ddl_free_statistics_names(stmt);
	return type->before == NULL || type->before(stmt, applying);
}

/* As an extension's script is run (commands/extension.c), utility statements only. */
static void
run_one(RawStmt *raw, const char *sql)
{
	List	   *plans;
	ListCell   *lc;

	CommandCounterIncrement();
	PushActiveSnapshot(GetTransactionSnapshot());
	plans = pg_plan_queries(pg_analyze_and_rewrite_fixedparams(raw, sql, NULL, 0, NULL), sql, 0,
							NULL);
	PopActiveSnapshot();
	foreach(lc, plans)
	{
		PlannedStmt *pstmt = lfirst_node(PlannedStmt, lc);
		List	   *locked;

		if (pstmt->utilityStmt == NULL || IsA(pstmt->utilityStmt, TransactionStmt))
			ereport(ERROR,
					(errcode(ERRCODE_DATA_CORRUPTED),
					 errmsg("unexpected type of replicated statement")));
		/* The origin has computed the rows, which come behind it. */
		if (IsA(pstmt->utilityStmt, CreateTableAsStmt))
			((CreateTableAsStmt *) pstmt->utilityStmt)->into->skipData = true;
		CommandCounterIncrement();
		PushActiveSnapshot(GetTransactionSnapshot());
		locked = mgrepl_ddl_order_indexes(pstmt->utilityStmt);
		mgrepl_type_oids_begin_attempt();
		ProcessUtility(pstmt, sql, false, PROCESS_UTILITY_SUBCOMMAND, NULL, NULL, None_Receiver,
					   NULL);
		PopActiveSnapshot();
		mgrepl_ddl_inside.uncopied = NIL;
		mgrepl_ddl_unlock_indexes(locked);
		mgrepl_ddl_settle_attached(pstmt->utilityStmt);
		mgrepl_ddl_install_triggers(pstmt->utilityStmt);
	}
}

static void
run_part(RawStmt *raw, const char *sql)
{
	const DdlStatementType *type = mgrepl_ddl_statement_type(raw->stmt);
	bool		more;
	List	   *held;
	List	   *renamed;
	DdlApplying applying = {.sql = sql};

	CommandCounterIncrement();
	PushActiveSnapshot(GetTransactionSnapshot());
	(void) mgrepl_ddl_reached(raw->stmt, &held);
	renamed = mgrepl_row_names_changed_by(raw->stmt, held);
	more = prepare(type, raw->stmt, &applying);
	PopActiveSnapshot();
	if (more)
	{
		run_one(raw, sql);
		if (type->after != NULL)
			type->after(raw->stmt);
	}
	mgrepl_ddl_run_deferred(raw->stmt, &applying);
	mgrepl_row_names_lock(renamed);
	mgrepl_ddl_lock_reached(raw->stmt, held);
	mgrepl_changes_note_statement(raw->stmt);
}

typedef struct Whole
{
	RawStmt    *raw;
	const char *sql;
} Whole;

static void
run_whole(void *arg)
{
	Whole	   *whole = arg;
	List	   *parts;
	ListCell   *lc;
	CommandId	since;
	bool		emptied;
	Oid			logged;

	mgrepl_ddl_taken = NIL;
	mgrepl_ddl_made = mgrepl_ddl_statement_type(whole->raw->stmt)->adds_constraints ?
		&mgrepl_ddl_taken : NULL;
	CommandCounterIncrement();
	since = GetCurrentCommandId(false);
	PushActiveSnapshot(GetTransactionSnapshot());
	emptied = mgrepl_ddl_alters_emptied(whole->raw->stmt);
	logged = mgrepl_ddl_becomes_logged(whole->raw->stmt);
	if (OidIsValid(logged))
		mgrepl_ddl_save_replaced_rows(logged);
	parts = mgrepl_ddl_takes_missing_values(whole->raw->stmt) ? NIL : mgrepl_ddl_parts(whole->raw);
	PopActiveSnapshot();
	foreach(lc, parts)
		run_part(lfirst_node(RawStmt, lc), whole->sql);
	mgrepl_ddl_made = NULL;
	PushActiveSnapshot(GetTransactionSnapshot());
	mgrepl_ddl_check_own_rows(whole->raw->stmt, mgrepl_ddl_taken);
	if (OidIsValid(logged))
		mgrepl_ddl_empty_referring(logged);
	PopActiveSnapshot();

	/*
	 * The origin may not have written the table anew.  It names the indexes that it has made valid,
	 * behind the rows.
	 */
	if (emptied)
		mgrepl_ddl_restore_invalid(since);

	/*
	 * A function of a session's temporary type can fit a call better than the one that the origin
	 * has found.
	 */
	mgrepl_ddl_require_no_temporary(whole->raw->stmt);
}

/* Analysis changes the tree, so each try has its own copy. */
ErrorData *
mgrepl_ddl_try_once(const RawStmt *raw, const char *sql)
{
	return mgrepl_try(run_whole, &(Whole) {copyObject(unconstify(RawStmt *, raw)), sql});
}

void
mgrepl_ddl_run_unchanged(const char *sql)
{
	ListCell   *lc;

	foreach(lc, pg_parse_query(sql))
	{
		RawStmt    *raw = lfirst_node(RawStmt, lc);

		/* CONCURRENTLY needs a temporary table, which a restricted operation cannot create. */
		if (IsA(raw->stmt, RefreshMatViewStmt))
			((RefreshMatViewStmt *) raw->stmt)->concurrent = false;
		run_one(raw, sql);
	}
	CommandCounterIncrement();
}

int
mgrepl_ddl_sec_context(const char *sql)
{
	int			context = 0;
	ListCell   *lc;

	foreach(lc, pg_parse_query(sql))
	{
		context |= SECURITY_LOCAL_USERID_CHANGE;
		if (!mgrepl_ddl_statement_type(lfirst_node(RawStmt, lc)->stmt)->unrestricted)
			context |= SECURITY_RESTRICTED_OPERATION;
	}
	return context;
}
