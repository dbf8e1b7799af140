/*
 * pg/ddl/reconcile/own_index.c - indexes that one node has and others do not (docs/develop/schema-changes.md),
 * when another node's statement meets them.
 *
 * The origin has run the statement.  So what is in its way here is an index of this node:
 *
 *	 - under a name that the statement gives, or on a function that it drops: dropped
 *	 - one that the statement is about and that only the origin has: passed over
 *	 - one that the statement builds anew, and that does not go with the rows or with a column's
 *	   new type: PostgreSQL does not say which.  So the statement is run without the table's
 *	   invalid and recorded indexes, then without the others, too.  These are made again behind
 *	   it, as valid as they were, and what cannot be made is not
 *
 * In a trial only an index that is recorded as local gives way (mgrepl_local_is_expendable()).
 * Unique indexes are not for one node, and are left alone.  What another statement builds on is
 * made everywhere (pg/ddl/reconcile/built_on.c).
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/xact.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "commands/comment.h"
#include "commands/defrem.h"
#include "commands/tablecmds.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_utilcmd.h"
#include "storage/lmgr.h"
#include "tcop/dest.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/resowner.h"
#include "utils/ruleutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_local.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/catalog/index_state.h"
#include "pg/catalog/local_objects.h"
#include "pg/ddl/reconcile/indexes.h"
#include "pg/ddl/reconcile/own_index.h"
#include "pg/ddl/reconcile/reindex.h"
#include "pg/ddl/reconcile/unlogged.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/patch/error_texts.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"

/* ---- names, and what is dropped ---- */

static void
drop_own_index(Oid index)
{
	ObjectAddress object;

	ObjectAddressSet(object, RelationRelationId, index);
	ereport(LOG,
			(errmsg("mgrepl: dropping node-local index \"%s\" because it conflicts with a replicated statement", get_rel_name(index))));
	performDeletion(&object, DROP_RESTRICT, PERFORM_DELETION_QUIETLY);
	CommandCounterIncrement();
}

/* That of a partition goes with the index of its table. */
static bool
can_be_dropped(Oid relid)
{
	char		kind = get_rel_relkind(relid);

	return (kind == RELKIND_INDEX || kind == RELKIND_PARTITIONED_INDEX) && !OidIsValid(get_index_constraint(relid)) && !get_rel_relispartition(relid) &&
		(mgrepl_ddl_is_left_over(relid) || mgrepl_local_is_expendable(relid));
}

bool
mgrepl_ddl_drop_own_index(const char *name, Oid schema)
{
	Oid			index = get_relname_relid(name, schema);

	/* A part of a partitioned index cannot go alone.  Its name can. */
	if (get_rel_relkind(index) == RELKIND_INDEX && get_rel_relispartition(index) && !OidIsValid(get_index_constraint(index)) &&
		mgrepl_local_is_expendable(index))
	{
		RenameRelationInternal(index, ChooseRelationName(name, NULL, "own", schema, false), true, true);
		CommandCounterIncrement();
		return true;
	}
	if (!can_be_dropped(index))
		return false;
	drop_own_index(index);
	return true;
}

