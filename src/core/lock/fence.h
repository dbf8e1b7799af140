/*
 * core/lock/fence.h - how long fenced locks (locks.h) last, and whether a former member can still
 * hold one.  Private to the core.  docs/internals/locking.md has the argument.
 */
#ifndef MG_CORE_LOCK_FENCE_H
#define MG_CORE_LOCK_FENCE_H

#include "core/lock/locks.h"

/* Follows the newest view.  Call it in each round, before the functions below. */
extern void mg_fence_follow(mg_node *node);

/* How long a fenced lock holds without renewal, and the interval between renewals */
extern int64_t mg_fence_lease_us(const mg_node *node);
extern int64_t mg_fence_heartbeat_us(const mg_node *node);

#endif							/* MG_CORE_LOCK_FENCE_H */
