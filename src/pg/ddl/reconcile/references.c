/*
 * pg/ddl/reconcile/references.c - a foreign key depends on the same index on all nodes.
 *
 * PostgreSQL takes the first index that is unique in the referenced columns, in the order of
 * OIDs, which are each node's own.  pg/ddl/reconcile/indexes.c sets another order before a statement.  That
 * order ends when the statement changes the table, as ALTER COLUMN TYPE does before it makes a
 * key anew.  So the origin says behind each statement which index its new keys have, and other
 * nodes give them the same one.
 *
 * Event body (MESSAGE): u8 MG_MESSAGE_REFERENCES, and for each key the texts of its schema, its
 * table, its name and its index.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_index.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_trigger.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "core/buf.h"
#include "pg/ddl/reconcile/references.h"
#include "pg/node/final_error.h"
#include "pg/util/catalog_write.h"
#include "pg/util/compat.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/message_kinds.h"

/* NULL: it is gone, or no foreign key. */
static HeapTuple
foreign_key(Oid constraint)
{
	HeapTuple	tuple = SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(constraint));

	return HeapTupleIsValid(tuple) && ((Form_pg_constraint) GETSTRUCT(tuple))->contype == CONSTRAINT_FOREIGN ? tuple : NULL;
}

static void
move_triggers(Oid constraint, Oid index)
{
	Relation	catalog = table_open(TriggerRelationId, RowExclusiveLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&key, Anum_pg_trigger_tgconstraint, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(constraint));
	scan = systable_beginscan(catalog, TriggerConstraintIndexId, true, NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		HeapTuple	copy = heap_copytuple(tuple);

		((Form_pg_trigger) GETSTRUCT(copy))->tgconstrindid = index;
		mgrepl_catalog_update(catalog, &copy->t_self, copy);
	}
	systable_endscan(scan);
	table_close(catalog, RowExclusiveLock);
}

void
mgrepl_ddl_move_reference(HeapTuple constraint, Oid index)
{
	Relation	catalog = table_open(ConstraintRelationId, RowExclusiveLock);
	HeapTuple	copy = heap_copytuple(constraint);
	Form_pg_constraint key = (Form_pg_constraint) GETSTRUCT(copy);

	(void) changeDependencyFor(ConstraintRelationId, key->oid, RelationRelationId, key->conindid, index);
	key->conindid = index;
	mgrepl_catalog_update(catalog, &copy->t_self, copy);
	table_close(catalog, RowExclusiveLock);
	move_triggers(key->oid, index);
	CacheInvalidateRelcacheByRelid(key->confrelid);
}

/* ---- the origin ---- */

void
mgrepl_ddl_capture_references(const List *constraints)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */
	ListCell   *lc;

	mg_buf_reset(&body);
	mg_buf_put_u8(&body, MG_MESSAGE_REFERENCES);
	foreach(lc, constraints)
	{
		HeapTuple	tuple = foreign_key(lfirst_oid(lc));
		Form_pg_constraint key = tuple != NULL ? (Form_pg_constraint) GETSTRUCT(tuple) : NULL;

		if (key == NULL || get_rel_persistence(key->conrelid) == RELPERSISTENCE_TEMP)
			continue;
		mg_buf_put_text(&body, get_namespace_name(get_rel_namespace(key->conrelid)));
		mg_buf_put_text(&body, get_rel_name(key->conrelid));
		mg_buf_put_text(&body, NameStr(key->conname));
		mg_buf_put_text(&body, get_rel_name(key->conindid));
	}
	if (body.len != 1)
		mgrepl_capture_message(&body);
}

/* ---- the applier ---- */

/* Under the same name this node may have an index of its own, which is another one. */
static bool
can_take_place(Oid index, Oid present)
{
	HeapTuple	tuple = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index));
	Form_pg_index form = HeapTupleIsValid(tuple) ? (Form_pg_index) GETSTRUCT(tuple) : NULL;

	return form != NULL && index != present && form->indrelid == IndexGetRelation(present, false) && form->indisunique && form->indisvalid;
}

