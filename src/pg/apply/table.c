/*
 * pg/apply/table.c - tables to apply to: what this process knows about one, until
 * an invalidation says that it may have changed or the cache is full (MgTable),
 * and one in use by the present transaction (MgOpenTable).
 *
 * Opening serves every row of every writeset of the transaction.  An applier
 * puts many small writesets into one; opening anew for each would add about a
 * quarter to a one-row UPDATE (measured: 8.3-9.3 us of CPU in groups of 64,
 * 10.5-11.8 one by one).
 *
 * An open table has a lock on each of its indexes.  The origin gave those back
 * behind each statement, so its lock table may have had room where this one has
 * none.  The next try then closes tables as it goes (mgrepl_apply_saves_locks).
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/stratnum.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/heap.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_am.h"
#include "catalog/pg_class.h"
#include "catalog/pg_statistic.h"
#include "catalog/pg_type.h"
#include "commands/matview.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/lmgr.h"
#include "storage/sinval.h"
#include "utils/hsearch.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/selfuncs.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "pg/apply/apply.h"
#include "pg/apply/apply_int.h"
#include "pg/apply/skipped_locks.h"
#include "pg/capture/evaluate.h"
#include "pg/catalog/fingerprint.h"
#include "pg/catalog/index_state.h"
#include "pg/catalog/local_objects.h"
#include "pg/conflict/beside_prepared.h"
#include "pg/ddl/reconcile/reindex.h"
#include "pg/node/ahead.h"
#include "pg/node/counters.h"
#include "pg/node/order.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/writeset/in_trial.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/value.h"
#include "pg/writeset/value_compression.h"

bool		mgrepl_apply_saves_locks = false;

uint64		mgrepl_apply_cached_statements = 0;

static HTAB *tables = NULL;

/* Grows when any name may stand for another table than before. */
static uint64 names_changed = 1;

/* OIDs of the relations that cached tables were built from.  It is emptied with the cache. */
static HTAB *sources = NULL;

/* ---- invalidation ---- */

static void
create_sources(void)
{
	HASHCTL		ctl = {.keysize = sizeof(Oid),.entrysize = sizeof(Oid)};
	HTAB	   *old = sources;

	sources = hash_create("mgrepl sources of tables", 128, &ctl, HASH_ELEM | HASH_BLOBS);
	if (old != NULL)
		hash_destroy(old);
}

static void
note_source(Oid relid)
{
	(void) hash_search(sources, &relid, HASH_ENTER, NULL);
}

static void
on_relcache_change(Datum arg, Oid relid)
{
	HASH_SEQ_STATUS status;
	MgTable    *table;

	if (!OidIsValid(relid))
		names_changed++;
	else if (hash_search(sources, &relid, HASH_FIND, NULL) == NULL)
		return;					/* DDL on another table must not visit all of them */

	hash_seq_init(&status, tables);
	while ((table = hash_seq_search(&status)) != NULL)
		if (!OidIsValid(relid) || table->relid == relid ||
			(table->built && list_member_oid(table->watched, relid)))
			table->stale = true;
}

static void
on_schema_change(Datum arg, MgCacheId cacheid, uint32 hash)
{
	names_changed++;
}

void
mgrepl_tables_init(void)
{
	HASHCTL		ctl = {0};

	if (tables != NULL)
		return;

	ctl.keysize = sizeof(MgTableName);
	ctl.entrysize = sizeof(MgTable);
	create_sources();			/* first, so that a failure leaves "tables" unset */
	tables = hash_create("mgrepl tables to apply to", 128, &ctl, HASH_ELEM | HASH_BLOBS);

	CacheRegisterRelcacheCallback(on_relcache_change, (Datum) 0);
	CacheRegisterSyscacheCallback(NAMESPACEOID, on_schema_change, (Datum) 0);
}

MgTable *
mgrepl_table_by_name(const MgTableName *name)
{
	bool		known;
	MgTable    *table = hash_search(tables, name, HASH_ENTER, &known);

	if (!known)
	{
		memset(table, 0, sizeof(*table));
		table->name = *name;
	}
	return table;
}

