/*
 * pg/apply/content.c - a row that has no key: the identical one.
 *
 * Identical, not equal: 1.0 and 1.00 are equal, and the origin has changed one
 * of them.  What travels of a value is the same for the same value (pg/writeset/value.h),
 * so two values are identical if their bytes are, here or as they travel.  Of
 * several identical rows it does not matter which one goes, as long as each
 * event takes another one.
 *
 * Where an index covers some of the columns, only the rows that it gives are
 * compared; else all of them.  That is too slow for a statement that changes
 * many rows of a large table: after a while the rows that the segment changes
 * are gathered in one pass over the table, by a hash of their content.  What was
 * gathered is a hint: each row is compared again, and looked for if it is gone.
 *
 * A value may name an object (regclass) that has been dropped since.  Then nothing but a
 * number is left of it, another one on each node.  So a row that is not found is looked
 * for once more, and all such numbers count as one.
 */
#include "postgres.h"

#include "access/genam.h"
#include "access/htup_details.h"
#include "access/relscan.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "utils/datum.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"

#include "pg/apply/apply_int.h"
#include "pg/commit/prepared.h"
#include "pg/writeset/value.h"

/* Gathering costs a pass over the table in which each row is encoded. */
#define GATHER_AFTER_ROWS		10000	/* compared in this segment, */
#define GATHER_ROWS_PER_SEARCH	100	/* by searches that are this bad, */
#define GATHER_MIN_EVENTS		16	/* and for this many events at least */

/* ---- comparing ---- */

bool
mgrepl_set_finder_keys(MgOpenTable *t, const MgRow *key)
{
	MgTable    *table = t->table;

	for (int i = 0; i < table->n_finder; i++)
	{
		ScanKey		skey = &table->finder_keys[i];
		int			att = table->finder_attnos[i] - 1;

		if (key->isnull[att] && table->finds_one)
			return false;
		skey->sk_flags = key->isnull[att] ? SK_ISNULL | SK_SEARCHNULL : 0;
		skey->sk_argument = key->isnull[att] ? (Datum) 0 : key->values[att];
	}
	return true;
}

static bool
value_is_identical(MgOpenTable *t, MgColumn *column, const MgRow *key, Datum here)
{
	int			att = column->att;
	StringInfoData bytes;
	bool		identical;

	if (datum_image_eq(here, key->values[att], column->byval, column->len))
		return true;
	if (t->content.gone_are_one && mgrepl_codec_names_objects(column->codec))
		return mgrepl_value_is_same(column->codec, here, key->values[att]);
	if (mgrepl_codec_is_exact(column->codec))
		return false;
	initStringInfo(&bytes);
	mgrepl_value_put(column->codec, &bytes, here);
	identical = bytes.len == key->lens[att] && memcmp(bytes.data, key->bytes[att], bytes.len) == 0;
	pfree(bytes.data);
	return identical;
}

static bool
row_is_identical(MgOpenTable *t, const MgRow *key)
{
	TupleTableSlot *slot = t->local_slot;

	slot_getallattrs(slot);
	for (int i = 0; i < t->table->n_columns; i++)
	{
		MgColumn   *column = &t->table->columns[i];
		int			att = column->att;

		if (!column->is_identity)
			continue;
		if (slot->tts_isnull[att] != key->isnull[att])
			return false;
		if (!key->isnull[att] && !value_is_identical(t, column, key, slot->tts_values[att]))
			return false;
	}
	return true;
}

/*
 * Seen as it was before the segment, but an event of the segment has changed it
 * already; or a prepared transaction has, which means that one and no other.
 */
static bool
is_done(MgOpenTable *t)
{
	HeapTupleHeader header;
	TransactionId xid;

	if (!TTS_IS_BUFFERTUPLE(t->local_slot))
		return false;
	header = ((BufferHeapTupleTableSlot *) t->local_slot)->base.tuple->t_data;
	if ((header->t_infomask & HEAP_XMAX_INVALID) || HEAP_XMAX_IS_LOCKED_ONLY(header->t_infomask))
		return false;
	xid = HeapTupleHeaderGetUpdateXid(header);
	return TransactionIdIsCurrentTransactionId(xid) || mgrepl_prepared_is(xid);
}

static bool
is_it(MgOpenTable *t, const MgRow *key, MemoryContext scratch)
{
	MemoryContext old = MemoryContextSwitchTo(scratch);
	bool		found;

	CHECK_FOR_INTERRUPTS();
	t->content.looked_at++;
	found = !is_done(t) && row_is_identical(t, key);
	MemoryContextSwitchTo(old);
	MemoryContextReset(scratch);
	return found;
}

/* ---- one by one ---- */

