/*
 * pg/ddl/concurrent/index.c - CREATE INDEX CONCURRENTLY: writers of all nodes go on while it is built.
 *
 * The first step makes the index on all nodes: one that nobody reads or writes yet.
 * Then each node builds its own beside its writers, as one server does it: this
 * session here, a process of its own on others (pg/ddl/concurrent/errand.h).  When all have
 * answered, the last step makes it valid on all nodes at one place.  It travels as
 * REINDEX INDEX, which also builds the index on a node that has not done so by then:
 * one that was away, or has begun anew.
 *
 * What a build that failed leaves is an invalid index, as on one server, and on all
 * nodes.  REINDEX, said on any of them, goes through the same again.
 *
 * Uniqueness.  Until the last step the nodes need not have the same duplicates in
 * their indexes: those that are built already refuse some, others do not yet.  So an
 * invalid index refuses no row that another node has written; what does not fit gives
 * the index up (pg/apply/index.c).  The node that began is the witness: every row was
 * there when it built its index, or was entered since, and when it comes to the last
 * step everything earlier in the order is there.  If its index has not been given up
 * by then, there are no duplicates.
 *
 * State, in pg_index: indisready while rows are entered, as in PostgreSQL.  When the
 * index lacks nothing but the last step, indcheckxmin is set as well, which nobody
 * looks at before the index is valid.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/indexing.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_collation.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "commands/defrem.h"
#include "commands/event_trigger.h"
#include "commands/progress.h"
#include "commands/tablecmds.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "parser/parse_utilcmd.h"
#include "pgstat.h"
#include "storage/latch.h"
#include "storage/lmgr.h"
#include "storage/procarray.h"
#include "tcop/pquery.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"

#include "core/buf.h"
#include "core/wire.h"
#include "pg/catalog/ddl_text.h"
#include "pg/catalog/ddl_tree.h"
#include "pg/catalog/index_state.h"
#include "pg/catalog/row_names.h"
#include "pg/conflict/beside_prepared.h"
#include "pg/conflict/bfabort.h"
#include "pg/ddl/concurrent/errand.h"
#include "pg/ddl/concurrent/index.h"
#include "pg/ddl/concurrent/step_driver.h"
#include "pg/ddl/plan/added.h"
#include "pg/ddl/plan/redefined.h"
#include "pg/ddl/reconcile/digest.h"
#include "pg/ddl/reconcile/inlined.h"
#include "pg/ddl/reconcile/old_rows.h"
#include "pg/ddl/reconcile/reindex.h"
#include "pg/patch/relation_locks.h"
#include "pg/submit/ask.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/writeset/custom_settings.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/statement.h"
#include "pg/writeset/ready.h"

/* By the first step that this session has run last. */
static Oid	made = InvalidOid;

/* ---- state ---- */

typedef enum State
{
	STATE_GONE,
	STATE_UNBUILT,
	STATE_BEGUN,				/* rows are entered */
	STATE_COMPLETE,
	STATE_VALID
} State;

static State
state_of(Oid index)
{
	HeapTuple	tuple = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index));
	Form_pg_index form;

	if (!HeapTupleIsValid(tuple))
		return STATE_GONE;
	form = (Form_pg_index) GETSTRUCT(tuple);
	if (!form->indislive)
		return STATE_GONE;
	if (form->indisvalid)
		return STATE_VALID;
	if (!form->indisready)
		return STATE_UNBUILT;
	return form->indcheckxmin ? STATE_COMPLETE : STATE_BEGUN;
}

/*
 * Until the transaction ends nobody else changes the state.  It is looked at behind this:
 * a builder that has waited for readers may know that of an hour ago.
 */
static void
lock_state(Oid index)
{
	LockDatabaseObject(IndexRelationId, index, 0, ExclusiveLock);
}

/* By the present command, which the caches do not show yet: an applier writes many rows under one. */
static bool
is_marked_just_now(Oid index)
{
	Relation	catalog = table_open(IndexRelationId, AccessShareLock);
	HeapTuple	known = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index));
	TupleTableSlot *slot = table_slot_create(catalog, NULL);
	bool		marked = HeapTupleIsValid(known) && !table_tuple_fetch_row_version(catalog, &known->t_self, SnapshotSelf, slot);

	ExecDropSingleTupleTableSlot(slot);
	table_close(catalog, AccessShareLock);
	return marked;
}

