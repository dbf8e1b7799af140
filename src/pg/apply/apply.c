/*
 * pg/apply/apply.c - writesets of other nodes become row changes here.
 *
 * An applier carries out; it decides nothing.  The origin has evaluated every
 * default, constraint, trigger, generated column, index expression and
 * permission under its own role, settings, clock and snapshot; whatever is
 * evaluated again can come out differently, and then the nodes differ.  So rows
 * are written to the table and its indexes without any of these, and the little
 * code of users that must run nevertheless (equality operators, casts of foreign
 * keys, an index that only this node has) runs as the table's owner in a
 * security-restricted operation.
 *
 * Segments.  The row events between two barriers (a statement, new contents of a table) form a
 * segment.  Rows that are only locked come first, then all changes and logical messages in the
 * order of the writeset.  The result does not depend on that order: a row is found as it was before
 * the segment, or by the event that has written it (pg/apply/chain.c), and uniqueness is checked at
 * the end of the writeset (pg/apply/index.c).
 *
 * A lock that the origin took after a row's last change comes after the changes here, too.  Taken
 * first, FOR UPDATE would mark the change as a key update, and a foreign key check with an older
 * snapshot would fail.
 *
 * Columns that arrive with the value that they have here keep the local datum.
 * Then heap_update sees the same bytes, keeps the update HOT, does not toast the
 * value again, and comes to the same lock strength as this file.  The exception is an
 * out-of-line value that logical decoding must report; see store_long_values_again().
 *
 * Rejected: the entry points of logical replication (ExecSimpleRelationInsert
 * and its kin), which check constraints, compute generated columns and fire
 * triggers; SPI with saved plans (14-18 us of CPU for a one-row UPDATE, without
 * any decoding; and rules, row security and search_path come in).
 */
#include "postgres.h"

#include "access/detoast.h"
#include "access/tableam.h"
#include "access/toast_compression.h"
#include "access/xact.h"
#include "catalog/catalog.h"
#include "catalog/namespace.h"
#include "commands/trigger.h"
#include "executor/executor.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "storage/lmgr.h"
#include "utils/datum.h"
#include "utils/inval.h"
#include "utils/lsyscache.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#include "core/buf.h"
#include "pg/apply/apply.h"
#include "pg/apply/apply_int.h"
#include "pg/apply/legacy.h"
#include "pg/apply/message.h"
#include "pg/apply/skipped_locks.h"
#include "pg/capture/evaluate.h"
#include "pg/capture/keys.h"
#include "pg/capture/relation.h"
#include "pg/commit/prepared.h"
#include "pg/ddl/apply.h"
#include "pg/ddl/reconcile/before.h"
#include "pg/ddl/reconcile/inlined.h"
#include "pg/node/ahead.h"
#include "pg/node/order.h"
#include "pg/nontable/large_object.h"
#include "pg/nontable/logical_message.h"
#include "pg/nontable/notify.h"
#include "pg/nontable/sequence.h"
#include "pg/submit/handover.h"
#include "pg/util/compat.h"
#include "pg/writeset/footprint.h"
#include "pg/writeset/in_trial.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/names.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/value.h"

static const char *
event_name(mg_event_type type)
{
	switch (type)
	{
		case MG_EVENT_RELATION:
			return "RELATION";
		case MG_EVENT_INSERT:
			return "INSERT";
		case MG_EVENT_UPDATE:
			return "UPDATE";
		case MG_EVENT_DELETE:
			return "DELETE";
		case MG_EVENT_STATEMENT:
			return "STATEMENT";
		case MG_EVENT_TRUNCATE:
			return "TRUNCATE";
		case MG_EVENT_SEQUENCE:
			return "SEQUENCE";
		case MG_EVENT_MESSAGE:
			return "MESSAGE";
		case MG_EVENT_LOCK:
			return "LOCK";
		case MG_EVENT_LOCK_TABLE:
			return "LOCK TABLE";
		case MG_EVENT_NOTIFY:
			return "NOTIFY";
		case MG_EVENT_LARGE_OBJECT:
			return "LARGE OBJECT";
		case MG_EVENT_PREPARED:
			return "PREPARED";
		case MG_EVENT_NONE:
		case MG_EVENT_TYPE_COUNT:
			break;
	}
	return "unknown event";
}

static void
add_error_context(void *arg)
{
	const MgApplyPoint *at = arg;

	if (at->name != NULL)
		errcontext("applying %s, %s on table \"%s.%s\"",
				   mgrepl_writeset_name(at->seqno), event_name(at->type),
				   at->name->schema, at->name->table);
	else
		errcontext("applying %s, %s",
				   mgrepl_writeset_name(at->seqno), event_name(at->type));
}

/* ---- as the owner ---- */

static void
take_search_path(MgOpenTable *t, const char *search_path)
{
	MgTable    *table = t->table;

	if (search_path == NULL || (table->search_path != NULL && strcmp(table->search_path, search_path) == 0))
		return;
	if (mgrepl_entered.table == t)
		mgrepl_table_leave();
	if (table->search_path != NULL)
		pfree(table->search_path);
	table->search_path = NULL;	/* in case the allocation fails */
	table->search_path = MemoryContextStrdup(TopMemoryContext, search_path);
}

/* ---- decoding ---- */

/* Spreads a row over the table's columns; the old one needs only those that find the row. */
static void
decode_row(MgTable *table, mg_reader *reader, MgRow *row, bool identity_only)
{
	row->all = reader->p;
	if (mg_read_u16(reader) != table->n_columns)
		mgrepl_value_damaged("wrong number of columns");

	for (int i = 0; i < table->n_columns; i++)
	{
		MgColumn   *column = &table->columns[i];
		int			att = column->att;
		int			status = mgrepl_field_next(reader, &row->bytes[att], &row->lens[att]);

		row->isnull[att] = true;
		row->unsent[att] = status == MG_FIELD_UNSENT;
		if (status == MG_FIELD_NULL || status == MG_FIELD_UNSENT || (identity_only && !column->is_identity))
			continue;
		if (status == MG_FIELD_COMPRESSED)
			row->values[att] = PointerGetDatum(mgrepl_field_get_compressed(column->codec, row->bytes[att], row->lens[att]));
		else
			row->values[att] = mgrepl_value_get(column->codec, row->bytes[att], row->lens[att]);
		row->isnull[att] = false;
	}
	if (reader->bad)
		mgrepl_value_damaged("a row");
	row->all_len = reader->p - row->all;
}

