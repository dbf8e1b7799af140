/*
 * pg/capture/stream.h - sends a large transaction while it runs (decisions 0170 and 0171).
 *
 * The captured events are appended in pieces to a file, which is the beginning of a streamed
 * writeset (core/writeset.h).  The provider sends that file as an open draft.  The session never
 * waits for that, and does not learn whether it happens: the file is a valid beginning in any case.
 *
 * Pieces end for good at the first event that other nodes must not apply early.  The rest then
 * follows at COMMIT.  A rollback into a piece voids all of them, and the writeset leaves in the
 * ordinary format.
 */
#ifndef MGREPL_CAPTURE_STREAM_H
#define MGREPL_CAPTURE_STREAM_H

#include "postgres.h"

#include "pg/capture/emit.h"
#include "pg/writeset/open_writeset.h"

/*
 * Call after a row was captured, if the transaction holds its rows' locks in the cluster.  Writes a
 * piece if enough has accumulated.  Raises an error if the file cannot be written.
 */
extern void mgrepl_stream_advance(void);

/*
 * Call these around a replicated statement, the second one also after an error and with the result
 * of the first.  A statement's events are final only when it has ended, so its rows do not advance
 * the stream.  A statement inside another one ends the pieces.
 */
extern bool mgrepl_stream_enter_statement(bool may_go_early);
extern void mgrepl_stream_leave_statement(bool is_nested);

/* Call before a STATEMENT or TRUNCATE event is captured. */
extern void mgrepl_stream_note_ddl(void);

/* Ends the pieces for the rest of the transaction. */
extern void mgrepl_stream_halt(void);

/* As mgrepl_stream_advance(), for the rows that the present statement has computed. */
extern void mgrepl_stream_advance_contents(void);

/* Is there a captured statement that a piece could still carry? */
extern bool mgrepl_stream_has_unsent_statement(void);

/*
 * Notes that the present statement, whose event is final, is going to scan so many more bytes.
 * Writes a piece that ends with that event if it scans enough in total.
 */
extern void mgrepl_stream_advance_statement(uint64 scanned_bytes);

/* Call between statements.  Writes a piece if at least so many of them are unsent. */
extern void mgrepl_stream_advance_statements(uint32 at_least);

/* Returns the end of the last piece, or NULL if the writeset has none. */
extern const MgPosition *mgrepl_stream_end(void);

/* The size of the pieces as events, with the message that ends them */
extern MgEventCount mgrepl_stream_size(void);

/*
 * At COMMIT, for a writeset with pieces.  Opens "path" as a sink that contains the leader and all
 * pieces.  Returns true if that is the file which the provider has been sending.
 */
extern bool mgrepl_stream_continue(MgSink *sink, const char *path);

/*
 * Call before the events after "to" are rolled back.  Voids all pieces if one of them has such an
 * event.  Raises no error.
 */
extern void mgrepl_stream_cut_back(const MgPosition *to);

/* Ends the stream at the end of its transaction, and removes its file.  Raises no error. */
extern void mgrepl_stream_reset(void);

#endif							/* MGREPL_CAPTURE_STREAM_H */