/*
 * Most of a table's cost is in PostgreSQL's caches, which have no limit and can be emptied only as
 * a whole.  So this cache is emptied as a whole too.  That also removes the entries of tables that
 * were dropped or renamed.  DDL statements have the same limit, because failed lookups of their
 * names and OIDs stay in the catalog caches.
 */
void
mgrepl_apply_trim_caches(void)
{
	HASH_SEQ_STATUS status;
	MgTable    *table;

	if (hash_get_num_entries(tables) <= mgrepl_applier_cache_tables &&
		mgrepl_apply_cached_statements <= (uint64) mgrepl_applier_cache_tables)
		return;
	mgrepl_apply_cached_statements = 0;
	MG_ASSERT(!IsTransactionState() && mgrepl_trx.open == NULL);
	hash_seq_init(&status, tables);
	while ((table = hash_seq_search(&status)) != NULL)
	{
		if (table->context != NULL)
			MemoryContextDelete(table->context);
		(void) hash_search(tables, &table->name, HASH_REMOVE, NULL);
	}
	create_sources();
	InvalidateSystemCaches();
	mgrepl_count(MG_COUNTER_APPLY_CACHE_RESETS, 1);
}

static bool
is_current(const MgTable *table)
{
	return table->built && !table->stale && table->names_seen == names_changed;
}

/* ---- learning about a table ---- */

static void
learn_columns(MgTable *table, Relation rel)
{
	TupleDesc	desc = RelationGetDescr(rel);
	Bitmapset  *key_attrs = RelationGetIndexAttrBitmap(rel, INDEX_ATTR_BITMAP_KEY);

	table->columns = palloc0(sizeof(MgColumn) * Max(desc->natts, 1));
	table->n_columns = 0;
	table->needs = 0;
	table->has_plain = false;
	for (int i = 0; i < desc->natts; i++)
	{
		Form_pg_attribute att = TupleDescAttr(desc, i);
		MgColumn   *column;

		if (!mgrepl_column_is_sent(att))
			continue;
		column = &table->columns[table->n_columns++];
		column->att = i;
		column->type = att->atttypid;
		column->len = att->attlen;
		column->byval = att->attbyval;
		column->is_key = bms_is_member(att->attnum - FirstLowInvalidHeapAttributeNumber,
									   key_attrs);
		column->is_plain = att->attlen == -1 && att->attstorage == TYPSTORAGE_PLAIN && TypeIsToastable(att->atttypid);
		table->has_plain |= column->is_plain;
		column->codec = mgrepl_codec_build(att->atttypid);
		table->needs |= mgrepl_codec_needs(column->codec);
	}
	bms_free(key_attrs);
}

/*
 * Arrays and rows are compared by what they are made of, which may have no order
 * (json).  An index holds them for as long as it need not compare two.
 */
static bool
has_order(Relation index, int column)
{
	Oid			type = index->rd_opcintype[column];

	return (type != ANYARRAYOID && type != RECORDOID) ||
		OidIsValid(lookup_type_cache(TupleDescAttr(RelationGetDescr(index), column)->atttypid, TYPECACHE_CMP_PROC)->cmp_proc);
}

/*
 * How much the index helps to find a row by its identity: how many of its
 * leading columns belong to it.  *finds_one: with them it can hold one row only.
 */
static int
rate_finder(const MgTable *table, Relation index, bool *finds_one)
{
	Form_pg_index form = index->rd_index;
	int			n = 0;

	*finds_one = false;
	if (!form->indisvalid || !form->indisready || (index->rd_rel->relam != BTREE_AM_OID && !form->indisunique) ||
		!heap_attisnull(index->rd_indextuple, Anum_pg_index_indpred, NULL))
		return 0;
	while (n < form->indnkeyatts)
	{
		int			c = 0;

		while (c < table->n_columns &&
			   !(table->columns[c].is_identity && table->columns[c].att == form->indkey.values[n] - 1))
			c++;
		if (c == table->n_columns || MgEqualStrategy(index, n) == InvalidStrategy || !has_order(index, n))
			break;
		n++;
	}
	*finds_one = n == form->indnkeyatts && n == table->identity.n && form->indisunique && form->indimmediate &&
		index->rd_rel->relam == BTREE_AM_OID;	/* another one (WITHOUT OVERLAPS) may give more rows than it is asked for */
	return n;
}

