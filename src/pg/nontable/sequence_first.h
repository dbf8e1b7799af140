/*
 * pg/nontable/sequence_first.h - the rules by which a sequence's first values have no gaps.
 *
 * Seed data often refers to the ids that earlier inserts must have received, also through a pool.
 * So between two transactions a node holds none of the first MG_SEQUENCE_FIRST values.  A
 * transaction's first call allocates one value.  Its second allocates the remaining first values,
 * and the node returns the unused ones when that transaction ends.  Concurrent callers cannot
 * expect certain values, so they end these rules for their node.
 *
 * A node counts from the first value that it gets after its own start, or after the sequence was
 * set or altered.  The nodes therefore share no state, and each covers at least the true first
 * values.  The rules do not apply with a CACHE above 1, which leaves gaps on one server too.
 *
 * All functions need the mutex of the sequence's set.  They neither allocate nor fail.
 */
#ifndef MGREPL_NONTABLE_SEQUENCE_FIRST_H
#define MGREPL_NONTABLE_SEQUENCE_FIRST_H

#include "postgres.h"

#include "pg/nontable/sequence.h"

#define MG_SEQUENCE_FIRST	300

/* Begins to count again, because the sequence was set or altered. */
extern void mgrepl_first_reset(MgSequence *s);

/* Ends the rules until the next reset. */
extern void mgrepl_first_end(MgSequence *s);

/* The node has received a block that begins with this value. */
extern void mgrepl_first_note_block(MgSequence *s, int64 value);

/* This transaction has drawn the value.  Returns true if it is one of the first values. */
extern bool mgrepl_first_note_draw(MgSequence *s, int64 value);

/*
 * This transaction has found no value.  Returns true if the next allocation may be a block of first
 * values, whose rest the transaction must return.
 */
extern bool mgrepl_first_note_miss(MgSequence *s);

/* Returns the size of a block that begins with "next", or 0 if that is none of the first values. */
extern uint64 mgrepl_first_block_size(const MgSequence *s, Oid file, int64 next);

/* Returns true if the node holds first values that no session has drawn. */
extern bool mgrepl_first_has_unused(const MgSequence *s);

#endif							/* MGREPL_NONTABLE_SEQUENCE_FIRST_H */
