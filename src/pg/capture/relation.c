/*
 * pg/capture/relation.c - descriptions of tables for capture.
 *
 * How: a hash table of MgRelInfo by OID, with a pointer to the last one used
 * in front, because rows of one table come in runs.  Each description has a
 * memory context of its own.  It is built in a child of the caller's context
 * and adopted only when complete, so an error leaves nothing behind.
 *
 * Why dependencies are kept: the names that enter keys are those of indexes,
 * ancestors and referenced tables, and renaming one of them does not
 * invalidate the table.  A set of everything that any description was made
 * from answers the common case ("nobody cares") with one look-up; else all
 * descriptions are asked.  Rejected: dropping every description at any
 * invalidation, because each autovacuum sends some.
 */
#include "postgres.h"

#include "access/amapi.h"
#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/toast_compression.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_am.h"
#include "catalog/pg_amop.h"
#include "catalog/pg_class.h"
#include "catalog/pg_index.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "commands/trigger.h"
#include "nodes/nodeFuncs.h"
#include "rewrite/rewriteHandler.h"
#include "storage/lmgr.h"
#include "utils/catcache.h"
#include "utils/fmgroids.h"
#include "utils/hsearch.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/capture/evaluate.h"
#include "pg/capture/foreign_key.h"
#include "pg/capture/keys.h"
#include "pg/capture/plain.h"
#include "pg/capture/relation.h"
#include "pg/catalog/fingerprint.h"
#include "pg/catalog/index_state.h"
#include "pg/util/compat.h"
#include "pg/writeset/footprint.h"
#include "pg/writeset/table_info.h"
#include "pg/writeset/value.h"

#define BUILDS_MAX		10		/* of one description in a row: debug_discard_caches disturbs them all */
#define OID_BIT(oid)	(UINT64CONST(1) << ((oid) % 64))

static HTAB *relations = NULL;	/* MgRelInfo by OID */
static MgRelInfo *last_used = NULL;
static bool some_stale = false;
static uint64 invalidations = 0;	/* calls of our callbacks, to notice one during a build */
static uint64 invalidated = 0;	/* OID_BIT of the relations among them, since the last build began */
static MemoryContext relations_cxt = NULL;
static MemoryContext retired_cxt = NULL;	/* replaced descriptions, until the writeset ends */

/* ---- invalidation ---- */

static void
mark_stale(MgRelInfo *info)
{
	info->valid = false;
	some_stale = true;
}

/* kind 0: all of them. */
static void
mark_dependents_stale(uint32 kind, uint32 value)
{
	HASH_SEQ_STATUS scan;
	MgRelInfo  *info;
	MgDepend	depend = {kind, value};

	if (kind != 0 && !mgrepl_relation_is_depended_on(&depend))
		return;

	hash_seq_init(&scan, relations);
	while ((info = hash_seq_search(&scan)) != NULL)
	{
		bool		hit = kind == 0;

		for (int i = 0; i < info->n_depends && !hit; i++)
			hit = info->depends[i].kind == kind && info->depends[i].value == value;
		if (hit)
			mark_stale(info);
	}
}

static void
on_relation_invalidated(Datum arg, Oid relid)
{
	MgRelInfo  *info;

	invalidations++;
	invalidated |= OidIsValid(relid) ? OID_BIT(relid) : PG_UINT64_MAX;
	if (!OidIsValid(relid))
	{
		mark_dependents_stale(0, 0);
		return;
	}
	info = hash_search(relations, &relid, HASH_FIND, NULL);
	if (info != NULL)
		mark_stale(info);
	mark_dependents_stale(MG_DEPEND_RELATION, relid);
}

/* arg: the kind of dependency. */
static void
on_name_invalidated(Datum arg, MgCacheId cacheid, uint32 hashvalue)
{
	invalidations++;
	mark_dependents_stale(hashvalue == 0 ? 0 : DatumGetUInt32(arg), hashvalue);
}