/* The share of the table's rows that have a given row's value in this column, by its statistics or by the planner's guess. */
static double
share_of_equal(Relation rel, AttrNumber attnum)
{
	HeapTuple	tuple = SearchSysCache3(STATRELATTINH, ObjectIdGetDatum(RelationGetRelid(rel)), Int16GetDatum(attnum), BoolGetDatum(false));
	double		distinct = TupleDescAttr(RelationGetDescr(rel), attnum - 1)->atttypid == BOOLOID ? 2 : DEFAULT_NUM_DISTINCT;
	double		nulls = 0;

	if (HeapTupleIsValid(tuple))
	{
		Form_pg_statistic form = (Form_pg_statistic) GETSTRUCT(tuple);

		nulls = form->stanullfrac;
		if (form->stadistinct != 0)
			distinct = Max(form->stadistinct > 0 ? form->stadistinct : -form->stadistinct * rel->rd_rel->reltuples, 1);
		ReleaseSysCache(tuple);
	}
	return nulls * nulls + (1 - nulls) * (1 - nulls) / distinct;
}

/* The share of the table's rows that a search by the index's first `n` columns gives.  A unique one is preferred, unless it is full of NULLs. */
static double
share_found(Relation rel, Relation index, int n)
{
	double		share = 1;

	for (int i = 0; i < n; i++)
		share *= share_of_equal(rel, index->rd_index->indkey.values[i]);
	return index->rd_index->indisunique && n == index->rd_index->indnkeyatts ? share * share : share;
}

static void
use_finder(MgTable *table, Relation index, int n)
{
	table->finder = RelationGetRelid(index);
	table->n_finder = n;
	table->finder_keys = palloc0(sizeof(ScanKeyData) * n);
	table->finder_attnos = palloc0(sizeof(AttrNumber) * n);
	for (int i = 0; i < n; i++)
	{
		Oid			type = index->rd_opcintype[i];
		StrategyNumber strategy = MgEqualStrategy(index, i);
		Oid			equal = get_opfamily_member(index->rd_opfamily[i], type, type, strategy);

		if (!OidIsValid(equal))
			elog(ERROR, "missing operator %d(%u,%u) in opfamily %u",
				 strategy, type, type, index->rd_opfamily[i]);
		ScanKeyEntryInitialize(&table->finder_keys[i], 0, i + 1, strategy,
							   InvalidOid, index->rd_indcollation[i],
							   get_opcode(equal), (Datum) 0);
		table->finder_attnos[i] = index->rd_index->indkey.values[i];
	}
}

/*
 * The index by which rows are looked for.  The origin says what names a row; the
 * index of that key is here, too, unless somebody has dropped it on this node:
 * then, and for rows without a key, the index that narrows the search most.
 */
static void
learn_identity(MgTable *table, Relation rel, const MgIdentity *identity)
{
	List	   *indexes = RelationGetIndexList(rel);
	ListCell   *cell;
	Oid			best = InvalidOid;
	int			best_n = 0;
	double		best_share = 0;

	table->identity = *identity;
	table->finder = InvalidOid;
	table->finds_one = false;
	table->n_finder = 0;
	for (int i = 0; i < identity->n; i++)
	{
		if (identity->columns[i] >= table->n_columns)
			mgrepl_value_damaged("a table's row identity");
		table->columns[identity->columns[i]].is_identity = true;
	}
	for (int i = 0; i < table->n_columns && identity->n == 0; i++)
		table->columns[i].is_identity = true;

	foreach(cell, indexes)
	{
		Relation	index = index_open(lfirst_oid(cell), AccessShareLock);
		bool		finds_one;
		int			n = rate_finder(table, index, &finds_one);
		double		share = finds_one || table->finds_one ? 0 : share_found(rel, index, n);

		if (n > 0 && !table->finds_one && (finds_one || !OidIsValid(best) || share < best_share))
		{
			best = RelationGetRelid(index);
			best_n = n;
			best_share = share;
			table->finds_one = finds_one;
		}
		index_close(index, AccessShareLock);
	}
	list_free(indexes);

	if (OidIsValid(best))
	{
		Relation	index = index_open(best, AccessShareLock);

		use_finder(table, index, best_n);
		index_close(index, AccessShareLock);
	}
}

