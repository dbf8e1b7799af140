/*
 * pg/patch/apply_worker.h - reaches into the worker of a subscription, which has no hooks.
 *
 * Probes: subscription, relation_references.
 */
#ifndef MGREPL_PATCH_APPLY_WORKER_H
#define MGREPL_PATCH_APPLY_WORKER_H

#include "postgres.h"

#include "replication/walreceiver.h"

/*
 * Makes this process reach a publisher through a changed copy of *WalReceiverFunctions, which the
 * caller must keep.  libpqwalreceiver must be loaded.
 */
extern void mgrepl_apply_worker_wrap(WalReceiverFunctionsType *functions);

/*
 * Drops all references of this process to a relation.  Nothing may still use it, and the current
 * resource owner must own them; otherwise PostgreSQL raises an error.
 */
extern void mgrepl_apply_worker_close_relation(Oid relid);

#endif							/* MGREPL_PATCH_APPLY_WORKER_H */
