/*
 * pg/shortcut/backlog.h - lets a statement wait only for writes to what it reads (decision 0098).
 *
 * Under a read lease, a statement at READ COMMITTED can be analyzed at once if the entries that its
 * node has not committed yet only change rows.  These entries are its backlog.  Its query waits for
 * the last of them that overlaps its plan, because the later ones cannot change its result.
 */
#ifndef MGREPL_SHORTCUT_BACKLOG_H
#define MGREPL_SHORTCUT_BACKLOG_H

#include "postgres.h"

#include "executor/execdesc.h"

/* Returns true if the lease lets a statement begin at once, with or without a backlog. */
extern bool mgrepl_backlog_begin(void);

/* Call when the next statement begins. */
extern void mgrepl_backlog_forget(void);

/*
 * Call before the executor starts any query.  May wait, and then renew the query's snapshot.  With
 * "reads_more", the query depends on more than its plan shows, and waits for the whole backlog.
 */
extern void mgrepl_backlog_await(const QueryDesc *query, bool reads_more);

#endif							/* MGREPL_SHORTCUT_BACKLOG_H */