static void
learn_evaluated(MgTable *table, Relation rel)
{
	List	   *indexes = RelationGetIndexList(rel);
	ListCell   *cell;

	table->n_evaluated = 0;
	table->evaluated = palloc(Max(list_length(indexes), 1) * sizeof(MgEvaluated));
	foreach(cell, indexes)
	{
		Relation	index = index_open(lfirst_oid(cell), AccessShareLock);

		if (mgrepl_index_is_evaluated(index))
		{
			MgEvaluated *e = &table->evaluated[table->n_evaluated++];

			mgrepl_evaluated_describe(e, index);
			table->watched = lappend_oid(table->watched, e->indexoid);	/* a new name does not invalidate the table */
			for (int i = 0; i < e->n_expressions; i++)
				table->needs |= mgrepl_codec_needs(e->codecs[i]);
		}
		index_close(index, AccessShareLock);
	}
	list_free(indexes);
}

/* The caller holds a lock on the table and does not have it open otherwise. */
static void
learn_table(MgTable *table, Relation rel, const MgIdentity *identity)
{
	MemoryContext old;
	ListCell   *cell;

	table->built = false;
	table->stale = false;
	table->relid = RelationGetRelid(rel);
	note_source(table->relid);
	if (table->context != NULL)
		MemoryContextDelete(table->context);
	table->context = AllocSetContextCreate(CacheMemoryContext, "mgrepl table",
										   0, ALLOCSET_SMALL_INITSIZE, ALLOCSET_SMALL_INITSIZE);	/* no slack: there are many */
	old = MemoryContextSwitchTo(table->context);

	table->fingerprint = mgrepl_relation_fingerprint(rel);
	table->is_extensions = OidIsValid(getExtensionOfObject(RelationRelationId, table->relid));
	table->watched = NIL;
	learn_columns(table, rel);
	learn_identity(table, rel, identity);
	learn_evaluated(table, rel);
	mgrepl_learn_foreign_keys(table, rel);
	foreach(cell, table->watched)
		note_source(lfirst_oid(cell));

	MemoryContextSwitchTo(old);
	table->built = true;
}

/* ---- opening ---- */

static Oid
find_by_name(const MgTableName *name)
{
	Oid			schema = get_namespace_oid(name->schema, true);
	Oid			relid = OidIsValid(schema) ? get_relname_relid(name->table, schema) : InvalidOid;

	if (!OidIsValid(relid))
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("table \"%s.%s\" does not exist on this node", name->schema, name->table),
				 errhint("This node's data differs from the cluster's. The node needs a state transfer.")));
	return relid;
}

/*
 * A prepared transaction that keeps writers out lets others lock rows, and the table in some
 * modes.  So it did at the origin: a writeset that only says so must not wait for it.
 */
static LOCKMODE
lock_for_use(Oid relid, bool only_locks)
{
	TransactionId prepared;

	if (only_locks)
	{
		LockRelationOid(relid, RowShareLock);
		return RowShareLock;
	}
	if (likely(ConditionalLockRelationOid(relid, RowExclusiveLock)))
		return RowExclusiveLock;
	prepared = mgrepl_beside_prepared_holder(relid, RowExclusiveLock);
	if (TransactionIdIsValid(prepared) &&
		mgrepl_skipped_rely_on(prepared, mgrepl_applier >= MG_MONITOR_AHEAD ? MG_AHEAD_SEQNO : mgrepl_order_busy(mgrepl_applier)))
	{
		LockRelationOid(relid, RowShareLock);
		return RowShareLock;
	}
	LockRelationOid(relid, RowExclusiveLock);
	return RowExclusiveLock;
}