void
mgrepl_index_give_up(Oid index)
{
	lock_state(index);
	if (state_of(index) < STATE_BEGUN || is_marked_just_now(index))
		return;
	ereport(LOG,
			(errmsg("mgrepl: invalidating index \"%s\" because it cannot store a row from another node", get_rel_name(index)),
			 errhint("The index is not used until it is rebuilt with REINDEX.")));
	mgrepl_index_mark(index, false, false, false);
}

/* ---- the first step ---- */

bool
mgrepl_index_is_made_in_steps(IndexStmt *stmt)
{
	Oid			relid = RangeVarGetRelid(stmt->relation, NoLock, true);

	if (!OidIsValid(relid) || IsCatalogRelationOid(relid) || get_rel_persistence(relid) != RELPERSISTENCE_PERMANENT)
		return false;
	if (get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE && MgIsOwner(relid, GetUserId()))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot create index on partitioned table \"%s\" concurrently", get_rel_name(relid))));
	return (get_rel_relkind(relid) == RELKIND_RELATION || get_rel_relkind(relid) == RELKIND_MATVIEW) && !mgrepl_ddl_names_left_over(stmt->idxname);
}

/* As PostgreSQL names an index without a name: table_column_column_idx. */
static char *
choose_name(Relation table, Oid pattern)
{
	Relation	index = relation_open(pattern, AccessShareLock);
	char		columns[2 * NAMEDATALEN] = "";
	int			len = 0;
	char	   *name;

	for (int i = 0; i < RelationGetNumberOfAttributes(index) && len < NAMEDATALEN; i++)
	{
		if (len > 0)
			columns[len++] = '_';
		strlcpy(columns + len, NameStr(TupleDescAttr(RelationGetDescr(index), i)->attname), NAMEDATALEN);
		len += strlen(columns + len);
	}
	name = ChooseRelationName(RelationGetRelationName(table), columns, "idx", RelationGetNamespace(table), false);
	relation_close(index, NoLock);
	return name;
}

/* As the table's owner, as PostgreSQL does it: to look at expressions can run functions. */
static Oid
copy_unbuilt(Relation table, Oid pattern, const char *name)
{
	Oid			index;

	MG_RUN_AS(table->rd_rel->relowner, MG_RUN_RESTRICTED);
	{
		index = MgCreateIndexCopy(table, pattern, get_rel_tablespace(pattern),
								  name != NULL ? name : choose_name(table, pattern));
	}
	MG_END_RUN();
	return index;
}

/*
 * PostgreSQL makes an index without CONCURRENTLY under a lock that keeps writers out,
 * and with it in several transactions.  So it makes one on an empty table with the same
 * columns, and of this a copy, which is not built and needs no such lock.
 */
void
mgrepl_index_make(IndexStmt *stmt, const char *sql)
{
	LOCKMODE	mode = mgrepl_ddl_step_lock();
	Oid			relid = RangeVarGetRelidExtended(stmt->relation, mode, 0, RangeVarCallbackOwnsRelation, NULL);
	Relation	table = table_open(relid, NoLock);
	IndexStmt  *plain = transformIndexStmt(relid, copyObject(stmt), sql);
	MgTouched  *aside = palloc(sizeof(MgTouched));
	ObjectAddress object;
	volatile Oid empty;
	volatile Oid pattern;

	CheckTableNotInUse(table, "CREATE INDEX");

	/*
	 * The mark in pg_class that the table has an index wants this lock: a VACUUM that has begun
	 * before takes the mark away when it ends.  An applier does not wait for that one.  The build
	 * does, and sets the mark again; nobody needs it earlier.
	 */
	(void) mgrepl_try_lock_relation(relid, ShareUpdateExclusiveLock);
	plain->concurrent = false;
	plain->if_not_exists = false;
	plain->idxname = NULL;
	mgrepl_digest_begin(aside);
	PG_TRY();
	{
		empty = make_new_heap(relid, table->rd_rel->reltablespace, table->rd_rel->relam, RELPERSISTENCE_PERMANENT, mode);
		pattern = MgDefineUnbuiltIndex(empty, plain).objectId;
		CommandCounterIncrement();
	}
	PG_FINALLY();
	{
		mgrepl_digest_end(aside);
	}
	PG_END_TRY();

	made = copy_unbuilt(table, pattern, stmt->idxname);
	table_close(table, NoLock);
	CommandCounterIncrement();
	ObjectAddressSet(object, RelationRelationId, empty);
	performDeletion(&object, DROP_CASCADE, PERFORM_DELETION_INTERNAL);
	ObjectAddressSet(object, RelationRelationId, made);
	if (!mgrepl_is_applier)
		EventTriggerCollectSimpleCommand(object, InvalidObjectAddress, (Node *) stmt);
}

