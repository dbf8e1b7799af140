/*
 * pg/capture/install.c - the capture triggers of tables.
 *
 * The trigger depends on its table and on the extension's function as a
 * partition's trigger depends on the partition and on its parent's trigger:
 * it goes with either of them and cannot be dropped otherwise.  So a table's
 * owner cannot take its rows out of the cluster, and neither DROP TABLE nor
 * DROP EXTENSION needs CASCADE.  (An internal dependency would have turned the
 * one into the other.)
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "access/transam.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_trigger.h"
#include "commands/extension.h"
#include "commands/trigger.h"
#include "miscadmin.h"
#include "nodes/makefuncs.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/capture/install.h"
#include "pg/catalog/ddl_tree.h"
#include "pg/node/error.h"
#include "pg/util/catalog_write.h"
#include "pg/util/compat.h"
#include "pg/util/extension.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/write_counts.h"

#define CAPTURE_SCHEMA			"mgrepl"
#define CAPTURE_FUNCTION		"capture_row"

/* Whatever right the role has to the schema. */
static Oid
extension_function(void)
{
	return GetSysCacheOid3(PROCNAMEARGSNSP, Anum_pg_proc_oid, CStringGetDatum(CAPTURE_FUNCTION),
						   PointerGetDatum(buildoidvector(NULL, 0)), ObjectIdGetDatum(get_namespace_oid(CAPTURE_SCHEMA, true)));
}

Oid
mgrepl_capture_function(void)
{
	return mgrepl_database_number() != 0 ? MG_CAPTURE_STAND_IN : extension_function();
}

static bool
should_capture(Form_pg_class table)
{
	Oid			extension;

	if (table->relkind != RELKIND_RELATION ||
		table->relpersistence != RELPERSISTENCE_PERMANENT ||
		table->oid < FirstNormalObjectId ||
		IsSystemClass(table->oid, table))
		return false;

	extension = get_extension_oid("mgrepl", true);
	return !OidIsValid(extension) ||
		getExtensionOfObject(RelationRelationId, table->oid) != extension;
}

static Trigger *
find_capture_trigger(Relation rel, Oid function)
{
	TriggerDesc *triggers = rel->trigdesc;

	for (int i = 0; triggers != NULL && i < triggers->numtriggers; i++)
		if (triggers->triggers[i].tgfoid == function && triggers->triggers[i].tgisinternal)
			return &triggers->triggers[i];
	return NULL;
}

/* Nobody else makes internal triggers of such a name. */
bool
mgrepl_capture_is_trigger(const Trigger *trigger)
{
	return trigger->tgisinternal &&
		strncmp(trigger->tgname, MGREPL_CAPTURE_TRIGGER, strlen(MGREPL_CAPTURE_TRIGGER)) == 0;
}

Trigger *
mgrepl_capture_trigger_of(Relation rel)
{
	TriggerDesc *triggers = rel->trigdesc;

	for (int i = 0; triggers != NULL && i < triggers->numtriggers; i++)
		if (mgrepl_capture_is_trigger(&triggers->triggers[i]))
			return &triggers->triggers[i];
	return NULL;
}

bool
mgrepl_capture_is_installed(Relation rel)
{
	return mgrepl_capture_trigger_of(rel) != NULL;
}

static void
create_capture_trigger(Oid relid, Oid function)
{
	CreateTrigStmt *stmt = makeNode(CreateTrigStmt);
	ObjectAddress trigger;
	ObjectAddress referenced;

	stmt->trigname = pstrdup(MGREPL_CAPTURE_TRIGGER);
	stmt->funcname = list_make2(makeString(CAPTURE_SCHEMA), makeString(CAPTURE_FUNCTION));
	stmt->row = true;
	stmt->timing = TRIGGER_TYPE_AFTER;
	stmt->events = TRIGGER_TYPE_INSERT | TRIGGER_TYPE_UPDATE | TRIGGER_TYPE_DELETE;
	trigger = CreateTriggerFiringOn(stmt, NULL, relid, InvalidOid, InvalidOid, InvalidOid,
									function, InvalidOid, NULL, true, false, TRIGGER_FIRES_ALWAYS);

	CommandCounterIncrement();
	(void) deleteDependencyRecordsFor(TriggerRelationId, trigger.objectId, false);
	ObjectAddressSet(referenced, RelationRelationId, relid);
	recordDependencyOn(&trigger, &referenced, DEPENDENCY_PARTITION_PRI);
	ObjectAddressSet(referenced, ProcedureRelationId, function);
	recordDependencyOn(&trigger, &referenced, DEPENDENCY_PARTITION_SEC);
	CommandCounterIncrement();

	/* The statement that has created the table sends the rows that it has written. */
	mgrepl_write_counts_settle(relid);
}

