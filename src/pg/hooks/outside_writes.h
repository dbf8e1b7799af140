/*
 * pg/hooks/outside_writes.h - notices that a transaction changes data on other servers.
 *
 * Its statements are then not retried (pg/submit/retry_effects.h).  After a write to a foreign
 * table, its conflicts are decided before the wrapper commits (pg/commit/commit.h).  Shards do not
 * count, because node groups have a commit protocol of their own.
 */
#ifndef MGREPL_HOOKS_OUTSIDE_WRITES_H
#define MGREPL_HOOKS_OUTSIDE_WRITES_H

#include "postgres.h"

#include "nodes/execnodes.h"

/* From the object access hook, for each function that is about to be executed. */
extern void mgrepl_outside_note_function(Oid function);

/* Call these after a query or a utility statement has run, when its wrappers have connected. */
extern void mgrepl_outside_after_query(const EState *estate);
extern void mgrepl_outside_after_utility(const Node *parsetree);

#endif							/* MGREPL_HOOKS_OUTSIDE_WRITES_H */
