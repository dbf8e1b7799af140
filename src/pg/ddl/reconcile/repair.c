/*
 * pg/ddl/reconcile/repair.c - a statement of another node meets here what only this node
 * has, and that is taken out of its way.
 *
 * The origin has run it; what stands in the way on one node only is local by
 * nature:
 *
 *	 - temporary objects of a session that depend on what is changed or dropped:
 *	   the session is ended, as a standby's queries are: pg/ddl/reconcile/sessions.c
 *	 - functions that take or return a temporary type, and statistics of which only the name
 *	   or only the table is temporary: they are dropped, as they would be at the end of their sessions
 *	 - an index that was made on this node only: pg/ddl/reconcile/own_index.c; one that the statement
 *	   builds on, and that was made on the origin only, is made here: pg/ddl/reconcile/built_on.c
 *	 - deleted rows that a snapshot of this node keeps, and that an index cannot hold: pg/ddl/reconcile/old_rows.c
 *	 - rows of an unlogged table, which are this node's own and may be lost in any
 *	   crash: the table is emptied
 *	 - a role to be dropped that owns something in another database here, or that a
 *	   prepared transaction there has named: it stays under another name and without LOGIN
 *	 - a CHECK constraint in the words that a dump has made of it: a new heir or partition
 *	   gets its own in these words, too
 *	 - the position of an unlogged sequence, which each node has for itself, outside
 *	   of the bounds that the statement sets: it moves to the nearer bound
 *
 * Each is told in the server's log.
 */
#include "postgres.h"

#include "access/attmap.h"
#include "access/genam.h"
#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "access/twophase.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/heap.h"
#include "catalog/namespace.h"
#include "catalog/objectaddress.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_sequence.h"
#include "catalog/pg_shdepend.h"
#include "catalog/pg_statistic_ext.h"
#include "catalog/pg_subscription.h"
#include "catalog/pg_subscription_rel.h"
#include "catalog/pg_type.h"
#include "commands/defrem.h"
#include "commands/sequence.h"
#include "commands/tablecmds.h"
#include "commands/user.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_func.h"
#include "parser/parse_type.h"
#include "pgstat.h"
#include "replication/slot.h"
#include "rewrite/rewriteManip.h"
#include "storage/lmgr.h"
#include "storage/lock.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "storage/sinvaladt.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_local.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/ddl/plan/databases.h"
#include "pg/ddl/reconcile/built_on.h"
#include "pg/ddl/reconcile/repair.h"
#include "pg/ddl/reconcile/sessions.h"
#include "pg/ddl/reconcile/unlogged.h"
#include "pg/patch/error_texts.h"
#include "pg/util/catalog_write.h"
#include "pg/util/compat.h"

/* ---- temporary objects of other sessions (pg/ddl/reconcile/sessions.c) ---- */

/* By its name or by what it depends on one is in the way, and nobody can tell which. */
bool
mgrepl_ddl_drop_temporary_objects(MgFailure *failure)
{
	bool		dropped = mgrepl_ddl_drop_temporary(mgrepl_ddl_temporary_statistics(InvalidOid));

	return mgrepl_ddl_drop_temporary(mgrepl_ddl_temporary_functions()) || dropped;
}

void
mgrepl_ddl_drop_uncopied(const TableLikeClause *like)
{
	Oid			relid = (like->options & CREATE_TABLE_LIKE_STATISTICS) != 0 ? RangeVarGetRelid(like->relation, NoLock, true) : InvalidOid;

	if (OidIsValid(relid))
		(void) mgrepl_ddl_drop_temporary(mgrepl_ddl_temporary_statistics(relid));
}