/* Where the statement makes or renames a relation, an index of a constraint among them. */
static Oid
schema_of_names(Node *stmt)
{
	Oid			relid = InvalidOid;

	switch (nodeTag(stmt))
	{
		case T_CreateStmt:
			return RangeVarGetCreationNamespace(((CreateStmt *) stmt)->relation);
		case T_CreateForeignTableStmt:
			return RangeVarGetCreationNamespace(((CreateForeignTableStmt *) stmt)->base.relation);
		case T_CreateSeqStmt:
			return RangeVarGetCreationNamespace(((CreateSeqStmt *) stmt)->sequence);
		case T_ViewStmt:
			return RangeVarGetCreationNamespace(((ViewStmt *) stmt)->view);
		case T_CreateTableAsStmt:
			return RangeVarGetCreationNamespace(((CreateTableAsStmt *) stmt)->into->rel);
		case T_CompositeTypeStmt:
			return RangeVarGetCreationNamespace(((CompositeTypeStmt *) stmt)->typevar);
		case T_AlterObjectSchemaStmt:
			return get_namespace_oid(((AlterObjectSchemaStmt *) stmt)->newschema, true);
		case T_IndexStmt:
			relid = RangeVarGetRelid(((IndexStmt *) stmt)->relation, NoLock, true);
			break;
		case T_AlterTableStmt:
			relid = RangeVarGetRelid(((AlterTableStmt *) stmt)->relation, NoLock, true);
			break;
		case T_RenameStmt:
			if (((RenameStmt *) stmt)->relation != NULL)
				relid = RangeVarGetRelid(((RenameStmt *) stmt)->relation, NoLock, true);
			break;
		default:
			break;
	}
	return OidIsValid(relid) ? get_rel_namespace(relid) : InvalidOid;
}

static bool
is_unique(Oid index)
{
	HeapTuple	tuple = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index));

	return HeapTupleIsValid(tuple) && ((Form_pg_index) GETSTRUCT(tuple))->indisunique;
}

/*
 * SET SCHEMA moves the indexes of its table.  Of the two relations with this name either may be this
 * node's own.  Without a record, the one that moves is taken for that, unless it decides about rows.
 */
static bool
free_name_for_move(const AlterObjectSchemaStmt *stmt, const char *name, Oid schema)
{
	Oid			table = RangeVarGetRelid(stmt->relation, NoLock, true);
	Oid			both[] = {get_relname_relid(name, get_rel_namespace(table)), get_relname_relid(name, schema)};

	for (int i = IndexGetRelation(both[0], true) == table && !mgrepl_local_is_index(both[1]) ? 0 : 1; i < 2; i++)
		if (can_be_dropped(both[i]) && !is_unique(both[i]))
		{
			drop_own_index(both[i]);
			return true;
		}
	return false;
}

/* The origin has made a relation under this name, so it was free there. */
static bool
free_name(const ErrorData *error, Node *stmt)
{
	char	   *name = mgrepl_error_first_name(error);
	Oid			schema = schema_of_names(stmt);

	if (name == NULL || !OidIsValid(schema))
		return false;
	if (IsA(stmt, AlterObjectSchemaStmt) && ((AlterObjectSchemaStmt *) stmt)->relation != NULL)
		return free_name_for_move((AlterObjectSchemaStmt *) stmt, name, schema);
	return mgrepl_ddl_drop_own_index(name, schema);
}

static bool
note_index(const ObjectAddress *object, Oid schema, void *arg)
{
	List	  **indexes = arg;

	if (object->classId == RelationRelationId && can_be_dropped(object->objectId))
		*indexes = list_append_unique_oid(*indexes, object->objectId);
	return object->classId != RelationRelationId;
}

/* What is dropped without CASCADE has nothing that depends on it at the origin. */
static bool
drop_dependent_indexes(Node *stmt)
{
	DropStmt   *drop = IsA(stmt, DropStmt) ? (DropStmt *) stmt : NULL;
	List	   *objects;
	List	   *dropped = NIL;
	List	   *indexes = NIL;
	ListCell   *lc;

	if (drop != NULL ? drop->behavior == DROP_CASCADE : !IsA(stmt, DropOwnedStmt) || ((DropOwnedStmt *) stmt)->behavior == DROP_CASCADE)
		return false;
	objects = mgrepl_ddl_objects_of(stmt);
	foreach(lc, objects)
		if (((ObjectAddress *) lfirst(lc))->classId == RelationRelationId)
			dropped = lappend_oid(dropped, ((ObjectAddress *) lfirst(lc))->objectId);
	mgrepl_ddl_follow_dependents(objects, note_index, &indexes);
	foreach(lc, indexes)
	{
		if (list_member_oid(dropped, IndexGetRelation(lfirst_oid(lc), false)))
			indexes = foreach_delete_current(indexes, lc);	/* it goes with its table */
		else
			drop_own_index(lfirst_oid(lc));
	}
	return indexes != NIL;
}

