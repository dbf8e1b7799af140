/*
 * pg/ddl/prepare.c - what an applier does before and after a statement, by statement type.
 *
 * pg/ddl/run.c explains the rules that these functions implement.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_constraint.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_tablespace.h"
#include "commands/seclabel.h"
#include "commands/tablecmds.h"
#include "commands/tablespace.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "parser/parse_type.h"
#include "storage/lmgr.h"
#include "tcop/dest.h"
#include "tcop/tcopprot.h"
#include "tcop/utility.h"
#include "utils/acl.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/relcache.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/catalog/ddl_differ.h"
#include "pg/catalog/ddl_reach.h"
#include "pg/catalog/ddl_text.h"
#include "pg/ddl/concurrent/detach.h"
#include "pg/ddl/concurrent/steps.h"
#include "pg/ddl/plan/triggers.h"
#include "pg/ddl/prepare.h"
#include "pg/ddl/reconcile/before.h"
#include "pg/ddl/reconcile/kept_rows.h"
#include "pg/ddl/reconcile/own_index.h"
#include "pg/ddl/reconcile/repair.h"
#include "pg/ddl/roles.h"
#include "pg/util/catalog_write.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"

/* ---- tablespaces ---- */

const char *
mgrepl_ddl_usable_tablespace(const char *name)
{
	Oid			tablespace;

	if (name == NULL || name[0] == '\0')
		return name;
	tablespace = get_tablespace_oid(name, true);

	/* No table can be in pg_global: the origin had it as a default that it did not come to. */
	if (tablespace == MyDatabaseTableSpace || tablespace == GLOBALTABLESPACE_OID)
		return "";
	if (OidIsValid(tablespace) &&
		MgTablespaceAclCheck(tablespace, GetUserId(), ACL_CREATE) == ACLCHECK_OK)
		return name;
	ereport(LOG,
			(errmsg("mgrepl: tablespace \"%s\" of a replicated statement cannot be used "
					"on this node", name),
			 errdetail("The default tablespace of the database is used instead."),
			 errhint("To use the tablespace, create it and run ALTER ... SET TABLESPACE with "
					 "mgrepl.replicate set to off.")));
	return "";
}

/*
 * The database's own can be named, but not for what is partitioned: that says nothing then, and no
 * default may speak for it.
 */
static void
here(char **name, bool partitioned)
{
	if (*name == NULL)
		return;
	*name = pstrdup(mgrepl_ddl_usable_tablespace(*name));
	if ((*name)[0] != '\0')
		return;
	*name = partitioned ? NULL : get_tablespace_name(MyDatabaseTableSpace);
	if (partitioned)
		mgrepl_run_set("default_tablespace", "");
}

static bool
is_partitioned(RangeVar *table)
{
	Oid			relid = RangeVarGetRelid(table, NoLock, true);

	return OidIsValid(relid) && get_rel_relkind(relid) == RELKIND_PARTITIONED_TABLE;
}

static void
put_indexes(List *constraints, bool partitioned)
{
	ListCell   *lc;

	foreach(lc, constraints)
		here(&lfirst_node(Constraint, lc)->indexspace, partitioned);
}

/* ---- constraints ---- */

static void
take_as_valid(Constraint *constraint)
{
	if (constraint->contype != CONSTR_CHECK && constraint->contype != CONSTR_FOREIGN)
		return;

	/* NOT VALID stays so. */
	if (!constraint->skip_validation)
		constraint->initially_valid = true;
	constraint->skip_validation = true;
}

static void
take_all_as_valid(List *constraints)
{
	ListCell   *lc;

	foreach(lc, constraints)
		take_as_valid(lfirst_node(Constraint, lc));
}

List	   *mgrepl_ddl_taken = NIL;

static void
note_taken(Oid constraint)
{
	ObjectAddress *object = palloc(sizeof(ObjectAddress));

	ObjectAddressSet(*object, ConstraintRelationId, constraint);
	mgrepl_ddl_taken = lappend(mgrepl_ddl_taken, object);
}