/* ---- each node builds its own ---- */

/* Until it is released, or the transaction fails, nobody changes the table's definition.  False: the index is gone. */
static bool
lock_table(Oid index, LockRelId *lock)
{
	Oid			relid = IndexGetRelation(index, true);
	Relation	table;

	if (!OidIsValid(relid))
		return false;
	LockRelationOid(relid, ShareUpdateExclusiveLock);
	if (state_of(index) == STATE_GONE)
		return false;
	table = table_open(relid, NoLock);
	*lock = table->rd_lockInfo.lockRelId;
	table_close(table, NoLock);
	LockRelationIdForSession(lock, ShareUpdateExclusiveLock);
	return true;
}

/* What an earlier try has left is not built upon. */
static void
build_anew(Oid relid, Oid index)
{
	Relation	rel = index_open(index, ShareUpdateExclusiveLock);

	MgSetNewFile(rel);
	index_close(rel, NoLock);
	CommandCounterIncrement();
	PushActiveSnapshot(GetTransactionSnapshot());
	mgrepl_ddl_computes_index(true);
	index_concurrently_build(relid, index);
	mgrepl_ddl_computes_index(false);
	PopActiveSnapshot();
}

/* Enters what was written meanwhile.  Returns the oldest transaction that a reader of the index may have to have seen the end of. */
static TransactionId
enter_rest(Oid relid, Oid index)
{
	Snapshot	snapshot = RegisterSnapshot(GetTransactionSnapshot());
	TransactionId limit = snapshot->xmin;

	PushActiveSnapshot(snapshot);
	mgrepl_ddl_computes_index(true);
	validate_index(relid, index, snapshot);
	mgrepl_ddl_computes_index(false);
	PopActiveSnapshot();
	UnregisterSnapshot(snapshot);
	return limit;
}

/*
 * The phases of PostgreSQL's DefineIndex, which says why each wait is needed.  Begins in
 * a transaction that has done nothing, and ends in another one.  False: the index is gone.
 */
static bool
build_phases(const LockRelId *lock, Oid index)
{
	LOCKTAG		tag;
	TransactionId limit;

	SET_LOCKTAG_RELATION(tag, lock->dbId, lock->relId);
	lock_state(index);
	if (state_of(index) == STATE_BEGUN)
		mgrepl_index_mark(index, false, false, false);
	mgrepl_ddl_next_transaction();
	WaitForLockers(tag, ShareLock, true);
	build_anew(lock->relId, index);
	mgrepl_ddl_next_transaction();

	/* Sessions that have locked rows under only their earlier names must end, too. */
	WaitForLockers(tag, mgrepl_row_names_depend_on(index) ? ExclusiveLock : ShareLock, true);
	limit = enter_rest(lock->relId, index);
	mgrepl_ddl_next_transaction();
	WaitForOlderSnapshots(limit, true);
	lock_state(index);
	if (state_of(index) == STATE_GONE)
		return false;
	if (state_of(index) != STATE_BEGUN)
		ereport(ERROR,
				(errcode(ERRCODE_UNIQUE_VIOLATION),
				 errmsg("could not create index \"%s\"", get_rel_name(index)),
				 errdetail("Another node wrote a row that the index cannot store.")));
	mgrepl_index_mark(index, false, true, true);
	ForceSyncCommit();
	return true;
}

bool
mgrepl_index_is_to_be_built(Oid index)
{
	State		state = state_of(index);

	return state == STATE_UNBUILT || state == STATE_BEGUN;
}