static bool
search_index(MgOpenTable *t, const MgRow *key, MemoryContext scratch)
{
	MgTable    *table = t->table;
	MemoryContext old;
	bool		found = false;

	(void) mgrepl_set_finder_keys(t, key);

	/* As in mgrepl_next_in_index. */
	old = MemoryContextSwitchTo(mgrepl_trx.context);
	t->scan->xs_snapshot = GetActiveSnapshot();
	index_rescan(t->scan, table->finder_keys, table->n_finder, NULL, 0);
	while (!found && index_getnext_slot(t->scan, ForwardScanDirection, t->local_slot))
		found = is_it(t, key, scratch);
	index_rescan(t->scan, NULL, table->n_finder, NULL, 0);
	MemoryContextSwitchTo(old);
	return found;
}

static bool
search_table(MgOpenTable *t, const MgRow *key, MemoryContext scratch)
{
	TableScanDesc scan = table_beginscan(t->rel, GetActiveSnapshot(), 0, NULL);
	bool		found = false;

	while (!found && table_scan_getnextslot(scan, ForwardScanDirection, t->local_slot))
		found = is_it(t, key, scratch);
	if (found)
	{
		ItemPointerData tid = t->local_slot->tts_tid;

		/* The slot borrows a part of the scan: fetched by its address the row has all that it needs. */
		found = table_tuple_fetch_row_version(t->rel, &tid, GetActiveSnapshot(), t->local_slot);
		MG_ASSERT(found);
	}
	table_endscan(scan);
	return found;
}

/* ---- many at once ---- */

/* Where the rows with one content are. */
typedef struct MgPlaces
{
	uint64		hash;			/* of the row as it travels */
	uint32		wanted;			/* events that change such a row */
	uint32		found;
	uint32		used;
	uint32		first;			/* tids[first], room for `wanted` */
} MgPlaces;

static uint64
content_hash(MgOpenTable *t, const uint8 *row, uint32 len)
{
	uint64		hash = 0;
	mg_reader	reader;
	int			n;

	if (!t->content.names_objects)
		return hash_bytes_extended(row, len, 0);

	/* Without the columns that name objects: these have other numbers here. */
	mg_reader_init(&reader, row, len);
	n = mg_read_u16(&reader);
	for (int i = 0; i < n && i < t->table->n_columns; i++)
	{
		const uint8 *field = reader.p;
		const uint8 *value;
		uint32		value_len;

		(void) mgrepl_field_next(&reader, &value, &value_len);
		if (!mgrepl_codec_names_objects(t->table->columns[i].codec))
			hash = hash_bytes_extended(field, reader.p - field, hash);
	}
	return hash;
}

/* How many rows the rest of the segment changes; fills places with their contents if it is given. */
static uint64
count_wanted(MgOpenTable *t, const MgApplyPoint *at, HTAB *places)
{
	uint64		offset = at->segment_start;
	const uint8 *row;
	uint32		len;
	uint64		n = 0;

	while (mgrepl_next_old_row(at, &offset, t->table, &row, &len))
	{
		n++;
		if (places != NULL)
		{
			uint64		hash = content_hash(t, row, len);
			bool		known;
			MgPlaces   *entry = hash_search(places, &hash, HASH_ENTER, &known);

			if (!known)
				memset((char *) entry + sizeof(entry->hash), 0, sizeof(*entry) - sizeof(entry->hash));
			entry->wanted++;
		}
	}
	return n;
}

/* The row in t->local_slot as it would travel (put_row in pg/capture/capture.c). */
static void
encode_row(MgOpenTable *t, StringInfo to)
{
	TupleTableSlot *slot = t->local_slot;

	slot_getallattrs(slot);
	resetStringInfo(to);
	enlargeStringInfo(to, 2);
	mg_store_u16((uint8 *) to->data, t->table->n_columns);
	to->len = 2;
	for (int i = 0; i < t->table->n_columns; i++)
	{
		MgColumn   *column = &t->table->columns[i];

		mgrepl_field_put(column->codec, to, slot->tts_values[column->att], slot->tts_isnull[column->att]);
	}
}

