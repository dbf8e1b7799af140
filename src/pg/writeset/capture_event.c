/*
 * pg/writeset/capture_event.c - keys and events into the open writeset, whatever they are about
 * (capture.c knows tables and rows).
 *
 * The first one opens the writeset, and the first one of a subtransaction notes where
 * the writeset stood. What is over mgrepl.capture_mem moves to a temporary file.
 */
#include "postgres.h"

#include <fcntl.h>

#include "access/xact.h"
#include "common/hashfn.h"
#include "fmgr.h"
#include "storage/fd.h"
#include "utils/memutils.h"
#include "utils/wait_event.h"

#include "core/buf.h"
#include "core/writeset.h"
#include "host/os/memory.h"
#include "pg/node/final_error.h"
#include "pg/util/guc.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/cost.h"
#include "pg/writeset/footprint.h"
#include "pg/writeset/late_rows.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"

#define SPILL_CHUNK_BYTES		65536
#define CAPTURE_MEM_BYTES_MAX	(256 * 1024 * 1024) /* a StringInfo ends at 1 GB, one row must fit behind */

/* The keys of a large writeset, in an mg_long block that ends with mgrepl_writeset_cxt */
typedef struct MgLongKeys
{
	MemoryContextCallback end;
	mg_key	   *keys;			/* NULL until the block exists */
	uint64		bytes;
} MgLongKeys;

static void
require_room_to_double(uint32 cap)
{
	if (cap > PG_UINT32_MAX / 2)
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("the transaction changes too many rows"),
				 errhint("Change fewer rows per transaction."),
				 mgrepl_errfinal()));
}

/* Doubles *array if its "n" elements of "size" bytes fill its capacity, so that one more fits. */
void
mgrepl_open_make_room(void **array, uint32 n, uint32 *cap, Size size)
{
	if (n < *cap)
		return;
	require_room_to_double(*cap);

	/* The writeset outlives an error in a subtransaction, so a failure must change nothing. */
	*array = repalloc_huge(*array, (Size) *cap * 2 * size);
	*cap *= 2;
}

static void
begin_writeset(void)
{
	MemoryContext caller;

	mgrepl_commit_require_writable();

	if (mgrepl_writeset_cxt == NULL)
		mgrepl_writeset_cxt = AllocSetContextCreate(TopMemoryContext, "mgrepl writeset",
													ALLOCSET_DEFAULT_SIZES);
	caller = MemoryContextSwitchTo(mgrepl_writeset_cxt);
	memset(&mgrepl_open, 0, sizeof(mgrepl_open));
	initStringInfo(&mgrepl_open.buf);
	mgrepl_open.cap_keys = 64;
	mgrepl_open.keys = palloc(mgrepl_open.cap_keys * sizeof(mg_key));
	mgrepl_open.cap_tables = 16;
	mgrepl_open.tables = palloc(mgrepl_open.cap_tables * sizeof(MgAnnounced));
	mgrepl_open.cap_savepoints = 8;
	mgrepl_open.savepoints = palloc(mgrepl_open.cap_savepoints * sizeof(MgSavepoint));
	MemoryContextSwitchTo(caller);

	mgrepl_writeset_number++;
	mgrepl_open.open = true;
}

/* An event is being written: between mgrepl_open_begin_event and mgrepl_open_end_event. */
static inline bool
inside_event(void)
{
	return mgrepl_open.buf.len != mgrepl_open.at.bytes - mgrepl_open.spilled;
}

/* A function that an index calls has written something while its row was being captured. */
static void
refuse_inside_event(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("functions of indexes cannot write in a replicated database"),
			 errhint("Make the change in a trigger instead."),
			 mgrepl_errfinal()));
}