bool
mgrepl_index_build(Oid index)
{
	LockRelId	lock;
	volatile bool there = true;

	/* An error ends the lock, too. */
	if (!lock_table(index, &lock))
		return false;
	pgstat_progress_start_command(PROGRESS_COMMAND_CREATE_INDEX, lock.relId);
	pgstat_progress_update_param(PROGRESS_CREATEIDX_COMMAND, PROGRESS_CREATEIDX_COMMAND_CREATE_CONCURRENTLY);
	pgstat_progress_update_param(PROGRESS_CREATEIDX_INDEX_OID, index);
	if (mgrepl_index_is_to_be_built(index))
	{
		PG_TRY();
		{
			there = build_phases(&lock, index);
		}
		PG_CATCH();
		{
			mgrepl_ddl_computes_index(false);
			PG_RE_THROW();
		}
		PG_END_TRY();
	}
	mgrepl_ddl_next_transaction();
	UnlockRelationIdForSession(&lock, ShareUpdateExclusiveLock);
	pgstat_progress_end_command();
	return there;
}

/* ---- all together ---- */

static void
raise_removed(const char *index)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("index \"%s\" was removed concurrently", index)));
}

typedef struct IndexName
{
	char		schema[NAMEDATALEN];
	char		index[NAMEDATALEN];
} IndexName;

static IndexName
name_of(Oid index)
{
	IndexName	name;

	strlcpy(name.schema, get_namespace_name(get_rel_namespace(index)), NAMEDATALEN);
	strlcpy(name.index, get_rel_name(index), NAMEDATALEN);
	return name;
}

static void
hint_left(void *arg)
{
	if (geterrcode() == ERRCODE_QUERY_CANCELED && mgrepl_bfabort_doomed())
		errhint("Index \"%s\" exists but is invalid. Use REINDEX INDEX to rebuild it or DROP INDEX to remove it.", ((IndexName *) arg)->index);
}

static Oid
require_index(const IndexName *name)
{
	Oid			index = get_relname_relid(name->index, get_namespace_oid(name->schema, true));

	if (!OidIsValid(index) || get_rel_relkind(index) != RELKIND_INDEX)
		raise_removed(name->index);
	return index;
}