/* To look takes no lock that stays or that a writer could meet: CREATE EXTENSION looks at all tables. */
static bool
is_complete(Oid relid, Oid function)
{
	Relation	rel = try_relation_open(relid, AccessShareLock);
	Trigger    *trigger;
	bool		complete;

	if (rel == NULL)
		return true;
	trigger = find_capture_trigger(rel, function);
	complete = trigger != NULL ? trigger->tgenabled == TRIGGER_FIRES_ALWAYS : !should_capture(rel->rd_rel);
	relation_close(rel, AccessShareLock);
	return complete;
}

static bool
install(Oid relid, Oid function)
{
	Relation	rel;
	Trigger    *trigger;
	bool		wanted;

	if (is_complete(relid, function) || (rel = try_relation_open(relid, ShareRowExclusiveLock)) == NULL)
		return false;
	trigger = find_capture_trigger(rel, function);
	wanted = should_capture(rel->rd_rel) && trigger == NULL;
	if (trigger != NULL && trigger->tgenabled != TRIGGER_FIRES_ALWAYS)
		MgEnableTrigger(rel, trigger->tgname, TRIGGER_FIRES_ALWAYS);
	relation_close(rel, NoLock);
	if (wanted)
		create_capture_trigger(relid, function);
	return true;
}

bool
mgrepl_capture_install(Oid relid)
{
	Oid			function = mgrepl_capture_function();

	return OidIsValid(function) && install(relid, function);
}

