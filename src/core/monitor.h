/*
 * core/monitor.h - the order of commits on one node: which process may commit
 * next, and what appliers may take.
 *
 * A ring of entries in seqno order.  `committed` runs behind `published`; the
 * process that owns the entry after `committed` has the turn.  Whoever leaves the
 * turn wakes the next owner, and nobody else.  Seqnos with nothing to commit are
 * stepped over by whatever comes by.
 *
 * Passive: it may lie in shared memory.  Every function works on the bytes given,
 * never waits, and says in `wakes` whom to wake once the lock is released.  The
 * caller holds the lock (pg/node/order.c: a spinlock) in all of them; committed,
 * published, and a worker's busy and step_back may be read by a single load
 * without it.
 */
#ifndef MG_CORE_MONITOR_H
#define MG_CORE_MONITOR_H

#include "core/base.h"
#include "core/pace.h"

#define MG_MONITOR_ENTRIES	16384	/* delivered and not yet committed; a power of two */
#define MG_MONITOR_WORKERS	80
#define MG_MONITOR_POOL		28		/* appliers below serve database 0; from here on, see core/pool.h */
#define MG_MONITOR_AHEAD	(MG_MONITOR_WORKERS - 20)	/* appliers from here on take no groups: they are given what they have applied ahead */
#define MG_MONITOR_LOADS	257		/* database 0 has its own; the others share the rest by number */

typedef enum mg_order_kind
{
	MG_ORDER_NONE = 0,
	MG_ORDER_LOCAL,				/* the session of `slot` commits it */
	MG_ORDER_REMOTE,			/* an applier applies and commits it (also a local one to be replayed) */
	MG_ORDER_SKIP				/* nothing to commit: failed certification, view, reservation */
} mg_order_kind;

/* Of this node's confirmed writesets (core/group/hold.c). */
typedef enum mg_order_hold
{
	MG_ORDER_NOT_HELD = 0,
	MG_ORDER_HELD,				/* nobody gets its turn yet */
	MG_ORDER_RELEASED,
	MG_ORDER_LAPSED				/* not held any longer, but it can still be skipped */
} mg_order_hold;

typedef struct mg_order_entry
{
	mg_seqno	seqno;
	mg_seqno	depends;		/* may be applied once this is committed here */
	mg_log_place place;			/* of the log record */
	uint32_t	kind;			/* mg_order_kind */
	uint32_t	slot;			/* for LOCAL */
	int			owner;			/* the process that waits for this turn, -1 none */
	mg_member_id origin;		/* for messages */
	uint32_t	database;		/* as in the writeset's header */
	bool		taken;			/* an applier has it */
	bool		aside;			/* not to be applied: an applier keeps it in a file and steps over it */
	bool		empty;			/* REMOTE, but there is nothing to apply: its commit tells where the data stands */
	uint8_t		hold;			/* mg_order_hold */
	uint64_t	epoch;			/* of the entry */
} mg_order_entry;

typedef struct mg_monitor_worker
{
	int			id;				/* of the process, -1: none */
	bool		idle;			/* sleeps until there is something to apply */
	bool		step_back;		/* give back what you have: a lower seqno has nobody */
	mg_seqno	busy;			/* first seqno of the group it works on, 0: idle */
	mg_seqno	waits_for;		/* sleeps until this seqno is committed, 0: no */
	bool		is_extra;		/* it was started only because the disk is slow (core/pool.h) */
	bool		retires;		/* it must take nothing more, and end */

	/* In the pool */
	uint32_t	database;		/* 0: the place is free */
	bool		stays;			/* it does not end for being idle */
	mg_seqno	used;			/* the last seqno that it has taken */
} mg_monitor_worker;

/* What the appliers of a database have measured */
typedef struct mg_monitor_load
{
	mg_pace		pace;
	bool		lags;			/* the disk is slow, and writesets waited when the last group ended */
} mg_monitor_load;

typedef struct mg_monitor
{
	mg_seqno	committed;		/* all up to here are committed here (or skipped) */
	mg_seqno	published;		/* entries up to here are in the ring */
	mg_seqno	committing;		/* up to here a transaction commits at this moment, 0: none */

	/* Of database 0 */
	mg_seqno	claimed;		/* entries up to here were taken by appliers or need none */
	uint32_t	n_unclaimed;	/* REMOTE entries that no applier has taken */
	uint32_t	n_busy;			/* appliers at work that go on to other entries after that */

	/* The same of all other databases */
	mg_seqno	pool_claimed;
	uint32_t	pool_unclaimed;

	mg_order_entry entries[MG_MONITOR_ENTRIES];
	mg_monitor_worker workers[MG_MONITOR_WORKERS];
	mg_monitor_load loads[MG_MONITOR_LOADS];
} mg_monitor;

/* How far appliers of the pool look beyond the first entry that waits for one of them */
#define MG_POOL_WINDOW		128

/* Processes to wake; each function adds to it. */
typedef struct mg_wakes
{
	int			n;
	int			ids[MG_MONITOR_WORKERS + 2];
} mg_wakes;