static void
tell_passed_over(void)
{
	ereport(LOG,
			(errmsg("mgrepl: skipping replicated statement for an index that is missing or not yet usable on this node")));
}

/*
 * CLUSTER ON decides nothing about rows.  Its index may be missing here, invalid, or another one under the
 * same name: each has an SQLSTATE that other commands have, too.  The statement's other commands stay.
 */
static bool
pass_over_cluster_on(const ErrorData *error, Node **stmt)
{
	AlterTableStmt *alter = (AlterTableStmt *) *stmt;
	bool		found = false;
	ListCell   *lc;

	if (!IsA(*stmt, AlterTableStmt) || !mgrepl_error_is_cluster_on(error))
		return false;
	foreach(lc, alter->cmds)
		if (lfirst_node(AlterTableCmd, lc)->subtype == AT_ClusterOn)
		{
			alter->cmds = foreach_delete_current(alter->cmds, lc);
			found = true;
		}
	if (alter->cmds == NIL)
		*stmt = NULL;
	if (found)
		tell_passed_over();
	return found;
}

static bool
changes_index(Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_RenameStmt:
			return ((RenameStmt *) stmt)->renameType == OBJECT_INDEX;
		case T_CommentStmt:
			return ((CommentStmt *) stmt)->objtype == OBJECT_INDEX;
		case T_AlterTableStmt:
			return ((AlterTableStmt *) stmt)->objtype == OBJECT_INDEX;
		default:
			return false;
	}
}

/* If this node has dropped an index before the others, the difference ends here. */
static void
forget_dropped(const DropStmt *drop)
{
	ListCell   *name;
	ListCell   *lc;

	foreach(name, drop->objects)
	{
		RangeVar   *index = makeRangeVarFromNameList(lfirst(name));

		foreach(lc, mgrepl_local_entries_of_object(InvalidOid))
		{
			const MgLocalEntry *entry = lfirst(lc);
			Oid			schema = get_rel_namespace(entry->relid);

			if (entry->change == MG_LOCAL_DROPPED && mgrepl_local_entry_is_index(entry) && strcmp(entry->name, index->relname) == 0 &&
				(index->schemaname != NULL ? get_namespace_oid(index->schemaname, true) == schema :
				 list_member_oid(fetch_search_path(false), schema)))
				mgrepl_local_remove(entry);
		}
	}
}

/* The origin has made it alone, and changes or drops it now. */
static bool
pass_over_index(Node **stmt)
{
	DropStmt   *drop = (DropStmt *) *stmt;

	if (IsA(*stmt, DropStmt) && drop->removeType == OBJECT_INDEX && !drop->missing_ok)
	{
		drop->missing_ok = true;
		forget_dropped(drop);
	}
	else if (changes_index(*stmt))
		*stmt = NULL;
	else
		return false;
	tell_passed_over();
	return true;
}

bool
mgrepl_ddl_settle_indexes(MgFailure *failure)
{
	const ErrorData *error = failure->error;
	Node	   *stmt = failure->stmt;

	if (pass_over_cluster_on(error, &failure->stmt))
		return true;
	switch (error->sqlerrcode)
	{
		case ERRCODE_DUPLICATE_TABLE:
			return free_name(error, stmt);
		case ERRCODE_WRONG_OBJECT_TYPE:
			return IsA(stmt, ViewStmt) && free_name(error, stmt);	/* CREATE OR REPLACE */
		case ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST:
			return drop_dependent_indexes(stmt);
		case ERRCODE_UNDEFINED_OBJECT:
		case ERRCODE_UNDEFINED_TABLE:
			return pass_over_index(&failure->stmt);
		default:
			return false;
	}
}

