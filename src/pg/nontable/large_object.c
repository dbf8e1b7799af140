/*
 * pg/nontable/large_object.c - large objects are the same on every node.
 *
 * Capture.  That an object is made or dropped, PostgreSQL tells its
 * object_access_hook, whatever the way.  The functions that write are ours
 * (pg/patch/builtins.h); they note which pages may have changed.  That is all that is kept:
 * what travels is read from the catalog when it is needed, and of the noted pages only
 * those whose row this transaction has written.  So a savepoint that is rolled back,
 * a page that is written a thousand times, and an object that is made and dropped
 * cost nothing, and memory holds one piece of one object.
 *
 * Numbers.  Their OIDs are the names by which applications know them, so they are
 * the same on every node.  Two nodes that take the next free number at once would
 * take the same one.  So it is drawn at random; if two meet nevertheless, or name the
 * same one, the key decides.
 *
 * Locks.  PostgreSQL lets two sessions write to one object at once, if they touch
 * different pages.  An applier could not tell which pages of it are somebody's, so
 * here the object as a whole is locked, as its key is.  One that the transaction has
 * made itself needs no lock, which saves place in the lock table of a restore.
 *
 * Not captured: C code that writes by PostgreSQL's inv_write() itself.
 */
#include "postgres.h"

#include "access/detoast.h"
#include "access/genam.h"
#include "access/htup_details.h"
#include "access/parallel.h"
#include "access/table.h"
#include "access/xact.h"
#include "catalog/indexing.h"
#include "catalog/pg_largeobject.h"
#include "catalog/pg_largeobject_metadata.h"
#include "commands/extension.h"
#include "common/hashfn.h"
#include "common/pg_prng.h"
#include "libpq/libpq-fs.h"
#include "miscadmin.h"
#include "storage/large_object.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/fmgroids.h"
#include "utils/fmgrprotos.h"
#include "utils/memutils.h"
#include "utils/rel.h"

#include "core/buf.h"
#include "pg/node/error.h"
#include "pg/node/final_error.h"
#include "pg/nontable/large_object.h"
#include "pg/patch/builtins.h"
#include "pg/storage/served_database.h"
#include "pg/submit/login.h"
#include "pg/util/catalog_write.h"
#include "pg/util/run_as.h"
#include "pg/writeset/capture_event.h"
#include "pg/writeset/key_hash.h"
#include "pg/writeset/names.h"
#include "pg/writeset/open_writeset.h"
#include "pg/writeset/ready.h"
#include "pg/writeset/value.h"

#define PIECE_BYTES		(128 * 1024)	/* an event of pages ends behind this */

/* Everybody's tools can read these numbers as int4. */
#define NUMBER_MAX		PG_INT32_MAX
#define PAGE_END		((uint32) PG_INT32_MAX + 1)

/* Body of the event: u32 OID, u8 kind, and then ... */
typedef enum Kind
{
	KIND_DROP = 1,				/* nothing; it may be gone already, with its owner's other objects */
	KIND_MAKE = 2,				/* text owner */
	KIND_PAGES = 3				/* u32 first page, u32 behind the last one; what is not listed is not there: */
} Kind;

typedef enum Listed
{
	LISTED_PAGE = 1,			/* u32 page, u16 length, bytes */
	LISTED_AS_IT_WAS = 2		/* u32 first page, u32 behind the last one */
} Listed;

uint64
mgrepl_key_hash_large_object(Oid oid)
{
	return mgrepl_key_hash_in_database(hash_bytes_extended((const unsigned char *) &oid, sizeof(oid), 0x6c61726765));
}

uint64
mgrepl_key_hash_large_objects_of(const char *role)
{
	return mgrepl_hash_text(role, mgrepl_key_hash_large_object(InvalidOid));
}

/* ---- the catalogs ---- */

