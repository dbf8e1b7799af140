/*
 * pg/ddl/reconcile/unlogged.c - the rows of an unlogged table keep to its constraints on every node.
 *
 * An applier takes a constraint as valid, because the origin has looked at the rows (pg/ddl/run.c).
 * The origin has not seen the rows that this node has in an unlogged table.  So these are looked
 * at here, behind the statement.  PostgreSQL builds on valid constraints, in plans, in ATTACH
 * PARTITION and in SET NOT NULL.  If a row does not pass, this node refuses the statement in its
 * trial.  A node that has missed the trial must apply it, and moves the table's rows to a file.
 *
 * A foreign key from such rows to a replicated table does not hold: another node deletes what
 * they refer to, and knows nothing of them.  So SET LOGGED checks the table's foreign keys before
 * it gives the rows to all nodes.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/table.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "catalog/heap.h"
#include "catalog/namespace.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_type.h"
#include "commands/trigger.h"
#include "executor/executor.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "core/base.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/catalog/unlogged.h"
#include "pg/catalog/unlogged_gate.h"
#include "pg/ddl/reconcile/before.h"
#include "pg/ddl/reconcile/reindex.h"
#include "pg/ddl/reconcile/unlogged.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/patch/error_texts.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/in_trial.h"
#include "pg/writeset/message_kinds.h"

static bool
is_unlogged(Oid relid)
{
	return get_rel_relkind(relid) == RELKIND_RELATION && get_rel_persistence(relid) == RELPERSISTENCE_UNLOGGED;
}

bool
mgrepl_ddl_has_own_rows(Oid relid)
{
	Relation	rel;
	bool		has;

	if (!is_unlogged(relid))
		return false;
	rel = table_open(relid, AccessShareLock);
	has = RelationGetNumberOfBlocks(rel) > 0;
	table_close(rel, NoLock);
	return has;
}

/* The caller is about to discard the rows of this table, which it has locked. */
static void
refuse_or_save(Oid relid)
{
	if (!mgrepl_in_trial() || !mgrepl_unlogged_is_ruled_out())
		mgrepl_unlogged_save_rows(relid);
	else if (mgrepl_unlogged_has_rows(relid))
	{
		mgrepl_trial_differs = true;
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("this node's rows in unlogged table \"%s\" conflict with the statement",
						get_rel_name(relid))));
	}
}

bool
mgrepl_ddl_empty_unlogged(List *tables)
{
	List	   *relids = NIL;
	ListCell   *lc;

	foreach(lc, tables)
		if (is_unlogged(lfirst_oid(lc)))
			relids = lappend_oid(relids, lfirst_oid(lc));

	/* With those that refer to them; the list grows.  A replicated table can refer to an unlogged partition, and keeps its rows. */
	for (int i = 0; i < list_length(relids); i++)
	{
		Oid			relid = list_nth_oid(relids, i);

		foreach(lc, heap_truncate_find_FKs(list_make1_oid(relid)))
			if (is_unlogged(lfirst_oid(lc)))
				relids = list_append_unique_oid(relids, lfirst_oid(lc));
		LockRelationOid(relid, AccessExclusiveLock);
		refuse_or_save(relid);
		ereport(LOG,
				(errmsg("mgrepl: truncating unlogged table \"%s.%s\" because its rows conflict with a replicated statement",
						get_namespace_name(get_rel_namespace(relid)), get_rel_name(relid))));
		mgrepl_ddl_drop_left_over(relid, NoLock);
		mgrepl_ddl_empty_files(relid);
	}
	return relids != NIL;
}

/* ---- a look at the rows ---- */

/* One table is held against one constraint: its own, or that of a domain. */
typedef struct Look
{
	Oid			relid;
	HeapTuple	constraint;
	Relation	rel;
	ExprState  *check;			/* of a CHECK constraint */
	List	   *columns;		/* for a domain's: the numbers of those that have the domain */
	Trigger		key;			/* for a foreign key: what PostgreSQL's functions read of its trigger */
	bool		passed;
} Look;