/* Does the index use a function, operator, type or operator class that is not built in? */
static bool
may_run_user_code(Oid index)
{
	Relation	catalog = table_open(DependRelationId, AccessShareLock);
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	row;
	bool		found = false;

	ScanKeyInit(&keys[0], Anum_pg_depend_classid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(RelationRelationId));
	ScanKeyInit(&keys[1], Anum_pg_depend_objid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(index));
	scan = systable_beginscan(catalog, DependDependerIndexId, true, NULL, lengthof(keys), keys);
	while (!found && (row = systable_getnext(scan)) != NULL)
	{
		Oid			class = ((Form_pg_depend) GETSTRUCT(row))->refclassid;

		found = class != RelationRelationId && class != CollationRelationId;
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return found;
}

/* All nodes build at once, unless only this node's build can show which custom settings they need. */
static void
build_and_wait(const IndexName *name)
{
	bool		builds_first;

	mgrepl_ddl_next_transaction();
	builds_first = mgrepl_statement_withholds_settings() && may_run_user_code(require_index(name));
	if (!builds_first)
		mgrepl_errand_ask(MG_QUESTION_BUILD, name->schema, name->index);
	if (!mgrepl_index_build(require_index(name)))
		raise_removed(name->index);
	if (builds_first)
		mgrepl_errand_ask(MG_QUESTION_BUILD, name->schema, name->index);
	mgrepl_ddl_next_transaction();
	mgrepl_errand_wait();
}

static void
build_everywhere(IndexName name)
{
	ErrorContextCallback hint = {.previous = error_context_stack, .callback = hint_left, .arg = &name};

	/* A node can build its index in the last step, which therefore carries the same settings. */
	mgrepl_custom_settings_begin();
	PG_TRY();
	{
		mgrepl_custom_settings_watch();
		error_context_stack = &hint;
		build_and_wait(&name);
		mgrepl_ddl_next_step(psprintf("REINDEX INDEX %s", quote_qualified_identifier(name.schema, name.index)));
	}
	PG_FINALLY();
	{
		mgrepl_custom_settings_end();
	}
	PG_END_TRY();
}

void
mgrepl_index_finish_make(IndexStmt *stmt)
{
	build_everywhere(name_of(made));
}

/* ---- the last step ---- */

/*
 * A version that hangs on an earlier one (HOT) is found by that one's entry.  It has the same values
 * in it: the origin has waited for every transaction that was prepared before the index was there.
 */
static bool
is_prepared_and_needs_entry(TupleTableSlot *slot)
{
	HeapTuple	row = ExecFetchSlotHeapTuple(slot, false, NULL);
	TransactionId writer = HeapTupleHeaderGetXmin(row->t_data);

	return !HeapTupleIsHeapOnly(row) && !TransactionIdIsCurrentTransactionId(writer) && TransactionIdIsInProgress(writer);
}

/* As the table's owner, like the build.  The origin's index has held these rows: uniqueness is not looked at. */
static void
enter_prepared(Oid relid, Oid index)
{
	Relation	table = table_open(relid, NoLock);
	Relation	rel = index_open(index, RowExclusiveLock);
	EState	   *estate = CreateExecutorState();
	ExprContext *econtext = GetPerTupleExprContext(estate);
	TupleTableSlot *slot = table_slot_create(table, NULL);
	TableScanDesc scan = MgBeginScan(table, SnapshotAny, 0, NULL);
	IndexInfo  *info;
	ExprState  *predicate;

	MG_RUN_AS(table->rd_rel->relowner, MG_RUN_RESTRICTED);
	{
		info = BuildIndexInfo(rel);
		predicate = ExecPrepareQual(info->ii_Predicate, estate);
		econtext->ecxt_scantuple = slot;
		while (table_scan_getnextslot(scan, ForwardScanDirection, slot))
		{
			Datum		values[INDEX_MAX_KEYS];
			bool		isnull[INDEX_MAX_KEYS];

			CHECK_FOR_INTERRUPTS();
			ResetExprContext(econtext);
			if (!is_prepared_and_needs_entry(slot) || !ExecQual(predicate, econtext))
				continue;
			FormIndexDatum(info, slot, estate, values, isnull);
			(void) index_insert(rel, values, isnull, &slot->tts_tid, table, UNIQUE_CHECK_NO, false, info);
		}
		MgIndexInsertCleanup(rel, info);
	}
	MG_END_RUN();
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(slot);
	FreeExecutorState(estate);
	index_close(rel, NoLock);
	table_close(table, NoLock);
}

/*
 * On a node that has not built it beside its writers.  PostgreSQL's plain build waits for the end of
 * prepared ones, which comes behind this step.  Its concurrent build takes the committed rows of the
 * present alone, so indcheckxmin keeps older snapshots from the index.
 */
static void
build_late(Oid relid, Oid index)
{
	if (mgrepl_row_names_depend_on(index))
		(void) mgrepl_beside_prepared_lock_for_index(relid, ExclusiveLock);
	if (!mgrepl_beside_prepared_lock_for_index(relid, ShareLock) || state_of(index) == STATE_GONE)
	{
		MgReindexIndex(index);
		return;
	}
	mgrepl_index_mark(index, false, false, false);
	CommandCounterIncrement();
	PG_TRY();
	{
		build_anew(relid, index);
		CommandCounterIncrement();
		mgrepl_ddl_computes_index(true);
		enter_prepared(relid, index);
	}
	PG_FINALLY();
	{
		mgrepl_ddl_computes_index(false);
	}
	PG_END_TRY();
	mgrepl_index_mark(index, true, true, true);
}

void
mgrepl_index_make_valid(ReindexStmt *stmt)
{
	Oid			index = mgrepl_ddl_relid_with_all_rights(stmt->relation, NoLock, mgrepl_is_applier);
	Oid			relid = IndexGetRelation(index, mgrepl_is_applier);
	State		state;

	/* One that was made with mgrepl.replicate off need not be here. */
	if (!OidIsValid(relid))
		return;
	LockRelationOid(relid, mgrepl_ddl_step_lock());
	if (stmt->params != NIL)
	{
		/* Until this lock is granted, a REINDEX CONCURRENTLY of this node can give the name to its copy. */
		LockRelationOid(relid, ShareLock);
		mgrepl_ddl_drop_left_over(relid, NoLock);
		index = mgrepl_ddl_relid_with_all_rights(stmt->relation, NoLock, false);
	}
	lock_state(index);
	state = state_of(index);
	if (state == STATE_COMPLETE)
		mgrepl_index_mark(index, true, true, false);
	else if (state == STATE_VALID && stmt->params != NIL)
	{
		/* No last step: pg/ddl/plan/redefined.c. */
		mgrepl_ddl_forget_indexed(relid);
		MgReindexIndex(index);

		/* REINDEX leaves indcheckxmin alone, which has to keep older snapshots from such an index. */
		CommandCounterIncrement();
		if (mgrepl_ddl_is_without_old_rows())
			mgrepl_index_mark(index, true, true, true);
	}
	else if (state != STATE_VALID && mgrepl_is_applier)
		build_late(relid, index);
	else if (state == STATE_GONE)
		raise_removed(stmt->relation->relname);
	else if (state != STATE_VALID)
		ereport(ERROR,
				(errcode(ERRCODE_UNIQUE_VIOLATION),
				 errmsg("could not create index \"%s\"", stmt->relation->relname),
				 errdetail("During the build, another node wrote a row that the index cannot store.")));
}

bool
mgrepl_index_stays_unbuilt(const ErrorData *error, ReindexStmt *stmt)
{
	Oid			index = mgrepl_ddl_relid_with_all_rights(stmt->relation, NoLock, true);
	HeapTuple	tuple = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index));

	if (!HeapTupleIsValid(tuple) || ((Form_pg_index) GETSTRUCT(tuple))->indisunique || ((Form_pg_index) GETSTRUCT(tuple))->indisexclusion)
		return false;

	/* Its entries are those of an earlier definition. */
	if (((Form_pg_index) GETSTRUCT(tuple))->indisvalid)
	{
		LockRelationOid(((Form_pg_index) GETSTRUCT(tuple))->indrelid, ShareLock);
		mgrepl_index_mark(index, false, false, false);
	}
	ereport(LOG,
			(errmsg("mgrepl: could not build index \"%s\" on this node: %s", get_rel_name(index), error->message),
			 errhint("The index is not used on this node until it is rebuilt with REINDEX.")));
	return true;
}

