/*
 * pg/writeset/value_stored.c - fields that hold a value compressed, as the origin has stored it.
 *
 * The origin need not decompress such a value, and an applier need not compress it again, which
 * would take most of its time.  The field has the stored bytes after the varlena header: a u32
 * with the raw size and the method, and then the compressed data.
 */
#include "postgres.h"

#include "access/detoast.h"
#include "access/toast_compression.h"
#include "access/toast_internals.h"
#include "utils/memutils.h"

#include "pg/util/compat.h"
#include "pg/writeset/value.h"
#include "pg/writeset/value_int.h"

#define SIZE_AND_METHOD_BYTES	(VARHDRSZ_COMPRESSED - VARHDRSZ)

/* Returns true if the type's stored bytes mean the same on every node, and can be compressed. */
static bool
has_portable_image(const MgCodec *codec)
{
	return codec->len == -1 &&
		(codec->form == MG_FORM_IMAGE || (codec->form == MG_FORM_TEXT && codec->as_image));
}

bool
mgrepl_field_can_be_compressed(const MgCodec *codec, Datum value, bool all_have_lz4)
{
	ToastCompressionId method;

	if (!has_portable_image(codec))
		return false;
	method = toast_get_compression_id((struct varlena *) DatumGetPointer(value));
	return method == TOAST_PGLZ_COMPRESSION_ID ||
		(method == TOAST_LZ4_COMPRESSION_ID && all_have_lz4);
}

void
mgrepl_field_put_compressed(StringInfo out, Datum value)
{
	struct varlena *stored = detoast_external_attr((struct varlena *) DatumGetPointer(value));

	MG_ASSERT(VARATT_IS_COMPRESSED(stored));
	mgrepl_value_put_u8(out, MG_FIELD_COMPRESSED);
	mgrepl_value_put_u32(out, VARSIZE(stored) - VARHDRSZ);
	mgrepl_value_put_u32(out, ((toast_compress_header *) stored)->tcinfo);
	appendBinaryStringInfo(out, (char *) stored + VARHDRSZ_COMPRESSED,
						   (int) (VARSIZE(stored) - VARHDRSZ_COMPRESSED));
	if ((Pointer) stored != DatumGetPointer(value))
		pfree(stored);
}

struct varlena *
mgrepl_field_get_compressed(const MgCodec *codec, const uint8 *bytes, uint32 len)
{
	struct varlena *stored;
	ToastCompressionId method;

	if ((codec != NULL && !has_portable_image(codec)) ||
		len <= SIZE_AND_METHOD_BYTES || len > MaxAllocSize - VARHDRSZ)
		mgrepl_value_damaged("a compressed value");
	stored = palloc(VARHDRSZ + (Size) len);
	SET_VARSIZE_COMPRESSED(stored, VARHDRSZ + len);
	memcpy((char *) stored + VARHDRSZ, bytes, len);
	((toast_compress_header *) stored)->tcinfo = mg_load_u32(bytes);

	method = toast_get_compression_id(stored);
	if (method != TOAST_PGLZ_COMPRESSION_ID && method != TOAST_LZ4_COMPRESSION_ID)
		mgrepl_value_damaged("the method of a compressed value");
	return stored;
}
