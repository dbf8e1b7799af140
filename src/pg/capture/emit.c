/*
 * pg/capture/emit.c - see emit.h.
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
 * Planning runs the same code without a destination, to learn the size.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/relation.h"
#include "access/tableam.h"
#include "commands/trigger.h"
#include "common/hashfn.h"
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
#include "utils/wait_event.h"

#include "core/buf.h"
#include "core/writeset.h"
#include "pg/capture/emit.h"
#include "pg/node/error.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/message_kinds.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/table_info.h"

#define EMIT_CHUNK_BYTES		65536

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

/* The next event before "end", in order of arrival. */
static bool
next_record(MgWindow *window, uint64 *offset, uint64 end, MgRecord *record)
{
	if (*offset == end)
		return false;
	read_record(window, *offset, EMIT_CHUNK_BYTES, record);
	*offset += record->len;
	return true;
}

static void
free_window(MgWindow *window)
{
	if (window->bytes != NULL)
		pfree(window->bytes);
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

static void
version_key(MgVersionKey *key, uint32 segment, const MgRecord *record, const ItemPointerData *address)
{
	key->segment = segment;
	key->storage = mgrepl_open.tables[record->table - 1].storage;
	key->block = ItemPointerGetBlockNumberNoCheck(address);
	key->offset = ItemPointerGetOffsetNumberNoCheck(address);
}

static MgVersion *
find_version(const MgEmitPlan *plan, uint32 segment, const MgRecord *record, const ItemPointerData *address)
{
	MgVersionKey key;

	if (plan->versions == NULL || ItemPointerGetOffsetNumberNoCheck(address) == InvalidOffsetNumber)
		return NULL;
	version_key(&key, segment, record, address);
	return hash_search(plan->versions, &key, HASH_FIND, NULL);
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

	for (uint64 offset = 0; next_record(&window, &offset, mgrepl_open.at.bytes, &record);)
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
find_chains(MgEmitPlan *plan, MgWindow *window)
{
	HASHCTL		ctl = {0};
	MgRecord	record;

	ctl.keysize = sizeof(MgVersionKey);
	ctl.entrysize = sizeof(MgVersion);
	ctl.hcxt = mgrepl_writeset_cxt;
	plan->versions = hash_create("mgrepl row versions", 1024, &ctl, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);

	for (int pass = 0; pass < 2; pass++)
	{
		uint32		segment = plan->from.n_barriers;
		uint64		offset = plan->from.bytes;

		while (next_record(window, &offset, plan->end, &record))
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
				version = hash_search(plan->versions, &key, HASH_ENTER, NULL);
				*version = (MgVersion) {.key = key,.replaced_at = record.offset};
			}
			else if (pass == 1)
			{
				MgVersion  *version = find_version(plan, segment, &record, &record.new);

				if (version != NULL)
				{
					version->made = plan->has_chains = true;
					version->at = record.offset;
				}
			}
		}
		CHECK_FOR_INTERRUPTS();
	}
}

/* ---- events ---- */

static void
put_as_captured(MgSink *sink, const MgRecord *record)
{
	mgrepl_sink_put_event(sink, record->event, record->len - MG_LOCAL_BYTES);
}

/* Sends a row event that replaces the version "old" and makes "new".  Either can be NULL. */
static void
put_link(MgSink *sink, const MgEmitPlan *plan, const MgRecord *record, const MgVersion *old, MgVersion *new)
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
		new->sent_in = plan->pass;
		new->number = sink->n_versions++;
	}
	mgrepl_sink_put_event(sink, head, sizeof(head));
	mgrepl_sink_put_part(sink, record->event + sizeof(head), record->len - MG_LOCAL_BYTES - sizeof(head));
	if (old != NULL)
		mgrepl_sink_put_part(sink, number, sizeof(number));
}

/*
 * A late row can be captured after its replacement (pg/writeset/late_rows.h).  The later event then
 * waits, and follows the earlier one directly.
 */