/* A row that is to be found or inserted must have been sent in full, where it matters. */
static void
require_sent(MgTable *table, const MgRow *row, bool identity_only)
{
	for (int i = 0; i < table->n_columns; i++)
		if (row->unsent[table->columns[i].att] &&
			(table->columns[i].is_identity || !identity_only))
			mgrepl_value_damaged("a value that is needed was not sent");
}

/* Which of our indexes the origin speaks of.  A nameless one has the digest of the one before it; earlier builds send none. */
static void
match_listed(MgTableRef *ref, MgOpenTable *t)
{
	for (int i = 0; i < ref->n_listed; i++)
	{
		MgListed   *listed = &ref->listed[i];
		const MgListed *digest = i + 1 < ref->n_listed && listed[1].name[0] == '\0' ? &listed[1] : NULL;

		listed->index = NULL;
		for (int k = 0; k < t->n_indexes; k++)
		{
			MgOpenIndex *index = &t->indexes[k];

			if (index->evaluated != NULL && !index->evaluated->is_own && strcmp(index->evaluated->name, listed->name) == 0 &&
				(index->evaluated->signature == listed->signature || mgrepl_evaluated_sign(index->evaluated) == listed->signature) &&
				(digest == NULL || index->evaluated->digest == digest->signature) &&
				index->evaluated->n_expressions == listed->n_expressions)
				listed->index = index;
		}
	}
	ref->listed_for = t;
	ref->listed_in = mgrepl_trx.openings;
}

/* What indexes with expressions or a predicate hold of the new row. */
static void
decode_listed(MgTableRef *ref, MgOpenTable *t, mg_reader *reader)
{
	if (ref->listed_for != t || ref->listed_in != mgrepl_trx.openings)
		match_listed(ref, t);
	for (int i = 0; i < t->n_indexes; i++)
		t->indexes[i].given = false;
	for (int i = 0; i < ref->n_listed; i++)
	{
		MgListed   *listed = &ref->listed[i];
		MgOpenIndex *index = listed->index;
		bool		holds = mg_read_u8(reader) != 0;

		if (index != NULL)
		{
			index->given = true;
			index->holds = holds;
		}
		for (int k = 0; holds && k < listed->n_expressions; k++)
		{
			const uint8 *bytes;
			uint32		len;
			int			status = mgrepl_field_next(reader, &bytes, &len);

			if (reader->bad || status == MG_FIELD_UNSENT || status == MG_FIELD_COMPRESSED)
				mgrepl_value_damaged("a value of an index");
			if (index == NULL)
				continue;
			index->isnull[k] = status == MG_FIELD_NULL;
			if (!index->isnull[k])
				index->values[k] = mgrepl_value_get(index->evaluated->codecs[k], bytes, len);
		}
	}
}

/* Fills old_row and new_row as far as the event has them; *key is the one that finds the row. */
static MgOpenTable *
decode_row_event(const mg_event *event, MgApplyPoint *at, const MgRow **key)
{
	mg_reader	reader;
	MgTableRef *ref;
	MgOpenTable *t;
	bool		writes = event->type == MG_EVENT_INSERT || event->type == MG_EVENT_UPDATE;
	int			flags;
	bool		has_old;
	bool		has_new;

	mg_reader_init(&reader, event->body, event->len);
	ref = mgrepl_find_ref(mg_read_u32(&reader));
	flags = mg_read_u8(&reader);
	has_old = (flags & MG_ROW_HAS_OLD) != 0;
	has_new = (flags & MG_ROW_HAS_NEW) != 0;
	if (has_new != writes || (has_old && event->type == MG_EVENT_INSERT) || (!has_old && !writes))
		mgrepl_value_damaged("a row event with the wrong parts");

	at->name = &ref->table->name;
	at->ref = ref;
	t = mgrepl_open_ref(ref);
	take_search_path(t, ref->search_path);
	mgrepl_ddl_renew_range_calls();
	if (t->table->search_path != NULL)
		mgrepl_ddl_renew_index_calls(t->rel, &t->table->functions_seen);
	mgrepl_table_enter(t);
	default_toast_compression = ref->compression;
	if (has_old)
		decode_row(t->table, &reader, &t->old_row, true);
	if (has_new)
	{
		decode_row(t->table, &reader, &t->new_row, false);
		decode_listed(ref, t, &reader);
	}
	at->row_flags = flags;
	if (flags & MG_ROW_FOLLOWS)
		at->follows = mg_read_u32(&reader);
	if (!mg_reader_done(&reader))
		mgrepl_value_damaged("a row event");

	*key = has_old ? &t->old_row : &t->new_row;
	if (event->type == MG_EVENT_INSERT)
		require_sent(t->table, &t->new_row, false);
	else if (t->table->identity.n == 0 && !has_old)
		mgrepl_value_damaged("the old row is needed and was not sent");
	else
		require_sent(t->table, *key, true);
	return t;
}

/*
 * Is it the bytes' fault?  Type input functions raise errors of many classes;
 * those of a lock, a cancel, or a lack of resources say nothing about the bytes.
 */
static bool
blames_bytes(int code)
{
	switch (ERRCODE_TO_CATEGORY(code))
	{
		case ERRCODE_TRANSACTION_ROLLBACK:
		case ERRCODE_INSUFFICIENT_RESOURCES:
		case ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE:
		case ERRCODE_OPERATOR_INTERVENTION:
		case ERRCODE_SYSTEM_ERROR:
			return false;
		default:
			return code != ERRCODE_DATA_CORRUPTED && code != ERRCODE_INDEX_CORRUPTED;
	}
}

