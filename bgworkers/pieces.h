/*
 * bgworkers/pieces.h - applies the pieces of an open draft while they arrive (decision 0170).
 *
 * The draft's transaction is still running on its origin, and can be rolled back.  Nobody may wait
 * or fail because of its rows, so this work ends with an error whenever it is in the way.  A
 * statement is finished first, because it blocks the same sessions as on one server.
 */
#ifndef MGREPL_BGWORKERS_PIECES_H
#define MGREPL_BGWORKERS_PIECES_H

#include "postgres.h"

/*
 * For the applier ahead with this index, in its transaction.  Returns when the draft's file is
 * complete; mgrepl_applying_writeset() then continues after the pieces that were applied.  The file
 * stays mapped until "context" is reset.
 *
 * Raises an error if the draft is void, blocks another process, or has made no progress for long.
 */
extern void mgrepl_pieces_apply(int which, MemoryContext context);

#endif							/* MGREPL_BGWORKERS_PIECES_H */
