/*
 * pg/writeset/piece.h - the message that begins each piece of a streamed writeset.
 *
 * Such a writeset begins with its pieces.  A header with the length 0 ends them, and the events
 * that were sent at COMMIT follow.  Like any message, a header is a barrier.  It does not end the
 * new contents of a table, though.
 */
#ifndef MGREPL_WRITESET_PIECE_H
#define MGREPL_WRITESET_PIECE_H

#include "postgres.h"

#include "core/writeset.h"
#include "pg/writeset/message_kinds.h"

#define MG_PIECE_BODY_BYTES		(1 + 8 + 8 + 4 + 1)
#define MG_PIECE_HEADER_BYTES	(MG_EVENT_HEADER_BYTES + MG_PIECE_BODY_BYTES)

typedef struct MgPieceHeader
{
	uint64		base;			/* the seqno that must be committed before the piece is applied */
	uint64		len;			/* of the piece's events, which follow the header */
	uint32		work_ms;		/* the time limit for applying them; 0: none */
	bool		has_statement;	/* one of them is a statement */
} MgPieceHeader;

static inline void
mgrepl_piece_header_encode(MgPieceHeader header, uint8 to[MG_PIECE_HEADER_BYTES])
{
	uint8	   *body = to + MG_EVENT_HEADER_BYTES;

	to[0] = MG_EVENT_MESSAGE;
	mg_store_u32(to + 1, MG_PIECE_BODY_BYTES);
	body[0] = MG_MESSAGE_PIECE;
	mg_store_u64(body + 1, header.base);
	mg_store_u64(body + 1 + 8, header.len);
	mg_store_u32(body + 1 + 8 + 8, header.work_ms);
	body[1 + 8 + 8 + 4] = header.has_statement;
}

/* Returns the length 0 if the bytes are another event. */
static inline MgPieceHeader
mgrepl_piece_header_decode(const uint8 from[MG_PIECE_HEADER_BYTES])
{
	const uint8 *body = from + MG_EVENT_HEADER_BYTES;

	if (from[0] != MG_EVENT_MESSAGE || mg_load_u32(from + 1) != MG_PIECE_BODY_BYTES ||
		body[0] != MG_MESSAGE_PIECE)
		return (MgPieceHeader) {0};
	return (MgPieceHeader) {
		.base = mg_load_u64(body + 1),
		.len = mg_load_u64(body + 1 + 8),
		.work_ms = mg_load_u32(body + 1 + 8 + 8),
		.has_statement = body[1 + 8 + 8 + 4] != 0
	};
}

#endif							/* MGREPL_WRITESET_PIECE_H */