/* ---- REINDEX ---- */

/* Half built on all nodes; what a REINDEX CONCURRENTLY of this node has left behind is this node's own. */
static bool
is_half_built(Form_pg_index form)
{
	return !form->indisvalid && form->indislive && get_rel_relkind(form->indexrelid) == RELKIND_INDEX &&
		get_rel_persistence(form->indexrelid) == RELPERSISTENCE_PERMANENT;
}

/* Is it among what the statement is about?  Concurrently, invalid indexes are left alone unless they are named. */
static bool
concerns(ReindexStmt *stmt, Form_pg_index form, List *named)
{
	if (stmt->kind == REINDEX_OBJECT_INDEX)
		return list_member_oid(named, form->indexrelid);
	if (mgrepl_ddl_reindexes_concurrently((Node *) stmt) && !form->indisvalid)
		return false;
	if (stmt->kind == REINDEX_OBJECT_TABLE)
		return list_member_oid(named, form->indrelid);
	if (stmt->kind == REINDEX_OBJECT_SCHEMA)
		return get_rel_namespace(form->indrelid) == get_namespace_oid(stmt->name, true);
	return stmt->kind == REINDEX_OBJECT_DATABASE;
}

/* The owner of a schema, database or partitioned table also rebuilds the indexes of other roles. */
static bool
reaches_other_owners(const ReindexStmt *stmt, Oid relid)
{
	Oid			table = stmt->kind == REINDEX_OBJECT_INDEX ? IndexGetRelation(relid, true) : relid;

	return stmt->relation == NULL || (OidIsValid(table) && MgMayMaintain(table, GetUserId()));
}

/*
 * *left: tables with what a REINDEX CONCURRENTLY of this node has left behind.
 * *rebuilds: the statements for indexes whose definitions have changed.
 */
