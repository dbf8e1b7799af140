/*
 * pg/ddl/reconcile/indexes.c - the order in which PostgreSQL looks at a table's indexes.
 *
 * That is the order of their OIDs, and some statements leave it to this order what they
 * make: a foreign key depends on the first index that is unique in the referenced
 * columns, a partitioned index takes the first one of each partition that fits, and
 * CREATE TABLE ... LIKE names its indexes one after the other.  Each node gives its own
 * OIDs, and REINDEX INDEX CONCURRENTLY, which a node does for itself, gives an index a new
 * one.  Then DROP CONSTRAINT works on one node, and on another the foreign key is in its
 * way.
 *
 * So the entries of these tables in the relation cache list their indexes in an order
 * that is the same everywhere while such a statement runs: the primary key, then by name.
 * The lists say the same as before, and come back as they were with the next change of
 * the table.  ATTACH PARTITION changes the partition before it looks: see pg/ddl/reconcile/attach.c.
 *
 * LIKE also copies what a REINDEX CONCURRENTLY has left on one node.  To drop that first would
 * lock a table that the statement only reads, and a prepared transaction would keep the lock.
 * So it stays, and the subcommand that would make its copy is left out.
 */
#include "postgres.h"

#include "access/attmap.h"
#include "access/relation.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_inherits.h"
#include "commands/tablecmds.h"
#include "miscadmin.h"
#include "parser/parse_utilcmd.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/relcache.h"

#include "pg/catalog/ddl_tree.h"
#include "pg/catalog/index_state.h"
#include "pg/ddl/reconcile/indexes.h"
#include "pg/ddl/reconcile/inlined.h"
#include "pg/ddl/reconcile/reindex.h"
#include "pg/patch/caches.h"
#include "pg/util/compat.h"
#include "pg/writeset/ddl_inside.h"

typedef struct Named
{
	Oid			index;
	bool		is_left_over;
	bool		is_primary;
	char	   *name;
} Named;

/* A left-over index that LIKE will copy to a new table. */
typedef struct Uncopied
{
	const char *table;			/* the new one */
	const RangeVar *like;
	Oid			source;			/* what `like` has meant before the statement */
	Oid			index;			/* invalid: its copy has been left out, or none is made */
} Uncopied;

static int
compare(const void *a, const void *b)
{
	const Named *x = a;
	const Named *y = b;

	if (x->is_left_over != y->is_left_over)
		return x->is_left_over ? -1 : 1;
	if (x->is_primary != y->is_primary)
		return x->is_primary ? -1 : 1;
	return strcmp(x->name, y->name);
}

/* Those in `left_over` come first, so that no twin is taken for one of them. */
static void
order_indexes(Oid relid, const List *left_over)
{
	Relation	rel = try_relation_open(relid, AccessShareLock);
	List	   *indexes;
	List	   *ordered = NIL;
	Named	   *named;
	int			n;

	if (rel == NULL)
		return;
	indexes = RelationGetIndexList(rel);
	n = list_length(indexes);
	named = palloc(Max(n, 1) * sizeof(Named));
	for (int i = 0; i < n; i++)
	{
		char	   *name = get_rel_name(list_nth_oid(indexes, i));

		named[i].index = list_nth_oid(indexes, i);
		named[i].is_left_over = list_member_oid(left_over, named[i].index);
		named[i].is_primary = named[i].index == rel->rd_pkindex;
		named[i].name = name != NULL ? name : "";
	}
	qsort(named, n, sizeof(Named), compare);
	for (int i = 0; i < n; i++)
		ordered = lappend_oid(ordered, named[i].index);
	mgrepl_cache_order_indexes(rel, indexes, ordered);
	relation_close(rel, AccessShareLock);
}

static void
order(RangeVar *table)
{
	Oid			relid = table != NULL ? RangeVarGetRelid(table, NoLock, true) : InvalidOid;

	if (OidIsValid(relid))
		order_indexes(relid, NIL);
}

/* Only what the role could lock by the statement itself. */
static List *
own_line(RangeVar *table)
{
	Oid			relid = table != NULL ? RangeVarGetRelid(table, NoLock, true) : InvalidOid;

	return OidIsValid(relid) && MgIsOwner(relid, GetUserId()) ? find_all_inheritors(relid, NoLock, NULL) : NIL;
}

/* An index of a partition may become a part of a partitioned one.  The statement will take the lock, too, unless it says ONLY. */
static void
order_partitions(RangeVar *table, LOCKMODE mode, LOCKMODE partition_mode)
{
	List	   *line = table->inh ? own_line(table) : NIL;
	ListCell   *lc;

	foreach(lc, line)
	{
		if (get_rel_relkind(linitial_oid(line)) == RELKIND_PARTITIONED_TABLE)
			mgrepl_ddl_drop_left_over(lfirst_oid(lc), foreach_current_index(lc) == 0 ? mode : partition_mode);
		order_indexes(lfirst_oid(lc), NIL);
	}
	if (!table->inh)
		order(table);
}

