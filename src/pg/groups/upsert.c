/*
 * pg/groups/upsert.c - see upsert.h.
 *
 * For foreign tables, PostgreSQL plans only ON CONFLICT DO NOTHING without a target.  The real
 * clause travels in the plan's exclRelTlist, which that action does not use, as a serialized query.
 * It becomes SQL when the first row reaches a shard, because its parameters are known by then.
 */
#include "pg/groups/upsert.h"

#include "access/table.h"
#include "catalog/pg_trigger.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/optimizer.h"
#include "parser/parsetree.h"
#include "rewrite/rewriteManip.h"
#include "utils/lsyscache.h"

#include "pg/groups/deparse.h"
#include "pg/patch/postgres_fdw.h"
#include "pg/util/compat.h"

static FdwRoutine wrapped;

static void
refuse_if(bool condition, const char *feature)
{
	if (condition)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("ON CONFLICT on a sharded table does not support %s", feature),
				 errhint("Use INSERT ... ON CONFLICT DO NOTHING, followed by UPDATE.")));
}

/* Triggers fire on the query node, which does not learn whether a row was inserted or updated. */
static bool
has_outcome_triggers(Relation table)
{
	for (int i = 0; table->trigdesc != NULL && i < table->trigdesc->numtriggers; i++)
	{
		Trigger    *trigger = &table->trigdesc->triggers[i];
		int			type = trigger->tgtype;

		if (!trigger->tgisinternal && trigger->tgenabled != TRIGGER_DISABLED &&
			(TRIGGER_FOR_UPDATE(type) || (TRIGGER_FOR_INSERT(type) && TRIGGER_FOR_AFTER(type))))
			return true;
	}
	return false;
}

/* A shard's constraint can have another name than the table's, so name its columns. */
static void
expand_constraint(OnConflictExpr *clause, Relation table, int target)
{
	Relation	index = index_open(get_constraint_index(clause->constraint), AccessShareLock);

	for (int i = 0; i < index->rd_index->indnkeyatts; i++)
	{
		AttrNumber	number = index->rd_index->indkey.values[i];
		InferenceElem *column = makeNode(InferenceElem);

		column->expr = (Node *) makeVar(target, number, get_atttype(table->rd_id, number), -1,
										InvalidOid, 0);
		clause->arbiterElems = lappend(clause->arbiterElems, column);
	}
	clause->constraint = InvalidOid;
	index_close(index, NoLock);
}

void
mgrepl_upsert_before_plan(Query *query)
{
	OnConflictExpr *clause = query->onConflict;
	RangeTblEntry *target = copyObjectImpl(rt_fetch(query->resultRelation, query->rtable));
	Query	   *bare = makeNode(Query);
	Relation	table;
	List	   *values;
	Const	   *carrier;

	if (MgIsDoSelect(clause->action))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("ON CONFLICT on a sharded table does not support DO SELECT"),
				 errhint("Use INSERT ... ON CONFLICT DO NOTHING, followed by SELECT.")));
	if (clause->arbiterElems == NIL && !OidIsValid(clause->constraint))
		return;
	table = table_open(target->relid, NoLock);
	if (OidIsValid(clause->constraint))
	{
		refuse_if(!OidIsValid(get_constraint_index(clause->constraint)), "this constraint");
		expand_constraint(clause, table, query->resultRelation);
	}
	target->alias = makeAlias("target", NIL);
	target->securityQuals = NIL;
	bare->rtable = list_make1(target);
	clause->exclRelTlist = NIL;
	ChangeVarNodes((Node *) clause, query->resultRelation, 1, 0);
	if (clause->action == ONCONFLICT_UPDATE)
	{
		refuse_if(query->withCheckOptions != NIL, "row-level security or a view's condition");
		refuse_if(has_outcome_triggers(table), "UPDATE or AFTER INSERT triggers");
		refuse_if(checkExprHasSubLink((Node *) list_make2(clause, query->returningList)),
				  "subqueries");
		refuse_if(MgReturnsOldOrNew(query), "RETURNING with OLD or NEW");
		bare->rtable = lappend(bare->rtable, rt_fetch(clause->exclRelIndex, query->rtable));
		ChangeVarNodes((Node *) clause, clause->exclRelIndex, 2, 0);
	}
	table_close(table, NoLock);
	bare->commandType = CMD_INSERT;
	bare->resultRelation = 1;
	bare->jointree = makeFromExpr(NIL, NULL);
	bare->onConflict = clause;
	refuse_if(mgrepl_deparse_query(bare, NULL, &values) == NULL,
			  "expressions that only the query node can evaluate for each row");

	carrier = makeConst(CSTRINGOID, -1, InvalidOid, -2, CStringGetDatum(nodeToString(bare)),
						false, false);
	query->onConflict = makeNode(OnConflictExpr);
	query->onConflict->action = ONCONFLICT_NOTHING;
	query->onConflict->exclRelTlist = list_make1(makeTargetEntry((Expr *) carrier, 1, NULL, true));
}

static char *
clause_text(ModifyTableState *state)
{
	TargetEntry *carrier = linitial(((ModifyTable *) state->ps.plan)->exclRelTlist);
	Query	   *bare = stringToNode(DatumGetCString(((Const *) carrier->expr)->constvalue));
	List	   *values;
	char	   *sql = mgrepl_deparse_query(bare, &state->ps, &values);

	/* The clause is what follows the text of the statement without it. */
	bare->onConflict = NULL;
	return sql + strlen(mgrepl_deparse_query(bare, NULL, &values));
}

static void
begin_insert(ModifyTableState *state, ResultRelInfo *shard)
{
	ModifyTable *plan = (ModifyTable *) state->ps.plan;
	Relation	table = shard->ri_RelationDesc;
	bool		returns = shard->ri_returningList != NIL || shard->ri_WithCheckOptions != NIL ||
		(table->trigdesc != NULL && table->trigdesc->trig_insert_after_row);
	StringInfo	sql;
	List	   *numbers;
	ListCell   *cell;
	char	   *columns;
	int			parameter = 0;
	int			values_end;

	if (plan == NULL || plan->onConflictAction != ONCONFLICT_NOTHING || plan->exclRelTlist == NIL)
	{
		wrapped.BeginForeignInsert(state, shard);
		return;
	}
	sql = makeStringInfo();
	columns = mgrepl_deparse_columns(table->rd_id, "", &numbers);
	appendStringInfo(sql, "INSERT INTO %s AS target (%s) VALUES (",
					 mgrepl_deparse_name(table->rd_id), columns);
	foreach(cell, numbers)
		appendStringInfo(sql, "%s%s",
						 TupleDescAttr(table->rd_att, lfirst_int(cell) - 1)->attgenerated ?
						 "DEFAULT" : psprintf("$%d", ++parameter),
						 lnext(numbers, cell) == NULL ? ")" : ", ");
	values_end = sql->len;
	appendStringInfoString(sql, clause_text(state));
	if (returns)
		appendStringInfo(sql, " RETURNING %s", columns);

	/* This callback accepts SQL, but needs a range table entry, which a routed partition lacks. */
	shard->ri_RangeTableIndex = shard->ri_RootResultRelInfo->ri_RangeTableIndex;
	wrapped.BeginForeignModify(state, shard,
							   mgrepl_fdw_insert_list(sql->data, numbers, values_end, returns,
													  numbers), 0, 0);
	shard->ri_RangeTableIndex = 0;
}

void
mgrepl_upsert_wrap(FdwRoutine *routine)
{
	wrapped = *routine;
	routine->BeginForeignInsert = begin_insert;
}