static bool
is_of_domain(Oid type, Oid domain)
{
	while (type != domain && get_typtype(type) == TYPTYPE_DOMAIN)
	{
		HeapTuple	tuple = SearchSysCache1(TYPEOID, ObjectIdGetDatum(type));

		if (!HeapTupleIsValid(tuple))
			elog(ERROR, "cache lookup failed for type %u", type);
		type = ((Form_pg_type) GETSTRUCT(tuple))->typbasetype;
		ReleaseSysCache(tuple);
	}
	return type == domain;
}

static void
prepare_check(Look *look, EState *estate)
{
	Oid			domain = ((Form_pg_constraint) GETSTRUCT(look->constraint))->contypid;
	bool		isnull;
	Datum		stored = SysCacheGetAttr(CONSTROID, look->constraint, Anum_pg_constraint_conbin, &isnull);
	Node	   *expression;

	MG_ASSERT(!isnull);
	expression = stringToNode(TextDatumGetCString(stored));
	look->check = ExecPrepareExpr((Expr *) (OidIsValid(domain) ? expression : MgWithVirtualColumns(expression, look->rel)), estate);
	for (int i = 0; OidIsValid(domain) && i < RelationGetNumberOfAttributes(look->rel); i++)
	{
		Form_pg_attribute column = TupleDescAttr(RelationGetDescr(look->rel), i);

		if (!column->attisdropped && is_of_domain(column->atttypid, domain))
			look->columns = lappend_int(look->columns, column->attnum);
	}
}

/* True: one query has done it.  It cannot under row security, or without the right to read. */
static bool
check_key_at_once(Look *look)
{
	Form_pg_constraint form = (Form_pg_constraint) GETSTRUCT(look->constraint);
	Relation	referenced = table_open(form->confrelid, ShareRowExclusiveLock);
	bool		done;

	look->key = (Trigger) {.tgname = NameStr(form->conname),.tgenabled = TRIGGER_FIRES_ON_ORIGIN,.tgisinternal = true,
		.tgconstrrelid = form->confrelid,.tgconstrindid = form->conindid,.tgconstraint = form->oid};
	done = RI_Initial_Check(&look->key, look->rel, referenced);
	table_close(referenced, NoLock);
	return done;
}

/* As if the row were new. */
static void
check_key_of_row(Look *look, TupleTableSlot *row)
{
	LOCAL_FCINFO(call, 0);
	TriggerData event = {.type = T_TriggerData,.tg_event = TRIGGER_EVENT_INSERT | TRIGGER_EVENT_ROW,.tg_relation = look->rel,
		.tg_trigtuple = ExecFetchSlotHeapTuple(row, false, NULL),.tg_trigslot = row,.tg_trigger = &look->key};

	InitFunctionCallInfoData(*call, NULL, 0, InvalidOid, (Node *) &event, NULL);
	(void) RI_FKey_check_ins(call);
}

static bool
passes(const Look *look, ExprContext *context)
{
	bool		isnull;
	Datum		result = ExecEvalExpr(look->check, context, &isnull);

	return isnull || DatumGetBool(result);
}

static bool
row_passes(Look *look, TupleTableSlot *row, ExprContext *context)
{
	Form_pg_constraint form = (Form_pg_constraint) GETSTRUCT(look->constraint);
	ListCell   *lc;

	if (form->contype == CONSTRAINT_FOREIGN)
	{
		check_key_of_row(look, row);
		return true;
	}
	if (form->contype != CONSTRAINT_CHECK)
		return !slot_attisnull(row, MgNotNullColumn(look->constraint));
	context->ecxt_scantuple = row;
	foreach(lc, look->columns)
	{
		context->domainValue_datum = slot_getattr(row, lfirst_int(lc), &context->domainValue_isNull);
		if (!passes(look, context))
			return false;
	}
	return OidIsValid(form->contypid) || passes(look, context);
}