/* Before anything is added. */
void
mgrepl_capture_prepare(void)
{
	int			level;

	if (unlikely(!mgrepl_open.open))
		begin_writeset();
	else if (unlikely(inside_event()))
		refuse_inside_event();
	if (unlikely(mgrepl_open.closed))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot write to a replicated database at this stage of a commit"),
				 errdetail("The callback of another extension ran after the writeset was closed."),
				 mgrepl_errfinal()));

	level = GetCurrentTransactionNestLevel();
	if (level > 1 &&
		(mgrepl_open.n_savepoints == 0 || mgrepl_open.savepoints[mgrepl_open.n_savepoints - 1].level < level))
	{
		mgrepl_open_make_room((void **) &mgrepl_open.savepoints, mgrepl_open.n_savepoints, &mgrepl_open.cap_savepoints, sizeof(MgSavepoint));
		mgrepl_open.savepoints[mgrepl_open.n_savepoints].level = level;
		mgrepl_open.savepoints[mgrepl_open.n_savepoints].start = mgrepl_open.at;
		mgrepl_open.n_savepoints++;
	}
}

static void
release_long_keys(void *arg)
{
	const MgLongKeys *block = arg;

	if (block->keys != NULL)
		(void) mg_long.cut(block->keys, block->bytes, 0);
}

/* Doubles the array of keys as a mapped file, whose pages the kernel can evict. */
static void
grow_long_keys(void)
{
	MgLongKeys *block = mgrepl_open.long_keys;
	uint64		bytes = (uint64) mgrepl_open.cap_keys * sizeof(mg_key);
	mg_key	   *keys;

	if (block == NULL)
	{
		block = MemoryContextAllocZero(mgrepl_writeset_cxt, sizeof(MgLongKeys));
		block->end = (MemoryContextCallback) {.func = release_long_keys,.arg = block};
		MemoryContextRegisterResetCallback(mgrepl_writeset_cxt, &block->end);
		mgrepl_open.long_keys = block;
		mg_memory_in_files(mgrepl_gcache_dir);
	}
	require_room_to_double(mgrepl_open.cap_keys);

	/* mg_long.grow() would fail on a file system that cannot reserve space. */
	keys = mg_long.alloc(2 * bytes, false);
	if (keys == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DISK_FULL),
				 errmsg("could not store the keys of the transaction in directory \"%s\"",
						mgrepl_gcache_dir),
				 errhint("Free some disk space, or change fewer rows per transaction.")));
	memcpy(keys, mgrepl_open.keys, bytes);
	if (block->keys == NULL)
		pfree(mgrepl_open.keys);
	release_long_keys(block);
	block->keys = mgrepl_open.keys = keys;
	block->bytes = 2 * bytes;
	mgrepl_open.cap_keys *= 2;
}

/* Also inside of an event: a value that names an object has a key of its own. */
void
mgrepl_capture_key(mg_key key)
{
	if (!mgrepl_open.open || !inside_event())
		mgrepl_capture_prepare();
	if (unlikely(mgrepl_open.at.n_keys == mgrepl_open.cap_keys) &&
		mgrepl_open.cap_keys >= MG_LONG_BYTES / sizeof(mg_key))
		grow_long_keys();
	mgrepl_open_make_room((void **) &mgrepl_open.keys, mgrepl_open.at.n_keys, &mgrepl_open.cap_keys, sizeof(mg_key));
	mgrepl_open.keys[mgrepl_open.at.n_keys++] = key;
}

static Size
memory_max(void)
{
	return Min((Size) mgrepl_capture_mem_kb * 1024, CAPTURE_MEM_BYTES_MAX);
}

/*
 * The writeset has its own size limit, so it does not count against temp_file_limit.  PostgreSQL
 * counts the writes through a temporary file's handle, which is therefore kept only to remove it.
 */
static void
open_file(void)
{
	File		file;

	if (mgrepl_open.file_owner <= 0)
		mgrepl_open.file_owner = OpenTemporaryFile(true);
	file = PathNameOpenFile(FilePathName(mgrepl_open.file_owner), O_RDWR | PG_BINARY);
	if (file < 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("could not open file \"%s\": %m", FilePathName(mgrepl_open.file_owner))));
	mgrepl_open.file = file;
}

static void
write_to_file(uint64 position, const char *bytes, uint32 len)
{
	uint32		done = 0;

	while (done < len)
	{
		int			n = FileWrite(mgrepl_open.file, unconstify(char *, bytes) + done, len - done,
								  (off_t) position + done, WAIT_EVENT_BUFFILE_WRITE);

		if (n <= 0)
		{
			if (n == 0)
				errno = ENOSPC;
			ereport(ERROR,
					(errcode_for_file_access(),
					 errmsg("could not write to file \"%s\": %m", FilePathName(mgrepl_open.file))));
		}
		done += n;
	}
}

