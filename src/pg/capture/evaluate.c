/*
 * pg/capture/evaluate.c - see evaluate.h.
 *
 * The executor's state lives as long as the writeset: what an expression keeps
 * in it may name functions and types of that time.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "common/hashfn.h"
#include "executor/executor.h"
#include "nodes/nodeFuncs.h"
#include "optimizer/clauses.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/relcache.h"
#include "utils/resowner.h"
#include "utils/syscache.h"

#include "pg/capture/evaluate.h"
#include "pg/catalog/ddl_differ.h"
#include "pg/catalog/fingerprint.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/util/run_as.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/value.h"

#define SIGNATURE_SEED	UINT64CONST(0x6d67726570313002)

bool
mgrepl_index_is_evaluated(Relation index)
{
	return !heap_attisnull(index->rd_indextuple, Anum_pg_index_indexprs, NULL) ||
		!heap_attisnull(index->rd_indextuple, Anum_pg_index_indpred, NULL);
}

/* Tests the expressions and the predicate as stored, because to simplify them calls functions. */
static bool
any_part(Relation index, bool (*test) (Node *part))
{
	static const AttrNumber parts[] = {Anum_pg_index_indexprs, Anum_pg_index_indpred};
	bool		found = false;

	for (int i = 0; i < lengthof(parts); i++)
	{
		bool		isnull;
		Datum		source = SysCacheGetAttr(INDEXRELID, index->rd_indextuple, parts[i], &isnull);

		found |= !isnull && test(stringToNode(TextDatumGetCString(source)));
	}
	return found;
}

uint64
mgrepl_evaluated_sign(MgEvaluated *e)
{
	e->signature = SIGNATURE_SEED + e->has_predicate;
	for (int i = 0; i < e->n_expressions; i++)
		e->signature = hash_combine64(mgrepl_type_name_hash(e->types[i], e->signature), e->places[i]);
	return e->signature;
}

void
mgrepl_evaluated_describe(MgEvaluated *e, Relation index)
{
	List	   *expressions = RelationGetDummyIndexExpressions(index);	/* only their types matter */
	ListCell   *cell = list_head(expressions);

	memset(e, 0, sizeof(*e));
	e->indexoid = RelationGetRelid(index);
	e->name = pstrdup(RelationGetRelationName(index));
	e->has_predicate = !heap_attisnull(index->rd_indextuple, Anum_pg_index_indpred, NULL);
	e->is_own = any_part(index, mgrepl_differ_shows_numbers);
	e->can_fail = any_part(index, contain_leaked_vars);
	e->digest = mgrepl_evaluated_digest(index);
	e->places = palloc(Max(list_length(expressions), 1) * sizeof(int));
	e->codecs = palloc(Max(list_length(expressions), 1) * sizeof(MgCodec *));
	e->types = palloc(Max(list_length(expressions), 1) * sizeof(Oid));
	for (int i = 0; i < index->rd_index->indnatts; i++)
	{
		Oid			type;

		if (index->rd_index->indkey.values[i] != 0)
			continue;
		if (cell == NULL)
			elog(ERROR, "too few entries in indexprs list");
		type = exprType(lfirst(cell));
		e->places[e->n_expressions] = i;
		e->types[e->n_expressions] = type;
		e->codecs[e->n_expressions++] = mgrepl_codec_build(type);
		cell = lnext(expressions, cell);
	}
	list_free_deep(expressions);
	(void) mgrepl_evaluated_sign(e);
}

static void
prepare(MgEvaluated *e)
{
	MemoryContext caller = MemoryContextSwitchTo(mgrepl_writeset_cxt);
	Relation	index = index_open(e->indexoid, AccessShareLock);

	e->index = BuildIndexInfo(index);
	index_close(index, NoLock);
	e->estate = CreateExecutorState();
	if (e->index->ii_Predicate != NIL)
		e->index->ii_PredicateState = ExecPrepareQual(e->index->ii_Predicate, e->estate);
	MemoryContextSwitchTo(caller);
	e->prepared_in = mgrepl_writeset_number;
	e->row = 0;
}

static void
evaluate(MgEvaluated *e, TupleTableSlot *slot)
{
	ExprContext *econtext;
	MemoryContext caller;

	ResetPerTupleExprContext(e->estate);
	econtext = GetPerTupleExprContext(e->estate);
	econtext->ecxt_scantuple = slot;
	caller = MemoryContextSwitchTo(econtext->ecxt_per_tuple_memory);
	e->holds = e->index->ii_PredicateState == NULL || ExecQual(e->index->ii_PredicateState, econtext);
	if (e->holds)
		FormIndexDatum(e->index, slot, e->estate, e->values, e->isnull);
	MemoryContextSwitchTo(caller);
	econtext->ecxt_scantuple = NULL;
}

/*
 * PostgreSQL has called the same functions where it had to, so the client has heard what
 * they say.  The setting itself costs more than most of them; so its variable is changed.
 */
static void
evaluate_in_silence(MgEvaluated *e, TupleTableSlot *slot)
{
	MG_RUN_WITH_SETTINGS(0);
	{
		MG_RUN_ASSIGN(client_min_messages, ERROR);
		MG_RUN_ASSIGN(e->busy, true);
		evaluate(e, slot);
	}
	MG_END_RUN();
}

bool
mgrepl_evaluate(MgEvaluated *e, TupleTableSlot *slot, uint64 row)
{
	e->was_reentered |= e->busy;
	if (e->busy)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a function of index \"%s\" writes to the index's own table", e->name),
				 errhint("Make the change in a trigger instead."),
				 mgrepl_errfinal()));
	if (e->prepared_in != mgrepl_writeset_number)
		prepare(e);
	else if (e->row == row)
		return e->holds;

	e->row = 0;
	evaluate_in_silence(e, slot);
	e->row = row;
	return e->holds;
}

typedef struct Row
{
	MgEvaluated *e;
	TupleTableSlot *slot;
	uint64		number;
} Row;

static void
try_to_evaluate(void *arg)
{
	const Row  *row = arg;

	(void) mgrepl_evaluate(row->e, row->slot, row->number);
}

bool
mgrepl_try_evaluate(MgEvaluated *e, TupleTableSlot *slot, uint64 row)
{
	ErrorData  *error = mgrepl_try(try_to_evaluate, &(Row) {e, slot, row});

	if (error == NULL)
		return true;
	if (mgrepl_ddl_may_pass(error))
		mgrepl_rethrow(error);
	FreeErrorData(error);
	return false;
}
