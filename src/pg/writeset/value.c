/*
 * pg/writeset/value.c - see value.h.
 *
 * How: mgrepl_codec_build looks at a type once and leaves a node of a small
 * tree: what to do, the functions to call, the codecs of the parts.  A domain
 * leaves no node.  A composite type's parts can change while the codec lives
 * (ALTER TYPE ... ADD ATTRIBUTE); PostgreSQL's type cache numbers the row
 * types, so that each use can tell whether the parts are still right.
 *
 * Why not PostgreSQL's logical replication encoding: it hands domains to
 * domain_in and domain_recv, which check constraints again under the applier's
 * role, clock and settings; it leaves out generated columns; its arrays and
 * composites hold OIDs of the origin; and a name in a reg* value that the other
 * node does not know is an error there, although the value is only a number.
 *
 * Why text is not verified: the origin has the value, so the cluster has it.
 * A row with a text that the encoding does not allow (made by a function in C,
 * or before the encoding was checked) is still a row.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "access/transam.h"
#include "catalog/pg_enum.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "funcapi.h"
#include "utils/acl.h"
#include "utils/datum.h"
#include "utils/float.h"
#include "utils/fmgroids.h"
#include "utils/lsyscache.h"
#include "utils/multirangetypes.h"
#include "utils/syscache.h"
#include "utils/typcache.h"

#include "pg/patch/caches.h"
#include "pg/util/compat.h"
#include "pg/util/run_as.h"
#include "pg/writeset/value.h"
#include "pg/writeset/value_int.h"

static TupleDesc row_desc(MgCodec *codec);

bool
mgrepl_differ_is_of_user(Oid function)
{
	HeapTuple	tuple;
	Form_pg_proc form;
	bool		compiled;

	if (function < FirstNormalObjectId)
		return false;
	tuple = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
	if (!HeapTupleIsValid(tuple))
		return true;
	form = (Form_pg_proc) GETSTRUCT(tuple);
	compiled = form->prolang == INTERNALlanguageId || form->prolang == ClanguageId;
	ReleaseSysCache(tuple);
	return !compiled;
}

/* ---- settings ---- */

static void
set_neutral(const char *name, const char *value)
{
	const char *now = GetConfigOption(name, false, false);

	if (strcmp(now, value) != 0)
		mgrepl_run_set(name, value);
}

void
mgrepl_value_set_neutral(int needs)
{
	if (needs & MG_NEEDS_SETTINGS)
	{
		set_neutral("search_path", "pg_catalog");
		set_neutral("DateStyle", "ISO, YMD");
		set_neutral("IntervalStyle", "postgres");
		set_neutral("TimeZone", "UTC");
		set_neutral("extra_float_digits", "3");
		set_neutral("bytea_output", "hex");
		set_neutral("array_nulls", "on");
		set_neutral("xmloption", "content");
	}
}

/*
 * Built-in types as their bytes: their functions refuse values that others of PostgreSQL's
 * functions have made (circle(point, -1), a time zone 20 hours away), and cost more.
 */
static void
build_base(MgCodec *codec, Form_pg_type type)
{
	/* Arrays to PostgreSQL, but an empty one keeps its one dimension, which no array may do. */
	if (type->oid == OIDVECTOROID || type->oid == INT2VECTOROID)
		codec->form = MG_FORM_IMAGE;

	/* "Is it an array?" asks for more than an element type: point and name have one. */
	else if (IsTrueArrayType(type))
	{
		codec->form = MG_FORM_ARRAY;
		codec->part_type = type->typelem;
	}
	else if (type->oid >= FirstNormalObjectId)
	{
		codec->form = MG_FORM_TEXT;
		codec->as_image = func_volatile(type->typinput) == PROVOLATILE_IMMUTABLE &&
			func_volatile(type->typoutput) == PROVOLATILE_IMMUTABLE;
		if (!codec->as_image)
			codec->needs = MG_NEEDS_SETTINGS | MG_NEEDS_ENCODING;
	}
	else if (type->oid == ACLITEMOID)
	{
		/* Its text names roles, which may be gone. */
		codec->form = MG_FORM_ACLITEM;
		codec->part_type = REGROLEOID;
	}
	else if (type->oid == NAMEOID)
		codec->form = MG_FORM_NAME;
	else if (type->oid == FLOAT8OID || type->oid == FLOAT4OID)
		codec->form = MG_FORM_FLOAT;
	else
		codec->form = mgrepl_type_is_reg(type->oid) ? MG_FORM_REG : MG_FORM_IMAGE;
}