/* As lists of schema and name. */
static List *
statistics_named(Node *stmt)
{
	switch (nodeTag(stmt))
	{
		case T_CreateStatsStmt:
			return ((CreateStatsStmt *) stmt)->defnames != NIL ? list_make1(((CreateStatsStmt *) stmt)->defnames) : NIL;
		case T_AlterStatsStmt:
			return list_make1(((AlterStatsStmt *) stmt)->defnames);
		case T_DropStmt:
			return ((DropStmt *) stmt)->removeType == OBJECT_STATISTIC_EXT ? ((DropStmt *) stmt)->objects : NIL;
		case T_CommentStmt:
			return ((CommentStmt *) stmt)->objtype == OBJECT_STATISTIC_EXT ? list_make1(((CommentStmt *) stmt)->object) : NIL;
		case T_RenameStmt:
			return ((RenameStmt *) stmt)->renameType == OBJECT_STATISTIC_EXT ? list_make1(((RenameStmt *) stmt)->object) : NIL;
		case T_AlterOwnerStmt:
			return ((AlterOwnerStmt *) stmt)->objectType == OBJECT_STATISTIC_EXT ? list_make1(((AlterOwnerStmt *) stmt)->object) : NIL;
		case T_AlterObjectSchemaStmt:
			return ((AlterObjectSchemaStmt *) stmt)->objectType == OBJECT_STATISTIC_EXT ? list_make1(((AlterObjectSchemaStmt *) stmt)->object) : NIL;
		default:
			return NIL;
	}
}

void
mgrepl_ddl_free_statistics_names(Node *stmt)
{
	ListCell   *lc;

	foreach(lc, statistics_named(stmt))
		mgrepl_ddl_free_statistics_name(strVal(llast(lfirst_node(List, lc))));
}

/* ---- unlogged tables ---- */

static List *
with_line(List *relids, RangeVar *rv)
{
	Oid			relid = RangeVarGetRelid(rv, AccessExclusiveLock, true);

	return OidIsValid(relid) ? list_concat_unique_oid(relids, find_all_inheritors(relid, AccessExclusiveLock, NULL)) : relids;
}

/* Whose rows it looks at: tables with a default partition and such that become one, and columns of a type among them. */
static List *
tables_looked_at(Node *stmt)
{
	List	   *relids = NIL;
	List	   *held;
	ListCell   *lc;

	if (IsA(stmt, IndexStmt))
		relids = with_line(relids, ((IndexStmt *) stmt)->relation);
	else if (IsA(stmt, RuleStmt) && ((RuleStmt *) stmt)->event == CMD_SELECT)
		relids = with_line(relids, ((RuleStmt *) stmt)->relation);	/* only an empty table becomes a view */
	else if (IsA(stmt, CreateStmt) || IsA(stmt, CreateForeignTableStmt))
		foreach(lc, ((CreateStmt *) stmt)->inhRelations)
			relids = with_line(relids, lfirst_node(RangeVar, lc));
	else if (IsA(stmt, AlterTableStmt) && ((AlterTableStmt *) stmt)->objtype != OBJECT_TYPE)
	{
		relids = with_line(relids, ((AlterTableStmt *) stmt)->relation);
		foreach(lc, ((AlterTableStmt *) stmt)->cmds)
			if (lfirst_node(AlterTableCmd, lc)->subtype == AT_AttachPartition)
				relids = with_line(relids, castNode(PartitionCmd, lfirst_node(AlterTableCmd, lc)->def)->name);
	}
	else if (IsA(stmt, AlterTableStmt) || IsA(stmt, AlterDomainStmt))
	{
		relids = mgrepl_ddl_reached(stmt, &held);
		foreach(lc, relids)
			LockRelationOid(lfirst_oid(lc), AccessExclusiveLock);
	}
	return relids;
}

static List *
with_named(List *relids, const char *schema, const char *table)
{
	Oid			relid = get_relname_relid(table, get_namespace_oid(schema, true));

	return OidIsValid(relid) ? list_append_unique_oid(relids, relid) : relids;
}

static bool
empty_unlogged(const ErrorData *error, Node *stmt)
{
	List	   *looked_at = tables_looked_at(stmt);

	/* A table that was made unlogged keeps its foreign keys. */
	if (error->sqlerrcode == ERRCODE_FOREIGN_KEY_VIOLATION)
		looked_at = list_concat_unique_oid(looked_at, heap_truncate_find_FKs(looked_at));

	/* The statement that has failed may be a part of this one, or of its script. */
	if (error->schema_name != NULL && error->table_name != NULL)
		looked_at = with_named(looked_at, error->schema_name, error->table_name);
	return mgrepl_ddl_empty_unlogged(looked_at);
}

