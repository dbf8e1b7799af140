/*
 * pg/util/partition_key.c - see partition_key.h.
 *
 * Plans of PostgreSQL 19 no longer record this, so it is derived from the range table, which has an
 * entry for each partitioned table that the planner has expanded.
 */
#include "postgres.h"

#include "access/sysattr.h"
#include "access/table.h"
#include "catalog/partition.h"
#include "parser/parsetree.h"
#include "utils/lsyscache.h"

#include "pg/util/compat.h"
#include "pg/util/partition_key.h"

/* Is one of these columns of "root" in the key of "relid", which is "root" or a partition of it? */
static bool
key_has_columns(Oid relid, Oid root, const Bitmapset *root_columns)
{
	Relation	table = table_open(relid, NoLock);
	Bitmapset  *columns = NULL;
	bool		found;

	for (int i = -1; (i = bms_next_member(root_columns, i)) >= 0;)
	{
		char	   *name = get_attname(root, i + FirstLowInvalidHeapAttributeNumber, false);
		AttrNumber	column = get_attnum(relid, name);

		columns = bms_add_member(columns, column - FirstLowInvalidHeapAttributeNumber);
	}
	found = has_partition_attrs(table, columns, NULL);
	table_close(table, NoLock);
	return found;
}

bool
mgrepl_updates_partition_key(const PlannedStmt *plan, const ModifyTable *modify)
{
	RangeTblEntry *root;
	ListCell   *cell;

	if (modify->rootRelation == 0 ||
		(modify->operation != CMD_UPDATE && modify->operation != CMD_MERGE))
		return false;
	root = rt_fetch(modify->rootRelation, plan->rtable);
	foreach(cell, plan->rtable)
	{
		RangeTblEntry *entry = lfirst_node(RangeTblEntry, cell);

		if (entry->rtekind == RTE_RELATION && entry->relkind == RELKIND_PARTITIONED_TABLE &&
			(entry->relid == root->relid ||
			 list_member_oid(get_partition_ancestors(entry->relid), root->relid)) &&
			key_has_columns(entry->relid, root->relid, MgPermissions(plan, root)->updatedCols))
			return true;
	}
	return false;
}