static void
cache_init(void)
{
	HASHCTL		ctl;

	relations_cxt = AllocSetContextCreate(TopMemoryContext, "mgrepl relations", ALLOCSET_DEFAULT_SIZES);
	retired_cxt = AllocSetContextCreate(relations_cxt, "mgrepl retired relations", ALLOCSET_SMALL_SIZES);

	mgrepl_relation_depend_init(relations_cxt);

	memset(&ctl, 0, sizeof(ctl));
	ctl.hcxt = relations_cxt;
	ctl.keysize = sizeof(Oid);
	ctl.entrysize = sizeof(MgRelInfo);
	relations = hash_create("mgrepl relations", 64, &ctl, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);

	CacheRegisterRelcacheCallback(on_relation_invalidated, (Datum) 0);
	CacheRegisterSyscacheCallback(NAMESPACEOID, on_name_invalidated, UInt32GetDatum(MG_DEPEND_NAMESPACE));
	CacheRegisterSyscacheCallback(TYPEOID, on_name_invalidated, UInt32GetDatum(MG_DEPEND_TYPE));

	/* Two nodes must hash a value alike: a type's operators and hash function may be new ones. */
	CacheRegisterSyscacheCallback(CLAOID, on_name_invalidated, (Datum) 0);
}

/* ---- what a table is ---- */

static bool
is_identity(const MgRelInfo *info, AttrNumber attnum)
{
	if (info->n_identity == 0)
		return true;
	for (int i = 0; i < info->n_identity; i++)
		if (info->identity_columns[i] == attnum)
			return true;
	return false;
}

/* The fingerprint has the type's name, and that of its schema, which can change without the type. */
static void
depend_on_type_name(MgRelInfo *info, Oid typid)
{
	HeapTuple	tuple = SearchSysCache1(TYPEOID, ObjectIdGetDatum(typid));

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for type %u", typid);
	mgrepl_relation_depend_namespace(info, ((Form_pg_type) GETSTRUCT(tuple))->typnamespace);
	ReleaseSysCache(tuple);
	mgrepl_relation_depend(info, MG_DEPEND_TYPE, GetSysCacheHashValue1(TYPEOID, ObjectIdGetDatum(typid)));
}

static bool
has_gist_index(Relation rel)
{
	ListCell   *cell;

	foreach(cell, RelationGetIndexList(rel))
		if (GetSysCacheOid1(RELOID, Anum_pg_class_relam, ObjectIdGetDatum(lfirst_oid(cell))) == GIST_AM_OID)
			return true;
	return false;
}

/* After describe_identity. */
static void
describe_columns(MgRelInfo *info, Relation rel)
{
	TupleDesc	desc = RelationGetDescr(rel);
	bool		in_gist = has_gist_index(rel);

	info->columns = palloc(Max(desc->natts, 1) * sizeof(MgSentColumn));
	for (int i = 0; i < desc->natts; i++)
	{
		Form_pg_attribute att = TupleDescAttr(desc, i);
		MgSentColumn *column;

		if (!mgrepl_column_is_sent(att))
			continue;

		column = &info->columns[info->n_columns++];
		column->attnum = att->attnum;
		/* Whatever attstorage says now, an older row may be stored otherwise. */
		column->toastable = att->attlen == -1;
		column->uses_lz4 = att->attcompression == TOAST_LZ4_COMPRESSION;
		column->is_identity = is_identity(info, att->attnum);
		column->codec = mgrepl_codec_build(att->atttypid);
		info->needs |= mgrepl_codec_needs(column->codec);
		column->has_reg = mgrepl_codec_has_reg(column->codec);
		info->compared_by_users = mgrepl_codec_add_comparing(info->compared_by_users, column->codec, in_gist);
		if (att->atttypid >= FirstNormalObjectId)
			depend_on_type_name(info, att->atttypid);
	}
}

/* What other nodes would otherwise have to evaluate. */
static void
describe_evaluated(MgRelInfo *info, Relation rel)
{
	List	   *indexes = RelationGetIndexList(rel);
	ListCell   *cell;
	ListCell   *expression;

	if (indexes == NIL)
		return;
	info->evaluated = palloc(list_length(indexes) * sizeof(MgEvaluated));
	foreach(cell, indexes)
	{
		Relation	index = index_open(lfirst_oid(cell), AccessShareLock);

		if (index->rd_index->indisready && mgrepl_index_is_evaluated(index))
		{
			MgEvaluated *e = &info->evaluated[info->n_evaluated++];

			mgrepl_evaluated_describe(e, index);
			if (e->is_own)		/* other nodes call its functions, which may need search_path */
				info->compared_by_users = list_append_unique_oid(info->compared_by_users, InvalidOid);
			for (int i = 0; i < e->n_expressions; i++)
				info->compared_by_users = mgrepl_codec_add_comparing(info->compared_by_users, e->codecs[i], index->rd_rel->relam == GIST_AM_OID);
			mgrepl_relation_depend(info, MG_DEPEND_RELATION, e->indexoid);
			foreach(expression, RelationGetDummyIndexExpressions(index))
				depend_on_type_name(info, exprType(lfirst(expression)));	/* in its signature */
			for (int i = 0; i < e->n_expressions; i++)
				info->needs |= mgrepl_codec_needs(e->codecs[i]);
		}
		index_close(index, AccessShareLock);
	}
	list_free(indexes);
}

