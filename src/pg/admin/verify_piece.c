/*
 * pg/admin/verify_piece.c - see verify_piece.h.
 *
 * Row hashes are summed, so the physical order of rows does not matter.  Pieces cannot be ranges
 * of pages, because each node stores its rows in different places.
 */
#include "postgres.h"

#include <unistd.h>

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/nbtree.h"
#include "access/table.h"
#include "access/tableam.h"
#include "catalog/catalog.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_am.h"
#include "catalog/pg_collation.h"
#include "commands/extension.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/lmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "pg/admin/verify_piece.h"
#include "pg/admin/verify_value.h"
#include "pg/capture/install.h"
#include "pg/catalog/local_objects.h"
#include "pg/catalog/privileges_hash.h"
#include "pg/node/damage.h"
#include "pg/node/error.h"
#include "pg/node/shmem.h"
#include "pg/patch/relation_locks.h"
#include "pg/storage/tablespaces.h"
#include "pg/util/clock.h"
#include "pg/util/compat.h"
#include "pg/writeset/value.h"

#define WAITERS_CHECK_US	1000

typedef struct Source
{
	Relation	table;
	Relation	index;			/* NULL: the table is read as a whole */
	int			n_keys;
	MgCodec    *codecs[INDEX_MAX_KEYS];
	MgHasher   *hasher;
} Source;

/* ---- finding tables ---- */

static bool
is_verified(Form_pg_class table)
{
	return (table->relkind == RELKIND_RELATION || table->relkind == RELKIND_MATVIEW) &&
		table->relpersistence == RELPERSISTENCE_PERMANENT && table->oid >= FirstNormalObjectId;
}

List *
mgrepl_verify_tables(Snapshot snapshot)
{
	Relation	catalog = table_open(RelationRelationId, AccessShareLock);
	SysScanDesc scan = systable_beginscan(catalog, InvalidOid, false, snapshot, 0, NULL);
	HeapTuple	tuple;
	List	   *tables = NIL;

	while (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		Form_pg_class form = (Form_pg_class) GETSTRUCT(tuple);
		char	   *schema = is_verified(form) ? get_namespace_name(form->relnamespace) : NULL;

		if (schema == NULL || IsReservedName(schema) ||
			(strcmp(schema, "mgrepl") == 0 && OidIsValid(get_extension_oid("mgrepl", true))) ||
			strcmp(schema, "information_schema") == 0)
			continue;
		tables = lappend(tables, palloc0(sizeof(MgVerifyName)));
		strlcpy(((MgVerifyName *) llast(tables))->schema, schema, NAMEDATALEN);
		strlcpy(((MgVerifyName *) llast(tables))->table, NameStr(form->relname), NAMEDATALEN);
	}
	systable_endscan(scan);
	table_close(catalog, AccessShareLock);
	return tables;
}

static Oid
find_table(const MgVerifyName *name, Oid *storage)
{
	HeapTuple	tuple = SearchSysCache2(RELNAMENSP, CStringGetDatum(name->table),
										ObjectIdGetDatum(get_namespace_oid(name->schema, true)));
	Oid			relid = InvalidOid;

	*storage = InvalidOid;
	if (!HeapTupleIsValid(tuple))
		return InvalidOid;
	if (is_verified((Form_pg_class) GETSTRUCT(tuple)))
	{
		relid = ((Form_pg_class) GETSTRUCT(tuple))->oid;
		*storage = ((Form_pg_class) GETSTRUCT(tuple))->relfilenode;
	}
	ReleaseSysCache(tuple);
	return relid;
}

Oid
mgrepl_verify_storage(const MgVerifyPiece *piece)
{
	Oid			storage;

	(void) find_table(&piece->name, &storage);
	return storage;
}

static void
hash_table_list(uint32 database, Snapshot snapshot, MgVerifyHashes *result)
{
	List	   *tables = mgrepl_verify_tables(snapshot);
	ListCell   *cell;

	/* A missing database has the shape 0, and must differ from an empty one. */
	result->hashes[MG_HASH_SHAPE] = database;
	foreach(cell, tables)
	{
		MgVerifyName *name = lfirst(cell);

		result->hashes[MG_HASH_SHAPE] +=
			mgrepl_verify_mix_text(mgrepl_verify_mix_text(0, name->schema), name->table);
	}
	result->status = MG_VERIFY_HASHED;
}

/* ---- definitions ---- */

