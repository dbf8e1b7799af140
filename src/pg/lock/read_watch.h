/*
 * pg/lock/read_watch.h - records the reads of a query in the read set.
 *
 * A scan reads its whole table unless read_probe.h proves that it reads by key.
 */
#ifndef MGREPL_LOCK_READ_WATCH_H
#define MGREPL_LOCK_READ_WATCH_H

#include "postgres.h"

#include "executor/execdesc.h"

#include "pg/lock/read_set.h"

/* Call it after ExecutorStart.  Without "by_key", all tables of the query are read as a whole. */
extern void mgrepl_read_watch(QueryDesc *query, MgReadWhen when, bool by_key);

#endif							/* MGREPL_LOCK_READ_WATCH_H */