/* Operators of an extension are written in C; others may call functions by their bare names. */
static List *
add_operators_of_users(List *functions, Oid family)
{
	CatCList   *members;

	if (family < FirstNormalObjectId)
		return functions;
	members = SearchSysCacheList1(AMOPSTRATEGY, ObjectIdGetDatum(family));
	for (int i = 0; i < members->n_members; i++)
		functions = mgrepl_differ_add_of_user(functions, get_opcode(((Form_pg_amop) GETSTRUCT(&members->members[i]->tuple))->amopopr));
	ReleaseSysCacheList(members);
	return functions;
}

static List *
add_calls_of_index(List *functions, Relation index)
{
	int			n = index->rd_indam->amsupport * index->rd_index->indnkeyatts;

	for (int i = 0; i < n; i++)
		functions = mgrepl_differ_add_of_user(functions, index->rd_support[i]);
	for (int i = 0; i < index->rd_index->indnkeyatts; i++)
		functions = add_operators_of_users(functions, index->rd_opfamily[i]);
	return functions;
}

/* A foreign key also calls what the other table's index does, so its functions are not listed. */
static void
describe_comparing(MgRelInfo *info, Relation rel)
{
	List	   *indexes = RelationGetIndexList(rel);
	ListCell   *cell;

	foreach(cell, indexes)
	{
		Relation	index = index_open(lfirst_oid(cell), AccessShareLock);

		info->compared_by_users = add_calls_of_index(info->compared_by_users, index);
		index_close(index, AccessShareLock);
	}
	list_free(indexes);

	/* A catalog lookup can invalidate the relcache's list. */
	foreach(cell, (List *) copyObjectImpl(RelationGetFKeyList(rel)))
	{
		const ForeignKeyCacheInfo *key = lfirst(cell);

		for (int i = 0; i < key->nkeys; i++)
			if (mgrepl_differ_is_of_user(get_opcode(key->conpfeqop[i])) ||
				mgrepl_differ_is_of_user(mgrepl_foreign_key_cast(rel, key, i).function))
				info->compared_by_users = list_append_unique_oid(info->compared_by_users, InvalidOid);
	}
}

/* Would every row have its own place in this index once it is built, at least when no transaction is at work? */
static bool
could_name_rows(Relation rel, Relation index)
{
	Form_pg_index form = index->rd_index;

	if (!form->indisunique || !heap_attisnull(index->rd_indextuple, Anum_pg_index_indpred, NULL))
		return false;
	for (int i = 0; i < form->indnkeyatts; i++)
	{
		AttrNumber	attnum = form->indkey.values[i];

		if (attnum <= 0 || !TupleDescAttr(RelationGetDescr(rel), attnum - 1)->attnotnull)
			return false;
	}
	return true;
}

/* And has every older row one? */
static bool
names_rows(Relation rel, Relation index)
{
	if (!index->rd_index->indisvalid || !index->rd_index->indisready || !could_name_rows(rel, index))
		return false;
	for (int i = 0; i < index->rd_index->indnkeyatts; i++)
		if (!MgNotNullIsValid(RelationGetDescr(rel), index->rd_index->indkey.values[i] - 1))
			return false;
	return true;
}

/*
 * Which of two is the better key.  Every node must come to the same one, so only
 * what is the same everywhere may count: names, not OIDs.
 */
static bool
is_better_key(Relation a, Relation b)
{
	if (a->rd_index->indimmediate != b->rd_index->indimmediate)
		return a->rd_index->indimmediate;
	if (a->rd_index->indisprimary != b->rd_index->indisprimary)
		return a->rd_index->indisprimary;
	if (a->rd_index->indnkeyatts != b->rd_index->indnkeyatts)
		return a->rd_index->indnkeyatts < b->rd_index->indnkeyatts;
	return strcmp(RelationGetRelationName(a), RelationGetRelationName(b)) < 0;
}

