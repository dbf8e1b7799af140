/*
 * pg/ddl/local_changes.c - see local_changes.h.  Also the SQL functions that read the record.
 *
 * The object access hook reports a new object before it is visible, and DROP INDEX CONCURRENTLY
 * must not write before it begins.  So a local statement collects notes, which become entries at
 * its end, or before it commits if it takes several transactions.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/pg_amop.h"
#include "catalog/pg_amproc.h"
#include "catalog/pg_attrdef.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_extension.h"
#include "catalog/pg_foreign_table.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_namespace.h"
#include "catalog/pg_proc.h"
#include "commands/extension.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/tuplestore.h"

#include "pg/catalog/local_objects.h"
#include "pg/ddl/local_changes.h"
#include "pg/ddl/reconcile/pending.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/storage/history.h"
#include "pg/util/compat.h"

PG_FUNCTION_INFO_V1(mgrepl_local_rows);
PG_FUNCTION_INFO_V1(mgrepl_restore_local);
PG_FUNCTION_INFO_V1(mgrepl_forget_local_changes);

typedef struct Recording
{
	bool		rolling;
	bool		is_drop;		/* a DROP statement */
	List	   *notes;			/* of MgLocalEntry, in the transaction's memory */
} Recording;

/* Of the innermost local statement, or NULL */
static Recording *recording = NULL;

/* ---- describing objects ---- */

static bool
is_index(const ObjectAddress *object)
{
	return object->classId == RelationRelationId &&
		OidIsValid(IndexGetRelation(object->objectId, true));
}

/* Finds the table that owns the object.  False if it is an internal part of another object. */
static bool
find_table(const ObjectAddress *object, Oid *relid)
{
	Relation	depend = table_open(DependRelationId, AccessShareLock);
	bool		is_part = false;
	ScanKeyData keys[2];
	SysScanDesc scan;
	HeapTuple	tuple;

	*relid = InvalidOid;
	ScanKeyInit(&keys[0], Anum_pg_depend_classid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(object->classId));
	ScanKeyInit(&keys[1], Anum_pg_depend_objid, BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(object->objectId));
	scan = systable_beginscan(depend, DependDependerIndexId, true, NULL, 2, keys);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_depend form = (Form_pg_depend) GETSTRUCT(tuple);

		/* The columns of a partition key depend on their own table. */
		is_part |= form->deptype == DEPENDENCY_PARTITION_PRI ||
			(form->deptype == DEPENDENCY_INTERNAL && form->objsubid == 0 && !is_index(object));
		if (form->deptype == DEPENDENCY_AUTO && form->refclassid == RelationRelationId)
			*relid = form->refobjid;
	}
	systable_endscan(scan);
	table_close(depend, AccessShareLock);
	if (object->classId == RelationRelationId)
		*relid = is_index(object) ? IndexGetRelation(object->objectId, false) : object->objectId;
	return !is_part;
}

static bool
is_temporary_or_toast(Oid schema)
{
	return OidIsValid(schema) && (isAnyTempNamespace(schema) || IsToastNamespace(schema));
}

static void
look_up_name(void *arg)
{
	MgLocalEntry *entry = arg;

	entry->name = getObjectIdentity(&entry->object, true);
}

/*
 * An object that is being dropped gets no name, and so no entry, if another dropped object stands
 * for it: its extension, the cause of its removal from an operator family, or an object that its
 * name refers to.  The latter is already gone if dependencies form a cycle, as between a type and
 * its functions, and the lookup then fails.
 */
static void
name_dropped(MgLocalEntry *entry)
{
	const ObjectAddress *object = &entry->object;
	ErrorData  *error;

	if (object->objectSubId == 0 &&
		OidIsValid(getExtensionOfObject(object->classId, object->objectId)))
		return;
	if (recording->is_drop && (object->classId == AccessMethodOperatorRelationId ||
							   object->classId == AccessMethodProcedureRelationId))
		return;
	error = mgrepl_try_to_look(look_up_name, entry);
	if (error != NULL && error->sqlerrcode != ERRCODE_INTERNAL_ERROR)
		mgrepl_rethrow(error);
}