/* Returns a copy of the table's CHECK constraint with this name if it is NOT ENFORCED, or NULL. */
static HeapTuple
unenforced_check(Oid relid, const char *name)
{
	Oid			constraint = get_relation_constraint_oid(relid, name, true);
	HeapTuple	tuple = SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(constraint));
	Form_pg_constraint form;

	if (!HeapTupleIsValid(tuple))
		return NULL;
	form = (Form_pg_constraint) GETSTRUCT(tuple);
	return form->contype == CONSTRAINT_CHECK && !MgIsEnforced(form) ? tuple : NULL;
}

/*
 * Marks a CHECK constraint enforced and valid before ALTER CONSTRAINT ... ENFORCED runs, so that
 * the command scans no rows.  The origin has checked them, and the expression could have another
 * result here.
 */
static void
take_as_enforced(Oid relid, const char *name)
{
	HeapTuple	named = unenforced_check(relid, name);
	Relation	catalog;
	ListCell   *lc;

	if (named == NULL)
		return;
	LockRelationOid(relid, AccessExclusiveLock);
	catalog = table_open(ConstraintRelationId, RowExclusiveLock);
	foreach(lc, ((Form_pg_constraint) GETSTRUCT(named))->connoinherit ? list_make1_oid(relid) :
			find_all_inheritors(relid, AccessExclusiveLock, NULL))
	{
		HeapTuple	tuple = unenforced_check(lfirst_oid(lc), name);
		Form_pg_constraint form;

		if (tuple == NULL)
			continue;
		form = (Form_pg_constraint) GETSTRUCT(tuple);
		MgSetEnforced(form);
		form->convalidated = true;
		mgrepl_catalog_update(catalog, &tuple->t_self, tuple);
		note_taken(form->oid);
		CacheInvalidateRelcacheByRelid(lfirst_oid(lc));
	}
	table_close(catalog, RowExclusiveLock);
	CommandCounterIncrement();
}

/* Marks constraints of this name valid: of a table, or (then relid is invalid) of a domain. */
static void
mark_valid(Oid relid, Oid domain, const char *name)
{
	Relation	catalog = table_open(ConstraintRelationId, RowExclusiveLock);
	ScanKeyData keys[3];
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&keys[0], Anum_pg_constraint_conrelid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(relid));
	ScanKeyInit(&keys[1], Anum_pg_constraint_contypid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(domain));
	ScanKeyInit(&keys[2], Anum_pg_constraint_conname, BTEqualStrategyNumber, F_NAMEEQ,
				CStringGetDatum(name));
	scan = systable_beginscan(catalog, ConstraintRelidTypidNameIndexId, true, NULL, 3, keys);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		HeapTuple	copy = heap_copytuple(tuple);

		((Form_pg_constraint) GETSTRUCT(copy))->convalidated = true;
		mgrepl_catalog_update(catalog, &copy->t_self, copy);
		if (!((Form_pg_constraint) GETSTRUCT(tuple))->convalidated)
			note_taken(((Form_pg_constraint) GETSTRUCT(tuple))->oid);
	}
	systable_endscan(scan);
	table_close(catalog, RowExclusiveLock);
	if (OidIsValid(relid))
		CacheInvalidateRelcacheByRelid(relid);
	CommandCounterIncrement();
}

