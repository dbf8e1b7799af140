/*
 * pg/writeset/cost.h - estimates how long another node needs to apply the open writeset.
 *
 * An expensive writeset is applied there before it is ordered (pg/node/ahead.h).  Too high an
 * estimate costs the transaction a round trip; too low a one delays that node's queries.
 */
#ifndef MGREPL_WRITESET_COST_H
#define MGREPL_WRITESET_COST_H

#include "postgres.h"

#include "utils/relcache.h"

/* Call this before rows of any table are inserted, updated or deleted. */
extern void mgrepl_cost_note_rows(Relation rel, int n);

/* Call this for each changed row that appliers cannot find by a unique key. */
extern void mgrepl_cost_note_search(Relation rel);

/* Call this for each statement that other nodes will run. */
extern void mgrepl_cost_note_statement(void);

/* Returns the estimate in milliseconds, which is at least 1. */
extern uint32 mgrepl_cost_estimate(void);

/* Is a writeset with this estimate worth applying ahead, even if it needs no confirmation? */
extern bool mgrepl_cost_is_high(uint32 cost_ms);

/*
 * Returns the milliseconds for which another node may work on the writeset, given the
 * statement_timeout of each statement in it.  Returns 0 for no limit.
 */
extern uint32 mgrepl_cost_limit(void);

#endif							/* MGREPL_WRITESET_COST_H */
