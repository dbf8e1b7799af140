/*
 * pg/lock/lock_ahead.h - locks the rows of an INSERT, UPDATE or DELETE in batches.
 *
 * A statement that is likely to have several rows reads ahead in its source, and requests the
 * locks of those rows together.  This is done only if the order of evaluation cannot matter.
 * Otherwise pg/lock/row_locks.h locks each row by itself.
 */
#ifndef MGREPL_LOCK_AHEAD_H
#define MGREPL_LOCK_AHEAD_H

#include "postgres.h"

#include "executor/execdesc.h"

/* After ExecutorStart */
extern void mgrepl_lock_ahead_watch(QueryDesc *query);

#endif							/* MGREPL_LOCK_AHEAD_H */
