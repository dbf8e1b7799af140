/*
 * pg/catalog/local_objects.c - see local_objects.h.
 *
 * The record is an unpopulated materialized view that only this file reads and writes.  A table
 * would be part of every publication FOR ALL TABLES, and break subscribers that lack it.  It has no
 * unique index, so that writers never wait for each other; readers tolerate duplicates.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/index.h"
#include "catalog/namespace.h"
#include "catalog/partition.h"
#include "catalog/pg_class.h"
#include "catalog/pg_type.h"
#include "commands/trigger.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "optimizer/optimizer.h"
#include "rewrite/rewriteHandler.h"
#include "storage/lmgr.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/rel.h"
#include "utils/ruleutils.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"

#include "pg/catalog/local_objects.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/node/transfer.h"
#include "pg/node/upgrade.h"
#include "pg/patch/relation_locks.h"
#include "pg/util/catalog_write.h"
#include "pg/util/compat.h"
#include "pg/util/extension.h"
#include "pg/util/guc.h"
#include "pg/util/run_as.h"
#include "pg/writeset/ddl_inside.h"
#include "pg/writeset/in_trial.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/value.h"

#define RECORD		"local_record"
#define BY_TABLE	"local_record_relid"
#define BY_OBJECT	"local_record_objid"

/* As in src/sql/local.sql */
enum
{
	COLUMN_RELID,
	COLUMN_CLASSID,
	COLUMN_OBJID,
	COLUMN_OBJSUBID,
	COLUMN_CHANGE,
	COLUMN_ROLLING,
	COLUMN_SINCE,
	COLUMN_TYPE,
	COLUMN_NAME,
	N_COLUMNS
};

/* Callers ask about each column of a table in turn.  Any invalidation resets this. */
static Oid	without_pending = InvalidOid;
static uint64 invalidations = 0;

/* ---- reading and writing entries ---- */

static Oid
own_relation(const char *name)
{
	return get_relname_relid(name, get_namespace_oid(OWN_EXTENSION, true));
}

/* Before CREATE EXTENSION, any role could create a relation with this name. */
Oid
mgrepl_local_record(void)
{
	Oid			record = own_relation(RECORD);
	HeapTuple	tuple = SearchSysCache1(RELOID, ObjectIdGetDatum(record));
	Form_pg_class form;
	bool		is_ours;

	if (!HeapTupleIsValid(tuple))
		return InvalidOid;
	form = (Form_pg_class) GETSTRUCT(tuple);
	is_ours = form->relkind == RELKIND_MATVIEW && form->relnatts == N_COLUMNS &&
		superuser_arg(form->relowner);
	ReleaseSysCache(tuple);
	return is_ours && OidIsValid(own_relation(BY_TABLE)) && OidIsValid(own_relation(BY_OBJECT)) ?
		record : InvalidOid;
}

bool
mgrepl_local_can_record(void)
{
	static bool has_warned = false;

	if (OidIsValid(mgrepl_local_record()))
		return true;

	/* mgreplctl check --repair writes as a replica, and removes differences. */
	if (!has_warned && MyBackendType == B_BACKEND && !mgrepl_in_main_database() &&
		SessionReplicationRole != SESSION_REPLICATION_ROLE_REPLICA)
		ereport(WARNING,
				(errmsg("local changes are not recorded in database \"%s\"",
						mgrepl_database_name()),
				 errdetail("A later transaction that depends on them may be skipped by the other "
						   "nodes after it has committed."),
				 errhint("Run CREATE EXTENSION mgrepl with mgrepl.replicate = on before making "
						 "local changes.")));
	has_warned = true;
	return false;
}