/* ---- indexes that are built anew ---- */

typedef struct Aside
{
	Oid			table;
	char	   *name;
	char	   *definition;
	char	   *comment;
	bool		is_clustered;
	bool		is_valid;
} Aside;

bool
mgrepl_ddl_try_without_indexes(MgFailure *failure)
{
	Node	   *stmt = failure->stmt;
	ListCell   *lc;

	if (mgrepl_remedy_state.indexes == MG_WITHOUT_ANY_INDEXES || !IsA(stmt, AlterTableStmt) ||
		(((AlterTableStmt *) stmt)->objtype != OBJECT_TABLE && ((AlterTableStmt *) stmt)->objtype != OBJECT_MATVIEW))
		return false;
	foreach(lc, ((AlterTableStmt *) stmt)->cmds)
		if (mgrepl_ddl_builds_indexes(lfirst_node(AlterTableCmd, lc)) ||
			(lfirst_node(AlterTableCmd, lc)->subtype == AT_AttachPartition && mgrepl_remedy_state.indexes == MG_WITH_ALL_INDEXES &&
			 mgrepl_local_affects(RangeVarGetRelid(((AlterTableStmt *) stmt)->relation, NoLock, false))))
		{
			mgrepl_remedy_state.indexes++;
			return true;
		}
	return false;
}

/* Those of partitions go and come with that of the table above.  That one is ready if it is invalid only for a part that it lacks. */
static bool
can_be_aside(Relation index)
{
	if (OidIsValid(get_index_constraint(RelationGetRelid(index))) || index->rd_index->indisunique || index->rd_rel->relispartition)
		return false;
	if (!index->rd_index->indisvalid)
		return index->rd_rel->relkind == RELKIND_INDEX || !index->rd_index->indisready;
	return mgrepl_local_is_index(RelationGetRelid(index)) ||
		(mgrepl_remedy_state.indexes == MG_WITHOUT_ANY_INDEXES && mgrepl_local_is_expendable(RelationGetRelid(index)));
}

static List *
take_out(Oid index_oid, List *aside)
{
	Relation	index = relation_open(index_oid, AccessExclusiveLock);
	bool		can_be = can_be_aside(index);
	Aside	   *one = palloc(sizeof(Aside));
	ObjectAddress object;

	one->table = index->rd_index->indrelid;
	one->name = pstrdup(RelationGetRelationName(index));
	one->is_clustered = index->rd_index->indisclustered;
	one->is_valid = index->rd_index->indisvalid;
	relation_close(index, NoLock);
	if (!can_be)
		return aside;
	one->definition = pg_get_indexdef_string(index_oid);
	one->comment = GetComment(index_oid, RelationRelationId, 0);
	ObjectAddressSet(object, RelationRelationId, index_oid);
	performDeletion(&object, DROP_RESTRICT, PERFORM_DELETION_INTERNAL);
	return lappend(aside, one);
}

List *
mgrepl_ddl_take_indexes_out(Oid relid)
{
	List	   *aside = NIL;
	ListCell   *lc;
	ListCell   *lc2;

	if (mgrepl_remedy_state.indexes == MG_WITH_ALL_INDEXES)
		return NIL;
	LockRelationOid(relid, AccessExclusiveLock);	/* the others are locked by being listed */
	foreach(lc, find_all_inheritors(relid, AccessExclusiveLock, NULL))
	{
		Relation	rel = relation_open(lfirst_oid(lc), NoLock);
		List	   *indexes = RelationGetIndexList(rel);

		relation_close(rel, NoLock);
		foreach(lc2, indexes)
			aside = take_out(lfirst_oid(lc2), aside);
	}
	CommandCounterIncrement();
	return aside;
}