static void
build_range(MgCodec *codec)
{
	if (codec->form == MG_FORM_RANGE)
	{
		codec->cache = lookup_type_cache(codec->type, TYPECACHE_RANGE_INFO);
		if (codec->cache->rngelemtype == NULL)
			elog(ERROR, "type %u is not a range type", codec->type);
		codec->part_type = codec->cache->rngelemtype->type_id;
	}
	else
	{
		TypeCacheEntry *multi = lookup_type_cache(codec->type, TYPECACHE_MULTIRANGE_INFO);

		if (multi->rngtype == NULL)
			elog(ERROR, "type %u is not a multirange type", codec->type);
		codec->cache = multi->rngtype;
		codec->part_type = multi->rngtype->type_id;
	}
}

MgCodec *
mgrepl_codec_build(Oid typid)
{
	MgCodec    *codec = palloc0(sizeof(MgCodec));
	HeapTuple	tuple;
	Form_pg_type type;

	codec->context = CurrentMemoryContext;
	codec->type = getBaseType(typid);
	tuple = SearchSysCache1(TYPEOID, ObjectIdGetDatum(codec->type));
	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for type %u", codec->type);
	type = (Form_pg_type) GETSTRUCT(tuple);
	codec->len = type->typlen;
	codec->byval = type->typbyval;
	codec->align = type->typalign;
	switch (type->typtype)
	{
		case TYPTYPE_ENUM:
			codec->form = MG_FORM_ENUM;
			break;
		case TYPTYPE_COMPOSITE:
			/* What its parts need may change: all that there is. */
			codec->form = MG_FORM_COMPOSITE;
			codec->needs = MG_NEEDS_SETTINGS | MG_NEEDS_ENCODING;
			break;
		case TYPTYPE_RANGE:
			codec->form = MG_FORM_RANGE;
			build_range(codec);
			break;
		case TYPTYPE_MULTIRANGE:
			codec->form = MG_FORM_MULTIRANGE;
			build_range(codec);
			break;
		default:
			build_base(codec, type);
	}
	ReleaseSysCache(tuple);

	if (OidIsValid(codec->part_type))
	{
		codec->part = mgrepl_codec_build(codec->part_type);
		codec->needs |= codec->part->needs;
	}
	return codec;
}

int
mgrepl_codec_needs(const MgCodec *codec)
{
	return codec->needs;
}

bool
mgrepl_codec_is_exact(const MgCodec *codec)
{
	switch (codec->form)
	{
		case MG_FORM_IMAGE:
		case MG_FORM_ENUM:
		case MG_FORM_REG:
		case MG_FORM_ACLITEM:
			return true;
		case MG_FORM_FLOAT:
		case MG_FORM_NAME:
		case MG_FORM_ARRAY:
		case MG_FORM_COMPOSITE:
		case MG_FORM_RANGE:
		case MG_FORM_MULTIRANGE:
		case MG_FORM_TEXT:
			break;
	}
	return false;
}

/* Of the codec or of one of its parts. */
static bool
is_true_of(MgCodec *codec, bool (*test) (const MgCodec *codec))
{
	bool		found = test(codec);
	TupleDesc	desc;

	if (found || codec->form != MG_FORM_COMPOSITE)
		return found || (codec->part != NULL && is_true_of(codec->part, test));
	desc = row_desc(codec);
	for (int i = 0; i < desc->natts; i++)
		found |= codec->parts[i] != NULL && is_true_of(codec->parts[i], test);
	ReleaseTupleDesc(desc);
	return found;
}

static bool
names_object(const MgCodec *codec)
{
	return codec->form == MG_FORM_REG || codec->form == MG_FORM_ACLITEM;
}

bool
mgrepl_codec_names_objects(MgCodec *codec)
{
	return is_true_of(codec, names_object);
}

static bool
is_aclitem(const MgCodec *codec)
{
	return codec->form == MG_FORM_ACLITEM;
}

bool
mgrepl_codec_has_reg(MgCodec *codec)
{
	return is_true_of(codec, names_object) && !is_true_of(codec, is_aclitem);
}