/* The origin has not called the function for these rows, and it would say the same at each try. */
bool
mgrepl_ddl_empty_refused(MgFailure *failure)
{
	Node	   *stmt = failure->stmt;
	List	   *filled = NIL;
	ListCell   *lc;

	foreach(lc, tables_looked_at(stmt))
		if (mgrepl_ddl_has_own_rows(lfirst_oid(lc)))
			filled = lappend_oid(filled, lfirst_oid(lc));
	return mgrepl_ddl_empty_unlogged(filled);
}

/* ---- roles ---- */

static void
keep_role(const char *name, Oid role)
{
	char		kept[NAMEDATALEN];
	AlterRoleStmt *alter = makeNode(AlterRoleStmt);

	mgrepl_ddl_kept_name(kept, sizeof(kept), role, name);
	(void) RenameRole(name, kept);
	CommandCounterIncrement();
	alter->role = makeNode(RoleSpec);
	alter->role->roletype = ROLESPEC_CSTRING;
	alter->role->rolename = pstrdup(kept);
	alter->role->location = -1;
	alter->options = list_make1(makeDefElem("canlogin", (Node *) makeBoolean(false), -1));
	alter->action = +1;
	(void) AlterRole(NULL, alter);
	CommandCounterIncrement();
	ereport(LOG,
			(errmsg("mgrepl: role \"%s\" dropped by another node is retained as \"%s\"",
					name, kept),
			 errdetail("Objects that exist only on this node depend on the role. The role can no longer log in."),
			 errhint("Run DROP OWNED or REASSIGN OWNED in the affected databases, then DROP ROLE \"%s\" on this node.", kept)));
}

/*
 * Has a prepared transaction named it, in another database of the server?  That
 * one keeps its locks until somebody ends it, and replication does not wait.
 */
bool
mgrepl_ddl_role_is_prepared(Oid role)
{
	LOCKTAG		tag;
	int			n;
	VirtualTransactionId *holders;

	SET_LOCKTAG_OBJECT(tag, InvalidOid, AuthIdRelationId, role, 0);
	holders = GetLockConflicts(&tag, AccessExclusiveLock, &n);
	for (int i = 0; i < n; i++)
	{
		bool		more;

		if (TransactionIdIsValid(TwoPhaseGetXidByVirtualXID(holders[i], &more)))
			return true;
	}
	return false;
}

void
mgrepl_ddl_require_no_prepared(DropRoleStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->roles)
	{
		Oid			role = get_rolespec_oid(lfirst_node(RoleSpec, lc), true);

		if (OidIsValid(role) && mgrepl_ddl_role_is_prepared(role))
			ereport(ERROR,
					(errcode(ERRCODE_DEPENDENT_OBJECTS_STILL_EXIST),
					 errmsg("cannot drop a role that is in use by a prepared transaction in another database")));
	}
}

/* Takes out of the statement those that stay.  False if there is none such. */
static bool
keep_owners(DropRoleStmt *stmt)
{
	ListCell   *lc;
	bool		kept = false;

	foreach(lc, stmt->roles)
	{
		RoleSpec   *spec = lfirst_node(RoleSpec, lc);
		Oid			role = get_rolespec_oid(spec, true);
		char	   *detail;
		char	   *detail_log;

		if (!OidIsValid(role) ||
			(!checkSharedDependencies(AuthIdRelationId, role, &detail, &detail_log) && !mgrepl_ddl_role_is_prepared(role)))
			continue;
		keep_role(get_rolespec_name(spec), role);
		stmt->roles = foreach_delete_current(stmt->roles, lc);
		kept = true;
	}
	return kept;
}

/* ---- subscriptions ---- */

/*
 * PostgreSQL refuses to drop such a table, because the worker that copies it may have a slot on
 * the other server.  Nobody can wait here until somebody sees to that.
 */