extern void mg_monitor_init(mg_monitor *m);

/* Everything up to `seqno` is committed here, and nothing else is known. */
extern void mg_monitor_reset(mg_monitor *m, mg_seqno seqno);

/* The next entry in seqno order; false if the ring is full. */
extern bool mg_monitor_publish(mg_monitor *m, const mg_order_entry *entry);

/*
 * The same for a REMOTE entry that `worker`, one from MG_MONITOR_AHEAD on, has
 * applied already: it is that one's, if it is still there.
 */
extern bool mg_monitor_publish_ahead(mg_monitor *m, const mg_order_entry *entry, int worker, mg_wakes *wakes);

/* After publishing: appliers and owners that can go on. */
extern void mg_monitor_wake(mg_monitor *m, mg_wakes *wakes);

/* A process is an applier now. */
extern void mg_monitor_enlist(mg_monitor *m, int worker, int id);

/* The process is an applier no longer.  Its place is free, and another is called for what waits. */
extern void mg_monitor_resign(mg_monitor *m, int worker, mg_wakes *wakes);

extern mg_monitor_load *mg_monitor_load_of(mg_monitor *m, uint32_t database);

/*
 * The applier takes the next group: up to `max` entries of kind REMOTE whose
 * seqnos follow one another, and which have `bytes_max` together (one may have
 * more), all of its own database.  Slow writesets make it smaller (core/pace.h).
 * Copies them to `out`; 0 if there is nothing to do.
 */
extern int	mg_monitor_claim(mg_monitor *m, int worker, mg_order_entry *out, int max, uint64_t bytes_max, mg_wakes *wakes);

/* The first entry of database 0 that waits for an applier; published + 1 if none */
extern mg_seqno mg_monitor_first_unclaimed(mg_monitor *m);

/* The same for all other databases */
extern mg_seqno mg_monitor_first_pooled(mg_monitor *m);

/* The applier has committed the first part of its group: it is at `seqno` now. */
extern void mg_monitor_go_on(mg_monitor *m, int worker, mg_seqno seqno);

/* The applier's group is committed. */
extern void mg_monitor_done(mg_monitor *m, int worker);

/* After that: the time that the group took.  An extra applier retires if the disk is fast again. */
extern void mg_monitor_measure(mg_monitor *m, int worker, const mg_pace_sample *sample);

/* The applier could not finish its group: back with what is left of it. */
extern void mg_monitor_unclaim(mg_monitor *m, int worker, mg_seqno first, mg_seqno last, mg_wakes *wakes);

/* The applier has nothing to do; true if there is something after all. */
extern bool mg_monitor_idle(mg_monitor *m, int worker);

/* The applier sleeps until all up to `seqno` are committed here; false if they are. */
extern bool mg_monitor_must_wait(mg_monitor *m, int worker, mg_seqno seqno);

/* True when all seqnos below are committed and this one is not held; otherwise the process is the one to wake. */
extern bool mg_monitor_is_turn(mg_monitor *m, mg_seqno seqno, int id);

/* This may be called without the lock: an entry leaves MG_ORDER_HELD once. */
extern mg_order_hold mg_monitor_hold(const mg_monitor *m, mg_seqno seqno);

/* Ends the hold of an entry, if it is held. */
extern void mg_monitor_end_hold(mg_monitor *m, mg_seqno seqno, mg_order_hold how, mg_wakes *wakes);

/* Seqnos up to `seqno` became visible. */
extern void mg_monitor_leave(mg_monitor *m, mg_seqno seqno, mg_wakes *wakes);

/* A session cannot commit its entry: an applier takes it over at its place. */
extern void mg_monitor_replay(mg_monitor *m, mg_seqno seqno, mg_wakes *wakes);

/* The entry that is to be committed next, NULL if there is none; the applier that has it, or -1. */
extern const mg_order_entry *mg_monitor_next(const mg_monitor *m, int *worker);

/* The turn is there: false if one of these has been set aside.  What was entered is set aside no more. */
extern bool mg_monitor_enter(mg_monitor *m, mg_seqno first, mg_seqno last);

typedef enum mg_aside
{
	MG_ASIDE_SET = 0,			/* or there was nothing to apply */
	MG_ASIDE_COMMITS,			/* it is being committed at this moment: ask again */
	MG_ASIDE_TOO_LATE			/* it is committed here */
} mg_aside;

/* No process is to apply this seqno. */
extern mg_aside mg_monitor_set_aside(mg_monitor *m, mg_seqno seqno, mg_wakes *wakes);
extern bool mg_monitor_is_aside(const mg_monitor *m, mg_seqno seqno);

/*
 * What is not committed is given up, it is published again later.  False, and
 * nothing is changed, while a process works on some of it or waits with it.
 */
extern bool mg_monitor_give_up(mg_monitor *m);

/* What must always hold; for tests. */
extern void mg_monitor_check(const mg_monitor *m);

#endif							/* MG_CORE_MONITOR_H */
