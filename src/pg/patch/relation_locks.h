/*
 * pg/patch/relation_locks.h - callbacks around this process's locks on relations.
 *
 * PostgreSQL has no hook in its lock manager.  But LockAcquire() begins by adding an entry to a
 * private hash table, and the last LockRelease() ends by removing it.  This module replaces that
 * table's functions for copying and comparing keys (decision 0048).
 *
 * Probe: relation_locks.
 * Test: test/t/locks/279_writers_wait_for_ddl.pl.
 */
#ifndef MGREPL_PATCH_RELATION_LOCKS_H
#define MGREPL_PATCH_RELATION_LOCKS_H

#include "postgres.h"

#include "storage/lock.h"

/*
 * Call this at most once in a process.  Both callbacks concern only user relations of the current
 * database, in a running transaction.
 *
 * before() precedes the request for a mode that the process does not hold, even a conditional
 * request.  It can wait and raise errors, but may lock only system catalogs.
 *
 * released() follows the release of a mode.  It must neither fail nor take a heavyweight lock.
 */
extern void mgrepl_relation_locks_watch(void (*before) (Oid relid, LOCKMODE mode),
										void (*released) (Oid relid));

/*
 * Returns true if the callbacks were requested, but do not run in this process.  The first call in
 * a running transaction finds that out by taking a lock.
 */
extern bool mgrepl_relation_locks_are_missed(void);

/* Returns true if the callbacks are known to run. */
extern bool mgrepl_relation_locks_are_watched(void);

/* ConditionalLockRelationOid() without before(), so that it never waits */
extern bool mgrepl_try_lock_relation(Oid relid, LOCKMODE mode);

/*
 * Returns the locks of any type that this process holds, in palloc'd memory.  Only "locktag" and
 * "holdMask" are valid, and the lock on the virtual transaction can be missing.
 *
 * Once the callbacks are known to run, this reads only the private table.  Otherwise it calls
 * GetLockStatusData(), which stops all lock requests while it scans the whole shared table.
 */
extern LockData *mgrepl_own_locks(void);

#endif							/* MGREPL_PATCH_RELATION_LOCKS_H */
