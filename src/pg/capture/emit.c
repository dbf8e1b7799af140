/*
 * pg/capture/emit.c - the open writeset on its way out.
 *
 * All changes are sent, in the order in which they were captured, so that logical decoding shows
 * the same on every node.  The versions of one row form a chain by their addresses:
 * an INSERT made its new one, an UPDATE replaced its old one by its new one, a DELETE ended its old
 * one.  Each later event of a chain names the one before it, and is never sent ahead of it.
 *
 * The result does not depend on the order of different chains (pg/apply/apply.c).  A chain of two events or
 * more has an event whose old version this transaction made itself; capture
 * notes that, and a transaction without one goes out as it came, at no cost.
 *
 * How: two passes.  The first collects the addresses that own events replace;
 * the second finds the event that made each of them.  Chains do not cross a barrier: a
 * statement meets the rows as they were at its time.  Rows that the BEFORE trigger
 * of a TRUNCATE writes are captured after that statement, and do not go out if it removes them.
 *
 * Closing runs the same code without a destination, to learn the size.
 */
#include "postgres.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/htup_details.h"
#include "access/relation.h"
#include "access/tableam.h"
#include "commands/trigger.h"
#include "common/hashfn.h"
#include "datatype/timestamp.h"
#include "executor/tuptable.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "storage/fd.h"
#include "utils/fmgroids.h"
#include "utils/fmgrprotos.h"
#include "utils/hsearch.h"
#include "utils/memutils.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

#include "core/buf.h"
#include "core/writeset.h"
#include "pg/capture/emit.h"
#include "pg/capture/icu_keys.h"
#include "pg/node/error.h"
#include "pg/submit/reserved.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/footprint.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/table_info.h"

#define EMIT_CHUNK_BYTES		65536

/* ---- how much it may be ---- */

/* ---- reading what was captured ---- */

typedef struct MgWindow
{
	char	   *bytes;
	uint32		cap;
	uint64		at;				/* offset of the first byte in it */
	uint32		len;
} MgWindow;

/* `len` bytes from the offset: in memory, or read from the file into the window, with `ahead` more if there are. */
static const uint8 *
peek(MgWindow *window, uint64 offset, uint32 len, uint32 ahead)
{
	uint32		want;

	MG_ASSERT(offset + len <= mgrepl_open.at.bytes);
	if (offset >= mgrepl_open.spilled)
		return (uint8 *) mgrepl_open.buf.data + (offset - mgrepl_open.spilled);
	if (offset >= window->at && offset + len <= window->at + window->len)
		return (uint8 *) window->bytes + (offset - window->at);

	/* No event lies half in the file: it is written between two. */
	MG_ASSERT(offset + len <= mgrepl_open.spilled);
	want = Min(Max(len, ahead), mgrepl_open.spilled - offset);
	if (want > window->cap)
	{
		if (window->bytes != NULL)
			pfree(window->bytes);
		window->bytes = NULL;
		window->cap = 0;
		window->bytes = MemoryContextAllocHuge(mgrepl_writeset_cxt, want);
		window->cap = want;
	}
	window->at = offset;
	window->len = 0;
	while (window->len < want)
	{
		int			n = FileRead(mgrepl_open.file, window->bytes + window->len, want - window->len,
								 (off_t) offset + window->len, WAIT_EVENT_BUFFILE_READ);

		if (n < 0)
			ereport(ERROR,
					(errcode_for_file_access(),
					 errmsg("could not read file \"%s\": %m", FilePathName(mgrepl_open.file))));
		if (n == 0)
			ereport(ERROR,
					(errcode(ERRCODE_DATA_CORRUPTED),
					 errmsg("could not read file \"%s\": unexpected end of file at offset %llu",
							FilePathName(mgrepl_open.file), (unsigned long long) offset + window->len)));
		window->len += n;
	}
	return (uint8 *) window->bytes;
}

