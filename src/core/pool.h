/*
 * core/pool.h - finds appliers for the databases other than 0.
 *
 * A process is tied to one database, so these appliers start on demand and share the places from
 * MG_MONITOR_POOL to MG_MONITOR_AHEAD.  The first entry that waits always gets one: if no place is
 * free, an idle applier retires, or else the one that is furthest ahead gives its group back.
 *
 * A start can fail for any length of time, so no entry waits for one if a running applier could
 * take it.  For the same reason, the owner can keep an applier for a database that has no work.
 *
 * Nothing else wakes these appliers for new work.  The owner of the monitor calls
 * mg_pool_dispatch() after publishing, and at short intervals while any entry is uncommitted.
 * The caller holds the monitor's lock.
 */
#ifndef MG_CORE_POOL_H
#define MG_CORE_POOL_H

#include "core/monitor.h"

#define MG_POOL_SIZE	(MG_MONITOR_AHEAD - MG_MONITOR_POOL)

/*
 * Wakes, retires and assigns.  An assigned place has a database but no process; the caller must
 * start one, which calls mg_pool_join().  At most "size" places are in use afterward, unless more
 * were before.  A database gets more than one only if it has much to apply, up to "per_database".
 * "starts_fail" says that the assigned places may not get their processes soon.
 */
extern void mg_pool_dispatch(mg_monitor *m, int size, int per_database, bool starts_fail,
							 mg_wakes *wakes);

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
