/*
 * pg/nontable/sequence_repeat.h - gives a repeated statement the sequence values of its earlier
 * attempts (pg/submit/retry.h).
 *
 * One server runs the statement once, so a client must not see a gap.  The values of a sequence are
 * discarded if it was set, restarted or altered, or if they would no longer follow time.  Only a
 * transaction's first 1,024 values are kept.
 *
 * The state belongs to the session.
 */
#ifndef MGREPL_NONTABLE_SEQUENCE_REPEAT_H
#define MGREPL_NONTABLE_SEQUENCE_REPEAT_H

#include "postgres.h"

#include "pg/nontable/sequence.h"

/* Fills in the result of "draw" with the next value that is kept.  Returns false if none is. */
extern bool mgrepl_sequence_reuse(Oid relid, Oid file, MgDraw *draw);

/* Keeps a new value.  If that fills the list, an unlocked attempt stops, and may give up. */
extern void mgrepl_sequence_keep(Oid relid, Oid file, const MgDraw *draw);

#endif							/* MGREPL_NONTABLE_SEQUENCE_REPEAT_H */