/*
 * Locks the table that bears the name now.  The lock may be waited for, and
 * the name may have moved meanwhile: look again whenever an invalidation came.
 */
static Oid
lock_by_name(MgTable *table, bool only_locks, LOCKMODE *mode)
{
	Oid			locked = InvalidOid;

	for (;;)
	{
		uint64		seen = SharedInvalidMessageCounter;
		uint64		names = names_changed;
		Oid			relid = is_current(table) ? table->relid : find_by_name(&table->name);

		if (relid != locked)
		{
			if (OidIsValid(locked))
				UnlockRelationOid(locked, *mode);
			*mode = lock_for_use(relid, only_locks);
			locked = relid;
		}
		if (seen == SharedInvalidMessageCounter)
		{
			if (table->names_seen != names)
			{
				/* The name was looked up just now; what is known may still hold. */
				table->stale |= table->relid != relid;
				table->names_seen = names;
			}
			return relid;
		}
	}
}

static void
init_row(MgRow *row, int natts)
{
	row->values = palloc0(sizeof(Datum) * natts);
	row->isnull = palloc(sizeof(bool) * natts);
	row->unsent = palloc0(sizeof(bool) * natts);
	row->bytes = palloc0(sizeof(uint8 *) * natts);
	row->lens = palloc0(sizeof(uint32) * natts);
	memset(row->isnull, true, sizeof(bool) * natts);
}

/*
 * Not BuildIndexInfo: it simplifies expressions, for which functions in SQL are
 * parsed, with the names that they mean in this session, and immutable ones are
 * run, with this process's rights.
 */
static IndexInfo *
index_info(Relation index)
{
	IndexInfo  *info = BuildDummyIndexInfo(index);

	if (index->rd_index->indisexclusion)
		RelationGetExclusionInfo(index, &info->ii_ExclusionOps, &info->ii_ExclusionProcs, &info->ii_ExclusionStrats);
	return info;
}

static void
find_twin(MgOpenTable *t, MgOpenIndex *index)
{
	if (index->evaluated == NULL || index->rel->rd_index->indisvalid || !mgrepl_ddl_is_left_over(RelationGetRelid(index->rel)))
		return;
	for (MgOpenIndex *other = t->indexes; other < t->indexes + t->n_indexes; other++)
		if (other->rel->rd_index->indisvalid && mgrepl_ddl_computes_the_same(index->rel, other->rel))
			index->twin = other;
}

static void
open_indexes(MgOpenTable *t)
{
	List	   *list = RelationGetIndexList(t->rel);
	ListCell   *cell;

	t->indexes = palloc0(Max(list_length(list), 1) * sizeof(MgOpenIndex));
	foreach(cell, list)
	{
		MgOpenIndex *index = &t->indexes[t->n_indexes++];

		index->rel = index_open(lfirst_oid(cell), t->mode);
		index->info = index_info(index->rel);
		index->is_local = mgrepl_in_trial() && mgrepl_local_is_index(lfirst_oid(cell));
		index->may_be_long = mgrepl_entry_may_be_long(index->rel);
		for (int i = 0; i < t->table->n_evaluated; i++)
			if (t->table->evaluated[i].indexoid == RelationGetRelid(index->rel))
				index->evaluated = &t->table->evaluated[i];
		if (RelationGetRelid(index->rel) == t->table->finder)
			t->scan = MgIndexBeginScan(t->rel, index->rel, GetActiveSnapshot(), t->table->n_finder);
	}
	list_free(list);
	for (int i = 0; i < t->n_indexes; i++)
		find_twin(t, &t->indexes[i]);
	if (OidIsValid(t->table->finder) && t->scan == NULL)
		elog(ERROR, "index %u of table \"%s\" was not opened",
			 t->table->finder, RelationGetRelationName(t->rel));
}

