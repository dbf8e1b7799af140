/*
 * pg/config/preload.h - keeps mgrepl in a member's session_preload_libraries.
 *
 * If a member starts without mgrepl in shared_preload_libraries, PostgreSQL then still loads the
 * library in each session, which keeps clients away from the stale data (pg/hooks/not_preloaded.h).
 * This guard consists of that entry in postgresql.auto.conf and of a marker file.  Base backups
 * omit the marker, so a restored backup or a promoted standby is not guarded.
 *
 * No function here needs a transaction.  Those that write take AutoFileLock and can raise errors.
 */
#ifndef MGREPL_CONFIG_PRELOAD_H
#define MGREPL_CONFIG_PRELOAD_H

#include "postgres.h"

#include "nodes/pg_list.h"

/* Returns the element of a list of libraries that names mgrepl, or NULL.  The list may be NULL. */
extern const char *mgrepl_preload_find(const char *libraries);

/* Returns such a list without that element. */
extern const char *mgrepl_preload_others(const char *libraries);

/* Removes what the guard has added from a configuration that was read from postgresql.auto.conf. */
extern List *mgrepl_preload_without_guard(List *auto_conf);

/* Returns true if the marker file exists. */
extern bool mgrepl_preload_is_guarded(void);

/*
 * Installs or repairs the guard, unless the node has none and is outside a cluster or still has
 * its own data.  Returns true if the other libraries in the list have changed, which calls for a
 * reload.
 */
extern bool mgrepl_preload_guard(void);

/* Removes the guard, after the node has left its cluster. */
extern void mgrepl_preload_unguard(void);

#endif							/* MGREPL_CONFIG_PRELOAD_H */
