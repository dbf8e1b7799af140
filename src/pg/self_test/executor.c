/*
 * pg/self_test/executor.c - probes for built-in functions, the heap, foreign keys, plan nodes, COPY
 * and counters.
 */
#include "postgres.h"

#include "access/xact.h"
#include "catalog/pg_type.h"
#include "executor/executor.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"

#include "pg/patch/arbiters.h"
#include "pg/patch/builtins.h"
#include "pg/patch/copy_from.h"
#include "pg/patch/foreign_keys.h"
#include "pg/patch/heap_callbacks.h"
#include "pg/patch/plan_nodes.h"
#include "pg/patch/row_counts.h"
#include "pg/self_test/probe.h"
#include "pg/util/compat.h"

/* That file of the data directory has one line with a number. */
#define COPY_SQL		"COPY t (b) FROM 'PG_VERSION'"
#define UPSERT_SQL		"INSERT INTO t VALUES (4), (1), (5) ON CONFLICT DO NOTHING"
#define WITHOUT(method)	"SET LOCAL enable_" method " = off;"

static Expr *
make_integer(int32 value)
{
	return (Expr *) makeConst(INT4OID, -1, InvalidOid, sizeof(int32), Int32GetDatum(value), false,
							  true);
}

/* ---- built-in functions ---- */

/* A compiled expression calls the symbol that fmgr_symbol() returns. */
static void
check_replacement(const MgReplacement *replacement)
{
	const char *name = get_func_name(replacement->function);
	FmgrInfo	call;
	char	   *library;
	char	   *symbol;

	fmgr_info(replacement->function, &call);
	MG_PROBE_EXPECT(call.fn_addr == replacement->by, "function %s is not replaced", name);
	fmgr_symbol(replacement->function, &library, &symbol);
	MG_PROBE_EXPECT(symbol == NULL || fmgr_internal_function(symbol) == InvalidOid,
					"JIT compilation bypasses the replacement of function %s", name);
}

void
mgrepl_probe_builtins(void)
{
	const MgReplacement trap = {F_DCBRT, (PGFunction) mgrepl_probe_trap};
	int			n;
	const MgReplacement *list = mgrepl_builtins_replacements(&n);

	for (int i = 0; i < n; i++)
		check_replacement(&list[i]);
	mgrepl_builtins_replace(&trap, 1);
	MG_PROBE_EXPECT(mgrepl_probe_is_trapped("SELECT dcbrt(random())"),
					"a query did not call the replacement of a built-in function");
}

/* ---- the heap ---- */

#define CALLBACK(name, sql)	{#name, offsetof(TableAmRoutine, name), sql}

/* Only mgrepl's callbacks call those in mgrepl_heap, so a trap there shows that they have run. */
void
mgrepl_probe_heap_callbacks(void)
{
	static const struct
	{
		const char *name;
		size_t		offset;
		const char *sql;
	}			cases[] = {
		CALLBACK(scan_begin, "SELECT b FROM t"),
		CALLBACK(tuple_insert, "INSERT INTO t VALUES (4)"),
		CALLBACK(multi_insert, COPY_SQL),
		CALLBACK(tuple_insert_speculative, UPSERT_SQL),
		CALLBACK(tuple_complete_speculative, UPSERT_SQL),
		CALLBACK(tuple_update, "UPDATE t SET b = 0"),
		CALLBACK(tuple_delete, "DELETE FROM t"),
		CALLBACK(tuple_lock, "SELECT FROM t FOR UPDATE"),
		CALLBACK(index_fetch_tuple, UPSERT_SQL),
		CALLBACK(index_build_range_scan, "CREATE INDEX ON t (b)")
	};
	const TableAmRoutine original = mgrepl_heap;
	const pg_funcptr_t trap = mgrepl_probe_trap;

	(void) mgrepl_probe_table();
	for (size_t i = 0; i < lengthof(cases); i++)
	{
		bool		is_trapped;

		memcpy((char *) &mgrepl_heap + cases[i].offset, &trap, sizeof(trap));
		is_trapped = mgrepl_probe_is_trapped(cases[i].sql);
		mgrepl_heap = original;
		MG_PROBE_EXPECT(is_trapped, "a statement bypassed heap callback %s", cases[i].name);
	}
}

