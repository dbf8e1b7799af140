/*
 * pg/ddl/reconcile/entries.c - see entries.h.
 *
 * The sample consists of the entries with the lowest hashes, so it is the same on all nodes.  Only
 * their addresses are kept, because parallel workers pass them on in shared memory.
 *
 * Rejected: to read the finished index.  It can contain dead rows, which differ between nodes, and
 * most access methods cannot return their entries.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/hash.h"
#include "access/htup_details.h"
#include "access/nbtree.h"
#include "access/parallel.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/pg_am.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "nodes/nodeFuncs.h"
#include "storage/proc.h"
#include "storage/shmem.h"
#include "storage/spin.h"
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
#include "pg/ddl/reconcile/changes.h"
#include "pg/ddl/reconcile/computed.h"
#include "pg/ddl/reconcile/entries.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/util/waits.h"

#define SAMPLE_SIZE		64
#define POLL_MS			100		/* a worker also sets the leader's latch */

typedef struct Sampled
{
	uint64		hash;
	ItemPointerData tid;
} Sampled;

typedef struct Totals
{
	uint64		sum;
	int			n_sampled;
	Sampled		sample[SAMPLE_SIZE];	/* distinct hashes, ascending */
} Totals;

/* What the parallel workers of one leader have hashed.  All fields are [lock: mutex]. */
typedef struct Workers
{
	slock_t		mutex;
	Oid			index;			/* these two identify the build */
	TransactionId xid;
	int			scanning;
	Totals		totals;
} Workers;

typedef struct Key
{
	Expr	   *expression;
	MgHasher	hasher;
	bool		is_probed;		/* see has_added_support() */
} Key;

struct MgEntries
{
	MemoryContext context;
	Relation	table;
	Relation	index;
	int			n_keys;
	Key			keys[INDEX_MAX_KEYS];
	Totals		totals;
};

static Workers *all_workers;	/* by the leader's proc number */

Size
mgrepl_entries_shmem_size(void)
{
	return mul_size(MaxBackends, sizeof(Workers));
}

void
mgrepl_entries_shmem_init(void)
{
	bool		found;

	all_workers = ShmemInitStruct("mgrepl index entries", mgrepl_entries_shmem_size(), &found);
	for (int i = 0; !found && i < MaxBackends; i++)
	{
		all_workers[i] = (Workers) {0};
		SpinLockInit(&all_workers[i].mutex);
	}
}

/* ---- which indexes are hashed ---- */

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

static bool
is_worth_comparing(Relation index)
{
	Node	   *expressions = stored_expressions(index);
	bool		calls = calls_added_code(expressions, NULL);

	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
		calls |= has_added_support(index, i);
	return calls && !mgrepl_differ_shows_numbers(expressions);
}

/* A worker cannot see the leader's record, and so hashes any index of the current transaction. */
static bool
is_wanted(Relation index)
{
	return index->rd_rel->relpersistence == RELPERSISTENCE_PERMANENT &&
		(IsParallelWorker() || mgrepl_changes_new_relation(RelationGetRelid(index)) != NULL) &&
		TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(index->rd_indextuple->t_data));
}

/* Returns false if the type of a key cannot be hashed. */
static bool
describe_keys(MgEntries *entries, const IndexInfo *info)
{
	int			n_expressions = 0;

	entries->n_keys = info->ii_NumIndexKeyAttrs;
	for (int i = 0; i < entries->n_keys; i++)
	{
		Key		   *key = &entries->keys[i];
		AttrNumber	attnum = info->ii_IndexAttrNumbers[i];

		if (attnum == 0)
			key->expression = list_nth(info->ii_Expressions, n_expressions++);
		else
			key->expression = (Expr *)
				makeVar(1, attnum, get_atttype(RelationGetRelid(entries->table), attnum), -1,
						InvalidOid, 0);
		key->is_probed = has_added_support(entries->index, i);
		if (!mgrepl_hasher_init(&key->hasher, exprType((Node *) key->expression)))
			return false;
	}
	return true;
}