/*
 * Does it name one row, and the same one on another node, whatever is dropped?  A name of an
 * object is a number there, once the object is gone.
 */
static bool
is_key_for_good(Relation rel, Relation index)
{
	for (int i = 0; i < index->rd_index->indnkeyatts; i++)
	{
		MgCodec    *codec = mgrepl_codec_build(TupleDescAttr(RelationGetDescr(rel), index->rd_index->indkey.values[i] - 1)->atttypid);

		if (mgrepl_codec_names_objects(codec) || mgrepl_codec_has_rows(codec))
			return false;
	}
	return true;
}

/*
 * An index becomes valid, or stops being so, while writers go on (CONCURRENTLY, VALIDATE
 * CONSTRAINT).  To some of them it is the key then, so the others must meet them in it.
 * Whether rows are entered in it does not count: each node changes that by itself while it builds.
 */
static void
describe_keys_in_change(MgRelInfo *info, Relation rel, List *indexes, Relation key)
{
	ListCell   *cell;

	foreach(cell, indexes)
	{
		Relation	index = index_open(lfirst_oid(cell), AccessShareLock);

		if (could_name_rows(rel, index) && (key == NULL || is_better_key(index, key)))
			info->keys_in_change = lappend_oid(info->keys_in_change, lfirst_oid(cell));
		index_close(index, AccessShareLock);
	}
}

/*
 * The primary key, or any unique index that leaves out no row.  A deferrable one
 * tells the rows of committed transactions apart, which is enough for
 * certification; but inside a transaction two rows may have the same values, so
 * they are found by all columns.  So are rows without any key, and those whose key
 * names objects or is made of several attributes.
 */
static void
describe_identity(MgRelInfo *info, Relation rel)
{
	List	   *indexes = RelationGetIndexList(rel);
	Relation	key = NULL;
	ListCell   *cell;

	foreach(cell, indexes)
	{
		Relation	index = index_open(lfirst_oid(cell), AccessShareLock);

		if (!names_rows(rel, index) || (key != NULL && !is_better_key(index, key)))
		{
			index_close(index, AccessShareLock);
			continue;
		}
		if (key != NULL)
			index_close(key, AccessShareLock);
		key = index;
	}
	describe_keys_in_change(info, rel, indexes, key);
	list_free(indexes);
	if (key == NULL)
		return;

	info->key = RelationGetRelid(key);
	if (key->rd_index->indimmediate && is_key_for_good(rel, key))
	{
		info->identity_columns = palloc(key->rd_index->indnkeyatts * sizeof(AttrNumber));
		for (int i = 0; i < key->rd_index->indnkeyatts; i++)
		{
			AttrNumber	attnum = key->rd_index->indkey.values[i];

			if (info->n_identity == 0 || !is_identity(info, attnum))	/* an index can have a column twice */
				info->identity_columns[info->n_identity++] = attnum;
		}
	}
	index_close(key, AccessShareLock);
}

/* In the current memory context, which becomes the description's own. */
static void
describe(MgRelInfo *info, Relation rel)
{
	info->schema = get_namespace_name(RelationGetNamespace(rel));
	if (info->schema == NULL)
		elog(ERROR, "cache lookup failed for namespace %u", RelationGetNamespace(rel));
	info->name = pstrdup(RelationGetRelationName(rel));
	mgrepl_relation_depend_namespace(info, RelationGetNamespace(rel));
	info->fingerprint = mgrepl_relation_fingerprint(rel);

	info->file = rel->rd_rel->relfilenode;
	info->uses_reserve = strcmp(info->schema, "mgrepl") == 0 || strncmp(info->schema, "mgrepl_", 7) == 0;
	info->in_tablespace = OidIsValid(rel->rd_rel->reltablespace);
	for (List *indexes = RelationGetIndexList(rel); indexes != NIL; indexes = list_delete_last(indexes))
		info->in_tablespace |= OidIsValid(get_rel_tablespace(llast_oid(indexes)));

	describe_identity(info, rel);
	describe_columns(info, rel);
	mgrepl_footprint_describe(info, rel);
	describe_evaluated(info, rel);
	describe_comparing(info, rel);
	mgrepl_plain_describe(info, rel);
	info->keys = mgrepl_keys_build(info, rel);
}

/*
 * A transaction is visible a moment before the caches hear of it, and gives up its locks behind
 * that.  A cache that misses in between reads what the other caches do not know yet.
 */