/* Completes an entry whose object is visible.  False if the object is not to be recorded. */
static bool
describe(MgLocalEntry *entry)
{
	ObjectAddress *object = &entry->object;

	if (entry->change == MG_LOCAL_DROPPED)
		name_dropped(entry);
	else if ((entry->name = getObjectIdentity(object, true)) == NULL)
		return false;
	if (!find_table(object, &entry->relid) ||
		is_temporary_or_toast(get_rel_namespace(entry->relid)) ||
		is_temporary_or_toast(object->classId == NamespaceRelationId ?
							  object->objectId : get_object_namespace(object)))
		return false;
	entry->type = getObjectTypeDescription(object, false);
	if (is_index(object))
	{
		entry->type = "index";
		entry->name = get_rel_name(object->objectId);
		object->objectId = InvalidOid;
	}
	return true;
}

static bool
is_table_itself(const MgLocalEntry *entry)
{
	return entry->object.classId == RelationRelationId && entry->object.objectId == entry->relid &&
		entry->object.objectSubId == 0;
}

static bool
is_same_name(const MgLocalEntry *a, const MgLocalEntry *b)
{
	return strcmp(a->type, b->type) == 0 && strcmp(a->name, b->name) == 0;
}

static bool
is_same_object(const MgLocalEntry *entry, const MgLocalEntry *other)
{
	if (entry->change == MG_LOCAL_WRITTEN || entry->change == MG_LOCAL_DROPPED)
		return false;
	if (mgrepl_local_entry_is_index(other))
		return is_same_name(entry, other);
	return entry->object.classId == other->object.classId &&
		entry->object.objectId == other->object.objectId &&
		entry->object.objectSubId == other->object.objectSubId;
}

/* ---- from notes to entries ---- */

static List *
related_entries(const MgLocalEntry *note)
{
	return OidIsValid(note->relid) ? mgrepl_local_entries_of_table(note->relid) :
		mgrepl_local_entries_of_object(note->object.objectId);
}

static void
record_drop(MgLocalEntry *note)
{
	bool		was_local = false;
	ListCell   *lc;

	foreach(lc, related_entries(note))
	{
		const MgLocalEntry *entry = lfirst(lc);
		bool		same = is_same_object(entry, note);

		was_local |= entry->change == MG_LOCAL_CREATED && (same || is_table_itself(entry));
		if (same || is_table_itself(note))
			mgrepl_local_remove(entry);
	}
	if (is_table_itself(note))
		note->relid = InvalidOid;
	ObjectAddressSet(note->object, note->object.classId, InvalidOid);
	if (!was_local && note->name != NULL)
		mgrepl_local_add(note);
}

static void
record_change(MgLocalEntry *note)
{
	bool		has_own_table = OidIsValid(note->relid) && !is_table_itself(note);
	ListCell   *lc;

	foreach(lc, related_entries(note))
	{
		const MgLocalEntry *entry = lfirst(lc);

		if (entry->change == MG_LOCAL_CREATED && is_table_itself(entry))
			return;
		if (is_same_object(entry, note) &&
			(entry->change == MG_LOCAL_CREATED || entry->rolling == note->rolling))
			return;
	}

	/* An object that was dropped and created again exists on the other nodes, too. */
	foreach(lc, has_own_table ? related_entries(note) : mgrepl_local_entries_of_object(InvalidOid))
	{
		const MgLocalEntry *entry = lfirst(lc);

		if (entry->change != MG_LOCAL_DROPPED || !is_same_name(entry, note) ||
			(!has_own_table && OidIsValid(entry->relid)))
			continue;

		/* A rolling upgrade must not hide that a column or a unique index is missing here. */
		if (mgrepl_local_entry_is_pending(note))
			continue;
		mgrepl_local_remove(entry);
		note->change = MG_LOCAL_ALTERED;
		note->rolling &= entry->rolling;
	}
	mgrepl_local_add(note);
}

