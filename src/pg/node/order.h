/*
 * pg/node/order.h - the order in which transactions become visible on this node:
 * the ring of core/monitor.h under its spinlock, and the latches of those who
 * wait.  No function here sleeps; a latch is set after the lock is released.
 */
#ifndef MGREPL_ORDER_H
#define MGREPL_ORDER_H

#include "postgres.h"

#include "core/pool.h"
#include "pg/node/shmem.h"

extern uint64 mgrepl_order_committed(void);
extern uint64 mgrepl_order_published(void);	/* entries up to here are in the ring */

/* This process is an applier from here on; or (-1, 0) none any longer. */
extern void mgrepl_order_enlist(int applier, int procno, int pid);

/*
 * The pool (core/pool.h).  A dispatch returns the places that need a process, one bit each from
 * MG_MONITOR_POOL on.
 */
extern bool mgrepl_order_pool_has_work(void);
extern uint64 mgrepl_order_pool_dispatch(const mg_pool_limits *limits);
extern void mgrepl_order_pool_keep(const uint32 *databases, int n);
extern void mgrepl_order_pool_assign(int size, uint32 database);
extern uint64 mgrepl_order_pool_unserved(void);
extern int	mgrepl_order_pool_cancel(int applier);
extern uint32 mgrepl_order_pool_join(int applier, int procno, int pid);
extern bool mgrepl_order_pool_retires(int applier);
extern bool mgrepl_order_pool_stays(int applier);

/* The main database's extra appliers; see mg_pool_find_extras(). */
extern uint32 mgrepl_order_find_extras(const mg_pool_limits *limits);
extern void mgrepl_order_join_extra(int applier, int procno, int pid);

/* For all databases; see mg_pool_dismiss_extras(). */
extern void mgrepl_order_dismiss_extras(void);

/* The applier that this process is, or -1; a proc number alone may have passed on to another process. */
extern int	mgrepl_order_find_applier(int procno, int pid);

/* First seqno of the group that the applier works on, 0: none, MG_AHEAD_SEQNO: it applies ahead. */
extern uint64 mgrepl_order_busy(int applier);

/* The applier has to give its group back: a lower seqno has none to apply it. */
extern bool mgrepl_order_must_step_back(int applier);

/*
 * An applier takes the next group: up to `max` entries of kind REMOTE whose
 * seqnos follow one another.  Copies them to `out`; 0 if there is nothing to do.
 */
extern int	mgrepl_order_claim(MgOrderEntry *out, int max, int applier);

/* Up to here, a session can have seen commits.  That is a moment before they count as committed. */
extern uint64 mgrepl_order_visible(void);

/* The hold of one of this node's confirmed writesets; only the provider ends it. */
extern mg_order_hold mgrepl_order_hold(uint64 seqno);

/* Has this node committed a confirmed writeset, up to seqno, that a majority may still skip? */
extern bool mgrepl_order_is_in_doubt(uint64 seqno);

extern void mgrepl_order_end_hold(uint64 seqno, mg_order_hold how);

/* True when all seqnos below are committed and this one is not held; otherwise notes the caller as the one to wake. */
extern bool mgrepl_order_is_turn(uint64 seqno, int my_procno);

/* After the commit became visible: seqnos up to `seqno` are done; wakes whoever is next. */
extern void mgrepl_order_leave(uint64 seqno);

/* The applier could not finish its group: back with what it had claimed; another one takes it. */
extern void mgrepl_order_unclaim(int applier, uint64 first, uint64 last);

/* The applier has committed its group up to below `seqno`, and works on the rest. */
extern void mgrepl_order_go_on(int applier, uint64 seqno);

/* The applier's group is committed.  "sample" is its time, or NULL if that predicts nothing. */
extern void mgrepl_order_done(int applier, const mg_pace_sample *sample);

/* The applier sleeps until all up to `seqno` are committed here; false if they are. */
extern bool mgrepl_order_must_wait(uint64 seqno, int applier);

/* After an error in the middle of such a wait. */
extern void mgrepl_order_stop_waiting(int applier);

/* The applier has nothing to do; true if there is something after all. */
extern bool mgrepl_order_idle(int applier);

/* The backend cannot commit its certified transaction: an applier takes it over at its place. */
extern void mgrepl_order_replay(uint64 seqno);

/* By the provider: the next entry in seqno order; false if the ring is full. */
extern bool mgrepl_order_publish(const MgOrderEntry *entry);

/* The same for one that this applier has applied already (pg/node/ahead.h), if it is still there. */
extern bool mgrepl_order_publish_ahead(const MgOrderEntry *entry, int applier);

/* By the provider after publishing: wakes appliers and owners that can go on. */
extern void mgrepl_order_wake(void);

/* By the provider: `what` is so for all up to `seqno`.  Wakes those that wait for that. */
extern void mgrepl_order_set_reached(MgReached what, uint64 seqno);

/* Is `what` so for all up to `seqno`?  If not, the caller is woken when it is. */
extern bool mgrepl_order_wait_reached(MgReached what, uint64 seqno);

/* The highest seqno for whose commit on this node a process is waiting, or 0. */
extern uint64 mgrepl_order_awaited(void);

/* The caller does not wait for `what` any longer. */
extern void mgrepl_order_stop_wait_reached(MgReached what);

/*
 * For people: which seqno is to be committed next, and which process has not
 * done so yet.  False if all that was delivered is committed.
 */
extern bool mgrepl_order_next(uint64 *seqno, char *text, size_t cap);

/* By the provider at start: everything up to `seqno` is committed here. */
extern void mgrepl_order_reset(uint64 seqno);

/*
 * The turn is there: may what lies between `first` and `last` be committed?
 * False if one of them has been set aside meanwhile; roll back then.  What was
 * entered is set aside no more; mgrepl_order_leave or _back_out ends that.
 */
extern bool mgrepl_order_enter(uint64 first, uint64 last);
extern void mgrepl_order_back_out(void);

/* By the provider: no process is to apply this seqno. */
typedef mg_aside MgAside;

extern MgAside mgrepl_order_set_aside(uint64 seqno);
extern bool mgrepl_order_is_aside(uint64 seqno);

/* By the provider: wakes all appliers, which look whether they are to go on. */
extern void mgrepl_order_wake_appliers(void);

/*
 * By the provider: what is not committed is given up, in one step with the look
 * whether that is possible, so that no applier takes it in between.  False while
 * a process works on some of it.
 */
extern bool mgrepl_order_give_up(void);

/*
 * Is the node behind another one, and have its appliers done nothing for mgrepl.stall_timeout
 * (pg/conflict/standstill.h)?  Their wait has no error, and may end at any moment.  So clients are sent
 * elsewhere, and those that come are not refused.
 */
extern bool mgrepl_node_stands_still(void);

#endif							/* MGREPL_ORDER_H */
