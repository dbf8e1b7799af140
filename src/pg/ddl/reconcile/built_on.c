/*
 * pg/ddl/reconcile/built_on.c - an index that a statement builds on may be on its own node only.
 *
 * ADD CONSTRAINT ... USING INDEX, REPLICA IDENTITY USING INDEX and ATTACH PARTITION name an
 * index, and a foreign key finds a unique one over its columns.  If that was made with
 * mgrepl.replicate off, other nodes do not have it.  The statement makes it everybody's
 * business: so its definition travels before the statement.  A node where the statement then
 * fails makes the index, if it lacks it or has it invalid, and tries again (pg/ddl/reconcile/repair.c).
 *
 * A statement that only alters an index which is not unique builds on nothing, and a node where
 * it fails passes over it.  Its text does not tell that: ALTER TABLE can name an index.
 *
 * Event bodies (MESSAGE): u8 MG_MESSAGE_BUILT_ON, text definition; u8 MG_MESSAGE_ABOUT_INDEX.
 */
#include "postgres.h"

#include "access/relation.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_index.h"
#include "nodes/value.h"
#include "parser/parse_utilcmd.h"
#include "storage/lmgr.h"
#include "tcop/tcopprot.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/relcache.h"
#include "utils/ruleutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "core/buf.h"
#include "pg/catalog/ddl_text.h"
#include "pg/catalog/local_objects.h"
#include "pg/ddl/reconcile/built_on.h"
#include "pg/ddl/reconcile/own_index.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/util/xact_state.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/value.h"

/* ---- the origin ---- */

/* One that belongs to a constraint was made by a statement, and is everywhere. */
static void
capture_index(Oid index)
{
	static mg_buf body;
	char	   *definition;

	if (!OidIsValid(index) || get_rel_relkind(index) != RELKIND_INDEX || get_rel_relispartition(index) ||
		get_rel_persistence(index) != RELPERSISTENCE_PERMANENT || OidIsValid(get_index_constraint(index)))
		return;
	MG_RUN_WITH_SETTINGS(MG_RUN_UNDO_SETS);
	{
		mgrepl_value_set_neutral(MG_NEEDS_SETTINGS);
		definition = pg_get_indexdef_string(index);
	}
	MG_END_RUN();
	if (strlen(definition) > UINT16_MAX)
		return;
	mgrepl_local_forget_index(IndexGetRelation(index, false), get_rel_name(index));
	mg_buf_reset(&body);
	mg_buf_put_u8(&body, MG_MESSAGE_BUILT_ON);
	mg_buf_put_text(&body, definition);
	mgrepl_capture_message(&body);
}

static bool
covers(Form_pg_index index, List *columns)
{
	ListCell   *lc;

	if (!index->indisunique || !index->indisvalid || index->indnkeyatts != list_length(columns))
		return false;
	foreach(lc, columns)
	{
		AttrNumber	column = get_attnum(index->indrelid, strVal(lfirst(lc)));
		int			i = 0;

		while (i < index->indnkeyatts && index->indkey.values[i] != column)
			i++;
		if (i == index->indnkeyatts)
			return false;
	}
	return true;
}

/* Without columns it refers to the primary key. */
static void
capture_referenced(const Constraint *key)
{
	Oid			relid = key->pk_attrs != NIL ? RangeVarGetRelid(key->pktable, NoLock, true) : InvalidOid;
	Relation	rel = OidIsValid(relid) ? try_relation_open(relid, AccessShareLock) : NULL;
	List	   *indexes;
	ListCell   *lc;

	if (rel == NULL)
		return;
	indexes = RelationGetIndexList(rel);
	relation_close(rel, AccessShareLock);
	foreach(lc, indexes)
	{
		HeapTuple	tuple = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(lfirst_oid(lc)));
		bool		fits = HeapTupleIsValid(tuple) && covers((Form_pg_index) GETSTRUCT(tuple), key->pk_attrs);

		if (HeapTupleIsValid(tuple))
			ReleaseSysCache(tuple);
		if (fits)
			capture_index(lfirst_oid(lc));
	}
}

