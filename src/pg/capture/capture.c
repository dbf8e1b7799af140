/*
 * pg/capture/capture.c - rows and statements into the open writeset of this backend.
 *
 * Rows arrive from pg/capture/written.c.  Each event notes the addresses of the row's versions, by
 * which pg/capture/emit.c links the events.
 *
 * Savepoints: nothing happens when a subtransaction starts.  The first change
 * captured at a nesting level notes where the writeset stood; a rollback of
 * that level, or of one below, cuts there.  (As PostgreSQL's own per-level
 * stacks do; rejected: a note per savepoint, paid also by those who never
 * write.)
 *
 * Values travel by pg/writeset/value.h.  A value that is stored out of line and that
 * an UPDATE did not touch is not sent, nor is such a one that names an object.
 *
 * The temporary file is not bound to a resource owner: it outlives portals and
 * subtransactions and is closed by mgrepl_capture_reset.  That needs no flush
 * and cannot fail, which BufFile could not promise.
 */
#include "postgres.h"

#include "access/heapam.h"
#include "access/htup_details.h"
#include "access/relation.h"
#include "access/tableam.h"
#include "access/toast_compression.h"
#include "access/xact.h"
#include "catalog/namespace.h"
#include "commands/trigger.h"
#include "executor/tuptable.h"
#include "fmgr.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "utils/datum.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/syscache.h"

#include "core/buf.h"
#include "core/writeset.h"
#include "host/os/memory.h"
#include "pg/capture/capture.h"
#include "pg/capture/evaluate.h"
#include "pg/capture/keys.h"
#include "pg/capture/relation.h"
#include "pg/capture/stream.h"
#include "pg/capture/unsent_locks.h"
#include "pg/capture/value_keys.h"
#include "pg/catalog/ddl_text.h"
#include "pg/catalog/local_objects.h"
#include "pg/conflict/conflict_log.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/node/shmem.h"
#include "pg/node/upgrade.h"
#include "pg/nontable/large_object.h"
#include "pg/util/acting.h"
#include "pg/util/compat.h"
#include "pg/util/guc.h"
#include "pg/util/run_as.h"
#include "pg/util/xact_state.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/cost.h"
#include "pg/writeset/custom_settings.h"
#include "pg/writeset/footprint.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/late_rows.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/names.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/statement.h"
#include "pg/writeset/table_info.h"
#include "pg/writeset/tree_keys.h"
#include "pg/writeset/value.h"

/* ---- beginning, savepoints, end ---- */

static void
cut_back(const MgPosition *to)
{
	mgrepl_stream_cut_back(to);
	for (uint32 i = to->n_tables; i < mgrepl_open.at.n_tables; i++)
		mgrepl_open.tables[i].current->announced = 0;
	for (uint32 i = 0; i < to->n_tables; i++)
		if (mgrepl_open.tables[i].emptied_at > to->bytes)
			mgrepl_open.tables[i].emptied_at = 0;	/* the TRUNCATE is rolled back, too */

	for (uint32 i = to->n_notified; i < mgrepl_open.at.n_notified; i++)
		(void) hash_search(mgrepl_open.is_notified, &mgrepl_open.notified[i], HASH_REMOVE, NULL);

	mgrepl_custom_settings_cut_back(to->bytes);

	/* The file may stay too long: it is written and read by offset. */
	if (to->bytes < mgrepl_open.spilled)
		mgrepl_open.spilled = to->bytes;
	mgrepl_open.buf.len = to->bytes - mgrepl_open.spilled;

	mgrepl_open.at = *to;
}

void
mgrepl_capture_withdraw_events(const MgPosition *from)
{
	uint32		n_keys = mgrepl_open.at.n_keys;

	cut_back(from);
	mgrepl_open.at.n_keys = n_keys;
}

void
mgrepl_capture_subxact(SubXactEvent event, SubTransactionId my, SubTransactionId parent)
{
	int			level;
	MgSavepoint *top;

	if (!mgrepl_open.open || mgrepl_open.n_savepoints == 0)
		return;
	level = GetCurrentTransactionNestLevel();
	top = &mgrepl_open.savepoints[mgrepl_open.n_savepoints - 1];
	if (top->level < level)
		return;

	switch (event)
	{
		case SUBXACT_EVENT_ABORT_SUB:
			cut_back(&top->start);
			mgrepl_open.n_savepoints--;
			break;
		case SUBXACT_EVENT_COMMIT_SUB:
			/* What it wrote belongs to its parent now, which may have a note already. */
			if (level == 2 || (mgrepl_open.n_savepoints > 1 && top[-1].level == level - 1))
				mgrepl_open.n_savepoints--;
			else
				top->level--;
			break;
		case SUBXACT_EVENT_START_SUB:
		case SUBXACT_EVENT_PRE_COMMIT_SUB:
			break;
	}
}