/* ---- foreign keys ---- */

static struct
{
	TableAmRoutine heap;
	Oid			table;
	Snapshot	snapshot;		/* of the last check that was announced */
	int			n_announced;
	int			n_locked;		/* by announced checks, with their snapshots */
}			checks;

static void
see_check_query(QueryDesc *query, int flags)
{
	if (mgrepl_foreign_key_is_query(query))
	{
		checks.snapshot = query->snapshot;
		checks.n_announced++;
	}
	standard_ExecutorStart(query, flags);
}

static bool
see_direct_check(MG_PERMISSION_PARAMETERS)
{
	if (mgrepl_foreign_key_is_direct(rtable))
	{
		MG_PROBE_EXPECT(MG_HAS_DIRECT_KEY_CHECKS &&
						linitial_node(RangeTblEntry, rtable)->relid == checks.table,
						"something else was taken for the check of a foreign key");
		checks.snapshot = GetActiveSnapshot();
		checks.n_announced++;
	}
	return true;
}

static TM_Result
see_check_lock(Relation rel, ItemPointer tid, Snapshot snapshot, TupleTableSlot *row,
			   CommandId command, LockTupleMode mode, LockWaitPolicy policy, uint8 flags,
			   TM_FailureData *failure)
{
	/* Above READ COMMITTED, the active snapshot is a copy. */
	if (mgrepl_foreign_key_is_lock(mode) && checks.snapshot != NULL &&
		snapshot->curcid == checks.snapshot->curcid)
		checks.n_locked++;
	checks.snapshot = NULL;
	return checks.heap.tuple_lock(rel, tid, snapshot, row, command, mode, policy, flags, failure);
}

/* Each of three new references must be announced, and must then lock its row. */
void
mgrepl_probe_foreign_keys(void)
{
	ErrorData  *error;

	memset(&checks, 0, sizeof(checks));
	checks.table = mgrepl_probe_table();
	(void) mgrepl_probe_sql("CREATE TEMP TABLE c (a int REFERENCES t DEFERRABLE)");
	ExecutorStart_hook = see_check_query;
	ExecutorCheckPerms_hook = see_direct_check;
	checks.heap = mgrepl_heap;
	mgrepl_heap.tuple_lock = see_check_lock;
	error = mgrepl_probe_error("INSERT INTO c VALUES (1), (2); SET CONSTRAINTS ALL DEFERRED;"
							   "UPDATE c SET a = 3 WHERE a = 1; SET CONSTRAINTS ALL IMMEDIATE");
	mgrepl_heap = checks.heap;
	if (error != NULL)
		ReThrowError(error);
	MG_PROBE_EXPECT(checks.n_announced == 3, "%d of 3 checks of a foreign key were recognized",
					checks.n_announced);
	MG_PROBE_EXPECT(checks.n_locked == 3, "%d of 3 checks of a foreign key locked their row",
					checks.n_locked);
}

/* ---- plan nodes ---- */

static struct
{
	NodeTag		tag;			/* of the node to wrap; for ModifyTable, its input is wrapped */
	bool		projects_zero;	/* the node gets another projection */
	ExecProcNodeMtd next_row;
	int			rows;
	int			scans;			/* that have ended */
	bool		is_scanning;
	uint64		processed;		/* es_processed at the last call */
	int			locked;			/* rows whose address LockRows has shown */
	bool		has_order_by;
}			watch;

static void
count_scan(Datum arg)
{
	watch.scans++;
	watch.is_scanning = false;
}

static void
inspect_lock(const LockRowsState *locks)
{
	const ExecRowMark *mark = ((ExecAuxRowMark *) linitial(locks->lr_arowMarks))->rowmark;

	watch.locked += mark->ermActive && ItemPointerIsValid(&mark->curCtid);
	watch.has_order_by = linitial_node(TargetEntry, locks->ps.plan->targetlist)->ressortgroupref;
}

