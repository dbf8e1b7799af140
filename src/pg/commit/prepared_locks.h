/*
 * pg/commit/prepared_locks.h - gives a session's transaction the locks that its appliers take, so
 * that the session can prepare it (decision 0014).
 */
#ifndef MGREPL_COMMIT_PREPARED_LOCKS_H
#define MGREPL_COMMIT_PREPARED_LOCKS_H

#include "postgres.h"

#include "nodes/pg_list.h"
#include "storage/lock.h"

/*
 * Call this when the writeset is complete.  Takes the missing locks without waiting, and lists the
 * surplus ones.  Returns false if the locks cannot be made equal.
 */
extern bool mgrepl_prepared_locks_match(List **surplus);

/* In the turn: releases that list. */
extern void mgrepl_prepared_locks_release(const List *surplus);

/* Does this advisory or user lock pass to the prepared transaction? */
extern bool mgrepl_prepared_locks_include(const LOCKTAG *tag);

#endif							/* MGREPL_COMMIT_PREPARED_LOCKS_H */