void
mgrepl_capture_reset(void)
{
	mgrepl_stream_reset();
	if (!mgrepl_open.open)
	{
		mgrepl_relation_sweep();	/* SERIALIZABLE readers use descriptions, too */
		return;
	}
	if (mgrepl_open.file > 0)
		FileClose(mgrepl_open.file);
	if (mgrepl_open.file_owner > 0)
		FileClose(mgrepl_open.file_owner);
	memset(&mgrepl_open, 0, sizeof(mgrepl_open));
	MemoryContextReset(mgrepl_writeset_cxt);
	mgrepl_relation_sweep();
}

/* ---- adding ---- */

void
mgrepl_capture_statement(const char *sql)
{
	static mg_buf body;			/* kept, so that an error leaks nothing */
	List	   *blanks;

	mgrepl_ddl_require_readable(sql);
	mgrepl_large_object_settle();	/* it may be about them */
	mgrepl_capture_prepare();
	mg_buf_reset(&body);
	blanks = mgrepl_ddl_encode(&body, sql);
	mgrepl_stream_note_ddl();
	if (blanks != NIL)
		mgrepl_stream_halt();	/* the event can still change */
	mgrepl_open_begin_event();
	mgrepl_open_put_body(&body);
	mgrepl_open_end_event(MG_EVENT_STATEMENT, 0, MG_LOCAL_BARRIER, NULL, NULL);
	mgrepl_custom_settings_keep_blanks(blanks, mgrepl_open.at.bytes - body.len);
}

static Oid
current_file(Oid relid)
{
	Relation	rel = try_relation_open(relid, NoLock);
	Oid			file = InvalidOid;

	if (rel != NULL)
	{
		file = rel->rd_rel->relfilenode;
		relation_close(rel, NoLock);
	}
	return file;
}

void
mgrepl_capture_truncate_begins(const List *relids)
{
	for (uint32 i = 0; relids != NIL && mgrepl_open.open && i < mgrepl_open.at.n_tables; i++)
	{
		MgAnnounced *table = &mgrepl_open.tables[i];

		if (!list_member_oid(relids, table->info.relid) || table->emptied_at != 0)
			continue;
		MG_ASSERT(mgrepl_open.at.n_barriers > 0);	/* the TRUNCATE is the last of them */
		table->moved = current_file(table->info.relid) != table->info.file;
		table->emptied_from = mgrepl_open.at.n_barriers;
	}
}

void
mgrepl_capture_truncated(const List *relids)
{
	for (uint32 i = 0; relids != NIL && mgrepl_open.open && i < mgrepl_open.at.n_tables; i++)
	{
		MgAnnounced *table = &mgrepl_open.tables[i];

		if (!list_member_oid(relids, table->info.relid) || table->moved || table->emptied_at != 0 ||
			current_file(table->info.relid) == table->info.file)
			continue;
		table->emptied_at = mgrepl_open.at.bytes;
		mgrepl_open.chained = true;
	}
}

static bool
same_identity(const MgRelInfo *a, const MgRelInfo *b)
{
	if (a->n_identity != b->n_identity)
		return false;
	for (int i = 0; i < a->n_identity; i++)
		if (a->identity_columns[i] != b->identity_columns[i])
			return false;
	return true;
}

/* By which of the columns that travel a row is found; none: by all of them. */
static void
put_identity_columns(mg_buf *body, const MgRelInfo *info)
{
	mg_buf_put_u8(body, info->n_identity);
	for (int i = 0; i < info->n_columns && info->n_identity > 0; i++)
		if (info->columns[i].is_identity)
			mg_buf_put_u16(body, i);
}

static bool
has_primary_key(const MgRelInfo *info)
{
	HeapTuple	index = SearchSysCacheCopy1(INDEXRELID, ObjectIdGetDatum(info->key));

	return HeapTupleIsValid(index) && ((Form_pg_index) GETSTRUCT(index))->indisprimary;
}

/*
 * Adds the branch keys of a table whose rows are only locked.  Unlike a writer, the transaction
 * passes DDL that locks the table in SHARE mode, and DDL on the tables that it references.
 */