/* Its owner; InvalidOid: it does not exist.  *own: this transaction has made it, and nobody else can see it. */
static Oid
look_up(Oid oid, bool *own)
{
	Relation	rel = table_open(LargeObjectMetadataRelationId, AccessShareLock);
	ScanKeyData key;
	SysScanDesc scan;
	HeapTuple	tuple;
	Oid			owner = InvalidOid;

	ScanKeyInit(&key, Anum_pg_largeobject_metadata_oid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(oid));
	scan = systable_beginscan(rel, LargeObjectMetadataOidIndexId, true, NULL, 1, &key);
	*own = false;
	if (HeapTupleIsValid(tuple = systable_getnext(scan)))
	{
		owner = ((Form_pg_largeobject_metadata) GETSTRUCT(tuple))->lomowner;
		*own = TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(tuple->t_data)) &&
			(tuple->t_data->t_infomask & HEAP_UPDATED) == 0;	/* a GRANT writes the row, too */
	}
	systable_endscan(scan);
	table_close(rel, AccessShareLock);
	return owner;
}

/* Against all others who write to it. */
static void
lock_object(Oid oid)
{
	bool		own;

	if (!OidIsValid(look_up(oid, &own)) || !own)
		LockDatabaseObject(LargeObjectRelationId, oid, 0, ExclusiveLock);
}

/* Pages from `first` to before `end`, in order. */
static SysScanDesc
scan_pages(Relation rel, Relation index, Oid oid, uint32 first, uint32 end)
{
	ScanKeyData keys[3];
	int			n = 2;

	ScanKeyInit(&keys[0], Anum_pg_largeobject_loid, BTEqualStrategyNumber, F_OIDEQ, ObjectIdGetDatum(oid));
	ScanKeyInit(&keys[1], Anum_pg_largeobject_pageno, BTGreaterEqualStrategyNumber, F_INT4GE, Int32GetDatum((int32) first));
	if (end != PAGE_END)
		ScanKeyInit(&keys[n++], Anum_pg_largeobject_pageno, BTLessStrategyNumber, F_INT4LT, Int32GetDatum((int32) end));
	return systable_beginscan_ordered(rel, index, NULL, n, keys);
}

/* ---- noting ---- */

typedef enum Touch
{
	TOUCH_WRITE = 0,
	TOUCH_MAKE,
	TOUCH_DROP
} Touch;

static void
touch(Oid oid, Touch how, uint32 first, uint32 end)
{
	MgLargeObject  *last;

	mgrepl_capture_prepare();
	last = mgrepl_open.at.n_touched > mgrepl_open.at.n_settled ? &mgrepl_open.touched[mgrepl_open.at.n_touched - 1] : NULL;

	/* Usually one object is written to many times; too much noted does no harm. */
	if (how == TOUCH_WRITE && last != NULL && last->oid == oid && last->how != TOUCH_DROP)
	{
		last->first = Min(last->first, first);
		last->end = Max(last->end, end);
		return;
	}
	mgrepl_capture_touch(oid, how, first, end);
}

void
mgrepl_large_object_made(Oid oid)
{
	touch(oid, TOUCH_MAKE, 0, PAGE_END);
}

void
mgrepl_large_object_dropped(Oid oid)
{
	touch(oid, TOUCH_DROP, 0, 0);
}

static void
touch_bytes(Oid oid, int64 offset, int64 len)
{
	if (len > 0)
		touch(oid, TOUCH_WRITE, offset / LOBLKSIZE, (offset + len - 1) / LOBLKSIZE + 1);
}

/* ---- in the place of PostgreSQL's functions ---- */

/* Which objects this session has opened, by descriptor.  Every descriptor in use has passed through here. */
static Oid *opened = NULL;
static int	cap_opened = 0;

static void (*precedes_read) (void) = NULL;

static void
require_readable(void)
{
	mgrepl_served_require_read();
	if (mgrepl_is_applier || IsParallelWorker() || !mgrepl_in_database())
		return;
	precedes_read();
	mgrepl_require_readable();
	mgrepl_login_require_reader();
}

static Datum
shared_open(PG_FUNCTION_ARGS)
{
	int32		fd;

	require_readable();
	fd = DatumGetInt32(be_lo_open(fcinfo));
	if (fd >= cap_opened)
	{
		int			cap = Max(64, 2 * fd);

		opened = opened == NULL ? MemoryContextAlloc(TopMemoryContext, cap * sizeof(Oid)) : repalloc(opened, cap * sizeof(Oid));
		cap_opened = cap;
	}
	opened[fd] = PG_GETARG_OID(0);
	PG_RETURN_INT32(fd);
}