/* A foreign key has constraints of its own for partitions, at both ends. */
static void
mark_parts_valid(Oid constraint)
{
	Relation	catalog = table_open(ConstraintRelationId, AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	ScanKeyInit(&key, Anum_pg_constraint_conparentid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(constraint));
	scan = systable_beginscan(catalog, ConstraintParentIndexId, true, NULL, 1, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_constraint form = (Form_pg_constraint) GETSTRUCT(tuple);

		mark_parts_valid(form->oid);
		mark_valid(form->conrelid, InvalidOid, NameStr(form->conname));
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
}

/* In a table that has it from another one: a NOT NULL constraint may have another name there. */
static char *
name_in(Oid heir, HeapTuple constraint)
{
	Form_pg_constraint form = (Form_pg_constraint) GETSTRUCT(constraint);

	if (form->contype == CONSTRAINT_CHECK || form->contype == CONSTRAINT_FOREIGN)
		return NameStr(form->conname);
	return get_constraint_name(
		MgNotNullConstraint(heir, get_attname(form->conrelid, MgNotNullColumn(constraint), false)));
}

/* ALTER TABLE ... VALIDATE CONSTRAINT */
static void
mark_table_constraint_valid(RangeVar *table, const char *name)
{
	Oid			relid = RangeVarGetRelid(table, ShareUpdateExclusiveLock, false);
	Oid			constraint = get_relation_constraint_oid(relid, name, false);
	HeapTuple	tuple = SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(constraint));
	Form_pg_constraint form;
	bool		inherited;
	ListCell   *lc;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for constraint \"%s\" of relation %u", name, relid);
	form = (Form_pg_constraint) GETSTRUCT(tuple);

	/* Children may have one of their own by the same name. */
	inherited = form->contype != CONSTRAINT_FOREIGN && !form->connoinherit;
	if (!inherited && MG_PARTS_ARE_VALIDATED)
		mark_parts_valid(form->oid);
	foreach(lc,
			inherited ? find_all_inheritors(relid, ShareUpdateExclusiveLock, NULL) :
			list_make1_oid(relid))
		mark_valid(lfirst_oid(lc), InvalidOid, name_in(lfirst_oid(lc), tuple));
}

static bool
sets_default(const AlterTableStmt *stmt, const char *column)
{
	ListCell   *lc;

	foreach(lc, stmt->cmds)
		if (lfirst_node(AlterTableCmd, lc)->subtype == AT_ColumnDefault &&
			strcmp(lfirst_node(AlterTableCmd, lc)->name, column) == 0)
			return true;
	return false;
}

/* By an earlier command of the statement: this one is with IF NOT EXISTS, and does nothing. */
static bool
is_added_before(const AlterTableStmt *stmt, const ColumnDef *column)
{
	ListCell   *lc;

	foreach(lc, stmt->cmds)
	{
		AlterTableCmd *cmd = lfirst_node(AlterTableCmd, lc);

		if (cmd->subtype == AT_AddColumn &&
			strcmp(castNode(ColumnDef, cmd->def)->colname, column->colname) == 0)
			return cmd->def != (Node *) column;
	}
	return false;
}

/* Of one table, by its number: the role needs no right to the schema of a partition. */
typedef struct Default
{
	Oid			relid;
	AlterTableCmd *cmd;
} Default;

static Default *
set_default(Oid relid, char *column, Node *expression)
{
	Default    *set = palloc(sizeof(Default));

	set->relid = relid;
	set->cmd = makeNode(AlterTableCmd);
	set->cmd->subtype = AT_ColumnDefault;
	set->cmd->name = column;
	set->cmd->def = copyObject(expression);
	set->cmd->behavior = DROP_RESTRICT;
	return set;
}

static Node *
raw_null(void)
{
	A_Const    *null = makeNode(A_Const);

	null->isnull = true;
	null->location = -1;
	return (Node *) null;
}

static Constraint *
default_null(void)
{
	Constraint *constraint = makeNode(Constraint);

	constraint->location = -1;
	constraint->contype = CONSTR_DEFAULT;
	constraint->raw_expr = raw_null();
	return constraint;
}

/*
 * ADD COLUMN calls a function of the default at once, if that says that it is not volatile,
 * also for a table without rows.  Where the rows come from the origin, their old value does,
 * too: so the default is set behind it, for each table that did not have such a column
 * before, unless another command of the statement sets one.
 */
