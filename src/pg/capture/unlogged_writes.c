/*
 * pg/capture/unlogged_writes.c - see unlogged_writes.h.
 *
 * Unlogged tables have no capture trigger, so the statements are examined instead.  An UPDATE or
 * DELETE that finds no row counts, because the row may be on another node.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "catalog/namespace.h"
#include "partitioning/partdesc.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/hsearch.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/syscache.h"

#include "pg/capture/unlogged_writes.h"
#include "pg/catalog/ddl_tree.h"
#include "pg/catalog/unlogged_gate.h"
#include "pg/writeset/ready.h"

/* The OIDs of the tables that this session has been warned about. */
static HTAB *warned = NULL;

static void
note_write(Relation rel, MgUnloggedUse use)
{
	Oid			relid = RelationGetRelid(rel);
	bool		found;

	if (likely(rel->rd_rel->relpersistence != RELPERSISTENCE_UNLOGGED) ||
		rel->rd_rel->relkind != RELKIND_RELATION || !mgrepl_ddl_is_replicated_here())
		return;
	mgrepl_unlogged_require_open(rel, use);
	if (warned == NULL)
	{
		HASHCTL		control = {.keysize = sizeof(Oid), .entrysize = sizeof(Oid)};

		warned = hash_create("mgrepl unlogged tables", 16, &control, HASH_ELEM | HASH_BLOBS);
	}
	(void) hash_search(warned, &relid, HASH_ENTER, &found);
	if (found)
		return;
	ereport(WARNING,
			(errmsg("changes to unlogged table \"%s\" are not replicated",
					RelationGetRelationName(rel)),
			 errdetail("Each node has its own rows in this table."),
			 errhint("To replicate it, run ALTER TABLE %s SET LOGGED on the node whose rows "
					 "you want to keep.",
					 quote_qualified_identifier(get_namespace_name(RelationGetNamespace(rel)),
												RelationGetRelationName(rel)))));
}

void
mgrepl_unlogged_after_finish(const QueryDesc *query)
{
	ListCell   *lc;

	foreach(lc, query->estate->es_opened_result_relations)
		note_write(lfirst_node(ResultRelInfo, lc)->ri_RelationDesc, MG_UNLOGGED_WRITTEN);
	foreach(lc, query->estate->es_tuple_routing_result_relations)
		note_write(lfirst_node(ResultRelInfo, lc)->ri_RelationDesc, MG_UNLOGGED_WRITTEN);
}

/* Unlike get_rel_persistence(), this accepts a table that was dropped concurrently. */
static bool
is_unlogged(Oid relid)
{
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(relid));
	bool		unlogged;

	if (!HeapTupleIsValid(tuple))
		return false;
	unlogged = ((Form_pg_class) GETSTRUCT(tuple))->relpersistence == RELPERSISTENCE_UNLOGGED;
	ReleaseSysCache(tuple);
	return unlogged;
}

static void
require_open(Oid relid, MgUnloggedUse use, bool warns)
{
	Relation	rel;

	if (!OidIsValid(relid) || !is_unlogged(relid))
		return;
	rel = try_relation_open(relid, AccessShareLock);
	if (rel == NULL)
		return;
	if (warns)
		note_write(rel, use);
	else
		mgrepl_unlogged_require_open(rel, use);
	relation_close(rel, AccessShareLock);
}

void
mgrepl_unlogged_before_plan(const PlannedStmt *plan)
{
	ListCell   *lc;

	foreach(lc, plan->rtable)
	{
		const RangeTblEntry *rte = lfirst_node(RangeTblEntry, lc);

		if (rte->rtekind == RTE_RELATION && rte->relkind == RELKIND_RELATION &&
			rte->relid >= FirstNormalObjectId)
			require_open(rte->relid, rte->rellockmode == AccessShareLock ?
						 MG_UNLOGGED_READ : MG_UNLOGGED_WRITE, false);
	}
}

void
mgrepl_unlogged_before_utility(const Node *parsetree)
{
	const CopyStmt *copy = IsA(parsetree, CopyStmt) ? (const CopyStmt *) parsetree : NULL;
	ListCell   *lc;

	if ((copy == NULL && !IsA(parsetree, TruncateStmt)) || !mgrepl_ddl_is_replicated_here())
		return;
	if (copy == NULL)
	{
		foreach(lc, ((const TruncateStmt *) parsetree)->relations)
			require_open(RangeVarGetRelid(lfirst_node(RangeVar, lc), NoLock, true),
						 MG_UNLOGGED_WRITE, false);
	}
	else if (copy->relation != NULL)
		require_open(RangeVarGetRelid(copy->relation, NoLock, true),
					 copy->is_from ? MG_UNLOGGED_WRITE : MG_UNLOGGED_READ, copy->is_from);
}

/* The locks show which tables and partitions the statement has written. */
static void
note_if_locked(Oid relid)
{
	Relation	rel;

	if (!OidIsValid(relid) || !CheckRelationOidLockedByMe(relid, RowExclusiveLock, true))
		return;
	rel = relation_open(relid, NoLock);
	note_write(rel, MG_UNLOGGED_WRITTEN);
	if (rel->rd_rel->relkind == RELKIND_PARTITIONED_TABLE)
	{
		PartitionDesc partitions = RelationGetPartitionDesc(rel, false);

		for (int i = 0; i < partitions->nparts; i++)
			note_if_locked(partitions->oids[i]);
	}
	relation_close(rel, NoLock);
}

void
mgrepl_unlogged_after_utility(Node *parsetree)
{
	Node	   *stmt = mgrepl_ddl_explained(parsetree);
	List	   *names = NIL;
	ListCell   *lc;

	if (IsA(stmt, CopyStmt) && ((CopyStmt *) stmt)->is_from)
		names = list_make1(((CopyStmt *) stmt)->relation);
	else if (IsA(stmt, CreateTableAsStmt) && !((CreateTableAsStmt *) stmt)->into->skipData)
		names = list_make1(((CreateTableAsStmt *) stmt)->into->rel);
	else if (IsA(stmt, TruncateStmt))
		names = ((TruncateStmt *) stmt)->relations;
	if (names == NIL || !mgrepl_ddl_is_replicated_here())
		return;
	foreach(lc, names)
		note_if_locked(RangeVarGetRelid(lfirst_node(RangeVar, lc), NoLock, true));
}