/* An event as it was captured. */
typedef struct MgRecord
{
	uint64		offset;
	uint32		len;			/* with both heads */
	uint32		table;
	uint8		flags;			/* MG_LOCAL_* */
	mg_event_type type;
	ItemPointerData old;
	ItemPointerData new;
	const uint8 *event;			/* header and body; good until the window moves */
} MgRecord;

static void
load_address(const uint8 *from, ItemPointerData *address)
{
	ItemPointerSet(address, mg_load_u32(from), mg_load_u16(from + 4));
}

static void
read_record(MgWindow *window, uint64 offset, uint32 ahead, MgRecord *record)
{
	const uint8 *p = peek(window, offset, MG_RECORD_BYTES, ahead);

	record->offset = offset;
	record->len = MG_RECORD_BYTES + mg_load_u32(p + MG_LOCAL_BYTES + 1);
	p = peek(window, offset, record->len, ahead);
	record->table = mg_load_u32(p);
	record->flags = p[4];
	record->type = (mg_event_type) p[MG_LOCAL_BYTES];
	load_address(p + MG_LOCAL_OLD, &record->old);
	load_address(p + MG_LOCAL_NEW, &record->new);
	record->event = p + MG_LOCAL_BYTES;
}

/* The next event, in order of arrival; *offset starts at 0. */
static bool
next_record(MgWindow *window, uint64 *offset, MgRecord *record)
{
	if (*offset == mgrepl_open.at.bytes)
		return false;
	read_record(window, *offset, EMIT_CHUNK_BYTES, record);
	*offset += record->len;
	return true;
}

/* ---- chains ---- */

/* A row version that this transaction made, and that one of its events replaced. */
typedef struct MgVersionKey
{
	uint32		segment;		/* in which it goes out: how many barriers lie before that */
	uint32		storage;		/* MgAnnounced */
	uint32		block;
	uint32		offset;
} MgVersionKey;

typedef struct MgVersion
{
	MgVersionKey key;
	bool		made;			/* the event that made it is in this segment: */
	uint64		at;
	uint64		replaced_at;	/* the event that replaced it */
	uint32		sent_in;		/* the last pass that has sent it ... */
	uint32		number;			/* ... under this number */
	uint32		awaited_in;		/* the last pass that came to its replacement too early */
} MgVersion;

/* Set when the writeset is closed; the memory is in mgrepl_writeset_cxt. */
static struct
{
	HTAB	   *versions;		/* NULL: no chains */
	bool		has_chains;
	uint32		pass;			/* counts the calls of put_chained() */
}			plan;

static void
version_key(MgVersionKey *key, uint32 segment, const MgRecord *record, const ItemPointerData *address)
{
	key->segment = segment;
	key->storage = mgrepl_open.tables[record->table - 1].storage;
	key->block = ItemPointerGetBlockNumberNoCheck(address);
	key->offset = ItemPointerGetOffsetNumberNoCheck(address);
}

static MgVersion *
find_version(uint32 segment, const MgRecord *record, const ItemPointerData *address)
{
	MgVersionKey key;

	if (plan.versions == NULL || ItemPointerGetOffsetNumberNoCheck(address) == InvalidOffsetNumber)
		return NULL;
	version_key(&key, segment, record, address);
	return hash_search(plan.versions, &key, HASH_FIND, NULL);
}

static inline bool
is_row(mg_event_type type)
{
	return type == MG_EVENT_INSERT || type == MG_EVENT_UPDATE || type == MG_EVENT_DELETE;
}

void
mgrepl_capture_visit_rows(MgVisitRow visit, void *arg)
{
	MgWindow	window = {0};
	MgRecord	record;

	for (uint64 offset = 0; next_record(&window, &offset, &record);)
		if (is_row(record.type) &&
			((record.type != MG_EVENT_INSERT && !visit(arg, record.table - 1, &record.old)) ||
			 (record.type != MG_EVENT_DELETE && !visit(arg, record.table - 1, &record.new))))
			return;
}

