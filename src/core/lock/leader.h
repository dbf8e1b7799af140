/*
 * core/lock/leader.h - the leader's side of the lock service (locks.h).  Private to the core.
 */
#ifndef MG_CORE_LOCK_LEADER_H
#define MG_CORE_LOCK_LEADER_H

#include "core/lock/locks.h"

/* Starts or ends this role, to follow the node's. */
extern void mg_lock_leader_follow(mg_node *node);
extern void mg_lock_leader_free(mg_node *node);

extern void mg_lock_leader_receive(mg_node *node, mg_member_id from, mg_reader *r);

/* Grants what it can and sends it.  A message to this node itself is appended to "to_self". */
extern void mg_lock_leader_round(mg_node *node, mg_buf *to_self);
extern bool mg_lock_leader_wants_tick(const mg_node *node);

/* Has the last round left work that the next one should do at once? */
extern bool mg_lock_leader_has_more(const mg_node *node);

#endif							/* MG_CORE_LOCK_LEADER_H */