/* All indexes of the table, or of a column, are built anew, as valid ones. */
static void
clear(RangeVar *table)
{
	ListCell   *lc;

	foreach(lc, own_line(table))
		mgrepl_ddl_drop_left_over(lfirst_oid(lc), AccessExclusiveLock);
}

/* For ATTACH and DETACH (pg/ddl/reconcile/inlined.c).  Not the table's other partitions, which may be thousands. */
static void
read_bounds_anew(RangeVar *table, RangeVar *partition)
{
	Oid			relid = RangeVarGetRelid(table, NoLock, true);
	ListCell   *lc;

	if (!OidIsValid(relid) || !MgIsOwner(relid, GetUserId()))
		return;
	mgrepl_ddl_forget_domains();
	mgrepl_ddl_forget_keys(relid);
	mgrepl_ddl_forget_indexed(relid);
	foreach(lc, own_line(partition))
	{
		mgrepl_ddl_forget_keys(lfirst_oid(lc));
		mgrepl_ddl_forget_indexed(lfirst_oid(lc));
	}
}

/* A new partition has the rows of the default one looked through. */
static void
read_key_anew(RangeVar *table)
{
	Oid			relid = RangeVarGetRelid(table, NoLock, true);

	mgrepl_ddl_forget_domains();
	if (OidIsValid(relid) && MgIsOwner(relid, GetUserId()) && OidIsValid(get_default_partition_oid(relid)))
		mgrepl_ddl_forget_keys(relid);
}

/* They are copied, also those that are not valid. */
static void
order_copied(const CreateStmt *stmt, TableLikeClause *like, List **locked)
{
	Oid			relid = RangeVarGetRelid(like->relation, NoLock, true);
	List	   *left_over = NIL;
	Relation	rel;
	ListCell   *lc;

	if (!OidIsValid(relid) || (like->options & CREATE_TABLE_LIKE_INDEXES) == 0)
		return;
	if (mgrepl_ddl_keep_reindex_off(relid))
		*locked = lappend_oid(*locked, relid);
	if ((rel = try_relation_open(relid, AccessShareLock)) == NULL)
		return;
	foreach(lc, RelationGetIndexList(rel))
		if (mgrepl_ddl_is_left_over(lfirst_oid(lc)))
		{
			Uncopied   *one = palloc(sizeof(Uncopied));

			*one = (Uncopied) {stmt->relation->relname, like->relation, relid, lfirst_oid(lc)};
			mgrepl_ddl_inside.uncopied = lappend(mgrepl_ddl_inside.uncopied, one);
			left_over = lappend_oid(left_over, one->index);
		}
	relation_close(rel, NoLock);	/* as the statement will: a session that drops them has to wait */
	order_indexes(relid, left_over);
}

/* PostgreSQL's subcommand does not tell which index it copies.  So the same is made once more, and compared. */
static bool
copies(const IndexStmt *stmt, const Uncopied *one)
{
	Relation	table = relation_openrv(stmt->relation, NoLock);
	Relation	source = relation_open(one->source, NoLock);
	Relation	index = try_relation_open(one->index, AccessShareLock);
	bool		same = index != NULL &&
		equal(stmt, generateClonedIndexStmt(stmt->relation, index, MgAttrMapByName(RelationGetDescr(table), RelationGetDescr(source)), NULL));

	if (index != NULL)
		relation_close(index, AccessShareLock);
	relation_close(source, NoLock);
	relation_close(table, NoLock);
	return same;
}

/* In CREATE SCHEMA the name can mean another table by now: one of the same statement, or one that the new owner finds. */
static void
confirm_source(const CreateStmt *stmt, Uncopied *one)
{
	if (strcmp(stmt->relation->relname, one->table) == 0 && RangeVarGetRelid(one->like, NoLock, true) != one->source)
		one->index = InvalidOid;
}

bool
mgrepl_ddl_leaves_copy_out(const Node *subcommand)
{
	const IndexStmt *stmt = IsA(subcommand, IndexStmt) ? (const IndexStmt *) subcommand : NULL;
	ListCell   *lc;

	foreach(lc, mgrepl_ddl_inside.uncopied)
	{
		Uncopied   *one = lfirst(lc);

		if (IsA(subcommand, CreateStmt))
			confirm_source((const CreateStmt *) subcommand, one);
		if (stmt != NULL && OidIsValid(one->index) && stmt->transformed && strcmp(stmt->relation->relname, one->table) == 0 && copies(stmt, one))
		{
			one->index = InvalidOid;
			return true;
		}
	}
	return false;
}

static void
order_referenced(List *constraints)
{
	ListCell   *lc;

	foreach(lc, constraints)
		if (lfirst_node(Constraint, lc)->contype == CONSTR_FOREIGN)
			order(lfirst_node(Constraint, lc)->pktable);
}

