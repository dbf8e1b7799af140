/*
 * pg/ddl/concurrent/detach.c - ALTER TABLE ... DETACH PARTITION ... CONCURRENTLY.
 *
 * PostgreSQL does it in two transactions, so that nobody who reads the partitioned table
 * is in the way of it, or waits for it: the first one marks the partition, which new
 * queries pass over from then on; when all are gone that have still seen it, the second one
 * takes it off.  Here each of them is a statement that all nodes run at its place.  What
 * the first one does is written down here, since PostgreSQL commits inside of its own
 * function; the second one is ... FINALIZE, which people can say, too, if this session
 * has not come to it.
 *
 * Between them all nodes wait as one server does.  One that was not waited for, or where
 * people say FINALIZE too early, does not let the order wait: when FINALIZE comes to it,
 * those of its transactions that have used the table, and are older than the mark, make
 * way.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/heap.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_inherits.h"
#include "commands/tablecmds.h"
#include "commands/trigger.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "optimizer/optimizer.h"
#include "partitioning/partbounds.h"
#include "partitioning/partdesc.h"
#include "storage/lmgr.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/partcache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "pg/ddl/concurrent/detach.h"
#include "pg/ddl/concurrent/errand.h"
#include "pg/ddl/concurrent/step_driver.h"
#include "pg/util/catalog_write.h"
#include "pg/util/compat.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/ready.h"

static PartitionCmd *
command_of(const AlterTableStmt *stmt, AlterTableType type)
{
	AlterTableCmd *cmd = linitial_node(AlterTableCmd, stmt->cmds);

	return cmd->subtype == type ? castNode(PartitionCmd, cmd->def) : NULL;
}

bool
mgrepl_ddl_detaches_concurrently(Node *parsetree)
{
	PartitionCmd *cmd = IsA(parsetree, AlterTableStmt) ? command_of((AlterTableStmt *) parsetree, AT_DetachPartition) : NULL;

	return cmd != NULL && cmd->concurrent;
}

bool
mgrepl_ddl_finishes_detach(Node *parsetree)
{
	return IsA(parsetree, AlterTableStmt) && command_of((AlterTableStmt *) parsetree, AT_DetachPartitionFinalize) != NULL;
}

/* ---- the mark ---- */

/* In pg_inherits, as PostgreSQL's MarkInheritDetached() sets it. */
static void
mark_detached(Relation parent, Relation partition)
{
	Relation	catalog = table_open(InheritsRelationId, RowExclusiveLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;
	bool		found = false;

	ScanKeyInit(&key, Anum_pg_inherits_inhparent, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(RelationGetRelid(parent)));
	scan = systable_beginscan(catalog, InheritsParentIndexId, true, NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_inherits form = (Form_pg_inherits) GETSTRUCT(tuple);

		if (form->inhdetachpending)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("partition \"%s\" already pending detach in partitioned table \"%s.%s\"",
							get_rel_name(form->inhrelid), get_namespace_name(RelationGetNamespace(parent)),
							RelationGetRelationName(parent)),
					 errhint("Use ALTER TABLE ... DETACH PARTITION ... FINALIZE to complete the pending detach operation.")));
		if (form->inhrelid == RelationGetRelid(partition))
		{
			HeapTuple	copy = heap_copytuple(tuple);

			((Form_pg_inherits) GETSTRUCT(copy))->inhdetachpending = true;
			mgrepl_catalog_update(catalog, &copy->t_self, copy);
			found = true;
		}
	}
	systable_endscan(scan);
	table_close(catalog, RowExclusiveLock);
	if (!found)
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_TABLE),
				 errmsg("relation \"%s\" is not a partition of relation \"%s\"",
						RelationGetRelationName(partition), RelationGetRelationName(parent))));
}