static void
take_default_out(const char *sql, AlterTableStmt *stmt, Oid relid, ColumnDef *column,
				 DdlApplying *applying)
{
	Relation	rel;
	bool		differs;
	Node	   *expression = NULL;
	Oid			type;
	ListCell   *lc;

	if (get_attnum(relid, column->colname) != InvalidAttrNumber || is_added_before(stmt, column) ||
		!mgrepl_ddl_is_emptied(relid))
		return;
	rel = relation_open(relid, NoLock);
	differs = mgrepl_ddl_leads_to_rows(rel) && mgrepl_differ_new_column(sql, rel, stmt, column);
	relation_close(rel, NoLock);
	if (!differs)
		return;
	foreach(lc, column->constraints)
	{
		Constraint *constraint = lfirst_node(Constraint, lc);

		if (constraint->contype == CONSTR_GENERATED || constraint->contype == CONSTR_IDENTITY)
			return;
		if (constraint->contype != CONSTR_DEFAULT)
			continue;
		expression = constraint->raw_expr;
		column->constraints = foreach_delete_current(column->constraints, lc);
	}

	/* The default of a domain would be called in its place. */
	type = mgrepl_ddl_is_serial_type(column->typeName) ?
		InvalidOid : LookupTypeNameOid(NULL, column->typeName, true);
	if (OidIsValid(type) && get_typtype(type) == TYPTYPE_DOMAIN && get_typdefault(type) != NULL)
		column->constraints = lappend(column->constraints, default_null());
	else if (expression == NULL)
		return;
	foreach(lc,
			sets_default(stmt, column->colname) ? NIL : find_all_inheritors(relid, NoLock, NULL))
		if (get_attnum(lfirst_oid(lc), column->colname) == InvalidAttrNumber)
			applying->defaults = lappend(applying->defaults,
										 set_default(lfirst_oid(lc), column->colname, expression));
}

/*
 * There is no row to compute it for.  But it may name a column that an earlier part has dropped,
 * and what calls itself IMMUTABLE in it would be called all the same.
 */
static void
take_using_out(Oid relid, ColumnDef *column)
{
	ListCell   *lc;

	if (column->raw_default == NULL || !mgrepl_ddl_is_emptied(relid))
		return;

	/* PostgreSQL refuses to write such a table anew, so the origin's USING has computed nothing. */
	foreach(lc, find_all_inheritors(relid, NoLock, NULL))
	{
		Relation	rel = relation_open(lfirst_oid(lc), NoLock);
		bool		stays = RelationIsUsedAsCatalogTable(rel);

		relation_close(rel, NoLock);
		if (stays)
			return;
	}
	column->raw_default = raw_null();
}

static void
take_references_out(AlterTableStmt *stmt, Oid relid, DdlApplying *applying)
{
	if (applying->references == NIL && mgrepl_ddl_takes_references_out(stmt, relid))
		applying->references = mgrepl_ddl_take_references_out(stmt, relid);
}

/*
 * Does a command behind this one give the table a parent that has a valid constraint of this name?
 */
static bool
is_needed_valid(const AlterTableStmt *stmt, int place, const char *name)
{
	ListCell   *lc;

	for_each_from(lc, stmt->cmds, place + 1)
	{
		AlterTableCmd *cmd = lfirst_node(AlterTableCmd, lc);
		Oid			parent = cmd->subtype == AT_AddInherit ?
			RangeVarGetRelid((RangeVar *) cmd->def, NoLock, true) : InvalidOid;
		Oid			constraint = OidIsValid(parent) ?
			get_relation_constraint_oid(parent, name, true) : InvalidOid;
		HeapTuple	tuple = SearchSysCacheCopy1(CONSTROID, ObjectIdGetDatum(constraint));

		if (HeapTupleIsValid(tuple) && ((Form_pg_constraint) GETSTRUCT(tuple))->convalidated)
			return true;
	}
	return false;
}