static TupleTableSlot *
count_row(PlanState *node)
{
	TupleTableSlot *row = watch.next_row(node);

	watch.processed = node->state->es_processed;
	if (!watch.is_scanning && node->ps_ExprContext != NULL)
		RegisterExprContextCallback(node->ps_ExprContext, count_scan, (Datum) 0);
	watch.is_scanning = true;
	if (TupIsNull(row))
		return row;
	watch.rows++;
	if (IsA(node, LockRowsState))
		inspect_lock((LockRowsState *) node);
	return row;
}

static bool
wrap_node(PlanState *node, void *context)
{
	if (nodeTag(node) != watch.tag)
		return planstate_tree_walker(node, wrap_node, context);
	if (IsA(node, ModifyTableState))
		node = outerPlanState(node);
	watch.next_row = mgrepl_plan_node_wrap(node, count_row);
	if (watch.projects_zero)
		node->ps_ProjInfo =
			ExecBuildProjectionInfo(list_make1(makeTargetEntry(make_integer(0), 1, NULL, false)),
									node->ps_ExprContext, node->ps_ResultTupleSlot, node, NULL);
	return true;
}

static void
start_and_wrap(QueryDesc *query, int flags)
{
	standard_ExecutorStart(query, flags);
	(void) wrap_node(query->planstate, NULL);
}

/* Each statement passes three rows through that node. */
static int64
run_watched(NodeTag tag, bool projects_zero, const char *sql)
{
	int64		value;

	memset(&watch, 0, sizeof(watch));
	watch.tag = tag;
	watch.projects_zero = projects_zero;
	value = mgrepl_probe_sql(psprintf("SET LOCAL enable_seqscan = on;"
									  "SET LOCAL enable_indexscan = on;"
									  "SET LOCAL enable_indexonlyscan = on;"
									  "SET LOCAL enable_bitmapscan = on;"
									  "SET LOCAL enable_tidscan = on; %s", sql));
	MG_PROBE_EXPECT(watch.rows == 3, "%d of 3 rows were seen in: %s", watch.rows, sql);
	return value;
}

void
mgrepl_probe_plan_nodes(void)
{
	static const struct
	{
		NodeTag		tag;
		const char *sql;
	}			scans[] = {
		{T_SeqScanState, "SELECT sum(b) FROM t"},
		{T_SampleScanState, "SELECT sum(b) FROM t TABLESAMPLE SYSTEM (100)"},
		{T_IndexScanState,
		WITHOUT("seqscan") WITHOUT("bitmapscan") "SELECT sum(b) FROM t WHERE a > 0"},
		{T_IndexOnlyScanState,
		WITHOUT("seqscan") WITHOUT("bitmapscan") "SELECT sum(a) FROM t WHERE a > 0"},
		{T_BitmapHeapScanState,
		WITHOUT("seqscan") WITHOUT("indexscan") "SELECT sum(b) FROM t WHERE a > 0"},
		{T_TidScanState,
		WITHOUT("seqscan") "SELECT sum(b) FROM t WHERE ctid IN ('(0,1)', '(0,2)', '(0,3)')"},
		{T_TidRangeScanState, WITHOUT("seqscan") "SELECT sum(b) FROM t WHERE ctid < '(1,0)'"}
	};

	(void) mgrepl_probe_table();
	ExecutorStart_hook = start_and_wrap;
	for (size_t i = 0; i < lengthof(scans); i++)
		(void) run_watched(scans[i].tag, false, scans[i].sql);

	(void) run_watched(T_SeqScanState, false, "SELECT sum((SELECT a FROM t WHERE b = g))"
					   " FROM generate_series(1, 3) g");
	MG_PROBE_EXPECT(watch.scans == 3, "a sequential rescan was not noticed");
	(void) run_watched(T_IndexScanState, false, WITHOUT("seqscan") WITHOUT("bitmapscan")
					   "SELECT sum((SELECT b FROM t WHERE a = g)) FROM generate_series(1, 3) g");
	MG_PROBE_EXPECT(watch.scans == 3, "a rescan of an index was not noticed");
	MG_PROBE_EXPECT(run_watched(T_SeqScanState, true,
								"SELECT sum(c) FROM (SELECT b + 1 AS c FROM t OFFSET 0) s") == 0,
					"a scan did not use its new projection");
	(void) run_watched(T_LockRowsState, false, "SELECT b::int8 FROM t ORDER BY 1 FOR UPDATE");
	MG_PROBE_EXPECT(watch.locked == 3 && watch.has_order_by, "locked rows were not identified");
	(void) run_watched(T_ModifyTableState, false, UPSERT_SQL);
	MG_PROBE_EXPECT(watch.processed == 2, "inserted rows were not counted one by one");
}