static Datum
shared_get(PG_FUNCTION_ARGS)
{
	require_readable();
	return PG_NARGS() == 1 ? be_lo_get(fcinfo) : be_lo_get_fragment(fcinfo);
}

static Datum
shared_export(PG_FUNCTION_ARGS)
{
	require_readable();
	return be_lo_export(fcinfo);
}

static bool applier_makes = false;	/* for a writeset, not for a function */

void
mgrepl_large_object_refuse_in_applier(void)
{
	if (mgrepl_is_applier && !creating_extension && !applier_makes)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("a function cannot create, change or drop a large object while a transaction of another node is applied"),
				 errdetail("The change would be made only on this node."),
				 errhint("Make the change in a trigger instead."),
				 mgrepl_errfinal()));
}

static bool
write_is_replicated(void)
{
	mgrepl_large_object_refuse_in_applier();
	mgrepl_served_require_write();
	return mgrepl_ddl_change_is_replicated();
}

/* The hook on objects cannot tell a function from DROP OWNED, which appliers do run. */
static Datum
shared_unlink(PG_FUNCTION_ARGS)
{
	mgrepl_large_object_refuse_in_applier();
	mgrepl_served_require_write();
	return be_lo_unlink(fcinfo);
}

/*
 * What is behind the descriptor, locked.  One that is not open is for PostgreSQL to
 * refuse.  An object that is gone since it was opened takes nothing more: PostgreSQL
 * would write pages that belong to none, and whoever makes one of that number finds them.
 */
static Oid
lock_opened(int32 fd, int64 *offset)
{
	Oid			oid;

	*offset = DatumGetInt64(DirectFunctionCall1(be_lo_tell64, Int32GetDatum(fd)));
	MG_ASSERT(fd >= 0 && fd < cap_opened);
	oid = opened[fd];
	mgrepl_commit_require_ready();
	lock_object(oid);
	if (!LargeObjectExists(oid))
		ereport(ERROR,
				(errcode(ERRCODE_UNDEFINED_OBJECT),
				 errmsg("large object %u does not exist", oid),
				 errhint("The large object was dropped after this transaction opened it.")));
	return oid;
}

static Datum
shared_write(PG_FUNCTION_ARGS)
{
	int64		offset;
	Oid			oid;
	int32		n;

	if (!write_is_replicated())
		return be_lowrite(fcinfo);
	oid = lock_opened(PG_GETARG_INT32(0), &offset);
	n = DatumGetInt32(be_lowrite(fcinfo));
	touch_bytes(oid, offset, n);
	PG_RETURN_INT32(n);
}

static Datum
truncate_opened(FunctionCallInfo fcinfo, PGFunction by, int64 len)
{
	int64		offset;
	Oid			oid;
	Datum		result;

	if (!write_is_replicated())
		return by(fcinfo);
	oid = lock_opened(PG_GETARG_INT32(0), &offset);
	result = by(fcinfo);
	touch(oid, TOUCH_WRITE, len / LOBLKSIZE, PAGE_END);
	return result;
}

static Datum
shared_truncate(PG_FUNCTION_ARGS)
{
	return truncate_opened(fcinfo, be_lo_truncate, PG_GETARG_INT32(1));
}

static Datum
shared_truncate64(PG_FUNCTION_ARGS)
{
	return truncate_opened(fcinfo, be_lo_truncate64, PG_GETARG_INT64(1));
}

static Datum
shared_put(PG_FUNCTION_ARGS)
{
	Oid			oid = PG_GETARG_OID(0);

	if (!write_is_replicated())
		return be_lo_put(fcinfo);
	mgrepl_commit_require_ready();
	lock_object(oid);
	(void) be_lo_put(fcinfo);
	touch_bytes(oid, PG_GETARG_INT64(1), VARSIZE_ANY_EXHDR(PG_GETARG_BYTEA_PP(2)));
	PG_RETURN_VOID();
}

/* For one whose maker leaves the number to us. */
static Oid
new_number(void)
{
	Oid			oid;

	mgrepl_served_require_write();
	if (!mgrepl_ddl_is_replicated_here())
		return InvalidOid;
	do
		oid = (Oid) pg_prng_uint64_range(&pg_global_prng_state, FirstNormalObjectId, NUMBER_MAX);
	while (LargeObjectExists(oid));
	return oid;
}

