/*
 * pg/groups/budget.h - shares the connection slots of the groups among a query node's sessions.
 *
 * A client's session closes each connection that it has not used for mgrepl.group_idle_timeout.
 * If all members of a group are full, a session waits for a slot, and all sessions of the node
 * give up their idle connections early.  Background workers keep their connections.
 *
 * pg/groups/members/reserve.h and pg/commit/prepared_room.h have the group's side of the budget.
 */
#ifndef MGREPL_GROUPS_BUDGET_H
#define MGREPL_GROUPS_BUDGET_H

#include "postgres.h"

#include "pg/groups/remote.h"

extern void mgrepl_budget_define(void);
extern Size mgrepl_budget_shmem_size(void);
extern void mgrepl_budget_shmem_init(void);

/*
 * Like mgrepl_remote_connect(), but waits up to 15 seconds if the group is full, and then raises
 * SQLSTATE 53300.  The wait accepts interrupts.
 */
extern bool mgrepl_budget_connect(MgRemote *remote, int patience_ms);

/*
 * Ends all waits for a slot timeout_ms from now; 0 removes the limit.  The caller must remove it
 * after an error too.
 */
extern void mgrepl_budget_limit_waits(int timeout_ms);

/*
 * Call at the end of each transaction, when no group has an open one.  "may_close" must be false
 * while a prepared transaction still needs its connection.  Raises no error, and does not wait.
 */
extern void mgrepl_budget_end_transaction(bool may_close);

/* The notifier calls this about once a second, to wake the sessions that have to close one. */
extern void mgrepl_budget_watch(void);

#endif							/* MGREPL_GROUPS_BUDGET_H */