static bool
is_row(const MgCodec *codec)
{
	return codec->form == MG_FORM_COMPOSITE;
}

bool
mgrepl_codec_has_rows(MgCodec *codec)
{
	return is_true_of(codec, is_row);
}

List *
mgrepl_differ_add_of_user(List *functions, Oid function)
{
	return mgrepl_differ_is_of_user(function) ? list_append_unique_oid(functions, function) : functions;
}

List *
mgrepl_codec_add_comparing(List *functions, MgCodec *codec, bool in_gist)
{
	TupleDesc	desc;

	if (codec->form == MG_FORM_RANGE || codec->form == MG_FORM_MULTIRANGE)
	{
		functions = mgrepl_differ_add_of_user(functions, codec->cache->rng_cmp_proc_finfo.fn_oid);
		if (in_gist)
			functions = mgrepl_differ_add_of_user(functions, codec->cache->rng_subdiff_finfo.fn_oid);
	}
	if (codec->form != MG_FORM_COMPOSITE)
		return codec->part != NULL ? mgrepl_codec_add_comparing(functions, codec->part, in_gist) : functions;
	desc = row_desc(codec);
	for (int i = 0; i < desc->natts; i++)
		if (codec->parts[i] != NULL)
			functions = mgrepl_codec_add_comparing(functions, codec->parts[i], in_gist);
	ReleaseTupleDesc(desc);
	return functions;
}

/* ---- small things ---- */

void
mgrepl_field_put(MgCodec *codec, StringInfo out, Datum value, bool isnull)
{
	int			at;

	enlargeStringInfo(out, 5);
	if (isnull)
	{
		out->data[out->len++] = MG_FIELD_NULL;
		return;
	}
	out->data[out->len++] = MG_FIELD_VALUE;
	at = out->len;
	out->len += 4;
	mgrepl_value_put(codec, out, value);
	mg_store_u32((uint8 *) out->data + at, out->len - at - 4);
}

int
mgrepl_field_next(mg_reader *reader, const uint8 **bytes, uint32 *len)
{
	int			status = mg_read_u8(reader);

	*bytes = NULL;
	*len = 0;
	if (status == MG_FIELD_VALUE || status == MG_FIELD_COMPRESSED)
	{
		*len = mg_read_u32(reader);
		*bytes = mg_read_bytes(reader, *len);
	}
	else if (status != MG_FIELD_NULL && status != MG_FIELD_UNSENT)
		reader->bad = true;
	if (reader->bad)
		status = MG_FIELD_NULL;
	return status;
}

/* A field inside of a value: a part is there or null. */
Datum
mgrepl_value_get_part(MgCodec *codec, mg_reader *reader, bool *isnull)
{
	const uint8 *bytes;
	uint32		len;
	int			status = mgrepl_field_next(reader, &bytes, &len);

	if (reader->bad || status == MG_FIELD_UNSENT || status == MG_FIELD_COMPRESSED)
		mgrepl_value_damaged("a part of a value");
	*isnull = status == MG_FIELD_NULL;
	return *isnull ? (Datum) 0 : mgrepl_value_get(codec, bytes, len);
}

/* ---- passed by value, fixed ---- */

static void
put_byval(const MgCodec *codec, StringInfo out, Datum value)
{
	uint64		bits = (uint64) value;

	enlargeStringInfo(out, 8);
	mg_store_u64((uint8 *) out->data + out->len, bits);
	out->len += codec->len;
}

static Datum
get_byval(const MgCodec *codec, const uint8 *bytes, uint32 len)
{
	union
	{
		int8		i8;
		uint16		u16;
		uint32		u32;
		uint64		u64;
	}			v;

	if (len != codec->len)
		mgrepl_value_damaged("a value's length");
	/* Through fetch_att, so that the datum is the one that the heap would give. */
	switch (len)
	{
		case 1:
			v.i8 = (int8) bytes[0];
			break;
		case 2:
			v.u16 = mg_load_u16(bytes);
			break;
		case 4:
			v.u32 = mg_load_u32(bytes);
			break;
		case 8:
			v.u64 = mg_load_u64(bytes);
			break;
		default:
			mgrepl_value_damaged("a value's length");
	}
	return fetch_att(&v, true, codec->len);
}