static Datum
shared_creat(PG_FUNCTION_ARGS)
{
	return DirectFunctionCall1(be_lo_create, ObjectIdGetDatum(new_number()));
}

static Datum
shared_create(PG_FUNCTION_ARGS)
{
	Oid			oid = PG_GETARG_OID(0);

	mgrepl_served_require_write();
	return DirectFunctionCall1(be_lo_create, ObjectIdGetDatum(OidIsValid(oid) ? oid : new_number()));
}

static Datum
shared_from_bytea(PG_FUNCTION_ARGS)
{
	Oid			oid = PG_GETARG_OID(0);

	mgrepl_served_require_write();
	return DirectFunctionCall2(be_lo_from_bytea, ObjectIdGetDatum(OidIsValid(oid) ? oid : new_number()), PG_GETARG_DATUM(1));
}

static Datum
shared_import(PG_FUNCTION_ARGS)
{
	return DirectFunctionCall2(be_lo_import_with_oid, PG_GETARG_DATUM(0), ObjectIdGetDatum(new_number()));
}

void
mgrepl_large_object_install(void (*before_read) (void))
{
	static const MgReplacement replacements[] = {
		{F_LO_OPEN, shared_open},
		{F_LO_GET_OID, shared_get},
		{F_LO_GET_OID_INT8_INT4, shared_get},
		{F_LO_EXPORT, shared_export},
		{F_LOWRITE, shared_write},
		{F_LO_TRUNCATE, shared_truncate},
		{F_LO_TRUNCATE64, shared_truncate64},
		{F_LO_PUT, shared_put},
		{F_LO_UNLINK, shared_unlink},
		{F_LO_CREAT, shared_creat},
		{F_LO_CREATE, shared_create},
		{F_LO_FROM_BYTEA, shared_from_bytea},
		{F_LO_IMPORT_TEXT, shared_import},
	};

	precedes_read = before_read;
	mgrepl_builtins_replace(replacements, lengthof(replacements));
}

/* ---- what has become of them ---- */

static mg_buf body;				/* kept, so that an error leaks nothing */

static void
begin_body(Oid oid, Kind kind)
{
	mg_buf_reset(&body);
	mg_buf_put_u32(&body, oid);
	mg_buf_put_u8(&body, kind);
}

static void
begin_pages(Oid oid, uint32 first)
{
	begin_body(oid, KIND_PAGES);
	mg_buf_put_u32(&body, first);
	mg_buf_put_u32(&body, 0);	/* by end_pages */
}

static void
end_pages(uint32 end)
{
	mg_store_u32((uint8 *) body.data + 9, end);
	mgrepl_capture_large_object(&body);
	mgrepl_space_add(body.len, false);
}

static void
put_page(const Form_pg_largeobject page)
{
	struct varlena *data = (struct varlena *) &page->data;
	struct varlena *plain = detoast_attr(data);

	mg_buf_put_u8(&body, LISTED_PAGE);
	mg_buf_put_u32(&body, page->pageno);
	mg_buf_put_u16(&body, VARSIZE_ANY_EXHDR(plain));
	mg_buf_put(&body, VARDATA_ANY(plain), VARSIZE_ANY_EXHDR(plain));
	if (plain != data)
		pfree(plain);
}

static void
put_as_it_was(uint32 *first, uint32 end)
{
	if (*first == PAGE_END)
		return;
	mg_buf_put_u8(&body, LISTED_AS_IT_WAS);
	mg_buf_put_u32(&body, *first);
	mg_buf_put_u32(&body, end);
	*first = PAGE_END;
}