/* Rows that each node has computed or written by itself can differ without a fault. */
static bool
is_advisory(Relation table, const char *schema)
{
	return table->rd_rel->relam != HEAP_TABLE_AM_OID || !mgrepl_capture_is_installed(table) ||
		strcmp(schema, "mgrepl_admission") == 0 ||
		OidIsValid(getExtensionOfObject(RelationRelationId, RelationGetRelid(table)));
}

static Form_pg_attribute
key_column(Relation table, Relation index, int i)
{
	return TupleDescAttr(RelationGetDescr(table), index->rd_index->indkey.values[i] - 1);
}

/* Index names are left out: nodes can choose different ones. */
static uint64
hash_index_columns(Relation table, Relation index)
{
	uint64		hash = 2 * index->rd_index->indisprimary + index->rd_index->indisunique;

	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
		hash = mgrepl_verify_mix_text(hash, index->rd_index->indkey.values[i] <= 0 ? "" :
									  NameStr(key_column(table, index, i)->attname));
	return hash;
}

/* Does the index list every row once, in an order that only built-in functions decide? */
static bool
orders_rows(Relation table, Relation index)
{
	Form_pg_index form = index->rd_index;

	if (index->rd_rel->relam != BTREE_AM_OID || !form->indisunique || !form->indimmediate ||
		!form->indisvalid || !heap_attisnull(index->rd_indextuple, Anum_pg_index_indpred, NULL))
		return false;
	for (int i = 0; i < form->indnkeyatts; i++)
	{
		Form_pg_attribute att;

		if (form->indkey.values[i] <= 0 || index->rd_indoption[i] != 0 ||
			index->rd_opfamily[i] >= FirstNormalObjectId)
			return false;
		att = key_column(table, index, i);
		if (!att->attnotnull || !MgNotNullIsValid(RelationGetDescr(table), att->attnum - 1) ||
			att->attgenerated || !mgrepl_verify_is_exact_scalar(att->atttypid))
			return false;
	}
	return true;
}

/* Identifies the order of an index, and prefers the primary key. */
static uint64
hash_order(Relation table, Relation index)
{
	uint64		hash = hash_index_columns(table, index);

	for (int i = 0; i < IndexRelationGetNumberOfKeyAttributes(index); i++)
	{
		hash = mgrepl_verify_mix(hash, get_opfamily_proc(index->rd_opfamily[i],
														 index->rd_opcintype[i],
														 index->rd_opcintype[i], BTORDER_PROC));
		if (OidIsValid(index->rd_indcollation[i]))
			hash = mgrepl_verify_mix_text(hash, get_collation_name(index->rd_indcollation[i]));
	}
	return index->rd_index->indisprimary ? hash | UINT64CONST(1) << 63 : hash >> 1;
}

/* Chooses the same index on all nodes.  Returns false if an index is locked. */
static bool
inspect_indexes(Source *scan, MgVerifyHashes *result)
{
	List	   *indexes = RelationGetIndexList(scan->table);
	ListCell   *cell;
	uint64		best = 0;

	foreach(cell, indexes)
	{
		Relation	index;

		if (!mgrepl_try_lock_relation(lfirst_oid(cell), AccessShareLock))
			return false;
		index = index_open(lfirst_oid(cell), NoLock);
		(void) RelationGetNumberOfBlocks(index);	/* raises an error if the file is missing */

		/* Nodes build an index CONCURRENTLY at their own pace. */
		if (index->rd_index->indisvalid)
			result->hashes[MG_HASH_DEFINITION] += hash_index_columns(scan->table, index);
		if (orders_rows(scan->table, index) && hash_order(scan->table, index) > best)
		{
			best = hash_order(scan->table, index);
			scan->index = index;
		}
		else
			index_close(index, AccessShareLock);
	}
	result->hashes[MG_HASH_SHAPE] = mgrepl_verify_mix(result->hashes[MG_HASH_SHAPE], best);
	return true;
}