static void
record_notes(Recording *from)
{
	List	   *notes = from->notes;
	ListCell   *lc;

	from->notes = NIL;
	if (notes == NIL)
		return;
	CommandCounterIncrement();
	foreach(lc, notes)
	{
		MgLocalEntry *note = lfirst(lc);

		if ((note->change != MG_LOCAL_DROPPED && !describe(note)) || !mgrepl_local_can_record())
			continue;
		if (note->change == MG_LOCAL_DROPPED)
			record_drop(note);
		else
			record_change(note);
	}
	CommandCounterIncrement();
}

static void
before_commit(XactEvent event, void *arg)
{
	if (event == XACT_EVENT_PRE_COMMIT)
		record_notes(arg);
}

static void
take_note(MgLocalChange change, Oid class, Oid object, int subid)
{
	MemoryContext caller;
	MgLocalEntry *note;

	/* For these catalogs the hook reports the OID of a relation. */
	if (change != MG_LOCAL_DROPPED &&
		(class == AttrDefaultRelationId || class == InheritsRelationId ||
		 class == IndexRelationId || class == ForeignTableRelationId))
	{
		class = RelationRelationId;
		change = MG_LOCAL_ALTERED;
	}
	if (IsSharedRelation(class) || !is_objectclass_supported(class) ||
		(creating_extension && class != ExtensionRelationId) ||
		(recording->rolling && class != RelationRelationId))
		return;

	/* CREATE OR REPLACE: the hook sees the old version. */
	if (change == MG_LOCAL_CREATED && class == ProcedureRelationId &&
		SearchSysCacheExists1(PROCOID, ObjectIdGetDatum(object)))
		change = MG_LOCAL_ALTERED;

	caller = MemoryContextSwitchTo(TopTransactionContext);
	note = palloc0(sizeof(MgLocalEntry));
	ObjectAddressSubSet(note->object, class, object, subid);
	note->change = change;
	note->rolling = recording->rolling;
	note->since = GetCurrentTimestamp();
	if (change != MG_LOCAL_DROPPED || describe(note))
		recording->notes = lappend(recording->notes, note);
	MemoryContextSwitchTo(caller);
}

static void
note_named(ObjectType type, Node *name)
{
	Relation	rel = NULL;
	ObjectAddress object;

	if (IsA(name, RangeVar))
		ObjectAddressSet(object, RelationRelationId,
						 RangeVarGetRelid((RangeVar *) name, NoLock, true));
	else
		object = get_object_address(type, name, &rel, AccessShareLock, true);
	if (rel != NULL)
		relation_close(rel, NoLock);
	if (OidIsValid(object.objectId))
		take_note(MG_LOCAL_ALTERED, object.classId, object.objectId, object.objectSubId);
}

/* The hook does not report these statements. */
static void
note_unreported(Node *parsetree)
{
	const GrantStmt *grant = (GrantStmt *) parsetree;
	ListCell   *lc;

	if (IsA(parsetree, CommentStmt))
		note_named(((CommentStmt *) parsetree)->objtype, ((CommentStmt *) parsetree)->object);
	else if (IsA(parsetree, GrantStmt) && grant->targtype == ACL_TARGET_OBJECT)
		foreach(lc, grant->objects)
			if (IsA(lfirst(lc), RangeVar) || IsA(lfirst(lc), ObjectWithArgs) ||
				grant->objtype == OBJECT_SCHEMA)
				note_named(grant->objtype, lfirst(lc));
}

/* Privileges on tablespaces are always local, and are not compared. */
static bool
changes_privileges(Node *parsetree)
{
	if (IsA(parsetree, GrantStmt))
		return ((GrantStmt *) parsetree)->objtype != OBJECT_TABLESPACE;
	return IsA(parsetree, GrantRoleStmt) || IsA(parsetree, AlterDefaultPrivilegesStmt) ||
		IsA(parsetree, DropOwnedStmt);
}