static void
put_in_chain(MgSink *sink, const MgEmitPlan *plan, MgWindow *back, uint32 segment, MgRecord record)
{
	MgVersion  *old = find_version(plan, segment, &record, &record.old);

	if (old != NULL && !old->made)
		old = NULL;
	if (old != NULL && old->sent_in != plan->pass)
	{
		old->awaited_in = plan->pass;
		return;
	}
	for (;;)
	{
		MgVersion  *new = find_version(plan, segment, &record, &record.new);

		put_link(sink, plan, &record, old, new);
		if (new == NULL || new->awaited_in != plan->pass)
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
	mgrepl_sink_put_event(sink, event, sizeof(event));
}

void
mgrepl_emit_events(MgSink *sink, MgEmitPlan *plan)
{
	MgWindow	window = {0};
	MgWindow	back = {0};
	uint32		segment = plan->from.n_barriers;
	MgRecord	record;

	plan->pass++;
	if (plan->has_chains)
		put_chains_message(sink);
	for (uint64 offset = plan->from.bytes; next_record(&window, &offset, plan->end, &record);)
	{
		CHECK_FOR_INTERRUPTS();
		if (record.flags & MG_LOCAL_BARRIER)
			segment++;
		if (plan->versions == NULL || !is_row(record.type))
			put_as_captured(sink, &record);
		else if (goes_out(&record, segment))
			put_in_chain(sink, plan, &back, segment, record);
	}
	free_window(&window);
	free_window(&back);
}

MgEmitPlan
mgrepl_emit_plan(const MgPosition *from, const MgPosition *to)
{
	MgEmitPlan	plan = {.from = *from,.end = to->bytes};
	MgWindow	window = {0};
	MgSink		counter = {0};

	if (!mgrepl_open.chained)
	{
		plan.count.events = to->n_events - from->n_events;
		plan.count.bytes = to->bytes - from->bytes - (uint64) plan.count.events * MG_LOCAL_BYTES;
		return plan;
	}
	find_chains(&plan, &window);
	free_window(&window);
	mgrepl_emit_events(&counter, &plan);
	plan.count = counter.count;
	return plan;
}

void
mgrepl_emit_free(MgEmitPlan *plan)
{
	if (plan->versions != NULL)
		hash_destroy(plan->versions);
	plan->versions = NULL;
}

/* ---- events that other nodes may apply before COMMIT ---- */

/* An allow-list of the messages that accompany a statement, and do not depend on a seqno. */
static bool
belongs_to_statement(uint8 kind)
{
	switch (kind)
	{
		case MG_MESSAGE_ABOUT_INDEX:
		case MG_MESSAGE_BUILT_ON:
		case MG_MESSAGE_DEFINITIONS:
		case MG_MESSAGE_FROZEN:
		case MG_MESSAGE_GRANTORS:
		case MG_MESSAGE_REFERENCES:
		case MG_MESSAGE_REFILLED:
		case MG_MESSAGE_RELATION_OIDS:
		case MG_MESSAGE_RESULT:
		case MG_MESSAGE_TYPE_OIDS:
			return true;
		default:
			return false;
	}
}

/*
 * An allow-list.  Applying must not depend on whether the transaction will be prepared, and rows
 * must run no code that needs a trial.  Each search by content could scan its table once for each
 * piece.  An applier remembers referencing rows by their addresses (pg/apply/postponed.c), which
 * DDL could invalidate.
 */
static bool
can_go_early(const MgRecord *record, bool *has_references)
{
	const MgAnnounced *table = record->table != 0 ? &mgrepl_open.tables[record->table - 1] : NULL;

	if (record->type == MG_EVENT_NOTIFY)
		return true;
	if (record->type == MG_EVENT_MESSAGE)
		return belongs_to_statement(record->event[MG_EVENT_HEADER_BYTES]);
	if (record->type == MG_EVENT_STATEMENT || record->type == MG_EVENT_TRUNCATE)
		return !*has_references;
	if (is_row(record->type))
		*has_references |= table->info.has_references;
	if (record->type == MG_EVENT_RELATION)
		return table->info.plain && table->info.extensions == NIL && !table->is_late;
	if (record->type == MG_EVENT_UPDATE &&
		(record->event[MG_EVENT_HEADER_BYTES + MG_ROW_HEAD_BYTES - 1] & MG_ROW_WAS_LOCKED) != 0)
		return false;
	return record->type == MG_EVENT_INSERT || (is_row(record->type) && table->info.n_identity > 0);
}

bool
mgrepl_emit_can_go_early(const MgPosition *from, const MgPosition *to, bool *has_references)
{
	MgWindow	window = {0};
	MgRecord	record;
	bool		can = true;

	for (uint64 offset = from->bytes; can && next_record(&window, &offset, to->bytes, &record);)
		can = can_go_early(&record, has_references);
	free_window(&window);
	return can;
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
void
mgrepl_capture_check_unchecked(void)
{
	MgWindow	window = {0};
	uint64		offset = 0;
	MgRecord	record;

	PushActiveSnapshot(GetTransactionSnapshot());
	while (next_record(&window, &offset, mgrepl_open.at.bytes, &record))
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
	free_window(&window);
}