/* ---- arbiters ---- */

static struct
{
	TableAmRoutine heap;		/* the original callbacks */
	ExecProcNodeMtd run;
	ResultRelInfo *target;
}			upsert;

static TupleTableSlot *
note_target(PlanState *node)
{
	upsert.target = castNode(ModifyTableState, node)->resultRelInfo;
	return upsert.run(node);
}

static void
start_upsert(QueryDesc *query, int flags)
{
	standard_ExecutorStart(query, flags);
	mgrepl_arbiters_copy(castNode(ModifyTableState, query->planstate));
	upsert.run = mgrepl_plan_node_wrap(query->planstate, note_target);
}

static void
insert_widened(Relation rel, TupleTableSlot *row, CommandId command, MgInsertOptions options,
			   struct BulkInsertStateData *bulk, uint32 token)
{
	MG_PROBE_EXPECT(upsert.target != NULL, "an INSERT bypassed the function of its plan node");
	(void) mgrepl_arbiters_widen(upsert.target);
	upsert.heap.tuple_insert_speculative(rel, row, command, options, bulk, token);
}

/* The new row has a duplicate outside its arbiter, which must not raise an error. */
void
mgrepl_probe_arbiters(void)
{
	(void) mgrepl_probe_sql("CREATE TEMP TABLE t (a int UNIQUE, b int UNIQUE);"
							"INSERT INTO t VALUES (1, 1)");
	ExecutorStart_hook = start_upsert;
	upsert.heap = mgrepl_heap;
	mgrepl_heap.tuple_insert_speculative = insert_widened;
	PG_TRY();
	{
		(void) mgrepl_probe_sql("INSERT INTO t VALUES (2, 1) ON CONFLICT (a) DO NOTHING");
	}
	PG_FINALLY();
	{
		mgrepl_heap = upsert.heap;
	}
	PG_END_TRY();
}

/* ---- COPY and counters ---- */

static Expr *
seven_as_default(Relation table, int column)
{
	return make_integer(7);
}

void
mgrepl_probe_copy_from(void)
{
	CopyFromState copy;

	(void) mgrepl_probe_sql("CREATE TEMP TABLE t (a int DEFAULT 100, b int)");
	CommandCounterIncrement();
	PushActiveSnapshot(GetTransactionSnapshot());
	copy = mgrepl_copy_from_begin(castNode(CopyStmt, mgrepl_probe_parse(COPY_SQL)), COPY_SQL,
								  seven_as_default);
	(void) CopyFrom(copy);
	mgrepl_copy_from_end(copy);
	MG_PROBE_EXPECT(mgrepl_probe_sql("SELECT sum(a) FROM t") == 7,
					"COPY did not use the replaced default");
}

void
mgrepl_probe_table_counts(void)
{
	Oid			table = (Oid) mgrepl_probe_sql("SET LOCAL track_counts = on;"
											   "CREATE TEMP TABLE t AS VALUES (1), (2), (3);"
											   "SELECT 'pg_temp.t'::regclass::oid::int8");
	PgStat_TableXactStatus *counts = mgrepl_row_counts_first(1);

	while (counts != NULL && MgStatTableId(counts->parent) != table)
		counts = counts->next;
	MG_PROBE_EXPECT(counts != NULL && counts->tuples_inserted == 3,
					"the row counts of a table were not found");
	mgrepl_row_counts_of(table)->tuples_inserted = 7;
	MG_PROBE_EXPECT(mgrepl_probe_sql(psprintf("SELECT pg_stat_get_xact_tuples_inserted(%u)",
											  table)) == 7,
					"the row counts of a table could not be changed");
}
