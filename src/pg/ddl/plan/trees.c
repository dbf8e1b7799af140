/*
 * pg/ddl/plan/trees.c - the keys of statements about partition and inheritance trees.
 *
 * A statement locks and reserves the key of its table, and shares those of the ancestors
 * (pg/writeset/tree_keys.h).  The keys of the descendants are "implied": only the writeset has
 * them.  Certification thus still finds a conflict with a writeset that lacks an ancestor's key,
 * as some that release 1.5 has logged do.
 *
 * A statement that adds or removes a child takes the parent's list of children instead of the
 * parent's key.  It commutes with the writesets of other children, because those name their leaf
 * tables, and appliers neither route rows nor check bounds.  The only rows that it depends on are
 * in the child, in the default partition and at the other ends of foreign keys.
 */
#include "postgres.h"

#include "access/relation.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "commands/trigger.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"

#include "pg/ddl/plan/plan_int.h"
#include "pg/ddl/plan/trees.h"
#include "pg/lock/held_locks.h"
#include "pg/patch/relation_locks.h"
#include "pg/writeset/tree_keys.h"

List *
mgrepl_ddl_tops_first(const List *relids)
{
	List	   *tops = mgrepl_tree_tops(relids);

	return list_length(tops) == list_length(relids) ? tops :
		list_concat(tops, list_difference_oid(relids, tops));
}

List *
mgrepl_ddl_partners(Oid relid, DdlPartners which)
{
	Relation	rel = try_relation_open(relid, AccessShareLock);
	List	   *partners = NIL;

	if (rel == NULL)
		return NIL;
	for (int i = 0; rel->trigdesc != NULL && i < rel->trigdesc->numtriggers; i++)
	{
		Trigger    *trigger = &rel->trigdesc->triggers[i];
		int			side = RI_FKey_trigger_type(trigger->tgfoid);

		if (side == RI_TRIGGER_FK && (which == DDL_PARTNERS_REFERENCING ||
									  (which == DDL_PARTNERS_OWN && trigger->tgisclone)))
			continue;
		if (side != RI_TRIGGER_NONE && OidIsValid(trigger->tgconstrrelid))
			partners = list_append_unique_oid(partners, trigger->tgconstrrelid);
	}
	relation_close(rel, AccessShareLock);
	return partners;
}

/* A table whose writers the plan stops must be locked first, or the two would deadlock. */
bool
mgrepl_ddl_locks_partners_late(const AlterTableStmt *stmt)
{
	const AlterTableCmd *cmd = linitial_node(AlterTableCmd, stmt->cmds);
	Oid			parent;
	Oid			child;
	Oid			default_partition;
	ListCell   *cell;

	if (cmd->subtype != AT_AttachPartition || !mgrepl_held_locks_apply() ||
		!mgrepl_relation_locks_are_watched())
		return false;
	parent = RangeVarGetRelid(stmt->relation, NoLock, true);
	child = RangeVarGetRelid(castNode(PartitionCmd, cmd->def)->name, NoLock, true);
	if (get_rel_relkind(parent) != RELKIND_PARTITIONED_TABLE || !OidIsValid(child) ||
		mgrepl_ddl_partners(parent, DDL_PARTNERS_ALL) == NIL)
		return false;
	foreach(cell, find_all_inheritors(child, NoLock, NULL))
		if (mgrepl_ddl_partners(lfirst_oid(cell), DDL_PARTNERS_ALL) != NIL)
			return false;
	default_partition = get_default_partition_oid(parent);
	return !OidIsValid(default_partition) ||
		mgrepl_ddl_partners(default_partition, DDL_PARTNERS_REFERENCING) == NIL;
}

/* Adds the keys of these tables and of their descendants. */
static void
add_trees(DdlPlan *plan, const List *relids)
{
	ListCell   *top;
	ListCell   *cell;

	foreach(top, mgrepl_tree_tops(relids))
		foreach(cell, find_all_inheritors(lfirst_oid(top), NoLock, NULL))
			mgrepl_ddl_add_relation_keys(plan, lfirst_oid(cell));
}

/*
 * Stops the writers of the tables that reference a partition.  Their appliers look for the
 * referenced row in every partition, but their writesets have only the parent's key.
 */
