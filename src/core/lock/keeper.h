/*
 * core/lock/keeper.h - the scopes that a member keeps, and the holes in them (table.h).
 *
 * The node's owner is the only writer.  Sessions read concurrently, also from other processes.  A
 * session must test and record its claim under a mutex, which the owner takes after it has applied
 * a RECALL or a HOLE and before it answers.  The session then either asks, or is reported.
 *
 * A full set forgets a scope without telling the leader, and rows with the same hash share their
 * holes.  Either costs only a request.
 */
#ifndef MG_CORE_LOCK_KEEPER_H
#define MG_CORE_LOCK_KEEPER_H

#include "core/lock/scope.h"

typedef struct mg_keeper mg_keeper;

/* A set holds eight scopes.  This many have room for all that a leader assigns. */
#define MG_KEEPER_SETS	8192

/* The caller provides the memory.  "n_sets" is a power of two. */
extern size_t mg_keeper_size(uint32_t n_sets);
extern mg_keeper *mg_keeper_init(void *memory, uint32_t n_sets);

/* Voids all scopes and holes.  Also repairs what a writer that was killed has left. */
extern void mg_keeper_reset(mg_keeper *keeper);

/*
 * Applies a KEEP, RECALL, HOLE or FILL.  Returns true if it has turned *op into an answer, which
 * must follow the claims that have op->key as one of their scopes.
 */
extern bool mg_keeper_apply(mg_keeper *keeper, mg_lock_op *op);

/*
 * May a session claim this row lock?  If so, counts a hit, and raises *after to the seqno that must
 * be committed first.  It then also sets *kept, unless that is NULL, to the innermost kept level.
 */
extern bool mg_keeper_allows(mg_keeper *keeper, const mg_lock_op *lock, mg_seqno *after,
							 mg_scope_level *kept);

extern bool mg_keeper_has_hole(mg_keeper *keeper, uint64_t key);

#endif							/* MG_CORE_LOCK_KEEPER_H */
