/*
 * pg/apply/content.c - a row that has no key: the identical one.
 *
 * Identical, not equal: 1.0 and 1.00 are equal, and the origin has changed one
 * of them.  What travels of a value is the same for the same value (pg/writeset/value.h),
 * so two values are identical if their bytes are, here or as they travel.  Of
 * several identical rows it does not matter which one goes, as long as each
 * event takes another one, and leaves those that prepared transactions hold (decision 0123).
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
#include "pg/util/compat.h"
#include "pg/writeset/open_writeset.h"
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

/* The applier's own locks count only if they will outlast the writeset. */
static int
holders_of(MgOpenTable *t)
{
	int			holders = mgrepl_row_holders(t->local_slot);

	return t->content.prepares ? holders : holders & ~MG_HELD_BY_SELF;
}

/* Has an earlier segment of a writeset that is to be prepared written the row?  Nobody else sees it. */
static bool
is_uncommitted(MgOpenTable *t)
{
	HeapTuple	tuple;

	if (!t->content.prepares || !TTS_IS_BUFFERTUPLE(t->local_slot))
		return false;
	tuple = ExecFetchSlotHeapTuple(t->local_slot, false, NULL);
	return TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetRawXmin(tuple->t_data));
}

static bool
has_wanted_holders(MgOpenTable *t)
{
	MgContent  *content = &t->content;

	if (content->holders == MG_HELD_BY_ANY)
		return true;
	if (holders_of(t) == content->holders && is_uncommitted(t) == content->uncommitted)
		return true;
	content->passed_over = true;
	return false;
}