static void
stop_referencing(DdlPlan *plan, Oid partition)
{
	ListCell   *cell;

	foreach(cell, mgrepl_ddl_partners(partition, DDL_PARTNERS_REFERENCING))
	{
		mg_key		key = mgrepl_tree_key(lfirst_oid(cell), MG_KEY_UPDATE);

		mgrepl_ddl_share_ancestors(plan, lfirst_oid(cell));
		if (plan->queues)
		{
			mgrepl_ddl_add_key(plan, key, MG_KEY_NO_KEY_UPDATE);
			key = mgrepl_tree_writers_key(key, MG_KEY_UPDATE);
		}
		mgrepl_ddl_add_key(plan, key, MG_KEY_UPDATE);
	}
}

void
mgrepl_ddl_add_tree_keys(DdlPlan *plan, Oid relid)
{
	List	   *relids = list_make1_oid(relid);
	ListCell   *cell;

	foreach(cell, plan->partners ? find_all_inheritors(relid, NoLock, NULL) : NIL)
		relids = list_concat_unique_oid(relids,
										mgrepl_ddl_partners(lfirst_oid(cell), DDL_PARTNERS_OWN));
	add_trees(plan, relids);
	if (get_rel_relispartition(relid) && !plan->lets_write && !plan->lets_lock_rows)
		stop_referencing(plan, relid);
}

void
mgrepl_ddl_add_parent_keys(DdlPlan *plan, Oid parent, LOCKMODE mode)
{
	mg_key_strength strength = mode == AccessExclusiveLock ? MG_KEY_UPDATE : MG_KEY_NO_KEY_UPDATE;
	Oid			default_partition = get_default_partition_oid(parent);
	ListCell   *cell;

	mgrepl_ddl_add_key(plan, mgrepl_tree_key(parent, MG_KEY_SHARE), MG_KEY_SHARE);
	mgrepl_ddl_add_key(plan, mgrepl_tree_children_key(parent, strength), strength);
	mgrepl_ddl_add_relation_name(plan, parent, parent);

	/* PostgreSQL locks the ancestors to read their bounds, unless the process has cached those. */
	foreach(cell, mgrepl_tree_ancestors(parent))
		mgrepl_ddl_add_key(plan, mgrepl_tree_children_key(lfirst_oid(cell), MG_KEY_KEY_SHARE),
						   MG_KEY_KEY_SHARE);
	if (OidIsValid(default_partition))
	{
		add_trees(plan, list_make1_oid(default_partition));
		stop_referencing(plan, default_partition);
	}
}

/* The last attached index makes its ancestors valid, so the result depends on the whole tree. */
static void
exclude_ddl_in_tree(DdlPlan *plan, Oid table)
{
	ListCell   *cell;

	foreach(cell, lcons_oid(table, mgrepl_tree_ancestors(table)))
	{
		mgrepl_ddl_add_relation_name(plan, lfirst_oid(cell), lfirst_oid(cell));
		mgrepl_ddl_add_key(plan, mgrepl_tree_key(lfirst_oid(cell), MG_KEY_NO_KEY_UPDATE),
						   MG_KEY_NO_KEY_UPDATE);
	}
}

/* PostgreSQL locks these tables in SHARE ROW EXCLUSIVE mode to copy the parent's foreign keys. */
static void
add_partners_of_parent(DdlPlan *plan, Oid parent)
{
	MG_ASSERT(!plan->lets_write && !plan->lets_lock_rows);
	plan->lets_write = plan->locks_late;
	plan->lets_lock_rows = true;
	add_trees(plan, mgrepl_ddl_partners(parent, DDL_PARTNERS_ALL));
	plan->lets_write = plan->lets_lock_rows = false;
}

bool
mgrepl_ddl_on_parent(DdlPlan *plan, RangeVar *name, LOCKMODE mode)
{
	Oid			parent = RangeVarGetRelid(name, NoLock, true);
	char		kind = get_rel_relkind(parent);

	if ((kind != RELKIND_RELATION && kind != RELKIND_PARTITIONED_TABLE &&
		 kind != RELKIND_PARTITIONED_INDEX) || get_rel_persistence(parent) == RELPERSISTENCE_TEMP)
		return false;
	plan->n_everywhere++;
	if (kind == RELKIND_PARTITIONED_INDEX)
		exclude_ddl_in_tree(plan, IndexGetRelation(parent, false));
	else
		mgrepl_ddl_add_parent_keys(plan, parent, mode);
	if (kind == RELKIND_PARTITIONED_TABLE)
		add_partners_of_parent(plan, parent);
	return true;
}