/* ---- enums ---- */

static void
put_enum(StringInfo out, Datum value)
{
	HeapTuple	tuple = SearchSysCache1(ENUMOID, value);
	const char *label;

	if (!HeapTupleIsValid(tuple))
		elog(ERROR, "cache lookup failed for enum label %u", DatumGetObjectId(value));
	label = NameStr(((Form_pg_enum) GETSTRUCT(tuple))->enumlabel);
	appendBinaryStringInfo(out, label, strlen(label));
	ReleaseSysCache(tuple);
}

static Datum
get_enum(const MgCodec *codec, const uint8 *bytes, uint32 len)
{
	NameData	label;
	HeapTuple	tuple;
	Oid			found;

	if (len >= NAMEDATALEN)
		mgrepl_value_damaged("a label of an enum");
	memset(&label, 0, sizeof(label));
	memcpy(NameStr(label), bytes, len);
	tuple = SearchSysCache2(ENUMTYPOIDNAME, ObjectIdGetDatum(codec->type), NameGetDatum(&label));
	if (!HeapTupleIsValid(tuple))
		mgrepl_value_damaged("a label that the enum does not have on this node");
	found = ((Form_pg_enum) GETSTRUCT(tuple))->oid;
	ReleaseSysCache(tuple);
	return ObjectIdGetDatum(found);
}

/* ---- arrays ---- */

static void
put_array(MgCodec *codec, StringInfo out, Datum value)
{
	ArrayType  *array = DatumGetArrayTypeP(value);
	int			ndim = ARR_NDIM(array);
	Datum	   *elements;
	bool	   *nulls;
	int			n;

	mgrepl_value_put_u8(out, ndim);
	for (int i = 0; i < ndim; i++)
	{
		mgrepl_value_put_u32(out, ARR_DIMS(array)[i]);
		mgrepl_value_put_u32(out, ARR_LBOUND(array)[i]);
	}
	if (ndim > 0)
	{
		deconstruct_array(array, ARR_ELEMTYPE(array), codec->part->len, codec->part->byval,
						  codec->part->align, &elements, &nulls, &n);
		for (int i = 0; i < n; i++)
			mgrepl_field_put(codec->part, out, elements[i], nulls[i]);
		pfree(elements);
		pfree(nulls);
	}
	if ((Pointer) array != DatumGetPointer(value))
		pfree(array);
}

static Datum
get_array(MgCodec *codec, const uint8 *bytes, uint32 len)
{
	mg_reader	reader;
	int			ndim;
	int			dims[MAXDIM];
	int			bounds[MAXDIM];
	Datum	   *elements;
	bool	   *nulls;
	int64		n = 1;

	mg_reader_init(&reader, bytes, len);
	ndim = mg_read_u8(&reader);
	if (ndim > MAXDIM)
		mgrepl_value_damaged("an array's dimensions");
	for (int i = 0; i < ndim; i++)
	{
		dims[i] = (int) mg_read_u32(&reader);
		bounds[i] = (int) mg_read_u32(&reader);
		if (dims[i] < 0)
			mgrepl_value_damaged("an array's dimensions");
		n *= dims[i];
		/* An element takes at least its status: so a few bytes cannot ask for much memory. */
		if (n > (int64) mg_reader_left(&reader))
			mgrepl_value_damaged("an array's dimensions");
	}
	if (reader.bad)
		mgrepl_value_damaged("an array's dimensions");
	if (ndim == 0 || n == 0)
	{
		/* An empty oidvector that is cast to an array keeps its dimension, which construct_md_array would drop. */
		Size		size = ndim == 0 ? sizeof(ArrayType) : ARR_OVERHEAD_NONULLS(ndim);
		ArrayType  *empty = palloc0(size);

		mgrepl_value_require_done(&reader, "an empty array");
		SET_VARSIZE(empty, size);
		empty->ndim = ndim;
		empty->elemtype = codec->part_type;
		memcpy(ARR_DIMS(empty), dims, ndim * sizeof(int));
		memcpy(ARR_LBOUND(empty), bounds, ndim * sizeof(int));
		return PointerGetDatum(empty);
	}

	elements = MemoryContextAllocHuge(CurrentMemoryContext, n * sizeof(Datum));
	nulls = palloc(n * sizeof(bool));
	for (int64 i = 0; i < n; i++)
		elements[i] = mgrepl_value_get_part(codec->part, &reader, &nulls[i]);
	mgrepl_value_require_done(&reader, "an array");
	return PointerGetDatum(construct_md_array(elements, nulls, ndim, dims, bounds, codec->part_type,
											  codec->part->len, codec->part->byval, codec->part->align));
}