static void
add_branches_of_locker(const MgRelInfo *info)
{
	bool		has_lasting_names = has_primary_key(info);
	ListCell   *cell;

	mgrepl_capture_key(mg_key_make(mgrepl_key_hash_database(), MG_KEY_KEY_SHARE));
	foreach(cell, lcons_oid(info->relid, mgrepl_tree_ancestors(info->relid)))
	{
		mgrepl_capture_key(mgrepl_tree_key(lfirst_oid(cell), MG_KEY_KEY_SHARE));
		if (!has_lasting_names)
			mgrepl_capture_key(mgrepl_tree_lockers_key(lfirst_oid(cell), MG_KEY_KEY_SHARE));
	}
}

/*
 * The table's first row in this writeset, or the first since its description
 * changed: its RELATION event and branch keys.  If its rows have moved to
 * another file meanwhile (CLUSTER), the addresses of before mean nothing any
 * longer; if they are found in another way, they are not to be found in both at
 * once: what was captured until now is settled first.
 *
 * "only_locks" means that only LOCK events follow.  It has no effect if the writeset already has
 * the table.
 */
static void
announce(MgRelInfo *info, Relation rel, bool only_locks)
{
	static mg_buf body;
	uint32		number = mgrepl_open.at.n_tables + 1;
	uint32		storage = number;
	bool		moved = false;
	bool		renamed = false;
	uint8		flags;

	for (uint32 i = 0; i < mgrepl_open.at.n_tables; i++)
	{
		const MgRelInfo *other = &mgrepl_open.tables[i].info;

		if (other->relid != info->relid)
			continue;
		only_locks = false;
		if (other->file == info->file)
			storage = mgrepl_open.tables[i].storage;
		else
			moved = true;
		renamed = !same_identity(other, info);
	}
	flags = renamed || (moved && storage == number) ? MG_RELATION_BARRIER : 0;
	if (default_toast_compression == TOAST_LZ4_COMPRESSION)
		flags |= MG_RELATION_LZ4;
	if (info->compared_by_users != NIL)
		flags |= MG_RELATION_PATH;
	if (only_locks)
		flags |= MG_RELATION_LOCKS;

	mg_buf_reset(&body);
	mg_buf_put_u32(&body, number);
	mg_buf_put_u8(&body, flags);
	mg_buf_put_text(&body, info->schema);
	mg_buf_put_text(&body, info->name);
	mg_buf_put_u64(&body, info->fingerprint);
	put_identity_columns(&body, info);

	/* Each index has its digest behind it, in the form of a nameless index: earlier builds pass over that. */
	mg_buf_put_u16(&body, 2 * info->n_evaluated);
	for (int i = 0; i < info->n_evaluated; i++)
	{
		mg_buf_put_text(&body, info->evaluated[i].name);
		mg_buf_put_u64(&body, info->evaluated[i].signature);
		mg_buf_put_u16(&body, info->evaluated[i].n_expressions);
		mg_buf_put_text(&body, "");
		mg_buf_put_u64(&body, info->evaluated[i].digest);
		mg_buf_put_u16(&body, 0);
	}
	if (info->compared_by_users != NIL)
	{
		char	   *path;

		if (mgrepl_acting_path_has_gap(rel, info->compared_by_users))
			mgrepl_names_hold_path();
		path = mgrepl_acting_path_for_owner(rel, info->compared_by_users);
		mg_buf_put_u32(&body, (uint32_t) strlen(path));
		mg_buf_put(&body, path, strlen(path));
		info->user = GetUserId();
		info->search_path = MemoryContextStrdup(mgrepl_writeset_cxt, namespace_search_path);
	}

	if (IsolationIsSerializable())
		mgrepl_value_keys_describe(info, rel);

	mgrepl_open_make_room((void **) &mgrepl_open.tables, mgrepl_open.at.n_tables, &mgrepl_open.cap_tables, sizeof(MgAnnounced));
	mgrepl_open.tables[mgrepl_open.at.n_tables] = (MgAnnounced) {
		.current = info,.info = *info,.storage = storage,.is_late = mgrepl_rows_are_late(rel)
	};
	mgrepl_open_begin_event();
	mgrepl_open_put_body(&body);
	mgrepl_open_end_event(MG_EVENT_RELATION, number, (flags & MG_RELATION_BARRIER) != 0 ? MG_LOCAL_BARRIER : 0, NULL, NULL);
	if (only_locks)
		add_branches_of_locker(info);
	else
		mgrepl_keys_branches(info->keys);

	info->announced = mgrepl_writeset_number;
	info->number = number;
	info->compression = default_toast_compression;
	info->role = SessionReplicationRole;
	mgrepl_open.at.n_tables++;
}

