/*
 * pg/ddl/rolling.c - see rolling.h, and docs/decisions/0030-local-changes-are-recorded.md.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/sysattr.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_type.h"
#include "commands/extension.h"
#include "commands/tablecmds.h"
#include "commands/trigger.h"
#include "executor/spi.h"
#include "miscadmin.h"
#include "optimizer/optimizer.h"
#include "parser/parse_type.h"
#include "rewrite/rewriteHandler.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/catalog/local_objects.h"
#include "pg/conflict/maintain.h"
#include "pg/ddl/local_changes.h"
#include "pg/ddl/rolling.h"
#include "pg/ddl/statements.h"
#include "pg/node/donor.h"
#include "pg/node/error.h"
#include "pg/submit/reservation.h"
#include "pg/util/compat.h"
#include "pg/util/extension.h"
#include "pg/util/guc.h"
#include "pg/util/run_as.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/ready.h"

/* ---- compatible changes ---- */

static void
require(bool is_compatible, const char *why)
{
	if (!is_compatible)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("statement cannot run as a rolling schema upgrade"),
				 errdetail_internal("%s", why),
				 errhint("Run it once with mgrepl.osu_method = 'TOI'.")));
}

static bool
is_literal(Node *expression)
{
	return IsA(expression, A_Const) ||
		(IsA(expression, TypeCast) && IsA(((TypeCast *) expression)->arg, A_Const));
}

static void
check_new_column(const ColumnDef *column)
{
	Oid			type = LookupTypeNameOid(NULL, column->typeName, true);
	ListCell   *lc;

	require(OidIsValid(type) && type < FirstGenbkiObjectId && !type_is_rowtype(type) &&
			column->collClause == NULL && column->compression == NULL,
			"A new column must have a built-in type, without COLLATE or COMPRESSION.");
	foreach(lc, column->constraints)
	{
		const Constraint *constraint = lfirst_node(Constraint, lc);

		require(constraint->contype == CONSTR_NULL || constraint->contype == CONSTR_NOTNULL ||
				(constraint->contype == CONSTR_DEFAULT && is_literal(constraint->raw_expr)),
				"A new column can only have NOT NULL and a constant default.");
	}
}

static void
check_dropped_index(List *name)
{
	Oid			index = RangeVarGetRelid(makeRangeVarFromNameList(name), NoLock, true);
	HeapTuple	tuple = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index));

	require(!HeapTupleIsValid(tuple) || !(((Form_pg_index) GETSTRUCT(tuple))->indisunique ||
										  ((Form_pg_index) GETSTRUCT(tuple))->indisexclusion),
			"An index that enforces a constraint must be the same on all nodes.");
}

static void
check_statement(Node *parsetree)
{
	static const char *const others = "Only non-unique indexes, new columns and storage parameters "
		"can differ between nodes.";
	ListCell   *lc;

	if (IsA(parsetree, IndexStmt))
		require(!((IndexStmt *) parsetree)->unique,
				"An index that enforces a constraint must be the same on all nodes.");
	else if (IsA(parsetree, DropStmt))
	{
		const DropStmt *drop = (DropStmt *) parsetree;

		require(drop->removeType == OBJECT_INDEX && drop->behavior == DROP_RESTRICT, others);
		foreach(lc, drop->objects)
			check_dropped_index(lfirst(lc));
	}
	else
	{
		require(IsA(parsetree, AlterTableStmt), others);
		foreach(lc, ((AlterTableStmt *) parsetree)->cmds)
		{
			const AlterTableCmd *cmd = lfirst_node(AlterTableCmd, lc);

			if (cmd->subtype == AT_AddColumn)
				check_new_column(castNode(ColumnDef, cmd->def));
			else
				require(cmd->subtype == AT_SetRelOptions || cmd->subtype == AT_ResetRelOptions ||
						(cmd->subtype == AT_DropColumn && cmd->behavior == DROP_RESTRICT), others);
		}
	}
}

static bool
has_whole_row_index(Relation rel)
{
	Bitmapset  *columns = NULL;
	ListCell   *lc;

	foreach(lc, RelationGetIndexList(rel))
	{
		Relation	index = index_open(lfirst_oid(lc), AccessShareLock);

		pull_varattnos((Node *) RelationGetIndexExpressions(index), 1, &columns);
		pull_varattnos((Node *) RelationGetIndexPredicate(index), 1, &columns);
		index_close(index, NoLock);
	}
	return bms_is_member(0 - FirstLowInvalidHeapAttributeNumber, columns);
}

/* Locks the table of ALTER TABLE.  Returns it if it gets new columns. */
static Oid
check_table(AlterTableStmt *stmt)
{
	Oid			relid = AlterTableLookupRelation(stmt, AlterTableGetLockLevel(stmt->cmds));
	char		kind = get_rel_relkind(relid);
	bool		adds = false;
	Relation	rel;
	ListCell   *lc;

	if (!OidIsValid(relid))
		return InvalidOid;
	require(kind == RELKIND_RELATION || kind == RELKIND_MATVIEW || kind == RELKIND_INDEX,
			"Only ordinary tables, materialized views and their indexes can be altered.");
	foreach(lc, stmt->cmds)
	{
		const AlterTableCmd *cmd = lfirst_node(AlterTableCmd, lc);

		adds |= cmd->subtype == AT_AddColumn;
		if (cmd->subtype == AT_DropColumn && get_attnum(relid, cmd->name) != InvalidAttrNumber)
			require(mgrepl_local_is_pending(relid, get_attnum(relid, cmd->name)),
					"Only a column of an unfinished rolling upgrade can be dropped.");
	}
	if (!adds || kind != RELKIND_RELATION)
		return InvalidOid;
	rel = table_open(relid, NoLock);
	require(!has_superclass(relid) && find_inheritance_children(relid, NoLock) == NIL,
			"A column cannot be added to a table that takes part in inheritance or partitioning.");
	require(rel->rd_rel->relpersistence == RELPERSISTENCE_PERMANENT,
			"A column cannot be added to an unlogged table.");
	require(!has_whole_row_index(rel), "The table has an index on its whole row.");
	find_composite_type_dependencies(rel->rd_rel->reltype, rel, NULL);
	table_close(rel, NoLock);
	return relid;
}