/* ---- composite types ---- */

static inline bool
part_is_sent(Form_pg_attribute att)
{
	return !att->attisdropped && MgColumnIsStored(att);
}

/* The row type as it is now, with codecs that fit.  The caller releases it. */
static TupleDesc
row_desc(MgCodec *codec)
{
	TypeCacheEntry *cache = lookup_type_cache(codec->type, TYPECACHE_TUPDESC);
	TupleDesc	desc = lookup_rowtype_tupdesc(codec->type, -1);

	if (codec->row_type != cache->tupDesc_identifier)
	{
		MemoryContext caller;
		MemoryContext old = codec->parts_context;

		codec->row_type = 0;
		codec->parts_context = NULL;
		if (old != NULL)
			MemoryContextDelete(old);
		codec->parts_context = AllocSetContextCreate(codec->context, "mgrepl row type", ALLOCSET_SMALL_SIZES);
		caller = MemoryContextSwitchTo(codec->parts_context);
		codec->parts = palloc0(Max(desc->natts, 1) * sizeof(MgCodec *));
		for (int i = 0; i < desc->natts; i++)
			if (part_is_sent(TupleDescAttr(desc, i)))
				codec->parts[i] = mgrepl_codec_build(TupleDescAttr(desc, i)->atttypid);
		MemoryContextSwitchTo(caller);
		codec->row_type = cache->tupDesc_identifier;
	}
	return desc;
}

static void
put_composite(MgCodec *codec, StringInfo out, Datum value)
{
	HeapTupleHeader header = DatumGetHeapTupleHeader(value);
	TupleDesc	desc = row_desc(codec);
	Datum	   *values = palloc(Max(desc->natts, 1) * sizeof(Datum));
	bool	   *nulls = palloc(Max(desc->natts, 1) * sizeof(bool));
	HeapTupleData tuple;
	int			n = 0;

	tuple.t_len = HeapTupleHeaderGetDatumLength(header);
	ItemPointerSetInvalid(&tuple.t_self);
	tuple.t_tableOid = InvalidOid;
	tuple.t_data = header;
	heap_deform_tuple(&tuple, desc, values, nulls);

	for (int i = 0; i < desc->natts; i++)
		n += part_is_sent(TupleDescAttr(desc, i));
	mgrepl_value_put_u32(out, n);
	for (int i = 0; i < desc->natts; i++)
		if (part_is_sent(TupleDescAttr(desc, i)))
			mgrepl_field_put(codec->parts[i], out, values[i], nulls[i]);
	ReleaseTupleDesc(desc);
	pfree(values);
	pfree(nulls);
	if ((Pointer) header != DatumGetPointer(value))
		pfree(header);
}

static Datum
get_composite(MgCodec *codec, const uint8 *bytes, uint32 len)
{
	TupleDesc	desc = row_desc(codec);
	Datum	   *values = palloc0(Max(desc->natts, 1) * sizeof(Datum));
	bool	   *nulls = palloc(Max(desc->natts, 1) * sizeof(bool));
	mg_reader	reader;
	uint32		n = 0;
	Datum		result;

	mg_reader_init(&reader, bytes, len);
	for (int i = 0; i < desc->natts; i++)
		n += part_is_sent(TupleDescAttr(desc, i));
	if (mg_read_u32(&reader) != n)
		mgrepl_value_damaged("a composite value does not have the columns of its type on this node");
	for (int i = 0; i < desc->natts; i++)
	{
		nulls[i] = true;
		if (part_is_sent(TupleDescAttr(desc, i)))
			values[i] = mgrepl_value_get_part(codec->parts[i], &reader, &nulls[i]);
	}
	mgrepl_value_require_done(&reader, "a composite value");
	result = HeapTupleGetDatum(heap_form_tuple(desc, values, nulls));
	ReleaseTupleDesc(desc);
	return result;
}

/* ---- ranges ---- */