static uint64
hash_definition(Relation table)
{
	TupleDesc	desc = RelationGetDescr(table);
	uint64		sum = mgrepl_verify_mix_text(1, GetUserNameFromId(table->rd_rel->relowner, false));

	sum += mgrepl_verify_mix(2, table->rd_rel->relrowsecurity);
	sum += mgrepl_verify_mix(3, table->rd_rel->relchecks);
	sum += mgrepl_verify_mix(4, list_length(RelationGetFKeyList(table)));
	for (int i = 0; i < desc->natts; i++)
	{
		Form_pg_attribute att = TupleDescAttr(desc, i);

		if (!att->attisdropped)
			sum += mgrepl_verify_mix_text(5 + 2 * att->attnotnull + att->atthasdef,
										  NameStr(att->attname));
	}
	for (int i = 0; table->trigdesc != NULL && i < table->trigdesc->numtriggers; i++)
	{
		const Trigger *trigger = &table->trigdesc->triggers[i];

		if (!trigger->tgisinternal)
			sum += mgrepl_verify_mix_text(trigger->tgenabled, trigger->tgname);
	}
	return sum;
}

static uint64
mix_collation_version(uint64 hash, Oid collation)
{
	LOCAL_FCINFO(call, 1);
	bool		of_database = collation == DEFAULT_COLLATION_OID;
	Datum		version;
	char		libc[NAMEDATALEN] = "";

	InitFunctionCallInfoData(*call, NULL, 1, InvalidOid, NULL, NULL);
	call->args[0].value = ObjectIdGetDatum(of_database ? MyDatabaseId : collation);
	call->args[0].isnull = false;
	version = of_database ? pg_database_collation_actual_version(call) :
		pg_collation_actual_version(call);
	if (!call->isnull)
		return mgrepl_verify_mix_text(hash, TextDatumGetCString(version));

	/* C.UTF-8 has no version, but its order has changed between releases of glibc. */
#ifdef _CS_GNU_LIBC_VERSION
	(void) confstr(_CS_GNU_LIBC_VERSION, libc, sizeof(libc));
#endif
	return mgrepl_verify_mix_text(hash, libc);
}

/* The byte order is part of this hash because the hash function depends on it. */
static uint64
hash_platform(const Source *scan)
{
	uint64		hash = mgrepl_verify_mix_text(MG_PG_MAJOR, GetDatabaseEncodingName());

	hash = mgrepl_verify_mix(hash, SIZEOF_VOID_P);
	for (int i = 0; i < scan->n_keys; i++)
		if (OidIsValid(scan->index->rd_indcollation[i]))
			hash = mix_collation_version(hash, scan->index->rd_indcollation[i]);
	return hash;
}

/* ---- privileges ---- */

bool
mgrepl_verify_is_privileges(const MgVerifyName *name)
{
	return strcmp(name->schema, MG_VERIFY_PRIVILEGES_SCHEMA) == 0 &&
		strcmp(name->table, MG_VERIFY_PRIVILEGES_TABLE) == 0;
}

/*
 * Hashes the privileges of a database.  A difference proves nothing if a node has roles, objects or
 * owners of its own.  Major versions have different privileges and built-in roles, so each has its
 * own shape, and the verifier does not compare them.
 */
static void
hash_privileges(uint32 database, Snapshot snapshot, MgVerifyHashes *result)
{
	int64		deadline = mgrepl_now_us() + INT64CONST(1000) * MG_VERIFY_WHOLE_MS;
	MgPrivilegesHash hash;

	result->status = mgrepl_privileges_hash(snapshot, database == 0, deadline, &hash) ?
		MG_VERIFY_HASHED : MG_VERIFY_SKIPPED;
	result->hashes[MG_HASH_SHAPE] = MG_PG_MAJOR;
	result->hashes[MG_HASH_PLATFORM] = hash_platform(&(Source) {0}) + hash.objects;
	result->hashes[MG_HASH_EXACT] = hash.privileges;
	result->hashes[MG_HASH_LOOSE] = hash.of_extensions;
}

/* ---- rows ---- */

/*
 * Does a process wait for an exclusive lock on the table or its index?  The fields are read
 * without a lock: entries of the lock table stay mapped, and a wrong answer only costs a retry.
 */
static bool
blocks_another_process(const Source *scan)
{
	for (uint32 i = 0; i < mgrepl_shared->n_slots; i++)
	{
		volatile PGPROC *proc = mgrepl_proc((int) i);
		const LOCK *lock = proc->waitLock;

		if (lock != NULL && proc->waitLockMode == AccessExclusiveLock &&
			lock->tag.locktag_type == LOCKTAG_RELATION &&
			lock->tag.locktag_field1 == MyDatabaseId &&
			(lock->tag.locktag_field2 == RelationGetRelid(scan->table) ||
			 (scan->index != NULL && lock->tag.locktag_field2 == RelationGetRelid(scan->index))))
			return true;
	}
	return false;
}