void
mgrepl_ddl_forget_subscribed(Oid relid)
{
	Relation	catalog = table_open(SubscriptionRelRelationId, AccessShareLock);
	List	   *subscriptions = NIL;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;
	ListCell   *lc;

	ScanKeyInit(&key, Anum_pg_subscription_rel_srrelid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(relid));
	scan = systable_beginscan(catalog, InvalidOid, false, NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		if (((Form_pg_subscription_rel) GETSTRUCT(tuple))->srsubstate != SUBREL_STATE_READY)
			subscriptions = lappend_oid(subscriptions, ((Form_pg_subscription_rel) GETSTRUCT(tuple))->srsubid);
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	foreach(lc, subscriptions)
	{
		char		slot[NAMEDATALEN];

		ReplicationSlotNameForTablesync(lfirst_oid(lc), relid, slot, sizeof(slot));
		ereport(LOG,
				(errmsg("mgrepl: subscription \"%s\" no longer includes table \"%s\"",
						get_subscription_name(lfirst_oid(lc), false), get_rel_name(relid)),
				 errdetail("Another node dropped the table before its initial synchronization finished."),
				 errhint("If the publisher has a replication slot \"%s\", drop it there.", slot)));
		RemoveSubscriptionRel(lfirst_oid(lc), relid);
		CommandCounterIncrement();
	}
}

/* ---- constraints in other words ---- */

/* False: the heir has no such constraint, or has it in these words. */
static bool
reword_check(Relation heir, Relation parent, const ConstrCheck *check)
{
	Oid			constraint = get_relation_constraint_oid(RelationGetRelid(heir), check->ccname, true);
	HeapTuple	tuple = SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(constraint));
	int			column = Anum_pg_constraint_conbin;
	bool		isnull = false;
	bool		whole_row;
	Node	   *expression;
	Datum		stored;
	Relation	catalog;

	if (check->ccnoinherit || !HeapTupleIsValid(tuple) || ((Form_pg_constraint) GETSTRUCT(tuple))->contype != CONSTRAINT_CHECK)
		return false;
	expression = map_variable_attnos(stringToNode(check->ccbin), 1, 0, MgAttrMapByName(RelationGetDescr(heir), RelationGetDescr(parent)),
									 InvalidOid, &whole_row);
	if (whole_row || equal(expression, stringToNode(TextDatumGetCString(SysCacheGetAttr(CONSTROID, tuple, column, &isnull)))))
		return false;
	stored = CStringGetTextDatum(nodeToString(expression));
	catalog = table_open(ConstraintRelationId, RowExclusiveLock);
	mgrepl_catalog_update(catalog, &tuple->t_self, heap_modify_tuple_by_cols(tuple, RelationGetDescr(catalog), 1, &column, &stored, &isnull));
	table_close(catalog, RowExclusiveLock);
	CacheInvalidateRelcache(heir);
	ereport(LOG,
			(errmsg("mgrepl: replacing the expression of constraint \"%s\" on table \"%s\" with that of parent table \"%s\"",
					check->ccname, RelationGetRelationName(heir), RelationGetRelationName(parent)),
			 errdetail("The node that ran the statement found the two expressions equal.")));
	return true;
}

/* Another command of the statement may add a column. */
static bool
has_columns_of(Relation heir, Relation parent)
{
	for (int i = 0; i < parent->rd_att->natts; i++)
		if (!TupleDescAttr(parent->rd_att, i)->attisdropped &&
			get_attnum(RelationGetRelid(heir), NameStr(TupleDescAttr(parent->rd_att, i)->attname)) == InvalidAttrNumber)
			return false;
	return true;
}

static bool
reword_checks_of(RangeVar *heir_name, RangeVar *parent_name)
{
	Relation	parent = relation_openrv(parent_name, AccessShareLock);
	Relation	heir = relation_openrv(heir_name, AccessExclusiveLock);
	TupleConstr *checks = CreateTupleDescCopyConstr(RelationGetDescr(parent))->constr;
	bool		reworded = false;

	for (int i = 0; checks != NULL && i < checks->num_check && has_columns_of(heir, parent); i++)
		reworded |= reword_check(heir, parent, &checks->check[i]);
	relation_close(heir, NoLock);
	relation_close(parent, NoLock);
	CommandCounterIncrement();
	return reworded;
}