/* Appliers put the default into each row of another node. */
static void
check_defaults(Oid relid)
{
	Relation	rel = table_open(relid, NoLock);

	for (AttrNumber attnum = 1; attnum <= RelationGetNumberOfAttributes(rel); attnum++)
	{
		Node	   *expression;
		bool		isnull;

		if (!mgrepl_local_is_pending(relid, attnum))
			continue;
		expression = build_column_default(rel, attnum);
		require(expression == NULL || IsA(eval_const_expressions(NULL, expression), Const),
				"A new column can only have NOT NULL and a constant default.");
		(void) mgrepl_local_pending_value(rel, attnum, &isnull);
		require(!isnull || !TupleDescAttr(RelationGetDescr(rel), attnum - 1)->attnotnull,
				"A new column with NOT NULL needs a default.");
	}
	table_close(rel, NoLock);
}

/* ---- running ---- */

/* Event triggers do not fire: what they write could neither be replicated nor stay local. */
static void
run_and_commit(const DdlCall *call)
{
	MG_RUN_WITH_SETTINGS(0);
	{
		Node	   *parsetree = call->pstmt->utilityStmt;
		Oid			widened = InvalidOid;

		MG_RUN_ASSIGN(mgrepl_replicate, false);
		MG_RUN_ASSIGN(SessionReplicationRole, SESSION_REPLICATION_ROLE_REPLICA);
		if (IsA(parsetree, AlterTableStmt))
			widened = check_table((AlterTableStmt *) parsetree);
		mgrepl_local_call(call, true);
		if (OidIsValid(widened))
			check_defaults(widened);
		mgrepl_maintain_end();
		mgrepl_ddl_next_transaction();
	}
	MG_END_RUN();
}

static void
run_locally(const DdlCall *call)
{
	mgrepl_maintain_begin_rolling();
	PG_TRY();
	{
		run_and_commit(call);
	}
	PG_FINALLY();
	{
		mgrepl_maintain_end();
	}
	PG_END_TRY();
}

static void
catch_up_and_finish(void *arg)
{
	mgrepl_reservation_catch_up(mgrepl_reservation_lock_timeout());
	PushActiveSnapshot(GetTransactionSnapshot());
	MG_RUN_AS(BOOTSTRAP_SUPERUSERID, MG_RUN_SAME_PATH);
	{
		if (SPI_connect() != SPI_OK_CONNECT ||
			SPI_execute("SELECT mgrepl.finish_schema_upgrade()", false, 0) != SPI_OK_SELECT)
			elog(ERROR, "could not call mgrepl.finish_schema_upgrade()");
		SPI_finish();
	}
	MG_END_RUN();
	PopActiveSnapshot();
}

static void
report_committed(void *arg)
{
	errcontext("finishing a rolling upgrade whose statement has been committed on this node");
}

/* The statement is committed, so a cancel or a failure should not look as if it were not. */
static void
finish(void)
{
	ErrorContextCallback context = {.previous = error_context_stack,.callback = report_committed};
	ErrorData  *error;

	error_context_stack = &context;
	error = mgrepl_try(catch_up_and_finish, NULL);
	if (error != NULL)
		ereport(WARNING,
				(errmsg("could not check whether all nodes have made the change: %s",
						error->message),
				 errhint("Call mgrepl.finish_schema_upgrade() after the last node.")));
	mgrepl_ddl_next_transaction();
	mgrepl_donor_end_rolling(true);
	error_context_stack = context.previous;
}

/* Statements about temporary objects, for example, are local whatever the setting. */
static bool
is_affected(const DdlCall *call)
{
	Node	   *parsetree = call->pstmt->utilityStmt;
	DdlPlan		plan = {0};

	if (mgrepl_osu_method != MG_OSU_RSU || GetCommandLogLevel(parsetree) != LOGSTMT_DDL ||
		IsA(parsetree, ClusterStmt))
		return false;
	mgrepl_ddl_make_plan(&plan, parsetree, call->query_string, call->query_string);
	return plan.what != DDL_LOCAL;
}

bool
mgrepl_rolling_run(const DdlCall *call)
{
	if (!is_affected(call))
		return false;
	check_statement(call->pstmt->utilityStmt);
	PreventInTransactionBlock(call->context == PROCESS_UTILITY_TOPLEVEL,
							  "DDL with mgrepl.osu_method = 'RSU'");
	PreventCommandIfReadOnly(CreateCommandName(call->pstmt->utilityStmt));
	if (!OidIsValid(get_extension_oid(OWN_EXTENSION, true)))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("a rolling schema upgrade needs the extension in this database"),
				 errhint("Run CREATE EXTENSION mgrepl with mgrepl.osu_method = 'TOI'.")));
	if (!OidIsValid(mgrepl_local_record()))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("a rolling schema upgrade needs version 1.3 of the extension"),
				 errhint("Run ALTER EXTENSION mgrepl UPDATE with mgrepl.osu_method = 'TOI'.")));
	mgrepl_commit_require_ready();
	PG_TRY();
	{
		mgrepl_donor_begin_rolling();
		run_locally(call);
		finish();
	}
	PG_FINALLY();
	{
		mgrepl_donor_end_rolling(false);
	}
	PG_END_TRY();
	return true;
}