#define RANGE_IS_EMPTY		0x01
#define RANGE_HAS_LOWER		0x02
#define RANGE_HAS_UPPER		0x04
#define RANGE_LOWER_IN		0x08
#define RANGE_UPPER_IN		0x10

static void
put_range(MgCodec *codec, StringInfo out, RangeType *range)
{
	RangeBound	lower;
	RangeBound	upper;
	bool		empty;

	range_deserialize(codec->cache, range, &lower, &upper, &empty);
	if (empty)
	{
		mgrepl_value_put_u8(out, RANGE_IS_EMPTY);
		return;
	}
	mgrepl_value_put_u8(out, (lower.infinite ? 0 : RANGE_HAS_LOWER) | (upper.infinite ? 0 : RANGE_HAS_UPPER) |
		   (lower.inclusive ? RANGE_LOWER_IN : 0) | (upper.inclusive ? RANGE_UPPER_IN : 0));
	if (!lower.infinite)
		mgrepl_field_put(codec->part, out, lower.val, false);
	if (!upper.infinite)
		mgrepl_field_put(codec->part, out, upper.val, false);
}

/*
 * The range type, with bounds that are in order as they come.  The origin has stored them so, and
 * they need not compare so any more: an attribute was dropped, or a collation has changed.
 */
static TypeCacheEntry
unjudged(const MgCodec *codec)
{
	return mgrepl_cache_unchecked_range(codec->cache);
}

static Datum
get_range(MgCodec *codec, const uint8 *bytes, uint32 len)
{
	TypeCacheEntry type = unjudged(codec);
	RangeBound	lower = {.lower = true};
	RangeBound	upper = {0};
	mg_reader	reader;
	int			flags;
	bool		isnull = false;

	mg_reader_init(&reader, bytes, len);
	flags = mg_read_u8(&reader);
	lower.infinite = !(flags & RANGE_HAS_LOWER);
	upper.infinite = !(flags & RANGE_HAS_UPPER);
	lower.inclusive = (flags & RANGE_LOWER_IN) != 0;
	upper.inclusive = (flags & RANGE_UPPER_IN) != 0;
	if (!lower.infinite)
		lower.val = mgrepl_value_get_part(codec->part, &reader, &isnull);
	if (!upper.infinite && !isnull)
		upper.val = mgrepl_value_get_part(codec->part, &reader, &isnull);
	if (isnull)
		mgrepl_value_damaged("a range's bound");
	mgrepl_value_require_done(&reader, "a range");
	return RangeTypePGetDatum(MgRangeSerialize(&type, &lower, &upper, (flags & RANGE_IS_EMPTY) != 0));
}

static void
put_multirange(MgCodec *codec, StringInfo out, Datum value)
{
	int32		n;
	RangeType **ranges;

	multirange_deserialize(codec->cache, DatumGetMultirangeTypeP(value), &n, &ranges);
	mgrepl_value_put_u32(out, n);
	for (int i = 0; i < n; i++)
		mgrepl_field_put(codec->part, out, RangeTypePGetDatum(ranges[i]), false);
}

static Datum
get_multirange(MgCodec *codec, const uint8 *bytes, uint32 len)
{
	TypeCacheEntry type = unjudged(codec);
	mg_reader	reader;
	uint32		n;
	RangeType **ranges;

	mg_reader_init(&reader, bytes, len);
	n = mg_read_u32(&reader);
	if (reader.bad || n > mg_reader_left(&reader))
		mgrepl_value_damaged("a multirange");
	ranges = MemoryContextAllocHuge(CurrentMemoryContext, Max(n, 1) * sizeof(RangeType *));
	for (uint32 i = 0; i < n; i++)
	{
		bool		isnull;
		Datum		range = mgrepl_value_get_part(codec->part, &reader, &isnull);

		if (isnull)
			mgrepl_value_damaged("a multirange");
		ranges[i] = DatumGetRangeTypeP(range);
	}
	mgrepl_value_require_done(&reader, "a multirange");
	return MultirangeTypePGetDatum(make_multirange(codec->type, &type, n, ranges));
}

/* ---- the bytes as they are ---- */

/* The typlen of a type whose values end with a zero byte, and have no header. */
#define LEN_OF_CSTRING	(-2)

