/*
 * pg/nontable/notify.h - NOTIFY reaches the listeners of every node.
 *
 * What a transaction notifies is part of its writeset, also if there is nothing
 * else in it.  Sessions of its own node get it by way of PostgreSQL, with the pid of
 * the session that said it; on other nodes the applier notifies, with its own pid.
 * Everywhere that happens in the turn: listeners get all notifications in the order
 * of the commits, when what they tell of is visible on their node.
 */
#ifndef MGREPL_NOTIFY_H
#define MGREPL_NOTIFY_H

#include "postgres.h"
#include "nodes/parsenodes.h"

#include "core/writeset.h"

/* From _PG_init: pg_notify(). */
extern void mgrepl_notify_install(void);

/* Replaces Async_Notify() in other libraries, such as contrib/tcn. */
extern void mgrepl_notify_from_library(const char *channel, const char *payload);

/* NOTIFY, LISTEN or UNLISTEN has been run in this session. */
extern void mgrepl_notify_said(const Node *stmt);

/*
 * Before the writeset is handed over: true if the transaction notifies.  Waits for
 * those who keep the queue to themselves at the moment, and keeps nobody out.
 * ERROR 54000 as PostgreSQL's own if the queue is full.
 */
extern bool mgrepl_notify_before_send(void);

/* Would an applier notify all of it in the place of this session?  Not if that has begun or ceased to listen. */
extern bool mgrepl_notify_travels(void);

/* In the turn of such a transaction: the queue is its own until it is committed.  ERROR if that cannot be had soon. */
extern void mgrepl_notify_at_turn(void);

/* ---- in an applier ---- */

extern void mgrepl_notify_apply(const mg_event *event);

/* Did mgrepl_notify_apply add to the present transaction?  PostgreSQL folds equal notifications of one, so it takes no other's. */
extern bool mgrepl_notify_applied(void);

/*
 * In the turn: true if the transaction notifies.  What cannot be told now is lost
 * for the listeners of this node, and the log says so: nothing waits for that.
 */
extern bool mgrepl_notify_at_applier_turn(uint64 seqno, bool statements);

#endif							/* MGREPL_NOTIFY_H */