/* A row, and not one that arrived after the TRUNCATE that has thrown it away. */
static inline bool
goes_out(const MgRecord *record, uint32 segment)
{
	const MgAnnounced *table = is_row(record->type) ? &mgrepl_open.tables[record->table - 1] : NULL;

	return table != NULL && (table->emptied_at == 0 || segment < table->emptied_from);
}

static void
find_chains(MgWindow *window)
{
	HASHCTL		ctl = {0};
	MgRecord	record;

	ctl.keysize = sizeof(MgVersionKey);
	ctl.entrysize = sizeof(MgVersion);
	ctl.hcxt = mgrepl_writeset_cxt;
	plan.versions = hash_create("mgrepl row versions", 1024, &ctl, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);

	for (int pass = 0; pass < 2; pass++)
	{
		uint32		segment = 0;
		uint64		offset = 0;

		while (next_record(window, &offset, &record))
		{
			if (record.flags & MG_LOCAL_BARRIER)
				segment++;
			if (!goes_out(&record, segment))
				continue;
			if (pass == 0 && (record.flags & MG_LOCAL_OWN))
			{
				MgVersionKey key;
				MgVersion  *version;

				version_key(&key, segment, &record, &record.old);
				version = hash_search(plan.versions, &key, HASH_ENTER, NULL);
				*version = (MgVersion) {.key = key,.replaced_at = record.offset};
			}
			else if (pass == 1)
			{
				MgVersion  *version = find_version(segment, &record, &record.new);

				if (version != NULL)
				{
					version->made = plan.has_chains = true;
					version->at = record.offset;
				}
			}
		}
		CHECK_FOR_INTERRUPTS();
	}
}

/* ---- where it goes ---- */

/* Where a writeset goes: memory, or a file through a chunk of memory, or nowhere. */
typedef struct MgSink
{
	bool		dry;			/* only to be counted */
	uint64		n_bytes;
	uint32		n_events;
	uint32		n_versions;		/* events with MG_ROW_CONTINUES */
	char	   *to;				/* next byte; NULL: into the file */
	const char *path;
	int			fd;
	char	   *chunk;
	uint32		n_chunk;
	uint32		crc;
} MgSink;

static void
sink_write_file(MgSink *sink, const char *bytes, Size len)
{
	while (len > 0)
	{
		ssize_t		n;

		errno = 0;
		n = write(sink->fd, bytes, len);
		if (n < 0 && errno == EINTR)
			continue;
		if (n <= 0)
		{
			if (errno == 0)
				errno = ENOSPC;
			ereport(ERROR,
					(errcode_for_file_access(),
					 errmsg("could not write to file \"%s\": %m", sink->path)));
		}
		bytes += n;
		len -= n;
	}
}

/* The checksum is taken here, of many events at once: for each by itself that takes twice as long. */
static void
sink_write_counted(MgSink *sink, const char *bytes, Size len)
{
	sink->crc = mg_crc32c(sink->crc, bytes, len);
	sink_write_file(sink, bytes, len);
}

static void
sink_flush(MgSink *sink)
{
	sink_write_counted(sink, sink->chunk, sink->n_chunk);
	sink->n_chunk = 0;
}

static void
sink_put(MgSink *sink, const char *bytes, Size len)
{
	sink->n_bytes += len;
	if (sink->dry)
		return;
	if (sink->to != NULL)
	{
		sink->crc = mg_crc32c(sink->crc, bytes, len);
		memcpy(sink->to, bytes, len);
		sink->to += len;
		return;
	}
	if (sink->n_chunk + len > EMIT_CHUNK_BYTES)
		sink_flush(sink);
	if (len > EMIT_CHUNK_BYTES)
	{
		sink_write_counted(sink, bytes, len);
		return;
	}
	memcpy(sink->chunk + sink->n_chunk, bytes, len);
	sink->n_chunk += len;
}

