/*
 * host/compress.h - Zstandard compression of whole frames.
 *
 * A compressed frame is u32 magic "MGZS", u32 original length, and one Zstandard frame.  It may be
 * sent only to a node that sets MG_FRAME_COMPRESSED.  Frames are compressed one by one, so the loss
 * of one does not affect others.
 *
 * A compressor belongs to one thread, and starts as all zeros.  A result is valid until the next
 * call with the same compressor.
 */
#ifndef MG_HOST_COMPRESS_H
#define MG_HOST_COMPRESS_H

#include "core/base.h"

#define MG_COMPRESSED_MAGIC			0x535a474du
#define MG_COMPRESSED_HEADER_BYTES	8

typedef struct mg_compressor
{
	struct ZSTD_CCtx_s *compressing;
	struct ZSTD_DCtx_s *expanding;
	uint8_t    *buf;
	size_t		cap;
} mg_compressor;

/* Replaces the frame by its compressed form.  Returns false if that saves less than an eighth. */
extern bool mg_compress_frame(mg_compressor *c, const void **bytes, size_t *len);

/*
 * Replaces a compressed frame by the original.  Anything else stays as it is, including a
 * compressed frame that is damaged or exceeds MG_FRAME_BYTES_MAX: the core refuses and counts it.
 */
extern void mg_expand_frame(mg_compressor *c, const void **bytes, size_t *len);

extern void mg_compressor_free(mg_compressor *c);

#endif							/* MG_HOST_COMPRESS_H */