/* Builds the condition (columns) > (key), as the executor does for a row comparison. */
static void
build_condition(const Source *scan, const MgVerifyKey *key, ScanKey condition)
{
	Relation	index = scan->index;
	bool		is_row = scan->n_keys > 1;
	ScanKey		members = is_row ? palloc0(scan->n_keys * sizeof(ScanKeyData)) : condition;
	mg_reader	reader;

	mg_reader_init(&reader, key->bytes, key->len);
	for (int i = 0; i < scan->n_keys; i++)
	{
		Oid			family = index->rd_opfamily[i];
		Oid			type = index->rd_opcintype[i];
		const uint8 *bytes;
		uint32		len;

		if (mgrepl_field_next(&reader, &bytes, &len) != MG_FIELD_VALUE)
			mgrepl_value_damaged("the key of a piece");
		ScanKeyEntryInitialize(&members[i], is_row ? SK_ROW_MEMBER : 0, i + 1,
							   BTGreaterStrategyNumber, type, index->rd_indcollation[i],
							   is_row ? get_opfamily_proc(family, type, type, BTORDER_PROC) :
							   get_opcode(get_opfamily_member(family, type, type,
															  BTGreaterStrategyNumber)),
							   mgrepl_value_get(scan->codecs[i], bytes, len));
	}
	if (!is_row)
		return;
	members[scan->n_keys - 1].sk_flags |= SK_ROW_END;
	memset(condition, 0, sizeof(*condition));
	condition->sk_flags = SK_ROW_HEADER;
	condition->sk_attno = 1;
	condition->sk_strategy = BTGreaterStrategyNumber;
	condition->sk_argument = PointerGetDatum(members);
}

/* Returns false if the key is too long for a message. */
static bool
save_key(const Source *scan, const TupleTableSlot *row, MgVerifyKey *key)
{
	StringInfoData bytes;

	initStringInfo(&bytes);
	for (int i = 0; i < scan->n_keys; i++)
		mgrepl_field_put(scan->codecs[i], &bytes,
						 row->tts_values[scan->index->rd_index->indkey.values[i] - 1], false);
	if (bytes.len > MG_VERIFY_KEY_BYTES)
		return false;
	key->len = bytes.len;
	memcpy(key->bytes, bytes.data, bytes.len);
	return true;
}

/* The end of the caller's transaction closes the scan. */
static MgVerifyStatus
hash_rows(const Source *scan, const MgVerifyPiece *piece, Snapshot snapshot,
		  MgVerifyHashes *result)
{
	TupleTableSlot *row = table_slot_create(scan->table, NULL);
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "mgrepl verify row",
												  ALLOCSET_DEFAULT_SIZES);
	IndexScanDesc by_key = NULL;
	TableScanDesc whole = NULL;
	int64		checked = mgrepl_now_us();
	int64		deadline = checked + INT64CONST(1000) *
		(scan->index != NULL ? MG_VERIFY_PIECE_MS : MG_VERIFY_WHOLE_MS);

	if (scan->index != NULL)
	{
		ScanKeyData condition;
		int			n = piece->after.len > 0;

		if (n > 0)
			build_condition(scan, &piece->after, &condition);
		by_key = MgIndexBeginScan(scan->table, scan->index, snapshot, n);
		index_rescan(by_key, n > 0 ? &condition : NULL, n, NULL, 0);
	}
	else
		whole = table_beginscan_strat(scan->table, snapshot, 0, NULL, true, false);

	while (by_key != NULL ? index_getnext_slot(by_key, ForwardScanDirection, row) :
		   table_scan_getnextslot(whole, ForwardScanDirection, row))
	{
		MemoryContext outer = MemoryContextSwitchTo(scratch);
		MgValueHashes hashes = {0};
		int64		now;
		bool		is_last;

		slot_getallattrs(row);
		mgrepl_verify_hash_row(scan->hasher, row->tts_values, row->tts_isnull, &hashes);
		result->hashes[MG_HASH_EXACT] += mgrepl_verify_mix(1, hashes.exact);
		result->hashes[MG_HASH_LOOSE] += mgrepl_verify_mix(hashes.exact, hashes.loose);
		result->rows++;
		is_last = by_key != NULL && result->rows >= piece->rows &&
			save_key(scan, row, &result->last);
		MemoryContextSwitchTo(outer);
		MemoryContextReset(scratch);
		if (is_last)
			break;

		CHECK_FOR_INTERRUPTS();
		now = mgrepl_now_us();
		if (now - checked < WAITERS_CHECK_US)
			continue;
		checked = now;
		if (blocks_another_process(scan))
			return MG_VERIFY_BUSY;
		if (now > deadline)
			return by_key != NULL ? MG_VERIFY_SLOW : MG_VERIFY_SKIPPED;
	}
	return MG_VERIFY_HASHED;
}