static void
take_index(Oid table, const char *name, const char *index_name)
{
	HeapTuple	tuple = OidIsValid(table) ? foreign_key(get_relation_constraint_oid(table, name, true)) : NULL;
	Form_pg_constraint key;
	Oid			index;

	if (tuple == NULL)
		return;					/* the comparison of definitions has told of it */
	key = (Form_pg_constraint) GETSTRUCT(tuple);
	index = get_relname_relid(index_name, get_rel_namespace(key->confrelid));
	if (!can_take_place(index, key->conindid))
		return;
	mgrepl_ddl_move_reference(tuple, index);
	CommandCounterIncrement();
}

void
mgrepl_ddl_take_references(mg_reader *r)
{
	PushActiveSnapshot(GetLatestSnapshot());
	while (mg_reader_left(r) > 0)
	{
		char		schema[NAMEDATALEN];
		char		table[NAMEDATALEN];
		char		name[NAMEDATALEN];
		char		index[NAMEDATALEN];

		mg_read_text(r, schema, sizeof(schema));
		mg_read_text(r, table, sizeof(table));
		mg_read_text(r, name, sizeof(name));
		mg_read_text(r, index, sizeof(index));
		if (r->bad)
			ereport(ERROR,
					(errcode(ERRCODE_DATA_CORRUPTED),
					 errmsg("could not decode the indexes of foreign keys")));
		take_index(get_relname_relid(table, get_namespace_oid(schema, true)), name, index);
	}
	PopActiveSnapshot();
}

/* ---- constraints that are made anew ---- */

/* ALTER TYPE ... ALTER ATTRIBUTE has the same command, and comes to the tables of its type. */
static bool
remakes_constraints(Node *stmt)
{
	ListCell   *lc;

	foreach(lc, IsA(stmt, AlterTableStmt) ? ((AlterTableStmt *) stmt)->cmds : NIL)
		if (lfirst_node(AlterTableCmd, lc)->subtype == AT_AlterColumnType || MgSetsExpression(lfirst_node(AlterTableCmd, lc)))
			return true;
	return false;
}

static void
raise_changed(Form_pg_constraint form)
{
	ereport(ERROR,
			(errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
			 errmsg("could not serialize access due to a concurrent change of constraint \"%s\"", NameStr(form->conname)),
			 errdetail("The statement might re-create the constraint as seen by this transaction's snapshot, while other nodes would use its current definition."),
			 errhint("Retry the transaction."),
			 mgrepl_errfinal()));
}

/* Of whichever table or domain: a CHECK can depend on the column by way of a row type. */
static void
require_present_versions(Relation catalog)
{
	Snapshot	snapshot = RegisterSnapshot(GetTransactionSnapshot());
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, snapshot, 0, NULL);
	HeapTuple	tuple;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_constraint form = (Form_pg_constraint) GETSTRUCT(tuple);
		HeapTuple	present = (tuple->t_data->t_infomask & HEAP_XMAX_INVALID) ? NULL : SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(form->oid));

		if (HeapTupleIsValid(present) && !ItemPointerEquals(&present->t_self, &tuple->t_self))
			raise_changed(form);
	}
	systable_endscan(scan);
	UnregisterSnapshot(snapshot);
}

void
mgrepl_ddl_require_constraints_seen(Node *stmt)
{
	Oid			relid;
	List	   *line;
	Relation	catalog;
	SysScanDesc scan;
	HeapTuple	tuple;

	if (!IsolationUsesXactSnapshot() || !remakes_constraints(stmt) ||
		!OidIsValid(relid = RangeVarGetRelid(((AlterTableStmt *) stmt)->relation, NoLock, true)))
		return;
	line = find_all_inheritors(relid, NoLock, NULL);
	catalog = table_open(ConstraintRelationId, AccessShareLock);
	require_present_versions(catalog);

	/* PostgreSQL would not find one that is newer than the snapshot. */
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 0, NULL);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_constraint form = (Form_pg_constraint) GETSTRUCT(tuple);
		TransactionId xmin = HeapTupleHeaderGetXmin(tuple->t_data);

		if (!TransactionIdIsCurrentTransactionId(xmin) && XidInMVCCSnapshot(xmin, GetTransactionSnapshot()) &&
			(list_member_oid(line, form->conrelid) || list_member_oid(line, form->confrelid) || get_rel_relkind(relid) == RELKIND_COMPOSITE_TYPE))
			raise_changed(form);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
}