static void
sink_put_keys(MgSink *sink)
{
#ifdef WORDS_BIGENDIAN
	for (uint32 i = 0; i < mgrepl_open.at.n_keys; i++)
	{
		uint8		key[sizeof(mg_key)];

		mg_store_u64(key, mgrepl_open.keys[i]);
		sink_put(sink, (const char *) key, sizeof(key));
	}
#else
	sink_put(sink, (const char *) mgrepl_open.keys, (Size) mgrepl_open.at.n_keys * sizeof(mg_key));
#endif
}

/* ---- events ---- */

static void
put_as_captured(MgSink *sink, const MgRecord *record)
{
	sink_put(sink, (const char *) record->event, record->len - MG_LOCAL_BYTES);
	sink->n_events++;
}

/* Sends a row event that replaces the version "old" and makes "new".  Either can be NULL. */
static void
put_link(MgSink *sink, const MgRecord *record, const MgVersion *old, MgVersion *new)
{
	uint8		head[MG_EVENT_HEADER_BYTES + MG_ROW_HEAD_BYTES];
	uint8		number[sizeof(uint32)];

	memcpy(head, record->event, sizeof(head));
	if (old != NULL)
	{
		head[sizeof(head) - 1] |= MG_ROW_FOLLOWS;
		mg_store_u32(head + 1, mg_load_u32(head + 1) + sizeof(number));
		mg_store_u32(number, old->number);
	}
	if (new != NULL)
	{
		head[sizeof(head) - 1] |= MG_ROW_CONTINUES;
		new->sent_in = plan.pass;
		new->number = sink->n_versions++;
	}
	sink_put(sink, (const char *) head, sizeof(head));
	sink_put(sink, (const char *) record->event + sizeof(head), record->len - MG_LOCAL_BYTES - sizeof(head));
	if (old != NULL)
		sink_put(sink, (const char *) number, sizeof(number));
	sink->n_events++;
}

/*
 * A late row can be captured after its replacement (pg/writeset/late_rows.h).  The later event then
 * waits, and follows the earlier one directly.
 */
static void
put_in_chain(MgSink *sink, MgWindow *back, uint32 segment, MgRecord record)
{
	MgVersion  *old = find_version(segment, &record, &record.old);

	if (old != NULL && !old->made)
		old = NULL;
	if (old != NULL && old->sent_in != plan.pass)
	{
		old->awaited_in = plan.pass;
		return;
	}
	for (;;)
	{
		MgVersion  *new = find_version(segment, &record, &record.new);

		put_link(sink, &record, old, new);
		if (new == NULL || new->awaited_in != plan.pass)
			return;
		read_record(back, new->replaced_at, 0, &record);
		old = new;
	}
}

static void
put_chains_message(MgSink *sink)
{
	uint8		event[MG_EVENT_HEADER_BYTES + 1] = {MG_EVENT_MESSAGE};

	mg_store_u32(event + 1, 1);
	event[MG_EVENT_HEADER_BYTES] = MG_MESSAGE_CHAINS;
	sink_put(sink, (const char *) event, sizeof(event));
	sink->n_events++;
}

static void
free_window(MgWindow *window)
{
	if (window->bytes != NULL)
		pfree(window->bytes);
}

static void
put_chained(MgSink *sink)
{
	MgWindow	window = {0};
	MgWindow	back = {0};
	uint32		segment = 0;
	MgRecord	record;

	plan.pass++;
	if (plan.has_chains)
		put_chains_message(sink);
	for (uint64 offset = 0; next_record(&window, &offset, &record);)
	{
		CHECK_FOR_INTERRUPTS();
		if (record.flags & MG_LOCAL_BARRIER)
			segment++;
		if (!is_row(record.type))
			put_as_captured(sink, &record);
		else if (goes_out(&record, segment))
			put_in_chain(sink, &back, segment, record);
	}
	free_window(&window);
	free_window(&back);
}

