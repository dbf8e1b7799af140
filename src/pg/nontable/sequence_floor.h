/*
 * pg/nontable/sequence_floor.h - a writeset names the last value that its transaction has drawn
 * from each shared block, and the other holders skip past it (sequence_share.h).
 */
#ifndef MGREPL_NONTABLE_SEQUENCE_FLOOR_H
#define MGREPL_NONTABLE_SEQUENCE_FLOOR_H

#include "postgres.h"

#include "core/buf.h"

/* Backend: notes such a value.  "token" names this node as a holder. */
extern void mgrepl_floor_note(Oid relid, int64 value, uint64 token);

/* Backend, at COMMIT: adds the values to the writeset, which this may open. */
extern void mgrepl_floor_capture(void);

/* Applier: takes MG_MESSAGE_FLOOR, after the kind of the message. */
extern void mgrepl_floor_apply(mg_reader *message);

/* Applier, in its turn: raises the floors before the transaction becomes visible. */
extern void mgrepl_floor_at_turn(void);

/* Call when the transaction ends.  Cannot fail. */
extern void mgrepl_floor_reset(void);

#endif							/* MGREPL_NONTABLE_SEQUENCE_FLOOR_H */