/* The same for pg_constraint: foreign keys that refer to the partitioned table, as far as they are about this partition. */
static List *
inherited_references(Oid partition)
{
	Relation	catalog = table_open(ConstraintRelationId, AccessShareLock);
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	tuple;
	List	   *found = NIL;

	ScanKeyInit(&keys[0], Anum_pg_constraint_confrelid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(partition));
	ScanKeyInit(&keys[1], Anum_pg_constraint_contype, BTEqualStrategyNumber, F_CHAREQ, CharGetDatum(CONSTRAINT_FOREIGN));
	scan = systable_beginscan(catalog, InvalidOid, true, NULL, 2, keys);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		if (OidIsValid(((Form_pg_constraint) GETSTRUCT(tuple))->conparentid))
			found = lappend(found, heap_copytuple(tuple));
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return found;
}

/*
 * No row may refer to it; those that come from now on do not find it.  The lock waits
 * for transactions that have written one and not ended.  Such a transaction of another
 * node makes way there for the same lock; nothing else is judged again.
 */
static void
check_references(Relation partition)
{
	ListCell   *lc;

	foreach(lc, inherited_references(RelationGetRelid(partition)))
	{
		Form_pg_constraint form = (Form_pg_constraint) GETSTRUCT((HeapTuple) lfirst(lc));
		Relation	refers = table_open(form->conrelid, ShareLock);
		Trigger		check = {
			.tgname = NameStr(form->conname),
			.tgenabled = TRIGGER_FIRES_ON_ORIGIN,
			.tgisinternal = true,
			.tgconstrrelid = RelationGetRelid(partition),
			.tgconstrindid = form->conindid,
			.tgconstraint = form->oid
		};

		if (!mgrepl_is_applier)
			RI_PartitionRemove_Check(&check, refers, partition);
		table_close(refers, NoLock);
	}
}

/* That of an ancestor which is a hash partition names a table by this node's number. */
static List *
without_hashes(List *bounds)
{
	ListCell   *lc;

	foreach(lc, bounds)
		if (IsA(lfirst(lc), FuncExpr) && lfirst_node(FuncExpr, lc)->funcid == F_SATISFIES_HASH_PARTITION)
			bounds = foreach_delete_current(bounds, lc);
	return bounds;
}

/* What the bounds say becomes a constraint, of the partition's own partitions, too. */
static void
keep_bounds(Relation partition)
{
	List	   *bounds = (List *) eval_const_expressions(NULL, (Node *) without_hashes(RelationGetPartitionQual(partition)));
	char	   *name = NULL;
	ListCell   *lc;

	if (PartConstraintImpliedByRelConstraint(partition, bounds))
		return;
	foreach(lc, find_all_inheritors(RelationGetRelid(partition), ShareUpdateExclusiveLock, NULL))
	{
		Relation	rel = table_open(lfirst_oid(lc), NoLock);
		bool		top = RelationGetRelid(rel) == RelationGetRelid(partition);
		List	   *mapped = top ? bounds : map_partition_varattnos(bounds, 1, rel, partition);
		Constraint *constraint = makeNode(Constraint);
		List	   *made;

		constraint->contype = CONSTR_CHECK;
		constraint->conname = name;
		constraint->location = -1;
		constraint->cooked_expr = nodeToString(make_ands_explicit(mapped));
		constraint->initially_valid = true;
		constraint->skip_validation = true;
		MgEnforce(constraint);
		made = AddRelationNewConstraints(rel, NIL, list_make1(constraint), true, top, true, NULL);
		if (name == NULL && made != NIL)
			name = ((CookedConstraint *) linitial(made))->name;
		CommandCounterIncrement();
		table_close(rel, NoLock);
	}
}

void
mgrepl_ddl_detach_mark(AlterTableStmt *stmt)
{
	PartitionCmd *cmd = command_of(stmt, AT_DetachPartition);
	Relation	parent = table_open(AlterTableLookupRelation(stmt, ShareUpdateExclusiveLock), NoLock);
	PartitionDesc partitions;
	Relation	partition;

	if (parent->rd_rel->relkind != RELKIND_PARTITIONED_TABLE)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_OBJECT_DEFINITION),
				 errmsg("table \"%s\" is not partitioned", RelationGetRelationName(parent))));
	CheckTableNotInUse(parent, "ALTER TABLE");
	partitions = RelationGetPartitionDesc(parent, true);
	if (OidIsValid(get_default_oid_from_partdesc(partitions)))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("cannot detach partitions concurrently when a default partition exists")));
	partition = table_openrv(cmd->name, ShareUpdateExclusiveLock);
	mark_detached(parent, partition);
	check_references(partition);

	/* That of a hash partition would name the table that it was a part of. */
	if (partitions->boundinfo->strategy != PARTITION_STRATEGY_HASH)
		keep_bounds(partition);
	CacheInvalidateRelcache(parent);
	table_close(partition, NoLock);
	table_close(parent, NoLock);
}