/* ERROR if a row does not pass. */
static void
look_at_rows(Look *look)
{
	Form_pg_constraint form = (Form_pg_constraint) GETSTRUCT(look->constraint);
	EState	   *estate = CreateExecutorState();
	TupleTableSlot *row;
	TableScanDesc scan;
	bool		done;

	PushActiveSnapshot(GetLatestSnapshot());
	look->rel = table_open(look->relid, AccessShareLock);
	if (form->contype == CONSTRAINT_CHECK)
		prepare_check(look, estate);
	done = form->contype == CONSTRAINT_FOREIGN && check_key_at_once(look);
	row = table_slot_create(look->rel, NULL);
	scan = MgBeginScan(look->rel, GetActiveSnapshot(), 0, NULL);
	while (!done && table_scan_getnextslot(scan, ForwardScanDirection, row))
	{
		MemoryContext caller = MemoryContextSwitchTo(GetPerTupleMemoryContext(estate));

		CHECK_FOR_INTERRUPTS();
		if (!row_passes(look, row, GetPerTupleExprContext(estate)))
			ereport(ERROR,
					(errcode(ERRCODE_CHECK_VIOLATION),
					 errmsg("constraint \"%s\" is violated by some row of table \"%s\"", NameStr(form->conname), RelationGetRelationName(look->rel)),
					 errhint("Delete or update that row.")));
		MemoryContextSwitchTo(caller);
		ResetPerTupleExprContext(estate);
	}
	table_endscan(scan);
	ExecDropSingleTupleTableSlot(row);
	FreeExecutorState(estate);
	table_close(look->rel, NoLock);
	PopActiveSnapshot();
}

/* NULL: it is gone, or says nothing about rows that are there. */
static HeapTuple
valid_constraint(Oid constraint)
{
	HeapTuple	tuple = SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(constraint));
	Form_pg_constraint form = HeapTupleIsValid(tuple) ? (Form_pg_constraint) GETSTRUCT(tuple) : NULL;
	HeapTuple	parent;

	if (form == NULL || !form->convalidated)
		return NULL;
	if (form->contype != CONSTRAINT_FOREIGN)
		return form->contype == CONSTRAINT_CHECK || (form->contype == MG_CONSTRAINT_NOT_NULL && OidIsValid(form->conrelid)) ? tuple : NULL;

	/* A foreign key has a constraint for each partition that it refers to.  A row need not be found in each of them. */
	parent = SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(form->conparentid));
	return HeapTupleIsValid(parent) && ((Form_pg_constraint) GETSTRUCT(parent))->conrelid == form->conrelid ? NULL : tuple;
}

/* ---- in an applier ---- */

/* pg_read_file() and its kin are asked for files that are none of the server's. */
bool
mgrepl_ddl_is_raised_by_function(const ErrorData *error)
{
	return mgrepl_error_is_from_language(error) ||
		(mgrepl_error_is_from_file_function(error) && ERRCODE_TO_CATEGORY(error->sqlerrcode) == ERRCODE_SYSTEM_ERROR);
}

/* The statement's role need not own a partition, or a table that has a column of its domain. */
static void
look_as_owner(void *arg)
{
	Look	   *look = arg;
	Relation	rel = table_open(look->relid, AccessShareLock);
	Oid			owner = rel->rd_rel->relowner;

	table_close(rel, NoLock);
	MG_RUN_AS(owner, MG_RUN_SAME_PATH);
	{
		look_at_rows(look);
	}
	MG_END_RUN();

	/* What a function of the constraint has defined would be on this node alone. */
	look->passed = true;
	elog(ERROR, "rolling back the row check");
}

static void
empty_unless_valid(Oid relid, HeapTuple constraint)
{
	Look		look = {.relid = relid,.constraint = constraint};
	Oid			referenced = ((Form_pg_constraint) GETSTRUCT(constraint))->confrelid;
	ErrorData  *error;

	if (!mgrepl_ddl_has_own_rows(relid))
		return;

	/* No row would pass now.  Such a key is not guarded at other times either. */
	if (OidIsValid(referenced) && mgrepl_ddl_lacks_referenced_rows(referenced))
		return;
	mgrepl_ddl_inside.looks = true;
	error = mgrepl_try(look_as_owner, &look);
	mgrepl_ddl_inside.looks = false;
	if (!look.passed && mgrepl_ddl_may_pass(error) && !mgrepl_ddl_is_raised_by_function(error))
		mgrepl_rethrow(error);
	FreeErrorData(error);
	if (!look.passed)
		(void) mgrepl_ddl_empty_unlogged(list_make1_oid(relid));
}

