/*
 * core/pool.h - finds appliers for the databases other than 0.
 *
 * A process is tied to one database, so these appliers start on demand and share the places from
 * MG_MONITOR_POOL to MG_MONITOR_AHEAD.  The first entry that waits always gets one: if no place is
 * free, an idle applier retires, or else the one that is furthest ahead gives its group back.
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
 */
extern void mg_pool_dispatch(mg_monitor *m, int size, int per_database, mg_wakes *wakes);

/* Is the place assigned, and without a process? */
extern bool mg_pool_is_starting(const mg_monitor *m, int worker);

/* Returns the database that the process must serve, or 0 if the place does not need it. */
extern uint32_t mg_pool_join(mg_monitor *m, int worker, int id);

/* No process could be started for the place.  Returns the number of places that remain in use. */
extern int	mg_pool_cancel(mg_monitor *m, int worker);

#endif							/* MG_CORE_POOL_H */