/* What of the session is announced with the table is still so. */
static inline bool
same_session(const MgRelInfo *info)
{
	return info->compression == default_toast_compression && info->role == SessionReplicationRole &&
		(info->compared_by_users == NIL || (info->user == GetUserId() && strcmp(info->search_path, namespace_search_path) == 0));
}

/* The description, named in the writeset; something of the table follows. */
static MgRelInfo *
announced(Relation rel, bool only_locks)
{
	MgRelInfo  *info;

	mgrepl_capture_prepare();
	info = mgrepl_relation_get(rel);
	if (info->announced != mgrepl_writeset_number || !same_session(info))
	{
		announce(info, rel, only_locks);
		mgrepl_unsent_check_table(rel);
		for (int i = 0; rel->trigdesc != NULL && i < rel->trigdesc->numtriggers; i++)
			mgrepl_xact()->may_defer_triggers |= rel->trigdesc->triggers[i].tgdeferrable;
		mgrepl_open.tables[info->number - 1].unchecked = mgrepl_relation_is_unchecked(rel);
		mgrepl_open.unchecked |= mgrepl_open.tables[info->number - 1].unchecked;
	}
	return info;
}

/* ---- rows ---- */

/* Both rows point to the very same value that is stored out of line. */
static bool
same_toast(TupleTableSlot *old, TupleTableSlot *new, int at)
{
	Datum		a;
	Datum		b = new->tts_values[at];

	if (!VARATT_IS_EXTERNAL_ONDISK(DatumGetPointer(b)))
		return false;
	slot_getsomeattrs(old, at + 1);
	a = old->tts_values[at];
	return !old->tts_isnull[at] && VARATT_IS_EXTERNAL_ONDISK(DatumGetPointer(a)) &&
		memcmp(DatumGetPointer(a), DatumGetPointer(b), VARSIZE_EXTERNAL(DatumGetPointer(b))) == 0;
}

/*
 * The new row's value, which is not null, is the old one's, and other nodes are to keep theirs.
 * Of an object that is gone each node has its own number, by which its other rows refer to this one.
 */
static bool
is_kept(const MgSentColumn *column, TupleTableSlot *old, TupleTableSlot *new)
{
	int			at = column->attnum - 1;
	Form_pg_attribute att;

	if (!column->has_reg)
		return column->toastable && same_toast(old, new, at);
	att = TupleDescAttr(new->tts_tupleDescriptor, at);
	slot_getsomeattrs(old, at + 1);
	return !old->tts_isnull[at] && datumIsEqual(old->tts_values[at], new->tts_values[at], att->attbyval, att->attlen);
}

/* A value that finds a row is never sent compressed, so the caller excludes those. */
static bool
is_sent_compressed(const MgSentColumn *column, Datum value)
{
	return column->toastable &&
		mgrepl_field_can_be_compressed(column->codec, value, column->uses_lz4) &&
		mgrepl_upgrade_is_complete();
}

/*
 * A row: u16 number of columns, a field for each.  identity_only: what finds
 * the row, null for the others.  `unchanged`: the old row; values that are kept
 * are not sent again, unless they find the row.  (Where the whole
 * row finds it, the old one has been sent.)
 */
static void
put_row(const MgRelInfo *info, TupleTableSlot *row, bool identity_only, TupleTableSlot *unchanged)
{
	StringInfo	out = &mgrepl_open.buf;

	slot_getallattrs(row);
	enlargeStringInfo(out, 2);
	mg_store_u16((uint8 *) out->data + out->len, info->n_columns);
	out->len += 2;
	for (int i = 0; i < info->n_columns; i++)
	{
		const MgSentColumn *column = &info->columns[i];
		int			at = column->attnum - 1;

		if (row->tts_isnull[at] || (identity_only && !column->is_identity))
			appendStringInfoCharMacro(out, MG_FIELD_NULL);
		else if (unchanged != NULL && (!column->is_identity || info->n_identity == 0) && is_kept(column, unchanged, row))
			appendStringInfoCharMacro(out, MG_FIELD_UNSENT);
		else if (!(column->is_identity && (identity_only || unchanged != NULL)) &&
				 is_sent_compressed(column, row->tts_values[at]))
		{
			mgrepl_open.has_compressed = true;
			mgrepl_field_put_compressed(out, row->tts_values[at]);
		}
		else
			mgrepl_field_put(column->codec, out, row->tts_values[at], false);
	}
}