/*
 * The same; whatever PostgreSQL says about bytes that it can't read becomes
 * one kind of error, and without the bytes, which are row values.
 */
static MgOpenTable *
decode_row_event_checked(const mg_event *event, MgApplyPoint *at, const MgRow **key)
{
	MemoryContext context = CurrentMemoryContext;
	MgOpenTable *volatile t = NULL;

	PG_TRY();
	{
		t = decode_row_event(event, at, key);
	}
	PG_CATCH();
	{
		int			code = geterrcode();

		if (!blames_bytes(code))
			PG_RE_THROW();
		MemoryContextSwitchTo(context);
		FlushErrorState();
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("writeset cannot be decoded: reading a row failed with SQLSTATE %s",
						unpack_sql_state(code))));
	}
	PG_END_TRY();
	return t;
}

/* ---- applying ---- */

static void
store_new_row(MgOpenTable *t)
{
	TupleTableSlot *slot = t->new_slot;
	int			natts = slot->tts_tupleDescriptor->natts;

	ExecClearTuple(slot);
	memcpy(slot->tts_values, t->new_row.values, sizeof(Datum) * natts);
	memcpy(slot->tts_isnull, t->new_row.isnull, sizeof(bool) * natts);
	ExecStoreVirtualTuple(slot);
}

/* A key may be stored otherwise and say the same, where an attribute of its type has been dropped since. */
static bool
says_the_same(const MgColumn *column, Datum a, Datum b)
{
	return datum_image_eq(a, b, column->byval, column->len) ||
		(column->is_key && !mgrepl_codec_is_exact(column->codec) && mgrepl_value_is_same(column->codec, a, b));
}

/*
 * A transaction that changes a row twice sends all of its values.  Where the whole old row has come,
 * that shows which names of objects were left alone (is_kept in pg/capture/capture.c).
 */
static bool
names_the_same(const MgOpenTable *t, const MgColumn *column)
{
	int			att = column->att;

	return t->table->identity.n == 0 && t->content.names_objects && !t->old_row.isnull[att] && !t->new_row.isnull[att] &&
		t->old_row.lens[att] == t->new_row.lens[att] && memcmp(t->old_row.bytes[att], t->new_row.bytes[att], t->new_row.lens[att]) == 0 &&
		mgrepl_codec_has_reg(column->codec);
}

/*
 * The local row with what differs in the new one; `*changed` is the set of
 * columns that differ.  Returns how strong a lock that needs.  The slot points
 * into local_slot, which must stay.  What the row still has of dropped columns goes,
 * as at the origin: the new row may need the room.
 */
static LockTupleMode
merge_new_row(MgOpenTable *t, Bitmapset **changed)
{
	TupleTableSlot *slot = t->new_slot;
	TupleTableSlot *local = t->local_slot;
	int			natts = slot->tts_tupleDescriptor->natts;
	LockTupleMode mode = LockTupleNoKeyExclusive;

	*changed = NULL;
	ExecClearTuple(slot);
	slot_getallattrs(local);
	memcpy(slot->tts_values, local->tts_values, sizeof(Datum) * natts);
	memcpy(slot->tts_isnull, local->tts_isnull, sizeof(bool) * natts);
	for (int i = 0; i < natts; i++)
		slot->tts_isnull[i] |= TupleDescAttr(slot->tts_tupleDescriptor, i)->attisdropped;

	for (int i = 0; i < t->table->n_columns; i++)
	{
		MgColumn   *column = &t->table->columns[i];
		int			att = column->att;
		bool		isnull = t->new_row.isnull[att];
		Datum		value = t->new_row.values[att];

		if (t->new_row.unsent[att] || names_the_same(t, column))
			continue;
		if (isnull == local->tts_isnull[att] &&
			(isnull || says_the_same(column, value, local->tts_values[att])))
			continue;
		slot->tts_values[att] = value;
		slot->tts_isnull[att] = isnull;
		*changed = bms_add_member(*changed, att + 1 - FirstLowInvalidHeapAttributeNumber);
		if (column->is_key)
			mode = LockTupleExclusive;
	}
	ExecStoreVirtualTuple(slot);
	return mode;
}

/*
 * Logical decoding omits an out-of-line value whose pointer an UPDATE has kept.  The origin does not
 * send such a value either.  So one that was sent is stored again, as on the origin, even if it is
 * equal to the old one.  This copies the local datum, which is already compressed.
 *
 * The row's identity is always sent, but with the old row only if it was assigned.  To store a key
 * again takes LockTupleExclusive, which needs the certification keys that "locks_keys" stands for.
 */
static void
store_long_values_again(MgOpenTable *t, bool has_old_row, bool locks_keys)
{
	TupleTableSlot *slot = t->new_slot;

	for (int i = 0; i < t->table->n_columns; i++)
	{
		const MgColumn *column = &t->table->columns[i];
		Datum	   *value = &slot->tts_values[column->att];

		if (column->len != -1 || t->new_row.unsent[column->att] || slot->tts_isnull[column->att] ||
			!VARATT_IS_EXTERNAL_ONDISK(DatumGetPointer(*value)))
			continue;
		if ((has_old_row || !column->is_identity) && (locks_keys || !column->is_key))
			*value = PointerGetDatum(detoast_external_attr((void *) DatumGetPointer(*value)));
	}
}

/* The rows as they are now; what is found by it is found as it was before the segment. */
static void
renew_snapshot(void)
{
	CommandId	first_command = GetActiveSnapshot()->curcid;

	PopActiveSnapshot();
	PushCopiedSnapshot(GetLatestSnapshot());
	GetActiveSnapshot()->curcid = first_command;
}

/* True: it is done.  False: the row was changed meanwhile, and is to be found again. */
static bool
check_lock(MgLockResult result)
{
	if (result == MG_LOCK_OWN)
		mgrepl_value_damaged("it changes a row twice");
	if (result == MG_LOCK_CHANGED)
		renew_snapshot();
	return result == MG_LOCK_OK;
}