/* All that it allocates lives until the end of the writeset; it is no more than the writeset has events. */
static void
gather(MgOpenTable *t, const MgApplyPoint *at, MemoryContext scratch)
{
	MgContent  *content = &t->content;
	MemoryContext old;
	HASHCTL		ctl = {0};
	TableScanDesc scan;
	uint32		allotted = 0;
	uint64		n;

	ctl.keysize = sizeof(uint64);
	ctl.entrysize = sizeof(MgPlaces);
	ctl.hcxt = mgrepl_trx.writeset_context;
	content->places = hash_create("mgrepl rows by content", 1024, &ctl, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	n = count_wanted(t, at, content->places);
	content->tids = MemoryContextAllocHuge(mgrepl_trx.writeset_context, n * sizeof(ItemPointerData));

	scan = table_beginscan(t->rel, GetActiveSnapshot(), 0, NULL);
	old = MemoryContextSwitchTo(scratch);
	while (table_scan_getnextslot(scan, ForwardScanDirection, t->local_slot))
	{
		StringInfoData bytes;
		MgPlaces   *entry;
		uint64		hash;

		CHECK_FOR_INTERRUPTS();
		MemoryContextReset(scratch);
		if (is_done(t))
			continue;
		initStringInfo(&bytes);
		encode_row(t, &bytes);
		hash = content_hash(t, (uint8 *) bytes.data, bytes.len);
		entry = hash_search(content->places, &hash, HASH_FIND, NULL);
		if (entry == NULL || entry->found == entry->wanted)
			continue;
		if (entry->found == 0)
		{
			entry->first = allotted;
			allotted += entry->wanted;
		}
		content->tids[entry->first + entry->found++] = t->local_slot->tts_tid;
	}
	MemoryContextSwitchTo(old);
	table_endscan(scan);
}

static bool
search_places(MgOpenTable *t, const MgRow *key, MemoryContext scratch)
{
	uint64		hash = content_hash(t, key->all, key->all_len);
	MgPlaces   *entry = hash_search(t->content.places, &hash, HASH_FIND, NULL);

	for (uint32 i = entry != NULL ? entry->used : 0; entry != NULL && i < entry->found; i++)
		if (table_tuple_fetch_row_version(t->rel, &t->content.tids[entry->first + i], GetActiveSnapshot(), t->local_slot) &&
			is_it(t, key, scratch))
		{
			entry->used += i == entry->used && !t->content.only_locks;
			return true;
		}
	return false;
}

/* ---- which way ---- */

static bool
names_objects(const MgTable *table)
{
	for (int i = 0; i < table->n_columns; i++)
		if (table->columns[i].is_identity && mgrepl_codec_names_objects(table->columns[i].codec))
			return true;
	return false;
}

static void
consider_gathering(MgOpenTable *t, const MgApplyPoint *at, MemoryContext scratch)
{
	MgContent  *content = &t->content;

	if (content->segment != mgrepl_trx.segments)
	{
		memset(content, 0, sizeof(*content));
		content->segment = mgrepl_trx.segments;
		content->names_objects = names_objects(t->table);
	}
	if (content->gathered || t->table->identity.n > 0 || content->looked_at < GATHER_AFTER_ROWS ||
		content->looked_at < content->searches * GATHER_ROWS_PER_SEARCH)
		return;
	content->gathered = true;
	if (count_wanted(t, at, NULL) >= content->searches + GATHER_MIN_EVENTS)
		gather(t, at, scratch);
}

typedef bool (*MgSearch) (MgOpenTable *t, const MgRow *key, MemoryContext scratch);

static bool
search(MgOpenTable *t, const MgRow *key, MemoryContext scratch, MgSearch first, MgSearch then)
{
	bool		found = first(t, key, scratch);

	if (found || !t->content.names_objects)
		return found;
	t->content.gone_are_one = true;
	found = then(t, key, scratch);
	t->content.gone_are_one = false;
	return found;
}

bool
mgrepl_find_by_content(MgOpenTable *t, const MgRow *key, bool only_locks, const MgApplyPoint *at)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "mgrepl match", ALLOCSET_SMALL_SIZES);
	bool		found;

	consider_gathering(t, at, scratch);
	t->content.searches++;
	t->content.only_locks = only_locks;
	found = t->content.places != NULL && search(t, key, scratch, search_places, search_places);

	/* A locked row is absent if its own transaction wrote it.  Each would cost a whole pass. */
	if (!found && !(only_locks && t->content.places != NULL))
		found = search(t, key, scratch, t->scan != NULL ? search_index : search_table, search_table);
	MemoryContextDelete(scratch);
	return found;
}

/*
 * Only for a row without an identity: many such searches lead to gathering.  Rows that an index should
 * find by their identity would cost a pass each, and hold up the cluster for one node's damaged index.
 */
bool
mgrepl_find_past_index(MgOpenTable *t, const MgRow *key)
{
	MemoryContext scratch;
	bool		found;

	if (t->scan == NULL || t->table->identity.n > 0)
		return false;
	scratch = AllocSetContextCreate(CurrentMemoryContext, "mgrepl match", ALLOCSET_SMALL_SIZES);
	found = search_table(t, key, scratch);
	MemoryContextDelete(scratch);
	return found;
}