/* False if nothing is left to be run. */
static bool
prepare_alter_table(AlterTableStmt *stmt, DdlApplying *applying)
{
	ListCell   *lc;
	Oid			relid = RangeVarGetRelid(stmt->relation, NoLock, stmt->missing_ok);

	if (!OidIsValid(relid))
		return true;
	if (mgrepl_ddl_detach_finalize(stmt))
		return false;
	mgrepl_ddl_spare_capture(stmt);
	mgrepl_kept_rows_prepare(stmt);
	applying->indexes = mgrepl_ddl_take_indexes_out(relid);
	foreach(lc, stmt->cmds)
	{
		AlterTableCmd *cmd = lfirst_node(AlterTableCmd, lc);

		switch (cmd->subtype)
		{
			case AT_AddConstraint:
				put_indexes(list_make1(cmd->def), is_partitioned(stmt->relation));
				take_as_valid(castNode(Constraint, cmd->def));
				break;
			case AT_AddColumn:
				put_indexes(castNode(ColumnDef, cmd->def)->constraints,
							is_partitioned(stmt->relation));
				take_all_as_valid(castNode(ColumnDef, cmd->def)->constraints);
				take_default_out(applying->sql, stmt, relid, castNode(ColumnDef, cmd->def),
								 applying);
				break;
			case AT_AlterColumnType:
				take_using_out(relid, castNode(ColumnDef, cmd->def));
				take_references_out(stmt, relid, applying);
				break;
			case AT_AlterConstraint:
				if (MgEnforcedName(cmd) != NULL)
					take_as_enforced(relid, MgEnforcedName(cmd));
				break;
			case AT_SetTableSpace:
				here(&cmd->name, false);
				break;
			case AT_ValidateConstraint:
				if (!is_needed_valid(stmt, foreach_current_index(lc), cmd->name))
				{
					applying->validated = lappend(applying->validated, cmd->name);
					stmt->cmds = foreach_delete_current(stmt->cmds, lc);
				}
				else if (OidIsValid(get_relation_constraint_oid(relid, cmd->name, true)))
				{
					/*
					 * The command stays, and looks at rows only if the statement makes the
					 * constraint anew.
					 */
					mark_table_constraint_valid(stmt->relation, cmd->name);
				}
				break;
			default:
				if (MgSetsExpression(cmd))
					take_references_out(stmt, relid, applying);
				break;
		}
	}
	return stmt->cmds != NIL;
}

bool
mgrepl_ddl_before_alter_domain(Node *parsetree, DdlApplying *applying)
{
	AlterDomainStmt *stmt = castNode(AlterDomainStmt, parsetree);

	switch (stmt->subtype)
	{
		case 'C':
			take_as_valid(castNode(Constraint, stmt->def));
			return true;
		case 'V':
			mark_valid(InvalidOid, typenameTypeId(NULL, makeTypeNameFromNameList(stmt->typeName)),
					   stmt->name);
			return false;
		default:
			return true;
	}
}

/* A domain's constraint says only here that it is valid, and has its name by now. */
void
mgrepl_ddl_after_alter_domain(Node *parsetree)
{
	AlterDomainStmt *alter = castNode(AlterDomainStmt, parsetree);
	Constraint *constraint;

	if (alter->subtype != 'C')
		return;
	constraint = castNode(Constraint, alter->def);
	if (constraint->contype == CONSTR_CHECK && constraint->initially_valid &&
		constraint->conname != NULL)
	{
		CommandCounterIncrement();
		mark_valid(InvalidOid, typenameTypeId(NULL, makeTypeNameFromNameList(alter->typeName)),
				   constraint->conname);
	}
}

static void
prepare_create_table(CreateStmt *stmt)
{
	bool		partitioned = stmt->partspec != NULL;
	ListCell   *lc;

	here(&stmt->tablespacename, partitioned);
	foreach(lc, stmt->tableElts)
	{
		if (IsA(lfirst(lc), Constraint))
			put_indexes(list_make1(lfirst(lc)), partitioned);
		else if (IsA(lfirst(lc), TableLikeClause))
			mgrepl_ddl_drop_uncopied(lfirst_node(TableLikeClause, lc));
		else if (IsA(lfirst(lc), ColumnDef))
		{
			put_indexes(lfirst_node(ColumnDef, lc)->constraints, partitioned);

			/* a query may have made the table */
			mgrepl_ddl_find_type(lfirst_node(ColumnDef, lc)->typeName);
			mgrepl_ddl_find_collation(lfirst_node(ColumnDef, lc));
		}
	}
}