/* As in the planner: an index over broken HOT chains does not serve older snapshots. */
static bool
is_too_new(Relation index)
{
	return index->rd_index->indcheckxmin &&
		!TransactionIdPrecedes(HeapTupleHeaderGetXmin(index->rd_indextuple->t_data),
							   TransactionXmin);
}

/*
 * Returns false if the table or one of its columns exists in this form only here.  Other local
 * changes, such as an index or a privilege, leave the rows comparable.
 */
static bool
inspect_local_changes(Oid relid, MgVerifyHashes *result)
{
	ListCell   *cell;

	foreach(cell, mgrepl_local_entries_of_table(relid))
	{
		const MgLocalEntry *entry = lfirst(cell);

		if (entry->change == MG_LOCAL_WRITTEN)
			result->flags |= MG_VERIFY_WRITTEN;
		if (entry->object.classId != RelationRelationId)
			continue;

		/* The entry of a dropped column has no column number, so test the type. */
		if (strstr(entry->type, " column") != NULL ||
			(entry->change == MG_LOCAL_CREATED && entry->object.objectId == relid))
			return false;
	}
	return true;
}

static MgVerifyStatus
hash_table(Relation table, const MgVerifyPiece *piece, Snapshot snapshot, MgVerifyHashes *result)
{
	Source		scan = {.table = table};
	uint64	   *shape = &result->hashes[MG_HASH_SHAPE];

	if (!inspect_local_changes(RelationGetRelid(table), result))
		return MG_VERIFY_SKIPPED;
	*shape = mgrepl_verify_mix(table->rd_rel->relkind, table->rd_rel->relispopulated);
	scan.hasher = mgrepl_verify_hasher(RelationGetDescr(table), shape);
	result->hashes[MG_HASH_DEFINITION] = hash_definition(table);
	if (!inspect_indexes(&scan, result) || (scan.index != NULL && is_too_new(scan.index)))
		return MG_VERIFY_BUSY;
	scan.n_keys = scan.index != NULL ? IndexRelationGetNumberOfKeyAttributes(scan.index) : 0;
	for (int i = 0; i < scan.n_keys; i++)
		scan.codecs[i] = mgrepl_codec_build(key_column(table, scan.index, i)->atttypid);
	result->hashes[MG_HASH_PLATFORM] = hash_platform(&scan);
	if (is_advisory(table, piece->name.schema))
		result->flags |= MG_VERIFY_ADVISORY;

	/* The key of the previous piece is meaningless after DDL. */
	if (piece->after.len > 0 && piece->shape != *shape)
		return MG_VERIFY_SKIPPED;
	result->pages = RelationGetNumberOfBlocks(table);
	if (scan.index == NULL && result->pages > MG_VERIFY_WHOLE_BYTES / BLCKSZ)
		return MG_VERIFY_SKIPPED;
	return hash_rows(&scan, piece, snapshot, result);
}

void
mgrepl_verify_hash_piece(const MgVerifyPiece *piece, Oid storage, char *serialized,
						 MgVerifyHashes *result)
{
	Snapshot	snapshot = RestoreSnapshot(serialized);
	Oid			relid;
	Oid			current;

	if (TransactionIdPrecedes(snapshot->xmin, TransactionXmin))
		return;
	PushActiveSnapshot(snapshot);
	snapshot = GetActiveSnapshot();
	if (piece->name.table[0] == '\0')
	{
		hash_table_list(piece->name.database, snapshot, result);
		return;
	}
	if (mgrepl_verify_is_privileges(&piece->name))
	{
		hash_privileges(piece->name.database, snapshot, result);
		return;
	}
	relid = find_table(&piece->name, &current);
	if (OidIsValid(relid) && !mgrepl_try_lock_relation(relid, AccessShareLock))
		return;
	if (find_table(&piece->name, &current) != relid || current != storage)
		return;

	/* A missing table has the shape 0. */
	result->status = !OidIsValid(relid) ? MG_VERIFY_HASHED :
		hash_table(table_open(relid, NoLock), piece, snapshot, result);
}