static void
put_events(MgSink *sink)
{
	MgWindow	window = {0};
	MgRecord	record;

	if (mgrepl_open.chained)
	{
		put_chained(sink);
		return;
	}
	for (uint64 offset = 0; next_record(&window, &offset, &record);)
	{
		put_as_captured(sink, &record);
		if ((sink->n_events & 0x3fff) == 0)
			CHECK_FOR_INTERRUPTS();
	}
	free_window(&window);
}

/* ---- constraints that nobody has looked at ---- */

/* A version that indexes have no entry for (HOT) has the values of the one before it. */
static void
hold_against_constraints(Relation rel, const ItemPointerData *address)
{
	TupleTableSlot *row = table_slot_create(rel, NULL);
	TriggerData data = {.type = T_TriggerData,.tg_event = TRIGGER_EVENT_INSERT | TRIGGER_EVENT_ROW | TRIGGER_EVENT_AFTER,.tg_relation = rel,.tg_trigslot = row};
	LOCAL_FCINFO(fcinfo, 0);

	if (table_tuple_fetch_row_version(rel, unconstify(ItemPointerData *, address), SnapshotAny, row) &&
		!HeapTupleHeaderIsHeapOnly(ExecFetchSlotHeapTuple(row, false, NULL)->t_data))
		for (int i = 0; rel->trigdesc != NULL && i < rel->trigdesc->numtriggers; i++)
		{
			data.tg_trigger = &rel->trigdesc->triggers[i];
			if (data.tg_trigger->tgfoid != F_UNIQUE_KEY_RECHECK)
				continue;
			InitFunctionCallInfoData(*fcinfo, NULL, 0, InvalidOid, (Node *) &data, NULL);
			(void) unique_key_recheck(fcinfo);
		}
	ExecDropSingleTupleTableSlot(row);
}

/*
 * On one server two rows can be equal after that.  Other nodes have unique indexes, too, and
 * would refuse the second one when its client has heard that it is there.
 */
static void
check_unchecked(void)
{
	MgWindow	window = {0};
	uint64		offset = 0;
	MgRecord	record;

	PushActiveSnapshot(GetTransactionSnapshot());
	while (next_record(&window, &offset, &record))
	{
		const MgAnnounced *table = is_row(record.type) && record.type != MG_EVENT_DELETE ? &mgrepl_open.tables[record.table - 1] : NULL;
		Relation	rel = table != NULL && table->unchecked ? try_relation_open(table->info.relid, NoLock) : NULL;

		CHECK_FOR_INTERRUPTS();
		if (rel == NULL)
			continue;
		if (rel->rd_rel->relfilenode == table->info.file)	/* one that was written anew has been checked */
			hold_against_constraints(rel, &record.new);
		relation_close(rel, NoLock);
	}
	PopActiveSnapshot();
	if (window.bytes != NULL)
		pfree(window.bytes);
}

/* ---- closing and sending ---- */

static uint64
total_bytes(void)
{
	return MG_WRITESET_HEADER_BYTES + (uint64) mgrepl_open.at.n_keys * sizeof(mg_key) + mgrepl_open.out_bytes;
}

uint64
mgrepl_capture_close(void)
{
	MG_ASSERT(mgrepl_open.open);
	if (!mgrepl_open.closed)
	{
		if (mgrepl_open.unchecked)
			check_unchecked();
		if (mgrepl_open.by_content)
			mgrepl_capture_key(mg_key_make(mgrepl_key_hash_by_content(), MG_KEY_KEY_SHARE));
		mgrepl_icu_keys_capture();
		mg_keys_normalize(mgrepl_open.keys, &mgrepl_open.at.n_keys);
		mgrepl_open.n_sorted_keys = mgrepl_open.at.n_keys;
		memset(&plan, 0, sizeof(plan));
		if (mgrepl_open.chained)
		{
			MgWindow	window = {0};
			MgSink		sink = {.dry = true};

			find_chains(&window);
			free_window(&window);
			put_events(&sink);
			mgrepl_open.out_bytes = sink.n_bytes;
			mgrepl_open.out_events = sink.n_events;
		}
		else
		{
			mgrepl_open.out_bytes = mgrepl_open.at.bytes - (uint64) mgrepl_open.at.n_events * MG_LOCAL_BYTES;
			mgrepl_open.out_events = mgrepl_open.at.n_events;
		}
		mgrepl_open.footprint = mgrepl_footprint_encode();
		if (mgrepl_open.footprint != NULL)
		{
			mgrepl_open.out_bytes += mgrepl_open.footprint->len;
			mgrepl_open.out_events++;
		}
		mgrepl_refuse_if_too_big(total_bytes());
		mgrepl_open.closed = true;
	}
	return total_bytes();
}