void
mgrepl_capture_keep_firing(Oid trigger)
{
	Relation	triggers = table_open(TriggerRelationId, RowExclusiveLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;
	Form_pg_trigger form;

	ScanKeyInit(&key, Anum_pg_trigger_oid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(trigger));
	scan = systable_beginscan(triggers, TriggerOidIndexId, true, SnapshotSelf, 1, &key);
	tuple = heap_copytuple(systable_getnext(scan));
	systable_endscan(scan);
	form = HeapTupleIsValid(tuple) ? (Form_pg_trigger) GETSTRUCT(tuple) : NULL;
	if (form != NULL && form->tgisinternal && form->tgenabled != TRIGGER_FIRES_ALWAYS && form->tgfoid == mgrepl_capture_function())
	{
		CommandCounterIncrement();
		form->tgenabled = TRIGGER_FIRES_ALWAYS;
		mgrepl_catalog_update(triggers, &tuple->t_self, tuple);

		/* No CommandCounterIncrement() is needed: ALTER TABLE calls it after each subcommand. */
		CacheInvalidateRelcacheByRelid(form->tgrelid);
	}
	table_close(triggers, RowExclusiveLock);
}

/*
 * Its last trigger is gone: PostgreSQL leaves the mark until VACUUM, but looks at it before it makes a view.
 * So it does with those of indexes and of heirs, which VACUUM may have cleared at the origin alone.
 */
static void
clear_marks(Oid relid)
{
	Relation	class = table_open(RelationRelationId, RowExclusiveLock);
	HeapTuple	tuple = SearchSysCacheCopy1(RELOID, ObjectIdGetDatum(relid));
	Relation	rel = table_open(relid, NoLock);

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for relation %u", relid);
	((Form_pg_class) GETSTRUCT(tuple))->relhastriggers = false;
	((Form_pg_class) GETSTRUCT(tuple))->relhasindex = RelationGetIndexList(rel) != NIL;
	((Form_pg_class) GETSTRUCT(tuple))->relhassubclass = find_inheritance_children(relid, NoLock) != NIL;
	table_close(rel, NoLock);
	mgrepl_catalog_update(class, &tuple->t_self, tuple);
	table_close(class, RowExclusiveLock);
}

static void
remove_capture_trigger(Oid relid, Oid function)
{
	Relation	rel = table_open(relid, AccessExclusiveLock);
	Trigger    *capture = find_capture_trigger(rel, function);
	Oid			trigger = capture != NULL ? capture->tgoid : InvalidOid;
	bool		last = capture != NULL && rel->trigdesc->numtriggers == 1;

	table_close(rel, NoLock);
	if (!OidIsValid(trigger))
		return;
	(void) deleteDependencyRecordsFor(TriggerRelationId, trigger, false);
	RemoveTriggerById(trigger);
	if (last)
		clear_marks(relid);
	CommandCounterIncrement();
}

void
mgrepl_capture_free_for_view(const RuleStmt *stmt)
{
	Oid			relid = stmt->event == CMD_SELECT ? RangeVarGetRelid(stmt->relation, NoLock, true) : InvalidOid;

	if (OidIsValid(relid) && get_rel_relkind(relid) == RELKIND_RELATION && MgIsOwner(relid, GetUserId()))
		remove_capture_trigger(relid, mgrepl_capture_function());
}

/* Every table that may need a trigger. */
static List *
candidate_tables(void)
{
	Relation	class;
	SysScanDesc scan;
	HeapTuple	tuple;
	List	   *tables = NIL;

	class = table_open(RelationRelationId, AccessShareLock);
	scan = systable_beginscan(class, InvalidOid, false, NULL, 0, NULL);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_class form = (Form_pg_class) GETSTRUCT(tuple);

		if (form->relkind == RELKIND_RELATION &&
			form->relpersistence == RELPERSISTENCE_PERMANENT &&
			form->oid >= FirstNormalObjectId)
			tables = lappend_oid(tables, form->oid);
	}
	systable_endscan(scan);
	table_close(class, AccessShareLock);
	return tables;
}

/* As committed, without a lock on the table.  Outside of a cluster a superuser can have switched it off. */
static bool
has_capture_trigger(Oid relid, Oid function, bool must_fire)
{
	Relation	triggers = table_open(TriggerRelationId, AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;
	bool		found = false;

	ScanKeyInit(&key, Anum_pg_trigger_tgrelid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(relid));
	scan = systable_beginscan(triggers, TriggerRelidNameIndexId, true, NULL, 1, &key);
	while (!found && HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_trigger form = (Form_pg_trigger) GETSTRUCT(tuple);

		found = form->tgfoid == function && form->tgisinternal && (!must_fire || form->tgenabled == TRIGGER_FIRES_ALWAYS);
	}
	systable_endscan(scan);
	table_close(triggers, AccessShareLock);
	return found;
}

/*
 * The catalogs say it, and no table is locked for it: one can be held by a prepared
 * transaction, which ends only when this node is in the cluster again.
 */
int
mgrepl_capture_missing(void)
{
	Oid			function = mgrepl_capture_function();
	List	   *tables = candidate_tables();
	ListCell   *cell;
	int			n = 0;

	foreach(cell, tables)
	{
		HeapTuple	tuple;

		CHECK_FOR_INTERRUPTS();
		tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(lfirst_oid(cell)));
		if (!HeapTupleIsValid(tuple))
			continue;			/* dropped meanwhile */
		if (should_capture((Form_pg_class) GETSTRUCT(tuple)) && !has_capture_trigger(lfirst_oid(cell), function, true))
			n++;
		ReleaseSysCache(tuple);
	}
	list_free(tables);
	return n;
}

static int
install_all(Oid function)
{
	Oid			former = function == MG_CAPTURE_STAND_IN ? extension_function() : InvalidOid;
	List	   *tables;
	ListCell   *cell;
	int			n = 0;

	if (!OidIsValid(function))
		return 0;
	tables = candidate_tables();
	foreach(cell, tables)
	{
		CHECK_FOR_INTERRUPTS();
		if (install(lfirst_oid(cell), function))
			n++;

		/* The extension was created before the database became a replicated one. */
		if (OidIsValid(former) && has_capture_trigger(lfirst_oid(cell), former, false))
			remove_capture_trigger(lfirst_oid(cell), former);
	}
	list_free(tables);
	return n;
}

