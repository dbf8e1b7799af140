/*
 * pg/patch/copy_from.c - see copy_from.h.
 */
#include "postgres.h"

#include "access/table.h"
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "commands/copyfrom_internal.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "optimizer/optimizer.h"
#include "parser/parse_coerce.h"
#include "parser/parse_collate.h"
#include "parser/parse_expr.h"
#include "parser/parse_relation.h"
#include "tcop/utility.h"
#include "utils/acl.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/rls.h"

#include "pg/patch/copy_from.h"
#include "pg/patch/patches.h"
#include "pg/util/compat.h"

static void
check_file_privileges(const CopyStmt *stmt)
{
	Oid			role = stmt->is_program ? ROLE_PG_EXECUTE_SERVER_PROGRAM :
		ROLE_PG_READ_SERVER_FILES;

	if (stmt->filename == NULL || has_privs_of_role(GetUserId(), role))
		return;
	ereport(ERROR,
			(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
			 stmt->is_program ?
			 errmsg("must be superuser or have privileges of the pg_execute_server_program role "
					"to COPY to or from an external program") :
			 errmsg("must be superuser or have privileges of the pg_read_server_files role "
					"to COPY from a file"),
			 errhint("Anyone can COPY to stdout or from stdin. "
					 "psql's \\copy command also works for anyone.")));
}

static void
refuse_system_columns(Relation rel, const Bitmapset *columns)
{
	for (int i = FirstLowInvalidHeapAttributeNumber + 1; i < 0; i++)
		if (bms_is_member(i - FirstLowInvalidHeapAttributeNumber, columns))
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_COLUMN_REFERENCE),
					 errmsg("system columns are not supported in COPY FROM WHERE conditions"),
					 errdetail("Column \"%s\" is a system column.",
							   get_attname(RelationGetRelid(rel), i, false))));
}

static void
refuse_generated_columns(Relation rel, const Bitmapset *columns)
{
	int			whole = 0 - FirstLowInvalidHeapAttributeNumber;

	for (int i = 1; i <= RelationGetNumberOfAttributes(rel); i++)
	{
		Form_pg_attribute att = TupleDescAttr(RelationGetDescr(rel), i - 1);

		if (att->attgenerated &&
			(bms_is_member(whole, columns) || bms_is_member(whole + i, columns)))
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_COLUMN_REFERENCE),
					 errmsg("generated columns are not supported in COPY FROM WHERE conditions"),
					 errdetail("Column \"%s\" is a generated column.", NameStr(att->attname))));
	}
}

static Node *
transform_condition(ParseState *pstate, ParseNamespaceItem *table, Relation rel, Node *raw)
{
	Node	   *condition;
	Bitmapset  *columns = NULL;

	if (raw == NULL)
		return NULL;
	addNSItemToQuery(pstate, table, false, true, true);
	condition = transformExpr(pstate, raw, EXPR_KIND_COPY_WHERE);
	condition = coerce_to_boolean(pstate, condition, "WHERE");
	assign_expr_collations(pstate, condition);
	pull_varattnos(condition, 1, &columns);
	if (!MG_COPY_ALLOWS_SYSTEM_COLUMNS)
		refuse_system_columns(rel, columns);
	refuse_generated_columns(rel, columns);
	condition = eval_const_expressions(NULL, condition);
	return (Node *) make_ands_implicit(canonicalize_qual((Expr *) condition, false));
}

static void
check_table_privileges(ParseState *pstate, ParseNamespaceItem *table, Relation rel,
					   const CopyStmt *stmt)
{
	Bitmapset  *columns = NULL;
	ListCell   *lc;

	foreach(lc, CopyGetAttnums(RelationGetDescr(rel), rel, stmt->attlist))
		columns = bms_add_member(columns, lfirst_int(lc) - FirstLowInvalidHeapAttributeNumber);
	MgCheckInsert(pstate, table, columns);
	if (check_enable_rls(RelationGetRelid(rel), InvalidOid, false) == RLS_ENABLED)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("COPY FROM not supported with row-level security"),
				 errhint("Use INSERT statements instead.")));
	if (XactReadOnly && !rel->rd_islocaltemp)
		PreventCommandIfReadOnly("COPY FROM");
}

static void
replace_defaults(CopyFromState copy, MgCopyDefaultOf default_of)
{
	MemoryContext caller = MemoryContextSwitchTo(copy->copycontext);

	for (int i = 0; i < RelationGetNumberOfAttributes(copy->rel); i++)
	{
		bool		is_dropped = TupleDescAttr(RelationGetDescr(copy->rel), i)->attisdropped;
		ExprState **state = is_dropped ? NULL : MgCopyDefault(copy, i);
		Expr	   *value = state != NULL ? default_of(copy->rel, i) : NULL;

		if (value != NULL)
			*state = ExecInitExpr(value, NULL);
	}
	MemoryContextSwitchTo(caller);
}

CopyFromState
mgrepl_copy_from_begin(const CopyStmt *stmt, const char *text, MgCopyDefaultOf default_of)
{
	ParseState *pstate = make_parsestate(NULL);
	Relation	rel;
	ParseNamespaceItem *table;
	Node	   *condition;
	CopyFromState copy;

	pstate->p_sourcetext = text;
	check_file_privileges(stmt);
	rel = table_openrv(stmt->relation, RowExclusiveLock);
	table = addRangeTableEntryForRelation(pstate, rel, RowExclusiveLock, NULL, false, false);
	condition = transform_condition(pstate, table, rel, stmt->whereClause);
	check_table_privileges(pstate, table, rel, stmt);
	copy = BeginCopyFrom(pstate, rel, condition, stmt->filename, stmt->is_program, NULL,
						 stmt->attlist, stmt->options);
	if (!mgrepl_patch_is_disabled(MG_PATCH_COPY_FROM))
		replace_defaults(copy, default_of);
	return copy;
}

void
mgrepl_copy_from_end(CopyFromState copy)
{
	Relation	rel = copy->rel;

	EndCopyFrom(copy);
	table_close(rel, NoLock);
}