/* An event is either in the file or in memory as a whole. */
void
mgrepl_open_overwrite(uint64 position, const char *bytes, uint32 len)
{
	MG_ASSERT(mgrepl_open.open && position + len <= mgrepl_open.at.bytes);
	if (position < mgrepl_open.spilled)
		write_to_file(position, bytes, len);
	else
		memcpy(mgrepl_open.buf.data + (position - mgrepl_open.spilled), bytes, len);
}

static void
spill(void)
{
	if (mgrepl_open.file <= 0)
		open_file();
	write_to_file(mgrepl_open.spilled, mgrepl_open.buf.data, mgrepl_open.buf.len);
	mgrepl_open.spilled += mgrepl_open.buf.len;
	resetStringInfo(&mgrepl_open.buf);

	/* One huge row must not keep its memory for the rest of the transaction. */
	if (mgrepl_open.buf.maxlen > 2 * memory_max() + SPILL_CHUNK_BYTES)
	{
		MemoryContext caller = MemoryContextSwitchTo(mgrepl_writeset_cxt);
		StringInfoData small;

		initStringInfo(&small);
		pfree(mgrepl_open.buf.data);
		mgrepl_open.buf = small;
		MemoryContextSwitchTo(caller);
	}
}

/*
 * An event is written straight behind the others: mgrepl_open_begin_event leaves room for
 * its local head and its header, the body is appended to mgrepl_open.buf, mgrepl_open_end_event
 * makes it count.  An error in between rolls back to a position before it.
 */
void
mgrepl_open_begin_event(void)
{
	MG_ASSERT(!inside_event());
	if (mgrepl_open.buf.len > memory_max())
		spill();
	enlargeStringInfo(&mgrepl_open.buf, MG_RECORD_BYTES);
	memset(mgrepl_open.buf.data + mgrepl_open.buf.len, 0, MG_RECORD_BYTES);
	mgrepl_open.buf.len += MG_RECORD_BYTES;
}

static void
store_address(uint8 *to, const ItemPointerData *address)
{
	if (address == NULL)
		return;
	mg_store_u32(to, ItemPointerGetBlockNumberNoCheck(address));
	mg_store_u16(to + 4, ItemPointerGetOffsetNumberNoCheck(address));
}

/* An allow-list: a new event type is confirmed until it is added here. */
static inline bool
is_plain_event(mg_event_type type)
{
	return type == MG_EVENT_RELATION || type == MG_EVENT_INSERT || type == MG_EVENT_UPDATE || type == MG_EVENT_DELETE ||
		type == MG_EVENT_LOCK || type == MG_EVENT_LOCK_TABLE || type == MG_EVENT_SEQUENCE || type == MG_EVENT_MESSAGE ||
		type == MG_EVENT_NOTIFY || type == MG_EVENT_LARGE_OBJECT;
}

void
mgrepl_open_end_event(mg_event_type type, uint32 table, uint8 flags,
					  const ItemPointerData *old, const ItemPointerData *new)
{
	uint32		start = mgrepl_open.at.bytes - mgrepl_open.spilled;
	uint32		len = mgrepl_open.buf.len - start;
	uint8	   *local = (uint8 *) mgrepl_open.buf.data + start;

	mgrepl_refuse_if_too_big((uint64) mgrepl_open.at.bytes + len + MG_WRITESET_HEADER_BYTES -
							 (uint64) (mgrepl_open.at.n_events + 1) * MG_LOCAL_BYTES);
	mg_store_u32(local, table);
	local[4] = flags;
	store_address(local + MG_LOCAL_OLD, old);
	store_address(local + MG_LOCAL_NEW, new);
	local[MG_LOCAL_BYTES] = type;
	mg_store_u32(local + MG_LOCAL_BYTES + 1, len - MG_RECORD_BYTES);

	if (flags & MG_LOCAL_BARRIER)
	{
		mgrepl_late_rows_refuse_barrier(table != 0 ? mgrepl_open.tables[table - 1].info.relid : InvalidOid);
		mgrepl_open.at.n_barriers++;
	}
	mgrepl_open.at.bytes += len;
	mgrepl_open.at.n_events++;
	if (type == MG_EVENT_STATEMENT)
	{
		mgrepl_open.at.n_statements++;
		mgrepl_cost_note_statement();
	}
	mgrepl_footprint_add_event(type, local + MG_RECORD_BYTES);
	if (!is_plain_event(type))
		mgrepl_open.at.n_not_plain++;
}