/* ---- totals ---- */

static void
add_to_sample(Totals *totals, Sampled entry)
{
	int			at = totals->n_sampled;

	while (at > 0 && totals->sample[at - 1].hash > entry.hash)
		at--;
	if (at == SAMPLE_SIZE || (at > 0 && totals->sample[at - 1].hash == entry.hash))
		return;
	totals->n_sampled = Min(totals->n_sampled + 1, SAMPLE_SIZE);
	memmove(&totals->sample[at + 1], &totals->sample[at],
			(totals->n_sampled - at - 1) * sizeof(Sampled));
	totals->sample[at] = entry;
}

static void
move_totals(Totals *to, Totals *from)
{
	to->sum += from->sum;
	for (int i = 0; i < from->n_sampled; i++)
		add_to_sample(to, from->sample[i]);
	from->sum = from->n_sampled = 0;
}

/* ---- parallel builds ---- */

/* Returns the build's state with its mutex held.  Discards what an earlier build has left. */
static Workers *
lock_workers(const MgEntries *entries)
{
	const PGPROC *leader = IsParallelWorker() ? MyProc->lockGroupLeader : MyProc;
	Workers    *workers = &all_workers[leader - ProcGlobal->allProcs];
	TransactionId xid = GetTopTransactionIdIfAny();

	SpinLockAcquire(&workers->mutex);
	if (workers->index != RelationGetRelid(entries->index) || workers->xid != xid)
	{
		workers->index = RelationGetRelid(entries->index);
		workers->xid = xid;
		workers->scanning = 0;
		workers->totals.sum = workers->totals.n_sampled = 0;
	}
	return workers;
}

/* In a worker.  "change" is 1 before its scan, and -1 after it. */
static void
report_to_leader(MgEntries *entries, int change)
{
	Workers    *workers = lock_workers(entries);

	move_totals(&workers->totals, &entries->totals);
	workers->scanning += change;
	SpinLockRelease(&workers->mutex);
	SetLatch(&MyProc->lockGroupLeader->procLatch);
}

/*
 * All blocks are assigned when the leader's scan ends, so a worker that starts later gets no rows.
 * The error of a failed worker ends the wait.
 */
static void
collect_from_workers(MgEntries *entries)
{
	for (;;)
	{
		Workers    *workers = lock_workers(entries);
		bool		is_complete = workers->scanning == 0;

		move_totals(&entries->totals, &workers->totals);
		SpinLockRelease(&workers->mutex);
		if (is_complete)
			return;
		mgrepl_sleep(POLL_MS, MG_WAIT_SESSION);
	}
}

/* ---- operator classes ---- */

/* Reads a key's non-null values in the sampled rows, and returns their number. */
static int
read_sample(const MgEntries *entries, const Key *key, Datum *values)
{
	ExprContext *econtext = CreateStandaloneExprContext();
	ExprState  *expression = ExecInitExpr(key->expression, NULL);
	IndexFetchTableData *fetch = MgBeginIndexFetch(entries->table);
	TupleTableSlot *row = table_slot_create(entries->table, NULL);
	int16		len;
	bool		by_value;
	int			n = 0;

	get_typlenbyval(exprType((Node *) key->expression), &len, &by_value);
	econtext->ecxt_scantuple = row;
	for (int i = 0; i < entries->totals.n_sampled; i++)
	{
		ItemPointerData tid = entries->totals.sample[i].tid;
		bool		call_again = false;
		bool		isnull;
		Datum		value;

		if (!table_index_fetch_tuple(fetch, &tid, SnapshotSelf, row, &call_again, NULL))
			continue;
		value = ExecEvalExprSwitchContext(expression, econtext, &isnull);
		if (!isnull)
			values[n++] = datumCopy(value, by_value, len);
		ResetExprContext(econtext);
	}
	ExecDropSingleTupleTableSlot(row);
	table_index_fetch_end(fetch);
	FreeExprContext(econtext, true);
	return n;
}