static void
order_for_create_table(CreateStmt *stmt, List **locked)
{
	ListCell   *lc;

	if (stmt->partbound != NULL)
		read_key_anew(linitial_node(RangeVar, stmt->inhRelations));
	order_referenced(stmt->constraints);
	foreach(lc, stmt->inhRelations)
		order(lfirst_node(RangeVar, lc));
	foreach(lc, stmt->tableElts)
		if (IsA(lfirst(lc), TableLikeClause))
			order_copied(stmt, lfirst_node(TableLikeClause, lc), locked);
		else
			order_referenced(IsA(lfirst(lc), ColumnDef) ? lfirst_node(ColumnDef, lc)->constraints : list_make1(lfirst(lc)));
}

bool
mgrepl_ddl_builds_indexes(const AlterTableCmd *cmd)
{
	switch (cmd->subtype)
	{
		case AT_AddColumn:
		case AT_AlterColumnType:
		case AT_SetLogged:
		case AT_SetUnLogged:
		case AT_SetAccessMethod:
			return true;
		default:
			return MgSetsExpression(cmd);
	}
}

static void
order_for_alter_table(AlterTableStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->cmds)
		if (mgrepl_ddl_builds_indexes(lfirst_node(AlterTableCmd, lc)) || lfirst_node(AlterTableCmd, lc)->subtype == AT_DropConstraint)
			clear(stmt->relation);	/* a copy of a constraint's index would go on refusing rows */
	foreach(lc, stmt->cmds)
	{
		AlterTableCmd *cmd = lfirst_node(AlterTableCmd, lc);

		if ((cmd->subtype == AT_AttachPartition || cmd->subtype == AT_DetachPartition) && stmt->objtype == OBJECT_TABLE)
			read_bounds_anew(stmt->relation, castNode(PartitionCmd, cmd->def)->name);
		if (cmd->subtype == AT_AddColumn)
			order_referenced(castNode(ColumnDef, cmd->def)->constraints);
		else if (cmd->subtype == AT_AddConstraint && castNode(Constraint, cmd->def)->contype == CONSTR_FOREIGN)
			order_referenced(list_make1(cmd->def));
		else if (cmd->subtype == AT_AddConstraint && castNode(Constraint, cmd->def)->contype != CONSTR_CHECK)
			order_partitions(stmt->relation, AlterTableGetLockLevel(stmt->cmds),
							 castNode(Constraint, cmd->def)->contype == CONSTR_PRIMARY ? AccessExclusiveLock : ShareLock);
		else if (cmd->subtype == AT_AttachPartition)
			order_partitions(castNode(PartitionCmd, cmd->def)->name, AccessExclusiveLock, AccessExclusiveLock);
	}
}

List *
mgrepl_ddl_order_indexes(Node *stmt)
{
	List	   *locked = NIL;
	ListCell   *lc;

	mgrepl_ddl_inside.uncopied = NIL;
	if (IsA(stmt, CreateStmt))
		order_for_create_table((CreateStmt *) stmt, &locked);
	else if (IsA(stmt, CreateForeignTableStmt) && ((CreateStmt *) stmt)->partbound != NULL)
		read_key_anew(linitial_node(RangeVar, ((CreateStmt *) stmt)->inhRelations));
	else if (IsA(stmt, CreateSchemaStmt))
	{
		foreach(lc, ((CreateSchemaStmt *) stmt)->schemaElts)
			if (IsA(lfirst(lc), CreateStmt))
				order_for_create_table(lfirst(lc), &locked);
	}
	else if (IsA(stmt, AlterTableStmt))
		order_for_alter_table((AlterTableStmt *) stmt);
	else if (IsA(stmt, TruncateStmt))
		foreach(lc, ((TruncateStmt *) stmt)->relations)
			clear(lfirst_node(RangeVar, lc));
	else if (IsA(stmt, RefreshMatViewStmt) && !((RefreshMatViewStmt *) stmt)->concurrent)
		clear(((RefreshMatViewStmt *) stmt)->relation);
	else if (IsA(stmt, IndexStmt) && !((IndexStmt *) stmt)->concurrent)	/* which is of one table, and locks out nobody */
		order_partitions(((IndexStmt *) stmt)->relation, ShareLock, ShareLock);
	else if (IsA(stmt, ReindexStmt) && OidIsValid(mgrepl_ddl_reindexed_table((ReindexStmt *) stmt)))
		mgrepl_ddl_forget_indexed(mgrepl_ddl_reindexed_table((ReindexStmt *) stmt));
	return locked;
}

void
mgrepl_ddl_unlock_indexes(const List *locked)
{
	ListCell   *lc;

	foreach(lc, locked)
		UnlockRelationOid(lfirst_oid(lc), ShareUpdateExclusiveLock);
}