/*
 * The row in local_slot is about to be changed.  If nobody had locked it when it was found, the
 * change itself locks it, which saves a record of WAL for each row.  Who comes between
 * the two is met as whoever holds an index entry is: the resolver clears it away.
 * `held` is stronger than `mode` where the origin has changed a key and put it back.
 */
static bool
lock_for_change(MgOpenTable *t, LockTupleMode mode, LockTupleMode held, const MgApplyPoint *at)
{
	return (held <= mode && mgrepl_row_is_free(t->local_slot)) ||
		check_lock(mgrepl_lock_row(t->rel, t->local_slot->tts_tid, t->lock_slot, Max(mode, held), 0, at->seqno));
}

/*
 * Each node reads from its own catalog how rows are named to certification.  Two nodes that do
 * it in different ways overwrite each other's updates, and stay equal: nothing else would tell.
 * One row of a table shows it.  A writeset with a statement may have names from both sides of that.
 */
static void
compare_keys(MgOpenTable *t, const MgApplyPoint *at)
{
	if (at->ref->keys_compared || (at->ws->header.flags & MG_WS_STATEMENT) != 0)
		return;
	at->ref->keys_compared = true;
	if (at->is_piece)
		at->ref->first_row = t->local_slot->tts_tid;
	else if (!mgrepl_keys_meet(mgrepl_relation_get(t->rel)->keys, t->local_slot, at->ws))
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the key of table \"%s.%s\" differs from the origin's", at->name->schema, at->name->table),
				 errdetail("The table's unique indexes, their names or its partitioned table differ, so conflicting changes to a row would not be detected."),
				 errhint("This node's schema differs from the cluster's. The node needs a state transfer.")));
}

/* Makes up for the comparisons that were due in pieces.  This transaction keeps the old rows alive. */
static void
compare_keys_of_pieces(MgApplyPoint *at)
{
	for (at->ref = mgrepl_trx.refs; at->ref < mgrepl_trx.refs + mgrepl_trx.n_refs; at->ref++)
	{
		MgOpenTable *t;

		if (!ItemPointerIsValid(&at->ref->first_row))
			continue;
		at->name = &at->ref->table->name;
		at->ref->keys_compared = false;
		t = mgrepl_open_ref(at->ref);
		mgrepl_table_enter(t);
		if (table_tuple_fetch_row_version(t->rel, &at->ref->first_row, SnapshotAny, t->local_slot))
			compare_keys(t, at);
		ExecClearTuple(t->local_slot);
	}
	at->ref = NULL;
	at->name = NULL;
	mgrepl_table_leave();
}

/* Fetches the row that the event at hand changes into local_slot. */
static void
fetch_old_row(MgOpenTable *t, const MgRow *key, MgApplyPoint *at)
{
	if (at->row_flags & MG_ROW_FOLLOWS)
		mgrepl_chain_fetch(&at->chains, at->follows, t);
	else
	{
		mgrepl_find_row(t, key, at);
		compare_keys(t, at);
	}
}

static void
apply_insert(MgOpenTable *t, bool more, MgApplyPoint *at)
{
	store_new_row(t);
	if (t->table->has_plain)
		mgrepl_shrink_row(t->table, t->new_slot);
	mgrepl_shrink_indexed(t, t->new_slot);
	mgrepl_insert_row(t, more, at);
	if (at->row_flags & MG_ROW_CONTINUES)
		mgrepl_chain_remember(&at->chains, t);
	ExecClearTuple(t->new_slot);
}

static void
apply_update(MgOpenTable *t, const MgRow *key, LockTupleMode held, MgApplyPoint *at)
{
	MgUpdateIndexes which = MG_UPDATE_NO_INDEX;
	Bitmapset  *changed;
	LockTupleMode mode;
	TM_FailureData failure;

	do
	{
		fetch_old_row(t, key, at);
		mode = merge_new_row(t, &changed);
		if (RelationIsLogicallyLogged(t->rel))
			store_long_values_again(t, key == &t->old_row, Max(mode, held) == LockTupleExclusive);
		if (t->table->has_plain)
			mgrepl_shrink_row(t->table, t->new_slot);
		mgrepl_shrink_indexed(t, t->new_slot);
	} while (!lock_for_change(t, mode, held, at) ||
			 !check_lock(mgrepl_lock_result(MgUpdateTuple(t->rel, &t->local_slot->tts_tid, t->new_slot,
														  GetCurrentCommandId(true), GetActiveSnapshot(),
														  &failure, &mode, &which))));

	if (at->row_flags & MG_ROW_CONTINUES)
		mgrepl_chain_remember(&at->chains, t);
	mgrepl_index_row(t, t->new_slot, changed, &which, at);
	if (changed != NULL)
		mgrepl_lock_referenced_when_due(t, t->new_slot, changed, at);
	ExecClearTuple(t->new_slot);
	ExecClearTuple(t->local_slot);
}

/* `moved`: a session that has waited for the row is told to try again, as at the origin, and not that there is none. */
static void
apply_delete(MgOpenTable *t, const MgRow *key, bool moved, MgApplyPoint *at)
{
	TM_FailureData failure;

	do
	{
		fetch_old_row(t, key, at);
	} while (!lock_for_change(t, LockTupleExclusive, LockTupleExclusive, at) ||
			 !check_lock(mgrepl_lock_result(MgDeleteTuple(t->rel, &t->local_slot->tts_tid, GetCurrentCommandId(true),
														  GetActiveSnapshot(), &failure, moved))));
	ExecClearTuple(t->local_slot);
}

/*
 * Who holds it otherwise is cleared away, as by a change.  That the row is not here is
 * no error: nothing depends on it.
 */
static void
apply_lock(MgOpenTable *t, const MgRow *key, LockTupleMode mode, const MgApplyPoint *at)
{
	while (mgrepl_seek_row(t, key, true, at) &&
		   mgrepl_lock_row(t->rel, t->local_slot->tts_tid, t->lock_slot, mode, TUPLE_LOCK_FLAG_LOCK_UPDATE_IN_PROGRESS,
						   at->seqno) == MG_LOCK_CHANGED)
		renew_snapshot();
	ExecClearTuple(t->local_slot);
}