/* Of each index that other nodes would have to evaluate: does it hold the row, and under what. */
static void
put_evaluated(const MgRelInfo *info, TupleTableSlot *row, uint64 number)
{
	for (int i = 0; i < info->n_evaluated; i++)
	{
		MgEvaluated *e = &info->evaluated[i];
		bool		holds = mgrepl_evaluate(e, row, number);

		appendStringInfoCharMacro(&mgrepl_open.buf, holds);
		for (int k = 0; holds && k < e->n_expressions; k++)
			mgrepl_field_put(e->codecs[k], &mgrepl_open.buf, e->values[e->places[k]], e->isnull[e->places[k]]);
		appendStringInfoCharMacro(&mgrepl_open.buf, false);	/* the nameless one holds no row */
	}
}

/* One changed row on its way into the writeset. */
typedef struct MgRowChange
{
	const MgRelInfo *info;
	TupleTableSlot *old;		/* to be sent as what finds the row; NULL: not needed, or none */
	TupleTableSlot *new;		/* NULL: none */
	TupleTableSlot *unchanged;	/* the old row of any UPDATE; see put_row() */
	mg_key_strength lock;		/* of a row that is locked only, or more than its change may show */
	bool		moved;			/* deleted here, because it goes to another partition */
	bool		was_locked;		/* MG_ROW_WAS_LOCKED */
	bool		locked_last;	/* MG_ROW_LOCKED_LAST */
	bool		was_own;		/* the transaction wrote the old row */
	uint64		number;			/* of the new row */
} MgRowChange;

static void
put_change(const MgRowChange *change)
{
	StringInfo	out = &mgrepl_open.buf;

	enlargeStringInfo(out, MG_ROW_HEAD_BYTES);
	mg_store_u32((uint8 *) out->data + out->len, change->info->number);
	out->data[out->len + 4] = (change->old != NULL ? MG_ROW_HAS_OLD : 0) | (change->new != NULL ? MG_ROW_HAS_NEW : 0) |
		(change->moved ? MG_ROW_MOVED : 0) | (change->was_locked ? MG_ROW_WAS_LOCKED : 0) |
		(change->locked_last ? MG_ROW_LOCKED_LAST : 0) |
		(change->was_own && change->info->n_identity == 0 ? MG_ROW_WAS_OWN : 0) | change->lock << MG_ROW_STRENGTH_SHIFT;
	out->len += MG_ROW_HEAD_BYTES;
	if (change->old != NULL)
		put_row(change->info, change->old, true, NULL);
	if (change->new != NULL)
	{
		put_row(change->info, change->new, false, change->unchanged);
		put_evaluated(change->info, change->new, change->number);
	}
}

/* What the session has set must not show in the writeset. */
static void
put_change_neutral(const MgRowChange *change)
{
	MG_RUN_WITH_SETTINGS(MG_RUN_UNDO_SETS | MG_RUN_SERVER_ENCODING);
	{
		mgrepl_value_set_neutral(change->info->needs);
		put_change(change);
	}
	MG_END_RUN();
}

static void
add_row(mg_event_type type, const MgRowChange *change, uint8 flags,
		const ItemPointerData *old, const ItemPointerData *new)
{
	const MgRelInfo *info = change->info;

	/*
	 * Before the event is begun, because it runs functions of users, which may
	 * write; and in the session as it is, not in the neutral one.
	 */
	for (int i = 0; i < info->n_evaluated && change->new != NULL; i++)
		(void) mgrepl_evaluate(&info->evaluated[i], change->new, change->number);

	/* The footprint needs an update's old version even if the event omits it. */
	mgrepl_footprint_add_change(info, mgrepl_keys_table(info->keys), type,
								change->old != NULL ? change->old : change->unchanged, change->new);
	mgrepl_open_begin_event();
	if (info->needs == 0 ||
		(info->needs == MG_NEEDS_ENCODING &&
		 (pg_get_client_encoding() == GetDatabaseEncoding() || pg_get_client_encoding() == PG_SQL_ASCII)))
		put_change(change);
	else
		put_change_neutral(change);
	if ((type == MG_EVENT_INSERT || type == MG_EVENT_UPDATE) && !info->uses_reserve)
		mgrepl_space_add(mgrepl_open.spilled + mgrepl_open.buf.len - mgrepl_open.at.bytes, info->in_tablespace);
	mgrepl_open_end_event(type, info->number, flags, old, new);
	if (flags & MG_LOCAL_OWN)
		mgrepl_open.chained = true;
	if (change->old != NULL && info->n_identity == 0)
		mgrepl_open.by_content = true;
}