static void
put_image(const MgCodec *codec, StringInfo out, Datum value)
{
	struct varlena *bytes;

	if (codec->byval)
	{
		put_byval(codec, out, value);
		return;
	}
	if (codec->len > 0)
	{
		appendBinaryStringInfo(out, DatumGetPointer(value), codec->len);
		return;
	}
	if (codec->len == LEN_OF_CSTRING)
	{
		appendStringInfoString(out, DatumGetCString(value));
		return;
	}
	bytes = PG_DETOAST_DATUM_PACKED(value);
	appendBinaryStringInfo(out, VARDATA_ANY(bytes), VARSIZE_ANY_EXHDR(bytes));
	if ((Pointer) bytes != DatumGetPointer(value))
		pfree(bytes);
}

/* NaN has many bit patterns, all the same to SQL; a dump and its restore leave one of them. */
static void
put_float(const MgCodec *codec, StringInfo out, Datum value)
{
	if (codec->type == FLOAT8OID && isnan(DatumGetFloat8(value)))
		value = Float8GetDatum(get_float8_nan());
	else if (codec->type == FLOAT4OID && isnan(DatumGetFloat4(value)))
		value = Float4GetDatum(get_float4_nan());
	put_image(codec, out, value);
}

static Datum
get_fixed(const MgCodec *codec, const uint8 *bytes, uint32 len)
{
	char	   *value = palloc0(codec->len);

	if (codec->form == MG_FORM_NAME ? len >= NAMEDATALEN : len != codec->len)
		mgrepl_value_damaged("a value's length");
	memcpy(value, bytes, len);
	return PointerGetDatum(value);
}

static Datum
get_image(const MgCodec *codec, const uint8 *bytes, uint32 len)
{
	struct varlena *value;

	if (codec->byval)
		return get_byval(codec, bytes, len);
	if (codec->len > 0)
		return get_fixed(codec, bytes, len);
	if (len > MaxAllocSize - VARHDRSZ)
		mgrepl_value_damaged("a value is too long");
	if (codec->len == LEN_OF_CSTRING)
		return CStringGetDatum(pnstrdup((const char *) bytes, len));
	value = palloc(VARHDRSZ + (Size) len);
	SET_VARSIZE(value, VARHDRSZ + len);
	memcpy(VARDATA(value), bytes, len);
	return PointerGetDatum(value);
}

/* ---- types of extensions ---- */

/* In front of the bytes of a value; no text begins so. */
#define IMAGE_MARK		0

static void
learn_functions(MgCodec *codec)
{
	Oid			out;
	Oid			in;
	bool		varlena;

	if (OidIsValid(codec->out.fn_oid))
		return;
	getTypeOutputInfo(codec->type, &out, &varlena);
	getTypeInputInfo(codec->type, &in, &codec->ioparam);
	fmgr_info_cxt(in, &codec->in, codec->context);
	fmgr_info_cxt(out, &codec->out, codec->context);
}

/*
 * As text, since the bytes may hold numbers that are this node's own; but a text can say
 * less than the value does (seg has six digits): then the bytes travel.  So they do where text
 * and value depend on nothing else, as the type says: then they hold no such numbers, and its
 * functions may rely on more than it says (unit reads a table).
 */
static void
put_text(MgCodec *codec, StringInfo out, Datum value)
{
	char	   *text;

	if (codec->as_image)
	{
		appendStringInfoCharMacro(out, IMAGE_MARK);
		put_image(codec, out, value);
		return;
	}
	learn_functions(codec);
	text = OutputFunctionCall(&codec->out, value);
	/* No type modifier: the value has the right form already. */
	if (datum_image_eq(value, InputFunctionCall(&codec->in, text, codec->ioparam, -1), codec->byval, codec->len))
		appendStringInfoString(out, text);
	else
	{
		appendStringInfoCharMacro(out, IMAGE_MARK);
		put_image(codec, out, value);
	}
	pfree(text);
}

static Datum
get_text(MgCodec *codec, const uint8 *bytes, uint32 len)
{
	char	   *text;

	if (len > 0 && bytes[0] == IMAGE_MARK)
		return get_image(codec, bytes + 1, len - 1);
	if (memchr(bytes, 0, len) != NULL)
		mgrepl_value_damaged("a text value contains a zero byte");
	learn_functions(codec);
	text = MemoryContextAllocHuge(CurrentMemoryContext, (Size) len + 1);
	memcpy(text, bytes, len);
	text[len] = '\0';
	return InputFunctionCall(&codec->in, text, codec->ioparam, -1);
}