static MgLocalEntry *
decode(Relation record, HeapTuple tuple)
{
	MgLocalEntry *entry = palloc(sizeof(MgLocalEntry));
	Datum		values[N_COLUMNS];
	bool		nulls[N_COLUMNS];

	heap_deform_tuple(tuple, RelationGetDescr(record), values, nulls);
	entry->relid = DatumGetObjectId(values[COLUMN_RELID]);
	entry->object.classId = DatumGetObjectId(values[COLUMN_CLASSID]);
	entry->object.objectId = DatumGetObjectId(values[COLUMN_OBJID]);
	entry->object.objectSubId = DatumGetInt32(values[COLUMN_OBJSUBID]);
	entry->change = (MgLocalChange) DatumGetChar(values[COLUMN_CHANGE]);
	entry->rolling = DatumGetBool(values[COLUMN_ROLLING]);
	entry->since = DatumGetTimestampTz(values[COLUMN_SINCE]);
	entry->type = TextDatumGetCString(values[COLUMN_TYPE]);
	entry->name = TextDatumGetCString(values[COLUMN_NAME]);
	entry->tid = tuple->t_self;
	entry->xmin = HeapTupleHeaderGetRawXmin(tuple->t_data);
	return entry;
}

/*
 * The object access hook uses the record, and must not increment the command counter.  So the scan
 * sees the changes of the current command, too.
 */
static List *
scan_entries(const char *index, int column, Oid value, Snapshot snapshot)
{
	Oid			relid = mgrepl_local_record();
	Relation	record = OidIsValid(relid) ? try_table_open(relid, AccessShareLock) : NULL;
	List	   *entries = NIL;
	SnapshotData with_own;
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;

	if (record == NULL)
		return NIL;
	snapshot = RegisterSnapshot(snapshot != NULL ? snapshot : GetCatalogSnapshot(relid));
	with_own = *snapshot;
	with_own.curcid = InvalidCommandId;
	ScanKeyInit(&key, (AttrNumber) (column + 1), BTEqualStrategyNumber, F_OIDEQ,
				ObjectIdGetDatum(value));
	scan = systable_beginscan(record, index != NULL ? own_relation(index) : InvalidOid,
							  index != NULL, &with_own, index != NULL ? 1 : 0, &key);
	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
		entries = lappend(entries, decode(record, tuple));
	systable_endscan(scan);
	UnregisterSnapshot(snapshot);
	table_close(record, AccessShareLock);
	return entries;
}

List *
mgrepl_local_entries(Snapshot snapshot)
{
	return scan_entries(NULL, 0, InvalidOid, snapshot);
}

List *
mgrepl_local_entries_of_table(Oid relid)
{
	return scan_entries(BY_TABLE, COLUMN_RELID, relid, NULL);
}

List *
mgrepl_local_entries_of_object(Oid objid)
{
	return scan_entries(BY_OBJECT, COLUMN_OBJID, objid, NULL);
}

static void
invalidate(Oid relid)
{
	without_pending = InvalidOid;
	if (SearchSysCacheExists1(RELOID, ObjectIdGetDatum(relid)))
		CacheInvalidateRelcacheByRelid(relid);
}

static void
insert_entry(const MgLocalEntry *entry)
{
	Relation	record = table_open(mgrepl_local_record(), RowExclusiveLock);
	int			length = pg_mbcliplen(entry->name, (int) strlen(entry->name), MG_LOCAL_NAME_MAX);
	Datum		values[N_COLUMNS];
	bool		nulls[N_COLUMNS] = {false};

	values[COLUMN_RELID] = ObjectIdGetDatum(entry->relid);
	values[COLUMN_CLASSID] = ObjectIdGetDatum(entry->object.classId);
	values[COLUMN_OBJID] = ObjectIdGetDatum(entry->object.objectId);
	values[COLUMN_OBJSUBID] = Int32GetDatum(entry->object.objectSubId);
	values[COLUMN_CHANGE] = CharGetDatum((char) entry->change);
	values[COLUMN_ROLLING] = BoolGetDatum(entry->rolling);
	values[COLUMN_SINCE] = TimestampTzGetDatum(entry->since);
	values[COLUMN_TYPE] = CStringGetTextDatum(entry->type);
	values[COLUMN_NAME] = PointerGetDatum(cstring_to_text_with_len(entry->name, length));
	mgrepl_catalog_insert(record, heap_form_tuple(RelationGetDescr(record), values, nulls));
	table_close(record, NoLock);
}