/*
 * PostgreSQL does not read its own text of an expression back into the same tree, as for IN over varchar.
 * So a node that has joined by a dump can find two constraints different that the origin has found equal.
 * dump_expressions.c prevents the known cases.  This is for the others, and for nodes that an earlier build has loaded.
 */
bool
mgrepl_ddl_reword_checks(MgFailure *failure)
{
	const ErrorData *error = failure->error;
	Node	   *stmt = failure->stmt;
	AlterTableStmt *alter = (AlterTableStmt *) stmt;
	bool		reworded = false;
	ListCell   *lc;

	if (!IsA(stmt, AlterTableStmt) || !mgrepl_error_is_check_mismatch(error))
		return false;
	foreach(lc, alter->cmds)
	{
		AlterTableCmd *cmd = lfirst_node(AlterTableCmd, lc);

		if (cmd->subtype == AT_AddInherit)
			reworded |= reword_checks_of(alter->relation, castNode(RangeVar, cmd->def));
		else if (cmd->subtype == AT_AttachPartition)
			reworded |= reword_checks_of(castNode(PartitionCmd, cmd->def)->name, alter->relation);
	}
	return reworded;
}

/* ---- sequences ---- */

typedef struct Bounds
{
	int64		min;
	int64		max;
	bool		ascending;
} Bounds;

/* Those that the sequence will have.  False: the statement sets a position itself, or there is no such sequence. */
static bool
bounds_to_be(Oid sequence, List *options, Bounds *to)
{
	HeapTuple	tuple = SearchSysCache1(SEQRELID, ObjectIdGetDatum(sequence));
	Form_pg_sequence form;
	Oid			type;
	int64		type_min;
	int64		type_max;
	DefElem    *min = NULL;
	DefElem    *max = NULL;
	ListCell   *lc;

	if (!HeapTupleIsValid(tuple))
		return false;
	form = (Form_pg_sequence) GETSTRUCT(tuple);
	type = form->seqtypid;
	to->min = form->seqmin;
	to->max = form->seqmax;
	to->ascending = form->seqincrement > 0;
	ReleaseSysCache(tuple);

	foreach(lc, options)
	{
		DefElem    *option = lfirst_node(DefElem, lc);

		if (strcmp(option->defname, "restart") == 0)
			return false;
		if (strcmp(option->defname, "as") == 0)
			type = typenameTypeId(NULL, defGetTypeName(option));
		else if (strcmp(option->defname, "increment") == 0)
			to->ascending = defGetInt64(option) > 0;
		else if (strcmp(option->defname, "minvalue") == 0)
			min = option;
		else if (strcmp(option->defname, "maxvalue") == 0)
			max = option;
	}
	type_min = type == INT2OID ? PG_INT16_MIN : type == INT4OID ? PG_INT32_MIN : PG_INT64_MIN;
	type_max = type == INT2OID ? PG_INT16_MAX : type == INT4OID ? PG_INT32_MAX : PG_INT64_MAX;
	if (min != NULL)
		to->min = min->arg != NULL ? defGetInt64(min) : to->ascending ? 1 : type_min;
	if (max != NULL)
		to->max = max->arg != NULL ? defGetInt64(max) : to->ascending ? type_max : -1;
	to->min = Max(to->min, type_min);
	to->max = Min(to->max, type_max);
	return true;
}