void
mgrepl_ddl_check_own_rows(Node *stmt, const List *taken)
{
	ListCell   *lc;
	ListCell   *table;
	List	   *held;

	CommandCounterIncrement();
	foreach(lc, taken)
	{
		const ObjectAddress *object = lfirst(lc);
		HeapTuple	constraint = object->classId == ConstraintRelationId ? valid_constraint(object->objectId) : NULL;
		Oid			relid = constraint != NULL ? ((Form_pg_constraint) GETSTRUCT(constraint))->conrelid : InvalidOid;

		if (OidIsValid(relid))
			empty_unless_valid(relid, constraint);
		else if (constraint != NULL)
			foreach(table, mgrepl_ddl_reached(stmt, &held))
			{
				/* As PostgreSQL does: a session that writes there does not know the constraint yet. */
				if (is_unlogged(lfirst_oid(table)))
					LockRelationOid(lfirst_oid(table), ShareLock);
				empty_unless_valid(lfirst_oid(table), constraint);
			}
	}
}

Oid
mgrepl_ddl_becomes_logged(Node *stmt)
{
	ListCell   *lc;

	foreach(lc, IsA(stmt, AlterTableStmt) ? ((AlterTableStmt *) stmt)->cmds : NIL)
		if (lfirst_node(AlterTableCmd, lc)->subtype == AT_SetLogged)
		{
			Oid			relid = RangeVarGetRelid(((AlterTableStmt *) stmt)->relation, NoLock, true);

			return is_unlogged(relid) ? relid : InvalidOid;
		}
	return InvalidOid;
}

void
mgrepl_ddl_save_replaced_rows(Oid relid)
{
	if (!mgrepl_unlogged_is_ruled_out())
		return;
	LockRelationOid(relid, AccessExclusiveLock);
	mgrepl_unlogged_save_rows(relid);
}

/* After an upgrade they keep their rows, which their own SET LOGGED checks. */
void
mgrepl_ddl_empty_referring(Oid relid)
{
	ListCell   *lc;

	if (mgrepl_unlogged_is_ruled_out())
		return;
	foreach(lc, heap_truncate_find_FKs(list_make1_oid(relid)))
		if (mgrepl_ddl_has_own_rows(lfirst_oid(lc)))
			(void) mgrepl_ddl_empty_unlogged(list_make1_oid(lfirst_oid(lc)));
}

void
mgrepl_ddl_apply_conversion(mg_reader *message)
{
	char		schema[NAMEDATALEN];
	char		name[NAMEDATALEN];
	Oid			relid;

	mg_read_text(message, schema, sizeof(schema));
	mg_read_text(message, name, sizeof(name));
	if (!mg_reader_done(message))
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("could not decode the conversion of an unlogged table")));
	relid = RangeVarGetRelid(makeRangeVar(schema, name, -1), AccessExclusiveLock, true);
	if (!OidIsValid(relid) || get_rel_persistence(relid) != RELPERSISTENCE_UNLOGGED)
		return;
	if (get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE)
		mgrepl_unlogged_convert_parent(relid);
	else if (is_unlogged(relid))
		refuse_or_save(relid);
}

/* ---- at the origin ---- */

void
mgrepl_ddl_capture_conversion(Oid relid)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */

	mg_buf_reset(&body);
	mg_buf_put_u8(&body, MG_MESSAGE_CONVERSION);
	mg_buf_put_text(&body, get_namespace_name(get_rel_namespace(relid)));
	mg_buf_put_text(&body, get_rel_name(relid));
	mgrepl_capture_message(&body);
}

static void
hint_at_orphans(void *arg)
{
	if (geterrcode() == ERRCODE_FOREIGN_KEY_VIOLATION)
		errhint("Other nodes could not see the rows of the table while it was unlogged. Delete or update the rows that reference missing keys, and retry the statement.");
}

void
mgrepl_ddl_require_referenced_rows(Oid relid)
{
	ErrorContextCallback hint = {.previous = error_context_stack,.callback = hint_at_orphans};
	Relation	rel;
	List	   *keys;
	ListCell   *lc;

	CommandCounterIncrement();
	rel = table_open(relid, NoLock);
	keys = copyObject(RelationGetFKeyList(rel));
	table_close(rel, NoLock);
	error_context_stack = &hint;
	foreach(lc, keys)
	{
		Look		look = {.relid = relid,.constraint = valid_constraint(lfirst_node(ForeignKeyCacheInfo, lc)->conoid)};

		if (look.constraint != NULL)
			look_at_rows(&look);
	}
	error_context_stack = hint.previous;
}