/* Returns the header of a stored row version, or NULL if its table access method has none. */
static HeapTupleHeader
header_of(TupleTableSlot *row)
{
	return TTS_IS_BUFFERTUPLE(row) ? ExecFetchSlotHeapTuple(row, false, NULL)->t_data : NULL;
}

/* Was the row version made by this transaction? */
static bool
is_own_version(TupleTableSlot *row)
{
	HeapTupleHeader header = header_of(row);

	/* Another table access method does not say: look for the version that this one replaces. */
	return header == NULL || TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetRawXmin(header));
}

/* PostgreSQL marks the old version, so that whoever has waited for the row does not take it for deleted. */
static bool
has_moved(TupleTableSlot *row)
{
	HeapTupleHeader header = header_of(row);

	return header != NULL && HeapTupleHeaderIndicatesMovedPartitions(header);
}

/* An update keeps a stronger lock that its transaction had on the old version. */
static bool
is_locked_for_update(TupleTableSlot *row)
{
	HeapTupleHeader header = header_of(row);

	return header != NULL && (header->t_infomask2 & HEAP_KEYS_UPDATED) != 0;
}

static bool
identity_changed(const MgRelInfo *info, Relation rel, TupleTableSlot *old, TupleTableSlot *new)
{
	if (info->n_identity == 0)
		return true;
	for (int i = 0; i < info->n_identity; i++)
		if (!mgrepl_keys_same(rel, info->identity_columns[i], old, new))
			return true;
	return false;
}

/*
 * Returns true if an index cannot be evaluated for a row whose index entries PostgreSQL is about to
 * insert.  The error is then left to PostgreSQL, which first reports those of earlier indexes.
 */
static bool
is_bound_to_fail(Relation rel, const MgRowChange *change)
{
	const MgRelInfo *info = change->info;
	HeapTupleHeader header;

	if (info->n_evaluated == 0 || mgrepl_rows_are_late(rel))
		return false;
	header = header_of(change->new);
	if (header == NULL || HeapTupleHeaderIsHeapOnly(header))
		return false;
	for (int i = 0; i < info->n_evaluated; i++)
	{
		MgEvaluated *e = &info->evaluated[i];

		if (!e->can_fail || e->busy || mgrepl_try_evaluate(e, change->new, change->number))
			continue;
		if (e->was_reentered)
			return false;		/* only mgrepl's call fails, so mgrepl must report it */
		mgrepl_open.at.lacks_row = true;
		return true;
	}
	return false;
}

static void
capture_insert(MgRelInfo *info, Relation rel, TupleTableSlot *new)
{
	MgRowChange change = {.info = info,.new = new,.number = ++mgrepl_open.rows};

	if (is_bound_to_fail(rel, &change))
		return;
	mgrepl_keys_insert(info->keys, new, change.number);
	add_row(MG_EVENT_INSERT, &change, 0, NULL, &new->tts_tid);
}

static void
capture_update(MgRelInfo *info, Relation rel, TupleTableSlot *old, TupleTableSlot *new)
{
	bool		own = is_own_version(old);
	uint64		old_number = ++mgrepl_open.rows;
	MgRowChange change = {.info = info,.new = new,.number = ++mgrepl_open.rows};
	bool		was_locked = is_locked_for_update(old);

	/*
	 * After FOR UPDATE, the heap counts any update as one of the keys, and so must appliers.  An upsert or a BEFORE trigger
	 * takes that lock if a key is assigned.  In optimistic mode, it would fail the transactions that reference the row.
	 */
	bool		locks_keys = was_locked && mgrepl_is_transparent();

	if (is_bound_to_fail(rel, &change))
		return;
	mgrepl_unsent_check_change(rel, old, new, own);
	change.was_own = own;

	/* Appliers may see no change in a key that is changed twice, or is assigned its old value. */
	if (mgrepl_keys_update(info->keys, rel, old, old_number, new, change.number, locks_keys) != MG_KEY_UPDATE)
		change.was_locked = was_locked;
	else
		change.lock = MG_KEY_UPDATE;
	if (identity_changed(info, rel, old, new))
		change.old = old;
	change.unchanged = old;
	if (info->n_identity == 0)
		mgrepl_cost_note_search(rel);
	add_row(MG_EVENT_UPDATE, &change, own ? MG_LOCAL_OWN : 0, &old->tts_tid, &new->tts_tid);
}