void
mgrepl_open_put_body(const mg_buf *body)
{
	appendBinaryStringInfo(&mgrepl_open.buf, (const char *) body->data, body->len);
}

static void
add_barrier(mg_event_type type, const mg_buf *body)
{
	mgrepl_capture_prepare();
	mgrepl_open_begin_event();
	mgrepl_open_put_body(body);
	mgrepl_open_end_event(type, 0, MG_LOCAL_BARRIER, NULL, NULL);
}

void
mgrepl_capture_sequence(const mg_buf *body)
{
	add_barrier(MG_EVENT_SEQUENCE, body);
}

void
mgrepl_capture_message(const mg_buf *body)
{
	add_barrier(MG_EVENT_MESSAGE, body);
}

void
mgrepl_capture_prepared(const mg_buf *body)
{
	add_barrier(MG_EVENT_PREPARED, body);
}

void
mgrepl_capture_large_object(const mg_buf *body)
{
	add_barrier(MG_EVENT_LARGE_OBJECT, body);
}

void
mgrepl_capture_touch(Oid oid, int how, uint32 first, uint32 end)
{
	if (mgrepl_open.touched == NULL)
	{
		mgrepl_open.cap_touched = 16;
		mgrepl_open.touched = MemoryContextAlloc(mgrepl_writeset_cxt, mgrepl_open.cap_touched * sizeof(MgLargeObject));
	}
	mgrepl_open_make_room((void **) &mgrepl_open.touched, mgrepl_open.at.n_touched, &mgrepl_open.cap_touched, sizeof(MgLargeObject));
	mgrepl_open.touched[mgrepl_open.at.n_touched] =
		(MgLargeObject) {.oid = oid,.how = how,.first = first,.end = end,.number = mgrepl_open.at.n_touched};
	mgrepl_open.at.n_touched++;
}

/* A trigger may say the same for each of a million rows. */
static bool
is_new_notification(const mg_buf *body)
{
	MgDigest	digest;
	bool		found;

	for (int i = 0; i < lengthof(digest.half); i++)
		digest.half[i] = DatumGetUInt64(hash_any_extended(body->data, (int) body->len, i + 1));
	if (mgrepl_open.is_notified == NULL)
	{
		HASHCTL		ctl = {.keysize = sizeof(MgDigest),.entrysize = sizeof(MgDigest),.hcxt = mgrepl_writeset_cxt};

		mgrepl_open.cap_notified = 16;
		mgrepl_open.notified = MemoryContextAlloc(mgrepl_writeset_cxt, mgrepl_open.cap_notified * sizeof(MgDigest));
		mgrepl_open.is_notified = hash_create("mgrepl notifications", 64, &ctl, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
	}
	mgrepl_open_make_room((void **) &mgrepl_open.notified, mgrepl_open.at.n_notified, &mgrepl_open.cap_notified, sizeof(MgDigest));
	(void) hash_search(mgrepl_open.is_notified, &digest, HASH_ENTER, &found);
	if (!found)
		mgrepl_open.notified[mgrepl_open.at.n_notified++] = digest;
	return !found;
}

void
mgrepl_capture_beside_rows(mg_event_type type, const mg_buf *body)
{
	mgrepl_capture_prepare();
	mgrepl_open_begin_event();
	mgrepl_open_put_body(body);
	mgrepl_open_end_event(type, 0, 0, NULL, NULL);
}

void
mgrepl_capture_notify(const mg_buf *body)
{
	mgrepl_capture_prepare();
	if (is_new_notification(body))
		mgrepl_capture_beside_rows(MG_EVENT_NOTIFY, body);
}