/* Where numbers run out, none is drawn twice: the bound counts as drawn. */
static bool
move_into_bounds(Oid sequence, List *options)
{
	Bounds		to;
	Relation	rel;
	Snapshot	snapshot;
	TableScanDesc scan;
	HeapTuple	tuple;
	int64		last;

	if (!OidIsValid(sequence) || get_rel_relkind(sequence) != RELKIND_SEQUENCE || !bounds_to_be(sequence, options, &to))
		return false;
	rel = relation_open(sequence, ShareRowExclusiveLock);
	snapshot = RegisterSnapshot(GetLatestSnapshot());
	scan = heap_beginscan(rel, snapshot, 0, NULL, NULL, SO_TYPE_SEQSCAN);
	tuple = heap_getnext(scan, ForwardScanDirection);
	last = HeapTupleIsValid(tuple) ? ((Form_pg_sequence_data) GETSTRUCT(tuple))->last_value : to.min;
	heap_endscan(scan);
	UnregisterSnapshot(snapshot);
	relation_close(rel, NoLock);
	if (last >= to.min && last <= to.max)
		return false;
	(void) DirectFunctionCall3(setval3_oid, ObjectIdGetDatum(sequence), Int64GetDatum(last < to.min ? to.min : to.max),
							   BoolGetDatum(last < to.min ? !to.ascending : to.ascending));
	CommandCounterIncrement();
	ereport(LOG,
			(errmsg("mgrepl: moving sequence \"%s.%s\" to the bound set by a replicated statement because it is out of range on this node",
					get_namespace_name(get_rel_namespace(sequence)), get_rel_name(sequence))));
	return true;
}

/* What a command of ALTER TABLE says to the sequence of an identity column, as options of ALTER SEQUENCE. */
static List *
identity_options(const AlterTableCmd *cmd)
{
	if (cmd->subtype == AT_AlterColumnType)
		return list_make1(makeDefElem("as", (Node *) castNode(ColumnDef, cmd->def)->typeName, -1));
	return cmd->subtype == AT_SetIdentity ? (List *) cmd->def : NIL;
}

static bool
move_identities(Oid relid, const AlterTableCmd *cmd)
{
	List	   *options = identity_options(cmd);
	bool		moved = false;
	ListCell   *lc;

	/* A new type reaches heirs, which can have an identity of their own. */
	foreach(lc, cmd->subtype == AT_AlterColumnType ? find_all_inheritors(relid, NoLock, NULL) : options != NIL ? list_make1_oid(relid) : NIL)
	{
		AttrNumber	column = get_attnum(lfirst_oid(lc), cmd->name);

		if (column != InvalidAttrNumber)
			moved |= move_into_bounds(MgIdentitySequence(lfirst_oid(lc), column, true), options);
	}
	return moved;
}

bool
mgrepl_ddl_move_sequences(MgFailure *failure)
{
	Node	   *stmt = failure->stmt;
	bool		moved = false;
	Oid			relid;
	ListCell   *lc;

	if (IsA(stmt, AlterSeqStmt))
		return move_into_bounds(RangeVarGetRelid(((AlterSeqStmt *) stmt)->sequence, NoLock, true), ((AlterSeqStmt *) stmt)->options);
	if (!IsA(stmt, AlterTableStmt))
		return false;
	relid = RangeVarGetRelid(((AlterTableStmt *) stmt)->relation, NoLock, true);
	foreach(lc, OidIsValid(relid) ? ((AlterTableStmt *) stmt)->cmds : NIL)
		moved |= move_identities(relid, lfirst_node(AlterTableCmd, lc));
	return moved;
}

/* ---- last resorts ---- */

/* The indexes were not the obstacle, and would not come back exactly as they were. */
static void
keep_indexes(void)
{
	mgrepl_remedy_state.indexes = MG_WITH_ALL_INDEXES;
}

bool
mgrepl_ddl_keep_roles(MgFailure *failure)
{
	DropRoleStmt *stmt = (DropRoleStmt *) failure->stmt;

	if (!IsA(stmt, DropRoleStmt) || !keep_owners(stmt))
		return false;
	keep_indexes();
	if (stmt->roles == NIL)
		failure->stmt = NULL;
	return true;
}

bool
mgrepl_ddl_empty_examined(MgFailure *failure)
{
	if (IsA(failure->stmt, DropRoleStmt) || !empty_unlogged(failure->error, failure->stmt))
		return false;
	keep_indexes();
	return true;
}

bool
mgrepl_ddl_skip_index_statement(MgFailure *failure)
{
	if (!mgrepl_ddl_is_about_index())
		return false;
	ereport(LOG,
			(errmsg("mgrepl: skipping replicated statement that alters an index that is missing or different on this node")));
	failure->stmt = NULL;
	return true;
}