/* Locks an identical row that has exactly these holders.  Returns false if there is none. */
static bool
lock_held_by(MgOpenTable *t, const MgRow *key, int holders, LockTupleMode mode, const MgApplyPoint *at)
{
	bool		found;

	while ((found = mgrepl_find_held_by(t, key, holders, at)) &&
		   mgrepl_lock_row(t->rel, t->local_slot->tts_tid, t->lock_slot, mode, TUPLE_LOCK_FLAG_LOCK_UPDATE_IN_PROGRESS,
						   at->seqno) == MG_LOCK_CHANGED)
		renew_snapshot();
	ExecClearTuple(t->local_slot);
	return found;
}

/*
 * A prepared transaction's lock on a row without a key.  All nodes must be left with as many identical
 * rows for each set of holders, or a later writeset could find no free one (decision 0123).
 */
static void
apply_prepared_lock(MgOpenTable *t, const MgRow *key, LockTupleMode mode, const MgApplyPoint *at)
{
	uint32		joined = 0;

	if (mode != LockTupleShare)
	{
		if (lock_held_by(t, key, MG_HELD_BY_NONE, mode, at))
			return;

		/* In the turn no insertion can be missing, so the writeset has changed the row itself. */
		if (at->in_turn)
			apply_lock(t, key, mode, at);
		else
			mgrepl_skipped_until_turn(at->seqno);
		return;
	}

	/* Which rows are shared depends on all earlier writesets, even those without a common key. */
	if (!at->in_turn)
	{
		mgrepl_skipped_until_turn(at->seqno);
		return;
	}

	/* Shared rows differ in their holders, so it takes all of them rather than choose. */
	if (!mgrepl_has_joined_rows(t, key))
	{
		while (lock_held_by(t, key, MG_HELD_PREPARED_SHARE, mode, at))
			joined++;
	}
	if (!mgrepl_use_joined_row(t, key, joined))
		(void) lock_held_by(t, key, MG_HELD_BY_NONE, mode, at);
}

static LockTupleMode
lock_mode_of(const mg_event *event)
{
	static const LockTupleMode modes[] = {
		[MG_KEY_KEY_SHARE] = LockTupleKeyShare,
		[MG_KEY_SHARE] = LockTupleShare,
		[MG_KEY_NO_KEY_UPDATE] = LockTupleNoKeyExclusive,
		[MG_KEY_UPDATE] = LockTupleExclusive
	};

	return modes[(event->body[MG_ROW_HEAD_BYTES - 1] >> MG_ROW_STRENGTH_SHIFT) & 3];
}

/* Only a writeset that is prepared is sure to have keys as strong as MG_ROW_WAS_LOCKED. */
static LockTupleMode
update_mode_of(const mg_event *event, const MgApplyPoint *at)
{
	if ((at->row_flags & MG_ROW_WAS_LOCKED) != 0 && (at->ws->header.flags & MG_WS_PREPARE) != 0)
		return LockTupleExclusive;
	return lock_mode_of(event);
}

static void
apply_row_event(const mg_event *event, bool more, MgApplyPoint *at)
{
	const MgRow *key;
	MgOpenTable *t = decode_row_event_checked(event, at, &key);

	if (unlikely(t->mode != RowExclusiveLock) && event->type != MG_EVENT_LOCK)
		ereport(ERROR,
				(mgrepl_errcode_prepared_lock(),
				 errmsg("a prepared transaction has locked table \"%s\", which writeset %llu changes",
						RelationGetRelationName(t->rel), (unsigned long long) at->seqno)));
	if (event->type == MG_EVENT_INSERT)
		apply_insert(t, more, at);
	else if (event->type == MG_EVENT_UPDATE)
		apply_update(t, key, update_mode_of(event, at), at);
	else if (event->type == MG_EVENT_DELETE)
		apply_delete(t, key, (event->body[MG_ROW_HEAD_BYTES - 1] & MG_ROW_MOVED) != 0, at);
	else if (t->table->identity.n == 0 && (at->ws->header.flags & MG_WS_PREPARE) != 0)
		apply_prepared_lock(t, key, lock_mode_of(event), at);
	else
		apply_lock(t, key, lock_mode_of(event), at);
	ResetPerTupleExprContext(t->estate);
}

/* ---- the other events ---- */

typedef struct MgNaming
{
	uint32		number;
	uint8		flags;
	MgTableName name;
	uint64		fingerprint;
	MgIdentity	identity;
	int			n_listed;
	MgListed   *listed;
	char	   *search_path;
} MgNaming;

static void
decode_relation_event(const mg_event *event, MgNaming *naming)
{
	mg_reader	reader;

	memset(naming, 0, sizeof(*naming));
	mg_reader_init(&reader, event->body, event->len);
	naming->number = mg_read_u32(&reader);
	naming->flags = mg_read_u8(&reader);
	mg_read_text(&reader, naming->name.schema, sizeof(naming->name.schema));
	mg_read_text(&reader, naming->name.table, sizeof(naming->name.table));
	naming->fingerprint = mg_read_u64(&reader);
	naming->identity.n = mg_read_u8(&reader);
	if (naming->identity.n > INDEX_MAX_KEYS)
		mgrepl_value_damaged("a table's row identity");
	for (int i = 0; i < naming->identity.n; i++)
		naming->identity.columns[i] = mg_read_u16(&reader);
	naming->n_listed = mg_read_u16(&reader);
	if (reader.bad || naming->n_listed > mg_reader_left(&reader))
		mgrepl_value_damaged("a table's name");
	naming->listed = MemoryContextAllocZero(mgrepl_trx.writeset_context, Max(naming->n_listed, 1) * sizeof(MgListed));
	for (int i = 0; i < naming->n_listed; i++)
	{
		mg_read_text(&reader, naming->listed[i].name, NAMEDATALEN);
		naming->listed[i].signature = mg_read_u64(&reader);
		naming->listed[i].n_expressions = mg_read_u16(&reader);
		if (naming->listed[i].n_expressions > INDEX_MAX_KEYS)
			mgrepl_value_damaged("a table's indexes");
	}
	if (naming->flags & MG_RELATION_PATH)
	{
		uint32		len = mg_read_u32(&reader);
		const uint8 *path = mg_read_bytes(&reader, len);

		if (path == NULL)
			mgrepl_value_damaged("a search_path");
		naming->search_path = MemoryContextAllocZero(mgrepl_trx.writeset_context, (Size) len + 1);
		memcpy(naming->search_path, path, len);
	}
	if (!mg_reader_done(&reader))
		mgrepl_value_damaged("a table's name");
}