static void
capture_delete(MgRelInfo *info, Relation rel, TupleTableSlot *old)
{
	MgRowChange change = {.info = info,.old = old,.moved = has_moved(old)};
	bool		own = is_own_version(old);

	mgrepl_unsent_check_change(rel, old, NULL, own);
	change.was_own = own;
	mgrepl_keys_delete(info->keys, old, ++mgrepl_open.rows);
	if (info->n_identity == 0)
		mgrepl_cost_note_search(rel);
	add_row(MG_EVENT_DELETE, &change, own ? MG_LOCAL_OWN : 0, &old->tts_tid, NULL);
}

/*
 * Other nodes would not receive the value of a pending column.  Such columns are the last ones of
 * their table, so the loop is normally empty.
 */
static inline void
check_pending(const MgRelInfo *info, Relation rel, TupleTableSlot *row)
{
	TupleDesc	desc = RelationGetDescr(rel);

	for (int i = info->n_columns > 0 ? info->columns[info->n_columns - 1].attnum : 0; i < desc->natts; i++)
	{
		Form_pg_attribute att = TupleDescAttr(desc, i);
		bool		isnull;
		bool		default_isnull;
		Datum		value;
		Datum		default_value;

		if (att->attisdropped || !MgColumnIsStored(att))
			continue;
		value = slot_getattr(row, att->attnum, &isnull);
		default_value = mgrepl_local_pending_value(rel, att->attnum, &default_isnull);
		if (isnull != default_isnull || (!isnull && !datum_image_eq(value, default_value, att->attbyval, att->attlen)))
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
					 errmsg("column \"%s\" of table \"%s\" can only hold its default value during a rolling upgrade",
							NameStr(att->attname), RelationGetRelationName(rel)),
					 errdetail("The column has not been added on all nodes yet."),
					 errhint("Add it on the nodes that mgrepl.drift shows. If there are none, call mgrepl.finish_schema_upgrade()."),
					 mgrepl_errfinal()));
	}
}

void
mgrepl_capture_change(Relation rel, TupleTableSlot *old, TupleTableSlot *new)
{
	MgRelInfo  *info = announced(rel, false);

	mgrepl_conflict_note_write(info->relid, info->schema, info->name);

	/* This comes first, because an index expression can cause the description to be replaced. */
	if (IsolationIsSerializable())
		mgrepl_value_keys_write(info->value_keys, rel, old != NULL ? old : new, old != NULL ? new : NULL);
	if (new != NULL)
		check_pending(info, rel, new);
	if (old == NULL)
		capture_insert(info, rel, new);
	else if (new == NULL)
		capture_delete(info, rel, old);
	else
		capture_update(info, rel, old, new);
	if (IsolationIsSerializable() && old != NULL)
		mgrepl_keys_serializable_write(info->keys, rel, old);
	if (IsolationIsSerializable() && new != NULL)
		mgrepl_keys_serializable_write(info->keys, rel, new);
}

/* ---- locks ---- */

uint32
mgrepl_capture_serializable(mg_key *keys)
{
	uint32		n = mgrepl_open.open ? mgrepl_open.at.n_tables : 0;

	for (uint32 i = 0; i < n && keys != NULL; i++)
	{
		const MgRelInfo *info = &mgrepl_open.tables[i].info;

		keys[i] = mg_key_make(mgrepl_key_hash_serializable(info->schema, info->name), MG_KEY_NO_KEY_UPDATE);
	}
	return n;
}

void
mgrepl_capture_locks_begin(void)
{
	mg_keys_normalize(mgrepl_open.keys, &mgrepl_open.at.n_keys);
	mgrepl_open.n_sorted_keys = mgrepl_open.at.n_keys;
}

bool
mgrepl_capture_finds_rows(Relation rel)
{
	return mgrepl_relation_get(rel)->n_identity > 0;
}