static void
prepare_create_schema(CreateSchemaStmt *stmt)
{
	ListCell   *lc;

	foreach(lc, stmt->schemaElts)
	{
		if (IsA(lfirst(lc), CreateStmt))
			prepare_create_table(lfirst_node(CreateStmt, lc));
		else if (IsA(lfirst(lc), IndexStmt))
		{
			/* its table is not there yet, and may be partitioned */
			here(&lfirst_node(IndexStmt, lc)->tableSpace, true);
		}
	}
}

/* ---- security labels ---- */

/* The provider has agreed at the origin, and need not be loaded here. */
static void
set_label(SecLabelStmt *stmt)
{
	Relation	rel = NULL;
	ObjectAddress object = get_object_address(stmt->objtype, stmt->object, &rel,
											  ShareUpdateExclusiveLock, false);

	SetSecurityLabel(&object, stmt->provider, stmt->label);
	if (rel != NULL)
		relation_close(rel, NoLock);
}

/* ---- TRUNCATE ---- */

/*
 * As the server itself: the rights that it was done with may have been taken since, and no code of
 * users runs.  Rows of unlogged tables are this node's own.  They go only with those that they
 * refer to.
 */
static void
run_truncate(TruncateStmt *stmt)
{
	List	   *relids;
	ListCell   *lc;

	MG_RUN_AS(BOOTSTRAP_SUPERUSERID, MG_RUN_SAME_PATH);
	{
		foreach(lc, stmt->relations)
			(void) RangeVarGetRelid(lfirst_node(RangeVar, lc), AccessExclusiveLock, false);
		relids = mgrepl_ddl_truncated(stmt);
		foreach(lc, relids)
		{
			if (get_rel_persistence(lfirst_oid(lc)) == RELPERSISTENCE_PERMANENT ||
				get_rel_relkind(lfirst_oid(lc)) == RELKIND_PARTITIONED_TABLE)
				LockRelationOid(lfirst_oid(lc), AccessExclusiveLock);
			else
				relids = foreach_delete_current(relids, lc);
		}
		mgrepl_ddl_empty(relids, stmt->behavior, stmt->restart_seqs);
	}
	MG_END_RUN();
}

/* ---- the remaining "before" functions of the table ---- */

/* Runs the statement if it is a step of a CONCURRENTLY command.  Returns true if it was one. */
static bool
ran_as_step(Node *parsetree, const DdlApplying *applying)
{
	if (!mgrepl_ddl_takes_steps(parsetree))
		return false;
	mgrepl_ddl_run_step(parsetree, applying->sql);
	return true;
}

bool
mgrepl_ddl_before_create_table(Node *parsetree, DdlApplying *applying)
{
	prepare_create_table(castNode(CreateStmt, parsetree));
	return true;
}

bool
mgrepl_ddl_before_create_table_as(Node *parsetree, DdlApplying *applying)
{
	CreateTableAsStmt *stmt = castNode(CreateTableAsStmt, parsetree);

	here(&stmt->into->tableSpaceName, false);
	return true;
}

bool
mgrepl_ddl_before_create_schema(Node *parsetree, DdlApplying *applying)
{
	prepare_create_schema(castNode(CreateSchemaStmt, parsetree));
	return true;
}

bool
mgrepl_ddl_before_alter_table(Node *parsetree, DdlApplying *applying)
{
	return !ran_as_step(parsetree, applying) &&
		prepare_alter_table(castNode(AlterTableStmt, parsetree), applying);
}

bool
mgrepl_ddl_before_create_index(Node *parsetree, DdlApplying *applying)
{
	IndexStmt  *stmt = castNode(IndexStmt, parsetree);

	here(&stmt->tableSpace, is_partitioned(stmt->relation));
	return !ran_as_step(parsetree, applying);
}