/* The command ID is one ahead because the current command may have inserted the entry. */
static bool
delete_entry(const MgLocalEntry *entry)
{
	Relation	record = table_open(mgrepl_local_record(), RowExclusiveLock);
	ItemPointerData tid = entry->tid;
	Snapshot	snapshot = mgrepl_catalog_register_snapshot(record);
	TM_FailureData failure;
	TM_Result	result = MgHeapDeleteNoWait(record, &tid, GetCurrentCommandId(true) + 1, &failure);

	UnregisterSnapshot(snapshot);
	table_close(record, NoLock);
	return result == TM_Ok;
}

void
mgrepl_local_add(const MgLocalEntry *entry)
{
	insert_entry(entry);
	invalidate(entry->relid);
}

void
mgrepl_local_remove(const MgLocalEntry *entry)
{
	if (delete_entry(entry))
		invalidate(entry->relid);
}

/* ---- what an entry is about ---- */

bool
mgrepl_local_entry_is_index(const MgLocalEntry *entry)
{
	return strcmp(entry->type, "index") == 0;
}

bool
mgrepl_local_entry_is_pending(const MgLocalEntry *entry)
{
	return entry->rolling && entry->change == MG_LOCAL_CREATED && entry->object.objectSubId > 0;
}

ObjectAddress
mgrepl_local_entry_object(const MgLocalEntry *entry)
{
	ObjectAddress object = entry->object;

	if (entry->change == MG_LOCAL_DROPPED)
		return object;
	if (mgrepl_local_entry_is_index(entry))
	{
		object.objectId = get_relname_relid(entry->name, get_rel_namespace(entry->relid));
		if (IndexGetRelation(object.objectId, true) != entry->relid)
			object.objectId = InvalidOid;
	}
	else if (getObjectIdentity(&object, true) == NULL)
		object.objectId = InvalidOid;
	return object;
}

void
mgrepl_local_definition_settings(void)
{
	mgrepl_value_set_neutral(MG_NEEDS_SETTINGS);
	mgrepl_run_set("quote_all_identifiers", "off");
	mgrepl_run_set("standard_conforming_strings", "on");
}

/* The default is given as it is stored, because later DDL compares its expression between nodes. */
static char *
column_definition(Oid relid, AttrNumber attnum)
{
	Relation	rel = table_open(relid, AccessShareLock);
	Form_pg_attribute att;
	Node	   *expression = build_column_default(rel, attnum);
	StringInfoData text;

	att = TupleDescAttr(RelationGetDescr(rel), attnum - 1);
	initStringInfo(&text);
	appendStringInfo(&text, "%s %s%s", quote_identifier(NameStr(att->attname)),
					 format_type_with_typemod(att->atttypid, att->atttypmod),
					 att->attnotnull ? " NOT NULL" : "");
	if (expression != NULL)
		appendStringInfo(&text, " DEFAULT %s", deparse_expression(expression, NIL, false, false));
	table_close(rel, AccessShareLock);
	return text.data;
}

/* For a partitioned index the server writes ON ONLY, which would leave out the partitions. */
static char *
index_definition(Oid index)
{
	char	   *sql = TextDatumGetCString(DirectFunctionCall1(pg_get_indexdef,
															  ObjectIdGetDatum(index)));
	const char *table;

	if (get_rel_relkind(index) != RELKIND_PARTITIONED_INDEX)
		return sql;
	table = strstr(sql, " INDEX ") + strlen(" INDEX ") +
		strlen(quote_identifier(get_rel_name(index))) + strlen(" ON ");
	return psprintf("%.*s%s", (int) (table - sql), sql, table + strlen("ONLY "));
}