/* ---- and the end ---- */

static char *
qualified_name(Oid relid)
{
	char	   *name = get_rel_name(relid);

	return name == NULL ? NULL : quote_qualified_identifier(get_namespace_name(get_rel_namespace(relid)), name);
}

void
mgrepl_ddl_detach_finish(const AlterTableStmt *stmt)
{
	Oid			parent = RangeVarGetRelid(stmt->relation, NoLock, false);
	Oid			partition = RangeVarGetRelid(command_of(stmt, AT_DetachPartition)->name, NoLock, false);
	char	   *parent_name;
	char	   *partition_name;

	mgrepl_ddl_next_transaction();
	mgrepl_errand_wait_for_users(parent);

	parent_name = qualified_name(parent);
	partition_name = qualified_name(partition);
	if (parent_name == NULL || partition_name == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 parent_name == NULL ? errmsg("partitioned table \"%s\" was removed concurrently", stmt->relation->relname) :
				 errmsg("partition \"%s\" was removed concurrently", command_of(stmt, AT_DetachPartition)->name->relname)));
	mgrepl_ddl_next_step(psprintf("ALTER TABLE %s DETACH PARTITION %s FINALIZE", parent_name, partition_name));
}

/* PostgreSQL would wait for all whose snapshots are as old as the present one, whatever they do. */
void
mgrepl_ddl_detach_push_snapshot(void)
{
	PushCopiedSnapshot(GetLatestSnapshot());
	GetActiveSnapshot()->xmin = FrozenTransactionId;
}

/* ---- the end on another node ---- */

/* The transaction that has set the mark.  Frozen, and so before all that run: there is none, or it was long ago. */
static TransactionId
marked_by(Oid partition)
{
	Relation	catalog = table_open(InheritsRelationId, AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;
	TransactionId xid = FrozenTransactionId;

	ScanKeyInit(&key, Anum_pg_inherits_inhrelid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(partition));
	scan = systable_beginscan(catalog, InheritsRelidSeqnoIndexId, true, NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		xid = HeapTupleHeaderGetXmin(tuple->t_data);
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return xid;
}

/* The resolver rolls back whom an applier waits for. */
void
mgrepl_ddl_clear_older_users(Oid relid, TransactionId xid)
{
	VirtualTransactionId *older;
	VirtualTransactionId *user;
	LOCKTAG		tag;
	int			n;

	older = GetCurrentVirtualXIDs(xid, true, false, PROC_IS_AUTOVACUUM | PROC_IN_VACUUM, &n);
	SET_LOCKTAG_RELATION(tag, MyDatabaseId, relid);
	for (user = GetLockConflicts(&tag, AccessExclusiveLock, NULL); VirtualTransactionIdIsValid(*user); user++)
		for (int i = 0; i < n; i++)
			if (VirtualTransactionIdEquals(*user, older[i]))
				(void) VirtualXactLock(*user, true);
}

bool
mgrepl_ddl_detach_finalize(AlterTableStmt *stmt)
{
	PartitionCmd *cmd = command_of(stmt, AT_DetachPartitionFinalize);
	Oid			parent;

	if (cmd == NULL)
		return false;
	parent = RangeVarGetRelid(stmt->relation, ShareUpdateExclusiveLock, false);
	mgrepl_ddl_clear_older_users(parent, marked_by(RangeVarGetRelid(cmd->name, NoLock, false)));
	mgrepl_ddl_detach_push_snapshot();
	AlterTableInternal(parent, stmt->cmds, false);
	PopActiveSnapshot();
	return true;
}