/* Makes `rel`, which is locked, ready for any number of rows. */
static MgOpenTable *
open_table(MgTable *table, Relation rel, LOCKMODE mode)
{
	MemoryContext old = MemoryContextSwitchTo(mgrepl_trx.context);
	EState	   *estate = CreateExecutorState();
	MgOpenTable *t;

	MemoryContextSwitchTo(estate->es_query_cxt);
	t = palloc0(sizeof(MgOpenTable));
	t->table = table;
	t->rel = rel;
	t->mode = mode;
	t->estate = estate;
	open_indexes(t);
	t->local_slot = table_slot_create(rel, &estate->es_tupleTable);
	t->lock_slot = table_slot_create(rel, &estate->es_tupleTable);
	t->new_slot = ExecInitExtraTupleSlot(estate, RelationGetDescr(rel), &TTSOpsVirtual);
	t->new_slot->tts_tableOid = RelationGetRelid(rel);
	init_row(&t->old_row, RelationGetDescr(rel)->natts);
	init_row(&t->new_row, RelationGetDescr(rel)->natts);

	/* Pending columns are the last ones, and no row event sets them. */
	for (int i = table->n_columns > 0 ? table->columns[table->n_columns - 1].att + 1 : 0; i < RelationGetDescr(rel)->natts; i++)
		if (mgrepl_local_is_pending(table->relid, i + 1))
			t->new_row.values[i] = mgrepl_local_pending_value(rel, i + 1, &t->new_row.isnull[i]);
	if (table->n_foreign_keys > 0)
		t->foreign_keys = palloc0(sizeof(MgOpenForeignKey) * table->n_foreign_keys);

	MemoryContextSwitchTo(old);
	return t;
}

static void
close_table(MgOpenTable *t)
{
	EState	   *estate = t->estate;
	Relation	rel = t->rel;

	t->table->opened_in = 0;
	if (t->scan != NULL)
		index_endscan(t->scan);
	for (int i = 0; i < t->n_indexes; i++)
	{
		MgIndexInsertCleanup(t->indexes[i].rel, t->indexes[i].info);
		index_close(t->indexes[i].rel, mgrepl_apply_saves_locks ? t->mode : NoLock);
	}
	for (int i = 0; i < t->table->n_foreign_keys; i++)
	{
		MgOpenForeignKey *fk = &t->foreign_keys[i];

		if (fk->rel == NULL)
			continue;
		index_endscan(fk->scan);
		ExecClearTuple(fk->slot);
		index_close(fk->index, mgrepl_apply_saves_locks ? AccessShareLock : NoLock);
	}
	ExecResetTupleTable(estate->es_tupleTable, false);
	for (int i = 0; i < t->table->n_foreign_keys; i++)
		if (t->foreign_keys[i].rel != NULL)
			table_close(t->foreign_keys[i].rel, NoLock);

	/* `t` is gone after this.  The locks of tables stay until the end of the transaction. */
	FreeExecutorState(estate);
	table_close(rel, NoLock);
}

void
mgrepl_tables_close_all(void)
{
	while (mgrepl_trx.open != NULL)
	{
		MgOpenTable *t = mgrepl_trx.open;

		mgrepl_trx.open = t->next;
		close_table(t);
	}
}

void
mgrepl_table_close(MgOpenTable *t)
{
	MgOpenTable **link = &mgrepl_trx.open;

	while (*link != t)
		link = &(*link)->next;
	*link = t->next;
	close_table(t);
}

bool
mgrepl_table_is_open(const MgTable *table)
{
	return table->opened_in == mgrepl_trx.serial;
}

/* Before another table is opened.  The open ones may have as many locks as the server reckons with for a process. */
static void
save_locks(void)
{
	int			locks = 0;

	for (MgOpenTable *t = mgrepl_trx.open; t != NULL; t = t->next)
		locks += 1 + t->n_indexes;
	if (locks < max_locks_per_xact)
		return;
	mgrepl_table_leave();
	mgrepl_tables_close_all();
}

