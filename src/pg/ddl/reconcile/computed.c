/*
 * pg/ddl/reconcile/computed.c - see computed.h.
 *
 * Index entries are computed again instead of being read from the index.  An index can contain
 * dead rows, which differ between nodes, and most access methods cannot return their entries.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/hash.h"
#include "access/htup_details.h"
#include "access/nbtree.h"
#include "access/table.h"
#include "access/tableam.h"
#include "catalog/index.h"
#include "catalog/pg_am.h"
#include "catalog/pg_type.h"
#include "common/hashfn.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "storage/bufmgr.h"
#include "utils/builtins.h"
#include "utils/datum.h"
#include "utils/guc.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_differ.h"
#include "pg/catalog/row_hash.h"
#include "pg/ddl/reconcile/computed.h"
#include "pg/node/error.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/value.h"

/* ---- values ---- */

typedef struct Hasher
{
	MgCodec    *codec;
	bool		as_text;
	FmgrInfo	output;			/* if as_text */
} Hasher;

/* Returns false if equal values of this type can differ between nodes. */
static bool
hasher_init(Hasher *hasher, Oid declared)
{
	Oid			type = getBaseType(declared);
	Oid			function;
	bool		is_varlena;

	hasher->codec = mgrepl_codec_build(type);

	/* The bytes of an extension's type may include uninitialized padding. */
	hasher->as_text = mgrepl_codec_needs(hasher->codec) != 0 ||
		(type >= FirstNormalObjectId && get_typtype(type) == TYPTYPE_BASE);
	if (hasher->as_text)
	{
		getTypeOutputInfo(type, &function, &is_varlena);
		fmgr_info(function, &hasher->output);
	}
	return !mgrepl_codec_names_objects(hasher->codec);
}

static char *
neutral_text(Hasher *hasher, Datum value)
{
	char	   *text;

	MG_RUN_WITH_SETTINGS(MG_RUN_UNDO_SETS);
	{
		mgrepl_value_set_neutral(mgrepl_codec_needs(hasher->codec));
		text = OutputFunctionCall(&hasher->output, value);
	}
	MG_END_RUN();
	return text;
}

static uint64
hash_value(uint64 hash, Hasher *hasher, Datum value, bool isnull)
{
	StringInfoData bytes;

	if (isnull)
		return mgrepl_mix_text(hash, NULL);
	if (!hasher->as_text)
	{
		initStringInfo(&bytes);
		mgrepl_value_put(hasher->codec, &bytes, value);
		return mgrepl_mix_bytes(hash, bytes.data, bytes.len);
	}
	return mgrepl_mix_text(hash, neutral_text(hasher, value));
}

/* ---- tables ---- */

static bool
has_replicated_rows(Oid relid)
{
	char		kind = get_rel_relkind(relid);

	return (kind == RELKIND_RELATION || kind == RELKIND_MATVIEW) &&
		get_rel_persistence(relid) == RELPERSISTENCE_PERMANENT;
}

/* Returns the sum of hash_row() over the current rows.  Its memory is reset after each row. */
static uint64
sum_rows(Relation table, uint64 (*hash_row) (TupleTableSlot *row, void *arg), void *arg)
{
	MemoryContext row_context = AllocSetContextCreate(CurrentMemoryContext, "mgrepl row hash",
													  ALLOCSET_DEFAULT_SIZES);
	TupleTableSlot *slot = table_slot_create(table, NULL);
	TableScanDesc scan;
	uint64		sum = 0;

	PushActiveSnapshot(GetLatestSnapshot());
	scan = table_beginscan(table, GetActiveSnapshot(), 0, NULL);
	while (table_scan_getnextslot(scan, ForwardScanDirection, slot))
	{
		MemoryContext caller = MemoryContextSwitchTo(row_context);

		CHECK_FOR_INTERRUPTS();
		sum += hash_row(slot, arg);
		MemoryContextSwitchTo(caller);
		MemoryContextReset(row_context);
	}
	table_endscan(scan);
	PopActiveSnapshot();
	ExecDropSingleTupleTableSlot(slot);
	MemoryContextDelete(row_context);
	return sum;
}

typedef struct ColumnScan
{
	AttrNumber	attnum;
	Hasher		hasher;
} ColumnScan;

static uint64
hash_field(TupleTableSlot *row, void *arg)
{
	ColumnScan *column = arg;
	bool		isnull;
	Datum		value = slot_getattr(row, column->attnum, &isnull);

	return hash_value(0, &column->hasher, value, isnull);
}

bool
mgrepl_computed_column(Oid relid, AttrNumber attnum, uint64 *hash)
{
	ColumnScan	column = {.attnum = attnum};
	Relation	table;

	if (!has_replicated_rows(relid) || !hasher_init(&column.hasher, get_atttype(relid, attnum)))
		return false;
	table = table_open(relid, AccessShareLock);
	*hash = sum_rows(table, hash_field, &column);
	table_close(table, AccessShareLock);
	return true;
}