static void
capture_for(List *constraints, Oid table)
{
	ListCell   *lc;

	foreach(lc, constraints)
	{
		const Constraint *constraint = lfirst_node(Constraint, lc);

		if (constraint->contype == CONSTR_FOREIGN)
			capture_referenced(constraint);
		else if (constraint->indexname != NULL && OidIsValid(table))
			capture_index(get_relname_relid(constraint->indexname, get_rel_namespace(table)));
	}
}

static void
capture_for_command(const AlterTableCmd *cmd, Oid table, const AlterTableStmt *stmt)
{
	if (cmd->subtype == AT_AddConstraint)
		capture_for(list_make1(cmd->def), table);
	else if (cmd->subtype == AT_AddColumn)
		capture_for(castNode(ColumnDef, cmd->def)->constraints, table);
	else if (cmd->subtype == AT_ReplicaIdentity && castNode(ReplicaIdentityStmt, cmd->def)->identity_type == REPLICA_IDENTITY_INDEX)
		capture_index(get_relname_relid(castNode(ReplicaIdentityStmt, cmd->def)->name, get_rel_namespace(table)));
	else if (cmd->subtype == AT_ClusterOn && list_length(stmt->cmds) > 1)	/* alone, it is passed over (pg/ddl/reconcile/own_index.c) */
		capture_index(get_relname_relid(cmd->name, get_rel_namespace(table)));
	else if (cmd->subtype == AT_AttachPartition && stmt->objtype == OBJECT_INDEX)
		capture_index(RangeVarGetRelid(castNode(PartitionCmd, cmd->def)->name, NoLock, true));
}

static void
capture_about_index(RangeVar *altered)
{
	static mg_buf body;
	Oid			index = altered != NULL ? RangeVarGetRelid(altered, NoLock, true) : InvalidOid;
	HeapTuple	tuple = OidIsValid(index) ? SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(index)) : NULL;

	if (!HeapTupleIsValid(tuple) || ((Form_pg_index) GETSTRUCT(tuple))->indisunique || ((Form_pg_index) GETSTRUCT(tuple))->indisexclusion)
		return;
	mg_buf_reset(&body);
	mg_buf_put_u8(&body, MG_MESSAGE_ABOUT_INDEX);
	mgrepl_capture_message(&body);
}

void
mgrepl_ddl_capture_built_on(Node *parsetree)
{
	ListCell   *lc;

	if (!IsA(parsetree, AlterTableStmt) || linitial_node(AlterTableCmd, ((AlterTableStmt *) parsetree)->cmds)->subtype != AT_AttachPartition)
		capture_about_index(mgrepl_ddl_altered_name(parsetree));
	if (IsA(parsetree, AlterTableStmt))
	{
		AlterTableStmt *stmt = (AlterTableStmt *) parsetree;
		Oid			table = RangeVarGetRelid(stmt->relation, NoLock, true);

		foreach(lc, OidIsValid(table) ? stmt->cmds : NIL)
			capture_for_command(lfirst_node(AlterTableCmd, lc), table, stmt);
	}
	else if (IsA(parsetree, CreateStmt))
	{
		CreateStmt *stmt = (CreateStmt *) parsetree;

		capture_for(stmt->constraints, InvalidOid);
		foreach(lc, stmt->tableElts)
			if (IsA(lfirst(lc), ColumnDef))
				capture_for(lfirst_node(ColumnDef, lc)->constraints, InvalidOid);
			else if (IsA(lfirst(lc), Constraint))
				capture_for(list_make1(lfirst(lc)), InvalidOid);
	}
	else if (IsA(parsetree, CreateSchemaStmt))
		foreach(lc, ((CreateSchemaStmt *) parsetree)->schemaElts)
			mgrepl_ddl_capture_built_on(lfirst(lc));
}

