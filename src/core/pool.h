/*
 * core/pool.h - decides which appliers start on demand.
 *
 * A process is tied to one database, so the appliers of the databases other than 0 share the
 * places from MG_MONITOR_POOL to MG_MONITOR_AHEAD.  The first entry that waits always gets one: if
 * no place is free, an idle applier retires, or else the one that is furthest ahead gives its group
 * back.
 *
 * A start can fail for any length of time, so no entry waits for one if a running applier could
 * take it.  For the same reason, the owner can keep an applier for a database that has no work.
 *
 * Any database, also 0, gets extra appliers while its own lag because of page reads (core/pace.h).
 * Each request needs a newly measured group, so blocked appliers cause none.  Nothing depends on an
 * extra applier: it may never appear, and may end whenever it has no group.
 *
 * Nothing else wakes the pool's appliers for new work.  The owner of the monitor calls
 * mg_pool_dispatch() after publishing, and at short intervals while any entry is uncommitted.
 * The caller holds the monitor's lock.
 */
#ifndef MG_CORE_POOL_H
#define MG_CORE_POOL_H

#include "core/monitor.h"

#define MG_POOL_SIZE	(MG_MONITOR_AHEAD - MG_MONITOR_POOL)

typedef struct mg_pool_limits
{
	int			size;			/* places in use */
	int			per_database;	/* appliers of a database with much to apply */
	int			with_extras;	/* the same if its disk is slow */
	bool		starts_fail;	/* assigned places may not get their processes soon */
} mg_pool_limits;

/*
 * Wakes, retires and assigns.  An assigned place has a database but no process; the caller must
 * start one, which calls mg_pool_join().  At most "size" places are in use afterward, unless more
 * were before.
 */
extern void mg_pool_dispatch(mg_monitor *m, const mg_pool_limits *limits, mg_wakes *wakes);

/*
 * Returns the places, one bit each, for which database 0 should get an extra applier.  Its first
 * "per_database" places have permanent ones.  A place is returned again until its process calls
 * mg_pool_join_extra(), which it does after it has connected.
 */
extern uint32_t mg_pool_find_extras(mg_monitor *m, const mg_pool_limits *limits);
extern void mg_pool_join_extra(mg_monitor *m, int worker, int id);

/*
 * Retires the extra appliers of all databases.  They give their groups back, because an earlier
 * writeset may be waiting for one of their worker slots.  Repeat the call while slots or processes
 * are short: an applier may join, or take a group, at the same moment.
 */
extern void mg_pool_dismiss_extras(mg_monitor *m, mg_wakes *wakes);

/*
 * Marks one applier of each of these databases as one that stays, and unmarks all others.  Such an
 * applier still retires if its place is needed.
 */
extern void mg_pool_keep(mg_monitor *m, const uint32_t *databases, int n);

/* Assigns a place whose applier stays, unless the database has a place or "size" are in use. */
extern void mg_pool_assign(mg_monitor *m, int size, uint32_t database);

/*
 * Returns the next seqno to commit if it needs an applier and its database has no running one, and
 * otherwise 0.  This includes database 0.
 */
extern mg_seqno mg_pool_unserved(const mg_monitor *m);

/* Is the place assigned, and without a process? */
extern bool mg_pool_is_starting(const mg_monitor *m, int worker);

/* Returns the database that the process must serve, or 0 if the place does not need it. */
extern uint32_t mg_pool_join(mg_monitor *m, int worker, int id);

/* No process could be started for the place.  Returns the number of places that remain in use. */
extern int	mg_pool_cancel(mg_monitor *m, int worker);

#endif							/* MG_CORE_POOL_H */