static bool
is_it(MgOpenTable *t, const MgRow *key, MemoryContext scratch)
{
	MemoryContext old = MemoryContextSwitchTo(scratch);
	bool		found;

	CHECK_FOR_INTERRUPTS();
	t->content.looked_at++;
	found = !is_done(t) && row_is_identical(t, key) && has_wanted_holders(t);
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
	TableScanDesc scan = MgBeginScan(t->rel, GetActiveSnapshot(), 0, NULL);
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
	List	   *held;			/* the addresses of further rows, which not every event may take */
	int			next_held;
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

static void
note_held(MgPlaces *entry, ItemPointerData tid)
{
	MemoryContext old = MemoryContextSwitchTo(mgrepl_trx.writeset_context);
	ItemPointer copy = palloc(sizeof(ItemPointerData));

	*copy = tid;
	entry->held = lappend(entry->held, copy);
	MemoryContextSwitchTo(old);
}

/* All that it allocates lives until the end of the writeset; it is no more than there are events and held rows. */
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

	scan = MgBeginScan(t->rel, GetActiveSnapshot(), 0, NULL);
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
		if (entry == NULL)
			continue;
		if (holders_of(t) != MG_HELD_BY_NONE || is_uncommitted(t))
		{
			note_held(entry, t->local_slot->tts_tid);
			continue;
		}
		if (entry->found == entry->wanted)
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
is_at(MgOpenTable *t, ItemPointer tid, const MgRow *key, MemoryContext scratch)
{
	return table_tuple_fetch_row_version(t->rel, tid, GetActiveSnapshot(), t->local_slot) && is_it(t, key, scratch);
}

static bool
search_places(MgOpenTable *t, const MgRow *key, MemoryContext scratch)
{
	MgContent  *content = &t->content;
	uint64		hash = content_hash(t, key->all, key->all_len);
	MgPlaces   *entry = hash_search(content->places, &hash, HASH_FIND, NULL);
	bool		takes_free = content->holders == MG_HELD_BY_NONE && !content->uncommitted;

	if (entry == NULL)
		return false;

	/* None of these was held when it was gathered.  The used ones are changed or locked by now. */
	for (uint32 i = entry->used; i < entry->found && (takes_free || content->holders == MG_HELD_BY_ANY); i++)
		if (is_at(t, &content->tids[entry->first + i], key, scratch))
		{
			entry->used += i == entry->used && takes_free;
			return true;
		}

	/* The search goes on after the last row that it has found, which has been taken since. */
	for (int n = list_length(entry->held); n > 0; n--)
	{
		ItemPointer tid = list_nth(entry->held, entry->next_held);

		entry->next_held = (entry->next_held + 1) % list_length(entry->held);
		if (is_at(t, tid, key, scratch))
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
		content->prepares = (at->ws->header.flags & MG_WS_PREPARE) != 0;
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

static bool
search_cheapest(MgOpenTable *t, const MgRow *key, MemoryContext scratch)
{
	MgContent  *content = &t->content;

	if (content->places != NULL && search(t, key, scratch, search_places, search_places))
		return true;

	/*
	 * A locked row is absent if its own transaction wrote it.  Each would cost a whole pass.  But a
	 * prepared transaction must get its row, and rows that name other objects can have filled its place.
	 */
	if (content->places != NULL && content->only_locks &&
		!(content->names_objects && content->holders == MG_HELD_BY_NONE))
		return false;
	return search(t, key, scratch, t->scan != NULL ? search_index : search_table, search_table);
}

/*
 * Takes a free row if there is one.  Otherwise the caller encounters the row's holder, and reports it.
 * A prepared transaction must hold as many committed rows as on its origin, so it takes a row of its
 * own if the origin did.  Writesets of release 1.6 do not say that.
 */
static bool
choose_for_change(MgOpenTable *t, const MgRow *key, MemoryContext scratch, MgSearch how)
{
	t->content.only_locks = false;
	t->content.passed_over = false;
	t->content.holders = MG_HELD_BY_NONE;
	if (how(t, key, scratch))
		return true;
	if (t->content.prepares && t->content.passed_over)
	{
		bool		found;

		t->content.uncommitted = !t->content.uncommitted;
		found = how(t, key, scratch);
		t->content.uncommitted = !t->content.uncommitted;
		if (found)
			return true;
	}
	t->content.holders = MG_HELD_BY_ANY;
	return t->content.passed_over && how(t, key, scratch);
}

/* Returns the memory context for comparisons, which the caller deletes. */
static MemoryContext
begin_search(MgOpenTable *t, const MgApplyPoint *at)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "mgrepl match", ALLOCSET_SMALL_SIZES);

	consider_gathering(t, at, scratch);
	t->content.searches++;
	return scratch;
}

bool
mgrepl_find_held_by(MgOpenTable *t, const MgRow *key, int holders, const MgApplyPoint *at)
{
	MemoryContext scratch = begin_search(t, at);
	bool		found;

	t->content.only_locks = true;
	t->content.uncommitted = false;
	t->content.holders = holders;
	found = search_cheapest(t, key, scratch);
	MemoryContextDelete(scratch);
	return found;
}

bool
mgrepl_find_by_content(MgOpenTable *t, const MgRow *key, bool only_locks, const MgApplyPoint *at)
{
	MemoryContext scratch;
	bool		found;

	if (only_locks)
		return mgrepl_find_held_by(t, key, MG_HELD_BY_ANY, at);
	scratch = begin_search(t, at);
	t->content.uncommitted = t->content.prepares && (at->row_flags & MG_ROW_WAS_OWN) != 0;
	found = choose_for_change(t, key, scratch, search_cheapest);
	MemoryContextDelete(scratch);
	return found;
}

typedef struct MgJoined
{
	uint64		hash;			/* of the row in the event */
	uint32		unassigned;
} MgJoined;

static uint64
joined_hash(const MgRow *key)
{
	return hash_bytes_extended(key->all, key->all_len, 0);
}

bool
mgrepl_has_joined_rows(MgOpenTable *t, const MgRow *key)
{
	uint64		hash = joined_hash(key);

	return t->content.segment == mgrepl_trx.segments && t->content.joined != NULL &&
		hash_search(t->content.joined, &hash, HASH_FIND, NULL) != NULL;
}

bool
mgrepl_use_joined_row(MgOpenTable *t, const MgRow *key, uint32 more)
{
	uint64		hash = joined_hash(key);
	MgJoined   *entry;
	bool		known;

	if (t->content.joined == NULL)
	{
		HASHCTL		ctl = {.keysize = sizeof(uint64),.entrysize = sizeof(MgJoined),.hcxt = mgrepl_trx.writeset_context};

		t->content.joined = hash_create("mgrepl joined rows", 16, &ctl, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	}
	entry = hash_search(t->content.joined, &hash, HASH_ENTER, &known);
	entry->unassigned = (known ? entry->unassigned : 0) + more;
	if (entry->unassigned == 0)
		return false;
	entry->unassigned--;
	return true;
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
	found = choose_for_change(t, key, scratch, search_table);
	MemoryContextDelete(scratch);
	return found;
}