int
mgrepl_capture_install_all(void)
{
	return install_all(mgrepl_capture_function());
}

/*
 * For mgreplctl upgrade, on a server that has not preloaded the library.  The argument is true in
 * a replicated database other than the main one.
 */
PG_FUNCTION_INFO_V1(mgrepl_capture_restore);

Datum
mgrepl_capture_restore(PG_FUNCTION_ARGS)
{
	if (PG_GETARG_BOOL(0) || OidIsValid(get_extension_oid(OWN_EXTENSION, true)))
		(void) install_all(PG_GETARG_BOOL(0) ? MG_CAPTURE_STAND_IN : extension_function());
	PG_RETURN_VOID();
}

/* ---- new tables ---- */

static void
install_on_new(RangeVar *rv)
{
	Oid			namespace = RangeVarGetCreationNamespace(rv);
	Oid			relid = get_relname_relid(rv->relname, namespace);

	if (OidIsValid(relid))
		(void) mgrepl_capture_install(relid);
}

static bool
makes_tables(Node *parsetree)
{
	switch (nodeTag(parsetree))
	{
		case T_CreateStmt:
		case T_CreateTableAsStmt:
		case T_CreateSchemaStmt:
		case T_CreateExtensionStmt:
		case T_AlterExtensionStmt:
		case T_AlterTableStmt:
			return true;
		default:
			return false;
	}
}

/* The tables of information_schema get no trigger, so rows that are routed to one would stay here. */
static void
refuse_builtin_partition(Oid relid)
{
	if (OidIsValid(relid) && relid < FirstNormalObjectId &&
		get_rel_relkind(relid) == RELKIND_RELATION && mgrepl_ddl_is_replicated_here())
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("built-in table \"%s\" cannot be a partition in a replicated database",
						get_rel_name(relid)),
				 errhint("Attach a copy of the table.")));
}

/* After any statement that may have made a table, on whichever node: from its first row it is captured. */
void
mgrepl_ddl_install_triggers(Node *parsetree)
{
	ListCell   *lc;

	parsetree = mgrepl_ddl_explained(parsetree);
	if (!makes_tables(parsetree) || (mgrepl_database_number() == 0 && !OidIsValid(get_extension_oid(OWN_EXTENSION, true))))
		return;
	CommandCounterIncrement();
	switch (nodeTag(parsetree))
	{
		case T_CreateStmt:
			install_on_new(((CreateStmt *) parsetree)->relation);
			break;
		case T_CreateTableAsStmt:
			install_on_new(((CreateTableAsStmt *) parsetree)->into->rel);
			break;
		case T_CreateSchemaStmt:
			if (((CreateSchemaStmt *) parsetree)->schemaElts != NIL)
				(void) mgrepl_capture_install_all();
			break;
		case T_CreateExtensionStmt:
		case T_AlterExtensionStmt:
			(void) mgrepl_capture_install_all();
			break;
		case T_AlterTableStmt:
			foreach(lc, ((AlterTableStmt *) parsetree)->cmds)
			{
				AlterTableCmd *cmd = lfirst_node(AlterTableCmd, lc);

				if (cmd->subtype == AT_AttachPartition)
				{
					Oid			relid = RangeVarGetRelid(castNode(PartitionCmd, cmd->def)->name, NoLock, true);

					refuse_builtin_partition(relid);
					if (OidIsValid(relid))
						(void) mgrepl_capture_install(relid);
				}
				else if (cmd->subtype == AT_SetLogged || cmd->subtype == AT_EnableTrigAll || cmd->subtype == AT_DisableTrigAll)
				{
					Oid			relid = RangeVarGetRelid(((AlterTableStmt *) parsetree)->relation, NoLock, true);

					if (OidIsValid(relid))
						(void) mgrepl_capture_install(relid);
				}
			}
			break;
		default:
			break;
	}
}