/*
 * Long values are compressed as at the origin, in the table and in its indexes: an entry
 * of an index must have room here as it has there, also when the index is built later.
 */
static int
compression_of(int flags)
{
#ifdef USE_LZ4
	if (flags & MG_RELATION_LZ4)
		return TOAST_LZ4_COMPRESSION;
#endif
	return TOAST_PGLZ_COMPRESSION;
}

static void
apply_relation_event(const MgNaming *naming, MgApplyPoint *at)
{
	MgTable    *table = mgrepl_table_by_name(&naming->name);
	bool		only_locks = (naming->flags & MG_RELATION_LOCKS) != 0;
	MgTableRef *ref;

	at->name = &table->name;
	(void) mgrepl_table_use(table, naming->fingerprint, &naming->identity, only_locks);
	if (mgrepl_trx.n_refs == mgrepl_trx.refs_cap)
	{
		mgrepl_trx.refs_cap *= 2;
		mgrepl_trx.refs = repalloc(mgrepl_trx.refs, sizeof(MgTableRef) * mgrepl_trx.refs_cap);
	}
	ref = &mgrepl_trx.refs[mgrepl_trx.n_refs++];
	memset(ref, 0, sizeof(*ref));
	ref->number = naming->number;
	ref->fingerprint = naming->fingerprint;
	ref->identity = naming->identity;
	ref->only_locks = only_locks;
	ref->compression = compression_of(naming->flags);
	ref->search_path = naming->search_path;
	ref->table = table;
	ref->n_listed = naming->n_listed;
	ref->listed = naming->listed;
}

/* By this writeset.  The table may have got another description since, and with it another number.  Another one may have taken its name. */
static bool
was_emptied(const MgTable *table, Oid relid)
{
	for (int i = 0; i < mgrepl_trx.n_refs; i++)
		if (mgrepl_trx.refs[i].table == table && mgrepl_trx.refs[i].emptied == relid)
			return true;
	return false;
}

/* New contents of a table follow: the old ones go. */
static void
apply_truncate_event(const mg_event *event, MgApplyPoint *at)
{
	mg_reader	reader;
	MgTableRef *ref;
	Oid			relid;

	mg_reader_init(&reader, event->body, event->len);
	ref = mgrepl_find_ref(mg_read_u32(&reader));
	if (!mg_reader_done(&reader))
		mgrepl_value_damaged("a table to truncate");
	at->name = &ref->table->name;
	relid = RelationGetRelid(mgrepl_open_ref(ref)->rel);
	mgrepl_table_close(ref->table->open);
	LockRelationOid(relid, AccessExclusiveLock);
	mgrepl_ddl_empty_files(relid);
	ref->table->refilled_in = mgrepl_trx.stretch;
	ref->table->is_rewritten = was_emptied(ref->table, relid);
	ref->emptied = relid;
}

/*
 * As far as it keeps out who writes or locks: readers have no keys, and nothing that
 * the transaction did changes what they see.
 */
static void
apply_lock_table_event(const mg_event *event, MgApplyPoint *at)
{
	mg_reader	reader;
	MgTableRef *ref;
	LOCKMODE	mode;

	mg_reader_init(&reader, event->body, event->len);
	ref = mgrepl_find_ref(mg_read_u32(&reader));
	mode = mg_read_u8(&reader);
	if (!mg_reader_done(&reader) || mode < ShareUpdateExclusiveLock || mode > AccessExclusiveLock)
		mgrepl_value_damaged("a table's lock mode");
	at->name = &ref->table->name;
	mgrepl_lock_table(RelationGetRelid(mgrepl_open_ref(ref)->rel), Min(mode, ExclusiveLock), at->seqno);
}

/* The same for a partitioned table, which is known by its name alone.  False: the message is another one. */
static bool
apply_lock_partitioned(const mg_event *event, const MgApplyPoint *at)
{
	mg_reader	reader;
	MgTableName name;
	LOCKMODE	mode;
	Oid			relid;

	mg_reader_init(&reader, event->body, event->len);
	if (mg_read_u8(&reader) != MG_MESSAGE_LOCK_PARTITIONED)
		return false;
	mg_read_text(&reader, name.schema, sizeof(name.schema));
	mg_read_text(&reader, name.table, sizeof(name.table));
	mode = mg_read_u8(&reader);
	if (!mg_reader_done(&reader) || mode < ShareUpdateExclusiveLock || mode > AccessExclusiveLock)
		mgrepl_value_damaged("a table's lock mode");
	AcceptInvalidationMessages();
	relid = get_relname_relid(name.table, get_namespace_oid(name.schema, true));
	if (OidIsValid(relid))
		mgrepl_lock_table(relid, Min(mode, ExclusiveLock), at->seqno);
	return true;
}