bool
mgrepl_ddl_before_reindex(Node *parsetree, DdlApplying *applying)
{
	return !ran_as_step(parsetree, applying);
}

bool
mgrepl_ddl_before_truncate(Node *parsetree, DdlApplying *applying)
{
	run_truncate(castNode(TruncateStmt, parsetree));
	return false;
}

bool
mgrepl_ddl_before_drop(Node *parsetree, DdlApplying *applying)
{
	if (ran_as_step(parsetree, applying))
		return false;
	mgrepl_ddl_drop_indexes_first(parsetree);
	return true;
}

bool
mgrepl_ddl_before_drop_owned(Node *parsetree, DdlApplying *applying)
{
	mgrepl_ddl_drop_indexes_first(parsetree);
	return true;
}

bool
mgrepl_ddl_before_drop_role(Node *parsetree, DdlApplying *applying)
{
	mgrepl_ddl_require_no_prepared(castNode(DropRoleStmt, parsetree));
	return true;
}

bool
mgrepl_ddl_before_reassign_owned(Node *parsetree, DdlApplying *applying)
{
	mgrepl_ddl_reassign(castNode(ReassignOwnedStmt, parsetree));
	return false;
}

bool
mgrepl_ddl_before_comment(Node *parsetree, DdlApplying *applying)
{
	/*
	 * With this setting the origin lets any role comment on a large object.  No code of users runs
	 * here.
	 */
	mgrepl_run_set("lo_compat_privileges", "on");
	return true;
}

bool
mgrepl_ddl_before_security_label(Node *parsetree, DdlApplying *applying)
{
	set_label(castNode(SecLabelStmt, parsetree));
	return false;
}

/* ---- work that ALTER TABLE has deferred ---- */

/*
 * The role may alter the table that they refer to, and need not own the one that they belong to.
 * Which of several indexes each has, the origin says behind the statement
 * (pg/ddl/reconcile/references.c).
 */
static void
make_references(List *texts)
{
	ListCell   *lc;
	ListCell   *cmd;

	MG_RUN_AS(BOOTSTRAP_SUPERUSERID, MG_RUN_SAME_PATH);
	{
		foreach(lc, texts)
		{
			PlannedStmt *pstmt = makeNode(PlannedStmt);

			pstmt->commandType = CMD_UTILITY;
			pstmt->utilityStmt = linitial_node(RawStmt, pg_parse_query(lfirst(lc)))->stmt;
			foreach(cmd, IsA(pstmt->utilityStmt, AlterTableStmt) ?
					((AlterTableStmt *) pstmt->utilityStmt)->cmds : NIL)
				take_as_valid(castNode(Constraint, lfirst_node(AlterTableCmd, cmd)->def));
			CommandCounterIncrement();
			PushActiveSnapshot(GetTransactionSnapshot());
			ProcessUtility(pstmt, lfirst(lc), false, PROCESS_UTILITY_SUBCOMMAND, NULL, NULL,
						   None_Receiver, NULL);
			PopActiveSnapshot();
		}
	}
	MG_END_RUN();
}

void
mgrepl_ddl_run_deferred(Node *parsetree, const DdlApplying *applying)
{
	ListCell   *lc;

	mgrepl_kept_rows_finish();
	foreach(lc, applying->defaults)
	{
		const Default *set = lfirst(lc);

		CommandCounterIncrement();
		PushActiveSnapshot(GetTransactionSnapshot());
		AlterTableInternal(set->relid, list_make1(set->cmd), false);
		PopActiveSnapshot();
	}
	make_references(applying->references);
	mgrepl_ddl_put_indexes_back(applying->indexes);
	if (applying->validated != NIL)
		CommandCounterIncrement();
	foreach(lc, applying->validated)
		mark_table_constraint_valid(((AlterTableStmt *) parsetree)->relation, lfirst(lc));
}