/* ---- the applier ---- */

void
mgrepl_ddl_note_about_index(void)
{
	mgrepl_xact()->alters_index = true;
}

bool
mgrepl_ddl_is_about_index(void)
{
	return mgrepl_xact()->alters_index;
}

/* All nodes will have the index, so it is no longer local. */
static void
forget_local(const char *definition)
{
	IndexStmt  *stmt = castNode(IndexStmt, linitial_node(RawStmt, pg_parse_query(definition))->stmt);
	Oid			table = RangeVarGetRelid(stmt->relation, NoLock, true);

	if (OidIsValid(table))
		mgrepl_local_forget_index(table, stmt->idxname);
}

void
mgrepl_ddl_note_built_on(mg_reader *r)
{
	MemoryContext caller = MemoryContextSwitchTo(TopTransactionContext);
	char	   *definition = palloc(UINT16_MAX + 1);

	mg_read_text(r, definition, UINT16_MAX + 1);
	if (!mg_reader_done(r))
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("could not decode index definition")));
	mgrepl_xact()->index_definitions = lappend(mgrepl_xact()->index_definitions, pstrdup(definition));
	forget_local(definition);
	pfree(definition);
	MemoryContextSwitchTo(caller);
}

void
mgrepl_ddl_forget_built_on(void)
{
	mgrepl_xact()->index_definitions = NIL;
	mgrepl_xact()->alters_index = false;
}

/* Its expressions are read under the settings that they were written under.  Its functions are called under the statement's. */
static IndexStmt *
as_written(Oid table, IndexStmt *stmt, const char *definition)
{
	IndexStmt  *analyzed;

	LockRelationOid(table, ShareLock);
	MG_RUN_WITH_SETTINGS(MG_RUN_UNDO_SETS);
	{
		mgrepl_value_set_neutral(MG_NEEDS_SETTINGS);
		analyzed = transformIndexStmt(table, stmt, definition);
	}
	MG_END_RUN();
	return analyzed;
}

/* A constraint has not taken it, as the origin's has: CONCURRENTLY has failed here, or is still under way. */
static bool
is_missed_as_invalid(const ErrorData *error, Oid table, const IndexStmt *stmt, Oid index)
{
	return (error->sqlerrcode == ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE || error->sqlerrcode == ERRCODE_INVALID_FOREIGN_KEY) &&
		stmt->unique && get_rel_relkind(index) == RELKIND_INDEX && IndexGetRelation(index, false) == table && !get_index_isvalid(index);
}

/* True if one was not here, and is now. */
bool
mgrepl_ddl_make_built_on(MgFailure *failure)
{
	const ErrorData *error = failure->error;
	bool		made = false;
	ListCell   *lc;

	foreach(lc, mgrepl_xact()->index_definitions)
	{
		IndexStmt  *stmt = castNode(IndexStmt, linitial_node(RawStmt, pg_parse_query(lfirst(lc)))->stmt);
		Oid			table = RangeVarGetRelid(stmt->relation, NoLock, true);
		Oid			index = OidIsValid(table) ? get_relname_relid(stmt->idxname, get_rel_namespace(table)) : InvalidOid;

		if (!OidIsValid(table) || (OidIsValid(index) && !is_missed_as_invalid(error, table, stmt, index)))
			continue;
		stmt->tableSpace = NULL;	/* a matter of each server */
		ereport(LOG,
				(errmsg("mgrepl: creating index \"%s\" on this node because a replicated statement depends on it", stmt->idxname)));
		PushActiveSnapshot(GetTransactionSnapshot());
		if (OidIsValid(index))
			MgReindexIndex(index);
		else
			mgrepl_ddl_make_index(as_written(table, stmt, lfirst(lc)), lfirst(lc));
		PopActiveSnapshot();
		made = true;
	}
	return made;
}