static void
apply_barrier_event(const mg_event *event, MgApplyPoint *at)
{
	switch (event->type)
	{
		case MG_EVENT_STATEMENT:
			/* It may change any table, which must not be in use then. */
			mgrepl_tables_close_all();
			PushActiveSnapshot(GetLatestSnapshot());
			mgrepl_apply_cached_statements++;
			mgrepl_ddl_apply(event);
			PopActiveSnapshot();
			CommandCounterIncrement();
			return;
		case MG_EVENT_TRUNCATE:
			apply_truncate_event(event, at);
			return;
		case MG_EVENT_MESSAGE:
			if (!apply_lock_partitioned(event, at))
				mgrepl_apply_message(event, at->seqno);
			return;
		case MG_EVENT_SEQUENCE:
			mgrepl_sequence_apply(event, at->seqno);
			return;
		case MG_EVENT_LOCK_TABLE:
			apply_lock_table_event(event, at);
			return;
		case MG_EVENT_LARGE_OBJECT:
			mgrepl_large_object_apply(event);
			return;
		case MG_EVENT_PREPARED:
			mgrepl_prepared_apply(event, (at->ws->header.flags & MG_WS_STATEMENT) != 0);
			return;
		case MG_EVENT_NONE:
		case MG_EVENT_RELATION:
		case MG_EVENT_INSERT:
		case MG_EVENT_UPDATE:
		case MG_EVENT_DELETE:
		case MG_EVENT_LOCK:
		case MG_EVENT_NOTIFY:
		case MG_EVENT_TYPE_COUNT:
			break;
	}
	mgrepl_value_damaged("an event of unknown type");
}

/* ---- segments ---- */

static inline bool
is_row(mg_event_type type)
{
	return type == MG_EVENT_INSERT || type == MG_EVENT_UPDATE || type == MG_EVENT_DELETE ||
		type == MG_EVENT_LOCK;
}

/* The passes over a segment, in their order */
typedef enum Pass
{
	PASS_NONE = 0,
	PASS_FIRST_LOCKS = 1 << 0,
	PASS_CHANGES = 1 << 1,
	PASS_LAST_LOCKS = 1 << 2
} Pass;

/* Returns the pass that applies this event of a segment. */
static Pass
pass_of(const mg_event *event)
{
	if (event->type != MG_EVENT_LOCK)
		return is_row(event->type) || event->type == MG_EVENT_MESSAGE ? PASS_CHANGES : PASS_NONE;
	if (event->len >= MG_ROW_HEAD_BYTES &&
		(event->body[MG_ROW_HEAD_BYTES - 1] & MG_ROW_LOCKED_LAST) != 0)
		return PASS_LAST_LOCKS;
	return PASS_FIRST_LOCKS;
}

/*
 * Names the tables of the segment that begins at `start` and finds its end:
 * the first event that is not part of it.  Sets the passes that its row events
 * need.
 */
static uint64
survey_segment(const mg_writeset *ws, uint64 start, int *passes, MgApplyPoint *at)
{
	uint64		offset = start;
	uint64		end = start;
	mg_event	event;

	*passes = PASS_NONE;
	while (mg_writeset_next_event(ws, &offset, &event))
	{
		at->type = event.type;
		at->name = NULL;
		if (is_row(event.type))
			*passes |= pass_of(&event);
		else if (event.type == MG_EVENT_RELATION)
		{
			MgNaming	naming;

			decode_relation_event(&event, &naming);
			if ((naming.flags & MG_RELATION_BARRIER) && end != start)
				break;
			apply_relation_event(&naming, at);
		}
		else if (event.type == MG_EVENT_NOTIFY)
			mgrepl_notify_apply(&event);	/* has nothing to do with the rows on both sides of it */
		else if (!mgrepl_logical_message_is(&event))
			break;
		end = offset;
	}
	return end;
}

/* A row that is changed again is inserted alone, because its address is needed. */
static bool
can_be_batched(const mg_event *event)
{
	return event->type == MG_EVENT_INSERT && event->len >= MG_ROW_HEAD_BYTES &&
		(event->body[MG_ROW_HEAD_BYTES - 1] & MG_ROW_CONTINUES) == 0;
}

/* Can this event be inserted together with the one at `offset`? */
static bool
goes_on(const mg_event *event, uint64 offset, const MgApplyPoint *at)
{
	mg_event	next;

	return can_be_batched(event) && offset != at->segment_end && mg_writeset_next_event(at->ws, &offset, &next) &&
		can_be_batched(&next) && mg_load_u32(next.body) == mg_load_u32(event->body);
}

/* Applies the segment's events that belong to this pass. */
static void
apply_pass(Pass pass, MgApplyPoint *at)
{
	uint64		offset = at->segment_start;
	mg_event	event;

	while (offset != at->segment_end && mg_writeset_next_event(at->ws, &offset, &event))
	{
		if (pass_of(&event) != pass)
			continue;
		CHECK_FOR_INTERRUPTS();
		at->type = event.type;
		at->name = NULL;
		if (event.type == MG_EVENT_MESSAGE)
			mgrepl_logical_message_apply(&event);
		else
			apply_row_event(&event, goes_on(&event, offset, at), at);
		MemoryContextReset(mgrepl_trx.row_context);
	}
}

/* Returns where it ends. */
static uint64
apply_segment(uint64 start, MgApplyPoint *at)
{
	int			passes;

	PushActiveSnapshot(GetLatestSnapshot());
	mgrepl_trx.segments++;
	at->segment_start = start;
	at->segment_end = survey_segment(at->ws, start, &passes, at);
	if (passes & PASS_FIRST_LOCKS)
		apply_pass(PASS_FIRST_LOCKS, at);
	apply_pass(PASS_CHANGES, at);
	if (passes & PASS_LAST_LOCKS)
	{
		/*
		 * These locks are for the row versions that the changes have made.  The pass counts as a
		 * new segment, so that pg/apply/content.c discards the addresses that it has gathered.
		 */
		mgrepl_trx.segments++;
		CommandCounterIncrement();
		PopActiveSnapshot();
		PushActiveSnapshot(GetLatestSnapshot());
		apply_pass(PASS_LAST_LOCKS, at);
	}
	mgrepl_table_leave();
	PopActiveSnapshot();
	if (passes != PASS_NONE)
		CommandCounterIncrement();
	return at->segment_end;
}