void
mgrepl_capture_locked_row(Relation rel, TupleTableSlot *row, mg_key_strength strength)
{
	/*
	 * No change follows, because locks are captured last.  Appliers take a writer's lock on the
	 * table for a prepared transaction, so it then needs a writer's keys.
	 */
	MgRelInfo  *info = announced(rel, !mgrepl_xact()->preparing);
	MgRowChange change = {.info = info,.old = row,.lock = strength};

	/*
	 * A key that is there already says that appliers take the lock by themselves.  They may not if the change
	 * was undone: a child has come and gone, or a unique value is the old one again.
	 * The two strengths in between come from a change of the row itself.
	 */
	bool		may_be_undone = mgrepl_open.chained && (strength == MG_KEY_KEY_SHARE || strength == MG_KEY_UPDATE);

	/* Appliers must open the table, because a prepared transaction keeps its lock on the origin. */
	bool		opens_table = strength == MG_KEY_KEY_SHARE && mgrepl_xact()->preparing;

	/* A change of an identical row has the same key, but does not hold this one. */
	bool		counts_rows = info->n_identity == 0 && mgrepl_xact()->preparing;

	/* Only FOR UPDATE is stronger than a change, so the order of other locks has no effect. */
	change.locked_last = strength == MG_KEY_UPDATE && is_own_version(row) &&
		table_tuple_satisfies_snapshot(rel, row, SnapshotSelf);
	if (mgrepl_keys_lock(info->keys, row, ++mgrepl_open.rows, strength) || may_be_undone || opens_table || counts_rows)
		add_row(MG_EVENT_LOCK, &change, 0, NULL, NULL);
}

void
mgrepl_capture_locked_table(Relation rel, LOCKMODE mode)
{
	static mg_buf body;
	const char *schema = get_namespace_name(RelationGetNamespace(rel));
	MgRelInfo  *info;
	ListCell   *cell;

	foreach(cell, mgrepl_tree_ancestors(RelationGetRelid(rel)))
		mgrepl_capture_key(mgrepl_tree_key(lfirst_oid(cell), MG_KEY_SHARE));

	/* Writers have KEY SHARE on this key, which SHARE UPDATE EXCLUSIVE lets pass. */
	mgrepl_capture_key(mg_key_make(mgrepl_key_hash_table(schema, RelationGetRelationName(rel)),
								   mode == ShareUpdateExclusiveLock ? MG_KEY_NO_KEY_UPDATE : MG_KEY_UPDATE));
	mg_buf_reset(&body);
	if (rel->rd_rel->relkind == RELKIND_PARTITIONED_TABLE)
	{
		/* It has no rows to be announced for. */
		mg_buf_put_u8(&body, MG_MESSAGE_LOCK_PARTITIONED);
		mg_buf_put_text(&body, schema);
		mg_buf_put_text(&body, RelationGetRelationName(rel));
		mg_buf_put_u8(&body, mode);
		mgrepl_capture_message(&body);
		return;
	}
	info = announced(rel, false);
	mg_buf_put_u32(&body, info->number);
	mg_buf_put_u8(&body, mode);
	mgrepl_open_begin_event();
	mgrepl_open_put_body(&body);
	mgrepl_open_end_event(MG_EVENT_LOCK_TABLE, info->number, MG_LOCAL_BARRIER, NULL, NULL);
}

/* ---- the contents of a table as a whole ---- */

void
mgrepl_capture_contents_begin(Relation rel)
{
	static mg_buf body;
	MgRelInfo  *info = announced(rel, false);

	if (rel->rd_createSubid == InvalidSubTransactionId && rel->rd_rel->relkind != RELKIND_MATVIEW)
		mgrepl_unsent_note();	/* appliers lock more to replace its contents */
	mgrepl_stream_note_ddl();
	mg_buf_reset(&body);
	mg_buf_put_u32(&body, info->number);
	mgrepl_open_begin_event();
	mgrepl_open_put_body(&body);
	mgrepl_open_end_event(MG_EVENT_TRUNCATE, info->number, MG_LOCAL_BARRIER, NULL, NULL);
}

void
mgrepl_capture_untold(Relation rel, TupleTableSlot *row, bool gone)
{
	MgRelInfo  *info = announced(rel, false);
	MgRowChange change = {.info = info,.number = ++mgrepl_open.rows};

	if (RelationGetFKeyList(rel) != NIL)
		mgrepl_unsent_note();	/* only appliers lock the referenced rows */
	if (gone)
	{
		change.old = row;
		add_row(MG_EVENT_DELETE, &change, is_own_version(row) ? MG_LOCAL_OWN : 0, &row->tts_tid, NULL);
	}
	else
	{
		change.new = row;
		add_row(MG_EVENT_INSERT, &change, 0, NULL, &row->tts_tid);
	}
}