static bool
same_identity(const MgIdentity *a, const MgIdentity *b)
{
	return a->n == b->n && memcmp(a->columns, b->columns, a->n * sizeof(a->columns[0])) == 0;
}

/*
 * The table, opened in this transaction and compared with the origin's.  While
 * it is open our lock keeps it as it is, whatever invalidations say; but its
 * schema can be renamed under us, so the name is looked up again if any was.
 */
MgOpenTable *
mgrepl_table_use(MgTable *table, uint64 fingerprint, const MgIdentity *identity, bool only_locks)
{
	/* Named in another way than by the writeset before: a segment begins, no row of it is pending. */
	if (table->built && !same_identity(&table->identity, identity))
	{
		if (mgrepl_table_is_open(table))
			mgrepl_table_close(table->open);
		table->stale = true;
	}

	/* An earlier writeset of the group has only locked rows, so the table's lock is too weak. */
	if (mgrepl_table_is_open(table) && table->open->only_locks && !only_locks)
		mgrepl_table_close(table->open);
	if (unlikely(mgrepl_apply_saves_locks) && !mgrepl_table_is_open(table))
		save_locks();
	if (!mgrepl_table_is_open(table) || table->names_seen != names_changed)
	{
		LOCKMODE	mode = NoLock;
		Oid			relid = lock_by_name(table, only_locks, &mode);

		if (mgrepl_table_is_open(table) && RelationGetRelid(table->open->rel) != relid)
			mgrepl_table_close(table->open);
		if (!mgrepl_table_is_open(table))
		{
			Relation	rel = table_open(relid, NoLock);

			if (rel->rd_rel->relkind != RELKIND_RELATION && rel->rd_rel->relkind != RELKIND_MATVIEW)
				ereport(ERROR,
						(errcode(ERRCODE_DATA_CORRUPTED),
						 errmsg("\"%s.%s\" is not a table", table->name.schema, table->name.table)));
			if (!table->built || table->stale || table->relid != relid)
				learn_table(table, rel, identity);
			table->open = open_table(table, rel, mode);
			table->open->only_locks = only_locks;
			table->opened_in = mgrepl_trx.serial;
			table->open->next = mgrepl_trx.open;
			mgrepl_trx.open = table->open;
			mgrepl_trx.openings++;

			/*
			 * The processes of an extension (pg_cron) may keep what they have read, until a
			 * trigger of the extension invalidates the table.  It fires at the origin only.
			 */
			if (table->is_extensions)
				CacheInvalidateRelcache(rel);
		}
	}

	/* Renaming a type changes the fingerprint without a word to the table: ask again. */
	if (table->fingerprint != fingerprint)
		table->fingerprint = mgrepl_relation_fingerprint(table->open->rel);
	if (table->fingerprint != fingerprint)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("table \"%s.%s\" differs from the origin's",
						table->name.schema, table->name.table),
				 errdetail("The table's columns or their types differ."),
				 errhint("This node's schema differs from the cluster's. The node needs a state transfer.")));
	return table->open;
}

MgOpenTable *
mgrepl_table_again(MgTable *table, Oid relid)
{
	static const MgIdentity none = {0};
	Relation	rel;
	uint64		fingerprint;

	if (mgrepl_table_is_open(table))
		return RelationGetRelid(table->open->rel) == relid ? table->open : NULL;
	if (get_relname_relid(table->name.table, get_namespace_oid(table->name.schema, true)) != relid)
		return NULL;
	rel = table_open(relid, RowExclusiveLock);
	fingerprint = mgrepl_relation_fingerprint(rel);
	table_close(rel, NoLock);
	return mgrepl_table_use(table, fingerprint, &none, false);
}

/* A statement in between has closed all tables, or the want of locks has. */
MgOpenTable *
mgrepl_open_ref(const MgTableRef *ref)
{
	return mgrepl_table_is_open(ref->table) ? ref->table->open :
		mgrepl_table_use(ref->table, ref->fingerprint, &ref->identity, ref->only_locks);
}