/* ---- any value ---- */

static void
put_aclitem(const MgCodec *codec, StringInfo out, const AclItem *item)
{
	mgrepl_field_put(codec->part, out, ObjectIdGetDatum(item->ai_grantee), false);
	mgrepl_field_put(codec->part, out, ObjectIdGetDatum(item->ai_grantor), false);
	enlargeStringInfo(out, 8);
	mg_store_u64((uint8 *) out->data + out->len, item->ai_privs);
	out->len += 8;
}

void
mgrepl_value_put(MgCodec *codec, StringInfo out, Datum value)
{
	switch (codec->form)
	{
		case MG_FORM_IMAGE:
			put_image(codec, out, value);
			break;
		case MG_FORM_FLOAT:
			put_float(codec, out, value);
			break;
		case MG_FORM_NAME:
			appendBinaryStringInfo(out, NameStr(*DatumGetName(value)), strlen(NameStr(*DatumGetName(value))));
			break;
		case MG_FORM_ENUM:
			put_enum(out, value);
			break;
		case MG_FORM_ARRAY:
			put_array(codec, out, value);
			break;
		case MG_FORM_COMPOSITE:
			put_composite(codec, out, value);
			break;
		case MG_FORM_RANGE:
			put_range(codec, out, DatumGetRangeTypeP(value));
			break;
		case MG_FORM_MULTIRANGE:
			put_multirange(codec, out, value);
			break;
		case MG_FORM_REG:
			mgrepl_value_put_reg(codec, out, value);
			break;
		case MG_FORM_ACLITEM:
			put_aclitem(codec, out, DatumGetAclItemP(value));
			break;
		case MG_FORM_TEXT:
			put_text(codec, out, value);
			break;
	}
}

bool
mgrepl_value_is_same(MgCodec *codec, Datum a, Datum b)
{
	StringInfoData bytes_a;
	StringInfoData bytes_b;

	initStringInfo(&bytes_a);
	initStringInfo(&bytes_b);
	names_only = true;
	PG_TRY();
	{
		mgrepl_value_put(codec, &bytes_a, a);
		mgrepl_value_put(codec, &bytes_b, b);
	}
	PG_FINALLY();
	{
		names_only = false;
	}
	PG_END_TRY();
	return bytes_a.len == bytes_b.len && memcmp(bytes_a.data, bytes_b.data, bytes_a.len) == 0;
}

static Datum
get_aclitem(const MgCodec *codec, const uint8 *bytes, uint32 len)
{
	AclItem    *item = palloc0(sizeof(AclItem));
	mg_reader	reader;
	bool		isnull;

	mg_reader_init(&reader, bytes, len);
	item->ai_grantee = DatumGetObjectId(mgrepl_value_get_part(codec->part, &reader, &isnull));
	item->ai_grantor = DatumGetObjectId(mgrepl_value_get_part(codec->part, &reader, &isnull));
	item->ai_privs = mg_read_u64(&reader);
	mgrepl_value_require_done(&reader, "rights");
	return PointerGetDatum(item);
}

Datum
mgrepl_value_get(MgCodec *codec, const uint8 *bytes, uint32 len)
{
	switch (codec->form)
	{
		case MG_FORM_IMAGE:
		case MG_FORM_FLOAT:
			return get_image(codec, bytes, len);
		case MG_FORM_NAME:
			return get_fixed(codec, bytes, len);
		case MG_FORM_ENUM:
			return get_enum(codec, bytes, len);
		case MG_FORM_ARRAY:
			return get_array(codec, bytes, len);
		case MG_FORM_COMPOSITE:
			return get_composite(codec, bytes, len);
		case MG_FORM_RANGE:
			return get_range(codec, bytes, len);
		case MG_FORM_MULTIRANGE:
			return get_multirange(codec, bytes, len);
		case MG_FORM_REG:
			return mgrepl_value_get_reg(codec, bytes, len);
		case MG_FORM_ACLITEM:
			return get_aclitem(codec, bytes, len);
		case MG_FORM_TEXT:
			return get_text(codec, bytes, len);
	}
	return (Datum) 0;			/* not reached */
}