static void
hear_of_last_change(Oid relid)
{
	Relation	classes = table_open(RelationRelationId, AccessShareLock);
	TransactionId writer = InvalidTransactionId;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&key, Anum_pg_class_oid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(relid));
	scan = systable_beginscan(classes, ClassOidIndexId, true, SnapshotSelf, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		writer = HeapTupleHeaderGetXmin(tuple->t_data);
	systable_endscan(scan);
	table_close(classes, AccessShareLock);
	if (TransactionIdIsNormal(writer) && !TransactionIdIsCurrentTransactionId(writer))
		XactLockTableWait(writer, NULL, NULL, XLTW_None);
	AcceptInvalidationMessages();
}

/*
 * The lock of a writer does not keep REINDEX CONCURRENTLY from exchanging two indexes.  A
 * description that was made across that moment has the one under the name of the other.
 */
static bool
may_be_torn(const MgRelInfo *info)
{
	uint64		read = OID_BIT(info->relid);

	for (int i = 0; i < info->n_depends; i++)
	{
		if (info->depends[i].kind != MG_DEPEND_RELATION)
			continue;
		read |= OID_BIT(info->depends[i].value);
		if (mgrepl_ddl_names_left_over(get_rel_name(info->depends[i].value)))
			hear_of_last_change(info->depends[i].value);
	}
	return (read & invalidated) != 0;
}

/* In a new child of the current memory context. */
static void
build(MgRelInfo *info, Relation rel)
{
	MemoryContext cxt = AllocSetContextCreate(CurrentMemoryContext, "mgrepl relation",
											  0, ALLOCSET_SMALL_INITSIZE, ALLOCSET_SMALL_INITSIZE);	/* no slack: there are many */
	MemoryContext caller = MemoryContextSwitchTo(cxt);
	uint64		before;
	int			builds = 0;

	do
	{
		MemoryContextReset(cxt);
		*info = (MgRelInfo) {.relid = RelationGetRelid(rel),.cxt = cxt};
		before = invalidations;
		invalidated = 0;
		describe(info, rel);
	} while (may_be_torn(info) && ++builds < BUILDS_MAX);
	MemoryContextSwitchTo(caller);

	/*
	 * What else was invalidated meanwhile may have been read before it changed.
	 * For this row it is good: the table is locked.  The next row builds anew.
	 */
	info->valid = before == invalidations;
	if (!info->valid)
		some_stale = true;
}

bool
mgrepl_relation_is_unchecked(Relation rel)
{
	TriggerDesc *triggers = rel->trigdesc;
	char		silent = SessionReplicationRole == SESSION_REPLICATION_ROLE_REPLICA ? TRIGGER_FIRES_ON_ORIGIN : TRIGGER_FIRES_ON_REPLICA;

	for (int i = 0; triggers != NULL && i < triggers->numtriggers; i++)
		if (triggers->triggers[i].tgfoid == F_UNIQUE_KEY_RECHECK &&
			(triggers->triggers[i].tgenabled == TRIGGER_DISABLED || triggers->triggers[i].tgenabled == silent))
			return true;
	return false;
}

MgRelInfo *
mgrepl_relation_get(Relation rel)
{
	Oid			relid = RelationGetRelid(rel);
	MgRelInfo	fresh;
	MgRelInfo  *info;
	bool		found;

	if (last_used != NULL && last_used->relid == relid && last_used->valid)
		return last_used;

	if (relations == NULL)
		cache_init();

	info = hash_search(relations, &relid, HASH_FIND, NULL);
	if (info != NULL && info->valid)
		return last_used = info;

	build(&fresh, rel);
	info = hash_search(relations, &relid, HASH_ENTER, &found);
	if (found)
		MemoryContextSetParent(info->cxt, retired_cxt);
	MemoryContextSetParent(fresh.cxt, relations_cxt);
	*info = fresh;
	return last_used = info;
}

void
mgrepl_relation_sweep(void)
{
	HASH_SEQ_STATUS scan;
	MgRelInfo  *info;

	if (!some_stale)
		return;

	last_used = NULL;
	MemoryContextReset(retired_cxt);
	hash_seq_init(&scan, relations);
	while ((info = hash_seq_search(&scan)) != NULL)
	{
		if (info->valid)
			continue;
		MemoryContextDelete(info->cxt);
		(void) hash_search(relations, &info->relid, HASH_REMOVE, NULL);
	}
	some_stale = false;
}