bool
mgrepl_computed_missing_value(Oid relid, AttrNumber attnum, uint64 *hash)
{
	Hasher		hasher;
	Relation	table;
	Datum		value;
	bool		isnull;

	if (!has_replicated_rows(relid) || !hasher_init(&hasher, get_atttype(relid, attnum)))
		return false;
	table = table_open(relid, AccessShareLock);
	value = getmissingattr(RelationGetDescr(table), attnum, &isnull);
	*hash = hash_value(0, &hasher, value, isnull);
	table_close(table, AccessShareLock);
	return true;
}

/* ---- indexes ---- */

static bool
is_added_function(Oid function, void *context)
{
	return function >= FirstNormalObjectId;
}

/* The constraints of a domain and the I/O functions of a type are code, too. */
static bool
calls_added_code(Node *node, void *context)
{
	if (node == NULL)
		return false;
	return check_functions_in_node(node, is_added_function, context) ||
		(IsA(node, CoerceToDomain) && exprType(node) >= FirstNormalObjectId) ||
		expression_tree_walker(node, calls_added_code, context);
}

/* As they are stored, because simplifying them would inline and call functions. */
static Node *
stored_expressions(Relation index)
{
	static const AttrNumber columns[] = {Anum_pg_index_indexprs, Anum_pg_index_indpred};
	List	   *expressions = NIL;

	for (size_t i = 0; i < lengthof(columns); i++)
	{
		bool		isnull;
		Datum		tree = SysCacheGetAttr(INDEXRELID, index->rd_indextuple, columns[i], &isnull);

		if (!isnull)
			expressions = lappend(expressions, stringToNode(TextDatumGetCString(tree)));
	}
	return (Node *) expressions;
}

/*
 * Does the operator class of this column compare or hash with a function that is not built in?
 * Those of the other access methods can only be written in C, and cannot be called from here.
 */
static bool
has_added_support(Relation index, int column)
{
	StaticAssertStmt(BTORDER_PROC == HASHSTANDARD_PROC, "one support number serves both");
	return (index->rd_rel->relam == BTREE_AM_OID || index->rd_rel->relam == HASH_AM_OID) &&
		column < IndexRelationGetNumberOfKeyAttributes(index) &&
		index_getprocid(index, column + 1, BTORDER_PROC) >= FirstNormalObjectId;
}

typedef struct IndexColumn
{
	Hasher		hasher;
	int16		len;
	bool		by_value;
	FmgrInfo   *support;		/* if has_added_support() */

	/* A B-tree's values are compared with the one that has the lowest hash. */
	bool		has_pivot;
	uint64		pivot_hash;
	Datum		pivot;
} IndexColumn;

typedef struct EntryScan
{
	Relation	table;
	Relation	index;
	IndexInfo  *info;
	EState	   *estate;
	ExprState  *predicate;
	IndexColumn columns[INDEX_MAX_KEYS];
	bool		is_comparable;
	uint64		hash;
} EntryScan;

/* Returns false if the row does not satisfy the predicate. */
static bool
form_entry(EntryScan *scan, TupleTableSlot *row, Datum *values, bool *isnull)
{
	ExprContext *econtext = GetPerTupleExprContext(scan->estate);

	ResetExprContext(econtext);
	econtext->ecxt_scantuple = row;
	if (!ExecQual(scan->predicate, econtext))
		return false;
	FormIndexDatum(scan->info, row, scan->estate, values, isnull);
	return true;
}

static uint64
choose_pivots(TupleTableSlot *row, void *arg)
{
	EntryScan  *scan = arg;
	Datum		values[INDEX_MAX_KEYS];
	bool		isnull[INDEX_MAX_KEYS];

	if (!form_entry(scan, row, values, isnull))
		return 0;
	for (int i = 0; i < scan->info->ii_NumIndexKeyAttrs; i++)
	{
		IndexColumn *column = &scan->columns[i];
		MemoryContext caller;
		uint64		hash;

		if (column->support == NULL || isnull[i])
			continue;
		hash = hash_value(0, &column->hasher, values[i], false);
		if (column->has_pivot && column->pivot_hash <= hash)
			continue;
		if (column->has_pivot && !column->by_value)
			pfree(DatumGetPointer(column->pivot));
		caller = MemoryContextSwitchTo(scan->estate->es_query_cxt);
		column->pivot = datumCopy(values[i], column->by_value, column->len);
		MemoryContextSwitchTo(caller);
		column->pivot_hash = hash;
		column->has_pivot = true;
	}
	return 0;
}