static List *
half_built(ReindexStmt *stmt, Oid relid, List **left, List **rebuilds)
{
	List	   *named = OidIsValid(relid) ? find_all_inheritors(relid, NoLock, NULL) : NIL;
	Relation	catalog = table_open(IndexRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	List	   *found = NIL;
	bool		is_local = mgrepl_ddl_reindex_travels(stmt) == NULL;
	HeapTuple	tuple;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_index form = (Form_pg_index) GETSTRUCT(tuple);

		if (!concerns(stmt, form, named))
			continue;
		if (!form->indislive && stmt->kind == REINDEX_OBJECT_INDEX && !mgrepl_ddl_is_left_over(form->indexrelid))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("index \"%s\" was left behind by an interrupted DROP INDEX CONCURRENTLY", get_rel_name(form->indexrelid)),
					 errdetail("The index would be rebuilt on this node only."),
					 errhint("Drop the index and create it again.")));
		if (!MgIsOwner(form->indrelid, GetUserId()))
		{
			/* A valid one would take its place on this node alone.  Without CONCURRENTLY it stays invalid (pg/ddl/reconcile/reindex.c). */
			if (mgrepl_ddl_reindexes_concurrently((Node *) stmt) && is_half_built(form))
				aclcheck_error(ACLCHECK_NOT_OWNER, OBJECT_INDEX, get_rel_name(form->indexrelid));
			if (is_local && get_rel_relkind(form->indexrelid) == RELKIND_INDEX &&
				reaches_other_owners(stmt, relid))
				mgrepl_ddl_refuse_outdated_index(form->indexrelid);
			continue;
		}
		if (mgrepl_ddl_is_left_over(form->indexrelid))
			*left = lappend_oid(*left, form->indrelid);
		else if (is_half_built(form))
		{
			IndexName  *name = MemoryContextAlloc(PortalContext, sizeof(IndexName));
			MemoryContext old = MemoryContextSwitchTo(PortalContext);

			*name = name_of(form->indexrelid);
			found = lappend(found, name);
			MemoryContextSwitchTo(old);
		}
		else if (is_local && get_rel_relkind(form->indexrelid) == RELKIND_INDEX)
		{
			char	   *sql = mgrepl_ddl_reindex_everywhere(stmt, form->indexrelid);
			MemoryContext old = MemoryContextSwitchTo(PortalContext);

			if (sql != NULL)
				*rebuilds = lappend(*rebuilds, pstrdup(sql));
			MemoryContextSwitchTo(old);
		}
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return found;
}

/* The statement itself goes on as it would have begun: in memory that outlives its transactions. */
static void
continue_in_next_transaction(void)
{
	mgrepl_ddl_next_transaction();
	MemoryContextSwitchTo(PortalContext);
	EnsurePortalSnapshotExists();
}

bool
mgrepl_index_rebuild(ReindexStmt *stmt, bool in_block)
{
	List	   *left = NIL;
	List	   *rebuilds = NIL;
	Oid			relid = stmt->relation != NULL ? RangeVarGetRelid(stmt->relation, NoLock, true) : InvalidOid;
	bool		one_index = stmt->kind == REINDEX_OBJECT_INDEX && get_rel_relkind(relid) == RELKIND_INDEX;
	List	   *names = half_built(stmt, relid, &left, &rebuilds);
	ListCell   *lc;

	/* It would be a valid index that only this node has, and a unique one would refuse rows of others. */
	if (left != NIL && one_index)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("index \"%s\" was left behind on this node by an interrupted REINDEX CONCURRENTLY", stmt->relation->relname),
				 errhint("Drop this index. The index that was being rebuilt still exists.")));
	foreach(lc, left)
		mgrepl_ddl_drop_left_over(lfirst_oid(lc), NoLock);
	foreach(lc, rebuilds)
	{
		mgrepl_ddl_run_added(lfirst(lc), InvalidOid);
		if (!in_block)
			continue_in_next_transaction();
	}
	if (names == NIL)
		return false;
	if (in_block)
		ereport(ERROR,
				(errcode(ERRCODE_ACTIVE_SQL_TRANSACTION),
				 errmsg("REINDEX of an index that is invalid on all nodes cannot run inside a transaction block"),
				 errdetail("Index \"%s\" is invalid on all nodes.", ((IndexName *) linitial(names))->index)));
	foreach(lc, names)
		build_everywhere(*(IndexName *) lfirst(lc));
	if (one_index)
		return true;
	continue_in_next_transaction();
	return false;
}