void
mgrepl_capture_wait_reserved(void)
{
	MG_ASSERT(mgrepl_open.closed);
	mgrepl_reserved_wait_keys(mgrepl_open.keys, mgrepl_open.at.n_keys);
}

void
mgrepl_capture_emit(mg_seqno last_seen, uint64 trx_id, uint16 flags, char *to, const char *path)
{
	mg_writeset_header header;
	uint8		head[MG_WRITESET_HEADER_BYTES] = {0};
	MgSink		sink = {0};
	MemoryContext caller;

	MG_ASSERT(mgrepl_open.closed);
	memset(&header, 0, sizeof(header));
	header.flags = flags | MG_WS_UPGRADED | (mgrepl_open.at.n_statements > 0 ? MG_WS_STATEMENT : 0);
	if (mgrepl_open.has_compressed)
		header.flags |= MG_WS_COMPRESSED;
	header.database = mgrepl_database_number();
	header.last_seen = last_seen;
	header.trx_id = trx_id;
	header.time_us = GetCurrentTimestamp() +
		(POSTGRES_EPOCH_JDATE - UNIX_EPOCH_JDATE) * USECS_PER_DAY;
	header.n_keys = mgrepl_open.at.n_keys;
	header.n_events = mgrepl_open.out_events;
	header.events_len = mgrepl_open.out_bytes;
	sink.crc = mg_writeset_crc_begin(&header);

	caller = MemoryContextSwitchTo(mgrepl_writeset_cxt);
	if (to != NULL)
		sink.to = to + MG_WRITESET_HEADER_BYTES;
	else
	{
		sink.chunk = palloc(EMIT_CHUNK_BYTES);
		sink.path = path;
		sink.fd = OpenTransientFile(path, O_CREAT | O_TRUNC | O_WRONLY | PG_BINARY);
		if (sink.fd < 0)
			ereport(ERROR,
					(errcode_for_file_access(),
					 errmsg("could not create file \"%s\": %m", path)));
		sink_write_file(&sink, (const char *) head, sizeof(head));
	}
	MemoryContextSwitchTo(caller);

	sink_put_keys(&sink);
	sink.n_bytes = 0;
	if (mgrepl_open.footprint != NULL)
	{
		sink_put(&sink, (const char *) mgrepl_open.footprint->data, mgrepl_open.footprint->len);
		sink.n_events++;
	}
	put_events(&sink);
	MG_ASSERT(sink.n_bytes == mgrepl_open.out_bytes && sink.n_events == mgrepl_open.out_events);

	if (to == NULL)
		sink_flush(&sink);
	mg_writeset_header_encode(&header, sink.crc, head);
	if (to != NULL)
		memcpy(to, head, sizeof(head));
	else
	{
		if (lseek(sink.fd, 0, SEEK_SET) != 0)
			ereport(ERROR,
					(errcode_for_file_access(),
					 errmsg("could not seek in file \"%s\": %m", path)));
		sink_write_file(&sink, (const char *) head, sizeof(head));
		if (CloseTransientFile(sink.fd) != 0)
			ereport(ERROR,
					(errcode_for_file_access(),
					 errmsg("could not close file \"%s\": %m", path)));
		pfree(sink.chunk);
	}
}