/* Adds the hash code of each sampled value, or how it compares with the next one. */
static void
probe_support(MgEntries *entries, int column)
{
	FmgrInfo   *support = index_getprocinfo(entries->index, column + 1, BTORDER_PROC);
	Oid			collation = entries->index->rd_indcollation[column];
	Datum		values[SAMPLE_SIZE];
	int			n = read_sample(entries, &entries->keys[column], values);

	for (int i = 0; i < n; i++)
	{
		int32		result;

		if (entries->index->rd_rel->relam == HASH_AM_OID)
			result = DatumGetInt32(FunctionCall1Coll(support, collation, values[i]));
		else if (i + 1 < n)
		{
			result = DatumGetInt32(FunctionCall2Coll(support, collation, values[i], values[i + 1]));
			result = (result > 0) - (result < 0);
		}
		else
			break;
		entries->totals.sum = mgrepl_mix_bytes(entries->totals.sum, &result, sizeof(result));
	}
}

static void
probe_operator_classes(MgEntries *entries)
{
	MemoryContext caller = MemoryContextSwitchTo(entries->context);

	MG_RUN_WITH_SETTINGS(0);
	{
		/* The client receives the functions' notices from the build itself. */
		MG_RUN_ASSIGN(client_min_messages, ERROR);
		for (int i = 0; i < entries->n_keys; i++)
			if (entries->keys[i].is_probed)
				probe_support(entries, i);
	}
	MG_END_RUN();
	MemoryContextSwitchTo(caller);
}

/* ---- a build ---- */

MgEntries *
mgrepl_entries_begin(Relation table, Relation index, const IndexInfo *info)
{
	MemoryContext context;
	MemoryContext caller;
	MgEntries  *entries;

	if (info->ii_Concurrent || !is_wanted(index))
		return NULL;
	context = AllocSetContextCreate(CurrentMemoryContext, "mgrepl entries", ALLOCSET_DEFAULT_SIZES);
	caller = MemoryContextSwitchTo(context);
	entries = palloc(sizeof(MgEntries));
	*entries = (MgEntries) {.context = context,.table = table,.index = index};
	if (!is_worth_comparing(index) || !describe_keys(entries, info))
		entries = NULL;
	MemoryContextSwitchTo(caller);
	if (entries == NULL)
		MemoryContextDelete(context);
	else if (IsParallelWorker())
		report_to_leader(entries, 1);
	return entries;
}

void
mgrepl_entries_add(MgEntries *entries, const ItemPointerData *tid, const Datum *values,
				   const bool *isnull)
{
	uint64		hash = 0;
	bool		has_probed_value = false;

	for (int i = 0; i < entries->n_keys; i++)
	{
		hash = mgrepl_hasher_mix(hash, &entries->keys[i].hasher, values[i], isnull[i]);
		has_probed_value |= entries->keys[i].is_probed && !isnull[i];
	}

	/* Mix once more, so that the sum does not cancel out differences. */
	hash = mgrepl_mix_bytes(0, &hash, sizeof(hash));
	entries->totals.sum += hash;
	if (has_probed_value)
		add_to_sample(&entries->totals, (Sampled) {hash, *tid});
}

void
mgrepl_entries_end(MgEntries *entries)
{
	MgChange   *change = mgrepl_changes_new_relation(RelationGetRelid(entries->index));

	if (IsParallelWorker())
		report_to_leader(entries, -1);
	else if (change != NULL)
	{
		collect_from_workers(entries);

		/* Probing checks the privileges for the expressions, which an empty index does not need. */
		if (entries->totals.n_sampled > 0)
			probe_operator_classes(entries);
		for (int i = 0; i < entries->n_keys; i++)
			change->is_probed |= entries->keys[i].is_probed;
		change->is_built = true;
		change->contents = entries->totals.sum;
	}
	MemoryContextDelete(entries->context);
}