void
mgrepl_local_call(const DdlCall *call, bool rolling)
{
	Node	   *parsetree = call->pstmt->utilityStmt;
	Recording  *outer = recording;
	Recording	this = {.rolling = rolling,.is_drop = IsA(parsetree, DropStmt)};

	if (GetCommandLogLevel(parsetree) != LOGSTMT_DDL || IsA(parsetree, ClusterStmt) ||
		!mgrepl_local_is_session())
	{
		mgrepl_ddl_call_with_triggers(call);
		return;
	}
	RegisterXactCallback(before_commit, &this);
	recording = &this;
	PG_TRY();
	{
		mgrepl_ddl_call_with_triggers(call);
		note_unreported(parsetree);
		record_notes(&this);
		if (changes_privileges(parsetree))
			mgrepl_history_note(MG_HISTORY_SHARED);
		if (IsA(parsetree, RefreshMatViewStmt))
			mgrepl_local_note_rows(RangeVarGetRelid(((RefreshMatViewStmt *) parsetree)->relation,
													NoLock, false));
	}
	PG_FINALLY();
	{
		recording = outer;
		UnregisterXactCallback(before_commit, &this);
	}
	PG_END_TRY();
}

/* ---- entries follow their objects ---- */

static void
forget_dropped(const ObjectAddress *object)
{
	bool		whole = object->classId == RelationRelationId && object->objectSubId == 0;
	ListCell   *lc;

	if (is_index(object))
	{
		mgrepl_local_forget_index(IndexGetRelation(object->objectId, false),
								  get_rel_name(object->objectId));
		return;
	}
	foreach(lc, whole ? mgrepl_local_entries_of_table(object->objectId) :
			mgrepl_local_entries_of_object(object->objectId))
	{
		const MgLocalEntry *entry = lfirst(lc);

		if (whole || (entry->object.classId == object->classId &&
					  entry->object.objectSubId == object->objectSubId))
			mgrepl_local_remove(entry);
	}
}

/* The caches still have the old name, because the command counter has not been incremented. */
static void
follow_rename(Oid index)
{
	List	   *entries = mgrepl_local_entries_of_table(IndexGetRelation(index, false));
	char	   *old_name = get_rel_name(index);
	char	   *new_name = old_name;
	Relation	classes;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;
	ListCell   *lc;

	if (entries == NIL)
		return;
	classes = table_open(RelationRelationId, AccessShareLock);
	ScanKeyInit(&key, Anum_pg_class_oid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(index));
	scan = systable_beginscan(classes, ClassOidIndexId, true, SnapshotSelf, 1, &key);
	if (HeapTupleIsValid(tuple = systable_getnext(scan)))
		new_name = pstrdup(NameStr(((Form_pg_class) GETSTRUCT(tuple))->relname));
	systable_endscan(scan);
	table_close(classes, AccessShareLock);
	foreach(lc, strcmp(old_name, new_name) != 0 ? entries : NIL)
	{
		MgLocalEntry *entry = lfirst(lc);

		if (!mgrepl_local_entry_is_index(entry) || entry->change == MG_LOCAL_DROPPED ||
			strcmp(entry->name, old_name) != 0)
			continue;
		mgrepl_local_remove(entry);
		entry->name = new_name;
		mgrepl_local_add(entry);
	}
}

void
mgrepl_local_object_access(ObjectAccessType access, Oid class, Oid object, int subid, bool internal)
{
	ObjectAddress address;

	if (IsSharedRelation(class) || !mgrepl_in_database())
		return;
	ObjectAddressSubSet(address, class, object, subid);
	if (access == OAT_TRUNCATE)
	{
		if (get_rel_persistence(object) == RELPERSISTENCE_PERMANENT && mgrepl_local_is_session())
			mgrepl_local_note_rows(object);
		return;
	}
	if (access == OAT_DROP && class == RelationRelationId && !internal)
		mgrepl_pending_check_drop(object);
	if (access == OAT_POST_ALTER && is_index(&address))
		follow_rename(object);

	/* An index that is dropped internally is about to be created again under the same name. */
	if (recording != NULL && !internal && mgrepl_local_is_session())
	{
		MgLocalChange change = access == OAT_POST_CREATE ? MG_LOCAL_CREATED : MG_LOCAL_ALTERED;

		take_note(access == OAT_DROP ? MG_LOCAL_DROPPED : change, class, object, subid);
	}
	else if (access == OAT_DROP && !(internal && is_index(&address)))
		forget_dropped(&address);
}