void
mgrepl_ddl_make_index(IndexStmt *stmt, const char *definition)
{
	PlannedStmt *pstmt = makeNode(PlannedStmt);

	pstmt->commandType = CMD_UTILITY;
	pstmt->utilityStmt = (Node *) stmt;
	ProcessUtility(pstmt, definition, false, PROCESS_UTILITY_SUBCOMMAND, NULL, NULL, None_Receiver, NULL);
	CommandCounterIncrement();
}

Oid
mgrepl_ddl_make_unbuilt(Oid relid, IndexStmt *stmt, const char *definition)
{
	Oid			index = MgDefineUnbuiltIndex(relid, transformIndexStmt(relid, copyObject(stmt), definition)).objectId;
	ListCell   *lc;

	CommandCounterIncrement();
	foreach(lc, find_all_inheritors(index, NoLock, NULL))
		mgrepl_index_mark(lfirst_oid(lc), false, false, false);
	return index;
}

static void
make_again(const Aside *one)
{
	IndexStmt  *stmt = castNode(IndexStmt, linitial_node(RawStmt, pg_parse_query(one->definition))->stmt);
	Oid			relid = RangeVarGetRelid(stmt->relation, NoLock, false);

	stmt->idxcomment = one->comment;
	if (one->is_valid)
		mgrepl_ddl_make_index(stmt, one->definition);
	else
		(void) mgrepl_ddl_make_unbuilt(relid, stmt, one->definition);
	if (one->is_clustered)
	{
		Relation	rel = relation_open(relid, NoLock);

		mark_index_clustered(rel, get_relname_relid(one->name, RelationGetNamespace(rel)), true);
		relation_close(rel, NoLock);
	}
}

static void
make_again_with_snapshot(void *one)
{
	PushActiveSnapshot(GetTransactionSnapshot());
	make_again(one);
	PopActiveSnapshot();
}

/* An index of all nodes is not to give way to unlogged rows that it cannot hold.  No row causes an error about a definition. */
static bool
may_be_unlogged_rows(const ErrorData *error, const Aside *one)
{
	int			category = ERRCODE_TO_CATEGORY(error->sqlerrcode);
	ListCell   *lc;

	if (!one->is_valid || (category != ERRCODE_DATA_EXCEPTION && category != ERRCODE_PROGRAM_LIMIT_EXCEEDED && category != ERRCODE_PLPGSQL_ERROR))
		return false;
	foreach(lc, get_rel_relkind(one->table) == RELKIND_PARTITIONED_TABLE ? find_all_inheritors(one->table, NoLock, NULL) : list_make1_oid(one->table))
		if (mgrepl_ddl_has_own_rows(lfirst_oid(lc)))
			return true;
	return false;
}

static void
try_to_make_again(Aside *one)
{
	ErrorData  *error = mgrepl_try(make_again_with_snapshot, one);

	if (error == NULL)
		return;
	if (mgrepl_ddl_may_pass(error) || may_be_unlogged_rows(error, one))
		mgrepl_rethrow(error);

	/* If only rows are in its way it may be an index of all nodes, with a function that fails here.  It waits for REINDEX. */
	if (one->is_valid)
	{
		one->is_valid = false;
		if (mgrepl_try(make_again_with_snapshot, one) == NULL)
		{
			ereport(LOG,
					(errmsg("mgrepl: could not build index \"%s\" on this node: %s", one->name, error->message),
					 errhint("The index is not used on this node until it is rebuilt with REINDEX.")));
			return;
		}
	}
	ereport(LOG,
			(errmsg("mgrepl: dropping node-local index \"%s\" because it is incompatible with a replicated change to its table: %s",
					one->name, error->message)));
	mgrepl_local_forget_index(one->table, one->name);
	FreeErrorData(error);
}

void
mgrepl_ddl_put_indexes_back(List *aside)
{
	ListCell   *lc;

	MG_RUN_AS(BOOTSTRAP_SUPERUSERID, MG_RUN_SAME_PATH);
	{
		CommandCounterIncrement();
		foreach(lc, aside)
			try_to_make_again(lfirst(lc));
	}
	MG_END_RUN();
}