/* Verification runs no user code and reads only this node's files, so any evidence counts. */
void
mgrepl_verify_examine_error(const ErrorData *error)
{
	if (mgrepl_tablespaces_are_available() && mgrepl_damage_record_error(error, MG_EVIDENCE_VALUE))
		(void) pg_atomic_fetch_add_u32(&mgrepl_verify_shared->read_errors, 1);
}

/* ---- messages ---- */

const char *
mgrepl_verify_describe(const MgVerifyName *name)
{
	static char text[4 * NAMEDATALEN];
	int			len = name->table[0] == '\0' ? snprintf(text, sizeof(text), "the list of tables") :
		mgrepl_verify_is_privileges(name) ? snprintf(text, sizeof(text), "the privilege catalogs") :
		snprintf(text, sizeof(text), "table \"%s.%s\"", name->schema, name->table);

	if (name->database == 0)
		return text;
	snprintf(text + len, sizeof(text) - len, " in database \"%s\"", name->database_name);

	/* The other database can have another encoding. */
	if (!pg_verifymbstr(text, (int) strlen(text), true))
		for (char *c = text; *c != '\0'; c++)
			if (IS_HIGHBIT_SET(*c))
				*c = '?';
	return text;
}

void
mgrepl_verify_put_database(mg_buf *buf, const MgVerifyName *name)
{
	if (name->database == 0)
		return;
	mg_buf_put_u32(buf, name->database);
	mg_buf_put_text(buf, name->database_name);
}

void
mgrepl_verify_read_database(mg_reader *reader, MgVerifyName *name)
{
	name->database = 0;
	name->database_name[0] = '\0';
	if (mg_reader_left(reader) == 0)
		return;
	name->database = mg_read_u32(reader);
	mg_read_text(reader, name->database_name, NAMEDATALEN);
}

static void
put_key(mg_buf *buf, const MgVerifyKey *key)
{
	mg_buf_put_u16(buf, key->len);
	mg_buf_put(buf, key->bytes, key->len);
}

static void
read_key(mg_reader *reader, MgVerifyKey *key)
{
	key->len = mg_read_u16(reader);
	if (key->len > MG_VERIFY_KEY_BYTES)
	{
		reader->bad = true;
		key->len = 0;
	}
	mg_read_copy(reader, key->bytes, key->len);
}

void
mgrepl_verify_put_piece(mg_buf *buf, const MgVerifyPiece *piece)
{
	mg_buf_put_text(buf, piece->name.schema);
	mg_buf_put_text(buf, piece->name.table);
	mg_buf_put_u32(buf, piece->rows);
	mg_buf_put_u64(buf, piece->shape);
	put_key(buf, &piece->after);
	mgrepl_verify_put_database(buf, &piece->name);
}

void
mgrepl_verify_read_piece(mg_reader *reader, MgVerifyPiece *piece)
{
	mg_read_text(reader, piece->name.schema, NAMEDATALEN);
	mg_read_text(reader, piece->name.table, NAMEDATALEN);
	piece->rows = mg_read_u32(reader);
	piece->shape = mg_read_u64(reader);
	read_key(reader, &piece->after);
	mgrepl_verify_read_database(reader, &piece->name);
}

void
mgrepl_verify_put_hashes(mg_buf *buf, const MgVerifyHashes *hashes)
{
	mg_buf_put_u8(buf, hashes->status);
	mg_buf_put_u8(buf, hashes->flags);
	for (int i = 0; i < MG_HASH_COUNT; i++)
		mg_buf_put_u64(buf, hashes->hashes[i]);
	mg_buf_put_u64(buf, hashes->rows);
	mg_buf_put_u32(buf, hashes->pages);
	mg_buf_put_u64(buf, hashes->elapsed_us);
	put_key(buf, &hashes->last);
}

void
mgrepl_verify_read_hashes(mg_reader *reader, MgVerifyHashes *hashes)
{
	hashes->status = mg_read_u8(reader);
	hashes->flags = mg_read_u8(reader);
	for (int i = 0; i < MG_HASH_COUNT; i++)
		hashes->hashes[i] = mg_read_u64(reader);
	hashes->rows = mg_read_u64(reader);
	hashes->pages = mg_read_u32(reader);
	hashes->elapsed_us = mg_read_u64(reader);
	read_key(reader, &hashes->last);
	reader->bad |= hashes->status > MG_VERIFY_HASHED;
}