static void
capture_pages(Oid oid, uint32 first, uint32 end)
{
	Relation	rel = table_open(LargeObjectRelationId, AccessShareLock);
	Relation	index = index_open(LargeObjectLOidPNIndexId, AccessShareLock);
	SysScanDesc scan = scan_pages(rel, index, oid, first, end);
	HeapTuple	tuple;
	uint32		kept = PAGE_END;	/* first of some that are listed as they were */
	uint32		next = 0;		/* page behind the last one that was seen */

	begin_pages(oid, first);
	while (HeapTupleIsValid(tuple = systable_getnext_ordered(scan, ForwardScanDirection)))
	{
		Form_pg_largeobject page = (Form_pg_largeobject) GETSTRUCT(tuple);
		bool		own = TransactionIdIsCurrentTransactionId(HeapTupleHeaderGetXmin(tuple->t_data));

		if (own || page->pageno != next)
			put_as_it_was(&kept, next);
		if (own)
			put_page(page);
		else if (kept == PAGE_END)
			kept = page->pageno;
		next = page->pageno + 1;
		if (body.len > PIECE_BYTES)
		{
			put_as_it_was(&kept, next);
			end_pages(next);
			begin_pages(oid, next);
			CHECK_FOR_INTERRUPTS();
		}
	}
	put_as_it_was(&kept, next);
	end_pages(end);
	systable_endscan_ordered(scan);
	index_close(index, AccessShareLock);
	table_close(rel, AccessShareLock);
}

/* Of one object, in the order in which it happened. */
static void
capture_object(const MgLargeObject *all, uint32 n)
{
	Oid			oid = all[0].oid;
	uint32		first = PAGE_END;
	uint32		end = 0;
	bool		made = false;	/* since the last call */
	bool		was_there = true;
	bool		dropped = false;
	bool		own;
	Oid			owner = look_up(oid, &own);

	for (uint32 i = 0; i < n; i++)
	{
		if (all[i].how == TOUCH_MAKE && !dropped && !made)
			was_there = false;
		made |= all[i].how == TOUCH_MAKE;
		dropped |= all[i].how == TOUCH_DROP;
		first = Min(first, all[i].first);
		end = Max(end, all[i].end);
	}
	if (!was_there && !OidIsValid(owner))
		return;
	mgrepl_capture_key(mg_key_make(mgrepl_key_hash_large_object(oid), MG_KEY_UPDATE));
	if (dropped && was_there)
	{
		begin_body(oid, KIND_DROP);
		mgrepl_capture_large_object(&body);
	}
	if (!OidIsValid(owner))
		return;
	if (made)
	{
		const char *role;

		mgrepl_names_hold_role();	/* its owner must be there on other nodes */
		role = GetUserNameFromId(owner, false);
		mgrepl_capture_key(mg_key_make(mgrepl_key_hash_large_objects_of(role), MG_KEY_KEY_SHARE));
		begin_body(oid, KIND_MAKE);
		mg_buf_put_text(&body, role);
		mgrepl_capture_large_object(&body);
	}
	if (first < end)
		capture_pages(oid, first, end);
}

static int
by_object(const void *a, const void *b)
{
	const MgLargeObject *x = a;
	const MgLargeObject *y = b;

	if (x->oid != y->oid)
		return x->oid < y->oid ? -1 : 1;
	return x->number < y->number ? -1 : x->number > y->number;
}

void
mgrepl_large_object_settle(void)
{
	uint32		n = mgrepl_open.at.n_touched - mgrepl_open.at.n_settled;
	MgLargeObject  *touched;

	if (!mgrepl_open.open || n == 0)
		return;
	mgrepl_capture_prepare();
	mgrepl_capture_key(mg_key_make(mgrepl_key_hash_database(), MG_KEY_KEY_SHARE));
	touched = MemoryContextAllocHuge(CurrentMemoryContext, (Size) n * sizeof(MgLargeObject));
	memcpy(touched, mgrepl_open.touched + mgrepl_open.at.n_settled, (Size) n * sizeof(MgLargeObject));
	mgrepl_open.at.n_settled = mgrepl_open.at.n_touched;
	qsort(touched, n, sizeof(MgLargeObject), by_object);
	for (uint32 i = 0, end; i < n; i = end)
	{
		for (end = i + 1; end < n && touched[end].oid == touched[i].oid; end++)
			;
		capture_object(touched + i, end - i);
	}
	pfree(touched);
}

/* ---- in an applier ---- */

static void
make(Oid oid, const char *owner)
{
	MG_RUN_AS(get_role_oid(owner, false), 0);
	{
		MG_RUN_ASSIGN(applier_makes, true);
		(void) inv_create(oid);
	}
	MG_END_RUN();
}

typedef struct Target
{
	Oid			oid;
	Relation	rel;
	Relation	index;
	CatalogIndexState indexes;
} Target;