/* ---- SQL functions ---- */

static Datum
text_or_null(const char *text, bool *isnull)
{
	*isnull = text == NULL;
	return text != NULL ? CStringGetTextDatum(text) : (Datum) 0;
}

static void
put_entry(ReturnSetInfo *rsinfo, const MgLocalEntry *entry)
{
	ObjectAddress object = mgrepl_local_entry_object(entry);
	const char *schema = get_namespace_name(get_rel_namespace(entry->relid));
	const char *identity = entry->name;
	Datum		values[11];
	bool		nulls[lengthof(values)] = {false};

	if (OidIsValid(object.objectId))
		identity = getObjectIdentity(&object, true);
	else if (entry->change != MG_LOCAL_DROPPED)
		return;
	else if (mgrepl_local_entry_is_index(entry))
		identity = quote_qualified_identifier(schema, entry->name);
	values[0] = ObjectIdGetDatum(entry->relid);
	values[1] = ObjectIdGetDatum(object.classId);
	values[2] = ObjectIdGetDatum(object.objectId);
	values[3] = Int32GetDatum(object.objectSubId);
	values[4] = CharGetDatum((char) entry->change);
	values[5] = BoolGetDatum(entry->rolling);
	values[6] = TimestampTzGetDatum(entry->since);
	values[7] = CStringGetTextDatum(entry->type);
	values[8] = CStringGetTextDatum(entry->name);
	values[9] = text_or_null(identity, &nulls[9]);
	values[10] = text_or_null(mgrepl_local_entry_definition(entry), &nulls[10]);
	tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
}

/* local_rows(): uses the query's snapshot, so that a dump gets the entries that fit its tables */
Datum
mgrepl_local_rows(PG_FUNCTION_ARGS)
{
	ListCell   *lc;

	InitMaterializedSRF(fcinfo, 0);
	foreach(lc, mgrepl_local_entries(GetActiveSnapshot()))
		put_entry((ReturnSetInfo *) fcinfo->resultinfo, lfirst(lc));
	return (Datum) 0;
}

/* restore_local(relid, classid, objid, objsubid, change, rolling, since, type, name) */
Datum
mgrepl_restore_local(PG_FUNCTION_ARGS)
{
	MgLocalEntry entry = {
		.relid = PG_GETARG_OID(0),
		.object = {PG_GETARG_OID(1), PG_GETARG_OID(2), PG_GETARG_INT32(3)},
		.change = (MgLocalChange) PG_GETARG_CHAR(4),
		.rolling = PG_GETARG_BOOL(5),
		.since = PG_GETARG_TIMESTAMPTZ(6),
		.type = text_to_cstring(PG_GETARG_TEXT_PP(7)),
		.name = text_to_cstring(PG_GETARG_TEXT_PP(8))
	};

	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("must be superuser to call mgrepl.restore_local()")));
	mgrepl_local_add(&entry);
	PG_RETURN_VOID();
}

/* forget_local_changes(relation): without a table, the entries that belong to none */
Datum
mgrepl_forget_local_changes(PG_FUNCTION_ARGS)
{
	Oid			relid = PG_ARGISNULL(0) ? InvalidOid : PG_GETARG_OID(0);
	ListCell   *lc;

	mgrepl_require_database();
	PreventCommandIfReadOnly("mgrepl.forget_local_changes()");
	mgrepl_local_forget_rows(relid);
	foreach(lc, mgrepl_local_entries_of_table(relid))
	{
		const MgLocalEntry *entry = lfirst(lc);

		if (entry->change != MG_LOCAL_WRITTEN && !mgrepl_local_entry_is_pending(entry))
			mgrepl_local_remove(entry);
	}
	PG_RETURN_VOID();
}