static int
compare_options(const void *a, const void *b)
{
	return strcmp(TextDatumGetCString(*(const Datum *) a), TextDatumGetCString(*(const Datum *) b));
}

/* The order of options has no meaning, but release 1.7 reports them unsorted. */
static char *
options_text(Datum options)
{
	Datum	   *items;
	int			n;

	deconstruct_array(DatumGetArrayTypeP(options), TEXTOID, -1, false, TYPALIGN_INT, &items, NULL,
					  &n);
	if (mgrepl_upgrade_is_complete())
		qsort(items, n, sizeof(Datum), compare_options);
	return OidOutputFunctionCall(F_ARRAY_OUT, PointerGetDatum(construct_array(items, n, TEXTOID, -1,
																			 false, TYPALIGN_INT)));
}

static char *
storage_parameters(Oid relid)
{
	HeapTuple	tuple = SearchSysCacheCopy1(RELOID, ObjectIdGetDatum(relid));
	Oid			toast;
	Datum		options;
	bool		isnull;

	if (!HeapTupleIsValid(tuple))
		return "";
	toast = ((Form_pg_class) GETSTRUCT(tuple))->reltoastrelid;
	options = SysCacheGetAttr(RELOID, tuple, Anum_pg_class_reloptions, &isnull);
	return psprintf("%s%s", isnull ? "" : options_text(options), storage_parameters(toast));
}

char *
mgrepl_local_entry_definition(const MgLocalEntry *entry)
{
	bool		is_index = mgrepl_local_entry_is_index(entry);
	ObjectAddress object;
	char	   *definition;

	if (is_index && entry->change == MG_LOCAL_DROPPED)
		return "dropped";
	if (!is_index && !entry->rolling)
		return NULL;

	/* The notifier calls this, and must not wait for a long statement. */
	if (!CheckRelationOidLockedByMe(entry->relid, AccessShareLock, true) &&
		!mgrepl_try_lock_relation(entry->relid, AccessShareLock))
		return NULL;
	object = mgrepl_local_entry_object(entry);
	if (!OidIsValid(object.objectId))
		return NULL;
	MG_RUN_WITH_SETTINGS(MG_RUN_UNDO_SETS);
	{
		mgrepl_local_definition_settings();
		if (!is_index && object.objectSubId > 0)
			definition = column_definition(entry->relid, (AttrNumber) object.objectSubId);
		else if (!is_index)
			definition = psprintf("storage parameters %s", storage_parameters(entry->relid));
		else if (get_index_isvalid(object.objectId))
			definition = index_definition(object.objectId);
		else
			definition = NULL;
	}
	MG_END_RUN();
	return definition;
}

/* ---- tables and rows ---- */

/* A replicated extension script runs with mgrepl.replicate off, and so does a join by dump. */
bool
mgrepl_local_is_session(void)
{
	return !mgrepl_replicate && !mgrepl_is_applier && !mgrepl_ddl_inside.script &&
		mgrepl_in_database() && mgrepl_clustered() &&
		mgrepl_transfer_stage() != MG_TRANSFER_COPYING;
}

bool
mgrepl_local_is_incompatible(Oid relid)
{
	ListCell   *lc;

	foreach(lc, mgrepl_local_entries_of_table(relid))
		if (!((MgLocalEntry *) lfirst(lc))->rolling)
			return true;
	return false;
}

bool
mgrepl_local_affects(Oid relid)
{
	return mgrepl_local_entries_of_table(relid) != NIL;
}

/*
 * Each transaction replaces the table's entry, so that verification cannot remove it
 * on the strength of a comparison that has not seen these rows.
 */