static void
drop_pages(Target *to, uint32 first, uint32 end)
{
	SysScanDesc scan;
	HeapTuple	tuple;

	if (first >= end)
		return;
	scan = scan_pages(to->rel, to->index, to->oid, first, end);
	while (HeapTupleIsValid(tuple = systable_getnext_ordered(scan, ForwardScanDirection)))
		mgrepl_catalog_delete(to->rel, &tuple->t_self);
	systable_endscan_ordered(scan);
}

static void
write_page(Target *to, uint32 page, const uint8 *bytes, uint32 len)
{
	union
	{
		bytea		header;
		char		room[VARHDRSZ + LOBLKSIZE];
		int32		align;
	}			data;
	Datum		values[Natts_pg_largeobject] = {0};
	bool		nulls[Natts_pg_largeobject] = {0};
	SysScanDesc scan = scan_pages(to->rel, to->index, to->oid, page, page + 1);
	HeapTuple	old = systable_getnext_ordered(scan, ForwardScanDirection);
	HeapTuple	new;

	memcpy(VARDATA(&data.header), bytes, len);
	SET_VARSIZE(&data.header, VARHDRSZ + len);
	values[Anum_pg_largeobject_loid - 1] = ObjectIdGetDatum(to->oid);
	values[Anum_pg_largeobject_pageno - 1] = Int32GetDatum((int32) page);
	values[Anum_pg_largeobject_data - 1] = PointerGetDatum(&data.header);
	new = heap_form_tuple(RelationGetDescr(to->rel), values, nulls);
	if (HeapTupleIsValid(old))
		CatalogTupleUpdateWithInfo(to->rel, &old->t_self, new, to->indexes);
	else
		CatalogTupleInsertWithInfo(to->rel, new, to->indexes);
	heap_freetuple(new);
	systable_endscan_ordered(scan);
}

static void
apply_pages(Oid oid, mg_reader *r)
{
	Target		to = {.oid = oid};
	uint32		next = mg_read_u32(r);
	uint32		end = mg_read_u32(r);

	lock_object(oid);
	to.rel = table_open(LargeObjectRelationId, RowExclusiveLock);
	to.index = index_open(LargeObjectLOidPNIndexId, RowExclusiveLock);
	to.indexes = CatalogOpenIndexes(to.rel);
	while (!r->bad && mg_reader_left(r) > 0)
	{
		int			listed = mg_read_u8(r);
		uint32		first = mg_read_u32(r);
		uint32		behind = first + 1;

		if (first < next || first >= PAGE_END)
			mgrepl_value_damaged("pages of a large object");
		drop_pages(&to, next, first);
		if (listed == LISTED_PAGE)
		{
			uint32		len = mg_read_u16(r);
			const uint8 *bytes = mg_read_bytes(r, len);

			if (bytes == NULL || len > LOBLKSIZE)
				mgrepl_value_damaged("a page of a large object");
			write_page(&to, first, bytes, len);
		}
		else if (listed != LISTED_AS_IT_WAS || (behind = mg_read_u32(r)) <= first)
			mgrepl_value_damaged("pages of a large object");
		next = behind;
	}
	if (r->bad || end > PAGE_END || next > end)
		mgrepl_value_damaged("pages of a large object");
	drop_pages(&to, next, end);
	CatalogCloseIndexes(to.indexes);
	index_close(to.index, RowExclusiveLock);
	table_close(to.rel, RowExclusiveLock);
}

void
mgrepl_large_object_apply(const mg_event *event)
{
	char		owner[NAMEDATALEN];
	mg_reader	r;
	Oid			oid;
	int			kind;

	mg_reader_init(&r, event->body, event->len);
	oid = mg_read_u32(&r);
	kind = mg_read_u8(&r);
	if (kind == KIND_PAGES)
		apply_pages(oid, &r);
	else if (kind == KIND_MAKE)
		mg_read_text(&r, owner, sizeof(owner));
	if (!mg_reader_done(&r) || !OidIsValid(oid) || kind < KIND_DROP || kind > KIND_PAGES)
		mgrepl_value_damaged("a large object");
	if (kind == KIND_MAKE)
		make(oid, owner);
	else if (kind == KIND_DROP && LargeObjectExists(oid))
		(void) inv_drop(oid);
	CommandCounterIncrement();
}
