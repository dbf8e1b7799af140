/*
 * host/compress.c - Zstandard compression of whole frames.
 *
 * This runs in the owner's event loop, hence the fastest regular level.  Decompression writes into
 * a buffer of the declared length in one call, so Zstandard allocates no window, whatever the frame
 * asks for.
 */
#include "host/compress.h"

#include <zstd.h>

#include "core/wire.h"

#define LEVEL			1
#define LEAST_GAIN_PART 8
#define KEPT_BYTES		((size_t) 2 * 1024 * 1024)	/* a larger buffer shrinks at its next use */

static uint8_t *
room_for(mg_compressor *c, size_t len)
{
	if (c->cap < len || (c->cap > KEPT_BYTES && len <= KEPT_BYTES))
	{
		mg_free(c->buf);
		c->buf = mg_realloc(NULL, len);
		c->cap = len;
	}
	return c->buf;
}

bool
mg_compress_frame(mg_compressor *c, const void **bytes, size_t *len)
{
	size_t		most = *len - *len / LEAST_GAIN_PART;
	uint8_t    *to;
	size_t		n;

	if (most <= MG_COMPRESSED_HEADER_BYTES || *len > MG_FRAME_BYTES_MAX)
		return false;
	if (c->compressing == NULL)
		c->compressing = ZSTD_createCCtx();
	if (c->compressing == NULL)
		return false;
	to = room_for(c, most);
	n = ZSTD_compressCCtx(c->compressing, to + MG_COMPRESSED_HEADER_BYTES,
						  most - MG_COMPRESSED_HEADER_BYTES, *bytes, *len, LEVEL);
	if (ZSTD_isError(n))
		return false;
	mg_store_u32(to, MG_COMPRESSED_MAGIC);
	mg_store_u32(to + 4, (uint32_t) *len);
	*bytes = to;
	*len = MG_COMPRESSED_HEADER_BYTES + n;
	return true;
}

void
mg_expand_frame(mg_compressor *c, const void **bytes, size_t *len)
{
	const uint8_t *from = *bytes;
	size_t		original;
	uint8_t    *to;

	if (*len <= MG_COMPRESSED_HEADER_BYTES || mg_load_u32(from) != MG_COMPRESSED_MAGIC)
		return;
	original = mg_load_u32(from + 4);
	if (original < MG_FRAME_HEADER_BYTES || original > MG_FRAME_BYTES_MAX)
		return;
	if (c->expanding == NULL)
		c->expanding = ZSTD_createDCtx();
	if (c->expanding == NULL)
		return;
	to = room_for(c, original);
	if (ZSTD_decompressDCtx(c->expanding, to, original, from + MG_COMPRESSED_HEADER_BYTES,
							*len - MG_COMPRESSED_HEADER_BYTES) != original)
		return;
	*bytes = to;
	*len = original;
}

void
mg_compressor_free(mg_compressor *c)
{
	(void) ZSTD_freeCCtx(c->compressing);
	(void) ZSTD_freeDCtx(c->expanding);
	mg_free(c->buf);
	*c = (mg_compressor) {0};
}
