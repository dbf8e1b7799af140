/*
 * pg/hooks/unreplicated_writes.c - see unreplicated_writes.h.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "commands/dbcommands.h"
#include "miscadmin.h"
#include "parser/parsetree.h"
#include "tcop/utility.h"
#include "utils/lsyscache.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_tree.h"
#include "pg/ddl/plan/shared.h"
#include "pg/ddl/statements.h"
#include "pg/hooks/unreplicated_writes.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/node/shmem.h"
#include "pg/storage/served_database.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/writeset/ready.h"

static bool has_warned = false;

/* Unlike mgrepl_clustered(), this neither waits for the provider nor raises an error. */
static bool
should_warn(void)
{
	return !mgrepl_in_database() && !has_warned && mgrepl_replicate && !XactReadOnly &&
		mgrepl_shared != NULL && pg_atomic_read_u32(&mgrepl_shared->clustered) == MG_CLUSTERED_YES;
}

static void
note_write(void)
{
	mgrepl_served_require_write();
	if (!should_warn())
		return;
	has_warned = true;
	ereport(WARNING,
			(errmsg("changes to database \"%s\" are not replicated",
					get_database_name(MyDatabaseId)),
			 errdetail("Each node has its own contents in this database."),
			 errhint("To replicate it, use mgreplctl add-database.")));
}

/* The relation need not be locked, or exist. */
static bool
is_permanent_table(Oid relid)
{
	HeapTuple	row = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	const FormData_pg_class *form;
	bool		result;

	if (!HeapTupleIsValid(row))
		return false;
	form = (Form_pg_class) GETSTRUCT(row);
	result = relid >= FirstNormalObjectId && form->relpersistence != RELPERSISTENCE_TEMP &&
		(form->relkind == RELKIND_RELATION || form->relkind == RELKIND_PARTITIONED_TABLE ||
		 form->relkind == RELKIND_MATVIEW);
	ReleaseSysCache(row);
	return result;
}

static bool
uses_table(const PlannedStmt *plan)
{
	ListCell   *cell;

	foreach(cell, plan->rtable)
	{
		const RangeTblEntry *rte = lfirst_node(RangeTblEntry, cell);

		if (rte->rtekind == RTE_RELATION && is_permanent_table(rte->relid))
			return true;
	}
	return false;
}

void
mgrepl_unreplicated_before_plan(const PlannedStmt *plan)
{
	ListCell   *cell;

	if (mgrepl_in_database() || !uses_table(plan))
		return;
	foreach(cell, MgResultRelations(plan))
	{
		if (is_permanent_table(rt_fetch(lfirst_int(cell), plan->rtable)->relid))
		{
			note_write();
			return;
		}
	}
	mgrepl_served_require_read();
}

typedef struct Classification
{
	Node	   *parsetree;
	const char *sql;
	DdlPlan		plan;
} Classification;

static void
classify(void *arg)
{
	Classification *c = arg;

	mgrepl_ddl_make_plan(&c->plan, c->parsetree, c->sql, c->sql);
}

static bool
may_change_schema(Node *parsetree)
{
	const DdlStatementType *type = mgrepl_ddl_statement_type(mgrepl_ddl_explained(parsetree));

	return type->what != DDL_LOCAL && !mgrepl_ddl_is_shared(type, parsetree) &&
		(IsA(parsetree, TruncateStmt) || GetCommandLogLevel(parsetree) == LOGSTMT_DDL);
}

/* A statement that cannot be classified is left to report its own error. */
static bool
changes_schema(Node *parsetree, const char *sql)
{
	Classification c = {parsetree, sql};
	ErrorData  *error;

	error = mgrepl_try_to_look(classify, &c);
	if (error != NULL && mgrepl_ddl_may_pass(error))
		mgrepl_rethrow(error);
	return error == NULL && c.plan.what != DDL_LOCAL;
}

void
mgrepl_unreplicated_before_utility(const PlannedStmt *statement, const char *sql)
{
	Node	   *parsetree = statement->utilityStmt;
	const CopyStmt *copy = IsA(parsetree, CopyStmt) ? (CopyStmt *) parsetree : NULL;

	if (IsA(parsetree, DropdbStmt) && !mgrepl_is_applier)
		mgrepl_served_require_here(((DropdbStmt *) parsetree)->dbname);
	if (IsA(parsetree, TransactionStmt) || mgrepl_in_database())
		return;
	if (copy == NULL)
	{
		if (may_change_schema(parsetree) && (should_warn() || mgrepl_served_is_contested()) &&
			changes_schema(parsetree, sql))
			note_write();
	}
	else if (copy->relation != NULL &&
			 is_permanent_table(RangeVarGetRelid(copy->relation, NoLock, true)))
	{
		if (copy->is_from)
			note_write();
		else
			mgrepl_served_require_read();
	}
}
