/*
 * pg/shortcut/choose.h - decides whether a statement skips its wait or its row locks.
 *
 * Client backends run this code.  The functions are in the order of a statement's steps.  The last
 * two may give up (pg/shortcut/unlocked.h).
 */
#ifndef MGREPL_SHORTCUT_CHOOSE_H
#define MGREPL_SHORTCUT_CHOOSE_H

#include "postgres.h"

#include "executor/execdesc.h"
#include "utils/relcache.h"

/*
 * Call in transparent mode, before a statement is analyzed or bound, or before a utility statement
 * runs.  Returns true if a known text or the lease replaces its wait for current data.
 */
extern bool mgrepl_shortcut_replaces_wait(bool is_utility);

/* Call before any query runs.  Begins, continues or stops an unlocked attempt. */
extern void mgrepl_shortcut_before_run(const QueryDesc *query);

/* Call before a row of this table is locked, because a plan does not show where rows are routed. */
extern void mgrepl_shortcut_before_row(Relation rel);

#endif							/* MGREPL_SHORTCUT_CHOOSE_H */
