/*
 * pg/capture/stream.h - predicts the first events of a large writeset while its statement runs.
 *
 * The capture trigger fires when a statement ends.  The heap's callbacks see each row at once, so
 * they write the events that the trigger will probably produce to a file, from which the provider
 * sends them (core/line/stream.h).  The writeset itself does not depend on this module, and a wrong
 * prediction only wastes work on the other nodes.
 *
 * A stream covers the transaction's first changes, as long as they are of one kind and in one
 * table.  One session of a node streams at a time.
 */
#ifndef MGREPL_CAPTURE_STREAM_H
#define MGREPL_CAPTURE_STREAM_H

#include "postgres.h"

#include "executor/tuptable.h"
#include "utils/relcache.h"

/* After the heap has made the change.  "new" is NULL for a deletion. */
extern void mgrepl_stream_note_inserts(Relation rel, TupleTableSlot **slots, int n);
extern void mgrepl_stream_note_upsert(Relation rel);
extern void mgrepl_stream_note_change(Relation rel, const ItemPointerData *old,
									  const TupleTableSlot *new);

/* The closed writeset is about to be sent with this ID.  "len" is 0 for a trial or a PREPARE. */
extern void mgrepl_stream_close(uint64 trx_id, uint64 len);

/* These neither fail nor allocate. */
extern void mgrepl_stream_subxact_abort(void);
extern void mgrepl_stream_xact_end(void);

#endif							/* MGREPL_CAPTURE_STREAM_H */