static int32
call_support(const EntryScan *scan, int i, Datum value)
{
	const IndexColumn *column = &scan->columns[i];
	Oid			collation = scan->index->rd_indcollation[i];
	int32		order;

	if (scan->index->rd_rel->relam == HASH_AM_OID)
		return DatumGetInt32(FunctionCall1Coll(column->support, collation, value));
	if (!column->has_pivot)
		return 0;
	order = DatumGetInt32(FunctionCall2Coll(column->support, collation, value, column->pivot));
	return (order > 0) - (order < 0);
}

static uint64
hash_entry(TupleTableSlot *row, void *arg)
{
	EntryScan  *scan = arg;
	Datum		values[INDEX_MAX_KEYS];
	bool		isnull[INDEX_MAX_KEYS];
	uint64		hash = 0;

	if (!form_entry(scan, row, values, isnull))
		return 0;
	for (int i = 0; i < scan->info->ii_NumIndexKeyAttrs; i++)
	{
		hash = hash_value(hash, &scan->columns[i].hasher, values[i], isnull[i]);
		if (scan->columns[i].support != NULL && !isnull[i])
			hash = hash_combine64(hash, (uint64) call_support(scan, i, values[i]));
	}

	/* Mix once more, so that the sum does not cancel out differences. */
	return mgrepl_mix_bytes(0, &hash, sizeof(hash));
}

/* Computes scan->hash, unless the type of a key cannot be hashed. */
static void
hash_entries(EntryScan *scan)
{
	ListCell   *expression;
	bool		needs_pivots = false;

	scan->info = BuildIndexInfo(scan->index);
	expression = list_head(scan->info->ii_Expressions);
	for (int i = 0; i < scan->info->ii_NumIndexKeyAttrs; i++)
	{
		IndexColumn *column = &scan->columns[i];
		AttrNumber	attnum = scan->info->ii_IndexAttrNumbers[i];
		Oid			type = attnum != 0 ? get_atttype(RelationGetRelid(scan->table), attnum) :
			exprType(lfirst(expression));

		if (attnum == 0)
			expression = lnext(scan->info->ii_Expressions, expression);
		if (!hasher_init(&column->hasher, type))
			return;
		get_typlenbyval(type, &column->len, &column->by_value);
		if (!has_added_support(scan->index, i))
			continue;
		column->support = palloc(sizeof(FmgrInfo));
		fmgr_info(index_getprocid(scan->index, i + 1, BTORDER_PROC), column->support);
		needs_pivots = scan->index->rd_rel->relam == BTREE_AM_OID;
	}
	scan->estate = CreateExecutorState();
	scan->predicate = ExecPrepareQual(scan->info->ii_Predicate, scan->estate);
	if (needs_pivots)
		(void) sum_rows(scan->table, choose_pivots, scan);
	scan->hash = sum_rows(scan->table, hash_entry, scan);
	FreeExecutorState(scan->estate);
	scan->is_comparable = true;
}

static bool
is_worth_comparing(Relation index)
{
	Node	   *expressions = stored_expressions(index);
	bool		calls = calls_added_code(expressions, NULL);

	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
		calls |= has_added_support(index, i);
	return calls && index->rd_index->indisvalid && !mgrepl_differ_shows_numbers(expressions);
}

/* Hashes with the role and the search_path of the index build. */
static void
hash_entries_as_owner(void *arg)
{
	EntryScan  *scan = arg;

	MG_RUN_AS(scan->table->rd_rel->relowner, MG_RUN_RESTRICTED);
	{
		MgRestrictSearchPath();

		/* The client has received the functions' notices during the build. */
		mgrepl_run_set("client_min_messages", "error");
		hash_entries(scan);
	}
	MG_END_RUN();
}

static void
try_to_hash_entries(EntryScan *scan)
{
	bool		computes_index = mgrepl_ddl_inside.index;
	ErrorData  *error;

	mgrepl_ddl_computes_index(true);
	error = mgrepl_try_to_look(hash_entries_as_owner, scan);
	mgrepl_ddl_computes_index(computes_index);
	if (error != NULL && mgrepl_ddl_may_pass(error))
		ReThrowError(error);
}

bool
mgrepl_computed_index(Oid index, uint64 *hash)
{
	EntryScan	scan = {0};

	if (get_rel_relkind(index) != RELKIND_INDEX ||
		!has_replicated_rows(IndexGetRelation(index, false)))
		return false;
	scan.table = table_open(IndexGetRelation(index, false), AccessShareLock);
	scan.index = index_open(index, AccessShareLock);
	if (is_worth_comparing(scan.index))
	{
		scan.is_comparable = RelationGetNumberOfBlocks(scan.table) == 0;
		if (!scan.is_comparable)
			try_to_hash_entries(&scan);
	}
	index_close(scan.index, AccessShareLock);
	table_close(scan.table, AccessShareLock);
	*hash = scan.hash;
	return scan.is_comparable;
}