void
mgrepl_local_note_rows(Oid relid)
{
	static Oid	noted[16];		/* by the (sub)transaction below */
	static TransactionId noted_by[lengthof(noted)];
	size_t		place = relid % lengthof(noted);
	MgLocalEntry entry = {.relid = relid,.change = MG_LOCAL_WRITTEN,.type = "table",.name = ""};
	bool		replaced = false;
	ListCell   *lc;

	if (noted[place] == relid && TransactionIdIsCurrentTransactionId(noted_by[place]))
		return;
	noted[place] = relid;
	noted_by[place] = GetCurrentTransactionId();
	if (!mgrepl_local_can_record())
		return;
	ObjectAddressSet(entry.object, RelationRelationId, relid);
	entry.since = GetCurrentTimestamp();
	foreach(lc, mgrepl_local_entries_of_table(relid))
	{
		const MgLocalEntry *old = lfirst(lc);

		if (old->change == MG_LOCAL_WRITTEN && delete_entry(old))
		{
			entry.since = Min(entry.since, old->since);
			replaced = true;
		}
	}
	insert_entry(&entry);
	if (!replaced)
		invalidate(relid);
}

void
mgrepl_local_forget_rows(Oid relid)
{
	Snapshot	compared = ActiveSnapshotSet() ? GetActiveSnapshot() : NULL;
	ListCell   *lc;

	foreach(lc, scan_entries(BY_TABLE, COLUMN_RELID, relid, compared))
		if (((MgLocalEntry *) lfirst(lc))->change == MG_LOCAL_WRITTEN)
			mgrepl_local_remove(lfirst(lc));
}

/* ---- indexes ---- */

bool
mgrepl_local_is_index(Oid index)
{
	Oid			relid = IndexGetRelation(index, true);
	ListCell   *lc;

	/* The indexes of partitions have no entries of their own. */
	if (OidIsValid(relid) && get_rel_relispartition(index) &&
		mgrepl_local_is_index(get_partition_parent(index, true)))
		return true;
	foreach(lc, OidIsValid(relid) ? mgrepl_local_entries_of_table(relid) : NIL)
	{
		const MgLocalEntry *entry = lfirst(lc);

		if (entry->change == MG_LOCAL_CREATED && mgrepl_local_entry_is_index(entry) &&
			mgrepl_local_entry_object(entry).objectId == index)
			return true;
	}
	return false;
}

bool
mgrepl_local_is_expendable(Oid index)
{
	return !mgrepl_in_trial() || !OidIsValid(mgrepl_local_record()) ||
		mgrepl_local_is_index(index);
}

void
mgrepl_local_forget_index(Oid relid, const char *name)
{
	ListCell   *lc;

	foreach(lc, mgrepl_local_entries_of_table(relid))
	{
		const MgLocalEntry *entry = lfirst(lc);

		if (mgrepl_local_entry_is_index(entry) && strcmp(entry->name, name) == 0)
			mgrepl_local_remove(entry);
	}
}

/* ---- pending columns ---- */

static void
on_invalidation(Datum arg, Oid relid)
{
	without_pending = InvalidOid;
	invalidations++;
}

bool
mgrepl_local_is_pending(Oid relid, AttrNumber attnum)
{
	static bool registered = false;
	uint64		before = invalidations;
	bool		any = false;
	ListCell   *lc;

	if (relid == without_pending)
		return false;
	if (!registered)
		CacheRegisterRelcacheCallback(on_invalidation, (Datum) 0);
	registered = true;
	foreach(lc, mgrepl_local_entries_of_table(relid))
	{
		const MgLocalEntry *entry = lfirst(lc);

		if (!mgrepl_local_entry_is_pending(entry))
			continue;
		if (entry->object.objectSubId == attnum)
			return true;
		any = true;
	}
	if (!any && before == invalidations)
		without_pending = relid;
	return false;
}

/* A rolling upgrade accepts only constants, so no function of a user is called here. */
Datum
mgrepl_local_pending_value(Relation rel, AttrNumber attnum, bool *isnull)
{
	Node	   *expression = build_column_default(rel, attnum);

	if (expression != NULL)
		expression = eval_const_expressions(NULL, expression);
	*isnull = expression == NULL || !IsA(expression, Const) || ((Const *) expression)->constisnull;
	return *isnull ? (Datum) 0 : ((Const *) expression)->constvalue;
}
