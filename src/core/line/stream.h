/*
 * core/line/stream.h - rows that leave their node while their transaction is still running.
 *
 * A stream is the origin's prediction of how the events of a large writeset begin (decision 0044).
 * It decides nothing: the writeset follows in full, and a receiver compares the two.  So nothing is
 * acknowledged or repeated.  A peer that is too slow, or has missed a piece, gets no further ones.
 *
 * A node sends one stream at a time, to the data members of its segment that set MG_FRAME_STREAMS.
 * The owner passes encoded pieces in MG_IN_STREAM, and gets those of others in MG_FX_STREAM.  It
 * must check that these are contiguous.
 */
#ifndef MG_CORE_LINE_STREAM_H
#define MG_CORE_LINE_STREAM_H

#include "core/node.h"

/* A peer whose window stays closed for so long is left behind. */
#define MG_STREAM_PATIENCE_US	INT64_C(500000)

/* On the wire, the fields follow each other in this order. */
typedef struct mg_stream_piece
{
	uint64_t	number;			/* of the stream; never 0 */
	uint64_t	offset;
	mg_seqno	base;			/* all bytes so far presume that this is committed */
	uint64_t	trx_id;			/* of the writeset, once it is about to be sent; else 0 */
	uint32_t	database;
	bool		is_void;		/* the stream has ended, and has no use */
	const uint8_t *bytes;		/* none: the piece only shows that the stream is alive */
	size_t		len;
} mg_stream_piece;

extern void mg_stream_encode(mg_buf *to, const mg_stream_piece *piece);

/* Returns false if this is no piece.  piece->bytes points into "bytes". */
extern bool mg_stream_decode(const void *bytes, size_t len, mg_stream_piece *piece);

typedef enum mg_stream_room
{
	MG_STREAM_UNWANTED,			/* no peer would get the piece */
	MG_STREAM_WAIT,				/* a piece with bytes would leave a peer behind */
	MG_STREAM_READY
} mg_stream_room;

/* For the next piece of this stream. */
extern mg_stream_room mg_node_stream_room(const mg_node *node, uint64_t number, uint64_t offset);

/* ---- inside the core ---- */

typedef struct mg_stream_peer
{
	bool		takes_streams;	/* its last frame had MG_FRAME_STREAMS */
	uint64_t	number;			/* of the stream that it gets; 0: none */
	uint64_t	sent;
	int64_t		sent_us;		/* of the last piece with bytes */
} mg_stream_peer;

extern void mg_stream_input(mg_node *node, const void *bytes, size_t len);
extern void mg_stream_receive(mg_node *node, int i, mg_reader *r);

#endif							/* MG_CORE_LINE_STREAM_H */