/* The origin adds these messages when it cuts its events into pieces. */
static bool
only_divides_pieces(const mg_event *event)
{
	return event->type == MG_EVENT_MESSAGE && event->len > 0 &&
		(event->body[0] == MG_MESSAGE_PIECE || event->body[0] == MG_MESSAGE_CHAINS);
}

static void
apply_events(MgApplyPoint *at, uint64 offset)
{
	mg_event	event;
	uint64		next;
	mg_reader	regions;

	/* Skip the footprint, because a message would cost an empty segment. */
	if (offset == 0 && mgrepl_footprint_find(at->ws, &regions))
		(void) mg_writeset_next_event(at->ws, &offset, &event);
	for (;;)
	{
		offset = apply_segment(offset, at);
		CHECK_FOR_INTERRUPTS();
		at->name = NULL;

		/* What ended it is no part of the next one either, unless it names a table. */
		next = offset;
		if (!mg_writeset_next_event(at->ws, &next, &event))
			break;
		if (!only_divides_pieces(&event))
			mgrepl_trx.stretch++;
		if (event.type == MG_EVENT_RELATION)
			continue;
		at->type = event.type;
		apply_barrier_event(&event, at);
		MemoryContextReset(mgrepl_trx.row_context);
		offset = next;
	}
}

/* ---- transactions and writesets ---- */

/* What this transaction has applied of a writeset that was not complete yet */
static struct
{
	uint64		end;			/* the offset of the next event; 0: nothing */
	MgChains	chains;
	MgPostponed postponed;
}			pieces;

/*
 * A transaction that ended without mgrepl_apply_transaction_end is noticed by
 * its number: nothing that it left behind is touched.
 */
static void
begin_transaction(void)
{
	if (SessionReplicationRole != SESSION_REPLICATION_ROLE_REPLICA)
		elog(ERROR, "writesets must be applied under session_replication_role = replica");
	if (pg_get_client_encoding() != GetDatabaseEncoding())
		(void) SetClientEncoding(GetDatabaseEncoding());

	memset(&pieces, 0, sizeof(pieces));
	mgrepl_trx.serial++;
	mgrepl_trx.lxid = MgProcLxid(MyProc);
	mgrepl_trx.context = AllocSetContextCreate(TopTransactionContext, "mgrepl apply",
											   ALLOCSET_DEFAULT_SIZES);
	mgrepl_trx.writeset_context = AllocSetContextCreate(mgrepl_trx.context, "mgrepl apply writeset",
														ALLOCSET_DEFAULT_SIZES);
	mgrepl_trx.row_context = AllocSetContextCreate(mgrepl_trx.context, "mgrepl apply row",
												   ALLOCSET_DEFAULT_SIZES);
	mgrepl_trx.open = NULL;
	mgrepl_trx.refs_cap = 16;
	mgrepl_trx.refs = MemoryContextAlloc(mgrepl_trx.context, sizeof(MgTableRef) * mgrepl_trx.refs_cap);
	mgrepl_trx.n_refs = 0;
	mgrepl_entered.table = NULL;
	mgrepl_index_forget();
	if (!mgrepl_open.open)
		mgrepl_relation_sweep();	/* of compare_keys */
}

void
mgrepl_apply_init(void)
{
	mgrepl_tables_init();
}

/* Applies the events that follow the pieces so far, if there are any. */
static void
apply_new_events(MgApplyPoint *at)
{
	ErrorContextCallback callback = {error_context_stack, add_error_context, at};
	MemoryContext old;

	if (mgrepl_trx.lxid != MgProcLxid(MyProc))
		begin_transaction();
	at->in_turn = mgrepl_order_committed() + 1 == at->seqno;
	at->chains = pieces.chains;
	at->postponed = &pieces.postponed;
	if (pieces.end == 0)
	{
		mgrepl_trx.n_refs = 0;
		mgrepl_trx.stretch++;
		mgrepl_value_forget_named();
	}
	if (at->seqno != MG_AHEAD_SEQNO)
		mgrepl_names_change_by(at->seqno, at->ws);	/* else when its place is known */
	if ((at->ws->header.flags & MG_WS_STATEMENT) != 0)
		mgrepl_handover_wait_for_rollbacks();

	error_context_stack = &callback;
	old = MemoryContextSwitchTo(mgrepl_trx.row_context);

	if (pieces.end != 0 && !at->is_piece)
	{
		if ((at->ws->header.flags & MG_WS_STATEMENT) == 0)
			compare_keys_of_pieces(at);
		mgrepl_lock_postponed(at);
	}
	if (mg_writeset_event_format(at->ws) == MG_EVENT_FORMAT_1_0)
		mgrepl_apply_legacy(at);
	else
		apply_events(at, pieces.end);
	if (!at->is_piece)
		mgrepl_index_recheck(at);
	mgrepl_table_leave();

	MemoryContextSwitchTo(old);
	error_context_stack = callback.previous;
}

void
mgrepl_apply_piece(const mg_writeset *so_far)
{
	MgApplyPoint at = {.seqno = MG_AHEAD_SEQNO,.ws = so_far,.is_piece = true};

	apply_new_events(&at);
	pieces.end = so_far->header.events_len;
	pieces.chains = at.chains;
}

void
mgrepl_apply_writeset(const mg_writeset *ws, mg_seqno seqno)
{
	MgApplyPoint at = {.seqno = seqno,.ws = ws};

	apply_new_events(&at);
	memset(&pieces, 0, sizeof(pieces));
	MemoryContextReset(mgrepl_trx.writeset_context);
}

/* After an abort everything is gone already: relations and scans with the resource owner. */
void
mgrepl_apply_transaction_end(bool is_commit)
{
	if (is_commit && mgrepl_trx.lxid == MgProcLxid(MyProc))
	{
		mgrepl_tables_close_all();
		MemoryContextDelete(mgrepl_trx.context);
	}
	mgrepl_trx.lxid = InvalidLocalTransactionId;
	mgrepl_trx.serial++;
	mgrepl_trx.open = NULL;
	mgrepl_entered.table = NULL;
	mgrepl_index_forget();
}
